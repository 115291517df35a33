// [slow] [release] [real time]

import { createHash, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { cp, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { keyspace } from '@troupe/data'
import { Majority } from '@troupe/strategies/replication'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import { BlockDisk } from '../blocks/block-disk.ts'
import { FileSystem } from '../file-system.ts'
import { filesOf } from '../library.ts'
import { startStorage } from '../maintenance/storage.ts'
import { scratch, until } from '../testing/test-cluster.ts'
import { openDataFolder } from './data-folder.ts'
import { startMemoryCluster } from './memory-cluster.ts'

const NODES = ['s1', 's2', 's3']
const CONTENTS = [...Array.from({ length: 40 }, () => randomBytes(8_000)), randomBytes(1_500_000)]

async function writeFormat4(folder) {
  const network = memoryNetwork()
  const partition = { name: 'together', isOrdered: true, positionOf: () => '', starts: () => [''] }
  const seeds = NODES.map((name) => `memory://${name}`)
  const start = async (name, i) => {
    const system = await createSystem({
      name,
      seeds,
      transport: network.transport(seeds[i]),
      membership: { minMembers: 3 },
      log: false,
    })
    const disk = nodeDisk(join(folder, name, 'keyspace'))
    const names = keyspace(system, 'names', { partition, replicate: new Majority({ copies: 5 }), shards: 1, disk })
    startStorage(system, { names, blocks: await BlockDisk.open(join(folder, name, 'blocks')) })
    return { system, names }
  }
  const nodes = await Promise.all(NODES.map(start))
  await nodes[0].names.get('', { timeoutMs: 60_000 })
  const files = filesOf(new FileSystem(nodes[0]))
  for (const [i, content] of CONTENTS.entries()) await files.write(`d/${i}`, content)
  await Promise.all(nodes.map(({ system }) => system.stop()))
  await writeFile(join(folder, 'cluster.json'), '{"format":4,"size":3}')
}

test('the names of format 2 are migrated beside a keyspace that was never initialized', async (t) => {
  const folder = await scratch(t)
  await writeFile(join(folder, 'cluster.json'), '{"format":3,"size":3}')
  for (const node of NODES) await mkdir(join(folder, node, 'keyspace'), { recursive: true })
  await t.throwsAsync(openDataFolder(folder, 3), { message: /cannot migrate/ })

  const value = { blocks: '', sizeBytes: 0, sha256: '', type: 'text/plain', modifiedMs: 1 }
  const json = JSON.stringify({ key: 'file', entry: { counter: 1, writer: 'a', value } })
  for (const node of NODES) {
    await mkdir(join(folder, node, 'names'))
    await writeFile(
      join(folder, node, 'names', 'a.json'),
      `${json}\n${createHash('sha256').update(json).digest('hex')}`,
    )
  }
  await (await openDataFolder(folder, 3)).release()
  const cluster = await startMemoryCluster({ folder, size: 3, port: 0, log: false })
  t.like(await filesOf(cluster.files).stat('file').finally(cluster.stop), { type: 'text/plain' })
})

test('a folder of format 4 is migrated whole or not at all, and once, wherever a crash interrupts that', async (t) => {
  const [folder, saved] = [await scratch(t), await scratch(t)]
  const layout = join(folder, 'cluster.json')
  await writeFormat4(folder)
  for (const node of NODES) await rename(join(folder, node, 'keyspace'), join(saved, node))
  const putBack = (nodes) =>
    Promise.all(nodes.map((node) => cp(join(saved, node), join(folder, node, 'keyspace'), { recursive: true })))
  const opened = async (use) => {
    await (await openDataFolder(folder, 3)).release()
    t.false(existsSync(join(folder, 's1', 'keyspace')))
    const cluster = await startMemoryCluster({ folder, size: 3, port: 0, log: false })
    await use(filesOf(cluster.files)).finally(cluster.stop)
  }

  await putBack(['s1'])
  await t.throwsAsync(openDataFolder(folder, 3), { message: /too few nodes have an intact replica/ })
  t.regex(await readFile(layout, 'utf8'), /"format":4/)

  // A node that cannot open its blocks interrupts the first attempt.
  await putBack(['s2', 's3'])
  const blocks = join(folder, 's3', 'blocks')
  await rename(blocks, `${blocks}-away`)
  await writeFile(blocks, '')
  await t.throwsAsync(openDataFolder(folder, 3), { message: /cannot migrate/ })
  const interrupted = await readFile(layout, 'utf8')
  t.regex(interrupted, /"format":5/)
  await rm(blocks)
  await rename(`${blocks}-away`, blocks)
  await (await openDataFolder(folder, 3)).release()

  // A crash after the copy.
  await putBack(NODES)
  await writeFile(layout, interrupted)
  await opened(async (files) => {
    for (const [i, content] of CONTENTS.entries()) t.true(content.equals(await buffer(files.read(`d/${i}`))))
    await until('the blocks belong to these names', async () => (await files.status()).isWhole)
    await files.delete('d/0')
  })

  // Old folders are copied back.
  await putBack(NODES)
  await t.throwsAsync(openDataFolder(folder, 3), { message: /names of an earlier format/ })

  // A crash before the deletion of the old names.
  await writeFile(layout, '{"format":5,"size":3,"isCleaning":true}')
  await opened((files) => t.throwsAsync(files.stat('d/0'), { code: 'NOT_FOUND' }))
})
