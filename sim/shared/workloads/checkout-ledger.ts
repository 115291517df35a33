import type { Clock } from '@troupe/core'
import type { HistoryEntry, RunInfo, StartOptions } from '@troupe/workflows'

/** The steps of a checkout that have an undo, in the order of their calls. */
export const UNDOABLE = ['audit', 'reserve', 'charge', 'pack', 'ship'] as const

/** Nodes estimate the cluster's time. */
const CLOCK_ERROR_MS = 1

/** The input of a checkout. */
export interface Plan {
  readonly key: string
  /** This step fails permanently until the run is retried, after its effect. */
  readonly fails: string | null
  /** The first attempt of this step or undo fails. */
  readonly flaky: string
  /** The node crashes once in this step or undo. */
  readonly crash: { readonly at: string; readonly isAfterEffect: boolean }
  readonly sleepMs: number
  readonly waitMs: number
  /** The run continues as new this often before its first step. */
  readonly laps: number
  readonly start: Pick<StartOptions, 'group' | 'delayMs' | 'deadlineMs'>
}

/** The result of a step. Each attempt returns another `token`. */
export interface Receipt {
  readonly name: string
  readonly id: string
  readonly token: number
}

/** The results that the code has seen, by the name under which it asked for them. */
export type Seen = Readonly<Record<string, Receipt>>

/** The facts about one run that its clients and steps have reported. */
export class RunRecord {
  readonly plan: Plan
  /** The answers of `start`. */
  readonly starts: boolean[] = []
  /** `sent` has an unknown outcome. */
  signal: 'sent' | 'saved' | null = null
  cancel: 'sent' | 'saved' | null = null
  /** A retry repeats steps, so only the laws about effects apply afterwards. */
  isRetried = false
  /** A run that may have been terminated may keep any of its effects. */
  isTerminated = false
  hasCrashed = false
  /** The time at which a client has first sent the start. */
  readonly sentMs: number
  chargedMs = Number.POSITIVE_INFINITY
  readonly tokens: Map<string, number> = new Map()
  /** The names of the steps whose effects stand, by id. */
  readonly effects: Map<string, string> = new Map()

  constructor(plan: Plan, sentMs: number) {
    this.plan = plan
    this.sentMs = sentMs
  }
}

/** The outside systems of all runs. They apply an id once, and never after its undo. */
export class Ledger {
  readonly runs: Map<string, RunRecord> = new Map()
  readonly clock: Clock
  /** The first one. */
  violation: string | null = null
  readonly #undone = new Set<string>()
  #tokens = 0
  /** The keys of the runs that have met code that blocks them or their child. They free their slot of `runConcurrency`. */
  readonly blocked: Set<string> = new Set()
  readonly #chargeNames = new Map<string, Set<string>>()
  /** The times during which the functions of the audited runs were open. */
  readonly #spans: { readonly run: RunRecord; readonly fromMs: number; readonly untilMs: number }[] = []

  constructor(clock: Clock) {
    this.clock = clock
  }

