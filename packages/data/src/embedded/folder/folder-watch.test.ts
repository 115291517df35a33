// [slow] [release] [real time]
import { cpSync, existsSync, mkdtempSync, readdirSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import test from 'ava'
import { keyspace, store } from '../../index.ts'
import { ASK } from '../../testing/simulated.ts'
import { nodeFolderOf } from './node-folder.ts'

const VALUE = 'x'.repeat(20_000)

/** A lone node with a log, a snapshot and a row file, and an older copy of its folder. */
async function loneNode(t) {
  const root = mkdtempSync(join(tmpdir(), 'troupe-watch-'))
  const [folder, old] = [join(root, 'data'), join(root, 'old')]
  let system = null
  let rows = null
  let written = 0
  const start = async (name = 'rows') => {
    system = await createSystem({ name: 'a', log: false })
    store(system, { disk: nodeDisk(folder), memoryBytes: 256 * 1024 })
    rows = keyspace(system, name, { shards: 1 })
  }
  const write = async (count, options = ASK) => {
    for (let i = 0; i < count; i++, written++) await rows.put(`k${written}`, VALUE, options)
  }
  t.teardown(async () => {
    await system.stop()
    rmSync(root, { recursive: true, maxRetries: 5 })
  })
  await start()
  await write(30)
  await system.stop()
  cpSync(folder, old, { recursive: true })
  await start()
  await write(5)
  const { watch } = nodeFolderOf(system, nodeDisk(folder))
  const missingAfterRestart = async () => {
    await system.stop()
    rmSync(join(folder, 'rows'), { recursive: true })
    await start()
    let found = 0
    for await (const _ of rows.list(ASK)) found++
    return written - found
  }
  const named = (pattern) => {
    const names = readdirSync(folder, { recursive: true }).filter((name) => pattern.test(name))
    t.not(names.length, 0)
    return names.map((name) => join(folder, name))
  }
  const problem = async () => (await store(system).status(ASK)).nodes[0].problem
  const dropAndDelete = async () => {
    await system.stop()
    await start('other')
    await write(1)
    await store(system).deleteType('rows', ASK)
  }
  return { folder, old, write, watch, named, problem, missingAfterRestart, dropAndDelete }
}

const removeAll = (paths) => paths.map((path) => rmSync(path, { recursive: true, force: true, maxRetries: 5 }))

const MISHAPS = {
  'its folder is deleted': ({ folder }) => removeAll([folder]),
  'its folder is deleted while it is busy': ({ folder, write }) => {
    removeAll([folder])
    return write(40)
  },
  'its folder is replaced by an old copy': ({ folder, old }) => {
    renameSync(folder, `${folder}-gone`)
    renameSync(old, folder)
  },
  'its log is truncated': ({ named }) => truncateSync(named(/groups\.\d+$/).at(-1), 100),
  'its log is truncated while it is busy': (node) => {
    MISHAPS['its log is truncated'](node)
    return node.write(1)
  },
  'its snapshots are deleted': ({ named }) => removeAll(named(/snapshot\.\d+$/)),
  'its row files are deleted': ({ named }) => removeAll(named(/\.mdb$/)),
}

for (const [what, happen] of Object.entries(MISHAPS))
  test.serial(`a lone node loses no write when ${what}`, async (t) => {
    const node = await loneNode(t)
    await happen(node)

    await node.watch.check()
    // The first check fails if the mishap has hit a snapshot in progress.
    await node.watch.check()

    t.is(await node.problem(), null)
    node.named(/\.mdb$/)
    await node.write(1)
    t.is(await node.missingAfterRestart(), 0)
  })

for (const what of ['its folder is deleted', 'its folder is replaced by an old copy', 'its snapshots are deleted'])
  test.serial(`a lone node loses no write when ${what} just before a graceful stop`, async (t) => {
    const node = await loneNode(t)

    MISHAPS[what](node)

    t.is(await node.missingAfterRestart(), 0)
  })

test.serial('the deletion of a type removes its row files', async (t) => {
  const node = await loneNode(t)
  const files = node.named(/\.mdb$/)

  await node.dropAndDelete()

  t.deepEqual(files.filter(existsSync), [])
})

test.serial('a node stops acknowledging when its folder cannot be made again', async (t) => {
  const { folder, watch, write, problem } = await loneNode(t)
  renameSync(folder, `${folder}-gone`)
  writeFileSync(folder, '')

  await watch.check()

  t.regex(await problem(), /the data folder is gone or unreadable/)
  await t.throwsAsync(write(1, { timeoutMs: 300 }))
})

test.serial('a node writes no log into a new folder that another owner has locked', async (t) => {
  const { folder, old, watch, write, problem } = await loneNode(t)
  const other = `${old}-other`
  const lock = await nodeDisk(other).lock('store-log.groups')
  t.teardown(() => lock.release())
  renameSync(folder, `${folder}-gone`)
  renameSync(other, folder)

  await watch.check()

  const logs = () => readdirSync(folder).filter((name) => /\.groups\.\d|\.node$/.test(name))
  const before = logs()
  t.regex(await problem(), /the data folder was replaced, and process \d+/)
  await t.throwsAsync(write(1, { timeoutMs: 300 }))
  t.deepEqual(logs(), before)
})
