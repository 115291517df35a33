import { type Handlers, InvalidOptionError } from '@troupe/core'
import type { QueueTotals } from '@troupe/core/internal'
import { type EntityRows, query } from '@troupe/data'
import { JobQueueFullError } from './errors.ts'
import { JobStore, keyOf, type StoredJob, type Totals } from './job-store.ts'
import {
  type Added,
  type Addition,
  BATCH_JOBS,
  type Exchange,
  type Exchanged,
  type JobName,
  type LeasedJob,
  NO_JOB,
  type Outcome,
  type PartitionMessages,
  type QueueContext,
  type QueuedJob,
  type Settings,
} from './messages.ts'

interface Lease {
  readonly token: number
  readonly key: string
  readonly worker: string
  untilMs: number
}

interface State extends Totals {
  leases: Lease[]
  /** The option `partitions` with which the jobs were added. */
  partitions: number
  /** The answer to `next`. */
  next: readonly [priority: number, changes: number]
  /** The numbers of completed jobs and of failed attempts, ever. */
  completed: number
  failures: number
}

/** The leases are part of the state, which has at most 1 MiB. */
const MAX_LEASES = 1_000
/** With the largest payloads, a reply of this many jobs has 12.5 MiB. */
const REPLY_JOBS = 50
const KEPT_FAILURES = 10
/** The rows of completed jobs expire together, at multiples of this time. */
const EXPIRY_MS = 1_000

/** The handlers of one partition: an entity with a share of a queue's jobs, which it leases to workers. */
export function partition(ctx: QueueContext, settings: Settings): Handlers<PartitionMessages> {
  const own = new Partition(ctx, settings)
  const { state, jobs } = own
  /** Tells the workers if the priority of the next job has changed. */
  const announce = <T>(result: T): T => {
    const priority = own.priority
    if (priority !== state.next[0]) state.next = [priority, state.next[1] + 1]
    return result
  }
  const add = async (addition: Addition): Promise<readonly Added[] | Error> => announce(await own.add(addition))
  return {
    add: async (addition) => {
      const added = await add(addition)
      return added instanceof Error ? ctx.replyError(added) : added
    },
    addScheduled: async (addition) => {
      const added = await add(addition)
      if (added instanceof Error) return ctx.replyError(added)
      return added[0] === 'full' ? ctx.replyError(new JobQueueFullError(settings)) : undefined
    },
    exchange: (request) => own.exchange(request).then(announce),
    retry: (name) => own.retry(name).then(announce),
    remove: (name) => own.remove(name).then(announce),
    wake: () => own.wake().then(announce),
    next: query(() => state.next),
    groupsOf: query(async (id) => (await jobs.named(id, 2)).map(({ group }) => group)),
    get: query((name) => jobs.get(keyOf(name)).then((job) => job && own.describe(job))),
    dead: query(async (before) => {
      const dead = await jobs.deadBefore(before, REPLY_JOBS)
      return Promise.all(dead.map(async (job) => [job.order, await own.describe(job)] as const))
    }),
    status: query(() => own.status()),
  }
}

/** Concurrent steps of a turn concern different groups, because only one job of a group is leased or due. */
class Partition {
  readonly state: State
  readonly jobs: JobStore
  readonly #ctx: QueueContext
  readonly #settings: Settings
  /** A ring of the latest failed attempts. */
  readonly #failures: EntityRows<QueueTotals['failures'][number], number>

  constructor(ctx: QueueContext, settings: Settings) {
    this.#ctx = ctx
    this.#settings = settings
    this.state = ctx.state<State>({
      counts: { blocked: 0, delayed: 0, ready: 0, dead: 0, completed: 0 },
      ...{ bytes: 0, lastNumber: 0, priority: NO_JOB, wakeMs: Number.POSITIVE_INFINITY },
      ...{ leases: [], partitions: 0, next: [NO_JOB, 0], completed: 0, failures: 0 },
    })
    this.jobs = new JobStore(ctx, this.state)
    this.#failures = ctx.rows('failures')
  }

