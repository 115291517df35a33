import { Adaptive, Arc, Fifo, Lfu, Lru, MemoryStore, S3Fifo, Sieve, WTinyLfu } from '@troupe/strategies/caching'
import { missesOfMin } from './min.ts'
import type { Trace } from './trace.ts'

export const EVICTION = {
  adaptive: Adaptive,
  arc: Arc,
  fifo: Fifo,
  lfu: Lfu,
  lru: Lru,
  's3-fifo': S3Fifo,
  sieve: Sieve,
  'w-tinylfu': WTinyLfu,
} as const

/** Policies to replay: those of the memory cache, its default, and the optimal one. */
export type Replayed = keyof typeof EVICTION | 'default' | 'min'

/** Counts the requests of a trace that miss a memory cache with `entries`, which stores each missed key. */
export function misses(policy: Replayed, { requests, keys }: Trace, entries: number): number {
  if (policy === 'min') return missesOfMin({ requests, keys }, entries)
  const cache = new MemoryStore<true>({
    maxEntries: entries,
    ...(policy === 'default' ? {} : { policy: new EVICTION[policy]() }),
  })
  const names = Array.from({ length: keys }, (_, key) => `${key}`)
  for (const key of requests) {
    const name = names[key]!
    if (cache.get(name, 0) === undefined) cache.set(name, true, Number.POSITIVE_INFINITY, 0)
  }
  return cache.stats().misses
}
