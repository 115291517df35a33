import type { AnyRef } from '@troupe/core'
import { onAbort } from '@troupe/core/internal/kernel'
import type { Declaration } from './declarations.ts'
import type { Life } from './life.ts'

/** The parts of an incarnation that outlast a turn. They decide whether the entity may be evicted. */
export class Background {
  /** The handlers of the setup, once `ctx.become` has replaced them. */
  firstHandlers: object | null = null
  /** The timers, children and watches that the next setup would recreate. */
  lasting: readonly object[] = []
  /** The termination that the setup requested. It takes effect with the first message. */
  ending: 'isForgotten' | 'isStopping' | null = null
  /** The setup's alarms, held back while only earlier followers use a forgotten entity, because they would recreate it. */
  heldAlarms: readonly Declaration[] | null = null
  /** Whether a handler has called `ctx.register` or `ctx.subscribe`. Only the end of the actor undoes these. */
  isRegistered = false
  /** `ctx.self`, once it is used or has ended. */
  self: AnyRef | null = null
  /** The number of pipes so far. The message of one waits for the running handler, even if its work has ended. */
  pipes = 0
  readonly #life: Life
  /** Running tasks, pipes and sleeps. */
  readonly #work = new Set<object>()

  constructor(life: Life) {
    this.#life = life
  }

  get isWorking(): boolean {
    return this.#work.size > 0
  }

  /** One token for each open task, pipe and sleep. */
  get work(): ReadonlySet<object> {
    return this.#work
  }

  /** Whether the next setup could not recreate the incarnation as it is now. */
  get preventsEviction(): boolean {
    const { handlers } = this.#life
    return this.isWorking || this.isRegistered || (this.firstHandlers ?? handlers) !== handlers
  }

  /** Keeps the entity in memory while `work` runs. @param isTask whether its changes are saved as soon as it ends */
  track<T>(work: PromiseLike<T>, isTask = false): Promise<T> {
    const life = this.#life
    // Call `then` only once, because some thenables start their work on each call.
    const promise = Promise.resolve(work)
    const ended = (): void => {
      this.#work.delete(ended)
      life.isUnchecked = true
      life.runner.tidyLater()
    }
    this.#work.add(ended)
    promise.then(() => {
      ended()
      if (isTask && life.phase === 'idle') life.turnFor('a task')
    }, ended)
    return promise
  }

  /** Tracks work that may never end once the claim is over. Rejects when the actor is stopping. */
  untilStop<T>(work: () => Promise<T>): Promise<T> {
    const { signal } = this.#life.ctx
    return this.track(
      new Promise<T>((resolve, reject) => {
        signal.throwIfAborted()
        const ignore = onAbort(signal, () => reject(signal.reason))
        work().then(resolve, reject).finally(ignore)
      }),
    )
  }
}
