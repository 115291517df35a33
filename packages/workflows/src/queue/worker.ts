import { type ActorSystem, type Cancellable, checkOptions, InvalidOptionError, is, requireOptions } from '@troupe/core'
import { Attempt, internalsOf, logRetry, renewed, runDetached, type WorkSpan, warnLimited } from '@troupe/core/internal'
import { type Entities, type EntityRef, store } from '@troupe/data'
import { codec } from '../codec.ts'
import { MAX_DELAY_MS } from '../options.ts'
import { errorOf, explanationOf } from '../thrown.ts'
import {
  BATCH_JOBS,
  type Exchanged,
  type JobName,
  type LeasedJob,
  LIMITER_KEY,
  NO_JOB,
  type Outcome,
  PARTITION_KEYS,
  type QueueMessages,
  RESERVED_MS,
  titleOf,
} from './messages.ts'
import { Restarts } from './restarts.ts'
import type { SharedOptions } from './shared-options.ts'

export interface WorkOptions<T = unknown> {
  /** The maximum number of jobs that this worker runs concurrently. Default 1. */
  readonly concurrency?: number | undefined
  /** An attempt fails after this time, and its `signal` aborts. Default 10 minutes. */
  readonly timeoutMs?: number | undefined
  /** If the worker is silent for longer, its jobs go to other workers. It renews its leases itself. Default 30,000. */
  readonly leaseMs?: number | undefined
  /** `system.stop` waits this long for the running jobs. It then aborts them, and returns them to the queue. Default 25,000. */
  readonly stopTimeoutMs?: number | undefined
  /** Whether an error may be retried. Otherwise the job becomes a dead letter immediately. Default: every error. */
  readonly retryIf?: ((error: Error) => boolean) | undefined
  /** Called when this worker has saved that a job is completed. A crash may prevent the call. */
  onCompleted?(job: JobName & { readonly payload: T }): unknown
  /** The same for a failed attempt. `isDead` says that the job has become a dead letter. */
  onFailed?(job: JobName & { readonly payload: T; readonly error: Error; readonly isDead: boolean }): unknown
}

/** The second argument of a worker's handler. Its `id` is the same in each attempt, so it can make calls to other systems idempotent. */
export interface WorkContext extends JobName {
  /** One more than the number of failed attempts. */
  readonly attempt: number
  /** The number of starts of the job, with this one. Unlike `attempt`, it also counts crashes, stalls and postponements. */
  readonly starts: number
  /** Lets the job run again after a delay, without a failure. It takes effect when the handler returns. */
  postpone(delayMs: number): void
  /** Aborts at the timeout, and when another worker may get the job. */
  readonly signal: AbortSignal
}

/** The parts of a queue that its workers on this node share. */
export interface LocalQueue {
  readonly system: ActorSystem
  readonly name: string
  readonly options: SharedOptions
  readonly entities: Entities<QueueMessages>
  /** The workers of this node that have not stopped. */
  readonly workers: Set<Worker>
  /** The attempts that have ended on this node, and their total duration. */
  readonly attempts: { completed: number; failed: number; sumMs: number }
}

type Handler = (payload: never, context: WorkContext) => unknown

/** A leased job. */
interface Run {
  readonly link: Link
  readonly job: LeasedJob
  readonly attempt: Attempt
  /** The wait for the rate limit. */
  timer: Cancellable | null
}

/** An attempt whose outcome is not saved yet. */
interface Ended {
  readonly outcome: Outcome
  /** The priority of the job if it has a group, whose next job the outcome may unblock. Otherwise `NO_JOB`. */
  readonly unblocks: number
  readonly onSaved?: (() => unknown) | undefined
}

