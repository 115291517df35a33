import { read, textsOf, toError } from '../../host/errors.ts'
import type { Cancellable, Clock, Scheduler } from '../../host/runtime.ts'

/** How long an ask that has failed may be awaited later, in ms: programs make many, and await one after the other. */
const GRACE_MS = 250

/** An ask, an offer, or `find`, `connect` or `ready` of a system has failed, and nobody awaits or catches it. */
export interface UnawaitedAsk {
  readonly type: 'unawaited-ask'
  /** Path of the actor that asked; null where that is not known: outside of actors, or after an await of a handler. */
  readonly asker: string | null
  /** Path of the actor that was asked; with the address where that is another node. */
  readonly target: string
  readonly message: string
  readonly error: Error
}

/** The text for the log. */
export function describeUnawaited({ message, target, error }: UnawaitedAsk): string {
  const what = `"${message}" to ${target}`
  const said = textsOf(error).message
  if (message.startsWith('system.')) return `${message} failed and was not awaited: ${said}`
  // Errors of asks and offers begin with it.
  return `an ask failed and was not awaited: ${said.includes(what) ? said : `ask ${what}: ${said}`}; await it, or use tell`
}

/**
 * The promise of an answer. It knows whether anybody awaits it. That needs a `Promise` subclass, for which V8 has no fast paths:
 * it costs about 80 ns of each ask.
 */
export class Answer extends Promise<unknown> {
  #isAwaited = false

  static {
    // `await` reads `constructor` and calls no `then`; `then`, `catch` and `Promise.all` read it, too.
    void Object.defineProperty(Answer.prototype, 'constructor', {
      get(this: object) {
        if (#isAwaited in this) this.#isAwaited = true
        return Promise
      },
    })
  }

  get isAwaited(): boolean {
    return this.#isAwaited
  }

  /** Keeps its rejection from ending the process. Whoever awaits it still gets that. */
  silence(): void {
    const isAwaited = this.#isAwaited
    this.then(undefined, ignore)
    this.#isAwaited = isAwaited
  }
}

function ignore(): void {}

/** Reports failures that nobody has awaited: an `await` was forgotten, mostly. The process and its actors go on. */
export class UnawaitedAsks {
  readonly #after: (delayMs: number, task: () => void) => Cancellable
  readonly #report: (failure: UnawaitedAsk) => void
  readonly #failed = new Map<Answer, () => UnawaitedAsk>()
  #isClosed = false
  /** Once set, each failure waits for its promise. */
  beforeFailure: (() => Promise<void>) | null = null

  constructor(after: (delayMs: number, task: () => void) => Cancellable, report: (failure: UnawaitedAsk) => void) {
    this.#after = after
    this.#report = report
  }

  /**
   * A promise for whoever asks by other means than an actor's ref.
   *
   * @param start gets what ends it: with a value, or with what makes the error. What it throws is the error, too
   */
  answer(
    asker: string | null,
    target: { toString(): string },
    message: string,
    start: (resolve: (value: unknown) => void, reject: (makeError: () => Error) => void) => void,
  ): Promise<unknown> {
    const answer: Answer = new Answer((resolve) => {
      const reject = (makeError: () => Error): void =>
        resolve(
          this.failing(() => {
            const error = makeError()
            this.failed(answer, () => ({ type: 'unawaited-ask', asker, target: `${target}`, message, error }))
            return error
          }),
        )
      try {
        start(resolve, reject)
      } catch (thrown) {
        reject(() => toError(thrown))
      }
    })
    return answer
  }

  /** The same for a method of the system. @param call such as `system.find`: stands in place of the message */
  work<T>(call: string, target: string, work: () => Promise<T>): Promise<T> {
    const answer = this.answer(null, target, call, (resolve, reject) => {
      work().then(resolve, (error) => reject(() => error))
    })
    return answer as Promise<T>
  }

  /**
   * Rejects two turns of the microtask queue later: by then the engine knows who awaits it, and the error's stack
   * names the caller of `ask` instead of the timer or the handler that ended it.
   */
  async failing(makeError: () => Error): Promise<never> {
    await this.beforeFailure?.()
    await undefined
    throw makeError()
  }

  /** An answer is about to be rejected. */
  failed(answer: Promise<unknown>, describe: () => UnawaitedAsk): void {
    if (!(answer instanceof Answer)) return void answer.catch(ignore)
    answer.silence()
    if (answer.isAwaited || this.#isClosed) return
    this.#failed.set(answer, describe)
    this.#after(GRACE_MS, () => this.#reportIfUnawaited(answer))
  }

  /** The system has stopped. Its program can still await what has failed until the next turn. */
  close(scheduler: Scheduler): void {
    this.#isClosed = true
    scheduler.yield(() => {
      for (const answer of this.#failed.keys()) this.#reportIfUnawaited(answer)
    })
  }

  #reportIfUnawaited(answer: Answer): void {
    const describe = this.#failed.get(answer)
    this.#failed.delete(answer)
    if (describe !== undefined && !answer.isAwaited) this.#report(describe())
  }
}

/** The clock of one system. Several may share a runtime, and {@link promiseAnswer} finds the right one by this. */
export function clockOf(clock: Clock, unawaited: UnawaitedAsks): Clock {
  const own = { now: () => clock.now(), wall: () => clock.wall(), unawaited }
  return own
}

/**
 * A promise like that of `ref.ask`, for what is asked like a ref and chooses among several: a failure that nobody awaits is
 * a warning and an event of their system, and does not end the process.
 *
 * @param ref one of them, for the report; undefined where there has been none
 * @param owner a context, or an object with the clock of a system, which reports where `ref` does not lead to one. Without
 *   either it is a promise like any other
 * @internal for the routers of `@troupe/strategies`
 */
export function promiseAnswer(
  ref: { toString(): string } | undefined,
  owner: { readonly clock: Clock },
  message: string,
  start: (resolve: (value: unknown) => void, reject: (error: unknown) => void) => void,
): Promise<unknown> {
  const reporter = read(ref, 'unawaited') ?? read(read(owner, 'self') ?? owner.clock, 'unawaited')
  if (reporter === undefined) return new Promise(start)
  const unawaited = reporter as UnawaitedAsks
  return unawaited.answer(null, ref ?? 'no target', message, (resolve, reject) =>
    start(resolve, (error) => reject(() => toError(error))),
  )
}
