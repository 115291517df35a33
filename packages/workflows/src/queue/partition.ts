import type { Handlers } from '@troupe/core'
import { renewed } from '@troupe/core/internal'
import { finishing, query } from '@troupe/data'
import type { SuspectView } from '@troupe/data/internal'
import { crashed, holdMs, isPoison, isSuspect } from '@troupe/data/internal'
import { retryDelayMs } from '../options.ts'
import type { QueueTotals } from '../views.ts'
import { infoOf, isBacklog, listPage } from './job-listing.ts'
import { fitting, JobStore, keyOf, type StoredJob, type Totals } from './job-store.ts'
import {
  type Added,
  BATCH_JOBS,
  type DeadJob,
  type Exchange,
  type Exchanged,
  type JobName,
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
  isPaused?: boolean
  /** When the oldest of the latest failed attempts expires. Absent if that is unknown. */
  failureExpiryMs?: number
}

/** The leases are part of the state, which each turn writes. */
const MAX_LEASES = 1_000
/** The number of dead letters in a page. */
const PAGE_JOBS = 50
/** The console shows the errors of this many dead letters of each partition. */
const CAUSES = 25
/** The rows of completed jobs expire together, at multiples of this time. */
const EXPIRY_MS = 1_000
/** The error of a failed attempt may quote data that was deleted with its job. */
const FAILURE_KEPT_MS = 24 * 3_600_000
const KEPT_SUSPECTS = 10
/** An older version may have completed a suspect, so its report expires. */
const REPORTED_MS = 3_600_000

