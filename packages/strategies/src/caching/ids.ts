import { InvalidOptionError } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'
import type { Loadable, LoadedMany } from './cache-options.ts'

/** A tag, or a key in the result of `loadMany`. A database returns numbers where a URL has strings, so `7` and `'7'` are the same. */
export type CacheId = string | number | bigint

export function areIds(value: unknown): value is readonly CacheId[] {
  return Array.isArray(value) && value.every(isId)
}

/** The value that an error names: the first wrong tag, or all of `tags` if that is no array. */
export function wrongTagIn(tags: unknown): unknown {
  return Array.isArray(tags) ? tags.find((tag) => !isId(tag)) : tags
}

function isId(value: unknown): boolean {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'bigint'
}

/** @returns null without any tag @throws {InvalidOptionError} */
export function tagsOf(tags: unknown): readonly string[] | null {
  if (tags === undefined || tags === null) return null
  if (!areIds(tags))
    throw new InvalidOptionError('cache value', 'tags', 'an array of strings or numbers', wrongTagIn(tags))
  return tags.length === 0 ? null : tags.map(String)
}

/** The tags as strings, and the numbers among them too, because an owner of 0.5.0 does not convert those. @throws {InvalidOptionError} */
export function tagsForOwners(ids: readonly CacheId[]): readonly string[] {
  return [...new Set([...(tagsOf(ids) ?? []), ...(ids as readonly string[])])]
}

/** The value of each key in the result of `loadMany`. @throws {InvalidOptionError} */
export function valuesOf(keys: readonly string[], values: LoadedMany<unknown>): Loadable<unknown>[] {
  const wrong = is.objectWith('a function that returns a Map', 'get')(values)
  if (wrong !== null) throw new InvalidOptionError('cache', 'loadMany', wrong, values)
  const found = keys.map((key) => values.get(key))
  if (!found.includes(undefined) || !(Symbol.iterator in values)) return found
  const byKey = new Map<string, unknown>()
  for (const [id, value] of values) {
    if (!isId(id))
      throw new InvalidOptionError('cache', 'loadMany', 'a function whose Map has strings or numbers as keys', id)
    byKey.set(String(id), value)
  }
  return keys.map((key, i) => (found[i] === undefined ? byKey.get(key) : found[i]))
}
