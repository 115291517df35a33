import { type Actor, type Clock, hash32, type Ref } from '@troupe/core'
import type { KeyspaceMessages } from './keyspace-messages.ts'
import type { Listing, Span } from './operations.ts'

/** Assigns keys to shards by their position. Positions are compared as strings, by UTF-16 code units. */
export interface Partition {
  readonly name: string
  /** Whether positions follow key order, so that adjacent keys are in one shard. */
  readonly isOrdered: boolean
  positionOf(key: string): string
  /** The start positions of a new keyspace's shards, in ascending order. The first is the empty string. */
  starts(shards: number): readonly string[]
  /** The span that contains the rows of a listing. Default: all positions. */
  spanOf?(listing: Listing): Span
  /**
   * An actor on each node that handles the requests, and stores rows under derived keys. For partitions that cannot place a row by
   * its key alone.
   *
   * @param rows accepts keys and values that exceed the users' limits by up to 128 characters or bytes
   * @param clock has the cluster's agreed wall time. Default: the clock of this node
   */
  front?(rows: Ref<KeyspaceMessages<unknown>>, clock?: Clock): Actor<KeyspaceMessages<unknown>>
}

/** The options that decide where rows are and how replicas agree. Nodes with different ones would undo each other's work. */
export interface Terms {
  readonly partition: string
  readonly replicate: string
  readonly copies: number
}

/** Spreads keys evenly. A listing queries all shards. */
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

/** The part of all hashes that lies before a position, from 0 to 1. */
export function fractionOf(position: string): number {
  return Number.parseInt(position.padEnd(8, '0').slice(0, 8), 16) / 2 ** 32
}

/** The inverse of `fractionOf`. */
export function positionAt(fraction: number): string {
  return hex(Math.floor(fraction * 2 ** 32))
}

const BYTES: readonly string[] = Array.from({ length: 256 }, (_, i) => i.toString(16).padStart(2, '0'))

/** Five times as fast as `toString(16)`, which takes 5 % of a write because each replica also computes the key's position. */
function hex(hash: number): string {
  return BYTES[hash >>> 24]! + BYTES[(hash >>> 16) & 255]! + BYTES[(hash >>> 8) & 255]! + BYTES[hash & 255]!
}

/** Keeps adjacent keys together, so that a listing queries few shards. Starts with one shard, which is split as it grows. */
export function byRange(): Partition {
  return { name: 'range', isOrdered: true, positionOf: (key) => key, starts: () => [''] }
}
