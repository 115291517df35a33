import { createServer as createHttpServer, type IncomingMessage, type RequestListener } from 'node:http'
import { createServer as createHttpsServer, Server as HttpsServer } from 'node:https'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { AddressInUseError, ListenError } from '@troupe/core'
import type { WebSocket, WebSocketServer } from 'ws'
import type { Counters } from './counters.ts'
import { contextOf, type TlsOptions } from './tls.ts'
import { wsPackage } from './ws-package.ts'

export interface ServerOptions {
  readonly host: string
  /** 0 for any free port. */
  readonly port: number
  /** The only path for WebSockets. */
  readonly path: string
  /** Origins of pages that may dial. Requests without an `Origin` header are always allowed. */
  readonly origins: readonly string[]
  readonly maxFrameBytes: number
  /** Maximum time for a request, and before that for TLS. */
  readonly handshakeTimeoutMs: number
  /** Null for plain connections. */
  readonly tls: TlsOptions | null
  readonly maxConnections: number
  readonly maxPendingConnections: number
  /** Logs why a connection was refused. `kind` groups the lines for the rate limit. */
  readonly warn: (kind: string, line: string) => void
}

export interface Server {
  /** The port that it listens on. */
  readonly port: number
  /** Uses other certificates for new connections. */
  renewTls(tls: TlsOptions): void
  /** Stops accepting at once. Resolves when all accepted sockets are closed, which their owners have to do. */
  close(): Promise<void>
}

/**
 * Listens for WebSockets.
 *
 * @param accept called for each socket inside its `open` event, with its request and the own port
 * @throws {AddressInUseError} if another process has that port
 * @throws {ListenError} if the operating system does not allow it
 */
export async function startServer(
  options: ServerOptions,
  counters: Counters,
  accept: (socket: WebSocket, request: IncomingMessage, port: number) => void,
): Promise<Server> {
  const sockets = upgrader(options, counters, () => counters.open >= options.maxConnections)
  const server = listener(options, (_request, response) => {
    response.writeHead(426, { connection: 'close', 'content-type': 'text/plain' })
    response.end('This port accepts only WebSocket connections.\n')
  })
  let { port } = options
  const pending = new PendingSockets(options.maxPendingConnections, counters, options.tls !== null)
  // A shared function, as each socket would keep its own closure as long as it is open.
  function gone(this: Socket): void {
    pending.remove(this)
  }
  server.on('connection', (socket: Socket) => {
    pending.add(socket)
    socket.on('close', gone)
  })
  server.on('tlsClientError', (error: Error & { readonly code?: string }, { authorizationError }: TLSSocket) => {
    // Null unless the client has shown a certificate. Then the error only says that the connection has ended.
    if (authorizationError || error.code === 'ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE') counters.certificateRefused++
    if (authorizationError)
      options.warn(
        'certificate',
        `refused the certificate of a node that has dialled this one (${authorizationError}); see that node's log`,
      )
  })
  server.on('upgrade', (request, socket, head) => {
    const wire = request.socket
    sockets.handleUpgrade(request, socket, head, (webSocket) => {
      pending.remove(wire)
      accept(webSocket, request, port)
    })
  })

  await new Promise<void>((resolve, reject) => {
    server.once('error', (error) => reject(notListening(options, error)))
    server.listen(options.port, options.host, resolve)
  })
  // A failed accept, for example without file descriptors, affects one connection only.
  server.on('error', () => {})

  const address = server.address()
  if (typeof address === 'object' && address !== null) port = address.port
  return {
    port,
    renewTls: (tls) => {
      if (server instanceof HttpsServer) server.setSecureContext(contextOf(tls))
    },
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        // Closes connections that are still at their handshake. The server does not know its WebSockets any more.
        server.closeAllConnections()
      }),
  }
}

