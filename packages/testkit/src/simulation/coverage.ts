import { type HistoryEvent, isNote } from '../checkers/history.ts'

/** How much a run has exercised the cluster. Without activity, the absence of violations means nothing. */
export interface Coverage {
  /** Number of client operations that succeeded. */
  readonly ok: number
  /** Number of operations that certainly had no effect, including reads without an answer. */
  readonly fail: number
  /** Number of operations of unknown outcome, including those in progress at the end. */
  readonly info: number
  /**
   * Number of runs in which clients tried and got no answer: none of their operations succeeded, or they recorded none
   * and each call of `client` rejected. Operations of `settle` count only if clients recorded none.
   */
  readonly unanswered: number
  /** Number of notes of programs, which checkers may use. */
  readonly notes: number
  /** Error of the first operation that had one; null if there is none. */
  readonly error: string | null
  /** Message of the first checker whose verdict was `unknown`; null if there is none. */
  readonly undecided: string | null
  /** Whether two nodes of the cluster, not counting clients, were ever connected. */
  readonly isLinked: boolean
}

/** Coverage of zero runs. */
export const NO_COVERAGE: Coverage = {
  ok: 0,
  fail: 0,
  info: 0,
  unanswered: 0,
  notes: 0,
  error: null,
  undecided: null,
  isLinked: false,
}

/** Counts the events of a history, and adds the other fields. An error in the history takes precedence. */
export function coverageOf(
  history: readonly HistoryEvent[],
  rest: Pick<Coverage, 'unanswered' | 'error' | 'undecided' | 'isLinked'>,
): Coverage {
  const counts = { invoke: 0, ok: 0, fail: 0, info: 0 }
  let notes = 0
  for (const event of history) {
    if (isNote(event)) notes++
    else counts[event.type]++
  }
  const { invoke, ok, fail } = counts
  const error = history.find((event) => event.error !== undefined)?.error
  return { ok, fail, info: invoke - ok - fail, notes, ...rest, error: error === undefined ? rest.error : String(error) }
}

/** Adds up the coverage of two runs. */
export function joined(a: Coverage, b: Coverage): Coverage {
  return {
    ok: a.ok + b.ok,
    fail: a.fail + b.fail,
    info: a.info + b.info,
    unanswered: a.unanswered + b.unanswered,
    notes: a.notes + b.notes,
    error: a.error ?? b.error,
    undecided: a.undecided ?? b.undecided,
    isLinked: a.isLinked || b.isLinked,
  }
}
