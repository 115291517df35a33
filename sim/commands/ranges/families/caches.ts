/** A cache stands before a source with some trouble. The score is the share of the reads that get a value as fresh as the options demand. */
import { cache, MemoryStore } from '@troupe/strategies/caching'
import { answersIn, type Family, FOREVER_MS, type Layout, type Site } from '../site.ts'

const RUN_MS = 90_000
const READ_GAP_MS = 80
const CONNECTIONS = 6
const BROWNOUT = { fromMs: 8_000, untilMs: 30_000 } as const

interface Cached extends Layout {
  readonly source: 'database' | 'entity'
  readonly trouble: 'late results' | 'lost results' | 'brownout' | 'lasting slowdown' | 'frequent writes'
  /** The share of the loads that are late or lost, or of the reads that follow a write. */
  readonly share: number
  readonly keys: number
  readonly ttlMs: number
  readonly queryMs: number
  readonly loadTimeoutMs: number
  readonly attempts: number
  readonly connections: number
  /** The duration of a query after a lasting slowdown, as a multiple of `loadTimeoutMs`. */
  readonly slowdown: number
}

export const caches: Family<Cached> = {
  draw(draw) {
    const trouble = draw.oneOf('late results', 'lost results', 'brownout', 'lasting slowdown', 'frequent writes')
    const isWritten = trouble === 'frequent writes'
    const source = isWritten || trouble === 'lasting slowdown' ? 'database' : draw.oneOf('database', 'entity')
    return {
      source,
      hasEntities: source === 'entity',
      latencyMs: draw.oneOf(0, 0, 2, 40),
      trouble,
      share: draw.between(0.02, isWritten ? 0.5 : 0.15),
      keys: draw.oneOf(1, 4, 30, 300),
      ttlMs: draw.oneOf(300, 2_000, 15_000),
      queryMs: isWritten ? draw.between(100, 4_200) : draw.between(5, 40),
      loadTimeoutMs: isWritten ? 10_000 : draw.oneOf(400, 1_500, 4_000, 10_000),
      attempts: draw.oneOf(1, 2, 3),
      connections: isWritten ? draw.oneOf(2, CONNECTIONS, 1_000) : CONNECTIONS,
      slowdown: draw.between(1.2, 5),
    }
  },

  async score(site, program) {
    const { trouble, share, keys, ttlMs, loadTimeoutMs, attempts } = program
    const load = await loaderOf(site, program)
    const values = site.caller.system.spawn(cache<number>(new MemoryStore(), { load, ttlMs, loadTimeoutMs }))
    const get = async (key: string): Promise<number | undefined> => {
      for (let attempt = 1; attempt < attempts; attempt++) {
        const readAtMs = await values.ask('get', key).catch(() => undefined)
        if (readAtMs !== undefined) return readAtMs
      }
      return values.ask('get', key)
    }
    const read = async (): Promise<void> => {
      const key = `item ${Math.floor(site.chance.between(0, keys - 0.01))}`
      if (trouble === 'frequent writes' && site.chance.happens(share)) values.tell('delete', key)
      const oldestMs = site.nowMs - ttlMs - loadTimeoutMs
      if ((await get(key))! < oldestMs) throw new Error('the value is older than the options allow')
    }
    const offered = site.offer({ gapMs: READ_GAP_MS, spacing: 'random', forMs: RUN_MS }, read)
    const outcomes = await site.world.during(offered, FOREVER_MS)
    return answersIn(outcomes) / outcomes.length
  },
}

/** A value is the time at which its query has ended. Like most loaders, it ignores its signal. */
async function loaderOf(site: Site, program: Cached): Promise<() => Promise<number>> {
  const { source, trouble, share, queryMs, connections, slowdown, loadTimeoutMs } = program
  let startMs = Number.POSITIVE_INFINITY
  const run = (ms: number): Promise<void> => {
    const atMs = site.nowMs - startMs
    if (trouble === 'lasting slowdown' && atMs > BROWNOUT.fromMs)
      return site.sleep(slowdown * loadTimeoutMs, site.server)
    const isSlow = trouble === 'brownout' && atMs > BROWNOUT.fromMs && atMs < BROWNOUT.untilMs
    return site.sleep(isSlow ? 12_000 : ms, site.server)
  }
  const stored = source === 'entity' ? await site.entity(run) : null
  const database = pooled(connections, run)
  startMs = site.nowMs
  return async () => {
    await (stored === null ? database(queryMs) : stored.ask('work', queryMs))
    const readAtMs = site.nowMs
    if (trouble.endsWith('results') && site.chance.happens(share))
      await site.sleep(trouble === 'lost results' ? FOREVER_MS : site.chance.between(0, 30_000))
    return readAtMs
  }
}

/** Queries wait in their order, without a limit, as in `pg.Pool`. */
function pooled(connections: number, run: (ms: number) => Promise<void>): (ms: number) => Promise<void> {
  const waiting: (() => void)[] = []
  let queries = 0
  return async (ms) => {
    if (++queries > connections) await new Promise<void>((start) => waiting.push(start))
    await run(ms)
    queries--
    waiting.shift()?.()
  }
}
