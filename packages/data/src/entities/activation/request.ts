import type { Caller, Cancellable } from '@troupe/core'
import { dueAskOf, isReplied, type Origin } from '@troupe/core/internal/kernel'
import { asFinal, type Failure, type Outcome, withFrames } from '../format/outcome.ts'
import { type EntityRequest, isTracked, packRead, REMEMBERED_MS } from '../format/region-protocol.ts'
import { invitesRetry, type RequestId } from '../format/request-ids.ts'
import type { RequestRecord } from '../row/deduplication.ts'
import { refusalAfter } from '../shard/backlog.ts'
import type { ReturnAddress } from '../shard/streams.ts'
import { addsData } from '../turn/limits.ts'
import type { RequestReceipt, Result, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { answerDuplicates } from './arrival.ts'
import { answerNow, reject } from './commit.ts'
import type { FailureCause, Recovery } from './failures.ts'
import { Inbound } from './inbound.ts'
import type { Disposition } from './mailbox.ts'
import { makeRoom } from './sender-polls.ts'

/** A request stays in transit for less than this after its client has given up. */
const IN_TRANSIT_MS = 60_000
const MAX_NAMED_ASKS = 5

/**
 * A message from `ref.ask` or `ref.tell`. Its router retries it until it is answered, so the row records its outcome under the
 * sender's name and the request's number. With an id, the outcome is also recorded for other processes.
 */
export class Request extends Inbound implements RequestReceipt {
  readonly kind = 'request'
  readonly sent: EntityRequest
  /** Null without an id, and while another request with the same id is in progress. */
  id: RequestId | null = null
  idKeptUntilMs = 0
  /** Later requests with the same id. They get the same outcome. */
  duplicates: Request[] | null = null
  record: RequestRecord | null = null
  readonly #payload: unknown
  readonly #address: ReturnAddress
  /** Whether it has passed admission control. It may have several turns: after a stash, or a failure. */
  #isAdmitted = false
  /** The part of `Activation.changes` that is not its own. Any change before a deferred reply may be. */
  #otherChanges = 0
  /** The asks that may have used up its key: the message name by the text for the log. Null without any. */
  #asks: Map<string, string> | null = null
  /** Whether it has waited for a request with the same key, which has used the key up. */
  #repeatsSpentKey = false
  /** Whether its answer tells the sender that it has only read. */
  #reportsRead = false
  /** False after a stash, whose turn may have had effects. */
  #isFirstTurn = true
  /** Reports its time to admission control. */
  #onAnswer: (() => void) | null = null
  #waitLimit: Cancellable | null = null

  /** @param payload a value that the handler may mutate */
  constructor(activation: Activation, sent: EntityRequest, payload: unknown, address: ReturnAddress) {
    super(activation, sent.name, sent.client, sent.trace)
    this.isAwaited = sent.mode.kind !== 'tell'
    this.sent = sent
    this.#payload = payload
    this.#address = address
  }

  get number(): number {
    return this.sent.number
  }

  get repeatedMs(): number {
    return this.isAwaited ? this.remainingMs()! + IN_TRANSIT_MS : REMEMBERED_MS
  }

  override payload(): unknown {
    return this.#payload
  }

  override caller(): Caller | null {
    return this.sent.caller
  }

  override remainingMs(): number | null {
    if (!this.isAwaited) return null
    let leftMs = this.#address.origin?.remainingMs() ?? 0
    if (this.duplicates !== null)
      for (const duplicate of this.duplicates) leftMs = Math.max(leftMs, duplicate.remainingMs() ?? 0)
    return leftMs
  }

  override get origin(): Origin | null {
    return this.isAwaited ? this.#address.origin : null
  }

  override get isRemote(): boolean {
    return this.#address.isRemote
  }

  override get receipt(): RequestReceipt {
    return this
  }

  /** An id is free again after its handler has thrown, also for another payload. */
  override get identity(): string {
    const { id, sender, number, name } = this
    return id === null ? `${sender}/${number}` : `${id.id}/${name}/${id.digest}`
  }

  override get isLasting(): boolean {
    return this.id !== null && this.id.keptMs > REMEMBERED_MS
  }

  override get isLoading(): boolean {
    return this.id?.isLoaded === false
  }

  override get tracksChanges(): boolean {
    return this.id?.isKey === true || isTracked(this.sent.mode)
  }

  override admit(): Disposition {
    this.#otherChanges = this.activation.changes
    if (this.#isAdmitted) return 'run'
    const { activation, sender } = this
    const { requests } = activation.row
    requests?.sessionOf(sender)?.acknowledge(this.sent.answered)
    if (requests?.isFull(sender) === true && !makeRoom(activation, requests, sender)) return 'wait'
    const refusal = this.#listingRefusal() ?? this.#turnRefusal()
    if (refusal !== null) {
      this.refuse(refusal)
      return 'skip'
    }
    this.#isAdmitted = true
    return 'run'
  }

  /** Joins the mailbox. See `Overload.limitWait`. */
  enqueue(): void {
    const { overload, definition } = this.activation.type
    const { origin } = this
    if (origin !== null && overload.hasLane(definition))
      this.#waitLimit = overload.limitWait(definition, dueAskOf(origin, this.name, this.remainingMs())!, () =>
        this.#endWait(),
      )
    this.activation.runner.enqueue(this)
  }

  /** A request whose id is not looked up yet may have been handled before, and a duplicate has a deadline of its own. */
  #endWait(): void {
    const { isLoaded, shard } = this.activation
    const isWaiting = this.isQueued && !this.#isAdmitted && this.origin !== null && isLoaded && !shard.isOver
    if (!isWaiting || this.isLoading || this.duplicates !== null) return
    // There is no time to wait for the storage, and a refusal reveals no state.
    this.refuse(this.#overloaded, answerNow)
  }

  /** Fails the request because of an overload. */
  refuse(refusal: Failure, answer?: typeof answerNow): void {
    const { type, key } = this.activation
    type.countMiss('refused', key)
    reject(this, refusal, answer)
  }

  /** Applies admission control. The time of an admitted ask includes its commit. @returns null if it is admitted */
  #turnRefusal(): Failure | null {
    const { mailbox, type } = this.activation
    const { overload, definition } = type
    const { origin } = this
    if (origin === null || !overload.hasQueue(definition, mailbox)) return null
    const ask = dueAskOf(origin, this.name, this.remainingMs())!
    if (overload.refuses(definition, mailbox, ask)) return this.#overloaded
    this.#onAnswer = overload.time(definition, mailbox, ask)
    return null
  }

  /** The handler of a repeated request may have run on the previous owner, with effects outside of the entity. */
  get #overloaded(): Failure {
    const { cause } = this.activation.type.overload
    const mayHaveRun = this.sent.isRepeated || this.duplicates?.some(({ sent }) => sent.isRepeated) === true
    return mayHaveRun
      ? { outcome: 'unknown', reason: 'timeout', cause }
      : { outcome: 'not-sent', reason: 'mailbox-full', cause }
  }

  /** A handler that lists rows cannot be undone, so an ask is rejected before its turn if a listing would take too long. */
  #listingRefusal(): Failure | null {
    const { backlogMs } = this.activation.shard.listings
    if (backlogMs === 0 || !this.isAwaited || this.sent.isRepeated) return null
    return refusalAfter(backlogMs, this.remainingMs() ?? Number.POSITIVE_INFINITY)
  }

  override growthRefusal(turn: Turn): Error | null {
    const { row, type } = this.activation
    const refusal = type.shards.growthRefusal?.() ?? null
    return refusal !== null && addsData(row, turn) ? refusal : null
  }

  override asked({ path = 'a ref' }: { readonly path?: string }, name: string): void {
    if (this.id?.isKey !== true) return
    this.#asks ??= new Map()
    if (this.#asks.size < MAX_NAMED_ASKS) this.#asks.set(`"${name}" of ${path}`, name)
  }

  override discountAsk(): void {
    this.#otherChanges++
  }

  override queried(): void {
    this.#reportsRead = isTracked(this.sent.mode) && this.#isFirstTurn && !this.#hasChanged
  }

  override recording(): void {
    this.#isFirstTurn = false
    if (this.id?.isKey === true) this.id.isSpent = this.#hasChanged
  }

  get #hasChanged(): boolean {
    return this.id?.isSpent === true || this.activation.changes > this.#otherChanges
  }

  override recover(_failure: Failure, cause: FailureCause): Recovery {
    if (this.id?.isKey === true && this.#hasChanged) return 'give-up'
    // The typed client repeats a request without its user's knowledge, so a handler that has thrown must not run again.
    return cause === 'threw' && this.id?.isAutomatic === true && !this.id.isDerived ? 'give-up' : 'reject'
  }

  /** A stashed ask or a deferred reply may wait for long, and holds up no other message. */
  override applied(result: Result): void {
    if (typeof result !== 'string') return
    this.#onAnswer?.()
    this.#onAnswer = null
  }

  override answer(outcome: Outcome | null): void {
    const { codec } = this.activation.type
    this.#waitLimit?.cancel()
    this.#onAnswer?.()
    if (this.#reportsRead && outcome instanceof Uint8Array)
      this.#address.settle(packRead(this.sent, codec.decode(outcome)))
    else this.#address.answer(this.#shown(outcome), codec)
    if (this.id === null) return
    if (this.id.isSpent) this.#warnOfKeptFailure(outcome)
    for (const duplicate of this.duplicates ?? []) duplicate.#repeatsSpentKey = this.id.isSpent
    answerDuplicates(this, this.id.id, outcome)
  }

  #warnOfKeptFailure(outcome: Outcome | null): void {
    if (this.#asks === null || outcome === null || outcome instanceof Uint8Array) return
    // A deliberate refusal is kept with or without an ask.
    if (isReplied(outcome.cause) && !invitesRetry(outcome)) return
    const { type, path } = this.activation
    const what = `the Idempotency-Key of "${this.name}" to ${path} keeps its failure`
    const wayOut = 'send each ask that only reads with ctx.ask and { idempotent: true }'
    type.warn(
      `${what}, because the handler may have changed something: it has asked ${[...this.#asks.keys()].join(', ')}; ${wayOut}`,
      `key ${this.name} ${[...new Set(this.#asks.values())]}`,
    )
  }

  /** Adds the marks that only the node of an HTTP request reads, and removes. */
  #shown(outcome: Outcome | null): Outcome | null {
    const { mode } = this.sent
    if (outcome === null || outcome instanceof Uint8Array || mode.kind !== 'ask' || mode.fingerprint === undefined)
      return outcome
    const failure = this.isRemote ? withFrames(outcome) : outcome
    const isSpent = this.id?.isSpent ?? this.#repeatsSpentKey
    // The requests of WebSocket clients have an empty fingerprint.
    return isSpent && mode.fingerprint !== '' && invitesRetry(outcome) ? asFinal(failure) : failure
  }
}
