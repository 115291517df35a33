import { InvalidOptionError, type Logger } from '@troupe/core'

/** Returns the key of a message, or undefined if it has none. A number counts as its digits. */
export type KeyFinder = (name: string, payload: unknown) => string | number | undefined

/** The key of a request: the payload itself if it is a string, else its `key` if that is a string or a number. */
export function keyOfPayload(_name: string, payload: unknown): string | undefined {
  if (typeof payload === 'string') return payload
  if (typeof payload !== 'object' || payload === null || !('key' in payload)) return undefined
  return typeof payload.key === 'string' || typeof payload.key === 'number' ? `${payload.key}` : undefined
}

/**
 * Returns the key of a message for strategies.
 *
 * @throws {InvalidOptionError} for an invalid key, such as an object: all of them would have the same hash
 */
export function keyBy(find: KeyFinder, name: string, payload: unknown): string | undefined {
  const key: unknown = find(name, payload)
  if (typeof key === 'string') return key
  if (typeof key === 'number') return `${key}`
  if (key === undefined || key === null) return undefined
  throw new InvalidOptionError('balancing', 'key', 'a function that returns a string, a number or undefined', key)
}

/** Maximum number of message names that get a warning. */
const MAX_WARNINGS = 100

/**
 * Adds a warning for the first payload of each message that has no key. The key is not guessed from a number or an `id`: equal ones
 * would send all requests of a working program to one target.
 */
export function warnOfMissingKeys(
  find: KeyFinder,
  log: Pick<Logger, 'warn'>,
  advice = 'return its key from the option `key`, such as `key: (name, payload) => payload.id`',
): KeyFinder {
  const warned = new Set<string>()
  return (name, payload) => {
    const key = keyBy(find, name, payload)
    if (key !== undefined || payload === undefined || warned.has(name) || warned.size >= MAX_WARNINGS) return key
    warned.add(name)
    log.warn(`"${name}" has no key, so equal requests reach different targets; ${advice}`)
    return undefined
  }
}
