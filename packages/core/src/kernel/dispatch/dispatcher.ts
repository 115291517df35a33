import { asyncContext, type TaskContext } from '../../host/isolation.ts'
import type { Random } from '../../host/random.ts'
import type { Clock, DispatchStrategy, Scheduler } from '../../host/runtime.ts'
import type { TimerQueue } from '../../host/timer-queue.ts'
import { CROWD, type Entry, type Lane } from '../overload/lane.ts'
import { Lanes } from '../overload/lanes.ts'
import { Ring } from './ring.ts'

/** An actor handles at most so many messages before every other ready actor has had a turn. */
export const TURN_MESSAGES = 128
/** The time limit of one actor's turn, in ms. */
const RUN_MS = 2
/** The time after which timers and sockets have a turn, in ms. */
const SLICE_MS = 5
/** Messages per clock check, which costs as much as four of them. If handlers are slow, there is one check each. */
const MESSAGES_PER_CHECK = 64
/** More messages than are ever handled between two checks. */
const TURNS_PER_CHECK = 2 * MESSAGES_PER_CHECK
/** The desired time between two checks, in ms. */
const STRETCH_MS = 0.1
/** Messages are slow if a full turn of them takes longer than `RUN_MS`. Then there is a check after each. */
const SLOW_MESSAGE_MS = RUN_MS / TURN_MESSAGES
/** After this time between two checks, in ms, the next messages have a check each, which shows whose handler is costly. */
const SUSPECT_MS = 1
const SUSPECT_CHECKS = 32
/** So many messages between two checks show that the handlers are fast. */
const FAST_MESSAGES = 16

/** The entry of a turn that an urgent actor gets ahead of its place in the ring. */
export const EARLY_RUN: unknown = Object.freeze({ entry: 'early run' })

/** An actor's cell. */
export interface Runnable {
  /** Handles one entry that was posted for it. It must not throw. */
  receive(envelope: unknown, payload: unknown): void
  /** Takes a step of its lifecycle, from the system lane. It must not throw. */
  obey(signal: unknown): void
  /** For reports. */
  readonly path: string
  /** Actors of one kind share a lane. Null for an actor that always stays in the ring. */
  readonly kind: string | null
}

/** Slots per entry of the ring: the cell, the name or origin of the message, and the payload. */
const STRIDE = 3
const FIRST_CAPACITY = 64
/** An empty ring that is larger than this is replaced by a small one. */
const KEPT_CAPACITY = 131_072

interface DispatcherOptions {
  readonly taskContext: TaskContext
  /** Turns that take at least so long, in ms, are reported. */
  readonly slowTurnMs: number
  /** @param exact whether the actor ran alone in that time */
  onSlowTurn(path: string, tookMs: number, exact: boolean): void
  /** Chooses which actor runs next. Default: the one that has been ready longest. */
  readonly strategy?: DispatchStrategy | undefined
}

/**
 * Handles all messages of a node from one ring, so that each is queued once, and not in a mailbox and in a list of ready
 * actors. An actor has at most `TURN_MESSAGES` entries in the ring and keeps the others itself (`Waiting`), so no other actor
 * waits for more than that. Entries are handled in the order they were posted. The host's event loop has a turn after at most
 * 5 ms. The first drain after an idle time starts at the end of the current JavaScript turn. The system lane goes first.
 *
 * Thousands of ready actors take many slices, which heartbeats must not wait for. So once a slice has ended with work left, the urgent
 * actors get up to half of the next one.
 *
 * A kind with costly handlers, or with a crowd of ready actors, gets a lane, to which its entries move from the ring in their order. After a slice of a lane, the
 * ring may take as long. So commits, replies and quiet actors wait for one costly handler, and not for all.
 *
 * It checks the clock as rarely as possible, and counts messages in between.
 */
