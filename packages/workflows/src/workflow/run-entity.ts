import { type Handlers, protocol } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import { type Entity, type EntityContext, type EntityRef, entity, finishing, job } from '@troupe/data'
import { each } from '../bulk.ts'
import { scheduleHandlers } from '../schedule.ts'
import { encode } from './history.ts'
import type { RunHost } from './host.ts'
import { indexesOf } from './listing.ts'
import { KEEP_MS, type RunMessages, type RunState, SCHEDULE_PREFIX } from './messages.ts'
import { Run } from './run.ts'
import { SEMAPHORE_PREFIX, semaphoreHandlers } from './semaphore.ts'

const RETENTION_KEY = '$troupe/retention'
/** A node compares its `keepMs` with the stored one this long after its start, when a rolling update has mostly ended. */
const RETENTION_CHECK_MS = 60_000
const RETENTION_PAGE = 1_000

type Context = EntityContext<RunMessages>

/** The entity type of a workflow. Each key is a run, apart from those of the schedules, the semaphores and the retention. */
export function runEntity(host: RunHost): Entity<RunMessages> {
  const handlersOf = (ctx: Context): Partial<Handlers<RunMessages>> => {
    if (ctx.key === RETENTION_KEY) return retention(ctx, host)
    if (ctx.key.startsWith(SEMAPHORE_PREFIX)) return semaphoreHandlers(ctx, host)
    return ctx.key.startsWith(SCHEDULE_PREFIX) ? schedule(ctx, host) : new Run(ctx, host).handlers()
  }
  const definition = entity(
    protocol<RunMessages>(host.settings.id),
    (ctx) => handlersOf(ctx) as Handlers<RunMessages>,
    { index: indexesOf(host) },
  )
  return { ...definition, wrapsValues: true, calls: CALLS }
}

const CALLS: NonNullable<Entity<RunMessages>['calls']> = {
  kind: 'run',
  idOf: (key, name) => (key.startsWith('$troupe/') || name === '$stepEnded' || name === '$advance' ? null : key),
  messageOf: ({ key }, input) => ({
    key,
    name: '$start',
    payload: { input: encode('the input', input), parent: null },
  }),
}

function schedule(ctx: Context, host: RunHost): Partial<Handlers<RunMessages>> {
  const runOf = (suffix: string): EntityRef<RunMessages> =>
    host.runs.get(ctx.key.slice(SCHEDULE_PREFIX.length) + suffix)
  const { set, remove, pause, due } = scheduleHandlers<Uint8Array, '$cron' | '$interval'>(
    ctx,
    { cron: '$cron', interval: '$interval' },
    {
      fire({ job: input, group }, suffix) {
        if (group === undefined) ctx.tell(runOf(suffix), '$start', { input, parent: null })
        else ctx.tell(runOf(suffix), '$startPlanned', { input, plan: { group } })
      },
      isOpen: async (_, suffix) => (await ctx.ask(runOf(suffix), '$info'))?.endedMs === null,
    },
  )
  return { $schedule: set, $unschedule: remove, $pauseSchedule: pause, $cron: due, $interval: due }
}

/** Remembers the `keepMs` that the ended runs have, and applies another one to all of them. */
function retention(ctx: Context, host: RunHost): Partial<Handlers<RunMessages>> {
  const { system, settings } = host
  const state = ctx.state({ keepMs: KEEP_MS, keepsFailed: true, next: null as string | null })
  return {
    $checkRetention: finishing(() => {
      if (state.keepMs === settings.keepMs && state.keepsFailed === settings.keepsFailed) return
      Object.assign(state, { keepMs: settings.keepMs, keepsFailed: settings.keepsFailed, next: '' })
      ctx.job('$applyRetention')
    }),
    $applyRetention: job(async (_, { signal }) => {
      let next: string | null = null
      async function* endedRuns(): AsyncGenerator<string> {
        let count = 0
        for await (const run of host.runs.list<Partial<RunState>>({ start: state.next ?? '', signal })) {
          if (count++ === RETENTION_PAGE) {
            next = run.key
            return
          }
          if (run.state?.endedMs != null) yield run.key
        }
      }
      const { error } = await each(system, endedRuns(), (key) => host.runs.get(key).ask('$advance'), { signal })
      if (error !== null) throw new Error(`cannot apply keepMs to all runs: ${error}`)
      return () => {
        state.next = next
        if (next !== null) ctx.job('$applyRetention')
      }
    }),
  }
}

/** Lets the runs that have already ended follow a changed `keepMs`. */
export function watchRetention({ system, runs, counts }: RunHost): void {
  let wasEmpty = false
  const check = async (): Promise<void> => {
    if (wasEmpty && counts.started === 0) return later()
    // Nothing is written to an empty store, which must stay empty for a restore.
    for await (const _ of runs.list({ limit: 1 })) return runs.get(RETENTION_KEY).ask('$checkRetention')
    wasEmpty = true
    later()
  }
  const { scheduler } = internalsOf(system).runtime
  let timer = scheduler.after(RETENTION_CHECK_MS, () => void check().catch(later), true)
  function later(): void {
    if (!system.stopped) timer = scheduler.after(RETENTION_CHECK_MS, () => void check().catch(later), true)
  }
  system.onStop('actors-stopped', `retention of ${runs.name}`, () => timer.cancel())
}
