import { Cell } from '../actor/cell/cell.ts'
import type { ActorInfo } from '../actor/cell/inspect.ts'
import type { Dispatcher, Runnable } from '../runtime/dispatcher.ts'
import type { ActorSystem } from './actor-system.ts'
import { localOf } from './internals.ts'

/** The share of an actor in the work of its node, estimated from samples. */
export interface ActorLoad {
  readonly actor: ActorInfo
  /** How many messages it has handled, about. */
  readonly messages: number
  /** How long its handlers have kept the thread busy, about, without the time after their first `await`. In ms. */
  readonly busyMs: number
}

/**
 * Estimates how busy each actor is. The dispatcher looks at the clock every 0.1 ms or every 64 messages anyway: what was done
 * since the last look is counted for the actor that runs then.
 */
export class LoadMeter {
  readonly #dispatcher: Dispatcher
  #loads = new Map<Runnable, { messages: number; busyMs: number }>()

  /** Measures until `stop`. A later meter of the same system replaces this one. */
  constructor(system: ActorSystem) {
    this.#dispatcher = localOf(system).dispatcher
    this.#dispatcher.onLook = (running, messages, tookMs) => {
      const load = this.#loads.get(running)
      if (load === undefined) this.#loads.set(running, { messages, busyMs: tookMs })
      else {
        load.messages += messages
        load.busyMs += tookMs
      }
    }
  }

  /** The load since the last call, the busiest actors first. Actors that have ended are left out. */
  take(): readonly ActorLoad[] {
    const loads = [...this.#loads].sort(([, a], [, b]) => b.busyMs - a.busyMs)
    this.#loads = new Map()
    return loads.flatMap(([cell, load]) => (cell instanceof Cell && !cell.stopped ? { actor: cell.info, ...load } : []))
  }

  stop(): void {
    this.#dispatcher.onLook = null
  }
}
