// [slow] [release]
import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { faultsOf } from '@troupe/console'
import { createSystem, SeededRandom } from '@troupe/core'
import { memoryEngine, store } from '@troupe/data'
import { World } from '@troupe/testkit'
import test from 'ava'
import { actorName, blockStore } from './blocks/block-store.ts'
import { MemoryBlocks } from './blocks/blocks.ts'
import { LivingStores } from './blocks/living-stores.ts'
import { fileSystem } from './index.ts'
import { BLOCK_BYTES, blockIdOf } from './model/block.ts'
import { MAX_INLINE_BYTES } from './model/manifest.ts'

async function alone(t) {
  const system = await createSystem({ name: 'alone', log: false })
  t.teardown(() => system.stop())
  return fileSystem(system, { inMemory: true })
}

async function all(items) {
  const found = []
  for await (const item of items) found.push(item)
  return found
}

const bytesOf = async (chunks) => Buffer.concat(await all(chunks))

test('a stream reads back whole and in ranges, and only a file above the inline limit has blocks', async (t) => {
  const files = await alone(t)
  for (const size of [0, 1, MAX_INLINE_BYTES, MAX_INLINE_BYTES + 1, BLOCK_BYTES + 1]) {
    const bytes = randomBytes(size)
    t.like(await files.write('/a.png', Readable.from([bytes.subarray(0, 3), bytes.subarray(3)])), {
      path: 'a.png',
      sizeBytes: size,
      type: 'image/png',
    })
    for await (const chunk of files.read('a.png')) chunk.fill(0)

    t.true(bytes.equals(await bytesOf(files.read('a.png'))))
    t.true(bytes.subarray(1).equals(await bytesOf(files.read('a.png', { start: 1, end: 2 * size }))))
    t.is((await files.status()).nodes[0].blocks > 0, size > MAX_INLINE_BYTES)
  }
})

test('a stream may reuse its buffer, and one that fails leaves the old file', async (t) => {
  const files = await alone(t)
  async function* letters(fails) {
    const buffer = Buffer.alloc(1)
    for (const letter of fails ? 'xyz' : 'abc') yield buffer.fill(letter)
    if (fails) throw new Error('cut')
  }
  await files.write('a', letters(false))
  await t.throwsAsync(files.write('a', letters(true)), { message: 'cut' })
  t.is(String(await bytesOf(files.read('a'))), 'abc')
})

test('a Blob is stored, and a read with its hash refuses a later version', async (t) => {
  const files = await alone(t)
  const { sha256 } = await files.write('a', new Blob(['ab', 'c']))
  t.is(String(await bytesOf(files.read('a', { start: 1, sha256 }))), 'bc')
  await files.write('a', 'xyz')
  await t.throwsAsync(bytesOf(files.read('a', { start: 1, sha256 })), { code: 'PRECONDITION_FAILED' })
})

test('a write with a hash replaces only that version', async (t) => {
  const files = await alone(t)
  const { sha256 } = await files.write('file', 'first')
  await files.write('file', 'second', { sha256 })

  for (const path of ['file', 'missing'])
    await t.throwsAsync(files.write(path, 'third', { sha256 }), { code: 'PRECONDITION_FAILED' })
  t.is(String(await bytesOf(files.read('file'))), 'second')
})

test('a delete with a hash deletes only that version, and no folder', async (t) => {
  const files = await alone(t)
  const first = await files.write('d/file', 'first')
  const { sha256 } = await files.write('d/file', 'second')

  await t.throwsAsync(files.delete('d/file', { sha256: first.sha256 }), { code: 'PRECONDITION_FAILED' })
  await t.throwsAsync(files.delete('d/', { sha256 }), { code: 'BAD_NAME' })
  await files.delete('d/file', { sha256 })
  await t.throwsAsync(files.stat('d/file'), { code: 'NOT_FOUND' })
})

