/*
 * The tables and functions in PostgreSQL. Each operation is one statement that calls a function, so it is one round trip and one transaction. The
 * server caches the plans of functions, which needs no prepared statements, and so works behind a pooler in transaction mode.
 *
 * Keys are big-endian UTF-16 in `bytea`: `text` rejects NUL, and no collation sorts as JavaScript does. Functions return JSON.
 */
import { CLOSED } from '../engine.ts'
import { MAX_ROOTS } from '../splits.ts'
import { MATERIALIZING_FUNCTIONS, materializing, materializingObjects } from './materialized.ts'
import { DURABLE, NODE_FUNCTIONS, NOW_US, nodeTables } from './node-tables.ts'
import {
  callFunctions,
  callOverloads,
  KEY_INDEX,
  lookUpIndexes,
  OUTBOX_FUNCTIONS,
  outboxTables,
} from './outbox-tables.ts'
import { SCHEMA_FORMAT } from './release.ts'
import { viewFunctions, views } from './views.ts'

/** The optional parts of a schema. */
export interface Features {
  readonly outbox?: boolean | undefined
  readonly overloads?: boolean | undefined
  readonly views?: boolean | undefined
}

/**
 * A part of a schema with a format of its own. Older nodes refuse a higher number in `troupe_format`, but they ignore further
 * tables. So an optional part can be added while they run.
 */
export interface Part {
  /** The table that lists the formats that the part has reached. */
  readonly table: string
  /**
   * The statements that lead to each format, from format 1 on. A step runs in one transaction, and fails with a duplicate if another
   * node has taken it. Never change a released step: append one.
   */
  readonly steps: readonly string[]
  /** The newest format, if those after the steps stand for releases of the cluster. Such a part gets no further step: add a part. */
  readonly newest?: number
  /**
   * Objects that no node needs for its start, so they leave the format as it is. A node creates them only with the part itself, and the script
   * also adds them to a part that exists.
   */
  readonly addition?: {
    /** One of these objects, which shows that the schema has them, and the function that finds it. */
    readonly name: string
    readonly lookUp: 'to_regtype' | 'to_regproc' | 'to_regclass'
    readonly statements: string
    /** The script gives these objects to the owner of the part, because a view reads its tables with its owner's privileges. */
    readonly objects: readonly string[]
    /** Set if `statements` would lock a table that is in use. For a part that exists, the script then only recommends these. */
    readonly byHand?: string
  }
}

/** The function that commits to the parts of split shards. A node adds it to a schema of 0.2.0 before its first split. */
export const COMMIT_PARTS = 'troupe_commit_parts'

export const OUTBOX_FORMAT = 'troupe_outbox_format'

/** SQLSTATE codes of an object, a column or a row that another node or script has created at the same time. */
export const DUPLICATE: readonly string[] = ['23505', '42P06', '42P07', '42701', '42710', '42723']
/** The script may lose each step twice to a concurrent one: its first retry can still find the former catalog in its cache. */
const MAX_SCRIPT_ATTEMPTS = 16

/** The parts in the order of their installation. The first one is required. @param schema a quoted identifier */
export function partsOf(schema: string, features: Features): readonly Part[] {
  const optional = (table: string, statements: string): Part => {
    const format = `
  CREATE TABLE ${schema}.${table} (version integer PRIMARY KEY);
  INSERT INTO ${schema}.${table} VALUES (1);`
    return { table, steps: [format + statements] }
  }
  const outbox = outboxTables(schema) + definitionsOf(schema, OUTBOX_FUNCTIONS) + callFunctions(schema)
  const parts: Part[] = [
    {
      table: 'troupe_format',
      newest: SCHEMA_FORMAT,
      steps: [tables(schema) + nodeTables(schema) + definitionsOf(schema, requiredFunctions())],
      addition: {
        name: COMMIT_PARTS,
        lookUp: 'to_regproc',
        statements: definitionsOf(schema, commitFunction('commit_parts', `(_shards[slot] - 1) % ${MAX_ROOTS} + 1`)),
        objects: [`FUNCTION ${schema}.${COMMIT_PARTS}`],
      },
    },
  ]
  if (features.outbox === true)
    parts.push({
      ...optional(OUTBOX_FORMAT, outbox),
      addition: {
        name: KEY_INDEX,
        lookUp: 'to_regclass',
        statements: lookUpIndexes(schema),
        objects: [],
        byHand: lookUpIndexes(schema, 'CREATE INDEX CONCURRENTLY'),
      },
    })
  // They are optional because a GRANT without argument types fails for an overloaded name.
  if (features.overloads === true) parts.push(optional('troupe_overloads_format', callOverloads(schema)))
  if (features.views === true)
    parts.push({
      ...optional('troupe_views_format', viewFunctions(schema)),
      addition: {
        name: 'troupe_states',
        lookUp: 'to_regtype',
        statements: materializing(schema) + views(schema),
        objects: materializingObjects(schema),
      },
    })
  return parts
}

