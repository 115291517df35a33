// [slow]
import { DiskFailedError } from '@troupe/core'
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { checkBackup, readFolders } from '../../index.ts'
import { ASK } from '../../testing/simulated.ts'
import { StoreCluster } from '../../testing/store-cluster.ts'

const VALUE = 'acknowledged'.repeat(200)

/** @param around gets the name of each call of the disk or a file, the names that it concerns, and the call */
function intercepted(disk, around) {
  const wrap = (target, file) =>
    new Proxy(target, {
      get(_, call) {
        if (typeof target[call] !== 'function') return target[call]
        return (...given) =>
          around(call, file ?? given.filter((one) => typeof one === 'string').join(), () => {
            const result = target[call](...given)
            return call === 'open' ? result.then((opened) => wrap(opened, given[0])) : result
          })
      },
    })
  return wrap(disk)
}

const asideFiles = (cluster) => [...cluster.world.files('a').keys()].filter((name) => name.startsWith('aside-'))
const statusOfA = async (cluster) =>
  (await cluster.during(cluster.store('a').status())).nodes.find(({ name }) => name === 'a')
const missedBy = async (cluster) => (await cluster.during(cluster.store('b').compact())).missed.map(({ node }) => node)

/** Ten rows in a snapshot, and ten in the log. */
async function writeTwenty(cluster) {
  for (let i = 0; i < 20; i++) {
    await cluster.during(cluster.on('a').put(`k${i}`, VALUE, ASK))
    if (i === 9) await cluster.during(cluster.store('a').compact())
  }
  await cluster.world.advance(2_000)
}

/** Only the stopped node a has twenty rows: c has missed them, and b is put back to an old copy. Both have continued. */
async function afterLoss(laterWrites = 30) {
  const cluster = await StoreCluster.start('abc')
  const image = cluster.world.files('b')
  await cluster.stop('c')
  await writeTwenty(cluster)
  await cluster.stop('ab')
  cluster.world.setFiles('b', image)
  await cluster.start('bc')
  for (let i = 0; i < laterWrites; i++) await cluster.during(cluster.on('c').put('later', i, ASK))
  return cluster
}

/** Reads a copy of the folder of a. */
async function recovered(cluster, options, isKept = () => true) {
  const reader = new StoreCluster()
  const program = { minMembers: 1, keyspaces: {}, disk: () => undefined }
  await reader.start('r', program)
  reader.world.setFiles('r', new Map([...cluster.world.files('a')].filter(([name]) => isKept(name))))
  await reader.start('r', program)
  const recovery = await reader.during(readFolders({ a: reader.disk('r') }, options))
  const { keyspaces } = await reader.during(checkBackup(recovery.backup()))
  return { rows: keyspaces[0].rows, warnings: recovery.warnings.join('\n') }
}

test('a known loss stays in the status, and its files stay, until an operator clears it', async (t) => {
  const cluster = await afterLoss()
  await cluster.start('a')
  await cluster.settle(60_000)
  await cluster.restart('a')
  await cluster.settle()

  t.deepEqual(await missedBy(cluster), ['a'])
  t.like(await statusOfA(cluster), { setAside: { isLoss: true } })
  t.is((await recovered(cluster, { setAside: true })).rows, 20)
  t.is((await recovered(cluster)).rows, 20)
  const current = await recovered(cluster, { setAside: false })
  t.is(current.rows, 1)
  t.regex(current.warnings, /pass --set-aside/)

  await cluster.during(cluster.store('c').clearLoss('a'))

  t.deepEqual([asideFiles(cluster), (await statusOfA(cluster)).setAside, await missedBy(cluster)], [[], undefined, []])
  t.regex((await recovered(cluster, { setAside: true })).warnings, /no files set aside/)
  t.false([...cluster.world.files('a').values()].some((bytes) => Buffer.from(bytes).includes(VALUE)))
})

for (const [leader, laterWrites] of [
  ['has a shorter log', 1],
  ['has only a snapshot', 30],
])
  test(`a replica notices a loss, and keeps its rows, if its leader ${leader}`, async (t) => {
    const cluster = await afterLoss(laterWrites)
    if (laterWrites > 1) await missedBy(cluster)

    await cluster.start('a')
    await cluster.world.advance(5_000)
    await cluster.settle(60_000)

    t.is((await recovered(cluster)).rows, 20)
  })

test('power cuts while a replica is set aside lose none of its rows', async (t) => {
  const cluster = await afterLoss()
  // Each run gets further than the one before it.
  for (let cutAt = 1, isCut = true; isCut; cutAt += times(3, 1)) {
    let calls = 0
    const around = (_, names, run) => (names.includes('aside-') && ++calls >= cutAt ? new Promise(() => {}) : run())
    await cluster.start('a', { disk: (disk) => intercepted(disk, around) })
    for (let i = 0; i < 100 && calls < cutAt; i++) await cluster.world.advance(200)
    isCut = calls >= cutAt
    cluster.world.crash('a')
  }
  await cluster.start('a')
  await cluster.settle(60_000)

  t.like(await statusOfA(cluster), { setAside: { isLoss: true } })
  t.is((await recovered(cluster, { setAside: true })).rows, 20)
})

