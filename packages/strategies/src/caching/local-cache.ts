import type { Context, Deferred, Forwarded } from '@troupe/core'
import { captureContext, currentAsk, encodesAnswer } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import { answerLater } from '../relay.ts'
import { CacheEntries } from './cache-entries.ts'
import { type CacheOptions, type Loader, versionOf } from './cache-options.ts'
import {
  type CacheCause,
  type CacheCounts,
  type CacheStats,
  type CacheTimer,
  type CacheWrite,
  noCounts,
} from './cache-protocol.ts'
import { type Cached, NOT_KEPT, type StoreFor } from './cached.ts'
import type { Invalidation } from './distributed/messages.ts'
import { Lending } from './distributed/owner/lending.ts'
import { type Poll, Polls } from './distributed/owner/polls.ts'
import { CacheStoreError } from './errors.ts'
import { Finder, strategiesOf } from './loading/finder.ts'
import { Flight, type Get } from './loading/flight.ts'
import { Gathering, LoneGet } from './loading/gathering.ts'
import { LOAD_TIMEOUT_MS } from './loading/load-queue.ts'
import type { LoadTimer } from './loading/loads.ts'
import { type WriteStrategy, WriteThrough } from './patterns/write-strategy.ts'
import { type SaveFirst, Saves, unknownOutcome } from './saving/saves.ts'
import { Source } from './saving/source.ts'
import { versioned } from './stores/versioned.ts'

/** The values of one actor. It combines the store, the loads, the saves and the leases of readers, and answers the present message. */
export class LocalCache {
  readonly entries: CacheEntries
  readonly finder: Finder
  readonly lending: Lending
  readonly polls: Polls
  readonly loader: Loader
  /** Null without a `save`. */
  readonly saves: Saves | null
  /** When a write is acknowledged. Null without a `save`. */
  readonly writes: WriteStrategy['acknowledges'] | null
  readonly loadTimeoutMs: number
  readonly version: string | undefined
  readonly #ctx: Context<LoadTimer & CacheTimer>
  readonly #counts: CacheCounts = noCounts()
  /** The writes of readers with another `version`. They are saved, but answer no get. */
  readonly #foreign = new WeakSet<Cached>()
  readonly #storing = new WeakMap<Cached, Promise<void>>()

