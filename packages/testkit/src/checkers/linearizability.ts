import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { Checker, CheckResult } from './checker.ts'
import { smallestConflict } from './conflict.ts'
import { byKey, type HistoryEvent, type Operation, onKey, operations } from './history.ts'
import type { Model } from './model.ts'
import { OrderSearch } from './order-search.ts'

/** Limits of the search for an order. */
export interface CheckOptions {
  /**
   * Maximum number of steps for all keys together; then the verdict is `unknown`. Default 30,000,000, which takes a few
   * seconds.
   */
  readonly maxSteps?: number
  /** Approximate maximum memory for all keys together, in bytes. Default 512 MiB. */
  readonly maxBytes?: number
  /**
   * Steps for reducing a conflict after it was found; 0 leaves it as it is. Default: 1,000,000, or twenty times the
   * steps that it took to find it, if that is more.
   */
  readonly shrinkSteps?: number
}

const DEFAULT_STEPS = 30_000_000
const DEFAULT_BYTES = 2 ** 29

/** Steps of the search for one key before the next key gets its turn. */
const SLICE = 2_000

/**
 * Checks whether some order of the operations explains every answer and respects real time.
 *
 * The worst case is exponential in the number of overlapping operations. Histories with few `info` events take linear
 * time. Keys are checked separately and in turns, so a hard key does not delay the verdict on an easy one.
 *
 * An illegal history comes with a conflict: operations that allow no order, even if each of the others took effect at
 * any time after its call, or never.
 *
 * @throws {HistoryError} when the history is malformed, or the model does not know an operation
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function checkLinearizable<S>(
  history: readonly HistoryEvent[],
  model: Model<S>,
  options: CheckOptions = {},
): CheckResult {
  checkOptions('checkLinearizable', options, {
    maxSteps: is.integer(1),
    maxBytes: is.integer(1),
    shrinkSteps: is.integer(0),
  })
  const { maxSteps = DEFAULT_STEPS, maxBytes = DEFAULT_BYTES, shrinkSteps } = options
  const relevant = operations(history)
    .map((operation) => forModel(operation, model))
    .filter((operation) => operation !== null)
  let searches = [...byKey(relevant)].map(([key, all]) => ({ key, all, search: new OrderSearch(all, model) }))
  const tooLarge: string[] = []
  for (let steps = 0; searches.length > 0;) {
    let sizeBytes = 0
    for (const { key, all, search } of searches) {
      const stepsBefore = search.steps
      if (search.run(Math.min(SLICE, maxSteps - steps)) === 'illegal') {
        // Each attempt to loosen an operation may take as long as finding the conflict did.
        const conflictSteps = shrinkSteps ?? Math.max(1_000_000, 20 * search.steps)
        const conflict = smallestConflict(history, all, model, conflictSteps)
        return { verdict: 'illegal', message: illegal(model.name, key, all, conflict), key, conflict }
      }
      steps += search.steps - stepsBefore
      sizeBytes += search.sizeBytes
    }
    searches = searches.filter(({ search }) => search.verdict === null)
    if (sizeBytes > maxBytes && searches.length > 0) {
      const largest = searches.reduce((a, b) => (b.search.sizeBytes > a.search.sizeBytes ? b : a))
      searches = searches.filter((each) => each !== largest)
      tooLarge.push(largest.key)
    }
    if (steps >= maxSteps && searches.length > 0) {
      const keys = searches.map(({ key }) => key)
      return {
        verdict: 'unknown',
        message: `the check was not decided after ${maxSteps} steps${ofKeys([...keys, ...tooLarge])}`,
      }
    }
  }
  if (tooLarge.length === 0) return { verdict: 'ok' }
  return {
    verdict: 'unknown',
    message: `the check was not decided within ${maxBytes} bytes of memory${ofKeys(tooLarge)}`,
  }
}

const isModel = is.objectWith('a model, such as registerModel()', 'step', 'identify', 'isRead')

/**
 * Creates a checker that calls `checkLinearizable`.
 *
 * @throws {InvalidOptionError} if `model` is not a model, for example `registerModel` instead of `registerModel()`
 */
export function linearizable<S>(model: Model<S>, options: CheckOptions = {}): Checker {
  const expected = isModel(model)
  if (expected !== null) throw new InvalidOptionError('linearizable', 'model', expected, model)
  return {
    name: `linearizable ${model.name}`,
    check: (history) => checkLinearizable(history, model, options),
  }
}

/** Converts an operation for the model, or returns null if it carries no information. */
function forModel<S>(operation: Operation, model: Model<S>): Operation | null {
  const { f, outcome, output } = operation
  if (outcome === 'unknown') return model.isRead(f) ? null : operation
  if (model.canRefuse?.(f) !== true) return outcome === 'refused' ? null : operation
  return output === false ? { ...operation, outcome: 'refused', output: undefined } : operation
}

function illegal(name: string, key: string, all: readonly Operation[], conflict: readonly HistoryEvent[]): string {
  const shown = conflict.filter(({ type }) => type === 'invoke').length
  return `not a linearizable ${name}: no order explains ${shown} of the ${all.length} operations${onKey(key)}`
}

function ofKeys(keys: readonly string[]): string {
  const named = keys.filter((key) => key !== '').map((key) => JSON.stringify(key))
  if (named.length === 0) return ''
  return `: ${named.length === 1 ? 'key' : 'keys'} ${named.slice(0, 5).join(', ')}${named.length > 5 ? ', ...' : ''}`
}
