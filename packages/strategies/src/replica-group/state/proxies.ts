// The proxies through which the user's code sees the objects, arrays, maps and sets of a state.
import { Operation, runsOf } from './changes.ts'
import type { Collection } from './containers.ts'
import { ARRAY, MAP, OBJECT, SET } from './graph.ts'
import { AS_KEY, PART, type Part } from './part.ts'
import type { Tracker } from './tracker.ts'

export function proxyOf(tracker: Tracker, part: Part): object {
  if (part.kind === ARRAY) return new Proxy(part.object, new ArrayTraps(tracker, part))
  const isCollection = part.kind === MAP || part.kind === SET
  return new Proxy(part.object, isCollection ? new CollectionTraps(tracker, part) : new ObjectTraps(tracker, part))
}

/** Refuses what no kind of container can save. */
abstract class Traps implements ProxyHandler<object> {
  protected readonly tracker: Tracker
  protected readonly part: Part

  constructor(tracker: Tracker, part: Part) {
    this.tracker = tracker
    this.part = part
  }

  abstract set(target: object, key: string | symbol, value: unknown, receiver: unknown): boolean

  getPrototypeOf(target: object): object | null {
    this.tracker.checkUse(this.part)
    return Object.getPrototypeOf(target)
  }

  defineProperty(target: object, key: string | symbol, field: PropertyDescriptor): boolean {
    const isPlain = field.writable === true && field.enumerable === true && field.configurable === true
    return isPlain ? this.set(target, key, field.value, this.part.view) : this.refuse()
  }

  setPrototypeOf(): never {
    return this.refuse()
  }

  preventExtensions(): never {
    return this.refuse()
  }

  protected refuse(): never {
    return this.tracker.refuse(
      'the state cannot save a frozen object, an accessor, a symbol as a key, or a field of an array, a map or a set',
    )
  }
}

function describe(value: unknown): PropertyDescriptor {
  return { value, writable: true, enumerable: true, configurable: true }
}

class ObjectTraps extends Traps {
  get(target: object, key: string | symbol): unknown {
    const { tracker, part } = this
    tracker.checkUse(part)
    if (typeof key === 'symbol') return key === PART ? part : undefined
    const value = tracker.containers.get(target, key)
    if (value !== undefined || tracker.containers.has(target, key)) return tracker.viewOf(part, key, value)
    tracker.checkRead(part)
    // A dictionary may be asked for any key that a caller has sent.
    return key === '__proto__' ? undefined : Object.getPrototypeOf(target)?.[key]
  }

  set(_target: object, key: string | symbol, value: unknown): boolean {
    if (typeof key === 'symbol') this.refuse()
    this.tracker.change(this.part, Operation.set, key, this.tracker.toStore(value))
    return true
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    this.tracker.checkWrite(this.part)
    if (this.tracker.containers.has(target, key)) this.tracker.change(this.part, Operation.delete, key)
    return true
  }

  has(target: object, key: string | symbol): boolean {
    this.tracker.checkRead(this.part)
    return this.tracker.containers.has(target, key) || (this.part.kind === OBJECT && key in Object.prototype)
  }

  ownKeys(target: object): string[] {
    this.tracker.checkRead(this.part)
    return this.tracker.containers.fieldsOf(target)
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    this.tracker.checkRead(this.part)
    return this.tracker.containers.has(target, key) ? describe(this.get(target, key)) : undefined
  }
}

/** @returns -1 for a key that is no index */
function indexOf(key: string | symbol): number {
  const index = typeof key === 'string' ? Number(key) : -1
  return index >>> 0 === index && String(index) === key ? index : -1
}

