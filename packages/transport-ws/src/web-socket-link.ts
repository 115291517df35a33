import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { Cancellable, CloseCode, Link, LinkHandlers, LinkRequest, Scheduler } from '@troupe/core'
import { type RawData, WebSocket } from 'ws'
import type { NodeTransport } from './node-transport.ts'
import { closeCode, cut, SOCKET_CODES, wordsFor } from './web-socket.ts'

export interface LinkLimits {
  /** Maximum of buffered bytes; above it `send` returns false. */
  readonly highWaterBytes: number
  /** Maximum time until the peer answers a close; then the socket is destroyed. */
  readonly closeTimeoutMs: number
}

/**
 * A connected WebSocket as a link. One binary message is one frame, which is not copied here.
 *
 * The socket is paused until `open`, so frames stay in the kernel. TCP slows down a peer that sends to a link that is
 * not open, and no memory is used here.
 */
export class WebSocketLink implements Link {
  readonly peer: string
  /** The socket has copied or sent a frame before it leaves `bufferedAmount`. */
  readonly releasesFrames = true
  isForClients = false
  /** Null for a dialled link, and once it is taken. */
  #request: IncomingMessage | null = null
  readonly #socket: WebSocket
  readonly #wire: Wire
  readonly #transport: NodeTransport
  readonly #limits: LinkLimits
  readonly #scheduler: Scheduler
  #handlers: LinkHandlers | null = null
  /** `send` has returned false, and `drain` has not been called since. */
  #isBlocked = false
  /** Frames are no longer delivered. */
  #isDeaf = false
  /** The arguments of `close`, or the error that broke the link. They take precedence over the reason of the socket. */
  #cause: Ending | null = null
  /** Set when the socket is closed. */
  #ending: Ending | null = null
  #terminator: Cancellable | null = null
  /** Null until a limit is set. */
  #bound: ReceivedBound | null = null

