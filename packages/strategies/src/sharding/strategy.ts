import { checkOptions, is } from '@troupe/core'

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

/** Tells the options of a strategy from the list that programs of 0.4.0 and earlier pass instead. */
export function hasOption<K extends string>(given: unknown, name: K): given is Readonly<Record<K, unknown>> {
  return typeof given === 'object' && given !== null && Object.hasOwn(given, name)
}

/** Rejects other options than `names`. The strategy checks their values. @throws {UnknownOptionError} */
export function checked<O extends object>(strategy: string, options: O, ...names: readonly (keyof O & string)[]): O {
  checkOptions(strategy, options, Object.fromEntries(names.map((name) => [name, is.anything])))
  return options
}
