/*
 * A call from the outbox of an engine, inside its entity. It is handled like a durable message: nobody awaits its answer, it is retried
 * after a failure, it can be stashed, and its crashes are counted.
 *
 * Its write deletes it from the outbox, or marks it there as failed. That write also saves its id, for the copies that are in transit.
 */
import { isRetryable } from '@troupe/core/internal/kernel'
import type { Change, Settlement } from '../../rows/operations.ts'
import { scopedId } from '../format/callers.ts'
import { type Failure, NO_ANSWER, type Outcome } from '../format/outcome.ts'
import type { EntityRequest } from '../format/region-protocol.ts'
import { type CallId, decodeCallId, encodeCallId, RequestId } from '../format/request-ids.ts'
import { errorTextOf } from '../shard/dead-letters.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import type { ReturnAddress } from '../shard/streams.ts'
import { isFailure, type Result } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { Delivery } from './delivery.ts'
import type { FailureCause, Recovery } from './failures.ts'
import { type Disposition, skip } from './mailbox.ts'

/** The attempts for a call without a handler. They take about 13 s. */
const MAX_UNHANDLED = 8

/** The return addresses of the calls that are not answered yet, by token. A call has several if its relay has moved or timed out. */
const unanswered = /* @__PURE__ */ new WeakMap<Activation, Map<string, ReturnAddress[]>>()

/** @returns null unless the request comes from a relay */
export function callOf({ mode, caller }: EntityRequest): CallId | null {
  return mode.kind === 'ask' && mode.id !== null && caller === null ? decodeCallId(mode.id) : null
}

export function arriveCall(activation: Activation, request: EntityRequest, id: CallId, address: ReturnAddress): void {
  const calls = unanswered.getOrInsertComputed(activation, () => new Map<string, ReturnAddress[]>())
  const addresses = calls.get(id.token)
  if (addresses !== undefined) return void addresses.push(address)
  const call = new OutboxCall(activation, request, id)
  calls.set(id.token, [address])
  activation.runner.enqueue(call)
}

/** Only a full queue fails temporarily. The failed turn of another entity may have had effects, so an operator decides on its retry. */
export function failureOfCall(type: HostedType, cause: unknown): NonNullable<Settlement['failure']> {
  return { error: errorTextOf(cause), isTemporary: type.definition.calls?.kind === 'job' && isRetryable(cause) }
}

class OutboxCall extends Delivery {
  readonly #id: CallId
  readonly #record: RequestId
  /** The outcome of an earlier copy; null if this is the first. */
  #first: Outcome | null = null
  #isAnswered = false

  constructor(activation: Activation, { name, payload }: EntityRequest, id: CallId) {
    // The relay keeps the order, so a call that waits for a retry holds up no other message.
    super(activation, { name, payload: activation.type.codec.encode(payload, name) }, null, `call/${id.token}`)
    this.#id = id
    this.#record = new RequestId(activation.key, scopedId(encodeCallId(id), null))
    this.call = { token: id.token, change: (result, wallMs) => this.#change(result, wallMs) }
    activation.shard.load({
      row: this.#record.row,
      loaded: (stored) => {
        const first = this.#record.loaded(stored, activation.type.clock.wall())
        if (first !== null)
          this.#first = isFailure(first.outcome) && !isUnencoded(first.outcome) ? first.outcome : NO_ANSWER
        activation.runner.resume()
      },
    })
  }

  override admit(): Disposition {
    if (!this.#record.isLoaded) return 'wait'
    return this.#first === null ? super.admit() : skip(this, this.#first)
  }

  protected override get isRepeated(): boolean {
    return this.#id.createdMs <= this.activation.shard.claimedAtMs
  }

  /** A missing handler must not hold up the later calls to this entity. The outbox keeps the call for a later deploy. */
  override recover(failure: Failure, cause: FailureCause): Recovery {
    if (cause !== 'no-handler' || this.call === null) return super.recover(failure, cause)
    return this.failures < MAX_UNHANDLED ? 'retry' : 'give-up'
  }

  #change(result: Result, wallMs: number): Change {
    const failed = isFailure(result) ? result : null
    const failure = failed && failureOfCall(this.activation.type, failed.cause)
    const outcome = failed === null ? NO_ANSWER : refusal(failed)
    return { ...this.#record.change(this.name, outcome, wallMs), settles: { token: this.#id.token, failure } }
  }

  override applied(result: Result): void {
    super.applied(result)
    if (result !== 'stashed' || this.call === null) return
    // The row has the message now, and it is an ordinary durable message from here on.
    this.call = null
    this.activation.gate.release(() => this.answer(NO_ANSWER))
  }

  /** The outbox reports a failed call, which is no dead letter. */
  override decided(outcome: Outcome | null): void {
    if (this.call === null) super.decided(outcome)
  }

  override answer(outcome: Outcome | null): void {
    if (this.#isAnswered) return
    this.#isAnswered = true
    const calls = unanswered.get(this.activation)!
    const answer = isFailure(outcome) ? refusal(outcome) : outcome && NO_ANSWER
    for (const address of calls.get(this.#id.token)!) address.answer(answer, this.activation.type.codec)
    calls.delete(this.#id.token)
  }
}

/** Whether the call was handled, but its answer could not be stored. Versions before 0.1.0 have stored such outcomes. */
export function isUnencoded({ outcome, reason }: Pick<Failure, 'outcome' | 'reason'>): boolean {
  return outcome === 'unknown' && reason === 'not-serializable'
}

/** The relay must not mistake a failure of the handler for one in transit. */
function refusal({ cause }: Failure): Failure {
  return { outcome: 'failed', reason: 'refused', cause }
}
