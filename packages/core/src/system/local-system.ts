import { Cbor, type RefParts } from '../codec/cbor.ts'
import { bindOnAccess } from '../host/bind-on-access.ts'
import { InvalidOptionError, SystemStoppedError, toError } from '../host/errors.ts'
import { TaskContext } from '../host/isolation.ts'
import { delayOf, timeoutOf } from '../host/options.ts'
import type { Cancellable, Clock, Runtime } from '../host/runtime.ts'
import { expireNow, TimerQueue } from '../host/timer-queue.ts'
import { actor } from '../kernel/actor/actor.ts'
import { ClusterRefs } from '../kernel/actor/cluster-ref.ts'
import type { Actor, AnyActor, FindOptions } from '../kernel/actor/context.ts'
import type { DeadLetterReason } from '../kernel/actor/dead-letter.ts'
import type { FieldLogger, Logger, LogSink } from '../kernel/actor/logger.ts'
import { idOf, type Protocol } from '../kernel/actor/protocol.ts'
import { ActorRef, type AnyRef, type Ref } from '../kernel/actor/ref.ts'
import { checkActor, checkSpawnOptions } from '../kernel/actor/spawn-options.ts'
import { clockOf, UnawaitedAsks } from '../kernel/ask/answer.ts'
import type { Revoked } from '../kernel/ask/caller.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import { Cell } from '../kernel/cell/cell.ts'
import type { CellEvent, CellHost, LocalTarget, MessageHooks } from '../kernel/cell/cell-host.ts'
import { descendant } from '../kernel/cell/children.ts'
import { drains, type StopOptions } from '../kernel/cell/life.ts'
import { drainAndStop, stop } from '../kernel/cell/lifecycle.ts'
import { GoneTarget, LocalRef } from '../kernel/cell/local-ref.ts'
import { resume, suspend } from '../kernel/cell/mailbox-runs.ts'
import { StandIn } from '../kernel/cell/stand-in.ts'
import { StuckHandlers } from '../kernel/diagnostics/stuck-handlers.ts'
import { type Tracer, Tracing } from '../kernel/diagnostics/tracing.ts'
import { WaitGraph } from '../kernel/diagnostics/wait-graph.ts'
import { Dispatcher } from '../kernel/dispatch/dispatcher.ts'
import type { Task } from '../kernel/overload/lane.ts'
import { Overload } from '../kernel/overload/overload.ts'
import { alwaysResume } from '../kernel/supervision/strategies.ts'
import type { Supervision } from '../kernel/supervision/supervision.ts'
import type { ActorSystem, ConnectOptions, Extension } from './actor-system.ts'
import { Backlogs } from './backlogs.ts'
import type { SystemEvents } from './events.ts'
import { Extensions } from './extensions.ts'
import { type ActorSnapshot, type Inspection, type InspectOptions, Inspector, type StateLimits } from './inspector.ts'
import type { Member } from './members.ts'
import { type HookSettings, systemHooks } from './message-hooks.ts'
import { NO_NETWORK, type Outside } from './outside.ts'
import { firstUidOf, type Peer, type PeerEvent, returnedUid } from './peers.ts'
import { quiescence } from './quiescence.ts'
import { type ReadyOptions, ready } from './ready.ts'
import { Receptionist } from './receptionist.ts'
import { Reports, type SystemStats } from './reports.ts'
import { Shutdown } from './shutdown.ts'
import { type StopPhase, StopPhases } from './stop-phases.ts'

/** The checked options of `createSystem` that a system needs without a network. */
interface SystemSettings extends HookSettings {
  readonly name: string
  readonly runtime: Runtime
  readonly log?: LogSink | FieldLogger | boolean
  readonly supervise: Supervision
  readonly diagnostics: boolean
  readonly askTimeoutMs: number
  readonly inheritContext: boolean
  readonly slowTurnMs: number
  readonly stuckHandlerMs: number
  readonly stopTimeoutMs: number
  readonly stopPhaseTimeoutMs: number
  readonly exitWhenDown: boolean
}

