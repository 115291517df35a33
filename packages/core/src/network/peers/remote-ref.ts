import type { RefParts } from '../../codec/cbor.ts'
import type { Encoded } from '../../codec/encoded.ts'
import { toError } from '../../host/errors.ts'
import type { TimerQueue } from '../../host/timer-queue.ts'
import { wrongName } from '../../kernel/actor/protocol.ts'
import { ActorRef, type AnyRef } from '../../kernel/actor/ref.ts'
import type { Watcher } from '../../kernel/actor/watcher.ts'
import type { UnawaitedAsks } from '../../kernel/ask/answer.ts'
import { type AskError, type AskOptions, wrongWaitOptions } from '../../kernel/ask/ask.ts'
import { handOn } from '../../kernel/ask/ask-failure.ts'
import { type Caller, CallerTell, callerIn } from '../../kernel/ask/caller.ts'
import { Asker, NestedAsk, turnOf } from '../../kernel/ask/nested-ask.ts'
import { type OfferOptions, PendingOffer, refusedOffer } from '../../kernel/ask/offer.ts'
import { askIn, loadOf, type Origin } from '../../kernel/ask/origin.ts'
import { type Asked, PendingAsk } from '../../kernel/ask/pending-ask.ts'
import type { OutgoingAsk } from '../outbound/open-asks.ts'
import type { Remoting } from '../remoting.ts'
import { withAbortable, withHeldLimits, withReadTracking } from '../wire/ask-contexts.ts'
import type { To } from '../wire/envelopes.ts'
import type { Association } from './association.ts'
import { linkTrouble } from './link-trouble.ts'

/** A ref to an actor on another node. A message is encoded at once, and sent at the end of the turn. */
export class RemoteRef<P> extends ActorRef<P> {
  readonly address: string
  readonly nodeUid: string
  readonly path: string
  readonly uid: number
  readonly #remoting: Remoting
  /** Whether a watcher was told that the actor's node is down. A rejoin of this node forgets the quarantine, but must not undo that. */
  #hasEnded = false
  /** Null unless this ref is from the registry, because a ref travels without either. The name outlasts the node's connection. */
  #listing: { readonly protocol: string; readonly nodeName: string | undefined } | null = null

  constructor(remoting: Remoting, parts: RefParts) {
    super()
    this.#remoting = remoting
    this.address = parts.address
    this.nodeUid = parts.nodeUid
    this.path = parts.path
    this.uid = parts.uid
  }

  /** The association with its node; null without a connection. */
  get connected(): Association | null {
    const association = this.#known
    return association?.connected ? association : null
  }

  /** Whether its node is down or has left. Without an association, it dials that node, as a message would. */
  get isDown(): boolean {
    return this.#association()?.isDown ?? true
  }

  get isOfClient(): boolean {
    return this.#known?.peer.role === 'client'
  }

  /** The error as this actor may see it. @param subject names its source in the log */
  errorFor(error: Error, subject: string): Error {
    return this.isOfClient ? this.#remoting.clients.hiddenErrors.forClient(error, subject) : error
  }

  get timers(): TimerQueue {
    return this.#remoting.node.timers
  }

  /** Calls `listener` once its node is silent for so long, or not connected. @returns ends the wait */
  whenSilent(limitMs: number, listener: () => void): () => void {
    const association = this.#known
    if (association !== null) return association.whenSilent(limitMs, listener)
    listener()
    return () => {}
  }

  tell(name: string, payload?: unknown): boolean {
    if (typeof name !== 'string') throw wrongName('tell', name)
    return this.send(name, payload)
  }

  override get reportsRejections(): boolean {
    return true
  }

  get acceptsUndecoded(): boolean {
    return this.#remoting.node.hooks === null
  }

  /** Whether a message to it waits on this node, so that one to another actor could overtake it. */
  get hasUnsent(): boolean {
    return this.#known?.sender.hasUnsentTo(this.uid) === true
  }

