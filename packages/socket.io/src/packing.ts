/** A value as Socket.IO's own parser would send it: JSON, with binary data beside it. */
export interface Packed {
  readonly json: string
  readonly binaries: readonly Uint8Array[]
  /** The only key of the objects in `json` that stand for binaries. */
  readonly marker: string
}

/**
 * Applies the rules of JSON, such as `toJSON`, so that clients of all nodes receive the same. Troupe's codec would reject
 * functions and instances of classes.
 *
 * @param marker a key that no client can know
 * @throws {TypeError | RangeError} for a cycle or a bigint
 */
export function pack(value: object, marker: string): Packed {
  const binaries: Uint8Array[] = []
  const replace = (item: unknown): unknown => (isBinary(item) ? { [marker]: binaries.push(copyOf(item)) - 1 } : item)
  const json = JSON.stringify(value, (_, item: unknown) => {
    if (typeof item !== 'object' || item === null || isBinary(item)) return replace(item)
    // In the parent, because JSON calls `Buffer#toJSON` before it passes a value here.
    if (!Object.values(item).some(isBinary)) return item
    if (Array.isArray(item)) return item.map(replace)
    return Object.fromEntries(Object.entries(item).map(([key, child]) => [key, replace(child)]))
  })
  return { json, binaries, marker }
}

/** Binary data becomes a `Buffer`, as everywhere on a Socket.IO server. */
export function unpack({ json, binaries, marker }: Packed): unknown {
  if (binaries.length === 0) return JSON.parse(json)
  return JSON.parse(json, (_, item: unknown) => {
    if (typeof item !== 'object' || item === null || !Object.hasOwn(item, marker)) return item
    const { buffer, byteOffset, byteLength } = binaries[Reflect.get(item, marker)]!
    return Buffer.from(buffer, byteOffset, byteLength)
  })
}

function isBinary(value: unknown): value is ArrayBuffer | ArrayBufferView {
  return ArrayBuffer.isView(value) || value instanceof ArrayBuffer
}

/** A copy, because the message may wait for a slow node while the caller reuses its buffer. */
function copyOf(binary: ArrayBuffer | ArrayBufferView): Uint8Array {
  if (!ArrayBuffer.isView(binary)) return new Uint8Array(binary.slice(0))
  return new Uint8Array(binary.buffer, binary.byteOffset, binary.byteLength).slice()
}
