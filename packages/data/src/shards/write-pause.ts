import type { ActorSystem, Cancellable } from '@troupe/core'

/** A pause ends automatically after this time, whatever happens to the backup. */
export const MAX_PAUSE_MS = 300

/**
 * Holds back the writes that a node sends to shards, so that all shards quiesce for a backup. The backup verifies that they did: a
 * write that ignores the pause only costs it another attempt.
 */
export class WritePause {
  /** Resolves at the end of the pause; null without one. */
  ended: Promise<void> | null = null
  readonly #system: ActorSystem
  #current: { readonly owner: string; readonly timer: Cancellable; readonly resolve: () => void } | null = null

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** A second backup does not extend the pause of the first. */
  begin(owner: string): void {
    this.ended ??= new Promise((resolve) => {
      this.#current = { owner, resolve, timer: this.#system.after(MAX_PAUSE_MS, () => this.end(owner)) }
    })
  }

  end(owner: string): void {
    if (this.#current?.owner !== owner) return
    this.#current.timer.cancel()
    this.#current.resolve()
    this.#current = null
    this.ended = null
  }
}
