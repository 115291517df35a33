import type { ActorSystem } from 'troupe'
import { ByColumn, keyspace, RevisionConflictError } from 'troupe/data'

export interface Order {
  readonly tea: string
  readonly state: 'open' | 'packed' | 'sold out'
}

export interface Tea {
  readonly left: number
  /** Ids of the orders that got one. */
  readonly buyers: readonly string[]
}

export type Shop = ReturnType<typeof openShop>

/**
 * Opens a shop on two keyspaces. Any server can repeat each step, because the stock has the ids of all orders that got
 * a tea. So another server can finish an order whose server was killed, and it takes one tea.
 */
export function openShop(system: ActorSystem) {
  // Open orders are in one partition, so a list of them is cheap.
  const orders = keyspace<Order>(system, 'orders', { partition: new ByColumn({ column: 'state' }), shards: 4 })
  const stock = keyspace<Tea>(system, 'stock', { shards: 2 })

  async function pack(id: string, tea: string, revision: number): Promise<Order['state']> {
    const row = await stock.update(tea, (now = { left: 0, buyers: [] }) =>
      now.left === 0 || now.buyers.includes(id) ? now : { left: now.left - 1, buyers: [...now.buyers, id] },
    )
    const state = row?.buyers.includes(id) ? 'packed' : 'sold out'
    await orders.put(id, { tea, state }, { revision }).catch(unlessDone)
    return state
  }

  return {
    orders,
    stock,
    /** Stores an order and packs it. A customer without an answer repeats it with the same id. */
    async order(id: string, tea: string): Promise<Order['state']> {
      const revision = await orders.put(id, { tea, state: 'open' }, { revision: 0 }).catch(unlessDone)
      if (revision !== undefined) return pack(id, tea, revision)
      const order = (await orders.get(id))!
      return order.value.state === 'open' ? pack(id, tea, order.revision) : order.value.state
    },
    /** Packs orders that other servers have left open. */
    async packAll(): Promise<void> {
      for await (const { key, value, revision } of orders.list({ column: 'open' })) await pack(key, value.tea, revision)
    },
  }
}

/** Ignores a conflict: another server has changed the order first. */
function unlessDone(error: unknown): undefined {
  if (!(error instanceof RevisionConflictError)) throw error
}
