import type { Action } from './history.ts'

/**
 * Sequential specification of an object: a deterministic state machine over values. `step` must depend only on the `f`,
 * `input`, `output` and `outcome` of an operation, as its result is cached for equal ones.
 *
 * ```ts
 * const flag: Model<boolean> = {
 *   name: 'flag',
 *   initial: false,
 *   step: (state, { f, output }) => (f === 'raise' ? { state: true } : output === state ? { state } : null),
 *   identify: String,
 *   isRead: (f) => f === 'look',
 * }
 * ```
 */
export interface Model<S> {
  /** Used in messages, such as `register`. */
  readonly name: string
  readonly initial: S
  /**
   * Returns the state after an operation, or null if the operation cannot have this outcome in this state.
   *
   * An operation of unknown outcome is possible if any answer is, and has the same effect. A refused operation
   * (`canRefuse`) does not change the state.
   *
   * @throws {HistoryError} when the object has no such operation
   */
  step(state: S, action: Action): { readonly state: S } | null
  /** Returns equal texts for equal states, and different texts for different ones. */
  identify(state: S): string
  /** Whether an operation never changes the state. Without an answer it carries no information, and is dropped. */
  isRead(f: string): boolean
  /**
   * Whether the object may refuse the operation, such as a cas whose comparison fails. Then a `fail` without an
   * `error`, and an `ok` with the value false, count as `refused`. Default: never.
   */
  canRefuse?(f: string): boolean
  /** Whether `step` also depends on `process`. Default false. */
  readonly perProcess?: boolean
}