/** Completes the WebSocket handshakes of a path. */
export function upgrader(
  options: Pick<ServerOptions, 'path' | 'origins' | 'maxFrameBytes' | 'warn'>,
  counters: Counters,
  isFull: () => boolean,
): WebSocketServer {
  const { WebSocketServer } = wsPackage()
  return new WebSocketServer({
    noServer: true,
    path: options.path,
    maxPayload: options.maxFrameBytes,
    // Batches of small numbers shrink too little to pay for a zlib context for each link. Other data could grow to many
    // times its size here.
    perMessageDeflate: false,
    clientTracking: false,
    verifyClient: ({ origin }: { origin: string | undefined }, decide: (ok: boolean, status: number) => void) => {
      // Any web page may dial a port of its visitor's machine, and only this header reveals it. An origin that equals
      // the host of the request proves nothing, as the owner of the page controls its DNS.
      if (origin !== undefined && !options.origins.includes(origin)) {
        counters.originRefused++
        const page = JSON.stringify(origin.slice(0, 200))
        const allowed = options.origins.join(', ') || 'none'
        const wayOut = `if you trust this origin, add it to "origins" (ORIGIN for startServer). Allowed: ${allowed}`
        options.warn('origin', `refused a connection from the origin ${page}; ${wayOut}`)
        decide(false, 403)
      } else if (isFull()) {
        counters.fullRefused++
        options.warn('full', 'refused a connection, because too many are open; add nodes, or raise "maxConnections"')
        decide(false, 503)
      } else decide(true, 101)
    },
  })
}

/** `host:port`, with the brackets an IPv6 address needs. */
export function hostAndPort(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

function listener(options: ServerOptions, answer: RequestListener): ReturnType<typeof createHttpServer> {
  const { handshakeTimeoutMs, tls } = options
  const limits = { requestTimeout: handshakeTimeoutMs, connectionsCheckingInterval: Math.ceil(handshakeTimeoutMs / 2) }
  if (tls === null) return createHttpServer(limits, answer)
  const asks = tls.requestClientCert === true
  const secured = {
    ...contextOf(tls),
    handshakeTimeout: handshakeTimeoutMs,
    requestCert: asks,
    rejectUnauthorized: asks,
  }
  return createHttpsServer({ ...limits, ...secured }, answer)
}

export function peerOf(socket: Socket): string {
  return hostAndPort(socket.remoteAddress ?? 'unknown', socket.remotePort ?? 0)
}

/** Explanations of errors of the operating system, with the way out. */
const OBSTACLES: Readonly<Record<string, string>> = {
  EACCES: 'permission denied; use a port of 1024 or above',
  EADDRNOTAVAIL: 'this machine has no such address; listen on a local address, and set "advertise" to the public one',
  ENOTFOUND: 'the host name is unknown',
}

function notListening({ host, port }: ServerOptions, cause: Error & { readonly code?: string }): Error {
  const address = hostAndPort(host, port)
  if (cause.code === 'EADDRINUSE') return new AddressInUseError(address, { cause })
  return new ListenError(address, OBSTACLES[cause.code ?? ''] ?? cause.message, { cause })
}

/**
 * Accepted sockets before their WebSocket handshake. Above the maximum, closes the oldest socket of the address that
 * has most of them. If it closed the newest, silent strangers could keep everyone out; if it closed the oldest of all,
 * fast ones could.
 */
class PendingSockets {
  readonly #max: number
  readonly #counters: Counters
  readonly #keyOf: (socket: Socket) => unknown
  /** The oldest first. */
  readonly #sockets = new Map<unknown, Socket>()

  /** @param isSecured whether TLS replaces the accepted socket by another one */
  constructor(max: number, counters: Counters, isSecured: boolean) {
    this.#max = max
    this.#counters = counters
    this.#keyOf = isSecured ? originOf : (socket) => socket
  }

  add(socket: Socket): void {
    this.#sockets.set(this.#keyOf(socket), socket)
    if (this.#sockets.size > this.#max) this.#giveUpOldest()
    this.#counters.pending = this.#sockets.size
  }

  /** Removes a socket that is now a WebSocket, or closed. */
  remove(socket: Socket): void {
    if (this.#sockets.delete(this.#keyOf(socket))) this.#counters.pending = this.#sockets.size
  }

  #giveUpOldest(): void {
    const counts = new Map<string | undefined, number>()
    for (const { remoteAddress } of this.#sockets.values())
      counts.set(remoteAddress, (counts.get(remoteAddress) ?? 0) + 1)
    const most = Math.max(...counts.values())
    for (const [key, oldest] of this.#sockets) {
      if (counts.get(oldest.remoteAddress) !== most) continue
      this.#sockets.delete(key)
      this.#counters.pendingGivenUp++
      oldest.destroy()
      return
    }
  }
}

/** The remote address, which is the same for both sockets of TLS. */
function originOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
