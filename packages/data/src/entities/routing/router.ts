import { type Caller, type DeadLetterReason, type Ref, SystemStoppedError } from '@troupe/core'
import {
  type AbandonReason,
  type ActorRef,
  firstUidOf,
  nodeOf,
  type PendingAsk,
  warnLimited,
} from '@troupe/core/internal'
import { RequestMeter } from '../../shards/meters.ts'
import { type Range, rangeAt } from '../../shards/shard-map.ts'
import type { EntityTypes } from '../api/types.ts'
import { Fronts } from '../clients/gateway.ts'
import {
  type AttemptFailure,
  type Claim,
  type EntityRequest,
  isFinal,
  pathOf,
  REPEATED_MS,
  type Region,
  type Source,
  TELL,
} from '../format/region-protocol.ts'
import { positionOf } from '../format/row-keys.ts'
import { Copier } from '../format/values.ts'
import { Feeds } from '../live/feeds.ts'
import { LongPolls } from '../live/long-polls.ts'
import { Rosters } from '../live/rosters.ts'
import { Attempt, type DeliveryListener, type Outgoing, type Pending, PendingRequests, Route } from './route.ts'
import { Tells } from './tells.ts'

/** The entity that a message is for. */
interface Target {
  readonly key: string
  readonly path: string
}

const RETRY_MS = 50
/** A route that has stalled for this long is reported as the cause of its timeouts. */
const EXPLAIN_MS = 500
/** Failures further apart than this are not a series: the requests were waiting in their entities meanwhile. */
const SERIES_MS = 60_000
const NO_NODE = 'no node could activate the entity in time'

/** Sends the requests for one entity type to the nodes that run them, in order, and retries until they are answered. */
export class Router {
  readonly types: EntityTypes
  readonly type: string
  /** Names this node in requests. It outlasts a rejoin, so that an entity recognizes a request that it has already handled. */
  readonly client: string
  readonly polls: LongPolls = new LongPolls(this)
  readonly feeds: Feeds = new Feeds(this)
  readonly rosters: Rosters = new Rosters(this)
  readonly tells: Tells = new Tells()
  readonly fronts: Fronts = new Fronts(this)
  readonly asks: RequestMeter = new RequestMeter()
  /** The regions of other nodes. */
  regions: readonly Ref<Region>[] = []
  /** The region of this node. */
  self: Ref<Region> | null = null
  isStopped = false
  /** Set if the storage publishes the claims. */
  lookUpClaims: (() => void) | undefined
  /** The likely reason why requests find no node. */
  stallReason = 'its shard may have no quorum'
  /** The known problem of this node's storage, which explains any time-out. */
  problem = (): string | null => null
  readonly #routes = new Map<number, Route>()
  /** Requests made before the first shards exist. */
  readonly #unrouted = new Route()
  #layout: { readonly ranges: readonly Range[] } = { ranges: [] }
  readonly #pending = new PendingRequests()
  #lastNumber = 0
  /** The reason why this node cannot use the storage. */
  #refusal: Error | null = null

  constructor(types: EntityTypes, type: string) {
    this.types = types
    this.type = type
    this.client = firstUidOf(types.system.uid)
  }

  /** The positions of the shards; none before the first shards exist. */
  get layout(): { readonly ranges: readonly Range[] } {
    return this.#layout
  }

  /** Whether this node waits for its cluster to have the first shards. */
  get isStarting(): boolean {
    return this.#layout.ranges.length === 0 && this.types.system.members.length > 0
  }

  /** @param payload a copy that is never mutated */
  ask(to: Target, name: string, payload: unknown, ask: PendingAsk, id?: string): void {
    const trace = this.types.carrier.traceOf(name, 'ask', to)
    this.#add({ key: to.key, name, payload, trace, mode: id ?? null, caller: ask.caller, ask, listener: null })
  }

