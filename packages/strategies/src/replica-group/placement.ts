import type { MemberChange } from '../consensus/raft/core/configuration.ts'
import type { Settings } from './options.ts'
import { bestFirst, type Candidate, type Gain, gainOf, worstOf } from './spread.ts'
import type { Drain, Report, ViewMember } from './view.ts'

/** A replica, as its primary sees it. */
export interface Placed extends Candidate, Pick<ViewMember, 'isVoter' | 'state'> {
  /** `absent`: unreachable or stalled for so long that a spare replaces it. `ended`: it cannot return. */
  readonly loss: 'none' | 'absent' | 'ended'
  readonly stop: Report['stop']
  readonly drain: Drain['mode'] | null
}

export type PlacementStep = MemberChange | { readonly id: string; readonly to: 'primary' }

/**
 * Returns the next step towards `copies` current voters on nodes that are neither stopping nor drained; null if there is nothing to do. A replica that
 * may still be useful is removed only after its replacement has caught up.
 *
 * @param others the other replicas, the best successor of the primary first
 * @param spares the new replicas that nodes offer
 */
export function placementStep(
  primary: Placed,
  others: readonly Placed[],
  spares: readonly Candidate[],
  { terms, majority }: Settings,
): PlacementStep | null {
  const backups = others.filter(({ isVoter }) => isVoter)
  const learners = others.filter(({ isVoter }) => !isVoter)
  const kept = [primary, ...backups].filter(stays)
  const arriving = learners.filter(stays)

  // A drained replica can still succeed a primary that stops.
  const heirs = primary.stop === 'none' ? kept : [...kept, ...backups.filter(isRunning)]
  const heir = heirs.find(isCurrent)
  if (!stays(primary) && heir !== undefined) return { id: heir.id, to: 'primary' }

  const ended = others.find(({ loss, drain, isVoter }) => loss === 'ended' || (drain !== null && !isVoter))
  if (ended !== undefined) return { id: ended.id, to: 'removed' }

  // A voter beyond `copies` has been replaced. It would raise the quorum, and be missing from it.
  const replaced = backups.find(({ loss }) => loss === 'absent') ?? backups.find((one) => !stays(one))
  if (backups.length >= terms.copies && replaced !== undefined) return { id: replaced.id, to: 'removed' }

  const caughtUp = arriving.find(isCurrent)
  if (kept.length < terms.copies && caughtUp !== undefined) return { id: caughtUp.id, to: 'voter' }

  const [spare] = bestFirst(spares, [...kept, ...arriving])
  if (kept.length + arriving.length < terms.copies && spare !== undefined) return { id: spare.id, to: 'learner' }

  if (kept.filter(isCurrent).length >= terms.copies) return trimmingStep(primary, others, kept, terms.copies)

  const forced = backups.find(({ drain }) => drain === 'forced')
  if (forced !== undefined && arriving.length === 0) return { id: forced.id, to: 'removed' }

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

/** The next step of a group with enough current voters. It finishes a move, and removes all other replicas. */
function trimmingStep(
  primary: Placed,
  others: readonly Placed[],
  kept: readonly Placed[],
  copies: number,
): PlacementStep | null {
  const isBetter = (one: Placed): boolean => !one.isVoter && stays(one) && gainOf(one, kept) !== null
  const moved = kept.length === copies ? others.find(isBetter) : undefined
  const surplus = others.find((one) => one !== moved && (!kept.includes(one) || !isCurrent(one)))
  if (surplus !== undefined) return { id: surplus.id, to: 'removed' }
  if (moved !== undefined) return isCurrent(moved) ? { id: moved.id, to: 'voter' } : null
  if (kept.length === copies) return null
  const worst = worstOf(kept)
  return worst === primary ? { id: kept[1]!.id, to: 'primary' } : { id: worst.id, to: 'removed' }
}

/** Chooses a spare that would spread a complete and healthy group better. Once that is a learner, `placementStep` finishes the move. */
export function nextMove(
  replicas: readonly Placed[],
  spares: readonly Candidate[],
  { terms }: Settings,
): { readonly id: string; readonly gain: Gain } | null {
  const isSettled = replicas.every((one) => one.isVoter && stays(one) && isCurrent(one))
  if (!isSettled || replicas.length !== terms.copies) return null
  const ranked = bestFirst(spares, replicas)
  for (const gain of ['risk', 'load'] as const) {
    const spare = ranked.find((one) => gainOf(one, replicas) === gain)
    if (spare !== undefined) return { id: spare.id, gain }
  }
  return null
}

function stays(one: Placed): boolean {
  return isRunning(one) && one.drain === null
}

function isRunning({ loss, stop }: Placed): boolean {
  return loss === 'none' && stop === 'none'
}

function isCurrent({ state }: Placed): boolean {
  return state === 'current'
}
