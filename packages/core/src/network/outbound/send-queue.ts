import type { Scheduler } from '../../host/runtime.ts'
import { Ring } from '../../kernel/dispatch/ring.ts'
import type { Traffic } from '../peers/peer.ts'
import { BACKLOG_SHARE, OVERHEAD_BYTES } from '../wire/budget.ts'
import { LARGE_PORTIONS, type Portions } from '../wire/dialect.ts'
import { ENVELOPE_BYTES, type Envelope, type SystemEnvelope } from '../wire/envelopes.ts'
import { AskLimit } from './ask-limit.ts'
import { ChunkSender } from './chunks.ts'
import { type Lane, Lanes } from './lanes.ts'
import {
  Backlog,
  type Large,
  Notice,
  OutgoingAnswer,
  OutgoingMessage,
  type Question,
  SystemMessage,
} from './messages.ts'

/** A sender that can wait, such as a Raft leader, keeps less than this queued for one actor, and twice as much for the link. */
const BULK_BYTES = 1024 * 1024

/**
 * With so many messages in one lane, the payload of the next one is copied: the messages around it may be gone long
 * before.
 */
const CROWDED_LANE = 1_024

type Item = OutgoingMessage | OutgoingAnswer | Notice

/** Large messages and answers that were incomplete when a connection was lost. */
export interface Lost {
  readonly messages: readonly OutgoingMessage[]
  readonly questions: readonly Question[]
}

/**
 * The messages that wait to be sent to one peer. System messages go first. User messages, answers and notices follow in
 * order. Only those to a slow actor, of a burst, or behind a large message to the same actor, wait in a lane of their own.
 * User messages have a budget, and the others do not.
 */
export class SendQueue {
  readonly lanes: Lanes = new Lanes()
  readonly backlog: Backlog
  readonly #system = new WeighedQueue<SystemMessage>()
  readonly #items = new WeighedQueue<Item>()
  /** Null before the first large message. */
  #chunks: ChunkSender | null = null
  #portions: Portions = LARGE_PORTIONS
  #notices = 0
  /** The lanes and the common queue take turns to fill a batch first, so that neither starves the other. */
  #isTurnOfLanes = true
  readonly #traffic: Traffic
  readonly #budgetBytes: () => number
  readonly #askLimit: AskLimit

  constructor(traffic: Traffic, budgetBytes: () => number, scheduler: Pick<Scheduler, 'yield'>) {
    this.#askLimit = new AskLimit(scheduler)
    this.#traffic = traffic
    this.#budgetBytes = budgetBytes
    this.backlog = new Backlog(traffic)
  }

  /** Whether nothing can be sent now. */
  get isIdle(): boolean {
    return !this.hasWhole && !this.hasChunks
  }

  /** Whether anything but chunks can be sent now. */
  get hasWhole(): boolean {
    return !this.#items.isEmpty || !this.#system.isEmpty || this.lanes.hasReady
  }

  get hasChunks(): boolean {
    return this.#chunks !== null && !this.#chunks.isIdle
  }

  /** Whether a new message to that actor would have to wait for earlier ones. */
  isHeld(to: number): boolean {
    return this.lanes.known(to)?.isHeld === true
  }

  /** The part of the budget that is in use. It includes sent messages, so that the peer never has to drop one. */
  get usedBytes(): number {
    return this.backlog.messageBytes + OVERHEAD_BYTES * this.backlog.messages + this.#inFlightBytes
  }

