import type { Handlers } from '@troupe/core'
import { crashed, holdMs, isPoison, isSuspect, renewed, type SuspectView } from '@troupe/core/internal'
import { finishing, query } from '@troupe/data'
import { retryDelayMs } from '../options.ts'
import type { QueueTotals } from '../views.ts'
import { fitting, JobStore, keyOf, type StoredJob, type Totals } from './job-store.ts'
import {
  type Added,
  BATCH_JOBS,
  type DeadJob,
  type Exchange,
  type Exchanged,
  JobQueueFullError,
  KEPT_FAILURES,
  type LeasedJob,
  type NewJob,
  NO_JOB,
  type Outcome,
  type PartitionMessages,
  type QueueContext,
  type Settings,
  type StoredOptions,
  type Trial,
  titleOf,
} from './messages.ts'
import { differencesOf } from './shared-options.ts'

type Lease = readonly [token: number, key: string]

/** A worker that has jobs. Each turn writes all leases, so they share their other fields. */
interface Holder {
  readonly worker: string
  readonly leaseMs: number
  untilMs: number
  leases: Lease[]
  /** Absent for an older worker. */
  trial?: Trial | undefined
}

/** The parts of a queue that its partitions on one node share. */
export interface PartitionHost {
  /** Each partition adds the function that lists its suspects. */
  readonly suspects: Set<() => readonly SuspectView[]>
  onAdd(): void
}

interface State extends Totals {
  holders: Holder[]
  /** The answer to `next`. */
  next: readonly [priority: number, changes: number]
  /** The numbers of completed jobs and of failed attempts, ever. */
  completed: number
  failures: number
  /** Null until a process has opened the queue with options. Those of the partition's node apply meanwhile. */
  options: StoredOptions | null
  /** The latest jobs that keep stalling, for reports. */
  suspects: { readonly key: string; readonly name: string; readonly crashes: number; readonly atMs: number }[]
}

/** The leases are part of the state, which each turn writes. */
const MAX_LEASES = 1_000
/** The number of dead letters in a page. */
const PAGE_JOBS = 50
/** The console shows the errors of this many dead letters of each partition. */
const CAUSES = 25
/** The rows of completed jobs expire together, at multiples of this time. */
const EXPIRY_MS = 1_000
const KEPT_SUSPECTS = 10
/** An older version may have completed a suspect, so its report expires. */
const REPORTED_MS = 3_600_000

/**
 * An entity with a share of a queue's jobs, which it leases to workers. Concurrent steps of a turn concern different groups, because
 * only one job of a group is leased or due.
 */
