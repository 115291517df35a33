/*
 * The steps from the end of a handler to the answer. A turn is applied when the row in memory has its effects, and the next turn can
 * start then. It is committed when its write is durable, and only then does anything leave the entity.
 */
import { assert } from '../../rows/errors.ts'
import { type Failure, failureOf, type Outcome } from '../format/outcome.ts'
import { applyEffects, planWrite, recordRequest, recordResults, type Write } from '../turn/apply.ts'
import { isFailure, Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { eraseAutomaticReplies, noteAutomaticReply } from './automatic-replies.ts'
import { sweepRows } from './clean-up.ts'
import type { Inbound } from './inbound.ts'
import { eraseReplies, pollIfDue } from './sender-polls.ts'

/**
 * Applies a turn, and holds its outputs until it is committed.
 *
 * The turn's write has its effects together with the outcomes of its messages. So if the node dies before it answers, the next owner
 * of the entity finds either both or neither.
 *
 * @throws {KeyspaceLimitError} and then changes nothing
 */
export function startCommit(activation: Activation, turn: Turn<Inbound>): void {
  assert(!activation.isEvicted, 'an evicted entity commits nothing')
  const { row, type } = activation
  const { exists: existed, alarms } = row

  // 1. Check the limits, and join a write. The shard starts that write in its next flush.
  for (const [message, result] of turn.results) if (isFailure(result)) message.failing(turn, result)
  const plan = planWrite(row, turn, type.clock.wall())
  let write: Write | null = null
  if (plan !== null) {
    write = activation.gate.writeFor(plan.size)
    // 2. Change the row in memory.
    applyEffects(row, turn, plan, write)
  }
  if (turn.hasEffects) activation.changes++
  for (const message of turn.results.keys()) message.recording()
  recordResults(row, turn, write, type.clock.latestWall())

  // 3. Hold the outputs behind the gate. The messages are first, so that on one node the caller's next request finds them handled.
  if (turn.messages !== null) activation.gate.send(turn.messages)
  if (turn.tells !== null) for (const tell of turn.tells) activation.gate.release(tell)
  if (turn.forward !== null) activation.gate.release(turn.forward.send)
  const { changes } = turn
  if (changes !== null) activation.gate.release(() => activation.shard.deadLetters.saved(changes))
  // A backup or a compaction may follow the answer immediately.
  const erasure = turn.isForgotten && type.mayHaveAutomaticReplies ? eraseAutomaticReplies(activation, turn) : null
  for (const [message, result] of turn.results) {
    message.applied(result)
    if (result === 'stashed') activation.mailbox.stash(message)
    else if (typeof result !== 'string')
      answerWhenSaved(message, result, message.receipt?.kind === 'request' ? erasure : null)
    if (message.receipt?.kind !== 'request') continue
    if (message.receipt.id?.isAutomatic === true) noteAutomaticReply(activation, message.receipt.id.row)
    pollIfDue(activation, message.sender)
  }

  // 4. Start the work that follows from the changes.
  const { audience } = activation
  const areAlarmsChanged = alarms !== row.alarms
  const isSeen = audience !== null && (existed !== row.exists || audience.sees(turn, areAlarmsChanged))
  if (isSeen) audience.followers?.changed('stopped')
  if (turn.isForgotten) {
    void sweepRows(activation)
    eraseReplies(activation)
  }
  if (areAlarmsChanged) activation.alarms.changed(alarms)
  // The answers to followers and the starts of jobs are then released by the write of this turn.
  if ((isSeen || areAlarmsChanged) && activation.mailbox.hasWork) activation.shard.linger()
}

/**
 * Answers a message when all turns so far are committed. It never does if the entity moves first.
 *
 * @param outcome null if the sender no longer waits
 * @param after further work that the answer waits for
 */
export function answerWhenSaved(message: Inbound, outcome: Outcome | null, after: Promise<void> | null = null): void {
  const { activation } = message
  message.enter('decided')
  message.endWaiting()
  message.decided(outcome)
  const output = (): void => {
    activation.markUsed(activation.shard.confirmedMs)
    answerNow(message, outcome)
  }
  if (after !== null) return void after.then(() => activation.gate.release(output))
  // A read waits for no write. The shard only confirms that no other node has claimed it.
  if (activation.isSaved) activation.shard.confirm(output)
  else activation.gate.release(output)
}

export function answerNow(message: Inbound, outcome: Outcome | null): void {
  message.enter('answered')
  message.activation.mailbox.closed()
  if (message.awaiting !== null) message.activation.shard.drain.handlers.ended(message.awaiting)
  message.answer(outcome)
}

// Outcomes without a handler

/** Commits an outcome in a turn that has no other effects. */
export function commitOutcome(message: Inbound, outcome: Outcome): void {
  if (message.activation.shard.isOver) return
  const turn = new Turn<Inbound>()
  turn.results.set(message, outcome)
  try {
    startCommit(message.activation, turn)
  } catch (error) {
    reject(message, { ...failureOf(error), outcome: 'unknown', reason: 'not-serializable' })
  }
}

/** Saves that a request has had its turn. If the entity moves before the reply, the request is then `unknown`, and does not run again. */
export function recordDeferral(message: Inbound): void {
  const { receipt } = message
  if (message.hasOutcome || receipt?.kind !== 'request' || receipt.record?.isDurable !== false) return
  const turn = new Turn<Inbound>()
  turn.results.set(message, 'deferred')
  turn.recordsDeferral = true
  startCommit(message.activation, turn)
}

/** Fails a message without a turn or a write. */
export function reject(message: Inbound, failure: Failure, answer: typeof answerNow = answerWhenSaved): void {
  const { activation, receipt } = message
  if (receipt?.kind !== 'request') return void answer(message, failure)
  // The row records the failure: if its answer is lost, the retried request must not run after a later one. Its id stays unused.
  recordRequest(activation.row, receipt, failure, false, activation.type.clock.latestWall())
  answer(message, failure)
  pollIfDue(activation, message.sender)
}
