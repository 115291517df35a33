import type { Finding } from '../engine.ts'
import { MATERIALIZING_FUNCTIONS } from './materialized.ts'
import { type Queries, WAYS_OUT } from './queries.ts'
import { SCHEMA_FORMAT } from './release.ts'
import { FUNCTIONS_OF_SCHEMA } from './statements.ts'

/** The oldest major version on which the tests have run. */
const TESTED_VERSION = 15

interface Facts {
  readonly version: number
  readonly isReadOnly: boolean
  readonly syncs: boolean
  /** The number of standbys, and whether a commit waits for one. */
  readonly standbys: number
  readonly isSynchronous: boolean
  readonly tables: readonly string[]
  /** The privileges that the next start would lack. */
  readonly lacking: readonly string[]
  /** Whether functions refer to a former name of the schema, and whether the user may update them. */
  readonly isRenamed: boolean
  readonly ownsFunctions: boolean
}

/** A node needs no privilege on the table and the functions of `troupe_materialize`. */
const FACTS = `
  WITH space AS (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = $1),
  tables AS (
    SELECT c.oid, relname FROM pg_catalog.pg_class c JOIN space ON relnamespace = space.oid
    WHERE relkind = 'r' AND relname LIKE 'troupe\\_%'),
  functions AS (${FUNCTIONS_OF_SCHEMA})
  SELECT json_build_object(
    'version', current_setting('server_version_num')::integer / 10000,
    'isReadOnly', current_setting('transaction_read_only')::boolean,
    'syncs', current_setting('fsync')::boolean,
    'standbys', (SELECT count(*) FROM pg_catalog.pg_stat_replication),
    'isSynchronous', current_setting('synchronous_standby_names') <> '' AND current_setting('synchronous_commit') <> 'local',
    'tables', ARRAY(SELECT relname FROM tables),
    'lacking', ARRAY(
      SELECT 'CREATE on the database' WHERE NOT EXISTS (SELECT FROM space) AND NOT has_database_privilege(current_database(), 'CREATE')
      UNION ALL SELECT 'USAGE on the schema' FROM space WHERE NOT has_schema_privilege(oid, 'USAGE')
      UNION ALL SELECT 'CREATE on the schema' FROM space WHERE NOT EXISTS (SELECT FROM tables) AND NOT has_schema_privilege(oid, 'CREATE')
      UNION ALL SELECT privilege || ' on ' || string_agg(relname, ', ' ORDER BY relname)
      FROM tables, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) privilege
      WHERE relname <> 'troupe_states' AND NOT has_table_privilege(oid, privilege) GROUP BY privilege
      UNION ALL SELECT 'EXECUTE on ' || string_agg(proname, ', ' ORDER BY proname)
      FROM functions WHERE proname <> ALL ('{${MATERIALIZING_FUNCTIONS}}') AND NOT has_function_privilege(oid, 'EXECUTE') HAVING count(*) > 0),
    'isRenamed', EXISTS (SELECT FROM functions WHERE NOT is_bound),
    'ownsFunctions', NOT EXISTS (SELECT FROM functions WHERE NOT pg_has_role(proowner, 'USAGE'))
  )::text AS result`

/**
 * Implements `Database.diagnose`.
 *
 * @param migrations the steps that create the tables @param formatOf reads the format of the tables
 */
export async function diagnose(
  queries: Queries,
  schema: string,
  migrations: readonly string[],
  formatOf: () => Promise<number>,
): Promise<readonly Finding[]> {
  const facts: Facts = JSON.parse(String(await queries.run(FACTS, [schema])))
  const { version, isReadOnly, syncs, standbys, isSynchronous, tables, lacking, isRenamed, ownsFunctions } = facts
  const findings: Finding[] = [
    {
      name: 'PostgreSQL',
      isGood: version >= TESTED_VERSION,
      found: `version ${version}`,
      advice: `Troupe is not tested on versions before ${TESTED_VERSION}.`,
    },
    {
      name: 'writes',
      isGood: !isReadOnly,
      found: isReadOnly ? 'read-only' : 'allowed',
      advice: sentence(WAYS_OUT['read-only']),
    },
    {
      name: 'durability',
      isGood: syncs,
      found: `fsync is ${syncs ? 'on' : 'off'}`,
      advice: 'A power failure can lose acknowledged saves. Set fsync = on.',
    },
    {
      name: 'standbys',
      isGood: standbys === 0 || isSynchronous,
      found: standbys === 0 ? 'none' : `${standbys}, ${isSynchronous ? 'synchronous' : 'asynchronous'}`,
      advice: 'A failover can lose acknowledged saves. Set synchronous_standby_names, and synchronous_commit = on.',
    },
    {
      name: 'privileges',
      isGood: lacking.length === 0,
      found: lacking.length === 0 ? 'sufficient' : `the user lacks ${lacking.join('; ')}`,
      advice: sentence(WAYS_OUT.privilege),
    },
  ]
  if (isRenamed)
    findings.push({
      name: 'functions',
      isGood: ownsFunctions,
      found: `refer to a former name of the schema${ownsFunctions ? '; the first node updates them' : ''}`,
      advice: 'Start one node as the owner of the functions, which updates them.',
    })
  if (lacking.length > 0) return findings
  const format = await formatOf()
  const known = SCHEMA_FORMAT
  const created = migrations
    .slice(0, Math.max(1, format))
    .join()
    .match(/(?<=CREATE TABLE .*\.)troupe_\w+(?= \()/g)!
  const missing = tables.length === 0 || format > known ? [] : created.filter((table) => !tables.includes(table))
  const state = format > 0 ? `format ${format}` : 'the first node creates the tables'
  const found = missing.length > 0 ? `${missing[0]} is missing` : state
  const advice = format > known ? `This version supports format ${known}. Update Troupe.` : sentence(WAYS_OUT.schema)
  return [
    ...findings,
    {
      name: `schema ${schema}`,
      isGood: format > 0 ? format <= known && missing.length === 0 : tables.length === 0,
      found,
      advice,
    },
  ]
}

function sentence(text: string): string {
  return `${text[0]!.toUpperCase()}${text.slice(1)}.`
}
