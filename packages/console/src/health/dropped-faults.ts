import { groupNamed } from '@troupe/data/internal'
import type { Fault, FaultKind } from './fault.ts'
import { absenteesOf, failingRequests } from './store-faults.ts'
import { keyspacesOf, keyspacesOn, type Survey } from './survey.ts'

/** The report of one node about a type that its program does not open. */
interface Report {
  readonly node: string
  readonly name: string
  readonly risk: string | null
}

/** A node that has run this long without a type in memory has dropped it. Earlier, its program may be about to open the type. */
const OPENING_MS = 60_000

const OF_REPLICAS: readonly FaultKind[] = [
  'keyspace-not-ready',
  'no-quorum',
  'replicas-missing',
  'single-replica',
  'move-stuck',
]

/**
 * Adds the faults of dropped types to those of the store. If the store cannot keep such a type, the faults of its replicas and
 * requests become `type-dropped`, for which a rolling update does not wait.
 */
export function withDroppedTypes(survey: Survey, faults: readonly Fault[]): readonly Fault[] {
  const reports = survey.nodes.flatMap(({ name: node, parts }) =>
    parts.flatMap(({ kind, status }) => (kind === 'dropped' ? status.types.map((type) => ({ node, ...type })) : [])),
  )
  const opened = new Set(survey.nodes.flatMap(keyspacesOn).flatMap(([name, { isKept }]) => (isKept ? [] : name)))
  const keyspaces = keyspacesOf(survey)
  const isMissed = ({ node, name }: Report): boolean => {
    const { nodes = [] } = keyspaces.get(name) ?? {}
    // A node that has returned with an empty folder is missed under its old id, but runs the type.
    return nodes.some((one) => one.lastName === node) && nodes.every((one) => one.name !== node)
  }
  const atRisk = reports.filter((report) => report.risk !== null && (!opened.has(report.name) || isMissed(report)))
  const unkept = new Set([...atRisk.map(({ name }) => name), ...droppedFromMemory(survey)])
  const failing = survey.nodes.flatMap((node) =>
    failingRequests({ ...node, parts: node.parts.filter(({ name }) => unkept.has(name)) }),
  )
  const isExpected = ({ kind, subject, cause }: Fault): boolean =>
    OF_REPLICAS.includes(kind) ? unkept.has(subject) : failing.some((fault) => fault.cause === cause)
  const remedy = 'finish the update if it drops this type; otherwise run a program that opens the type on all its nodes'
  const dropped = new Set(reports.map(({ name }) => name).filter((name) => !opened.has(name)))
  return [
    ...faults.map((fault): Fault => (isExpected(fault) ? { ...fault, kind: 'type-dropped', remedy } : fault)),
    ...Array.from(dropped, (name) => faultOf(name, atRisk)),
    ...lastCopies(survey),
  ]
}

/** A type in memory leaves no trace on an updated node. It is dropped if all its absent nodes run without it. */
function droppedFromMemory(survey: Survey): readonly string[] {
  const settled = survey.nodes.filter(({ uptimeMs }) => uptimeMs >= OPENING_MS).map(({ name }) => name)
  return survey.nodes.flatMap(keyspacesOn).flatMap(([name, view]) => {
    if (view.storage !== 'memory') return []
    const { bare, offline, unavailable } = absenteesOf(survey, name, view)
    const isOnlyCause = bare.length > 0 && offline.length + unavailable.length === 0
    return isOnlyCause && bare.every((node) => settled.includes(node)) ? name : []
  })
}

function faultOfGroup(subject: string): Fault {
  return {
    severity: 'warning',
    kind: 'type-dropped',
    subject,
    cause: `no program opens the replica group ${subject}, so its state is neither repaired nor backed up`,
    remedy: `run "troupe delete-group ${subject} --yes" if its state is obsolete; otherwise keep all folders, and deploy a program that opens it`,
  }
}

function faultOf(subject: string, atRisk: readonly Report[]): Fault {
  const group = groupNamed(subject)
  if (group !== null) return faultOfGroup(group)
  const remedy = `run "troupe delete-type ${subject}" if its data is obsolete, or deploy a program that opens it`
  const what = `no program opens the stored type ${subject}`
  const report = atRisk.find(({ name }) => name === subject)
  if (report === undefined)
    return { severity: 'notice', kind: 'type-dropped', subject, cause: `${what}, and the store keeps its data`, remedy }
  const cause = `${what}, and its data on ${report.node} is at risk, without repairs or backups: ${report.risk}`
  return { severity: 'warning', kind: 'type-dropped', subject, cause, remedy }
}

function lastCopies({ nodes }: Survey): readonly Fault[] {
  return nodes
    .flatMap(({ parts }) => parts)
    .flatMap(({ kind, status }) => (kind === 'backups' ? (status.lastCopies ?? []) : []))
    .map(({ type, backup }) => ({
      severity: 'notice',
      kind: 'type-dropped',
      subject: type,
      cause: `${backup} is the last backup with the type ${type}, so the retention keeps it`,
      remedy: 'delete that file if the data of this type is obsolete',
    }))
}
