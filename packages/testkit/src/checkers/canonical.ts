import { HistoryError } from './history-error.ts'

/** Maximum nesting of a value. Deeper ones are a mistake or refer to themselves, and would overflow the stack. */
const MAX_DEPTH = 500

/**
 * Returns equal texts for values of equal content, and different texts otherwise. Checkers compare values by them. Keys
 * of objects are sorted, and an absent value equals `undefined`. Maps, sets, bytes, dates, errors and big integers
 * differ from plain objects.
 *
 * @throws {HistoryError} when a value is nested deeper than 500
 */
export function canonical(value: unknown): string {
  return text(value, 0)
}

function text(value: unknown, depth: number): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value !== 'object' || value === null) return Object.is(value, -0) ? '0' : String(value)
  if (depth > MAX_DEPTH) throw new HistoryError(`a value is circular, or nested deeper than ${MAX_DEPTH}`)
  if (value instanceof Date) return `date[${value.getTime()}]`
  if (Error.isError(value)) return `error[${JSON.stringify([value.name, value.message])}]`
  const inner = (member: unknown): string => text(member, depth + 1)
  if (Array.isArray(value)) return `[${value.map(inner).join()}]`
  if (value instanceof Map) return `map${sorted([...value].map(inner))}`
  if (value instanceof Set) return `set${sorted([...value].map(inner))}`
  if (value instanceof Uint8Array) return `bytes[${value.join()}]`
  const present = Object.entries(value).filter(([, member]) => member !== undefined)
  return `{${sorted(present.map(([name, member]) => `${JSON.stringify(name)}:${inner(member)}`))}}`
}

function sorted(texts: string[]): string {
  return `[${texts.sort().join()}]`
}
