/**
 * Replaces a map or set if it is empty. Use it for one with constant insertions and deletions: V8 rehashes that often, and each table
 * points to the next. Once a table is in the old generation, the chain keeps deleted values alive until a full garbage collection.
 */
export function renewed<T extends Map<unknown, unknown> | Set<unknown>>(collection: T): T {
  if (collection.size > 0) return collection
  return (collection instanceof Map ? new Map() : new Set()) as T
}

/** A `RenewedMap` is copied after this many deletions, plus four for each entry, so that the copies cost little. */
const DELETIONS = 256

/**
 * A map that is `renewed` even if it is never empty, as with the requests in flight of a busy node. In
 * `npm run bench -- entities --only=saved`, the client then promotes 20 bytes per request to the old generation instead of 900.
 */
export class RenewedMap<K, V> {
  #map = new Map<K, V>()
  #deletions = 0
  /** The iterations in progress, which would not see the changes of a copy. */
  #iterations = 0

  get size(): number {
    return this.#map.size
  }

  has(key: K): boolean {
    return this.#map.has(key)
  }

  get(key: K): V | undefined {
    return this.#map.get(key)
  }

  set(key: K, value: V): void {
    this.#map.set(key, value)
  }

  /** @returns whether the key had an entry */
  delete(key: K): boolean {
    if (!this.#map.delete(key)) return false
    this.#deletions++
    if (this.#deletions >= DELETIONS + 4 * this.#map.size && this.#iterations === 0) {
      this.#map = new Map(this.#map)
      this.#deletions = 0
    }
    return true
  }

  clear(): void {
    this.#map.clear()
  }

  keys(): Generator<K, void, undefined> {
    return this.#iterate((map) => map.keys())
  }

  values(): Generator<V, void, undefined> {
    return this.#iterate((map) => map.values())
  }

  entries(): Generator<[K, V], void, undefined> {
    return this.#iterate((map) => map.entries())
  }

  /** In the order of insertion. As with a `Map`, an iteration sees the changes that are made during it. */
  *#iterate<T>(itemsOf: (map: Map<K, V>) => Iterable<T>): Generator<T, void, undefined> {
    this.#iterations++
    try {
      yield* itemsOf(this.#map)
    } finally {
      this.#iterations--
    }
  }
}

/** The same for a set. */
export class RenewedSet<T> extends RenewedMap<T, T> {
  add(item: T): void {
    this.set(item, item)
  }

  [Symbol.iterator](): Iterator<T> {
    return this.values()
  }
}
