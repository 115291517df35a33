import { type ActorSystem, type Cancellable, hash32 } from '@troupe/core'
import { warnLimited } from '@troupe/core/internal/operations'
import { EngineError } from '../rows/errors.ts'
import type { Database, Engine } from './engine.ts'

/** The operations that keep a node alive. They overtake all others. */
const LEASES: readonly (keyof Database)[] = ['members', 'heartbeat', 'leave']
/** The operations that give shards an owner. They overtake users' requests. */
const PLACEMENTS: readonly (keyof Database)[] = ['open', 'assign', 'split', 'claim', 'drain', 'expireIfDisconnected']

const DEFAULT_CONNECTIONS = 10
/** The default of PostgreSQL. */
export const DEFAULT_MAX_CONNECTIONS = 100
/** The default maximum of a node's share: two for commits, and two for reads. */
const MAX_SHARE = 4
/** The shares of all nodes add up to at most this part of the server's connections, unless that leaves a node none. */
const CLUSTER_PART = 0.5
/** Spare connections stay within this part, and a node warns if the shares alone exceed it. */
const CROWDED_PART = 0.8
/** Leases may open this many connections above the share: one for the membership, and one for the heartbeat. */
export const RESERVED_CONNECTIONS = 2
const MAX_WAITING = 4_096
/** A node repeats a lease query that has no answer, so more of them would only be stale when they are sent. */
const MAX_WAITING_LEASES = 4
const MAX_LEASES_IN_A_ROW = 2
/** A lease query opens a spare connection after it has waited for about this part of the lease. */
const URGENT = 0.1
/** A lease query is late after this part of the lease: shortly before it is sent again, after a fifth. */
const LATE = 0.16
/** The lease is at risk after this multiple of that time, which leaves 1.6 s of a lease of 5 s for a new connection. */
const AT_RISK = 3
/** A scan that takes longer continues on a connection above the share. */
const SLOW_SCAN_MS = 100
/** A timer that is this late shows that the process was blocked. */
const BLOCKED_MS = 100

interface Waiting {
  readonly untilMs: number
  start(): void
  reject(error: Error): void
}

/**
 * Decides when the queries of a node reach its database, so that the node keeps to its share of the server's connections, and keeps
 * its lease whatever its other queries do.
 *
 * Queries wait here instead of in the pool. A lease query gets the next free connection, or opens a spare one rather than be late.
 * A pooler or the server may have a queue of its own, which only the latency shows. So a late lease query halves the concurrency of
 * the others, and a timely one raises it by one.
 */
export class Scheduler {
  readonly #system: ActorSystem
  readonly #engine: Engine
  readonly #database: Database
  readonly #connections: number
  /** The number of connections that this node keeps open. */
  #share: number
  /** The number of queries that may run besides leases: `1 <= limit <= maxLimit`. */
  #limit: number
  /** As of the last heartbeat. */
  #maxConnections = DEFAULT_MAX_CONNECTIONS
  #nodes: number | null = null
  /** Whether this node has ever got a lease. */
  #hasLease = false
  #running = 0
  #runningLeases = 0
  /** They do not count as running. */
  #slowScans = 0
  /** The lease queries that have ended since another query last ran. */
  #leasesInARow = 0
  /** The operations of the lease queries that wait or run. */
  readonly #unanswered: (keyof Database)[] = []
  /** The waiting lease queries. An urgent one may open a spare connection. */
  readonly #leases: { isUrgent: boolean; start(): void }[] = []
  readonly #placements: Waiting[] = []
  #requests: Waiting[] = []
  /** The duration of the latest lease query that had no queue ahead of it. A distant or slow database does not make a query late. */
  #baselineMs = 0

