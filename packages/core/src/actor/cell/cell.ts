import { NameTakenError, NoHandlersError, SystemStoppedError, toError } from '../../errors.ts'
import { Fifo, UnboundedMailbox } from '../../mailbox/fifo.ts'
import type { Mailbox } from '../../mailbox/mailbox.ts'
import { type Dispatcher, EARLY_VISIT, type Runnable, TURN_MESSAGES } from '../../runtime/dispatcher.ts'
import type { Deadline } from '../../runtime/timer-queue.ts'
import { BY_A_REQUEST, type Circumstances, IN_A_TURN, MIN_SETUP_BACKOFF_MS } from '../../supervision/judge.ts'
import { DEFAULT_ACTOR_OPTIONS } from '../actor.ts'
import { failFor, interruptionOf } from '../ask/ask-failure.ts'
import { isTold } from '../ask/caller.ts'
import { Asker, endAsksOf, type NestedAsk, NO_TURN } from '../ask/nested-ask.ts'
import { OfferLine, type PendingOffer } from '../ask/offer.ts'
import { type Head, nameOf, type Origin, originOf } from '../ask/origin.ts'
import type { AnyActor } from '../context.ts'
import type { DeadLetterReason } from '../dead-letter.ts'
import { CHILD_FAILED } from '../protocol.ts'
import { ActorRef, type AnyRef } from '../ref.ts'
import type { AnySpawnOptions } from '../spawn-options.ts'
import type { Watcher } from '../watcher.ts'
import type { CellHost, LocalTarget } from './cell-host.ts'
import { Incarnation } from './incarnation.ts'
import { type ActorInfo, type ActorStatus, inspect } from './inspect.ts'
import * as interleaving from './interleaving.ts'
import { Children, type Ending, Life, RESTARTING, RUNNING, STARTING, STOPPED, STOPPING } from './life.ts'
import * as lifecycle from './lifecycle.ts'
import { LocalRef } from './local-ref.ts'
import { isHandlers, promiseOf } from './promise-of.ts'
import { Stash, stashedHead } from './stash.ts'
import { TracedHead, type Tracing, untraced } from './tracing.ts'
import { type Handler, HIGH_WATER, PendingTurn, takeOldest, Waiting, waitingIn } from './waiting.ts'

// The bits of `mode` say where an actor's messages are queued.

/** Only in the dispatcher's ring. */
const DIRECT = 0
/** In the actor's own queues, because it is busy or has more messages than one turn allows. */
const QUEUED = 1
/** With DIRECT or QUEUED: the actor's first start is still in the ring, ahead of its messages. */
const FRESH = 2
/** With QUEUED: the actor stops after the current turn, and has nothing to clean up. */
const LAST = 4
/** With QUEUED: the state or a queue has changed during a visit, so the visit must end. */
const DISTURBED = 8

// Entries of the ring that are not messages.

const START: unknown = Object.freeze({ entry: 'start' })
/** A visit handles the messages in the actor's own queues. */
const VISIT: unknown = Object.freeze({ entry: 'visit' })

type HandlerTable = Record<string, ((...args: readonly unknown[]) => unknown) | undefined>

const NO_HANDLERS: HandlerTable = {}

/** A lone surrogate, which is not the name of any message. */
const NO_NAME = '\ud800'

/** The placeholder for an empty entry of the handler cache. */
function noHandler(): undefined {}

/** The length of `otherHandlers`, which has a name and a handler for each entry. A longer search is slower than a property lookup. */
const MAX_CACHED = 10

/** `toString` and the like are messages only where a behaviour defines them itself. */
const INHERITED = Object.prototype as object as HandlerTable
/** Members of a behaviour that only the runtime calls. */
const RESERVED: ReadonlySet<string> = new Set(['constructor', 'unhandled', CHILD_FAILED])

/** The latest name that is not inherited from `Object`. Actors of one kind often start together, and get the same first message. */
let lastPlainName = NO_NAME

/**
 * One running actor: its messages and its turns. Its start, restart and stop are in `lifecycle.ts`, and messages
 * that need not wait for a pending handler in `interleaving.ts`.
 *
 * A message passes through `enqueue`, the dispatcher's ring, `receive`, `handleTell` or `handleFrom`, the handler. As long as
 * the actor has fewer messages than one turn allows, the ring is its mailbox: no message is queued twice, and an idle actor has no
 * queue. Otherwise messages wait in the queues of `Waiting`, and an entry of the ring leads to `visit`.
 *
 * There may be millions of cells, so their size counts. Rarely used fields are in `Waiting` and `Life`, which are created
 * lazily. Members are `private`, not `#private`: `#methods` mark each instance, which takes 8 bytes.
 */
