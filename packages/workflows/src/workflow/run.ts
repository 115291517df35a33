import { type Deferred, extension, type Handlers, hash32, protocol } from '@troupe/core'
import { Attempt, RESUMED, warnLimited } from '@troupe/core/internal'
import {
  type Entity,
  type EntityContext,
  type EntityRef,
  entity,
  finishing,
  type JobContext,
  job,
  query,
} from '@troupe/data'
import type { WorkflowsView } from '../views.ts'
import { ATTEMPTS, type Attempted, poisoned, runStep, unsaved } from './attempt.ts'
import { type RunError, runError, thrownError, WorkflowError } from './errors.ts'
import { type Entry, History } from './history.ts'
import { infoOf, type Outcome, POLL_MS, type RunMessages, type RunState } from './messages.ts'
import { type Call, describe, type Program, Replay } from './replay.ts'
import type { StepContext } from './workflow.ts'

/** The delay before a blocked run checks its code again doubles between these bounds. */
const MIN_RECHECK_MS = 1_000
const MAX_RECHECK_MS = 60_000
/** Each open call has an alarm or a job, and an entity has at most 1,000. */
const MAX_OPEN = 500
/** Beyond this size, further calls start in the next turn, so that each turn is within the limits of entities. */
const MAX_STARTED_BYTES = 512 * 1024
/** The row and the alarm or message of a call, with the longest ids and without an input. */
const CALL_BYTES = 4 * 1024
/** The number of rows that one turn deletes. Each has less than 2 KiB of key. */
const SWEPT_ROWS = 1_000
const MAX_PENDING = 10
/** A step that takes this long may have blocked its process until the shard moved. */
const SLOW_STEP_MS = 250
const HAND_IN_MS = 60_000
/** Maps each byte to a distinct character, so that an input can be hashed as a string. */
const latin1 = /* @__PURE__ */ new TextDecoder('latin1')

/** The protocol ids of a node's workflows, and the number of runs that have started on it. */
const local = /* @__PURE__ */ extension('workflows', () => ({ ids: new Set<string>(), starts: 0 }))

/** The parts that all runs of one workflow share on a node. */
export interface RunHost extends Pick<Program, 'system' | 'version' | 'code'> {
  /** The id of the protocol. */
  readonly id: string
  readonly keepMs: number
  /** A ref that outlives the activation of the run. */
  runOf(key: string): EntityRef<RunMessages>
  /** See `Entities`. */
  readonly allowsLargeValues: () => boolean
  readonly counts: { -readonly [K in keyof WorkflowsView]: number }
}

/** Defines the entity that has one run per key. */
export function runEntity(host: RunHost): Entity<RunMessages> {
  host.system.extension(local).ids.add(host.id)
  const definition = entity(protocol<RunMessages>(host.id), (ctx) => new Run(ctx, host).handlers(), {
    index: { status: ({ status }: RunState) => status },
  })
  return { ...definition, wrapsValues: true }
}

/**
 * One run. A turn saves an event, such as the result of a step, passes it to the code, and starts the code's next calls: a step
 * costs one write. An attempt is a job, and a sleep is an alarm, so a waiting run can leave memory.
 *
 * Invariants:
 * - An attempt starts only after its entry is saved, so the undo knows every step that may have had an effect.
 * - An undo starts only when no other entry is open.
 * - A run that is undoing starts only those calls that newer code has added in front of an undo.
 */
class Run {
  readonly #ctx: EntityContext<RunMessages>
  readonly #host: RunHost
  readonly #state: RunState
  /** The history and the replay are caches. A failed turn discards them, because it restarts the entity. */
  #loaded: History | null = null
  #replay: Replay | null = null
  /** The running attempts, by the number of their entry. */
  readonly #attempts = new Map<number, Attempt>()
  /** The callbacks that answer the waiting `$outcome` requests. */
  readonly #polls = new Set<(outcome: Outcome | null) => void>()
  /** The calls that remain to be undone, the next one last. */
  #undos: Call[] | null = null
  /** The size of the calls that the current turn has started. */
  #startedBytes = 0

