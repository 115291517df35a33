// [slow]
import { randomBytes } from 'node:crypto'
import { PassThrough } from 'node:stream'
import { World } from '@troupe/testkit'
import test from 'ava'
import { fileSystem } from '../index.ts'
import { BLOCK_BYTES } from '../model/block.ts'
import { BlockCutter, SLOTS } from './block-cutter.ts'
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

test.serial('uploads share one limit of memory while the disk is slow', async (t) => {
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
  const writes = Promise.all(Array.from({ length: 2 * SLOTS }, (_, i) => files.write(`${i}`, content())))
  await world.advance(9_000)
  t.true(readBytes < 1.5 * SLOTS * BLOCK_BYTES)
  await world.during(writes)
})

test.serial('a stalled upload fails only when another one needs its memory, and stores nothing', async (t) => {
  const { world, files } = await simulated()
  async function* stalling() {
    yield new Uint8Array(100_000)
    await world.sleep(100_000)
    yield new Uint8Array(1)
  }
  const failed = new Map()
  for (let i = 0; i < SLOTS; i++) files.write(`${i}`, stalling()).catch((error) => failed.set(`${i}`, error))
  await world.advance(50_000)
  await world.during(files.write('small', new Uint8Array(20_000)), 1_000)
  t.is(failed.size, 0)

  await world.during(files.write('large', new Uint8Array(100_000)), 16_000)
  await world.advance(60_000)
  t.is(failed.size, 1)
  const [[path, error]] = failed
  t.regex(error.message, /stalled while others waited/)
  await t.throwsAsync(world.during(files.stat(path)), { code: 'NOT_FOUND' })
})

test.serial('a write that has stalled closes its stream', async (t) => {
  const { world, files } = await simulated()
  const bytes = new Uint8Array(100_000)
  const hanging = () => {
    const stream = new PassThrough()
    stream.write(bytes)
    return stream
  }
  const ofNode = hanging()
  let reason = null
  const ofWeb = new ReadableStream({ start: (queue) => queue.enqueue(bytes), cancel: (why) => (reason = why) })
  const failures = [ofNode, ofWeb].map((stream) => t.throwsAsync(files.write('a', stream), { code: 'UNAVAILABLE' }))
  await world.advance(1_000)
  for (let i = 0; i < SLOTS; i++) void files.write(`${i}`, hanging())

  await world.during(Promise.all(failures), 16_000)
  t.true(ofNode.destroyed)
  t.is(reason?.code, 'UNAVAILABLE')
})
