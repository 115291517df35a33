// [slow] [real time]
import { once } from 'node:events'
import { createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, hash32, protocol, SeededRandom } from '@troupe/core'
import { createSystem as createPage } from '@troupe/core/client'
import { freePort } from '@troupe/test-tools/free-port'
import { noPgBouncer, noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { isSlow } from '@troupe/test-tools/slow-suite'
import { webSocketTransport } from '@troupe/transport-ws'
import test from 'ava'
import pg from 'pg'
import { entities as clientEntities } from '../../entities/clients/client.ts'
import { byEntity } from '../../entities/format/row-keys.ts'
import {
  checkBackup,
  entities,
  entitiesOf,
  entity,
  exportBackup,
  job,
  keyspace,
  memoryEngine,
  query,
  store,
} from '../../index.ts'
import { Notices, shardsContract } from '../../shards/shards.contract.ts'
import { keyspaceContract } from '../keyspace.contract.ts'
import { EngineNode } from '../node/engine-node.ts'
import { EngineShards } from '../node/engine-shards.ts'
import { postgres, schemaSql } from './postgres.ts'
import { raiseRelease, SchemaRelease } from './release.ts'

const PATIENT = { timeoutMs: 60_000 }
const RENEWAL = {
  ...{
    name: 'n',
    address: '',
    roles: [],
    appVersion: '',
    state: 'up',
    upNumber: 0,
    leaseMs: 600_000,
    downsExpired: false,
  },
  ...{ serial: 0, since: 0, registered: [], replacesAll: false, followed: null, added: [] },
}

/** Declares tests, or skips them for a reason. */
const unless = (reason, declare) => (title, run) =>
  reason === null
    ? declare(title, (t) => {
        t.timeout(120_000)
        return run(t)
      })
    : test.skip(`${title} [${reason}]`, run)
const notSlow = isSlow ? null : 'npm run test:slow'
const quickTest = unless(noPostgres, test.serial)
const slowTest = unless(noPostgres ?? notSlow, test.serial)

let server: PostgresServer
let admin: pg.Pool
let schemas = 0
/** Run in reverse order after all tests. */
const cleanUps = []

test.before(async (t) => {
  t.timeout(120_000)
  if (noPostgres !== null) return
  server = await PostgresServer.start()
  admin = poolOf().on('error', () => {})
})

test.after.always(async () => {
  for (const cleanUp of cleanUps.reverse()) await cleanUp()
  await server?.stop()
})

function poolOf(options = {}) {
  const pool = new pg.Pool({
    host: '127.0.0.1',
    port: server.port,
    user: 'troupe',
    database: 'postgres',
    max: 3,
    idleTimeoutMillis: 500,
    ...options,
  })
  cleanUps.push(() => void pool.end())
  return pool
}

const claim = async (database, space, shard) => (await database.claim(space, [{ shard }]))[0]

const newSchema = () => `test_${++schemas}`

async function until(what, holds) {
  for (const endMs = performance.now() + 60_000; !(await holds()); await sleep(10))
    if (performance.now() > endMs) throw new Error(what)
}

async function databaseOf(t, schema, pool = poolOf()) {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  return postgres(pool, { schema, ...PATIENT }).connect(system)
}

/** Uses a schema as a node with these options would at its start. */
async function openAs(t, schema, { project, ...options }) {
  const system = await createSystem({ name: 'a', log: false, ...options })
  t.teardown(() => system.stop())
  const database = postgres(admin, { schema, ...PATIENT, ...(project && { project }) }).connect(system)
  await database.open('carts', 1, 'entities')
  return { system, database }
}

const [OLD, NEW] = ['the old secret of the shop', 'the new secret of the shop']

quickTest('the marks of replica groups are kept once each, and are no registrations (O9)', async (t) => {
  const database = await databaseOf(t, newSchema())
  const marks = ['listed', 'deleted'].map((state) => ({ group: 'sum', id: 'first', state }))
  await database.markGroups(marks.slice(0, 1))
  await database.markGroups(marks)

  t.deepEqual(new Set(await database.markGroups([])), new Set(marks))
  t.deepEqual((await database.members({ ...RENEWAL, uid: 'a', replacesAll: true })).registrations, [])
})

quickTest('a schema refuses another cluster or secret, until its owner is deleted', async (t) => {
  const schema = newSchema()
  await openAs(t, schema, { cluster: 'shop', secret: OLD })
  await t.throwsAsync(openAs(t, schema, { secret: OLD }), { message: /belongs to the cluster "shop"/ })
  await t.throwsAsync(openAs(t, schema, { cluster: 'shop' }), { message: /another secret/ })
  const { message } = await t.throwsAsync(openAs(t, schema, { cluster: 'shop', secret: NEW }))
  await admin.query(/DELETE .*/.exec(message)[0])
  await t.notThrowsAsync(openAs(t, schema, { secret: NEW }))
})

quickTest(
  'a schema without a secret and a name of its cluster refuses another project, also with a secret',
  async (t) => {
    const schema = newSchema()
    await openAs(t, schema, { project: 'shop' })
    const message = /belongs to the project "shop", not to "blog".*project: "shop"/
    for (const secret of [undefined, OLD])
      await t.throwsAsync(openAs(t, schema, { project: 'blog', secret }), { message })
    await t.throwsAsync(openAs(t, schema, {}), { message: /belongs to the project "shop"/ })
    await openAs(t, schema, { project: 'shop', secret: OLD })
    await t.notThrowsAsync(openAs(t, schema, { project: 'a script of the shop', secret: OLD }))

    const named = newSchema()
    for (const project of ['shop', 'a script of the shop']) await openAs(t, named, { project, cluster: 'shop' })
  },
)

slowTest('the owner of a schema can add a secret, and rotate it', async (t) => {
  const schema = newSchema()
  for (const secret of [undefined, OLD, [OLD, NEW], OLD, [NEW, OLD], NEW]) await openAs(t, schema, { secret })
  await t.throwsAsync(openAs(t, schema, { secret: OLD }), { message: /another secret/ })
})

slowTest('a stranger cannot take a schema on which nodes of an earlier release run', async (t) => {
  const schema = newSchema()
  const { database } = await openAs(t, schema, {})
  await database.members({ ...RENEWAL, uid: 'earlier' })
  await admin.query(`DELETE FROM ${schema}.troupe_registrations WHERE uid = ''`)
  await openAs(t, schema, { cluster: 'stranger' })
  await t.notThrowsAsync(openAs(t, schema, { cluster: 'shop' }))
})

const Cart = protocol('cart')
const cart = entity(
  Cart,
  (ctx) => {
    const state = ctx.state({ n: 0 })
    return {
      add: () => ++state.n,
      get: () => state.n,
      note: (keys) => keys.forEach((key) => void ctx.rows('notes').put(key, 1)),
      notes: async (range) => (await ctx.rows('notes').list(range)).map(({ key }) => key),
      keep: (photo) => ctx.rows('photos').put(0, photo),
      send: (key) => ctx.tell(ctx.entity(Cart, key), 'add'),
      start: () => ctx.job('work', ctx.fence),
      // Only the next owner finishes it.
      work: job((fence) => (fence === ctx.fence ? new Promise(() => {}) : () => ++state.n)),
      later: (afterMs) => ctx.alarm('add', { afterMs }),
    }
  },
  { index: { n: ({ n }) => n } },
)

/** A node without a cluster. */
async function nodeOf(t, pool, options, shards = 4) {
  const log = []
  const system = await createSystem({ name: 'a', log: (level, _, line) => void (level === 'error' && log.push(line)) })
  t.teardown(() => system.stop())
  const data = store(system, { engine: postgres(pool, options) })
  const carts = entities(system, cart, { shards })
  const problem = async () => (await data.status()).nodes.find(({ uid }) => uid === system.uid).problem ?? ''
  return {
    ...{ system, data, log, carts },
    ask: (key, message, payload, options) => carts.get(key).ask(message, payload, { ...PATIENT, ...options }),
    async fails(pattern) {
      await until('', async () => pattern.test(await problem())).catch(async () => t.fail(await problem()))
      t.false((await data.status()).isReady)
    },
    ready: () => until('the node is not ready', async () => (await data.status()).isReady),
  }
}

// The contract, on real time. Its tests mostly wait, so they run concurrently.
shardsContract(unless(noPostgres ?? notSlow, test), 'PostgreSQL', async () => {
  const [schema, nodes] = [newSchema(), new Map()]
  const boot = async (name) => {
    const pool = poolOf()
    let isCrashed = false
    const connect = pool.connect.bind(pool)
    pool.connect = () => (isCrashed ? Promise.reject(new Error('crashed')) : connect())
    const system = await createSystem({ name, log: false })
    cleanUps.push(() => system.stop())
    const engine = new EngineNode(system, postgres(pool, { schema, ...PATIENT }))
    const space = engine.joinEntities({ name: 'rows', partition: byEntity, shards: 2, runsEntities: true })
    const shards = new EngineShards(engine, space)
    const notices = new Notices()
    shards.start(notices)
    nodes.set(name, { system, shards, notices, crash: () => (isCrashed = true) })
    world.nodes.set(name, { system })
  }
  const world = {
    nodes: new Map(),
    ...{ until, sleep, advance: sleep, during: (work) => work },
    start: () => Promise.all([...'abc'].map(boot)),
    crash: (name) => world.nodes.delete(name) && nodes.get(name).crash(),
  }
  await world.start()
  return { world, on: (name) => nodes.get(name) }
})

keyspaceContract(slowTest, 'PostgreSQL', async (t) => {
  const schema = newSchema()
  const systems = await Promise.all([...'ab'].map((name) => createSystem({ name, askTimeoutMs: 60_000, log: false })))
  for (const system of systems) store(system, { engine: postgres(poolOf(), { schema, leaseMs: 1_000, ...PATIENT }) })
  t.teardown(() => Promise.all(systems.map((system) => system.stop())))
  return { join: (node, options) => keyspace(systems[node], 'rows', options), during: (work) => work, until }
})

quickTest(
  'PostgreSQL and the engine in memory record the same changes of a keyspace, and drop the same old ones',
  async (t) => {
    const system = await createSystem({ name: 'a', log: false })
    t.teardown(() => system.stop())
    const run = async (database) => {
      const random = new SeededRandom(7)
      const pick = (...values) => values[random.below(values.length)]
      const { id } = await database.open('rows', 1, 'hash')
      const [answers, revisions] = [[], [0]]
      for (let step = 1; step <= 30; step++) {
        const change = (key) => ({
          key,
          value: pick(null, Uint8Array.of(step, step)),
          ...pick({}, {}, { revision: 0 }, { revision: revisions.at(-1) }),
          ...pick({}, { expiresAtMs: step + 2 }),
        })
        const batches = [[change('b'), change('a')], [change('a')], [change('\0')]]
        const write = { writer: 'w', serial: step, nowMs: step, batches }
        const results = await database.write(id, 1, write)
        t.deepEqual(await database.write(id, 1, write), results)
        revisions.push(...results.flatMap(({ revision }) => revision ?? []))
        const request = {
          after: pick(5, ...revisions),
          start: pick('', 'a'),
          end: pick(null, 'b'),
          limit: pick(1, 3, 100),
        }
        answers.push(results, await database.changes(id, 1, request, pick(3, 100)))
        answers.push(await database.revisionAt(id, 1, pick(...revisions)))
        if (step % 10 > 0) continue
        await sleep(5)
        answers.push((await database.sweep(id, step, step === 20 ? 0 : 3_600_000, 1_000)).expired.toSorted())
      }
      const above = revisions.at(-1) + 10 ** 9
      const last = { writer: 'w', serial: 99, nowMs: 0, batches: [[{ key: 'a', value: null, above }]] }
      t.like(await database.write(id, 1, last), [{ revision: above + 1 }])
      return JSON.parse(
        JSON.stringify(answers, (_, value) => (value > 10 ** 9 ? `#${revisions.indexOf(value)}` : value)),
      )
    }
    t.deepEqual(await run(await databaseOf(t, newSchema())), await run(memoryEngine(system.clock).connect(system)))
  },
)

async function keepsEverything(t, pool, schema) {
  const first = await nodeOf(t, pool, { schema })
  const keys = ['', 'a\0b', "'; DROP TABLE x; --", '\ud800', '\uffff'.repeat(512)]
  for (const key of keys) t.is(await first.ask(key, 'add', undefined, { id: 'once' }), 1)
  const notes = [7, '', 'a', 'a\0', '\ud800', '\uffff'.repeat(100)]
  await first.ask(keys.at(-1), 'note', notes)
  await first.ask('sender', 'send', 'receiver')
  await first.ask('sleeper', 'later', 300)
  await first.ask('worker', 'start')
  await first.system.stop()
  const second = await nodeOf(t, pool, { schema })
  for (const key of keys)
    t.deepEqual([await second.ask(key, 'add', undefined, { id: 'once' }), await second.ask(key, 'add')], [1, 2])
  t.deepEqual(await second.ask(keys.at(-1), 'notes', {}), notes)
  t.deepEqual(await second.ask(keys.at(-1), 'notes', { end: '\ud800', reverse: true, limit: 2 }), ['a\0', 'a'])
  for (const key of ['receiver', 'sleeper', 'worker'])
    await until(`${key} got no message`, async () => (await second.ask(key, 'get')) === 1)
  const listed = []
  for await (const { key } of second.carts.list({ where: { n: 2 } })) listed.push(key)
  t.deepEqual(listed, keys.toSorted())
  t.deepEqual([...first.log, ...second.log], [])
}

quickTest('states, rows, ids, messages, jobs and alarms survive a restart, with any key and any schema name', (t) =>
  keepsEverything(
    t,
    poolOf({ types: { getTypeParser: (oid) => (oid === 25 ? String : () => 'own type') } }),
    'a "$$\'; b',
  ),
)

unless(noPgBouncer ?? notSlow, test.serial)('entities work behind PgBouncer in transaction mode', async (t) =>
  keepsEverything(t, poolOf({ connectionString: await server.pgBouncer(), max: 10 }), newSchema()),
)

quickTest('twelve nodes that start together create the tables and the entity type once', async (t) => {
  const schema = newSchema()
  const databases = await Promise.all(Array.from({ length: 12 }, () => databaseOf(t, schema)))
  const spaces = await Promise.all(databases.map((database, i) => database.open('cart', 1 + i, 'entities')))
  t.is(new Set(spaces.map((space) => JSON.stringify(space))).size, 1)
  t.is((await admin.query(`SELECT FROM ${schema}.troupe_shards`)).rowCount, spaces[0].shards)
})

async function raceTakeovers(t, schema, options) {
  const [old, next] = [await databaseOf(t, schema, poolOf(options)), await databaseOf(t, schema, poolOf(options))]
  const { id } = await old.open('cart', 2, 'entities')
  const outcomes = { saved: 0, refused: 0 }
  const other = await claim(old, id, 1)
  for (let round = 1; round <= 1_000; round++) {
    const fence = await claim(old, id, 2)
    const changes = [{ key: 'x', value: Uint8Array.of(round >> 8, round & 255) }]
    const shards = [
      { shard: 1, fence: other, revision: 0 },
      { shard: 2, fence, revision: 0 },
    ]
    const save = (serial) =>
      old.commit(id, {
        serial,
        nowMs: 0,
        shards,
        batches: [
          { shard: 1, changes },
          { shard: 2, changes },
        ],
      })
    const takeOver = async () => {
      await claim(next, id, 2)
      return (await next.read(id, [2], [[2, 'x']], 100)).rows[0]
    }
    // Each side starts first in half of the rounds.
    const early = round % 2 === 0 ? takeOver() : null
    const [{ revisions }, row] = await Promise.all([save(2 * round), early ?? takeOver()])
    const isSeen = row !== null && row.value[0] * 256 + row.value[1] === round
    if (isSeen !== revisions[1] > 0 || revisions[0] === 0)
      throw new Error(`a takeover has missed a save in round ${round}: revisions ${revisions}, seen: ${isSeen}`)
    if (round % 10 === 0) t.is((await save(2 * round + 1)).revisions[1], 0)
    outcomes[isSeen ? 'saved' : 'refused']++
  }
  return outcomes
}

for (const isolation of ['read\\ committed', 'serializable'])
  slowTest(
    `1,000 takeovers that race with saves miss no acknowledged save, and accept no stale one (${isolation.replace('\\', '')})${isolation === 'serializable' ? ' [release]' : ''}`,
    async (t) => {
      const outcomes = await raceTakeovers(t, newSchema(), { options: `-c default_transaction_isolation=${isolation}` })
      t.log(outcomes)
      t.true(outcomes.saved > 0 && outcomes.refused > 0)
    },
  )

slowTest('a query outlasts a conflict that stays for the time of a slow commit', async (t) => {
  const schema = newSchema()
  const database = await databaseOf(t, schema)
  const { id } = await database.open('cart', 1, 'entities')
  await admin.query(`
    CREATE FUNCTION ${schema}.conflict() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      IF clock_timestamp() < (SELECT until FROM ${schema}.rival) THEN RAISE serialization_failure; END IF;
      RETURN NEW;
    END $$;
    CREATE TRIGGER conflict BEFORE UPDATE ON ${schema}.troupe_shards FOR EACH ROW EXECUTE FUNCTION ${schema}.conflict();
    CREATE TABLE ${schema}.rival AS SELECT clock_timestamp() + interval '800 ms' AS until`)
  t.true((await claim(database, id, 1)) > 0)
})

slowTest('the longest key of a row fits in the index, and a large row holds up no other shard', async (t) => {
  const schema = newSchema()
  const { ask } = await nodeOf(t, poolOf({ max: 6 }), { schema, ...PATIENT })
  const random = new SeededRandom(1)
  // PostgreSQL compresses an index entry if it can.
  const textOf = (length) => String.fromCharCode(...Array.from({ length }, () => 1 + random.below(127)))
  const [key, rowKey] = [textOf(271), textOf(1_024)]
  await ask(key, 'note', [rowKey])
  t.deepEqual(await ask(key, 'notes', {}), [rowKey])
  await t.throwsAsync(ask(`${key}k`, 'note', [rowKey]), { message: /at most 1,300 characters/ })

  // The shards 1 and 3 share a queue of writes.
  const [first, third] = [0, 2].map((quarter) => [...'abcdefghijklmnop'].find((one) => hash32(one) >>> 30 === quarter))
  await Promise.all([ask(first, 'add'), ask(third, 'add')])
  const blocker = await admin.connect()
  await blocker.query(`BEGIN; SELECT FROM ${schema}.troupe_rows WHERE shard = 1 FOR UPDATE`)
  const large = ask(first, 'keep', new Uint8Array(3e6))
  const waiting = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock'"
  await until('the large write has not started', async () => (await admin.query(waiting)).rowCount > 0)
  t.is(await ask(third, 'add', undefined, { timeoutMs: 4_000 }), 2)
  await blocker.query('COMMIT').finally(() => blocker.release())
  await large
})

quickTest('a raised `shards` splits a schema of 0.2.0, and views, calls and backups keep all rows', async (t) => {
  const options = { schema: newSchema(), views: true, outbox: true, ...PATIENT }
  const { schema } = options
  const keys = [...'abcdefghijklmnopqrst']
  const askAll = (node, ...message) => Promise.all(keys.map((key) => node.ask(key, ...message)))
  const before = await nodeOf(t, poolOf(), options)
  await Promise.all([askAll(before, 'add'), askAll(before, 'note', ['x', 'y'])])
  await before.system.stop()
  await admin.query(`DROP FUNCTION ${schema}.troupe_commit_parts; SELECT ${schema}.troupe_materialize('cart')`)

  const node = await nodeOf(t, poolOf(), options, 11)
  await until('the shards are not split', async () => (await node.carts.status()).shards === 11)
  await askAll(node, 'later', 1)
  await admin.query(`SELECT ${schema}.troupe_tell('cart', key, 'add') FROM unnest($1::text[]) key`, [keys])

  const view = `SELECT FROM ${schema}.troupe_entities WHERE state ->> 'n' = '3'`
  await until('the view lacks a change', async () => (await admin.query(view)).rowCount === keys.length)
  t.deepEqual(new Set((await askAll(node, 'notes', {})).map(String)), new Set(['x,y']))
  const restored = await nodeOf(t, poolOf(), { schema: newSchema(), ...PATIENT }, 7)
  const chunks = []
  for await (const chunk of node.data.backup()) chunks.push(chunk)
  await restored.data.restore(() => chunks)
  t.is(await restored.carts.count({ where: { n: 3 } }), keys.length)
  t.deepEqual(node.log, [])
})

slowTest('no claim that races with a split can save afterwards', async (t) => {
  const schema = newSchema()
  const [owner, stale] = [await databaseOf(t, schema), await databaseOf(t, schema)]
  const { id } = await owner.open('cart', 1, 'entities')
  await owner.assign(id, [{ shard: 1, from: null, to: 'a' }])
  const fence = await claim(stale, id, 1)
  const locker = await admin.connect()
  await locker.query(`BEGIN; SELECT FROM ${schema}.troupe_shards FOR UPDATE`)
  const waiting = async () =>
    (await admin.query("SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock'")).rowCount
  const parts = [4_097, 8_193].map((shard) => ({ shard, owner: 'a' }))
  const split = owner.split(id, 1, 'a', parts)
  await until('the split does not wait', async () => (await waiting()) === 1)
  const late = claim(stale, id, 1)
  await until('the claim does not wait', async () => (await waiting()) === 2)
  await locker.query('COMMIT').finally(() => locker.release())
  await split

  t.is(await late, 0)
  const commit = { serial: 1, nowMs: 0, shards: [{ shard: 1, fence, revision: 0 }], batches: [] }
  t.deepEqual((await stale.commit(id, commit)).revisions, [0])
  t.true((await claim(owner, id, 4_097)) > fence)
})

slowTest('a user who may create no function runs without splits, until the script has run', async (t) => {
  const schema = newSchema()
  await (await databaseOf(t, schema)).open('cart', 4, 'entities')
  await admin.query(`DROP FUNCTION ${schema}.troupe_commit_parts; CREATE ROLE splitless LOGIN PASSWORD 'right';
    GRANT USAGE ON SCHEMA ${schema} TO splitless; GRANT ALL ON ALL TABLES IN SCHEMA ${schema} TO splitless`)
  const start = () => nodeOf(t, poolOf({ user: 'splitless', password: 'right' }), { schema, ...PATIENT }, 8)
  const first = await start()
  t.deepEqual([await first.ask('x', 'add'), (await first.carts.status()).shards], [1, 4])
  await first.system.stop()
  await admin.query(schemaSql({ schema }))
  const second = await start()
  await until('the shards are not split', async () => (await second.carts.status()).shards === 8)
  t.is(await second.ask('x', 'add'), 2)
})

slowTest('the racing takeovers find a fence that a save only reads', async (t) => {
  const schema = newSchema()
  await (await databaseOf(t, schema)).open('cart', 2, 'entities')
  const { rows } = await admin.query(`SELECT pg_get_functiondef('${schema}.troupe_commit'::regproc) AS sound`)
  const planted = rows[0].sound.replace(
    /UPDATE troupe_shards SET .*?(WHERE .*?) AND revision >= .*?INTO _revision/s,
    'SELECT revision + 1 INTO _revision FROM troupe_shards $1',
  )
  await admin.query(planted)
  await t.throwsAsync(raceTakeovers(t, schema), { message: /has missed a save.*seen: false/ })
})

for (const kind of ['PostgreSQL', 'the engine in memory'])
  quickTest(`listings share a query up to its size, and a heartbeat reads only changed spaces: ${kind}`, async (t) => {
    const system = await createSystem({ name: 'a', log: false })
    t.teardown(() => system.stop())
    const database =
      kind === 'PostgreSQL' ? await databaseOf(t, newSchema()) : memoryEngine(system.clock).connect(system)
    const known = [await database.open('a', 2, 'entities'), await database.open('b', 1, 'entities'), { id: 0 }].map(
      ({ id }) => ({ id, digest: '' }),
    )
    const changes = async () => {
      const { spaces } = await database.heartbeat({ uid: 'a', name: 'a', leaseMs: 1, offers: [], problem: null }, known)
      for (const { id, digest } of spaces) known.find((space) => space.id === id).digest = digest
      return spaces.map(({ shards }) => shards.map(({ owner, holder }) => `${owner} ${holder}`))
    }
    const [{ id }] = known
    t.deepEqual([await changes(), await changes()], [[['null null', 'null null'], ['null null'], []], []])
    await database.assign(id, [{ shard: 2, from: null, to: 'a' }])
    t.deepEqual(await changes(), [['null null', 'a null']])
    const fences = await database.claim(id, [{ shard: 1, holder: 'h' }, { shard: 2 }])
    t.deepEqual(await changes(), [['null h', 'a null']])
    const shards = fences.map((fence, i) => ({ shard: i + 1, fence, revision: 0 }))
    const batches = shards.map(({ shard }) => ({ shard, changes: [{ key: `${shard}`, value: new Uint8Array(1_000) }] }))
    await database.commit(id, { serial: 1, nowMs: 0, shards, batches })
    t.deepEqual([(await changes()).length, await changes()], [1, []])

    const listing = { start: '', end: null, reverse: false, limit: 10 }
    const listings = [2, 1, 2].map((shard) => ({ shard, listing }))
    const keys = async (maxBytes) => (await database.list(id, listings, maxBytes)).map(({ rows }) => rows[0][0]).join()
    t.deepEqual([await keys(1), await keys(1_900), await keys(10_000)], ['2', '2,1', '2,1,2'])
  })

quickTest('PostgreSQL and the engine in memory give the same answers to random operations', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const run = async (database) => {
    const random = new SeededRandom(7)
    const pick = (...values) => values[random.below(values.length)]
    const keys = ['', '\0', 'a', 'a\0', 'b', '\u00ff', '\u0100', '\ud83d\ude00', '\uff5e']
    const { id } = await database.open('cart', 2, 'entities')
    const fence = await claim(database, id, 1)
    const answers = []
    for (let step = 1; step <= 60; step++) {
      const { rows } = await database.read(
        id,
        [],
        keys.map((key) => [1, key]),
        1_000,
      )
      const changes = keys.map((key, i) => ({
        key,
        value: pick(null, new Uint8Array(random.below(4)).fill(step)),
        ...pick({}, { revision: 0 }, { revision: rows[i]?.revision ?? 0 }),
        ...pick({}, { expiresAtMs: step + 2.5 }),
      }))
      const batches = [changes.slice(0, 1), changes.slice(1, 3), changes.slice(3, 6)].concat([changes.slice(6)])
      const shards = [
        {
          shard: 1,
          fence: pick(fence, fence, fence, 1),
          revision: pick(0, 0, 0, fence + step),
          next: pick(undefined, fence + step),
        },
      ]
      const commit = {
        serial: step - pick(0, 0, 0, 2),
        nowMs: step,
        shards,
        batches: batches.map((changes) => ({ shard: 1, changes })),
      }
      const { revisions, conflicts } = await database.commit(id, commit)
      const listing = {
        start: pick(...keys),
        end: pick(null, ...keys),
        reverse: pick(true, false),
        limit: 1 + random.below(4),
      }
      answers.push(rows, revisions, [...new Set(conflicts.map(({ batch }) => batch))])
      answers.push(await database.list(id, [{ shard: 1, listing }], pick(2, 100)), await database.expiries([id, 0]))
      answers.push(
        (
          await database.read(
            id,
            [1],
            keys.map((key) => [1, key]),
            3,
          )
        ).rows,
      )
      if (step % 5 === 0) answers.push(await database.expire(id, step, 100))
    }
    return JSON.parse(
      JSON.stringify(answers, (_, value) =>
        typeof value === 'number' && value >= fence ? `+${value - fence}` : value,
      ),
    )
  }
  t.deepEqual(await run(await databaseOf(t, newSchema())), await run(memoryEngine(system.clock).connect(system)))
})

