import { assert } from '../../rows/errors.ts'
import type { Change, Span, StoredRow } from '../../rows/operations.ts'
import { isIn } from '../../rows/ownership.ts'
import type { WaitingView } from '../../shards/views.ts'
import { plainName } from '../format/callers.ts'
import {
  bytesOfMessage,
  compareStamps,
  type DurableMessage,
  decodeOutboxRow,
  decodePayload,
  encodeOutboxRow,
  type Source,
  type Stamp,
} from '../format/durable-message.ts'
import { pathOf, type WaitingFilter } from '../format/region-protocol.ts'
import { keyOf, outboxRow, positionOf } from '../format/row-keys.ts'
import type { DeliveryListener } from '../routing/pending.ts'
import type { ClaimedShard } from './claimed-shard.ts'
import { lend } from './lending.ts'
import { DISCARDED, REPORTED_MS } from './waiting-work.ts'

/** A message that is not yet delivered. */
export interface OutboxEntry {
  readonly sender: string
  readonly message: DurableMessage
  readonly stamp: Stamp
  readonly channel: Channel
  phase: 'unsaved' | 'saved' | 'delivered'
  next: OutboxEntry | null
  /** Callbacks that send the sender's later asks once this message is delivered. */
  asks: (() => void)[] | null
  /** An earlier message of the same sender, whose asks this message must not overtake. */
  behind: OutboxEntry | null
}

/** The messages of a shard to one receiver, in the order of their stamps. */
class Channel {
  readonly receiver: string
  /** The oldest undelivered message, the next one to send, and the latest one. */
  first: OutboxEntry | null = null
  unsent: OutboxEntry | null = null
  last: OutboxEntry | null = null
  /** The number of messages in flight in the router, and their bytes. */
  sent = 0
  sentBytes = 0
  /** Increases when the messages must be resent from the first one. */
  round = 0
  isPaused = false
  /** Messages that have a row, or will have one. */
  stored = 0
  /** The latest saved message of each sender, until it is delivered. */
  readonly latest: Map<string, OutboxEntry> = new Map()

  constructor(receiver: string) {
    this.receiver = receiver
  }
}

/** The limits of the messages in flight to one receiver. */
const WINDOW = 256
const WINDOW_BYTES = 4 * 1024 * 1024
/** The delay before a shard checks again for a node that has joined the receiver's type. */
const UNJOINED_MS = 1_000

/**
 * The durable messages that the entities of one shard have sent. Each has a row, from the write of its turn until its receiver has
 * saved that it was handled.
 *
 * Invariants:
 * - The outbox knows all stored messages of its shard: they are loaded before the first turn of a claim.
 * - A message leaves only when it is saved, and after all messages to the same receiver with lower stamps. The receiver's `Inbox`
 *   relies on that.
 */
export class Outbox {
  /** The number of undelivered messages. */
  size = 0
  readonly #shard: ClaimedShard
  /** By the path of the receiver. */
  readonly #channels = new Map<string, Channel>()
  /** By sender. */
  readonly #bytes = new Map<string, number>()
  /** The channels to types that no node has joined, with the time of that finding in ms of the system's clock. */
  readonly #unjoined = new Map<Channel, number>()
  /** Above the numbers of all rows, so that a new row overwrites none. */
  #lastNumber = 0

  /** @param rows all rows of the shard's outbox */
  constructor(shard: ClaimedShard, rows: readonly (readonly [key: string, row: StoredRow])[]) {
    this.#shard = shard
    const stored = rows.map(([row, { value }]) => ({ sender: keyOf(row), ...decodeOutboxRow(value) }))
    stored.sort((a, b) => compareStamps(a.stamp, b.stamp))
    for (const { sender, stamp, message } of stored) {
      this.#lastNumber = Math.max(this.#lastNumber, stamp.number)
      this.#append(sender, message, stamp)
    }
  }