test('a replica with a known loss waits for the room to be set aside', async (t) => {
  const cluster = await afterLoss()
  let freeBytes = 0
  const room = async () => ({ freeBytes, totalBytes: 2 ** 30 })
  await cluster.start('a', { disk: (disk) => Object.assign(disk, { room }) })
  await cluster.world.advance(20_000)
  t.like(await statusOfA(cluster), { setAside: { isLoss: true } })

  freeBytes = 2 ** 29
  await cluster.settle(60_000)

  t.is((await recovered(cluster, { setAside: true })).rows, 20)
})

for (const damage of ['corrupt record', 'corrupt list of files', 'log that cannot be read'])
  test(`a node that starts with a ${damage} is rebuilt, and keeps its files until a compaction`, async (t) => {
    const cluster = await StoreCluster.start('abc')
    await writeTwenty(cluster)
    await cluster.stop('a')
    const isUnreadable = damage.startsWith('log')
    if (!isUnreadable) cluster.world.rot('a', damage === 'corrupt record' ? 'keyspace-rows.node' : 'store-log.files')
    const around = (call, name, run) =>
      isUnreadable && call === 'read' && /^store-log\.groups\.\d/.test(name)
        ? Promise.reject(new DiskFailedError(name, call, 'EIO'))
        : run()

    await cluster.start('a', { disk: (disk) => intercepted(disk, around) })
    await cluster.world.advance(45_000)
    await cluster.settle()

    t.like(await statusOfA(cluster), { copies: 1, setAside: { isLoss: false } })
    t.is((await recovered(cluster, {}, (name) => name.startsWith('aside-'))).rows, 20)
    t.deepEqual([await missedBy(cluster), asideFiles(cluster)], [[], []])
  })

test('an idle node writes its deleted records again within a minute', async (t) => {
  const cluster = await StoreCluster.start('a')
  const names = ['keyspace-rows.node', 'store-has.rows', 'store-log.files']
  for (const name of names) await cluster.during(cluster.disk('a').remove(name))

  await cluster.world.advance(60_000)

  t.true(names.every((name) => cluster.world.files('a').has(name)))
})

for (const end of ['returns', 'is removed'])
  test(`compact names a node that was replaced while it was offline, until it ${end}`, async (t) => {
    const program = { store: () => ({ replaceAfterMs: 5_000 }), keyspaces: { rows: { shards: 2 } } }
    const cluster = await StoreCluster.start('abcd', program)
    await cluster.fill('b', 5)
    await cluster.stop('a')
    await cluster.world.advance(20_000)
    t.is((await cluster.during(cluster.store('b').status())).nodes.length, 3)
    t.deepEqual(await missedBy(cluster), ['a'])

    if (end === 'returns') await cluster.start('a', program)
    else await cluster.during(cluster.store('b').remove('a'))
    await cluster.world.advance(5_000)
    await cluster.settle()

    t.is(asideFiles(cluster).length > 0, end === 'returns')
    t.deepEqual([await missedBy(cluster), asideFiles(cluster)], [[], []])
  })

test('a node with a corrupt record waits for the other nodes, however late they start, and is rebuilt', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await cluster.fill('a', 20)
  await cluster.stop('abc')
  const files = cluster.world.files('a')
  files.get('keyspace-rows.node')[0] ^= 1
  cluster.world.setFiles('a', files)

  await cluster.start('a')
  await cluster.world.advance(30_000)
  await cluster.start('bc')
  await cluster.world.advance(30_000)

  t.is(await cluster.count('a'), 20)
})

for (const isForeign of [false, true])
  test(`a node with a zeroed record and a corrupt log ${isForeign ? 'refuses the files of another cluster' : 'is rebuilt'}`, async (t) => {
    const cluster = await StoreCluster.start('abc')
    const source = isForeign ? new StoreCluster(99) : cluster
    if (isForeign) await source.start('abc')
    await source.fill('a', 20)
    for (const one of new Set([cluster, source])) await one.stop('a')
    const files = source.world.files('a')
    files.get('keyspace-rows.node').fill(0)
    files.get('store-log.groups.1')[100] ^= 1
    cluster.world.setFiles('a', files)

    await cluster.start('a')
    await cluster.world.advance(30_000)

    const rows = await cluster.count('a').catch((error) => error.code)
    t.deepEqual([rows, asideFiles(cluster).length > 0], isForeign ? ['KEYSPACE_FOLDER', false] : [20, true])
  })
