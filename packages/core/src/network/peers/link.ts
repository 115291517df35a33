import { MalformedFrameError } from '../../host/errors.ts'
import type { Connection } from '../handshake/connection.ts'
import type { LinkNumber, LinkTerms } from '../handshake/greeting.ts'
import type { AnswerRoute } from '../inbound/answers.ts'
import { Reassembly } from '../outbound/chunks.ts'
import type { Remoting } from '../remoting.ts'
import { DIALECT, Feature } from '../wire/dialect.ts'
import { type Envelope, Kind, LinkNames, SentNames } from '../wire/envelopes.ts'
import { encodeBatch } from '../wire/write.ts'
import type { Association } from './association.ts'
import { Heartbeat, type Pulse, SilenceWatch } from './heartbeat.ts'
import { LinkMeter } from './link-meter.ts'

/** Encoded once: heartbeats acknowledge nothing. */
const PING: Uint8Array = encodeBatch([[Kind.ping]], new SentNames())
const PONG: Uint8Array = encodeBatch([[Kind.pong]], new SentNames())
const PROBE: Uint8Array = encodeBatch([[Kind.probe]], new SentNames())
/** A frame of this size shows whether a link is narrow. */
const MEASURED_BYTES = 16 * 1024

/** The open link of an association, and what ends with it. */
export class OpenLink implements Pulse {
  readonly connection: Connection
  /** Sends the answers to asks of this link. Null before the first one. */
  route: AnswerRoute | null = null
  /** False once either side has ended it. */
  isOpen = true
  /** When the link was lost, for reports. */
  endedMs = 0
  /** Whether messages wait, because this side has proposed to close the link. */
  isHeld = false
  /** The number of received frames, and the number of the latest sent frame that was more than a heartbeat. Frames count from 1. */
  receivedFrames = 0
  lastMessageFrame = 0
  /** The highest correlation of the received asks. */
  lastAsk = 0
  readonly names: LinkNames
  /** Whether frames have no checksum. */
  readonly isSure: boolean
  /** Null if the peer sends no receipts. */
  readonly meter: LinkMeter | null
  readonly #features: number
  readonly #mostBytes: number
  readonly #association: Association
  /** Joins the pieces of large messages. Null before the first one. */
  #reassembly: Reassembly | null = null
  /** Null while nobody waits for silence. */
  #silence: SilenceWatch | null = null
  readonly #heartbeat: Heartbeat
  readonly #remoting: Remoting
  #isFull = false
  /** The latest frame with messages at the last heartbeat. */
  #beatFrame = 0
  #sentFrames = 0
  #sentBytes = 0
  /** Bytes sent before the last heartbeat, and those of them that were still buffered at the next one. */
  #beatBytes = 0
  #lateBytes = 0
  /** The frame that is being read has a ping. */
  #isAsked = false
  /** When the last ping was answered on a full link. */
  #answeredMs = Number.NEGATIVE_INFINITY

  /**
   * @param features the common features of both sides
   * @param mostBytes the largest message that this side accepts
   */
  constructor(
    remoting: Remoting,
    association: Association,
    connection: Connection,
    features: number,
    mostBytes: number,
  ) {
    this.#remoting = remoting
    this.#association = association
    this.connection = connection
    this.names = new LinkNames()
    this.#features = features
    this.isSure = this.has(Feature.sureWires)
    this.meter = this.has(Feature.metering) ? new LinkMeter() : null
    this.#mostBytes = mostBytes
    this.#heartbeat = new Heartbeat(remoting.node, remoting.settings.heartbeatMs, this)
  }

