import { addExtension, Encoder, type Options, Tag } from 'cbor-x'
import { FrameTooLargeError, MalformedFrameError, toError } from '../host/errors.ts'
import { ClusterRef } from '../kernel/actor/cluster-ref.ts'
import type { ActorRef, AnyRef } from '../kernel/actor/ref.ts'
import { ownBytes } from './block.ts'
import type { Encoded } from './encoded.ts'
import { decodedObjects, fastDecode, NOT_DECODED } from './fast-decode.ts'
import { fastEncode } from './fast-encode.ts'
import { DATE_TAG, dateOf, ERROR_TAG, itemOf, piecesOfError, REF_TAG, type RefForm, Refusal, Tagged } from './forms.ts'
import { markedErrorOf, markedPiecesOf } from './internal-errors.ts'
import { decode, encodeItem } from './small-cbor.ts'
import {
  checkDecodable,
  checkedNumbers,
  checkedObjects,
  checkWellFormed,
  hasOddParts,
  MAX_HASHED_NUMBERS,
  MAX_OBJECTS,
} from './well-formed.ts'

/** The parts of a ref, as they travel. */
export interface RefParts {
  readonly address: string
  readonly nodeUid: string
  readonly path: string
  readonly uid: number
}

/** Makes a ref that works on this node. */
export type ResolveRef = (parts: RefParts) => AnyRef

/** Called for each ref in an encoded value, sometimes twice. */
export interface NoteRef {
  (parts: RefParts): void
  /** Replaces the addresses of nodes, for a client that must not learn them. */
  aliasOf?: (address: string) => string
  /** Called for each error in the value. @returns the message that a client gets instead; undefined for other receivers */
  noteError?: (error: Error) => string | undefined
}

/** Encodes and decodes values for one node. Nodes of one process share no state of it. */
export class Cbor implements RefForm {
  readonly #leaving: typeof piecesLeaving
  /** Makes the refs of the value that is being decoded. Decoding is synchronous, so there is one value at a time. */
  #resolveRef: ResolveRef | null = null
  /** Called for each ref of the value that is being encoded. */
  #noteRef: NoteRef | null = null
  /** Number of arrays, maps, byte strings and tags in the value that was decoded last. */
  objects = 0
  /** Refs of a value that stays on this node. They are not exported to other nodes. Null for a value that leaves. */
  #refsAside: AnyRef[] | null = null

  /** @param leaving makes the content of the tag of a ref that leaves this node. Default: as for other nodes */
  constructor(leaving: typeof piecesLeaving = piecesLeaving) {
    this.#leaving = leaving
  }

  /**
   * Encodes one value. `itemOf` defines how objects arrive; -0 arrives as 0.
   *
   * @param message name of the message, for the error
   * @param maxBytes the encoding stops as soon as it passes this size. Default: no limit
   * @throws {NotSerializableError} with the path to the part that has no CBOR form
   * @throws {FrameTooLargeError}
   */
  encode(value: unknown, message: string, maxBytes?: number): Uint8Array {
    const { bytes, start, end } = this.encodePart(value, message, maxBytes)
    return bytes.subarray(start, end)
  }

  /**
   * Encodes one value without a view of its own: it is a part of larger bytes, which must not be changed.
   *
   * @throws {NotSerializableError | FrameTooLargeError}
   */
  encodePart(value: unknown, message: string, maxBytes: number = Number.POSITIVE_INFINITY): Encoded {
    const encoded = fastEncode(value, this, maxBytes)
    if (encoded === null) {
      const bytes = this.encodeAny(value, message, maxBytes)
      return { bytes, start: 0, end: bytes.length }
    }
    const sizeBytes = encoded.end - encoded.start
    if (sizeBytes > maxBytes) throw new FrameTooLargeError(sizeBytes, maxBytes)
    // Only a payload of as many bytes can have too many objects.
    if (sizeBytes > MAX_OBJECTS) checkDecodable(encoded.bytes.subarray(encoded.start, encoded.end), message, false)
    return encoded
  }

  /**
   * Encodes a value of any kind with cbor-x. That would lose marks and halves of surrogate pairs, so values with those take
   * another encoder.
   *
   * @throws {NotSerializableError | FrameTooLargeError}
   */
  encodeAny(value: unknown, message: string, maxBytes: number = Number.POSITIVE_INFINITY): Uint8Array {
    const { content, isOdd } = itemOf(
      value,
      message,
      (ref) => this.piecesOf(ref),
      maxBytes,
      (error) => this.piecesOfError(error),
    )
    const bytes = isOdd ? encodeItem(content) : encodeByLibrary(content)
    if (bytes.length > maxBytes) throw new FrameTooLargeError(bytes.length, maxBytes)
    checkDecodable(bytes, message, false)
    return bytes
  }

