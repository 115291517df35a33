// The two rules of all background work: it yields to requests, and a lasting failure is a fault.
import type { ActorSystem } from '@troupe/core'
import { logRetry } from '@troupe/core/internal/operations'

/** A scan rests this many times as long as it has worked. */
const REST = 3
/** A step that has only waited for a slow node earns no longer rest, in ms. */
const MAX_REST_MS = 1_000

/** The rest after a step of a scan, in ms. */
export function restAfter(tookMs: number): number {
  return Math.min(MAX_REST_MS, REST * tookMs)
}

/** Yields the items of a scan, and rests after each `step` of them. The time of the consumer counts as work. */
export async function* paced<T>(
  system: ActorSystem,
  items: AsyncIterable<T> | Iterable<T>,
  step = 1_000,
): AsyncGenerator<T> {
  let startMs = system.clock.now()
  let count = 0
  for await (const item of items) {
    if (count === step) {
      await new Promise<void>((resolve) => system.after(restAfter(system.clock.now() - startMs), resolve))
      startMs = system.clock.now()
      count = 0
    }
    count++
    yield item
  }
}

/** Tasks fail for a shorter time whenever a node is lost, in ms. */
const FAILING_MS = 60_000

/** Records the outcomes of a task that repeats. */
export class TaskHealth {
  /** The consequence and the last error, once the task has only failed for a minute. */
  failure: string | null = null
  readonly #system: ActorSystem
  readonly #consequence: string
  #failingSinceMs: number | null = null

  constructor(system: ActorSystem, consequence: string) {
    this.#system = system
    this.#consequence = consequence
  }

  succeeded(): void {
    this.#failingSinceMs = null
    this.failure = null
  }

  failed(error: Error): void {
    const { clock, log } = this.#system
    this.#failingSinceMs ??= clock.now()
    if (clock.now() - this.#failingSinceMs < FAILING_MS)
      return void logRetry(this.#system, error, { what: 'a background task of the files has failed', isExpected: true })
    if (this.failure === null) log.warn(this.#consequence, error)
    this.failure = `${this.#consequence}: ${error.message}`
  }
}
