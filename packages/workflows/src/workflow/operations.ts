import { InvalidOptionError } from '@troupe/core'
import { copyState } from '@troupe/core/internal/operations'
import { actionOf, filterOf, firstOf, type Operations, progressOf, requireFilter } from '../operations.ts'
import type { RunSummary, RunTrouble, RunView } from '../views.ts'
import { discardRuns, waitingRunsOf } from './dead-runs.ts'
import type { HistoryEntry } from './history.ts'
import type { RunHost } from './host.ts'
import { countRuns, type RunFilter } from './listing.ts'
import { PHASES, type RunInfo, type RunPhase } from './messages.ts'
import { waitsOf } from './waits.ts'
import type { WorkflowRun, Workflows } from './workflows.ts'

const SHOWN_ENTRIES = 500
/** The dashboard repeats its counts every few seconds. */
const MAX_COUNTED = 10_000
const FILTER_FIELDS = ['status', 'prefix', 'sinceMs', 'untilMs', 'error', 'version'] as const
const ATTRIBUTE_PREFIX = 'attribute.'

/** A workflow of any protocol: only the operator knows its signals. */
type AnyWorkflow = { run: (input: unknown) => unknown } & Record<string, (payload: unknown) => unknown>
type Query = Readonly<Record<string, string>>

/** Answers the queries and performs the actions of consoles. */
export function workflowsPart(host: RunHost, runs: Workflows<AnyWorkflow>): Operations {
  const { system } = host
  const plain = (value: unknown): unknown => (value === undefined ? undefined : copyState(value, {}, system.clock))
  const shown = (run: RunInfo): RunInfo => ('progress' in run ? { ...run, progress: plain(run.progress) } : run)

  async function viewOf(run: WorkflowRun<AnyWorkflow>, timeoutMs: number): Promise<RunView | null> {
    const [info, history] = await Promise.all([run.status({ timeoutMs }), run.history({ timeoutMs })])
    if (info === null) return null
    const statusOf = ({ status, error }: HistoryEntry): string =>
      info.status === 'blocked' && status === 'running' && error?.reason === 'blocked' ? 'blocked' : status
    const entries = history
      .slice(-SHOWN_ENTRIES)
      .map((entry) => ({ ...entry, status: statusOf(entry), value: plain(entry.value) }))
    const result = info.status === 'completed' ? plain(await run.result({ timeoutMs })) : undefined
    const omitted = history.length - entries.length
    const waits = await waitsOf(host, info, timeoutMs)
    return {
      ...shown(info),
      ...waits,
      ...(result !== undefined && { result }),
      entries,
      omitted,
      nowMs: system.clock.wall(),
    }
  }

  async function summaryOf(timeoutMs: number): Promise<RunSummary> {
    const counts = PHASES.map(async (phase) => [phase, await countRuns(host, phase, { timeoutMs, limit: MAX_COUNTED })])
    const attributes = Object.keys(host.settings.attributes)
    return { counts: Object.fromEntries(await Promise.all(counts)), maxCount: MAX_COUNTED, attributes }
  }

  async function troubleOf(timeoutMs: number): Promise<RunTrouble> {
    const of = async (status: RunPhase): Promise<RunTrouble['blocked']> => {
      const count = await countRuns(host, status, { timeoutMs })
      const [run] = count === 0 ? [] : await firstOf(runs.list({ status, timeoutMs }), '1')
      return { count, example: run?.error == null ? null : { id: run.id, error: run.error.message } }
    }
    const [blocked, failing] = await Promise.all([of('blocked'), of('failing')])
    return { blocked, failing }
  }

  return {
    async inspect(query, timeoutMs) {
      if (query.id !== undefined) return viewOf(runs.get(query.id), timeoutMs)
      if (query.show === 'summary') return summaryOf(timeoutMs)
      if (query.show === 'trouble') return troubleOf(timeoutMs)
      if (query.show === 'waiting') return waitingRunsOf(host, timeoutMs)
      const filter = { ...runFilterOf(query), timeoutMs }
      return query.show === 'counts' ? runs.counts(filter) : (await firstOf(runs.list(filter), query.limit)).map(shown)
    },
    async act(request, watching) {
      if (request.action === 'discard') return discardRuns(host, request.message, watching)
      const { id, reason, from, downgrade, signal, signalId, perSecond } = request as Readonly<Record<string, never>>
      const perform = actionOf<(run: WorkflowRun<AnyWorkflow>) => Promise<unknown>>(
        {
          retry: (run) => run.retry({ from, downgrade }),
          cancel: (run) => run.cancel(reason),
          signal: (run) => run.signal(signal!, request.payload as never, { id: signalId! }),
          terminate: (run) => run.terminate(reason),
          remove: (run) => run.remove(),
        },
        request.action,
      )
      if (id !== undefined) return progressOf(await perform(runs.get(id)))
      return runs.each(withAttributes(requireFilter(request.filter)), perform, { ...watching, perSecond })
    },
  }
}

function runFilterOf(query: Query): RunFilter {
  const attributes = Object.entries(query).filter(([name]) => name.startsWith(ATTRIBUTE_PREFIX))
  return {
    ...withAttributes({ ...filterOf<RunFilter>(query, FILTER_FIELDS), ...Object.fromEntries(attributes) }),
    ...(query.order === 'newest' && { newestFirst: true }),
    ...(query.before !== undefined && { before: positionOf(query.before) }),
  }
}

/** Moves the fields `attribute.NAME` into `attributes`. */
function withAttributes(fields: object): RunFilter {
  const all = Object.entries(fields)
  const others = Object.fromEntries(all.filter(([name]) => !name.startsWith(ATTRIBUTE_PREFIX)))
  const attributes = all.flatMap(([name, value]) =>
    name.startsWith(ATTRIBUTE_PREFIX) ? [[name.slice(ATTRIBUTE_PREFIX.length), value]] : [],
  )
  return attributes.length === 0 ? others : { ...others, attributes: Object.fromEntries(attributes) }
}

/** @param cursor the `startedMs` of a run, a slash, and its id */
function positionOf(cursor: string): RunFilter['before'] {
  const [, startedMs, id] = /^([\d.]+)\/(.*)$/s.exec(cursor) ?? []
  if (id === undefined) throw new InvalidOptionError('list', 'before', 'the cursor of the previous page', cursor)
  return { startedMs: Number(startedMs), id }
}
