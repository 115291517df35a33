// [slow]
import { buffer } from 'node:stream/consumers'
import { readFolders, store } from '@troupe/data'
import { World } from '@troupe/testkit'
import test from 'ava'
import { MemoryBlocks } from '../blocks/blocks.ts'
import { FileSystem } from '../file-system.ts'
import { filesOf } from '../library.ts'
import { BLOCK_BYTES, blockIdOf } from '../model/block.ts'
import { packIds } from '../model/packed-ids.ts'
import { deletionOf } from '../names/deletions.ts'
import { joinStoredNames, RETENTION } from '../names/rows.ts'
import { startStorage } from './storage.ts'

const MINUTE = 60_000
const HOUR = 3_600_000
const DAY = 86_400_000

test('deleted, replaced and unfinished files free their blocks within minutes, and shared blocks stay', async (t) => {
  const site = await started()
  const { world, files } = site
  for (const [path, number] of Object.entries({ a: 1, b: 2, c: 3, d: 4, 'e/f/g': 5, same: 1 }))
    await world.during(files.write(path, contentOf(number)))
  async function* broken() {
    yield Buffer.alloc(BLOCK_BYTES, 7)
    throw new Error('broken')
  }
  await t.throwsAsync(world.during(files.write('h', broken())))
  await world.during(files.delete('a'))
  await world.during(files.write('b', contentOf(6)))
  await world.during(files.move('d', 'c', { overwrite: true }))
  await world.during(files.delete('e/', { recursive: true }))
  await world.advance(4 * MINUTE)

  t.is(site.blocks.ids.size, 3)
  for (const [path, number] of Object.entries({ same: 1, b: 6, c: 4 }))
    t.deepEqual(await site.read(path), contentOf(number))
  t.is((await world.during(files.status())).unknownBlocks, 0)
})

test('a shared block stays for two minutes after its last file, because a copy of that may be under way', async (t) => {
  const { world, files, blocks } = await started()
  for (const path of ['a', 'b']) await world.during(files.write(path, contentOf(1)))
  await world.during(files.delete('a'))
  await world.advance(1.9 * MINUTE)
  await world.during(files.delete('b'))
  await world.advance(1.9 * MINUTE)
  t.is(blocks.ids.size, 1)
  await world.advance(MINUTE)
  t.is(blocks.ids.size, 0)
})

test('a restore of older names frees no later block, and can be corrected', async (t) => {
  const { site, monday, tuesday } = await withBackups()
  await site.restore(monday)
  await site.world.advance(10 * MINUTE)
  t.is((await site.world.during(site.files.status())).unknownBlocks, 2)
  t.regex(site.logs.join(), /2 blocks belong to no file/)

  await site.restore(tuesday)
  t.deepEqual([await site.read('new'), await site.read('again')], [contentOf(3), contentOf(2)])
})

test('unknown blocks are freed after a week, or by a purge [release]', async (t) => {
  for (const isPurged of [false, true]) {
    const { site, monday } = await withBackups()
    await site.restore(monday)
    await site.world.advance(4 * MINUTE)
    site.world.setClock('a', { stepMs: 6.9 * DAY })
    await site.world.advance(MINUTE)
    t.is(site.blocks.ids.size, 3)

    if (isPurged) await site.world.during(site.files.purge())
    else site.world.setClock('a', { stepMs: 0.1 * DAY })
    await site.world.advance(4 * MINUTE)
    t.is((await site.world.during(site.files.status())).unknownBlocks, 0)
    t.is(site.blocks.ids.size, 1)
    t.deepEqual(await site.read('old'), contentOf(1))
  }
})

for (const deleted of ['folder/file', 'folder/'])
  test(`a restored deletion of ${deleted} spares a block that was stored again seconds after it`, async (t) => {
    const site = await started()
    const { world, files } = site
    await world.during(files.write('folder/file', contentOf(1)))
    await world.during(files.delete(deleted, { recursive: true }))
    const first = await site.backUp()
    await world.advance(20_000)
    await world.during(files.write('again', contentOf(1)))
    const second = await site.backUp()
    await site.restore(first)
    await world.advance(4 * MINUTE)
    await site.restore(second)
    t.deepEqual(await site.read('again'), contentOf(1))
  })

test('a restored record of unknown blocks is kept if it is overdue [release]', async (t) => {
  const { site, monday, tuesday } = await withBackups()
  await site.restore(monday)
  await site.world.advance(4 * MINUTE)
  const withRecord = await site.backUp()
  await site.restore(tuesday)
  await site.restore(withRecord, 8 * DAY)
  await site.world.advance(5 * MINUTE)
  t.is((await site.world.during(site.files.status())).unknownBlocks, 2)

  await site.restore(tuesday)
  t.deepEqual(await site.read('new'), contentOf(3))
})