slowTest('three nodes without seeds share the entities, and a graceful stop fails no request', async (t) => {
  const [schema, nodes] = [newSchema(), []]
  for (const name of 'abc') {
    const engine = postgres(poolOf(), { schema })
    const system = await createSystem({
      name,
      transport: webSocketTransport({ port: 0 }),
      membership: engine.membership,
      log: false,
    })
    t.teardown(() => system.stop())
    nodes.push({
      system,
      data: store(system, { engine }),
      carts: entities(system, cart),
    })
  }
  const [{ data, carts }, second, third] = nodes
  const counts = async () =>
    (await data.status()).nodes
      .map(({ copies }) => copies)
      .sort()
      .join()
  await until('the shards are not spread', async () => (await counts()) === '5,5,6')
  let isOver = false
  const adders = Array.from({ length: 32 }, async (_, key) => {
    for (let n = 1; !isOver; n++) t.is(await carts.get(`${key}`).ask('add', undefined, PATIENT), n)
  })
  await data.remove('b')
  await second.system.stop()
  await third.system.stop()
  isOver = true
  await Promise.all(adders)
  await until('a shard has no owner', async () => (await counts()) === '16')
})

slowTest('a user who may take no advisory lock renews a lease, which only its time ends', async (t) => {
  await admin.query("CREATE ROLE lockless LOGIN PASSWORD 'right'")
  await admin.query('CREATE DATABASE lockless OWNER lockless')
  const owner = poolOf({ database: 'lockless' })
  await owner.query('REVOKE EXECUTE ON FUNCTION pg_try_advisory_lock_shared(bigint) FROM PUBLIC')
  const database = await databaseOf(
    t,
    'troupe',
    poolOf({ user: 'lockless', password: 'right', database: 'lockless', idleTimeoutMillis: 60_000 }),
  )
  await database.open('cart', 1, 'hash')

  const leases = await database.heartbeat({ uid: 'a', name: 'a', leaseMs: 600_000, offers: [1], problem: null }, [])

  t.like(leases, { nodes: [{ uid: 'a', state: 'live' }], maxConnections: 97 })
  t.false(await (await databaseOf(t, 'troupe', owner)).expireIfDisconnected('a'))
})