/** The statements with which a node leads a part from `format` to the next one. */
export function stepOf({ steps, addition }: Part, format: number): string {
  return steps[format]! + (format === steps.length - 1 ? (addition?.statements ?? '') : '')
}

/**
 * One script with all steps, each of which is skipped if the schema has taken it. It is a single statement without question marks,
 * because migration tools may prepare it, or take those for parameters. It starts again if a concurrent node or script has taken a step.
 *
 * @param schema a quoted identifier
 */
export function scriptOf(schema: string, features: Features): string {
  const unless = (exists: string, statements: string, afterwards = ''): string =>
    `IF ${exists} IS NULL THEN EXECUTE ${dollarQuoted('step', `${statements}\n`)};${afterwards} END IF;`
  const named = (name: string): string => dollarQuoted('name', `${schema}.${name}`)
  const sections = partsOf(schema, features).flatMap((part) => {
    const { table, steps, addition } = part
    const section = steps.map((step, i) => {
      const exists =
        i === 0 ? `to_regclass(${named(table)})` : `(SELECT 1 FROM ${schema}.${table} WHERE version > ${i} LIMIT 1)`
      return `-- ${table} ${i + 1}\n${unless(exists, addition?.byHand === undefined ? step : stepOf(part, i))}`
    })
    if (addition === undefined) return section
    const found = `${addition.lookUp}(${named(addition.name)})`
    if (addition.byHand !== undefined) {
      const hint = dollarQuoted('hint', `Run each statement outside a transaction:${addition.byHand}`)
      return [
        ...section,
        `IF ${found} IS NULL THEN RAISE WARNING '${addition.name} is missing' USING HINT = ${hint}; END IF;`,
      ]
    }
    const owner = `(SELECT relowner::regrole FROM pg_catalog.pg_class WHERE oid = to_regclass(${named(table)}))`
    const transfers = addition.objects.map(
      (object) => `\n  EXECUTE ${dollarQuoted('name', `ALTER ${object} OWNER TO `)} || ${owner};`,
    )
    return [...section, unless(found, addition.statements, transfers.join(''))]
  })
  const created = unless(`to_regnamespace(${dollarQuoted('name', schema)})`, `CREATE SCHEMA ${schema}`)
  const body = `BEGIN FOR attempt IN 1 .. ${MAX_SCRIPT_ATTEMPTS} LOOP BEGIN

${[created, ...sections].join('\n\n')}

RETURN;
EXCEPTION WHEN ${DUPLICATE.map((code) => `SQLSTATE '${code}'`).join(' OR ')} THEN
  IF attempt = ${MAX_SCRIPT_ATTEMPTS} THEN RAISE; END IF;
END; END LOOP; END`
  return `DO ${dollarQuoted('do', body)};`
}

/** The name of a schema may contain any tag. */
function dollarQuoted(tag: string, text: string): string {
  return text.includes(`$${tag}`) ? dollarQuoted(`${tag}_`, text) : `$${tag}$${text}$${tag}$`
}

function definitionsOf(schema: string, functions: Readonly<Record<string, string>>): string {
  // A plan that was cached while a table was empty must not scan that table later. JIT would start at the cost of a forbidden scan.
  // `lock_timeout` frees the backend of a client that has given up.
  const define = ([signature, body]: readonly [string, string]): string => `
    CREATE FUNCTION ${schema}.troupe_${signature} RETURNS json LANGUAGE plpgsql
    SET search_path = ${schema}, pg_temp SET lock_timeout = '5s'
    SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
    AS $$ ${body} $$;`
  return Object.entries(functions).map(define).join('')
}

