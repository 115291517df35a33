import { HistoryError } from './history-error.ts'

/**
 * An event of a history, as in Jepsen. A process invokes one operation at a time, and completes it with `ok` (done),
 * `fail` (certainly not done) or `info` (unknown). An invoke without an end counts as `info`.
 *
 * The order in the list is the order in time: an operation whose end comes before the invoke of another precedes it.
 */
export interface HistoryEvent {
  readonly process: number | string
  readonly type: 'invoke' | 'ok' | 'fail' | 'info'
  /** Operation, such as `read`, `write` or `cas`. */
  readonly f: string
  /** Different keys are checked separately. Default: one key for all. */
  readonly key?: string
  /** Input at `invoke`, output at `ok`. */
  readonly value?: unknown
  /**
   * Reason of a `fail` or `info`. A `fail` without one is a regular answer: the object refused (`Model.canRefuse`). Set `error` if
   * the request was never sent.
   */
  readonly error?: string
  /** Time in ms since the start of the run; virtual time in a simulation. Used only for display and messages. */
  readonly at?: number
}

/** The part of an operation that a model sees. */
export interface Action {
  readonly process: number | string
  readonly f: string
  readonly input: unknown
  /** Output; undefined unless `outcome` is `ok`. */
  readonly output: unknown
  /** `refused`: it ended in a `fail` without an `error`. `unknown`: it may take effect at any later time, or never. */
  readonly outcome: 'ok' | 'refused' | 'unknown'
}

/** An operation with its position in the history. */
export interface Operation extends Action {
  readonly key: string
  /** Index of the invoke in the history. */
  readonly calledAt: number
  /** Index of the end; infinite for an unknown outcome. */
  readonly returnedAt: number
}

/**
 * Whether an event is a note of a node and not part of an operation. Notes have a process `NODE:notes`, and serve
 * checkers that know them.
 */
export function isNote({ process }: Pick<HistoryEvent, 'process'>): boolean {
  return typeof process === 'string' && process.endsWith(':notes')
}

/**
 * Joins each invoke with its end, in the order of the invokes. Leaves out notes, and operations that failed with an
 * `error`, as they did not happen.
 *
 * @throws {HistoryError} when a process invokes while it is busy, or ends an operation that it has not invoked
 */
export function operations(history: readonly HistoryEvent[]): Operation[] {
  const open = new Map<number | string, number>()
  const found: Operation[] = []
  const join = (calledAt: number, outcome: Action['outcome'], returnedAt: number, output?: unknown): void => {
    const { process, f, key = '', value: input } = history[calledAt]!
    found.push({ process, f, key, input, output, outcome, calledAt, returnedAt })
  }
  history.forEach(({ process, type, f, value, error }, at) => {
    if (isNote({ process })) return
    const calledAt = open.get(process)
    if (type === 'invoke') {
      if (calledAt !== undefined)
        throw new HistoryError(
          `event ${at}: process ${process} invokes an operation while the one from event ${calledAt} is pending`,
        )
      open.set(process, at)
      return
    }
    if (calledAt === undefined)
      throw new HistoryError(`event ${at}: process ${process} completes an operation that it has not invoked`)
    if (history[calledAt]!.f !== f)
      throw new HistoryError(
        `event ${at}: process ${process} completes ${f}, but its pending operation is ${history[calledAt]!.f}`,
      )
    open.delete(process)
    if (type === 'ok') join(calledAt, 'ok', at, value)
    if (type === 'fail' && error === undefined) join(calledAt, 'refused', at)
    if (type === 'info') join(calledAt, 'unknown', Number.POSITIVE_INFINITY)
  })
  for (const calledAt of open.values()) join(calledAt, 'unknown', Number.POSITIVE_INFINITY)
  return found.sort((a, b) => a.calledAt - b.calledAt)
}

/** Groups operations by key, in their order. */
export function byKey(all: readonly Operation[]): Map<string, Operation[]> {
  const found = new Map<string, Operation[]>()
  for (const operation of all) {
    const same = found.get(operation.key)
    if (same === undefined) found.set(operation.key, [operation])
    else same.push(operation)
  }
  return found
}

/** Returns ` on key "a"` for a message, or nothing for operations without a key. */
export function onKey(key: string): string {
  return key === '' ? '' : ` on key ${JSON.stringify(key)}`
}

/** Returns the events of some operations, in the order of the history. */
export function eventsOf(history: readonly HistoryEvent[], some: readonly Operation[]): HistoryEvent[] {
  const calls = new Set(some.map(({ calledAt }) => calledAt))
  const open = new Set<number | string>()
  return history.filter(({ process, type }, at) => {
    if (type !== 'invoke') return open.delete(process)
    if (calls.has(at)) open.add(process)
    return calls.has(at)
  })
}
