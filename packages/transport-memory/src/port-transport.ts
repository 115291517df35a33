import { DialError, InvalidOptionError, type Link, type Runtime, type Scheduler, type Transport } from '@troupe/core'
import { NotListeningError } from '@troupe/core/internal/network'
import { type Port, PortLink } from './port-link.ts'

/** A `MessagePort`, a `Worker` of Node or of a page, Node's `parentPort`, or `self` in a Web Worker. */
export interface PortLike {
  postMessage(message: unknown, transfer: never): void
}

/** A transport between the threads of one process or page. */
export interface PortTransport extends Transport {
  /**
   * Makes the system behind a port reachable. Other messages on the port are left alone.
   *
   * @returns removes the port, and ends its links. Call it when you terminate a Web Worker, whose end a page cannot see
   * @throws {InvalidOptionError}
   */
  add(port: PortLike): () => void
}

/**
 * Creates a transport over message ports. A link lasts until a side closes it or its thread exits, however long that thread blocks.
 *
 * ```ts
 * const transport = portTransport('port://main', [new Worker('./worker.js')]) // in the main thread
 * const transport = portTransport('port://worker', [parentPort]) // in the worker
 * ```
 * @param address `port://` and a name that no other thread uses
 * @throws {InvalidOptionError}
 */
export function portTransport(address: string, ports: readonly PortLike[] = []): PortTransport {
  if (typeof address !== 'string' || !/^port:\/\/./.test(address))
    throw new InvalidOptionError('portTransport', 'address', '"port://" followed by a name', address)
  if (!Array.isArray(ports)) throw new InvalidOptionError('portTransport', 'ports', 'a list of ports or workers', ports)
  const transport = new Ports(address)
  for (const port of ports) transport.add(port)
  return transport
}

/** A dial goes to every added port, each with a new channel. The first message on that channel says whether it is accepted. */
interface Dial {
  readonly troupe: 'dial'
  readonly from: string
  readonly to: string
  readonly channel: Port
}

/** A side announces that it listens, and later that it has closed. `hello` is answered by `listening`, which it may have missed. */
interface Announcement {
  readonly troupe: 'hello' | 'listening' | 'closed'
}

/** An added port, and the channels that were made through it. */
interface Neighbour {
  readonly port: PortLike
  /** A worker loses the messages that arrive before it listens, so dials wait while this is `unknown`. */
  state: 'unknown' | 'listening' | 'closed'
  readonly links: Set<PortLink>
  /** The unanswered dials. Each is called when `state` changes. */
  readonly dials: Set<() => void>
  unlisten: (() => void) | null
}

class Ports implements PortTransport {
  readonly name = 'port'
  readonly #address: string
  readonly #neighbours = new Set<Neighbour>()
  #accept: (link: Link) => void = () => {}
  #scheduler: Scheduler | null = null
  #isClosed = false

  constructor(address: string) {
    this.#address = address
  }