  constructor(ctx: Context<LoadTimer & CacheTimer>, store: StoreFor<unknown>, options: CacheOptions<unknown> & Loader) {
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
    this.polls = new Polls(ctx)
    this.loader = options
    this.loadTimeoutMs = options.loadTimeoutMs ?? LOAD_TIMEOUT_MS
    this.lending = new Lending(ctx, options.lendMs ?? 0)
    this.version = versionOf(options)
    const ownStore = this.version === undefined ? store : versioned(store, this.version)
    this.entries = new CacheEntries(ctx, ownStore, options, strategiesOf(options), count)
    this.finder = new Finder(ctx, this.entries, options, count, (flights) => this.#whenForeignSaved(flights))
    this.writes = save === undefined ? null : writes.acknowledges
    const source = new Source(
      ctx,
      { ...options, writes },
      { entries: this.entries, storing: this.#storing, count, replace: (key, cached) => this.#replace(key, cached) },
    )
    this.saves = save === undefined ? null : new Saves(ctx, writes, source, saveTimeoutMs)
  }

  get(key: string): unknown {
    const copy = this.#copyForAsker()
    const found = this.#hitUnsaved(key) ?? this.finder.find(key)
    if (found instanceof Flight) return this.#answerMiss(found, copy)
    this.finder.launch()
    return copy(found.value)
  }

  #answerMiss(flight: Flight, copy: (value: unknown) => unknown): unknown {
    if (flight.isOver) return this.#answer([flight], (all) => copy(all[0]!.value), this.loader)
    const get = this.#currentGet(false)
    const reply = this.#ctx.reply()
    flight.join(new LoneGet(get, reply, copy), get.untilMs)
    this.finder.launch()
    return reply
  }

  getValues(keys: readonly string[]): readonly unknown[] | Deferred<readonly unknown[]> | Forwarded {
    const copy = this.#copyForAsker()
    return this.getMany(keys, (all) => all.map(({ value }) => copy(value)))
  }

  /** An asker on another node gets its copy by the encoding. */
  #copyForAsker(): (value: unknown) => unknown {
    return encodesAnswer(this.#ctx) ? same : this.entries.copy
  }

  /** @param shape makes the answer from the entries */
  getMany<R>(
    keys: readonly string[],
    shape: (found: readonly Cached[]) => R,
    loader: Loader = this.loader,
    poll?: Poll,
  ): R | Deferred<R> | Forwarded {
    const continued = poll && this.polls.continued(poll)
    if (continued?.prolong(this.#ctx.clock.now() + (this.#ctx.remainingMs ?? 0)))
      return continued.answer(this.#ctx, shape)
    const known = (key: string): Cached | null => this.#hitUnsaved(key) ?? (poll ? this.polls.earlier(key, poll) : null)
    const found = new Map<string, Cached | Flight | null>(keys.map((key) => [key, known(key)]))
    const others = [...found.keys()].filter((key) => found.get(key) === null)
    this.finder.findAll(others, loader).forEach((each, i) => void found.set(others[i]!, each))
    return this.#answer(
      keys.map((key) => found.get(key)!),
      shape,
      loader,
      poll,
    )
  }

  /**
   * @param answer acknowledges the write
   * @param saveFirst applies to write-behind
   * @param isForeign whether the value has another `version`
   */
  set<R>(
    write: CacheWrite<unknown>,
    answer: R,
    saveFirst: SaveFirst | null = null,
    isForeign = false,
  ): R | Deferred<R> | Forwarded {
    const { key, value } = write
    let done: void | Promise<void>
    try {
      const cached = this.entries.entry(value, isForeign ? NOT_KEPT : write, this.entries.stamp())
      if (isForeign) this.#foreign.add(cached)
      if (this.writes === 'saved' && this.#ctx.remainingMs !== null) return this.#writeThrough(key, cached, answer)
      if (this.writes === 'taken') this.saves!.write(key, cached, null)
      done =
        this.writes === 'saved'
          ? new Promise((resolve, reject) => this.saves!.write(key, cached, { resolve, reject }))
          : this.#put(key, cached)
      if (this.writes === 'taken' && saveFirst !== null)
        done = Promise.all([done, this.saves!.hurry(key, saveFirst)]).then(() => {})
    } catch (error) {
      if (this.#ctx.remainingMs === null) this.#warnOfTell(error)
      return this.#ctx.replyError(error)
    }
    if (!(done instanceof Promise)) return answer
    if (this.#ctx.remainingMs === null) done.catch((error) => this.#warnOfTell(error))
    const reply = this.#ctx.reply<R>()
    done.then(
      () => reply.resolve(answer),
      (error) => reply.reject(error),
    )
    return reply
  }

  /** Applies an invalidation whose sender waits for an acknowledgement. @returns see `CacheEntries.confirmed` */
  invalidateConfirmed(invalidation: Invalidation): void | Promise<void> {
    return this.entries.confirmed(invalidation, () => this.invalidate(invalidation))
  }

  /** @returns when the store and all readers have dropped the values, unless they have already */
  invalidate({ keys = [], tags: ids = [], all = false }: Invalidation): void | Promise<void> {
    // A reader passes on the numbers that it was given.
    const tags = ids.map(String)
    this.saves?.invalidated({ keys, tags, all })
    const ends: unknown[] = keys.map((key) => this.#replace(key, null))
    if (all || tags.length > 0) this.polls.results.clear()
    if (tags.length > 0) {
      ends.push(this.entries.invalidate(tags), this.lending.recallTagged(tags))
      this.finder.invalidated()
    }
    if (all) {
      this.finder.forgetAll()
      ends.push(this.entries.clear(), this.lending.recall(null))
    }
    if (ends.some((end) => end instanceof Promise)) return Promise.all(ends).then(() => {})
  }

  /** Discards the loads of some keys, and recalls their copies. @returns when no reader has one; null if none has now */
  recallWhere(isRecalled: (key: string) => boolean): Promise<unknown> | null {
    this.finder.forgetAll(isRecalled)
    for (const key of this.polls.results.keys()) if (isRecalled(key)) this.polls.results.delete(key)
    return this.lending.recallWhere(isRecalled)
  }

  stats(): CacheStats | Deferred<CacheStats> {
    const { store } = this.entries
    const unsaved = this.saves?.pending ?? 0
    const report = (entries: number): CacheStats => ({ store: store.name, entries, unsaved, ...this.#counts })
    const size = this.entries.size()
    return size instanceof Promise ? answerLater(this.#ctx, size.then(report)) : report(size)
  }

  /** The last acknowledged write of a key that is not saved yet. The store may have evicted it, and the source has an older value. */
  unsaved(key: string): Cached | null {
    const written = this.writes === 'taken' ? this.saves!.latest(key) : null
    return written !== null && this.#foreign.has(written) ? null : written
  }

  /** A load must not read the source before it has the unsaved write of another version. @returns null if there is none */
  #whenForeignSaved(flights: readonly Flight[]): Promise<void> | null {
    if (this.writes !== 'taken') return null
    const saves = this.saves!
    const behind = flights
      .map(({ key }) => key)
      .filter((key) => saves.latest(key) !== null && this.unsaved(key) === null)
    return behind.length === 0 ? null : saves.flush(behind)
  }

  #hitUnsaved(key: string): Cached | null {
    const written = this.unsaved(key)
    if (written !== null) this.#counts.hits++
    return written
  }

  #answer<R>(
    found: (Cached | Flight)[],
    shape: (found: readonly Cached[]) => R,
    loader: Loader,
    poll?: Poll,
  ): R | Deferred<R> | Forwarded {
    const get = this.#currentGet(poll !== undefined)
    const gathering = new Gathering(found, get.untilMs, get, poll && ((key) => this.polls.reserve(key, poll)))
    if (poll !== undefined && gathering.pending.length > 0) this.polls.waits(poll, gathering)
    this.finder.launch(loader)
    return gathering.answer(this.#ctx, shape)
  }

  #currentGet(isPoll: boolean): Get & { readonly untilMs: number } {
    const { remainingMs, clock } = this.#ctx
    const askedAtMs = clock.now()
    // A get without a caller, a tell, loads the key for later.
    const untilMs = askedAtMs + (remainingMs ?? Number.POSITIVE_INFINITY)
    // A poll is repeated, so its deadline is not that of the get.
    const dueAtMs = !isPoll && Number.isFinite(untilMs) ? untilMs : undefined
    const ask = dueAtMs === undefined ? null : currentAsk(this.#ctx)
    return { context: captureContext(this.#ctx), ask, askedAtMs, dueAtMs, untilMs }
  }

  /** Answers the current ask when its write is saved. */
  #writeThrough<R>(key: string, cached: Cached, answer: R): Deferred<R> {
    const reply = this.#ctx.reply<R>()
    try {
      this.saves!.write(key, cached, { resolve: () => reply.resolve(answer), reject: (error) => reply.reject(error) })
    } catch (error) {
      reply.reject(error)
    }
    return reply
  }

  /** Stores a write that waits for no save. */
  #put(key: string, cached: Cached): void | Promise<void> {
    const stored = this.entries.confirmed({ keys: [key] }, () => this.#replace(key, cached))
    if (this.writes === null || !(stored instanceof Promise)) return stored
    // A write-behind is saved all the same.
    return stored.catch((error) => {
      throw error instanceof CacheStoreError ? unknownOutcome(this.#ctx.self, error) : error
    })
  }

  /** Replaces the value of a key, or deletes it. @returns when no reader holds the old one, unless none does now */
  #replace(key: string, cached: Cached | null): void | Promise<void> {
    this.finder.forget(key)
    this.polls.results.delete(key)
    const stored =
      cached === null || this.#foreign.has(cached) ? this.entries.delete(key) : this.entries.put(key, cached)
    if (this.writes === 'taken' && cached !== null && stored instanceof Promise) this.#storing.set(cached, stored)
    const recalled = this.lending.recall(key)
    return recalled === null ? stored : Promise.all([stored, recalled]).then(() => {})
  }

  #warnOfTell(error: unknown): void {
    warnLimited(this.#ctx, 'a write sent with tell was rejected', error)
  }
}

function same(value: unknown): unknown {
  return value
}
