import {
  type Actor,
  AskError,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  type Forwarded,
  InvalidOptionError,
  is,
  type Protocol,
  type Ref,
  relayed,
} from '@troupe/core'
import { warnLimited } from '@troupe/core/internal'
import { answerLater, refuse } from '../relay.ts'
import { CacheEntries } from './cache-entries.ts'
import { type CacheOptions, checkCacheOptions, type Loader } from './cache-options.ts'
import {
  Cache,
  type CacheCause,
  type CacheCounts,
  type CacheStats,
  type CacheWrite,
  noCounts,
} from './cache-protocol.ts'
import { type Cached, Loaded, type StoreFor } from './cached.ts'
import {
  type Borrowing,
  type Fetched,
  type Lease,
  type Lender,
  Lending,
  type LendingTimer,
  type Question,
} from './distributed/lending.ts'
import { canLoad, Finder, strategiesOf } from './loading/finder.ts'
import { Flight } from './loading/flight.ts'
import type { LoadCall, LoadTimer } from './loading/loads.ts'
import { WriteThrough } from './patterns/write-strategy.ts'
import { Saves, type SaveTimer } from './saves.ts'

/**
 * Creates a cache. It answers from a store and loads missing values: a hundred concurrent gets of one key share one
 * load. Strategies decide how old a value may be (`reads`) and when a write is saved (`writes`). If the store fails,
 * reads go to the loader.
 *
 * @param store the store of this actor, or a function that makes one. A restart keeps the same store, unless it is a
 *   function.
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function cache<V>(store: StoreFor<V> | (() => StoreFor<V>), options?: CacheOptions<V>): Actor<Cache<V>>
export function cache(
  store: StoreFor<unknown> | (() => StoreFor<unknown>),
  options: CacheOptions<unknown> = {},
): Actor<Cache<unknown>> {
  // A class is a function too. Rejected here, it does not fail at its first use.
  const makesStores = typeof store === 'function' && typeof store.prototype?.get !== 'function'
  const wrong = makesStores ? null : is.objectWith('a store, such as new MemoryStore()', 'get', 'set')(store)
  if (wrong !== null) throw new InvalidOptionError('cache', 'store', wrong, store)
  checkCacheOptions(options)
  const token: Protocol<CacheMessages> = { id: Cache.id }
  return actor(token, (ctx) => new CacheActor(ctx, typeof store === 'function' ? store() : store, options), {
    supervise: alwaysResume,
  })
}

/** The protocol of a cache, and the messages that it sends to itself. */
export interface CacheMessages extends Cache<unknown>, Lender, LoadTimer, SaveTimer, LendingTimer {}

/** Longer than the longest load. */
const LENT_LOAD_TIMEOUT_MS = 60_000

/** The actor of every cache. It combines the store, the loads, the saves and the leases of other users. */
export class CacheActor {
  readonly #ctx: Context<CacheMessages>
  readonly #entries: CacheEntries
  readonly #finder: Finder
  /** Null without a `save`. */
  readonly #saves: Saves | null
  /** Whether writes are acknowledged before they are saved. */
  readonly #isBehind: boolean
  readonly #lending: Lending
  readonly #loader: Loader
  readonly #counts: CacheCounts = noCounts()
  /** Users that asked recently and can load, the latest last. */
  readonly #askers = new Map<string, { readonly ref: Ref<Borrowing>; readonly untilMs: number }>()

