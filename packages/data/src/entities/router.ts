import {
  type Actor,
  type ActorSystem,
  AskError,
  type AskOptions,
  type Cancellable,
  type DataCodec,
  type Ref,
  ReplyError,
} from '@troupe/core'
import {
  type ActorRef,
  askTimeoutOf,
  CarriedTraces,
  codecFor,
  promiseAnswer,
  type Watcher,
} from '@troupe/core/internal'
import { rangeAt, type ShardMap } from '../control/shard-map.ts'
import { type Claim, MOVED, pathOf, positionOf, type Region } from './messages.ts'
import type { Seen, Shown } from './region/followers.ts'

/** A request until it is answered. */
interface Pending {
  readonly key: string
  readonly position: string
  readonly number: number
  readonly name: string
  readonly payload: unknown
  readonly trace: Uint8Array | undefined
  /** In ms of the system's clock. */
  readonly untilMs: number
  readonly signal: AbortSignal | undefined
  readonly resolve: (value: unknown) => void
  readonly reject: (error: Error) => void
  isSent: boolean
}

/** The way to the entities of a shard. */
interface Route {
  readonly shard: number
  claim: Claim | null
  /** Requests carry their place in a stream. One that is lost ends the stream, and all are sent again in order. */
  stream: number
  place: number
  /** In the order in which they were made. */
  readonly pending: Map<number, Pending>
  /** Runs while requests wait. */
  retry: Cancellable | null
}

const RETRY_MS = 50
const TELL_MS = 30_000
/** Longer than a region has followers wait. */
const FOLLOW_MS = 30_000
/** As many refs as a node remembers to have given a client. */
const MOST_FRONTS = 65_536

/** Sends requests to the nodes that run the entities, in order, until they are answered. */
export class Router {
  readonly #system: ActorSystem
  readonly #name: string
  readonly #routes = new Map<number, Route>()
  /** Requests made before the first shards exist. */
  readonly #homeless: Route = newRoute(-1)
  #map: ShardMap | null = null
  #lastNumber = 0
  /** The regions of other nodes. */
  regions: readonly Ref<Region>[] = []
  /** Actors that wait for the end of an entity, and what ends that. */
  readonly watchers: Map<Watcher, AbortController> = new Map()
  /** That of this node. */
  self: Ref<Region> | null = null

  /** For what entities save: it may have refs to entities. */
  readonly codec: DataCodec
  readonly traces: CarriedTraces
  readonly #fronts = new Map<string, ActorRef<never>>()
  readonly #makeFront: (key: string) => Actor<object>

  /** @param makeFront makes the actor that stands for an entity before clients */
  constructor(system: ActorSystem, name: string, makeFront: (key: string) => Actor<object>) {
    this.#system = system
    this.#name = name
    this.#makeFront = makeFront
    this.codec = codecFor(system)
    this.traces = new CarriedTraces(system)
  }

