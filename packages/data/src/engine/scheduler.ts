import type { ActorSystem, Cancellable } from '@troupe/core'
import { EngineError } from '../rows/errors.ts'
import type { Database, Engine } from './engine.ts'

/** The operations that keep a node alive. They never wait in the scheduler. */
const LEASES: readonly (keyof Database)[] = ['members', 'heartbeat', 'leave']
/** The operations that give shards an owner. They overtake users' requests. */
const PLACEMENTS: readonly (keyof Database)[] = ['open', 'assign', 'claim', 'drain', 'expireIfDisconnected']

const DEFAULT_CONNECTIONS = 10
/** One for the membership, and one for the heartbeat. */
export const RESERVED_CONNECTIONS = 2
const MAX_WAITING = 4_096
/** A lease query is late after this part of the lease: shortly before it is sent again, after a fifth. */
const LATE = 0.16
/** The lease is at risk after this multiple of that time, which leaves 1.6 s of a lease of 5 s for a new connection. */
const AT_RISK = 3
/** A timer that is this late shows that the process was blocked. */
const BLOCKED_MS = 100

interface Waiting {
  readonly untilMs: number
  start(): void
  reject(error: Error): void
}

/**
 * Decides when the queries of a node reach its database, so that leases never wait behind users' requests.
 *
 * The other queries leave two connections unused, and wait here instead of in the pool. A pooler or the server may have a queue of its
 * own, which only the latency shows. So a late lease query halves their concurrency, and a timely one raises it by one.
 */
export class Scheduler {
  readonly #system: ActorSystem
  readonly #engine: Engine
  readonly #database: Database
  readonly #connections: number
  readonly #maxLimit: number
  /** The number of queries that may run besides leases: `1 <= limit <= maxLimit`. */
  #limit: number
  #running = 0
  readonly #placements: Waiting[] = []
  #requests: Waiting[] = []
  /** The duration of the latest lease query that had no queue ahead of it. A distant or slow database does not make a query late. */
  #baselineMs = 0

  constructor(system: ActorSystem, engine: Engine, database: Database) {
    this.#system = system
    this.#engine = engine
    this.#database = database
    this.#connections = engine.connections ?? DEFAULT_CONNECTIONS
    this.#maxLimit = Math.max(1, this.#connections - RESERVED_CONNECTIONS)
    this.#limit = this.#maxLimit
  }

  /**
   * @param untilMs the deadline of the caller, in ms of the system's clock
   * @returns rejects with the reason `overloaded` if the query was not sent
   */
  run<T>(operation: keyof Database, query: () => Promise<T>, untilMs: number): Promise<T> {
    if (LEASES.includes(operation)) return this.#runLease(query)
    if (this.#running < this.#limit) return this.#runCounted(query)
    const queue = PLACEMENTS.includes(operation) ? this.#placements : this.#requests
    if (queue.length >= MAX_WAITING) return Promise.reject(overloadOf(this.#engine))
    return new Promise((resolve, reject) => {
      queue.push({ untilMs, reject, start: () => void this.#runCounted(query).then(resolve, reject) })
    })
  }

  async #runCounted<T>(query: () => Promise<T>): Promise<T> {
    const { clock } = this.#system
    const sentMs = clock.now()
    this.#running++
    try {
      const result = await query()
      this.#rejectBefore(clock.now() + 2 * Math.min(clock.now() - sentMs, this.#lateMs))
      return result
    } finally {
      this.#running--
      this.#startWaiting()
    }
  }

  #startWaiting(): void {
    while (this.#running < this.#limit) {
      const next = this.#placements.shift() ?? this.#requests.shift()
      if (next === undefined) return
      // A failed query has not rejected the requests behind it.
      if (next.untilMs <= this.#system.clock.now()) next.reject(overloadOf(this.#engine))
      else next.start()
    }
  }

  /** Rejects the waiting requests whose deadline is before that time, while their callers can still learn that nothing was sent. */
  #rejectBefore(atMs: number): void {
    const late = this.#requests.filter(({ untilMs }) => untilMs < atMs)
    if (late.length === 0) return
    this.#requests = this.#requests.filter(({ untilMs }) => untilMs >= atMs)
    const error = overloadOf(this.#engine)
    for (const { reject } of late) reject(error)
  }

  get #lateMs(): number {
    return Math.max(LATE * this.#engine.leaseMs, 2 * this.#baselineMs)
  }

  async #runLease<T>(query: () => Promise<T>): Promise<T> {
    const { clock } = this.#system
    const sentMs = clock.now()
    const lateMs = this.#lateMs
    // One other query is the minimum, and it makes no queue unless it has the only connection.
    const isUnhindered = this.#running < Math.min(2, this.#connections)
    let isLate = false
    let timer = afterSilence(this.#system, lateMs, () => {
      isLate = true
      this.#limit = Math.ceil(this.#limit / 2)
      // The next attempt must not get another connection that a failover has left behind.
      this.#database.dropSilent?.(sentMs, 'idle')
      timer = afterSilence(this.#system, (AT_RISK - 1) * lateMs, () => this.#makeRoom(sentMs, isUnhindered))
    })
    try {
      const result = await query()
      if (isUnhindered) this.#baselineMs = clock.now() - sentMs
      if (!isLate) this.#limit = Math.min(this.#maxLimit, this.#limit + 1)
      this.#startWaiting()
      return result
    } finally {
      timer.cancel()
    }
  }

  /** Interrupts the queries that may hold up a lease. Their callers retry. */
  #makeRoom(sentMs: number, isUnhindered: boolean): void {
    this.#limit = 1
    // In so small a pool the unanswered lease queries leave no connection for the next attempt. That attempt gets more time.
    const isFull = this.#connections <= RESERVED_CONNECTIONS
    if (isFull && isUnhindered) this.#baselineMs = this.#system.clock.now() - sentMs
    this.#database.dropSilent?.(sentMs, isFull ? 'all' : 'requests')
  }
}

export function isLease(operation: string): boolean {
  return (LEASES as readonly string[]).includes(operation)
}

export function overloadOf({ name }: Pick<Engine, 'name'>): EngineError {
  const what = `${name} is overloaded and cannot answer this request within its timeout, so the request was not sent`
  return new EngineError('overloaded', `${what}; send fewer requests concurrently, or raise timeoutMs`)
}

/** Calls `task` after `ms`. A process that was blocked first gets time to read its sockets, where the answer may be waiting. */
export function afterSilence(system: ActorSystem, ms: number, task: () => void): Cancellable {
  const dueMs = system.clock.now() + ms
  let timer = system.after(ms, () => {
    if (system.clock.now() - dueMs < BLOCKED_MS) task()
    else timer = system.after(BLOCKED_MS, task)
  })
  return { cancel: () => timer.cancel() }
}