/** One node: its actors, and what they share. It reaches other nodes and clients only through `outside`. */
export class LocalSystem implements ActorSystem, CellHost {
  readonly name: string
  uid: string
  readonly firstUid: string
  readonly runtime: Runtime
  readonly taskContext: TaskContext
  readonly dispatcher: Dispatcher
  readonly overload: Overload
  readonly timers: TimerQueue
  readonly registry: Receptionist
  readonly events: SystemEvents
  readonly askTimeoutMs: number
  readonly stopTimeoutMs: number
  readonly supervise: Supervision
  readonly cbor: Cbor
  readonly clusterRefs: ClusterRefs = new ClusterRefs()
  readonly hooks: MessageHooks | null
  /** Set while there are tracers. */
  tracing: Tracing | null = null
  #tracers: readonly Tracer[] = []
  readonly queuesOnly: boolean
  readonly pendingHandlers: StuckHandlers
  readonly waits: WaitGraph | null
  readonly unawaited: UnawaitedAsks
  readonly clock: Clock
  /** The time of its start, by `clock.now()`. */
  readonly startedMs: number
  readonly #reports: Reports
  readonly #backlogs = new Backlogs()
  readonly #root: Cell
  /** The parent of all that users spawn. */
  readonly #user: Cell
  /** The parent of the runtime's own actors, which end last. */
  readonly #internal: Cell
  /** The actors whose refs have left this node, by uid: messages of other nodes can name no others. */
  readonly #exported = new Map<number, LocalTarget>()
  readonly log: Logger
  readonly #extensions: Extensions
  readonly #inspector: Inspector
  readonly stopPhases: StopPhases
  readonly shutdown: Shutdown
  readonly exitsWhenDown: boolean
  outside: Outside = NO_NETWORK
  #rejoins = 0
  #stopped = false

