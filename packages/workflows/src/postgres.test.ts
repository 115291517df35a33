// [slow] [real time] [release]
import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, protocol } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { entities, entity, keyspace } from '@troupe/data'
import { outbox, postgres, schemaSql } from '@troupe/data/postgres'
import { noPgBouncer, noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { isSlow } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import pg from 'pg'
import { workflow, workflows } from './index.ts'
import { Cart, Checkout, openShop } from './testing/shop.ts'

const ALL = { outbox: true, views: true }

const unless = (reason) => (title, run) =>
  reason === null
    ? test.serial(title, (t) => {
        t.timeout(120_000)
        return run(t)
      })
    : test.skip(`${title} [${reason}]`, run)
const notSlow = isSlow ? null : 'npm run test:slow'
const slowTest = unless(noPostgres ?? notSlow)

let server: PostgresServer
let admin: pg.Pool
let schemas = 0
const pools: pg.Pool[] = []

test.before(async (t) => {
  t.timeout(120_000)
  if ((noPostgres ?? notSlow) !== null) return
  server = await PostgresServer.start()
  admin = poolOf()
})

test.after.always(async () => {
  await Promise.all(pools.map((pool) => pool.end()))
  await server?.stop()
})

function poolOf(connectionString = server.url) {
  // The server may stop before the connections have closed.
  pools.push(new pg.Pool({ connectionString, max: 4, idleTimeoutMillis: 500 }).on('error', () => {}))
  return pools.at(-1)!
}

const urlOf = (user) => server.url.replace('troupe@', `${user}:right@`)
const newSchema = () => `test_${++schemas}`
const rows = async (text, values = []) => (await admin.query(text, values)).rows

async function until(holds) {
  for (const endMs = performance.now() + 60_000; !(await holds()); await sleep(10))
    if (performance.now() > endMs) throw new Error(`it never held: ${holds}`)
}

const drained = (schema) =>
  until(
    async () =>
      (await rows(`SELECT FROM ${pg.escapeIdentifier(schema)}.troupe_outbox WHERE status = 'waiting'`)).length === 0,
  )

async function nodeOf(t, options, { pool = poolOf(), network = null, queue = undefined, entities = true } = {}) {
  const engine = postgres(pool, options)
  const cluster = network && { transport: network.transport(), membership: engine.membership }
  const system = await createSystem({ name: `n${pools.length}`, log: false, askTimeoutMs: 60_000, ...cluster })
  t.teardown(() => system.stop())
  const node = openShop(system, { engine, queue })
  const problem = async () => (await node.data.status()).nodes[0]?.problem ?? ''
  const ready = () => until(async () => (await node.data.status()).isReady)
  if (entities) await ready()
  return { ...node, problem, ready, items: (key = 'ada') => node.carts.get(key).ask('items') }
}

async function transaction(pool, end, work) {
  const client = await pool.connect()
  try {
    await client.query('BEGIN')
    return await work(client)
  } finally {
    await client.query(end)
    client.release()
  }
}

async function commitsAndRollsBack(t, url) {
  const schema = `a "shop", $$ $do$ $step$ ' ${newSchema()}`
  const quoted = pg.escapeIdentifier(schema)
  const pool = poolOf(url)
  await pool.query(schemaSql({ schema, outbox: true }))
  // No node has ever run.
  for (const end of ['ROLLBACK', 'COMMIT'])
    await transaction(pool, end, async (client) => {
      const calls = outbox(client, { schema })
      await calls.add('mails', { end, at: new Date(7), text: '\0' }, { group: 'ada' })
      await calls.start(Checkout, `js ${end}`, 1n)
      await calls.tell(Cart, 'ada', 'add', `js ${end}`)
      await client.query('SAVEPOINT doubt')
      await calls.tell(Cart, 'ada', 'add', 'undone')
      await client.query('ROLLBACK TO doubt')
      await client.query(`SELECT ${quoted}.troupe_add_job('mails', jsonb_build_object('end', '${end}'), job_group => 'ada');
        SELECT ${quoted}.troupe_start_run('checkout', 'sql ${end}', '[1.5]');
        SELECT ${quoted}.troupe_tell('cart', 'ada', 'add', '"sql ${end}"');
        SELECT ${quoted}.troupe_tell('cart', 'ada', 'add'); SELECT ${quoted}.troupe_tell('cart', 'ada', 'add', 'null')`)
    })
  const node = await nodeOf(t, { schema, outbox: true }, { pool: poolOf(url) })
  const done = []
  node.mails.work((mail) => void done.push(mail))
  await drained(schema)
  await until(() => done.length === 2)
  t.deepEqual(done, [{ end: 'COMMIT', at: new Date(7), text: '\0' }, { end: 'COMMIT' }])
  t.deepEqual(await node.items(), ['js COMMIT', 'sql COMMIT', undefined, null])
  t.deepEqual(await node.checkouts.get('js COMMIT').result(), { paid: 1n })
  t.deepEqual(await node.checkouts.get('sql COMMIT').result(), { paid: [1.5] })
  t.is((await node.checkouts.counts()).completed, 2)
}

slowTest('calls from a client and from SQL take effect if they commit, also before the first node', (t) =>
  commitsAndRollsBack(t, server.url),
)

unless(noPgBouncer ?? notSlow)('the outbox works behind PgBouncer in transaction mode', async (t) =>
  commitsAndRollsBack(t, await server.pgBouncer()),
)

slowTest('committed work is found without a poll and ahead of a backlog, also in a schema of 0.2.0', async (t) => {
  const schema = newSchema()
  const options = { schema, outbox: true, outboxPollMs: 10_000 }
  const { mails, checkouts } = await nodeOf(t, options)
  const commit = (work) => transaction(admin, 'COMMIT', (client) => work(outbox(client, { schema })))
  await rows(`SELECT ${schema}.troupe_add_job('mails', job_group => 'backlog') FROM generate_series(1, 3000)`)
  for (const id of ['"é😀\\{,}', 'NULL']) {
    await commit((calls) => calls.add('mails', 1, { id, group: id }))
    t.deepEqual(await Promise.all([mails.cancel({ id, group: id }), mails.get({ id: '\0' })]), [true, null])
    await commit((calls) => calls.start(Checkout, id, 'wait'))
    await checkouts.get(id).signal('pay')
    t.deepEqual(await checkouts.get(id).result(), { paid: 'wait' })
    await rows(`DROP INDEX IF EXISTS ${schema}.troupe_outbox_key, ${schema}.troupe_outbox_lane`)
  }
  t.not((await rows(`DELETE FROM ${schema}.troupe_outbox RETURNING id`)).length, 0)
})

slowTest('the script locks no outbox of 0.2.0, and names the statements that add its indexes', async (t) => {
  const schema = newSchema()
  const script = schemaSql({ schema, outbox: true })
  const drop = `DROP INDEX ${schema}.troupe_outbox_key, ${schema}.troupe_outbox_lane`
  await rows(script + drop)
  const migration = await poolOf().connect()
  t.teardown(() => migration.release())
  const hints = []
  migration.on('notice', ({ hint }) => hints.push(hint))
  await transaction(admin, 'COMMIT', async (client) => {
    await outbox(client, { schema }).add('mails', 1)
    await t.notThrowsAsync(migration.query(`SET lock_timeout = '5s'; ${script}`))
  })
  for (const statement of hints[0].match(/CREATE INDEX CONCURRENTLY .*/g)) await rows(statement)
  await migration.query(script + drop)
  t.is(hints.length, 1)
})

slowTest('a shard that moves to a new node first lets its running steps end', async (t) => {
  const [schema, network] = [newSchema(), memoryNetwork()]
  const starts = []
  let isOver = false
  const join = async (name) => {
    const { system } = await nodeOf(t, { schema }, { network })
    const definition = workflow(protocol('import'), async (ctx) => {
      const work = async ({ id }) => {
        starts.push({ id, name })
        await sleep(1_500)
        return isOver
      }
      for (let i = 0; ; i++) if (await ctx.step(`part ${i}`, work)) return
    })
    return workflows(system, definition, { shards: 4 })
  }
  const imports = await join('a')
  const results = Promise.all([...'abcdefghijkl'].map((id) => imports.run(id)))
  // It is awaited below, unless the test fails earlier.
  results.catch(() => {})
  await until(() => starts.length >= 12)
  await join('b')
  await until(() => starts.some(({ name }) => name === 'b'))
  isOver = true
  await results
  t.is(new Set(starts.map(({ id }) => id)).size, starts.length)
})

slowTest('an open transaction holds up no later one, and is not missed when it commits', async (t) => {
  const schema = newSchema()
  const node = await nodeOf(t, { schema, outbox: true })
  await transaction(admin, 'COMMIT', async (client) => {
    await outbox(client, { schema }).tell(Cart, 'ada', 'add', 'slow')
    await admin.query(`SELECT ${schema}.troupe_tell('cart', 'ada', 'add', '"quick"')`)
    await until(async () => (await node.items()).length === 1)
  })
  await drained(schema)
  t.deepEqual(await node.items(), ['quick', 'slow'])
})

slowTest('the transaction that saves the effects of a call deletes the call', async (t) => {
  const schema = newSchema()
  await nodeOf(t, { schema, outbox: true })
  await admin.query(`CREATE TABLE ${schema}.deletions (xid xid);
    CREATE FUNCTION ${schema}.note() RETURNS trigger LANGUAGE plpgsql AS
      'BEGIN INSERT INTO ${schema}.deletions VALUES (pg_current_xact_id()::xid); RETURN NULL; END';
    CREATE TRIGGER note AFTER DELETE ON ${schema}.troupe_outbox FOR EACH ROW EXECUTE FUNCTION ${schema}.note()`)
  await admin.query(`SELECT ${schema}.troupe_tell('cart', 'ada', 'add', '1')`)
  await drained(schema)
  const saved = `SELECT FROM ${schema}.troupe_rows r JOIN ${schema}.deletions d ON r.xmin = d.xid WHERE key = '\\x0065006100640061'`
  t.is((await rows(saved)).length, 1)
})

slowTest('a commit that is fenced or has a conflict settles no call', async (t) => {
  const schema = newSchema()
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const database = postgres(poolOf(), { schema, outbox: true }).connect(system)
  const { id } = await database.open('cart', 2, 'entities')
  const [fence] = await database.claim(id, [{ shard: 1 }, { shard: 2 }])
  await admin.query(
    `SELECT ${schema}.troupe_tell('cart', key, 'add') FROM unnest('{conflict,saved,fenced}'::text[]) key`,
  )
  const [conflict, saved, fenced] = (await database.calls(['cart'], [])).map(({ key, token }) => {
    return { key, value: Uint8Array.of(1), settles: { token, failure: null } }
  })
  const batches = [
    { shard: 1, changes: [{ key: 'state', value: null, revision: 7 }, conflict] },
    { shard: 1, changes: [saved, { ...saved, key: 'forged', settles: { token: 'no uuid', failure: null } }] },
    { shard: 2, changes: [fenced] },
  ]
  const shards = [
    { shard: 1, fence, revision: 0 },
    { shard: 2, fence: 1, revision: 0 },
  ]
  await database.commit(id, { serial: 1, nowMs: 0, shards, batches })
  t.deepEqual(
    (await database.calls(['cart'], [])).map(({ key }) => key),
    ['conflict', 'fenced'],
  )
})

slowTest('failed calls keep their errors, and an UPDATE retries them; a full queue loses no job', async (t) => {
  const schema = newSchema()
  const node = await nodeOf(t, { schema, outbox: true }, { queue: { maxPartitionJobs: 1 } })
  const deep = `${'['.repeat(100)}${']'.repeat(100)}`
  await admin.query(`SET search_path = ${schema};
    SELECT troupe_tell('cart', 'ada', 'refuse', '"tea"'), troupe_tell('cart', 'ada', 'add', '${deep}'),
      troupe_tell('cart', 'ada', 'add', encoded => '\\xff'), troupe_tell('cart', repeat('😀', 500), 'add'),
      troupe_start_run('cart', 'ada'), troupe_tell('cart', 'ada', 'add', '"milk"'), troupe_add_job('mials'),
      troupe_add_job('mails', '1', job_group => 'g'), troupe_add_job('mails', '2', job_group => 'g'),
      troupe_add_job('mails', '3', job_group => 'g');
    RESET search_path`)
  const errors = async () =>
    (await rows(`SELECT error FROM ${schema}.troupe_outbox WHERE error IS NOT NULL ORDER BY id`)).map(
      ({ error }) => error,
    )
  await until(async () => (await errors()).length === 6 && (await node.items()).length === 2)
  const expected = [/tea is sold out/, /nested deeper/, /./, /at most 512/, /not a workflow/, /"mails" is full/]
  for (const [i, error] of (await errors()).entries()) t.regex(error, expected[i])
  t.like((await node.data.status()).outbox, [
    { type: 'cart', waiting: 0, failed: 5, hasRelay: true },
    { type: 'queue-mails', waiting: 2, failed: 0, hasRelay: true, problem: null },
    { type: 'queue-mials', waiting: 1, hasRelay: false },
  ])

  await admin.query(`UPDATE ${schema}.troupe_outbox SET status = 'waiting' WHERE message = 'refuse'`)
  await until(async () => (await node.items()).length === 3)
  t.deepEqual(await node.items(), ['tea', 'milk', 'tea'])

  const done = []
  node.mails.work((mail) => void done.push(mail))
  await until(async () => {
    await admin.query(`UPDATE ${schema}.troupe_outbox SET retry_at = now() WHERE retry_at IS NOT NULL`)
    return done.length === 3
  })
  t.deepEqual(done, [1, 2, 3])
})

slowTest('an error that the encoding of the database lacks holds up no save', async (t) => {
  await admin.query("CREATE DATABASE latin TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'")
  const pool = poolOf(Object.assign(new URL(server.url), { pathname: '/latin' }).href)
  const node = await nodeOf(t, { outbox: true }, { pool })
  await transaction(pool, 'COMMIT', (client) => outbox(client).tell(Cart, 'ada', 'refuse', '茶'))
  const errors = async () => (await pool.query('SELECT error FROM troupe.troupe_outbox WHERE error IS NOT NULL')).rows
  await until(async () => (await errors()).length > 0 || (await node.problem()) !== '')
  t.is(await node.problem(), '')
  t.deepEqual([await errors(), await node.items()], [[{ error: '\\u8336 is sold out' }], ['茶']])
})

slowTest('a job of almost 15 MiB arrives, and so does the next one of its group', async (t) => {
  const schema = newSchema()
  const { mails } = await nodeOf(t, { schema, outbox: true, timeoutMs: 60_000 })
  const sizes = [15 * 1024 * 1024 - 5, 1]
  const done = []
  mails.work((mail) => void done.push(mail.length))
  await transaction(admin, 'COMMIT', async (client) => {
    for (const size of sizes) await outbox(client, { schema }).add('mails', new Uint8Array(size), { group: 'ada' })
  })
  await until(() => done.length === 2)
  t.deepEqual(done, sizes)
})

slowTest('a poll reads neither failed calls nor the backlog of another type', async (t) => {
  const schema = newSchema()
  await admin.query(`${schemaSql({ schema, outbox: true })}
    INSERT INTO ${schema}.troupe_outbox (status, kind, type, key, message, lane, bytes)
    SELECT status, 'message', type, '', '', n, 0
    FROM (VALUES ('failed', 'cart'), ('waiting', 'other')) v(status, type), generate_series(1, 5000) n;
    ANALYZE ${schema}.troupe_outbox`)
  const fetched = `SELECT pg_stat_get_xact_tuples_fetched(oid) + sum(pg_stat_get_xact_tuples_fetched(indexrelid)) AS n
    FROM pg_class JOIN pg_index ON indrelid = oid WHERE oid = '${schema}.troupe_outbox'::regclass GROUP BY oid`
  const [calls, read] = await transaction(admin, 'ROLLBACK', async (client) => {
    const before = (await client.query(fetched)).rows[0].n
    const { rows } = await client.query(`SELECT ${schema}.troupe_calls('{cart,other,none}', '{}') AS calls`)
    return [rows[0].calls, (await client.query(fetched)).rows[0].n - before]
  })
  t.is(calls.length, 256)
  t.true(read >= 256 && read < 300, `${read} rows`)
})

slowTest('invalid calls fail in their transaction, with the reason', async (t) => {
  const schema = newSchema()
  await admin.query(schemaSql({ schema }))
  await transaction(admin, 'ROLLBACK', (client) =>
    t.throwsAsync(outbox(client, { schema }).add('mails', 1), {
      code: 'ENGINE_FAILED',
      message: /troupe schema --outbox/,
    }),
  )
  t.throws(() => outbox(admin), { code: 'INVALID_OPTION', message: /not a pool/ })
  await admin.query(schemaSql({ schema, outbox: true }))
  for (const [call, message] of [
    ["add_job('no spaces')", /queue must have/],
    ['add_job(NULL)', /queue must have/],
    ["add_job('mails', priority => 101)", /priority/],
    ["add_job('mails', id => '')", /id must have/],
    ["add_job('mails', replace => true)", /replace needs an id/],
    ["add_job('mails', run_at => 'infinity')", /run_at/],
    ["add_job('mails', attempts => 0)", /attempts/],
    [`add_job('mails', '{"ids": [9007199254740993]}')`, /pass it as a string/],
    ["add_job('mails', to_jsonb(repeat('x', 16000000)))", /15 MiB/],
    ["start_run('checkout', NULL)", /id must be/],
    ["tell('cart', repeat('k', 513), 'add')", /key must be/],
  ])
    await t.throwsAsync(admin.query(`SELECT ${schema}.troupe_${call}`), { code: '22023', message }, call)
  t.deepEqual(await rows(`SELECT FROM ${schema}.troupe_outbox`), [])
})

slowTest('an application needs one function, a reader one view, and a node no right to create', async (t) => {
  const schema = newSchema()
  await admin.query(schemaSql({ schema }))
  await admin.query(`${['node', 'app', 'reader'].map((role) => `CREATE ROLE ${role} LOGIN PASSWORD 'right';`).join('')}
    GRANT USAGE ON SCHEMA ${schema} TO node, app, reader`)
  const grantTables = () =>
    admin.query(`GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${schema} TO node`)
  await grantTables()
  const node = await nodeOf(t, { schema, ...ALL }, { pool: poolOf(urlOf('node')), entities: false })
  await until(async () => /permission denied.*troupe schema/.test(await node.problem()))
  await admin.query(schemaSql({ schema, ...ALL }))
  await grantTables()
  await node.ready()

  const [app, reader] = [poolOf(urlOf('app')), poolOf(urlOf('reader'))]
  await admin.query(
    `GRANT EXECUTE ON FUNCTION ${schema}.troupe_add_job TO app;
    GRANT SELECT ON ${schema}.troupe_jobs TO reader`,
  )
  const id = await transaction(app, 'COMMIT', (client) => outbox(client, { schema }).add('mails', 'hello'))
  await drained(schema)
  t.deepEqual((await reader.query(`SELECT id, payload FROM ${schema}.troupe_jobs`)).rows, [{ id, payload: 'hello' }])
  for (const [pool, statement] of [
    [app, `SELECT ${schema}.troupe_tell('cart', 'ada', 'add')`],
    [app, `SELECT ${schema}.troupe_insert_call('message', 'cart', 'ada', 'add', 'ada', NULL, NULL, NULL)`],
    [app, `SELECT ${schema}.troupe_calls('{cart}', '{}')`],
    [reader, `SELECT ${schema}.troupe_add_job('mails')`],
    [reader, `SELECT FROM ${schema}.troupe_entities`],
  ])
    await t.throwsAsync(pool.query(statement), { code: '42501' }, statement)
  for (const view of ['entities', 'runs', 'jobs'])
    await t.throwsAsync(admin.query(`DELETE FROM ${schema}.troupe_${view}`), { message: /cannot delete from view/ })
})

test('the first step of the schema is that of preview 3', (t) => {
  const [, step] = /-- troupe_format 1\n.*?\$step\$(.*?)\n\$step\$/s.exec(schemaSql())!
  t.is(
    createHash('sha256').update(step).digest('hex'),
    'd65afba662934d920f18bd29cb4aaf3769fea4e9ffef6dbcd82bc51d4b9bd880',
  )
})

slowTest('the outbox and the views are added while a node without them runs entities', async (t) => {
  const schema = newSchema()
  const network = memoryNetwork()
  const old = await nodeOf(t, { schema }, { network })
  const keys = Array.from({ length: 20 }, (_, i) => `key ${i}`)
  for (const key of keys) await old.carts.get(key).ask('add', 'before')
  const formats = () => rows(`SELECT version FROM ${schema}.troupe_format ORDER BY version`)
  await until(async () => (await old.data.status()).release?.name === '0.3')
  const formatsBefore = await formats()
  const updated = await Promise.all([1, 2].map(() => nodeOf(t, { schema, ...ALL }, { network })))
  await updated[1].system.stop()
  const shardsOfOld = async () => (await old.carts.status()).nodes.find(({ uid }) => uid === old.system.uid).copies
  await until(async () => (await shardsOfOld()) === 1)

  await admin.query(`SELECT ${schema}.troupe_tell('cart', key, 'add', '"after"') FROM unnest($1::text[]) key`, [keys])
  await admin.query(`SELECT ${schema}.troupe_tell('cart', key, 'refuse', '"last"') FROM unnest($1::text[]) key`, [keys])
  await drained(schema)
  const states = await rows(`SELECT state, count(*)::integer FROM ${schema}.troupe_entities GROUP BY state`)
  t.deepEqual(states, [{ state: { items: ['before', 'after', 'last'] }, count: 20 }])
  t.like((await updated[0].data.status()).outbox, [{ failed: 20 }])
  t.deepEqual(await formats(), formatsBefore)
  t.true((await old.data.status()).isReady)

  await admin.query(`INSERT INTO ${schema}.troupe_outbox_format VALUES (2)`)
  const refused = await nodeOf(t, { schema, ...ALL }, { entities: false })
  await until(async () => /troupe_outbox_format.*format 2/.test(await refused.problem()))
})

slowTest('a node without the option outbox warns if its schema has one', async (t) => {
  for (const hasOutbox of [false, true]) {
    const schema = newSchema()
    await admin.query(schemaSql({ schema, outbox: hasOutbox }))
    const lines = []
    const system = await createSystem({ name: 'a', log: (_level, _path, line) => lines.push(line) })
    const { data } = openShop(system, { engine: postgres(poolOf(), { schema }) })
    await until(async () => (await data.status()).isReady)
    await system.stop()

    t.is(lines.filter((line) => line.includes('pass { outbox: true }')).length, hasOutbox ? 1 : 0)
  }
})

slowTest('the outbox and the views of a renamed schema use only its own tables', async (t) => {
  const [schema, renamed] = [newSchema(), newSchema()]
  await admin.query(
    `${schemaSql({ schema, ...ALL })} ALTER SCHEMA ${schema} RENAME TO ${renamed}; ${schemaSql({ schema, ...ALL })}`,
  )
  await admin.query(
    `SELECT ${renamed}.troupe_tell('cart', 'ada', 'add', '1'), ${schema}.troupe_tell('cart', 'ada', 'add', '2')`,
  )
  await nodeOf(t, { schema: renamed, ...ALL })
  await drained(renamed)
  t.deepEqual(await rows(`SELECT state FROM ${renamed}.troupe_entities`), [{ state: { items: [1] } }])
  t.is((await rows(`SELECT FROM ${schema}.troupe_outbox`)).length, 1)
})

slowTest('the views show entities, runs and jobs as their APIs do', async (t) => {
  const schema = newSchema()
  const { carts, checkouts, mails } = await nodeOf(t, { schema, views: true })
  const keys = ['', 'a\\b', 'ada', 'é😀', 'k'.repeat(512)]
  for (const [i, key] of keys.entries()) await carts.get(key).ask('add', 'x'.repeat([1, 30, 300, 70_000, 2][i]))
  await carts.get('a\0\ud83d').ask('add', 1)
  await carts.get('only read').ask('items')
  const entities = await rows(`SELECT * FROM ${schema}.troupe_entities`)
  t.is(entities.length, 6)
  for await (const { key, state } of carts.list())
    t.deepEqual(
      entities
        .filter((row) => row.key === key.replace(/\0|\p{Surrogate}/gu, '\ufffd'))
        .map(({ type, state }) => [type, state]),
      [['cart', state]],
    )

  await checkouts.schedule('nightly', 1, { cron: '0 0 1 1 *' })
  await checkouts.start('waiting', 'wait')
  await checkouts.run('done', { cents: 7 })
  await t.throwsAsync(checkouts.run('failed', 'fail'))
  const runs = await rows(`SELECT * FROM ${schema}.troupe_runs ORDER BY id`)
  t.like(runs, [
    {
      workflow: 'checkout',
      id: 'done',
      status: 'completed',
      version: '1',
      result: { paid: { cents: 7 } },
      error: null,
    },
    { id: 'failed', status: 'failed', result: null, error: (await checkouts.get('failed').status()).error },
    { id: 'waiting', status: 'running', ended_at: null, pending: ['pay'] },
  ])
  t.is(runs.length, 3)
  t.true(Math.abs(runs[0].started_at - (await checkouts.get('done').status()).startedMs) <= 1)

  let finish!: () => void
  const isHeld = new Promise<void>((resolve) => (finish = resolve))
  t.teardown(finish)
  await mails.schedule('nightly', 1, { cron: '0 0 1 1 *' })
  await mails.add('done', { id: 'completed' })
  await mails.add('throw', { id: 'dead', attempts: 1 })
  await mails.add('hold', { id: 'active😀', group: 'g', priority: -3 })
  await mails.add({ text: 'x'.repeat(5_000) }, { id: 'large', group: 'g' })
  await mails.add({ text: 'y'.repeat(5_000) }, { id: 'larger', group: 'g' })
  await mails.add([1], { id: 'delayed', at: 4e12 })
  const handlers = { done() {}, throw: () => Promise.reject(new Error('bounced')), hold: () => isHeld }
  mails.work((mail) => handlers[mail]?.(), { concurrency: 4 })
  await until(async () => {
    const { completed, dead, active } = (await mails.status()).counts
    return completed === 1 && dead === 1 && active === 1
  })
  const jobs = await rows(`SELECT * FROM ${schema}.troupe_jobs ORDER BY id`)
  t.deepEqual(
    jobs.map(({ status }) => status),
    ['active', 'completed', 'dead', 'delayed', 'waiting', 'waiting'],
  )
  for (const { queue, job_group: group, run_at: at, ...job } of jobs) {
    const { atMs, payload = null, cause: _, ...expected } = await mails.get({ id: job.id, group })
    t.deepEqual({ queue, group, ...job }, { queue: 'mails', payload, ...expected })
    t.true(atMs === null ? at === null : Math.abs(at - atMs) <= 1)
  }

  // So many leases are parked.
  mails.work(() => isHeld, { concurrency: 1_100 })
  await Promise.all(Array.from({ length: 1_100 }, (_, i) => mails.add('hold', { id: `held ${i}` })))
  await until(async () => (await mails.status()).counts.active === 1_101)
  t.is((await rows(`SELECT id FROM ${schema}.troupe_jobs WHERE status = 'active' AND run_at < now()`)).length, 1_101)
})

slowTest('the views decode no row of a keyspace, whichever plan PostgreSQL chooses', async (t) => {
  const schema = newSchema()
  const { system, carts, checkouts, mails } = await nodeOf(t, { schema, views: true })
  const settings = keyspace(system, 'settings')
  for (const [key, value] of Object.entries({ enabled: true, eada: 1, email: 'ada@example.com', 'equeue:00': 7 }))
    await settings.put(key, value)
  await carts.get('ada').ask('add', 'tea')
  await checkouts.run('ada', 1)
  await mails.add('hello')
  await admin.query(`CREATE INDEX ON ${schema}.troupe_rows (${schema}.troupe_key(key)) WHERE key >= '\\x0065' AND key < '\\x0066';
    ANALYZE ${schema}.troupe_rows, ${schema}.troupe_spaces, ${schema}.troupe_types`)
  for (const plan of ['RESET ALL', 'SET LOCAL enable_nestloop = off', 'SET LOCAL enable_seqscan = off'])
    for (const query of [
      'entities',
      "entities WHERE key = 'ada'",
      `entities WHERE state @> '{"items": ["tea"]}'`,
      "runs WHERE status = 'completed'",
      "jobs WHERE status = 'waiting'",
    ]) {
      const select = `${plan}; SELECT * FROM ${schema}.troupe_${query}`
      const [, found] = await transaction(admin, 'ROLLBACK', (client) => client.query(select))
      t.is(found.rowCount, 1, select)
    }
})

slowTest('a materialized type shows the same states, also if it is saved meanwhile', async (t) => {
  const schema = newSchema()
  const { carts, checkouts } = await nodeOf(t, { schema, views: true })
  const materialize = async (...values) => (await rows(`SELECT ${schema}.troupe_materialize($1, $2) AS n`, values))[0].n
  const shown = async () =>
    Object.fromEntries((await rows(`SELECT * FROM ${schema}.troupe_entities`)).map(({ key, state }) => [key, state]))
  const saved = async () => {
    const states = {}
    for await (const { key, state } of carts.list()) states[key] = state
    return states
  }
  for (let i = 0; i < 200; i++) await carts.get(`old ${i}`).ask('add', i)
  await checkouts.run('before', 1)

  let isSaving = true
  const saving = [0, 1, 2, 3].map(async (writer) => {
    for (let i = 0; isSaving; i++) await carts.get(`${writer % 2 ? 'old' : 'new'} ${i}`).ask('add', writer)
  })
  await Promise.all([materialize('cart', true), materialize('cart', true), materialize('checkout', true)])
  isSaving = false
  await Promise.all(saving)
  await carts.get('large').ask('add', 'x'.repeat(70_000))
  await checkouts.run('after', 2)
  t.deepEqual(await shown(), await saved())
  t.deepEqual(await rows(`SELECT id, result FROM ${schema}.troupe_runs ORDER BY id`), [
    { id: 'after', result: { paid: 2 } },
    { id: 'before', result: { paid: 1 } },
  ])
  t.is(await materialize('cart', true), 0)
  t.deepEqual(await rows(`SELECT key FROM ${schema}.troupe_states WHERE state IS NULL`), [{ key: 'large' }])

  // No copy outlives its state.
  await checkouts.get('before').remove()
  await admin.query(`UPDATE ${schema}.troupe_rows SET value = '\\x8201f6' WHERE ${schema}.troupe_key(key) = 'large'`)
  t.deepEqual(await rows(`SELECT FROM ${schema}.troupe_states WHERE key IN ('before', 'large')`), [])

  const before = await shown()
  await materialize('cart', false)
  t.deepEqual(await shown(), before)
  await carts.get('last').ask('add', 1)
  t.deepEqual(await rows(`SELECT FROM ${schema}.troupe_states WHERE type = 'cart'`), [])
  for (const name of ['crat', 'queue-mails', null]) await t.throwsAsync(materialize(name, true), { code: '22023' })
})

slowTest('a slow save leaves its states to the views, and a corrupt state fails no save', async (t) => {
  const schema = newSchema()
  const { carts } = await nodeOf(t, { schema, views: true })
  await carts.get('ada').ask('add', 'tea')
  const materialize = `SELECT ${schema}.troupe_materialize('cart')`
  const undecoded = async () => (await rows(`SELECT FROM ${schema}.troupe_states WHERE state IS NULL`)).length
  const save = (value) => `UPDATE ${schema}.troupe_rows SET value = ${value} WHERE key = '\\x0065006100640061'`
  await admin.query(materialize)

  await admin.query(`${save('value')} AND (SELECT pg_sleep(0.3)) IS NOT NULL`)
  t.is(await undecoded(), 1)
  t.deepEqual(await rows(`SELECT state FROM ${schema}.troupe_entities`), [{ state: { items: ['tea'] } }])
  await admin.query(materialize)
  t.is(await undecoded(), 0)

  await admin.query(save("'\\x82014182'"))
  t.is(await undecoded(), 1)
})

slowTest('a materialized type of a renamed schema is saved by a node without grants on the copy', async (t) => {
  const [schema, renamed] = [newSchema(), newSchema()]
  await (await nodeOf(t, { schema, views: true })).system.stop()
  await admin.query(`SELECT ${schema}.troupe_materialize('cart'); ALTER SCHEMA ${schema} RENAME TO ${renamed}`)
  await (await nodeOf(t, { schema: renamed })).system.stop()
  await admin.query(`CREATE ROLE saver LOGIN PASSWORD 'right'; GRANT USAGE ON SCHEMA ${renamed} TO saver;
    GRANT ALL ON ALL TABLES IN SCHEMA ${renamed} TO saver; REVOKE ALL ON ${renamed}.troupe_states FROM saver`)
  const { carts } = await nodeOf(t, { schema: renamed }, { pool: poolOf(urlOf('saver')) })
  await carts.get('ada').ask('add', 'tea')
  t.deepEqual(await rows(`SELECT state FROM ${renamed}.troupe_states`), [{ state: { items: ['tea'] } }])
})

slowTest('a function in a query of a view sees only the rows of that view', async (t) => {
  const schema = newSchema()
  const { system, carts, checkouts } = await nodeOf(t, { schema, views: true })
  await keyspace(system, 'secrets').put('esecret', 1)
  await carts.get('ada').ask('add', 'tea')
  await checkouts.run('order', 1)
  await admin.query(`CREATE FUNCTION ${schema}.seen(key text) RETURNS boolean COST 0.0001 LANGUAGE plpgsql
    AS 'BEGIN RAISE NOTICE ''%'', key; RETURN true; END'`)
  const seen = []
  await transaction(admin, 'ROLLBACK', async (client) => {
    client.on('notice', ({ message }) => seen.push(message))
    await client.query(
      `SET LOCAL enable_nestloop = off; SELECT FROM ${schema}.troupe_entities WHERE ${schema}.seen(key)`,
    )
  })
  t.deepEqual(seen, ['ada'])
  const options = `SELECT DISTINCT reloptions FROM pg_class WHERE relkind = 'v' AND relnamespace = '${schema}'::regnamespace`
  t.deepEqual(await rows(options), [{ reloptions: ['security_barrier=true'] }])
})

slowTest('the view of runs shows a version that is a timestamp', async (t) => {
  const schema = newSchema()
  const { system } = await nodeOf(t, { schema, views: true })
  const dated = workflow(protocol('dated'), async () => {}, { version: 202_701_310_900 })
  await workflows(system, dated, { shards: 1 }).run('ada')
  t.deepEqual(await rows(`SELECT version FROM ${schema}.troupe_runs`), [{ version: '202701310900' }])
})

slowTest('the index of the manual finds an entity by its key', async (t) => {
  const schema = newSchema()
  await nodeOf(t, { schema, views: true })
  await admin.query(`CREATE INDEX by_key ON ${schema}.troupe_rows (${schema}.troupe_key(key)) WHERE key >= '\\x0065' AND key < '\\x0066';
    INSERT INTO ${schema}.troupe_rows SELECT id, 1, '\\x0065' || int2send(n::smallint), '\\x820141f6', 1
    FROM ${schema}.troupe_spaces, generate_series(1, 2000) n; ANALYZE ${schema}.troupe_rows`)
  const plan = await rows(`EXPLAIN SELECT state FROM ${schema}.troupe_entities WHERE type = 'cart' AND key = 'a'`)
  t.regex(JSON.stringify(plan), /by_key/)
})

slowTest('the views show a shared object in each place, and a cycle as an empty object', async (t) => {
  const schema = newSchema()
  const { system } = await nodeOf(t, { schema, views: true })
  const linked = entity(protocol('linked'), (ctx) => {
    const state = ctx.state({ first: { n: 1 } })
    return { link: () => void Object.assign(state, { last: ctx.key === 'cycle' ? state : state.first }) }
  })
  const all = entities(system, linked, { shards: 1 })
  for (const key of ['cycle', 'shared']) await all.get(key).ask('link')
  t.deepEqual(await rows(`SELECT state FROM ${schema}.troupe_entities WHERE type = 'linked' ORDER BY key`), [
    { state: { first: { n: 1 }, last: {} } },
    { state: { first: { n: 1 }, last: { n: 1 } } },
  ])
})

slowTest('the views decode every kind of value', async (t) => {
  const schema = newSchema()
  await admin.query(schemaSql({ schema, views: true }))
  const codec = new DataCodec()
  const decoded = async (value) =>
    (await rows(`SELECT ${schema}.troupe_json($1)::text AS json`, [Buffer.from(codec.encode(value))]))[0].json
  const numbers = [
    0,
    23,
    24,
    -25,
    255,
    65_536,
    2 ** 32,
    -(2 ** 53) + 1,
    0.1,
    -1.5,
    1e21,
    5e-324,
    Number.MAX_VALUE,
    Math.PI,
  ]
  const texts = ['', '"\\\n\u0001', 'é😀\ud7ff', 'x'.repeat(70_000)]
  const many = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`k${i}`, [i, {}, [[]]]]))
  const plain = { numbers, texts, many, others: [true, false, null], '': { a: { b: [] } } }
  t.deepEqual(JSON.parse(await decoded(plain)), plain)
  // A date takes the other encoder.
  t.deepEqual(JSON.parse(await decoded([plain, new Date(0)])), [plain, '1970-01-01T00:00:00.000Z'])
  for (const [value, json] of [
    [undefined, 'null'],
    [[Number.NaN, Infinity, -Infinity], '["NaN", "Infinity", "-Infinity"]'],
    [[1n, 2n ** 70n, -(2n ** 70n)], '[1, 1180591620717411303424, -1180591620717411303424]'],
    [new Date('2027-01-31T09:00:00.123Z'), '"2027-01-31T09:00:00.123Z"'],
    [[new Date(-1), new Date(Number.NaN), new Date(8e15)], '["1969-12-31T23:59:59.999Z", null, 8000000000000]'],
    [[new Set([1, 'a']), new Set()], '[[1, "a"], []]'],
    [[new Map().set(1, { a: 2 }).set('b', new Map().set(3, 4)), new Map()], '[[[1, {"a": 2}], ["b", [[3, 4]]]], []]'],
    [new Uint8Array(60), `"${'A'.repeat(80)}"`],
    [{ 'a\0': '\ud83d!\u0100' }, '{"a\ufffd": "\ufffd!\u0100"}'],
    [new TypeError('no'), '["TypeError", "no"]'],
  ])
    t.is(await decoded(value), json)
})
