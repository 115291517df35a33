import type { AnyRef, TerminationReason } from '@troupe/core'
import type { StandIn } from '@troupe/core/internal'
import { pathOf } from '../format/region-protocol.ts'
import type { ClaimedShard } from './claimed-shard.ts'

/** The limits of one shard. Beyond them the oldest entries are dropped, as they would be in a move. */
const MAX_ADDRESSES = 50_000
const MAX_DEFAULTS_BYTES = 8 * 1024 * 1024
/** The memory of a defaults entry, without its key and its bytes. */
const ENTRY_BYTES = 128
/** Entries are dropped down to this fraction of a limit, because each new Map iterator skips over all previously deleted entries. */
const LOW_WATER = 0.9

/** Makes evictions invisible. It keeps an entity's address and unsaved defaults, which are in no row, until the claim ends. */
export class EvictionCache {
  readonly #shard: ClaimedShard
  /** The addresses of the entities that have used `ctx.self`, by key, in eviction order. */
  readonly #addresses = new Map<string, StandIn>()
  /** The encoded fields that evicted entities have not saved, by key, the oldest first. */
  readonly #defaults = new Map<string, Uint8Array>()
  #bytes = 0

  constructor(shard: ClaimedShard) {
    this.#shard = shard
  }

  /** The ref behind `ctx.self`. */
  addressOf(key: string): AnyRef {
    const shard = this.#shard
    const address =
      this.#addresses.get(key) ??
      shard.region.types.carrier.standIn(pathOf(shard.region.type, key), {
        current: () => shard.activations.get(key)?.runner.actor ?? null,
        wake: (started) => shard.activationOf(key).start(started),
      })
    this.#addresses.set(key, address)
    return address.ref
  }

  /** Called when an entity is evicted. */
  keep(key: string, defaults: Uint8Array | null): void {
    const address = this.#addresses.get(key)
    if (address !== undefined) this.#keepAddress(key, address)
    if (defaults === null) return
    this.takeDefaults(key)
    this.#defaults.set(key, defaults)
    this.#bytes += ENTRY_BYTES + key.length + defaults.length
    if (this.#bytes <= MAX_DEFAULTS_BYTES) return
    for (const oldest of this.#defaults.keys()) {
      this.takeDefaults(oldest)
      if (this.#bytes <= LOW_WATER * MAX_DEFAULTS_BYTES) return
    }
  }

  #keepAddress(key: string, address: StandIn): void {
    const { activations } = this.#shard
    this.#addresses.delete(key)
    this.#addresses.set(key, address)
    if (this.#addresses.size - activations.size <= MAX_ADDRESSES) return
    for (const oldest of this.#addresses.keys()) {
      if (!activations.has(oldest)) this.end(oldest, 'stopped')
      if (this.#addresses.size - activations.size <= LOW_WATER * MAX_ADDRESSES) return
    }
  }

  /** @returns the defaults that an entity had when it was evicted */
  takeDefaults(key: string): Uint8Array | null {
    const defaults = this.#defaults.get(key)
    if (defaults === undefined) return null
    this.#defaults.delete(key)
    this.#bytes -= ENTRY_BYTES + key.length + defaults.length
    return defaults
  }

  /** Called when the actor of an entity has stopped permanently. */
  end(key: string, reason: TerminationReason): void {
    this.takeDefaults(key)
    this.#addresses.get(key)?.end(reason)
    this.#addresses.delete(key)
  }

  endAll(): void {
    for (const key of this.#addresses.keys()) this.end(key, 'stopped')
  }
}
