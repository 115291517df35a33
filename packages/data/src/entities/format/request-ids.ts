import { DataCodec } from '@troupe/core'
import { assert } from '../../rows/errors.ts'
import type { Change, StoredRow } from '../../rows/operations.ts'
import { loadedFailure, type Outcome, type StoredFailure, storedFailure } from './outcome.ts'
import { idRow } from './row-keys.ts'

/** How long after its turn the outcome of a request with an id is kept. */
const ID_KEPT_MS = 24 * 60 * 60_000
/** A larger answer is not kept. */
export const MAX_ID_ANSWER_BYTES: number = 256 * 1024

/** The first request with an id. */
interface Entry {
  readonly id: string
  readonly name: string
  readonly keptUntilMs: number
  /** Null if it was not kept, or is not known yet. */
  readonly outcome: Outcome | null
}

type PackedEntry = readonly [id: string, name: string, keptUntilMs: number, outcome: Uint8Array | StoredFailure | null]

const codec = /* @__PURE__ */ new DataCodec()

/** A call from the outbox of an engine travels as an ask with an id, so that nodes without an outbox handle it once too. */
export interface CallId {
  readonly token: string
  readonly createdMs: number
}

const CALL_PREFIX = '\0call/'

export function encodeCallId({ token, createdMs }: CallId): string {
  return `${CALL_PREFIX}${createdMs}/${token}`
}

/** @returns null for any other id */
export function decodeCallId(id: string): CallId | null {
  if (!id.startsWith(CALL_PREFIX)) return null
  const [createdMs, token = ''] = id.slice(CALL_PREFIX.length).split('/')
  return { token, createdMs: Number(createdMs) }
}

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
  loaded(row: StoredRow | null, wallMs: number): Pick<Entry, 'name' | 'outcome'> | null {
    const packed = row === null ? [] : (codec.decode(row.value) as readonly PackedEntry[])
    this.#entries = packed.map(unpackEntry).filter(({ keptUntilMs }) => keptUntilMs > wallMs)
    return this.#entries.find(({ id }) => id === this.id) ?? null
  }

  /** The change that saves the outcome of the request. */
  change(name: string, outcome: Outcome | null, wallMs: number): Change {
    assert(this.#entries !== null, 'a request with an id has its turn after the row of the id is loaded')
    const keptUntilMs = Math.ceil(wallMs) + ID_KEPT_MS
    const others = this.#entries.filter(({ id }) => id !== this.id)
    const entries = [...others, { id: this.id, name, keptUntilMs, outcome }]
    return { key: this.row, value: codec.encode(entries.map(packEntry)).slice(), expiresAtMs: keptUntilMs }
  }
}

function packEntry({ id, name, keptUntilMs, outcome }: Entry): PackedEntry {
  return [id, name, keptUntilMs, outcome === null || outcome instanceof Uint8Array ? outcome : storedFailure(outcome)]
}

function unpackEntry([id, name, keptUntilMs, stored]: PackedEntry): Entry {
  const outcome = stored === null || stored instanceof Uint8Array ? stored : loadedFailure(stored)
  return { id, name, keptUntilMs, outcome }
}
