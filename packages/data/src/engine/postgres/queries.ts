import type { ActorSystem } from '@troupe/core'
import { logRetry, warnLimited } from '@troupe/core/internal/operations'
import { EngineError } from '../../rows/errors.ts'
import { pause } from '../../time/sleep.ts'
import { afterSilence, RESERVED_CONNECTIONS } from '../scheduler.ts'
import { TAKE_NODE_LOCK } from './lease-statements.ts'

/** The part of `Pool` from the `pg` package that Troupe uses. */
export interface PostgresPool {
  connect(): Promise<PostgresClient>
  on(event: 'error', listener: (error: Error) => void): unknown
  readonly totalCount: number
  readonly waitingCount: number
  readonly idleCount?: number
  readonly ending?: boolean
  readonly options?: {
    readonly max?: number | undefined
    readonly idleTimeoutMillis?: number | null | undefined
    readonly connectionString?: string | undefined
    readonly host?: string | undefined
  }
}

export type Runner = Pick<Queries, 'run'>

/** A value of a query that stands for the process id that its connection was told; 0 for none. */
export const PROCESS_ID: unique symbol = Symbol('process id')

interface PostgresClient {
  readonly processID?: number | null
  query(query: {
    text: string
    values: unknown[]
  }): Promise<{ readonly rows: readonly { readonly result?: unknown }[] }>
  release(destroy?: boolean): void
  /** `T` in a transaction, and `E` in a failed one. Older versions of `pg` lack this method. */
  getTransactionStatus?(): string | null
  on(event: 'error', listener: (error: Error) => void): unknown
  off(event: 'error', listener: (error: Error) => void): unknown
}

type Reason = Exclude<EngineError['reason'], 'restoring' | 'overloaded'>

/** A query that has a connection. */
interface Running {
  readonly client: PostgresClient
  readonly isLease: boolean
  fail(error: Error): void
}

interface AttemptOptions {
  readonly isLease?: boolean
  readonly timeoutMs?: number
  /** Receives the connection after a success, instead of the pool. */
  readonly keep?: (client: PostgresClient) => void
}

/** One for requests, and those that the scheduler leaves to leases. */
const MIN_CONNECTIONS = RESERVED_CONNECTIONS + 1
/** A pool cannot cancel a request for a connection. Above this number of abandoned requests, queries fail without making another. */
const MAX_ABANDONED = 16
/** The attempts of a query that fails because of a concurrent transaction, which happens above the isolation level READ COMMITTED. */
const MAX_ATTEMPTS = 10
/** SQLSTATE codes, from "PostgreSQL Error Codes". */
const CONCURRENT: readonly string[] = ['40001', '40P01']
const IN_FAILED_TRANSACTION = '25P02'
const NO_PRIVILEGE = '42501'

/** The failures that a connection to a former primary has. */
const FAILOVER: readonly EngineError['reason'][] = ['unreachable', 'read-only', 'timeout']

/** An open snapshot keeps the server from vacuuming, so the server ends one that nobody reads. */
const BEGIN_SNAPSHOT =
  "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL idle_in_transaction_session_timeout = '10min'"

/** A query in that transaction would succeed without being committed. Closing the connection rolls the transaction back. */
const LEFT_OPEN =
  'the application released a connection with an open transaction, which is rolled back; run COMMIT or ROLLBACK before release()'

/**
 * The server continues a query after its connection has closed, so another query cancels it. That one finds it by its label, because a
 * pooler hides the process id. A commit that waits for a standby is spared: it would become visible without being replicated.
 */
const CANCEL = `
  SELECT count(pg_catalog.pg_cancel_backend(pid))::text AS result FROM pg_catalog.pg_stat_activity
  WHERE state = 'active' AND wait_event IS DISTINCT FROM 'SyncRep' AND split_part(query, '*/', 1) || '*/' = ANY ($1)`
/** During an outage only this many of the latest abandoned queries are remembered. */
const MAX_UNCANCELLED = 256

const guarded = new WeakSet<PostgresPool>()
/** Numbers the labels of all engines of the process. */
let labels = 0

