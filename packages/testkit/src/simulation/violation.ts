import type { HistoryEvent } from '../checkers/history.ts'

/** Name of the violation when virtual time does not advance. */
export const LIVELOCK = 'livelock'

/** A violated property of a run. */
export interface Violation {
  /**
   * `safety`: something wrong happened. `liveness`: something right did not happen after all faults were healed.
   * `crash`: an error was not caught. `nondeterminism`: the run used a result that does not depend on the seed.
   */
  readonly kind: 'safety' | 'liveness' | 'crash' | 'nondeterminism'
  /**
   * Its class, such as the name of a checker. A shrinker keeps runs that show a violation of the same kind and name.
   */
  readonly name: string
  /** Description of the violation. */
  readonly message: string
  /** Virtual time at which it was found, in ms. */
  readonly atMs: number
  /** The node that caused it, if it was one. */
  readonly node?: string
  /** For a livelock that a time limit has ended: that limit. A replay uses it too. */
  readonly turnLimitMs?: number
  /** The smallest inconsistent part of the history, for violations found by a checker or an invariant. */
  readonly conflict?: readonly HistoryEvent[]
}
