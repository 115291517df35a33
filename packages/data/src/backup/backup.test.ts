// [slow] [release]
import { protocol } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { Asynchronous, PrimaryBackup, Synchronous } from '@troupe/strategies/replication'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import {
  ByColumn,
  ByRange,
  ColumnGroups,
  checkBackup,
  counters,
  entities,
  entity,
  exportBackup,
  job,
  keyspace,
  MultiWriter,
  readFolders,
  store,
  Voting,
} from '../index.ts'
import { BackupAgent } from '../local/backup-agent.ts'
import { pagesOf } from '../local/backup-pages.ts'
import { localData } from '../local/local-data.ts'
import { StoreCluster } from '../testing/store-cluster.ts'
import { BackupReader, writeBackup } from './format.ts'

const ASK = { timeoutMs: 60_000 }

/** Nodes on virtual time. `program` returns the keyspaces and entities of a node. */
async function cluster(size, program, seed = 1) {
  const world = new World({ seed, turnLimitMs: 60_000 })
  const nodes = {}
  const folders = {}
  const start = async (node) => {
    if (node.name in folders) return void Object.assign(folders, { [node.name]: node.disk })
    const membership = { minMembers: size, foundAfterMs: 100 }
    const system = await node.createSystem({ seeds: node.others, membership, log: false })
    nodes[node.name] = { system, disk: node.disk, data: store(system, { disk: node.disk }), ...program(system) }
  }
  for (const name of 'abcde'.slice(0, size)) world.add(name, start)
  await world.start()
  await world.advance(3_000)
  const during = (work) => world.during(Promise.resolve(work), 300_000)
  const backup = (node = 'a', options = {}) => during(all(nodes[node].data.backup(options)))
  const restore = (chunks, node = 'a') => during(nodes[node].data.restore(() => chunks))
  /** Kills all nodes. @returns the folders of some */
  const kill = async (names) => {
    for (const name of Object.keys(nodes)) world.crash(name)
    for (const name of names) folders[name] = null
    for (const name of names) await during(world.boot(name))
    return folders
  }
  return { world, nodes, during, backup, restore, kill }
}

async function all(items) {
  const list = []
  for await (const item of items) list.push(item)
  return list
}

const exported = async (chunks) => (await all(exportBackup(chunks))).map((line) => JSON.parse(line))
const sorted = (lines) => lines.toSorted((a, b) => (a.key < b.key ? -1 : 1))
const sleep = (system, ms) => new Promise((resolve) => system.after(ms, resolve))
const withRows = (options) => (system) => ({ rows: keyspace(system, 'rows', { shards: 2, ...options }) })
const putAll = (rows, count, value = (i) => i) =>
  Promise.all(Array.from({ length: count }, (_, i) => rows.put(`k${i}`, value(i), ASK)))

let sampled = null
/** A backup of 3,000 rows, in several chunks. */
const sample = () =>
  (sampled ??= cluster(1, withRows()).then(async ({ nodes, during, backup }) => {
    await during(putAll(nodes.a.rows, 3_000, (i) => `${i}`.padEnd(500)))
    return backup()
  }))

const Account = protocol('account')
const account = entity(Account, (ctx) => {
  const log = ctx.events({ cents: 100, rung: 0 }, (state, { cents = 0, rung = 0 }) => {
    state.cents += cents
    state.rung += rung
  })
  return {
    transfer: (to) => {
      log.add({ cents: -1 })
      ctx.tell(ctx.entity(Account, to), 'deposit', 1)
      return log.state.cents
    },
    deposit: (cents) => log.add({ cents }),
    events: async () => (await log.read()).map(({ event }) => event),
    wake: (afterMs) => void ctx.alarm('ring', { afterMs }, ctx.entity(Account, 'witness')),
    ring: (witness) => void ctx.tell(witness, 'rang'),
    rang: () => log.add({ rung: 1 }),
    get: () => ({ ...log.state, fence: ctx.fence }),
  }
})
const KEYS = Array.from({ length: 8 }, (_, i) => `${i}`)
const bank = (shards) => (system) => ({ accounts: entities(system, account, { shards }) })

async function centsIn({ world, nodes, during }) {
  await world.advance(5_000)
  const states = await during(Promise.all(KEYS.map((key) => nodes.a.accounts.get(key).ask('get', undefined, ASK))))
  return states.reduce((sum, { cents }) => sum + cents, 0)
}

/** Runs `step` again and again in several loops. @returns stops them, and rejects if a step has failed */
function load(loops, step) {
  let isOver = false
  const running = Array.from({ length: loops }, async (_, loop) => {
    for (let i = 0; !isOver; i++) await step(loop, i)
  })
  return () => {
    isOver = true
    return Promise.all(running)
  }
}

