import { type ActorSystem, checkOptions, InvalidOptionError, is, NewerFormatError } from '@troupe/core'
import type { MemberChanges, Renewal } from '@troupe/core/internal'
import { EngineError } from '../../rows/errors.ts'
import type { BatchResult, Changes, ChangesRequest, Listing, Settlement, StoredRow } from '../../rows/operations.ts'
import { storedRow } from '../../rows/row.ts'
import { CURRENT } from '../../shards/versions.ts'
import { membershipOf } from '../breakers.ts'
import type {
  Backlog,
  Commit,
  Committed,
  Database,
  Engine,
  Finding,
  Heartbeat,
  KnownSpace,
  Leases,
  Listed,
  Move,
  Read,
  Restored,
  RestoreStep,
  ShardClaim,
  ShardKey,
  ShardListing,
  ShardPart,
  Snapshot,
  Space,
  SpaceCommit,
  Swept,
  Write,
} from '../engine.ts'
import { IS_WATCHED } from '../engine.ts'
import { type Call, type CallKind, Outbox, POLL_MS } from '../outbox.ts'
import { isLease } from '../scheduler.ts'
import { isRoot, rootOf } from '../splits.ts'
import { PostgresCallWriter } from './call-writer.ts'
import { diagnose } from './diagnosis.ts'
import { codeOf, ONE_HOST, type PostgresPool, PROCESS_ID, Queries, type Runner } from './queries.ts'
import { releaseOfFormat, SchemaRelease } from './release.ts'
import {
  COMMIT_PARTS,
  DUPLICATE,
  type Features,
  OUTBOX_FORMAT,
  type Part,
  partsOf,
  scriptOf,
  stepOf,
} from './schema.ts'
import {
  allSpaces,
  BINDINGS,
  CONNECTION_LIMIT,
  type CommitKind,
  claimAll,
  commitOf,
  eraseSpace,
  expireIfDisconnected,
  expiriesOf,
  guarded,
  heartbeatWithChanges,
  listAll,
  splitShard,
  statesOf,
} from './statements.ts'
import { methodOf, type SqlTransaction, type TransactionClient } from './transaction-client.ts'

export type { PostgresPool, SqlTransaction, TransactionClient }

export interface PostgresOptions {
  /** The schema of Troupe's tables, which is created if it is missing. Each cluster needs its own. Default `troupe`. */
  readonly schema?: string
  /** The shards of a lost node move after this time, or as soon as the database sees its connections end. Default 5,000. */
  readonly leaseMs?: number
  /** The deadline of each query, including the wait for a connection. Default 5,000. */
  readonly timeoutMs?: number
  /** The number of connections that this node keeps. Default: 1 to 4, so that all nodes together take at most half of the server's. */
  readonly connections?: number
  /** Creates the table and the functions of the transactional {@link outbox}, and delivers its calls. Default false. */
  readonly outbox?: boolean
  /** Lets the SQL functions of the outbox take integer and uuid ids, and `json`. It needs `outbox`. Default false. */
  readonly overloads?: boolean
  /** One node of the cluster reads an idle outbox at this interval. Default 40. */
  readonly outboxPollMs?: number
  /** Creates the read-only views `troupe_entities`, `troupe_runs` and `troupe_jobs`. They add nothing to a save. Default false. */
  readonly views?: boolean
}

