import type { Caller, Cancellable, Deferred } from '@troupe/core'
import type { RequestContext } from '@troupe/core/internal/kernel'
import type { Member } from '../targets/member.ts'
import type { Queued } from './priority-queue.ts'
import type { Arrival, QueuedRequest } from './queue-admission.ts'

/** One sending of a request, while its target has it. */
interface Sent {
  readonly abort: AbortController | null
}

/** One empty list for all requests: most are sent to one target, once. */
export const NOTHING: readonly never[] = []

/** The fields that are known when a request arrives. */
type Accepted = Pick<
  Request,
  'sequence' | 'name' | 'payload' | 'caller' | 'key' | 'priority' | 'reply' | 'dueMs' | 'idempotent' | 'context'
>

/** A request that a balancer has accepted, until it is answered. */
export class Request implements Queued<Member | null>, QueuedRequest {
  readonly sequence: number
  readonly name: string
  readonly payload: unknown
  readonly caller: Caller | null
  readonly key: string | undefined
  readonly priority: number
  /** Null for a tell. */
  readonly reply: Deferred<unknown> | null
  /** Deadline of the answer, in monotonic ms. */
  readonly dueMs: number
  /** Whether it may be handled twice. */
  readonly idempotent: boolean
  readonly context: RequestContext
  sizeBytes = 0
  /** It is a tell that has had to wait, and counts towards the budget of those. */
  isBudgeted = false
  /** The only target that may get it, because of its key; null if any target may. */
  owner: Member | null = null
  /** While it is queued: since when, in monotonic ms, and the timer that ends its wait. */
  waitsSinceMs = 0
  expiry: Cancellable | null = null
  arrival: Arrival | null = null
  onEnd: (() => void) | null = null
  /** While one target has it: the timer that sends it to a second one. */
  hedge: Cancellable | null = null
  /** Targets that it was sent to, or that are too slow for it. */
  tried: readonly Member[] = NOTHING
  /** Targets that have no handler for it. */
  unhandledBy: readonly Member[] = NOTHING
  copies: readonly Sent[] = NOTHING
  /** The error after which it may have been handled; null while it surely was not. The asker gets this one rather than later ones. */
  doubt: unknown = null
  /** Targets that have rejected it unseen, as they had more to do than the strategy assumed. */
  rejections = 0
  /** It was sent before, or is with two targets: `limits.retries` bounds these. */
  isRetry = false

  constructor(accepted: Accepted) {
    this.sequence = accepted.sequence
    this.name = accepted.name
    this.payload = accepted.payload
    this.caller = accepted.caller
    this.key = accepted.key
    this.priority = accepted.priority
    this.reply = accepted.reply
    this.dueMs = accepted.dueMs
    this.idempotent = accepted.idempotent
    this.context = accepted.context
  }
}