  add(port: PortLike): () => void {
    if (typeof port?.postMessage !== 'function')
      throw new InvalidOptionError('portTransport', 'port', 'a MessagePort or a worker', port)
    const neighbour: Neighbour = { port, state: 'unknown', links: new Set(), dials: new Set(), unlisten: null }
    this.#neighbours.add(neighbour)
    if (this.#scheduler !== null && !this.#isClosed) this.#listenTo(neighbour)
    return () => this.#remove(neighbour, 'lost', 'the port was removed')
  }

  async listen(accept: (link: Link) => void, runtime: Runtime): Promise<string> {
    this.#accept = accept
    this.#scheduler = runtime.scheduler
    for (const neighbour of this.#neighbours) this.#listenTo(neighbour)
    return this.#address
  }

  async dial(address: string, signal: AbortSignal): Promise<Link> {
    if (this.#scheduler === null) throw new NotListeningError(`port transport ${this.#address}`)
    if (this.#isClosed) throw new DialError(address, `${this.#address} is closed`)
    const over = new AbortController()
    const abort = (): void => over.abort()
    signal.addEventListener('abort', abort)
    try {
      const neighbours = signal.aborted ? [] : [...this.#neighbours]
      return await Promise.any(neighbours.map((neighbour) => this.#dialThrough(neighbour, address, over.signal)))
    } catch {
      if (signal.aborted) throw new DialError(address, 'the dial was aborted', { cause: signal.reason })
      throw new DialError(address, 'no system behind the ports of this transport has that address')
    } finally {
      signal.removeEventListener('abort', abort)
      abort()
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const neighbour of this.#neighbours) this.#remove(neighbour, 'normal', `${this.#address} closed`)
  }

  #remove(neighbour: Neighbour, code: 'normal' | 'lost', reason: string): void {
    if (!this.#neighbours.delete(neighbour)) return
    neighbour.unlisten?.()
    announce(neighbour, 'closed')
    enter(neighbour, 'closed')
    for (const link of neighbour.links) link.close(code, reason)
  }

  #listenTo(neighbour: Neighbour): void {
    const onMessage = (message: unknown): void => {
      const kind = (message as Partial<Dial | Announcement> | null)?.troupe
      if (kind === 'dial') return void this.#answer(neighbour, message as Dial)
      if (kind === 'hello') announce(neighbour, 'listening')
      if (kind === 'hello' || kind === 'listening') enter(neighbour, 'listening')
      else if (kind === 'closed') enter(neighbour, 'closed')
    }
    // The links end by their own channels, after their last frames.
    const onExit = (): void => {
      enter(neighbour, 'closed')
      this.#neighbours.delete(neighbour)
    }
    neighbour.unlisten = listenTo(neighbour.port, onMessage, onExit)
    announce(neighbour, 'hello')
  }

  #answer(neighbour: Neighbour, { from, to, channel }: Dial): void {
    channel.postMessage(to === this.#address)
    if (to !== this.#address) return void channel.close()
    const link = this.#linkOver(channel, neighbour, from)
    channel.addEventListener('message', ({ data }) => link.receive(data))
    channel.start()
    this.#accept(link)
  }

  #dialThrough(neighbour: Neighbour, to: string, signal: AbortSignal): Promise<Link> {
    return new Promise((resolve, reject) => {
      const { port1, port2 } = new MessageChannel()
      const channel = port1 as unknown as Port
      let link: PortLink | null = null
      let isSent = false
      const refuse = (): void => {
        if (!neighbour.dials.delete(proceed)) return
        channel.close()
        reject(null)
      }
      const proceed = (): void => {
        if (neighbour.state === 'closed') return void refuse()
        if (neighbour.state === 'unknown' || isSent) return
        isSent = true
        neighbour.port.postMessage({ troupe: 'dial', from: this.#address, to, channel: port2 }, [port2] as never)
      }
      channel.addEventListener('message', ({ data }) => {
        if (link !== null) return link.receive(data)
        if (data !== true || !neighbour.dials.delete(proceed)) return refuse()
        link = this.#linkOver(channel, neighbour, to)
        resolve(link)
      })
      channel.start()
      neighbour.dials.add(proceed)
      signal.addEventListener('abort', refuse)
      proceed()
    })
  }

  #linkOver(channel: Port, neighbour: Neighbour, peer: string): PortLink {
    const link = new PortLink(channel, peer, this.#scheduler!, () => neighbour.links.delete(link))
    neighbour.links.add(link)
    channel.addEventListener('close', () => link.ended('lost', `the thread of ${peer} has exited`))
    return link
  }
}

function announce({ port }: Neighbour, troupe: Announcement['troupe']): void {
  port.postMessage({ troupe } satisfies Announcement, [] as never)
}

function enter(neighbour: Neighbour, state: Neighbour['state']): void {
  neighbour.state = state
  for (const proceed of neighbour.dials) proceed()
}

/** Node's workers and ports have the first two methods, and those of browsers the others. */
interface Events {
  on?(type: string, listener: (message: unknown) => void): void
  off?(type: string, listener: (message: unknown) => void): void
  addEventListener(type: string, listener: (event: { readonly data: unknown }) => void): void
  removeEventListener(type: string, listener: (event: { readonly data: unknown }) => void): void
  start?(): void
}

/** @returns removes the listeners */
function listenTo(port: PortLike, onMessage: (message: unknown) => void, onEnd: () => void): () => void {
  const events = port as unknown as Events
  if (events.on !== undefined) {
    const listeners = Object.entries({ message: onMessage, exit: onEnd, close: onEnd })
    for (const [type, listener] of listeners) events.on(type, listener)
    return () => {
      for (const [type, listener] of listeners) events.off!(type, listener)
    }
  }
  const listener = ({ data }: { readonly data: unknown }): void => onMessage(data)
  events.addEventListener('message', listener)
  events.start?.()
  return () => events.removeEventListener('message', listener)
}
