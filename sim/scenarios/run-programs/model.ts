import type { RunInfo } from '@troupe/workflows'
import type { Limits, Plan, Service } from './program.ts'
import { type Event, type State, TABLE } from './table.ts'

/** The time that the messages and writes of one event may take. */
export const SLACK_MS = 300
const FIRST_RECOVERY_MS = 10_000
const JITTER = 1.2

/** The bounds of a time that the model cannot know exactly. */
interface Span {
  fromMs: number
  toMs: number
}

interface Start {
  /** Unique for each start. */
  readonly input: number
  readonly group: string | undefined
  readonly dueMs: number
}

interface Run extends Start {
  readonly id: string
  state: State
  /** The latest cell of the table that applied to it. */
  cell: string
  hasBegun: boolean
  isApproved: boolean
  failures: number
  /** The time at which a run that is not running asks for a slot. */
  joins: Span
  /** The start of its deadline. Null until it has a slot. */
  began: Span | null
  next: Start | null
}

/** Predicts the state of each run from the table. The steps report to it, and it judges whether they may run at that time. */
export class Model {
  readonly runs: Map<string, Run> = new Map()
  service: Service = 'up'
  complaint: { readonly rule: string; readonly detail: string } | null = null
  /** Set if a run has ended at its deadline. Both outcomes are correct then, so the program ends. */
  isTied = false
  readonly #limits: Limits
  readonly #now: () => number
  #inputs = 0

  constructor(limits: Limits, now: () => number) {
    this.#limits = limits
    this.#now = now
  }

  expect(holds: boolean, rule: string, id: string): void {
    if (!holds && !this.isTied) this.complaint ??= { rule, detail: `run ${id}, after "${this.runs.get(id)?.cell}"` }
  }

  // Requests

