import type { Change, StoredRow } from '../../rows/operations.ts'
import { clusterClockOf } from '../../time/cluster-clock.ts'
import type { EntityTypes } from '../api/types.ts'
import { loadedFailure, storedFailure } from '../format/outcome.ts'
import {
  type Alarm,
  bytesOfRow,
  type CrashRecord,
  type ExtendedAlarm,
  type Extension,
  extensionOf,
  INBOX,
  isPlain,
  loadedAlarms,
  NO_ROW,
  NO_SIDE,
  NONE,
  type Stored,
  type StoredRecord,
  type StoredSide,
  storedAlarms,
} from '../format/row-format.ts'
import { alarmRow, indexRow, sideRow, stateRow } from '../format/row-keys.ts'
import { bytesOfCollections, Collections } from './collections.ts'
import { Deduplication } from './deduplication.ts'
import { EventLog } from './event-log.ts'
import { Inbox, NEVER } from './inbox.ts'
import { TERM_BYTES } from './indexes.ts'

const MAX_DEFERRED = 8
/** With a key and a title of the usual lengths. */
const CRASH_RECORD_BYTES = 256
const EMPTY = new Uint8Array()
/** The index time of an entity with stashed messages, running jobs or rows to sweep, which wakes it at each claim. */
export const AT_CLAIM = 0
/** An entity that has something to clean up is woken after this time. */
const CLEAN_UP_MS = 60_000

/**
 * The durable part of an entity after its last committed turn. Only `commit` changes the user's data.
 *
 * Invariant: once all changes returned by `takeChanges` are applied, the alarm index has a row for each time in `#indexed`.
 */
export class EntityRow {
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
  /** The side row, encoded; null if there is none. */
  side: Uint8Array | null
  #indexed: readonly number[] = NONE
  /** The terms that have a row. */
  #savedTerms: readonly string[] = NONE
  /** The time at which the entity is woken to clean up; null for never. */
  #cleanUpMs: number | null = null

  /** @param stored null for an entity without a row */
  constructor(stored: StoredRow | null, types: EntityTypes, side: Uint8Array | null = null) {
    this.side = side
    if (stored === null && side === null) return
    const row = stored === null ? NO_ROW : (types.decode(stored.value) as Stored)
    const [, inbox, sideGarbage] = side === null ? NO_SIDE : (types.decode(side) as StoredSide)
    const [
      ,
      state,
      records,
      ,
      stateVersion,
      lastEvent,
      keptEvents,
      declared = NONE,
      ownGarbage = NONE,
      deleted = NONE,
    ] = row
    const garbage = side === null ? ownGarbage : sideGarbage
    this.revision = stored?.revision ?? 0
    this.state = state?.slice() ?? null
    this.stateVersion = stateVersion
    this.declared = declared
    this.deleted = deleted
    if (lastEvent > 0 || garbage.length > 0) this.log = new EventLog(lastEvent, keptEvents, garbage)
    for (const record of records) this.#load(record)
    for (const record of inbox) this.#load(record)
    const [collections, , terms = NONE, crashes] = extensionOf(row)
    if (crashes !== undefined) this.crashes = new Map(crashes)
    this.terms = terms
    this.#savedTerms = terms
    if (collections !== undefined) this.collections = new Collections(collections)
    this.alarms = loadedAlarms(row, types)
    this.#indexed = this.#wakeTimes
  }

  #load([client, number, keptUntilMs, answer, more]: StoredRecord): void {
    if (more?.[0] === 'mark' || more?.[0] === 'stashed') {
      this.inbox ??= new Inbox()
      if (more[0] === 'stashed') this.inbox.stashed.add({ name: more[1], payload: more[2].slice() })
      else
        this.inbox.marks = [
          ...this.inbox.marks,
          { type: more[1], storage: more[2], from: more[3], to: more[4], stamp: more[5], keptUntilMs },
        ]
      return
    }
    this.requests ??= new Deduplication()
    const session = this.requests.open(client)
    if (more?.[0] === 'collapsed') {
      session.collapsed = { number, keptUntilMs }
      return
    }
    const outcome = more === undefined ? (answer?.slice() ?? null) : loadedFailure(more[1])
    session.settle(session.add(number, keptUntilMs), outcome)
    session.persist()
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

