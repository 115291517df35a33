import type { ActorSystem, Ref } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import type { ReleaseStatus } from '@troupe/data/internal'
import { releaseBeside } from '@troupe/data/internal'
import { ConsoleAgent, nodeAgent } from './agent.ts'
import type { Fault } from './health/fault.ts'
import { reportersOf, type Survey } from './health/survey.ts'
import { verdictOf } from './health/verdict.ts'
import type { QueueOverviews, TroubledRuns } from './health/work-faults.ts'
import { findQueueOverview, findRunTrouble, type PartRow, partsOf } from './parts.ts'
import type { NodeHealth, NodeReport } from './report.ts'

/** How long a node may take for its report, in ms. */
const REPORT = { timeoutMs: 2_000 } as const
/** How long this node waits for the status of its own keyspaces, and for the count of blocked runs, in ms. */
const OWN_PARTS_MS = 4_000

/** The cluster, as its nodes describe themselves. */
export interface ClusterView extends Survey<NodeReport> {
  /** Version of this format. */
  readonly version: 1
  /** The faults of the cluster, the most severe first. */
  readonly verdict: readonly Fault[]
  /** For each keyspace, the uid of the node on whose report the verdict rests. */
  readonly reporters: readonly (readonly [keyspace: string, node: string])[]
  /** The release of the cluster, and whether a rollback is possible. Absent unless a data node has read it. */
  readonly release?: ReleaseStatus
}

/**
 * The faults of a cluster, the most severe first: the list that `troupe status`, the metrics and the dashboard show. The cluster is
 * healthy if there are only notices. It asks all nodes that have a console or `appearInConsole`, and takes at most 6 s.
 */
export async function faultsOf(system: ActorSystem): Promise<readonly Fault[]> {
  const own = countOwnWork(system)
  const survey = await healthSurveyOf(system)
  return judge(system, survey, await own)
}

/** Asks all nodes with a console or `appearInConsole` for a report. @param own the runs and jobs, if they are counted already */
export async function clusterView(
  system: ActorSystem,
  own: Promise<CountedWork> = countOwnWork(system),
): Promise<ClusterView> {
  const survey = await surveyOf(
    system,
    system.extension(nodeAgent).report(OWN_PARTS_MS),
    (agent) => agent.ask('report', undefined, REPORT) as Promise<NodeReport>,
  )
  const verdict = await judge(system, survey, await own)
  const reporters = [...reportersOf(survey)].map(([name, { uid }]) => [name, uid] as const)
  const release = releaseOf(survey)
  return { version: 1, ...survey, verdict, reporters, ...(release !== undefined && { release }) }
}

/** The reason why a running node must not be removed yet, or null. @param node its name, or its id in a keyspace */
export async function removalRefusal(system: ActorSystem, node: string): Promise<string | null> {
  const { nodes } = await healthSurveyOf(system)
  const holders = nodes
    .flatMap(({ parts }) => parts)
    .flatMap(({ kind, status }) => (kind === 'keyspace' ? (status.nodes ?? []) : []))
  const name = holders.find(({ id }) => id === node)?.name ?? node
  const parts = nodes.filter((one) => one.name === name).flatMap(({ parts }) => parts)
  return parts.flatMap(({ kind, status }) => (kind === 'faults' ? (status.removalRefusal ?? []) : []))[0] ?? null
}

function healthSurveyOf(system: ActorSystem): Promise<Survey> {
  return surveyOf(system, system.extension(nodeAgent).health(OWN_PARTS_MS), (agent) =>
    agent.ask('report', 'health', REPORT),
  )
}

