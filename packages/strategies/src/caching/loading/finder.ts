import { type Context, InvalidOptionError, is } from '@troupe/core'
import { warnLimited } from '@troupe/core/internal'
import { type CacheEntries, TagTimes } from '../cache-entries.ts'
import type { CacheOptions, LoadedMany, Loader } from '../cache-options.ts'
import type { Count } from '../cache-protocol.ts'
import { type Cached, Loaded } from '../cached.ts'
import type { ReadStrategy, ReadVerdict } from '../patterns/read-strategy.ts'
import type { Flight } from './flight.ts'
import { type LoadCall, Loads, type LoadTimer, type ValueOf } from './loads.ts'

const NOTHING = { value: undefined, freshUntilMs: 0, tags: null } as const

/** Finds values in the store, if the read strategies accept them, and otherwise loads and stores them. */
export class Finder {
  readonly #ctx: Context<LoadTimer>
  readonly #entries: CacheEntries
  readonly #options: CacheOptions<unknown>
  readonly #count: Count
  readonly #reads: readonly ReadStrategy[]
  readonly #backoffMs: number
  readonly #loads: Loads
  readonly #tags: TagTimes
  /** Keys whose source is not asked because there is an old value, and keys whose error is remembered. */
  readonly #backoffs = new Holds()
  readonly #errors = new Holds()
  /** Keys that are loaded together, after the present message has been handled. */
  #wanted: Flight[] = []

  constructor(ctx: Context<LoadTimer>, entries: CacheEntries, options: CacheOptions<unknown>, count: Count) {
    this.#ctx = ctx
    this.#entries = entries
    this.#options = options
    this.#count = count
    this.#reads = strategiesOf(options)
    this.#backoffMs = Math.max(0, ...this.#reads.map(({ backoffMs = 0 }) => backoffMs))
    const patienceMs = Math.min(...this.#reads.map(({ patienceMs = Number.POSITIVE_INFINITY }) => patienceMs))
    this.#tags = new TagTimes(entries.stamp())
    this.#loads = new Loads(ctx, this, { timeoutMs: options.loadTimeoutMs ?? 10_000, patienceMs })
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
  launch({ load, loadMany }: Loader = this.#options): void {
    if (this.#wanted.length === 0) return
    const flights = this.#wanted
    this.#wanted = []
    for (const { key } of flights) this.#count('loads', key, 1)
    if (loadMany !== undefined && (flights.length > 1 || load === undefined)) {
      const keys = flights.map(({ key }) => key)
      this.#loads.call(flights, async (signal) => eachOf(await loadMany(keys, signal)))
    } else {
      for (const flight of flights) {
        this.#loads.call([flight], async (signal) => {
          const value = await load!(flight.key, signal)
          return () => value
        })
      }
    }
  }

  /** Called when a key has changed. A pending value only answers the gets that already wait. */
  forget(key: string): void {
    this.#loads.forget(key)
    this.#errors.release(key)
  }

  forgetAll(): void {
    this.#loads.forgetAll()
    this.#errors.releaseAll()
  }

  invalidate(tags: readonly string[]): void {
    const now = this.#entries.stamp()
    for (const tag of tags) this.#tags.invalidate(tag, now)
    // Their tags are unknown until they are loaded.
    this.#loads.forgetAll()
  }

  check(call: LoadCall): void {
    this.#loads.check(call)
  }

  #joinable(key: string): Flight | null {
    const flight = this.#loads.under(key)
    return flight === null || flight.behind ? null : flight
  }