const STRATEGIES = {
  consensus: {},
  byRange: { partition: new ByRange() },
  primaryBackup: { replicate: new PrimaryBackup() },
  synchronous: { replicate: new Synchronous() },
  asynchronous: { replicate: new Asynchronous() },
  voting: { replicate: new Voting({ validate: () => true }) },
  byColumn: { partition: new ByColumn({ column: 'city' }) },
  columnGroups: { partition: new ColumnGroups({ groups: { place: ['city'] } }) },
}

const testOf = (strategy) => (strategy === 'consensus' ? test : slowTest)

for (const [name, options] of Object.entries(STRATEGIES))
  testOf(name)(`a restore into other shards keeps values, revisions and times to live: ${name}`, async (t) => {
    const old = await cluster(3, withRows(options))
    await old.during(putAll(old.nodes.a.rows, 10, (i) => ({ city: `c${i % 3}` })))
    await old.during(old.nodes.a.rows.put('brief', { city: 'c0' }, { ttlMs: 20_000 }))
    await old.world.advance(1_000)
    const before = await old.during(all(old.nodes.a.rows.list()))
    const chunks = await old.backup('b')
    const lines = (await exported(chunks)).map(({ key, value, revision }) => ({ key, value, revision }))
    t.deepEqual(
      sorted(lines).map(({ key, value }) => [key, value]),
      before.map(({ key, value }) => [key, value]),
    )

    const { world, nodes, during, restore } = await cluster(2, withRows({ ...options, shards: 3 }), 2)
    await restore(chunks)
    await world.advance(1_000)
    t.deepEqual(await during(all(nodes.b.rows.list())), before)
    t.true((await during(nodes.b.rows.put('k1', { city: 'c2' }))) > Math.max(...lines.map(({ revision }) => revision)))
    await world.advance(20_000)
    t.is(await during(nodes.b.rows.get('brief')), undefined)
  })

slowTest('restored counters of multiWriter are on each replica, and count once', async (t) => {
  const options = { replicate: new MultiWriter({ merge: counters() }) }
  const old = await cluster(2, withRows(options))
  await old.during(old.nodes.b.rows.put('n', 5))
  await old.world.advance(500)
  const { world, nodes, during, restore } = await cluster(3, withRows(options), 2)
  await restore(await old.backup())
  await during(Promise.all([nodes.a, nodes.c].map(({ rows }) => rows.update('n', (n) => n + 1))))
  await world.advance(1_000)
  for (const { rows } of Object.values(nodes)) t.is((await during(rows.get('n'))).value, 7)
})

slowTest(
  'a backup under load has each write that was acknowledged before one that it has, also while shards split',
  async (t) => {
    const program = (system) => ({
      first: keyspace(system, 'first', { shards: 2, maxShardBytes: 4_000 }),
      second: keyspace(system, 'second', { shards: 2 }),
    })
    const { world, nodes, during, backup } = await cluster(3, program)
    let longestMs = 0
    const stop = load(3, async (loop, i) => {
      const node = nodes['abc'[loop]]
      const sinceMs = node.system.clock.now()
      await node[i % 2 ? 'second' : 'first'].put(`${loop}/${i}`, 'x'.repeat(100))
      longestMs = Math.max(longestMs, node.system.clock.now() - sinceMs)
      await sleep(node.system, 15)
    })
    for (let i = 0; i < 14; i++) {
      await world.advance(330)
      const lines = await exported(await backup('abc'[i % 3]))
      for (const loop of '012') {
        const numbers = lines.filter(({ key }) => key[0] === loop).map(({ key }) => Number(key.slice(2)))
        t.deepEqual(
          numbers.sort((a, b) => a - b),
          numbers.map((_, i) => i),
        )
      }
    }
    await during(stop())
    t.true(nodes.a.system.extension(localData).keyspaces.get('first').map().shards.length > 2)
    t.true(longestMs < 500, `${longestMs} ms`)
  },
)

slowTest('money under way is neither lost nor doubled by a restore into other shards', async (t) => {
  const old = await cluster(3, bank(3))
  const stop = load(8, (loop, i) => old.nodes.b.accounts.get(`${loop}`).ask('transfer', `${(loop + i + 1) % 8}`))
  const backups = []
  for (let i = 0; i < 3; i++) {
    await old.world.advance(70)
    backups.push(await old.backup())
  }
  await old.during(stop())
  for (const [i, chunks] of backups.entries()) {
    const next = await cluster(1, bank([1, 2, 5][i]), 2 + i)
    await next.restore(chunks)
    t.is(await centsIn(next), 800)
    await next.during(Promise.all(KEYS.map((key) => next.nodes.a.accounts.get(key).ask('transfer', '0'))))
    t.is(await centsIn(next), 800)
  }
})

