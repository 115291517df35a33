import { Block } from '../../codec/block.ts'
import type { Encoded } from '../../codec/encoded.ts'
import { fastEncodeInto, headLength, NOT_ENCODED } from '../../codec/fast-encode.ts'
import type { RefEncoder } from '../../codec/forms.ts'
import { bytesOf } from '../../codec/text.ts'
import { type Envelope, Kind, SentNames, type To } from './envelopes.ts'
import { CONTENT_AT, sealPart } from './seal.ts'

/** Size of the blocks that frames are written into, in bytes. A larger frame gets a block of its own. */
const BLOCK_BYTES = 256 * 1024
/** Size of the first block. Most peers get few messages, and a program may have many nodes. */
const FIRST_BYTES = 16 * 1024
/** Maximum size before the envelopes, in bytes: a checksum, two heads and a number. */
const HEAD_BYTES: number = CONTENT_AT + 1 + 9 + 5
/** Free space for a new frame, in bytes, if blocks are large. */
const ROOM_BYTES = 96 * 1024
/** Maximum size of an envelope before its payload, in bytes. */
const MAX_BEFORE_BYTES = 32
/** Maximum size of an envelope behind its payload, in bytes: two numbers. */
const BEHIND_BYTES = 10

/**
 * Writes a frame step by step. The part before the envelopes is written last, and ends where they begin. So no length
 * has to be known ahead, and nothing is moved.
 */
export class FrameWriter {
  block: Block = new Block(0)
  /** Offset of the free space. */
  at = 0
  /** Makes the content of refs in payloads. Null to write none. */
  refs: RefEncoder | null = null
  #bodyAt = 0
  #count = 0
  /** Size of the head of the last payload. Most are alike. */
  #headBytes = 1
  /** A message did not fit into the rest of a small block. */
  #isTight = false

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** Size of the envelopes. */
  get sizeBytes(): number {
    return this.#count === 0 ? 0 : this.at - this.#bodyAt
  }

