import { type Context, InvalidOptionError, NoMessageError, StashFullError } from '@troupe/core'
import { interruptionOf, type Origin, promiseOf, spawnedActor, toError } from '@troupe/core/internal'
import type { Activation } from '../activation/activation.ts'
import { MAX_SUSPICION, notReadOnly, Query } from '../activation/followers.ts'
import { DirectAsk, DueAlarm, type Inbound, JobTurn } from '../activation/inbound.ts'
import { type JobHandler, Jobs } from '../activation/jobs.ts'
import { FollowTurn } from '../activation/presence.ts'
import { type Handler, handlerOf, roleOf } from '../api/handlers.ts'
import { declareAlarms, dueTime } from '../context/alarms.ts'
import { type Failure, thrown, unknown } from '../format/outcome.ts'
import { type Result, Turn } from '../turn/turn.ts'
import { Background } from './background.ts'
import type { EntityState } from './entity-state.ts'
import { encodeAnswer, Replies } from './replies.ts'
import type { Runner } from './runner.ts'

export type AnyProtocol = Record<string, (payload: unknown) => unknown>

/** One incarnation of an entity's actor. It runs the handlers, and collects the effects of each into a turn. */
export class Life {
  readonly ctx: Context<AnyProtocol>
  readonly runner: Runner
  handlers: object = {}
  /** Null until the entity calls `ctx.state`. */
  state: EntityState | null = null
  /** `running` while a handler has not ended; `over` after a failure or a stop. */
  phase: 'set-up' | 'idle' | 'running' | 'over' = 'set-up'
  /** The message of the running handler. Null for a timer, a pipe or a tell to `ctx.self`. */
  message: Inbound | null = null
  /** The name and payload of the running message, if it came through the actor's own mailbox. */
  #ownMessage: readonly [name: string, payload: unknown] | null = null
  /** The effects since the last commit; null without any. */
  #turn: Turn | null = null
  /** Whether code outside of handlers may have changed the state since the last commit. */
  isUnchecked = false
  /** Whether a handler still runs although the entity has moved or its node stops. Its caller retries, or gets an error. */
  #isInterrupted = false
  /** Few incarnations need these. */
  #background: Background | null = null
  #replies: Replies | null = null

  constructor(ctx: Context<AnyProtocol>, runner: Runner) {
    this.ctx = ctx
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

  get #isWorking(): boolean {
    return this.#background?.isWorking === true || spawnedActor.isAsking(this.ctx.self)
  }

  get isRunning(): boolean {
    return this.phase === 'running'
  }

  /** Called when the setup has returned its handlers. Its effects form a turn. @throws {KeyspaceLimitError | NotSerializableError} */
  start(handlers: object): void {
    const terms = this.state?.correctedTerms(this.activation) ?? null
    if (terms !== null) this.turnFor('an index').terms = terms
    this.handlers = handlers
    this.phase = 'idle'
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
    if (turn !== null || this.hasChanges()) this.#commit(undefined)
  }

  become(handlers: object): void {
    this.background.firstHandlers ??= this.handlers
    this.handlers = handlers
  }