/** The names of all functions that find their tables by a search path. */
export function functionNames(): readonly string[] {
  const signatures = Object.keys({ ...requiredFunctions(), ...OUTBOX_FUNCTIONS })
  const names = signatures.map((signature) => `troupe_${signature.slice(0, signature.indexOf('('))}`)
  return [...names, COMMIT_PARTS, ...MATERIALIZING_FUNCTIONS]
}

function requiredFunctions(): Readonly<Record<string, string>> {
  return { ...NODE_FUNCTIONS, ...FUNCTIONS, ...KEYSPACE_FUNCTIONS, ...BACKUP_FUNCTIONS }
}

const tables = (schema: string): string => `
  CREATE TABLE ${schema}.troupe_format (version integer PRIMARY KEY);
  INSERT INTO ${schema}.troupe_format VALUES (1);
  CREATE TABLE ${schema}.troupe_spaces (
    name text PRIMARY KEY, id bigint NOT NULL UNIQUE, shards integer NOT NULL, partition text NOT NULL);
  CREATE TABLE ${schema}.troupe_shards (
    space bigint, shard integer, owner text, holder text,
    fence bigint NOT NULL DEFAULT 0, revision bigint NOT NULL DEFAULT 0, serial bigint NOT NULL DEFAULT 0,
    PRIMARY KEY (space, shard)) WITH (fillfactor = 20);
  CREATE TABLE ${schema}.troupe_rows (
    space bigint, shard integer, key bytea, value bytea NOT NULL, revision bigint NOT NULL, expires double precision,
    PRIMARY KEY (space, shard, key)) WITH (fillfactor = 80);
  CREATE INDEX troupe_rows_expires ON ${schema}.troupe_rows (space, expires) WHERE expires IS NOT NULL;
  -- A change without a key has deleted a missing row.
  CREATE TABLE ${schema}.troupe_changes (
    space bigint, shard integer, revision bigint, place integer, key bytea, value bytea, expires double precision,
    PRIMARY KEY (space, shard, revision, place));
  CREATE TABLE ${schema}.troupe_writers (
    space bigint, shard integer, writer text, serial bigint NOT NULL, results json NOT NULL, at timestamptz NOT NULL,
    PRIMARY KEY (space, shard, writer)) WITH (fillfactor = 50);
  -- The latest restore, and its latest step.
  CREATE TABLE ${schema}.troupe_restores (one boolean PRIMARY KEY, id text NOT NULL, serial bigint NOT NULL);
  INSERT INTO ${schema}.troupe_restores VALUES (true, '', 0);`

/** A standby may show a fence that has ended, and lack acknowledged writes. */
const PRIMARY = `
  IF pg_is_in_recovery() THEN RAISE read_only_sql_transaction USING MESSAGE = 'the server is a standby'; END IF;`

const ROW = `encode(r.value, 'base64'), r.revision, r.expires`

/** One more row than the page has, in one direction. */
const scan = (order: 'ASC' | 'DESC'): string => `(
  SELECT key, value, revision, expires, row_number() OVER w AS n, sum(length(value)) OVER w - length(value) AS before
  FROM troupe_rows WHERE _reverse = ${order === 'DESC'} AND space = _space AND shard = _shard AND key >= _start AND key < _end
  WINDOW w AS (ORDER BY key ${order} ROWS UNBOUNDED PRECEDING) ORDER BY key ${order} LIMIT _limit + 1)`

/**
 * The fence is checked by an UPDATE, whose row lock orders the commit against claims. A subquery would read a snapshot, and miss a
 * concurrent claim. The rows are read by a later statement, which sees all earlier commits of the locked shards.
 *
 * @param root the expression for the shard under which a row is stored
 */
