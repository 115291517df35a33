import { NameTakenError, SystemStoppedError, toError } from '../../host/errors.ts'
import { currentScope } from '../../host/scope.ts'
import type { Deadline } from '../../host/timer-queue.ts'
import type { AnyActor } from '../actor/context.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import type { AnySpawnOptions } from '../actor/spawn-options.ts'
import { Undecoded } from '../actor/undecoded.ts'
import type { Watcher } from '../actor/watcher.ts'
import { isTold } from '../ask/caller.ts'
import { answerWith } from '../ask/late-answers.ts'
import { Asker, endAsksOf, type NestedAsk, NO_TURN } from '../ask/nested-ask.ts'
import type { PendingOffer } from '../ask/offer.ts'
import { type Envelope, nameOf, type Origin, originOf } from '../ask/origin.ts'
import { type ActorInfo, infoOf } from '../diagnostics/inspect.ts'
import { whyLateAt } from '../diagnostics/lateness.ts'
import { TracedEnvelope, untraced } from '../diagnostics/tracing.ts'
import type { Dispatcher, Runnable } from '../dispatch/dispatcher.ts'
import { Fifo } from '../mailbox/fifo.ts'
import type { Admission } from '../overload/admission.ts'
import { needsAdmission, onTurn, Slots } from '../overload/gate.ts'
import { type Circumstances, IN_A_TURN } from '../supervision/judge.ts'
import { RESTARTING, RUNNING, STARTING, STOPPED, STOPPING } from '../supervision/states.ts'
import type { CellHost, LocalTarget } from './cell-host.ts'
import { Children } from './children.ts'
import { isLostAtStop } from './finishing.ts'
import { callHandler, type HandlerTable, ignoresPayload, NO_HANDLERS, NO_NAME, noHandler } from './handler-table.ts'
import { Incarnation } from './incarnation.ts'
import { type Ending, Life } from './life.ts'
import * as lifecycle from './lifecycle.ts'
import { LocalRef } from './local-ref.ts'
import { postStart, receiveQueued, scheduleRun } from './mailbox-runs.ts'
import { MODES } from './modes.ts'
import * as offers from './offers.ts'
import { isHandlers, promiseOf } from './promise-of.ts'
import { enqueueSlowly } from './queueing.ts'
import { awaitSetup, setupFailed } from './setup.ts'
import { emptyStash } from './stash.ts'
import { awaitTurn, handleTraced, type PendingTurn, turnFailed } from './turns.ts'
import { type Handler, Waiting, waitingIn } from './waiting.ts'

const { DIRECT, DISTURBED, LAST, QUEUED } = MODES

/**
 * One running actor: its state, and the fast path of its messages. The other files of this folder work on a cell: `queueing.ts` fills its
 * own queues, `mailbox-runs.ts` empties them, `turns.ts` and `setup.ts` have failed and pending handlers and setups, and `lifecycle.ts` restarts and stops.
 *
 * A message passes through `enqueue`, the dispatcher's ring, `receive`, `handleTell` or `handleFrom`, the handler. As long as
 * the actor has fewer messages than one turn allows, the ring is its mailbox: no message is queued twice, and an idle actor has no
 * queue. Otherwise messages wait in the queues of `Waiting`, and an entry of the ring leads to a mailbox run.
 *
 * There may be millions of cells, so their size counts. Rarely used fields are in `Waiting` and `Life`, which are created
 * lazily. Members are `private`, not `#private`: `#methods` mark each instance, which takes 8 bytes.
 */