  /** The turn that an effect belongs to. Outside of a handler that is a small turn, which follows soon. */
  turnFor(what: string): Turn {
    if (this.phase === 'over') {
      const { path, shard } = this.activation
      const why =
        'the entity has restarted, moved or been evicted; do background work in ctx.task, and stop when its signal aborts'
      if (!this.#isInterrupted) shard.region.warn(`${what} of ${path} has no effect: ${why}`, what)
      return new Turn()
    }
    this.#turn ??= new Turn()
    if (this.phase === 'idle') this.runner.wake()
    return this.#turn
  }

  /** The effects since the last commit; null without any. */
  get openTurn(): Turn | null {
    return this.#turn
  }

  // Turns

  get needsSmallTurn(): boolean {
    return this.phase === 'idle' && this.#turn !== null
  }

  /** Whether the next turn is a small one: one without a handler. @param isBeforeMessage whether a message waits */
  isSmallTurnDue(isBeforeMessage: boolean): boolean {
    return this.#turn !== null || (isBeforeMessage && this.isUnchecked && this.hasChanges())
  }

  hasChanges(): boolean {
    return this.state?.isChanged(this.activation) === true
  }

  /** The runtime calls this for each message of the actor. */
  handle(name: string, payload: unknown): unknown {
    const { runner, activation } = this
    const ticket = runner.begun
    if (runner.life !== this) return undefined
    runner.begun = null
    if (this.phase === 'over') return runner.renew()
    if (ticket === null) return this.#handleOwn(name, payload)
    const message = ticket.inbound
    if (message === null) return this.#run(null, noop, undefined, ticket)
    const isQuery = message instanceof Query
    if (!(isQuery && message.isRepeated) && !(message instanceof FollowTurn)) this.#declareHeldAlarms()
    const handler = this.#handlerFor(message)
    if (this.#turn !== null || (isQuery && roleOf(handler ?? noop) !== 'query' && this.hasChanges())) {
      // These effects do not belong to the message, and a followed message would be blamed for them.
      runner.receive(message, true)
      return this.#run(null, noop, undefined, null)
    }
    if (handler === undefined || message.name === 'childFailed')
      return runner.unhandled(message, handlerOf(this.#background?.firstHandlers ?? {}, message.name) !== undefined)
    if (roleOf(handler) === 'job') return this.#startJob(message, handler)
    const { types } = activation.shard.region
    const run = (): unknown => this.#run(message, handler, message.payload(types), ticket)
    return message.trace === undefined
      ? run()
      : types.carrier.callTraced(message.name, activation.path, message.trace, run)
  }

  #startJob(message: Inbound, handler: JobHandler): void {
    if (!(message instanceof DueAlarm)) {
      this.runner.unhandled(message, true, 'the handler is a job, which only ctx.job and ctx.alarm can start')
      return
    }
    this.background.jobs ??= new Jobs(this)
    try {
      this.background.jobs.start(message, handler)
    } catch (error) {
      this.ctx.log.error(`the job "${message.name}" cannot start`, error)
      this.runner.failed(message, thrown(error))
    }
  }

  /** Timers, pipes, notices and messages to `ctx.self`. */
  #handleOwn(name: string, payload: unknown): unknown {
    const { activation, ctx } = this
    const handler = name === 'childFailed' ? handlerOf(this.handlers, name) : this.#handlerOf(name)
    const origin = ctx.remainingMs === null ? null : spawnedActor.takeOrigin(ctx.self)
    if (handler === undefined || roleOf(handler) === 'job') {
      origin?.undelivered('unhandled')
      const letter = { reason: 'unhandled', target: activation.path, message: name, payload } as const
      if (name !== 'childFailed') activation.shard.region.types.carrier.deadLetter(letter)
      return undefined
    }
    this.#declareHeldAlarms()
    if (this.isSmallTurnDue(true)) this.#run(null, noop, undefined, null)
    if (this.phase === 'over') return origin?.abandoned('stopped')
    if (origin !== null) activation.opened()
    this.#ownMessage = [name, payload]
    return this.#run(origin && new DirectAsk(name, payload, origin), handler, payload, origin)
  }

  #declareHeldAlarms(): void {
    const declarations = this.#background?.heldAlarms ?? null
    if (declarations === null) return
    this.background.heldAlarms = null
    const fromNow = declarations.map(({ alarm, time }) => ({
      alarm: { ...alarm, ...dueTime(time, this.activation.shard.region.clock) },
      time,
    }))
    declareAlarms(this, fromNow)
  }

  /** @throws {NoMessageError} */
  currentMessage(): readonly [name: string, payload: unknown] {
    const { message, activation } = this
    if (message !== null) return [message.name, message.payload(activation.shard.region.types)]
    if (this.#ownMessage === null) throw new NoMessageError(activation.path, 'forward')
    return this.#ownMessage
  }

  #handlerFor(message: Inbound): Handler | undefined {
    if (message instanceof FollowTurn) return () => this.background.followed(message)
    return message instanceof JobTurn ? message.handler : this.#handlerOf(message.name)
  }

