import { SeededRandom } from '@troupe/core'
import { median, ratiosOf, spreadOf } from '../bench.ts'
import { contenders } from './contenders.ts'

export interface Speed {
  readonly entries: number
  /** CPU time of a get with the set that may follow, in ns: medians of the rounds. */
  readonly nsPerRequest: Readonly<Record<string, number>>
  readonly missPercent: Readonly<Record<string, number>>
  /** Speed of the default cache over that of lru-cache: median of the ratios of all rounds. */
  readonly timesLruCache: number
  /** The spread of those ratios. */
  readonly spread: number
}

/** Measures the same requests on each cache in turn, round after round. There are ten times as many keys as entries. */
export function measureSpeed(entries: number, requests: number, rounds: number): Speed {
  const keys = Array.from(popularKeys(10 * entries, requests), (key) => `key:${key}`)
  const running = Object.entries(contenders).map(([name, make]) => ({
    name,
    cache: make(entries),
    ns: [] as number[],
    hits: 0,
  }))
  // The first two rounds warm up and do not count: code, caches, and policies that adapt.
  for (let round = -2; round < rounds; round++) {
    for (const each of running) {
      const before = process.cpuUsage()
      each.hits = each.cache.useAll(keys)
      const { user, system } = process.cpuUsage(before)
      if (round >= 0) each.ns.push(((user + system) * 1_000) / requests)
    }
  }
  const [peer, own] = running
  const ratios = ratiosOf(peer!.ns, own!.ns)
  return {
    entries,
    nsPerRequest: Object.fromEntries(running.map(({ name, ns }) => [name, median(ns)])),
    missPercent: Object.fromEntries(running.map(({ name, hits }) => [name, 100 - (100 * hits) / requests])),
    timesLruCache: median(ratios),
    spread: spreadOf(ratios),
  }
}

/**
 * Returns requests for keys with Zipf's distribution: the i-th most popular one has a share in proportion to 1 / i.
 * Caches of the web and of databases see about this. The same for every run.
 */
function popularKeys(keys: number, requests: number): Uint32Array {
  const random = new SeededRandom(1)
  const sums = new Float64Array(keys)
  let sum = 0
  for (let i = 0; i < keys; i++) {
    sum += 1 / (i + 1)
    sums[i] = sum
  }
  return Uint32Array.from({ length: requests }, () => firstAbove(sums, (random.next() / 2 ** 32) * sum))
}

/** Returns the index of the first number above `value` in a sorted list. */
function firstAbove(sorted: Float64Array, value: number): number {
  let low = 0
  let high = sorted.length - 1
  while (low < high) {
    const middle = (low + high) >> 1
    if (sorted[middle]! > value) high = middle
    else low = middle + 1
  }
  return low
}
