import { InvalidOptionError } from '@troupe/core'
import { ActorRef } from '@troupe/core/internal/kernel'
import { classTraitsOf, describeHidden, hasPrivateMembers } from '@troupe/core/internal/network'

type Fields = Record<PropertyKey, unknown>

/** The classes of the platform whose instances never change, by `Symbol.toStringTag`. */
const IMMUTABLE = /^(Temporal|Intl)\.|^(Blob|File|CryptoKey|KeyObject)$/

/** A short list is searched faster than a map: see `read64` of `npm run bench -- path`. */
const MAX_LISTED = 32

/**
 * Returns a deep copy that has the classes of the original. It shares only refs, functions and immutable objects of the platform.
 *
 * @throws {InvalidOptionError} for an instance whose state cannot be copied
 */
export function copyOf(value: unknown): unknown {
  return isObject(value) ? new Copier().copy(value) : value
}

class Copier {
  /** The first originals and their copies, so that a cycle ends, and an object that occurs twice stays one. */
  readonly #originals: object[] = []
  readonly #firstCopies: object[] = []
  /** The same for all further ones. */
  #copies: Map<object, object> | null = null

  copy(value: unknown): unknown {
    if (!isObject(value)) return value
    const place = this.#originals.indexOf(value)
    const known = place === -1 ? this.#copies?.get(value) : this.#firstCopies[place]
    if (known !== undefined) return known
    const prototype: object | null = Object.getPrototypeOf(value)
    if (prototype === Object.prototype) return this.#copyPlain(value)
    if (prototype === Array.prototype) return this.#copyArray(value as unknown[])
    const tag = String((value as Fields)[Symbol.toStringTag])
    return value instanceof ActorRef || IMMUTABLE.test(tag) ? value : this.#copyInstance(value, prototype)
  }

  #remember<T extends object>(value: object, copy: T): T {
    if (this.#originals.length < MAX_LISTED) {
      this.#originals.push(value)
      this.#firstCopies.push(copy)
    } else {
      this.#copies ??= new Map()
      this.#copies.set(value, copy)
    }
    return copy
  }

  #copyPlain(value: object): object {
    // The spread makes `__proto__` an own field, so that setting it changes no prototype.
    const copy: Fields = this.#remember(value, { ...value })
    for (const key in copy) {
      const field = copy[key]
      if (isObject(field)) copy[key] = this.copy(field)
    }
    return copy
  }

  #copyArray(value: readonly unknown[]): object {
    const copy = this.#remember(value, value.slice())
    for (let i = 0; i < copy.length; i++) if (isObject(copy[i])) copy[i] = this.copy(copy[i])
    // Database drivers name further fields, such as `count`. They follow the indexes.
    const keys = Object.keys(value)
    for (let i = keys.length - 1; i >= 0 && !Object.hasOwn(copy, keys[i]!); i--)
      this.#copyProperty(value, copy, keys[i]!)
    return copy
  }

  #copyInstance(value: object, prototype: object | null): object {
    const whole = platformCopyOf(value)
    if (whole !== null) return this.#remember(value, whole)
    const copy = this.#remember(value, baseOf(value))
    if (value instanceof Map)
      for (const [key, item] of value) (copy as Map<unknown, unknown>).set(this.copy(key), this.copy(item))
    if (value instanceof Set) for (const item of value) (copy as Set<unknown>).add(this.copy(item))
    // The stack of an error is an accessor that reads its own object.
    if (Error.isError(value)) Object.assign(copy, { stack: value.stack })
    for (const key of Reflect.ownKeys(value)) this.#copyProperty(value, copy, key)
    return Object.setPrototypeOf(copy, prototype)
  }

  #copyProperty(value: object, copy: object, key: PropertyKey): void {
    const property = Object.getOwnPropertyDescriptor(value, key)!
    if ('value' in property) property.value = this.copy(property.value)
    Object.defineProperty(copy, key, property)
  }
}

/** Copies an object of the platform that holds no other objects. @returns null for any other */
function platformCopyOf(value: object): object | null {
  if (value instanceof DataView)
    return new DataView(value.buffer.slice(value.byteOffset, value.byteOffset + value.byteLength))
  // Not `value.slice`, which shares the memory of a Buffer.
  if (ArrayBuffer.isView(value)) return Uint8Array.prototype.slice.call(value)
  switch (value.constructor) {
    case Date:
      return new Date(value as Date)
    case ArrayBuffer:
      return (value as ArrayBuffer).slice(0)
    case RegExp:
      return new RegExp(value as RegExp)
    case URL:
      return new URL(value as URL)
    case URLSearchParams:
      return new URLSearchParams(value as URLSearchParams)
    case Headers:
      return new Headers(value as Headers)
    default:
      return null
  }
}

/** Returns an empty object of an instance's built-in base class. @throws {InvalidOptionError} if properties cannot complete it */
function baseOf(value: object): object {
  if (!hasPrivateMembers(value) && !hasBoundMembers(value)) {
    // The names are the same in each realm, such as the one in which Jest runs a test.
    const name = Object.prototype.toString.call(value).slice('[object '.length, -1)
    if (Array.isArray(value)) return []
    if (value instanceof Map) return new Map()
    if (value instanceof Set) return new Set()
    if (name === 'Date') return new Date((value as Date).getTime())
    if (name === 'Error') return new Error()
    if (!classTraitsOf(value).isNative && (name === 'Object' || Object.keys(value).length > 0)) return {}
  }
  const expected = `data that can be copied for each reader, without ${describeHidden(value)}; if no reader changes it, set shareValues`
  throw new InvalidOptionError('cache value', 'value', expected, value)
}

/** Whether an instance of a class has an accessor, an arrow function or a bound function of its own. Its copy would reach the original. */
function hasBoundMembers(value: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(value)
  // A plain object or an array, of any realm, shares its functions.
  if (prototype === null || Object.getPrototypeOf(prototype) === null || Array.isArray(prototype)) return false
  return Reflect.ownKeys(value).some((key) => {
    const property = Object.getOwnPropertyDescriptor(value, key)!
    if (!('value' in property)) return !(key === 'stack' && Error.isError(value))
    // A function with a `prototype` takes its `this` from the call.
    return typeof property.value === 'function' && !Object.hasOwn(property.value, 'prototype')
  })
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
