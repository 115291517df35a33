// Explains to consoles why a run waits, and until when.

import type { RunTimes, RunView } from '../views.ts'
import { History } from './history.ts'
import type { RunHost } from './host.ts'
import type { RunInfo } from './messages.ts'
import type { Run } from './run.ts'
import { semaphoreOf } from './semaphore.ts'

const MAX_TIMES = 10

/** Asks an open run for its times, and its semaphore for the runs in its way. */
export async function waitsOf(
  { runs, isClusterUpdated }: RunHost,
  { id, endedMs, wait, group }: RunInfo,
  timeoutMs: number,
): Promise<Pick<RunView, 'times' | 'holders'>> {
  if (endedMs !== null || !isClusterUpdated) return {}
  const times = await runs.get(id).ask('$times', undefined, { timeoutMs })
  if (wait?.limit === undefined) return { times }
  const semaphore = runs.get(semaphoreOf(wait.limit === 'groupConcurrency' ? group! : null))
  return { times, holders: await semaphore.ask('$holders', undefined, { timeoutMs }) }
}

/** Answers the query `$times`. */
export async function timesOf({ ctx, state, calls, deadline }: Run): Promise<RunTimes> {
  const { open } = calls.loaded ?? (await History.load(ctx.rows('history'), state.rewind))
  const alarms = new Map(ctx.alarms().map(({ id, atMs }) => [id, atMs]))
  const due = [...open].flatMap((entry) => {
    const { kind, name, number, dueMs } = entry
    const atMs = calls.mayRecover(entry) ? state.recoveryMs : (dueMs ?? alarms.get(String(number)))
    return atMs === undefined || atMs <= ctx.clock.wall() ? [] : [{ kind, name, atMs }]
  })
  return {
    blockedSinceMs: state.block?.sinceMs ?? null,
    deadlineAtMs: state.error === null && Number.isFinite(deadline.atMs) ? deadline.atMs : null,
    due: due.sort((a, b) => a.atMs - b.atMs).slice(0, MAX_TIMES),
  }
}
