// [slow]
import { protocol } from '@troupe/core'
import test from 'ava'
import { checkGroupBackup, query, replicaGroup, replicated } from '../../replication/index.ts'
import { GroupCluster } from '../../testing/group-cluster.ts'

const withClient = ({ name }) => ({ holdsCopies: name !== 'w' })

function backUp(cluster, node, group = 'list', afterChunk = () => {}) {
  return cluster.operate(node, async (groups) => {
    const chunks = []
    for await (const chunk of groups.backup(group)) afterChunk(chunks.push(chunk))
    return chunks
  })
}

function restore(cluster, node, chunks, options) {
  return cluster.operate(node, (groups) => groups.restore('list', () => chunks, options))
}

async function backupWith(...items) {
  const cluster = await GroupCluster.started('abc')
  for (const item of items) await cluster.write('a', item)
  return backUp(cluster, 'a')
}

function raftFilesOf(cluster, node) {
  return [...cluster.world.files(node).keys()].filter((file) => /\.(log|snapshot)\./.test(file))
}

test('a state larger than a message is backed up amid writes, and restored, by a node without a replica (O7)', async (t) => {
  const old = await GroupCluster.started('abcw', { optionsOf: withClient })
  for (let i = 0; i < 18; i++) await old.write('w', new Uint8Array(1_000_000).fill(i))
  const writes = []
  const chunks = await backUp(old, 'w', 'list', () => writes.push(old.ref('w').ask('write', 'later')))
  await old.during(Promise.all(writes))

  const next = await GroupCluster.started('defw', { hasDisks: true, optionsOf: withClient })
  const summary = await restore(next, 'w', [Buffer.concat(chunks)])
  next.world.crash((await next.holders('w'))[0])

  t.is(await next.write('w', 'x'), 19)
  t.true(summary.bytes > 18_000_000)
  t.deepEqual(summary, await checkGroupBackup(chunks))
})

test('a backup from a replica that lags has every acknowledged write (O7)', async (t) => {
  const cluster = await GroupCluster.started('abc')
  const [primary, lagging] = await cluster.holders('a')
  cluster.world.shapeLink(primary, lagging, { delayMs: 80 })
  await cluster.write(primary, 'x')
  const chunks = await backUp(cluster, lagging)
  await cluster.write(primary, 'y')
  await restore(cluster, primary, chunks, { force: true })

  t.deepEqual(await cluster.read(lagging), ['x'])
})

test('a replicated actor is backed up, deleted and restored in one process', async (t) => {
  const cluster = new GroupCluster('a', { groups: [] })
  await cluster.boot('a')
  const counter = replicated(protocol('counter'), (ctx) => {
    const state = ctx.state({ count: 0 })
    return { add: () => ++state.count, count: query(() => state.count) }
  })
  const ref = replicaGroup(cluster.system('a'), counter, { copies: 1 })
  await cluster.during(ref.ask('add'))
  const chunks = await backUp(cluster, 'a', 'counter')
  await cluster.operate('a', (groups) => groups.delete('counter'))
  t.is(await cluster.during(ref.ask('count')), 0)
  await cluster.operate('a', (groups) => groups.restore('counter', () => chunks))

  t.is(await cluster.during(ref.ask('add')), 2)
})

test('a backup of an older version is migrated, and one of a newer version is refused (O7)', async (t) => {
  const started = async (version) => {
    const cluster = await GroupCluster.started('abc', { groups: [] })
    const wallet = replicated(protocol('list'), (ctx) => {
      const migrate = ({ amount }) => ({ amount: 100 * amount })
      const state = ctx.state({ amount: 0 }, version === 1 ? undefined : { version, migrate })
      return { add: () => ++state.amount }
    })
    const [ref] = [...'abc'].map((name) => replicaGroup(cluster.system(name), wallet))
    const add = async () => {
      await cluster.world.advance(3_000)
      return cluster.during(ref.ask('add'))
    }
    await add()
    return { cluster, add, chunks: await backUp(cluster, 'a') }
  }
  const [old, next] = [await started(1), await started(2)]

  await restore(next.cluster, 'a', old.chunks, { force: true })
  t.is(await next.add(), 101)
  await t.throwsAsync(restore(old.cluster, 'a', next.chunks, { force: true }), { message: /cannot load this state/ })
  t.is(await old.add(), 2)
})

test('a restore changes nothing if the backup is corrupt or foreign, or if the group has writes (O7)', async (t) => {
  const bytes = Buffer.concat(await backupWith('saved'))
  const cluster = await GroupCluster.started('abc', { hasDisks: true, groups: ['list', 'other'] })
  const refuses = (chunks, reason, options) =>
    t.throwsAsync(restore(cluster, 'a', chunks, options), { code: 'BACKUP_FAILED' }).then((e) => t.is(e.reason, reason))
  await cluster.write('a', 'x')
  const flipped = Buffer.from(bytes).fill(7, bytes.length - 40, bytes.length - 39)

  for (const chunks of [[], [bytes.subarray(0, -1)], [flipped], [bytes, bytes], ['text']])
    await refuses(chunks, 'corrupt', { force: true })
  await refuses(await backUp(cluster, 'a', 'other'), 'mismatch', { force: true })
  await refuses([bytes], 'has-data')
  t.deepEqual(await cluster.read('b'), ['x'])
})

test('a restore changes nothing if the code cannot load the state, and leaves no files (O7)', async (t) => {
  const chunks = await backupWith('saved')
  const cluster = new GroupCluster('a', { groups: [] })
  await cluster.boot('a')
  const { system, disk } = cluster.world.nodes.get('a')
  const machine = () => ({ apply: () => 1, snapshot: () => '{}', restore: (saved) => void JSON.parse(saved) })
  const ref = replicaGroup(system, 'list', machine, { copies: 1, disk })
  await cluster.during(ref.ask('write'))
  const files = raftFilesOf(cluster, 'a')

  await t.throwsAsync(restore(cluster, 'a', chunks, { force: true }), { message: /cannot load this state/ })
  t.deepEqual(raftFilesOf(cluster, 'a'), files)
  t.is(await cluster.during(ref.ask('write')), 1)
})

