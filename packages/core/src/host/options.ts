import { InvalidOptionError, UnknownOptionError } from './errors.ts'

/** Returns what a value must be, or null if it is valid. */
export type OptionCheck = (value: unknown) => string | null

/**
 * Checks an options object: every key must be known, and every value valid. Options may be absent or undefined.
 *
 * @param where the function that takes the options, for messages: `createSystem`
 * @throws {UnknownOptionError} naming the nearest known key
 * @throws {InvalidOptionError} naming the key, what it must be and what it is
 */
export function checkOptions(
  where: string,
  given: object | undefined,
  known: Readonly<Record<string, OptionCheck>>,
): void {
  if (given === undefined) return
  if (typeof given !== 'object' || given === null) throw new InvalidOptionError(where, 'options', 'an object', given)
  // No list of keys, because this runs for every spawned actor.
  for (const option in given) {
    const value = (given as Readonly<Record<string, unknown>>)[option]
    const check = Object.hasOwn(known, option) ? known[option] : undefined
    if (check === undefined) {
      const names = Object.keys(known)
      throw new UnknownOptionError(where, option, names, nearest(option, names))
    }
    const expected = value === undefined ? null : check(value)
    if (expected !== null) throw new InvalidOptionError(where, option, expected, value)
  }
}

/**
 * Checks an options object with required options.
 *
 * @param required the options that must be present
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function requireOptions(
  where: string,
  given: object | undefined,
  required: Readonly<Record<string, OptionCheck>>,
  optional: Readonly<Record<string, OptionCheck>> = {},
): void {
  checkOptions(where, given, Object.assign({}, required, optional))
  for (const option in required) {
    const value: unknown = Reflect.get(given ?? {}, option)
    const expected = required[option]!(value)
    if (expected !== null) throw new InvalidOptionError(where, option, expected, value)
  }
}

/** Leaves out undefined options, which would replace their defaults when spread over them. */
export function defined<T extends object>(options: T | undefined): T {
  const values = Object.entries(options ?? {}).filter(([, value]) => value !== undefined)
  return Object.fromEntries(values) as T
}

/**
 * Checks options with a timeout only.
 *
 * @returns the timeout in ms
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function timeoutOf(
  where: string,
  options: { readonly timeoutMs?: number } | undefined,
  defaultMs: number,
): number {
  checkOptions(where, options, { timeoutMs: is.number(0, Infinity) })
  return options?.timeoutMs ?? defaultMs
}

/** Checks the delay of a timer, in ms. A negative one counts as 0. @throws {InvalidOptionError} unless it is a number */
export function delayOf(where: string, delayMs: number): number {
  return atLeast(0, where, 'delayMs', delayMs)
}

/** Checks the period of a repeated timer, in ms. It is at least 1, because one of 0 would block the process. */
export function periodOf(where: string, periodMs: number): number {
  return atLeast(1, where, 'periodMs', periodMs)
}

function atLeast(leastMs: number, where: string, option: string, ms: number): number {
  if (typeof ms !== 'number' || Number.isNaN(ms)) throw new InvalidOptionError(where, option, 'a number of ms', ms)
  return Math.max(leastMs, ms)
}

/** Checks for common options. Ranges include both ends. */
export const is = {
  string: (value: unknown): string | null => (typeof value === 'string' && value !== '' ? null : 'a non-empty string'),
  boolean: (value: unknown): string | null => (typeof value === 'boolean' ? null : 'true or false'),
  function: (value: unknown): string | null => (typeof value === 'function' ? null : 'a function'),
  object: (value: unknown): string | null => (typeof value === 'object' && value !== null ? null : 'an object'),
  /** An object or a function with these methods. `what` is the text for messages: `a transport`. */
  objectWith:
    (what: string, ...methods: readonly string[]): OptionCheck =>
    (value) =>
      methods.every((name) => typeof (value as Readonly<Record<string, unknown>> | null)?.[name] === 'function')
        ? null
        : what,
  array: (value: unknown): string | null => (Array.isArray(value) ? null : 'an array'),
  anything: (): string | null => null,
  integer:
    (min: number, max: number = Number.MAX_SAFE_INTEGER): OptionCheck =>
    (value) =>
      Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max
        ? null
        : `an integer ${range(min, max, Number.MAX_SAFE_INTEGER)}`,
  number:
    (min: number, max: number = Number.MAX_VALUE): OptionCheck =>
    (value) =>
      typeof value === 'number' && value >= min && value <= max
        ? null
        : `a number ${range(min, max, Number.MAX_VALUE)}`,
  oneOf:
    (...allowed: readonly string[]): OptionCheck =>
    (value) =>
      typeof value === 'string' && allowed.includes(value) ? null : `one of ${allowed.join(', ')}`,
} as const

function range(min: number, max: number, none: number): string {
  return max === none ? `of at least ${min}` : `from ${min} to ${max}`
}

/** The known name that is nearest to `word`; null if none is similar. */
function nearest(word: string, names: readonly string[]): string | null {
  let best: string | null = null
  let bestDistance = Math.max(2, Math.floor(word.length / 3)) + 1
  for (const name of names) {
    const distance = editDistance(word.toLowerCase(), name.toLowerCase())
    if (distance < bestDistance) {
      best = name
      bestDistance = distance
    }
  }
  return best
}

/** The Levenshtein distance: the number of insertions, deletions and substitutions from one word to the other. */
export function editDistance(from: string, to: string): number {
  const row = Array.from({ length: to.length + 1 }, (_, i) => i)
  for (const letter of from) {
    let corner = row[0]!++
    for (let i = 1; i < row.length; i++) {
      const above = row[i]!
      row[i] = Math.min(above + 1, row[i - 1]! + 1, corner + Number(letter !== to[i - 1]))
      corner = above
    }
  }
  return row[to.length]!
}
