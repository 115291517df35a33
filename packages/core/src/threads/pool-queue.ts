import type { Cancellable } from '../host/runtime.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import type { SharedQueue } from '../kernel/actor/threading.ts'
import { endedEarly } from '../kernel/ask/pending-ask.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import { Ring } from '../kernel/dispatch/ring.ts'
import { Admission } from '../kernel/overload/admission.ts'
import { refusableAsk } from '../kernel/overload/gate.ts'
import { isMarked } from './payloads.ts'
import type { ProxyRef, RouterRef } from './proxy-ref.ts'
import { isAsk, isShared, isWanted, reject, type SharedTask, type Task } from './task.ts'
import type { Thread, ThreadSettings } from './thread.ts'

/** A task returns to the queue if its thread has not started it after this time. The queue checks at the same interval. */
const PATIENCE_MS = 10

/** Runs when all earlier tasks have started, and before later ones are sent. */
type Barrier = () => void

/** The one queue from which all threads of a pool take their tasks, in the order of arrival. */
export class PoolQueue implements SharedQueue {
  readonly #pool: RouterRef
  readonly #cell: Cell
  readonly #settings: ThreadSettings
  #routees: readonly ProxyRef[] = []
  /** Former routees, until they have started or returned their tasks. */
  #retired: readonly ProxyRef[] = []
  readonly #waiting = new Ring<SharedTask | Barrier>()
  /** Tasks that were taken back from a thread, the oldest last. They precede `#waiting`. */
  #returned: SharedTask[] = []
  readonly #admission: Admission
  #sequence = 0
  /** The number of tells in `#waiting`. */
  #waitingTells = 0
  #nextCheck: Cancellable | null = null
  /** The value of `endedEarly` at the last search for ended asks; null if time has passed since. */
  #sweptAt: number | null = null
  /** The number of failed starts since the last successful one, and the last error. */
  #failedStarts = 0
  #startError: Error | null = null
  #isDispatching = false
  #isClosed = false