const commitFunction = (name: string, root: string): Readonly<Record<string, string>> => ({
  [`${name}(_space bigint, _serial bigint, _now double precision, _shards integer[], _fences bigint[], _least bigint[], _next bigint[],
    _slots integer[], _batches integer[], _keys bytea[], _values bytea[], _expected bigint[], _expires double precision[])`]: `
    DECLARE _revisions bigint[] := '{}'; _revision bigint; _conflicts json;
    BEGIN
      ${DURABLE}
      FOR i IN 1 .. cardinality(_shards) LOOP
        UPDATE troupe_shards SET revision = greatest(revision + 1, _next[i]), serial = _serial
        WHERE space = _space AND shard = _shards[i] AND fence = _fences[i] AND revision >= _least[i] AND serial < _serial
        RETURNING revision INTO _revision;
        _revisions[i] := coalesce(_revision, 0);
      END LOOP;
      WITH changes AS MATERIALIZED (
        SELECT c.*, ${root} AS shard, r.ctid AS place,
          CASE WHEN r.expires <= _now THEN 0 ELSE coalesce(r.revision, 0) END AS actual
        FROM unnest(_slots, _batches, _keys, _values, _expected, _expires)
          WITH ORDINALITY c(slot, batch, key, value, expected, expires, n)
        LEFT JOIN LATERAL (
          SELECT ctid, revision, expires FROM troupe_rows
          WHERE space = _space AND shard = ${root} AND key = c.key LIMIT 1) r ON true
        WHERE _revisions[slot] > 0
      ), applied AS (
        SELECT * FROM changes WHERE batch NOT IN (SELECT batch FROM changes WHERE expected <> actual)
      ), deleted AS (
        DELETE FROM troupe_rows WHERE ctid = ANY (ARRAY(SELECT place FROM applied WHERE value IS NULL AND place IS NOT NULL))
      ), written AS (
        INSERT INTO troupe_rows SELECT _space, shard, key, value, _revisions[slot], expires FROM applied WHERE value IS NOT NULL
        ON CONFLICT (space, shard, key) DO UPDATE SET value = excluded.value, revision = excluded.revision, expires = excluded.expires
      )
      SELECT coalesce(json_agg(json_build_array(n - 1, actual)), '[]') INTO _conflicts FROM changes WHERE expected <> actual;
      RETURN json_build_array(_revisions, _conflicts);
    END`,
})

