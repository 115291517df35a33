/*
 * The stored form of an entity's row, version 1. Its shape lets preview 2 read it and write it back:
 * - That version keeps a record whose fifth field it does not know, so the inbox is stored as records.
 * - It keeps an alarm that is never due, and deletes it in `forget`. So the extension is stored as such an alarm.
 * Beside such nodes, versions up to 0.1.0 have written the inbox and the garbage to a side row, which is still read.
 */
import { slotOf } from '@troupe/strategies/internal'
import {
  type Alarm,
  bytesOfAlarm,
  type CrashRecord,
  isPlain,
  type PackedAlarm,
  type PackedRepetition,
  packAlarm,
  packRepetition,
  unpackAlarm,
} from './alarm.ts'
import type { EntityCodec } from './codec.ts'
import { type EncodedMessage, type PackedStamp, packStamp, type Stamp, unpackStamp } from './durable-message.ts'
import { loadedFailure, type Outcome, type StoredFailure, storedFailure } from './outcome.ts'
import { hasPatches } from './stored-values.ts'

/** The content of an entity's row. `EntityRow` explains the fields. */
export interface SavedRow {
  readonly state: Uint8Array | null
  readonly stateVersion: number
  readonly sessions: readonly SavedSession[]
  readonly marks: readonly Mark[]
  readonly stashed: readonly EncodedMessage[]
  readonly alarms: readonly Alarm[]
  readonly declared: readonly string[]
  readonly deleted: readonly string[]
  readonly terms: readonly string[]
  readonly lastEvent: number
  readonly keptEvents: number
  readonly garbage: readonly EventRange[]
  readonly collections: SavedCollections | null
  readonly crashes: ReadonlyMap<string, CrashRecord> | null
}

/** The requests of one sending node that it may retry. */
export interface SavedSession {
  readonly client: string
  readonly requests: SavedRequest[]
  /** All requests up to this one count as handled, with an outcome that was not kept. */
  collapsed: KeptNumber | null
}

export interface KeptNumber {
  readonly number: number
  /** By the wall clock. The sender will have given up by then. */
  readonly keptUntilMs: number
}

export interface SavedRequest extends KeptNumber {
  /** Null while the reply is deferred, and if it was not kept. */
  readonly outcome: Outcome | null
}

/** A high-water mark: all messages to this entity from a span of one entity type are handled, up to a stamp. */
export interface Mark {
  readonly type: string
  readonly storage: string
  readonly from: string
  readonly to: string | null
  readonly stamp: Stamp
  /** By the wall clock. {@link NEVER} until the senders are known to have deleted those messages. */
  keptUntilMs: number
}

/** An inclusive range of event numbers. */
export interface EventRange {
  readonly first: number
  readonly last: number
}

export interface SavedCollections {
  readonly generation: string | null
  readonly lastNumbers: ReadonlyMap<string, number>
  readonly hasGarbage: boolean
}

export const NEVER: number = Number.MAX_SAFE_INTEGER
export const NONE: readonly never[] = []

type PackedRow = readonly [
  version: 1,
  /** Null after `forget`. */
  state: Uint8Array | null,
  records: readonly PackedRecord[],
  alarms: readonly (PlainAlarm | readonly [name: null, never: number, extension: Extension])[],
  stateVersion: number,
  lastEvent: number,
  keptEvents: number,
  declared?: readonly string[],
  garbage?: readonly PackedRange[],
  deleted?: readonly string[],
]

type PlainAlarm = readonly [
  name: string,
  atMs: number,
  payload: unknown,
  repetition?: PackedRepetition | undefined,
  mark?: string,
]

/** The parts of an entity that preview 2 does not have. */
type Extension = readonly [
  collections?: PackedCollections | undefined,
  alarms?: readonly PackedAlarm[],
  terms?: readonly string[],
  /** Absent in rows of preview 3. */
  crashes?: readonly (readonly [key: string, record: CrashRecord])[],
]

type PackedCollections = readonly [
  generation: string | null,
  lastNumbers: readonly (readonly [collection: string, number: number])[],
  hasGarbage: boolean,
]

type PackedRange = readonly [first: number, last: number]

type PackedSide = readonly [version: 1, inbox: readonly PackedRecord[], garbage: readonly PackedRange[]]

type PackedRecord = readonly [
  client: string,
  number: number,
  keptUntilMs: number,
  answer: Uint8Array | null,
  more?:
    | readonly ['failure', StoredFailure]
    | readonly ['collapsed']
    | readonly ['mark', type: string, storage: string, from: string, to: string | null, stamp: PackedStamp]
    | readonly ['stashed', name: string, payload: Uint8Array, identity?: string | null],
]

