import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'

/** Assigns keys to shards. A strategy is immutable: create another one for other shards. */
export interface ShardingStrategy {
  readonly name: string
  /** The ids of all shards. */
  readonly shards: readonly string[]
  /** Returns the shard of a key. If it throws, the router rejects that message. */
  owner(key: string): string
  /**
   * Returns the shards that may have keys in [`start`, `end`), in the order of a scan, each with its part of the
   * range. Omit it if the shards have no ranges; then a scan asks all of them.
   */
  ranges?(start: string, end: string | null): readonly ShardRange[]
}

/** The part of a scan that one shard has. */
export interface ShardRange {
  readonly shard: string
  /** The first key, inclusive. */
  readonly start: string
  /** The end of the range, exclusive; null for no end. */
  readonly end: string | null
}

/** Rejects other options than `names`. The strategy checks their values. @throws {InvalidOptionError | UnknownOptionError} */
export function checked<O extends object>(strategy: string, options: O, ...names: readonly (keyof O & string)[]): O {
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    throw new InvalidOptionError(
      strategy,
      'options',
      `an object, as in new ${strategy}({ ${names.join(', ')} })`,
      options,
    )
  checkOptions(strategy, options, Object.fromEntries(names.map((name) => [name, is.anything])))
  return options
}