  get #wakesAtClaim(): boolean {
    return this.#hasStash || this.isBusy
  }

  /** Whether the entity has work without a message: a running job, or rows to sweep. */
  get isBusy(): boolean {
    return this.collections?.hasGarbage === true || this.alarms.some(({ isRunning }) => isRunning)
  }

  /**
   * The index times of the first plain alarm and of the first extended one. A node of the first release deletes the index row of a
   * plain alarm, so the other one is a millisecond late: alarms at round times must not share a row.
   */
  get alarmTimes(): readonly number[] {
    if (this.alarms.length === 0) return NONE
    const plain = this.alarms.find(isPlain)
    const extended = this.alarms.find((alarm) => !isPlain(alarm) && !alarm.isRunning)
    return [plain?.atMs, extended && Math.min(NEVER, extended.atMs + 1)].filter((atMs) => atMs !== undefined)
  }

  /** The times that the index should have. */
  get #wakeTimes(): readonly number[] {
    if (this.alarms.length === 0 && this.#cleanUpMs === null && !this.#wakesAtClaim) return NONE
    const times = [...this.alarmTimes, this.#cleanUpMs, this.#wakesAtClaim ? AT_CLAIM : null]
    return [...new Set(times)].filter((atMs) => atMs !== null)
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

  /**
   * The changes since the last call, which the caller must apply in order. The first one changes the row itself.
   *
   * @param spareBytes room for the deletion of old events
   * @param usesSideRow whether a node of the first release may write the row back
   */
  takeChanges(key: string, types: EntityTypes, spareBytes: number, usesSideRow: boolean): Change[] {
    const wallMs = clusterClockOf(types.system).wall()
    const changes: Change[] = [{ key: stateRow(key), value: null }]
    this.log?.takeChanges(key, changes, spareBytes)
    const garbage = this.log?.garbage ?? NONE
    const records = this.#storedRecords(wallMs)
    const extension = this.#extension
    const isOver = this.isEmpty && garbage.length === 0 && extension === null
    let keptUntilMs = isOver ? 0 : NEVER
    if (isOver) for (const record of records) keptUntilMs = Math.max(keptUntilMs, record[2])
    const mustCleanUp = garbage.length > 0 || (isOver && keptUntilMs === NEVER)
    this.#cleanUpMs = mustCleanUp ? (this.#cleanUpMs ?? Math.ceil(wallMs) + CLEAN_UP_MS) : null
    this.#index(key, changes)
    const firstOfInbox = usesSideRow ? records.findIndex(([client]) => client === INBOX) : -1
    const inbox = firstOfInbox < 0 ? NONE : records.splice(firstOfInbox)
    const side = usesSideRow && inbox.length + garbage.length > 0 ? types.encodeStored([1, inbox, garbage]) : null
    if (side !== null || this.side !== null) changes.push(changeOf(sideRow(key), side, keptUntilMs))
    this.side = side
    if (keptUntilMs === 0) return changes
    const alarms: Stored[3][number][] = storedAlarms(this.alarms.filter(isPlain), types)
    if (extension !== null) alarms.push([null, NEVER, extension])
    const row: unknown[] = [1, this.state, records, alarms, this.stateVersion, this.log?.last ?? 0, this.log?.kept ?? 0]
    if (this.declared.length + garbage.length + this.deleted.length > 0) row.push(this.declared, garbage, this.deleted)
    changes[0] = changeOf(stateRow(key), types.encodeStored(row), keptUntilMs)
    return changes
  }

  get #extension(): Extension | null {
    const collections = this.collections?.stored
    const alarms: ExtendedAlarm[] = []
    for (const alarm of this.alarms) {
      const { name, atMs, payload, repetition, id, retry, failures, isRunning } = alarm
      if (!isPlain(alarm)) alarms.push([name, atMs, payload, repetition, id, retry, failures, isRunning])
    }
    const { terms, crashes } = this
    if (crashes !== null && crashes.size > 0) return [collections, alarms, terms, [...crashes]]
    return collections === undefined && alarms.length + terms.length === 0 ? null : [collections, alarms, terms]
  }

  #storedRecords(wallMs: number): StoredRecord[] {
    const stored: StoredRecord[] = []
    for (const { client, records, collapsed, deferred } of this.requests?.sessions ?? NONE) {
      // Many deferred replies would make each write large. One number is enough to say that their outcomes are unknown.
      const collapses = deferred > MAX_DEFERRED && !this.requests!.hasStashed
      let [upTo, untilMs] = [collapsed?.number ?? 0, collapsed?.keptUntilMs ?? 0]
      for (const { number, keptUntilMs, phase, outcome, isDurable } of records) {
        if (!isDurable) break
        if (keptUntilMs <= wallMs) continue
        if (collapses && phase === 'deferred') {
          upTo = Math.max(upTo, number)
          untilMs = Math.max(untilMs, keptUntilMs)
        } else if (outcome === null || outcome instanceof Uint8Array)
          stored.push([client, number, keptUntilMs, outcome])
        else stored.push([client, number, keptUntilMs, null, ['failure', storedFailure(outcome)]])
      }
      if (upTo > 0) stored.push([client, upTo, untilMs, null, ['collapsed']])
    }
    if (this.inbox === null) return stored
    for (const { type, storage, from, to, stamp, keptUntilMs } of this.inbox.marks)
      if (keptUntilMs > wallMs) stored.push([INBOX, 0, keptUntilMs, null, ['mark', type, storage, from, to, stamp]])
    for (const { name, payload } of this.inbox.stashed) stored.push([INBOX, 0, NEVER, null, ['stashed', name, payload]])
    return stored
  }

  #index(key: string, changes: Change[]): void {
    const wanted = this.#wakeTimes
    for (const atMs of this.#indexed)
      if (!wanted.includes(atMs)) changes.push({ key: alarmRow(atMs, key), value: null })
    for (const atMs of wanted)
      if (!this.#indexed.includes(atMs)) changes.push({ key: alarmRow(atMs, key), value: EMPTY })
    this.#indexed = wanted
    for (const term of this.#savedTerms)
      if (!this.terms.includes(term)) changes.push({ key: indexRow(term, key), value: null })
    for (const term of this.terms)
      if (!this.#savedTerms.includes(term)) changes.push({ key: indexRow(term, key), value: EMPTY })
    this.#savedTerms = this.terms
  }
}

function changeOf(key: string, value: Uint8Array | null, keptUntilMs: number): Change {
  return value === null || keptUntilMs === NEVER ? { key, value } : { key, value, expiresAtMs: keptUntilMs }
}
