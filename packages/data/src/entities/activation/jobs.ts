import { InvalidOptionError } from '@troupe/core'
import { Attempt, onAbort, resumeTrace, runDetached, toError } from '@troupe/core/internal/kernel'
import { internalsOf } from '@troupe/core/internal/operations'
import { DEFAULT_RETRY, slotOf } from '@troupe/strategies/internal'
import type { Handler, JobContext } from '../api/handlers.ts'
import { holdMs, PROVEN_MS, RESUMED } from '../crashes/poison.ts'
import type { Alarm } from '../format/alarm.ts'
import type { Failure, Outcome } from '../format/outcome.ts'
import { decodeValue } from '../format/stored-values.ts'
import { copyOf } from '../format/values.ts'
import { type AlarmReceipt, type Result, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { answerWhenSaved, startCommit } from './commit.ts'
import { guardOf } from './crash-guard.ts'
import { addFailure, commitFailure, type DueAlarm, warnOfRejection } from './due-alarm.ts'
import type { FailureCause, Recovery } from './failures.ts'
import { Inbound } from './inbound.ts'
import { type Disposition, skip } from './mailbox.ts'
import { PERMIT, Permit } from './permit.ts'

/** A handler that `job` has declared. */
export type JobHandler = (payload: unknown, context: JobContext) => unknown

/** One attempt of a job. */
interface Run {
  readonly alarm: Alarm
  readonly attempt: Attempt
  readonly permit: Permit
  /** In ms of the system's clock. */
  readonly sinceMs: number
}

/** Settles the promise of a `commit`. */
interface Settle {
  resolve(result: unknown): void
  reject(error: unknown): void
}

/** The restarts of its entity that have interrupted a job in a row. */
interface Interruptions {
  readonly count: number
  /** The start of the latest interrupted attempt, in ms of the system's clock. */
  readonly sinceMs: number
}

/** They outlive the incarnation, and end with the alarm. They are not saved, because a move costs one more attempt anyway. */
const interruptions = /* @__PURE__ */ new WeakMap<Alarm, Interruptions>()

const ENDED = 'has already finished, or was cancelled or replaced'

/**
 * The running jobs of one incarnation. A job is an alarm that stays stored while its handler runs beside the mailbox.
 *
 * Invariants:
 * - An attempt starts only after its alarm is saved as running, so every later owner of the entity starts another one.
 * - An attempt starts only with its `Permit`, and holds it until its end is saved.
 * - An attempt can commit only while its alarm is in the row, its incarnation lives, and it has not timed out.
 */
export class Jobs {
  readonly #activation: Activation
  readonly #currentTurn: () => Turn
  readonly #running = new Map<Alarm, Run>()
  /** The attempts whose alarms are deleted or replaced in a turn that is not saved yet. */
  readonly #ending = new Set<Run>()

  /** @param currentTurn returns the turn of the handler that the incarnation runs */
  constructor(activation: Activation, currentTurn: () => Turn) {
    this.#activation = activation
    this.#currentTurn = currentTurn
  }

  /** Whether an attempt has its permit. The others have not started their work. */
  get isWorking(): boolean {
    for (const { permit } of this.#running.values()) if (permit.sinceMs !== null) return true
    return false
  }

  /** The jobs that the storage may have as running. */
  get slots(): readonly string[] {
    return [...this.#running.values(), ...this.#ending].map(({ alarm }) => slotOf(alarm))
  }

  /** The start of the earliest of them, in ms of the system's clock. */
  get sinceMs(): number {
    return Math.min(...[...this.#running.values(), ...this.#ending].map(({ sinceMs }) => sinceMs))
  }

  runs(alarm: Alarm): boolean {
    return this.#running.has(alarm)
  }

  /** Starts an attempt for a due alarm. @throws {KeyspaceLimitError} */
  start(due: DueAlarm, handler: JobHandler): void {
    const activation = this.#activation
    const { type } = activation
    if (!type.startsJobs) {
      if (due.alarm.isRunning) guardOf(activation).suspend(due.slot, false)
      else activation.guard?.survived(due.slot)
      answerWhenSaved(due, null)
      return
    }
    const alarm = due.alarm.isRunning ? due.alarm : { ...due.alarm, isRunning: true }
    if (alarm !== due.alarm) {
      const turn = new Turn<Inbound>()
      turn.setAlarm(due.slot, alarm)
      startCommit(activation, turn)
    }
    type.eventLoop.tick()
    const permit = new Permit(activation, due.slot)
    const run: Run = { alarm, attempt: new Attempt(), permit, sinceMs: type.clock.now() }
    this.#running.set(alarm, run)
    answerWhenSaved(due, null)
    const delayMs = this.#delayOf(run)
    if (delayMs > 0) activation.shard.after(delayMs, () => this.#begin(run, handler))
    else this.#begin(run, handler)
  }

  /** A job may be the cause of the restarts that interrupt it, so it must not repeat without a pause. */
  #delayOf({ alarm, sinceMs: nowMs }: Run): number {
    const last = interruptions.get(alarm)
    if (last === undefined) return 0
    const delayMs = Math.ceil(last.sinceMs + holdMs(last.count, (alarm.retry ?? DEFAULT_RETRY).minMs) - nowMs)
    if (delayMs <= 0) return 0
    const { type, path } = this.#activation
    const why = `its entity restarted in its last ${last.count} runs; fix the failing handler, or let it call ctx.replyError`
    type.warn(`the job "${alarm.name}" of ${path} is held back for ${delayMs} ms: ${why}`, `restarts ${alarm.name}`)
    return delayMs
  }

  #begin(run: Run, handler: JobHandler): void {
    const activation = this.#activation
    if (!run.permit.acquire()) return void run.permit.whenOpen(() => this.#begin(run, handler))
    const system = internalsOf(activation.type.system)
    const begin = (): Promise<void> | undefined => {
      if (!this.runs(run.alarm)) return undefined
      if (!run.permit.acquire()) return void run.permit.whenOpen(() => this.#begin(run, handler))
      const { busy } = activation.shard
      const isTimed = busy.start()
      const ended = system.taskContext.run(() =>
        resumeTrace(system.tracing, run.alarm.trace, () => this.#run(run, handler)),
      )
      if (isTimed) busy.returned(activation.key, ended)
      return ended
    }
    const beginInTurn = (): void => {
      // A stop or a move does not wait for the jobs that wait for the thread.
      if (!system.runInTurn(`jobs of ${activation.type.name}`, begin)) run.permit.release()
    }
    activation.gate.release(() => runDetached(system.runtime.scheduler, beginInTurn))
  }

  async #run({ alarm, attempt, permit }: Run, handler: JobHandler): Promise<void> {
    const activation = this.#activation
    const commit = <T>(work: () => T) => this.#queueTurn(alarm, attempt.signal, work) as Promise<Awaited<T>>
    const context: JobContext = attempt.contextOf({
      id: alarm.id,
      attempt: alarm.failures + 1,
      commit,
      [PERMIT]: permit,
    })
    const namer = activation.guard?.namer(slotOf(alarm)) ?? null
    if (namer !== null) Object.assign(context, { [RESUMED]: namer })
    const work = (): unknown => handler(decodeValue(activation.type.codec, alarm.payload), context)
    const timeoutMs = alarm.retry?.timeoutMs
    const timeout = (): Error =>
      new DOMException(`the job "${alarm.name}" timed out after ${timeoutMs} ms`, 'TimeoutError')
    const limit = timeoutMs === undefined ? undefined : { timers: activation.type.system, timeoutMs, error: timeout }
    let lastTurn: () => unknown
    try {
      const result = await attempt.run(work, limit)
      lastTurn = typeof result === 'function' ? (result as () => unknown) : () => {}
    } catch (error) {
      lastTurn = () => addFailure(this.#currentTurn(), activation, alarm, toError(error))
    }
    if (this.runs(alarm)) activation.runner.enqueue(new JobTurn(activation, this, alarm, lastTurn, null))
  }

  #queueTurn(alarm: Alarm, signal: AbortSignal, work: () => unknown): Promise<unknown> {
    if (typeof work !== 'function') throw new InvalidOptionError('commit', 'work', 'a function', work)
    const activation = this.#activation
    let ignore: (() => void) | null = null
    const result = new Promise((resolve, reject) => {
      ignore = onAbort(signal, () => reject(signal.reason))
      // The attempt may time out while the turn is queued.
      const unlessAborted = (): unknown => (signal.aborted ? undefined : work())
      if (this.runs(alarm))
        activation.runner.enqueue(new JobTurn(activation, this, alarm, unlessAborted, { resolve, reject }))
    })
    // This also handles the rejection of a commit that the job does not await: the entity logs a failed turn.
    result.then(ignore, ignore ?? (() => {}))
    return result
  }

  /** Ends the attempts whose alarms a turn has deleted or replaced. Their signals abort when that turn is saved. */
  changed(alarms: readonly Alarm[]): void {
    const current = new Set(alarms)
    for (const [alarm, run] of this.#running) {
      if (current.has(alarm)) continue
      this.#running.delete(alarm)
      this.#ending.add(run)
      if (run.permit.sinceMs === null) run.permit.revoke()
      this.#activation.gate.release(() => {
        this.#ending.delete(run)
        abort(run, ENDED)
      })
    }
  }

  /** Aborts the attempts, because the node stops. The next owner starts them again. */
  interrupt(waitedMs: number): void {
    const activation = this.#activation
    const why = `its node is stopping, and has waited ${waitedMs} ms for it (stopTimeoutMs)`
    for (const [alarm, run] of this.#running) {
      this.#running.delete(alarm)
      const hasRun = run.permit.sinceMs !== null
      guardOf(activation).suspend(slotOf(alarm), hasRun)
      const line = `the job "${alarm.name}" of ${activation.path} is aborted, and will run again: ${why}`
      if (hasRun) activation.type.warn(line, 'stop')
      abort(run, `was interrupted because ${why}`)
    }
  }

  /** Called when the incarnation has ended. */
  end(): void {
    const runs = [...this.#running.values()]
    this.#running.clear()
    // The turns that have ended these attempts are never saved if the entity moves first.
    for (const run of this.#ending) abort(run, ENDED)
    for (const run of runs) {
      this.#countInterruption(run)
      abort(run, 'was interrupted because its entity restarted or moved')
    }
  }

  #countInterruption({ alarm, permit: { sinceMs } }: Run): void {
    if (sinceMs === null) return
    const hasRunWell = this.#activation.type.clock.now() - sinceMs >= PROVEN_MS
    const before = hasRunWell ? 0 : (interruptions.get(alarm)?.count ?? 0)
    interruptions.set(alarm, { count: before + 1, sinceMs })
  }
}

/** @param what the end of a sentence about the job */
function abort({ alarm, attempt, permit }: Run, what: string): void {
  permit.revoke()
  attempt.giveUp(() => new DOMException(`the job "${alarm.name}" ${what}`, 'AbortError'))
}

/** A turn of a running job. It is skipped once that attempt has ended. */
class JobTurn extends Inbound {
  readonly #jobs: Jobs
  readonly #alarm: Alarm
  readonly #work: () => unknown
  /** Null for the last turn, which ends the attempt. The job has no code left that could wait for it. */
  readonly #settle: Settle | null
  #result: unknown

  constructor(activation: Activation, jobs: Jobs, alarm: Alarm, work: () => unknown, settle: Settle | null) {
    super(activation, alarm.name, `job/${slotOf(alarm)}`)
    this.#jobs = jobs
    this.#alarm = alarm
    this.#work = work
    this.#settle = settle
  }

  override admit(): Disposition {
    return this.#jobs.runs(this.#alarm) ? 'run' : skip(this, null)
  }

  /** It stays synchronous if the work is, so that no other code can join its turn. */
  override get ownHandler(): Handler {
    const keep = (result: unknown): void => {
      this.#result = copyOf(result)
    }
    return () => {
      const result = this.#inTrace(this.#work)
      return result instanceof Promise ? result.then(keep) : keep(result)
    }
  }

  override get receipt(): AlarmReceipt | null {
    return this.#settle === null ? { kind: 'alarm', alarm: this.#alarm } : null
  }

  override recover(failure: Failure, cause: FailureCause): Recovery {
    if (cause === 'threw') this.#inTrace(() => commitFailure(this.activation, this.#alarm, failure.cause))
    return 'reject'
  }

  override applied(result: Result): void {
    if (this.#settle === null) warnOfRejection(this.activation, this.name, result)
  }

  /** A skipped turn needs no answer, because the signal of its attempt aborts. */
  override answer(outcome: Outcome | null): void {
    if (outcome instanceof Uint8Array) this.#settle?.resolve(this.#result)
    else if (outcome !== null) this.#settle?.reject(outcome.cause)
  }

  #inTrace<T>(task: () => T): T {
    return resumeTrace(internalsOf(this.activation.type.system).tracing, this.#alarm.trace, task)
  }
}
