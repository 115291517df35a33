import { DataCodec, is, NotSerializableError, type OptionCheck } from '@troupe/core'
import type { EntitiesOptions } from '@troupe/data'

/** The options that workflows and queues pass to `entities`, which checks their values. */
export const STORAGE_OPTIONS: Record<keyof Omit<EntitiesOptions, 'name'>, OptionCheck> = {
  ...{ disk: is.anything, copies: is.anything, rows: is.anything, replaceAfterMs: is.anything, reads: is.anything },
  ...{ runsEntities: is.anything, shards: is.anything, maxShardBytes: is.anything, spread: is.anything },
  ...{ idleMs: is.anything, maxActive: is.anything },
}

export const codec: DataCodec = /* @__PURE__ */ new DataCodec()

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