  ask(name: string, ...rest: readonly unknown[]): Promise<never> {
    if (typeof name !== 'string') return this.#refuse(name, wrongName('ask', name))
    const payload = rest[0]
    const options = rest[1] as AskOptions | undefined
    if (options !== undefined) {
      const wrong = wrongWaitOptions('ask', options)
      if (wrong !== null) return this.#refuse(name, wrong)
    }
    const { askTimeoutMs, dispatcher, timers } = this.#remoting.node
    const { running, envelope } = dispatcher
    const timeoutMs = options?.timeoutMs ?? askTimeoutMs
    let pending: PendingAsk
    let answer: Promise<never>
    // The promise comes first, because an ask without any time ends when its time begins. As within a node that is at
    // the end of the turn, so a busy handler does not use up the time of its own asks.
    if (running instanceof Asker) {
      const nested = new NestedAsk(this, name, timeoutMs, running, turnOf(running, dispatcher))
      answer = nested.answer(options)
      if (nested.startLocally(timers, envelope)) dispatcher.checkClockSoon()
      pending = nested
    } else {
      pending = new PendingAsk(this, name, timeoutMs)
      answer = pending.answer(options)
      if (timers.addLazy(pending, timeoutMs)) dispatcher.checkClockSoon()
    }
    this.#ask(payload, pending.actFor(callerIn(options)).inPlaceOf(options), options?.signal)
    return answer
  }

  offer(name: string, ...rest: readonly unknown[]): Promise<void> {
    if (typeof name !== 'string') return refusedOffer(this, name, wrongName('offer', name))
    const [payload, options] = rest as [payload: unknown, options: OfferOptions | undefined]
    const wrong = options === undefined ? null : wrongWaitOptions('offer', options)
    if (wrong !== null) return refusedOffer(this, name, wrong)
    const { askTimeoutMs, timers } = this.#remoting.node
    const pending = new PendingOffer(this, name, options?.timeoutMs ?? askTimeoutMs)
    pending.startTimeout(timers, options?.timeoutMs !== undefined, askTimeoutMs)
    if (options?.signal !== undefined) pending.listen(options.signal)
    if (!pending.settled) this.#offer(payload, pending)
    return pending.queued
  }

  deliver(name: string, payload: unknown, origin: Origin | null, onRead?: () => void): void {
    if (origin === null) return void this.send(name, payload)
    if (origin instanceof CallerTell) return void this.send(name, payload, origin.caller)
    const relayed = new RelayedAsk(this, name, origin, onRead).actFor(origin.caller ?? null)
    const asked = askIn(origin)
    // An asker on another node would get a timer for each such ask.
    if (asked instanceof PendingAsk) asked.heldUp(() => this.whyLate())
    relayed.startNow(this.#remoting.node.timers)
    this.#ask(payload, relayed, undefined)
  }

  override listedAs(protocol: string): void {
    this.#listing = { protocol, nodeName: this.#known?.peer.name }
  }

  /** For example `office on b at tcp://10.0.0.2:7000/user/$5`. */
  describe(): string {
    const nodeName = this.#listing?.nodeName ?? this.#known?.peer.name
    if (nodeName === undefined && this.#listing === null) return this.toString()
    const actor = this.#listing?.protocol ?? 'the actor'
    return nodeName === undefined ? `${actor} at ${this}` : `${actor} on ${nodeName} at ${this}`
  }

  whyLate(): string | null {
    const association = this.connected
    if (association === null) return 'its node is not connected; check that node and the network'
    return linkTrouble(this.#remoting.node.name, [[association.peer.name, association]], this.nowMs())
  }

  nowMs(): number {
    return this.#remoting.node.runtime.clock.now()
  }

  get unawaited(): UnawaitedAsks {
    return this.#remoting.node.unawaited
  }

  answeredLate(message: string, endedMs: number): void {
    this.#remoting.node.answeredLate(this.toString(), message, endedMs)
  }

  toWire(): [address: string, nodeUid: string, path: string, uid: number] {
    return [this.address, this.nodeUid, this.path, this.uid]
  }

  addWatcher(watcher: Watcher): void {
    const association = this.#association()
    if (association !== null) return void association.watches.watch(this.#to, watcher, () => this.#end())
    this.#end()
    watcher.terminated('node-down')
  }

  removeWatcher(watcher: Watcher): void {
    this.#remoting.runs.book.byUid(this.nodeUid)?.watches.unwatch(watcher)
  }

  #refuse(name: unknown, error: Error): Promise<never> {
    return new PendingAsk(this, String(name), 0).refused(error)
  }

  /** Tells a message. @returns false if it is a dead letter @throws {NotSerializableError} */
  send(name: string, payload: unknown, caller: Caller | null = null): boolean {
    this.#remoting.node.hooks?.leaving(this, name, payload, 'tell')
    const association = this.#association()
    if (association === null) {
      const { node } = this.#remoting
      // A client has no address, and may leave at any time.
      if (this.address === '') node.undelivered('node-down', this.toString(), name, payload, null)
      else node.dropped('node-down', this.toString(), name, payload, null)
      return false
    }
    // A client never learns the caller of a message, or its baggage.
    const isClient = association.peer.role === 'client'
    const contexts = isClient ? undefined : this.#contexts(name, 'tell')
    return caller === null || isClient
      ? association.sender.tell(this.#to, this, name, payload, contexts)
      : association.sender.sendWithCaller(this.#to, this, [caller, name, payload], null, contexts)
  }

  #offer(payload: unknown, pending: PendingOffer): void {
    const association = this.#association()
    if (association === null) return void pending.reject('node-down')
    try {
      association.sender.offer(this.#to, this, pending.message, payload, pending)
    } catch (thrown) {
      pending.reject('not-serializable', toError(thrown))
    }
  }

  #ask(payload: unknown, pending: OutgoingAsk, signal: AbortSignal | undefined): void {
    if (signal !== undefined) pending.listen(signal)
    if (pending.settled) return
    this.#remoting.node.hooks?.leaving(this, pending.message, payload, 'ask')
    const association = this.#association()
    if (association === null) {
      pending.undelivered('node-down', this.#remoting.node.whyStopped(pending.message))
      return
    }
    try {
      const { caller, message } = pending
      const isClient = association.peer.role === 'client'
      const ofMembers = isClient ? undefined : this.#contextsOfAsk(pending)
      const contexts = pending.isAbortable ? withAbortable(ofMembers) : ofMembers
      if (caller === null || isClient) association.sender.ask(this.#to, this, message, payload, pending, contexts)
      else association.sender.sendWithCaller(this.#to, this, [caller, message, payload], pending, contexts)
    } catch (thrown) {
      const cause = toError(thrown)
      pending.reject('not-sent', 'not-serializable', cause.message, { cause })
    }
  }

  #contextsOfAsk({ message, heldLimits, onRead }: OutgoingAsk): Encoded | undefined {
    const traces = this.#contexts(message, 'ask')
    const contexts = heldLimits?.length ? withHeldLimits(traces, heldLimits) : traces
    return onRead === undefined ? contexts : withReadTracking(contexts)
  }

  /** Contexts of traces for a message. */
  #contexts(name: string, kind: 'tell' | 'ask'): Encoded | undefined {
    const { tracing } = this.#remoting.node
    const bytes = tracing === null ? null : tracing.leaving(name, kind, this)
    return bytes === null ? undefined : { bytes, start: 0, end: bytes.length }
  }

  get #to(): To {
    return this.uid === 0 ? this.path : this.uid
  }

  /** A client's refs work again in its next session. */
  #end(): void {
    this.#hasEnded = this.#remoting.settings.role === 'node'
  }

  get #known(): Association | null {
    return this.#hasEnded ? null : this.#remoting.runs.book.byUid(this.nodeUid)
  }

  #association(): Association | null {
    return this.#hasEnded ? null : this.#remoting.runs.associationFor(this.nodeUid, this.address)
  }
}

/** An ask that was forwarded to another node. Its result is that of the original ask. */
class RelayedAsk extends PendingAsk {
  readonly onRead: (() => void) | undefined
  readonly #origin: Origin
  readonly #target: Asked

