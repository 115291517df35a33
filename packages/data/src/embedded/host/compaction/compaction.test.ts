// [slow]
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { AskError, createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { raftGroup } from '@troupe/strategies/consensus'
import { Asynchronous, Majority, PrimaryBackup } from '@troupe/strategies/replication'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { entities, entity, keyspace, MultiWriter, store, Voting } from '../../../index.ts'
import { groupName } from '../../../shards/shard-map.ts'
import { ASK } from '../../../testing/simulated.ts'
import { StoreCluster } from '../../../testing/store-cluster.ts'
import { nodeRecordFile } from '../../folder/node-record.ts'
import { compactor } from './compactor.ts'

const SECRET = 'ada@example.org'
const HOUR_MS = 3_600_000
const STRATEGIES = {
  consensus: new Majority(),
  multiWriter: new MultiWriter(),
  voting: new Voting({ validate: () => true }),
  primaryBackup: new PrimaryBackup(),
  asynchronous: new Asynchronous({ copies: 3 }),
}

function filesWithSecret(cluster, nodes) {
  const on = (node) => [...cluster.world.files(node)].filter(([, bytes]) => Buffer.from(bytes).includes(SECRET))
  return [...nodes].flatMap((node) => on(node).map(([name]) => `${node}/${name}`))
}

async function writeAndErase(cluster) {
  const rows = cluster.on('a')
  await cluster.during(rows.put('deleted', SECRET, ASK))
  await cluster.during(rows.put('replaced', SECRET, ASK))
  await cluster.fill('a', 20)
  await cluster.during(rows.delete('deleted', ASK))
  await cluster.during(rows.put('replaced', 'other', ASK))
}

/** Moves the wall clocks, and lets each node poll. */
async function passHours(cluster, nodes, hours) {
  for (const node of nodes) cluster.world.setClockError(node, hours * HOUR_MS)
  await cluster.world.advance(11 * 60_000)
}

// CI runs the first ones, and `npm run test:slow` all.
for (const [name, replicate] of Object.entries(STRATEGIES).slice(0, times(3, 5)))
  slowTest(`compact removes deleted and replaced values from the files of all nodes (${name})`, async (t) => {
    const program = { keyspaces: { rows: { replicate, shards: 2 }, idle: {} } }
    const cluster = await StoreCluster.start('abc', program)
    await writeAndErase(cluster)
    t.notDeepEqual(filesWithSecret(cluster, 'abc'), [])

    t.deepEqual(await cluster.during(cluster.store('b').compact()), { compacted: ['a', 'b', 'c'], missed: [] })

    t.deepEqual(filesWithSecret(cluster, 'abc'), [])
    for (const node of 'abc') cluster.world.crash(node)
    await cluster.start('abc', program)
    t.is(await cluster.count('c'), 21)
  })

slowTest('compact names an offline node, and one whose disk is full', async (t) => {
  const cluster = await StoreCluster.start('abcde', { copies: 5 })
  await writeAndErase(cluster)
  cluster.world.crash('d')
  await cluster.world.advance(30_000)
  cluster.world.setDisk('e', { capacityBytes: 0 })

  const { compacted, missed } = await cluster.during(cluster.store('a').compact())

  t.deepEqual(compacted, ['a', 'b', 'c'])
  t.deepEqual(missed.map(({ node }) => node).sort(), ['d', 'e'])
})

test('compact leaves no reply of a forgotten entity, whichever node has asked it', async (t) => {
  const cluster = await StoreCluster.start('abc')
  const user = entity(protocol('user'), (ctx) => {
    const state = ctx.state({ email: '', changes: 0 })
    return { set: (email) => Object.assign(state, { email, changes: state.changes + 1 }), erase: () => ctx.forget() }
  })
  const callers = [...'abc'].map((name) => entities(cluster.system(name), user).get('ada'))
  for (const ada of callers) await cluster.during(ada.ask('set', SECRET, { timeoutMs: HOUR_MS }))
  await cluster.during(callers[0].ask('erase', undefined, ASK))

  t.deepEqual((await cluster.during(cluster.store('a').compact())).missed, [])

  t.deepEqual(filesWithSecret(cluster, 'abc'), [])
})

test('compact waits for the sweep of a forgotten entity, however slow the disk is', async (t) => {
  const cluster = await StoreCluster.start('a')
  const user = entity(protocol('user'), (ctx) => {
    const places = ctx.rows('places')
    return {
      track: (day) => {
        for (let i = 0; i < 1_000; i++) places.put(`${day}/${i}`, SECRET)
      },
      erase: () => ctx.forget(),
    }
  })
  const ada = entities(cluster.system('a'), user).get('ada')
  for (let day = 0; day < 10; day++) await cluster.during(ada.ask('track', day, ASK))
  cluster.world.setDisk('a', { minSyncMs: 500, meanSyncMs: 510 })
  await cluster.during(ada.ask('erase', undefined, ASK))

  t.deepEqual(await cluster.during(cluster.store('a').compact()), { compacted: ['a'], missed: [] })

  t.deepEqual(filesWithSecret(cluster, 'a'), [])
})

test('compact on a node that has just restarted waits until it knows the others', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await writeAndErase(cluster)
  await cluster.restart('c')

  const { compacted, missed } = await cluster.during(cluster.store('c').compact())

  t.deepEqual([...compacted, ...missed.map(({ node }) => node)].sort(), ['a', 'b', 'c'])
  t.deepEqual(filesWithSecret(cluster, compacted), [])
})