test('list yields all pages; move and delete take files and folders', async (t) => {
  const files = await alone(t)
  await files.write('d/sub/x', 'x')
  await Promise.all(Array.from({ length: 501 }, (_, i) => files.write(`d/${i}`, '')))
  await files.move('d/', 'e/')
  await files.delete('e/0')

  const listed = await all(files.list('e'))
  t.is(new Set(listed.map(({ path }) => path)).size, 501)
  t.like(listed[0], { kind: 'folder', path: 'e/sub/' })
  await t.throwsAsync(files.move('e/1', 'e/2'), { code: 'PRECONDITION_FAILED' })
  await t.throwsAsync(files.write('e/1', '', { overwrite: false }), { code: 'PRECONDITION_FAILED' })
  await t.throwsAsync(files.delete('e/'), { code: 'BAD_REQUEST', message: /not empty/ })
  await t.throwsAsync(files.delete('e/', { recursiv: true }), { code: 'UNKNOWN_OPTION' })
  await files.delete('e/', { recursive: true })
  t.deepEqual(await all(files.list()), [])
})

test('a stream that was read already does not replace a file by an empty one', async (t) => {
  const files = await alone(t)
  const parsed = Readable.from(['abc'])
  await all(parsed)
  const stream = new Blob(['abc']).stream()
  await files.write('a', stream)

  for (const used of [stream, parsed]) await t.throwsAsync(files.write('a', used), { message: /new stream/ })
  t.is(String(await bytesOf(files.read('a'))), 'abc')
})

test('the stream of a refused write may fail without ending the process', async (t) => {
  const stream = Readable.from([])
  await t.throwsAsync((await alone(t)).write('a//', stream), { code: 'BAD_NAME' })
  t.notThrows(() => stream.emit('error', new Error('no such file')))
})

test('a moved folder replaces another only with recursive', async (t) => {
  const files = await alone(t)
  for (const path of ['up/new', 'photos/old']) await files.write(path, 'x')
  await t.throwsAsync(files.move('up/', 'photos/', { overwrite: true }), { message: /is a folder/ })
  t.like(await files.stat('photos/old'), { sizeBytes: 1 })
  await files.move('up/', 'photos/', { overwrite: true, recursive: true })
  t.like(await all(files.list('photos')), [{ path: 'photos/new' }])
})

test('a moved file leaves the folder of the same name alone', async (t) => {
  const files = await alone(t)
  await files.write('a/b', 'kept')
  for (const overwrite of [false, true]) {
    await files.write('new', '')
    await files.move('new', 'a', { overwrite })
  }
  t.like(await files.stat('a/b'), { sizeBytes: 4 })
})

test('bad paths, contents and options are refused, and store nothing', async (t) => {
  const files = await alone(t)
  for (const path of ['', 'a/', '../a', 'a//b', 'a\0', '\ud800', 'x'.repeat(256), 7])
    await t.throwsAsync(files.write(path, ''), { code: 'BAD_NAME' })
  await t.throwsAsync(files.write('a', { a: 1 }), { message: /content/ })
  await t.throwsAsync(files.write('a', '', { type: 'text/html\r\nX: y' }), { message: /media type/ })
  t.deepEqual(await all(files.list()), [])

  const system = await createSystem({ name: 'diskless', log: false })
  t.teardown(() => system.stop())
  await t.throwsAsync(fileSystem(system), { message: /inMemory/ })
  await t.throwsAsync(fileSystem(system, { folder: 'never-created' }), { message: /names would be lost/ })
})

test('a request on a node that has stopped fails as UNAVAILABLE', async (t) => {
  const system = await createSystem({ name: 'stopped', log: false })
  const files = await fileSystem(system, { inMemory: true })
  await files.write('a', 'first')
  await system.stop()

  await t.throwsAsync(files.write('a', 'second'), { code: 'UNAVAILABLE' })
  await t.throwsAsync(files.stat('a'), { code: 'UNAVAILABLE' })
})

