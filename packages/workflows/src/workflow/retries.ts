import { toError } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import type { EntityContext } from '@troupe/data'
import { retryDelayMs } from '../options.ts'
import { ATTEMPTS } from './attempt.ts'
import { disagreement, hasCrashed, versionError } from './blocks.ts'
import type { Calls } from './calls.ts'
import { type RunError, runError } from './errors.ts'
import type { Entry, History } from './history.ts'
import type { RunMessages, RunState } from './messages.ts'
import { isTimer, Replay } from './replay.ts'
import { type RetriedRun, repeatedAfterEnd, rewindOf, withDependents } from './rewind.ts'
import type { Run } from './run.ts'
import { archive } from './timeline.ts'

/** The number of retried entries that one turn moves. Each has less than 2 KiB of key, and 9 KiB of value. */
const SWEPT_ROWS = 100
/** The delays between the attempts of a step that blocks its run, unless its own backoff is longer. */
const RECOVERY_BACKOFF = { minMs: 10_000, maxMs: 3_600_000 } as const

/** Continues a run that has failed, is blocked or keeps failing, after a time, or for an operator, a parent or new code. */
export class Retries {
  readonly #ctx: EntityContext<RunMessages>
  readonly #run: Run
  readonly #state: RunState
  readonly #calls: Calls

  constructor(run: Run) {
    this.#ctx = run.ctx
    this.#run = run
    this.#state = run.state
    this.#calls = run.calls
  }

