import { type ActorSystem, type AskOptions, type Extension, extension, hash32, InvalidOptionError } from '@troupe/core'
import { checkOptions, is, requireOptions } from '@troupe/core/internal/kernel'
import { networkOf } from '@troupe/core/internal/network'
import {
  checkSystem,
  internalsOf,
  isShared,
  joinOnce,
  privateData,
  statusParts,
} from '@troupe/core/internal/operations'
import { type Entities, type EntitiesOptions, type EntityRef, entities } from '@troupe/data'
import { KeyReusedError, keyFor } from '@troupe/data/internal'
import { type BulkAction, EACH_OPTIONS, type EachOptions, each, type Progress, runActions } from '../bulk.ts'
import { codec, encodeJob } from '../codec.ts'
import { withSchedules } from '../operations.ts'
import {
  type Backoff,
  checkBackoff,
  isText,
  MAX_DELAY_MS,
  patientMs,
  STORAGE_OPTIONS,
  withoutDebounce,
} from '../options.ts'
import {
  type Overlap,
  SCHEDULE_ID,
  type Schedule,
  type ScheduleState,
  type ScheduleTimes,
  scheduleOf,
  timesOf,
} from '../schedule.ts'
import type { QueueTotals, QueueView } from '../views.ts'
import { pollUntilAnswered } from '../waiting.ts'
import { JobError, JobQueueFullError } from './errors.ts'
import { Lane } from './lane.ts'
import { LastWorkers } from './last-workers.ts'
import {
  type Added,
  BATCH_JOBS,
  type DeadJob,
  type Ending,
  type FoundJob,
  holdsGroup,
  isBacklog,
  type JobDetails,
  type JobFilter,
  type JobInfo,
  type JobName,
  type JobRequest,
  keyOf,
  MAX_PRIORITY,
  type NewJob,
  PARTITION_KEYS,
  PARTITIONS,
  partitionOf,
  type QueueMessages,
  SCHEDULE_PREFIX,
  type Settings,
  titleOf,
} from './messages.ts'
import { JOB_FILTER, queuePart } from './operations.ts'
import type { PartitionHost } from './partition/partition.ts'
import { queueEntity } from './queue-entity.ts'
import { SharedOptions } from './shared-options.ts'
import { askStatuses, totalsOf } from './status.ts'
import type { FullWorkContext } from './work-context.ts'
import { type LocalQueue, Worker, type WorkOptions } from './worker.ts'

/**
 * The queue stores its own options: the value that a process has last passed applies everywhere, and a difference is logged.
 *
 * Use the same options of `entities` on all nodes, except `disk` and `runsEntities`. A large queue gets 8 shards by default, one for each
 * partition.
 */
export interface QueueOptions extends Omit<EntitiesOptions, 'name'> {
  /** A job becomes a dead letter after this many failed attempts. Default 3. */
  readonly attempts?: number | undefined
  /** The delay after a failure doubles from `minMs` (default 1,000) up to `maxMs` (default one hour), with up to 20 % of jitter. */
  readonly backoff?: Backoff | undefined
  /** A job becomes a dead letter if it loses its worker more often, the last times while it ran alone. Default 3. */
  readonly maxStalls?: number | undefined
  /** How long the `id` of a completed job still prevents a duplicate. Default 24 hours. */
  readonly keepIdsMs?: number | undefined
  /** How long a completed job is kept with its result, for `result`, `get` and `list`. Default 0: only its `id` is kept. */
  readonly keepMs?: number | undefined
  /** All workers together start at most `max` attempts within any `perMs`. Default: no limit. */
  readonly rateLimit?: { readonly max: number; readonly perMs: number } | undefined
  /** The maximum number of jobs in each of the 8 partitions, including dead letters. Default 250,000. */
  readonly maxPartitionJobs?: number | undefined
  /** The maximum size of their payloads. Default 256 MiB. */
  readonly maxPartitionBytes?: number | undefined
  /** The maximum number of running jobs of each group, at most 1,000. Default 1. */
  readonly groupConcurrency?: number | undefined
}

