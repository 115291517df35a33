import type { Clock, ClusterLease, Random } from '@troupe/core'
import { type MemoryLease, memoryLease } from '@troupe/core/internal/network'
import type { SimulatedNode } from '@troupe/testkit'

/** Creates the lease of a run. */
const made = (clock: Clock): MemoryLease => memoryLease(clock)

/** The lease of a run, as one node reaches it: outside of the cluster, with delays, losses and outages. */
export class DistantLease implements ClusterLease {
  readonly #node: SimulatedNode
  readonly #lease: MemoryLease
  readonly #random: Random
  readonly #awayMs: number
  #isAway = false
  /** End of the current outage, or of the time without one, in ms. */
  #untilMs = 0

  /** @param awayMs longest outage for this node, in ms; 0 for lost requests and answers only */
  constructor(node: SimulatedNode, awayMs = 0) {
    this.#awayMs = awayMs
    this.#node = node
    this.#lease = node.outside(made)
    this.#random = node.random.stream('lease')
  }

  acquire(owner: string, ttlMs: number): Promise<boolean> {
    return this.#request(() => this.#lease.acquire(owner, ttlMs))
  }

  renew(owner: string, ttlMs: number): Promise<boolean> {
    return this.#request(() => this.#lease.renew(owner, ttlMs))
  }

  release(owner: string): Promise<void> {
    return this.#request(() => this.#lease.release(owner))
  }

  /** Takes up to 40 ms each way. Loses one request in 20, and one answer in 20. */
  async #request<T>(request: () => Promise<T>): Promise<T> {
    const random = this.#random
    if (this.#awayMs > 0) this.#updateOutage()
    if (this.#isAway) throw new Error('out of reach')
    await this.#delay(random.below(40))
    if (random.below(20) === 0) throw new Error('the request was lost')
    const answer = await request()
    await this.#delay(random.below(40))
    if (random.below(20) === 0) throw new Error('the answer was lost')
    return answer
  }

  #updateOutage(): void {
    const nowMs = this.#node.runtime.clock.now()
    if (nowMs < this.#untilMs) return
    this.#isAway = this.#random.below(3) === 0
    this.#untilMs = nowMs + this.#random.below(this.#awayMs)
  }

  #delay(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#node.runtime.scheduler.after(ms, resolve))
  }
}
