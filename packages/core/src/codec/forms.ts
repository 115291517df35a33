import { FrameTooLargeError, NotSerializableError, toError } from '../host/errors.ts'
import { ActorRef, type AnyRef } from '../kernel/actor/ref.ts'
import { Undecoded } from '../kernel/actor/undecoded.ts'
import { describeHidden, hidesState, isOpaqueSubclass, nameOf } from './hidden-state.ts'
import {
  BYTES_TAG,
  isBuffer,
  Marked,
  markedArrayBuffer,
  markedDataView,
  markedFloats,
  markedTemporal,
} from './marks.ts'
import { MAX_BIGINT_BYTES, MAX_DEPTH } from './well-formed.ts'

/** Makes the content of the tags that depend on the receiver: those of refs, and of errors. */
export interface RefEncoder {
  piecesOf(ref: ActorRef<never>): readonly unknown[]
  piecesOfError(error: Error): readonly unknown[]
}

/** Converts refs in both directions. */
export interface RefForm extends RefEncoder {
  /** @throws {MalformedFrameError} */
  refOf(pieces: unknown): AnyRef
}

/** Tags for types without a CBOR form of their own (RFC 8949, 3.4, and the registry of tags). */
export const DATE_TAG = 1
export const BIG_TAG = 2
export const SET_TAG = 258
export const MAP_TAG = 259
/** Troupe's own tags, from the range for anyone (RFC 8949, 9.2). */
export const REF_TAG = 0x5470
export const ERROR_TAG = 0x5471

/** An item with a tag. */
export class Tagged {
  readonly tag: number
  readonly content: unknown

  constructor(tag: number, content: unknown) {
    this.tag = tag
    this.content = content
  }
}

/** Typed arrays by the tag of their bytes, in little-endian order (RFC 8746, 2.1). */
const TYPED_ARRAYS: Readonly<Record<number, { readonly name: string; new (bytes: ArrayBuffer): ArrayBufferView }>> = {
  68: Uint8ClampedArray,
  69: Uint16Array,
  70: Uint32Array,
  71: BigUint64Array,
  72: Int8Array,
  77: Int16Array,
  78: Int32Array,
  79: BigInt64Array,
  85: Float32Array,
  86: Float64Array,
}

/** Classes of the platform that have a form of their own, or are rejected. */
const CLASSES = [Date, Map, Set, Error, ArrayBuffer, RegExp, Promise, WeakMap, WeakSet, Blob]

/** Classes that would arrive as something else, or not at all. */
export const REFUSED: Readonly<Record<string, string>> = {
  RegExp: 'a RegExp',
  Promise: 'a promise (await it first)',
  WeakMap: 'a WeakMap',
  WeakSet: 'a WeakSet',
  Blob: 'a Blob (send its bytes)',
}

/** Why a value has no CBOR form. */
export class Refusal extends Error {}

/** A value in terms of CBOR. No code of its own runs when it is encoded. */
export interface Item {
  /** Made of primitives, `Uint8Array`, arrays, {@link Tagged}, {@link Marked}, and a `Map` for each object. */
  readonly content: unknown
  /** Whether it has a part that cbor-x cannot write: a marked item, or a text with half of a surrogate pair. */
  readonly isOdd: boolean
}

/**
 * Converts a value to an item. Calls `toJSON`, iterators and getters.
 *
 * @param message name of the message, for the error
 * @param maxBytes the conversion stops once the item is sure to exceed this size
 * @throws {NotSerializableError} with the path to the part that has no CBOR form
 * @throws {FrameTooLargeError}
 */
