import { KeyspaceLimitError } from '../../errors.ts'
import type { Activation } from '../region/activation.ts'
import { Delivery, type Inbound, Request, Ring } from '../region/inbound.ts'
import { Deduplication, RECORD_BYTES } from '../storage/deduplication.ts'
import { type Alarm, bytesOfRow, type EntityRow } from '../storage/entity-row.ts'
import { EventLog } from '../storage/event-log.ts'
import { bytesOfStashed, Inbox } from '../storage/inbox.ts'
import { bytesOfMessage } from '../storage/outbox.ts'
import { bytesOfOutcome, NO_ANSWER, type Outcome } from '../storage/outcome.ts'
import { RESERVED_BYTES, type Write } from '../storage/output-gate.ts'
import { MAX_ID_ANSWER_BYTES } from '../storage/request-ids.ts'
import { bytesOfChange, eventRow } from '../storage/row-keys.ts'
import { MAX_WRITE_BYTES } from '../storage/shards.ts'
import { nextTime } from './alarm-time.ts'
import type { Result, Turn } from './turn.ts'

const NONE: readonly never[] = []
const MIB = 1024 * 1024
const MAX_STATE_BYTES = MIB
/** The state, the alarms and the stash of an entity, with the events and messages of one turn. */
const MAX_TURN_BYTES = 3 * MIB
/** The messages of an entity that are not delivered. */
const MAX_OUTBOX_BYTES = 64 * MIB
/** Room for the record of one more request, with its answer and a mark. */
const RESULT_BYTES = 17 * 1024

/**
 * Commits a turn: the one place where an entity changes. It checks the limits first, so that a turn fails alone and whole. Then it
 * applies the effects to the row in memory, adds them to the entity's next write, and queues the outputs behind that write.
 *
 * @throws {KeyspaceLimitError} nothing has changed then
 */
export function commit(activation: Activation, turn: Turn): void {
  const row = activation.row!
  const wallMs = activation.shard.region.clock.wall()
  let isSaved = turn.hasEffects
  for (const [message, result] of turn.results) isSaved ||= mustSave(message, result)
  const write = isSaved ? apply(activation, row, turn, wallMs) : null
  for (const [message, result] of turn.results) {
    if (message instanceof Request) record(activation, row, message, result, write, wallMs)
    else if (message instanceof Delivery) markDelivered(activation, row, message, result)
  }
  if (turn.tells !== null) for (const tell of turn.tells) activation.release(tell)
  if (turn.forward !== null) activation.release(turn.forward)
  for (const [message, result] of turn.results) {
    if (result === 'stashed') activation.runner.mailbox.stash(message)
    else if (typeof result !== 'string') activation.respond(message, result)
  }
}

/** Whether a turn without effects needs a write, because its message must not be handled again. */
function mustSave(message: Inbound, result: Result): boolean {
  if (message instanceof Delivery) return result !== 'stashed' || message.source !== null
  if (message instanceof Ring) return result !== 'stashed'
  return message instanceof Request && (result === 'forwarded' || (message.id !== null && result !== 'stashed'))
}

