import { InvalidOptionError } from '@troupe/core'
import { checkOptions, type OptionCheck } from '@troupe/core/internal/kernel'

/** Returns the key of a message, or undefined if it has none. A number or a bigint counts as its digits. */
export type KeyFinder = (name: string, payload: unknown) => string | number | bigint | undefined

/** The key of a request: the payload itself if it is a string, else its `key` if that is a string, a number or a bigint. */
export function keyOfPayload(_name: string, payload: unknown): string | undefined {
  if (typeof payload === 'string') return payload
  if (typeof payload !== 'object' || payload === null || !('key' in payload)) return undefined
  return isKey(payload.key) ? `${payload.key}` : undefined
}

/**
 * Returns the key of a message for strategies.
 *
 * @throws {InvalidOptionError} for an invalid key, such as an object: all of them would have the same hash
 */
export function keyBy(find: KeyFinder, name: string, payload: unknown): string | undefined {
  const key = payload === undefined ? keyWithoutPayload(find, name) : find(name, payload)
  if (isKey(key)) return `${key}`
  if (key === undefined || key === null) return undefined
  throw new InvalidOptionError('balancing', 'key', 'a function that returns a string, a number or undefined', key)
}

/** Such a message may have a key by its name. It has none if `find` tries to read its payload. */
function keyWithoutPayload(find: KeyFinder, name: string): unknown {
  try {
    return find(name, undefined)
  } catch (error) {
    if (error instanceof TypeError) return undefined
    throw error
  }
}

/**
 * Makes `find` throw for a payload without a key. The key is not guessed from a number or an `id`: equal ones would send all requests to
 * one target. A message without a payload needs no key.
 */
export function requiringKeys(
  find: KeyFinder,
  advice = 'return it from the option `key`, such as `key: (name, payload) => payload.id`',
): KeyFinder {
  return (name, payload) => {
    const key = keyBy(find, name, payload)
    if (key !== undefined || payload === undefined) return key
    const got = find === keyOfPayload ? ((payload as { readonly key?: unknown } | null)?.key ?? payload) : key
    throw new InvalidOptionError('balancing', `key of ${name}`, `a string or a number; ${advice}`, got)
  }
}

/** Checks the options of a strategy by key, which gets its keys from the router. @throws {InvalidOptionError | UnknownOptionError} */
export function checkKeyedOptions(
  strategy: string,
  options: object | undefined,
  checks: Readonly<Record<string, OptionCheck>> = {},
): void {
  const { key } = Object(options)
  const expected = 'passed to the balancer, pool or group instead, as in `balancer({ strategy, key })`'
  if (key !== undefined) throw new InvalidOptionError(strategy, 'key', expected, key)
  checkOptions(strategy, options, checks)
}

function isKey(value: unknown): value is string | number | bigint {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'bigint'
}
