/*
 * Reads and changes the objects of a state, so that a change costs no more than its size, and can be undone exactly.
 *
 * - A deleted key could not return to its place in the order. So a tentative delete only hides the key, behind a `Shadow`.
 * - Undoing a new key leaves a gap in a map, and makes an object slow and large. So a draft adds its keys to a `Shadow` too.
 * - `Array#shift` moves all items of a long array. So such an array keeps unused slots at its front.
 */
import { setField } from './graph.ts'

/** The tentative keys of an object, a map or a set. */
interface Shadow {
  /** Keys that are deleted, but still in the container. */
  readonly hidden: Set<unknown>
  /** The entries that were added since. They follow those of the container. */
  readonly added: Map<unknown, unknown>
  /** Whether an iterator has reached `added`. */
  isIterated: boolean
}

/** The tentative changes of one write. */
export class Layer {
  /** In the order of the changes. */
  readonly undos: (() => void)[] = []
  /** Whether it has left a change in a shadow, so that it cannot simply stay. */
  isShadowed = false
  /** The maps and sets that an undo restores as a whole. */
  saved: Set<object> | null = null
  /** Whether it is certain to be undone. */
  readonly isDraft: boolean

  constructor(isDraft = false) {
    this.isDraft = isDraft
  }
}

/** A shorter array moves its items faster than it would find its front. */
const LONG_ARRAY = 1_024
/** The most items that are passed as arguments. */
const MAX_SPREAD = 10_000

/** A keyed container is an object, a map or a set. The value of a set's key is that key. */
export class Containers {
  /** Records the changes. While it is null they are final, and no layer may be in effect. */
  layer: Layer | null = null
  readonly #shadows = new Map<object, Shadow>()
  /** The number of unused slots. Few arrays have any. */
  readonly #fronts = new WeakMap<unknown[], number>()
  /** Whether any array has ever had unused slots. */
  #hasFronts = false

  /** Call it for the latest layer first. */
  undo({ undos }: Layer): void {
    this.layer = null
    while (undos.length > 0) undos.pop()!()
  }

  /** Whether an object can be read directly, because it has neither a shadow nor unused slots. */
  isAsSeen(object: object): boolean {
    return Array.isArray(object) ? this.#frontOf(object) === 0 : this.#shadowOf(object) === undefined
  }

  /** Whether `isAsSeen` is known to hold for all objects. It stays false once any array has had unused slots. */
  get areAllAsSeen(): boolean {
    return this.#shadows.size === 0 && !this.#hasFronts
  }

  // Keyed containers

  has(keyed: object, key: unknown): boolean {
    const shadow = this.#shadowOf(keyed)
    if (shadow === undefined) return has(keyed, key)
    return shadow.added.has(key) || (has(keyed, key) && !shadow.hidden.has(key))
  }

  get(keyed: object, key: unknown): unknown {
    const shadow = this.#shadowOf(keyed)
    const isShadowed = shadow !== undefined && (shadow.hidden.has(key) || shadow.added.has(key))
    return isShadowed ? shadow.added.get(key) : get(keyed, key)
  }

  sizeOf(collection: Collection): number {
    const shadow = this.#shadowOf(collection)
    return shadow === undefined ? collection.size : collection.size - shadow.hidden.size + shadow.added.size
  }

  /** Like the iterator of a map, it sees the changes that are made meanwhile. */
  *keysOf(collection: Collection): Generator<unknown, undefined> {
    for (const key of collection.keys()) if (this.#shadowOf(collection)?.hidden.has(key) !== true) yield key
    const shadow = this.#shadowOf(collection)
    if (shadow === undefined) return
    shadow.isIterated = true
    yield* shadow.added.keys()
  }

  fieldsOf(object: object): string[] {
    const shadow = this.#shadowOf(object)
    if (shadow === undefined) return Object.keys(object)
    const fields = [...Object.keys(object).filter((key) => !shadow.hidden.has(key)), ...shadow.added.keys()]
    // An object lists its integer keys first.
    return Object.keys(Object.fromEntries(fields.map((field) => [field, null])))
  }

  set(keyed: object, key: unknown, value: unknown): void {
    const shadow = this.#shadowOf(keyed) ?? this.#shadowForNewKey(keyed, key)
    const isAdded = shadow !== undefined && (shadow.hidden.has(key) || !has(keyed, key))
    const target = isAdded ? shadow.added : keyed
    if (this.layer !== null) {
      const before = get(target, key)
      this.layer.undos.push(has(target, key) ? () => set(target, key, before) : () => remove(target, key))
      this.layer.isShadowed ||= isAdded
    }
    set(target, key, value)
  }

  delete(keyed: object, key: unknown): void {
    const { layer } = this
    if (layer === null || layer.saved?.has(keyed) === true) return void remove(keyed, key)
    layer.isShadowed = true
    const shadow = this.#shadowOf(keyed) ?? this.#castShadow(keyed, layer)
    if (shadow.added.has(key)) {
      save(shadow.added, layer)
      shadow.added.delete(key)
      return
    }
    shadow.hidden.add(key)
    layer.undos.push(() => shadow.hidden.delete(key))
    // Each iterator passes the hidden keys. A loop that deletes the first key again and again would take quadratic time.
    const isCrowded = isCollection(keyed) && shadow.hidden.size ** 2 > 4_096 + 16 * keyed.size
    if (isCrowded && !shadow.isIterated) this.#mergeShadow(keyed, shadow, layer)
  }

  #shadowOf(keyed: object): Shadow | undefined {
    return this.#shadows.size === 0 ? undefined : this.#shadows.get(keyed)
  }

