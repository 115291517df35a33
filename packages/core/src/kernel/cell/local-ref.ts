import { wrongName } from '../actor/protocol.ts'
import { ActorRef } from '../actor/ref.ts'
import type { Watcher } from '../actor/watcher.ts'
import type { UnawaitedAsks } from '../ask/answer.ts'
import { type AskOptions, REQUEST_ID, wrongWaitOptions } from '../ask/ask.ts'
import { callerIn } from '../ask/caller.ts'
import { Asker, NestedAsk, turnOf } from '../ask/nested-ask.ts'
import { type OfferOptions, PendingOffer, QUEUED, refusedOffer } from '../ask/offer.ts'
import { type Envelope, envelopeOf, nameOf, type Origin, originOf } from '../ask/origin.ts'
import { Passage } from '../ask/passage.ts'
import { PendingAsk } from '../ask/pending-ask.ts'
import type { CellHost, LocalTarget } from './cell-host.ts'

export const SELF_ASK = 'an actor cannot ask itself, because that would deadlock; call a function directly, or use tell'

/** A ref to an actor on this node: a tell is a push into its mailbox. No `#methods`, as in cells: there are as many. */
export class LocalRef<P> extends ActorRef<P> {
  readonly #cell: LocalTarget

  constructor(cell: LocalTarget) {
    super()
    this.#cell = cell
  }

  get path(): string {
    return this.#cell.path
  }

  get address(): string {
    return this.#cell.host.address
  }

  get nodeUid(): string {
    return this.#cell.host.uid
  }

  get uid(): number {
    return this.#cell.uid
  }

  /** Programs use it as a key, so it stays the same when this node rejoins its cluster. */
  override get id(): string {
    return `${this.#cell.host.firstUid}/${this.uid === 0 ? this.path : this.uid}`
  }

  /** The actor's cell, or its remains after the end. */
  get target(): LocalTarget {
    return this.#cell
  }

  tell(name: string, payload?: unknown): boolean {
    if (typeof name !== 'string') throw wrongName('tell', name)
    return this.#cell.enqueue(name, payload)
  }

  ask(name: string, ...rest: readonly unknown[]): Promise<never> {
    if (typeof name !== 'string') return this.refuse(name, wrongName('ask', name))
    // Read by index: without destructuring, V8 need not allocate the rest array.
    const payload = rest[0]
    const options = rest[1] as AskOptions | undefined
    if (options !== undefined) {
      const wrong = wrongWaitOptions('ask', options)
      if (wrong !== null) return this.refuse(name, wrong)
    }
    const { dispatcher, timers, askTimeoutMs } = this.#cell.host
    const { running } = dispatcher
    if (running instanceof Asker) return this.askBy(running, name, payload, options)
    const pending = new PendingAsk(this, name, options?.timeoutMs ?? askTimeoutMs)
    const answer = pending.answer(options)
    // The clock need not be read for each ask: the dispatcher does so before any slice is over.
    if (timers.addLazy(pending, pending.timeoutMs)) dispatcher.checkClockSoon()
    if (options !== undefined) applyMarks(pending, options)
    if (options?.signal !== undefined) pending.listen(options.signal)
    if (!pending.settled) this.#cell.enqueue(pending, payload)
    return answer
  }

  protected refuse(name: unknown, error: Error): Promise<never> {
    return new PendingAsk(this, String(name), 0).refused(error)
  }

  offer(name: string, ...rest: readonly unknown[]): Promise<void> {
    if (typeof name !== 'string') return refusedOffer(this, name, wrongName('offer', name))
    const [payload, options] = rest as [payload: unknown, options: OfferOptions | undefined]
    const wrong = options === undefined ? null : wrongWaitOptions('offer', options)
    if (wrong !== null) return refusedOffer(this, name, wrong)
    const obstacle = options?.signal?.aborted === true ? 'aborted' : this.#cell.offer(name, payload)
    if (obstacle === null) return QUEUED
    const { host } = this.#cell
    const pending = new PendingOffer(this, name, options?.timeoutMs ?? host.askTimeoutMs)
    if (obstacle !== 'full') {
      pending.reject(obstacle, options?.signal?.reason)
      return pending.queued
    }
    pending.startTimeout(host.timers, options?.timeoutMs !== undefined)
    if (options?.signal !== undefined) pending.listen(options.signal)
    this.#cell.waitForRoom(pending, payload)
    return pending.queued
  }