  /** The priority of the next job that a worker can get. */
  get priority(): number {
    return this.state.leases.length < MAX_LEASES ? this.state.priority : NO_JOB
  }

  get #size(): number {
    const { blocked, delayed, ready, dead } = this.state.counts
    return blocked + delayed + ready + dead
  }

  /** @returns an error if the sender spreads the jobs differently, which would break the order of groups */
  async add({ partitions, jobs: additions }: Addition): Promise<readonly Added[] | Error> {
    const { state, jobs } = this
    const { name, maxPartitionJobs, maxPartitionBytes } = this.#settings
    if (this.#size === 0) state.partitions = partitions
    if (state.partitions !== partitions)
      return new InvalidOptionError(
        `queue "${name}"`,
        'partitions',
        `${state.partitions} until it is empty`,
        partitions,
      )
    const keys = new Set<string>()
    const groups = new Set<string>()
    await Promise.all(
      additions.flatMap((job) => [
        job.isNamed && jobs.get(keyOf(job)).then((known) => known && keys.add(keyOf(job))),
        job.group !== null && jobs.firstOf(job.group).then((first) => first && groups.add(job.group!)),
      ]),
    )
    return additions.map((job) => {
      if (keys.has(keyOf(job))) return 'duplicate'
      if (this.#size >= maxPartitionJobs || state.bytes + job.payload.length > maxPartitionBytes) return 'full'
      jobs.add(job, job.group !== null && groups.has(job.group))
      keys.add(keyOf(job))
      if (job.group !== null) groups.add(job.group)
      return 'new'
    })
  }

  async exchange({ worker, leaseMs, outcomes, held, wanted, priority }: Exchange): Promise<Exchanged> {
    const { state, jobs } = this
    const ends = new Map(outcomes.map((outcome) => [outcome[0], outcome]))
    const lost = new Set(held)
    const ended = state.leases.filter((lease) => lease.worker === worker && !lost.delete(lease.token))
    await this.#end(ended, (job, { token }) =>
      ends.has(token) ? this.#settle(job, ends.get(token)!) : jobs.offer(job),
    )
    const count = Math.min(wanted, REPLY_JOBS, MAX_LEASES - state.leases.length)
    const taken = count > 0 && state.priority !== NO_JOB ? await jobs.take(count, priority) : []
    const leased = await Promise.all(taken.map((job) => this.#lease(job, worker)))
    const untilMs = this.#ctx.clock.wall() + leaseMs
    for (const lease of state.leases) {
      if (lease.worker !== worker) continue
      lease.untilMs = untilMs
      jobs.wakeAt(untilMs)
    }
    return { jobs: leased, lost: [...lost], priority: this.priority }
  }

  async #lease(job: StoredJob, worker: string): Promise<LeasedJob> {
    const token = ++this.state.lastNumber
    this.state.leases.push({ token, key: keyOf(job), worker, untilMs: 0 })
    const { id, group, failures } = job
    return { token, id, group, attempt: failures + 1, payload: (await this.jobs.payloadOf(job))! }
  }

  async #end(leases: readonly Lease[], next: (job: StoredJob, lease: Lease) => Promise<void> | void): Promise<void> {
    const ended = new Set(leases)
    this.state.leases = this.state.leases.filter((lease) => !ended.has(lease))
    await Promise.all(leases.map(async (lease) => next((await this.jobs.get(lease.key))!, lease)))
  }

  async #settle(job: StoredJob, [, error, isFinal]: Outcome): Promise<void> {
    const { attempts, backoff, keepIdsMs } = this.#settings
    const nowMs = this.#ctx.clock.wall()
    if (error === null) {
      this.state.completed++
      if (!job.isNamed || keepIdsMs === 0) this.jobs.delete(job)
      else this.jobs.move(job, 'completed', Math.ceil((nowMs + keepIdsMs) / EXPIRY_MS) * EXPIRY_MS)
      return this.jobs.leaveGroup(job)
    }
    const isDead = ++job.failures >= attempts || isFinal
    await this.#fail(job, error, isDead)
    if (!isDead) this.jobs.schedule(job, nowMs + Math.min(backoff.maxMs, backoff.minMs * 2 ** (job.failures - 1)))
  }

  /** A stall is no failed attempt, because the job is rarely its cause. The limit ends a job that does crash each worker. */
  async #stall(job: StoredJob): Promise<void> {
    const isDead = ++job.stalls > this.#settings.maxStalls
    const why = 'its worker crashed, was cut off, or was blocked for longer than leaseMs'
    await this.#fail(job, `the job has stalled ${job.stalls === 1 ? 'once' : `${job.stalls} times`}: ${why}`, isDead)
    if (isDead) return
    this.jobs.save(job)
    this.jobs.offer(job)
  }

  async #fail(job: StoredJob, error: string, isDead: boolean): Promise<void> {
    const atMs = this.#ctx.clock.wall()
    job.error = error
    this.#failures.put(this.state.failures++ % KEPT_FAILURES, { id: job.id, error, atMs, isDead })
    if (!isDead) return
    this.jobs.move(job, 'dead', atMs)
    await this.jobs.leaveGroup(job)
  }

  async wake(): Promise<void> {
    const { state, jobs } = this
    const nowMs = this.#ctx.clock.wall()
    state.wakeMs = Number.POSITIVE_INFINITY
    const expired = state.leases.filter(({ untilMs }) => untilMs <= nowMs).slice(0, BATCH_JOBS)
    await this.#end(expired, (job) => this.#stall(job))
    for (const job of await jobs.due(BATCH_JOBS))
      if (job.phase === 'completed') jobs.delete(job)
      else jobs.move(job, 'ready', job.atMs)
    for (const { untilMs } of state.leases) jobs.wakeAt(untilMs)
  }

  async retry(name: JobName): Promise<boolean> {
    const job = await this.jobs.get(keyOf(name))
    if (job?.phase !== 'dead') return false
    const isBlocked = job.group !== null && (await this.jobs.firstOf(job.group)) !== undefined
    this.jobs.admit({ ...job, failures: 0, stalls: 0 }, 0, isBlocked)
    return true
  }

  async remove(name: JobName): Promise<boolean> {
    const job = await this.jobs.get(keyOf(name))
    if (job === undefined || this.#isLeased(job)) return false
    if (job.phase === 'ready') this.jobs.withdraw(job)
    this.jobs.delete(job)
    await this.jobs.leaveGroup(job)
    return true
  }

  #isLeased(job: StoredJob): boolean {
    const key = keyOf(job)
    return this.state.leases.some((lease) => lease.key === key)
  }

  async describe(job: StoredJob): Promise<QueuedJob<Uint8Array>> {
    const { id, group, priority, phase, failures, error } = job
    const status = this.#isLeased(job) ? 'active' : phase === 'ready' || phase === 'blocked' ? 'waiting' : phase!
    return { id, group, priority, status, payload: await this.jobs.payloadOf(job), failures, error }
  }

  async status(): Promise<QueueTotals> {
    const { counts, leases, completed, failures } = this.state
    const { blocked, ready, delayed, dead } = counts
    const [heads, latest] = await Promise.all([this.jobs.heads(), failures === 0 ? [] : this.#failures.list()])
    const [oldest] = heads.sort((a, b) => a.atMs - b.atMs)
    return {
      counts: { waiting: blocked + ready - leases.length, delayed, active: leases.length, dead, completed },
      oldest: oldest === undefined ? null : { id: oldest.id, waitedMs: this.#ctx.clock.wall() - oldest.atMs },
      failures: latest.map(({ value }) => value),
    }
  }
}
