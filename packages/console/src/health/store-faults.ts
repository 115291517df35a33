import type { KeyspaceView, RequestCounts } from '@troupe/data/internal'
import type { NodeHealth } from '../report.ts'
import { counted, explained, type Fault, type Severity } from './fault.ts'
import { keyspacesOf, keyspacesOn, type Survey } from './survey.ts'

/** A failover may fail requests for less than this time. */
const OUTAGE_MS = 8_000
/** Fewer failures may be chance. */
const SERIES = 3
/** A move with an error counts as stuck after this time. */
const STUCK_MS = 30_000

/** The faults of keyspaces, and of the storage of entities, workflows and queues. */
export function storeFaults(survey: Survey): readonly Fault[] {
  const keyspaces = [...keyspacesOf(survey)]
  return [
    ...lostTypes(survey),
    ...keyspaces.flatMap(([name, status]) => lackOfReplicas(survey, name, status)),
    ...keyspaces.flatMap(([name, status]) => lackOfQuorum(name, status)),
    ...keyspaces.flatMap(([name, status]) => stuckMoves(name, status)),
    ...singleReplicas(keyspaces),
    ...filesSetAside(survey),
    ...problemsOfNodes(survey),
    ...survey.nodes.flatMap(failingRequests),
  ]
}

/** The types that programs open, and whose data no running node has. `type-dropped` covers the others. */
function lostTypes({ nodes }: Survey): readonly Fault[] {
  const opened = nodes.flatMap(keyspacesOn).filter(([, { isKept }]) => isKept !== true)
  const losses = new Map(opened.flatMap(([name, { loss }]) => (loss == null ? [] : [[name, loss] as const])))
  return Array.from(losses, ([subject, loss]) => ({
    severity: 'critical',
    kind: 'type-lost',
    subject,
    cause: `no running node serves the data of ${subject}: ${loss}`,
    remedy: `start those nodes with their folders and a program that opens it; if the data is lost, run "troupe delete-type ${subject} --yes" to start empty`,
  }))
}

function lackOfReplicas(survey: Survey, subject: string, status: KeyspaceView): readonly Fault[] {
  const { isReady, missing, waiting, engine } = status
  if (!isReady) {
    const cause = `keyspace ${subject} is not ready${waiting ? `: ${waiting}` : ''}`
    const remedy =
      engine === undefined
        ? 'check that a majority of its nodes run and reach each other; see their logs'
        : `check ${engine}`
    return [{ severity: 'critical', kind: 'keyspace-not-ready', subject, cause, remedy }]
  }
  if (missing === 0) return []
  const { offline, bare, unavailable, lagging } = absenteesOf(survey, subject, status)
  const reasons = [
    ...(offline.length === 0 ? [] : [`${offline.join(', ')} ${offline.length === 1 ? 'is' : 'are'} offline`]),
    ...bare.map((name) => `${name} is running, but has not opened the keyspace`),
    ...unavailable.map((name) => `${name} is not available`),
    ...lagging.map((name) => `${name} lags by more than 5 s`),
  ]
  const lack = `keyspace ${subject} is missing ${counted(missing, 'replica')}`
  const cause = reasons.length === 0 ? lack : `${lack}: ${reasons.join('; ')}`
  let remedy = 'wait until they have caught up, and stop no node meanwhile'
  if (lagging.length > 0)
    remedy = `check the link and the disk of ${lagging.join(', ')}, and stop no other node meanwhile`
  const verb = unavailable.length === 1 ? 'is' : 'are'
  if (unavailable.length > 0)
    remedy = `check that ${unavailable.join(', ')} ${verb} running, and stop no other node meanwhile`
  if (bare.length > 0) remedy = 'deploy a program that opens the keyspace, or use "troupe remove"'
  if (offline.length > 0) remedy = 'start the offline nodes, or use "troupe remove" for one that is lost'
  return [{ severity: 'warning', kind: 'replicas-missing', subject, cause, remedy }]
}

