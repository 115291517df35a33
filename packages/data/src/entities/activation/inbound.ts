import type { Caller } from '@troupe/core'
import { Channel, type Origin } from '@troupe/core/internal'
import type { EntityTypes } from '../api/types.ts'
import { plainName } from '../format/callers.ts'
import { fail, type Outcome, UnencodedAnswer } from '../format/outcome.ts'
import { pathOf, REMEMBERED_MS, type Source } from '../format/region-protocol.ts'
import { type Alarm, slotOf } from '../format/row-format.ts'
import { copyOf } from '../format/values.ts'
import type { RequestRecord } from '../row/deduplication.ts'
import type { StashedMessage } from '../row/inbox.ts'
import type { RequestId } from '../row/request-ids.ts'
import type { Jobs } from './jobs.ts'

/** A message inside an entity, from its arrival until its outcome is released. */
export abstract class Inbound {
  readonly name: string
  /** Messages with the same sender keep their order. */
  readonly sender: string
  /** The trace context, which most messages lack. */
  readonly trace: Uint8Array | undefined
  /** Whether it has passed deduplication. It may have several turns: after a stash, or a failure. */
  isAdmitted = false
  /** Whether it has its outcome. It may still be queued. */
  isDone = false
  /** Whether it waits for a timer or another node, which also blocks the later messages of its sender. */
  isHeld = false
  /** The number of its turns that have failed, or found no handler. */
  failures = 0
  /** The next message in its queue. */
  next: Inbound | null = null

  constructor(name: string, sender: string, trace?: Uint8Array) {
    this.name = name
    this.sender = sender
    this.trace = trace
  }

  abstract payload(types: EntityTypes): unknown

  /** Called only when a handler reads `ctx.caller`, or forwards the message. */
  caller(_types: EntityTypes): Caller | null {
    return null
  }

  /** Whether its answer would have to be sent to another node. */
  get isRemote(): boolean {
    return false
  }

  /** The time left for the answer in ms; null if the sender does not wait for one. */
  remainingMs(): number | null {
    return null
  }

  /** Completes the message. @param outcome null if the sender no longer waits */
  abstract respond(outcome: Outcome | null, types: EntityTypes): void
}

/** The requests of one client to one shard. */
export class Stream {
  readonly client: string
  /** The requests that have no outcome yet, by number. */
  readonly held: Map<number, Routed> = new Map()
  /** The client retries no request with a lower number. 0 for a client of the first release, which does not send it. */
  settled = 0
  #number = -1
  #place = 0

  constructor(client: string) {
    this.client = client
  }

  /** Whether a request is the next in sequence. If not, an earlier one was lost, and the client resends them in order. */
  accepts(number: number, place: number): boolean {
    if (this.#number < number) {
      this.#number = number
      this.#place = 0
    }
    if (this.#number !== number || this.#place !== place) return false
    this.#place++
    return true
  }
}

/** The return address of a router's request. */
export interface ReturnAddress {
  readonly stream: Stream
  readonly number: number
  /** The origin of the latest attempt. */
  origin: Origin
}

/** A message from a router. */
export abstract class Routed extends Inbound {
  /** Null once it is answered. */
  address: ReturnAddress | null

  constructor(name: string, sender: string, trace: Uint8Array | undefined, address: ReturnAddress | null) {
    super(name, sender, trace)
    this.address = address
    address?.stream.held.set(address.number, this)
  }

  override get isRemote(): boolean {
    return this.address !== null && Channel.of(this.address.origin) !== null
  }

  respond(outcome: Outcome | null, types: EntityTypes): void {
    const { address } = this
    if (address === null) return
    this.address = null
    address.stream.held.delete(address.number)
    if (outcome !== null) answer(address.origin, outcome, types)
  }

  /** Makes the router resend the message to the next owner of the shard. */
  move(moved: Error): void {
    this.address?.origin.fail(moved, 'refused')
    this.address = null
  }
}

/** A request stays in transit for less than this after its client has given up. */
const IN_TRANSIT_MS = 60_000

/** A message from `ref.ask` or `ref.tell`. */
export class Request extends Routed {
  readonly number: number
  /** The sender retries no request to this key with a lower number. */
  readonly answered: number
  readonly isTell: boolean
  readonly #payload: unknown
  readonly #caller: Caller | null
  id: RequestId | null = null
  /** Whether an earlier attempt may have had its turn. */
  isRepeated = false
  /** With an id, a deferred reply can be settled until this time, even if no caller waits. In ms of the system's clock. */
  idKeptUntilMs = 0
  /** Later requests with the same id. They get the same outcome. */
  duplicates: Request[] | null = null
  /** Created by its first committed turn. */
  record: RequestRecord | null = null

  constructor(
    name: string,
    payload: unknown,
    trace: Uint8Array | undefined,
    address: ReturnAddress,
    answered: number,
    isTell: boolean,
    caller: Caller | null = null,
  ) {
    super(name, address.stream.client, trace, address)
    this.number = address.number
    this.answered = answered
    this.isTell = isTell
    this.#payload = payload
    this.#caller = caller
  }

  override caller(): Caller | null {
    return this.#caller
  }

