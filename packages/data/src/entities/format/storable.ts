/** Finds the parts of a user's value that would not be the same after a load. */
import { ActorRef, NotSerializableError } from '@troupe/core/internal/kernel'
import { ARRAY, bytesOf, DICTIONARY, kindOf, LEAF, MAP, OBJECT } from '@troupe/strategies/internal'

export interface Survey {
  /** Whether the codec alone restores the value: it has no object twice, no `-0`, no hole and no object without a prototype. */
  readonly isTree: boolean
  /** Its objects in breadth-first order, each once. */
  readonly objects: readonly object[]
}

/**
 * Visits all objects of a value. The codec refuses the remaining mistakes, such as a ref to an actor.
 *
 * @param known the `objects` of an earlier survey. While the order is the same, they need no search for repeats or getters. That
 *   makes it several times faster: see `npm run bench -- entities --only=followers`
 * @throws {NotSerializableError}
 */
export function survey(value: unknown, known: readonly object[] = []): Survey {
  return new Surveyor(value, known)
}

/**
 * Whether an object has only fields that the codec restores, and none is an object. Most states are flat, and this check takes a tenth of
 * the time of a survey: see `npm run bench -- entities --only=saved`. It does not notice a getter.
 */
export function isFlat(object: Readonly<Record<string, unknown>>): boolean {
  if (Object.getPrototypeOf(object) !== Object.prototype) return false
  for (const key in object) {
    const field = object[key]
    const isPrimitive =
      field === null || (typeof field !== 'object' && typeof field !== 'function' && typeof field !== 'symbol')
    if (!isPrimitive || Object.is(field, -0)) return false
  }
  return Object.getOwnPropertySymbols(object).length === 0
}

class Surveyor implements Survey {
  isTree = true
  /** The first `#count` are those found so far. It starts as a copy of the known ones, so that it seldom grows. */
  readonly objects: object[]
  #count = 0
  readonly #known: readonly object[]
  /** Null while `objects` is a prefix of `#known`. */
  #seen: Set<object> | null = null
  /** The index of the object whose items are being added; -1 for the root. */
  #at = -1

