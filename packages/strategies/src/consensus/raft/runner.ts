/*
 * A machine whose operations run once, on the leader. The log holds their effects, which all members apply.
 *
 * An effect depends on those before it. So the leader runs an operation only if all unapplied entries with effects are of its own runner,
 * and each effect that has entered the log is applied, whatever has become of its session.
 */
import type { VersionChange } from './state-version.ts'

/** The key of a machine's {@link Runner}. It is a symbol, because the machines of users may have any named member. */
export const RUNNER: unique symbol = /* @__PURE__ */ Symbol('troupe.runner')

/** A change to this version activates the runner. A member of 0.5.0, which could not apply effects, stops at it. */
export const ACTIVATION: number = 2 ** 31 - 1

export interface Runner {
  /** Until then, the log holds operations. It is part of the replicated state. */
  readonly isActive: boolean
  /** The content of the entry that activates it. Operations may have left the members with different states, which it can end. */
  activation(maxBytes: number): unknown
  activate(activation: unknown): void
  /** Runs an operation after the proposed effects, and leaves the state as it was. @returns the effect for the entry at `index` */
  run(operation: unknown, term: number, index: number): unknown
  /** The time until the machine has work of its own; Infinity without any. */
  readonly idleMs: number
  /** Like `run`, for that work. @returns undefined if none is due after the proposed effects */
  runDue(term: number, index: number, maxBytes: number): unknown
  /** The same for the conversion of a state to another version. @returns undefined if there is none */
  runConversion(change: VersionChange, term: number): unknown
  /** The latest effect has entered the log. */
  proposed(effect: unknown): void
  /** Whether this is the oldest proposed effect that is not applied. It may then be applied in place of its decoded entry. */
  isNext(effect: unknown): boolean
}
