import { type Cancellable, InvalidOptionError } from '@troupe/core'
import { onAbort, RESUMED, toError, withSignal } from '@troupe/core/internal'
import type { JobContext } from '../api/handlers.ts'
import { addFailure } from '../context/alarms.ts'
import { type Alarm, slotOf } from '../format/row-format.ts'
import type { Life } from '../runner/life.ts'
import { Turn } from '../turn/turn.ts'
import { type DueAlarm, JobTurn, type Settle } from './inbound.ts'

/** A handler that `job` has declared. */
export type JobHandler = (payload: unknown, context: JobContext) => unknown

/** The entity handles the failure of a last turn, and the job has no code left that could wait for it. */
const UNAWAITED: Settle = { resolve: () => {}, reject: () => {} }
const ENDED = 'has already finished, or was cancelled or replaced'

/**
 * The running jobs of one incarnation. A job is an alarm that stays stored while its handler runs beside the mailbox.
 *
 * Invariants:
 * - An attempt starts only after its alarm is saved as running, so every later owner of the entity starts another one.
 * - An attempt can commit only while its alarm is in the row, its incarnation lives, and it has not timed out.
 */
export class Jobs {
  readonly #life: Life
  readonly #attempts = new Map<Alarm, Attempt>()
  /** The attempts whose alarms are deleted or replaced in a turn that is not saved yet. */
  readonly #ending = new Set<Attempt>()

  constructor(life: Life) {
    this.#life = life
    life.activation.shard.region.jobs.all.add(this)
  }

  get isRunning(): boolean {
    return this.#attempts.size > 0
  }

  get isSaved(): boolean {
    return this.#life.activation.isSaved
  }