for (const [upHours, downHours, leastDays, mostDays] of [
  [1, 0, 7, 7.1],
  [23, 0, 7, 8],
  [8, 16, 7, 8],
  [1, 71, 7, 13],
])
  test(`unknown blocks are freed after their week on a node that is up for ${upHours} h and down for ${downHours} h${upHours + downHours === 1 ? ' [release]' : ''}`, async (t) => {
    const { site, monday } = await withBackups()
    await site.restore(monday)
    await site.world.advance(4 * MINUTE)
    const startMs = site.wallMs()
    const days = () => (site.wallMs() - startMs) / DAY
    while (site.blocks.ids.size === 3 && days() < mostDays) {
      await site.restart(downHours * HOUR)
      await site.skip(0)
      if (site.blocks.ids.size === 3) await site.skip(upHours * HOUR)
    }

    t.is(site.blocks.ids.size, 1)
    t.true(days() >= leastDays - 0.01, `freed after ${days()} days`)
    t.deepEqual(await site.read('old'), contentOf(1))
  })

test('each restore of a backup begins the week of its unknown blocks again', async (t) => {
  const { site, monday, tuesday } = await withBackups()
  await site.restore(monday)
  await site.world.advance(4 * MINUTE)
  await site.skip(6.9 * DAY)
  const nearlyDue = await site.backUp()
  await site.restore(tuesday)
  await site.skip(0)

  for (let i = 0; i < 2; i++) {
    await site.restore(nearlyDue)
    await site.skip(0)
    await site.skip(6.9 * DAY)
    t.is(site.blocks.ids.size, 3)
  }
  await site.skip(0.1 * DAY)
  t.is(site.blocks.ids.size, 1)
})

test('a backup of 0.4.0, which has no mark, begins the week of its unknown blocks again', async (t) => {
  const { site, monday, tuesday } = await withBackups()
  await site.restore(monday)
  await site.world.advance(4 * MINUTE)
  await site.skip(6.9 * DAY)
  await site.world.during(site.names.delete(RETENTION))
  await site.restore(await site.backUp())
  site.blocks.label = { ...site.blocks.label, markSerial: 0 }
  await site.skip(0)
  await site.skip(6.9 * DAY)

  await site.restore(tuesday)
  t.deepEqual(await site.read('new'), contentOf(3))
})

test('a week that ends while the cluster is off is extended by a day', async (t) => {
  const { site, monday } = await withBackups()
  await site.restore(monday)
  await site.world.advance(4 * MINUTE)
  await site.restart(21 * DAY)
  await site.skip(0)
  await site.restart()
  await site.skip(0.9 * DAY)
  t.is(site.blocks.ids.size, 3)

  await site.skip(0.1 * DAY)
  t.is(site.blocks.ids.size, 1)
})

test('a clock that was ahead at a restore does not delay the week of later unknown blocks', async (t) => {
  const { site, tuesday } = await withBackups()
  await site.skip(365 * DAY)
  await site.restore(tuesday)
  await site.world.advance(4 * MINUTE)
  await site.skip(-365 * DAY)
  await site.blocks.write(blockIdOf(contentOf(9)), contentOf(9))
  await site.restart()
  await site.world.advance(4 * MINUTE)
  await site.skip(6.9 * DAY)
  t.is(site.blocks.ids.size, 4)

  await site.skip(0.1 * DAY)
  t.is(site.blocks.ids.size, 3)
})

test('a replica that misses the end of its week is freed minutes later', async (t) => {
  const { site, monday } = await withBackups()
  await site.restore(monday)
  await site.world.advance(4 * MINUTE)
  site.blocks.discard = () => Promise.reject(new Error('the node restarts'))
  await site.skip(7 * DAY)
  delete site.blocks.discard
  await site.world.advance(3 * MINUTE)

  t.is(site.blocks.ids.size, 1)
})

test('a replica that is seconds younger than its deletion is freed, as after a late put or with clock skew [release]', async (t) => {
  const { world, files, blocks } = await started()
  await world.advance(1_000)
  await world.during(files.write('file', contentOf(1)))
  await world.during(files.delete('file'))
  await world.advance(25_000)
  await blocks.write(blockIdOf(contentOf(1)), contentOf(1))
  await world.advance(3 * MINUTE)
  t.is(blocks.ids.size, 0)
})

test('a purge frees a block that a recent deletion has spared [release]', async (t) => {
  const site = await started()
  const { world } = site
  await world.during(site.files.write('file', contentOf(1)))
  await world.during(site.files.delete('file'))
  await site.restore(await site.backUp())
  await world.advance(5_000)
  await site.blocks.write(blockIdOf(contentOf(1)), contentOf(1))
  await world.during(site.files.purge())
  await world.advance(4 * MINUTE)
  t.is(site.blocks.ids.size, 0)
})

