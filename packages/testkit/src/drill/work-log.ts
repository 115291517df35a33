import { checkOptions, is, requireOptions } from '@troupe/core/internal/kernel'
import type { SimulatedNode } from '../simulation/simulated-node.ts'
import type { World } from '../simulation/world.ts'

/** Tells a drill about the costly work of a node, so that it can count the repetitions. */
export interface WorkMeter {
  /**
   * Stands for a step or a job that waits `ms` for another service. A second call with its `id` is a repetition.
   *
   * @param options `signal` is that of the attempt. `stopTimeoutMs` is the time that a graceful stop gives it: by default 10,000, as
   *   for a step. A queue job has 25,000
   */
  step(
    id: string,
    ms: number,
    options?: { readonly signal?: AbortSignal; readonly stopTimeoutMs?: number },
  ): Promise<void>
  /** Counts a load of a cache. A second call with its `key` is a repetition. */
  load(key: string): void
}

/** The process of a node. `stopAtMs` is the time at which it was told to stop, or `Infinity`. */
type Worker = { readonly node: SimulatedNode; readonly stopAtMs: number }

interface Attempt {
  readonly worker: Worker
  readonly endMs: number
  readonly stopTimeoutMs: number
  /** Whether it is known to have ended without an abort. The earlier phases of a stop can give it more than its timeout. */
  hasCompleted: boolean
}

/** Counts the repeated work of all nodes. */
export class WorkLog {
  repeatedSteps = 0
  /** The repeated steps that have not outlasted the timeout of a stop. */
  needlessSteps = 0
  repeatedLoads = 0
  readonly #world: World
  readonly #attempts = new Map<string, Attempt>()
  readonly #loaded = new Set<string>()

  constructor(world: World) {
    this.#world = world
  }

  /** Sets the counts to 0. Earlier work still makes later work a repetition. */
  reset(): void {
    this.repeatedSteps = 0
    this.needlessSteps = 0
    this.repeatedLoads = 0
  }

  meterOf(worker: Worker): WorkMeter {
    return {
      step: async (id, ms, options = {}) => {
        requireOptions('meter.step', { id, ms }, { id: is.string, ms: is.number(0) })
        checkOptions('meter.step', options, { signal: is.object, stopTimeoutMs: is.number(0) })
        const { signal, stopTimeoutMs = 10_000 } = options
        const attempt: Attempt = { worker, endMs: this.#world.nowMs + ms, stopTimeoutMs, hasCompleted: false }
        this.#begin(id, attempt)
        await new Promise<void>((resolve) => worker.node.runtime.scheduler.after(ms, resolve))
        attempt.hasCompleted = signal?.aborted === false
      },
      load: (key) => {
        requireOptions('meter.load', { key }, { key: is.string })
        if (this.#loaded.has(key)) this.repeatedLoads++
        this.#loaded.add(key)
      },
    }
  }

  #begin(id: string, attempt: Attempt): void {
    const previous = this.#attempts.get(id)
    this.#attempts.set(id, attempt)
    if (previous === undefined) return
    this.repeatedSteps++
    const timedOutAtMs = previous.worker.stopAtMs + previous.stopTimeoutMs
    const hasOutlasted = previous.endMs >= timedOutAtMs && this.#world.nowMs >= timedOutAtMs
    if (previous.hasCompleted || !hasOutlasted) this.needlessSteps++
  }
}
