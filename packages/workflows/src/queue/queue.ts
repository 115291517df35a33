import {
  type ActorSystem,
  type AskOptions,
  checkOptions,
  hash32,
  InvalidOptionError,
  is,
  requireOptions,
} from '@troupe/core'
import { privateData, statusParts } from '@troupe/core/internal'
import { type Entities, type EntitiesOptions, type EntityRef, entities, KeyspaceLimitError, store } from '@troupe/data'
import { codec, encodeData, MAX_VALUE_BYTES } from '../codec.ts'
import { type Backoff, checkBackoff, isText, MAX_DELAY_MS, STORAGE_OPTIONS } from '../options.ts'
import type { QueueTotals, QueueView } from '../views.ts'
import {
  type Added,
  BATCH_BYTES,
  BATCH_JOBS,
  type DeadJob,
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
  type StoredSchedule,
} from './messages.ts'
import type { PartitionHost } from './partition.ts'
import { queueEntity } from './queue-entity.ts'
import { SharedOptions } from './shared-options.ts'
import { type LocalQueue, type WorkContext, Worker, type WorkOptions } from './worker.ts'

/**
 * The queue stores its own options: those of the process that last passed any apply everywhere, and a difference is logged.
 *
 * Use the same options of `entities` on all nodes, except `disk` and `runsEntities`. `shards` defaults to 8, one for each partition.
 */
export interface QueueOptions extends Omit<EntitiesOptions, 'name'> {
  /** A job becomes a dead letter after this many failed attempts. Default 3. */
  readonly attempts?: number | undefined
  /** The delay after a failure doubles from `minMs` (default 1,000) up to `maxMs` (default one hour). */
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
}

export interface AddOptions {
  /** The job is not added if its group already has one with this id. 1 to 128 characters. Default: a unique id. */
  readonly id?: string | undefined
  /** The jobs of a group run one at a time, in the order in which they were added. 1 to 120 characters. */
  readonly group?: string | undefined
  /** An integer from -100 to 100. Lower numbers run first. Default 0. */
  readonly priority?: number | undefined
  /** The job starts no earlier than this long after it is added. Default 0. */
  readonly delayMs?: number | undefined
}

export interface ScheduleOptions extends Pick<AddOptions, 'group' | 'priority'> {
  /** A pattern such as `0 8 * * mon-fri`. */
  readonly cron: string
  /** A name such as `Europe/Berlin`. Default `UTC`. */
  readonly timeZone?: string | undefined
}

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
/** Long enough for a failover, or for the other nodes of a new cluster. */
const TIMEOUT_MS = 60_000
/** Long enough for the restore at the start. */
const HELD_MS = 6 * 3_600_000

const ID = { id: isText(128) }
const PLACE = { group: isText(120), priority: is.integer(-MAX_PRIORITY, MAX_PRIORITY) }
const ADD = { ...ID, ...PLACE, delayMs: is.number(0, MAX_DELAY_MS) }
/** Leaves room for the time in the ids of its jobs. */
const SCHEDULE_ID = { id: isText(100) }
const OWN_OPTIONS = {
  attempts: is.integer(1),
  backoff: is.object,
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
    shards = PARTITIONS,
    ...storage
  } = options
  checkBackoff('queue', backoff)
  if (rateLimit !== null)
    requireOptions('rateLimit of queue', rateLimit, { max: is.integer(1), perMs: is.number(1, MAX_DELAY_MS) })
  const limits = { maxStalls, keepIdsMs, rateLimit, maxPartitionJobs, maxPartitionBytes }
  const settings: Settings = { name, attempts, backoff, ...limits }
  const host: PartitionHost = { suspects: new Set(), onAdd: () => shared.use() }
  const partitions = entities(system, queueEntity(settings, host), { ...storage, shards })
  const shared = new SharedOptions(system, settings, partitions)
  if (Object.keys(OWN_OPTIONS).some((option) => options[option as keyof QueueOptions] !== undefined)) shared.open()
  return new Queue(system, shared, partitions, host)
}

