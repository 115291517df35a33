import type { ActorSystem } from '@troupe/core'
import { internalsOf, logRetry } from '@troupe/core/internal/operations'
import { type Named, titleOf } from '../../rows/errors.ts'

/** The periodic steps of a controller. Each completes the phrase "the controller cannot". */
type Step = 'place replicas' | 'balance shards' | 'take over leadership'

interface Failure {
  readonly sinceMs: number
  readonly message: string
}

/** A step that has failed for this long is a fault. An election, or the failure of a node, ends sooner. */
const FAULT_MS = 30_000

/** Runs the steps of a controller, and reports those that keep failing. */
export class Steps {
  readonly #system: ActorSystem
  readonly #keyspace: Named
  readonly #running = new Set<Step>()
  /** The steps whose last attempt has failed. */
  readonly #failures = new Map<Step, Failure>()

  constructor(system: ActorSystem, keyspace: Named) {
    this.#system = system
    this.#keyspace = keyspace
  }

  get isFailing(): boolean {
    return this.#failures.size > 0
  }

  /** See `NodeStatus`. */
  get problem(): string | null {
    for (const [step, { sinceMs, message }] of this.#failures)
      if (this.#system.clock.now() - sinceMs >= FAULT_MS) return `the controller cannot ${step}: ${message}`
    return null
  }

  /** Starts an attempt, unless the previous one is still running. */
  run(step: Step, attempt: () => Promise<void>): void {
    if (this.#running.has(step)) return
    this.#running.add(step)
    void this.#attempt(step, attempt).then(() => this.#running.delete(step))
  }

  /** Starts an attempt that may overlap with earlier ones. */
  watch(step: Step, attempt: () => Promise<void>): void {
    void this.#attempt(step, attempt)
  }

  /** Call it while another node is responsible for a step. */
  skip(step: Step): void {
    this.#failures.delete(step)
  }

  async #attempt(step: Step, attempt: () => Promise<void>): Promise<void> {
    try {
      await attempt()
      this.#failures.delete(step)
    } catch (error) {
      if (internalsOf(this.#system).isStopping) return
      const sinceMs = this.#failures.get(step)?.sinceMs ?? this.#system.clock.now()
      this.#failures.set(step, { sinceMs, message: error instanceof Error ? error.message : String(error) })
      logRetry(this.#system, error, { what: `the controller of ${titleOf(this.#keyspace)} cannot ${step}` })
    }
  }
}
