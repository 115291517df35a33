/** The processes of the path, in the order of their start. */
export const ROLES = ['backup1', 'backup2', 'primary', 'node-1', 'node-2', 'caller'] as const

/** The service nodes of a path in which each of them has a replica. */
export const COLOCATED: readonly string[] = ['node-1', 'node-2', 'node-3']

/** The port of each role, on loopback. */
export type Ports = Readonly<Record<string, number>>

/** The requests that a caller can make, by name. A read returns the order with that id. */
export type Requests = Readonly<Record<string, (order: Order) => Promise<unknown>>>

/** Starts one process of a contestant. Only the caller has requests. */
export type Start = (role: string, ports: Ports, peersFolder: string) => Promise<Requests>

export const HOST = '127.0.0.1'
/** Every call of every contestant has this deadline. */
export const TIMEOUT_MS = 30_000
/** The caller visits the orders in turn, so each read misses its cache. */
export const ORDERS = 1_000
export const CACHED_ORDERS = 100

export type Order = ReturnType<typeof orderOf>

/** An order of about 1 kB as JSON. Its two times are dates or ISO strings. */
export function orderOf(n: number, hasDates: boolean) {
  const time = (ms: number): Date | string => (hasDates ? new Date(ms) : new Date(ms).toISOString())
  return {
    id: `order-${n}`,
    status: n % 3 === 0 ? 'paid' : 'open',
    customer: {
      name: `Customer ${n}`,
      email: `customer-${n}@example.com`,
      address: { street: `${n} Harbour Street`, city: 'Wellington', zip: String(6_000 + n), country: 'NZ' },
    },
    lines: Array.from({ length: 8 }, (_, i) => ({
      sku: `tea-${(n + 37 * i) % 500}`,
      title: `Green tea, blend ${(n + 37 * i) % 500}`,
      quantity: 1 + i,
      cents: 450 + n,
      isGift: i === 0,
    })),
    taxRate: 0.15,
    createdAt: time(1_900_000_000_123 + n),
    updatedAt: time(1_900_000_500_456 + n),
  }
}