/** An entity with a share of a queue's jobs, which it leases to workers. */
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
    purge: (names) => purge(names).finally(announce),
    pause: finishing((isPaused) => {
      state.isPaused = isPaused
      announce()
    }),
    get: query(async (name) => {
      const job = await jobs.get(keyOf(name))
      if (job === undefined) return null
      return { ...infoOf(job, leasedKeys()), payload: job.phase === 'completed' ? null : await jobs.payloadOf(job) }
    }),
    list: query(([filter, from]) => listPage(jobs, leasedKeys(), filter, from)),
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

  function groupConcurrency(): number {
    return settings().groupConcurrency ?? 1
  }

  function leasedKeys(): ReadonlySet<string> {
    return new Set(state.holders.flatMap(({ leases }) => leases.map(([, key]) => key)))
  }

  function leaseOf(key: string): Lease | undefined {
    return state.holders.flatMap(({ leases }) => leases).find(([, leased]) => leased === key)
  }

  function suspects(): readonly SuspectView[] {
    const leased = leasedKeys()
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
    const priority = activeJobs() < MAX_LEASES && !state.isPaused ? state.priority : NO_JOB
    if (priority !== state.next[0]) state.next = [priority, state.next[1] + 1]
  }

  async function add(added: readonly NewJob[]): Promise<readonly Added[]> {
    host.onAdd()
    if (!added.some(({ replaces }) => replaces)) return addNew(added)
    const results: Added[] = []
    for (const job of added) results.push(job.replaces ? await replace(job) : (await addNew([job]))[0]!)
    return results
  }

  async function addNew(added: readonly NewJob[]): Promise<readonly Added[]> {
    const keys = new Set<string>()
    const rooms = new Map<string | null, number>()
    const groups = new Set(added.flatMap(({ group }) => group ?? []))
    await Promise.all([
      ...added.map((job) => job.isNamed && jobs.get(keyOf(job)).then((known) => known && keys.add(keyOf(job)))),
      ...[...groups].map(async (group) => rooms.set(group, await jobs.roomIn(group, groupConcurrency()))),
    ])
    return added.map((job) => {
      if (keys.has(keyOf(job))) return 'duplicate'
      const limits = exceededLimits(1, job.payload.length)
      if (limits !== null) return limits
      const room = rooms.get(job.group) ?? Number.POSITIVE_INFINITY
      jobs.add(job, room <= 0)
      keys.add(keyOf(job))
      rooms.set(job.group, room - 1)
      return 'new'
    })
  }

  /** @returns null if the partition has room for that many more jobs and bytes */
  function exceededLimits(count: number, bytes: number): Exclude<Added, string> | null {
    const { name, maxPartitionJobs, maxPartitionBytes } = settings()
    const { blocked, delayed, ready, dead } = state.counts
    const hasTooMany = count > 0 && blocked + delayed + ready + dead + count > maxPartitionJobs
    return hasTooMany || state.bytes + bytes > maxPartitionBytes ? { name, maxPartitionJobs, maxPartitionBytes } : null
  }

  /** Puts a job in the place of the one with its id. An active job first ends its attempt. */
  async function replace(job: NewJob): Promise<Added> {
    const key = keyOf(job)
    const lease = leaseOf(key)
    const old = (lease && leasedJobs.get(lease[0])) ?? (await jobs.get(key))
    const limits = exceededLimits(
      old === undefined || old.phase === 'completed' ? 1 : 0,
      job.payload.length - (old?.bytes ?? 0),
    )
    if (limits !== null) return limits
    if (lease !== undefined) jobs.replaceLater(old!, job)
    else {
      await remove(key)
      jobs.add(job, job.group !== null && (await jobs.roomIn(job.group, groupConcurrency())) === 0)
    }
    return 'new'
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
    const taken = count > 0 && state.priority !== NO_JOB && !state.isPaused ? await jobs.take(count, priority) : []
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
    const { id, group, priority, failures, stalls, alone, postponements } = job
    const attempt = failures + 1
    const starts = attempt + stalls + postponements
    const isLast = attempt >= (job.retries?.attempts ?? settings().attempts)
    const leased = { token, id, group, priority, attempt, starts, isLast, payload: await jobs.payloadOf(job) }
    if (stalls === 0) return leased
    return { ...leased, stalls, isSuspect: isSuspect({ count: stalls, alone }, settings().maxStalls) }
  }

  /** Ends leases. A job without an outcome has not started, and returns to its position. */
  async function end(holder: Holder, leases: readonly Lease[], outcomes: readonly Outcome[]): Promise<void> {
    const ended = new Set(leases)
    const byToken = new Map(outcomes.map((outcome) => [outcome[0], outcome]))
    holder.leases = holder.leases.filter((lease) => !ended.has(lease))
    state.holders = state.holders.filter((one) => one.leases.length > 0)
    const loading = leases.map(([token, key]) => leasedJobs.get(token) ?? jobs.get(key))
    const endedJobs = (await Promise.all(loading)) as StoredJob[]
    for (const [i, [token]] of leases.entries()) {
      leasedJobs.delete(token)
      settle(endedJobs[i]!, byToken.get(token), holder.trial === undefined || holder.trial[0] === token)
    }
    leasedJobs = renewed(leasedJobs)
    for (const job of endedJobs.filter(({ isReplaced }) => isReplaced)) {
      // The row is gone if the job is completed, and its id is not kept.
      const settled = await jobs.get(keyOf(job))
      if (settled !== undefined) drop(settled)
      await jobs.addReplacement(job)
    }
    if (endedJobs.some(({ group }) => group !== null)) await jobs.unblock(endedJobs, groupConcurrency())
  }

  function settle(job: StoredJob, outcome: Outcome | undefined, wasAlone: boolean): void {
    if (outcome === undefined) return void jobs.offer(job)
    clearSuspect(job)
    if (outcome[1] === 'completed') complete(job)
    else if (outcome[1] === 'failed') fail(job, outcome[2], outcome[3] === true)
    else if (outcome[1] === 'postponed') postpone(job, outcome[2])
    else stall(job, wasAlone)
  }

  function postpone(job: StoredJob, delayMs: number): void {
    job.postponements++
    job.alone = 0
    jobs.schedule(job, ctx.clock.wall() + delayMs)
  }

  function complete(job: StoredJob): void {
    const { keepIdsMs } = settings()
    state.completed++
    if (!job.isNamed || keepIdsMs === 0) jobs.delete(job)
    else jobs.move(job, 'completed', Math.ceil((ctx.clock.wall() + keepIdsMs) / EXPIRY_MS) * EXPIRY_MS)
    jobs.leaveGroup(job)
  }

  function fail(job: StoredJob, error: string, isFinal: boolean): void {
    const { attempts = settings().attempts, backoff = settings().backoff } = job.retries ?? {}
    job.alone = 0
    const delayMs = retryDelayMs(backoff, job.failures, ctx.random)
    job.failures++
    requeue(job, error, job.failures < attempts && !isFinal ? delayMs : null)
  }

  /** A stall is no failed attempt, because the job is rarely its cause. It counts as a crash. */
  function stall(job: StoredJob, wasAlone: boolean): void {
    const crashes = crashed({ count: job.stalls, alone: job.alone }, wasAlone)
    const { count, alone } = crashes
    job.stalls = count
    job.alone = alone
    const times = count === 1 ? 'once' : `${count} times`
    const error = `the job has stalled ${times}: its worker crashed, was cut off, or was blocked for longer than leaseMs`
    if (isPoison(crashes, settings().maxStalls)) return void requeue(job, error, null)
    if (isSuspect(crashes)) {
      const suspect = { key: keyOf(job), name: titleOf(job, local.name), crashes: count, atMs: ctx.clock.wall() }
      state.suspects = [suspect, ...state.suspects].sort((a, b) => b.crashes - a.crashes).slice(0, KEPT_SUSPECTS)
    }
    requeue(job, error, holdMs(count))
  }

  /** @param delayMs null makes the job a dead letter, and 0 returns it to its position */
  function requeue(job: StoredJob, error: string, delayMs: number | null): void {
    const atMs = ctx.clock.wall()
    job.error = error
    // Attempts that an earlier version has recorded may have expired.
    const firstExpiryMs = state.failures === 0 ? Number.POSITIVE_INFINITY : atMs
    failures.put(state.failures++ % KEPT_FAILURES, {
      id: job.id,
      group: job.group,
      error,
      atMs,
      isDead: delayMs === null,
    })
    state.failureExpiryMs = Math.min(state.failureExpiryMs ?? firstExpiryMs, atMs + FAILURE_KEPT_MS)
    jobs.wakeAt(state.failureExpiryMs)
    if (delayMs === null) {
      jobs.move(job, 'dead', atMs)
      jobs.leaveGroup(job)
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
    if ((state.failureExpiryMs ?? nowMs) <= nowMs) await dropFailures([])
    else jobs.wakeAt(state.failureExpiryMs!)
  }

  /** Deletes the failed attempts of removed jobs, and the expired ones of jobs that have ended. */
  async function dropFailures(removed: readonly StoredJob[]): Promise<void> {
    if (state.failures === 0) return
    let nextMs = Number.POSITIVE_INFINITY
    for (const { key, value } of await failures.list()) {
      const nowMs = ctx.clock.wall()
      let expiryMs = value.atMs + FAILURE_KEPT_MS
      if (expiryMs <= nowMs && (await jobs.get(keyOf(value))) !== undefined) expiryMs = nowMs + FAILURE_KEPT_MS
      const isRemoved = removed.some(({ id, group }) => id === value.id && group === value.group)
      if (isRemoved || expiryMs <= nowMs) failures.delete(key)
      else nextMs = Math.min(nextMs, expiryMs)
    }
    state.failureExpiryMs = nextMs
    jobs.wakeAt(nextMs)
  }

  async function deadLetter(job: StoredJob): Promise<readonly [number, DeadJob<Uint8Array>]> {
    const { order, id, group, failures, error } = job
    return [order, { id, group, payload: await jobs.payloadOf(job), failures, error: error! }]
  }

  async function retry(key: string): Promise<boolean> {
    const job = await jobs.get(key)
    if (job?.phase !== 'dead') return false
    const isBlocked = job.group !== null && (await jobs.roomIn(job.group, groupConcurrency())) === 0
    jobs.admit({ ...job, failures: 0, stalls: 0, alone: 0, postponements: 0 }, 0, isBlocked)
    return true
  }

  async function remove(key: string): Promise<boolean> {
    const job = await jobs.get(key)
    if (job === undefined || leaseOf(key) !== undefined) return false
    drop(job)
    if (job.error !== null) await dropFailures([job])
    await jobs.unblock([job], groupConcurrency())
    return true
  }

  async function purge(names: readonly JobName[]): Promise<number> {
    const leased = leasedKeys()
    const found = await Promise.all(names.map((name) => jobs.get(keyOf(name))))
    const backlog = found.filter((job) => job !== undefined).filter((job) => isBacklog(infoOf(job, leased)))
    for (const job of backlog) drop(job)
    if (backlog.some(({ error }) => error !== null)) await dropFailures(backlog)
    await jobs.unblock(backlog, groupConcurrency())
    return backlog.length
  }

  /** Deletes a job that is not leased. Unblock its group afterwards. */
  function drop(job: StoredJob): void {
    if (job.phase === 'ready') jobs.withdraw(job)
    clearSuspect(job)
    jobs.delete(job)
    jobs.leaveGroup(job)
  }

  async function status(): Promise<QueueTotals> {
    const { blocked, ready, delayed, dead } = state.counts
    const active = activeJobs()
    const [oldest, latest] = await Promise.all([jobs.oldest(), state.failures === 0 ? [] : failures.list()])
    return {
      counts: { waiting: blocked + ready - active, delayed, active, dead, completed: state.completed },
      oldest: oldest === undefined ? null : { id: oldest.id, waitedMs: Math.max(0, ctx.clock.wall() - oldest.atMs) },
      failures: latest.map(({ value }) => value),
      ...(state.isPaused && { isPaused: true }),
    }
  }
}
