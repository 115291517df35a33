/*
 * Decides when a node starts a history: the first one, or the successor of one that can elect no primary.
 *
 * A recovery loses no write that any replica still has:
 * 1. Each voter answers, or has certainly ended. A node then marks the view as `recovering`.
 * 2. Each surviving replica stops, and reports the end of its log. The old history can commit nothing after that.
 * 3. The replica with the latest log starts a history with all its entries. The other nodes copy the state from it.
 */
import type { EntryId } from '../consensus/raft/core/raft-log.ts'
import type { Settings } from './options.ts'
import {
  type Ancestor,
  areCompatible,
  FINAL_TERM,
  hasEnded,
  isSameView,
  primaryOf,
  type ReplicaId,
  type Report,
  type View,
} from './view.ts'

/** An action that is due once its cause has lasted for `afterMs`. */
export interface BootstrapStep {
  readonly action: 'start-empty' | 'freeze' | 'continue'
  readonly afterMs: number
}

/** Other nodes, which may have the state, connect within this time. */
const CONNECT_MS = 300
/** The same, while there are fewer nodes than replicas. */
const MISSING_NODES_MS = 2_000
/** Longer than an election. */
const ELECTION_MS = 1_000
/** A majority of the view fails to elect a primary if the last one was lost during a change of the members. */
const STUCK_MS = 10_000
/** A history that is forming gets this time if its silent members are a majority, because it may serve behind a partition. */
const SPLIT_MS = 60_000

/** @param reports those of all known nodes, beginning with its own */
export function bootstrapStep(reports: readonly Report[], settings: Settings): BootstrapStep | null {
  const own = reports[0]!
  const { view } = own
  if (reports.some((report) => !isSameView(report.view, view))) return null
  if (view === null) return emptyStart(reports, settings)
  if (isAbandoned(view, reports)) {
    const step = emptyStart(reports, settings)
    const silent = view.members.filter(
      (one) => !reports.some(({ id }) => id === one.id) && !hasEnded(one, view, reports),
    )
    return step !== null && silent.length >= Math.max(2, settings.majority) ? { ...step, afterMs: SPLIT_MS } : step
  }
  if (primaryOf(view, reports) !== undefined) return null
  const survivors = reports.filter(({ id }) => view.members.some((member) => member.id === id))
  const voters = view.members.filter(({ isVoter }) => isVoter)
  const absent = voters.filter(({ id }) => !survivors.some((survivor) => survivor.id === id))
  if (!absent.every((member) => hasEnded(member, view, reports))) return null
  if (view.phase !== 'recovering') {
    const diverged = survivors.filter(({ replica }) => replica.phase === 'failed' && replica.hasDiverged)
    const lost = absent.length + diverged.length
    if (lost === 0) return null
    const hasQuorum = 2 * lost < voters.length
    return { action: 'freeze', afterMs: hasQuorum ? STUCK_MS : ELECTION_MS }
  }
  const logs = survivors.flatMap(({ id, replica }) => (replica.phase === 'frozen' ? [{ id, ...replica.last }] : []))
  if (logs.length < survivors.length) return null
  const [latest] = logs.sort(latestFirst)
  if (latest === undefined || latest.index === 0) return emptyStart(reports, settings)
  return latest.id === own.id ? { action: 'continue', afterMs: 0 } : null
}

function latestFirst(a: EntryId & { readonly id: string }, b: typeof a): number {
  return b.term - a.term || b.index - a.index || (a.id < b.id ? -1 : 1)
}

/** Whether the history has lost its first replica, or its quorum, before it took requests. */
function isAbandoned(view: View, reports: readonly Report[]): boolean {
  if (view.phase !== 'forming' || view.hasWrites || reports.some(({ hasWrites }) => hasWrites)) return false
  const isAbsent = (replica: string): boolean => !reports.some(({ id }) => id === replica)
  return (
    isAbsent(view.history) || (primaryOf(view, reports) === undefined && view.members.some(({ id }) => isAbsent(id)))
  )
}

/**
 * Whether the history takes requests. Nodes may abandon one that they believe to be forming, so its first write waits until a majority
 * knows that it serves.
 */
export function takesRequests(reports: readonly Report[], { majority }: Settings): boolean {
  const { view } = reports[0]!
  if (view?.phase !== 'serving') return false
  if (view.hasWrites) return true
  const members = reports.filter(({ id }) => view.members.some((member) => member.id === id))
  const informed = members.filter((one) => one.view?.history === view.history && one.view.phase === 'serving')
  return informed.length >= Math.min(majority, view.members.filter(({ isVoter }) => isVoter).length)
}

/** The node with the lowest id starts the group, once it sees a majority of the nodes. */
function emptyStart(reports: readonly Report[], { terms, majority }: Settings): BootstrapStep | null {
  if (reports.some(({ replica }) => replica.phase === 'loading')) return null
  const ids = reports.filter((one) => one.isEligible && areCompatible(one.terms, terms)).map(({ id }) => id)
  const own = reports[0]!
  if (ids.sort()[0] !== own.id) return null
  const hasTransport = own.address !== ''
  if (!hasTransport) return { action: 'start-empty', afterMs: 0 }
  if (ids.length < majority) return null
  return { action: 'start-empty', afterMs: ids.length >= Math.max(terms.copies, 2) ? CONNECT_MS : MISSING_NODES_MS }
}

/** The first view of a history. @param isContinued whether its first replica has the state of `previous` */
export function firstView(first: ReplicaId, { terms }: Settings, previous: View | null, isContinued: boolean): View {
  const ancestors = previous === null ? [] : [...previous.ancestors, ancestorOf(previous)]
  return {
    history: first.id,
    term: 0,
    version: 0,
    index: 0,
    phase: isContinued ? 'serving' : 'forming',
    terms,
    members: [{ ...first, isVoter: true, state: 'current' }],
    hasWrites: isContinued && previous?.hasWrites === true,
    ancestors: isContinued
      ? ancestors
      : ancestors.map((one) => (one.term === FINAL_TERM ? one : { ...one, isContinued: false })),
    ...(previous?.drained && { drained: previous.drained }),
  }
}

interface Succession {
  readonly hasWrites: boolean
  readonly force: boolean
  /** The histories in the cluster's list, which only offline nodes may know. */
  readonly listed: readonly string[]
  /** See `Replacement`. */
  readonly origin: string | undefined
}

/**
 * The first view of a history with a restored or an empty state. With `force` it ends every known history, and each node that learns
 * of it deletes its replica. Otherwise it gives way to a history that has taken a write in the last moment.
 */
export function replacingView(
  first: ReplicaId,
  settings: Settings,
  reports: readonly Report[],
  { hasWrites, force, listed, origin }: Succession,
): View {
  const next = { ...firstView(first, settings, reports[0]!.view, false), hasWrites }
  const views = reports.flatMap(({ view }) => view ?? [])
  const current = reports[0]!.view!.history
  const known = views.flatMap((view) => [view, ...view.ancestors]).map(({ history }) => history)
  const ended = new Set(force ? [...known, ...listed] : [current])
  const finals = [...ended].map((history) => ({ history, term: FINAL_TERM, version: 0, isContinued: force }))
  const origins = origin === undefined ? [] : [ancestorOf({ history: origin, term: 0, version: 0 })]
  return { ...next, ancestors: [...next.ancestors.filter(({ history }) => !ended.has(history)), ...finals, ...origins] }
}

function ancestorOf({ history, term, version }: Omit<Ancestor, 'isContinued'>): Ancestor {
  return { history, term, version, isContinued: true }
}
