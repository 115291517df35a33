import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, keyspace, store, Voting } from '../../index.ts'

const counter = (name) =>
  entity(protocol(name), (ctx) => {
    const state = ctx.state({ count: 0 })
    return { add: (amount) => (state.count += amount) }
  })

/** Three store nodes, and a fourth one whose version 2 adds a type. */
async function withCanary(open) {
  const world = new World({ seed: 1 })
  const added = {}
  const errors = []
  const program = async (node) => {
    const log = (level, _path, line) => level === 'error' && errors.push(line)
    const membership = { minMembers: 2, appVersion: node.version }
    const system = await node.createSystem({ seeds: node.others, membership, log })
    store(system, { disk: node.disk })
    keyspace(system, 'old', { shards: 1 })
    if (node.version === '2') added[node.name] = open(system)
  }
  for (const name of 'abc') world.add(name, program)
  await world.start()
  await world.advance(10_000)
  world.add('canary', program)
  await world.during(world.boot('canary', '2'))
  const update = async (name) => {
    await world.during(world.stop(name))
    await world.during(world.boot(name, '2'))
    await world.advance(15_000)
  }
  return { world, added, errors, update }
}

test('the first write of a new type outlasts the canary that has acknowledged it', async (t) => {
  const { world, added, update } = await withCanary((system) => entities(system, counter('new')))
  t.is(await world.during(added.canary.get('k').ask('add', 1, { timeoutMs: 10_000 })), 1)
  world.crash('canary')
  await world.advance(20_000)
  await update('a')
  t.is(await world.during(added.a.get('k').ask('add', 1, { timeoutMs: 120_000 })), 2)
})

for (let afterMs = 2_800; afterMs <= 5_200; afterMs += 400)
  slowTest(`a new type can be used although its canary is lost after ${afterMs} ms`, async (t) => {
    const { world, added, update } = await withCanary((system) => keyspace(system, 'new', { shards: 2 }))
    let isWritten = false
    added.canary.put('k', 1, { timeoutMs: 60_000 }).then(
      () => (isWritten = true),
      () => {},
    )
    await world.advance(afterMs)
    world.crash('canary')
    await world.advance(20_000)
    await update('a')
    const row = await world.during(added.a.get('k', { timeoutMs: 120_000 }))
    t.true(!isWritten || row.value === 1)
  })

slowTest('a new type that only its program can run waits until a majority opens it', async (t) => {
  const open = (system) => keyspace(system, 'new', { shards: 1, replicate: new Voting({ validate: () => true }) })
  const { world, added, errors, update } = await withCanary(open)
  await t.throwsAsync(world.during(added.canary.put('k', 1, { timeoutMs: 30_000 })), { code: 'KEYSPACE_UNAVAILABLE' })
  t.regex(errors.join(), /too few nodes hold it: also call keyspace\(\.\.\.\) on a, b, c/)
  await update('a')
  await t.notThrowsAsync(world.during(added.canary.put('k', 1)))
})

for (const workers of [['w'], ['w', 'x']])
  for (const areFirst of [false, true])
    test(`a node with a disk outlasts ${workers.length} without one that start ${areFirst ? 'before' : 'after'} it`, async (t) => {
      const world = new World({ seed: 1 })
      const counters = {}
      for (const name of ['disk', ...workers])
        world.add(name, async (node) => {
          const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 1 }, log: false })
          store(system, name === 'disk' ? { disk: node.disk } : { inMemory: true })
          counters[name] = entities(system, counter('count')).get('k')
        })
      for (const name of areFirst ? [...workers, 'disk'] : ['disk', ...workers]) {
        await world.during(world.boot(name))
        await world.advance(areFirst ? 0 : 15_000)
      }
      t.is(await world.during(counters.w.ask('add', 1, { timeoutMs: 60_000 })), 1)
      await world.advance(10_000)
      for (const name of workers) world.crash(name)
      await world.advance(60_000)
      t.is(await world.during(counters.disk.ask('add', 1)), 2)
    })
