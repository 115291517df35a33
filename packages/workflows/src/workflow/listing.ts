// Finds runs by their indexes, without loading them.

import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { EntityListOptions, EntityOptions } from '@troupe/data'
import type { RunHost } from './host.ts'
import { infoOf, PHASES, phaseOf, type RunInfo, type RunPhase, type RunState, type RunStatus } from './messages.ts'

/** Selects the runs that meet all conditions. `prefix`, `start` and `end` apply to their ids. */
export interface RunFilter extends Omit<EntityListOptions, 'where'> {
  /** `waiting` selects the runs with `waitsFor`, `failing` those with `isFailing`, and `dead` those with `isDead`, which `blocked` omits. */
  readonly status?: RunStatus | 'waiting' | 'failing' | 'dead' | undefined
  /** The run has started at or after `sinceMs`, and before `untilMs`. Both are in ms since 1970. */
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
  /** A part of the message of its error. */
  readonly error?: string | undefined
  readonly version?: number | undefined
  /** Values of the `attributes` of the workflow. */
  readonly attributes?: Readonly<Record<string, string | number | boolean>> | undefined
  /** Lists the latest start first, instead of by id. `attributes`, `before`, `waiting`, `failing` and `dead` imply it. */
  readonly newestFirst?: boolean | undefined
  /** The last run of the previous page of such a listing. */
  readonly before?: Position | undefined
}

type Position = Pick<RunInfo, 'id' | 'startedMs'>
type Runs = AsyncGenerator<RunInfo, void, undefined>

const TIME = is.number(0, Number.POSITIVE_INFINITY)
const CHECKS = {
  status: is.oneOf(...PHASES),
  sinceMs: TIME,
  untilMs: TIME,
  error: is.string,
  version: is.integer(1),
  limit: is.integer(0),
  attributes: is.object,
  newestFirst: is.boolean,
  before: (run: unknown) =>
    typeof (run as Position)?.id === 'string' && TIME((run as Position).startedMs) === null ? null : 'a listed run',
} as const

export const MAX_ATTRIBUTE_LENGTH = 200

/** The phases that a run with a status can be in. */
const PHASES_OF: Partial<Record<RunPhase, readonly RunPhase[]>> = {
  running: ['running', 'waiting', 'failing'],
  undoing: ['undoing', 'failing'],
}

export function indexesOf({ settings }: RunHost): NonNullable<EntityOptions<unknown>['index']> {
  const attributes = Object.keys(settings.attributes).map((name) => [
    `by ${name}`,
    { sortBy: (state: Partial<RunState>) => [state.attributes?.[name], state.startedMs] },
  ])
  return {
    status: (state: Partial<RunState>) => state.status ?? null,
    started: { sortBy: (state: Partial<RunState>) => [phaseOf(state), state.startedMs] },
    ...Object.fromEntries(attributes),
  }
}

export async function* listRuns(host: RunHost, filter: RunFilter): Runs {
  const { status, sinceMs, untilMs, error, version, limit, attributes, newestFirst, before, ...range } = filter
  checkOptions('list', { status, sinceMs, untilMs, error, version, limit, attributes, newestFirst, before }, CHECKS)
  checkAttributes(host, attributes ?? {})
  let left = limit ?? Number.POSITIVE_INFINITY
  if (left === 0) return
  const isByTime = newestFirst === true || attributes !== undefined || before !== undefined || isCondition(status)
  const runs = isByTime ? byTime(host, filter) : read(host, { ...range, ...(status && { where: { status } }) })
  for await (const run of runs) {
    if (!matches(run, filter)) continue
    yield run
    if (--left === 0) return
  }
}

/** Counts the runs of a status or a condition by the keys of an index. */
export async function countRuns(
  { runs }: RunHost,
  phase: RunPhase,
  options: Omit<EntityListOptions, 'where'>,
): Promise<number> {
  const byPhase = (one: RunPhase): Promise<number> => runs.count({ ...options, where: { started: [one] } })
  if (isCondition(phase)) return byPhase(phase)
  const count = await runs.count({ ...options, where: { status: phase } })
  // Only the index of phases tells dead runs apart, but it may still lack the runs of 0.1.0.
  return phase === 'blocked' && count > 0 && (await byPhase('dead')) > 0 ? byPhase(phase) : count
}

