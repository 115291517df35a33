import { type Context, type Deferred, InvalidOptionError, NoMessageError, StashFullError } from '@troupe/core'
import { interruptionOf, type Origin, promiseOf, spawnedActor, toError } from '@troupe/core/internal'
import type { Activation } from '../region/activation.ts'
import { Query } from '../region/followers.ts'
import { DirectAsk, type Inbound, Request } from '../region/inbound.ts'
import { type Failure, failureOf, NO_ANSWER, type Outcome, thrown, unknown } from '../storage/outcome.ts'
import type { EntityState } from './entity-state.ts'
import { checkAnswer, encoded } from './limits.ts'
import type { Runner } from './runner.ts'
import { type Result, Turn } from './turn.ts'

export type AnyProtocol = Record<string, (payload: unknown) => unknown>
type Handler = (payload: unknown) => unknown

const INHERITED = Object.prototype as object as Partial<AnyProtocol>

/** The function that handles a message; undefined if there is none. */
export function handlerOf(handlers: object, name: string): Handler | undefined {
  const handler: unknown = (handlers as Partial<AnyProtocol>)[name]
  const isMessage = name !== 'constructor' && name !== 'unhandled' && handler !== INHERITED[name]
  return typeof handler === 'function' && isMessage ? (handler as Handler) : undefined
}

/** What outlasts a turn. Few incarnations have any of it. */
class Background {
  /** The handlers of the set-up, once `ctx.become` has replaced them. */
  firstHandlers: object | null = null
  /** Messages whose reply is deferred, and is not settled by a committed turn. */
  readonly deferred: Set<Inbound> = new Set()
  /** Running tasks, pipes and sleeps. */
  work = 0
  /** The timers, children and watches that the next set-up would make again. */
  lasting: readonly object[] = []
  /** What the set-up has asked for, which happens at the end of the first message. */
  ending: 'isForgotten' | 'isStopping' | null = null
}

/** One incarnation of an entity's actor. It runs the handlers, and collects the effects of each into a turn. */
export class Life {
  readonly ctx: Context<AnyProtocol>
  readonly runner: Runner
  handlers: object = {}
  /** Null until the entity takes its state. */
  state: EntityState | null = null
  /** `running` while a handler has not ended; `over` after a failure or a stop. */
  phase: 'set-up' | 'idle' | 'running' | 'over' = 'set-up'
  /** The message of the running handler. Null for a timer, a pipe or a tell to `ctx.self`. */
  message: Inbound | null = null
  /** Its name and payload, if it has come through the actor's own mailbox. */
  #ownMessage: readonly [name: string, payload: unknown] | null = null
  /** The effects since the last commit; null without any. */
  #turn: Turn | null = null
  /** Whether code outside of handlers may have changed the state since the last commit. */
  #isUnchecked = false
  #background: Background | null = null

  constructor(ctx: Context<AnyProtocol>, runner: Runner) {
    this.ctx = ctx
    this.runner = runner
  }

  get activation(): Activation {
    return this.runner.activation
  }

