import type { EntityContext } from '@troupe/data'
import type { RunHost } from './host.ts'
import type { RunMessages, RunState } from './messages.ts'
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
    const { waitsFor, deadline, startedMs } = this.#state
    if (
      this.lengthMs === Number.POSITIVE_INFINITY ||
      waitsFor === 'delay' ||
      (waitsFor === 'slot' && this.#pausesInLine)
    )
      return Number.POSITIVE_INFINITY
    // A node of 0.2.0 sets only the alarm.
    const alarm = this.#ctx.alarms().find(({ name }) => name === '$deadline')
    if (deadline === undefined && alarm === undefined) return Number.POSITIVE_INFINITY
    return Math.max(alarm?.atMs ?? 0, (deadline?.fromMs ?? startedMs) + this.lengthMs)
  }

  get isOver(): boolean {
    return this.atMs <= this.#ctx.clock.wall()
  }

  get #pausesInLine(): boolean {
    return !this.#host.defaults.deadlineIncludesLine && this.#host.isClusterUpdated
  }

  start(): void {
    const { lengthMs } = this
    if (lengthMs === Number.POSITIVE_INFINITY) return
    this.#state.deadline = { fromMs: this.#ctx.clock.wall(), lengthMs }
    this.arm()
  }

  /** Called when the run has got its slots. @param sinceMs the start of its wait, which 0.2.0 has not saved */
  resume(sinceMs: number | undefined): void {
    const { deadline } = this.#state
    if (this.#pausesInLine && sinceMs === undefined) return void this.start()
    if (deadline === undefined) return
    if (this.#pausesInLine) deadline.fromMs += this.#ctx.clock.wall() - sinceMs!
    this.arm()
  }

  arm(): void {
    const at = this.atMs
    if (at !== Number.POSITIVE_INFINITY) this.#ctx.alarm('$deadline', { at })
  }

  clear(): void {
    if (this.#state.deadline === undefined && this.lengthMs === Number.POSITIVE_INFINITY) return
    this.#ctx.cancel('$deadline')
    delete this.#state.deadline
  }
}
