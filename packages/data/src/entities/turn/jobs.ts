import { type Cancellable, InvalidOptionError } from '@troupe/core'
import { onAbort, toError, withSignal } from '@troupe/core/internal'
import type { JobContext } from '../handlers.ts'
import { type DueAlarm, JobTurn, type Settle } from '../region/inbound.ts'
import { type Alarm, slotOf } from '../storage/row-format.ts'
import { addFailure } from './alarms.ts'
import type { Life } from './life.ts'
import { Turn } from './turn.ts'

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
  }

  runs(alarm: Alarm): boolean {
    return this.#attempts.has(alarm)
  }

  /** Starts an attempt for a due alarm. @throws {KeyspaceLimitError} */
  start(due: DueAlarm, handler: JobHandler): void {
    const { activation } = this.#life
    const alarm = due.alarm!.isRunning ? due.alarm! : { ...due.alarm!, isRunning: true }
    if (alarm !== due.alarm) {
      const turn = new Turn()
      turn.alarms = new Map([[slotOf(alarm), alarm]])
      activation.commit(turn)
    }
    const attempt = new Attempt(alarm)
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

  /** Called when the incarnation has ended. */
  end(): void {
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
  readonly #alarm: Alarm
  #controller: AbortController | null = null
  #reason: Error | string | null = null

  constructor(alarm: Alarm) {
    this.#alarm = alarm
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
      typeof first === 'string' ? new DOMException(`the job "${this.#alarm.name}" ${first}`, 'AbortError') : first,
    )
  }
}
