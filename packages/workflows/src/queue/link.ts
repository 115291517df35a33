import type { ActorSystem, Cancellable } from '@troupe/core'
import { Attempt, assert, renewed } from '@troupe/core/internal/kernel'
import type { EntityRef } from '@troupe/data'
import { type Next, type Outcome, outcomeTuple } from './format.ts'
import {
  BATCH_BYTES,
  BATCH_JOBS,
  type Exchange,
  type Exchanged,
  type LeasedJob,
  NO_JOB,
  type QueueMessages,
} from './messages.ts'
import { Restarts } from './restarts.ts'
import type { SharedOptions } from './shared-options.ts'

/** A leased job. */
export interface Run {
  readonly link: Link
  readonly job: LeasedJob
  readonly attempt: Attempt
  /** The wait for a slot, or for the rate limit. */
  timer: Cancellable | null
}

/** An attempt whose outcome is not saved yet. */
export interface Ended {
  readonly outcome: Outcome
  /** The priority of the job if it has a group, whose next job the outcome may unblock. Otherwise `NO_JOB`. */
  readonly unblocks: number
  readonly onSaved?: (() => unknown) | undefined
}

/** The parts of a worker that its links share. */
export interface LinkHost {
  readonly system: ActorSystem
  readonly options: SharedOptions
  readonly worker: string
  /** The term of a lease, and the interval of its renewals. */
  readonly termMs: number
  readonly renewalMs: number
  /** Lets the worker send the requests that are due. */
  onChange(): void
  /** Called when the term has ended without a renewal. */
  onExpiry(link: Link): void
}

/**
 * - `idle`: it may send a request.
 * - `asking`: a request is in flight.
 * - `resting`: that request has failed, and the link waits before the next one.
 * - `down`: it may send that next request. Until one succeeds, the worker reserves no slots for this partition.
 * - `probing`: that request is in flight.
 */
type Phase = 'idle' | 'asking' | 'resting' | 'down' | 'probing'

const NEXT_PHASES: Readonly<Record<Phase, readonly Phase[]>> = {
  idle: ['asking'],
  asking: ['idle', 'resting'],
  resting: ['down'],
  down: ['probing'],
  probing: ['idle', 'resting'],
}

/** The time for which the partition may have leased jobs to the worker. */
interface Term {
  /** By this node's monotonic clock. */
  readonly untilMs: number
  readonly expiry: Cancellable
  /** Null before the partition has confirmed a lease. */
  readonly renewal: Cancellable | null
}

/** An exchange in flight. */
export interface Sent {
  readonly request: Exchange
  readonly untilMs: number
  /** Tells the `Restarts` that the partition has saved their report. */
  readonly saved: () => void
}

/** Published values wait this long for later ones, and for an outcome that shares their write. */
const PROGRESS_MS = 200

/** A worker's view of one partition. At most one request is in flight, so each exchange lists all jobs that the worker has. */
export class Link {
  readonly ref: EntityRef<QueueMessages>
  readonly restarts: Restarts
  /** By token. */
  runs: Map<number, Run> = new Map()
  readonly ended: Ended[] = []
  /** The priority of the partition's next job. Until the first answer, it keeps the worker from taking less urgent jobs elsewhere. */
  priority: number = Number.NEGATIVE_INFINITY
  /** Whether the partition had more jobs than the last request for jobs took. */
  hasBacklog = false
  readonly #host: LinkHost
  #phase: Phase = 'idle'
  #term: Term | null = null
  /** Whether an exchange is needed even without outcomes or free slots. */
  #isDue = true
  /** The version of the options that the partition is known to have. */
  #version = 0
  /** The most urgent priority that was announced during the current request, whose answer may be older. */
  #announced: number = NO_JOB
  #cancellations = 0
  /** The published values that are not saved yet, by token. */
  readonly #progress = new Map<number, Uint8Array>()

  constructor(host: LinkHost, ref: EntityRef<QueueMessages>) {
    this.#host = host
    this.ref = ref
    this.restarts = new Restarts(host.system, () => this.exchangeSoon())
  }

  get canSend(): boolean {
    return this.#phase === 'idle' || this.#phase === 'down'
  }

  get isDown(): boolean {
    return this.#phase !== 'idle' && this.#phase !== 'asking'
  }

  get needsExchange(): boolean {
    return this.#isDue || this.ended.length > 0
  }

  /** Whether the partition may have leased jobs to the worker. */
  get hasTerm(): boolean {
    return this.#term !== null
  }

  /** After a pause of the process, the term may have ended before its timer has fired. */
  get isWithinTerm(): boolean {
    return this.#term !== null && this.#host.system.clock.now() < this.#term.untilMs
  }

  /** The most urgent priority among the groups that the unsaved outcomes may unblock. */
  get unblocks(): number {
    return this.isDown ? NO_JOB : this.ended.reduce((least, { unblocks }) => Math.min(least, unblocks), NO_JOB)
  }

