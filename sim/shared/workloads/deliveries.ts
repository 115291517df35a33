import { type Actor, type ActorSystem, actor, oneForOne, protocol } from '@troupe/core'
import { type Consumer, consumer, type DeliveryLog, diskDeliveryLog, producer } from '@troupe/core/cluster'
import { memoryDeliveryLog } from '@troupe/core/internal/network'
import type { Checker, HistoryEvent, SimulatedCluster, SimulatedNode } from '@troupe/testkit'

interface Order {
  readonly from: string
  readonly n: number
  /** Incarnation of the node that ordered it. Two orders may share a number, if the first was not durable. */
  readonly life?: number
}
interface Shop {
  order: (order: Order) => void
}
const Shop = protocol<Shop>('sim.shop')
const Orders = protocol<Consumer<Order>>('sim.orders')

/** Node of the consumer. All others are producers. */
const SHOP = 'n1'
/** Producer with its log on a disk, which is slow, and loses unsynced data in a crash. */
const ON_DISK = 'n2'

/** Log of a producer that survives crashes of its node. */
interface Durable {
  readonly log: DeliveryLog<Order>
  /** Number of the last order in the log; null while it is unknown. */
  taken: number | null
  /** Current incarnation of the node. */
  node: SimulatedNode
}

/** Logs by node, for the current run. Only one run uses them at a time. */
const durables = new Map<string, Durable>()

/** Starts a node. The shop handles orders and fails at some; all other nodes order, and may crash. */
export async function trade(node: SimulatedNode): Promise<void> {
  // Removes the log of an earlier run. This comes first, because a node may crash while it starts.
  if (node.incarnation === 1) durables.delete(node.name)
  const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000, heartbeatMs: 250 })
  if (node.name === SHOP) openShop(node, system)
  else order(node, system)
}

function openShop(node: SimulatedNode, system: ActorSystem): void {
  node.note('opens')
  const shop: Actor<Shop> = actor(Shop, (context) => ({
    order: (one) => {
      if (context.random.below(30) === 0) {
        node.note('failed', one)
        throw new Error('out of stock')
      }
      node.note('handled', one)
    },
  }))
  const supervise = oneForOne({ maxRestarts: 1_000, backoff: { minMs: 10, maxMs: 50 } })
  const target = system.spawn(shop, { supervise })
  system.register(Orders, system.spawn(consumer({ target, message: 'order', window: 8, retryMs: 50 })))
}

interface Buyer {
  buy: () => void
}
const Buyer = protocol<Buyer>('sim.buyer')

/** Starts a buyer and its producer. The producer's log fails at times, and its supervision restarts it. */
function order(node: SimulatedNode, system: ActorSystem): void {
  const durable = node.name === ON_DISK ? onDisk(node) : durableOf(node)
  const supervise = oneForOne({ maxRestarts: 1_000, backoff: { minMs: 10, maxMs: 50 } })
  const id = node.name
  const ref = system.spawn(producer<Order>({ id, consumer: Orders, capacity: 40, resendMs: 200, log: durable.log }), {
    supervise,
  })
  const buyer: Actor<Buyer> = actor(Buyer, (context) => {
    /** Number of the order that is on its way to the producer; 0 for none. */
    let underWay = 0
    context.after(context.random.below(100), 'buy')
    const buy = async (n: number): Promise<void> => {
      const one: Order = { from: id, n, life: node.incarnation }
      underWay = n
      try {
        await ref.ask('send', one, { timeoutMs: 3_000 })
        node.note('answered', one)
      } catch {
        if (underWay === n) underWay = 0
      }
    }
    return {
      buy: () => {
        const n = (durable.taken ?? Number.NaN) + 1
        // On a slow node the last order may still be on its way: do not order it twice.
        if (n !== underWay && n > 0) void buy(n)
        context.after(10 + context.random.below(100), 'buy')
      },
    }
  })
  system.spawn(buyer)
}

