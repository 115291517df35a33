import type { NodeHealth } from '../report.ts'
import { counted, explained, type Fault } from './fault.ts'
import { backlogOf, type Survey } from './survey.ts'

/** The number of blocked runs by workflow; null if they could not be counted. */
export type BlockedRuns = ReadonlyMap<string, number | null>

/** The faults of entities, workflows, queues, backups and the outbox. */
export function workFaults(survey: Survey, blocked: BlockedRuns): readonly Fault[] {
  return [
    ...survey.nodes.flatMap(failingEntities),
    ...survey.nodes.flatMap(suspects),
    ...survey.nodes.flatMap(failingBackups),
    ...stuckCalls(survey),
    ...[...blocked].flatMap(([workflow, count]) => blockedRuns(workflow, count)),
  ]
}

function failingEntities({ name: node, parts }: NodeHealth): readonly Fault[] {
  return parts.flatMap(({ kind, name, status }) => {
    const failing = kind === 'entities' ? (status.failing ?? 0) : 0
    if (failing === 0) return []
    const cause = `entities ${name} on ${node}: ${counted(failing, 'key')} cannot start`
    return { severity: 'warning', kind: 'entities-failing', subject: name, cause, remedy: "see the node's log" }
  })
}

function suspects({ parts }: NodeHealth): readonly Fault[] {
  return parts.flatMap(({ kind, name: subject, status }) =>
    (kind === 'entities' || kind === 'queue' ? (status.suspects ?? []) : []).map(({ name, crashes, isRunning }) => ({
      severity: 'warning',
      kind: 'suspect',
      subject,
      cause: `${name} ${isRunning ? 'is running again' : 'is held back'} after ${crashes} crashes in a row`,
      remedy: 'if it is their cause, fix or cancel it',
    })),
  )
}

function failingBackups({ name: node, parts }: NodeHealth): readonly Fault[] {
  return parts.flatMap(({ kind, name, status }) =>
    (kind === 'backups' ? [status.problem, status.undeleted] : [])
      .filter((problem) => typeof problem === 'string')
      .map((problem) => ({
        severity: 'warning',
        kind: 'backups-failing',
        subject: name,
        ...explained(`backups ${name} on ${node} ${problem}`, `check their folder or bucket, and the log of ${node}`),
      })),
  )
}

function stuckCalls(survey: Survey): readonly Fault[] {
  return backlogOf(survey).flatMap(({ type, problem }) => {
    if (problem === null) return []
    return {
      severity: 'warning',
      kind: 'outbox-stuck',
      subject: type,
      ...explained(problem, 'see the table of the outbox'),
    }
  })
}

function blockedRuns(subject: string, count: number | null): readonly Fault[] {
  if (count === 0) return []
  const fault = { severity: 'warning', kind: 'runs-blocked', subject } as const
  if (count === null)
    return [{ ...fault, cause: `the blocked runs of workflow ${subject} cannot be counted`, remedy: 'try again' }]
  const remedy = `see "troupe workflows ${subject} list --status blocked"`
  return [{ ...fault, cause: `workflow ${subject} has ${counted(count, 'blocked run')}`, remedy }]
}
