/** JSON in which an object with one field, such as `{"$date":"..."}`, stands for a value that JSON lacks. Both sides use it. */

/** Each reads the content of its field. @returns null for an invalid one */
const TAGS: Readonly<Record<string, (content: unknown) => { readonly value: unknown } | null>> = {
  $undefined: () => ({ value: undefined }),
  // Every node can decode an integer of this length.
  $bigint: (text) => (matches(text, /^-?\d{1,2400}$/) ? { value: BigInt(text) } : null),
  $number: (text) => (matches(text, /^(NaN|-?Infinity|-?\d[\d.e+-]*)$/) ? { value: Number(text) } : null),
  $date: (text) => (isDate(text) ? { value: new Date(text) } : null),
  $bytes: (text) => (typeof text === 'string' ? { value: Uint8Array.fromBase64(text) } : null),
  $set: (items) => (Array.isArray(items) ? { value: new Set(items.map(revived)) } : null),
  $map: (pairs) =>
    Array.isArray(pairs) && pairs.every((pair) => Array.isArray(pair) && pair.length === 2)
      ? { value: new Map(pairs.map(revived) as [unknown, unknown][]) }
      : null,
  $object: (object) => (isPlain(object) ? { value: revivedFields(object) } : null),
}

/** @throws {TypeError} for a value that has no JSON form, such as a ref */
export function toJson(value: unknown): string {
  return JSON.stringify(tagged(value))
}

/** Replaces the tags in the result of `JSON.parse`, in place. @throws for an invalid tag */
export function revived(json: unknown): unknown {
  if (typeof json !== 'object' || json === null) return json
  if (Array.isArray(json)) return json.map(revived)
  const object = json as Record<string, unknown>
  const names = Object.keys(object)
  const tag = tagOf(names)
  if (tag === null) return revivedFields(object, names)
  const read = TAGS[tag]!(object[tag])
  if (read === null) throw new TypeError(`the content of "${tag}" is invalid`)
  return read.value
}

function revivedFields(object: Record<string, unknown>, names = Object.keys(object)): object {
  for (const name of names) {
    const field = object[name]
    if (typeof field === 'object') object[name] = revived(field)
  }
  return object
}

/** Returns a copy that has only the values of JSON. @throws {TypeError} */
export function tagged(value: unknown): unknown {
  if (typeof value === 'number') return isExact(value) ? value : { $number: String(value) }
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value
  if (value === undefined) return { $undefined: true }
  if (typeof value === 'bigint') return { $bigint: String(value) }
  if (Array.isArray(value)) return [...value].map(tagged)
  if (isPlain(value)) return taggedFields(value)
  if (value instanceof Date) return { $date: value.toISOString() }
  if (value instanceof Uint8Array) return { $bytes: value.toBase64() }
  if (value instanceof Set) return { $set: tagged([...value]) }
  if (value instanceof Map) return { $map: tagged([...value]) }
  throw new TypeError(`${(value as object).constructor?.name} has no JSON form; send plain data`)
}

function taggedFields(value: Record<string, unknown>): object {
  // The spread makes `__proto__` an own field, so that setting it changes no prototype.
  const object = { ...value }
  const names = Object.keys(object)
  for (const name of names) {
    const field = object[name]
    if (field === undefined) delete object[name]
    else if (typeof field !== 'string') object[name] = tagged(field)
  }
  const mayBeTag = names.some((name) => name[0] === '$')
  return mayBeTag && tagOf(Object.keys(object)) !== null ? { $object: object } : object
}

/** A server rejects an integer beyond 2^53, because its digits may have been lost. From 1e21 on, JSON has an exponent. */
function isExact(number: number): boolean {
  const size = Math.abs(number)
  return size <= Number.MAX_SAFE_INTEGER || (size >= 1e21 && size < Infinity)
}

function tagOf(names: readonly string[]): string | null {
  return names.length === 1 && Object.hasOwn(TAGS, names[0]!) ? names[0]! : null
}

/** Also true for an object of another realm. */
export function isPlain(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  const prototype = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}

function matches(text: unknown, pattern: RegExp): text is string {
  return typeof text === 'string' && pattern.test(text)
}

/** `Date` would take 31 February for a day in March, and a time without an offset for one in the server's zone. */
function isDate(text: unknown): text is string {
  if (!matches(text, /^([+-]\d\d)?\d{4}-\d\d-\d\d(T[\d:.]+(Z|[+-]\d\d:\d\d))?$/)) return false
  const [day] = text.split('T')
  return !Number.isNaN(Date.parse(text)) && new Date(day!).toISOString().startsWith(day!)
}
