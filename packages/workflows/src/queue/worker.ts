import { type ActorSystem, type Cancellable, InvalidOptionError } from '@troupe/core'
import {
  checkOptions,
  is,
  renewed,
  requireOptions,
  resumeTrace,
  runDetached,
  type WorkSpan,
} from '@troupe/core/internal/kernel'
import { internalsOf, logRetry, warnLimited } from '@troupe/core/internal/operations'
import { type Entities, KeyspaceLimitError, store } from '@troupe/data'
import { outsideOfShards } from '@troupe/data/internal'
import { codec, encodeData } from '../codec.ts'
import { MAX_DELAY_MS } from '../options.ts'
import { errorOf, explanationOf, FinalError, messageOf, savedError } from '../thrown.ts'
import { nextOf } from './format.ts'
import type { LastWorkers } from './last-workers.ts'
import { type Ended, Link, type LinkHost, type Run, type Sent } from './link.ts'
import {
  BATCH_JOBS,
  type Claim,
  type Exchanged,
  type JobName,
  type LeasedJob,
  LIMITER_KEY,
  NO_JOB,
  PARTITION_KEYS,
  type QueueMessages,
  RESERVED_MS,
  type Result,
  titleOf,
} from './messages.ts'
import { Prefetch } from './prefetch.ts'
import type { SharedOptions } from './shared-options.ts'
import type { FullWorkContext } from './work-context.ts'

export interface WorkOptions<T = unknown> {
  /** The maximum number of jobs that this worker runs concurrently. Default 1. */
  readonly concurrency?: number | undefined
  /** An attempt fails after this time, and its `signal` aborts. Default 10 minutes. */
  readonly timeoutMs?: number | undefined
  /** If the worker is silent for longer, its jobs go to other workers. It renews its leases itself. Default 30,000. */
  readonly leaseMs?: number | undefined
  /** `system.stop` waits this long for the running jobs. It then aborts them, and returns them to the queue. Default 25,000. */
  readonly stopTimeoutMs?: number | undefined
  /** Whether an error may be retried. Otherwise the job becomes a dead letter immediately. Default: all but a `FinalError`. */
  readonly retryIf?: ((error: Error) => boolean) | undefined
  /** Called when this worker has saved that a job is completed. A crash may prevent the call. */
  onCompleted?(job: JobName & { readonly payload: T }): unknown
  /** The same for a failed attempt. `isDead` says that the job has become a dead letter. */
  onFailed?(job: JobName & { readonly payload: T; readonly error: Error; readonly isDead: boolean }): unknown
}

/** The parts of a queue that its workers on this node share. */
export interface LocalQueue {
  readonly system: ActorSystem
  readonly name: string
  readonly options: SharedOptions
  readonly entities: Entities<QueueMessages>
  /** The workers of this node that have not stopped. */
  readonly workers: Set<Worker>
  readonly lastWorkers: LastWorkers
  /** The attempts that have ended on this node, and their total duration. */
  readonly attempts: { completed: number; failed: number; sumMs: number }
}

type Handler = (payload: never, context: FullWorkContext) => unknown

/** Slots that a worker has reserved for the jobs of an `add`. */
interface Claimed {
  readonly claim: Claim
  /** @param jobs null if the request has failed */
  end(jobs: readonly LeasedJob[] | null): void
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
/** An `add` waits for a minute during an outage. Its claim frees the slots after this time. */
const CLAIM_MS = 5_000
const MAX_ERROR_LENGTH = 1_000
const MAX_RESULT_BYTES = 1024 * 1024
const MAX_PROGRESS_BYTES = 4 * 1024
/** A worker takes jobs ahead of the rate limit for at most this much time, or one job. */
const AHEAD_MS = 100
/** A prefetched job that has not got a slot in this time goes back to the queue. */
const PREFETCHED_MS = 1_000

/** Runs the jobs of a queue. It follows each partition, and so sends nothing while there is no work. */
export class Worker {
  readonly #queue: LocalQueue
  readonly #id: string
  readonly #handler: Handler
  readonly #concurrency: number
  readonly #options: WorkOptions
  readonly #timeoutMs: number
  readonly #termMs: number
  /** The link that has waited longest for slots is first. */
  readonly #links: Set<Link>
  readonly #following = new Map<Link, { unsubscribe(): void }>()
  /** The runs whose handler has not been called. They wait for the rate limit, or for the thread. */
  #unstarted = new Set<Run>()
  /** Those of them that wait for a slot, the most urgent first. */
  #prefetched: Run[] = []
  readonly #prefetch: Prefetch
  /** The number of jobs that the requests in flight have asked for. */
  #wanted = 0
  /** Set while the rate limit has no start in sight. The worker then takes no job. */
  #pause: Cancellable | null = null
  #isDispatching = false
  /** Set by `stop`, and resolved when the worker has drained. */
  #stopping: PromiseWithResolvers<void> | null = null
  /** Set while the system stops. Called when the worker has no more jobs. */
  #onIdle: (() => void) | null = null
  readonly #removeStopTask: () => void
  /** The calls of `onCompleted` and `onFailed` that have not ended. */
  readonly #hooks = new Set<Promise<void>>()