export class Dispatcher {
  /** The urgent actors that have an entry in the ring, in the order of their next early turns. */
  readonly urgent: Set<Runnable> = new Set()
  /** Whether the last slice has ended with work left, after other actors than urgent ones had a turn. */
  #isBehind = false
  /** The actor whose turn has ended that slice. An early turn would be its second in a row. */
  #lastOfSlice: Runnable | null = null
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  readonly #timers: TimerQueue
  readonly taskContext: TaskContext
  readonly #options: DispatcherOptions
  readonly #quantum: number
  readonly #drain: () => void
  readonly #resume: () => void
  readonly #endSlice: () => void
  #slots: unknown[] = new Array<unknown>(FIRST_CAPACITY * STRIDE).fill(undefined)
  #mask = FIRST_CAPACITY - 1
  #first = 0
  #length = 0
  /** The system lane: alternately a cell and its signal. */
  readonly #signals = new Ring<unknown>()
  #signalled = 0
  #awake = false
  /** A slice lasts until timers and I/O have had a turn. Drains in microtasks alone would starve them. */
  #inSlice = false
  /** An actor's turn has found that the slice is over. */
  #over = false
  /** The time of the last clock check, in ms: at most a slice ago while an actor runs. */
  lastCheckMs = 0
  /** Whether handlers are slow at present: an actor should end its turn after each message then. */
  slow = false
  /** Messages handled since the last check. */
  private sinceCheck = 0
  /** The next check is due after so many messages. */
  private stretch = 1
  /** Messages handled up to the last check. */
  private handledBefore = 0
  /** About how many actors have run since the last check. */
  private switches = 0
  /** When the present turn of an actor began, in ms. */
  private runStartMs = 0
  /** An actor may have so many entries in the ring. 0 has each message inspected before it is queued. */
  room: number = TURN_MESSAGES
  /** Runs each drain, unless it is null. */
  #around: ((drain: () => void) => void) | null = null
  readonly lanes: Lanes
  hasLanes = false
  #suspectChecks = 0
  /** Called at each clock check, with the running actor, and the messages and the time since the last check. */
  onClockCheck: ((running: Runnable, messages: number, tookMs: number) => void) | null = null
  #sliceStartMs = 0
  /** How many slices have begun. */
  slices = 0
  /** How many slices have begun and checks have been taken. */
  #checks = 0
  /** The cell that has the turn; null between drains. The next two are its message, for `forward` and `stash`. */
  running: Runnable | null = null
  envelope: unknown = undefined
  payload: unknown = undefined
  /** The latest promise that a handler has returned in this drain. */
  promise: Promise<unknown> | null = null

  constructor(clock: Clock, scheduler: Scheduler, timers: TimerQueue, options: DispatcherOptions) {
    this.#clock = clock
    this.#scheduler = scheduler
    this.#timers = timers
    this.#options = options
    this.taskContext = options.taskContext
    this.lanes = new Lanes(clock, scheduler, {
      serve: (lane) => this.taskContext.run(() => this.#tryServe(lane)),
      checkClockSoon: () => this.checkClockSoon(),
      switched: (hasLanes) => {
        this.hasLanes = hasLanes
        this.#setRoom()
      },
    })
    const { strategy } = options
    this.#quantum =
      strategy === undefined ? TURN_MESSAGES : Math.min(TURN_MESSAGES, Math.max(1, Math.trunc(strategy.quantum)))
    this.#drain = () => this.#tryWork()
    this.#endSlice = () => {
      this.#inSlice = false
      this.startLazyTimeouts()
    }
    this.#resume = () => {
      this.#inSlice = false
      this.taskContext.run(this.#drain)
    }
  }

