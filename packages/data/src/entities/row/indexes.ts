/*
 * An index has one row for each entity with a value. That row is in the entity's shard, and changes in the same write as the state,
 * so an index never lags. A listing asks every shard.
 */
import { hash32, InvalidOptionError } from '@troupe/core'
import { indexRow } from '../format/row-keys.ts'
import { type IndexValue, SORTED, sortedTerm } from '../format/sorted-terms.ts'

type Omitted = null | undefined

/** An index that lists entities in the order of a value, or of an array of values. */
interface SortedIndex {
  readonly sortBy: (state: never) => IndexValue | Omitted | readonly (IndexValue | Omitted)[]
}

/** By name. */
export type Indexes = Readonly<Record<string, ((state: never) => IndexValue | Omitted) | SortedIndex>>

const MAX_INDEXES = 16
const MAX_NAME_LENGTH = 64
const MAX_VALUE_LENGTH = 256
const MAX_SORTED_VALUES = 8
/** The maximum size of the change of an index row in a write, together with its term in the entity's row. */
export const TERM_BYTES = 8_192

const VALUES = `a string of at most ${MAX_VALUE_LENGTH} characters, a finite number or a boolean`
const ARRAYS = `an array of 1 to ${MAX_SORTED_VALUES} values, whose strings have at most ${MAX_VALUE_LENGTH} characters in total`

/** @throws {InvalidOptionError} */
export function checkIndexes(indexes: unknown): void {
  const entries = typeof indexes === 'object' && indexes !== null ? Object.entries(indexes) : null
  const isValid = entries?.every(([name, index]) => name.length <= MAX_NAME_LENGTH && isIndex(index))
  if (isValid === true && entries!.length <= MAX_INDEXES) return
  const expected =
    `an object with at most ${MAX_INDEXES} index functions or { sortBy: function }, ` +
    `each with a name of at most ${MAX_NAME_LENGTH} characters`
  throw new InvalidOptionError('entity', 'index', expected, indexes)
}

function isIndex(index: Partial<SortedIndex> | null | undefined): boolean {
  return typeof index === 'function' || (typeof index?.sortBy === 'function' && Object.keys(index).length === 1)
}

export function isSorted(index: Indexes[string]): index is SortedIndex {
  return typeof index !== 'function'
}

/** @throws {InvalidOptionError} */
export function checkedValue(where: string, name: string, value: unknown): IndexValue {
  const isValid =
    typeof value === 'string' ? value.length <= MAX_VALUE_LENGTH : typeof value === 'boolean' || Number.isFinite(value)
  if (!isValid) throw new InvalidOptionError(where, name, VALUES, value)
  return value as IndexValue
}

/** Some of the indexes, in the order of the names. */
export function indexesNamed(indexes: Indexes, names: readonly string[]): Indexes {
  return Object.fromEntries(names.map((name) => [name, indexes[name]!]))
}

/** The names of indexes, with the source texts of their functions. */
export function sourcesOf(indexes: Indexes): string[][] {
  const sources = Object.entries(indexes).map(([name, index]) =>
    isSorted(index) ? [name, SORTED, String(index.sortBy)] : [name, String(index)],
  )
  return sources.sort()
}

export function digestOfSources(indexes: Indexes): string {
  const text = JSON.stringify(sourcesOf(indexes))
  return `${hash32(text)} ${hash32(text, 1)}`
}

/** An unsorted index and a value, as one string. @throws {InvalidOptionError} */
export function termOf(where: string, name: string, value: unknown): string {
  return String.fromCharCode(name.length) + name + (typeof value)[0] + String(checkedValue(where, name, value))
}

/** The name of the index that a term belongs to. */
export function indexNameOf(term: string): string {
  const at = term.startsWith(SORTED) ? 1 : 0
  return term.slice(at + 1, at + 1 + term.charCodeAt(at))
}

/** The terms under which a state is listed. @throws {InvalidOptionError | KeyspaceLimitError} and what an index throws */
export function termsOf(indexes: Indexes, state: object, key: string, path: string): readonly string[] {
  const terms: string[] = []
  for (const [name, index] of Object.entries(indexes)) {
    const value = (isSorted(index) ? index.sortBy(state as never) : index(state as never)) ?? null
    if (value === null) continue
    const where = `index of ${path}`
    const term = isSorted(index) ? sortedTermOf(where, name, value) : termOf(where, name, value)
    if (term === null) continue
    // A key that is too long must fail the turn, not its write.
    indexRow(term, key)
    terms.push(term)
  }
  return terms
}

/** @returns null if the index omits the entity @throws {InvalidOptionError} */
function sortedTermOf(where: string, name: string, result: unknown): string | null {
  const given: readonly unknown[] = Array.isArray(result) ? [...result] : [result]
  if (given.some((value) => value === null || value === undefined)) return null
  const values = given.map((value) => checkedValue(where, name, value))
  const { length } = values.filter((value) => typeof value === 'string').join('')
  if (values.length === 0 || values.length > MAX_SORTED_VALUES || length > MAX_VALUE_LENGTH)
    throw new InvalidOptionError(where, name, ARRAYS, result)
  return sortedTerm(name, values)
}

export function areSameTerms(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((term) => b.includes(term))
}