export class Cell extends Asker implements Runnable, LocalTarget {
  // Declared only: defined as fields, they would be set twice for each actor (`npm run bench -- actors --only=create`).
  declare readonly host: CellHost
  declare readonly dispatcher: Dispatcher
  declare state: number
  declare private mode: number
  /** The number of this actor's messages in the ring. */
  declare inRing: number
  declare waiting: Waiting | null
  declare life: Life | null
  declare handlers: HandlerTable
  /** The most frequently used entry of the handler cache. */
  declare private firstName: string
  declare private firstHandler: Handler
  /** The origin of the current message. Null for a plain tell, and after its reply was deferred or forwarded. */
  declare origin: Origin | null
  declare incarnation: Incarnation | null
  declare readonly parent: Cell | null
  declare readonly uid: number
  declare readonly actor: AnyActor
  declare readonly options: AnySpawnOptions
  declare readonly ref: LocalRef<never>
  /** The links of its parent's list of children. */
  declare older: Cell | null
  declare younger: Cell | null

  constructor(host: CellHost, parent: Cell | null, actor: AnyActor, options: AnySpawnOptions) {
    super()
    this.host = host
    this.dispatcher = host.dispatcher
    this.state = STARTING
    this.mode = DIRECT
    this.inRing = 0
    this.waiting = null
    this.life = null
    this.handlers = NO_HANDLERS
    this.firstName = NO_NAME
    this.firstHandler = noHandler
    this.origin = null
    this.incarnation = null
    this.parent = parent
    this.uid = host.nextUid()
    this.actor = actor
    this.options = options
    this.ref = new LocalRef<never>(this)
    this.older = null
    this.younger = null
    if (options.mailbox !== undefined || host.queuesOnly || actor.isUrgent === true) this.makeMailbox()
    this.postStart()
  }

  private makeMailbox(): void {
    this.mode = QUEUED
    const { mailbox } = this.options
    if (mailbox === undefined) return
    this.ownWaiting.mailbox = mailbox.create((head, payload) => this.undelivered('mailbox-full', head as Head, payload))
  }

  get givenName(): string | null {
    return this.options.name ?? null
  }

  /** The given name, or one that is derived from the uid. */
  get name(): string {
    return this.givenName ?? `$${this.uid}`
  }

  get path(): string {
    return this.actor.pathOf?.(this.options.args as never) ?? this.place
  }

  /** The position of the actor in the tree. It equals the path, unless its definition has `pathOf`. */
  get place(): string {
    return this.parent === null ? this.name : `${this.parent.place}/${this.name}`
  }

  // Sending

  /** Appends a message to the mailbox. @returns false when the mailbox has rejected it */
  enqueue(head: Head, payload: unknown): boolean {
    if (this.mode !== DIRECT || this.inRing >= this.dispatcher.room) return this.enqueueQueued(head, payload)
    this.inRing++
    this.dispatcher.post(this, head, payload)
    return true
  }

  /** The slow path of `enqueue`: the actor has not started, is busy, is stopping, or is observed by hooks. */
  private enqueueQueued(head: Head, payload: unknown): boolean {
    const { tracing } = this.host
    if (tracing !== null) return this.enqueueTraced(tracing, head, payload)
    if (this.mode === FRESH && this.inRing < TURN_MESSAGES) {
      this.inRing++
      this.dispatcher.post(this, head, payload)
      return true
    }
    const { waiting } = this
    if (waiting === null || waiting.plainMailbox === null || this.state >= STOPPING)
      return this.enqueueChecked(head, payload)
    this.mode |= QUEUED
    return this.pushInto(waiting.plainMailbox, waiting, head, payload)
  }

  /** Queues a message with its trace context. */
  private enqueueTraced(tracing: Tracing, head: Head, payload: unknown): boolean {
    const { hooks } = this.host
    const sent = untraced(head)
    const isTell = isTold(sent)
    // Hooks see the message as it was sent.
    const passing = hooks === null ? { head: sent, payload } : hooks.passing(this.path, sent, payload)
    if (passing === null) return true
    const traced = head instanceof TracedHead ? head.around(passing.head) : tracing.queued(passing.head, this)
    if ((this.mode === DIRECT || this.mode === FRESH) && this.inRing < TURN_MESSAGES) {
      this.inRing++
      this.dispatcher.post(this, traced, passing.payload)
      return true
    }
    return this.enqueuePassed(traced, passing.payload, isTell)
  }

  /** Queues a message that a hook may change, that the actor's stop may reject, or that may be interleaved. */
  private enqueueChecked(head: Head, payload: unknown): boolean {
    const { hooks } = this.host
    const isTell = isTold(head)
    if (hooks === null || this.actor.isUnchecked === true) return this.enqueuePassed(head, payload, isTell)
    const passing = hooks.passing(this.path, head, payload)
    return passing === null || this.enqueuePassed(passing.head, passing.payload, isTell)
  }

