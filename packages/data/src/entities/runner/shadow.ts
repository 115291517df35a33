import { bytesOf } from '@troupe/strategies/internal'
import { areEqual } from '../format/values.ts'

type Fields = Readonly<Record<string, unknown>>

/**
 * Remembers what each object of a large state contains, by reference. A comparison with it takes a fraction of the time of an encoding, and
 * each read needs one: see `npm run bench -- entities --only=followers`.
 */
export class Shadow {
  readonly #records: Fields[] = []
  /** The keys and values of each record, followed by the record itself. */
  readonly #fields: unknown[] = []
  readonly #arrays: (readonly unknown[])[] = []
  /** The length and the items of each array. */
  readonly #items: unknown[] = []
  /** A comparison for each object of another kind. */
  readonly #others: (() => boolean)[] = []

  /** @param objects all objects of the state */
  constructor(objects: readonly object[]) {
    for (const object of objects)
      if (Array.isArray(object)) this.#addArray(object)
      else if (isRecord(object)) this.#addRecord(object)
      else this.#others.push(comparisonOf(object))
  }

  #addRecord(record: Fields): void {
    this.#records.push(record)
    for (const key in record) this.#fields.push(key, record[key])
    this.#fields.push(record)
  }

  #addArray(array: readonly unknown[]): void {
    this.#arrays.push(array)
    this.#items.push(array.length)
    for (const item of array) this.#items.push(item)
  }

  /** Whether no object has changed. */
  get isCurrent(): boolean {
    return this.#hasSameRecords() && this.#hasSameArrays() && this.#others.every((isSame) => isSame())
  }

  #hasSameRecords(): boolean {
    const fields = this.#fields
    let at = 0
    for (const record of this.#records) {
      for (const key in record) if (key !== fields[at++] || !Object.is(record[key], fields[at++])) return false
      if (fields[at++] !== record) return false
    }
    return true
  }

  #hasSameArrays(): boolean {
    const items = this.#items
    let at = 0
    for (const array of this.#arrays) {
      if (array.length !== items[at++]) return false
      for (let i = 0; i < array.length; i++) if (!Object.is(array[i], items[at++])) return false
    }
    return true
  }
}

function isRecord(object: object): object is Fields {
  const prototype: unknown = Object.getPrototypeOf(object)
  return prototype === Object.prototype || prototype === null
}

function comparisonOf(object: object): () => boolean {
  if (ArrayBuffer.isView(object) || object instanceof ArrayBuffer) {
    const bytes = new Uint8Array(bytesOf(object))
    return () => areEqual(bytesOf(object), bytes)
  }
  const known = contentOf(object)
  return () => {
    const content = contentOf(object)
    return content.length === known.length && content.every((item, i) => Object.is(item, known[i]))
  }
}

function contentOf(object: object): readonly unknown[] {
  if (object instanceof Map) return [...object.keys(), ...object.values()]
  if (object instanceof Set) return [...object]
  if (object instanceof Date) return [object.getTime()]
  return [String(object), ...Object.values(object)]
}
