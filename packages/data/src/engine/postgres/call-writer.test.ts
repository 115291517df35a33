// [slow] [real time] [release]
// `npm run check:orms` tries the real drivers and ORMs. These tests need only `pg`.
import { protocol } from '@troupe/core'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { isSlow } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import pg from 'pg'
import { outbox, schemaSql } from './postgres.ts'

const reason = noPostgres ?? (isSlow ? null : 'npm run test:slow')
const slowTest = (title, run) => (reason === null ? test.serial(title, run) : test.skip(`${title} [${reason}]`, run))
const OUTSIDE = { code: 'ENGINE_FAILED', message: /a pool, or its transaction has ended.*nothing was added/ }

let server: PostgresServer
let pool: pg.Pool
let client: pg.PoolClient

test.before(async (t) => {
  t.timeout(120_000)
  if (reason !== null) return
  server = await PostgresServer.start()
  pool = new pg.Pool({ connectionString: server.url }).on('error', () => {})
  client = await pool.connect()
  await pool.query(schemaSql({ outbox: true, overloads: true }))
})

test.after.always(async () => {
  client?.release()
  await pool?.end()
  await server?.stop()
})

/** Empties the outbox. */
const taken = async () =>
  (await pool.query('DELETE FROM troupe.troupe_outbox RETURNING key')).rows.map(({ key }) => key)
const wrapped = (target, shape = (result) => result) => ({
  query: async (text, values) => shape(await target.query(text, values)),
})

test('outbox rejects an object that is no client', (t) => {
  for (const value of [undefined, null, 'postgres://', {}, { query: {} }, Promise.resolve({ query() {} }), () => {}])
    t.throws(() => outbox(value), { code: 'INVALID_OPTION', message: /a transaction of a driver or an ORM/ })
})

slowTest('a call works with each shape of rows, and with renamed columns', async (t) => {
  const shapes = [
    ({ rows }) => rows,
    ({ rows }) => ({ rows }),
    ({ rows }) => rows.map(({ result }) => ({ RESULT: result })),
  ]
  for (const shape of shapes) {
    await client.query('BEGIN')
    const id = await outbox(wrapped(client, shape)).add('mails', 1)
    await outbox(wrapped(client, shape)).start(protocol('checkout'), '')
    await client.query('COMMIT')
    t.deepEqual((await taken()).sort(), ['', id])
  }
})

slowTest('a client whose results cannot be read adds nothing', async (t) => {
  for (const shape of [() => {}, ({ rowCount }) => rowCount, () => [], (result) => [result.rows, result]])
    await t.throwsAsync(outbox(wrapped(pool, shape)).add('mails', 1), { message: /query\(\).*has returned no rows/ })
  t.deepEqual(await taken(), [])
})

slowTest('a payload that throws adds nothing, and leaves the transaction usable', async (t) => {
  const payload = {
    get to() {
      throw new Error('no address')
    },
  }
  await client.query('BEGIN')
  await t.throwsAsync(outbox(client).add('mails', payload), { code: 'NOT_SERIALIZABLE' })
  t.is((await client.query('COMMIT')).command, 'COMMIT')
  t.deepEqual(await taken(), [])
})

slowTest('outside a transaction, a call is rejected', async (t) => {
  const clients = [client, wrapped(pool), wrapped(pool, ({ rows }) => rows)]
  for (const each of clients) await t.throwsAsync(outbox(each).add('mails', 1), OUTSIDE)
  t.deepEqual(await taken(), [])
})

slowTest('an outbox rejects calls after its transaction, and serves the next one', async (t) => {
  for (const each of [client, wrapped(client)]) {
    const calls = outbox(each)
    for (const end of ['ROLLBACK', 'COMMIT']) {
      await client.query('BEGIN')
      await calls.add('mails', 1, { id: end })
      await client.query(end)
      await t.throwsAsync(calls.add('mails', 1), OUTSIDE)
    }
    t.deepEqual(await taken(), ['COMMIT'])
  }
})

