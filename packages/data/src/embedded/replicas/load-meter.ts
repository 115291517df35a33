import { power } from '@troupe/core/internal/kernel'
import type { Load } from '../../rows/operations.ts'
import type { ShardLoad } from '../placement/snapshot.ts'

/** The weight of one second in the moving average, so that a short burst changes little. */
const SMOOTHING = 0.1

/** Measures a shard over some seconds. */
export class LoadMeter {
  load: ShardLoad
  /** Whether rows were read between the last two measurements. */
  isRead = false
  #last: Load | null = null
  #atMs = 0

  constructor(shard: number) {
    this.load = { shard, rows: 0, bytes: 0, writesPerSecond: 0, readsPerSecond: 0 }
  }

  get nextExpiryMs(): number | null {
    return this.#last?.nextExpiryMs ?? null
  }

  add(load: Load, nowMs: number): void {
    const last = this.#last ?? load
    const tookMs = Math.max(1, nowMs - this.#atMs)
    const weight = 1 - power(1 - SMOOTHING, tookMs / 1_000)
    const smooth = (before: number, count: number): number => before + weight * ((1_000 * count) / tookMs - before)
    const { rows, bytes, writes, reads } = load
    const writesPerSecond = smooth(this.load.writesPerSecond, Math.max(0, writes - last.writes))
    const readsPerSecond = smooth(this.load.readsPerSecond, reads - last.reads)
    this.load = { ...this.load, rows, bytes, writesPerSecond, readsPerSecond, isRestoring: load.isRestoring }
    this.isRead = reads !== last.reads
    this.#last = load
    this.#atMs = nowMs
  }
}
