import { type Actor, actor, alwaysResume, type Context, type Protocol, protocol, type Ref } from '@troupe/core'
import { asRouter, relay } from '@troupe/core/internal/kernel'
import { checkKey } from '../check-key.ts'
import { answerLater, orRefuse } from '../relay.ts'
import { ownerIn, refsOf } from './sharded.ts'
import type { ShardingStrategy } from './strategy.ts'

/**
 * A router in front of key-value shards. It forwards get, put and delete to the owner of the key, which answers the
 * caller directly. A scan asks the shards in its range one after another until the limit is reached. If the strategy
 * has no ranges, it asks all shards at the same time and merges their rows.
 *
 * A scan is not a snapshot: it may include rows that are written meanwhile. It fails if one of its shards fails.
 *
 * @param shards one ref for each shard of the strategy, by id
 * @throws {InvalidOptionError} when a shard has no ref, or a ref no shard
 */
export function shardedStore<V = unknown>(
  strategy: ShardingStrategy,
  shards: Readonly<Record<string, Ref<KeyValue<V>>>>,
): Actor<KeyValue<V>>
export function shardedStore(
  strategy: ShardingStrategy,
  shards: Readonly<Record<string, Ref<KeyValue<unknown>>>>,
): Actor<KeyValue<unknown>> {
  const refs = refsOf('shardedStore', strategy?.shards, shards)
  const refOf = (key: string): Ref<KeyValue<unknown>> => ownerIn('shardedStore', refs, strategy.owner(key))
  const router = actor(
    KeyValue,
    (ctx) => ({
      get: (key) => orRefuse(ctx, 'get', () => relay(ctx, refOf(key))),
      put: (row) => orRefuse(ctx, 'put', () => relay(ctx, refOf(row.key))),
      delete: (key) => orRefuse(ctx, 'delete', () => relay(ctx, refOf(key))),
      scan: (range) => answerLater(ctx, scan(range, strategy, refs, deadline(ctx))),
    }),
    { supervise: alwaysResume },
  )
  return asRouter(router)
}

/** Returns the remaining time of the present request, as an option for further asks. */
export function deadline(ctx: Pick<Context<never>, 'remainingMs' | 'clock'>): () => { timeoutMs?: number } {
  const { remainingMs, clock } = ctx
  if (remainingMs === null) return () => ({})
  const dueMs = clock.now() + remainingMs
  return () => ({ timeoutMs: Math.max(1, dueMs - clock.now()) })
}

async function scan(
  { start = '', end = null, limit = DEFAULT_SCAN_LIMIT }: Scan,
  strategy: ShardingStrategy,
  refs: ReadonlyMap<string, Ref<KeyValue<unknown>>>,
  options: () => { timeoutMs?: number },
): Promise<readonly Row<unknown>[]> {
  if (strategy.ranges === undefined) {
    const parts = await Promise.all([...refs.values()].map((ref) => ref.ask('scan', { start, end, limit }, options())))
    return parts
      .flat()
      .sort((a, b) => compare(a.key, b.key))
      .slice(0, limit)
  }
  const rows: Row<unknown>[] = []
  for (const range of strategy.ranges(start, end)) {
    if (rows.length >= limit) break
    const request = { start: range.start, end: range.end, limit: limit - rows.length }
    for (const row of await refs.get(range.shard)!.ask('scan', request, options())) rows.push(row)
  }
  return rows
}

/** The messages of a key-value store: of one shard, and of a router in front of several. */
export interface KeyValue<V> {
  get: (key: string) => V | undefined
  put: (row: Row<V>) => void
  /** @returns whether the key existed */
  delete: (key: string) => boolean
  /** Returns at most `limit` rows with start <= key < end, in the order of their keys. */
  scan: (range: Scan) => readonly Row<V>[]
}

export interface Row<V> {
  readonly key: string
  readonly value: V
}

export interface Scan {
  /** The first key, inclusive. Default: no limit. */
  readonly start?: string
  /** The end of the range, exclusive. Default: no limit. */
  readonly end?: string | null
  /** Maximum number of rows. Default 1,000. */
  readonly limit?: number
}

export const KeyValue: Protocol<KeyValue<unknown>> = protocol<KeyValue<unknown>>('key-value')

/** Enough for a page. A larger answer would delay the messages behind it. */
const DEFAULT_SCAN_LIMIT = 1_000

/** A shard in memory. A restart loses its rows. A scan sorts the keys in its range, in O(n log n). */
export function keyValueShard<V = unknown>(): Actor<KeyValue<V>>
export function keyValueShard(): Actor<KeyValue<unknown>> {
  return actor(
    KeyValue,
    () => {
      const rows = new Map<string, unknown>()
      return {
        get: (key) => rows.get(key),
        put: ({ key, value }) => {
          checkKey('put', key)
          rows.set(key, value)
        },
        delete: (key) => rows.delete(key),
        scan: ({ start = '', end = null, limit = DEFAULT_SCAN_LIMIT }) =>
          [...rows.keys()]
            .filter((key) => key >= start && (end === null || key < end))
            .sort(compare)
            .slice(0, limit)
            .map((key) => ({ key, value: rows.get(key) })),
      }
    },
    { supervise: alwaysResume },
  )
}

/** Compares by UTF-16 units, like `<`. Unlike `localeCompare`, this is the same on every machine. */
function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}
