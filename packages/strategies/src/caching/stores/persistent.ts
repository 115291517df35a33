import type { Cached, StoreFor } from '../cached.ts'

/** The entry of a key whose source is changing. */
interface Withheld {
  /** The calls of `save` in progress. At 0, the next change of the key goes to the store again. */
  saves: number
  read: (nowMs: number) => unknown
}

/**
 * A view of a store that outlives its process. While a key is being saved, its entry is only in memory. So a crash between the
 * commit of the source and the update of the cache leaves a miss, never the previous value.
 */
export class PersistentStore implements StoreFor<unknown> {
  readonly name: string
  readonly time = 'wall'
  readonly getMany?: NonNullable<StoreFor<unknown>['getMany']>
  readonly #store: StoreFor<unknown>
  readonly #withheld = new Map<string, Withheld>()

  constructor(store: StoreFor<unknown>) {
    this.name = store.name
    this.#store = store
    if (store.getMany === undefined) return
    this.getMany = (keys, nowMs) =>
      keys.some((key) => this.#withheld.has(key))
        ? Promise.all(keys.map((key) => this.get(key, nowMs)))
        : store.getMany!(keys, nowMs)
  }

  get(key: string, nowMs: number): unknown {
    const withheld = this.#withheld.get(key)
    return withheld === undefined ? this.#store.get(key, nowMs) : withheld.read(nowMs)
  }

  set(key: string, cached: Cached, expiresAtMs: number, nowMs: number): unknown {
    const withheld = this.#whileSaved(key)
    if (withheld === null) return this.#store.set(key, cached, expiresAtMs, nowMs)
    withheld.read = (laterMs) => (laterMs < expiresAtMs ? cached : undefined)
    return true
  }

  delete(key: string): boolean | Promise<boolean> {
    const withheld = this.#whileSaved(key)
    if (withheld !== null) withheld.read = missing
    return this.#store.delete(key)
  }

  clear(): void | Promise<void> {
    for (const withheld of this.#withheld.values()) withheld.read = missing
    return this.#store.clear()
  }

  size(): number | Promise<number> {
    return this.#store.size()
  }

  /** Moves the entry of a key into memory. Call `endSave` later, also if this fails. @param found its present entry, or the promise of it */
  beginSave(key: string, found: unknown): unknown {
    const withheld = this.#withheld.getOrInsert(key, { saves: 0, read: () => found })
    withheld.saves++
    return this.#store.delete(key)
  }

  endSave(key: string): void {
    this.#withheld.get(key)!.saves--
  }

  #whileSaved(key: string): Withheld | null {
    const withheld = this.#withheld.get(key)
    if (withheld?.saves !== 0) return withheld ?? null
    this.#withheld.delete(key)
    return null
  }
}

function missing(): undefined {
  return undefined
}