slowTest('a restore doubles no message that was in transit during the backup', async (t) => {
  const old = await cluster(3, bank(3))
  const stop = load(8, (loop, i) => old.nodes.b.accounts.get(`${loop}`).ask('transfer', `${(loop + i + 1) % 8}`))
  await old.world.advance(70)
  const chunks = await old.backup()
  await old.during(stop())
  const next = await cluster(1, bank(2), 2)
  await next.restore(chunks)
  t.is(await centsIn(next), 800)
})

slowTest('a restore keeps events, alarms and request ids, and fences grow', async (t) => {
  const old = await cluster(1, bank(1))
  const ask = ({ nodes, during }, key, ...request) => during(nodes.a.accounts.get(key).ask(...request))
  await ask(old, 'ada', 'wake', 10_000)
  t.is(await ask(old, 'ada', 'transfer', 'bob', { id: 'once' }), 99)
  const chunks = await old.backup()
  old.world.crash('a')
  await old.during(old.world.boot('a'))
  const { fence } = await ask(old, 'ada', 'get')

  const next = await cluster(3, bank(4), 2)
  t.is((await ask(next, 'ada', 'get')).cents, 100)
  await next.restore(chunks, 'c')
  await next.world.advance(15_000)
  const states = await exported(await next.backup())
  t.like(
    states.find(({ key }) => key === 'witness'),
    { entity: 'account', state: { rung: 1 } },
  )
  t.is(await ask(next, 'ada', 'transfer', 'bob', { id: 'once' }), 99)
  t.deepEqual(await ask(next, 'ada', 'events'), [{ cents: -1 }])
  t.true((await ask(next, 'ada', 'get')).fence > fence)
})

const rooms = (shards) => (system) => {
  const room = entity(protocol('room'), (ctx) => {
    const lines = ctx.rows('lines')
    return {
      say: (texts) => texts.map(lines.append).at(-1),
      read: () => lines.list(),
      prompt: () => ctx.job('answer', 'by job') ?? ctx.alarm('say', { afterMs: 20_000, id: 'one' }, ['by alarm']),
      answer: job((text) => sleep(system, 10_000).then(() => () => lines.append(text))),
      forget: ctx.forget,
    }
  })
  return { rooms: entities(system, room, { shards }) }
}

slowTest('a restore and an export have the rows of entities, without those that forget has deleted', async (t) => {
  const ask = ({ nodes, during }, key, ...request) => during(nodes.a.rooms.get(key).ask(...request))
  const old = await cluster(1, rooms(1))
  await ask(old, 'tea', 'say', Array(12_000).fill('deleted'))
  const before = new BackupReader(await old.backup())
  await ask(old, 'tea', 'forget')
  await ask(old, 'tea', 'say', ['hello'])
  const after = new BackupReader(await old.backup())
  await before.head()
  // A backup of 0.3.0, or one from folders, also has the rows that wait for their sweep.
  async function* pages() {
    const saved = new Map()
    for (const reader of [before, after])
      for await (const { rows } of reader.pages()) for (const row of rows) saved.set(row.key, row)
    yield* pagesOf('room', saved)
  }
  const chunks = await all(writeBackup(await after.head(), pages()))
  t.true(chunks.reduce((sum, { length }) => sum + length, 0) > 50_000, 'deleted rows are still stored')
  const lines = (await exported(chunks)).map(({ revision, ...line }) => line)
  t.deepEqual(lines, [{ entity: 'room', key: 'tea', collection: 'lines', row: 1, value: 'hello' }])

  const next = await cluster(1, rooms(3), 2)
  await next.restore(chunks)
  t.is(await ask(next, 'tea', 'say', ['again']), 2)
  t.deepEqual(await ask(next, 'tea', 'read'), [
    { key: 1, value: 'hello' },
    { key: 2, value: 'again' },
  ])
})

slowTest('a restore starts the jobs that were running, and keeps alarms with ids', async (t) => {
  const old = await cluster(1, rooms(1))
  await old.during(old.nodes.a.rooms.get('tea').ask('prompt'))
  const next = await cluster(1, rooms(3), 2)
  await next.restore(await old.backup())
  await next.world.advance(30_000)
  t.deepEqual(
    (await exported(await next.backup())).map(({ value }) => value),
    ['by job', 'by alarm'],
  )
})