  /** An ask of which it is known who makes it, and for which message. */
  protected askBy(asker: Asker, name: string, payload: unknown, options: AskOptions | undefined): Promise<never> {
    const target = this.#cell
    const { dispatcher, timers, askTimeoutMs, waits } = target.host
    const pending = new NestedAsk(this, name, options?.timeoutMs ?? askTimeoutMs, asker, turnOf(asker, dispatcher))
    const answer = pending.answer(options)
    if (target instanceof Asker) {
      if (target === asker) pending.giveUp('self-ask', SELF_ASK)
      pending.at = target
    }
    if (pending.settled) return answer
    if (pending.startLocally(timers, dispatcher.envelope)) dispatcher.checkClockSoon()
    if (options !== undefined) applyMarks(pending, options)
    if (options?.signal !== undefined) pending.listen(options.signal)
    if (pending.settled) return answer
    target.enqueue(pending, payload)
    if (waits !== null && pending.at !== null && pending.at.newestAsk !== null) waits.asked(pending)
    return answer
  }

  deliver(name: string, payload: unknown, origin: Origin | null): void {
    const target = this.#cell
    const behind = origin?.inner ?? origin
    const asked = behind instanceof NestedAsk ? behind : null
    if (asked !== null) {
      asked.at = target instanceof Asker ? target : null
      asked.begun = false
    }
    // Callers of `deliver` cannot handle a rejected message.
    if (!target.enqueue(envelopeOf(name, origin), payload))
      target.host.dropped('mailbox-full', this.path, name, payload, origin)
    if (asked !== null && asked.at?.newestAsk != null) target.host.waits?.asked(asked)
  }

  whyLate(): string | null {
    return this.#cell.whyLate?.() ?? null
  }

  nowMs(): number {
    return this.#cell.host.timers.nowMs()
  }

  get unawaited(): UnawaitedAsks {
    return this.#cell.host.unawaited
  }

  answeredLate(message: string, endedMs: number): void {
    this.#cell.host.answeredLate(this.path, message, endedMs)
  }

  toWire(): [address: string, nodeUid: string, path: string, uid: number] {
    this.#cell.host.exported(this.#cell)
    return [this.address, this.nodeUid, this.path, this.uid]
  }

  addWatcher(watcher: Watcher): void {
    this.#cell.addWatcher(watcher)
  }

  removeWatcher(watcher: Watcher): void {
    this.#cell.removeWatcher(watcher)
  }
}

/** Applies the options that only Troupe's own actors set. */
function applyMarks(pending: PendingAsk, options: AskOptions): void {
  if (options instanceof Passage && options.earlierQueue !== null) pending.cameThrough(options.earlierQueue)
  if (REQUEST_ID in options) pending.requestId = options[REQUEST_ID] as string
  pending.actFor(callerIn(options)).inPlaceOf(options)
}

/** The target of a ref whose actor or incarnation has ended. */
export class GoneTarget implements LocalTarget {
  readonly capacity = 0
  readonly taken = 0
  readonly host: CellHost
  readonly uid: number
  readonly path: string

  constructor(host: CellHost, uid: number, path: string) {
    this.host = host
    this.uid = uid
    this.path = path
  }

  get ref(): ActorRef<never> {
    return new LocalRef<never>(this)
  }

  enqueue(envelope: Envelope, payload: unknown): boolean {
    this.host.undelivered('stale-ref', this.path, nameOf(envelope), payload, originOf(envelope))
    return true
  }

  offer(): 'stale-ref' {
    return 'stale-ref'
  }

  waitForRoom(): void {}

  addWatcher(watcher: Watcher): void {
    watcher.terminated('not-found')
  }

  removeWatcher(): void {}
  fail(): void {}
  markKnown(): void {}
}
