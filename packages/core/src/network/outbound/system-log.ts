import { MalformedFrameError } from '../../host/errors.ts'
import { Ring } from '../../kernel/dispatch/ring.ts'
import { type Envelope, Kind, type SystemEnvelope } from '../wire/envelopes.ts'

/** Maximum of unacknowledged system messages; then the peer counts as down. */
export const MAX_BACKLOG = 20_000
/** The maximum also applies to sent messages, if the peer acknowledges none for so many heartbeats. */
const MAX_STILL_BEATS = 4
/** With so many received messages the acknowledgement does not wait, so that the sender need not keep them. */
const MAX_UNACKNOWLEDGED = 64
/** Number of messages in one batch that is sent again. */
const BATCH = 1_000

/**
 * The system messages between this node and one run of a peer, in both directions. Each has a number, and is kept until
 * it is acknowledged. If a link is lost, unacknowledged messages are sent again over the next one, and duplicates are
 * recognised by number. So each arrives exactly once, in order. Registrations and gossip are not numbered, because a
 * new connection brings their present state.
 *
 * A watch notification waits only for earlier messages to the same actor.
 */
export class SystemLog {
  /** The number of the last acknowledged message. Those of the kept ones follow in order, `#onLink` first. */
  #acknowledged = 0
  /** Sent over the present link and not acknowledged, the oldest first. */
  readonly #onLink = new Ring<SystemEnvelope>()
  /** Sent over an earlier link, and to be sent again. */
  #resends = new Ring<SystemEnvelope>()
  /** Number of heartbeats since the last acknowledgement, or since the first message was sent. */
  #stillBeats = 0
  #received = 0
  /** The last number that this side has acknowledged. */
  #acknowledgedHere = 0
  #isDue = false

  /** Numbers and keeps the system messages of a batch that is about to be sent. */
  send(batch: Envelope[]): void {
    for (const [i, envelope] of batch.entries()) {
      if (!isSystem(envelope)) continue
      // There was nothing to acknowledge before.
      if (this.#onLink.size === 0) this.#stillBeats = 0
      this.#onLink.push(envelope)
      batch[i] = [...envelope, this.#acknowledged + this.#onLink.size] as unknown as SystemEnvelope
    }
  }

  /** The link is lost: its messages go first over the next one. */
  linkLost(): void {
    const again = new Ring<SystemEnvelope>()
    for (const ring of [this.#onLink, this.#resends]) {
      for (let envelope = ring.shift(); envelope !== undefined; envelope = ring.shift()) again.push(envelope)
    }
    this.#resends = again
    this.#stillBeats = 0
  }

  /** Number of messages to send again. */
  get resends(): number {
    return this.#resends.size
  }

  /** Takes some of the messages to send again. */
  takeResends(): SystemEnvelope[] {
    const batch: SystemEnvelope[] = []
    while (batch.length < BATCH && this.#resends.size > 0) batch.push(this.#resends.shift()!)
    return batch
  }

  /**
   * Handles an acknowledgement of all messages up to a number.
   *
   * @throws {MalformedFrameError} for a number that was never used
   */
  acknowledged(number: number): void {
    // Frames that are encoded ahead acknowledge nothing new.
    if (number <= this.#acknowledged) return
    if (number > this.#acknowledged + this.kept)
      throw new MalformedFrameError(`the peer acknowledged system message ${number}, which was never sent`)
    for (; this.#acknowledged < number; this.#acknowledged++) this.#onLink.shift() ?? this.#resends.shift()
    this.#stillBeats = 0
  }

  /** Called at each heartbeat. @returns whether too many messages were not acknowledged for too long */
  beat(): boolean {
    this.#stillBeats++
    return this.#onLink.size > MAX_BACKLOG && this.#stillBeats > MAX_STILL_BEATS
  }

  /** Number of kept messages. */
  get kept(): number {
    return this.#onLink.size + this.#resends.size
  }

  /**
   * Handles the number of a received message.
   *
   * @returns whether it is new
   * @throws {MalformedFrameError} if an earlier one is missing, or it has no number
   */
  received(number: number | undefined): boolean {
    if (number === undefined) throw new MalformedFrameError('received a system message without a sequence number')
    this.#isDue = true
    if (number <= this.#received) return false
    if (number !== this.#received + 1) {
      throw new MalformedFrameError(`received system message ${number} instead of ${this.#received + 1}`)
    }
    this.#received = number
    return true
  }

  /** Whether an acknowledgement is due. */
  get isDue(): boolean {
    return this.#isDue
  }

  /** Whether the acknowledgement should not wait. */
  get isUrgent(): boolean {
    return this.#isDue && this.#received - this.#acknowledgedHere >= MAX_UNACKNOWLEDGED
  }

  /** The acknowledgement for the next frame: the number of the last received message. */
  takeAcknowledgement(): number {
    this.#isDue = false
    this.#acknowledgedHere = this.#received
    return this.#received
  }
}

function isSystem(envelope: Envelope): envelope is SystemEnvelope {
  const kind = envelope[0]
  return kind === Kind.watch || kind === Kind.unwatch || kind === Kind.terminated || kind === Kind.finishing
}