  private enqueuePassed(head: Head, payload: unknown, isTell: boolean): boolean {
    const { hooks } = this.host
    if (this.state >= STOPPING) {
      this.undelivered(this.state === STOPPING ? 'stopping' : 'stopped', head, payload)
      return true
    }
    this.mode |= QUEUED
    const waiting = this.ownWaiting
    waiting.mailbox ??= new UnboundedMailbox()
    const { mailbox } = waiting
    const { interleavedNames } = this
    if (hooks === null && interleavedNames === null) waiting.plainMailbox = mailbox
    if (interleavedNames?.has(nameOf(head)) === true && interleaving.enqueue(this, waiting, mailbox, head, payload))
      return true
    return this.pushInto(mailbox, waiting, head, payload, isTell)
  }

  private pushInto(
    mailbox: Mailbox,
    waiting: Waiting,
    head: Head,
    payload: unknown,
    isTell: boolean | null = null,
  ): boolean {
    const pushed = mailbox.push(head, payload)
    if (pushed !== 'queued') return this.notQueued(pushed, isTell ?? isTold(head), head, payload)
    if (mailbox.size + this.inRing >= waiting.highWater) this.reportHighWater(waiting)
    if (this.inRing === 0 && waiting.visitPosted === false) this.schedule()
    return true
  }

  private notQueued(pushed: 'rejected' | 'dropped' | 'failed', isTell: boolean, head: Head, payload: unknown): boolean {
    // `tell` returns false. An ask is answered instead.
    if (pushed === 'rejected' && isTell) {
      originOf(head)?.undelivered('mailbox-full')
      return false
    }
    this.undelivered('mailbox-full', head, payload)
    if (pushed === 'failed') lifecycle.overflowed(this)
    return true
  }

  private reportHighWater(waiting: Waiting): void {
    this.host.report({ type: 'high-water', path: this.path, queued: this.queued })
    waiting.highWater *= 2
  }

  /** Queues a timer's tick, a notification or a piped result. Such a message never becomes a dead letter. */
  enqueueOwn(origin: Origin, payload: unknown): void {
    if (this.state < STOPPING) this.enqueue(origin, payload)
  }

  offer(head: Head, payload: unknown): 'full' | 'stopping' | 'stopped' | null {
    if (this.state >= STOPPING) return this.state === STOPPING ? 'stopping' : 'stopped'
    const { waiting } = this
    if (waiting !== null && (waiting.offers?.empty === false || waiting.mailbox?.full)) return 'full'
    return this.enqueue(head, payload) ? null : 'full'
  }

  waitForRoom(offer: PendingOffer, payload: unknown, head: Head = offer.message): void {
    const waiting = this.ownWaiting
    waiting.offers ??= new OfferLine()
    waiting.offers.add(offer, () => !waiting.mailbox?.full && this.enqueue(head, payload))
  }

  undelivered(reason: DeadLetterReason, head: Head, payload: unknown): void {
    this.host.undelivered(reason, this.path, nameOf(head), payload, originOf(head))
  }

  // Receiving

  /** Handles an entry of the ring. */
  receive(head: unknown, payload: unknown): void {
    if (this.mode !== DIRECT) return void this.receiveQueued(head, payload)
    this.inRing--
    if (typeof head === 'string') this.handleTell(head, payload)
    else this.handleFrom(head as Origin, payload)
    if (this.mode !== DIRECT) {
      if ((this.mode & LAST) !== 0) this.endWithTurn()
    } else if (this.dispatcher.slow === true && this.inRing > 0) {
      // The handlers are slow, so other actors run before this one's remaining messages.
      this.mode = QUEUED
      this.ownWaiting.deferred ??= new Fifo()
    }
  }

  private receiveQueued(head: unknown, payload: unknown): void {
    if (head === VISIT) return void this.visitInTurn()
    if (head === EARLY_VISIT) return void this.visitEarly()
    if (head === START) return void this.startInTurn()
    if (head === interleaving.VISIT_INTERLEAVED) return void interleaving.visit(this)
    this.inRing--
    const waiting = this.ownWaiting
    if (this.canHandle && waiting.deferred === null) this.handle(head as Head, payload)
    else if (this.state === STOPPED) this.undelivered('stopped', head as Head, payload)
    else if (this.interleavedNames?.has(nameOf(head as Head)) === true && interleaving.mayOvertake(this, waiting))
      interleaving.handle(this, head as Head, payload)
    else {
      waiting.deferred ??= new Fifo()
      waiting.deferred.push(head, payload)
      this.dispatcher.putAside()
    }
    if (this.inRing > 0) return
    lifecycle.ringEmptied(this)
    this.schedule()
  }