  /** Waits for an asynchronous store. */
  #lookUp(keys: readonly string[], found: Promise<readonly (Cached | undefined)[]>, loader: Loader): Flight[] {
    const startedAtMs = this.#entries.stamp()
    const flights = keys.map((key) => this.#loads.begin(key, startedAtMs))
    void found.then((all) => {
      if (this.#ctx.signal.aborted) return
      flights.forEach((flight, i) => {
        const cached = all[i]
        if (cached === undefined || !this.#isGood(flight.key, cached, flight.waiting)) {
          this.#want(flight, cached, loader)
          return
        }
        this.#loads.land(flight)
        flight.found(cached)
      })
      this.launch(loader)
    })
    return flights
  }

  #judged(key: string, cached: Cached | undefined, loader: Loader): Cached | Flight {
    if (cached !== undefined && this.#isGood(key, cached, 1)) return cached
    // Without a usable value, wait for the load that was started in the background.
    const under = this.#loads.under(key)
    if (under !== null) return under
    const flight = this.#loads.begin(key, this.#entries.stamp())
    this.#want(flight, cached, loader)
    return flight
  }

  /** Whether a value is the answer. A newer one may still be loaded in the background. */
  #isGood(key: string, cached: Cached, askers: number): boolean {
    if (this.#tags.hasInvalidated(cached)) return false
    const now = this.#entries.now()
    const verdict = this.#verdict(cached, now)
    const isFresh = now < cached.freshUntilMs
    if (verdict === null && !isFresh) return false
    if (verdict !== null && this.#backoffs.of(key, now) === null && !this.#loads.under(key)?.behind) {
      if (verdict === 'fallback') return false
      this.#wanted.push(this.#loads.begin(key, this.#entries.stamp(), true))
    }
    if (isFresh) this.#count('hits', key, askers)
    else this.#countStale(key, askers)
    return true
  }

  #verdict(cached: Cached, now: number): ReadVerdict | null {
    if (cached.value === undefined || !canLoad(this.#options)) return null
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

  /** Loads a pending value, unless there is no loader or the result is remembered. */
  #want(flight: Flight, cached: Cached | undefined, loader: Loader): void {
    const now = this.#entries.now()
    const known = this.#errors.of(flight.key, now)
    if (known === null && canLoad(loader)) {
      const isFallback =
        cached !== undefined && !this.#tags.hasInvalidated(cached) && this.#verdict(cached, now) !== null
      flight.fallback = isFallback ? cached : null
      this.#wanted.push(flight)
      return
    }
    this.#loads.land(flight)
    this.#count('misses', flight.key, Math.max(1, flight.waiting))
    if (known === null) flight.found({ ...NOTHING, storedAtMs: flight.startedAtMs })
    else flight.failed(known.error)
  }

  // Calls of the loads

  /**
   * A loader has returned a value.
   *
   * @param isCurrent false if the key was invalidated since the load began, so that the value may be old
   */
  loaded(flight: Flight, loaded: unknown, isCurrent: boolean): void {
    const { key } = flight
    const { value, options } = loaded instanceof Loaded ? loaded : new Loaded(loaded)
    let cached: Cached
    try {
      cached = this.#entries.entry(value, options, flight.startedAtMs)
    } catch (error) {
      return void this.failed(flight, error)
    }
    this.#backoffs.release(key)
    this.#count('misses', key, flight.waiting)
    if (isCurrent) void this.#entries.put(key, cached)
    else this.#count('discarded', key, 1)
    flight.found(isCurrent ? cached : { ...cached, freshUntilMs: 0 })
  }

  failed(flight: Flight, error: unknown): void {
    const { key, fallback } = flight
    const now = this.#entries.now()
    const { errorTtlMs = 0 } = this.#options
    this.#count('loadFailures', key, 1)
    if (this.#backoffMs > 0) this.#backoffs.hold(key, error, now + this.#backoffMs)
    if (fallback !== null) {
      this.#countStale(key, flight.waiting)
      return void flight.found(fallback)
    }
    if (errorTtlMs > 0) this.#errors.hold(key, error, now + errorTtlMs)
    this.#count('misses', key, flight.waiting)
    flight.failed(error)
  }

  /** A load takes longer than `patienceMs`, and the fallback is the better answer. */
  impatient(flight: Flight): void {
    this.#countStale(flight.key, flight.answerEarly(flight.fallback!))
  }

  /** No get waits any more, and the loader was aborted. */
  abandoned(flight: Flight): void {
    this.#count('abandoned', flight.key, 1)
  }

  #countStale(key: string, askers: number): void {
    this.#count('hits', key, askers)
    this.#count('stale', key, askers)
  }
}

export function canLoad({ load, loadMany }: Loader): boolean {
  return load !== undefined || loadMany !== undefined
}

export function strategiesOf({ reads = [] }: CacheOptions<unknown>): readonly ReadStrategy[] {
  return 'judge' in reads ? [reads] : reads
}

/** @throws {InvalidOptionError} if it is not a map */
function eachOf(values: LoadedMany<unknown>): ValueOf {
  const wrong = is.objectWith('a function that returns a Map', 'get')(values)
  if (wrong !== null) throw new InvalidOptionError('cache', 'loadMany', wrong, values)
  return (key) => values.get(key)
}

/** Maximum number of keys. The oldest one is forgotten, and its source is asked a little too early. */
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

  releaseAll(): void {
    this.#holds.clear()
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