/** The names of the nodes whose replicas do not count. A `bare` node runs without the keyspace, and an `unavailable` one is still a member. */
export function absenteesOf(
  survey: Survey,
  keyspace: string,
  { nodes = [] }: KeyspaceView,
): Readonly<Record<'offline' | 'bare' | 'unavailable' | 'lagging', readonly string[]>> {
  // A node that has come back with an empty folder has its old name. `troupe remove` then needs the old id.
  const isReused = (lastName: string): boolean => nodes.some(({ name }) => name === lastName)
  const without = survey.nodes
    .filter(({ parts, silentParts }) => silentParts.length === 0 && !parts.some(({ name }) => name === keyspace))
    .map(({ name }) => name)
  const away = nodes
    .filter(({ name }) => name === null)
    .map(({ id, lastName }) => (lastName == null ? id : isReused(lastName) ? `${id} (formerly ${lastName})` : lastName))
  return {
    offline: away.filter((name) => !without.includes(name)),
    bare: without.filter((name) => away.includes(name)),
    unavailable: nodes.flatMap(({ name, copies, holdsCopies }) =>
      name !== null && copies > 0 && holdsCopies === false ? name : [],
    ),
    lagging: nodes.flatMap(({ name, lagging = 0 }) => (name !== null && lagging > 0 ? name : [])),
  }
}

function lackOfQuorum(subject: string, { engine, isReady, withoutMajority = 0 }: KeyspaceView): readonly Fault[] {
  if (withoutMajority === 0 || (engine !== undefined && !isReady)) return []
  const fault = { severity: 'critical', kind: 'no-quorum', subject } as const
  if (engine !== undefined) {
    const cause = `keyspace ${subject} has shards that are not running on any node`
    return [{ ...fault, cause, remedy: `check ${engine}, and the connections of the nodes to it` }]
  }
  const remedy =
    'start the offline nodes with their folders, or check the network and the disks if they are running; ' +
    'if the folders are lost, use "troupe recover" or "troupe restore"'
  return [{ ...fault, cause: `keyspace ${subject} has ${counted(withoutMajority, 'shard')} without a quorum`, remedy }]
}

function stuckMoves(subject: string, { moves = [] }: KeyspaceView): readonly Fault[] {
  const stuck = moves.filter(({ elapsedMs, error }) => error !== null && elapsedMs >= STUCK_MS)
  if (stuck.length === 0) return []
  const cause = `keyspace ${subject} cannot finish ${counted(stuck.length, 'move')}: ${stuck[0]!.error}`
  return [{ severity: 'warning', kind: 'move-stuck', subject, cause, remedy: 'see the logs of the nodes' }]
}

/** The shards whose data one node has alone. That is a notice if no replica is missing, as on a lone node. */
function singleReplicas(keyspaces: readonly (readonly [name: string, status: KeyspaceView])[]): readonly Fault[] {
  const exposed = keyspaces.filter(([, { unreplicated = 0 }]) => unreplicated > 0)
  const faults = exposed
    .filter(([, { missing }]) => missing > 0)
    .map(([subject, { unreplicated = 0 }]): Fault => {
      const cause = `the loss of one more node could lose data of ${counted(unreplicated, 'shard')} of keyspace ${subject}`
      return { severity: 'warning', kind: 'single-replica', subject, cause, remedy: 'bring the missing replicas back' }
    })
  const subject = exposed.flatMap(([name, { missing }]) => (missing === 0 ? name : [])).join(', ')
  if (subject === '') return faults
  const cause = `the loss of one node would lose data of ${subject}, because each shard has one replica`
  const remedy = 'run three nodes with three copies, or keep backups'
  return [...faults, { severity: 'notice', kind: 'single-replica', subject, cause, remedy }]
}

