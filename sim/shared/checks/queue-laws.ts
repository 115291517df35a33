import type { Clock } from '@troupe/core'
import type { DeadJob, JobName, QueueStatus } from '@troupe/workflows'

export const ATTEMPTS = 3
export const BACKOFF = { minMs: 200, maxMs: 300 } as const
export const RATE_LIMIT = { max: 5, perMs: 500 } as const
/** Wall clocks have whole milliseconds. */
const ROUNDING_MS = 2
/** Poison needs two isolated runs, and its neighbours and the faults may spoil some. */
const MAX_CRASHES = 10

/** A call of a worker's handler. All times are those of the simulation. */
export interface Attempt {
  readonly worker: number
  readonly number: number
  readonly startMs: number
  /** The latest time at which it ran with a signal that had not aborted. */
  aliveMs: number
  /** Whether poison has ended its process while it ran. */
  isPoisoned: boolean
  /** Whether it has started after the dead letters were retried. */
  readonly isRetry: boolean
  end: { readonly atMs: number; readonly isCompleted: boolean } | null
}

interface Pause {
  /** The wall time at which it was acknowledged. */
  readonly sinceWallMs: number
  readonly untilMs: number
  readonly resumes: number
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
  /** The answer of `cancel`. */
  cancellation: 'none' | 'unknown' | 'done'
  /** The name that `add` has returned, unless the job may be replaced. */
  job: JobName | null
  /** The processes that it has ended. */
  crashes: number
  /** The end of the pause that was in force when it was added, and the number of resumes until then. */
  readonly pause: Pause | null
  /** Whether a purge or a replacement may have removed it. */
  mayBeDropped: boolean
  /** The job that it replaces. Both have one place in their group. */
  replaces: Entry | null
  /** The places of the earlier jobs of its group that have started after it. */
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
  /** Set if a retry has failed, so that a later round has retried that dead letter out of order. */
  isRetryTorn = false
  hasRateLimit = false
  hasPoison = false
  keepsResults = false
  maxStalls = 0
  groupConcurrency = 1
  workers = 0
  /** The number of purges that have not ended. */
  #purges = 0
  /** The numbers of resumes that have begun, and that have ended. */
  readonly #resumes = { begun: 0, ended: 0 }
  #pause: Pause | null = null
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
      cancellation: 'none',
      job: null,
      crashes: 0,
      pause: this.#pauseAtAdd(name),
      mayBeDropped: this.#purges > 0,
      replaces: null,
      passed: new Set(),
      attempts: [],
    }
    this.entries.set(name, entry)
    return entry
  }

  /** The job of a schedule gets its entry only when it starts, but its name has the time at which it was added. */
  #pauseAtAdd(name: string): Pause | null {
    const [, time] = name.split('@')
    return time === undefined || Date.parse(time) > (this.#pause?.sinceWallMs ?? 0) ? this.#pause : null
  }

  /** A purge may remove every job that is added before its end. */
  async purging(purge: () => Promise<unknown>): Promise<void> {
    for (const entry of this.entries.values()) entry.mayBeDropped = true
    this.#purges++
    await purge()
    this.#purges--
  }

  async pausing(forMs: number, pause: () => Promise<void>): Promise<void> {
    const untilMs = this.clock.now() + forMs
    const { ended } = this.#resumes
    await pause()
    this.#pause = { sinceWallMs: this.clock.wall(), untilMs, resumes: ended }
  }

  async resuming(resume: () => Promise<void>): Promise<void> {
    this.#resumes.begun++
    await resume()
    this.#resumes.ended++
  }

  /** Called before a job ends its process. @param running the attempts of that process */
  poison(entry: Entry, running: Iterable<Attempt>): void {
    for (const attempt of running) attempt.isPoisoned = true
    this.check(++entry.crashes <= MAX_CRASHES, 'poison', `${entry.name} has ended ${entry.crashes} processes`)
  }

  /** Checks an answer of `result`: the value, or the reason of the `JobError`. */
  result(entry: Entry, answer: { readonly value: unknown } | { readonly reason: string }): void {
    const { name, attempts, cancellation, removal, mayBeDropped } = entry
    const mayBeGone = cancellation !== 'none' || removal !== 'none' || mayBeDropped
    if ('value' in answer) {
      const isTrue = attempts.some(({ number, end }) => end?.isCompleted && answer.value === `${name} in ${number}`)
      this.check(isTrue && cancellation !== 'done', 'Q9', `${name} has the result "${answer.value}"`)
    } else if (answer.reason === 'cancelled' || answer.reason === 'not-found')
      this.check(mayBeGone, 'Q9', `the result of ${name} is ${answer.reason}`)
    else {
      const isDead = answer.reason === 'failed' && !this.isRepaired
      this.check(isDead && cancellation !== 'done', 'Q9', `${name} has no result: ${answer.reason}`)
    }
  }

  start(entry: Entry, worker: number, number: number): Attempt {
    const { name, attempts } = entry
    const startMs = this.clock.now()
    const attempt: Attempt = {
      worker,
      number,
      startMs,
      aliveMs: startMs,
      isPoisoned: false,
      isRetry: this.isRepaired,
      end: null,
    }
    const { pause } = entry
    const isPaused = pause?.resumes === this.#resumes.begun && startMs + ROUNDING_MS < pause.untilMs
    this.check(!isPaused, 'Q5', `${name} starts during a pause`)
    this.check(!this.isRepaired || entry.cancellation !== 'done', 'Q9', `${name} is retried after its cancellation`)
    if (this.isRepaired && !this.isRetryTorn) this.#checkRetryOrder(entry)
    this.check(entry.removal !== 'done', 'Q2', `${name} starts after its removal`)
    this.check(number <= ATTEMPTS, 'Q5', `${name} has attempt ${number}`)
    const failedMs = Math.min(...attempts.flatMap((one) => (one.number === number - 1 ? one.startMs : [])))
    const dueMs = number === 1 ? entry.sentMs + entry.delayMs : failedMs + BACKOFF.minMs
    this.check(startMs + ROUNDING_MS >= dueMs, 'Q5', `attempt ${number} of ${name} starts ${dueMs - startMs} ms early`)
    for (const later of this.isRepaired || entry.news > 1 ? [] : this.#groupOf(entry)) {
      if (entry.savedMs === null || later.sentMs <= entry.savedMs || later.attempts.length === 0) continue
      later.passed.add(entry.replaces ?? entry)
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

  #checkRetryOrder(entry: Entry): void {
    const { name, savedMs, news } = entry
    const hasPassed = (later: Entry): boolean =>
      savedMs !== null && later.sentMs > savedMs && later.attempts.some(({ isRetry }) => isRetry)
    // With more concurrency, a slow job is passed by any number of later ones.
    const later = this.groupConcurrency === 1 && news <= 1 ? this.#groupOf(entry).find(hasPassed) : undefined
    this.check(later === undefined, 'Q8', `the dead letter ${name} runs after ${later?.name}, which was added later`)
  }

  #groupOf(entry: Entry): readonly Entry[] {
    return entry.group === undefined ? [entry] : [...this.entries.values()].filter(({ group }) => group === entry.group)
  }

  /** Called when no job waits any more, before the dead letters are retried. */
  drained(dead: readonly DeadJob<{ readonly name: string }>[]): void {
    for (const { id, payload, failures, error } of dead) {
      const hasStalled = /stalled/.test(error)
      this.check(failures === ATTEMPTS || hasStalled, 'Q5', `${id} is dead after ${failures} failures`)
      const { crashes, attempts } = this.entryOf(payload.name || id)
      // With a lower limit, a job is given up before it is a suspect for long enough.
      const isVictim = hasStalled && this.maxStalls >= 3 && crashes === 0 && attempts.at(-1)?.isPoisoned === true
      this.check(!isVictim, 'poison', `${id} is given up for a crash that another job has caused`)
    }
    this.isRepaired = true
  }

  /** Called when the retried jobs have run too. */
  audit({ counts }: QueueStatus): void {
    const entries = [...this.entries.values()]
    const hasRun = ({ attempts }: Entry): boolean => attempts.some(({ end }) => end?.isCompleted === true)
    const isKept = ({ removal, cancellation, mayBeDropped }: Entry): boolean =>
      removal === 'none' && cancellation === 'none' && !mayBeDropped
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
    const most = entries.filter((entry) => hasRun(entry) && entry.cancellation !== 'done')
    const least = most.filter(isKept)
    const isExact = counts.completed >= least.length && counts.completed <= most.length
    this.check(isExact, 'Q2', `${counts.completed} jobs count as completed, and ${most.length} have run`)
    this.check(counts.dead === 0, 'Q1', `${counts.dead} dead letters remain after their retry`)
  }
}

export const ledgerOf = (clock: Clock): Ledger => new Ledger(clock)
