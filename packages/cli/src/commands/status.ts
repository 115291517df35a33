import type { Fault, QueueTotals } from '@troupe/console'
import type { ClusterView, NodeReport } from '@troupe/console/internal'
import {
  backlogOf,
  counted,
  isHealthy,
  isOfWork,
  isRehearsing,
  keyspacesOf,
  nodesOf,
  replicaGroupsOf,
  type SurveyedNode,
} from '@troupe/console/internal'
import type { KeyspaceView } from '@troupe/data/internal'
import { ConsoleClient, type NodeOptions } from '../console-client.ts'
import { coloured, DONE, FAILED, plain, type Terminal, table } from '../terminal.ts'

export interface StatusOptions extends NodeOptions {
  readonly json?: boolean
  /** Whether only the faults of nodes and of the store decide the exit status. */
  readonly ignoreWork?: boolean
}

/** `troupe status`. @returns FAILED if the verdict of health has a fault other than a notice */
export async function status(options: StatusOptions, terminal: Terminal): Promise<number> {
  const client = new ConsoleClient(options, terminal)
  const view = await client.measured(MEASURED_MS)
  const { verdict = [] } = view
  const queues = await queueLinesOf(client, view)
  if (options.json) {
    const faults = verdict.filter(({ severity }) => severity !== 'notice').map(lineOf)
    terminal.out(JSON.stringify({ ...view, verdict, faults }))
  } else {
    terminal.out(table([HEADING, ...nodesOf(view).map((node) => rowOf(node, view))]))
    for (const line of [...linesOf(view), ...queues]) terminal.out(line)
    for (const { severity, cause, remedy } of verdict) {
      terminal.out(coloured(terminal, COLOURS[severity], plain(cause)))
      terminal.out(`  ${plain(`[${severity}] ${remedy}`)}`)
    }
  }
  // Dead letters and a queue without a worker concern the application, and must not stop a deploy script.
  const deciding = verdict.filter(({ kind }) => kind !== 'dead-letters' && kind !== 'no-worker')
  return isHealthy(options.ignoreWork ? deciding.filter((fault) => !isOfWork(fault)) : deciding) ? DONE : FAILED
}

const COLOURS = { critical: 'bad', warning: 'warn', notice: 'dim' } as const
/** How long CPU time and messages are counted. */
const MEASURED_MS = 200
/** The PROBLEMS column counts distinct kinds of failures and dead letters. It does not affect the exit status. */
const HEADING = ['NODE', 'STATE', 'CPU', 'MEMORY', 'MESSAGES/S', 'ACTORS', 'PROBLEMS', 'ADDRESS']

function lineOf({ cause, remedy }: Fault): string {
  return plain(`${cause}; ${remedy}`)
}

/** A queue that does not answer is left out, because the faults of its keyspace say why. */
async function queueLinesOf(client: ConsoleClient, view: ClusterView): Promise<readonly string[]> {
  const lines = namesOf(view, 'queue').map(async (name) => {
    const status = await inspect<QueueTotals>(client, { kind: 'queue', name })
    if (status === null) return []
    const { waiting, delayed, active, dead } = status.counts
    const counts = `${waiting} waiting, ${delayed} delayed, ${active} active, ${dead} dead`
    const { isPaused, pausedUntilMs } = status
    const timedPause = pausedUntilMs === undefined ? '' : `, paused until ${new Date(pausedUntilMs).toISOString()}`
    return [`queue ${plain(name)}: ${counts}${isPaused ? ', paused' : timedPause}`]
  })
  return (await Promise.all(lines)).flat()
}

/** The names of the queried node's parts of one kind. */
function namesOf({ nodes, self }: ClusterView, kind: 'workflows' | 'queue'): readonly string[] {
  const parts = nodes.find(({ uid }) => uid === self)?.parts ?? []
  return parts.filter((part) => part.kind === kind).map(({ name }) => name)
}

/** @returns null if the part does not answer */
async function inspect<T>(client: ConsoleClient, query: Readonly<Record<string, string>>): Promise<T | null> {
  return (await client.get(`/part?${new URLSearchParams(query)}`).catch(() => null)) as T | null
}

