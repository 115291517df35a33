import { AskError, type Caller, type Context, InvalidOptionError } from '@troupe/core'
import {
  type ActorRef,
  attach,
  causeOfInterruption,
  inScopeOf,
  interruptionOf,
  NoMessageError,
  type Origin,
  promiseOf,
  StashFullError,
  toError,
} from '@troupe/core/internal/kernel'
import { spawnedActor } from '@troupe/core/internal/operations'
import { dueTime } from '@troupe/strategies/internal'
import { assert } from '../../rows/errors.ts'
import type { Activation } from '../activation/activation.ts'
import { recordDeferral, reject, startCommit } from '../activation/commit.ts'
import { DueAlarm } from '../activation/due-alarm.ts'
import { turnFailed, unhandled } from '../activation/failures.ts'
import { Query } from '../activation/followers.ts'
import { type Discount, discountFor, Inbound } from '../activation/inbound.ts'
import { type JobHandler, Jobs } from '../activation/jobs.ts'
import { HandlerRun } from '../api/derived-ids.ts'
import { type Handler, handlerOf, type Role, roleOf } from '../api/handlers.ts'
import { Channel } from '../format/channel.ts'
import { answerWith, type Failure, failureOf, type Outcome, thrown, unknown } from '../format/outcome.ts'
import type { Awaiting } from '../shard/handler-drain.ts'
import { type Result, Turn } from '../turn/turn.ts'
import { Background } from './background.ts'
import { type Declaration, declareAlarms } from './declarations.ts'
import type { EntityState } from './entity-state.ts'
import { encodeAnswer, Replies } from './replies.ts'
import type { Runner } from './runner.ts'

export type AnyProtocol = Record<string, (payload: unknown) => unknown>

/**
 * - `running`: a handler has not ended.
 * - `interrupted`: the entity has moved or its node stops, and a handler still runs. Its caller retries, or gets an error.
 * - `over`: after a failure or a stop.
 */
type Phase = 'set-up' | 'idle' | 'running' | 'interrupted' | 'over'

const NEXT_PHASES: Readonly<Record<Phase, readonly Phase[]>> = {
  'set-up': ['idle', 'over'],
  idle: ['idle', 'running', 'over'],
  running: ['idle', 'interrupted', 'over'],
  interrupted: ['over'],
  over: ['over'],
}

/** A message with its payload. */
export interface Call {
  readonly name: string
  readonly payload: unknown
}

/** One incarnation of an entity's actor. It runs the handlers, and collects the effects of each into a turn. */
export class Life {
  readonly ctx: Context<AnyProtocol>
  /** Unlike `ctx.self`, this stays the actor's ref after the incarnation has ended. */
  readonly actor: ActorRef<never>
  readonly runner: Runner
  handlers: object = {}
  /** Null until the entity calls `ctx.state`. */
  state: EntityState | null = null
  /** The message of the running handler. Null for a timer, a pipe or a tell to `ctx.self`. */
  message: Inbound | null = null
  /** The ticket of the running handler, or its ask to `ctx.self`. */
  origin: Origin | null = null
  /** Whether code outside of handlers may have changed the state since the last turn. */
  isUnchecked = false
  #phase: Phase = 'set-up'
  /** The entry of the running handler in the shard's drain; null until it returns a promise. */
  #awaiting: Awaiting | null = null
  /** The running message, if it came through the actor's own mailbox. */
  #ownMessage: Call | null = null
  /** The effects since the last turn; null without any. */
  #turn: Turn<Inbound> | null = null
  /** The open work at the start of the running handler; null unless its message tracks its changes. */
  #workBefore: { readonly open: ReadonlySet<object>; readonly pipes: number } | null = null
  /** Null unless the running handler may run again. */
  #handlerRun: HandlerRun | null = null
  /** Few incarnations need these. */
  #background: Background | null = null
  #replies: Replies | null = null

  constructor(ctx: Context<AnyProtocol>, runner: Runner) {
    this.ctx = ctx
    this.actor = ctx.self as unknown as ActorRef<never>
    this.runner = runner
  }

  get activation(): Activation {
    return this.runner.activation
  }