slowTest('a node keeps its advisory lock when the connection of its heartbeat closes', async (t) => {
  const [schema, pool] = [newSchema(), poolOf({ idleTimeoutMillis: 0 })]
  const [node, other] = [await databaseOf(t, schema, pool), await databaseOf(t, schema)]
  await node.open('cart', 1, 'hash')
  await node.heartbeat({ uid: schema, name: 'a', leaseMs: 600_000, offers: [1], problem: null }, [])
  const first = await pool.connect()
  await node.spaces()

  first.release(true)

  const backend = () => admin.query('SELECT FROM pg_stat_activity WHERE pid = $1', [first.processID])
  await until('the connection is still open', async () => (await backend()).rowCount === 0)
  t.false(await other.expireIfDisconnected(schema))
})

/** A pool whose connections can be cut as by `kill -9`. It then opens no new one. */
function mortalPool(options = {}) {
  const pool = poolOf({ idleTimeoutMillis: 60_000, ...options }).on('error', () => {})
  const clients = new Set()
  pool.on('connect', (client) => clients.add(client.on('error', () => {})))
  const cut = () => {
    pool.connect = () => Promise.reject(new Error('the process has ended'))
    for (const client of clients) client.connection.stream.destroy()
  }
  return { pool, cut }
}

for (const isPooled of [false, true])
  unless((isPooled ? noPgBouncer : noPostgres) ?? notSlow, test.serial)(
    isPooled
      ? 'behind PgBouncer only its time ends a lease'
      : 'a lease can be ended once all its connections are closed',
    async (t) => {
      const schema = newSchema()
      const { pool, cut } = mortalPool(isPooled ? { connectionString: await server.pgBouncer() } : {})
      const [lost, other] = [await databaseOf(t, schema, pool), await databaseOf(t, schema)]
      const beat = (database, uid) =>
        database.heartbeat({ uid, name: uid, leaseMs: 600_000, offers: [1], problem: null }, [])
      const stateOfLost = async () => (await beat(other, 'other')).nodes.find(({ uid }) => uid === schema).state
      await lost.open('cart', 1, 'hash')
      await beat(lost, schema)
      t.false(await other.expireIfDisconnected(schema))
      t.is(await stateOfLost(), 'live')

      cut()

      if (isPooled) {
        await admin.query(
          "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE query LIKE '%troupe_heartbeat%' AND pid <> pg_backend_pid()",
        )
        t.false(await (await databaseOf(t, schema)).expireIfDisconnected(schema))
      } else {
        await until('the lease has not ended', () => other.expireIfDisconnected(schema))
        t.is(await stateOfLost(), 'expired')
      }
    },
  )

