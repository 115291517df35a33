import { InvalidOptionError } from '@troupe/core'
import { is, type OptionCheck } from '@troupe/core/internal'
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

  mayFail(to: number): boolean {
    return this.#conversionTo(to) !== undefined || this.#state.relabel !== undefined
  }

  change(to: number): void {
    const from = this.current
    const convert = this.#conversionTo(to)
    if (convert === undefined) {
      this.current = to
      return void this.#state.relabel?.()
    }
    const converted = convert(copyOf(this.#state.read()), Math.min(from, to))
    if (converted === undefined || converted instanceof Promise) {
      const expected = 'a synchronous function that returns the converted state'
      throw new InvalidOptionError('replicaGroup', to > from ? 'migrate' : 'downgrade', expected, convert)
    }
    this.current = to
    this.#state.write(copyOf(converted))
  }

  #conversionTo(to: number): VersionOptions<unknown>['migrate'] {
    const { migrate, downgrade } = this.#state.options()
    return to > this.current ? migrate : downgrade
  }
}