/** Simulated nodes, whose zone is the first letter of their name. A crash loses their blocks. */
async function simulated(names, { seed = 1, hasEngine = false, minCopies } = {}) {
  const world = new World({ seed })
  const opened = new Map()
  for (const name of names)
    world.add(name, async (node) => {
      const engine = hasEngine ? node.outside(memoryEngine) : null
      const system = await node.createSystem(
        engine ? { membership: engine.membership } : { seeds: node.others, membership: { minMembers: 3 } },
      )
      store(system, engine ? { engine } : { disk: node.disk, zone: name[0] })
      opened.set(name, await fileSystem(system, { inMemory: name !== 'gateway', zone: name[0], minCopies }))
    })
  await world.start()
  await world.advance(10_000)
  return { world, on: (name) => opened.get(name) }
}

const contentOf = (number) => Buffer.alloc(number % 2 === 0 ? 100 : MAX_INLINE_BYTES + 1, `${number} `)

test.serial('each zone holds one replica of each block, and deleted files free theirs [release]', async (t) => {
  const { world, on } = await simulated(['a1', 'a2', 'a3', 'b', 'c'])
  const blocks = async () => (await world.during(on('b').status())).nodes.map(({ blocks }) => blocks)
  for (let i = 0; i < 40; i++) await world.during(on('b').write(`d/${i}`, contentOf(i)))
  await world.advance(70_000)
  t.deepEqual((await blocks()).slice(3), [20, 20])

  await world.during(on('c').delete('d/', { recursive: true }))
  await world.advance(150_000)
  t.deepEqual(await blocks(), [0, 0, 0, 0, 0])
})

test.serial(
  'a file is endangered while a third node is missing, and the fault ends with its return [release]',
  async (t) => {
    const { world, on } = await simulated(['a', 'b', 'c'], { minCopies: 3 })
    const faults = async () =>
      (await world.during(faultsOf(world.nodes.get('c').system))).filter(({ kind }) => kind.startsWith('files-'))
    await world.during(on('c').write('d/large', contentOf(1)))
    world.crash('a')
    await t.throwsAsync(world.during(on('c').write('d/more', contentOf(3))), {
      message: 'this write needs 3 storage nodes, but a does not answer',
    })
    await world.advance(60_000)
    t.like(await faults(), {
      length: 1,
      0: { kind: 'files-endangered', cause: 'replicas are missing for 1 file: "d/large"' },
    })
    await t.throwsAsync(world.during(on('c').write('d/more', contentOf(3))), {
      code: 'UNAVAILABLE',
      message: 'this write needs 3 storage nodes, but only 2 are up',
    })

    void world.boot('a')
    await world.advance(60_000)
    t.deepEqual(await faults(), [])
  },
)

/** Starts to replace a file by 4 MiB. @returns ends the upload */
async function slowUpload(world, files) {
  await world.during(files.write('file', 'old'))
  let end = null
  const rest = new Promise((resolve) => (end = resolve))
  async function* content() {
    for (let i = 0; i < 4; i++) yield Buffer.alloc(BLOCK_BYTES, i)
    await rest
  }
  const written = files.write('file', content())
  await world.advance(2_000)
  return () => {
    end()
    return world.during(written)
  }
}

test.serial('an upload keeps its blocks while its stream pauses for minutes', async (t) => {
  const { world, on } = await simulated(['a', 'b', 'c'])
  const finish = await slowUpload(world, on('c'))
  await world.advance(240_000)
  await finish()
  t.is((await world.during(bytesOf(on('a').read('file')))).length, 4 * BLOCK_BYTES)
})

test.serial('an upload fails, and leaves the old file, if its node has slept for minutes', async (t) => {
  const { world, on } = await simulated(['a', 'b', 'c', 'gateway'])
  const finish = await slowUpload(world, on('gateway'))
  world.pause('gateway')
  await world.advance(240_000)
  world.resume('gateway')
  await world.advance(45_000)

  await t.throwsAsync(finish(), { code: 'UNAVAILABLE' })
  t.is(String(await world.during(bytesOf(on('a').read('file')))), 'old')
})

