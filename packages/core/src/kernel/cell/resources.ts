import { bindOnAccess } from '../../host/bind-on-access.ts'
import type { TerminationReason } from '../../host/errors.ts'
import { LinkedActorError, toError } from '../../host/errors.ts'
import type { Random } from '../../host/random.ts'
import { RenewedMap, RenewedSet } from '../../host/renewed.ts'
import type { Cancellable } from '../../host/runtime.ts'
import type { Logger } from '../actor/logger.ts'
import { type Deferred, StandsForAnswer } from '../actor/protocol.ts'
import type { ActorRef, AnyRef } from '../actor/ref.ts'
import { ActorTimer } from '../actor/timer.ts'
import type { Terminated, Watcher } from '../actor/watcher.ts'
import { failFor, refuse } from '../ask/ask-failure.ts'
import type { Caller } from '../ask/caller.ts'
import { LateAnswers } from '../ask/late-answers.ts'
import { askIn, isAwaited, type Origin, OwnMessage } from '../ask/origin.ts'
import { Passage } from '../ask/passage.ts'
import type { Message } from './answering.ts'
import { markHandledBy } from './built-in.ts'
import type { Cell } from './cell.ts'
import type { LocalTarget } from './cell-host.ts'
import { timeBeforeCleanUpsMs } from './life.ts'
import { LocalRef } from './local-ref.ts'
import { enqueueOwn } from './offers.ts'

/** The resources of one incarnation, such as timers and watches. Makes them, and ends them with the incarnation. */
export class Resources {
  readonly #cell: Cell
  #abort: AbortController | null = null
  #random: Random | null = null
  #log: Logger | null = null
  readonly #timers = new RenewedSet<ActorTimer>()
  readonly keyedTimers: Map<string, ActorTimer> = new Map()
  /** By the id of the watched actor. */
  readonly #watches = new Map<string, Watch>()
  /** By the id of the linked actor. */
  readonly #links = new Map<string, Link>()
  readonly #owed = new RenewedMap<Origin, OwedReply>()
  #cleanUps: CleanUps | null = null
  /** How to end each. Not cleanups, which would slow the stop. */
  readonly subscriptions: (() => void)[] = []
  /** The number of running tasks. */
  tasks = 0
  /** The number of piped promises that have not settled. */
  pipes = 0
  /** The number of calls of `ctx.unstash`. */
  unstashes = 0
  lateAnswers: LateAnswers<Message> | null = null
  /** The error of work that the pending handler has begun, for a reply that the handler has not returned yet. */
  #earlyFailure: { readonly origin: Origin; readonly error: Error } | null = null
  readonly #heldNotices: (readonly [Origin, unknown])[] = []

  constructor(cell: Cell) {
    this.#cell = cell
  }

  get random(): Random {
    this.#random ??= streamOf(this.#cell)
    return this.#random
  }

  get log(): Logger {
    this.#log ??= this.#cell.host.logger(this.#cell.path)
    return this.#log
  }

  /** @param isOver whether the incarnation is ending or has ended, so that a new signal starts aborted */
  signal(isOver: boolean): AbortSignal {
    // Made when first asked for: a controller costs 4 us, a hundred messages' worth.
    if (this.#abort === null) {
      this.#abort = new AbortController()
      if (isOver) this.#abort.abort()
    }
    return this.#abort.signal
  }

  /** Null until it is asked for. */
  get ownSignal(): AbortSignal | null {
    return this.#abort?.signal ?? null
  }

  abort(): void {
    this.#abort?.abort()
  }

