import type { EventLoop } from './event-loop.ts'
import { inNextHostTurn } from './host.ts'

/** Advances time until `isOver` returns true. It rejects after a limit. */
type Advance = (isOver: () => boolean) => Promise<void>

/**
 * Advances virtual time for a test that awaits a step, such as the stop of a machine, and does not advance time itself. Such a test
 * would never continue.
 */
export class FallbackClock {
  readonly #loop: EventLoop
  /** The number of times that the test has advanced time. */
  #runs = 0
  /** Resolves when this object has stopped advancing time; null while it does not. */
  #advancing: Promise<void> | null = null

  constructor(loop: EventLoop) {
    this.#loop = loop
  }

  /** The test is about to advance time. @returns a promise to await first, if this object is doing that */
  yieldToTest(): Promise<void> | null {
    this.#runs++
    return this.#advancing
  }

  /** @returns a promise of the outcome of `step`. If it is awaited and the test does not advance time, `advance` does */
  finishing<T>(step: Promise<T>, advance: Advance): Promise<T> {
    if (this.#loop.isRunning && this.#advancing === null) return step
    const runs = this.#runs
    let isSettled = false
    const isOver = (): boolean => isSettled || this.#runs !== runs
    const settled = (): void => {
      isSettled = true
    }
    step.then(settled, settled)
    // Inside the run, the test's timers and other ambient calls would be trapped.
    const afterRun = Promise.allSettled([step])
      .then(() => this.#advancing)
      .then(() => step)
    return WatchedPromise.of(afterRun, (fail) => inNextHostTurn(() => void this.#advance(isOver, advance).catch(fail)))
  }

  async #advance(isOver: () => boolean, advance: Advance): Promise<void> {
    while (this.#advancing !== null) await this.#advancing
    if (isOver() || this.#loop.isRunning) return
    const advanced = advance(isOver)
    const ended = (): void => {
      this.#advancing = null
    }
    this.#advancing = advanced.then(ended, ended)
    await advanced
  }
}

/** A promise that reports its first `await` or `then`. */
class WatchedPromise<T> extends Promise<T> {
  #onAwaited: (() => void) | null = null

  static {
    // `await` and `then` both read `constructor`, and `await` calls no `then` of a native promise.
    void Object.defineProperty(WatchedPromise.prototype, 'constructor', {
      get(this: WatchedPromise<unknown>) {
        if (!(#onAwaited in this)) return WatchedPromise
        this.#onAwaited?.()
        this.#onAwaited = null
        return Promise
      },
    })
  }

  /** @param onAwaited gets a function that rejects the promise */
  static of<T>(source: Promise<T>, onAwaited: (fail: (error: unknown) => void) => void): Promise<T> {
    let fail = (_error: unknown): void => {}
    const promise = new WatchedPromise<T>((resolve, reject) => {
      fail = reject
      source.then(resolve, reject)
    })
    promise.#onAwaited = () => onAwaited(fail)
    return promise
  }
}
