import { NameTakenError, NoHandlersError, SystemStoppedError, toError } from '../../errors.ts'
import { Fifo, UnboundedMailbox } from '../../mailbox/fifo.ts'
import type { Mailbox } from '../../mailbox/mailbox.ts'
import type { Admission } from '../../runtime/admission.ts'
import { type Dispatcher, EARLY_VISIT, type Runnable, TURN_MESSAGES } from '../../runtime/dispatcher.ts'
import type { Deadline } from '../../runtime/timer-queue.ts'
import { type Circumstances, IN_A_TURN, MIN_SETUP_BACKOFF_MS } from '../../supervision/judge.ts'
import { RESTARTING, RUNNING, STARTING, STOPPED, STOPPING } from '../../supervision/states.ts'
import { isTold } from '../ask/caller.ts'
import { Asker, endAsksOf, type NestedAsk, NO_TURN } from '../ask/nested-ask.ts'
import { OfferLine, PendingOffer } from '../ask/offer.ts'
import { type Head, nameOf, type Origin, originOf } from '../ask/origin.ts'
import type { AnyActor } from '../context.ts'
import type { DeadLetterReason } from '../dead-letter.ts'
import type { AnySpawnOptions } from '../spawn-options.ts'
import type { Watcher } from '../watcher.ts'
import type { CellHost, LocalTarget } from './cell-host.ts'
import { Children } from './children.ts'
import { callHandler, type HandlerTable, NO_HANDLERS, NO_NAME, noHandler } from './handler-table.ts'
import { Incarnation } from './incarnation.ts'
import { type ActorInfo, infoOf } from './inspect.ts'
import * as interleaving from './interleaving.ts'
import { type Ending, Life } from './life.ts'
import * as lifecycle from './lifecycle.ts'
import { LocalRef } from './local-ref.ts'
import { isHandlers, promiseOf } from './promise-of.ts'
import { measureRest, measureVisit, refusesArrival, refusesTurn } from './refusals.ts'
import { emptyStash } from './stash.ts'
import { TracedHead, type Tracing, untraced } from './tracing.ts'
import { awaitTurn, type PendingTurn, turnFailed } from './turns.ts'
import { type Handler, HIGH_WATER, isFull, takeOldest, Waiting, waitingIn } from './waiting.ts'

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

