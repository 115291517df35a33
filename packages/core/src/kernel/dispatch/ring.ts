/** The array of all rings that were never used, which most rings of a node's clients are not. */
const NOTHING: undefined[] = new Array<undefined>(1).fill(undefined)
NOTHING.length = 0

/** A first-in first-out queue in an array that doubles when full. An item takes about 10 ns at any length. */
export class Ring<T> {
  #items: (T | undefined)[] = NOTHING
  #head = 0
  #length = 0

  get size(): number {
    return this.#length
  }

  push(item: T): void {
    if (this.#length === this.#items.length) this.#grow()
    this.#items[(this.#head + this.#length++) & (this.#items.length - 1)] = item
  }

  unshift(item: T): void {
    if (this.#length === this.#items.length) this.#grow()
    this.#head = (this.#head - 1) & (this.#items.length - 1)
    this.#items[this.#head] = item
    this.#length++
  }

  /** Removes the first item. @returns undefined if there is none */
  shift(): T | undefined {
    if (this.#length === 0) return undefined
    const item = this.#items[this.#head]
    this.#items[this.#head] = undefined
    this.#head = (this.#head + 1) & (this.#items.length - 1)
    this.#length--
    return item
  }

  /** The first item, without removing it. */
  peek(): T | undefined {
    return this.#length === 0 ? undefined : this.#items[this.#head]
  }

  /** Removes the items for which `isWanted` returns true. The others keep their order. */
  takeOut(isWanted: (item: T) => boolean): T[] {
    const taken: T[] = []
    for (let left = this.#length; left > 0; left--) {
      const item = this.shift()!
      if (isWanted(item)) taken.push(item)
      else this.push(item)
    }
    return taken
  }

  #grow(): void {
    const old = this.#items
    const items = new Array<T | undefined>(Math.max(4, 2 * old.length)).fill(undefined)
    for (let i = 0; i < this.#length; i++) items[i] = old[(this.#head + i) & (old.length - 1)]
    this.#items = items
    this.#head = 0
  }
}
