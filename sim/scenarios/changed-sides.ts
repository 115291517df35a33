import { type SimulatedCluster, type SimulatedNode, scenario } from '@troupe/testkit'
import {
  agree,
  goneForGood,
  HALF_DEFAULTS,
  join,
  neverBothSides,
  noteRunning,
  wrongMembers,
} from '../shared/checks/members.ts'
import { Sides } from '../shared/faults/sides.ts'

const DURATION_MS = 30_000

interface Course {
  sides: Sides | null
  /** Time of the next partition, or of the next healing. */
  nextMs: number
  /** No node is restarted before this time. */
  calmUntilMs: number
}

const notBegun = (): Course => ({ sides: null, nextMs: 0, calmUntilMs: 0 })

/**
 * Partitions and heals the network again and again, and restarts members meanwhile. A member that counts one of the
 * other side as down is restarted on that side.
 */
function changeSides(cluster: SimulatedCluster): void {
  const { nodes, world, nowMs } = cluster
  const running = [...nodes.values()].filter(({ system }) => !system.stopped)
  const first = running[0]
  if (first === undefined) return
  const random = first.random
  const course = first.outside(notBegun)
  const sides = course.sides ?? new Sides(cluster, [...nodes.keys()])
  if (nowMs >= DURATION_MS) {
    if (course.sides !== null) sides.heal()
    course.sides = null
    return
  }
  if (course.sides === null && !agree(cluster)) return
  course.sides = sides
  if (nowMs >= course.nextMs) {
    if (sides.isWhole) sides.partition(random)
    else sides.heal()
    course.nextMs = nowMs + 3_000 + random.below(6_000)
  }
  if (sides.isWhole || nowMs < course.calmUntilMs) return
  const defector = running.find((node) =>
    running.some((other) => sides.areApart(node.name, other.name) && isDown(node, other)),
  )
  const isRestart = defector === undefined && random.below(50) === 0
  const { name } = defector ?? running[random.below(running.length)]!
  if (defector === undefined && !isRestart) return
  course.calmUntilMs = nowMs + random.below(4_000)
  world.crash(name)
  if (defector !== undefined) sides.move(name)
  world.at(nowMs + 20 + random.below(300), () => void world.boot(name))
}

function isDown({ system }: SimulatedNode, other: SimulatedNode): boolean {
  return system.members.some(({ uid, state }) => uid === other.system.uid && state === 'down')
}

/**
 * Partitioned cluster: members restart on the side that they had declared down. Two sides never both continue (law 14).
 */
export const changedSides = scenario({
  name: 'changed-sides',
  nodes: { min: 3, max: 6 },
  durationMs: DURATION_MS,
  convergeMs: 40_000,
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  faults: false,
  start: (node) => join(node, HALF_DEFAULTS),
  invariant(cluster) {
    noteRunning(cluster)
    changeSides(cluster)
    return wrongMembers(cluster)
  },
  converged: agree,
  checkers: [goneForGood, neverBothSides],
})
