import { FrameTooLargeError, NotSerializableError } from '@troupe/core/internal/kernel'
import { slotOf } from '@troupe/strategies/internal'
import { KeyspaceLimitError } from '../../rows/errors.ts'
import { MAX_KEY_LENGTH, MAX_VALUE_BYTES, MIB } from '../../rows/limits.ts'
import { bytesOfChange, MAX_LARGE_WRITE_BYTES, MAX_WRITE_BYTES } from '../../shards/shards.ts'
import { type Alarm, isPlain } from '../format/alarm.ts'
import { bytesOfMessage } from '../format/durable-message.ts'
import { bytesOfOutcome } from '../format/outcome.ts'
import { bytesOfRow, checkNesting } from '../format/row-format.ts'
import { eventRow } from '../format/row-keys.ts'
import { bytesOfCollections } from '../row/collections.ts'
import { growthOfRecords } from '../row/deduplication.ts'
import type { EntityRow } from '../row/entity-row.ts'
import { bytesOfStashed } from '../row/inbox.ts'
import type { Turn } from './turn.ts'

/** Room for the fields around a value: those of a message or an event in a write, and those of an entity that `wrapsValues`. */
const WRAPPER_BYTES = 64 * 1024
/** The state with the alarms and the stash, and the same with the deduplication records. The row must fit in a message. */
const MAX_OWN_BYTES = MAX_VALUE_BYTES + 256 * 1024
const MAX_OWN_ROW_BYTES = 16 * MIB - 64 * 1024
/** Four of the largest values. Both limits leave room in a write for the deduplication records. */
const MAX_TURN_BYTES = 62 * MIB
/** The rows, events and messages of a turn. Each replica applies them without a pause. */
const MAX_CHANGES = 50_000
const MAX_OUTBOX_BYTES = 64 * MIB
/** An index entry of PostgreSQL has 2,704 bytes, and stores 2 for each character. This leaves room for the generation and the suffix. */
const MAX_TOTAL_KEY_LENGTH = 1_300
/** A row key up to this length fits beside any key of an entity. */
const SHORT_KEY_LENGTH = 256
/** The row that records a call of an outbox, with the longest key and error. */
const CALL_BYTES = 16 * 1024
/** Each write of an entity contains all of its alarms. */
const MAX_ALARMS = 1_000

/** Room in each write for the row's key and fields, the alarm index, and the deletion of some old events. */
export const RESERVED_BYTES: number = 64 * 1024

/** Upper bounds of stored sizes. */
export interface TurnSize {
  /** The entity's row after the turn. */
  readonly rowBytes: number
  /** The other rows that the turn changes, including its messages. */
  readonly otherBytes: number
  readonly messageBytes: number
}

/**
 * Checks a turn against the limits, so that its write cannot be rejected.
 *
 * @param state the entity's state after the turn; `alarms` likewise
 * @throws {KeyspaceLimitError}
 */
export function measure(row: EntityRow, turn: Turn, state: Uint8Array | null, alarms: readonly Alarm[]): TurnSize {
  if (state !== null) checkValue(row, 'the state', state)
  if (turn.alarms !== null) checkAlarms(row, turn.alarms, alarms.length)

  let rowBytes = bytesOfRow(state, alarms, turn.declared ?? row.declared, turn.deleted ?? row.deleted)
  rowBytes += row.inbox?.bytes ?? 0
  rowBytes += bytesOfCollections(row.collections?.lastNumbers) + bytesOfCollections(turn.rows?.lastNumbers)
  rowBytes += row.bytesOfTerms(turn.terms ?? row.terms)
  let outcomeBytes = 0
  let idBytes = 0
  for (const [{ receipt }, result] of turn.results) {
    if (receipt?.kind === 'delivery' && result === 'stashed') rowBytes += bytesOfStashed(receipt.message)
    if (receipt?.kind === 'delivery' && receipt.call !== null) idBytes += CALL_BYTES
    if (receipt?.kind !== 'request') continue
    const { id, name } = receipt
    if (typeof result !== 'string') outcomeBytes += bytesOfOutcome(result)
    if (id !== null) idBytes += bytesOfChange(id.row, 64 + 3 * (id.id.length + name.length))
  }
  let messageBytes = 0
  if (turn.messages !== null)
    for (const message of turn.messages) {
      check(row, 'a message', message.payload.length, MAX_VALUE_BYTES + WRAPPER_BYTES)
      messageBytes += bytesOfMessage(row.key, message)
    }
  let otherBytes = messageBytes
  if (turn.events !== null && !turn.isForgotten)
    for (const event of turn.events.slice(-turn.keptEvents)) {
      check(row, 'an event', event.length, MAX_VALUE_BYTES)
      otherBytes += bytesOfChange(eventRow(row.key, 0), event.length)
    }
  if (turn.rows !== null && !turn.isForgotten) otherBytes += turn.rows.bytes
  const whole = 'the state, rows, alarms, events and messages of a turn'
  check(row, 'the state, alarms, jobs and stashed messages', rowBytes, MAX_OWN_BYTES)
  check(row, whole, rowBytes + otherBytes, MAX_TURN_BYTES)
  checkChanges(row, turn)

  rowBytes += (row.requests?.bytes ?? 0) + growthOfRecords(turn.results.size, outcomeBytes)
  otherBytes += idBytes
  if (turn.changes !== null)
    for (const { key, value } of turn.changes) otherBytes += bytesOfChange(key, value?.length ?? 0)
  const writeBytes = rowBytes + otherBytes + RESERVED_BYTES
  check(row, 'the state and the deduplication records', rowBytes, MAX_OWN_ROW_BYTES, 'batch')
  check(row, 'a turn and the deduplication records', writeBytes, maxWriteBytes(writeBytes), 'batch')
  return { rowBytes, otherBytes, messageBytes }
}

