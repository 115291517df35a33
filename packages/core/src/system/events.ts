import type { DeadLetter } from '../kernel/actor/dead-letter.ts'
import type { CellEvent } from '../kernel/cell/cell-host.ts'
import type { MemberEvent } from './members.ts'
import type { PeerEvent } from './peers.ts'
import type { StopTaskFailed } from './stop-phases.ts'

/** An event of a system, for logs, metrics, tests and dashboards. */
export type SystemEvent =
  | CellEvent
  | PeerEvent
  | MemberEvent
  | SingletonEvent
  | ({ readonly type: 'dead-letter' } & DeadLetter)
  /** All actors have ended and all connections are closed. Only dead letters may follow. */
  | { readonly type: 'system-stopped' }
  | StopTaskFailed
  /** An interceptor threw. */
  | { readonly type: 'interceptor-failed'; readonly interceptor: string; readonly step: string; readonly error: Error }

/** A start or stop of a singleton on this node, as a system event. */
export type SingletonEvent =
  /** It runs here from now on. */
  | { readonly type: 'singleton-started'; readonly singleton: string; readonly fence: number }
  /**
   * It does not run here any more.
   *
   * - `handed-over`: another node may start it
   * - `gave-up`: its supervision gave up, or it stopped by itself. This run of the node never hosts it again
   */
  | {
      readonly type: 'singleton-stopped'
      readonly singleton: string
      /** Its last fencing token. */
      readonly fence: number
      readonly reason: 'handed-over' | 'gave-up'
    }

/** The events of a system. Without a listener an event costs one comparison. */
export class SystemEvents {
  readonly #listeners = new Set<(event: SystemEvent) => void>()
  readonly #onListenerError: (error: unknown) => void

  constructor(onListenerError: (error: unknown) => void) {
    this.#onListenerError = onListenerError
  }

  /** @returns ends the subscription */
  subscribe(listener: (event: SystemEvent) => void): () => void {
    // A new function, because the same listener may subscribe twice.
    const entry = (event: SystemEvent): void => listener(event)
    this.#listeners.add(entry)
    return () => this.#listeners.delete(entry)
  }

  /** Calls every listener. An error in one is reported, and affects neither the others nor the system. */
  emit(event: SystemEvent): void {
    for (const listener of this.#listeners) {
      try {
        listener(event)
      } catch (error) {
        this.#onListenerError(error)
      }
    }
  }
}
