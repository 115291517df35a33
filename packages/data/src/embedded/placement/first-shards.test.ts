// [slow]
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { type Entities, type EntitiesOptions, entities, entity, store } from '../../index.ts'
import { localData } from '../../local/local-data.ts'
import { evenStarts } from '../../rows/partition.ts'
import { SimulatedRows } from '../../testing/simulated-rows.ts'

interface Cell {
  add: (bytes?: number) => number
}
const cell = entity(protocol<Cell>('cell'), (ctx) => {
  const state = ctx.state({ count: 0, ballast: '' })
  return {
    add(bytes = 0) {
      state.ballast = 'x'.repeat(bytes)
      return ++state.count
    },
  }
})
const KEYS = Array.from({ length: 40 }, (_, i) => `k${i}`)

/** Nodes whose runtime reports an idle CPU, as that of Node does. */
async function cluster(names: string, options: EntitiesOptions = {}, seed = 1) {
  const world = new World({ seed })
  const joined = new Map<string, Entities<Cell>>()
  const drives: Record<string, SimulatedRows> = {}
  const add = (name: string) =>
    world.add(name, async (node) => {
      const { clock } = node.runtime
      const runtime = { ...node.runtime, clock: { now: () => clock.now(), wall: () => clock.wall(), busyMs: () => 0 } }
      const membership = { minMembers: Math.min(2, names.length), foundAfterMs: 100 }
      const system = await node.createSystem({ seeds: node.others, membership, runtime, log: false })
      drives[name] ??= new SimulatedRows()
      store(system, { disk: node.disk, rows: drives[name].mount(system) })
      joined.set(name, entities(system, cell, options))
    })
  for (const name of names) add(name)
  await world.start()
  await world.advance(names.length === 1 ? 5_000 : 3_000)
  const systemOfA = () => world.nodes.get('a')!.system
  return {
    world,
    system: systemOfA(),
    cells: joined.get('a')!,
    starts: () =>
      systemOfA()
        .extension(localData)
        .keyspaces.get('cell')!
        .map()!
        .ranges.map(({ from }) => from),
    addToAll: (bytes = 0) => world.during(Promise.all(KEYS.map((key) => joined.get('a')!.get(key).ask('add', bytes)))),
    join: (name: string) => {
      add(name)
      return world.during(world.boot(name))
    },
  }
}

for (const names of ['a', 'abc'])
  test(`a small type on ${names.length} node(s) has one shard`, async (t) => {
    const { world, starts, addToAll } = await cluster(names)
    await addToAll()
    await world.advance(60_000)
    t.deepEqual(starts(), [''])
  })

test('a type with the option shards or spread, or with rows in memory, starts with all of its shards', async (t) => {
  t.deepEqual((await cluster('a', { shards: 3 })).starts(), evenStarts(3))
  t.deepEqual((await cluster('a', { rows: 'memory' })).starts(), evenStarts(4))
  t.deepEqual((await cluster('abc', { spread: true })).starts(), evenStarts(4))
})

test('a restart with the option shards or spread splits a type that has one shard, and leaves other types alone', async (t) => {
  const cases = [
    [{}, { spread: true }, 4],
    [{}, { shards: 8 }, 8],
    [{ shards: 3 }, { shards: undefined }, 3],
  ]
  for (const [options, changes, shards] of cases) {
    const { world, starts, addToAll } = await cluster('a', options)
    await addToAll()
    Object.assign(options, changes)
    world.crash('a')
    await world.during(world.boot('a'))
    await world.advance(10_000)
    t.deepEqual(starts(), evenStarts(shards))
    t.deepEqual(new Set(await addToAll()), new Set([2]))
  }
})

test('a type gets four equal shards when it exceeds a 64th of maxShardBytes, and keeps its states', async (t) => {
  const { world, starts, addToAll } = await cluster('a', { maxShardBytes: 6_400_000 })
  await addToAll(2_000)
  await world.advance(5_000)
  t.deepEqual(starts(), [''])
  await addToAll(3_000)
  await world.advance(5_000)
  t.deepEqual(starts(), evenStarts(4))
  t.deepEqual(new Set(await addToAll()), new Set([3]))
})

test('a fourth node gets its share of an idle type', async (t) => {
  const { world, cells, starts, addToAll, join } = await cluster('abc')
  await addToAll()
  await world.advance(10_000)
  await join('d')
  await world.advance(15_000)
  const { nodes, moving } = await world.during(cells.status())
  t.deepEqual(starts(), evenStarts(4))
  t.deepEqual({ copies: nodes.map(({ copies }) => copies), moving }, { copies: [3, 3, 3, 3], moving: 0 })
  t.deepEqual(new Set(await addToAll()), new Set([2]))
})

slowTest('a restore succeeds at any moment after a fourth node has joined [release]', async (t) => {
  // With the same seed, the new cluster would repeat the request ids of the old one.
  const old = await cluster('a', {}, 2)
  await old.addToAll()
  const chunks: Uint8Array[] = []
  const save = async () => {
    for await (const chunk of store(old.system).backup()) chunks.push(chunk)
  }
  await old.world.during(save())
  for (let delayMs = 0; delayMs < 3_000; delayMs += 200) {
    const { world, system, addToAll, join } = await cluster('abc')
    await join('d')
    await world.advance(delayMs)
    await world.during(store(system).restore(() => chunks))
    t.deepEqual(new Set(await addToAll()), new Set([2]), `after ${delayMs} ms`)
  }
})
