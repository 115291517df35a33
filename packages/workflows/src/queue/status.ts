// The status of a whole queue, from those of its partitions.
import type { AskOptions } from '@troupe/core'
import type { Entities } from '@troupe/data'
import type { QueueOverview, QueueTotals } from '../views.ts'
import { KEPT_FAILURES, PARTITION_KEYS, type QueueMessages } from './messages.ts'

export function askStatuses(entities: Entities<QueueMessages>, options?: AskOptions): Promise<QueueOverview[]> {
  return Promise.all(PARTITION_KEYS.map((key) => entities.get(key).ask('status', undefined, options)))
}

export function totalsOf(all: readonly QueueTotals[]): QueueTotals {
  const counts = { waiting: 0, delayed: 0, active: 0, dead: 0, completed: 0 }
  for (const status of Object.keys(counts) as (keyof typeof counts)[])
    for (const one of all) counts[status] += one.counts[status]
  const [oldest = null] = all.flatMap(({ oldest }) => oldest ?? []).sort((a, b) => b.waitedMs - a.waitedMs)
  const failures = all.flatMap(({ failures }) => failures).sort((a, b) => b.atMs - a.atMs)
  const isPaused = all.some((one) => one.isPaused)
  const pausedUntilMs = Math.max(...all.map((one) => one.pausedUntilMs ?? 0))
  const pause = { ...(isPaused && { isPaused }), ...(pausedUntilMs > 0 && { pausedUntilMs }) }
  return { counts, oldest, failures: failures.slice(0, KEPT_FAILURES), ...pause }
}

export function overviewOf(all: readonly QueueOverview[]): QueueOverview {
  const least = (field: 'idleMs' | 'pausedSinceMs'): number | undefined =>
    all.flatMap((one) => one[field] ?? []).sort((a, b) => a - b)[0]
  return {
    ...totalsOf(all),
    idleMs: least('idleMs'),
    pausedSinceMs: least('pausedSinceMs'),
    rateLimit: all.find(({ rateLimit }) => rateLimit !== undefined)?.rateLimit,
    latestDead: all.flatMap(({ latestDead }) => latestDead ?? []).sort((a, b) => a.ageMs - b.ageMs)[0],
  }
}
