// [slow] [release]

import { Asynchronous, Majority, PrimaryBackup, Synchronous } from '@troupe/strategies/replication'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { MultiWriter, type Replication, RevisionConflictError, Voting } from '../../index.ts'
import { KeyspaceFolderError } from '../../rows/errors.ts'
import { LyingRows } from '../../testing/lying-rows.ts'
import { ASK } from '../../testing/simulated.ts'
import { SimulatedRows } from '../../testing/simulated-rows.ts'
import { type Program, StoreCluster } from '../../testing/store-cluster.ts'

const VALUE = 'x'.repeat(2_000) as never
const ROWS = 70

/** Nodes whose rows are in files, with a budget that about twenty rows fill. */
async function inFiles(names: string, replicate: Replication = new Majority()) {
  const drives = Object.fromEntries([...names].map((name) => [name, new SimulatedRows()]))
  const program: Program = {
    minMembers: Math.min(2, names.length),
    keyspaces: { rows: { replicate } },
    store: (name, system) => ({ rows: drives[name]!.mount(system), memoryBytes: 128 * 1024 }),
  }
  const cluster = await StoreCluster.start(names, program)
  const write = async (from: number, to: number) => {
    for (let i = from; i < to; i++) await cluster.during(cluster.on('a').put(`k${i}`, VALUE, ASK))
  }
  await write(0, ROWS)
  const rot = (node: string, pattern: RegExp) =>
    cluster.world.rot(node, [...cluster.world.files(node).keys()].findLast((name) => pattern.test(name))!)
  return { cluster, drives, program, write, rot }
}

const STRATEGIES = {
  consensus: new Majority(),
  voting: new Voting({ validate: () => true }),
  primaryBackup: new PrimaryBackup(),
  synchronous: new Synchronous({ copies: 3 }),
  asynchronous: new Asynchronous({ copies: 3 }),
  multiWriter: new MultiWriter(),
}

// CI runs the first ones, and `npm run test:slow` all.
for (const [name, replicate] of Object.entries(STRATEGIES).slice(0, times(2, 6)))
  slowTest(`with ${name}, a corrupt row on any one replica changes no read and no conditional write`, async (t) => {
    const { cluster, drives } = await inFiles('abc', replicate)
    for (const node of 'abc') {
      const rows = cluster.on(node)
      const corrupt = (key: string) => {
        for (const file of drives[node]!.files) file.corrupt = new Set([`r${key}`])
      }
      corrupt('k1')
      t.is((await cluster.during(rows.get('k1', ASK)))?.value, VALUE)
      await cluster.settle()
      corrupt('k11')
      t.is(await cluster.count(node), ROWS)
      await cluster.settle()
      corrupt('k12')
      const created = cluster.during(rows.put('k12', 0, { ...ASK, revision: 0 }))
      // A client of `MultiWriter` repeats no write, so it may get the failure of its replica instead.
      await t.throwsAsync(created, name === 'multiWriter' ? undefined : { instanceOf: RevisionConflictError })
      await cluster.settle()
      t.is((await cluster.during(rows.get('k12', ASK)))?.value, VALUE)
    }
    t.regex(cluster.log.join('\n'), /the file is corrupt/)
  })

slowTest(
  'a node whose row files cannot be synced serves from memory, and is not restarted again and again',
  async (t) => {
    const { cluster, drives, program, write } = await inFiles('a')
    drives.a!.failsSyncs = true
    await write(ROWS, 2 * ROWS)

    t.is(await cluster.count('a'), 2 * ROWS)
    t.regex(cluster.log.join('\n'), /its changes stay in memory: a sync has failed/)
    t.true(cluster.log.filter((line) => /rebuilt/.test(line)).length < 3)
    drives.a!.failsSyncs = false
    await cluster.restart('a', program)
    t.is(await cluster.count('a'), 2 * ROWS)
  },
)

for (const [what, pattern, remedy] of [
  ['snapshot or archive', /snapshot\.\d+$/, /a new snapshot replaces it/],
  ['log', /groups\.\d+$/, /the log was rewritten/],
  ['record', /\.node$/, /rewritten from memory/],
] as const)
  slowTest(`an idle single node finds a flipped bit in its ${what} within a minute, and repairs it`, async (t) => {
    const { cluster, drives, program, rot } = await inFiles('a')
    await cluster.world.advance(15_000)
    t.true(rot('a', pattern))
    await cluster.world.advance(60_000)
    t.is(cluster.log.filter((line) => remedy.test(line)).length, 1)

    cluster.world.crash('a')
    drives.a!.files = []
    await cluster.start('a', program)
    t.is(await cluster.count('a'), ROWS)
  })

slowTest('an idle single node rebuilds a row file with a corrupt row that nobody reads', async (t) => {
  const { cluster, drives } = await inFiles('a')
  await cluster.world.advance(15_000)
  drives.a!.files[0]!.corrupt = new Set(['rk1'])
  await cluster.world.advance(60_000)

  t.regex(cluster.log.join('\n'), /the file is corrupt/)
  t.true(drives.a!.files.every(({ corrupt }) => corrupt.size === 0))
})

