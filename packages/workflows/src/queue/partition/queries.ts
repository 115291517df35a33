// The queries of a partition.
import type { JobWait, QueueOverview, QueueTotals } from '../../views.ts'
import type { StoredJob } from '../format.ts'
import {
  type Cursor,
  type FoundJob,
  type JobFilter,
  type JobInfo,
  keyOf,
  type Page,
  type PartitionMessages,
} from '../messages.ts'
import type { Parts } from './parts.ts'

/** The jobs that one request of a listing examines. */
const PAGE_JOBS = 500
/** The console shows the errors of this many dead letters of each partition. */
const CAUSES = 25

export async function get(parts: Parts, name: Parameters<PartitionMessages['get']>[0]): Promise<FoundJob | null> {
  const { jobs, history } = parts
  const job = await (name.inAnyGroup ? jobs.find(name.id) : jobs.get(keyOf(name)))
  if (job === undefined) return name.inAnyGroup ? history.find(name.id) : history.get(keyOf(name))
  if (job.phase === 'completed') return (await history.get(keyOf(job))) ?? { ...infoOf(parts, job), payload: null }
  const { cause, progress } = job.extras ?? {}
  const payload = await jobs.payloadOf(job)
  const wait = name.withWait && (await waitOf(parts, job))
  return { ...infoOf(parts, job), ...wait, payload, ...(cause && { cause }), ...(progress && { progress }) }
}

/** The matching jobs of one page. */
export async function list(parts: Parts, filter: JobFilter, from: Cursor | null, isSorted: boolean): Promise<Page> {
  if (filter.status === 'completed' && parts.settings.keepMs !== undefined) {
    const { jobs, next } = await parts.history.pageBefore((from as number | null) ?? undefined, PAGE_JOBS)
    return { jobs: jobs.filter((job) => matches(job, filter)), next }
  }
  const { jobs, next } = await examined(parts, filter, from ?? undefined, isSorted)
  const found = jobs.map((job) => ({ job, info: infoOf(parts, job) })).filter(({ info }) => matches(info, filter))
  const places = found.map(({ job }) => job.extras?.place ?? job.turn)
  const replaced = found.filter(({ job }) => job.isReplaced).map(({ job: { id, group } }) => ({ id, group }))
  if (!isSorted) return { jobs: found.map(({ info }) => info), places, replaced, next }
  const firsts: Firsts = new Map()
  const explained = found.map(async ({ job, info }) => ({ ...info, ...(await waitOf(parts, job, firsts)) }))
  return { jobs: await Promise.all(explained), places, next }
}

/** The first job of each group that a query has read. */
type Firsts = Map<string, Promise<StoredJob | undefined>>

async function waitOf(parts: Parts, job: StoredJob, firsts: Firsts = new Map()): Promise<JobWait> {
  const { group, phase, extras } = job
  const isHeld = phase === 'blocked' || phase === 'delayed'
  const since = isHeld && extras?.heldMs !== undefined ? { heldSinceMs: extras.heldMs } : {}
  if (phase !== 'blocked' || group === null) return since
  if (!firsts.has(group)) firsts.set(group, parts.jobs.firstOf(group))
  const { id, status } = infoOf(parts, (await firsts.get(group))!)
  return { ...since, heldBy: { id, status } }
}

/** Dead letters and active jobs always come from their indexes, so that a backlog does not slow their listing. */
async function examined(
  { jobs, leases, state }: Parts,
  { status }: JobFilter,
  from: Cursor | undefined,
  isSorted: boolean,
): Promise<{ readonly jobs: readonly StoredJob[]; readonly next: Cursor | null }> {
  if (status === 'dead') {
    const page = await jobs.deadBefore(from as number | undefined, PAGE_JOBS)
    return { jobs: page, next: page[PAGE_JOBS - 1]?.order ?? null }
  }
  if (status === 'active') return { jobs: leases.all().map(({ job }) => job), next: null }
  if (isSorted && status === 'delayed')
    return state.counts.delayed === leases.parked ? { jobs: [], next: null } : jobs.pageOf('timers', from, PAGE_JOBS)
  if (isSorted && status === 'waiting') {
    // The ready jobs have numbers as keys. The blocked ones follow them.
    const isReady = typeof from !== 'string'
    const page = await jobs.pageOf(isReady ? 'ready' : 'groups', from, PAGE_JOBS)
    if (isReady) return { jobs: page.jobs, next: page.next ?? (state.counts.blocked > 0 ? '' : null) }
    return { jobs: page.jobs.filter(({ phase }) => phase === 'blocked'), next: page.next }
  }
  const page = await jobs.from((from as string | undefined) ?? '', PAGE_JOBS + 1)
  const next = page[PAGE_JOBS]
  return { jobs: page.slice(0, PAGE_JOBS), next: next === undefined ? null : keyOf(next) }
}

export function infoOf({ leases }: Parts, job: StoredJob): JobInfo {
  const { id, group, priority, phase, failures, error } = job
  if (leases.of(keyOf(job)) !== undefined)
    return { id, group, status: 'active', priority, atMs: job.extras?.readyMs ?? job.atMs, failures, error }
  const status = phase === 'blocked' || phase === 'ready' ? 'waiting' : phase!
  const atMs = phase === 'blocked' || phase === 'completed' ? null : job.atMs
  return { id, group, status, priority, atMs, failures, error }
}

function matches(job: JobInfo, { status, group, sinceMs, untilMs, error }: JobFilter): boolean {
  if (status !== undefined && job.status !== status) return false
  if (group !== undefined && job.group !== group) return false
  if (error !== undefined && job.error?.includes(error) !== true) return false
  if (sinceMs === undefined && untilMs === undefined) return true
  return job.atMs !== null && job.atMs >= (sinceMs ?? 0) && job.atMs < (untilMs ?? Number.POSITIVE_INFINITY)
}

export async function causes({ jobs }: Parts): Promise<QueueTotals['failures']> {
  const latest = await jobs.deadBefore(undefined, CAUSES)
  return latest.map(({ id, group, error, atMs }) => ({ id, group, error: error!, atMs, isDead: true }))
}

export async function status({ ctx, state, jobs, leases, failures, settings }: Parts): Promise<QueueOverview> {
  const { blocked, ready, delayed, dead } = state.counts
  const { size: active, parked } = leases
  const waiting = blocked + ready - (active - parked)
  const [oldest, latest] = await Promise.all([jobs.oldest(), failures.latest()])
  const [lastDead] = dead === 0 ? [] : await jobs.deadBefore(undefined, 1)
  const nowMs = ctx.clock.wall()
  const { isPaused, pausedUntilMs = 0, lastPause, workedMs } = state
  return {
    counts: { waiting, delayed: delayed - parked, active, dead, completed: state.completed },
    oldest: oldest === undefined ? null : { id: oldest.id, waitedMs: Math.max(0, nowMs - oldest.atMs) },
    failures: latest,
    ...(isPaused && { isPaused }),
    ...(pausedUntilMs > nowMs && { pausedUntilMs }),
    pausedSinceMs: isPaused || pausedUntilMs > nowMs ? lastPause?.sinceMs : undefined,
    idleMs: workedMs === undefined ? undefined : nowMs - workedMs,
    rateLimit: settings.rateLimit ?? undefined,
    latestDead: lastDead && { id: lastDead.id, error: lastDead.error!, ageMs: nowMs - lastDead.atMs },
  }
}
