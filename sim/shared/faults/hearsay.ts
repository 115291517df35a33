import type { MemberState } from '@troupe/core'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'

/** Duration of a partition, in ms: longer than it takes to declare unreachable members down. */
const PARTITION_MS = 5_000
/** Duration of a pause, in ms: the others may declare the node down about when it returns. */
const PAUSE_MS = 4_000
/** One in so many moments at which nodes disagree about a member starts a partition. */
const PARTITION_ONE_IN = 2
/** One in so many other moments starts a pause. */
const PAUSE_ONE_IN = 8

interface Partition {
  healMs: number
  paused: string | null
  /** Whether the sides follow what nodes know. Then nothing changes until `healMs`. */
  isByHearsay: boolean
}

const notPartitioned = (): Partition => ({ healMs: Number.POSITIVE_INFINITY, paused: null, isByHearsay: false })

/**
 * Partitions a cluster between nodes that have heard that a member is up, or down, and nodes that have not. Most can go
 * wrong at this moment, and random faults rarely meet it. The member itself joins the side that counts it as up. Pauses
 * single nodes in between, so that there are changes to hear of. Call it often.
 *
 * @param untilMs time after which it starts no partition
 */
export function partitionByHearsay({ nodes, network, nowMs, world }: SimulatedCluster, untilMs: number): void {
  const running = [...nodes.values()].filter(({ system }) => !system.stopped)
  const first = running[0]
  if (first === undefined || nowMs >= untilMs) return
  const state = first.outside(notPartitioned)
  const partition = (sides: readonly (readonly string[])[], ms: number, isByHearsay: boolean): void => {
    network.heal()
    network.partition(sides)
    if (state.paused !== null) world.resume(state.paused)
    state.paused = null
    state.healMs = nowMs + ms
    state.isByHearsay = isByHearsay
  }
  if (state.healMs <= nowMs) partition([], Number.POSITIVE_INFINITY, false)
  if (state.isByHearsay) return
  const sides = sidesOf(running)
  if (sides !== null) {
    if (first.random.below(PARTITION_ONE_IN) === 0) partition(sides, PARTITION_MS, true)
  } else if (state.healMs === Number.POSITIVE_INFINITY && first.random.below(PAUSE_ONE_IN) === 0) {
    partition([], PAUSE_MS, false)
    state.paused = running[first.random.below(running.length)]!.name
    world.pause(state.paused)
  }
}

/** Returns the nodes that count a member as up, and those that do not, for the first member on which they differ. */
function sidesOf(running: readonly SimulatedNode[]): [string[], string[]] | null {
  const views = running.map((node) => ({ node, states: statesOf(node) }))
  const uids = new Set(views.flatMap(({ states }) => [...states.keys()]))
  for (const uid of uids) {
    const itself = running.find(({ system }) => system.uid === uid)
    const counting: string[] = []
    const others: string[] = []
    for (const { node, states } of views) {
      if (node !== itself) (isUp(states.get(uid)) ? counting : others).push(node.name)
    }
    if (counting.length === 0 || others.length === 0) continue
    return [itself === undefined ? counting : [...counting, itself.name], others]
  }
  return null
}

function statesOf({ system }: SimulatedNode): ReadonlyMap<string, MemberState> {
  return new Map(system.members.map(({ uid, state }) => [uid, state]))
}

function isUp(state: MemberState | undefined): boolean {
  return state === 'up' || state === 'leaving'
}
