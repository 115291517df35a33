// The start and the end of attempts: a partition leases jobs to workers, and applies their outcomes.
import { crashed, holdMs, isPoison, isSuspect } from '@troupe/data/internal'
import { retryDelayMs } from '../../options.ts'
import type { SavedError } from '../../thrown.ts'
import { type Outcome, outcomeOf, type StoredJob, suspectsOf } from '../format.ts'
import {
  BATCH_JOBS,
  type Claim,
  type Ending,
  type Exchange,
  type Exchanged,
  keyOf,
  type LeasedJob,
  NO_JOB,
  titleOf,
} from '../messages.ts'
import type { Holder, Lease } from './leases.ts'
import type { Parts } from './parts.ts'

const NO_RESULT = 'its worker has not sent one, because the queue had no keepMs then'

/** Ends the leases that a worker no longer holds, renews the others, and grants new ones. */
export async function exchange(
  parts: Parts,
  request: Exchange,
): Promise<Pick<Exchanged, 'jobs' | 'lost' | 'cancelled'>> {
  const { worker, leaseMs, held, wanted, priority, progress, cleared } = request
  const holder = parts.leases.holderOf(worker, leaseMs)
  const leases = [...holder.leases]
  if (progress !== undefined) saveProgress(parts, leases, progress)
  if (cleared !== undefined) clearSuspects(parts, leases, new Set(cleared))
  const cancelled = leases.flatMap(({ token, job }) => {
    const reason = job.extras?.cancelled
    return reason === undefined ? [] : { token, reason }
  })
  const unknown = new Set(held)
  const ended = leases.filter(({ token }) => !unknown.delete(token))
  if (ended.length > 0) {
    parts.state.workedMs = parts.ctx.clock.wall()
    await end(parts, holder, ended, request.outcomes.map(outcomeOf))
  }
  holder.suspects = suspectsOf(request.trial)
  const jobs = await take(parts, holder, wanted, priority)
  parts.leases.renew(holder)
  return { jobs, lost: [...unknown], ...(cancelled.length > 0 && { cancelled }) }
}

/** Grants leases without ending any, so a request that arrives late takes no running job from its worker. */
export async function claim(parts: Parts, { worker, leaseMs, wanted }: Claim): Promise<readonly LeasedJob[]> {
  const holder = parts.leases.holderOf(worker, leaseMs)
  holder.suspects ??= { alone: null, waiting: [] }
  const jobs = await take(parts, holder, wanted, NO_JOB)
  parts.leases.renew(holder)
  return jobs
}

/** Takes some jobs from a worker that has not renewed its leases. Those that may have started have stalled. */
export async function expireLeases(parts: Parts): Promise<void> {
  const silent = parts.leases.expired()
  if (silent === undefined) return
  const expired = [...silent.leases].slice(0, BATCH_JOBS)
  const started = expired.filter(({ token }) => silent.suspects?.waiting.includes(token) !== true)
  const stalls = started.map(({ token }): Outcome => ({ token, kind: 'stalled' }))
  await end(parts, silent, expired, stalls)
}

function saveProgress({ jobs }: Parts, leases: readonly Lease[], progress: NonNullable<Exchange['progress']>): void {
  const values = new Map(progress.map(({ token, value }) => [token, value]))
  for (const { token, job } of leases) {
    const value = values.get(token)
    if (value === undefined) continue
    job.extras = { ...job.extras, progress: value }
    jobs.save(job)
  }
}

function clearSuspects({ jobs, failures }: Parts, leases: readonly Lease[], tokens: ReadonlySet<number>): void {
  for (const { token, job } of leases) {
    if (job.stalls === 0 || !tokens.has(token)) continue
    failures.clearSuspect(job)
    forgetStalls(job)
    jobs.save(job)
  }
}

function forgetStalls(job: StoredJob): void {
  job.otherStarts += job.stalls
  job.stalls = 0
  job.alone = 0
}

async function take(parts: Parts, holder: Holder, wanted: number, priority: number): Promise<readonly LeasedJob[]> {
  const { state, jobs, leases } = parts
  const count = Math.min(wanted, BATCH_JOBS, leases.room)
  if (count <= 0 || state.priority === NO_JOB || parts.isPaused) return []
  const taken = await jobs.take(count, priority)
  const leased = await Promise.all(taken.map((job) => leasedJob(parts, leases.grant(holder, job))))
  const suspected = leased.filter((job) => job.isSuspect).map(({ token }) => token)
  holder.suspects &&= { alone: holder.suspects.alone, waiting: [...holder.suspects.waiting, ...suspected] }
  return leased
}

async function leasedJob({ jobs, settings }: Parts, { token, job }: Lease): Promise<LeasedJob> {
  const { id, group, priority, failures, stalls, alone, otherStarts } = job
  const attempt = failures + 1
  const starts = attempt + stalls + otherStarts
  const isLast = attempt >= (job.retries?.attempts ?? settings.attempts)
  const payload = job.payload ?? (await jobs.payloadOf(job))
  let leased: LeasedJob = { token, id, group, priority, attempt, starts, isLast, payload }
  if (settings.keepMs !== undefined) leased = { ...leased, keepsResult: true }
  if (job.extras?.trace !== undefined) leased = { ...leased, trace: job.extras.trace }
  if (stalls === 0) return leased
  const crashes = { count: stalls, alone }
  const isDecisive = isPoison(crashed(crashes, true), settings.maxStalls)
  return { ...leased, stalls, isSuspect: isSuspect(crashes, settings.maxStalls), isDecisive }
}

