import { Block } from '../../codec/block.ts'
import type { Encoded } from '../../codec/encoded.ts'
import { MalformedFrameError } from '../../host/errors.ts'
import type { Deadline, TimerQueue } from '../../host/timer-queue.ts'
import { Ring } from '../../kernel/dispatch/ring.ts'
import { type Envelope, Kind, MAX_MESSAGE_BYTES, payloadOf, withPayload } from '../wire/envelopes.ts'
import type { Lanes } from './lanes.ts'
import { type Backlog, type Large, OutgoingMessage } from './messages.ts'

/** Maximum of large messages that are sent at a time. Each has a stream number. More wait. */
const STREAMS = 4

/** A large message that was sent in part. */
class Stream {
  readonly item: Large
  readonly payload: Encoded
  at: number

  constructor(item: Large) {
    this.item = item
    // Only messages with a payload are large.
    this.payload = payloadOf(item.envelope)!
    this.at = this.payload.start
  }
}

/**
 * Sends large messages and answers to one peer in pieces. Those under way take turns, and other messages go in between. A large
 * message delays only later ones to the same actor. Chunks are at most 256 KiB, and up to four messages are interleaved.
 */
export class ChunkSender {
  readonly #lanes: Lanes
  readonly #backlog: Backlog
  readonly #waiting = new Ring<Large>()
  readonly #streams = new Array<Stream | null>(STREAMS).fill(null)
  #open = 0
  #turn = 0

  constructor(lanes: Lanes, backlog: Backlog) {
    this.#lanes = lanes
    this.#backlog = backlog
  }

  /** Nothing is being sent, and nothing waits. */
  get isIdle(): boolean {
    return this.#open === 0 && this.#waiting.size === 0
  }

  add(item: Large): void {
    if (item instanceof OutgoingMessage) {
      item.lane!.isBusy = true
      this.#lanes.holds(item.lane!)
    }
    this.#waiting.push(item)
  }