  /** Encodes one value, and calls `note` for each ref in it. @throws {NotSerializableError | FrameTooLargeError} */
  encodePartNoting(value: unknown, message: string, note: NoteRef, maxBytes?: number): Encoded {
    const outer = this.#noteRef
    this.#noteRef = note
    try {
      return this.encodePart(value, message, maxBytes)
    } finally {
      this.#noteRef = outer
    }
  }

  /**
   * Decodes and checks one value. Byte strings in it are views of `bytes`, or of a copy if `bytes` are a small part of
   * a larger buffer.
   *
   * @param isStrange whether the sender may be malicious
   * @throws {MalformedFrameError} for bytes that are not one well-formed, harmless item
   */
  decode(bytes: Uint8Array, resolve: ResolveRef, isStrange = false): unknown {
    return this.decodePart({ bytes, start: 0, end: bytes.length }, resolve, isStrange)
  }

  /**
   * Decodes a part of `bytes`.
   *
   * @throws {MalformedFrameError}
   */
  decodePart({ bytes, start, end }: Encoded, resolve: ResolveRef, isStrange = false): unknown {
    const outer = this.#resolveRef
    this.#resolveRef = resolve
    try {
      const value = fastDecode(bytes, start, end, this, isStrange)
      if (value === NOT_DECODED) return this.decodeAny(bytes.subarray(start, end), resolve, isStrange)
      this.objects = decodedObjects()
      return value
    } finally {
      this.#resolveRef = outer
    }
  }

  /**
   * Decodes a value of any kind with cbor-x. That would miss marks, and change some texts and keys, so values with those take another
   * decoder.
   *
   * @throws {MalformedFrameError} with the reason
   */
  decodeAny(bytes: Uint8Array, resolve: ResolveRef, isStrange = false): unknown {
    checkWellFormed(bytes)
    if (isStrange && checkedNumbers() > MAX_HASHED_NUMBERS) {
      const limit = MAX_HASHED_NUMBERS.toLocaleString('en')
      throw new MalformedFrameError(
        `the sets and map keys of the message contain more than ${limit} numbers; send such numbers in an array instead`,
      )
    }
    this.objects = checkedObjects()
    const outer = this.#resolveRef
    this.#resolveRef = resolve
    // Decoded errors would have the stack of the decoder. It costs 5 us for each, and a frame may hold a million of them.
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = 0
    try {
      const own = ownBytes(bytes)
      return hasOddParts() ? decode(own, (pieces) => this.refOf(pieces), markedErrorOf) : decodeByLibrary(own, this)
    } catch (thrown) {
      Error.stackTraceLimit = stackTraceLimit
      if (thrown instanceof MalformedFrameError) throw thrown
      throw new MalformedFrameError(toError(thrown).message)
    } finally {
      Error.stackTraceLimit = stackTraceLimit
      this.#resolveRef = outer
    }
  }

  /**
   * Returns the copy of `value` that would arrive at another node, with the same refs. It does not export any actor.
   *
   * @param encoded encodes the value with this codec, under all its limits
   * @throws the errors of `encoded`
   */
  passedThrough(encoded: () => Encoded): unknown {
    const outer = this.#refsAside
    this.#refsAside = []
    try {
      return this.decodePart(encoded(), refuseRef)
    } finally {
      this.#refsAside = outer
    }
  }

  /** The content of a ref's tag. */
  piecesOf(ref: ActorRef<never>): readonly unknown[] {
    return this.#refsAside === null ? this.#leaving(ref, this.#noteRef) : [this.#refsAside.push(ref) - 1]
  }

