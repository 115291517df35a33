import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { Checker } from './checker.ts'
import { byKey, eventsOf, type Operation, onKey, operations } from './history.ts'
import { HistoryError } from './history-error.ts'

/** Options of {@link counterInterval}. */
export interface CounterOptions {
  /** Value before the first add. Default 0. */
  readonly initial?: number
  /** Checks `all` reads, or only the `last` ones, which begin after every add has ended. Default `all`. */
  readonly reads?: 'all' | 'last'
}

/**
 * Checks a counter by intervals. `add` takes an integer, which may be negative (default 1), and `read` returns the sum.
 * A read must lie between the least and the largest possible sum. Adds that ended before the read began count for
 * certain; concurrent ones, and those of unknown outcome, may count or not.
 *
 * Weaker than linearizability, as two reads may contradict one another. But the time is O(n log n) in the number of
 * operations, however many adds have an unknown outcome. For counters that converge, check the last reads.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function counterInterval(options: CounterOptions = {}): Checker {
  checkOptions('counterInterval', options, {
    initial: is.integer(-Number.MAX_SAFE_INTEGER),
    reads: is.oneOf('all', 'last'),
  })
  const { initial = 0, reads = 'all' } = options
  return {
    name: 'counter interval',
    check(history) {
      for (const [key, all] of byKey(operations(history))) {
        const wrong = firstWrong(all, initial, reads)
        if (wrong === null) continue
        const { read, low, high } = wrong
        const range = low === high ? `${low}` : `${low} to ${high}`
        const message = `a read returned ${String(read.output)}${onKey(key)}; expected ${range}`
        const counted = all.filter(({ f, calledAt }) => f === 'add' && calledAt < read.returnedAt)
        return { verdict: 'illegal', message, key, conflict: eventsOf(history, [...counted, read]) }
      }
      return { verdict: 'ok' }
    },
  }
}

interface Wrong {
  readonly read: Operation
  readonly low: number
  readonly high: number
}

function firstWrong(all: readonly Operation[], initial: number, which: 'all' | 'last'): Wrong | null {
  const adds = all.filter((operation) => isAdd(operation) && operation.outcome !== 'refused')
  const ended = adds.filter(({ returnedAt }) => Number.isFinite(returnedAt))
  const endOfAll = ended.reduce((latest, { returnedAt }) => Math.max(latest, returnedAt), -1)
  const gain = (add: Operation): number => Math.max(0, deltaOf(add))
  const loss = (add: Operation): number => Math.min(0, deltaOf(add))
  const possibleGain = new RunningSum(adds, 'calledAt', gain)
  const possibleLoss = new RunningSum(adds, 'calledAt', loss)
  const certainGain = new RunningSum(ended, 'returnedAt', gain)
  const certainLoss = new RunningSum(ended, 'returnedAt', loss)
  for (const read of all) {
    if (read.f !== 'read' || read.outcome !== 'ok' || (which === 'last' && read.calledAt < endOfAll)) continue
    // Possible adds include the certain ones. The maximum counts every possible gain and every certain loss.
    const high = initial + possibleGain.before(read.returnedAt) + certainLoss.before(read.calledAt)
    const low = initial + possibleLoss.before(read.returnedAt) + certainGain.before(read.calledAt)
    if (typeof read.output !== 'number' || read.output < low || read.output > high) return { read, low, high }
  }
  return null
}

/** Sums the adds that were called, or ended, before an index of the history. */
class RunningSum {
  readonly #places: readonly number[]
  readonly #sums: readonly number[]

  constructor(adds: readonly Operation[], at: 'calledAt' | 'returnedAt', of: (add: Operation) => number) {
    const sorted = adds.toSorted((a, b) => a[at] - b[at])
    let sum = 0
    this.#places = sorted.map((add) => add[at])
    this.#sums = [0, ...sorted.map((add) => (sum += of(add)))]
  }

  before(place: number): number {
    let low = 0
    let high = this.#places.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#places[middle]! < place) low = middle + 1
      else high = middle
    }
    return this.#sums[low]!
  }
}

function isAdd({ f }: Operation): boolean {
  if (f !== 'add' && f !== 'read') throw new HistoryError(`a counter supports add and read, not ${f}`)
  return f === 'add'
}

function deltaOf({ input }: Operation): number {
  const delta = input ?? 1
  if (!Number.isSafeInteger(delta)) throw new HistoryError('the value of add must be an integer')
  return Number(delta)
}
