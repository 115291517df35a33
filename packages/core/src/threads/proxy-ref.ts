import { toError } from '../host/errors.ts'
import type { DeadLetterReason } from '../kernel/actor/dead-letter.ts'
import { queuedFor } from '../kernel/actor/queued-for.ts'
import type { ThreadLoad } from '../kernel/actor/threading.ts'
import type { AskOptions } from '../kernel/ask/ask.ts'
import { type OfferOptions, PendingOffer } from '../kernel/ask/offer.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import { PendingAsk } from '../kernel/ask/pending-ask.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import { LocalRef } from '../kernel/cell/local-ref.ts'
import { resume, suspend } from '../kernel/cell/mailbox-runs.ts'
import { outletChanged } from '../kernel/cell/offers.ts'
import { requeue } from '../kernel/cell/stash.ts'
import type { Outlet } from '../kernel/cell/waiting.ts'
import { Ring } from '../kernel/dispatch/ring.ts'
import { bytesOf, isMarked, snapshot } from './payloads.ts'
import type { PoolQueue } from './pool-queue.ts'
import { StartFailure } from './start-failure.ts'
import { isRefused, isShared, reject, type Task } from './task.ts'
import type { Thread, ThreadSettings } from './thread.ts'

/** The memory of the waiting tells and offers of one thread, or of one router in front of threads. */
const MAX_TOLD_BYTES = 256 * 1024 * 1024

/** The ref of an actor in front of threads. It copies each payload before that waits in a mailbox. */
abstract class CopyingRef extends LocalRef<never> implements Outlet {
  protected readonly maxQueued: number
  protected readonly maxTells: number
  /** The sizes of the latest messages, and their sum. Messages end about in order, so these are the waiting ones. An ask counts 0. */
  readonly #sizes = new Ring<number>()
  #toldBytes = 0

  constructor(cell: Cell, { maxQueued, maxTells }: ThreadSettings) {
    super(cell)
    this.maxQueued = maxQueued
    this.maxTells = maxTells
    cell.ownWaiting.outlet = this
  }

  get capacity(): number {
    return this.maxQueued
  }

  get cell(): Cell {
    return this.target as Cell
  }

  /** The number of messages that have not ended. */
  protected abstract get waiting(): number

  /** Whether another message would exceed `maxQueued`. */
  protected abstract get hasMaxQueued(): boolean

  /** Whether another tell would exceed `maxTells`. */
  protected abstract get hasMaxTells(): boolean

  /** Whether an offer, or the tell of a balancer, has to wait. */
  get isFull(): boolean {
    return this.hasMaxQueued || this.#hasMaxBytes
  }