function onDisk(node: SimulatedNode): Durable {
  const disk = diskDeliveryLog<Order>(node.disk, 'orders')
  const log: DeliveryLog<Order> = {
    load: async () => {
      durable.taken = null
      const logged = await disk.load()
      durable.taken = logged.last
      return logged
    },
    begin: (session) => disk.begin(session),
    append: async (seq, value) => {
      // An append that fails or is abandoned may still be in the log. The next `load` tells.
      durable.taken = null
      await disk.append(seq, value)
      durable.taken = value.n
    },
    confirmed: async (seq) => {
      await disk.confirmed(seq)
      node.note('confirmed', { from: node.name, n: seq } satisfies Order)
    },
    close: () => disk.close?.(),
  }
  const durable: Durable = { log, taken: null, node }
  return durable
}

function durableOf(node: SimulatedNode): Durable {
  const known = durables.get(node.name)
  if (known !== undefined) {
    known.node = node
    return known
  }
  const inner = memoryDeliveryLog<Order>()
  const append = (seq: number, value: Order): void => {
    const draw = durable.node.random.below(60)
    if (draw === 0) throw new Error('the log is full')
    inner.append(seq, value)
    durable.taken = value.n
    if (draw === 1) throw new Error('the log is written, and broken')
  }
  const confirmed = (seq: number): void => {
    inner.confirmed(seq)
    durable.node.note('confirmed', { from: node.name, n: seq } satisfies Order)
  }
  const durable: Durable = { log: { ...inner, append, confirmed }, taken: 0, node }
  durables.set(node.name, durable)
  return durable
}

/**
 * Orders are handled in order, none is missing, and none is repeated while the consumer runs. Each confirmed one was
 * handled.
 */
export const effectivelyOnce: Checker = {
  name: 'effectively once',
  check(history) {
    const last = new Map<string, number>()
    const confirmed = new Map<string, number>()
    /** Handled orders, by buyer and number. */
    const orders = new Map<string, Order>()
    /** Buyers of which the current consumer has handled an order. */
    const met = new Set<string>()
    for (const event of history) {
      if (event.f === 'opens') met.clear()
      if (event.f !== 'handled' && event.f !== 'confirmed' && event.f !== 'answered') continue
      const { from, n, life } = event.value as Order
      const before = last.get(from) ?? 0
      if (event.f !== 'handled') {
        if (n > before) return illegal(`order ${n} of ${from} is ${event.f}, and not handled`, event)
        if (event.f === 'confirmed') confirmed.set(from, n)
        const order = orders.get(`${from} ${n}`)
        if (event.f === 'answered' && order?.life !== life)
          return illegal(`order ${n} of ${from} is answered, and another one of that number was handled`, event)
        continue
      }
      // A new consumer begins after the last confirmed order.
      const isFirst = !met.has(from) && n > (confirmed.get(from) ?? 0) && n <= before
      if (n !== before + 1 && !isFirst) return illegal(`order ${n} of ${from} is handled after ${before}`, event)
      met.add(from)
      last.set(from, n)
      orders.set(`${from} ${n}`, event.value as Order)
    }
    return { verdict: 'ok' }
  },
}

function illegal(
  message: string,
  event: HistoryEvent,
): { verdict: 'illegal'; message: string; conflict: HistoryEvent[] } {
  return { verdict: 'illegal', message, conflict: [event] }
}

/** For `settle`: new orders of each buyer are handled. */
export async function tradeGoesOn(cluster: SimulatedCluster): Promise<void> {
  const handled = (): Map<string, number> => {
    const last = new Map<string, number>()
    for (const { f, value } of cluster.history) if (f === 'handled') last.set((value as Order).from, (value as Order).n)
    return last
  }
  const before = handled()
  await cluster.sleep(6_000)
  const after = handled()
  for (const name of cluster.nodes.keys()) {
    if (name === SHOP) continue
    if ((after.get(name) ?? 0) <= (before.get(name) ?? 0)) throw new Error(`no order of ${name} is handled any more`)
  }
}

/** For `converged`: all nodes see the shop. */
export function shopIsOpen({ nodes }: SimulatedCluster): boolean {
  return nodes.has(SHOP) && [...nodes.values()].every(({ system }) => system.findAll(Orders).length > 0)
}