async function end(parts: Parts, holder: Holder, ended: readonly Lease[], outcomes: readonly Outcome[]): Promise<void> {
  const { jobs, leases, failures, history } = parts
  const byToken = new Map(outcomes.map((outcome) => [outcome.token, outcome]))
  const endedJobs = ended.map(({ job }) => job)
  if (parts.settings.keepMs !== undefined)
    await Promise.all(ended.map(({ token, job }) => keep(parts, job, byToken.get(token))))
  for (const lease of ended) {
    leases.release(holder, lease)
    const wasAlone = holder.suspects === null || holder.suspects.alone === lease.token
    settle(parts, lease.job, byToken.get(lease.token), wasAlone)
  }
  const cancelled = endedJobs.filter(isCancelled)
  if (cancelled.length > 0) await failures.forget(cancelled)
  for (const job of endedJobs.filter(({ isReplaced }) => isReplaced)) {
    // The row is gone if the job is cancelled, or is completed and its id is not kept.
    const settled = await jobs.get(keyOf(job))
    if (settled !== undefined) parts.drop(settled)
    await jobs.addReplacement(job)
  }
  if (endedJobs.some(({ group }) => group !== null)) await jobs.unblock(endedJobs, parts.groupConcurrency)
  if (!history.isEmpty) await history.trim()
}

/** Adds a completed job to the history. Those who wait for a replaced job get the result of its replacement. */
async function keep({ history }: Parts, job: StoredJob, outcome: Outcome | undefined): Promise<void> {
  if (outcome?.kind !== 'completed' || job.isReplaced || isCancelled(job)) return
  const ending: Ending = { status: 'completed', result: outcome.result ?? NO_RESULT }
  await history.record(job, ending)
  history.announce(job, ending)
}

function isCancelled({ extras }: StoredJob): boolean {
  return extras?.cancelled !== undefined
}

/** A job without an outcome has not run, and returns to its position. */
function settle(parts: Parts, job: StoredJob, outcome: Outcome | undefined, wasAlone: boolean): void {
  if (isCancelled(job)) return void parts.drop(job)
  if (outcome === undefined) return void parts.jobs.offer(job)
  parts.failures.clearSuspect(job)
  if (outcome.kind === 'stalled') return void stall(parts, job, wasAlone)
  // The attempt has ended without a crash, so the job is no longer a suspect.
  forgetStalls(job)
  if (outcome.kind === 'completed') return void complete(parts, job)
  // Without a pause the job goes last, or jobs that keep postponing themselves would starve all others.
  const hasMetPause = outcome.token <= (parts.state.lastPause?.lastToken ?? 0)
  if (hasMetPause) job.extras = { ...job.extras, keptOrder: job.order }
  if (outcome.kind === 'failed') fail(parts, job, outcome)
  else postpone(parts, job, outcome.delayMs)
}

function complete(parts: Parts, job: StoredJob): void {
  const { state, jobs } = parts
  state.completed++
  const { request, hash } = job.extras ?? {}
  job.extras = request === undefined ? null : { request }
  if (hash !== undefined) job.extras = { ...job.extras, hash }
  const expiryMs = parts.idExpiryOf(job)
  if (expiryMs === null) jobs.delete(job)
  else jobs.move(job, 'completed', expiryMs)
  jobs.leaveGroup(job)
}

function postpone({ ctx, jobs }: Parts, job: StoredJob, delayMs: number): void {
  job.otherStarts++
  jobs.schedule(job, ctx.clock.wall() + delayMs)
}

function fail(parts: Parts, job: StoredJob, { error, isFinal, cause }: Outcome & { kind: 'failed' }): void {
  const { attempts = parts.settings.attempts, backoff = parts.settings.backoff } = job.retries ?? {}
  const delayMs = retryDelayMs(backoff, job.failures, parts.ctx.random)
  job.failures++
  requeue(parts, job, error, cause, job.failures < attempts && !isFinal ? delayMs : null)
}

/** A stall is no failed attempt, because the job is rarely its cause. It counts as a crash. */
function stall(parts: Parts, job: StoredJob, wasAlone: boolean): void {
  const { maxStalls, name } = parts.settings
  const crashes = crashed({ count: job.stalls, alone: job.alone }, wasAlone)
  const { count, alone } = crashes
  job.stalls = count
  job.alone = alone
  const times = count === 1 ? 'once' : `${count} times`
  const error = `the job has stalled ${times}: its worker crashed, was cut off, or was blocked for longer than leaseMs`
  if (isPoison(crashes, maxStalls)) return void requeue(parts, job, error, null, null)
  if (isSuspect(crashes)) parts.failures.addSuspect(job, titleOf(job, name))
  requeue(parts, job, error, null, holdMs(count))
}

/** @param delayMs null makes the job a dead letter, and 0 returns it to its position */
function requeue(parts: Parts, job: StoredJob, error: string, cause: SavedError | null, delayMs: number | null): void {
  const { ctx, jobs, failures, history } = parts
  const atMs = ctx.clock.wall()
  const { cause: _, ...extras } = job.extras ?? {}
  job.error = error
  job.extras = cause === null ? extras : { ...extras, cause }
  failures.record({ id: job.id, group: job.group, error, atMs, isDead: delayMs === null })
  if (delayMs === null) {
    jobs.move(job, 'dead', atMs)
    jobs.leaveGroup(job)
    if (!job.isReplaced) history.announce(job, { status: 'dead', error, cause })
  } else if (delayMs === 0) {
    jobs.save(job)
    jobs.offer(job)
  } else jobs.schedule(job, atMs + delayMs)
}
