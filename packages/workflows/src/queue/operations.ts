import { copyState } from '@troupe/core/internal'
import { actionOf, filterOf, firstOf, type Operations, progressOf, requireFilter } from '../operations.ts'
import { type JobFilter, type JobName, PARTITION_KEYS } from './messages.ts'
import type { Queue } from './queue.ts'
import type { LocalQueue } from './worker.ts'

/** Answers the queries and performs the actions of consoles. */
export function queuePart<T>(queue: Queue<T>, { system, entities }: LocalQueue): Operations {
  return {
    async inspect(query, timeoutMs) {
      const { show, id, group } = query
      if (id !== undefined) {
        const job = await queue.get({ id, group })
        return (
          job && { ...job, payload: job.payload === undefined ? undefined : copyState(job.payload, {}, system.clock) }
        )
      }
      if (show === 'jobs')
        return firstOf(
          queue.list(filterOf<JobFilter>(query, ['status', 'group', 'sinceMs', 'untilMs', 'error'])),
          query.limit,
        )
      if (show !== 'causes') return queue.status({ timeoutMs })
      const causes = PARTITION_KEYS.map((key) => entities.get(key).ask('causes', undefined, { timeoutMs }))
      return (await Promise.all(causes)).flat()
    },
    async act({ action, id, group, filter, perSecond }, watching) {
      const options = { ...watching, perSecond: perSecond as number | undefined }
      if (action === 'pause' || action === 'resume') return progressOf(await queue[action]())
      if (action === 'purge') return queue.purge(options)
      const actions = { retry: (job: JobName) => queue.retry(job), remove: (job: JobName) => queue.remove(job) }
      const perform = actionOf(actions, action, ['pause', 'resume', 'purge'])
      if (id !== undefined) return progressOf(await perform({ id, group } as JobName))
      return queue.each(requireFilter(filter), perform, options)
    },
  }
}
