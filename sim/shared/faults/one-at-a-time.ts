import type { SimulatedCluster } from '@troupe/testkit'
import { shuffled } from './sides.ts'

const notBegun = (): { hasBegun: boolean } => ({ hasBegun: false })

/** Kinds of disturbances. */
const DISTURBANCES = ['crash', 'stop', 'cut', 'pause'] as const

/** The value of a note `disturbed`. */
export interface Disturbance {
  readonly what: (typeof DISTURBANCES)[number]
  readonly lengthMs: number
}

interface DisturbOptions {
  /** No disturbance begins after this time. */
  readonly endMs: number
  /** Longest time from a recovery to the next disturbance. */
  readonly calmMs: number
  /** Whether all lost copies have been replaced. */
  readonly isRecovered: (cluster: SimulatedCluster) => Promise<boolean>
  /** Stops a node in order, and ends its process. */
  readonly stop: (cluster: SimulatedCluster, name: string) => void
}

/**
 * Disturbs one node at a time: a crash, a stop in order, a cut from all others, or a pause. Waits for recovery in
 * between, for copies that survive the loss of one node at a time only. Call it from an invariant: the first call starts it.
 */
export function disturbOneAtATime(cluster: SimulatedCluster, options: DisturbOptions): void {
  const first = [...cluster.nodes.values()][0]
  const state = first?.outside(notBegun)
  if (state === undefined || state.hasBegun) return
  state.hasBegun = true
  void disturb(cluster, options)
}

async function disturb(cluster: SimulatedCluster, { endMs, calmMs, isRecovered, stop }: DisturbOptions): Promise<void> {
  const { world } = cluster
  const random = world.random.stream('one at a time')
  for (;;) {
    while (!(await isRecovered(cluster))) {
      if (cluster.nowMs > endMs) return
      await cluster.sleep(100)
    }
    await cluster.sleep(random.below(calmMs))
    if (!(await isRecovered(cluster))) continue
    if (cluster.nowMs > endMs) return
    const [name, ...others] = shuffled(random, [...cluster.nodes.keys()])
    const what = DISTURBANCES[random.below(DISTURBANCES.length)]!
    const lengthMs = 50 + random.below(random.below(2) === 0 ? 1_000 : 6_000)
    cluster.nodes.get(name!)!.note('disturbed', { what, lengthMs } satisfies Disturbance)
    if (what === 'crash') world.crash(name!)
    else if (what === 'pause') world.pause(name!)
    else if (what === 'stop') stop(cluster, name!)
    else cluster.network.partition([[name!], others])
    await cluster.sleep(lengthMs)
    if (what === 'crash') void world.boot(name!)
    else if (what === 'pause') world.resume(name!)
    else if (what === 'cut') cluster.network.heal()
  }
}
