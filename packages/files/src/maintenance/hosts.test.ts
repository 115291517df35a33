// [slow]
import { buffer } from 'node:stream/consumers'
import { faultsOf } from '@troupe/console'
import { readinessOf } from '@troupe/core/internal/operations'
import { diskReserveBytes, store } from '@troupe/data'
import { World } from '@troupe/testkit'
import test from 'ava'
import { MemoryBlocks } from '../blocks/blocks.ts'
import { FileSystem } from '../file-system.ts'
import { filesOf } from '../library.ts'
import { blockIdOf } from '../model/block.ts'
import { unpackIds } from '../model/packed-ids.ts'
import { joinStoredNames } from '../names/rows.ts'
import { startStorage } from './storage.ts'

const FILES = 12
const MIB = 2 ** 20
const MINUTE = 60_000

for (const [trouble, write] of [
  ['fails', () => Promise.reject(new Error('the disk is broken'))],
  ['hangs', () => new Promise(() => {})],
])
  test(`writes continue while the disk of one host in three ${trouble}, and the third replicas follow`, async (t) => {
    const { world, on, blocks, writeAll } = await started('abc')
    t.true((await world.during(on.a.status())).isWhole)
    blocks.c.write = write
    const startMs = world.nowMs
    await writeAll()
    t.true(world.nowMs - startMs < 3_000)
    t.like(await world.during(on.a.status()), { isWhole: false, endangered: { count: FILES } })

    delete blocks.c.write
    await world.advance(40_000)
    t.is(blocks.c.ids.size, FILES)
  })

test('a deleted file frees its blocks although the clock of its gateway is minutes behind', async (t) => {
  const { world, on, blocks } = await started('abc')
  world.setClock('c', { stepMs: -5 * MINUTE })
  await world.advance(10_000)
  await world.during(on.c.write('file', contentOf(0)))
  await world.during(on.c.delete('file'))
  await world.advance(3 * MINUTE)
  t.is(blocks.a.ids.size + blocks.b.ids.size + blocks.c.ids.size, 0)
})

test('a write fails with one replica, and with two if minCopies is 3', async (t) => {
  const { world, on, blocks } = await started('abc', { c: 3 })
  blocks.a.write = () => Promise.reject(new Error('the disk is broken'))
  await t.throwsAsync(world.during(on.c.write('file', contentOf(0))), {
    message: /needs 3 storage nodes, but a has failed .*the disk is broken/,
  })
  blocks.b.write = blocks.a.write
  await t.throwsAsync(world.during(on.a.write('file', contentOf(0))), { message: /needs 2 storage nodes/ })
})

for (const minCopies of [1, 2])
  test(`files with two replicas are endangered although minCopies is ${minCopies}, also after a restart`, async (t) => {
    const { world, on, writeAll } = await started('abc', { a: minCopies, b: minCopies, c: minCopies })
    await writeAll()
    await world.during(world.stop('c'))
    for (const name of 'ab') {
      await world.during(world.stop(name))
      await world.during(world.boot(name))
    }
    await world.advance(MINUTE)
    t.like(await world.during(on.a.status()), { isWhole: false, endangered: { count: FILES } })
  })

test('with a minCopies of 1, a cluster that has never had a third node is whole', async (t) => {
  const { world, on, writeAll } = await started('ab', { a: 1, b: 1 })
  await writeAll()
  t.is((await world.during(on.a.status())).endangered.count, 0)
})

test('the blocks of a stopped host are rebuilt after 90 s, and a last replica immediately', async (t) => {
  const { world, blocks, writeAll } = await started('abcd')
  await writeAll()
  const replicas = () => blocks.a.ids.size + blocks.b.ids.size + blocks.c.ids.size
  const before = replicas()
  await world.during(world.stop('d'))
  await world.advance(5_000)
  t.is(replicas(), before)

  const id = unpackIds(blocks.d.ids.packed()).find((id) => blocks.a.ids.has(id))
  await blocks.a.remove(id)
  blocks.a.onLoss(id, 'missing')
  await world.advance(5_000)
  t.is(replicas(), before + 1)

  await world.advance(90_000)
  t.is(replicas(), 3 * FILES)
})

test('a host that has lost its blocks is ready only when it has them again', async (t) => {
  const { world, blocks, writeAll } = await started('abc')
  await writeAll()
  await world.during(world.stop('c'))
  blocks.c = new MemoryBlocks(world.nodes.get('a').system.clock)
  blocks.c.write = async (...args) => {
    await new Promise((resolve) => world.nodes.get('c').system.after(3_000, resolve))
    return MemoryBlocks.prototype.write.apply(blocks.c, args)
  }
  await world.during(world.boot('c'))
  const isReady = async () =>
    (await world.during(readinessOf(world.nodes.get('c').system, {}))).every(({ isReady }) => isReady)
  for (let i = 0; i < 100 && !(await isReady()); i++) await world.advance(250)

  t.true(await isReady())
  t.is(blocks.c.ids.size, FILES)
})

