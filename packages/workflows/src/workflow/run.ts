import type { Deferred, Handlers } from '@troupe/core'
import { warnLimited } from '@troupe/core/internal/operations'
import { type EntityContext, finishing, job, query } from '@troupe/data'
import { hashOf } from '../codec.ts'
import { POLL_MS } from '../waiting.ts'
import { disagreement, functionError, lostHistoryError, lostUndoError, versionError } from './blocks.ts'
import { Calls } from './calls.ts'
import { discardRun } from './dead-runs.ts'
import { Deadline } from './deadline.ts'
import { type RunError, runError } from './errors.ts'
import { type Entry, History } from './history.ts'
import type { RunHost } from './host.ts'
import { RunLimiter } from './limiter.ts'
import { isStranded } from './lost-waits.ts'
import { infoOf, newRunState, type Outcome, type RunMessages, type RunState } from './messages.ts'
import { appendOutput, outputAfter } from './output.ts'
import { describe, type Fault, isTimer, type Program, Replay } from './replay.ts'
import { Retries } from './retries.ts'
import { losersWithSignals, Signals } from './signals.ts'
import { Starts } from './starts.ts'
import { Steps } from './steps.ts'
import { type Timeline, timelineOf } from './timeline.ts'
import { Unawaited } from './unawaited.ts'
import { Undo } from './undo.ts'
import { timesOf } from './waits.ts'

const MAX_PENDING = 10
/** The status shows the error of a step after this many failed attempts. Fewer ones are common, and pass by themselves. */
const FAILING_ATTEMPTS = 3

/**
 * One run. A turn saves an event, such as the result of a step, passes it to the code, and starts the code's next calls: a step
 * costs one write.
 *
 * Invariants:
 * - An attempt starts only after its entry is saved, so the undo knows every step that may have had an effect.
 * - A run that is undoing starts only those calls that newer code has added in front of an undo.
 * - A run with `waitsFor` or `hasYielded` starts no call, unless it is undoing.
 */
export class Run {
  readonly ctx: EntityContext<RunMessages>
  readonly host: RunHost
  readonly state: RunState
  readonly calls: Calls
  readonly deadline: Deadline
  readonly limiter: RunLimiter
  readonly signals: Signals
  readonly retries: Retries
  /** The callbacks that answer the waiting `$outcome` requests. */
  readonly #polls = new Set<(outcome: Outcome | null) => void>()
  #undo: Undo | null = null
  #unawaited: Unawaited | null = null

  constructor(ctx: EntityContext<RunMessages>, host: RunHost) {
    this.ctx = ctx
    this.host = host
    this.state = ctx.state(newRunState())
    this.calls = new Calls(ctx, host, this.state)
    this.deadline = new Deadline(this)
    this.limiter = new RunLimiter(this)
    this.signals = new Signals(this)
    this.retries = new Retries(this)
  }