  /** @returns the input for a start, and the expected answer */
  apply(event: Event, id: string, plan: Plan = {}): { readonly input: number; readonly answer: boolean } {
    const run = this.runs.get(id)
    const state = run?.state ?? 'none'
    const start = { input: ++this.#inputs, group: plan.group, dueMs: this.#now() + (plan.delayMs ?? 0) }
    const listed = TABLE[state][event]
    const effect = listed === 'swap' && run!.hasBegun ? 'follow' : listed
    let answer = effect !== undefined
    switch (effect) {
      case 'create':
        this.#create(id, start)
        break
      case 'swap': {
        const created = this.#create(id, start)
        if (state === 'in line' && created.state === state && plan.group === run!.group) created.joins = run!.joins
        answer = false
        break
      }
      case 'follow':
        answer = run!.next === null
        run!.next = start
        break
      case 'save':
        run!.isApproved = true
        break
      case 'cancel':
      case 'terminate':
        run!.next = null
        this.#end(run!, effect === 'cancel' ? 'cancelled' : 'terminated')
        break
      case 'reopen':
        Object.assign(run!, this.#entry(run!))
        break
      case 'attempt':
        if (run!.joins.fromMs > this.#now()) run!.joins = { fromMs: this.#now(), toMs: this.#now() }
        break
      case 'delete':
        this.runs.delete(id)
    }
    if (effect !== undefined && effect !== 'delete') this.runs.get(id)!.cell = `${state} + ${event}`
    return { input: start.input, answer }
  }

  /** A new process attempts each blocking step again. Nobody knows the order of the events that become due meanwhile. */
  restarting(raisesDeadline: boolean): void {
    if (raisesDeadline && this.#limits.deadlineMs !== undefined) this.#limits.deadlineMs += 5_000
    for (const { state, joins } of this.#waiting) {
      if (joins.toMs <= this.#now()) continue
      if (state === 'blocked') joins.fromMs = this.#now()
      joins.toMs = Number.POSITIVE_INFINITY
    }
  }

  restarted(): void {
    for (const { joins } of this.#waiting)
      if (joins.toMs === Number.POSITIVE_INFINITY) joins.toMs = Math.max(joins.fromMs, this.#now())
  }

  #create(id: string, start: Start): Run {
    const run = { id, ...start, ...this.#entry(start), cell: 'follows', hasBegun: false, isApproved: false, next: null }
    this.runs.set(id, run)
    return run
  }

  #entry({ dueMs }: Start): Pick<Run, 'state' | 'joins' | 'began' | 'failures'> {
    const atMs = Math.max(dueMs, this.#now())
    return {
      state: dueMs > this.#now() ? 'delayed' : 'in line',
      joins: { fromMs: atMs, toMs: atMs },
      began: null,
      failures: 0,
    }
  }

  #end(run: Run, state: State): void {
    run.state = state
    if (run.next !== null) this.#create(run.id, run.next)
  }

  // Steps

  /** A step of a run is running. */
  stepped(id: string, input: number): void {
    const run = this.runs.get(id)
    const isOpen = run?.input === input && TABLE[run.state].cancel !== undefined
    this.expect(isOpen, 'W10: a run begins that was stopped or replaced', id)
    if (!isOpen || run.state === 'running') return
    const nowMs = this.#now()
    const { joins, began, group } = run
    this.expect(nowMs + 1 >= joins.fromMs, 'W10: a run begins early', id)
    this.expect(this.#hasRoom(run), 'W9: a run exceeds a limit', id)
    const earlier = this.#waiting.filter((other) => other.joins.toMs + SLACK_MS < joins.fromMs)
    const overtakes = earlier.some((other) =>
      other.group === undefined ? this.#limits.runConcurrency === 1 : other.group === group && began === null,
    )
    this.expect(!overtakes, 'W9: a run overtakes another', id)
    run.began =
      began === null
        ? { fromMs: nowMs, toMs: nowMs }
        : {
            fromMs: began.fromMs + Math.max(0, nowMs - joins.toMs - SLACK_MS),
            toMs: began.toMs + nowMs - joins.fromMs,
          }
    run.state = 'running'
    run.hasBegun = true
  }

  blocked(id: string): void {
    const run = this.runs.get(id)!
    const delayMs = FIRST_RECOVERY_MS * 2 ** run.failures++
    run.state = 'blocked'
    run.joins = { fromMs: this.#now() + delayMs, toMs: this.#now() + JITTER * delayMs }
  }

  ended(id: string, state: 'completed' | 'failed'): void {
    const run = this.runs.get(id)!
    if (state === 'completed') this.expect(run.isApproved, 'W10: a run gets the signal of another', id)
    else this.expect(this.service === 'refusing', 'W8: a retry keeps a failure', id)
    if (this.#deadlineOf(run).fromMs <= this.#now() + SLACK_MS) this.isTied = true
    this.#end(run, state)
  }

  /** Only a deadline undoes a run that nobody has cancelled. */
  undone(id: string, input: number): void {
    const run = this.runs.get(id)
    if (run?.input !== input || run.state === 'cancelled') return
    this.expect(this.#deadlineOf(run).fromMs <= this.#now() + SLACK_MS, 'W11: a run is undone before its deadline', id)
    this.#end(run, 'cancelled')
  }

  // Checks

  /** Whether time has caused no event lately, and causes none within `ms`. */
  isQuietFor(ms: number): boolean {
    const timed = this.#waiting.filter(({ state }) => state !== 'in line')
    const spans = [
      ...timed.map(({ joins }) => joins),
      ...this.#in('running', 'blocked').map((run) => this.#deadlineOf(run)),
    ]
    return spans.every(({ fromMs, toMs }) => toMs + SLACK_MS < this.#now() || fromMs - SLACK_MS > this.#now() + ms)
  }

  /** Call it at a quiet time. */
  compare(listed: readonly RunInfo[]): void {
    const nowMs = this.#now()
    for (const { id } of listed) this.expect(this.runs.has(id), 'table: a removed run exists', id)
    for (const run of this.runs.values()) {
      const { id } = run
      const isInLine = this.#waiting.includes(run) && run.joins.toMs < nowMs
      if (isInLine && run.state === 'delayed') run.state = 'in line'
      const info = listed.find((one) => one.id === id)
      const actual = info?.waitsFor === undefined ? info?.status : { delay: 'delayed', slot: 'in line' }[info.waitsFor]
      const expected = isInLine ? 'in line' : run.state.replace('terminated', 'cancelled')
      this.expect(actual === expected, `table: a run is ${actual}, not ${expected}`, id)
      this.expect((info?.hasReplacement === true) === (run.next !== null), 'table: a wrong replacement', id)
      if (isInLine) this.expect(!this.#hasRoom(run), 'W11: a run waits although no running one has its slot', id)
      else if (run.state === 'running' || run.state === 'blocked')
        this.expect(nowMs < this.#deadlineOf(run).toMs, 'table: a run outlives its deadline', id)
      if (run.state === 'running') this.expect(!run.isApproved, 'W5: a signal is lost', id)
    }
  }

  #hasRoom(run: Run): boolean {
    const { runConcurrency = Number.POSITIVE_INFINITY } = this.#limits
    const hasRival = this.#in('running', 'blocked').some((other) => other !== run && other.group === run.group)
    return this.#in('running').length < runConcurrency && (run.group === undefined || !hasRival)
  }

  #deadlineOf({ began }: Run): Span {
    const { deadlineMs = Number.POSITIVE_INFINITY } = this.#limits
    const { fromMs = Number.POSITIVE_INFINITY, toMs = fromMs } = began ?? {}
    return { fromMs: fromMs + deadlineMs, toMs: toMs + deadlineMs }
  }

  get #waiting(): readonly Run[] {
    return this.#in('delayed', 'in line', 'blocked')
  }

  #in(...states: readonly State[]): readonly Run[] {
    return [...this.runs.values()].filter(({ state }) => states.includes(state))
  }
}