function apply(activation: Activation, row: EntityRow, turn: Turn, wallMs: number): Write {
  const { key, shard } = activation
  const alarms = turn.isForgotten ? NONE : alarmsAfter(row.alarms, turn, wallMs)
  // An entity that has only heard of messages has no state yet.
  const hasState = turn.state !== null && turn.hasEffects
  const state = turn.isForgotten ? null : hasState ? turn.state : row.state
  const events = turn.isForgotten ? null : turn.events

  const stateBytes = state?.length ?? 0
  if (stateBytes > MAX_STATE_BYTES) throw tooLarge(activation, 'the state', stateBytes, '1 MiB')
  let rowBytes = bytesOfRow(state, alarms, turn.declared ?? row.declared) + (row.inbox?.bytes ?? 0)
  let recordBytes = (row.requests?.bytes ?? 0) + RESULT_BYTES
  let idBytes = 0
  for (const [message, result] of turn.results) {
    if (message instanceof Delivery && result === 'stashed') rowBytes += bytesOfStashed(message.message)
    if (!(message instanceof Request)) continue
    recordBytes += RECORD_BYTES + (typeof result === 'string' ? 0 : Math.min(RESULT_BYTES, bytesOfOutcome(result)))
    if (message.id !== null) idBytes += bytesOfChange(message.id.row, 3 * (message.id.id.length + message.name.length))
  }
  let messageBytes = 0
  if (turn.messages !== null) for (const message of turn.messages) messageBytes += bytesOfMessage(key, message)
  let otherBytes = messageBytes
  if (events !== null)
    for (const event of events.slice(-turn.keptEvents)) otherBytes += bytesOfChange(eventRow(key, 0), event.length)
  if (rowBytes + otherBytes > MAX_TURN_BYTES)
    throw tooLarge(activation, 'the state, alarms, events and messages of a turn', rowBytes + otherBytes, '3 MiB')
  if (messageBytes > 0 && shard.outbox.bytesOf(key) + messageBytes > MAX_OUTBOX_BYTES)
    throw tooLarge(activation, 'the undelivered messages', shard.outbox.bytesOf(key) + messageBytes, '64 MiB')
  // Outcomes that do not fit are not kept, so only the records themselves count.
  const leastBytes = (row.requests?.bytes ?? 0) + RECORD_BYTES * turn.results.size + RESULT_BYTES
  recordBytes = Math.min(recordBytes, leastBytes + MAX_ID_ANSWER_BYTES * 2)
  const allBytes = rowBytes + recordBytes + otherBytes + idBytes + RESERVED_BYTES
  if (allBytes > MAX_WRITE_BYTES) throw tooLarge(activation, 'a turn and the requests that wait', allBytes, '4 MiB')

  const write = activation.writeFor(rowBytes + recordBytes, otherBytes + idBytes)
  if (turn.messages !== null) for (const message of turn.messages) write.messages.push(message)
  row.state = state
  if (hasState) row.stateVersion = turn.stateVersion
  row.alarms = alarms
  row.declared = turn.isForgotten ? NONE : (turn.declared ?? row.declared)
  if (turn.isForgotten) row.log?.clear()
  if (events !== null) {
    row.log ??= new EventLog(0, turn.keptEvents)
    row.log.add(events, turn.keptEvents)
  }
  return write
}

function tooLarge({ path }: Activation, what: string, bytes: number, limit: string): KeyspaceLimitError {
  return new KeyspaceLimitError('value', `${what} of ${path} would have ${bytes} bytes; at most ${limit} is allowed`)
}

/** The turn of an alarm deletes it, or sets its next time, unless the handler has replaced it. */
function alarmsAfter(alarms: readonly Alarm[], turn: Turn, wallMs: number): readonly Alarm[] {
  let changes = turn.alarms
  for (const [message, result] of turn.results) {
    if (!(message instanceof Ring) || result === 'stashed' || changes?.has(message.name) === true) continue
    const alarm = alarms.find(({ name }) => name === message.name)
    const atMs = alarm?.repetition == null ? null : nextTime(alarm.repetition, Math.max(wallMs, alarm.atMs))
    changes = new Map(changes).set(message.name, atMs === null ? null : { ...alarm!, atMs })
  }
  if (changes === null) return alarms
  const kept = alarms.filter(({ name }) => !changes.has(name))
  return [...kept, ...[...changes.values()].filter((alarm) => alarm !== null)].sort((a, b) => a.atMs - b.atMs)
}

/** @param write null if the turn is not saved */
function record(
  activation: Activation,
  row: EntityRow,
  request: Request,
  result: Result,
  write: Write | null,
  wallMs: number,
): void {
  const { sender, id } = request
  row.requests ??= new Deduplication()
  const { requests } = row
  // Such a request runs again after a move: nothing would answer it otherwise.
  const isOpen = result === 'stashed' || (result === 'deferred' && write === null)
  if (!isOpen) {
    request.record ??= requests.add(sender, request.number, Math.ceil(wallMs + request.repeatedMs))
    if (typeof result !== 'string') requests.settle(sender, request.record, result, write !== null)
    activation.recorded(requests.sessionOf(sender))
  }
  if (write === null) return
  requests.persist(sender)
  if (id === null || isOpen) return
  const outcome = typeof result === 'string' ? null : keptForId(result, write)
  write.changes.push(id.change(request.name, outcome, wallMs))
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
  row.inbox ??= new Inbox()
  if (source !== null) row.inbox.add(source)
  delivery.source = null
  if (result !== 'stashed') row.inbox.stashed.delete(message)
  else if (source !== null) {
    row.inbox.stashed.add(message)
    // The sender can delete it.
    activation.release(() => delivery.respond(NO_ANSWER, activation.shard.region.types))
  }
}
