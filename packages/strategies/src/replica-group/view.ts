/*
 * The facts that the nodes of a replica group exchange, and the rules by which all of them choose the same view.
 *
 * A history is one Raft group. Its primary publishes the committed members as a view, and each node starts or drops its replica
 * accordingly. A replica's id is never used again, so a restart without data cannot break the promises of Raft. A history that can
 * elect no primary any more is continued by a new one: see bootstrap.ts.
 */
import type { Protocol } from '@troupe/core'
import type { EntryId } from '../consensus/raft/core/raft-log.ts'
import { type AnyGroup, raftGroup } from '../consensus/raft/group.ts'

/** The options on which the nodes of a group must agree. */
export interface Terms {
  readonly strategy: string
  readonly copies: number
  /** The number of backups that must have a write while all replicas run. */
  readonly acks: number
}

export interface ReplicaId {
  readonly id: string
  readonly node: string
  readonly address: string
  readonly isDurable: boolean
  /** Absent if its node has named none. */
  readonly zone?: string
}

export interface ViewMember extends ReplicaId {
  readonly isVoter: boolean
  readonly state: 'current' | 'catching-up' | 'unreachable'
}

interface ViewId {
  /** The id of the history's first replica. */
  readonly history: string
  /** The Raft term of the primary. */
  readonly term: number
  readonly version: number
}

/** The last view of an earlier history. */
export interface Ancestor extends ViewId {
  /** False if the group has started empty since. */
  readonly isContinued: boolean
}

/** An operator's order that a node is to have no replica. */
export interface Drain {
  readonly node: string
  /**
   * - `drained`: lasts until it is reverted. The replica stays until a spare has replaced it.
   * - `removed`: the same, but it lasts only while the node is connected or has a replica.
   * - `forced`: like `removed`, but the replica needs no replacement.
   */
  readonly mode: 'drained' | 'removed' | 'forced'
}

/** An operator's statement that replicas never return. Any later view voids it. */
export interface GivenUp {
  readonly view: ViewId
  readonly ids: readonly string[]
}

export interface View extends ViewId {
  /**
   * - `forming`: takes no requests, because it has never had a majority of its replicas.
   * - `serving`: has had a majority.
   * - `recovering`: its replicas stop, so that the most advanced one can continue it.
   */
  readonly phase: 'forming' | 'serving' | 'recovering'
  /** The last entry that the primary had applied when it published this view. */
  readonly index: number
  readonly terms: Terms
  readonly members: readonly ViewMember[]
  readonly hasWrites: boolean
  readonly ancestors: readonly Ancestor[]
  /** The version of the user's state, and whether the primary can lower it. Absent while that is 1. */
  readonly state?: { readonly version: number; readonly canDowngrade: boolean }
  /** Set once the log of a replicated actor holds changes instead of calls. */
  readonly logsChanges?: true
  /** Absent until an operator drains a node. */
  readonly drained?: readonly Drain[]
}

export type ReplicaState =
  | { readonly phase: 'loading' | 'spare' | 'catching-up' | 'backup' | 'primary' }
  /** It has stopped for the recovery of the reported view. */
  | { readonly phase: 'frozen'; readonly last: EntryId }
  /** `hasDiverged`: its storage is intact, but has another state than the group. */
  | { readonly phase: 'failed'; readonly hasDiverged: boolean }

/**
 * Why the store of a node keeps requests from a history: see listing.ts.
 *
 * - `deleted`: an operator has deleted it while its replicas did not run.
 * - `held`: it is empty, and the cluster may have to restore a backup.
 * - `lost`: it is empty, although the group has had writes.
 * - `unread`: it is empty, and the node has not read the list yet.
 */
export type Obstacle = 'deleted' | 'held' | 'lost' | 'unread'

/** The state of one node. A spare reports the id that its next replica will have. */
export interface Report extends ReplicaId {
  readonly view: View | null
  readonly terms: Terms
  readonly replica: ReplicaState
  /** Whether its replica has writes of the history of `view`. */
  readonly hasWrites: boolean
  /** Whether it may be given a replica, or keep one. */
  readonly isEligible: boolean
  /** `waiting`: it stops, or is to hold no replica. `overdue`: its stop can wait no longer for a replacement. */
  readonly stop: 'none' | 'waiting' | 'overdue'
  /** The number of its replicas of other groups. */
  readonly load: number
  /** The version of the user's code. */
  readonly codeVersion: number
  /** Set while its log has no room. */
  readonly isFull?: true
  /** Absent on 0.5.0. */
  readonly readsChanges?: true
  readonly givenUp?: GivenUp
  readonly obstacle?: Obstacle
}

/** The term of an ancestor that a restore or a deletion has ended. It is later than that of any view which an offline node may have. */
export const FINAL_TERM: number = 2 ** 31 - 1

export function protocolOf(name: string, history: string): Protocol<AnyGroup> {
  return raftGroup(`${name}/${history}`)
}

export function idOf({ id, node, address, isDurable, zone }: ReplicaId): ReplicaId {
  return { id, node, address, isDurable, ...(zone !== undefined && { zone }) }
}

/** `copies` may differ, so that a rolling update can change it. */
export function areCompatible(a: Terms, b: Terms): boolean {
  return a.strategy === b.strategy && (a.copies !== b.copies || a.acks === b.acks)
}

/**
 * Chooses the view that a node follows. A history without writes gives way to any with writes. Two with writes both stay.
 *
 * @param reports those of all reachable nodes, beginning with its own
 */
