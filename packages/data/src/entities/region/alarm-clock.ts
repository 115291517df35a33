import type { Cancellable } from '@troupe/core'
import { numberAt } from '../../rows/table.ts'
import { ALARMS, keyOf } from '../storage/row-keys.ts'
import type { ClaimedShard } from './claimed-shard.ts'

/** The maximum time between two polls of a shard with alarms, because the wall clock may be adjusted meanwhile. */
const MAX_WAIT_MS = 60_000
/** The delay before the index is read again while it has due rows. */
const RETRY_MS = 1_000

/** Wakes the entities of a shard at the times in its alarm index. It uses one timer for all of them. */
export class AlarmClock {
  readonly #shard: ClaimedShard
  #timer: Cancellable | null = null
  /** The wall time at which the timer fires. */
  #atMs = Number.POSITIVE_INFINITY

  constructor(shard: ClaimedShard) {
    this.#shard = shard
  }

  /** Called when the index gets a row for that time. */
  set(atMs: number): void {
    if (atMs >= this.#atMs) return
    this.#timer?.cancel()
    this.#atMs = atMs
    const waitMs = Math.min(MAX_WAIT_MS, atMs - this.#wallMs)
    this.#timer = this.#shard.after(Math.max(0, Math.ceil(waitMs)), () => {
      this.#atMs = Number.POSITIVE_INFINITY
      this.#fire().catch((error) => {
        this.#shard.region.retries(`read the alarms of shard ${this.#shard.number}`, error)
        this.set(this.#wallMs + RETRY_MS)
      })
    })
  }

  get #wallMs(): number {
    return this.#shard.region.clock.wall()
  }

  /** Wakes the entities that are due, repeatedly until their index rows are deleted, and then waits for the next one. */
  async #fire(): Promise<void> {
    const nowMs = this.#wallMs
    for await (const [row] of this.#shard.rows(ALARMS, `${ALARMS}\uffff`)) {
      const atMs = numberAt(row, 1)
      if (atMs > nowMs) return this.set(atMs)
      if (this.#shard.activationOf(keyOf(row)).fire(atMs)) this.set(nowMs + RETRY_MS)
    }
  }

  end(): void {
    this.#timer?.cancel()
  }
}
