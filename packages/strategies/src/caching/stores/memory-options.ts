import { InvalidOptionError } from '@troupe/core'
import { checkOptions, defined, is } from '@troupe/core/internal/kernel'
import { Adaptive } from '../eviction/adaptive.ts'
import type { KeyPolicy } from '../eviction/key-policy.ts'
import type { EvictionPolicy } from '../eviction/policy.ts'
import type { Removal } from './store.ts'

/** The limits of a `MemoryStore`, and its eviction policy. */
export interface MemoryStoreOptions<V> {
  /** Maximum number of entries. Default 10,000, or 1,000,000 with `maxSizeBytes`. */
  readonly maxEntries?: number
  /** Maximum sum of the sizes of all entries. It requires `sizeOf`. Default: no limit. */
  readonly maxSizeBytes?: number
  /** Returns the size of an entry in bytes, including the key if that matters. Default: 0 for each entry. */
  readonly sizeOf?: (value: V, key: string) => number
  /**
   * The policy that selects the entry to evict: an object that no other store uses. Default `new Adaptive()`, which
   * adapts to the load and comes close to the best of LRU, S3-FIFO and LIRS.
   */
  readonly policy?: KeyPolicy | EvictionPolicy
  /** An entry expires when it was neither read nor written for this long. Default: no limit. */
  readonly maxIdleMs?: number
  /** Called for each removed entry, after its removal. It may use the store. */
  readonly onRemoved?: (removal: Removal<V>) => void
}

/** 10,000 small values take a few MB. An option without a limit costs nothing. */
const DEFAULTS = {
  maxEntries: 10_000,
  maxSizeBytes: Number.POSITIVE_INFINITY,
  sizeOf: null,
  maxIdleMs: Number.POSITIVE_INFINITY,
  onRemoved: null,
} as const

/** All options with their values; null for functions that were not given. */
type MemoryStoreSettings<V> = Required<Omit<MemoryStoreOptions<V>, 'sizeOf' | 'onRemoved'>> & {
  readonly sizeOf: ((value: V, key: string) => number) | null
  readonly onRemoved: ((removal: Removal<V>) => void) | null
}

/** @throws {InvalidOptionError | UnknownOptionError} */
export function memoryStoreSettings<V>(options: MemoryStoreOptions<V>): MemoryStoreSettings<V> {
  checkOptions('MemoryStore', options, {
    maxEntries: is.integer(1),
    maxSizeBytes: is.number(1),
    sizeOf: is.function,
    policy: isPolicy,
    maxIdleMs: is.number(1),
    onRemoved: is.function,
  })
  if (options.maxSizeBytes !== undefined && options.sizeOf === undefined) throw withoutSizes('MemoryStore')
  // With a limit in bytes, the store should be filled up to that.
  const maxEntries = options.maxSizeBytes === undefined ? DEFAULTS.maxEntries : 1_000_000
  return { ...DEFAULTS, maxEntries, ...defined(options), policy: options.policy ?? new Adaptive() }
}

/** The error for `maxSizeBytes` without `sizeOf`: the limit would never be reached. */
export function withoutSizes(where: string): InvalidOptionError {
  return new InvalidOptionError(where, 'sizeOf', 'set together with maxSizeBytes', undefined)
}

/** The policies that were given to a store. */
const taken = new WeakSet<object>()

/** @throws {InvalidOptionError} for a policy that another store has, because it holds that store's entries */
export function takePolicy(policy: KeyPolicy | EvictionPolicy): KeyPolicy | EvictionPolicy {
  if (taken.has(policy)) throw new InvalidOptionError('MemoryStore', 'policy', 'a new policy for each store', policy)
  taken.add(policy)
  return policy
}

export function isSlotPolicy(policy: KeyPolicy | EvictionPolicy): policy is EvictionPolicy {
  return is.objectWith('a policy', 'evict', 'insert', 'touch')(policy) === null
}

/** @throws {InvalidOptionError} */
export function checkKeyPolicy(policy: KeyPolicy): KeyPolicy {
  for (const method of ['added', 'removed', 'victim']) {
    const expected = is.objectWith(`a policy with the method ${method}()`, method)(policy)
    if (expected !== null) throw new InvalidOptionError('MemoryStore', 'policy', expected, policy)
  }
  return policy
}

function isPolicy(value: unknown): string | null {
  return typeof value === 'object' && value !== null ? null : 'a policy, such as new Lru()'
}