/** The size that a write may reach, if it needs `bytes` now. Only a write that needs it exceeds the size of an ordinary one. */
export function maxWriteBytes(bytes: number): number {
  return bytes > MAX_WRITE_BYTES ? MAX_LARGE_WRITE_BYTES : MAX_WRITE_BYTES
}

/** Whether a turn stores more than before, and deletes nothing. */
export function addsData(row: EntityRow, turn: Turn): boolean {
  const rows = [...(turn.rows?.changes.values() ?? [])]
  if (turn.isForgotten || rows.some(({ value }) => value === null)) return false
  const isLonger = turn.isStateChanged && (turn.state?.length ?? 0) > (row.state?.length ?? 0)
  const isNew = (slot: string): boolean => row.alarms.every((alarm) => slotOf(alarm) !== slot)
  const addsAlarm = [...(turn.alarms ?? [])].some(([slot, alarm]) => alarm !== null && isNew(slot))
  return isLonger || addsAlarm || rows.length > 0 || turn.events !== null || turn.messages !== null
}

function checkChanges(row: EntityRow, { rows, messages, events, keptEvents, isForgotten }: Turn): void {
  const stored = isForgotten ? 0 : (rows?.changes.size ?? 0) + Math.min(events?.length ?? 0, keptEvents)
  const count = stored + (messages?.length ?? 0)
  if (count <= MAX_CHANGES) return
  const limit = 'at most 50,000 are allowed, so spread them over several turns'
  throw new KeyspaceLimitError('value', `a turn of ${row.path} has ${count} rows, events and messages; ${limit}`)
}

function checkAlarms(row: EntityRow, changes: ReadonlyMap<string, Alarm | null>, count: number): void {
  const added = [...changes.values()].filter((alarm) => alarm !== null)
  encoded(row, 'the alarms', () => checkNesting(added, row.type.codec))
  if (count <= Math.max(MAX_ALARMS, row.alarms.length) || added.every(isPlain)) return
  throw new KeyspaceLimitError(
    'value',
    `${row.path} has too many alarms and jobs (${count}); at most ${MAX_ALARMS} are allowed, ` +
      'so store the deadlines in ctx.rows and set an alarm only for the earliest one',
  )
}

/** @throws {KeyspaceLimitError} */
export function checkOutbox(row: EntityRow, bytes: number): void {
  check(row, 'the undelivered messages', bytes, MAX_OUTBOX_BYTES, 'batch')
}

/** @throws {KeyspaceLimitError} */
export function checkAnswer(row: EntityRow, answer: Uint8Array): void {
  check(row, 'the answer', answer.length, maxValueBytes(row))
}

/** Checks a state, or a row of a collection. @throws {KeyspaceLimitError} */
export function checkValue(row: EntityRow, what: string, value: Uint8Array): void {
  check(row, what, value.length, maxValueBytes(row))
}

function maxValueBytes({ type }: EntityRow): number {
  return type.wrapsValues ? MAX_VALUE_BYTES + WRAPPER_BYTES : MAX_VALUE_BYTES
}

/** @throws {KeyspaceLimitError} */
export function checkRowKey(row: EntityRow, collection: string, key: unknown): void {
  const refuse = (why: string): never => {
    throw new KeyspaceLimitError('key', `a key in "${collection}" of ${row.path} ${why}`)
  }
  const isValid = typeof key === 'string' ? key.length <= MAX_KEY_LENGTH : Number.isSafeInteger(key) && Number(key) >= 0
  if (!isValid) refuse('must be a string of at most 1,024 characters, or an integer from 0 to 2 ** 53 - 1')
  if (typeof key !== 'string' || key.length <= SHORT_KEY_LENGTH) return
  // A zero character is stored as two.
  if (row.key.length + collection.length + key.replaceAll('\0', '\0\0').length > MAX_TOTAL_KEY_LENGTH)
    refuse(
      "is too long; at most 1,300 characters are allowed, including the entity's key and the name of the collection",
    )
}

/** One row can always be listed. @throws {KeyspaceLimitError} */
export function checkListed(row: EntityRow, collection: string, rows: number, bytes: number): void {
  if (bytes <= MAX_VALUE_BYTES || rows === 1 || row.type.wrapsValues) return
  throw new KeyspaceLimitError(
    'value',
    `the result of listing "${collection}" of ${row.path} exceeds 15 MiB; read the rows in pages, with maxBytes or a smaller limit`,
  )
}

/** Calls an encoder, and names the entity and the value in its error. @throws {NotSerializableError | KeyspaceLimitError} */
export function encoded<T>(row: EntityRow, what: string, encode: () => T): T {
  try {
    return encode()
  } catch (error) {
    if (error instanceof FrameTooLargeError) check(row, what, error.sizeBytes, MAX_VALUE_BYTES)
    const subject = `${what} of ${row.path} cannot be encoded: value`
    if (error instanceof NotSerializableError)
      error.message = error.message.replace(/^message ".*?" cannot be encoded: payload/s, () => subject)
    throw error
  }
}

/** @param reason `batch` if the same turn may fit later */
function check(
  row: EntityRow,
  what: string,
  bytes: number,
  maxBytes: number,
  reason: 'value' | 'batch' = 'value',
): void {
  if (bytes <= maxBytes) return
  const limit = `at most ${Math.round(maxBytes / MIB)} MiB is allowed, so spread the data over several turns or keys`
  throw new KeyspaceLimitError(reason, `${tooLarge(row, what, bytes)}; ${limit}`)
}

function tooLarge(row: EntityRow, what: string, bytes: number): string {
  return `the size of ${what} of ${row.path} (at least ${bytes} bytes) exceeds the limit`
}
