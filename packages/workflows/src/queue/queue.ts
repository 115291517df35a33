import {
  type ActorSystem,
  type AskOptions,
  checkOptions,
  type Extension,
  extension,
  hash32,
  InvalidOptionError,
  is,
  requireOptions,
} from '@troupe/core'
import { internalsOf, isShared, joinOnce, privateData, statusParts } from '@troupe/core/internal'
import { type Entities, type EntitiesOptions, type EntityRef, entities, KeyspaceLimitError } from '@troupe/data'
import { type BulkAction, EACH_OPTIONS, type EachOptions, each, type Progress, runActions } from '../bulk.ts'
import { codec, encodeData, MAX_VALUE_BYTES } from '../codec.ts'
import { withSchedules } from '../operations.ts'
import { type Backoff, checkBackoff, isText, MAX_DELAY_MS, patientMs, STORAGE_OPTIONS } from '../options.ts'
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
import { isBacklog } from './job-listing.ts'
import { keyOf } from './job-store.ts'
import {
  type Added,
  BATCH_BYTES,
  BATCH_JOBS,
  type DeadJob,
  JOB_STATUSES,
  type JobFilter,
  type JobInfo,
  type JobName,
  JobQueueFullError,
  KEPT_FAILURES,
  MAX_PRIORITY,
  type NewJob,
  PARTITION_KEYS,
  PARTITIONS,
  partitionOf,
  type QueueMessages,
  SCHEDULE_PREFIX,
  type Settings,
} from './messages.ts'
import { queuePart } from './operations.ts'
import type { PartitionHost } from './partition.ts'
import { queueEntity } from './queue-entity.ts'
import { SharedOptions } from './shared-options.ts'
import { type LocalQueue, type WorkContext, Worker, type WorkOptions } from './worker.ts'

/**
 * The queue stores its own options: those of the process that last passed any apply everywhere, and a difference is logged.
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

/** Jobs that are sent to a partition together. */
interface Batch {
  readonly jobs: NewJob[]
  readonly added: Promise<readonly Added[]>
}

/** The requests of this node to one partition. */
interface Lane {
  readonly ref: EntityRef<QueueMessages>
  /** The batch that accepts more jobs. */
  open: Batch | null
  /** Changes wait for it. A burst that was sent whole would time out, and each retry would send it again. */
  gate: Promise<unknown>
  /** The payloads that were added behind the gate. */
  bytes: number
}

/** A larger payload has a request of its own, so that the request fits in a message, and its rejection affects no other job. */
const SHARED_PAYLOAD_BYTES = 256 * 1024
const PURGED_PER_SECOND = 5_000

const ID = { id: isText(128) }
const PLACE = { group: isText(120), priority: is.integer(-MAX_PRIORITY, MAX_PRIORITY) }
const RETRIES = { attempts: is.integer(1), backoff: is.object }
const isTime = (value: unknown): string | null =>
  is.number(0, 8.64e15)(value instanceof Date ? value.getTime() : value) && 'a valid date, or ms since 1970'