test('blocks leave the reserve of the store, their refusal is a fault, and deletes end it', async (t) => {
  const { world, on, blocks, free, faults } = await started('a', { a: 1 })
  await world.during(Promise.all(range(150).map((i) => on.a.write(`notes/${i}`, Buffer.alloc(8_000, i)))))
  free.a = () => (10 - blocks.a.ids.size) * MIB
  await world.advance(1_000)
  const writes = range(12).map((i) => on.a.write(`videos/${i}`, Buffer.alloc(MIB, i)))
  const results = await world.during(Promise.allSettled(writes))
  t.deepEqual(new Set(results.map(({ reason }) => reason?.code)), new Set([undefined, 'DISK_FULL']))
  const { system } = world.nodes.get('a')
  t.true(diskReserveBytes(system) > 2 * MIB && free.a() > diskReserveBytes(system))
  t.is(diskReserveBytes(system, 1_000 * MIB), 0, 'the store is not on a disk of another size')

  await world.advance(1_000)
  t.regex(await faults(), /uploads of files are refused.*a is out of disk space for blocks/)
  await world.during(on.a.delete('videos/', { recursive: true }))
  await world.advance(4 * MINUTE)
  t.notRegex(await faults(), /refused|out of disk space/)
  await world.during(on.a.write('video', Buffer.alloc(MIB)))
})

test('below the reserve, small files are refused in each folder, and reads, locks and deletes work', async (t) => {
  const { world, on, blocks, locks, free } = await started('a', { a: 1 })
  await world.during(on.a.write('folder/file', contentOf(1)))
  free.a = () => 1
  await world.advance(MINUTE)
  for (const path of ['note', 'folder/note'])
    await t.throwsAsync(world.during(on.a.write(path, 'text')), { code: 'DISK_FULL' })

  t.deepEqual(await world.during(buffer(on.a.read('folder/file'))), contentOf(1))
  await world.during(
    locks.a.add({ name: 'folder/file', isExclusive: true, isDeep: false, owner: '', timeoutMs: 1_000 }),
  )
  await world.during(on.a.delete('folder/file'))
  t.true((await world.during(on.a.list().next())).done)
  await world.advance(3 * MINUTE)
  t.is(blocks.a.ids.size, 0)
})

test('a full host is a warning, and takes its blocks from the stand-ins when it has room [release]', async (t) => {
  const { world, on, blocks, free, faults, writeAll } = await started('abcd')
  free.d = () => MIB
  await writeAll()
  await world.advance(MINUTE)
  t.regex(await faults(), /^d is out of disk space for blocks[^|]*$/)
  t.like(await world.during(on.a.status()), { isWhole: true, nodes: { 3: { blocks: 0 } } })

  delete free.d
  await world.advance(40_000)
  t.true(blocks.d.ids.size > 0)
  t.is(blocks.a.ids.size + blocks.b.ids.size + blocks.c.ids.size + blocks.d.ids.size, 3 * FILES)
})

test('a host that returns gets only the blocks that it has missed, and frees those deleted meanwhile [release]', async (t) => {
  const { world, on, blocks, writeAll } = await started('abcd')
  await writeAll()
  await world.during(world.stop('d'))
  for (const i of range(FILES / 2)) await world.during(on.a.write(`${i}`, contentOf(FILES + i)))
  await world.advance(3 * MINUTE)
  const known = unpackIds(blocks.d.ids.packed())
  const writes = callsOf(blocks.d, 'write')
  await world.during(world.boot('d'))
  await world.advance(MINUTE)

  t.true(writes.length > 0 && writes.every(([id]) => !known.includes(id)))
  t.is(blocks.a.ids.size + blocks.b.ids.size + blocks.c.ids.size + blocks.d.ids.size, 3 * FILES)
})

for (const [absent, restarted] of ['da', 'ab'])
  test(`host ${absent} returns after a restart of the collector, and frees deleted blocks without a copy [release]`, async (t) => {
    const { world, on, blocks, writeAll } = await started('abcd')
    await writeAll()
    await world.during(world.stop(absent))
    await world.advance(5_000)
    await world.during(world.stop(restarted))
    await world.during(world.boot(restarted))
    await world.advance(10_000)
    for (const i of range(FILES)) await world.during(on.c.delete(`${i}`))
    await world.advance(200_000)
    const writes = Object.values(blocks).map((one) => callsOf(one, 'write'))
    await world.during(world.boot(absent))
    await world.advance(5_000)
    t.is(writes.flat().length, 0)
    t.is(blocks[absent].ids.size, 0)
  })

