import type { KeyspaceView, OutboxView, WaitingView } from '@troupe/data/internal'
import type { MemberView, NodeHealth } from '../report.ts'

/** The answers of the nodes, from which the faults follow. */
export interface Survey<Report extends NodeHealth = NodeHealth> {
  /** The uid of the node that has asked. */
  readonly self: string
  /** The answering nodes, in the order of their names. */
  readonly nodes: readonly Report[]
  /** The nodes with a console that did not answer in time. */
  readonly silent: readonly { readonly uid: string; readonly name: string }[]
}

export interface SurveyedNode<Report> {
  readonly uid: string
  readonly name: string
  /** The state of a member, `unreachable`, `silent`, `no lease`, or `connected` for a node that is no member. */
  readonly state: string
  /** Undefined for a node that has no console, or does not respond. */
  readonly report: Report | undefined
}

export const NO_LEASE = 'no lease'

/** The members as the asking node sees them, and connected nodes that are not members. */
export function nodesOf<Report extends NodeHealth>(survey: Survey<Report>): readonly SurveyedNode<Report>[] {
  const { nodes, self, silent } = survey
  const asker = nodes.find(({ uid }) => uid === self)
  const members = asker?.members ?? []
  const alone = [...nodes, ...silent].filter(({ uid }) => !members.some((member) => member.uid === uid))
  const known = members.filter(({ state }) => state !== 'down' && state !== 'removed')
  // An overloaded or frozen node keeps its connections, and the failure detector may not suspect it.
  const silenceOf = (uid: string, state: string): string =>
    state !== 'unreachable' && asker?.peers.includes(uid) ? 'silent' : 'unreachable'
  const nodeOf = ({ uid, name }: Pick<MemberView, 'uid' | 'name'>, state: string): SurveyedNode<Report> => ({
    uid,
    name,
    state: silent.some((node) => node.uid === uid) ? silenceOf(uid, state) : state,
    report: nodes.find((node) => node.uid === uid),
  })
  return [
    ...known.map((member) => nodeOf(member, stateOf(member, nodes))),
    ...alone.map((node) => nodeOf(node, 'connected')),
  ]
}

function stateOf({ uid, state, isReachable }: MemberView, reports: readonly NodeHealth[]): string {
  // A node lists itself as unreachable when it has not renewed its lease in an engine's database.
  const own = reports.find((report) => report.uid === uid)?.members.find((member) => member.uid === uid)
  if (own?.isReachable === false) return NO_LEASE
  return isReachable ? state : 'unreachable'
}

/** The keyspaces by name, each as its reporter sees it. */
export function keyspacesOf(survey: Survey): ReadonlyMap<string, KeyspaceView> {
  return new Map(Array.from(reportersOf(survey), ([name, { view }]) => [name, view]))
}

/** The node whose view of each keyspace counts: the asking node, unless another one is further in its start. */
export function reportersOf({ nodes, self }: Survey): ReadonlyMap<string, Reporter> {
  const found = new Map<string, Reporter>()
  const rank = ({ isReady, shards }: KeyspaceView): number => (isReady ? 1 + Math.sign(shards.length) : 0)
  for (const node of nodes.toSorted((a, b) => Number(b.uid === self) - Number(a.uid === self)))
    for (const [name, view] of keyspacesOn(node)) {
      const best = found.get(name)
      if (best === undefined || rank(view) > rank(best.view)) found.set(name, { uid: node.uid, view })
    }
  return found
}

interface Reporter {
  readonly uid: string
  readonly view: KeyspaceView
}

export function keyspacesOn({ parts }: NodeHealth): readonly (readonly [name: string, view: KeyspaceView])[] {
  return parts.flatMap(({ kind, name, status }) => (kind === 'keyspace' ? [[name, status] as const] : []))
}

/** The calls in the outbox of an engine, which one node reports. */
export function backlogOf({ nodes }: Survey): OutboxView['backlog'] {
  const all = nodes.flatMap(({ parts }) => parts).flatMap((part) => (part.kind === 'outbox' ? part.status.backlog : []))
  return [...new Map(all.map((backlog) => [backlog.type, backlog])).values()]
}

/** The work that waits for a handler on all nodes, by type, kind and name. The oldest comes first. */
export function waitingOf({ nodes }: Survey): readonly WaitingView[] {
  const parts = nodes.flatMap(({ parts }) => parts)
  const views = parts.flatMap(({ kind, status }) => (kind === 'entities' ? (status.waiting ?? []) : []))
  const sums = new Map<string, WaitingView>()
  for (const view of views.sort((a, b) => b.ageMs - a.ageMs)) {
    const id = `${view.type}/${view.kind}/${view.message}`
    const sum = sums.get(id)
    sums.set(id, sum ? { ...sum, count: sum.count + view.count, behind: sum.behind + view.behind } : view)
  }
  return [...sums.values()]
}

export function isRehearsing({ parts }: NodeHealth): boolean {
  return parts.some(({ kind, status }) => kind === 'entities' && status.isRehearsal)
}
