// Both runtimes use this file.
import { NoMessageError } from '../../host/errors.ts'
import { type Deferred, StandsForAnswer } from '../actor/protocol.ts'
import type { Origin } from './origin.ts'

/** The message of a handler that has ended. */
export interface EndedMessage {
  /** Orders the handlers of an actor by their start. */
  readonly turn: number
  /** Null for a tell, and once the answer is taken over. */
  origin: Origin | null
}

/** A call whose result no handler has returned yet. */
interface Call<M> {
  readonly name: string
  /** Orders the calls. */
  readonly number: number
  /** No handler with a later turn can have made it. */
  readonly turn: number
  readonly apply: (message: M) => void
}

/**
 * The calls of `ctx.reply`, `replyError`, `forward` and `stash` that one incarnation makes after an await. Any pending handler may have
 * made such a call, or a callback of an earlier one. So it applies to the message of the handler that returns its result.
 *
 * A call that nobody returns may be a refusal. No request that it may have been meant for is answered as if it had not happened.
 */
export class LateAnswers<M extends EndedMessage> {
  readonly #owner: { readonly path: string }
  readonly #onUnreturned: (error: Error) => void
  /** By their results, the oldest first. */
  readonly #open = new Map<unknown, Call<M>>()
  /** A value waits for no deferred reply: a handler may keep one for long, and it refuses nothing. */
  readonly #values = new HeldAnswers()
  /** `undefined` waits for all calls, because a forgotten reply would pass for an acknowledgement. */
  readonly #acknowledgements = new HeldAnswers()
  #calls = 0

  constructor(owner: { readonly path: string }, onUnreturned: (error: Error) => void) {
    this.#owner = owner
    this.#onUnreturned = onUnreturned
  }

  get hasReplies(): boolean {
    return this.#open.values().some(({ name }) => name === 'reply')
  }

  /**
   * @param result what the handler has to return
   * @param turn that of the latest handler, or a later one
   */
  add<R>(name: string, result: R, turn: number, apply: (message: M) => void): R {
    const call = { name, number: ++this.#calls, turn, apply }
    this.#open.set(result, call)
    this.#acknowledgements.waitFor(call)
    if (name !== 'reply') this.#values.waitFor(call)
    return result
  }

  /** Says that a call was not meant for a pending handler. One may still return it, but no answer waits for that, or fails with it. */
  disown(result: unknown): void {
    const call = this.#open.get(result)
    if (call === undefined) return
    this.#end(call, this.#errorOf(call))
    this.#release()
  }

  /** Applies the call whose result a handler has returned. Takes `message.origin`, unless `value` is its answer now. */
  returned(message: M, value: unknown): void {
    const call = this.#open.get(value)
    if (call === undefined) {
      const held = value === undefined ? this.#acknowledgements : this.#values
      return void held.take(message, value, this.#calls)
    }
    this.#open.delete(value)
    this.#end(call, null)
    call.apply(message)
  }

  /** Call it after each handler. Ends the calls that no pending handler can return, and the wait of the answers behind them. */
  sweep(oldestPendingTurn: number): void {
    for (const [result, call] of this.#open) {
      if (call.turn >= oldestPendingTurn) break
      const error = this.#errorOf(call)
      this.#open.delete(result)
      this.#onUnreturned(error)
      this.#end(call, error)
    }
    this.#release()
  }

  /** The incarnation has ended. */
  abandon(): void {
    this.#values.abandon()
    this.#acknowledgements.abandon()
  }

  #end(call: Call<M>, error: Error | null): void {
    this.#values.end(call, error)
    this.#acknowledgements.end(call, error)
  }

  #release(): void {
    this.#values.release(this.#owner)
    this.#acknowledgements.release(this.#owner)
  }

  #errorOf({ name }: Call<M>): Error {
    return new NoMessageError(this.#owner.path, `ctx.${name}`, 'after an await, return its result from the handler')
  }
}

/** The result of a handler that may have made an open call, and forgotten to return it. */
interface HeldAnswer {
  readonly origin: Origin
  readonly value: unknown
  readonly turn: number
  /** The number of the latest call before the handler ended. */
  readonly lastCall: number
}

/** Answers that wait until other handlers have returned some calls. */
class HeldAnswers {
  /** The oldest first. */
  readonly #calls = new Set<Call<never>>()
  /** In the order in which their handlers have ended. */
  readonly #held = new Set<HeldAnswer>()
  /** The turn of the latest call. */
  #latestTurn = 0

  waitFor(call: Call<never>): void {
    this.#calls.add(call)
    this.#latestTurn = call.turn
  }

  /** Takes `message.origin` if its handler may have made one of the calls. */
  take(message: EndedMessage, value: unknown, lastCall: number): void {
    const { origin, turn } = message
    if (origin === null || this.#calls.size === 0 || this.#latestTurn < turn) return
    this.#held.add({ origin, value, turn, lastCall })
    message.origin = null
  }

  /** @param error fails the requests that the call may have been meant for; null if a handler has returned it */
  end(call: Call<never>, error: Error | null): void {
    if (!this.#calls.delete(call) || error === null) return
    for (const held of this.#held) {
      if (held.turn > call.turn || held.lastCall < call.number) continue
      this.#held.delete(held)
      held.origin.fail(error, 'handler')
    }
  }

  release(owner: { readonly path: string }): void {
    for (const held of this.#held) {
      const [oldest] = this.#calls
      if (oldest !== undefined && held.lastCall >= oldest.number) return
      this.#held.delete(held)
      answerWith(held.origin, held.value, owner)
    }
  }

  abandon(): void {
    for (const { origin } of this.#held) origin.abandoned('stopped')
    this.#held.clear()
  }
}

/** Answers a request with its handler's result. The deferred reply or the refusal of another request would pass for a value. */
export function answerWith(origin: Origin, result: unknown, actor: { readonly path: string }): void {
  if (!(result instanceof StandsForAnswer) || origin.remainingMs() === null) return void origin.settle(result)
  const wayOut = 'the handler has returned that of another message; call ctx once for each request'
  origin.fail(new NoMessageError(actor.path, 'a deferred reply, a refusal or a forward', wayOut), 'handler')
}

/**
 * A deferred reply whose request is not known yet.
 *
 * @returns the reply, and a function that passes its outcome on to the reply of that request
 */
export function lateReply(): readonly [reply: Deferred<unknown>, bind: (bound: Deferred<unknown>) => void] {
  let target: Deferred<unknown> | undefined
  let early: ((bound: Deferred<unknown>) => void) | undefined
  const settle = (outcome: (bound: Deferred<unknown>) => void): void => {
    if (target === undefined) early ??= outcome
    else outcome(target)
  }
  const reply = Object.assign(new StandsForAnswer(), {
    resolve: (value: unknown) => settle((bound) => bound.resolve(value)),
    reject: (error: unknown) => settle((bound) => bound.reject(error)),
  })
  const bind = (bound: Deferred<unknown>): void => {
    target = bound
    early?.(bound)
  }
  return [reply, bind]
}
