import { InvalidOptionError, type Random, SeededRandom } from '@troupe/core'
import { checkOptions, type OptionCheck } from '@troupe/core/internal/kernel'

/** The options of a strategy and its random numbers, which come from the actor that uses it. */
export class Chance<O extends object> {
  readonly options: Partial<O>
  /** Until an actor uses the strategy, as in a test of `pick`, the numbers are the same in each run. */
  random: Random = new SeededRandom(1)

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(strategy: string, options: O | undefined, checks: Readonly<Record<string, OptionCheck>>) {
    // A `Random` has no enumerable fields, so it would pass for empty options.
    if (typeof Object(options).below === 'function')
      throw new InvalidOptionError(strategy, 'options', 'an object of options; pass a Random to useRandom()', options)
    checkOptions(strategy, options, checks)
    this.options = options ?? {}
  }
}

export type NoOptions = Readonly<Record<string, undefined>>