  constructor(ctx: Context<CacheMessages>, store: StoreFor<unknown>, options: CacheOptions<unknown>) {
    const { save, saveTimeoutMs = 10_000, writes = new WriteThrough(), onEvent } = options
    const count = (cause: CacheCause, key: string, times: number): void => {
      this.#counts[cause] += times
      if (onEvent === undefined) return
      // An error of the listener must not fail a get or a set.
      const failed = (error: unknown): void => warnLimited(ctx, 'the onEvent callback failed', error)
      try {
        for (let i = 0; i < times; i++) {
          const heard: unknown = onEvent(cause, key)
          if (heard instanceof Promise) heard.catch(failed)
        }
      } catch (error) {
        failed(error)
      }
    }
    this.#ctx = ctx
    this.#loader = options
    this.#lending = new Lending(ctx, options.lendMs ?? 0)
    this.#entries = new CacheEntries(ctx, store, options, strategiesOf(options), count)
    this.#finder = new Finder(ctx, this.#entries, options, count)
    this.#isBehind = save !== undefined && writes.acknowledges === 'taken'

    const source = {
      save: async (key: string, { value }: Cached, signal: AbortSignal) => save!(key, value, signal),
      saved: (key: string, cached: Cached) => {
        count('saves', key, 1)
        if (!this.#isBehind) return this.#replace(key, writes.keeps ? cached : null)
      },
      savedLate: (key: string) => {
        // It may have replaced the value that was loaded since.
        if (!this.#isBehind) void this.#replace(key, null)
      },
      failed: (key: string, error: unknown) => {
        count('saveFailures', key, 1)
        if (this.#isBehind) warnLimited(ctx, `"${key}" is not saved yet`, error, 'unsaved')
        // The value in the source is unknown now.
        else void this.#replace(key, null)
      },
    }
    this.#saves = save === undefined ? null : new Saves(ctx, writes, source, saveTimeoutMs)
  }

  get(key: string): unknown {
    if (typeof key !== 'string') return this.#refuse('get', 'a key', key)
    const found = this.#unsaved(key) ?? this.#finder.find(key)
    if (found instanceof Flight) return this.#answer([found], ([cached]) => cached!.value)
    this.#finder.launch()
    return found.value
  }

  getMany(keys: readonly string[]): readonly unknown[] | Deferred<readonly unknown[]> | Forwarded {
    if (!areKeys(keys)) return this.#refuse('getMany', 'an array of keys', keys)
    return this.#answer(this.#findAll(keys, this.#loader), (all) => all.map(({ value }) => value))
  }

  set(write: CacheWrite<unknown>): void | Deferred<void> | Forwarded {
    if (typeof write?.key !== 'string') return this.#refuse('set', '{ key, value }', write)
    const { key, value } = write
    let cached: Cached
    let writer: Deferred<void> | null
    try {
      cached = this.#entries.entry(value, write, this.#entries.stamp())
      if (this.#saves === null) return this.#done(this.#replace(key, cached))
      writer = this.#isBehind ? null : this.#ctx.reply<void>()
      this.#saves.write(key, cached, writer)
    } catch (error) {
      if (this.#ctx.remainingMs === null) warnLimited(this.#ctx, 'a write sent with tell was rejected', error)
      return this.#ctx.replyError(error)
    }
    return writer ?? this.#done(this.#replace(key, cached))
  }

  delete(key: string): void | Deferred<void> | Forwarded {
    if (typeof key !== 'string') return this.#refuse('delete', 'a key', key)
    return this.#done(this.#replace(key, null))
  }

  invalidate(tags: readonly string[]): void | Deferred<void> | Forwarded {
    if (!Array.isArray(tags)) return this.#refuse('invalidate', 'an array of tags', tags)
    this.#finder.invalidate(tags)
    // Users do not know the tags of the values that they hold.
    return this.#done(this.#recalled(null))
  }

  clear(): void | Deferred<void> {
    this.#finder.forgetAll()
    return this.#done(this.#recalled(null, this.#entries.clear()))
  }

  flush(): void | Deferred<void> {
    if (this.#saves !== null) return answerLater(this.#ctx, this.#saves.flush())
  }

  stats(): CacheStats | Deferred<CacheStats> {
    const { store } = this.#entries
    const unsaved = this.#saves?.pending ?? 0
    const report = (entries: number): CacheStats => ({ store: store.name, entries, unsaved, ...this.#counts })
    const size = this.#entries.size()
    return size instanceof Promise ? answerLater(this.#ctx, size.then(report)) : report(size)
  }

  $fetch(question: Question): Fetched | null | Deferred<Fetched | null> | Forwarded {
    const { keys, fresh, by, loads, patienceMs, isAlone = false } = question
    if (!isAlone) this.#entries.dropEarlier()
    for (const key of fresh) {
      this.#finder.forget(key)
      void this.#entries.delete(key)
    }
    const askedAtMs = this.#entries.stamp()
    // Without a loader of its own, the cache lets the first user that asks load for all.
    const loader = canLoad(this.#loader) || !loads ? this.#loader : { loadMany: this.#loaderOf(by, 2 * patienceMs) }
    const lent = (all: readonly Cached[]): Fetched | null => {
      const now = this.#entries.now()
      const found = all.map(({ value, storedAtMs, freshUntilMs }) => ({ value, storedAtMs, ttlMs: freshUntilMs - now }))
      return { found, askedAtMs, lease: this.#lending.lend(by, keys) }
    }
    const answer = this.#answer(this.#findAll(keys, loader), lent, loader)
    // The first answer counts, so this has no effect on an earlier one.
    if (answer !== null && 'resolve' in answer) this.#ctx.after(patienceMs, '$lapsed', () => answer.resolve(null))
    return answer
  }

  $lease(borrower: Ref<Borrowing>): Lease {
    return this.#lending.lend(borrower, [])
  }

  $lapsed(done: () => void): void {
    done()
  }

  $check(call: LoadCall): void {
    this.#finder.check(call)
  }

  $save(key: string): void {
    this.#saves!.due(key)
  }

  $overdue(giveUp: () => void): void {
    giveUp()
  }

  /** Lets the first user that asked load the values. If that one stops, another waiting user does it. */
  #loaderOf(first: Ref<Borrowing>, waitsMs: number): NonNullable<Loader['loadMany']> {
    const now = this.#ctx.clock.now()
    const askers = this.#askers
    askers.delete(first.id)
    askers.set(first.id, { ref: first, untilMs: now + waitsMs })
    for (const [id, { untilMs }] of askers) {
      if (untilMs > now) break
      askers.delete(id)
    }
    return async (keys) => {
      // An ask in a handler inherits the deadline of the message. This one serves all users.
      await null
      const tried = new Set<string>()
      for (let ref = first; ; ) {
        tried.add(ref.id)
        try {
          const lent = await ref.ask('$load', keys, { timeoutMs: LENT_LOAD_TIMEOUT_MS })
          return new Map([...lent].map(([key, { value, ...options }]) => [key, new Loaded(value, options)]))
        } catch (error) {
          const next = [...askers.values()].find((asker) => !tried.has(asker.ref.id))
          if (!(error instanceof AskError) || error.outcome === 'failed' || next === undefined) throw error
          ref = next.ref
        }
      }
    }
  }

  #findAll(keys: readonly string[], loader: Loader): (Cached | Flight)[] {
    const found = new Map<string, Cached | Flight | null>(keys.map((key) => [key, this.#unsaved(key)]))
    const others = [...found.keys()].filter((key) => found.get(key) === null)
    this.#finder.findAll(others, loader).forEach((each, i) => void found.set(others[i]!, each))
    return keys.map((key) => found.get(key)!)
  }

  /** Rejects a malformed message. An exception would restart the cache for all users. */
  #refuse(name: string, expected: string, payload: unknown): Forwarded {
    return refuse(this.#ctx, name, new InvalidOptionError('cache', name, expected, payload))
  }

  #answer<R>(
    found: (Cached | Flight)[],
    shape: (found: readonly Cached[]) => R,
    loader: Loader = this.#loader,
  ): R | Deferred<R> | Forwarded {
    const { remainingMs, clock } = this.#ctx
    // A get without a caller, a tell, loads the key for later.
    const untilMs = remainingMs === null ? Number.POSITIVE_INFINITY : clock.now() + remainingMs
    const gathering = new Gathering(found, untilMs)
    this.#finder.launch(loader)
    return gathering.answer(this.#ctx, shape)
  }

  /**
   * The last write of a key that is not saved yet. The store may have evicted it, and the source has an older value.
   */
  #unsaved(key: string): Cached | null {
    const written = this.#isBehind ? this.#saves!.latest(key) : null
    if (written !== null) this.#counts.hits++
    return written
  }

  /** Replaces the value of a key, or deletes it. */
  #replace(key: string, cached: Cached | null): void | Promise<void> {
    this.#finder.forget(key)
    return this.#recalled(key, cached === null ? this.#entries.delete(key) : this.#entries.put(key, cached))
  }

  /** Waits until no user holds an older value of the key, or of any key. */
  #recalled(key: string | null, stored?: void | Promise<void>): void | Promise<void> {
    const recalled = this.#lending.recall(key)
    return recalled === null ? stored : Promise.all([stored, recalled]).then(() => {})
  }

  #done(work: void | Promise<void>): void | Deferred<void> {
    if (work instanceof Promise) return answerLater(this.#ctx, work)
  }
}

export function areKeys(value: unknown): boolean {
  return Array.isArray(value) && value.every((key) => typeof key === 'string')
}

/** The values of keys that were requested together, in their order. If one fails, all fail. */
class Gathering {
  readonly #found: (Cached | Flight)[]
  #missing = 0
  #failure: { readonly error: unknown } | null = null
  #whenDone: (() => void) | null = null

  /** @param untilMs the deadline of the caller, by the clock of the actor */
  constructor(found: readonly (Cached | Flight)[], untilMs: number) {
    this.#found = [...found]
    found.forEach((each, i) => {
      if (!(each instanceof Flight)) return
      this.#missing++
      const arrived = (cached: Cached): void => {
        this.#found[i] = cached
        if (--this.#missing === 0) this.#whenDone?.()
      }
      each.join({ found: arrived, failed: (error) => this.#fail(error) }, untilMs)
    })
  }

  /** Answers the present message of `ctx`: at once if no value is pending. */
  answer<R>(ctx: Context<unknown>, shape: (found: readonly Cached[]) => R): R | Deferred<R> | Forwarded {
    if (this.#failure !== null) return ctx.replyError(this.#failure.error)
    if (this.#missing === 0) return shape(this.#found as Cached[])
    const reply = ctx.reply<R>()
    this.#whenDone = () => {
      if (this.#failure === null) reply.resolve(shape(this.#found as Cached[]))
      else reply.reject(this.#failure.error)
    }
    return reply
  }

  #fail(error: unknown): void {
    if (this.#failure !== null) return
    this.#failure = { error: relayed(error) }
    this.#whenDone?.()
  }
}
