import { HandlerOverdueError, toError } from '../host/errors.ts'
import type { Cancellable } from '../host/runtime.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import { askIn } from '../kernel/ask/origin.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import { reserveTimeForRequests } from '../kernel/cell/lifecycle.ts'
import { resumeTrace } from '../kernel/diagnostics/tracing.ts'
import { STOPPING } from '../kernel/supervision/states.ts'
import type { LocalSystem } from '../system/local-system.ts'
import { ThreadExitedError } from './errors.ts'
import type { Link, LinkListener, StartLink } from './link.ts'
import { type Call, conclude, errorOf, type FromThread, type RefAddress, type ToThread } from './messages.ts'
import { addressOf, makeCall } from './outside-refs.ts'
import { isMarked, type Moved, movedWith, pack } from './payloads.ts'
import { MAX_NOTICES, Progress } from './progress.ts'
import type { ProxyRef } from './proxy-ref.ts'
import { isAsk, isShared, isWanted, reject, type SharedTask, type Task } from './task.ts'
import { type Blocker, Watchdog } from './watchdog.ts'

export interface ThreadSettings {
  /** The maximum of requests that a thread holds. */
  readonly maxQueued: number
  /** The maximum of tells for one thread. Those beyond `maxQueued` wait in front of it. */
  readonly maxTells: number
  readonly maxBlockedMs: number
  readonly overdueHandlerMs: number
  readonly interleave: ReadonlySet<string> | null
}

/** A request that the thread has not ended. Times are on the link's clock. */
interface Held {
  readonly id: number
  readonly name: string
  /** Null once it was taken back. The thread then only has to skip it. */
  task: Task | null
  /** Its position among the messages to the thread. */
  readonly position: number
  readonly sentMs: number
  readonly isTell: boolean
  /** Its deadline, or the time of its cancellation. Infinity for a tell. */
  dueMs: number
  isCancelled: boolean
}

/** Only a local abort is announced, so the held requests are checked at this interval. */
const CHECK_MS = 50

/** Any further time between two checks counts as a pause of the process, in which the thread could not work. */
const MAX_GAP_MS = 250

/**
 * A thread whose handlers are quick gets this many tasks of a pool ahead, and others get one. It then need not sleep between tasks:
 * see `tiny64PerSecond` of `npm run bench -- threads`.
 */
const PREFETCH = 32

/** One real or simulated thread, as its proxy sees it. It keeps the process alive only while it holds a request. */
export class Thread implements LinkListener {
  readonly #proxy: ProxyRef
  readonly #cell: Cell
  readonly #settings: ThreadSettings
  readonly #onEnd: (failure: Error | null) => void
  readonly #link: Link
  readonly #progress: Progress
  readonly #watchdog: Watchdog
  /** The thread's waiting offers, by the id of their call. */
  readonly #offers = new Map<number, AbortController>()
  /** By id, in the order of their arrival. */
  readonly #held = new Map<number, Held>()
  /** The held requests whose handlers have not ended. */
  readonly #active = new Set<Held>()
  readonly #freeIds: number[] = []
  readonly #hasArgs: boolean = true
  #heldTells = 0
  #posted = 0
  #received = 0
  #isReceiving = false
  #nextCheck: Cancellable | null = null
  /** The last time at which the thread was seen to work, or had a reason not to answer. */
  #excusedMs = 0
  #hasAdvanced = false
  /** Set when tasks were taken back or cancelled before their start, until the thread ends a request. */
  #isBehind = false
  /** The error of the actor's last setup, if that has failed. */
  #setupError: Error | null = null
  #phase: 'starting' | 'ready' | 'stopped' | 'ended' = 'starting'