export function partition(ctx: QueueContext, local: Settings, host: PartitionHost): Handlers<PartitionMessages> {
  const state = ctx.state<State>({
    counts: { blocked: 0, delayed: 0, ready: 0, dead: 0, completed: 0 },
    bytes: 0,
    lastNumber: 0,
    priority: NO_JOB,
    wakeMs: Number.POSITIVE_INFINITY,
    holders: [],
    next: [NO_JOB, 0],
    completed: 0,
    failures: 0,
    options: null,
    suspects: [],
  })
  host.suspects.add(suspects)
  ctx.onStop(() => void host.suspects.delete(suspects))
  const jobs = new JobStore(ctx, state)
  /** The leased jobs by token, so that their end needs no read. A failed turn restarts the entity, and so empties this cache. */
  let leasedJobs = new Map<number, StoredJob>()
  /** A ring of the latest failed attempts. */
  const failures = ctx.rows<QueueTotals['failures'][number], number>('failures')

  return {
    add: (added) => add(added).finally(announce),
    addScheduled: async (job) => {
      const [added] = await add([job]).finally(announce)
      return typeof added === 'object' ? ctx.replyError(new JobQueueFullError(added)) : undefined
    },
    declare: finishing(declare),
    adopt: finishing(adopt),
    exchange: finishing(exchange),
    wake: finishing(() => wake().finally(announce)),
    retry: (name) => retry(keyOf(name)).finally(announce),
    remove: (name) => remove(keyOf(name)).finally(announce),
    next: query(() => state.next),
    dead: query(async (before) => Promise.all(fitting(await jobs.deadBefore(before, PAGE_JOBS)).map(deadLetter))),
    causes: query(async () =>
      (await jobs.deadBefore(undefined, CAUSES)).map(({ id, group, error, atMs }) => ({
        id,
        group,
        error: error!,
        atMs,
        isDead: true,
      })),
    ),
    status: query(status),
  }

  function settings(): Settings {
    return state.options?.settings ?? local
  }

  function declare([own, mayCreate]: readonly [Settings, boolean]): ReturnType<PartitionMessages['declare']> {
    const { options } = state
    if (options === null && !mayCreate) return null
    if (options !== null && differencesOf(own, options.settings).length === 0) return [options, null]
    state.options = { version: (options?.version ?? 0) + 1, settings: own }
    return [state.options, options?.settings ?? null]
  }

  function adopt(options: StoredOptions): void {
    if (options.version > (state.options?.version ?? 0)) state.options = options
  }

  function suspects(): readonly SuspectView[] {
    const leased = new Set(state.holders.flatMap(({ leases }) => leases.map(([, key]) => key)))
    return state.suspects
      .filter(({ atMs }) => atMs > ctx.clock.wall() - REPORTED_MS)
      .map(({ key, name, crashes }) => ({ name, crashes, isRunning: leased.has(key) }))
  }

  function clearSuspect(job: StoredJob): void {
    if (job.stalls > 0) state.suspects = state.suspects.filter(({ key }) => key !== keyOf(job))
  }

  function activeJobs(): number {
    return state.holders.reduce((sum, { leases }) => sum + leases.length, 0)
  }

  /** Tells the workers if the priority of the next job has changed. */
  function announce(): void {
    const priority = activeJobs() < MAX_LEASES ? state.priority : NO_JOB
    if (priority !== state.next[0]) state.next = [priority, state.next[1] + 1]
  }

  async function add(added: readonly NewJob[]): Promise<readonly Added[]> {
    host.onAdd()
    const keys = new Set<string>()
    const groups = new Set<string | null>()
    await Promise.all(
      added.flatMap((job) => [
        job.isNamed && jobs.get(keyOf(job)).then((known) => known && keys.add(keyOf(job))),
        job.group !== null && jobs.firstOf(job.group).then((first) => first && groups.add(job.group)),
      ]),
    )
    const { name, maxPartitionJobs, maxPartitionBytes } = settings()
    return added.map((job) => {
      const { blocked, delayed, ready, dead } = state.counts
      if (keys.has(keyOf(job))) return 'duplicate'
      if (blocked + delayed + ready + dead >= maxPartitionJobs || state.bytes + job.payload.length > maxPartitionBytes)
        return { name, maxPartitionJobs, maxPartitionBytes }
      jobs.add(job, job.group !== null && groups.has(job.group))
      keys.add(keyOf(job))
      groups.add(job.group)
      return 'new'
    })
  }

  async function exchange(request: Exchange): Promise<Exchanged> {
    const { worker, leaseMs, outcomes, held, wanted, priority, trial, version } = request
    if (request.options !== undefined) adopt(request.options)
    const holder: Holder = state.holders.find((one) => one.worker === worker) ?? {
      worker,
      leaseMs,
      untilMs: 0,
      leases: [],
    }
    const lost = new Set(held)
    const ended = holder.leases.filter(([token]) => !lost.delete(token))
    await end(holder, ended, outcomes)
    const count = Math.min(wanted, BATCH_JOBS, MAX_LEASES - activeJobs())
    const taken = count > 0 && state.priority !== NO_JOB ? await jobs.take(count, priority) : []
    if (holder.leases.length === 0 && taken.length > 0) state.holders.push(holder)
    const leased = await Promise.all(taken.map((job) => lease(job, holder)))
    const suspected = leased.filter(({ isSuspect }) => isSuspect).map(({ token }) => token)
    holder.trial = trial && [trial[0], [...trial[1], ...suspected]]
    holder.untilMs = ctx.clock.wall() + leaseMs
    if (holder.leases.length > 0) jobs.wakeAt(holder.untilMs)
    announce()
    const { options } = state
    const answer = { jobs: leased, lost: [...lost], priority: state.next[0] }
    const own = options?.version ?? 0
    if (version === undefined || own === version) return answer
    return own > version ? { ...answer, options: options! } : { ...answer, version: own }
  }

  async function lease(job: StoredJob, holder: Holder): Promise<LeasedJob> {
    const token = ++state.lastNumber
    leasedJobs.set(token, job)
    holder.leases.push([token, keyOf(job)])
    const { id, group, failures, stalls, alone } = job
    const leased = { token, id, group, attempt: failures + 1, payload: await jobs.payloadOf(job) }
    if (stalls === 0) return leased
    return { ...leased, stalls, isSuspect: isSuspect({ count: stalls, alone }, settings().maxStalls) }
  }

  /** Ends leases. A job without an outcome has not started, and returns to its position. */
  async function end(holder: Holder, leases: readonly Lease[], outcomes: readonly Outcome[]): Promise<void> {
    const ended = new Set(leases)
    const byToken = new Map(outcomes.map((outcome) => [outcome[0], outcome]))
    holder.leases = holder.leases.filter((lease) => !ended.has(lease))
    state.holders = state.holders.filter((one) => one.leases.length > 0)
    const endings = leases.map(async ([token, key]) => {
      const job = leasedJobs.get(token) ?? (await jobs.get(key))!
      leasedJobs.delete(token)
      const outcome = byToken.get(token)
      if (outcome === undefined) return jobs.offer(job)
      clearSuspect(job)
      if (outcome[1] === 'completed') return complete(job)
      if (outcome[1] === 'failed') return fail(job, outcome[2])
      return stall(job, holder.trial === undefined || holder.trial[0] === token)
    })
    await Promise.all(endings)
    leasedJobs = renewed(leasedJobs)
  }

  function complete(job: StoredJob): Promise<void> {
    const { keepIdsMs } = settings()
    state.completed++
    if (!job.isNamed || keepIdsMs === 0) jobs.delete(job)
    else jobs.move(job, 'completed', Math.ceil((ctx.clock.wall() + keepIdsMs) / EXPIRY_MS) * EXPIRY_MS)
    return jobs.leaveGroup(job)
  }

  function fail(job: StoredJob, error: string): Promise<void> {
    const { attempts, backoff } = settings()
    job.alone = 0
    const delayMs = retryDelayMs(backoff, job.failures)
    return requeue(job, error, ++job.failures < attempts ? delayMs : null)
  }

  /** A stall is no failed attempt, because the job is rarely its cause. It counts as a crash. */
  function stall(job: StoredJob, wasAlone: boolean): Promise<void> {
    const crashes = crashed({ count: job.stalls, alone: job.alone }, wasAlone)
    const { count, alone } = crashes
    job.stalls = count
    job.alone = alone
    const times = count === 1 ? 'once' : `${count} times`
    const error = `the job has stalled ${times}: its worker crashed, was cut off, or was blocked for longer than leaseMs`
    if (isPoison(crashes, settings().maxStalls)) return requeue(job, error, null)
    if (isSuspect(crashes)) {
      const suspect = { key: keyOf(job), name: titleOf(job, local.name), crashes: count, atMs: ctx.clock.wall() }
      state.suspects = [suspect, ...state.suspects].sort((a, b) => b.crashes - a.crashes).slice(0, KEPT_SUSPECTS)
    }
    return requeue(job, error, holdMs(count))
  }

  /** @param delayMs null makes the job a dead letter, and 0 returns it to its position */
  async function requeue(job: StoredJob, error: string, delayMs: number | null): Promise<void> {
    const atMs = ctx.clock.wall()
    job.error = error
    failures.put(state.failures++ % KEPT_FAILURES, {
      id: job.id,
      group: job.group,
      error,
      atMs,
      isDead: delayMs === null,
    })
    if (delayMs === null) {
      jobs.move(job, 'dead', atMs)
      await jobs.leaveGroup(job)
    } else if (delayMs === 0) {
      jobs.save(job)
      jobs.offer(job)
    } else jobs.schedule(job, atMs + delayMs)
  }

  async function wake(): Promise<void> {
    const nowMs = ctx.clock.wall()
    state.wakeMs = Number.POSITIVE_INFINITY
    const silent = state.holders.find(({ untilMs }) => untilMs <= nowMs)
    if (silent !== undefined) {
      const expired = silent.leases.slice(0, BATCH_JOBS)
      const started = expired.filter(([token]) => silent.trial?.[1].includes(token) !== true)
      const stalls = started.map(([token]): Outcome => [token, 'stalled'])
      await end(silent, expired, stalls)
    }
    for (const job of await jobs.due(BATCH_JOBS))
      if (job.phase === 'completed') jobs.delete(job)
      else jobs.move(job, 'ready', job.atMs)
    for (const { untilMs } of state.holders) jobs.wakeAt(untilMs)
  }

  async function deadLetter(job: StoredJob): Promise<readonly [number, DeadJob<Uint8Array>]> {
    const { order, id, group, failures, error } = job
    return [order, { id, group, payload: await jobs.payloadOf(job), failures, error: error! }]
  }

  async function retry(key: string): Promise<boolean> {
    const job = await jobs.get(key)
    if (job?.phase !== 'dead') return false
    const isBlocked = job.group !== null && (await jobs.firstOf(job.group)) !== undefined
    jobs.admit({ ...job, failures: 0, stalls: 0, alone: 0 }, 0, isBlocked)
    return true
  }

  async function remove(key: string): Promise<boolean> {
    const job = await jobs.get(key)
    if (job === undefined || state.holders.some(({ leases }) => leases.some((one) => one[1] === key))) return false
    if (job.phase === 'ready') jobs.withdraw(job)
    clearSuspect(job)
    jobs.delete(job)
    await jobs.leaveGroup(job)
    return true
  }

  async function status(): Promise<QueueTotals> {
    const { blocked, ready, delayed, dead } = state.counts
    const active = activeJobs()
    const [oldest, latest] = await Promise.all([jobs.oldest(), state.failures === 0 ? [] : failures.list()])
    return {
      counts: { waiting: blocked + ready - active, delayed, active, dead, completed: state.completed },
      oldest: oldest === undefined ? null : { id: oldest.id, waitedMs: Math.max(0, ctx.clock.wall() - oldest.atMs) },
      failures: latest.map(({ value }) => value),
    }
  }
}