export function itemOf(
  value: unknown,
  message: string,
  piecesOf: RefEncoder['piecesOf'],
  maxBytes: number,
  ofError: RefEncoder['piecesOfError'] = piecesOfError,
): Item {
  /** The path to the present value: indexes, and texts for other steps. */
  const path: (number | string)[] = []
  /** The objects on that path. */
  const above: object[] = []
  let isOdd = false
  /** A lower bound of the item's size so far. */
  let sizeBytes = 0

  const count = (bytes: number): void => {
    sizeBytes += bytes
    if (sizeBytes > maxBytes) throw new FrameTooLargeError(sizeBytes, maxBytes)
  }
  const visit = (value: unknown, depth: number): unknown => {
    if (value instanceof Undecoded) return visit(value.decode(), depth)
    count(leastBytesOf(value))
    if (depth > MAX_DEPTH) throw new Refusal(`nested deeper than ${MAX_DEPTH}`)
    if (typeof value === 'string') isOdd ||= !value.isWellFormed()
    if (typeof value === 'function' || typeof value === 'symbol') throw new Refusal(`a ${typeof value}`)
    // One more bit, for the sign.
    if (typeof value === 'bigint' && BigInt.asIntN(8 * MAX_BIGINT_BYTES + 1, value) !== value)
      throw new Refusal(`over ${MAX_BIGINT_BYTES} bytes long`)
    if (typeof value !== 'object' || value === null) return value
    if (above.includes(value)) throw new Refusal('a circular reference')
    above.push(value)
    const content = visitObject(value, depth)
    above.pop()
    isOdd ||= content instanceof Marked
    return content
  }
  const step = (to: number | string, inner: unknown, depth: number): unknown => {
    path.push(to)
    const content = visit(inner, depth)
    path.pop()
    return content
  }
  const tagged = (tag: number, content: unknown, depth: number): Tagged => new Tagged(tag, visit(content, depth + 1))

  /** @param isJson whether `toJSON` has returned this value: then its own is not called */
  const visitObject = (value: object, depth: number, isJson = false): unknown => {
    if (Array.isArray(value) && !isOpaqueSubclass(value)) {
      const items: unknown[] = []
      // A loop, because `map` would skip holes.
      for (let i = 0; i < value.length; i++) items.push(step(i, value[i], depth + 1))
      return items
    }
    const isPlain = Object.getPrototypeOf(value) === Object.prototype
    const special = isPlain ? undefined : visitSpecial(value, depth)
    if (special !== undefined) return special
    const { toJSON } = value as { readonly toJSON?: unknown }
    if (typeof toJSON === 'function' && !isJson) {
      const json: unknown = toJSON.call(value, '')
      const isSaying = typeof json === 'object' && json !== null && 'toJSON' in json
      return isSaying ? visitObject(json, depth, true) : visit(json, depth)
    }
    const isIterable = !isPlain && Symbol.iterator in value
    if (!isPlain && !isIterable && Symbol.asyncIterator in value) throw new Refusal('a stream')
    // The state of an iterator is its items.
    if (!isJson && !(isIterable && 'next' in value) && hidesState(value))
      throw new Refusal(`${describeHidden(value)} (add toJSON)`)
    if (isIterable) return Array.from(value as Iterable<unknown>, (item, i) => step(i, item, depth + 1))
    const fields = new Map<string, unknown>()
    for (const key of Object.keys(value)) {
      // JSON leaves functions out, and a copy made by `toJSON` may have this one.
      if (isJson && key === 'toJSON') continue
      path.push(`.${key}`)
      fields.set(visit(key, depth) as string, visit(value[key as keyof typeof value], depth + 1))
      path.pop()
    }
    return fields
  }
  /** @returns undefined for an object without a special form */
  const visitSpecial = (value: object, depth: number): unknown => {
    if (value instanceof ActorRef) return tagged(REF_TAG, piecesOf(value as ActorRef<never>), depth)
    if (ArrayBuffer.isView(value)) return viewItem(value)
    const kind = kindOf(value)
    const refusal = REFUSED[kind]
    if (refusal !== undefined) throw new Refusal(refusal)
    if (kind === 'Date') return tagged(DATE_TAG, (value as Date).getTime() / 1000, depth)
    if (kind === 'Error' && !isOpaqueSubclass(value)) return tagged(ERROR_TAG, ofError(value as Error), depth)
    if (kind === 'ArrayBuffer') return markedArrayBuffer(value as ArrayBuffer)
    if (kind === 'Set') {
      const items = [...(value as Set<unknown>)]
      return new Tagged(
        SET_TAG,
        items.map((item) => step('.values()', item, depth + 2)),
      )
    }
    if (kind !== 'Map') return markedTemporal(value)
    const entries = new Map<unknown, unknown>()
    for (const [key, inner] of [...(value as Map<unknown, unknown>)])
      entries.set(step('.keys()', key, depth + 2), step(`.get(${Object(key) === key ? '…' : key})`, inner, depth + 2))
    return new Tagged(MAP_TAG, entries)
  }

  try {
    return { content: visit(value, 0), isOdd }
  } catch (thrown) {
    if (sizeBytes > maxBytes) throw thrown
    const error = toError(thrown)
    const steps = path.map((step) => (typeof step === 'number' ? `[${step}]` : step))
    const why = error instanceof Refusal ? error.message : `unreadable: ${error.message}`
    throw new NotSerializableError(`payload${steps.join('')}`, why, message)
  }
}