  constructor(pool: RouterRef, settings: ThreadSettings) {
    this.#pool = pool
    this.#cell = pool.cell
    this.#settings = settings
    this.#admission = new Admission(pool.cell.host.runtime.clock)
    pool.queue = this
    pool.cell.incarnation!.atEnd(() => this.#close())
  }

  /** The number of further offers that it accepts. */
  get room(): number {
    let room = Math.max(1, this.#routees.length) * this.#settings.maxQueued - this.#size
    for (const { load, cell } of this.#routees) room -= load + cell.queued
    return room
  }

  /** The number of messages in the queue and at its threads. */
  get load(): number {
    return Math.max(1, this.#routees.length) * this.#settings.maxQueued - this.room
  }

  get roomForTells(): number {
    const { maxQueued, maxTells } = this.#settings
    return this.room + Math.max(1, this.#routees.length) * (maxTells - maxQueued)
  }

  /** A burst of tells takes no room from asks, unless both have one limit. */
  #hasRoomFor(task: Task): boolean {
    if (!isAsk(task)) return this.roomForTells > 0
    const { maxQueued, maxTells } = this.#settings
    return this.room + (maxTells > maxQueued ? this.#waitingTells : 0) > 0
  }

  get #size(): number {
    return this.#waiting.size + this.#returned.length
  }

  setRoutees(refs: readonly AnyRef[]): void {
    const routees = refs as readonly ProxyRef[]
    const former = [...this.#retired, ...this.#routees].filter((routee) => !routees.includes(routee))
    this.#retired = former.filter(({ thread }) => thread?.hasUnstarted)
    this.#routees = routees
    for (const routee of routees) {
      if (routee.queue === this) continue
      routee.queue = this
      if (routee.startError !== null) routee.startFailed(routee.startError)
      else if (routee.thread?.isReady) this.started()
    }
    this.dispatch()
  }

  bypasses(name: string): boolean {
    const { interleave } = this.#settings
    if (interleave === null) return false
    // One thread keeps the order of one actor: an interleaved message overtakes others only while a handler awaits.
    return interleave.has(name) || (this.#routees.length === 1 && this.#size === 0 && !this.#hasUnstarted)
  }

  add(name: string, payload: unknown): void {
    const origin = this.#cell.takeOrigin()
    const trace = this.#cell.host.tracing?.save()
    const isTell = origin?.remainingMs() == null
    const task = {
      name,
      payload,
      origin,
      trace,
      isTell,
      sequence: this.#sequence++,
      patienceMs: PATIENCE_MS,
      onEnd: null,
    }
    if (this.#cannotStart && isAsk(task)) return void reject(this.#cell, task, 'stopped', this.#startError!)
    if (!this.#hasRoomFor(task) && this.#sweptAt !== endedEarly) {
      this.#sweptAt = endedEarly
      this.#checkLater()
      this.#remove((one) => !isWanted(one))
    }
    if (!this.#hasRoomFor(task)) return void reject(this.#cell, task, 'mailbox-full')
    if (isTell) this.#waitingTells++
    this.#waiting.push(task)
    this.dispatch()
  }

  afterWaiting(barrier: Barrier): void {
    this.#waiting.push(barrier)
    this.dispatch()
  }

  rejectWaiting(): void {
    for (const task of this.#remove(() => true)) reject(this.#cell, task, 'stopped')
  }

  putBack(tasks: readonly SharedTask[]): void {
    this.#returned = [...this.#returned, ...tasks].sort((a, b) => b.sequence - a.sequence)
    if (this.#isClosed) this.rejectWaiting()
    else this.dispatch()
  }

  /** A task has ended. Offers keep waiting even if that leaves no room, as in a pool that has shrunk. */
  progressed(task: Task): void {
    if (isShared(task)) task.onEnd?.()
    const waiting = this.#cell.ownWaiting
    waiting.taken++
    waiting.offers?.progressed()
  }

  started(): void {
    this.#failedStarts = 0
    this.#startError = null
  }

  /** @param hasExited false if the thread will run its setup again. Tells wait for that */
  startFailed(error: Error, hasExited: boolean): void {
    this.#failedStarts++
    this.#startError = error
    if (!this.#cannotStart) return
    for (const task of this.#remove((one) => hasExited || isAsk(one))) reject(this.#cell, task, 'stopped', error)
  }

  /** Rejects the matching tasks with the error of a failed start, unless a thread is ready for them. */
  rejectUnstarted(matches: (task: Task) => boolean, cause: Error): void {
    if (this.#routees.some(({ thread }) => thread?.isReady)) return
    for (const task of this.#remove(matches)) reject(this.#cell, task, 'stopped', cause)
  }

  get #cannotStart(): boolean {
    if (this.#startError === null || this.#failedStarts < this.#routees.length) return false
    return !this.#routees.some(({ thread }) => thread?.isReady)
  }

  /** Sends waiting tasks to the threads that have room. */
  dispatch(): void {
    if (this.#isDispatching || this.#isClosed) return
    this.#isDispatching = true
    while (this.#dispatchNext());
    this.#isDispatching = false
    // A thread that holds a request calls this method again, and keeps the process alive.
    if (this.#size > 0 && !this.#routees.some(({ load }) => load > 0)) this.#checkLater()
    this.#pool.admitOffers()
  }

  /** @returns false if the queue is empty, or has to wait */
  #dispatchNext(): boolean {
    if (this.#size === 0) return false
    const next = this.#returned.at(-1) ?? this.#waiting.peek()!
    if (typeof next === 'function') {
      if (this.#hasUnstarted) return false
      this.#waiting.shift()
      next()
      return true
    }
    const thread = this.#threadFor(next)
    if (thread === null && isWanted(next)) return false
    if (this.#returned.pop() === undefined) this.#left(this.#waiting.shift()!)
    if (thread !== null) this.#send(thread, next)
    this.#checkLater()
    return true
  }

  #send(thread: Thread, task: SharedTask): void {
    if (!isWanted(task)) return
    const { host, actor } = this.#cell
    const ask = task.origin === null ? null : refusableAsk(this.#cell, task.origin)
    if (ask !== null && this.#admission.refuses(ask, this.#size))
      return void host.overload.refuse(actor.id, task.origin!)
    task.onEnd = ask === null ? null : this.#admission.time(ask)
    thread.send(task)
  }

  /** The first one among equals, because its code and data are still in the CPU's caches. */
  #threadFor({ payload }: Task): Thread | null {
    let best: Thread | null = null
    for (const { thread, cell, wake } of this.#routees) {
      // The messages in a proxy's mailbox, such as broadcasts, are older.
      if (!cell.canHandle || cell.queued > 0) continue
      if (thread === null) wake?.()
      if (thread === null || !thread.hasRoom) continue
      // Moved buffers cannot be taken back.
      if (!thread.isIdle && isMarked(payload)) continue
      if (best === null || (thread.isIdle === best.isIdle ? thread.load < best.load : thread.isIdle)) best = thread
    }
    return best
  }

  get #hasUnstarted(): boolean {
    return [...this.#routees, ...this.#retired].some(({ thread }) => thread?.hasUnstarted)
  }

  #checkLater(): void {
    this.#nextCheck ??= this.#cell.host.timers.after(PATIENCE_MS, () => this.#check())
  }

  #check(): void {
    this.#nextCheck = null
    this.#sweptAt = null
    const late = [...this.#routees, ...this.#retired].flatMap(({ thread }) => thread?.takeBackLate() ?? [])
    // On an overloaded machine, no thread may wake in time.
    for (const task of late) task.patienceMs *= 2
    this.putBack(late)
    if (this.#hasUnstarted) this.#checkLater()
  }

  /** @returns the removed tasks, in order */
  #remove(matches: (task: Task) => boolean): Task[] {
    const removed: Task[] = []
    const keeps = (entry: SharedTask | Barrier): boolean => {
      if (typeof entry === 'function' || !matches(entry)) return true
      removed.push(entry)
      return false
    }
    this.#returned = this.#returned.reverse().filter(keeps).reverse()
    for (let left = this.#waiting.size; left > 0; left--) {
      const entry = this.#waiting.shift()!
      if (keeps(entry)) this.#waiting.push(entry)
      else this.#left(entry)
    }
    return removed
  }

  #left(entry: SharedTask | Barrier): void {
    if (typeof entry !== 'function' && entry.isTell) this.#waitingTells--
  }

  #close(): void {
    this.#routees = []
    this.#retired = []
    this.rejectWaiting()
    // Waiting broadcasts become dead letters of the routees.
    this.dispatch()
    this.#isClosed = true
    this.#nextCheck?.cancel()
    this.#pool.queue = null
  }
}
