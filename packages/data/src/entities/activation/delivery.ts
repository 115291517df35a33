import type { Caller } from '@troupe/core'
import { poisonError } from '../crashes/poison.ts'
import type { CrashRecord } from '../format/alarm.ts'
import { plainName } from '../format/callers.ts'
import type { DeadReason } from '../format/dead-letter.ts'
import { decodePayload, type EncodedMessage, hasCaller, type Source } from '../format/durable-message.ts'
import { type Failure, NO_ANSWER, type Outcome, thrown } from '../format/outcome.ts'
import { pathOf } from '../format/region-protocol.ts'
import type { ReturnAddress } from '../shard/streams.ts'
import type { CallReceipt, DeliveryReceipt, Result, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { commitOutcome } from './commit.ts'
import { admitGuarded, crashKeyOf, type Guarded } from './crash-guard.ts'
import type { FailureCause, Recovery } from './failures.ts'
import { Inbound } from './inbound.ts'
import { type Disposition, skip } from './mailbox.ts'

/** A message is set aside after this many crashes in a row, because each crash interrupts all other work of its node. */
const MAX_CRASHES = 8
/** A claim guards redelivered messages for this long. */
const REDELIVERY_MS = 60_000

/** The way of a message from an outbox. */
export interface Transfer {
  readonly source: Source
  readonly address: ReturnAddress
  readonly trace: Uint8Array | undefined
  /** Whether it may have been sent to an earlier owner of the entity. */
  readonly isRepeated: boolean
}

/** A message from an outbox whose entity is not in memory. */
export interface ParkedDelivery {
  readonly message: EncodedMessage
  readonly transfer: Transfer
  readonly failures: number
}

/** A durable message: from an outbox, or from the stash in the row. It is retried until it is handled, refused or given up. */
export class Delivery extends Inbound implements DeliveryReceipt, Guarded {
  readonly kind = 'delivery'
  readonly message: EncodedMessage
  source: Source | null
  call: CallReceipt | null = null
  /** Null for a stashed message from the row. */
  readonly #transfer: Transfer | null
  /** Applies if it ends with a failure. */
  #deadReason: DeadReason = 'refused'

  constructor(
    activation: Activation,
    message: EncodedMessage,
    transfer: Transfer | null = null,
    sender: string = transfer === null ? '' : senderOf(transfer),
  ) {
    super(activation, plainName(message.name), sender, transfer?.trace)
    this.message = message
    this.source = transfer?.source ?? null
    this.#transfer = transfer
  }

  override admit(): Disposition {
    const { activation, source } = this
    if (source === null || activation.row.inbox?.has(source) !== true) return admitGuarded(activation, this)
    activation.guard?.survived(crashKeyOf(this))
    return skip(this, NO_ANSWER)
  }

  override payload(): unknown {
    return decodePayload(this.message, this.activation.type.codec).payload
  }

  override caller(): Caller | null {
    return hasCaller(this.message) ? decodePayload(this.message, this.activation.type.codec).caller : null
  }

  override get receipt(): DeliveryReceipt {
    return this
  }

  override get identity(): string | null {
    const { source, message } = this
    if (source === null) return message.identity ?? crashKeyOf(this)
    return source.identity ?? `${source.storage}${crashKeyOf(this)}`
  }

  // Waiting for a handler

  override get waitingId(): string {
    return crashKeyOf(this) ?? `\0stash/${this.name}`
  }

  /** A call of an engine's outbox needs its entity. */
  override get mayBeParked(): boolean {
    return this.call === null
  }

  override discard(failure: Failure): void {
    this.#deadReason = 'discarded'
    commitOutcome(this, failure)
  }

  /** @returns null for a stashed message, which the row has */
  parked(): ParkedDelivery | null {
    const { message, source, failures } = this
    return source === null || this.#transfer === null ? null : { message, transfer: this.#transfer, failures }
  }

  static restored(activation: Activation, { message, transfer, failures }: ParkedDelivery): Delivery {
    const delivery = new Delivery(activation, message, transfer)
    delivery.failures = failures
    return delivery
  }

  // Failures

  override recover(_failure: Failure, cause: FailureCause): Recovery {
    if (cause !== 'unusable-handler') return cause === 'no-handler' ? 'await-handler' : 'retry'
    // It would block the message that brings its handler back.
    this.#deadReason = 'failed'
    return 'give-up'
  }

  // Crashes

  get role(): 'message' {
    return 'message'
  }

  get title(): string {
    return `message "${this.name}"`
  }

  get mayHaveRun(): boolean {
    if (this.failures > 0 || !this.isRepeated) return false
    const { type, shard } = this.activation
    return type.clock.wall() < shard.claimedAtMs + REDELIVERY_MS
  }

  /** Whether it may have been sent to an earlier owner of the entity. */
  protected get isRepeated(): boolean {
    return this.#transfer?.isRepeated === true
  }

  giveUpIfPoison(record: CrashRecord): boolean {
    const error = poisonError(record, MAX_CRASHES)
    if (error === null) return false
    this.failures = record.count
    this.#deadReason = 'failed'
    commitOutcome(this, thrown(error))
    return true
  }

  // The answer

  override failing(turn: Turn, { cause }: Failure): void {
    // The outbox of an engine keeps its failed calls itself.
    if (this.call !== null) return
    const { shard, type, key } = this.activation
    const { name, payload } = this.message
    // The asks of a failed attempt must not take effect again. A refusal has committed its turn.
    const identity = this.#deadReason === 'refused' ? null : this.identity
    const message = { type: type.name, key, name, payload, identity, trace: undefined }
    turn.change(shard.deadLetters.changeOf(key, { message }, this.#deadReason, cause))
  }

  override applied(result: Result): void {
    const { activation } = this
    activation.guard?.survived(crashKeyOf(this))
    // Its ids change with its source.
    if (result === 'stashed') this.message.identity = this.identity
    this.endWaiting()
    // The row has the message now, so the sender can delete it.
    if (result === 'stashed' && this.source !== null) activation.gate.release(() => this.answer(NO_ANSWER))
    this.source = null
  }

  override decided(outcome: Outcome | null): void {
    // Report before the save, so that a crash repeats the report instead of losing it.
    if (outcome !== null && !(outcome instanceof Uint8Array)) this.#reportDeadLetter(outcome)
  }

  #reportDeadLetter({ reason, cause }: Failure): void {
    const { name, failures } = this
    const { type, path } = this.activation
    const source = this.#transfer?.source
    const from = source === undefined ? 'the stash' : pathOf(source.type, source.key)
    const after = failures > 1 ? ` after ${failures} attempts` : ''
    const line = `"${name}" from ${from} to ${path} is a dead letter${after}: ${cause.message}`
    // A program may refuse many messages, so those warnings are rate-limited.
    if (this.#deadReason === 'refused') type.warn(line, `rejected ${name}`)
    else type.system.log.warn(line)
    const why = reason === 'unhandled' ? reason : 'rejected'
    type.carrier.deadLetter({ reason: why, target: path, message: name, payload: this.payload() })
  }

  /** The sender learns only that it can delete the message. */
  override answer(outcome: Outcome | null): void {
    this.#transfer?.address.answer(outcome && NO_ANSWER, this.activation.type.codec)
  }
}

/** Each sending span has its own name, so that a failure blocks neither the asks of its node nor the messages of other shards. */
function senderOf({ address, source }: Transfer): string {
  return `${address.stream.client}/${source.type}/${source.from}`
}
