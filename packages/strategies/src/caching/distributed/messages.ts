import { AskError, type Ref } from '@troupe/core'
import type { CacheWrite } from '../cache-protocol.ts'
import type { ValueOptions } from '../cached.ts'
import type { CacheId } from '../ids.ts'

/** The largest ratio between the speeds of two clocks. */
export const DRIFT = 1.01
/** The longest delay before an unreachable owner is told again what it has missed, in ms. */
export const RETRY_MS = 500
/** The delay before a reader repeats a refused request, in ms. */
export const POLL_MS = 25

export interface Pingable {
  $ping: () => void
}

/** The messages that a cache sends to readers that hold its values. */
export interface Borrowing extends Pingable {
  /** Loads values for a cache that has no loader, and for all readers that wait there. */
  $load: (keys: readonly string[]) => ReadonlyMap<string, LentValue>
  /** The same for a cache with a version. */
  $loadVersion: (request: {
    readonly keys: readonly string[]
    readonly version: string
  }) => ReadonlyMap<string, LentValue>
  /** Returns when the reader no longer holds the value of the key, or any value if `key` is null. */
  $drop: (key: string | null) => void
  /** Passes on the claim of an owner that cannot reach another one. */
  $relay: (request: { readonly to: Ref<Lender>; readonly claim: Claim }) => Grant
}

/** A value from the loader of a reader. */
export interface LentValue extends ValueOptions {
  readonly value: unknown
}

/** Permission to hold values for a time. Leases with a different `epoch` or `id` are unrelated. */
export interface Lease {
  /** The run of the cache that grants the lease. */
  readonly epoch: number
  readonly id: number
  /** Length of the lease in ms, from the time of the request. With 0, no value may be held. */
  readonly ms: number
}

/** The messages of a cache as an owner. */
export interface Lender extends Pingable {
  $fetch: (question: Question) => FetchReply
  $lease: (borrower: Ref<Borrowing>) => Lease
  $set: (request: SetRequest) => SetReply
  $invalidate: (request: InvalidationRequest) => Stamped
  $doubt: (doubt: Doubt) => void
  /** Whether the owner with this id is known not to run any more. */
  $hasStopped: (ownerId: string) => boolean
  $claim: (claim: Claim) => Grant
}

/** A request for values. One without keys is a greeting. */
export interface Question {
  readonly keys: readonly string[]
  /** The keys that must be loaded again, even if they are in the store. */
  readonly fresh: readonly string[]
  readonly by: Ref<Borrowing>
  /** Whether the reader can load missing values. */
  readonly loads: boolean
  /** How long to wait for values that are being loaded, in ms. */
  readonly patienceMs: number
  /** Whether no other cache takes changes while this one is away. Otherwise its entries from before its start are invalid. */
  readonly isAlone?: boolean
  /** Whether the reader asks in place of an unreachable owner. */
  readonly isFailover: boolean
  readonly roster?: Roster | undefined
  /** The invalidations that the reader could not deliver in time. */
  readonly missed?: Invalidation | undefined
  /** Whether the last answer was null. */
  readonly isRepeated: boolean
  /** The same for a request and its repetitions. A greeting has none. */
  readonly requestId?: number
  /** Whether no get has joined the request since its previous poll was sent, and none can. It may then stay with that poll's load. */
  readonly isClosed?: boolean
  /** The version of the reader's values. It asks an owner of another version for none. */
  readonly version?: string
}

/** Null says that a value is being loaded: ask again without `fresh`. So does `changed`, if a key has changed meanwhile. */
export type FetchReply = Fetched | Kept | 'refused' | 'changed' | null

/** Says that the previous owner of these keys still serves them, because the source refuses their writes. */
export interface Kept {
  readonly keptBy: NamedOwner
  readonly keys: readonly string[]
}

export interface Stamped {
  /** The time at which the request arrived, by the clock of `storedAtMs`. */
  readonly askedAtMs: number
}

/** The values, in the order of the keys. */
export interface Fetched extends Stamped {
  readonly found: readonly FetchedValue[]
  readonly lease: Lease
  readonly owner: OwnerFacts
}