function rowOf({ uid, name, state, report }: SurveyedNode<NodeReport>, view: ClusterView): readonly string[] {
  const isDrained = [...keyspacesOf(view).values()].some(({ nodes = [] }) =>
    nodes.some((node) => node.uid === uid && node.isDraining),
  )
  const shown = `${report?.isStopping ? 'stopping' : state}${isDrained ? ', drained' : ''}`
  if (report === undefined)
    return [plain(name), shown, '-', '-', '-', '-', '-', ['unreachable', 'silent'].includes(state) ? '-' : 'no console']
  const { process, messagesPerSecond, stats, problems, address } = report
  return [
    plain(name),
    shown,
    `${Math.round(100 * process.cpu)} %`,
    `${Math.round(process.memoryBytes / 2 ** 20)} MiB`,
    String(Math.round(messagesPerSecond)),
    String(stats.actors),
    String(problems.length),
    plain(address),
  ]
}

function linesOf(view: ClusterView): readonly string[] {
  const rehearsing = view.nodes.filter(isRehearsing).map(({ name }) => plain(name))
  const rehearsal = `rehearsal on ${rehearsing.join(', ')}: no alarms, jobs, steps or backups run there`
  return [
    ...keyspaceLinesOf(view),
    ...replicaGroupLinesOf(view),
    ...releaseLinesOf(view),
    ...backupLinesOf(view),
    ...outboxLinesOf(view),
    ...(rehearsing.length === 0 ? [] : [rehearsal]),
  ]
}

function replicaGroupLinesOf(view: ClusterView): readonly string[] {
  return [...replicaGroupsOf(view)].map(([name, { strategy, primary, replicas, drained }]) => {
    const states = replicas.map(({ node, state }) => `${node} ${node === primary ? 'primary' : state}`)
    const notes = `${drained === undefined ? '' : `; drained: ${drained.join(', ')}`}${zoneRiskOf(replicas)}`
    return plain(`replica group ${name} (${strategy}): ${states.join(', ') || 'not started'}${notes}`)
  })
}

/** Names a zone without which a group has no majority. */
function zoneRiskOf(replicas: readonly { readonly zone?: string }[]): string {
  const countIn = (zone: string): number => replicas.filter((one) => one.zone === zone).length
  const critical = replicas.find(({ zone }) => zone !== undefined && 2 * countIn(zone) >= replicas.length)
  return critical === undefined ? '' : `; losing zone ${critical.zone} would stop it`
}

function releaseLinesOf({ release }: ClusterView): readonly string[] {
  if (release === undefined) return []
  const { name, canRollBack, rollbackTo = name, waitingFor } = release
  const rollback = canRollBack
    ? `a rollback to ${rollbackTo} is possible`
    : 'no rollback to an earlier release is possible'
  const held = waitingFor.length === 0 ? '' : `; the raise waits for ${waitingFor.join(', ')}`
  return [plain(`release ${name}: ${rollback}${held}`)]
}

/** The node that makes the backups knows the newest one first. */
function backupLinesOf({ nodes }: ClusterView): readonly string[] {
  const all = nodes.flatMap(({ parts }) => parts).filter((part) => part.kind === 'backups')
  return [...new Set(all.map(({ name }) => name))].map((name) => {
    const agesMs = all.filter((part) => part.name === name && part.status.hasBackup).map(({ status }) => status.ageMs)
    const age =
      agesMs.length === 0 ? 'none is known' : `the newest is ${Math.round(Math.min(...agesMs) / 60_000)} min old`
    return `backups ${plain(name)}: ${age}`
  })
}

function outboxLinesOf(view: ClusterView): readonly string[] {
  return backlogOf(view).map(
    ({ type, waiting, failed, hasRelay }) =>
      `outbox ${plain(type)}: ${waiting} waiting, ${failed} failed${hasRelay ? '' : ', no node delivers them'}`,
  )
}

function keyspaceLinesOf(view: ClusterView): readonly string[] {
  const isRefused = view.verdict?.some(({ kind }) => kind === 'certificate-refused') === true
  return [...keyspacesOf(view)].flatMap(([name, status]) => [
    `keyspace ${plain(name)}: ${summaryOf(status, isRefused)}`,
    ...storageLinesOf(view, name, status),
    ...zoneLinesOf(name, status),
    ...moveLinesOf(name, status),
    ...entityLinesOf(view, name),
  ])
}