  /** @returns whether it has repeated anything */
  async retry(): Promise<boolean> {
    if (!this.#canRestart) return this.#retryOpen()
    const refusal = await this.#refusalOfParent()
    if (refusal === null) return this.#restart(null)
    const { system, settings } = this.#run.host
    warnLimited(system, `${this.#run.label}: ${refusal.message}`, undefined, `retry of a child ${settings.id}`)
    return false
  }

  /** A retried parent starts its child again. The child then reports its result, or is retried too. */
  async rejoin(): Promise<boolean> {
    if (this.#state.status === 'completed' || this.#state.isTerminated) this.#run.report()
    return this.#canRestart ? this.#restart(null) : this.#retryOpen()
  }

  async retryFrom(name: string): Promise<RunError | boolean> {
    const { isActive } = this.#run
    const { error, rewinding } = this.#state
    if (isActive && (error !== null || rewinding !== undefined))
      return runError('failed', 'it is undoing steps; wait for that before you retry it from a call')
    if (!isActive && !this.#canRestart) return false
    const from = (await this.#calls.load()).calls.get(name)
    if (from === undefined)
      return runError('not-found', `it has no call with the name "${name}"; see its history`, name)
    if (isActive) return this.#startRewind(from)
    return (await this.#refusalOfParent()) ?? this.#restart(from)
  }

  /** Continues an open run with older code than it needs: it gets the node's version, and skips the undos that this code lacks. */
  async downgrade(): Promise<RunError | boolean> {
    if (!this.#run.isActive) return false
    let hasChanged = this.#run.program === null
    const refusal = hasChanged ? await this.#takeOwnVersion() : null
    if (refusal !== null) return refusal
    if (this.#revive()) hasChanged = true
    await this.#run.turn()
    await this.#run.turn((history) => {
      if (this.#skipLostUndos(history)) hasChanged = true
    })
    return hasChanged
  }

  /** @returns whether there were any */
  #skipLostUndos(history: History): boolean {
    let hasSkipped = false
    const { undo, label, host } = this.#run
    for (const entry of history.calls.values()) {
      const isLost = (entry.isAdded || entry.isLate) && this.#calls.replay?.calls.has(entry.name) === false
      if (!isLost || !history.needsUndo(entry) || undo?.covers(entry) !== true) continue
      host.system.log.warn(`${label}: the undo of "${entry.name}" is skipped, so the effect of that call remains`)
      history.update(entry, { hasUndo: false })
      const started = history.undos.get(entry.name)
      if (started !== undefined) this.#calls.end(started, 'cancelled')
      hasSkipped = true
    }
    return hasSkipped
  }

  /** @returns the error if this node's code does not reach the saved calls */
  async #takeOwnVersion(): Promise<RunError | null> {
    const { system, settings } = this.#run.host
    const { hasLeftovers = false } = this.#state
    const program = { system, code: settings.code, key: this.#ctx.key, version: settings.version, hasLeftovers }
    const replay = new Replay(program, await this.#calls.load(), { passed: Number.POSITIVE_INFINITY })
    await replay.advance()
    const missing = replay.missing(this.#state.error === null ? null : ({ isAdded, isLate }) => !isAdded && !isLate)
    const unreachable = missing && (await replay.unreachable(missing))
    if (unreachable !== undefined) return disagreement(unreachable, replay)
    this.#state.version = settings.version
    return null
  }

  /** Gives each step that blocks the run another attempt, because the code may be fixed. One that crashes would never stop. */
  tryNewCode({ open }: History): void {
    for (const entry of open) if (this.#calls.isExhausted(entry) && !hasCrashed(entry)) this.#calls.schedule(entry)
  }

  // Outages

  /** Gives the steps that block the run another attempt, if the time for that has come. */
  recoverIfDue({ open }: History): void {
    const { recoveryMs } = this.#state
    if (recoveryMs === undefined || recoveryMs > this.#ctx.clock.wall()) return
    delete this.#state.recoveryMs
    for (const entry of open) if (this.#calls.mayRecover(entry)) this.#calls.schedule(entry)
  }

  /** Sets or clears that time at the end of a turn. */
  planRecovery(open: readonly Entry[]): void {
    const ctx = this.#ctx
    const state = this.#state
    const step = open.find((entry) => this.#calls.mayRecover(entry) && this.#calls.callOf(entry.number) !== undefined)
    if (step === undefined && state.recoveryMs !== undefined) {
      delete state.recoveryMs
      ctx.cancel('$advance', 'recovery')
    }
    if (step === undefined || state.recoveryMs !== undefined) return
    const { attempts = ATTEMPTS, backoff } = this.#calls.callOf(step.number)!.options
    const delayMs = retryDelayMs(RECOVERY_BACKOFF, Math.max(0, step.failures - attempts), ctx.random)
    state.recoveryMs = ctx.clock.wall() + Math.max(delayMs, retryDelayMs(backoff, step.failures - 1, ctx.random))
    ctx.alarm('$advance', { at: state.recoveryMs, id: 'recovery' })
  }

  // Children

  /** Decides whether a failed child may run again without its parent. @returns the reason for a rejection */
  async retryChild(id: string): Promise<string | null> {
    const state = this.#state
    if (state.status === null) return 'has been removed, and may have undone it'
    if (state.error !== null) return 'has undone it; retry that run instead'
    const { calls } = await this.#calls.load()
    const entry = [...calls.values()].find((one) => one.kind === 'child' && one.id === id)
    if (entry?.status !== 'failed') return 'has cancelled or replaced it, or has not handled its failure yet'
    if (this.#run.isActive) state.hasRetriedChildren = true
    return null
  }

  async #refusalOfParent(): Promise<RunError | null> {
    const { parent } = this.#state
    if (parent === null) return null
    const { ref, id } = parent
    const why = await this.#ctx
      .ask(ref, '$retryChild', id)
      .catch((error) => `does not answer (${toError(error).message}); try again`)
    return why === null
      ? null
      : runError('failed', `it is not retried, because its parent "${ref.key}" of ${ref.type} ${why}`)
  }

  // Open runs

  async #retryOpen(): Promise<boolean> {
    const wasBlocked = this.#state.status === 'blocked'
    this.#revive()
    if (!(await this.#run.turn())) return false
    let hasRepeated = wasBlocked
    await this.#run.turn((history) => {
      if (this.#hurry(history)) hasRepeated = true
      if (wasBlocked) this.#unblock(history)
    })
    return hasRepeated
  }

  /** Takes the run out of the dead letters. @returns whether it was there */
  #revive(): boolean {
    const { block } = this.#state
    if (block?.isDead !== true) return false
    this.#state.block = { ...block, isDead: false }
    return true
  }

  /** Starts the next attempt of each failed step and undo now. @returns whether there was one */
  #hurry({ open }: History): boolean {
    const calls = this.#calls
    const failed = [...open].filter(
      ({ number, failures }) => failures > 0 && !calls.attempts.has(number) && calls.callOf(number) !== undefined,
    )
    const alarms = new Map(this.#ctx.alarms().map(({ name, id, atMs }) => [`${name} ${id}`, atMs]))
    for (const entry of failed) {
      const dueMs = alarms.get(`$attempt ${entry.number}`)
      if (dueMs !== undefined && !calls.hurried.has(entry.number)) calls.hurried.set(entry.number, dueMs)
      calls.schedule(entry)
    }
    return failed.length > 0
  }

  /** Repeats the other calls that keep a run blocked: an added call that has failed, and a step that has exceeded a limit. */
  #unblock(history: History): void {
    const calls = this.#calls
    const { error, block } = this.#state
    for (const entry of history.open)
      if (entry.kind === 'undo' && !calls.attempts.has(entry.number)) calls.schedule(entry)
    if (block === null || calls.replay?.outcome == null) return
    if (calls.replay.missing(this.#run.undo?.covers) !== undefined) {
      for (const entry of history.calls.values())
        if (entry.isLate && ['failed', 'timed-out'].includes(entry.status) && !history.undos.has(entry.name))
          history.delete(entry)
    } else if (error !== null) return
    const step = history.calls.get(block.error.step!)
    if (error === null && step?.kind === 'step' && step.status === 'failed' && step.error?.reason === 'limit') {
      history.reopen(step)
      calls.schedule(step)
    }
    calls.replay = null
  }

  /** The run first undoes the calls that it repeats, or their effects would happen twice. It then calls `endRewind`. */
  async #startRewind(from: Entry): Promise<RunError | boolean> {
    const run = this.#retriedRun
    if (run.program === null) return versionError(this.#state.version, this.#run.host.settings.version)
    const calls = [...(await withDependents(run, new Set([from])))]
    // A timer that has started together with a repeated call may be its timeout, and must not end early for the repetition.
    const starts = new Set(calls.map(({ after }) => after))
    const repeated = new Set([
      ...calls,
      ...[...run.history.open].filter((one) => isTimer(one) && starts.has(one.after)),
    ])
    return this.#run.turn(() => {
      this.#state.rewinding = { from: from.name, numbers: [...repeated].map(({ number }) => number) }
      this.#calls.endRetriedChildren('$cancel', repeated)
    })
  }

  async endRewind(): Promise<void> {
    const state = this.#state
    const { from, numbers } = state.rewinding!
    const { entries, calls } = this.#calls.history
    delete state.rewinding
    // An error in front of that call still blocks the run.
    state.passed = Math.min(state.passed, calls.get(from)?.after ?? -1)
    await this.#discard(new Set(numbers.flatMap((number) => entries.get(number) ?? [])), from)
  }

  // Ended runs

  get #canRestart(): boolean {
    const { status, isTerminated } = this.#state
    return (status === 'failed' || status === 'cancelled') && isTerminated !== true
  }

  async #restart(from: Entry | null): Promise<boolean> {
    const state = this.#state
    await this.#calls.load()
    const repeated = await repeatedAfterEnd({ ...this.#retriedRun, error: state.error! }, from)
    await this.#discard(repeated, from?.name ?? null)
    Object.assign(state, { status: 'running', endedMs: null, error: null, passed: -1 })
    this.#ctx.cancel('$expire')
    this.#run.limiter.enter(state.dueMs ?? null)
    return this.#run.turn()
  }

  // The history

  get #retriedRun(): RetriedRun {
    const { rewind, round } = this.#state
    return { program: this.#run.program, history: this.#calls.history, rewind, round: round + 1 }
  }

  async #discard(repeated: ReadonlySet<Entry>, from: string | null): Promise<void> {
    const run = this.#retriedRun
    const signals = [...repeated].flatMap(({ signal }) => (signal === null ? [] : run.history.entries.get(signal)!))
    await this.#run.signals.keepIds(signals)
    this.#state.rewind = rewindOf(run, repeated, from)
    this.#state.round = run.round
    await this.sweep()
    await this.#calls.reload()
  }

  /** Moves the entries that a retry has discarded out of the history. */
  async sweep(): Promise<void> {
    const ctx = this.#ctx
    const { obsolete } = this.#state.rewind!
    await archive(obsolete.splice(-SWEPT_ROWS), ctx.rows('history'), ctx.rows('retried'))
    if (obsolete.length > 0) ctx.alarm('$sweep', { afterMs: 0 })
  }
}
