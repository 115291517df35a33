import { isRetryable } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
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
import { digestOf } from './values.ts'

const ID_KEPT_MS = 24 * 60 * 60_000
/** A larger answer is not kept. */
export const MAX_ID_ANSWER_BYTES: number = 256 * 1024

/** The typed HTTP client gives each call an id with this prefix, which only the attempts of that call share. */
export const AUTOMATIC_PREFIX = 'troupe-auto-'
/** The automatic ids of a handler's asks. Those of a durable message, an alarm or a request with an id are kept like a user's. */
const DERIVED_PREFIX = `${AUTOMATIC_PREFIX}turn/`
const LASTING_PREFIX = `${DERIVED_PREFIX}lasting/`
/** The codes of replied errors that HTTP clients get with `Retry-After`, besides all retryable errors. */
const TRANSIENT_CODES: ReadonlySet<unknown> = new Set(['RATE_LIMITED', 'TOO_MANY_STREAMS', 'UNAVAILABLE'])

/** Compares two fingerprints or digests. Not every request has one. */
export function areDifferent<T>(first: T | undefined, second: T | undefined): boolean {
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
  /** Undefined in the records of 0.5.0. */
  readonly digest: number | undefined
}

type PackedEntry = readonly [
  id: string,
  name: string,
  keptUntilMs: number,
  outcome: Uint8Array | StoredFailure | null,
  fingerprint?: string | undefined,
  digest?: number | undefined,
]

const codec = /* @__PURE__ */ new DataCodec()

const encoder = /* @__PURE__ */ new TextEncoder()

/** See `HandlerRun`. @param number counts the asks with the same source */
export function derivedId(source: string, number: number, isLasting: boolean): string {
  return `${isLasting ? LASTING_PREFIX : DERIVED_PREFIX}${digestOf(encoder.encode(source))}/${number}`
}

export function isDerived(id: string): boolean {
  return id.startsWith(DERIVED_PREFIX)
}

/** How long after its turn the outcome of a request is kept. */
function keptMsOf(id: string): number {
  return id.startsWith(AUTOMATIC_PREFIX) && !id.startsWith(LASTING_PREFIX) ? REMEMBERED_MS : ID_KEPT_MS
}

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
  /** A hash of the payload; undefined unless the handlers are the user's. */
  readonly digest: number | undefined
  /** Whether the id has the {@link AUTOMATIC_PREFIX}. */
  readonly isAutomatic: boolean
  /** Whether another entity's handler has derived it. The outcome is then stored only if the request has changed something. */
  readonly isDerived: boolean
  readonly keptMs: number
  /** Whether a request with this key has changed something, or has its outcome stored. It then never runs again. */
  isSpent = false
  /** Whether a write has its row. */
  isStored = false
  /** Null until the row is loaded. It has entries of other ids only if their hashes collide. */
  #entries: readonly Entry[] | null = null

  constructor(key: string, id: string, fingerprint?: string, digest?: number) {
    const given = plainId(id)
    this.id = id
    this.fingerprint = fingerprint
    this.digest = digest
    this.isAutomatic = given.startsWith(AUTOMATIC_PREFIX)
    this.isDerived = isDerived(id)
    this.keptMs = keptMsOf(given)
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
  loaded(row: StoredRow | null, wallMs: number): Omit<Entry, 'id' | 'keptUntilMs'> | null {
    const packed = row === null ? [] : (codec.decode(row.value) as readonly PackedEntry[])
    this.#entries = packed.map(unpackEntry).filter(({ keptUntilMs }) => keptUntilMs > wallMs)
    const first = this.#entries.find(({ id }) => id === this.id) ?? null
    this.isSpent = this.isKey && first !== null
    return first
  }

  /** The change that saves the outcome of the request. */
  change(name: string, outcome: Outcome | null, wallMs: number): Change {
    assert(this.#entries !== null, 'a request with an id has its turn after the row of the id is loaded')
    this.isStored = true
    const keptUntilMs = Math.ceil(wallMs) + this.keptMs
    const others = this.#entries.filter(({ id }) => id !== this.id)
    const { id, fingerprint, digest } = this
    const staysFree = this.isKey && !this.isSpent && invitesRetry(outcome)
    const entries = staysFree ? others : [...others, { id, name, keptUntilMs, outcome, fingerprint, digest }]
    const expiresAtMs = Math.max(keptUntilMs, ...others.map((other) => other.keptUntilMs))
    return { key: this.row, value: codec.encode(entries.map(packEntry)).slice(), expiresAtMs }
  }

  /** The change that keeps the stored outcome for as long as a new one. */
  renewal(wallMs: number): Change {
    const keptUntilMs = Math.ceil(wallMs) + this.keptMs
    return changeOf(
      this.row,
      this.#entries!.map((entry) => (entry.id === this.id ? { ...entry, keptUntilMs } : entry)),
    )
  }
}

/**
 * The change that erases the replies to automatic ids in a row, up to a time. Their requests still count as handled. A durable message
 * could not end without the replies to its asks, so those stay.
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
  return changeOf(
    row,
    entries.map((entry) => (isErased(entry) ? { ...entry, outcome: null } : entry)),
  )
}

function changeOf(row: string, entries: readonly Entry[]): Change {
  const expiresAtMs = Math.max(...entries.map(({ keptUntilMs }) => keptUntilMs))
  return { key: row, value: codec.encode(entries.map(packEntry)).slice(), expiresAtMs }
}

/** Whether an HTTP client would be told to retry. */
export function invitesRetry(outcome: Outcome | null): outcome is Failure {
  if (outcome === null || outcome instanceof Uint8Array) return false
  const [kind, _reason, _message, _name, code] = storedFailure(outcome)
  return kind === 'not-sent' || (kind === 'failed' && (isRetryable(outcome.cause) || TRANSIENT_CODES.has(code)))
}

function packEntry({ id, name, keptUntilMs, outcome, fingerprint, digest }: Entry): PackedEntry {
  const stored = outcome === null || outcome instanceof Uint8Array ? outcome : storedFailure(outcome)
  return [id, name, keptUntilMs, stored, fingerprint, digest]
}

function unpackEntry([id, name, keptUntilMs, stored, fingerprint, digest]: PackedEntry): Entry {
  const outcome = stored === null || stored instanceof Uint8Array ? stored : loadedFailure(stored)
  return { id, name, keptUntilMs, outcome, fingerprint, digest }
}
