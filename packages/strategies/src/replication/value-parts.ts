/*
 * Splits a value of any size into parts that each fit into a message. The joined value is the one that a single message would have
 * delivered. Both directions work part by part, so the caller can let other work run in between.
 */
import { type AnyRef, NotSerializableError } from '@troupe/core'
import { arrayOf, Cbor, kindOf, MAX_DEPTH, REFUSED, Tagged, viewItem } from '@troupe/core/hooks/internal'
import { ActorRef } from '@troupe/core/internal'

/** An encoded part of a value. Its refs stay beside the bytes, so that the message which carries it exports them. */
export interface ValuePart {
  readonly bytes: Uint8Array
  readonly refs: readonly AnyRef[]
  /** False if it can be decoded only together with the next part. */
  readonly endsSection: boolean
}

/** A value that is too large for one section. A number is the tag of a typed array. */
type Container = 'array' | 'set' | 'map' | 'object' | 'string' | 'bytes' | number

/**
 * A section is a list of steps: open a container, add children to the open one, or close it (null). The children of maps and objects
 * are keys and values in turn. Those of strings and bytes are slices.
 */
type Step = Container | unknown[] | null

/**
 * The maximum size of a part. A node may limit messages to 256 KiB. Above 128 KiB they travel in chunks, which do not delay
 * heartbeats on a narrow link.
 */
export const PART_BYTES: number = 208 * 1024
const PART_REFS = 64
/** The estimated size of the data that is encoded at a time. */
const SECTION_BYTES = 2 * PART_BYTES
const SLICE_LENGTH = PART_BYTES / 2
/** The estimate for a number, or for the head of a larger item. */
const ITEM_BYTES = 4
/** Leaves room for the message around a value. */
const MAX_NESTING = MAX_DEPTH - 8

/**
 * Estimates the encoded size of a value, without encoding it. A character counts as one byte, and may take three.
 *
 * @param limit the walk ends above this size
 * @returns Infinity if only {@link split} can tell: for an iterator, a very deep value, or one that has no CBOR form
 */
export function estimateBytes(value: unknown, limit: number = Number.MAX_VALUE, depth = 0): number {
  if (typeof value === 'string') return 1 + value.length
  if (typeof value === 'bigint') return ITEM_BYTES + value.toString(16).length
  if (typeof value === 'function' || typeof value === 'symbol' || depth > MAX_NESTING) return Infinity
  if (typeof value !== 'object' || value === null) return ITEM_BYTES
  let bytes = ITEM_BYTES
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length && bytes <= limit; i++) bytes += estimateBytes(value[i], limit - bytes, depth + 1)
    return bytes
  }
  const shape = shapeOf(value)
  if (shape === 'bytes') return bytes + (value as ArrayBuffer).byteLength
  if (shape === 'date') return 3 * ITEM_BYTES
  if (shape === 'atom') return 16 * ITEM_BYTES + String(value).length
  // A walk may use up an iterable of an unknown class, or never end.
  if (shape === 'refused' || shape === 'array') return Infinity
  if (shape === 'json') return estimateBytes(jsonOf(value), limit, depth + 1)
  if (shape === 'object') {
    for (const key of Object.keys(value)) {
      bytes += 1 + key.length + estimateBytes(value[key as keyof object], limit - bytes, depth + 1)
      if (bytes > limit) break
    }
    return bytes
  }
  for (const child of value as Iterable<unknown>) {
    bytes += estimateBytes(child, limit - bytes, depth + 2)
    if (bytes > limit) break
  }
  return bytes
}

/**
 * Encodes a value in parts of at most {@link PART_BYTES}. The value must not change until the last part is taken.
 *
 * @param message name of the message, for the error
 * @throws {NotSerializableError}
 */
export function* split(value: unknown, message: string): Generator<ValuePart, void> {
  let refs: AnyRef[] = []
  let steps: Step[] = []
  let sectionBytes = 0
  const cbor = new Cbor((ref) => ['', '', '', refs.push(ref) - 1])
  const ancestors = new Set<unknown>()

  function* endSection(): Generator<ValuePart, void> {
    const bytes = cbor.encode(steps, message).slice()
    const count = Math.ceil(Math.max(bytes.length / PART_BYTES, refs.length / PART_REFS))
    const length = Math.ceil(bytes.length / count)
    for (let i = 0; i < count; i++) {
      yield {
        bytes: bytes.subarray(i * length, (i + 1) * length),
        refs: refs.slice(i * PART_REFS, (i + 1) * PART_REFS),
        endsSection: i === count - 1,
      }
    }
    refs = []
    steps = []
    sectionBytes = 0
  }

  function* add(children: Iterable<unknown>): Generator<ValuePart, void> {
    for (const child of children) {
      if (sectionBytes >= SECTION_BYTES) yield* endSection()
      const bytes = estimateBytes(child, PART_BYTES)
      const opened = bytes > PART_BYTES ? open(child) : null
      if (opened === null) {
        const last = steps.at(-1)
        if (Array.isArray(last)) last.push(child)
        else steps.push([child])
        sectionBytes += bytes
        continue
      }
      if (ancestors.has(child)) throw new NotSerializableError('payload', 'a circular reference', message)
      ancestors.add(child)
      if (opened.container !== null) steps.push(opened.container)
      sectionBytes += ITEM_BYTES
      yield* add(opened.children)
      if (opened.container !== null) steps.push(null)
      ancestors.delete(child)
    }
  }

  yield* add([value])
  yield* endSection()
}

