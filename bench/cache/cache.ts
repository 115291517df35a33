import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Bench, Report, RunOptions } from '../bench.ts'
import { type Cached, contenders } from './contenders.ts'
import { type MissRatios, measureMissRatios } from './miss-ratios.ts'
import { measureSpeed, type Speed } from './speed.ts'

const SIZES = [1_000, 10_000, 100_000]

/** Compares the memory cache with lru-cache in time and memory, and counts misses of real traces if there are any. */
export const cache: Bench = {
  name: 'cache',
  about: 'the memory cache: speed and memory beside lru-cache; misses of the traces in TROUPE_TRACES',
  rounds: 9,
  async run({ rounds, quick }: RunOptions): Promise<Report> {
    const footprint = measureFootprint(quick ? 1_000 : 100_000)
    const speeds = SIZES.slice(0, quick ? 1 : 3).map((entries) =>
      measureSpeed(entries, quick ? 20_000 : Math.max(300_000, 5 * entries), rounds),
    )
    const folder = process.env.TROUPE_TRACES
    const missRatios = folder ? measureMissRatios(folder, (requests) => quick && requests > 20_000) : null
    const summary = {
      timesLruCache: Math.min(...speeds.map(({ timesLruCache }) => timesLruCache)),
      bytesVsLruCache: footprint.default! / footprint['lru-cache']!,
      missRatio: missRatios?.all.default ?? null,
      productionMissRatio: missRatios?.production.default ?? null,
      worstAboveLru: missRatios?.worstAboveLru ?? null,
    }
    return {
      json: { speeds, bytesPerEntry: footprint, missRatios, summary },
      text: [speedTable(speeds), footprintTable(footprint), ratioTable(missRatios)].join('\n\n'),
    }
  },
}

function speedTable(speeds: readonly Speed[]): string {
  const names = Object.keys(speeds[0]!.nsPerRequest)
  const lines = speeds.map(({ entries, nsPerRequest, missPercent, timesLruCache, spread }) => {
    const cells = names.map((name) =>
      `${nsPerRequest[name]!.toFixed(0)} (${missPercent[name]!.toFixed(1)} %)`.padStart(16),
    )
    return `${String(entries).padStart(8)}${cells.join('')}${timesLruCache.toFixed(2).padStart(18)}${spread.toFixed(2).padStart(8)}`
  })
  const head = `${'entries'.padStart(8)}${names.map((name) => name.padStart(16)).join('')}${'default is faster'.padStart(18)}  spread`
  return ['ns of CPU for a get and the set that may follow (misses)', head, ...lines].join('\n')
}

function footprintTable(footprint: Readonly<Record<string, number>>): string {
  const cells = Object.entries(footprint).map(([name, bytes]) => `${name} ${bytes.toFixed(0)}`)
  return `bytes per entry, its key included: ${cells.join(', ')}`
}

function ratioTable(ratios: MissRatios | null): string {
  if (ratios === null) return 'misses of real traces: none, TROUPE_TRACES is not set'
  const lines = Object.entries(ratios.all)
    .sort(([, a], [, b]) => a - b)
    .map(
      ([name, all]) =>
        `${name.padEnd(20)}${all.toFixed(2).padStart(8)}${ratios.production[name]?.toFixed(2).padStart(12) ?? ''}`,
    )
  const head = `${`misses, %, mean of ${ratios.cells}`.padEnd(20)}${'all'.padStart(6)}${'production'.padStart(12)}`
  return [head, ...lines, `the default misses ${ratios.worstAboveLru.toFixed(2)} points more than LRU at worst`].join(
    '\n',
  )
}

/** Measures the memory per entry of a full cache, in bytes including the key, after ten times as many keys. */
function measureFootprint(entries: number): Record<string, number> {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  const used = (): number => {
    collect()
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return heapUsed + arrayBuffers
  }
  return Object.fromEntries(
    Object.entries(contenders).map(([name, make]) => {
      const before = used()
      const cache: Cached = make(entries)
      // Creates each key anew, like one that arrives with a request.
      for (let i = 0; i < 10 * entries; i++) cache.use(`key:${i}`)
      const bytes = (used() - before) / entries
      // Uses the cache after the measurement, so that it is not collected before.
      return [name, cache.use('last') ? Number.NaN : bytes]
    }),
  )
}