  get background(): Background {
    this.#background ??= new Background(this)
    return this.#background
  }

  get replies(): Replies {
    this.#replies ??= new Replies(this)
    return this.#replies
  }

  get phase(): Phase {
    return this.#phase
  }

  get isOver(): boolean {
    return this.#phase === 'over' || this.#phase === 'interrupted'
  }

  #enter(phase: Phase): void {
    assert(NEXT_PHASES[this.#phase].includes(phase), 'an incarnation passes its phases in order')
    this.#phase = phase
    if (this.#awaiting !== null) this.activation.shard.drain.handlers.ended(this.#awaiting)
    this.#awaiting = null
  }

  /** Makes a move or a stop wait for a handler, or for its reply. @param forwardedTo the path of the target of a forward */
  #await(kind: Awaiting['kind'], forwardedTo?: string): Awaiting {
    const { activation, actor, message } = this
    const awaits = (path: string): boolean => path === forwardedTo || spawnedActor.asks(actor, path)
    const record = kind === 'reply' ? () => recordDeferral(message!) : null
    const awaiting = { kind, name: message?.name ?? null, activation, awaits, record }
    activation.shard.drain.handlers.started(awaiting)
    return awaiting
  }

  // The setup

  /** Called when the setup has returned its handlers. Its effects form a turn. @throws {KeyspaceLimitError | NotSerializableError} */
  start(handlers: object, alarms: readonly Declaration[]): void {
    if (alarms.length > 0 && isFollowedAfterEnd(this.activation)) this.background.heldAlarms = alarms
    else this.#declare(alarms)
    const terms = this.state?.correctedTerms(this.activation) ?? null
    if (terms !== null) this.turnFor('an index').terms = terms
    if (this.activation.audience?.seesVariables === true) this.turnFor('a restart').notifiesFollowers = true
    this.handlers = handlers
    // The setup may have stopped the system, or ended the claim.
    if (this.isOver) return
    this.#enter('idle')
    const lasting = spawnedActor.resourcesOf(this.ctx.self, true)
    if (lasting.length > 0) this.background.lasting = lasting
    this.isUnchecked = this.#isWorking
    const turn = this.#turn
    if (turn !== null && (turn.isForgotten || turn.isStopping)) {
      // Postpone the end: an entity that stops in each setup would never handle a message.
      this.background.ending = turn.isForgotten ? 'isForgotten' : 'isStopping'
      turn.isForgotten = false
      turn.isStopping = false
    }
    if (turn !== null || this.hasChanges()) this.#finish(undefined)
  }

  #declare(alarms: readonly Declaration[]): void {
    const { row, type } = this.activation
    declareAlarms(row, alarms, type.clock, () => this.turnFor('ctx.alarm'))
  }

