import { type JobStore, keyOf, type StoredJob } from './job-store.ts'
import type { Cursor, JobFilter, JobInfo, JobStatus } from './messages.ts'

/** The jobs that one request examines. */
const PAGE_JOBS = 500

/** The matching jobs of one page of a partition. Dead letters come from their index, so that a backlog does not slow their listing. */
export async function listPage(
  jobs: JobStore,
  leased: ReadonlySet<string>,
  filter: JobFilter,
  from: Cursor | null,
): Promise<{ readonly jobs: readonly JobInfo[]; readonly next: Cursor | null }> {
  const isDead = filter.status === 'dead'
  const page = isDead
    ? await jobs.deadBefore((from as number | null) ?? undefined, PAGE_JOBS)
    : await jobs.from((from as string | null) ?? '', PAGE_JOBS + 1)
  const last = page[isDead ? PAGE_JOBS - 1 : PAGE_JOBS]
  const next = last === undefined ? null : isDead ? last.order : keyOf(last)
  const infos = page.slice(0, PAGE_JOBS).map((job) => infoOf(job, leased))
  return { jobs: infos.filter((job) => matches(job, filter)), next }
}

export function infoOf(job: StoredJob, leased: ReadonlySet<string>): JobInfo {
  const { id, group, priority, phase, failures, error } = job
  const atMs = phase === 'blocked' || phase === 'completed' ? null : job.atMs
  return { id, group, status: statusOf(job, leased), priority, atMs, failures, error }
}

/** Whether `purge` removes a job. */
export function isBacklog({ status }: JobInfo): boolean {
  return status === 'waiting' || status === 'delayed'
}

function statusOf(job: StoredJob, leased: ReadonlySet<string>): JobStatus {
  if (job.phase !== 'blocked' && job.phase !== 'ready') return job.phase!
  return leased.has(keyOf(job)) ? 'active' : 'waiting'
}

function matches(job: JobInfo, { status, group, sinceMs, untilMs, error }: JobFilter): boolean {
  if (status !== undefined && job.status !== status) return false
  if (group !== undefined && job.group !== group) return false
  if (error !== undefined && job.error?.includes(error) !== true) return false
  if (sinceMs === undefined && untilMs === undefined) return true
  return job.atMs !== null && job.atMs >= (sinceMs ?? 0) && job.atMs < (untilMs ?? Number.POSITIVE_INFINITY)
}
