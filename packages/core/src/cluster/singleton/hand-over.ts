import type { Context } from '../../kernel/actor/context.ts'
import type { Deferred } from '../../kernel/actor/protocol.ts'
import { queuedFor } from '../../kernel/actor/queued-for.ts'
import type { ActorRef, Ref } from '../../kernel/actor/ref.ts'
import { cellOf } from '../../kernel/cell/children.ts'
import { stopWithoutFinishing } from '../../kernel/cell/lifecycle.ts'
import { fenceOf } from './election.ts'
import type { Peers, SingletonManager } from './messages.ts'
import type { SingletonProxy } from './proxy.ts'

/** The time in which one node hosts the singleton, restarts included. */
export class Tenure {
  readonly number: number
  /** The service. Restarts keep its ref. */
  ref: Ref<never> | null = null
  /** Uids of nodes that know the ref, and may send to it. */
  readonly told: Set<string> = new Set()
  /** Uids of nodes that have answered with `hosted`. */
  readonly confirmed: Set<string> = new Set()
  /** Uids of nodes that have stopped sending. */
  readonly held: Set<string> = new Set()
  /** The time limit of the hand-over; null while the singleton stays. */
  moveUntilMs: number | null = null
  /** Its set-up has failed so often that another node is to try. */
  cannotStart = false
  /** It handles its last messages, and then stops. */
  isDraining = false
  /** It stops without its last messages. */
  isCutShort = false
  #incarnations = 0

  constructor(number: number) {
    this.number = number
  }

  /** The token of a new incarnation. */
  nextFence(): number {
    return fenceOf(this.number, this.#incarnations++)
  }

  /** The token of the present incarnation. */
  get fence(): number {
    return fenceOf(this.number, Math.max(0, this.#incarnations - 1))
  }
}

/**
 * Ends a tenure so that another node can begin one. First all nodes stop sending, then the service handles what it has, then
 * it stops. So no message is lost, and their order is kept.
 */
export class HandOver {
  readonly #context: Context<SingletonManager>
  readonly #peers: Peers
  readonly #name: string
  /** The time limit of a handover. Then the service stops immediately. */
  readonly #limitMs: number

  constructor(
    context: Context<SingletonManager>,
    peers: Peers,
    settings: { readonly name: string; readonly handOverMs: number },
  ) {
    this.#context = context
    this.#peers = peers
    this.#name = settings.name
    this.#limitMs = settings.handOverMs
  }

  /** To be called when this node itself has stopped sending. */
  begin(tenure: Tenure): void {
    tenure.moveUntilMs = this.#context.clock.now() + this.#limitMs
    this.proceed(tenure, true)
  }

  /** @param again whether to ask nodes again that have not answered */
  proceed(tenure: Tenure, again: boolean): void {
    const { candidates, managers, status } = this.#peers
    if (tenure.ref === null || tenure.moveUntilMs === null) return
    // If this node is down, another one hosts the singleton, or will soon.
    const isLate = tenure.moveUntilMs <= this.#context.clock.now() || candidates.isSelfDown
    if (isLate) return void this.#cutShort(tenure, tenure.ref)
    if (tenure.isDraining) return
    const missing = [...tenure.told].filter((uid) => !tenure.held.has(uid) && candidates.isThere(uid))
    if (missing.length === 0) {
      tenure.isDraining = true
      this.#context.stop(tenure.ref, { drain: true })
      return
    }
    if (!again) return
    for (const uid of missing) managers.get(uid)?.tell('hold', { ...status, tenure: tenure.number })
  }

  #cutShort(tenure: Tenure, ref: Ref<never>): void {
    if (tenure.isCutShort) return
    tenure.isCutShort = true
    if (queuedFor(ref)! > 0)
      this.#context.log.warn(
        `singleton "${this.#name}" stops with unhandled messages, which are dead letters; see handOverMs`,
      )
    const cell = cellOf(ref)
    if (cell !== null) stopWithoutFinishing(cell)
  }
}

/**
 * Delays the stop of this node until another one hosts the singleton and has received all messages that were buffered here, or
 * until no node is left to host it.
 */
export class Departure {
  readonly #context: Context<SingletonManager>
  readonly #peers: Peers
  readonly #proxy: Ref<SingletonProxy>
  readonly #limitMs: number
  #untilMs = Infinity
  /** Answered when the node may stop. */
  readonly #replies: Deferred<void>[] = []

  /** @param limitMs how long it may take. Then the node stops, and buffered messages are lost */
  constructor(context: Context<SingletonManager>, peers: Peers, proxy: Ref<SingletonProxy>, limitMs: number) {
    this.#context = context
    this.#peers = peers
    this.#proxy = proxy
    this.#limitMs = limitMs
  }

  begin(reply: Deferred<void>): void {
    const { candidates } = this.#peers
    if (!candidates.isLeaving) this.#untilMs = this.#context.clock.now() + this.#limitMs
    candidates.isLeaving = true
    this.#replies.push(reply)
  }

  /**
   * @param isHere whether the singleton still runs here
   * @param host manager of the other node that hosts it; null if none is known
   */
  proceed(isHere: boolean, host: ActorRef<SingletonManager> | null): void {
    if (this.#replies.length === 0) return
    if (this.#untilMs <= this.#context.clock.now()) return void this.end()
    if (isHere) return
    if (host === null) {
      if (this.#peers.candidates.willing.length === 0) this.end()
      return
    }
    // The proxy first sends its buffer, so the answer to `flush` shows that it has arrived. Repeated, as it may be lost.
    const flush = (): void => void host.tell('flush', this.#peers.status)
    void this.#context.ask(this.#proxy, '$flushed').then(flush, flush)
  }

  end(): void {
    for (const reply of this.#replies.splice(0)) reply.resolve()
  }
}
