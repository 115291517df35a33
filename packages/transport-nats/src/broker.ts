import { isIP } from 'node:net'
import { checkServerIdentity, type PeerCertificate } from 'node:tls'
import type {
  Authenticator,
  ConnectionOptions,
  Msg,
  NatsConnection,
  PermissionViolationError,
} from '@nats-io/transport-node'
import type { Cancellable, Runtime } from '@troupe/core'
import { backoffMs, toError } from '@troupe/core/internal/kernel'
import { hostOf, type Server, type Settings } from './options.ts'

/** The user of a {@link Broker}. */
export interface BrokerEvents {
  /** A new connection replaces a lost one. The new connection has no subscriptions. */
  reconnected(): void
  /** The connection is lost, with any message in flight. */
  disconnected(reason: string): void
  /** The server has refused a subject, and has ended any subscription to it. */
  denied(reason: string, subject: string): void
}

const PING_MS = 1_000
/** Number of silent ping intervals after which a server counts as lost: early enough that no member is marked as down. */
const MAX_SILENT_PINGS = 3
const MIN_RETRY_MS = 100
const MAX_RETRY_MS = 1_000
/** The head start of a server over the next one, as in RFC 8305. */
const STAGGER_MS = 250
const FLUSH_TIMEOUT_MS = 2_000

/**
 * A node's connection to one of the NATS servers. It reconnects for as long as the node runs.
 *
 * The client's own reconnection is off. It would hide the reason of failed attempts, count a server as dead while a pong
 * waits behind data, and wait for a dead server to accept the last write.
 */
export class Broker {
  readonly #settings: Settings
  readonly #runtime: Runtime
  readonly #events: BrokerEvents
  #connection: NatsConnection | null = null
  /** The configured servers, from a random one on, which spreads the nodes over them. */
  readonly #configured: readonly Server[]
  /** The servers to try after the loss of a connection, in this order. */
  #servers: readonly Server[] = []
  #outage = 'this transport is not connected to NATS'
  /** The next ping. */
  #timer: Cancellable | null = null
  /** The next attempt to reconnect, by server; null unless the connection is lost. */
  #retries: Map<Server, Cancellable> | null = null
  #isClosed = false

  constructor(settings: Settings, runtime: Runtime, events: BrokerEvents) {
    this.#settings = settings
    this.#runtime = runtime
    this.#events = events
    const first = runtime.random.below(settings.servers.length)
    this.#configured = [...settings.servers.slice(first), ...settings.servers.slice(0, first)]
  }

  /** The reason why there is no connection; null while there is one. */
  get outage(): string | null {
    return this.#connection === null ? this.#outage : null
  }

  /** The server's `max_payload`. */
  get maxMessageBytes(): number {
    return this.#connection?.info?.max_payload ?? Infinity
  }

