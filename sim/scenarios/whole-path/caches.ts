/** The caches of a node, in the layout of the run. */
import { type Protocol, protocol, type Ref } from '@troupe/core'
import {
  type Cache,
  type Cached,
  type CacheOptions,
  cache,
  distributedCache,
  MemoryStore,
  tiered,
} from '@troupe/strategies/caching'
import { RedisStore } from '@troupe/strategies/caching/redis'
import type { SimulatedNode } from '@troupe/testkit'
import type { Site } from './site.ts'
import { READS, WRITES } from './terms.ts'

/** Returns the front: the cache that the service of this node uses. */
export function startCaches(node: SimulatedNode, site: Site): Ref<Cache<number>> {
  const { system } = node
  const { database, terms } = site
  const { layout, loadsAt, maxEntries, lendMs, failover, nearAfter } = terms
  const loader = { load: (key: string) => database.load(node, key) }
  const options: CacheOptions<number> = {
    ...(loadsAt !== 'fronts' && loader),
    save: (key, id, signal) => database.save(node, key, id!, signal),
    onUnsaved: (writes) => site.ledger.handedOver(writes),
    onEvent: (cause) => cause === 'storeFailures' && site.ledger.storeFailed(node),
    reads: READS[terms.reads](),
    writes: WRITES[terms.writes](),
    ttlMs: terms.ttlMs,
    saveTimeoutMs: terms.saveTimeoutMs,
  }
  if (layout !== 'distributed') {
    const connection = { client: site.redis.connect(node), runtime: node.runtime }
    const redis = new RedisStore({ ...connection, namespace: 'cache:' })
    const store = layout === 'tiered' ? tiered({ maxEntries }, redis) : redis
    return system.spawn(cache<number>(store, options), { name: 'front' })
  }
  const owner = cache<number>(observedStore(node, site), { ...options, lendMs })
  system.register(ownerOn(node.name), system.spawn(owner, { name: 'owner' }))
  const owners = (): readonly string[] => site.owners.get(node.name)!
  const front = distributedCache<number>({
    ...(loadsAt !== 'owners' && loader),
    caches: () => Object.fromEntries(owners().map((name) => [name, system.findAll(ownerOn(name))[0]])),
    failover,
    nearAfter,
  })
  return system.spawn(front, { name: 'front' })
}

function ownerOn(name: string): Protocol<Cache<number>> {
  return protocol<Cache<number>>(`owner-${name}`)
}

/** Tells the ledger which owner took a write, so that only the end of that process excuses its loss. */
function observedStore(node: SimulatedNode, { terms, ledger }: Site): MemoryStore<Cached<number>> {
  const store = new MemoryStore<Cached<number>>({ maxEntries: terms.maxEntries })
  const set = store.set.bind(store)
  store.set = (key, entry, ...times) => {
    ledger.held(node, key, entry.value)
    return set(key, entry, ...times)
  }
  return store
}