slowTest(
  'the shards of a node move before its lease ends, if it has lost both its peers and the database',
  async (t) => {
    const [schema, nodes] = [newSchema(), []]
    for (const name of 'abc') {
      const { pool, cut } = mortalPool()
      const engine = postgres(pool, { schema, leaseMs: 30_000 })
      const transport = webSocketTransport({ port: 0 })
      const system = await createSystem({ name, transport, membership: engine.membership, log: false })
      t.teardown(() => system.stop())
      nodes.push({ transport, cut, data: store(system, { engine }), carts: entities(system, cart) })
    }
    const [{ data, carts }, , lost] = nodes
    const counts = async () => String((await data.status()).nodes.map(({ copies }) => copies).sort())
    const addAll = () =>
      Promise.all(Array.from({ length: 64 }, (_, key) => carts.get(`${key}`).ask('add', undefined, PATIENT)))
    await until('the shards are not spread', async () => (await counts()) === '5,5,6')
    await addAll()

    lost.cut()
    await lost.transport.close()
    const sinceMs = performance.now()

    t.deepEqual(new Set(await addAll()), new Set([2]))
    // At least 24 s of the lease were left.
    t.true(performance.now() - sinceMs < 15_000)
  },
)

const Room = protocol('room')
/** @param finishes whether the job ends on this node */
const room = (finishes) =>
  entity(
    Room,
    (ctx) => {
      const [state, lines] = [ctx.state({ isBusy: false }), ctx.rows('lines')]
      return {
        say: (text) => lines.append(`${ctx.caller?.id}: ${text}`),
        lines: query((after) => lines.list({ start: after + 1, limit: 100 })),
        online: query(() => [...new Set(ctx.followers.map(({ caller }) => caller.id))].sort().join()),
        prompt() {
          state.isBusy = true
          ctx.job('answer')
          for (const id of ['one', 'two']) ctx.alarm('$remind', { afterMs: 3_600_000, id }, id)
        },
        answer: job(async () => {
          if (!finishes) await new Promise(() => {})
          return () => {
            state.isBusy = false
            lines.append('by job')
            ctx.alarm('$remind', { afterMs: 0, id: 'two' }, 'by alarm')
          }
        }),
        $remind: (text) => lines.append(text),
        alarms: query(() => ctx.alarms().map(({ id }) => id)),
      }
    },
    { index: { isBusy: ({ isBusy }) => isBusy } },
  )

