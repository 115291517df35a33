import { FrameTooLargeError } from '../host/errors.ts'
import type { Cbor, NoteRef, RefParts } from './cbor.ts'
import { MAX_MESSAGE_BYTES } from './well-formed.ts'

/** One encoded value, as a part of larger bytes. Making a view of it would cost more than decoding it. */
export interface Encoded {
  readonly bytes: Uint8Array
  readonly start: number
  readonly end: number
}

/**
 * Copies the value if it is less than half of its bytes. Otherwise a value that waits for long would keep them all in
 * memory.
 */
export function compacted(encoded: Encoded): Encoded {
  const { bytes, start, end } = encoded
  if (bytes.buffer.byteLength <= 2 * (end - start)) return encoded
  return { bytes: bytes.slice(start, end), start: 0, end: end - start }
}

/** A payload that is sent to many receivers, and is encoded once. */
export class SharedPayload<T = unknown> {
  readonly payload: T
  /** Number of waiting messages with this payload. While there are any, it is in memory once. */
  waiting = 0
  #encoded: Encoded | null = null
  /** The encoding for clients, if the payload has errors or addresses that they must not get. */
  #forClients: Encoded | null = null
  #tooLarge: FrameTooLargeError | null = null
  readonly #refs: RefParts[] = []
  #hasErrors = false

  constructor(payload: T) {
    this.payload = payload
  }

  /**
   * Runs `send`, and encodes the payload once for all messages that it sends. The payload must not change meanwhile.
   */
  during<R>(send: () => R): R {
    const outer = shared
    shared = this
    try {
      return send()
    } finally {
      shared = outer
    }
  }

  /** @throws {NotSerializableError | FrameTooLargeError} */
  encoded(cbor: Cbor, message: string, note: NoteRef | null): Encoded {
    this.#encoded ??= this.#encode(cbor, message)
    if (note === null) return this.#encoded
    // Each receiver is given the refs in it.
    for (const parts of this.#refs) note(parts)
    const hidesAddresses = note.aliasOf !== undefined && this.#refs.length > 0
    if (!hidesAddresses && !this.#hasErrors) return this.#encoded
    this.#forClients ??= cbor.encodePartNoting(this.payload, message, note)
    return this.#forClients
  }

  #encode(cbor: Cbor, message: string): Encoded {
    if (this.#tooLarge !== null) throw this.#tooLarge
    const note: NoteRef = (parts) => void this.#refs.push(parts)
    note.noteError = () => {
      this.#hasErrors = true
    }
    try {
      return cbor.encodePartNoting(this.payload, message, note, MAX_MESSAGE_BYTES)
    } catch (error) {
      if (error instanceof FrameTooLargeError) this.#tooLarge = error
      throw error
    }
  }

  /** The payload for clients in bytes of its own: some messages wait for long. */
  compacted(): Encoded | null {
    if (this.#forClients !== null) this.#forClients = compacted(this.#forClients)
    if (this.#encoded !== null) this.#encoded = compacted(this.#encoded)
    return this.#forClients ?? this.#encoded
  }
}

let shared: SharedPayload | null = null

/** For tests: forgets a `during` that was cut off. */
export function giveUpShared(): void {
  shared = null
}

/** Whether the payload is being sent to several receivers. */
export function isShared(payload: unknown): boolean {
  return sharedBy(payload) !== null
}

/** The payload's shared state. Null for a payload with one receiver. */
export function sharedBy(payload: unknown): SharedPayload | null {
  return shared !== null && shared.payload === payload ? shared : null
}

/** Encodes a shared payload, unless that has been done. @returns null for a payload with one receiver */
function encodedOnce(cbor: Cbor, payload: unknown, message: string, note: NoteRef | null): Encoded | null {
  return shared !== null && shared.payload === payload ? shared.encoded(cbor, message, note) : null
}

/**
 * @param note called for each ref in the payload
 * @param maxBytes the largest message that the receiver accepts
 * @throws {NotSerializableError | FrameTooLargeError}
 */
export function encodePayload(
  cbor: Cbor,
  payload: unknown,
  name: string,
  note: NoteRef | null = null,
  maxBytes: number = MAX_MESSAGE_BYTES,
): Encoded {
  const encoded =
    encodedOnce(cbor, payload, name, note) ??
    (note === null ? cbor.encodePart(payload, name, maxBytes) : cbor.encodePartNoting(payload, name, note, maxBytes))
  // A character takes at most 3 bytes.
  const sizeBytes = encoded.end - encoded.start + 3 * name.length
  if (sizeBytes > maxBytes) throw new FrameTooLargeError(sizeBytes, maxBytes)
  return encoded
}
