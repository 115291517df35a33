import type { WaitingView } from '@troupe/data/internal'
import type { QueueOverview, RunTrouble } from '@troupe/workflows/internal'
import type { NodeHealth } from '../report.ts'
import { counted, explained, type Fault, type FaultKind } from './fault.ts'
import { backlogOf, type Survey, waitingOf } from './survey.ts'

/** By workflow; null if the runs could not be counted. The faults of the store, or `overloaded`, then name the cause. */
export type TroubledRuns = ReadonlyMap<string, RunTrouble | null>

/** By queue; null if a partition has not answered. The faults of the store then name the cause. */
export type QueueOverviews = ReadonlyMap<string, QueueOverview | null>

const MAX_ERROR_LENGTH = 200
/** A worker that restarts within this time causes no fault. */
const NO_WORKER_MS = 5_000
/** A dead letter counts as new for this long. */
const NEW_DEAD_MS = 3_600_000

/** For a node that knows only the number of blocked runs. */
export function troubleOf(blocked: number): RunTrouble {
  return { blocked: { count: blocked, example: null }, failing: { count: 0, example: null } }
}

const KINDS: readonly FaultKind[] = [
  'entities-failing',
  'handler-missing',
  'handler-failing',
  'suspect',
  'hot-key',
  'runs-blocked',
  'runs-failing',
  'no-worker',
  'dead-letters',
  'backups-failing',
  'type-dropped',
  'outbox-stuck',
]

/** Whether a fault is one of `workFaults`. An update may repair it, and it does not make a restart unsafe. */
export function isOfWork({ kind }: Fault): boolean {
  return KINDS.includes(kind)
}