test('a purge is refused under other names, is cancelled by them, and logs its count [release]', async (t) => {
  const { site, monday } = await withBackups()
  await site.restore(monday)
  const { world, files, blocks, logs } = site
  const { label } = blocks
  for (const waitMs of [0, MINUTE]) {
    await world.during(files.purge())
    await world.advance(waitMs)
    await blocks.relabel({ namesCreatedMs: -1 })
    await t.throwsAsync(world.during(files.purge()), { code: 'UNAVAILABLE' })
    await world.advance(MINUTE)
    await blocks.relabel(label)
    await world.advance(4 * MINUTE)
    t.is(blocks.ids.size, 3)
    t.regex(logs.splice(0).join(), /purge is cancelled/)
  }
  await world.during(files.purge())
  await world.advance(4 * MINUTE)
  t.regex(logs.join(), /purge frees 2 blocks/)
})

test('the record of a large file and its list are freed a day after its blocks [release]', async (t) => {
  const { world, files, blocks, names } = await started()
  await world.during(files.write('file', contentOf(1)))
  const list = packIds([blockIdOf(contentOf(2))])
  for (const bytes of [contentOf(2), list]) await blocks.write(blockIdOf(bytes), bytes)
  await world.advance(1_000)
  const [record] = deletionOf(world.nodes.get('a').system, { blocks: packIds([blockIdOf(list)]), isIndexed: true })
  await world.during(names.batch([record]))
  await world.advance(4 * MINUTE)
  t.is(blocks.ids.size, 2)
  t.is((await world.during(files.status())).unknownBlocks, 0)
  world.setClock('a', { stepMs: DAY })
  await world.advance(MINUTE)
  t.is(blocks.ids.size, 1)
  t.is(await world.during(names.get(record.key)), undefined)
})

test('the names are recovered from the folder of a stopped node', async (t) => {
  const site = await started()
  await site.world.during(site.files.write('file', contentOf(1)))
  await site.world.during(site.world.stop('a'))
  const folder = site.world.files('a')
  const open = async (name) => ({
    sizeBytes: folder.get(name).length,
    read: async (at, length) => folder.get(name).slice(at, at + length),
    close: async () => {},
  })
  const recovery = await readFolders({ a: { list: async () => [...folder.keys()], open } })
  await site.restore(await buffer(recovery.backup()))

  t.deepEqual(await site.read('file'), contentOf(1))
})

/** Monday's backup has the record of a deletion, whose block is stored again on Tuesday. */
async function withBackups() {
  const site = await started()
  const { world, files } = site
  await world.during(files.write('old', contentOf(1)))
  await world.during(files.write('deleted', contentOf(2)))
  await world.during(files.delete('deleted'))
  const monday = await site.backUp()
  await world.advance(4 * MINUTE)
  await world.during(files.write('again', contentOf(2)))
  await world.during(files.write('new', contentOf(3)))
  return { site, monday, tuesday: await site.backUp() }
}

function contentOf(number) {
  return Buffer.alloc(10_000, `${number} `)
}

async function started() {
  const world = new World({ seed: 1 })
  let skippedMs = 0
  const site = {
    world,
    logs: [],
    read: (path) => world.during(buffer(site.files.read(path))),
    backUp: () => world.during(buffer(site.store.backup())),
    wallMs: () => world.nodes.get('a').system.clock.wall(),
    /** Steps the clock, and waits for a round of the collector. */
    async skip(ms) {
      skippedMs += ms
      world.setClockError('a', skippedMs)
      await world.advance(35_000)
    },
    async restart(downMs = 0) {
      await world.during(world.stop('a'))
      skippedMs += downMs
      world.setClockError('a', skippedMs)
      await world.during(world.boot('a'))
    },
    async restore(backup, downMs = 0) {
      await world.during(world.stop('a'))
      await world.advance(downMs)
      world.wipe('a')
      await world.during(world.boot('a'))
      await world.during(site.store.restore(() => [backup]))
    },
  }
  world.add('a', async (node) => {
    const system = await node.createSystem({ transport: undefined, log: (_level, _path, line) => site.logs.push(line) })
    site.store = store(system, { disk: node.disk })
    const names = joinStoredNames(system, true)
    site.names = names
    site.blocks ??= new MemoryBlocks({ wall: () => world.nodes.get('a').system.clock.wall() })
    startStorage(system, { names, blocks: site.blocks, minCopies: 1 })
    site.files = filesOf(new FileSystem({ system, names }, 1))
  })
  await world.start()
  return site
}
