import { bindOnAccess } from '../../host/bind-on-access.ts'
import { InvalidOptionError, NoMessageError, StaleContextError, toError } from '../../host/errors.ts'
import { checkOptions, delayOf, is, periodOf, timeoutOf } from '../../host/options.ts'
import type { Random } from '../../host/random.ts'
import type { Cancellable, Clock } from '../../host/runtime.ts'
import type { AnyActor, Context, FindOptions } from '../actor/context.ts'
import type { Logger } from '../actor/logger.ts'
import { checkName, type Deferred, Forwarded, idOf, type Protocol } from '../actor/protocol.ts'
import { type ActorRef, type AnyRef, asActorRef, type Ref } from '../actor/ref.ts'
import { checkActor, checkSpawnOptions, segmentOf } from '../actor/spawn-options.ts'
import { type KeyedTimer, TimerKey } from '../actor/timer.ts'
import { abortable, sleep } from '../ask/abort-signals.ts'
import { interruptionOf, refuse } from '../ask/ask-failure.ts'
import { type Caller, callerOf } from '../ask/caller.ts'
import { type LateAnswers, lateReply } from '../ask/late-answers.ts'
import { type Envelope, type Origin, OwnMessage, originOf, PipeResult } from '../ask/origin.ts'
import { asDeclined } from '../ask/replied.ts'
import { BY_WORK } from '../supervision/judge.ts'
import { countPending, forward, type Message, takeCurrent } from './answering.ts'
import { isBuiltIn, markHandledBy } from './built-in.ts'
import type { Cell } from './cell.ts'
import type { SubscribeOptions } from './cell-host.ts'
import { childNamed, stopChild } from './children.ts'
import { drains, type StopOptions } from './life.ts'
import { drainAndStopItself, stopItself } from './lifecycle.ts'
import { GoneTarget, LocalRef } from './local-ref.ts'
import { enqueueOwn } from './offers.ts'
import { type CleanUp, CleanUps, OwedReply, Resources } from './resources.ts'
import { checkRoomInStash, forgetCurrent, stash, unstash } from './stash.ts'
import { followTask, workOf } from './work.ts'

/** An untyped protocol: `actor()` has already checked the user's types. */
type AnyProtocol = Record<string, (payload: unknown) => unknown>

/** A ref of whatever protocol, also one that picks among others. */
interface AnyAsking {
  ask(name: string, ...payloadAndOptions: readonly unknown[]): Promise<never>
}

/**
 * One life of an actor between two starts: its context, and all that must not outlive it (timers, watches,
 * answers owed, clean-ups). A restart makes a new one, so that an old continuation only writes to garbage.
 * Its methods are `protected` instead of `#private` for the reason that cells have: there is one for each actor.
 */
export class Incarnation implements Context<AnyProtocol> {
  readonly #cell: Cell
  #live = true
  /** Made when first needed: most actors of a million have none of it. */
  #resources: Resources | null = null

  constructor(cell: Cell) {
    this.#cell = cell
  }

