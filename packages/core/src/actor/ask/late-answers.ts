// Both runtimes use this file.
import { NoMessageError } from '../../errors.ts'
import { type Deferred, Forwarded, StandsForAnswer } from '../protocol.ts'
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
  /** Whether it is known to come from the only pending handler. */
  readonly hasOneCandidate: boolean
  readonly apply: (message: M) => void
}

/** The result of a handler that may have made an open call, and forgotten to return it. */
interface HeldAnswer {
  readonly origin: Origin
  readonly value: unknown
  readonly turn: number
  /** The number of the latest call before the handler ended. */
  readonly lastCall: number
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
  /** The same for deferred replies. A handler may keep one for long, and it refuses nothing, so it holds up no answer. */
  readonly #replies = new Map<unknown, Call<M>>()
  /** In the order in which their handlers have ended. */
  readonly #held = new Set<HeldAnswer>()
  #calls = 0
  /** The turn of the latest call. */
  #latestTurn = 0

  constructor(owner: { readonly path: string }, onUnreturned: (error: Error) => void) {
    this.#owner = owner
    this.#onUnreturned = onUnreturned
  }

  get hasReplies(): boolean {
    return this.#replies.size > 0
  }

  /**
   * @param result what the handler has to return
   * @param turn that of the latest handler, or a later one
   * @param hasOneCandidate whether it is known to come from the only pending handler
   */
  add<R>(name: string, result: R, turn: number, hasOneCandidate: boolean, apply: (message: M) => void): R {
    const calls = name === 'reply' ? this.#replies : this.#open
    if (calls === this.#open) this.#latestTurn = turn
    calls.set(result, { name, number: ++this.#calls, turn, hasOneCandidate, apply })
    return result
  }

  /** Says that a call was not meant for a pending handler. One may still return it, but no answer waits for that, or fails with it. */
  disown(result: unknown): void {
    const call = this.#open.get(result)
    if (call === undefined) return
    this.#open.delete(result)
    this.#replies.set(result, call)
    this.#failHeld(call)
    this.#release()
  }

  /** Applies the calls of a handler that has returned `value`. Takes `message.origin`, unless `value` is its answer now. */
  returned(message: M, value: unknown): void {
    if (applyCall(this.#replies, value, message) || applyCall(this.#open, value, message)) return
    // A handler without a result need not return the call, if no other work was pending.
    if (value === undefined || value === Forwarded.instance) {
      for (const [result, call] of this.#open) {
        if (call.hasOneCandidate && call.turn >= message.turn) applyCall(this.#open, result, message)
      }
      // A forgotten reply would pass for an acknowledgement. It is not applied, because a callback may have put another's value in it.
      for (const call of this.#replies.values()) {
        if (call.name !== 'reply' || !call.hasOneCandidate || call.turn < message.turn) continue
        message.origin?.fail(this.#errorOf(call), 'handler')
        message.origin = null
      }
    }
    const { origin, turn } = message
    if (origin === null || this.#open.size === 0 || this.#latestTurn < turn) return
    this.#held.add({ origin, value, turn, lastCall: this.#calls })
    message.origin = null
  }

  /** Call it after each handler. Ends the calls that no pending handler can return, and the wait of the answers behind them. */
  sweep(oldestPendingTurn: number): void {
    for (const calls of [this.#replies, this.#open]) {
      for (const [result, call] of calls) {
        if (call.turn >= oldestPendingTurn) break
        calls.delete(result)
        this.#onUnreturned(this.#errorOf(call))
        if (calls === this.#open) this.#failHeld(call)
      }
    }
    this.#release()
  }

  /** The incarnation has ended. */
  abandon(): void {
    for (const { origin } of this.#held) origin.abandoned('stopped')
    this.#held.clear()
  }

  #release(): void {
    const [oldest] = this.#open.values()
    for (const held of this.#held) {
      if (oldest !== undefined && held.lastCall >= oldest.number) return
      this.#held.delete(held)
      answerWith(held.origin, held.value, this.#owner)
    }
  }

  /** Fails the requests that a call may have been meant for. */
  #failHeld(call: Call<M>): void {
    for (const held of this.#held) {
      if (held.turn > call.turn || held.lastCall < call.number) continue
      this.#held.delete(held)
      held.origin.fail(this.#errorOf(call), 'handler')
    }
  }

  #errorOf({ name }: Call<M>): Error {
    return new NoMessageError(this.#owner.path, `ctx.${name}`, 'after an await, return its result from the handler')
  }
}

/** @returns false if `result` is not that of one of the calls */
function applyCall<M>(calls: Map<unknown, Call<M>>, result: unknown, message: M): boolean {
  const call = calls.get(result)
  calls.delete(result)
  call?.apply(message)
  return call !== undefined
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
