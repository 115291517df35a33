import type { Clock } from '@troupe/core'
import { type HandlerCost, OWN_SHARE, SATURATED } from '../../shards/busy-time.ts'

/** The load is measured between two missed asks that are at least this far apart. */
const WINDOW_MS = 1_000
/** An overload lasts this long after its latest measurement. */
const LASTS_MS = 5_000

interface Sample {
  readonly atMs: number
  readonly nodeMs: number
  readonly ownMs: number
}

/** Tells whether the asks of a type are refused or expire because its own handlers saturate this node. It has no timer. */
export class OwnLoad {
  readonly #clock: Clock
  readonly #cost: HandlerCost
  #last: Sample | null = null
  #untilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, cost: HandlerCost) {
    this.#cost = cost
    this.#clock = clock
  }

  get isOverloaded(): boolean {
    return this.#clock.now() < this.#untilMs
  }

  /** Call it when an ask is refused or has expired. */
  missed(): void {
    const last = this.#last
    const atMs = this.#clock.now()
    if (last !== null && atMs - last.atMs < WINDOW_MS) return
    const nodeMs = this.#clock.busyMs?.() ?? 0
    const ownMs = this.#cost.workedMs
    this.#last = { atMs, nodeMs, ownMs }
    if (last === null) return
    const elapsedMs = atMs - last.atMs
    if (nodeMs - last.nodeMs >= SATURATED * elapsedMs && ownMs - last.ownMs >= OWN_SHARE * elapsedMs)
      this.#untilMs = atMs + LASTS_MS
  }
}
