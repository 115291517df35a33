/** The stored form of an entity's row and of its alarms. */
import type { Crashes } from '@troupe/core/internal'
import type { EntityTypes } from '../api/types.ts'
import type { Repetition } from '../context/alarms.ts'
import type { StoredCollections } from '../row/collections.ts'
import type { EventRange } from '../row/event-log.ts'
import type { StoredFailure } from './outcome.ts'
import type { Stamp } from './region-protocol.ts'

/** A message scheduled for an entity, or a job. An entity has at most one alarm per name and id. */
export interface Alarm {
  readonly name: string
  /** Encoded. */
  readonly payload: Uint8Array
  /** By the wall clock. */
  readonly atMs: number
  /** Null for a one-time alarm. */
  readonly repetition: Repetition | null
  readonly id: string | null
  /** Null to retry every second, without a limit. */
  readonly retry: Retry | null
  readonly failures: number
  /** Whether it is a job that starts with each incarnation, whatever its time. */
  readonly isRunning: boolean
}

export type Retry = readonly [
  attempts: number,
  minMs: number,
  maxMs: number,
  onGiveUp: string | null,
  timeoutMs?: number,
]

/** The interruptions of a job, an alarm or a durable message. A running job without a record has had none. */
export interface CrashRecord extends Crashes {
  /** How often its process has lost the shard because it was blocked. */
  readonly blocks: number
  /** Whether it may be running, and if so, whether other interrupted work runs in that process. */
  readonly phase: 'idle' | 'shared' | 'alone'
  /** The earliest start, by the wall clock. */
  readonly untilMs: number
  /** Replaces the name of its handler in reports. */
  readonly title: string | null
}

/** Identifies an alarm among those of its entity. */
export function slotOf({ name, id }: Pick<Alarm, 'name' | 'id'>): string {
  return id === null ? name : `${name}\0${id}`
}

/** Whether a node of the first release can run an alarm. Any other alarm is stored in the extension. */
export function isPlain({ id, retry, failures, isRunning }: Alarm): boolean {
  return id === null && retry === null && failures === 0 && !isRunning
}

/*
 * The stored format is version 1. Nodes of the first release read it during a rolling update, and write it back:
 * - They ignore the fifth field of a record, and keep the record unless 512 KiB of later answers follow it.
 * - They ignore and drop the fields after `keptEvents`. That is correct for `declared` and `deleted`: those nodes set the alarms
 *   of each setup, and save the defaults of deleted fields.
 * So while such a node is a member, the inbox and the garbage are written to a side row instead, which that node never touches.
 * - They keep an alarm that is never due, and delete it in `forget`. So the extension is stored as such an alarm: it survives their
 *   writes and a rollback, and ends with the entity.
 */
export type Stored = readonly [
  version: 1,
  /** Null after `forget`. */
  state: Uint8Array | null,
  records: readonly StoredRecord[],
  alarms: readonly (StoredAlarm | readonly [name: null, never: number, extension: Extension])[],
  stateVersion: number,
  lastEvent: number,
  keptEvents: number,
  declared?: readonly string[],
  garbage?: readonly EventRange[],
  deleted?: readonly string[],
]

type StoredAlarm = readonly [name: string, atMs: number, payload: unknown, repetition?: Repetition]

/** The parts of an entity that the first release does not have. */
export type Extension = readonly [
  collections?: StoredCollections | undefined,
  alarms?: readonly ExtendedAlarm[],
  terms?: readonly string[],
  /** Versions without this field drop it, which only restarts the counts. */
  crashes?: readonly (readonly [key: string, record: CrashRecord])[],
]

export type ExtendedAlarm = readonly [
  name: string,
  atMs: number,
  payload: Uint8Array,
  repetition: Repetition | null,
  id: string | null,
  retry: Retry | null,
  failures: number,
  isRunning: boolean,
]

export type StoredSide = readonly [version: 1, inbox: readonly StoredRecord[], garbage: readonly EventRange[]]

