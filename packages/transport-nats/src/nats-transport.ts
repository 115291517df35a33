import type { Msg } from '@nats-io/transport-node'
import {
  AddressInUseError,
  type Cancellable,
  DialError,
  type Link,
  ListenError,
  type Runtime,
  type Transport,
} from '@troupe/core'
import { toError } from '@troupe/core/internal/kernel'
import { NotListeningError } from '@troupe/core/internal/network'
import { Broker } from './broker.ts'
import { type LinkOwner, NatsLink } from './nats-link.ts'
import { type NatsTransportOptions, type Settings, settingsOf } from './options.ts'
import {
  encode,
  encodeEnding,
  HEADER_BYTES,
  integerAt,
  integers,
  isLinkSubject,
  isName,
  Kind,
  linkSubject,
  nodeSubject,
  VERSION,
} from './wire.ts'

/**
 * Links through a NATS server or cluster, for nodes that cannot accept connections. A node's address is `nats:NAME`. Needs
 * the package `@nats-io/transport-node`.
 *
 * ```ts
 * const transport = natsTransport({ servers: 'nats://127.0.0.1:4222', name: 'a' })
 * const system = await createSystem({ name: 'a', transport, seeds: ['nats:b'] })
 * ```
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function natsTransport(options: NatsTransportOptions): Transport {
  return new NatsTransport(settingsOf(options))
}

class NatsTransport implements Transport {
  readonly name = 'nats'
  readonly needsSecret: boolean
  readonly isUnguarded: boolean
  readonly #settings: Settings
  #endpoint: Endpoint | null = null
  #closing: Promise<void> | null = null

  constructor(settings: Settings) {
    this.#settings = settings
    this.needsSecret = settings.needsSecret
    this.isUnguarded = settings.isUnguarded
  }

  /** May be called again after a failure. */
  async listen(accept: (link: Link) => void, runtime: Runtime): Promise<string> {
    const endpoint = new Endpoint(this.#settings, runtime)
    this.#endpoint = endpoint
    try {
      await endpoint.listen(accept)
    } catch (error) {
      await endpoint.close()
      throw error
    }
    return endpoint.address
  }

  async dial(address: string, signal: AbortSignal): Promise<Link> {
    if (this.#endpoint === null) throw new NotListeningError('natsTransport')
    if (this.#closing !== null) throw new DialError(address, 'this transport is closed')
    return this.#endpoint.dial(address, signal)
  }

  close(): Promise<void> {
    this.#closing ??= this.#endpoint?.close() ?? Promise.resolve()
    return this.#closing
  }
}

const SCHEME = 'nats:'
const MIN_WINDOW_BYTES = 1024
const MAX_WINDOW_BYTES = 1024 * 1024
/** NATS may drop the request for a link, so a dial repeats it. */
const REDIAL_MS = 500
/** The server does not report that a permission is back, so a denied subscription is repeated after this time. */
const RESUBSCRIBE_MS = 500
/** A subscriber that does not answer a probe in this time is a dead node or a monitoring tool, and the name is free. */
const PROBE_TIMEOUT_MS = 2_000
/** That time is counted in steps, so that it does not pass while this thread is blocked and cannot read an answer. */
const PROBE_STEP_MS = 100

/** One node's name on NATS, and its links. */
class Endpoint {
  readonly address: string
  readonly #name: string
  readonly #settings: Settings
  readonly #runtime: Runtime
  readonly #broker: Broker
  readonly #links = new Set<NatsLink>()
  /** The diallers' subjects of accepted links, to recognize a repeated request. */
  readonly #diallers = new Set<string>()
  /** The window of each link. */
  #window: number
  /** Null while the node starts or stops. */
  #accept: ((link: Link) => void) | null = null
  #unsubscribe: () => void = () => {}
  #resubscription: Cancellable | null = null
  #isClosed = false
  #denial: string | null = null
  #onAllEnded: () => void = () => {}

  constructor(settings: Settings, runtime: Runtime) {
    this.#name = settings.name ?? runtime.ids.next()
    this.address = SCHEME + this.#name
    this.#settings = settings
    this.#runtime = runtime
    this.#window = shareOf(settings.windowBytes, 1)
    this.#broker = new Broker(settings, runtime, {
      reconnected: () => this.#subscribe(),
      disconnected: (reason) => this.#abortLinks(reason),
      denied: (reason, subject) => {
        this.#denial = reason
        if (subject === nodeSubject(settings.prefix, this.#name)) this.#subscribeLater()
        else this.#abortLinks(reason)
      },
    })
  }

  async listen(accept: (link: Link) => void): Promise<void> {
    await this.#broker.connect().catch((thrown) => {
      const { message, cause } = toError(thrown)
      throw new ListenError(this.address, message, { cause })
    })
    // Before the probe: two nodes that start together must not both find the name free.
    this.#subscribe()
    const isTaken = await this.#probe()
    const failure = this.#denial ?? this.#broker.outage
    if (failure !== null) throw new ListenError(this.address, failure)
    if (isTaken) throw new AddressInUseError(this.address, { wayOut: 'give each node its own "name" in natsTransport' })
    this.#accept = accept
  }

  dial(address: string, signal: AbortSignal): Promise<Link> {
    const name = address.slice(SCHEME.length)
    if (!address.startsWith(SCHEME) || !isName(name)) {
      const why = 'the address of a node is nats:NAME, with the "name" of its natsTransport; URLs belong in "servers"'
      throw new DialError(address, why, { retryable: false })
    }
    const obstacle = signal.aborted ? 'the attempt was aborted' : this.#broker.outage
    if (obstacle !== null) throw new DialError(address, obstacle)
    return new Promise((resolve, reject) => {
      let timer: Cancellable | undefined
      const abort = (): void => link.abort('lost', 'the node did not answer before the attempt was aborted')
      const settle = (): void => {
        timer?.cancel()
        signal.removeEventListener('abort', abort)
      }
      const link = this.#addLink(address, {
        accepted() {
          settle()
          resolve(link)
        },
        ended({ reason }) {
          settle()
          reject(new DialError(address, reason))
        },
      })
      const request = (): void => {
        const open = encode(Kind.open, VERSION, integers(this.#window))
        this.#broker.publish(nodeSubject(this.#settings.prefix, name), link.subject, open)
        timer = this.#runtime.scheduler.after(REDIAL_MS, request)
      }
      signal.addEventListener('abort', abort)
      request()
    })
  }

  async close(): Promise<void> {
    this.#accept = null
    this.#isClosed = true
    this.#resubscription?.cancel()
    this.#unsubscribe()
    for (const link of this.#links) link.close('normal', 'the transport was closed')
    if (this.#links.size > 0) await new Promise<void>((resolve) => (this.#onAllEnded = resolve))
    await this.#broker.close()
  }

  #subscribe(): void {
    const subject = nodeSubject(this.#settings.prefix, this.#name)
    this.#unsubscribe()
    this.#unsubscribe = this.#broker.subscribe(subject, (message) => this.#answer(message))
  }

  #subscribeLater(): void {
    this.#resubscription?.cancel()
    if (!this.#isClosed) this.#resubscription = this.#runtime.scheduler.after(RESUBSCRIBE_MS, () => this.#subscribe())
  }

  /** Uses both kinds of subject in both directions, so that a missing permission shows now. @returns whether a node answered */
  async #probe(): Promise<boolean> {
    const { prefix } = this.#settings
    const inbox = linkSubject(prefix, this.#runtime.ids.next())
    const probe = encode(Kind.probe, VERSION, integers())
    const isTaken = await new Promise<boolean>((resolve) => {
      const done = (isAnswered: boolean): void => {
        timer.cancel()
        unsubscribe()
        resolve(isAnswered)
      }
      let timer: Cancellable
      const wait = (remainingMs: number): void => {
        if (remainingMs <= 0) done(false)
        else timer = this.#runtime.scheduler.after(PROBE_STEP_MS, () => wait(remainingMs - PROBE_STEP_MS))
      }
      wait(PROBE_TIMEOUT_MS)
      const unsubscribe = this.#broker.subscribe(inbox, ({ data }) => done(data.length > 0))
      this.#broker.publish(nodeSubject(prefix, this.#name), inbox, probe)
    })
    this.#broker.publish(inbox, inbox, probe)
    await this.#broker.flush()
    // The client reports a denial some microtasks after it has arrived.
    await new Promise<void>((resolve) => this.#runtime.scheduler.yield(resolve))
    return isTaken
  }

  /** Handles a message to the node's name. Messages of other applications have no link to answer on. */
  #answer({ data, reply = '' }: Msg): void {
    if (!isLinkSubject(this.#settings.prefix, reply) || this.#diallers.has(reply)) return
    const refuse = (reason: string): void =>
      this.#broker.publish(reply, reply, encode(Kind.close, 0, encodeEnding({ code: 'normal', reason })))
    if (data[0] !== Kind.open) return void refuse('the name is taken')
    if (integerAt(data, 1) !== VERSION)
      return void refuse(`the remote NATS transport has version ${VERSION}; upgrade the older node`)
    if (this.#accept === null) return void refuse('the node is starting or stopping')
    this.#diallers.add(reply)
    const link = this.#addLink(`a node at ${reply}`, { ended: () => this.#diallers.delete(reply) })
    link.accept(reply, integerAt(data, HEADER_BYTES))
    this.#accept(link)
  }

  #addLink(peer: string, owner: LinkOwner): NatsLink {
    const { ids, scheduler } = this.#runtime
    this.#shareWindow(this.#links.size + 1)
    const subject = linkSubject(this.#settings.prefix, ids.next())
    const link = new NatsLink(peer, subject, this.#window, this.#broker, scheduler, {
      ...owner,
      ended: (ending) => {
        this.#links.delete(link)
        owner.ended(ending)
        // With slack, so that repeated dials to a dead node do not resize all links each time.
        if (shareOf(this.#settings.windowBytes, 2 * this.#links.size) > this.#window) this.#resize(2 * this.#window)
        if (this.#links.size === 0) this.#onAllEnded()
      },
    })
    this.#links.add(link)
    return link
  }

  /** The server buffers for a whole connection, so the windows of all links together must fit `windowBytes`. */
  #shareWindow(links: number): void {
    const share = shareOf(this.#settings.windowBytes, links)
    if (share < this.#window) this.#resize(share)
  }

  #resize(window: number): void {
    this.#window = window
    for (const link of this.#links) link.resize(window)
  }

  #abortLinks(reason: string): void {
    for (const link of this.#links) link.abort('lost', reason)
  }
}

/** A power of two, so that the share rarely changes. */
function shareOf(windowBytes: number, links: number): number {
  return Math.max(MIN_WINDOW_BYTES, Math.min(MAX_WINDOW_BYTES, 2 ** Math.floor(Math.log2(windowBytes / links))))
}
