import type { Cancellable } from '@troupe/core'
import { MAX_AHEAD_MS, wasSetAhead } from '../format/recurrence.ts'
import { ALARMS, alarmRow, alarmTimeOf, keyOf } from '../format/row-keys.ts'
import { AT_CLAIM } from '../row/entity-row.ts'
import type { ClaimedShard } from './claimed-shard.ts'
import type { Row } from './listings.ts'

/** The maximum time between two checks of the wall clock, because it may be adjusted meanwhile. */
const MAX_WAIT_MS = 60_000
/** The delay before the index is read again while it has due rows. */
const RETRY_MS = 1_000
/** Usually only the first rows of the index are due. */
const FIRST_ROWS = 16

/** Wakes the entities of a shard at the times in its alarm index. It uses one timer for all of them. */
export class AlarmClock {
  readonly #shard: ClaimedShard
  readonly #wake: (key: string, atMs: number) => boolean
  #timer: Cancellable | null = null
  /** The wall time at which the timer fires. */
  #atMs = Number.POSITIVE_INFINITY
  /** Whether the rows at `AT_CLAIM` must be read. Each running job has one, and its entity stays in memory once it is woken. */
  #readsFromClaim = false
  /** The greatest lead of the wall clock over the monotonic one since the last review. That of an earlier claim is unknown. */
  #leadMs = Number.POSITIVE_INFINITY
  /** A review must not compete with the work that follows a claim. */
  readonly #firstReviewMs: number

  /** @param wake returns whether it must be called again for that row */
  constructor(shard: ClaimedShard, wake: (key: string, atMs: number) => boolean) {
    this.#shard = shard
    this.#wake = wake
    this.#firstReviewMs = shard.type.clock.now() + MAX_WAIT_MS
  }

  /** Called when the index gets a row for that time. */
  set(atMs: number): void {
    this.#reviewIfSetBack()
    if (atMs === AT_CLAIM) this.#readsFromClaim = true
    if (atMs >= this.#atMs || this.#shard.type.isRehearsal) return
    this.#timer?.cancel()
    this.#atMs = atMs
    const waitMs = Math.min(MAX_WAIT_MS, atMs - this.#wallMs)
    this.#timer = this.#shard.after(Math.max(0, Math.ceil(waitMs)), () => {
      this.#atMs = Number.POSITIVE_INFINITY
      if (atMs > this.#wallMs) return this.set(atMs)
      this.#fire().catch((error) => {
        this.#shard.type.retries(`read the alarms of shard ${this.#shard.number}`, error)
        this.#readsFromClaim = true
        this.set(this.#wallMs + RETRY_MS)
      })
    })
  }

  #reviewIfSetBack(): void {
    const { type, number } = this.#shard
    const nowMs = type.clock.now()
    const leadMs = this.#wallMs - nowMs
    this.#leadMs = Math.max(this.#leadMs, leadMs)
    if (this.#leadMs - leadMs <= MAX_AHEAD_MS || nowMs < this.#firstReviewMs || type.isRehearsal) return
    this.#leadMs = leadMs
    this.#review().catch((error) => {
      type.retries(`read the alarms of shard ${number}`, error)
      this.#leadMs = Number.POSITIVE_INFINITY
    })
  }

  /** Wakes the entities whose recurring alarms were set while the clock was ahead. */
  async #review(): Promise<void> {
    const start = alarmRow(Math.ceil(this.#wallMs + MAX_AHEAD_MS), '')
    await this.#shard.listings.forEach(start, `${ALARMS}\uffff`, ([row, { value }]) => {
      if (wasSetAhead(value, this.#wallMs)) this.#wake(keyOf(row), alarmTimeOf(row))
      return true
    })
  }

  get #wallMs(): number {
    return this.#shard.type.clock.wall()
  }

  /** Wakes the entities that are due, repeatedly until their index rows are deleted, and then waits for the next one. */
  async #fire(): Promise<void> {
    const nowMs = this.#wallMs
    const leadMs = nowMs - this.#shard.type.clock.now()
    const start = alarmRow(this.#readsFromClaim ? AT_CLAIM : AT_CLAIM + 1, '')
    this.#readsFromClaim = false
    const wakeIfDue = ([row]: Row): boolean => {
      const atMs = alarmTimeOf(row)
      if (atMs > nowMs) {
        this.set(atMs)
        return false
      }
      if (!this.#wake(keyOf(row), atMs)) return true
      if (atMs === AT_CLAIM) this.#readsFromClaim = true
      this.set(nowMs + RETRY_MS)
      return true
    }
    const areAllDue = await this.#shard.listings.forEach(start, `${ALARMS}\uffff`, wakeIfDue, FIRST_ROWS)
    // No alarm lies ahead, so an earlier claim has left none to review.
    if (areAllDue && this.#leadMs === Number.POSITIVE_INFINITY) this.#leadMs = leadMs
  }

  end(): void {
    this.#timer?.cancel()
  }
}
