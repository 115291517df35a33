import { InvalidOptionError, type Transport } from '@troupe/core'
import { checkOptions, is, type OptionCheck, requireOptions } from '@troupe/core/internal/kernel'
import type { WebSocketCounters } from './counters.ts'
import { NodeTransport, type Settings } from './node-transport.ts'
import type { HttpServer } from './shared-server.ts'
import { checkTls, type TlsOptions, type TlsRenewal } from './tls.ts'
import { isWebSocketUrl } from './web-socket.ts'

export interface WebSocketTransportOptions {
  /**
   * The port to listen on; 0 for any free one. Default: none, this side only dials. With another `host`, `advertise`, `origins`
   * or `admit`, `createSystem` requires a `secret`, client certificates by `tls`, or `insecure: true`.
   */
  readonly port?: number
  /** The interface to listen on. Default: 127.0.0.1, which is reachable only from this machine. */
  readonly host?: string
  /** Whether unknown nodes may connect. Use it only in a network without strangers. Default false. */
  readonly insecure?: boolean
  /** Certificates. With them it listens on `wss://`, and uses them when it dials such addresses. Default: none. */
  readonly tls?: TlsOptions
  /** The path of the address. Default: `/`. Another path lets it share a port behind a proxy. */
  readonly path?: string
  /**
   * The address that others dial, if it differs: `ws://10.0.0.5:7000`, `wss://example.org/troupe`. Required if `host`
   * is 0.0.0.0 or ::, which cannot be dialled.
   */
  readonly advertise?: string
  /**
   * Accepts clients at a path of the application's HTTP server, by default `/troupe`. Its other routes and WebSockets are not
   * affected. Nodes are refused there, and need `port`. Pass the result of `listen` with Express, `app.server` with Fastify, and
   * the result of `serve` with Hono. Default: none.
   */
  readonly clients?: { readonly server: HttpServer; readonly path?: string }
  /**
   * Web origins whose pages may dial, such as `https://example.org`. Default: none. The own host is not included,
   * because a stranger's domain may resolve to this machine.
   */
  readonly origins?: readonly string[]
  /**
   * Maximum size of a received frame, 256 KiB to 2 GiB; a peer that sends a larger one loses its link. Default: 17 MiB,
   * for a message of 16 MiB and its envelope.
   */
  readonly maxFrameBytes?: number
  /** Maximum of buffered bytes on one link; above it `send` returns false. Default: 1 MiB. */
  readonly highWaterBytes?: number
  /**
   * Maximum of open WebSockets; further dials get status 503. The last sixteenth, 64 at most, is for nodes, and clients
   * are rejected as `busy`. Default: 10,000.
   */
  readonly maxConnections?: number
  /**
   * Maximum of accepted sockets before their WebSocket handshake; then the oldest one of the address with most of them
   * is closed. Default: 256.
   */
  readonly maxPendingConnections?: number
  /** Maximum time to make a connection, on either side. Default: 10 s. */
  readonly handshakeTimeoutMs?: number
  /** Maximum time until the peer answers a close. Data that the peer has not read by then is lost. Default: 2 s. */
  readonly closeTimeoutMs?: number
}

/** A transport with counters and renewable certificates. */
export interface WebSocketTransport extends Transport {
  readonly counters: WebSocketCounters
  /**
   * Replaces certificates while the transport runs, for example before they expire. New links use them, and open ones
   * stay.
   *
   * @param tls the values to replace in `tls`, such as `{ cert, key }`
   * @throws {UnknownOptionError | InvalidOptionError} if they cannot be used; then the old ones stay
   */
  renewTls(tls: TlsRenewal): void
}

