/** Maximum of values that are counted of a payload. */
const MAX_VALUES = 1_000
/** Bytes that an object costs besides its content. */
const OBJECT_BYTES = 32

/**
 * About how many bytes a payload holds. A number counts 8, a string 2 for each character, a byte array its length,
 * an object the sum of its first 1,000 values. O(values counted).
 */
export function payloadSize(payload: unknown): number {
  let sizeBytes = 0
  const left: unknown[] = [payload]
  for (let seen = 0; left.length > 0 && seen < MAX_VALUES; seen++) {
    const value = left.pop()
    if (typeof value === 'string') sizeBytes += 2 * value.length
    else if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) sizeBytes += value.byteLength
    else if (typeof value === 'object' && value !== null) sizeBytes += OBJECT_BYTES + pushContent(value, left)
    else sizeBytes += 8
  }
  return sizeBytes
}

/** @returns bytes of the keys */
function pushContent(value: object, left: unknown[]): number {
  const most = left.length + MAX_VALUES
  if (value instanceof Map || value instanceof Set || Array.isArray(value)) {
    for (const item of value) {
      if (left.length >= most) break
      if (value instanceof Map) left.push(...(item as [unknown, unknown]))
      else left.push(item)
    }
    return 0
  }
  let sizeBytes = 0
  for (const key in value) {
    if (left.length >= most) break
    if (!Object.hasOwn(value, key)) continue
    sizeBytes += 2 * key.length
    left.push((value as Readonly<Record<string, unknown>>)[key])
  }
  return sizeBytes
}
