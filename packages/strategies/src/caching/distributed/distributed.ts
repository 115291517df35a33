import {
  type Actor,
  AskError,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  type Forwarded,
  type Protocol,
  relayed,
  type Terminated,
} from '@troupe/core'
import { builtIn, is, requireOptions, toError, withReads } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import { answerLater, refuse } from '../../relay.ts'
import { type CacheOptions, isVersion, type LoadedMany, versionOf } from '../cache-options.ts'
import { areKeys, CACHE_READS, Cache, type CacheStats, type CacheWrite, refuseMalformed } from '../cache-protocol.ts'
import { areIds, type CacheId, tagsForOwners } from '../ids.ts'
import { canLoad } from '../loading/finder.ts'
import type { LoadCall, LoadTimer } from '../loading/loads.ts'
import { queuedLoader } from '../loading/queued-loader.ts'
import { LocalCache } from '../local-cache.ts'
import { MemoryStore } from '../stores/memory.ts'
import type { Borrowing, Invalidation, LentValue } from './messages.ts'
import { Changes } from './reader/changes.ts'
import type { ReaderMessages } from './reader/owner.ts'
import { OwnerLoader } from './reader/owner-loader.ts'
import { type Caches, Owners } from './reader/owners.ts'

/** The owners of a distributed cache, and what happens when one of them is unreachable. */
export interface DistributedCacheOptions<V>
  extends Pick<
    CacheOptions<V>,
    'load' | 'loadMany' | 'loadTimeoutMs' | 'maxLoadsInFlight' | 'onEvent' | 'shareValues'
  > {
  /**
   * The version of the values that this reader loads, writes and expects. It takes no value from an owner of another version.
   * Default: the `version` of an owner on the same node, or else none.
   */
  readonly version?: string | number | undefined
  /** The cache actors by name. The names must be the same for every reader. Give a function if the actors change. */
  readonly caches: Caches<V> | (() => Caches<V>)
  /** How long an owner may take to answer, in ms. Then it counts as unreachable. Default 500. */
  readonly timeoutMs?: number
  /** How long a silent owner gets no requests, in ms. Default 1,000. */
  readonly awayTimeoutMs?: number
  /**
   * Whether the next owner takes the changes of an unreachable one. If that is alive and only unreachable from here,
   * other readers may read old values from it until the connection is back. With false, such a change fails. Default
   * true.
   */
  readonly failover?: boolean
  /** Maximum number of values held by this reader, if the owners lend any (`lendMs`). Default 1,000. */
  readonly nearEntries?: number
  /**
   * The number of recent reads of a key from which on its value is held here. Default 2, because a value that is read
   * once is not worth a recall.
   */
  readonly nearAfter?: number
}

