import { type Encoded, isShared } from '../../codec/encoded.ts'
import { NOT_ENCODED } from '../../codec/fast-encode.ts'
import type { RefEncoder } from '../../codec/forms.ts'
import { FEW_NUMBERS_BYTES } from '../../codec/well-formed.ts'
import type { Asked, PendingAsk } from '../../kernel/ask/pending-ask.ts'
import type { RemotingContext } from '../context.ts'
import type { Connection } from '../handshake/connection.ts'
import type { LinkTerms } from '../handshake/greeting.ts'
import type { OpenLink } from '../peers/link.ts'
import type { Portions } from '../wire/dialect.ts'
import { type Envelope, Kind, payloadOf, type SentNames, type To } from '../wire/envelopes.ts'
import { decodeBatch } from '../wire/read.ts'
import { FrameWriter, writeBatch } from '../wire/write.ts'
import { type MessageEnvelope, OutgoingAnswer, OutgoingMessage, type Question } from './messages.ts'
import type { SendQueue } from './send-queue.ts'
import type { WaitGraph } from './wait-graph.ts'

export interface OutboundContext extends RemotingContext {
  readonly openFrames: OpenFrames
  readonly waitGraph: WaitGraph
}

/** Size of the longest name with a number, as `encodePayload` counts it. */
const MAX_NAME_BYTES = 3 * 64

/**
 * Writes messages into the next frame at once, past the queue of the peer. The frame is sent before all queued
 * messages. Most messages go this way.
 */
export class NextFrame {
  readonly #remoting: OutboundContext
  readonly #queue: SendQueue
  /** Makes the content of refs for the peer. */
  readonly #refs: RefEncoder
  #link: OpenLink | null = null
  /** Maximum size of a payload. */
  #mostBytes = 0
  /** The next frame. Null while it is empty. */
  #open: OpenFrame | null = null

  constructor(remoting: OutboundContext, queue: SendQueue, refs: RefEncoder) {
    this.#remoting = remoting
    this.#queue = queue
    this.#refs = refs
  }

  opened(link: OpenLink, terms: LinkTerms, { wholeBytes }: Portions): void {
    this.#link = link
    // A larger payload of a client is checked before it is queued.
    const uncheckedBytes = this.#remoting.settings.role === 'client' ? FEW_NUMBERS_BYTES : wholeBytes
    this.#mostBytes = Math.min(wholeBytes, uncheckedBytes, terms.messageBytes - MAX_NAME_BYTES)
  }

  /** The link is lost: the messages of the next frame are queued before all others. */
  linkLost(): void {
    const link = this.#link
    const open = this.#open
    this.#link = null
    this.#open = null
    if (link === null || open === null) return
    const { cbor, refTo, openFrames } = this.#remoting
    this.#queue.requeue(open.takeBack(link.names.sent, (payload) => cbor.decodePart(payload, refTo)))
    openFrames.giveBack(open)
  }

  /** Size of the next frame so far. */
  get sizeBytes(): number {
    return this.#open === null ? 0 : this.#open.frame.sizeBytes
  }

  /** The messages and answers in the next frame. */
  get messages(): number {
    return this.#open === null ? 0 : this.#open.messages
  }

  /** Whether the next frame is empty. */
  get isEmpty(): boolean {
    return this.#open === null
  }

