import type { Carrier } from '@troupe/core/internal'

/** Encodes the values of users. The methods that start with `view` return a part of a buffer that the next call overwrites. */
export class EntityCodec {
  readonly #carrier: Carrier

  constructor(carrier: Carrier) {
    this.#carrier = carrier
  }

  /** Encodes a state, an event or the payload of an alarm: data and refs to entities. @throws {NotSerializableError} */
  encodeStored(value: unknown): Uint8Array {
    return this.viewStored(value).slice()
  }

  viewStored(value: unknown): Uint8Array {
    return this.#carrier.storedCodec.encode(value)
  }

  /** Encodes a payload or an answer, with any refs. @throws {NotSerializableError} */
  encode(value: unknown, message: string): Uint8Array {
    return this.view(value, message).slice()
  }

  view(value: unknown, message: string): Uint8Array {
    return this.#carrier.encode(value, message)
  }

  decode(bytes: Uint8Array): unknown {
    // Decoded byte strings are views into the input, and the user may mutate them. CBOR integers start below 0x40, and need no
    // copy.
    return this.#carrier.decode(bytes[0]! < 0x40 ? bytes : bytes.slice())
  }
}