/**
 * Creates a cache that is spread over several cache actors. Hashing assigns each key to one of them, its owner, which
 * loads it once for the whole cluster: with its own loader, or with that of the first reader that asks. Readers also hold
 * values that they read often.
 *
 * - If an owner is unreachable, readers load its values themselves, or ask the next owner.
 * - A change is complete when no reader returns the old value any more. If the owner is unreachable, the next one takes the change,
 *   unless the first may still save an older value. The first is told when it is back.
 * - A reader never reads a value older than one that it has read or written before.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function distributedCache<V>(options: DistributedCacheOptions<V>): Actor<Cache<V>>
export function distributedCache(options: DistributedCacheOptions<unknown>): Actor<Cache<unknown>> {
  const isCaches = (value: unknown): string | null => {
    if (typeof value === 'function') return null
    const areRefs =
      is.object(value) === null &&
      Object.values(value as object).every((each) => is.objectWith('', 'ask')(each) === null)
    return areRefs ? null : 'an object of refs by name, or a function that returns one'
  }
  const ofSource = {
    load: is.function,
    loadMany: is.function,
    loadTimeoutMs: is.number(1),
    maxLoadsInFlight: is.integer(1),
    onEvent: is.function,
    shareValues: is.boolean,
    version: isVersion,
  }
  const ofOwners = { timeoutMs: is.number(1), awayTimeoutMs: is.number(0), failover: is.boolean }
  const ofNear = { nearEntries: is.integer(1), nearAfter: is.integer(1, 255) }
  requireOptions('distributedCache', options, { caches: isCaches }, { ...ofSource, ...ofOwners, ...ofNear })
  const token: Protocol<Messages> = { id: Cache.id }
  const definition = actor(token, (ctx) => new DistributedCache(ctx, options), { supervise: alwaysResume })
  return withReads(builtIn(definition), CACHE_READS)
}

interface Messages extends Cache<unknown>, ReaderMessages, LoadTimer {}

type Lent = Deferred<ReadonlyMap<string, LentValue>> | Forwarded

class DistributedCache {
  readonly #ctx: Context<Messages>
  readonly #timeoutMs: number
  readonly #owners: Owners
  readonly #loader: OwnerLoader
  readonly #changes: Changes
  /** The values held by this reader, tagged with their lease. It loads them from the owners. */
  readonly #near: LocalCache

  constructor(ctx: Context<Messages>, options: DistributedCacheOptions<unknown>) {
    const {
      load: _load,
      loadMany: _loadMany,
      version: _version,
      nearEntries = 1_000,
      nearAfter = 2,
      ...others
    } = options
    const { caches, timeoutMs = 500, awayTimeoutMs = 1_000, failover = true, ...ofNear } = others
    this.#ctx = ctx
    this.#timeoutMs = timeoutMs
    this.#owners = new Owners(ctx, {
      caches: typeof caches === 'function' ? caches : () => caches,
      timeoutMs,
      awayTimeoutMs,
      failover,
      version: versionOf(options),
      loads: canLoad(options),
      dropHeld: (invalidation) => void this.#near.invalidate(invalidation),
    })
    this.#changes = new Changes(ctx, this.#owners)
    const lentTimeoutMs = (): number => Math.max(...this.#owners.all.map(({ facts }) => facts?.loadTimeoutMs ?? 0))
    const queued = queuedLoader(ctx, options, () => this.#near.finder.signal, lentTimeoutMs)
    this.#loader = new OwnerLoader(ctx, this.#owners, { ...queued, nearAfter })
    const { open } = this.#changes
    this.#near = new LocalCache(ctx, new MemoryStore({ maxEntries: nearEntries }), {
      ...ofNear,
      request: (keys, load) => {
        const request = (): Promise<LoadedMany<unknown>> => this.#loader.fetch(keys, load)
        const earlier = this.#owners.writeBehind ? open.whenTaken(keys) : open.whenSent(keys)
        return earlier?.then(request) ?? request()
      },
    })
    this.#near.finder.keepReadsMonotonic()
    this.#near.finder.finishGetsAtStop()
  }

  get(key: string): unknown {
    if (typeof key !== 'string') return refuseMalformed(this.#ctx, 'get', key)
    this.#checkLeases([key])
    return this.#near.get(key)
  }

  getMany(keys: readonly string[]): readonly unknown[] | Deferred<readonly unknown[]> | Forwarded {
    if (!areKeys(keys)) return refuseMalformed(this.#ctx, 'getMany', keys)
    this.#checkLeases(keys)
    return this.#near.getValues(keys)
  }

  set(write: CacheWrite<unknown>): Deferred<void> | Forwarded {
    if (typeof write?.key !== 'string') return refuseMalformed(this.#ctx, 'set', write)
    let own: CacheWrite<unknown>
    try {
      // The write may wait here for earlier changes, or for its owner.
      own = { ...write, value: this.#near.entries.copy(write.value), tags: tagsForOwners(write.tags ?? []) }
    } catch (error) {
      return refuse(this.#ctx, 'set', toError(error))
    }
    return this.#change({ keys: [own.key] }, () => this.#changes.one(own.key, own))
  }

  delete(key: string): Deferred<void> | Forwarded {
    if (typeof key !== 'string') return refuseMalformed(this.#ctx, 'delete', key)
    return this.#change({ keys: [key] }, () => this.#changes.one(key, null))
  }

  invalidate(ids: readonly CacheId[]): Deferred<void> | Forwarded {
    if (!areIds(ids)) return refuseMalformed(this.#ctx, 'invalidate', ids)
    const tags = tagsForOwners(ids)
    return this.#change({ tags }, () => this.#changes.all({ tags }))
  }

  clear(): Deferred<void> {
    return this.#change({ all: true }, () => this.#changes.all({ all: true }))
  }

  flush(): Deferred<void> {
    return this.#change({}, () => this.#changes.flush())
  }

  /** The counts of this actor: a load is a request to an owner. `entries` is the sum over all owners that answer. */
  stats(): Deferred<CacheStats> {
    this.#owners.update()
    const near = this.#near.stats() as CacheStats
    const options = { timeoutMs: this.#timeoutMs }
    const asked = this.#owners.all.map((owner) => owner.ref.ask('stats', undefined, options))
    const all = Promise.allSettled(asked).then((answers) => {
      const entries = answers.map((each) => (each.status === 'fulfilled' ? each.value.entries : 0))
      return { ...near, store: 'distributed', entries: entries.reduce((sum, each) => sum + each, 0) }
    })
    return answerLater(this.#ctx, all)
  }

  $drop(key: string | null): void {
    void this.#near.invalidate(key === null ? { all: true } : { keys: [key] })
  }

  $relay({ to, claim }: Parameters<Borrowing['$relay']>[0]): Forwarded {
    return this.#ctx.forward(to, '$claim', claim)
  }

  $load(keys: readonly string[]): Lent {
    return this.$loadVersion({ keys, version: undefined })
  }

  $loadVersion({ keys, version }: { readonly keys: readonly string[]; readonly version: string | undefined }): Lent {
    if (version !== this.#owners.valueVersion) {
      // After such an error, the owner asks another reader.
      const error = new AskError(
        this.#ctx.self.path,
        'get',
        'not-sent',
        'unreachable',
        'its values have another version',
      )
      return this.#ctx.replyError(relayed(error))
    }
    const lent = this.#loader
      .load(keys, this.#near.finder.signal)
      .then((values) => new Map([...values].map(([key, { value, options }]) => [key, { value, ...options }])))
    return answerLater(this.#ctx, lent)
  }

  $ownerEnded(notice: Terminated): void {
    this.#owners.ended(notice)
  }

  $ping(): void {}

  $lapsed(done: () => void): void {
    done()
  }

  $check(call: LoadCall): void {
    this.#near.finder.check(call)
  }

  #change(named: Invalidation, send: () => Promise<void>): Deferred<void> {
    this.#owners.update()
    this.#drop(named)
    // A value that was requested before the end of the change may be old. It only answers the gets that already wait.
    const changed = send().finally(() => this.#drop(named))
    if (this.#ctx.remainingMs === null)
      changed.catch((error) => warnLimited(this.#ctx, 'a change sent with tell has failed', error))
    return answerLater(this.#ctx, changed)
  }

  #drop(named: Invalidation): void {
    void this.#near.invalidate(named)
    // Only the owner knows the tags of a requested value. Later gets join its load there.
    if (named.tags !== undefined) this.#near.finder.forgetAll()
  }

  #checkLeases(keys: readonly string[]): void {
    this.#owners.update()
    const now = this.#ctx.clock.now()
    for (const key of keys) this.#owners.ranked(key)[0]?.checkLease(now)
  }
}
