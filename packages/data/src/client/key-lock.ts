import type { ActorSystem, AskOptions } from '@troupe/core'
import { askTimeoutOf, onAbort } from '@troupe/core/internal'

/**
 * Lets the updates of a key run one after the other. If n of them ran together, each round would let one through and repeat the
 * others: n² requests.
 */
export class Turns {
  readonly #system: ActorSystem
  /** By key: the end of the last turn that was asked for. */
  readonly #last = new Map<string, Promise<void>>()

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /**
   * Calls `work` after the earlier turns. It does not wait beyond the time limit or the abort of the caller: an earlier turn may
   * wait for a shard that does not answer. Revisions keep updates apart anyway.
   */
  async run<T>(key: string, options: AskOptions, work: () => Promise<T>): Promise<T> {
    const before = this.#last.get(key)
    let end!: () => void
    const own = new Promise<void>((resolve) => {
      end = resolve
    })
    this.#last.set(key, own)
    try {
      if (before !== undefined) await this.#wait(before, options)
      return await work()
    } finally {
      if (this.#last.get(key) === own) this.#last.delete(key)
      end()
    }
  }

  #wait(before: Promise<void>, { timeoutMs = askTimeoutOf(this.#system), signal }: AskOptions): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#system.after(timeoutMs, resolve)
      const ignore = signal && onAbort(signal, resolve)
      void before.then(() => {
        timer.cancel()
        ignore?.()
        resolve()
      })
    })
  }
}
