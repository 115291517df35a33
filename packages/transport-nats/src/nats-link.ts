import type { Msg } from '@nats-io/transport-node'
import type { Cancellable, CloseCode, Link, LinkHandlers, Scheduler } from '@troupe/core'
import { toError } from '@troupe/core/internal/kernel'
import type { Broker } from './broker.ts'
import { decodeEnding, type Ending, encode, encodeEnding, HEADER_BYTES, integerAt, integers, Kind } from './wire.ts'

/** A message of 16 MiB and its envelope. */
const MAX_FRAME_BYTES = 17 * 1024 * 1024
/** Larger chunks would delay the other links, which share the connection. */
const MAX_CHUNK_BYTES = 64 * 1024
/** The cost of a chunk beyond its length: the server also buffers its header and two subjects. */
const OVERHEAD_BYTES = 128
/** `send` returns false when this many bytes wait for credit. */
const HIGH_WATER_BYTES = 256 * 1024
/** Maximum time for which a closing link waits for credit. */
const CLOSE_TIMEOUT_MS = 2_000
const NO_RESPONDERS = 503

/** The transport of a link. */
export interface LinkOwner {
  /** The peer has accepted the link that this side dialled. */
  accepted?(): void
  ended(ending: Ending): void
}

/**
 * One end of a link. NATS delivers the messages of one publisher in order but at most once, so the link numbers them and
 * ends at the first gap. NATS has no backpressure either, so the receiver grants a window and returns credit.
 */
export class NatsLink implements Link {
  readonly peer: string
  readonly releasesFrames = true
  readonly subject: string
  bufferedBytes = 0
  receivedBytes = 0
  readonly #broker: Broker
  readonly #scheduler: Scheduler
  readonly #owner: LinkOwner
  readonly #unsubscribe: () => void
  /** Null until the peer has answered the dial. */
  #peerSubject: string | null = null
  /** Null until the link is opened and the frames in `#held` are delivered. */
  #handlers: LinkHandlers | null = null
  /** Set by `close`, while queued frames still wait for credit. */
  #closing: Ending | null = null
  #closeTimer: Cancellable | null = null
  #ending: Ending | null = null

  /** Frames that wait for credit, from `#head` on. The first `#offset` bytes of that frame are sent. */
  #queue: Uint8Array[] = []
  #head = 0
  #offset = 0
  #sentCount = 0
  /** The cost of sent chunks without credit. It exceeds `#peerWindow` by at most one chunk. */
  #inFlight = 0
  #peerWindow = 0
  #owesDrain = false

  #receivedCount = 0
  /** The chunks of an incomplete frame. */
  #chunks: Uint8Array[] = []
  #chunkBytes = 0
  #held: Uint8Array[] = []
  #window: number
  /** The cost of received chunks that the peer has no credit for yet. */
  #owed = 0
  #allowance = Infinity

  constructor(peer: string, subject: string, window: number, broker: Broker, scheduler: Scheduler, owner: LinkOwner) {
    this.peer = peer
    this.subject = subject
    this.#window = window
    this.#broker = broker
    this.#scheduler = scheduler
    this.#owner = owner
    this.#unsubscribe = broker.subscribe(subject, (message) => this.#receive(message))
  }

  /** Answers a dial. */
  accept(peerSubject: string, peerWindow: number): void {
    this.#peerSubject = peerSubject
    this.#peerWindow = peerWindow
    this.#grant()
  }

