// The table "States and events" of docs/queues.md, without storage, partitions or workers.
import { ATTEMPTS, DELAY_MS, groupOf, KEYS, type Limits } from './program.ts'

export type State = 'absent' | 'delayed' | 'behind' | 'due' | 'active' | 'dead' | 'completed'
export type Event = 'add' | 'replace' | 'cancel' | 'remove' | 'purge' | 'retry' | 'stop'
type Effect = 'create' | 'create later' | 'delete' | 'delete replacement' | 'requeue' | 'return'

const UNSTARTED = { replace: 'create', cancel: 'delete', remove: 'delete', purge: 'delete' } as const

/** An event without a cell changes nothing. */
const TABLE: Readonly<Record<State, Partial<Record<Event, Effect>>>> = {
  absent: { add: 'create', replace: 'create' },
  delayed: UNSTARTED,
  behind: UNSTARTED,
  due: UNSTARTED,
  active: { replace: 'create later', cancel: 'delete', purge: 'delete replacement', stop: 'return' },
  dead: { replace: 'create', remove: 'delete', retry: 'requeue' },
  completed: { replace: 'create', remove: 'delete' },
}

export interface Job {
  readonly name: string
  /** The number of the line that has added it. It is also its payload and its result. */
  readonly line: number
  phase: 'open' | 'active' | 'dead' | 'completed'
  dueMs: number
  /** Its position in its group. */
  turn: number
  /** Its position among the due jobs, as a time; null if the table leaves that open. */
  placeMs: number | null
  failures: number
  hasMetPause: boolean
  replacement: Job | null
}

/** A difference between the queue and the model. */
export class Mismatch extends Error {
  readonly rule: string

  constructor(rule: string, detail: string) {
    super(detail)
    this.rule = rule
  }
}

/** Wall clocks have whole milliseconds. */
const ROUNDING_MS = 2

export class Model {
  readonly jobs: Map<string, Job> = new Map()
  /** The time and the number of the current line. */
  nowMs = 0
  line = 0
  /** The jobs that were active at a crash. */
  readonly stalled: Set<Job> = new Set()
  readonly #limits: Limits
  readonly #usedKeys = new Set<string>()
  #pausedUntilMs = 0
  #turns = 0

  constructor(limits: Limits) {
    this.#limits = limits
  }