  constructor(target: Asked, message: string, origin: Origin, onRead: (() => void) | undefined) {
    super(target, message, origin.remainingMs() ?? 0)
    this.onRead = onRead
    this.#origin = origin
    this.#target = target
    this.endWith(askIn(origin))
  }

  /** The asker's error names only the actor that has forwarded the ask, such as a balancer. */
  override get targetInCause(): string {
    return this.#target.describe?.() ?? this.target
  }

  override get heldLimits(): readonly number[] | null {
    return loadOf(this.#origin)?.heldLimits ?? null
  }

  override get acceptsUndecoded(): boolean {
    return this.#origin.acceptsUndecoded === true
  }

  protected override succeedWith(value: unknown): void {
    this.#origin.settle(value)
  }

  protected override failWith(makeError: () => AskError): void {
    const error = makeError()
    // As within a node, the asker learns what the other actor has said.
    handOn(this.#origin, error, error.cause instanceof Error ? error.cause : undefined)
  }
}

/**
 * Calls `listener` once, as soon as the node of an actor has been silent for `limitMs`, or its connection is lost; at once if there
 * is none. The node of this process is never silent. For groups of actors that send no heartbeats of their own.
 *
 * @returns ends the wait
 * @internal
 */
export function whenSilent(ref: AnyRef, limitMs: number, listener: () => void): () => void {
  return ref instanceof RemoteRef ? ref.whenSilent(limitMs, listener) : () => {}
}

/** Whether the node of an actor is down or has left. A watcher learns that only behind the messages in its mailbox. */
export function isNodeDown(ref: AnyRef): boolean {
  return ref instanceof RemoteRef && ref.isDown
}