  #shadowForNewKey(keyed: object, key: unknown): Shadow | undefined {
    const { layer } = this
    const isNeeded = layer?.isDraft === true && layer.saved?.has(keyed) !== true && !has(keyed, key)
    return isNeeded ? this.#castShadow(keyed, layer) : undefined
  }

  #castShadow(keyed: object, layer: Layer): Shadow {
    const shadow = { hidden: new Set(), added: new Map(), isIterated: false }
    this.#shadows.set(keyed, shadow)
    layer.undos.push(() => this.#shadows.delete(keyed))
    return shadow
  }

  #mergeShadow(collection: Collection, shadow: Shadow, layer: Layer): void {
    save(collection, layer)
    for (const key of shadow.hidden) collection.delete(key)
    for (const [key, value] of shadow.added) set(collection, key, value)
    this.#shadows.delete(collection)
    layer.undos.push(() => this.#shadows.set(collection, shadow))
  }

  // Arrays

  lengthOf(array: unknown[]): number {
    return array.length - this.#frontOf(array)
  }

  at(array: unknown[], index: number): unknown {
    return array[this.#frontOf(array) + index]
  }

  itemsOf(array: unknown[]): readonly unknown[] {
    const front = this.#frontOf(array)
    return front === 0 ? array : array.slice(front)
  }

  /** Replaces `count` items from `start` on. Both must be within the array. @returns those items */
  splice(array: unknown[], start: number, count: number, items: readonly unknown[]): unknown[] {
    const front = this.#frontOf(array)
    const removed = array.slice(front + start, front + start + count)
    this.layer?.undos.push(() => this.splice(array, start, items.length, removed))
    if (count === items.length) overwrite(array, front + start, items)
    else if (start === 0 && array.length > LONG_ARRAY) this.#replaceFirst(array, count, items)
    else if (items.length <= MAX_SPREAD) array.splice(front + start, count, ...items)
    else {
      const rest = array.splice(front + start).slice(count)
      overwrite(array, array.length, items.concat(rest))
    }
    if (array.length <= LONG_ARRAY && front > 0) this.#dropFront(array)
    return removed
  }

  #frontOf(array: unknown[]): number {
    return array.length > LONG_ARRAY ? (this.#fronts.get(array) ?? 0) : 0
  }

  #replaceFirst(array: unknown[], count: number, items: readonly unknown[]): void {
    let front = this.#frontOf(array)
    array.fill(undefined, front, front + count)
    front += count - items.length
    if (front < 0) {
      const room = (array.length >> 2) - front
      overwrite(array, 0, new Array<unknown>(room).fill(undefined).concat(array))
      front += room
    }
    overwrite(array, front, items)
    this.#fronts.set(array, front)
    this.#hasFronts = true
    if (2 * front > array.length) this.#dropFront(array)
  }

  #dropFront(array: unknown[]): void {
    array.splice(0, this.#fronts.get(array) ?? 0)
    this.#fronts.delete(array)
  }

  // Dates and bytes

  setTime(date: Date, ms: number): void {
    const before = date.getTime()
    this.layer?.undos.push(() => date.setTime(before))
    date.setTime(ms)
  }

  setBytes(target: Uint8Array, offset: number, bytes: Uint8Array): void {
    const before = this.layer && target.slice(offset, offset + bytes.length)
    this.layer?.undos.push(() => target.set(before!, offset))
    target.set(bytes, offset)
  }
}

export type Collection = Map<unknown, unknown> | Set<unknown>

function isCollection(keyed: object): keyed is Collection {
  return keyed instanceof Map || keyed instanceof Set
}

/** Lets an undo restore a whole collection, with its order. */
function save(collection: Collection, layer: Layer): void {
  layer.saved ??= new Set()
  if (layer.saved.has(collection)) return
  layer.saved.add(collection)
  const entries = [...collection.entries()]
  layer.undos.push(() => {
    collection.clear()
    for (const [key, value] of entries) set(collection, key, value)
  })
}

function has(keyed: object, key: unknown): boolean {
  return isCollection(keyed) ? keyed.has(key) : Object.hasOwn(keyed, key as string)
}

function get(keyed: object, key: unknown): unknown {
  if (keyed instanceof Map) return keyed.get(key)
  if (!has(keyed, key)) return undefined
  return keyed instanceof Set ? key : (keyed as Record<string, unknown>)[key as string]
}

function set(keyed: object, key: unknown, value: unknown): void {
  if (keyed instanceof Map) keyed.set(key, value)
  else if (keyed instanceof Set) keyed.add(key)
  else setField(keyed, key as string, value)
}

function remove(keyed: object, key: unknown): void {
  if (isCollection(keyed)) keyed.delete(key)
  else Reflect.deleteProperty(keyed, key as string)
}

function overwrite(array: unknown[], start: number, items: readonly unknown[]): void {
  for (let i = 0; i < items.length; i++) array[start + i] = items[i]
}
