import {
  type Actor,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  type Handlers,
  InvalidOptionError,
  type Protocol,
} from '@troupe/core'
import { builtIn, is, withReads } from '@troupe/core/internal/kernel'
import { answerLater } from '../relay.ts'
import { type CacheOptions, checkCacheOptions } from './cache-options.ts'
import { areKeys, CACHE_READS, Cache, localVersions, refuseMalformed } from './cache-protocol.ts'
import type { StoreFor } from './cached.ts'
import type { Invalidation } from './distributed/messages.ts'
import type { OwnerMessages } from './distributed/owner/handover.ts'
import { OwnerService } from './distributed/owner/owner-service.ts'
import { areIds } from './ids.ts'
import type { LoadTimer } from './loading/loads.ts'
import { LocalCache } from './local-cache.ts'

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
  const definition = actor(
    token,
    (ctx) => handlersOf(ctx, new LocalCache(ctx, typeof store === 'function' ? store() : store, options)),
    {
      supervise: alwaysResume,
      // An owner stashes requests only for one round trip to another owner.
      stashCapacity: Number.MAX_SAFE_INTEGER,
    },
  )
  return withReads(builtIn(definition), CACHE_READS)
}

/** The protocol of a cache, and the messages from readers, from other owners and from itself. */
interface CacheMessages extends Cache<unknown>, OwnerMessages, LoadTimer {}

function handlersOf(ctx: Context<CacheMessages>, local: LocalCache): Handlers<CacheMessages> {
  const owner = new OwnerService(ctx, local)
  // Cleanups run in reverse order, and no get may be answered after the owner has left its peers.
  local.finder.finishGetsAtStop()
  if (local.version !== undefined) localVersions.set(ctx.self, local.version)
  const invalidate = (invalidation: Invalidation): void | Deferred<void> => {
    const done = local.invalidateConfirmed(invalidation)
    if (done instanceof Promise) return answerLater(ctx, done)
  }
  return {
    get: (key) => (typeof key === 'string' ? local.get(key) : refuseMalformed(ctx, 'get', key)),
    getMany: (keys) => (areKeys(keys) ? local.getValues(keys) : refuseMalformed(ctx, 'getMany', keys)),
    set: (write) =>
      typeof write?.key === 'string' ? local.set<void>(write, undefined) : refuseMalformed(ctx, 'set', write),
    delete: (key) => (typeof key === 'string' ? invalidate({ keys: [key] }) : refuseMalformed(ctx, 'delete', key)),
    invalidate: (tags) =>
      areIds(tags) ? invalidate({ tags: tags.map(String) }) : refuseMalformed(ctx, 'invalidate', tags),
    clear: () => invalidate({ all: true }),
    flush: () => (local.saves === null ? undefined : answerLater(ctx, local.saves.flush())),
    stats: () => local.stats(),

    $fetch: (question) => owner.fetch(question),
    $lease: (borrower) => local.lending.lend(borrower, []),
    $set: (request) => owner.set(request),
    $invalidate: (request) => owner.invalidate(request),
    $doubt: (doubt) => owner.handover.doubt(doubt),
    $ping: () => {},
    $hasStopped: (ownerId) => owner.handover.hasStopped(ownerId),
    $claim: (claim) => owner.handover.grant(claim),
    $peerEnded: (notice) => owner.handover.terminated(notice),

    $lapsed: (task) => task(),
    $check: (call) => local.finder.check(call),
  }
}