  constructor(settings: SystemSettings, uid: string = settings.runtime.ids.next()) {
    this.name = settings.name
    this.runtime = settings.runtime
    this.uid = uid
    this.firstUid = uid
    this.askTimeoutMs = settings.askTimeoutMs
    this.stopTimeoutMs = settings.stopTimeoutMs
    this.supervise = settings.supervise
    this.exitsWhenDown = settings.exitWhenDown
    this.#reports = new Reports(settings.name, this.runtime.clock, settings.log)
    this.events = this.#reports.events
    this.cbor = new Cbor()
    const { clock, scheduler } = this.runtime
    this.taskContext = new TaskContext(scheduler, settings.inheritContext)
    this.timers = new TimerQueue(clock, scheduler)
    this.timers.around = (expire) =>
      this.taskContext.run(this.tracing === null ? expire : () => this.tracing!.outside(expire))
    this.dispatcher = new Dispatcher(clock, scheduler, this.timers, {
      taskContext: this.taskContext,
      slowTurnMs: settings.slowTurnMs,
      onSlowTurn: (path, tookMs, exact) => this.report({ type: 'slow-turn', path, tookMs, exact }),
      strategy: this.runtime.dispatch,
    })
    this.overload = new Overload(this.dispatcher.lanes, this.runtime, this.timers, (line) => this.log.warn(line))
    this.hooks = systemHooks(settings, this.dispatcher, clock, this.#reports, this.cbor)
    this.queuesOnly = this.hooks !== null || this.runtime.dispatch !== undefined
    const report = (event: CellEvent): void => this.report(event)
    this.pendingHandlers = new StuckHandlers(settings.stuckHandlerMs, this.runtime, report)
    this.waits = settings.diagnostics ? new WaitGraph(this.dispatcher, report) : null
    this.registry = new Receptionist(this.timers, NO_NETWORK)
    this.unawaited = new UnawaitedAsks((delayMs, task) => this.timers.after(delayMs, task), report)
    this.clock = clockOf(clock, this.unawaited)
    if (clock.busyMs !== undefined) this.clock.busyMs = () => clock.busyMs!()
    this.startedMs = clock.now()
    const stopTimeoutMs = SYSTEM_STOP_FACTOR * settings.stopTimeoutMs
    this.#root = new Cell(this, null, guardian, { name: '', stopTimeoutMs })
    this.#internal = this.#root.spawn(guardian, { name: 'system', stopTimeoutMs })
    this.#user = this.#root.spawn(guardian, { name: 'user', stopTimeoutMs })
    this.log = this.logger('/')
    const { warning } = this.taskContext
    if (warning !== null) this.log.warn(warning)
    this.#extensions = new Extensions(this)
    this.stopPhases = new StopPhases(this.name, this.timers, settings.stopPhaseTimeoutMs, (event) =>
      this.#reports.stopTaskFailed(event),
    )
    this.shutdown = new Shutdown(this, () => this.#runStop())
    this.#inspector = new Inspector((path) => this.cellAt(path), this.clock)
  }

  /** Called once, before users get the system. */
  attach(outside: Outside): void {
    this.outside = outside
    this.registry.surroundings = outside
  }

  /**
   * Starts an actor of the runtime below `/system`. It ends after the connections, and resumes after each failure: no
   * message of another node may end it.
   */
  spawnInternal<P>(definition: Actor<P>, name: string): Ref<P> {
    return this.#internal.spawn(definition, { name, supervise: alwaysResume }).ref as ActorRef<P>
  }

  get isStopping(): boolean {
    return this.shutdown.hasBegun
  }

  get #refusesWork(): boolean {
    return this.isStopping && !this.stopPhases.isServing
  }

  /** Gives this node the uid of a new run. It must have no peers. */
  renewUid(): void {
    this.uid = returnedUid(this.firstUid, ++this.#rejoins)
  }

  get peers(): readonly Peer[] {
    return this.outside.peers
  }

  get members(): readonly Member[] {
    return this.outside.members
  }

  get stopped(): boolean {
    return this.#stopped
  }

  spawn<P>(definition: AnyActor, options?: object): Ref<P> {
    checkActor('system.spawn', definition)
    const checked = checkSpawnOptions('system.spawn', options, definition, this)
    if (checked.significant === true)
      throw new InvalidOptionError('system.spawn', 'significant', 'false for a top-level actor', true)
    if (this.#refusesWork) throw new SystemStoppedError(this.name, `spawn "${checked.name ?? definition.id}"`)
    return this.#user.spawn(definition, checked).ref as ActorRef<P>
  }

  register<P>(protocol: Protocol<P>, ref: Ref<P>): void {
    const cell = this.#living('system.register', ref)
    const id = idOf('system.register', protocol)
    cell?.markKnown()
    if (cell !== null) this.registry.register(id, cell.ref)
  }

  find<P>(protocol: Protocol<P>, options?: FindOptions): Promise<Ref<P>> {
    return this.unawaited.work('system.find', String(protocol?.id), async () => {
      const id = idOf('system.find', protocol)
      // A deadline set after the end would keep the process alive.
      if (this.#stopped) throw new SystemStoppedError(this.name, `find "${id}"`)
      return this.registry.find(protocol, timeoutOf('system.find', options, this.askTimeoutMs))
    })
  }

  findAll<P>(protocol: Protocol<P>): readonly Ref<P>[] {
    idOf('system.findAll', protocol)
    return this.registry.all(protocol)
  }

  connect(address: string, options?: ConnectOptions): Promise<Peer> {
    return this.unawaited.work('system.connect', String(address), async () => {
      const timeoutMs = timeoutOf('system.connect', options, this.askTimeoutMs)
      if (this.#refusesWork) throw new SystemStoppedError(this.name, `connect to ${address}`)
      return this.outside.connect(address, timeoutMs)
    })
  }

  ready(options?: ReadyOptions): Promise<void> {
    return this.unawaited.work('system.ready', this.name, async () => {
      if (this.#refusesWork) throw new SystemStoppedError(this.name, 'wait for other nodes')
      return ready(this, options)
    })
  }

  revoke(caller: Revoked): Promise<void> {
    return this.unawaited.work('system.revoke', this.name, () => this.outside.revoke(caller))
  }

  after(delayMs: number, task: () => void): Cancellable {
    // Armed after the end, the timer would keep the process alive.
    if (this.#stopped) return NEVER
    const waitMs = delayOf('system.after', delayMs)
    const timer = this.timers.after(waitMs, () => {
      try {
        task()
      } catch (thrown) {
        this.#reports.threw('a system.after callback failed', toError(thrown))
      }
    })
    // Entities and workflows use a delay of 0 to leave the current turn, which must also work under fake timers.
    if (waitMs === 0) this.runtime.scheduler.afterRealTime?.(0, () => expireNow(timer))
    return timer
  }

  /** See `Lanes.runInTurn`. */
  runInTurn(kind: string, task: Task): boolean {
    return this.dispatcher.lanes.runInTurn(kind, task)
  }

  yield(): Promise<void> {
    return new Promise((resolve) => this.runtime.scheduler.yield(resolve))
  }

  stop(ref?: AnyRef, options?: StopOptions): Promise<void> {
    if (ref !== undefined) return this.#stopActor(ref, options)
    return this.shutdown.begin().then(() => {})
  }

  [Symbol.asyncDispose](): Promise<void> {
    const stop = this.stop()
    return this.runtime.scheduler.advanceUntil?.(stop) ?? stop
  }

  async #stopActor(ref: AnyRef, options: StopOptions | undefined): Promise<void> {
    const drain = drains('system.stop', options)
    const cell = this.#living('system.stop', ref)
    if (cell === null) return
    if (!cell.place.startsWith(`${this.#user.path}/`)) {
      throw new InvalidOptionError('system.stop', 'ref', 'a ref to an actor below /user', ref.path)
    }
    await ended(cell, drain)
  }

  /** @returns whether all ended in order */
  async #runStop(): Promise<boolean> {
    const { counters } = this.#reports
    const before = counters.givenUp
    const phases = this.stopPhases
    const { outside } = this
    await phases.runBeforeActors(this.clock.now())
    phases.actorsStartedMs = this.timers.nowMs()
    const finishing = quiescence(this.#user)
    if (finishing !== null) await finishing
    await ended(this.#user)
    await phases.run('actors-stopped')
    const sending = outside.finishSending()
    if (sending !== null) await sending
    if (outside.hasTransport) await phases.attempt('connections', 'transport', () => outside.close())
    await phases.run('connections-closed')
    await this.#extensions.close((id, close) => phases.attempt('extensions', id, close))
    await ended(this.#root)
    this.registry.close(new SystemStoppedError(this.name, 'find an actor'))
    this.pendingHandlers.close()
    this.unawaited.close(this.runtime.scheduler)
    this.timers.clear()
    this.#stopped = true
    outside.stopped()
    this.events.emit({ type: 'system-stopped' })
    return counters.givenUp === before
  }

  onStop(
    phase: StopPhase,
    name: string,
    task: () => void | Promise<void>,
    options?: { readonly timeoutMs?: number },
  ): () => void {
    return this.stopPhases.add(phase, name, task, options)
  }

  extension<T>(extension: Extension<T>): T {
    return this.#extensions.get(extension)
  }

  // Inspection

  /** The actor at a path, which may be the path of a cluster ref that runs on this node. */
  cellAt(path: string): Cell | null {
    const ref = this.clusterRefs.actorAt(path)
    return ref === null ? descendant(this.#root, path) : this.#living('system.inspect', ref)
  }

  actorAt(path: string): AnyRef | null {
    return this.cellAt(path)?.ref ?? null
  }

  inspect(options?: InspectOptions): Inspection {
    return this.#inspector.list(options)
  }

  snapshot(ref: AnyRef, limits?: StateLimits): ActorSnapshot | null {
    const cell = this.#living('system.snapshot', ref)
    return cell === null ? null : this.#inspector.snapshot(cell, limits)
  }

  suspend(ref: AnyRef): boolean {
    const cell = this.#living('system.suspend', ref)
    return cell !== null && suspend(cell)
  }

  resume(ref: AnyRef): boolean {
    const cell = this.#living('system.resume', ref)
    return cell !== null && resume(cell)
  }

  /**
   * The actor behind a ref; null when it has ended.
   *
   * @param where the function that was given the ref, for the error
   * @throws {InvalidOptionError} for an actor of another node
   */
  #living(where: string, ref: AnyRef): Cell | null {
    if (!(ref instanceof ActorRef) || ref.nodeUid !== this.uid)
      throw new InvalidOptionError(where, 'ref', 'a ref to a local actor', ref)
    // Not by its path: among many siblings without a name, that looks at each of them.
    if (ref instanceof LocalRef && ref.target instanceof Cell) return ref.target.stopped ? null : ref.target
    if (ref instanceof LocalRef && ref.target instanceof StandIn) return ref.target.cell
    const cell = descendant(this.#root, ref.path)
    return cell?.ref.id === ref.id ? cell : null
  }

  /**
   * The dispatcher checks the clock every 0.1 ms or every 64 messages anyway. It then reports the work since its last check, and the
   * actor that is running.
   *
   * @param listener replaces the previous one; null ends the samples
   */
  sampleLoad(
    listener: ((actor: Pick<Cell, 'info' | 'stopped'>, messages: number, tookMs: number) => void) | null,
  ): void {
    this.dispatcher.onClockCheck =
      listener &&
      ((running, messages, tookMs) => {
        if (running instanceof Cell) listener(running, messages, tookMs)
      })
  }

  /** Gives messages contexts of `tracer` from now on. @returns ends that */
  trace(tracer: Tracer): () => void {
    this.#traceWith([...this.#tracers, tracer])
    return () => this.#traceWith(this.#tracers.filter((other) => other !== tracer))
  }

  #traceWith(tracers: readonly Tracer[]): void {
    const onError = (step: string, thrown: unknown): void => this.#reports.interceptorFailed('tracing', step, thrown)
    const tracing = tracers.length === 0 ? null : new Tracing(tracers, onError)
    this.#tracers = tracers
    this.tracing = tracing
    this.dispatcher.wrapDrains(tracing?.outside ?? null)
  }

  stats(): SystemStats {
    return this.#reports.counters.snapshot(this.dispatcher.handled, this.outside.stats())
  }

  // For actors and connections

  get address(): string {
    return this.outside.address
  }

  nextUid(): number {
    return ++this.#reports.counters.actorsStarted
  }

  ended(): void {
    this.#reports.counters.actorsEnded++
  }

  logger(path: string): Logger {
    return this.#reports.logger(path)
  }

  threw(line: string, error: unknown): void {
    this.#reports.threw(line, toError(error))
  }

  mailboxGrew(actor: Pick<Cell, 'path' | 'queued'>, mark: number): void {
    if (this.#backlogs.reached(actor, mark, this.clock.now()))
      this.#aside(() => this.#reports.backlog(actor.path, actor.queued))
  }

  undelivered(reason: DeadLetterReason, target: string, name: string, payload: unknown, origin: Origin | null): void {
    const isEnd = origin !== null && (reason === 'stopped' || reason === 'node-down')
    const cause = isEnd ? this.whyStopped(name) : undefined
    this.#aside(() => this.#reports.undelivered(reason, target, name, payload, origin, cause))
  }

  dropped(reason: DeadLetterReason, target: string, name: string, payload: unknown, origin: Origin | null): void {
    if (origin?.remainingMs() == null) this.#reports.dropped(reason, target, name)
    this.undelivered(reason, target, name, payload, origin)
  }

  /** For the asker of `message`, who would otherwise look for a fault of the actor; undefined unless this node stops. */
  whyStopped(message: string): SystemStoppedError | undefined {
    return this.isStopping ? new SystemStoppedError(this.name, `deliver "${message}"; ${START_AGAIN}`) : undefined
  }

  report(event: CellEvent): void {
    this.#aside(() => this.#reports.report(event))
  }

  /** A connection has changed. */
  peerChanged(event: PeerEvent): void {
    this.#reports.peerChanged(event)
    if (event.type === 'peer-up' || event.type === 'peer-lost') this.registry.reachChanged(event.peer.uid)
  }

  answeredLate(target: string, message: string, endedMs: number): void {
    this.report({ type: 'late-reply', target, message, lateMs: this.clock.now() - endedMs })
  }

  /** Calls listeners outside of the running actor's turn, so that what they ask is not counted as asked by that actor. */
  #aside(report: () => void): void {
    const { dispatcher } = this
    const { running } = dispatcher
    dispatcher.running = null
    report()
    dispatcher.running = running
  }

  /** A ref to that actor leaves this node. */
  exported(target: LocalTarget): void {
    // A ref to an ended actor may leave too, but nothing would remove it from the map again.
    if (!(target instanceof Cell || target instanceof StandIn) || target.stopped) return
    target.markKnown()
    this.#exported.set(target.uid, target)
  }

  /** That actor has ended. */
  released(uid: number): void {
    this.#exported.delete(uid)
  }

  /** The receiver of another node's message, by uid, or by path where only that is known. */
  local(to: number | string): LocalTarget | null {
    return typeof to === 'number' ? (this.#exported.get(to) ?? null) : descendant(this.#root, to)
  }

  /** Makes a ref that works on this node. Without a transport, actors of other nodes are gone. */
  refTo(parts: RefParts): AnyRef {
    if (firstUidOf(parts.nodeUid) === this.firstUid) return this.ownRef(parts.uid, parts.path)
    const ref = this.clusterRefs.find(parts) ?? this.outside.refTo(parts)
    return ref ?? new LocalRef<never>(new GoneTarget(this, parts.uid, parts.path))
  }

  /** A ref to an actor of this node that another node has sent back. */
  ownRef(uid: number, path: string): ActorRef<never> {
    const target = uid === 0 ? this.local(path) : this.local(uid)
    return target?.ref ?? new LocalRef<never>(new GoneTarget(this, uid, path))
  }
}

/** Programs take a system apart: `const { spawn } = system`, `work.finally(system.stop)`. Pages allow it as well. */
bindOnAccess(LocalSystem.prototype, [
  'spawn',
  'register',
  'find',
  'findAll',
  'connect',
  'ready',
  'after',
  'stop',
  'onStop',
  'extension',
  'inspect',
  'snapshot',
  'suspend',
  'resume',
  'stats',
  'revoke',
])

/** The system has this many times as long to stop as one actor. */
const SYSTEM_STOP_FACTOR = 5

const guardian = actor('guardian', () => ({}))

const START_AGAIN = 'use another node, or create a new system'

const NEVER: Cancellable = { cancel: () => {} }

/** Stops an actor. Resolves when it is gone. */
function ended(cell: Cell, drain = false): Promise<void> {
  return new Promise((resolve) => {
    cell.addWatcher({ terminated: () => resolve() })
    if (drain) drainAndStop(cell)
    else stop(cell)
  })
}
