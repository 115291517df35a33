import { MAX_WRITE_BYTES } from '../../shards/shards.ts'
import type { Activation } from '../activation/activation.ts'
import { Delivery, type Inbound, Request } from '../activation/inbound.ts'
import { alarmEndedBy, alarmsAfter } from '../context/alarms.ts'
import { bytesOfOutcome, type Failure, NO_ANSWER, type Outcome } from '../format/outcome.ts'
import { Collections } from '../row/collections.ts'
import { Deduplication, pollSender } from '../row/deduplication.ts'
import type { EntityRow } from '../row/entity-row.ts'
import { EventLog } from '../row/event-log.ts'
import { Inbox } from '../row/inbox.ts'
import { MAX_ID_ANSWER_BYTES } from '../row/request-ids.ts'
import { RESERVED_BYTES, type Write } from '../shard/output-gate.ts'
import { measure } from './limits.ts'
import type { Result, Turn } from './turn.ts'

const NONE: readonly never[] = []

/**
 * Commits a turn. This is the only place where the state, rows, events, alarms and outbox of an entity change. It checks the limits
 * first, so that a turn fails atomically and affects no other. Then it applies the effects to the row in memory, adds them to the
 * entity's next write, and queues the outputs behind that write.
 *
 * @throws {KeyspaceLimitError} and then changes nothing
 */
export function commit(activation: Activation, turn: Turn): void {
  const row = activation.row!
  const wallMs = activation.shard.region.clock.wall()
  let isSaved = turn.hasEffects
  for (const [message, result] of turn.results) isSaved ||= mustSave(message, result)
  const write = isSaved ? apply(activation, row, turn, wallMs) : null
  for (const [message, result] of turn.results) {
    if (message instanceof Delivery) markDelivered(activation, row, message, result)
    if (isFailure(result) && alarmEndedBy(message) !== null) warnOfRejection(activation, message, result)
    if (!(message instanceof Request)) continue
    recordOutcome(activation, message, result, isSaved)
    if (write !== null) saveId(message, result, write, activation.shard.region.clock.latestWall())
  }
  if (isSaved) row.requests?.persistDeferred()
  if (turn.tells !== null) for (const tell of turn.tells) activation.release(tell)
  if (turn.forward !== null) activation.release(turn.forward)
  for (const [message, result] of turn.results) {
    if (result === 'stashed') activation.runner.mailbox.stash(message)
    else if (typeof result !== 'string') activation.respond(message, result)
  }
}

function isFailure(result: Result): result is Failure {
  return typeof result !== 'string' && !(result instanceof Uint8Array)
}

/** Nobody waits for the outcome of an alarm or a job. */
function warnOfRejection({ shard, path }: Activation, { name }: Inbound, { cause }: Failure): void {
  const line = `handler "${name}" of ${path} will not be retried, because it called ctx.replyError instead of throwing: ${cause.message}`
  shard.region.warn(line, `rejected ${name}`)
}

/** Whether a turn without effects needs a write, because its message must not be handled again. */
function mustSave(message: Inbound, result: Result): boolean {
  if (message instanceof Delivery) return result !== 'stashed' || message.source !== null
  if (alarmEndedBy(message) !== null) return result !== 'stashed'
  return message instanceof Request && (result === 'forwarded' || (message.id !== null && result !== 'stashed'))
}

function apply(activation: Activation, row: EntityRow, turn: Turn, wallMs: number): Write {
  const alarms = turn.isForgotten ? NONE : alarmsAfter(row.alarms, turn, wallMs)
  // An entity whose turns have had no effects has no state yet.
  const hasState = turn.state !== null && turn.hasEffects
  const state = turn.isForgotten ? null : hasState ? turn.state : row.state
  const events = turn.isForgotten ? null : turn.events

  const { rowBytes, otherBytes } = measure(activation, turn, state, alarms)
  const write = activation.writeFor(rowBytes, otherBytes)
  if (turn.messages !== null) {
    const [from, count] = [write.messages.length, turn.messages.length]
    for (const message of turn.messages) write.messages.push(message)
    // This is the turn's first output, so that on one node the caller's next request finds the messages handled.
    write.outputs.push(() => activation.shard.outbox.saved(write.entries!.slice(from, from + count)))
  }
  row.state = state
  if (hasState) row.stateVersion = turn.stateVersion
  row.alarms = alarms
  row.declared = turn.isForgotten ? NONE : (turn.declared ?? row.declared)
  row.deleted = turn.isForgotten ? NONE : (turn.deleted ?? row.deleted)
  row.terms = turn.isForgotten ? NONE : (turn.terms ?? row.terms)
  if (turn.isForgotten) {
    row.log?.clear()
    row.collections?.clear()
  } else if (turn.rows !== null) {
    row.collections ??= new Collections()
    row.collections.apply(turn.rows, write)
  }
  if (events !== null) {
    row.log ??= new EventLog(0, turn.keptEvents)
    row.log.add(events, turn.keptEvents)
  }
  return write
}

/** Records the result of a request, in case its sender retries it. @param isSaved whether its turn is saved */
export function recordOutcome(activation: Activation, request: Request, result: Result, isSaved: boolean): void {
  const row = activation.row!
  row.requests ??= new Deduplication()
  const session = row.requests.open(request.sender)
  // A stashed request runs again after a move.
  if (result === 'stashed') row.requests.hasStashed = true
  else {
    request.record ??= session.add(
      request.number,
      Math.ceil(activation.shard.region.clock.latestWall() + request.repeatedMs),
    )
    if (typeof result !== 'string') row.requests.settle(session, request.record, result, isSaved)
  }
  if (isSaved) session.persist()
  if (session.records.length >= session.pollAt) pollSender(activation, session, false)
}

function saveId({ id, name }: Request, result: Result, write: Write, wallMs: number): void {
  if (id === null || result === 'stashed') return
  write.changes.push(id.change(name, typeof result === 'string' ? null : keptForId(result, write), wallMs))
}

function keptForId(outcome: Outcome, write: Write): Outcome | null {
  const bytes = bytesOfOutcome(outcome)
  const roomBytes = MAX_WRITE_BYTES - RESERVED_BYTES - write.rowBytes - write.otherBytes
  if (bytes > Math.min(MAX_ID_ANSWER_BYTES, roomBytes)) return null
  write.otherBytes += bytes
  return outcome
}

function markDelivered(activation: Activation, row: EntityRow, delivery: Delivery, result: Result): void {
  const { source, message } = delivery
  activation.knownGuard?.survived(delivery)
  row.inbox ??= new Inbox()
  if (source !== null) row.inbox.add(source)
  delivery.source = null
  if (result !== 'stashed') row.inbox.stashed.delete(message)
  else if (source !== null) {
    row.inbox.stashed.add(message)
    // The sender can now delete the message.
    activation.release(() => delivery.respond(NO_ANSWER, activation.shard.region.types))
  }
}
