import { TroupeError } from '@troupe/core'

/** A load took longer than `loadTimeoutMs`. A late result is still cached, for the rest of its time to live. */
export class CacheLoadTimeoutError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.CacheLoadTimeoutError')
  override readonly name = 'CacheLoadTimeoutError'
  readonly code = 'CACHE_LOAD_TIMEOUT'
  override readonly retryable = true

  constructor(key: string, timeoutMs: number) {
    super(`loading "${key}" took longer than ${timeoutMs} ms; raise loadTimeoutMs, or check why the source is slow`)
  }
}

/** A save took longer than `saveTimeoutMs`. Whether the source has the value is unknown. */
export class CacheSaveTimeoutError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.CacheSaveTimeoutError')
  override readonly name = 'CacheSaveTimeoutError'
  readonly code = 'CACHE_SAVE_TIMEOUT'
  override readonly retryable = true

  constructor(key: string, timeoutMs: number) {
    super(`saving "${key}" took longer than ${timeoutMs} ms; raise saveTimeoutMs, or check why the source is slow`)
  }
}

/** Too many keys wait to be saved, so the value was rejected. */
export class CacheWritesFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.CacheWritesFullError')
  override readonly name = 'CacheWritesFullError'
  readonly code = 'CACHE_WRITES_FULL'
  override readonly retryable = true

  constructor(key: string, maxPending: number) {
    super(
      `"${key}" was not written: ${maxPending} keys are waiting to be saved; ` +
        'check why the source is slow, or raise maxPending',
    )
  }
}

/** The store could not delete previous values, which may have no expiry. */
export class CacheStoreError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.CacheStoreError')
  override readonly name = 'CacheStoreError'
  readonly code = 'CACHE_STORE'
  override readonly retryable = true

  constructor(outcome: string, store: string) {
    super(
      `${outcome}: the ${store} store failed, and might keep a previous value forever; ` +
        'try again, or give the cache a ttlMs, and no value an infinite one, to change values during outages',
    )
  }
}

/** A distributed cache knows no cache for a key. Nothing was read or written. */
export class NoCachesError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NoCachesError')
  override readonly name = 'NoCachesError'
  readonly code = 'NO_CACHES'
  override readonly retryable = true

  constructor() {
    super('no cache owns this key; check that `caches` has at least one ref, and try again later')
  }
}
