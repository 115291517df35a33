import type { Clock, Logger } from '@troupe/core'

/** The speed of a time that is ahead of the clock, which lets the clock catch up. */
const SLOW = 0.9
/** Clocks without NTP may differ by less. */
const WARNING_MS = 60_000

/** The time of a replicated actor. It never goes back, and never stands still, also after a write by a clock that was ahead. */
export class GroupTime {
  readonly #clock: Clock
  /** `#least + SLOW * clock.now()` is at least the time of each write so far. */
  #least = Number.NEGATIVE_INFINITY
  #hasWarned = false

  /** @param clock that of the cluster, which outvotes a single wrong one */
  constructor(clock: Clock) {
    this.#clock = clock
  }

  now(): number {
    return Math.floor(Math.max(this.#clock.wall(), this.#least + SLOW * this.#clock.now()))
  }

  /** A write with this time was applied. */
  reached(wallMs: number): void {
    this.#least = Math.max(this.#least, wallMs - SLOW * this.#clock.now())
  }

  /** Call it on the primary. */
  warnIfAhead(nowMs: number, group: string, log: Logger): void {
    const aheadMs = nowMs - this.#clock.wall()
    if (aheadMs < WARNING_MS || this.#hasWarned) return
    this.#hasWarned = true
    log.warn(
      `the time of replica group "${group}" is ${Math.round(aheadMs / 1_000)} s ahead of the clocks, and runs a tenth slower until they agree; ` +
        'synchronize the clocks with NTP',
    )
  }
}