/** A worker's view of one partition. At most one exchange is in flight, so each one lists all jobs that the worker has. */
class Link {
  readonly ref: EntityRef<QueueMessages>
  /** By token. */
  runs: Map<number, Run> = new Map()
  readonly ended: Ended[] = []
  readonly restarts: Restarts
  /** The version of the options that the partition is known to have. */
  version = 0
  /** The priority of the partition's next job. Until the first answer, it keeps the worker from taking less urgent jobs elsewhere. */
  priority: number = Number.NEGATIVE_INFINITY
  /** The most urgent priority that was announced during the current exchange, whose answer may be older. */
  announced: number = NO_JOB
  /** Whether the partition had more jobs than the last request for jobs took. */
  hasBacklog = false
  isBusy = false
  /** Whether an exchange is needed even without outcomes or free slots. */
  isDue = true
  /** Whether the last exchange has failed. The worker then reserves no slots for this partition. */
  isDown = false
  /** Set while the partition may have leased jobs to this worker. */
  expiry: Cancellable | null = null
  /** The end of the leases, by this node's monotonic clock. */
  untilMs = 0
  renewal: Cancellable | null = null
  following: { unsubscribe(): void } | null = null

  constructor(system: ActorSystem, ref: EntityRef<QueueMessages>, dispatch: () => void) {
    this.ref = ref
    this.restarts = new Restarts(system, () => {
      this.isDue = true
      dispatch()
    })
  }
}

const RETRY_MS = 500
/**
 * The interval of renewals, and the term of a lease, as fractions of `leaseMs`. A silence of `leaseMs` may begin just before a
 * renewal, and the worker then needs time to reach the partition again.
 */
const RENEWAL = 0.1
const TERM = 1.2
/** A node that stops waits this long for the partitions to save its last outcomes, and then for its hooks. */
const SAVE_MS = 4_000
const MAX_ERROR_LENGTH = 1_000
/** A worker takes jobs ahead of the rate limit for at most this much time, or one job. */
const AHEAD_MS = 100

/** Runs the jobs of a queue. It follows each partition, and so sends nothing while there is no work. */
export class Worker {
  readonly #queue: LocalQueue
  readonly #id: string
  readonly #handler: Handler
  readonly #concurrency: number
  readonly #options: WorkOptions
  readonly #timeoutMs: number
  readonly #termMs: number
  readonly #renewalMs: number
  /** The link that has waited longest for slots is first. */
  readonly #links: Set<Link>
  /** The runs whose handler has not been called. They wait for the rate limit, if there is one. */
  #unstarted = new Set<Run>()
  /** The number of jobs that the exchanges in flight have asked for. */
  #wanted = 0
  /** Set while the rate limit has no start in sight. The worker then takes no job. */
  #pause: Cancellable | null = null
  #isDispatching = false
  #stopping: Promise<void> | null = null
  #onDrained: (() => void) | null = null
  /** Set while the system stops. Called when the worker has no more jobs. */
  #onIdle: (() => void) | null = null
  readonly #removeStopTask: () => void
  /** The calls of `onCompleted` and `onFailed` that have not ended. */
  readonly #hooks = new Set<Promise<void>>()