export class Cell extends Asker implements Runnable, LocalTarget {
  // Declared only: defined as fields, they would be set twice for each actor (`npm run bench -- actors --only=create`).
  declare readonly host: CellHost
  declare readonly dispatcher: Dispatcher
  declare state: number
  declare mode: number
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
    if (actor.options?.maxInFlight !== undefined) this.limitInFlight()
    postStart(this)
  }

  private makeMailbox(): void {
    this.mode = QUEUED
    const { mailbox } = this.options
    if (mailbox === undefined) return
    this.ownWaiting.mailbox = mailbox.create((envelope, payload) =>
      this.undelivered('mailbox-full', envelope as Envelope, payload),
    )
  }

  private limitInFlight(): void {
    this.mode = QUEUED
    this.ownWaiting.slots = new Slots(this, this.host.overload.limitOf(this.actor)!)
  }

  // The path of a message

  /** Appends a message to the mailbox. @returns false when the mailbox has rejected it */
  enqueue(envelope: Envelope, payload: unknown): boolean {
    if (this.mode !== DIRECT || this.inRing >= this.dispatcher.room) return enqueueSlowly(this, envelope, payload)
    this.inRing++
    this.dispatcher.post(this, envelope, payload)
    return true
  }

  /** Handles an entry of the ring. */
  receive(envelope: unknown, payload: unknown): void {
    if (this.mode !== DIRECT) return void receiveQueued(this, envelope, payload)
    this.inRing--
    if (typeof envelope === 'string') this.handleTell(envelope, payload)
    else this.handleFrom(envelope as Origin, payload)
    if (this.mode !== DIRECT) {
      if ((this.mode & LAST) !== 0) this.endWithTurn()
    } else if (this.dispatcher.slow === true && this.inRing > 0) {
      // The handlers are slow, so other actors run before this one's remaining messages.
      this.mode = QUEUED
      this.ownWaiting.deferred ??= new Fifo()
    }
  }

  /** Handles a message from the actor's own queues. */
  handle(envelope: Envelope, payload: unknown): void {
    if (this.state === STOPPING && !lifecycle.takesWhileStopping(this, envelope, payload)) return
    if (typeof envelope === 'string') this.handleTell(envelope, payload)
    else this.handleFrom(envelope, payload)
    const { hooks } = this.host
    if (hooks !== null && this.pendingOwn === null) hooks.handled(untraced(envelope), null)
  }

  /** Calls the handler of a plain tell. */
  private handleTell(name: string, payload: unknown): void {
    const { dispatcher } = this
    dispatcher.envelope = name
    dispatcher.payload = payload
    let result: unknown
    try {
      result =
        name === this.firstName ? this.firstHandler.call(this.handlers, payload) : callHandler(this, name, payload)
    } catch (thrown) {
      turnFailed(this, null, null, toError(thrown), dispatcher.envelope)
      return
    }
    // Most handlers of tells return undefined. This check takes one comparison, and the check for a promise ten.
    if (result === undefined) return
    const promise = typeof result === 'object' || typeof result === 'function' ? promiseOf(result) : null
    if (promise !== null) awaitTurn(this, promise)
  }

  /** Calls the handler of a message with an origin: an ask, a tick or a notification. */
  private handleFrom(origin: Origin, payload: unknown): void {
    if (needsAdmission(this, origin)) onTurn(this, origin, payload, handleAdmitted)
    else this.handleAdmitted(origin, payload)
  }

  handleAdmitted(origin: Origin, payload: unknown): void {
    if (!origin.begin()) {
      if (origin instanceof TracedEnvelope) handleTraced(this, origin, payload)
      return
    }
    const { dispatcher } = this
    const name = origin.message
    if (payload instanceof Undecoded) {
      // The actor may have another handler than at the arrival of the message.
      if (!ignoresPayload(this, name)) payload = payload.decode()
      // Such a tell has an origin only to get here, so that other tells need no check.
      if (isTold(origin) && origin.caller === null) return void this.handleTell(name, payload)
    }
    dispatcher.envelope = origin
    dispatcher.payload = payload
    this.origin = origin
    let result: unknown
    try {
      const isCached = name === this.firstName && origin.caller == null
      result = isCached ? this.firstHandler.call(this.handlers, payload) : callHandler(this, name, payload)
    } catch (thrown) {
      turnFailed(this, origin, this.takeOrigin(), toError(thrown), dispatcher.envelope)
      return
    }
    const promise = typeof result === 'object' || typeof result === 'function' ? promiseOf(result) : null
    if (promise !== null) awaitTurn(this, promise)
    else this.answer(result)
  }

  /** Replies to the current message, unless the reply was deferred or forwarded. */
  answer(result: unknown): void {
    const { origin } = this
    this.origin = null
    if (origin !== null) answerWith(origin, result, this)
  }

  // Identity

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

  // Queues

  get admission(): Admission | null {
    return this.waiting === null ? null : this.waiting.admission
  }

  set admission(admission: Admission | null) {
    this.ownWaiting.admission = admission
  }

  get capacity(): number {
    if (this.state >= STOPPING) return 0
    return Math.min(this.waiting?.mailbox?.capacity ?? Infinity, this.waiting?.outlet?.capacity ?? Infinity)
  }

  get taken(): number {
    return this.waiting?.taken ?? 0
  }

  /** Hooks, tracers and a mailbox of the program would see the payload. Interleaved messages do not pass `handleAdmitted`. */
  acceptsUndecoded(name: string): boolean {
    if (!ignoresPayload(this, name) || this.host.hooks !== null || this.host.tracing !== null) return false
    return this.interleavedNames === null && this.options.mailbox === undefined
  }

  offer(envelope: Envelope, payload: unknown): 'full' | 'stopping' | 'stopped' | null {
    return offers.offer(this, envelope, payload)
  }

  waitForRoom(offer: PendingOffer, payload: unknown, envelope: Envelope = offer.message): void {
    offers.waitForRoom(this, offer, payload, envelope)
  }

  undelivered(reason: DeadLetterReason, envelope: Envelope, payload: unknown): void {
    const { host } = this
    if (host.isStopping && isLostAtStop(this, reason, envelope))
      host.dropped(reason, this.path, nameOf(envelope), payload, originOf(envelope))
    else host.undelivered(reason, this.path, nameOf(envelope), payload, originOf(envelope))
  }

  get canHandle(): boolean {
    if (this.state !== RUNNING && this.ending?.handlesMessages !== true) return false
    const { waiting } = this
    return waiting === null || !(waiting.busy || waiting.suspended)
  }

  /** Posts a mailbox run if a queued message can be handled. Call it whenever that may have changed. */
  schedule(): void {
    // Messages in the ring come first. The last one calls this method again.
    if (this.mode !== DIRECT && this.inRing === 0) scheduleRun(this)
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

  // Handlers

  /** The pending handler, unless an interleaved one is being called. */
  get pendingOwn(): PendingTurn | null {
    const { waiting } = this
    return waiting?.busy && !waiting.interleaving ? waiting.turn : null
  }

  /** Whether an async setup is pending. */
  get isSettingUp(): boolean {
    return this.life !== null && this.life.setup !== null
  }

  /** Whether any handler is pending, or the setup. */
  get busy(): boolean {
    const { waiting } = this
    return (
      waiting !== null && (waiting.busy || (waiting.interleavedTurns !== null && waiting.interleavedTurns.size > 0))
    )
  }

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
  get current(): Envelope | null {
    const turn = this.pendingOwn
    if (turn !== null) return turn.envelope
    return this.dispatcher.running === this ? ((this.dispatcher.envelope as Envelope | undefined) ?? null) : null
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

  get pendingEnvelope(): Envelope {
    const { waiting } = this
    return waiting?.busy ? (waiting.turn?.envelope ?? '') : ''
  }

  get endLimit(): Deadline | null {
    const { ending } = this
    return ending === null ? null : ending.limit
  }

  /** Calls `ask` so that it ends with this actor. @param request the message whose deadline and abort it inherits after an await */
  asking<T>(ask: () => T, request: Envelope | null): T {
    const { dispatcher } = this
    const { running, envelope } = dispatcher
    if (running === this && (!this.busy || this.waiting!.interleaving)) return ask()
    // Outside of a turn, the dispatcher's cached time may be old.
    if (running === null) dispatcher.startLazyTimeouts()
    dispatcher.running = this
    dispatcher.envelope = request ?? undefined
    try {
      const slots = this.waiting?.slots
      return slots != null && currentScope() === undefined ? slots.asking(ask) : ask()
    } finally {
      dispatcher.running = running
      dispatcher.envelope = envelope
    }
  }

  // Start and end

  /** Runs a lifecycle step from the dispatcher's system lane. */
  obey(signal: lifecycle.Signal): void {
    lifecycle.obey(this, signal)
  }

  /** Fails the actor for an error outside its handlers: of a piped promise, a linked actor or an escalating child. */
  fail(error: Error, circumstances: Circumstances = IN_A_TURN): void {
    lifecycle.fail(this, error, circumstances)
  }

  /** Starts an incarnation, unless the actor has ended before that. */
  setUp(): void {
    if (this.state !== STARTING) return
    const incarnation = new Incarnation(this)
    this.incarnation = incarnation
    this.state = RUNNING
    try {
      const handlers: unknown = this.actor.setup(incarnation as never, this.options.args as never)
      if (isHandlers(handlers)) this.become(handlers)
      else awaitSetup(this, handlers)
    } catch (thrown) {
      setupFailed(this, thrown)
    }
    this.schedule()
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
      if (this.life !== null) this.life.setup = null
      for (const { origin } of waiting.interleavedTurns ?? []) origin?.abandoned('stopped')
      waiting.interleavedTurns = null
      waiting.slots?.releasePending()
    }
    this.takeOrigin()?.abandoned('stopped')
    emptyStash(this)
    endAsksOf(this)
    this.become(NO_HANDLERS)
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

  /** Whether an error fails only its own request: the actor has resumed, or is finishing its requests. */
  get survivesErrors(): boolean {
    return this.state === RUNNING || this.ending?.isFinishing === true
  }

  /** A deferred reply was given. A stop may have waited for it. */
  requestEnded(): void {
    this.life?.onProgress?.()
    if (this.state === STOPPING && this.ending?.handlesMessages === true) lifecycle.turnEnded(this)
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
    if (this.state >= RESTARTING && this.ending?.isFinishing !== true)
      throw new SystemStoppedError(this.path, `spawn the child "${options.name ?? actor.id}"`)
    actor.checkRuntime?.(this.host.runtime)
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

  whyLate(): string | null {
    return whyLateAt(this)
  }

  get info(): ActorInfo {
    return infoOf(this)
  }
}

function handleAdmitted(cell: Cell, origin: Origin, payload: unknown): void {
  cell.handleAdmitted(origin, payload)
}