  get self(): Ref<AnyProtocol> {
    const cell = this.#cell
    if (this.#live) return cell.ref as ActorRef<AnyProtocol>
    // A stale continuation must not send messages to the next incarnation.
    return new LocalRef<AnyProtocol>(new GoneTarget(cell.host, cell.ref.uid, cell.path))
  }

  get clock(): Clock {
    return this.#cell.host.runtime.clock
  }

  get random(): Random {
    return this.own.random
  }

  get log(): Logger {
    return this.own.log
  }

  get signal(): AbortSignal {
    return this.own.signal(!this.#live || this.#cell.isEnding)
  }

  get remainingMs(): number | null {
    const cell = this.#cell
    if (!this.#live) return null
    if (cell.dispatcher.running === cell) return cell.currentOrigin?.remainingMs() ?? null
    return this.isStray ? null : (originOf(this.message ?? '')?.remainingMs() ?? null)
  }

  get caller(): Caller | null {
    this.check('caller')
    const cell = this.#cell
    // A callback, a task or an interleaved handler may serve the requests of other callers too, as in a batch.
    const isHandler =
      cell.dispatcher.running === cell || (cell.interleavedNames === null && workOf(cell)?.kind === 'blocking')
    if (!isHandler && !cell.isSettingUp) throw new NoMessageError(cell.path, 'ctx.caller', READ_IN_HANDLER)
    return callerOf(this.message)
  }

  /** The message whose handler or task the running code belongs to. */
  protected get message(): Envelope | null {
    const cell = this.#cell
    return cell.dispatcher.running === cell ? cell.current : (workOf(cell)?.envelope ?? null)
  }

  /** After an await: the message of the pending handler that the running code belongs to. */
  protected get awaitedRequest(): Envelope | null {
    const cell = this.#cell
    const work = workOf(cell)
    if (work?.kind === 'interleaved') return work.envelope
    return work?.kind === 'blocking' && !this.mayBeOtherWork ? cell.current : null
  }

  /** The request whose deferred reply fails with a pipe or a task that starts now. */
  protected get request(): Origin | null {
    const { message } = this
    return message instanceof PipeResult ? message.request : originOf(message ?? '')
  }

  spawn<Q>(actor: AnyActor, options?: object): Ref<Q> {
    this.check('spawn')
    checkActor('spawn', actor)
    return this.#cell.spawn(actor, checkSpawnOptions('spawn', options, actor, this.#cell.host)).ref as ActorRef<Q>
  }

  get children(): readonly AnyRef[] {
    return this.#live ? this.#cell.children.map(({ ref }) => ref) : []
  }

  child<Q>(protocol: Protocol<Q>, name: string): Ref<Q> | null {
    this.check('child')
    // An actor that was spawned without a name is found by the `$12` of its path.
    const child =
      childNamed(this.#cell, segmentOf(name)) ?? (name.startsWith('$') ? childNamed(this.#cell, name) : null)
    return child?.actor.id === protocol.id ? (child.ref as ActorRef<Q>) : null
  }

  stop(ref?: AnyRef, options?: StopOptions): void {
    this.check('stop')
    const drain = drains('ctx.stop', options)
    if (ref === undefined || ref.id === this.#cell.ref.id) {
      if (drain) drainAndStopItself(this.#cell)
      else stopItself(this.#cell)
    } else if (!stopChild(this.#cell, ref, drain))
      throw new InvalidOptionError('ctx.stop', 'ref', 'this actor or one of its children', ref)
  }

  onStop(cleanup: CleanUp): void {
    if (this.#live) return void this.own.onStop(cleanup)
    // The resource was opened too late for the stop, and must be closed all the same.
    const late = new CleanUps(this.#cell)
    late.add(cleanup)
    late.startAll()
  }

  watch(ref: AnyRef, name: string, ...payload: readonly unknown[]): void {
    this.check('watch')
    const target = asActorRef(ref)
    checkName('ctx.watch', name)
    this.unwatch(ref)
    this.own.watch(target, name, payload)
  }

  unwatch(ref: AnyRef): void {
    this.check('unwatch')
    this.#resources?.unwatch(ref.id)
  }

  link(ref: AnyRef): void {
    this.check('link')
    const target = asActorRef(ref)
    if (target.id !== this.#cell.ref.id) this.own.link(target)
  }

  unlink(ref: AnyRef): void {
    this.check('unlink')
    this.#resources?.unlink(ref.id)
  }

  after(delayMs: number, name: string, payload?: unknown): Cancellable {
    this.check('after')
    checkName('ctx.after', name)
    return this.own.startTimer(name, payload, delayOf('ctx.after', delayMs), 0)
  }

  every(periodMs: number, name: string, payload?: unknown): Cancellable {
    this.check('every')
    checkName('ctx.every', name)
    const period = periodOf('ctx.every', periodMs)
    return this.own.startTimer(name, payload, period, period)
  }

  sleep(delayMs: number): Promise<void> {
    this.check('sleep')
    const { timers } = this.#cell.host
    return sleep(delayOf('ctx.sleep', delayMs), this.signal, (ms, task) => timers.after(ms, task))
  }

  timer(key: string): KeyedTimer<AnyProtocol> {
    this.check('timer')
    if (typeof key !== 'string') throw new InvalidOptionError('ctx.timer', 'key', 'a string', key)
    return new TimerKey(this.#cell, key, this.own.keyedTimers, () => this.check('timer'))
  }

  ask(ref: AnyRef, name: string, ...payloadAndOptions: readonly unknown[]): Promise<never> {
    this.check('ask')
    const ask = (ref as Partial<AnyAsking> | undefined)?.ask
    if (typeof ask !== 'function') throw new InvalidOptionError('ctx.ask', 'ref', 'a ref', ref)
    const cell = this.#cell
    const send = (): Promise<never> => ask.call(ref, name, ...payloadAndOptions)
    return cell.asking(send, this.awaitedRequest)
  }

  become(handlers: object): void {
    this.check('become')
    if (typeof handlers !== 'object' || handlers === null)
      throw new InvalidOptionError('ctx.become', 'handlers', 'an object of handlers', handlers)
    this.#cell.become(handlers)
  }

  stash(): Forwarded {
    this.check('stash')
    const cell = this.#cell
    const mayBeInterleaved = this.isAfterAwait && cell.interleavedNames !== null
    if (cell.current === null && !mayBeInterleaved) throw new NoMessageError(cell.path, 'stash')
    checkRoomInStash(cell)
    if (!this.isAfterAwait || this.isOnlyWork) {
      stash(cell, takeCurrent(cell), this)
      forgetCurrent(cell)
      return Forwarded.instance
    }
    const { own } = this
    const { unstashes } = own
    return this.late('stash', new Forwarded(), (message) => {
      stash(cell, message, this)
      // An unstash between the call and the end of its handler includes this message.
      if (own.unstashes !== unstashes) unstash(cell)
    })
  }

  unstash(): void {
    this.check('unstash')
    if (this.#resources !== null) this.#resources.unstashes++
    unstash(this.#cell)
  }

  task(work: (signal: AbortSignal) => unknown): void {
    this.check('task')
    const { request, message, signal, own } = this
    run(() => followTask(this.#cell, message, () => work(signal)), own).catch((reason) =>
      this.workFailed(reason, request),
    )
  }

  pipe<T>(work: Promise<T>, name: string, onError?: string): void {
    this.check('pipe')
    checkName('ctx.pipe', name)
    if (typeof Object(work).then !== 'function') throw new InvalidOptionError('ctx.pipe', 'work', 'a promise', work)
    const { own, request } = this
    own.pipes++
    work.then(
      (value) => {
        own.pipes--
        this.pipeResult(name, value, request)
      },
      (reason) => {
        own.pipes--
        if (onError === undefined) this.workFailed(reason, request)
        else this.pipeResult(onError, toError(reason), request)
      },
    )
  }

  /** Fails the actor for rejected background work, unless the incarnation has ended or its stop interrupted the work. */
  protected workFailed(reason: unknown, request: Origin | null): void {
    if (!this.#live) return
    const error = toError(reason)
    const interruption = interruptionOf(reason, null, this.ownSignal)
    if (interruption === null) this.#cell.fail(error, BY_WORK)
    if (interruption === 'stopped' && request !== null) this.#resources?.owedTo(request)?.abandon()
    else if (this.#cell.survivesErrors) this.failReplyTo(request, error)
  }

  protected pipeResult(name: string, payload: unknown, request: Origin | null = null): void {
    const cell = this.#cell
    if (!this.#live) return void cell.host.report({ type: 'stale-result', path: cell.path })
    enqueueOwn(cell, request === null ? new OwnMessage(name, this) : new PipeResult(name, this, request), payload)
  }

  reply<R>(): Deferred<R> {
    this.check('reply')
    if (!this.isAfterAwait) return this.owe(this.#cell.takeOrigin())
    const [reply, bind] = lateReply()
    return this.late('reply', reply, (message) => {
      bind(this.owe(message.origin))
      message.origin = null
    })
  }

  protected owe(origin: Origin | null): OwedReply {
    const isTell = origin === null || (origin.caller != null && origin.remainingMs() === null)
    return isTell ? new OwedReply(this.#cell, null, null) : this.own.owe(origin)
  }

  replyError(error: unknown): Forwarded {
    this.check('replyError')
    const refusal = this.answer('replyError', (message) => {
      markHandledBy(this.#cell, message.origin)
      if (message.origin !== null) refuse(message.origin, asDeclined(error, isBuiltIn(this.#cell)))
      message.origin = null
    })
    if (this.isAfterAwait && this.isOnlyWork) this.#cell.pendingOwn!.refusal ??= refusal
    return refusal
  }

  forward(to: AnyRef, name?: string, payload?: unknown): Forwarded {
    this.check('forward')
    const target = asActorRef(to)
    if (this.isAfterAwait) return this.forwardLate(target, name, payload)
    forward(this.#cell, takeCurrent(this.#cell), target, name, payload)
    return Forwarded.instance
  }

  protected forwardLate(target: ActorRef<never>, name: string | undefined, payload: unknown): Forwarded {
    // An immediate forward keeps its order with the handler's further messages.
    return this.answer('forward', (message) => forward(this.#cell, message, target, name, payload), this.isOnlyWork)
  }

  /**
   * Whether a handler is pending, and the running code is not the start of one. False for a router: it has only one pending handler, and
   * needs the request of a reply immediately.
   */
  protected get isAfterAwait(): boolean {
    const cell = this.#cell
    return cell.dispatcher.running !== cell && countPending(cell) > 0 && cell.actor.isRouter !== true
  }

  /** Whether the running code belongs to no pending handler. */
  get isStray(): boolean {
    const cell = this.#cell
    return cell.dispatcher.running !== cell && (workOf(cell)?.kind ?? 'task') === 'task'
  }

  /**
   * Whether the running code is known to be that of the handler that the mailbox waits for, and no other one is pending. Any callback
   * looks like a handler that is not followed.
   */
  protected get isOnlyWork(): boolean {
    const cell = this.#cell
    const turn = cell.pendingOwn
    if (turn === null || !(turn.work !== null || isBuiltIn(cell))) return false
    return countPending(cell) === 1 && !this.isStray
  }

  /** Whether a pipe could pass for a handler that is not followed. Built-in actors keep their requests apart themselves. */
  protected get mayBeOtherWork(): boolean {
    const cell = this.#cell
    return cell.pendingOwn?.work === null && (this.#resources?.pipes ?? 0) > 0 && !isBuiltIn(cell)
  }

  /** Applies a call to the current message, or after an await to that of the handler that returns the result. */
  protected answer(name: string, apply: (message: Message) => void, isImmediate = false): Forwarded {
    if (this.isAfterAwait && !isImmediate) return this.late(name, new Forwarded(), apply)
    apply(takeCurrent(this.#cell))
    return Forwarded.instance
  }

  protected late<R>(name: string, result: R, apply: (message: Message) => void): R {
    const cell = this.#cell
    const late = this.own.ownLateAnswers
    // Code without a handler may still be a callback that one awaits, as that of a shared connection. That handler then ends immediately.
    if (this.isStray) cell.host.runtime.scheduler.yield(() => late.disown(result))
    return late.add(name, result, cell.dispatcher.turn, apply)
  }

  register(protocol: Protocol<AnyProtocol>): void {
    this.check('register')
    const id = idOf('ctx.register', protocol)
    this.#cell.markKnown()
    this.#cell.host.registry.register(id, this.#cell.ref)
  }

  find<Q>(protocol: Protocol<Q>, options?: FindOptions): Promise<Ref<Q>> {
    this.check('find')
    idOf('ctx.find', protocol)
    const cell = this.#cell
    const found = cell.host.registry.find(protocol, timeoutOf('ctx.find', options, cell.host.askTimeoutMs))
    return cell.hasHandlers ? found : abortable(found, this.signal, () => cell.isSettingUp)
  }

  subscribe<Q>(protocol: Protocol<Q>, name: string, options?: SubscribeOptions): void {
    this.check('subscribe')
    checkName('ctx.subscribe', name)
    idOf('ctx.subscribe', protocol)
    checkOptions('ctx.subscribe', options, SUBSCRIBE_CHECKS)
    const { registry } = this.#cell.host
    this.own.subscriptions.push(registry.subscribe(protocol, (refs) => this.pipeResult(name, refs), options))
  }

  // For the cell

  get live(): boolean {
    return this.#live
  }

  get senders(): readonly object[] {
    return this.#resources?.senders ?? []
  }

  /** Whether a caller waits for a deferred reply. */
  get owesReplies(): boolean {
    return this.#resources?.owesReplies ?? false
  }

  /** Whether a pipe or a task is pending. */
  get hasBackgroundWork(): boolean {
    return this.#resources?.hasBackgroundWork ?? false
  }

  /** Null until a call after an await needs them. */
  get lateAnswers(): LateAnswers<Message> | null {
    return this.#resources?.lateAnswers ?? null
  }

  /** See `Resources.timeBeforeCleanUpsMs`. */
  get timeBeforeCleanUpsMs(): number {
    return this.#resources?.timeBeforeCleanUpsMs ?? Number.POSITIVE_INFINITY
  }

  get ownSignal(): AbortSignal | null {
    return this.#resources?.ownSignal ?? null
  }

  /** Fails the reply that a handler has deferred before it threw. Without a restart, its caller would wait for the timeout. */
  failReplyTo(envelope: Origin | string | null, error: Error): void {
    if (envelope === null || typeof envelope === 'string') return
    this.#resources?.failReplyTo(envelope, error)
  }

  /** Calls `task` when this incarnation ends, after its cleanups. */
  atEnd(task: () => void): void {
    this.own.subscriptions.push(task)
  }

  /** See `Resources.notify`. */
  notify(origin: Origin, payload: unknown): void {
    if (this.#resources === null) enqueueOwn(this.#cell, origin, payload)
    else this.#resources.notify(origin, payload)
  }

  /** Aborts `ctx.signal`. */
  abort(): void {
    this.#resources?.abort()
  }

  /** Whether it may have cleanups or deferred replies. */
  get hasResources(): boolean {
    return this.#resources?.outlastsTurn === true
  }

  /** Runs the clean-ups, the last one first. @returns a promise only when one of them is asynchronous */
  cleanUp(): Promise<void> | null {
    return this.#resources?.cleanUp() ?? null
  }

  /** Starts the cleanups that have not begun, without waiting for any. */
  startCleanUps(): void {
    this.#resources?.startCleanUps()
  }

  /**
   * From here on nothing of this incarnation has any effect.
   *
   * @param actorEnds it is the last one
   */
  end(actorEnds: boolean): void {
    this.#live = false
    const own = this.#resources
    if (own === null) return
    this.#resources = null
    own.end(actorEnds)
  }

  protected get own(): Resources {
    this.#resources ??= new Resources(this.#cell)
    return this.#resources
  }

  protected check(action: string): void {
    if (this.#live) return
    const { host, path } = this.#cell
    host.report({ type: 'stale-context', path, action })
    throw new StaleContextError(path, action)
  }
}

const READ_IN_HANDLER = 'read it before the first await of the handler, and pass it on'

const SUBSCRIBE_CHECKS = { reachable: is.boolean } as const

/** An error of the work is a rejection, be it thrown at once or later. */
async function run(work: () => unknown, own: Resources): Promise<void> {
  own.tasks++
  try {
    await work()
  } finally {
    own.tasks--
  }
}

/** Called by the runtime alone, some of them for each actor. */
const INTERNAL: ReadonlySet<string> = new Set([
  'abort',
  'atEnd',
  'notify',
  'cleanUp',
  'startCleanUps',
  'owe',
  'answer',
  'late',
  'forwardLate',
  'end',
  'check',
  'workFailed',
  'pipeResult',
])

bindOnAccess(
  Incarnation.prototype,
  Object.getOwnPropertyNames(Incarnation.prototype).filter((name) => !INTERNAL.has(name)),
)

/** The `askTimeoutMs` of a running actor's system. Null if the actor does not run in this node's runtime. */
export function askTimeoutOf({ self }: { readonly self: AnyRef }): number | null {
  return self instanceof LocalRef ? self.target.host.askTimeoutMs : null
}
