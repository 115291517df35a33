import { DataCodec, isRetryable } from '@troupe/core/internal'
import { assert } from '../../rows/errors.ts'
import type { Change, StoredRow } from '../../rows/operations.ts'
import { plainId } from './callers.ts'
import {
  bytesOfOutcome,
  type Failure,
  loadedFailure,
  type Outcome,
  type StoredFailure,
  storedFailure,
} from './outcome.ts'
import { REMEMBERED_MS } from './region-protocol.ts'
import { idRow } from './row-keys.ts'

/** How long after its turn the outcome of a request with an id is kept. */
const ID_KEPT_MS = 24 * 60 * 60_000
/** A larger answer is not kept. */
export const MAX_ID_ANSWER_BYTES: number = 256 * 1024

/** The typed HTTP client gives each call an id with this prefix, which only the attempts of that call share. */
export const AUTOMATIC_PREFIX = 'troupe-auto-'
/** The codes of replied errors that HTTP clients get with `Retry-After`, besides all retryable errors. */
const TRANSIENT_CODES: ReadonlySet<unknown> = new Set(['RATE_LIMITED', 'TOO_MANY_STREAMS', 'UNAVAILABLE'])

/** Only HTTP requests have a fingerprint, and the records of 0.1.0 have none. */
export function areDifferent(first: string | undefined, second: string | undefined): boolean {
  return first !== undefined && second !== undefined && first !== second
}

/** The first request with an id. */
interface Entry {
  readonly id: string
  readonly name: string
  readonly keptUntilMs: number
  /** Null if it was not kept, or is not known yet. */
  readonly outcome: Outcome | null
  readonly fingerprint: string | undefined
}

type PackedEntry = readonly [
  id: string,
  name: string,
  keptUntilMs: number,
  outcome: Uint8Array | StoredFailure | null,
  fingerprint?: string,
]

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
  /** A digest of the request, if it came over HTTP. */
  readonly fingerprint: string | undefined
  /** Whether the id has the {@link AUTOMATIC_PREFIX}. */
  readonly isAutomatic: boolean
  /** Whether a request with this key has changed something, or has its outcome stored. It then never runs again. */
  isSpent = false
  /** Null until the row is loaded. It has entries of other ids only if their hashes collide. */
  #entries: readonly Entry[] | null = null

  constructor(key: string, id: string, fingerprint?: string, isAutomatic = false) {
    this.id = id
    this.fingerprint = fingerprint
    this.isAutomatic = isAutomatic
    this.row = idRow(key, id)
  }

  /** Whether a client has chosen the id, and so may use it again after a refusal that tells it to retry. */
  get isKey(): boolean {
    return this.fingerprint !== undefined && !this.isAutomatic
  }

  get isLoaded(): boolean {
    return this.#entries !== null
  }

  /** @returns the first request with this id; null if there was none */
  loaded(row: StoredRow | null, wallMs: number): Pick<Entry, 'name' | 'outcome' | 'fingerprint'> | null {
    const packed = row === null ? [] : (codec.decode(row.value) as readonly PackedEntry[])
    this.#entries = packed.map(unpackEntry).filter(({ keptUntilMs }) => keptUntilMs > wallMs)
    const first = this.#entries.find(({ id }) => id === this.id) ?? null
    this.isSpent = this.isKey && first !== null
    return first
  }

  /** The change that saves the outcome of the request. */
  change(name: string, outcome: Outcome | null, wallMs: number): Change {
    assert(this.#entries !== null, 'a request with an id has its turn after the row of the id is loaded')
    const keptUntilMs = Math.ceil(wallMs) + (this.isAutomatic ? REMEMBERED_MS : ID_KEPT_MS)
    const others = this.#entries.filter(({ id }) => id !== this.id)
    const { id, fingerprint } = this
    const staysFree = this.isKey && !this.isSpent && invitesRetry(outcome)
    const entries = staysFree ? others : [...others, { id, name, keptUntilMs, outcome, fingerprint }]
    const expiresAtMs = Math.max(keptUntilMs, ...others.map((other) => other.keptUntilMs))
    return { key: this.row, value: codec.encode(entries.map(packEntry)).slice(), expiresAtMs }
  }
}

/**
 * The change that erases the replies to automatic ids in a row, up to a time. Their requests still count as handled.
 *
 * @returns null if no such reply has data. One byte is a value such as `undefined` or `true`
 */
export function withoutAutomaticReplies(row: string, value: Uint8Array, wallMs: number): Change | null {
  const entries = (codec.decode(value) as readonly PackedEntry[]).map(unpackEntry)
  const isErased = ({ id, outcome, keptUntilMs }: Entry): boolean =>
    plainId(id).startsWith(AUTOMATIC_PREFIX) &&
    keptUntilMs <= Math.ceil(wallMs) + REMEMBERED_MS &&
    outcome !== null &&
    bytesOfOutcome(outcome) > 1
  if (!entries.some(isErased)) return null
  const packed = entries.map((entry) => packEntry(isErased(entry) ? { ...entry, outcome: null } : entry))
  const expiresAtMs = Math.max(...entries.map(({ keptUntilMs }) => keptUntilMs))
  return { key: row, value: codec.encode(packed).slice(), expiresAtMs }
}

/** Whether an HTTP client would be told to retry. */
export function invitesRetry(outcome: Outcome | null): outcome is Failure {
  if (outcome === null || outcome instanceof Uint8Array) return false
  const [kind, _reason, _message, _name, code] = storedFailure(outcome)
  return kind === 'not-sent' || (kind === 'failed' && (isRetryable(outcome.cause) || TRANSIENT_CODES.has(code)))
}

function packEntry({ id, name, keptUntilMs, outcome, fingerprint }: Entry): PackedEntry {
  const stored = outcome === null || outcome instanceof Uint8Array ? outcome : storedFailure(outcome)
  return fingerprint === undefined ? [id, name, keptUntilMs, stored] : [id, name, keptUntilMs, stored, fingerprint]
}

function unpackEntry([id, name, keptUntilMs, stored, fingerprint]: PackedEntry): Entry {
  const outcome = stored === null || stored instanceof Uint8Array ? stored : loadedFailure(stored)
  return { id, name, keptUntilMs, outcome, fingerprint }
}
