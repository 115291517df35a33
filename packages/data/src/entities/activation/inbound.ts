import type { Caller } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal'
import { assert } from '../../rows/errors.ts'
import type { Handler } from '../api/handlers.ts'
import { type Failure, failureOf, type Outcome } from '../format/outcome.ts'
import { lend } from '../shard/lending.ts'
import { type Handled, type Receipt, type Result, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import type { Admission, Queued } from './mailbox.ts'

const MIN_DELAY_MS = 100
const MAX_DELAY_MS = 10_000
/** The time for another node to claim the shard. */
const LENT_MS = 1_000

/**
 * - `open`: it is queued or stashed, has its turn, or its reply is deferred.
 * - `held`: it waits for a timer or another node, which also blocks the later messages of its sender.
 * - `decided`: it has its outcome, which waits for the entity's writes. It may still be queued.
 * - `closed`: its outcome is released.
 */
type Phase = 'open' | 'held' | 'decided' | 'closed'

/**
 * A message inside an entity, from its arrival until its outcome is released. Each kind of message is a subclass, which overrides
 * the steps where it differs: admission, commit, failure and answer.
 */
export abstract class Inbound implements Handled, Queued<Inbound> {
  readonly name: string
  /** Messages with the same sender keep their order. */
  readonly sender: string
  /** The trace context, which most messages lack. */
  readonly trace: Uint8Array | undefined
  next: Inbound | null = null
  protected readonly activation: Activation
  /** The number of its turns that have failed, or found no handler. */
  protected failures = 0
  #phase: Phase = 'open'

  constructor(activation: Activation, name: string, sender: string, trace?: Uint8Array) {
    this.activation = activation
    this.name = name
    this.sender = sender
    this.trace = trace
    activation.opened()
  }

  /** Whether it has its outcome. */
  get isDone(): boolean {
    return this.#phase === 'decided' || this.#phase === 'closed'
  }

  // Admission

  /** Decides whether the message has its turn now. The mailbox asks again after `wait`, a stash or a failure. */
  admit(): Admission {
    if (this.isDone) return 'skip'
    if (this.#phase === 'held') return 'wait'
    return this.remainingMs() === 0 ? this.skip(null) : this.admitOpen()
  }

  protected admitOpen(): Admission {
    return 'run'
  }

  protected skip(outcome: Outcome | null): 'skip' {
    this.complete(outcome)
    return 'skip'
  }

  // The turn

  payload(): unknown {
    return undefined
  }

  /** Called only when a handler reads `ctx.caller`, or forwards the message. */
  caller(): Caller | null {
    return null
  }

  /** The time left for the answer in ms; null if the sender does not wait for one. */
  remainingMs(): number | null {
    return null
  }

  get isAwaited(): boolean {
    return this.remainingMs() !== null
  }

  /** Whether its answer would have to be sent to another node. */
  get isRemote(): boolean {
    return false
  }

  /** Whether nobody needs the outcome of its deferred reply any more. */
  get isReplyExpired(): boolean {
    return this.remainingMs() === 0
  }

  /** The code of its turn; null if that is the entity's handler with its name. */
  get ownHandler(): Handler | null {
    return null
  }

  /** Whether it may recreate an entity that was forgotten while it was followed. */
  get recreates(): boolean {
    return true
  }

  /** Whether it evaluates a followed message. */
  get isFollowed(): boolean {
    return false
  }

  /**
   * Called before a turn with effects is committed. It may throw to fail that turn.
   *
   * @param isShared whether the effects may be those of a task
   * @param isQuery whether the handler is declared with `query`
   */
  checkEffects(_isShared: boolean, _isQuery: boolean): void {}

  /** The error for its turn if the store has no room for that turn's data; otherwise null. */
  growthRefusal(_turn: Turn): Error | null {
    return null
  }

  /** The failure for an error that a handler has replied with. */
  refusalOf(error: unknown): Failure {
    return failureOf(error)
  }

  // The commit

  get receipt(): Receipt | null {
    return null
  }

  /** Called when a turn with a result for this message is committed. */
  committed(result: Result): void {
    if (result === 'stashed') this.activation.mailbox.stash(this)
    else if (typeof result !== 'string') this.complete(result)
  }

  /** Completes the message with a turn that has no other effects. */
  settle(outcome: Outcome): void {
    if (this.activation.shard.isOver) return
    const turn = new Turn<Inbound>()
    turn.results.set(this, outcome)
    try {
      this.activation.commit(turn)
    } catch (error) {
      this.reject({ ...failureOf(error), outcome: 'unknown', reason: 'not-serializable' })
    }
  }

  // Failures

  /** Called when its turn has failed. @param isAttempt false if the handler was only interrupted by the end of its incarnation */
  failed(failure: Failure, isAttempt = true): void {
    this.failures++
    this.afterFailure(failure, isAttempt)
  }

  protected afterFailure(failure: Failure, _isAttempt: boolean): void {
    this.reject(failure)
  }

  /** Fails the message without a committed turn. */
  reject(failure: Failure): void {
    this.complete(failure)
  }

  /** Whether a failed setup fails it. Other messages stay queued. */
  get failsWithSetUp(): boolean {
    return this.remainingMs() !== null
  }

  /** Called when its turn or its deferred reply ends with the claim or the node. A router would resend it to the next owner. */
  abandon(): void {}

  /** Called if the entity has no handler for it. @param isKnown whether the setup had one, so that no other node need be asked */
  unhandled(isKnown: boolean, why = 'the entity has no handler with that name'): void {
    const { activation } = this
    const giveUp = (): void => {
      this.failures++
      this.afterUnhandled({ outcome: 'not-sent', reason: 'unhandled', cause: new Error(why) }, isKnown)
    }
    if (isKnown || !activation.type.hasPeers) return void giveUp()
    this.#hold()
    void lend(activation.shard, activation.key, { handler: this.name }).then((isLent) => {
      if (activation.shard.isOver || this.isDone) return
      activation.mailbox.unblock(this)
      this.#phase = 'open'
      if (isLent) this.retry(LENT_MS)
      else giveUp()
      activation.resume()
    })
  }

  protected afterUnhandled(failure: Failure, _isKnown: boolean): void {
    this.reject(failure)
  }

  /** Keeps a durable message until a deploy brings its handler. */
  protected awaitHandler(kind: 'alarm' | 'message'): void {
    const { type, path } = this.activation
    const why = 'no node has a handler for it; deploy a program with that handler'
    type.warn(`the ${kind} "${this.name}" of ${path} is waiting because ${why}`, this.name)
    this.retry()
  }

  /** Gives the message another turn later. The later messages of its sender wait. */
  protected retry(delayMs: number = backoffMs(MIN_DELAY_MS, MAX_DELAY_MS, this.failures - 1)): void {
    const { activation } = this
    activation.knownGuard?.survived(this.crashKey)
    this.#hold()
    activation.shard.after(delayMs, () => {
      if (this.#phase === 'held') this.#phase = 'open'
      activation.resume()
    })
  }

  #hold(): void {
    assert(this.#phase === 'open', 'only an open message is held')
    this.#phase = 'held'
    this.activation.mailbox.block(this)
  }

  /** Identifies it for the `CrashGuard`; null if no later process would run it again. */
  get crashKey(): string | null {
    return null
  }

  // The answer

  /** Answers the message when all turns so far are saved. @param outcome null if the sender no longer waits */
  complete(outcome: Outcome | null): void {
    assert(!this.isDone, 'a message has one outcome')
    const { activation } = this
    this.#phase = 'decided'
    activation.release(() => {
      activation.usedMs = activation.shard.confirmedMs
      this.close(outcome)
    })
  }

  /** Answers the message now. */
  protected close(outcome: Outcome | null): void {
    assert(this.#phase !== 'closed', 'a message is answered once')
    this.#phase = 'closed'
    this.activation.closed()
    this.answer(outcome)
  }

  protected answer(_outcome: Outcome | null): void {}
}