/** Says where the replicas are. Names the nodes if they differ, or if some do not report it. The summary names an engine. */
function storageLinesOf({ nodes }: ClusterView, keyspace: string, status: KeyspaceView): readonly string[] {
  const namesWith = (storage: KeyspaceView['storage']): readonly string[] =>
    nodes
      .filter(({ parts }) =>
        parts.some((part) => part.kind === 'keyspace' && part.name === keyspace && part.status.storage === storage),
      )
      .map(({ name }) => plain(name))
  const places = [
    { place: 'on disk', names: namesWith('disk') },
    { place: 'only in memory', names: namesWith('memory') },
  ].filter(({ names }) => names.length > 0)
  const holders = status.nodes?.filter(({ holdsCopies }) => holdsCopies).length ?? 0
  const texts = places.map(({ place, names }) =>
    places.length === 1 && names.length >= holders ? place : `${place} by ${names.join(', ')}`,
  )
  return texts.length === 0 ? [] : [`keyspace ${plain(keyspace)}: kept ${texts.join(', and ')}`]
}

/** Describes the effect of losing a zone; nothing if no node has named one. */
function zoneLinesOf(keyspace: string, { zones = [], nodes = [] }: KeyspaceView): readonly string[] {
  if (zones.length === 0) return []
  const effects = zones
    .filter(({ atRisk }) => atRisk > 0)
    .map(({ name, atRisk }) => `losing zone ${plain(name)} would stop ${counted(atRisk, 'shard')}`)
  if (effects.length === 0)
    effects.push(`tolerates the loss of one of the zones ${zones.map(({ name }) => plain(name)).join(', ')}`)
  const unplaced = nodes.filter(({ zone, copies }) => zone === null && copies > 0)
  if (unplaced.length > 0)
    effects.push(`no zone is set on ${unplaced.map(({ id, lastName }) => plain(lastName ?? id)).join(', ')}`)
  return [`keyspace ${plain(keyspace)}: ${effects.join('; ')}`]
}

function moveLinesOf(keyspace: string, { moves = [] }: KeyspaceView): readonly string[] {
  return moves.map(({ shard, phase, elapsedMs, error }) => {
    const move = `a move of ${shard === 0 ? 'the shard map' : `shard ${shard}`} has been in the phase "${plain(phase)}" for ${Math.round(elapsedMs / 1_000)} s`
    return `keyspace ${plain(keyspace)}: ${move}${error === null ? '' : `: ${plain(error)}`}`
  })
}

/** The sums over all nodes; none for a keyspace without entities. */
function entityLinesOf({ nodes }: ClusterView, type: string): readonly string[] {
  const all = nodes
    .flatMap(({ parts }) => parts)
    .flatMap((part) => (part.kind === 'entities' && part.name === type ? [part.status] : []))
  const sum = (name: 'active' | 'overdueAlarms' | 'undelivered'): number =>
    all.reduce((sum, status) => sum + (status[name] ?? 0), 0)
  const counts = `${sum('active')} in memory, ${sum('overdueAlarms')} overdue alarms, ${sum('undelivered')} undelivered messages`
  return all.length === 0 ? [] : [`entities ${plain(type)}: ${counts}`]
}

/** @param isRefused whether a refused certificate keeps nodes apart */
function summaryOf(status: KeyspaceView, isRefused: boolean): string {
  const { shards, moving, waitingFor = [], engine, withoutMajority = 0 } = status
  if (engine !== undefined)
    return `${counted(shards.length, 'shard')} in ${plain(engine)}, ${moving} rebalancing, ${withoutMajority} unavailable`
  const summary = `${counted(shards.length, 'shard')}, ${moving} ${moving === 1 ? 'replica' : 'replicas'} rebalancing${riskOf(status, isRefused)}`
  if (waitingFor.length === 0) return summary
  const next = `continue the rolling update with ${waitingFor.map(plain).join(', ')}`
  return `${shards.length === 0 ? 'not initialized, requests are waiting for more nodes' : summary}; ${next}`
}

/** Describes the effect of losing one more node. */
function riskOf({ atRisk, withoutMajority = 0, shards }: KeyspaceView, isRefused: boolean): string {
  if (withoutMajority > 0)
    return `, ${counted(withoutMajority, 'shard')} ${isRefused ? 'unavailable' : 'without a quorum'}`
  if (atRisk === undefined || shards.length === 0) return ''
  return atRisk === 0
    ? ', tolerates the loss of one more node'
    : `, losing one more node would stop ${counted(atRisk, 'shard')}`
}
