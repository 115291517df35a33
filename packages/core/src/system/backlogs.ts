import type { Cancellable, Scheduler } from '../runtime/runtime.ts'

/** A shorter queue is normal for a batch of work. */
const MIN_MESSAGES = 4_000
/** The time in which an actor may catch up with a burst. */
const GRACE_MS = 1_000

interface Receiver {
  readonly path: string
  readonly queued: number
}

/** Tells a mailbox that keeps growing from a burst: a second after a high-water mark, it is still above that mark. */
export class Backlogs {
  readonly #scheduler: Scheduler
  readonly #report: (path: string, queued: number) => void
  readonly #checks = new Map<Receiver, Cancellable>()

  constructor(scheduler: Scheduler, report: (path: string, queued: number) => void) {
    this.#scheduler = scheduler
    this.#report = report
  }

  grew(actor: Receiver): void {
    const mark = actor.queued
    if (mark < MIN_MESSAGES || this.#checks.has(actor)) return
    const check = (): void => {
      this.#checks.delete(actor)
      if (actor.queued >= mark) this.#report(actor.path, actor.queued)
    }
    this.#checks.set(actor, this.#scheduler.after(GRACE_MS, check, true))
  }

  close(): void {
    for (const check of this.#checks.values()) check.cancel()
    this.#checks.clear()
  }
}
