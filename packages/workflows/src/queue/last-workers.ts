import type { ActorSystem, Cancellable } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'

/** Without a running step or entity job, their phase of the stop ends before this time, and no worker returns. */
const DELAY_MS = 20

interface Stoppable {
  stop(): Promise<void>
}

/**
 * A stop ends the workers before the steps, because a job may wait for a run. A step may also wait for a job. So the workers of a queue
 * return while the last steps finish, for as long as this node waits for a result of that queue.
 */
export class LastWorkers {
  readonly #system: ActorSystem
  readonly #starters: (() => Stoppable)[] = []
  /** `leaving`: the workers must end before others start, or they would exceed their concurrency. */
  #workers: readonly Stoppable[] | 'leaving' | null = null
  #awaited = 0
  #mayReturn = false

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** Called when the stop ends a worker. @param start starts another one like it */
  add(start: () => Stoppable): void {
    if (this.#starters.push(start) > 1) return
    const { stopPhases } = internalsOf(this.#system)
    let timer: Cancellable | undefined
    stopPhases.addOwn('jobs', 'return of workers', () => {
      timer = this.#system.after(DELAY_MS, () => {
        this.#mayReturn = true
        this.#adjust()
      })
    })
    stopPhases.addOwn('last-workers', 'return of workers', () => {
      timer?.cancel()
      this.#mayReturn = false
    })
  }

  /** Counts a wait for a result. */
  async during<T>(result: Promise<T>): Promise<T> {
    this.#awaited++
    this.#adjust()
    try {
      return await result
    } finally {
      this.#awaited--
      this.#adjust()
    }
  }

  #adjust(): void {
    const workers = this.#workers
    if (!this.#mayReturn || workers === 'leaving') return
    if (this.#awaited > 0) this.#workers ??= this.#starters.map((start) => start())
    else if (workers !== null) void this.#dismiss(workers)
  }

  async #dismiss(workers: readonly Stoppable[]): Promise<void> {
    this.#workers = 'leaving'
    await Promise.all(workers.map((worker) => worker.stop()))
    this.#workers = null
    this.#adjust()
  }
}
