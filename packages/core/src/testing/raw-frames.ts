/** A frame with its checksum, which covers everything behind it. */
export function sealed(content: unknown): Uint8Array {
  return sealedBytes(cbor(content))
}

/** A frame whose content is CBOR already, or anything else. */
export function sealedBytes(content: Uint8Array): Uint8Array {
  const frame = new Uint8Array(6 + content.length)
  frame.set([0x82, 0x1a])
  new DataView(frame.buffer).setUint32(2, checksum(content))
  frame.set(content, 6)
  return frame
}

/** The content of a frame. @throws {Error} if the checksum is wrong */
export function unsealed(frame: Uint8Array): unknown {
  const claimed = new DataView(frame.buffer, frame.byteOffset).getUint32(2)
  if (claimed !== checksum(frame.subarray(6))) throw new Error('a frame with a wrong checksum')
  return (uncbor(frame) as unknown[])[1]
}

/** Adds up little-endian words in four sums, in turns, and then the rest byte by byte. */
function checksum(content: Uint8Array): number {
  const view = new DataView(content.buffer, content.byteOffset, content.length)
  const mix = (sum: number, word: number): number => {
    const product = Math.imul(sum ^ word, 0x85ebca6b)
    return product ^ (product >>> 15)
  }
  const sums = [0, 1, 2, 3].map(() => content.length + 6)
  const whole = content.length - (content.length % 16)
  for (let at = 0; at < whole; at += 4) {
    const lane = (at / 4) % 4
    sums[lane] = mix(sums[lane]!, view.getInt32(at, true))
  }
  let sum = sums.reduce(mix)
  for (let at = whole; at < content.length; at++) sum = mix(sum, view.getUint8(at))
  return sum >>> 0
}

/** A second, simple CBOR encoder, so that tests state the bytes on the wire, and can send what the codec refuses to write. */
export function cbor(value: unknown): Uint8Array {
  if (value === null) return Uint8Array.of(0xf6)
  if (value === undefined) return Uint8Array.of(0xf7)
  if (typeof value === 'boolean') return Uint8Array.of(value ? 0xf5 : 0xf4)
  if (typeof value === 'number') return number(value)
  if (typeof value === 'string') {
    const text = new TextEncoder().encode(value)
    return join(head(3, text.length), text)
  }
  if (value instanceof Uint8Array) return join(head(2, value.length), value)
  if (Array.isArray(value)) return join(head(4, value.length), ...value.map(cbor))
  if (value instanceof Tagged) return join(head(6, value.tag), cbor(value.value))
  const entries = value instanceof Map ? [...value] : Object.entries(value as object)
  return join(head(5, entries.length), ...entries.flat().map(cbor))
}

/** A value with a tag. */
export class Tagged {
  readonly tag: number
  readonly value: unknown

  constructor(tag: number, value: unknown) {
    this.tag = tag
    this.value = value
  }
}

/** Decodes one item of the kinds that {@link cbor} encodes. */
export function uncbor(bytes: Uint8Array): unknown {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  let at = 0
  const count = (info: number): number => {
    if (info < 24) return info
    const size = 1 << (info - 24)
    let value = 0
    for (let i = 0; i < size; i++) value = value * 256 + view.getUint8(at++)
    return value
  }
  const item = (): unknown => {
    const first = view.getUint8(at++)
    const major = first >> 5
    const info = first & 31
    if (major === 7) return simple(info)
    const value = count(info)
    if (major === 0) return value
    if (major === 1) return -1 - value
    if (major === 2) return bytes.slice(skip(value), at)
    if (major === 3) return new TextDecoder().decode(bytes.subarray(skip(value), at))
    if (major === 4) return Array.from({ length: value }, item)
    if (major === 5) return Object.fromEntries(Array.from({ length: value }, () => [item(), item()]))
    return new Tagged(value, item())
  }
  /** Returns the position before the skipped bytes. */
  const skip = (length: number): number => {
    at += length
    return at - length
  }
  const simple = (info: number): unknown => {
    if (info === 26) return view.getFloat32(skip(4))
    if (info === 27) return view.getFloat64(skip(8))
    return info === 20 ? false : info === 21 ? true : info === 22 ? null : undefined
  }
  return item()
}

function number(value: number): Uint8Array {
  if (Number.isInteger(value) && Math.abs(value) < 2 ** 32) return value < 0 ? head(1, -1 - value) : head(0, value)
  const bytes = new Uint8Array(9)
  bytes[0] = 0xfb
  new DataView(bytes.buffer).setFloat64(1, value)
  return bytes
}

function head(major: number, value: number): Uint8Array {
  if (value < 24) return Uint8Array.of((major << 5) | value)
  const bytes = new Uint8Array(5)
  bytes[0] = (major << 5) | 26
  new DataView(bytes.buffer).setUint32(1, value)
  return bytes
}

function join(...parts: readonly Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(parts.reduce((length, part) => length + part.length, 0))
  let at = 0
  for (const part of parts) {
    joined.set(part, at)
    at += part.length
  }
  return joined
}
