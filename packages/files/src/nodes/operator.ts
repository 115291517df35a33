import { type Actor, actor } from '@troupe/core'
import { LivingStores } from '../blocks/living-stores.ts'
import { Operator, type Refusal } from '../maintenance/operator.ts'
import { COPIES } from '../model/block.ts'
import type { Cluster } from './cluster.ts'

const LOOK_MS = 200
/** How often to look for a new node, in ms: sooner than the others begin to copy. */
const ADDED_MS = 50

export function operator(cluster: Cluster): Actor<Operator> {
  return actor(Operator, (ctx) => {
    ctx.register(Operator)
    const draining = new Set<string>()
    const drain = (node: string): void => {
      if (draining.has(node)) return
      draining.add(node)
      const work = moveAway(cluster, node, (ms) => ctx.sleep(ms)).then(() => node)
      ctx.pipe(work, '$drained', '$failed')
    }
    return {
      drain: (node) => {
        const refused = refusal(cluster, node, cluster.nodes.length - draining.size - 1)
        if (refused === null) drain(node)
        return refused
      },
      replace: async (node) => {
        const refused = refusal(cluster, node, cluster.nodes.length - draining.size)
        if (refused !== null) return refused
        const added = await addInPlaceOf(cluster, node, (ms) => ctx.sleep(ms))
        drain(node)
        return added
      },
      $drained: (node) => void draining.delete(node),
      $failed: (error) => ctx.log.error('a storage node cannot be drained', error),
    }
  })
}

/**
 * Adds a node. As soon as its store is there, the other one is to hold no blocks any more: many would move twice if that were
 * said when the new node has joined everything.
 */
async function addInPlaceOf(cluster: Cluster, node: string, sleep: (ms: number) => Promise<void>): Promise<string> {
  const stores = (): LivingStores => LivingStores.of(cluster.observer)
  const before = new Set(stores().nodes)
  const isThere = (): boolean => stores().nodes.some((other) => !before.has(other))
  const setDraining = async (isDraining: boolean): Promise<void> => {
    if (!stores().nodes.includes(node)) return
    await stores()
      .ref(node)
      .ask('drain', isDraining)
      .catch(() => {})
  }
  let isAdding = true
  const added = cluster.add().finally(() => {
    isAdding = false
  })
  // Awaited below.
  added.catch(() => {})
  while (isAdding && !isThere()) await sleep(ADDED_MS)
  if (isThere()) await setDraining(true)
  try {
    return await added
  } catch (error) {
    await setDraining(false)
    throw error
  }
}

/** @param left storage nodes that stay */
function refusal({ nodes }: Cluster, node: string, left: number): Refusal | null {
  if (!nodes.includes(node))
    return {
      code: 'NOT_FOUND',
      message: `there is no storage node ${node}`,
      advice: `Name one of ${nodes.join(', ')}.`,
    }
  if (left >= COPIES) return null
  const message = `${left} storage nodes cannot hold ${COPIES} copies`
  return { code: 'BAD_REQUEST', message, advice: 'Replace the node, which adds another one first.' }
}

/** Resolves when others have all that a node had, and the node is gone. */
async function moveAway(cluster: Cluster, node: string, sleep: (ms: number) => Promise<void>): Promise<void> {
  const { observer } = cluster
  const names = cluster.files.keyspace
  const drained = new Set<string>()
  for (;;) {
    const stores = LivingStores.of(observer)
    const isUp = stores.nodes.includes(node)
    // It may have started again since the last look, and know nothing of it.
    if (isUp && !stores.isDraining(node))
      await stores
        .ref(node)
        .ask('drain', true)
        .catch(() => {})
    const { nodes } = await names.status()
    for (const { id, name, isDraining } of nodes) {
      if (isDraining || drained.has(id) || name !== node) continue
      await names.drain(id).then(
        () => drained.add(id),
        () => {},
      )
    }
    // The others make copies of what a node had that is gone. Its folder stays: nobody knows whether they have everything.
    if (!isUp) return cluster.remove(node, false)
    const copies = nodes.find(({ name }) => name === node)?.copies ?? 0
    const report = await stores
      .ref(node)
      .ask('report')
      .catch(() => null)
    // A corrupt replica may be the last one, so its folder stays.
    if (stores.isDraining(node) && copies === 0 && report?.blocks === 0)
      return cluster.remove(node, report.setAside === 0)
    await sleep(LOOK_MS)
  }
}
