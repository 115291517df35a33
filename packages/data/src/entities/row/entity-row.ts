import type { Change, StoredRow } from '../../rows/operations.ts'
import { type Alarm, type CrashRecord, isPlain } from '../format/alarm.ts'
import type { EntityCodec } from '../format/codec.ts'
import { isRecurring, stampOf } from '../format/recurrence.ts'
import { pathOf } from '../format/region-protocol.ts'
import { bytesOfRow, decodeRow, encodeRow, NEVER, NONE, type SavedRow } from '../format/row-format.ts'
import { alarmRow, indexRow, sideRow, stateRow } from '../format/row-keys.ts'
import { bytesOfCollections, Collections } from './collections.ts'
import { Deduplication } from './deduplication.ts'
import { EventLog } from './event-log.ts'
import { Inbox } from './inbox.ts'
import { TERM_BYTES } from './indexes.ts'

/** The index time of an entity with stashed messages, running jobs or rows to sweep, which wakes it at each claim. */
export const AT_CLAIM = 0
/** With a key and a title of the usual lengths. */
const CRASH_RECORD_BYTES = 256
const EMPTY = new Uint8Array()
/** An entity that has something to clean up is woken after this time. */
export const CLEAN_UP_MS = 60_000

/** The type of an entity. */
export interface RowType {
  readonly name: string
  readonly codec: EntityCodec
  /** See `Entity`. */
  readonly wrapsValues: boolean
}

/**
 * The durable part of an entity after its last applied turn. Only `applyEffects` changes the user's data.
 *
 * Invariant: once all changes from `takeChanges` are applied, the alarm index has a row for each time in `#indexed`.
 */
export class EntityRow {
  readonly type: RowType
  readonly key: string
  /** 0 while no row is stored. */
  revision = 0
  /** Encoded; null if the entity has none. */
  state: Uint8Array | null = null
  /** The state version of the program that saved the state. */
  stateVersion = 1
  /** Earliest first. */
  alarms: readonly Alarm[] = NONE
  /** The declarations of alarms in the setup that have taken effect. */
  declared: readonly string[] = NONE
  /** Fields of the initial state that handlers have deleted. A load does not add them again. */
  deleted: readonly string[] = NONE
  /** The values of the state in the declared indexes. */
  terms: readonly string[] = NONE
  log: EventLog | null = null
  collections: Collections | null = null
  requests: Deduplication | null = null
  inbox: Inbox | null = null
  /** Only the `CrashGuard` changes them. */
  crashes: Map<string, CrashRecord> | null = null
  /** The side row of an earlier version, encoded, until the next write deletes it; null if there is none. */
  side: Uint8Array | null
  #indexed: readonly number[] = NONE
  /** The terms that have a row. */
  #savedTerms: readonly string[] = NONE
  /** The time at which the entity is woken to clean up; null for never. */
  #cleanUpMs: number | null = null

  /** @param stored null for an entity without a row */
  constructor(type: RowType, key: string, stored: StoredRow | null, side: Uint8Array | null = null) {
    this.type = type
    this.key = key
    this.side = side
    if (stored === null && side === null) return
    const saved = decodeRow(stored?.value ?? null, side, type.codec)
    this.revision = stored?.revision ?? 0
    this.state = saved.state
    this.stateVersion = saved.stateVersion
    this.alarms = saved.alarms
    this.declared = saved.declared
    this.deleted = saved.deleted
    this.terms = saved.terms
    if (saved.lastEvent > 0 || saved.garbage.length > 0)
      this.log = new EventLog(saved.lastEvent, saved.keptEvents, saved.garbage)
    if (saved.collections !== null) this.collections = new Collections(saved.collections)
    if (saved.sessions.length > 0) this.requests = new Deduplication(saved.sessions)
    if (saved.marks.length + saved.stashed.length > 0) this.inbox = new Inbox(saved.marks, saved.stashed)
    if (saved.crashes !== null) this.crashes = new Map(saved.crashes)
    this.#savedTerms = saved.terms
    this.#indexed = this.#wakeTimes
  }

  get path(): string {
    return pathOf(this.type.name, this.key)
  }

  /** Whether the entity has a state or collections. */
  get exists(): boolean {
    return this.state !== null || (this.collections?.generation ?? null) !== null
  }

  /** Whether the entity has no user data. Its row is then kept only while a sender may retry a message. */
  get isEmpty(): boolean {
    return !this.exists && this.alarms.length === 0 && this.declared.length === 0 && !this.#hasStash
  }