/**
 * One running actor. This class queues its messages, and calls their handlers. The other files of this folder work on a cell:
 * `turns.ts` has failed and pending handlers, `lifecycle.ts` restarts and stops, and `interleaving.ts` the option `interleave`.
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
  declare firstName: string
  declare firstHandler: Handler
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
    this.ref = actor.threading === undefined ? new LocalRef<never>(this) : actor.threading.refTo(this)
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

  get kind(): string | null {
    return this.actor.isUrgent === true ? null : this.actor.id
  }

  get admission(): Admission | null {
    return this.waiting === null ? null : this.waiting.admission
  }

  // Sending

  /** Appends a message to the mailbox. @returns false when the mailbox has rejected it */
  enqueue(head: Head, payload: unknown): boolean {
    if (this.mode !== DIRECT || this.inRing >= this.dispatcher.room) return this.enqueueQueued(head, payload)
    this.inRing++
    this.dispatcher.post(this, head, payload)
    return true
  }

  /** The tells of a burst need none of the checks below (`npm run bench -- tell`). */
  private enqueueQueued(head: Head, payload: unknown): boolean {
    const { waiting } = this
    const isPlain = typeof head === 'string' && (this.mode & QUEUED) !== 0 && this.host.tracing === null
    if (!isPlain || waiting === null || waiting.plainMailbox === null || this.state >= STOPPING)
      return this.enqueueScreened(head, payload)
    return this.pushInto(waiting.plainMailbox, waiting, head, payload)
  }

  /** The slow path of `enqueue`: the actor has not started, is busy, is stopping or is observed by hooks, or the node is busy. */
  private enqueueScreened(head: Head, payload: unknown): boolean {
    if (typeof head !== 'string' && this.host.overload.mayRefuse(this) && refusesArrival(this, head)) return true
    const { tracing } = this.host
    if (tracing !== null) return this.enqueueTraced(tracing, head, payload)
    if ((this.mode & ~FRESH) === DIRECT && this.inRing < TURN_MESSAGES) {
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
    const mark = waiting.highWater
    waiting.highWater *= 2
    this.host.mailboxGrew(this, mark)
  }

  /** Queues a timer's tick, a notification or a piped result. Such a message never becomes a dead letter. */
  enqueueOwn(origin: Origin, payload: unknown): void {
    if (this.state >= STOPPING) return
    if (!this.waiting?.offers?.promised || origin.last !== true) return void this.enqueue(origin, payload)
    // For their senders, offers of other nodes are queued already. So a watch notice or a drain follows them.
    const behind = new PendingOffer(this.ref, origin.message, Number.POSITIVE_INFINITY)
    behind.isPromised = true
    // It rejects only if the actor stops, which discards its own messages anyway.
    behind.queued.catch(() => {})
    this.waitForRoom(behind, payload, origin)
  }

  get capacity(): number {
    if (this.state >= STOPPING) return 0
    return Math.min(this.waiting?.mailbox?.capacity ?? Infinity, this.waiting?.outlet?.capacity ?? Infinity)
  }

  get taken(): number {
    return this.waiting?.taken ?? 0
  }

  offer(head: Head, payload: unknown): 'full' | 'stopping' | 'stopped' | null {
    if (this.state >= STOPPING) return this.state === STOPPING ? 'stopping' : 'stopped'
    const { waiting } = this
    if (waiting !== null && (waiting.offers?.empty === false || isFull(waiting))) return 'full'
    return this.enqueue(head, payload) ? null : 'full'
  }

  waitForRoom(offer: PendingOffer, payload: unknown, head: Head = offer.message): void {
    const waiting = this.ownWaiting
    waiting.offers ??= new OfferLine(this.host.timers)
    waiting.offers.add(offer, () => !isFull(waiting) && this.enqueue(head, payload))
    // Queued messages may never reach the outlet, so each visit has to look for room.
    if (waiting.outlet !== null) this.useQueues()
  }

  /** The outlet may have room. */
  outletChanged(): void {
    const waiting = this.ownWaiting
    if (waiting.offers === null || isFull(waiting)) return
    waiting.taken++
    this.admitOffers(waiting, waiting.offers)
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
    if (waiting.outlet !== null) this.outletChanged()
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
    if (queued > 0) waiting.taken++
    if (waiting.measuredSlice !== dispatcher.slices) measureVisit(this, queued)
    // There is usually only one queue. Code that creates another one sets DISTURBED.
    const sole = waiting.deferred === null && waiting.interleaved === null ? waiting.mailbox : null
    this.mode &= ~DISTURBED
    // biome-ignore lint/complexity/useMathMinMax: Math.min would have it counted in floating point
    for (let left = queued < most ? queued : most; left > 0; left--) {
      const queue = sole === null ? takeOldest(waiting) : sole.take() ? sole : null
      if (queue === null) break
      waiting.unmeasured++
      const { head, payload } = queue
      // Waiting offers get the free slot before the handler can send a message. An outlet first has to count this one.
      if (waiting.offers !== null && waiting.outlet === null) this.admitOffers(waiting, waiting.offers)
      this.handle(head as Head, payload)
      if (this.mode !== QUEUED || (left > 1 && dispatcher.visitOver())) break
    }
    if (waiting.outlet !== null) this.outletChanged()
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
    // A queue that has shrunk to a quarter of the length last reported is reported again when it grows again.
    while (waiting.highWater > HIGH_WATER && queued < waiting.highWater / 8) waiting.highWater /= 2
    if (queued > 0) {
      waiting.visitPosted = true
      this.dispatcher.postVisit(this, VISIT, queued)
      if (this.actor.isUrgent === true) this.dispatcher.urgent.add(this)
      return
    }
    if (waiting.backlogSinceMs !== null) measureRest(waiting, this.dispatcher.lastLookMs)
    waiting.unstashed = null
    waiting.interleaved = null
    waiting.deferred = null
    waiting.unsorted = false
    // An idle actor must not keep the last payload.
    waiting.mailbox?.forget()
    if (this.host.queuesOnly || this.actor.isUrgent === true || waiting.offers !== null) return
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
        name === this.firstName ? this.firstHandler.call(this.handlers, payload) : callHandler(this, name, payload)
    } catch (thrown) {
      turnFailed(this, null, null, toError(thrown), dispatcher.head)
      return
    }
    // Most handlers of tells return undefined. This check takes one comparison, and the check for a promise ten.
    if (result === undefined) return
    const promise = typeof result === 'object' || typeof result === 'function' ? promiseOf(result) : null
    if (promise !== null) awaitTurn(this, promise)
  }

  /** Calls the handler of a message with an origin: an ask, a tick or a notification. */
  private handleFrom(origin: Origin, payload: unknown): void {
    if (this.host.overload.mayRefuse(this) && refusesTurn(this, origin)) return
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
        name === this.firstName ? this.firstHandler.call(this.handlers, payload) : callHandler(this, name, payload)
    } catch (thrown) {
      turnFailed(this, origin, this.takeOrigin(), toError(thrown), dispatcher.head)
      return
    }
    const promise = typeof result === 'object' || typeof result === 'function' ? promiseOf(result) : null
    if (promise !== null) awaitTurn(this, promise)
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
      result = traced.call(() => callHandler(this, nameOf(head), payload))
    } catch (thrown) {
      turnFailed(this, head, this.takeOrigin(), toError(thrown))
      return
    }
    const promise = promiseOf(result)
    if (promise !== null) awaitTurn(this, promise)
    else this.answer(result)
  }

  /** Replies to the current message, unless the reply was deferred or forwarded. */
  answer(result: unknown): void {
    const { origin } = this
    this.origin = null
    if (origin !== null) origin.settle(result)
  }

  /** The pending handler, unless an interleaved one is being called. */
  get pendingOwn(): PendingTurn | null {
    const { waiting } = this
    return waiting?.busy && !waiting.interleaving ? waiting.turn : null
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
    if (this.dispatcher.hasLanes === true && this.inRing === 0 && this.queued > 0) this.startAndVisit(this.ownWaiting)
    else this.setUp()
  }

  /** The first messages have waited as long as the start, so they do not pass through a lane again. */
  private startAndVisit(waiting: Waiting): void {
    waiting.visitPosted = true
    this.setUp()
    waiting.visitPosted = false
    if (this.inRing === 0 && this.dispatcher.resumeMessages()) this.visit()
    else this.schedule()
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
    emptyStash(this)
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

  get info(): ActorInfo {
    return infoOf(this)
  }
}
