// [slow]
import { World } from '@troupe/testkit'
import test from 'ava'
import { keyspace, store } from '../../index.ts'
import { Section } from './section.ts'
import { nodeWitness } from './witness.ts'

/** A node that has stored the keyspace `rows`, and has restarted without it. Its reads of records are slow. */
async function restarted() {
  const world = new World({ seed: 1 })
  const node = { world, system: null, disk: null, refusals: [], readMs: 0 }
  const watched = (call) =>
    call.catch((error) => {
      if (error.name === 'FileInUseError') node.refusals.push(error.message)
      throw error
    })
  world.add('a', async (machine) => {
    const { disk } = machine
    const system = await machine.createSystem({ membership: { minMembers: 1 }, log: false })
    const open = async (name, options) => {
      const file = await watched(disk.open(name, options))
      if (name.endsWith('.node')) await new Promise((resolve) => system.after(node.readMs, resolve))
      return file
    }
    node.disk = {
      open,
      list: () => disk.list(),
      rename: (from, to) => watched(disk.rename(from, to)),
      remove: (name) => watched(disk.remove(name)),
      sync: () => disk.sync(),
    }
    store(system, { disk: node.disk })
    node.system = system
  })
  await world.start()
  await world.during(keyspace(node.system, 'rows', { shards: 1 }).put('x', 1))
  await world.during(world.stop('a'))
  node.readMs = 200
  await world.during(world.boot('a'))
  return node
}

test('a host opens its record while the keeper reads it', async (t) => {
  for (const delayMs of [100, 300, 600, 1_100, 2_100]) {
    const { world, system, refusals } = await restarted()
    await world.advance(delayMs)

    const row = await world.during(keyspace(system, 'rows', { shards: 1 }).get('x', { timeoutMs: 30_000 }))

    t.is(row?.value, 1)
    t.deepEqual(refusals, [], `after ${delayMs} ms`)
  }
})

test('a host writes its record while the witness reads it', async (t) => {
  const { world, system, refusals } = await restarted()
  const witness = system.extension(nodeWitness)
  let isDone = false
  const reading = (async () => {
    while (!isDone) await witness.find('fresh', {})
  })()

  await world.during(keyspace(system, 'fresh', { shards: 1 }).put('x', 1, { timeoutMs: 30_000 }))
  isDone = true
  await world.during(reading)

  t.deepEqual(refusals, [])
})

test('a keyspace is erased while its record is read', async (t) => {
  const { world, system, disk, refusals } = await restarted()
  const section = new Section(system, disk, 'rows')
  await world.during(keyspace(system, 'other', { shards: 1 }).put('x', 1, { timeoutMs: 30_000 }))
  const reading = (async () => {
    while ((await section.file.read()) !== null);
  })()

  await world.during(Promise.all([store(system).deleteType('rows', { timeoutMs: 30_000 }), reading]))

  t.deepEqual(refusals, [])
})
