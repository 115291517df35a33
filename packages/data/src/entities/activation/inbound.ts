import type { Caller } from '@troupe/core'
import { isOverloaded, type Origin } from '@troupe/core/internal/kernel'
import { assert } from '../../rows/errors.ts'
import type { AskCounts, Repeatable } from '../api/derived-ids.ts'
import type { Handler } from '../api/handlers.ts'
import type { Failure, Outcome } from '../format/outcome.ts'
import type { Awaiting } from '../shard/handler-drain.ts'
import type { Waiting } from '../shard/waiting-work.ts'
import type { Handled, Receipt, Result, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import type { FailureCause, Recovery } from './failures.ts'
import type { Disposition } from './mailbox.ts'

/**
 * - `open`: it is queued or stashed, has its turn, or its reply is deferred.
 * - `held`: it waits for a timer or another node, which also blocks the later messages of its sender.
 * - `decided`: it has its outcome, which waits for the entity's writes. It may still be queued.
 * - `answered`: its outcome is released.
 */
type Phase = 'open' | 'held' | 'decided' | 'answered'

const NEXT_PHASES: Readonly<Record<Phase, readonly Phase[]>> = {
  open: ['decided', 'held', 'answered'],
  held: ['open', 'decided'],
  decided: ['answered'],
  answered: [],
}

/**
 * A message inside an entity, from its arrival until it is answered. `commit.ts` and `failures.ts` take it through its phases. Each
 * kind of message is a subclass, which overrides the facts and steps where it differs.
 */
export abstract class Inbound implements Handled, Repeatable {
  readonly activation: Activation
  readonly name: string
  /** Messages with the same sender keep their order. */
  readonly sender: string
  /** The trace context, which most messages lack. */
  readonly trace: Uint8Array | undefined
  /** Its place in the order of `maxInFlight`; undefined without that option. */
  readonly arrival: number | undefined
  /** Whether its sender waits for an answer. */
  isAwaited = false
  /** Whether a handler has run for it. */
  isHandled = false
  /** Its entry in the shard's drain, from its deferral or forward until its answer. */
  awaiting: Awaiting | null = null
  /** The number of its turns that have failed, or found no handler. */
  failures = 0
  /** The next message in its queue. Only the mailbox sets it. */
  next: Inbound | null = null
  /** Whether it counts in `Mailbox.queued`. Only the mailbox sets it. */
  isQueued = false
  /** `Mailbox.turns` at its arrival. */
  turnsBefore = 0
  stashedAsks: AskCounts | null = null
  #phase: Phase = 'open'

  constructor(activation: Activation, name: string, sender: string, trace?: Uint8Array) {
    this.activation = activation
    this.name = name
    this.sender = sender
    this.trace = trace
    this.arrival = activation.type.overload.limitOf(activation.type.definition)?.nextArrival()
    activation.mailbox.opened()
  }

  get phase(): Phase {
    return this.#phase
  }

  enter(phase: Phase): void {
    assert(NEXT_PHASES[this.#phase].includes(phase), 'a message passes its phases in order')
    this.#phase = phase
    if (this.isQueued) this.activation.mailbox.discount(this)
  }

  get hasOutcome(): boolean {
    return this.#phase === 'decided' || this.#phase === 'answered'
  }

  // Facts

  payload(): unknown {
    return undefined
  }

  /** Called only when a handler reads `ctx.caller`, or forwards the message. */
  caller(): Caller | null {
    return null
  }

  /** The time left for the answer in ms; null unless it is awaited. */
  remainingMs(): number | null {
    return null
  }

  /** The ask of a request that is not answered yet; otherwise null. */
  get origin(): Origin | null {
    return null
  }

  /** Whether its answer would have to be sent to another node. */
  get isRemote(): boolean {
    return false
  }

  /** The code of its turn; null if that is the entity's handler with its name. */
  get ownHandler(): Handler | null {
    return null
  }

  /** Whether it waits for a row. All later messages wait too: those of one entity have several senders, and keep their order. */
  get isLoading(): boolean {
    return false
  }

  /** Whether it may recreate an entity that was forgotten while it was followed. */
  get recreates(): boolean {
    return true
  }

  /** Whether it has an idempotency key, which stays free only if it changes nothing, or is an ask for a request with one. */
  get tracksChanges(): boolean {
    return false
  }

  get receipt(): Receipt | null {
    return null
  }

  get identity(): string | null {
    return null
  }

  get isLasting(): boolean {
    return true
  }

  /** Identifies it in the shard's `WaitingWork`, also after an eviction. Null unless it is durable. */
  get waitingId(): string | null {
    return null
  }

  /** Describes it while it waits for a handler that works. */
  get waiting(): Omit<Waiting, 'error'> {
    return { kind: 'message', name: this.name, sinceMs: this.activation.type.clock.wall() }
  }

  /** Whether its entity may be evicted while it waits for a handler. */
  get mayBeParked(): boolean {
    return false
  }

  // Steps, in their order

  /** Decides whether an open message has its turn now. The mailbox asks again after `wait`, a stash or a failure. */
  admit(): Disposition {
    return 'run'
  }

  /** The error that discards its turn if the store has no room for that turn's data; otherwise null. Accepted work is not refused. */
  growthRefusal(_turn: Turn): Error | null {
    return null
  }

  /** Called when an ask of its handler has counted as a change. */
  asked(_target: object, _name: string): void {}

  /** Called when an ask of its handler was not sent or has only read, although `Activation.changes` has counted it. */
  discountAsk(): void {}

  /** Called when a `query` handler has returned its answer. */
  queried(): void {}

  /** Called before the commit of a turn that ends it with a failure. */
  failing(_turn: Turn, _failure: Failure): void {}

  /** Called before the row records a result for it. */
  recording(): void {}

  /** A failure as its asker may learn it: never `not-sent` after a handler has run. */
  truthful(failure: Failure): Failure {
    if (failure.outcome !== 'not-sent' || !this.isHandled || !this.isAwaited) return failure
    if (isOverloaded(failure.cause)) return { ...failure, outcome: 'unknown', reason: 'timeout' }
    // An idempotency key tracks the changes of its request, and stays free for a retry if there are none.
    const { receipt } = this
    if (receipt?.kind !== 'request' || receipt.id?.isKey !== true) return { ...failure, outcome: 'unknown' }
    return receipt.record?.isDurable === true ? { ...failure, outcome: 'failed', reason: 'refused' } : failure
  }

  /** Decides how it continues after a turn that has failed. */
  recover(_failure: Failure, _cause: FailureCause): Recovery {
    return 'reject'
  }

  /** Makes it a dead letter, because an operator has given it up. */
  discard(_failure: Failure): void {}

  /** Called when it needs no handler any more. @param isTried true if it has only found one, which may fail again */
  endWaiting(isTried = false): void {
    const { shard, key } = this.activation
    const id = shard.waiting.isEmpty ? null : this.waitingId
    if (id === null || (isTried && shard.waiting.get(key, id)?.error !== null)) return
    shard.waiting.delete(key, id)
  }

  /** Called when the row in memory has a turn with a result for it. */
  applied(_result: Result): void {}

  /** Called when it has its outcome, with or without a turn. That outcome is not saved yet. */
  decided(_outcome: Outcome | null): void {}

  /** Sends the outcome. @param outcome null if the sender no longer waits */
  answer(_outcome: Outcome | null): void {}
}

/** Takes back the count of one ask, however often it is called. Undefined for a message that does not track its changes. */
export type Discount = (() => void) | undefined

export function discountFor(message: Inbound | null): Discount {
  if (message?.tracksChanges !== true) return undefined
  let isCounted = true
  return () => {
    if (isCounted) message.discountAsk()
    isCounted = false
  }
}
