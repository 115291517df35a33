import { decode, encode } from '../codec/small-cbor.ts'
import { checkDecodable } from '../codec/well-formed.ts'
import { FrameTooLargeError, MalformedFrameError } from '../host/errors.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import type { ContextKey } from '../kernel/cell/context-keys.ts'
import type { Feature } from '../network/wire/dialect.ts'
import type { EVERYBODY as Everybody, Kind } from '../network/wire/envelopes.ts'
import { CONTENT_AT, mixed } from '../network/wire/seal.ts'

/** One message of the protocol, as an array in fixed order. The first element is its kind. */
export type Envelope = readonly unknown[]

// The kinds of envelopes, by names that a minifier can shorten. Their types keep them equal to those of nodes.

export const TELL: typeof Kind.tell = 0
export const ASK: typeof Kind.ask = 1
export const REPLY: typeof Kind.reply = 2
export const FAILURE: typeof Kind.failure = 3
export const WATCH: typeof Kind.watch = 4
export const UNWATCH: typeof Kind.unwatch = 5
export const TERMINATED: typeof Kind.terminated = 6
export const PING: typeof Kind.ping = 7
export const PONG: typeof Kind.pong = 8
export const BYE: typeof Kind.bye = 9
export const OFFER: typeof Kind.offer = 10
export const CHUNK: typeof Kind.chunk = 11
export const JOIN: typeof Kind.join = 12
export const CREDIT: typeof Kind.credit = 13
export const ROOM: typeof Kind.room = 20
export const FINISHING: typeof Kind.finishing = 23
export const ABORT: typeof Kind.abort = 24

export const ROOM_REPORTS: typeof Feature.roomReports = 128
export const MAY_FINISH: typeof Feature.finishing = 1024
export const ABORTS: typeof Feature.aborts = 2048

/** The key of an empty context. */
export const ABORTABLE: typeof ContextKey.abortable = 6

/** In a credit: see {@link Everybody}. */
export const EVERYBODY: typeof Everybody = -1

/** Offset of the checksum in a frame. */
const CHECKSUM_AT = 2

/**
 * Encodes the payload of a message.
 *
 * @param mostBytes the largest message that the server accepts
 * @throws {NotSerializableError | FrameTooLargeError}
 */
export function encodePayload(payload: unknown, message: string, mostBytes: number): Uint8Array {
  const bytes = encode(payload, message, undefined, mostBytes)
  // A character takes at most 3 bytes.
  const sizeBytes = bytes.length + 3 * message.length
  if (sizeBytes > mostBytes) throw new FrameTooLargeError(sizeBytes, mostBytes)
  checkDecodable(bytes, message, true)
  return bytes
}

/** Makes a frame with a checksum. */
export function seal(content: unknown): Uint8Array {
  // The largest number, as smaller ones may take fewer bytes.
  const frame = encode([0xffffffff, content], 'frame')
  new DataView(frame.buffer).setUint32(CHECKSUM_AT, checksum(frame))
  return frame
}

/** Checks a frame, and returns its content. @throws {MalformedFrameError} */
export function unseal(frame: Uint8Array): unknown {
  // Views of a Buffer would be Buffers.
  const bytes = new Uint8Array(frame.buffer, frame.byteOffset, frame.length)
  const [claimed, content] = decode(bytes, noRef) as readonly unknown[]
  if (claimed !== checksum(bytes)) throw new MalformedFrameError('corrupted in transit')
  return content
}

function noRef(): AnyRef {
  throw new MalformedFrameError('a ref is not allowed here')
}

/** The same sum as `checksum` of nodes, in less code and more time. */
function checksum(frame: Uint8Array): number {
  const { buffer, byteOffset, length } = frame
  const view = new DataView(buffer, byteOffset, length)
  const sums = [length, length, length, length]
  let at = CONTENT_AT
  for (; at + 16 <= length; at += 16)
    for (let i = 0; i < 4; i++) sums[i] = mixed(sums[i]!, view.getInt32(at + 4 * i, true))
  const sum = frame.subarray(at).reduce(
    mixed,
    sums.reduce((all, each) => mixed(all, each)),
  )
  return sum >>> 0
}