  constructor(ctx: EntityContext<RunMessages>, host: RunHost) {
    this.#ctx = ctx
    this.#host = host
    this.#state = ctx.state<RunState>({
      status: null,
      uid: '',
      version: 0,
      round: 0,
      rewind: null,
      parent: null,
      startedMs: 0,
      endedMs: null,
      steps: 0,
      pending: [],
      result: null,
      error: null,
      block: null,
    })
  }

  handlers(): Handlers<RunMessages> {
    const ctx = this.#ctx
    const state = this.#state
    return {
      $start: ({ input, parent }) =>
        state.status === null ? this.#start(input, parent) : parent !== null && this.#rejoin(),
      $signal: ({ name, payload, id }) => this.#signal(name, payload, id),
      $cancel: finishing(
        (reason) => state.error === null && this.#turn(() => (state.error = runError('cancelled', reason))),
      ),
      $retry: () => this.#retry(),
      $advance: finishing(async () => void (await this.#turn())),
      $attempt: job((number, context) => this.#attempt(number, context)),
      $stepEnded: finishing(({ id, value }) => this.#stepEnded(id, value)),
      $due: finishing(async (number) => {
        await this.#turn(({ entries }) => {
          const entry = entries.get(number)!
          this.#end(entry, entry.kind === 'wait' ? 'timed-out' : 'completed')
        })
      }),
      $childEnded: async (ended) => void (await this.#turn(() => this.#childEnded(ended))),
      $expire: () => ctx.forget(),
      $sweep: () => this.#sweep(),
      $outcome: () => this.#poll(),
      $info: query(() => infoOf(ctx.key, state)),
      $history: query(async (start) => (await this.#load()).timeline(start)),
    }
  }

  get #outcome(): Outcome {
    const { status, result, block, error } = this.#state
    return { status, result, error: block?.error ?? error }
  }

  get #label(): string {
    return `run "${this.#ctx.key}" of ${this.#host.id}`
  }

  get #history(): History {
    return this.#loaded!
  }

  get #isActive(): boolean {
    return this.#state.status !== null && this.#state.endedMs === null
  }

  get #nowMs(): number {
    return this.#ctx.clock.wall()
  }

  async #load(): Promise<History> {
    this.#loaded ??= await History.load(this.#ctx.rows('history'), this.#state.rewind, this.#host.allowsLargeValues)
    return this.#loaded
  }

  // Requests

  #start(value: Uint8Array, parent: RunState['parent']): Promise<boolean> {
    const { system, version, counts } = this.#host
    const startedMs = this.#nowMs
    const uid = system.uid + (system.extension(local).starts++).toString(36)
    counts.started++
    Object.assign(this.#state, { status: 'running', uid, version, parent, startedMs })
    return this.#turn((history) =>
      history.add('input', 'input', startedMs, { status: 'completed', endedMs: startedMs, value }),
    )
  }

  /** A retried parent starts its child again. The child then reports its result, or is retried too. */
  async #rejoin(): Promise<boolean> {
    if (this.#state.status === 'completed') this.#report()
    return this.#retry()
  }

  /** A deferred reply costs nothing until the run ends, whereas a followed query is evaluated after each step. */
  #poll(): Outcome | Deferred<Outcome | null> {
    if (!this.#isActive) return this.#outcome
    // The code may have been fixed since the run last checked it.
    if (this.#state.status === 'blocked') this.#ctx.alarm('$advance', { afterMs: 0 })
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

  /** The history keeps the `id`. An entity's request id would expire before the run ends, and would also repeat a rejection. */
  async #signal(name: string, value: Uint8Array, id: string | null): Promise<RunError | null> {
    const { status } = this.#state
    if (status === null) return runError('not-found', 'no run has this id')
    const history = await this.#load()
    if (history.hasSignal(name, id)) return null
    if (!this.#isActive) return runError('ended', `it has ended as ${status}, and takes no signal`)
    const refusal = history.refusalOfEntry('signal') ?? history.refusalOf(value)
    if (refusal !== null) return thrownError(refusal)
    await this.#turn(() => {
      history.add('signal', name, this.#nowMs, { status: 'completed', endedMs: this.#nowMs, value, id })
      const wait = [...history.open].find(({ kind, target, isLate }) => kind === 'wait' && target === name && !isLate)
      if (wait !== undefined) this.#takeSignal(wait)
    })
    return null
  }

  async #retry(): Promise<boolean> {
    const state = this.#state
    if (state.status === 'blocked') return (await this.#turn()) && this.#turn((history) => this.#unblock(history))
    if (state.status !== 'failed' && state.status !== 'cancelled') return this.#turn().then(() => false)
    state.rewind = (await this.#load()).rewind(state.error!, state.rewind)
    this.#loaded = null
    this.#ctx.alarm('$sweep', { afterMs: 0 })
    this.#ctx.cancel('$expire')
    Object.assign(state, { status: 'running', round: state.round + 1, endedMs: null, error: null })
    return this.#turn()
  }

  /** Deletes the rows that a retry has discarded. */
  #sweep(): void {
    const { obsolete } = this.#state.rewind!
    const rows = this.#ctx.rows('history')
    for (const number of obsolete.splice(-SWEPT_ROWS)) rows.delete(number)
    if (obsolete.length > 0) this.#ctx.alarm('$sweep', { afterMs: 0 })
  }

  /** Repeats a failing undo immediately. Also repeats the added calls that have failed, if they keep the code from its saved calls. */
  #unblock(history: History): void {
    for (const entry of history.open)
      if (entry.kind === 'undo' && !this.#attempts.has(entry.number)) this.#schedule(entry)
    if (this.#replay?.outcome == null || this.#replay.missing(this.#state.error !== null) === undefined) return
    for (const entry of history.calls.values())
      if (entry.isLate && ['failed', 'timed-out'].includes(entry.status) && !history.undos.has(entry.name))
        history.delete(entry)
    this.#replay = null
  }

  // Decisions

  /** Applies a change, and continues the run. @returns false, and does nothing, if the run has not started or has ended */
  async #turn(change?: (history: History) => unknown): Promise<boolean> {
    if (!this.#isActive) return false
    const state = this.#state
    const history = await this.#load()
    change?.(history)
    this.#startedBytes = 0
    const error = await this.#advance()
    const open = [...history.open]
    state.steps = history.calls.size - open.filter(({ kind }) => kind !== 'undo').length
    state.pending = open.slice(0, MAX_PENDING).map(({ name }) => name)
    for (const entry of open) if (entry.phase === 'parked' && this.#callOf(entry.number)) this.#schedule(entry)
    if (error !== null) this.#block(error)
    else if (this.#isActive) Object.assign(state, { block: null, status: state.error === null ? 'running' : 'undoing' })
    if (error !== null || !this.#isActive) for (const answer of this.#polls) answer(this.#outcome)
    return true
  }

  #block(error: RunError): void {
    const ctx = this.#ctx
    const state = this.#state
    if (state.block === null) ctx.log.warn(`the run is blocked: ${error.message}`)
    state.block = { error, sinceMs: state.block?.sinceMs ?? this.#nowMs }
    state.status = 'blocked'
    this.#host.counts.blocked++
    const afterMs = Math.min(MAX_RECHECK_MS, Math.max(MIN_RECHECK_MS, this.#nowMs - state.block.sinceMs))
    ctx.alarm('$advance', { afterMs })
  }

  /** @returns the error that blocks the run */
  async #advance(): Promise<RunError | null> {
    const state = this.#state
    const history = this.#history
    const { system, id, version, code } = this.#host
    if (state.error !== null) for (const entry of history.open) if (!entry.isLate) this.#stop(entry, true)
    if (state.version > version)
      return runError('blocked', `it needs version ${state.version} of the code, but its node has version ${version}`)
    this.#replay ??= new Replay({ system, code, key: this.#ctx.key, version: state.version }, history)
    const replay = this.#replay
    do {
      await replay.advance()
      const missing = replay.missing(state.error !== null)
      if (missing !== undefined) {
        const entry = await replay.unreachable(missing)
        if (entry !== undefined) return disagreement(entry, replay.outcome)
        continue
      }
      if (history.open.size + replay.fresh.size === 0)
        replay.fail(runError('failed', 'the workflow awaits something other than a step; move that work into ctx.step'))
      const { outcome } = replay
      if (state.error === null && outcome !== null && 'error' in outcome) {
        state.error = outcome.error
        // Only the log gets the stack trace. The error of a step has already been logged by its attempt.
        if (outcome.error.step === null)
          warnLimited(system, `${this.#label} failed: ${outcome.error.message}`, replay.thrown, id)
        // Check the history again: the undo may need calls that a rollback has removed.
        return this.#advance()
      }
      if (state.error !== null) return this.#undo(replay)
      if (outcome !== null && 'result' in outcome) return this.#complete(outcome.result, replay)
    } while (this.#startCalls(replay))
    return this.#obstacle(replay)
  }

  /** @returns the error that blocks a run whose code agrees with its history */
  #obstacle({ fresh: [next] }: Replay): RunError | null {
    if (next !== undefined && this.#lacksWorkflow(next)) {
      const why = `this node has not called workflows(...) for "${next.target}"`
      return runError('blocked', `child "${next.name}" cannot start: ${why}`, next.name)
    }
    // An added sleep or wait could delay the undo for months, so the run reports it.
    const delay = this.#state.error && [...this.#history.open].find(({ kind }) => kind === 'sleep' || kind === 'wait')
    if (delay == null) return null
    const why = `the undo waits for "${delay.name}", ${describe(delay)} that newer code has added`
    return runError('blocked', `${why}; guard that call with ctx.version`, delay.name)
  }

  /** A node that is starting may resume a parent before it has the workflow of the child. */
  #lacksWorkflow({ kind, target }: Call): boolean {
    return kind === 'child' && !this.#host.system.extension(local).ids.has(target!)
  }

  /** @returns whether the code can continue in this turn */
  #startCalls(replay: Replay): boolean {
    const history = this.#history
    const isLate = replay.missing(false) !== undefined
    let canContinue = false
    // A wait that newer code has added takes a signal only here, because a rollback may have removed its call.
    for (const entry of history.open)
      if (entry.isLate && entry.kind === 'wait' && replay.calls.has(entry.name))
        canContinue = this.#takeSignal(entry) || canContinue
    for (const call of replay.fresh) {
      if (history.open.size >= MAX_OPEN || this.#lacksWorkflow(call)) break
      if (this.#startedBytes > MAX_STARTED_BYTES) {
        this.#ctx.alarm('$advance', { afterMs: 0 })
        break
      }
      try {
        canContinue = this.#startCall(call, isLate).status !== 'running' || canContinue
      } catch (error) {
        replay.fail(thrownError(error, `step "${call.name}" cannot start: `, call.name))
        return true
      }
      replay.fresh.delete(call)
      this.#startedBytes += CALL_BYTES + (call.input?.length ?? 0)
    }
    return canContinue
  }

  /** @throws {WorkflowError} before any effect, if the history is full */
  #startCall({ kind, name, target, after, options, time, input }: Call, isLate: boolean): Entry {
    const ctx = this.#ctx
    const history = this.#history
    const { uid, round } = this.#state
    const refusal = history.refusalOfEntry(kind)
    if (refusal !== null) throw refusal
    const hasUndo = options.undo !== undefined
    // After a retry, an undone step needs a new id, or an outside system would ignore it as a duplicate. So does a child with a new input.
    const seed = hasUndo ? round : 0
    const variant = input === undefined ? seed : hash32(latin1.decode(input), seed).toString(36)
    const id = kind === 'step' || kind === 'child' ? `${uid}.${variant}.${name}` : null
    const child = kind === 'child' ? this.#runOf(target!, id!) : null
    const entry = history.add(kind, name, this.#nowMs, { target, id, after, hasUndo, isLate })
    if (kind === 'step') this.#schedule(entry)
    else if (child !== null) {
      const parent = { ref: this.#runOf(this.#host.id, ctx.key), id: id! }
      ctx.tell(child, '$start', { input: input!, parent })
    } else if (!(kind === 'wait' && this.#takeSignal(entry)) && time !== undefined) {
      const due = time instanceof Date ? { at: Math.max(0, time.getTime()) } : { afterMs: Math.max(0, time) }
      ctx.alarm('$due', { ...due, id: String(entry.number) }, entry.number)
    }
    return entry
  }

  #runOf(workflow: string, id: string): EntityRef<RunMessages> {
    return this.#ctx.entity(protocol<RunMessages>(workflow), id)
  }

  #takeSignal(wait: Entry): boolean {
    const { signals } = this.#history
    const signal = [...signals].find(({ name }) => name === wait.target)
    if (signal === undefined) return false
    this.#end(wait, 'completed', { signal: signal.number })
    return signals.delete(signal)
  }

  #childEnded({ id, result, error }: Outcome & { id: string }): void {
    const entry = [...this.#history.open].find((one) => one.kind === 'child' && one.id === id)
    if (entry === undefined) return
    const failure = error === null ? this.#history.refusalOf(result!) : new WorkflowError(error)
    if (failure === null) return void this.#end(entry, 'completed', { value: result })
    const status = entry.phase === 'stopping' ? 'cancelled' : 'failed'
    this.#end(entry, status, { error: thrownError(failure, `child "${entry.name}" failed: `, entry.name) })
  }

  #end(entry: Entry, status: Entry['status'], changes?: Partial<Entry>): void {
    this.#history.end(entry, status, this.#nowMs, changes)
    this.#replay?.ended(entry)
    // A rollback has removed this call. If the newer code is deployed again, the call must run again, or the code could not reach the
    // steps behind it to undo them.
    if (entry.phase === 'stopping' && entry.isLate && !entry.hasUndo && this.#replay?.calls.has(entry.name) === false)
      this.#history.delete(entry)
    if (entry.kind === 'sleep' || entry.kind === 'wait') this.#ctx.cancel('$due', String(entry.number))
    else if (status === 'cancelled') this.#ctx.cancel('$attempt', String(entry.number))
  }

  // Attempts

  #schedule(entry: Entry): void {
    if (entry.phase === 'parked') this.#history.update(entry, { phase: null })
    this.#ctx.job('$attempt', entry.number, { id: String(entry.number) })
  }

  /** The call of an open entry; undefined if the code has not made it, or the entry is stopping. */
  #callOf(number: number): Call | undefined {
    const entry = this.#loaded?.entries.get(number)
    return entry?.status === 'running' && entry.phase !== 'stopping' ? this.#replay?.calls.get(entry.name) : undefined
  }

  async #attempt(number: number, job: JobContext): Promise<(() => unknown) | undefined> {
    if (this.#callOf(number) === undefined) await this.#resume(number, job)
    const failure = RESUMED in job ? await this.#poisoned(number, job) : null
    if (failure !== null) return () => this.#turn(({ entries }) => this.#attempted(entries.get(number)!, failure))
    const call = this.#callOf(number)
    if (call === undefined) return undefined
    const history = this.#history
    const entry = history.entries.get(number)!
    const attempt = new Attempt()
    const undo = (step: StepContext): unknown =>
      call.options.undo?.({ ...step, result: history.valueIn(history.calls.get(call.name)!) as never })
    const work = entry.kind === 'undo' ? undo : call.work!
    this.#attempts.set(number, attempt)
    const { system } = this.#host
    const startedMs = system.clock.now()
    const attempted = await runStep(system, this.#label, entry, call.options, work, attempt, job)
    if (entry.kind === 'step' && 'value' in attempted && system.clock.now() - startedMs >= SLOW_STEP_MS)
      this.#handIn(entry.id!, attempted.value)
    return () => this.#turn(() => this.#attempted(entry, attempted))
  }

  /** Also sends a result to the current owner of the run. Otherwise a step that always blocks would never be saved on a cluster. */
  #handIn(id: string, value: Uint8Array): void {
    const { system, runOf } = this.#host
    const { key } = this.#ctx
    system.after(0, () =>
      runOf(key)
        .ask('$stepEnded', { id, value }, { timeoutMs: HAND_IN_MS })
        .catch((error) => system.log.debug('cannot hand in the result of a step, which may run again', error)),
    )
  }

  /** An attempt that is running here saves its own result, because an undo must wait for it. */
  async #stepEnded(id: string, value: Uint8Array): Promise<void> {
    if (!this.#isActive || this.#state.error !== null) return
    const entry = [...(await this.#load()).open].find((one) => one.kind === 'step' && one.id === id)
    if (entry === undefined || entry.phase !== null || this.#attempts.has(entry.number)) return
    await this.#turn(() => {
      this.#ctx.cancel('$attempt', String(entry.number))
      this.#attempted(entry, { value })
    })
  }

  /** Replays the run, because only the code can provide the function of a step. */
  async #resume(number: number, job: JobContext): Promise<void> {
    await job.commit(async () => {
      await this.#turn()
      const entry = this.#loaded?.entries.get(number)
      if (entry?.status !== 'running' || this.#callOf(number) !== undefined) return
      this.#history.update(entry, { phase: 'parked' })
      this.#ctx.cancel('$attempt', String(number))
    })
    job.signal.throwIfAborted()
  }

  /** @returns the failure of a step that keeps crashing its process */
  async #poisoned(number: number, job: JobContext): Promise<Attempted | null> {
    const call = this.#callOf(number)
    if (call === undefined) return null
    const failure = await poisoned(
      this.#host.system,
      this.#label,
      this.#history.entries.get(number)!,
      call.options,
      job,
    )
    job.signal.throwIfAborted()
    return failure
  }

  #attempted(entry: Entry, attempted: Attempted): void {
    const { number, name, kind } = entry
    const { system, counts } = this.#host
    this.#attempts.delete(number)
    if ('value' in attempted) {
      const refusal = kind === 'step' ? this.#history.refusalOf(attempted.value) : null
      if (refusal !== null) return void this.#attempted(entry, unsaved(system, this.#label, name, refusal))
      counts.steps++
      return void this.#end(entry, 'completed', attempted)
    }
    counts.failedAttempts++
    const changes = { failures: entry.failures + 1, error: attempted.error }
    if (attempted.retryMs === null) return void this.#end(entry, 'failed', changes)
    this.#history.update(entry, changes)
    this.#ctx.alarm('$attempt', { afterMs: attempted.retryMs, id: String(number) }, number)
  }

  // The end

  /** Stops the open entries, and then starts the undos one at a time. @returns the error of an undo that keeps failing */
  #undo(replay: Replay): RunError | null {
    const history = this.#history
    for (const entry of history.open) this.#stop(entry, true)
    const [open] = history.open
    if (open !== undefined) {
      const isStuck = open.kind === 'undo' && open.failures >= (this.#callOf(open.number)?.options.attempts ?? ATTEMPTS)
      return isStuck ? { ...open.error!, reason: 'blocked' } : null
    }
    this.#undos ??= [...replay.calls.values()].filter(
      ({ name, options }) => options.undo !== undefined && history.calls.has(name) && !history.undos.has(name),
    )
    const next = this.#undos.pop()
    if (next === undefined) return this.#finish(this.#state.error!.reason === 'cancelled' ? 'cancelled' : 'failed')
    this.#schedule(history.add('undo', next.name, this.#nowMs, { id: history.calls.get(next.name)!.id }))
    return null
  }

  /** @param waits whether a running attempt or a child stays open until it has ended */
  #stop(entry: Entry, waits: boolean): void {
    if (entry.kind === 'undo') return
    const attempt = this.#attempts.get(entry.number)
    if (entry.phase !== 'stopping') {
      this.#history.update(entry, { phase: 'stopping' })
      attempt?.abort(new DOMException('the run is ending', 'AbortError'))
      if (entry.kind === 'child')
        this.#ctx.tell(this.#runOf(entry.target!, entry.id!), '$cancel', 'the run was cancelled by its parent')
    }
    if (!waits || (attempt === undefined && entry.kind !== 'child')) this.#end(entry, 'cancelled')
  }

  #complete(result: Uint8Array, { fresh }: Replay): null {
    const unstarted = [...fresh].find(({ kind }) => kind === 'step' || kind === 'child')
    if (unstarted !== undefined)
      this.#ctx.log.warn(`step "${unstarted.name}" never ran, because the workflow did not await it`)
    for (const entry of this.#history.open) this.#stop(entry, false)
    this.#state.result = result
    return this.#finish('completed')
  }

  #finish(status: 'completed' | 'failed' | 'cancelled'): null {
    const ctx = this.#ctx
    const state = this.#state
    const { keepMs, counts } = this.#host
    if (state.block !== null) ctx.cancel('$advance')
    Object.assign(state, { status, endedMs: this.#nowMs, block: null })
    counts[status]++
    this.#report()
    if (keepMs !== Number.POSITIVE_INFINITY) ctx.alarm('$expire', { afterMs: keepMs })
    this.#loaded = this.#replay = this.#undos = null
    return null
  }

  #report(): void {
    const { parent } = this.#state
    if (parent !== null) this.#ctx.tell(parent.ref, '$childEnded', { ...this.#outcome, id: parent.id })
  }
}

function disagreement(entry: Entry, outcome: Replay['outcome']): RunError {
  const why = outcome !== null && 'error' in outcome ? outcome.error.message : 'the code no longer reaches it'
  const wayOut =
    'restore the call, pass its old name as "formerly", guard the change with ctx.version, or retry a failed step'
  return runError('blocked', `the history has "${entry.name}" as ${describe(entry)}, but ${why}; ${wayOut}`, entry.name)
}