/**
 * An engine that stores entities and keyspaces in PostgreSQL. The first node creates the tables.
 *
 * ```ts
 * const engine = postgres(new pg.Pool({ connectionString }))
 * const system = await createSystem({ name, transport, membership: engine.membership })
 * store(system, { engine })
 * const carts = entities(system, cart)
 * ```
 * @param pool a `Pool` of the `pg` package. End it after the system has stopped
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function postgres(pool: PostgresPool, options: PostgresOptions = {}): Engine {
  // The value is not shown, because a connection string or the options of a pool contain the password.
  if (typeof pool?.connect !== 'function' || typeof pool.totalCount !== 'number')
    throw new InvalidOptionError(
      'postgres',
      'pool',
      'a Pool from the pg package, as in new pg.Pool(options)',
      typeof pool,
    )
  const hosts = countHosts(pool)
  if (hosts > 1) throw new InvalidOptionError('postgres', 'pool', ONE_HOST, `${hosts} hosts`)
  checkOptions('postgres', options, {
    connections: is.integer(1),
    schema: is.string,
    leaseMs: is.number(100, 3_600_000),
    timeoutMs: is.number(1),
    outboxPollMs: is.number(1, 3_600_000),
    ...featureChecks(options),
  })
  const { schema = 'troupe', leaseMs = 5_000, timeoutMs = 5_000, outboxPollMs = POLL_MS } = options
  const { outbox, overloads, views } = options
  const quoted = quotedSchema('postgres', schema)
  const name = `PostgreSQL schema "${schema}"`
  // A pool that closes its connections between two heartbeats would make a running node look disconnected.
  const locks = (pool.options?.idleTimeoutMillis || Number.POSITIVE_INFINITY) >= leaseMs / 2
  return {
    name,
    leaseMs,
    timeoutMs,
    connections: pool.options?.max,
    share: options.connections,
    outboxPollMs: outbox === true ? outboxPollMs : undefined,
    get membership() {
      return membershipOf(this)
    },
    connect: (system) =>
      new PostgresDatabase(
        new Queries(system, pool, name, timeoutMs),
        { schema, quoted, outbox, overloads, views, locks },
        name,
        system.log,
      ),
  }
}

/** libpq takes a list of hosts ("Specifying Multiple Hosts"). `pg` takes it for one name, or for an invalid URL. */
function countHosts({ options = {} }: PostgresPool): number {
  // Another client or socket may understand the list.
  if ('Client' in options || 'stream' in options) return 1
  const [, authority, query] = /^\s*\w+:\/\/(?:[^/?]*@)?([^/?]*)[^?]*(.*)/.exec(options.connectionString ?? '') ?? []
  const host = new URLSearchParams(query).getAll('host').at(-1) ?? authority ?? String(options.host)
  // The path of a Unix socket may have a comma.
  return /^(\/|%2f)/i.test(host) ? 1 : host.split(/,|%2c/i).length
}

export interface OutboxOptions extends Pick<PostgresOptions, 'schema'> {
  /**
   * Whether a call outside a transaction is rejected, or commits by itself. By default it is rejected, except on a client like that of
   * `pg` that this outbox has never seen in a transaction. That call commits, with a warning.
   */
  readonly requireTransaction?: boolean
}

/**
 * Adds jobs, starts runs and sends messages in the application's own transaction. The process need not be a node, and no node need
 * be running. The nodes need the option `outbox` of {@link postgres}.
 *
 * ```ts
 * await client.query('BEGIN')
 * await client.query('INSERT INTO users VALUES ($1)', [email])
 * await outbox(client).add('mails', { to: email })
 * await client.query('COMMIT')
 * ```
 * @param client a transaction of postgres.js, Drizzle, Kysely, Knex, Prisma or TypeORM, the connection of `pg` that runs a
 * transaction, or an object whose `query(text, values)` returns the rows from any other tool
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function outbox(client: SqlTransaction, options: OutboxOptions = {}): Outbox {
  // The value is not shown, because the settings of a client contain the password.
  if (methodOf(client) === undefined) {
    const expected = 'a transaction of a driver or an ORM, or an object with query(text, values)'
    throw new InvalidOptionError('outbox', 'client', expected, typeof client)
  }
  if (typeof (client as Partial<PostgresPool>).totalCount === 'number') {
    const expected = 'the connection that runs the transaction, such as the result of pool.connect(), and not a pool'
    throw new InvalidOptionError('outbox', 'client', expected, typeof client)
  }
  checkOptions('outbox', options, { schema: is.string, requireTransaction: is.boolean })
  const schema = quotedSchema('outbox', options.schema ?? 'troupe')
  return new Outbox(new PostgresCallWriter(client, schema, options.requireTransaction))
}

/**
 * The DDL that the first node with these options would run, for a migration tool. The script is one statement, and skips the parts that exist.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function schemaSql(options: Pick<PostgresOptions, 'schema' | 'outbox' | 'overloads' | 'views'> = {}): string {
  checkOptions('schemaSql', options, { schema: is.string, ...featureChecks(options) })
  return scriptOf(quotedSchema('schemaSql', options.schema ?? 'troupe'), options)
}

function featureChecks(features: Features): Record<keyof Features, (value: unknown) => string | null> {
  const overloads = (value: unknown): string | null =>
    value === true && features.outbox !== true ? 'used together with outbox' : is.boolean(value)
  return { outbox: is.boolean, overloads, views: is.boolean }
}

/** @throws {InvalidOptionError} */
function quotedSchema(call: string, schema: string): string {
  // PostgreSQL would truncate a longer name, so that two clusters could share a schema. `$user` has a meaning in a search path.
  if (Buffer.byteLength(schema) > 63 || /\0|\p{Surrogate}|^pg_|^\$user$/u.test(schema))
    throw new InvalidOptionError(call, 'schema', 'a name of at most 63 bytes that does not start with pg_', schema)
  return `"${schema.replaceAll('"', '""')}"`
}

