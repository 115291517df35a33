import { type Encoded, encodePayload, type SharedPayload, sharedBy } from '../../codec/encoded.ts'
import type { Deadline } from '../../host/timer-queue.ts'
import type { PendingOffer } from '../../kernel/ask/offer.ts'
import type { Asked, PendingAsk } from '../../kernel/ask/pending-ask.ts'
import type { LinkTerms } from '../handshake/greeting.ts'
import type { Answer } from '../inbound/answers.ts'
import type { CreditLedger } from '../inbound/credit.ts'
import type { Association } from '../peers/association.ts'
import type { OpenLink } from '../peers/link.ts'
import type { PeerScope } from '../peers/scope.ts'
import { DIALECT, Feature, LARGE_PORTIONS, type Portions } from '../wire/dialect.ts'
import {
  type Abort,
  askOf,
  checkOfClient,
  type Envelope,
  Kind,
  type OnlyReads,
  type SystemEnvelope,
  type To,
  tellOf,
} from '../wire/envelopes.ts'
import { marked, WITH_CALLER, type WithCaller } from '../wire/with-caller.ts'
import { encodeBatch } from '../wire/write.ts'
import { Coalescer } from './coalescing.ts'
import { OutgoingMessage, type Question } from './messages.ts'
import { NextFrame, type OutboundContext } from './next-frame.ts'
import { Offers } from './offers.ts'
import { OpenAsks } from './open-asks.ts'
import { type Lost, SendQueue } from './send-queue.ts'
import { MAX_BACKLOG, SystemLog } from './system-log.ts'
import { MAX_WAITS } from './wait-graph.ts'

/** A system message is acknowledged after this time, in ms, unless another frame is sent before. */
const ACKNOWLEDGE_MS = 50

/**
 * Sends to one run of a peer: user messages, answers and system messages. Most are written into the next frame at once
 * (`NextFrame`). The others wait in a `SendQueue`. The `Coalescer` decides when a frame leaves.
 */
export class Sender {
  readonly log: SystemLog = new SystemLog()
  readonly coalescer: Coalescer
  readonly #remoting: OutboundContext
  readonly #association: Association
  readonly #scope: PeerScope
  /** For messages that the peer has sent. */
  readonly #credit: CreditLedger
  readonly #queue: SendQueue
  readonly #nextFrame: NextFrame
  /** Null before the first offer. */
  #offers: Offers | null = null
  /** False during an outage, and for a peer that sends no reports of room. */
  #expectsReports = true
  /** Null before the first ask. */
  #asks: OpenAsks | null = null
  #link: OpenLink | null = null
  #portions = LARGE_PORTIONS
  #isFlushing = false
  /**
   * A goodbye goes with the last waiting messages. So an actor that gets the notice of an end in them cannot ask this
   * node any more.
   */
  #isLeaving = false
  #acknowledging: Deadline | null = null

