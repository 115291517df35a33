// [slow]
import { createSystem, protocol } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { previousRelease, virtualNodes } from '../../testing/virtual-nodes.ts'
import { within } from '../../testing/within.ts'
import { cache, distributedCache, MemoryStore, WriteBehind } from '../index.ts'

const NAMES = ['a', 'b', 'c']
const KEYS = Array.from({ length: 12 }, (_, i) => `user ${i}`)
const CURRENT = { createSystem, cache, distributedCache, MemoryStore, WriteBehind }

/** Nodes with an owner and a reader each. A value has the row, and the version of the program that has made it. */
function stage({ loadsAt, isBehind = false }) {
  const { runtime, done, boot } = virtualNodes()
  const source = { rows: new Map(KEYS.map((key) => [key, 0])), loads: 0 }
  const nodes = {}
  const start = async (name, { version, troupe = CURRENT }) => {
    if (nodes[name] !== undefined) await done(nodes[name].system.stop())
    const seeds = NAMES.filter((other) => other !== name)
    const system = await boot(name, seeds, troupe)
    const load = (key) => {
      source.loads++
      return { row: source.rows.get(key), shape: version ?? 'none' }
    }
    const stated = version === undefined ? {} : { version }
    const isOwner = NAMES.includes(name)
    const save = (key, { row }) => void source.rows.set(key, row)
    const writes = isBehind ? { writes: new troupe.WriteBehind({ delayMs: 600_000 }) } : {}
    const options = { ...stated, save, ...writes, lendMs: 200, ...(loadsAt !== 'readers' && { load }) }
    if (isOwner) system.register(protocol(name), system.spawn(troupe.cache(new troupe.MemoryStore(), options)))
    const caches = () => Object.fromEntries(NAMES.map((each) => [each, system.findAll(protocol(each))[0]]))
    const reader = troupe.distributedCache({ caches, ...(!isOwner && stated), ...(loadsAt !== 'owners' && { load }) })
    nodes[name] = { system, shape: version ?? 'none', ref: system.spawn(reader) }
    await runtime.advance(3_000)
    return nodes[name]
  }
  const each = (ask) => done(Promise.all(KEYS.map(ask)))
  const read = ({ ref }) => each((key) => ref.ask('get', key))
  const write = ({ ref, shape }, row) => each((key) => ref.ask('set', { key, value: { row, shape } }))
  return { runtime, source, nodes, start, each, read, write }
}

async function updateAndRollBack(t, layout, before) {
  const { runtime, source, nodes, start, each, read, write } = stage(layout)
  let row = 0
  const check = async (when) => {
    for (const name of NAMES)
      t.deepEqual(
        await read(nodes[name]),
        KEYS.map(() => ({ row, shape: nodes[name].shape })),
        `${name} ${when}`,
      )
  }
  for (const name of NAMES) await start(name, before)
  for (const program of [{ version: 2 }, before]) {
    for (const name of NAMES) {
      // With write-behind, these writes are unsaved at the restart.
      await write(nodes[name], ++row)
      await start(name, program)
      await check(`after the start of ${name}`)
      for (const writer of NAMES) {
        await write(nodes[writer], ++row)
        await check(`after a write of ${writer}`)
        await each(() => nodes[writer].ref.ask('flush'))
        row++
        for (const key of KEYS) source.rows.set(key, row)
        await each((key) => nodes[writer].ref.ask('delete', key))
        await check(`after a delete of ${writer}`)
      }
    }
    await runtime.advance(3_000)
    await check('after the update')
    const { loads } = source
    await check('from the cache')
    t.is(source.loads, loads)
  }
}

for (const loadsAt of ['readers', 'owners', 'both'])
  for (const isBehind of [false, true]) {
    const title = `with loaders at ${loadsAt}${isBehind ? ' and write-behind' : ''}, each reader gets current values of its version`
    const layout = { loadsAt, isBehind }
    test(`${title}, during an update and its rollback (C8)`, (t) => updateAndRollBack(t, layout, { version: 1 }))
    test(`${title}, beside a program without one (C8)`, (t) => updateAndRollBack(t, layout, {}))
    test(`${title}, beside the previous release (C8) [release]`, async (t) =>
      updateAndRollBack(t, layout, { troupe: await previousRelease() }))
  }

test('a reader whose version no owner has sees their unsaved writes through the source (C8)', async (t) => {
  const { nodes, start, read, write } = stage({ loadsAt: 'both', isBehind: true })
  for (const name of NAMES) await start(name, { version: 1 })
  const reader = await start('web', { version: 2 })
  await write(nodes.a, 7)
  t.deepEqual(
    await read(reader),
    KEYS.map(() => ({ row: 7, shape: 2 })),
  )
})

test('a reader without a loader names the versions if no owner has its own', async (t) => {
  const { start, read } = stage({ loadsAt: 'owners' })
  for (const name of NAMES) await start(name, { version: 1 })
  await t.throwsAsync(read(await start('web', { version: 2 })), { message: /has the version 1, but this reader has 2/ })
})

test('an owner borrows no loader of another version when the first reader stops (C8)', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  for (const [own, other] of [
    [undefined, 2],
    [2, 3],
  ]) {
    const caches = { a: system.spawn(cache(new MemoryStore(), { version: own })) }
    const reader = (version, load) => system.spawn(distributedCache({ caches, version, load }))
    const first = reader(own, () => new Promise(() => {}))
    first.tell('get', 'k')
    await runtime.advance(10)
    reader(other, () => 'foreign').tell('get', 'k')
    await runtime.advance(10)
    await within(runtime, system.stop(first))
    t.is(await within(runtime, reader(own, () => 'own').ask('get', 'k')), 'own')
  }
})

test('a reader warns if it has read before it learns the version of the owner on its node', async (t) => {
  for (const [isLate, version, count] of [
    [true, undefined, 1],
    [true, 2, 0],
    [false, undefined, 0],
  ]) {
    const runtime = manualRuntime()
    const lines = []
    const system = await createSystem({ name: 'a', runtime, log: (_level, _path, line) => void lines.push(line) })
    const owner = (options) => system.spawn(cache(new MemoryStore(), { load: () => 1, ...options }))
    const [older, own] = [owner({}), owner({ version: 2 })]
    let caches = isLate ? { older } : { older, own }
    const reader = system.spawn(distributedCache({ caches: () => caches, version }))
    await within(runtime, Promise.allSettled([reader.ask('get', 'k')]))
    caches = { older, own }
    await runtime.advance(3_000)
    t.is(await within(runtime, reader.ask('get', 'k')), 1)
    t.is(lines.filter((line) => /may have read values of another version; give .* "version"/.test(line)).length, count)
  }
})