slowTest('callers, streams, presence, revocation and a running job span two nodes', async (t) => {
  const [schema, nodes, pages] = [newSchema(), [], {}]
  const expose = [entitiesOf(Room, { messages: ['say', 'lines', 'online'], allow: ({ id }) => id !== 'eve' })]
  const admit = ({ token }) => ({ id: token })
  for (const name of 'ab') {
    const [engine, transport] = [postgres(poolOf(), { schema }), webSocketTransport({ port: 0 })]
    const system = await createSystem({
      name,
      transport,
      secret: 'x'.repeat(16),
      membership: engine.membership,
      admit,
      expose,
      log: false,
    })
    t.teardown(() => system.stop())
    store(system, { engine })
    const rooms = entities(system, room(name === 'b'), { shards: 1 })
    // The only shard stays on the first node.
    if (name === 'a') await rooms.get('tea').ask('prompt', undefined, PATIENT)
    nodes.push({ system, rooms })
  }
  const [a, b] = nodes
  for (const [token, { system }] of Object.entries({ ada: a, bob: b, cy: b, eve: b })) {
    const page = await createPage({
      name: token,
      transport: webSocketTransport(),
      seeds: [system.address],
      token,
      log: false,
    })
    t.teardown(() => page.stop())
    const one = { tea: clientEntities(page, Room).get('tea'), lines: [], code: null }
    const error = ({ cause }) => (one.code = cause?.causeCode)
    one.tea.stream('lines').subscribe({ next: ({ value }) => void one.lines.push(value), error })
    pages[token] = one
  }
  const { ada, bob, cy, eve } = pages
  const online = (ids) => until(`not ${ids}`, async () => (await ada.tea.ask('online', undefined, PATIENT)) === ids)
  await online('ada,bob,cy')
  for (const { tea } of [ada, bob]) await tea.ask('say', 'hello', PATIENT)
  await until('a line is missing', () => cy.lines.length === 2)
  await a.system.revoke({ id: 'cy' })
  await online('ada,bob')

  await a.system.stop()
  await until('the job has not moved', () => bob.lines.length === 4)
  t.deepEqual(bob.lines, ['ada: hello', 'bob: hello', 'by job', 'by alarm'])
  t.deepEqual([cy.lines.length, cy.code, eve.lines.length, eve.code], [2, 'ACCESS_DENIED', 0, 'ACCESS_DENIED'])
  t.deepEqual(await b.rooms.get('tea').ask('alarms', undefined, PATIENT), ['one'])
})

quickTest(
  'members get distinct numbers and see all older ones, and only a steady member downs an expired one',
  async (t) => {
    const schema = newSchema()
    const databases = await Promise.all(Array.from({ length: 8 }, () => databaseOf(t, schema)))
    let serial = 0
    const renew = async (i, more) => {
      const info = { uid: `${i}`, name: 'n\0', address: `ws://n${i}`, roles: ['r'], appVersion: '' }
      const answer = await databases[i].members({ ...RENEWAL, ...info, serial: ++serial, since, ...more })
      return answer === 'no-lease' ? renew(i, more) : answer.members
    }
    let since = 0
    const views = await Promise.all(databases.map((_, i) => renew(i, { leaseMs: i < 2 ? 0 : 600_000 })))
    t.deepEqual(views.map((rows) => rows.length).sort(), [1, 2, 3, 4, 5, 6, 7, 8])
    for (const [i, rows] of views.entries())
      t.like(
        rows.find(({ uid }) => uid === `${i}`),
        { upNumber: rows.length, name: 'n\0', roles: ['r'] },
      )
    since = (await databases[7].members({ ...RENEWAL, uid: '7' })).version
    const downs = (rows) => rows.filter(({ state }) => state === 'down').map(({ uid }) => uid)
    t.deepEqual(downs(await renew(2)), [])
    t.deepEqual(downs(await renew(1, { downsExpired: true })), [])
    t.deepEqual(downs(await renew(2, { downsExpired: true })), ['0'])
    t.deepEqual(downs(await renew(0)), ['0'])
  },
)

slowTest('a renewal defers each kind of change while another node writes one, and revives no lease', async (t) => {
  const schema = newSchema()
  const database = await databaseOf(t, schema)
  let serial = 0
  const renew = (uid, more) => database.members({ ...RENEWAL, uid, serial: ++serial, ...more })
  const beat = (uid, more) =>
    database.heartbeat({ uid, name: uid, leaseMs: 600_000, offers: [], problem: null, ...more }, [])
  await renew('a')
  await renew('due', { leaseMs: 0 })
  await renew('down', { state: 'down' })
  await beat('expired', { leaseMs: 0 })
  await beat('a')
  await beat('due')
  const old = await admin.connect()
  t.teardown(() => old.release(true))
  await old.query(`BEGIN; SELECT ${schema}.troupe_heartbeat('old', 'o', 5000, '{}', NULL, '{}', 0)`)

  t.like([await renew('a'), await beat('a')], [{ isComplete: true }, { isComplete: true }])
  t.true((await renew('down')).members.some(({ state }) => state === 'down'))
  t.deepEqual([await renew('new'), await beat('new'), await beat('expired')], ['no-lease', 'no-lease', 'no-lease'])
  for (const change of [{ state: 'leaving' }, { replacesAll: true }, { downsExpired: true }])
    t.is(await renew('a', change), 'lease-only')
  for (const change of [{ offers: [1] }, { problem: 'full' }]) t.is(await beat('a', change), 'lease-only')
  await beat('due', { leaseMs: 0 })
  t.is(await beat('a'), 'lease-only')

  const repeated = { ...RENEWAL, uid: 'a', serial: ++serial, registered: [{ protocol: 'p', actors: [[1, '/p']] }] }
  const leases = async () => (await admin.query(`SELECT until::text FROM ${schema}.troupe_members ORDER BY uid`)).rows
  t.is(await database.members(repeated), 'lease-only')
  await old.query('COMMIT')
  const before = await leases()
  t.is(await database.members(repeated), 'lease-only')
  t.deepEqual(await leases(), before)
})

for (const kind of ['PostgreSQL', 'the engine in memory'])
  slowTest(`a renewal and a heartbeat read only changes, and only followed registrations: ${kind}`, async (t) => {
    const system = await createSystem({ name: 'a', log: false })
    t.teardown(() => system.stop())
    const database =
      kind === 'PostgreSQL' ? await databaseOf(t, newSchema()) : memoryEngine(system.clock).connect(system)
    let serial = 0
    const renew = (uid, more) => database.members({ ...RENEWAL, uid, serial: ++serial, ...more })
    const [odd, actors] = [`\0${'long'.repeat(2_000)}`, [[7, '/user/\0']]]
    await renew('a', { registered: [odd, 'q'].map((protocol) => ({ protocol, actors })) })
    let since = 0
    const read = async (more) => {
      const { version, isComplete, members, registrations } = await renew('b', { since, followed: [odd], ...more })
      since = version
      return [isComplete, members.map(({ uid }) => uid).sort(), registrations.map((row) => [row.protocol, row.actors])]
    }
    t.deepEqual(await read(), [true, ['a', 'b'], [[odd, actors]]])
    await renew('a')
    await renew('a', { serial: 1, state: 'leaving', replacesAll: true })
    t.deepEqual(await read(), [false, ['b'], []])
    t.deepEqual(await read({ followed: [odd, 'q'], added: ['q'] }), [false, ['b'], [['q', actors]]])
    await renew('a', { replacesAll: true })
    t.deepEqual(await read(), [false, ['b'], [[odd, []]]])
    await renew('a', { state: 'down' })
    t.deepEqual(await read(), [false, ['a', 'b'], []])
    t.deepEqual(await read({ since: 1 }), [true, ['b'], []])

    const beat = (uid, more, since) =>
      database.heartbeat({ uid, name: uid, leaseMs: 600_000, offers: [], problem: null, ...more }, [], since)
    const changes = async () => {
      const { nodes, version } = await beat('b', {}, since)
      since = version
      return nodes.map(({ uid, state }) => `${uid} ${state}`).sort()
    }
    await beat('a')
    t.deepEqual(await changes(), ['a live', 'b live'])
    await beat('a')
    t.deepEqual(await changes(), [])
    await beat('a', { offers: [1] })
    t.deepEqual(await changes(), ['a live'])
    await database.leave('a')
    t.deepEqual(await changes(), ['a left'])
  })

// Backups

async function all(items) {
  const list = []
  for await (const item of items) list.push(item)
  return list
}

