/** Describes a node. The node sends it when it joins, and does not change it during its run. */
export interface MemberInfo {
  /** Identifies this run: a restarted node is another member. */
  readonly uid: string
  readonly name: string
  /** The address at which it listens. */
  readonly address: string
  /** Its tasks, in your words. */
  readonly roles: readonly string[]
  /** The release of your program that runs there. */
  readonly appVersion: string
}

/**
 * The states of a member, in order. A member may skip some and never goes back: after `down` the node joins as another
 * member.
 *
 * - `joining`: known, and not counted yet
 * - `up`: counted
 * - `leaving`: about to stop in order
 * - `down`: over for good
 * - `removed`: down, and forgotten except for its uid
 */
export type MemberState = 'joining' | 'up' | 'leaving' | 'down' | 'removed'

/** A member as one node sees it. */
export interface Member extends MemberInfo {
  readonly state: MemberState
  /** The order in which members came up, from 1; 0 before. Two may share a number: then the lower uid is the older. */
  readonly upNumber: number
  /**
   * False once it was suspected for too long. It may become reachable again. With a member table: false while this node has no
   * connection to it, and for this node itself while its lease has run out.
   */
  readonly reachable: boolean
  /** A probe of it has failed, and it has not answered since. */
  readonly suspected: boolean
}

/** A change of a member, as a system event. Events about the node itself are included. */
export type MemberEvent = {
  readonly type: MemberEventType
  /** The member after the change. */
  readonly member: Member
}

/**
 * - `member-joined`: heard of for the first time
 * - `member-up`: counted from now on
 * - `member-leaving`: about to stop in order
 * - `member-suspected`: a probe of it has failed
 * - `member-unreachable`: it was suspected for too long, and may still come back
 * - `member-reachable`: it has answered, after it was suspected or unreachable
 * - `member-down`: over for good; its watchers have been told, and this run of it is refused from now on
 * - `member-removed`: forgotten
 */
export type MemberEventType =
  | 'member-joined'
  | 'member-up'
  | 'member-leaving'
  | 'member-suspected'
  | 'member-unreachable'
  | 'member-reachable'
  | 'member-down'
  | 'member-removed'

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
