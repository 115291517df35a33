import type { ActorSystem } from '@troupe/core'
import { keyspace, store } from '@troupe/data'
import { clusterRelease } from '@troupe/data/internal'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { localData } from '../../packages/data/src/local/local-data.ts'
import { CURRENT, releaseName, UNNAMED } from '../../packages/data/src/shards/versions.ts'
import { join } from '../shared/checks/members.ts'
import { storeScenario } from '../shared/checks/true-status.ts'
import { faultyEngine } from '../shared/faults/engine.ts'
import { answers, Desk, desk, ROWS_ON_DISKS, useRows } from '../shared/workloads/keyspace-desk.ts'

interface Update {
  hasEngine: boolean | null
  /** The nodes that the store has listed. */
  readonly listed: Set<string>
  /** The nodes that have started without `keepRelease`. */
  readonly updated: Set<string>
  /** The processes that have seen the raise, and those that may use the new formats. */
  readonly raised: Set<ActorSystem>
  readonly enabled: Set<ActorSystem>
}

const updateOf = (): Update => ({
  hasEngine: null,
  listed: new Set(),
  updated: new Set(),
  raised: new Set(),
  enabled: new Set(),
})

/**
 * A rolling update on disks or on an engine, with rollbacks, and with crashes during the raise. The release rises only after each
 * data node was updated, new formats wait until each folder refuses the older release, and each key is linearizable.
 */
export const releaseRaise = storeScenario({
  ...ROWS_ON_DISKS,
  name: 'release-raise',
  nodes: { min: 3, max: 3 },
  clients: 2,
  thinkMs: 1_000,
  durationMs: 30_000,
  convergeMs: 90_000,
  faults: { ...ROWS_ON_DISKS.faults, meanGapMs: 5_000 },
  start,
  client: useRows,
  invariant(cluster) {
    for (const node of cluster.nodes.values()) {
      const violation = node.work === null ? null : check(cluster, node)
      if (violation !== null) return violation
    }
    return null
  },
  converged: (cluster) =>
    [...cluster.nodes.values()].every(
      (node) => node.work !== null && node.outside(updateOf).enabled.has(node.system),
    ) && answers(cluster),
})

async function start(node: SimulatedNode): Promise<void> {
  const { random, incarnation, name } = node
  const update = node.outside(updateOf)
  update.hasEngine ??= random.below(3) === 0
  // A node with `keepRelease` tells the others the same as one of the older release.
  const isOld = incarnation === 1 || (incarnation <= 3 && random.below(4) === 0)
  if (isOld) node.runtime.scheduler.after(3_000 + random.below(12_000), () => node.exit('updated'))
  else update.updated.add(name)
  const engine = update.hasEngine ? faultyEngine(node, 15_000, 2_000) : null
  const system = await join(node, {}, engine === null ? {} : { seeds: [], membership: engine.membership })
  const keepRelease = releaseName(isOld ? UNNAMED : CURRENT)
  store(system, { ...(engine === null ? { disk: node.disk } : { engine }), keepRelease })
  system.register(Desk, system.spawn(desk(keyspace(system, 'rows', { shards: 1 }), node), { name: 'desk' }))
}

function check({ world }: SimulatedCluster, node: SimulatedNode): string | null {
  const { system, name, random } = node
  if (system.stopped) return null
  const { hasEngine, listed, updated, raised, enabled } = node.outside(updateOf)
  const release = system.extension(clusterRelease)
  const holders = (system.extension(localData).keyspaces.get('rows')?.map()?.names ?? []).map(([, holder]) => holder)
  if (release.required !== CURRENT) {
    if (release.required !== null) for (const holder of hasEngine ? [name] : holders) listed.add(holder)
    return raised.has(system) ? `the release of ${name} has fallen` : null
  }
  if (!raised.has(system)) {
    const old = [...listed].find((one) => !updated.has(one))
    if (old !== undefined) return `${name} has the new release, although ${old} was never updated`
    if (raised.size < 3 && random.below(3) === 0)
      node.runtime.scheduler.after(random.below(5), () => node.exit('crashed during the raise'))
    raised.add(system)
  }
  if (!release.allows('backup-2')) return null
  const isFirst = enabled.size === 0
  enabled.add(system)
  const isOpen = (holder: string): boolean => world.files(holder).get('keyspace-rows.node')?.[7] !== CURRENT
  const open = isFirst ? holders.find((holder) => listed.has(holder) && isOpen(holder)) : undefined
  return open === undefined
    ? null
    : `${name} may use new formats, although the older release opens the folder of ${open}`
}