slowTest('a node that finds its log corrupt after a failed sync rewrites it from memory', async (t) => {
  const { cluster, drives, program, write, rot } = await inFiles('a')
  t.true(rot('a', /groups\.\d+$/))
  cluster.world.setDisk('a', { failedSyncPerMillion: 1_000_000 })
  const written = cluster.on('a').put('last', VALUE, ASK)
  await cluster.world.advance(100)
  cluster.world.setDisk('a', { failedSyncPerMillion: 0 })
  await cluster.during(written)
  await write(ROWS, ROWS + 1)
  await cluster.world.advance(25_000)
  t.regex(cluster.log.join('\n'), /was corrupt when it was reopened .* check the disk/)

  cluster.world.crash('a')
  drives.a!.files = []
  await cluster.start('a', program)
  t.is(await cluster.count('a'), ROWS + 2)
})

slowTest('a corrupt snapshot on the leader does not keep a new node from getting its replica', async (t) => {
  const { cluster, drives, program, rot } = await inFiles('ab')
  for (const node of 'ab') {
    const [snapshot] = [...cluster.world.files(node).keys()].filter((name) => /snapshot\.\d+$/.test(name))
    t.true(rot(node, new RegExp(`^${snapshot}$`)))
  }
  drives.c = new SimulatedRows()
  await cluster.start('c', program)
  await cluster.settle(10_000)

  await cluster.stop('a')
  t.is(await cluster.count('c'), ROWS)
})

for (const [what, ...patterns] of [
  ['log', /groups\.\d+$/],
  ['record', /\.node$/],
  ['log and record', /groups\.\d+$/, /\.node$/],
] as const)
  slowTest(
    `a node that starts with a corrupt ${what} keeps it until the others have a quorum, and then rebuilds`,
    async (t) => {
      const { cluster, program, rot } = await inFiles('abc')
      await cluster.stop('abc')
      for (const pattern of patterns) t.true(rot('a', pattern))
      const files = cluster.world.files('a')
      await cluster.start('ab', program)
      await cluster.world.advance(30_000)
      t.deepEqual([...cluster.world.files('a').keys()], [...files.keys()])
      t.like(await cluster.health('a'), { isReady: false })
      t.regex((await cluster.health('a')).problem ?? '', /corrupt; this node will rebuild its replicas when/)

      await cluster.start('c', program)
      await cluster.world.advance(20_000)
      await cluster.settle(60_000)

      t.like(await cluster.during(cluster.store('a').status()), { missing: 0 })
      await cluster.stop('b')
      t.is(await cluster.count('a'), ROWS)
    },
  )

for (const [names, replicate] of [
  ['a', new Majority()],
  ['ab', new Majority()],
  ['abc', new MultiWriter()],
] as const)
  slowTest(
    `a node of ${names.length} with ${replicate.name} keeps a corrupt log, which may have the only copy of a write`,
    async (t) => {
      const { cluster, program, rot } = await inFiles(names, replicate)
      await cluster.stop('a')
      t.true(rot('a', /groups\.\d+$/))
      const files = cluster.world.files('a')
      await cluster.start('a', program)
      await cluster.world.advance(30_000)

      await t.throwsAsync(cluster.count('a'), { instanceOf: KeyspaceFolderError, message: /corrupt/ })
      t.deepEqual([...cluster.world.files('a').keys()], [...files.keys()])
    },
  )

slowTest('a node with a corrupt record fails, instead of waiting, if a quorum needs it', async (t) => {
  const { cluster, program, rot } = await inFiles('ab')
  await cluster.stop('a')
  t.true(rot('a', /\.node$/))
  await cluster.start('a', program)
  await cluster.world.advance(30_000)

  await t.throwsAsync(cluster.count('a'), { instanceOf: KeyspaceFolderError, message: /corrupt/ })
})

async function withLyingRows(names: string, replicate: Replication) {
  const tables = Object.fromEntries([...names].map((name) => [name, new LyingRows()]))
  const program: Program = { keyspaces: { rows: { replicate } }, store: (name) => ({ rows: tables[name]! }) }
  const cluster = await StoreCluster.start(names, program)
  await cluster.fill('a', 3)
  return { cluster, tables }
}

for (const name of (['consensus', 'voting', 'primaryBackup'] as const).slice(0, times(1, 3)))
  slowTest(`with ${name}, a replica whose table hides a row is rebuilt, and no later write is lost`, async (t) => {
    const { cluster, tables } = await withLyingRows('abc', STRATEGIES[name])
    const rows = cluster.on('a')
    const outvoted: string[] = []
    for (const node of 'abc')
      cluster.system(node).events.subscribe((event) => {
        if (event.type === 'actor-failed' && /other results than a majority/.test(event.error.message))
          outvoted.push(node)
      })
    for (const node of 'abc') {
      const before = (await cluster.during(rows.get('k1', ASK)))!.value
      tables[node]!.next = 'hides'
      await cluster.during(rows.put('k0', 7, ASK))
      for (let i = 0; i < 5; i++) await cluster.during(rows.update('k1', (value) => value! + 1, ASK))
      await cluster.world.advance(1_000)
      t.deepEqual(outvoted.splice(0), [node])
      await cluster.settle()
      t.is((await cluster.during(rows.get('k1', ASK)))!.value, before + 5)
    }
  })

test('two replicas with different results and no majority are a problem of the leader', async (t) => {
  const { cluster, tables } = await withLyingRows('ab', new Majority())
  tables.b!.next = 'changes'
  await cluster.during(cluster.on('a').put('k0', 7, ASK))
  await cluster.world.advance(40_000)

  const problems = [(await cluster.health('a')).problem, (await cluster.health('b')).problem]
  t.regex(problems.join(), /have applied a write with different results, and no majority agrees/)
  t.is(await cluster.count('a'), 3)
})
