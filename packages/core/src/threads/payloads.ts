import { types } from 'node:util'
import { isMarkedAsUntransferable, MessagePort } from 'node:worker_threads'
import { piecesOfError } from '../codec/forms.ts'
import { describeHidden, hidesState, isOpaqueSubclass } from '../codec/hidden-state.ts'
import { isInternal, markInternal } from '../codec/internal-errors.ts'
import { temporalTypeOf } from '../codec/marks.ts'
import { decode, encode } from '../codec/small-cbor.ts'
import { InvalidOptionError } from '../host/errors.ts'
import { ActorRef, type AnyRef } from '../kernel/actor/ref.ts'

/** A buffer or a `MessagePort`. The port is described by its shape, so that the types of Node and of the DOM both fit. */
type Movable = ArrayBufferLike | { postMessage(value: never): void; close(): void }

export type Moved = readonly (ArrayBuffer | MessagePort)[]

const NONE: readonly never[] = []
const marked = /* @__PURE__ */ new WeakMap<object, Moved>()
/** The results of `snapshot`. A plain one has only plain objects, arrays and primitives. */
const snapshots = /* @__PURE__ */ new WeakMap<object, 'plain' | 'rich'>()

/**
 * Marks a payload or a reply, so that its buffers are moved to the other thread instead of copied. They are empty on this side
 * once the value is sent.
 *
 * ```ts
 * const small = await resizers.ask('resize', transfer({ pixels, width }, [pixels.buffer]))
 * ```
 * @param buffers `ArrayBuffer`s and `MessagePort`s. Default: `value` if it is one, or its buffer if it is a view of a whole one
 * @returns `value`
 * @throws {InvalidOptionError}
 */
export function transfer<T extends object>(value: T, buffers: readonly Movable[] = ownBuffers(value)): T {
  if (!isObject(value)) throw new InvalidOptionError('transfer', 'value', 'an object', value)
  if (!Array.isArray(buffers) || !buffers.every(isMovable)) {
    const expected = 'a list of ArrayBuffers or MessagePorts, such as [bytes.buffer]'
    throw new InvalidOptionError('transfer', 'buffers', expected, buffers)
  }
  // Node does not move its pool of small Buffers.
  const moved = [...new Set(buffers)].filter((one) => !isMarkedAsUntransferable(one))
  marked.set(value, moved)
  return value
}

/** A part of a buffer is copied, because other views may use the rest. Node's small Buffers are such parts. */
function ownBuffers(value: object): Moved {
  const buffer = ArrayBuffer.isView(value) && value.byteLength === value.buffer.byteLength ? value.buffer : value
  return isMovable(buffer) ? [buffer] : NONE
}

/** Jest runs tests in another realm, where `instanceof ArrayBuffer` is unreliable. */
function isMovable(value: unknown): value is Moved[number] {
  return types.isArrayBuffer(value) || value instanceof MessagePort
}

export function isMarked(value: unknown): boolean {
  return isObject(value) && (marked.get(value) ?? NONE).length > 0
}

/** The buffers and ports to move with a value. @throws {TypeError} for a detached buffer */
export function movedWith(value: unknown): Moved | undefined {
  const moved = isObject(value) ? marked.get(value) : undefined
  if (moved?.some((one) => types.isArrayBuffer(one) && one.detached))
    throw new TypeError('an ArrayBuffer is detached, because it was moved already; omit transfer() to send it twice')
  return moved
}

/**
 * Returns a copy that the sender cannot change. It takes over the marked buffers. A snapshot is not copied again.
 *
 * @throws if the value cannot be cloned
 */
