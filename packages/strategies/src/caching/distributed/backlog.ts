import type { Invalidation } from './messages.ts'

/** Limits of the keys and tags in a backlog. A larger one invalidates everything. */
const MAX_NAMES = 10_000
const MAX_CHARACTERS = 1_000_000

/** The invalidations that an owner has not acknowledged yet. */
export class Backlog {
  /** Each invalidation has the number of its last `add`. */
  readonly #keys = new Map<string, number>()
  readonly #tags = new Map<string, number>()
  #all: number | null = null
  #last = 0
  #characters = 0

  get isEmpty(): boolean {
    return this.#all === null && this.#keys.size === 0 && this.#tags.size === 0
  }

  add({ keys = [], tags = [], all = false }: Invalidation): void {
    this.#last++
    for (const key of keys) this.#note(this.#keys, key)
    for (const tag of tags) this.#note(this.#tags, tag)
    if (!all && this.#keys.size + this.#tags.size <= MAX_NAMES && this.#characters <= MAX_CHARACTERS) return
    this.#remove(this.#last)
    this.#all = this.#last
  }

  /** Returns all invalidations, and the function to call when the owner has acknowledged them. */
  peek(): { readonly missed: Invalidation; readonly acknowledge: () => void } {
    const last = this.#last
    const missed = { keys: [...this.#keys.keys()], tags: [...this.#tags.keys()], all: this.#all !== null }
    return { missed, acknowledge: () => this.#remove(last) }
  }

  #note(names: Map<string, number>, name: string): void {
    if (!names.has(name)) this.#characters += String(name).length
    names.set(name, this.#last)
  }

  #remove(last: number): void {
    if (this.#all !== null && this.#all <= last) this.#all = null
    for (const names of [this.#keys, this.#tags]) {
      for (const [name, added] of names) {
        if (added > last) continue
        names.delete(name)
        this.#characters -= String(name).length
      }
    }
  }
}