  /** The jobs that the storage may have as running. */
  get slots(): readonly string[] {
    return [...this.#attempts.values(), ...this.#ending].map(({ alarm }) => slotOf(alarm))
  }

  /** The start of the earliest of them, in ms of the system's clock. */
  get sinceMs(): number {
    return Math.min(...[...this.#attempts.values(), ...this.#ending].map(({ sinceMs }) => sinceMs))
  }

  runs(alarm: Alarm): boolean {
    return this.#attempts.has(alarm)
  }

  /** Starts an attempt for a due alarm. @throws {KeyspaceLimitError} */
  start(due: DueAlarm, handler: JobHandler): void {
    const { activation } = this.#life
    const { region } = activation.shard
    if (region.jobs.isClosed) {
      if (due.alarm!.isRunning) activation.guard.suspend(due.slot, false)
      else activation.knownGuard?.survived(due)
      activation.respond(due, null)
      return
    }
    const alarm = due.alarm!.isRunning ? due.alarm! : { ...due.alarm!, isRunning: true }
    if (alarm !== due.alarm) {
      const turn = new Turn()
      turn.alarms = new Map([[slotOf(alarm), alarm]])
      activation.commit(turn)
    }
    region.jobs.tick()
    const attempt = new Attempt(alarm, region.clock.now())
    this.#attempts.set(alarm, attempt)
    activation.respond(due, null)
    activation.release(() => {
      if (this.runs(alarm)) void this.#run(alarm, handler, attempt)
    })
  }

  async #run(alarm: Alarm, handler: JobHandler, attempt: Attempt): Promise<void> {
    const life = this.#life
    const { activation } = life
    const { types } = activation.shard.region
    const end = (last: () => unknown): void => {
      if (this.runs(alarm) && !attempt.isAborted) activation.enqueue(new JobTurn(this, alarm, last, true, UNAWAITED))
    }
    const fail = (error: unknown): void =>
      end(() => addFailure(life.turnFor('a job'), activation, alarm, toError(error)))
    const timeoutMs = alarm.retry?.[4]
    const expire = (): void => {
      const error = new DOMException(`the job "${alarm.name}" timed out after ${timeoutMs} ms`, 'TimeoutError')
      fail(error)
      attempt.abort(error)
    }
    if (timeoutMs !== undefined) attempt.limit = types.system.after(timeoutMs, expire)
    const commit = <T>(work: () => T) => this.#commit(alarm, attempt.signal, work) as Promise<Awaited<T>>
    const context: JobContext = withSignal({ id: alarm.id, attempt: alarm.failures + 1, commit }, () => attempt.signal)
    const namer = activation.knownGuard?.namer(slotOf(alarm)) ?? null
    if (namer !== null) Object.assign(context, { [RESUMED]: namer })
    try {
      const result = await handler.call(life.handlers, types.decode(alarm.payload), context)
      end(typeof result === 'function' ? (result as () => unknown) : () => {})
    } catch (error) {
      fail(error)
    }
    attempt.limit?.cancel()
  }

  #commit(alarm: Alarm, signal: AbortSignal, work: () => unknown): Promise<unknown> {
    if (typeof work !== 'function') throw new InvalidOptionError('commit', 'work', 'a function', work)
    let ignore: (() => void) | null = null
    const result = new Promise((resolve, reject) => {
      ignore = onAbort(signal, () => reject(signal.reason))
      // The attempt may time out while the turn is queued.
      const unlessAborted = (): unknown => (signal.aborted ? undefined : work())
      if (this.runs(alarm))
        this.#life.activation.enqueue(new JobTurn(this, alarm, unlessAborted, false, { resolve, reject }))
    })
    // This also handles the rejection of a commit that the job does not await: the entity logs a failed turn.
    result.then(ignore, ignore ?? (() => {}))
    return result
  }

  /** Ends the attempts whose alarms a turn has deleted or replaced. Their signals abort when that turn is saved. */
  changed(alarms: readonly Alarm[]): void {
    const current = new Set(alarms)
    for (const [alarm, attempt] of this.#attempts) {
      if (current.has(alarm)) continue
      this.#attempts.delete(alarm)
      this.#ending.add(attempt)
      this.#life.activation.release(() => {
        this.#ending.delete(attempt)
        attempt.abort(ENDED)
      })
    }
  }

  /** Aborts the attempts, because the node stops. The next owner starts them again. */
  interrupt(waitedMs: number): void {
    const { guard, path, shard } = this.#life.activation
    const why = `its node is stopping, and has waited ${waitedMs} ms for it (stopTimeoutMs)`
    for (const [alarm, attempt] of this.#attempts) {
      this.#attempts.delete(alarm)
      guard.suspend(slotOf(alarm), true)
      shard.region.warn(`the job "${alarm.name}" of ${path} is aborted, and will run again: ${why}`, 'stop')
      attempt.abort(`was interrupted because ${why}`)
    }
  }

  /** Called when the incarnation has ended. */
  end(): void {
    this.#life.activation.shard.region.jobs.all.delete(this)
    const attempts = [...this.#attempts.values()]
    this.#attempts.clear()
    // The turns that have ended these attempts are never saved if the entity moves first.
    for (const attempt of this.#ending) attempt.abort(ENDED)
    for (const attempt of attempts) attempt.abort('was interrupted because its entity restarted or moved')
  }
}

/** Creates its signal at the first use. Signals took 13 % of the CPU time in `npm run bench -- workflows`. */
class Attempt {
  /** The timer of `timeoutMs`. */
  limit: Cancellable | null = null
  readonly alarm: Alarm
  readonly sinceMs: number
  #controller: AbortController | null = null
  #reason: Error | string | null = null

  constructor(alarm: Alarm, sinceMs: number) {
    this.alarm = alarm
    this.sinceMs = sinceMs
  }

  get isAborted(): boolean {
    return this.#reason !== null
  }

  get signal(): AbortSignal {
    if (this.#controller === null) {
      this.#controller = new AbortController()
      if (this.#reason !== null) this.abort(this.#reason)
    }
    return this.#controller.signal
  }

  /** @param reason an error, or the end of a sentence about the job. The first reason stays */
  abort(reason: Error | string): void {
    this.#reason ??= reason
    // A handler that ignores its signal may never return.
    this.limit?.cancel()
    const first = this.#reason
    this.#controller?.abort(
      typeof first === 'string' ? new DOMException(`the job "${this.alarm.name}" ${first}`, 'AbortError') : first,
    )
  }
}
