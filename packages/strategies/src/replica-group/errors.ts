import { TroupeError } from '@troupe/core'

/** The nodes of a replica group disagree, and an operator must decide. The request has had no effect. */
export class GroupConflictError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.GroupConflictError')
  override readonly name = 'GroupConflictError'
  readonly code = 'GROUP_CONFLICT'
}

/** An operation of `replicaGroups` cannot finish, because the group has no quorum or is too slow. */
export class GroupUnavailableError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.GroupUnavailableError')
  override readonly name = 'GroupUnavailableError'
  readonly code = 'GROUP_UNAVAILABLE'
}

/** The code of a replicated actor has used its state in a way that could not be saved. Its request has had no effect. */
export class InvalidStateError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.InvalidStateError')
  override readonly name = 'InvalidStateError'
  readonly code = 'INVALID_STATE'
}
