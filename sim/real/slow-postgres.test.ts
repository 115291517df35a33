// [slow] [real time]
import { createSystem } from '@troupe/core'
import { cache, MemoryStore } from '@troupe/strategies/caching'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { manualRuntime, within } from '@troupe/testkit'
import test from 'ava'
import pg from 'pg'

const KEYS = Array.from({ length: 50 }, (_, i) => `${i}`)
const TITLE =
  'a cache sends a locked PostgreSQL table one query per key and at most two repeats, and keeps the late rows (C5)'

if (noPostgres === null) test.serial(TITLE, readLockedTable)
else test.skip(`${TITLE} [${noPostgres}]`, readLockedTable)

/** The server and the default pool are real. The cache runs on virtual time, so its default timeouts cost no wait. */
async function readLockedTable(t) {
  t.timeout(120_000)
  const server = await PostgresServer.start()
  t.teardown(() => server.stop())
  const pool = new pg.Pool({ connectionString: server.url })
  // The server may stop before the sockets of the ended pool have closed.
  pool.on('error', () => {})
  t.teardown(() => pool.end())
  const admin = new pg.Client({ connectionString: server.url })
  await admin.connect()
  t.teardown(() => admin.end())
  await admin.query('CREATE TABLE products AS SELECT generate_series(0, 49)::text AS id')

  for (const [options, sent, repeats] of [
    [{}, 50, 2],
    [{ maxLoadsInFlight: 10 }, 10, 0],
  ]) {
    const runtime = manualRuntime()
    const system = await createSystem({ name: 'shop', runtime, log: false })
    const queries = []
    const load = async (id) => {
      const query = pool.query('SELECT id FROM products WHERE id = $1', [id])
      queries.push(query)
      return (await query).rows[0].id
    }
    const products = system.spawn(cache(new MemoryStore(), { load, ...options }))

    await admin.query('BEGIN; LOCK TABLE products')
    for (let round = 0; round < 4; round++) {
      const reads = Promise.allSettled(KEYS.map((key) => products.ask('get', key)))
      await runtime.advance(7_000)
      t.true((await reads).every(({ status }) => status === 'rejected'))
    }
    t.deepEqual([queries.length, pool.waitingCount], [sent + repeats, sent + repeats - 10])

    await admin.query('COMMIT')
    const all = products.ask('getMany', KEYS)
    for (const query of queries) {
      await query
      await runtime.settle()
    }
    t.deepEqual(await within(runtime, all), KEYS)
    t.is(queries.length, KEYS.length + repeats)
    await within(runtime, system.stop())
  }
}
