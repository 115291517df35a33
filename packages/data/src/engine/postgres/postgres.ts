import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is, projectOf } from '@troupe/core/internal/kernel'
import { membershipOf } from '../breakers.ts'
import type { Engine } from '../engine.ts'
import { Outbox, POLL_MS } from '../outbox.ts'
import { PostgresCallWriter } from './call-writer.ts'
import { PostgresDatabase } from './database.ts'
import { ONE_HOST, type PostgresPool, Queries } from './queries.ts'
import { type Features, scriptOf } from './schema.ts'
import { methodOf, type SqlTransaction } from './transaction-client.ts'

export type { PostgresPool, SqlTransaction }

export interface PostgresOptions {
  /** The schema of Troupe's tables, which is created if it is missing. It belongs to the first cluster that uses it. Default `troupe`. */
  readonly schema?: string
  /** Owns the schema if the nodes have no secret and no `cluster`. Default: the `name` in the program's `package.json`, or else its folder's. */
  readonly project?: string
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
    project: is.string,
    leaseMs: is.number(100, 3_600_000),
    timeoutMs: is.number(1),
    outboxPollMs: is.number(1, 3_600_000),
    ...featureChecks(options),
  })
  const { schema = 'troupe', leaseMs = 5_000, timeoutMs = 5_000, outboxPollMs = POLL_MS } = options
  const { outbox, overloads, views, project = projectOf() } = options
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
        { schema, quoted, outbox, overloads, views, locks, project },
        name,
        system,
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

export interface OutboxOptions extends Pick<PostgresOptions, 'schema'> {}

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
  checkOptions('outbox', options, { schema: is.string })
  const schema = quotedSchema('outbox', options.schema ?? 'troupe')
  return new Outbox(new PostgresCallWriter(client, schema))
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
