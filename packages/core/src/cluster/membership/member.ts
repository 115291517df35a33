import type { Member, MemberInfo, MemberState } from '../../system/members.ts'

// Opinions on whether a member answers. Of one incarnation the higher one is the newer.
export const ALIVE = 0
export const SUSPECT = 1
export const UNREACHABLE = 2

// States of a record. They never go back.
export const JOINING = 0
export const UP = 1
export const LEAVING = 2
/** Decided to be down, but not all on this side have confirmed it. Users see it as `up` and unreachable. */
export const CONDEMNED = 3
export const DOWN = 4
export const REMOVED = 5

const SHOWN_STATES: readonly MemberState[] = ['joining', 'up', 'leaving', 'up', 'down', 'removed']

/** The state of a member, as nodes send it to each other. */
export interface MemberRecord {
  readonly info: MemberInfo
  /** {@link JOINING} to {@link REMOVED}. */
  readonly state: number
  /** The order in which it came up, or is to come up: a joining member with a number is nominated. 0 before. */
  readonly upNumber: number
  /** Only the member itself raises it, to contradict an opinion. */
  readonly incarnation: number
  /** {@link ALIVE}, {@link SUSPECT} or {@link UNREACHABLE}. */
  readonly opinion: number
}

/**
 * Merges what two nodes know about one member. Commutative, associative and idempotent: nodes that have seen the same records
 * hold the same result, in whatever order and however often the records came.
 */
export function merge(ours: MemberRecord, theirs: MemberRecord): MemberRecord {
  const state = Math.max(ours.state, theirs.state)
  const upNumber =
    ours.upNumber === 0 || theirs.upNumber === 0
      ? Math.max(ours.upNumber, theirs.upNumber)
      : Math.min(ours.upNumber, theirs.upNumber)
  const newer = compareOpinions(ours, theirs) >= 0 ? ours : theirs
  const { incarnation, opinion } = newer
  return { info: ours.info, state, upNumber, incarnation, opinion }
}

/** Above 0 when the opinion of `a` is the newer one, 0 when both are the same. That on a member that is down is final. */
function compareOpinions(a: MemberRecord, b: MemberRecord): number {
  const isOver = a.state >= DOWN
  if (isOver !== b.state >= DOWN) return isOver ? 1 : -1
  const byIncarnation = a.incarnation - b.incarnation
  const byOpinion = a.opinion - b.opinion
  return isOver ? byOpinion || byIncarnation : byIncarnation || byOpinion
}

export function isSameRecord(a: MemberRecord, b: MemberRecord): boolean {
  return a.state === b.state && a.upNumber === b.upNumber && compareOpinions(a, b) === 0
}

/** Whether it is about to come up. Other nodes may already see it as up. */
export function isNominated({ state, upNumber }: MemberRecord): boolean {
  return state === JOINING && upNumber > 0
}

/**
 * Whether it has ended by itself, and its vote still counts: see {@link Votes}. If a member is down, {@link UNREACHABLE} says
 * that the cluster continues without its vote.
 */
export function isVacant({ state, upNumber, opinion }: MemberRecord): boolean {
  return state >= DOWN && upNumber > 0 && opinion !== UNREACHABLE
}

/** Whether it counts for decisions, or is nominated to. */
export function isElector(record: MemberRecord): boolean {
  return (record.state >= UP && record.state < DOWN) || isNominated(record)
}

/** A record as users see it. */
export function memberOf({ info, state, upNumber, opinion }: MemberRecord): Member {
  const isOver = state >= DOWN
  // Field by field: in a cluster of a thousand, each node calls this for each member.
  return {
    uid: info.uid,
    name: info.name,
    address: info.address,
    roles: info.roles,
    appVersion: info.appVersion,
    state: SHOWN_STATES[state]!,
    upNumber: state === JOINING ? 0 : upNumber,
    reachable: state < CONDEMNED && opinion !== UNREACHABLE,
    suspected: !isOver && opinion === SUSPECT,
  }
}

/** Whether `a` came up before `b`. All nodes agree on this order. */
export function isOlder(
  a: { readonly upNumber: number; readonly uid: string },
  b: { readonly upNumber: number; readonly uid: string },
): boolean {
  return a.upNumber === b.upNumber ? a.uid < b.uid : a.upNumber < b.upNumber
}
