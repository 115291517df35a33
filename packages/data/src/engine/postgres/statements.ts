/*
 * The statements around the functions of `schema.ts`. Batching and filtering happen here, because a new function would need a new
 * format: older nodes refuse that, and a user without CREATE cannot install it.
 *
 * Each `schema` is a quoted identifier.
 */
import { CLOSED } from '../engine.ts'
import { MAX_ROOTS, RETIRED } from '../splits.ts'
import { COMMIT_PARTS, functionNames } from './schema.ts'

/** Whether the `search_path` of a row of `pg_proc` starts with a schema, whose name is in a parameter. */
const isBound = (parameter: string): string =>
  `strpos(array_to_string(proconfig, ',') || ',', 'search_path=' || quote_ident(${parameter}::text) || ',') > 0`

/**
 * Selects a JSON expression as text, so that the application's type parsers have no effect on it.
 *
 * A function finds its tables by its `search_path`, which ALTER SCHEMA RENAME does not change. So the statement has no effect, and no
 * row, unless that path names the right schema. The schema may be renamed at any time, so each statement checks.
 *
 * @param count the number of parameters in `expression`. Two more follow: the qualified name of its function, and the schema's name
 */
export function guarded(expression: string, count: number): string {
  return `SELECT (${expression})::text AS result
    WHERE (SELECT ${isBound(`$${count + 2}`)} FROM pg_catalog.pg_proc WHERE oid = $${count + 1}::regproc)`
}

/** Troupe's functions in the schema `$1`. */
export const FUNCTIONS_OF_SCHEMA: string = `
  SELECT p.oid, proname, proowner, coalesce(${isBound('$1')}, false) AS is_bound
  FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid = pronamespace
  WHERE nspname = $1 AND proname = ANY ('{${functionNames()}}')`

/** Selects the statements that point the functions at the schema `$1`; null if they all do. */
export const BINDINGS: string = `
  SELECT string_agg(format(
    'ALTER FUNCTION %1$I.%2$I(%3$s) SET search_path = %1$I, pg_temp;', $1, proname, pg_get_function_identity_arguments(oid)), '') AS result
  FROM (${FUNCTIONS_OF_SCHEMA}) functions WHERE NOT is_bound`

/** A whole statement. Its result is the lower CONNECTION LIMIT of the user and the database; null for none. */
export const CONNECTION_LIMIT = `SELECT least(
  (SELECT nullif(rolconnlimit, -1) FROM pg_catalog.pg_roles WHERE rolname = session_user),
  (SELECT nullif(datconnlimit, -1) FROM pg_catalog.pg_database WHERE datname = current_database()))::text AS result`

/** The row lock orders each claim against a split, after which it would make a second writer of the same rows. */
export const claimAll = (schema: string): string => `
  SELECT json_agg(CASE WHEN coalesce((
      SELECT owner IS NOT DISTINCT FROM '${RETIRED}' FROM ${schema}.troupe_shards s
      WHERE space = $1::bigint AND s.shard = c.shard FOR UPDATE), shard > ${MAX_ROOTS})
    THEN '0' ELSE ${schema}.troupe_claim($1, shard, holder) END)
  FROM unnest($2::integer[], $3::text[]) c(shard, holder)`

/** A whole statement, which replaces the shard `$2` of the owner `$3` with the shards `$4` of the owners `$5`. */
export const splitShard = (schema: string): string => `
  WITH retired AS (
    UPDATE ${schema}.troupe_shards SET owner = '${RETIRED}', holder = NULL, fence = revision + 1, revision = revision + 1
    WHERE space = $1 AND shard = $2 AND owner = $3 AND fence <> ${CLOSED} RETURNING space, revision)
  INSERT INTO ${schema}.troupe_shards (space, shard, owner, revision)
  SELECT space, shard, owner, revision FROM retired, unnest($4::integer[], $5::text[]) parts(shard, owner)`

/** The fences and revisions of some shards of the space `$1`. @param shards the number of the parameter that lists them */
export const statesOf = (schema: string, shards: number): string =>
  `${schema}.troupe_read($1, $${shards}, '{}', '{}', 0) -> 0`

