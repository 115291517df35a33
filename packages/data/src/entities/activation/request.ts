import type { Caller } from '@troupe/core'
import { asFinal, type Failure, type Outcome, withFrames } from '../format/outcome.ts'
import { type EntityRequest, packRead, REMEMBERED_MS, TRACKED_ASK } from '../format/region-protocol.ts'
import { invitesRetry, type RequestId } from '../format/request-ids.ts'
import type { RequestRecord } from '../row/deduplication.ts'
import { refusalAfter } from '../shard/backlog.ts'
import type { ReturnAddress } from '../shard/streams.ts'
import { addsData } from '../turn/limits.ts'
import type { RequestReceipt, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { answerDuplicates } from './arrival.ts'
import { reject } from './commit.ts'
import type { FailureCause, Recovery } from './failures.ts'
import { Inbound } from './inbound.ts'
import type { Admission } from './mailbox.ts'
import { makeRoom } from './sender-polls.ts'

/** A request stays in transit for less than this after its client has given up. */
const IN_TRANSIT_MS = 60_000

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
  /** Whether it has waited for a request with the same key, which has used the key up. */
  #repeatsSpentKey = false
  /** Whether its answer tells the sender that it has only read. */
  #reportsRead = false
  /** False after a stash, whose turn may have had effects. */
  #isFirstTurn = true
  #isRefused = false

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

  override get isRemote(): boolean {
    return this.#address.isRemote
  }

  override get receipt(): RequestReceipt {
    return this
  }

  override get tracksChanges(): boolean {
    return this.id?.isKey === true || this.sent.mode === TRACKED_ASK
  }

  override admit(): Admission {
    this.#otherChanges = this.activation.changes
    if (this.#isAdmitted) return 'run'
    if (this.id?.isLoaded === false) return 'wait'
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

  get mayBeRefused(): boolean {
    const { mailbox, type } = this.activation
    return this.isAwaited && type.overload.mayRefuse(mailbox)
  }

  /** Fails the request because of an overload. */
  refuse(refusal: Failure): void {
    this.#isRefused = true
    reject(this, refusal)
  }

  /** The failure of an ask that would wait too long for its turn; otherwise null. A repeated ask was admitted before. */
  arrivalRefusal(): Failure | null {
    const { mailbox, type } = this.activation
    if (!this.mayBeRefused || this.sent.isRepeated) return null
    const isAdmitted = type.overload.admitsArrival(type.definition.id, mailbox, this.remainingMs()!, this.#commitMs)
    return isAdmitted ? null : this.#overloaded
  }

  #turnRefusal(): Failure | null {
    const { mailbox, type } = this.activation
    if (!this.mayBeRefused) return null
    const isAdmitted = type.overload.admitsTurn(type.definition.id, mailbox, this.remainingMs()!, this.#commitMs)
    return isAdmitted ? null : this.#overloaded
  }

  /** The write of a turn may have to wait for the entity's write in flight. */
  get #commitMs(): number {
    const { isSaved, shard } = this.activation
    return (isSaved ? 1 : 2) * shard.backlog.commitMs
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

  override discountAsk(): void {
    this.#otherChanges++
  }

  override queried(): void {
    this.#reportsRead = this.sent.mode === TRACKED_ASK && this.#isFirstTurn && !this.#hasChanged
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
    return cause === 'threw' && this.id?.isAutomatic === true ? 'give-up' : 'reject'
  }

  override answer(outcome: Outcome | null): void {
    const { codec, name, overload } = this.activation.type
    if (this.#isRefused)
      overload.answer(name, this.remainingMs() ?? 0, () => this.#address.answer(outcome, codec), this.activation.key)
    else if (this.#reportsRead && outcome instanceof Uint8Array)
      this.#address.settle(packRead(this.sent, codec.decode(outcome)))
    else this.#address.answer(this.#shown(outcome), codec)
    if (this.id === null) return
    for (const duplicate of this.duplicates ?? []) duplicate.#repeatsSpentKey = this.id.isSpent
    answerDuplicates(this, this.id.id, outcome)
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