  private visitInTurn(): void {
    this.ownWaiting.visitPosted = false
    if (this.actor.isUrgent === true) this.dispatcher.urgent.delete(this)
    this.visit()
  }

  /** The posted visit stays in the ring, and may find nothing. */
  private visitEarly(): void {
    if (waitingIn(this.ownWaiting) > 0) this.visit()
    else this.dispatcher.putAside()
  }

  /** Handles only the messages that are queued now, so that an actor that sends to itself cannot starve the others. */
  private visit(): void {
    const waiting = this.ownWaiting
    if (!this.canHandle) {
      this.dispatcher.putAside()
      return void this.schedule()
    }
    const { dispatcher } = this
    const most = dispatcher.beginVisit()
    const queued = waitingIn(waiting)
    // There is usually only one queue. Code that creates another one sets DISTURBED.
    const sole = waiting.deferred === null && waiting.interleaved === null ? waiting.mailbox : null
    this.mode &= ~DISTURBED
    // biome-ignore lint/complexity/useMathMinMax: Math.min would have it counted in floating point
    for (let left = queued < most ? queued : most; left > 0; left--) {
      const queue = sole === null ? takeOldest(waiting) : sole.take() ? sole : null
      if (queue === null) break
      const { head, payload } = queue
      // Waiting offers get the free slot before the handler can send a message.
      if (waiting.offers !== null) this.admitOffers(waiting, waiting.offers)
      this.handle(head as Head, payload)
      if (this.mode !== QUEUED || (left > 1 && dispatcher.visitOver())) break
    }
    this.schedule()
  }

  private admitOffers(waiting: Waiting, offers: OfferLine): void {
    offers.admit()
    if (offers.empty) waiting.offers = null
  }

  get canHandle(): boolean {
    if (this.state !== RUNNING) return false
    const { waiting } = this
    return waiting === null || !(waiting.busy || waiting.suspended)
  }

  /** Posts a visit if a queued message can be handled. If the queues are empty, the actor returns to DIRECT. */
  schedule(): void {
    // Messages in the ring come first. The last one calls this method again.
    if (this.mode === DIRECT || this.inRing > 0) return
    const waiting = this.ownWaiting
    if (!this.canHandle) {
      if (this.interleavedNames !== null) interleaving.schedule(this, waiting, this.interleavedNames)
      if (this.state === RESTARTING) lifecycle.wanted(this)
      return
    }
    if (waiting.visitPosted) return
    const queued = waitingIn(waiting)
    // A queue that has shrunk to a quarter of the length last reported is reported anew when it grows again.
    while (waiting.highWater > HIGH_WATER && queued < waiting.highWater / 8) waiting.highWater /= 2
    if (queued > 0) {
      waiting.visitPosted = true
      this.dispatcher.post(this, VISIT, undefined)
      if (this.actor.isUrgent === true) this.dispatcher.urgent.add(this)
      return
    }
    waiting.unstashed = null
    waiting.interleaved = null
    waiting.deferred = null
    waiting.unsorted = false
    // An idle actor must not keep the last payload.
    waiting.mailbox?.forget()
    if (this.host.queuesOnly || this.actor.isUrgent === true) return
    if (waiting.mailbox === null || waiting.mailbox instanceof UnboundedMailbox) this.mode &= ~(QUEUED | DISTURBED)
  }

  /** Switches to the actor's own queues. Call it whenever its state or its queues change. */
  useQueues(): void {
    this.mode |= QUEUED | DISTURBED
  }

  get ownWaiting(): Waiting {
    this.waiting ??= new Waiting()
    return this.waiting
  }

  /** The number of queued messages. */
  get queued(): number {
    return this.waiting === null ? this.inRing : this.inRing + waitingIn(this.waiting)
  }

  // Turns

  private handle(head: Head, payload: unknown): void {
    if (typeof head === 'string') this.handleTell(head, payload)
    else this.handleFrom(head, payload)
    const { hooks } = this.host
    if (hooks !== null && this.pendingOwn === null) hooks.handled(untraced(head), null)
  }

  /** Calls the handler of a plain tell. */
  private handleTell(name: string, payload: unknown): void {
    const { dispatcher } = this
    dispatcher.head = name
    dispatcher.payload = payload
    let result: unknown
    try {
      result =
        name === this.firstName ? this.firstHandler.call(this.handlers, payload) : this.callHandler(name, payload)
    } catch (thrown) {
      this.turnFailed(null, null, toError(thrown), dispatcher.head)
      return
    }
    // Most handlers of tells return undefined. This check takes one comparison, and the check for a promise ten.
    if (result === undefined) return
    const promise = typeof result === 'object' || typeof result === 'function' ? promiseOf(result) : null
    if (promise !== null) this.awaitTurn(promise)
  }