/** `attempts` and `backoff` replace those of the queue. */
export interface AddOptions extends Pick<QueueOptions, 'attempts' | 'backoff'> {
  /** The job is not added if its group already has one with this id. 1 to 128 characters. Default: a unique id. */
  readonly id?: string | undefined
  /** The jobs of a group start in the order in which they were added, by default one at a time. 1 to 120 characters. */
  readonly group?: string | undefined
  /** An integer from -100 to 100. Lower numbers run first. Default 0. */
  readonly priority?: number | undefined
  /** The job starts no earlier than this long after it is added. Default 0. */
  readonly delayMs?: number | undefined
  /** The earliest start, instead of `delayMs`: a date, or ms since 1970. */
  readonly at?: Date | number | undefined
  /** Replaces the job with the same `id`, instead of counting as a duplicate. An active job first ends its attempt. Default false. */
  readonly replace?: boolean | undefined
  /** The job starts when no other one with its `id` has been added for this long. It stands for `delayMs` with `replace`. */
  readonly debounceMs?: number | undefined
  /** With `debounceMs`: the job starts at the latest this long after the first of the jobs that it replaces. Default: no limit. */
  readonly maxWaitMs?: number | undefined
}

export interface ScheduleOptions extends Pick<AddOptions, 'group' | 'priority' | 'attempts' | 'backoff'>, Overlap {
  /** A pattern such as `0 8 * * mon-fri`. */
  readonly cron: string
  /** A name such as `Europe/Berlin`. Default `UTC`. */
  readonly timeZone?: string | undefined
}

/** Names a job. */
type JobAddress = { readonly id: string; readonly group?: string | null | undefined }

/** The counts, the oldest job and the latest failures of a queue. */
export interface QueueStatus extends QueueTotals {}

const PURGED_PER_SECOND = 5_000

const ID = { id: isText(128) }
const PLACE = { group: isText(120), priority: is.integer(-MAX_PRIORITY, MAX_PRIORITY) }
const RETRIES = { attempts: is.integer(1), backoff: is.object }
const isTime = (value: unknown): string | null =>
  is.number(0, 8.64e15)(value instanceof Date ? value.getTime() : value) && 'a valid date, or ms since 1970'
const DELAY = is.number(0, MAX_DELAY_MS)
const START = { delayMs: DELAY, at: isTime, replace: is.boolean, debounceMs: DELAY, maxWaitMs: DELAY }
const ADD = { ...ID, ...PLACE, ...RETRIES, ...START }
const WAIT = {
  timeoutMs: is.number(0, Number.POSITIVE_INFINITY),
  signal: is.objectWith('an AbortSignal', 'addEventListener'),
}
const OWN_OPTIONS = {
  ...RETRIES,
  groupConcurrency: is.integer(1, 1_000),
  maxStalls: is.integer(0),
  keepIdsMs: DELAY,
  keepMs: DELAY,
  rateLimit: is.object,
  maxPartitionJobs: is.integer(1),
  maxPartitionBytes: is.integer(1),
}

/**
 * Joins a durable job queue of a cluster. Call it on every node.
 *
 * ```ts
 * const mails = queue<Mail>(system, 'mails', { attempts: 5 })
 * mails.work((mail, { signal }) => send(mail, signal), { concurrency: 8 })
 * await mails.add({ to: 'ada@example.com' })
 * ```
 * @param name 1 to 26 characters of A-Z, a-z, 0-9, `_` and `-`
 * @throws {InvalidOptionError | UnknownOptionError}
 * @throws {NameTakenError} when this node has already joined the queue
 */
export function queue<T>(system: ActorSystem, name: string, options: QueueOptions = {}): Queue<T> {
  checkSystem('queue', system)
  return joinOnce(system, `queue ${name}`, () => join<T>(system, name, options))
}

