import { type Handlers, protocol } from '@troupe/core'
import { requireOptions } from '@troupe/core/internal/kernel'
import { type Entity, type EntityRef, entity, finishing } from '@troupe/data'
import { encodeJob } from '../codec.ts'
import { isText } from '../options.ts'
import { scheduleHandlers } from '../schedule.ts'
import {
  type JobName,
  LIMITER_KEY,
  type NewJob,
  PARTITION_KEYS,
  PARTITIONS,
  partitionOf,
  type QueueContext,
  type QueueMessages,
  RESERVED_MS,
  SCHEDULE_PREFIX,
  type Settings,
} from './messages.ts'
import { Partition, type PartitionHost } from './partition/partition.ts'

/** The limiter counts starts in this many steps per window, which costs at most 1 % of the rate. */
const STEPS = 100

/** The entity type of a queue: its partitions, its rate limiter, and one entity for each schedule. */
export function queueEntity(settings: Settings, host: PartitionHost): Entity<QueueMessages> {
  const Queue = protocol<QueueMessages>(`queue-${settings.name}`)
  const definition = entity(Queue, (ctx) => {
    if (ctx.key === LIMITER_KEY) return limiter(ctx, settings) as Handlers<QueueMessages>
    if (ctx.key.startsWith(SCHEDULE_PREFIX)) return schedule(ctx, settings) as Handlers<QueueMessages>
    return new Partition(ctx, settings, host).handlers() as Handlers<QueueMessages>
  })
  return { ...definition, wrapsValues: true, defaultShards: PARTITIONS, calls: CALLS }
}

const ABOUT_ONE_JOB: ReadonlySet<string> = new Set<keyof QueueMessages>(['get', 'result', 'cancel', 'remove', 'retry'])

const CALLS: NonNullable<Entity<QueueMessages>['calls']> = {
  kind: 'job',
  idOf: (_key, name, job) => (ABOUT_ONE_JOB.has(name) ? (job as JobName).id : null),
  // A purge begins with `list`.
  ordered: new Set<keyof QueueMessages>(['add', 'cancel', 'remove', 'retry', 'list', 'purge', 'pause', 'pauseFor']),
  messageOf({ key: id, job }, value, wallMs) {
    const { isNamed, group, priority, atMs, attempts, replaces } = job!
    // The database has counted code points.
    requireOptions('add', { id, group: group ?? undefined }, { id: isText(128) }, { group: isText(120) })
    const payload: NewJob = {
      ...{ id, isNamed, group, priority, payload: new Uint8Array(encodeJob('the job', value)) },
      ...(atMs === null ? { delayMs: 0 } : { atMs, delayMs: Math.max(0, atMs - wallMs) }),
      ...(attempts !== null && { retries: { attempts } }),
      ...(replaces && { replaces }),
    }
    return { key: PARTITION_KEYS[partitionOf(payload)]!, name: 'addScheduled', payload }
  },
}

/** A sliding window. It gives each start the earliest free time. */
function limiter(ctx: QueueContext, settings: Settings): Partial<Handlers<QueueMessages>> {
  // In the order of time. Each start counts as if it were at the end of its step.
  const state = ctx.state({ lastMs: 0, steps: [] as { endMs: number; starts: number }[] })
  const reserve = (nowMs: number, rateLimit: Settings['rateLimit']): number => {
    // A rolling update may add or remove the limit.
    if (rateLimit === null) return 0
    const { max, perMs } = rateLimit
    // No reserved start is this far ahead, unless the clock was set back. The window then moves with the clock.
    const backMs = state.lastMs - (nowMs + RESERVED_MS)
    if (backMs > 0) {
      state.lastMs -= backMs
      for (const step of state.steps) step.endMs -= backMs
    }
    state.steps = state.steps.filter(({ endMs }) => endMs + perMs > nowMs)
    let startMs = Math.max(nowMs, state.lastMs)
    let starts = state.steps.reduce((sum, step) => sum + step.starts, 0)
    for (const step of state.steps) {
      if (starts < max) break
      starts -= step.starts
      startMs = Math.max(startMs, step.endMs + perMs)
    }
    if (startMs - nowMs > RESERVED_MS) return startMs - nowMs
    state.lastMs = startMs
    const last = state.steps.at(-1)
    if (last !== undefined && last.endMs >= startMs) last.starts++
    else state.steps.push({ endMs: startMs + perMs / STEPS, starts: 1 })
    return startMs - nowMs
  }
  const reserveWithin: QueueMessages['reserveWithin'] = ([starts, rateLimit]) =>
    Array.from({ length: starts }, () => reserve(ctx.clock.wall(), rateLimit))
  return {
    reserveWithin: finishing(reserveWithin),
    reserve: finishing((starts) => reserveWithin([starts, settings.rateLimit])),
  }
}

function schedule(ctx: QueueContext, { name }: Settings): Partial<Handlers<QueueMessages>> {
  const alarms = { cron: 'due', interval: 'interval' } as const
  const partitionFor = (job: JobName): EntityRef<QueueMessages> =>
    ctx.entity(protocol<QueueMessages>(`queue-${name}`), PARTITION_KEYS[partitionOf(job)]!)
  const { set, remove, pause, due } = scheduleHandlers<NewJob, 'due' | 'interval'>(ctx, alarms, {
    fire({ job: template }, suffix) {
      const job = { ...template, id: template.id + suffix }
      ctx.tell(partitionFor(job), 'addScheduled', job)
    },
    async isOpen({ job: { id, group } }, suffix) {
      const job = { id: id + suffix, group }
      const found = await ctx.ask(partitionFor(job), 'get', job)
      return found !== null && found.status !== 'completed' && found.status !== 'dead'
    },
  })
  return { schedule: set, unschedule: remove, pauseSchedule: pause, due, interval: due }
}
