import { hash32, InvalidOptionError, protocol } from '@troupe/core'
import type { Attempt } from '@troupe/core/internal/kernel'
import type { EntityContext, EntityRef } from '@troupe/data'
import { hasThrown } from './attempt.ts'
import { thrownError, WorkflowError } from './errors.ts'
import { awaits, type Entry, History } from './history.ts'
import type { RunHost } from './host.ts'
import { ancestorsOf, type Outcome, type RunMessages, type RunState, traced } from './messages.ts'
import { type Call, isTimer, type Replay } from './replay.ts'
import { semaphoreOf } from './semaphore.ts'
import { SharedJob } from './shared-job.ts'
import { YieldedChildren } from './yielded-children.ts'

/** Each open step has a job, and an entity has at most 1,000 jobs and alarms. */
const MAX_OPEN_WORK = 500
const MAX_ALARMS = 990
/** With more open calls, further steps share one job. */
const MAX_OWN_JOBS = 8
/** With more open calls, further sleeps and waits share one alarm. */
const MAX_OWN_TIMERS = 400
/** Beyond this size, further calls start in the next turn, so that each turn is within the limits of entities. */
const MAX_STARTED_BYTES = 512 * 1024
/** The row and the alarm or message of a call, with the longest ids and without an input. A list of signals can triple it. */
const CALL_BYTES = 4 * 1024
/** Maps each byte to a distinct character, so that an input can be hashed as a string. */
const latin1 = /* @__PURE__ */ new TextDecoder('latin1')

/** Starts, ends and stops the calls of one run. An attempt is a job, and a sleep is an alarm, so a waiting run can leave memory. */
export class Calls {
  /** The history and the replay are caches. A failed turn discards them, because it restarts the entity. */
  loaded: History | null = null
  replay: Replay | null = null
  /** The running attempts, by the number of their entry. */
  readonly attempts: Map<number, Attempt> = new Map()
  /** The times at which the attempts were due that a retry has started early. Their failures do not count. */
  readonly hurried: Map<number, number> = new Map()
  /** Created by the first step that needs it. */
  shared: SharedJob | null = null
  readonly yieldedChildren: YieldedChildren
  readonly #ctx: EntityContext<RunMessages>
  readonly #host: RunHost
  readonly #state: RunState
  /** The size of the calls that the current turn has started. */
  #startedBytes = 0

  constructor(ctx: EntityContext<RunMessages>, host: RunHost, state: RunState) {
    this.#ctx = ctx
    this.#host = host
    this.#state = state
    this.yieldedChildren = new YieldedChildren(ctx, state)
  }

  get history(): History {
    return this.loaded!
  }

  async load(): Promise<History> {
    if (this.loaded !== null) return this.loaded
    const state = this.#state
    const history = await this.reload()
    // Runs from before 0.1.0 have no `passed`. Only added calls can keep results from the code of a running run.
    const calls = [...history.calls.values()]
    const isRunning = state.status === 'running' && state.waitsFor === undefined
    if (isRunning && calls.length > 0 && !calls.some(({ isLate }) => isLate)) state.passed = history.lastOrder
    return history
  }