export interface CommitKind {
  readonly settles: boolean
  /** Whether any of its shards is a part of a split one. */
  readonly hasParts: boolean
}

/**
 * A commit, which has 13 parameters. Four more have the calls that its changes settle.
 *
 * @param offset the number of parameters before its own
 */
export function commitOf(schema: string, offset: number, { settles, hasParts }: CommitKind): string {
  const parameters = (first: number, length: number): string =>
    Array.from({ length }, (_, i) => `$${offset + first + i}`).join()
  const commit = `${schema}.${hasParts ? COMMIT_PARTS : 'troupe_commit'}(${parameters(1, 13)})`
  return settles ? `${schema}.troupe_settle_commit(${commit}, ${parameters(8, 2)}, ${parameters(14, 4)})` : commit
}

/** Reads one page after the other, until their JSON has `$7` bytes. */
export const listAll = (schema: string): string => `
  WITH RECURSIVE pages(n, page, bytes) AS (
    SELECT 1, NULL::json, 0
    UNION ALL
    SELECT n + 1, next, bytes + octet_length(next::text) FROM pages,
    LATERAL (
      SELECT ${schema}.troupe_list(
        $1, ($2::integer[])[n], ($3::bytea[])[n], ($4::bytea[])[n], ($5::boolean[])[n], ($6::integer[])[n],
        ($8::integer[])[n]) AS next
      WHERE n <= cardinality($2::integer[]) AND bytes < $7::integer) listed)
  SELECT json_agg(page ORDER BY n) FROM pages WHERE n > 1`

/** A whole statement, which calls no function. */
export const expiriesOf = (schema: string): string => `
  SELECT json_agg((SELECT min(expires) FROM ${schema}.troupe_rows WHERE space = id AND expires IS NOT NULL) ORDER BY n)::text AS result
  FROM unnest($1::bigint[]) WITH ORDINALITY s(id, n)`

/** The result of `Database.spaces`, as JSON text. */
export function allSpaces(schema: string): string {
  return `SELECT coalesce(json_agg(json_build_object('name', s.name, 'id', s.id, 'users', ARRAY(
      SELECT n.name FROM ${schema}.troupe_nodes n WHERE n.state = 'live' AND n.until > now() AND s.id = ANY (n.offers)))), '[]')::text AS result
    FROM ${schema}.troupe_spaces s`
}

/**
 * Adds the marks `$1` of replica groups, and reads the earlier ones. They are rows of `troupe_registrations` with version 0, which no
 * release reads as registrations or deletes. So they need no DDL.
 */
export function markGroups(schema: string): string {
  return `WITH added AS (
      INSERT INTO ${schema}.troupe_registrations
      SELECT 'groups', sha256(convert_to(mark, 'UTF8')), 'group', mark, 0 FROM unnest($1::text[]) mark ON CONFLICT DO NOTHING)
    SELECT coalesce(json_agg(actors::json), '[]')::text AS result FROM ${schema}.troupe_registrations WHERE uid = 'groups'`
}

/** Deletes `$2` rows and changes of the space `$1`, or else the space. Its result is `true` once the space is gone. */
export function eraseSpace(schema: string): string {
  const some = (table: string): string =>
    `DELETE FROM ${schema}.${table} WHERE ctid = ANY (ARRAY(SELECT ctid FROM ${schema}.${table} WHERE space = $1 LIMIT $2)) RETURNING 1`
  const atEnd = (table: string, column: string): string =>
    `DELETE FROM ${schema}.${table} WHERE ${column} = $1 AND (SELECT is_empty FROM state)`
  return `WITH some_rows AS (${some('troupe_rows')}), some_changes AS (${some('troupe_changes')}),
    state AS (SELECT NOT EXISTS (SELECT FROM some_rows) AND NOT EXISTS (SELECT FROM some_changes) AS is_empty),
    writers AS (${atEnd('troupe_writers', 'space')}),
    shards AS (${atEnd('troupe_shards', 'space')}),
    spaces AS (${atEnd('troupe_spaces', 'id')})
    SELECT is_empty::text AS result FROM state`
}
