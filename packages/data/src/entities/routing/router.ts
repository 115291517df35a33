import type { ActorSystem, Caller, DeadLetterReason, Ref } from '@troupe/core'
import {
  type AbandonReason,
  type ActorRef,
  type AskLoad,
  nodeOf,
  type Origin,
  type PendingAsk,
} from '@troupe/core/internal/kernel'
import { firstUidOf, networkOf } from '@troupe/core/internal/network'
import type { Carrier } from '@troupe/core/internal/operations'
import { localData } from '../../local/local-data.ts'
import { assert } from '../../rows/errors.ts'
import { RequestMeter } from '../../shards/meters.ts'
import { type Range, rangeAt } from '../../shards/shard-map.ts'
import { EntityCodec } from '../format/codec.ts'
import type { DurableMessage, Source } from '../format/durable-message.ts'
import {
  askMode,
  type Claim,
  NOT_STAGED,
  packRequest,
  REPEATED_MS,
  type Region,
  TELL,
  unpackRead,
} from '../format/region-protocol.ts'
import { decodeCallId } from '../format/request-ids.ts'
import { positionOf } from '../format/row-keys.ts'
import { Copier } from '../format/values.ts'
import { FailureReports } from './failure-reports.ts'
import type { OutboxBarrier } from './outbox-barrier.ts'
import {
  type AttemptFailure,
  type Carried,
  type DeliveryListener,
  isFinal,
  type Outgoing,
  Pending,
  PendingRequests,
} from './pending.ts'
import { Route } from './route.ts'
import { Tells } from './tells.ts'

/** The entity that a message is for. */
interface Target {
  readonly key: string
  readonly path: string
}

const RETRY_MS = 50
/** A route that has stalled for this long is reported as the cause of its timeouts. */
const EXPLAIN_MS = 500
/** A healthy storage answers within this time. */
const STORAGE_MS = 100
/** The timeout of one attempt of an ask without a deadline. */
const MAX_ASK_MS = 2 ** 31 - 1
const NO_NODE = 'no node could activate the entity in time'

/**
 * Sends the requests for one entity type to the nodes that run them, in order, and retries until they are answered.
 *
 * A request keeps its number across attempts. If a node dies after a commit, the router resends the request to the next owner of the
 * shard as a repeated one, and that owner finds the outcome in the entity's row. A failure in transit (`failed`) or a newer claim
 * (`applyClaim`) causes that resend.
 *
 * Invariants:
 * - The requests to one entity are sent in the order of their numbers.
 * - A router that is refused or stopped has no pending request.
 */
export class Router {
  readonly system: ActorSystem
  readonly type: string
  /** Names this node in requests. It outlasts a rejoin, so that an entity recognizes a request that it has already handled. */
  readonly client: string
  readonly codec: EntityCodec
  readonly tells: Tells = new Tells()
  readonly asks: RequestMeter
  /** The regions of other nodes. */
  regions: readonly Ref<Region>[] = []
  /** The region of this node. */
  self: Ref<Region> | null = null
  /** Null unless the type is a workflow or a queue, and its engine has an outbox. */
  barrier: OutboxBarrier | null = null
  /** Set if the storage publishes the claims. */
  lookUpClaims: (() => void) | undefined
  /** The likely reason why requests find no node. */
  stallReason = 'its shard may have no quorum, or its nodes may be overloaded'
  /** The known problem of this node's storage, which explains any time-out. */
  problem = (): string | null => null
  /** How long a shard that this node runs has waited for its storage; null if the node does not run it. */
  storageWaitMs = (_shard: number): number | null => null
  readonly #carrier: Carrier
  readonly #failures: FailureReports
  /** By shard. Requests made before the first shards exist wait under null. */
  readonly #routes = new Map<number | null, Route>()
  #layout: { readonly ranges: readonly Range[] } = { ranges: [] }
  readonly #pending = new PendingRequests()
  #lastNumber = 0
  /** `refused`: this node cannot use the storage, for the reason in `#refusal`. */
  #phase: 'open' | 'refused' | 'stopped' = 'open'
  #refusal: Error | null = null