/** The faults of entities, workflows, queues, backups and the outbox. */
export function workFaults(survey: Survey, runs: TroubledRuns, queues: QueueOverviews): readonly Fault[] {
  return [
    ...survey.nodes.flatMap(failingEntities),
    ...waitingOf(survey).map(waitingWork),
    ...deadLettersOfEntities(survey),
    ...survey.nodes.flatMap(suspects),
    ...survey.nodes.flatMap(hotKeys),
    ...survey.nodes.flatMap(failingBackups),
    ...stuckCalls(survey),
    ...[...runs].flatMap(([workflow, trouble]) => (trouble === null ? [] : runFaults(workflow, trouble))),
    ...[...queues].flatMap(([name, queue]) =>
      queue === null ? [] : [...missingWorker(survey, name, queue), ...deadLetters(name, queue)],
    ),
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

function waitingWork({ type, kind, message, count, behind, ageMs, key, error }: WaitingView): Fault {
  const work = `${counted(count, kind)} "${message.slice(0, MAX_ERROR_LENGTH)}"`
  const oldest = `the oldest, for the key "${key}", has waited for ${Math.round(ageMs / 1_000)} s`
  const held = behind === 0 ? '' : `, and ${counted(behind, 'other message')} cannot pass`
  if (error !== undefined) {
    const cause = `entities ${type} keep failing to handle ${work}: ${oldest}${held}: ${error.slice(0, MAX_ERROR_LENGTH)}`
    const remedy = `fix the cause, or see "troupe waiting ${type}" to move the work to the dead letters`
    return { severity: 'warning', kind: 'handler-failing', subject: type, cause, remedy }
  }
  const cause = `entities ${type} have no handler for ${work}: ${oldest}${held}`
  const remedy = `deploy a program with that handler, or see "troupe waiting ${type}" to move the work to the dead letters`
  return { severity: 'warning', kind: 'handler-missing', subject: type, cause, remedy }
}

function deadLettersOfEntities({ nodes }: Survey): readonly Fault[] {
  const views = nodes
    .flatMap(({ parts }) => parts)
    .flatMap(({ kind, name, status }) =>
      (kind === 'entities' ? (status.deadLetters ?? []) : []).map((view) => ({ name, ...view })),
    )
  views.sort((a, b) => Number(b.hasFailed) - Number(a.hasFailed) || a.ageMs - b.ageMs)
  return Array.from(
    Map.groupBy(views, ({ name }) => name),
    ([subject, ofType]) => {
      const { message, error, ageMs, hasFailed } = ofType[0]!
      const count = ofType.reduce((sum, view) => sum + view.count, 0)
      const cause = `entities ${subject} have ${counted(count, 'dead letter')}, most recently "${message}": ${error.slice(0, MAX_ERROR_LENGTH)}`
      return deadLetterFault(subject, cause, `troupe dead-letters ${subject}`, hasFailed && ageMs < NEW_DEAD_MS)
    },
  )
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

function hotKeys({ name: node, parts, overloads }: NodeHealth): readonly Fault[] {
  const faultOf = (subject: string, key: string, what: string): Fault => ({
    severity: 'notice',
    kind: 'hot-key',
    subject,
    cause: `the key "${key}" of entities ${subject} ${what} of ${node}`,
    remedy: 'divide its work among several keys, because one key cannot use more nodes',
  })
  const byTime = parts.flatMap(({ kind, name, status }) =>
    (kind === 'entities' ? (status.hotKeys ?? []) : []).map((hot) => ({ name, ...hot })),
  )
  const isStarved = (type: string): boolean =>
    parts.some(({ kind, name, status }) => kind === 'entities' && name === type && status.isStarved === true)
  return [
    ...byTime.map(({ name, key, busy }) => faultOf(name, key, `takes ${Math.round(100 * busy)} % of the time`)),
    // A key that waits for I/O, or takes turns with many others, gets little of its node's time.
    ...overloads.flatMap(({ kind, hotKey }) =>
      hotKey === null || isStarved(kind) || byTime.some(({ name, key }) => name === kind && key === hotKey)
        ? []
        : faultOf(kind, hotKey, 'has most of the refused or expired asks'),
    ),
  ]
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

function runFaults(subject: string, trouble: RunTrouble): readonly Fault[] {
  return (['blocked', 'failing'] as const).flatMap((status) => {
    const { count, example } = trouble[status]
    if (count === 0) return []
    // The error of a blocked run ends with its way out. Workflows limit its length.
    const error = status === 'blocked' ? example?.error : example?.error.slice(0, MAX_ERROR_LENGTH)
    const why = example === null ? '' : `, such as "${example.id}": ${error}`
    const cause = `workflow ${subject} has ${counted(count, `${status} run`)}${why}`
    const remedy = `see "troupe workflows ${subject} list --status ${status}"`
    return { severity: 'warning', kind: `runs-${status}` as const, subject, cause, remedy }
  })
}

function missingWorker({ nodes }: Survey, subject: string, queue: QueueOverview): readonly Fault[] {
  const { counts, oldest, isPaused, pausedUntilMs, rateLimit, idleMs = Number.POSITIVE_INFINITY } = queue
  if (oldest === null || oldest.waitedMs < NO_WORKER_MS || isPaused || pausedUntilMs !== undefined) return []
  const parts = nodes.flatMap(({ parts }) => parts)
  if (parts.some(({ kind, name, status }) => kind === 'queue' && name === subject && status.workers > 0)) return []
  // A worker in a process without a console shows only in the jobs that it takes.
  if (counts.active > 0 || idleMs < NO_WORKER_MS + (rateLimit?.perMs ?? 0)) return []
  const waited = `"${oldest.id}" has waited for ${Math.round(oldest.waitedMs / 1_000)} s`
  const cause = `queue ${subject} has ${counted(counts.waiting, 'waiting job')} and no worker: ${waited}`
  const remedy = 'start a process that calls work(), or pause the queue'
  return [{ severity: 'warning', kind: 'no-worker', subject, cause, remedy }]
}

function deadLetters(subject: string, { counts, latestDead }: QueueOverview): readonly Fault[] {
  if (latestDead === undefined) return []
  const { id, error, ageMs } = latestDead
  const cause = `queue ${subject} has ${counted(counts.dead, 'dead letter')}, most recently "${id}": ${error.slice(0, MAX_ERROR_LENGTH)}`
  return [deadLetterFault(subject, cause, `troupe queues ${subject} list --status dead`, ageMs < NEW_DEAD_MS)]
}

function deadLetterFault(subject: string, cause: string, command: string, isNew: boolean): Fault {
  const remedy = `see "${command}", and retry or remove them`
  return { severity: isNew ? 'warning' : 'notice', kind: 'dead-letters', subject, cause, remedy }
}
