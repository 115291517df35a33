import { is, type OptionCheck, requireOptions } from '@troupe/core/internal/kernel'
import type { CacheCause } from './cache-protocol.ts'
import type { Loaded } from './cached.ts'
import type { CacheId } from './ids.ts'
import type { ReadStrategy } from './patterns/read-strategy.ts'
import type { WriteStrategy } from './patterns/write-strategy.ts'

/** Where a cache loads and saves its values, how old they may become, and whether others may hold copies. */
export interface CacheOptions<V> {
  /**
   * Loads a value that the store does not have. There is one call per key at a time, and its error rejects all gets
   * that wait for it. `signal` is aborted when no get waits any more, or when the cache stops.
   *
   * A result that arrives after the abort is still cached. Asks made inside `load`, `loadMany` or `save` do not inherit a
   * reader's deadline, and use their own `timeoutMs`.
   */
  readonly load?: (key: string, signal: AbortSignal) => Loadable<V> | Promise<Loadable<V>>
  /** Loads several keys at once. A key that is missing in the map has no value. Default: one `load` for each key. */
  readonly loadMany?: (keys: readonly string[], signal: AbortSignal) => LoadedMany<V> | Promise<LoadedMany<V>>
  /**
   * Saves a value to the source; undefined removes it. The next write of the key waits for it. `signal` is aborted after
   * `saveTimeoutMs`: end the request then, because newer values of the key wait for its end.
   */
  readonly save?: (key: string, value: V | undefined, signal: AbortSignal) => unknown
  /** Decides about expired values. The first strategy that returns a verdict counts. Default: they are loaded again. */
  readonly reads?: ReadStrategy | readonly ReadStrategy[]
  /** When `save` is called, and what the cache keeps. Default: `new WriteThrough()`. */
  readonly writes?: WriteStrategy
  /**
   * Names the shape of the values. Change it with that shape: an entry of another version, or of none, is a miss. A change of a key
   * reaches all versions. `2` and `'2'` are the same version. Default: none.
   */
  readonly version?: string | number | undefined
  /**
   * Whether the writer, the loader and all readers share one object, which none of them may change. That saves the time of the
   * copies, and admits instances with private members. Default false: each gets a copy.
   */
  readonly shareValues?: boolean
  /** How long a value is fresh, in ms. Default: until it is evicted. */
  readonly ttlMs?: number
  /**
   * The largest part of `ttlMs` by which a random amount shortens each time to live, from 0 to 1. Then values that
   * were loaded together do not expire together. Default 0.
   */
  readonly ttlJitter?: number
  /** How long a missing value is remembered, in ms. Default 0: each get asks the source again. */
  readonly absentTtlMs?: number
  /** How long the error of a load is remembered and answers further gets, in ms. Default 0. */
  readonly errorTtlMs?: number
  /**
   * The time after which a load is aborted, and its gets fail with CACHE_LOAD_TIMEOUT, in ms. The next get loads again, and the
   * delay of a late result counts against `ttlMs`. Both end if the loads stay late. Default 10,000.
   */
  readonly loadTimeoutMs?: number
  /**
   * Maximum number of concurrent calls of `load` and `loadMany`. Set it to the size of the database's pool. Further loads wait in the
   * cache, and are dropped when their gets have timed out. Default: no limit.
   */
  readonly maxLoadsInFlight?: number
  /**
   * The longest time for a save, in ms. Then it counts as failed. A `WriteBehind` repeats it, with up to four times as
   * long. Otherwise the write fails with the outcome `unknown` and CACHE_SAVE_TIMEOUT as its cause. Default 10,000.
   */
  readonly saveTimeoutMs?: number
  /**
   * How long a user of a distributed cache may return values of this one without hearing from it, in ms. A write waits
   * until all users have dropped the old value, or until the lease of a silent one has ended. A new cache delays its
   * first writes by as much, because its predecessor may have lent values. Default 0: users hold no values.
   */
  readonly lendMs?: number
  /**
   * Receives the acknowledged writes that the cache gives up, such as those that a `WriteBehind` could not save during a stop. It
   * has the last twentieth of `stopTimeoutMs` to keep them elsewhere. Undefined stands for a removal.
   */
  onUnsaved?(writes: ReadonlyMap<string, V | undefined>): unknown
  /** Called with the cause and the key for everything that `stats` counts. */
  readonly onEvent?: (cause: CacheCause, key: string) => void
}

/** The options of a cache that load values. */
export interface Loader extends Pick<CacheOptions<unknown>, 'load' | 'loadMany'> {
  /** The `loadMany` of a reader, which rarely needs the signal, and so saves its cost. */
  readonly request?: (keys: readonly string[], load: RunningLoad) => Promise<LoadedMany<unknown>>
}

/** One call of a loader. */
export interface RunningLoad {
  readonly abort: AbortController
  /** No get waits any more. */
  readonly abandoned: boolean
  /** It has ended, or timed out. */
  readonly over: boolean
  /** Whether further gets of the key would wait for this call. False after a change of the key. */
  covers(key: string): boolean
}

/** The result of a loader. Undefined means that there is no value. */
export type Loadable<V> = V | Loaded<V> | undefined

/** The result of `loadMany`, by key. */
export type LoadedMany<V> = ReadonlyMap<CacheId, Loadable<V>>

const isReadStrategy = is.objectWith('a read strategy, such as new Grace({ graceMs: 60_000 }), or a list', 'judge')

export const isVersion: OptionCheck = (value) =>
  (typeof value === 'string' && value !== '') || Number.isFinite(value)
    ? null
    : 'a number, or a string that is not empty'

/** The version as entries and messages name it. */
export function versionOf({ version }: Pick<CacheOptions<unknown>, 'version'>): string | undefined {
  return version?.toString()
}

const CHECKS: Readonly<Record<keyof CacheOptions<unknown>, OptionCheck>> = {
  load: is.function,
  loadMany: is.function,
  save: is.function,
  reads: (value) =>
    (Array.isArray(value) ? value : [value]).map(isReadStrategy).find((wrong) => wrong !== null) ?? null,
  writes: (value) =>
    typeof (value as Partial<WriteStrategy> | null)?.keeps === 'boolean'
      ? null
      : 'a write strategy, such as new WriteBehind()',
  version: isVersion,
  shareValues: is.boolean,
  ttlMs: is.number(0),
  ttlJitter: is.number(0, 1),
  absentTtlMs: is.number(0),
  errorTtlMs: is.number(0),
  loadTimeoutMs: is.number(1),
  maxLoadsInFlight: is.integer(1),
  saveTimeoutMs: is.number(1),
  lendMs: is.number(0),
  onUnsaved: is.function,
  onEvent: is.function,
}

/** @throws {InvalidOptionError | UnknownOptionError} */
export function checkCacheOptions(options: CacheOptions<unknown>): void {
  // Without `save`, writes would be acknowledged and saved nowhere.
  const required = options.writes === undefined ? {} : { save: is.function }
  requireOptions('cache', options, required, CHECKS)
}
