import { logRetry } from '@troupe/core/internal/operations'
import type { Lease } from './lease.ts'

/** A node deletes the old changes of one keyspace in this time, of each in turn. */
const HISTORY_PERIOD_MS = 10_000

/** An entity type or keyspace whose expired rows this node deletes. */
export interface Sweepable {
  readonly id: number
  /** Changes with each write. */
  readonly digest: string
  readonly hasHistory: boolean
  /** Deletes some expired rows, and old changes. @returns whether there may be more */
  sweep(): Promise<boolean>
}

/**
 * Deletes expired rows and old changes. It reads when the first row of a space expires, and reads that again only after a write. So the
 * queries of an idle node do not depend on the number of spaces.
 *
 * The heartbeat does not read those times itself, because a lock on the rows must not delay a lease.
 */
export class Sweeper {
  readonly #lease: Lease
  /** By space: the wall time of the first expiry, as of a digest. */
  readonly #expiries = new Map<number, { readonly digest: string; readonly atMs: number }>()
  readonly #sweeping = new Set<number>()
  #isReading = false
  #historyMs = Number.NEGATIVE_INFINITY
  #historyTurn = 0

  constructor(lease: Lease) {
    this.#lease = lease
  }

  /** Call it after each heartbeat. */
  async check(spaces: readonly Sweepable[]): Promise<void> {
    const { clock } = this.#lease
    const keyspaces = spaces.filter(({ hasHistory }) => hasHistory)
    if (keyspaces.length > 0 && clock.now() - this.#historyMs >= HISTORY_PERIOD_MS) {
      this.#historyMs = clock.now()
      void this.#sweep(keyspaces[this.#historyTurn++ % keyspaces.length]!)
    }
    await this.#readExpiries(spaces.filter(({ id, digest }) => this.#expiries.get(id)?.digest !== digest))
    for (const space of spaces)
      if ((this.#expiries.get(space.id)?.atMs ?? Number.POSITIVE_INFINITY) <= clock.wall()) void this.#sweep(space)
  }

  async #readExpiries(spaces: readonly Sweepable[]): Promise<void> {
    if (spaces.length === 0 || this.#isReading) return
    this.#isReading = true
    try {
      const ids = spaces.map(({ id }) => id)
      const times = await this.#lease.breakers.call('expiries', (database) => database.expiries(ids))
      for (const [i, { id, digest }] of spaces.entries())
        this.#expiries.set(id, { digest, atMs: times[i] ?? Number.POSITIVE_INFINITY })
    } catch (error) {
      this.#failed(error)
    }
    this.#isReading = false
  }

  async #sweep({ id, sweep }: Sweepable): Promise<void> {
    if (this.#sweeping.has(id)) return
    this.#sweeping.add(id)
    try {
      while ((await sweep()) && this.#lease.phase === 'running');
      this.#expiries.delete(id)
    } catch (error) {
      this.#failed(error)
    }
    this.#sweeping.delete(id)
  }

  #failed(error: unknown): void {
    logRetry(this.#lease.system, error, { what: 'cannot delete expired rows', isExpected: true })
  }
}