const ADD = { ...ID, ...PLACE, ...RETRIES, delayMs: is.number(0, MAX_DELAY_MS), at: isTime, replace: is.boolean }
const FILTER = {
  status: is.oneOf(...JOB_STATUSES),
  group: PLACE.group,
  sinceMs: is.number(0, Number.POSITIVE_INFINITY),
  untilMs: is.number(0, Number.POSITIVE_INFINITY),
  error: is.string,
} as const
const OWN_OPTIONS = {
  ...RETRIES,
  groupConcurrency: is.integer(1, 1_000),
  maxStalls: is.integer(0),
  keepIdsMs: is.number(0, MAX_DELAY_MS),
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
  const settings: Settings = { name, attempts, backoff, ...limits, ...(groupConcurrency > 1 && { groupConcurrency }) }
  const host: PartitionHost = { suspects: new Set(), onAdd: () => shared.use() }
  const partitions = entities(system, queueEntity(settings, host), storage)
  const shared = new SharedOptions(system, settings, partitions)
  if (Object.keys(OWN_OPTIONS).some((option) => options[option as keyof QueueOptions] !== undefined)) shared.open()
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
    this.#local = { system, name, options, entities, workers, attempts }
    options.onChange = () => {
      for (const worker of workers) worker.shareOptions()
    }
    const gate = Promise.resolve()
    this.#lanes = PARTITION_KEYS.map((key) => ({ ref: entities.get(key), open: null, gate, bytes: 0 }))
    // Processes that add only a few jobs must not all fill the first partition.
    this.#next = hash32(system.uid) % PARTITIONS
    system.onStop('actors-stopped', `jobs of queue "${name}"`, () => {
      for (const worker of workers) worker.abandon()
    })
    const read = (): QueueView => ({
      workers: workers.size,
      attempts: { ...attempts },
      suspects: [...suspects].flatMap((list) => list()),
    })
    system
      .extension(statusParts)
      .add({ kind: 'queue', name, read, ...withSchedules(this, queuePart(this, this.#local)) })
  }

  /**
   * Adds a job, and resolves once it is saved.
   *
   * @param payload plain data of at most 15 MiB
   * @returns `isNew` is false for a duplicate. Rejects with {@link JobQueueFullError}, `KeyspaceLimitError` or `NotSerializableError`
   */
  async add(payload: T, options: AddOptions = {}): Promise<JobName & { readonly isNew: boolean }> {
    checkOptions('add', options, ADD)
    let job = this.#jobOf('add', payload, options)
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
    return { id: job.id, group: job.group, isNew: added === 'new' }
  }

  #send(job: NewJob): Promise<Added> {
    const lane = this.#lanes[partitionOf(job)]!
    for (const keys of this.#spared) keys.add(keyOf(job))
    const isAlone = job.payload.length > SHARED_PAYLOAD_BYTES
    if (isAlone) lane.open = null
    const batch = this.#batchFor(lane)
    if (isAlone) lane.open = null
    const index = batch.jobs.push(job) - 1
    lane.bytes += job.payload.length
    if (lane.bytes >= BATCH_BYTES)
      Object.assign(lane, { open: null, gate: Promise.allSettled([batch.added]), bytes: 0 })
    if (index === BATCH_JOBS - 1) this.#next = (this.#next + 1) % PARTITIONS
    return batch.added.then((added) => added[index]!)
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
    if (internalsOf(system).clientKey !== null) {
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
    const { attempts, backoff, at, replace = false } = options
    checkBackoff(call, backoff)
    if (at !== undefined && options.delayMs !== undefined)
      throw new InvalidOptionError(call, 'at', 'left out with "delayMs"', at)
    if (replace && options.id === undefined)
      throw new InvalidOptionError(call, 'id', 'set, because "replace" is', undefined)
    const { id = `${this.#next}~${this.#newId()}`, group = null, priority = 0, delayMs = 0 } = options
    const subject = `a job of queue "${this.name}"`
    const payload = encodeData(subject, value)
    if (payload.length > MAX_VALUE_BYTES)
      throw new KeyspaceLimitError(
        'value',
        `${subject} has ${payload.length} bytes; at most 15 MiB is allowed, so store the data elsewhere and add its key`,
      )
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
    return replace ? { ...job, replaces: true } : job
  }

  get #timeoutMs(): number {
    return patientMs(this.#local.system)
  }

  #newId(): string {
    return `${this.#local.system.uid.slice(0, 12)}-${this.name}-${++this.#lastId}`
  }

  /** The jobs of one synchronous run of code share a request. Requests to a partition take effect in order. */
  #batchFor(lane: Lane): Batch {
    if (lane.open !== null && lane.open.jobs.length < BATCH_JOBS) return lane.open
    const { clock } = this.#local.system
    const untilMs = clock.now() + this.#timeoutMs
    const jobs: NewJob[] = []
    const added = lane.gate.then(() => {
      if (lane.open?.jobs === jobs) lane.open = null
      if (lane === this.#lanes[this.#next]) this.#next = (this.#next + 1) % PARTITIONS
      return lane.ref.ask('add', jobs, { timeoutMs: Math.max(1, Math.ceil(untilMs - clock.now())) })
    })
    lane.open = { jobs, added }
    return lane.open
  }

  /**
   * Starts a worker on this node. A job is completed when `handler` returns, and its attempt fails when `handler` throws.
   *
   * @throws {InvalidOptionError | UnknownOptionError | SystemStoppedError}
   */
  work(handler: (payload: T, context: WorkContext) => unknown, options: WorkOptions<T> = {}): Worker {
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

  /** @returns null if there is no such job. A completed job has no payload */
  async get(job: JobAddress): Promise<(JobInfo & { readonly payload: T | undefined }) | null> {
    const found = await this.#inOrder('get', job, (partition, name) => partition.ask('get', name))
    return found && { ...found, payload: found.payload === null ? undefined : (codec.decode(found.payload) as T) }
  }

  /** Yields the jobs that match, partition by partition. Unless `status` is `dead`, it reads all jobs. */
  async *list(filter: JobFilter = {}): AsyncGenerator<JobInfo> {
    checkOptions('list', filter, FILTER)
    const { group } = filter
    for (const lane of group === undefined ? this.#lanes : [this.#lanes[partitionOf({ id: '', group })]!])
      for await (const page of pagesOf(lane, filter)) yield* page
  }

  /**
   * Calls an action for each job that matches, at a limited rate.
   *
   * ```ts
   * await mails.each({ status: 'dead' }, (job) => mails.retry(job))
   * ```
   */
  each(filter: JobFilter, action: (job: JobInfo) => unknown, options?: EachOptions): Promise<Progress> {
    return each(this.#local.system, this.list(filter), action, options)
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
    for (const lane of this.#lanes)
      for await (const page of pagesOf(lane, {})) {
        const backlog = page.filter(isBacklog)
        while (backlog.length > 0) {
          const some = backlog.splice(0, size).map(({ id, group }) => ({ id, group }))
          const names = (): JobName[] => some.filter((job) => !spared.has(keyOf(job)))
          yield { size: some.length, run: () => lane.ref.ask('purge', names(), { timeoutMs }) }
        }
      }
  }

  /** Lets no worker take a job, also after restarts. Running jobs continue, and new ones are accepted. */
  pause(): Promise<void> {
    return this.#setPaused(true)
  }

  resume(): Promise<void> {
    return this.#setPaused(false)
  }

  async #setPaused(isPaused: boolean): Promise<void> {
    const timeoutMs = this.#timeoutMs
    await Promise.all(this.#lanes.map((lane) => afterAdds(lane, () => lane.ref.ask('pause', isPaused, { timeoutMs }))))
  }

  /** Yields the jobs that have run out of attempts, partition by partition. */
  async *deadLetters(): AsyncGenerator<DeadJob<T>> {
    for (const { ref: partition } of this.#lanes)
      for (let page = await partition.ask('dead', undefined); page.length > 0; ) {
        for (const [, job] of page) yield { ...job, payload: codec.decode(job.payload) as T }
        page = await partition.ask('dead', page.at(-1)![0])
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

  async #inOrder<R>(
    call: string,
    job: JobAddress,
    ask: (partition: Lane['ref'], name: JobName) => Promise<R>,
  ): Promise<R> {
    if (is.object(job) !== null) throw new InvalidOptionError(call, 'job', 'an object with its id and group', job)
    const { id, group = null } = job
    requireOptions(call, { id, group: group ?? undefined }, ID, PLACE)
    const lane = this.#lanes[partitionOf({ id, group })]!
    return afterAdds(lane, () => ask(lane.ref, { id, group }))
  }

  /** The counts, the oldest job and the latest failures of the whole queue. */
  async status(options?: AskOptions): Promise<QueueStatus> {
    const all = await Promise.all(this.#lanes.map(({ ref }) => ref.ask('status', undefined, options)))
    const counts = { waiting: 0, delayed: 0, active: 0, dead: 0, completed: 0 }
    for (const status of Object.keys(counts) as (keyof typeof counts)[])
      for (const one of all) counts[status] += one.counts[status]
    const [oldest = null] = all.flatMap(({ oldest }) => oldest ?? []).sort((a, b) => b.waitedMs - a.waitedMs)
    const failures = all.flatMap(({ failures }) => failures).sort((a, b) => b.atMs - a.atMs)
    const isPaused = all.some((one) => one.isPaused)
    return { counts, oldest, failures: failures.slice(0, KEPT_FAILURES), ...(isPaused && { isPaused }) }
  }
}

/** Lists the jobs of a partition, including those that this process has added before. */
async function* pagesOf(lane: Lane, filter: JobFilter): AsyncGenerator<readonly JobInfo[]> {
  let page = await afterAdds(lane, () => lane.ref.ask('list', [filter, null]))
  yield page.jobs
  while (page.next !== null) {
    page = await lane.ref.ask('list', [filter, page.next])
    yield page.jobs
  }
}

/** Sends a request after the jobs that were added before it, and ahead of those that are added later. */
function afterAdds<R>(lane: Lane, ask: () => Promise<R>): Promise<R> {
  lane.open = null
  return lane.gate.then(ask)
}