/** The bodies by signature. `Database` describes each operation. */
const FUNCTIONS: Readonly<Record<string, string>> = {
  'open(_name text, _shards integer, _partition text)': `
    BEGIN
      ${DURABLE}
      -- A node without the privileges to save must fail here, before it takes shards.
      INSERT INTO troupe_rows SELECT * FROM troupe_rows WHERE false ON CONFLICT (space, shard, key) DO UPDATE SET revision = 0;
      DELETE FROM troupe_rows WHERE false;
      WITH created AS (
        INSERT INTO troupe_spaces VALUES (_name, ${NOW_US}, _shards, _partition) ON CONFLICT (name) DO NOTHING RETURNING id
      ), shards AS (
        INSERT INTO troupe_shards (space, shard) SELECT id, generate_series(1, _shards) FROM created RETURNING space, shard)
      INSERT INTO troupe_changes SELECT space, shard, 0, 0 FROM shards;
      RETURN (SELECT json_build_object('id', id, 'shards', shards, 'partition', partition) FROM troupe_spaces WHERE name = _name);
    END`,

  // All functions lock shards in ascending order, so that they cannot deadlock.
  'assign(_space bigint, _shards integer[], _from text[], _to text[])': `
    DECLARE m record;
    BEGIN
      FOR m IN SELECT * FROM unnest(_shards, _from, _to) u(shard, source, target) ORDER BY shard LOOP
        UPDATE troupe_shards SET owner = m.target
        WHERE space = _space AND shard = m.shard AND owner IS NOT DISTINCT FROM m.source;
      END LOOP;
      RETURN 'null';
    END`,

  'claim(_space bigint, _shard integer, _holder text)': `
    DECLARE _now bigint := ${NOW_US}; _fence bigint;
    BEGIN
      ${DURABLE}
      UPDATE troupe_shards SET fence = CASE fence WHEN ${CLOSED} THEN fence ELSE greatest(revision + 1, _now) END,
        revision = greatest(revision + 1, _now), serial = 0, holder = _holder
      WHERE space = _space AND shard = _shard RETURNING fence INTO STRICT _fence;
      RETURN to_json(_fence);
    END`,

  ...commitFunction('commit', '_shards[slot]'),

  'read(_space bigint, _shards integer[], _key_shards integer[], _keys bytea[], _max_bytes integer)': `
    BEGIN
      ${PRIMARY}
      RETURN json_build_array(
        ARRAY(
          SELECT (SELECT json_build_object('fence', fence, 'revision', revision) FROM troupe_shards WHERE space = _space AND shard = s.shard)
          FROM unnest(_shards) WITH ORDINALITY s(shard, n) ORDER BY n),
        ARRAY(
          SELECT CASE WHEN r.revision IS NOT NULL THEN json_build_array(${ROW}) END
          FROM (
            SELECT k.n, found.*, coalesce(sum(length(found.value)) OVER (ORDER BY k.n), 0) AS bytes
            FROM unnest(_key_shards, _keys) WITH ORDINALITY k(shard, key, n)
            LEFT JOIN LATERAL (
              SELECT value, revision, expires FROM troupe_rows
              WHERE space = _space AND shard = k.shard AND key = k.key LIMIT 1) found ON true) r
          WHERE n = 1 OR bytes <= _max_bytes ORDER BY n));
    END`,

  'list(_space bigint, _shard integer, _start bytea, _end bytea, _reverse boolean, _limit integer, _max_bytes integer)': `
    BEGIN
      ${PRIMARY}
      RETURN (
        WITH r AS (SELECT *, n <= _limit AND before < _max_bytes AS fits FROM (${scan('ASC')} UNION ALL ${scan('DESC')}) scanned)
        SELECT json_build_array(
          ARRAY(SELECT json_build_array(encode(key, 'base64'), ${ROW}) FROM r WHERE fits ORDER BY n),
          (SELECT encode(key, 'base64') FROM r WHERE NOT fits ORDER BY n LIMIT 1),
          coalesce(max(fence), 0), coalesce(max(revision), 0))
        FROM troupe_shards WHERE space = _space AND shard = _shard);
    END`,

  // Locked rows are skipped, so that this never waits for a commit.
  'expire(_space bigint, _now double precision, _limit integer)': `
    DECLARE _count integer;
    BEGIN
      DELETE FROM troupe_rows WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM troupe_rows WHERE space = _space AND expires <= _now ORDER BY expires LIMIT _limit FOR UPDATE SKIP LOCKED));
      GET DIAGNOSTICS _count = ROW_COUNT;
      RETURN to_json(_count);
    END`,
}

/**
 * The functions of keyspaces, by signature. `Database` describes each operation.
 *
 * Every revision of a shard has rows in `troupe_changes`, and the oldest ones are deleted first. So a revision that is missing there is
 * too old to continue from, or was lost in a rewind.
 */