slowTest('after a write, a call on a client of pg keeps its place before and after a queued end', async (t) => {
  const begin = () => client.query('BEGIN; CREATE TEMPORARY TABLE orders (id int) ON COMMIT DROP')
  await begin()
  await Promise.all([outbox(client).add('mails', 1, { id: 'before' }), client.query('COMMIT')])
  await begin()
  await Promise.all([client.query('ROLLBACK'), t.throwsAsync(outbox(client).add('mails', 1), OUTSIDE)])

  t.deepEqual(await taken(), ['before'])
})

slowTest('a call that nobody awaits does not outlive a rollback', async (t) => {
  for (const each of [client, wrapped(client)]) {
    await client.query('BEGIN')
    await Promise.allSettled([outbox(each).add('mails', 1), client.query('ROLLBACK')])
    t.deepEqual(await taken(), [])
  }
})

slowTest('the SQL functions take each type of name, id and payload', async (t) => {
  const UUID = '00000000-0000-4000-8000-000000000017'
  const ids = [
    ...['', '::text', '::varchar'].map((cast) => [`'17'${cast}`, '17']),
    ...['', '::smallint', '::bigint'].map((cast) => [`17${cast}`, '17']),
    [`'${UUID}'::uuid`, UUID],
  ]
  const inserted = async (call, values = []) => {
    await pool.query(`SELECT troupe.troupe_${call}`, values)
    return (await pool.query('DELETE FROM troupe.troupe_outbox RETURNING key, payload')).rows
  }
  for (const name of ['', '::text', '::varchar', '::name'].map((cast) => `'a'${cast}`)) {
    for (const payload of ['', '::json', '::jsonb'].map((cast) => `'[1]'${cast}`)) {
      t.like(await inserted(`add_job(${name}, ${payload}, priority => 1)`), [{ payload: [1] }])
      for (const [id, key] of ids)
        for (const call of [
          `add_job(${name}, ${payload}, ${id})`,
          `add_job(id => ${id}, queue => ${name}, payload => ${payload}, job_group => 'g')`,
          `start_run(${name}, ${id}, ${payload})`,
          `tell(${name}, ${id}, 'add', ${payload})`,
        ])
          t.deepEqual(await inserted(call), [{ key, payload: [1] }], call)
    }
    t.like(await inserted(`add_job(${name})`), [{ payload: null }])
    t.like(await inserted(`add_job(${name}, NULL, NULL)`), [{ payload: null }])
    t.deepEqual(await inserted(`add_job(${name}, $1, $2)`, ['[1]', 17]), [{ key: '17', payload: [1] }])
    for (const [id, key] of ids)
      for (const call of [`add_job(${name}, id => ${id})`, `start_run(${name}, ${id})`, `tell(${name}, ${id}, 'add')`])
        t.deepEqual(await inserted(call), [{ key, payload: null }], call)
  }
})

slowTest('the script adds the overloads to an outbox without them, and its grants decide on them', async (t) => {
  await client.query(`${schemaSql({ schema: 'old', outbox: true })}
    CREATE ROLE app; GRANT USAGE ON SCHEMA old TO app; GRANT EXECUTE ON FUNCTION old.troupe_add_job TO app`)
  const script = schemaSql({ schema: 'old', outbox: true, overloads: true, views: true })
  t.throws(() => schemaSql({ overloads: true }), { message: /together with outbox/ })
  t.false(script.includes('?'))
  // A prepared statement is a single one.
  for (const name of ['first', 'again']) await client.query({ name, text: script })

  await client.query('SET ROLE app')
  t.teardown(() => client.query('RESET ROLE'))
  t.deepEqual((await client.query("SELECT old.troupe_add_job('mails', '1'::json, 17) AS id")).rows, [{ id: '17' }])
  await t.throwsAsync(client.query("SELECT old.troupe_start_run('checkout', 17)"), { code: '42501' })
  const formats = 'SELECT version FROM old.troupe_outbox_format UNION SELECT version FROM old.troupe_views_format'
  t.deepEqual((await pool.query(formats)).rows, [{ version: 1 }])
})