const NO_ROW: PackedRow = [1, null, NONE, NONE, 1, 0, 0]
/** The client name of the inbox's records. No node has this uid. */
const INBOX = '@'

// Encoding

export function encodeRow(row: SavedRow, codec: EntityCodec): Uint8Array {
  const { state, stateVersion, lastEvent, keptEvents, declared, garbage, deleted } = row
  const records = packSessions(row.sessions)
  packInbox(row, records)
  const alarms: PackedRow[3][number][] = packPlainAlarms(row.alarms.filter(isInline), codec)
  const extension = packExtension(row)
  if (extension !== null) alarms.push([null, NEVER, extension])
  const fields: unknown[] = [1, state, records, alarms, stateVersion, lastEvent, keptEvents]
  if (declared.length + garbage.length + deleted.length > 0) fields.push(declared, garbage.map(packRange), deleted)
  return codec.encodeStored(fields)
}

/** The payloads of alarms are nested deeper in a row than when they were encoded alone. @throws {NotSerializableError} */
export function checkNesting(alarms: readonly Alarm[], codec: EntityCodec): void {
  codec.viewStored([
    packPlainAlarms(
      alarms.filter(({ payload }) => !hasPatches(payload)),
      codec,
    ),
  ])
}

/** The maximum stored size of the user's data in a row. */
export function bytesOfRow(
  state: Uint8Array | null,
  alarms: readonly Alarm[],
  declared: readonly string[],
  deleted: readonly string[],
): number {
  let bytes = state?.length ?? 0
  for (const alarm of alarms) bytes += bytesOfAlarm(alarm)
  for (const declaration of declared) bytes += 8 + 3 * declaration.length
  for (const name of deleted) bytes += 8 + 3 * name.length
  return bytes
}

function packSessions(sessions: readonly SavedSession[]): PackedRecord[] {
  const records: PackedRecord[] = []
  for (const { client, requests, collapsed } of sessions) {
    for (const { number, keptUntilMs, outcome } of requests)
      if (outcome === null || outcome instanceof Uint8Array) records.push([client, number, keptUntilMs, outcome])
      else records.push([client, number, keptUntilMs, null, ['failure', storedFailure(outcome)]])
    if (collapsed !== null) records.push([client, collapsed.number, collapsed.keptUntilMs, null, ['collapsed']])
  }
  return records
}

function packInbox({ marks, stashed }: SavedRow, records: PackedRecord[]): void {
  for (const { type, storage, from, to, stamp, keptUntilMs } of marks)
    records.push([INBOX, 0, keptUntilMs, null, ['mark', type, storage, from, to, packStamp(stamp)]])
  for (const { name, payload, identity = null } of stashed)
    records.push([INBOX, 0, NEVER, null, ['stashed', name, payload, identity]])
}

/** Whether an alarm is stored with its payload as a part of the row's own tree. */
function isInline(alarm: Alarm): boolean {
  return isPlain(alarm) && !hasPatches(alarm.payload)
}

function packPlainAlarms(alarms: readonly Alarm[], codec: EntityCodec): PlainAlarm[] {
  return alarms.map(({ name, atMs, payload, repetition, mark }) => {
    const value = codec.decode(payload)
    if (mark !== undefined)
      return [name, atMs, value, repetition === null ? undefined : packRepetition(repetition), mark]
    return repetition === null ? [name, atMs, value] : [name, atMs, value, packRepetition(repetition)]
  })
}

function packExtension({ collections, alarms, terms, crashes }: SavedRow): Extension | null {
  const extended = alarms.filter((alarm) => !isInline(alarm)).map(packAlarm)
  const packed = collections === null ? undefined : packCollections(collections)
  if (crashes !== null) return [packed, extended, terms, [...crashes]]
  return packed === undefined && extended.length + terms.length === 0 ? null : [packed, extended, terms]
}

function packCollections({ generation, lastNumbers, hasGarbage }: SavedCollections): PackedCollections {
  return [generation, [...lastNumbers], hasGarbage]
}

function packRange({ first, last }: EventRange): PackedRange {
  return [first, last]
}

// Decoding