/** One fault for each node whose repairs have kept files. */
function filesSetAside(survey: Survey): readonly Fault[] {
  const own = survey.nodes.flatMap((report) =>
    keyspacesOn(report).flatMap(([, { nodes = [] }]) => nodes.filter(({ uid }) => uid === report.uid)),
  )
  // Others know the files of nodes without a console. A node's own report is newer.
  const reporting = new Set(own.map(({ uid }) => uid))
  const others = [...keyspacesOf(survey).values()].flatMap(({ nodes = [] }) =>
    nodes.filter(({ uid }) => !reporting.has(uid)),
  )
  const faults = new Map<string, Fault>()
  for (const { name: subject, setAside } of [...own, ...others]) {
    if (subject === null || setAside === undefined || faults.get(subject)?.kind === 'data-lost') continue
    if (setAside.isLoss) {
      const cause = `${subject} keeps data that the cluster has lost: ${setAside.cause}`
      const remedy = `stop ${subject}, save that data with "troupe recover FOLDER --set-aside --to FILE", start it, and run "troupe clear-loss ${subject}"`
      faults.set(subject, { severity: 'critical', kind: 'data-lost', subject, cause, remedy })
    } else {
      const cause = `${subject} has set files aside: ${setAside.cause}`
      const remedy = 'if no data is missing, wait two days, or free their space with "troupe compact"'
      faults.set(subject, { severity: 'notice', kind: 'files-set-aside', subject, cause, remedy })
    }
  }
  return [...faults.values()]
}

/** The problems that keep nodes from their part of a keyspace. The keyspaces of an engine share one fault for each problem. */
function problemsOfNodes(survey: Survey): readonly Fault[] {
  const known = keyspacesOf(survey)
  const problems = new Map<string, readonly [keyspace: string, node: string, problem: string | null | undefined]>()
  const note = (keyspace: string, node: string, problem: string | null | undefined): void =>
    void problems.set(JSON.stringify([keyspace, node]), [keyspace, node, problem])
  // Others know the problems of nodes without a console. A node's own report is newer.
  for (const [keyspace, { nodes = [] }] of known)
    for (const { name, problem } of nodes) if (name !== null) note(keyspace, name, problem)
  for (const report of survey.nodes)
    for (const [keyspace, { problem }] of keyspacesOn(report)) note(keyspace, report.name, problem)
  const shared = new Map<string, { readonly names: string[]; readonly node: string; readonly problem: string }>()
  for (const [keyspace, node, problem] of problems.values()) {
    if (!problem) continue
    const key = JSON.stringify([node, problem, known.get(keyspace)?.engine === undefined ? keyspace : null])
    if (!shared.has(key)) shared.set(key, { names: [], node, problem })
    shared.get(key)!.names.push(keyspace)
  }
  return Array.from(shared.values(), ({ names, node, problem }) => {
    const what = `${names.length === 1 ? 'keyspace' : 'keyspaces'} ${names.join(', ')} on ${node}`
    const text = explained(`${what}: ${problem}`, `see the log of ${node}`)
    return { severity: 'warning', kind: 'node-problem', subject: node, ...text }
  })
}

/** The requests that keep failing on a node. This fault also covers the causes that no other one detects. */
export function failingRequests({ name: node, parts }: NodeHealth): readonly Fault[] {
  return parts.flatMap((part): readonly Fault[] => {
    if (part.kind !== 'keyspace' && part.kind !== 'entities') return []
    const [failing] = Object.values<RequestCounts>(part.status.requests ?? {})
      .flatMap(({ failing }) => failing ?? [])
      .sort((a, b) => b.forMs - a.forMs)
    if (failing === undefined || failing.forMs < OUTAGE_MS) return []
    const { allForMs, cause } = failing
    const isTotal = allForMs >= OUTAGE_MS
    const forMs = isTotal ? allForMs : failing.forMs
    const what = `${isTotal ? 'all' : 'some'} requests on ${node} to ${part.kind} ${part.name}`
    const why = cause ?? 'the entities did not answer in time; check their handlers, and the load of their nodes'
    const text = explained(`${what} have failed for ${Math.round(forMs / 1_000)} s: ${why}`, `see the log of ${node}`)
    return [{ severity: severityOf(failing), kind: 'requests-failing', subject: node, ...text }]
  })
}

/** A program may let some asks time out on purpose, such as those that wait for an event. Such a failure has no `cause`. */
function severityOf({ allForMs, count, cause }: NonNullable<RequestCounts['failing']>): Severity {
  const isSeries = count >= SERIES
  if (allForMs >= OUTAGE_MS) return isSeries || cause !== null ? 'critical' : 'notice'
  return isSeries && cause !== null ? 'warning' : 'notice'
}
