import type { Cancellable, Clock, Runtime, Scheduler } from '@troupe/core'

/**
 * Pause after the time that a turn has used, in ms, in which the simulator runs other tasks. More than the rounding of
 * timers.
 */
const GAP_MS = 0.01

/**
 * A runtime on which handlers take time. The clock of a simulation stands still while code runs. This one includes the
 * time that a turn has used so far, and due timers wait, as in a busy process.
 */
export class WorkingTime implements Clock, Scheduler {
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  readonly runtime: Runtime
  /** End of the work so far, by the clock of the process. */
  #busyUntilMs = 0

  constructor(runtime: Runtime) {
    this.#clock = runtime.clock
    this.#scheduler = runtime.scheduler
    this.runtime = { ...runtime, clock: this, scheduler: this }
  }

  /** Makes the current task take so long. */
  work(ms: number): void {
    this.#busyUntilMs = this.now() + ms
  }

  now(): number {
    return Math.max(this.#clock.now(), this.#busyUntilMs)
  }

  wall(): number {
    return this.#clock.wall()
  }

  defer(task: () => void): void {
    this.#scheduler.defer(task)
  }

  /** Runs the task after the timers that became due while the process was busy. */
  yield(task: () => void): void {
    const due = (): void => {
      const leftMs = this.#leftMs
      if (leftMs === 0) task()
      else this.#scheduler.after(leftMs + GAP_MS, due)
    }
    this.#scheduler.yield(due)
  }

  after(delayMs: number, task: () => void): Cancellable {
    let timer: Cancellable
    const due = (): void => {
      const leftMs = this.#leftMs
      if (leftMs === 0) task()
      else timer = this.#scheduler.after(leftMs, due)
    }
    timer = this.#scheduler.after(this.#leftMs + delayMs, due)
    return { cancel: () => timer.cancel() }
  }

  /** Remaining work, rounded to whole us like virtual time: a rounding error must not delay anything. */
  get #leftMs(): number {
    return Math.max(0, Math.round((this.#busyUntilMs - this.#clock.now()) * 1000) / 1000)
  }
}