  /** Calls the handler of a message with an origin: an ask, a tick or a notification. */
  private handleFrom(origin: Origin, payload: unknown): void {
    if (!origin.begin()) {
      if (origin instanceof TracedHead) this.handleTraced(origin, payload)
      return
    }
    const { dispatcher } = this
    const name = origin.message
    dispatcher.head = origin
    dispatcher.payload = payload
    this.origin = origin
    let result: unknown
    try {
      result =
        name === this.firstName ? this.firstHandler.call(this.handlers, payload) : this.callHandler(name, payload)
    } catch (thrown) {
      this.turnFailed(origin, this.takeOrigin(), toError(thrown), dispatcher.head)
      return
    }
    const promise = typeof result === 'object' || typeof result === 'function' ? promiseOf(result) : null
    if (promise !== null) this.awaitTurn(promise)
    else this.answer(result)
  }

  /** Calls the handler of a message in its trace context. */
  private handleTraced(traced: TracedHead, payload: unknown): void {
    const { head } = traced
    const origin = originOf(head)
    if (origin !== null && !origin.begin()) return
    const { dispatcher } = this
    dispatcher.head = head
    dispatcher.payload = payload
    this.origin = origin
    let result: unknown
    try {
      result = traced.call(() => this.callHandler(nameOf(head), payload))
    } catch (thrown) {
      this.turnFailed(head, this.takeOrigin(), toError(thrown))
      return
    }
    const promise = promiseOf(result)
    if (promise !== null) this.awaitTurn(promise)
    else this.answer(result)
  }

  private answer(result: unknown): void {
    const { origin } = this
    this.origin = null
    if (origin !== null) origin.settle(result)
  }

  /**
   * Handles the error of a handler. The actor does not fail if the asker's timeout or the actor's stop has interrupted the handler.
   *
   * @param handled the message, unless it was stashed
   */
  turnFailed(head: Head | null, origin: Origin | null, error: Error, handled: unknown = head): void {
    const interruption = interruptionOf(error, origin, this.incarnation?.ownSignal ?? null)
    if (origin !== null) {
      if (interruption === null) failFor(origin, error)
      else origin.abandoned(interruption, error)
    }
    if (head !== null) this.host.hooks?.handled(head, error)
    if (interruption !== null) return
    const isRequest = typeof handled === 'string' || (handled as Origin | null)?.own === false
    const circumstances = isRequest ? BY_A_REQUEST : IN_A_TURN
    const failed = head ?? (handled as Head | null | undefined)
    lifecycle.failed(this, error, failed == null ? circumstances : { ...circumstances, message: nameOf(failed) })
  }

  private awaitTurn(promise: Promise<unknown>): void {
    const waiting = this.ownWaiting
    const { head, payload } = this.dispatcher
    waiting.busy = true
    this.useQueues()
    waiting.turn ??= new PendingTurn(this)
    const { turn } = waiting
    turn.head = (head as Head | undefined) ?? null
    turn.payload = payload
    turn.sinceMs = this.dispatcher.lastLookMs
    turn.overMs = null
    if (!turn.watched) this.host.pendingHandlers.add(turn)
    turn.number = this.dispatcher.turn
    promise.then(turn.onValue, turn.onReason)
  }

  turnResolved(turn: PendingTurn, value: unknown): void {
    const { head } = turn
    if (this.endsPending(turn)) {
      this.answer(value)
      if (head !== null) this.host.hooks?.handled(head, null)
    }
    this.schedule()
  }

  turnRejected(turn: PendingTurn, error: Error): void {
    const { head } = turn
    if (this.endsPending(turn)) this.turnFailed(head, this.takeOrigin(), error)
    this.schedule()
  }

  /** A pending handler has settled. @returns false if its incarnation has ended */
  private endsPending(turn: PendingTurn): boolean {
    if (!this.isPending(turn)) {
      this.host.report({ type: 'stale-result', path: this.path })
      return false
    }
    this.ownWaiting.busy = false
    turn.head = null
    turn.payload = undefined
    if (this.state !== RUNNING) lifecycle.turnEnded(this)
    return true
  }

  /** Whether a handler of the current incarnation is pending, as `turn`. */
  isPending(turn: PendingTurn): boolean {
    const { waiting } = this
    return waiting?.busy === true && waiting.turn === turn
  }

  /** The pending handler, unless an interleaved one is being called. */
  private get pendingOwn(): PendingTurn | null {
    const { waiting } = this
    return waiting?.busy && !waiting.interleaving ? waiting.turn : null
  }

  /** Name of the message whose handler is pending; null when none is. */
  get handling(): string | null {
    const { waiting } = this
    if (waiting === null || !waiting.busy || waiting.turn === null || waiting.turn.head === null) return null
    return nameOf(waiting.turn.head)
  }

