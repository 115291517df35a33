/*
 * The stored form of a state, and of the values in a write. Unlike a message, it keeps an object that is in two places, a cycle, and any
 * depth and size.
 *
 * It is a flat list of tokens, in breadth-first order. A primitive is its own token. Any other value is an array that begins with its kind,
 * and objects are numbered in the order of those tokens. The first token is the root. Then each container follows in the order of its number:
 * the number of its items, and their tokens. The items of an object or a map are alternately a key and its value.
 */
import { InvalidStateError } from '../errors.ts'
import { codec } from './copies.ts'

export const OBJECT = 0
export const ARRAY = 1
export const MAP = 2
export const SET = 3
/** An object without a prototype. */
export const DICTIONARY = 4
/** A date, bytes, an error or a value of `Temporal`, which follows in the token. */
export const LEAF = 5
/** An object that an earlier token has created, by its number. */
const SEEN = 6
/** An object outside of the list, by a number that the writer and the reader agree on. */
const EXTERNAL = 7
/** The codec would turn it into 0. */
const MINUS_ZERO = 8
/** A missing element of an array. */
const HOLE = 9

export type Kind = typeof OBJECT | typeof ARRAY | typeof MAP | typeof SET | typeof DICTIONARY | typeof LEAF

const NO_ITEM = Symbol('a hole')
const NEW_TOKENS: readonly (readonly [number])[] = [[OBJECT], [ARRAY], [MAP], [SET], [DICTIONARY]]

export interface Flattening {
  /** The number of an object that is not to be included. */
  externalOf?(value: object): number | undefined
  /** The items of an array, if they may differ from its elements. */
  itemsOf?(array: unknown[]): readonly unknown[]
  /** Whether a hole in an array stays one. Default: it becomes `undefined`. */
  readonly keepsHoles?: boolean
  /** Replaces a value that cannot be stored by one that can. Default: it is refused. */
  convert?(value: unknown, key: unknown): unknown
}

/** Passes the tokens of a value to `add`. @throws {InvalidStateError} for a value that would not come back the same */
export function flatten(root: unknown, add: (token: unknown) => void, how: Flattening = {}): void {
  const numbers = new Map<object, number>()
  const containers: object[] = []
  const kinds: Kind[] = []
  const tokenOf = (value: unknown, key: unknown): unknown => {
    if (typeof value === 'number') return Object.is(value, -0) ? [MINUS_ZERO] : value
    if (value === null || (typeof value !== 'object' && typeof value !== 'function' && typeof value !== 'symbol'))
      return value
    const external = how.externalOf?.(value as object)
    if (external !== undefined) return [EXTERNAL, external]
    const number = numbers.get(value as object)
    if (number !== undefined) return [SEEN, number]
    const kind = kindOf(value)
    if (kind === null) return tokenOf((how.convert ?? refuse)(value, key), key)
    numbers.set(value as object, numbers.size)
    if (kind === LEAF) return [LEAF, copyOfLeaf(value as object)]
    containers.push(value as object)
    kinds.push(kind)
    return NEW_TOKENS[kind]
  }
  add(tokenOf(root, undefined))
  const addField = (value: unknown, key: unknown): void => {
    add(tokenOf(key, undefined))
    add(tokenOf(value, key))
  }
  for (const [i, container] of containers.entries()) {
    const kind = kinds[i]
    if (kind === ARRAY || kind === SET) {
      const items = Array.isArray(container)
        ? (how.itemsOf?.(container) ?? container)
        : [...(container as Set<unknown>)]
      add(items.length)
      for (let at = 0; at < items.length; at++)
        add(how.keepsHoles === true && !(at in items) ? [HOLE] : tokenOf(items[at], undefined))
    } else if (kind === MAP) {
      const map = container as Map<unknown, unknown>
      add(2 * map.size)
      map.forEach(addField)
    } else {
      const keys = Object.keys(container)
      add(2 * keys.length)
      for (const key of keys) addField((container as Record<string, unknown>)[key], key)
    }
  }
}

/** Makes the value of tokens. It shares nothing with them. */
export function rebuild(next: () => unknown, externals: readonly object[] = []): unknown {
  const objects: object[] = []
  const containers: object[] = []
  const value = (): unknown => {
    const token = next()
    if (!Array.isArray(token)) return token
    const [kind, content] = token as [number, unknown]
    if (kind === SEEN) return objects[content as number]
    if (kind === EXTERNAL) return externals[content as number]
    if (kind === MINUS_ZERO) return -0
    if (kind === HOLE) return NO_ITEM
    const created = kind === LEAF ? copyOfLeaf(content as object) : emptyOf(kind)
    objects.push(created)
    if (kind !== LEAF) containers.push(created)
    return created
  }
  const root = value()
  for (const container of containers) {
    const count = next() as number
    if (Array.isArray(container)) {
      // Pushing would reserve room for 17 items.
      container.length = count
      for (let i = 0; i < count; i++) {
        const item = value()
        if (item !== NO_ITEM) container[i] = item
      }
    } else if (container instanceof Set) for (let i = 0; i < count; i++) container.add(value())
    else if (container instanceof Map) for (let i = 0; i < count; i += 2) container.set(value(), value())
    else for (let i = 0; i < count; i += 2) setField(container, value() as string, value())
  }
  return root
}