/** @param value null for an entity that has only a side row */
export function decodeRow(value: Uint8Array | null, side: Uint8Array | null, codec: EntityCodec): SavedRow {
  const packed = value === null ? NO_ROW : (codec.decode(value) as PackedRow)
  const [_version, state, records, alarms, stateVersion, lastEvent, keptEvents, declared, garbage, deleted] = packed
  const [_sideVersion, sideRecords = NONE, sideGarbage] = side === null ? [] : (codec.decode(side) as PackedSide)
  const [collections, extended = NONE, terms = NONE, crashes] = extensionOf(alarms)
  const { sessions, marks, stashed } = unpackRecords([...records, ...sideRecords])
  return {
    state: state?.slice() ?? null,
    stateVersion,
    sessions,
    marks,
    stashed,
    alarms: unpackAlarms(alarms, extended, codec),
    declared: declared ?? NONE,
    deleted: deleted ?? NONE,
    terms,
    lastEvent,
    keptEvents,
    garbage: (sideGarbage ?? garbage ?? NONE).map(unpackRange),
    collections: collections === undefined ? null : unpackCollections(collections),
    crashes: crashes === undefined ? null : new Map(crashes),
  }
}

/** The user's data in a row that another codec has decoded. */
export function userDataOf(
  fields: unknown,
): Pick<SavedRow, 'state' | 'stateVersion' | 'lastEvent' | 'keptEvents' | 'garbage' | 'collections'> {
  const [_version, state, _records, alarms, stateVersion, lastEvent, keptEvents, _declared, garbage = NONE] =
    fields as PackedRow
  const [collections] = extensionOf(alarms)
  return {
    state,
    stateVersion,
    lastEvent,
    keptEvents,
    garbage: garbage.map(unpackRange),
    collections: collections === undefined ? null : unpackCollections(collections),
  }
}

function extensionOf(alarms: PackedRow[3]): Extension {
  const [_name, _atMs, extension = []] = alarms.findLast(([name]) => name === null) ?? []
  return extension as Extension
}

function unpackRecords(records: readonly PackedRecord[]): Pick<SavedRow, 'sessions' | 'marks' | 'stashed'> {
  const sessions = new Map<string, SavedSession>()
  const marks: Mark[] = []
  const stashed: EncodedMessage[] = []
  for (const [client, number, keptUntilMs, answer, more] of records) {
    if (more?.[0] === 'mark') {
      const [_kind, type, storage, from, to, stamp] = more
      marks.push({ type, storage, from, to, stamp: unpackStamp(stamp), keptUntilMs })
    } else if (more?.[0] === 'stashed') {
      const [_kind, name, payload, identity] = more
      stashed.push({ name, payload: payload.slice(), ...(identity && { identity }) })
    } else {
      const session = sessions.getOrInsertComputed(client, () => ({ client, requests: [], collapsed: null }))
      if (more === undefined) session.requests.push({ number, keptUntilMs, outcome: answer?.slice() ?? null })
      else if (more[0] === 'failure') session.requests.push({ number, keptUntilMs, outcome: loadedFailure(more[1]) })
      else session.collapsed = { number, keptUntilMs }
    }
  }
  return { sessions: [...sessions.values()], marks, stashed }
}

function unpackAlarms(plain: PackedRow[3], extended: readonly PackedAlarm[], codec: EntityCodec): readonly Alarm[] {
  if (plain.length === 0) return NONE
  const bySlot = new Map<string, Alarm>()
  for (const alarm of extended.map(unpackAlarm)) bySlot.set(slotOf(alarm), { ...alarm, payload: alarm.payload.slice() })
  // A node of preview 2 may have set an alarm with the name of an extended one, which it thereby replaces.
  for (const [name, atMs, payload, repetition = null, mark] of plain)
    if (name !== null)
      bySlot.set(name, unpackAlarm([name, atMs, codec.encodeStored(payload), repetition, null, null, 0, false, mark]))
  return [...bySlot.values()].sort((a, b) => a.atMs - b.atMs)
}

function unpackRange([first, last]: PackedRange): EventRange {
  return { first, last }
}

function unpackCollections([generation, lastNumbers, hasGarbage]: PackedCollections): SavedCollections {
  return { generation, lastNumbers: new Map(lastNumbers), hasGarbage }
}

/**
 * Rewrites the sender storage ids in the marks of an encoded state row or side row.
 *
 * @param idOf returns the new id, or the same one
 */
export function withStorageIds(
  value: Uint8Array,
  isSide: boolean,
  codec: EntityCodec,
  idOf: (type: string, storage: string) => string,
): Uint8Array {
  const fields = codec.decode(value) as readonly unknown[]
  const at = isSide ? 1 : 2
  const records = fields[at] as readonly PackedRecord[]
  if (!records.some(([client]) => client === INBOX)) return value
  const renamed = records.map((record): PackedRecord => {
    const [client, number, keptUntilMs, answer, more] = record
    if (more?.[0] !== 'mark') return record
    const [kind, type, storage, ...span] = more
    return [client, number, keptUntilMs, answer, [kind, type, idOf(type, storage), ...span]]
  })
  return codec.encodeStored(fields.with(at, renamed))
}