  has(feature: Feature): boolean {
    return (this.#features & feature) !== 0
  }

  get lagMs(): number {
    return this.meter?.lagMs ?? 0
  }

  ping(): void {
    this.#send(PING)
  }

  beat(): void {
    this.#lateBytes = Math.max(0, this.#beatBytes - this.takenBytes)
    this.#beatBytes = this.#sentBytes
    if (this.lastMessageFrame !== this.#beatFrame) this.measure()
    this.#beatFrame = this.lastMessageFrame
    this.#association.beat()
  }

  dead(why: string): void {
    this.#association.closed(this.connection, why)
  }

  get endsWithPeer(): boolean {
    return this.connection.endsWithPeer
  }

  get sentBytes(): number {
    return this.#sentBytes
  }

  get takenBytes(): number {
    return this.#sentBytes - this.connection.bufferedBytes
  }

  get receivedBytes(): number {
    return this.connection.receivedBytes
  }

  /** How long the link has been open. */
  get ageMs(): number {
    return this.#heartbeat.ageMs
  }

  /** The link has too many buffered bytes, or is held. Messages wait until it has drained. */
  get isFull(): boolean {
    return this.#isFull || this.isHeld
  }

  /** Memory of incomplete large messages, and of frames that the peer has not accepted for a heartbeat, in bytes. */
  get heldBytes(): number {
    return this.#lateBytes + (this.#reassembly === null ? 0 : this.#reassembly.heldBytes)
  }

  send(frame: Uint8Array): void {
    this.#send(frame)
    this.lastMessageFrame = this.#sentFrames
    // Also behind an open probe. On a link that lags, one is always open, and its receipt says nothing about later frames.
    if (frame.length >= MEASURED_BYTES && this.meter?.isDue(this.#nowMs) === true) this.#probe(this.meter, frame.length)
  }

  // Measuring

  /** Sends a probe, unless one is under way. */
  measure(): void {
    if (this.meter?.isIdle === true) this.#probe(this.meter, 0)
  }

  /** Whether another chunk may be sent. If not, the association hears of the next receipt. */
  get takesChunk(): boolean {
    return this.meter?.hasRoom(this.#sentBytes) ?? true
  }

  /** Call it before a frame with a chunk. A probe ahead of the first chunk measures the link without a queue. */
  beforeChunk(): void {
    this.meter?.sendsChunk(this.#nowMs)
    this.measure()
  }

  afterChunk(): void {
    if (this.isOpen && this.meter?.needsProbe(this.#sentBytes) === true) this.#probe(this.meter, 0)
  }

  /** A probe has arrived. @throws {MalformedFrameError} on a link without that feature */
  probed(): void {
    if (this.meter === null) throw new MalformedFrameError('unknown envelope kind')
    this.#send(encodeBatch([[Kind.receipt, this.#nowMs]], new SentNames()))
  }

  /** A receipt has arrived. @throws {MalformedFrameError} if no probe waits for it */
  receipt(arrivedMs: number): void {
    if (!Number.isFinite(arrivedMs) || this.meter?.received(this.#nowMs, arrivedMs) !== true)
      throw new MalformedFrameError('received a receipt that answers no probe')
    if (this.meter.isInDoubt) this.measure()
  }

  #probe(meter: LinkMeter, frameBytes: number): void {
    this.#send(PROBE)
    meter.probed(this.#nowMs, this.#sentBytes, frameBytes)
  }

  get #nowMs(): number {
    return this.#remoting.node.runtime.clock.now()
  }

  // Other frames

  /** @see IdleClosing */
  sendIdle(frames: number): void {
    this.#send(encodeBatch([[Kind.idle, frames]], new SentNames()))
  }

  /** A ping has arrived. All pings of a frame get one answer, at its end. */
  asked(): void {
    this.#isAsked = true
  }

  /**
   * Answers a ping. On a full link the answer would wait for too long, so it is sent at once; but not often, because a
   * peer that accepts nothing may send any number of pings.
   */
  #pong(): void {
    this.#isAsked = false
    const nowMs = this.#nowMs
    if (this.#isFull && nowMs - this.#answeredMs < this.#remoting.settings.heartbeatMs / 2) return
    this.#answeredMs = nowMs
    this.#send(PONG)
  }

  heard(frameBytes: number): void {
    const beforeMs = this.lastHeardMs
    this.receivedFrames++
    this.#heartbeat.heard()
    this.#association.sender.coalescer.heard()
    if (this.meter?.heard(this.lastHeardMs, frameBytes, this.lastHeardMs - beforeMs) === true) this.measure()
  }

  get lastHeardMs(): number {
    return this.#heartbeat.lastHeardMs
  }

  get isSilenceWatched(): boolean {
    return this.#silence?.hasListeners === true
  }

  /** @see SilenceWatch.add */
  whenSilent(limitMs: number, listener: () => void): () => void {
    this.#silence ??= new SilenceWatch(this.#remoting.node, this)
    return this.#silence.add(limitMs, listener)
  }

  /**
   * @returns the envelope with its complete payload; null for a piece of one
   * @throws {MalformedFrameError}
   */
  whole(envelope: Envelope): Envelope | null {
    if (this.#reassembly === null) {
      if (envelope[0] !== Kind.chunk && envelope[0] !== Kind.join) return envelope
      this.#reassembly = new Reassembly(this.#remoting.node.timers, (why) => this.dead(why), this.#mostBytes)
    }
    if (envelope[0] === Kind.chunk) this.meter?.carried(this.lastHeardMs, envelope[3] === 0)
    return this.#reassembly.whole(envelope)
  }

  /** @throws {MalformedFrameError} if an announced end of a message is missing */
  frameEnds(): void {
    if (this.#isAsked) this.#pong()
    this.#reassembly?.frameEnds()
  }

  drained(): void {
    this.#isFull = false
    this.#heartbeat.drained()
  }

  /** Lets the last message be sent on a full link. */
  unblock(): void {
    this.isHeld = false
    this.#isFull = false
  }

  end(why: string): void {
    this.isOpen = false
    this.endedMs = this.#nowMs
    this.#heartbeat.cancel()
    this.#silence?.end()
    this.#reassembly?.close()
    this.connection.end('normal', why)
    this.#remoting.tunnels.linkEnded(this)
  }

  #send(frame: Uint8Array): void {
    this.#sentFrames++
    this.#sentBytes += frame.length
    if (this.connection.send(frame)) return
    this.#isFull = true
    this.#heartbeat.full()
  }
}

const NO_LINK: LinkTerms = { ...DIALECT, epoch: 0, dialler: '', features: 0 }

/** The links with one run of another node. Both nodes know the same ones. */
export class LinkHistory {
  #terms: LinkTerms = NO_LINK
  #lastMet: number

  /** @param lastMet number of the last connection before this run was heard of */
  constructor(lastMet: number) {
    this.#lastMet = lastMet
  }

  /** @param connection number of its connection */
  begins(terms: LinkTerms, connection: number): void {
    this.#terms = terms
    this.#lastMet = connection
  }

  /** Number of links so far. */
  get epoch(): number {
    return this.#terms.epoch
  }

  /** Terms of the last link, which may still be open. */
  get terms(): LinkTerms {
    return this.#terms
  }

  /** Number of the last connection that began before this run was met. So the run existed after that. */
  get lastMet(): number {
    return this.#lastMet
  }

  /**
   * Whether the last link is kept instead of another one. Both sides decide alike. It also holds for a lost link,
   * because messages on an older one were sent before.
   */
  prefers({ epoch, dialler }: LinkNumber): boolean {
    const last = this.#terms
    return epoch < last.epoch || (epoch === last.epoch && last.dialler <= dialler)
  }
}