slowTest('a restore keeps the indexes of entities, and an export omits them', async (t) => {
  const setUp = (ctx) => {
    const state = ctx.state({ n: 0 })
    return { add: () => ++state.n }
  }
  const program = (shards) => (system) => ({
    all: entities(system, entity(protocol('cell'), setUp, { index: { n: ({ n }) => n } }), { shards }),
  })
  const [old, next] = [await cluster(1, program(1)), await cluster(1, program(3), 2)]
  for (const key of 'abcb') await old.during(old.nodes.a.all.get(key).ask('add'))
  const chunks = await old.backup()
  await next.restore(chunks)
  t.deepEqual(
    (await next.during(all(next.nodes.a.all.list({ where: { n: 1 } })))).map(({ key }) => key),
    ['a', 'c'],
  )
  t.is((await exported(chunks)).length, 3)
})

slowTest('each cut and each changed byte of a backup is noticed', async (t) => {
  const { nodes, during, backup } = await cluster(1, withRows())
  await during(putAll(nodes.a.rows, 4))
  const chunks = await backup()
  const bytes = Uint8Array.from(chunks.flatMap((chunk) => [...chunk]))
  t.like(await checkBackup([...bytes].map((byte) => Uint8Array.of(byte))), { keyspaces: [{ name: 'rows', rows: 4 }] })
  const code = /BACKUP_FAILED|NEWER_FORMAT/
  for (let at = 0; at < bytes.length; at++) {
    await t.throwsAsync(checkBackup([bytes.subarray(0, at)]), { code: 'BACKUP_FAILED' })
    t.regex((await t.throwsAsync(checkBackup([bytes.with(at, bytes[at] ^ (1 << (at % 8)))]))).code, code)
  }
  await t.throwsAsync(checkBackup(chunks.toSpliced(2, 1)), { message: /corrupt from byte/ })
  await t.throwsAsync(checkBackup([bytes, bytes]), { message: /corrupt from byte/ })
  await t.throwsAsync(checkBackup([bytes.with(19, 3)]), { code: 'NEWER_FORMAT' })
})

slowTest('a restore changes nothing if the backup is cut, does not fit, or the cluster has data', async (t) => {
  const chunks = await sample()
  const { nodes, during, restore } = await cluster(1, withRows())
  await t.throwsAsync(restore(chunks.slice(0, -1)), { message: /incomplete/ })
  await t.throwsAsync(nodes.a.data.restore(chunks), { code: 'INVALID_OPTION' })
  await during(nodes.a.rows.put('own', 1))
  t.like(await t.throwsAsync(restore(chunks)), { reason: 'has-data' })
  t.deepEqual(await during(all(nodes.a.rows.list())), [{ key: 'own', value: 1, revision: 1 }])

  t.like(await (await cluster(1, bank(1))).restore(chunks), { keyspaces: [{ name: 'rows', rows: 3_000 }] })
  const other = await cluster(1, withRows({ partition: new ByColumn({ column: 'city' }) }))
  await t.throwsAsync(other.restore(chunks), { message: /partition "hash" in the backup/ })
})

slowTest('a write that races with a restore is kept, and the other shards serve again', async (t) => {
  const { nodes, during, restore } = await cluster(3, withRows({ shards: 4 }))
  const chunks = await sample()
  const restoring = restore(chunks).catch((error) => error)
  const written = nodes.a.rows.put('own', 1, ASK)
  t.like(await restoring, { reason: 'has-data' })
  await during(written)
  t.deepEqual(
    (await during(all(nodes.b.rows.list()))).map(({ key }) => key),
    ['own'],
  )
})

slowTest(
  'a restore that is interrupted at any step serves no partial data, and a second one completes it [release]',
  async (t) => {
    const chunks = await sample()
    const seen = new Set()
    for (let afterMs = 1; !seen.has('whole'); afterMs *= 1.6) {
      const { world, nodes, during, restore } = await cluster(3, withRows())
      void nodes.a.data.restore(() => chunks).catch(() => {})
      await world.advance(afterMs)
      world.crash('a')
      await during(world.boot('a'))
      await world.advance(3_000)
      const count = () => during(all(nodes.b.rows.list({ timeoutMs: 1_000 }))).then(({ length }) => length)
      const state = { 0: 'empty', 3000: 'whole', none: 'locked' }[await count().catch(() => 'none')]
      t.not(state, undefined)
      seen.add(state)
      if (state !== 'whole') await restore(chunks, 'b')
      t.is(await count(), 3_000)
    }
    t.true(seen.has('locked'))
  },
)

