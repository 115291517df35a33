import { InvalidOptionError, is, type OptionCheck } from '@troupe/core'
import type { StateVersions } from '../../consensus/raft/state-version.ts'
import { copyOf } from './program.ts'

/** Lets the code of a group change under traffic. `S` is the state of an actor, or the snapshot of a state machine. */
export interface VersionOptions<S> {
  /**
   * The version of this code: an increasing integer. The group's version rises to it when all nodes have this code. Until then, handlers
   * must keep the earlier behaviour. Default 1.
   */
  readonly version?: number
  /** Converts an older state to this version, when the group's version rises. Default: the state is used unchanged. */
  readonly migrate?: (saved: unknown, version: number) => S
  /** Converts the state to the `version` of a node with older code, which allows a rollback. Default: such a node is refused. */
  readonly downgrade?: (state: S, version: number) => unknown
}

export const VERSION_CHECKS: Readonly<Record<keyof VersionOptions<unknown>, OptionCheck>> = {
  version: is.integer(1),
  migrate: is.function,
  downgrade: is.function,
}

/** The state of a machine. */
interface Convertible {
  options(): VersionOptions<unknown>
  /** The version has changed, but not the state. */
  relabel?(): void
  read(): unknown
  write(state: unknown): void
}

/** The versions of one machine. */
export class Versions implements StateVersions {
  readonly code: number
  current: number
  readonly #state: Convertible

  constructor(state: Convertible) {
    this.code = state.options().version ?? 1
    this.current = this.code
    this.#state = state
  }

  change(to: number): void {
    const from = this.current
    const { migrate, downgrade } = this.#state.options()
    const convert = to > from ? migrate : downgrade
    if (convert === undefined) {
      this.current = to
      return void this.#state.relabel?.()
    }
    const before = copyOf(this.#state.read())
    const after = convert(copyOf(before), Math.min(from, to))
    if (after === undefined || after instanceof Promise) {
      const expected = 'a synchronous function that returns the converted state'
      throw new InvalidOptionError('replicaGroup', to > from ? 'migrate' : 'downgrade', expected, convert)
    }
    try {
      this.current = to
      this.#state.write(copyOf(after))
    } catch (error) {
      this.current = from
      this.#state.write(before)
      throw error
    }
  }
}