  /** Makes room for so many bytes of envelopes. @returns false if there is none behind the present ones */
  reserve(bytes: number): boolean {
    const { length } = this.block.bytes
    if (this.#count > 0) return length - this.at >= bytes
    if (this.#isTight || length - this.at < HEAD_BYTES + bytes) {
      this.#isTight = false
      const usual = Math.min(BLOCK_BYTES, Math.max(FIRST_BYTES, 4 * length))
      this.block = new Block(Math.max(usual, HEAD_BYTES + bytes))
      this.at = 0
    }
    this.#bodyAt = this.at += HEAD_BYTES
    return true
  }

  /** All frames of the block have left, and it may be written again. */
  rewind(): void {
    this.at = 0
  }

  /** Parts of the block are kept, and it must not be written again. */
  leaveBlock(): void {
    this.block = new Block(0)
    this.at = 0
  }

  /** Counts envelopes that were written up to `at`. */
  wrote(envelopes: number, at: number): void {
    this.#count += envelopes
    this.at = at
  }

  /**
   * Writes an envelope with its payload in place.
   *
   * @param fields number of its fields, the kind included
   * @param first a number of at most 32 bits, like all numbers here
   * @param second -1 if the payload comes next
   * @returns the size of the payload; {@link NOT_ENCODED} if it has no CBOR form or is too large, and nothing was
   *   written
   */
  message(fields: number, kind: number, first: number, second: number, payload: unknown, mostBytes: number): number {
    const isFirst = this.#count === 0
    if (isFirst) this.reserve(Math.min(ROOM_BYTES, this.block.bytes.length >> 1))
    const { block, at: begin } = this
    const { bytes } = block
    if (bytes.length - begin < MAX_BEFORE_BYTES) {
      this.#isTight = true
      return NOT_ENCODED
    }
    bytes[begin] = 0x80 | fields
    bytes[begin + 1] = kind
    const firstEnd = putHead(block, 0x00, first, begin + 2)
    const headAt = second < 0 ? firstEnd : putHead(block, 0x00, second, firstEnd)
    const guess = this.#headBytes
    const start = headAt + guess
    const end = fastEncodeInto(block, start, payload, this.refs)
    const length = end - start
    const needed = headLength(length)
    // A getter in the payload may have sent the frame.
    if (this.at !== begin) return NOT_ENCODED
    if (end === NOT_ENCODED || length > mostBytes || headAt + needed + length + BEHIND_BYTES > bytes.length) {
      if (isFirst) this.at = begin - HEAD_BYTES
      this.#isTight = bytes.length < BLOCK_BYTES && begin > bytes.length >> 1
      return NOT_ENCODED
    }
    if (needed !== guess) {
      bytes.copyWithin(headAt + needed, start, end)
      this.#headBytes = needed
    }
    putHead(block, 0x40, length, headAt)
    this.at = headAt + needed + length
    this.#count++
    return length
  }

  /** Writes a number of at most 32 bits behind a payload. @returns its offset */
  number(value: number): number {
    const { at } = this
    this.at = putHead(this.block, 0x00, value, at)
    return at
  }

  /** Overwrites a number with 0, in as many bytes. */
  clearNumber(at: number): void {
    const { bytes } = this.block
    const info = bytes[at]! & 31
    if (info < 24) bytes[at] = 0
    else bytes.fill(0, at + 1, at + 1 + (1 << (info - 24)))
  }

  /**
   * @param acknowledged number of the last received system message; 0 for none
   * @param isSure whether the wire damages nothing
   */
  close(acknowledged: number, isSure: boolean): Uint8Array {
    const { block, at: end } = this
    const { bytes, view } = block
    const countAt = this.#bodyAt - headLength(this.#count)
    putHead(block, 0x80, this.#count, countAt)
    const numberAt = countAt - numberLength(acknowledged)
    putNumber(block, acknowledged, numberAt)
    bytes[numberAt - 1] = 0x82
    const start = numberAt - 1 - CONTENT_AT
    sealPart(view, start, end, isSure)
    this.#count = 0
    return bytes.subarray(start, end)
  }
}

function numberLength(value: number): number {
  return value >>> 0 === value ? headLength(value) : 9
}

function putNumber(block: Block, value: number, at: number): void {
  if (value >>> 0 === value) putHead(block, 0x00, value, at)
  else {
    block.bytes[at] = 0xfb
    block.view.setFloat64(at + 1, value)
  }
}

/** Writes the head of an item. @returns the offset behind it */
function putHead({ bytes, view }: Block, major: number, value: number, at: number): number {
  if (value < 24) {
    bytes[at] = major | value
    return at + 1
  }
  if (value < 0x100) {
    bytes[at] = major | 24
    bytes[at + 1] = value
    return at + 2
  }
  if (value < 0x10000) {
    bytes[at] = major | 25
    view.setUint16(at + 1, value)
    return at + 3
  }
  bytes[at] = major | 26
  view.setUint32(at + 1, value)
  return at + 5
}

/** Maximum size of an envelope without its texts and its payload, in bytes. */
const MAX_ENVELOPE_BYTES = 48

/** For frames that are written in one step. */
const whole = new FrameWriter()

/** The block that the present frame is written into. */
let target = new Block(0)
let block = target.bytes
let view = target.view
let at = 0
/** Names of the connection of the present frame. */
let names = new SentNames()

/**
 * Encodes a frame with many envelopes. They are written by hand, because the CBOR library would encode each payload
 * twice: alone, and as a part of its envelope. A payload is a byte string, so a node finds its receiver without
 * decoding it.
 *
 * @param over names of the connection, over which the frame must be sent next
 * @param acknowledged number of the last received system message; 0 for none
 * @param isSure whether the wire damages nothing
 */
export function encodeBatch(
  envelopes: readonly Envelope[],
  over: SentNames,
  acknowledged = 0,
  isSure = false,
): Uint8Array {
  writeBatch(whole, envelopes, over)
  return whole.close(acknowledged, isSure)
}

/** For tests: forgets a frame that was cut off. */
export function giveUpBatch(): void {
  if (!whole.isEmpty) whole.close(0, true)
}

/**
 * Adds envelopes to a frame, or begins it with them.
 *
 * @returns false if there is no room: then nothing was written
 */
export function writeBatch(frame: FrameWriter, envelopes: readonly Envelope[], over: SentNames): boolean {
  let most = 0
  for (const envelope of envelopes) most += MAX_ENVELOPE_BYTES + variableBytes(envelope)
  if (!frame.reserve(most)) return false
  target = frame.block
  block = target.bytes
  view = target.view
  at = frame.at
  names = over
  for (const envelope of envelopes) write(envelope)
  frame.wrote(envelopes.length, at)
  return true
}

/** Maximum size of the texts and the payload of an envelope, in bytes. A character takes at most 3. */
function variableBytes(envelope: Envelope): number {
  let bytes = 0
  for (const field of envelope as readonly Field[]) {
    if (typeof field === 'string') bytes += 3 * field.length
    else if (typeof field === 'object' && field !== null) bytes += field.end - field.start
  }
  return bytes
}

type Field = number | string | null | Encoded

function write(envelope: Envelope): void {
  const kind = envelope[0]
  block[at++] = 0x80 | envelope.length
  writeNumber(kind)
  const hasName = kind === Kind.tell || kind === Kind.ask || kind === Kind.offer
  let next = 1
  if (hasName || kind === Kind.watch) writeTo(envelope[next++] as To)
  if (hasName) writeName(envelope[next++] as string)
  while (next < envelope.length) writeField(envelope[next++] as Field)
}

function writeField(value: Field): void {
  if (typeof value === 'number') writeNumber(value)
  else if (typeof value === 'string') writeText(value)
  else if (value === null) block[at++] = 0xf6
  else writePayload(value)
}

function writeTo(to: To): void {
  if (typeof to === 'number') return void writeNumber(to)
  // A plain number would be the uid of an actor.
  if (names.get(to) !== undefined) block[at++] = 0x81
  writeName(to)
}

function writeName(name: string): void {
  const known = names.get(name)
  if (known !== undefined) return void writeHead(0x00, known)
  names.wrote(name, writeText(name))
}

/** The block of the last payload, and a view of it. Most payloads of a frame are in one block. */
let source: Uint8Array = block
let sourceView: DataView = view

function writePayload({ bytes, start, end }: Encoded): void {
  const length = end - start
  writeHead(0x40, length)
  const to = at
  at = to + length
  // Up to this size copying by hand is faster than a call.
  if (length > 96) return void block.set(bytes.subarray(start, end), to)
  if (bytes !== source) {
    source = bytes
    sourceView = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  }
  const into = view
  const words = length & ~3
  for (let i = 0; i < words; i += 4) into.setInt32(to + i, sourceView.getInt32(start + i))
  for (let i = words; i < length; i++) block[to + i] = bytes[start + i]!
}

/** @returns the size of the text without its head */
function writeText(text: string): number {
  const { length } = text
  const before = at
  writeHead(0x60, length)
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i)
    if (code > 0x7f) {
      at = before
      const bytes = bytesOf(text)
      writeHead(0x60, bytes.length)
      block.set(bytes, at)
      at += bytes.length
      return bytes.length
    }
    block[at + i] = code
  }
  at += length
  return length
}

function writeNumber(value: number): void {
  if (value >>> 0 === value) return void writeHead(0x00, value)
  if (value < 0 && -1 - value === (-1 - value) >>> 0) return void writeHead(0x20, -1 - value)
  block[at++] = 0xfb
  view.setFloat64(at, value)
  at += 8
}

function writeHead(major: number, value: number): void {
  at = putHead(target, major, value, at)
}