unless(noPgBouncer ?? notSlow, test.serial)(
  'a backup behind PgBouncer has one moment, and moves to the embedded store and back',
  async (t) => {
    const bouncer = { connectionString: await server.pgBouncer() }
    const old = await nodeOf(t, poolOf(bouncer), { schema: newSchema() })
    const rows = keyspace(old.system, 'rows', { shards: 1 })
    const keys = ['', 'a\0b', '\ud800', ...Array.from({ length: 4_500 }, (_, i) => `${i}`)]
    await Promise.all(keys.map((key) => rows.put(key, 'x'.repeat(500), { ttlMs: 600_000, ...PATIENT })))
    await old.ask('x', 'add', undefined, { id: 'once' })
    await old.ask('sleeper', 'later', 500)
    const before = await all(rows.list())
    const backup = old.data.backup()
    const chunks = [(await backup.next()).value]
    await Promise.all([rows.delete('999'), rows.put('late', 1), old.ask('x', 'add')])
    chunks.push(...(await all(backup)))

    const embedded = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
    t.teardown(() => embedded.stop())
    store(embedded, { inMemory: true })
    entities(embedded, cart)
    keyspace(embedded, 'rows')
    await store(embedded).restore(() => chunks)
    const again = await all(store(embedded).backup())
    const next = await nodeOf(t, poolOf(bouncer), { schema: newSchema() })
    const restored = keyspace(next.system, 'rows')
    t.deepEqual(await next.data.restore(() => again), await checkBackup(again))
    t.deepEqual(await all(restored.list()), before)
    t.deepEqual([await next.ask('x', 'add', undefined, { id: 'once' }), await next.ask('x', 'add')], [1, 2])
    await until('the alarm has not rung', async () => (await next.ask('sleeper', 'get')) === 1)
    t.like(await t.throwsAsync(next.data.restore(() => again)), { reason: 'has-data' })
    t.deepEqual([...old.log, ...next.log], [])
  },
)

slowTest('rows, running jobs, alarms with ids and indexes move to the embedded store and back [release]', async (t) => {
  const open = async (isEmbedded, finishes) => {
    const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
    t.teardown(() => system.stop())
    const data = store(
      system,
      isEmbedded ? { inMemory: true } : { engine: postgres(poolOf(), { schema: newSchema() }) },
    )
    const rooms = entities(system, room(finishes), { shards: 2 })
    return { data, rooms, keys: async (range) => (await all(rooms.list(range))).map(({ key }) => key) }
  }
  const exported = async (chunks) =>
    (await all(exportBackup(chunks))).map((line) => line.replace(/"revision":\d+,/, '')).sort()
  const old = await open(false, false)
  for (const key of ['a/1', 'a/2', 'b/1']) await old.rooms.get(key).ask('say', key)
  await old.rooms.get('a/2').ask('prompt')
  const first = await all(old.data.backup())
  const lines = await exported(first)
  t.true(lines.includes('{"entity":"room","key":"b/1","collection":"lines","row":1,"value":"undefined: b/1"}'))

  const embedded = await open(true, false)
  await embedded.data.restore(() => first)
  const second = await all(embedded.data.backup())
  t.deepEqual(await exported(second), lines)
  for (const { keys } of [old, embedded])
    t.deepEqual([await keys({ prefix: 'a/' }), await keys({ where: { isBusy: true } })], [['a/1', 'a/2'], ['a/2']])

  for (const [isEmbedded, chunks] of [
    [true, first],
    [false, second],
  ]) {
    const { data, rooms, keys } = await open(isEmbedded, true)
    await data.restore(() => chunks)
    await until('the job has not started', async () => (await keys({ where: { isBusy: true } })).length === 0)
    const texts = async () => (await rooms.get('a/2').ask('lines', 1)).map(({ value }) => value).join()
    await until('the alarm has not rung', async () => (await texts()) === 'by job,by alarm')
    t.deepEqual(await rooms.get('a/2').ask('alarms'), ['one'])
  }
})

slowTest('an interrupted restore is never served, and a backup ends with its connection or its node', async (t) => {
  const pool = poolOf()
  const old = await nodeOf(t, pool, { schema: newSchema() })
  const rows = keyspace(old.system, 'rows')
  await Promise.all(Array.from({ length: 30 }, (_, i) => rows.put(`${i}`, new Uint8Array(100_000), PATIENT)))
  const chunks = await all(old.data.backup())

  const cut = old.data.backup()
  await cut.next()
  await admin.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE state = 'idle in transaction'")
  await t.throwsAsync(all(cut), { code: 'BACKUP_FAILED', message: /the backup is incomplete/ })
  await Promise.all([old.data.backup().next(), old.data.backup().next()])
  await t.throwsAsync(old.data.backup({ timeoutMs: 100 }).next(), { message: /would exhaust the pool \(max 3\)/ })
  await old.system.stop()
  await until('a backup keeps its connection', () => pool.idleCount === pool.totalCount)

  const schema = newSchema()
  const first = await nodeOf(t, poolOf(), { schema })
  keyspace(first.system, 'rows')
  let readings = 0
  const dying = () => (++readings === 1 ? chunks : chunks.slice(0, -2))
  await t.throwsAsync(first.data.restore(dying), { message: /the restore is incomplete/ })
  await first.system.stop()
  t.true((await admin.query(`SELECT FROM ${schema}.troupe_rows`)).rowCount > 0)
  const second = await nodeOf(t, poolOf(), { schema })
  const [restored, message, soon] = [keyspace(second.system, 'rows'), /is being restored/, { timeoutMs: 3_000 }]
  await second.fails(message)
  const requests = [restored.get('0', soon), restored.delete('none', soon), second.ask('x', 'get', undefined, soon)]
  await Promise.all(requests.map((request) => t.throwsAsync(request, { message })))
  await second.data.restore(() => chunks)
  t.deepEqual([(await all(restored.list())).length, await second.ask('x', 'add')], [30, 1])
})

// Bad input and faults

slowTest('deleteType removes all rows of a dropped type, and refuses one that another node opens', async (t) => {
  const [pool, schema] = [poolOf(), 'dropped']
  const old = await nodeOf(t, pool, { schema, ...PATIENT })
  await old.ask('ada', 'add')
  const system = await createSystem({ name: 'b', log: false })
  t.teardown(() => system.stop())
  const data = store(system, { engine: postgres(pool, { schema, ...PATIENT }) })
  await t.throwsAsync(data.deleteType('cart'), { message: /is open on a/ })
  await old.system.stop()
  await until('the type is not listed', async () => (await data.status()).dropped?.[0].name === 'cart')
  const database = await databaseOf(t, schema)
  await until('the type is in use', async () => (await database.spaces())[0].users.length === 0)
  await data.deleteType('cart')
  t.is((await data.status()).dropped, undefined)
  for (const table of ['spaces', 'shards', 'rows'])
    t.is((await pool.query(`SELECT FROM ${schema}.troupe_${table}`)).rowCount, 0)
})

test('postgres refuses several hosts with the way out, and does not show the password', (t) => {
  const engineOf = (url) => postgres(new pg.Pool({ connectionString: `postgres://u:se,cret@${url}` }))
  const message = /^(?!.*cret).*one host.*follows the primary/
  for (const url of ['a:1,b:2/d?target_session_attrs=read-write', 'a,b', '[::1]:1,[::2]/d', '/d?host=a,b'])
    t.throws(() => engineOf(url), { code: 'INVALID_OPTION', message })
  t.throws(() => postgres(new pg.Pool({ host: 'a,b' })), { message })
  for (const url of ['a/d,e?options=-c%20search_path=x,y', '/d?host=/run/a,b']) t.notThrows(() => engineOf(url))
})

test('postgres rejects a value that is no pool without showing it, and an invalid schema', (t) => {
  for (const value of ['postgres://u:secret@h/d', { password: 'secret' }, new pg.Client(), undefined])
    t.notRegex(t.throws(() => postgres(value), { message: /a Pool from the pg package/ }).message, /secret/)
  for (const schema of ['', 'x'.repeat(64), 'é'.repeat(32), 'a\0', 'pg_temp', '$user'])
    t.throws(() => postgres(new pg.Pool(), { schema }), { code: 'INVALID_OPTION' })
})

quickTest(
  'a wrong address, database, password or privilege is logged once with its way out, and explains timeouts',
  async (t) => {
    await admin.query(
      "CREATE ROLE guest LOGIN PASSWORD 'right'; CREATE ROLE late LOGIN PASSWORD 'right' CONNECTION LIMIT 0",
    )
    const cases = [
      [{ port: await freePort() }, /ECONNREFUSED.*check that the server is running/],
      [{ user: 'guest' }, /password.*check the user and password/],
      [{ user: 'late', password: 'right' }, /too many connections.*max_connections/],
      [{ options: '-c default_transaction_read_only=on' }, /read-only transaction; connect the pool to the primary/],
      [{ ssl: true }, /does not support SSL connections; check the option "ssl"/],
      [{ database: 'none' }, /database "none" does not exist; check .* database of the pool/],
      [{ user: 'guest', password: 'wrong' }, /password authentication failed.*check the user and password/],
      [{ user: 'guest', password: 'right' }, /permission denied.*grant the user CREATE/],
    ]
    for (const [options, pattern] of cases) {
      const node = await nodeOf(t, poolOf(options), { schema: newSchema() })
      await node.fails(pattern)
      await t.throwsAsync(node.ask('x', 'add', undefined, { timeoutMs: 200 }), { message: pattern })
      t.is(node.log.length, 1)
      await node.system.stop()
    }
  },
)