test('a read-only disk is a fault, and the other hosts free deleted blocks [release]', async (t) => {
  const { world, on, blocks, faults, writeAll } = await started('abc')
  await writeAll()
  blocks.c.discard = () => Promise.reject(new Error('EROFS'))
  const writes = callsOf(blocks.a, 'write')
  for (const i of range(FILES)) await world.during(on.a.delete(`${i}`))
  await world.advance(4 * MINUTE)
  t.deepEqual([blocks.a.ids.size, blocks.b.ids.size, writes.length], [0, 0, 0])
  t.regex(await faults(), /c cannot delete blocks.*EROFS/)
  delete blocks.c.discard
  await world.advance(40_000)
  t.is(blocks.c.ids.size, 0)
})

for (const [state, freeBytes] of [
  ['all hosts have room', 16 * MIB],
  ['one host is full', MIB],
])
  test(`uploads, replacements and deletes check no other block or name while ${state} [release]`, async (t) => {
    const { world, on, blocks, names, free } = await started('abc')
    for (const i of range(40))
      await world.during(Promise.all(range(100).map((j) => on.a.write(`old/${i}-${j}`, contentOf(`${i}-${j}`)))))
    await world.advance(4 * MINUTE)
    await world.during(on.a.scrub())
    const checks = callsOf(blocks.b.ids, 'has')
    const listings = callsOf(blocks.b.ids, 'packed')
    const reads = callsOf(names.a, 'list')
    const watches = callsOf(names.a, 'watch')

    free.c = () => freeBytes
    await world.during(on.a.delete('old/0-0'))
    for (const i of range(6)) {
      await world.during(on.a.write(i % 2 === 0 ? `new/${i}` : `old/1-${i}`, contentOf(i)))
      await world.advance(30_000)
    }
    t.is((await world.during(on.a.status())).endangered.count, freeBytes === MIB ? 6 : 0)
    t.false(blocks.b.ids.has(blockIdOf(contentOf('0-0'))))
    // The background scrub visits 130 replicas in each period.
    t.true(checks.length < 1_500, `${checks.length} checks`)
    t.true(listings.every(([first, end]) => end === first + 1))
    t.deepEqual([...watches, ...reads.filter(([{ start }]) => start === '' || start === 'root/')], [])
  })

for (const [task, hosts, method, work, fault] of [
  ['scrub', 'a', 'relist', () => Promise.reject(new Error('EIO')), /background scrub of a keeps failing.*EIO/],
  ['collection', 'a', 'discard', () => Promise.reject(new Error('EIO')), /collection keeps failing.*EIO/],
  ['healing [release]', 'abc', 'write', () => new Promise(() => {}), /keeps failing to rebuild replicas/],
])
  test(`a failing background task is a fault until it succeeds: ${task}`, async (t) => {
    const { world, on, blocks, faults, writeAll } = await started(hosts, { a: 1 })
    blocks.a[method] = work
    await writeAll()
    await world.during(on.a.delete('0'))
    await world.advance(4 * MINUTE)
    t.regex(await faults(), fault)
    delete blocks.a[method]
    await world.advance(MINUTE)
    t.notRegex(await faults(), fault)
  })

function range(length) {
  return Array.from({ length }, (_, i) => i)
}

/** Records the arguments of each later call of a method. */
function callsOf(object, method) {
  const calls = []
  const original = object[method].bind(object)
  object[method] = (...args) => {
    calls.push(args)
    return original(...args)
  }
  return calls
}

function contentOf(number) {
  return Buffer.alloc(10_000, `${number} `)
}

async function started(hosts, minCopies = {}) {
  const world = new World({ seed: 1 })
  const on = {}
  const blocks = {}
  const names = {}
  const locks = {}
  /** By host, a function for the free bytes of its disk. */
  const free = {}
  for (const name of hosts)
    world.add(name, async (node) => {
      const cluster = hosts.length === 1 ? { transport: undefined } : { seeds: node.others, membership: true }
      const system = await node.createSystem({ ...cluster })
      const room = async () => ({ freeBytes: free[name]?.() ?? 16 * MIB, totalBytes: 16 * MIB })
      store(system, { disk: Object.assign(node.disk, { room }) })
      names[name] = joinStoredNames(system, true)
      blocks[name] ??= Object.assign(new MemoryBlocks(system.clock), { room })
      startStorage(system, { names: names[name], blocks: blocks[name], minCopies: minCopies[name] })
      const files = new FileSystem({ system, names: names[name] }, minCopies[name])
      on[name] = filesOf(files)
      locks[name] = files.locks
    })
  await world.start()
  await world.advance(5_000)
  const writeAll = async () => {
    for (let i = 0; i < FILES; i++) await world.during(on.a.write(`${i}`, contentOf(i)))
  }
  const faults = async () =>
    (await world.during(faultsOf(world.nodes.get('a').system))).map(({ cause }) => cause).join('|')
  return { world, on, blocks, names, locks, free, faults, writeAll }
}
