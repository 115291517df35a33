import { type Random, SeededRandom } from '@troupe/core'

/** Draws the parameters of a program, and the chance events of its run. */
export class Draw {
  readonly #random: Random

  /** Each `stream` of a seed is independent, so a product that calls its handlers more often still gets the same requests. */
  constructor(seed: number, stream: string) {
    this.#random = new SeededRandom(seed).stream(stream)
  }

  oneOf<const T extends readonly unknown[]>(...choices: T): T[number] {
    return choices[this.#random.below(choices.length)]
  }

  /** In hundredths of the range, which print well. */
  between(low: number, high: number): number {
    return Number((low + ((high - low) * this.#random.below(101)) / 100).toPrecision(4))
  }

  happens(share: number): boolean {
    return this.#random.below(1_000_000) < share * 1_000_000
  }
}
