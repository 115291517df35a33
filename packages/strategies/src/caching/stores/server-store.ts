import { type Runtime, realRuntime } from '@troupe/core'
import { is, type OptionCheck } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { CircuitBreaker } from './shared/circuit-breaker.ts'
import { ENTRY, ServerClient, type ValueServer, VERSION } from './shared/server-client.ts'
import type { FailureListener, Versions } from './shared/versions.ts'
import type { CacheStore } from './store.ts'

export interface ServerStoreOptions {
  /** How long a command may take, in ms. Then the server counts as unavailable. Default 250. */
  readonly timeoutMs?: number
  /** How long an unavailable server gets no requests, in ms. Default 1,000. */
  readonly awayTimeoutMs?: number
  /** Called with the first error of each outage. */
  readonly onError?: (error: unknown) => void
  /** The source of time and ids, for a simulated server. Default: the real one. */
  readonly runtime?: Runtime
}

/** The checks of {@link ServerStoreOptions}, for the options of each store. */
export const serverStoreChecks: Readonly<Record<keyof ServerStoreOptions, OptionCheck>> = {
  timeoutMs: is.number(1),
  awayTimeoutMs: is.number(0),
  onError: is.function,
  runtime: is.object,
}

const codec = new DataCodec()

/**
 * A store on a shared server. If the server is unavailable, reads are misses at once and writes are dropped. Keys that
 * changed meanwhile are misses until they are deleted on the server.
 */
export class ServerStore<V> implements CacheStore<V> {
  readonly name: string
  readonly time = 'wall'
  /** @internal for `cache` */
  readonly sharedVersions: Versions
  readonly #client: ServerClient

  constructor(name: string, server: ValueServer, options: ServerStoreOptions) {
    const { timeoutMs = 250, awayTimeoutMs = 1_000, onError = ignore, runtime = realRuntime() } = options
    const listeners = new Set<FailureListener>()
    const breaker = new CircuitBreaker(name, runtime, {
      timeoutMs,
      awayTimeoutMs,
      concernsValue: (error) => server.concernsValue?.(error) ?? false,
      onRetry: () => server.rediscover?.(),
      onFailure(name, news) {
        // An error of the listener must not affect the store.
        if (news !== null) Promise.resolve(news.error).then(onError).catch(ignore)
        for (const listener of listeners) listener(name.startsWith(ENTRY) ? name.slice(1) : '', news)
      },
    })
    this.name = name
    this.#client = new ServerClient(server, breaker, runtime.scheduler)
    this.sharedVersions = versionsOn(this.#client, breaker, server, runtime, listeners)
  }

  async get(key: string, nowMs: number): Promise<V | undefined> {
    return valueIn((await this.#client.get([ENTRY + key]))?.[0], nowMs)
  }

  getMany(keys: readonly string[], nowMs: number): Promise<readonly (V | undefined)[]> {
    return Promise.all(keys.map((key) => this.get(key, nowMs)))
  }

  /** @returns false if the server has not stored it, or the outcome is unknown */
  async set(key: string, value: V, expiresAtMs: number, nowMs: number): Promise<boolean> {
    let bytes: Uint8Array
    try {
      bytes = bytesOf(value, expiresAtMs)
    } catch (error) {
      // Other processes must not keep reading the previous value.
      await this.delete(key)
      throw error
    }
    return this.#client.set(ENTRY + key, bytes, ttlOf(expiresAtMs, nowMs))
  }

  delete(key: string): Promise<boolean> {
    return this.#client.delete(ENTRY + key)
  }

  /**
   * Makes all keys misses at once. Does not block reads or writes. Entries that are set afterwards are kept.
   *
   * @returns when the server has deleted them, or is unavailable
   */
  clear(): Promise<void> {
    return this.#client.clear()
  }

  /** Returns NaN if the number is unknown. */
  size(): Promise<number> {
    return this.#client.size()
  }
}

function bytesOf(value: unknown, expiresAtMs: number): Uint8Array {
  return codec.encode([expiresAtMs === Number.POSITIVE_INFINITY ? null : expiresAtMs, value])
}

function ttlOf(expiresAtMs: number, nowMs: number): number | null {
  return expiresAtMs === Number.POSITIVE_INFINITY ? null : Math.max(1, Math.ceil(expiresAtMs - nowMs))
}

function valueIn<V>(bytes: Uint8Array | null | undefined, nowMs: number): V | undefined {
  if (bytes === null || bytes === undefined) return undefined
  try {
    const [expiresAtMs, value] = codec.decode(bytes) as [number | null, V]
    return expiresAtMs !== null && expiresAtMs <= nowMs ? undefined : value
  } catch {
    // An entry of another program with the same name.
    return undefined
  }
}

function versionsOn(
  client: ServerClient,
  breaker: CircuitBreaker,
  server: ValueServer,
  { ids, scheduler }: Runtime,
  listeners: Set<FailureListener>,
): Versions {
  const decoder = new TextDecoder()
  return {
    isOrdered: server.isOrdered ?? false,
    get isSharded() {
      return server.isSharded ?? false
    },
    hasCommits: server.commit !== undefined,
    isAway: () => breaker.isAway,
    unique: () => ids.next(),
    async get(names, lease) {
      const found = await client.get(
        names.map((name) => VERSION + name),
        lease,
      )
      return found?.map((bytes) => bytes && decoder.decode(bytes))
    },
    add: (name, value, ttlMs) => client.add(VERSION + name, Buffer.from(value), ttlMs),
    set: (name, value, ttlMs) => client.set(VERSION + name, Buffer.from(value), ttlMs),
    delete: (name) => client.delete(VERSION + name),
    increment: (name) => client.increment(VERSION + name),
    prolong: (name, ttlMs) => client.prolong(VERSION + name, ttlMs),
    canCommit: (key) => client.canCommit(key),
    commit(key, versions, entry, expiresAtMs, nowMs) {
      const bytes = expiresAtMs <= nowMs ? null : bytesOf(entry, expiresAtMs)
      return client.commit(key, versions, bytes, ttlOf(expiresAtMs, nowMs))
    },
    verify: (key, accepts, isChange) =>
      client.verify(key, { accepts: (bytes) => accepts(valueIn(bytes, Number.NEGATIVE_INFINITY)), isChange }),
    confirm: (keys, names) =>
      client.confirm([...keys.map((key) => ENTRY + key), ...names.map((name) => VERSION + name)]),
    confirmClear: () => client.confirmClear(),
    inBackground: (delayMs, task) => void scheduler.after(delayMs, task, true),
    pause: (ms) => new Promise((resolve) => void scheduler.after(ms, resolve)),
    catchUp: () => client.catchUp(),
    onFailure(listener, signal) {
      listeners.add(listener)
      signal.addEventListener('abort', () => listeners.delete(listener))
    },
  }
}

function ignore(): void {}