  /** Whether any handler is pending. */
  get busy(): boolean {
    const { waiting } = this
    return (
      waiting !== null && (waiting.busy || (waiting.interleavedTurns !== null && waiting.interleavedTurns.size > 0))
    )
  }

  // Handlers

  become(handlers: object): void {
    this.handlers = handlers as HandlerTable
    this.firstName = NO_NAME
    this.firstHandler = noHandler
    if (this.waiting !== null) this.waiting.otherHandlers.length = 0
  }

  /** False until the set-up has returned handlers, and once the incarnation has ended. */
  get hasHandlers(): boolean {
    return this.handlers !== NO_HANDLERS
  }

  /** Calls the handler of that name, which is not the first cached one. The latest few are cached. */
  callHandler(name: string, payload: unknown): unknown {
    const { handlers, waiting } = this
    if (waiting !== null) {
      const { otherHandlers } = waiting
      for (let i = 0; i < otherHandlers.length; i += 2) {
        if (otherHandlers[i] !== name) continue
        const handler = otherHandlers[i + 1] as Handler
        // An occasional move to the front keeps the most frequent message there most of the time.
        if (this.dispatcher.nowAndThen) {
          otherHandlers[i] = this.firstName
          otherHandlers[i + 1] = this.firstHandler
          this.firstName = name
          this.firstHandler = handler
        }
        return handler.call(handlers, payload)
      }
    }
    // Not cached: only the runtime may send it.
    if (name === CHILD_FAILED && this.origin?.own === true) return handlers[name]?.(payload)
    const handler = handlers[name]
    if (typeof handler === 'function' && (name === lastPlainName || isMessage(name, handler))) {
      this.cache(name, handler)
      return handler.call(handlers, payload)
    }
    if (handlers.unhandled !== undefined) return handlers.unhandled(name, payload)
    const origin = this.takeOrigin()
    this.undelivered('unhandled', origin ?? name, payload)
    return undefined
  }

  private cache(name: string, handler: Handler): void {
    if (this.firstHandler === noHandler) {
      this.firstName = name
      this.firstHandler = handler
      return
    }
    const { otherHandlers } = this.ownWaiting
    if (otherHandlers.length < MAX_CACHED) otherHandlers.push(name, handler)
  }

  /** Names of messages that need not wait for a pending handler. */
  get interleavedNames(): ReadonlySet<string> | null {
    return this.actor.options === undefined ? null : this.actor.options.interleave
  }

  // The current message, for the context

  /** Null outside of handlers, as in the setup and in cleanups, and after the message was stashed. */
  get current(): Head | null {
    const turn = this.pendingOwn
    if (turn !== null) return turn.head
    return this.dispatcher.running === this ? ((this.dispatcher.head as Head | undefined) ?? null) : null
  }

  get currentPayload(): unknown {
    const turn = this.pendingOwn
    return turn === null ? this.dispatcher.payload : turn.payload
  }

  get currentOrigin(): Origin | null {
    return this.origin
  }

  /** Takes over the reply to the current message. The handler's result is then ignored. */
  takeOrigin(): Origin | null {
    const { origin } = this
    this.origin = null
    return origin
  }

  get stashed(): number {
    return this.waiting?.stash?.messages.size ?? 0
  }

  get stashCapacity(): number {
    return (this.actor.options ?? DEFAULT_ACTOR_OPTIONS).stashCapacity
  }

  /** Whether another message can be stashed. Expired and aborted asks do not count. */
  get hasStashRoom(): boolean {
    return this.waiting?.stash?.hasRoom(this.stashCapacity, this.host.runtime.clock) ?? true
  }

  /** Stashes the current message, which must exist, together with its origin. */
  stash(scope: { readonly live: boolean }): void {
    const stashed = stashedHead(this.current!, this.origin, scope)
    const head = this.host.tracing?.queued(stashed, this) ?? stashed
    const payload = this.currentPayload
    this.origin = null
    // It must not be stashed twice.
    const place = this.pendingOwn ?? this.dispatcher
    place.head = null
    place.payload = undefined
    const { ownWaiting } = this
    ownWaiting.stash ??= new Stash()
    const { stash } = ownWaiting
    stash.messages.push(head, payload)
  }

  /** Returns all stashed messages to the front of the mailbox, in order. */
  unstash(): void {
    this.emptyStash()
    this.schedule()
  }

  /** Returns messages that the actor has received, but not handled, to the front of the mailbox. */
  requeue(messages: readonly (readonly [head: Head, payload: unknown])[]): void {
    if (messages.length === 0) return
    const { ownWaiting } = this
    ownWaiting.stash ??= new Stash()
    for (const [head, payload] of messages) ownWaiting.stash.messages.push(head, payload)
    this.unstash()
  }