  /**
   * Writes a message, unless it has to be queued.
   *
   * @param pending the ask behind it, whose answer will have the number `correlation`; null for a tell
   * @returns whether it was written
   */
  tell(
    to: To,
    target: Asked,
    name: string,
    payload: unknown,
    pending: PendingAsk | null,
    correlation: number,
  ): boolean {
    // Paths have no number.
    if (this.#link === null || !isUint32(to) || !isUint32(correlation) || isShared(payload)) return false
    const lane = this.#queue.freeLane(to)
    const batch = lane === null ? null : this.#next()
    if (lane === null || batch === null) return false
    const number = this.#link.names.sent.numberOf(name)
    const sizeBytes =
      number < 0 ? number : batch.tell(to, target, number, payload, this.#mostBytes, pending, correlation)
    if (sizeBytes >= 0) this.#queue.countSent(lane, sizeBytes)
    return this.#wrote(batch, sizeBytes >= 0)
  }

  /** Counts a message for a frame of its own, unless it has to be queued. @returns whether it may be sent */
  admits(to: number, payloadBytes: number): boolean {
    if (this.#link?.isFull !== false || this.#open !== null || payloadBytes > this.#mostBytes) return false
    const lane = this.#queue.freeLane(to)
    if (lane !== null) this.#queue.countSent(lane, payloadBytes)
    return lane !== null
  }

  /** Writes an answer, unless it has to be queued. @returns whether it was written */
  reply(correlation: number, value: unknown, question: Question): boolean {
    const batch = isUint32(correlation) && this.#queue.isClear ? this.#next() : null
    return batch !== null && this.#wrote(batch, batch.reply(correlation, value, this.#mostBytes, question))
  }

  /**
   * Sends the next frame, with more envelopes if there is room.
   *
   * @returns false if there was none: they are still to be sent
   */
  send(envelopes: readonly Envelope[], acknowledged: number): boolean {
    const link = this.#link!
    // The memory of earlier frames is written again. A new block for each piece of a large message would keep the collector busy.
    const open = this.#open ?? this.#remoting.openFrames.take(link.connection, this.#refs)
    if (open === null) return false
    this.#open = null
    const isWhole = writeBatch(open.frame, envelopes, link.names.sent)
    const frame = open.close(acknowledged, link.isSure)
    this.#remoting.openFrames.giveBack(open)
    link.send(frame)
    return isWhole
  }

  /** @returns null if no frame can be begun */
  #next(): OpenFrame | null {
    const link = this.#link
    if (link === null || link.isFull) return null
    return this.#open ?? this.#remoting.openFrames.take(link.connection, this.#refs)
  }

  /** @param isDone whether a message was written @returns the same */
  #wrote(batch: OpenFrame, isDone: boolean): boolean {
    if (isDone) this.#open = batch
    else if (this.#open !== batch) this.#remoting.openFrames.giveBack(batch)
    return isDone
  }
}

function isUint32(value: To): value is number {
  return (value as number) >>> 0 === value
}

/** Maximum of frames that are being written. Messages to further peers are queued. */
const MAX_OPEN = 8

/** The connection of a frame. It tells when all frames have left, so that their memory may be written again. */
type Way = Pick<Connection, 'hasReleased'>

/** Consecutive messages to one actor. */
interface Run {
  readonly target: Asked
  messages: number
}

/** An ask in the frame. */
interface Ask {
  readonly pending: PendingAsk
  /** Offset of the time that is left for its answer. */
  readonly leftMsAt: number
}

/**
 * A frame that messages are written into as they are sent. Nothing else is kept of them; if the frame is never sent, it
 * is decoded again. This saves an envelope and a queue for each message. It matters most for a lone ask, whose process
 * has just woken up with cold caches.
 */
export class OpenFrame {
  readonly frame: FrameWriter = new FrameWriter()
  messages = 0
  readonly #runs: Run[] = []
  #last: Run | null = null
  #asks: Ask[] = []
  /** The asks behind the answers in the frame. */
  #questions: Question[] = []
  /** The memory that successive frames are written into. */
  #block = this.frame.block
  /** The link of all frames in that memory. Null if there were several, as nobody knows when all have left. */
  #linkOfBlock: Way | null = null
  /** The link of the last frame. */
  #link: Way | null = null

  /** Begins a frame for a link. @param refs makes the content of refs; null to write none */
  takenFor(link: Way, refs: RefEncoder | null): void {
    this.frame.refs = refs
    if (this.frame.block !== this.#block) {
      // The last frame has begun a new block, and is the only one in it.
      this.#block = this.frame.block
      this.#linkOfBlock = this.#link
    }
    if (this.#linkOfBlock?.hasReleased) {
      this.frame.rewind()
      this.#linkOfBlock = link
    } else if (this.#linkOfBlock !== link) this.#linkOfBlock = null
    this.#link = link
  }

  /**
   * Writes a message.
   *
   * @param name number of its name
   * @param mostBytes maximum size of its payload
   * @param pending the ask behind it; null for a tell
   * @param correlation the number of its answer
   * @returns the size of its payload; less than 0 if it has to be queued
   */
  tell(
    to: number,
    target: Asked,
    name: number,
    payload: unknown,
    mostBytes: number,
    pending: PendingAsk | null = null,
    correlation = 0,
  ): number {
    const { frame } = this
    const leftMs = pending === null ? 0 : Math.floor(pending.remainingMs() ?? 0)
    if (leftMs >>> 0 !== leftMs) return NOT_ENCODED
    const kind = pending === null ? Kind.tell : Kind.ask
    const sizeBytes = frame.message(kind === Kind.tell ? 4 : 6, kind, to, name, payload, mostBytes)
    if (sizeBytes < 0) return sizeBytes
    if (pending !== null) {
      frame.number(correlation)
      this.#asks.push({ pending, leftMsAt: frame.number(leftMs) })
    }
    this.messages++
    const last = this.#last
    if (last !== null && last.target === target) last.messages++
    else {
      this.#last = { target, messages: 1 }
      this.#runs.push(this.#last)
    }
    return sizeBytes
  }

  /** Writes the answer to `question`. @returns false if it has to be queued */
  reply(correlation: number, value: unknown, mostBytes: number, question: Question): boolean {
    if (this.frame.message(3, Kind.reply, correlation, -1, value, mostBytes) < 0) return false
    this.messages++
    this.#questions.push(question)
    return true
  }

  /** Completes the frame, which must be sent next. */
  close(acknowledged: number, isSure = false): Uint8Array {
    for (const { pending, leftMsAt } of this.#asks) {
      // The asker has given up. Without time left the message is not handled.
      if (pending.settled) this.frame.clearNumber(leftMsAt)
      else pending.markSent()
    }
    this.#forget()
    return this.frame.close(acknowledged, isSure)
  }

  /**
   * Decodes the messages of a frame whose link is lost.
   *
   * @param names names of that link
   * @param decode decodes a payload
   */
  takeBack(names: SentNames, decode: (payload: Encoded) => unknown): (OutgoingMessage | OutgoingAnswer)[] {
    const targets = this.#runs.flatMap(({ target, messages }) => new Array<Asked>(messages).fill(target))
    const frame = this.frame.close(0, false)
    this.frame.leaveBlock()
    const items = decodeBatch(frame, names.mirrored()).map((envelope) => {
      const encoded = payloadOf(envelope)!
      const sizeBytes = encoded.end - encoded.start
      if (envelope[0] === Kind.reply) return new OutgoingAnswer(envelope, sizeBytes, this.#questions.shift()!)
      const pending = envelope[0] === Kind.ask ? this.#asks.shift()!.pending : null
      const payload = decode(encoded)
      return new OutgoingMessage(envelope as MessageEnvelope, sizeBytes, payload, targets.shift()!, pending)
    })
    this.#forget()
    return items
  }

  #forget(): void {
    this.messages = 0
    this.#last = null
    if (this.#runs.length > 0) this.#runs.length = 0
    if (this.#asks.length > 0) this.#asks = []
    if (this.#questions.length > 0) this.#questions = []
  }
}

/** The frames of one node that are being written. One for each peer would take too much memory. */
export class OpenFrames {
  readonly #free: OpenFrame[] = []
  #made = 0

  /** @returns null if the maximum is reached */
  take(link: Way, refs: RefEncoder | null): OpenFrame | null {
    const batch = this.#free.pop() ?? this.#another()
    if (batch !== null) batch.takenFor(link, refs)
    return batch
  }

  /** Returns an empty frame. It may be returned twice, because a getter in a payload may have sent it. */
  giveBack(batch: OpenFrame): void {
    if (!this.#free.includes(batch)) this.#free.push(batch)
  }

  #another(): OpenFrame | null {
    if (this.#made === MAX_OPEN) return null
    this.#made++
    return new OpenFrame()
  }
}
