import type { AnyRef, TerminationReason } from '@troupe/core'
import type { StandIn } from '@troupe/core/internal'
import { pathOf } from '../messages.ts'
import type { ClaimedShard } from './claimed-shard.ts'

/** The parts of one entity that no row has, and that its next activation needs. */
interface Kept {
  readonly address: StandIn | undefined
  /** The encoded fields of its state that are not saved. */
  readonly defaults: Uint8Array | null
}

/** The memory of one shard's remains. Beyond it the oldest ones go, as they would in a move. */
const MAX_BYTES = 8 * 1024 * 1024
/** That of one entry without its key and its defaults. */
const ENTRY_BYTES = 128

/** Makes evictions invisible. It keeps the address and the unsaved defaults of an entity until its claim ends. */
export class Remains {
  readonly #shard: ClaimedShard
  /** The addresses of entities in memory, for those that have used `ctx.self`. */
  readonly #addresses = new Map<string, StandIn>()
  /** By key, the oldest first. */
  readonly #kept = new Map<string, Kept>()
  #bytes = 0

  constructor(shard: ClaimedShard) {
    this.#shard = shard
  }

  /** The ref behind `ctx.self`. */
  addressOf(key: string): AnyRef {
    const known = this.#addresses.get(key) ?? this.#kept.get(key)?.address
    if (known !== undefined) return known.ref
    const shard = this.#shard
    const address = shard.region.types.carrier.standIn(pathOf(shard.region.type, key), {
      current: () => shard.activations.get(key)?.runner.actor ?? null,
      wake: (started) => shard.activationOf(key).start(started),
    })
    this.#addresses.set(key, address)
    // A callback of an evicted entity has asked for it.
    if (!shard.activations.has(key)) this.keep(key, null)
    return address.ref
  }

  /** An entity leaves memory. */
  keep(key: string, defaults: Uint8Array | null): void {
    const before = this.#take(key)
    const kept = {
      address: this.#addresses.get(key) ?? before?.address,
      defaults: defaults ?? before?.defaults ?? null,
    }
    this.#addresses.delete(key)
    if (kept.address === undefined && kept.defaults === null) return
    this.#kept.set(key, kept)
    this.#bytes += bytesOf(key, kept)
    if (this.#bytes <= MAX_BYTES) return
    // Many go together: each new iterator passes over all entries that were deleted before it.
    for (const oldest of this.#kept.keys()) {
      if (this.#shard.activations.has(oldest)) this.restore(oldest)
      else this.#take(oldest)!.address?.end('stopped')
      if (this.#bytes <= 0.9 * MAX_BYTES) return
    }
  }

  /** An entity takes its state. @returns the defaults that it had when it left memory */
  restore(key: string): Uint8Array | null {
    const kept = this.#take(key)
    if (kept?.address !== undefined) this.#addresses.set(key, kept.address)
    return kept?.defaults ?? null
  }

  #take(key: string): Kept | undefined {
    const kept = this.#kept.get(key)
    if (kept === undefined) return undefined
    this.#kept.delete(key)
    this.#bytes -= bytesOf(key, kept)
    return kept
  }

  /** The actor of an entity in memory has ended permanently. */
  end(key: string, reason: TerminationReason): void {
    this.restore(key)
    this.#addresses.get(key)?.end(reason)
    this.#addresses.delete(key)
  }

  endAll(): void {
    for (const address of this.#addresses.values()) address.end('stopped')
    for (const { address } of this.#kept.values()) address?.end('stopped')
    this.#addresses.clear()
    this.#kept.clear()
  }
}

function bytesOf(key: string, { defaults }: Kept): number {
  return ENTRY_BYTES + key.length + (defaults?.length ?? 0)
}
