// New jobs: duplicates, limits and replacements.
import { areDifferent } from '@troupe/data/internal'
import { hashOf } from '../../codec.ts'
import type { StoredJob } from '../format.ts'
import { type Added, type JobRequest, keyOf, type Limits, type NewJob } from '../messages.ts'
import type { Arrival } from './job-store.ts'
import type { Parts } from './parts.ts'

export async function add(parts: Parts, added: readonly NewJob[]): Promise<readonly Added[]> {
  const replaces = (job: NewJob): boolean => job.replaces === true || (job.isNamed && isVacated(parts, job))
  if (!added.some(replaces)) return addNew(parts, added)
  const results: Added[] = []
  for (const job of added) results.push(replaces(job) ? await replace(parts, job) : (await addNew(parts, [job]))[0]!)
  return results
}

/** Whether the id belongs to a cancelled job that still has its lease. Such an id is free, except for a repeated request. */
function isVacated({ leases }: Parts, job: NewJob): boolean {
  const leased = leases.of(keyOf(job))?.job
  if (job.request !== undefined && leased?.extras?.request !== undefined) return false
  return leased?.extras?.cancelled !== undefined && !leased.isReplaced
}

async function addNew(parts: Parts, added: readonly NewJob[]): Promise<readonly Added[]> {
  const { jobs, history, spentKeys } = parts
  /** The keys that are taken. */
  const keys = new Map<string, First>()
  const rooms = new Map<string | null, number>()
  const named = added.filter(({ isNamed }) => isNamed).map(keyOf)
  const requested = added.filter(({ request }) => request !== undefined).map(keyOf)
  const spent = new Map<string, First>()
  const groups = new Set(added.flatMap(({ group }) => group ?? []))
  await Promise.all([
    ...named.map((key) => jobs.get(key).then((known) => known && keys.set(key, known.extras ?? {}))),
    ...requested.map((key) => spentKeys.get(key).then((known) => known && spent.set(key, { request: known }))),
    ...[...groups].map(async (group) => rooms.set(group, await jobs.roomIn(group, parts.groupConcurrency))),
  ])
  const results = added.map((job): Added => {
    const taken = job.request !== undefined && spent.has(keyOf(job)) ? spent : keys
    const first = taken.get(keyOf(job))
    if (first !== undefined) return isReused(first, job) ? 'reused' : 'duplicate'
    const limits = exceededLimits(parts, 1, job.payload.length)
    if (limits !== null) return limits
    const room = rooms.get(job.group) ?? Number.POSITIVE_INFINITY
    jobs.add(job, room <= 0)
    if (job.isNamed) keys.set(keyOf(job), { request: job.request, hash: hashOf(job.payload) })
    rooms.set(job.group, room - 1)
    return 'new'
  })
  if (history.isEmpty) return results
  // The end of an earlier job with the same id must not pass for that of the new one.
  await Promise.all(added.map((job, i) => job.isNamed && results[i] === 'new' && history.delete(keyOf(job))))
  return results
}

/** What is known of the first job with an id. 0.5.0 has stored no hash. */
interface First {
  readonly request?: JobRequest | undefined
  readonly hash?: number | undefined
}

/** HTTP requests are compared as they were sent, because a schema may give the same request another payload. */
function isReused({ request, hash }: First, job: NewJob): boolean {
  if (job.request?.fingerprint !== undefined) return areDifferent(request?.fingerprint, job.request.fingerprint)
  return areDifferent(hash, hashOf(job.payload))
}

/** Puts a job in the place of the one with its id. An active job first ends its attempt. */
async function replace(parts: Parts, job: NewJob): Promise<Added> {
  const { jobs, leases, history } = parts
  const leased = leases.of(keyOf(job))?.job
  const old = leased ?? (await jobs.get(keyOf(job)))
  const count = old === undefined || old.phase === 'completed' ? 1 : 0
  const limits = exceededLimits(parts, count, job.payload.length - (old?.bytes ?? 0))
  if (limits !== null) return limits
  await history.delete(keyOf(job))
  if (leased !== undefined) {
    const waiting = leased.isReplaced ? await jobs.replacementOf(leased) : undefined
    // The delay counts from now, and not from the end of the lease.
    const timed = job.delayMs === 0 ? job : { atMs: parts.ctx.clock.wall() + job.delayMs, ...job }
    jobs.replaceLater(leased, arrivalOf(parts, timed, waiting?.sinceMs))
    return 'new'
  }
  const sinceMs = old !== undefined && isUnstarted(old) ? old.extras?.sinceMs : undefined
  const isOverdue = sinceMs !== undefined && sinceMs + (job.maxWaitMs ?? Infinity) <= parts.ctx.clock.wall()
  if (isOverdue && old?.phase !== 'delayed' && old?.priority === job.priority) jobs.overwrite(old, job)
  else {
    const keptOrder = old?.priority === job.priority ? inheritedOrder(parts, old) : undefined
    if (old !== undefined) await parts.remove([old])
    const arrival = { ...arrivalOf(parts, job, sinceMs), ...(keptOrder !== undefined && { keptOrder }) }
    jobs.add(arrival, await parts.isFull(job.group))
  }
  return 'new'
}

/** The position of a job that has been due. At the end of a backlog, a job that is replaced often would never start. */
function inheritedOrder({ groupConcurrency }: Parts, old: StoredJob): number | undefined {
  // The replacement must not pass the other ready jobs of its group.
  if (old.group !== null && groupConcurrency > 1) return undefined
  return old.phase === 'ready' ? old.order : old.extras?.keptOrder
}

function isUnstarted({ phase, failures, stalls, otherStarts }: StoredJob): boolean {
  return phase !== 'completed' && phase !== 'dead' && failures + stalls + otherStarts === 0
}

function arrivalOf({ ctx }: Parts, job: NewJob, sinceMs: number | undefined): Arrival {
  return job.maxWaitMs === undefined ? job : { ...job, sinceMs: sinceMs ?? ctx.clock.wall() }
}

/** @returns null if the partition has room for that many more jobs and bytes */
function exceededLimits({ settings, state }: Parts, count: number, bytes: number): Limits | null {
  const { name, maxPartitionJobs, maxPartitionBytes } = settings
  const { blocked, delayed, ready, dead } = state.counts
  const hasTooMany = count > 0 && blocked + delayed + ready + dead + count > maxPartitionJobs
  return hasTooMany || state.bytes + bytes > maxPartitionBytes ? { name, maxPartitionJobs, maxPartitionBytes } : null
}