slowTest(
  'a backup that changes between its check and its import leaves the shards locked, and the status says so',
  async (t) => {
    const chunks = await sample()
    const { world, nodes, during, restore } = await cluster(1, withRows())
    const reads = [chunks, chunks.slice(0, -2)]
    const problem = async () => {
      await world.advance(2_000)
      const [part] = nodes.a.system.extension(statusParts)
      return (await during(part.read())).problem
    }
    await t.throwsAsync(during(nodes.a.data.restore(() => reads.shift())), { message: /is incomplete.*run it again/ })
    await t.throwsAsync(during(nodes.a.rows.get('k0')))
    await t.throwsAsync(during(nodes.a.rows.put('k0', 1)))
    t.regex(await problem(), /run `troupe restore` again/)
    await restore(chunks)
    t.is(await problem(), null)
    t.is((await during(all(nodes.a.rows.list()))).length, 3_000)
  },
)

slowTest('a watcher gets the restored rows, and the jump of the revisions splits no shard', async (t) => {
  const { world, nodes, restore } = await cluster(1, withRows())
  const keys = new Set()
  nodes.a.rows.watch('', ({ key }) => keys.add(key))
  await world.advance(1_000)
  await restore(await sample())
  await world.advance(10_000)
  t.is(keys.size, 3_000)
  t.is(nodes.a.system.extension(localData).keyspaces.get('rows').map().shards.length, 2)
})

slowTest('a backup succeeds after the loss of a node, and fails clearly without a majority', async (t) => {
  const { world, nodes, during, backup } = await cluster(3, withRows())
  await during(putAll(nodes.a.rows, 10))
  world.crash('a')
  t.is((await exported(await backup('b'))).length, 10)
  world.crash('c')
  await t.throwsAsync(backup('b', { timeoutMs: 3_000 }), { message: /^no backup was made: .*troupe status/ })
})

slowTest('a backup that loses the node of a shard ends without its end mark', async (t) => {
  const { world, nodes, during } = await cluster(3, (system) => withRows({ holdsCopies: system.name !== 'c' })(system))
  await during(putAll(nodes.a.rows, 10))
  const chunks = nodes.c.data.backup({ timeoutMs: 3_000 })
  await during(chunks.next())
  world.crash('a')
  world.crash('b')
  await t.throwsAsync(during(all(chunks)), { message: /backup is incomplete: shard \d+ of "rows"/ })
})

test('writes continue when the node that has paused them dies, and an urgent write does not wait', async (t) => {
  const { nodes, during } = await cluster(1, (system) => ({ ...withRows()(system), ...bank(1)(system) }))
  const { system, rows, accounts } = nodes.a
  const [agent] = system.findAll(BackupAgent)
  const tookMs = async (write) => {
    await during(agent.ask('pause', 'a node that never resumes'))
    const sinceMs = system.clock.now()
    return during(write().then(() => system.clock.now() - sinceMs))
  }
  for (const write of [() => rows.put('k', 1), () => accounts.get('ada').ask('deposit', 1)]) {
    const ms = await tookMs(write)
    t.true(ms > 200 && ms < 500, `${ms} ms`)
  }
  t.true((await tookMs(() => rows.put('k', 1, { timeoutMs: 100 }))) < 100)
})

const OLD = { keyspaces: { old: {} } }
const BOTH = { keyspaces: { old: {}, rows: {} } }

async function namesInBackup(cluster, node, options = {}) {
  const { keyspaces } = await cluster.during(checkBackup(cluster.store(node).backup({ timeoutMs: 3_000, ...options })))
  return keyspaces.map(({ name }) => name)
}

slowTest(
  'a backup has no row of an omitted keyspace that is served, and a restore leaves that keyspace alone',
  async (t) => {
    const cluster = await StoreCluster.start('abc', BOTH)
    await cluster.during(cluster.on('a').put('token', 'a private value'))
    await cluster.during(cluster.on('a', 'old').put('kept', 1))
    const chunks = []
    const read = async () => {
      for await (const chunk of cluster.store('b').backup({ omit: ['rows'] })) chunks.push(chunk)
    }
    await cluster.during(read())
    t.false(Buffer.concat(chunks).includes('a private value'))

    const fresh = await StoreCluster.start('a', BOTH)
    await fresh.during(fresh.on('a').put('token', 'a new value'))
    await fresh.during(fresh.store('a').restore(() => chunks))
    const rows = await fresh.during(Promise.all([fresh.on('a', 'old').get('kept'), fresh.on('a').get('token')]))
    t.deepEqual(
      rows.map(({ value }) => value),
      [1, 'a new value'],
    )
  },
)

