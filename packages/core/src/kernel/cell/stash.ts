import { NoMessageError, StashFullError } from '../../host/errors.ts'
import type { Clock } from '../../host/runtime.ts'
import { DEFAULT_ACTOR_OPTIONS } from '../actor/actor.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import { decoded } from '../actor/undecoded.ts'
import { type Caller, callerOf, tellBy } from '../ask/caller.ts'
import { type Envelope, nameOf, type Origin } from '../ask/origin.ts'
import { endedEarly } from '../ask/pending-ask.ts'
import { Fifo } from '../mailbox/fifo.ts'
import type { Message } from './answering.ts'
import { markHandledBy } from './built-in.ts'
import type { Cell } from './cell.ts'

/** @throws {StashFullError} */
export function checkRoomInStash(cell: Cell): void {
  const { stashCapacity } = cell.actor.options ?? DEFAULT_ACTOR_OPTIONS
  if (cell.waiting?.stash?.hasRoom(stashCapacity, cell.host.runtime.clock) === false)
    throw new StashFullError(cell.path, stashCapacity)
}

/** Stashes a message together with its origin. @throws {NoMessageError} if it is stashed already */
export function stash(cell: Cell, message: Message, scope: { readonly live: boolean }): void {
  if (message.envelope === null) throw new NoMessageError(cell.path, 'stash')
  markHandledBy(cell, message.origin)
  const stashed = stashedEnvelope(message.envelope, message.origin, scope)
  message.envelope = null
  message.origin = null
  const { ownWaiting } = cell
  ownWaiting.stash ??= new Stash()
  ownWaiting.stash.messages.push(cell.host.tracing?.queued(stashed, cell) ?? stashed, decoded(message.payload))
}

/** The current message was stashed, and must not be stashed twice. */
export function forgetCurrent(cell: Cell): void {
  const place = cell.pendingOwn ?? cell.dispatcher
  place.envelope = null
  place.payload = undefined
}

/** Returns all stashed messages to the front of the mailbox, in order. */
export function unstash(cell: Cell): void {
  emptyStash(cell)
  cell.schedule()
}

/** Returns messages that the actor has received, but not handled, to the front of the mailbox. */
export function requeue(cell: Cell, messages: readonly (readonly [envelope: Envelope, payload: unknown])[]): void {
  if (messages.length === 0) return
  const { ownWaiting } = cell
  ownWaiting.stash ??= new Stash()
  for (const [envelope, payload] of messages) ownWaiting.stash.messages.push(envelope, payload)
  unstash(cell)
}

/** Like `unstash`, but does not schedule the actor. */
export function emptyStash(cell: Cell): void {
  const { waiting } = cell
  if (waiting === null || waiting.stash === null) return
  cell.useQueues()
  const { unstashed } = waiting
  const { messages } = waiting.stash
  while (unstashed?.take()) messages.push(unstashed.head, unstashed.payload)
  waiting.unstashed = messages
  waiting.stash = null
  // Messages that are still in the ring are handled after these.
  waiting.deferred ??= new Fifo()
  waiting.unsorted = true
}

/** The messages that an actor has stashed. */
export class Stash {
  readonly messages: Fifo = new Fifo()
  /** No ask in a full stash times out before that, in ms of the clock. */
  #nextDueMs = 0
  /** The value of `endedEarly` at the last search. */
  #endedEarly = 0

  /** Whether another message fits. Asks that have timed out or were aborted do not count. */
  hasRoom(capacity: number, clock: Clock): boolean {
    if (this.messages.size < capacity) return true
    const nowMs = clock.now()
    if (nowMs < this.#nextDueMs && endedEarly === this.#endedEarly) return false
    this.#endedEarly = endedEarly
    const nextDueMs = nowMs + this.#dropOver()
    const hasRoom = this.messages.size < capacity
    // The next messages may be due earlier.
    this.#nextDueMs = hasRoom ? 0 : nextDueMs
    return hasRoom
  }

  /** Whether a caller waits for one of the messages. */
  isAwaited(): boolean {
    return this.#dropOver() < Number.POSITIVE_INFINITY
  }

  /** Removes the asks that are over. The others keep their order. @returns ms until the first of them times out */
  #dropOver(): number {
    const { messages } = this
    let nextMs = Number.POSITIVE_INFINITY
    for (let left = messages.size; left > 0; left--) {
      messages.take()
      const envelope = messages.head as Envelope
      const leftMs = typeof envelope === 'string' ? null : envelope.remainingMs()
      if (leftMs === 0) (envelope as Origin).abandoned('timeout')
      else {
        messages.push(envelope, messages.payload)
        if (leftMs !== null && leftMs < nextMs) nextMs = leftMs
      }
    }
    messages.forget()
    return nextMs
  }
}

/**
 * The envelope of a stashed message. An ask keeps its origin; a tick, notification or piped result is bound to its incarnation.
 *
 * @param scope the incarnation that stashes it
 */
function stashedEnvelope(envelope: Envelope, origin: Origin | null, scope: { readonly live: boolean }): Envelope {
  // Its answer has been given or taken over: from here on it is a plain tell.
  if (origin === null) return tellBy(callerOf(envelope), nameOf(envelope)) ?? nameOf(envelope)
  if (origin instanceof StashedOwn) return origin
  return origin.own ? new StashedOwn(origin, scope) : origin
}

/**
 * A tick, a notice or a piped result in the stash. The stash outlives its incarnation, such a message does not; and it is not
 * handled if it is cancelled meanwhile.
 */
class StashedOwn implements Origin {
  message: string
  readonly #origin: Origin
  readonly #scope: { readonly live: boolean }

  constructor(origin: Origin, scope: { readonly live: boolean }) {
    this.message = origin.message
    this.#origin = origin
    this.#scope = scope
  }

  get own(): boolean {
    return true
  }

  get caller(): Caller | null {
    return callerOf(this.#origin)
  }

  begin(): boolean {
    return this.#scope.live && this.#origin.begin()
  }

  settle(value: unknown): void {
    this.#origin.settle(value)
  }

  fail(error: Error, reason: 'handler' | 'refused'): void {
    this.#origin.fail(error, reason)
  }

  abandoned(): void {}

  undelivered(reason: DeadLetterReason): boolean {
    return this.#origin.undelivered(reason)
  }

  remainingMs(): null {
    return null
  }
}