  handlers(): Partial<Handlers<RunMessages>> {
    const { ctx, state, calls, limiter, deadline, retries } = this
    const starts = new Starts(this)
    const steps = new Steps(ctx, this.host, this, calls)
    return {
      $start: (start) => starts.start(start),
      $startPlanned: (start) => starts.startPlanned(start),
      $startNext: () => (state.next === undefined ? this.#expire() : starts.startNext()),
      $delayEnded: finishing(async () => {
        if (state.waitsFor !== 'delay' || !this.isActive) return
        await calls.load()
        limiter.enter(null)
        await this.#admitted()
      }),
      $granted: finishing((request) => this.#granted(() => limiter.granted(request))),
      $parentReady: finishing(() => this.#granted(() => limiter.parentReady())),
      $deadline: finishing(async () => {
        if (deadline.isOver) await this.#cancel(`the run has not ended within its deadline of ${deadline.lengthMs} ms`)
        else deadline.arm()
      }),
      $signal: ({ name, payload, id }) => this.signals.save(name, payload, id),
      $cancel: finishing(async (reason) => {
        const hadNext = starts.dropNext()
        return (await this.#cancel(reason)) || hadNext
      }),
      $terminate: finishing(async (reason) => {
        const hadNext = starts.dropNext()
        return (await this.#terminate(reason)) || hadNext
      }),
      $remove: finishing(() => this.#remove()),
      $retry: () => retries.retry(),
      $retryFrom: (name) => retries.retryFrom(name),
      $downgrade: () => retries.downgrade(),
      $discard: finishing((missing) => discardRun(this, missing)),
      $retryChild: (id) => retries.retryChild(id),
      $advance: finishing(() => this.#recheck()),
      $attempt: job((number, context) => steps.attempt(number, context)),
      $stepEnded: finishing(async ({ id, value }) => {
        if (!this.isActive || state.error !== null) return
        await calls.load()
        await steps.handedIn(id, value)
      }),
      $due: finishing(async (number) => void (await this.turn(({ entries }) => calls.timeIsUp(entries.get(number)!)))),
      $childEnded: async (ended) => void (await this.turn(() => calls.childEnded(ended))),
      $childInLine: finishing(async ({ id, isInLine }) => {
        await this.turn((history) => {
          const entry = history.openChild(id)
          if (entry !== undefined) deadline.childInLine(entry, isInLine)
        })
      }),
      $childYielded: finishing(async (child) => {
        if (this.isActive)
          await this.turn((history) => calls.yieldedChildren.record(child, history.openChild(child.id)))
        else calls.yieldedChildren.record(child)
      }),
      $expire: finishing(() => this.#expire()),
      $sweep: () => retries.sweep(),
      $outcome: () => this.#poll(),
      $info: query(() => infoOf(ctx.key, state)),
      $times: query(async (check) => ({
        ...(await timesOf(this)),
        ...(check === 'stranded' && { isStranded: await isStranded(this) }),
      })),
      $history: query((start) => this.#timeline(start ?? 0)),
      $output: query((after) => outputAfter(ctx.rows('output'), after, !this.isActive)),
    }
  }

  /** Names the run in the log. */
  get label(): string {
    return `run "${this.ctx.key}" of ${this.host.settings.id}`
  }

  get #outcome(): Outcome {
    const { status, result, block, error, isTerminated } = this.state
    return { status, result, error: block?.error ?? error, ...(isTerminated && { isTerminated }) }
  }

  get isActive(): boolean {
    return this.state.status !== null && this.state.endedMs === null
  }

  get #nowMs(): number {
    return this.ctx.clock.wall()
  }

  /** Null if the run needs a newer version of the code. */
  get program(): Program | null {
    const { system, settings } = this.host
    const { version, hasLeftovers = false } = this.state
    return version > settings.version ? null : { system, code: settings.code, key: this.ctx.key, version, hasLeftovers }
  }

  /** Null unless the run is undoing all its steps, or those that a retry repeats. */
  get undo(): Undo | null {
    const { error, rewinding } = this.state
    const isWhole = error !== null
    if (!isWhole && rewinding === undefined) return null
    if (this.#undo?.isWhole !== isWhole) this.#undo = new Undo(this.calls, isWhole ? null : rewinding!.numbers)
    return this.#undo
  }

  // Requests

  /** @param take returns whether the run was waiting for that slot */
  async #granted(take: () => boolean): Promise<void> {
    // A later load would take the results that a retry has kept for places that the code has passed.
    if (this.state.waitsFor === 'slot') await this.calls.load()
    if (take()) await this.#admitted()
  }

  /** Continues a run that has stopped waiting for its delay or for a slot. The first `ctx.now()` is then the current time. */
  async #admitted(): Promise<void> {
    if (this.state.waitsFor !== undefined) return
    await this.turn((history) => {
      // After a block, the function has already read that time.
      const isFirst = history.calls.size === 0 && this.state.passed < 0
      if (isFirst) history.update(history.entries.get(1)!, { endedMs: this.#nowMs })
    })
  }

  /** A deferred reply costs nothing until the run ends, whereas a followed query is evaluated after each step. */
  #poll(): Outcome | Deferred<Outcome | null> {
    if (!this.isActive) return this.#outcome
    // The code may have been fixed since the run last checked it.
    if (this.state.status === 'blocked') this.calls.continueSoon()
    const reply = this.ctx.reply<Outcome | null>()
    const answer = (outcome: Outcome | null): void => {
      this.#polls.delete(answer)
      timer.cancel()
      reply.resolve(outcome)
    }
    const timer = this.host.system.after(POLL_MS, () => answer(null))
    this.#polls.add(answer)
    return reply
  }

  #answerPolls(): void {
    for (const answer of this.#polls) answer(this.#outcome)
  }

  async #timeline(start: number): Promise<Timeline> {
    const { round, generationStart = 0, rewind } = this.state
    // A query must not change the state, as `load` does.
    const history = this.calls.loaded ?? (await History.load(this.ctx.rows('history'), rewind))
    return timelineOf(history, round === 0 ? null : { rows: this.ctx.rows('retried'), start: generationStart }, start)
  }

  async #cancel(reason: string): Promise<boolean> {
    if (this.state.error !== null) return false
    return this.turn(() => {
      this.state.error = runError('cancelled', reason)
    })
  }

  async #terminate(reason: string): Promise<boolean> {
    if (!this.isActive) return false
    await this.calls.load()
    this.calls.terminate()
    this.calls.endRetriedChildren('$terminate')
    this.retries.planRecovery([])
    Object.assign(this.state, { error: runError('cancelled', reason), isTerminated: true, pending: [] })
    this.#finish('cancelled')
    this.#answerPolls()
    return true
  }

  #remove(): boolean {
    if (this.state.endedMs === null || this.state.next !== undefined) return false
    this.ctx.forget()
    return true
  }

  async #recheck(): Promise<void> {
    const { endedMs, block } = this.state
    if (endedMs !== null) return this.#expire()
    // The same process has the same code, and a replay would report the run as running until the stray wait has ended.
    if (block?.isStray !== true || block.by !== this.host.codeId) return void (await this.turn())
    this.#block(block.error)
    this.#answerPolls()
  }

  /** Removes a run that has ended, or sets the time for that. */
  #expire(): void {
    const { endedMs, next, status } = this.state
    const { keepMs, keepsFailed } = this.host.settings
    if (endedMs === null) return
    if (next !== undefined) return void this.ctx.alarm('$startNext', { afterMs: 0 })
    const at = keepsFailed && status === 'failed' ? Number.POSITIVE_INFINITY : endedMs + keepMs
    if (at <= this.#nowMs) this.ctx.forget()
    else if (at === Number.POSITIVE_INFINITY) this.ctx.cancel('$expire')
    else this.ctx.alarm('$expire', { at })
  }

  // Decisions

  /** Applies a change, and continues the run. @returns false, and does nothing, if the run has not started or has ended */
  async turn(change?: (history: History) => unknown): Promise<boolean> {
    if (!this.isActive) return false
    const state = this.state
    const isNewCode = state.block !== null && state.block.by !== this.host.codeId
    const history = await this.calls.load()
    change?.(history)
    if (state.block?.isDead === true && this.undo === null) return this.#keepDead()
    if (isNewCode) this.retries.tryNewCode(history)
    this.retries.recoverIfDue(history)
    this.calls.beginTurn()
    const error = await this.#advance()
    this.calls.endTurn()
    const { open, calls } = this.calls.loaded ?? history
    const entries = [...open]
    state.steps = calls.size - entries.filter(({ kind }) => kind !== 'undo').length
    state.pending = entries.slice(0, MAX_PENDING).map(({ name }) => name)
    this.#showFailing(entries)
    this.retries.planRecovery(entries)
    if (error !== null) this.#block(error)
    else if (this.isActive) Object.assign(state, { block: null, status: state.error === null ? 'running' : 'undoing' })
    this.#adjustSlot(error !== null)
    this.deadline.endTurn(entries)
    if (error === null && isNewCode) this.host.recheckBlocked()
    if (error !== null || !this.isActive) this.#answerPolls()
    return true
  }

  /** A dead run saves its signals and results, but its code gets them only after a retry. */
  #keepDead(): true {
    if (!this.calls.hasWork) this.limiter.yieldSlot()
    this.#answerPolls()
    return true
  }

  /** Gets the slot back for a child that can continue, or frees it if all work is blocked. */
  #adjustSlot(isBlocked: boolean): void {
    const { state, calls, limiter } = this
    const children = calls.yieldedChildren
    if (children.has('ready')) {
      if (state.hasYielded) limiter.reclaimSlot()
      if (!state.hasYielded) children.resumeReady(calls.history)
    } else if ((isBlocked || children.has('blocked')) && !calls.hasWork) limiter.yieldSlot()
  }

