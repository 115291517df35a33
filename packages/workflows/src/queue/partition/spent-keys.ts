import type { EntityRows } from '@troupe/data'
import type { State } from '../format.ts'
import { BATCH_JOBS, type JobRequest, type QueueContext } from '../messages.ts'
import { padded } from './job-store.ts'

/**
 * The requests of clients whose jobs were deleted. A repetition of such a request is a duplicate, so it cannot undo a cancellation.
 * 0.2.0 ignores these rows.
 */
export class SpentKeys {
  readonly #ctx: QueueContext
  readonly #state: State
  /** By the key of the job. */
  readonly #requests: EntityRows<JobRequest, string>
  /** Those keys, in the order of their expiry. */
  readonly #expiries: EntityRows<string, string>

  constructor(ctx: QueueContext, state: State) {
    this.#ctx = ctx
    this.#state = state
    this.#requests = ctx.rows('spent')
    this.#expiries = ctx.rows('spent-expiries')
  }

  async get(key: string): Promise<JobRequest | undefined> {
    return this.#state.spentExpiryMs === undefined ? undefined : this.#requests.get(key)
  }

  add(key: string, request: JobRequest, untilMs: number): void {
    const state = this.#state
    this.#requests.put(key, request)
    this.#expiries.put(`${padded(untilMs)}:${++state.lastNumber}`, key)
    state.spentExpiryMs = Math.min(state.spentExpiryMs ?? untilMs, untilMs)
  }

  /** Deletes some of the expired requests. */
  async expire(): Promise<void> {
    const state = this.#state
    const nowMs = this.#ctx.clock.wall()
    if (state.spentExpiryMs === undefined || state.spentExpiryMs > nowMs) return
    const rows = await this.#expiries.list({ limit: BATCH_JOBS + 1 })
    const expired = rows.slice(0, BATCH_JOBS).filter(({ key }) => Number.parseInt(key, 10) <= nowMs)
    for (const { key, value } of expired) {
      this.#expiries.delete(key)
      this.#requests.delete(value)
    }
    const next = rows[expired.length]
    if (next === undefined) delete state.spentExpiryMs
    else state.spentExpiryMs = Number.parseInt(next.key, 10)
  }
}
