import { DataCodec } from '@troupe/core'
import type { Change, StoredRow } from '../../rows/operations.ts'
import { loadedFailure, type Outcome, type StoredFailure, storedFailure } from '../format/outcome.ts'
import { idRow } from '../format/row-keys.ts'

/** How long after its turn the outcome of a request with an id is kept. */
const ID_KEPT_MS = 24 * 60 * 60_000
/** A larger answer is not kept. */
export const MAX_ID_ANSWER_BYTES: number = 256 * 1024

/** The outcome is null if it was not kept, or is not known yet. */
type Entry = readonly [id: string, name: string, keptUntilMs: number, outcome: Uint8Array | StoredFailure | null]

const codec = /* @__PURE__ */ new DataCodec()

/** The row of a request id. It is separate from the state, so that ids do not enlarge the entity's writes. */
export class RequestId {
  readonly id: string
  readonly row: string
  /** Null until the row is loaded. It has entries of other ids only if their hashes collide. */
  #entries: readonly Entry[] | null = null

  constructor(key: string, id: string) {
    this.id = id
    this.row = idRow(key, id)
  }

  get isLoaded(): boolean {
    return this.#entries !== null
  }

  /** @returns the first request with this id; null if there was none */
  loaded(row: StoredRow | null, wallMs: number): { readonly name: string; readonly outcome: Outcome | null } | null {
    const entries = row === null ? [] : (codec.decode(row.value) as readonly Entry[])
    this.#entries = entries.filter(([, , keptUntilMs]) => keptUntilMs > wallMs)
    const entry = this.#entries.find(([id]) => id === this.id)
    if (entry === undefined) return null
    const [, name, , outcome] = entry
    return { name, outcome: outcome === null || outcome instanceof Uint8Array ? outcome : loadedFailure(outcome) }
  }

  /** The change that saves the outcome of the request. */
  change(name: string, outcome: Outcome | null, wallMs: number): Change {
    const expiresAtMs = Math.ceil(wallMs) + ID_KEPT_MS
    const stored = outcome === null || outcome instanceof Uint8Array ? outcome : storedFailure(outcome)
    const entries = [...this.#entries!.filter(([id]) => id !== this.id), [this.id, name, expiresAtMs, stored]]
    return { key: this.row, value: codec.encode(entries).slice(), expiresAtMs }
  }
}