test('compact on a member without keyspaces says that it has missed the data', async (t) => {
  const cluster = await StoreCluster.start('ab')
  await cluster.start('c', { keyspaces: {} })

  const { missed } = await cluster.during(cluster.store('c').compact())

  t.regex(missed[0].reason, /has opened no keyspace/)
})

test('a system that stops right after it has opened its first keyspace logs no error', async (t) => {
  const lines = []
  const system = await createSystem({ name: 'a', log: (level, _, line) => level === 'error' && lines.push(line) })
  keyspace(system, 'rows', { inMemory: true })

  await system.stop()

  t.deepEqual(lines, [])
})

test('compact names a dropped keyspace that needs its program', async (t) => {
  const cluster = await StoreCluster.start('a', {
    keyspaces: { rows: {}, kept: {}, old: { replicate: new PrimaryBackup() } },
  })
  await cluster.restart('a', { minMembers: 1 })

  const { missed } = await cluster.during(cluster.store('a').compact())

  t.deepEqual(missed, [{ node: 'a', reason: 'it could not compact "old", which its program does not open' }])
})

test('a node compacts by itself within two days, also if it restarts in between', async (t) => {
  const alone = { minMembers: 1 }
  const cluster = await StoreCluster.start('a')
  await writeAndErase(cluster)

  for (const hours of [11, 22, 33, 44]) {
    await cluster.restart('a', alone)
    await passHours(cluster, 'a', hours)
  }

  t.deepEqual(filesWithSecret(cluster, 'a'), [])
  t.is(await cluster.count('a'), 21)
})

const timeOut = () => Promise.reject(new AskError('member', '$compact', 'unknown', 'timeout', 'no answer'))

/** Lets three scheduled compactions of the node `a` pass. */
async function passAttempts(cluster) {
  cluster.world.setClockError('a', 22 * HOUR_MS)
  await cluster.world.advance(21 * 60_000)
}

test('a scheduled compaction of a replica that keeps timing out is a warning', async (t) => {
  const cluster = await StoreCluster.start('a')
  await writeAndErase(cluster)
  const { map } = await cluster.during(nodeRecordFile(cluster.disk('a'), 'rows').read())
  const [member] = cluster.system('a').findAll(raftGroup(groupName('rows', map, map.shards[0].number)))
  const ask = member.ask.bind(member)
  member.ask = (name, ...rest) => (name === '$compact' ? timeOut() : ask(name, ...rest))

  await passAttempts(cluster)

  t.regex(cluster.log.join('\n'), /cannot compact a replica of keyspace "rows"; still retrying/)
})

test('a scheduled compaction of a node that keeps timing out is a warning', async (t) => {
  const cluster = await StoreCluster.start('a')
  for (const compaction of cluster.system('a').extension(compactor).keyspaces) compaction.run = timeOut

  await passAttempts(cluster)

  t.regex(cluster.log.join('\n'), /cannot compact the files of this node; still retrying/)
})

