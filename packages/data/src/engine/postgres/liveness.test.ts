// [slow] [release] [real time]
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, protocol } from '@troupe/core'
import { noPgBouncer, noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { isSlow } from '@troupe/test-tools/slow-suite'
import { TcpProxy } from '@troupe/test-tools/tcp-proxy'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import pg from 'pg'
import { entities, entity, keyspace, query, store } from '../../index.ts'
import { postgres } from './postgres.ts'

const PATIENT = { timeoutMs: 100_000 }
const notSlow = isSlow ? null : 'npm run test:slow'

/** The tests mostly wait, so they run concurrently. */
function slowTest(title, run, reason = noPostgres ?? notSlow, declare = test) {
  if (reason !== null) return test.skip(`${title} [${reason}]`, run)
  declare(title, (t) => {
    t.timeout(180_000)
    return run(t)
  })
}

/** For a test whose work would cost the nodes of the others their leases on a slow machine. */
const serialTest = (title, run) => slowTest(title, run, undefined, test.serial)

let server: PostgresServer
let admin: pg.Pool
let schemas = 0

test.before(async (t) => {
  t.timeout(120_000)
  if ((noPostgres ?? notSlow) !== null) return
  server = await PostgresServer.start()
  admin = new pg.Pool({ connectionString: server.url })
})

test.after.always(async () => {
  await admin?.end()
  await server?.stop()
})

async function until(what, holds) {
  for (const endMs = performance.now() + 60_000; !(await holds()); await sleep(50))
    if (performance.now() > endMs) throw new Error(what)
}

const room = (name) =>
  entity(protocol(name), (ctx) => {
    const lines = ctx.rows('lines')
    return {
      say: (text) => lines.append(text),
      page: query(() => lines.list({ limit: 20 })),
      later: () => ctx.alarm('say', { afterMs: 3_600_000 }, 'later'),
    }
  })

/** A node behind its own proxy. */
async function nodeOf(
  t,
  { port = server.port, max = 10, database = 'postgres', network = memoryNetwork(), name = 'a', ...options } = {},
) {
  const [proxy, schema] = [await TcpProxy.to(port), `live_${++schemas}`]
  const pool = new pg.Pool({
    host: '127.0.0.1',
    port: proxy.port,
    user: 'troupe',
    database,
    max,
    idleTimeoutMillis: 0,
  })
  const engine = postgres(pool, { schema, ...options })
  const transport = network.transport()
  const system = await createSystem({ name, transport, membership: engine.membership, log: false })
  t.teardown(async () => {
    await system.stop()
    proxy.close()
    await pool.end()
  })
  const node = { system, pool, proxy, schema, data: store(system, { engine }), queries: 0, lapses: 0 }
  pool.on('acquire', () => node.queries++)
  system.events.subscribe(({ type }) => type === 'member-unreachable' && node.lapses++)
  return node
}

/** Makes each write to a keyspace or entity run for ten minutes. @returns counts the running ones, and ends the fault */
async function stallWrites(schema) {
  await admin.query(`CREATE TABLE ${schema}.stall AS SELECT 600 AS seconds;
    CREATE FUNCTION ${schema}.stall() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN PERFORM pg_sleep(seconds) FROM ${schema}.stall; RETURN NEW; END';
    CREATE TRIGGER stall BEFORE INSERT ON ${schema}.troupe_rows FOR EACH ROW EXECUTE FUNCTION ${schema}.stall()`)
  const sleeping = "SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND strpos(query, $1) > 0"
  return {
    count: async () => (await admin.query(sleeping, [`"${schema}".`])).rowCount,
    end: () => admin.query(`DELETE FROM ${schema}.stall`),
  }
}

const bouncerPort = async () => Number(new URL(await server.pgBouncer()).port)
const times = (length, run) => Promise.all(Array.from({ length }, (_, i) => run(`${i}`)))

for (const max of [1, 10])
  serialTest(`a burst on a distant database costs no lease, with a pool of ${max} (liveness)`, async (t) => {
    const node = await nodeOf(t, { max })
    const [rooms, rows] = [entities(node.system, room('room')), keyspace(node.system, 'rows')]
    await times(600, (key) => rooms.get(key).ask('say', key, PATIENT))
    node.proxy.delayMs = 100
    let waiting = 0
    node.pool.on('release', () => (waiting = Math.max(waiting, node.pool.waitingCount)))
    const [pages] = await Promise.all([
      times(600, async (key) => (await rooms.get(key).ask('page', undefined, PATIENT))[0].value === key),
      times(600, (key) => rows.put(key, 1, PATIENT)),
    ])
    t.true(pages.every(Boolean))
    t.true(waiting <= 10, `${waiting} queries waited in the pool`)
    t.is(node.lapses, 0)
  })

for (const max of [1, 3, 10])
  slowTest(`a failover that silences a busy pool of ${max} costs no lease (liveness)`, async (t) => {
    // A query's own deadline would come too late for the lease.
    const node = await nodeOf(t, { max, leaseMs: 10_000, timeoutMs: 11_000 })
    const rows = keyspace(node.system, 'rows')
    await times(100, (key) => rows.put(key, 1, PATIENT))
    await sleep(2_500)
    node.proxy.failOver()
    await Promise.all([times(100, (key) => rows.put(key, 2, PATIENT)), sleep(11_000)])
    await until('a dead connection is still open', () => node.proxy.silent.size === 0)
    t.is(node.lapses, 0)
  })

for (const hasBouncer of [false, true]) {
  const [where, reason] = hasBouncer ? ['behind PgBouncer', noPgBouncer ?? notSlow] : ['directly', undefined]

  slowTest(
    `writes that hang cost no lease, and are cancelled on the server, ${where} (liveness)`,
    async (t) => {
      const node = await nodeOf(t, {
        leaseMs: 10_000,
        timeoutMs: 11_000,
        ...(hasBouncer && { port: await bouncerPort() }),
      })
      const rows = keyspace(node.system, 'rows')
      await rows.put('first', 1, PATIENT)
      const stall = await stallWrites(node.schema)
      const written = times(100, (key) => rows.put(key, 1, { revision: 0, ...PATIENT }))
      await until('no write hangs', async () => (await stall.count()) > 0)
      await sleep(11_000)
      await stall.end()
      await written
      await until('a query still runs', async () => (await stall.count()) === 0)
      t.is(node.lapses, 0)
    },
    reason,
  )
}

slowTest('a node with one connection keeps its lease while a lock blocks its commit (liveness)', async (t) => {
  const node = await nodeOf(t, { connections: 1, leaseMs: 10_000 })
  const ref = entities(node.system, room('room')).get('x')
  await ref.ask('say', 'first', PATIENT)
  const locker = await admin.connect()
  await locker.query(`BEGIN; LOCK ${node.schema}.troupe_rows`)
  const said = ref.ask('say', 'second', PATIENT)
  await sleep(11_000)
  await locker.query('COMMIT').finally(() => locker.release())
  await said
  await until('a spare connection stays open', () => node.pool.totalCount === 1)
  t.is(node.lapses, 0)
})

slowTest(
  'a node keeps its leases and serves while its changes and a join wait for their turn (liveness)',
  async (t) => {
    const options = { network: memoryNetwork(), schema: 'turns', connections: 1, leaseMs: 10_000 }
    const node = await nodeOf(t, options)
    const say = (rooms) => rooms.get('x').ask('say', 'hello', PATIENT)
    const rooms = entities(node.system, room('room'))
    await say(rooms)
    const locker = await admin.connect()
    t.teardown(() => locker.release(true))
    // This stands for a queue of changes that is longer than a lease.
    await locker.query('BEGIN; SELECT turns.troupe_next_version()')
    const halls = entities(node.system, room('hall'))
    const joiner = await nodeOf(t, { ...options, name: 'b' })
    await sleep(13_000)

    const leases = 'SELECT until FROM turns.troupe_members UNION ALL SELECT until FROM turns.troupe_nodes'
    t.is((await admin.query(`SELECT FROM (${leases}) leases WHERE until > now()`)).rowCount, 2)
    await say(rooms)
    await locker.query('COMMIT')
    await Promise.all([say(halls), say(entities(joiner.system, room('hall')))])
    t.is(node.lapses, 0)
  },
)

for (const [fault, statement] of [
  ['fail', 'RAISE disk_full'],
  ['hang', 'PERFORM pg_sleep(600)'],
])
  serialTest(`other types keep saving while the commits of one type ${fault}`, async (t) => {
    const { system, schema } = await nodeOf(t)
    const refs = await times(12, (i) => entities(system, room(`room-${i}`), { shards: 1 }).get('x'))
    const say = (ref) => ref.ask('say', 'hello', PATIENT)
    await Promise.all(refs.map(say))
    await admin.query(`CREATE TABLE ${schema}.faulty AS SELECT id FROM ${schema}.troupe_spaces WHERE name = 'room-11';
      CREATE FUNCTION ${schema}.fault() RETURNS trigger LANGUAGE plpgsql
      AS 'BEGIN IF NEW.space IN (TABLE ${schema}.faulty) THEN ${statement}; END IF; RETURN NEW; END';
      CREATE TRIGGER fault BEFORE INSERT ON ${schema}.troupe_rows FOR EACH ROW EXECUTE FUNCTION ${schema}.fault()`)
    const said = refs.map(say)
    await Promise.all(said.slice(0, -1))
    await admin.query(`DELETE FROM ${schema}.faulty`)
    await said.at(-1)
    for (const ref of refs) t.is((await ref.ask('page', undefined, PATIENT)).length, 2)
  })

serialTest('the nodes leave half of the CONNECTION LIMIT of their database to other clients', async (t) => {
  await admin.query('CREATE DATABASE small CONNECTION LIMIT 6')
  const network = memoryNetwork()
  const nodes = await times(3, (i) =>
    nodeOf(t, { name: `n${i}`, network, database: 'small', schema: 'shared', leaseMs: 20_000 }),
  )
  const keyspaces = nodes.map(({ system }) => keyspace(system, 'rows'))
  await until('a node keeps several connections', async () => {
    await times(90, (key) => keyspaces[key % 3].put(key, 1, PATIENT))
    return nodes.every(({ pool }) => pool.totalCount === 1)
  })
  const count = `SELECT count(*)::int AS used FROM pg_stat_activity WHERE datname = 'small' AND backend_type = 'client backend'`
  const isHalfFree = async () => (await admin.query(count)).rows[0].used <= 3
  await t.notThrowsAsync(until('the server counts more than three connections', isHalfFree))
})

slowTest('an idle node with 30 entity types sends at most 3 queries, and reads at most 5 kB, a second', async (t) => {
  const node = await nodeOf(t)
  const types = await times(30, (i) => entities(node.system, room(`room-${i}`)))
  await Promise.all(types.map((rooms) => rooms.get('x').ask('later', undefined, { id: 'once', ...PATIENT })))
  await until('the node is not ready', async () => (await node.data.status()).isReady)
  await sleep(5_000)
  node.queries = node.proxy.sent = node.proxy.received = 0
  const startMs = performance.now()
  await sleep(10_000)
  const rateOf = (count) => (1_000 * count) / (performance.now() - startMs)
  const [queries, sent, received] = [node.queries, node.proxy.sent, node.proxy.received].map(rateOf)
  t.log(`a second: ${queries.toFixed(1)} queries, ${sent.toFixed(0)} bytes sent, ${received.toFixed(0)} bytes read`)
  t.true(queries > 0 && queries <= 3)
  t.true(received <= 5_000)
})