/** The highest release counts, because the other nodes have yet to learn of the raise. */
function releaseOf({ nodes }: Survey): ReleaseStatus | undefined {
  const parts = nodes.flatMap(({ parts }) => parts)
  const all = parts.flatMap(({ kind, status }) => (kind === 'keyspace' ? (status.release ?? []) : []))
  const [highest] = all.toSorted((a, b) => b.name.localeCompare(a.name, 'en', { numeric: true }))
  if (highest === undefined) return undefined
  const current = all.filter(({ name }) => name === highest.name)
  const rollbackTo = current.find((release) => release.rollbackTo !== undefined)?.rollbackTo
  const release = {
    name: highest.name,
    canRollBack: current.some(({ canRollBack }) => canRollBack),
    ...(rollbackTo !== undefined && { rollbackTo }),
    waitingFor: [...new Set(current.flatMap(({ waitingFor }) => waitingFor))].sort(),
  }
  return releaseBeside(
    release,
    parts.flatMap(({ kind, status }) => (kind === 'replicas' ? status : [])),
  )
}

/** @param own needs no message, so this node answers even when its actors are stopping */
async function surveyOf<Report extends NodeHealth>(
  system: ActorSystem,
  own: Promise<Report>,
  ask: (agent: Ref<ConsoleAgent>) => Promise<Report>,
): Promise<Survey<Report>> {
  const others = system.findAll(ConsoleAgent).filter((ref) => nodeOf(ref) !== system.uid)
  const reports = await Promise.allSettled([own, ...others.map(ask)])
  if (reports[0].status === 'rejected')
    system.log.warn('console: could not collect the status report of this node', reports[0].reason)
  const nodes = reports.flatMap((report) => (report.status === 'fulfilled' ? [report.value as Report] : []))
  nodes.sort((a, b) => (a.name < b.name || (a.name === b.name && a.uid < b.uid) ? -1 : 1))
  const names = new Map([...system.peers, ...system.members].map(({ uid, name }) => [uid, name]))
  const silent = others
    .filter((_, i) => reports[i + 1]!.status === 'rejected')
    .map((ref) => ({ uid: nodeOf(ref), name: names.get(nodeOf(ref)) ?? nodeOf(ref) }))
  return { self: system.uid, nodes, silent }
}

export interface CountedWork {
  readonly runs: TroubledRuns
  readonly queues: QueueOverviews
}

/** Counts the runs and jobs of the workflows and queues that this node has opened. */
export async function countOwnWork(system: ActorSystem): Promise<CountedWork> {
  async function count<T>(kind: PartRow['kind'], find: (name: string) => Promise<T>): Promise<Map<string, T>> {
    const parts = partsOf(system).filter((part) => part.kind === kind)
    return new Map(await Promise.all(parts.map(async ({ name }) => [name, await find(name)] as const)))
  }
  const [runs, queues] = await Promise.all([
    count('workflows', (name) => findRunTrouble(system, name, OWN_PARTS_MS)),
    count('queue', (name) => findQueueOverview(system, name, OWN_PARTS_MS)),
  ])
  return { runs, queues }
}

/** The verdict, including the workflows and queues that only other nodes have opened. */
async function judge(system: ActorSystem, survey: Survey, own: CountedWork): Promise<readonly Fault[]> {
  async function complete<T>(
    known: ReadonlyMap<string, T | null>,
    canAnswer: (part: PartRow) => boolean,
    ask: (agent: Ref<ConsoleAgent>, name: string) => Promise<T | null>,
  ): Promise<Map<string, T | null>> {
    const agents = new Map<string, Ref<ConsoleAgent>>()
    for (const agent of system.findAll(ConsoleAgent))
      for (const { name } of survey.nodes.find(({ uid }) => uid === nodeOf(agent))?.parts.filter(canAnswer) ?? [])
        if (!known.has(name) && !agents.has(name)) agents.set(name, agent)
    const counts = Array.from(
      agents,
      async ([name, agent]) => [name, await ask(agent, name).catch(() => null)] as const,
    )
    return new Map([...known, ...(await Promise.all(counts))])
  }
  const hasRuns = ({ kind }: PartRow): boolean => kind === 'workflows'
  const hasJobs = ({ kind }: PartRow): boolean => kind === 'queue'
  const [runs, queues] = await Promise.all([
    complete(own.runs, hasRuns, (agent, name) => agent.ask('runTrouble', name, REPORT)),
    complete(own.queues, hasJobs, (agent, name) => agent.ask('queueOverview', name, REPORT)),
  ])
  return verdictOf(survey, runs, queues)
}
