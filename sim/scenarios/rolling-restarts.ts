import { type Checker, type SimulatedCluster, scenario } from '@troupe/testkit'
import {
  agree,
  goneForGood,
  HALF_DEFAULTS,
  join,
  type MemberNote,
  neverBothSides,
  noteRunning,
  wrongMembers,
} from '../shared/checks/members.ts'
import { Sides, shuffled } from '../shared/faults/sides.ts'

const DURATION_MS = 25_000

const notBegun = (): { hasBegun: boolean } => ({ hasBegun: false })

/**
 * Restarts all members one after the other, by crashes and by stops, while a minority is lost for good. Half of the
 * runs have partitions too. Begins once the cluster is complete.
 */
function restartAll(cluster: SimulatedCluster): void {
  const { nodes, world, nowMs } = cluster
  const first = [...nodes.values()][0]
  if (first === undefined || nowMs > DURATION_MS / 2) return
  const state = first.outside(notBegun)
  if (state.hasBegun || !agree(cluster)) return
  state.hasBegun = true
  const random = world.random.stream('rolling restarts')
  const names = shuffled(random, [...nodes.keys()])
  const lost = names.splice(0, 1 + random.below((names.length - 1) >> 1))
  const gapMs = 100 + random.below(random.below(2) === 0 ? 1_000 : 4_000)
  const spanMs = gapMs * names.length
  const sides = random.below(2) === 0 ? null : new Sides(cluster, [...nodes.keys()])
  if (sides !== null) {
    first.note('partitions')
    for (let atMs = nowMs; atMs < nowMs + spanMs; atMs += 4_000)
      world.at(atMs + random.below(4_000), () => (random.below(2) === 0 ? sides.partition(random) : sides.heal()))
    world.at(nowMs + spanMs + random.below(8_000), () => sides.heal())
  }
  for (const name of lost) world.at(nowMs + random.below(spanMs), () => world.crash(name))
  for (const [i, name] of names.entries()) {
    const atMs = nowMs + gapMs * (i + 1)
    const downMs = 50 + random.below(1_000)
    const isInOrder = random.below(2) === 0
    world.at(atMs, () => (isInOrder ? void nodes.get(name)?.system.stop() : world.crash(name)))
    world.at(atMs + downMs, () => {
      world.crash(name)
      if (random.below(2) === 0) sides?.move(name)
      void world.boot(name)
    })
  }
}

/** Without a partition no running member is declared down: the running and restarted members are always a majority. */
const clusterContinues: Checker = {
  name: 'the cluster continues',
  check(history) {
    if (history.some(({ f }) => f === 'partitions')) return { verdict: 'ok' }
    const down = history.find(({ f, value }) => {
      const { run, member } = (value ?? {}) as Partial<MemberNote>
      return f === 'member-down' && run === member
    })
    if (down === undefined) return { verdict: 'ok' }
    return { verdict: 'illegal', message: `${down.process} is declared down while it runs`, conflict: [down] }
  },
}

/**
 * Rolling restart: all members restart while a minority is lost for good. The cluster continues. With partitions, two
 * sides never both continue (law 14).
 */
export const rollingRestarts = scenario({
  name: 'rolling-restarts',
  nodes: { min: 3, max: 7 },
  durationMs: DURATION_MS,
  convergeMs: 30_000,
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  faults: false,
  start: (node) => join(node, HALF_DEFAULTS),
  invariant(cluster) {
    noteRunning(cluster)
    restartAll(cluster)
    return wrongMembers(cluster)
  },
  converged: agree,
  checkers: [goneForGood, neverBothSides, clusterContinues],
})