export interface FetchedValue {
  readonly value: unknown
  /** The value is at least as new as this time. */
  readonly storedAtMs: number
  /** How long the value is fresh, in ms. With 0 or less it must not be held. */
  readonly ttlMs: number
  readonly tags?: readonly CacheId[] | null
}

/** The clock and settings that an owner reports. */
export interface OwnerFacts {
  /** Its monotonic clock. */
  readonly nowMs: number
  /** When it acknowledges a write; null if it saves none. */
  readonly writes: 'saved' | 'taken' | null
  /** Whether it or one of its readers loads values. */
  readonly loads: boolean
  readonly loadTimeoutMs: number
  /** The version of its values. */
  readonly version?: string
}

export interface NamedOwner {
  readonly name: string
  readonly ref: Ref<Lender>
}

/** Tells an owner its name, and the other present and former owners. */
export interface Roster {
  readonly name: string
  readonly peers: readonly NamedOwner[]
  /** The names for which the reader has no ref. */
  readonly unknown: readonly string[]
}

/** The values that a `delete`, `invalidate` or `clear` names. */
export interface Invalidation {
  readonly keys?: readonly string[]
  readonly tags?: readonly string[]
  readonly all?: boolean
}

export interface InvalidationRequest {
  readonly invalidation: Invalidation
  /** The ids of the owners that the reader tells itself. */
  readonly reached: readonly string[]
  /** The names for which the reader has no ref. */
  readonly unknown: readonly string[]
  /** The owner has the invalidation already, and only passes it on. */
  readonly isApplied: boolean
}

export interface SetRequest {
  readonly write: CacheWrite<unknown>
  /** The run of the owner, and the time on its clock until which it may take the write. */
  readonly epoch: number
  readonly untilMs: number
  /** The names of the owners that the reader would have preferred, and that may still be running. */
  readonly passed: readonly string[]
  /** The names for which the reader has no ref. */
  readonly unknown: readonly string[]
  /** Whether the reader's previous write of the key may be unsaved at another owner. */
  readonly isInDoubt: boolean
  /** Whether another listed name ranks first for the key. */
  readonly isStandIn: boolean
  /** The version of the value. */
  readonly version?: string
}

/** Only a stamp says that the write was taken. `refused` says that another owner has not handed the key over yet. */
export type SetReply = Stamped | Kept | 'late' | 'refused'

/** Says that another owner may still save a write of the key, or that it has answered after all. */
export interface Doubt {
  readonly key: string
  readonly ownerId: string
  readonly isOver: boolean
}

/** One owner asks another for slots, and tells it the invalidations that it has missed. */
export interface Claim {
  readonly from: NamedOwner
  readonly to: string
  readonly slots: readonly number[]
  readonly missed: Invalidation
  /** Whether the sender has had no answer yet. */
  readonly isFirst: boolean
  /** An owner of 0.5.0 tests it. */
  readonly allowsKept: true
}

export interface Grant extends NamedOwner {
  /** The claimed slots in which the owner has no entries, loans or unsaved writes any more. */
  readonly slots: readonly number[]
  /** Those of them that it has ever used. A first claim gets all used slots. */
  readonly used: readonly number[]
  /** The keys that do not move with their slots, because the source refuses their writes. */
  readonly kept?: readonly string[]
  readonly writesBehind: boolean
  /** The owners that have ended. One that is not known to have stopped was marked as down. */
  readonly ended: readonly (readonly [name: string, hasStopped: boolean])[]
  readonly peers: readonly NamedOwner[]
}

/** The field `version` of a message, which is omitted without one. */
export function versionField(version: string | undefined): { readonly version?: string } {
  return version === undefined ? {} : { version }
}

/** Whether an ask has failed because its target did not answer, and not because of the message. */
export function isUnanswered(error: unknown): error is AskError {
  if (!(error instanceof AskError) || error.outcome === 'failed') return false
  return error.reason !== 'unhandled' && error.reason !== 'not-serializable'
}

const ENDINGS: ReadonlySet<string> = new Set(['not-found', 'stale-ref', 'stopped', 'node-down'])

/** Whether an ask has failed because its target will never answer again. */
export function hasEnded(error: unknown): boolean {
  return error instanceof AskError && error.outcome === 'not-sent' && ENDINGS.has(error.reason)
}
