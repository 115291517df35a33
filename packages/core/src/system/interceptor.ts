import type { Clock } from '../host/runtime.ts'
import type { DeadLetterReason } from '../kernel/actor/dead-letter.ts'

/** A message as interceptors see it: the same object in each step, so it can be a key. */
export interface InterceptedMessage {
  /** Counts up from 1 in the order of sending, and is unique on the node. */
  readonly id: number
  /**
   * The id of the message whose handler sent this one; null for one sent outside of any handler. After the first `await`
   * of a handler its messages have none.
   */
  readonly causeId: number | null
  /** `own`: sent by an actor to itself through its context, such as timers, watch notices and results of pipes. */
  readonly kind: 'tell' | 'ask' | 'own'
  /** Path of the receiver; with the address if that is on another node. */
  readonly target: string
  readonly name: string
  /** Do not change it. */
  readonly payload: unknown
}

/** How the handling of a message ended. */
export interface HandlingResult {
  /**
   * `completed`: the handler has ended. `failed`: it threw or rejected. `refused`: it answered with an error on
   * purpose. `abandoned`: its actor ended first.
   */
  readonly outcome: 'completed' | 'failed' | 'refused' | 'abandoned'
  /** Time from the call of the handler until its promise settled or it answered, whichever was first, in ms. */
  readonly tookMs: number
  /** The error that the handler threw or answered with; null otherwise. */
  readonly error: Error | null
}

/** Why a message never reaches a handler: the reason of its dead letter, or `called-off` for an ask that is over. */
export type DropReason = DeadLetterReason | 'called-off'

/**
 * Watches the messages of a node, for tracing, metrics and tests. It cannot change, delay or stop them. What it throws is
 * reported as the event `interceptor-failed`. Interceptors do not see what it sends. With one or more of them a message
 * costs about 0.2 us more.
 *
 * Each message is `sent`, then either `handling` and `handled`, or `dropped`. For a message to another node this node
 * reports `sent`, and the other one all steps. Interceptors are called in order for `sent` and `handling`, and in reverse
 * order for `handled` and `dropped`. Messages to actors of the runtime itself, below `/system`, are left out.
 */
export interface Interceptor {
  /** The name in reports. Default: `interceptor` and its place in the list. */
  readonly name?: string
  /** The message is about to be queued, or sent to another node. */
  sent?(message: InterceptedMessage): void
  /** Its handler is about to be called. */
  handling?(message: InterceptedMessage): void
  /** Its handler has ended. A deferred answer may still follow. */
  handled?(message: InterceptedMessage, result: HandlingResult): void
  /** No handler will get it. */
  dropped?(message: InterceptedMessage, reason: DropReason): void
}

type Step = 'sent' | 'handling' | 'handled' | 'dropped'

/** The interceptors of a system, in order. */
export class Interceptors {
  readonly #list: readonly Interceptor[]
  readonly #onError: (interceptor: string, step: Step, thrown: unknown) => void
  #calling = false

  constructor(list: readonly Interceptor[], onError: (interceptor: string, step: Step, thrown: unknown) => void) {
    this.#list = list
    this.#onError = onError
  }

  /** Whether one of them runs: what that sends is not reported, or it would never end. */
  get calling(): boolean {
    return this.#calling
  }

  sent(message: InterceptedMessage): void {
    this.#each('sent', false, (interceptor) => interceptor.sent?.(message))
  }

  handling(message: InterceptedMessage): void {
    this.#each('handling', false, (interceptor) => interceptor.handling?.(message))
  }

  handled(message: InterceptedMessage, result: HandlingResult): void {
    this.#each('handled', true, (interceptor) => interceptor.handled?.(message, result))
  }

  dropped(message: InterceptedMessage, reason: DropReason): void {
    this.#each('dropped', true, (interceptor) => interceptor.dropped?.(message, reason))
  }

  #each(step: Step, backwards: boolean, call: (interceptor: Interceptor) => void): void {
    const list = this.#list
    // Steps nest: a full mailbox drops its oldest message while the next one is sent.
    const outer = this.#calling
    this.#calling = true
    for (let i = 0; i < list.length; i++) {
      const at = backwards ? list.length - 1 - i : i
      const interceptor = list[at]!
      try {
        call(interceptor)
      } catch (thrown) {
        this.#onError(interceptor.name ?? `interceptor ${at + 1}`, step, thrown)
      }
    }
    this.#calling = outer
  }
}

/** Reports the steps of one message to the interceptors: each at most once, and none after the last. */
export class Journey {
  readonly message: InterceptedMessage
  readonly #interceptors: Interceptors
  readonly #clock: Clock
  #startedMs = 0
  #begun = false
  #over = false

  constructor(message: InterceptedMessage, interceptors: Interceptors, clock: Clock) {
    this.message = message
    this.#interceptors = interceptors
    this.#clock = clock
    interceptors.sent(message)
  }

  /** Whether its handler runs, or is pending. */
  get underWay(): boolean {
    return this.#begun && !this.#over
  }

  begin(): void {
    if (this.#begun || this.#over) return
    this.#begun = true
    this.#interceptors.handling(this.message)
    this.#startedMs = this.#clock.now()
  }

  end(outcome: HandlingResult['outcome'], error: Error | null): void {
    if (!this.underWay) return
    this.#over = true
    this.#interceptors.handled(this.message, { outcome, tookMs: this.#clock.now() - this.#startedMs, error })
  }

  drop(reason: DropReason): void {
    if (this.#over) return
    this.#over = true
    this.#interceptors.dropped(this.message, reason)
  }
}
