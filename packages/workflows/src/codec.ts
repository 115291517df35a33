import { DataCodec, NotSerializableError } from '@troupe/core/internal'

export const codec: DataCodec = /* @__PURE__ */ new DataCodec()

/** The limit of a row and of a reply. The entities of this package have room for their own fields around such a value. */
export const MAX_VALUE_BYTES: number = 15 * 1024 * 1024

/** @param subject names the value in the error @throws {NotSerializableError} */
export function encodeData(subject: string, value: unknown): Uint8Array {
  try {
    return codec.encode(value)
  } catch (error) {
    if (error instanceof NotSerializableError)
      error.message = error.message.replace(/^message "data"/, () => subject).replace(' and refs only', ' only')
    throw error
  }
}

const MAX_SEARCHED_DEPTH = 8

/** A copy of plain objects and arrays, without the properties that hold one of `functions`. */
export function withoutFunctions(value: unknown, functions: readonly unknown[], depth = 0): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || depth === MAX_SEARCHED_DEPTH)
    return value
  if (Array.isArray(value)) return value.map((item) => withoutFunctions(item, functions, depth + 1))
  const fields = Object.entries(value)
  const kept = fields.filter(([, field]) => !functions.includes(field))
  if (Object.getPrototypeOf(value) !== Object.prototype && kept.length === fields.length) return value
  return Object.fromEntries(kept.map(([name, field]) => [name, withoutFunctions(field, functions, depth + 1)]))
}
