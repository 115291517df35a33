import type { ClientSystem } from '@troupe/core/client'
import { sleep } from '../../time/sleep.ts'

/** A server's refusal of a client, which only a sign-in or a deploy changes. */
export interface Refusal {
  readonly address: string
  /** The code of the event `link-refused`. */
  readonly code: string
  readonly message: string
  /** In ms of the clock. */
  readonly atMs: number
  /** The time of the first refusal with this code since the last connection. */
  readonly sinceMs: number
}

/** The codes with which a server refuses a client that it has never let in, because their settings differ. */
const MISMATCHES: ReadonlySet<string> = new Set(['secret', 'cluster', 'protocol'])
/** Requests cause at most one attempt to connect within this time. */
const RETRY_MS = 1_000

const all = /* @__PURE__ */ new WeakMap<ClientSystem, Refusals>()

/** Remembers why a client has no server. */
export class Refusals {
  /** The last refusal that left the client without a server. It outlives the next connection, so no waiting request misses it. */
  #latest: Refusal | null = null
  readonly #system: ClientSystem
  #isCurrent = false
  #wasConnected: boolean
  #isRetrying = false

  static of(system: ClientSystem): Refusals {
    const refusals = all.get(system) ?? new Refusals(system)
    all.set(system, refusals)
    return refusals
  }

  private constructor(system: ClientSystem) {
    this.#system = system
    this.#wasConnected = system.peers.length > 0
    system.events.subscribe((event) => {
      if (event.type === 'link-refused') this.#refused(event.peer, event.code, event.message)
      if (event.type !== 'peer-up') return
      this.#isCurrent = false
      this.#wasConnected = true
    })
  }

  /** The last refusal, unless the client has connected since. */
  get current(): Refusal | null {
    return this.#isCurrent ? this.#latest : null
  }

  /**
   * Starts to watch for refusals on behalf of a request.
   *
   * @returns a function that returns the refusal that ends the request, or null
   */
  watch(): () => Refusal | null {
    const { current } = this
    const known = this.#latest
    if (current !== null) void this.#retry(current)
    return () => {
      const latest = this.#latest
      if (latest === known) return null
      // A request of one caller must not be sent for the next one. A request that was made while signed out belongs to nobody.
      return latest!.code === 'denied' || (latest!.code === 'quarantined' && current === null) ? latest : null
    }
  }

  /** Connects without waiting for the backoff, because a sign-in or a deploy may have happened since the last refusal. */
  async #retry({ address, code, atMs }: Refusal): Promise<void> {
    if (this.#isRetrying) return
    const system = this.#system
    this.#isRetrying = true
    const waitMs = atMs + RETRY_MS - system.clock.now()
    if (waitMs > 0) await sleep(system, waitMs)
    // The outcome arrives as an event.
    const connect = (): Promise<unknown> => system.connect(address, { timeoutMs: RETRY_MS }).catch(() => {})
    await connect()
    // A client that has become another caller is refused once.
    if (code === 'denied' && this.current?.code === 'quarantined') await connect()
    this.#isRetrying = false
  }

  #refused(address: string, code: string, message: string): void {
    // A client that was connected may just have one wrong seed among several.
    const isLasting = code === 'denied' || code === 'quarantined' || (MISMATCHES.has(code) && !this.#wasConnected)
    if (!isLasting || this.#system.peers.length > 0) return
    const atMs = this.#system.clock.now()
    const sinceMs = this.current?.code === code ? this.current.sinceMs : atMs
    this.#latest = { address, code, message, atMs, sinceMs }
    this.#isCurrent = true
  }
}