  #check(holds: boolean, law: string, { plan }: RunRecord, problem: string): void {
    if (!holds) this.violation ??= `${law}: run ${plan.key} ${problem}`
  }

  /** Checks the results that a step or the end of a run is based on. */
  saw(run: RunRecord, seen: Seen): void {
    for (const [name, receipt] of Object.entries(seen)) {
      this.#check(receipt.name.startsWith(name), 'W6', run, `got the result of ${receipt.name} for ${name}`)
      const first = run.tokens.getOrInsert(name, receipt.token)
      this.#check(run.isRetried || first === receipt.token, 'W3', run, `saw two results of ${name}`)
    }
  }

  apply(run: RunRecord, name: string, id: string): Receipt {
    const nowMs = this.clock.now()
    const isDue = run.isRetried || nowMs + 1 >= run.sentMs + (run.plan.start.delayMs ?? 0)
    this.#check(isDue, 'W5', run, 'began before its delay had ended')
    if (name === 'charge') run.chargedMs = Math.min(run.chargedMs, nowMs)
    if (name === 'ship') this.#check(nowMs + 1 >= run.chargedMs + run.plan.sleepMs, 'W5', run, 'woke early')
    if (rankOf(name) !== -1 && !this.#undone.has(id) && !run.effects.has(id)) {
      this.#check(![...run.effects.values()].includes(name), 'W2', run, `ran ${name} under two ids`)
      run.effects.set(id, name)
    }
    return { name, id, token: ++this.#tokens }
  }

  undo(run: RunRecord, name: string, id: string): void {
    if (this.#undone.has(id)) return
    this.#undone.add(id)
    run.effects.delete(id)
    // A child that fails undoes its own steps, before its parent knows.
    const later = name === 'pack' ? undefined : [...run.effects.values()].find((one) => rankOf(one) > rankOf(name))
    this.#check(later === undefined, 'W4', run, `undid ${name} before ${later}`)
  }

  /** A run has reached the renamed step. @param isStrict whether this code knows only this name of the step */
  charged(key: string, name: string, isStrict: boolean): void {
    const names = this.#chargeNames.getOrInsert(key, new Set()).add(name)
    if (isStrict && names.size > 1) this.blocked.add(key)
  }

  /** Checks a status. A rollback may block a run for a missing added step only if that step is unmarked, or must be undone. */
  observed(run: RunRecord, info: RunInfo | null): void {
    const { plan, cancel, isRetried } = run
    const mayUndo = cancel !== null || isRetried || plan.fails !== null || plan.start.deadlineMs !== undefined
    const isStranded = info?.status === 'blocked' && info.error!.message.includes('the history has "audit"')
    this.#check(!isStranded || mayUndo || !marksAudit(plan), 'W6', run, `is stranded: ${info?.error?.message}`)
  }

  /** Checks the audited runs against the limits on concurrent runs. */
  overlaps(runConcurrency: number): void {
    for (const { run, fromMs } of this.#spans) {
      const open = this.#spans.filter((other) => other.fromMs <= fromMs && fromMs + CLOCK_ERROR_MS < other.untilMs)
      const holders = open.filter((other) => other.run === run || !this.blocked.has(other.run.plan.key))
      this.#check(holders.length <= runConcurrency, 'W9', run, `began as one of ${holders.length} open runs`)
      const { group } = run.plan.start
      const rival = open.find(
        (other) => other.run !== run && group !== undefined && other.run.plan.start.group === group,
      )
      this.#check(rival === undefined, 'W9', run, `began beside ${rival?.run.plan.key} of its group`)
    }
  }

  /** Checks the output of a completed run, whose function publishes one value. */
  published(run: RunRecord, count: number): void {
    this.#check(count === 1 || (run.isRetried && count > 1), 'W3', run, `has published ${count} values`)
  }

  /** Checks a run after all faults. @param result null unless it has completed */
  audit(run: RunRecord, info: RunInfo | null, history: readonly HistoryEntry[], result: Seen | null): void {
    const { plan, starts, effects, isRetried, cancel, signal } = run
    const status = info?.status ?? 'missing'
    this.#check(starts.filter(Boolean).length <= 1, 'W1', run, 'started twice')
    if (!isRetried && history.some(({ kind }) => kind === 'step'))
      this.#spans.push({ run, fromMs: history[0]!.endedMs!, untilMs: info!.endedMs ?? Number.POSITIVE_INFINITY })
    if (run.isTerminated && status === 'cancelled') return
    const { deadlineMs } = plan.start
    const isLate = deadlineMs !== undefined && info?.endedMs != null && info.endedMs - info.startedMs + 1 >= deadlineMs
    const expected = [
      ...(starts.length === 0 ? ['missing'] : []),
      ...(cancel === null && !isLate ? [] : ['cancelled']),
      ...(cancel === 'saved' && !isRetried ? [] : plan.fails === null ? ['completed'] : ['failed']),
      ...(isRetried ? ['completed'] : []),
    ]
    this.#check(
      expected.includes(status),
      'end',
      run,
      `is ${status}, not ${expected}: ${info?.error?.message ?? info?.pending}`,
    )
    const standing = UNDOABLE.filter((name) => [...effects.values()].includes(name))
    // Older code completes a run without the result of the audit that newer code has added.
    const audit = history.find(({ kind, name }) => kind === 'step' && name === 'audit')
    const hasAudit = audit !== undefined && (audit.status === 'completed' || standing.includes('audit'))
    const wanted = UNDOABLE.filter((name) => result !== null && (name in result || (name === 'audit' && hasAudit)))
    this.#check(`${standing}` === `${wanted}`, result ? 'W2' : 'W4', run, `is ${status} with the effects [${standing}]`)
    this.saw(run, result ?? {})
    if (isRetried) return
    const signals = history.filter(({ kind }) => kind === 'signal')
    const counts = signal === 'saved' ? [1] : signal === 'sent' ? [0, 1] : [0]
    this.#check(counts.includes(signals.length), 'W5', run, `has ${signals.length} signals`)
    const wait = history.find(({ kind }) => kind === 'wait')
    const isMissed = wait?.status === 'timed-out' && signals.some(({ startedMs }) => startedMs < wait.endedMs! - 1)
    this.#check(!isMissed, 'W5', run, 'timed out after its signal')
  }
}

/** Whether the code marks the audit as added. */
export function marksAudit({ waitMs }: Plan): boolean {
  return waitMs % 2 === 0
}

function rankOf(name: string): number {
  return (UNDOABLE as readonly string[]).indexOf(name)
}
