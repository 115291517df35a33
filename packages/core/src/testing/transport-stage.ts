import { realRuntime } from '../host/host.ts'
import type { Runtime, Scheduler } from '../host/runtime.ts'
import type { CloseCode, Link, LinkHandlers, Transport } from '../network/transport/transport.ts'

/** Two new transports that can reach each other. The suite calls `listen` on each, and closes them. */
export interface TransportPair {
  /** The transport that accepts: its `listen` resolves with an address. */
  readonly server: Transport
  /** The transport that dials. */
  readonly client: Transport
  /** An address where nobody listens. */
  readonly nobody: string
  /** Another transport, which tries to listen on `address`. */
  rival(address: string): Transport
}

interface Connection {
  readonly client: LinkRecorder
  readonly server: LinkRecorder
}

/** The two transports of one test, and the links between them. */
export class TransportStage {
  readonly runtime: Runtime = realRuntime()
  readonly scheduler: Scheduler = this.runtime.scheduler
  readonly pair: TransportPair
  address = ''
  /** Called with each link that the server accepts. */
  onAccept: (link: Link) => void = () => {}
  readonly #accepted: Link[] = []
  #wanted: ((link: Link) => void) | null = null
  readonly #transports: Transport[]

  constructor(pair: TransportPair) {
    this.pair = pair
    this.#transports = [pair.client, pair.server]
  }

  async listen(): Promise<void> {
    const accept = (link: Link): void => {
      this.onAccept(link)
      if (this.#wanted === null) this.#accepted.push(link)
      else this.#wanted(link)
      this.#wanted = null
    }
    const address = await this.pair.server.listen(accept, this.runtime)
    if (address === null) throw new Error('the server of a pair must listen, but listen answered null')
    this.address = address
    await this.pair.client.listen(() => {}, this.runtime)
  }

  /** Makes a link with both ends open. Make one at a time: only the order says which ends belong together. */
  async connect(signal?: AbortSignal): Promise<Connection> {
    const [clientLink, serverLink] = await this.connectUnopened(signal)
    const client = new LinkRecorder(clientLink, this.scheduler)
    const server = new LinkRecorder(serverLink, this.scheduler)
    client.link.open(client)
    server.link.open(server)
    return { client, server }
  }

  async connectUnopened(signal: AbortSignal = new AbortController().signal): Promise<[client: Link, server: Link]> {
    const client = await this.#within(this.pair.client.dial(this.address, signal), 'a dial to succeed')
    const earlier = this.#accepted.shift()
    if (earlier !== undefined) return [client, earlier]
    const accepted = new Promise<Link>((resolve) => {
      this.#wanted = resolve
    })
    return [client, await this.#within(accepted, 'the server to accept a link')]
  }

  rival(address: string): Transport {
    const transport = this.pair.rival(address)
    this.#transports.push(transport)
    return transport
  }

  /** Resolves with the error of `promise`. */
  rejection(promise: Promise<unknown>): Promise<unknown> {
    const inverted = promise.then(
      (value) => Promise.reject(new Error(`expected a rejection, got ${String(value)}`)),
      (error: unknown) => error,
    )
    return this.#within(inverted, 'a rejection')
  }

  /** Resolves once `condition` holds. Checks it in each turn of the event loop. */
  async until(what: string, condition: () => boolean): Promise<void> {
    let gaveUp = false
    const polled = (async () => {
      while (!condition() && !gaveUp) await this.#turn()
    })()
    await this.#within(polled, what).finally(() => {
      gaveUp = true
    })
  }

  /** Waits for 20 turns of the event loop, so that calls that must not come would have come. */
  async idle(): Promise<void> {
    for (let i = 0; i < 20; i++) await this.#turn()
  }

  async close(): Promise<void> {
    for (const transport of this.#transports) await transport.close()
  }

  #turn(): Promise<void> {
    return new Promise((resolve) => this.scheduler.yield(resolve))
  }

  #within<T>(promise: Promise<T>, what: string): Promise<T> {
    return within(this.scheduler, promise, () => what)
  }
}

/** Records the calls of a link to its handlers, and lets a test wait for them. */
export class LinkRecorder implements LinkHandlers {
  readonly link: Link
  readonly frames: Uint8Array[] = []
  /** One `code: reason` per call of `close`. More than one is a bug of the transport. */
  readonly endings: string[] = []
  drains = 0
  /** Calls after `close`. More than 0 is a bug of the transport. */
  callsAfterEnd = 0
  /** Called with each frame after it was recorded. */
  onFrame: (bytes: Uint8Array) => void = () => {}
  readonly #scheduler: Scheduler
  #waiting: Waiting[] = []

  /** Does not open the link: call `link.open(recorder)`. */
  constructor(link: Link, scheduler: Scheduler) {
    this.link = link
    this.#scheduler = scheduler
  }

  frame(bytes: Uint8Array): void {
    this.#count()
    this.frames.push(bytes)
    this.#wake()
    this.onFrame(bytes)
  }

  drain(): void {
    this.#count()
    this.drains++
    this.#wake()
  }

  close(code: CloseCode, reason: string): void {
    this.#count()
    this.endings.push(`${code}: ${reason}`)
    this.#wake()
  }

  /** Resolves once `condition` holds. Checks it after each call of a handler, and rejects after 50 s. */
  until(what: string, condition: () => boolean): Promise<void> {
    if (condition()) return Promise.resolve()
    const happened = new Promise<void>((resolve) => this.#waiting.push({ condition, resolve }))
    const seen = () =>
      `${this.frames.length} frames, ${this.drains} drains, endings: ${this.endings.join(', ') || 'none'}`
    return within(this.#scheduler, happened, () => `${what}; the link to ${this.link.peer} had ${seen()}`)
  }

  /** Resolves with the first ending. */
  async ended(): Promise<string> {
    await this.until('the link to end', () => this.endings.length > 0)
    return this.endings[0]!
  }

  #count(): void {
    if (this.endings.length > 0) this.callsAfterEnd++
  }

  #wake(): void {
    for (const waiting of this.#waiting) if (waiting.condition()) waiting.resolve()
    this.#waiting = this.#waiting.filter((waiting) => !waiting.condition())
  }
}

interface Waiting {
  readonly condition: () => boolean
  readonly resolve: () => void
}

/** Resolves like `promise`, or rejects after 50 s with what the test waited for. */
export function within<T>(scheduler: Scheduler, promise: Promise<T>, what: () => string): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = scheduler.after(PATIENCE_MS, () => reject(new Error(`waited ${PATIENCE_MS} ms for ${what()}`)))
    promise.then(resolve, reject).finally(() => timer.cancel())
  })
}

/** Much longer than any step takes, for machines that stall. */
const PATIENCE_MS = 50_000