  ask(key: string, name: string, payload: unknown, options: AskOptions = {}): Promise<unknown> {
    return promiseAnswer(undefined, this.#system, name, (resolve, reject) => {
      const { timeoutMs = askTimeoutOf(this.#system), signal } = options
      const number = ++this.#lastNumber
      const untilMs = this.#system.clock.now() + timeoutMs
      const position = positionOf(key)
      const trace = this.traces.isOn ? this.traces.leaving(name, pathOf(this.#name, key)) : undefined
      const pending = { key, position, number, name, payload, trace, untilMs, signal, resolve, reject, isSent: false }
      const route = this.#routeOf(position)
      route.pending.set(number, pending)
      if (route.claim !== null && route.retry === null) this.#send(route, route.claim, pending)
      else this.#wait(route)
    })
  }

  /**
   * Waits until the entity has another answer to a message than the one that was seen last.
   *
   * @param name null to wait until the entity has no state
   * @returns null if there was none for a while
   */
  async next(
    key: string,
    name: string | null,
    payload: unknown,
    seen: Seen | null,
    limitMs: number = FOLLOW_MS,
    signal?: AbortSignal,
  ): Promise<Shown | null> {
    const { clock } = this.#system
    const untilMs = clock.now() + limitMs
    const position = positionOf(key)
    for (;;) {
      const timeoutMs = untilMs - clock.now()
      if (timeoutMs <= 0 || signal?.aborted === true) return null
      const { claim } = this.#routeOf(position)
      if (claim !== null) {
        const request = [claim.shard, claim.fence, key, name, payload, seen] as const
        try {
          return await claim.region.ask(
            '$follow',
            request,
            signal === undefined ? { timeoutMs } : { timeoutMs, signal },
          )
        } catch (thrown) {
          const error = thrown as AskError
          if (error.reason === 'timeout' || error.reason === 'aborted') return null
          if (isFinal(error)) throw this.#errorFor(key, String(name), error)
        }
      }
      this.#askForClaims()
      await new Promise<void>((resolve) => void this.#system.after(RETRY_MS, resolve))
    }
  }

  /** An actor of this node that passes messages on to an entity. Clients get it in place of a ref to the entity. */
  frontOf(key: string): ActorRef<never> {
    const front = this.#fronts.get(key) ?? (this.#system.spawn(this.#makeFront(key)) as unknown as ActorRef<never>)
    // Maps keep the order of insertion, so a front that is given again becomes the youngest.
    this.#fronts.delete(key)
    this.#fronts.set(key, front)
    const [oldest] = this.#fronts
    if (this.#fronts.size > MOST_FRONTS && oldest !== undefined) {
      this.#fronts.delete(oldest[0])
      void this.#system.stop(oldest[1])
    }
    return front
  }

  tell(key: string, name: string, payload: unknown): void {
    this.ask(key, name, payload, { timeoutMs: TELL_MS }).catch((error) => {
      if (!(error instanceof AskError && error.outcome === 'failed')) this.#system.log.warn('a message was lost', error)
    })
  }

  #routeOf(position: string): Route {
    const map = this.#map
    const shard = map?.ranges[map === null ? -1 : rangeAt(map, position)]?.shard
    if (shard === undefined) return this.#homeless
    let route = this.#routes.get(shard)
    if (route === undefined) {
      route = newRoute(shard)
      this.#routes.set(shard, route)
    }
    return route
  }

  #send(route: Route, { fence, region }: Claim, pending: Pending): void {
    const { key, number, name, payload, signal, isSent } = pending
    const timeoutMs = Math.max(0, pending.untilMs - this.#system.clock.now())
    const { stream } = route
    const answered = route.pending.keys().next().value ?? number
    const place = route.place++
    pending.isSent = true
    const { uid } = this.#system
    const request = [route.shard, fence, uid, stream, place, number, answered, isSent, key, name, payload] as const
    region
      .ask(
        '$request',
        pending.trace === undefined ? request : [...request, pending.trace],
        signal === undefined ? { timeoutMs } : { timeoutMs, signal },
      )
      .then(
        (value) => this.#end(pending, () => pending.resolve(value)),
        (error: AskError) => {
          if (isFinal(error)) this.#end(pending, () => pending.reject(this.#errorFor(pending.key, pending.name, error)))
          else if (route.stream === stream) this.#interrupt(route)
        },
      )
  }

  #end(pending: Pending, settle: () => void): void {
    // The map may have changed since it was sent.
    if (!this.#routeOf(pending.position).pending.delete(pending.number)) return
    settle()
  }

  /** The same as the error of an ask to an actor. */
  #errorFor(key: string, name: string, error: AskError): AskError {
    const { outcome, reason, target, messageName, message, cause } = error
    const prefix = `ask "${messageName}" to ${target}: `
    const detail = message.startsWith(prefix) ? message.slice(prefix.length) : message
    return new AskError(pathOf(this.#name, key), name, outcome, reason, detail, { cause })
  }

  // Changes

  adopt(map: ShardMap): void {
    this.#map = map
    const moved: Pending[] = []
    for (const route of [this.#homeless, ...this.#routes.values()])
      for (const pending of route.pending.values()) {
        if (this.#routeOf(pending.position) === route) continue
        route.pending.delete(pending.number)
        moved.push(pending)
      }
    const changed = new Set<Route>()
    for (const pending of moved.sort((a, b) => a.number - b.number)) {
      const route = this.#routeOf(pending.position)
      route.pending.set(pending.number, pending)
      changed.add(route)
    }
    for (const route of changed) this.#interrupt(route)
  }

  follow(claim: Claim): void {
    let route = this.#routes.get(claim.shard)
    if (route === undefined) {
      route = newRoute(claim.shard)
      this.#routes.set(claim.shard, route)
    }
    if (route.claim !== null && route.claim.fence >= claim.fence) return
    route.claim = claim
    this.#restart(route)
  }

  /** A request was lost or refused: those after it were refused too. */
  #interrupt(route: Route): void {
    route.stream++
    route.place = 0
    this.#wait(route)
  }

  #wait(route: Route): void {
    route.retry ??= this.#system.after(RETRY_MS, () => {
      route.retry = null
      const nowMs = this.#system.clock.now()
      for (const pending of route.pending.values())
        if (pending.untilMs <= nowMs || pending.signal?.aborted === true) this.#giveUp(route, pending)
      if (route.pending.size === 0) return
      this.#askForClaims()
      this.#restart(route)
    })
  }

  #askForClaims(): void {
    for (const region of this.regions) if (this.self !== null) region.tell('$claims', this.self)
  }

  #giveUp(route: Route, pending: Pending): void {
    route.pending.delete(pending.number)
    const reason = pending.signal?.aborted === true ? 'aborted' : 'timeout'
    const outcome = pending.isSent ? 'unknown' : 'not-sent'
    const why = 'no node could run the entity in time; its shard may lack a majority of its copies'
    pending.reject(new AskError(pathOf(this.#name, pending.key), pending.name, outcome, reason, why))
  }

  /** Sends all requests again. */
  #restart(route: Route): void {
    const { claim } = route
    if (claim === null) return this.#wait(route)
    route.retry?.cancel()
    route.retry = null
    route.stream++
    route.place = 0
    for (const pending of route.pending.values()) this.#send(route, claim, pending)
  }
}

function newRoute(shard: number): Route {
  return { shard, claim: null, stream: 0, place: 0, pending: new Map(), retry: null }
}

/** Whether the entity has answered, or nobody waits any more. Otherwise the request is sent again. */
function isFinal(error: AskError): boolean {
  const { reason, cause } = error
  if (reason === 'refused')
    return !(cause instanceof ReplyError ? cause.causeName === MOVED : (cause as Error).name === MOVED)
  return !REPEATED.has(reason)
}

/** Reasons that lie on the way to the node, or in its end. */
const REPEATED: ReadonlySet<string> = new Set([
  ...['not-found', 'stale-ref', 'stopping', 'stopped', 'mailbox-full', 'outbound-full', 'node-down', 'unreachable'],
  'link-lost',
])
