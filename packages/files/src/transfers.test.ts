// [slow] [release]
import { randomBytes } from 'node:crypto'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { store } from '@troupe/data'
import { World } from '@troupe/testkit'
import test from 'ava'
import { MemoryBlocks } from './blocks/blocks.ts'
import { fileSystem } from './index.ts'

const HOSTS = ['a', 'b', 'c']
const MIB = 2 ** 20

/** Three hosts, and `app`, which stores nothing. */
async function cluster() {
  const traffic = { bytes: 0 }
  const observe = ({ kind, sizeBytes }) => {
    if (kind === 'sent') traffic.bytes += sizeBytes
  }
  const world = new World({ seed: 1, observe })
  const on = {}
  for (const name of [...HOSTS, 'app'])
    world.add(name, async (node) => {
      const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 3 } })
      store(system, { disk: node.disk })
      on[name] = await fileSystem(system, { inMemory: name !== 'app' })
    })
  await world.start()
  await world.advance(10_000)
  const narrow = (hosts, bytesPerSecond) => {
    for (const host of hosts) {
      world.shapeLink(host, 'app', { bytesPerSecond })
      world.shapeLink('app', host, { bytesPerSecond })
    }
  }
  return { world, on, traffic, narrow }
}

async function bytesOf(chunks) {
  const all = []
  for await (const chunk of chunks) all.push(chunk)
  return Buffer.concat(all)
}

test.serial('a transfer succeeds if each block needs 20 s on its link, and sends none twice', async (t) => {
  const { world, on, traffic, narrow } = await cluster()
  narrow(HOSTS, 50_000)
  const content = randomBytes(4 * MIB)
  await world.during(on.app.write('file', content), 120_000)
  t.true(content.equals(await world.during(bytesOf(on.app.read('file')), 60_000)))
  t.true(traffic.bytes < 4.25 * content.length)
})

test.serial('one slow link delays a transfer by seconds', async (t) => {
  const { world, on, narrow } = await cluster()
  narrow(['b'], 50_000)
  const content = randomBytes(16 * MIB)
  await world.during(on.a.write('file', content))
  t.true(content.equals(await world.during(bytesOf(on.app.read('file')), 4_000)))
  await world.during(on.app.write('other', content.subarray(1)), 6_000)
})

test.serial('a backlog of uploads leaves room on the links for other requests', async (t) => {
  const { world, on, narrow } = await cluster()
  const content = randomBytes(20_000)
  await world.during(on.a.write('small', content))
  narrow(HOSTS, MIB)
  const writes = Promise.all(Array.from({ length: 16 }, (_, i) => on.app.write(`${i}`, randomBytes(MIB))))
  await world.advance(4_000)
  t.true(content.equals(await world.during(bytesOf(on.app.read('small')), 5_000)))
  await world.during(writes, 16_000)
})

test.serial('uploads and downloads share narrow links without a failure', async (t) => {
  const { world, on, narrow } = await cluster()
  const content = randomBytes(6 * MIB)
  await world.during(on.a.write('file', content))
  narrow(HOSTS, 100_000)
  const writes = Array.from({ length: 30 }, (_, i) => on.app.write(`${i}`, randomBytes(100_000)))
  const [read] = await world.during(Promise.all([bytesOf(on.app.read('file')), ...writes]), 60_000)
  t.true(content.equals(read))
})

test.serial('an upload fails if the disks hang', async (t) => {
  const { world, on } = await cluster()
  const { write } = MemoryBlocks.prototype
  t.teardown(() => Object.assign(MemoryBlocks.prototype, { write }))
  MemoryBlocks.prototype.write = () => new Promise(() => {})
  await t.throwsAsync(world.during(on.a.write('file', randomBytes(MIB)), 20_000), { code: 'UNAVAILABLE' })
})

test.serial('paused downloads hold one block each, delay no other, and continue later', async (t) => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  const heldBytes = () => {
    // The second collection waits until the first has freed its buffers.
    collect()
    collect()
    return process.memoryUsage().arrayBuffers
  }
  const { world, on, traffic } = await cluster()
  const content = randomBytes(6 * MIB)
  await world.during(on.a.write('file', content))
  const { read } = MemoryBlocks.prototype
  t.teardown(() => Object.assign(MemoryBlocks.prototype, { read }))
  // As from a disk, each read returns new memory.
  MemoryBlocks.prototype.read = async function (id) {
    return (await read.call(this, id))?.slice()
  }
  const before = heldBytes()
  traffic.bytes = 0
  const downloads = Array.from({ length: 50 }, () => on.a.read('file'))
  for (const download of downloads) await world.during(download.next())
  t.true(heldBytes() - before < (50 + 32 + 8) * MIB)
  t.true(content.equals(await world.during(bytesOf(on.a.read('file')), 500)))
  await world.advance(5_000)
  t.true(heldBytes() - before < (50 + 8) * MIB)
  t.true(content.subarray(MIB).equals(await world.during(bytesOf(downloads[0]))))
  t.true(traffic.bytes < MIB)
})
