import { checkOptions, is, type OptionCheck, requireOptions } from '@troupe/core/internal/kernel'
import { copyState } from '@troupe/core/internal/operations'
import type { EntityRef } from '@troupe/data'
import { actionOf, filterOf, firstOf, type Operations, progressOf, requireFilter } from '../operations.ts'
import { isText } from '../options.ts'
import type { JobWait } from '../views.ts'
import {
  type Cursor,
  isBacklog,
  JOB_STATUSES,
  type JobFilter,
  type JobInfo,
  type JobName,
  PARTITION_KEYS,
  type Page,
  partitionOf,
  type QueueMessages,
} from './messages.ts'
import type { Queue } from './queue.ts'
import { askStatuses, overviewOf } from './status.ts'
import type { LocalQueue } from './worker.ts'

export const JOB_FILTER: Readonly<Record<keyof JobFilter, OptionCheck>> = {
  status: is.oneOf(...JOB_STATUSES),
  group: isText(120),
  sinceMs: is.number(0, Number.POSITIVE_INFINITY),
  untilMs: is.number(0, Number.POSITIVE_INFINITY),
  error: is.string,
}

const SHOWN = 50
const MAX_SHOWN = 10_000

/** Answers the queries and performs the actions of consoles. */
export function queuePart<T>(queue: Queue<T>, { system, entities }: LocalQueue): Operations {
  const partitions = PARTITION_KEYS.map((key) => entities.get(key))
  return {
    async inspect(query, timeoutMs) {
      const { show, id, group } = query
      if (id !== undefined) {
        const job = await queue.get(group === undefined ? id : { id, group })
        if (job === null) return null
        const shown = (value: unknown): unknown => (value === undefined ? value : copyState(value, {}, system.clock))
        const wait = isBacklog(job) && (await waitOf(partitions[partitionOf(job)]!, job))
        return {
          ...job,
          ...wait,
          payload: shown(job.payload),
          progress: shown(job.progress),
          result: shown(job.result),
        }
      }
      if (show === 'jobs') {
        const filter = filterOf<JobFilter>(query, ['status', 'group', 'sinceMs', 'untilMs', 'error'])
        if (filter.status === undefined) return firstOf(queue.list(filter), query.limit)
        return sortedJobs(partitions, filter, Number(query.skip ?? 0), Number(query.limit ?? SHOWN))
      }
      if (show === 'overview') return overviewOf(await askStatuses(entities, { timeoutMs }))
      if (show !== 'causes') return queue.status({ timeoutMs })
      return (await Promise.all(partitions.map((one) => one.ask('causes', undefined, { timeoutMs })))).flat()
    },
    async act({ action, id, group, filter, perSecond, reason }, watching) {
      const options = { ...watching, perSecond: perSecond as number | undefined }
      if (action === 'pause' || action === 'resume') return progressOf(await queue[action]())
      if (action === 'purge') return queue.purge(options)
      const actions = {
        retry: (job: JobName) => queue.retry(job),
        remove: (job: JobName) => queue.remove(job),
        cancel: (job: JobName) => queue.cancel(job, (reason as string | undefined) ?? 'an operator has cancelled it'),
      }
      const perform = actionOf(actions, action, ['pause', 'resume', 'purge'])
      if (id !== undefined) return progressOf(await perform({ id, group } as JobName))
      return queue.each(requireFilter(filter), perform, options)
    },
  }
}

async function waitOf(partition: EntityRef<QueueMessages>, { id, group }: JobName): Promise<JobWait> {
  const found = await partition.ask('get', { id, group, withWait: true })
  return { heldSinceMs: found?.heldSinceMs, heldBy: found?.heldBy }
}

/** A page of the jobs with one status. Waiting and delayed jobs come in the order of their starts, and others the newest first. */
async function sortedJobs(
  partitions: readonly EntityRef<QueueMessages>[],
  filter: JobFilter,
  skip: number,
  limit: number,
): Promise<readonly JobInfo[]> {
  checkOptions('list', filter, JOB_FILTER)
  requireOptions('list', { skip, limit }, { skip: is.integer(0, MAX_SHOWN), limit: is.integer(1, MAX_SHOWN) })
  const firstIn = async (partition: EntityRef<QueueMessages>): Promise<readonly JobInfo[]> => {
    const jobs: JobInfo[] = []
    let from: Cursor | null = null
    do {
      const page: Page = await partition.ask('list', [filter, from, true])
      jobs.push(...page.jobs)
      from = page.next
    } while (from !== null && jobs.length < skip + limit)
    return jobs
  }
  const jobs = (await Promise.all(partitions.map(firstIn))).flat()
  return jobs.sort(compare).slice(skip, skip + limit)
}

/** Compares jobs with the same status. Those without a time come last. */
function compare(a: JobInfo, b: JobInfo): number {
  if (a.atMs === null || b.atMs === null) return Number(a.atMs === null) - Number(b.atMs === null)
  if (a.status === 'waiting') return a.priority - b.priority || a.atMs - b.atMs
  return a.status === 'delayed' ? a.atMs - b.atMs : b.atMs - a.atMs
}
