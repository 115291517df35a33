import { compacted, type SharedPayload } from '../../codec/encoded.ts'
import type { Asked, PendingAsk } from '../../kernel/ask/pending-ask.ts'
import type { Traffic } from '../peers/peer.ts'
import { askOf, type Envelope, Kind, type SystemEnvelope, type To, withPayload } from '../wire/envelopes.ts'
import type { Lane, Parked } from './lanes.ts'

/** The ask behind an answer, for reports. */
export interface Question {
  readonly target: string
  readonly message: string
}

export type MessageEnvelope = Extract<
  Envelope,
  readonly [typeof Kind.tell | typeof Kind.ask | typeof Kind.offer, ...unknown[]]
>

/** Approximate memory of a waiting message without its payload, in bytes. */
const MESSAGE_BYTES = 400

/** A user message that waits to be sent. If that fails, it is reported as undelivered. */
export class OutgoingMessage implements Parked {
  #envelope: MessageEnvelope
  readonly payloadBytes: number
  /** Memory of this message alone, in bytes. A payload for many clients is kept once. */
  readonly keptBytes: number
  /** Set if messages to other clients have the same payload. */
  readonly shared: SharedPayload | null
  readonly payload: unknown
  /** The receiver. Its text is built only when it is read. */
  readonly target: Asked
  /** The ask behind the message. Null for a tell. */
  readonly pending: PendingAsk | null
  /** The name that it was sent by. The envelope of a message with a caller has another one. */
  readonly name: string
  /** Set when the message is queued. */
  lane: Lane | null = null
  /** Whether it is an offer that has waited for its turn. Otherwise it counts against the budget, like a tell. */
  isPaced = false

  constructor(
    envelope: MessageEnvelope,
    payloadBytes: number,
    payload: unknown,
    target: Asked,
    pending: PendingAsk | null,
    shared: SharedPayload | null = null,
    name: string = envelope[2],
  ) {
    this.name = name
    this.#envelope = envelope
    this.payloadBytes = payloadBytes
    this.shared = shared
    this.keptBytes = MESSAGE_BYTES + (shared === null ? payloadBytes : 0)
    this.payload = payload
    this.target = target
    this.pending = pending
  }

  /** The size of its contexts. With baggage, they can be much larger than the payload. */
  get contextBytes(): number {
    const envelope = this.#envelope
    if (envelope[0] === Kind.offer) return 0
    const contexts = envelope[0] === Kind.tell ? envelope[4] : envelope[6]
    return contexts === undefined ? 0 : contexts.end - contexts.start
  }

  get isNotice(): boolean {
    return false
  }

  get isOffer(): boolean {
    return this.#envelope[0] === Kind.offer
  }

  get envelope(): MessageEnvelope {
    return this.#envelope
  }

  get to(): To {
    return this.#envelope[1]
  }

