import { InvalidOptionError } from '@troupe/core'
import { checked, type ShardingStrategy, type ShardRange } from './strategy.ts'

export interface RangeShardingOptions {
  /** The keys at which shards are split, ascending: `['m']` makes two, for the keys before 'm' and from 'm' on. */
  readonly points: readonly string[]
  /** The ids of the shards in the order of their keys: one more than `points`. */
  readonly shards: readonly string[]
}

/**
 * Assigns ranges of keys to shards. Each shard owns the keys from its start to that of the next one, so a scan only
 * asks adjacent shards. The ranges cover all keys: the first one starts at the empty string, and the last one has no
 * end.
 *
 * Keys are compared by UTF-16 units, like `<`. O(log shards) for each key.
 */
export class RangeSharding implements ShardingStrategy {
  readonly name = 'range'
  readonly shards: readonly string[]
  /** The start of each shard, sorted. The first is the empty string. */
  readonly #starts: readonly string[]

  /** @throws {InvalidOptionError} when the order is wrong, or a point or a shard is repeated */
  constructor(options: RangeShardingOptions) {
    const { points, shards } = checked('RangeSharding', options, 'points', 'shards')
    if (!Array.isArray(points) || !points.every((point, i) => (points[i - 1] ?? '') < point))
      throw new InvalidOptionError(
        'RangeSharding',
        'points',
        "ascending keys that are not empty, such as ['m']",
        points,
      )
    if (!Array.isArray(shards) || shards.length !== points.length + 1)
      throw new InvalidOptionError('RangeSharding', 'shards', `${points.length + 1} ids, one more than points`, shards)
    if (new Set(shards).size < shards.length)
      throw new InvalidOptionError('RangeSharding', 'shards', 'unique ids', shards)
    this.#starts = ['', ...points]
    this.shards = [...shards]
  }

  owner(key: string): string {
    return this.shards[this.#indexOf(key)]!
  }

  ranges(start: string, end: string | null): readonly ShardRange[] {
    const found: ShardRange[] = []
    if (end !== null && end <= start) return found
    for (let i = this.#indexOf(start); i < this.shards.length; i++) {
      const from = this.#starts[i]!
      if (end !== null && from >= end) break
      const next = this.#starts[i + 1] ?? null
      found.push({
        shard: this.shards[i]!,
        start: from > start ? from : start,
        end: next === null || (end !== null && end < next) ? end : next,
      })
    }
    return found
  }

  /** The last range that starts at the key or before it. */
  #indexOf(key: string): number {
    let low = 0
    let high = this.#starts.length - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (this.#starts[middle]! <= key) low = middle
      else high = middle - 1
    }
    return low
  }
}
