import {
  type CloseCode,
  DialError,
  InvalidOptionError,
  type Link,
  type LinkHandlers,
  type Scheduler,
  type Transport,
} from '@troupe/core'
import { checkOptions, is, type OptionCheck } from '@troupe/core/internal/kernel'
import { NotListeningError } from '@troupe/core/internal/network'
import { closeCode, cut, isWebSocketUrl, PAGE_CODES, wordsFor } from './web-socket.ts'

export interface BrowserTransportOptions {
  /**
   * Class of the sockets, for hosts without a global `WebSocket`. Default: the global one.
   */
  readonly webSocket?: PlatformSocketClass
  /**
   * Maximum size of a received frame; a peer that sends a larger one loses its link. Default: 17 MiB, for a message of
   * 16 MiB and its envelope.
   */
  readonly maxFrameBytes?: number
  /** Maximum of buffered bytes on one link; above it `send` returns false. Default: 1 MiB. */
  readonly highWaterBytes?: number
  /** Maximum time to make a connection. Default: 10 s. */
  readonly handshakeTimeoutMs?: number
  /** Maximum time until the peer answers a close, buffered frames included. Default: 2 s. */
  readonly closeTimeoutMs?: number
}

/**
 * Links over the WebSocket of the platform, for browsers. It dials `ws://` and `wss://` addresses, and cannot be
 * dialled. The server must list the page's origin in its option `origins`.
 *
 * The transport imports neither `ws` nor Node modules, and also runs on Node. It inherits these limits from browsers:
 * - A socket cannot be paused. Messages that arrive before the connection is ready are buffered, up to `maxFrameBytes`.
 * - There is no drain event. A blocked sender polls every 10 ms, or once a second in a background tab.
 * - Only the close codes 1000 and 3000 to 4999 are allowed, so Troupe sends 4002 instead of 1002, and 4011 instead of 1011.
 * - Browsers do not report why a connection attempt failed.
 *
 * @throws {UnknownOptionError | InvalidOptionError} also without a WebSocket
 */
export function browserTransport(options: BrowserTransportOptions = {}): Transport {
  checkOptions('browserTransport', options, checks)
  const webSocket = options.webSocket ?? (globalThis as { WebSocket?: PlatformSocketClass }).WebSocket
  if (webSocket === undefined) {
    throw new InvalidOptionError('browserTransport', 'webSocket', 'set if there is no global WebSocket', undefined)
  }
  const { handshakeTimeoutMs = 10_000 } = options
  const links = new Map<Link, Promise<void>>()
  const dials = new Set<GiveUp>()
  let scheduler: Scheduler | null = null
  let isClosed = false
  /** One attempt to connect. It ends with a link, an error, a timeout or an abort. */
  const dial = (address: string, signal: AbortSignal, host: Scheduler): Promise<Link> =>
    new Promise((resolve, reject) => {
      let socket: PlatformSocket | null = null
      /** @returns false if it has ended before */
      const ends = (): boolean => {
        timer.cancel()
        signal.removeEventListener('abort', abort)
        return dials.delete(giveUp)
      }
      const giveUp: GiveUp = (why, cause) => {
        if (!ends()) return
        reject(new DialError(address, why, { cause }))
        socket?.close()
      }
      const abort = (): void => giveUp('the dial was aborted', signal.reason)
      const failed = (failure: unknown): void => giveUp((failure as Partial<Error>).message || NO_REASON, failure)
      // Wait one more turn, as the answer may have arrived while this page was busy.
      const late = (): void => giveUp(`no answer within ${handshakeTimeoutMs} ms`)
      const timer = host.after(handshakeTimeoutMs, () => host.yield(late))
      dials.add(giveUp)
      signal.addEventListener('abort', abort)
      if (signal.aborted) return abort()
      try {
        socket = new webSocket(address)
        socket.addEventListener('error', failed)
        socket.addEventListener('close', failed)
        socket.addEventListener('open', () => {
          if (!ends()) return
          let link!: Link
          const ended = new Promise<void>((end) => {
            link = platformLink(socket!, address, options, host, end)
          })
          links.set(link, ended)
          void ended.then(() => links.delete(link))
          resolve(link)
        })
      } catch (thrown) {
        // For example, a page loaded by https may not dial ws://.
        failed(thrown)
      }
    })
  return {
    name: 'ws',
    async listen(_accept, runtime) {
      scheduler = runtime.scheduler
      return null
    },
    async dial(address, signal) {
      if (scheduler === null) throw new NotListeningError('browserTransport')
      if (isClosed) throw new DialError(address, 'this transport is closed')
      if (!isWebSocketUrl(address))
        throw new DialError(address, 'the address must start with ws:// or wss://', { retryable: false })
      return dial(address, signal, scheduler)
    },
    async close() {
      isClosed = true
      for (const giveUp of dials) giveUp('this transport was closed')
      for (const link of links.keys()) link.close('normal', 'the other side closed its transport')
      await Promise.all(links.values())
    },
  }
}

const checks: Readonly<Record<keyof BrowserTransportOptions, OptionCheck>> = {
  webSocket: is.function,
  maxFrameBytes: is.integer(1),
  highWaterBytes: is.integer(1),
  handshakeTimeoutMs: is.integer(1),
  closeTimeoutMs: is.integer(1),
}

