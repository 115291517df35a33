import { InvalidOptionError, SystemStoppedError } from '../host/errors.ts'
import type { ActorSystem, Extension } from './actor-system.ts'

/**
 * Defines an object that each system has once, such as a pool or a metrics registry. It is made at its first use.
 *
 * ```ts
 * const Metrics = extension('metrics', (system) => new Registry(system.name), (registry) => registry.flush())
 * system.extension(Metrics).count('orders')
 * ```
 * @param id for messages only: two definitions are two extensions, even with the same id
 * @param create may use other extensions of the system; its errors go to the caller of `system.extension`
 * @param close closes it at the end of the stop, the last one made first. Default: nothing
 */
export function extension<T>(
  id: string,
  create: (system: ActorSystem) => T,
  close: ((instance: T) => void | Promise<void>) | null = null,
): Extension<T> {
  return { id, create, close }
}

/** The extensions of one system. */
export class Extensions {
  readonly #system: ActorSystem
  /** By the definition, because ids need not be unique. */
  readonly #instances = new Map<Extension<unknown>, unknown>()
  readonly #beingMade = new Set<Extension<unknown>>()
  /** In the order in which the extensions were completed. */
  readonly #closings: { readonly id: string; readonly close: () => void | Promise<void> }[] = []
  #closed = false

  constructor(system: ActorSystem) {
    this.#system = system
  }

  get<T>(extension: Extension<T>): T {
    const key = extension as Extension<unknown>
    if (this.#instances.has(key)) return this.#instances.get(key) as T
    if (this.#closed) throw new SystemStoppedError(this.#system.name, `create extension "${extension.id}"`)
    if (this.#beingMade.has(key)) {
      const circle = [...this.#beingMade, key].map(({ id }) => id).join(' -> ')
      throw new InvalidOptionError('extension', extension.id, `free of circular dependencies (${circle})`, undefined)
    }
    this.#beingMade.add(key)
    try {
      const instance = extension.create(this.#system)
      this.#instances.set(key, instance)
      const { close, id } = extension
      // Extensions that it uses were completed before it, and so are closed after it.
      if (close !== null) this.#closings.push({ id, close: () => close(instance) })
      return instance
    } finally {
      this.#beingMade.delete(key)
    }
  }

  /** Closes all extensions, one after the other. @param attempt runs one `close`; it must not reject */
  async close(attempt: (id: string, close: () => void | Promise<void>) => Promise<void>): Promise<void> {
    for (let next = this.#closings.pop(); next !== undefined; next = this.#closings.pop()) {
      await attempt(next.id, next.close)
    }
    this.#closed = true
  }
}
