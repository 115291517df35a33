/* The steps of a message whose turn has failed, or has found no handler. */
import { backoffMs } from '@troupe/core/internal/kernel'
import type { Failure } from '../format/outcome.ts'
import { errorTextOf } from '../shard/dead-letters.ts'
import { LENT_MS, lend } from '../shard/lending.ts'
import { DISCARDED } from '../shard/waiting-work.ts'
import { answerWhenSaved, commitOutcome, reject } from './commit.ts'
import { crashKeyOf } from './crash-guard.ts'
import type { Inbound } from './inbound.ts'

const MIN_DELAY_MS = 100
const MAX_DELAY_MS = 10_000

/**
 * - `threw`: the handler has failed by itself.
 * - `interrupted`: its incarnation has ended first.
 * - `no-handler`: no node has a handler for the message.
 * - `unusable-handler`: the setup had one, but `ctx.become` has replaced it, or it is a job.
 */
export type FailureCause = 'threw' | 'interrupted' | 'no-handler' | 'unusable-handler'

/**
 * - `reject`: the failure is its answer.
 * - `give-up`: the same, and a write records that, so that it is not delivered again.
 * - `drop`: it ends without an answer, because the row has the time of its next attempt.
 * - `retry`: it gets another turn, with exponential backoff or after `retryMs`, unless an operator has given it up. The status reports it.
 * - `await-handler`: the same, until a deploy brings its handler. Its entity may be evicted meanwhile.
 */
export type Recovery = 'reject' | 'give-up' | 'drop' | 'retry' | { readonly retryMs: number } | 'await-handler'

/** Continues as the kind of the message decides. */
export function turnFailed(message: Inbound, found: Failure, cause: FailureCause): void {
  const failure = message.truthful(found)
  message.failures++
  const recovery = message.recover(failure, cause)
  if (recovery === 'reject') reject(message, failure)
  else if (recovery === 'give-up') commitOutcome(message, failure)
  else if (recovery === 'drop') answerWhenSaved(message, null)
  else if (recovery === 'retry') retryFailed(message, failure)
  else if (recovery === 'await-handler') awaitHandler(message)
  else retryFailed(message, failure, recovery.retryMs)
}

/** Lends the shard to a node that has the handler, or else fails the turn. */
export function unhandled(
  message: Inbound,
  cause: 'no-handler' | 'unusable-handler',
  why = 'the entity has no handler with that name',
): void {
  const { shard, type, key } = message.activation
  const fail = (): void =>
    turnFailed(message, { outcome: 'not-sent', reason: 'unhandled', cause: new Error(why) }, cause)
  // The shard repeats the search for work that waits.
  const isKnown = message.waitingId !== null && shard.waiting.lacks(key, message.name)
  if (cause === 'unusable-handler' || !type.hasPeers || isKnown) return void fail()
  const { regions } = type.router
  hold(message)
  void lend(shard, key, { handler: message.name }).then((isLent) => {
    if (shard.isOver || message.phase !== 'held') return
    message.activation.mailbox.unblock(message)
    message.enter('open')
    // A node that has joined meanwhile was not asked.
    if (isLent || regions !== type.router.regions) retry(message, LENT_MS)
    else fail()
    message.activation.runner.resume()
  })
}

function awaitHandler(message: Inbound): void {
  const { activation, name, waiting } = message
  if (activation.shard.waiting.discard(activation.key, name))
    return void message.discard({ outcome: 'not-sent', reason: 'unhandled', cause: new Error(DISCARDED) })
  const why = 'no node has a handler for it; deploy a program with that handler'
  activation.type.warn(`the ${waiting.kind} "${name}" of ${activation.path} is waiting because ${why}`, name)
  activation.shard.waiting.add(activation.key, message.waitingId!, { ...waiting, error: null })
  retry(message)
}

function retryFailed(message: Inbound, failure: Failure, delayMs?: number): void {
  const { activation, name, waiting, waitingId } = message
  const { shard, key } = activation
  if (shard.waiting.discard(key, name)) return void message.discard(failure)
  if (waitingId !== null) shard.waiting.add(key, waitingId, { ...waiting, error: errorTextOf(failure.cause) })
  retry(message, delayMs)
}

/** Gives a message another turn later. */
function retry(message: Inbound, delayMs = backoffMs(MIN_DELAY_MS, MAX_DELAY_MS, message.failures - 1)): void {
  const { guard, shard, runner } = message.activation
  guard?.survived(crashKeyOf(message.receipt))
  hold(message)
  shard.after(delayMs, () => {
    if (message.activation.isEvicted) return
    if (message.phase === 'held') message.enter('open')
    runner.resume()
  })
}

/** The later messages of its sender wait too. */
function hold(message: Inbound): void {
  message.enter('held')
  message.activation.mailbox.block(message)
}
