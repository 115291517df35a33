import type { Change } from '../../rows/operations.ts'
import type { Alarm } from '../format/alarm.ts'
import { bytesOfOutcome, type Outcome } from '../format/outcome.ts'
import { MAX_ID_ANSWER_BYTES } from '../format/request-ids.ts'
import { NONE } from '../format/row-format.ts'
import { Collections } from '../row/collections.ts'
import { Deduplication } from '../row/deduplication.ts'
import type { EntityRow } from '../row/entity-row.ts'
import { EventLog } from '../row/event-log.ts'
import { Inbox } from '../row/inbox.ts'
import { maxWriteBytes, measure, RESERVED_BYTES, type TurnSize } from './limits.ts'
import { alarmsAfter } from './schedule.ts'
import type { DeliveryReceipt, Receipt, RequestReceipt, Result, Turn } from './turn.ts'

/** One atomic write of an entity, which one or more turns share. It carries the row as it is when the write starts. */
export interface Write {
  /** The changes to other rows. */
  readonly changes: Change[]
  /** Callbacks that run when the write is durable. */
  readonly outputs: (() => void)[]
  /** The size of the row after the last turn, and the size of all other changes. */
  readonly rowBytes: number
  otherBytes: number
}

/** The part of a row that a turn replaces, and the size of its write. */
export interface WritePlan {
  /** Null if the turn keeps the state. */
  readonly state: Uint8Array | null
  readonly alarms: readonly Alarm[]
  readonly size: TurnSize
}

/**
 * Checks a turn against the limits before it changes anything, so that it fails atomically and affects no other.
 *
 * @returns null if the turn need not be saved
 * @throws {KeyspaceLimitError}
 */
export function planWrite(row: EntityRow, turn: Turn, wallMs: number): WritePlan | null {
  let isSaved = turn.hasEffects || turn.recordsDeferral || turn.changes !== null
  for (const [{ receipt }, result] of turn.results) isSaved ||= mustSave(receipt, result, turn.isQuery)
  if (!isSaved) return null
  // An entity whose turns have had no effects has no state yet.
  const state = turn.hasEffects ? turn.state : null
  const before = turn.replacement === null ? row : { state: null, alarms: NONE }
  const alarms = turn.isForgotten ? NONE : alarmsAfter(before.alarms, turn, wallMs)
  return { state, alarms, size: measure(row, turn, turn.isForgotten ? null : (state ?? before.state), alarms) }
}

/** Whether a turn without effects needs a write, because its message must not be handled again. */
function mustSave(receipt: Receipt | null, result: Result, isQuery: boolean): boolean {
  if (receipt === null) return false
  switch (receipt.kind) {
    case 'request':
      // A deferred reply or a forward has left the row of its id without an outcome.
      if (receipt.id?.isDerived === true && receipt.id.isStored) return result !== 'stashed'
      // Each read of the typed HTTP client, or of another entity's handler, has such an id.
      if (receipt.id?.isDerived === true || (isQuery && receipt.id?.isAutomatic === true)) return result === 'forwarded'
      return result === 'forwarded' || (receipt.id !== null && result !== 'stashed')
    case 'delivery':
      return result !== 'stashed' || receipt.source !== null || receipt.call !== null
    case 'alarm':
      return result !== 'stashed'
  }
}

/** Applies a turn to the row in memory. This is the only place where the state, rows, events and alarms of an entity change. */
export function applyEffects(row: EntityRow, turn: Turn, { state, alarms }: WritePlan, write: Write): void {
  if (state !== null) row.stateVersion = turn.stateVersion
  row.alarms = alarms
  if (turn.changes !== null) write.changes.push(...turn.changes)
  if (turn.isForgotten) return void forget(row)
  if (turn.replacement !== null) {
    forget(row)
    row.log = new EventLog(turn.replacement.eventsBefore, 0, row.log?.garbage)
  }
  row.state = state ?? row.state
  row.declared = turn.declared ?? row.declared
  row.deleted = turn.deleted ?? row.deleted
  row.terms = turn.terms ?? row.terms
  if (turn.rows?.isStaged === true) for (const change of turn.rows.changes.values()) write.changes.push(change)
  else if (turn.rows !== null) {
    row.collections ??= new Collections()
    write.outputs.push(row.collections.apply(turn.rows, write.changes))
  }
  if (turn.events !== null) {
    row.log ??= new EventLog(0, turn.keptEvents)
    row.log.add(turn.events, turn.keptEvents)
  }
}

function forget(row: EntityRow): void {
  row.state = null
  row.declared = NONE
  row.deleted = NONE
  row.terms = NONE
  row.log?.clear()
  row.collections?.clear()
}

/** Records the messages of a turn in the row, so that a repeated one is recognized. @param write null if the turn is not saved */
export function recordResults(row: EntityRow, turn: Turn, write: Write | null, latestWallMs: number): void {
  for (const [{ receipt }, result] of turn.results) {
    if (receipt?.kind === 'delivery') {
      recordDelivery(row, receipt, result)
      if (receipt.call !== null) write?.changes.push(receipt.call.change(result, latestWallMs))
    }
    if (receipt?.kind !== 'request') continue
    recordRequest(row, receipt, result, write !== null, latestWallMs)
    if (write !== null) recordId(write, receipt, result, latestWallMs)
  }
  if (write !== null) row.requests?.persistDeferred()
}

/** Records the result of a request, in case its sender retries it. @param isSaved whether its turn is saved */
export function recordRequest(
  row: EntityRow,
  request: RequestReceipt,
  result: Result,
  isSaved: boolean,
  latestWallMs: number,
): void {
  row.requests ??= new Deduplication()
  const session = row.requests.open(request.sender)
  // A stashed request runs again after a move.
  if (result === 'stashed') row.requests.hasStashed = true
  else {
    request.record ??= session.add(request.number, Math.ceil(latestWallMs + request.repeatedMs))
    if (typeof result !== 'string') row.requests.settle(session, request.record, result, isSaved)
  }
  if (isSaved) session.persist()
}

function recordId(write: Write, { id, name }: RequestReceipt, result: Result, latestWallMs: number): void {
  if (id === null || (result === 'stashed' && !id.isSpent)) return
  const outcome = typeof result === 'string' ? null : keptForId(result, write)
  write.changes.push(id.change(name, outcome, latestWallMs))
}

function keptForId(outcome: Outcome, write: Write): Outcome | null {
  const bytes = bytesOfOutcome(outcome)
  const usedBytes = RESERVED_BYTES + write.rowBytes + write.otherBytes
  const roomBytes = maxWriteBytes(usedBytes) - usedBytes
  if (bytes > Math.min(MAX_ID_ANSWER_BYTES, roomBytes)) return null
  write.otherBytes += bytes
  return outcome
}

function recordDelivery(row: EntityRow, { source, message }: DeliveryReceipt, result: Result): void {
  row.inbox ??= new Inbox()
  if (source !== null) row.inbox.add(source)
  if (result === 'stashed') row.inbox.stashed.add(message)
  else row.inbox.stashed.delete(message)
}
