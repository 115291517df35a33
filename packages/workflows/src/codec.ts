import { FrameTooLargeError, NotSerializableError } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { KeyspaceLimitError } from '@troupe/data'
import { ValueHash } from '@troupe/data/internal'

export const codec: DataCodec = /* @__PURE__ */ new DataCodec()

/** The limit of a row and of a reply. The entities of this package have room for their own fields around such a value. */
export const MAX_VALUE_BYTES: number = 15 * 1024 * 1024

/**
 * @param subject names the value in the error
 * @param refusal makes the error for a value above `maxBytes`, from a sentence about its size
 * @returns a view into a larger buffer
 * @throws {NotSerializableError}
 */
export function encodeData(
  subject: string,
  value: unknown,
  maxBytes: number,
  refusal: (excess: string) => Error,
): Uint8Array {
  try {
    return codec.encode(value, maxBytes)
  } catch (error) {
    if (error instanceof FrameTooLargeError) throw refusal(`${subject} has at least ${error.sizeBytes} bytes`)
    if (error instanceof NotSerializableError)
      error.message = error.message.replace(/^message "data"/, () => subject).replace(' and refs only', ' only')
    throw error
  }
}

/** Encodes the payload of a job. @returns a view into a larger buffer @throws {NotSerializableError | KeyspaceLimitError} */
export function encodeJob(subject: string, value: unknown): Uint8Array {
  return encodeData(subject, value, MAX_VALUE_BYTES, tooLargeJob)
}

function tooLargeJob(excess: string): Error {
  const limit = 'at most 15 MiB is allowed, so store the data elsewhere and add its key'
  return new KeyspaceLimitError('value', `${excess}; ${limit}`)
}

/** A hash of an encoded value, in which the order of fields does not count. */
export function hashOf(bytes: Uint8Array): number {
  return new ValueHash(Number.POSITIVE_INFINITY).of(codec.decode(bytes))
}

export function areEqual(first: Uint8Array, second: Uint8Array): boolean {
  return first.length === second.length && first.every((byte, i) => byte === second[i])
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
