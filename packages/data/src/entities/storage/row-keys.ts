/*
 * The row keys of entities. All rows of an entity have the same position, so that one write changes them atomically.
 *
 * Replicas compute positions when they apply a write, and all must agree. So each kind of row has one of the three forms that the
 * first release can place: `e` + key, `a` + 4 characters + key, or `v` + 1 character + key + 4 characters.
 */
import { hash32 } from '@troupe/core'
import { evenStarts, hashOf, type Partition } from '../../rows/partition.ts'
import { ordered } from '../../rows/table.ts'

const STATE = 'e'
/** The prefix of the alarm index. */
export const ALARMS = 'a'
const BESIDE = 'v'
/** The prefix of side rows. The second character of an event row is the length of its key, which is smaller. */
export const SIDE_ROWS: string = `${BESIDE}\u03ff`
/** The prefix of the outbox, which sorts after side rows. */
export const OUTBOX: string = `${BESIDE}\u0400`
/** The prefix of request ids, which sorts after the outbox. */
export const IDS: string = `${BESIDE}\u0401`

export const byEntity: Partition = {
  name: 'entities',
  isOrdered: false,
  positionOf: (row) => positionOf(keyOf(row)),
  starts: evenStarts,
}

/** The key of the entity that a row belongs to. */
export function keyOf(row: string): string {
  if (row.startsWith(BESIDE)) return row.slice(2, -4)
  return row.slice(row.startsWith(ALARMS) ? 5 : 1)
}

export function positionOf(key: string): string {
  return hashOf(key)
}

export function stateRow(key: string): string {
  return STATE + key
}

/** Index rows sort by time. */
export function alarmRow(atMs: number, key: string): string {
  return ALARMS + ordered(atMs) + key
}

/** The events of an entity are adjacent, because the key length separates them from those of other keys. */
export function eventRow(key: string, number: number): string {
  return BESIDE + String.fromCharCode(key.length) + key + ordered(number)
}

/** A side row holds the parts of an entity's row that a node of the first release could drop. */
export function sideRow(key: string): string {
  return SIDE_ROWS + key + ordered(0)
}

export function outboxRow(key: string, number: number): string {
  return OUTBOX + key + ordered(number)
}

/** Ids with the same 53-bit hash share a row. */
export function idRow(key: string, id: string): string {
  return IDS + key + ordered(hash32(id) * 2 ** 21 + (hash32(id, 0x9e3779b9) >>> 11))
}

/** The maximum size of a change in a write, without a revision and an expiry. A character takes up to 3 bytes. */
export function bytesOfChange(row: string, valueBytes: number): number {
  return 3 * row.length + valueBytes + 24
}
