import type { MemberChange } from '../consensus/raft/core/configuration.ts'
import type { Settings } from './options.ts'
import type { Report, ViewMember } from './view.ts'

/** A replica, as its primary sees it. */
export interface Placed extends ViewMember {
  /** `absent`: unreachable or stalled for so long that a spare replaces it. `ended`: it cannot return. */
  readonly loss: 'none' | 'absent' | 'ended'
  readonly stop: Report['stop']
}

export type PlacementStep = MemberChange | { readonly id: string; readonly to: 'primary' }

/**
 * Returns the next step towards `copies` current voters on nodes that are not stopping; null if there is nothing to do. A replica that
 * may still be useful is removed only after its replacement has caught up.
 *
 * @param others the other replicas, the best successor of the primary first
 * @param spare the id of a new replica that a node offers
 */
export function placementStep(
  primary: Placed,
  others: readonly Placed[],
  spare: string | undefined,
  { terms, majority }: Settings,
): PlacementStep | null {
  const backups = others.filter(({ isVoter }) => isVoter)
  const learners = others.filter(({ isVoter }) => !isVoter)
  const kept = [primary, ...backups].filter(stays)
  const arriving = learners.filter(stays)

  const heir = kept.find(isCurrent)
  if (primary.stop !== 'none' && heir !== undefined) return { id: heir.id, to: 'primary' }

  const ended = others.find(({ loss }) => loss === 'ended')
  if (ended !== undefined) return { id: ended.id, to: 'removed' }

  // A voter beyond `copies` has been replaced. It would raise the quorum, and be missing from it.
  const replaced = backups.find(({ loss }) => loss === 'absent') ?? backups.find((one) => !stays(one))
  if (backups.length >= terms.copies && replaced !== undefined) return { id: replaced.id, to: 'removed' }

  const caughtUp = arriving.find(isCurrent)
  if (kept.length < terms.copies && caughtUp !== undefined) return { id: caughtUp.id, to: 'voter' }

  if (kept.length + arriving.length < terms.copies && spare !== undefined) return { id: spare, to: 'learner' }

  if (kept.filter(isCurrent).length >= terms.copies) {
    const surplus = others.find((one) => !kept.includes(one) || !isCurrent(one)) ?? kept[terms.copies]
    return surplus === undefined ? null : { id: surplus.id, to: 'removed' }
  }

  // A replica on a disk may return, so it stays a voter unless its replacement is under way.
  const mayLeave = ({ stop, isDurable, isVoter }: Placed): boolean => {
    if (isDurable) return stop === 'overdue' && arriving.length > 0 && backups.length >= majority
    return stop === 'overdue' || (stop === 'waiting' && (!isVoter || arriving.length === 0))
  }
  const leaving = others.find(mayLeave)
  if (leaving === undefined) return null
  // The voters that remain must have a quorum among themselves.
  const silent = backups.find((one) => one !== leaving && one.state === 'unreachable')
  return leaving.isVoter && silent !== undefined ? { id: silent.id, to: 'learner' } : { id: leaving.id, to: 'removed' }
}

function stays({ loss, stop }: Placed): boolean {
  return loss === 'none' && stop === 'none'
}

function isCurrent({ state }: Placed): boolean {
  return state === 'current'
}