  stateOf(name: string, atMs: number = this.nowMs): State {
    const job = this.jobs.get(name)
    if (job === undefined) return 'absent'
    if (job.phase !== 'open') return job.phase
    const group = groupOf(name)
    const earlier = this.in('open', 'active').filter((other) => groupOf(other.name) === group && other.turn < job.turn)
    if (group !== null && earlier.length >= this.#limits.groupConcurrency) return 'behind'
    return job.dueMs > atMs ? 'delayed' : 'due'
  }

  /** The jobs in some phases, in the order in which they were added. */
  in(...phases: readonly Job['phase'][]): readonly Job[] {
    return [...this.jobs.values()].filter(({ phase }) => phases.includes(phase)).sort((a, b) => a.line - b.line)
  }

  /** The times at which a state changes by itself. */
  get timers(): readonly number[] {
    const jobs = this.in('open', 'active').map((job) => job.replacement ?? job)
    return [this.#pausedUntilMs, ...jobs.map(({ dueMs }) => dueMs)]
  }

  /** A job that a worker should have started by now. */
  get startable(): Job | undefined {
    if (this.#pausedUntilMs > this.nowMs || this.in('active').length >= this.#limits.concurrency) return undefined
    return this.in('open').find(({ name }) => this.stateOf(name) === 'due')
  }

  /** @returns whether the event has an effect */
  apply(event: Event, name: string, delayMs = 0): boolean {
    const effect = TABLE[this.stateOf(name)][event]
    const job = this.jobs.get(name)!
    if (effect === 'create') this.jobs.set(name, this.#created(name, delayMs))
    if (effect === 'create later') job.replacement = this.#created(name, delayMs)
    if (effect === 'delete') this.jobs.delete(name)
    if (effect === 'delete replacement') {
      if (job.replacement === null) return false
      job.replacement = null
    }
    if (effect === 'requeue')
      Object.assign(job, { phase: 'open', failures: 0, turn: ++this.#turns, placeMs: this.nowMs })
    if (effect === 'return') this.#leave(job, 'open')
    return effect !== undefined
  }

  /** @returns the number of jobs on which the event has an effect */
  applyToAll(event: Event): number {
    return this.in('open', 'active', 'dead').filter(({ name }) => this.apply(event, name)).length
  }

  request(key: string): boolean {
    if (this.#usedKeys.has(key)) return false
    this.#usedKeys.add(key)
    return this.apply('add', key)
  }

  #created(name: string, delayMs: number): Job {
    const old = this.jobs.get(name)
    const hasPlace = old?.phase === 'open' && (old.placeMs === null || old.placeMs <= this.nowMs)
    const placeMs = hasPlace ? old.placeMs : this.nowMs + delayMs
    const dueMs = delayMs === 0 ? 0 : this.nowMs + delayMs
    const fresh = { phase: 'open', failures: 0, hasMetPause: false, replacement: null } as const
    return { name, line: this.line, dueMs, turn: ++this.#turns, placeMs, ...fresh }
  }

  pause(forMs: number): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.nowMs + forMs)
    for (const job of this.in('active')) job.hasMetPause = true
  }

  resume(): void {
    this.#pausedUntilMs = 0
  }

  complete(job: Job): void {
    this.#leave(job, 'completed')
  }

  fail(job: Job, isFinal: boolean): void {
    job.failures++
    if (isFinal || job.failures === ATTEMPTS) this.#leave(job, 'dead')
    else this.postpone(job, DELAY_MS)
  }

  postpone(job: Job, delayMs: number): void {
    job.dueMs = delayMs === 0 ? 0 : this.nowMs + delayMs
    if (!job.hasMetPause) job.placeMs = this.nowMs + delayMs
    this.#leave(job, 'open')
  }

  #leave(job: Job, phase: Job['phase']): void {
    job.phase = phase
    job.hasMetPause = false
    if (job.replacement !== null) this.jobs.set(job.name, { ...job.replacement, placeMs: null })
  }

  /** Follows the worker, which may choose among the due jobs. @throws {Mismatch} */
  start(name: string, line: number, attempt: number, atMs: number): void {
    const job = this.jobs.get(name)
    const state = this.stateOf(name, atMs + ROUNDING_MS)
    const what = `${name} of line ${line} starts`
    if (job?.line !== line) throw new Mismatch('Q10 a deleted job starts', what)
    if (state !== 'due') throw new Mismatch(`a job starts while it is ${state}`, what)
    if (this.#pausedUntilMs > atMs + ROUNDING_MS) throw new Mismatch('Q5 a job starts during a pause', what)
    if (this.in('active').length >= this.#limits.concurrency) throw new Mismatch('Q6 a job starts without a slot', what)
    if (attempt !== job.failures + 1) throw new Mismatch('Q5 an attempt has a wrong number', `${what} as ${attempt}`)
    const ahead = this.in('open').filter((other) => isAhead(other, job) && other.dueMs < atMs - LATE_MS)
    // A stalled job starts one timer after the jobs that were leased with it, so it must have a slot.
    const freeSlots = this.#limits.concurrency - this.in('active').length - 1
    const passed = ahead.find((other) => !this.stalled.has(other)) ?? ahead[freeSlots]
    if (passed !== undefined) throw new Mismatch('Q11 a job loses its place', `${what} before ${passed.name}`)
    job.phase = 'active'
  }
}

/** The queue may see a time this much later than the model does. */
export const LATE_MS = 300

/** Only the jobs without a group and without a key are known to share a partition. */
function isAhead(a: Job, b: Job): boolean {
  const areOrdered = [a, b].every(
    ({ name, placeMs }) => groupOf(name) === null && !KEYS.includes(name) && placeMs !== null,
  )
  return areOrdered && a.placeMs! < b.placeMs!
}
