import { checkOptions, is } from '@troupe/core/internal/kernel'
import { asWritten } from '../../json.ts'
import { canonical } from '../canonical.ts'
import type { Action } from '../history.ts'
import { HistoryError } from '../history-error.ts'
import type { Model } from '../model.ts'

/** Owner of the lock, null when it is free, and the largest fencing token issued. */
export interface LockState {
  readonly owner: string | null
  readonly fence: number | bigint
}

/**
 * A non-reentrant lock. `acquire` succeeds when it is free, and `release` only for its owner. The owner is the value of
 * the invoke, or without one the process. Both may be refused: by a `fail` without an error, or an `ok` with the value
 * false.
 *
 * @param options.fencing whether a successful `acquire` returns a number that must be larger than all before it.
 *   Default false
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function lockModel(options: { readonly fencing?: boolean } = {}): Model<LockState> {
  checkOptions('lockModel', options, { fencing: is.boolean })
  const fencing = options.fencing === true
  return {
    name: 'lock',
    initial: { owner: null, fence: Number.NEGATIVE_INFINITY },
    identify: ({ owner, fence }) => `${fence} ${owner}`,
    isRead: () => false,
    canRefuse: () => true,
    perProcess: true,
    step(state, action) {
      const owner = canonical(action.input ?? action.process)
      const possible = operationOf(action) === 'acquire' ? state.owner === null : state.owner === owner
      if (action.outcome === 'refused') return possible ? null : { state }
      if (!possible) return null
      if (action.f === 'release') return { state: { owner: null, fence: state.fence } }
      // An unseen token is smaller than any seen later, so keeping the largest seen one excludes nothing.
      if (!fencing || action.outcome === 'unknown') return { state: { owner, fence: state.fence } }
      const fence = token(action.output)
      return fence > state.fence ? { state: { owner, fence } } : null
    },
  }
}

function operationOf({ f }: Action): 'acquire' | 'release' {
  if (f === 'acquire' || f === 'release') return f
  throw new HistoryError(`a lock supports acquire and release, not ${f}`)
}

function token(output: unknown): number | bigint {
  if (typeof output === 'number' || typeof output === 'bigint') return asWritten(output)
  throw new HistoryError(`with fencing, a successful acquire must return a number, not ${typeof output}`)
}