test('a restore without force erases no write that races with it (O7) [release]', async (t) => {
  const chunks = await backupWith('saved')
  const outcomes = new Set()
  for (let afterMs = 0; afterMs < 150; afterMs += 4) {
    const cluster = await GroupCluster.started('abc', { seed: afterMs, hasDisks: true })
    const write = cluster.world.sleep(afterMs).then(() => cluster.ref('b').ask('write', 'x'))
    const writing = Promise.allSettled([write])
    const [restored] = await Promise.allSettled([restore(cluster, 'a', chunks, { timeoutMs: 10_000 })])
    await cluster.world.advance(6_000)
    const [written] = await writing
    const items = await cluster.read('c')

    outcomes.add(restored.status)
    t.is(items.includes('saved'), restored.status === 'fulfilled', `${afterMs} ms: ${items}, ${restored.reason}`)
    t.true(written.status === 'rejected' || items.includes('x'), `${afterMs} ms: ${items}`)
  }
  t.true(outcomes.has('fulfilled') && outcomes.has('rejected'))
})

test('a restore that a crash interrupts leaves the old or the new state, and can be repeated (O7) [release]', async (t) => {
  const chunks = await backupWith('saved')
  for (let afterMs = 1; afterMs < 400; afterMs += afterMs < 30 ? 1 : 25) {
    const cluster = await GroupCluster.started('abcw', { seed: afterMs, hasDisks: true, optionsOf: withClient })
    await cluster.write('w', 'old')
    const victim = 'abc'[afterMs % 3]
    cluster.world.at(cluster.world.nowMs + afterMs, () => cluster.world.crash(victim))
    const [{ status }] = await Promise.allSettled([restore(cluster, 'w', chunks, { force: true, timeoutMs: 8_000 })])
    await cluster.world.advance(500)
    await cluster.boot(victim)
    await cluster.world.advance(20_000)

    t.regex(`${await cluster.read('w')}`, status === 'fulfilled' ? /^saved$/ : /^(old|saved)$/, `${afterMs} ms`)
    await restore(cluster, 'w', chunks, { force: true })
    t.deepEqual(await cluster.read(victim), ['saved'])
    t.is(
      new Set(raftFilesOf(cluster, victim).map((file) => file.split('.')[1])).size,
      1,
      `${afterMs} ms: ${raftFilesOf(cluster, victim)}`,
    )
  }
})

test('a backup fails without an end marker when its source is lost', async (t) => {
  const cluster = await GroupCluster.started('abcw', { optionsOf: withClient })
  await cluster.write('w', new Uint8Array(2_000_000))
  const crashAll = (count) => count === 2 && [...'abc'].map((name) => cluster.world.crash(name))

  await t.throwsAsync(backUp(cluster, 'w', 'list', crashAll), { code: 'BACKUP_FAILED', message: /incomplete/ })
  await t.throwsAsync(backUp(cluster, 'w'), { code: 'BACKUP_FAILED', message: /cannot be backed up.*no primary/ })
})

test('a deletion erases the files of all nodes, also of one that returns after a restart of the others (O8)', async (t) => {
  for (const position of [0, 1]) {
    const cluster = await GroupCluster.started('abc', { hasDisks: true })
    await cluster.write('a', 'x')
    const offline = (await cluster.holders('a'))[position]
    const others = [...'abc'.replace(offline, '')]
    const oldFiles = [...'abc'].flatMap((name) => raftFilesOf(cluster, name))
    cluster.world.crash(offline)
    await cluster.world.advance(10_000)

    t.deepEqual(await cluster.operate(others[0], (groups) => groups.delete('list')), { missed: [offline] })
    for (const name of others) cluster.world.crash(name)
    await cluster.boot(...'abc')
    await cluster.world.advance(15_000)

    t.deepEqual(await cluster.read(offline), [])
    t.false([...'abc'].flatMap((name) => raftFilesOf(cluster, name)).some((file) => oldFiles.includes(file)))
  }
})

test('a node that is cut off from the quorum deletes nothing (O8)', async (t) => {
  const cluster = await GroupCluster.started('abc', { hasDisks: true, hasMembership: false })
  await cluster.write('a', 'x')
  cluster.partition('a')
  await cluster.world.advance(10_000)
  const deleting = cluster.operate('a', (groups) => groups.delete('list'))

  await t.throwsAsync(deleting, { code: 'GROUP_UNAVAILABLE', message: /is unchanged/ })
  cluster.world.network.heal()
  await cluster.world.advance(20_000)
  t.deepEqual(await cluster.read('b'), ['x'])
})

test('a call whose signal is aborted deletes and restores nothing, and a backup stops waiting', async (t) => {
  const chunks = await backupWith('old')
  const cluster = await GroupCluster.started('abc')
  await cluster.write('a', 'x')
  const signal = AbortSignal.abort(new Error('cancelled'))
  const cancelled = { message: 'cancelled' }

  await t.throwsAsync(restore(cluster, 'a', chunks, { force: true, signal }), cancelled)
  await t.throwsAsync(
    cluster.operate('a', (groups) => groups.delete('list', { signal })),
    cancelled,
  )
  await cluster.world.advance(3_000)
  t.deepEqual(await cluster.read('a'), ['x'])
  await t.throwsAsync(
    cluster.operate('a', (groups) => groups.backup('list', { signal }).next()),
    cancelled,
  )
})
