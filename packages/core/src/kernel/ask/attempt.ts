import type { Cancellable, Scheduler } from '../../host/runtime.ts'
import { onAbort, withSignal } from './abort-signals.ts'

/** The time limit of an attempt. */
interface AttemptLimit {
  readonly timers: Pick<Scheduler, 'after'>
  readonly timeoutMs: number
  /** Creates the error of the timeout. */
  readonly error: () => Error
}

/** A function is called only when the error is needed. An error costs microseconds, and most signals are never read. */
type Reason = Error | (() => Error)

/** One run of work that can time out or be aborted, such as a job or a step. */
export class Attempt {
  #controller: AbortController | null = null
  /** The first reason to abort. It is wrapped, because the reason of a followed signal can be any value. */
  #aborted: { reason: unknown } | null = null
  /** Rejects `run`. Null before the work starts, and after `run` has settled. */
  #reject: ((reason: unknown) => void) | null = null
  #timer: Cancellable | null = null
  #unfollow: (() => void)[] | null = null

  /** Created at the first use. Signals took 13 % of the CPU time in `npm run bench -- workflows`. */
  get signal(): AbortSignal {
    if (this.#controller === null) {
      this.#controller = new AbortController()
      if (this.isAborted) this.#controller.abort(this.reason)
    }
    return this.#controller.signal
  }

  /**
   * Returns the context for the work: a copy of `fields` with the `signal`.
   *
   * @param parent is followed once that signal is read, so that work that reads none creates neither signal
   */
  contextOf<T extends object>(
    fields: T,
    parent?: { readonly signal: AbortSignal },
  ): T & { readonly signal: AbortSignal } {
    let unfollowed = parent
    return withSignal(fields, () => {
      if (unfollowed !== undefined) this.follow(unfollowed.signal)
      unfollowed = undefined
      return this.signal
    })
  }

  get isAborted(): boolean {
    return this.#aborted !== null
  }

  /** The first reason to abort; undefined if there is none. */
  get reason(): unknown {
    if (this.#aborted === null) return undefined
    this.#aborted.reason = errorOf(this.#aborted.reason)
    return this.#aborted.reason
  }

  /** Calls `work`, unless the attempt is already aborted. Settles like the work, or rejects when the attempt is given up. */
  run<T>(work: () => T | PromiseLike<T>, limit?: AttemptLimit): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const succeed = (value: T): void => {
        this.#end()
        resolve(value)
      }
      const fail = (reason: unknown): void => {
        this.#end()
        reject(reason)
      }
      if (this.isAborted) return fail(this.reason)
      this.#reject = fail
      if (limit !== undefined) this.#timer = limit.timers.after(limit.timeoutMs, () => this.giveUp(limit.error))
      try {
        Promise.resolve(work()).then(succeed, fail)
      } catch (error) {
        fail(error)
      }
    })
  }

  /** Aborts the signal. `run` still waits for the work, or for its timeout. */
  abort(reason: Reason): void {
    if (this.isAborted) return
    this.#aborted = { reason }
    this.#controller?.abort(this.reason)
  }

  /** Aborts the signal and rejects `run`, because work that ignores its signal may never return. */
  giveUp(reason: Reason): void {
    if (this.#reject === null) return void this.abort(reason)
    const error = errorOf(reason) as Error
    this.#reject(error)
    this.abort(error)
  }

  /** Gives up when `signal` aborts. Stops listening when `run` settles. */
  follow(signal: AbortSignal): void {
    const unfollow = onAbort(signal, () => this.giveUp(() => signal.reason))
    if (unfollow === null) return
    this.#unfollow ??= []
    this.#unfollow.push(unfollow)
  }

  #end(): void {
    this.#reject = null
    this.#timer?.cancel()
    for (const unfollow of this.#unfollow ?? []) unfollow()
    this.#unfollow = null
  }
}

function errorOf(reason: unknown): unknown {
  return typeof reason === 'function' ? reason() : reason
}
