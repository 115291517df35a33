import { type Cancellable, type Clock, runDue, type Scheduler } from './runtime.ts'

/** Shorter delays, in ms, start at the next clock check, and not at the end of the slice. */
const SHORT_MS = 50
/** Maximum of tasks whose timeouts have not started. */
const MAX_LAZY = 4096

/** Expires at an instant, unless it is cancelled before. */
export abstract class Deadline implements Cancellable {
  // Assigned in the constructor: with five subclasses, initializers of fields take V8 1.6 us for each object, and assignments 0.3.
  /** Whole ms of the queue's clock, rounded up. */
  declare due: number
  /** Order of insertion: of two that are due at once, the one added first expires first. */
  declare sequence: number
  /** Its place in the heap of the queue. */
  declare place: number
  declare queue: TimerQueue | null

  constructor() {
    this.due = 0
    this.sequence = 0
    this.place = 0
    this.queue = null
  }

  /** Called once, at or after its instant. It must not throw. */
  abstract expire(): void

  cancel(): void {
    if (this.queue !== null) this.queue.remove(this)
  }
}

/** A task whose timeout starts at the next clock check. */
export interface LazyTimeout {
  /** Whether it is over, so that it needs no deadline. */
  readonly settled: boolean
  /** Adds a deadline, unless the task is over. */
  startTimeout(queue: TimerQueue, nowMs: number): void
}

/** A deadline that calls a function. Where there are many, a subclass is cheaper than a closure each. */
class Timeout extends Deadline {
  readonly #task: () => void

  constructor(task: () => void) {
    super()
    this.#task = task
  }

  expire(): void {
    this.#task()
  }
}

/**
 * Runs all deadlines of a system on one timer of the host. Adding and cancelling one takes 0.1 to 0.2 us with up to 10,000 of
 * them; a timer of the host takes 350 ns and more, and most deadlines of asks never expire. Deadlines are rounded up to
 * whole ms, so they are never early, and late by less than 1 ms. After a stall of the process they expire once the input
 * that has arrived is read.
 */
export class TimerQueue {
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  /** The one that expires next is the first: none expires before its parent, at half its place. */
  readonly #heap: Deadline[] = []
  /** The first `#lazyCount` are tasks whose timeouts have not started. An array that is emptied would allocate again in each slice. */
  readonly #lazy: (LazyTimeout | null)[] = []
  #lazyCount = 0
  #sequence = 0
  /** The shortest of those delays. */
  #shortestMs = Number.POSITIVE_INFINITY
  /** The time of the last `tell` or `startLazy`. */
  #toldMs = 0
  #armed: Cancellable | null = null
  #armedFor = Number.POSITIVE_INFINITY
  /** Runs each deadline that is due, unless it is null. */
  around: ((expire: () => void) => void) | null = null

  constructor(clock: Clock, scheduler: Scheduler) {
    this.#clock = clock
    this.#scheduler = scheduler
  }

  get size(): number {
    return this.#heap.length
  }

