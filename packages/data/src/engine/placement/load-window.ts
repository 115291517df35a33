import type { Clock } from '@troupe/core'
import type { ShardWork } from '../../shards/busy-time.ts'
import type { BusyShard } from '../../shards/offload.ts'

/** The totals of a node's shards, by space. */
export type Work = ReadonlyMap<number, readonly ShardWork[]>

export interface MeasuredLoad {
  readonly measuredMs: number
  /** The share of the node's time, from 0 to 1. */
  readonly busy: number
  /** By space, and without cuts. */
  readonly shards: ReadonlyMap<number, readonly BusyShard[]>
}

interface Sample {
  readonly atMs: number
  readonly busyMs: number
  readonly work: Work
}

const MAX_SAMPLES = 10
/** A load that differs this much from that of the window has changed, and is not noise. */
const STEP = 0.2

/** Measures the load of a node over a window that grows while the load is steady, so that ever smaller differences show. */
export class LoadWindow {
  readonly #clock: Clock
  #samples: readonly Sample[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  restart(work: Work): void {
    this.#samples = [this.#sample(work)]
  }

  measure(work: Work): MeasuredLoad {
    const now = this.#sample(work)
    const msSince = ({ atMs }: Sample): number => Math.max(1, now.atMs - atMs)
    const busySince = (sample: Sample): number =>
      Math.max(0, Math.min(1, (now.busyMs - sample.busyMs) / msSince(sample)))
    const isSteady = Math.abs(busySince(this.#samples[0] ?? now) - busySince(this.#samples.at(-1) ?? now)) < STEP
    this.#samples = [...this.#samples.slice(isSteady ? -MAX_SAMPLES : -1), now]
    const first = this.#samples[0]!
    const measuredMs = msSince(first)
    const shards = new Map<number, readonly BusyShard[]>()
    for (const [space, totals] of work) shards.set(space, ratesOf(first.work.get(space) ?? [], totals, measuredMs))
    return { measuredMs, busy: busySince(first), shards }
  }

  #sample(work: Work): Sample {
    return { atMs: this.#clock.now(), busyMs: this.#clock.busyMs?.() ?? 0, work }
  }
}

function ratesOf(before: readonly ShardWork[], after: readonly ShardWork[], ms: number): readonly BusyShard[] {
  const earlier = new Map(before.map((work) => [work.shard, work]))
  return after.map(({ shard, fence, busyMs, calls }) => {
    const known = earlier.get(shard)
    const start = known?.fence === fence ? known : { busyMs: 0, calls: 0 }
    const callsPerSecond = (1_000 * (calls - start.calls)) / ms
    return { shard, busy: (busyMs - start.busyMs) / ms, callsPerSecond, cuts: [], standbys: [] }
  })
}
