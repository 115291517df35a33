import type { ActorSystem, Handlers } from '@troupe/core'
import { finishing, query } from '@troupe/data'
import type { SuspectView } from '@troupe/data/internal'
import { KeyReusedError } from '@troupe/data/internal'
import { JobQueueFullError } from '../errors.ts'
import { nextOf, nextTuple, type StoredJob } from '../format.ts'
import {
  BATCH_JOBS,
  type Ending,
  type Exchange,
  type Exchanged,
  isBacklog,
  keyOf,
  type NewJob,
  NO_JOB,
  type PartitionMessages,
  type QueueContext,
  type Settings,
  type StoredOptions,
} from '../messages.ts'
import { differencesOf, merged } from '../shared-options.ts'
import { add } from './adding.ts'
import { claim, exchange, expireLeases } from './attempts.ts'
import { Parts } from './parts.ts'
import { causes, get, infoOf, list, status } from './queries.ts'

/** The parts of a queue that its partitions on one node share. */
export interface PartitionHost {
  readonly system: ActorSystem
  /** Each partition adds the function that lists its suspects. */
  readonly suspects: Set<() => readonly SuspectView[]>
  onAdd(): void
}

type Answer<K extends keyof PartitionMessages> = ReturnType<PartitionMessages[K]>

const REMOVED: Ending = { status: 'cancelled', reason: 'it was removed' }

/** An entity with a share of a queue's jobs, which it leases to workers. */
export class Partition {
  readonly #parts: Parts
  readonly #host: PartitionHost

  constructor(ctx: QueueContext, local: Settings, host: PartitionHost) {
    const parts = new Parts(ctx, local)
    this.#parts = parts
    this.#host = host
    const suspects = (): readonly SuspectView[] => parts.failures.suspects(parts.leases)
    host.suspects.add(suspects)
    ctx.onStop(() => void host.suspects.delete(suspects))
  }

