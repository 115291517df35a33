/**
 * The cost of reading the clock, in µs. It stands for Troupe's own work: if messages were free, the dispatcher would run dozens of
 * costly handlers between two looks at the clock.
 */
const CLOCK_READ_US = 17
/** Turns may begin this much before the CPU is free, in µs. Otherwise each short turn would reschedule all that wait. */
const SLACK_US = 1_000

/**
 * The single core of a simulated process. The world's time stands still during a turn, so work puts the process ahead of the
 * world: its clock, and all that it sends or schedules, count from the end of that work.
 */
export class VirtualCpu {
  /** The total time of its work, in µs. */
  usedUs = 0
  /** The world time at which its work ends, in µs. */
  freeAtUs = 0
  readonly #world: { readonly nowUs: number }

  constructor(world: { readonly nowUs: number }) {
    this.#world = world
  }

  /** The world time that the process has reached, in µs. */
  get nowUs(): number {
    return Math.max(this.#world.nowUs, this.freeAtUs)
  }

  /** Whether the next turn has to wait until `freeAtUs`. */
  get isBusy(): boolean {
    return this.freeAtUs > this.#world.nowUs + SLACK_US
  }

  /** Whether the program has computed. Until then nothing on the process takes time. */
  get isUsed(): boolean {
    return this.usedUs > 0
  }

  spend(us: number): void {
    this.usedUs += us
    this.freeAtUs = this.nowUs + us
  }

  clockRead(): void {
    if (this.isUsed) this.spend(CLOCK_READ_US)
  }
}