function join<T>(system: ActorSystem, name: string, options: QueueOptions): Queue<T> {
  if (typeof name !== 'string' || !/^[\w-]{1,26}$/.test(name))
    throw new InvalidOptionError('queue', 'name', '1 to 26 characters of A-Z, a-z, 0-9, _ and -', name)
  checkOptions('queue', options, { ...OWN_OPTIONS, ...STORAGE_OPTIONS })
  const {
    attempts = 3,
    backoff = {},
    maxStalls = 3,
    keepIdsMs = 86_400_000,
    keepMs = 0,
    rateLimit = null,
    maxPartitionJobs = 250_000,
    maxPartitionBytes = 256 * 1024 * 1024,
    groupConcurrency = 1,
    ...storage
  } = options
  checkBackoff('queue', backoff)
  if (rateLimit !== null)
    requireOptions('rateLimit of queue', rateLimit, { max: is.integer(1), perMs: is.number(1, MAX_DELAY_MS) })
  const limits = { maxStalls, keepIdsMs, rateLimit, maxPartitionJobs, maxPartitionBytes }
  const optional = { ...(groupConcurrency > 1 && { groupConcurrency }), ...(keepMs > 0 && { keepMs }) }
  const settings: Settings = { name, attempts, backoff, ...limits, ...optional }
  const host: PartitionHost = { system, suspects: new Set(), onAdd: () => shared.use() }
  const partitions = entities(system, queueEntity(settings, host), storage)
  const shared = new SharedOptions(system, settings, partitions)
  const names = Object.keys(OWN_OPTIONS) as (keyof QueueOptions)[]
  const omitted = names.filter((option) => options[option] === undefined)
  if (omitted.length < names.length) shared.open(omitted)
  const joined = new Queue<T>(system, shared, partitions, host)
  system.extension(joinedQueues).set(name, joined)
  return joined
}

/** The queues of a node by name, for the jobs of clients. */
export const joinedQueues: Extension<Map<string, Queue<unknown>>> = /* @__PURE__ */ extension('queues', () => new Map())

/** A job queue of a cluster. Its asynchronous methods reject with an `AskError` if a partition is unreachable. */
export class Queue<T> {
  readonly name: string
  readonly #local: LocalQueue
  readonly #lanes: readonly Lane[]
  /** The partition of the next job without an id or a group. It changes with each batch. */
  #next: number
  #lastId = 0
  /** For each running purge, the keys of the jobs that this process has added since its call. */
  readonly #spared = new Set<Set<string>>()
  /** Whether the queue is in the private memory of this process, which has neither started a worker nor warned of that. */
  #isUnreachable: boolean

