/** Records the answers of the replicated list, and judges them by the final list. That is the only possible order, so no search is needed. */
import type { Violate } from './laws.ts'
import { type Entry, type Seen, sumOf } from './list-code.ts'

/** The shortest list that a request may see, by the law that a shorter one breaks. */
export type Floors = Partial<Record<'group-not-linearizable' | 'group-reorders', number>>

export class ListAnswers {
  readonly #violate: Violate
  readonly #answers: { readonly seen: Seen; readonly floors: Floors }[] = []
  /** The longest list that an ended request has seen. */
  #length = 0

  constructor(violate: Violate) {
    this.#violate = violate
  }

  /** Call it before a request. @param writes 1 for a write, whose own entry counts */
  linearizable(writes: number): Floors {
    return { 'group-not-linearizable': this.#length + writes }
  }

  add(seen: Seen, floors: Floors): void {
    this.#answers.push({ seen, floors })
    this.#length = Math.max(this.#length, seen.length)
  }

  /** Whether a request has seen a list that began with another id. */
  sawOtherList(first: number | null): boolean {
    return this.#answers.some(({ seen }) => (seen.first ?? first) !== first)
  }

  audit(entries: readonly Entry[]): void {
    const ids = entries.map(({ id }) => id)
    for (const { seen, floors } of this.#answers) {
      const what = `${JSON.stringify({ ...seen, ...floors })}, but the list is ${ids}`
      const sum = sumOf(entries.slice(0, seen.length))
      if ((ids[seen.length - 1] ?? null) !== seen.last) return void this.#violate('group-not-linearizable', what)
      if (sum !== seen.sum) return void this.#violate('group-write-changes', `${what}, with the sum ${sum} there`)
      const broken = (Object.keys(floors) as (keyof Floors)[]).find((law) => seen.length < floors[law]!)
      if (broken !== undefined) return void this.#violate(broken, what)
    }
  }
}
