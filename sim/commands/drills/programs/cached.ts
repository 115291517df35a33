import { type Protocol, protocol, type Ref, SeededRandom } from '@troupe/core'
import { type Cache, type CacheOptions, cache, distributedCache, MemoryStore } from '@troupe/strategies/caching'
import type { DrillOptions } from '@troupe/testkit'
import { CONNECTIONS, Database, type Pool } from '../database.ts'
import { type AnyEvent, joinCluster, limited, range } from '../program.ts'

const POPULAR_KEYS = 301
const EXPIRING_KEYS = 160

type Prices = Ref<Pick<Cache<number>, 'get' | 'getMany' | 'set'>>

/** A distributed cache before a database. Of five requests, one writes, two read a new key, and two read a popular one. */
export function cached(event: AnyEvent): DrillOptions<Prices> {
  const database = new Database(200)
  const isWrite = (index: number): boolean => index % 5 === 0
  const queriesOfFive = event === 'overload' ? 5 : 3
  const isHit = (index: number): boolean => index % 5 >= queriesOfFive
  let hits = 0
  return {
    start: ownerAndReader(database, true),
    async prepare(prices) {
      for (const i of range(POPULAR_KEYS)) await prices.ask('get', `popular-${i}`)
    },
    request(prices, index) {
      if (isWrite(index)) return prices.ask('set', { key: `offer-${index}`, value: index })
      return prices.ask('get', isHit(index) ? `popular-${hits++ % POPULAR_KEYS}` : `rare-${index}`)
    },
    countLost: (_, answered) =>
      answered.filter((index) => isWrite(index) && database.rows.get(`offer-${index}`) !== index).length,
    perSecond: 15,
    capacity: (database.perSecond * 5) / queriesOfFive,
    batch: { size: 500, inFlight: 8, request: (prices, index) => prices.ask('get', `exported-${index}`) },
    slowDatabase: () => database.slowDown(),
    mayFail: ({ index, part }) => part === 'database' && !isHit(index),
  }
}

/** The same cache without `maxInFlight`, with entries that expire, under more reads than the database could answer. */
export function expiring(limits: Pick<CacheOptions<number>, 'maxLoadsInFlight'> = {}): DrillOptions<Prices> {
  const database = new Database(750)
  const random = new SeededRandom(1)
  return {
    start: ownerAndReader(database, false, { ttlMs: 40_000, ...limits }),
    // This takes about as long as an entry lives, so the entries expire evenly.
    async prepare(prices) {
      for (const i of range(EXPIRING_KEYS / 5))
        await prices.ask(
          'getMany',
          range(5).map((k) => `share-${5 * i + k}`),
        )
    },
    request: (prices) => prices.ask('get', `share-${random.below(EXPIRING_KEYS)}`),
    perSecond: 3 * database.perSecond,
    slowDatabase: () => database.slowDown(),
    mayFail: ({ part }) => part === 'database',
  }
}

/** Each member owns a share of the keys. */
function ownerAndReader(
  database: Database,
  isLimited: boolean,
  options: CacheOptions<number> = {},
): DrillOptions<Prices>['start'] {
  const ownerOn = (name: string): Protocol<Cache<number>> => protocol<Cache<number>>(`prices-${name}`)
  return async (node, meter) => {
    const system = await joinCluster(node)
    const pool = database.poolOf(node)
    const query = isLimited ? (limited(system, CONNECTIONS, pool) as Pool) : pool
    const load = (key: string): Promise<number> => {
      meter.load(key)
      return query((rows) => rows.get(key) ?? -1)
    }
    const save = (key: string, price: number | undefined): Promise<void> => query((rows) => void rows.set(key, price!))
    system.register(ownerOn(node.name), system.spawn(cache<number>(new MemoryStore(), { load, save, ...options })))
    const caches = (): Record<string, Ref<Cache<number>> | undefined> =>
      Object.fromEntries(system.members.map(({ name }) => [name, system.findAll(ownerOn(name))[0]]))
    return system.spawn(distributedCache<number>({ caches, load }))
  }
}
