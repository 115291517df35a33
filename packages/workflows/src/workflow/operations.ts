import type { ActorSystem } from '@troupe/core'
import { copyState } from '@troupe/core/internal'
import { actionOf, filterOf, firstOf, type Operations, progressOf, requireFilter } from '../operations.ts'
import type { RunView } from '../views.ts'
import type { RunInfo } from './messages.ts'
import type { RunFilter, WorkflowRun, Workflows } from './workflows.ts'

const SHOWN_ENTRIES = 500
const FILTER_FIELDS = ['status', 'prefix', 'sinceMs', 'untilMs', 'error', 'version'] as const

/** A workflow of any protocol: only the operator knows its signals. */
type AnyWorkflow = { run: (input: unknown) => unknown } & Record<string, (payload: unknown) => unknown>

/** Answers the queries and performs the actions of consoles. */
export function workflowsPart(system: ActorSystem, runs: Workflows<AnyWorkflow>): Operations {
  const plain = (value: unknown): unknown => (value === undefined ? undefined : copyState(value, {}, system.clock))
  const shown = (run: RunInfo): RunInfo => ('progress' in run ? { ...run, progress: plain(run.progress) } : run)

  async function viewOf(run: WorkflowRun<AnyWorkflow>, timeoutMs: number): Promise<RunView | null> {
    const [info, history] = await Promise.all([run.status({ timeoutMs }), run.history({ timeoutMs })])
    const entries = history.slice(-SHOWN_ENTRIES).map((entry) => ({ ...entry, value: plain(entry.value) }))
    return info && { ...shown(info), entries, omitted: history.length - entries.length, nowMs: system.clock.wall() }
  }

  return {
    async inspect(query, timeoutMs) {
      if (query.id !== undefined) return viewOf(runs.get(query.id), timeoutMs)
      const filter = { ...filterOf<RunFilter>(query, FILTER_FIELDS), timeoutMs }
      return query.show === 'counts' ? runs.counts(filter) : (await firstOf(runs.list(filter), query.limit)).map(shown)
    },
    async act(request, watching) {
      const { id, reason, from, signal, signalId, perSecond } = request as Readonly<Record<string, never>>
      const perform = actionOf<(run: WorkflowRun<AnyWorkflow>) => Promise<unknown>>(
        {
          retry: (run) => run.retry({ from }),
          cancel: (run) => run.cancel(reason),
          signal: (run) => run.signal(signal!, request.payload as never, { id: signalId! }),
          terminate: (run) => run.terminate(reason),
          remove: (run) => run.remove(),
        },
        request.action,
      )
      if (id !== undefined) return progressOf(await perform(runs.get(id)))
      return runs.each(requireFilter(request.filter), perform, { ...watching, perSecond })
    },
  }
}