  /** Tries each configured server once. @throws {Error} with the failure of each server, and the way out */
  async connect(): Promise<void> {
    const client = await loadClient()
    const failures = new Map<string, Error>()
    for (const server of this.#configured) {
      if (this.#isClosed) break
      try {
        const connection = await connectOnce(client, clientOptions(server, this.#settings))
        if (!this.#isClosed) return this.#use(connection, server)
        await connection.close()
      } catch (error) {
        failures.set(server.address, toError(error))
      }
    }
    if (this.#isClosed) throw new Error('this transport was closed')
    throw new Error(explain(failures), { cause: failures.values().next().value })
  }

  /** Drops the message if there is no connection: `disconnected` reports that loss. */
  publish(subject: string, reply: string, message: Uint8Array): void {
    const connection = this.#connection
    try {
      connection?.publish(subject, message, { reply })
    } catch (error) {
      this.#runtime.scheduler.defer(() => this.#lose(connection, toError(error).message))
    }
  }

  /** @returns ends the subscription, which also ends with the connection */
  subscribe(subject: string, receive: (message: Msg) => void): () => void {
    if (this.#connection === null || this.#connection.isClosed()) return () => {}
    const subscription = this.#connection.subscribe(subject, {
      // The status of the connection reports the same error.
      callback: (error, message) => void (error === null && receive(message)),
    })
    return () => subscription.unsubscribe()
  }

  /** Resolves once the server has handled all earlier messages, or has failed to do so in time. */
  flush(): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        timer.cancel()
        resolve()
      }
      const timer = this.#runtime.scheduler.after(FLUSH_TIMEOUT_MS, done)
      Promise.resolve(this.#connection?.flush()).then(done, done)
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#endRetries()
    await this.flush()
    const connection = this.#connection
    this.#connection = null
    await connection?.close()
  }

  #use(connection: NatsConnection, server: Server): void {
    this.#connection = connection
    this.#learnServers(connection, server)
    void connection.closed().then((error) => {
      this.#lose(connection, `${server.address}: ${error?.message ?? 'the server closed the connection'}`)
    })
    void this.#reportDenials(connection)
    this.#watch(connection, server)
  }

  async #reportDenials(connection: NatsConnection): Promise<void> {
    for await (const status of connection.status()) {
      if (status.type !== 'error' || status.error.name !== 'PermissionViolationError') continue
      const wayOut = `allow this NATS user to publish and subscribe to "${this.#settings.prefix}.>", or change "prefix"`
      this.#events.denied(`${status.error.message}; ${wayOut}`, (status.error as PermissionViolationError).subject)
    }
  }

  /** Any message counts as a sign of life. A stall of this process counts as one interval, however long it is. */
  #watch(connection: NatsConnection, server: Server): void {
    let pongs = 0
    let heard = 0
    let silent = 0
    const check = (): void => {
      const count = pongs + connection.stats().inMsgs
      silent = count === heard ? silent + 1 : 0
      heard = count
      if (silent > MAX_SILENT_PINGS)
        return void this.#lose(connection, `${server.address}: the server is not responding`)
      this.#learnServers(connection, server)
      connection.flush().then(
        () => pongs++,
        // The connection has closed, which `closed` reports.
        () => {},
      )
      this.#timer = this.#runtime.scheduler.after(PING_MS, check)
    }
    this.#timer = this.#runtime.scheduler.after(PING_MS, check)
  }

