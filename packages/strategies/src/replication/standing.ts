import { comparePositions, type Position } from './replication-log.ts'

/** The facts about a group that `appoint` and the primary pass on to the replicas. */
export interface Group {
  /** Identifies the group's history: the id of its first primary. Null if a replica of 0.2.0 has passed the history on. */
  readonly origin: string | null
  /** The number of replicas, reachable or not. */
  readonly size: number
  /** A log that ends before this position may lack acknowledged writes. */
  readonly floor: Position
}

/** A replica's membership in its group. A replica starts without one, so a restart shows in the next appointment. */
export interface Standing extends Group {
  /** The last epoch in which the replica was the primary or a backup. A fence alone does not change it. */
  readonly epoch: number
  readonly hasLed: boolean
}

/**
 * Returns the standing of a replica that joins an epoch as a backup.
 *
 * A newcomer may have acknowledged any write before a restart, so its floor is the end of the primary's log. No floor stays above
 * that end, because the appointment has given up all later entries.
 *
 * @param end the last position of the primary
 */
export function joined(before: Standing | null, epoch: number, group: Group, end: Position): Standing {
  const isMember = before !== null && isSameHistory(before, group)
  const own = isMember ? earlier(before.floor, end) : end
  return { ...group, floor: later(own, earlier(group.floor, end)), epoch, hasLed: false }
}

/** An unknown origin matches any other. */
export function isSameHistory(a: Group | undefined, b: Group | undefined): boolean {
  return !a?.origin || !b?.origin || a.origin === b.origin
}

function earlier(a: Position, b: Position): Position {
  return comparePositions(a, b) <= 0 ? a : b
}

function later(a: Position, b: Position): Position {
  return comparePositions(a, b) >= 0 ? a : b
}