  /** Changes this link's share of the node's window. */
  resize(window: number): void {
    if (window === this.#window) return
    this.#window = window
    this.#grant()
  }

  open(handlers: LinkHandlers): void {
    this.#scheduler.defer(() => {
      // A handler may close the link, which replaces `#held`.
      for (let i = 0; i < this.#held.length; i++) this.#call(() => handlers.frame(this.#held[i]!))
      this.#held = []
      this.#handlers = handlers
      if (this.#ending !== null) return handlers.close(this.#ending.code, this.#ending.reason)
      this.#grantIfDue()
      this.#drainIfDue()
    })
  }

  send(frame: Uint8Array): boolean {
    if (this.#isOver) return false
    this.#queue.push(frame)
    this.bufferedBytes += frame.length
    this.#sendQueued()
    if (this.bufferedBytes < HIGH_WATER_BYTES) return true
    this.#owesDrain = true
    return false
  }

  limit(bytes: number | null): void {
    this.#allowance = bytes ?? Infinity
  }

  close(code: CloseCode, reason: string): void {
    this.#held = []
    if (this.#isOver) return
    this.#closing = { code, reason }
    this.#closeTimer = this.#scheduler.after(CLOSE_TIMEOUT_MS, () =>
      this.abort('lost', `the peer accepted no more data before the link closed: ${reason}`),
    )
    this.#sendQueued()
  }

  /** Ends the link immediately, without its queued frames. */
  abort(code: CloseCode, reason: string): void {
    this.#publish(Kind.close, encodeEnding({ code, reason }))
    this.#end({ code, reason })
  }

  get #isOver(): boolean {
    return this.#closing !== null || this.#ending !== null
  }

  #sendQueued(): void {
    while (this.#head < this.#queue.length && this.#inFlight < this.#peerWindow) {
      const frame = this.#queue[this.#head]!
      const maxBytes = Math.min(MAX_CHUNK_BYTES, this.#peerWindow, this.#broker.maxMessageBytes - HEADER_BYTES)
      const chunk = frame.subarray(this.#offset, this.#offset + Math.max(1, maxBytes))
      const isLast = this.#offset + chunk.length === frame.length
      this.#publish(isLast ? Kind.last : Kind.chunk, chunk)
      this.#inFlight += chunk.length + OVERHEAD_BYTES
      this.bufferedBytes -= chunk.length
      this.#offset = isLast ? 0 : this.#offset + chunk.length
      if (isLast) this.#head++
    }
    if (2 * this.#head >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head)
      this.#head = 0
    }
    if (this.#closing !== null && this.#queue.length === 0) this.abort(this.#closing.code, this.#closing.reason)
  }

  #publish(kind: number, body: Uint8Array): void {
    if (this.#peerSubject === null || this.#ending !== null) return
    this.#broker.publish(this.#peerSubject, this.subject, encode(kind, this.#sentCount, body))
    this.#sentCount = (this.#sentCount + 1) >>> 0
  }

  #receive(message: Msg): void {
    const { data, reply = '' } = message
    if (data.length === 0 && message.headers?.code === NO_RESPONDERS) {
      const reason =
        this.#peerSubject === null
          ? 'no node with that name is connected to NATS; check that the node is running, and check its "name", "prefix" and account'
          : 'the peer is no longer connected to NATS'
      return void this.#end({ code: 'lost', reason })
    }
    const isAnswer = this.#peerSubject === null && reply !== ''
    if (isAnswer) this.#peerSubject = reply
    // Two nodes that have come to share a name both answer a dial. The first one has the link.
    if (reply !== this.#peerSubject) return
    if (data.length < HEADER_BYTES) return void this.abort('protocol', 'a message has no header')
    if (integerAt(data, 1) !== this.#receivedCount) return void this.abort('lost', 'NATS has dropped a message')
    this.#receivedCount = (this.#receivedCount + 1) >>> 0
    this.#handle(data[0]!, data.subarray(HEADER_BYTES))
    if (!isAnswer || this.#ending !== null) return
    // The window may have changed since the dial.
    this.#grant()
    this.#owner.accepted?.()
  }

  #handle(kind: number, body: Uint8Array): void {
    switch (kind) {
      case Kind.chunk:
      case Kind.last:
        return void this.#receiveChunk(body, kind === Kind.last)
      case Kind.credit:
        this.#inFlight -= integerAt(body, 0)
        this.#peerWindow = integerAt(body, 4)
        this.#sendQueued()
        return void this.#drainIfDue()
      case Kind.close:
        return void this.#end(this.#closing ?? decodeEnding(body))
      default:
        this.abort('protocol', `a message has the unknown kind ${kind}`)
    }
  }

  #receiveChunk(chunk: Uint8Array, isLast: boolean): void {
    this.receivedBytes += chunk.length
    this.#chunkBytes += chunk.length
    this.#owed += chunk.length + OVERHEAD_BYTES
    this.#allowance -= chunk.length + OVERHEAD_BYTES
    if (this.#allowance < 0)
      return void this.abort('protocol', 'the peer sent too much data before the handshake was complete')
    if (this.#chunkBytes > MAX_FRAME_BYTES)
      return void this.abort('protocol', `a frame exceeds ${MAX_FRAME_BYTES} bytes`)
    // Before the handlers run, so that the peer can already send more.
    this.#grantIfDue()
    if (!isLast) return void this.#chunks.push(chunk)
    const frame = this.#chunks.length === 0 ? chunk : Buffer.concat([...this.#chunks.splice(0), chunk])
    this.#chunkBytes = 0
    const handlers = this.#handlers
    if (this.#isOver) return
    if (handlers === null) this.#held.push(frame)
    else this.#call(() => handlers.frame(frame))
  }

  /** A link that is not open returns no credit. A closing one does, because the peer may be closing too. */
  #grantIfDue(): void {
    if (this.#owed >= this.#window / 4 && (this.#handlers !== null || this.#isOver)) this.#grant()
  }

  #grant(): void {
    this.#publish(Kind.credit, integers(this.#owed, this.#window))
    this.#owed = 0
  }

  #drainIfDue(): void {
    const handlers = this.#handlers
    if (!this.#owesDrain || this.bufferedBytes > 0 || handlers === null || this.#isOver) return
    this.#owesDrain = false
    this.#call(() => handlers.drain())
  }

  #call(handler: () => void): void {
    try {
      handler()
    } catch (error) {
      this.close('lost', `a handler failed: ${toError(error).message}`)
    }
  }

  #end(ending: Ending): void {
    if (this.#ending !== null) return
    this.#ending = ending
    this.#closeTimer?.cancel()
    this.#unsubscribe()
    this.#queue = []
    this.#head = this.bufferedBytes = 0
    this.#chunks = []
    this.#owner.ended(ending)
    const handlers = this.#handlers
    if (handlers !== null) this.#scheduler.defer(() => handlers.close(ending.code, ending.reason))
  }
}