  /**
   * @param socket an open socket that has read nothing: call this inside its `open` event
   * @param wire the socket below
   */
  constructor(
    socket: WebSocket,
    wire: Wire,
    peer: string,
    limits: LinkLimits,
    scheduler: Scheduler,
    transport: NodeTransport,
  ) {
    this.#socket = socket
    this.#wire = wire
    this.#transport = transport
    this.peer = peer
    this.#limits = limits
    this.#scheduler = scheduler
    socket.on('message', (data, isBinary) => this.#received(data, isBinary))
    socket.on('error', (error) => {
      if ('code' in error && error.code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') transport.sentTooMuch()
      this.#cause ??= { code: isBreachOfProtocol(error) ? 'protocol' : 'lost', reason: error.message }
    })
    socket.on('close', (code, reason) => this.#finish(code, reason.toString()))
  }

  /** Pauses the socket. Call it inside the `open` event, after which reading starts. */
  pauseUnlessOpen(): void {
    if (this.#handlers === null) this.#socket.pause()
  }

  /** Called before `open` for a link that the other side has dialled. */
  accepted(request: IncomingMessage, isForClients: boolean): void {
    this.#request = request
    this.isForClients = isForClients
  }

  takeRequest(): LinkRequest | null {
    const request = this.#request
    this.#request = null
    if (request === null) return null
    // Node has joined all repeated headers into strings, except `set-cookie`, which belongs to responses.
    const { 'set-cookie': _, ...headers } = request.headers
    return {
      headers: headers as LinkRequest['headers'],
      url: request.url ?? '',
      address: request.socket.remoteAddress ?? '',
    }
  }

  get sureWire(): string | null {
    return this.#wire.sureName
  }

  get bufferedBytes(): number {
    return this.#ending === null ? this.#socket.bufferedAmount : 0
  }

  get isScarce(): boolean {
    return this.#transport.isNearlyFull
  }

  get receivedBytes(): number {
    return this.#wire.socket.bytesRead
  }

  open(handlers: LinkHandlers): void {
    this.#handlers = handlers
    if (this.#ending === null) {
      if (this.#socket.isPaused) this.#socket.resume()
    } else this.#scheduler.defer(() => this.#tellEnding())
  }

  send(frame: Uint8Array): boolean {
    const socket = this.#socket
    if (socket.readyState !== WebSocket.OPEN) return false
    const { highWaterBytes } = this.#limits
    // A callback costs an entry in the socket's queue, so there is one only if `drain` may be due.
    if (this.#isBlocked || socket.bufferedAmount + frame.length > highWaterBytes) {
      socket.send(frame, BINARY, () => this.#flushed())
      if (socket.bufferedAmount > highWaterBytes) this.#isBlocked = true
    } else if (frame.length <= MAX_COPIED_BYTES) this.#wire.writeMessage(frame)
    else socket.send(frame, BINARY)
    return !this.#isBlocked
  }

  limit(bytes: number | null): void {
    this.#bound ??= new ReceivedBound(this.#wire.socket, () => {
      this.#cause ??= { code: 'protocol', reason: 'the peer sent a frame above the size limit' }
      this.#transport.sentTooMuch()
      // Not `close`: the frames that the peer sends until it answers would be kept.
      this.#socket.terminate()
    })
    this.#bound.set(bytes)
  }

  gather(): void {
    this.#wire.gather()
  }

  close(code: CloseCode, reason: string): void {
    if (this.#ending !== null) return
    this.#isDeaf = true
    if (this.#socket.readyState === WebSocket.OPEN) {
      this.#cause = { code, reason }
      this.#socket.close(SOCKET_CODES[code], cut(reason))
      // Resumed to read the answer of the peer, also if the link was never opened.
      this.#socket.resume()
    }
    // Needed even if the peer closes, as its close may not complete either.
    this.#terminator ??= this.#scheduler.after(this.#limits.closeTimeoutMs, () => this.#socket.terminate())
  }

  #received(data: RawData, isBinary: boolean): void {
    if (this.#isDeaf || this.#handlers === null) return
    if (!isBinary || !ArrayBuffer.isView(data)) {
      this.close('protocol', 'text frames are not allowed')
      return
    }
    try {
      this.#handlers.frame(ofThisRealm(data))
    } catch (thrown) {
      this.#fail(thrown)
    }
  }

  /** Called when a frame that was sent near or above the maximum has left this process, or cannot. */
  #flushed(): void {
    if (!this.#isBlocked || this.#isDeaf || this.#ending !== null) return
    // Half of the maximum: a sender that is woken for one frame would be stopped by the next.
    if (this.#socket.readyState !== WebSocket.OPEN || this.#socket.bufferedAmount > this.#limits.highWaterBytes / 2)
      return
    this.#isBlocked = false
    try {
      this.#handlers?.drain()
    } catch (thrown) {
      this.#fail(thrown)
    }
  }

  #fail(thrown: unknown): void {
    this.close('lost', `a handler threw: ${thrown instanceof Error ? thrown.message : String(thrown)}`)
  }

  #finish(socketCode: number, reason: string): void {
    this.#terminator?.cancel()
    this.#ending = this.#cause ?? { code: closeCode(socketCode), reason: reason || wordsFor(socketCode) }
    this.#tellEnding()
    this.#transport.ended(this)
  }

  #tellEnding(): void {
    const handlers = this.#handlers
    if (handlers === null || this.#ending === null) return
    this.#handlers = null
    try {
      handlers.close(this.#ending.code, this.#ending.reason)
    } catch {
      // The link is over, so its error has no receiver.
    }
  }
}

/** A test environment with a DOM has another `Uint8Array` than the one that buffers extend. */
function ofThisRealm(data: ArrayBufferView): Uint8Array {
  return data instanceof Uint8Array ? data : new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
}

interface Ending {
  readonly code: CloseCode
  readonly reason: string
}

/** A message up to this size is copied behind its head, into Node's pool of Buffers. */
const MAX_COPIED_BYTES = 4_000

const BINARY = { binary: true }

/** Whether ws has rejected the bytes of the peer, as opposed to a failure of the socket. */
function isBreachOfProtocol(error: Error): boolean {
  return 'code' in error && typeof error.code === 'string' && error.code.startsWith('WS_ERR_')
}

/** Keying material that only the two ends of a TLS connection share (RFC 9266). */
const TLS_EXPORTER = 'EXPORTER-Channel-Binding'
const NO_CONTEXT = Buffer.alloc(0)

/** Saved at the start, as fake timers of a test would delay all frames. */
const { setImmediate } = globalThis

/** Corked sockets, until the end of the turn. */
let gathering: Socket[] = []

function uncorkAll(): void {
  const sockets = gathering
  gathering = []
  for (const socket of sockets) socket.uncork()
}

/** The socket below a WebSocket. */
export class Wire {
  readonly socket: Socket
  /** Port of the server that accepted it. Null if this side has dialled. */
  readonly #port: number | null

  /** @param port of the server that accepted it; null if this side has dialled */
  constructor(socket: Socket, port: number | null) {
    this.socket = socket
    this.#port = port
  }

  /**
   * A name that both ends know, if the wire cannot damage frames: over TLS, and within one machine. A proxy has a
   * socket on either side, and so two names. Null for any other wire.
   */
  get sureName(): string | null {
    const { socket } = this
    // Received frames may still be read after the end, when TLS has forgotten its keys.
    if (socket.destroyed) return null
    if (socket instanceof TLSSocket) return socket.exportKeyingMaterial(32, TLS_EXPORTER, NO_CONTEXT).toString('hex')
    const { remoteAddress, remotePort } = socket
    // Only this machine has that address. The check saves a system call, which takes 10 µs for each client.
    const isHere = remoteAddress === '127.0.0.1' && this.#port !== null
    if (!isHere && (remoteAddress === undefined || socket.localAddress !== remoteAddress)) return null
    return this.#port === null ? `${socket.localPort} to ${remotePort}` : `${remotePort} to ${this.#port}`
  }

  /**
   * Writes a binary message of less than 64 KiB as one buffer (RFC 6455, 5.2). ws would write its head apart, which costs a lone
   * ask more than this copy (`npm run bench -- hops --only=lone`). Without compression ws queues nothing, so the order holds.
   */
  writeMessage(payload: Uint8Array): void {
    const { length } = payload
    const isMasked = this.#port === null
    const maskAt = length < 126 ? 2 : 4
    const payloadAt = isMasked ? maskAt + 4 : maskAt
    const message = Buffer.allocUnsafe(payloadAt + length)
    message[0] = 0x82
    message[1] = (isMasked ? 0x80 : 0) | Math.min(length, 126)
    if (length >= 126) message.writeUInt16BE(length, 2)
    // The mask of a dialled socket is zero: see `unmasked`.
    if (isMasked) message.writeUInt32BE(0, maskAt)
    message.set(payload, payloadAt)
    this.socket.write(message)
  }

  /** Sends everything that is written in this turn at once. Each system call costs more than all else. */
  gather(): void {
    if (gathering.push(this.socket) === 1) setImmediate(uncorkAll)
    this.socket.cork()
  }
}

/** Limits the received bytes of a socket. Incomplete frames count, too. */
class ReceivedBound {
  readonly #wire: Socket
  readonly #exceeded: () => void
  #leftBytes = 0
  #isOn = false
  readonly #onData = (chunk: Uint8Array): void => {
    // The listener still gets the chunk during which the limit was removed.
    if (!this.#isOn) return
    this.#leftBytes -= chunk.length
    if (this.#leftBytes >= 0) return
    this.set(null)
    this.#exceeded()
  }

  /** @param exceeded called once for each exceeded limit */
  constructor(wire: Socket, exceeded: () => void) {
    this.#wire = wire
    this.#exceeded = exceeded
  }

  /** @param bytes maximum of further bytes; null for none */
  set(bytes: number | null): void {
    this.#leftBytes = bytes ?? 0
    if (this.#isOn === (bytes !== null)) return
    this.#isOn = bytes !== null
    if (this.#isOn) this.#wire.on('data', this.#onData)
    else this.#wire.off('data', this.#onData)
  }
}
