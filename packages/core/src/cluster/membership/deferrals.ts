import { hash32 } from '../../host/random.ts'
import type { ActorSystem } from '../../system/actor-system.ts'
import type { MemberTable } from './member-table.ts'

const MIN_STEP_MS = 10
const MAX_WAIT_MS = 1_000
/** Each retry also renews the lease, so it must follow within this part of the lease. */
const MAX_WAIT_LEASES = 0.2
const WARN_AFTER_LEASES = 6

/** Paces the retries of a renewal that the table has deferred. */
export class Deferrals {
  readonly #system: ActorSystem
  readonly #table: Pick<MemberTable, 'name' | 'leaseMs'>
  /** The number of deferrals in a row. */
  #count = 0
  #warnsAtMs = 0

  constructor(system: ActorSystem, table: Pick<MemberTable, 'name' | 'leaseMs'>) {
    this.#system = system
    this.#table = table
  }

  get isRetrying(): boolean {
    return this.#count > 0
  }

  /**
   * Records a deferral. The wait grows with the duration of the attempt, so that retries leave a slow server time for the changes.
   *
   * @returns the time until the retry
   */
  add(attemptMs: number): number {
    const { clock, log, uid } = this.#system
    const { name, leaseMs } = this.#table
    if (this.#count === 0) this.#warnsAtMs = clock.now() + WARN_AFTER_LEASES * leaseMs
    this.#count++
    if (clock.now() >= this.#warnsAtMs) {
      this.#warnsAtMs = Number.POSITIVE_INFINITY
      const what = `${name}: this node has found the list of nodes locked for ${WARN_AFTER_LEASES * leaseMs} ms`
      log.warn(`${what}, so joins and moves of shards wait; check the server for high load and open transactions`)
    }
    const stepMs = Math.max(MIN_STEP_MS, 2 * attemptMs)
    const jitter = 0.5 + hash32(`${uid} ${clock.now()}`) / 2 ** 33
    return jitter * Math.min(this.#count * stepMs, MAX_WAIT_MS, MAX_WAIT_LEASES * leaseMs)
  }

  reset(): void {
    this.#count = 0
  }
}
