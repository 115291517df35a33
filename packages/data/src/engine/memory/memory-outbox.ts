import type { Clock } from '@troupe/core'
import { EngineError } from '../../rows/errors.ts'
import type { Settlement } from '../../rows/operations.ts'
import type { Backlog } from '../engine.ts'
import {
  type Call,
  type CallWriter,
  laneOf,
  Outbox,
  PAGE_BYTES,
  PAGE_CALLS,
  RETRY_MS,
  type WaitingCalls,
} from '../outbox.ts'

/** A call with the number that it got when it was made. Transactions may commit in another order. */
type NumberedCall = Call & { readonly number: number }

interface Row extends NumberedCall {
  readonly isFailed: boolean
  readonly retryMs: number
  readonly error: string | null
}

/** The table of the outbox in memory. `Database` describes each operation. */
export class MemoryOutbox {
  /** In the order of their numbers. Rows are never mutated, so copies share them. */
  #rows: readonly Row[]

  constructor(rows: readonly Row[] = []) {
    this.#rows = rows
  }

  copy(): MemoryOutbox {
    return new MemoryOutbox(this.#rows)
  }

  insert(calls: readonly NumberedCall[]): void {
    const rows = calls.map((call) => ({ ...call, isFailed: false, retryMs: 0, error: null }))
    this.#rows = [...this.#rows, ...rows].sort((a, b) => a.number - b.number)
  }

  calls(types: readonly string[], busy: readonly string[], nowMs: number): readonly Call[] {
    const skipped = new Set([...busy, ...this.#rows.filter(({ retryMs }) => retryMs > nowMs).map(laneOf)])
    return types.flatMap((type) => {
      const page: Call[] = []
      let bytes = 0
      for (const row of this.#rows) {
        if (row.type !== type || row.isFailed || skipped.has(laneOf(row))) continue
        page.push(row)
        bytes += row.payload?.length ?? 0
        if (page.length === PAGE_CALLS || bytes >= PAGE_BYTES) break
      }
      return page
    })
  }

  laneCalls(type: string, lanes: readonly string[], nowMs: number): readonly Call[] {
    const wanted = new Set(lanes)
    return new MemoryOutbox(this.#rows.filter(({ lane }) => wanted.has(lane))).calls([type], [], nowMs)
  }

  waitingCalls(type: string, keys: readonly string[]): readonly WaitingCalls[] {
    const wanted = new Set(keys)
    const found = new Map<string, WaitingCalls>()
    for (const row of this.#rows) {
      const { key, lane, number } = row
      if (row.type !== type || row.isFailed || !wanted.has(key)) continue
      const { first = number, lanes = [] } = found.get(key) ?? {}
      found.set(key, { key, lanes: [...new Set([...lanes, lane])], first, last: number })
    }
    return [...found.values()]
  }

  settle(settlements: readonly Settlement[], nowMs: number): void {
    const failures = new Map(settlements.map(({ token, failure }) => [token, failure]))
    this.#rows = this.#rows.flatMap((row) => {
      const failure = failures.get(row.token)
      if (failure === undefined) return row
      if (failure === null) return []
      const { error, isTemporary } = failure
      const retryMs = isTemporary ? nowMs + RETRY_MS : 0
      return { ...row, token: `${row.number}-${Math.floor(nowMs)}`, error, isFailed: !isTemporary, retryMs }
    })
  }

  backlog(nowMs: number, spaceOf: (type: string) => number | null): readonly Backlog[] {
    return [...new Set(this.#rows.map(({ type }) => type))].sort().map((type) => {
      const rows = this.#rows.filter((row) => row.type === type)
      const waiting = rows.filter(({ isFailed }) => !isFailed)
      return {
        type,
        space: spaceOf(type),
        waiting: waiting.length,
        failed: rows.length - waiting.length,
        waitedMs: nowMs - waiting.reduce((oldestMs, { createdMs }) => Math.min(oldestMs, createdMs), nowMs),
        error: rows.findLast(({ error }) => error !== null)?.error ?? null,
      }
    })
  }
}

/** The parts of an engine in memory that a transaction needs. */
export interface TransactionHost {
  readonly clock: Clock
  /** Like a sequence, it is never rolled back. */
  nextNumber(): number
  commit(calls: readonly NumberedCall[]): void
}

/** Runs `work` in a transaction, which commits unless `work` rejects. */
export async function inTransaction<T>(host: TransactionHost, work: (outbox: Outbox) => Promise<T>): Promise<T> {
  const calls: NumberedCall[] = []
  let isOpen = true
  const insert = (call: Omit<Call, 'token' | 'createdMs'>, number = host.nextNumber()): void => {
    if (!isOpen) throw new EngineError('query', 'the transaction has ended; await each call inside it')
    calls.push({ ...call, number, token: String(number), createdMs: Math.floor(host.clock.wall()) })
  }
  const writer: CallWriter = {
    async addJob(queue, payload, { id, group = null, priority = 0, at, delayMs, attempts = null, replace = false }) {
      const number = host.nextNumber()
      const key = id ?? `outbox-${number}`
      const atMs = at !== undefined ? Number(at) : delayMs === undefined ? null : host.clock.wall() + delayMs
      const job = { isNamed: id !== undefined, group, priority, atMs, attempts, replaces: replace }
      const lane = group === null ? `job/${key}` : `group/${group}`
      insert({ kind: 'job', type: `queue-${queue}`, key, message: '', lane, job, payload }, number)
      return key
    },
    startRun: async (type, key, payload) =>
      insert({ kind: 'run', type, key, message: '', lane: key, job: null, payload }),
    tell: async (type, key, message, payload) =>
      insert({ kind: 'message', type, key, message, lane: key, job: null, payload }),
  }
  try {
    const result = await work(new Outbox(writer))
    host.commit(calls)
    return result
  } finally {
    isOpen = false
  }
}
