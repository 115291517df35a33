import { type Protocol, protocol } from '@troupe/core'
import { type Cache, cache, Loaded, WriteAround } from '@troupe/strategies/caching'
import { RedisStore } from '@troupe/strategies/caching/redis'
import { type Scenario, type SimulatedNode, scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { Database, neverOlder } from './distributed-caches.ts'
import { Redis } from './whole-path/redis.ts'

const KEYS = ['x', 'y'] as const

const Front: Protocol<Cache<number>> = protocol<Cache<number>>('cache')

/** Holds the server, which the first node starts. */
const site = (): { redis?: Redis } => ({})

/**
 * Caches without `ttlMs` on one Redis: crashes, and outages of each node's connection. A change fails with `CACHE_STORE`, or no
 * later read is older.
 */
export const cacheOutages: Scenario = scenario({
  name: 'cache-outages',
  nodes: ['n1', 'n2', 'n3'],
  clients: 3,
  durationMs: 8_000,
  convergeMs: 20_000,
  thinkMs: 30,
  faults: { kinds: ['crash'], meanGapMs: 800 },
  network: SITE,
  async start(node) {
    const system = await node.createSystem({ seeds: node.others })
    const shared = node.outside(site)
    shared.redis ??= new Redis(node.runtime.clock, (_, message) => node.note('unknown command', message))
    startOutages(node, shared.redis)
    const database = new Database(node)
    const store = new RedisStore({ client: shared.redis.connect(node), namespace: 'cache:', runtime: node.runtime })
    const front = cache<number>(store, {
      load: async (key) => new Loaded(await database.read(key, 0), { tags: [key] }),
      save: (key) => database.write(key),
      writes: new WriteAround(),
    })
    system.register(Front, system.spawn(front))
  },
  async client(client) {
    const { random, system } = client
    const fronts = system.findAll(Front)
    if (fronts.length === 0) return
    const front = fronts[random.below(fronts.length)]!
    const key = KEYS[random.below(KEYS.length)]!
    if (random.below(6) > 0) {
      await client.operation('read', { key, read: true }, async () => ({ version: await front.ask('get', key) }))
      return
    }
    const database = new Database(client)
    const change = (['set', 'delete', 'invalidate', 'clear'] as const)[random.below(4)]!
    await client.operation(change, { key }, async () => {
      // The save of a `set` makes at least the next version.
      const version = change === 'set' ? (await database.read(key, 0)) + 1 : await database.write(key)
      if (change === 'set') await front.ask('set', { key, value: version })
      else if (change === 'delete') await front.ask('delete', key)
      else if (change === 'invalidate') await front.ask('invalidate', [key])
      else await front.ask('clear')
      return { version }
    })
  },
  checkers: [neverOlder],
})

/** Breaks and repairs the connection of a node in turn. */
function startOutages(node: SimulatedNode, { troubles }: Redis): void {
  const { name, system } = node
  const random = node.random.stream('outages')
  troubles.delete(name)
  const toggle = (): void => {
    if (!troubles.delete(name)) troubles.set(name, random.below(2) === 0 ? 'refusing' : 'gone')
    system.after(random.below(troubles.has(name) ? 1_000 : 4_000), toggle)
  }
  system.after(random.below(4_000), toggle)
}
