import { NewerFormatError } from '@troupe/core'

/** The key of a machine's {@link StateVersions}. It is a symbol, because the machines of users may have any named member. */
export const VERSIONS: unique symbol = /* @__PURE__ */ Symbol('troupe.stateVersions')

/** The part of a machine whose code changes between releases. The log decides which version applies to each operation. */
export interface StateVersions {
  /** The version of the code, which also knows all earlier ones. */
  readonly code: number
  /** The version of the state. A new machine has that of its code. It is set before a snapshot is restored. */
  current: number
  /** Converts the state to another version, and sets `current`. It changes nothing if it throws. */
  change(to: number): void
}

/** A log entry that changes the version. It is no array, so that a member of 0.4.0 fails at it instead of skipping it. */
export interface VersionChange {
  readonly from: number
  readonly to: number
}

/** The code of a member cannot read its snapshot, or cannot apply a change of the version. The member stops. */
export class StateVersionError extends NewerFormatError {
  constructor(needed: number, code: number) {
    super('the replicated state', needed, code)
    this.message = `its state needs version ${needed} of the code, but this node runs version ${code}`
  }
}

/** @param versions undefined for a machine without versions, which has version 1 @throws {StateVersionError} */
export function adoptVersion(versions: StateVersions | undefined, saved: number): void {
  const code = versions?.code ?? 1
  if (saved > code) throw new StateVersionError(saved, code)
  if (versions !== undefined) versions.current = saved
}

/**
 * Only the higher of the two versions has the conversion. Any other code could give another state.
 *
 * @returns the error of the conversion, which all members get alike @throws {StateVersionError}
 */
export function changeVersion(
  versions: StateVersions | undefined,
  { from, to }: VersionChange,
): { readonly result: null } | { readonly error: unknown } {
  if ((versions?.current ?? 1) !== from) return { result: null }
  if (versions?.code !== Math.max(from, to)) throw new StateVersionError(Math.max(from, to), versions?.code ?? 1)
  try {
    versions.change(to)
    return { result: null }
  } catch (error) {
    return { error }
  }
}
