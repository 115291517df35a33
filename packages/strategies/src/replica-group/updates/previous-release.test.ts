// [slow] [own thread] top-level await
import { createSystem } from '@troupe/core'
import { World } from '@troupe/testkit'
import test from 'ava'
import { query, replicaGroup, replicated } from '../../replication/index.ts'
import { previousRelease } from '../../testing/virtual-nodes.ts'

const RELEASES = { old: await previousRelease(), new: { createSystem, query, replicaGroup, replicated } }

/** Three nodes with disks, which start with 0.5.0. @param options those of the group on nodes of this release */
async function mixedSite(options = {}, actorOf = null, hadDisks = true) {
  const world = new World({ seed: 1 })
  const nodes = {}
  const logs = []
  const log = (level, _path, line) => (level === 'warn' || level === 'error') && logs.push(line)
  const counter = (state = { count: 0 }) => ({
    apply: () => ++state.count,
    query: () => state.count,
    snapshot: () => state,
    restore: (saved) => Object.assign(state, saved),
  })
  for (const name of 'abc')
    world.add(name, async ({ version, runtime, transport, others, disk }) => {
      const isNew = version === 'new'
      const troupe = RELEASES[isNew ? 'new' : 'old']
      const system = await troupe.createSystem({
        name,
        runtime,
        transport,
        seeds: others,
        log,
      })
      const code = actorOf?.(troupe, name) ?? counter
      const own = isNew ? { disk, ...options } : { ...(hadDisks && { disk }) }
      nodes[name] = { system, group: troupe.replicaGroup(system, 'counter', code, own) }
    })
  await world.start()
  await world.advance(4_000)
  return {
    logs,
    world,
    ask: (name, ...message) => world.during(nodes[name].group.ask(...message)),
    status: (name) => world.during(nodes[name].group.ask('status')),
    write: (name) => world.during(nodes[name].group.ask('write')),
    /** Writes, and asks without waiting for the write. */
    writeAndRead(name) {
      nodes[name].group.tell('write')
      return world.during(nodes[name].group.ask('query'))
    },
    async deploy(name, version) {
      await world.during(nodes[name].system.stop())
      world.crash(name)
      await world.during(world.boot(name, version))
      await world.advance(5_000)
    },
  }
}

for (const order of ['abc', 'bca', 'cab'])
  test(`a group of 0.5.0 is updated and rolled back in the order ${order}, and keeps all writes`, async (t) => {
    const site = await mixedSite()
    const updated = new Set()
    let count = 0
    for (const version of ['new', 'old'])
      for (const name of order) {
        await site.deploy(name, version)
        updated[version === 'new' ? 'add' : 'delete'](name)
        for (const sender of 'abc') t.is(await (updated.has(sender) ? site.writeAndRead : site.write)(sender), ++count)
      }

    t.deepEqual(site.logs, [])
  })

test('a group that 0.5.0 keeps in memory moves to disks, back to memory and to disks again, with all writes', async (t) => {
  const site = await mixedSite({}, null, false)
  let count = 0
  for (const version of ['new', 'old', 'new'])
    for (const name of 'abc') {
      await site.deploy(name, version)
      t.is(await site.write(name), ++count)
    }
  for (const name of 'abc') site.world.crash(name)
  await site.world.during(Promise.all([...'abc'].map((name) => site.world.boot(name, 'new'))))

  t.is(await site.write('a'), ++count)
})

test('the version of a group waits for its last node of 0.5.0, which then cannot return', async (t) => {
  const site = await mixedSite({ version: 2, migrate: ({ count }) => ({ count: count + 100 }) })
  const counts = []
  for (const name of 'abc') {
    await site.deploy(name, 'new')
    counts.push(await site.write(name))
  }
  t.deepEqual(counts, [1, 2, 103])

  await site.deploy('a', 'old')
  t.regex((await site.status('a')).whyNotReady, /has version 2, but this node's code has version 1/)
  t.is(await site.write('b'), 104)
})

/** In 0.5.0, a write that throws keeps its changes. */
const counterActor = ({ replicated, query }) =>
  replicated({ id: 'counter' }, (ctx) => {
    const state = ctx.state({ count: 0, draft: true })
    return {
      write: () => delete state.draft && ++state.count,
      fail: () => ++state.count && JSON.parse('{'),
      query: query(() => state.count),
      fields: query(() => Object.keys(state)),
    }
  })

test('an actor of 0.5.0 logs calls, and can be rolled back, until its last node is updated (R9)', async (t) => {
  const site = await mixedSite({}, counterActor)
  let count = 0
  for (const [name, version] of [
    ['a', 'new'],
    ['b', 'new'],
    ['a', 'old'],
    ['c', 'new'],
  ]) {
    await site.deploy(name, version)
    await t.throwsAsync(site.ask(name, 'fail'))
    count++
    for (const sender of 'abc') t.is(await site.write(sender), ++count)
  }
  await site.deploy('a', 'new')
  await t.throwsAsync(site.ask('a', 'fail'))
  t.is(await site.write('b'), ++count)
  t.deepEqual(await site.ask('c', 'fields'), ['count'])

  await site.deploy('a', 'old')
  t.regex((await site.ask('a', '$status')).whyNotReady, /newer/)
  t.is(await site.write('b'), ++count)
  await site.deploy('a', 'new')
  t.is(await site.writeAndRead('a'), ++count)
})

test('the log of an actor that 0.5.0 has left at a kill is replayed with its results (R9)', async (t) => {
  const site = await mixedSite({}, counterActor)
  await site.write('a')
  await t.throwsAsync(site.ask('a', 'fail'))
  for (const name of 'abc') site.world.crash(name)
  await site.world.during(Promise.all([...'abc'].map((name) => site.world.boot(name, 'new'))))
  await site.world.advance(5_000)

  t.is(await site.write('b'), 3)
})
