/*
 * The tables and functions that list members, their registrations, and the leases of nodes.
 *
 * Each change of a row gets a version, and a node reads only the rows above the version that it knows. A renewed lease is not a change.
 * `troupe_versions` has the versions of the last hour, so a version that is missing there is too old, or was lost in a rewind.
 */

export const NOW_US = '(extract(epoch FROM clock_timestamp()) * 1000000)::bigint'

/** An acknowledged write must survive a crash of the server, whatever its default. The setting lasts until the commit. */
export const DURABLE = `
  IF current_setting('synchronous_commit') = 'off' THEN PERFORM set_config('synchronous_commit', 'on', true); END IF;`

/** @param schema a quoted identifier */
export const nodeTables = (schema: string): string => `
  CREATE TABLE ${schema}.troupe_versions (version bigint PRIMARY KEY);
  CREATE TABLE ${schema}.troupe_members (
    uid text PRIMARY KEY, info text NOT NULL, state text NOT NULL, number bigint NOT NULL, until timestamptz NOT NULL,
    serial bigint NOT NULL, version bigint NOT NULL);
  CREATE INDEX troupe_members_version ON ${schema}.troupe_members (version);
  CREATE INDEX troupe_members_until ON ${schema}.troupe_members (until) WHERE state <> 'down';
  -- The key is a digest of the protocol, which may be too long for an index.
  CREATE TABLE ${schema}.troupe_registrations (
    uid text, key bytea, protocol text NOT NULL, actors text NOT NULL, version bigint NOT NULL, PRIMARY KEY (uid, key));
  CREATE INDEX troupe_registrations_version ON ${schema}.troupe_registrations (version);
  CREATE INDEX troupe_registrations_empty ON ${schema}.troupe_registrations (version) WHERE actors = '[]';
  CREATE TABLE ${schema}.troupe_nodes (
    uid text PRIMARY KEY, name text NOT NULL, state text NOT NULL, until timestamptz NOT NULL,
    offers bigint[] NOT NULL, drained bigint[] NOT NULL DEFAULT '{}', problem text, version bigint NOT NULL);
  CREATE INDEX troupe_nodes_version ON ${schema}.troupe_nodes (version);
  CREATE INDEX troupe_nodes_until ON ${schema}.troupe_nodes (state, until);`

/** The fields of an answer that say which changes it has. One statement reads them with the rows, so that all share a snapshot. */
const changes = (table: string, isRunning: string): string => `
  'format', (SELECT max(version) FROM troupe_format),
  'version', (SELECT max(version) FROM troupe_versions),
  'isComplete', _since = 0,
  'nextExpiryMs', (
    SELECT extract(epoch FROM min(until) - _now) * 1000 FROM ${table} WHERE ${isRunning} AND until > _now - interval '100 ms')`

const CHECK_SINCE = 'IF NOT EXISTS (SELECT FROM troupe_versions WHERE version = _since) THEN _since := 0; END IF;'

