import { bytesOfOutcome, type Outcome } from './outcome.ts'

/** What an entity remembers of a request that its sender may repeat. */
export interface RequestRecord {
  readonly number: number
  /** By the wall clock. The sender has given up before. */
  readonly keptUntilMs: number
  /** Null if it was not kept, or is not known yet. */
  outcome: Outcome | null
  /** Its share of the limits. 0 while its reply is deferred: that may need the sender's next request. */
  bytes: number
  /** Whether it is part of the row. */
  isDurable: boolean
}

/** The records of one sending node. */
export class Session {
  readonly client: string
  /** In the order of their turns. */
  records: RequestRecord[] = []
  bytes = 0
  /** All requests up to this number count as handled, with an outcome that was not kept. */
  collapsed: { readonly number: number; readonly keptUntilMs: number } | null = null
  /** From this number of records on, the sender is asked which ones it needs. */
  pollAt: number = POLL_RECORDS
  isPolling = false
  /** Whether requests wait until the poll has ended. */
  isWanted = false

  constructor(client: string) {
    this.client = client
  }

  retain(isNeeded: (record: RequestRecord) => boolean): void {
    if (this.records.every(isNeeded)) return
    this.records = this.records.filter(isNeeded)
    this.bytes = this.records.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** The sender has said which of some requests it may still repeat. */
  polled(asked: readonly number[], pending: readonly number[]): void {
    const answered = new Set(asked)
    for (const number of pending) answered.delete(number)
    this.retain(({ number }) => !answered.has(number))
    this.pollAt = Math.max(POLL_RECORDS, 2 * this.records.length)
  }

  /** Replaces the records of a sender that cannot be asked by one number. */
  collapse(): void {
    for (const { number, keptUntilMs } of this.records)
      this.collapsed = {
        number: Math.max(number, this.collapsed?.number ?? 0),
        keptUntilMs: Math.max(keptUntilMs, this.collapsed?.keptUntilMs ?? 0),
      }
    this.retain(({ bytes }) => bytes === 0)
  }
}

/** The stored size of a record without its outcome, at most. */
export const RECORD_BYTES = 56
/** A larger answer is not kept. */
const MAX_ANSWER_BYTES = 16 * 1024
/** With so much in records a sender waits, and with `MAX_BYTES` all do. */
const MAX_SESSION_BYTES = 128 * 1024
const MAX_BYTES = 512 * 1024
const POLL_RECORDS = 16

/**
 * The outcomes of the requests to one entity, until their senders have them.
 *
 * Invariants:
 * - Each request that has had its turn, and that its sender may repeat, has a record or is collapsed.
 * - The durable records of a session come first. A turn that is saved makes all earlier records of its sender durable: a repeated
 *   request that changed nothing must not run after a later one that did.
 */
export class Deduplication {
  sessions: Session[] = []

  sessionOf(client: string): Session | undefined {
    for (const session of this.sessions) if (session.client === client) return session
    return undefined
  }

  open(client: string): Session {
    const known = this.sessionOf(client)
    if (known !== undefined) return known
    const session = new Session(client)
    this.sessions = [...this.sessions, session]
    return session
  }

  /** @returns the first outcome of a request; null if it was not kept; undefined if the request is to run */
  outcomeOf(client: string, number: number): Outcome | null | undefined {
    const session = this.sessionOf(client)
    if (session === undefined) return undefined
    const record = session.records.find((one) => one.number === number)
    if (record === undefined) return number <= (session.collapsed?.number ?? 0) ? null : undefined
    if (record.outcome !== null || record.isDurable) return record.outcome
    // It has changed nothing, and neither has a later request of its sender.
    session.retain((other) => other !== record)
    return undefined
  }

  /** Makes the record of a request that has had its turn. Its outcome follows by `settle`. */
  add(client: string, number: number, keptUntilMs: number): RequestRecord {
    const record = { number, keptUntilMs, outcome: null, bytes: 0, isDurable: false }
    const session = this.open(client)
    // An empty array would grow to 17 places.
    if (session.records.length === 0) session.records = [record]
    else session.records.push(record)
    return record
  }

  /** @param isSaved whether the turn is saved */
  settle(client: string, record: RequestRecord, outcome: Outcome | null, isSaved: boolean): void {
    const session = this.sessionOf(client)
    // Its sender has given up meanwhile.
    if (session === undefined || session.records.lastIndexOf(record) < 0) return
    const bytes = outcome === null ? 0 : bytesOfOutcome(outcome)
    // Reads must not make their sender wait. One turn may settle more replies than fit.
    const hasRoom = isSaved ? !this.isFull(client) : session.bytes + bytes <= MAX_SESSION_BYTES / 2
    const isKept = hasRoom && bytes <= MAX_ANSWER_BYTES
    record.outcome = isKept ? outcome : null
    record.bytes = RECORD_BYTES + (isKept ? bytes : 0)
    session.bytes += record.bytes
  }

  /** Makes all records of a sender part of the row. */
  persist(client: string): void {
    const records = this.sessionOf(client)?.records ?? []
    for (let i = records.length - 1; i >= 0 && !records[i]!.isDurable; i--) records[i]!.isDurable = true
  }

  /** A sender repeats no request to this entity with a number below `answered`. */
  acknowledge(client: string, answered: number): void {
    const session = this.sessionOf(client)
    if (session === undefined) return
    let count = 0
    for (const record of session.records) {
      if (record.number >= answered) break
      session.bytes -= record.bytes
      count++
    }
    if (count > 0) session.records = session.records.slice(count)
    if (session.collapsed !== null && session.collapsed.number < answered) session.collapsed = null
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

  /** Whether some records are in no row. */
  get hasUnsaved(): boolean {
    return this.sessions.some(({ records }) => records.at(-1)?.isDurable === false)
  }

  /** The stored size of all records, at most. */
  get bytes(): number {
    return this.sessions.reduce((sum, { bytes, records }) => sum + bytes + RECORD_BYTES * (records.length + 1), 0)
  }

  /**
   * Drops the records that nobody needs.
   *
   * @param settledOf the number below which a sender repeats no request at all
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
