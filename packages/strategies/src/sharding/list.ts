import { InvalidOptionError } from '@troupe/core'
import { checked, type ShardingStrategy } from './strategy.ts'

export interface ListShardingOptions {
  /** The values of each shard. */
  readonly lists: Readonly<Record<string, readonly string[]>>
  /** The shard of all other values: one of `lists`, or another one. Without it, they are rejected. */
  readonly defaultShard?: string | undefined
}

/**
 * Assigns the listed values of a field to shards, such as countries to regions. O(1) for each key.
 *
 * ```ts
 * new ListSharding({ lists: { europe: ['de', 'fr'], america: ['us'] }, defaultShard: 'america' })
 * ```
 */
export class ListSharding implements ShardingStrategy {
  readonly name = 'list'
  readonly shards: readonly string[]
  readonly #owners = new Map<string, string>()
  readonly #defaultShard: string | undefined

  /** @throws {InvalidOptionError} when there is no list, or a value is in two lists */
  constructor(options: ListShardingOptions) {
    const { lists, defaultShard } = checked('ListSharding', options, 'lists', 'defaultShard')
    const entries = typeof lists === 'object' && lists !== null && !Array.isArray(lists) ? Object.entries(lists) : []
    if (entries.length === 0 || !entries.every(([, values]) => isList(values)))
      throw new InvalidOptionError('ListSharding', 'lists', "strings by shard, such as { europe: ['de'] }", lists)
    if (defaultShard !== undefined && typeof defaultShard !== 'string')
      throw new InvalidOptionError('ListSharding', 'defaultShard', 'the name of a shard', defaultShard)
    for (const [shard, values] of entries) for (const value of values) this.#assign(value, shard)
    this.#defaultShard = defaultShard
    const listed = Object.keys(lists)
    this.shards = defaultShard === undefined || listed.includes(defaultShard) ? listed : [...listed, defaultShard]
  }

  /** @throws {InvalidOptionError} for a value without a shard */
  owner(key: string): string {
    const shard = this.#owners.get(key) ?? this.#defaultShard
    if (shard !== undefined) return shard
    throw new InvalidOptionError(
      'ListSharding',
      'key',
      'in the list of a shard, so add it or pass a default shard',
      key,
    )
  }

  #assign(value: string, shard: string): void {
    const other = this.#owners.get(value) ?? shard
    if (other !== shard)
      throw new InvalidOptionError('ListSharding', 'lists', `disjoint, but "${value}" is also in "${other}"`, shard)
    this.#owners.set(value, shard)
  }
}

function isList(values: unknown): boolean {
  return Array.isArray(values) && values.every((value) => typeof value === 'string')
}
