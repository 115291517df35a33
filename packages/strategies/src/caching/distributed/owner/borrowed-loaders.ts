import type { Clock, Ref } from '@troupe/core'
import { isOverloaded } from '@troupe/core/internal/kernel'
import type { Loader } from '../../cache-options.ts'
import { Loaded } from '../../cached.ts'
import { type Borrowing, isUnanswered, type LentValue } from '../messages.ts'

/** Longer than the backlog of a slow source, because a timeout loses the result and repeats the load. */
const LENT_LOAD_TIMEOUT_MS = 600_000

/** The loaders of readers, for an owner that has none. */
export class BorrowedLoaders {
  readonly #clock: Clock
  readonly #version: string | undefined
  /** Readers that asked recently and can load, the latest last. */
  readonly #askers = new Map<string, { readonly ref: Ref<Borrowing>; readonly untilMs: number }>()

  constructor(clock: Clock, version: string | undefined) {
    this.#version = version
    this.#clock = clock
  }

  /** Lets the first reader that asked load the values. If that one stops, another waiting reader does it. */
  of(first: Ref<Borrowing>, waitsMs: number): Loader {
    const now = this.#clock.now()
    const askers = this.#askers
    askers.delete(first.id)
    askers.set(first.id, { ref: first, untilMs: now + waitsMs })
    for (const [id, { untilMs }] of askers) {
      if (untilMs > now) break
      askers.delete(id)
    }
    const loadMany: Loader['loadMany'] = async (keys) => {
      const tried = new Set<string>()
      for (let ref = first; ;) {
        tried.add(ref.id)
        try {
          const lent = await this.#ask(ref, keys)
          return new Map([...lent].map(([key, { value, ...options }]) => [key, new Loaded(value, options)]))
        } catch (error) {
          const next = [...askers.values()].find((asker) => !tried.has(asker.ref.id))
          if (!isUnanswered(error) || next === undefined) throw error
          // The reader passes on the failed asks of its loader. Another load would add to the work of a slow source.
          if (error.reason === 'timeout' || isOverloaded(error.cause)) throw error
          ref = next.ref
        }
      }
    }
    return { loadMany }
  }

  #ask(ref: Ref<Borrowing>, keys: readonly string[]): Promise<ReadonlyMap<string, LentValue>> {
    const version = this.#version
    const options = { timeoutMs: LENT_LOAD_TIMEOUT_MS }
    return version === undefined ? ref.ask('$load', keys, options) : ref.ask('$loadVersion', { keys, version }, options)
  }
}
