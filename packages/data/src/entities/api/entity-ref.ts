import type { AskError, AskOptions, Caller, MessageName, OfferOptions, Payload, Reply } from '@troupe/core'
import {
  type ActorRef,
  abortSignalOf,
  ClusterRef,
  callerIn,
  handOn,
  type Origin,
  type PendingAsk,
  SystemStoppedError,
  type Watcher,
  wrongId,
} from '@troupe/core/internal/kernel'
import { keyFor } from '../../engine/undo-ids.ts'
import { HELD_MS } from '../../local/local-data.ts'
import { pause } from '../../time/sleep.ts'
import { pathOf } from '../format/region-protocol.ts'
import { positionOf } from '../format/row-keys.ts'
import { copyOf } from '../format/values.ts'
import {
  type EntityAskOptions,
  type FollowedRef,
  Live,
  type Source,
  type StreamName,
  type StreamRow,
  wrongOption,
} from '../live/live.ts'
import { LocalSubscription } from '../live/subscription.ts'
import type { Carried } from '../routing/pending.ts'
import { HandlerRun } from './derived-ids.ts'
import type { EntityTypes, JoinedType } from './types.ts'

/** The first asks wait longer, as with a keyspace, because the other nodes may still be starting. */
const FIRST: AskOptions = { timeoutMs: 60_000 }
const HELD: AskOptions = { timeoutMs: HELD_MS }
const DEFAULTS: AskOptions = {}
/** The attempts of a report outlast a failover of the entity. */
const REPORT_ATTEMPTS = 8
const REPORT_PAUSE_MS = 500
const REPORT: AskOptions = { timeoutMs: 1_000 }

/** @internal */
export interface Requested {
  readonly id?: string | undefined
  readonly fingerprint?: string | undefined
  readonly caller?: Caller | null
  readonly timeoutMs?: number | undefined
}

/**
 * Reaches one entity, wherever it runs. Balancers, caches and `ctx.ask` accept it like an actor ref. It identifies the entity, not
 * a node, so it can be sent to other nodes and clients, and stored in the state of entities.
 *
 * `ctx.watch` reports when the entity is forgotten, and immediately (`not-found`) if it has no saved state.
 */
export class EntityRef<P> extends ClusterRef<P> implements FollowedRef<P> {
  /** The `name` of its entity type. */
  readonly type: string
  readonly key: string
  readonly #types: EntityTypes
  readonly #sender: Sender | null

  /** @param sender the entity whose `ctx.entity` has made this ref */
  constructor(types: EntityTypes, type: string, key: string, sender: Sender | null = null) {
    super()
    this.#sender = sender
    this.#types = types
    this.type = type
    this.key = key
  }

  get path(): string {
    return pathOf(this.type, this.key)
  }

  /** @internal */
  get owner(): object {
    return this.#types.system
  }

  get family(): string {
    return `entities/${this.type}`
  }

  get unawaited(): ActorRef<never>['unawaited'] {
    return this.#types.carrier.unawaited
  }

