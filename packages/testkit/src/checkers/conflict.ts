import { eventsOf, type HistoryEvent, type Operation } from './history.ts'
import type { Model } from './model.ts'
import { OrderSearch } from './order-search.ts'

/**
 * Finds the smallest conflict within a number of steps, as events of the history.
 *
 * An operation cannot simply be removed: without a write, a valid read of its value becomes invalid. So it is
 * *loosened* instead: it may take effect at any time after its call, or never, and its answer is ignored. Any order
 * that explains a history also explains it with some operations loosened. So if the others still allow no order,
 * neither does the history. To loosen a read is to remove it.
 *
 * First the history is cut after the earliest end that makes it illegal, and operations in progress there are loosened.
 * Then as many others as possible are loosened. Loosened operations are only shown if the longest order uses them: they
 * wrote the values that were read.
 *
 * @param all the operations of one key that allow no order
 */
export function smallestConflict<S>(
  history: readonly HistoryEvent[],
  all: readonly Operation[],
  model: Model<S>,
  steps: number,
): HistoryEvent[] {
  const trial = new Trial(all, model, steps)
  const cut = cutShort(trial, all)
  const upToCut = all.filter(({ calledAt }) => calledAt < cut)
  const kept = keepFewest(
    trial,
    upToCut.filter(({ returnedAt }) => returnedAt <= cut),
    cut,
  )
  const shown = new Set<Operation>([...kept, ...trial.used(kept, cut)])
  return eventsOf(
    history.slice(0, cut + 1),
    upToCut.filter((operation) => shown.has(operation)),
  )
}

/** @returns the index of the earliest end up to which the operations allow no order */
function cutShort<S>(trial: Trial<S>, all: readonly Operation[]): number {
  const ends = all.map(({ returnedAt }) => returnedAt).filter(Number.isFinite)
  ends.sort((a, b) => a - b)
  // A longer prefix of an illegal one is illegal too, so bisect.
  let low = 0
  let high = ends.length - 1
  while (low < high) {
    const middle = (low + high) >> 1
    const cut = ends[middle]!
    const ended = all.filter(({ returnedAt }) => returnedAt <= cut)
    if (trial.isIllegal(ended, cut)) high = middle
    else low = middle + 1
  }
  return ends[low]!
}

/**
 * Loosens halves, quarters, and so on down to single operations, the last ones first, while no order becomes possible.
 */
function keepFewest<S>(trial: Trial<S>, ended: readonly Operation[], cut: number): readonly Operation[] {
  let kept = ended
  for (let size = kept.length >> 1; size >= 1;) {
    const before = kept.length
    for (let end = kept.length; end > 0; end -= size) {
      const start = Math.max(0, end - size)
      const fewer = [...kept.slice(0, start), ...kept.slice(end)]
      if (fewer.length > 0 && trial.isIllegal(fewer, cut)) kept = fewer
    }
    if (size > 1) size = Math.min(size >> 1, Math.max(1, kept.length >> 1))
    else if (kept.length === before || trial.isOver) return kept
  }
  return kept
}

/** Searches that share one budget. Each may use an eighth of what is left. */
class Trial<S> {
  readonly #all: readonly Operation[]
  readonly #model: Model<S>
  #left: number

  constructor(all: readonly Operation[], model: Model<S>, steps: number) {
    this.#all = all
    this.#model = model
    this.#left = steps
  }

  get isOver(): boolean {
    return this.#left <= 0
  }

  /**
   * Whether no order is possible if only the operations in `kept`, of those called before the cut, are not loosened.
   */
  isIllegal(kept: readonly Operation[], cut: number): boolean {
    if (this.isOver) return false
    const search = new OrderSearch(this.#loosened(kept, cut), this.#model)
    const verdict = search.run(Math.ceil(this.#left / 8))
    // Creating a search costs about one step per operation.
    this.#left -= search.steps + this.#all.length
    return verdict === 'illegal'
  }

  /** Returns the loosened operations that the longest order uses. */
  used(kept: readonly Operation[], cut: number): Operation[] {
    const search = new OrderSearch(this.#loosened(kept, cut), this.#model, true)
    search.run(Math.max(this.#left, 100_000))
    const places = new Set(search.longest.map(({ calledAt }) => calledAt))
    return this.#all.filter(({ calledAt }) => places.has(calledAt))
  }

  #loosened(kept: readonly Operation[], cut: number): Operation[] {
    const strict = new Set(kept)
    const found: Operation[] = []
    for (const operation of this.#all) {
      if (operation.calledAt >= cut) break
      if (strict.has(operation)) found.push(operation)
      else if (!this.#model.isRead(operation.f) && operation.outcome !== 'refused')
        found.push({ ...operation, outcome: 'unknown', output: undefined, returnedAt: Number.POSITIVE_INFINITY })
    }
    return found
  }
}
