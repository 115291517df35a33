import type { Carrier } from '@troupe/core/internal/operations'
import { MIB } from '../../rows/limits.ts'

/** No row and no message is larger. The encoding of a value stops there, and each use has a lower limit of its own. */
const MAX_BYTES = 16 * MIB

/** Encodes the values of users. The methods that start with `view` return a part of a buffer that the next call overwrites. */
export class EntityCodec {
  readonly #carrier: Carrier

  constructor(carrier: Carrier) {
    this.#carrier = carrier
  }

  /** Encodes a tree of data and refs to entities. A user's value needs `encodeValue`. @throws {NotSerializableError | FrameTooLargeError} */
  encodeStored(value: unknown): Uint8Array {
    return this.viewStored(value).slice()
  }

  viewStored(value: unknown): Uint8Array {
    return this.#carrier.storedCodec.encode(value, MAX_BYTES)
  }

  /** Encodes a payload or an answer, with any refs. @throws {NotSerializableError | FrameTooLargeError} */
  encode(value: unknown, message: string): Uint8Array {
    return this.view(value, message).slice()
  }

  view(value: unknown, message: string): Uint8Array {
    return this.#carrier.encode(value, message, MAX_BYTES)
  }

  decode(bytes: Uint8Array): unknown {
    // Decoded byte strings are views into the input, and the user may mutate them. CBOR integers start below 0x40, and need no
    // copy.
    return this.#carrier.decode(bytes[0]! < 0x40 ? bytes : bytes.slice())
  }
}