  get #hasStash(): boolean {
    return this.inbox !== null && this.inbox.stashed.size > 0
  }

  /** Whether the entity has work without a message: a running job, or rows to sweep. */
  get isBusy(): boolean {
    return this.collections?.hasGarbage === true || this.alarms.some(({ isRunning }) => isRunning)
  }

  /** The maximum stored size. */
  get bytes(): number {
    return (
      bytesOfRow(this.state, this.alarms, this.declared, this.deleted) +
      bytesOfCollections(this.collections?.lastNumbers) +
      this.bytesOfTerms(this.terms) +
      CRASH_RECORD_BYTES * (this.crashes?.size ?? 0) +
      (this.inbox?.bytes ?? 0) +
      (this.requests?.bytes ?? 0)
    )
  }

  /** The maximum size of the changes that give the entity these terms. */
  bytesOfTerms(terms: readonly string[]): number {
    return TERM_BYTES * (terms.length + Math.max(this.terms.length, this.#savedTerms.length))
  }

  /** Whether a row of an index belongs to one of the entity's terms. */
  hasIndexRow(row: string): boolean {
    return this.terms.some((term) => indexRow(term, this.key) === row)
  }

  // The alarm index

  /**
   * The index times of the first plain alarm and of the first other one. The stored format has the other one a millisecond late, so
   * that alarms at round times share no row.
   */
  get alarmTimes(): readonly number[] {
    if (this.alarms.length === 0) return NONE
    const plain = this.alarms.find(isPlain)
    const extended = this.alarms.find((alarm) => !isPlain(alarm) && !alarm.isRunning)
    return [plain?.atMs, extended && Math.min(NEVER, extended.atMs + 1)].filter((atMs) => atMs !== undefined)
  }

  get #wakesAtClaim(): boolean {
    return this.#hasStash || this.isBusy
  }

  /** The times that the index should have. */
  get #wakeTimes(): readonly number[] {
    if (this.alarms.length === 0 && this.#cleanUpMs === null && !this.#wakesAtClaim) return NONE
    const times = [...this.alarmTimes, this.#cleanUpMs, this.#wakesAtClaim ? AT_CLAIM : null]
    return [...new Set(times)].filter((atMs) => atMs !== null)
  }

  /** Called when an index row is due. @returns true if it is not an alarm: the entity must then clean up and save */
  indexedAt(atMs: number): boolean {
    if (this.alarmTimes.includes(atMs) || (atMs === AT_CLAIM && this.#wakesAtClaim)) return false
    if (!this.#indexed.includes(atMs)) this.#indexed = [...this.#indexed, atMs]
    if (atMs === this.#cleanUpMs) this.#cleanUpMs = null
    return true
  }

  /** The time at which the current claim must wake the entity; undefined for never. */
  get wakeMs(): number | undefined {
    const times = this.alarmTimes
    return times.length === 0 ? (this.#cleanUpMs ?? undefined) : Math.min(this.#cleanUpMs ?? NEVER, ...times)
  }

  // Writes

  /**
   * Takes the changes since the last call. The caller must save them atomically, and in the order of the calls.
   *
   * @param changes receives the changes to the entity's other rows
   * @param spareBytes room for the deletion of old events
   * @returns the change to the row itself
   */
  takeChanges(changes: Change[], wallMs: number, spareBytes: number): Change {
    const { key, type } = this
    this.log?.takeChanges(key, changes, spareBytes)
    const saved = this.#saved(wallMs)
    const { garbage, collections, terms, crashes } = saved
    const isOver = this.isEmpty && garbage.length + terms.length === 0 && collections === null && crashes === null
    const keptUntilMs = isOver ? lastExpiryOf(saved) : NEVER
    const mustCleanUp = garbage.length > 0 || (isOver && keptUntilMs === NEVER) || this.inbox?.needsCheck === true
    this.#cleanUpMs = mustCleanUp ? (this.#cleanUpMs ?? Math.ceil(wallMs) + CLEAN_UP_MS) : null
    this.#index(changes, wallMs)
    if (this.side !== null) changes.push({ key: sideRow(key), value: null })
    this.side = null
    const value = keptUntilMs > 0 ? encodeRow(saved, type.codec) : null
    return changeOf(stateRow(key), value, keptUntilMs)
  }

  #saved(wallMs: number): SavedRow {
    const { inbox, log, crashes } = this
    return {
      state: this.state,
      stateVersion: this.stateVersion,
      sessions: this.requests?.saved(wallMs) ?? NONE,
      marks: inbox?.prune(wallMs) ?? NONE,
      stashed: inbox === null ? NONE : [...inbox.stashed],
      alarms: this.alarms,
      declared: this.declared,
      deleted: this.deleted,
      terms: this.terms,
      lastEvent: log?.last ?? 0,
      keptEvents: log?.kept ?? 0,
      garbage: log?.garbage ?? NONE,
      collections: this.collections?.saved ?? null,
      crashes: crashes !== null && crashes.size > 0 ? crashes : null,
    }
  }

  #stampAt(atMs: number, wallMs: number): Uint8Array {
    const recurs = this.alarmTimes.includes(atMs) && this.alarms.some((alarm) => isRecurring(alarm, this.type.codec))
    return recurs ? stampOf(wallMs) : EMPTY
  }

  #index(changes: Change[], wallMs: number): void {
    const { key } = this
    const wanted = this.#wakeTimes
    for (const atMs of this.#indexed)
      if (!wanted.includes(atMs)) changes.push({ key: alarmRow(atMs, key), value: null })
    for (const atMs of wanted)
      if (!this.#indexed.includes(atMs)) changes.push({ key: alarmRow(atMs, key), value: this.#stampAt(atMs, wallMs) })
    this.#indexed = wanted
    for (const term of this.#savedTerms)
      if (!this.terms.includes(term)) changes.push({ key: indexRow(term, key), value: null })
    for (const term of this.terms)
      if (!this.#savedTerms.includes(term)) changes.push({ key: indexRow(term, key), value: EMPTY })
    this.#savedTerms = this.terms
  }
}

/** The time until which a sender may retry a message that the row records; 0 if it records none. */
function lastExpiryOf({ sessions, marks }: SavedRow): number {
  let lastMs = 0
  for (const { requests, collapsed } of sessions) {
    for (const { keptUntilMs } of requests) lastMs = Math.max(lastMs, keptUntilMs)
    lastMs = Math.max(lastMs, collapsed?.keptUntilMs ?? 0)
  }
  for (const { keptUntilMs } of marks) lastMs = Math.max(lastMs, keptUntilMs)
  return lastMs
}

function changeOf(key: string, value: Uint8Array | null, keptUntilMs: number): Change {
  return value === null || keptUntilMs === NEVER ? { key, value } : { key, value, expiresAtMs: keptUntilMs }
}
