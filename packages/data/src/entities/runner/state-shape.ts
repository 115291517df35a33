/** Compares a saved state with the initial state of the current program. */

type Fields = Readonly<Record<string, unknown>>

/**
 * Finds a difference that the defaults of `ctx.state` do not repair: a field of another type, a nested field that is missing, or a
 * renamed field. `null` and `undefined` fit any type. The elements of collections are not compared.
 *
 * @param deleted the fields that handlers have deleted
 * @returns a description of the first difference; null if there is none
 */
export function misfitOf(saved: object, initial: object, deleted: readonly string[]): string | null {
  if (!isPlain(saved) || !isPlain(initial)) return null
  const changed = changedField(saved, initial, '')
  if (changed !== null) return changed
  for (const added of absentFrom(saved, initial)) {
    const kind = kindOf(initial[added])
    if (kind === null || deleted.includes(added)) continue
    const old = absentFrom(initial, saved).find((name) => kindOf(saved[name]) === kind)
    if (old !== undefined) return `it has "${old}" but not "${added}", which may be a new name for that field`
  }
  return null
}

function changedField(saved: Fields, initial: Fields, path: string): string | null {
  for (const name of Object.keys(initial)) {
    const was = Object.hasOwn(saved, name) ? saved[name] : undefined
    const expected = initial[name]
    if (kindOf(was) === null || kindOf(expected) === null) continue
    if (kindOf(was) !== kindOf(expected)) return `"${path}${name}" is ${kindOf(was)} instead of ${kindOf(expected)}`
    if (!isPlain(was) || !isPlain(expected)) continue
    const missing = absentFrom(was, expected).find((field) => expected[field] !== undefined)
    // An object with other fields is a dictionary, or another member of a union.
    if (missing !== undefined && absentFrom(expected, was).length === 0)
      return `"${path}${name}.${missing}" is missing, because only top-level fields get their defaults`
    const nested = changedField(was, expected, `${path}${name}.`)
    if (nested !== null) return nested
  }
  return null
}

/** The fields of `other` that `fields` lacks. */
function absentFrom(fields: Fields, other: Fields): readonly string[] {
  return Object.keys(other).filter((name) => !Object.hasOwn(fields, name))
}

/** @returns null for a value whose type says nothing about the saved one */
function kindOf(value: unknown): string | null {
  if (typeof value === 'string') return 'a string'
  if (typeof value === 'number' || typeof value === 'bigint') return 'a number'
  if (typeof value === 'boolean') return 'a boolean'
  if (Array.isArray(value)) return 'an array'
  if (value instanceof Map) return 'a Map'
  if (value instanceof Set) return 'a Set'
  if (value instanceof Date) return 'a Date'
  return isPlain(value) ? 'an object' : null
}

function isPlain(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
