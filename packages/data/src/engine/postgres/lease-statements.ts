/*
 * The statements that renew leases, around the functions of `node-tables.ts`. Each `schema` is a quoted identifier.
 *
 * Those functions wait for the lock of `troupe_next_version` whenever they have a change to write. A renewal must not join that queue:
 * its lease would run out there, and both the expiry and the return of its node are further changes. So a statement calls its function
 * only if there is no change, or if it gets the lock immediately. Otherwise its result is null, and the node renews only its lease.
 */
import { IS_WATCHED } from '../engine.ts'
import { RETIRED } from '../splits.ts'

/**
 * CASE fixes the order of the locks, which is that of the functions: the row of the node `$1` comes first.
 *
 * @param isUnchanged a condition on that row, under which `call` needs no version
 */
const unlessLocked = (schema: string, table: string, isUnchanged: string, call: string): string => `CASE WHEN CASE
    WHEN (SELECT ${isUnchanged} FROM ${schema}.${table} WHERE uid = $1::text FOR UPDATE) THEN true
    ELSE (SELECT true FROM ${schema}.troupe_format WHERE version = 1 FOR UPDATE SKIP LOCKED) END
  THEN ${call} END`

/** The function reads the clock a moment later. If a lease ends in between, it waits for the lock after all. */
const hasExpired = (schema: string, table: string, isRunning: string): string =>
  `EXISTS (SELECT FROM ${schema}.${table} WHERE ${isRunning} AND until <= (SELECT clock_timestamp()) AND uid <> $1)`

/** `troupe_members` with its parameters. */
export function renewMember(schema: string): string {
  const isUnchanged = `state = 'down' OR serial >= $5::bigint OR state = $3::text AND $8::text[] = '{}' AND NOT $10::boolean
    AND NOT ($7::boolean AND ${hasExpired(schema, 'troupe_members', "state <> 'down'")})`
  const call = `${schema}.troupe_members($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13)`
  return unlessLocked(schema, 'troupe_members', isUnchanged, call)
}

const LEASE_END = "greatest(until, clock_timestamp() + $2::double precision * interval '1 ms')"

/**
 * A whole statement, with a row if the member `$1` has a lease of `$2` ms from the renewal `$3`. Singletons rely on that lease, so the
 * commit is durable. A serial renews only once, because a delayed repetition would hide an outage from `troupe_members`.
 */
export const extendMember = (schema: string): string => `
  UPDATE ${schema}.troupe_members SET serial = $3, until = CASE WHEN serial < $3 THEN ${LEASE_END} ELSE until END
  WHERE uid = $1 AND state <> 'down' AND serial <= $3
  RETURNING uid AS result, CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', true) END`

/** A whole statement, with a row if it has renewed the lease of the node `$1` for `$2` ms. */
export const extendNode = (schema: string): string =>
  `UPDATE ${schema}.troupe_nodes SET until = ${LEASE_END} WHERE uid = $1 AND state = 'live' RETURNING uid AS result`

/** The key of the advisory lock of the node `$1`. */
const NODE_LOCK = "('x' || left(encode(sha256(convert_to('troupe ' || $1::text, 'UTF8')), 'hex'), 16))::bit(64)::bigint"

/**
 * The offers `$4`. A connection that renews the lease of a node with offers also holds its lock, until that connection ends. Behind a
 * pooler a session outlives its client, so none takes the lock. A pooler tells its clients another process id (`$9`) than the server's.
 */
const OFFERS_WITH_LOCK = `$4::bigint[] || CASE
    WHEN cardinality($4::bigint[]) = 0 OR pg_catalog.pg_backend_pid() <> $9::integer THEN '{}'::bigint[]
    WHEN pg_catalog.pg_try_advisory_lock_shared(${NODE_LOCK}) THEN '{${IS_WATCHED}}' ELSE '{}' END`

/** A whole statement, which takes the lock of the node `$1` if the connection is direct: if its process id is `$2`. */
export const TAKE_NODE_LOCK: string = `
  SELECT pg_catalog.pg_try_advisory_lock_shared(${NODE_LOCK}) WHERE pg_catalog.pg_backend_pid() = $2::integer`

/** A whole statement, with a row if no connection holds the lock of the node `$1`. */
export const expireIfDisconnected = (schema: string): string => `
  UPDATE ${schema}.troupe_nodes SET until = least(until, clock_timestamp())
  WHERE uid = $1::text AND state = 'live' AND ${IS_WATCHED} = ANY (offers) AND pg_catalog.pg_try_advisory_xact_lock(${NODE_LOCK})
  RETURNING uid AS result`

/** PostgreSQL has `reserved_connections` from version 16. */
const UNRESERVED_CONNECTIONS = `current_setting('max_connections')::integer - current_setting('superuser_reserved_connections')::integer
  - coalesce(current_setting('reserved_connections', true)::integer, 0)`

/** The heartbeat without shards, and the spaces `$7` whose digests differ from `$8`. `OFFSET 0` builds the shards of a space once. */
const heartbeatWithChanges = (schema: string): string => `json_build_array(
  ${schema}.troupe_heartbeat($1, $2, $3, offered, $5, '{}', $6),
  ARRAY(
    SELECT json_build_object('id', id, 'digest', digest, 'shards', shards)
    FROM (
      SELECT id, known, (
        SELECT coalesce(json_agg(s ORDER BY s.shard), '[]')
        FROM ${schema}.troupe_shards, LATERAL (SELECT shard, owner, holder, fence, revision) s
        WHERE space = id AND s.owner IS DISTINCT FROM '${RETIRED}') AS shards
      FROM unnest($7::bigint[], $8::text[]) k(id, known) OFFSET 0) spaces,
    left(encode(sha256(convert_to(shards::text, 'UTF8')), 'base64'), 12) digest
    WHERE digest <> known),
  ${UNRESERVED_CONNECTIONS})`

/** `troupe_heartbeat`, with the changed spaces and the server's limit of connections. */
export function renewNode(schema: string, locks: boolean): string {
  const isUnchanged = `(state, offers, problem) IS NOT DISTINCT FROM ('live', offered, $5::text)
    AND NOT ${hasExpired(schema, 'troupe_nodes', "state = 'live'")}`
  return `SELECT ${unlessLocked(schema, 'troupe_nodes', isUnchanged, heartbeatWithChanges(schema))}
    FROM (SELECT ${locks ? OFFERS_WITH_LOCK : '$4::bigint[]'} AS offered) own`
}