  handlers(): Handlers<PartitionMessages> {
    const parts = this.#parts
    const { ctx, state } = parts
    return {
      add: (added) => this.#change(() => this.#add(added)),
      addScheduled: async (job) => {
        const [added] = await this.#change(() => this.#add([job]))
        if (added === 'reused') return ctx.replyError(new KeyReusedError('id'))
        return typeof added === 'object' && 'name' in added ? ctx.replyError(new JobQueueFullError(added)) : undefined
      },
      declare: finishing(([own, mayCreate, omitted = []]) => this.#declare(own, mayCreate, omitted)),
      adopt: finishing((options) => this.#adopt(options)),
      exchange: finishing((request) => this.#change(() => this.#exchange(request))),
      wake: finishing(() => this.#change(() => this.#wake())),
      retry: (name) => this.#change(() => this.#retry(keyOf(name))),
      remove: (name) => this.#change(() => this.#remove(keyOf(name))),
      cancel: finishing((request) => this.#change(() => this.#cancel(keyOf(request), request.reason))),
      purge: (names) => this.#change(() => this.#purge(names)),
      pause: finishing((isPaused) => this.#change(() => this.#pause(isPaused))),
      pauseFor: finishing((forMs) => this.#change(() => this.#pauseFor(forMs))),
      result: (request) => this.#read(() => this.#result(keyOf(request), request.hasKeepMs)),
      get: query((name) => this.#read(() => get(parts, name))),
      list: query(([filter, from, isSorted = false]) => this.#read(() => list(parts, filter, from, isSorted))),
      next: query(() => state.next),
      causes: query(() => causes(parts)),
      status: query(() => this.#read(() => status(parts))),
    }
  }

  /** Runs a handler that needs the leases. */
  #read<R>(handler: () => Promise<R>): Promise<R> {
    const { leases } = this.#parts
    return leases.isLoaded ? handler() : leases.load().then(handler)
  }

  /** Runs a handler that changes jobs. It then saves the leases, and tells the workers if the priority of the next job has changed. */
  async #change<R>(handler: () => R | Promise<R>): Promise<R> {
    const { state, jobs, leases } = this.#parts
    if (!leases.isLoaded) await leases.load()
    const answer = await handler()
    leases.save()
    if (state.pausedUntilMs !== undefined) jobs.wakeAt(state.pausedUntilMs)
    if (state.spentExpiryMs !== undefined) jobs.wakeAt(state.spentExpiryMs)
    const next = nextOf(state.next)
    const priority = this.#nextPriority
    if (priority !== next.priority) state.next = nextTuple({ ...next, priority, changes: next.changes + 1 })
    return answer
  }

  get #nextPriority(): number {
    const { state, leases, isPaused } = this.#parts
    return leases.room > 0 && !isPaused ? state.priority : NO_JOB
  }

  #declare(own: Settings, mayCreate: boolean, omitted: readonly string[]): Answer<'declare'> {
    const { state } = this.#parts
    const { options } = state
    if (options === null && !mayCreate) return null
    const settings = options === null ? own : merged(own, options.settings, omitted)
    if (options !== null && differencesOf(settings, options.settings).length === 0) return [options, null]
    this.#adopt({ version: (options?.version ?? 0) + 1, settings })
    return [state.options!, options?.settings ?? null]
  }

  #adopt(options: StoredOptions): void {
    const { ctx, state, jobs, history } = this.#parts
    if (options.version <= (state.options?.version ?? 0)) return
    state.options = options
    // `keepMs` may be shorter now.
    if (!history.isEmpty) jobs.wakeAt(ctx.clock.wall())
  }

  async #add(added: readonly NewJob[]): Promise<Answer<'add'>> {
    const parts = this.#parts
    this.#host.onAdd()
    // A claim gets only the jobs of its own request, which are small enough for the answer to be repeated.
    const request = parts.state.priority === NO_JOB ? added[0]?.claim : undefined
    const results = await add(parts, added)
    return request === undefined ? results : [...results, await claim(parts, request)]
  }

  async #exchange(request: Exchange): Promise<Exchanged> {
    const { version } = request
    if (request.options !== undefined) this.#adopt(request.options)
    const answer = { ...(await exchange(this.#parts, request)), priority: this.#nextPriority }
    const { options } = this.#parts.state
    const own = options?.version ?? 0
    if (version === undefined || own === version) return answer
    return own > version ? { ...answer, options: options! } : { ...answer, version: own }
  }

  /** The alarm. Each part sets it again for its next deadline. */
  async #wake(): Promise<void> {
    const { ctx, state, jobs, leases, failures, history, spentKeys } = this.#parts
    state.wakeMs = Number.POSITIVE_INFINITY
    if (state.pausedUntilMs !== undefined && state.pausedUntilMs <= ctx.clock.wall()) delete state.pausedUntilMs
    await expireLeases(this.#parts)
    for (const job of await jobs.due(BATCH_JOBS)) {
      const lease = leases.of(keyOf(job))
      if (lease !== undefined) leases.extend(lease)
      else if (job.phase === 'completed') jobs.delete(job)
      else jobs.move(job, 'ready', job.atMs)
    }
    await failures.expire()
    await history.expire()
    await spentKeys.expire()
  }

  async #retry(key: string): Promise<boolean> {
    const { jobs } = this.#parts
    const job = await jobs.get(key)
    if (job?.phase !== 'dead') return false
    const { sinceMs: _, ...rest } = job.extras ?? {}
    const extras = { place: job.turn, ...rest }
    const retried = { ...job, failures: 0, stalls: 0, alone: 0, otherStarts: 0, extras }
    jobs.admit(retried, 0, await this.#parts.isFull(job.group))
    return true
  }

  async #remove(key: string): Promise<boolean> {
    const { jobs, leases, history } = this.#parts
    if (leases.of(key) !== undefined) return false
    const wasKept = await history.delete(key)
    const job = await jobs.get(key)
    if (job !== undefined) await this.#removeAll([job], REMOVED)
    return wasKept || job !== undefined
  }

  async #purge(names: Parameters<PartitionMessages['purge']>[0]): Promise<number> {
    const parts = this.#parts
    const found = await Promise.all(names.map((name) => parts.jobs.get(keyOf(name))))
    const backlog = found.filter((job) => job !== undefined).filter((job) => isBacklog(infoOf(parts, job)))
    await this.#removeAll(backlog, REMOVED)
    const replaced = names.filter((name) => parts.leases.of(keyOf(name))?.job.isReplaced)
    for (const name of replaced) this.#removeReplacement(parts.leases.of(keyOf(name))!.job)
    return backlog.length + replaced.length
  }

  #removeReplacement(leased: StoredJob): void {
    const { jobs, history } = this.#parts
    jobs.dropReplacement(leased)
    jobs.save(leased)
    // Requests for the result now wait for the active job, and a cancelled one has none.
    if (leased.extras?.cancelled !== undefined) history.announce(leased, REMOVED)
  }

  async #removeAll(removed: readonly StoredJob[], ending: Ending): Promise<void> {
    for (const job of removed) this.#parts.history.announce(job, ending)
    await this.#parts.remove(removed)
  }

  /** A leased job keeps its lease, and so its place in its group, until its worker has aborted it. */
  async #cancel(key: string, reason: string): Promise<boolean> {
    const { jobs, leases, history } = this.#parts
    const lease = leases.of(key)
    const job = lease?.job ?? (await jobs.get(key))
    if (job === undefined || job.phase === 'dead' || job.phase === 'completed') return false
    if (job.extras?.cancelled !== undefined && !job.isReplaced) return false
    const ending: Ending = { status: 'cancelled', reason }
    await history.record(job, ending)
    await history.trim()
    if (lease === undefined) {
      await this.#removeAll([job], ending)
      return true
    }
    history.announce(job, ending)
    jobs.dropReplacement(job)
    job.extras = { ...job.extras, cancelled: reason }
    jobs.save(job)
    this.#recall()
    return true
  }

  /** Makes the workers ask for their cancelled jobs, and return their prefetched ones. */
  #recall(): void {
    const { state } = this.#parts
    const next = nextOf(state.next)
    state.next = nextTuple({ ...next, cancellations: next.cancellations + 1 })
  }