const KEYSPACE_FUNCTIONS: Readonly<Record<string, string>> = {
  [`write(_space bigint, _shard integer, _writer text, _serial bigint, _now double precision, _sizes integer[],
    _keys bytea[], _values bytea[], _expected bigint[], _above bigint[], _expires double precision[])`]: `
    DECLARE
      _revision bigint; _floor bigint; _last troupe_writers; _results json[] := '{}'; _size integer; _first integer := 1;
      _fence bigint; _actual bigint; _deleted integer; _was_live boolean;
    BEGIN
      ${DURABLE}
      -- The lock makes revisions follow the order of the commits.
      SELECT fence, revision INTO STRICT _fence, _revision FROM troupe_shards WHERE space = _space AND shard = _shard FOR UPDATE;
      SELECT * INTO _last FROM troupe_writers WHERE space = _space AND shard = _shard AND writer = _writer;
      IF _last.serial >= _serial THEN RETURN _last.results; END IF;
      IF _fence = ${CLOSED} THEN RETURN 'null'; END IF;
      <<batches>>
      FOREACH _size IN ARRAY _sizes LOOP
        _first := _first + _size;
        _floor := ${NOW_US};
        FOR i IN _first - _size .. _first - 1 LOOP
          _floor := greatest(_floor, _above[i] + 1);
          CONTINUE WHEN _expected[i] IS NULL;
          SELECT CASE WHEN expires <= _now THEN 0 ELSE revision END INTO _actual FROM troupe_rows
          WHERE space = _space AND shard = _shard AND key = _keys[i];
          CONTINUE WHEN coalesce(_actual, 0) = _expected[i];
          _results := _results || json_build_object('conflict', i - 1, 'revision', coalesce(_actual, 0));
          CONTINUE batches;
        END LOOP;
        _revision := greatest(_revision + 1, _floor);
        _deleted := 0;
        FOR i IN _first - _size .. _first - 1 LOOP
          IF _values[i] IS NULL THEN
            DELETE FROM troupe_rows WHERE space = _space AND shard = _shard AND key = _keys[i]
            RETURNING coalesce(expires > _now, true) INTO _was_live;
            IF _was_live THEN _deleted := _deleted + 1; END IF;
          ELSE
            INSERT INTO troupe_rows VALUES (_space, _shard, _keys[i], _values[i], _revision, _expires[i])
            ON CONFLICT (space, shard, key) DO UPDATE SET value = excluded.value, revision = _revision, expires = excluded.expires;
          END IF;
          INSERT INTO troupe_changes VALUES (_space, _shard, _revision, i, CASE WHEN FOUND THEN _keys[i] END, _values[i], _expires[i]);
        END LOOP;
        _results := _results || json_build_object('revision', _revision, 'deleted', _deleted);
      END LOOP;
      UPDATE troupe_shards SET revision = _revision WHERE space = _space AND shard = _shard;
      INSERT INTO troupe_writers VALUES (_space, _shard, _writer, _serial, to_json(_results), now())
      ON CONFLICT (space, shard, writer) DO UPDATE SET serial = _serial, results = excluded.results, at = now();
      RETURN to_json(_results);
    END`,

  'changes(_space bigint, _shard integer, _after bigint, _start bytea, _end bytea, _limit integer, _max_bytes integer)': `
    BEGIN
      RETURN (
        WITH scanned AS (
          SELECT revision, coalesce(sum(length(value)) OVER (w ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING), 0) AS before
          FROM troupe_changes WHERE space = _space AND shard = _shard AND revision > _after
          WINDOW w AS (ORDER BY revision, place) ORDER BY revision, place LIMIT _limit
        ), page AS (SELECT coalesce(max(revision), _after) AS next FROM scanned WHERE before < _max_bytes)
        SELECT CASE WHEN EXISTS (SELECT FROM troupe_changes WHERE space = _space AND shard = _shard AND revision = _after)
        THEN json_build_array(
          ARRAY(
            SELECT json_build_array(encode(key, 'base64'), encode(value, 'base64'), revision, expires) FROM troupe_changes
            WHERE space = _space AND shard = _shard AND revision > _after AND revision <= next AND key >= _start AND key < _end
            ORDER BY revision, place),
          next,
          next = (SELECT revision FROM troupe_shards WHERE space = _space AND shard = _shard))
        ELSE 'null' END FROM page);
    END`,

  'revision_at(_space bigint, _shard integer, _time bigint)': `
    BEGIN
      RETURN to_json(coalesce(
        (SELECT revision FROM troupe_changes WHERE space = _space AND shard = _shard AND revision < _time ORDER BY revision DESC LIMIT 1),
        1));
    END`,

  // The latest of the old revisions stays, because a watch may be there.
  'sweep(_space bigint, _now double precision, _history_ms bigint, _limit integer)': `
    DECLARE _old bigint := ${NOW_US} - 1000 * _history_ms; _kept bigint; _count integer; _is_done boolean := true; _expired text[];
    BEGIN
      FOR i IN 1 .. coalesce((SELECT shards FROM troupe_spaces WHERE id = _space), 0) LOOP
        _kept := troupe_revision_at(_space, i, _old)::text;
        DELETE FROM troupe_changes WHERE ctid = ANY (ARRAY(
          SELECT ctid FROM troupe_changes WHERE space = _space AND shard = i AND revision < _kept AND _kept > 1
          ORDER BY revision, place LIMIT _limit));
        GET DIAGNOSTICS _count = ROW_COUNT;
        _is_done := _is_done AND _count < _limit;
      END LOOP;
      DELETE FROM troupe_writers WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM troupe_writers WHERE space = _space AND at < now() - interval '1 day'
        AND writer NOT IN (SELECT uid FROM troupe_nodes) FOR UPDATE SKIP LOCKED));
      _expired := ARRAY(SELECT encode(key, 'base64') FROM troupe_rows WHERE space = _space AND expires <= _now ORDER BY expires LIMIT _limit);
      RETURN json_build_array(_expired, _is_done AND cardinality(_expired) < _limit);
    END`,
}

