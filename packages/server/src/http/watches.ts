/** The subscriptions of HTTP clients, and the limits that keep one caller from harming the others. */

import { type ActorSystem, type Cancellable, type Extension, extension } from '@troupe/core'
import type { AdmittedRequest, Call } from '@troupe/core/internal/network'
import { networkOf } from '@troupe/core/internal/network'
import { internalsOf } from '@troupe/core/internal/operations'
import { type ExposedType, type Position, Subscription, type Update } from '@troupe/data/internal'
import { Problem } from './problems.ts'

/** The subscriptions of one caller to one entity, as over WebSockets. */
const MAX_OF_CALLER = 256
/** A subscription counts as so much memory, besides its payload and its unsent events. */
const WATCH_BYTES = 4_096

/** A request that follows an entity. */
export interface Watched {
  readonly request: AdmittedRequest
  readonly type: ExposedType
  /** The message as the rules see it. */
  readonly call: Required<Pick<Call, 'key' | 'name' | 'payload'>>
  readonly position: Position
  readonly payloadBytes: number
}

type Waiting = Pick<Watched, 'request' | 'type' | 'call'>

export const openWatches: Extension<OpenWatches> = extension('HTTP subscriptions', (system) => new OpenWatches(system))

/** All subscriptions of a node. All its handlers share them, because a module that is reloaded makes a new handler. */
export class OpenWatches {
  readonly system: ActorSystem
  readonly #maxBytes: number
  /** By the id of the caller. */
  readonly #callers = new Map<string, { readonly watches: Set<Watch>; bytes: number }>()
  /** By caller and entity. */
  readonly #counts = new Map<string, number>()
  readonly #stopListeners = new Set<() => void>()
  #bytes = 0
  #isStopping = false

