import { type Cancellable, DialError, type Link, type Runtime, type Scheduler, type Transport } from '@troupe/core'
import { NotListeningError } from '@troupe/core/internal/network'
import { toUs } from './link-model.ts'
import { type Route, Travel } from './route.ts'
import { SimulatedLink } from './simulated-link.ts'
import type { Network } from './simulated-network.ts'

const SCHEME = 'sim://'

/** The transport of one run of a node. */
export class SimulatedTransport implements Transport {
  readonly name = 'sim'
  /** Name of the node. */
  readonly node: string
  readonly address: string
  isListening = false
  readonly #network: Network
  readonly #links = new Set<SimulatedLink>()
  readonly #dials = new Set<SimulatedDial>()
  #accept: (link: Link) => void = () => {}
  #runtime: Runtime | null = null
  #isClosed = false

  constructor(network: Network, node: string) {
    this.#network = network
    this.node = node
    this.address = `${SCHEME}${node}`
  }

  async listen(accept: (link: Link) => void, runtime: Runtime): Promise<string> {
    this.#network.claim(this)
    this.#accept = accept
    this.#runtime = runtime
    this.isListening = !this.#isClosed
    return this.address
  }

  dial(address: string, signal: AbortSignal): Promise<Link> {
    if (this.#isClosed) return Promise.reject(new DialError(address, `${this.address} is closed`))
    const name = address.startsWith(SCHEME) ? address.slice(SCHEME.length) : ''
    if (name === '') return Promise.reject(new DialError(address, `not an address of this network (${SCHEME}NAME)`))
    return new Promise((resolve, reject) => {
      const dial = new SimulatedDial(this.#network, this, address, name, signal, resolve, reject)
      this.#dials.add(dial)
      dial.start()
    })
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.isListening = false
    for (const dial of this.#dials) dial.fail(`${this.address} is closed`)
    for (const link of this.#links) link.close('normal', `${this.address} closed`)
  }

  /** Ends the process without telling its own side. */
  crash(): void {
    this.#isClosed = true
    this.isListening = false
    for (const dial of this.#dials) dial.crash()
    for (const link of this.#links) link.crash()
  }

  accept(link: Link): void {
    this.#accept(link)
  }

  /** Adds the end of a link on this side. */
  linked(link: SimulatedLink): void {
    this.#links.add(link)
  }

  /** Removes a link that has ended on this side. */
  ended(link: SimulatedLink): void {
    this.#links.delete(link)
  }

  dialled(dial: SimulatedDial): void {
    this.#dials.delete(dial)
  }

  /** The time of this side, in whole microseconds. Only differences count. */
  nowUs(): number {
    return toUs((this.#network.clock ?? this.#running.clock).now())
  }

  get scheduler(): Scheduler {
    return this.#running.scheduler
  }

  get #running(): Runtime {
    if (this.#runtime === null) throw new NotListeningError(`simulated transport ${this.address}`)
    return this.#runtime
  }
}

/** Initial retransmission timeout of TCP, in ms. */
const RETRY_MS = 1_000

/**
 * One attempt to make a link: a request and an answer. While a route is blocked, its message is repeated every second,
 * until the dial times out (`dialTimeoutMs`).
 */
class SimulatedDial {
  readonly #network: Network
  readonly #from: SimulatedTransport
  readonly #address: string
  readonly #there: Route
  readonly #back: Route
  readonly #signal: AbortSignal
  readonly #resolve: (link: Link) => void
  readonly #reject: (error: DialError) => void
  #deadline: Cancellable | null = null
  #link: SimulatedLink | null = null
  #isOver = false

  constructor(
    network: Network,
    from: SimulatedTransport,
    address: string,
    to: string,
    signal: AbortSignal,
    resolve: (link: Link) => void,
    reject: (error: DialError) => void,
  ) {
    this.#network = network
    this.#from = from
    this.#address = address
    this.#there = network.route(from.node, to)
    this.#back = network.route(to, from.node)
    this.#signal = signal
    this.#resolve = resolve
    this.#reject = reject
  }

  start(): void {
    if (this.#signal.aborted) return void this.#aborted()
    this.#signal.addEventListener('abort', this.#aborted)
    const { dialTimeoutMs } = this.#there.conditions
    this.#deadline = this.#from.scheduler.after(dialTimeoutMs, () => this.fail(`no answer within ${dialTimeoutMs} ms`))
    this.#request()
  }

  get #listener(): SimulatedTransport | null {
    return this.#network.listener(this.#there.to)
  }

  #request(): void {
    const { scheduler } = this.#listener ?? this.#from
    scheduler.after(this.#there.dialUs() / 1_000, () => this.#requested())
  }

  #requested(): void {
    if (this.#isOver) return
    if (this.#there.isBlocked) return void this.#later(() => this.#request())
    const listener = this.#listener
    if (listener !== null) {
      const { log } = this.#network
      const [ours, theirs] = SimulatedLink.pair(
        this.#network.nextLink(),
        this.#from,
        listener,
        this.#there,
        this.#back,
        log,
      )
      this.#link = ours
      log.link('linked', listener.node, this.#from.node, ours.id, '')
      listener.accept(theirs)
    }
    this.#from.scheduler.after(this.#back.travelUs(Travel.dial) / 1_000, () => this.#answered())
  }

  #answered(): void {
    if (this.#isOver) return
    if (this.#back.isBlocked) return void this.#later(() => this.#answered())
    const link = this.#link
    if (link === null) return void this.fail('no node listens at that address')
    this.#end()
    this.#network.log.link('linked', this.#there.from, this.#there.to, link.id, '')
    this.#network.log.link('dialled', this.#there.from, this.#there.to, link.id, '')
    this.#resolve(link)
  }

  #later(task: () => void): void {
    this.#from.scheduler.after(RETRY_MS, task)
  }

  readonly #aborted = (): void => this.fail('the dial was aborted', this.#signal.reason)

  /** Rejects the dial, unless it is over. */
  fail(why: string, cause?: unknown): void {
    if (this.#isOver) return
    this.#end()
    // The other side may have its end of the link already.
    this.#link?.abandon(why)
    this.#network.log.link('dialled', this.#there.from, this.#there.to, 0, why)
    this.#reject(new DialError(this.#address, why, cause === undefined ? {} : { cause }))
  }

  /** The dialling process is gone, so its promise stays pending. */
  crash(): void {
    if (!this.#isOver) this.#end()
  }

  #end(): void {
    this.#isOver = true
    this.#from.dialled(this)
    this.#deadline?.cancel()
    this.#signal.removeEventListener('abort', this.#aborted)
  }
}
