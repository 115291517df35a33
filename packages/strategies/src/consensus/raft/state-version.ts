import { NewerFormatError, toError } from '@troupe/core/internal/kernel'

/** The key of a machine's {@link StateVersions}. It is a symbol, because the machines of users may have any named member. */
export const VERSIONS: unique symbol = /* @__PURE__ */ Symbol('troupe.stateVersions')

/** The part of a machine whose code changes between releases. The log decides which version applies to each operation. */
export interface StateVersions {
  /** The version of the code, which also knows all earlier ones. */
  readonly code: number
  /** The version of the state. A new machine has that of its code. It is set before a snapshot is restored. */
  current: number
  /** Whether `change` runs code of the user, which may throw. */
  mayFail(to: number): boolean
  /** Converts the state to another version, and sets `current`. The machine is unusable if it throws. @param isConverted whether only `current` is left to set */
  change(to: number, isConverted?: boolean): void
}

/** A log entry that changes the version. It is no array, unlike the other commands. */
export interface VersionChange {
  readonly from: number
  readonly to: number
  /** The conversion or the activation, if the machine's runner has made it. */
  readonly effect?: unknown
}

/** The code of a member cannot read its snapshot, or cannot apply a change of the version. The member stops. */
export class StateVersionError extends NewerFormatError {
  constructor(needed: number, code: number) {
    super('the replicated state', needed, code)
    this.message = `its state needs version ${needed} of the code, but this node runs version ${code}`
  }
}

/** The code of a member has failed at a change of the version. The member stops. */
export class ConversionError extends StateVersionError {
  constructor({ from, to }: VersionChange, cause: unknown) {
    super(to, from)
    this.message = `its code cannot convert the state from version ${from} to ${to} (${toError(cause).message})`
    this.cause = cause
  }
}

/** @param versions undefined for a machine without versions, which has version 1 @throws {StateVersionError} */
export function adoptVersion(versions: StateVersions | undefined, saved: number): void {
  const code = versions?.code ?? 1
  if (saved > code) throw new StateVersionError(saved, code)
  if (versions !== undefined) versions.current = saved
}

/**
 * Only the higher of the two versions has the conversion. Any other code could give another state. A member whose conversion fails
 * must not continue with the old version, because a member with fixed code would apply the later writes under the new one.
 *
 * @param apply applies an effect
 * @throws {StateVersionError | ConversionError}
 */
export function changeVersion(
  versions: StateVersions | undefined,
  change: VersionChange,
  apply: (effect: unknown) => void,
): void {
  const { from, to, effect } = change
  if ((versions?.current ?? 1) !== from) return
  if (versions?.code !== Math.max(from, to)) throw new StateVersionError(Math.max(from, to), versions?.code ?? 1)
  try {
    if (effect !== undefined) apply(effect)
    versions.change(to, effect !== undefined)
  } catch (error) {
    throw new ConversionError(change, error)
  }
}