/**
 * Links over WebSockets, for Node. Addresses are URLs: `ws://127.0.0.1:7000`, or `wss://` with `tls`. It dials both.
 * A text frame or invalid WebSocket data closes the connection with the code `protocol`. Compression is disabled to prevent
 * decompression bombs.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function webSocketTransport(options: WebSocketTransportOptions = {}): WebSocketTransport {
  checkOptions('webSocketTransport', options, checks)
  if (options.clients !== undefined)
    requireOptions('clients', options.clients, { server: isHttpServer }, { path: checks.path })
  const settings = withDefaults(options)
  if (settings.tls !== null) checkTls(settings.tls, settings.port !== undefined)
  if (settings.port !== undefined && settings.advertise === undefined && WILDCARDS.has(settings.host)) {
    const expected = `set when host is ${settings.host}, which other nodes cannot connect to`
    throw new InvalidOptionError('webSocketTransport', 'advertise', expected, undefined)
  }
  return new NodeTransport(settings)
}

/** Minimum of `maxFrameBytes`, as nodes may send frames of this size to any peer. */
const SMALLEST_LIMIT_BYTES = 256 * 1024

/** ws stores its maximum as an integer of 32 bits. A larger value would disable the limit. */
const LARGEST_LIMIT_BYTES = 2 ** 31 - 1

const WILDCARDS = new Set(['0.0.0.0', '::'])

const isHttpServer = is.objectWith(
  'an HTTP server: the result of listen() with Express, app.server with Fastify, or the result of serve() with Hono',
  'address',
  'emit',
)

const checks: Readonly<Record<keyof WebSocketTransportOptions, OptionCheck>> = {
  port: is.integer(0, 65_535),
  host: is.string,
  insecure: is.boolean,
  tls: is.object,
  clients: is.object,
  path: (value) => (typeof value === 'string' && /^\/[^?#\s]*$/.test(value) ? null : 'a path that starts with /'),
  advertise: (value) => (isWebSocketUrl(value) ? null : 'a URL that starts with ws:// or wss://'),
  origins: (value) =>
    Array.isArray(value) && value.every(isOrigin)
      ? null
      : 'an array of origins as browsers send them, such as https://example.org',
  maxFrameBytes: is.integer(SMALLEST_LIMIT_BYTES, LARGEST_LIMIT_BYTES),
  maxConnections: is.integer(1),
  maxPendingConnections: is.integer(1),
  highWaterBytes: is.integer(1),
  handshakeTimeoutMs: is.integer(1, 2 ** 31 - 1),
  closeTimeoutMs: is.integer(1),
}

/** Whether it is an origin as browsers send it: scheme, host and port in lower case, without a default port. */
function isOrigin(value: unknown): boolean {
  if (typeof value !== 'string') return false
  if (/^https?:/i.test(value)) return URL.canParse(value) && new URL(value).origin === value
  // Origins of apps and of sandboxed pages.
  return value === 'null' || /^[a-z][a-z0-9+.-]*:\/\/[^/?#\s]*$/.test(value)
}

function withDefaults(options: WebSocketTransportOptions): Settings {
  return {
    port: options.port,
    // Addresses have IPv6 hosts in brackets, and the operating system expects none.
    host: (options.host ?? '127.0.0.1').replace(/^\[(.*)\]$/, '$1'),
    insecure: options.insecure ?? false,
    tls: options.tls ?? null,
    path: options.path ?? '/',
    advertise: options.advertise,
    clients: options.clients ? { server: options.clients.server, path: options.clients.path ?? '/troupe' } : null,
    origins: options.origins ?? [],
    maxConnections: options.maxConnections ?? 10_000,
    maxPendingConnections: options.maxPendingConnections ?? 256,
    maxFrameBytes: options.maxFrameBytes ?? 17 * MIB,
    // About what a socket accepts at once on most systems. With less it would stall, and more only waits in memory.
    highWaterBytes: options.highWaterBytes ?? MIB,
    handshakeTimeoutMs: options.handshakeTimeoutMs ?? 10_000,
    closeTimeoutMs: options.closeTimeoutMs ?? 2000,
  }
}

const MIB = 1024 * 1024