/** The size of a value from which a statement sends its values in binary. */
const BINARY_BYTES = 64 * 1024
const BYTEA_OID = 17
/** Sorts after every key, because no key has room for so many of these characters. */
const END = '\uffff'.repeat(1_025)

/** The name of a function without its prefix. */
type Operation =
  | Exclude<
      keyof Database,
      | 'revisionAt'
      | 'expiries'
      | 'expireIfDisconnected'
      | 'dropSilent'
      | 'keepConnections'
      | 'commitAll'
      | 'split'
      | 'diagnose'
    >
  | 'revision_at'
  | 'settle_commit'
  | 'commit_parts'
type Row = readonly [value: string, revision: number, expiresAtMs: number | null]
type Page = readonly [rows: [string, ...Row][], following: string | null, fence: number, revision: number]

class PostgresDatabase implements Database {
  readonly #queries: Queries
  readonly #schema: string
  readonly #quoted: string
  readonly #title: string
  readonly #log: ActorSystem['log']
  readonly #features: Features
  readonly #parts: readonly Part[]
  readonly #release: SchemaRelease
  /** Whether heartbeats take the lock that shows the end of this process. */
  #locks: boolean
  #isMigrated = false
  /** Whether `text` can store every character. Only a node with an outbox finds out. */
  #isUnicode = false
  #connectionLimit = Number.POSITIVE_INFINITY

  constructor(
    queries: Queries,
    options: Features & { readonly schema: string; readonly quoted: string; readonly locks: boolean },
    title: string,
    log: ActorSystem['log'],
  ) {
    this.#queries = queries
    this.#log = log
    this.#schema = options.schema
    this.#quoted = options.quoted
    this.#title = title
    this.#features = options
    this.#locks = options.locks
    this.#parts = partsOf(options.quoted, options)
    this.#release = new SchemaRelease(queries, options.quoted, log)
  }

  /** Protocols and paths travel as JSON, because `text` rejects NUL. */
  async members(renewal: Renewal): Promise<MemberChanges> {
    if (!this.#isMigrated) await this.#migrate()
    const { uid, name, address, roles, appVersion, state, upNumber, leaseMs, downsExpired, registered } = renewal
    const json = (value: unknown): string => JSON.stringify(value)
    type Answer = Omit<MemberChanges, 'members' | 'registrations'> & {
      readonly format: number
      readonly members: readonly (Pick<Renewal, 'uid' | 'state' | 'upNumber'> & { readonly info: string })[]
      readonly registrations: readonly (readonly [uid: string, protocol: string, actors: string])[]
    }
    const { format, members, registrations, ...changes } = await this.#call<Answer>(
      'members',
      ...[
        uid,
        json({ name, address, roles, appVersion, release: CURRENT }),
        state,
        upNumber,
        renewal.serial,
        leaseMs,
        downsExpired,
      ],
      ...[registered.map(({ protocol }) => json(protocol)), registered.map(({ actors }) => json(actors))],
      ...[renewal.replacesAll, renewal.since, renewal.followed?.map(json), renewal.added.map(json)],
    )
    this.#checkFormat(format)
    return {
      ...changes,
      members: members.map(({ info, ...row }) => {
        const { release, ...described } = JSON.parse(info)
        return { ...described, ...row }
      }),
      registrations: registrations.map(([uid, protocol, actors]) => {
        return { uid, protocol: JSON.parse(protocol), actors: JSON.parse(actors) }
      }),
    }
  }