  get #isFullForTells(): boolean {
    return this.hasMaxTells || this.#hasMaxBytes
  }

  get #hasMaxBytes(): boolean {
    if (this.#sizes.size === 0) return false
    const { waiting } = this
    while (this.#sizes.size > waiting) this.#toldBytes -= this.#sizes.shift()!
    return this.#toldBytes >= MAX_TOLD_BYTES
  }

  #count(bytes: number): void {
    this.#sizes.push(bytes)
    this.#toldBytes += bytes
  }

  override get reportsRejections(): boolean {
    return this.cell.options.mailbox === undefined
  }

  override tell(name: string, payload?: unknown): boolean {
    if (this.#isFullForTells && this.#rejects({ name, payload, origin: null })) return false
    const copy = this.#copyOrReject(name, payload, null)
    return copy === REJECTED || super.tell(name, copy)
  }

  override deliver(name: string, payload: unknown, origin: Origin | null): void {
    if (origin?.remainingMs() == null && this.#hasMaxBytes && this.#rejects({ name, payload, origin })) return
    const copy = this.#copyOrReject(name, payload, origin)
    if (copy !== REJECTED) super.deliver(name, copy, origin)
  }

  override ask(name: string, payload?: unknown, options?: AskOptions): Promise<never> {
    if (isRefused(name, options)) return super.ask(name, payload, options)
    let copy: unknown
    try {
      copy = this.copy(name, payload, this.hasMaxQueued)
    } catch (error) {
      return this.rejectedAsk(name, payload, 'not-serializable', toError(error))
    }
    this.#countAsk()
    return super.ask(name, copy, options)
  }

  override offer(name: string, payload?: unknown, options?: OfferOptions): Promise<void> {
    if (isRefused(name, options) || this.cell.stopped) return super.offer(name, payload, options)
    let copy: unknown
    try {
      copy = this.copy(name, payload, this.isFull)
    } catch (error) {
      const offer = new PendingOffer(this, name, 0)
      offer.reject('not-serializable', error)
      return offer.queued
    }
    // An offer that waits is not counted, because its sender waits too.
    if (!this.isFull) this.#count(bytesOf(copy))
    return super.offer(name, copy, options)
  }

  admitOffers(): void {
    outletChanged(this.cell)
  }

  /** @throws if the payload cannot be cloned */
  protected copy(_name: string, payload: unknown, isFull: boolean): unknown {
    // The sender of a rejected message keeps its buffers, so that it can try again.
    if (isMarked(payload) && (isFull || this.cell.waiting?.mailbox?.full === true)) return payload
    return snapshot(payload)
  }

  protected rejectedAsk(name: string, payload: unknown, reason: DeadLetterReason, cause: Error): Promise<never> {
    const origin = new PendingAsk(this, name, 0)
    const answer = origin.answer()
    reject(this.cell, { name, payload, origin }, reason, cause)
    return answer
  }

  #countAsk(): void {
    if (this.#toldBytes > 0 && !this.#hasMaxBytes) this.#count(0)
  }

  /** Makes a tell of the user a dead letter. @returns false for any other message */
  #rejects(task: Task): boolean {
    if (isRefused(task.name, undefined) || task.name.startsWith('$')) return false
    reject(this.cell, task, 'mailbox-full')
    return true
  }

  #copyOrReject(name: string, payload: unknown, origin: Origin | null): unknown {
    if (isRefused(name, undefined)) return payload
    try {
      const isTell = origin?.remainingMs() == null
      const copy = this.copy(name, payload, isTell ? this.#isFullForTells : this.hasMaxQueued)
      if (isTell) this.#count(bytesOf(copy))
      else this.#countAsk()
      return copy
    } catch (error) {
      reject(this.cell, { name, payload, origin }, 'not-serializable', toError(error))
      return REJECTED
    }
  }
}

const REJECTED = Symbol('rejected')

/** The ref of a pool, group, balancer or node whose targets are all threaded. */
export class RouterRef extends CopyingRef {
  /** Null unless it is a pool with a shared queue. */
  queue: PoolQueue | null = null
  #hasPlainTargets = false

  override get capacity(): number {
    return this.queue === null && this.cell.hasHandlers ? Infinity : this.maxQueued
  }

  protected get waiting(): number {
    return queuedFor(this)! + (this.queue?.load ?? 0)
  }

  protected get hasMaxQueued(): boolean {
    // Before the setup it is not known whether there will be a queue.
    const room = this.queue?.room ?? (this.cell.hasHandlers ? Infinity : this.maxQueued)
    return queuedFor(this)! >= room
  }

  protected get hasMaxTells(): boolean {
    return this.queue !== null && queuedFor(this)! >= this.queue.roomForTells
  }

  protected override copy(name: string, payload: unknown, isFull: boolean): unknown {
    if (name === '$add' && !((Object(payload).ref ?? payload) instanceof CopyingRef)) this.#hasPlainTargets = true
    const isControl = name.startsWith('$') && name !== '$broadcast'
    return isControl || this.#hasPlainTargets ? payload : super.copy(name, payload, isFull)
  }
}