  /** @internal */
  constructor(queue: LocalQueue, id: string, handler: Handler, options: WorkOptions) {
    if (typeof handler !== 'function') throw new InvalidOptionError('work', 'handler', 'a function', handler)
    checkOptions('work', options, {
      concurrency: is.integer(1),
      timeoutMs: is.number(1, Number.POSITIVE_INFINITY),
      leaseMs: is.number(100, 24 * 3_600_000),
      stopTimeoutMs: is.number(0, Number.POSITIVE_INFINITY),
      retryIf: is.function,
      onCompleted: is.function,
      onFailed: is.function,
    })
    // Kubernetes kills a process 30 s after SIGTERM by default.
    const { stopTimeoutMs = 25_000, leaseMs = 30_000 } = options
    const task = `worker of queue "${queue.name}"`
    const limitMs = stopTimeoutMs + SAVE_MS + RETRY_MS
    this.#removeStopTask = internalsOf(queue.system).stopPhases.addOwn(
      'workers',
      task,
      () => this.#shutDown(stopTimeoutMs),
      limitMs,
    )
    this.#queue = queue
    this.#id = id
    this.#handler = handler
    this.#options = options
    this.#concurrency = options.concurrency ?? 1
    this.#timeoutMs = options.timeoutMs ?? 600_000
    this.#termMs = Math.round(TERM * leaseMs)
    this.#renewalMs = Math.round(RENEWAL * leaseMs)
    this.#links = new Set(
      PARTITION_KEYS.map((key) => new Link(queue.system, queue.entities.get(key), () => this.#dispatchSoon())),
    )
    queue.workers.add(this)
    if (store(queue.system).isRehearsal) void this.stop()
    for (const link of this.#links) this.#follow(link)
    this.#dispatchSoon()
  }

  /**
   * Stops taking jobs. Unlike `system.stop`, it ignores `stopTimeoutMs`.
   *
   * @returns resolves when the running jobs have ended, and their outcomes are saved or their leases have expired. Never rejects
   */
  stop(): Promise<void> {
    this.#stopping ??= new Promise((resolve) => {
      this.#onDrained = resolve
    })
    this.#pause?.cancel()
    for (const link of this.#links) link.following?.unsubscribe()
    for (const run of this.#unstarted) this.#putBack(run)
    this.#dispatchSoon()
    return this.#stopping
  }

  async #shutDown(timeoutMs: number): Promise<void> {
    const { system } = this.#queue
    const stopped = this.stop()
    const why = `its node is stopping, and has waited ${timeoutMs} ms for it; raise stopTimeoutMs`
    let timer = system.after(timeoutMs, () => {
      for (const { runs } of this.#links) for (const run of runs.values()) this.#abort(run, why, false)
    })
    this.#onIdle = () => {
      this.#onIdle = null
      timer.cancel()
      timer = system.after(SAVE_MS, () => this.abandon())
    }
    await stopped
    timer.cancel()
    if (this.#hooks.size === 0) return
    // A hook may itself be waiting for this stop.
    await new Promise<unknown>((resolve) => {
      timer = system.after(SAVE_MS, () => resolve(undefined))
      void Promise.all(this.#hooks).then(resolve)
    })
    timer.cancel()
  }

  /** Abandons all jobs, because the system can no longer report them. @internal */
  abandon(): void {
    void this.stop()
    for (const link of this.#links) this.#expire(link, 'its node has stopped')
  }

  /** Sends changed options to the partitions that may lack them. @internal */
  shareOptions(): void {
    const version = this.#queue.options.stored?.version ?? 0
    for (const link of this.#links) link.isDue ||= link.version < version
    this.#dispatchSoon()
  }

  #follow(link: Link): void {
    if (this.#stopping !== null) return
    link.following = link.ref.follow('next').subscribe({
      next: ([priority]) => {
        link.priority = priority
        link.announced = Math.min(link.announced, priority)
        this.#dispatchSoon()
      },
      error: (error) => this.#retry('follow a partition', error, () => this.#follow(link)),
    })
  }

  #retry(what: string, error: unknown, next: () => void): void {
    const { system, name, workers } = this.#queue
    if (workers.has(this))
      logRetry(system, error, { what: `a worker of queue "${name}" cannot ${what}`, isExpected: () => false })
    system.after(RETRY_MS, next)
  }

  /** Jobs that end together share an exchange. */
  #dispatchSoon(): void {
    if (this.#isDispatching || !this.#queue.workers.has(this)) return
    this.#isDispatching = true
    const { system } = this.#queue
    const dispatch = (): void => {
      this.#isDispatching = false
      this.#dispatch()
    }
    void system.yield().then(() => runDetached(internalsOf(system).runtime.scheduler, dispatch))
  }

  /** Shares the free slots among the partitions with the most urgent jobs, and sends all outcomes. */
  #dispatch(): void {
    const links = [...this.#links]
    if (this.#stopping !== null && links.every(({ expiry }) => expiry === null)) {
      const { system, name, workers } = this.#queue
      const unsaved = links.reduce((sum, { ended }) => sum + ended.length, 0)
      if (workers.delete(this) && unsaved > 0)
        system.log.warn(
          `a worker of queue "${name}" has stopped with ${unsaved} unsaved outcomes; those jobs may run again`,
        )
      this.#removeStopTask()
      this.#onDrained?.()
      return
    }
    if (this.#onIdle !== null && links.every(({ runs }) => runs.size === 0)) this.#onIdle()
    const announced = Math.min(NO_JOB, ...links.map((link) => (link.isDown ? NO_JOB : link.priority)))
    // The next job of an urgent group is not announced until the outcome before it is saved.
    const priority = announced === NO_JOB ? NO_JOB : Math.min(announced, ...links.map(unblockedBy))
    if (Number.isFinite(priority) && priority !== NO_JOB) this.#queue.options.use()
    const idle = links.filter(({ isBusy }) => !isBusy)
    // With no job in sight, an outcome may still unblock the next job of its group.
    const canGive = (link: Link): boolean =>
      priority < announced
        ? unblockedBy(link) === priority
        : !link.isDown && link.priority === priority && (priority !== NO_JOB || link.ended.length > 0)
    let givers = idle.filter(canGive).length
    let free = priority === Number.NEGATIVE_INFINITY ? 0 : this.#freeSlots()
    for (const link of idle) {
      const share = canGive(link) ? Math.ceil(free / givers--) : 0
      // Each exchange is a write, so partitions with a backlog take turns instead of sharing the slots.
      const wanted = share > 0 && link.hasBacklog ? Math.max(share, Math.min(free, BATCH_JOBS)) : share
      free -= wanted
      if (wanted > 0 || link.isDue || link.ended.length > 0) void this.#exchange(link, wanted, priority)
    }
  }

  #freeSlots(): number {
    if (this.#stopping !== null || this.#pause !== null || this.#queue.options.isUnsaved) return 0
    const { rateLimit } = this.#queue.options.settings
    let free = this.#concurrency
    for (const { runs } of this.#links) free -= runs.size
    if (rateLimit !== null)
      free = Math.min(free, Math.ceil((AHEAD_MS * rateLimit.max) / rateLimit.perMs) - this.#unstarted.size)
    return Math.max(0, free - this.#wanted)
  }

  async #exchange(link: Link, wanted: number, priority: number): Promise<void> {
    const { system, options } = this.#queue
    const leaseMs = this.#termMs
    const { stored } = options
    const version = stored?.version ?? 0
    const { trial, saved } = link.restarts.report()
    const outcomes = link.ended.slice(0, BATCH_JOBS).map(({ outcome }) => outcome)
    const held = [...link.runs.keys(), ...link.ended.slice(BATCH_JOBS).map(({ outcome: [token] }) => token)]
    // The partition counts from a later moment, so the worker gives a job up before another worker can get it.
    const untilMs = system.clock.now() + leaseMs
    Object.assign(link, { isBusy: true, isDue: false, announced: NO_JOB })
    if (wanted > 0) {
      this.#wanted += wanted
      this.#links.delete(link)
      this.#links.add(link)
      link.expiry ??= system.after(leaseMs, () => this.#expire(link))
    }
    const resume = (): void => {
      link.isBusy = false
      this.#dispatchSoon()
    }
    const request = { worker: this.#id, leaseMs, outcomes, held, wanted, priority, trial, version }
    await link.ref.ask('exchange', link.version < version ? { ...request, options: stored! } : request).then(
      (answer) => {
        link.version = answer.options?.version ?? answer.version ?? version
        link.isDue ||= link.version < version
        if (answer.options !== undefined) options.learn(answer.options)
        for (const { onSaved } of link.ended.splice(0, outcomes.length))
          if (onSaved !== undefined) this.#startHook(onSaved)
        if (wanted > 0) link.hasBacklog = answer.priority !== NO_JOB
        this.#receive(link, answer, held.length, untilMs)
        saved()
        resume()
      },
      (error) => {
        // The partition may have leased jobs in a lost answer. The next exchange returns them.
        Object.assign(link, { isDown: true, isDue: true })
        this.#retry('reach a partition', error, resume)
      },
    )
    this.#wanted -= wanted
    this.#dispatchSoon()
  }

  #receive(link: Link, { jobs, lost, priority }: Exchanged, held: number, untilMs: number): void {
    const { system } = this.#queue
    const leftMs = untilMs - system.clock.now()
    link.expiry?.cancel()
    link.renewal?.cancel()
    Object.assign(link, { isDown: false, priority: Math.min(priority, link.announced), expiry: null, untilMs })
    for (const token of lost) this.#abort(link.runs.get(token), 'its lease has expired')
    if (held + jobs.length === 0) return
    link.expiry = system.after(leftMs, () => this.#expire(link))
    link.renewal = system.after(leftMs - this.#termMs + this.#renewalMs, () => {
      link.isDue = true
      this.#dispatchSoon()
    })
    link.runs = renewed(link.runs)
    this.#unstarted = renewed(this.#unstarted)
    const runs = jobs.map((job): Run => ({ link, job, attempt: new Attempt(), timer: null }))
    for (const run of runs) {
      link.runs.set(run.job.token, run)
      this.#unstarted.add(run)
    }
    const { maxStalls } = this.#queue.options.settings
    const startsNow = (run: Run): boolean =>
      this.#stopping !== null || link.restarts.enter(run.job, maxStalls, () => this.#start([run]))
    this.#start(runs.filter(startsNow))
  }

  #start(runs: readonly Run[]): void {
    if (this.#queue.options.settings.rateLimit !== null && this.#stopping === null) this.#reserve(runs)
    else for (const run of runs) if (this.#unstarted.has(run)) void this.#run(run)
  }

  #reserve(runs: readonly Run[]): void {
    const waiting = runs.filter((run) => this.#unstarted.has(run))
    if (waiting.length === 0) return
    const { entities, options } = this.#queue
    const limiter = entities.get(LIMITER_KEY)
    // A cluster of older nodes stores no options, and knows only `reserve`.
    const reserved =
      options.stored === null
        ? limiter.ask('reserve', waiting.length)
        : limiter.ask('reserveWithin', [waiting.length, options.settings.rateLimit])
    reserved.then(
      (delays) => {
        for (const [i, run] of waiting.entries()) if (this.#unstarted.has(run)) this.#startAfter(run, delays[i]!)
      },
      (error) => this.#retry('reach its rate limit', error, () => this.#reserve(waiting)),
    )
  }

  #startAfter(run: Run, delayMs: number): void {
    const { system } = this.#queue
    if (delayMs <= RESERVED_MS) {
      run.timer = system.after(delayMs, () => void this.#run(run))
      return
    }
    this.#putBack(run)
    this.#pause ??= system.after(delayMs - RESERVED_MS / 2, () => {
      this.#pause = null
      this.#dispatchSoon()
    })
  }

  async #run(run: Run): Promise<void> {
    const { system, name, attempts } = this.#queue
    const { link, job } = run
    const { token, id, group, attempt } = job
    const sinceMs = system.clock.now()
    if (this.#stopping !== null) return this.#putBack(run)
    // After a pause of the process, another worker may have the job.
    if (sinceMs >= link.untilMs) return this.#abort(run, 'it could not start within leaseMs')
    this.#unstarted.delete(run)
    this.#dispatchSoon()
    const timeoutMs = this.#timeoutMs
    const timeout = (): Error =>
      new DOMException(`the job took longer than ${timeoutMs} ms (timeoutMs)`, 'TimeoutError')
    let postponedMs: number | null = null
    const postpone = (delayMs: number): void => {
      requireOptions('postpone', { delayMs }, { delayMs: is.number(0, MAX_DELAY_MS) })
      postponedMs = delayMs
    }
    const starts = job.starts ?? attempt + (job.stalls ?? 0)
    const context = run.attempt.contextOf({ id, group, attempt, starts, postpone })
    const work = (): unknown => this.#handler(codec.decode(job.payload) as never, context)
    const perform = (): Promise<unknown> => run.attempt.run(work, { timers: system, timeoutMs, error: timeout })
    const { tracing } = internalsOf(system)
    const error = await (tracing?.span(spanOf(name, job), perform) ?? perform()).then(() => null, errorOf)
    // An attempt whose lease has ended has already counted as a stall.
    if (!link.runs.delete(token)) return
    link.restarts.leave(token)
    attempts[error === null ? 'completed' : 'failed']++
    attempts.sumMs += system.clock.now() - sinceMs
    if (error !== null) link.ended.push(this.#failed(job, error))
    else if (postponedMs === null) link.ended.push(this.#completed(job))
    else link.ended.push({ outcome: [token, 'postponed', postponedMs], unblocks: NO_JOB })
    this.#dispatchSoon()
  }

  #completed(job: LeasedJob): Ended {
    const { onCompleted } = this.#options
    const onSaved = onCompleted && (() => onCompleted(shown(job)))
    return { outcome: [job.token, 'completed'], unblocks: priorityInGroup(job), onSaved }
  }

  #failed(job: LeasedJob, error: Error): Ended {
    const { system, name, options } = this.#queue
    const { retryIf, onFailed } = this.#options
    warnLimited(system, `attempt ${job.attempt} of ${titleOf(job, name)} failed`, error, name)
    let isFinal = true
    try {
      isFinal = retryIf !== undefined && !retryIf(error)
    } catch (mistake) {
      system.log.error(`retryIf of queue "${name}" threw an error, so ${titleOf(job, name)} is not retried`, mistake)
    }
    const isDead = isFinal || (job.isLast ?? job.attempt >= options.settings.attempts)
    const text = explanationOf(error).slice(0, MAX_ERROR_LENGTH)
    return {
      outcome: isFinal ? [job.token, 'failed', text, true] : [job.token, 'failed', text],
      unblocks: isDead ? priorityInGroup(job) : NO_JOB,
      onSaved: onFailed && (() => onFailed({ ...shown(job), error, isDead })),
    }
  }

  #startHook(hook: () => unknown): void {
    const called: Promise<void> = this.#callHook(hook).then(() => void this.#hooks.delete(called))
    this.#hooks.add(called)
  }

  async #callHook(hook: () => unknown): Promise<void> {
    const { system, name } = this.#queue
    try {
      await hook()
    } catch (error) {
      warnLimited(system, `onCompleted or onFailed of a worker of queue "${name}" threw an error`, error)
    }
  }

  #expire(link: Link, why = 'its worker could not renew the lease within leaseMs'): void {
    link.expiry?.cancel()
    link.expiry = null
    for (const run of link.runs.values()) this.#abort(run, why)
    this.#dispatchSoon()
  }

  /** @param isStalled whether the lease has ended. The worker reports that, because the partition may not have noticed it yet */
  #abort(run: Run | undefined, why: string, isStalled = true): void {
    if (run === undefined) return
    const line = `${titleOf(run.job, this.#queue.name)} is aborted: ${why}`
    if (isStalled && !this.#unstarted.has(run))
      run.link.ended.push({ outcome: [run.job.token, 'stalled'], unblocks: NO_JOB })
    this.#putBack(run)
    warnLimited(this.#queue.system, line, undefined, why)
    run.attempt.giveUp(new DOMException(line, 'AbortError'))
  }

  /** The next exchange returns the job to its partition. */
  #putBack(run: Run): void {
    run.timer?.cancel()
    run.link.runs.delete(run.job.token)
    run.link.restarts.leave(run.job.token)
    run.link.isDue = true
    this.#unstarted.delete(run)
    this.#dispatchSoon()
  }
}

function unblockedBy({ isDown, ended }: Link): number {
  return isDown ? NO_JOB : ended.reduce((least, { unblocks }) => Math.min(least, unblocks), NO_JOB)
}

function priorityInGroup({ group, priority = NO_JOB }: LeasedJob): number {
  return group === null ? NO_JOB : priority
}

function shown({ id, group, payload }: LeasedJob): JobName & { readonly payload: unknown } {
  return { id, group, payload: codec.decode(payload) }
}

/** It follows the conventions of OpenTelemetry for messaging. */
function spanOf(queue: string, { id, attempt }: LeasedJob): WorkSpan {
  return {
    name: `process ${queue}`,
    attributes: {
      'messaging.system': 'troupe',
      'messaging.operation.name': 'process',
      'messaging.operation.type': 'process',
      'messaging.destination.name': queue,
      'messaging.message.id': id,
      'troupe.attempt': String(attempt),
    },
  }
}