  /** The timers and watches that may still send the actor a message. */
  get senders(): readonly object[] {
    return [...this.#timers, ...this.keyedTimers.values(), ...this.#watches.values()]
  }

  startTimer(name: string, payload: unknown, delayMs: number, periodMs: number): Cancellable {
    const timer = new ActorTimer(this.#cell, name, payload, periodMs, this.#timers)
    this.#cell.host.timers.add(timer, delayMs)
    this.#timers.add(timer)
    return timer
  }

  watch(target: ActorRef<never>, name: string, payload: readonly unknown[]): void {
    const { id } = target
    const watch = new Watch(this.#cell.uid, this, target, name, payload, () => {
      // Kept any longer, it would keep all that is left of the other actor.
      if (this.#watches.get(id) === watch) this.#watches.delete(id)
    })
    this.#watches.set(id, watch)
    target.addWatcher(watch)
  }

  /**
   * Queues the notice of another actor's end. The last reply of that actor reaches a pipe only through promise jobs, so the notice
   * waits for those jobs while there is a pipe.
   */
  notify(origin: Origin, payload: unknown): void {
    const cell = this.#cell
    const held = this.#heldNotices
    if (this.pipes === 0 && held.length === 0) return void enqueueOwn(cell, origin, payload)
    held.push([origin, payload])
    if (held.length > 1) return
    cell.host.runtime.scheduler.yield(() => {
      for (const notice of held.splice(0)) enqueueOwn(cell, ...notice)
    })
  }

  unwatch(id: string): void {
    const watch = this.#watches.get(id)
    this.#watches.delete(id)
    watch?.end()
  }

  link(target: ActorRef<never>): void {
    const { id } = target
    if (this.#links.has(id)) return
    const link = new Link(this.#cell, target, () => this.#links.delete(id))
    this.#links.set(id, link)
    link.begin()
  }

  unlink(id: string): void {
    const link = this.#links.get(id)
    this.#links.delete(id)
    link?.end(false)
  }

  get ownLateAnswers(): LateAnswers<Message> {
    this.lateAnswers ??= new LateAnswers(this.#cell, (error) => this.log.error(error.message))
    return this.lateAnswers
  }

  /** Takes over the answer to whoever waits. */
  owe(origin: Origin): OwedReply {
    const reply = new OwedReply(this.#cell, origin, this.#owed)
    this.#owed.set(origin, reply)
    const failure = this.#earlyFailure
    this.#earlyFailure = null
    if (failure?.origin === origin) reply.fail(failure.error)
    return reply
  }

  owedTo(origin: Origin): OwedReply | undefined {
    return this.#owed.get(origin)
  }

  failReplyTo(origin: Origin, error: Error): void {
    if (origin === this.#cell.currentOrigin && this.lateAnswers?.hasReplies === true)
      this.#earlyFailure = { origin, error }
    else this.owedTo(origin)?.fail(error)
  }

  /**
   * The time after which the cleanups have to run, if one of them is to give the deferred replies, as that of a batch does.
   *
   * @returns ms; Infinity if there is no cleanup, or if a pipe or a task may give the replies
   */
  get timeBeforeCleanUpsMs(): number {
    if (this.#cleanUps === null || this.tasks + this.pipes > 0) return Number.POSITIVE_INFINITY
    return timeBeforeCleanUpsMs(this.#owed.values().map(({ origin }) => origin))
  }

  get hasBackgroundWork(): boolean {
    return this.tasks + this.pipes > 0
  }

  get owesReplies(): boolean {
    for (const { origin } of this.#owed.values()) {
      if (isAwaited(origin)) return true
      // A reply that is never given must not be passed again at each call.
      if (origin!.remainingMs() === 0) this.#owed.delete(origin!)
    }
    return false
  }

  onStop(cleanUp: CleanUp): void {
    this.#cleanUps ??= new CleanUps(this.#cell)
    this.#cleanUps.add(cleanUp)
  }

  /** Whether a stop has to run cleanups, or may have to wait for replies. */
  get outlastsTurn(): boolean {
    return this.#cleanUps !== null || this.#owed.size > 0
  }

  /** Runs the clean-ups, the last one first. @returns a promise only when one of them is asynchronous */
  cleanUp(): Promise<void> | null {
    return this.#cleanUps === null ? null : this.#cleanUps.run()
  }

  startCleanUps(): void {
    this.#cleanUps?.startAll()
  }

  /** Ends all of it. @param actorEnds the incarnation is the actor's last one */
  end(actorEnds: boolean): void {
    this.abort()
    for (const timer of this.#timers) timer.cancel()
    for (const timer of this.keyedTimers.values()) timer.cancel()
    for (const watch of this.#watches.values()) watch.end()
    for (const link of this.#links.values()) link.end(actorEnds)
    for (const reply of this.#owed.values()) reply.abandon()
    this.lateAnswers?.abandon()
    for (const unsubscribe of this.subscriptions) unsubscribe()
  }
}

/** A restart must not repeat what was drawn before. */
function streamOf({ host, place, restarts }: Cell): Random {
  return host.runtime.random.stream(restarts === 0 ? place : `${place}#${restarts}`)
}

/** Something to do at the end of an incarnation. */
export type CleanUp = () => void | Promise<void>

/** The clean-ups of one incarnation. They run at its end, the last one first. */
export class CleanUps {
  readonly #waiting: CleanUp[] = []
  readonly #onFailure: (thrown: unknown) => void

  constructor(cell: Cell) {
    this.#onFailure = (thrown) => cell.host.logger(cell.path).error('a cleanup failed', toError(thrown))
  }

  add(cleanUp: CleanUp): void {
    this.#waiting.push(cleanUp)
  }

  /** @returns a promise only when one of them is asynchronous */
  run(): Promise<void> | null {
    while (this.#waiting.length > 0) {
      const pending = this.#runLast()
      if (pending instanceof Promise) return this.#finish(pending)
    }
    return null
  }

  /** Starts those that have not begun. It waits for none, because there is no time left for one that hangs. */
  startAll(): void {
    while (this.#waiting.length > 0) void this.#runLast()
  }

  async #finish(pending: Promise<void>): Promise<void> {
    await pending
    while (this.#waiting.length > 0) await this.#runLast()
  }

  /** One that fails is reported and keeps none of the others from running. */
  #runLast(): void | Promise<void> {
    try {
      const result = this.#waiting.pop()!()
      return result instanceof Promise ? result.catch(this.#onFailure) : undefined
    } catch (thrown) {
      return this.#onFailure(thrown)
    }
  }
}

/** An answer taken over by `ctx.reply()`. */
export class OwedReply extends StandsForAnswer implements Deferred<unknown> {
  readonly #cell: Cell
  #origin: Origin | null
  readonly #owed: RenewedMap<Origin, OwedReply> | null

  /** @param owed has this reply until it is given. Null for a tell */
  constructor(cell: Cell, origin: Origin | null, owed: RenewedMap<Origin, OwedReply> | null) {
    super()
    this.#cell = cell
    this.#origin = origin
    this.#owed = owed
  }

  /** Null for a tell, and after the answer. */
  get origin(): Origin | null {
    return this.#origin
  }

  resolve(value: unknown): void {
    this.#take()?.settle(value)
  }

  reject(error: unknown): void {
    const origin = this.#take()
    markHandledBy(this.#cell, origin)
    if (origin !== null) refuse(origin, error)
  }

  fail(error: Error): void {
    const origin = this.#take()
    if (origin !== null) failFor(origin, error)
  }

  abandon(): void {
    this.#take()?.abandoned('stopped')
  }

  #take(): Origin | null {
    const origin = this.#origin
    if (origin === null) return null
    this.#origin = null
    this.#owed?.delete(origin)
    this.#cell.requestEnded()
    return origin
  }
}

bindOnAccess(OwedReply.prototype)

/**
 * The options of an ask that a built-in actor makes in place of the ask behind `reply`, in the name of its caller. The two share an abort,
 * and the cause of a timeout.
 */
export function passageFor(
  { self }: { readonly self: AnyRef },
  reply: Deferred<unknown> | null,
  timeoutMs: number,
  caller: Caller | null,
): Passage {
  const origin = reply instanceof OwedReply ? reply.origin : null
  const passage = new Passage((self as LocalRef<never>).target.host.dispatcher, timeoutMs, origin, caller)
  const signal = abortSignalOf(origin)
  if (signal !== null) passage.signal = signal
  return passage
}

/** See `Origin.acceptsUndecoded`. */
export function acceptsUndecoded(reply: Deferred<unknown> | null): boolean {
  return reply instanceof OwedReply && reply.origin?.acceptsUndecoded === true
}

/**
 * Returns a signal that is aborted with an ask.
 *
 * @returns null if no signal can end the ask
 */
export function abortSignalOf(origin: Origin | null): AbortSignal | null {
  const ask = origin && askIn(origin)
  return ask?.isAbortable === true ? signalOf(ask) : null
}

function signalOf(ask: Origin): AbortSignal {
  const controller = new AbortController()
  if (ask.remainingMs() === 0) controller.abort()
  else ask.whenAborted!(() => controller.abort())
  return controller.signal
}

/** One actor watching another: turns the end of the target into one message of the watcher's own. */
export class Watch implements Watcher {
  readonly uid: number
  readonly #owner: Resources
  readonly #target: ActorRef<never>
  readonly #name: string
  /** The payload to send, as a list: empty stands for the notice itself. */
  readonly #payload: readonly unknown[]
  readonly #onHandled: () => void
  /** Until unwatched: a notice already queued does not count any more afterwards. */
  #live = true
  #told = false

  constructor(
    uid: number,
    owner: Resources,
    target: ActorRef<never>,
    name: string,
    payload: readonly unknown[],
    onHandled: () => void,
  ) {
    this.uid = uid
    this.#owner = owner
    this.#target = target
    this.#name = name
    this.#payload = payload
    this.#onHandled = onHandled
  }

  get live(): boolean {
    return this.#live
  }

  terminated(reason: TerminationReason): void {
    if (!this.#live || this.#told) return
    this.#told = true
    const notice: Terminated = { ref: this.#target, reason }
    this.#owner.notify(new Notice(this.#name, this), this.#payload.length === 0 ? notice : this.#payload[0])
  }

  /** Its one notice is being handled. */
  handled(): void {
    this.#onHandled()
  }

  end(): void {
    if (!this.#live) return
    this.#live = false
    if (!this.#told) this.#target.removeWatcher(this)
  }
}

class Notice extends OwnMessage {
  readonly #watch: Watch

  constructor(message: string, watch: Watch) {
    super(message, watch)
    this.#watch = watch
  }

  get last(): boolean {
    return true
  }

  override begin(): boolean {
    this.#watch.handled()
    return super.begin()
  }
}

/**
 * Links two actors, so that they fail together. A remote link is one-way: the remote actor does not fail with this one.
 */
export class Link implements Watcher {
  readonly #cell: Cell
  readonly #target: ActorRef<never>
  readonly #onEnd: () => void
  /** Sees to the other direction; null for an actor of another node. */
  readonly #back: Watcher | null
  #begun = false
  #over = false
  /** How the other one ended, if it did so before the link began. */
  #gone: TerminationReason | null = null

  /** @param onEnd the linked actor has ended */
  constructor(cell: Cell, target: ActorRef<never>, onEnd: () => void) {
    this.#cell = cell
    this.#target = target
    this.#onEnd = onEnd
    this.#back = target instanceof LocalRef ? backwards(cell.path, target.target) : null
  }

  /** @throws {LinkedActorError} when the other one is known to have ended before */
  begin(): void {
    this.#target.addWatcher(this)
    this.#begun = true
    if (this.#gone !== null) throw this.#error(this.#gone)
    if (this.#back !== null) this.#cell.addWatcher(this.#back)
  }

  terminated(reason: TerminationReason): void {
    if (this.#over) return
    this.#over = true
    this.#onEnd()
    if (this.#back !== null) this.#cell.removeWatcher(this.#back)
    if (!this.#begun) this.#gone = reason
    else if (reason !== 'stopped') this.#cell.fail(this.#error(reason))
  }

  /** @param actorEnds the whole actor ends, not just an incarnation: then the other one is yet to hear how */
  end(actorEnds: boolean): void {
    if (this.#over) return
    this.#over = true
    this.#target.removeWatcher(this)
    if (this.#back !== null && !actorEnds) this.#cell.removeWatcher(this.#back)
  }

  #error(reason: TerminationReason): LinkedActorError {
    return new LinkedActorError(this.#cell.path, this.#target.toString(), reason)
  }
}

function backwards(path: string, target: LocalTarget): Watcher {
  return {
    terminated: (reason) => {
      if (reason !== 'stopped') target.fail(new LinkedActorError(target.path, path, reason))
    },
  }
}
