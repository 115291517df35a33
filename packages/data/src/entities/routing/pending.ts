import { type Caller, ReplyError } from '@troupe/core'
import { type PendingAsk, RenewedMap, textsOf } from '@troupe/core/internal/kernel'
import { assert } from '../../rows/errors.ts'
import { type Claim, MOVED, type Mode } from '../format/region-protocol.ts'

/** The outbox that waits for a durable message. */
export interface DeliveryListener {
  /** False once the message must no longer be sent. */
  isWanted(): boolean
  /** @param isDone false if the router has given up, after `REPEATED_MS` */
  ended(isDone: boolean): void
}

/** A message to an entity. It has an `ask`, a `listener`, or neither if it is a tell. */
export interface Outgoing {
  readonly key: string
  readonly name: string
  readonly payload: unknown
  readonly trace: Uint8Array | undefined
  readonly mode: Mode
  readonly caller: Caller | null
  readonly ask: PendingAsk | null
  readonly listener: DeliveryListener | null
  /** Called before the answer if the ask has only read. */
  readonly onRead?: (() => void) | undefined
}

/** The optional parts of an ask. */
export interface Carried extends Pick<Outgoing, 'onRead'> {
  readonly id?: string | undefined
  readonly fingerprint?: string | undefined
}

/** The transfer of a large payload ahead of its request. */
export interface Stage {
  readonly claim: Claim
  isSending: boolean
  /** The length of the encoded payload, once the region has all of it. Otherwise the request carries the payload. */
  length: number | null
}

/** A message that is not answered yet. */
export class Pending {
  readonly message: Outgoing
  readonly position: string
  readonly number: number
  /** The shard of its position; null before the first shards exist. */
  shard: number | null = null
  /** Null unless its payload is large. */
  stage: Stage | null = null
  /** For a durable message: the wall time at which its outbox has passed it on. */
  sinceMs = 0
  /** The number of times that it was sent. */
  attempts = 0
  /** The entity's outcome; null until there is one. */
  outcome: 'answered' | 'failed' | 'not-sent' | 'unknown' | null = null
  /** The answer to the previous attempt, if it arrived too late. */
  late: { readonly value: unknown } | null = null
  /** Its neighbours among the pending asks and tells to the same key. Only `PendingRequests` sets them. */
  older: Pending | null = null
  newer: Pending | null = null

  constructor(message: Outgoing, position: string, number: number) {
    this.message = message
    this.position = position
    this.number = number
  }
}

/**
 * The pending requests of a router, in the order of their numbers. An entity keeps the outcome of a request until a later request
 * shows that it is no longer pending. So the oldest request is known for each key, and a slow one makes no other entity keep more.
 */
export class PendingRequests {
  readonly #all = new RenewedMap<number, Pending>()
  /** No pending request has a lower number. */
  #oldest = 0
  /** Durable messages are left out, because the receiver's inbox deduplicates them. */
  readonly #byKey = new RenewedMap<string, { oldest: Pending; newest: Pending }>()

  add(pending: Pending): void {
    const { key, listener } = pending.message
    this.#all.set(pending.number, pending)
    if (listener !== null) return
    const ends = this.#byKey.get(key)
    if (ends === undefined) {
      this.#byKey.set(key, { oldest: pending, newest: pending })
      return
    }
    pending.older = ends.newest
    ends.newest.newer = pending
    ends.newest = pending
  }

  /** @returns false if the request had already ended */
  delete(pending: Pending): boolean {
    if (!this.#all.delete(pending.number)) return false
    const { message, older, newer } = pending
    if (older !== null) older.newer = newer
    if (newer !== null) newer.older = older
    if (older === null && newer !== null) this.#byKey.get(message.key)!.oldest = newer
    if (older !== null && newer === null) this.#byKey.get(message.key)!.newest = older
    if (older === null && newer === null && message.listener === null) this.#byKey.delete(message.key)
    pending.older = null
    pending.newer = null
    return true
  }

  get size(): number {
    return this.#all.size
  }

  has(number: number): boolean {
    return this.#all.has(number)
  }

  values(): Iterable<Pending> {
    return this.#all.values()
  }

  /** The lowest number. */
  get oldest(): number {
    assert(this.size > 0, 'the oldest request is read while one is pending')
    while (!this.#all.has(this.#oldest)) this.#oldest++
    return this.#oldest
  }

  /** The lowest number among a request and the asks and tells to its key. */
  oldestBeside({ message, older, number }: Pending): number {
    return older === null ? number : this.#byKey.get(message.key)!.oldest.number
  }
}

/** The parts of an `AskError` that describe the fate of a request. */
export interface AttemptFailure {
  readonly outcome: string
  readonly reason: string
  readonly cause?: Error | undefined
}

/** Whether a failure is permanent, or is the entity's own outcome, which always has a cause. Any other failure happened in transit. */
export function isFinal({ reason, cause }: AttemptFailure): boolean {
  if (cause === undefined) return reason === 'not-serializable'
  const name = cause instanceof ReplyError ? cause.causeName : textsOf(cause).name
  return reason === 'refused' ? name !== MOVED : name !== 'SystemStoppedError'
}
