import type { Deferred, Handlers } from '@troupe/core'
import { warnLimited } from '@troupe/core/internal'
import { type EntityContext, finishing, job, query } from '@troupe/data'
import { ATTEMPTS } from './attempt.ts'
import { Calls } from './calls.ts'
import { type RunError, runError, thrownError, WorkflowError } from './errors.ts'
import { awaits, type Entry, History, signalKey } from './history.ts'
import type { RunHost } from './host.ts'
import { infoOf, newRunState, type Outcome, POLL_MS, type RunMessages, type RunState } from './messages.ts'
import { appendOutput, outputAfter } from './output.ts'
import { outracedWait } from './races.ts'
import { type Call, describe, type Fault, isTimer, type Program, Replay } from './replay.ts'
import { planRetry } from './retry.ts'
import { Steps } from './steps.ts'
import { archive, type Timeline, timelineOf } from './timeline.ts'

/** The number of retried entries that one turn moves. Each has less than 2 KiB of key, and 9 KiB of value. */
const SWEPT_ROWS = 100
const MAX_PENDING = 10
/** The ids of this many signals that have left the history still prevent a duplicate. */
const KEPT_SIGNAL_IDS = 1_000

/**
 * One run. A turn saves an event, such as the result of a step, passes it to the code, and starts the code's next calls: a step
 * costs one write.
 *
 * Invariants:
 * - An attempt starts only after its entry is saved, so the undo knows every step that may have had an effect.
 * - An undo starts only when no other entry is open.
 * - A run that is undoing starts only those calls that newer code has added in front of an undo.
 */
export class Run {
  readonly #ctx: EntityContext<RunMessages>
  readonly #host: RunHost
  readonly #state: RunState
  readonly #calls: Calls
  /** The callbacks that answer the waiting `$outcome` requests. */
  readonly #polls = new Set<(outcome: Outcome | null) => void>()
  /** The calls that remain to be undone, the next one last. */
  #undos: Call[] | null = null

  constructor(ctx: EntityContext<RunMessages>, host: RunHost) {
    this.#ctx = ctx
    this.#host = host
    this.#state = ctx.state(newRunState())
    this.#calls = new Calls(ctx, host, this.#state)
  }

