import type { Runtime } from '@troupe/core'
import type { SimulatedNode } from '@troupe/testkit'

/** The longest phases, in ms. Leaders spread after 3 s of overload, and gather after 30 s of calm. */
const MAX_BUSY_MS = 12_000
const MAX_FIRST_IDLE_MS = 4_000
const MAX_IDLE_MS = 120_000

const reportedMs = new WeakMap<SimulatedNode, number>()

/** Makes the running handler look costly to `withChangingLoad`, so that a few requests a second split its shard. */
export function reportWork(node: SimulatedNode, ms: number): void {
  reportedMs.set(node, (reportedMs.get(node) ?? 0) + ms)
}

/**
 * The runtime of a node whose CPU is saturated now and then, which moves the leaders of entities that are spread by need. Only the
 * reported load changes: handlers still take no virtual time.
 */
export function withChangingLoad(node: SimulatedNode): Runtime {
  const { runtime, random } = node
  const { clock } = runtime
  const dice = random.stream('cpu load')
  let untilMs = clock.now() + dice.below(MAX_FIRST_IDLE_MS)
  let readMs = clock.now()
  let isBusy = false
  let totalMs = 0
  const advance = (toMs: number): void => {
    if (isBusy) totalMs += toMs - readMs
    readMs = toMs
  }
  const busyMs = (): number => {
    const nowMs = clock.now()
    while (untilMs < nowMs) {
      advance(untilMs)
      isBusy = !isBusy
      untilMs += dice.below(isBusy ? MAX_BUSY_MS : MAX_IDLE_MS)
    }
    advance(nowMs)
    return totalMs + (reportedMs.get(node) ?? 0)
  }
  return { ...runtime, clock: { now: () => clock.now(), wall: () => clock.wall(), busyMs } }
}

const SETTINGS = [{}, { spread: true }, { spread: false }] as const

const drawn = (): { setting: (typeof SETTINGS)[number] | null; hasDefaultShards: boolean | null } => ({
  setting: null,
  hasDefaultShards: null,
})

/** The option `spread` of this run, which is the same on all nodes. An engine does not accept it. */
export function spreadOf(node: SimulatedNode): { readonly spread?: boolean } {
  const run = node.outside(drawn)
  run.setting ??= SETTINGS[node.random.stream('spread').below(SETTINGS.length)]!
  return run.setting
}

/**
 * The options `spread` and `shards` of this run. Half of the runs that spread by need leave out `shards`, so that their types start
 * with one shard, and split under the faults.
 */
export function placementOf(
  node: SimulatedNode,
  shards: number,
): { readonly spread?: boolean; readonly shards?: number } {
  const setting = spreadOf(node)
  const run = node.outside(drawn)
  run.hasDefaultShards ??= setting.spread === undefined && node.random.stream('shards').below(2) === 0
  return run.hasDefaultShards ? {} : { ...setting, shards }
}
