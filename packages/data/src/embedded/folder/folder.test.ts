// [slow]
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { Majority } from '@troupe/strategies/replication'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { keyspace, readFolders } from '../../index.ts'
import { KeyspaceFolderError } from '../../rows/errors.ts'
import { FORMAT_1 } from '../../testing/folder-of-format-1.ts'
import { ASK } from '../../testing/simulated.ts'
import { StoreCluster } from '../../testing/store-cluster.ts'
import { NodeLog } from './node-log.ts'

const BOTH = { minMembers: 1, keyspaces: { rows: {}, other: {} } }
const NONE = { minMembers: 1, keyspaces: {} }

async function withFormat1(seed = 1, files = FORMAT_1) {
  const cluster = new StoreCluster(seed)
  await cluster.start('a', NONE)
  cluster.world.crash('a')
  cluster.world.setFiles('a', files)
  return cluster
}

/** A disk that tells about each call before it starts. The call never starts if `mayRun` returns false. */
function observed(disk, mayRun) {
  const wrap = (target) =>
    new Proxy(target, {
      get(_, name) {
        const member = target[name]
        if (typeof member !== 'function') return member
        return (...given) => {
          if (!mayRun(name, target !== disk)) return new Promise(() => {})
          const result = member.apply(target, given)
          return name === 'open' ? result.then(wrap) : result
        }
      },
    })
  return wrap(disk)
}

const logsOn = (cluster, node) => [...cluster.world.files(node).keys()].filter((name) => /\.groups\.\d/.test(name))
const counts = async (cluster) => [await cluster.count('a'), await cluster.count('a', 'other')]

test('the keyspaces of a folder of format 1 move into one log, each when a program opens it', async (t) => {
  const cluster = await withFormat1()
  await cluster.start('a', { minMembers: 1 })
  t.is(await cluster.count('a'), 23)
  t.deepEqual(logsOn(cluster, 'a').length, 2)

  await cluster.restart('a', NONE)
  const { keyspaces, warnings } = await cluster.during(readFolders({ a: cluster.disk('a') }))
  t.deepEqual(
    [keyspaces.map(({ name, lost, behind }) => [name, ...lost, ...behind]), warnings],
    [[['other'], ['rows']], []],
  )

  await cluster.restart('a', BOTH)
  t.deepEqual(await counts(cluster), [23, 5])
  t.deepEqual(logsOn(cluster, 'a'), ['store-log.groups.1'])
  t.deepEqual(cluster.log, [])
})

slowTest('a power cut at any call of a migration loses nothing [release]', async (t) => {
  let isMigrated = false
  for (let cutAt = 1; !isMigrated; cutAt++) {
    const cluster = await withFormat1(cutAt)
    let calls = 0
    const mayRun = (name) => !['append', 'truncate', 'sync', 'rename', 'remove'].includes(name) || ++calls < cutAt
    await cluster.start('a', { ...BOTH, disk: (disk) => observed(disk, mayRun) })
    await cluster.world.advance(500)
    cluster.world.crash('a')
    isMigrated = logsOn(cluster, 'a').every((name) => name.startsWith('store-log.'))

    await cluster.start('a', BOTH)
    const found = await counts(cluster)
    // A lone node reports each torn write that it drops.
    const warnings = cluster.log.filter((line) => !line.includes('a write that a crash has torn'))
    t.deepEqual([found, warnings], [[23, 5], []], `call ${cutAt}`)
  }
})

test('a migration copies one log at a time, and says so while it lacks the room', async (t) => {
  const cluster = await withFormat1()
  const oldLogs = []
  let freeBytes = 0
  const room = async () => ({ freeBytes, totalBytes: 2 ** 30 })
  const count = () =>
    oldLogs.push([...cluster.world.files('a').keys()].filter((name) => /^keyspace-.*\.groups\.next$/.test(name)).length)
  await cluster.start('a', { ...BOTH, disk: (disk) => observed(Object.assign(disk, { room }), count) })
  await cluster.world.advance(3_000)
  t.regex((await cluster.health('a')).problem, /until the disk has room .* copy the \d+ KiB/)

  freeBytes = 2 ** 29

  t.deepEqual(await counts(cluster), [23, 5])
  t.is(Math.max(...oldLogs), 1)
})

