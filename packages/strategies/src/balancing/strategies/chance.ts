import { checkOptions, type OptionCheck, type Random, SeededRandom } from '@troupe/core'

/** The arguments of a strategy that draws random numbers. Programs of 0.4.0 and earlier pass a `Random` first. */
export type ChanceArguments<O> = [options?: O] | [random: Random | null | undefined, options?: O]

/** The options of a strategy and its random numbers, which come from the actor that uses it. */
export class Chance<O extends object> {
  readonly options: Partial<O>
  /** Until an actor uses the strategy, as in a test of `pick`, the numbers are the same in each run. */
  random: Random
  readonly #given: Random | null

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(strategy: string, [first, second]: ChanceArguments<O>, checks: Readonly<Record<string, OptionCheck>>) {
    this.#given = isRandom(first) ? first : null
    this.options = (isRandom(first) ? second : (first ?? second)) ?? {}
    checkOptions(strategy, this.options, checks)
    this.random = this.#given ?? new SeededRandom(1)
  }

  get isGiven(): boolean {
    return this.#given !== null
  }

  /** The arguments for another strategy of the same kind. */
  get again(): [random: Random | null, options: Partial<O>] {
    return [this.#given, this.options]
  }

  use(random: Random): void {
    this.random = this.#given ?? random
  }
}

export type NoOptions = Readonly<Record<string, undefined>>

function isRandom(value: unknown): value is Random {
  return typeof Object(value).below === 'function'
}
