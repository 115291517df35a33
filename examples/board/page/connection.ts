import type { ClientSystem } from 'troupe/client'

/** Whether this page is connected, and through which server its guest is seen. */
export class Connection {
  readonly #system: ClientSystem
  readonly #listeners = new Set<() => void>()
  #server = ''
  /** Whether a server has answered, or none has in time. */
  #hasTried = false

  constructor(system: ClientSystem) {
    this.#system = system
    const changed = (): void => this.#changed()
    system.events.subscribe(({ type }) => {
      if (type === 'peer-up') this.tried()
      if (type === 'peer-lost') changed()
    })
    // The browser knows of a lost network before any connection does.
    addEventListener('online', changed)
    addEventListener('offline', changed)
  }

  tried(): void {
    this.#hasTried = true
    this.#changed()
  }

  entered(server: string): void {
    this.#server = server
    this.#changed()
  }

  /** For `useSyncExternalStore`. */
  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** The name of the server, empty until it is known; null without a connection. */
  readonly snapshot = (): string | null => {
    const isConnected = this.#system.peers.length > 0 || !this.#hasTried
    return navigator.onLine && isConnected ? this.#server : null
  }

  #changed(): void {
    for (const listener of this.#listeners) listener()
  }
}
