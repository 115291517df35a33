import { assert } from '../../rows/errors.ts'
import type { Deduplication } from '../row/deduplication.ts'
import type { EntityRow } from '../row/entity-row.ts'

/** The limit of one shard. Beyond it the oldest defaults are dropped, as they would be in a move. */
const MAX_DEFAULTS_BYTES = 8 * 1024 * 1024
/** The memory of a defaults entry, without its key and its bytes. */
const ENTRY_BYTES = 128
/** Entries are dropped down to this fraction of a limit, because each new Map iterator skips over all previously deleted entries. */
export const LOW_WATER = 0.9

/** Makes evictions invisible. It keeps the parts of an entity that its row lacks, until the entity is loaded or the claim ends. */
export class EvictionCache {
  /** The side rows, by key. A claim starts with all that the shard has. */
  readonly sideRows: Map<string, Uint8Array> = new Map()
  /** The deduplication records that are not saved, by key. */
  readonly #requests = new Map<string, Deduplication>()
  /** The encoded fields of states that are not saved, by key, the oldest first. */
  readonly #defaults = new Map<string, Uint8Array>()
  #defaultsBytes = 0

  /** Whether it has entries that must be dropped later. */
  get needsTidying(): boolean {
    return this.#requests.size + this.sideRows.size > 0
  }

  /** Called when an entity is evicted. */
  keep({ key, requests, side }: EntityRow, defaults: Uint8Array | null): void {
    assert(!this.#requests.has(key) && !this.sideRows.has(key), 'a load takes the cached parts of its entity')
    if (requests?.hasUnsaved === true) this.#requests.set(key, requests)
    if (side !== null) this.sideRows.set(key, side)
    if (defaults === null) return
    this.takeDefaults(key)
    this.#defaults.set(key, defaults)
    this.#defaultsBytes += ENTRY_BYTES + key.length + defaults.length
    if (this.#defaultsBytes <= MAX_DEFAULTS_BYTES) return
    for (const oldest of this.#defaults.keys()) {
      this.takeDefaults(oldest)
      if (this.#defaultsBytes <= LOW_WATER * MAX_DEFAULTS_BYTES) return
    }
  }

  takeSideRow(key: string): Uint8Array | null {
    return take(this.sideRows, key)
  }

  takeRequests(key: string): Deduplication | null {
    return take(this.#requests, key)
  }

  takeDefaults(key: string): Uint8Array | null {
    const defaults = take(this.#defaults, key)
    if (defaults !== null) this.#defaultsBytes -= ENTRY_BYTES + key.length + defaults.length
    return defaults
  }

  /** Drops unneeded records. */
  prune(wallMs: number, settledOf: (client: string) => number): void {
    for (const [key, requests] of this.#requests) {
      requests.prune(wallMs, settledOf)
      if (!requests.hasUnsaved) this.#requests.delete(key)
    }
  }
}

function take<T>(entries: Map<string, T>, key: string): T | null {
  const entry = entries.get(key)
  if (entry === undefined) return null
  entries.delete(key)
  return entry
}