  constructor(system: ActorSystem) {
    const { stopPhases } = internalsOf(system)
    const { requests } = networkOf(system).clients
    this.system = system
    this.#maxBytes = requests!.settings.clientMemoryBytes
    requests!.listeners.add(() => {
      for (const watch of this.#all()) if (watch.request.isRevoked) watch.failed(revoked())
    })
    // The clients reconnect to another node.
    stopPhases.addOwn('requests', 'event streams', () => {
      this.#isStopping = true
      for (const watch of this.#all()) watch.end()
      for (const listener of this.#stopListeners) listener()
    })
  }

  /** Runs work that waits without a subscription. @param end is called if the node stops meanwhile, or is stopping */
  async endingAtStop<T>(end: () => void, work: () => Promise<T>): Promise<T> {
    if (this.#isStopping) end()
    this.#stopListeners.add(end)
    try {
      return await work()
    } finally {
      this.#stopListeners.delete(end)
    }
  }

  /** Like `endingAtStop`, and counts against the limit of subscriptions. */
  async wait<T>(waiting: Waiting, end: () => void, work: () => Promise<T>): Promise<T> {
    const pair = this.#enter(waiting)
    return this.endingAtStop(end, work).finally(() => this.#leave(pair))
  }

  /** @throws {Problem} */
  add(watched: Watched): Watch {
    const { request } = watched
    if (this.#isStopping) throw new Problem('UNAVAILABLE', 'this node is stopping; retry')
    if (request.isRevoked) throw revoked()
    const { id } = request.caller
    const watch = new Watch(this, watched, this.#enter(watched))
    const account = this.#callers.getOrInsert(id, { watches: new Set(), bytes: 0 })
    account.watches.add(watch)
    this.count(watch, WATCH_BYTES + watched.payloadBytes)
    return watch
  }

  /** Adds to the memory of a subscription. Above `clientMemoryBytes`, the caller with the most loses its subscriptions. */
  count(watch: Watch, bytes: number): void {
    if (watch.isOver) return
    watch.bytes += bytes
    this.#callers.get(watch.request.caller.id)!.bytes += bytes
    this.#bytes += bytes
    while (this.#bytes > this.#maxBytes) {
      const largest = [...this.#callers.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a))
      for (const one of largest.watches) one.end()
    }
  }

  remove(watch: Watch): void {
    const { id } = watch.request.caller
    const account = this.#callers.get(id)!
    account.watches.delete(watch)
    account.bytes -= watch.bytes
    this.#bytes -= watch.bytes
    if (account.watches.size === 0) this.#callers.delete(id)
    this.#leave(watch.pair)
  }

  /** Counts an open request. @returns the argument of `#leave` @throws {Problem} */
  #enter({ request, type, call }: Waiting): string {
    const pair = JSON.stringify([request.caller.id, type.id, call.key])
    const count = this.#counts.get(pair) ?? 0
    if (count === MAX_OF_CALLER)
      throw new Problem(
        'TOO_MANY_STREAMS',
        `this caller has ${count} open requests to this entity, run or queue; close some`,
      )
    this.#counts.set(pair, count + 1)
    return pair
  }

  #leave(pair: string): void {
    const count = this.#counts.get(pair)! - 1
    if (count === 0) this.#counts.delete(pair)
    else this.#counts.set(pair, count)
  }

  #all(): Watch[] {
    return [...this.#callers.values()].flatMap(({ watches }) => [...watches])
  }
}

function revoked(): Problem {
  return new Problem('UNAUTHENTICATED', 'the session was revoked; sign in again')
}

/**
 * One subscription. Its response pulls the updates, so a slow reader holds one of them, and is in no feed meanwhile. It ends
 * without an error whenever its client only has to reconnect.
 */
export class Watch extends Subscription {
  readonly request: AdmittedRequest
  readonly pair: string
  /** Only `OpenWatches` sets it. */
  bytes = 0
  readonly #owner: OpenWatches
  readonly #watched: Watched
  readonly #expiry: Cancellable | null
  #position: Position
  /** The shares of polls that the rate limit has not counted yet. */
  #polls = 0
  /** Resolves the wait in progress. */
  #wake: ((value: unknown) => void) | null = null
  #failure: { readonly error: unknown } | null = null

  constructor(owner: OpenWatches, watched: Watched, pair: string) {
    const { request, type, position } = watched
    const feeds = type.feeds!
    super(feeds, position.key, feeds.rosters.nextId(), request.caller)
    this.request = request
    this.pair = pair
    this.#owner = owner
    this.#watched = watched
    this.#position = position
    const { leftMs } = request
    this.#expiry = leftMs === Infinity ? null : owner.system.after(Math.max(0, leftMs), () => this.end())
  }

  /** Waits for an answer that the caller may see. @returns null when the subscription has ended. Rejects if it has failed */
  async next(): Promise<Update | null> {
    const { request, type, call } = this.#watched
    for (;;) {
      await this.#pace()
      const update = await this.#wait<Update>(() => this.continueFrom(this.#position))
      if (update?.shown === null) continue
      if (update !== null) await request.recheck(type.id, call)
      if (this.#failure !== null) throw this.#failure.error
      return this.isOver ? null : update
    }
  }

  /** Waits until a text is sent, or the subscription has ended. The text counts as memory meanwhile. */
  async sending(text: string, write: (text: string) => Promise<void>): Promise<void> {
    this.#owner.count(this, text.length)
    await this.#wait((done) => void write(text).then(done))
    this.#owner.count(this, -text.length)
  }

  /** The rate limit counts the share of each poll, so a client cannot occupy an entity with streams of its history. */
  async #pace(): Promise<void> {
    if (this.#polls < 1) return
    this.#polls--
    const delayMs = this.request.pace()
    if (delayMs > 0) await this.#wait((done) => void this.#owner.system.after(delayMs, done))
  }

  /** @returns null when the subscription ends first */
  #wait<T>(start: (done: () => void) => void): Promise<T | null> {
    return new Promise((resolve) => {
      if (this.isOver) return resolve(null)
      this.#wake = resolve as (value: unknown) => void
      start(() => resolve(null))
    })
  }

  updated(update: Update, share: number): void {
    this.#position = update.position
    this.#polls += share
    this.#wake?.(update)
  }

  failed(error: unknown): void {
    if (this.isOver) return
    this.#failure = { error }
    this.end()
  }

  override end(): void {
    if (this.isOver) return
    super.end()
    this.#expiry?.cancel()
    this.#owner.remove(this)
    this.#wake?.(null)
  }
}
