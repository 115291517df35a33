// Lists the runs that wait for other code, and moves them to the dead letters. A dead run keeps all that it has, and `retry` brings it back.

import { InvalidOptionError } from '@troupe/core'
import { Carrier } from '@troupe/core/internal/operations'
import { type EachOptions, each, type Progress } from '../bulk.ts'
import type { WaitingRuns } from '../views.ts'
import { missingCodeOf } from './blocks.ts'
import type { RunHost } from './host.ts'
import type { RunState } from './messages.ts'
import type { Run } from './run.ts'

interface WaitingRun {
  readonly id: string
  /** See `missingCodeOf`. */
  readonly missing: string
  readonly sinceMs: number
}

/** The runs that wait for other code, by what they lack. */
export async function waitingRunsOf(host: RunHost, timeoutMs: number): Promise<WaitingRuns> {
  const groups = new Map<string, WaitingRuns['waiting'][number]>()
  for await (const { id, missing, sinceMs } of listWaiting(host, { timeoutMs })) {
    const ageMs = Math.max(0, Math.round(host.system.clock.wall() - sinceMs))
    const group = groups.get(missing)
    const oldest = group !== undefined && group.ageMs >= ageMs ? group : { message: missing, ageMs, key: id }
    groups.set(missing, { ...oldest, count: (group?.count ?? 0) + 1 })
  }
  return { waiting: [...groups.values()] }
}

/** The action `discard` of a console. @param missing selects the runs that lack this call or version */
export function discardRuns(host: RunHost, missing: unknown, options: EachOptions): Promise<Progress> {
  if (typeof missing !== 'string') throw new InvalidOptionError('discard', 'message', 'the name of a call', missing)
  const { system, runs } = host
  const carrier = new Carrier(system)
  async function* selected(): AsyncGenerator<WaitingRun> {
    for await (const run of listWaiting(host, {})) if (run.missing === missing) yield run
  }
  const discard = async (run: WaitingRun): Promise<boolean> => {
    const ref = runs.get(run.id)
    if (!(await ref.ask('$discard', run.missing))) return false
    carrier.deadLetter({ reason: 'unhandled', target: ref.path, message: run.missing, payload: undefined })
    return true
  }
  return each(system, selected(), discard, options)
}

/** Handles `$discard`. The run first checks the current code, and continues if that has what it lacked. */
export async function discardRun(run: Run, missing: string): Promise<boolean> {
  const { ctx, state } = run
  if (!(await run.turn()) || missingCodeOf(state) !== missing) return false
  state.block = { ...state.block!, isDead: true }
  ctx.cancel('$advance')
  run.retries.planRecovery([])
  return true
}

async function* listWaiting({ runs }: RunHost, options: { readonly timeoutMs?: number }): AsyncGenerator<WaitingRun> {
  for await (const { key, state } of runs.list<RunState>({ ...options, where: { status: 'blocked' } })) {
    const missing = state === undefined ? null : missingCodeOf(state)
    if (missing !== null) yield { id: key, missing, sinceMs: state!.block!.sinceMs }
  }
}
