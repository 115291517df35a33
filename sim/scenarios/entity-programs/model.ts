import { PERIODS } from './interpreter.ts'
import { failuresOf, type Journal, type Message, type Seen, type Turn } from './journal.ts'
import { DURABLE, has, hasSchedules, RETRY, settingOf } from './program.ts'
import { shapeOf, twinAfter } from './twin.ts'

/** The reference model of one entity after a committed turn. It has no storage and no network. */
export interface Snapshot extends Seen {
  /** For each event since the last `forget`, the id of its turn. */
  readonly events: readonly number[]
  /** The changes that the twin of the state's rich part has had since the last `forget`. */
  readonly reshapes: readonly number[]
  /** By key, the turn that wrote each row. The length of the array is above each key that was ever used. */
  readonly rows: readonly (number | undefined)[]
  readonly alarms: Readonly<Record<string, Alarm>>
  /** The turn that led here, and the snapshot before; null for a new entity. */
  readonly turn: Turn | null
  readonly before: Snapshot | null
}

export interface Alarm {
  /** Null for a schedule of the set-up. */
  readonly message: Message | null
  /** The earliest time at which it may ring. */
  readonly dueMs: number
  readonly periodMs: number | null
}

/** A broken rule. Its name begins with the law. */
export interface Complaint {
  readonly rule: string
  readonly detail: string
  /** Whether it only says that something has not happened yet. */
  readonly isPending?: boolean
}

const NEW: Snapshot = {
  writes: [],
  padBytes: 0,
  hasField: true,
  token: null,
  events: [],
  reshapes: [],
  rows: [undefined],
  alarms: {},
  turn: null,
  before: null,
}

/**
 * Replays the turns of one entity in the model.
 *
 * The turns under one fence run in order, and the committed ones are a prefix of them. That prefix includes each turn
 * whose output was seen. The state that the next owner finds usually decides the rest, so few candidates remain.
 *
 * @param seen the turns whose answer or messages have arrived
 * @returns the possible last snapshots, or the observation that fits none
 */
export function replay(journal: Journal, key: string, seen: ReadonlySet<Turn>): readonly Snapshot[] | Complaint {
  const turns = journal.turns.filter((turn) => turn.key === key)
  let possible = new Set([NEW])
  for (const fence of [...new Set(turns.map((turn) => turn.fence))].sort((a, b) => a - b)) {
    const owned = turns.filter((turn) => turn.fence === fence)
    const lastSeen = owned.findLastIndex((turn) => seen.has(turn))
    let front = [...possible]
    possible = new Set()
    for (const [i, turn] of owned.entries()) {
      if (i > lastSeen) for (const snapshot of front) possible.add(snapshot)
      const complaints = front.map((snapshot) => mismatch(journal, snapshot, turn))
      if (i <= lastSeen && !complaints.includes(null)) return complaints.at(-1)!
      front = front.filter((_, j) => complaints[j] === null).flatMap((snapshot) => next(journal, snapshot, turn))
    }
    for (const snapshot of front) possible.add(snapshot)
  }
  return [...possible]
}

/** The snapshots that led to one, oldest first. */
export function historyOf(last: Snapshot): Snapshot[] {
  const history = [last]
  for (let { before } = last; before !== null; before = before.before) history.push(before)
  return history.reverse()
}

/** The answer to `view`. */
export function viewOf({ program }: Journal, key: string, { writes, events }: Snapshot): readonly number[] {
  return key.startsWith('log') ? events.slice(-(settingOf(program, 'keep') ?? events.length)) : writes
}

/** Whether a turn has anything to commit. */
export function hasEffects(turn: Turn): boolean {
  if (turn.end === 'running' || turn.end === 'failure') return false
  const steps = turn.steps
    .map(({ part }) => part)
    .filter(({ op }) => op !== 'silent event' || turn.key.startsWith('log'))
  return has(steps, ...DURABLE) || alarmOf(turn.message) !== null
}

/** The name of the alarm that delivers a message; null for other messages. */
function alarmOf(message: Message | null): string | null {
  const { op, n } = message?.part ?? {}
  if (op === 'schedules') return n === PERIODS.everySecond ? 'everySecond' : 'everyOtherSecond'
  if (op === 'alarm with id' || op === 'job') return `${op} ${message!.id % 2}`
  return op === 'alarm' || op === 'new alarm' || op === 'cron' ? op : null
}

