import { NotSerializableError } from '@troupe/core'
import { KeyspaceLimitError } from '../../rows/errors.ts'
import { bytesOfChange, MAX_WRITE_BYTES } from '../../shards/shards.ts'
import type { Activation } from '../activation/activation.ts'
import { Delivery, Request } from '../activation/inbound.ts'
import { bytesOfOutcome } from '../format/outcome.ts'
import { type Alarm, bytesOfRow, isPlain, storedAlarms } from '../format/row-format.ts'
import { eventRow } from '../format/row-keys.ts'
import { bytesOfCollections } from '../row/collections.ts'
import { growthOfRecords } from '../row/deduplication.ts'
import { bytesOfStashed } from '../row/inbox.ts'
import { bytesOfMessage } from '../shard/outbox.ts'
import { RESERVED_BYTES } from '../shard/output-gate.ts'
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
const MAX_ATTEMPTS = 8

/** Upper bounds of the stored size of an entity's row after a turn, and of the other rows that the turn changes. */
export interface TurnSize {
  readonly rowBytes: number
  readonly otherBytes: number
}

/**
 * Checks a turn against the limits, so that its write cannot be rejected.
 *
 * @param state the entity's state after the turn; `alarms` likewise
 * @throws {KeyspaceLimitError}
 */
export function measure(
  activation: Activation,
  turn: Turn,
  state: Uint8Array | null,
  alarms: readonly Alarm[],
): TurnSize {
  const { key, shard } = activation
  const row = activation.row!
  check(activation, 'the state', state?.length ?? 0, MAX_STATE)

  // Alarm payloads are nested deeper in a row than when they were encoded alone.
  if (turn.alarms !== null) {
    const { types } = shard.region
    const added = [...turn.alarms.values()].filter((alarm) => alarm !== null)
    encoded(activation, 'the alarms', () => types.carrier.storedCodec.encode([storedAlarms(added, types)]))
    if (alarms.length > Math.max(MAX_ALARMS, row.alarms.length) && !added.every(isPlain))
      throw new KeyspaceLimitError(
        'value',
        `${activation.path} has too many alarms and jobs (${alarms.length}); at most ${MAX_ALARMS} are allowed, ` +
          'so store the deadlines in ctx.rows and set an alarm only for the earliest one',
      )
  }

  let rowBytes =
    bytesOfRow(state, alarms, turn.declared ?? row.declared, turn.deleted ?? row.deleted) + (row.inbox?.bytes ?? 0)
  rowBytes += bytesOfCollections(row.collections?.lastNumbers) + bytesOfCollections(turn.rows?.lastNumbers)
  rowBytes += row.bytesOfTerms(turn.terms ?? row.terms)
  let outcomeBytes = 0
  let idBytes = 0
  for (const [message, result] of turn.results) {
    if (message instanceof Delivery && result === 'stashed') rowBytes += bytesOfStashed(message.message)
    if (!(message instanceof Request)) continue
    if (typeof result !== 'string') outcomeBytes += bytesOfOutcome(result)
    if (message.id !== null)
      idBytes += bytesOfChange(message.id.row, 64 + 3 * (message.id.id.length + message.name.length))
  }
  let otherBytes = 0
  if (turn.messages !== null) for (const message of turn.messages) otherBytes += bytesOfMessage(key, message)
  const outboxBytes = otherBytes === 0 ? 0 : shard.outbox.bytesOf(key) + otherBytes
  if (turn.events !== null && !turn.isForgotten)
    for (const event of turn.events.slice(-turn.keptEvents)) otherBytes += bytesOfChange(eventRow(key, 0), event.length)
  if (turn.rows !== null && !turn.isForgotten) otherBytes += turn.rows.bytes
  check(activation, 'the state, rows, alarms, events and messages of a turn', rowBytes + otherBytes, MAX_TURN)
  check(activation, 'the undelivered messages', outboxBytes, MAX_OUTBOX, 'batch')

  rowBytes += (row.requests?.bytes ?? 0) + growthOfRecords(turn.results.size, outcomeBytes)
  otherBytes += idBytes
  check(
    activation,
    'a turn and the deduplication records',
    rowBytes + otherBytes + RESERVED_BYTES,
    MAX_WRITE_BYTES / MIB,
    'batch',
  )
  return { rowBytes, otherBytes }
}

/** @throws {KeyspaceLimitError} */
export function checkAnswer(activation: Activation, answer: Uint8Array): void {
  check(activation, 'the answer', answer.length, MAX_ANSWER)
}

/** @throws {KeyspaceLimitError} */
export function checkRow(activation: Activation, what: string, value: Uint8Array): void {
  check(activation, what, value.length, MAX_ROW)
}

/** @throws {KeyspaceLimitError} */
export function checkListed({ path }: Activation, collection: string, bytes: number): void {
  if (bytes <= MAX_LISTED * MIB) return
  throw new KeyspaceLimitError(
    'value',
    `the result of listing "${collection}" of ${path} exceeds ${MAX_LISTED} MiB; read the rows in pages, with a smaller limit`,
  )
}

/** The number of attempts for a durable message whose turn fails with this error. */
export function attemptsAfter(error: Error): number {
  // A full outbox is backpressure. A value that is too large would fail again.
  if (error instanceof KeyspaceLimitError) return error.reason === 'batch' ? Infinity : 1
  return error instanceof NotSerializableError ? 1 : MAX_ATTEMPTS
}

/** Calls an encoder, and names the entity and the value in its error. @throws {NotSerializableError} */
export function encoded(activation: Activation, what: string, encode: () => Uint8Array): Uint8Array {
  try {
    return encode()
  } catch (error) {
    const subject = `${what} of ${activation.path} cannot be encoded: value`
    if (error instanceof NotSerializableError)
      error.message = error.message.replace(/^message ".*?" cannot be encoded: payload/s, () => subject)
    throw error
  }
}

/** @param reason `batch` if the same turn may fit later */
function check(
  activation: Activation,
  what: string,
  bytes: number,
  maxMiB: number,
  reason: 'value' | 'batch' = 'value',
): void {
  if (bytes <= maxMiB * MIB) return
  const limit = `at most ${Math.round(maxMiB)} MiB is allowed, so spread the data over several turns or keys`
  throw new KeyspaceLimitError(
    reason,
    `the size of ${what} of ${activation.path} (${bytes} bytes) exceeds the limit; ${limit}`,
  )
}
