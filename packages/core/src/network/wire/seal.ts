import type { Cbor, ResolveRef } from '../../codec/cbor.ts'
import { MalformedFrameError } from '../../host/errors.ts'

/** The first bytes of each frame: the heads of an array of two and of a number of 32 bits. */
const ARRAY_OF_TWO = 0x82
const UINT_32 = 0x1a
/** Offset of the content, which the checksum covers. */
export const CONTENT_AT = 6
/** The largest number, because smaller ones may take fewer bytes. */
const PLACEHOLDER = 0xffffffff

/**
 * Makes a frame: CBOR of `[checksum, content]`. The checksum of TCP misses one damaged segment in 65,536, and proxies
 * may damage more. A number with one changed bit would be delivered as another number.
 *
 * @param what name of the content, for the error
 * @throws {NotSerializableError}
 */
export function seal(cbor: Cbor, content: unknown, what: string): Uint8Array {
  const frame = cbor.encode([PLACEHOLDER, content], what)
  sealPart(viewOf(frame), 0, frame.length)
  return frame
}

/**
 * Writes the head and the checksum of a frame whose content is in its place. The frame is a part of `view`.
 *
 * @param isSure whether the wire damages nothing: then the checksum is 0
 */
export function sealPart(view: DataView, start: number, end: number, isSure = false): void {
  view.setUint8(start, ARRAY_OF_TWO)
  view.setUint8(start + 1, UINT_32)
  view.setUint32(start + 2, isSure ? 0 : checksumOf(view, start, end))
}

/**
 * Checks a frame of anyone, and returns its content.
 *
 * @throws {MalformedFrameError}
 */
export function unseal(cbor: Cbor, frame: Uint8Array, resolve: ResolveRef): unknown {
  checkSeal(frame)
  return (cbor.decode(frame, resolve, true) as readonly unknown[])[1]
}

/**
 * @param isSure whether the wire damages nothing
 * @throws {MalformedFrameError} for a damaged frame
 */
export function checkSeal(frame: Uint8Array, isSure = false): void {
  if (frame.length <= CONTENT_AT || frame[0] !== ARRAY_OF_TWO || frame[1] !== UINT_32) {
    throw new MalformedFrameError('the data is not a Troupe frame')
  }
  if (!isSure && viewOf(frame).getUint32(2) !== checksum(frame))
    throw new MalformedFrameError('checksum mismatch: corrupted in transit')
}

/**
 * A checksum of 32 bits over a frame without its first 6 bytes. It adds up each fourth word apart, because processors
 * work on four at a time, and then joins the sums. Each step is reversible, so it finds every change within a word. It
 * misses one larger change in 2^32. It takes about 0.2 ns a byte, and protects against accidents only: anyone can make
 * a valid frame.
 */
export function checksum(frame: Uint8Array): number {
  return checksumOf(viewOf(frame), 0, frame.length)
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length)
}

function checksumOf(bytes: DataView, start: number, end: number): number {
  const length = end - start
  let i = start + CONTENT_AT
  let a = length
  let b = length
  let c = length
  let d = length
  for (; i + 16 <= end; i += 16) {
    a = mixed(a, bytes.getInt32(i, true))
    b = mixed(b, bytes.getInt32(i + 4, true))
    c = mixed(c, bytes.getInt32(i + 8, true))
    d = mixed(d, bytes.getInt32(i + 12, true))
  }
  let sum = mixed(mixed(mixed(a, b), c), d)
  for (; i < end; i++) sum = mixed(sum, bytes.getUint8(i))
  return sum >>> 0
}

export function mixed(sum: number, word: number): number {
  const product = Math.imul(sum ^ word, 0x85ebca6b)
  return product ^ (product >>> 15)
}
