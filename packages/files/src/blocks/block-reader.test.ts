// [slow]
import { World } from '@troupe/testkit'
import test from 'ava'
import { blockIdOf } from '../model/block.ts'
import { BlockReader } from './block-reader.ts'
import { actorName, blockStore } from './block-store.ts'
import { MemoryBlocks } from './blocks.ts'

const HOSTS = ['a', 'b', 'c']
const BLOCK_BYTES = 10_000

/** Three hosts with all blocks, and a gateway with none. `readAll` reads all blocks concurrently. */
async function cluster(count, link) {
  const blocks = Array.from({ length: count }, (_, i) => Buffer.alloc(BLOCK_BYTES, `${i} `))
  const world = new World({ seed: 1 })
  for (const name of [...HOSTS, 'gateway'])
    world.add(name, async (node) => {
      const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 3 } })
      if (name === 'gateway') return
      const disk = new MemoryBlocks(system.clock)
      for (const block of blocks) await disk.write(blockIdOf(block), block)
      system.spawn(blockStore(disk, { system, periodMs: 60_000, health: { succeeded() {} }, onChange() {} }), {
        name: actorName('blocks', name, name),
      })
    })
  await world.start()
  await world.advance(10_000)
  for (const host of HOSTS) world.shapeLink(host, 'gateway', link)
  const reader = new BlockReader(world.nodes.get('gateway').system)
  async function readAll() {
    const startMs = world.nowMs
    const read = (block) => reader.get(blockIdOf(block)).then(() => world.nowMs - startMs)
    const results = await world.during(Promise.allSettled(blocks.map(read)), 120_000)
    const errors = results.flatMap(({ reason }) => reason ?? [])
    const late = results.filter(({ value }) => value >= 1_000).length
    return { errors, late, tookMs: world.nowMs - startMs }
  }
  return { world, reader, ids: blocks.map(blockIdOf), readAll }
}

test.serial('reads over busy links all succeed, at the speed of the links', async (t) => {
  const { readAll } = await cluster(300, { bytesPerSecond: 4 * BLOCK_BYTES })
  const { errors, tookMs } = await readAll()
  t.is(errors.length, 0)
  t.true(tookMs < 28_000)
})

test.serial('a read waits for over a minute behind others', async (t) => {
  const { readAll } = await cluster(210, { bytesPerSecond: BLOCK_BYTES })
  const { errors, tookMs } = await readAll()
  t.is(errors.length, 0)
  t.true(tookMs > 60_000)
})

test.serial('waiting reads that nobody wants any more use no link', async (t) => {
  const { world, reader, ids } = await cluster(50, { delayMs: 1 })
  let isWanted = true
  const reads = Promise.allSettled(ids.map((id) => reader.find(id, () => isWanted)))
  const shared = reader.get(ids.at(-1))
  isWanted = false
  t.is((await world.during(reads)).filter(({ value }) => value).length, 3 * 4 + 1)
  t.is(blockIdOf(await shared), ids.at(-1))
})

test.serial('a host reads its own replicas, however many reads wait', async (t) => {
  const { world, ids } = await cluster(50, { delayMs: 1 })
  const reader = new BlockReader(world.nodes.get('b').system)
  const replicas = await world.during(Promise.all(ids.map((id) => reader.find(id, () => true))))
  t.true(replicas.every(({ node }) => node === 'b'))
})

test.serial('the window doubles with each round trip on fast links', async (t) => {
  const { readAll } = await cluster(300, { delayMs: 10 })
  t.true((await readAll()).tookMs < 150)
})

for (const [state, harm] of Object.entries({
  dead: (world) => world.crash('a'),
  paused: (world) => world.pause('a'),
  slow: (world) => world.shapeLink('a', 'gateway', { bytesPerSecond: BLOCK_BYTES / 4 }),
}))
  test.serial(`a ${state} host delays only the reads in its window, by two seconds`, async (t) => {
    const { world, readAll } = await cluster(300, { delayMs: 1 })
    harm(world)
    const { errors, late, tookMs } = await readAll()
    t.is(errors.length, 0)
    t.true(late <= 4)
    t.true(tookMs < 2_200)
  })

test.serial('reads do not wait for each other when no host answers', async (t) => {
  const { world, readAll } = await cluster(300, { delayMs: 1 })
  for (const host of HOSTS) world.pause(host)
  const { errors, tookMs } = await readAll()
  t.is(errors.length, 300)
  t.true(errors.every(({ message }) => message.includes('too few storage nodes answer')))
  t.true(tookMs < 20_200)
})

test.serial('a read tries each host again after all of them have failed', async (t) => {
  const { world, readAll } = await cluster(1, { delayMs: 1 })
  for (const host of HOSTS) world.crash(host)
  await readAll()
  t.like(await readAll(), { errors: [{ code: 'UNAVAILABLE' }] })
})
