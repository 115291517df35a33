import { type Actor, type Clock, hash32, type Ref } from '@troupe/core'
import type { KeyspaceMessages } from '../client/protocol.ts'
import type { Listing, Span } from './operations.ts'

/** Decides which keys lie together. Positions are compared as strings, by UTF-16 code units. */
export interface Partition {
  readonly name: string
  /** Whether positions are in the order of the keys, so that neighbouring keys lie in one shard. */
  readonly isOrdered: boolean
  positionOf(key: string): string
  /** Where the shards of a new keyspace begin: the first at the empty string, in ascending order. */
  starts(shards: number): readonly string[]
  /** Where the rows of a listing lie. Default: anywhere. */
  spanOf?(listing: Listing): Span
  /**
   * An actor on each node that takes the requests, and stores rows under keys of its own. For partitions that cannot place a
   * row by its key alone.
   *
   * @param rows takes keys and values that are up to 128 characters or bytes larger than those of users
   * @param clock its wall clock is the one on which the nodes agree. Default: that of this node
   */
  front?(rows: Ref<KeyspaceMessages<unknown>>, clock?: Clock): Actor<KeyspaceMessages<unknown>>
}

/** Spreads keys evenly. A listing asks all shards. */
export function byHash(): Partition {
  return { name: 'hash', isOrdered: false, positionOf: hashOf, starts: evenStarts }
}

/** 8 hexadecimal digits. */
export function hashOf(text: string): string {
  return hex(hash32(text))
}

/** Divides the hashes into equal parts. */
export function evenStarts(parts: number): readonly string[] {
  return Array.from({ length: parts }, (_, i) => (i === 0 ? '' : hex(Math.ceil((i * 2 ** 32) / parts))))
}

const BYTES: readonly string[] = Array.from({ length: 256 }, (_, i) => i.toString(16).padStart(2, '0'))

/** A fifth of the time of `toString(16)`, which takes 5 % of a write: each copy needs the position of the key too. */
function hex(hash: number): string {
  return BYTES[hash >>> 24]! + BYTES[(hash >>> 16) & 255]! + BYTES[(hash >>> 8) & 255]! + BYTES[hash & 255]!
}

/** Keeps neighbouring keys together, so that a listing asks few shards. Begins with one shard, which is split as it grows. */
export function byRange(): Partition {
  return { name: 'range', isOrdered: true, positionOf: (key) => key, starts: () => [''] }
}