slowTest('a user who may only read and write rows runs on existing tables, once that is granted', async (t) => {
  const schema = newSchema()
  await (await databaseOf(t, schema)).open('other', 1, 'entities')
  const tables = `ALL TABLES IN SCHEMA ${schema}`
  await admin.query(`CREATE ROLE app LOGIN PASSWORD 'right'; GRANT USAGE ON SCHEMA ${schema} TO app;
    GRANT SELECT, INSERT, UPDATE, DELETE ON ${tables} TO app; REVOKE DELETE ON ${schema}.troupe_rows FROM app`)
  const node = await nodeOf(t, poolOf({ user: 'app', password: 'right' }), { schema })
  await node.fails(/permission denied for table troupe_rows/)
  await admin.query(`GRANT DELETE ON ${tables} TO app`)
  t.is(await node.ask('x', 'add'), 1)
})

slowTest('a newer format is refused by running and by starting nodes, and a foreign table is left alone', async (t) => {
  const schema = newSchema()
  const running = await nodeOf(t, poolOf(), { schema })
  await running.ask('x', 'add')
  await admin.query(`INSERT INTO ${schema}.troupe_format VALUES (3)`)
  for (const node of [running, await nodeOf(t, poolOf(), { schema })]) {
    await node.fails(/newer version of Troupe in format 3/)
    t.like(await t.throwsAsync(node.ask('x', 'add')), {
      outcome: 'not-sent',
      cause: { cause: { code: 'NEWER_FORMAT' } },
    })
  }
  await admin.query('CREATE SCHEMA taken; CREATE TABLE taken.troupe_rows (n integer)')
  await (await nodeOf(t, poolOf(), { schema: 'taken' })).fails(/"troupe_rows" already exists; choose another schema/)
})

slowTest(
  'an old node that joins during the raise of the release prevents it, until it has been gone for an hour',
  async (t) => {
    const schema = newSchema()
    await admin.query(schemaSql({ schema }))
    const [old, raiser] = [await poolOf().connect(), await poolOf().connect()]
    t.teardown(() => [old, raiser].map((client) => client.release()))
    const queries = { run: async (text, values) => (await raiser.query(text, values)).rows?.[0]?.result }
    const raise = () => raiseRelease(queries, schema, { uid: 'new', release: 3 }, 1)

    await old.query(`BEGIN; SELECT ${schema}.troupe_heartbeat('old', 'o', 5000, '{}', NULL, '{}', 0)`)
    const racing = raise()
    while ((await old.query('SELECT unnest(pg_blocking_pids($1))', [raiser.processID])).rowCount === 0);
    await old.query('COMMIT')
    t.like(await racing, { stored: 2 })

    await old.query(`SELECT ${schema}.troupe_leave('old')`)
    t.deepEqual(await raise(), { stored: 2, waitingFor: ['o'] })
    await old.query(`UPDATE ${schema}.troupe_nodes SET until = until - interval '61 min'`)
    t.deepEqual(await raise(), { stored: 3, waitingFor: [] })
  },
)

slowTest('a stopped old member without a store holds back the release until it returns updated', async (t) => {
  const schema = newSchema()
  const database = await databaseOf(t, schema)
  const name = 'web\0,"address":'
  const heartbeat = () =>
    database.heartbeat({ uid: 'n', name: 'n', leaseMs: 600_000, offers: [], problem: null, release: 3 }, [])
  await database.members({ ...RENEWAL, uid: 'old', name, state: 'down' })
  await admin.query(`UPDATE ${schema}.troupe_members SET info = replace(info, ',"release":3', '')`)
  await database.members({ ...RENEWAL, uid: 'other', name: `${name}2` })
  t.deepEqual((await heartbeat()).release, { stored: 2, waitingFor: [name] })

  await database.members({ ...RENEWAL, uid: 'updated', name })
  t.deepEqual((await heartbeat()).release, { stored: 3, waitingFor: [] })
})

test('a node repeats a held-back raise of the release only after a change, or after 10 s', async (t) => {
  let reads = 0
  const release = new SchemaRelease({ run: async () => `[["read ${++reads}"], []]` }, 'troupe')
  const after = async (seconds, version, format = 1) =>
    (await release.after({ release: 2 }, { nowUs: seconds * 1e6, version, format })).waitingFor
  t.deepEqual(await after(0, 1), ['read 1'])
  t.deepEqual(await after(9, 1), ['read 1'])
  t.deepEqual(await after(10, 1), ['read 2'])
  t.deepEqual(await after(11, 2), ['read 3'])
  t.deepEqual(await after(12, 2, 2), [])
})

slowTest('tables that vanish are reported, and are not created again', async (t) => {
  const schema = newSchema()
  const node = await nodeOf(t, poolOf(), { schema })
  await node.ask('x', 'add')
  await admin.query(`ALTER SCHEMA ${schema} RENAME TO moved`)
  const added = node.ask('x', 'add')
  await node.fails(/Troupe tables are missing/)
  await admin.query(`ALTER SCHEMA moved RENAME TO ${schema}`)
  t.is(await added, 2)
  const database = await databaseOf(t, schema)
  t.like((await database.diagnose()).at(-1), { isGood: true, found: 'format 2' })
  await admin.query(`DROP TABLE ${schema}.troupe_rows`)
  t.like((await database.diagnose()).at(-1), { isGood: false, found: 'troupe_rows is missing' })
})

quickTest('the nodes of a renamed schema use only its own tables, also if it is renamed while they run', async (t) => {
  const [live, archive] = [newSchema(), 'an "archive", $$']
  const rename = (from, to) => `ALTER SCHEMA ${pg.escapeIdentifier(from)} RENAME TO ${pg.escapeIdentifier(to)};`
  const count = async (schema, additions) => {
    const node = await nodeOf(t, poolOf(), { schema })
    for (let i = 0; i < additions; i++) await node.ask('x', 'add')
    return node.ask('x', 'get').finally(() => node.system.stop())
  }
  t.is(await count(live, 1), 1)
  await admin.query(rename(live, archive))
  t.deepEqual([await count(live, 5), await count(archive, 1), await count(live, 0)], [5, 2, 5])

  const databases = await Promise.all([1, 2, 3, 4].map(() => databaseOf(t, live)))
  const open = () => Promise.all(databases.map(async (database) => (await database.open('cart', 4, 'entities')).id))
  await open()
  const { rows } = await admin.query(`SELECT id::float8 FROM ${pg.escapeIdentifier(archive)}.troupe_spaces`)
  await admin.query(rename(live, 'swapped') + rename(archive, live) + rename('swapped', archive))
  t.deepEqual([...new Set(await open())], [rows[0].id])
})

slowTest(
  'a user who does not own a renamed schema is refused until the owner has started, and doctor says so',
  async (t) => {
    const [former, schema] = [newSchema(), newSchema()]
    await (await databaseOf(t, former)).open('other', 1, 'entities')
    await admin.query(`ALTER SCHEMA ${former} RENAME TO ${schema};
    CREATE ROLE tenant LOGIN PASSWORD 'right'; GRANT USAGE ON SCHEMA ${schema} TO tenant;
    GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${schema} TO tenant;
    REVOKE EXECUTE ON FUNCTION ${schema}.troupe_commit FROM PUBLIC`)
    await (await databaseOf(t, former)).open('other', 1, 'entities')
    const tenant = () => poolOf({ user: 'tenant', password: 'right' })
    const warnings = async (pool) =>
      (await (await databaseOf(t, schema, pool)).diagnose()).flatMap(({ isGood, found }) => (isGood ? [] : found))
    t.deepEqual(await warnings(tenant()), [
      'the user lacks EXECUTE on troupe_commit',
      'refer to a former name of the schema',
    ])
    t.deepEqual(await warnings(poolOf()), [])

    const node = await nodeOf(t, tenant(), { schema })
    await node.fails(/was renamed.*start one node as the owner/)
    await (await databaseOf(t, schema)).open('other', 1, 'entities')
    const added = node.ask('x', 'add')
    await node.fails(/permission denied for function troupe_commit.*EXECUTE/)
    await admin.query(`GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ${schema} TO tenant`)
    t.deepEqual([await added, await warnings(tenant())], [1, []])
    t.is((await admin.query(`SELECT FROM ${former}.troupe_spaces`)).rowCount, 1)
  },
)

/** Leaves what the script finds of the views of 0.1.0. */
const withoutMaterializing = (schema) => `
  DROP TABLE ${schema}.troupe_states CASCADE;
  ALTER TABLE ${schema}.troupe_types DROP is_materialized CASCADE;
  DROP FUNCTION ${schema}.troupe_materialize, ${schema}.troupe_copy_state;
  CREATE VIEW ${schema}.troupe_entities AS SELECT ''::text AS type, ''::text AS key, '{}'::jsonb AS state`

slowTest('concurrent runs of the script all succeed, and a foreign table still fails it', async (t) => {
  const [schema, taken] = [newSchema(), newSchema()]
  const run = (options) => Promise.all([1, 2, 3].map(() => admin.query(schemaSql(options))))
  await run({ schema })
  await run({ schema, outbox: true, overloads: true, views: true })
  await admin.query(withoutMaterializing(schema))
  await run({ schema, views: true })
  t.is((await admin.query(`SELECT FROM ${schema}.troupe_states`)).rowCount, 0)

  await admin.query(`CREATE SCHEMA ${taken}; CREATE TABLE ${taken}.troupe_rows ()`)
  await t.throwsAsync(admin.query(schemaSql({ schema: taken })), { message: /"troupe_rows" already exists/ })
})