function leastBytesOf(value: unknown): number {
  if (typeof value === 'string') return 1 + value.length
  if (typeof value === 'number') return Number.isInteger(value) ? 1 : 9
  return ArrayBuffer.isView(value) || value instanceof ArrayBuffer ? 1 + value.byteLength : 1
}

export function viewItem(view: ArrayBufferView): unknown {
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
  // The name is the same in each realm. A Buffer is a `Uint8Array`.
  const name = (view as Uint8Array)[Symbol.toStringTag] as string
  if (name === 'Uint8Array') return isBuffer(view as Uint8Array) ? new Tagged(BYTES_TAG, bytes) : bytes
  if (name === 'DataView') return markedDataView(bytes)
  if (name === 'Float16Array') return markedFloats(view as Float16Array)
  const tag = Object.keys(TYPED_ARRAYS).find((each) => TYPED_ARRAYS[Number(each)]!.name === name)
  if (tag === undefined) throw new Refusal(`a ${name}`)
  return new Tagged(Number(tag), bytes)
}

/**
 * The name of its class, also for objects of another realm, such as a frame of a page or a test environment with a DOM.
 */
export function kindOf(value: object): string {
  return CLASSES.find((each) => value instanceof each)?.name ?? (value instanceof Object ? '' : nameOf(value))
}

/** The typed array of a tag and its bytes. Null if they do not fit. */
export function arrayOf(tag: number, bytes: Uint8Array): ArrayBufferView | null {
  const Class = TYPED_ARRAYS[tag]
  return Class === undefined ? null : new Class(new Uint8Array(bytes).buffer)
}

/** The bytes of a non-negative integer in big-endian order (RFC 8949, 3.4.3). */
export function bytesOfBig(value: bigint): Uint8Array {
  const digits = value.toString(16)
  const pairs = digits.padStart(digits.length + (digits.length % 2), '0').match(/../g)!
  return Uint8Array.from(pairs, (pair) => Number.parseInt(pair, 16))
}

export function bigOfBytes(bytes: Uint8Array): bigint {
  return BigInt(`0x0${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}`)
}

/** Converts seconds to a date. It handles whole seconds apart, because the product with a fraction is not exact. */
export function dateOf(seconds: unknown): Date {
  const number = Number(seconds)
  const whole = Math.trunc(number)
  return new Date(whole * 1000 + Math.round((number - whole) * 1000))
}

/** The content of an error's tag. 0.5.0 ignores the code. */
export function piecesOfError(error: Error): readonly unknown[] {
  const { name, message, code } = error as Error & { readonly code?: unknown }
  return isCode(code) ? [name, message, code] : [name, message]
}

function isCode(code: unknown): boolean {
  return typeof code === 'string' || typeof code === 'number'
}

/** Makes an error of the content of its tag. */
export function errorOf(pieces: unknown): Error {
  const [name, message, code] = Array.isArray(pieces) ? pieces : []
  const error = new Error(String(message))
  if (typeof name === 'string') error.name = name
  return isCode(code) ? Object.assign(error, { code }) : error
}