  #pause(isPaused: boolean): void {
    const { state } = this.#parts
    if (isPaused) this.#beginPause()
    state.isPaused = isPaused
    if (!isPaused) delete state.pausedUntilMs
  }

  #pauseFor(forMs: number): void {
    const { ctx, state } = this.#parts
    this.#beginPause()
    state.pausedUntilMs = Math.max(state.pausedUntilMs ?? 0, ctx.clock.wall() + forMs)
  }

  #beginPause(): void {
    const { ctx, state, isPaused } = this.#parts
    if (isPaused) return
    state.lastPause = { sinceMs: ctx.clock.wall(), lastToken: state.lastNumber }
    this.#recall()
  }

  /** @param hasKeepMs whether the caller's options have it. They may not have reached this partition yet */
  async #result(key: string, hasKeepMs: boolean): Promise<Answer<'result'>> {
    const { jobs, history, settings } = this.#parts
    if (!hasKeepMs && settings.keepMs === undefined) return 'not-kept'
    const job = await jobs.get(key)
    if (job === undefined || job.phase === 'completed') return (await history.endingOf(key)) ?? 'not-found'
    if (job.phase === 'dead') return { status: 'dead', error: job.error!, cause: job.extras?.cause ?? null }
    const reason = job.isReplaced ? undefined : job.extras?.cancelled
    if (reason !== undefined) return { status: 'cancelled', reason }
    // An entity ignores the value of a handler that has deferred its reply.
    history.poll(key, this.#host.system)
    return null
  }
}