  /** @param onEnd called once, with null if the actor has stopped gracefully or `end` was called */
  constructor(proxy: ProxyRef, settings: ThreadSettings, startLink: StartLink, onEnd: (failure: Error | null) => void) {
    this.#proxy = proxy
    this.#cell = proxy.cell
    this.#settings = settings
    this.#onEnd = onEnd
    const { host, options } = proxy.cell
    const progress = Progress.bufferFor(settings.maxQueued)
    this.#progress = new Progress(progress)
    this.#link = startLink(progress, this)
    this.#watchdog = new Watchdog(this, proxy, settings.maxBlockedMs)
    this.#watchdog.start()
    try {
      this.#post([
        'start',
        pack(options.args, addressOf),
        host.askTimeoutMs,
        options.stopTimeoutMs ?? host.stopTimeoutMs,
      ])
    } catch (cause) {
      this.#hasArgs = false
      const why = `its args cannot be cloned: ${toError(cause).message}`
      this.#setupError = new ThreadExitedError(proxy.path, why, { cause })
      host.runtime.scheduler.defer(() => this.end(this.#setupError))
    }
  }

  /** The number of requests that it holds. */
  get load(): number {
    return this.#held.size
  }

  /** Whether a message has to wait in the proxy's mailbox for room. An ask waits only behind tells: an overload of asks is rejected. */
  delays(task: Task): boolean {
    const { maxQueued, maxTells } = this.#settings
    return maxTells > maxQueued && this.load >= maxQueued && (!isAsk(task) || 2 * this.#heldTells > maxQueued)
  }

  get isReady(): boolean {
    return this.#phase === 'ready'
  }

  /** Whether it would start a task of its pool now, or very soon. */
  get hasRoom(): boolean {
    if (!this.isReady || this.load >= this.#settings.maxQueued) return false
    if (this.isIdle) return true
    return this.#active.size < PREFETCH && this.#progress.isQuick && !this.#isBehind
  }

  get isIdle(): boolean {
    return this.#active.size === 0
  }

  /** Whether it is held up by work that nobody waits for. */
  get isStalled(): boolean {
    const [oldest] = this.#active
    return this.#isBehind || (oldest !== undefined && !isAwaited(oldest))
  }

  get hasOpenWork(): boolean {
    return [...this.#held.values()].some(isAwaited)
  }

  get holdsTells(): boolean {
    return this.#heldTells > 0
  }

  /** Whether a task of its pool may still return to the shared queue. */
  get hasUnstarted(): boolean {
    return this.#unstarted(isReturnable).length > 0
  }

  /** @returns null if it is idle, or works for a caller that waits */
  findBlocker(): Blocker | null {
    this.#receiveWaiting()
    if (this.#phase === 'starting')
      return { identity: this.#setupError ?? this, name: '', description: 'its module or setup' }
    const [oldest] = this.#active
    if (oldest === undefined) return null
    const isRunning = this.#progress.hasStarted(oldest.id)
    // A callback may be computing a deferred reply.
    for (const { id, task } of isRunning ? [oldest] : this.#held.values())
      if (task !== null && this.#progress.hasStarted(id) && isAsk(task) && isWanted(task)) return null
    const { name } = oldest
    return { identity: oldest, name, description: isRunning ? `"${name}"` : 'a timer or a callback' }
  }

  send(task: Task): void {
    const { name, payload, origin } = task
    const leftMs = origin?.remainingMs() ?? null
    if (leftMs === 0) return
    if (!this.#hasArgs) return void reject(this.#cell, task, 'stopped', this.#setupError!)
    if (this.load >= this.#settings.maxQueued)
      return void reject(this.#cell, task, 'mailbox-full', isAsk(task) ? this.#proxy.startFailure?.error : undefined)
    const id = this.#freeIds.pop() ?? this.load
    const sentMs = this.#link.nowMs()
    const dueMs = sentMs + (leftMs ?? Infinity)
    this.#progress.reset(id)
    try {
      const parcel = pack(payload, addressOf)
      const caller = origin?.caller ?? null
      this.#post(['request', id, name, parcel, leftMs === null ? null : dueMs, task.trace, caller], movedWith(payload))
    } catch (error) {
      this.#freeIds.push(id)
      return void reject(this.#cell, task, 'not-serializable', toError(error))
    }
    const isTell = leftMs === null
    const held: Held = { id, name, task, position: this.#posted, sentMs, isTell, dueMs, isCancelled: false }
    if (isTell) this.#heldTells++
    this.#held.set(id, held)
    this.#active.add(held)
    if (origin !== null) askIn(origin).whenAborted?.(() => this.#cancel(held))
    this.#checkLater(sentMs)
    this.#watchdog.start()
  }

  /** Takes back the tasks of its pool, if it has not started the oldest one in time. */
  takeBackLate(): readonly SharedTask[] {
    const [oldest] = this.#unstarted(isReturnable)
    if (oldest === undefined || this.#link.nowMs() - oldest.sentMs < (oldest.task as SharedTask).patienceMs) return []
    this.#isBehind = true
    return this.#takeBack(isReturnable).filter(isShared)
  }

  rejectUnstarted(matches: (task: Task) => boolean, cause: Error): void {
    for (const task of this.#takeBack(matches)) reject(this.#cell, task, 'stopped', cause)
  }

  /** Lets the running handler finish, and then the thread exit. @param drains whether it first handles all that it holds */
  stop(drains: boolean): void {
    if (!drains) this.#proxy.giveBack(this.#takeBack(() => true))
    this.#post(['stop', drains])
    for (const held of this.#held.values()) if (!this.#active.has(held)) this.#deferred(held)
  }

  /** The handler of a request has ended without an answer. A stop inside the thread waits for that answer. */
  #deferred(held: Held): void {
    this.#active.delete(held)
    if (this.#cell.state === STOPPING && isAwaited(held)) reserveTimeForRequests(this.#cell)
  }

  /** Terminates the thread. The messages that it has not started return to their queues. */
  end(failure: Error | null = null): void {
    if (this.#phase === 'ended') return
    const unstarted = this.#takeBack(() => true)
    const isStarting = this.#phase === 'starting'
    const isCutShort = failure === null && this.isReady
    this.#phase = 'stopped'
    // The pool must not dispatch later messages before it has the unstarted ones back.
    this.#poll()
    this.#phase = 'ended'
    this.#watchdog.stop()
    this.#nextCheck?.cancel()
    this.#link.terminate()
    const running = isCutShort ? [...this.#active].find(({ id }) => this.#progress.hasStarted(id)) : undefined
    if (running !== undefined) this.#warn(`its thread was terminated while it handled "${running.name}"`)
    for (const { task } of this.#held.values()) task?.origin?.abandoned('stopped', failure ?? undefined)
    this.#held.clear()
    this.#active.clear()
    this.#onEnd(failure)
    if (failure !== null && isStarting) this.#exitedAtStart(unstarted, this.#setupError ?? failure)
    else this.#proxy.giveBack(unstarted, failure ?? undefined)
  }

  /** Keeps the tasks that can wait for the next thread, and rejects the others. */
  #exitedAtStart(tasks: readonly Task[], cause: Error): void {
    const failure = this.#proxy.attemptFailed(cause)
    // Args that could not be posted would fail each thread.
    const mayRecover = failure.exited() && this.#hasArgs
    const kept: Task[] = []
    for (const task of tasks) {
      if (mayRecover && !failure.outlasts(task.origin?.remainingMs() ?? Infinity)) kept.push(task)
      else reject(this.#cell, task, 'stopped', cause)
    }
    this.#proxy.giveBack(kept, cause)
    if (!mayRecover) this.#proxy.startFailed(cause)
  }

  // The link's listener

  received(message: FromThread): void {
    if (this.#phase === 'ended') return
    this.#received++
    this.#handle(message)
    if (this.#isReceiving) return
    // The askers of several replies then continue together.
    if (this.load > 0) this.#receiveWaiting()
    else this.#proxy.changed()
  }

  unreadable(error: Error): void {
    const position = ++this.#received
    const id = [...this.#held.keys()].find((one) => this.#progress.isReplyAt(one, position))
    if (id === undefined) {
      this.#releaseNotice()
      return void this.#warn('dropped a message of its thread that cannot be deserialized', error)
    }
    this.#release(id)?.origin?.abandoned('not-serializable', error)
    this.#proxy.changed()
  }

  exited(status: number, crash: Error | null): void {
    this.#receiveWaiting()
    if (this.#phase === 'stopped') return void this.end()
    const why = crash?.message ?? `its status is ${status}; see the log`
    this.end(new ThreadExitedError(this.#cell.path, why, crash === null ? {} : { cause: crash }))
  }

  #handle(message: FromThread): void {
    const cell = this.#cell
    switch (message[0]) {
      case 'reply':
      case 'failed':
      case 'abandoned': {
        const origin = this.#release(message[1])?.origin
        if (origin != null) conclude(origin, message, cell, this.#refTo)
        return
      }
      case 'undelivered': {
        const [, id, reason, cause, hasRunNoHandler, isHandled] = message
        const task = this.#release(id)
        if (isHandled === true) task?.origin?.markHandled?.()
        if (hasRunNoHandler === true) task?.origin?.markHandlerMissing?.()
        if (task !== null) reject(cell, task, reason, cause === null ? undefined : errorOf(cause))
        return
      }
      case 'done':
        return void this.#release(message[1])
      case 'deferred':
        return void this.#deferred(this.#held.get(message[1])!)
      case 'unreadable':
        return void this.#notRead(message[1], errorOf(message[2]))
      case 'ready':
        return void this.#setUp(null)
      case 'setup-failed':
        return void this.#setUp(errorOf(message[1]))
      case 'log': {
        const [, level, text, data] = message
        this.#releaseNotice()
        return void cell.host.logger(cell.path)[level](text, data)
      }
      case 'abort-offer':
        return void this.#offers.get(message[1])?.abort()
      case 'stopped':
        this.#phase = 'stopped'
        return
      default:
        this.#call(message)
    }
  }

  /** While the setup fails, messages wait for its next attempt, and the tasks of a pool for any thread. */
  #setUp(error: Error | null): void {
    if (this.#phase === 'stopped') return
    this.#setupError = error
    this.#phase = error === null ? 'ready' : 'starting'
    if (error === null) return void this.#proxy.started()
    this.#proxy.giveBack(this.#takeBack(isReturnable))
    this.#proxy.attemptFailed(error)
  }

  #notRead(position: number, error: Error): void {
    const held = [...this.#held.values()].find((one) => one.position === position)
    if (held === undefined) return void this.#warn('its thread cannot deserialize the reply to an ask', error)
    const task = this.#release(held.id)
    if (task !== null) reject(this.#cell, task, 'not-serializable', error)
  }

  #call(call: Call): void {
    const [, , , , , , trace] = call
    this.#releaseNotice()
    try {
      const make = (): void => makeCall(call, this.#refTo, this.#offers, (answer, moved) => this.#post(answer, moved))
      resumeTrace(this.#cell.host.tracing, trace, make)
    } catch (error) {
      this.#warn('cannot send a message of its thread', toError(error))
    }
  }

  readonly #refTo = (address: RefAddress): AnyRef => (this.#cell.host as LocalSystem).refTo(address)

  #warn(text: string, error?: Error): void {
    this.#cell.host.logger(this.#cell.path).warn(text, error)
  }

  /** In a later turn, so that timers and sockets run between the messages of a thread that logs or tells in a loop. */
  #releaseNotice(): void {
    this.#cell.host.runtime.scheduler.yield(() => this.#progress.releaseNotice())
  }

  #post(message: ToThread, moved?: Moved): void {
    this.#link.post(message, moved)
    this.#posted++
  }

  #receiveWaiting(): void {
    this.#poll()
    this.#proxy.changed()
  }

  /** Takes no more messages than can be waiting now, because the thread may keep posting. */
  #poll(): void {
    let left = 3 * (this.load + 1) + MAX_NOTICES
    this.#isReceiving = true
    while (left > 0 && this.#phase !== 'ended' && this.#link.poll()) left--
    this.#isReceiving = false
  }

  // Held requests

  #release(id: number): Task | null {
    const held = this.#held.get(id)!
    this.#held.delete(id)
    this.#active.delete(held)
    this.#freeIds.push(id)
    if (held.isTell) this.#heldTells--
    this.#hasAdvanced = true
    this.#isBehind = false
    if (held.task !== null) this.#proxy.queue?.progressed(held.task)
    return held.task
  }

  #unstarted(matches: (task: Task) => boolean): Held[] {
    return [...this.#active].filter(
      ({ id, task, isCancelled }) => task !== null && !isCancelled && matches(task) && !this.#progress.hasStarted(id),
    )
  }

  #takeBack(matches: (task: Task) => boolean): Task[] {
    const tasks: Task[] = []
    // From the newest, so that the thread cannot skip one and start the next.
    for (const held of this.#unstarted(matches).reverse()) {
      if (!this.#progress.withdraw(held.id)) continue
      tasks.push(held.task!)
      held.task = null
    }
    return tasks.reverse()
  }

  #cancel(held: Held): void {
    if (held.isCancelled || this.#held.get(held.id) !== held) return
    held.isCancelled = true
    // The thread gets its full time from now, also if the whole process was paused.
    held.dueMs = this.#link.nowMs()
    this.#progress.cancel(held.id)
    if (this.#progress.hasStarted(held.id)) this.#post(['cancel', held.id])
    else this.#isBehind = true
  }

  #checkLater(nowMs: number): void {
    this.#nextCheck ??= this.#cell.host.timers.after(CHECK_MS, () => this.#check(nowMs))
  }

  /** Cancels the requests whose askers no longer wait, and ends the thread if it is stuck. */
  #check(previousMs: number): void {
    this.#receiveWaiting()
    const nowMs = this.#link.nowMs()
    const pausedMs = Math.max(0, nowMs - previousMs - MAX_GAP_MS)
    this.#excusedMs += pausedMs
    // A new thread would take as long to start.
    if (this.#hasAdvanced || !this.isReady) this.#excusedMs = nowMs
    this.#hasAdvanced = false
    for (const held of this.#held.values()) {
      if (held.dueMs < nowMs) held.dueMs = Math.min(nowMs, held.dueMs + pausedMs)
      if (held.task === null || held.isCancelled) continue
      if (!isWanted(held.task)) this.#cancel(held)
      else if (this.#progress.hasStarted(held.id)) this.#excusedMs = nowMs
    }
    const overdue = this.#overdue(nowMs)
    if (overdue !== null) return void this.end(overdue)
    this.#nextCheck = null
    if (this.load > 0 || this.#phase === 'stopped') this.#checkLater(nowMs)
  }

  #overdue(nowMs: number): HandlerOverdueError | null {
    const { overdueHandlerMs, interleave } = this.#settings
    // A healthy thread gets the time of one check to confirm a cancellation.
    const limitMs = Math.max(overdueHandlerMs, CHECK_MS)
    const isSilent = nowMs - this.#excusedMs >= limitMs
    for (const held of this.#held.values()) {
      const overdueMs = nowMs - held.dueMs
      if (overdueMs < limitMs) continue
      const isRunning = this.#active.has(held) && this.#progress.hasStarted(held.id) && !interleave?.has(held.name)
      if (!isRunning && !isSilent) continue
      const error = new HandlerOverdueError(this.#cell.path, held.name, overdueMs)
      if (!isRunning) error.message = stuckOutside(this.#cell.path, held.name, overdueMs)
      return error
    }
    return null
  }
}

function isAwaited({ task }: Held): boolean {
  return task !== null && isWanted(task)
}

/** Moved buffers cannot be taken back from a thread. */
function isReturnable(task: Task): boolean {
  return isShared(task) && !isMarked(task.payload)
}

function stuckOutside(path: string, name: string, overdueMs: number): string {
  return (
    `the thread of ${path} is still blocked ${Math.round(overdueMs)} ms after the ask "${name}" ended; ` +
    'check its timers and callbacks, or raise overdueHandlerMs'
  )
}
