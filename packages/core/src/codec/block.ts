import { mayHideHalves, textOf } from './text.ts'

/** Methods of Node's Buffer that are several times as fast as the ones of other hosts. */
export interface NodeBytes {
  /** Writes half of a surrogate pair as a replacement character. @returns the number of bytes */
  utf8Write(text: string, offset: number, length: number): number
  utf8Slice(start: number, end: number): string
}

interface NodeBytesClass {
  /** Returns memory that is not cleared. */
  allocUnsafeSlow(sizeBytes: number): Uint8Array<ArrayBuffer>
  readonly prototype: Partial<NodeBytes>
}

const { Buffer: Bytes } = globalThis as { readonly Buffer?: NodeBytesClass }
/** Node accepts any `Uint8Array` as the receiver of a Buffer's methods. */
const utf8Slice = Bytes?.prototype.utf8Slice

/** A piece of memory to write into. Bytes that were not written must not be read. */
export class Block {
  readonly bytes: Uint8Array<ArrayBuffer>
  readonly view: DataView<ArrayBuffer>
  /** Null where the host is not Node. */
  readonly node: NodeBytes | null

  /** @param sizeBytes not cleared on Node: that takes as long as writing a message */
  constructor(sizeBytes: number) {
    const bytes = Bytes === undefined ? new Uint8Array(sizeBytes) : Bytes.allocUnsafeSlow(sizeBytes)
    this.node = isNodeBytes(bytes) ? bytes : null
    // Not a Buffer: its views would be Buffers too, which are not equal to other arrays with the same bytes.
    this.bytes = new Uint8Array(bytes.buffer, bytes.byteOffset, sizeBytes)
    this.view = new DataView(bytes.buffer, bytes.byteOffset, sizeBytes)
  }
}

/** The same as {@link textOf} for a part of `bytes`, and faster on Node. */
export function textWithin(bytes: Uint8Array, start: number, end: number): string {
  const text = utf8Slice === undefined ? null : utf8Slice.call(bytes, start, end)
  return text === null || mayHideHalves(text) ? textOf(bytes.subarray(start, end)) : text
}

/**
 * Copies `bytes` if they are less than half of their buffer: views of three bytes must not keep a whole frame in
 * memory.
 */
export function ownBytes(bytes: Uint8Array): Uint8Array {
  // Views of a Buffer would be Buffers, which are not equal to the arrays that were sent.
  if (2 * bytes.length < bytes.buffer.byteLength) return new Uint8Array(bytes)
  return bytes.constructor === Uint8Array ? bytes : new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
}

function isNodeBytes(bytes: Uint8Array): bytes is Uint8Array<ArrayBuffer> & NodeBytes {
  return 'utf8Write' in bytes
}