  /** The configured servers come first, because the announced addresses may be private. The current one is the last of its kind. */
  #learnServers(connection: NatsConnection, current: Server): void {
    if (connection.info === undefined && this.#servers.length > 0) return
    const announced = (connection.info?.connect_urls ?? []).map((address) => {
      // Servers announce IP addresses, and their certificates have the name of the cluster.
      const host = isIP(current.host) === 0 && isIP(hostOf(address)) !== 0 ? current.host : hostOf(address)
      return { ...current, address, host }
    })
    const isConfigured = ({ address }: Server): boolean => this.#configured.some((one) => one.address === address)
    const rankOf = (server: Server): number =>
      (isConfigured(server) ? 0 : 2) + Number(server.address === current.address)
    const known = new Map([current, ...announced, ...this.#configured].map((server) => [server.address, server]))
    this.#servers = [...known.values()].sort((a, b) => rankOf(a) - rankOf(b))
  }

  #lose(connection: NatsConnection | null, why: string): void {
    if (connection === null || connection !== this.#connection) return
    this.#connection = null
    this.#timer?.cancel()
    this.#outage = `the connection to NATS was lost (${why})`
    void connection.close()
    this.#events.disconnected(this.#outage)
    if (!this.#isClosed) this.#reconnect()
  }

  /** Each server has its own attempts, so that an address that never answers delays no other. The first connection wins. */
  #reconnect(): void {
    const { scheduler, random } = this.#runtime
    const retries = new Map<Server, Cancellable>()
    const failures = new Map<string, Error>()
    this.#retries = retries
    const schedule = (server: Server, pauseMs: number, delayMs: number): void => {
      const waitMs = delayMs + pauseMs / 2 + random.below(pauseMs / 2)
      const failed = (error: unknown): void => {
        if (this.#retries !== retries) return
        failures.set(server.address, toError(error))
        this.#outage = explain(failures)
        schedule(server, backoffMs(pauseMs, MAX_RETRY_MS), 0)
      }
      retries.set(
        server,
        scheduler.after(waitMs, () => void attempt(server).catch(failed)),
      )
    }
    const attempt = async (server: Server): Promise<void> => {
      const connection = await connectOnce(await loadClient(), clientOptions(server, this.#settings))
      if (this.#retries !== retries) return connection.close()
      this.#endRetries()
      this.#use(connection, server)
      this.#events.reconnected()
    }
    for (const [i, server] of this.#servers.entries()) schedule(server, MIN_RETRY_MS, i * STAGGER_MS)
  }

  #endRetries(): void {
    for (const timer of this.#retries?.values() ?? []) timer.cancel()
    this.#retries = null
  }
}

type Client = Pick<typeof import('@nats-io/transport-node'), 'connect'>

/** The client is an optional peer dependency, so this package must load without it. */
async function loadClient(): Promise<Client> {
  try {
    const client = await import('@nats-io/transport-node')
    // The client is CommonJS, so a bundler may give it only a default export.
    return Reflect.get(client, 'default') ?? client
  } catch (cause) {
    const wayOut = 'run "npm install @nats-io/transport-node"'
    throw new Error(`the NATS client cannot be loaded; ${wayOut}`, { cause })
  }
}

/**
 * Connects to one server. After a failed login the client would try the announced ones, and report only the last error.
 * `ignoreClusterUpdates` prevents that, but from version 3.5 on it also hides them from `info`. So a probe uses it to learn the error.
 */
async function connectOnce({ connect }: Client, options: ConnectionOptions): Promise<NatsConnection> {
  let dials = 0
  const reconnectToServer = (): null => {
    if (++dials > 1) throw new Error('the first server has failed')
    return null
  }
  const dial = (): Promise<NatsConnection> => {
    dials = 0
    return connect({ ...options, reconnectToServer })
  }
  try {
    return await dial()
  } catch (error) {
    if (dials <= 1) throw error
  }
  const probe = await connect({ ...options, ignoreClusterUpdates: true })
  // The failure was brief. Keep the probe only if the next attempt fails again, as behind a balancer with one bad server.
  const connection = await dial().catch(() => probe)
  if (connection !== probe) await probe.close()
  return connection
}

function clientOptions({ address, host, requiresTls, login }: Server, settings: Settings): ConnectionOptions {
  const { authenticator, name, tls, connectTimeoutMs } = settings
  const pems = Object.entries(tls).flatMap(([key, pem]) => (pem === undefined ? [] : [[key, Buffer.from(pem)]]))
  // The client would check the certificate of an IP address against "localhost".
  const identity = {
    ...(isIP(host) === 0 && { servername: host }),
    checkServerIdentity: (_: string, certificate: PeerCertificate) => checkServerIdentity(host, certificate),
  }
  return {
    servers: address,
    name: name === undefined ? 'troupe' : `troupe ${name}`,
    ...login,
    ...(authenticator !== undefined && { authenticator: authenticator as Authenticator }),
    ...(requiresTls && { tls: { ...Object.fromEntries(pems), ...identity } }),
    timeout: connectTimeoutMs,
    reconnect: false,
    // The probe for a node's name must not reach that node itself.
    noEcho: true,
  }
}

/** The ways out, by the message of the client's error. The first match counts. */
const WAYS_OUT: readonly (readonly [failure: RegExp, wayOut: string])[] = [
  [/authorization|authentication/i, 'check "user" and "password", "token" or "authenticator"'],
  [/does not support 'tls'/, 'enable TLS on the server, or use nats:// without the "tls" option'],
  [/altnames/, 'set the "tls" option, and use a host name that matches the certificate'],
  [
    /certificate|\b(ssl|tls)\b/i,
    'set "tls.ca" to the issuer of the server certificate; if the server verifies clients, also set "tls.cert" and "tls.key"',
  ],
  [/maximum .*connections/i, 'raise the connection limit on the server'],
  // With TLS 1.3, a server refuses a client after the handshake, and its reset can overtake the alert that says why.
  [
    /ECONNRESET|EPIPE/,
    'check "servers", and see the log of the server; if it verifies clients, set "tls.cert" and "tls.key"',
  ],
  [/./, 'check "servers", and make sure that a NATS server is running there'],
]

function explain(failures: ReadonlyMap<string, Error>): string {
  const reasons = [...failures].map(([address, { message }]) => `${address}: ${message.trim()}`)
  const messages = [...failures.values()].map(({ message }) => message).join('\n')
  const [, wayOut] = WAYS_OUT.find(([failure]) => failure.test(messages)) ?? WAYS_OUT.at(-1)!
  return `no NATS server accepted the connection (${reasons.join(', ')}); ${wayOut}`
}
