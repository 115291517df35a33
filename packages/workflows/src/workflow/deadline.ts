import type { EntityContext } from '@troupe/data'
import type { Entry } from './history.ts'
import type { RunHost } from './host.ts'
import type { RunMessages, RunState } from './messages.ts'
import { isTimer } from './replay.ts'
import type { Run } from './run.ts'

/** The deadline of one run. A deployment can raise or remove it, but never shortens it, because that would undo open runs. */
export class Deadline {
  readonly #ctx: EntityContext<RunMessages>
  readonly #host: RunHost
  readonly #state: RunState

  constructor({ ctx, host, state }: Run) {
    this.#ctx = ctx
    this.#host = host
    this.#state = state
  }

  get lengthMs(): number {
    return Math.max(this.#state.deadlineMs ?? this.#host.settings.deadlineMs, this.#state.deadline?.lengthMs ?? 0)
  }

  /** Infinite if the run has no deadline, or if its time is not running. */
  get atMs(): number {
    const { waitsFor, deadline } = this.#state
    if (deadline?.pausedMs !== undefined) return Number.POSITIVE_INFINITY
    const isPaused = waitsFor === 'delay' || (waitsFor === 'slot' && this.#pausesInLine)
    return isPaused ? Number.POSITIVE_INFINITY : this.#unpausedAtMs
  }

  get #unpausedAtMs(): number {
    const { deadline, startedMs } = this.#state
    if (this.lengthMs === Number.POSITIVE_INFINITY) return Number.POSITIVE_INFINITY
    // A node of 0.2.0 sets only the alarm.
    const alarm = this.#ctx.alarms().find(({ name }) => name === '$deadline')
    if (deadline === undefined && alarm === undefined) return Number.POSITIVE_INFINITY
    return Math.max(alarm?.atMs ?? 0, (deadline?.fromMs ?? startedMs) + this.lengthMs)
  }

  get isOver(): boolean {
    return this.atMs <= this.#ctx.clock.wall()
  }

  get #pausesInLine(): boolean {
    return this.#host.isClusterUpdated
  }

  start(): void {
    const { lengthMs } = this
    if (lengthMs === Number.POSITIVE_INFINITY) return
    this.#state.deadline = { fromMs: this.#ctx.clock.wall(), lengthMs }
    this.arm()
  }

  /** Called when the run has got its slots. @param sinceMs the start of its wait, which 0.2.0 has not saved */
  resume(sinceMs: number | undefined): void {
    this.#adoptAlarm()
    const { deadline } = this.#state
    if (this.#pausesInLine && sinceMs === undefined) return void this.start()
    if (deadline === undefined) return
    if (this.#pausesInLine) deadline.fromMs += this.#ctx.clock.wall() - sinceMs!
    this.arm()
  }

  /** Records that a child has begun or ended a wait for a slot. */
  childInLine({ number }: Entry, isInLine: boolean): void {
    const others = this.#state.childrenInLine?.filter((other) => other !== number) ?? []
    this.#state.childrenInLine = isInLine ? [...others, number] : others
  }

  /** Pauses while the run's only work is children in line, and lets the deadlines above it do the same. */
  endTurn(open: readonly Entry[]): void {
    const state = this.#state
    const { parent, waitsFor } = state
    const isBehindChildren = this.#hasOnlyChildrenInLine(open)
    // `resume` accounts for the run's own wait.
    this.#setPaused(isBehindChildren && waitsFor === undefined && this.#pausesInLine)
    if (parent?.hasDeadline !== true) return
    const isInLine = (isBehindChildren || waitsFor === 'slot') && this.#pausesInLine
    if (isInLine === (state.hasReportedLine ?? false)) return
    state.hasReportedLine = isInLine
    this.#ctx.tell(parent.ref, '$childInLine', { id: parent.id, isInLine })
  }

  /** Also forgets the children that have ended. */
  #hasOnlyChildrenInLine(open: readonly Entry[]): boolean {
    const state = this.#state
    if (state.childrenInLine === undefined) return false
    const reported = new Set(state.childrenInLine)
    const work = open.filter((entry) => !isTimer(entry))
    state.childrenInLine = work.map(({ number }) => number).filter((number) => reported.has(number))
    return work.length > 0 && work.length === state.childrenInLine.length
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused) this.#adoptAlarm()
    const { deadline } = this.#state
    if (deadline === undefined) return
    if (isPaused) deadline.pausedMs ??= this.#ctx.clock.wall()
    else if (deadline.pausedMs !== undefined) {
      deadline.fromMs += this.#ctx.clock.wall() - deadline.pausedMs
      delete deadline.pausedMs
      this.arm()
    }
  }

  arm(): void {
    this.#adoptAlarm()
    const at = this.atMs
    if (at !== Number.POSITIVE_INFINITY) this.#ctx.alarm('$deadline', { at })
  }

  /** Saves the deadline of a run of 0.2.0, whose alarm may pass during a pause. */
  #adoptAlarm(): void {
    const { lengthMs } = this
    const atMs = this.#unpausedAtMs
    if (atMs !== Number.POSITIVE_INFINITY) this.#state.deadline ??= { fromMs: atMs - lengthMs, lengthMs }
  }

  clear(): void {
    if (this.#state.deadline === undefined && this.lengthMs === Number.POSITIVE_INFINITY) return
    this.#ctx.cancel('$deadline')
    delete this.#state.deadline
  }
}
