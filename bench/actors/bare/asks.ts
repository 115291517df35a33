import type { Pass } from '../runtime.ts'
import { IN_FLIGHT, type Size } from '../workloads.ts'
import { ask, type Question } from './loop.ts'

class Echo {
  #asked = 0

  echo({ value, reply }: Question<number, number>): void {
    this.#asked++
    reply(value)
  }

  /** Returns how often `echo` was asked since the last call. */
  count({ reply }: Question<undefined, number>): void {
    reply(this.#asked)
    this.#asked = 0
  }
}

/** Asks one question at a time. */
export function lockstep({ each }: Size): Pass {
  const echo = new Echo()
  return async () => {
    for (let i = 0; i < each; i++) if ((await ask(echo, 'echo', i)) !== i) return Number.NaN
    return ask(echo, 'count', undefined)
  }
}

/** Asks 1,000 questions at a time. */
export function inFlight({ each }: Size): Pass {
  const echo = new Echo()
  return async () => {
    for (let asked = 0; asked < each; asked += IN_FLIGHT) {
      const answers = await Promise.all(Array.from({ length: IN_FLIGHT }, (_, i) => ask(echo, 'echo', i)))
      if (answers.some((answer, i) => answer !== i)) return Number.NaN
    }
    return ask(echo, 'count', undefined)
  }
}
