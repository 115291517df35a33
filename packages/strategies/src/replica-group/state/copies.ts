import { DataCodec } from '@troupe/core/internal/network'

export const codec: DataCodec = /* @__PURE__ */ new DataCodec()

/** Decides how the objects of a value are copied. */
export interface Resolver {
  /** The object to copy in the place of another. @returns null if it is no part of a plain tree */
  resolve(object: object): object | null
  /** Whether the resolved object is taken as it is, without a copy. */
  shares?(object: object): boolean
}

/**
 * A result may be a part of the state. Without a copy, later writes would change it while it waits for backups, and a local caller
 * could change the state.
 */
export function copyOf(result: unknown, resolver?: Resolver): unknown {
  if (typeof result !== 'object' || result === null) return result
  const copy = treeOf(result, resolver)
  return copy === NO_TREE ? codec.decode(codec.encode(result).slice()) : copy
}

export const NO_TREE: unique symbol = Symbol('no tree')
/** The codec copies values with more objects or levels, so that it alone enforces its limits. */
const MAX_OBJECTS = 100_000
const MAX_DEPTH = 16

/**
 * Copies a value that the codec would return unchanged, several times faster: see `read64` of `npm run bench -- path --setups=actor`.
 *
 * @returns {@link NO_TREE} unless it has only plain objects, arrays, dates, strings, numbers, booleans, null and undefined
 */
export function treeOf(value: unknown, resolver?: Resolver): unknown {
  // `copyFields` would take a field that the program has added to `Object.prototype` for an own one.
  for (const _ in Object.prototype) return NO_TREE
  return copyTree(value, { objects: MAX_OBJECTS, resolver }, 0)
}

interface Walk {
  /** Counts down the objects that may still be copied. */
  objects: number
  readonly resolver: Resolver | undefined
}

function copyTree(value: unknown, walk: Walk, depth: number): unknown {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null || value === undefined) return value
  // The codec turns -0 into 0.
  if (typeof value === 'number') return Object.is(value, -0) ? NO_TREE : value
  if (typeof value !== 'object' || depth > MAX_DEPTH || --walk.objects < 0) return NO_TREE
  const { resolver } = walk
  const object = resolver === undefined ? value : resolver.resolve(value)
  if (object !== null && resolver?.shares?.(value) === true) return object
  const prototype = object && Object.getPrototypeOf(object)
  if (prototype === Object.prototype) return copyFields(object as Record<string, unknown>, walk, depth + 1)
  if (prototype === Array.prototype) return copyItems(object as unknown[], walk, depth + 1)
  const isDate = object instanceof Date && object.constructor === Date && !Number.isNaN(object.getTime())
  return isDate ? new Date(object) : NO_TREE
}

function copyItems(array: readonly unknown[], walk: Walk, depth: number): unknown {
  const items = array.slice()
  for (let i = 0; i < items.length; i++) {
    const item = copyTree(items[i], walk, depth)
    if (item === NO_TREE) return NO_TREE
    items[i] = item
  }
  return items
}

function copyFields(object: Record<string, unknown>, walk: Walk, depth: number): unknown {
  if (object.toJSON !== undefined) return NO_TREE
  const fields: Record<string, unknown> = {}
  for (const key in object) {
    const field = copyTree(object[key], walk, depth)
    // An assignment to `__proto__` would change the prototype of the copy.
    if (field === NO_TREE || key === '__proto__') return NO_TREE
    fields[key] = field
  }
  return fields
}
