import type { ActorSystem, DeadLetterReason } from '@troupe/core'
import { type AbandonReason, SystemStoppedError } from '@troupe/core/internal/kernel'
import { type Carrier, warnLimited } from '@troupe/core/internal/operations'
import { pathOf } from '../format/region-protocol.ts'
import type { AttemptFailure, Outgoing, Pending } from './pending.ts'

type Letter = Pick<Outgoing, 'key' | 'name' | 'payload'>

/** Reports the requests that a router has ended without an answer. An ask rejects, and a tell becomes a dead letter. */
export class FailureReports {
  readonly #system: ActorSystem
  readonly #carrier: Carrier
  readonly #type: string

  constructor(system: ActorSystem, carrier: Carrier, type: string) {
    this.#system = system
    this.#carrier = carrier
    this.#type = type
  }

  /** The router has no room for a tell. */
  overflowed(tell: Letter): void {
    this.#deadLetter(tell, 'outbound-full', '64 MiB of tells are already queued; use offer or ask for backpressure')
  }

  /** An ask or a tell has failed permanently. */
  failed(message: Outgoing, { outcome, reason, cause }: AttemptFailure): void {
    const { ask } = message
    // A refusal may have the code of a full router, which a balancer would otherwise repeat.
    if (outcome === 'failed') ask?.markHandled()
    if (ask === null) {
      if (outcome === 'not-sent') this.#deadLetter(message, reason as DeadLetterReason, cause?.message)
    } else if (outcome === 'failed') ask.fail(cause!, reason as 'handler' | 'refused')
    else if (outcome === 'unknown') ask.abandoned(reason as AbandonReason, cause)
    else ask.undelivered(reason as DeadLetterReason, cause)
  }

  /** The router no longer retries a request. @param refusal the reason why this node cannot use the storage */
  gaveUp({ message, attempts }: Pending, reason: 'stopped' | 'unreachable', refusal: Error | null): void {
    const { name, ask, listener } = message
    const isSent = attempts > 0
    if (listener !== null) listener.ended(false)
    else if (ask === null) {
      const why =
        reason === 'stopped' ? 'this node is stopping' : (refusal?.message ?? "the entity's shard is unreachable")
      this.#deadLetter(message, reason, isSent ? `${why}; the message may have been handled` : why)
    } else if (refusal !== null && !isSent) ask.undelivered('unreachable', refusal)
    else {
      const cause = refusal ?? new SystemStoppedError(this.#system.name, `wait for "${name}"`)
      if (isSent) ask.abandoned('stopped', cause)
      else ask.undelivered('stopped', cause)
    }
  }

  #deadLetter({ key, name, payload }: Letter, reason: DeadLetterReason, why: string = reason): void {
    const target = pathOf(this.#type, key)
    // The runtime logs messages without a handler.
    if (reason !== 'unhandled')
      warnLimited(this.#system, `"${name}" to ${target} is a dead letter: ${why}`, undefined, reason)
    this.#carrier.deadLetter({ reason, target, message: name, payload })
  }
}
