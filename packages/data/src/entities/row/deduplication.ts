import { assert } from '../../rows/errors.ts'
import { bytesOfOutcome, type Outcome } from '../format/outcome.ts'
import type { KeptNumber, SavedRequest, SavedSession } from '../format/row-format.ts'

/** An entity's record of a request that its sender may retry. */
export interface RequestRecord extends SavedRequest {
  phase: 'deferred' | 'settled' | 'dropped'
  outcome: Outcome | null
  /** Its stored size, once it is settled. */
  bytes: number
  /** Whether it is part of the row. */
  isDurable: boolean
}

/** The maximum stored size of a record without its outcome. */
const RECORD_BYTES = 56
/** A larger outcome is not kept. */
const MAX_OUTCOME_BYTES = 16 * 1024
/** A sender waits when its settled records reach this size, and all senders wait at `MAX_BYTES`. */
const MAX_SESSION_BYTES = 128 * 1024
const MAX_BYTES = 512 * 1024
/** At this number of records, a sender is asked which ones it still needs. */
const POLL_RECORDS = 16
/** More deferred replies would make each write large. One number is enough to say that their outcomes are unknown. */
const MAX_DEFERRED = 8

/** The records of one sending node. */
export class Session {
  readonly client: string
  /** In the order of their turns. */
  records: RequestRecord[] = []
  /** The size of the settled records. Deferred records never block a sender, because they may need its next request. */
  bytes = 0
  deferred = 0
  /** Whether the session has records or outcomes that are not in any write. */
  isAhead = false
  /** All requests up to this number count as handled, with an outcome that was not kept. */
  collapsed: KeptNumber | null = null
  /** The number of records at which the sender is polled next. */
  pollAt: number = POLL_RECORDS
  /** `awaited` while requests wait for the poll to make room. */
  poll: 'none' | 'running' | 'awaited' = 'none'

  constructor(client: string) {
    this.client = client
  }

  /** Creates the record of a request that has had its turn. Its reply counts as deferred until `settle`. */
  add(number: number, keptUntilMs: number): RequestRecord {
    const record: RequestRecord = { number, keptUntilMs, phase: 'deferred', outcome: null, bytes: 0, isDurable: false }
    // A push would grow an empty array to 17 slots.
    if (this.records.length === 0) this.records = [record]
    else this.records.push(record)
    this.deferred++
    this.isAhead = true
    return record
  }

  /** @param roomBytes a larger outcome is not kept */
  settle(record: RequestRecord, outcome: Outcome | null, roomBytes: number = MAX_OUTCOME_BYTES): void {
    assert(record.phase === 'deferred', 'a request has one outcome')
    const bytes = outcome === null ? 0 : bytesOfOutcome(outcome)
    record.phase = 'settled'
    record.outcome = bytes <= roomBytes ? outcome : null
    record.bytes = RECORD_BYTES + (bytes <= roomBytes ? bytes : 0)
    this.bytes += record.bytes
    this.deferred--
    this.isAhead = true
  }

  /** Makes all records part of the row. */
  persist(): void {
    const { records } = this
    this.isAhead = false
    for (let i = records.length - 1; i >= 0 && !records[i]!.isDurable; i--) records[i]!.isDurable = true
  }

  retain(isNeeded: (record: RequestRecord) => boolean): void {
    if (this.records.every(isNeeded)) return
    for (const record of this.records) if (!isNeeded(record)) this.#drop(record)
    this.records = this.records.filter(({ phase }) => phase !== 'dropped')
  }

  /** The sender retries no request to this entity with a number below `answered`. */
  acknowledge(answered: number): void {
    const { records } = this
    let count = 0
    while (count < records.length && records[count]!.number < answered) this.#drop(records[count++]!)
    if (count > 0) this.records = records.slice(count)
    if (this.collapsed !== null && this.collapsed.number < answered) this.collapsed = null
  }

  #drop(record: RequestRecord): void {
    if (record.phase === 'deferred') this.deferred--
    this.bytes -= record.bytes
    record.phase = 'dropped'
  }

  /** Called when the sender has reported which of the `asked` requests it may still retry. */
  polled(asked: readonly number[], pending: readonly number[]): void {
    const answered = new Set(asked)
    for (const number of pending) answered.delete(number)
    this.retain(({ number }) => !answered.has(number))
    this.pollAt = Math.max(POLL_RECORDS, 2 * this.records.length)
  }

  /** The saved records whose outcomes may have the data of the entity. One byte is a value such as `undefined` or `true`. */
  get withData(): readonly RequestRecord[] {
    return this.records.filter(({ isDurable, bytes }) => isDurable && bytes > RECORD_BYTES + 1)
  }

  /** The request still counts as handled. */
  eraseOutcome(record: RequestRecord): void {
    if (record.phase !== 'settled') return
    this.bytes -= record.bytes - RECORD_BYTES
    record.bytes = RECORD_BYTES
    record.outcome = null
  }

  /** Replaces the settled records of an unreachable sender with a single number. */
  collapse(): void {
    for (const record of this.records) this.collapsed = covering(this.collapsed, record)
    this.retain(({ phase }) => phase === 'deferred')
  }

  /** The part of the session that belongs in the row. @param mayCollapse whether deferred replies may be saved as one number */
  saved(wallMs: number, mayCollapse: boolean): SavedSession {
    const collapses = mayCollapse && this.deferred > MAX_DEFERRED
    const requests: SavedRequest[] = []
    let { collapsed } = this
    for (const record of this.records) {
      if (!record.isDurable) break
      if (record.keptUntilMs <= wallMs) continue
      if (collapses && record.phase === 'deferred') collapsed = covering(collapsed, record)
      else requests.push(record)
    }
    return { client: this.client, requests, collapsed }
  }
}