test('a watch resumes after a scheduled compaction, and after compact if no row has changed twice', async (t) => {
  const cluster = await StoreCluster.start('a')
  const rows = cluster.on('a')
  const first = rows.watch('', () => {})
  await cluster.world.advance(1_000)
  const after = first.position()
  await cluster.during(rows.put('second', 0, ASK))
  await cluster.during(cluster.store('a').compact())
  await cluster.during(rows.put('third', 0, ASK))
  await cluster.during(rows.delete('third', ASK))
  await passHours(cluster, 'a', 22)

  const seen = []
  rows.watch({ after, onLost: () => seen.push('lost') }, ({ key }) => seen.push(key))
  await cluster.world.advance(1_000)

  t.deepEqual(seen, ['second', 'third', 'third'])
})

test('the log keeps a keyspace whose files were deleted until the next compaction', async (t) => {
  const both = { minMembers: 1, keyspaces: { rows: {}, old: {} } }
  const cluster = await StoreCluster.start('a', both)
  await cluster.fill('a', 3)
  await cluster.during(cluster.on('a', 'old').put('key', SECRET, ASK))
  await cluster.stop('a')
  const isOld = ([name]) => /^keyspace-old\.|^store-has\.old$/.test(name)
  const deleted = [...cluster.world.files('a')].filter(isOld)
  const deleteOld = () => cluster.world.setFiles('a', new Map([...cluster.world.files('a')].filter((f) => !isOld(f))))

  deleteOld()
  await cluster.start('a', both)
  t.is(await cluster.count('a', 'old'), 0)
  t.regex(cluster.log.join('\n'), /^a: the files of keyspace "old" were deleted/)
  await cluster.stop('a')
  cluster.world.setFiles('a', new Map([...cluster.world.files('a'), ...deleted]))
  await cluster.start('a', both)
  t.is(await cluster.count('a', 'old'), 1)

  await cluster.stop('a')
  deleteOld()
  await cluster.start('a', { minMembers: 1 })
  t.is(await cluster.count('a'), 3)
  await cluster.during(cluster.store('a').compact())
  t.deepEqual(filesWithSecret(cluster, 'a'), [])
  await cluster.restart('a', { minMembers: 1 })
  t.is(await cluster.count('a'), 3)
})

slowTest('compact removes a deleted row from a real row file, its snapshot and its archive [real time]', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-compact-'))
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(async () => {
    await system.stop()
    rmSync(folder, { recursive: true })
  })
  const data = store(system, { disk: nodeDisk(folder), memoryBytes: 256 * 1024 })
  const rows = keyspace(system, 'rows', { shards: 1 })
  const having = () =>
    readdirSync(folder, { recursive: true }).filter(
      (name) => statSync(join(folder, name)).isFile() && readFileSync(join(folder, name)).includes(SECRET),
    )
  await rows.put('ada', SECRET.repeat(2_000), ASK)
  for (let i = 0; i < 100; i++) await rows.put(`k${i}`, 'x'.repeat(20_000), ASK)
  await data.compact()
  t.true(having().some((name) => name.endsWith('.mdb')))

  await rows.delete('ada', ASK)
  await data.compact()

  t.deepEqual(having(), [])
  t.is((await rows.get('k99', ASK))?.value.length, 20_000)
})

for (const later of [['rows'], ['rows', 'old']])
  slowTest(
    `compact removes the row files of a deleted keyspace, in a program with ${later.join(' and ')} [real time]`,
    async (t) => {
      const folder = mkdtempSync(join(tmpdir(), 'troupe-compact-'))
      t.teardown(() => rmSync(folder, { recursive: true }))
      const rowFiles = () => readdirSync(join(folder, 'rows')).filter((name) => name.startsWith('old.'))
      const run = async (names, value) => {
        const system = await createSystem({ name: 'a', log: false })
        const data = store(system, { disk: nodeDisk(folder) })
        for (const name of names) await keyspace(system, name, { shards: 1 }).put('key', value, ASK)
        const { missed } = await data.compact().finally(() => system.stop())
        t.deepEqual(missed, [])
      }
      await run(['old'], 'x'.repeat(1_500_000))
      t.notDeepEqual(rowFiles(), [])
      for (const name of readdirSync(folder))
        if (/^(keyspace-old\.|store-has\.old$)/.test(name)) rmSync(join(folder, name))

      await run(later, 'small')

      t.deepEqual(rowFiles(), [])
    },
  )
