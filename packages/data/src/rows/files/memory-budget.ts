import { Serial } from '@troupe/core'

export const DEFAULT_BUDGET_BYTES: number = 64 * 1024 * 1024

/** A replica that holds memory which it can free by writing to the disk. */
export interface Account {
  /** Frees that memory, and reports the rest with {@link MemoryBudget.charge}. It does not reject. */
  release(): Promise<void>
}

/**
 * The memory for the buffered rows, logs and histories of all replicas of a node.
 *
 * Above half of the limit, the replica with the most memory writes it to the disk, then the next one. At the limit, writes wait.
 */
export class MemoryBudget {
  /** Runs the writes to row files one after another, so that a crash leaves at most one file unsealed. */
  readonly flushes: Serial = new Serial()
  /** Runs large snapshots one after another. The shards of a keyspace reach their thresholds at the same time. */
  readonly snapshots: Serial = new Serial()
  readonly #limitBytes: number
  readonly #charges = new Map<Account, number>()
  #usedBytes = 0
  #isReleasing = false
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
    if (this.#room !== null && this.#usedBytes < this.#limitBytes) {
      this.#room.resolve()
      this.#room = null
    }
    if (!this.#isReleasing && this.#usedBytes > this.#limitBytes / 2) void this.#release()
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

  async #release(): Promise<void> {
    this.#isReleasing = true
    // The caller is in the middle of an operation.
    await undefined
    while (this.#usedBytes > this.#limitBytes / 2) {
      const [largest] = [...this.#charges].reduce((a, b) => (b[1] > a[1] ? b : a))
      await largest.release()
    }
    this.#isReleasing = false
  }
}
