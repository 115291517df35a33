/*
 * An index has one row for each entity with a value. That row is in the entity's shard, and changes in the same write as the state,
 * so an index never lags. A listing asks every shard.
 */
import { InvalidOptionError } from '@troupe/core'
import { indexRow } from '../format/row-keys.ts'

/** A value by which entities can be listed. A string has at most 256 characters. */
export type IndexValue = string | number | boolean

/** By name. */
export type Indexes = Readonly<Record<string, (state: never) => IndexValue | null | undefined>>

const MAX_INDEXES = 16
const MAX_NAME_LENGTH = 64
const MAX_VALUE_LENGTH = 256
/** The maximum size of the change of an index row in a write, together with its term in the entity's row. */
export const TERM_BYTES = 8_192

const VALUES = `a string of at most ${MAX_VALUE_LENGTH} characters, a finite number or a boolean`

/** @throws {InvalidOptionError} */
export function checkIndexes(indexes: unknown): void {
  const entries = typeof indexes === 'object' && indexes !== null ? Object.entries(indexes) : null
  const isValid = entries?.every(([name, read]) => name.length <= MAX_NAME_LENGTH && typeof read === 'function')
  if (isValid === true && entries!.length <= MAX_INDEXES) return
  const expected = `an object with at most ${MAX_INDEXES} index functions, each with a name of at most ${MAX_NAME_LENGTH} characters`
  throw new InvalidOptionError('entity', 'index', expected, indexes)
}

/** An index and a value, as one string. @throws {InvalidOptionError} */
export function termOf(where: string, name: string, value: unknown): string {
  const isValid =
    typeof value === 'string' ? value.length <= MAX_VALUE_LENGTH : typeof value === 'boolean' || Number.isFinite(value)
  if (!isValid) throw new InvalidOptionError(where, name, VALUES, value)
  return String.fromCharCode(name.length) + name + (typeof value)[0] + String(value)
}

/** The terms under which a state is listed. @throws {InvalidOptionError | KeyspaceLimitError} and what an index throws */
export function termsOf(index: Indexes, state: object, key: string, path: string): readonly string[] {
  const terms: string[] = []
  for (const [name, read] of Object.entries(index)) {
    const value = read(state as never) ?? null
    if (value === null) continue
    const term = termOf(`index of ${path}`, name, value)
    // A key that is too long must fail the turn, not its write.
    indexRow(term, key)
    terms.push(term)
  }
  return terms
}