  /** Sends the loaded messages, if the claim outlasted their listing. Otherwise the list may be incomplete. */
  start(): void {
    const entries: OutboxEntry[] = []
    for (const { first } of this.#channels.values())
      for (let entry = first; entry !== null; entry = entry.next) entries.push(entry)
    if (entries.length > 0) this.#shard.confirm(() => this.saved(entries))
  }

  /** The size of a sender's undelivered messages. */
  bytesOf(sender: string): number {
    return this.#bytes.get(sender) ?? 0
  }

  /** Whether a message to the entity at a path is stored. */
  has(receiver: string): boolean {
    return this.#channels.has(receiver)
  }

  /** Queues a message, and adds its row to a write. Call `saved` after that write. */
  add(sender: string, message: DurableMessage, changes: Change[]): OutboxEntry {
    const stamp: Stamp = { fence: this.#shard.fence, shard: this.#shard.number, number: ++this.#lastNumber }
    changes.push({ key: outboxRow(sender, stamp.number), value: encodeOutboxRow(stamp, message) })
    return this.#append(sender, message, stamp)
  }

  #append(sender: string, message: DurableMessage, stamp: Stamp): OutboxEntry {
    const receiver = pathOf(message.type, message.key)
    const channel = this.#channels.get(receiver) ?? new Channel(receiver)
    if (channel.stored++ === 0) this.#channels.set(receiver, channel)
    const entry: OutboxEntry = {
      sender,
      message,
      stamp,
      channel,
      phase: 'unsaved',
      next: null,
      asks: null,
      behind: null,
    }
    assert(channel.last === null || compareStamps(channel.last.stamp, stamp) < 0, 'the stamps of an outbox grow')
    if (channel.last !== null) channel.last.next = entry
    channel.last = entry
    this.size++
    channel.first ??= entry
    channel.unsent ??= entry
    this.#bytes.set(sender, this.bytesOf(sender) + bytesOfMessage(sender, message))
    return entry
  }

  saved(entries: readonly OutboxEntry[]): void {
    for (const entry of entries) {
      const { latest } = entry.channel
      const previous = latest.get(entry.sender)
      entry.phase = 'saved'
      if (previous?.asks != null) entry.behind = previous
      latest.set(entry.sender, entry)
    }
    for (const { channel } of entries) this.#send(channel)
  }

  /** Calls `task` when a sender's messages to a receiver are delivered, so that its asks do not overtake them. */
  after(sender: string, receiver: string, task: () => void): void {
    const entry = this.#channels.get(receiver)?.latest.get(sender)
    if (entry === undefined) task()
    else if (entry.asks === null) entry.asks = [task]
    else entry.asks.push(task)
  }

  #send(channel: Channel): void {
    const shard = this.#shard
    const { types, isRehearsal } = shard.type
    if (isRehearsal) return
    while (!shard.isOver && !channel.isPaused && channel.sent < WINDOW && channel.sentBytes < WINDOW_BYTES) {
      const entry = channel.unsent
      if (entry === null || entry.phase === 'unsaved' || entry.behind?.phase === 'saved') return
      if (entry.phase === 'delivered') {
        channel.unsent = entry.next
        continue
      }
      const { message, sender } = entry
      const router = types.joined.get(message.type)?.router
      if (router === undefined) this.#awaitType(channel, sender, message.type)
      else this.#unjoined.delete(channel)
      if (router?.isStopped !== false) return
      channel.unsent = entry.next
      channel.sent++
      channel.sentBytes += message.payload.length
      router.deliver(message, this.#sourceOf(entry), this.#listenerOf(entry))
    }
  }

  #sourceOf({ sender, stamp, message }: OutboxEntry): Source {
    const { type, spans, fence } = this.#shard
    const position = positionOf(sender)
    const { from, to } = spans.find((span) => isIn(span, position)) as Span
    return {
      type: type.name,
      storage: type.storage,
      from,
      to,
      key: sender,
      stamp,
      isInherited: stamp.fence !== fence,
      identity: message.identity,
    }
  }

  #listenerOf(entry: OutboxEntry): DeliveryListener {
    const shard = this.#shard
    const { channel } = entry
    const { round } = channel
    const isWanted = (): boolean => !shard.isOver && channel.round === round
    return {
      isWanted,
      ended: (isDone) => {
        if (!isWanted()) return
        if (isDone) return this.#delivered(entry)
        // Another node may have delivered them long ago, and their receiver may have dropped its mark.
        this.#pause(channel)
        shard.confirm(() => this.#resume(channel))
      },
    }
  }