  get #ownBackground(): Background {
    this.#background ??= new Background()
    return this.#background
  }

  get isRunning(): boolean {
    return this.phase === 'running'
  }

  /** The set-up has returned its handlers. Its effects are a turn. @throws {KeyspaceLimitError | NotSerializableError} */
  start(handlers: object): void {
    this.handlers = handlers
    this.phase = 'idle'
    const lasting = spawnedActor.resourcesOf(this.ctx.self, true)
    if (lasting.length > 0) this.#ownBackground.lasting = lasting
    this.#isUnchecked = this.#isWorking
    const turn = this.#turn
    if (turn !== null && (turn.isForgotten || turn.isStopping)) {
      // An entity that ends in each set-up would never handle a message.
      this.#ownBackground.ending = turn.isForgotten ? 'isForgotten' : 'isStopping'
      turn.isForgotten = false
      turn.isStopping = false
    }
    if (turn !== null || this.#hasChanges()) this.#commit(undefined)
  }

  become(handlers: object): void {
    this.#ownBackground.firstHandlers ??= this.handlers
    this.handlers = handlers
  }

  /** The turn that an effect belongs to. Outside of a handler that is a small turn, which follows soon. */
  turnFor(what: string): Turn {
    if (this.phase === 'over') {
      const { path, shard } = this.activation
      const why = 'the entity has restarted, moved or left memory; do such work in ctx.task, and end it by its signal'
      shard.region.warn(`${what} of ${path} has no effect: ${why}`, what)
      return new Turn()
    }
    this.#turn ??= new Turn()
    if (this.phase === 'idle') this.runner.wake()
    return this.#turn
  }

  // Turns

  get needsSmallTurn(): boolean {
    return this.phase === 'idle' && this.#turn !== null
  }

  /** Whether the next turn is a small one: one without a handler. @param isBeforeMessage whether a message waits */
  isSmallTurnDue(isBeforeMessage: boolean): boolean {
    return this.#turn !== null || (isBeforeMessage && this.#isUnchecked && this.#hasChanges())
  }

  #hasChanges(): boolean {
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
    if (message instanceof Query && this.#hasChanges()) {
      // Code outside of handlers and tasks has changed the state, and the followed message would be blamed.
      runner.receive(message, true)
      return this.#run(null, noop, undefined, null)
    }
    const handler = this.#handlerOf(message.name)
    if (handler === undefined || message.name === 'childFailed')
      return runner.unhandled(message, handlerOf(this.#background?.firstHandlers ?? {}, message.name) !== undefined)
    const { types } = activation.shard.region
    const run = (): unknown => this.#run(message, handler, message.payload(types), ticket)
    return message.trace === undefined
      ? run()
      : types.carrier.callTraced(message.name, activation.path, message.trace, run)
  }

  /** Timers, pipes, notices and messages to `ctx.self`. */
  #handleOwn(name: string, payload: unknown): unknown {
    const { activation, ctx } = this
    const handler = name === 'childFailed' ? handlerOf(this.handlers, name) : this.#handlerOf(name)
    const origin = ctx.remainingMs === null ? null : spawnedActor.takeOrigin(ctx.self)
    if (handler === undefined) {
      origin?.undelivered('unhandled')
      const letter = { reason: 'unhandled', target: activation.path, message: name, payload } as const
      if (name !== 'childFailed') activation.shard.region.types.carrier.deadLetter(letter)
      return undefined
    }
    if (this.isSmallTurnDue(true)) this.#run(null, noop, undefined, null)
    if (this.phase === 'over') return origin?.abandoned('stopped')
    if (origin !== null) activation.opened()
    this.#ownMessage = [name, payload]
    return this.#run(origin && new DirectAsk(name, payload, origin), handler, payload, origin)
  }

  /** @throws {NoMessageError} */
  currentMessage(): readonly [name: string, payload: unknown] {
    const { message, activation } = this
    if (message !== null) return [message.name, message.payload(activation.shard.region.types)]
    if (this.#ownMessage === null) throw new NoMessageError(activation.path, 'forward')
    return this.#ownMessage
  }

  #handlerOf(name: string): Handler | undefined {
    const { handlers } = this
    const { unhandled } = handlers as { readonly unhandled?: (name: string, payload: unknown) => unknown }
    return handlerOf(handlers, name) ?? (unhandled && ((payload) => unhandled.call(handlers, name, payload)))
  }

  #run(message: Inbound | null, handler: Handler, payload: unknown, origin: Origin | null): unknown {
    // A task may change the state while the handler waits. That is no fault of a followed message.
    const isShared = this.#isUnchecked
    this.phase = 'running'
    this.message = message
    let promise: Promise<unknown> | null
    try {
      const result = handler.call(this.handlers, payload)
      promise = promiseOf(result)
      if (promise === null) return this.#commit(result)
    } catch (error) {
      return this.#abort(error, origin)
    }
    return promise.then((result) => this.#commit(result, isShared)).catch((error) => this.#abort(error, origin))
  }

  #commit(result: unknown, isShared = false): void {
    // The actor was restarted or has stopped while the handler waited.
    if (this.phase === 'over') return
    const { message, activation, runner } = this
    this.#turn ??= new Turn()
    const turn = this.#turn
    if (turn.error !== null) throw turn.error
    if (message !== null && !turn.results.has(message)) turn.results.set(message, this.encodeAnswer(message, result))
    const ending = this.#background?.ending ?? null
    if (ending !== null && message !== null && !(message instanceof Query)) turn[ending] = true
    this.state?.addTo(turn, activation)
    if (message instanceof Query && turn.hasEffects && !isShared)
      throw new InvalidOptionError('follow', 'name', 'a message that changes nothing', message.name)
    activation.commit(turn)
    this.state?.committed(turn)
    for (const [each, how] of turn.results)
      if (how === 'deferred') this.#ownBackground.deferred.add(each)
      else this.#background?.deferred.delete(each)
    this.#idle()
    if (turn.isForgotten || turn.isStopping) runner.renew()
  }

  /** Drops the turn. The state in memory may be half changed: then this incarnation ends. @throws `error`, for the supervision */
  #abort(error: unknown, origin: Origin | null): never {
    if (this.phase === 'over') throw error
    const { activation, runner } = this
    const { region } = activation.shard
    // The runtime restarts no actor whose handler was interrupted by its asker's deadline.
    const interruption = interruptionOf(error, origin, this.ctx.signal)
    const failure: Failure =
      interruption === null ? thrown(error) : { outcome: 'unknown', reason: interruption, cause: toError(error) }
    const { message } = this
    if (interruption === 'timeout' && this.#turn === null && !this.#hasChanges()) {
      this.#idle()
      if (message !== null) runner.failed(message, failure)
      throw error
    }
    if ((this.#background?.work ?? 0) > 0)
      region.warn(
        `a handler of ${activation.path} has failed: its tasks end, and their latest changes are dropped`,
        'tasks',
      )
    this.end(failure)
    if (interruption === 'timeout') runner.renew()
    throw error
  }

  #idle(): void {
    this.#turn = null
    this.phase = 'idle'
    this.message = null
    this.#ownMessage = null
    this.#isUnchecked = this.#isWorking
  }

  /** Ends the incarnation. @param failure that of the running handler */
  end(failure: Failure | null = null): void {
    if (this.phase === 'over') return
    const { message, activation, runner } = this
    const { region, isOver } = activation.shard
    if (this.phase === 'idle' && (this.#turn?.hasEffects === true || (this.#isUnchecked && this.#hasChanges())))
      region.warn(`${activation.path} has stopped or moved before the latest changes of a task were saved`, 'task')
    this.phase = 'over'
    this.message = null
    this.#turn = null
    if (isOver || region.isStopping) {
      // Routers repeat their requests to another node. Nobody repeats an ask to `ctx.self`.
      for (const open of [message, ...(this.#background?.deferred ?? [])])
        if (open instanceof DirectAsk) open.respond(unknown('the entity has stopped or moved'), region.types)
      return
    }
    if (message !== null)
      runner.failed(message, failure ?? unknown('the entity has restarted before its handler ended'))
    for (const deferred of this.#background?.deferred ?? []) {
      const cause = failure?.cause.message ?? 'it was stopped or forgotten, or a task has failed, which the log says'
      activation.fail(deferred, unknown(`the entity has restarted before it answered: ${cause}`))
    }
    // Stashed messages are handled by the next incarnation.
    runner.mailbox.unstash()
    if (runner.life === this) runner.wake()
  }

  // Outcomes

  /** @throws {NotSerializableError | KeyspaceLimitError} */
  encodeAnswer(message: Inbound, answer: unknown): Uint8Array {
    // `() => ctx.after(...)` returns a timer without meaning to.
    if (answer === undefined || !isAwaited(message) || spawnedActor.isTimer(answer)) return NO_ANSWER
    const bytes = encoded(this.activation, 'the answer', () =>
      this.activation.shard.region.types.encode(answer, message.name),
    )
    checkAnswer(this.activation, bytes)
    return bytes
  }

  /** Decides how the turn leaves its message, unless that is decided. @returns the message; null if there is none */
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

  /** Takes over the answer to the current message. Settling it is part of the turn that runs then, or a small turn. */
  reply(): Deferred<unknown> {
    let message = this.message !== null && isAwaited(this.message) ? this.decide('deferred') : null
    const settle = (outcomeOf: (message: Inbound) => Outcome): void => {
      const settled = message
      message = null
      if (settled === null || this.phase === 'over') return
      if (settled !== this.message && this.#background?.deferred.has(settled) !== true) return
      const turn = this.turnFor('a reply')
      try {
        turn.results.set(settled, outcomeOf(settled))
      } catch (error) {
        turn.error ??= toError(error)
      }
    }
    return {
      resolve: (answer) => settle((settled) => this.encodeAnswer(settled, answer)),
      reject: (error) => settle((settled) => refusalOf(settled, error)),
    }
  }

  // Work beside the handlers

  /** A clean-up runs after the last turn. */
  async cleanUp(run: () => unknown): Promise<void> {
    const wasChanged = this.#hasChanges()
    await run()
    const { path, shard } = this.activation
    if (!wasChanged && this.#hasChanges())
      shard.region.warn(
        `what ctx.onStop has changed in the state of ${path} is not saved: change it in a handler`,
        'onStop',
      )
  }

  get #isWorking(): boolean {
    return (this.#background?.work ?? 0) > 0 || spawnedActor.isAsking(this.ctx.self)
  }

  /** Keeps the entity in memory while `work` runs. @param isTask whether what it has changed is saved as soon as it ends */
  track<T>(work: PromiseLike<T>, isTask = false): Promise<T> {
    const background = this.#ownBackground
    background.work++
    // One call of `then`: some objects begin their work at each.
    const promise = Promise.resolve(work)
    const ended = (): void => {
      background.work--
      this.#isUnchecked = true
    }
    promise.then(() => {
      ended()
      if (isTask && this.phase === 'idle') this.turnFor('a task')
    }, ended)
    return promise
  }

  /** Drops deferred replies that nobody waits for, and saves what was changed outside of handlers. */
  tidy(): void {
    if (this.phase !== 'idle') return
    for (const message of this.#background?.deferred ?? []) {
      // The outcome of a request with an id is for those that repeat it, too.
      if (message instanceof Request && message.idKeptUntilMs > this.ctx.clock.now()) continue
      if (message.remainingMs() !== 0 || this.#turn?.results.has(message) === true) continue
      this.#ownBackground.deferred.delete(message)
      this.activation.respond(message, null)
    }
    if (!this.#isUnchecked) return
    this.#isUnchecked = this.#isWorking
    if (this.#hasChanges()) this.turnFor('a task')
  }

  /** Whether an eviction would go unnoticed. @param isForced as for `Activation.evict` */
  mayEnd(isForced: boolean): boolean {
    if (this.phase === 'over') return true
    const background = this.#background
    if (this.phase !== 'idle' || this.#turn !== null || (background?.work ?? 0) > 0) return false
    const isNoticed =
      (background?.firstHandlers ?? this.handlers) !== this.handlers ||
      spawnedActor.resourcesOf(this.ctx.self).some((one) => background?.lasting.includes(one) !== true)
    if (isNoticed && !isForced) return false
    if (this.#hasChanges()) {
      this.turnFor('a change')
      return false
    }
    if (isNoticed) {
      const { path, shard } = this.activation
      const what = 'its timers, children, watches and ctx.become end; use ctx.alarm and the state, or raise maxActive'
      shard.region.warn(`${path} leaves memory because of maxActive: ${what}`, 'maxActive')
    }
    return true
  }
}

function noop(): void {}

export function isAwaited(message: Inbound): boolean {
  return message instanceof Request ? !message.isTell : message.remainingMs() !== null
}

/** `not-sent` would tell the asker that nothing was done, although a turn of its request has been saved. */
export function refusalOf(message: Inbound, error: unknown): Failure {
  const failure = failureOf(error)
  const isSaved = message instanceof Request && message.record?.isDurable === true
  return failure.outcome === 'not-sent' && isSaved ? { ...failure, outcome: 'failed', reason: 'refused' } : failure
}
