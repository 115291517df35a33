/**
 * The rich part of an entity's state, and its twin. The twin is a plain object that gets the same changes, and is never encoded, evicted or
 * restarted.
 */

interface Item {
  count: number
  parent?: Rich
  next?: Item
}

export interface Rich {
  readonly items: (Item | undefined)[]
  last: Item
  readonly byItem: Map<Item, bigint>
  readonly marked: Set<unknown>
  readonly dates: Date[]
  readonly bytes: Uint8Array[]
  readonly fields: Record<string, unknown>
}

/** The initial value has one object in two places. */
export function newRich(): Rich {
  const first = { count: 0 }
  return { items: [first], last: first, byItem: new Map(), marked: new Set(), dates: [], bytes: [], fields: {} }
}

/** Each shares an object, or stores a value that a message would change. */
const CHANGES: readonly ((rich: Rich) => unknown)[] = [
  (rich) => {
    rich.last = { count: 0 }
    rich.items.push(rich.last)
  },
  (rich) => Object.assign(rich.last, { parent: rich, next: rich.items[0] }),
  ({ byItem, last }) => byItem.set(last, (byItem.get(last) ?? 2n ** 64n) + 1n),
  ({ marked, last }) => marked.delete(last) || marked.add(last).add(marked),
  ({ dates }) => dates.push(dates[0] ?? new Date(0)),
  ({ bytes }) => bytes.push(bytes[0] ?? Buffer.of(0), Uint8Array.of(1)),
  ({ fields }) => Object.assign(fields, { zero: -0, absent: undefined, day: Temporal.PlainDate.from('2027-03-01') }),
  ({ fields }) => {
    delete fields.zero
    fields.dictionary = Object.assign(Object.create(null), { z: 1, a: Object.keys(fields).length })
  },
  ({ items }) => items.length++,
]

/** The values of `n` in a `reshape`. */
export const RESHAPES: readonly number[] = [...CHANGES.keys()]

/** Makes one change, and then writes through one place of each object that may be shared. */
export function reshape(rich: Rich, n: number): void {
  CHANGES[n]!(rich)
  rich.last.count++
  rich.dates[0]?.setTime(rich.dates[0].getTime() + 1)
  rich.bytes[0]?.fill(rich.last.count)
}

export function twinAfter(reshapes: readonly number[]): Rich {
  const twin = newRich()
  for (const n of reshapes) reshape(twin, n)
  return twin
}

/** A text with all that a handler could observe in a value: classes, the order of keys, holes, and which objects are the same. */
export function shapeOf(value: unknown, numbers: Map<object, number> = new Map()): string {
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value !== 'object' || value === null) return Object.is(value, -0) ? '-0' : String(value)
  if (numbers.has(value)) return `#${numbers.get(value)}`
  numbers.set(value, numbers.size)
  const name = value.constructor?.name ?? 'Dictionary'
  if (value instanceof Date) return `Date(${value.getTime()})`
  if (value instanceof Temporal.PlainDate) return `${name}(${value})`
  const entries = value instanceof Map || value instanceof Set ? [...value.entries()] : Object.entries(value)
  const items = entries.map((entry) => entry.map((part: unknown) => shapeOf(part, numbers)).join(':'))
  return `${name}${Array.isArray(value) ? value.length : ''}{${items.join()}}`
}

/** The rich part of an event, or of the payload of an alarm or a job. */
export function sample(): Rich {
  return twinAfter(RESHAPES)
}

export function isSample(value: unknown): boolean {
  return shapeOf(value) === shapeOf(sample())
}
