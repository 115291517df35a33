/** The cache and the replication of the peers: the least code that does the work, without failover or retries. */
import { LRUCache } from 'lru-cache'
import { CACHED_ORDERS, type Order, type Requests } from './contestant.ts'

export interface Store {
  read(id: string): Promise<Order> | Order
  write(order: Order): Promise<unknown> | undefined
}

/** The service of a role. @param connect returns a client of a backup or the primary */
export function storeOf(role: string, connect: (role: string) => Store): Store {
  if (role.startsWith('node')) return connect('primary')
  const orders = new Map<string, Order>()
  const read = (id: string): Order => orders.get(id)!
  if (role.startsWith('backup')) return { read, write: (order) => void orders.set(order.id, order) }
  const backups = ['backup1', 'backup2'].map(connect)
  return {
    read,
    async write(order) {
      await Promise.any(backups.map((backup) => backup.write(order)))
      orders.set(order.id, order)
    },
  }
}

/** Reads and writes through a cache. */
export function cached(nodes: Store): Requests {
  const cache = new LRUCache<string, Order>({ max: CACHED_ORDERS })
  return {
    async read({ id }) {
      const order = cache.get(id) ?? (await nodes.read(id))
      cache.set(id, order)
      return order
    },
    async write(order) {
      await nodes.write(order)
      cache.set(order.id, order)
    },
  }
}