test('a folder of format 1 without its log is refused, and is not migrated', async (t) => {
  const files = new Map([...FORMAT_1].filter(([name]) => !name.startsWith('keyspace-rows.groups.')))
  const cluster = await withFormat1(1, files)
  await cluster.start('a', { minMembers: 1 })
  await t.throwsAsync(cluster.count('a'), { instanceOf: KeyspaceFolderError, message: /keyspace-rows\.groups\.\d/ })
  t.deepEqual(cluster.world.files('a'), files)
})

test('writes to twenty keyspaces take at most twice the syncs of as many writes to one', async (t) => {
  const syncsWith = async (count) => {
    let syncs = 0
    const names = Array.from({ length: count }, (_, i) => `k${i}`)
    const counting = (name, isFile) => {
      if (isFile && name === 'sync') syncs++
      return true
    }
    const keyspaces = Object.fromEntries(names.map((name) => [name, {}]))
    const cluster = await StoreCluster.start('a', { keyspaces, disk: (disk) => observed(disk, counting) })
    const burst = () =>
      cluster.during(
        Promise.all(Array.from({ length: 60 }, (_, i) => cluster.on('a', names[i % count]).put(`${i}`, i))),
      )
    await burst()
    syncs = 0
    for (let i = 0; i < 10; i++) await burst()
    return syncs
  }
  t.true((await syncsWith(20)) <= 2 * (await syncsWith(1)))
})

slowTest(
  'an idle keyspace holds back no files of the log, and a start notices the loss of the oldest [release]',
  async (t) => {
    const cluster = await StoreCluster.start('a', BOTH)
    await cluster.fill('a', 5, 'other')
    let mostBytes = 0
    for (let i = 0; i < 600; i++) {
      await cluster.during(cluster.on('a').put('busy', new Uint8Array(100_000), ASK))
      if (i % 50 === 49) mostBytes = Math.max(mostBytes, Buffer.concat([...cluster.world.files('a').values()]).length)
    }
    t.true(mostBytes < 36 * 2 ** 20, `${mostBytes} bytes`)
    await cluster.stop('a')
    const files = cluster.world.files('a')
    const [oldest] = logsOn(cluster, 'a').sort((a, b) => a.split('.')[2] - b.split('.')[2])

    cluster.world.setFiles('a', new Map([...files].filter(([name]) => name !== oldest)))
    await cluster.start('a', BOTH)
    await t.throwsAsync(cluster.count('a', 'other'), { message: new RegExp(`is missing the file ${oldest}`) })

    await cluster.stop('a')
    cluster.world.setFiles('a', files)
    await cluster.start('a', BOTH)
    t.deepEqual(await counts(cluster), [1, 5])
  },
)

for (const copies of [3, 1])
  slowTest(
    `a corrupt log ${copies === 1 ? 'stays for a keyspace that needs it' : 'is set aside'}, and the others move on`,
    async (t) => {
      const program = { keyspaces: { rows: {}, other: { shards: 3, replicate: new Majority({ copies }) } } }
      const cluster = await StoreCluster.start('abc', program)
      await cluster.fill('a', 20)
      await cluster.fill('a', 20, 'other')
      cluster.world.crash('a')
      const files = new Map(cluster.world.files('a'))
      const corrupt = files.get('store-log.groups.1').slice().fill(7, 100, 200)
      cluster.world.setFiles('a', files.set('store-log.groups.1', corrupt))

      await cluster.start('a', program)
      await cluster.world.advance(40_000)

      t.is((await cluster.during(cluster.on('b').status())).missing, 0)
      t.is(await cluster.count('a'), 20)
      const left = cluster.world.files('a').get('store-log.groups.1')
      t.is(left && Buffer.compare(left, corrupt), copies === 1 ? 0 : undefined, cluster.log.join('\n'))
      if (copies === 1) await t.throwsAsync(cluster.count('a', 'other'), { instanceOf: KeyspaceFolderError })
      else t.is(await cluster.count('a', 'other'), 20)
    },
  )

