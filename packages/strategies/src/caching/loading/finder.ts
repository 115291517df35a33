import type { Context } from '@troupe/core'
import { finishRequests, stopsGracefully } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import type { CacheEntries } from '../cache-entries.ts'
import type { CacheOptions, Loader } from '../cache-options.ts'
import type { Count } from '../cache-protocol.ts'
import { type Cached, Loaded } from '../cached.ts'
import type { ReadStrategy, ReadVerdict } from '../patterns/read-strategy.ts'
import { MAX_LOCK_POLLS } from '../stores/shared/load-locks.ts'
import type { SharedStore } from '../stores/shared/shared-store.ts'
import { Flight } from './flight.ts'
import { type LoadCall, Loads, type LoadTimer } from './loads.ts'

const NOTHING = { value: undefined, freshUntilMs: 0, tags: null } as const

/** Returns when the source has the acknowledged writes of some keys; null if it has them now. */
type WhenSaved = (flights: readonly Flight[]) => Promise<void> | null

interface LoadResult {
  readonly flight: Flight
  readonly cached: Cached
}

/** Finds values in the store, if the read strategies accept them, and otherwise loads and stores them. */
export class Finder {
  readonly #end = new AbortController()
  /** Aborted when the actor ends, and no get is to be answered any more. */
  readonly signal: AbortSignal = this.#end.signal
  readonly #ctx: Context<LoadTimer>
  readonly #entries: CacheEntries
  readonly #options: CacheOptions<unknown>
  readonly #count: Count
  readonly #whenSaved: WhenSaved
  readonly #reads: readonly ReadStrategy[]
  readonly #backoffMs: number
  readonly #loads: Loads
  /** The reads of an asynchronous store that are in progress. */
  readonly #lookups = new Map<string, Flight>()
  /** Keys whose source is not asked because there is an old value, and keys whose error is remembered. */
  readonly #backoffs = new Holds()
  readonly #errors = new Holds()
  /** Keys that are loaded together, after the present message has been handled. */
  #wanted: Flight[] = []
  #overlaps: Overlaps | null = null
  #finishesGets = false