  constructor(root: unknown, known: readonly object[]) {
    this.#known = known
    this.objects = known.slice()
    this.#add(root)
    const { objects } = this
    let bytes: object[] | null = null
    for (this.#at = 0; this.#at < this.#count; this.#at++) {
      const object = objects[this.#at]!
      const kind = known[this.#at] === object && object.constructor === Object ? OBJECT : kindOf(object)
      if (kind === OBJECT || kind === DICTIONARY) this.#addFields(object)
      else if (kind === ARRAY) this.#addItems(object as unknown[])
      else if (kind === null) this.#refuse(object, describeInstance(object))
      else if (ArrayBuffer.isView(object) || object instanceof ArrayBuffer) {
        bytes ??= []
        bytes.push(object)
      } else this.#addEntries(object, kind)
      if (kind === DICTIONARY) this.isTree = false
    }
    objects.length = this.#count
    if (bytes !== null && bytes.length > 1) this.#checkOverlaps(bytes)
  }

  #add(value: unknown): void {
    if (typeof value === 'object') {
      if (value !== null && !this.#isNew(value)) this.isTree = false
    } else if (Object.is(value, -0)) this.isTree = false
    else if (typeof value === 'function' || typeof value === 'symbol') this.#refuse(value, `a ${typeof value}`)
  }

  /** Adds an object to `objects`, unless it is there already, or is a ref. @returns false for a repeat */
  #isNew(object: object): boolean {
    if (this.#seen !== null || this.#known[this.#count] !== object) {
      if (object instanceof ActorRef) return true
      // Most states are one object, which needs no set.
      if (this.#count > 0) this.#seen ??= new Set(this.objects.slice(0, this.#count))
      if (this.#seen?.has(object) === true) return false
      this.#seen?.add(object)
      this.objects[this.#count] = object
    }
    this.#count++
    return true
  }

  #addFields(object: object): void {
    if (this.#known[this.#at] !== object) this.#checkProperties(object)
    for (const key in object) {
      const field = (object as Record<string, unknown>)[key]
      if (typeof field !== 'string' && (typeof field !== 'number' || field === 0)) this.#add(field)
    }
  }

  #checkProperties(object: object): void {
    for (const key of Object.getOwnPropertyNames(object)) {
      const property = Object.getOwnPropertyDescriptor(object, key)!
      if (!('value' in property)) this.#refuse(object, `an object with the getter or setter "${key}"`)
      if (property.enumerable !== true) this.#refuse(object, `an object whose property "${key}" is not enumerable`)
    }
    if (Object.getOwnPropertySymbols(object).length > 0) this.#refuse(object, 'an object with a symbol as a key')
  }

  #addItems(array: readonly unknown[]): void {
    let holes = 0
    for (let i = 0; i < array.length; i++) {
      const item = array[i]
      if (item === undefined && !(i in array)) holes++
      else this.#add(item)
    }
    if (holes > 0) this.isTree = false
    // `Object.keys` would make a string of each index.
    if (Object.values(array).length > array.length - holes) this.#refuse(array, 'an array with named properties')
  }

  /** Takes a map, a set, or a leaf other than bytes. */
  #addEntries(object: object, kind: number): void {
    if (!Error.isError(object) && Object.keys(object).length > 0)
      this.#refuse(object, `a ${object.constructor.name} with named properties`)
    if (kind === LEAF) return
    for (const [key, item] of (object as Map<unknown, unknown>).entries()) {
      this.#add(key)
      if (kind === MAP) this.#add(item)
    }
  }

  /** A write through one view would no longer show in the other. */
  #checkOverlaps(leaves: readonly object[]): void {
    const ranges = leaves.map((leaf) => ({ leaf, view: bytesOf(leaf) })).filter(({ view }) => view.length > 0)
    for (const ofBuffer of Map.groupBy(ranges, ({ view }) => view.buffer).values()) {
      let end = 0
      for (const { leaf, view } of ofBuffer.sort((a, b) => a.view.byteOffset - b.view.byteOffset)) {
        if (view.byteOffset < end) this.#refuse(leaf, 'bytes that share their memory with other bytes (copy them)')
        end = view.byteOffset + view.length
      }
    }
  }

  #refuse(part: unknown, what: string): never {
    const error = new NotSerializableError(`payload${pathTo(part, this.objects.slice(0, this.#count))}`, what, 'data')
    error.message = error.message.replace(
      /; send plain.*$/,
      ', which would not be the same after a restart; store plain data',
    )
    throw error
  }
}

function describeInstance(object: object): string {
  const instance = `an instance of ${object.constructor?.name || 'a class'}`
  return Error.isError(object) ? `${instance} with more than a name, a message and a code` : instance
}

/** The steps from the root to a part of a value. @param objects in breadth-first order */
function pathTo(part: unknown, objects: readonly object[]): string {
  const places = new Map<unknown, { readonly parent: object; readonly step: string }>()
  for (const parent of objects) {
    if (places.has(part) || part === objects[0]) break
    for (const [step, item] of stepsFrom(parent))
      if (item !== objects[0] && !places.has(item)) places.set(item, { parent, step })
  }
  let path = ''
  for (let place = places.get(part); place !== undefined; place = places.get(place.parent)) path = place.step + path
  return path
}

function stepsFrom(object: object): (readonly [step: string, item: unknown])[] {
  if (ArrayBuffer.isView(object)) return []
  if (Array.isArray(object)) return Array.from(object, (item, i) => [`[${i}]`, item])
  if (object instanceof Set) return Array.from(object, (item) => ['.values()', item])
  if (!(object instanceof Map)) return Object.entries(object).map(([key, item]) => [`.${key}`, item])
  return [...object].flatMap(([key, item]) => [
    ['.keys()', key],
    [`.get(${Object(key) === key ? '…' : String(key)})`, item],
  ])
}