/** The ref of a threaded actor. It holds the state that outlives a restart. */
export class ProxyRef extends CopyingRef implements ThreadLoad {
  #onEmpty: (() => void) | null = null
  /** Whether its mailbox waits for room in the thread. */
  #isPaused = false
  /** Null between the end of a thread and the start of the next one. */
  thread: Thread | null = null
  /** Starts the next thread of a proxy that has resumed after the end of the last one. Null before the setup. */
  wake: (() => void) | null = null
  /** Null unless its pool has a shared queue. */
  queue: PoolQueue | null = null
  /** Null unless the last thread or setup has failed to start. */
  startFailure: StartFailure | null = null
  /** The error of that failure, once messages no longer wait for another thread. */
  startError: Error | null = null
  /** The number of starts that have exceeded `maxBlockedMs`. */
  slowStarts = 0

  get load(): number {
    return this.thread?.load ?? 0
  }

  get isStalled(): boolean {
    return this.thread?.isStalled ?? false
  }

  get isFailingToStart(): boolean {
    return this.startFailure !== null
  }

  get hasOpenWork(): boolean {
    return this.thread?.hasOpenWork ?? false
  }

  get holdsTells(): boolean {
    return this.thread?.holdsTells ?? false
  }

  protected get waiting(): number {
    return this.cell.queued + this.load
  }

  protected get hasMaxQueued(): boolean {
    return this.waiting >= this.maxQueued
  }

  protected get hasMaxTells(): boolean {
    return this.waiting >= this.maxTells
  }

  override ask(name: string, payload?: unknown, options?: AskOptions): Promise<never> {
    const { startFailure, cell } = this
    if (startFailure === null || !cell.isRestarting || isRefused(name, options))
      return super.ask(name, payload, options)
    // Between two threads it would wait in the mailbox, and time out without the cause.
    if (startFailure.outlasts(options?.timeoutMs ?? cell.host.askTimeoutMs))
      return this.rejectedAsk(name, payload, 'stopped', startFailure.error)
    return super.ask(name, payload, options)
  }

  /** Returns a task to the mailbox, and takes no more messages from it until the thread has room. */
  pauseAt(task: Task): void {
    this.#isPaused = suspend(this.cell)
    this.#requeue([task])
  }

  resume(): void {
    if (this.#isPaused) resume(this.cell)
    this.#isPaused = false
  }

  whenEmpty(task: () => void): void {
    this.#onEmpty = task
  }

  started(): void {
    this.startFailure?.end()
    this.startFailure = null
    this.startError = null
    this.queue?.started()
  }

  attemptFailed(error: Error): StartFailure {
    this.startFailure ??= new StartFailure(this, error)
    this.startFailure.error = error
    return this.startFailure
  }

  /** No thread is expected to start, so a pool need not keep tasks for this routee. */
  startFailed(error: Error): void {
    this.startError = error
    this.queue?.startFailed(error, this.thread === null)
  }

  /** The thread may have room. */
  changed(): void {
    // With room for many, so that the mailbox does not pause at each message.
    if (this.load < 0.9 * this.maxQueued) this.resume()
    this.admitOffers()
    this.queue?.dispatch()
    if (this.load > 0) return
    this.#onEmpty?.()
    this.#onEmpty = null
  }

  /** Returns tasks that the thread has not started to the front of their queues. Those with moved buffers fail. */
  giveBack(tasks: readonly Task[], cause?: Error): void {
    for (const task of tasks) if (isMarked(task.payload)) reject(this.cell, task, 'stopped', cause)
    const whole = tasks.filter(({ payload }) => !isMarked(payload))
    this.#requeue(whole.filter((task) => !isShared(task)))
    this.queue?.putBack(whole.filter(isShared))
  }

  #requeue(tasks: readonly Task[]): void {
    requeue(
      this.cell,
      tasks.map(({ name, payload, origin }) => [origin ?? name, payload]),
    )
  }
}