/** An array of the state has no holes: they hold `undefined`. Methods that are not listed here work through the traps. */
class ArrayTraps extends Traps {
  get #length(): number {
    this.tracker.checkRead(this.part)
    return this.tracker.containers.lengthOf(this.part.object as unknown[])
  }

  get(target: unknown[], key: string | symbol): unknown {
    if (key === 'length') return this.#length
    this.tracker.checkUse(this.part)
    if (key === PART) return this.part
    const index = indexOf(key)
    if (index !== -1) return this.tracker.viewOf(this.part, index, this.tracker.containers.at(target, index))
    return this.#method(key) ?? Reflect.get(Array.prototype, key)
  }

  #method(name: string | symbol): unknown {
    switch (name) {
      case 'push':
        return (...items: unknown[]) => this.#insert(this.#length, items)
      case 'unshift':
        return (...items: unknown[]) => this.#insert(0, items)
      case 'pop':
        return () => this.#splice(-1, 1)[0]
      case 'shift':
        return () => this.#splice(0, 1)[0]
      case 'splice':
        return (...all: [number?, number?, ...unknown[]]) =>
          this.#splice(all[0], all.length === 1 ? Infinity : all[1], all.slice(2))
      case 'reverse':
        return () => this.#reorder((indexes) => indexes.reverse())
      case 'sort':
        return (compare?: (a: unknown, b: unknown) => number) => this.#sort(compare)
      default:
        return undefined
    }
  }

  #insert(start: number, items: readonly unknown[]): number {
    this.#replace(start, 0, items)
    return this.#length
  }

  /** Takes its arguments as `Array#splice` does. */
  #splice(from: number | undefined, wanted: number | undefined, items: readonly unknown[] = []): unknown[] {
    const length = this.#length
    const relative = Math.trunc(Number(from)) || 0
    const start = relative < 0 ? Math.max(0, length + relative) : Math.min(relative, length)
    const count = Math.min(Math.max(Math.trunc(Number(wanted)) || 0, 0), length - start)
    const removed = Array.from({ length: count }, (_, i) => (this.part.view as unknown[])[start + i])
    this.#replace(start, count, items)
    return removed
  }

  #replace(start: number, count: number, items: readonly unknown[]): void {
    const { tracker, part } = this
    tracker.checkWrite(part)
    if (count + items.length > 0)
      tracker.change(
        part,
        Operation.splice,
        [start, count],
        items.map((item) => tracker.toStore(item)),
      )
  }

  #sort(compare: (a: unknown, b: unknown) => number = byText): object {
    const items = [...(this.part.view as unknown[])]
    // As `Array#sort` does, it puts undefined last without comparing it.
    const order = (a: unknown, b: unknown): number =>
      a === undefined || b === undefined ? Number(a === undefined) - Number(b === undefined) : compare(a, b)
    return this.#reorder((indexes) => indexes.sort((a, b) => order(items[a], items[b])))
  }

  #reorder(arrange: (indexes: number[]) => number[]): object {
    this.tracker.checkWrite(this.part)
    this.tracker.change(
      this.part,
      Operation.reorder,
      runsOf(arrange(Array.from({ length: this.#length }, (_, i) => i))),
    )
    return this.part.view
  }

  set(_target: object, key: string | symbol, value: unknown): boolean {
    const length = this.#length
    if (key === 'length') {
      // Throws for an invalid length.
      const wanted = Object.assign([], { length: value }).length
      if (wanted < length) this.#replace(wanted, length - wanted, [])
      else this.#replace(length, 0, this.#gap(wanted - length))
      return true
    }
    const index = indexOf(key)
    if (index === -1) this.refuse()
    if (index < length) this.#replace(index, 1, [value])
    else this.#replace(length, 0, [...this.#gap(index - length), value])
    return true
  }

  #gap(length: number): unknown[] {
    this.tracker.checkSize(length)
    return Array.from({ length })
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    return this.#hasIndex(key) ? this.set(target, key, undefined) : key !== 'length'
  }

  has(_target: object, key: string | symbol): boolean {
    return this.#hasIndex(key) || key in Array.prototype
  }

  ownKeys(): string[] {
    return [...Array.from({ length: this.#length }, (_, i) => String(i)), 'length']
  }

  getOwnPropertyDescriptor(target: unknown[], key: string | symbol): PropertyDescriptor | undefined {
    if (key === 'length') return { value: this.#length, writable: true, enumerable: false, configurable: false }
    return this.#hasIndex(key) ? describe(this.get(target, key)) : undefined
  }

  #hasIndex(key: string | symbol): boolean {
    const index = indexOf(key)
    return index < this.#length && index !== -1
  }
}

function byText(a: unknown, b: unknown): number {
  const [first, second] = [String(a), String(b)]
  return first < second ? -1 : Number(first > second)
}

/** The methods of maps and sets take no proxy as `this`, so each is replaced. */
class CollectionTraps extends Traps {
  get(target: Collection, name: string | symbol): unknown {
    const { tracker, part } = this
    tracker.checkUse(part)
    if (name === PART) return part
    tracker.checkRead(part)
    if (name === 'size') return tracker.containers.sizeOf(target)
    const original: unknown = Reflect.get(Object.getPrototypeOf(target), name)
    if (typeof original !== 'function' || name === 'constructor' || original === Reflect.get(Object.prototype, name))
      return original
    // The other methods, such as `union`, only read.
    return this.#method(name) ?? ((...all: unknown[]) => Reflect.apply(original, this.#copy(), all))
  }

  #method(name: string | symbol): unknown {
    const { view, kind } = this.part
    switch (name) {
      case 'get':
        return (key: unknown) => this.#get(key)
      case 'has':
        return (key: unknown) => this.#has(key)
      case 'set':
        return (key: unknown, value: unknown) => this.#set(key, value)
      case 'add':
        return (key: unknown) => (this.#has(key) ? this.#unchanged(view) : this.#set(key, undefined))
      case 'delete':
        return (key: unknown) => this.#delete(key)
      case 'clear':
        return () => this.tracker.change(this.part, Operation.clear)
      case 'getOrInsert':
        return (key: unknown, value: unknown) => this.#getOrInsert(key, () => value)
      case 'getOrInsertComputed':
        return (key: unknown, compute: (key: unknown) => unknown) => this.#getOrInsert(key, compute)
      case 'keys':
        return () => this.#keys()
      case 'values':
        return () => this.#keys().map((key) => this.#get(key))
      case 'entries':
        return () => this.#entries()
      case Symbol.iterator:
        return () => (kind === MAP ? this.#entries() : this.#keys())
      case 'forEach':
        return (visit: (...all: unknown[]) => void, self: unknown) =>
          this.#keys().forEach((key) => void visit.call(self, this.#get(key), key, view))
      default:
        return undefined
    }
  }

  #has(key: unknown): boolean {
    const { tracker, part } = this
    tracker.checkRead(part)
    return tracker.containers.has(part.object, tracker.objectOf(key))
  }

  #get(key: unknown): unknown {
    const { tracker, part } = this
    tracker.checkRead(part)
    if (part.kind === SET) return key
    const object = tracker.objectOf(key)
    return tracker.viewOf(part, object, tracker.containers.get(part.object, object))
  }

  #set(key: unknown, value: unknown): object {
    const { tracker, part } = this
    tracker.change(part, Operation.set, tracker.toStore(key === 0 ? 0 : key), tracker.toStore(value))
    return part.view
  }

  #delete(key: unknown): boolean {
    if (!this.#has(key)) return this.#unchanged(false)
    this.tracker.change(this.part, Operation.delete, this.tracker.objectOf(key))
    return true
  }

  /** A query is refused whether or not its call happens to change anything. */
  #unchanged<T>(result: T): T {
    this.tracker.checkWrite(this.part)
    return result
  }

  #getOrInsert(key: unknown, compute: (key: unknown) => unknown): unknown {
    if (!this.#has(key)) this.#set(key, compute(key))
    return this.#get(key)
  }

  *#keys(): Generator<unknown, undefined> {
    const { tracker, part } = this
    for (const key of tracker.containers.keysOf(part.object as Collection)) {
      tracker.checkRead(part)
      yield tracker.viewOf(part, AS_KEY, key)
    }
  }

  #entries(): IteratorObject<[unknown, unknown]> {
    return this.#keys().map((key) => [key, this.#get(key)])
  }

  #copy(): Collection {
    return this.part.kind === MAP ? new Map(this.#entries()) : new Set(this.#keys())
  }

  set(): never {
    return this.refuse()
  }
}