  async open(name: string, shards: number, partition: string, takes?: CallKind): Promise<Space> {
    if (!this.#isMigrated) await this.#migrate()
    if (this.#features.views === true && takes !== undefined)
      await this.#queries.run(
        `INSERT INTO ${this.#quoted}.troupe_types AS t VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET kind = $2 WHERE t.kind <> $2`,
        [name, takes],
      )
    return this.#call('open', name, shards, partition)
  }

  /** Runs no DDL on a current schema, so that later starts need no privilege to create anything. */
  async #migrate(): Promise<void> {
    for (const part of this.#parts) await this.#migratePart(part)
    // A node that could not settle calls must fail here, before it takes shards whose saves do that.
    if (this.#features.outbox === true) {
      const table = `${this.#quoted}.troupe_outbox`
      await this.#queries.run(`UPDATE ${table} SET error = error WHERE false; DELETE FROM ${table} WHERE false`)
      this.#isUnicode = (await this.#queries.run("SELECT current_setting('server_encoding') AS result")) === 'UTF8'
    } else if ((await this.#tablesNamed(OUTBOX_FORMAT)) === '1' && !this.#isMigrated) {
      const wayOut = 'its calls wait until a node has it, so pass { outbox: true } to postgres(...)'
      this.#log.warn(`${this.#title} has an outbox, but this node lacks that option; ${wayOut}`)
    }
    const limit = await this.#queries.run(CONNECTION_LIMIT).catch((error: EngineError) => {
      if (error.reason !== 'privilege') throw error
    })
    this.#connectionLimit = Number(limit ?? Number.POSITIVE_INFINITY)
    this.#isMigrated = true
  }