/** The bodies by signature. `Database` describes each operation. A function waits for its own row first, and for `next_version` last. */
export const NODE_FUNCTIONS: Readonly<Record<string, string>> = {
  // The latest of the old versions stays, because the nodes of an idle cluster are there.
  'next_version()': `
    DECLARE _version bigint; _oldest bigint;
    BEGIN
      -- Changes take turns, so that versions follow the order of the commits. An UPDATE does that at every isolation level.
      UPDATE troupe_format SET version = version WHERE version = 1;
      INSERT INTO troupe_versions SELECT greatest(max(version) + 1, ${NOW_US}) FROM troupe_versions RETURNING version INTO _version;
      SELECT max(version) INTO _oldest FROM troupe_versions WHERE version < _version - 3600e6::bigint;
      DELETE FROM troupe_versions WHERE version < _oldest;
      DELETE FROM troupe_registrations WHERE actors = '[]' AND version <= _oldest;
      DELETE FROM troupe_nodes WHERE uid = ANY (ARRAY(
        SELECT uid FROM troupe_nodes WHERE state = 'left' AND version <= _oldest FOR UPDATE SKIP LOCKED));
      RETURN to_json(_version);
    END`,

  // A stall within this function must not make leases look expired, so it reads the clock once.
  [`members(_uid text, _info text, _state text, _number bigint, _serial bigint, _lease_ms double precision, _downs_expired boolean,
    _protocols text[], _actors text[], _replaces_all boolean, _since bigint, _followed text[], _added text[])`]: `
    DECLARE
      _now timestamptz := clock_timestamp(); _lease interval := _lease_ms * interval '1 ms'; _own troupe_members;
      _version bigint; _downed text[];
    BEGIN
      ${DURABLE}
      SELECT * INTO _own FROM troupe_members WHERE uid = _uid FOR UPDATE;
      IF _own.uid IS NULL OR _own.state <> 'down' AND _own.serial < _serial THEN
        _downed := ARRAY(
          SELECT uid FROM troupe_members WHERE _downs_expired AND _own.until > _now + _lease / 2 AND state <> 'down' AND until <= _now
          FOR UPDATE SKIP LOCKED);
        IF _own.state IS DISTINCT FROM _state OR _replaces_all OR cardinality(_protocols) + cardinality(_downed) > 0 THEN
          _version := troupe_next_version()::text;
        END IF;
        IF _own.uid IS NULL THEN
          INSERT INTO troupe_members
          SELECT _uid, _info, _state, coalesce(nullif(_number, 0), max(number) + 1, 1), _now + _lease, _serial, _version
          FROM troupe_members ON CONFLICT (uid) DO NOTHING;
          -- Another renewal of this node has overtaken this one, or was overtaken. The node retries.
          IF NOT FOUND THEN RAISE serialization_failure; END IF;
          DELETE FROM troupe_members WHERE uid IN (
            SELECT uid FROM troupe_members WHERE state = 'down' AND until < _now - interval '1 day'
            AND version <= (SELECT min(version) FROM troupe_versions) FOR UPDATE SKIP LOCKED);
        ELSE
          UPDATE troupe_members SET state = _state, until = greatest(until, _now + _lease), serial = _serial,
            version = CASE WHEN state = _state THEN version ELSE _version END
          WHERE uid = _uid;
        END IF;
        IF _version IS NOT NULL THEN
          UPDATE troupe_members SET state = 'down', until = _now, version = _version WHERE uid = ANY (_downed);
          UPDATE troupe_registrations SET actors = '[]', version = _version WHERE _replaces_all AND uid = _uid;
          INSERT INTO troupe_registrations
          SELECT _uid, sha256(convert_to(protocol, 'UTF8')), protocol, actors, _version FROM unnest(_protocols, _actors) r(protocol, actors)
          ON CONFLICT (uid, key) DO UPDATE SET actors = excluded.actors, version = _version;
          DELETE FROM troupe_registrations WHERE uid = ANY (_downed || CASE WHEN _state = 'down' THEN _uid END);
        END IF;
      END IF;
      ${CHECK_SINCE}
      RETURN json_build_object(
        ${changes('troupe_members', "state <> 'down'")},
        'members', ARRAY(
          SELECT json_build_object('uid', uid, 'info', info, 'state', state, 'upNumber', number) FROM (
            SELECT * FROM troupe_members WHERE version > _since AND (_since > 0 OR state <> 'down')
            UNION SELECT * FROM troupe_members WHERE uid = _uid) m),
        'registrations', ARRAY(
          SELECT json_build_array(uid, protocol, actors) FROM (
            SELECT * FROM troupe_registrations WHERE version > _since AND (_followed IS NULL OR protocol = ANY (_followed))
            UNION ALL
            SELECT * FROM troupe_registrations WHERE cardinality(_added) > 0 AND version <= _since AND protocol = ANY (_added)) r
          WHERE uid <> _uid));
    END`,

  'heartbeat(_uid text, _name text, _lease_ms double precision, _offers bigint[], _problem text, _spaces bigint[], _since bigint)': `
    DECLARE
      _now timestamptz := clock_timestamp(); _until timestamptz := _now + _lease_ms * interval '1 ms'; _own troupe_nodes;
      _version bigint; _expired text[]; _is_changed boolean;
    BEGIN
      SELECT * INTO _own FROM troupe_nodes WHERE uid = _uid FOR UPDATE;
      _is_changed := (_own.state, _own.offers, _own.problem) IS DISTINCT FROM ('live', _offers, _problem);
      _expired := ARRAY(SELECT uid FROM troupe_nodes WHERE state = 'live' AND until <= _now AND uid <> _uid FOR UPDATE SKIP LOCKED);
      IF _is_changed OR cardinality(_expired) > 0 THEN
        _version := troupe_next_version()::text;
        UPDATE troupe_nodes SET state = 'expired', version = _version WHERE uid = ANY (_expired);
        UPDATE troupe_nodes SET state = 'left', version = _version WHERE uid = ANY (ARRAY(
          SELECT uid FROM troupe_nodes n WHERE state = 'expired' AND until < _now - interval '1 hour'
          AND NOT EXISTS (SELECT FROM troupe_shards WHERE owner = n.uid) FOR UPDATE SKIP LOCKED));
      END IF;
      INSERT INTO troupe_nodes (uid, name, state, until, offers, problem, version)
      VALUES (_uid, _name, 'live', _until, _offers, _problem, CASE WHEN _is_changed THEN _version ELSE _own.version END)
      ON CONFLICT (uid) DO UPDATE SET state = 'live', until = _until, offers = _offers, problem = _problem, version = excluded.version;
      ${CHECK_SINCE}
      RETURN json_build_object(
        ${changes('troupe_nodes', "state = 'live'")},
        'nowUs', ${NOW_US},
        'nodes', ARRAY(
          SELECT json_build_object('uid', uid, 'name', name, 'state', state, 'offers', offers, 'drained', drained, 'problem', problem)
          FROM troupe_nodes WHERE version > _since AND (_since > 0 OR state <> 'left')),
        'spaces', ARRAY(
          SELECT (
            SELECT coalesce(
              json_agg(json_build_object('owner', owner, 'holder', holder, 'fence', fence, 'revision', revision) ORDER BY shard), '[]')
            FROM troupe_shards WHERE space = s.id)
          FROM unnest(_spaces) WITH ORDINALITY s(id, n) ORDER BY n));
    END`,

  'leave(_uid text)': changeNode("state = 'left'"),

  'drain(_uid text, _space bigint, _is_draining boolean)': changeNode(
    'drained = array_remove(drained, _space) || ARRAY(SELECT _space WHERE _is_draining)',
  ),
}

function changeNode(assignment: string): string {
  return `
    DECLARE _version bigint;
    BEGIN
      PERFORM FROM troupe_nodes WHERE uid = _uid FOR UPDATE;
      IF NOT FOUND THEN RETURN 'null'; END IF;
      _version := troupe_next_version()::text;
      UPDATE troupe_nodes SET ${assignment}, version = _version WHERE uid = _uid;
      RETURN 'null';
    END`
}
