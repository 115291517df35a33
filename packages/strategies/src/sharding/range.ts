import { InvalidOptionError } from '@troupe/core'
import { checked, hasOption, type ShardingStrategy, type ShardRange } from './strategy.ts'

export interface RangeShardingOptions {
  /** The keys at which shards are split, ascending: `['m']` makes two, for the keys before 'm' and from 'm' on. */
  readonly points: readonly string[]
  /** The ids of the shards in the order of their keys: one more than `points`. */
  readonly shards: readonly string[]
}

type Ranges = readonly { readonly start: string; readonly shard: string }[]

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

  /**
   * @param options may also list the start of each shard, ascending; the first one is the empty string
   * @throws {InvalidOptionError} when the first start is missing, the order is wrong, or a start or a shard is
   *   repeated
   */
  constructor(options: RangeShardingOptions | Ranges) {
    const ranges = hasOption(options, 'points')
      ? rangesOf(checked('RangeSharding', options, 'points', 'shards'))
      : options
    const ascending =
      Array.isArray(ranges) && ranges.every(({ start }, i) => (i === 0 ? start === '' : ranges[i - 1]!.start < start))
    if (!ascending || ranges.length === 0)
      throw new InvalidOptionError(
        'RangeSharding',
        'ranges',
        "sorted by start, with the first range starting at ''",
        ranges,
      )
    this.#starts = ranges.map(({ start }) => start)
    this.shards = ranges.map(({ shard }) => shard)
    if (new Set(this.shards).size < this.shards.length)
      throw new InvalidOptionError('RangeSharding', 'ranges', 'one range for each shard', ranges)
  }

  /** The same as `new RangeSharding({ points, shards })`. */
  static split(points: readonly string[], shards: readonly string[]): RangeSharding {
    return new RangeSharding({ points, shards })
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

function rangesOf({ points, shards }: RangeShardingOptions): Ranges {
  if (!Array.isArray(points)) throw new InvalidOptionError('RangeSharding', 'points', "keys, such as ['m']", points)
  if (shards?.length !== points.length + 1)
    throw new InvalidOptionError('RangeSharding', 'shards', `${points.length + 1} ids, one more than points`, shards)
  return ['', ...points].map((start, i) => ({ start, shard: shards[i]! }))
}