  /** Appends a message for `cell`. */
  post(cell: Runnable, envelope: unknown, payload: unknown): void {
    if (this.#length > this.#mask) this.#grow()
    const at = ((this.#first + this.#length++) & this.#mask) * STRIDE
    const slots = this.#slots
    slots[at] = cell
    slots[at + 1] = envelope
    slots[at + 2] = payload
    // Faster than `!this.#awake`, which the engine compiles to a test for every falsy value.
    if (this.#awake === false) this.#wake()
  }

  /** Posts the turn of a cell that keeps its `queued` messages itself, and has none in the ring. */
  postRun(cell: Runnable, entry: unknown, queued: number): void {
    const lane = this.hasLanes === true ? this.lanes.of(cell.kind) : undefined
    if (lane?.mayRerun(cell, queued) === true) lane.reruns.push({ actor: cell, envelope: entry, payload: queued })
    else this.post(cell, entry, undefined)
  }

  /** Posts a step of the cell's lifecycle. It runs as soon as the present message has been handled. */
  signal(cell: Runnable, signal: unknown): void {
    this.#signals.push(cell)
    this.#signals.push(signal)
    this.#signalled++
    if (this.#awake === false) this.#wake()
  }

  /** Lets a tracer wrap each drain, and see each message before it is queued. Null ends that. */
  wrapDrains(around: ((drain: () => void) => void) | null): void {
    this.#around = around
    this.#setRoom()
  }

  #setRoom(): void {
    this.room = this.#around === null && !this.hasLanes ? TURN_MESSAGES : 0
  }

  /** Requests a clock check, so that the delays that wait for it start. */
  checkClockSoon(): void {
    if (!this.#awake && !this.#inSlice) this.#wake()
  }

  /** Whether an actor takes a step of its lifecycle now, and handles no message. */
  get inStep(): boolean {
    return this.running !== null && this.envelope === undefined
  }

  /** The present entry is a step of a lifecycle. It counts for clock checks, but not as a message. */
  beginStep(): void {
    this.handledBefore--
    this.leaveMessage()
  }

  /** Lets the present step continue with messages. @returns false if other steps have to run first */
  resumeMessages(): boolean {
    if (this.#signalled > 0) return false
    this.handledBefore++
    return true
  }

  /** The running actor takes a step of its lifecycle now, after its message. */
  leaveMessage(): void {
    this.envelope = undefined
    this.payload = undefined
  }

  /** Whether an actor handles a message, and no step of a lifecycle follows it. */
  get beforeMessage(): boolean {
    return this.#signalled === 0 && this.envelope !== undefined
  }

  /** Runs a turn. @returns the promise that its handler has returned, if any */
  promiseOfTurn(turn: () => void): Promise<unknown> | null {
    this.promise = null
    turn()
    return this.promise
  }

  // For cells that handle several messages in one turn

  /** @returns how many messages the cell may handle */
  beginRun(): number {
    this.runStartMs = this.lastCheckMs
    return this.#quantum
  }

  /** Called after each message of a turn but the last. @returns whether the turn has to end */
  isRunOver(): boolean {
    if (this.#signalled > 0) return true
    if (++this.sinceCheck < this.stretch) return false
    if (this.sliceOver()) {
      // The drain has to stop too. Its own check would find that no time has passed.
      this.#over = true
      this.stretch = 0
    } else if (!this.isRunLong) return false
    // The drain counts the last message of the turn.
    this.handledBefore--
    return true
  }

  #wake(): void {
    this.#awake = true
    // A drain serves many senders, so it must not run in the context of the first one.
    this.taskContext.defer(this.#drain)
  }

  /** Throws what a bug of the runtime throws, and continues with the next entry. */
  #tryWork(): void {
    let done = false
    try {
      if (this.#around === null) this.#work()
      else this.#around(() => this.#work())
      done = true
    } finally {
      if (!done) this.#scheduler.yield(this.#resume)
    }
  }

  #work(): void {
    const { strategy } = this.#options
    const first = !this.#inSlice
    if (first) this.beginSlice()
    let earlyTurns = this.#isBehind ? this.urgent.size : 0
    let isRingServed = false
    this.#isBehind = false
    for (;;) {
      if (this.#signalled > 0) this.#obey()
      else if (earlyTurns > 0) earlyTurns = this.#runEarly() ? earlyTurns - 1 : 0
      else if (this.#length > 0) {
        isRingServed = true
        if (strategy !== undefined && this.#length > 1) this.#bringForward(strategy.choose(this.#length))
        if (this.hasLanes === false || !this.#divert()) this.#next()
      } else break
      if (++this.sinceCheck >= this.stretch && (this.#over || this.sliceOver())) {
        this.#isBehind = isRingServed
        if (this.slow && this.#length >= CROWD) this.lanes.crowded(this.running?.kind ?? null)
        if (first) this.lanes.drainedMs += this.lastCheckMs - this.#sliceStartMs
        this.#lastOfSlice = this.running
        this.#forget()
        this.#scheduler.yield(this.#resume)
        return
      }
    }
    this.#rest(first)
  }

  /** Nothing is left to do. @param first whether this was the first drain of its slice: timers and I/O end the slice then */
  #rest(first: boolean): void {
    if (first) {
      this.checkClock()
      this.#lastOfSlice = null
      this.lanes.clearCharges()
      this.lanes.drainedMs += this.lastCheckMs - this.#sliceStartMs
      // Promise reactions follow now. They may be slow although the handlers were fast.
      this.stretch = 1
      this.#scheduler.yield(this.#endSlice)
    }
    this.#forget()
    this.#awake = false
  }

  /** Moves an entry to the front of the ring; those before it keep their order. */
  #bringForward(chosen: number): void {
    const slots = this.#slots
    const at = (i: number): number => ((this.#first + i) & this.#mask) * STRIDE
    const from = at(chosen)
    const entry = slots.slice(from, from + STRIDE)
    for (let i = chosen; i > 0; i--) slots.copyWithin(at(i), at(i - 1), at(i - 1) + STRIDE)
    for (let i = 0; i < STRIDE; i++) slots[at(0) + i] = entry[i]
  }

  #next(): void {
    const slots = this.#slots
    const at = this.#first * STRIDE
    const cell = slots[at] as Runnable
    const envelope = slots[at + 1]
    const payload = slots[at + 2]
    // Frees the memory of handled messages.
    slots[at] = undefined
    slots[at + 1] = undefined
    slots[at + 2] = undefined
    this.#first = (this.#first + 1) & this.#mask
    this.#length--
    if (cell !== this.running) {
      this.running = cell
      this.switches++
    }
    this.#receive(cell, envelope, payload)
  }

  /** Gives the next urgent actor a turn. @returns whether there is time for another */
  #runEarly(): boolean {
    const [cell] = this.urgent
    this.urgent.delete(cell!)
    this.urgent.add(cell!)
    if (cell === this.#lastOfSlice) {
      this.putAside()
      return true
    }
    this.running = cell!
    this.switches++
    this.#receive(cell!, EARLY_RUN, undefined)
    return this.#clock.now() - this.#sliceStartMs < SLICE_MS / 2
  }

  #obey(): void {
    this.#signalled--
    const cell = this.#signals.shift() as Runnable
    this.running = cell
    this.beginStep()
    const signal = this.#signals.shift()
    if (asyncContext.isChanged === false) cell.obey(signal)
    else obeyIsolated(this.taskContext, cell, signal)
  }

  #receive(cell: Runnable, envelope: unknown, payload: unknown): void {
    if (asyncContext.isChanged === false) cell.receive(envelope, payload)
    else receiveIsolated(this.taskContext, cell, envelope, payload)
  }

  /** Frees the memory of the last message, and of a large empty ring. */
  #forget(): void {
    this.running = null
    this.envelope = undefined
    this.payload = undefined
    this.promise = null
    if (this.#length === 0 && this.#mask >= KEPT_CAPACITY) {
      this.#slots = new Array<unknown>(FIRST_CAPACITY * STRIDE).fill(undefined)
      this.#mask = FIRST_CAPACITY - 1
      this.#first = 0
    }
  }

  #grow(): void {
    const old = this.#slots
    const start = this.#first * STRIDE
    // Filled, because arrays with holes are slower to read.
    const slots = old.slice(start).concat(old.slice(0, start), new Array<unknown>(old.length).fill(undefined))
    this.#slots = slots
    this.#first = 0
    this.#mask = slots.length / STRIDE - 1
  }

  // Lanes

  /** Moves the first entry of the ring to the lane of its kind. @returns false if there is no such lane */
  #divert(): boolean {
    const lane = this.lanes.of((this.#slots[this.#first * STRIDE] as Runnable).kind)
    if (lane === undefined) return false
    lane.add(this.#takeFirst())
    this.putAside()
    return true
  }

  #takeFirst(): Entry {
    const slots = this.#slots
    const at = this.#first * STRIDE
    const entry = { actor: slots[at] as Runnable, envelope: slots[at + 1], payload: slots[at + 2] }
    for (let i = at; i < at + STRIDE; i++) slots[i] = undefined
    this.#first = (this.#first + 1) & this.#mask
    this.#length--
    return entry
  }

  #tryServe(lane: Lane): void {
    try {
      if (this.#around === null) this.#serve(lane)
      else this.#around(() => this.#serve(lane))
    } finally {
      this.#forget()
      // The messages that these handlers have sent get a slice of their own.
      this.#endSlice()
    }
  }

  /** Gives a lane one slice. */
  #serve(lane: Lane): void {
    this.beginSlice()
    const { handled } = this
    lane.throttle.beginTurn(this.lastCheckMs)
    while (this.#serveNext(lane) && lane.throttle.mayStart(this.lastCheckMs));
    if (!lane.served(this.lastCheckMs, this.lastCheckMs - this.#sliceStartMs, this.handled - handled)) this.#close(lane)
  }

  /** @returns false if the lane is empty, or its slice is over */
  #serveNext(lane: Lane): boolean {
    const { lastCheckMs, handled } = this
    let cell: Runnable | null = null
    if (this.#signalled > 0) this.#obey()
    else if (lane.size > 0) {
      const { actor, envelope, payload } = lane.take()
      cell = actor as Runnable
      this.stretch = 1
      this.running = cell
      this.#receive(cell, envelope, payload)
    } else if (lane.tasks.size > 0) {
      this.running = null
      this.beginStep()
      this.lanes.runTask(lane.kind, lane.tasks.shift()!)
    } else return false
    this.sinceCheck++
    const isOver = this.#over || this.sliceOver()
    if (cell !== null) lane.handled(cell, this.lastCheckMs - lastCheckMs, this.handled - handled)
    return !isOver && !lane.isInterrupted
  }

  /** The entries of the lane are older than those of the ring, and return to its front. */
  #close(lane: Lane): void {
    this.lanes.close(lane)
    if (lane.size === 0) return
    while (this.#length > 0) lane.add(this.#takeFirst())
    while (lane.size > 0) {
      const { actor, envelope, payload } = lane.reruns.shift() ?? lane.entries.shift()!
      this.post(actor as Runnable, envelope, payload)
    }
  }

  // The pace of messages, and the turns of timers and sockets

  /** How many messages all actors together have handled so far. */
  get handled(): number {
    return this.handledBefore + this.sinceCheck
  }

  /** A number that is unique to the present message on this node. */
  get turn(): number {
    return this.#checks * TURNS_PER_CHECK + this.sinceCheck
  }

  /** True for about one message of eight, for work that need not be done for all. */
  get nowAndThen(): boolean {
    return (this.sinceCheck & 7) === 0
  }

  /** The present entry was not handled, so its cost says nothing about handlers. */
  putAside(): void {
    this.sinceCheck--
  }

  /** Starts the timeouts that wait for a clock check. */
  startLazyTimeouts(): void {
    this.#timers.startLazy(this.#clock.now())
  }

  /** Begins a slice after timers and sockets have had a turn. */
  private beginSlice(): void {
    this.#inSlice = true
    this.#over = false
    this.slices++
    this.lanes.beginSlice()
    this.#sliceStartMs = this.lastCheckMs = this.#clock.now()
    this.#count()
    // New messages may be slow, so the first few have a check each.
    this.stretch = 1
    this.#timers.startLazy(this.lastCheckMs)
  }

  /** Checks the clock. @returns whether timers and sockets are due for a turn */
  private sliceOver(): boolean {
    this.checkClock()
    return this.lastCheckMs - this.#sliceStartMs >= SLICE_MS
  }

  private get isRunLong(): boolean {
    return this.lastCheckMs - this.runStartMs >= RUN_MS
  }

  private checkClock(): void {
    const nowMs = this.#clock.now()
    const tookMs = nowMs - this.lastCheckMs
    this.slow = tookMs > SLOW_MESSAGE_MS * this.stretch
    if (tookMs >= this.#options.slowTurnMs && this.running !== null) {
      this.#options.onSlowTurn(this.running.path, tookMs, this.switches <= 1)
    }
    if (this.onClockCheck !== null && this.running !== null) this.onClockCheck(this.running, this.sinceCheck, tookMs)
    if (this.slow && this.sinceCheck === 1 && this.running !== null) this.lanes.charge(this.running.kind, tookMs)
    else if (!this.slow && this.sinceCheck >= FAST_MESSAGES) this.lanes.clearCharges()
    if (tookMs >= SUSPECT_MS) this.#suspectChecks = SUSPECT_CHECKS
    else if (this.#suspectChecks > 0) this.#suspectChecks--
    if (this.slow || this.#suspectChecks > 0) this.stretch = 1
    else if (tookMs < STRETCH_MS / 2) this.stretch = Math.min(MESSAGES_PER_CHECK, this.stretch * 2)
    else if (tookMs > STRETCH_MS) this.stretch = Math.max(1, this.stretch >> 1)
    this.lastCheckMs = nowMs
    this.#count()
    if (this.slow) this.#timers.startLazy(nowMs)
    else this.#timers.tell(nowMs)
  }

  #count(): void {
    this.handledBefore += this.sinceCheck
    this.sinceCheck = 0
    this.switches = 0
    this.#checks++
  }
}

// Functions of their own, because V8 allocates the variables of a closure at each call, also if it does not create the closure.

function receiveIsolated(taskContext: TaskContext, cell: Runnable, envelope: unknown, payload: unknown): void {
  taskContext.run(() => cell.receive(envelope, payload))
}

function obeyIsolated(taskContext: TaskContext, cell: Runnable, signal: unknown): void {
  taskContext.run(() => cell.obey(signal))
}

/**
 * Chooses each ready actor with equal probability. Messages of one sender to one receiver stay in order; others do not.
 *
 * @param random equal streams give equal choices
 * @param quantum messages per turn. Default 1, which gives the most interleavings
 */
export function randomDispatch(random: Random, quantum = 1): DispatchStrategy {
  return { quantum, choose: (ready) => random.below(ready) }
}
