import { Step } from './changes.ts'
import type { Collection, Containers } from './containers.ts'
import type { Kind } from './graph.ts'

/** In place of the key of a part that is itself a key of a map or a set. */
export const AS_KEY: unique symbol = Symbol('a key')

/** The key under which a proxy gives its part. A table of all proxies would double the time of a scan. */
export const PART: unique symbol = Symbol('part')

/** An object of the state that the user's code has reached. */
export interface Part {
  readonly object: object
  readonly kind: Kind
  /** The proxy, or the copy of a leaf, that the user's code gets in place of the object. */
  readonly view: object
  /** The container in which it was reached first; null for the root. It was there before the write too, or it would have had a part. */
  readonly parent: Part | null
  /** Its key there: a primitive, a `Part` or `AS_KEY`. An index may differ from that before the write. */
  readonly key: unknown
  /** The number of the call in which it is valid; 0 for a part of the setup, which stays valid. */
  readonly call: number
}

/** Numbers the parts that a write needs, and then makes the steps to them. */
export class Route {
  readonly #numbers = new Map<Part, number>()

  constructor(root: Part) {
    this.#numbers.set(root, 0)
  }

  numberOf(wanted: Part): number {
    const numbers = this.#numbers
    // No recursion, because a state may have any depth.
    const open = [wanted]
    for (let part = open.at(-1); part !== undefined; part = open.at(-1)) {
      if (numbers.has(part)) open.pop()
      else if (!numbers.has(part.parent!)) open.push(part.parent!)
      else if (isPart(part.key) && !numbers.has(part.key)) open.push(part.key)
      else numbers.set(part, numbers.size)
    }
    return numbers.get(wanted)!
  }

  /** Call it when the write is undone. */
  steps(containers: Containers): unknown[] {
    const steps: unknown[] = []
    const finder = new Finder(containers)
    for (const { object, parent, key } of this.#numbers.keys()) {
      if (parent === null) continue
      const from = this.#numbers.get(parent)
      if (key === AS_KEY) steps.push(Step.position, from, finder.positionIn(parent.object as Collection, object))
      else if (isPart(key)) steps.push(Step.objectKey, from, this.#numbers.get(key))
      else if (!Array.isArray(parent.object)) steps.push(Step.key, from, key)
      else steps.push(Step.key, from, finder.indexIn(parent.object, object, key as number))
    }
    return steps
  }
}

function isPart(key: unknown): key is Part {
  return typeof key === 'object' && key !== null
}

/** An item is searched this far from the expected index, before its whole array is listed. */
const NEAR = 64

/** The items of a container that have been passed. */
interface Places {
  readonly places: Map<unknown, number>
  readonly rest: Iterator<unknown>
  count: number
}

/** Finds the places of objects, and passes each container at most once. */
class Finder {
  readonly #containers: Containers
  /** Most writes need neither map. */
  #listed: Map<object, Places> | null = null
  /** How far the latest item of each array was from its index. */
  #shifts: Map<object, number> | null = null

  constructor(containers: Containers) {
    this.#containers = containers
  }

  indexIn(array: unknown[], item: object, index: number): number {
    const containers = this.#containers
    if (containers.at(array, index) === item) return index
    this.#shifts ??= new Map()
    const expected = index + (this.#shifts.get(array) ?? 0)
    for (let distance = 0; distance < NEAR; distance++)
      for (const near of [expected + distance, expected - distance]) {
        if (near < 0 || containers.at(array, near) !== item) continue
        this.#shifts.set(array, near - index)
        return near
      }
    return this.#placeOf(item, array, () => containers.itemsOf(array).values())
  }

  positionIn(collection: Collection, key: object): number {
    return this.#placeOf(key, collection, () => this.#containers.keysOf(collection))
  }

  #placeOf(wanted: object, container: object, list: () => Iterator<unknown>): number {
    this.#listed ??= new Map()
    const listed = this.#listed.getOrInsertComputed(container, () => ({ places: new Map(), rest: list(), count: 0 }))
    while (!listed.places.has(wanted)) {
      const next = listed.rest.next()
      if (next.done === true) throw new Error('a part of the state was not where it was reached')
      listed.places.set(next.value, listed.count++)
    }
    return listed.places.get(wanted)!
  }
}
