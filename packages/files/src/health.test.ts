// [slow] [real time]
import { randomBytes } from 'node:crypto'
import { readdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { faultsOf } from '@troupe/console'
import { createSystem } from '@troupe/core'
import test from 'ava'
import { BlockDisk } from './blocks/block-disk.ts'
import { actorName, nodeOf } from './blocks/block-store.ts'
import { LivingStores } from './blocks/living-stores.ts'
import { Scrubber } from './blocks/scrubber.ts'
import { FileSystem } from './file-system.ts'
import { startGateway } from './gateway/gateway.ts'
import { startStorage } from './maintenance/storage.ts'
import { blockIdOf } from './model/block.ts'
import { joinStoredNames } from './names/rows.ts'
import { cli } from './testing/cli.ts'
import { Captured, read, scratch, testCluster, until } from './testing/test-cluster.ts'

const fileFaults = async (system) => (await faultsOf(system)).filter(({ kind }) => kind.startsWith('files-'))
const filesOf = async (folder, id) => (await readdir(folder, { recursive: true })).filter((path) => path.includes(id))

test.serial(
  'a file whose replicas are all corrupt is lost by path, and keeps them until it is stored again',
  async (t) => {
    const { cluster, client, view, folder } = await testCluster(t)
    const content = randomBytes(20_000)
    await client.put('books/ledger', [content], null)
    await client.put('books/intact', [randomBytes(20_000)], null)
    await until('it is whole', async () => (await client.status()).isWhole)
    const [id] = await view.blocksOf('books/ledger')
    for (const path of await filesOf(folder, id)) await writeFile(join(folder, path), 'rot')

    const out = new Captured()
    t.is(await cli(['--gateway', cluster.url, 'scrub'], out, new Captured()), 1)
    t.regex(out.text, /found 3 damaged ones\nlost: books\/ledger\n$/)
    t.like(await client.status(), { isWhole: false, lost: { count: 1 } })
    // A survey omits the faults of a node whose report is late.
    let faults = []
    await until('the loss is reported', async () => {
      faults = await fileFaults(cluster.observer)
      return faults.length > 0
    })
    const [fault] = faults
    t.like(fault, { severity: 'critical', kind: 'files-lost' })
    t.regex(fault.cause, /1 file: "books\/ledger"$/)
    t.is((await filesOf(folder, `${id}.corrupt`)).length, 3)

    await client.put('books/ledger', [content], null)
    await until('it is whole again', async () => (await client.status()).isWhole)
    t.deepEqual(await fileFaults(cluster.observer), [])
    t.deepEqual(await filesOf(folder, '.corrupt'), [])
  },
)

test.serial('a lost file has a checksum of zeros, also after a move, until it is stored again [release]', async (t) => {
  const { cluster, client, folder } = await testCluster(t)
  const checksums = async (path) => {
    const body = '<propfind xmlns="DAV:"><prop><checksums xmlns="http://owncloud.org/ns"/></prop></propfind>'
    const response = await fetch(cluster.url + path, { method: 'PROPFIND', headers: { Depth: '1' }, body })
    return (await response.text()).match(/(?<=SHA1:)\w+/g)
  }
  const content = randomBytes(20_000)
  await client.put('d/a', [content], null)
  await client.put('d/b', [randomBytes(20_000)], null)
  const [a, b] = await checksums('/d/')
  for (const path of await filesOf(folder, blockIdOf(content))) await rm(join(folder, path))
  await cluster.files.scrub()
  await cluster.files.move('d/', 'e/')

  t.deepEqual(await checksums('/e/'), ['0'.repeat(40), b])
  t.deepEqual(await checksums('/e/a'), ['0'.repeat(40)])
  await client.put('e/a', [content], null)
  t.deepEqual(await checksums('/e/'), [a, b])
})

test.serial('a node whose block folder is deleted gets its replicas back without a command', async (t) => {
  const { cluster, client, view, folder } = await testCluster(t, undefined, { periodMs: 300 })
  const content = randomBytes(20_000)
  await client.put('file', [content], null)
  const [id] = await view.blocksOf('file')
  const [holder] = LivingStores.of(cluster.observer).order(id)

  // The node may write its label meanwhile.
  await rm(join(folder, holder, 'blocks'), { recursive: true, maxRetries: 5 })

  await until('it is rebuilt', async () => (await view.healed()) === 1)
  t.is((await filesOf(folder, id)).length, 3)
  t.true((await read(client, 'file')).equals(content))
})

test.serial('blocks stay when their node starts with other names, and a fault says so', async (t) => {
  const folder = await scratch(t)
  const startAndWrite = async () => {
    const system = await createSystem({ name: 'alone', log: false })
    t.teardown(() => system.stop())
    const names = joinStoredNames(system, true, undefined, true)
    const blocks = await BlockDisk.open(folder)
    startStorage(system, { names, blocks, minCopies: 1, timing: { periodMs: 10, unusedMs: 60_000 } })
    const files = new FileSystem({ system, names }, 1)
    await files.put('d/file', [randomBytes(20_000)], 'text/plain')
    return { system, names, blocks, files }
  }
  await (await startAndWrite()).system.stop()
  const { system, names, blocks, files } = await startAndWrite()
  blocks.discard = async () => t.fail('a block was taken for unused')

  // Each search begins by deleting the rows of removed folders, so the third has followed two whole ones.
  for (let search = 0; search < 3; search++) {
    await files.makeFolder('gone/')
    await files.removeFolder('gone/', true)
    await until('a search', async () => (await names.list({ prefix: 'detached:' })[Symbol.asyncIterator]().next()).done)
  }
  t.like(await files.status(), { isWhole: false, foreign: ['alone'] })
  t.regex((await fileFaults(system))[0].cause, /other names/)
  await t.throwsAsync(files.list(''), { code: 'UNAVAILABLE' })
  const gateway = await startGateway(files, { port: 0 })
  t.teardown(() => gateway.close(0))
  const listing = await fetch(gateway.url, { method: 'PROPFIND', headers: { Depth: '1' } })
  t.is(listing.status, 503)
  t.regex(await listing.text(), /lacks the names/)
})

test('a replica that cannot be opened counts as lost, until it can again', async (t) => {
  const folder = await scratch(t)
  const blocks = await BlockDisk.open(folder)
  const bytes = randomBytes(100)
  const id = blockIdOf(bytes)
  const shelf = join(folder, id.slice(0, 2))
  await blocks.write(id, bytes)
  await rename(shelf, `${shelf}-away`)
  await writeFile(shelf, '')

  t.like(await new Scrubber(blocks).scrub(0, 256), { checked: 0, damaged: 1 })
  await rm(shelf)
  await rename(`${shelf}-away`, shelf)
  t.like(await new Scrubber(blocks).scrub(0, 256), { checked: 1, damaged: 0 })
})

test('the name of an actor tells any name of its node', (t) => {
  for (const node of ['s1', 'a:b/c', '~0041', 'kö 🍵'])
    t.is(nodeOf({ path: `/user/${actorName('blocks', node, 'z:1')}` }), node)
})