  #awaitType(channel: Channel, sender: string, type: string): void {
    const own = this.#shard.type
    this.#pause(channel)
    void lend(this.#shard, sender, { type }).then((isLent) => {
      if (isLent || channel.first === null) this.#unjoined.delete(channel)
      else {
        this.#unjoined.set(channel, this.#unjoined.get(channel) ?? own.clock.now())
        own.warn(
          `messages to ${channel.receiver} are delayed: no node that runs "${own.name}" has joined "${type}"; ` +
            'call entities(...) for both types on the same nodes',
          type,
        )
      }
      this.#shard.after(UNJOINED_MS, () => this.#resume(channel))
    })
  }

  /** The messages that have long waited for a node to join their type. */
  *waiting(): Generator<WaitingView> {
    for (const [{ message }, ageMs] of this.#waitingEntries()) {
      const { type, key, name } = message
      yield { type, key, kind: 'message', message: plainName(name), count: 1, behind: 0, ageMs: Math.round(ageMs) }
    }
  }

  /** Makes dead letters of such messages. @returns their number */
  discard({ type, message: name }: WaitingFilter): number {
    const { system, carrier, codec, name: own } = this.#shard.type
    const { deadLetters } = this.#shard
    let count = 0
    for (const [entry] of [...this.#waitingEntries()]) {
      const { message, channel, sender } = entry
      const letter = { reason: 'unhandled', target: channel.receiver, message: plainName(message.name) } as const
      if (message.type !== type || (name ?? letter.message) !== letter.message) continue
      system.log.warn(
        `"${letter.message}" from ${pathOf(own, sender)} to ${letter.target} is a dead letter: ${DISCARDED}`,
      )
      carrier.deadLetter({ ...letter, payload: decodePayload(message, codec).payload })
      this.#remove(entry, deadLetters.changeOf(sender, { message }, 'discarded', new Error(DISCARDED)))
      if (channel.first === null) this.#unjoined.delete(channel)
      count++
    }
    return count
  }

  *#waitingEntries(): Generator<readonly [entry: OutboxEntry, ageMs: number]> {
    const nowMs = this.#shard.type.clock.now()
    for (const [{ first }, sinceMs] of this.#unjoined)
      for (let entry = first; entry !== null && nowMs - sinceMs >= REPORTED_MS; entry = entry.next)
        if (entry.phase === 'saved') yield [entry, nowMs - sinceMs]
  }

  #pause(channel: Channel): void {
    channel.isPaused = true
    channel.round++
    channel.sent = 0
    channel.sentBytes = 0
    channel.unsent = channel.first
  }

  #resume(channel: Channel): void {
    channel.isPaused = false
    this.#send(channel)
  }

  #delivered(entry: OutboxEntry): void {
    const { channel, message } = entry
    channel.sent--
    channel.sentBytes -= message.payload.length
    this.#remove(entry)
    this.#send(channel)
  }

  /** @param letter the dead letter that replaces its row */
  #remove(entry: OutboxEntry, letter?: Change): void {
    const { channel, sender, message, stamp } = entry
    assert(entry.phase === 'saved', 'a message is delivered once, and after it is saved')
    entry.phase = 'delivered'
    entry.behind = null
    this.size--
    while (channel.first?.phase === 'delivered') channel.first = channel.first.next
    if (channel.first === null) channel.last = null
    if (channel.latest.get(sender) === entry) channel.latest.delete(sender)
    const bytes = this.bytesOf(sender) - bytesOfMessage(sender, message)
    if (bytes === 0) this.#bytes.delete(sender)
    else this.#bytes.set(sender, bytes)
    const row = outboxRow(sender, stamp.number)
    const saved = (): void => {
      if (--channel.stored === 0) this.#channels.delete(channel.receiver)
      if (letter !== undefined) this.#shard.deadLetters.saved([letter])
    }
    if (letter === undefined) this.#shard.deletions.add(row, saved)
    else this.#shard.save({ batch: () => [{ key: row, value: null }, letter], saved, conflicted: () => {} })
    for (const task of entry.asks ?? []) task()
  }
}
