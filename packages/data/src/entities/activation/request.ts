import { type Caller, InvalidOptionError } from '@troupe/core'
import { plainId, scopedId } from '../format/callers.ts'
import { type Failure, failureOf, notKept, type Outcome } from '../format/outcome.ts'
import { type EntityRequest, REMEMBERED_MS } from '../format/region-protocol.ts'
import { RequestId } from '../format/request-ids.ts'
import type { RequestRecord } from '../row/deduplication.ts'
import { refusalAfter } from '../shard/backlog.ts'
import type { ReturnAddress } from '../shard/streams.ts'
import { recordRequest } from '../turn/apply.ts'
import { addsData } from '../turn/limits.ts'
import type { RequestReceipt, Result, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { Inbound } from './inbound.ts'
import type { Admission } from './mailbox.ts'
import { makeRoom, pollIfDue } from './sender-polls.ts'

/** A request stays in transit for less than this after its client has given up. */
const IN_TRANSIT_MS = 60_000

/**
 * A message from `ref.ask` or `ref.tell`. Its router retries it until it is answered, so the row records its outcome under the
 * sender's name and the request's number. With an id, the outcome is also recorded for other processes.
 */
export class Request extends Inbound implements RequestReceipt {
  readonly kind = 'request'
  /** Null without an id, and while another request with the same id is in progress. */
  id: RequestId | null = null
  record: RequestRecord | null = null
  readonly #request: EntityRequest
  readonly #payload: unknown
  readonly #address: ReturnAddress
  /** Whether it has passed admission control. It may have several turns: after a stash, or a failure. */
  #isAdmitted = false
  /** With an id, a deferred reply can be settled until this time, even if no caller waits. In ms of the system's clock. */
  #idKeptUntilMs = 0
  /** Later requests with the same id. They get the same outcome. */
  #duplicates: Request[] | null = null

  /** @param payload a value that the handler may mutate */
  constructor(activation: Activation, request: EntityRequest, payload: unknown, address: ReturnAddress) {
    super(activation, request.name, request.client, request.trace)
    this.#request = request
    this.#payload = payload
    this.#address = address
  }

  get number(): number {
    return this.#request.number
  }

  get #isTell(): boolean {
    return this.#request.mode.kind === 'tell'
  }

  // Arrival

  /** Queues the request, unless it already has an outcome. @param refusal the failure of admission control in the shard */
  arrive(refusal: Failure | null): void {
    const { activation } = this
    const { isRepeated, mode, caller } = this.#request
    const id = mode.kind === 'ask' && mode.id !== null ? scopedId(mode.id, caller) : null
    // These requests must be checked against the row first. The mailbox keeps all others in order.
    if (!activation.isLoaded && (isRepeated || id !== null || refusal !== null || activation.hasEarlyTasks))
      return void activation.whenLoaded(() => this.arrive(refusal))
    // An earlier attempt may have been committed here or by a node that died before it replied.
    const first = isRepeated ? activation.row.requests?.outcomeOf(this.sender, this.number) : undefined
    if (first !== undefined) this.complete(first ?? notKept())
    else if (refusal !== null) this.reject(refusal)
    else if (id !== null) this.#arriveWithId(id)
    else activation.enqueue(this)
  }

  #arriveWithId(id: string): void {
    const { activation } = this
    const { clock } = activation.type
    const running = activation.ids.get(id)
    if (running !== undefined) {
      if (running.name !== this.name) return void this.close(reused(id, running.name))
      running.#duplicates ??= []
      running.#duplicates.push(this)
      return
    }
    const requestId = new RequestId(activation.key, id)
    activation.ids.set(id, this)
    this.id = requestId
    this.#idKeptUntilMs = clock.now() + REMEMBERED_MS
    activation.shard.load({
      row: requestId.row,
      loaded: (stored) => {
        const first = requestId.loaded(stored, clock.wall())
        if (first !== null && !this.isDone)
          this.complete(first.name === this.name ? (first.outcome ?? notKept()) : reused(id, first.name))
        activation.resume()
      },
    })
    activation.enqueue(this)
  }

  // Admission

  protected override admitOpen(): Admission {
    if (this.#isAdmitted) return 'run'
    if (this.id?.isLoaded === false) return 'wait'
    const { activation, sender } = this
    const { requests } = activation.row
    requests?.sessionOf(sender)?.acknowledge(this.#request.answered)
    if (requests?.isFull(sender) === true && !makeRoom(activation, requests, sender)) return 'wait'
    const refusal = this.#overload()
    if (refusal !== null) {
      this.reject(refusal)
      return 'skip'
    }
    this.#isAdmitted = true
    return 'run'
  }

  /** A handler that lists rows cannot be undone, so an ask is rejected before its turn if a listing would take too long. */
  #overload(): Failure | null {
    const backlogMs = this.activation.shard.listBacklogMs
    if (backlogMs === 0 || this.#isTell || this.#request.isRepeated) return null
    return refusalAfter(backlogMs, this.remainingMs() ?? Number.POSITIVE_INFINITY)
  }

  // The turn

  override payload(): unknown {
    return this.#payload
  }

  override caller(): Caller | null {
    return this.#request.caller
  }

  override remainingMs(): number | null {
    if (this.#isTell) return null
    let leftMs = this.#address.origin?.remainingMs() ?? 0
    if (this.#duplicates !== null)
      for (const duplicate of this.#duplicates) leftMs = Math.max(leftMs, duplicate.remainingMs() ?? 0)
    return leftMs
  }

  override get isAwaited(): boolean {
    return !this.#isTell
  }

  override get isRemote(): boolean {
    return this.#address.isRemote
  }

  /** Retries of a request with an id need its outcome too. */
  override get isReplyExpired(): boolean {
    return this.#idKeptUntilMs <= this.activation.type.clock.now() && super.isReplyExpired
  }

  /** Alarms, jobs and durable messages are never refused: the store has accepted them, and they often free its space. */
  override growthRefusal(turn: Turn): Error | null {
    const { row, type } = this.activation
    const refusal = type.shards.growthRefusal?.() ?? null
    return refusal !== null && addsData(row, turn) ? refusal : null
  }

  /** `not-sent` would tell the caller that nothing was done, although a turn of its request has been saved. */
  override refusalOf(error: unknown): Failure {
    const failure = failureOf(error)
    const isSaved = this.record?.isDurable === true
    return failure.outcome === 'not-sent' && isSaved ? { ...failure, outcome: 'failed', reason: 'refused' } : failure
  }

  // The outcome

  override get receipt(): RequestReceipt {
    return this
  }

  get repeatedMs(): number {
    return this.#isTell ? REMEMBERED_MS : this.remainingMs()! + IN_TRANSIT_MS
  }

  override committed(result: Result): void {
    super.committed(result)
    pollIfDue(this.activation, this.sender)
  }

  /** The row records the failure: if its answer is lost, the retried request must not run after a later one. Its id stays unused. */
  override reject(failure: Failure): void {
    const { row, type } = this.activation
    recordRequest(row, this, failure, false, type.clock.latestWall())
    this.complete(failure)
    pollIfDue(this.activation, this.sender)
  }

  /** A request whose id is not looked up yet may have been handled before. */
  override get failsWithSetUp(): boolean {
    return !this.#isTell && this.id?.isLoaded !== false
  }

  protected override answer(outcome: Outcome | null): void {
    const { activation, id } = this
    this.#address.answer(outcome, activation.type.codec)
    if (id === null) return
    activation.ids.delete(id.id)
    // Without an outcome, the duplicates have arrived after the earlier callers had given up.
    for (const duplicate of this.#duplicates?.splice(0) ?? [])
      if (outcome === null) duplicate.#arriveWithId(id.id)
      else duplicate.close(outcome)
  }
}

function reused(id: string, name: string): Failure {
  return failureOf(
    new InvalidOptionError('ask', 'id', `unique, but this id was already used for a "${name}" request`, plainId(id)),
  )
}