/** A job queue of a cluster. Its asynchronous methods reject with an `AskError` if a partition is unreachable. */
export class Queue<T> {
  readonly name: string
  readonly #local: LocalQueue
  readonly #lanes: readonly Lane[]
  /** The partition of the next job without an id or a group. It changes with each batch. */
  #next: number
  #lastId = 0
  /** Whether no worker could ever get a job: the queue is in the private memory of this process, which has started none. */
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
    system.extension(statusParts).add({
      kind: 'queue',
      name,
      read: (): QueueView => ({
        workers: workers.size,
        attempts: { ...attempts },
        suspects: [...suspects].flatMap((list) => list()),
      }),
      inspect: async ({ show }, timeoutMs) =>
        show === 'causes'
          ? (await Promise.all(this.#lanes.map(({ ref }) => ref.ask('causes', undefined, { timeoutMs })))).flat()
          : this.status({ timeoutMs }),
    })
  }

  /**
   * Adds a job, and resolves once it is saved.
   *
   * @param payload plain data of at most 15 MiB
   * @returns `isNew` is false for a duplicate. Rejects with {@link JobQueueFullError}, `KeyspaceLimitError` or `NotSerializableError`
   */
  async add(payload: T, options: AddOptions = {}): Promise<JobName & { readonly isNew: boolean }> {
    checkOptions('add', options, ADD)
    const job = this.#jobOf(payload, options)
    if (this.#isUnreachable) await this.#requireWorker('add')
    this.#local.options.use()
    const lane = this.#lanes[partitionOf(job)]!
    const isAlone = job.payload.length > SHARED_PAYLOAD_BYTES
    if (isAlone) lane.open = null
    const batch = this.#batchFor(lane)
    if (isAlone) lane.open = null
    const index = batch.jobs.push(job) - 1
    lane.bytes += job.payload.length
    if (lane.bytes >= BATCH_BYTES)
      Object.assign(lane, { open: null, gate: Promise.allSettled([batch.added]), bytes: 0 })
    if (index === BATCH_JOBS - 1) this.#next = (this.#next + 1) % PARTITIONS
    const added = (await batch.added)[index]
    if (typeof added === 'object') throw new JobQueueFullError(added)
    return { id: job.id, group: job.group, isNew: added === 'new' }
  }

  /** @throws {InvalidOptionError} unless the current synchronous run of code starts a worker */
  async #requireWorker(call: string): Promise<void> {
    await undefined
    if (!this.#isUnreachable) return
    const expected =
      `a member of the cluster, because no other process sees this queue "${this.name}" (create a node with "membership", ` +
      'send the job to an actor of a server, or call work() first to run the jobs here)'
    throw new InvalidOptionError(call, 'system', expected, this.#local.system.name)
  }

  #jobOf(value: T, options: AddOptions): NewJob {
    const { id = `${this.#next}~${this.#newId()}`, group = null, priority = 0, delayMs = 0 } = options
    const subject = `a job of queue "${this.name}"`
    const payload = encodeData(subject, value)
    if (payload.length > MAX_VALUE_BYTES)
      throw new KeyspaceLimitError(
        'value',
        `${subject} has ${payload.length} bytes; at most 15 MiB is allowed, so store the data elsewhere and add its key`,
      )
    return { id, isNamed: options.id !== undefined, group, priority, delayMs, payload: new Uint8Array(payload) }
  }

  get #timeoutMs(): number {
    return store(this.#local.system).isHeld ? HELD_MS : TIMEOUT_MS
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
  work(handler: (payload: T, context: WorkContext) => unknown, options: WorkOptions = {}): Worker {
    this.#isUnreachable = false
    return new Worker(this.#local, this.#newId(), handler, options)
  }

  /** Adds a job at each time of a cron pattern. It replaces the schedule with the same id, which has 1 to 100 characters. */
  async schedule(id: string, payload: T, options: ScheduleOptions): Promise<void> {
    requireOptions('schedule', options, { cron: is.string }, { timeZone: is.string, ...PLACE })
    const { cron, timeZone = 'UTC' } = options
    const job = this.#jobOf(payload, { ...options, id })
    if (this.#isUnreachable) await this.#requireWorker('schedule')
    const expected = await this.#scheduleOf(id).ask('schedule', { cron, timeZone, job }, { timeoutMs: this.#timeoutMs })
    if (expected !== null) throw new InvalidOptionError('schedule', 'cron', expected, cron)
  }

  /** Deletes a schedule, but not the jobs that it has added. @returns whether there was one */
  async unschedule(id: string): Promise<boolean> {
    return this.#scheduleOf(id).ask('unschedule')
  }

  #scheduleOf(id: string): EntityRef<QueueMessages> {
    requireOptions('schedule', { id }, SCHEDULE_ID)
    return this.#local.entities.get(SCHEDULE_PREFIX + id)
  }

  /** Yields the schedules, in the order of their ids. */
  async *schedules(): AsyncGenerator<{ readonly id: string; readonly cron: string; readonly timeZone: string }> {
    for await (const { state } of this.#local.entities.list<{ schedule: StoredSchedule }>(SCHEDULE_PREFIX)) {
      const { job, cron, timeZone } = state!.schedule
      yield { id: job.id, cron, timeZone }
    }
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
  retry(job: { readonly id: string; readonly group?: string | null | undefined }): Promise<boolean> {
    return this.#change('retry', job)
  }

  /** Deletes a job that is not active, and frees its id. @returns whether there was one */
  remove(job: { readonly id: string; readonly group?: string | null | undefined }): Promise<boolean> {
    return this.#change('remove', job)
  }

  async #change(message: 'retry' | 'remove', job: Parameters<Queue<T>['retry']>[0]): Promise<boolean> {
    if (is.object(job) !== null) throw new InvalidOptionError(message, 'job', 'an object with its id and group', job)
    const { id, group = null } = job
    requireOptions(message, { id, group: group ?? undefined }, ID, PLACE)
    // The jobs that were just added are sent first.
    const { ref, gate } = this.#lanes[partitionOf({ id, group })]!
    await gate
    return ref.ask(message, { id, group })
  }

  /** The counts, the oldest job and the latest failures of the whole queue. */
  async status(options?: AskOptions): Promise<QueueStatus> {
    const all = await Promise.all(this.#lanes.map(({ ref }) => ref.ask('status', undefined, options)))
    const counts = { waiting: 0, delayed: 0, active: 0, dead: 0, completed: 0 }
    for (const status of Object.keys(counts) as (keyof typeof counts)[])
      for (const one of all) counts[status] += one.counts[status]
    const [oldest = null] = all.flatMap(({ oldest }) => oldest ?? []).sort((a, b) => b.waitedMs - a.waitedMs)
    const failures = all.flatMap(({ failures }) => failures).sort((a, b) => b.atMs - a.atMs)
    return { counts, oldest, failures: failures.slice(0, KEPT_FAILURES) }
  }
}