  /** Undefined if this node has not joined the type. */
  get #joined(): JoinedType | undefined {
    return this.#types.joined.get(this.type)
  }

  /**
   * Sends a message and waits for the answer. The message is resent if the entity moves, and is handled once.
   *
   * @returns rejects with {@link AskError}, or with `UnknownOptionError`
   */
  ask<K extends MessageName<P>>(
    name: K,
    ...[payload, options]: [...payload: Payload<P, K>, options?: EntityAskOptions]
  ): Promise<Reply<P, K>> {
    const all = options as EntityAskOptions | undefined
    const wrong = wrongOption(all)
    if (wrong !== null) return Promise.reject(wrong)
    const copy = copyOf(payload)
    const send = (id: string | undefined, onRead?: () => void): Promise<Reply<P, K>> =>
      this.#types.carrier.ask(this, name, this.waitOptionsOf(all), (ask) =>
        this.carry(name, copy, ask.actFor(callerIn(all)), { id, onRead }),
      )
    if (all?.id !== undefined) return send(all.id)
    const answer = this.withDerivedId(name, (id) => send(id, this.#sender?.onRead))
    this.#sender?.countAsk(this, name, answer)
    return answer
  }

  /** Sends an ask without an id. It gets one if an entity's handler makes it. @internal */
  withDerivedId<T>(name: string, send: (id: string | undefined) => Promise<T>): Promise<T> {
    const isOfUser = this.#joined?.region.type.runsUsersHandlers === true
    return isOfUser ? HandlerRun.ask(this, name, send) : send(undefined)
  }

  /** @internal */
  async reportThrow(ids: readonly string[]): Promise<void> {
    const { key } = this
    const { router } = this.#joined!
    for (let attempt = 0; attempt < REPORT_ATTEMPTS && !router.isStopped; attempt++) {
      const claim = router.claimAt(positionOf(key))
      const report = claim && { shard: claim.shard, fence: claim.fence, key, ids }
      const isDone = await claim?.region.ask('$threw', report!, REPORT).catch(() => false)
      if (isDone === true) return
      router.askForClaims()
      await pause(router.system, REPORT_PAUSE_MS)
    }
  }

  /** Asks for an HTTP request, whose id must not return with another fingerprint. The payload is not copied. @internal */
  askRequested(
    name: string,
    payload: unknown,
    { id, fingerprint, caller = null, timeoutMs }: Requested,
  ): Promise<unknown> {
    const waiting = this.waitOptionsOf(timeoutMs === undefined ? undefined : { timeoutMs })
    return this.#types.carrier.ask(this, name, waiting, (ask) =>
      this.carry(name, payload, ask.actFor(caller), { id, fingerprint }),
    )
  }

  /** The options of an ask without `id`. @internal */
  waitOptionsOf(options: EntityAskOptions | undefined): AskOptions {
    const defaults = this.#defaultOptions
    if (options === undefined) return defaults
    return { timeoutMs: options.timeoutMs ?? defaults.timeoutMs, signal: options.signal } as AskOptions
  }

  get #defaultOptions(): AskOptions {
    if (this.#types.isHeld) return HELD
    return this.#joined?.router.isStarting === true ? FIRST : DEFAULTS
  }

  /** Sends an ask that has already started. @internal */
  carry(name: string, payload: unknown, ask: PendingAsk, carried?: Carried): void {
    const router = this.#joined?.router
    const wrong = wrongId(carried?.id)
    if (wrong !== null) ask.reject('not-sent', 'not-serializable', wrong.message, { cause: wrong })
    else if (router === undefined) ask.reject('not-sent', 'not-found', this.#notJoined)
    else router.ask(this, name, payload, ask, carried?.id ? { ...carried, id: keyFor(carried.id) } : carried)
  }

  get #notJoined(): string {
    return `this node has not joined the entity type "${this.type}": call entities(...) for it on every node`
  }

  /** Sends a message. It has no deadline, is resent if the entity moves, and is handled once. @returns true */
  tell<K extends MessageName<P>>(name: K, ...rest: Payload<P, K>): boolean {
    this.#sender?.countSent(null)
    this.#tell(name, rest[0], null)
    return true
  }

  #tell(name: string, payload: unknown, caller: Caller | null): void {
    const router = this.#joined?.router
    if (router !== undefined) router.tell(this, name, payload, caller)
    else this.#types.carrier.deadLetter({ reason: 'not-found', target: this.path, message: name, payload })
  }

  /** Sends a message, and waits until it is handled. @returns rejects with {@link AskError} */
  async offer<K extends MessageName<P>>(
    name: K,
    ...[payload, options]: [...payload: Payload<P, K>, options?: OfferOptions]
  ): Promise<void> {
    await this.ask(name, ...([payload, options] as never))
  }

  follow<K extends MessageName<P>>(name: K, ...payload: Payload<P, K>): Live<Reply<P, K>> {
    return this.#live(name, copyOf(payload[0]), false)
  }

  stream<K extends StreamName<P>>(name: K, after = 0): Live<StreamRow<P, K>> {
    return this.#live(name, after, true)
  }

  #live<T>(name: string, payload: unknown, isStream: boolean): Live<T> {
    const { key } = this
    const source: Source<unknown> = (next, signal) =>
      new Promise((_, reject) => {
        const feeds = this.#joined?.feeds
        if (feeds === undefined) throw new Error(this.#notJoined)
        const position = feeds.positionOf({ key, name, payload, isStream, cursor: null })
        const subscription = new LocalSubscription(feeds, key, next, reject)
        signal.addEventListener('abort', () => subscription.end())
        subscription.continueFrom(position)
      })
    return new Live(this.#types.system, source as Source<T>)
  }

  deliver(name: string, payload: unknown, origin: Origin | null): void {
    const timeoutMs = origin?.remainingMs() ?? null
    const caller = origin?.caller ?? null
    if (origin === null || timeoutMs === null) {
      this.#tell(name, payload, caller)
      return
    }
    const copy = copyOf(payload)
    const signal = abortSignalOf(origin)
    this.#types.carrier
      .ask(
        this,
        name,
        { timeoutMs, ...(signal && { signal }) },
        (ask) => this.carry(name, copy, ask.actFor(caller)),
        false,
      )
      .then(
        (answer) => origin.settle(answer),
        (error: AskError) => handOn(origin, error, error.cause as Error | undefined),
      )
  }

  addWatcher(watcher: Watcher): void {
    const polls = this.#joined?.polls
    if (polls === undefined) watcher.terminated('not-found')
    else void polls.watch(this.key, watcher)
  }

  removeWatcher(watcher: Watcher): void {
    this.#joined?.polls.unwatch(watcher)
  }

  /** A node that is stopping, or lacks the type, cannot forward asks. */
  protected front(): ActorRef<never> | null {
    try {
      return this.#joined?.fronts.of(this.key) ?? null
    } catch (error) {
      if (error instanceof SystemStoppedError) return null
      throw error
    }
  }

  protected get localUid(): string {
    return this.#types.system.uid
  }
}

/** Counts the messages that would take effect again if their handler ran again. */
interface Sender {
  readonly onRead: (() => void) | undefined
  countSent(answer: null): void
  countAsk(target: object, name: string, answer: Promise<unknown>): void
}
