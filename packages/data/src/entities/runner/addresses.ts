import type { AnyRef, TerminationReason } from '@troupe/core'
import type { ActorRef } from '@troupe/core/internal/kernel'
import { pathOf } from '../format/region-protocol.ts'
import { LOW_WATER } from '../shard/eviction-cache.ts'
import type { HostedType } from '../shard/hosted-type.ts'

/** The limit for the evicted entities of one shard. Beyond it the oldest addresses end, as they would in a move. */
const MAX_EVICTED = 50_000

interface Address {
  readonly ref: AnyRef
  /** Tells its watchers that the entity's actor has stopped. */
  end(reason: TerminationReason): void
}

/** The entities of a shard that are in memory, by key. */
type Residents = ReadonlyMap<string, { readonly actor: ActorRef<never> | null }>

/** Loads an entity, and starts its actor. @param started gets null if the actor cannot start */
type Wake = (key: string, started: (actor: AnyRef | null) => void) => void

/** The refs behind `ctx.self` in one shard. Such a ref outlives evictions, but not the claim. */
export class Addresses {
  readonly #type: HostedType
  readonly #residents: Residents
  readonly #wake: Wake
  /** By key, in eviction order. */
  readonly #addresses = new Map<string, Address>()

  constructor(type: HostedType, residents: Residents, wake: Wake) {
    this.#type = type
    this.#residents = residents
    this.#wake = wake
  }

  of(key: string): AnyRef {
    const { carrier, name } = this.#type
    const address =
      this.#addresses.get(key) ??
      carrier.standIn(pathOf(name, key), {
        current: () => this.#residents.get(key)?.actor ?? null,
        wake: (started) => this.#wake(key, started),
      })
    this.#addresses.set(key, address)
    return address.ref
  }

  evicted(key: string): void {
    const address = this.#addresses.get(key)
    if (address === undefined) return
    const residents = this.#residents
    this.#addresses.delete(key)
    this.#addresses.set(key, address)
    if (this.#addresses.size - residents.size <= MAX_EVICTED) return
    for (const oldest of this.#addresses.keys()) {
      if (!residents.has(oldest)) this.end(oldest, 'stopped')
      if (this.#addresses.size - residents.size <= LOW_WATER * MAX_EVICTED) return
    }
  }

  /** Called when the actor of an entity has stopped permanently. */
  end(key: string, reason: TerminationReason): void {
    this.#addresses.get(key)?.end(reason)
    this.#addresses.delete(key)
  }

  endAll(): void {
    for (const key of this.#addresses.keys()) this.end(key, 'stopped')
  }
}