export function snapshot(value: unknown): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') return structuredClone(value)
  if (!isObject(value) || snapshots.has(value) || value instanceof ActorRef) return value
  const plain = isMarked(value) ? null : plainCopy(value, new Map(), MAX_PLAIN_DEPTH)
  if (plain !== null) {
    snapshots.set(plain, 'plain')
    return plain
  }
  const refs: AnyRef[] = []
  const parcel = pack(value, (ref) => ({ index: refs.push(ref) - 1 }))
  const moved = movedWith(value) ?? NONE
  const [cloned, movedOn] = structuredClone([parcel, moved] as const, { transfer: [...moved] })
  const copy = unpack(cloned, ({ index }) => refs[index]!)
  if (!isObject(copy)) return copy
  restoreClasses(copy, value)
  if (movedOn.length > 0) marked.set(copy, movedOn)
  snapshots.set(copy, 'rich')
  return copy
}

/** The memory of a value that is no string or buffer, without its parts. */
const VALUE_BYTES = 16

/** Estimates the memory of a payload, in bytes. */
export function bytesOf(payload: unknown): number {
  if (!isObject(payload)) return bytesOfPrimitive(payload)
  let bytes = 0
  const found = new Set([payload])
  for (const one of found) {
    bytes += VALUE_BYTES
    if (ArrayBuffer.isView(one) || types.isArrayBuffer(one)) bytes += one.byteLength
    else if (!(one instanceof ActorRef))
      for (const part of partsOf(one))
        if (isObject(part)) found.add(part)
        else bytes += bytesOfPrimitive(part)
  }
  return bytes
}

function bytesOfPrimitive(value: unknown): number {
  return typeof value === 'string' ? VALUE_BYTES + value.length : VALUE_BYTES / 2
}

/** Keys are near the root of a payload, so a large one costs no more. */
const MAX_RESTORED = 256

/** Lets the `key` function of a router call the methods of a clone and its parts. The thread's clone has no classes again. */
function restoreClasses(clone: object, value: object): void {
  const originals = new Map([[clone, value]])
  for (const [copy, original] of originals) {
    for (const key of Array.isArray(copy)
      ? copy.slice(0, MAX_RESTORED).keys()
      : isPlain(copy)
        ? Object.keys(copy)
        : NONE) {
      if (originals.size === MAX_RESTORED) break
      const part: unknown = Reflect.get(copy, key)
      const source: unknown = Reflect.get(original, key)
      if (isObject(part) && isObject(source)) originals.set(part, source)
    }
    const prototype = Object.getPrototypeOf(original)
    const isConverted = isPlain(copy) && !Array.isArray(original) && hidesState(original)
    if (prototype !== Object.getPrototypeOf(copy) && !isConverted) Object.setPrototypeOf(copy, prototype)
  }
}

const MAX_PLAIN_DEPTH = 64

/**
 * Copies plain objects and arrays several times faster than `structuredClone`: see `loneObjectCpuUs` of `npm run bench -- threads`.
 *
 * @param copies by original
 * @returns null if the value holds anything else
 */
function plainCopy(value: object, copies: Map<object, object>, depthLeft: number): object | null {
  if (depthLeft === 0 || !isPlain(value)) return null
  const isArray = Array.isArray(value)
  // An array may have holes or named properties.
  if (isArray && (value.includes(undefined) || Object.values(value).length !== value.length)) return null
  const copy = (isArray ? [...value] : { ...value }) as Record<string | number, unknown>
  copies.set(value, copy)
  for (const key of isArray ? value.keys() : Object.keys(copy)) {
    const part = copy[key]
    if (typeof part === 'function' || typeof part === 'symbol') return null
    if (!isObject(part)) continue
    copy[key] = copies.get(part) ?? plainCopy(part, copies, depthLeft - 1)
    if (copy[key] === null) return null
  }
  return copy
}

type Primitive = string | number | bigint | boolean | null | undefined

/** A value in which addresses stand for refs. A structured clone keeps the identity of objects, so the lists identify its parts. */
export type Parcel<Address> = Primitive | readonly [value: unknown, repairs?: Repairs<Address>]