  /** Copies the payload, if it is a small part of a larger buffer. The message may wait for long. */
  compact(): void {
    const payload = this.shared?.compacted() ?? compacted(this.#envelope[3])
    if (payload !== this.#envelope[3]) this.#envelope = withPayload(this.#envelope, payload) as MessageEnvelope
  }

  /**
   * The envelope at the time of sending. The time left for an answer counts from there, because clocks of two nodes are
   * never compared. It is a whole number of ms, which takes 3 bytes instead of 9.
   */
  leaving(): Envelope {
    const { pending } = this
    const envelope = this.#envelope
    if (envelope[0] !== Kind.ask || pending === null) return envelope
    const [, to, name, payload, correlation, , contexts] = envelope
    return askOf(to, name, payload, correlation, Math.floor(pending.remainingMs() ?? 0), contexts)
  }
}

/** An answer that waits to be sent. If that fails, it is reported as late. */
export class OutgoingAnswer {
  readonly envelope: Envelope
  readonly payloadBytes: number
  /** Null for an envelope that only precedes the answer. */
  readonly question: Question | null

  constructor(envelope: Envelope, payloadBytes: number, question: Question | null) {
    this.envelope = envelope
    this.payloadBytes = payloadBytes
    this.question = question
  }

  leaving(): Envelope {
    return this.envelope
  }
}

/** One of the system's own. */
export class SystemMessage {
  readonly envelope: Envelope
  readonly payloadBytes: number

  constructor(envelope: Envelope, payloadBytes: number) {
    this.envelope = envelope
    this.payloadBytes = payloadBytes
  }
}

/** The notice that a watched actor has ended. It comes behind all earlier messages to the watching actor. */
export class Notice implements Parked {
  readonly envelope: SystemEnvelope
  readonly payloadBytes = 0
  /** Uid of the watching actor. 0 for none. */
  readonly by: number
  /** Number of lanes with messages that must be sent first. */
  waitsFor = 0

  constructor(envelope: SystemEnvelope, by: number) {
    this.envelope = envelope
    this.by = by
  }

  get isNotice(): boolean {
    return true
  }
}

/** A message that may be too large for one frame. */
export type Large = OutgoingMessage | OutgoingAnswer

/** Offers wait while so many of them, or of their bytes, are queued for one peer. */
const MAX_OFFERS = 4_096
const MAX_OFFER_BYTES = 8 * 1024 * 1024
/** Maximum of memory for waiting answers, in bytes. Healthy peers stay far below. */
const MAX_ANSWER_BYTES = 256 * 1024 * 1024
/** Approximate memory of a waiting answer without its payload, in bytes. */
const ANSWER_BYTES = 400

/** Counts the waiting messages and answers for one peer. Answers are never rejected. */
export class Backlog {
  /** Waiting user messages, and the bytes of their payloads. */
  messages = 0
  messageBytes = 0
  /** Payloads that other peers may wait for as well, in bytes. */
  sharedBytes = 0
  answers = 0
  /** The part of the messages that is paced offers. */
  #offers = 0
  #offerBytes = 0
  #answerBytes = 0
  #keptBytes = 0
  readonly #traffic: Traffic

  constructor(traffic: Traffic) {
    this.#traffic = traffic
  }

  /** Memory of all waiting messages, and of large ones that are being sent, in bytes. */
  get keptBytes(): number {
    return this.#keptBytes
  }

  get hasRoomForOffer(): boolean {
    return this.#offers < MAX_OFFERS && this.#offerBytes < MAX_OFFER_BYTES
  }

  /** Too many bytes of answers are waiting. */
  get answersOverflow(): boolean {
    return this.#answerBytes > MAX_ANSWER_BYTES
  }

  add(item: Large): void {
    this.#count(item, 1)
    this.keep(item)
  }

  remove(item: Large): void {
    this.#count(item, -1)
    this.letGo(item)
  }

  /** Counts the memory of a message that no longer waits, until its last piece is sent. */
  keep(item: Large): void {
    this.#weigh(item, 1)
  }

  letGo(item: Large): void {
    this.#weigh(item, -1)
  }

  /** Answers are dropped. */
  forgetAnswers(): void {
    this.#keptBytes -= this.#answerBytes
    this.answers = 0
    this.#answerBytes = 0
  }

  #count(item: Large, sign: 1 | -1): void {
    const { payloadBytes } = item
    if (item instanceof OutgoingMessage) {
      this.messages += sign
      this.messageBytes += sign * payloadBytes
      if (!item.isPaced) return
      this.#offers += sign
      this.#offerBytes += sign * payloadBytes
    } else {
      this.answers += sign
      this.#answerBytes += sign * (payloadBytes + ANSWER_BYTES)
    }
  }

  #weigh(item: Large, sign: 1 | -1): void {
    const { payloadBytes } = item
    const isMessage = item instanceof OutgoingMessage
    this.#keptBytes += sign * (isMessage ? item.keptBytes : payloadBytes + ANSWER_BYTES)
    if (isMessage && item.shared !== null) this.#share(item.shared, payloadBytes, sign)
  }

  /** Counts one more waiting message with a shared payload, or one less. */
  #share(shared: SharedPayload, payloadBytes: number, sign: 1 | -1): void {
    this.sharedBytes += sign * payloadBytes
    shared.waiting += sign
    // The payload counts from its first waiting message to its last.
    if (shared.waiting === (sign === 1 ? 1 : 0)) this.#traffic.sharedBytes += sign * payloadBytes
  }
}
