import type { ActorInfo, ActorSystem } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'

/** The share of an actor in the work of its node, estimated from samples. */
export interface ActorLoad {
  readonly actor: ActorInfo
  /** How many messages it has handled, about. */
  readonly messages: number
  /** How long its handlers have kept the thread busy, about, without the time after their first `await`. In ms. */
  readonly busyMs: number
}

/** Estimates how busy each actor is, from the samples of the dispatcher. */
export class LoadMeter {
  readonly #system: ActorSystem
  #loads = new Map<{ readonly info: ActorInfo; readonly stopped: boolean }, { messages: number; busyMs: number }>()

  /** Measures until `stop`. A later meter of the same system replaces this one. */
  constructor(system: ActorSystem) {
    this.#system = system
    internalsOf(system).sampleLoad((running, messages, tookMs) => {
      const load = this.#loads.get(running)
      if (load === undefined) this.#loads.set(running, { messages, busyMs: tookMs })
      else {
        load.messages += messages
        load.busyMs += tookMs
      }
    })
  }

  /** The load since the last call, the busiest actors first. Actors that have ended are left out. */
  take(): readonly ActorLoad[] {
    const loads = [...this.#loads].sort(([, a], [, b]) => b.busyMs - a.busyMs)
    this.#loads = new Map()
    return loads.flatMap(([actor, load]) => (actor.stopped ? [] : { actor: actor.info, ...load }))
  }

  stop(): void {
    internalsOf(this.#system).sampleLoad(null)
  }
}
