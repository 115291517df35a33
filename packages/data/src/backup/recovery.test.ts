// [slow]

import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { entities, entity, exportBackup, readFolders } from '../index.ts'
import { ASK } from '../testing/simulated.ts'
import { StoreCluster } from '../testing/store-cluster.ts'
import { checked } from './format.ts'

const LOG = 'store-log.groups.1'
const BOTH = { keyspaces: { rows: {}, other: {} } }

/** A read-only disk. */
function diskOf(files) {
  const open = async (name) => ({
    sizeBytes: files.get(name).length,
    read: async (at, length) => files.get(name).slice(at, at + length),
    close: async () => {},
  })
  return { list: async () => [...files.keys()], open }
}

/** @param where an offset, or a string in the file */
function flipped(files, where, name = LOG) {
  const bytes = files.get(name)
  const at = typeof where === 'number' ? where : Buffer.from(bytes).indexOf(where)
  return new Map(files).set(name, bytes.with(at, bytes[at] ^ 1))
}

async function recover(...folders) {
  const recovery = await readFolders(Object.fromEntries(folders.map((files, i) => [i, diskOf(files)])))
  const lines = []
  for await (const line of exportBackup(recovery.backup())) lines.push(line)
  return {
    count: (text) => lines.filter((line) => line.includes(text)).length,
    doubted: recovery.keyspaces.filter(({ lost, behind }) => lost.length + behind.length > 0).map(({ name }) => name),
    warnings: recovery.warnings.join('\n'),
  }
}

/** Nodes with five rows in each of two keyspaces, each row in a record of its own. */
async function written(names) {
  const cluster = await StoreCluster.start(names, BOTH)
  for (const name of ['other', 'rows'])
    for (let i = 0; i < 5; i++) await cluster.during(cluster.on('a', name).put(`k${i}`, `in ${name} ${i}`, ASK))
  await cluster.world.advance(1_000)
  return cluster
}

async function stopped(cluster, names = 'a') {
  await cluster.stop(names)
  return [...names].map((name) => cluster.world.files(name))
}

slowTest('a flipped bit anywhere in the only log costs at most one write, which the recovery reports', async (t) => {
  const [files] = await stopped(await written('a'))
  for (let at = 0; at < files.get(LOG).findLastIndex(Boolean); at += 67) {
    const { count, doubted, warnings } = await recover(flipped(files, at))
    t.true(count('in rows') + count('in other') >= 9, `${at}: ${warnings}`)
    for (const name of ['rows', 'other']) t.true(count(`in ${name}`) === 5 || doubted.includes(name), `${at}`)
    t.regex(warnings, /is corrupt from byte/)
  }
  const { doubted, warnings } = await recover(flipped(files, 'in rows 2'))
  t.deepEqual(doubted, ['rows'])
  t.regex(warnings, /of "rows" lacks 1 of its log entries/)
})

slowTest('a recovery warns that it leaves out the replica groups in its folders', async (t) => {
  const [files] = await stopped(await written('a'))
  for (const name of ['replicas-board', 'replicas-board.1.log.1']) files.set(name, new Uint8Array())

  t.regex((await recover(files)).warnings, /^replica group "board" is left out, so keep these folders[^\n]*$/)
  const backup = (await readFolders({ a: diskOf(files) })).backup()
  t.deepEqual((await checked(backup)).head.lacks, ['group:board'])
})

slowTest('two folders fill the gaps of each other', async (t) => {
  const [a, b] = await stopped(await written('ab'), 'ab')
  const { count, doubted } = await recover(flipped(a, 'in rows 1'), flipped(b, 'in rows 3'))
  t.deepEqual([count('in rows'), doubted], [5, []])
})

slowTest('a recovery does not apply a rejected write whose condition holds only because of a gap', async (t) => {
  const cluster = await written('a')
  await t.throwsAsync(cluster.during(cluster.on('a').put('k2', 'rejected', { ...ASK, revision: 0 })))
  const [files] = await stopped(cluster)
  const { count, warnings } = await recover(flipped(files, 'in rows 2'))
  t.is(count('rejected'), 0)
  t.regex(warnings, /1 of the later writes, whose conditions/)
})

slowTest('a recovery reads snapshots without their log, and the intact rows of a corrupt snapshot', async (t) => {
  const cluster = await StoreCluster.start('a')
  const put = (_, i) => cluster.on('a').put(`k${100 + i}`, `large ${i};`.padEnd(10_000), ASK)
  await cluster.during(Promise.all(Array.from({ length: 60 }, put)))
  await cluster.during(cluster.store('a').compact())
  const [files] = await stopped(cluster)
  const withoutLog = await recover(new Map([...files].filter(([name]) => !name.startsWith('store-log'))))
  t.deepEqual([withoutLog.count('large'), withoutLog.doubted], [60, ['rows']])

  const snapshot = [...files.keys()].find((name) => /snapshot\.\d+$/.test(name))
  const { count, doubted, warnings } = await recover(flipped(files, 'large 30;', snapshot))
  t.deepEqual([count('large'), doubted], [46, ['rows']])
  t.regex(warnings, /lacks the rows in a corrupt part of its snapshot/)
})

slowTest('a flipped bit anywhere in the only log costs at most one turn of an entity', async (t) => {
  const cluster = new StoreCluster()
  await cluster.start('a', { minMembers: 1, keyspaces: {} })
  const note = entity(protocol('note'), (ctx) => {
    const state = ctx.state({ text: '' })
    return { set: (text) => (state.text = text) }
  })
  const notes = entities(cluster.system('a'), note, { shards: 1 })
  for (let i = 0; i < 5; i++) await cluster.during(notes.get(`k${i}`).ask('set', `noted ${i}`, ASK))
  const [files] = await stopped(cluster)
  for (let at = 0; at < files.get(LOG).findLastIndex(Boolean); at += 67) {
    const { count, doubted, warnings } = await recover(flipped(files, at))
    t.true(count('noted') >= 5 - doubted.length, `${at}: ${warnings}`)
  }
})