  /** The content of an error's tag. */
  piecesOfError(error: Error): readonly unknown[] {
    return errorLeaving(error, this.#noteRef)
  }

  /** Makes a ref of the content of its tag. @throws {MalformedFrameError} */
  refOf(pieces: unknown): AnyRef {
    const aside =
      this.#refsAside !== null && Array.isArray(pieces) && pieces.length === 1
        ? this.#refsAside[Number(pieces[0])]
        : undefined
    if (aside !== undefined) return aside
    if (this.#resolveRef === null || !Array.isArray(pieces) || pieces.length !== 4)
      throw new MalformedFrameError('a ref is not allowed here')
    const [address, nodeUid, path, uid] = pieces
    if (
      typeof address !== 'string' ||
      typeof nodeUid !== 'string' ||
      typeof path !== 'string' ||
      typeof uid !== 'number'
    ) {
      throw new MalformedFrameError('the message contains an invalid ref')
    }
    return this.#resolveRef({ address, nodeUid, path, uid })
  }
}

/** @param note called for a ref that a client gets; null for other nodes */
export function piecesLeaving(ref: ActorRef<never>, note: NoteRef | null): readonly unknown[] {
  if (note === null) return ref.toWire()
  const wire = ref instanceof ClusterRef ? ref.toClient() : ref.toWire()
  const [address, nodeUid, path, uid] = wire
  note({ address, nodeUid, path, uid })
  return note.aliasOf === undefined ? wire : [note.aliasOf(address), nodeUid, path, uid]
}

/** @param note that of the client that gets the error; null for other nodes */
export function errorLeaving(error: Error, note: NoteRef | null): readonly unknown[] {
  const shown = note?.noteError?.(error)
  return shown === undefined ? markedPiecesOf(error) : piecesOfError(error).with(1, shown)
}

function refuseRef(): never {
  throw new MalformedFrameError('a ref is not allowed here')
}

/**
 * Encodes values that leave the cluster or outlive it, for a disk or a database. The format and the limits are those of
 * messages. Refs to actors are rejected, because they mean nothing there.
 */
export class DataCodec {
  readonly #cbor: Cbor
  readonly #resolve: ResolveRef

  /** @param resolve makes refs to what outlives actors, such as entities, or stand-ins for them. Default: these are rejected too */
  constructor(resolve?: (parts: RefParts) => object) {
    this.#cbor = new Cbor((ref) => {
      if (resolve !== undefined && ref instanceof ClusterRef) return ref.toWire()
      throw new Refusal('a ref, which is valid only while its actor runs')
    })
    // The decoder only puts the result into the value.
    this.#resolve = (resolve as ResolveRef | undefined) ?? refuseData
  }

  /**
   * Objects of classes come back as plain objects.
   *
   * @param maxBytes the encoding stops as soon as it passes this size. Default: no limit
   * @returns a part of a larger buffer
   * @throws {NotSerializableError} with the path to the part that has no CBOR form
   * @throws {FrameTooLargeError}
   */
  encode(value: unknown, maxBytes?: number): Uint8Array {
    return this.#cbor.encode(value, 'data', maxBytes)
  }

  /** @throws {MalformedFrameError} for bytes that are not one well-formed, harmless value */
  decode(bytes: Uint8Array): unknown {
    return this.#cbor.decode(bytes, this.#resolve)
  }
}

function refuseData(): never {
  throw new MalformedFrameError('a ref is not allowed in plain data')
}

/**
 * Adds a decoder to cbor-x, whose extensions all users in a program share. So this changes only Troupe's own tags, and
 * dates: the library's are a millisecond off for a few.
 */
function addDecoder(tag: number, decode: (content: unknown) => unknown): void {
  // Without a class the extension only decodes. The types of the library do not know that.
  addExtension({ tag, decode, Class: undefined as never, encode: undefined as never })
}

addDecoder(DATE_TAG, dateOf)
addDecoder(ERROR_TAG, markedErrorOf)
addExtension<Tagged, Tag>({
  Class: Tagged as never,
  encode: ({ tag, content }, encode) => encode(new Tag(content, tag)),
  // This extension only encodes, so it has no tag.
  tag: undefined as never,
  decode: undefined as never,
})

// Byte strings have no tag. A `Map` is written as an object, because `itemOf` gives real maps a tag of their own.
const options: Options & { useTag259ForMaps: boolean } = {
  useRecords: false,
  mapsAsObjects: true,
  tagUint8Array: false,
  useTag259ForMaps: false,
}
const library = new Encoder(options)

/** Encodes an item of `itemOf`. It must not be odd. */
export function encodeByLibrary(item: unknown): Uint8Array {
  const { buffer, byteOffset, length } = library.encode(item)
  return new Uint8Array(buffer, byteOffset, length)
}

/**
 * @param bytes a well-formed item with allowed tags; no Buffer
 * @throws {Error} for an item without a meaning
 */
export function decodeByLibrary(bytes: Uint8Array, refs: RefForm): unknown {
  // Set for each value, because other copies of Troupe in the program set it for their own refs.
  addDecoder(REF_TAG, (pieces) => refs.refOf(pieces))
  return library.decode(bytes)
}
