// [slow]
import { randomBytes } from 'node:crypto'
import { PassThrough } from 'node:stream'
import { World } from '@troupe/testkit'
import test from 'ava'
import { fileSystem } from '../index.ts'
import { BLOCK_BYTES } from '../model/block.ts'
import { BlockCutter, FULL_SIZE_UPLOADS, SMALL_BLOCK_BYTES } from './block-cutter.ts'
import { MemoryBlocks } from './blocks.ts'

async function simulated() {
  const world = new World({ seed: 1 })
  let files = null
  world.add('a', async (node) => {
    files = await fileSystem(await node.createSystem({ membership: { minMembers: 1 } }), {
      inMemory: true,
      minCopies: 1,
    })
  })
  await world.start()
  await world.advance(2_000)
  return { world, files, system: world.nodes.get('a').system }
}

async function* streamOf(bytes) {
  yield bytes
}

test.serial('a stream is split into full blocks and a rest, whatever its chunks', async (t) => {
  const { system } = await simulated()
  const content = randomBytes(2 * BLOCK_BYTES + 6)
  for (const chunkBytes of [1_001, BLOCK_BYTES / 2, content.length]) {
    const chunks = []
    for (let at = 0; at < content.length; at += chunkBytes) chunks.push(content.subarray(at, at + chunkBytes))
    const blocks = []
    await new BlockCutter(system, async (block) => void blocks.push(block)).cut(chunks)
    t.deepEqual(
      blocks.map(({ length }) => length),
      [BLOCK_BYTES, BLOCK_BYTES, 6],
    )
    t.true(content.equals(Buffer.concat(blocks)))
  }
})

test.serial('each upload holds one block while the disk is slow', async (t) => {
  const { world, files } = await simulated()
  const { write } = MemoryBlocks.prototype
  t.teardown(() => Object.assign(MemoryBlocks.prototype, { write }))
  const slowness = world.sleep(10_000)
  MemoryBlocks.prototype.write = function (...args) {
    return slowness.then(() => world.sleep(1)).then(() => write.apply(this, args))
  }
  let readBytes = 0
  async function* content() {
    for (let i = 0; i < 18; i++) {
      await world.sleep(1)
      readBytes += 65_536
      yield new Uint8Array(65_536)
    }
  }
  const writes = Promise.all(Array.from({ length: 2 * FULL_SIZE_UPLOADS }, (_, i) => files.write(`${i}`, content())))
  await world.advance(9_000)
  t.true(readBytes <= FULL_SIZE_UPLOADS * (BLOCK_BYTES + SMALL_BLOCK_BYTES) + 8 * BLOCK_BYTES)
  await world.during(writes)
})

test.serial('paused uploads delay no other upload, and continue later', async (t) => {
  const { world, files } = await simulated()
  async function* pausing() {
    yield new Uint8Array(SMALL_BLOCK_BYTES)
    await world.sleep(100_000)
    yield new Uint8Array(1)
  }
  const paused = Promise.all(Array.from({ length: FULL_SIZE_UPLOADS + 1 }, (_, i) => files.write(`${i}`, pausing())))
  await world.advance(1_000)
  const content = randomBytes(BLOCK_BYTES + 6)
  await world.during(files.write('bytes', content), 500)
  await world.during(files.write('fast', streamOf(content)), 500)
  await world.during(paused, 101_000)

  const chunks = []
  const read = async () => {
    for await (const chunk of files.read('fast', { start: 300_000 })) chunks.push(chunk)
  }
  await world.during(read())
  t.is(chunks[1].length, SMALL_BLOCK_BYTES)
  t.true(content.subarray(300_000).equals(Buffer.concat(chunks)))
})

test.serial('a failed write closes its stream', async (t) => {
  const { world, files } = await simulated()
  const { write } = MemoryBlocks.prototype
  t.teardown(() => Object.assign(MemoryBlocks.prototype, { write }))
  MemoryBlocks.prototype.write = () => Promise.reject(new Error('broken'))
  const bytes = new Uint8Array(5 * BLOCK_BYTES)
  const ofNode = new PassThrough()
  ofNode.write(bytes)
  let reason = null
  const ofWeb = new ReadableStream({ start: (queue) => queue.enqueue(bytes), cancel: (error) => (reason = error) })
  for (const stream of [ofNode, ofWeb])
    await t.throwsAsync(world.during(files.write('a', stream)), { code: 'UNAVAILABLE' })
  t.true(ofNode.destroyed)
  t.is(reason.code, 'UNAVAILABLE')
})

test.serial('concurrent writes of equal bytes and strings share one block', async (t) => {
  const { world, files } = await simulated()
  const text = 'x'.repeat(SMALL_BLOCK_BYTES + 1)
  const contents = Array(FULL_SIZE_UPLOADS)
    .fill([text, Buffer.from(text)])
    .flat()
  await world.during(Promise.all(contents.map((content, i) => files.write(`${i}`, content))))
  t.is((await world.during(files.status())).nodes[0].blocks, 1)
})

test.serial('complete content is not read before its turn', async (t) => {
  const { world, system } = await simulated()
  let started = 0
  const store = () => {
    started++
    return world.sleep(1_000)
  }
  const cut = () => new BlockCutter(system, store).cutInTurn([new Uint8Array(1)], BLOCK_BYTES)
  const cuts = Promise.all(Array.from({ length: FULL_SIZE_UPLOADS + 1 }, cut))
  await world.advance(500)
  t.is(started, FULL_SIZE_UPLOADS)
  await world.during(cuts)
})
