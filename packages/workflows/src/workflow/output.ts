import type { EntityRows } from '@troupe/data'
import { encodeData } from '../codec.ts'
import { limit } from './history.ts'
import type { OutputRow } from './messages.ts'

/** The latest value is part of the run's state, which each turn writes. */
const MAX_BYTES = 16 * 1024
const KEPT_VALUES = 10_000
const PAGE_VALUES = 200

/** @throws {NotSerializableError | WorkflowError} */
export function encodePublished(value: unknown): Uint8Array {
  return encodeData('a published value', value, MAX_BYTES, tooLarge).slice()
}

function tooLarge(excess: string): Error {
  return limit(`${excess}; at most 16 KiB is allowed, so publish it in chunks`)
}

/** Adds a value to the output of a run, and deletes the oldest one if the output is full. */
export function appendOutput(rows: EntityRows<Uint8Array, number>, value: Uint8Array): void {
  const key = rows.append(value)
  if (key > KEPT_VALUES) rows.delete(key - KEPT_VALUES)
}

/** Deletes all values. The keys of later ones continue after theirs. */
export async function clearOutput(rows: EntityRows<Uint8Array, number>): Promise<void> {
  const [[first], [last]] = await Promise.all([rows.list({ limit: 1 }), rows.list({ limit: 1, reverse: true })])
  if (first !== undefined) for (let key = first.key; key <= last!.key; key++) rows.delete(key)
}

/** The values after a key. The last page of a run that has ended is the mark of its end. */
export async function outputAfter(
  rows: EntityRows<Uint8Array, number>,
  after: number,
  hasEnded: boolean,
): Promise<readonly OutputRow[]> {
  const page = await rows.list({ start: after + 1, limit: PAGE_VALUES })
  return page.length === 0 && hasEnded ? [{ key: after + 1, value: null }] : page
}