test('a reader skips the rows of omitted keyspaces that preview 3 has written', async (t) => {
  const row = [['key', { value: Uint8Array.of(1), revision: 1 }]]
  async function* pages() {
    yield* [...pagesOf('omitted', row), ...pagesOf('rows', row)]
  }
  const head = { atMs: 0, keyspaces: [{ name: 'rows', id: 'id', partition: 'hash', revision: 1 }] }
  t.deepEqual((await checkBackup(writeBackup(head, pages()))).keyspaces, [{ name: 'rows', rows: 1 }])
})

for (const hasMarker of [true, false])
  slowTest(
    `a backup fails if only a folder ${hasMarker ? 'with' : 'without'} a marker has a keyspace that needs its program, unless that is omitted`,
    async (t) => {
      const cluster = await StoreCluster.start('a', {
        keyspaces: { old: {}, rows: { replicate: new PrimaryBackup() } },
      })
      await cluster.fill('a', 3)
      await cluster.restart('a', { minMembers: 1, ...OLD })
      await cluster.start('bc', OLD)
      await cluster.settle()
      await cluster.restart('a', { keyspaces: {} })
      if (!hasMarker) await cluster.during(cluster.disk('a').remove('store-has.rows'))
      await cluster.world.advance(3_000)
      const error = await t.throwsAsync(namesInBackup(cluster, 'b'), { message: /"rows" \(files on a\).*--omit rows/ })
      t.like(error, { code: 'BACKUP_FAILED', reason: 'unjoined' })
      t.deepEqual(await namesInBackup(cluster, 'b', { omit: ['rows'] }), ['old'])
      await t.throwsAsync(namesInBackup(cluster, 'b', { omit: 'rows' }), { code: 'INVALID_OPTION' })
    },
  )

slowTest('a backup has the rows of a new keyspace whose only node is away, because the others stand in', async (t) => {
  const cluster = await StoreCluster.start('abc', OLD)
  await cluster.restart('a', BOTH)
  await cluster.fill('a', 3)
  await cluster.stop('a')
  const { keyspaces } = await cluster.during(checkBackup(cluster.store('b').backup()))
  t.deepEqual(keyspaces, [
    { name: 'old', rows: 0 },
    { name: 'rows', rows: 3 },
  ])
})

slowTest(
  'a backup fails while the only node of a new keyspace is away, whether or not the others have joined it',
  async (t) => {
    // No other node can stand in for a keyspace with this strategy.
    const program = { keyspaces: { old: {}, rows: { replicate: new PrimaryBackup() } } }
    const cluster = await StoreCluster.start('abc', OLD)
    await cluster.restart('a', program)
    await cluster.fill('a', 3)
    t.deepEqual(await namesInBackup(cluster, 'b'), ['old', 'rows'])
    await cluster.stop('a')
    await t.throwsAsync(namesInBackup(cluster, 'b'), { message: /would lack "rows"/ })
    await cluster.restart('b', program)
    await cluster.world.advance(5_000)
    await t.throwsAsync(namesInBackup(cluster, 'b'), { message: /"rows" may have data/ })
  },
)

slowTest('a backup skips a keyspace that was never initialized, but not one whose folder is refused', async (t) => {
  const cluster = await StoreCluster.start('a', BOTH)
  await cluster.fill('a', 3)
  keyspace(cluster.system('a'), 'new', { holdsCopies: false })
  await cluster.world.advance(1_000)
  t.deepEqual(await namesInBackup(cluster, 'a'), ['old', 'rows'])
  await cluster.restart('a', { minMembers: 1, keyspaces: { old: {}, rows: { partition: new ByRange() } } })
  await t.throwsAsync(namesInBackup(cluster, 'a'), { message: /"rows" may have data.*--omit rows/ })
  t.deepEqual(await namesInBackup(cluster, 'a', { omit: ['rows'] }), ['old'])
})

slowTest('a backup succeeds on a node whose disk hangs', async (t) => {
  const cluster = await StoreCluster.start('abc')
  cluster.world.setDisk('c', { isStalled: true })
  await cluster.fill('a', 3)
  await cluster.world.advance(8_000)
  t.deepEqual(await namesInBackup(cluster, 'c'), ['rows'])
})