  constructor(remoting: OutboundContext, association: Association, scope: PeerScope, credit: CreditLedger) {
    this.#remoting = remoting
    this.#association = association
    this.#scope = scope
    this.#credit = credit
    this.coalescer = new Coalescer(remoting.node.runtime, () => this.#flush())
    this.#queue = new SendQueue(remoting.traffic, () => association.budgetBytes, remoting.node.runtime.scheduler)
    this.#nextFrame = new NextFrame(remoting, this.#queue, scope)
  }

  /** Memory of waiting messages and answers, in bytes. */
  get keptBytes(): number {
    return this.#queue.backlog.keptBytes
  }

  /** Payloads that this peer and others wait for, in bytes. */
  get sharedBytes(): number {
    return this.#queue.backlog.sharedBytes
  }

  /** Number and payload bytes of waiting user messages. */
  get queued(): { readonly messages: number; readonly bytes: number } {
    const { messages, messageBytes } = this.#queue.backlog
    return { messages, bytes: messageBytes }
  }

  /** Whether messages or offers wait to be sent. */
  get hasUnsent(): boolean {
    const queue = this.#queue
    const waiting = queue.backlog.messages + queue.systemMessages
    return waiting > 0 || !queue.isIdle || !this.#nextFrame.isEmpty || this.#offers?.isEmpty === false
  }

  /** The part of the budget that is in use. */
  get usedBytes(): number {
    return this.#queue.usedBytes
  }

  /** Whether a message to that actor waits to be sent, so that one to another actor could overtake it. */
  hasUnsentTo(to: number): boolean {
    const lane = this.#queue.lanes.known(to)
    return lane !== null && (lane.queued > 0 || lane.isHeld || lane.hasOffers)
  }

  get hasOpenAsks(): boolean {
    return this.#asks?.isEmpty === false
  }

  /** Whether nothing waits to be sent, acknowledged or answered. */
  get isIdle(): boolean {
    return !this.hasUnsent && this.log.kept === 0 && !this.log.isDue && !this.hasOpenAsks
  }

  // Messages of users

  /**
   * Sends a message. The payload is encoded at once: later changes are not sent, and an error is thrown to the caller.
   *
   * @param contexts of traces, if there are any
   * @returns false if the message is a dead letter
   * @throws {NotSerializableError}
   */
  tell(to: To, target: Asked, name: string, payload: unknown, contexts?: Encoded): boolean {
    if (contexts === undefined && this.#tellNow(to, target, name, payload, null, 0)) return true
    const encoded = this.#encode(to, name, payload)
    const sizeBytes = encoded.end - encoded.start
    const envelope = tellOf(to, name, encoded, contexts)
    const { peer, isDown } = this.#association
    // Messages to services of the runtime are addressed by path, and go before user messages.
    if (typeof to === 'string' && !isDown) {
      this.pushSystem(envelope, sizeBytes)
      return true
    }
    const shared = peer.role === 'client' ? sharedBy(payload) : null
    return this.#push(new OutgoingMessage(envelope, sizeBytes, payload, target, null, shared))
  }

  /**
   * Sends a tell immediately, in a frame of its own. With thousands of receivers, queueing and sending in two passes would load
   * each connection into the CPU's cache twice, as when an entity streams a line to 5,000 pages.
   *
   * @returns false if the message has to go through `tell`
   * @throws {NotSerializableError}
   */
  tellAlone(to: number, name: string, shared: SharedPayload): boolean {
    const { cbor, node } = this.#remoting
    if (node.hooks !== null || node.tracing !== null || this.log.resends !== 0) return false
    const encoded = shared.encoded(cbor, name, this.#scope.note)
    if (!this.#nextFrame.admits(to, encoded.end - encoded.start)) return false
    this.#send([tellOf(to, name, encoded, undefined)])
    return true
  }

  /** @see tellAhead */
  tellAhead(to: number, name: string, payload: unknown): boolean {
    if (this.#link?.meter == null || !this.#queue.isHeld(to)) return false
    const encoded = this.#encode(to, name, payload)
    this.#remoting.traffic.sent++
    this.pushSystem([Kind.ahead, to, name, encoded], encoded.end - encoded.start)
    return true
  }

  /** @see hasRoomFor */
  hasRoomFor(to: number, payloadBytes: number): boolean {
    return this.#queue.hasRoomFor(to, payloadBytes)
  }

  /** @param contexts of traces, if there are any @throws {NotSerializableError} */
  ask(to: To, target: Asked, name: string, payload: unknown, pending: PendingAsk, contexts?: Encoded): void {
    const correlation = this.#open(pending)
    if (contexts === undefined && this.#tellNow(to, target, name, payload, pending, correlation)) return
    const encoded = this.#encode(to, name, payload)
    if (this.#association.isUnreachable) {
      pending.undelivered('unreachable')
      return
    }
    const envelope = askOf(to, name, encoded, correlation, 0, contexts)
    this.#push(new OutgoingMessage(envelope, encoded.end - encoded.start, payload, target, pending))
  }

  /**
   * Passes a client's message on to another node.
   *
   * @param pending the ask behind it; null for a tell
   * @returns false if the message is a dead letter
   * @throws {NotSerializableError}
   */
  sendWithCaller(to: To, target: Asked, message: WithCaller, pending: PendingAsk | null, contexts?: Encoded): boolean {
    const [, name, payload] = message
    const encoded = this.#encode(to, name, message)
    if (pending !== null && this.#association.isUnreachable) {
      pending.undelivered('unreachable')
      return false
    }
    const envelope =
      pending === null
        ? tellOf(to, WITH_CALLER, encoded, marked(contexts))
        : askOf(to, WITH_CALLER, encoded, this.#open(pending), 0, marked(contexts))
    return this.#push(new OutgoingMessage(envelope, encoded.end - encoded.start, payload, target, pending, null, name))
  }

  /** Queues a message once there is room for it, behind earlier offers. @throws {NotSerializableError} */
  offer(to: To, target: Asked, name: string, payload: unknown, offer: PendingOffer): void {
    const encoded = this.#encode(to, name, payload)
    if (this.#association.isDown) return void offer.reject('node-down')
    if (this.#association.isUnreachable) return void offer.reject('unreachable')
    const envelope = [Kind.offer, to, name, encoded] as const
    if (this.#offers === null) {
      this.#offers = new Offers(
        this.#queue,
        this.#remoting.node,
        () => this.#expectsReports,
        () => this.#scheduleFlush(),
      )
      this.#remoting.waitGraph.add(this.#scope.peerUid, this.#offers)
    }
    this.#offers.add(new OutgoingMessage(envelope, encoded.end - encoded.start, payload, target, null), offer)
    this.#flushOrLater()
    this.#association.queuedMore()
  }

  /** @returns the correlation of the ask */
  #open(pending: PendingAsk): number {
    this.#asks ??= new OpenAsks()
    const correlation = this.#asks.add(pending)
    if (pending.isAbortable) this.#passOnAbort(pending, correlation)
    return correlation
  }

  /** An ask that still waits here is left out of its frame instead. */
  #passOnAbort(pending: PendingAsk, correlation: number): void {
    pending.whenAborted(() => {
      const isUnderstood = (this.#association.links.terms.features & Feature.aborts) !== 0
      if (pending.sent && this.#link !== null && isUnderstood) this.answer([Kind.abort, correlation], 0, null)
    })
  }

  /** Finds the ask of an answer. Null if it is unknown. */
  askOf(correlation: number): PendingAsk | null {
    return this.#asks === null ? null : this.#asks.take(correlation)
  }

  /** Handles the notice that an ask only reads. */
  onlyReads(correlation: number): void {
    this.#asks?.onlyReads(correlation)
  }

  /**
   * Writes a message into the next frame, unless it has to be queued. Most are written.
   *
   * @param pending the ask behind it, whose answer will have the number `correlation`; null for a tell
   * @returns whether it was written
   */
  #tellNow(
    to: To,
    target: Asked,
    name: string,
    payload: unknown,
    pending: PendingAsk | null,
    correlation: number,
  ): boolean {
    if (this.log.resends !== 0) return false
    return this.#wrote(this.#nextFrame.tell(to, target, name, payload, pending, correlation))
  }

  /** Messages of the runtime do not depend on the message size that a peer accepts. */
  #encode(to: To, name: string, payload: unknown): Encoded {
    const { messageBytes } = typeof to === 'string' ? DIALECT : this.#association.links.terms
    const encoded = encodePayload(this.#remoting.cbor, payload, name, this.#scope.note, messageBytes)
    if (this.#remoting.settings.role === 'client') checkOfClient(encoded, name)
    return encoded
  }

  /** @returns false if the message is a dead letter */
  #push(message: OutgoingMessage): boolean {
    const { isDown } = this.#association
    const isNext = this.#offers === null || this.#offers.precede(message.to)
    if (!isNext) this.#scheduleFlush()
    const isQueued = !isDown && isNext && this.#queue.push(message)
    if (isQueued) this.#flushOrLater()
    else this.#association.undelivered(isDown ? 'node-down' : 'outbound-full', message)
    if (!isDown) this.#association.queuedMore()
    return isQueued
  }

  // Answers

  /** Writes an answer into the next frame. @returns false if it has to be encoded and given to `answer` */
  answerNow(correlation: number, value: unknown, question: Question): boolean {
    return this.log.resends === 0 && this.#wrote(this.#nextFrame.reply(correlation, value, question))
  }

  answer(envelope: Answer | OnlyReads | Abort, sizeBytes: number, question: Question | null): void {
    this.#queue.pushAnswer(envelope, sizeBytes, question)
    if (this.#queue.backlog.answersOverflow) this.#association.answersOverflow()
    else this.#flushOrLater()
  }

  // System messages

  /** Queues a system message before all user messages. */
  pushSystem(envelope: Envelope, payloadBytes = 0): void {
    this.#queue.pushSystem(envelope, payloadBytes)
    this.#pushedSystem()
  }

  /** Queues a notice behind all earlier messages to the watching actor `by`. */
  pushNotice(envelope: SystemEnvelope, by: number): void {
    if (by === 0) this.#offers?.precedeAll()
    else this.#offers?.precede(by)
    this.#queue.pushNotice(envelope, by)
    this.#pushedSystem()
  }

  #pushedSystem(): void {
    const waiting = this.#queue.systemMessages + this.log.resends
    // A peer that accepts nothing would fill the memory of this node.
    if (waiting > MAX_BACKLOG) this.#association.fellBehind(waiting)
    else this.#flushOrLater()
  }

  /** Acknowledges a system message with the next frame, or in a frame of its own after a while. */
  acknowledge(): void {
    if (this.log.isUrgent) this.#scheduleFlush()
    this.#acknowledging ??= this.#remoting.node.timers.after(ACKNOWLEDGE_MS, () => {
      this.#acknowledging = null
      if (!this.log.isDue || this.#link === null) return
      if (this.#link.isFull) this.acknowledge()
      else this.#send([])
    })
  }

  /** Handles a credit of the peer. @throws {MalformedFrameError} for more than was used */
  credit(to: number, messages: number, payloadBytes: number): void {
    this.#queue.lanes.credit(to, messages, payloadBytes)
    this.#offers?.credited(to)
    this.#scheduleFlush()
  }

  /** Handles a report of room. @throws {MalformedFrameError} */
  room(to: number, arrived: number, waiting: number, capacity: number): void {
    this.#offers?.reported(to, arrived, waiting, capacity)
    this.#scheduleFlush()
  }

  /** Handles a report of waits. */
  waits(uids: string): void {
    const { waitGraph, node } = this.#remoting
    if (this.#exchangesWaits) waitGraph.reported(this.#scope.peerUid, uids.split('\n', MAX_WAITS), node.timers.nowMs())
  }

  /** Tells the peer, which waits for a blocked actor here, whom this node waits for. @returns whether that includes the peer */
  probeCycle(): boolean {
    const awaited = this.#remoting.waitGraph.awaited(this.#remoting.node.timers.nowMs())
    if (awaited.size > 0 && this.#exchangesWaits && this.#link?.isFull === false)
      this.#send([[Kind.waits, [...awaited].slice(0, MAX_WAITS).join('\n')]])
    return awaited.has(this.#scope.peerUid)
  }

  get #exchangesWaits(): boolean {
    return this.#link?.has(Feature.waitReports) === true
  }

  /** Sends credit soon. */
  creditDue(): void {
    this.#scheduleFlush()
  }

  // The link

  /** A link is open, and takes the waiting messages. @param portions how much is sent at once */
  open(link: OpenLink, terms: LinkTerms, portions: Portions): void {
    this.#link = link
    this.#setPortions(link, link.meter?.portions ?? portions)
    this.#expectsReports = (terms.features & Feature.roomReports) !== 0
    this.#credit.connected(terms.epoch === 1, this.#expectsReports)
    this.#offers?.admit()
    this.#scheduleFlush()
  }

  #setPortions(link: OpenLink, portions: Portions): void {
    this.#portions = portions
    this.#nextFrame.opened(link, this.#association.links.terms, portions)
    this.#queue.setPortions(portions)
  }

  /** The meter of the link has a new measurement, and perhaps room for chunks. */
  measured(): void {
    this.#followMeter()
    if (this.#queue.hasChunks) this.#scheduleFlush()
  }

  #followMeter(): void {
    const portions = this.#link?.meter?.portions ?? this.#portions
    if (portions !== this.#portions) this.#setPortions(this.#link!, portions)
  }

  /** The link has room again. */
  drained(): void {
    this.#flush()
  }

  /** Called at each heartbeat. */
  beat(): void {
    if (this.log.beat()) this.#association.fellBehind(this.log.kept)
  }

  /** The link is lost. @returns the incomplete messages */
  linkLost(): Lost {
    this.#nextFrame.linkLost()
    this.#link = null
    this.#acknowledging?.cancel()
    this.#acknowledging = null
    this.log.linkLost()
    this.#credit.disconnected()
    return this.#queue.disconnected()
  }

  /** The link has broken. Offers to an actor of unknown capacity are queued like tells, until the next link opens. */
  outage(): void {
    this.#expectsReports = false
  }

  /** Fails sent asks when their link is lost. Callers need not wait for the deadline, and can try another target. */
  abandonAsks(): void {
    this.#asks?.abandonSent('link-lost')
  }

  /** @see OpenAsks.failUnreceived */
  failUnreceived(lastAsk: number): void {
    this.#asks?.failUnreceived(lastAsk)
  }

  /** An attempt to connect has failed: asks and offers fail, and tells wait. */
  unreachable(): void {
    for (const message of this.#queue.takeAsks()) this.#association.undelivered('unreachable', message)
    this.outage()
    this.#offers?.unreachable()
  }

  /** This node is about to stop. Sends all waiting messages, also to slow actors, if the peer agrees to that. */
  finish(): void {
    this.#offers?.precedeAll()
    if (this.#link?.has(Feature.finishing) !== true) return void this.#scheduleFlush()
    this.pushSystem([Kind.finishing])
    this.#queue.lanes.ignoreCredit()
    this.pushNotice([Kind.finishing], 0)
  }

  /** Whether the peer has received all that waited at {@link finish}, as far as it reports that. */
  get hasFinished(): boolean {
    const queue = this.#queue
    return queue.isIdle && queue.backlog.messages + queue.systemMessages + this.log.kept === 0
  }

  /** Sends a goodbye, behind all that can be sent. */
  leave(): void {
    this.#offers?.precedeAll()
    this.#isLeaving = true
    this.#link?.unblock()
    this.#flush()
    if (!this.#isLeaving) return
    this.#isLeaving = false
    // The peer ignores the messages behind a goodbye.
    for (const message of this.#queue.takeAll()) this.#association.undelivered('node-down', message)
    this.#link?.unblock()
    this.#send([[Kind.bye]])
  }

  /**
   * Sends the answers that wait for the end of the iteration, because this node closes the link before that. A full link takes none.
   *
   * @param lastAsk follows them in a second goodbye; null if the peer has returned the first
   */
  beforeClose(lastAsk: number | null): void {
    this.#flush()
    if (lastAsk !== null) this.#send([[Kind.bye, lastAsk]])
  }

  /** This run of the peer is over, and nothing more is sent. */
  end(reason: 'node-down' | 'unreachable'): void {
    this.#credit.close()
    if (this.#offers !== null) this.#remoting.waitGraph.delete(this.#scope.peerUid)
    this.#offers?.rejectAll(reason)
    for (const message of this.#queue.takeAll()) this.#association.undelivered(reason, message)
  }

  // Frames

  /** @param isDone whether a message was written into the next frame @returns the same */
  #wrote(isDone: boolean): boolean {
    if (!isDone) return false
    if (this.#nextFrame.sizeBytes >= this.#portions.batchBytes) this.#flush()
    else this.#scheduleFlush()
    return true
  }

  #flushOrLater(): void {
    if (this.#queue.hasBatch && this.#link?.isFull === false) this.#flush()
    else this.#scheduleFlush()
  }

  /** Sends the messages of this callback together, at its end or with those of later callbacks. */
  #scheduleFlush(): void {
    if (this.#link === null) return void this.#association.want()
    if (this.#isFlushing || this.#link.isFull) return
    this.#isFlushing = true
    this.#remoting.node.runtime.scheduler.defer(this.#flushAtEnd)
  }

  readonly #flushAtEnd = (): void => {
    this.#isFlushing = false
    if (!this.coalescer.holds(this.#nextFrame.messages > 1)) this.#flush()
  }

  #flush(): void {
    while (this.#link?.isFull === false) {
      // Messages of the lost link were sent before the waiting ones.
      if (this.log.resends > 0) this.#send(this.log.takeResends())
      else if (!this.#nextFrame.isEmpty || this.#queue.hasWhole || this.#hasChunk || this.#credit.isUrgent)
        this.#sendNext()
      else if (this.log.isUrgent) this.#send([])
      else return
    }
  }

  /** Whether a chunk can be sent now. A node that leaves waits for no receipts. */
  get #hasChunk(): boolean {
    return this.#queue.hasChunks && (this.#isLeaving || this.#link!.takesChunk)
  }

  #sendNext(): void {
    const link = this.#link!
    const batch = this.#credit.take()
    const wasIdle = this.#queue.isIdle
    if (!wasIdle) this.#queue.takeBatch(batch, this.#nextFrame.sizeBytes)
    const hasChunk = !wasIdle && this.#hasChunk
    if (hasChunk) {
      link.beforeChunk()
      this.#followMeter()
      this.#queue.takeChunk(batch)
    }
    if (!wasIdle) this.#offers?.sent()
    if (this.#isLeaving && this.#queue.isIdle) {
      batch.push([Kind.bye])
      this.#isLeaving = false
    }
    if (batch.length > 0 || !this.#nextFrame.isEmpty) this.#send(batch)
    if (hasChunk) link.afterChunk()
  }

  #send(batch: Envelope[]): void {
    const link = this.#link
    if (link === null) return
    this.log.send(batch)
    const acknowledged = this.log.takeAcknowledgement()
    if (this.#nextFrame.send(batch, acknowledged) || this.#link !== link) return
    link.send(encodeBatch(batch, link.names.sent, acknowledged, link.isSure))
  }
}