function covering(collapsed: KeptNumber | null, { number, keptUntilMs }: KeptNumber): KeptNumber {
  return {
    number: Math.max(number, collapsed?.number ?? 0),
    keptUntilMs: Math.max(keptUntilMs, collapsed?.keptUntilMs ?? 0),
  }
}

/**
 * The outcomes of the requests to one entity, until their senders have them.
 *
 * Invariants:
 * - Each request that has had its turn, and that its sender may retry, has a record or is collapsed. Stashed requests have not
 *   had their turn.
 * - The durable records of a session come first. A saved turn makes all earlier records of its sender durable, because a retried
 *   request that changed nothing must not run after a later one that did.
 * - A saved turn also makes the records of deferred replies durable, because it may be part of their work.
 */
export class Deduplication {
  sessions: Session[] = []
  /** Whether a request was stashed. It has no record, and must not count as collapsed. */
  hasStashed = false

  constructor(saved: readonly SavedSession[] = []) {
    for (const { client, requests, collapsed } of saved) {
      const session = this.open(client)
      for (const { number, keptUntilMs, outcome } of requests) session.settle(session.add(number, keptUntilMs), outcome)
      session.collapsed = collapsed
      session.persist()
    }
  }

  saved(wallMs: number): readonly SavedSession[] {
    return this.sessions.map((session) => session.saved(wallMs, !this.hasStashed))
  }

  sessionOf(client: string): Session | undefined {
    for (const session of this.sessions) if (session.client === client) return session
    return undefined
  }

  open(client: string): Session {
    const known = this.sessionOf(client)
    if (known !== undefined) return known
    const session = new Session(client)
    this.sessions = this.sessions.concat(session)
    return session
  }

  /** @returns the first outcome of a request; null if it was not kept; undefined if the request must run */
  outcomeOf(client: string, number: number): Outcome | null | undefined {
    const session = this.sessionOf(client)
    if (session === undefined) return undefined
    const record = session.records.find((one) => one.number === number)
    if (record === undefined) return number <= (session.collapsed?.number ?? 0) ? null : undefined
    if (record.outcome !== null || record.isDurable) return record.outcome
    // The request changed nothing, and neither did any later request of its sender. Their retries run again too, to stay in order.
    const later = session.records.slice(session.records.indexOf(record) + 1).filter(({ phase }) => phase === 'settled')
    const repeated = new Set([record, ...later])
    session.retain((other) => !repeated.has(other))
    return undefined
  }

  /** Gives a record its outcome, unless its sender has given up. @param isSaved whether the turn is saved */
  settle(session: Session, record: RequestRecord, outcome: Outcome, isSaved: boolean): void {
    if (record.phase === 'dropped') return
    // The answers of reads must not block their sender. A small one costs little beside its record.
    const forReadBytes = Math.max(RECORD_BYTES, MAX_SESSION_BYTES / 2 - session.bytes)
    // One turn may settle more replies than fit.
    const roomBytes = isSaved ? (this.isFull(session.client) ? 0 : Infinity) : forReadBytes
    session.settle(record, outcome, Math.min(MAX_OUTCOME_BYTES, roomBytes))
  }

  /** Called when a turn is saved. */
  persistDeferred(): void {
    for (const session of this.sessions) if (session.deferred > 0) session.persist()
  }

  /** Whether the next request of a sender has to wait until records are dropped. */
  isFull(client: string): boolean {
    let bytes = 0
    for (const session of this.sessions) {
      if (session.client === client && session.bytes >= MAX_SESSION_BYTES) return true
      bytes += session.bytes
    }
    return bytes >= MAX_BYTES
  }

  /** Whether some records or outcomes are not in the row. */
  get hasUnsaved(): boolean {
    return this.sessions.some(({ records, isAhead }) => isAhead && records.length > 0)
  }

  /** The maximum stored size of all records. */
  get bytes(): number {
    let bytes = 0
    for (const session of this.sessions) bytes += session.bytes + RECORD_BYTES * (session.deferred + 1)
    return bytes
  }

  /**
   * Drops unneeded records.
   *
   * @param settledOf the number below which a sender retries no request at all
   */
  prune(wallMs: number, settledOf: (client: string) => number): void {
    for (const session of this.sessions) {
      const settled = settledOf(session.client)
      session.retain(({ number, keptUntilMs }) => number >= settled && keptUntilMs > wallMs)
      if (session.collapsed !== null && session.collapsed.keptUntilMs <= wallMs) session.collapsed = null
    }
    const isUsed = ({ records, collapsed }: Session): boolean => records.length > 0 || collapsed !== null
    if (!this.sessions.every(isUsed)) this.sessions = this.sessions.filter(isUsed)
  }
}

/** The maximum growth of an entity's records in one turn with this many outcomes, of this total size. */
export function growthOfRecords(outcomes: number, bytes: number): number {
  return 2 * RECORD_BYTES * outcomes + Math.min(bytes, MAX_OUTCOME_BYTES * outcomes, MAX_BYTES + MAX_OUTCOME_BYTES)
}