function isCondition(phase: RunPhase | undefined): boolean {
  return phase === 'waiting' || phase === 'failing' || phase === 'dead'
}

function checkAttributes({ settings }: RunHost, attributes: object): void {
  const known = Object.keys(settings.attributes)
  for (const [name, value] of Object.entries(attributes)) {
    if (!known.includes(name))
      throw new InvalidOptionError(
        'list',
        'attributes',
        `among those of the workflow (${known.join(', ') || 'none'})`,
        name,
      )
    // An action on many runs must not select more than was meant.
    if (!['string', 'number', 'boolean'].includes(typeof value))
      throw new InvalidOptionError('list', name, 'a string, a number or a boolean', value)
    // No run has saved such a value, so an empty list could be wrong.
    if (String(value).length > MAX_ATTRIBUTE_LENGTH)
      throw new InvalidOptionError('list', name, `at most ${MAX_ATTRIBUTE_LENGTH} characters; use a hash of it`, value)
  }
}

function matches(run: RunInfo, filter: RunFilter): boolean {
  const { status, sinceMs = 0, untilMs = Number.POSITIVE_INFINITY, error, version, attributes = {}, before } = filter
  if (run.startedMs < sinceMs || run.startedMs >= untilMs) return false
  if (before !== undefined && !isNewer(before, run)) return false
  if (version !== undefined && run.version !== version) return false
  if (error !== undefined && run.error?.message.includes(error) !== true) return false
  if (Object.entries(attributes).some(([name, value]) => run.attributes?.[name] !== String(value))) return false
  if (status === 'dead') return run.isDead === true
  if (status === 'blocked' && run.isDead === true) return false
  if (status === 'waiting') return run.waitsFor !== undefined
  return status === 'failing' ? run.isFailing === true : status === undefined || run.status === status
}

async function* read({ runs }: RunHost, options: EntityListOptions): Runs {
  for await (const { key, state } of runs.list<RunState>(options)) {
    const run = state === undefined ? null : infoOf(key, state)
    if (run !== null) yield run
  }
}

/** A sorted index has no ranges of ids, so they are checked here. */
async function* byTime(host: RunHost, filter: RunFilter): Runs {
  const { status, sinceMs = 0, untilMs, before, attributes = {}, prefix = '', start = '', end, reverse } = filter
  if (reverse === true) throw new InvalidOptionError('list', 'reverse', 'left out of a listing by time', reverse)
  const lastMs = Math.min(untilMs ?? Number.MAX_VALUE, before?.startedMs ?? Number.MAX_VALUE, Number.MAX_VALUE)
  if (sinceMs > lastMs) return
  const times = { gte: sinceMs, lte: lastMs }
  const [attribute] = Object.entries(attributes)
  const phases = status === undefined ? PHASES : (PHASES_OF[status] ?? [status])
  const wheres =
    attribute === undefined
      ? phases.map((phase) => ({ started: [phase, times] }))
      : [{ [`by ${attribute[0]}`]: [String(attribute[1]), times] }]
  const { timeoutMs, signal } = filter
  const waiting = { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal !== undefined && { signal }) }
  for await (const run of merged(wheres.map((where) => read(host, { ...waiting, where, reverse: true }))))
    if (run.id.startsWith(prefix) && run.id >= start && (end === undefined || run.id < end)) yield run
}

/** Merges listings that are newest first. A run that has changed its phase meanwhile may be in two of them. */
async function* merged(listings: readonly Runs[]): Runs {
  const nextOf = async (listing: Runs): Promise<RunInfo | null> => (await listing.next()).value ?? null
  const heads = await Promise.all(listings.map(nextOf))
  for (let last: RunInfo | null = null; ;) {
    let at = -1
    for (const [i, head] of heads.entries()) if (head !== null && (at === -1 || isNewer(head, heads[at]!))) at = i
    if (at === -1) return
    if (heads[at]!.id !== last?.id) yield heads[at]!
    last = heads[at]!
    heads[at] = await nextOf(listings[at]!)
  }
}

function isNewer(a: Position, b: Position): boolean {
  return a.startedMs === b.startedMs ? a.id > b.id : a.startedMs > b.startedMs
}