test.serial('a node is drained although the disk of another one is full', async (t) => {
  const { write } = MemoryBlocks.prototype
  t.teardown(() => Object.assign(MemoryBlocks.prototype, { write }))
  let full = null
  MemoryBlocks.prototype.write = function (...args) {
    full ??= this
    return this === full ? Promise.reject(new Error('full')) : write.apply(this, args)
  }
  const { world, on } = await simulated(['a', 'b', 'c', 'd', 'e'])
  const nodes = async () => (await world.during(on('a').status())).nodes
  for (let i = 1; i < 16; i += 2) await world.during(on('a').write(`${i}`, contentOf(i)))

  await world.during(on('a').drain((await nodes()).find(({ blocks }) => blocks > 0).node))
  await world.advance(40_000)

  t.deepEqual(
    (await nodes()).map(({ blocks }) => blocks).sort((a, b) => a - b),
    [0, 0, 8, 8, 8],
  )
  t.like(await world.during(on('a').scrub()), { checked: 24, damaged: 0 })
})

test.serial('a drained node keeps its blocks if the others have other names', async (t) => {
  const { world, on } = await simulated(['a', 'b', 'c', 'd'])
  const store = LivingStores.of(world.nodes.get('a').system).ref('a')
  const bytes = contentOf(1)
  await world.during(Promise.all([store.ask('bind', 1), on('a').write('file', bytes)]))
  await world.during(store.ask('put', { id: blockIdOf(bytes), bytes }))

  await world.during(on('a').drain('a'))
  await world.advance(10_000)

  t.like(await world.during(on('a').status()), { foreign: ['a'], nodes: { 0: { blocks: 1 } } })
})

test.serial('two storage nodes with one name are a fault', async (t) => {
  const { world } = await simulated(['a', 'b', 'c'])
  const { system } = world.nodes.get('c')
  const options = { system, periodMs: 60_000, health: { succeeded() {} }, onChange() {} }
  system.spawn(blockStore(new MemoryBlocks(system.clock), options), { name: actorName('blocks', 'a', '') })
  await world.advance(5_000)

  t.true((await world.during(faultsOf(system))).some(({ cause }) => cause.endsWith('are both called a')))
})

test.serial('a cluster without a storage node has a critical fault', async (t) => {
  const { world } = await simulated(['gateway'], { hasEngine: true })
  const faults = await world.during(faultsOf(world.nodes.get('gateway').system))
  t.like(faults[0], { kind: 'files-lost', severity: 'critical' })
})

for (const hasEngine of [false, true])
  test.serial(
    `acknowledged files survive crashes and partitions, with names ${hasEngine ? 'in an engine' : 'on disks'}`,
    async (t) => {
      const seed = 1
      const random = new SeededRandom(seed)
      const victims = ['a', 'b', 'c', 'd']
      const { world, on } = await simulated([...victims, 'e'], { seed, hasEngine })
      const acknowledged = []
      let written = 0
      const request = async () => {
        const number = written++
        await on('e').write(`new/${number}`, contentOf(number))
        await on('e').move(`new/${number}`, `kept/${number}`)
        acknowledged.push(number)
      }
      for (let round = 0; round < 4; round++) {
        const victim = victims[random.next() % victims.length]
        const isCrash = round % 2 === 0
        world.at(world.nowMs + 2_001 + (random.next() % 10), () =>
          isCrash
            ? world.crash(victim)
            : world.network.partition([[victim], [...victims, 'e'].filter((other) => other !== victim)]),
        )
        await world.offer({ perSecond: 1, forMs: 3_000 + (random.next() % 30_000), request })
        if (isCrash) void world.boot(victim)
        else world.network.heal()
        await world.advance(40_000)
      }
      await world.advance(60_000)

      t.true(acknowledged.length > written / 2)
      for (const number of acknowledged)
        t.true(contentOf(number).equals(await world.during(bytesOf(on('a').read(`kept/${number}`)))))
      t.like(await world.during(on('a').status()), { isWhole: true, lost: { count: 0 } })
    },
  )