/** @throws {InvalidStateError} */
export function tokensOf(value: unknown, how?: Flattening): unknown[] {
  const tokens: unknown[] = []
  flatten(value, (token) => void tokens.push(token), how)
  return tokens
}

export function valueOfTokens(tokens: readonly unknown[], externals?: readonly object[]): unknown {
  let at = 0
  return rebuild(() => tokens[at++], externals)
}

/** Whether a token stands for the second place of an object. */
export function isRepeat(token: unknown): boolean {
  return Array.isArray(token) && token[0] === SEEN
}

/** Whether a token says something that the encoding of a message would lose. */
export function isBeyondTree(token: unknown): boolean {
  return Array.isArray(token) && [SEEN, MINUS_ZERO, HOLE, DICTIONARY].includes(token[0])
}

/** The tokens in one chunk stay below the codec's limit of objects. */
const CHUNK_TOKENS = 50_000

/** Encodes a value of any size. @throws {InvalidStateError} */
export function chunksOf(value: unknown, how?: Flattening): Uint8Array[] {
  const chunks: Uint8Array[] = []
  let tokens: unknown[] = []
  const flush = (): void => {
    chunks.push(codec.encode(tokens).slice())
    tokens = []
  }
  flatten(value, (token) => void (tokens.push(token) === CHUNK_TOKENS && flush()), how)
  flush()
  return chunks
}

export function valueOfChunks(chunks: readonly Uint8Array[]): unknown {
  let [chunk, at] = [0, 0]
  let tokens: readonly unknown[] = []
  return rebuild(() => {
    if (at === tokens.length) [tokens, at] = [codec.decode(chunks[chunk++]!) as unknown[], 0]
    return tokens[at++]
  })
}

/** Classes of another realm have other prototypes, and the same names. */
const KINDS: ReadonlyMap<string, Kind> = new Map([
  ['Object', OBJECT],
  ['Array', ARRAY],
  ['Map', MAP],
  ['Set', SET],
  ['Date', LEAF],
  ['ArrayBuffer', LEAF],
])

/** @returns null for a value that cannot be stored */
export function kindOf(value: unknown): Kind | null {
  if (typeof value !== 'object' || value === null) return null
  const prototype = Object.getPrototypeOf(value) as object | null
  if (prototype === Object.prototype) return OBJECT
  if (prototype === Array.prototype) return ARRAY
  if (prototype === Map.prototype) return MAP
  if (prototype === null) return DICTIONARY
  const name = Object.hasOwn(prototype, 'constructor') ? prototype.constructor.name : ''
  const tag = String(Reflect.get(value, Symbol.toStringTag))
  if (ArrayBuffer.isView(value)) return name === tag || name === 'Buffer' ? LEAF : null
  if (tag === `Temporal.${name}`) return LEAF
  if (Error.isError(value)) {
    const isBare = !('cause' in value) && Object.keys(value).every((key) => key === 'name' || key === 'code')
    return name === 'Error' && isBare ? LEAF : null
  }
  // A class of the user may be named `Map` too.
  return name === 'Object' || Object.prototype.toString.call(value) === `[object ${name}]`
    ? (KINDS.get(name) ?? null)
    : null
}

/** An error is frozen, because no change of it would be noticed. */
export function copyOfLeaf(leaf: object): object {
  if (leaf instanceof Date) return new Date(leaf)
  if (ArrayBuffer.isView(leaf)) {
    // The codec would give a view of a larger buffer.
    const { buffer } = bytesOf(leaf).slice()
    const Class = leaf.constructor as { new (buffer: ArrayBuffer): object; from(buffer: ArrayBuffer): object }
    return Class.name === 'Buffer' ? Class.from(buffer) : new Class(buffer)
  }
  const copy = codec.decode(codec.encode(leaf).slice()) as object
  return Error.isError(copy) ? Object.freeze(copy) : copy
}

/** A view of the bytes of a typed array, a `DataView` or an `ArrayBuffer`. */
export function bytesOf(leaf: object): Uint8Array {
  return ArrayBuffer.isView(leaf)
    ? new Uint8Array(leaf.buffer, leaf.byteOffset, leaf.byteLength)
    : new Uint8Array(leaf as ArrayBuffer)
}

/** Unlike an assignment, this takes `__proto__` for a field. */
export function setField(object: object, key: string, value: unknown): void {
  if (key !== '__proto__') (object as Record<string, unknown>)[key] = value
  else Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true })
}

function emptyOf(kind: number): object {
  if (kind === OBJECT) return {}
  if (kind === ARRAY) return []
  if (kind === DICTIONARY) return Object.create(null)
  return kind === MAP ? new Map() : new Set()
}

function refuse(value: unknown, key?: unknown): never {
  const what = typeof value === 'object' ? `an instance of ${value!.constructor?.name}` : `a ${typeof value}`
  const where = typeof key === 'string' ? ` in "${key}"` : ''
  throw new InvalidStateError(
    `the state cannot hold ${what}${where}, which would not be the same after a restart; store plain data`,
  )
}