  /**
   * Adds the next piece to a batch.
   *
   * @param pieceBytes size of a piece
   * @param onBegun called before the first piece of a message, or for one whose asker has given up
   * @returns the message, if it is complete
   */
  take(batch: Envelope[], pieceBytes: number, onBegun: (item: Large, isWanted: boolean) => void): Large | null {
    this.#turn = (this.#turn + 1) % STREAMS
    for (let tried = 0; this.#streams[this.#turn] === null && tried < STREAMS; tried++) {
      if (this.#waiting.size > 0) {
        const next = this.#waiting.shift()!
        const isWanted = !(next instanceof OutgoingMessage && next.pending?.settled)
        // From here on it takes no room in the queue.
        onBegun(next, isWanted)
        this.#backlog.keep(next)
        if (!isWanted) return this.#done(next)
        this.#streams[this.#turn] = new Stream(next)
        this.#open++
      } else this.#turn = (this.#turn + 1) % STREAMS
    }
    const stream = this.#streams[this.#turn]
    if (stream === undefined || stream === null) return null
    const { item, payload, at } = stream
    if (payload.end - at <= pieceBytes) {
      // Pieces may have grown while the message waited, so that one holds all of it.
      if (at > payload.start) batch.push([Kind.join, this.#turn])
      batch.push(withPayload(item.leaving(), { ...payload, start: at }))
      this.#end(this.#turn)
      return this.#done(item)
    }
    stream.at = at + pieceBytes
    const piece = { bytes: payload.bytes, start: at, end: stream.at }
    batch.push([Kind.chunk, this.#turn, payload.end - payload.start, at - payload.start, piece])
    return null
  }

  /** Ends incomplete messages, by default all. Waiting ones stay. @returns the ended ones */
  abort(isEnded: (item: Large) => boolean = () => true): Large[] {
    const aborted: Large[] = []
    for (const [number, stream] of this.#streams.entries()) {
      if (stream === null || !isEnded(stream.item)) continue
      this.#end(number)
      aborted.push(this.#done(stream.item))
    }
    return aborted
  }

  /** Removes waiting messages. */
  drop(isWanted: (item: Large) => boolean): Large[] {
    const dropped = this.#waiting.takeOut(isWanted)
    for (const item of dropped) this.#release(item)
    return dropped
  }

  #end(number: number): void {
    this.#streams[number] = null
    this.#open--
  }

  #done(item: Large): Large {
    this.#backlog.letGo(item)
    this.#release(item)
    return item
  }

  /** Lets later messages to the same actor continue. */
  #release(item: Large): void {
    if (!(item instanceof OutgoingMessage)) return
    const lane = item.lane!
    lane.isBusy = false
    this.#lanes.changed(lane)
  }
}

/** A message without a new piece for this long closes its link, in ms. An honest peer sends whenever it may. */
const IDLE_MS = 30_000
const FIRST_BYTES = 256 * 1024
/** How much larger each next buffer of a payload is: each is garbage that the one before has become. */
const GROWTH = 4

/** An incomplete payload. */
class Partial {
  readonly totalBytes: number
  #bytes: Uint8Array
  length = 0
  lastMs = 0

  constructor(totalBytes: number) {
    this.totalBytes = totalBytes
    this.#bytes = this.#bufferFor(0)
  }

  /** Size of its buffer: more than has arrived, and at most four times as much. */
  get heldBytes(): number {
    return this.#bytes.length
  }

  /** Adds a piece. The buffer grows with the received bytes, not with the announced length. */
  add({ bytes, start, end }: Encoded): void {
    const length = this.length + end - start
    if (length > this.#bytes.length) {
      const grown = this.#bufferFor(length)
      grown.set(this.#bytes.subarray(0, this.length))
      this.#bytes = grown
    }
    this.#bytes.set(bytes.subarray(start, end), this.length)
    this.length = length
  }

  /** The sizes count down from the total. Otherwise 1 MiB with a small header would be copied once more, for its last bytes. */
  #bufferFor(length: number): Uint8Array {
    let size = this.totalBytes
    while (size > Math.max(FIRST_BYTES, GROWTH * length)) size = Math.ceil(size / GROWTH)
    return new Block(size).bytes
  }

  get whole(): Encoded {
    return { bytes: this.#bytes, start: 0, end: this.totalBytes }
  }
}

/**
 * Joins the pieces of large payloads of one connection. It holds at most 4 payloads of 16 MiB, and only what has
 * arrived of them. A peer that sends wrong pieces loses its link.
 */
export class Reassembly {
  readonly #timers: TimerQueue
  readonly #mostBytes: number
  readonly #onStuck: (why: string) => void
  readonly #streams: (Partial | null)[] = new Array<Partial | null>(STREAMS).fill(null)
  /** The pieces for the payload of the next envelope. */
  #joining: Partial | null = null
  #check: Deadline | null = null

  /**
   * @param onStuck called for a message without new pieces
   * @param mostBytes the largest message that is accepted
   */
  constructor(timers: TimerQueue, onStuck: (why: string) => void, mostBytes: number = MAX_MESSAGE_BYTES) {
    this.#timers = timers
    this.#mostBytes = mostBytes
    this.#onStuck = onStuck
  }

  /** Memory of the received pieces, in bytes. */
  get heldBytes(): number {
    let bytes = 0
    for (const stream of this.#streams) if (stream !== null) bytes += stream.heldBytes
    return bytes
  }

  /**
   * Handles one envelope after the other.
   *
   * @returns the envelope with its complete payload; null for a piece of one
   * @throws {MalformedFrameError} for wrong pieces
   */
  whole(envelope: Envelope): Envelope | null {
    if (this.#joining !== null) return this.#joined(this.#joining, envelope)
    if (envelope[0] === Kind.chunk) {
      this.#add(envelope[1], envelope[2], envelope[3], envelope[4])
      return null
    }
    if (envelope[0] !== Kind.join) return envelope
    this.#joining = this.#streams[envelope[1]] ?? null
    if (this.#joining === null)
      throw new MalformedFrameError(`received the last chunk of message ${envelope[1]}, but none of its earlier chunks`)
    this.#streams[envelope[1]] = null
    return null
  }

  /** @throws {MalformedFrameError} if an announced end of a message is missing */
  frameEnds(): void {
    if (this.#joining !== null)
      throw new MalformedFrameError('the frame is truncated: the final chunk of a message is missing')
  }

  /** The connection is over. Incomplete messages are dropped. */
  close(): void {
    this.#streams.fill(null)
    this.#joining = null
    this.#check?.cancel()
    this.#check = null
  }

  #add(number: number, totalBytes: number, offset: number, piece: Encoded): void {
    const known = this.#streams[number]
    if (known === undefined)
      throw new MalformedFrameError(
        `received a chunk for stream ${number}, but streams are numbered 0 to ${STREAMS - 1}`,
      )
    if (!Number.isInteger(totalBytes) || totalBytes < 1 || totalBytes > this.#mostBytes)
      throw new MalformedFrameError(
        `a message declares ${totalBytes} bytes, but its size must be 1 to ${this.#mostBytes} bytes`,
      )
    const stream = known ?? new Partial(totalBytes)
    if (totalBytes !== stream.totalBytes)
      throw new MalformedFrameError(
        `the declared size of a message changed from ${stream.totalBytes} to ${totalBytes} bytes`,
      )
    if (offset !== stream.length)
      throw new MalformedFrameError(`received a chunk at offset ${offset} instead of ${stream.length}`)
    const length = piece.end - piece.start
    // The last piece comes with the envelope.
    if (length === 0 || offset + length >= totalBytes)
      throw new MalformedFrameError(
        `a chunk of ${length} bytes at offset ${offset} does not fit a message of ${totalBytes} bytes`,
      )
    stream.add(piece)
    stream.lastMs = this.#timers.nowMs()
    this.#streams[number] = stream
    this.#check ??= this.#timers.after(IDLE_MS, () => this.#look())
  }

  #joined(stream: Partial, envelope: Envelope): Envelope {
    this.#joining = null
    const last = payloadOf(envelope)
    if (last === null) throw new MalformedFrameError('the last chunk of a message has no payload')
    const length = last.end - last.start
    if (stream.length + length !== stream.totalBytes)
      throw new MalformedFrameError(
        `a message declared ${stream.totalBytes} bytes, but ${stream.length + length} arrived`,
      )
    stream.add(last)
    return withPayload(envelope, stream.whole)
  }

  #look(): void {
    this.#check = null
    const open = this.#streams.filter((stream) => stream !== null)
    if (open.length === 0) return
    const firstMs = Math.min(...open.map(({ lastMs }) => lastMs))
    const leftMs = firstMs + IDLE_MS - this.#timers.nowMs()
    if (leftMs <= 0) this.#onStuck(`an incomplete message received no data for ${IDLE_MS} ms`)
    else this.#check = this.#timers.after(leftMs, () => this.#look())
  }
}