export type StoredRecord = readonly [
  client: string,
  number: number,
  keptUntilMs: number,
  answer: Uint8Array | null,
  more?:
    | readonly ['failure', StoredFailure]
    | readonly ['collapsed']
    | readonly ['mark', type: string, storage: string, from: string, to: string | null, stamp: Stamp]
    | readonly ['stashed', name: string, payload: Uint8Array],
]

export const NONE: readonly never[] = []
export const NO_ROW: Stored = [1, null, NONE, NONE, 1, 0, 0]
export const NO_SIDE: StoredSide = [1, NONE, NONE]
/** The client name of the inbox's records. No node has this uid. */
export const INBOX = '@'

/** The maximum stored size of the user's data in a row. */
export function bytesOfRow(
  state: Uint8Array | null,
  alarms: readonly Alarm[],
  declared: readonly string[],
  deleted: readonly string[],
): number {
  let bytes = state?.length ?? 0
  for (const alarm of alarms) {
    const { name, payload, repetition, id, retry } = alarm
    bytes += 32 + payload.length + 3 * (name.length + (repetition?.join().length ?? 0))
    if (!isPlain(alarm)) bytes += 80 + 3 * ((id?.length ?? 0) + (retry?.[3]?.length ?? 0))
  }
  for (const declaration of declared) bytes += 8 + 3 * declaration.length
  for (const name of deleted) bytes += 8 + 3 * name.length
  return bytes
}

/** The alarms as they are stored in a row, nested one level deep. */
export function storedAlarms(alarms: readonly Alarm[], types: EntityTypes): StoredAlarm[] {
  return alarms.map(({ name, atMs, payload, repetition }) =>
    repetition === null ? [name, atMs, types.decode(payload)] : [name, atMs, types.decode(payload), repetition],
  )
}

export function loadedAlarms(row: Stored, types: EntityTypes): readonly Alarm[] {
  if (row[3].length === 0) return NONE
  const alarms = new Map<string, Alarm>()
  const add = (alarm: Alarm): unknown => alarms.set(slotOf(alarm), alarm)
  for (const [name, atMs, payload, repetition, id, retry, failures, isRunning] of extensionOf(row)[1] ?? NONE)
    add({ name, atMs, payload: payload.slice(), repetition, id, retry, failures, isRunning })
  // A node of the first release may have set an alarm with the name of an extended one, which it thereby replaces.
  for (const [name, atMs, payload, repetition = null] of row[3])
    if (name !== null)
      add({
        name,
        atMs,
        payload: types.encodeStored(payload),
        repetition,
        id: null,
        retry: null,
        failures: 0,
        isRunning: false,
      })
  return [...alarms.values()].sort((a, b) => a.atMs - b.atMs)
}

/** The encoded state in a decoded row; null if there is none. */
export function savedState(row: unknown): Uint8Array | null {
  return (row as Stored)[1]
}

/** The generation of the collections in a decoded row; null if there are none, and undefined if there is no garbage either. */
export function savedGeneration(row: unknown): string | null | undefined {
  return extensionOf(row as Stored)[0]?.[0]
}

export function extensionOf([, , , alarms]: Stored): Extension {
  return alarms.findLast((alarm) => alarm[0] === null)?.[2] ?? []
}

/** The `version` of the program that saved the state of a decoded row. */
export function savedStateVersion(row: unknown): number {
  return (row as Stored)[4]
}

/**
 * Rewrites the sender storage ids in the marks of an encoded state row or side row.
 *
 * @param idOf returns the new id, or the same one
 */
export function withStorageIds(
  value: Uint8Array,
  isSide: boolean,
  types: EntityTypes,
  idOf: (type: string, storage: string) => string,
): Uint8Array {
  const fields = types.decode(value) as readonly unknown[]
  const at = isSide ? 1 : 2
  const records = fields[at] as readonly StoredRecord[]
  if (!records.some(([client]) => client === INBOX)) return value
  const renamed = records.map((record): StoredRecord => {
    const [client, number, keptUntilMs, answer, more] = record
    if (more?.[0] !== 'mark') return record
    const [kind, type, storage, ...span] = more
    return [client, number, keptUntilMs, answer, [kind, type, idOf(type, storage), ...span]]
  })
  return types.encodeStored(fields.with(at, renamed))
}
