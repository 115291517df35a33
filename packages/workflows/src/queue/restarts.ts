import type { ActorSystem } from '@troupe/core'
import { type Restart, restartScheduler } from '@troupe/data/internal'
import type { LeasedJob, Trial } from './messages.ts'

/**
 * The jobs that a worker has from one partition, and that have stalled before. They start when the `RestartScheduler` admits them. A
 * suspect starts only after the partition has saved that, and whether it runs alone.
 */
export class Restarts {
  readonly #system: ActorSystem
  readonly #onChange: () => void
  /** By token. */
  readonly #restarts = new Map<number, Restart>()
  readonly #waiting = new Set<number>()
  #alone: number | null = null
  /** Callbacks that run when the partition has saved the current `trial`. */
  #unsaved: (() => void)[] = []

  /** @param onChange sends an exchange soon */
  constructor(system: ActorSystem, onChange: () => void) {
    this.#system = system
    this.#onChange = onChange
  }

  enter({ token, stalls = 0, isSuspect = false }: LeasedJob, start: () => void): void {
    const save = (isAlone: boolean, saved: () => void): void => {
      if (isAlone) this.#alone = token
      else if (this.#alone === token) this.#alone = null
      this.#waiting.delete(token)
      this.#unsaved.push(saved)
      this.#onChange()
    }
    const restart: Restart = {
      crashes: stalls,
      isSuspect,
      start: (isAlone) => (isSuspect ? save(isAlone, start) : start()),
      share: (saved) => save(false, saved),
    }
    if (isSuspect) this.#waiting.add(token)
    this.#restarts.set(token, restart)
    this.#system.extension(restartScheduler).enter(restart)
  }

  leave(token: number): void {
    const restart = this.#restarts.get(token)
    if (restart === undefined) return
    this.#restarts.delete(token)
    this.#waiting.delete(token)
    this.#system.extension(restartScheduler).leave(restart)
  }

  /** The field of an exchange, and the function to call when that exchange has succeeded. */
  report(): { readonly trial: Trial; readonly saved: () => void } {
    const count = this.#unsaved.length
    const saved = (): void => {
      for (const task of this.#unsaved.splice(0, count)) task()
    }
    return { trial: [this.#alone, [...this.#waiting]], saved }
  }
}