const MIB = 1024 * 1024

/** Browsers hide the reason from pages, which could otherwise explore the network of their visitor. */
const NO_REASON = 'no WebSocket server answered'

/** Ends an attempt to connect, unless it is over. */
type GiveUp = (why: string, cause?: unknown) => void

/** How often a full buffer is checked, in ms. Browsers do it once a second in a hidden tab. */
const POLL_MS = 10

/**
 * A connected WebSocket of the platform as a link. One binary message is one frame. The platform cannot pause reading,
 * so frames are kept until `open`. It does not tell when its buffer is empty either, so a full buffer is checked every
 * few ms.
 *
 * @param socket an open socket that has received nothing: call this inside its `open` event
 * @param onEnd called when the link is over
 */
function platformLink(
  socket: PlatformSocket,
  peer: string,
  { maxFrameBytes = 17 * MIB, highWaterBytes = MIB, closeTimeoutMs = 2_000 }: BrowserTransportOptions,
  scheduler: Scheduler,
  onEnd: () => void,
): Link {
  let handlers: LinkHandlers | null = null
  /** Frames received before `open`. Null once they are delivered. */
  let early: Uint8Array[] | null = []
  let earlyBytes = 0
  /** `drain` is due. */
  let isFull = false
  /** Frames are no longer delivered. */
  let isDeaf = false
  /** The arguments of `close`. They take precedence over the reason of the socket. */
  let cause: readonly [code: CloseCode, reason: string] | null = null
  let isOver = false
  let terminator: { cancel(): void } | null = null

  const tell = (task: (to: LinkHandlers) => void): void => {
    try {
      if (handlers !== null) task(handlers)
    } catch (thrown) {
      link.close('lost', `a handler threw: ${thrown}`)
    }
  }
  const finish = (code: CloseCode, reason: string): void => {
    if (isOver) return
    isOver = isDeaf = true
    terminator?.cancel()
    cause ??= [code, reason]
    if (early === null) tellEnd()
    onEnd()
  }
  const tellEnd = (): void => tell((to) => to.close(...cause!))
  const poll = (): void =>
    void scheduler.after(POLL_MS, () => {
      if (isOver) return
      // Half of the maximum: a sender that is woken for one frame would be stopped by the next.
      if (socket.bufferedAmount > highWaterBytes / 2) return poll()
      isFull = false
      if (!isDeaf) tell((to) => to.drain())
    })

  const link: Link = {
    peer,
    get bufferedBytes() {
      return isOver ? 0 : socket.bufferedAmount
    },
    open(opened) {
      handlers = opened
      scheduler.defer(() => {
        const held = early ?? []
        early = null
        earlyBytes = 0
        for (const frame of held) if (!isDeaf || isOver) tell((to) => to.frame(frame))
        if (isOver) tellEnd()
      })
    },
    send(frame) {
      if (socket.readyState !== OPEN) return false
      socket.send(frame)
      if (!isFull && socket.bufferedAmount > highWaterBytes) {
        isFull = true
        poll()
      }
      return !isFull
    },
    close(code, reason) {
      if (isOver) return
      isDeaf = true
      early &&= []
      if (socket.readyState === OPEN) {
        cause = [code, reason]
        socket.close(PAGE_CODES[code], cut(reason))
      }
      // Needed even if the peer closes, as its close may not complete either.
      terminator ??= scheduler.after(closeTimeoutMs, () =>
        finish('lost', `closing did not finish within ${closeTimeoutMs} ms`),
      )
    },
  }
  socket.binaryType = 'arraybuffer'
  socket.addEventListener('message', (event) => {
    const { data } = event as PlatformMessage
    if (isDeaf) return
    if (typeof data === 'string') return link.close('protocol', 'text frames are not allowed')
    const frame = new Uint8Array(data)
    if (early !== null) earlyBytes += frame.length
    if (Math.max(earlyBytes, frame.length) > maxFrameBytes)
      return link.close('protocol', `a frame exceeds ${maxFrameBytes} bytes`)
    if (early === null) tell((to) => to.frame(frame))
    else early.push(frame)
  })
  socket.addEventListener('close', (event) => {
    const { code, reason } = event as PlatformClose
    finish(closeCode(code), reason || wordsFor(code))
  })
  return link
}

/** The members of a WebSocket that are used. Browsers have one, and Node since version 22. */
export interface PlatformSocket {
  readonly readyState: number
  readonly bufferedAmount: number
  binaryType: string
  addEventListener(type: 'open' | 'message' | 'error' | 'close', listener: (event: object) => void): void
  send(bytes: Uint8Array): void
  close(code?: number, reason?: string): void
}

/** The event `message`. */
interface PlatformMessage {
  readonly data: string | ArrayBuffer
}

/** The event `close`. */
interface PlatformClose {
  readonly code: number
  readonly reason: string
}

/** The class `WebSocket`, or a replacement. */
export type PlatformSocketClass = new (address: string) => PlatformSocket

/** The `readyState` of a socket that can send. */
const OPEN = 1