function next(journal: Journal, before: Snapshot, turn: Turn): Snapshot[] {
  if (turn.end === 'failure') return survivorsOf(before, turn.life).flatMap((snapshot) => afterFailure(snapshot, turn))
  const isForgotten = turn.steps.some(({ part }) => part.op === 'forget')
  const after = hasEffects(turn) ? { ...(isForgotten ? NEW : applied(journal, before, turn)), turn, before } : before
  return turn.precedesFailure ? survivorsOf(after, turn.life) : [after]
}

/** The snapshots that a failure may leave. It may drop what tasks have done since the last handler. */
function survivorsOf(last: Snapshot, life: number): Snapshot[] {
  const isOfTask = last.turn?.message === null && last.turn.life === life
  return isOfTask ? [last, ...survivorsOf(last.before!, life)] : [last]
}

/** The last attempt of an alarm or a job deletes it. */
function afterFailure(before: Snapshot, { message }: Turn): Snapshot[] {
  if (!has([message!.part], 'alarm with id', 'job') || failuresOf(message!) < RETRY.attempts) return [before]
  const alarms = Object.entries(before.alarms).filter(([, alarm]) => alarm.message !== message)
  return [before, { ...before, alarms: Object.fromEntries(alarms) }]
}

function applied({ program }: Journal, before: Snapshot, turn: Turn): Snapshot {
  const writes = [...before.writes]
  const events = [...before.events]
  const reshapes = [...before.reshapes]
  const rows = [...before.rows]
  const alarms = { ...before.alarms }
  let { padBytes, hasField, token } = before
  const repeated = (message: Message | null, periodMs: number, afterMs: number): Alarm => ({
    message,
    periodMs,
    dueMs: (Math.floor(afterMs / periodMs) + 1) * periodMs,
  })
  if (hasSchedules(program, turn.key))
    for (const name of ['everySecond', 'everyOtherSecond'] as const) alarms[name] ??= repeated(null, PERIODS[name], 0)
  const rung = alarmOf(turn.message)
  const alarm = alarms[rung ?? '']
  if (alarm?.periodMs) alarms[rung!] = repeated(alarm.message, alarm.periodMs, turn.atMs)
  else if (rung !== null) delete alarms[rung]
  for (const { part, sent } of turn.steps) {
    const { op, n = 0 } = part
    if (op === 'write') writes.push(turn.id)
    if (op === 'reshape') reshapes.push(n)
    if (op === 'append row') rows.push(turn.id)
    if (op === 'put row') rows[n] = turn.id
    if (op === 'delete row' && n < rows.length) rows[n] = undefined
    if (op === 'pad') padBytes = n
    if (op === 'delete field') hasField = false
    if (op === 'write') token = turn.seen.token
    if (has([part], 'write', 'reshape', 'pad', 'delete field', 'silent event')) events.push(turn.id)
    if (has([part], 'alarm', 'new alarm', 'alarm with id', 'job'))
      alarms[alarmOf(sent)!] = { message: sent, dueMs: sent!.atMs + n, periodMs: null }
    if (op === 'cron') alarms[op] = repeated(sent, PERIODS.cron, sent!.atMs)
    if (op === 'delete alarms') for (const name in alarms) if (alarms[name]!.message !== null) delete alarms[name]
  }
  return { ...before, writes, padBytes, hasField, token, events, reshapes, rows, alarms }
}