  constructor(
    ctx: Context<LoadTimer>,
    entries: CacheEntries,
    options: CacheOptions<unknown>,
    count: Count,
    whenSaved: WhenSaved,
  ) {
    this.#whenSaved = whenSaved
    this.#ctx = ctx
    this.#entries = entries
    this.#options = options
    this.#count = count
    this.#reads = strategiesOf(options)
    this.#backoffMs = Math.max(0, ...this.#reads.map(({ backoffMs = 0 }) => backoffMs))
    const patienceMs = Math.min(...this.#reads.map(({ patienceMs = Number.POSITIVE_INFINITY }) => patienceMs))
    this.#loads = new Loads(ctx, this, options, patienceMs)
    if (entries.shared !== null) this.keepReadsMonotonic()
    if (ctx.signal.aborted) this.#end.abort()
    ctx.signal.addEventListener('abort', () => {
      if (!this.#finishesGets || !stopsGracefully(ctx.self) || !this.#hasOpenGets()) this.#end.abort()
    })
  }

  /** Lets a graceful stop answer the gets that wait. It waits for them in a cleanup, and so after the last saves. */
  finishGetsAtStop(): void {
    this.#finishesGets = true
    this.#ctx.onStop(() => {
      if (this.signal.aborted) return undefined
      return finishRequests(this.#ctx.self, () => this.#hasOpenGets()).then(() => this.#end.abort())
    })
  }

  #hasOpenGets(): boolean {
    const nowMs = this.#ctx.clock.now()
    return [...this.#lookups.values(), ...this.#loads.unfinished].some((flight) => flight.isAwaited(nowMs))
  }

  /** From now on no get returns an older value than an earlier get has. That costs a third load if two loads of a key overlap. */
  keepReadsMonotonic(): void {
    this.#overlaps ??= new Overlaps()
  }

  /**
   * Returns the entry of a key, or a pending one. Join that, then call {@link launch}.
   *
   * @param loader loads the value if it is missing
   */
  find(key: string, loader: Loader = this.#options): Cached | Flight {
    const flight = this.#joinable(key)
    if (flight !== null) return flight
    const found = this.#entries.get(key)
    if (!(found instanceof Promise)) return this.#judged(key, found, loader)
    const all = found.then((one) => [one])
    return this.#lookUp([key], all, loader)[0]!
  }

  /** Does the same for several distinct keys. */
  findAll(keys: readonly string[], loader: Loader = this.#options): (Cached | Flight)[] {
    const unknown = keys.filter((key) => this.#joinable(key) === null)
    const found = this.#entries.getMany(unknown)
    const answers =
      found instanceof Promise
        ? this.#lookUp(unknown, found, loader)
        : unknown.map((key, i) => this.#judged(key, found[i], loader))
    const byKey = new Map(unknown.map((key, i) => [key, answers[i]!]))
    return keys.map((key) => byKey.get(key) ?? this.#joinable(key)!)
  }

  /** Calls the loader for all missing keys, with several at a time if it can. */
  launch(loader: Loader = this.#options): void {
    if (this.#wanted.length === 0) return
    const flights = this.#wanted
    this.#wanted = []
    this.#loads.load(flights, loader)
  }

  /** Called when a key has changed. A pending value only answers the gets that already wait. */
  forget(key: string): void {
    this.#overlaps?.changed(key)
    if (this.#loads.under(key) !== null) this.#overlaps?.add(key)
    this.#lookups.delete(key)
    this.#loads.forget(key)
    this.#errors.release(key)
  }

  forgetAll(isChanged: (key: string) => boolean = () => true): void {
    const keys = [...this.#lookups.keys(), ...this.#errors.keys(), ...Array.from(this.#loads.flights, ({ key }) => key)]
    for (const key of keys) if (isChanged(key)) this.forget(key)
  }

  /** Called when tags were invalidated. The tags of a pending value are unknown until it is loaded. */
  invalidated(): void {
    for (const flight of this.#loads.flights) {
      flight.doubt()
      if (flight.fallback !== null && this.#entries.isInvalidated(flight.fallback, flight.startedAtMs))
        flight.fallback = null
    }
  }

  check(call: LoadCall): void {
    this.#loads.check(call)
  }

  #joinable(key: string): Flight | null {
    const flight = this.#loads.under(key)
    if (flight !== null && !flight.behind) return flight
    return this.#lookups.size === 0 ? null : (this.#lookups.get(key) ?? null)
  }

  /** Waits for an asynchronous store. */
  #lookUp(keys: readonly string[], found: Promise<readonly (Cached | undefined)[]>, loader: Loader): Flight[] {
    const startedAtMs = this.#entries.stamp()
    const lookups = keys.map((key) => new Flight(key, startedAtMs, false))
    for (const lookup of lookups) this.#lookups.set(lookup.key, lookup)
    void found.then((all) => {
      if (this.signal.aborted) return
      lookups.forEach((lookup, i) => {
        const isCurrent = this.#lookups.get(lookup.key) === lookup
        if (isCurrent) this.#lookups.delete(lookup.key)
        const cached = all[i]
        const isValid = cached !== undefined && !this.#entries.isInvalidated(cached, startedAtMs)
        this.#resume(lookup, isValid ? cached : undefined, loader, isCurrent)
      })
      this.launch(loader)
    })
    return lookups
  }

  /** Answers waiting gets with an entry, or with a load. @param isCurrent false if the key has changed while they waited */
  #resume(waiting: Flight, cached: Cached | undefined, loader: Loader, isCurrent: boolean): void {
    const { key } = waiting
    const wasLoading = this.#loads.under(key) !== null
    waiting.passTo(this.#judged(key, cached, loader, waiting.waiting))
    // The new load must not replace a value that was set meanwhile.
    if (isCurrent || wasLoading || this.#loads.under(key) === null) return
    this.#overlaps?.add(key)
    this.#loads.forget(key)
  }

  #judged(key: string, found: Cached | undefined, loader: Loader, askers = 1): Cached | Flight {
    const cached = found !== undefined && this.#mayBeOlder(key, found) ? { ...found, freshUntilMs: 0 } : found
    if (cached !== undefined && this.#isGood(key, cached, loader, askers)) return cached
    // Without a usable value, wait for the load that was started in the background.
    const under = this.#loads.under(key)
    if (under !== null) return under
    return this.#want(key, cached, loader, askers)
  }

  #mayBeOlder(key: string, cached: Cached): boolean {
    return this.#entries.shared?.concurrentLoads.mayBeOlder(key, cached) ?? false
  }

  /** Whether a value is the answer. A newer one may still be loaded in the background. */
  #isGood(key: string, cached: Cached, loader: Loader, askers: number): boolean {
    const now = this.#entries.now()
    const verdict = this.#verdict(cached, loader, now)
    const isFresh = now < cached.freshUntilMs
    if (verdict === null && !isFresh) return false
    if (verdict !== null && this.#backoffs.of(key, now) === null && !this.#loads.under(key)?.behind) {
      if (verdict === 'fallback' && !this.#loads.pending(key)?.isOverdue) return false
      if (this.#loads.under(key) === null) {
        const refresh = this.#loads.begin(key, this.#entries.stamp(), true)
        refresh.previous = cached
        this.#wanted.push(refresh)
      }
    }
    if (isFresh) this.#count('hits', key, askers)
    else this.#countStale(key, askers)
    return true
  }

  #verdict(cached: Cached, loader: Loader, now: number): ReadVerdict | null {
    if (cached.value === undefined || !canLoad(loader)) return null
    try {
      for (const strategy of this.#reads) {
        const verdict = strategy.judge(cached, now)
        if (verdict !== null) return verdict
      }
    } catch (error) {
      warnLimited(this.#ctx, 'a read strategy failed', error)
    }
    return null
  }

  /** Loads a key, unless there is no loader or the result is remembered. */
  #want(key: string, cached: Cached | undefined, loader: Loader, askers: number): Flight {
    const startedAtMs = this.#entries.stamp()
    const now = this.#entries.now()
    const known = this.#errors.of(key, now)
    if (known === null && canLoad(loader)) {
      const flight = this.#loads.begin(key, startedAtMs)
      flight.previous = cached ?? null
      flight.fallback = cached !== undefined && this.#verdict(cached, loader, now) !== null ? cached : null
      this.#wanted.push(flight)
      return flight
    }
    const answer = new Flight(key, startedAtMs, false)
    this.#count('misses', key, askers)
    if (known === null) answer.found({ ...NOTHING, storedAtMs: startedAtMs })
    else answer.failed(known.error)
    return answer
  }

  // Calls of the loads

  /** @param wasQueued whether this is the first load of the flight, and has waited */
  started(flight: Flight, wasQueued: boolean): void {
    if (wasQueued) flight.restamp(this.#entries.stamp())
    this.#count('loads', flight.key, 1)
  }

  /** The loader is called when the result has settled. */
  beforeLoad(flights: readonly Flight[]): Promise<void> | undefined {
    if (flights.length === 0) return undefined
    const saving = this.#whenSaved(flights)
    if (saving !== null) return saving.then(() => this.#takeTickets(flights))
    return this.#entries.shared === null ? undefined : this.#takeTickets(flights)
  }

  #takeTickets(flights: readonly Flight[]): Promise<void> | undefined {
    const { signal } = this
    const isRunning = (flight: Flight): boolean => !signal.aborted && this.#loads.pending(flight.key) === flight
    return this.#entries.shared?.beforeLoad(flights, isRunning).then((tickets) => {
      flights.forEach((flight, i) => {
        // An aborted loader of the same flight may still return first, so the oldest ticket counts.
        flight.ticket ??= tickets[i]!
        flight.doubt()
      })
    })
  }

  /** A loader has returned the value of each flight. @param lateMs by how much it has exceeded `loadTimeoutMs` */
  loaded({ flights, loader }: LoadCall, values: readonly unknown[], lateMs: number): void {
    const results: LoadResult[] = []
    for (let i = 0; i < flights.length; i++) {
      const flight = flights[i]!
      if (flight.isLoaded) continue
      const loaded = values[i]
      const { value, options } = loaded instanceof Loaded ? loaded : new Loaded(loaded)
      try {
        const entry = this.#entries.entry(value, options, flight.startedAtMs)
        const cached = lateMs === 0 ? entry : this.#late(flight.key, entry, lateMs)
        if (cached === null) {
          this.#count('discarded', flight.key, 1)
          continue
        }
        flight.isLoaded = true
        results.push({ flight, cached })
        this.#backoffs.release(flight.key)
        this.#errors.release(flight.key)
      } catch (error) {
        flight.isLoaded = true
        this.#loads.land(flight)
        this.failed(flight, error)
      }
    }
    if (results.length === 0) return
    const { shared } = this.#entries
    if (shared !== null) return void this.#finishShared(shared, results, loader)
    const isOwner = this.#overlaps !== null && loader.request === undefined
    for (const result of results) {
      const { flight, cached } = result
      const isDiscarded = this.#loads.pending(flight.key) !== flight
      if (isOwner && isDiscarded && flight.waiting > 0) void this.#finishDiscarded(result, loader)
      else void this.#finish(result, cached, loader)
    }
    this.launch(loader)
  }

  /** The source may have been read at the start of the load, so the delay counts as age. @returns null if the value is too old */
  #late(key: string, cached: Cached, lateMs: number): Cached | null {
    if (this.#loads.isSlow(key))
      warnLimited(this.#ctx, 'the loads of a key stay late, so its reads can fail; raise loadTimeoutMs')
    return this.#entries.aged(cached, lateMs)
  }

  /** Answers with the entry that a write has stored during the load. The source may have a later write, which the next get would miss. */
  async #finishDiscarded(result: LoadResult, loader: Loader): Promise<void> {
    const { flight, cached } = result
    const checkedAtMs = this.#entries.stamp()
    const found = this.#entries.get(flight.key)
    const stored = found instanceof Promise ? await found : found
    if (this.signal.aborted) return
    const isWritten = !this.#overlaps!.hasSecondEntry(flight.key)
    if (isWritten && this.#adopt(flight, stored, checkedAtMs)) return void this.#count('discarded', flight.key, 1)
    void this.#finish(result, cached, loader)
    this.launch(loader)
  }

  /** Checks first what other caches have done during the load. @param polls how often the locks of these loads were busy */
  async #finishShared(shared: SharedStore, results: readonly LoadResult[], loader: Loader, polls = 0): Promise<void> {
    const checkedAtMs = this.#entries.stamp()
    const loads = results.map(({ flight, cached }) => ({ ticket: flight.ticket!, cached }))
    const versions = results.map(({ flight }) => shared.versionToLock(flight.ticket!, flight.previous))
    const [locks, [checked, stored]] = await shared.locks.acquire(versions, () =>
      Promise.all([shared.afterLoad(loads), this.#entries.getMany(loads.map(({ ticket }) => ticket.key))]),
    )
    const blocked: LoadResult[] = []
    for (const [i, result] of results.entries()) {
      const { flight } = result
      let storing: Promise<void> | undefined
      if (!this.signal.aborted && !flight.isOver && !this.#adopt(flight, stored[i], checkedAtMs)) {
        // An invalidated value is not stored, so it needs no lock.
        const mustWait = locks[i] === 'busy' && checked[i] !== null
        if (!mustWait) storing = Promise.resolve(this.#finish(result, checked[i]!, loader))
        else if (polls < MAX_LOCK_POLLS) blocked.push(result)
        else {
          // The holder has crashed or stalled. Its value may be older, and must not appear after this one.
          void shared.invalidateLoaded(flight.key)
          void this.#finish(result, null, loader)
        }
      }
      if (locks[i] === 'held') void shared.locks.release(versions[i]!, storing)
    }
    if (this.signal.aborted) return
    this.launch(loader)
    if (blocked.length === 0) return
    await shared.locks.pause(polls)
    if (!this.signal.aborted) await this.#finishShared(shared, blocked, loader, polls + 1)
  }

  /** Answers with a value that was stored during the load, because readers may have seen it. @returns false if there is none */
  #adopt(flight: Flight, other: Cached | undefined, checkedAtMs: number): boolean {
    if (other === undefined || other.storedAtMs === flight.previous?.storedAtMs) return false
    if (other.freshUntilMs <= checkedAtMs || this.#entries.isInvalidated(other, checkedAtMs)) return false
    if (this.#mayBeOlder(flight.key, other)) return false
    this.#loads.land(flight)
    this.#count('misses', flight.key, flight.waiting)
    flight.found(other)
    return true
  }

  /** Stores a loaded value, and answers its gets. @param entry null if another cache has invalidated the value */
  #finish({ flight, cached }: LoadResult, entry: Cached | null, loader: Loader): void | Promise<void> {
    const { key } = flight
    const isCurrent = this.#loads.land(flight)
    const isValid = entry !== null && !flight.isOvertaken && !this.#entries.isInvalidated(cached, flight.startedAtMs)
    const late = isValid ? null : flight.takeLate()
    this.#count('misses', key, flight.waiting)
    if (isCurrent && isValid) {
      // A read of the store that is in progress would give later gets the previous value.
      this.#lookups.delete(key)
      this.#overlaps?.stored(key)
      const storing = this.#entries.put(key, entry)
      flight.found(cached)
      return storing
    }
    this.#count('discarded', key, 1)
    if (!isCurrent && flight.waiting > 0) this.#distrustSecondLoad(key)
    if (flight.waiting > 0) this.#entries.shared?.concurrentLoads.discarded(flight.ticket!, cached)
    flight.found({ ...cached, freshUntilMs: 0 })
    if (late !== null) this.#resume(late, undefined, loader, isCurrent)
  }

  #distrustSecondLoad(key: string): void {
    if (this.#overlaps === null) return
    if (this.#overlaps.hasSecondEntry(key)) {
      this.#lookups.delete(key)
      void this.#entries.delete(key)
    }
    const second = this.#loads.pending(key)
    if (second === null) return
    second.isOvertaken = true
    second.doubt()
  }

  /** Answers the gets that wait now. An aborted loader may still return the value. */
  failed(flight: Flight, error: unknown): void {
    const { key, fallback } = flight
    const now = this.#entries.now()
    const { errorTtlMs = 0 } = this.#options
    this.#count('loadFailures', key, 1)
    if (this.#backoffMs > 0) this.#backoffs.hold(key, error, now + this.#backoffMs)
    if (fallback !== null) this.#fallBack(flight, fallback)
    else if (errorTtlMs > 0) this.#errors.hold(key, error, now + errorTtlMs)
    this.#count('misses', key, flight.waiting)
    for (const waiter of flight.takeWaiting()) waiter.failed(error)
  }

  /** A load takes longer than `patienceMs`, and the fallback is the better answer. */
  impatient(flight: Flight): void {
    flight.behind = true
    flight.untilMs = Number.POSITIVE_INFINITY
    this.#fallBack(flight, flight.fallback!)
  }

  /** No get waits any more, and the loader was aborted. */
  abandoned(flight: Flight): void {
    this.#count('abandoned', flight.key, 1)
    this.#count('misses', flight.key, flight.takeWaiting().length)
  }

  /** The grace period may have ended during the load. Gets from after its end keep waiting. */
  #fallBack(flight: Flight, fallback: Cached): void {
    const leftMs = this.#entries.leftMs(fallback)
    const waiters = flight.takeWaiting(this.#ctx.clock.now() + leftMs)
    this.#countStale(flight.key, waiters.length)
    for (const waiter of waiters) waiter.found(fallback)
  }

  #countStale(key: string, askers: number): void {
    this.#count('hits', key, askers)
    this.#count('stale', key, askers)
  }
}

export function canLoad({ load, loadMany, request }: Loader): boolean {
  return load !== undefined || loadMany !== undefined || request !== undefined
}

export function strategiesOf({ reads = [] }: CacheOptions<unknown>): readonly ReadStrategy[] {
  return 'judge' in reads ? [reads] : reads
}

/** Maximum number of held keys. The oldest one is forgotten, and its source is asked a little too early. */
const MAX_HELD = 10_000

interface Hold {
  readonly error: unknown
  readonly untilMs: number
}

/** Keys whose load has failed, and that are not loaded again for a while. */
class Holds {
  readonly #holds = new Map<string, Hold>()

  /** @param untilMs when the key may be loaded again */
  hold(key: string, error: unknown, untilMs: number): void {
    this.#holds.delete(key)
    this.#holds.set(key, { error, untilMs })
    if (this.#holds.size > MAX_HELD) this.#holds.delete(this.#holds.keys().next().value!)
  }

  release(key: string): void {
    this.#holds.delete(key)
  }

  keys(): Iterable<string> {
    return this.#holds.keys()
  }

  /** The error of the last load, until the key may be loaded again. */
  of(key: string, nowMs: number): { readonly error: unknown } | null {
    const hold = this.#holds.get(key)
    if (hold === undefined) return null
    if (nowMs < hold.untilMs) return hold
    this.#holds.delete(key)
    return null
  }
}

/** Maximum number of keys. Only those with a load in progress matter, and they are the latest. */
const MAX_OVERLAPS = 10_000

/**
 * The keys that changed during a load, so that a second load may run beside the first. The source may answer the two in either order:
 * the discarded load can return the newer value.
 */
class Overlaps {
  /** By key, whether the present entry comes from a second load. */
  readonly #isLoaded = new Map<string, boolean>()

  add(key: string): void {
    const isLoaded = this.hasSecondEntry(key)
    this.#isLoaded.delete(key)
    this.#isLoaded.set(key, isLoaded)
    if (this.#isLoaded.size > MAX_OVERLAPS) this.#isLoaded.delete(this.#isLoaded.keys().next().value!)
  }

  changed(key: string): void {
    if (this.#isLoaded.has(key)) this.#isLoaded.set(key, false)
  }

  stored(key: string): void {
    if (this.#isLoaded.has(key)) this.#isLoaded.set(key, true)
  }

  hasSecondEntry(key: string): boolean {
    return this.#isLoaded.get(key) === true
  }
}
