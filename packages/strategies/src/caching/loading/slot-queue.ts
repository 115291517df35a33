import { RenewedMap } from '@troupe/core/internal/kernel'

/** In an overload, the oldest load gets one of so many slots, so that no key starves. */
const OLDEST_EVERY = 10

/**
 * The loads that wait for a slot, the oldest first. After one has waited in vain, the newest go first until the queue is empty.
 * Otherwise each load of an overload would start just before its gets time out.
 */
export class SlotQueue<Load> {
  readonly #loads = new RenewedMap<number, Load>()
  readonly #positions = new RenewedMap<Load, number>()
  /** `first <= position < end` for each load. Cancelled loads leave gaps. */
  #first = 0
  #end = 0
  #taken = 0
  #isOverloaded = false

  get size(): number {
    return this.#loads.size
  }

  add(load: Load): void {
    if (this.size === 0) this.#isOverloaded = false
    this.#positions.set(load, this.#end)
    this.#loads.set(this.#end++, load)
  }

  cancel(load: Load): void {
    if (!this.#positions.has(load)) return
    this.#isOverloaded = true
    this.#remove(load)
  }

  /** The queue must not be empty. */
  take(): Load {
    this.#taken++
    const takesNewest = this.#isOverloaded && this.#taken % OLDEST_EVERY !== 0
    let load: Load | undefined
    while (load === undefined) load = this.#loads.get(takesNewest ? --this.#end : this.#first++)
    this.#remove(load)
    return load
  }

  #remove(load: Load): void {
    this.#loads.delete(this.#positions.get(load)!)
    this.#positions.delete(load)
  }
}