  #declareHeldAlarms(): void {
    const held = this.#background?.heldAlarms ?? null
    if (held === null) return
    const { clock } = this.activation.type
    this.background.heldAlarms = null
    this.#declare(held.map(({ alarm, time }) => ({ alarm: { ...alarm, ...dueTime(time, clock) }, time })))
  }

  // Messages

  /** Runs the turn of a message from the entity's mailbox. @param message null for a small turn */
  handle(message: Inbound | null, ticket: Origin): unknown {
    const { activation } = this
    if (message === null) return this.#run(null, noop, undefined, ticket)
    if (message.recreates) this.#declareHeldAlarms()
    const handler = message.ownHandler ?? this.#handlerOf(message.name)
    const role = handler && roleOf(handler)
    const mustOnlyRead = role === 'query' ? activation.type.runsUsersHandlers : message instanceof Query
    if (this.#turn !== null || (mustOnlyRead && this.hasChanges())) {
      // These effects do not belong to the message, and a query or a followed message would be blamed for them.
      this.runner.enqueue(message, true)
      return this.#run(null, noop, undefined, null)
    }
    if (handler === undefined || message.name === 'childFailed') {
      const isReplaced = handlerOf(this.#background?.firstHandlers ?? {}, message.name) !== undefined
      return unhandled(message, isReplaced ? 'unusable-handler' : 'no-handler')
    }
    message.endWaiting(true)
    if (role === 'job') return this.#startJob(message, handler)
    const run = (): unknown => this.#run(message, handler, message.payload(), ticket)
    if (message.trace === undefined) return inScopeOf(message.origin, run)
    return activation.type.carrier.callTraced(message.name, activation.path, message.trace, () =>
      inScopeOf(message.origin, run),
    )
  }

  /** Timers, pipes, notices and messages to `ctx.self`. */
  handleOwn(name: string, payload: unknown): unknown {
    const { activation, ctx } = this
    const handler = name === 'childFailed' ? handlerOf(this.handlers, name) : this.#handlerOf(name)
    const origin = ctx.remainingMs === null ? null : spawnedActor.takeOrigin(ctx.self)
    if (handler === undefined || roleOf(handler) === 'job') {
      origin?.undelivered('unhandled')
      const letter = { reason: 'unhandled', target: activation.path, message: name, payload } as const
      if (name !== 'childFailed') activation.type.carrier.deadLetter(letter)
      return undefined
    }
    this.#declareHeldAlarms()
    const mustOnlyRead = roleOf(handler) === 'query' && activation.type.runsUsersHandlers
    if (this.isSmallTurnDue(true) || (mustOnlyRead && this.hasChanges())) this.#run(null, noop, undefined, null)
    if (this.isOver) return origin?.abandoned('stopped')
    this.#ownMessage = { name, payload }
    return this.#run(origin && new DirectAsk(activation, name, payload, origin), handler, payload, origin)
  }

  #handlerOf(name: string): Handler | undefined {
    const { handlers } = this
    const { unhandled: fallback } = handlers as { readonly unhandled?: (name: string, payload: unknown) => unknown }
    return handlerOf(handlers, name) ?? (fallback && ((payload) => fallback.call(handlers, name, payload)))
  }

  #startJob(message: Inbound, handler: JobHandler): void {
    const { activation } = this
    if (!(message instanceof DueAlarm))
      return void unhandled(
        message,
        'unusable-handler',
        'the handler is a job, which only ctx.job and ctx.alarm can start',
      )
    const { alarms } = activation
    alarms.jobs ??= new Jobs(activation, () => this.turnFor('a job'))
    try {
      alarms.jobs.start(message, (payload, context) => handler.call(this.handlers, payload, context))
    } catch (error) {
      this.ctx.log.error(`the job "${message.name}" cannot start`, error)
      turnFailed(message, thrown(error), 'threw')
    }
  }

  // Turns

  #run(message: Inbound | null, handler: Handler, payload: unknown, origin: Origin | null): unknown {
    // A task may change the state while the handler waits. A followed message must not be blamed for that.
    const isShared = this.isUnchecked
    const role = roleOf(handler)
    this.#enter('running')
    this.message = message
    this.origin = origin
    if (message !== null) message.isHandled = true
    this.#workBefore = message?.tracksChanges === true ? { open: new Set(this.#openWork), pipes: this.#pipes } : null
    const { shard, key, type } = this.activation
    this.#handlerRun = message?.receipt != null && type.runsUsersHandlers ? new HandlerRun(message) : null
    attach(this.#handlerRun)
    const isTimed = shard.busy.start()
    let promise: Promise<unknown> | null = null
    try {
      const result = handler.call(this.handlers, payload)
      promise = promiseOf(result)
      if (promise === null) return this.#finish(result, false, role)
    } catch (error) {
      return this.#abort(error, origin)
    } finally {
      if (isTimed) shard.busy.returned(key, promise)
    }
    if (this.#phase === 'running' && this.activation.type.runsUsersHandlers)
      this.#awaiting = this.#await(role === 'query' ? 'query' : 'handler')
    const finish = (result: unknown): void => {
      if (message?.origin?.remainingMs() === 0) this.#countExpired()
      this.#finish(result, isShared, role)
    }
    const run = this.#handlerRun
    const abort = (error: unknown): Promise<never> => {
      const reported = this.isOver ? null : run?.threw()
      return reported?.then(() => this.#abort(error, origin)) ?? this.#abort(error, origin)
    }
    return promise.then(finish).catch(abort)
  }

  /** Counts an ask that has run out of time inside its handler. Workflows and queues have no `maxInFlight` to recommend. */
  #countExpired(): void {
    const { type, key } = this.activation
    if (this.activation.type.runsUsersHandlers) type.countMiss('expired-in-handler', key)
  }

  /** Completes the turn of a handler that has returned, and starts its commit. @param isShared whether a task may have run during the handler */
  #finish(result: unknown, isShared = false, role?: Role): void {
    // The actor was restarted or has stopped while the handler waited.
    if (this.isOver) return void this.#enter('over')
    const { message, activation } = this
    this.#turn ??= new Turn()
    const turn = this.#turn
    if (turn.error !== null) throw turn.error
    if (message !== null && !turn.results.has(message))
      turn.results.set(message, encodeAnswer(activation, message, result))
    // The turn of a query also carries the changes of a task that ran meanwhile, and those behind a reply that was settled.
    const isQuery = role === 'query'
    const isQueryAlone = isQuery && !isShared && turn.results.size <= (message === null ? 0 : 1)
    if (isQueryAlone && (!turn.isReadOnly || (activation.type.runsUsersHandlers && this.hasChanges())))
      throw new InvalidOptionError(
        `query of ${activation.path}`,
        'handler',
        'read-only; remove query(...) from a handler that changes or sends something',
        message?.name ?? this.#ownMessage?.name,
      )
    const ending = this.#background?.ending ?? null
    if (ending !== null && message !== null && !(message instanceof Query)) turn[ending] = true
    turn.isQuery = isQueryAlone
    if (!isQueryAlone) this.state?.addTo(turn, activation)
    if (message instanceof Query && !turn.isReadOnly) message.checkEffects(isShared, isQuery)
    const refusal = turn.hasEffects && role !== 'finishing' ? message?.growthRefusal(turn) : null
    if (refusal) return void this.#refuse(refusal)
    if (message !== null && this.#leavesWork(turn.results.get(message)!)) activation.changes++
    if (isQueryAlone && message !== null && turn.results.get(message) instanceof Uint8Array) message.queried()
    const own = message && this.activation.type.runsUsersHandlers ? turn.results.get(message) : undefined
    const isDeferred = own === 'deferred' && !isQuery
    turn.recordsDeferral = isDeferred && activation.shard.drain.isLeaving
    startCommit(activation, turn)
    if (isDeferred || own === 'forwarded') message!.awaiting = this.#await('reply', turn.forward?.path)
    if (own === 'stashed') message!.stashedAsks = this.#handlerRun?.counts ?? message!.stashedAsks
    this.state?.applied(turn)
    this.#replies?.applied(turn)
    this.#endTurn()
    if (turn.isForgotten || turn.isStopping) this.runner.retire('stopped')
  }

  /** Whether a request that tracks its changes is answered while work that it has started may still change the entity. */
  #leavesWork(result: Result): boolean {
    const before = this.#workBefore
    if (before === null || typeof result === 'string') return false
    return this.#pipes > before.pipes || this.#openWork.some((work) => !before.open.has(work))
  }

  get #openWork(): readonly object[] {
    return [...(this.#background?.work ?? []), ...spawnedActor.resourcesOf(this.ctx.self)]
  }

  get #pipes(): number {
    return this.#background?.pipes ?? 0
  }

  /** Discards a turn for which the store has no room. The handler has not failed, so the supervision is not involved. */
  #refuse(refusal: Error): void {
    this.activation.type.warn(`a message to ${this.activation.path} has no effect: ${refusal.message}`, 'full')
    this.end(failureOf(refusal))
    this.runner.renew()
  }

  /**
   * Discards the turn. The state in memory may be partly changed, and then this incarnation ends.
   *
   * @throws `error`, for the supervision
   */
  #abort(error: unknown, origin: Origin | null): never {
    if (this.isOver) {
      this.#enter('over')
      throw error
    }
    const { activation, message } = this
    // The runtime does not restart an actor whose handler was interrupted by the caller's deadline.
    const interruption = interruptionOf(error, origin, this.ctx.signal)
    if (interruption === 'timeout' || message?.origin?.remainingMs() === 0) this.#countExpired()
    const failure: Failure =
      interruption === null
        ? thrown(error)
        : { outcome: 'unknown', reason: interruption, cause: causeOfInterruption(toError(error)) }
    if (interruption === 'timeout' && this.#turn === null && !this.hasChanges()) {
      this.#endTurn()
      if (message !== null) turnFailed(message, failure, 'threw')
      throw error
    }
    if (this.#background?.isWorking === true)
      activation.type.warn(
        `a handler of ${activation.path} failed: the entity's tasks are aborted, and their unsaved changes are discarded`,
        'tasks',
      )
    this.end(failure, interruption === 'stopped' ? 'interrupted' : 'threw')
    if (interruption === 'timeout') this.runner.renew()
    throw error
  }

  #endTurn(): void {
    this.#enter('idle')
    this.#turn = null
    this.message = null
    this.origin = null
    this.#ownMessage = null
    this.#handlerRun = null
    this.isUnchecked = this.#isWorking
  }

  get #isWorking(): boolean {
    return this.#background?.isWorking === true || spawnedActor.isAsking(this.ctx.self)
  }

  // Effects

  /** The turn that an effect belongs to. Outside of a handler that is a small turn, which follows soon. */
  turnFor(what: string): Turn<Inbound> {
    if (this.isOver) {
      const { path, type } = this.activation
      const why =
        'the entity has restarted, moved or been evicted; do background work in ctx.task, and stop when its signal aborts'
      if (this.#phase === 'over') type.warn(`${what} of ${path} has no effect: ${why}`, what)
      return new Turn()
    }
    this.#turn ??= new Turn()
    if (this.#phase === 'idle') this.runner.wake()
    return this.#turn
  }

  /**
   * Counts an ask of the current handler like `countSent`, and remembers it for the log.
   *
   * @param onRead the one that the ask was given, because a read may also end as `not-sent`
   */
  countAsk(target: object, name: string, answer: Promise<unknown>, onRead: Discount = this.onRead): void {
    this.#count(answer, onRead)
    this.message?.asked(target, name)
  }

  /**
   * Counts a message that leaves outside of a commit as a change, unless it is an ask that ends as `not-sent`.
   *
   * @param answer null for a tell
   * @param message the message that it is sent for
   */
  countSent(answer: Promise<unknown> | null, message: Inbound | null = this.message): void {
    this.#count(answer, discountFor(message))
  }

  #count(answer: Promise<unknown> | null, discount: Discount): void {
    this.activation.changes++
    if (discount === undefined) return
    answer?.catch((error) => {
      if (error instanceof AskError && error.outcome === 'not-sent') discount()
    })
  }

  /** Takes back the count of an ask that has only read. Undefined unless the running message tracks its changes. */
  get onRead(): Discount {
    return discountFor(this.message)
  }

  /** The effects since the last turn; null without any. */
  get openTurn(): Turn<Inbound> | null {
    return this.#turn
  }

  get needsSmallTurn(): boolean {
    return this.#phase === 'idle' && this.#turn !== null
  }

  /** Whether the next turn is a small one: one without a handler. @param isBeforeMessage whether a message waits */
  isSmallTurnDue(isBeforeMessage: boolean): boolean {
    return this.#turn !== null || (isBeforeMessage && this.isUnchecked && this.hasChanges())
  }

  hasChanges(): boolean {
    return this.state?.isChanged(this.activation) === true
  }

  become(handlers: object): void {
    this.background.firstHandlers ??= this.handlers
    this.handlers = handlers
  }

  /** @throws {NoMessageError} */
  currentMessage(): Call {
    const { message } = this
    if (message !== null) return { name: message.name, payload: message.payload() }
    if (this.#ownMessage === null) throw new NoMessageError(this.activation.path, 'forward')
    return this.#ownMessage
  }

  /** Sets the turn's result for its message, unless it is already set. @returns the message; null if there is none */
  decide(result: Result): Inbound | null {
    const { message } = this
    if (message === null) return null
    const { results } = this.turnFor('a reply')
    if (results.has(message)) return null
    results.set(message, result)
    return message
  }

  /** @throws {StashFullError | NoMessageError} */
  stash(): void {
    if (this.message === null) return void this.ctx.stash()
    const { activation } = this
    const capacity = activation.type.definition.options?.stashCapacity ?? Number.POSITIVE_INFINITY
    if (activation.mailbox.stashed >= capacity) activation.mailbox.dropExpired()
    if (activation.mailbox.stashed >= capacity) throw new StashFullError(activation.path, capacity)
    this.decide('stashed')
  }

  // The end

  /** A deferred reply is an open message, so the activation needs tidying for that. */
  get needsTidying(): boolean {
    return this.#phase !== 'idle' || this.isUnchecked
  }

  /** Drops expired deferred replies, and saves changes made outside of handlers. */
  tidy(): void {
    if (this.#phase !== 'idle') return
    this.#replies?.dropExpired(this.#turn)
    if (!this.isUnchecked) return
    this.isUnchecked = this.#isWorking
    if (this.hasChanges()) this.turnFor('a task')
  }

  /** Whether an eviction would be unobservable. Unsaved changes get a small turn first. */
  mayEnd(): boolean {
    if (this.isOver) return true
    if (this.#phase !== 'idle' || this.needsSmallTurn || this.#background?.preventsEviction === true) return false
    const lasting = this.#background?.lasting ?? []
    if (spawnedActor.resourcesOf(this.ctx.self).some((resource) => !lasting.includes(resource))) return false
    if (!this.hasChanges()) return true
    this.turnFor('a change')
    return false
  }

  /** Ends the incarnation. @param failure the failure of the running handler */
  end(failure: Failure | null = null, cause: 'threw' | 'interrupted' = 'interrupted'): void {
    if (this.isOver) return
    const { message, activation, runner } = this
    const isLeaving = activation.shard.isOver || activation.type.isStopping
    if (this.#phase === 'idle' && (this.#turn?.hasEffects === true || (this.isUnchecked && this.hasChanges())))
      activation.type.warn(`${activation.path} stopped or moved before the latest changes of a task were saved`, 'task')
    this.#enter(this.#phase === 'running' && failure === null && isLeaving ? 'interrupted' : 'over')
    this.message = null
    this.#turn = null
    if (activation.jobs !== null) activation.alarms.endJobs()
    activation.audience?.presence?.dropListeners()
    const deferred = this.#replies?.deferred ?? []
    if (isLeaving) {
      for (const open of [message, ...deferred]) if (open instanceof DirectAsk) open.abandon()
      return
    }
    if (message !== null)
      turnFailed(message, failure ?? unknown('the entity restarted before its handler finished'), cause)
    const why = failure?.cause.message ?? 'the entity was stopped or deleted, or one of its tasks failed (see the log)'
    for (const open of deferred) reject(open, unknown(`the entity restarted before it answered: ${why}`))
    // Stashed messages and running jobs are handled by the next incarnation.
    activation.alarms.queueJobs()
    activation.mailbox.unstash()
    if (runner.life === this) runner.wake()
  }
}

function noop(): void {}

/** Whether an entity was forgotten while it was followed: its row is empty, and an earlier follower awaits an evaluation. */
function isFollowedAfterEnd({ row, audience }: Activation): boolean {
  return row.isEmpty && audience?.followers?.isRepeating === true
}

/** An ask to `ctx.self`, which is the entity's actor on this node. It is never retried. */
class DirectAsk extends Inbound {
  readonly #payload: unknown
  readonly #origin: Origin

  constructor(activation: Activation, name: string, payload: unknown, origin: Origin) {
    super(activation, name, '')
    this.isAwaited = true
    this.#payload = payload
    this.#origin = origin
  }

  override payload(): unknown {
    return this.#payload
  }

  override caller(): Caller | null {
    return this.#origin.caller ?? null
  }

  override get isRemote(): boolean {
    return Channel.of(this.#origin) !== null
  }

  override remainingMs(): number {
    return this.#origin.remainingMs() ?? 0
  }

  /** Called when its turn or its deferred reply ends with the claim or the node. No router resends it to the next owner. */
  abandon(): void {
    this.answer(unknown('the entity has stopped or moved'))
  }

  override answer(outcome: Outcome | null): void {
    if (outcome !== null) answerWith(outcome, this.#origin, this.activation.type.codec)
  }
}
