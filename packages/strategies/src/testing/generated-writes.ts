// Random writes to a state of every kind of value. The same seed does the same to a plain object, which is the oracle.
import { SeededRandom } from '@troupe/core'

// biome-ignore lint/suspicious/noExplicitAny: the writes explore a state of unknown shape.
type Any = any

const KEYS = ['a', 'b', 'c', 'd', '7', '3', 'toString', 'constructor']
/** Longer than an array that keeps unused slots, and than a map whose deletes are merged. */
const LONG = 1_100

export function initialState(): Record<string, unknown> {
  const shared = { n: 0 }
  return {
    list: [shared, 1, { n: 1 }],
    map: new Map([['a', shared]]),
    set: new Set([shared, 'a']),
    object: { at: new Date(0), bytes: new Uint8Array(4) },
  }
}

/** Makes some changes. @param chance stored somewhere, as a random id would be @returns what it has read meanwhile */
export function write(state: object, seed: number, chance: unknown = null): unknown[] {
  const random = new SeededRandom(seed)
  const below = (bound: number): number => (bound < 2 ? 0 : random.below(bound))
  const pick = <T>(items: readonly T[]): T => items[below(items.length)]!
  /** Objects that were reached, and may have been moved or removed since. */
  const reached: Any[] = [state]
  const seen: unknown[] = []

  const reach = (): Any => {
    let object = below(3) === 0 ? pick(reached) : state
    for (let depth = below(4); depth > 0; depth--) {
      const inner = innerOf(object, below)
      if (typeof inner !== 'object' || inner === null) break
      object = inner
    }
    reached.push(object)
    return object
  }
  const fresh = (value: object): object => reached[reached.push(value) - 1]
  const value = (): unknown =>
    pick<() => unknown>([
      () => pick([0, -0, 1.5, Number.NaN, 'text', '\ud800', null, undefined, true, 2n ** 70n, chance]),
      () => below(100),
      reach,
      reach,
      () => fresh({ n: below(9), inner: value() }),
      () => fresh([value(), { n: below(9) }]),
      () => fresh(pick([new Map([[key(), value()]]), new Set([key()]), Object.create(null)])),
      () => fresh(pick([new Date(below(1e9)), new Uint8Array(3), new Float64Array(2)])),
      () => (below(6) > 0 ? 0 : fresh(pick([long(), new Map(long().entries())]))),
    ])()
  const key = (): unknown => (below(4) === 0 ? reach() : pick<unknown>([...KEYS, 0, 1, 2]))
  const long = (): unknown[] => Array.from({ length: LONG }, (_, i) => (i % 50 === 0 ? { n: i } : i))
  const times = (count: number, step: () => unknown): void => {
    for (let i = 0; i < count; i++) step()
  }

  const changeArray = (array: Any[]): unknown =>
    pick<() => unknown>([
      () => array.push(value(), value()),
      () => array.unshift(value()),
      () => array.pop(),
      () => array.shift(),
      () => times(below(700), () => array.shift()),
      () => times(below(40), () => array.unshift(array.pop())),
      () => array.splice(below(7) - 3, below(3), value()).length,
      () => array.splice(-2)[0],
      () => Reflect.set(array, below(array.length + 1), value()),
      () => Reflect.set(array, 'length', Math.max(0, array.length - below(3))),
      () => array.sort((a, b) => rankOf(a) - rankOf(b)).length,
      () => array.reverse().length,
      () => array.fill(value(), 1, 3).copyWithin(0, 2, 4).length,
      () => array.indexOf(reach()),
      () => Reflect.set(state, pick(KEYS), fresh(array.filter((_, i) => i % 3 > 0))),
    ])()
  const changeCollection = (collection: Any): unknown => {
    const add = (at: unknown): unknown =>
      (collection instanceof Map ? collection.set(at, value()) : collection.add(at)).size
    const first = (): unknown => collection.keys().next().value
    return pick<() => unknown>([
      () => add(key()),
      () => add(key()),
      () => collection.delete(key()),
      () => collection.has(key()),
      () => [first()].map((at) => collection.delete(at) && add(at))[0],
      () => times(below(400), () => collection.delete(first())),
      () => below(4) === 0 && collection.clear(),
      () => (collection instanceof Map ? collection.getOrInsert(key(), value()) : collection.union(new Set([1])).size),
      () => {
        let count = 0
        for (const at of collection.keys()) if (++count < 8 && collection.delete(at) && count % 2 === 0) add(at)
        return count
      },
    ])()
  }
  const changeObject = (object: Any): unknown =>
    pick<() => unknown>([
      () => Reflect.set(object, pick(KEYS), value()),
      () => Object.assign(object, { n: below(9), [pick(KEYS)]: value() }).n,
      () => Reflect.deleteProperty(object, pick(KEYS)),
      () => Object.keys(object).join(),
      () => pick(KEYS) in object,
    ])()
  const change = (object: Any): unknown => {
    if (object instanceof Date) return object.setUTCHours(below(24))
    if (ArrayBuffer.isView(object)) return Reflect.set(object, below(2), below(200))
    if (Array.isArray(object)) return changeArray(object)
    return object instanceof Map || object instanceof Set ? changeCollection(object) : changeObject(object)
  }

  times(1 + below(6), () => {
    const result = change(reach())
    const isObject = typeof result === 'object' && result !== null
    seen.push(isObject ? reached.indexOf(result) : String(result))
    if (isObject) reached.push(result)
  })
  return seen
}

function innerOf(object: Any, below: (bound: number) => number): unknown {
  if (Array.isArray(object))
    return object[below(2) === 0 ? below(object.length) : 50 * below((object.length / 50) >> 0)]
  if (object instanceof Map || object instanceof Set)
    return object
      .entries()
      .drop(below(Math.min(4, object.size)))
      .next().value?.[below(2)]
  if (ArrayBuffer.isView(object)) return null
  const keys = Object.keys(object)
  return keys.length === 0 ? null : object[keys[below(keys.length)]!]
}

function rankOf(item: Any): number {
  const rank = typeof item === 'object' ? item?.n : item
  return typeof rank === 'number' && !Number.isNaN(rank) ? rank : -1
}

/** A text that is equal only for states with the same values, order and shared objects. */
export function describeState(state: object): string {
  const numbers = new Map<Any, number>([[state, 0]])
  const textOf = (value: unknown): string => {
    if (typeof value !== 'object' || value === null)
      return `${typeof value} ${Object.is(value, -0) ? '-0' : JSON.stringify(String(value))}`
    return `#${numbers.getOrInsert(value, numbers.size)}`
  }
  const lines: string[] = []
  for (const object of numbers.keys()) {
    const entries = Symbol.iterator in object ? [...object.entries()] : Object.entries(object)
    const items =
      object instanceof Date ? [object.getTime()] : entries.flatMap(([key, value]: unknown[]) => [key, value])
    lines.push(`${Object.getPrototypeOf(object)?.constructor.name} ${items.map(textOf).join()}`)
  }
  return lines.join('\n')
}