  tell(to: Target, name: string, payload: unknown, caller: Caller | null = null): void {
    const copier = new Copier()
    const copy = copier.copy(payload)
    const { bytes } = copier
    if (!this.tells.hasRoom(bytes)) {
      this.#deadLetter(
        to.key,
        name,
        payload,
        'outbound-full',
        '64 MiB of tells are already queued; use offer or ask for backpressure',
      )
      return
    }
    const trace = this.types.carrier.traceOf(name, 'tell', to)
    this.#add({ key: to.key, name, payload: copy, trace, mode: TELL, caller, ask: null, listener: null }, bytes)
  }

  /** Sends a message of an outbox. */
  deliver(
    { key, name, payload }: { readonly key: string; readonly name: string; readonly payload: Uint8Array },
    trace: Uint8Array | undefined,
    source: Source,
    listener: DeliveryListener,
  ): void {
    this.#add({ key, name, payload, trace, mode: source, caller: null, ask: null, listener })
  }

  /** @param bytes the memory of a tell's payload */
  #add({ key, name, payload, trace, mode, caller, ask, listener }: Outgoing, bytes = 0): void {
    const position = positionOf(key)
    const route = this.#routeOf(position)
    const number = ++this.#lastNumber
    const pending = {
      key,
      position,
      number,
      name,
      payload,
      trace,
      mode,
      caller,
      ask,
      listener,
      route,
      attempts: 0,
      late: null,
      outcome: null,
    }
    route.pending.set(number, pending)
    this.#pending.set(number, pending)
    if (mode === TELL) this.tells.add(number, bytes)
    if (ask !== null) this.#watchEnd(ask, pending)
    if (this.isStopped) this.#giveUp(pending, 'stopped')
    else if (this.#refusal !== null) this.#giveUp(pending, 'unreachable')
    else if (route.claim !== null && route.retry === null) this.#send(route, route.claim, pending)
    else this.#wait(route)
  }

  #watchEnd(ask: PendingAsk, pending: Pending): void {
    const { clock } = this.types.system
    const sinceMs = clock.now()
    ask.atEnd(() => {
      this.#remove(pending)
      const outcome = pending.outcome ?? (ask.sent ? 'unknown' : 'not-sent')
      if (outcome === 'answered' || outcome === 'failed') this.asks.answered.add(clock.now() - sinceMs)
      else this.asks.failures[outcome]++
    })
  }

  /** @returns false if the request had already ended */
  #remove(pending: Pending): boolean {
    const { route, number } = pending
    if (!this.#pending.delete(number)) return false
    route.pending.delete(number)
    if (pending.mode === TELL) this.tells.ended(number)
    if (needsUpdate(pending) && route.heldKeys.has(pending.key)) this.#interrupt(route)
    return true
  }

  /** Filters the numbers to those whose requests may be retried. */
  pendingOf(numbers: readonly number[]): readonly number[] {
    return numbers.filter((number) => this.#pending.has(number))
  }

  /** The region of the node with a first uid; undefined if it has none. */
  regionOf(uid: string): Ref<Region> | undefined {
    return [this.self!, ...this.regions].find((region) => firstUidOf(nodeOf(region)) === uid)
  }

  /** The latest known claim of the shard with a position. */
  claimAt(position: string): Claim | null {
    return this.#routeOf(position).claim
  }

  /** The latest known claim of a shard. */
  claimOf(shard: number): Claim | null {
    return this.#routes.get(shard)?.claim ?? null
  }

  #routeOf(position: string): Route {
    const shard = this.#layout.ranges[rangeAt(this.#layout, position)]?.shard
    return shard === undefined ? this.#unrouted : this.#route(shard)
  }

  #route(shard: number): Route {
    const route = this.#routes.get(shard) ?? new Route()
    if (route.claim === null) this.#routes.set(shard, route)
    return route
  }

  #send(route: Route, { shard, fence, region, version }: Claim, pending: Pending): void {
    const { key, number, name, payload, trace, mode, caller } = pending
    if (version === undefined) {
      if (needsUpdate(pending)) route.heldKeys.add(key)
      if (pending.listener !== null || route.heldKeys.has(key)) {
        pending.ask?.explain(
          () =>
            'the entity is hosted on a node with an older version of Troupe, which does not support request ids or callers',
        )
        this.#poll(route)
        return
      }
    }
    const [answered, settled] = [route.pending.oldest, this.#pending.oldest]
    const isRepeated = pending.attempts++ > 0
    pending.late = null
    pending.ask?.markSent()
    pending.ask?.explain(this.problem)
    const { stream } = route
    const place = route.place++
    // biome-ignore format: one line for each part
    const request: EntityRequest = [
      shard, fence, this.client, stream, place, number, answered, isRepeated,
      key, name, payload, trace, settled, mode, caller,
    ]
    ;
    const receiver = region as ActorRef<Region>
    receiver.deliver('$request', request, new Attempt(this, pending, route, stream))
  }

  /**
   * Called when the entity has handled a request. Only the latest attempt counts: an earlier one may have changed nothing and so
   * left no record, and then the latest one runs the handler again.
   */
  answered({ pending, number }: Attempt, value: unknown): void {
    if (number === pending.attempts - 1) pending.late = { value }
    if (number !== pending.attempts) return
    pending.route.stall = null
    if (!this.#remove(pending)) return
    pending.outcome = 'answered'
    pending.ask?.settle(value)
    pending.listener?.ended(true)
  }

  /** Called when an attempt has failed, either in the entity or in transit. A failure in transit does not end the request. */
  failed(attempt: Attempt, failure: AttemptFailure): void {
    const { pending, route, stream, number } = attempt
    if (number !== pending.attempts) return
    const { ask, listener } = pending
    const { outcome, reason, cause } = failure
    // An ask has its own deadline.
    if (ask !== null && reason === 'timeout' && cause === undefined) return
    if (listener !== null || !isFinal(failure)) {
      if (route.stream === stream) this.#interrupt(route)
      return
    }
    // The entity did not keep the answer that it sent earlier.
    if (reason === 'not-serializable' && pending.late !== null) this.answered(attempt, pending.late.value)
    route.stall = null
    if (!this.#remove(pending)) return
    pending.outcome = outcome as Pending['outcome']
    if (ask === null) {
      if (outcome === 'not-sent')
        this.#deadLetter(pending.key, pending.name, pending.payload, reason as DeadLetterReason, cause?.message)
    } else if (outcome === 'failed') ask.fail(cause!, reason as 'handler' | 'refused')
    else if (outcome === 'unknown') ask.abandoned(reason as AbandonReason, cause)
    else ask.undelivered(reason as DeadLetterReason, cause)
  }

  #deadLetter(key: string, message: string, payload: unknown, reason: DeadLetterReason, why: string = reason): void {
    const target = pathOf(this.type, key)
    // The runtime logs messages without a handler.
    if (reason !== 'unhandled')
      warnLimited(this.types.system, `"${message}" to ${target} is a dead letter: ${why}`, undefined, reason)
    this.types.carrier.deadLetter({ reason, target, message, payload })
  }

  // Changes

  applyLayout(ranges: readonly Range[]): void {
    this.#layout = { ranges }
    const changed = new Set<Route>()
    for (const pending of this.#pending.values()) {
      const route = this.#routeOf(pending.position)
      if (route === pending.route) continue
      pending.route.pending.delete(pending.number)
      pending.route = route
      changed.add(route)
    }
    for (const route of changed) {
      route.pending = new PendingRequests([...this.#pending].filter(([, pending]) => pending.route === route))
      this.#restart(route)
    }
  }

  applyClaim(claim: Claim): void {
    const route = this.#route(claim.shard)
    if (route.claim !== null && route.claim.fence >= claim.fence) return
    route.claim = claim
    this.#restart(route)
  }

  askForClaims(): void {
    if (this.lookUpClaims !== undefined) return void this.lookUpClaims()
    for (const region of this.regions) if (this.self !== null) region.tell('$claims', this.self)
  }

  /** Polls for a newer claim while requests wait for one. */
  #poll(route: Route): void {
    if (route.isPolled) return
    route.isPolled = true
    this.types.system.after(20 * RETRY_MS, () => {
      route.isPolled = false
      if (route.claim?.version !== undefined || route.pending.size === 0) return
      this.askForClaims()
      this.#poll(route)
    })
  }

  /** Called when a request was lost or rejected. All later ones were rejected too. */
  #interrupt(route: Route): void {
    route.stream++
    this.#wait(route)
  }

  #wait(route: Route): void {
    if (route.retry !== null || this.isStopped) return
    const { system } = this.types
    const nowMs = system.clock.now()
    const isSeries = route.stall !== null && nowMs - route.stall.untilMs < SERIES_MS
    route.stall = { sinceMs: isSeries ? route.stall!.sinceMs : nowMs, untilMs: nowMs }
    route.retry = system.after(RETRY_MS, () => {
      route.retry = null
      if (route.pending.size > 0) this.askForClaims()
      this.#restart(route)
      const isDown = route.claim === null || route.stalledMs > EXPLAIN_MS
      if (!isDown) return
      const why = (): string => `${NO_NODE}; ${this.problem() ?? this.stallReason}`
      for (const { ask } of route.pending.values()) ask?.explain(why)
    })
  }

  /** Resends all requests. */
  #restart(route: Route): void {
    const isOver = route.stalledMs > REPEATED_MS
    for (const pending of route.pending.values()) {
      if (pending.listener?.isWanted() === false) this.#remove(pending)
      // The receiver may soon forget that it has handled the message.
      else if (isOver && (pending.listener !== null || (pending.ask === null && pending.attempts > 0)))
        this.#giveUp(pending, 'unreachable')
    }
    if (isOver || route.pending.size === 0) route.stall = null
    const { claim } = route
    if (claim === null) {
      if (route.pending.size > 0) this.#wait(route)
      return
    }
    route.retry?.cancel()
    route.retry = null
    route.stream++
    route.place = 0
    route.heldKeys.clear()
    for (const pending of route.pending.values()) {
      if (route.retry !== null) return
      this.#send(route, claim, pending)
    }
  }

  #giveUp(pending: Pending, reason: 'stopped' | 'unreachable'): void {
    const { key, name, payload, ask, listener } = pending
    const isSent = pending.attempts > 0
    this.#remove(pending)
    if (listener !== null) listener.ended(false)
    else if (ask === null) {
      const why =
        reason === 'stopped' ? 'this node is stopping' : (this.#refusal?.message ?? "the entity's shard is unreachable")
      this.#deadLetter(key, name, payload, reason, isSent ? `${why}; the message may have been handled` : why)
    } else if (this.#refusal !== null && !isSent) ask.undelivered('unreachable', this.#refusal)
    else {
      const cause = this.#refusal ?? new SystemStoppedError(this.types.system.name, `wait for "${name}"`)
      if (isSent) ask.abandoned('stopped', cause)
      else ask.undelivered('stopped', cause)
    }
  }

  /** Fails all current and future requests, because this node cannot use the storage. */
  refuse(refusal: Error): void {
    this.#refusal = refusal
    for (const pending of this.#pending.values()) this.#giveUp(pending, 'unreachable')
  }

  /** Ends all requests. */
  stop(): void {
    this.isStopped = true
    this.polls.watchers.clear()
    for (const pending of this.#pending.values()) this.#giveUp(pending, 'stopped')
  }
}

/** Whether a node of the first release would handle a request without its id or its caller. */
function needsUpdate({ mode, caller }: Pending): boolean {
  return typeof mode === 'string' || caller !== null
}