/** The parts that a structured clone changes, and that the receiver restores. */
interface Repairs<Address> {
  readonly addresses: readonly Address[]
  readonly buffers: readonly object[]
  /** Each stands for the part that it encodes as CBOR. */
  readonly encoded: readonly Uint8Array[]
  readonly errors: readonly (readonly [error: Error, name: string, code: unknown, isInternal: boolean])[]
}

/** @throws if the value has an instance with hidden state */
export function pack<Address extends object>(value: unknown, addressOf: (ref: AnyRef) => Address): Parcel<Address> {
  if (!isObject(value)) return value as Primitive
  if (snapshots.get(value) === 'plain') return [value]
  const { refs, views, buffers, opaque, errors } = contentsOf(value)
  if (refs.length + views.length + buffers.length + opaque.length + errors.length === 0) return [value]
  const replacements = new Map<object, unknown>()
  for (const ref of refs) replacements.set(ref, addressOf(ref))
  for (const view of views) replacements.set(view, withOwnBuffer(view))
  for (const part of opaque) replacements.set(part, encodedPart(part))
  const sent = replacements.size === 0 ? value : replaced(value, replacements)
  const sentFor = <T>(part: object): T => (replacements.get(part) ?? part) as T
  const repairs: Repairs<Address> = {
    addresses: refs.map(sentFor<Address>),
    buffers: buffers.map(sentFor<object>),
    encoded: opaque.map(sentFor<Uint8Array>),
    errors: errors.map((error) => [sentFor(error), error.name, piecesOfError(error)[2], isInternal(error)]),
  }
  return [sent, repairs]
}

export function unpack<Address extends object>(parcel: Parcel<Address>, refTo: (address: Address) => AnyRef): unknown {
  if (!isObject(parcel)) return parcel
  const [value, repairs] = parcel
  if (repairs === undefined) return value
  for (const buffer of repairs.buffers) Object.setPrototypeOf(buffer, Buffer.prototype)
  for (const fields of repairs.errors) restoreError(...fields)
  const replacements = new Map<object, unknown>()
  for (const address of repairs.addresses) replacements.set(address, refTo(address))
  for (const bytes of repairs.encoded) replacements.set(bytes, decode(bytes, refuseRef))
  return replacements.size === 0 ? value : replaced(value, replacements)
}

/** A clone has the name of its built-in class, and no code. That of a `DOMException` has both, as getters. */
function restoreError(error: Error, name: string, code: unknown, wasInternal: boolean): void {
  if (wasInternal) markInternal(error)
  if (error.name !== name) error.name = name
  if (code !== undefined && !('code' in error)) Object.assign(error, { code })
}

/** A value of `Temporal` arrives whole, and another instance as the result of its `toJSON`. */
function encodedPart(part: object): Uint8Array {
  if (!('toJSON' in part))
    throw new DOMException(`${describeHidden(part)} could not be cloned; add toJSON`, 'DataCloneError')
  return encode(part, 'toJSON', refuseRef).slice()
}

function refuseRef(): never {
  throw new TypeError('toJSON has returned a ref')
}

/** The parts of a value that must not be cloned as they are. */
interface Contents {
  readonly refs: readonly AnyRef[]
  /** A clone of these would carry the rest of their buffers. For a small Buffer that is Node's pool, with the bytes of other Buffers. */
  readonly views: readonly ArrayBufferView[]
  readonly buffers: readonly Buffer[]
  /** Instances whose state a clone lacks. */
  readonly opaque: readonly object[]
  readonly errors: readonly Error[]
}