  /**
   * Adds `deadline`, due `delayMs` from now. Infinity is never.
   *
   * @throws {RangeError} for NaN, which has no place in an order
   */
  add(deadline: Deadline, delayMs: number): void {
    // Checks the sum, because an undefined delay becomes NaN only there.
    const due = Math.ceil(this.#clock.now() + delayMs)
    if (Number.isNaN(due)) throw new RangeError(`a delay must be a number of milliseconds, got ${delayMs}`)
    this.addAt(deadline, due)
  }

  /** Adds `deadline`, due at `dueMs`, a whole number of ms on the queue's clock. */
  addAt(deadline: Deadline, dueMs: number): void {
    deadline.queue?.remove(deadline)
    deadline.queue = this
    deadline.due = dueMs
    deadline.sequence = this.#sequence++
    this.#rise(deadline, this.#heap.length)
    if (dueMs < this.#armedFor) this.#arm(dueMs)
  }

  /**
   * Adds a task whose delay starts at the next call of {@link startLazy}. This saves a clock check, and usually a
   * deadline, because most tasks are over by then.
   *
   * @returns whether it is the first that waits for that call
   */
  addLazy(task: LazyTimeout, delayMs: number): boolean {
    if (delayMs < this.#shortestMs) this.#shortestMs = delayMs
    this.#lazy[this.#lazyCount++] = task
    return this.#lazyCount === 1
  }

  /** The time of the last `tell` or `startLazy`: at most a few handlers ago. */
  get toldMs(): number {
    return this.#toldMs
  }

  nowMs(): number {
    return this.#clock.now()
  }

  /** Starts the delays of all tasks that wait for it, at `nowMs`. */
  startLazy(nowMs: number): void {
    this.#toldMs = nowMs
    if (this.#lazyCount === 0) return
    for (let i = 0; i < this.#lazyCount; i++) this.#lazy[i]!.startTimeout(this, nowMs)
    this.#keepLazy(0)
    this.#shortestMs = Number.POSITIVE_INFINITY
  }

  /**
   * Tells the queue the time during a slice. Most deadlines are cancelled within their slice, so their delays start at its
   * end, unless they are short or many.
   */
  tell(nowMs: number): void {
    if (this.#shortestMs < SHORT_MS) return void this.startLazy(nowMs)
    this.#toldMs = nowMs
    if (this.#lazyCount <= MAX_LAZY) return
    this.#forgetSettled()
    if (this.#lazyCount > MAX_LAZY / 2) this.startLazy(nowMs)
  }

  /** Removes tasks that are over, which are most of them: they need no deadline, and their memory must be freed. */
  #forgetSettled(): void {
    const lazy = this.#lazy
    let kept = 0
    for (let i = 0; i < this.#lazyCount; i++) {
      const task = lazy[i]!
      if (!task.settled) lazy[kept++] = task
    }
    this.#keepLazy(kept)
  }

  #keepLazy(count: number): void {
    const lazy = this.#lazy
    if (lazy.length > 2 * MAX_LAZY) lazy.length = count
    else for (let i = count; i < this.#lazyCount; i++) lazy[i] = null
    this.#lazyCount = count
  }

  /** Time until `deadline` is due, in ms; negative when it is late. */
  remainingMs(deadline: Deadline): number {
    return deadline.due - this.#clock.now()
  }

  /** Calls `task` once, `delayMs` from now. */
  after(delayMs: number, task: () => void): Deadline {
    const timeout = new Timeout(task)
    this.add(timeout, delayMs)
    return timeout
  }

  remove(deadline: Deadline): void {
    if (deadline.queue !== this) return
    deadline.queue = null
    const last = this.#heap.pop()!
    if (last !== deadline) this.#fill(deadline.place, last)
    // The host's timer stays armed: one needless call is cheaper than a new timer at each cancel. Only an empty queue
    // cancels it, so that an idle process can end.
    if (this.#heap.length === 0) this.#disarm()
  }

  /** Drops every deadline without calling it. */
  clear(): void {
    this.#keepLazy(0)
    for (const deadline of [...this.#heap]) this.remove(deadline)
  }

  #fire(): void {
    const nowMs = this.#clock.now()
    const lateMs = nowMs - this.#armedFor
    this.#armed = null
    // `#expire` arms it again, also for deadlines that are added until then.
    this.#armedFor = Number.NEGATIVE_INFINITY
    const timed = { clock: this.#clock, scheduler: this.#scheduler }
    const waiting = runDue(timed, lateMs, () => this.#expire(Math.floor(nowMs)))
    if (waiting !== null) this.#armed = waiting
  }

  /** @param now the time when the timer fired: for deadlines due later, an answer may have arrived that is not read yet */
  #expire(now: number): void {
    this.#armed = null
    this.#armedFor = Number.POSITIVE_INFINITY
    // Timers added from here on wait for the next call: one of 0 ms that renews itself must not loop for ever.
    const end = this.#sequence
    for (let next = this.#heap[0]; next !== undefined && next.due <= now && next.sequence < end; next = this.#heap[0])
      expireNow(next)
    this.#arm(this.#heap[0]?.due ?? Number.POSITIVE_INFINITY)
  }

  /** Puts `deadline` at a place, or above it, behind all that expire before. */
  #rise(deadline: Deadline, from: number): void {
    const heap = this.#heap
    let place = from
    while (place > 0) {
      const parent = heap[(place - 1) >> 1]!
      if (isBefore(parent, deadline)) break
      heap[place] = parent
      parent.place = place
      place = (place - 1) >> 1
    }
    heap[place] = deadline
    deadline.place = place
  }

  /** Fills a place that has become free with the last deadline of the heap. */
  #fill(from: number, last: Deadline): void {
    const heap = this.#heap
    let place = from
    for (let child = 2 * place + 1; child < heap.length; child = 2 * place + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++
      const next = heap[child]!
      if (isBefore(last, next)) break
      heap[place] = next
      next.place = place
      place = child
    }
    this.#rise(last, place)
  }

  #arm(instant: number): void {
    if (instant === Number.POSITIVE_INFINITY) return
    this.#armed?.cancel()
    this.#armedFor = instant
    // Round up: hosts count whole milliseconds, and may fire a fraction early.
    this.#armed = this.#scheduler.after(Math.max(0, Math.ceil(instant - this.#clock.now())), () => this.#fire())
  }

  #disarm(): void {
    this.#armed?.cancel()
    this.#armed = null
    this.#armedFor = Number.POSITIVE_INFINITY
  }
}

/** Expires a deadline, also before it is due, unless it has expired or is cancelled. */
export function expireNow(deadline: Deadline): void {
  const { queue } = deadline
  if (queue === null) return
  queue.remove(deadline)
  if (queue.around === null) deadline.expire()
  else queue.around(() => deadline.expire())
}

function isBefore(a: Deadline, b: Deadline): boolean {
  return a.due === b.due ? a.sequence < b.sequence : a.due < b.due
}