  /** @internal */
  constructor(
    system: ActorSystem,
    options: SharedOptions,
    entities: Entities<QueueMessages>,
    { suspects }: PartitionHost,
  ) {
    const { name } = options.settings
    const workers = new Set<Worker>()
    const attempts = { completed: 0, failed: 0, sumMs: 0 }
    this.name = name
    this.#isUnreachable = system.extension(privateData).has(entities.name)
    this.#local = { system, name, options, entities, workers, attempts, lastWorkers: new LastWorkers(system) }
    options.onChange = () => {
      for (const worker of workers) worker.shareOptions()
    }
    const onBatch = (lane: Lane, isFull: boolean): void => {
      if (isFull || lane === this.#lanes[this.#next]) this.#next = (this.#next + 1) % PARTITIONS
    }
    this.#lanes = PARTITION_KEYS.map((key) => new Lane({ system, workers, onBatch }, entities.get(key)))
    // Processes that add only a few jobs must not all fill the first partition.
    this.#next = hash32(system.uid) % PARTITIONS
    system.onStop('actors-stopped', `jobs of queue "${name}"`, () => {
      for (const worker of workers) worker.abandon()
    })
    const read = (): QueueView => ({
      workers: workers.size,
      attempts: { ...attempts },
      suspects: [...suspects].flatMap((list) => list()),
      isRateLimited: [...workers].some((worker) => worker.isRateLimited),
    })
    system
      .extension(statusParts)
      .add({ kind: 'queue', name, read, ...withSchedules(system, this, queuePart(this, this.#local)) })
  }

  /**
   * Adds a job, and resolves once it is saved.
   *
   * @param payload plain data of at most 15 MiB
   * @returns `isNew` is false for a duplicate. Rejects with {@link JobQueueFullError}, `KeyspaceLimitError` or `NotSerializableError`,
   * and with the code `IDEMPOTENCY_KEY_REUSED` if the job with that id has another payload
   */
  async add(payload: T, options: AddOptions = {}): Promise<JobName & { readonly isNew: boolean }> {
    checkOptions('add', options, ADD)
    if (options.debounceMs !== undefined && options.id === undefined)
      throw new InvalidOptionError('add', 'id', 'set, because "debounceMs" is', undefined)
    const plain = withoutDebounce('add', options)
    // A replacement means the job that has this id.
    const id = plain.replace === true ? plain.id : keyFor(plain.id)
    return await this.#add(this.#jobOf('add', payload, id === plain.id ? plain : { ...plain, id }))
  }

  /** Checks a job of a client. @returns adds it @internal */
  prepare(payload: T, options: AddOptions, request: JobRequest | null): () => ReturnType<Queue<T>['add']> {
    checkOptions('add', options, ADD)
    const job = this.#jobOf('add', payload, options)
    return () => this.#add(job.isNamed ? { ...job, request: request ?? {} } : job)
  }

  async #add(job: NewJob): ReturnType<Queue<T>['add']> {
    const trace = internalsOf(this.#local.system).tracing?.save(`process ${this.#local.name}`)
    if (trace !== undefined) job = { ...job, trace }
    if (this.#isUnreachable) await this.#checkWorker('add')
    this.#local.options.use()
    let added = await this.#send(job)
    // A job without an id or a group fits in any partition.
    for (
      let left = PARTITIONS - 1;
      typeof added === 'object' && !job.isNamed && job.group === null && left > 0;
      left--
    ) {
      job = { ...job, id: `${(partitionOf(job) + 1) % PARTITIONS}${job.id.slice(1)}` }
      added = await this.#send(job)
    }
    if (typeof added === 'object') throw new JobQueueFullError(added)
    if (added === 'reused') throw new KeyReusedError(job.request?.fingerprint === undefined ? 'id' : 'Idempotency-Key')
    return { id: job.id, group: job.group, isNew: added === 'new' }
  }

  #send(job: NewJob): Promise<Added> {
    for (const keys of this.#spared) keys.add(keyOf(job))
    return this.#laneOf(job).add(job)
  }

  #laneOf(job: JobName): Lane {
    return this.#lanes[partitionOf(job)]!
  }

  /**
   * A node may keep a queue of its own, and start its worker later. A client that adds a job means the queue of its server.
   *
   * @throws {InvalidOptionError} on a client, unless the current synchronous run of code starts a worker
   */
  async #checkWorker(call: string): Promise<void> {
    await undefined
    if (!this.#isUnreachable) return
    const { system } = this.#local
    if (networkOf(system).clientKey !== null) {
      const expected =
        `a member of the cluster, because no other process sees this queue "${this.name}" (create a node with "membership", ` +
        'send the job to an actor of a server, or call work() first to run the jobs here)'
      throw new InvalidOptionError(call, 'system', expected, system.name)
    }
    this.#isUnreachable = false
    system.log.warn(
      `the jobs of queue "${this.name}" are lost when this process ends, unless it calls work(), because no other process sees ` +
        'them; create a node with "membership", or send the jobs to an actor of a server',
    )
  }

  #jobOf(call: string, value: T, options: AddOptions): NewJob {
    const { attempts, backoff, at, replace = false, maxWaitMs } = options
    checkBackoff(call, backoff)
    if (at !== undefined && options.delayMs !== undefined)
      throw new InvalidOptionError(call, 'at', 'left out with "delayMs"', at)
    if (replace && options.id === undefined)
      throw new InvalidOptionError(call, 'id', 'set, because "replace" is', undefined)
    const { id = `${this.#next}~${this.#newId()}`, group = null, priority = 0, delayMs = 0 } = options
    const payload = encodeJob(`a job of queue "${this.name}"`, value)
    let job: NewJob = {
      id,
      isNamed: options.id !== undefined,
      group,
      priority,
      delayMs,
      payload: new Uint8Array(payload),
    }
    if (at !== undefined)
      job = { ...job, atMs: Number(at), delayMs: Math.max(0, Number(at) - this.#local.system.clock.wall()) }
    if (attempts !== undefined || backoff !== undefined) job = { ...job, retries: { attempts, backoff } }
    if (maxWaitMs !== undefined) job = { ...job, maxWaitMs }
    return replace ? { ...job, replaces: true } : job
  }

  get #timeoutMs(): number {
    return patientMs(this.#local.system)
  }

  #newId(): string {
    return `${this.#local.system.uid.slice(0, 12)}-${this.name}-${++this.#lastId}`
  }

  /**
   * Starts a worker on this node. A job is completed when `handler` returns, and its attempt fails when `handler` throws.
   *
   * @throws {InvalidOptionError | UnknownOptionError | SystemStoppedError}
   */
  work(handler: (payload: T, context: FullWorkContext) => unknown, options: WorkOptions<T> = {}): Worker {
    this.#isUnreachable = false
    // The earlier workers of a shared system have the code from before a reload.
    const outdated = isShared(this.#local.system) ? [...this.#local.workers] : []
    const worker = new Worker(this.#local, this.#newId(), handler, options)
    for (const one of outdated) void one.stop()
    return worker
  }

  /** Adds a job at each time of a cron pattern or an interval. It replaces the schedule with the same id, which has 1 to 100 characters. */
  async schedule(
    id: string,
    payload: T,
    options: ScheduleOptions | (ScheduleTimes & Omit<ScheduleOptions, 'cron' | 'timeZone'>),
  ): Promise<void> {
    const times = timesOf(options, { ...PLACE, ...RETRIES })
    const job = this.#jobOf('schedule', payload, { ...options, id })
    if (this.#isUnreachable) await this.#checkWorker('schedule')
    const expected = await this.#scheduleOf(id).ask('schedule', { ...times, job }, { timeoutMs: this.#timeoutMs })
    if (expected !== null) throw new InvalidOptionError('schedule', 'cron', expected, times.cron)
  }

  /** Deletes a schedule, but not the jobs that it has added. @returns whether there was one */
  async unschedule(id: string): Promise<boolean> {
    return this.#scheduleOf(id).ask('unschedule')
  }

  /** A paused schedule adds no job, also after a restart or another `schedule`. @returns false if it is missing or paused already */
  async pauseSchedule(id: string): Promise<boolean> {
    return this.#scheduleOf(id).ask('pauseSchedule', true)
  }

  /** Continues a paused schedule at its next time. @returns false if it is missing or not paused */
  async resumeSchedule(id: string): Promise<boolean> {
    return this.#scheduleOf(id).ask('pauseSchedule', false)
  }

  #scheduleOf(id: string): EntityRef<QueueMessages> {
    requireOptions('schedule', { id }, SCHEDULE_ID)
    return this.#local.entities.get(SCHEDULE_PREFIX + id)
  }

  /** Yields the schedules, in the order of their ids. */
  async *schedules(): AsyncGenerator<Schedule> {
    for await (const { state } of this.#local.entities.list<ScheduleState<NewJob>>(SCHEDULE_PREFIX))
      yield scheduleOf(state.schedule!.job.id, state)
  }

  /**
   * Finds a job by its name, or by its id alone. For an id it prefers a job without a group, and otherwise searches all groups.
   *
   * @returns null if there is no such job
   */
  async get(job: JobAddress | string): Promise<JobDetails<T> | null> {
    const address = typeof job === 'string' ? { id: job } : job
    const found = await this.#inOrder('get', address, (partition, name) => partition.ask('get', name))
    if (found !== null || typeof job !== 'string') return found && detailsOf(found)
    const search = { id: address.id, group: null, inAnyGroup: true } as const
    const all = await this.#onAll((partition) => partition.ask('get', search))
    const first = all.find((one) => one !== null)
    return first === undefined ? null : detailsOf(first)
  }

  /**
   * Waits until a job is completed, by default without a time limit. A timeout or an abort does not affect the job. The queue needs
   * the option `keepMs`.
   *
   * @returns the value that its handler has returned. Rejects with a {@link JobError} if it is a dead letter, was cancelled or is unknown
   */
  async result<R = unknown>(job: JobAddress, options: AskOptions = {}): Promise<R> {
    checkOptions('result', options, WAIT)
    const name = nameOf('result', job)
    const title = titleOf(name, this.name)
    const request = { ...name, hasKeepMs: this.#local.options.settings.keepMs !== undefined }
    const ending = await pollUntilAnswered(this.#local.system, options, (poll) => {
      const asked = this.#laneOf(name).afterAdds((partition) => partition.ask('result', request, poll))
      return this.#local.lastWorkers.during(asked)
    })
    if (ending === null) throw new JobError('timeout', `${title} has not ended within timeoutMs, and continues`)
    return resultOf(title, ending) as R
  }

  /**
   * Yields the jobs that match, partition by partition. The dead letters of a group come in the order in which they were added. Unless
   * `status` is `dead` or `active`, it reads all jobs.
   */
  async *list(filter: JobFilter = {}): AsyncGenerator<JobInfo> {
    checkOptions('list', filter, JOB_FILTER)
    const { group } = filter
    for (const lane of group === undefined ? this.#lanes : [this.#laneOf({ id: '', group })]) yield* lane.list(filter)
  }

  /**
   * Calls an action for each job that matches, at a limited rate.
   *
   * ```ts
   * await mails.each({ status: 'dead' }, (job) => mails.retry(job))
   * ```
   */
  each(filter: JobFilter, action: (job: JobInfo) => unknown, options?: EachOptions): Promise<Progress> {
    // A deletion frees the job's group, and that of an active job also a worker. The jobs that wait for those come first.
    const stageOf = (job: JobInfo): number => (job.status === 'active' ? 2 : Number(holdsGroup(job)))
    return each(this.#local.system, this.list(filter), action, options, stageOf)
  }

  /** Removes all waiting and delayed jobs, by default 5,000 a second. Pause the queue first, or its workers may still take some. */
  async purge(options: EachOptions = {}): Promise<Progress> {
    checkOptions('purge', options, EACH_OPTIONS)
    const { perSecond = PURGED_PER_SECOND } = options
    const spared = new Set<string>()
    const removals = this.#removals(Math.min(BATCH_JOBS, Math.ceil(perSecond / 10)), spared)
    this.#spared.add(spared)
    return runActions(this.#local.system, removals, { ...options, perSecond }).finally(() =>
      this.#spared.delete(spared),
    )
  }

  /** @param size the maximum number of jobs in each */
  async *#removals(size: number, spared: ReadonlySet<string>): AsyncGenerator<BulkAction> {
    const timeoutMs = this.#timeoutMs
    function* removalsOf(lane: Lane, jobs: readonly JobName[]): Generator<BulkAction> {
      for (let start = 0; start < jobs.length; start += size) {
        const some = jobs
          .slice(start, start + size)
          .map(({ id, group }) => ({ id, group, orReplacement: true as const }))
        const names = (): typeof some => some.filter((job) => !spared.has(keyOf(job)))
        yield { size: some.length, run: () => lane.afterAdds((one) => one.ask('purge', names(), { timeoutMs })) }
      }
    }
    for (const lane of this.#lanes) {
      // The removal of these jobs would start the next ones of their groups.
      const last: JobName[] = []
      for await (const { jobs, replaced = [] } of lane.pages({})) {
        const others = jobs.filter((job) => isBacklog(job) && !holdsGroup(job))
        last.push(...jobs.filter(holdsGroup))
        yield* removalsOf(lane, [...replaced, ...others])
      }
      yield* removalsOf(lane, last)
    }
  }

  /**
   * Lets no worker take a job, also after restarts. Running jobs continue, and new ones are accepted.
   *
   * @param options `forMs` ends the pause after that time, unless a longer one applies. Default: until `resume`
   */
  async pause(options: { readonly forMs?: number } = {}): Promise<void> {
    checkOptions('pause', options, { forMs: DELAY })
    // A 429 without a time must not pause the queue permanently.
    if ('forMs' in options) requireOptions('pause', options, { forMs: DELAY })
    const { forMs } = options
    const patient = { timeoutMs: this.#timeoutMs }
    await this.#onAll((one) =>
      forMs === undefined ? one.ask('pause', true, patient) : one.ask('pauseFor', forMs, patient),
    )
  }

  async resume(): Promise<void> {
    const patient = { timeoutMs: this.#timeoutMs }
    await this.#onAll((partition) => partition.ask('pause', false, patient))
  }

  #onAll<R>(ask: (partition: EntityRef<QueueMessages>) => Promise<R>): Promise<R[]> {
    return Promise.all(this.#lanes.map((lane) => lane.afterAdds(ask)))
  }

  /** Yields the jobs that have run out of attempts, in the order of `list`. */
  async *deadLetters(): AsyncGenerator<DeadJob<T>> {
    for await (const name of this.list({ status: 'dead' })) {
      const job = await this.get(name)
      if (job?.status !== 'dead') continue
      const { id, group, payload, failures, error, cause } = job
      yield { id, group, payload: payload as T, failures, error: error!, ...(cause && { cause }) }
    }
  }

  /** Gives a dead letter all its attempts again, at the end of its group. @returns whether there was one */
  retry(job: JobAddress): Promise<boolean> {
    return this.#inOrder('retry', job, (partition, name) => partition.ask('retry', name))
  }

  /** Deletes a job that is not active, and frees its id. @returns whether there was one */
  remove(job: JobAddress): Promise<boolean> {
    return this.#inOrder('remove', job, (partition, name) => partition.ask('remove', name))
  }

  /**
   * Deletes a waiting, delayed or active job. The `signal` of an active job aborts, and the outcome of its attempt is ignored.
   *
   * @param reason at most 1,000 characters, for that signal and for `result`
   * @returns whether there was such a job
   */
  cancel(job: JobAddress, reason = 'no reason was given'): Promise<boolean> {
    return this.#inOrder('cancel', job, (partition, name) => {
      requireOptions('cancel', { reason }, { reason: isText(1_000) })
      return partition.ask('cancel', { ...name, reason })
    })
  }

  async #inOrder<R>(
    call: string,
    job: JobAddress,
    ask: (partition: EntityRef<QueueMessages>, name: JobName) => Promise<R>,
  ): Promise<R> {
    const name = nameOf(call, job)
    return this.#laneOf(name).afterAdds((partition) => ask(partition, name))
  }

  /** The counts, the oldest job and the latest failures of the whole queue. */
  async status(options?: AskOptions): Promise<QueueStatus> {
    return totalsOf(await askStatuses(this.#local.entities, options))
  }
}

/** @throws {InvalidOptionError} */
function nameOf(call: string, job: JobAddress): JobName {
  if (is.object(job) !== null) throw new InvalidOptionError(call, 'job', 'an object with its id and group', job)
  const { id, group = null } = job
  requireOptions(call, { id, group: group ?? undefined }, ID, PLACE)
  return { id, group }
}

function detailsOf<T>({ payload, progress, result, ...info }: FoundJob): JobDetails<T> {
  return {
    ...info,
    payload: payload === null ? undefined : (codec.decode(payload) as T),
    ...(progress !== undefined && { progress: codec.decode(progress) }),
    ...(result !== undefined && { result: codec.decode(result) }),
  }
}

/** @throws {JobError} */
function resultOf(title: string, ending: Ending | 'not-found' | 'not-kept'): unknown {
  if (ending === 'not-kept')
    throw new JobError('not-kept', `the result of ${title} is not kept; pass the option "keepMs" to queue()`)
  if (ending === 'not-found')
    throw new JobError(
      'not-found',
      `${title} does not exist, or has ended more than keepMs ago; pass its group if it has one`,
    )
  if (ending.status === 'cancelled') throw new JobError('cancelled', `${title} is cancelled: ${ending.reason}`)
  if (ending.status === 'dead') throw new JobError('failed', `${title} is a dead letter: ${ending.error}`, ending.cause)
  if (typeof ending.result !== 'string') return codec.decode(ending.result)
  throw new JobError('not-kept', `${title} is completed without its result: ${ending.result}`)
}
