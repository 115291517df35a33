import { defined, is, requireOptions } from '../../host/options.ts'
import { Ring } from '../dispatch/ring.ts'
import { Fifo } from './fifo.ts'
import type { Mailbox, MailboxStrategy, MessageHead, Pushed } from './mailbox.ts'

/** How a full mailbox treats a new message. */
export type Overflow =
  /** The new message becomes a dead letter. */
  | 'drop-newest'
  /** The oldest message becomes a dead letter, and the new one is queued. */
  | 'drop-oldest'
  /** `tell` returns false. */
  | 'reject'
  /** The new message becomes a dead letter, and the actor fails with `MailboxFullError`. */
  | 'fail'

const OVERFLOWS: readonly Overflow[] = ['drop-newest', 'drop-oldest', 'reject', 'fail']

/** Options of {@link bounded}. */
export interface BoundedOptions {
  /**
   * The maximum number of queued messages: an integer of at least 1. The actor's own messages, replies to its asks and stashed
   * messages do not count, and are never dropped to make room.
   */
  readonly capacity: number
  /** How a full mailbox treats a new message. Default `reject`: no other policy tells the sender. */
  readonly overflow?: Overflow
}

/**
 * A first-in first-out mailbox of at most `capacity` messages. The actor's own timers, watch notices and piped results do not
 * count, are never dropped or rejected, and keep their place in the order.
 *
 * A dropped message is a dead letter of reason `mailbox-full`. A dropped ask fails at once with `AskError`, outcome
 * `not-sent`. `ref.offer` waits for room. Memory grows with the queued messages, not with `capacity`.
 *
 * ```ts
 * system.spawn(writer, { mailbox: bounded({ capacity: 1_000, overflow: 'drop-oldest' }) })
 * ```
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function bounded(options: BoundedOptions): MailboxStrategy {
  requireOptions('bounded', options, { capacity: is.integer(1) }, { overflow: is.oneOf(...OVERFLOWS) })
  const settings: Required<BoundedOptions> = { overflow: 'reject', ...defined(options) }
  return {
    name: `bounded(${settings.capacity}, ${settings.overflow})`,
    create: (onDropped) => new BoundedMailbox(settings, onDropped),
  }
}

/** The actor's own messages, each with its place among the counted ones. */
class OwnLane extends Fifo {
  /** For each message, how many counted messages since the lane was made come before it. */
  readonly #places = new Ring<number>()

  add(head: MessageHead, payload: unknown, place: number): void {
    this.push(head, payload)
    this.#places.push(place)
  }

  /** @param passed how many counted messages are gone @returns false if a counted message is next, or the lane is empty */
  takeAt(passed: number): boolean {
    if (this.size === 0 || this.#places.peek()! > passed) return false
    this.#places.shift()
    return this.take()
  }
}

class BoundedMailbox extends Fifo implements Mailbox {
  readonly capacity: number
  readonly #overflow: Overflow
  readonly #onDropped: (head: MessageHead, payload: unknown) => void
  /** Null until the actor sends itself a message: most never do. */
  #own: OwnLane | null = null
  /** Counted messages that have left since `#own` was made. */
  #passed = 0

  constructor(
    { capacity, overflow }: Required<BoundedOptions>,
    onDropped: (head: MessageHead, payload: unknown) => void,
  ) {
    super()
    this.capacity = capacity
    this.#overflow = overflow
    this.#onDropped = onDropped
  }

  override get size(): number {
    return this.#own === null ? this.count : this.count + this.#own.size
  }

  get full(): boolean {
    return this.count >= this.capacity
  }

  override push(head: MessageHead, payload: unknown): Pushed {
    if (typeof head !== 'string' && head.own) {
      this.#own ??= new OwnLane()
      this.#own.add(head, payload, this.#passed + this.count)
      return 'queued'
    }
    if (this.count >= this.capacity) return this.#overflowed(head, payload)
    super.push(head, payload)
    return 'queued'
  }

  override take(): boolean {
    if (this.#own === null) return super.take()
    if (this.#own.takeAt(this.#passed)) return this.#takenFrom(this.#own)
    if (!super.take()) return false
    this.#passed++
    return true
  }

  #takenFrom(lane: OwnLane): true {
    this.head = lane.head
    this.payload = lane.payload
    lane.forget()
    return true
  }

  #overflowed(head: MessageHead, payload: unknown): Pushed {
    switch (this.#overflow) {
      case 'drop-newest':
        return 'dropped'
      case 'reject':
        return 'rejected'
      case 'fail':
        return 'failed'
      case 'drop-oldest':
        this.#replaceOldest(head, payload)
        return 'queued'
    }
  }

  #replaceOldest(head: MessageHead, payload: unknown): void {
    const { head: takenHead, payload: takenPayload } = this
    super.take()
    const oldestHead = this.head as MessageHead
    const oldestPayload = this.payload
    this.head = takenHead
    this.payload = takenPayload
    this.#passed++
    super.push(head, payload)
    this.#onDropped(oldestHead, oldestPayload)
  }
}