export function chooseView(reports: readonly Report[]): View | null {
  const views = currentViews(reports)
  const own = views.find(({ history }) => history === reports[0]!.view?.history)
  if (own !== undefined && isHeld(own, reports)) return own
  const weightOf = (view: View): number => {
    if (isHeld(view, reports)) return 3
    if (view.hasWrites) return 2
    return view.phase === 'forming' ? 0 : 1
  }
  const laterFirst = (a: View, b: View): number =>
    b.ancestors.length - a.ancestors.length || (a.history < b.history ? -1 : 1)
  return views.sort((a, b) => weightOf(b) - weightOf(a) || laterFirst(a, b))[0] ?? null
}

/** The histories of which a reachable node has writes. More than one is a conflict. */
export function heldViews(reports: readonly Report[]): readonly View[] {
  return currentViews(reports).filter((view) => isHeld(view, reports))
}

/** The latest view of each history that has no successor. */
function currentViews(reports: readonly Report[]): View[] {
  const latest = new Map<string, View>()
  for (const { view } of reports)
    if (view !== null && compareViews(view, latest.get(view.history) ?? view) >= 0) latest.set(view.history, view)
  // A restore into an empty group gives way to a write that has raced with it, unless it has served already.
  const isOvertaken = ({ phase, ancestors }: View): boolean =>
    phase === 'forming' && ancestors.some((one) => one.term === FINAL_TERM && !one.isContinued && isHeld(one, reports))
  for (const view of latest.values()) if (isOvertaken(view)) latest.delete(view.history)
  const ancestors = [...latest.values()].flatMap((view) => view.ancestors)
  const ends = (ancestor: Ancestor, view: View): boolean =>
    ancestor.history === view.history &&
    compareIds(ancestor, view) >= 0 &&
    (ancestor.isContinued || !isHeld(view, reports))
  return [...latest.values()].filter((view) => !ancestors.some((ancestor) => ends(ancestor, view)))
}

function isHeld({ history }: ViewId, reports: readonly Report[]): boolean {
  return reports.some(({ view, hasWrites }) => hasWrites && view?.history === history)
}

function compareIds(a: ViewId, b: ViewId): number {
  return a.term - b.term || a.version - b.version
}

function compareViews(a: View, b: View): number {
  return compareIds(a, b) || Number(a.phase === 'recovering') - Number(b.phase === 'recovering')
}

/** Whether an operator has deleted or replaced the state of an earlier history. */
export function isErased({ ancestors }: View, history: string | undefined): boolean {
  return ancestors.some((one) => one.history === history && one.term === FINAL_TERM && one.isContinued)
}

/** The history of a view, and those whose state it continues. A restored state counts as one, under the name of its origin. */
export function lineageOf({ history, ancestors }: View): readonly string[] {
  return [history, ...ancestors.filter((one) => one.isContinued && one.term !== FINAL_TERM).map((one) => one.history)]
}

export function isSameId(a: ViewId, b: ViewId): boolean {
  return a.history === b.history && compareIds(a, b) === 0
}

export function drainOf(view: View | null, node: string): Drain['mode'] | null {
  return view?.drained?.find((drain) => drain.node === node)?.mode ?? null
}

/** Whether a node may be given a replica. */
export function isUsable({ isEligible, node }: Report, view: View | null): boolean {
  return isEligible && drainOf(view, node) === null
}

/** False if a voter has failed, or is absent and was already unreachable for the last primary. */
export function mayAllVote(reports: readonly Report[]): boolean {
  const mayVote = ({ id, state }: ViewMember): boolean => {
    const report = reports.find((one) => one.id === id)
    return report === undefined ? state !== 'unreachable' : report.replica.phase !== 'failed'
  }
  return (reports[0]!.view?.members ?? []).filter(({ isVoter }) => isVoter).every(mayVote)
}

export function isSameView(a: View | null, b: View | null): boolean {
  return a === null || b === null ? a === b : a.history === b.history && compareViews(a, b) === 0
}

export function primaryOf(view: View | null, reports: readonly Report[]): Report | undefined {
  const isOfTerm = (report: Report): boolean =>
    report.view?.history === view?.history && report.view?.term === view?.term
  return reports.find((report) => report.replica.phase === 'primary' && isOfTerm(report))
}

/**
 * Whether a replica is certainly gone, because its node knows this view and lacks the replica, or an operator has given it up.
 *
 * Silence proves nothing, and neither does a removal from the cluster. The other side of a partition may have the group's quorum,
 * and acknowledge writes that a recovery would lack.
 */
export function hasEnded(member: ViewMember, view: View, reports: readonly Report[]): boolean {
  if (reports.some(({ id }) => id === member.id)) return false
  if (isGivenUp(member, view, reports)) return true
  // Names need not be unique, and a node with a disk may get the former address of another one.
  const names = new Set(view.members.map(({ node }) => node))
  const isNamed = names.size > 1 && names.size === view.members.length
  const isItsNode = ({ node, address }: Report): boolean =>
    address === member.address ? node === member.node || !member.isDurable : node === member.node && isNamed
  return reports.some((one) => isItsNode(one) && one.replica.phase !== 'loading' && isSameView(one.view, view))
}

export function isGivenUp({ id }: ViewMember, view: View, reports: readonly Report[]): boolean {
  return reports.some(({ givenUp }) => givenUp?.ids.includes(id) && isSameId(givenUp.view, view))
}
