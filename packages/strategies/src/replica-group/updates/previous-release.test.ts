// [slow] [own thread] top-level await
import { createSystem } from '@troupe/core'
import { World } from '@troupe/testkit'
import test from 'ava'
import { replicaGroup } from '../../replication/index.ts'
import { previousRelease } from '../../testing/virtual-nodes.ts'

const RELEASES = { old: await previousRelease(), new: { createSystem, replicaGroup } }

/** Three nodes with disks, which start with 0.5.0. @param options those of the group on nodes of this release */
async function mixedSite(options = {}) {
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
      nodes[name] = { system, group: troupe.replicaGroup(system, 'counter', counter, { disk, ...(isNew && options) }) }
    })
  await world.start()
  await world.advance(4_000)
  return {
    logs,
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