  #enter(phase: Phase): void {
    assert(NEXT_PHASES[this.#phase].includes(phase), 'a link has one request in flight, which ends once')
    this.#phase = phase
  }

  exchangeSoon(): void {
    this.#isDue = true
    this.#host.onChange()
  }

  /** Sends changed options, if the partition may lack them. */
  shareOptions(): void {
    this.#isDue ||= this.#version < (this.#host.options.stored?.version ?? 0)
  }

  /** Called with each value of the followed `next`. @returns whether the partition has cancelled a job, or was paused */
  hear({ priority, cancellations }: Next): boolean {
    const isRecall = cancellations !== this.#cancellations && this.hasTerm
    this.priority = priority
    this.#announced = Math.min(this.#announced, priority)
    // The answer to an exchange names the cancelled jobs.
    if (isRecall) this.#isDue = true
    this.#cancellations = cancellations
    this.#host.onChange()
    return isRecall
  }

  publish(token: number, value: Uint8Array): void {
    if (!this.runs.has(token)) return
    const flush = (): void => void (this.#progress.size > 0 && this.exchangeSoon())
    if (this.#progress.size === 0) this.#host.system.after(PROGRESS_MS, flush)
    this.#progress.set(token, value)
  }

  /** Starts an exchange. End it with `receive` or `fail`. */
  send(wanted: number, priority: number): Sent {
    const { worker, termMs: leaseMs, options } = this.#host
    const untilMs = this.#begin(wanted)
    const { trial, saved } = this.restarts.report()
    const count = batchOf(this.ended)
    const outcomes = this.ended.slice(0, count).map(({ outcome }) => outcomeTuple(outcome))
    const held = [...this.runs.keys(), ...this.ended.slice(count).map(({ outcome }) => outcome.token)]
    const version = options.stored?.version ?? 0
    let request: Exchange = { worker, leaseMs, outcomes, held, wanted, priority, trial, version }
    if (this.#version < version) request = { ...request, options: options.stored! }
    const cleared = this.restarts.cleared()
    if (cleared.length > 0) request = { ...request, cleared }
    if (this.#progress.size > 0)
      request = { ...request, progress: Array.from(this.#progress, ([token, value]) => ({ token, value })) }
    this.#progress.clear()
    this.#isDue = false
    return { request, untilMs, saved }
  }

  /** Starts a claim. End it with `receiveClaimed` or `fail`. @returns the end of the term of its leases */
  sendClaim(wanted: number): number {
    return this.#begin(wanted)
  }

  #begin(wanted: number): number {
    const { system, termMs } = this.#host
    this.#enter(this.#phase === 'down' ? 'probing' : 'asking')
    this.#announced = NO_JOB
    // The partition counts from a later moment, so the worker gives a job up before another worker can get it.
    const untilMs = system.clock.now() + termMs
    if (wanted > 0) this.#term ??= { untilMs, expiry: this.#expiryIn(termMs), renewal: null }
    return untilMs
  }

  /** @returns the attempts whose outcomes the partition has saved, and the runs of the new jobs */
  receive({ request, untilMs }: Sent, answer: Exchanged): { readonly saved: Ended[]; readonly runs: Run[] } {
    const { version = 0, outcomes, held, wanted } = request
    this.#enter('idle')
    this.#version = answer.options?.version ?? answer.version ?? version
    this.#isDue ||= this.#version < version
    this.priority = Math.min(answer.priority, this.#announced)
    if (wanted > 0) this.hasBacklog = answer.priority !== NO_JOB
    this.endTerm()
    if (held.length + answer.jobs.length > 0) this.#startTerm(untilMs)
    const isKept = ({ outcome }: Ended): boolean => !answer.cancelled?.some(({ token }) => token === outcome.token)
    return { saved: this.ended.splice(0, outcomes.length).filter(isKept), runs: this.#hold(answer.jobs) }
  }

  /** A claim does not extend a confirmed term, because its answer does not say which leases are lost. */
  receiveClaimed(untilMs: number, jobs: readonly LeasedJob[]): Run[] {
    this.#enter('idle')
    if (this.#term?.renewal == null) {
      this.endTerm()
      if (jobs.length > 0) this.#startTerm(untilMs)
    }
    return this.#hold(jobs)
  }

  /** The partition may have leased jobs in a lost answer. The next exchange returns them. @param sent null for a claim */
  fail(sent: Sent | null): void {
    this.#enter('resting')
    this.#isDue = true
    for (const { token, value } of sent?.request.progress ?? [])
      if (!this.#progress.has(token)) this.#progress.set(token, value)
  }

  /** Ends the wait after `fail`. */
  resume(): void {
    this.#enter('down')
    this.#host.onChange()
  }

  #hold(jobs: readonly LeasedJob[]): Run[] {
    this.runs = renewed(this.runs)
    const runs = jobs.map((job): Run => ({ link: this, job, attempt: new Attempt(), timer: null }))
    for (const run of runs) this.runs.set(run.job.token, run)
    return runs
  }

  #startTerm(untilMs: number): void {
    const { system, termMs, renewalMs } = this.#host
    const leftMs = untilMs - system.clock.now()
    const expiry = this.#expiryIn(leftMs)
    this.#term = { untilMs, expiry, renewal: system.after(leftMs - termMs + renewalMs, () => this.exchangeSoon()) }
  }

  #expiryIn(delayMs: number): Cancellable {
    return this.#host.system.after(delayMs, () => this.#host.onExpiry(this))
  }

  endTerm(): void {
    this.#term?.expiry.cancel()
    this.#term?.renewal?.cancel()
    this.#term = null
  }
}

/** The number of the first outcomes that fit in one request. */
function batchOf(ended: readonly Ended[]): number {
  let bytes = 0
  let count = 0
  for (const { outcome } of ended) {
    if (count === BATCH_JOBS || bytes >= BATCH_BYTES) break
    if (outcome.kind === 'completed') bytes += outcome.result?.length ?? 0
    count++
  }
  return count
}