  #showFailing(open: readonly Entry[]): void {
    const { state } = this
    const failing = open.find(({ failures, phase }) => failures >= FAILING_ATTEMPTS && phase === null)
    if (failing !== undefined) state.failing = failing.error!
    else if (state.failing !== undefined) delete state.failing
  }

  #block(error: RunError): void {
    const ctx = this.ctx
    const state = this.state
    const { replay } = this.calls
    const { system, settings, counts } = this.host
    // A bad deployment blocks thousands of runs.
    if (state.block === null)
      warnLimited(system, `${this.label} is blocked: ${error.message}`, replay?.thrown, `blocked ${settings.id}`)
    const sinceMs = state.block?.sinceMs ?? this.#nowMs
    const isStray =
      state.error === null && (replay === null ? error === state.block?.error : faultOf(replay) === 'stray')
    state.block = { error, sinceMs, by: this.host.codeId, isStray }
    state.status = 'blocked'
    counts.blocked++
    const isSet = ctx.alarms().some(({ name, id, atMs }) => name === '$advance' && id === null && atMs > this.#nowMs)
    if (!isSet) ctx.alarm('$advance', { afterMs: this.host.recheckDelayMs(this.#nowMs - sinceMs) })
  }

  /** @returns the error that blocks the run */
  async #advance(): Promise<RunError | null> {
    const state = this.state
    const calls = this.calls
    const { history } = calls
    const { undo, program } = this
    if (!history.canReplay) return lostHistoryError()
    if (undo === null && state.waitsFor !== undefined && !state.hasYielded) return null
    if (undo !== null)
      for (const entry of history.open) if (!entry.isLate && undo.covers(entry)) calls.stop(entry, true)
    if (undo?.isWhole) calls.endRetriedChildren('$cancel')
    if (program === null) return this.#advanceWithoutCode()
    calls.replay ??= new Replay(program, history, { passed: state.passed, onStrayEnd: () => this.#wake() })
    const { replay } = calls
    do {
      await replay.advance()
      if (replay.isOutdated) {
        calls.replay = null
        return this.#advance()
      }
      const missing = replay.missing(undo?.covers)
      if (missing !== undefined) {
        const entry = await replay.unreachable(missing)
        if (entry === undefined) continue
        // A retry removes results too, and a failed call that newer code has added may be deleted.
        const isLost = state.round === 0 && replay.fresh.size === 0 && history.lacksResultBefore(entry)
        if (isLost && replay.outcome === null) return lostHistoryError()
        return undo !== null && entry.isAdded ? lostUndoError(entry) : disagreement(entry, replay)
      }
      if (undo !== null) return this.#advanceUndo(undo, replay)
      if (history.open.size + replay.fresh.size === 0) replay.failAsStray()
      const { outcome } = replay
      if (outcome !== null && 'error' in outcome && outcome.fault !== 'final')
        return functionError(outcome.error, outcome.fault)
      for (const value of replay.published.splice(0)) this.publish(value)
      if (outcome !== null && 'error' in outcome) return this.#fail(outcome.error, replay)
      if (outcome !== null && !(await this.#awaitsLeftovers(replay)))
        return 'next' in outcome ? this.#continueAsNew(outcome.next, replay) : this.#complete(outcome.result)
      state.passed = history.lastOrder
      if (outcome !== null && state.hasLeftovers !== true) {
        state.hasLeftovers = true
        calls.replay = null
        return this.#advance()
      }
    } while (this.#ensureSlot(replay) && calls.start(replay, await this.#losersOf(replay)))
    return this.#obstacle(replay) ?? (this.#unawaited?.replay === replay ? this.#unawaited.error : null)
  }

  #losersOf(replay: Replay): Promise<readonly Entry[]> | readonly Entry[] {
    return replay.overtakenWaits.size === 0 || replay.outcome !== null ? [] : losersWithSignals(replay)
  }

  /** Whether the run outlasts its function, for the calls that the function has not awaited. */
  #awaitsLeftovers(replay: Replay): Promise<boolean> {
    if (this.#unawaited?.replay !== replay) this.#unawaited = new Unawaited(this.calls, replay)
    return this.#unawaited.remain()
  }

  /** Asks for a yielded slot if the run can continue. @returns whether it may start calls */
  #ensureSlot(replay: Replay): boolean {
    const { calls } = this
    if (!calls.lacksSlot) return true
    const [next] = replay.fresh
    const canStart = next !== undefined && !calls.lacksWorkflow(next)
    const isHeldUp = this.#obstacle(replay) !== null || calls.yieldedChildren.has('blocked')
    if (canStart || calls.hasWork || !isHeldUp) this.limiter.reclaimSlot()
    return !calls.lacksSlot
  }

  /** A run of a newer version can end only if it was cancelled, and has nothing to undo. */
  #advanceWithoutCode(): RunError | null {
    const { error, version } = this.state
    const { history } = this.calls
    if (error !== null && ![...history.calls.values()].some((entry) => history.needsUndo(entry))) {
      for (const entry of history.open) this.calls.stop(entry, true)
      return history.open.size === 0 ? this.#finishUndone() : null
    }
    return versionError(version, this.host.settings.version)
  }

  /** Starts a turn, because the function has ended outside of one. */
  #wake(): void {
    const { system, runs } = this.host
    const run = runs.get(this.ctx.key)
    if (!system.stopped) system.after(0, () => run.tell('$advance'))
  }

  publish(value: Uint8Array): void {
    appendOutput(this.ctx.rows('output'), value)
    this.state.progress = value
  }

  /** @returns the error that blocks a run whose code agrees with its history */
  #obstacle({ fresh: [next] }: Replay): RunError | null {
    if (next !== undefined && this.calls.lacksWorkflow(next)) {
      const why = `this node has not called workflows(...) for "${next.target}"`
      return runError('blocked', `child "${next.name}" cannot start: ${why}`, next.name)
    }
    const { calls } = this
    for (const entry of calls.history.open)
      if (calls.isExhausted(entry) && calls.callOf(entry.number) !== undefined) return entry.error
    // An added sleep or wait could delay the undo for months, so the run reports it.
    const delay = this.state.error && [...this.calls.history.open].find(isTimer)
    if (delay == null) return null
    const why = `the undo waits for "${delay.name}", ${describe(delay)} that newer code has added`
    return runError('blocked', `${why}; guard that call with ctx.version`, delay.name)
  }

  // The end

  #fail(error: RunError, replay: Replay): Promise<RunError | null> {
    const { system, settings } = this.host
    this.state.error = error
    // The error of a step has already been logged by its attempt.
    if (error.step === null) warnLimited(system, `${this.label} failed: ${error.message}`, replay.thrown, settings.id)
    // Check the history again: the undo may need calls that a rollback has removed.
    return this.#advance()
  }

  async #advanceUndo(undo: Undo, replay: Replay): Promise<RunError | null> {
    const progress = undo.advance(replay, this.#nowMs)
    if (progress !== 'done') return progress
    if (undo.isWhole) return this.#finishUndone()
    this.#undo = null
    await this.retries.endRewind()
    return this.#advance()
  }

  #abandonCalls(): void {
    for (const entry of this.calls.history.open) this.calls.stop(entry, false)
  }

  #complete(result: Uint8Array): null {
    this.#abandonCalls()
    this.state.result = result
    return this.#finish('completed')
  }

  /** The next generation starts in a turn of its own, so that a function that only continues cannot hold its node. */
  async #continueAsNew(input: Uint8Array, replay: Replay): Promise<null> {
    const state = this.state
    const { history } = this.calls
    for (const loser of await losersWithSignals(replay)) history.takeBack(loser)
    this.#abandonCalls()
    const taken = [...history.entries.values()].filter((one) => one.kind === 'signal' && !history.signals.has(one))
    await this.signals.keepIds(taken)
    if (state.generationStart === undefined) state.inputHash = hashOf(history.entries.get(1)!.value!)
    history.restart(input, this.#nowMs)
    this.calls.unload()
    Object.assign(state, {
      uid: this.host.newUid(),
      version: this.host.settings.startVersion,
      passed: -1,
      generationStart: history.lastNumber + 1,
      rewind: { lastNumber: history.lastNumber, obsolete: state.rewind?.obsolete ?? [] },
    })
    // The trace of an endless run would never end.
    delete state.trace
    await this.calls.reload()
    this.calls.continueSoon()
    return null
  }

  #finishUndone(): null {
    return this.#finish(this.state.error!.reason === 'cancelled' ? 'cancelled' : 'failed')
  }

  #finish(status: 'completed' | 'failed' | 'cancelled'): null {
    const state = this.state
    if (state.block !== null) this.ctx.cancel('$advance')
    Object.assign(state, { status, endedMs: this.#nowMs, block: null })
    if (state.rewinding !== undefined) delete state.rewinding
    this.host.counts[status]++
    this.limiter.leave()
    this.report()
    this.#expire()
    this.calls.unload()
    this.#undo = this.#unawaited = null
    return null
  }

  /** Tells the parent the outcome. */
  report(): void {
    const { parent } = this.state
    if (parent !== null) this.ctx.tell(parent.ref, '$childEnded', { ...this.#outcome, id: parent.id })
  }
}

function faultOf({ outcome }: Replay): Fault | null {
  return outcome !== null && 'error' in outcome ? outcome.fault : null
}
