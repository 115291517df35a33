import type { IncomingMessage } from 'node:http'
import { DialError, type Link, type Runtime } from '@troupe/core'
import { NotListeningError } from '@troupe/core/internal/network'
import type { WebSocket } from 'ws'
import { Counters, type WebSocketCounters } from './counters.ts'
import { Dial, type DialOptions } from './dial.ts'
import { HostNames } from './host-names.ts'
import { hostAndPort, peerOf, type Server, startServer, upgrader } from './server.ts'
import { type HttpServer, takeUpgrades } from './shared-server.ts'
import { renewedTls, type TlsOptions, type TlsRenewal } from './tls.ts'
import { isWebSocketUrl } from './web-socket.ts'
import { WebSocketLink, Wire } from './web-socket-link.ts'
import type { WebSocketTransport, WebSocketTransportOptions } from './web-socket-transport.ts'

/** The options of a transport, with their defaults. */
export interface Settings extends Required<Omit<WebSocketTransportOptions, 'port' | 'advertise' | 'tls' | 'clients'>> {
  readonly clients: { readonly server: HttpServer; readonly path: string } | null
  readonly port: number | undefined
  readonly advertise: string | undefined
  readonly tls: TlsOptions | null
}

/** Maximum number of connections that are reserved for nodes. */
const MAX_RESERVED = 64
/** Strangers can cause warnings, so each kind is logged at most once within this time. */
const WARNING_MS = 60_000

/** The transport behind {@link webSocketTransport}, as its links use it. */
export class NodeTransport implements WebSocketTransport {
  readonly name = 'ws'
  readonly needsSecret: boolean
  readonly isUnguarded: boolean
  readonly #counters = new Counters()
  #settings: Settings
  readonly #links = new Set<WebSocketLink>()
  /** Pending dials. */
  readonly #dials = new Set<Dial>()
  /** The options of `listen` that dials use. */
  #host: ({ readonly runtime: Runtime } & Pick<DialOptions, 'lookup' | 'warn'>) | null = null
  #starting: Promise<Server> | null = null
  #closing: Promise<void> | null = null
  /** Returns the path for clients to the application's server. */
  #releasePath: () => void = () => {}
  /** Called when the last link has ended while the transport closes. */
  #onAllEnded: () => void = () => {}

  constructor(settings: Settings) {
    this.#settings = settings
    const { port, insecure, tls } = settings
    // TLS alone authenticates the server, not the client.
    const asks = tls?.requestClientCert === true
    this.isUnguarded = port !== undefined && !asks && !insecure
    this.needsSecret = this.isUnguarded && isPublic(settings)
  }

  get counters(): WebSocketCounters {
    return this.#counters.snapshot()
  }

  renewTls(next: TlsRenewal): void {
    const tls = renewedTls(this.#settings.tls, next, this.#settings.port !== undefined)
    this.#settings = { ...this.#settings, tls }
    // If the server did not start, `listen` has rejected.
    this.#starting?.then(
      (server) => server.renewTls(tls),
      () => {},
    )
  }