const CLOSED_SPACES = `ARRAY(SELECT space FROM troupe_shards WHERE shard = 1 AND fence = ${CLOSED})`

/** The functions of backups, by signature. `Database` describes each operation. */
const BACKUP_FUNCTIONS: Readonly<Record<string, string>> = {
  'freeze()': `
    BEGIN
      ${PRIMARY}
      RETURN json_build_array(
        (SELECT max(version) FROM troupe_format),
        ARRAY(
          SELECT json_build_object(
            'name', name, 'id', id, 'shards', shards, 'partition', partition, 'revision', max(revision), 'isClosed', min(fence) = ${CLOSED})
          FROM troupe_spaces JOIN troupe_shards ON space = id GROUP BY name ORDER BY name));
    END`,

  // `_number` is the limit of `clear`, the space of `load`, and the revision of `open`.
  [`restore(_id text, _serial bigint, _kind text, _spaces bigint[], _number bigint,
    _shards integer[], _keys bytea[], _values bytea[], _revisions bigint[], _expires double precision[])`]: `
    DECLARE _last troupe_restores; _used text; _space bigint; _result json := '"done"'; _now bigint := ${NOW_US};
    BEGIN
      ${DURABLE}
      SELECT * INTO STRICT _last FROM troupe_restores FOR UPDATE;
      IF NOT (_last.id = _id AND _serial - _last.serial IN (0, 1) OR _last.id <> _id AND _kind = 'close') THEN
        RETURN '"replaced"';
      END IF;
      CASE _kind
      WHEN 'close' THEN
        -- The locks wait for commits in flight, so that the next statement sees their rows.
        PERFORM FROM troupe_shards WHERE space = ANY (_spaces) ORDER BY space, shard FOR UPDATE;
        SELECT name INTO _used FROM troupe_spaces
        WHERE id <> ALL (${CLOSED_SPACES}) AND (SELECT true FROM troupe_rows WHERE space = id LIMIT 1) ORDER BY name LIMIT 1;
        IF FOUND THEN RETURN json_build_object('used', _used); END IF;
        UPDATE troupe_shards SET fence = ${CLOSED} WHERE space = ANY (_spaces);
      WHEN 'clear' THEN
        FOREACH _space IN ARRAY ${CLOSED_SPACES} LOOP
          DELETE FROM troupe_rows WHERE ctid = ANY (ARRAY(SELECT ctid FROM troupe_rows WHERE space = _space LIMIT _number));
          IF FOUND THEN _result := '"more"'; END IF;
          DELETE FROM troupe_changes WHERE ctid = ANY (ARRAY(SELECT ctid FROM troupe_changes WHERE space = _space LIMIT _number));
          IF FOUND THEN _result := '"more"'; END IF;
        END LOOP;
      WHEN 'load' THEN
        INSERT INTO troupe_rows SELECT _number, * FROM unnest(_shards, _keys, _values, _revisions, _expires) ON CONFLICT DO NOTHING;
      WHEN 'open' THEN
        PERFORM FROM troupe_shards WHERE fence = ${CLOSED} ORDER BY space, shard FOR UPDATE;
        WITH opened AS (
          UPDATE troupe_shards SET fence = 0, revision = greatest(revision + 1, _number + 1, _now) WHERE fence = ${CLOSED}
          RETURNING space, shard, revision)
        INSERT INTO troupe_changes SELECT *, 0 FROM opened;
      END CASE;
      UPDATE troupe_restores SET id = _id, serial = _serial WHERE one;
      RETURN _result;
    END`,
}
