/** Records the answers of the replicated list, and judges them by the final list. That is the only possible order, so no search is needed. */
import type { Clock } from '@troupe/core'
import type { Violate } from './laws.ts'
import { type Entry, type Seen, sumOf } from './list-code.ts'

/** The shortest list that a request may see, by the law that a shorter one breaks. */
export type Floors = Partial<
  Record<'group-not-linearizable' | 'group-reorders' | 'group-reader-goes-back' | 'group-read-too-old', number>
>

/** The documented age of a read from a backup, and 0.1 % for a clock that drifts. */
const MAX_AGE_MS = 2_002

export class ListAnswers {
  readonly #clock: Clock
  readonly #violate: Violate
  readonly #answers: {
    readonly reader: object
    readonly seen: Seen
    readonly floors: Floors
    readonly atMs: number
  }[] = []

  constructor(clock: Clock, violate: Violate) {
    this.#clock = clock
    this.#violate = violate
  }

  /** Call it before a request. @param writes 1 for a write, whose own entry counts */
  linearizable(writes: number): Floors {
    return { 'group-not-linearizable': longestOf(this.#answers) + writes }
  }

  /** Call it before a query that a backup may answer. */
  recent(reader: object): Floors {
    const dueMs = this.#clock.now() - MAX_AGE_MS
    return {
      'group-reader-goes-back': longestOf(this.#answers.filter((answer) => answer.reader === reader)),
      'group-read-too-old': longestOf(this.#answers.filter(({ atMs }) => atMs <= dueMs)),
    }
  }

  /** @param reader the ref that has got the answer */
  add(reader: object, seen: Seen, floors: Floors): void {
    this.#answers.push({ reader, seen, floors, atMs: this.#clock.now() })
  }

  /** Whether a request has seen a list that began with another id. */
  sawOtherList(first: number | null): boolean {
    return this.#answers.some(({ seen }) => (seen.first ?? first) !== first)
  }

  /** @param answers those of the same writes on a plain object */
  audit(entries: readonly Entry[], answers: readonly string[]): void {
    const ids = entries.map(({ id }) => id)
    for (const { seen, floors } of this.#answers) {
      const what = (): string => `${JSON.stringify({ ...seen, ...floors })}, but the list is ${ids}`
      const sum = sumOf(entries.slice(0, seen.length))
      if ((ids[seen.length - 1] ?? null) !== seen.last) return void this.#violate('group-not-linearizable', what())
      if (sum !== seen.sum) return void this.#violate('group-write-changes', `${what()}, with the sum ${sum} there`)
      if (seen.answer !== undefined && seen.answer !== answers[seen.length - 1])
        return void this.#violate(
          'group-state-differs',
          `${what()}, and a plain object answers ${answers[seen.length - 1]}`,
        )
      const broken = (Object.keys(floors) as (keyof Floors)[]).find((law) => seen.length < floors[law]!)
      if (broken !== undefined) return void this.#violate(broken, what())
    }
  }
}

function longestOf(answers: readonly { readonly seen: Seen }[]): number {
  return Math.max(0, ...answers.map(({ seen }) => seen.length))
}
