import { Serial } from '@troupe/core/internal/kernel'

export const DEFAULT_BUDGET_BYTES: number = 64 * 1024 * 1024

/** A replica that holds memory which it can free by writing to the disk. */
export interface Account {
  /** Frees that memory, and reports the rest with {@link MemoryBudget.charge}. It does not reject. */
  release(): Promise<void>
}

/** Memory that can be read again, such as the rows that a listing has read ahead. */
export interface Cache {
  drop(): void
}

/**
 * The memory for the buffered rows, logs and histories of all replicas of a node, and for its listings.
 *
 * Above half of the limit, the replica with the most memory writes it to the disk, then the next one. At the limit, writes wait.
 * Caches get at most a quarter of the limit. Above that, the least recently used ones are dropped.
 */
export class MemoryBudget {
  /** Runs the writes to row files one after another, so that a crash leaves at most one file unsealed. */
  readonly flushes: Serial = new Serial()
  /** Runs large snapshots one after another. The shards of a keyspace reach their thresholds at the same time. */
  readonly snapshots: Serial = new Serial()
  /** The limit, once a replica has had to free memory. Until then 0, because the data is too small to use it. */
  neededBytes = 0
  readonly #limitBytes: number
  readonly #charges = new Map<Account, number>()
  /** The least recently used first. */
  readonly #caches = new Map<Cache, number>()
  #cacheBytes = 0
  /** Includes the caches. */
  #usedBytes = 0
  readonly #releasing = new Set<Account>()
  /** Null unless the limit is reached. */
  #room: { readonly promise: Promise<void>; readonly resolve: () => void } | null = null

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes
  }

  /** Sets the memory of an account. */
  charge(account: Account, bytes: number): void {
    this.#usedBytes += bytes - (this.#charges.get(account) ?? 0)
    if (bytes === 0) this.#charges.delete(account)
    else this.#charges.set(account, bytes)
    this.#balance()
  }

  /** Sets the memory of a cache that has just been used. */
  chargeCache(cache: Cache, bytes: number): void {
    this.#setCache(cache, bytes)
    for (const oldest of this.#caches.keys()) {
      if (this.#cacheBytes <= this.#limitBytes / 4) break
      oldest.drop()
      this.#setCache(oldest, 0)
    }
    this.#balance()
  }

  #setCache(cache: Cache, bytes: number): void {
    const addedBytes = bytes - (this.#caches.get(cache) ?? 0)
    this.#cacheBytes += addedBytes
    this.#usedBytes += addedBytes
    this.#caches.delete(cache)
    if (bytes > 0) this.#caches.set(cache, bytes)
  }

  #balance(): void {
    if (this.#room !== null && this.#usedBytes < this.#limitBytes) {
      this.#room.resolve()
      this.#room = null
    }
    if (this.#usedBytes > this.#limitBytes / 2) this.#releaseEnough()
  }

  /** Null below the limit. Otherwise a promise that resolves when the use is below it again. */
  room(): Promise<void> | null {
    if (this.#usedBytes < this.#limitBytes) return null
    if (this.#room === null) {
      let resolve!: () => void
      const promise = new Promise<void>((done) => {
        resolve = done
      })
      this.#room = { promise, resolve }
    }
    return this.#room.promise
  }

  /** A replica may take long, for example while it writes a snapshot. So the next one starts if the first would not free enough. */
  #releaseEnough(): void {
    let stayingBytes = this.#usedBytes
    for (const account of this.#releasing) stayingBytes -= this.#charges.get(account) ?? 0
    while (stayingBytes > this.#limitBytes / 2) {
      const waiting = [...this.#charges].filter(([account]) => !this.#releasing.has(account))
      const [largest, bytes] = waiting.reduce((a, b) => (b[1] > a[1] ? b : a))
      stayingBytes -= bytes
      void this.#release(largest)
    }
  }

  async #release(account: Account): Promise<void> {
    this.#releasing.add(account)
    this.neededBytes = this.#limitBytes
    // The caller is in the middle of an operation.
    await undefined
    await account.release()
    this.#releasing.delete(account)
    this.#releaseEnough()
  }
}