  payload(): unknown {
    return this.#payload
  }

  override remainingMs(): number | null {
    if (this.isTell) return null
    let leftMs = this.address?.origin.remainingMs() ?? 0
    if (this.duplicates !== null)
      for (const duplicate of this.duplicates) leftMs = Math.max(leftMs, duplicate.remainingMs() ?? 0)
    return leftMs
  }

  /** How long its sender may retry it. */
  get repeatedMs(): number {
    return this.isTell ? REMEMBERED_MS : this.remainingMs()! + IN_TRANSIT_MS
  }

  override respond(outcome: Outcome | null, types: EntityTypes): void {
    super.respond(outcome, types)
    if (this.duplicates !== null) for (const duplicate of this.duplicates) duplicate.respond(outcome, types)
  }
}

/** A message from an outbox. */
export class Delivery extends Routed {
  readonly message: StashedMessage
  /** Null once the message is stashed in the inbox. */
  source: Source | null
  /** The path of its sender, for reports. Null for a stashed message from the row. */
  readonly from: string | null
  /** Whether it may have been sent to an earlier owner of the entity. */
  isRepeated = false

  constructor(
    message: StashedMessage,
    source: Source | null,
    trace?: Uint8Array,
    address: ReturnAddress | null = null,
  ) {
    // Its own sender name, so that its failures block neither the asks of its node nor the messages of other shards.
    super(
      plainName(message.name),
      source === null ? '' : `${address?.stream.client}/${source[0]}/${source[2]}`,
      trace,
      address,
    )
    this.message = message
    this.source = source
    this.from = source && pathOf(source[0], source[4])
  }

  payload(types: EntityTypes): unknown {
    return this.#decoded(types)[1]
  }

  override caller(types: EntityTypes): Caller | null {
    return this.name === this.message.name ? null : this.#decoded(types)[0]
  }

  #decoded(types: EntityTypes): readonly [caller: Caller | null, payload: unknown] {
    const stored = types.decode(this.message.payload)
    return this.name === this.message.name ? [null, stored] : (stored as readonly [Caller, unknown])
  }
}

/** An alarm that is due. */
export class DueAlarm extends Inbound {
  readonly slot: string
  /** The alarm in that slot when the turn starts. */
  alarm: Alarm | null = null

  constructor(alarm: Alarm) {
    super(alarm.name, `alarm/${slotOf(alarm)}`)
    this.slot = slotOf(alarm)
  }

  payload(types: EntityTypes): unknown {
    return types.decode(this.alarm!.payload)
  }

  respond(): void {}
}

/** A turn of a running job. It is skipped once that attempt has ended. */
export class JobTurn extends Inbound {
  readonly alarm: Alarm
  /** Whether the turn ends the attempt. */
  readonly isLast: boolean
  readonly #work: () => unknown
  readonly #jobs: Jobs
  readonly #settle: Settle
  #result: unknown

  constructor(jobs: Jobs, alarm: Alarm, work: () => unknown, isLast: boolean, settle: Settle) {
    super(alarm.name, `job/${slotOf(alarm)}`)
    this.#jobs = jobs
    this.alarm = alarm
    this.#work = work
    this.isLast = isLast
    this.#settle = settle
  }

  get isWanted(): boolean {
    return this.#jobs.runs(this.alarm)
  }

  /** Stays synchronous if the work is, so that no other code can join its turn. */
  readonly handler = (): unknown => {
    const keep = (result: unknown): void => {
      this.#result = copyOf(result)
    }
    const result = this.#work()
    return result instanceof Promise ? result.then(keep) : keep(result)
  }

  payload(): undefined {
    return undefined
  }

  /** A skipped turn needs no answer, because the signal of its attempt aborts. */
  respond(outcome: Outcome | null): void {
    if (outcome instanceof Uint8Array) this.#settle.resolve(this.#result)
    else if (outcome !== null) this.#settle.reject(outcome.cause)
  }
}

/** Settles the promise of a `commit`. */
export interface Settle {
  resolve(result: unknown): void
  reject(error: unknown): void
}

/** An ask to `ctx.self`, which is the entity's actor on this node. It is never retried. */
export class DirectAsk extends Inbound {
  readonly #payload: unknown
  readonly #origin: Origin

  constructor(name: string, payload: unknown, origin: Origin) {
    super(name, '')
    this.#payload = payload
    this.#origin = origin
  }

  payload(): unknown {
    return this.#payload
  }

  override caller(): Caller | null {
    return this.#origin.caller ?? null
  }

  override get isRemote(): boolean {
    return Channel.of(this.#origin) !== null
  }

  override remainingMs(): number {
    return this.#origin.remainingMs() ?? 0
  }

  respond(outcome: Outcome | null, types: EntityTypes): void {
    if (outcome !== null) answer(this.#origin, outcome, types)
  }
}

function answer(origin: Origin, outcome: Outcome, types: EntityTypes): void {
  if (outcome instanceof Uint8Array) origin.settle(types.decode(outcome))
  else if (outcome instanceof UnencodedAnswer && outcome.reaches(origin)) origin.settle(outcome.value)
  else fail(origin, outcome)
}