  get #inFlightBytes(): number {
    const { messages, payloadBytes } = this.lanes.inFlight
    return payloadBytes + OVERHEAD_BYTES * messages
  }

  /** Whether a message would leave soon, and would not delay small ones. */
  hasRoomFor(to: number, payloadBytes: number): boolean {
    const laneBytes = this.lanes.known(to)?.queuedBytes ?? 0
    if (laneBytes >= BULK_BYTES) return false
    const { messageBytes } = this.backlog
    if (payloadBytes <= this.#portions.batchBytes || messageBytes < 2 * BULK_BYTES) return true
    return messageBytes - this.lanes.stalledBytes < 2 * BULK_BYTES
  }

  /** Whether there is enough for a whole batch. */
  get hasBatch(): boolean {
    return this.#system.sizeBytes + this.#items.sizeBytes >= this.#portions.batchBytes
  }

  /** Number of waiting system messages. */
  get systemMessages(): number {
    return this.#system.size + this.#notices
  }

  pushSystem(envelope: Envelope, payloadBytes: number): void {
    this.#system.push(new SystemMessage(envelope, payloadBytes))
  }

  /** @param by uid of the watching actor, which first gets all earlier messages; 0 for none */
  pushNotice(envelope: SystemEnvelope, by: number): void {
    this.#notices++
    this.#items.push(new Notice(envelope, by))
  }

  pushAnswer(envelope: Envelope, payloadBytes: number, question: Question | null): void {
    const answer = new OutgoingAnswer(envelope, payloadBytes, question)
    this.backlog.add(answer)
    this.#items.push(answer)
  }

  /** @returns false if the message exceeds the budget, or the limit for asks */
  push(message: OutgoingMessage): boolean {
    const lane = this.lanes.known(message.to)
    if (message.pending !== null && !this.#askLimit.admits(lane)) return false
    const hasBacklog = lane !== null && lane.queuedBytes + OVERHEAD_BYTES * lane.queued >= BULK_BYTES
    const maxBytes = this.#budgetBytes() * (hasBacklog ? BACKLOG_SHARE : 1)
    if (this.usedBytes + message.payloadBytes + OVERHEAD_BYTES > maxBytes) return false
    // Without a link, no lane copies it.
    if (this.#items.size >= CROWDED_LANE) message.compact()
    this.#queue(message, this.lanes.of(message.to))
    return true
  }

  /** Queues an offer whose turn has come. Queued tells do not take its room. @returns false if it has to wait */
  pushOffer(message: OutgoingMessage): boolean {
    if (!this.backlog.hasRoomForOffer || this.#inFlightBytes >= this.#budgetBytes()) return false
    message.isPaced = true
    this.#queue(message, this.lanes.of(message.to))
    return true
  }

  /** Whether no message, answer or notice waits, so that another one may pass the queue. */
  get isClear(): boolean {
    return this.#items.isEmpty
  }

  /** The lane for a message that may pass the queue. Null if it has to be queued. */
  freeLane(to: number): Lane | null {
    if (!this.isClear || this.#isHalfUsed) return null
    const lane = this.lanes.of(to)
    return lane.isFree ? lane : null
  }

  /** Only `push` compares a message with the budget. The first comparison spares most messages the call. */
  get #isHalfUsed(): boolean {
    const { usedBytes } = this
    return usedBytes > BULK_BYTES && 2 * usedBytes > this.#budgetBytes()
  }

  /** Counts a message that has passed the queue. */
  countSent(lane: Lane, payloadBytes: number): void {
    this.#traffic.sent++
    lane.countSent(payloadBytes)
  }

  /** Queues the messages of a frame that was never sent, before all others. */
  requeue(items: readonly (OutgoingMessage | OutgoingAnswer)[]): void {
    const behind = this.#items.takeOut(() => true)
    for (const message of items) {
      if (message instanceof OutgoingAnswer) {
        this.pushAnswer(message.envelope, message.payloadBytes, message.question)
        continue
      }
      const lane = this.lanes.of(message.to)
      this.#traffic.sent--
      lane.takeBack(message.payloadBytes)
      this.#queue(message, lane)
    }
    for (const item of behind) this.#items.push(item)
  }

  /**
   * Adds whole messages to a batch, and counts them as sent. Asks that were given up are left out.
   *
   * @param begun size of the frame so far
   */
  takeBatch(batch: Envelope[], begun = 0): void {
    const { batchBytes } = this.#portions
    let bytes = begun
    while (bytes < batchBytes) {
      const item = this.#system.shift()
      if (item === undefined) break
      bytes += item.payloadBytes + ENVELOPE_BYTES
      batch.push(item.envelope)
    }
    if (this.#isTurnOfLanes) bytes = this.#takeFromLanes(batch, bytes)
    this.#isTurnOfLanes = bytes < batchBytes
    while (bytes < batchBytes) {
      const item = this.#items.shift()
      if (item === undefined) break
      bytes += this.#take(item, batch)
    }
    this.#takeFromLanes(batch, bytes)
  }

  /** @returns the size of the batch */
  #takeFromLanes(batch: Envelope[], bytes: number): number {
    while (bytes < this.#portions.batchBytes) {
      const lane = this.lanes.nextReady()
      if (lane === null) break
      bytes = this.#goOn(lane, batch, bytes)
    }
    return bytes
  }

  /** Adds the next chunk of a large message to a batch. */
  takeChunk(batch: Envelope[]): void {
    this.#chunks?.take(batch, this.#portions.pieceBytes, (item, isWanted) => {
      if (isWanted && item instanceof OutgoingMessage) this.#begin(item, item.lane!)
      this.#finish(item)
    })
  }

  /** Removes all asks. They must not wait without a connection, but tells may. */
  takeAsks(): OutgoingMessage[] {
    return this.#takeOut((message) => message.pending !== null)
  }

  /** Removes all user messages, also those that are sent in part. */
  takeAll(): OutgoingMessage[] {
    const incomplete = this.#chunks?.abort((item) => item instanceof OutgoingMessage) ?? []
    return [...(incomplete as OutgoingMessage[]), ...this.#takeOut(() => true)]
  }

  setPortions(portions: Portions): void {
    this.#portions = portions
  }

  /** The connection is lost. Answers are dropped, because their asks have failed, and so are incomplete messages. */
  disconnected(): Lost {
    const questions: (Question | null)[] = []
    const messages: OutgoingMessage[] = []
    const isAnswer = (item: object): boolean => item instanceof OutgoingAnswer
    for (const item of this.#chunks?.abort() ?? []) {
      if (item instanceof OutgoingMessage) messages.push(item)
      else questions.push(item.question)
    }
    for (const item of this.#chunks?.drop(isAnswer) ?? []) questions.push((item as OutgoingAnswer).question)
    // Not as arguments of one `push`: there may be a hundred thousand.
    if (this.backlog.answers > 0)
      for (const item of this.#items.takeOut(isAnswer)) questions.push((item as OutgoingAnswer).question)
    this.backlog.forgetAnswers()
    this.lanes.disconnected()
    return { messages, questions: questions.filter((question) => question !== null) }
  }

  #queue(message: OutgoingMessage, lane: Lane): void {
    message.lane = lane
    lane.queued++
    if (message.isOffer) lane.window.queued++
    lane.queuedBytes += message.payloadBytes
    this.#askLimit.count(message, lane, 1)
    this.backlog.add(message)
    this.#items.push(message)
  }

  /** Sends a message, or puts it into its lane. @returns its approximate size in the batch */
  #take(item: Item, batch: Envelope[]): number {
    if (item instanceof OutgoingMessage) {
      const lane = item.lane!
      const isBurst = lane.hasBurst && lane.queued > 1
      if (!lane.isHeld && lane.maySend && !isBurst) return this.#send(item, lane, batch)
      if (lane.parked >= CROWDED_LANE) item.compact()
      lane.park(item)
      this.lanes.holds(lane)
      this.lanes.changed(lane)
      return 0
    }
    if (item instanceof Notice) return this.lanes.putBehind(item) ? 0 : this.#sendNotice(item, batch)
    if (item.payloadBytes > this.#portions.wholeBytes) {
      this.#sendInPieces(item)
      return 0
    }
    this.#finish(item)
    batch.push(item.envelope)
    return item.payloadBytes + ENVELOPE_BYTES
  }

  #send(message: OutgoingMessage, lane: Lane, batch: Envelope[]): number {
    const { pending, payloadBytes } = message
    if (pending?.settled) {
      this.#finish(message)
      return 0
    }
    if (payloadBytes > this.#portions.wholeBytes) {
      this.#sendInPieces(message)
      return 0
    }
    this.#begin(message, lane)
    batch.push(message.leaving())
    this.#finish(message)
    return payloadBytes + message.contextBytes + ENVELOPE_BYTES
  }

  #sendInPieces(item: Large): void {
    this.#chunks ??= new ChunkSender(this.lanes, this.backlog)
    this.#chunks.add(item)
  }

  #sendNotice({ envelope }: Notice, batch: Envelope[]): number {
    this.#notices--
    batch.push(envelope)
    return ENVELOPE_BYTES
  }

  /** Sends the waiting messages of a lane as far as possible. @returns the size of the batch */
  #goOn(lane: Lane, batch: Envelope[], bytes: number): number {
    while (bytes < this.#portions.batchBytes && lane.canGoOn) {
      const item = lane.next() as OutgoingMessage | Notice
      if (item instanceof OutgoingMessage) bytes += this.#send(item, lane, batch)
      else if (--item.waitsFor === 0) bytes += this.#sendNotice(item, batch)
    }
    this.lanes.changed(lane)
    return bytes
  }

  /** Counts a message as sent. From here on the peer may have it. */
  #begin({ pending, payloadBytes, isOffer }: OutgoingMessage, lane: Lane): void {
    this.#traffic.sent++
    if (pending !== null) pending.markSent()
    if (lane.isCounted) lane.countSent(payloadBytes)
    if (isOffer) lane.window.sent++
  }

  /** Removes a message from all counts. */
  #finish(item: Large): void {
    this.backlog.remove(item)
    if (!(item instanceof OutgoingMessage)) return
    const lane = item.lane!
    lane.queuedBytes -= item.payloadBytes
    this.#askLimit.count(item, lane, -1)
    if (item.isOffer) lane.window.queued--
    // A lane with sent messages is kept for their credit.
    if (--lane.queued === 0 && lane.sent === 0) this.lanes.changed(lane)
  }

  #takeOut(isWanted: (message: OutgoingMessage) => boolean): OutgoingMessage[] {
    const wanted = (item: object): boolean => item instanceof OutgoingMessage && isWanted(item)
    const lanes = [...this.lanes.all]
    const parked = lanes.flatMap((lane) => lane.take(wanted)) as OutgoingMessage[]
    const rest = this.#items.takeOut(wanted) as OutgoingMessage[]
    // Dropped last, because that frees their lanes.
    const large = (this.#chunks?.drop(wanted) ?? []) as OutgoingMessage[]
    for (const message of [...large, ...parked, ...rest]) this.#finish(message)
    for (const lane of lanes) this.lanes.changed(lane)
    return [...large, ...parked, ...rest]
  }
}

/** A queue that knows the approximate size of its messages in a batch. */
export class WeighedQueue<T extends { readonly payloadBytes: number }> {
  readonly #items = new Ring<T>()
  #sizeBytes = 0

  get isEmpty(): boolean {
    return this.#items.size === 0
  }

  get size(): number {
    return this.#items.size
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  push(item: T): void {
    this.#items.push(item)
    this.#sizeBytes += item.payloadBytes + ENVELOPE_BYTES
  }

  /** Takes the first item out. @returns undefined when there is none */
  shift(): T | undefined {
    const item = this.#items.shift()
    if (item !== undefined) this.#sizeBytes -= item.payloadBytes + ENVELOPE_BYTES
    return item
  }

  /** Removes some of the items. The others stay in order. */
  takeOut(isWanted: (item: T) => boolean): T[] {
    const taken = this.#items.takeOut(isWanted)
    for (const { payloadBytes } of taken) this.#sizeBytes -= payloadBytes + ENVELOPE_BYTES
    return taken
  }
}