slowTest('the views stay readable if a superuser updates them in place of their owner', async (t) => {
  const schema = newSchema()
  await admin.query(`CREATE ROLE "Owner" LOGIN PASSWORD 'right'; CREATE SCHEMA ${schema} AUTHORIZATION "Owner"`)
  const owner = poolOf({ user: 'Owner', password: 'right' })
  await owner.query(schemaSql({ schema, views: true }) + withoutMaterializing(schema))
  await admin.query(schemaSql({ schema, views: true }))

  t.is((await owner.query(`SELECT FROM ${schema}.troupe_entities`)).rowCount, 0)
  const owners = `SELECT DISTINCT proowner::regrole::text AS name FROM pg_proc WHERE pronamespace = '${schema}'::regnamespace`
  t.deepEqual((await admin.query(owners)).rows, [{ name: '"Owner"' }])
})

slowTest('doctor asks for no privilege on the copy of troupe_materialize', async (t) => {
  const schema = newSchema()
  await admin.query(`${schemaSql({ schema, views: true })}
    CREATE ROLE saver LOGIN PASSWORD 'right'; GRANT USAGE ON SCHEMA ${schema} TO saver;
    GRANT ALL ON ALL TABLES IN SCHEMA ${schema} TO saver; REVOKE ALL ON ${schema}.troupe_states FROM saver;
    REVOKE EXECUTE ON FUNCTION ${schema}.troupe_materialize, ${schema}.troupe_copy_state FROM PUBLIC`)
  const findings = await (await databaseOf(t, schema, poolOf({ user: 'saver', password: 'right' }))).diagnose()
  t.is(findings.find(({ name }) => name === 'privileges').found, 'sufficient')
})

slowTest('troupe_materialize names a wrong argument, and a renamed schema', async (t) => {
  const schema = newSchema()
  await admin.query(schemaSql({ schema, views: true }))
  const materialize = (values) => admin.query(`SELECT ${schema}.troupe_materialize(${values})`)
  await t.throwsAsync(materialize("'crat'"), { code: '22023', message: /'crat' is no entity type or workflow/ })
  await t.throwsAsync(materialize("'cart', NULL"), { code: '22023', message: /enabled must be true or false/ })
  await admin.query(`ALTER SCHEMA ${schema} RENAME TO ${schema}_new`)
  await t.throwsAsync(admin.query(`SELECT ${schema}_new.troupe_materialize('cart')`), { message: /was renamed/ })
})

slowTest('a full database, an exhausted pool and a lock delay a save, which is then made once', async (t) => {
  const [schema, pool] = [newSchema(), poolOf()]
  const node = await nodeOf(t, pool, { schema, timeoutMs: 500 })
  let n = await node.ask('x', 'add')
  const survives = async (pattern, repair) => {
    const added = node.ask('x', 'add')
    await node.fails(pattern)
    await repair()
    t.is(await added, ++n)
    await node.ready()
  }
  // The trigger raises the error of a full disk.
  await admin.query(`CREATE FUNCTION ${schema}.no_room() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END';
    CREATE TRIGGER no_room BEFORE INSERT ON ${schema}.troupe_rows EXECUTE FUNCTION ${schema}.no_room()`)
  await survives(/free disk space/, () => admin.query(`DROP TRIGGER no_room ON ${schema}.troupe_rows`))
  const held = await Promise.all([1, 2, 3].map(() => pool.connect()))
  await survives(/none of the pool's 3 connections.*a pool of its own/, () => held.map((client) => client.release()))
  const locker = await admin.connect()
  await locker.query(`BEGIN; LOCK ${schema}.troupe_rows`)
  await survives(/no answer within 500 ms/, () => locker.query('COMMIT').then(() => locker.release()))
})

slowTest('a save is committed although the application has left transactions open on the pool', async (t) => {
  const [schema, pool] = [newSchema(), poolOf({ max: 2, idleTimeoutMillis: 0 })]
  const node = await nodeOf(t, pool, { schema })
  const stored = async () => (await admin.query(`SELECT max(revision) AS n FROM ${schema}.troupe_rows`)).rows[0].n
  await node.ask('x', 'add')
  for (const leak of ['BEGIN', 'BEGIN; SELECT 1 / 0']) {
    const before = await stored()
    const clients = await Promise.all([pool.connect(), pool.connect()])
    await Promise.allSettled(clients.map((client) => client.query(leak)))
    for (const client of clients) client.release()
    await node.ask('x', 'add')
    t.not(await stored(), before)
  }
  // `pg` learns of these transactions only after the release.
  for (const client of await Promise.all([pool.connect(), pool.connect()])) {
    client.query('BEGIN; SELECT pg_sleep(0.2); SELECT 1 / 0').catch(() => {})
    client.release()
  }
  await node.ask('x', 'add')
  t.deepEqual(node.log, [])
  const [before, clients] = [await stored(), await Promise.all([pool.connect(), pool.connect()])]
  for (const client of clients) {
    void client.query('BEGIN; SELECT pg_sleep(0.2)')
    client.release()
  }
  t.is(await node.ask('x', 'add'), 5)
  t.not(await stored(), before)
})

slowTest('a node warns once of a pool that is too small for its lease', async (t) => {
  const warningsWith = async (max) => {
    const warnings = []
    const log = (level, _, line) => void (level === 'warn' && warnings.push(line))
    const system = await createSystem({ name: 'a', log })
    store(system, { engine: postgres(poolOf({ max }), { schema: newSchema() }) })
    await entities(system, cart, { shards: 1 }).get('x').ask('add', undefined, PATIENT)
    await system.stop()
    return warnings.filter((line) => /raise "max" to at least 3/.test(line)).length
  }
  t.deepEqual([await warningsWith(1), await warningsWith(2), await warningsWith(3)], [1, 1, 0])
})

slowTest('a silent server is named as a possible cause when queries wait for the pool', async (t) => {
  const sockets = []
  const silent = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1')
  await once(silent, 'listening')
  t.teardown(() => silent.close() && sockets.map((socket) => socket.destroy()))
  const node = await nodeOf(t, poolOf({ port: silent.address().port, max: 3 }), { timeoutMs: 100 })
  await node.fails(/none of the pool's 3 connections.*check that the server responds/)
})

slowTest('a query that outlasts the stop of its node does not blame the end of the pool', async (t) => {
  const sockets = []
  const silent = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1')
  await once(silent, 'listening')
  t.teardown(() => silent.close())
  const pool = new pg.Pool({ host: '127.0.0.1', port: silent.address().port })
  const system = await createSystem({ name: 'a', log: false })
  const leaving = postgres(pool).connect(system).leave(system.uid)
  await once(silent, 'connection')
  await system.stop()
  const ended = pool.end()
  for (const socket of sockets) socket.destroy()
  await t.throwsAsync(leaving, { message: /check that the server is running/ })
  await ended
})

slowTest('a pool that the application has ended is named as the cause', async (t) => {
  const pool = new pg.Pool({ connectionString: server.url })
  const node = await nodeOf(t, pool, { schema: newSchema() })
  await node.ask('x', 'add')
  await pool.end()
  const pattern = /the pool was ended; call pool.end\(\) only after the system has stopped/
  await t.throwsAsync(node.ask('x', 'add', undefined, { timeoutMs: 500 }), { message: pattern })
  await node.fails(pattern)
})

slowTest(
  'a server that accepts connections and never answers fails at the deadline, and holds up no stop',
  async (t) => {
    const sockets = []
    const silent = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1')
    await once(silent, 'listening')
    t.teardown(() => silent.close() && sockets.map((socket) => socket.destroy()))
    const node = await nodeOf(t, poolOf({ port: silent.address().port }), { timeoutMs: 100 })
    await node.fails(/no connection within 100 ms|none of the pool's/)
    await node.system.stop()
    t.regex(node.log[0], /no connection within 100 ms/)
  },
)

slowTest(
  'acknowledged saves survive a crash of the server without synchronous_commit, and a standby is refused',
  async (t) => {
    const schema = newSchema()
    const node = await nodeOf(t, poolOf({ options: '-c synchronous_commit=off' }), { schema })
    for (let n = 1; n <= 20; n++) await node.ask('x', 'add')
    await server.crash()
    await node.fails(/check that the server is running/)
    await server.resume('standby')
    const answers = [node.ask('x', 'get'), node.ask('x', 'add')]
    await node.fails(/connect the pool to the primary/)
    await admin.query('SELECT pg_promote()')
    t.deepEqual(await Promise.all(answers), [20, 21])
    t.is(node.log.filter((line) => line.includes('check that the server is running')).length, 1)
  },
)