/** Rebuilds a value from the parts of {@link split}, which must be added in order. */
export class Joiner {
  readonly #cbor = new Cbor()
  #section: ValuePart[] = []
  /** The open containers, outermost first. The first one only holds the result. */
  readonly #open: { readonly container: Container; readonly children: unknown[] }[] = [
    { container: 'array', children: [] },
  ]

  /** The value, after its last part. */
  get value(): unknown {
    return this.#open[0]!.children[0]
  }

  /** @throws {MalformedFrameError} */
  add(part: ValuePart): void {
    this.#section.push(part)
    if (!part.endsSection) return
    const bytes = concat(this.#section.map(({ bytes }) => bytes))
    const refs = this.#section.flatMap(({ refs }) => refs)
    this.#section = []
    for (const step of this.#cbor.decode(bytes, ({ uid }) => refs[uid]!) as Step[]) {
      const { container, children } = this.#open.at(-1)!
      if (Array.isArray(step)) {
        for (const child of step) children.push(child)
      } else if (step === null) {
        this.#open.pop()
        this.#open.at(-1)!.children.push(close(container, children))
      } else {
        this.#open.push({ container: step, children: [] })
      }
    }
  }
}

type Shape = 'array' | 'set' | 'map' | 'object' | 'bytes' | 'json' | 'date' | 'atom' | 'refused'

const SHAPES: Readonly<Record<string, Shape>> = {
  Date: 'date',
  Error: 'atom',
  ArrayBuffer: 'bytes',
  Set: 'set',
  Map: 'map',
}

/** Classifies an object in the same order as `itemOf`. */
function shapeOf(value: object): Shape {
  if (Array.isArray(value)) return 'array'
  const isPlain = Object.getPrototypeOf(value) === Object.prototype
  if (!isPlain) {
    if (value instanceof ActorRef) return 'atom'
    if (ArrayBuffer.isView(value)) return 'bytes'
    const kind = kindOf(value)
    if (kind in REFUSED) return 'refused'
    if (kind in SHAPES) return SHAPES[kind]!
  }
  if (typeof (value as { readonly toJSON?: unknown }).toJSON === 'function') return 'json'
  if (isPlain) return 'object'
  if (Symbol.iterator in value) return 'array'
  return Symbol.asyncIterator in value ? 'refused' : 'object'
}

/** Calls `toJSON` once, as JSON does: the result's own `toJSON` is left out. */
function jsonOf(value: object): unknown {
  const json = (value as { toJSON(key: string): unknown }).toJSON('')
  if (typeof json !== 'object' || json === null || shapeOf(json) !== 'json') return json
  return Object.fromEntries(Object.entries(json).filter(([key]) => key !== 'toJSON'))
}

/** @returns null if the value cannot be divided. Without a container, the only child replaces the value */
function open(value: unknown): { readonly container: Container | null; readonly children: Iterable<unknown> } | null {
  if (typeof value === 'string') return { container: 'string', children: slicesOf(value) }
  if (typeof value !== 'object' || value === null) return null
  const shape = shapeOf(value)
  if (shape === 'json') return { container: null, children: [jsonOf(value)] }
  if (shape === 'array' || shape === 'set') return { container: shape, children: value as Iterable<unknown> }
  if (shape === 'map') return { container: shape, children: entriesOf(value as Map<unknown, unknown>) }
  if (shape === 'object') return { container: shape, children: fieldsOf(value) }
  if (shape !== 'bytes') return null
  const item = ArrayBuffer.isView(value) ? viewItem(value) : new Uint8Array(value as ArrayBuffer)
  if (item instanceof Tagged) return { container: item.tag, children: slicesOf(item.content as Uint8Array) }
  return item instanceof Uint8Array ? { container: 'bytes', children: slicesOf(item) } : open(item)
}

function* slicesOf(whole: string | Uint8Array): Generator<unknown> {
  for (let at = 0; at < whole.length; at += SLICE_LENGTH) yield whole.slice(at, at + SLICE_LENGTH)
}

function* entriesOf(map: ReadonlyMap<unknown, unknown>): Generator<unknown> {
  for (const [key, value] of map) {
    yield key
    yield value
  }
}

function* fieldsOf(object: object): Generator<unknown> {
  for (const key of Object.keys(object)) {
    yield key
    yield object[key as keyof object]
  }
}

function close(container: Container, children: unknown[]): unknown {
  if (container === 'array') return children
  if (container === 'set') return new Set(children)
  if (container === 'string') return children.join('')
  if (container === 'map') return new Map(pairsOf(children))
  if (container === 'object') return Object.fromEntries(pairsOf(children))
  const bytes = concat(children as Uint8Array[])
  return container === 'bytes' ? bytes : arrayOf(container, bytes)
}

function concat(slices: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(slices.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const slice of slices) {
    bytes.set(slice, at)
    at += slice.length
  }
  return bytes
}

function* pairsOf(children: readonly unknown[]): Generator<[unknown, unknown]> {
  for (let i = 0; i < children.length; i += 2) yield [children[i], children[i + 1]]
}