/** Runs queries on a pool, each with a deadline, and explains their failures. */
export class Queries {
  /** See `Database.keepConnections`. */
  maxOpen: number = Number.POSITIVE_INFINITY
  /** The uid of this node, while other nodes take the release of its advisory lock for the end of its process. */
  watchedUid: string | null = null
  readonly #system: ActorSystem
  readonly #pool: PostgresPool
  readonly #title: string
  readonly #timeoutMs: number
  #abandoned = 0
  /** The number of queries that have a connection or wait for one. */
  #active = 0
  /** The connections that the pool keeps for this node. The pool's own count includes those of the application and of other nodes. */
  #open = 0
  /** Ends each open snapshot. */
  readonly #snapshots = new Set<() => void>()
  readonly #running = new Set<Running>()
  /** The time of each connection's latest answer, or of its first use. */
  readonly #heardMs = new WeakMap<PostgresClient, number>()
  /** The uid whose advisory lock each connection has taken. */
  readonly #lockedUids = new WeakMap<PostgresClient, string>()
  /** The abandoned queries that the server may still run. */
  #uncancelled: readonly { readonly label: string; readonly isLease: boolean }[] = []
  #cancelling: Promise<void> | null = null

  /** @param title names the database in errors */
  constructor(system: ActorSystem, pool: PostgresPool, title: string, timeoutMs: number) {
    this.#system = system
    this.#pool = pool
    this.#title = title
    this.#timeoutMs = timeoutMs
    // Without a listener, an idle connection that the server closes would end the process. The next query reports a lasting failure.
    if (!guarded.has(pool)) pool.on('error', (error) => system.log.debug('an idle database connection was lost', error))
    guarded.add(pool)
    const max = pool.options?.max ?? MIN_CONNECTIONS
    if (max < MIN_CONNECTIONS)
      system.log.warn(
        `${title}: the pool has a "max" of ${max}, so the lease of this node can wait behind other queries; raise "max" to at least ${MIN_CONNECTIONS}`,
      )
    // `pool.end()` would wait for their connections.
    system.onStop('actors-stopped', 'snapshots of the database', () => {
      for (const end of this.#snapshots) end()
    })
  }

  /** @returns the column `result` of the first row, if the query has one statement. Rejects with {@link EngineError} */
  async run(
    text: string,
    values: unknown[] = [],
    isLease = false,
    timeoutMs: number = this.#timeoutMs,
  ): Promise<unknown> {
    if (this.#cancelsFirst(isLease)) await this.#cancelAbandoned()
    for (let attempt = 1; ; attempt++) {
      const sentMs = this.#system.clock.now()
      try {
        const result = await this.#attempt(text, values, { isLease, timeoutMs: Math.min(timeoutMs, this.#timeoutMs) })
        void this.#cancelAbandoned()
        return result
      } catch (cause) {
        if (attempt < MAX_ATTEMPTS && CONCURRENT.includes(codeOf(cause))) {
          // A conflict can last until the other transaction has synced its commit. The pauses add up to a second.
          if (attempt > 1 && !this.#system.stopped) await pause(this.#system, 2 ** attempt)
          continue
        }
        // `pg` rejects the application's query before it learns the state of the transaction. The server has ignored this query.
        if (attempt < MAX_ATTEMPTS && codeOf(cause) === IN_FAILED_TRANSACTION) {
          warnLimited(this.#system, `${this.#title}: ${LEFT_OPEN}`)
          continue
        }
        const error = cause instanceof EngineError ? cause : this.#explained(cause as Error)
        // After a failover the other connections would fail too, one at a time.
        if (FAILOVER.includes(error.reason)) this.dropSilent(sentMs, 'idle')
        if (error.reason === 'timeout' && this.maxOpen > 1) void this.#cancelAbandoned()
        throw error
      }
    }
  }

  /**
   * With one connection the next query cancels first, because the server may have no room for another one of each node. A lease
   * query does so only after another lease query, which may still lock the row of this node.
   */
  #cancelsFirst(isLease: boolean): boolean {
    if (this.maxOpen > 1 || this.#uncancelled.length === 0) return false
    return !isLease || (this.#cancelling === null && this.#uncancelled.some((query) => query.isLease))
  }

  /** Implements `Database.dropSilent`. */
  dropSilent(sinceMs: number, which: 'idle' | 'requests' | 'all'): void {
    const isSilent = (client: PostgresClient): boolean => (this.#heardMs.get(client) ?? Infinity) <= sinceMs
    // A pool has no other way to reach its idle connections.
    for (let left = this.#pool.idleCount ?? 0; left > 0; left--)
      this.#pool.connect().then(
        (client) => (isSilent(client) ? destroy(client) : client.release()),
        (error) => this.#system.log.debug('cannot check an idle database connection', error),
      )
    if (which === 'idle') return
    const silentMs = Math.round(this.#system.clock.now() - sinceMs)
    for (const { client, isLease, fail } of this.#running)
      if (isSilent(client) && (which === 'all' || !isLease))
        fail(this.#error('timeout', `no answer within ${silentMs} ms, which puts the lease of this node at risk`))
  }

  /** Gives a query a comment that identifies it on the server. */
  #nextLabel(): string {
    return `/* troupe ${this.#system.uid.replace(/\W/g, '')} ${++labels} */`
  }

  #abandonQuery(label: string, isLease = false): void {
    this.#uncancelled = [...this.#uncancelled, { label, isLease }].slice(-MAX_UNCANCELLED)
  }

  /** If the server is unreachable, the next successful query calls this again. */
  async #cancelAbandoned(): Promise<void> {
    if (this.#uncancelled.length === 0) return
    this.#cancelling ??= this.#sendCancellations()
      .catch((error) =>
        logRetry(this.#system, error, { what: 'cannot cancel the queries that have timed out', isExpected: true }),
      )
      .finally(() => {
        this.#cancelling = null
      })
    await this.#cancelling
  }

  async #sendCancellations(): Promise<void> {
    while (this.#uncancelled.length > 0) {
      const labels = this.#uncancelled.map(({ label }) => label)
      await this.#attempt(CANCEL, [labels]).catch((error) => {
        if (codeOf(error) !== NO_PRIVILEGE) throw error
        warnLimited(this.#system, `${this.#title}: cannot cancel a query; grant the user EXECUTE on pg_cancel_backend`)
      })
      this.#uncancelled = this.#uncancelled.filter(({ label }) => !labels.includes(label))
    }
  }

  /** Starts a read-only transaction, whose queries see one moment. It holds a connection until `end`, or until a query fails. */
  async snapshot(): Promise<Runner & { readonly end: () => void }> {
    const max = this.#pool.options?.max ?? Number.POSITIVE_INFINITY
    if (this.#snapshots.size + 1 >= max)
      throw this.#error('pool', `each backup holds a connection, and this one would exhaust the pool (max ${max})`)
    let client: PostgresClient | undefined
    let failure: EngineError | null = null
    const fail = (error: Error): EngineError => {
      // Closing the connection ends the transaction, and rejects its query.
      if (this.#snapshots.delete(end)) client?.release(true)
      failure ??= error instanceof EngineError ? error : this.#explained(error)
      return failure
    }
    const end = (): void => void fail(new EngineError('unreachable', `${this.#title}: this node is stopping`))
    this.#snapshots.add(end)
    const keep = (kept: PostgresClient): void => {
      if (failure !== null) return void kept.release(true)
      client = kept
      kept.on('error', fail)
    }
    await this.#attempt(BEGIN_SNAPSHOT, [], { keep }).catch(fail)
    const run = async (text: string, values: unknown[] = []): Promise<unknown> => {
      if (failure !== null) throw failure
      const label = this.#nextLabel()
      const timer = afterSilence(this.#system, this.#timeoutMs, () => {
        fail(this.#noAnswer())
        this.#abandonQuery(label)
        void this.#cancelAbandoned()
      })
      try {
        return (await client!.query({ text: `${label} ${text}`, values })).rows[0]?.result
      } catch (error) {
        throw fail(error as Error)
      } finally {
        timer.cancel()
      }
    }
    return { run, end }
  }

  async #attempt(
    text: string,
    values: unknown[],
    { isLease = false, timeoutMs = this.#timeoutMs, keep }: AttemptOptions = {},
  ): Promise<unknown> {
    if (this.#pool.ending) {
      const wayOut = 'call pool.end() only after the system has stopped, and restart this node'
      throw new EngineError('pool', `${this.#title}: the pool was ended; ${wayOut}`)
    }
    if (this.#abandoned >= MAX_ABANDONED) throw this.#noConnection()
    let connecting = this.#pool.connect()
    this.#open = Math.max(this.#open, ++this.#active)
    let client: PostgresClient | null = null
    const { promise: failed, reject: fail } = Promise.withResolvers<never>()
    const timer = afterSilence(this.#system, timeoutMs, () => {
      if (client !== null) return fail(this.#noAnswer(timeoutMs))
      this.#abandon(connecting)
      fail(this.#noConnection())
    })
    const { clock } = this.#system
    const label = this.#nextLabel()
    let running: Running | null = null
    let isUsable = false
    try {
      client = await Promise.race([connecting, failed])
      while (isInTransaction(client)) {
        warnLimited(this.#system, `${this.#title}: ${LEFT_OPEN}`)
        client.release(true)
        client = null
        connecting = this.#pool.connect()
        client = await Promise.race([connecting, failed])
      }
      client.on('error', fail!)
      if (!this.#heardMs.has(client)) this.#heardMs.set(client, clock.now())
      running = { client, isLease, fail: fail! }
      this.#running.add(running)
      if (!isLease && this.#lacksLock(client)) await Promise.race([this.#takeLock(client), failed])
      const processId = client.processID ?? 0
      const query = {
        text: `${label} ${text}`,
        values: values.map((value) => (value === PROCESS_ID ? processId : value)),
      }
      const { rows } = await Promise.race([client.query(query), failed])
      this.#heardMs.set(client, clock.now())
      // The application may have released the connection before its BEGIN was answered.
      if (keep === undefined && isInTransaction(client)) throw new EngineError('pool', `${this.#title}: ${LEFT_OPEN}`)
      isUsable = true
      return rows?.[0]?.result
    } catch (error) {
      isUsable = CONCURRENT.includes(codeOf(error))
      // Only the server's own error shows that the query has ended. The deadline may also be the pool's `query_timeout`.
      if (running !== null && !isFromServer(error)) this.#abandonQuery(label, isLease)
      throw error
    } finally {
      timer.cancel()
      if (running !== null) this.#running.delete(running)
      // A connection that has failed may lead to a former primary, or still run the query.
      const staysInPool = isUsable && keep === undefined && this.#open <= this.maxOpen
      this.#active--
      if (!staysInPool) this.#open--
      if (isUsable && keep !== undefined) keep(client!)
      else client?.release(!staysInPool)
      client?.off('error', fail!)
    }
  }

  #lacksLock(client: PostgresClient): boolean {
    return this.watchedUid !== null && this.#lockedUids.get(client) !== this.watchedUid
  }

  /** A heartbeat takes the lock itself. But behind a slow query, heartbeats use spare connections, which close afterwards. */
  async #takeLock(client: PostgresClient): Promise<void> {
    this.#lockedUids.set(client, this.watchedUid!)
    await client.query({ text: TAKE_NODE_LOCK, values: [this.watchedUid, client.processID ?? 0] }).catch((error) => {
      // The next heartbeat notices a revoked privilege too, and ends the watch.
      if (codeOf(error) !== NO_PRIVILEGE) throw error
    })
  }

  #abandon(connecting: Promise<PostgresClient>): void {
    this.#abandoned++
    connecting
      .then((client) => client.release(this.#open >= this.maxOpen))
      .catch((error) => this.#system.log.debug('a database connection failed after its deadline', error))
      .finally(() => this.#abandoned--)
  }

  #noAnswer(timeoutMs = this.#timeoutMs): EngineError {
    return this.#error('timeout', `no answer within ${timeoutMs} ms`)
  }

  #noConnection(cause?: Error): EngineError {
    const { waitingCount, totalCount } = this.#pool
    if (waitingCount === 0 && cause === undefined)
      return this.#error('unreachable', `no connection within ${this.#timeoutMs} ms`)
    // A frozen server fills the pool too, with connections that never open.
    const what = `none of the pool's ${totalCount} connections became available in time; check that the server responds`
    return this.#error('pool', what, cause)
  }

  #explained(error: Error): EngineError {
    // The message of `pg-pool` after `connectionTimeoutMillis` in its queue.
    if (error.message === 'timeout exceeded when trying to connect') return this.#noConnection(error)
    const code = codeOf(error)
    // A host with several addresses fails with an `AggregateError`, which has no message.
    const what = error.message || code
    // The variable PGHOST may name several hosts.
    if ('hostname' in error && String(error.hostname).includes(','))
      return new EngineError('unreachable', `${this.#title}: ${what}; the pool must be ${ONE_HOST}`, error)
    if (!isFromServer(error) && /SSL|TLS|certificate/.test(what))
      return new EngineError(
        'unreachable',
        `${this.#title}: ${what}; check the option "ssl" of the pool, or sslmode`,
        error,
      )
    if (!isFromServer(error))
      return this.#error(/password|SASL/.test(what) ? 'credentials' : 'unreachable', what, error)
    // PgBouncer reports all of its own errors with the code 08P01.
    if (code === '08P01' && /authentication failed/.test(what)) return this.#error('credentials', what, error)
    return this.#error(REASONS[code] ?? REASONS[code.slice(0, 2)] ?? 'query', what, error)
  }

  #error(reason: Reason, what: string, cause?: Error): EngineError {
    return new EngineError(reason, `${this.#title}: ${what}; ${WAYS_OUT[reason]}`, cause)
  }
}

/** `pg` waits for the server's goodbye unless a query is running, and a dead socket would keep the process alive meanwhile. */
function destroy(client: PostgresClient): void {
  // The release rejects it.
  client.query({ text: '', values: [] }).catch(() => {})
  client.release(true)
}

function isFromServer(error: unknown): boolean {
  return error instanceof Error && 'severity' in error
}

function isInTransaction(client: PostgresClient): boolean {
  const status = client.getTransactionStatus?.()
  return status === 'T' || status === 'E'
}

/** The SQLSTATE code of a server's error, or the code of a system error; empty for none. */
export function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : ''
}

/** By SQLSTATE code, or by its class. */
const REASONS: Readonly<Record<string, Reason>> = {
  '08': 'unreachable',
  '57': 'unreachable',
  '3D000': 'unreachable',
  '28': 'credentials',
  '42501': 'privilege',
  '25006': 'read-only',
  '53100': 'full',
  '53300': 'pool',
  '55P03': 'timeout',
  '57014': 'timeout',
  '3F000': 'schema',
  '42P01': 'schema',
  '42P10': 'schema',
  '42703': 'schema',
  '42704': 'schema',
  '42883': 'schema',
  P0002: 'schema',
}

export const ONE_HOST =
  'configured with one host, because pg cannot choose among several; use an address that follows the primary, such as the writer endpoint of your provider, a DNS name or HAProxy'

export const WAYS_OUT: Readonly<Record<Reason, string>> = {
  unreachable: 'check that the server is running, and check the host, port and database of the pool',
  credentials: 'check the user and password of the pool, and check pg_hba.conf',
  privilege:
    'grant the user CREATE for the first start or run the script of "troupe schema", and grant USAGE on the schema with SELECT, INSERT, UPDATE and DELETE on its tables and EXECUTE on its functions',
  'read-only': 'connect the pool to the primary, and check default_transaction_read_only',
  full: 'free disk space on the database server',
  pool: 'give Troupe a pool of its own, or check "max" of the pool and max_connections of the server',
  timeout: 'check the server for high load, locks and network problems, or raise "timeoutMs"',
  schema: 'Troupe tables are missing or were modified. Restore them, or choose another schema',
  query: 'see the log of the database server',
}