  /** Reads the history again, and discards the replay. Running attempts continue. */
  async reload(): Promise<History> {
    this.loaded = this.replay = null
    this.loaded = await History.load(this.#ctx.rows('history'), this.#state.rewind)
    return this.loaded
  }

  /** Whether a step has used up its attempts, and waits for a fix or an operator. */
  isExhausted({ phase, error }: Entry): boolean {
    return phase === 'parked' && error?.reason === 'blocked'
  }

  /** Whether such a step is attempted again by itself, because an outage may be the cause. */
  mayRecover(entry: Entry): boolean {
    return this.isExhausted(entry) && hasThrown(entry)
  }

  /** Whether a step or a child is running, or is about to. */
  get hasWork(): boolean {
    return [...this.history.open].some((entry) =>
      entry.kind === 'child'
        ? !this.yieldedChildren.isBlocked(entry)
        : entry.kind === 'step' && !this.isExhausted(entry),
    )
  }

  /** Whether the run must get its slot back before it starts anything. An undo needs none. */
  get lacksSlot(): boolean {
    const { hasYielded, error, rewinding } = this.#state
    return hasYielded === true && error === null && rewinding === undefined
  }

  /** The call of an open entry; undefined if the code has not made it, or the entry is stopping. */
  callOf(number: number): Call | undefined {
    const entry = this.loaded?.entries.get(number)
    return entry?.status === 'running' && entry.phase !== 'stopping' ? this.replay?.calls.get(entry.name) : undefined
  }

  /** A node that is starting may resume a parent before it has the workflow of the child. */
  lacksWorkflow({ kind, target }: Call): boolean {
    return kind === 'child' && !this.#host.hasWorkflow(target!)
  }

  // Turns

  beginTurn(): void {
    const { timers } = this.history
    this.#startedBytes = 0
    if (timers.size === 0) return
    const nowMs = this.#ctx.clock.wall()
    const due = [...timers].filter(({ dueMs }) => dueMs! <= nowMs)
    for (const entry of due.sort((a, b) => a.dueMs! - b.dueMs!)) this.timeIsUp(entry)
  }

  endTurn(): void {
    if (this.loaded === null) return
    const { open, timers } = this.history
    for (const entry of open) {
      const needsJob = entry.phase === 'parked' && this.shared?.numbers.has(entry.number) !== true
      if (needsJob && this.callOf(entry.number) && !this.isExhausted(entry)) this.schedule(entry)
    }
    if (timers.size > 0)
      this.#ctx.alarm('$advance', { at: Math.min(...[...timers].map(({ dueMs }) => dueMs!)), id: 'timers' })
  }

  /** Continues the run in a turn of its own. */
  continueSoon(): void {
    this.#ctx.alarm('$advance', { afterMs: 0, id: 'soon' })
  }

  // Starting

  /**
   * Starts the fresh calls. Sleeps and waits pass the steps that exceed the limit.
   *
   * @param losers waits that give their signals to the fresh ones
   * @returns whether the code can continue in this turn
   */
  start(replay: Replay, losers: readonly Entry[]): boolean {
    const { open } = this.history
    const { outcome } = replay
    const isLate = replay.missing() !== undefined
    // A wait that newer code has added takes a signal only here, because a rollback may have removed its call.
    // A wait with a list checks here too, because versions before 0.1.0 have saved its signals without giving them to it.
    const openWaits = [...open].filter(
      ({ isLate, isAdded, kind, name, choices }) =>
        kind === 'wait' && (isLate || isAdded || choices !== null) && replay.calls.has(name),
    )
    const waits: Entry[] = []
    const timers: (readonly [Entry, Call['time']])[] = []
    for (const loser of losers) {
      const timeoutMs = replay.calls.get(loser.name)!.time
      this.history.takeBack(loser)
      replay.overtakenWaits.delete(loser)
      replay.isOutdated = true
      if (timeoutMs !== undefined) timers.push([loser, loser.startedMs + Number(timeoutMs) - this.#ctx.clock.wall()])
    }
    for (const call of this.#startable(replay)) {
      try {
        const entry = this.#startCall(call, isLate)
        if (call.kind === 'wait') waits.push(entry)
        if (call.time !== undefined) timers.push([entry, call.time])
      } catch (error) {
        replay.outcome = null
        replay.fail(thrownError(error, `step "${call.name}" cannot start: `, call.name), 'bug')
        break
      }
      replay.drop(call)
      this.#startedBytes += CALL_BYTES * (call.choices === undefined ? 1 : 3) + (call.input?.length ?? 0)
    }
    const hasTaken = this.takeSignals([...waits, ...openWaits])
    for (const [entry, time] of timers) if (entry.status === 'running') this.#setTimer(entry, time!)
    return hasTaken || replay.isOutdated || replay.outcome !== outcome
  }

  *#startable(replay: Replay): Generator<Call> {
    let room = this.#roomForWork()
    for (const calls of [replay.fresh, replay.freshTimers])
      for (const call of calls) {
        if (this.lacksWorkflow(call)) return
        if (!isTimer(call) && room-- <= 0) break
        if (this.#startedBytes > MAX_STARTED_BYTES) return this.continueSoon()
        yield call
      }
  }

  #roomForWork(): number {
    const { open } = this.history
    let room = MAX_OPEN_WORK
    for (const entry of open) if (!isTimer(entry)) room--
    // A version before 0.1.0 may have given 500 sleeps their own alarms.
    return open.size <= MAX_OWN_TIMERS ? room : Math.min(room, MAX_ALARMS - this.#ctx.alarms().length)
  }

  /** @throws {WorkflowError | InvalidOptionError} before any effect, if the history is full or an option is refused */
  #startCall(call: Call, isLate: boolean): Entry {
    const { kind, name, target, after, options, input, choices = null } = call
    const ctx = this.#ctx
    const refusal = this.history.refusalOfEntry(kind)
    if (refusal !== null) throw refusal
    if (kind === 'child') this.#checkChildOptions(call)
    const hasUndo = options.undo !== undefined
    const id = isTimer(call) ? null : this.#idOf(call)
    const child = kind === 'child' ? this.#runOf(target!, id!) : null
    const isAdded = options.added === true
    const fields = { target, id, after, hasUndo, isLate, isAdded, choices, formerName: options.formerly ?? null }
    if (isTimer(call) && (isAdded || isLate))
      this.#state.addedBy = { uid: this.#host.system.uid, sinceMs: this.#host.codeSinceMs }
    const isShared = kind === 'step' && this.history.open.size >= MAX_OWN_JOBS
    const entry = this.history.add(kind, name, ctx.clock.wall(), isShared ? { ...fields, phase: 'parked' } : fields)
    if (isShared) {
      this.shared ??= new SharedJob(ctx)
      this.shared.add(entry.number)
    } else if (kind === 'step') this.schedule(entry)
    if (child !== null)
      ctx.tell(child, '$start', { input: input!, parent: this.#asParentOf(id!), ...traced(this.#state.trace) })
    return entry
  }

  /** A child takes the options of a step only for its undo. A replay does not check that, so started children continue. */
  #checkChildOptions({ options }: Call): void {
    const unused =
      options.undo === undefined ? (['timeoutMs', 'attempts', 'backoff', 'retryIf'] as const) : (['retryIf'] as const)
    const name = unused.find((one) => options[one] !== undefined)
    if (name === undefined) return
    const expected =
      'left out, because it does not affect the child (give it to its steps, or "deadlineMs" to its workflow)'
    throw new InvalidOptionError('ctx.child', name, expected, options[name])
  }

  #asParentOf(id: string): RunState['parent'] {
    const { parent, slots, deadlineMs = this.#host.settings.deadlineMs } = this.#state
    const hasDeadline = parent?.hasDeadline === true || Number.isFinite(deadlineMs)
    const isLimited = parent?.isLimited === true || slots?.keys.includes(semaphoreOf(null)) === true
    return {
      ref: this.#runOf(this.#host.settings.id, this.#ctx.key),
      id,
      blockOnErrors: true,
      ...(parent !== null && { ancestors: ancestorsOf(this.#state) }),
      ...(isLimited && { isLimited }),
      ...(hasDeadline && { hasDeadline }),
    }
  }

  /** After a retry, an undone step needs a new id, or an outside system would ignore it as a duplicate. So does a child with a new input. */
  #idOf({ name, options, input }: Call): string {
    const { uid, round, rewind } = this.#state
    const seed = options.undo === undefined ? (rewind?.renewed?.find(([one]) => one === name)?.[1] ?? 0) : round
    const variant = input === undefined ? seed : hash32(latin1.decode(input), seed).toString(36)
    return `${uid}.${variant}.${name}`
  }

  #setTimer(entry: Entry, time: number | Date): void {
    const ctx = this.#ctx
    const due = time instanceof Date ? { at: Math.max(0, time.getTime()) } : { afterMs: Math.max(0, time) }
    if (this.history.open.size > MAX_OWN_TIMERS) this.history.setTimer(entry, due.at ?? ctx.clock.wall() + due.afterMs)
    else ctx.alarm('$due', { ...due, id: String(entry.number) }, entry.number)
  }

  schedule(entry: Entry): void {
    if (this.lacksSlot) {
      // The step stays parked, and `endTurn` schedules it once the run has a slot.
      if (this.isExhausted(entry)) this.history.update(entry, { error: { ...entry.error!, reason: 'failed' } })
      return
    }
    if (entry.phase === 'parked') this.history.update(entry, { phase: null })
    this.#ctx.job('$attempt', entry.number, { id: String(entry.number) })
  }

  #runOf(workflow: string, id: string): EntityRef<RunMessages> {
    return this.#ctx.entity(protocol<RunMessages>(workflow), id)
  }

  // Ending

  /** Gives the signals to waits in the order in which they were saved, so that the earliest wins a race. @returns whether any was taken */
  takeSignals(waits: readonly Entry[]): boolean {
    const { signals } = this.history
    const open = [...waits]
    for (const signal of signals) {
      if (open.length === 0) break
      const at = open.findIndex((wait) => awaits(wait, signal.name))
      if (at === -1) continue
      this.end(open.splice(at, 1)[0]!, 'completed', { signal: signal.number })
      signals.delete(signal)
    }
    return open.length < waits.length
  }

  timeIsUp(entry: Entry): void {
    this.end(entry, entry.kind === 'wait' ? 'timed-out' : 'completed')
  }

  childEnded({ id, result, error, isTerminated }: Outcome & { id: string }): void {
    const entry = this.history.openChild(id)
    if (entry === undefined) return
    const failure = error === null ? this.history.refusalOf(result!) : new WorkflowError(error)
    if (failure === null) return void this.end(entry, 'completed', { value: result })
    const status = entry.phase === 'stopping' ? 'cancelled' : 'failed'
    const saved = thrownError(failure, `child "${entry.name}" failed: `, entry.name)
    // `terminate` undoes nothing, so its error is not final.
    this.end(entry, status, { error: isTerminated ? { ...saved, reason: 'blocked' } : saved })
  }

  end(entry: Entry, status: Entry['status'], changes?: Partial<Entry>): void {
    const { history, replay } = this
    history.end(entry, status, this.#ctx.clock.wall(), changes)
    replay?.ended(entry)
    this.yieldedChildren.delete(entry)
    // A rollback has removed this call. If the newer code is deployed again, the call must run again, or the code could not reach the
    // steps behind it to undo them.
    const isAdded = entry.isLate || entry.isAdded
    if (entry.phase === 'stopping' && isAdded && !entry.hasUndo && replay?.calls.has(entry.name) === false)
      history.delete(entry)
    if (isTimer(entry)) this.#ctx.cancel('$due', String(entry.number))
    else if (status === 'cancelled') this.#ctx.cancel('$attempt', String(entry.number))
  }

  /** @param waits whether a running attempt or a child stays open until it has ended */
  stop(entry: Entry, waits: boolean): void {
    if (entry.kind === 'undo') return
    const attempt = this.attempts.get(entry.number)
    if (entry.phase !== 'stopping') {
      this.history.update(entry, { phase: 'stopping' })
      this.yieldedChildren.delete(entry)
      attempt?.abort(new DOMException('the run is ending', 'AbortError'))
      if (entry.kind === 'child')
        this.#ctx.tell(this.#runOf(entry.target!, entry.id!), '$cancel', 'the run was cancelled by its parent')
    }
    if (!waits || (attempt === undefined && entry.kind !== 'child')) this.end(entry, 'cancelled')
  }

  /** Ends the failed children that an operator has retried. They no longer have an open entry. @param entries default: all */
  endRetriedChildren(message: '$cancel' | '$terminate', entries?: Iterable<Entry>): void {
    if (this.#state.hasRetriedChildren !== true) return
    if (entries === undefined) delete this.#state.hasRetriedChildren
    for (const { kind, status, target, id } of entries ?? this.history.calls.values())
      if (kind === 'child' && status === 'failed')
        this.#ctx.tell(this.#runOf(target!, id!), message, 'the run was ended by its parent')
  }

  /** Ends all open entries, undos and children included, without waiting for them. */
  terminate(): void {
    for (const entry of this.history.open) {
      this.attempts.get(entry.number)?.abort(new DOMException('the run is terminated', 'AbortError'))
      if (entry.kind === 'child')
        this.#ctx.tell(this.#runOf(entry.target!, entry.id!), '$terminate', 'the run was terminated with its parent')
      this.end(entry, 'cancelled')
    }
  }

  /** Frees the memory of a history that has ended. */
  unload(): void {
    this.loaded = this.replay = null
    this.attempts.clear()
    this.hurried.clear()
    this.shared?.cancel()
    this.shared = null
  }
}