function contentsOf(value: object): Contents {
  const refs: AnyRef[] = []
  const views: ArrayBufferView[] = []
  const opaque: object[] = []
  const errors: Error[] = []
  const found = new Set([value])
  for (const one of found) {
    const isInstance = !isPlain(one)
    if (isInstance && one instanceof ActorRef) refs.push(one)
    else if (isInstance && ArrayBuffer.isView(one)) views.push(one)
    else if (isInstance && isLostInClone(one)) opaque.push(one)
    else for (const part of partsOf(one)) if (isObject(part)) found.add(part)
    if (isInstance && Error.isError(one) && !isOpaqueSubclass(one)) errors.push(one)
  }
  const partial = [...Map.groupBy(views, ({ buffer }) => buffer)].flatMap(([buffer, parts]) => {
    if (!types.isArrayBuffer(buffer) || found.has(buffer) || marked.get(value)?.includes(buffer)) return []
    // Copies of overlapping views could be far larger than their buffer.
    const viewedBytes = parts.reduce((sum, { byteLength }) => sum + byteLength, 0)
    return viewedBytes >= buffer.byteLength && !isMarkedAsUntransferable(buffer) ? [] : parts
  })
  return { refs, views: partial, buffers: views.filter((view) => Buffer.isBuffer(view)), opaque, errors }
}

/** Whether the clones of a class with hidden state are plain objects, by prototype. */
const clonedAsPlain = /* @__PURE__ */ new WeakMap<object, boolean>()

/** @throws for a class of the platform that cannot be cloned */
function isLostInClone(value: object): boolean {
  // A clone of a `URL` throws.
  if (value instanceof URL || isOpaqueSubclass(value)) return true
  if (types.isMap(value) || types.isSet(value) || Error.isError(value) || isMovable(value)) return false
  if (temporalTypeOf(value) !== undefined) return true
  const prototype: object | null = Object.getPrototypeOf(value)
  if (prototype === null || !hidesState(value)) return false
  // Only a trial shows which classes of the platform keep their state, as `Blob` and `KeyObject` do.
  return clonedAsPlain.getOrInsertComputed(prototype, () => isPlain(structuredClone(value)))
}

function withOwnBuffer(view: ArrayBufferView): ArrayBufferView {
  const { buffer, byteOffset, byteLength } = view
  // The tag names the built-in class, also for a subclass such as Buffer.
  const View = Reflect.get(globalThis, Reflect.get(view, Symbol.toStringTag))
  return new View(buffer.slice(byteOffset, byteOffset + byteLength))
}

function partsOf(value: object): Iterable<unknown> {
  if (isPlain(value)) return Object.values(value)
  if (ArrayBuffer.isView(value)) return NONE
  if (types.isMap(value)) return [...value.keys(), ...value.values()]
  if (Error.isError(value)) return [value.cause]
  return types.isSet(value) ? value : Object.values(value)
}

/** Copies the containers of a value. @param replacements by original. The copies are added, so that cycles are kept */
function replaced(value: unknown, replacements: Map<object, unknown>): unknown {
  if (!isObject(value)) return value
  if (replacements.has(value)) return replacements.get(value)
  if (types.isMap(value)) {
    const copy = new Map()
    replacements.set(value, copy)
    for (const [key, part] of value) copy.set(replaced(key, replacements), replaced(part, replacements))
    return copy
  }
  if (types.isSet(value)) {
    const copy = new Set()
    replacements.set(value, copy)
    for (const part of value) copy.add(replaced(part, replacements))
    return copy
  }
  const isOpaque = !isPlain(value) && !Object.values(partsOf(value)).some(isObject)
  if (isOpaque) return value
  if (Error.isError(value)) {
    // An error arrives with only these fields.
    const copy = Object.assign(new Error(value.message, { cause: null }), { stack: value.stack })
    restoreError(copy, value.name, piecesOfError(value)[2], isInternal(value))
    replacements.set(value, copy)
    copy.cause = replaced(value.cause, replacements)
    return copy
  }
  const copy: object = Array.isArray(value) ? value.slice() : { ...value }
  replacements.set(value, copy)
  for (const [key, part] of Object.entries(value)) Reflect.set(copy, key, replaced(part, replacements))
  return copy
}

function isPlain(value: object): boolean {
  return Array.isArray(value) ? !isOpaqueSubclass(value) : Object.getPrototypeOf(value) === Object.prototype
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
