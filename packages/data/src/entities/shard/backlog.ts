import type { Clock } from '@troupe/core'
import { assert } from '../../rows/errors.ts'
import type { Batch } from '../../rows/operations.ts'
import { bytesOfChange, isLargeBatch } from '../../shards/shards.ts'
import { WINDOW, WRITE_BYTES } from '../../shards/write-window.ts'
import type { Failure } from '../format/outcome.ts'

/** Below this cost, a write's duration measures the latency of the storage, not its throughput. */
const MEASURED_COST = WINDOW / 8
/** An ask needs this multiple of the storage's wait. The rest is for its handler and the way back. */
const WAIT_FACTOR = 1.5

interface Operation {
  readonly sinceMs: number
  readonly cost: number
  /** The cost of all operations in progress when this one started, including its own. */
  readonly ahead: number
}

/**
 * Admission control for the entities of one shard. A turn cannot be undone, so an ask is rejected before its turn if its write
 * would wait longer than its timeout.
 *
 * A burst of asks is accepted in full if it arrives before the shard's first commit.
 */
export class Backlog {
  readonly #clock: Clock
  /** The writes in progress, oldest first. */
  readonly #operations = new Set<Operation>()
  #cost = 0
  /** The speed of the storage since it was last idle; 0 while unknown. */
  #msPerCost = 0
  /** Whether a large write is in progress that does not count. It travels in parts, and other writes pass between them. */
  #hasLarge = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the storage has more than a window of writes. Below that, nothing is rejected. */
  get isFull(): boolean {
    return this.#cost >= WINDOW
  }

  /** @returns a function to call when the write has finished */
  add(batches: readonly Batch[]): () => void {
    let cost = WRITE_BYTES * batches.length
    for (const batch of batches) for (const { key, value } of batch) cost += bytesOfChange(key, value?.length ?? 0)
    if (!this.#hasLarge && cost > MEASURED_COST && batches.some(isLargeBatch)) {
      this.#hasLarge = true
      return () => {
        this.#hasLarge = false
      }
    }
    this.#cost += cost
    const operation: Operation = { sinceMs: this.#clock.now(), cost, ahead: this.#cost }
    this.#operations.add(operation)
    return () => {
      const wasInProgress = this.#operations.delete(operation)
      assert(wasInProgress, 'a write finishes once')
      const tookMs = this.#clock.now() - operation.sinceMs
      this.#cost -= cost
      if (this.#cost === 0) this.#msPerCost = 0
      else if (operation.ahead >= MEASURED_COST) this.#msPerCost = tookMs / operation.ahead
    }
  }

  /** @returns null if a request with this much time left is admitted */
  refusal(remainingMs: number): Failure | null {
    const [oldest] = this.#operations
    const waitMs = Math.max(this.#cost * this.#msPerCost, oldest === undefined ? 0 : this.#clock.now() - oldest.sinceMs)
    return refusalAfter(waitMs, remainingMs)
  }
}

/** @returns null if a request with `remainingMs` left can wait for `waitMs` */
export function refusalAfter(waitMs: number, remainingMs: number): Failure | null {
  if (WAIT_FACTOR * waitMs < remainingMs) return null
  const what = "the entity's shard is overloaded and cannot commit this request within its timeout"
  return {
    outcome: 'not-sent',
    reason: 'mailbox-full',
    cause: new Error(`${what}; send fewer requests concurrently, or raise timeoutMs`),
  }
}
