import {
  AddressInUseError,
  type CloseCode,
  DialError,
  InvalidOptionError,
  type Link,
  type LinkHandlers,
  type Runtime,
  type Scheduler,
  type Transport,
} from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { NotListeningError } from '@troupe/core/internal/network'

/** A network inside one process, whose connections can be cut. Addresses are complete: `memory://a`. */
export interface MemoryNetwork {
  /**
   * Creates a transport of this network. Each belongs to one system.
   *
   * @param address `memory://` and a name. Default: `memory://1`, `memory://2` and so on
   * @throws {InvalidOptionError} if `address` has another form
   */
  transport(address?: string): Transport
  /** Ends the links between two addresses with code `lost`, frames on their way included. Dials fail from now on. */
  cut(a: string, b: string): void
  /** Lets the two addresses dial each other again. */
  restore(a: string, b: string): void
  /**
   * Simulates the death of the process at `address`. Its links end with code `lost`, frames on their way included. Its
   * transport neither accepts nor dials any more, and a new one may listen on the address.
   */
  sever(address: string): void
}

export interface MemoryNetworkOptions {
  /** Maximum of bytes on their way on one link, in one direction; above it `send` returns false. Default: 1 MiB. */
  readonly highWaterBytes?: number
}

/**
 * Creates an empty network.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function memoryNetwork(options: MemoryNetworkOptions = {}): MemoryNetwork {
  checkOptions('memoryNetwork', options, { highWaterBytes: is.integer(1) })
  return new Network(options.highWaterBytes ?? 1024 * 1024)
}

class Network implements MemoryNetwork {
  readonly highWaterBytes: number
  readonly #listeners = new Map<string, MemoryTransport>()
  readonly #cuts = new Set<string>()
  #made = 0

  constructor(highWaterBytes: number) {
    this.highWaterBytes = highWaterBytes
  }

  transport(address: string = `${SCHEME}${++this.#made}`): Transport {
    if (typeof address !== 'string' || !address.startsWith(SCHEME) || address === SCHEME) {
      throw new InvalidOptionError('memory transport', 'address', `"${SCHEME}" followed by a name`, address)
    }
    return new MemoryTransport(this, address)
  }

  cut(a: string, b: string): void {
    this.#cuts.add(wire(a, b))
    this.#listeners.get(a)?.severLinks(`the link between ${a} and ${b} was cut`, b)
  }

  restore(a: string, b: string): void {
    this.#cuts.delete(wire(a, b))
  }

  sever(address: string): void {
    const transport = this.#listeners.get(address)
    this.#listeners.delete(address)
    transport?.die()
  }

  join(transport: MemoryTransport): void {
    if (this.#listeners.has(transport.address)) throw new AddressInUseError(transport.address)
    this.#listeners.set(transport.address, transport)
  }

  leave(transport: MemoryTransport): void {
    // A new transport may have the address by now.
    if (this.#listeners.get(transport.address) === transport) this.#listeners.delete(transport.address)
  }

  /** @throws {DialError} */
  find(from: string, to: string): MemoryTransport {
    if (this.#cuts.has(wire(from, to))) throw new DialError(to, `the link from ${from} is cut`)
    const transport = this.#listeners.get(to)
    if (transport === undefined) throw new DialError(to, 'no node listens at that address')
    return transport
  }
}

class MemoryTransport implements Transport {
  readonly name = 'memory'
  readonly address: string
  readonly #network: Network
  readonly #links = new Set<MemoryLink>()
  #accept: (link: Link) => void = () => {}
  #scheduler: Scheduler | null = null
  #isClosed = false

  constructor(network: Network, address: string) {
    this.#network = network
    this.address = address
  }

  async listen(accept: (link: Link) => void, runtime: Runtime): Promise<string> {
    this.#network.join(this)
    this.#accept = accept
    this.#scheduler = runtime.scheduler
    return this.address
  }