  handlers(): Partial<Handlers<RunMessages>> {
    const ctx = this.#ctx
    const state = this.#state
    const calls = this.#calls
    const steps = new Steps(ctx, this.#host, this, calls)
    return {
      $start: ({ input, parent }) =>
        state.status === null ? this.#start(input, parent) : parent !== null && this.#rejoin(),
      $signal: ({ name, payload, id }) => this.#signal(name, payload, id),
      $cancel: finishing((reason) => this.#cancel(reason)),
      $terminate: finishing((reason) => this.#terminate(reason)),
      $remove: finishing(() => this.#remove()),
      $retry: () => this.#retry(),
      $retryFrom: (name) => this.#retryFrom(name),
      $advance: finishing(() => this.#recheck()),
      $attempt: job((number, context) => steps.attempt(number, context)),
      $stepEnded: finishing(async ({ id, value }) => {
        if (!this.#isActive || state.error !== null) return
        await this.#load()
        await steps.handedIn(id, value)
      }),
      $due: finishing(async (number) => void (await this.turn(({ entries }) => calls.timeIsUp(entries.get(number)!)))),
      $childEnded: async (ended) => void (await this.turn(() => calls.childEnded(ended))),
      $expire: finishing(() => this.#expire()),
      $sweep: () => this.#sweep(),
      $outcome: () => this.#poll(),
      $info: query(() => infoOf(ctx.key, state)),
      $history: query((start) => this.#timeline(start ?? 0)),
      $output: query((after) => outputAfter(ctx.rows('output'), after, !this.#isActive)),
    }
  }

  /** Names the run in the log. */
  get label(): string {
    return `run "${this.#ctx.key}" of ${this.#host.settings.id}`
  }

  get #outcome(): Outcome {
    const { status, result, block, error } = this.#state
    return { status, result, error: block?.error ?? error }
  }

  get #isActive(): boolean {
    return this.#state.status !== null && this.#state.endedMs === null
  }

  get #nowMs(): number {
    return this.#ctx.clock.wall()
  }

  /** Null if the run needs a newer version of the code. */
  get #program(): Program | null {
    const { system, settings } = this.#host
    const { version } = this.#state
    return version > settings.version ? null : { system, code: settings.code, key: this.#ctx.key, version }
  }

  async #load(): Promise<History> {
    if (this.#calls.loaded !== null) return this.#calls.loaded
    const history = await this.#reload()
    // Runs from before 0.1.0 have no `passed`. Only added calls can keep results from the code of a running run.
    const calls = [...history.calls.values()]
    if (this.#state.status === 'running' && calls.length > 0 && !calls.some(({ isLate }) => isLate))
      this.#state.passed = history.lastOrder
    return history
  }

  async #reload(): Promise<History> {
    this.#calls.unload()
    this.#calls.loaded = await History.load(this.#ctx.rows('history'), this.#state.rewind)
    return this.#calls.loaded
  }

  // Requests

  async #start(value: Uint8Array, parent: RunState['parent']): Promise<boolean> {
    const host = this.#host
    const startedMs = this.#nowMs
    host.counts.started++
    Object.assign(this.#state, {
      status: 'running',
      uid: host.newUid(),
      version: host.settings.version,
      parent,
      startedMs,
    })
    const history = await this.#reload()
    history.add('input', 'input', startedMs, { status: 'completed', endedMs: startedMs, value })
    return this.turn()
  }

  /** A retried parent starts its child again. The child then reports its result, or is retried too. */
  async #rejoin(): Promise<boolean> {
    if (this.#state.status === 'completed' || this.#state.isTerminated) this.#report()
    return this.#retry()
  }

  /** A deferred reply costs nothing until the run ends, whereas a followed query is evaluated after each step. */
  #poll(): Outcome | Deferred<Outcome | null> {
    if (!this.#isActive) return this.#outcome
    // The code may have been fixed since the run last checked it.
    if (this.#state.status === 'blocked') this.#calls.continueSoon()
    const reply = this.#ctx.reply<Outcome | null>()
    const answer = (outcome: Outcome | null): void => {
      this.#polls.delete(answer)
      timer.cancel()
      reply.resolve(outcome)
    }
    const timer = this.#host.system.after(POLL_MS, () => answer(null))
    this.#polls.add(answer)
    return reply
  }

  #answerPolls(): void {
    for (const answer of this.#polls) answer(this.#outcome)
  }

  async #timeline(start: number): Promise<Timeline> {
    const { round, generationStart = 0, rewind } = this.#state
    // A query must not change the state, as `#load` does.
    const history = this.#calls.loaded ?? (await History.load(this.#ctx.rows('history'), rewind))
    return timelineOf(history, round === 0 ? null : { rows: this.#ctx.rows('retried'), start: generationStart }, start)
  }

  /** The history keeps the `id`. An entity's request id would expire before the run ends, and would also repeat a rejection. */
  async #signal(name: string, value: Uint8Array, id: string | null): Promise<RunError | null> {
    const { status } = this.#state
    if (status === null) return runError('not-found', 'no run has this id')
    const history = await this.#load()
    if (history.hasSignal(name, id)) return null
    if (id !== null && (await this.#earlierSignals()).includes(signalKey(name, id))) return null
    if (!this.#isActive) return runError('ended', `it has ended as ${status}, and takes no signal`)
    const waits = [...history.open].filter((entry) => awaits(entry, name))
    const refusal = (waits.length === 0 ? history.refusalOfEntry('signal') : null) ?? history.refusalOf(value)
    if (refusal !== null) return thrownError(refusal)
    await this.turn(() => {
      history.add('signal', name, this.#nowMs, { status: 'completed', endedMs: this.#nowMs, value, id })
      this.#calls.takeSignals(waits.filter(({ isLate }) => !isLate))
    })
    return null
  }

  /** The keys of the latest signals that have left the history, by `continueAsNew` or a retry. */
  async #earlierSignals(): Promise<readonly string[]> {
    if (this.#state.rewind === null) return []
    return (await this.#ctx.rows<readonly string[], string>('signals').get('taken')) ?? []
  }

  async #keepIds(signals: readonly Entry[]): Promise<void> {
    const keys = signals.flatMap(({ name, id }) => (id === null ? [] : [signalKey(name, id)]))
    if (keys.length === 0) return
    this.#ctx.rows('signals').put('taken', [...(await this.#earlierSignals()), ...keys].slice(-KEPT_SIGNAL_IDS))
  }

  async #cancel(reason: string): Promise<boolean> {
    if (this.#state.error !== null) return false
    return this.turn(() => {
      this.#state.error = runError('cancelled', reason)
    })
  }

  async #terminate(reason: string): Promise<boolean> {
    if (!this.#isActive) return false
    await this.#load()
    this.#calls.terminate()
    Object.assign(this.#state, { error: runError('cancelled', reason), isTerminated: true, pending: [] })
    this.#finish('cancelled')
    this.#answerPolls()
    return true
  }

  #remove(): boolean {
    if (this.#state.endedMs === null) return false
    this.#ctx.forget()
    return true
  }

  async #recheck(): Promise<void> {
    const { endedMs, block } = this.#state
    if (endedMs !== null) return this.#expire()
    // The same process has the same code, and a replay would report the run as running until the stray wait has ended.
    if (block?.isStray !== true || block.by !== this.#host.system.uid) return void (await this.turn())
    this.#block(block.error)
    this.#answerPolls()
  }

  /** Removes a run that has ended, or sets the time for that. */
  #expire(): void {
    const { endedMs } = this.#state
    if (endedMs === null) return
    const at = endedMs + this.#host.settings.keepMs
    if (at <= this.#nowMs) this.#ctx.forget()
    else if (at === Number.POSITIVE_INFINITY) this.#ctx.cancel('$expire')
    else this.#ctx.alarm('$expire', { at })
  }

  // Retries

  get #canRestart(): boolean {
    const { status, isTerminated } = this.#state
    return (status === 'failed' || status === 'cancelled') && isTerminated !== true
  }

  async #retry(): Promise<boolean> {
    if (this.#canRestart) return this.#restart(null)
    if (this.#state.status !== 'blocked') {
      await this.turn()
      return false
    }
    await this.turn()
    await this.turn((history) => this.#unblock(history))
    return true
  }

  async #retryFrom(name: string): Promise<RunError | boolean> {
    if (this.#isActive)
      return runError('failed', `it is ${this.#state.status}; cancel it before you retry it from a call`)
    if (!this.#canRestart) return false
    const from = (await this.#load()).calls.get(name)
    if (from === undefined)
      return runError('not-found', `it has no call with the name "${name}"; see its history`, name)
    return this.#restart(from)
  }

  async #restart(from: Entry | null): Promise<boolean> {
    const state = this.#state
    const round = state.round + 1
    const history = await this.#load()
    const ended = { program: this.#program, history, error: state.error!, rewind: state.rewind, round }
    if (from?.signal != null) await this.#keepIds([history.entries.get(from.signal)!])
    state.rewind = await planRetry(ended, from)
    Object.assign(state, { status: 'running', round, endedMs: null, error: null, passed: -1 })
    this.#ctx.cancel('$expire')
    await this.#sweep()
    await this.#reload()
    return this.turn()
  }

  /** Moves the entries that a retry has discarded out of the history. */
  async #sweep(): Promise<void> {
    const ctx = this.#ctx
    const { obsolete } = this.#state.rewind!
    await archive(obsolete.splice(-SWEPT_ROWS), ctx.rows('history'), ctx.rows('retried'))
    if (obsolete.length > 0) ctx.alarm('$sweep', { afterMs: 0 })
  }

  /** Repeats the calls that keep a run blocked: a failing undo, an added call that has failed, and a step that has exceeded a limit. */
  #unblock(history: History): void {
    const calls = this.#calls
    const { error, block } = this.#state
    for (const entry of history.open)
      if (entry.kind === 'undo' && !calls.attempts.has(entry.number)) calls.schedule(entry)
    if (block === null || calls.replay?.outcome == null) return
    if (calls.replay.missing(error !== null) !== undefined) {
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

  // Decisions

  /** Applies a change, and continues the run. @returns false, and does nothing, if the run has not started or has ended */
  async turn(change?: (history: History) => unknown): Promise<boolean> {
    if (!this.#isActive) return false
    const state = this.#state
    const wasBlockedBy = state.block === null ? this.#host.system.uid : state.block.by
    const history = await this.#load()
    change?.(history)
    this.#calls.beginTurn()
    const error = await this.#advance()
    this.#calls.endTurn()
    const { open, calls } = this.#calls.loaded ?? history
    const entries = [...open]
    state.steps = calls.size - entries.filter(({ kind }) => kind !== 'undo').length
    state.pending = entries.slice(0, MAX_PENDING).map(({ name }) => name)
    if (error !== null) this.#block(error)
    else if (this.#isActive) Object.assign(state, { block: null, status: state.error === null ? 'running' : 'undoing' })
    if (error === null && wasBlockedBy !== this.#host.system.uid) this.#host.recheckBlocked()
    if (error !== null || !this.#isActive) this.#answerPolls()
    return true
  }

  #block(error: RunError): void {
    const ctx = this.#ctx
    const state = this.#state
    const { replay } = this.#calls
    const { system, settings, counts } = this.#host
    // A bad deployment blocks thousands of runs.
    if (state.block === null)
      warnLimited(system, `${this.label} is blocked: ${error.message}`, replay?.thrown, `blocked ${settings.id}`)
    const sinceMs = state.block?.sinceMs ?? this.#nowMs
    const isStray =
      state.error === null && (replay === null ? error === state.block?.error : faultOf(replay) === 'stray')
    state.block = { error, sinceMs, by: system.uid, isStray }
    state.status = 'blocked'
    counts.blocked++
    const isSet = ctx.alarms().some(({ name, id, atMs }) => name === '$advance' && id === null && atMs > this.#nowMs)
    if (!isSet) ctx.alarm('$advance', { afterMs: this.#host.recheckDelayMs(this.#nowMs - sinceMs) })
  }

  /** @returns the error that blocks the run */
  async #advance(): Promise<RunError | null> {
    const state = this.#state
    const calls = this.#calls
    const { history } = calls
    if (state.error !== null) for (const entry of history.open) if (!entry.isLate) calls.stop(entry, true)
    const program = this.#program
    if (program === null) return this.#advanceWithoutCode()
    calls.replay ??= new Replay(program, history, { passed: state.passed, onStrayEnd: () => this.#wake() })
    const { replay } = calls
    do {
      await replay.advance()
      const missing = replay.missing(state.error !== null)
      if (missing !== undefined) {
        const entry = await replay.unreachable(missing)
        if (entry !== undefined) return disagreement(entry, replay)
        continue
      }
      if (state.error !== null) return this.#undo(replay)
      if (history.open.size + replay.fresh.size === 0) replay.failAsStray()
      const { outcome } = replay
      if (outcome !== null && 'error' in outcome && this.#blocks(outcome.fault)) return bugError(outcome.error)
      for (const value of replay.published.splice(0)) this.publish(value)
      if (outcome === null) state.passed = history.lastOrder
      else if ('error' in outcome) return this.#fail(outcome.error, replay)
      else return 'next' in outcome ? this.#continueAsNew(outcome.next, replay) : this.#complete(outcome.result, replay)
    } while (calls.start(replay))
    return this.#obstacle(replay)
  }

  /** A run of a newer version can end only if it was cancelled, and has nothing to undo. */
  #advanceWithoutCode(): RunError | null {
    const { error, version } = this.#state
    const { history } = this.#calls
    if (error !== null && ![...history.calls.values()].some((entry) => history.needsUndo(entry))) {
      for (const entry of history.open) this.#calls.stop(entry, true)
      return history.open.size === 0 ? this.#finishUndone() : null
    }
    const own = this.#host.settings.version
    return runError('blocked', `it needs version ${version} of the code, but its node has version ${own}`)
  }

  #blocks(fault: Fault): boolean {
    return fault !== 'intended' && (fault !== 'bug' || this.#host.settings.blockOnBugs)
  }

  /** Starts a turn, because the function has ended outside of one. */
  #wake(): void {
    const { system, runs } = this.#host
    const run = runs.get(this.#ctx.key)
    if (!system.stopped) system.after(0, () => run.tell('$advance'))
  }

  publish(value: Uint8Array): void {
    appendOutput(this.#ctx.rows('output'), value)
    this.#state.progress = value
  }

  /** @returns the error that blocks a run whose code agrees with its history */
  #obstacle({ fresh: [next] }: Replay): RunError | null {
    if (next !== undefined && this.#calls.lacksWorkflow(next)) {
      const why = `this node has not called workflows(...) for "${next.target}"`
      return runError('blocked', `child "${next.name}" cannot start: ${why}`, next.name)
    }
    // An added sleep or wait could delay the undo for months, so the run reports it.
    const delay = this.#state.error && [...this.#calls.history.open].find(isTimer)
    if (delay == null) return null
    const why = `the undo waits for "${delay.name}", ${describe(delay)} that newer code has added`
    return runError('blocked', `${why}; guard that call with ctx.version`, delay.name)
  }

  // The end

  #fail(error: RunError, replay: Replay): Promise<RunError | null> {
    const { system, settings } = this.#host
    const isBug = faultOf(replay) === 'bug'
    const wayOut = isBug ? '; pass { blockOnBugs: true } to workflow(...), so that such an error undoes nothing' : ''
    this.#state.error = error
    // The error of a step has already been logged by its attempt.
    if (error.step === null || isBug)
      warnLimited(system, `${this.label} failed: ${error.message}${wayOut}`, replay.thrown, settings.id + wayOut)
    // Check the history again: the undo may need calls that a rollback has removed.
    return this.#advance()
  }

  /** Stops the open entries, and then starts the undos one at a time. @returns the error of an undo that keeps failing */
  #undo(replay: Replay): RunError | null {
    const calls = this.#calls
    const { history } = calls
    for (const entry of history.open) calls.stop(entry, true)
    const [open] = history.open
    if (open !== undefined) {
      const isStuck = open.kind === 'undo' && open.failures >= (calls.callOf(open.number)?.options.attempts ?? ATTEMPTS)
      return isStuck ? { ...open.error!, reason: 'blocked' } : null
    }
    this.#undos ??= [...replay.calls.values()].filter(
      ({ name, options }) => options.undo !== undefined && history.calls.has(name) && !history.undos.has(name),
    )
    const next = this.#undos.pop()
    if (next === undefined) return this.#finishUndone()
    calls.schedule(history.add('undo', next.name, this.#nowMs, { id: history.calls.get(next.name)!.id }))
    return null
  }

  #abandonCalls({ fresh }: Replay): void {
    const unstarted = [...fresh].find((call) => !isTimer(call))
    if (unstarted !== undefined)
      this.#ctx.log.warn(`step "${unstarted.name}" never ran, because the workflow did not await it`)
    for (const entry of this.#calls.history.open) this.#calls.stop(entry, false)
  }

  #complete(result: Uint8Array, replay: Replay): null {
    this.#abandonCalls(replay)
    this.#state.result = result
    return this.#finish('completed')
  }

  /** The next generation starts in a turn of its own, so that a function that only continues cannot hold its node. */
  async #continueAsNew(input: Uint8Array, replay: Replay): Promise<null> {
    const state = this.#state
    const { history } = this.#calls
    this.#abandonCalls(replay)
    this.#warnOfOutracedWait(replay)
    const taken = [...history.entries.values()].filter((one) => one.kind === 'signal' && !history.signals.has(one))
    await this.#keepIds(taken)
    history.restart(input, this.#nowMs)
    Object.assign(state, {
      uid: this.#host.newUid(),
      version: this.#host.settings.version,
      passed: -1,
      generationStart: history.lastNumber + 1,
      rewind: { lastNumber: history.lastNumber, obsolete: state.rewind?.obsolete ?? [] },
    })
    await this.#reload()
    this.#calls.continueSoon()
    return null
  }

  #warnOfOutracedWait(replay: Replay): void {
    const wait = outracedWait(this.#calls.history, replay)
    if (wait === undefined) return
    const { system, settings } = this.#host
    const loss = `the wait "${wait.name}" has taken a signal after it lost a race, and continueAsNew discards that signal`
    const wayOut = 'pass a list of signals to one ctx.waitFor'
    warnLimited(system, `${this.label}: ${loss}; ${wayOut}`, undefined, `outraced ${settings.id}`)
  }

  #finishUndone(): null {
    return this.#finish(this.#state.error!.reason === 'cancelled' ? 'cancelled' : 'failed')
  }

  #finish(status: 'completed' | 'failed' | 'cancelled'): null {
    const state = this.#state
    if (state.block !== null) this.#ctx.cancel('$advance')
    Object.assign(state, { status, endedMs: this.#nowMs, block: null })
    this.#host.counts[status]++
    this.#report()
    this.#expire()
    this.#calls.unload()
    this.#undos = null
    return null
  }

  #report(): void {
    const { parent } = this.#state
    if (parent !== null) this.#ctx.tell(parent.ref, '$childEnded', { ...this.#outcome, id: parent.id })
  }
}

function faultOf({ outcome }: Replay): Fault | null {
  return outcome !== null && 'error' in outcome ? outcome.fault : null
}

function bugError(error: RunError): RunError {
  const kind = error.cause === null || error.cause.name === 'Error' ? '' : `${error.cause.name}: `
  const wayOut = error.reason === 'limit' ? 'fix the code and retry the run' : 'deploy a fix or roll back'
  const { message } = runError('blocked', `${kind}${error.message}; ${wayOut}, or cancel the run to undo it`)
  return { ...error, reason: 'blocked', message }
}

function disagreement(entry: Entry, { outcome, fresh, thrown: original }: Replay): RunError {
  const thrown = outcome !== null && 'error' in outcome ? outcome.error : null
  const saved = `the history has "${entry.name}" as ${describe(entry)}`
  if (thrown !== null && original !== undefined && !(original instanceof WorkflowError)) {
    const message = `${saved}, but the code throws before it (${original.name}: ${thrown.message}); deploy a fix or roll back`
    return { ...runError('blocked', message, entry.name), cause: thrown.cause }
  }
  const added = [...fresh].find(({ options }) => options.added !== true)
  const mark =
    thrown !== null || added === undefined ? '' : `if "${added.name}" is new, pass it { added: true }; otherwise `
  const why = thrown?.message ?? 'the code no longer reaches it'
  const wayOut = `${mark}restore the call, pass its old name as "formerly", guard the change with ctx.version, or retry a failed step`
  const message = `${saved}, but ${why}; ${wayOut}`
  return { ...runError('blocked', message, entry.name), cause: thrown?.cause ?? null }
}
