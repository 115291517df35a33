import type { Clock } from '@troupe/core'
import { WINDOW, WRITE_BYTES } from '../../client/write-window.ts'
import type { Batch } from '../../rows/operations.ts'
import type { Failure } from '../storage/outcome.ts'
import { bytesOfChange } from '../storage/row-keys.ts'

/** A request is admitted if it has this many times the expected wait left. */
const MARGIN = 1.5
/** The time of less than this tells the latency of the storage, and not its speed. */
const MEASURED_COST = WINDOW / 8

interface Operation {
  readonly sinceMs: number
  readonly cost: number
  /** The cost of all operations in progress when it began, with its own. */
  readonly ahead: number
}

/**
 * Admission control for the entities of one shard. A turn cannot be taken back, so an ask whose write would wait for longer than its
 * timeout is rejected before its turn.
 */
export class Backlog {
  readonly #clock: Clock
  /** The writes in progress, oldest first. */
  readonly #operations = new Set<Operation>()
  #cost = 0
  /** The speed of the storage since it was last idle; 0 while it is not known. */
  #msPerCost = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the storage has more than a window of writes. Below that, nothing is rejected. */
  get isFull(): boolean {
    return this.#cost >= WINDOW
  }

  /** @returns call it when the write has ended */
  add(batches: readonly Batch[]): () => void {
    let cost = WRITE_BYTES * batches.length
    for (const batch of batches) for (const { key, value } of batch) cost += bytesOfChange(key, value?.length ?? 0)
    this.#cost += cost
    const operation: Operation = { sinceMs: this.#clock.now(), cost, ahead: this.#cost }
    this.#operations.add(operation)
    return () => {
      this.#operations.delete(operation)
      this.#cost -= cost
      if (this.#cost === 0) this.#msPerCost = 0
      else if (operation.ahead >= MEASURED_COST)
        this.#msPerCost = (this.#clock.now() - operation.sinceMs) / operation.ahead
    }
  }

  /** @returns null if a request with so much time left may have its turn */
  refusal(remainingMs: number): Failure | null {
    const [oldest] = this.#operations
    const waitMs = Math.max(this.#cost * this.#msPerCost, oldest === undefined ? 0 : this.#clock.now() - oldest.sinceMs)
    if (MARGIN * waitMs < remainingMs) return null
    const what = "the entity's shard is overloaded and cannot commit this request within its timeout"
    return {
      outcome: 'not-sent',
      reason: 'mailbox-full',
      cause: new Error(`${what}; send fewer requests concurrently, or raise timeoutMs`),
    }
  }
}
