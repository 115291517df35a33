import type { Runtime } from '../../host/runtime.ts'
import type { CellEvent, PendingHandler } from '../cell/cell-host.ts'

/** Checks per limit: a handler is reported at most a quarter of the limit late. */
const CHECKS = 4
/** Maximum time between checks, in ms: overdue handlers are to be found, however long others may take. */
const MAX_PERIOD_MS = 5_000
/** Handlers that have ended keep their answers in memory. They are dropped when the list has doubled, and has grown by this many. */
const SWEEP_SLACK = 64

/**
 * Finds handlers whose promise stays pending: reports them, and ends those that are overdue. One timer serves all, and runs
 * only while something was pending lately. A handler that ends in time costs a comparison, and a synchronous one nothing.
 */
export class StuckHandlers {
  readonly #limitMs: number
  readonly #runtime: Pick<Runtime, 'clock' | 'scheduler'>
  readonly #report: (event: CellEvent) => void
  /** Handlers that were pending at some time since the last check, then the next handlers of their actors. */
  #watched: PendingHandler[] = []
  /** Since when those are pending that have been reported. */
  readonly #reported = new Map<PendingHandler, number>()
  #sweepAt = SWEEP_SLACK
  #isChecking = false
  #closed = false

  constructor(limitMs: number, runtime: Pick<Runtime, 'clock' | 'scheduler'>, report: (event: CellEvent) => void) {
    this.#limitMs = limitMs
    this.#runtime = runtime
    this.#report = report
  }

  add(handler: PendingHandler): void {
    if (this.#closed) return
    if (this.#watched.length >= this.#sweepAt) this.#sweep()
    handler.watched = true
    this.#watched.push(handler)
    if (this.#isChecking) return
    this.#isChecking = true
    this.#checkLater()
  }

  /** Ends the checks. */
  close(): void {
    this.#closed = true
    this.#watched = []
    this.#reported.clear()
  }

  #sweep(): void {
    this.#watched = this.#watched.filter((handler) => {
      handler.watched = handler.pending !== null
      if (!handler.watched) this.#reported.delete(handler)
      return handler.watched
    })
    this.#sweepAt = 2 * this.#watched.length + SWEEP_SLACK
  }

  #checkLater(): void {
    // In the background: a promise that nothing will settle keeps no process alive, and neither do we.
    this.#runtime.scheduler.after(Math.min(this.#limitMs / CHECKS, MAX_PERIOD_MS), () => this.#check(), true)
  }

  #check(): void {
    const nowMs = this.#runtime.clock.now()
    this.#sweep()
    for (const handler of [...this.#watched]) {
      const message = handler.pending
      if (message === null) continue
      handler.endIfOverdue?.(nowMs)
      const pendingMs = nowMs - handler.sinceMs
      if (pendingMs < this.#limitMs || this.#reported.get(handler) === handler.sinceMs) continue
      this.#reported.set(handler, handler.sinceMs)
      const { path, queued } = handler
      this.#report({ type: 'stuck-handler', path, message, pendingMs, queued })
    }
    this.#isChecking = this.#watched.length > 0
    if (this.#isChecking) this.#checkLater()
  }
}