/** Compares what a turn found and answered with the model. */
function mismatch(journal: Journal, model: Snapshot, turn: Turn): Complaint | null {
  const differs = (rule: string, found: unknown, expected: unknown): Complaint | null => {
    const a = JSON.stringify(found)
    const b = JSON.stringify(expected)
    return a === b ? null : { rule, detail: `turn ${turn.id} of ${turn.key} has ${a}, the model ${b}` }
  }
  const { seen, message } = turn
  const state = differs('', [seen.writes, seen.padBytes], [model.writes, model.padBytes])
  if (state !== null) return { ...state, rule: ruleOfState(journal, model, turn) }
  const initial =
    differs(
      'E10 Invisible eviction: a deleted field differs from the committed turns',
      seen.hasField,
      model.hasField,
    ) ?? differs('E2 Atomic: a saved default of the state has changed', seen.token, model.token ?? seen.token)
  if (initial !== null) return initial
  const rich = differs('E10 Invisible eviction: the state differs from its twin', turn.shape, twinOf(model))
  if (rich !== null) return rich
  for (const [i, { part, found }] of turn.steps.entries()) {
    if (found === undefined) continue
    const current = applied(journal, model, { ...turn, steps: turn.steps.slice(0, i) })
    const { rows, alarms, reshapes } = current
    if (part.op === 'read rich row') {
      const expected = reshapes.length === 0 ? shapeOf(undefined) : twinOf(current)
      const wrong = differs('E10 Invisible eviction: a row differs from its twin', found, expected)
      if (wrong !== null) return wrong
      continue
    }
    const all = rows.flatMap((value, key) => (value === undefined ? [] : [{ key, value }]))
    const ids = Object.values(alarms).flatMap((alarm) => alarm.message?.id ?? [])
    // The model deletes an alarm when a turn handles or stashes it, and the entity when its last turn ends.
    const listed = (some: readonly number[]): number[] =>
      some.filter((id) => id !== message?.id && !journal.messages[id]!.turns.some(({ end }) => end === 'stash')).sort()
    const wrong =
      part.op === 'list alarms'
        ? differs('E7 Alarms: the list of alarms is wrong', listed(found as number[]), listed(ids))
        : differs('E2 Atomic: the rows differ from the committed turns and the current one', found, [
            rows[part.n!],
            all.filter(({ key }) => key >= part.n!),
            all.toReversed().slice(0, part.n),
          ])
    if (wrong !== null) return wrong
  }
  const { op, n } = message?.part ?? {}
  // A job whose last turn was stashed starts again after a move.
  const isLive = (job: Message): boolean =>
    Object.values(model.alarms).some((alarm) => alarm.message === job) || job.turns.some(({ end }) => end === 'stash')
  if (op === 'job step' && !isLive(journal.messages[n!]!))
    return { rule: 'E7 Alarms: a job commits after its end', detail: `turn ${turn.id} of ${turn.key}` }
  const name = alarmOf(message)
  const alarm = model.alarms[name ?? '']
  // The alarm of a turn that stashed it is deleted already.
  if (name !== null && !message!.turns.some(({ end, id }) => end === 'stash' && id < turn.id)) {
    const detail = `turn ${turn.id} of ${turn.key} handles "${name}"`
    if (message!.part.op !== 'schedules' && alarm?.message !== message)
      return { rule: 'E7 Alarms: an alarm rings that is not set', detail }
    // Wall clocks count whole ms.
    if (turn.atMs + 1 < (alarm?.dueMs ?? 0)) return { rule: 'E7 Alarms: an alarm rings early', detail }
  }
  const { writes, events, shape } = answerOf(journal, turn) ?? {}
  const after = applied(journal, model, turn)
  const kept = viewOf(journal, turn.key, model)
  const numbered = kept.map((id, i) => [model.events.length - kept.length + i + 1, id])
  // The events of a task may be committed only with this turn.
  const areEventsKnown = events !== undefined && model.turn?.message !== null
  return (
    (writes ? differs('E1 Isolation: an answer is not a copy', writes, after.writes) : null) ??
    (shape ? differs('E10 Invisible eviction: an answer differs from that of the twin', shape, twinOf(after)) : null) ??
    (areEventsKnown ? differs('E2 Atomic: the events differ from the committed ones', events, numbered) : null)
  )
}

/** The shapes of twins, by their changes. The judge replays all turns many times. */
const twins = new Map<string, string>()
const MAX_TWINS = 10_000

function twinOf({ reshapes }: Snapshot): string {
  if (twins.size > MAX_TWINS) twins.clear()
  return twins.getOrInsertComputed(reshapes.join(''), () => shapeOf(twinAfter(reshapes)))
}

function answerOf({ messages }: Journal, turn: Turn) {
  return messages.find(({ outcome }) => outcome?.turn === turn && outcome.answer?.writes)?.outcome?.answer
}

/** Names the law by the first write that differs. */
function ruleOfState({ turns }: Journal, model: Snapshot, { seen, key }: Turn): string {
  const extra = turns[seen.writes.find((id) => !model.writes.includes(id)) ?? -1]
  const missing = turns[model.writes.find((id) => !seen.writes.includes(id)) ?? -1]
  if (extra !== undefined && extra.key !== key) return 'E1 Isolation: the state has a write to another key'
  if (extra?.end === 'failure') return 'E2 Atomic: the state has a write of a failed turn'
  if (missing?.message === null) return 'E8 Nothing vanishes: the state lacks a write of a task'
  if (missing !== undefined) return 'E2 Atomic: the state lacks a committed write'
  return 'E2 Atomic: the state differs from the committed turns'
}
