// [slow]
import { readinessOf } from '@troupe/core/internal'
import { store } from '@troupe/data'
import { World } from '@troupe/testkit'
import test from 'ava'
import { MemoryBlocks } from '../blocks/blocks.ts'
import { FileSystem } from '../file-system.ts'
import { filesOf } from '../library.ts'
import { unpackIds } from '../model/packed-ids.ts'
import { joinStoredNames } from '../names/rows.ts'
import { startStorage } from './storage.ts'

const FILES = 12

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

test('a write fails with one replica, and with two if minCopies is 3', async (t) => {
  const { world, on, blocks } = await started('abc', { c: 3 })
  blocks.a.write = () => Promise.reject(new Error('the disk is broken'))
  await t.throwsAsync(world.during(on.c.write('file', contentOf(0))), { message: /needs 3 storage nodes/ })
  blocks.b.write = blocks.a.write
  await t.throwsAsync(world.during(on.a.write('file', contentOf(0))), { message: /needs 2 storage nodes/ })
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

function contentOf(number) {
  return Buffer.alloc(10_000, `${number} `)
}

async function started(hosts, minCopies = {}) {
  const world = new World({ seed: 1 })
  const on = {}
  const blocks = {}
  for (const name of hosts)
    world.add(name, async (node) => {
      const system = await node.createSystem({ seeds: node.others, membership: true, defaults: '0.3' })
      store(system, { disk: node.disk })
      const names = joinStoredNames(system, true)
      blocks[name] ??= new MemoryBlocks(system.clock)
      startStorage(system, { names, blocks: blocks[name] })
      on[name] = filesOf(new FileSystem({ system, names }, minCopies[name]))
    })
  await world.start()
  await world.advance(5_000)
  const writeAll = async () => {
    for (let i = 0; i < FILES; i++) await world.during(on.a.write(`${i}`, contentOf(i)))
  }
  return { world, on, blocks, writeAll }
}