  private emptyStash(): void {
    const { waiting } = this
    if (waiting === null || waiting.stash === null) return
    this.useQueues()
    const { unstashed } = waiting
    const { messages } = waiting.stash
    while (unstashed?.take()) messages.push(unstashed.head, unstashed.payload)
    waiting.unstashed = messages
    waiting.stash = null
    // Messages that are still in the ring are handled after these.
    waiting.deferred ??= new Fifo()
    waiting.unsorted = true
  }

  // Asks that this actor makes

  get newestAsk(): NestedAsk | null {
    return this.waiting === null ? null : this.waiting.newestAsk
  }

  set newestAsk(ask: NestedAsk | null) {
    this.ownWaiting.newestAsk = ask
  }

  get pendingTurn(): number {
    return this.pendingOwn?.number ?? NO_TURN
  }

  get pendingHead(): Head {
    const { waiting } = this
    return waiting?.busy ? (waiting.turn!.head ?? '') : ''
  }

  get endLimit(): Deadline | null {
    const { ending } = this
    return ending === null ? null : ending.limit
  }

  /** Calls `ask` as if inside the pending handler, so that it inherits that message's deadline and ends with this actor. */
  asking<T>(ask: () => T): T {
    const { dispatcher } = this
    const { running, head } = dispatcher
    if (running === this && (!this.busy || this.waiting!.interleaving)) return ask()
    // Outside of a turn, the dispatcher's cached time may be old.
    if (running === null) dispatcher.startLazyTimeouts()
    dispatcher.running = this
    dispatcher.head = this.busy ? this.pendingHead : undefined
    try {
      return ask()
    } finally {
      dispatcher.running = running
      dispatcher.head = head
    }
  }

  // Start and end

  /**
   * Schedules the first start after all messages that were sent before, or immediately for an actor that a setup has spawned. If a
   * handler spawns thousands, their setups alternate with other messages, so the garbage collector copies fewer live actors.
   */
  private postStart(): void {
    const { dispatcher } = this
    if (dispatcher.inStep) return void dispatcher.signal(this, 'start')
    this.mode |= FRESH
    dispatcher.post(this, START, undefined)
  }

  private startInTurn(): void {
    this.mode &= ~FRESH
    this.dispatcher.beginStep()
    this.setUp()
  }

  /** Starts an incarnation, unless the actor has ended before that. */
  setUp(): void {
    if (this.state !== STARTING) return
    const incarnation = new Incarnation(this)
    this.incarnation = incarnation
    this.state = RUNNING
    try {
      const handlers: unknown = this.actor.setup(incarnation as never, this.options.args as never)
      if (!isHandlers(handlers)) throw new NoHandlersError(this.path, handlers)
      this.become(handlers)
    } catch (thrown) {
      lifecycle.failed(this, toError(thrown), { ...IN_A_TURN, minDelayMs: MIN_SETUP_BACKOFF_MS })
    }
    this.schedule()
  }

  /** Runs a lifecycle step from the dispatcher's system lane. */
  obey(signal: lifecycle.Signal): void {
    lifecycle.obey(this, signal)
  }

  /** Fails the actor for an error outside its handlers: of a piped promise, a linked actor or an escalating child. */
  fail(error: Error, circumstances: Circumstances = IN_A_TURN): void {
    lifecycle.fail(this, error, circumstances)
  }

  /** Stops the actor after the current message. The actor must have nothing to clean up. */
  endAfterTurn(): void {
    const { dispatcher } = this
    // If no other lifecycle step is waiting, this one can bypass the system lane.
    if (this.mode === DIRECT && dispatcher.running === this && dispatcher.beforeMessage) this.mode = QUEUED | LAST
    else {
      this.useQueues()
      dispatcher.signal(this, 'end-at-once')
    }
  }

  private endWithTurn(): void {
    this.mode = QUEUED
    this.dispatcher.leaveMessage()
    lifecycle.endAtOnce(this)
  }

  /** Abandons the pending handlers, and returns stashed messages to the mailbox. */
  endTurns(): void {
    const { waiting } = this
    if (waiting !== null) {
      waiting.busy = false
      waiting.turn = null
      for (const { origin } of waiting.interleavedTurns ?? []) origin?.abandoned('stopped')
      waiting.interleavedTurns = null
    }
    this.takeOrigin()?.abandoned('stopped')
    this.emptyStash()
    endAsksOf(this)
    this.become(NO_HANDLERS)
  }

  rejectOffers(): void {
    this.waiting?.offers?.rejectAll('stopping')
  }

  /** Pauses the handling of messages. A pending handler and lifecycle steps continue. */
  suspend(): boolean {
    if (this.state >= STOPPING) return false
    this.useQueues()
    this.ownWaiting.suspended = true
    return true
  }