  async listen(accept: (link: Link) => void, runtime: Runtime, log?: (line: string) => void): Promise<string | null> {
    const warnedMs = new Map<string, number>()
    const warn = (kind: string, line: string): void => {
      if (runtime.clock.now() - (warnedMs.get(kind) ?? Number.NEGATIVE_INFINITY) < WARNING_MS) return
      warnedMs.set(kind, runtime.clock.now())
      log?.(line)
    }
    this.#host = { runtime, warn, lookup: new HostNames(runtime.scheduler).lookup }
    const { port, host, path, advertise, clients } = this.#settings
    const accepted = (socket: WebSocket, request: IncomingMessage, ownPort: number, isForClients = false): void => {
      this.#counters.accepted++
      this.#adopt(socket, new Wire(request.socket, ownPort), peerOf(request.socket), runtime, (link) => {
        link.accepted(request, isForClients)
        accept(link)
      })
    }
    if (clients !== null) {
      // No node comes this way, so the reserved connections are not available.
      const isFull = (): boolean => this.#links.size >= this.#maxClients
      const sockets = upgrader({ ...this.#settings, path: clients.path, warn }, this.#counters, isFull)
      this.#releasePath = takeUpgrades(clients.server, clients.path, {
        upgrade: (request, socket, head) =>
          sockets.handleUpgrade(request, socket, head, (opened) =>
            accepted(opened, request, request.socket.localPort ?? 0, true),
          ),
        missed() {
          const wayOut = 'configure your proxy to use HTTP/1.1 and to forward the Upgrade and Connection headers'
          warn('upgrade', `a WebSocket handshake for ${clients.path} arrived as a plain HTTP request; ${wayOut}`)
        },
      })
    }
    if (port === undefined) return null
    this.#starting = startServer({ ...this.#settings, port, warn }, this.#counters, accepted)
    const server = await this.#starting.catch((error) => {
      this.#releasePath()
      throw error
    })
    return (
      advertise ??
      `${this.#settings.tls === null ? 'ws' : 'wss'}://${hostAndPort(host, server.port)}${path === '/' ? '' : path}`
    )
  }

  async dial(address: string, signal: AbortSignal): Promise<Link> {
    if (this.#host === null) throw new NotListeningError('webSocketTransport')
    const { runtime, ...hooks } = this.#host
    if (this.#closing !== null) throw new DialError(address, 'this transport is closed')
    if (!isWebSocketUrl(address))
      throw new DialError(address, 'the address must start with ws:// or wss://', { retryable: false })
    const dial = new Dial(address, signal, { ...this.#settings, ...hooks }, runtime.scheduler)
    this.#dials.add(dial)
    try {
      return await dial.connect((socket, wire) => this.#adopt(socket, new Wire(wire, null), address, runtime, () => {}))
    } finally {
      this.#dials.delete(dial)
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#releasePath()
    for (const dial of this.#dials) dial.giveUp('this transport was closed')
    // If the server did not start, `listen` has rejected.
    const server = await this.#starting?.catch(() => null)
    const stopped = server?.close()
    for (const link of this.#links) link.close('normal', 'the other side closed its transport')
    if (this.#links.size > 0) await new Promise<void>((resolve) => (this.#onAllEnded = resolve))
    await stopped
  }

  get isNearlyFull(): boolean {
    return this.#links.size > this.#maxClients
  }

  get #maxClients(): number {
    const { maxConnections } = this.#settings
    return maxConnections - Math.min(MAX_RESERVED, Math.floor(maxConnections / 16))
  }

  sentTooMuch(): void {
    this.#counters.framesTooLarge++
  }

  ended(link: WebSocketLink): void {
    this.#links.delete(link)
    this.#counters.open = this.#links.size
    if (this.#links.size === 0) this.#onAllEnded()
  }

  /** @param use called with the link, which is read from at once if it is opened there */
  #adopt(
    socket: WebSocket,
    wire: Wire,
    peer: string,
    runtime: Runtime,
    use: (link: WebSocketLink) => void,
  ): WebSocketLink {
    const link = new WebSocketLink(socket, wire, peer, this.#settings, runtime.scheduler, this)
    this.#links.add(link)
    this.#counters.open = this.#links.size
    use(link)
    link.pauseUnlessOpen()
    return link
  }
}

/** Whether the options show that strangers reach the port: by its interface, through a proxy, or from web pages. */
function isPublic({ host, port, advertise, origins }: Settings): boolean {
  if (!isLoopback(host) || origins.length > 0) return true
  if (advertise === undefined) return false
  const advertised = new URL(advertise)
  return !isLoopback(advertised.hostname.replace(/^\[|\]$/g, '')) || advertised.port !== String(port)
}

/** Whether only this machine reaches an interface. Names other than `localhost` may resolve to any address. */
function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(\.\d{1,3}){3}$/.test(host)
}
