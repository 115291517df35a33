import { Cell } from '../actor/cell/cell.ts'
import type { ActorInfo } from '../actor/cell/inspect.ts'
import type { Tracer } from '../actor/cell/tracing.ts'
import type { AnyRef } from '../actor/ref.ts'
import { HOLDER, WORKER } from '../cluster/membership/stake.ts'
import { InvalidOptionError } from '../errors.ts'
import type { Dispatcher, Runnable } from '../runtime/dispatcher.ts'
import type { ActorSystem } from './actor-system.ts'
import { LocalSystem } from './local-system.ts'
import type { StopPhases } from './stop-phases.ts'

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

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher
    dispatcher.onLook = (running, messages, tookMs) => {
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

/** Measures the load of a system until the meter is stopped. A later meter takes the place of an earlier one. */
export function measureLoad(system: ActorSystem): LoadMeter {
  return new LoadMeter(localOf(system).dispatcher)
}

/** Gives messages of a node contexts of `tracer`, until the returned function is called. */
export function traceMessages(system: ActorSystem, tracer: Tracer): () => void {
  return localOf(system).trace(tracer)
}

/** The actor of this node at a path; null if there is none. */
export function actorAt(system: ActorSystem, path: string): AnyRef | null {
  return localOf(system).cellAt(path)?.ref ?? null
}

/** The time limit of asks that name none, in ms. */
export function askTimeoutOf(system: ActorSystem): number {
  return localOf(system).askTimeoutMs
}

/** The time since the start of a system, in ms. */
export function uptimeOf(system: ActorSystem): number {
  return system.clock.now() - localOf(system).startedMs
}

/** Stops a system for an operator. With `stopOnSignals` its process ends as well. */
export function stopAsSignalled(system: ActorSystem): void {
  localOf(system).stopAsSignalled()
}

export function localOf(system: ActorSystem): LocalSystem {
  if (system instanceof LocalSystem) return system
  throw new InvalidOptionError('console', 'system', 'a system returned by createSystem', system)
}

/** The node has a store, so it rejoins when it is marked as down. Unless it holds data, its vote only breaks ties. */
export function declareStore(system: ActorSystem, holdsData: boolean): void {
  localOf(system).raiseStake(holdsData ? HOLDER : WORKER)
}

export function holdsData(system: ActorSystem): boolean {
  return localOf(system).stake === HOLDER
}

/** Whether a system has seeds or is a client, and is no member of a cluster. */
export function isOutsider(system: ActorSystem): boolean {
  return localOf(system).isOutsider
}

/** Whether a node has formed a cluster alone, because none of its seeds has responded. */
export function missesSeeds(system: ActorSystem): boolean {
  return localOf(system).missesSeeds
}

export function stopPhasesOf(system: ActorSystem): StopPhases {
  return localOf(system).stopPhases
}

/** Whether a database lists the members. Then links open on demand, and a message to every node is expensive. */
export function hasMemberTable(system: ActorSystem): boolean {
  return localOf(system).registry.table !== null
}
