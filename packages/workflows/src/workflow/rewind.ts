import { failedCallOf, failedCallsIn, type RunError } from './errors.ts'
import type { Entry, History, Rewind } from './history.ts'
import { causalOrders, overtakenTimers } from './races.ts'
import { type Program, Replay } from './replay.ts'

/** Each of the failures and races that a retry examines costs a replay. */
const MAX_EXAMINED = 16

/** A run as a retry finds it. */
export interface RetriedRun {
  /** Null if this node has an older version of the code. */
  readonly program: Program | null
  readonly history: History
  readonly rewind: Rewind | null
  /** The number of this retry. */
  readonly round: number
}

/** A run that has failed or was cancelled. */
interface EndedRun extends RetriedRun {
  readonly error: RunError
}

/**
 * The calls that the retry of an ended run repeats: the call that failed the run, the calls that were undone or interrupted, and the
 * steps that the function reaches only through one of them.
 *
 * @param from a further call to repeat
 */
export async function repeatedAfterEnd(run: EndedRun, from: Entry | null): Promise<ReadonlySet<Entry>> {
  const { calls, undos } = run.history
  const roots = new Set([...calls.values()].filter(({ name, status }) => status === 'cancelled' || undos.has(name)))
  for (const entry of await culpritsOf(run)) roots.add(entry)
  if (from !== null) roots.add(from)
  return withDependents(run, roots)
}

/** The roots, the calls behind them that cannot keep their entries, and the timers that have lost a race against one of these. */
export async function withDependents(run: RetriedRun, roots: ReadonlySet<Entry>): Promise<ReadonlySet<Entry>> {
  const { history } = run
  const later = callsAfter(history, roots)
  const reached = later.length === 0 ? null : await replayWithout(run, roots)
  const isRepeated = (entry: Entry): boolean =>
    entry.kind === 'step' ||
    entry.status === 'running' ||
    (entry.kind === 'child' && (entry.status !== 'completed' || history.needsUndo(entry)))
  const repeated = new Set([...roots, ...later.filter((entry) => isRepeated(entry) && !reached?.calls.has(entry.name))])
  for (const timer of await losersOf(run, repeated)) repeated.add(timer)
  return repeated
}

/** Discards calls that have ended, and all undos. Load the history again with the result. @param from gets a new id */
export function rewindOf(run: RetriedRun, repeated: ReadonlySet<Entry>, from: string | null): Rewind {
  const { history, rewind: previous } = run
  const discarded = [...repeated, ...history.undos.values()]
  const numbers = discarded.flatMap(({ number, signal }) => (signal === null ? [number] : [number, signal]))
  const optional = new Set([
    ...(previous?.optional ?? []),
    ...callsAfter(history, repeated).map(({ number }) => number),
  ])
  const kept = [...history.calls.values()].filter((entry) => optional.has(entry.number) && !repeated.has(entry))
  const renewed = new Map(previous?.renewed)
  if (from !== null) renewed.set(from, run.round)
  return {
    lastNumber: history.lastNumber,
    obsolete: numbers.concat(previous?.obsolete ?? []),
    lastOrder: history.lastOrder,
    optional: kept.map(({ number }) => number),
    renewed: [...renewed],
  }
}

/** The other calls that the function has made after the first result of one of `entries`. */
function callsAfter(history: History, entries: ReadonlySet<Entry>): readonly Entry[] {
  const ended = [...entries].filter(({ status }) => status !== 'running')
  const firstOrder = Math.min(...ended.map(({ order }) => order))
  return [...history.calls.values()].filter((entry) => entry.after >= firstOrder && !entries.has(entry))
}

/** The calls that have failed the run: those that its error names, and the failures after which the function did nothing more. */
async function culpritsOf(run: EndedRun): Promise<readonly Entry[]> {
  const calls = [...run.history.calls.values()]
  const failures = calls.filter(({ status }) => status === 'failed' || status === 'timed-out')
  const name = failedCallOf(run.error)
  // The saved error names one call at most, so a replay throws the whole error again.
  const mayNameMore = run.error.reason !== 'cancelled' && failures.some((entry) => entry.name !== name)
  const others = failedCallsIn(mayNameMore ? (await replayWithout(run, new Set()))?.thrown : undefined)
  const named = failures.filter((entry) => entry.name === name || others.has(entry.name))
  const lastAfter = Math.max(...calls.map(({ after }) => after))
  const culprits = [...named, ...failures.filter(({ order }) => order > lastAfter)]
  // The calls that started after the other failures may all belong to parallel branches.
  for (const failure of failures.filter((entry) => !culprits.includes(entry)).slice(-MAX_EXAMINED)) {
    const replay = await replayWithout(run, new Set([failure]))
    if (calls.every((entry) => replay?.calls.has(entry.name))) culprits.push(failure)
  }
  const deadline = name === null ? await deadlineOf(run) : undefined
  return deadline === undefined ? culprits : [...culprits, deadline]
}

/** A sleep that has failed the run by winning a race: it ended last, other calls were open, and the function still throws on purpose. */
async function deadlineOf(run: EndedRun): Promise<Entry | undefined> {
  const calls = [...run.history.calls.values()]
  const delivered = calls.filter(({ phase }) => phase !== 'stopping')
  const lastOrder = Math.max(...delivered.map(({ order }) => order))
  const sleep = delivered.find(({ kind, order }) => kind === 'sleep' && order === lastOrder)
  if (sleep === undefined || run.error.reason !== 'failed' || delivered.length === calls.length) return undefined
  const outcome = (await replayWithout(run, new Set()))?.outcome
  return outcome != null && 'error' in outcome && ['final', 'undeclared'].includes(outcome.fault) ? sleep : undefined
}

/**
 * The sleeps and timeouts that have lost a race against a repeated call. They would win it if they kept their results. A replay without
 * that call tells a race from a parallel branch. Beyond the latest few, as in a loop, each overtaken timer counts as a loser.
 */
async function losersOf(run: RetriedRun, repeated: ReadonlySet<Entry>): Promise<readonly Entry[]> {
  const overtaken = overtakenTimers(run.history, repeated)
  if (run.program === null) return overtaken
  const losers = overtaken.slice(0, -MAX_EXAMINED)
  for (const timer of overtaken.slice(-MAX_EXAMINED)) {
    const competitors = [...repeated].filter(({ order }) => timer.after < order && order < timer.order)
    if (causalOrders((await replayWithout(run, new Set(competitors)))!).has(timer.order)) losers.push(timer)
  }
  return losers
}

/** Replays the function, and withholds the results of some calls. */
async function replayWithout({ program, history }: RetriedRun, withheld: ReadonlySet<Entry>): Promise<Replay | null> {
  if (program === null) return null
  const replay = new Replay(program, history, { passed: -1, withheld })
  await replay.advance()
  return replay
}
