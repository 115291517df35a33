import { type Context, type Forwarded, InvalidOptionError, type Protocol, protocol } from '@troupe/core'
import { refuse } from '../relay.ts'
import type { ValueOptions } from './cached.ts'
import type { CacheId } from './ids.ts'
import { wrongTagIn } from './ids.ts'

/** The messages of a cache. */
export interface Cache<V> {
  /** Returns the value, from the loader if the store does not have it. Undefined if there is none. */
  get: (key: string) => V | undefined
  /** Returns the values of several keys, in their order. One call loads the missing ones. If it fails, this fails. */
  getMany: (keys: readonly string[]) => readonly (V | undefined)[]
  /** Sets a value in the cache, and saves it to the source if there is a `save`. Undefined removes it. */
  set: (write: CacheWrite<V>) => void
  /** Invalidates a key. A load in progress answers the gets that wait for it, but its value is not stored. */
  delete: (key: string) => void
  /**
   * Invalidates all values that have one of these tags, at the same cost for any number of values. Tags are checked when a value
   * is read. Except in Redis and Memcached, tagged values that were stored by a previous cache instance are reloaded.
   */
  invalidate: (tags: readonly CacheId[]) => void
  /** Invalidates everything, including loads in progress. */
  clear: () => void
  /** Returns when all earlier writes are saved. */
  flush: () => void
  stats: () => CacheStats
}

/** The protocol of all caches. Register a cache under it, or find others by it. */
export const Cache: Protocol<Cache<unknown>> = protocol<Cache<unknown>>('cache')

export const CACHE_READS: readonly (keyof Cache<unknown>)[] = ['get', 'getMany', 'stats']

/** The timer message of a cache to itself. */
export interface CacheTimer {
  $lapsed: (task: () => void) => void
}

/** The payload of `set`. */
export interface CacheWrite<V> extends ValueOptions {
  readonly key: string
  readonly value: V | undefined
}

/** The state of a cache at one moment. Counts begin at its start. */
export interface CacheStats extends Readonly<CacheCounts> {
  readonly store: string
  /** Entries in the store, including expired ones that are not removed yet. */
  readonly entries: number
  /** Keys whose last write is not saved yet. */
  readonly unsaved: number
}

/** Events in a cache since its start, by cause. */
export interface CacheCounts {
  /** Gets that were answered from the store, or from writes that are not saved yet. */
  hits: number
  /** Hits whose value had expired. */
  stale: number
  /** Gets that waited for a load, or found nothing. */
  misses: number
  /** Keys that were loaded. */
  loads: number
  loadFailures: number
  /** Keys whose load was aborted, or dropped from the queue, because no get waited any more. */
  abandoned: number
  /** Loaded values that were not stored, because their key was invalidated during the load. */
  discarded: number
  /** Writes that the source has accepted. */
  saves: number
  saveFailures: number
  /** Calls of the store that failed, or bypassed an unavailable server. A failed read counts as a miss. */
  storeFailures: number
}

/** The causes that a cache counts and passes to `onEvent`. */
export type CacheCause = keyof CacheCounts

/** Counts `times` events of a key. */
export type Count = (cause: CacheCause, key: string, times: number) => void

export function noCounts(): CacheCounts {
  return {
    hits: 0,
    stale: 0,
    misses: 0,
    loads: 0,
    loadFailures: 0,
    abandoned: 0,
    discarded: 0,
    saves: 0,
    saveFailures: 0,
    storeFailures: 0,
  }
}

const PAYLOADS = {
  get: 'a key, which is a string; convert it with String(key)',
  getMany: 'an array of keys, which are strings; convert them with String(key)',
  set: '{ key, value }, with a string as the key; convert it with String(key)',
  delete: 'a key, which is a string; convert it with String(key)',
  invalidate: 'an array of tags, which are strings or numbers',
}

/** Rejects a malformed message. An exception would count as a failure of the cache. */
export function refuseMalformed(ctx: Context<unknown>, name: keyof typeof PAYLOADS, payload: unknown): Forwarded {
  const got = name === 'invalidate' ? wrongTagIn(payload) : payload
  return refuse(ctx, name, new InvalidOptionError('cache', name, PAYLOADS[name], got))
}

export function areKeys(value: unknown): boolean {
  return Array.isArray(value) && value.every((key) => typeof key === 'string')
}

/**
 * The `version` of each cache that states one, by its own ref. A ref from another node is another object, so a reader finds only the
 * owners of its own node here. Those belong to the same program.
 */
export const localVersions: WeakMap<object, string> = /* @__PURE__ */ new WeakMap()