test('a new keyspace does not take the name of a lost log, which an operator may put back', async (t) => {
  const cluster = await StoreCluster.start('a')
  await cluster.fill('a', 3)
  await cluster.stop('a')
  const files = [...cluster.world.files('a')]
  const isLog = ([name]) => name.startsWith('store-log.')
  cluster.world.setFiles('a', new Map(files.filter((file) => !isLog(file))))
  await cluster.start('a', BOTH)
  await cluster.fill('a', 5, 'other')
  await cluster.stop('a')

  cluster.world.setFiles('a', new Map([...cluster.world.files('a'), ...files.filter(isLog)]))
  await cluster.start('a', BOTH)

  t.deepEqual(await counts(cluster), [3, 5])
})

test('a log that is cut back to before a split is refused, also after a crash', async (t) => {
  const program = { minMembers: 1, keyspaces: { rows: { maxShardBytes: 20_000 } } }
  const cluster = await StoreCluster.start('a', program)
  await cluster.fill('a', 3)
  const { length } = cluster.world.files('a').get('store-log.groups.1')
  for (let i = 0; i < 20; i++) await cluster.during(cluster.on('a').put(`large ${i}`, new Uint8Array(2_000), ASK))
  await cluster.world.advance(10_000)
  cluster.world.crash('a')
  const files = new Map(cluster.world.files('a'))
  cluster.world.setFiles('a', files.set('store-log.groups.1', files.get('store-log.groups.1').slice(0, length)))

  await cluster.start('a', program)

  await t.throwsAsync(cluster.count('a'), { message: /contains a truncated file store-log\.groups\.1/ })
})

function realFolder(t) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-folder-'))
  const systems = []
  const stopAll = () => Promise.all(systems.splice(0).map((system) => system.stop()))
  t.teardown(async () => {
    await stopAll()
    rmSync(folder, { recursive: true })
  })
  const start = async (name) => systems[systems.push(await createSystem({ name, log: false })) - 1]
  const open = (system, name) => keyspace(system, name, { disk: nodeDisk(folder), shards: 1 })
  return { start, open, stopAll, named: (pattern) => readdirSync(folder).filter((name) => pattern.test(name)) }
}

slowTest('keyspaces with a nodeDisk each share the log of their folder, and its locks [real time]', async (t) => {
  const { start, open, named } = realFolder(t)
  const system = await start('a')
  await Promise.all(['x', 'y', 'z'].map((name) => open(system, name).put('key', 1, ASK)))

  t.deepEqual(named(/\.groups\.\d/), ['store-log.groups.1'])
  t.is(named(/\.lock$/).length, 2)
})

slowTest('two systems can keep different keyspaces in one folder, but not the same one [real time]', async (t) => {
  const { start, open, stopAll } = realFolder(t)
  await open(await start('a'), 'x').put('key', 'x', ASK)
  await stopAll()
  await open(await start('b'), 'y').put('key', 'y', ASK)
  t.is((await open(await start('a'), 'x').get('key', ASK)).value, 'x')
  await t.throwsAsync(open(await start('c'), 'x').put('key', 'second', { timeoutMs: 1_500 }))
  await stopAll()

  const system = await start('d')
  const rows = await Promise.all(['x', 'y'].map((name) => open(system, name).get('key', ASK)))
  t.deepEqual([rows[0].value, rows[1].value], ['x', 'y'])
})

test('work on a log that outlasts its lock changes no file, so the next start finds the log complete', async (t) => {
  const cluster = new StoreCluster(1)
  await cluster.start('a', NONE)
  const log = new NodeLog(cluster.disk('a'), 'store-log', console)
  const release = log.keepOpen()
  await cluster.during(log.files.check())
  await cluster.during(log.files.create())
  await cluster.during(log.add('rows', 'a'))

  const [rewritten] = await cluster.during(Promise.allSettled([log.rewrite(), release()]))
  t.is(await cluster.during(log.files.check()), null)
  t.is(rewritten.reason?.name, 'FileClosedError')
  t.true(await cluster.during(log.has('rows', 'a')))
})