test('an export keeps the values that JSON lacks', async (t) => {
  const { nodes, during, backup } = await cluster(1, withRows())
  const pairs = [
    [2n ** 70n, { $bigint: '1180591620717411303424' }],
    [Uint8Array.of(0, 255), { $bytes: 'AP8=' }],
    [Float64Array.of(1.5), { $Float64Array: [1.5] }],
    [new Date(0), { $date: '1970-01-01T00:00:00.000Z' }],
    [new Map([[1, new Set(['a'])]]), { $map: [[1, { $set: ['a'] }]] }],
    [undefined, { $undefined: true }],
    [Number.NaN, { $number: 'NaN' }],
    [{ $date: 'text' }, { $object: { $date: 'text' } }],
    ['\ud800\n', '\ud800\n'],
  ]
  const revision = await during(
    nodes.a.rows.put(
      'k',
      pairs.map(([value]) => value),
    ),
  )
  t.deepEqual(await exported(await backup()), [
    { keyspace: 'rows', key: 'k', revision, value: pairs.map(([, json]) => json) },
  ])
})

test('an export has the version of each state', async (t) => {
  const Cart = protocol('cart')
  const cart = entity(Cart, (ctx) => {
    const state = ctx.state({ self: null }, { version: Number(ctx.key) })
    return { save: () => void Object.assign(state, { self: ctx.entity(Cart, ctx.key) }) }
  })
  const { nodes, during, backup } = await cluster(1, (system) => ({ carts: entities(system, cart, { shards: 1 }) }))
  for (const key of '13') await during(nodes.a.carts.get(key).ask('save'))
  t.like(sorted(await exported(await backup())), [
    { stateVersion: 1 },
    { stateVersion: 3, state: { self: { $entity: { type: 'cart', key: '3' } } } },
  ])
})

slowTest('an export has each row of byColumn once while rows change their place', async (t) => {
  const { world, nodes, during, backup } = await cluster(3, withRows({ partition: new ByColumn({ column: 'city' }) }))
  await during(putAll(nodes.a.rows, 6, () => ({ city: 'start' })))
  const stop = load(6, (loop, i) => nodes.b.rows.put(`k${loop}`, { city: `c${i}` }))
  for (let i = 0; i < 6; i++) {
    await world.advance(7 * i)
    t.deepEqual((await exported(await backup())).map(({ key }) => key).sort(), ['k0', 'k1', 'k2', 'k3', 'k4', 'k5'])
  }
  await during(stop())
})

/** The contents of all files. */
async function filesOf(disk) {
  const files = {}
  for (const name of await disk.list()) {
    const file = await disk.open(name)
    files[name] = await file.read(0, file.sizeBytes)
    await file.close()
  }
  return files
}

/** Lets the replicas catch up first. */
async function stopped({ world, kill }, names) {
  await world.advance(500)
  return kill(names)
}

for (const [name, options] of Object.entries({ ...STRATEGIES, multiWriter: { replicate: new MultiWriter() } }))
  testOf(name)(`stopped folders have the rows of the cluster, and reading changes no file: ${name}`, async (t) => {
    const old = await cluster(2, withRows(options))
    await old.during(putAll(old.nodes.a.rows, 10, (i) => ({ city: `c${i % 3}` })))
    await old.world.advance(500)
    const before = await exported(await old.backup('b'))
    const folders = await stopped(old, 'b')
    const files = await old.during(filesOf(folders.b))
    const recovery = await old.during(readFolders(folders))
    t.deepEqual(sorted(await old.during(exported(recovery.backup()))), sorted(before))
    t.deepEqual(await old.during(filesOf(folders.b)), files)
  })

slowTest('one folder of three restores the exact sum, and reports that it may be behind', async (t) => {
  const old = await cluster(3, bank(2))
  await old.during(Promise.all(KEYS.map((key) => old.nodes.a.accounts.get(key).ask('transfer', '0'))))
  await t.throwsAsync(old.during(readFolders({ c: old.nodes.c.disk })), { code: 'FILE_IN_USE' })
  const { b, c } = await stopped(old, 'bc')
  await old.during(c.remove('keyspace-account.node'))
  t.like((await old.during(readFolders({ b, c }))).keyspaces[0], { shards: 2, lost: [], behind: { length: 0 } })
  const recovery = await old.during(readFolders({ c }))
  t.like(recovery.keyspaces[0], { name: 'account', lost: { length: 0 }, behind: { length: 2 } })
  const next = await cluster(2, bank(3), 2)
  await next.restore(await old.during(all(recovery.backup())))
  t.is(await centsIn(next), 800)
  t.is((await next.during(next.nodes.b.accounts.get('0').ask('get'))).cents, 107)
})

