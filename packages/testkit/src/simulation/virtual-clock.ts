import type { Clock } from '@troupe/core'
import { TurnWatch } from './turn-watch.ts'
import { VirtualCpu } from './virtual-cpu.ts'

/** 2020-01-01T00:00:00Z, which is obviously not today. */
const WALL_START_MS = 1_577_836_800_000
const MILLION = 1_000_000

/** The current virtual time, in whole µs since the start of the run. */
export interface Instant {
  readonly nowUs: number
}

/**
 * The clock of one simulated process. It starts at its own value, runs at a rate with drift, and its wall clock can be
 * set. It counts whole µs, so that every engine gives the same results.
 */
export class VirtualClock implements Clock {
  readonly cpu: VirtualCpu
  /** The clock showed `#shownUs` at the world time `#sinceUs`. */
  #sinceUs: number
  #shownUs: number
  #driftPpm = 0
  #wallOffsetMs: number
  readonly #startShownUs: number
  readonly #startUs: number
  /** Detects code that waits for the clock, which stands still during a turn. */
  readonly watch: TurnWatch

  /**
   * @param startsAtUs initial value of the monotonic clock. It differs between processes, which must not compare theirs
   * @param wallOffsetMs initial error of the wall clock
   */
  constructor(instant: Instant, startsAtUs: number, wallOffsetMs = 0) {
    this.cpu = new VirtualCpu(instant)
    this.watch = new TurnWatch(instant)
    this.#sinceUs = instant.nowUs
    this.#shownUs = startsAtUs
    this.#wallOffsetMs = wallOffsetMs
    this.#startShownUs = startsAtUs
    this.#startUs = instant.nowUs
  }

  /** @throws {LivelockError} when it is read too often within one turn */
  now(): number {
    this.watch.clockRead()
    this.cpu.clockRead()
    return this.nowUs / 1000
  }

  wall(): number {
    const elapsedUs = this.nowUs - this.#startShownUs + this.#startUs
    return WALL_START_MS + this.#wallOffsetMs + Math.floor(elapsedUs / 1000)
  }

  busyMs(): number {
    return this.cpu.usedUs / 1000
  }

  /** Value of the monotonic clock, in whole µs. */
  get nowUs(): number {
    const elapsedUs = this.cpu.nowUs - this.#sinceUs
    return this.#shownUs + elapsedUs + Math.floor((elapsedUs * this.#driftPpm) / MILLION)
  }

  /** Converts a delay on this clock to world time, rounded up. */
  worldUs(delayUs: number): number {
    if (this.#driftPpm === 0) return delayUs
    return Math.ceil((delayUs * MILLION) / (MILLION + this.#driftPpm))
  }

  /** Changes the rate from now on, in parts per million above -1,000,000. The shown time does not jump. */
  drift(ppm: number): void {
    this.#shownUs = this.nowUs
    this.#sinceUs = this.cpu.nowUs
    this.#driftPpm = ppm
  }

  /** Moves the wall clock forward or back. */
  step(ms: number): void {
    this.#wallOffsetMs += ms
  }
}
