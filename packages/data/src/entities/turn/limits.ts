import { NotSerializableError } from '@troupe/core'
import { KeyspaceLimitError } from '../../rows/errors.ts'
import { bytesOfChange, MAX_WRITE_BYTES } from '../../shards/shards.ts'
import { type Alarm, isPlain, slotOf } from '../format/alarm.ts'
import { bytesOfMessage } from '../format/durable-message.ts'
import { bytesOfOutcome } from '../format/outcome.ts'
import { bytesOfRow, checkNesting } from '../format/row-format.ts'
import { eventRow } from '../format/row-keys.ts'
import { bytesOfCollections } from '../row/collections.ts'
import { growthOfRecords } from '../row/deduplication.ts'
import type { EntityRow } from '../row/entity-row.ts'
import { bytesOfStashed } from '../row/inbox.ts'
import type { Turn } from './turn.ts'

const MIB = 1024 * 1024

/** In MiB. */
const MAX_STATE = 1
const MAX_ROW = 1
const MAX_LISTED = 15
/** Leaves room in a write for the deduplication records. */
const MAX_TURN = 3
const MAX_OUTBOX = 64
/** Nodes accept messages of 16 MiB by default. */
const MAX_ANSWER = 15
/** Each write of an entity contains all of its alarms. */
const MAX_ALARMS = 1_000
/** These attempts take about 13 s. */
export const MAX_ATTEMPTS = 8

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
  check(row, 'the state', state?.length ?? 0, MAX_STATE)
  if (turn.alarms !== null) checkAlarms(row, turn.alarms, alarms.length)

  let rowBytes = bytesOfRow(state, alarms, turn.declared ?? row.declared, turn.deleted ?? row.deleted)
  rowBytes += row.inbox?.bytes ?? 0
  rowBytes += bytesOfCollections(row.collections?.lastNumbers) + bytesOfCollections(turn.rows?.lastNumbers)
  rowBytes += row.bytesOfTerms(turn.terms ?? row.terms)
  let outcomeBytes = 0
  let idBytes = 0
  for (const [{ receipt }, result] of turn.results) {
    if (receipt?.kind === 'delivery' && result === 'stashed') rowBytes += bytesOfStashed(receipt.message)
    if (receipt?.kind !== 'request') continue
    const { id, name } = receipt
    if (typeof result !== 'string') outcomeBytes += bytesOfOutcome(result)
    if (id !== null) idBytes += bytesOfChange(id.row, 64 + 3 * (id.id.length + name.length))
  }
  let messageBytes = 0
  if (turn.messages !== null) for (const message of turn.messages) messageBytes += bytesOfMessage(row.key, message)
  let otherBytes = messageBytes
  if (turn.events !== null && !turn.isForgotten)
    for (const event of turn.events.slice(-turn.keptEvents))
      otherBytes += bytesOfChange(eventRow(row.key, 0), event.length)
  if (turn.rows !== null && !turn.isForgotten) otherBytes += turn.rows.bytes
  check(row, 'the state, rows, alarms, events and messages of a turn', rowBytes + otherBytes, MAX_TURN)

  rowBytes += (row.requests?.bytes ?? 0) + growthOfRecords(turn.results.size, outcomeBytes)
  otherBytes += idBytes
  const writeBytes = rowBytes + otherBytes + RESERVED_BYTES
  check(row, 'a turn and the deduplication records', writeBytes, MAX_WRITE_BYTES / MIB, 'batch')
  return { rowBytes, otherBytes, messageBytes }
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
  check(row, 'the undelivered messages', bytes, MAX_OUTBOX, 'batch')
}

/** @throws {KeyspaceLimitError} */
export function checkAnswer(row: EntityRow, answer: Uint8Array): void {
  check(row, 'the answer', answer.length, MAX_ANSWER)
}

/** @throws {KeyspaceLimitError} */
export function checkRow(row: EntityRow, what: string, value: Uint8Array): void {
  check(row, what, value.length, MAX_ROW)
}

/** @throws {KeyspaceLimitError} */
export function checkListed(row: EntityRow, collection: string, bytes: number): void {
  if (bytes <= MAX_LISTED * MIB) return
  throw new KeyspaceLimitError(
    'value',
    `the result of listing "${collection}" of ${row.path} exceeds ${MAX_LISTED} MiB; read the rows in pages, with a smaller limit`,
  )
}

/** The number of attempts for a durable message whose turn fails with this error. */
export function attemptsAfter(error: Error): number {
  // A full outbox is backpressure. A value that is too large would fail again.
  if (error instanceof KeyspaceLimitError) return error.reason === 'batch' ? Infinity : 1
  return error instanceof NotSerializableError ? 1 : MAX_ATTEMPTS
}

/** Calls an encoder, and names the entity and the value in its error. @throws {NotSerializableError} */
export function encoded<T>(row: EntityRow, what: string, encode: () => T): T {
  try {
    return encode()
  } catch (error) {
    const subject = `${what} of ${row.path} cannot be encoded: value`
    if (error instanceof NotSerializableError)
      error.message = error.message.replace(/^message ".*?" cannot be encoded: payload/s, () => subject)
    throw error
  }
}

/** @param reason `batch` if the same turn may fit later */
function check(row: EntityRow, what: string, bytes: number, maxMiB: number, reason: 'value' | 'batch' = 'value'): void {
  if (bytes <= maxMiB * MIB) return
  const limit = `at most ${Math.round(maxMiB)} MiB is allowed, so spread the data over several turns or keys`
  throw new KeyspaceLimitError(
    reason,
    `the size of ${what} of ${row.path} (${bytes} bytes) exceeds the limit; ${limit}`,
  )
}