  #handlerOf(name: string): Handler | undefined {
    const { handlers } = this
    const { unhandled } = handlers as { readonly unhandled?: (name: string, payload: unknown) => unknown }
    return handlerOf(handlers, name) ?? (unhandled && ((payload) => unhandled.call(handlers, name, payload)))
  }

  #run(message: Inbound | null, handler: Handler, payload: unknown, origin: Origin | null): unknown {
    // A task may change the state while the handler waits. A followed message must not be blamed for that.
    const isShared = this.isUnchecked
    const isReadOnly = roleOf(handler) === 'query'
    this.phase = 'running'
    this.message = message
    let promise: Promise<unknown> | null
    try {
      const result = handler.call(this.handlers, payload)
      promise = promiseOf(result)
      if (promise === null) return this.#commit(result, false, isReadOnly)
    } catch (error) {
      return this.#abort(error, origin)
    }
    return promise
      .then((result) => this.#commit(result, isShared, isReadOnly))
      .catch((error) => this.#abort(error, origin))
  }

  #commit(result: unknown, isShared = false, isReadOnly = false): void {
    this.#isInterrupted = false
    // The actor was restarted or has stopped while the handler waited.
    if (this.phase === 'over') return
    const { message, activation, runner } = this
    this.#turn ??= new Turn()
    const turn = this.#turn
    if (turn.error !== null) throw turn.error
    if (message !== null && !turn.results.has(message))
      turn.results.set(message, encodeAnswer(activation, message, result))
    // The turn of a query also carries the changes of a task that ran meanwhile, and those behind a reply that was settled.
    const isQueryAlone = isReadOnly && !isShared && turn.results.size <= (message === null ? 0 : 1)
    if (isQueryAlone && turn.hasEffects)
      throw new InvalidOptionError(
        `query of ${activation.path}`,
        'handler',
        'read-only; remove query(...) from a handler that changes or sends something',
        message?.name ?? this.#ownMessage?.[0],
      )
    const ending = this.#background?.ending ?? null
    if (ending !== null && message !== null && !(message instanceof Query)) turn[ending] = true
    if (!isQueryAlone) this.state?.addTo(turn, activation)
    if (message instanceof Query && turn.hasEffects) {
      if (!isReadOnly) message.suspicion = isShared ? 1 : MAX_SUSPICION
      if (!isShared) throw notReadOnly(message.name)
    }
    activation.commit(turn)
    this.state?.committed(turn)
    this.#replies?.committed(turn)
    this.#idle()
    if (turn.isForgotten || turn.isStopping) runner.retire('stopped')
  }

  /**
   * Discards the turn. The state in memory may be partly changed, and then this incarnation ends. @throws `error`, for the
   * supervision
   */
  #abort(error: unknown, origin: Origin | null): never {
    this.#isInterrupted = false
    if (this.phase === 'over') throw error
    const { activation, runner } = this
    const { region } = activation.shard
    // The runtime does not restart an actor whose handler was interrupted by the caller's deadline.
    const interruption = interruptionOf(error, origin, this.ctx.signal)
    const failure: Failure =
      interruption === null ? thrown(error) : { outcome: 'unknown', reason: interruption, cause: toError(error) }
    const { message } = this
    if (interruption === 'timeout' && this.#turn === null && !this.hasChanges()) {
      this.#idle()
      if (message !== null) runner.failed(message, failure)
      throw error
    }
    if (this.#background?.isWorking === true)
      region.warn(
        `a handler of ${activation.path} failed: the entity's tasks are aborted, and their unsaved changes are discarded`,
        'tasks',
      )
    this.end(failure, interruption !== 'stopped')
    if (interruption === 'timeout') runner.renew()
    throw error
  }

  #idle(): void {
    this.#turn = null
    this.phase = 'idle'
    this.message = null
    this.#ownMessage = null
    this.isUnchecked = this.#isWorking
  }

  /**
   * Ends the incarnation.
   *
   * @param failure the failure of the running handler
   * @param isAttempt whether that handler has failed by itself, rather than by the end of its incarnation
   */
  end(failure: Failure | null = null, isAttempt = false): void {
    if (this.phase === 'over') return
    const { message, activation, runner } = this
    const { region, isOver } = activation.shard
    if (this.phase === 'idle' && (this.#turn?.hasEffects === true || (this.isUnchecked && this.hasChanges())))
      region.warn(`${activation.path} stopped or moved before the latest changes of a task were saved`, 'task')
    this.#isInterrupted = this.isRunning && failure === null && (isOver || region.isStopping)
    this.phase = 'over'
    this.message = null
    this.#turn = null
    this.#background?.jobs?.end()
    if (isOver || region.isStopping) {
      // Routers retry their requests on another node, but an ask to `ctx.self` is never retried.
      for (const open of [message, ...(this.#replies?.deferred ?? [])])
        if (open instanceof DirectAsk) open.respond(unknown('the entity has stopped or moved'), region.types)
      return
    }
    if (message !== null)
      runner.failed(message, failure ?? unknown('the entity restarted before its handler finished'), isAttempt)
    for (const deferred of this.#replies?.deferred ?? []) {
      const cause =
        failure?.cause.message ?? 'the entity was stopped or deleted, or one of its tasks failed (see the log)'
      activation.fail(deferred, unknown(`the entity restarted before it answered: ${cause}`))
    }
    // Stashed messages and running jobs are handled by the next incarnation.
    activation.startJobs()
    runner.mailbox.unstash()
    if (runner.life === this) runner.wake()
  }

  // Outcomes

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
    const { message, runner, activation } = this
    if (message === null) {
      this.ctx.stash()
      return
    }
    const capacity = activation.shard.region.definition.options?.stashCapacity ?? Number.POSITIVE_INFINITY
    if (runner.mailbox.stashed >= capacity) runner.dropExpired()
    if (runner.mailbox.stashed >= capacity) throw new StashFullError(activation.path, capacity)
    this.decide('stashed')
  }

  /** The background work; null if there has been none. */
  get knownBackground(): Background | null {
    return this.#background
  }

  /** Drops expired deferred replies, and saves changes made outside of handlers. */
  tidy(): void {
    if (this.phase !== 'idle') return
    this.#replies?.dropExpired(this.#turn)
    if (!this.isUnchecked) return
    this.isUnchecked = this.#isWorking
    if (this.hasChanges()) this.turnFor('a task')
  }
}

function noop(): void {}