  constructor(system: ActorSystem, engine: Engine, database: Database) {
    this.#system = system
    this.#engine = engine
    this.#database = database
    this.#connections = engine.connections ?? DEFAULT_CONNECTIONS
    this.#share = engine.share ?? 1
    this.#limit = this.#maxLimit
    database.keepConnections?.(this.#share)
  }

  /** Adapts the share after a heartbeat. It grows by one at a time, because further nodes may be starting. */
  divide(maxConnections: number, nodes: number): void {
    this.#maxConnections = maxConnections
    this.#nodes = nodes
    const fair = Math.max(1, Math.floor((CLUSTER_PART * maxConnections) / nodes))
    const share = this.#engine.share ?? Math.min(fair, MAX_SHARE, this.#share + 1)
    if (this.#engine.share === undefined && nodes > CROWDED_PART * maxConnections) this.#warn(maxConnections, nodes)
    if (share === this.#share) return
    const growth = Math.max(0, share - this.#share)
    this.#share = share
    this.#limit = Math.min(this.#maxLimit, this.#limit + growth)
    this.#database.keepConnections?.(share + this.#slowScans)
    this.#startWaiting()
  }

  #warn(maxConnections: number, nodes: number): void {
    const what = `${this.#engine.name} accepts ${maxConnections} connections, and each of ${nodes} nodes needs one`
    const wayOut = 'raise max_connections, or connect through a pooler and set "connections"'
    warnLimited(this.#system, `${what}; ${wayOut}`, undefined, wayOut)
  }

  /** The pool keeps room for the spare connections. */
  get #maxLimit(): number {
    return Math.max(1, Math.min(this.#share, this.#connections - RESERVED_CONNECTIONS))
  }

  /** Negative while spare connections are open. */
  get #free(): number {
    return this.#share - this.#running - this.#runningLeases
  }

  /** The spare connections that all nodes can open at the same time, as they do when the server is slow. */
  get #spares(): number {
    if (this.#engine.share !== undefined) return RESERVED_CONNECTIONS
    const nodes = this.#nodes ?? Math.max(1, this.#system.members.length)
    const room = Math.floor((CROWDED_PART * this.#maxConnections) / nodes) - this.#share
    return Math.max(0, Math.min(RESERVED_CONNECTIONS, room))
  }

  #hasRoomForLease(isUrgent: boolean): boolean {
    if (this.#free > 0) return true
    // A starting node has no lease to lose, and many may start together.
    if (!isUrgent || !this.#hasLease) return false
    return this.#runningLeases === 0 || this.#free > -this.#spares
  }

  get #hasRoom(): boolean {
    return this.#running < this.#limit && this.#free > 0
  }

  /**
   * @param untilMs the deadline of the caller, in ms of the system's clock
   * @returns rejects with the reason `overloaded` if the query was not sent
   */
  run<T>(operation: keyof Database, query: () => Promise<T>, untilMs: number = Number.POSITIVE_INFINITY): Promise<T> {
    if (LEASES.includes(operation))
      return this.#leases.length < MAX_WAITING_LEASES
        ? this.#runLease(operation, query)
        : Promise.reject(overloadOf(this.#engine))
    if (this.#hasRoom) return this.#runCounted(query)
    const queue = PLACEMENTS.includes(operation) ? this.#placements : this.#requests
    if (queue.length >= MAX_WAITING) return Promise.reject(overloadOf(this.#engine))
    return new Promise((resolve, reject) => {
      queue.push({ untilMs, reject, start: () => void this.#runCounted(query).then(resolve, reject) })
    })
  }

  /** Like `run`, for a query that reads a whole table. A slow one gives its place to the next query, so run only one at a time. */
  scan<T>(operation: keyof Database, query: () => Promise<T>): Promise<T> {
    if (this.#connections <= RESERVED_CONNECTIONS) return this.run(operation, query)
    return new Promise((resolve, reject) => {
      this.run(operation, () => this.#untilSlow(query().then(resolve, reject))).catch(reject)
    })
  }

  /** Resolves when a scan has ended, or has got a connection above the share. */
  #untilSlow(scan: Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      const timer = afterSilence(this.#system, SLOW_SCAN_MS, () => {
        this.#addSlowScans(1)
        void scan.then(() => this.#addSlowScans(-1))
        resolve()
      })
      void scan.then(() => {
        timer.cancel()
        resolve()
      })
    })
  }

  #addSlowScans(count: number): void {
    this.#slowScans += count
    this.#database.keepConnections?.(this.#share + this.#slowScans)
  }

  async #runCounted<T>(query: () => Promise<T>): Promise<T> {
    const { clock } = this.#system
    const sentMs = clock.now()
    this.#running++
    this.#leasesInARow = 0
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
    // Slow lease queries follow each other without a gap, and would keep a single connection to themselves.
    if (this.#leasesInARow >= MAX_LEASES_IN_A_ROW) this.#startOthers()
    while (this.#leases.length > 0 && this.#hasRoomForLease(this.#leases[0]!.isUrgent)) {
      this.#runningLeases++
      this.#leases.shift()!.start()
    }
    this.#startOthers()
  }

  #startOthers(): void {
    while (this.#hasRoom) {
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

  async #runLease<T>(operation: keyof Database, query: () => Promise<T>): Promise<T> {
    const { clock } = this.#system
    const sentMs = clock.now()
    const lateMs = this.#lateMs
    // One other query is the minimum, and it makes no queue unless it has the only connection.
    const isUnhindered = this.#running < Math.min(2, this.#connections, this.#share)
    let isLate = false
    let timer = afterSilence(this.#system, lateMs, () => {
      isLate = true
      this.#limit = Math.ceil(this.#limit / 2)
      // The next attempt must not get another connection that a failover has left behind.
      this.#database.dropSilent?.(sentMs, 'idle')
      timer = afterSilence(this.#system, (AT_RISK - 1) * lateMs, () => this.#makeRoom(sentMs, isUnhindered))
    })
    // A node repeats a lease query only if the previous one is late.
    const isRepeated = this.#unanswered.includes(operation)
    this.#unanswered.push(operation)
    if (this.#hasRoomForLease(isRepeated)) this.#runningLeases++
    else await this.#connectionForLease()
    try {
      const result = await query()
      this.#hasLease ||= result !== 'no-lease'
      if (isUnhindered) this.#baselineMs = clock.now() - sentMs
      if (!isLate) this.#limit = Math.min(this.#maxLimit, this.#limit + 1)
      return result
    } finally {
      timer.cancel()
      this.#runningLeases--
      if (this.#running === 0) this.#leasesInARow++
      this.#unanswered.splice(this.#unanswered.indexOf(operation), 1)
      this.#startWaiting()
    }
  }

  #connectionForLease(): Promise<void> {
    return new Promise((resolve) => {
      const start = (): void => {
        timer.cancel()
        resolve()
      }
      const waiting = { isUrgent: false, start }
      // A lock may block all nodes at the same moment. The server has no room for all their spare connections together.
      const jitter = 0.5 + hash32(`${this.#system.uid} ${this.#system.clock.now()}`) / 2 ** 32
      const timer = afterSilence(this.#system, jitter * URGENT * this.#engine.leaseMs, () => {
        waiting.isUrgent = true
        this.#startWaiting()
      })
      this.#leases.push(waiting)
    })
  }

  /** Interrupts the queries that may hold up a lease. Their callers retry. */
  #makeRoom(sentMs: number, isUnhindered: boolean): void {
    this.#limit = 1
    // With so few connections the unanswered lease queries leave no connection for the next attempt. That attempt gets more time.
    const isFull = this.#connections <= RESERVED_CONNECTIONS || (this.#hasLease && this.#spares === 0)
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
