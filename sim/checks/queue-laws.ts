import type { Clock } from '@troupe/core'
import type { DeadJob, QueueStatus } from '@troupe/workflows'

export const ATTEMPTS = 3
export const BACKOFF = { minMs: 200, maxMs: 300 } as const
export const RATE_LIMIT = { max: 5, perMs: 500 } as const
/** Wall clocks have whole milliseconds. */
const ROUNDING_MS = 2

/** A call of a worker's handler. All times are those of the simulation. */
export interface Attempt {
  readonly worker: number
  readonly number: number
  readonly startMs: number
  /** The latest time at which it ran with a signal that had not aborted. */
  aliveMs: number
  end: { readonly atMs: number; readonly isCompleted: boolean } | null
}

/** A job as its producers and workers have seen it. */
export interface Entry {
  readonly name: string
  readonly group: string | undefined
  readonly delayMs: number
  /** The first call of `add`, and the first answer. */
  readonly sentMs: number
  savedMs: number | null
  /** The number of answers with `isNew`. */
  news: number
  removal: 'none' | 'unknown' | 'done'
  /** Whether a purge or a replacement may have removed it. */
  mayBeDropped: boolean
  /** The earlier jobs of its group that have started after it. */
  readonly passed: Set<Entry>
  readonly attempts: Attempt[]
}

/** The record of a run, outside of all nodes. */
export class Ledger {
  readonly clock: Clock
  readonly entries: Map<string, Entry> = new Map()
  /** The first violation of each law. */
  readonly complaints: Map<string, string> = new Map()
  /** Set when the dead letters are retried. From then on no handler fails, and those jobs are at the end of their groups. */
  isRepaired = false
  hasRateLimit = false
  groupConcurrency = 1
  workers = 0
  /** The number of purges that have not ended. */
  #purges = 0
  readonly #started: Attempt[] = []

  constructor(clock: Clock) {
    this.clock = clock
  }

  check(holds: boolean, law: string, detail: string): void {
    if (!holds && !this.complaints.has(law)) this.complaints.set(law, detail)
  }

  entryOf(name: string, group?: string, delayMs = 0): Entry {
    const sentMs = this.clock.now()
    const entry = this.entries.get(name) ?? {
      name,
      group,
      delayMs,
      sentMs,
      savedMs: null,
      news: 0,
      removal: 'none',
      mayBeDropped: this.#purges > 0,
      passed: new Set(),
      attempts: [],
    }
    this.entries.set(name, entry)
    return entry
  }

  /** A purge may remove every job that is added before its end. */
  async purging(purge: () => Promise<unknown>): Promise<void> {
    for (const entry of this.entries.values()) entry.mayBeDropped = true
    this.#purges++
    await purge()
    this.#purges--
  }

  start(entry: Entry, worker: number, number: number): Attempt {
    const { name, attempts } = entry
    const startMs = this.clock.now()
    const attempt: Attempt = { worker, number, startMs, aliveMs: startMs, end: null }
    this.check(entry.removal !== 'done', 'Q2', `${name} starts after its removal`)
    this.check(number <= ATTEMPTS, 'Q5', `${name} has attempt ${number}`)
    const failedMs = Math.min(...attempts.flatMap((one) => (one.number === number - 1 ? one.startMs : [])))
    const dueMs = number === 1 ? entry.sentMs + entry.delayMs : failedMs + BACKOFF.minMs
    this.check(startMs + ROUNDING_MS >= dueMs, 'Q5', `attempt ${number} of ${name} starts ${dueMs - startMs} ms early`)
    for (const later of this.isRepaired || entry.news > 1 ? [] : this.#groupOf(entry)) {
      if (entry.savedMs === null || later.sentMs <= entry.savedMs || later.attempts.length === 0) continue
      later.passed.add(entry)
      this.check(
        later.passed.size < this.groupConcurrency,
        'Q4',
        `${name} starts after ${later.name}, which was added later`,
      )
    }
    attempts.push(attempt)
    this.#started.push(attempt)
    const recent = this.#started.filter((one) => one.startMs > startMs - RATE_LIMIT.perMs + ROUNDING_MS)
    // Each worker may have one start that was delayed.
    const max = RATE_LIMIT.max + new Set(recent.map((one) => one.worker)).size
    this.check(!this.hasRateLimit || recent.length <= max, 'Q6', `${recent.length} starts in ${RATE_LIMIT.perMs} ms`)
    return attempt
  }

  #groupOf(entry: Entry): readonly Entry[] {
    return entry.group === undefined ? [entry] : [...this.entries.values()].filter(({ group }) => group === entry.group)
  }

  /** Called when no job waits any more, before the dead letters are retried. */
  drained(dead: readonly DeadJob<{ readonly name: string }>[]): void {
    for (const { id, failures, error } of dead)
      this.check(failures === ATTEMPTS || /stalled/.test(error), 'Q5', `${id} is dead after ${failures} failures`)
    this.isRepaired = true
  }

  /** Called when the retried jobs have run too. */
  audit({ counts }: QueueStatus): void {
    const entries = [...this.entries.values()]
    const hasRun = ({ attempts }: Entry): boolean => attempts.some(({ end }) => end?.isCompleted === true)
    const isKept = ({ removal, mayBeDropped }: Entry): boolean => removal === 'none' && !mayBeDropped
    for (const entry of entries) {
      const { name, savedMs, news } = entry
      this.check(savedMs === null || !isKept(entry) || hasRun(entry), 'Q1', `${name} was added, and is lost`)
      // A purge between two calls of `add` frees the id.
      this.check(news <= (entry.mayBeDropped ? 2 : 1), 'Q2', `${name} was added ${news} times`)
      for (const { startMs } of entry.attempts) {
        const isRunning = ({ attempts }: Entry): boolean =>
          attempts.some((other) => other.startMs < startMs && startMs + ROUNDING_MS < other.aliveMs)
        const running = this.#groupOf(entry).filter(isRunning)
        const hasRoom = !running.includes(entry) && running.length < this.groupConcurrency
        this.check(hasRoom, 'Q3', `${name} starts at ${startMs} ms, beside ${running.map((one) => one.name)}`)
      }
    }
    // A job may be removed after an attempt whose outcome was lost.
    const most = entries.filter(hasRun)
    const least = most.filter(isKept)
    const isExact = counts.completed >= least.length && counts.completed <= most.length
    this.check(isExact, 'Q2', `${counts.completed} jobs count as completed, and ${most.length} have run`)
    this.check(counts.dead === 0, 'Q1', `${counts.dead} dead letters remain after their retry`)
  }
}

export const ledgerOf = (clock: Clock): Ledger => new Ledger(clock)
