// Asks the nodes for their replicas. A node that does not answer fails the call, because its replicas must not count as lost.
import type { Shelves } from '../blocks/block-store.ts'
import type { LivingStores } from '../blocks/living-stores.ts'
import type { BlockId } from '../model/block.ts'
import { packIds, SHELVES, unpackIds } from '../model/packed-ids.ts'

/** The blocks of each node. */
export type Inventories = ReadonlyMap<string, ReadonlySet<BlockId>>

/** The ids in one message. */
const LISTED = 10_000
const ASK = { timeoutMs: 30_000 }

/** All shelves, in parts that are small enough for a message. */
export async function partsOf(
  stores: LivingStores,
  nodes: readonly string[] = stores.nodes,
): Promise<readonly Shelves[]> {
  const reports = await Promise.all(nodes.map((node) => stores.ref(node).ask('report')))
  const most = Math.max(0, ...reports.map(({ blocks }) => blocks))
  let of = 1
  while (of < SHELVES && most / of > LISTED) of *= 2
  return Array.from({ length: of }, (_, part) => ({ part, of }))
}

/** All replicas on some shelves. */
export async function takeInventory(stores: LivingStores, shelves: Shelves): Promise<Inventories> {
  const inventories = stores.nodes.map(async (node): Promise<[string, Set<BlockId>]> => {
    return [node, new Set(unpackIds(await stores.ref(node).ask('inventory', shelves, ASK)))]
  })
  return new Map(await Promise.all(inventories))
}

/** The replicas of some blocks. */
export async function locate(stores: LivingStores, ids: readonly BlockId[]): Promise<Inventories> {
  const inventories = new Map(stores.nodes.map((node) => [node, new Set<BlockId>()]))
  for (let at = 0; at < ids.length; at += LISTED) {
    const packed = packIds(ids.slice(at, at + LISTED))
    const asks = Array.from(inventories, async ([node, held]) => {
      const answers = await stores.ref(node).ask('has', packed, ASK)
      for (const [i, answer] of answers.entries()) if (answer === 1) held.add(ids[at + i]!)
    })
    await Promise.all(asks)
  }
  return inventories
}

export function replicasOf(id: BlockId, inventories: Inventories): number {
  let count = 0
  for (const ids of inventories.values()) if (ids.has(id)) count++
  return count
}

/** Each block once. */
export function blocksIn(inventories: Inventories): BlockId[] {
  return [...new Set([...inventories.values()].flatMap((ids) => [...ids]))]
}
