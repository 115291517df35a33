import { InvalidOptionError } from '@troupe/core'
import { is, type OptionCheck } from '@troupe/core/internal/kernel'
import type { StateVersions, VersionChange } from '../../consensus/raft/state-version.ts'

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
  /** The version has changed. */
  relabel?(): void
  /** Replaces the state by the result of `convert`, which must get a copy. */
  convert(convert: (state: unknown) => unknown): void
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
    return this.conversionOf({ from: this.current, to }) !== undefined || this.#state.relabel !== undefined
  }

  change(to: number, isConverted = false): void {
    const convert = isConverted ? undefined : this.conversionOf({ from: this.current, to })
    if (convert === undefined) this.current = to
    else
      this.#state.convert((state) => {
        const converted = convert(state)
        this.current = to
        return converted
      })
    this.#state.relabel?.()
  }

  /** @returns undefined if the state is used unchanged */
  conversionOf({ from, to }: VersionChange): ((state: unknown) => unknown) | undefined {
    const option = to > from ? 'migrate' : 'downgrade'
    const convert = this.#state.options()[option]
    if (convert === undefined) return undefined
    return (state) => {
      const converted = convert(state, Math.min(from, to))
      if (converted !== undefined && !(converted instanceof Promise)) return converted
      throw new InvalidOptionError(
        'replicaGroup',
        option,
        'a synchronous function that returns the converted state',
        convert,
      )
    }
  }
}