  constructor(system: ActorSystem, carrier: Carrier, type: string) {
    this.system = system
    this.asks = new RequestMeter(system.clock)
    this.#carrier = carrier
    this.#failures = new FailureReports(system, carrier, type)
    this.codec = new EntityCodec(carrier)
    this.type = type
    this.client = firstUidOf(system.uid)
  }

  /** The positions of the shards; none before the first shards exist. */
  get layout(): { readonly ranges: readonly Range[] } {
    return this.#layout
  }

  /** Whether this node waits for its cluster to have the first shards. */
  get isStarting(): boolean {
    return this.#layout.ranges.length === 0 && this.system.members.length > 0
  }

  get isStopped(): boolean {
    return this.#phase === 'stopped'
  }

  // The way there

  /** @param payload a copy that is never mutated */
  ask(to: Target, name: string, payload: unknown, ask: PendingAsk, { id, fingerprint, onRead }: Carried = {}): void {
    const trace = this.#carrier.traceOf(name, 'ask', to)
    const mode = askMode(id ?? null, fingerprint, onRead !== undefined)
    const message = { key: to.key, name, payload, trace, mode, caller: ask.caller, ask, listener: null, onRead }
    if (this.barrier === null || (id !== undefined && decodeCallId(id) !== null)) this.#add(message)
    else this.barrier.pass(to.key, name, payload, ask, () => this.#add(message))
  }

  tell(to: Target, name: string, payload: unknown, caller: Caller | null = null): void {
    const copier = new Copier()
    const copy = copier.copy(payload)
    if (!this.tells.hasRoom(copier.bytes)) {
      this.#failures.overflowed({ key: to.key, name, payload })
      return
    }
    const trace = this.#carrier.traceOf(name, 'tell', to)
    this.#add({ key: to.key, name, payload: copy, trace, mode: TELL, caller, ask: null, listener: null }, copier.bytes)
  }

  /** Sends a message of an outbox. */
  deliver({ key, name, payload, trace }: DurableMessage, source: Source, listener: DeliveryListener): void {
    this.#add({ key, name, payload, trace, mode: { kind: 'durable', source }, caller: null, ask: null, listener })
  }

  /** @param bytes the memory of a tell's payload */
  #add(message: Outgoing, bytes = 0): void {
    const pending = new Pending(message, positionOf(message.key), ++this.#lastNumber)
    pending.shard = this.#shardAt(pending.position)
    if (message.listener !== null) pending.sinceMs = this.system.clock.wall()
    const route = this.#routeTo(pending.shard)
    route.add(pending)
    this.#pending.add(pending)
    if (message.mode === TELL) this.tells.add(pending.number, bytes)
    if (message.ask !== null) this.#watchEnd(message.ask, pending)
    if (this.#phase !== 'open') this.#giveUp(pending, this.isStopped ? 'stopped' : 'unreachable')
    else if (route.claim !== null && route.retry === null) this.#send(route, route.claim, pending)
    else this.#wait(route)
  }

  /** Control continues in the region's `$request`, and comes back to `answered` or `failed` through the `Transmission`. */
  #send(route: Route, claim: Claim, pending: Pending): void {
    const { key, name, payload, trace, mode, caller, ask } = pending.message
    ask?.explain(route.whyLate)
    if (route.staging.holds(pending, claim)) return
    const stagedBytes = pending.stage?.length ?? null
    const request = packRequest({
      shard: claim.shard,
      fence: claim.fence,
      client: this.client,
      stream: route.stream,
      place: route.nextPlace(),
      number: pending.number,
      answered: this.#pending.oldestBeside(pending),
      settled: this.#pending.oldest,
      isRepeated: pending.attempts > 0,
      key,
      name,
      payload: stagedBytes === null ? payload : null,
      trace,
      mode,
      caller,
      stagedBytes,
    })
    pending.attempts++
    pending.late = null
    ask?.markSent()
    const region = claim.region as ActorRef<Region>
    region.deliver('$request', request, new Transmission(this, pending, route))
  }

  /** Sends a request that has waited for a large payload. */
  resume(route: Route, pending: Pending): void {
    if (!route.pending.has(pending.number)) return
    // The retry then resends all requests, also this one.
    if (route.retry !== null) route.unsent = null
    else this.#send(route, route.claim!, pending)
  }

  isPending({ number }: Pending): boolean {
    return this.#pending.has(number)
  }

  /** Names a broken or slow link to the owner of a shard, or else to a replica that this node waits for as the owner. */
  linkTrouble({ claim }: Route): string | null {
    const owner = claim === null ? this.system.uid : nodeOf(claim.region)
    const isEmbedded = this.system.extension(localData).engine === null
    if (owner !== this.system.uid) return networkOf(this.system).linkTrouble(owner)
    // If the storage answers, a slow handler is the cause, whatever happens to the links.
    const isWaiting = claim === null || (isEmbedded && (this.storageWaitMs(claim.shard) ?? Infinity) >= STORAGE_MS)
    return isWaiting ? networkOf(this.system).linkTrouble() : null
  }

  // The way back

  /**
   * Called when the entity has handled a request. Only the latest attempt counts: an earlier one may have changed nothing and so
   * left no record, and then the latest one runs the handler again.
   */
  answered({ pending, attempt, route }: Transmission, value: unknown): void {
    if (attempt === pending.attempts - 1) pending.late = { value }
    if (attempt !== pending.attempts) return
    route.endStall()
    if (!this.#remove(pending)) return
    pending.outcome = 'answered'
    const { ask, onRead } = pending.message
    const read = onRead === undefined ? null : unpackRead(this.client, pending.number, value)
    // Another attempt may have run the handler too.
    if (read !== null && pending.attempts === 1) onRead?.()
    ask?.settle(read === null ? value : read.answer)
    pending.message.listener?.ended(true)
  }

  /** Called when an attempt has failed, either in the entity or in transit. A failure in transit does not end the request. */
  failed(transmission: Transmission, failure: AttemptFailure): void {
    const { pending, route, stream, attempt } = transmission
    if (attempt !== pending.attempts) return
    const { ask, listener } = pending.message
    const { outcome, reason, cause } = failure
    // An ask has its own deadline and abort.
    if (ask !== null && (reason === 'timeout' || ask.givenUp) && cause === undefined) return
    if (listener !== null || !isFinal(failure)) {
      if (pending.stage?.length === null || cause?.message.includes(NOT_STAGED)) pending.stage = null
      if (route.stream !== stream) return
      if (reason === 'outbound-full' && transmission.place === route.place - 1) this.#pause(route, pending)
      else this.#interrupt(route)
      return
    }
    // The entity did not keep the answer that it sent earlier.
    if (reason === 'not-serializable' && pending.late !== null) this.answered(transmission, pending.late.value)
    route.endStall()
    if (!this.#remove(pending)) return
    pending.outcome = outcome as Pending['outcome']
    this.#failures.failed(pending.message, failure)
  }

  #watchEnd(ask: PendingAsk, pending: Pending): void {
    const { clock } = this.system
    const sinceMs = clock.now()
    ask.atEnd(() => {
      this.#remove(pending)
      const outcome = pending.outcome ?? (ask.sent ? 'unknown' : 'not-sent')
      if (outcome === 'answered' || outcome === 'failed') this.asks.answered(sinceMs, clock.now())
      else if (this.#refusal === null && clock.now() + 1 < sinceMs + ask.timeoutMs) this.asks.aborted(outcome)
      else this.asks.failed(outcome, sinceMs, this.#causeOfTimeout(pending))
    })
  }

  /** @returns null if the request has reached its entity, as far as this node knows */
  #causeOfTimeout({ shard }: Pending): string | null {
    const route = this.#routeTo(shard)
    const isStalled = route.claim === null || route.stalledMs > EXPLAIN_MS
    return this.#refusal?.message ?? route.whyLate() ?? (isStalled ? `${NO_NODE}; ${this.stallReason}` : null)
  }

  /** @returns false if the request had already ended */
  #remove(pending: Pending): boolean {
    if (!this.#pending.delete(pending)) return false
    const { message } = pending
    const route = this.#routeTo(pending.shard)
    route.pending.delete(pending.number)
    if (message.mode === TELL) this.tells.ended(pending.number)
    return true
  }

  #giveUp(pending: Pending, reason: 'stopped' | 'unreachable'): void {
    this.#remove(pending)
    this.#failures.gaveUp(pending, reason, this.#refusal)
  }

  /** Filters the numbers to those whose requests may be retried. */
  pendingOf(numbers: readonly number[]): readonly number[] {
    return numbers.filter((number) => this.#pending.has(number))
  }

  /** Fails all current and future requests, because this node cannot use the storage. */
  refuse(refusal: Error): void {
    this.#refusal = refusal
    if (this.#phase === 'open') this.#phase = 'refused'
    this.#giveUpAll('unreachable')
  }

  /** Ends all requests. */
  stop(): void {
    this.#phase = 'stopped'
    this.#giveUpAll('stopped')
  }

  #giveUpAll(reason: 'stopped' | 'unreachable'): void {
    for (const pending of this.#pending.values()) this.#giveUp(pending, reason)
    assert(this.#pending.size === 0, 'a router that is refused or stopped has no pending request')
  }

  // Routes

  /** The region of the node with a first uid; undefined if it has none. */
  regionOf(uid: string): Ref<Region> | undefined {
    return [this.self!, ...this.regions].find((region) => firstUidOf(nodeOf(region)) === uid)
  }

  /** The latest known claim of the shard with a position. */
  claimAt(position: string): Claim | null {
    return this.#routeTo(this.#shardAt(position)).claim
  }

  /** The latest known claim of a shard. */
  claimOf(shard: number): Claim | null {
    return this.#routes.get(shard)?.claim ?? null
  }

  #shardAt(position: string): number | null {
    return this.#layout.ranges[rangeAt(this.#layout, position)]?.shard ?? null
  }

  #routeTo(shard: number | null): Route {
    let route = this.#routes.get(shard)
    if (route === undefined) {
      route = new Route(this)
      this.#routes.set(shard, route)
    }
    return route
  }

  applyLayout(ranges: readonly Range[]): void {
    this.#layout = { ranges }
    const changed = new Set<number | null>()
    for (const pending of this.#pending.values()) {
      const shard = this.#shardAt(pending.position)
      if (shard === pending.shard) continue
      this.#routeTo(pending.shard).pending.delete(pending.number)
      pending.shard = shard
      changed.add(shard)
    }
    for (const shard of changed) {
      const route = this.#routeTo(shard)
      route.clear()
      for (const pending of this.#pending.values()) if (pending.shard === shard) route.add(pending)
      this.#restart(route)
    }
  }

  /** Forgets the claims and the refusal of a deleted storage. */
  reset(): void {
    for (const shard of this.#routes.keys()) if (shard !== null) this.#routeTo(shard).claim = null
    if (this.#phase === 'refused') this.#phase = 'open'
    this.#refusal = null
  }

  applyClaim(claim: Claim): void {
    const route = this.#routeTo(claim.shard)
    if (route.claim !== null && route.claim.fence >= claim.fence) return
    route.claim = claim
    this.#restart(route)
  }

  askForClaims(): void {
    if (this.lookUpClaims !== undefined) return void this.lookUpClaims()
    for (const region of this.regions) if (this.self !== null) region.tell('$claims', this.self)
  }

  /** Called when a request was lost or rejected. All later ones were rejected too. */
  #interrupt(route: Route): void {
    route.stream++
    this.#wait(route)
  }

  /** Called when the latest request found the send queue full. Resending the earlier ones would keep it full of large requests. */
  #pause(route: Route, { number }: Pending): void {
    route.place--
    route.unsent = { stream: route.stream, number }
    this.#wait(route)
  }

  #wait(route: Route): void {
    if (route.retry !== null || this.isStopped) return
    route.stalled(this.system.clock.now())
    route.retry = this.system.after(RETRY_MS, () => {
      route.retry = null
      if (route.pending.size > 0) this.askForClaims()
      const { unsent } = route
      route.unsent = null
      this.#restart(route, unsent?.stream === route.stream && !route.staging.isHolding ? unsent.number : null)
      const isDown = route.claim === null || route.stalledMs > EXPLAIN_MS
      if (!isDown) return
      const why = (): string => `${NO_NODE}; ${route.whyLate() ?? this.stallReason}`
      for (const { message } of route.pending.values()) message.ask?.explain(why)
    })
  }

  /** Resends all requests in a new stream. @param from the first request to send instead, in the current stream */
  #restart(route: Route, from: number | null = null): void {
    const isOver = route.stalledMs > REPEATED_MS
    for (const pending of route.pending.values()) {
      const { ask, listener } = pending.message
      // A pause of this process is no stall, but another node may have taken over the outbox meanwhile.
      const isOld = listener !== null && this.system.clock.wall() - pending.sinceMs > REPEATED_MS
      if (listener?.isWanted() === false) this.#remove(pending)
      // The receiver may soon forget that it has handled the message.
      else if (isOld || (isOver && ask === null && pending.attempts > 0)) this.#giveUp(pending, 'unreachable')
    }
    if (isOver || route.pending.size === 0) route.endStall()
    const { claim } = route
    if (claim === null) {
      if (route.pending.size > 0) this.#wait(route)
      return
    }
    if (from === null) route.startStream()
    for (const pending of route.pending.values()) {
      if (route.retry !== null) return
      if (pending.number >= (from ?? 0)) this.#send(route, claim, pending)
    }
  }
}

/** One attempt of a request. It is not an ask of the running actor, whose deadline or termination would abort it. */
class Transmission implements Origin, AskLoad {
  message = '$request'
  readonly own = false
  readonly pending: Pending
  readonly route: Route
  readonly stream: number
  readonly place: number
  /** Starts at 1. */
  readonly attempt: number
  readonly #router: Router

  constructor(router: Router, pending: Pending, route: Route) {
    this.#router = router
    this.pending = pending
    this.route = route
    this.stream = route.stream
    this.place = route.place - 1
    this.attempt = pending.attempts
  }

  /** An expired request still takes its place in the stream. */
  begin(): boolean {
    return true
  }

  get load(): AskLoad {
    return this
  }

  get timeoutMs(): number {
    return Math.min(MAX_ASK_MS, this.pending.message.ask?.timeoutMs ?? REPEATED_MS)
  }

  get heldLimits(): readonly number[] | null {
    return this.pending.message.ask?.heldLimits ?? null
  }

  get isAbortable(): boolean {
    return this.pending.message.ask?.isAbortable === true
  }

  whenAborted(task: () => void): () => void {
    return this.pending.message.ask!.whenAborted(task)
  }

  remainingMs(): number {
    const { ask } = this.pending.message
    return ask === null ? REPEATED_MS : Math.min(MAX_ASK_MS, ask.remainingMs() ?? 0)
  }

  settle(value: unknown): void {
    this.#router.answered(this, value)
  }

  fail(cause: Error, reason: 'handler' | 'refused'): void {
    this.#router.failed(this, { outcome: 'failed', reason, cause })
  }

  abandoned(reason: AbandonReason, cause?: Error): void {
    this.#router.failed(this, { outcome: 'unknown', reason, cause })
  }

  undelivered(reason: DeadLetterReason, cause?: Error): boolean {
    this.#router.failed(this, { outcome: 'not-sent', reason, cause })
    return false
  }
}
