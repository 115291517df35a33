import type { Deadline } from '../../host/timer-queue.ts'
import type { Logger } from '../../kernel/actor/logger.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import { logRetry, type RetryHost } from '../../system/retry.ts'
import { Deferrals } from './deferrals.ts'
import type { Deferred, MemberChanges, MemberTable, Renewal } from './member-table.ts'

const RENEWALS_PER_LEASE = 5
/** The maximum delay after a failed renewal. The table adds its own backoff. */
const RETRY_MS = 100
/** Changes of registrations wait this long, so that many share a renewal. */
const GATHER_MS = 10
/** An unanswered renewal is sent again after each period, at most this often. */
const MAX_HEDGES = 2

/** The user of {@link Renewals}. */
export interface Renewer {
  request(): Omit<Renewal, 'serial' | 'leaseMs' | 'downsExpired'>
  answered(renewal: Renewal, changes: MemberChanges | Deferred): void
  /** Called after each renewal, whether or not it has succeeded. */
  ended(): void
}

/** Renews the lease of a node in its member table: periodically and on demand, one renewal at a time. */
export class Renewals {
  readonly periodMs: number
  /** The time at which the last successful renewal was sent. */
  renewedMs: number = Number.NEGATIVE_INFINITY
  /** The time since which all running members should have reached the table. It is in the future after an outage. */
  steadyMs: number = Number.POSITIVE_INFINITY
  readonly #system: LocalSystem
  readonly #table: MemberTable
  readonly #renew: (renewal: Renewal) => Promise<MemberChanges | Deferred>
  readonly #log: Logger
  readonly #retries: Pick<RetryHost, 'clock' | 'log'>
  readonly #renewer: Renewer
  readonly #deferrals: Deferrals
  #serial = 0
  #answeredSerial = 0
  /** Whether the last renewal has failed. */
  #hasFailed = false
  #next: Deadline | null = null
  #gathering: Deadline | null = null
  /** The latest renewal, and the one that has yet to start. */
  #latest: Promise<void> = Promise.resolve()
  #queued: Promise<void> | null = null
  #isStopped = false

  constructor(system: LocalSystem, table: MemberTable, log: Logger, renewer: Renewer) {
    this.periodMs = table.leaseMs / RENEWALS_PER_LEASE
    this.#system = system
    this.#table = table
    this.#renew = table.connect(system)
    this.#log = log
    this.#retries = { clock: system.runtime.clock, log }
    this.#renewer = renewer
    this.#deferrals = new Deferrals(system, table)
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Whether the last successful renewal is so old that the table may be unavailable. */
  get isOverdue(): boolean {
    return this.#system.clock.now() - this.renewedMs > this.#table.leaseMs / 2
  }

  /** Resolves after a renewal that starts later than the call, whether or not that succeeds. */
  now(): Promise<void> {
    this.#queued ??= this.#latest.then(() => {
      this.#queued = null
      return this.#round()
    })
    this.#latest = this.#queued
    return this.#queued
  }

  soon(): void {
    if (this.#isStopped || this.#deferrals.isRetrying) return
    this.#gathering ??= this.#system.timers.after(GATHER_MS, () => void this.now())
  }

  /** Ends the periodic renewals, and the reports to the renewer. */
  stop(): void {
    this.#isStopped = true
    this.#cancelTimers()
  }

  #cancelTimers(): void {
    this.#next?.cancel()
    this.#gathering?.cancel()
    this.#gathering = null
  }

  async #round(): Promise<void> {
    this.#cancelTimers()
    const { clock, timers } = this.#system
    const { leaseMs } = this.#table
    const sentMs = clock.now()
    // A failed renewal may still run after an outage, and then hides that outage from the table.
    const downsExpired = this.#answeredSerial === this.#serial && sentMs - this.steadyMs >= leaseMs
    const renewal = { ...this.#renewer.request(), serial: ++this.#serial, leaseMs, downsExpired }
    let waitMs = this.periodMs
    try {
      const changes = await this.#hedged(renewal)
      if (changes !== 'no-lease') this.#renewed(renewal, sentMs)
      if (typeof changes === 'string') waitMs = this.#deferrals.add(clock.now() - sentMs)
      else {
        this.#deferrals.reset()
        if (changes.nextExpiryMs !== null) waitMs = Math.min(waitMs, Math.max(GATHER_MS, changes.nextExpiryMs + 1))
      }
      if (!this.#isStopped) this.#report(renewal, changes)
      // The lease counts from the sending, so a slow renewal has used up the period.
      if (changes !== 'no-lease' && clock.now() - sentMs > this.periodMs) waitMs = Math.min(waitMs, GATHER_MS)
    } catch (error) {
      logRetry(this.#retries, error, { what: 'cannot renew the membership lease of this node', isExpected: true })
      this.#hasFailed = true
      waitMs = Math.min(waitMs, RETRY_MS)
    }
    if (this.#isStopped) return
    this.#renewer.ended()
    this.#next = timers.after(waitMs, () => void this.now())
  }

  #renewed({ serial }: Renewal, sentMs: number): void {
    if (this.isOverdue) this.steadyMs = this.#system.clock.now() + (this.#hasFailed ? this.#table.recoveryMs : 0)
    this.#hasFailed = false
    this.renewedMs = sentMs
    this.#answeredSerial = serial
  }

  /** The renewer calls listeners of the application, whose errors are not failures of the table. */
  #report(renewal: Renewal, changes: MemberChanges | Deferred): void {
    try {
      this.#renewer.answered(renewal, changes)
    } catch (error) {
      this.#log.error('a listener failed while this node applied changes of the member table', error)
    }
  }

  /**
   * A query on a dead connection may fail only after the lease has ended, so a slow renewal is sent again, and the first answer counts.
   * The table applies a serial only once. The renewal fails if its first attempt does.
   */
  #hedged(renewal: Renewal): Promise<MemberChanges | Deferred> {
    const timers: Deadline[] = []
    return new Promise<MemberChanges | Deferred>((resolve, reject) => {
      this.#renew(renewal).then(resolve, reject)
      const hedge = (): void =>
        void this.#renew(renewal).then(resolve, (error) => this.#log.debug('a repeated renewal failed', error))
      for (let i = 1; i <= MAX_HEDGES; i++) timers.push(this.#system.timers.after(i * this.periodMs, hedge))
    }).finally(() => {
      for (const timer of timers) timer.cancel()
    })
  }
}