  resume(): boolean {
    if (this.waiting?.suspended === true) {
      this.waiting.suspended = false
      this.schedule()
    }
    return this.state < STOPPED
  }

  get ownLife(): Life {
    this.life ??= new Life()
    return this.life
  }

  get ending(): Ending | null {
    return this.life === null ? null : this.life.ending
  }

  /** The number of restarts before this incarnation. */
  get restarts(): number {
    return this.life === null ? 0 : this.life.restarts
  }

  get isRestarting(): boolean {
    return this.state === RESTARTING
  }

  /** Whether a stop or a restart is in progress. */
  get isEnding(): boolean {
    return this.state >= RESTARTING
  }

  get stopped(): boolean {
    return this.state === STOPPED
  }

  // Children and watchers

  spawn(actor: AnyActor, options: AnySpawnOptions): Cell {
    if (this.state >= RESTARTING)
      throw new SystemStoppedError(this.path, `spawn the child "${options.name ?? actor.id}"`)
    const { ownLife } = this
    ownLife.children ??= new Children()
    const { children } = ownLife
    if (options.name !== undefined && children.named(options.name) !== null)
      throw new NameTakenError(`${this.path}/${options.name}`)
    const child = new Cell(this.host, this, actor, options)
    children.add(child)
    lifecycle.joinCohort(this, child)
    return child
  }

  /** In the order they were spawned. */
  get children(): readonly Cell[] {
    return [...(this.life?.children ?? [])]
  }

  get oldestChild(): Cell | null {
    return this.life?.children?.oldest ?? null
  }

  /** False once its children have to stop with it. */
  get keepsChildren(): boolean {
    return this.state < RESTARTING || (this.state === RESTARTING && this.options.keepChildren === true)
  }

  child(name: string): Cell | null {
    const children = this.life?.children ?? null
    if (children === null) return null
    if (!name.startsWith('$')) return children.named(name)
    for (const child of children) if (child.name === name) return child
    return null
  }

  /** The actor at a path relative to this one. */
  descendant(path: string): Cell | null {
    let cell: Cell | null = this
    for (const name of path.split('/')) if (name !== '') cell = cell?.child(name) ?? null
    return cell
  }

  /** @returns false if the actor is not a child of this one */
  stopChild(ref: AnyRef, drain: boolean): boolean {
    if (!(ref instanceof ActorRef) || ref.nodeUid !== this.ref.nodeUid) return false
    const child = this.childOf(ref)
    if (child === null) {
      // The child may have stopped itself, and its parent does not know yet.
      const place = ref instanceof LocalRef && ref.target instanceof Cell ? ref.target.place : ref.path
      return place.slice(0, place.lastIndexOf('/')) === this.place
    }
    if (drain) lifecycle.drainAndStop(child)
    else lifecycle.stop(child)
    return true
  }

  private childOf(ref: AnyRef): Cell | null {
    if (ref instanceof LocalRef && ref.target instanceof Cell) {
      return ref.target.parent === this && !ref.target.stopped ? ref.target : null
    }
    // The ref has returned from another node.
    const child = this.child(ref.path.slice(ref.path.lastIndexOf('/') + 1))
    return child?.ref.id === ref.id ? child : null
  }

  addWatcher(watcher: Watcher): void {
    if (this.state === STOPPED) {
      watcher.terminated('not-found')
      return
    }
    const { ownLife } = this
    ownLife.watchers ??= new Set()
    const { watchers } = ownLife
    watchers.add(watcher)
  }

  removeWatcher(watcher: Watcher): void {
    this.life?.watchers?.delete(watcher)
  }

  markKnown(): void {
    this.ownLife.known = true
  }

  // Read-only views for inspectors

  get info(): ActorInfo {
    const { path, handling, queued, restarts } = this
    const children = this.life?.children?.size ?? 0
    return { path: path || '/', kind: this.actor.id, status: this.status, handling, queued, restarts, children }
  }

  private get status(): ActorStatus {
    if (this.state === STARTING) return 'starting'
    if (this.state === RESTARTING) return 'restarting'
    if (this.state >= STOPPING) return 'stopping'
    if (this.waiting?.suspended === true) return 'suspended'
    return this.busy ? 'waiting' : 'running'
  }

  /** The state that the behaviour shows to inspectors. @throws what its `[inspect]` throws */
  showState(): unknown {
    const { handlers } = this
    const show: unknown = Reflect.get(handlers, inspect)
    return typeof show === 'function' ? show.call(handlers) : handlers
  }
}

/** Whether a message may call this member of a behaviour. */
function isMessage(name: string, handler: unknown): boolean {
  if (RESERVED.has(name) || handler === INHERITED[name]) return false
  if (!(name in INHERITED)) lastPlainName = name
  return true
}
