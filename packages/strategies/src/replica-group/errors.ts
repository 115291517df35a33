import { TroupeError } from '@troupe/core'
import { markReplied } from '@troupe/core/internal/kernel'

/** The nodes of a replica group disagree, and an operator must decide. The request has had no effect. */
export class GroupConflictError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.GroupConflictError')
  override readonly name = 'GroupConflictError'
  readonly code = 'GROUP_CONFLICT'
}

/** Too many disks of a replica group are full. The write has had no effect. */
export class GroupFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.GroupFullError')
  override readonly name = 'GroupFullError'
  readonly code = 'DISK_FULL'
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

/** An `Idempotency-Key`, or the `id` of an ask, has returned with another request. That request had no effect. */
export class KeyReusedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.KeyReusedError')
  override readonly name = 'KeyReusedError'
  readonly code = 'IDEMPOTENCY_KEY_REUSED'

  /** @param kind `ask` for the id that a handler derives for its ask */
  constructor(kind: 'Idempotency-Key' | 'id' | 'ask' = 'Idempotency-Key') {
    super(
      kind === 'ask'
        ? 'an earlier run of the asking handler has made this ask with another payload, and that ask has taken effect; ' +
            'compute the payload from the message alone, or pass an id'
        : `this ${kind} was already used for a different request; give each new request a new one`,
    )
    markReplied(this)
  }
}
