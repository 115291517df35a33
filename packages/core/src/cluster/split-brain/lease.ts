import type { Clock } from '../../host/runtime.ts'

/**
 * A lease outside of the cluster, with one owner at most: a row of a database, an object of Kubernetes, a file on a shared
 * disk. It expires unless it is renewed. Once granted to one owner it must be refused to all others until that owner has
 * released it, or has been silent for its `ttlMs`. Test yours with `leaseContract` of `@troupe/core/testing`.
 */
export interface ClusterLease {
  /**
   * Takes it, or takes it again.
   *
   * @param owner uid of a node
   * @param ttlMs how long `owner` keeps it without another call
   * @returns whether `owner` has it now; rejects when that is not known
   */
  acquire(owner: string, ttlMs: number): Promise<boolean>
  /**
   * Keeps it for another `ttlMs`.
   *
   * @returns false when `owner` does not have it any more; rejects when that is not known
   */
  renew(owner: string, ttlMs: number): Promise<boolean>
  /** Gives it up. Does nothing if `owner` does not have it. */
  release(owner: string): Promise<void>
}

/** A lease in memory: for simulations, and tests with several nodes in one process. */
export class MemoryLease implements ClusterLease {
  readonly #clock: Clock
  #owner: string | null = null
  #untilMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The present owner; null without one. */
  get owner(): string | null {
    return this.#clock.now() < this.#untilMs ? this.#owner : null
  }

  acquire(owner: string, ttlMs: number): Promise<boolean> {
    const isFree = this.owner === null || this.#owner === owner
    if (isFree) this.#extend(owner, ttlMs)
    return Promise.resolve(isFree)
  }

  renew(owner: string, ttlMs: number): Promise<boolean> {
    // Also after it has expired, as long as no other node has taken it.
    const isOwn = this.#owner === owner
    if (isOwn) this.#extend(owner, ttlMs)
    return Promise.resolve(isOwn)
  }

  release(owner: string): Promise<void> {
    if (this.#owner === owner) this.#owner = null
    return Promise.resolve()
  }

  #extend(owner: string, ttlMs: number): void {
    this.#owner = owner
    this.#untilMs = this.#clock.now() + ttlMs
  }
}

/** @param clock the same one for all nodes that share the lease */
export function memoryLease(clock: Clock): MemoryLease {
  return new MemoryLease(clock)
}