slowTest(
  'a recovery takes the most advanced replica, names the lost shards, and refuses folders of two clusters',
  async (t) => {
    const old = await cluster(5, withRows({ shards: 5 }))
    old.world.crash('a')
    await old.during(putAll(old.nodes.b.rows, 50))
    const folders = await stopped(old, 'abcd')
    const recovery = await old.during(readFolders(folders))
    t.is((await old.during(exported(recovery.backup()))).length, 50)
    t.like((await old.during(readFolders({ b: folders.b }))).keyspaces[0], { shards: 5, lost: { length: 2 } })

    const foreign = await cluster(1, withRows(), 2)
    const files = await foreign.during(filesOf((await stopped(foreign, 'a')).a))
    for (const name of await old.during(folders.a.list())) await old.during(folders.a.remove(name))
    for (const [name, bytes] of Object.entries(files)) {
      const file = await old.during(folders.a.open(name))
      await old.during(file.append(bytes).then(() => file.close()))
    }
    await t.throwsAsync(old.during(readFolders(folders)), { message: /different clusters/ })
  },
)

slowTest('folders that were stopped during a split have each acknowledged row once', async (t) => {
  for (const afterMs of [0, 900, 920, 940, 960, 980, 1_000]) {
    const old = await cluster(1, withRows({ shards: 1, maxShardBytes: 30_000 }))
    await old.during(putAll(old.nodes.a.rows, 500, () => 'x'.repeat(100)))
    const { map } = old.nodes.a.system.extension(localData).keyspaces.get('rows')
    while (map().transfers.length === 0) await old.world.advance(100)
    await old.world.advance(afterMs)
    const recovery = await old.during(readFolders(await old.kill('a')))
    const keys = (await old.during(exported(recovery.backup()))).map(({ key }) => key)
    t.deepEqual([keys.length, new Set(keys).size], [500, 500])
  }
})

slowTest('the only folder gives the writes around a corrupt part of its log, and says so', async (t) => {
  const old = await cluster(1, withRows())
  for (let i = 0; i < 40; i++) await old.during(old.nodes.a.rows.put(`k${i}`, 'x'.repeat(500)))
  const folders = await stopped(old, 'a')
  const name = 'store-log.groups.1'
  const bytes = (await old.during(filesOf(folders.a)))[name]
  bytes[bytes.length >> 1] ^= 1
  const file = await old.during(folders.a.open(name))
  await old.during(Promise.all([file.truncate(0), file.append(bytes), file.close()]))
  const recovery = await old.during(readFolders(folders))
  t.regex(recovery.warnings.join(), /groups.1 in a is corrupt from byte \d+ on/)
  t.like(recovery.keyspaces[0], { lost: { length: 0 }, behind: { length: 1 } })
  const numbers = (await old.during(exported(recovery.backup()))).map(({ key }) => Number(key.slice(1)))
  t.is(numbers.length, 39)
  t.deepEqual((await old.during(filesOf(folders.a)))[name], bytes)
})

for (const damage of ['truncated', 'missing'])
  test(`a recovery does not claim to have all writes if the log is ${damage}`, async (t) => {
    const old = await StoreCluster.start('a')
    await old.fill('a', 20)
    await old.stop('a')
    const files = new Map(old.world.files('a'))
    const name = 'store-log.groups.1'
    // Prepared space may follow the end of the log.
    const end = files.get(name).findLastIndex((byte) => byte !== 0)
    if (damage === 'missing') files.delete(name)
    else files.set(name, files.get(name).slice(0, end - 200))
    old.world.setFiles('a', files)
    await old.start('a', { minMembers: 1, keyspaces: {} })
    const { warnings, keyspaces } = await old.during(readFolders({ a: old.disk('a') }))
    t.regex(warnings.join(), /groups.1 in a .* this folder lacks its latest writes/)
    t.is(keyspaces[0].lost.length + keyspaces[0].behind.length, 1)
  })

test('a recovery finds a keyspace without its record in the log, and reports one of which only the marker is left', async (t) => {
  const old = await cluster(1, (system) => ({ ...withRows()(system), ...bank(1)(system) }))
  const { a } = await stopped(old, 'a')
  for (const name of await old.during(a.list())) if (name.startsWith('keyspace-rows.')) await old.during(a.remove(name))
  await old.during(a.open('store-has.gone').then((file) => file.close()))
  const { keyspaces, warnings } = await old.during(readFolders({ a }))
  t.deepEqual(
    keyspaces.map(({ name }) => name),
    ['account', 'rows'],
  )
  t.regex(warnings.join(), /^all rows of "gone" are lost.* a contains the marker file store-has\.gone/)
})