  dial(address: string, signal: AbortSignal): Promise<Link> {
    return new Promise((resolve, reject) => {
      const attempt = (): void => {
        try {
          resolve(this.#connect(address, signal))
        } catch (error) {
          reject(error)
        }
      }
      // A dial takes a turn, and uses the state of the network at its end.
      this.scheduler.yield(attempt)
    })
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#network.leave(this)
    for (const link of this.#links) link.close('normal', `${this.address} closed`)
  }

  /** Ends the links to `peer`, or all of them. */
  severLinks(reason: string, peer: string | null): void {
    for (const link of this.#links) if (peer === null || link.peer === peer) link.sever(reason)
  }

  die(): void {
    this.#isClosed = true
    this.severLinks(`${this.address} died`, null)
  }

  ended(link: MemoryLink): void {
    this.#links.delete(link)
  }

  get scheduler(): Scheduler {
    if (this.#scheduler === null) throw new NotListeningError(`memory transport ${this.address}`)
    return this.#scheduler
  }

  get highWaterBytes(): number {
    return this.#network.highWaterBytes
  }

  /** @throws {DialError} */
  #connect(address: string, signal: AbortSignal): Link {
    if (this.#isClosed) throw new DialError(address, `${this.address} is closed`)
    if (signal.aborted) throw new DialError(address, 'the dial was aborted', { cause: signal.reason })
    const target = this.#network.find(this.address, address)
    const [ours, theirs] = MemoryLink.pair(this, target)
    this.#links.add(ours)
    target.#links.add(theirs)
    target.#accept(theirs)
    return ours
  }
}

const SCHEME = 'memory://'

/** A key for two addresses, the same from both ends. */
function wire(a: string, b: string): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`
}

export interface MemoryTransportOptions {
  /** The network to join. Default: a new one without other nodes. */
  readonly network?: MemoryNetwork
  /** `memory://` and a name. Default: `memory://1`, `memory://2` and so on. */
  readonly address?: string
}

/**
 * Creates a transport between systems of one process. Use it in tests, and for a system that runs alone.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function memoryTransport(options: MemoryTransportOptions = {}): Transport {
  // The network checks the address.
  checkOptions('memoryTransport', options, { network: is.object, address: is.anything })
  return (options.network ?? memoryNetwork()).transport(options.address)
}

/**
 * One end of a link. `send` copies a frame into the inbox of the other end. Each end delivers all waiting frames in one
 * task of its scheduler.
 */
class MemoryLink implements Link {
  readonly peer: string
  readonly #side: MemoryTransport
  // Set by `pair` before anyone uses the link.
  #other!: MemoryLink
  #handlers: LinkHandlers | null = null
  #inbox: Uint8Array[] = []
  #bufferedBytes = 0
  /** `send` has returned false, and `drain` has not been called since. */
  #isBlocked = false
  #isDrainDue = false
  #isScheduled = false
  /** Frames are no longer delivered. */
  #isDeaf = false
  /** How the link ends, once the inbox is empty. Null while it is open. Both ends get theirs in the same call. */
  #ending: Ending | null = null
  /** Made once: a closure per delivery would cost more than the delivery. */
  readonly #task = (): void => this.#deliver()

  private constructor(side: MemoryTransport, peer: string) {
    this.#side = side
    this.peer = peer
  }

  /** The two ends of a new link. */
  static pair(a: MemoryTransport, b: MemoryTransport): [atA: MemoryLink, atB: MemoryLink] {
    const atA = new MemoryLink(a, b.address)
    const atB = new MemoryLink(b, a.address)
    atA.#other = atB
    atB.#other = atA
    return [atA, atB]
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  open(handlers: LinkHandlers): void {
    this.#handlers = handlers
    this.#schedule()
  }

  send(frame: Uint8Array): boolean {
    const other = this.#other
    if (this.#ending !== null) return false
    // Not `frame.slice()`: for a Buffer that is a view, and the receiver would share the sender's bytes.
    other.#inbox.push(new Uint8Array(frame))
    other.#schedule()
    this.#bufferedBytes += frame.length
    if (this.#bufferedBytes > this.#side.highWaterBytes) this.#isBlocked = true
    return !this.#isBlocked
  }

  close(code: CloseCode, reason: string): void {
    if (this.#ending !== null) return
    this.#isDeaf = true
    this.#end(code, reason)
    this.#other.#end(code, reason)
  }

  /** Ends both sides at once, like a cut cable. Frames on their way are lost. */
  sever(reason: string): void {
    for (const link of [this, this.#other]) {
      link.#isDeaf = true
      link.#end('lost', reason)
    }
  }

  #end(code: CloseCode, reason: string): void {
    this.#ending = { code, reason }
    this.#bufferedBytes = 0
    this.#side.ended(this)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled || this.#handlers === null) return
    this.#isScheduled = true
    // Not `defer`: two sides that answer each other at once would delay timers and sockets for ever.
    this.#side.scheduler.yield(this.#task)
  }

  #deliver(): void {
    this.#isScheduled = false
    const handlers = this.#handlers
    if (handlers === null) return
    try {
      this.#deliverFrames(handlers)
      if (this.#isDrainDue && this.#ending === null) {
        this.#isDrainDue = false
        handlers.drain()
      }
    } catch (thrown) {
      // Frames that the peer sent before it closed are lost, as these handlers fail.
      this.#isDeaf = true
      this.close('lost', `a handler threw: ${thrown instanceof Error ? thrown.message : String(thrown)}`)
    }
    if (this.#ending !== null && (this.#isDeaf || this.#inbox.length === 0)) this.#finish(handlers, this.#ending)
  }

  #deliverFrames(handlers: LinkHandlers): void {
    // Frames that arrive meanwhile wait for the next task, so that one link cannot use up the turn.
    const batch = this.#inbox
    this.#inbox = []
    // Checked for each frame, because a handler may close the link.
    for (let i = 0; i < batch.length && !this.#isDeaf; i++) {
      this.#other.#arrived(batch[i]!.length)
      handlers.frame(batch[i]!)
    }
  }

  #finish(handlers: LinkHandlers, ending: Ending): void {
    this.#handlers = null
    try {
      handlers.close(ending.code, ending.reason)
    } catch {
      // The link is over, so its error has no receiver.
    }
  }

  /** The other side has received `sizeBytes` of this side. */
  #arrived(sizeBytes: number): void {
    if (this.#ending !== null) return
    this.#bufferedBytes -= sizeBytes
    // Half of the maximum: a sender that is woken for one frame would be stopped by the next.
    if (this.#isBlocked && this.#bufferedBytes <= this.#side.highWaterBytes / 2) {
      this.#isBlocked = false
      this.#isDrainDue = true
      this.#schedule()
    }
  }
}

interface Ending {
  readonly code: CloseCode
  readonly reason: string
}
