import { DataCodec, NotSerializableError } from '@troupe/core'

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