  async #migratePart(part: Part): Promise<void> {
    let format = await this.#format(part)
    while (format < part.steps.length) {
      const step = format < 0 ? `CREATE SCHEMA ${this.#quoted}` : stepOf(part, format)
      const duplicate = await this.#queries.run(step).then(
        () => null,
        (error: EngineError) => {
          if (!DUPLICATE.includes(codeOf(error.cause))) throw error
          return error.cause as Error
        },
      )
      const previous = format
      format = await this.#format(part)
      if (duplicate !== null && format === previous)
        throw new EngineError('schema', `${this.#title}: ${duplicate.message}; choose another schema`, duplicate)
    }
    this.#checkFormat(format, part)
  }

  /** @returns 0 for a schema without the part, and -1 without the schema */
  async #format({ table }: Part): Promise<number> {
    const found = await this.#tablesNamed(table)
    if (found !== '1') return found === undefined ? -1 : 0
    return Number(await this.#queries.run(`SELECT max(version)::text AS result FROM ${this.#quoted}.${table}`))
  }

  /** @returns their number; undefined without the schema */
  #tablesNamed(table: string): ReturnType<Queries['run']> {
    return this.#queries.run(
      `SELECT (SELECT count(*) FROM pg_catalog.pg_class WHERE relnamespace = n.oid AND relname = $2)::text AS result
       FROM pg_catalog.pg_namespace n WHERE nspname = $1`,
      [this.#schema, table],
    )
  }

  #checkFormat(format: number, { table, steps, newest = steps.length }: Part = this.#parts[0]!): void {
    if (format > newest) throw new NewerFormatError(`${this.#schema}.${table}`, format, newest)
  }

  async heartbeat(heartbeat: Heartbeat, known: readonly KnownSpace[], since = 0): Promise<Leases> {
    const { uid, name, leaseMs, offers, problem } = heartbeat
    const values = [uid, name, leaseMs, offers, problem, since, ...columnsOf(known, 'id', 'digest')]
    type Answer = [Omit<Leases, 'release'> & { readonly format: number }, Leases['spaces'], number]
    const send = (locks: boolean): Promise<Answer> =>
      this.#select('heartbeat', heartbeatWithChanges(this.#quoted, locks), locks ? [...values, PROCESS_ID] : values)
    const [leases, spaces, maxConnections] = await send(this.#locks).catch(async (error: EngineError) => {
      if (!this.#locks || error.reason !== 'privilege') throw error
      // The user may lack only the privilege for advisory locks.
      const answer = await send(false)
      this.#locks = false
      return answer
    })
    this.#checkFormat(leases.format)
    const nodes = leases.nodes.map((node) => ({
      ...node,
      offers: node.offers.filter((id) => id !== IS_WATCHED),
      drained: node.drained.filter((id) => id > 0),
    }))
    const release = await this.#release.after(heartbeat, leases)
    return { ...leases, nodes, spaces, release, maxConnections: Math.min(maxConnections, this.#connectionLimit) }
  }

  async expireIfDisconnected(uid: string): Promise<boolean> {
    return (await this.#queries.run(expireIfDisconnected(this.#quoted), [uid])) !== undefined
  }

  leave(uid: string): Promise<void> {
    return this.#call('leave', uid)
  }

  drain(uid: string, space: number, isDraining: boolean): Promise<void> {
    return this.#call('drain', uid, space, isDraining)
  }

  assign(space: number, moves: readonly Move[]): Promise<void> {
    return this.#call('assign', space, ...columnsOf(moves, 'shard', 'from', 'to'))
  }

  async split(space: number, shard: number, from: string, parts: readonly ShardPart[]): Promise<void> {
    const name = `${this.#quoted}.${COMMIT_PARTS}`
    if ((await this.#queries.run('SELECT to_regproc($1)::text AS result', [name])) === null)
      await this.#queries.run(this.#parts[0]!.addition!.statements).catch((error: EngineError) => {
        if (!DUPLICATE.includes(codeOf(error.cause))) throw error
      })
    // A node that could not save to the parts must fail before the split.
    const { values } = encodeCommit({ space, commit: { serial: 0, nowMs: 0, shards: [], batches: [] } }, false)
    await this.#call('commit_parts', ...values)
    await this.#queries.run(splitShard(this.#quoted), [space, shard, from, ...columnsOf(parts, 'shard', 'owner')])
  }

  claim(space: number, claims: readonly ShardClaim[]): Promise<readonly number[]> {
    return this.#select('claim', claimAll(this.#quoted), [space, ...columnsOf(claims, 'shard', 'holder')])
  }

  async commit(space: number, commit: Commit): Promise<Committed> {
    const [committed] = await this.commitAll([{ space, commit }])
    return committed!
  }

  async commitAll(commits: readonly SpaceCommit[], timeoutMs?: number): Promise<readonly Committed[]> {
    const encoded = commits.map((commit) => encodeCommit(commit, this.#isUnicode))
    const all: unknown[] = []
    const calls: string[] = []
    for (const { values, ...kind } of encoded) {
      calls.push(commitOf(this.#quoted, all.length, kind))
      all.push(...values)
    }
    // After a rename, the newest function is the last one that any version of Troupe binds.
    const older = encoded.some(({ settles }) => settles) ? 'settle_commit' : 'commit'
    const operation = encoded.some(({ hasParts }) => hasParts) ? 'commit_parts' : older
    const runner: Runner = { run: (text, values) => this.#queries.run(text, values, false, timeoutMs) }
    type Answer = [revisions: number[], conflicts: [change: number, revision: number][]]
    const answers = await this.#select<Answer[]>(operation, `json_build_array(${calls.join()})`, all, runner)
    return answers.map(([revisions, conflicts], n) => {
      const { changes } = encoded[n]!
      return {
        revisions,
        conflicts: conflicts.map(([i, revision]) => ({ batch: changes[i]!.batch, key: changes[i]!.key, revision })),
      }
    })
  }

  async read(space: number, shards: readonly number[], keys: readonly ShardKey[], maxBytes: number): Promise<Read> {
    const values = [space, shards, keys.map(([shard]) => rootOf(shard)), keys.map(([, key]) => bytesOf(key)), maxBytes]
    const [states, rows] = await this.#call<[Read['shards'], (Row | null)[]]>('read', ...values)
    return { shards: states, rows: rows.map((row) => row && rowOf(row)) }
  }

  async list(space: number, listings: readonly ShardListing[], maxBytes: number): Promise<readonly Listed[]> {
    const { expression, values } = pagesOf(this.#quoted, space, listings, maxBytes)
    const shards = listings.map(({ shard }) => shard)
    if (shards.every(isRoot)) return (await this.#select<Page[]>('list', expression, values)).map(listedOf)
    // The states are read first, so that each page has at least that revision.
    const both = `json_build_array(${statesOf(this.#quoted, values.length + 1)}, (${expression}))`
    const [states, pages] = await this.#select<[Read['shards'], Page[]]>('list', both, [...values, shards])
    return pages.map((page, i) => ({ ...listedOf(page), revision: states[i]?.revision ?? 0 }))
  }

  async #listOn(runner: Runner, space: number, shard: number, listing: Listing, maxBytes: number): Promise<Listed> {
    const { start, end, reverse, limit } = boundsOf(listing)
    const size = Math.min(maxBytes, listing.maxBytes ?? maxBytes)
    return listedOf(await this.#callOn(runner, 'list', [space, shard, start, end, reverse, limit, size]))
  }

  async expiries(spaces: readonly number[]): Promise<readonly (number | null)[]> {
    return JSON.parse(String(await this.#queries.run(expiriesOf(this.#quoted), [spaces])))
  }

  expire(space: number, nowMs: number, limit: number): Promise<number> {
    return this.#call('expire', space, nowMs, limit)
  }

  async write(
    space: number,
    shard: number,
    { writer, serial, nowMs, batches }: Write,
  ): Promise<readonly BatchResult[] | null> {
    const changes = batches.flat().map((change) => ({ ...change, bytes: bytesOf(change.key) }))
    const results = await this.#call<{ revision: number; deleted: number; conflict?: number }[] | null>(
      'write',
      ...[space, shard, writer, serial, nowMs, batches.map(({ length }) => length)],
      ...columnsOf(changes, 'bytes'),
      valuesOf(changes),
      ...columnsOf(changes, 'revision', 'above', 'expiresAtMs'),
    )
    if (results === null) return null
    return results.map(({ revision, deleted, conflict }) =>
      conflict === undefined ? { revision, deleted } : { conflict: { key: changes[conflict]!.key, revision } },
    )
  }

  async changes(space: number, shard: number, request: ChangesRequest, maxBytes: number): Promise<Changes> {
    const { after, start, end, limit } = request
    const values = [space, shard, after, bytesOf(start), bytesOf(end ?? END), limit, maxBytes]
    type Record = [key: string, value: string | null, revision: number, expiresAtMs: number | null]
    const page = await this.#call<[Record[], number, boolean] | null>('changes', ...values)
    if (page === null) return { tooOld: true }
    const [records, next, isLast] = page
    const changes = records.map(([key, value, revision, expiresAtMs]) => {
      return { revision, key: keyOf(key), row: value === null ? null : rowOf([value, revision, expiresAtMs]) }
    })
    return { changes, next, isLast }
  }

  revisionAt(space: number, shard: number, timeUs: number): Promise<number> {
    return this.#call('revision_at', space, shard, timeUs)
  }

  async sweep(space: number, nowMs: number, historyMs: number, limit: number): Promise<Swept> {
    const [expired, isDone] = await this.#call<[string[], boolean]>('sweep', space, nowMs, historyMs, limit)
    return { expired: expired.map(keyOf), isDone }
  }

  async calls(types: readonly string[], busy: readonly string[]): Promise<readonly Call[]> {
    type Row = Omit<Call, 'payload'> & Readonly<Record<'json' | 'encoded', string | null>>
    const rows = await this.#call<readonly Row[]>('calls', types, busy)
    return rows.map(({ json, encoded, ...call }) => {
      return { ...call, payload: encoded === null ? json : new Uint8Array(Buffer.from(encoded, 'base64')) }
    })
  }

  settle(settlements: readonly Settlement[]): Promise<void> {
    return this.#call('settle', ...settlementColumns(settlements, this.#isUnicode))
  }

  backlog(): Promise<readonly Backlog[]> {
    return this.#call('backlog')
  }

  async spaces(): ReturnType<Database['spaces']> {
    return JSON.parse(String(await this.#queries.run(allSpaces(this.#quoted))))
  }

  async erase(space: number, limit: number): Promise<boolean> {
    return (await this.#queries.run(eraseSpace(this.#quoted), [space, limit])) === 'true'
  }

  async freeze(): Promise<Snapshot> {
    if (!this.#isMigrated) await this.#migrate()
    const transaction = await this.#queries.snapshot()
    try {
      const [format, spaces] = await this.#callOn<[number, Snapshot['spaces']]>(transaction, 'freeze', [])
      this.#checkFormat(format)
      return {
        storedRelease: releaseOfFormat(format),
        spaces,
        list: (...values) => this.#listOn(transaction, ...values),
        release: transaction.end,
      }
    } catch (error) {
      transaction.end()
      throw error
    }
  }

  restore(id: string, serial: number, step: RestoreStep): Promise<Restored> {
    const rows = step.kind === 'load' ? step.rows.map((row) => ({ ...row, bytes: bytesOf(row.key) })) : []
    const { spaces, limit, space, revision }: Partial<Record<string, unknown>> = step
    return this.#call(
      'restore',
      ...[id, serial, step.kind, spaces, limit ?? space ?? revision],
      ...columnsOf(rows, 'shard', 'bytes'),
      valuesOf(rows),
      ...columnsOf(rows, 'revision', 'expiresAtMs'),
    )
  }

  diagnose(): Promise<readonly Finding[]> {
    const required = this.#parts[0]!
    return diagnose(this.#queries, this.#schema, required.steps, () => this.#format(required))
  }

  dropSilent(sinceMs: number, which: 'idle' | 'requests' | 'all'): void {
    this.#queries.dropSilent(sinceMs, which)
  }

  keepConnections(count: number): void {
    this.#queries.maxOpen = count
  }

  #call<T>(operation: Operation, ...values: unknown[]): Promise<T> {
    return this.#callOn(this.#queries, operation, values)
  }

  #callOn<T>(runner: Runner, operation: Operation, values: unknown[]): Promise<T> {
    const parameters = values.map((_, i) => `$${i + 1}`).join()
    return this.#select(operation, `${this.#quoted}.troupe_${operation}(${parameters})`, values, runner)
  }

  /** Evaluates a JSON expression that calls the function of `operation`. */
  async #select<T>(
    operation: Operation,
    expression: string,
    values: unknown[],
    runner: Runner = this.#queries,
  ): Promise<T> {
    const text = guarded(expression, values.length)
    const all = [...values, `${this.#quoted}.troupe_${operation}`, this.#schema]
    let result = await runner.run(text, all, isLease(operation))
    if (result === undefined) {
      await this.#bindFunctions()
      result = await runner.run(text, all, isLease(operation))
    }
    if (result === undefined) throw this.#renamed()
    return JSON.parse(String(result))
  }

  /** Points the functions of a renamed schema at its own tables. */
  async #bindFunctions(): Promise<void> {
    const statements = await this.#queries.run(BINDINGS, [this.#schema])
    if (statements === null) return
    // Without the lock, one of two concurrent changes to a function would fail.
    await this.#queries
      .run(`SELECT FROM ${this.#quoted}.troupe_restores FOR UPDATE; ${statements}`)
      .catch((error: EngineError) => {
        throw error.reason === 'privilege' ? this.#renamed(error.cause) : error
      })
  }

  #renamed(cause?: unknown): EngineError {
    const what = `${this.#title} was renamed, and its functions still refer to the former name`
    return new EngineError('schema', `${what}; start one node as the owner of the functions, which updates them`, cause)
  }
}

interface EncodedCommit extends CommitKind {
  /** The parameters of `commitOf`. */
  readonly values: readonly unknown[]
  readonly changes: readonly { readonly batch: number; readonly key: string }[]
}

function encodeCommit({ space, commit }: SpaceCommit, isUnicode: boolean): EncodedCommit {
  const { serial, nowMs, shards, batches } = commit
  const slots = new Map(shards.map(({ shard }, i) => [shard, i + 1]))
  const changes = batches.flatMap(({ shard, changes }, batch) =>
    changes.map(({ key, value, revision, expiresAtMs, settles }) => {
      return { slot: slots.get(shard), batch, key, bytes: bytesOf(key), value, revision, expiresAtMs, settles }
    }),
  )
  const values = [
    ...[space, serial, nowMs],
    ...columnsOf(shards, 'shard', 'fence', 'revision', 'next'),
    ...columnsOf(changes, 'slot', 'batch', 'bytes'),
    valuesOf(changes),
    ...columnsOf(changes, 'revision', 'expiresAtMs'),
  ]
  const settling = changes.flatMap(({ settles }, i) => (settles === undefined ? [] : { ...settles, number: i + 1 }))
  if (settling.length > 0) values.push(...columnsOf(settling, 'number'), ...settlementColumns(settling, isUnicode))
  return { values, settles: settling.length > 0, hasParts: shards.some(({ shard }) => !isRoot(shard)), changes }
}

/** The expression that reads an array with a page of each listing's root. */
function pagesOf(
  schema: string,
  space: number,
  listings: readonly ShardListing[],
  maxBytes: number,
): { readonly expression: string; readonly values: unknown[] } {
  const rows = listings.map(({ shard, listing }) => ({ shard: rootOf(shard), ...boundsOf(listing) }))
  const sizes = listings.map(({ listing }) => Math.min(maxBytes, listing.maxBytes ?? maxBytes))
  const columns = columnsOf(rows, 'shard', 'start', 'end', 'reverse', 'limit')
  if (listings.length > 1) return { expression: listAll(schema), values: [space, ...columns, maxBytes, sizes] }
  // Planning the statement for many listings takes as long as reading a page.
  const expression = `json_build_array(${schema}.troupe_list($1, $2, $3, $4, $5, $6, $7))`
  return { expression, values: [space, ...columns.flat(), ...sizes] }
}

function boundsOf({ start, end, reverse, limit }: Listing): {
  start: Uint8Array
  end: Uint8Array
  reverse: boolean
  limit: number
} {
  return { start: bytesOf(start), end: bytesOf(end ?? END), reverse, limit }
}

function listedOf([rows, following, fence, revision]: Page): Listed {
  return {
    rows: rows.map(([key, ...row]) => [keyOf(key), rowOf(row)]),
    following: following === null ? null : keyOf(following),
    fence,
    revision,
  }
}

/** Neither a strange token nor a strange error may fail the statement, which would hold up other saves. */
function settlementColumns(settlements: readonly Settlement[], isUnicode: boolean): readonly unknown[] {
  const storable = (error: string): string => {
    const text = error.replaceAll('\0', '\ufffd')
    return isUnicode ? text : text.replace(/[\u0080-\uffff]/g, escaped)
  }
  return [
    settlements.map(({ token }) => (/^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/.test(token) ? token : null)),
    settlements.map(({ failure }) => failure && storable(failure.error)),
    settlements.map(({ failure }) => failure?.isTemporary),
  ]
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
}

function columnsOf<T>(rows: readonly T[], ...names: readonly (keyof T)[]): readonly unknown[] {
  return names.map((name) => rows.map((row) => row[name]))
}

/**
 * A parameter of the type `bytea[]`. `pg` sends an array as hexadecimal text, which takes long to write and to parse, but it sends a
 * `Buffer` in the binary format. So large values get the format of PostgreSQL's `array_send`.
 */
function valuesOf(rows: readonly { readonly value: Uint8Array | null }[]): unknown {
  const values = rows.map(({ value }) => value)
  if (values.every((value) => value === null || value.length < BINARY_BYTES)) return values
  // The number of dimensions, whether there may be nulls, the type, the length, and the first index.
  const head = [1, 1, BYTEA_OID, values.length, 1].map(int32Of)
  return Buffer.concat([
    ...head,
    ...values.flatMap((value) => (value === null ? [int32Of(-1)] : [int32Of(value.length), value])),
  ])
}

function int32Of(number: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeInt32BE(number)
  return bytes
}

function bytesOf(key: string): Uint8Array {
  return Buffer.from(key, 'utf16le').swap16()
}

function keyOf(base64: string): string {
  return Buffer.from(base64, 'base64').swap16().toString('utf16le')
}

/** The value is copied, because a small `Buffer` would keep its whole slab in memory. */
function rowOf([base64, revision, expiresAtMs]: Row): StoredRow {
  return storedRow(new Uint8Array(Buffer.from(base64, 'base64')), revision, expiresAtMs ?? undefined)
}
