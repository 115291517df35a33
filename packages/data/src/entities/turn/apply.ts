import type { Change } from '../../rows/operations.ts'
import { MAX_WRITE_BYTES } from '../../shards/shards.ts'
import { bytesOfOutcome, type Outcome } from '../format/outcome.ts'
import { MAX_ID_ANSWER_BYTES } from '../format/request-ids.ts'
import { NONE } from '../format/row-format.ts'
import { Collections } from '../row/collections.ts'
import { Deduplication } from '../row/deduplication.ts'
import type { EntityRow } from '../row/entity-row.ts'
import { EventLog } from '../row/event-log.ts'
import { Inbox } from '../row/inbox.ts'
import { measure, RESERVED_BYTES, type TurnSize } from './limits.ts'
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

/** The time of a commit by the cluster's clock, and by the clock that is furthest ahead. */
export interface CommitTime {
  readonly wallMs: number
  readonly latestWallMs: number
}

/**
 * Commits a turn. This is the only place where the state, rows, events and alarms of an entity change. It checks the limits first,
 * so that a turn fails atomically and affects no other. Then it applies the effects to the row in memory.
 *
 * The same write records the turn's messages and their outcomes. So if the node dies before it replies, the next owner of the entity
 * finds either the effects together with the outcome, or neither.
 *
 * @param writeFor returns a write with room for the turn. It is called before the row changes, and only if the turn must be saved
 * @throws {KeyspaceLimitError} and then changes nothing
 */
export function commit(row: EntityRow, turn: Turn, now: CommitTime, writeFor: (size: TurnSize) => Write): void {
  let isSaved = turn.hasEffects
  for (const [{ receipt }, result] of turn.results) isSaved ||= mustSave(receipt, result)
  const write = isSaved ? apply(row, turn, now, writeFor) : null
  for (const [{ receipt }, result] of turn.results) {
    if (receipt?.kind === 'delivery') recordDelivery(row, receipt, result)
    if (receipt?.kind !== 'request') continue
    recordRequest(row, receipt, result, isSaved, now.latestWallMs)
    if (write !== null) recordId(write, receipt, result, now.latestWallMs)
  }
  if (isSaved) row.requests?.persistDeferred()
}

/** Whether a turn without effects needs a write, because its message must not be handled again. */
function mustSave(receipt: Receipt | null, result: Result): boolean {
  if (receipt === null) return false
  switch (receipt.kind) {
    case 'request':
      return result === 'forwarded' || (receipt.id !== null && result !== 'stashed')
    case 'delivery':
      return result !== 'stashed' || receipt.source !== null
    case 'alarm':
      return result !== 'stashed'
  }
}

function apply(row: EntityRow, turn: Turn, now: CommitTime, writeFor: (size: TurnSize) => Write): Write {
  // An entity whose turns have had no effects has no state yet.
  const hasState = turn.state !== null && turn.hasEffects
  const state = hasState ? turn.state : row.state
  const alarms = turn.isForgotten ? NONE : alarmsAfter(row.alarms, turn, now.wallMs)
  const write = writeFor(measure(row, turn, turn.isForgotten ? null : state, alarms))

  if (hasState) row.stateVersion = turn.stateVersion
  row.alarms = alarms
  if (turn.isForgotten) {
    forget(row)
    return write
  }
  row.state = state
  row.declared = turn.declared ?? row.declared
  row.deleted = turn.deleted ?? row.deleted
  row.terms = turn.terms ?? row.terms
  if (turn.rows !== null) {
    row.collections ??= new Collections()
    write.outputs.push(row.collections.apply(turn.rows, write.changes))
  }
  if (turn.events !== null) {
    row.log ??= new EventLog(0, turn.keptEvents)
    row.log.add(turn.events, turn.keptEvents)
  }
  return write
}

function forget(row: EntityRow): void {
  row.state = null
  row.declared = NONE
  row.deleted = NONE
  row.terms = NONE
  row.log?.clear()
  row.collections?.clear()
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
  if (id === null || result === 'stashed') return
  const outcome = typeof result === 'string' ? null : keptForId(result, write)
  write.changes.push(id.change(name, outcome, latestWallMs))
}

function keptForId(outcome: Outcome, write: Write): Outcome | null {
  const bytes = bytesOfOutcome(outcome)
  const roomBytes = MAX_WRITE_BYTES - RESERVED_BYTES - write.rowBytes - write.otherBytes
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