  /** @internal */
  constructor(
    queue: LocalQueue,
    id: string,
    handler: Handler,
    options: WorkOptions,
    phase: 'workers' | 'last-workers' = 'workers',
  ) {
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
      phase,
      task,
      () => (phase === 'workers' ? this.#standBy(stopTimeoutMs) : this.#shutDown(stopTimeoutMs)),
      limitMs,
    )
    this.#queue = queue
    this.#id = id
    this.#prefetch = new Prefetch(queue.system.clock)
    this.#handler = handler
    this.#options = options
    this.#concurrency = options.concurrency ?? 1
    this.#timeoutMs = options.timeoutMs ?? 600_000
    this.#termMs = Math.round(TERM * leaseMs)
    const host: LinkHost = {
      system: queue.system,
      options: queue.options,
      worker: id,
      termMs: this.#termMs,
      renewalMs: Math.round(RENEWAL * leaseMs),
      onChange: () => this.#dispatchSoon(),
      onExpiry: (link) => this.#expire(link, 'its worker could not renew the lease within leaseMs'),
    }
    this.#links = new Set(PARTITION_KEYS.map((key) => new Link(host, queue.entities.get(key))))
    queue.workers.add(this)
    queue.options.resetOmitted()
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
    this.#stopping ??= Promise.withResolvers()
    this.#pause?.cancel()
    for (const following of this.#following.values()) following.unsubscribe()
    for (const run of this.#unstarted) this.#putBack(run)
    this.#dispatchSoon()
    return this.#stopping.promise
  }

  /** Calls `stop`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    const stop = this.stop()
    return internalsOf(this.#queue.system).runtime.scheduler.advanceUntil?.(stop) ?? stop
  }

  /** Shuts down, and leaves the rest of its time to the workers that return for the last steps. */
  async #standBy(timeoutMs: number): Promise<void> {
    const { system, lastWorkers } = this.#queue
    const untilMs = system.clock.now() + timeoutMs
    const options = { ...this.#options, stopTimeoutMs: 0 }
    let returns = 0
    if (this.#stopping === null)
      lastWorkers.add(() => new Worker(this.#queue, `${this.#id}.${++returns}`, this.#handler, options, 'last-workers'))
    await this.#shutDown(timeoutMs)
    options.stopTimeoutMs = Math.max(0, untilMs - system.clock.now())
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

  /** @internal */
  get isRateLimited(): boolean {
    return this.#queue.options.settings.rateLimit !== null && (this.#pause !== null || this.#unstarted.size > 0)
  }

  /** Sends changed options to the partitions that may lack them. @internal */
  shareOptions(): void {
    for (const link of this.#links) link.shareOptions()
    this.#dispatchSoon()
  }

  /** Reserves slots for jobs that this process adds. @returns null if the worker has none, or knows of waiting jobs @internal */
  claim(partition: string, count: number): Claimed | null {
    let link: Link | undefined
    for (const one of this.#links) {
      if (one.priority !== NO_JOB || one.unblocks !== NO_JOB) return null
      if (one.ref.key === partition) link = one
    }
    const wanted = Math.min(count, this.#freeSlots())
    if (wanted === 0 || link === undefined || !link.canSend || link.needsExchange) return null
    const untilMs = link.sendClaim(wanted)
    this.#wanted += wanted
    let isOpen = true
    const end = (jobs: readonly LeasedJob[] | null): void => {
      // An exchange returns the jobs of an answer that has come too late.
      if (!isOpen) return void link.exchangeSoon()
      isOpen = false
      timer.cancel()
      this.#wanted -= wanted
      if (jobs === null) {
        link.fail(null)
        link.resume()
      } else this.#admit(link.receiveClaimed(untilMs, jobs))
      this.#dispatchSoon()
    }
    const timer = this.#queue.system.after(CLAIM_MS, () => end(null))
    // The caller of `add` continues before the handler starts.
    return { claim: { worker: this.#id, leaseMs: this.#termMs, wanted }, end: (jobs) => this.#later(() => end(jobs)) }
  }

  #follow(link: Link): void {
    if (this.#stopping !== null) return
    const following = link.ref.follow('next').subscribe({
      next: (next) => {
        if (link.hear(nextOf(next))) this.#recall(link)
      },
      error: (error) => this.#retry('follow a partition', error, () => this.#follow(link)),
    })
    this.#following.set(link, following)
  }

  /** Returns jobs that have not started, after a cancellation or a pause. */
  #recall(link: Link): void {
    for (const run of this.#prefetched) this.#putBack(run)
    // A partition that offers jobs is not paused, so its reserved starts need not be wasted.
    if (!this.isRateLimited || link.priority !== NO_JOB) return
    for (const run of this.#unstarted) if (run.link === link) this.#putBack(run)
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
    this.#later(() => {
      this.#isDispatching = false
      this.#dispatch()
      if (this.#prefetched.length > 0) this.#enter(this.#prefetched.splice(0, this.#idleSlots()))
    })
  }

  /** Runs a task outside of the asynchronous context of its caller. */
  #later(task: () => void): void {
    const { system } = this.#queue
    void system.yield().then(() => runDetached(internalsOf(system).runtime.scheduler, task))
  }

  /** Shares the free slots among the partitions with the most urgent jobs, and sends all outcomes. */
  #dispatch(): void {
    const links = [...this.#links]
    if (this.#stopping !== null && links.every(({ hasTerm }) => !hasTerm)) {
      const { system, name, workers } = this.#queue
      const unsaved = links.reduce((sum, { ended }) => sum + ended.length, 0)
      if (workers.delete(this) && unsaved > 0)
        system.log.warn(
          `a worker of queue "${name}" has stopped with ${unsaved} unsaved outcomes; those jobs may run again`,
        )
      this.#removeStopTask()
      this.#stopping?.resolve()
      return
    }
    if (this.#onIdle !== null && links.every(({ runs }) => runs.size === 0)) this.#onIdle()
    const announced = Math.min(NO_JOB, ...links.map((link) => (link.isDown ? NO_JOB : link.priority)))
    // The next job of an urgent group is not announced until the outcome before it is saved.
    const priority = announced === NO_JOB ? NO_JOB : Math.min(announced, ...links.map(({ unblocks }) => unblocks))
    if (Number.isFinite(priority) && priority !== NO_JOB) this.#queue.options.use()
    const idle = links.filter(({ canSend }) => canSend)
    // With no job in sight, an outcome may still unblock the next job of its group.
    const canGive = (link: Link): boolean =>
      priority < announced
        ? link.unblocks === priority
        : !link.isDown && link.priority === priority && (priority !== NO_JOB || link.ended.length > 0)
    let givers = idle.filter(canGive).length
    let free = priority === Number.NEGATIVE_INFINITY ? 0 : this.#freeSlots(this.#prefetchedFrom(links))
    for (const link of idle) {
      const share = canGive(link) ? Math.ceil(free / givers--) : 0
      // Each exchange is a write, so partitions with a backlog take turns instead of sharing the slots.
      const wanted = share > 0 && link.hasBacklog ? Math.max(share, Math.min(free, BATCH_JOBS)) : share
      free -= wanted
      if (wanted > 0 || link.needsExchange) this.#exchange(link, wanted, priority)
    }
  }

  /** The number of jobs to lease ahead. Without a backlog, an idle worker would start them sooner. */
  #prefetchedFrom(links: readonly Link[]): number {
    const { system, options } = this.#queue
    const { jobs } = this.#prefetch
    const { rateLimit, maxStalls } = options.settings
    // A crash stalls the prefetched jobs too, which must not make them dead letters.
    if (jobs === 0 || rateLimit !== null || maxStalls === 0 || system.members.length < 2) return 0
    return links.some(({ hasBacklog }) => hasBacklog) ? jobs : 0
  }

  /** The slots that no run has. */
  #idleSlots(): number {
    let idle = this.#concurrency + this.#prefetched.length
    for (const { runs } of this.#links) idle -= runs.size
    return idle
  }

  /** The number of further jobs that the worker may lease. */
  #freeSlots(ahead = 0): number {
    if (this.#stopping !== null || this.#pause !== null || this.#queue.options.isUnsaved) return 0
    const { rateLimit } = this.#queue.options.settings
    let free = this.#idleSlots() + ahead - this.#prefetched.length
    if (rateLimit !== null)
      free = Math.min(free, Math.ceil((AHEAD_MS * rateLimit.max) / rateLimit.perMs) - this.#unstarted.size)
    return Math.max(0, free - this.#wanted)
  }

  #exchange(link: Link, wanted: number, priority: number): void {
    const sent = link.send(wanted, priority)
    if (wanted > 0) {
      this.#wanted += wanted
      this.#links.delete(link)
      this.#links.add(link)
    }
    link.ref.ask('exchange', sent.request).then(
      (answer) => {
        this.#wanted -= wanted
        this.#receive(link, sent, answer)
        this.#dispatchSoon()
      },
      (error) => {
        this.#wanted -= wanted
        link.fail(sent)
        this.#retry('reach a partition', error, () => link.resume())
        this.#dispatchSoon()
      },
    )
  }

  #receive(link: Link, sent: Sent, answer: Exchanged): void {
    const { saved, runs } = link.receive(sent, answer)
    if (answer.options !== undefined) this.#queue.options.learn(answer.options)
    for (const { onSaved } of saved) if (onSaved !== undefined) this.#startHook(onSaved)
    for (const { token, reason } of answer.cancelled ?? []) this.#cancel(link.runs.get(token), reason)
    for (const token of answer.lost) this.#abort(link.runs.get(token), 'its lease has expired')
    this.#admit(runs)
    sent.saved()
  }

  /** Starts new runs, as far as they have slots. */
  #admit(runs: readonly Run[]): void {
    this.#unstarted = renewed(this.#unstarted)
    for (const run of runs) this.#unstarted.add(run)
    if (runs.some(({ job }) => job.stalls !== undefined)) this.#prefetch.reset()
    const fitAll = this.#prefetched.length === 0 && this.#idleSlots() >= 0
    if (fitAll || this.#stopping !== null) return void this.#enter(runs)
    this.#prefetched = [...this.#prefetched, ...runs].sort((a, b) => (a.job.priority ?? 0) - (b.job.priority ?? 0))
    for (const run of runs)
      run.timer = this.#queue.system.after(PREFETCHED_MS, () => {
        this.#prefetch.reset()
        this.#putBack(run)
      })
  }

  /** Starts runs that have slots. After crashes, some wait for their turn. */
  #enter(runs: readonly Run[]): void {
    for (const { timer } of runs) timer?.cancel()
    const startsNow = (run: Run): boolean =>
      this.#stopping !== null || run.link.restarts.enter(run.job, () => this.#start([run]))
    this.#start(runs.filter(startsNow))
  }

  #start(runs: readonly Run[]): void {
    if (this.#queue.options.settings.rateLimit !== null && this.#stopping === null) this.#reserve(runs)
    else for (const run of runs) this.#runInTurn(run)
  }

  #runInTurn(run: Run): void {
    const { system, name } = this.#queue
    internalsOf(system).runInTurn(`workers of ${name}`, () => (this.#unstarted.has(run) ? this.#run(run) : undefined))
  }

  #reserve(runs: readonly Run[]): void {
    const waiting = runs.filter((run) => this.#unstarted.has(run))
    if (waiting.length === 0) return
    const { entities, options } = this.#queue
    const limiter = entities.get(LIMITER_KEY)
    // Until the options are stored, the limit of the limiter's node applies.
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
      // A wait for the thread's turn could move the start into a later window.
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
    if (!link.isWithinTerm) return this.#abort(run, 'it could not start within leaseMs')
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
    const publish = (value: unknown): void =>
      link.publish(token, encodeWithin(`the progress of ${titleOf(job, name)}`, value, MAX_PROGRESS_BYTES))
    const context = run.attempt.contextOf({ id, group, attempt, starts, postpone, publish })
    const work = (): unknown => this.#handler(codec.decode(job.payload) as never, context)
    const perform = (): Promise<unknown> =>
      outsideOfShards(system, () => run.attempt.run(work, { timers: system, timeoutMs, error: timeout }))
    const { taskContext, tracing } = internalsOf(system)
    let value: unknown
    let hasFailed = false
    this.#prefetch.started(sinceMs)
    try {
      value = await taskContext.run(() => tracing?.span(spanOf(name, job), job.trace, perform) ?? perform())
    } catch (thrown) {
      value = thrown
      hasFailed = true
    }
    const endMs = system.clock.now()
    this.#prefetch.ended(endMs)
    // An attempt whose lease has ended has already counted as a stall.
    if (!link.runs.delete(token)) return
    link.restarts.leave(token)
    attempts[hasFailed ? 'failed' : 'completed']++
    attempts.sumMs += endMs - sinceMs
    if (hasFailed) link.ended.push(this.#inTraceOf(job, () => this.#failed(job, value)))
    else if (postponedMs === null) link.ended.push(this.#completed(job, value))
    else link.ended.push({ outcome: { token, kind: 'postponed', delayMs: postponedMs }, unblocks: NO_JOB })
    this.#dispatchSoon()
  }

  #completed(job: LeasedJob, value: unknown): Ended {
    const { onCompleted } = this.#options
    const onSaved = onCompleted && (() => this.#inTraceOf(job, () => onCompleted(shown(job))))
    const result = job.keepsResult ? this.#resultOf(job, value) : null
    return { outcome: { token: job.token, kind: 'completed', result }, unblocks: priorityInGroup(job), onSaved }
  }

  /** A result that cannot be saved does not fail the attempt, because that would repeat work that has succeeded. */
  #resultOf(job: LeasedJob, value: unknown): Result {
    const { system, name } = this.#queue
    try {
      return encodeWithin('its result', value, MAX_RESULT_BYTES)
    } catch (error) {
      warnLimited(system, `${titleOf(job, name)} is completed without its result`, error, `result of ${name}`)
      return messageOf(errorOf(error)).slice(0, MAX_ERROR_LENGTH)
    }
  }

  #failed(job: LeasedJob, thrown: unknown): Ended {
    const error = errorOf(thrown)
    const { system, name, options } = this.#queue
    const { retryIf, onFailed } = this.#options
    warnLimited(system, `attempt ${job.attempt} of ${titleOf(job, name)} failed`, error, name)
    let isFinal = true
    try {
      isFinal = error instanceof FinalError || (retryIf !== undefined && !retryIf(error))
    } catch (mistake) {
      system.log.error(`retryIf of queue "${name}" threw an error, so ${titleOf(job, name)} is not retried`, mistake)
    }
    const isDead = isFinal || (job.isLast ?? job.attempt >= options.settings.attempts)
    const text = explanationOf(error).slice(0, MAX_ERROR_LENGTH)
    return {
      outcome: { token: job.token, kind: 'failed', error: text, isFinal, cause: savedError(thrown) },
      unblocks: isDead ? priorityInGroup(job) : NO_JOB,
      onSaved: onFailed && (() => this.#inTraceOf(job, () => onFailed({ ...shown(job), error, isDead }))),
    }
  }

  #inTraceOf<T>({ trace }: LeasedJob, task: () => T): T {
    return resumeTrace(internalsOf(this.#queue.system).tracing, trace, task)
  }

  #startHook(hook: () => unknown): void {
    const called: Promise<void> = this.#callHook(hook).then(() => void this.#hooks.delete(called))
    this.#hooks.add(called)
  }

  async #callHook(hook: () => unknown): Promise<void> {
    const { system, name } = this.#queue
    try {
      await internalsOf(system).taskContext.run(hook)
    } catch (error) {
      warnLimited(system, `onCompleted or onFailed of a worker of queue "${name}" threw an error`, error)
    }
  }

  #expire(link: Link, why: string): void {
    link.endTerm()
    for (const run of link.runs.values()) this.#abort(run, why)
    this.#dispatchSoon()
  }

  #cancel(run: Run | undefined, reason: string): void {
    if (run === undefined) return
    this.#putBack(run)
    run.attempt.giveUp(new DOMException(`${titleOf(run.job, this.#queue.name)} is cancelled: ${reason}`, 'AbortError'))
  }

  /** @param isStalled whether the lease has ended. The worker reports that, because the partition may not have noticed it yet */
  #abort(run: Run | undefined, why: string, isStalled = true): void {
    if (run === undefined) return
    const line = `${titleOf(run.job, this.#queue.name)} is aborted: ${why}`
    if (isStalled && !this.#unstarted.has(run))
      run.link.ended.push({ outcome: { token: run.job.token, kind: 'stalled' }, unblocks: NO_JOB })
    this.#putBack(run)
    warnLimited(this.#queue.system, line, undefined, why)
    run.attempt.giveUp(new DOMException(line, 'AbortError'))
  }

  /** The next exchange returns the job to its partition. */
  #putBack(run: Run): void {
    run.timer?.cancel()
    run.link.runs.delete(run.job.token)
    run.link.restarts.leave(run.job.token)
    this.#unstarted.delete(run)
    this.#prefetched = this.#prefetched.filter((other) => other !== run)
    run.link.exchangeSoon()
  }
}

/** @param subject names the value in the error @throws {NotSerializableError | KeyspaceLimitError} */
function encodeWithin(subject: string, value: unknown, maxBytes: number): Uint8Array {
  const refusal = (excess: string): Error => {
    const limit = `at most ${maxBytes} are allowed, so store the data elsewhere and pass its key`
    return new KeyspaceLimitError('value', `${excess}; ${limit}`)
  }
  return encodeData(subject, value, maxBytes, refusal).slice()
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
