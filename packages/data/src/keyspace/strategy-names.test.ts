import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { Asynchronous, Majority, PrimaryBackup, replicaGroup, Synchronous } from '@troupe/strategies/replication'
import { World } from '@troupe/testkit'
import test from 'ava'
import * as data from '../index.ts'
import { replicationOf } from './strategies.ts'

const machine = () => ({ apply: (operation) => operation, snapshot: () => null, restore: () => {} })
const validate = () => true

async function cluster(join) {
  const world = new World({ seed: 1 })
  const joined = {}
  for (const name of 'abc')
    world.add(name, async (node) => {
      joined[name] = join(await node.createSystem({ seeds: node.others, membership: true, log: false }), name)
    })
  await world.start()
  return { world, joined }
}

for (const [made, earlier] of [
  [new Majority({ reads: 'lease' }), data.consensus({ reads: 'lease' })],
  [new PrimaryBackup({ acks: 2, reads: 'any' }), data.primaryBackup({ acks: 2, reads: 'any' })],
  [new Synchronous({ copies: 3 }), data.synchronous({ copies: 3 })],
  [new Asynchronous(), data.asynchronous()],
  [new data.MultiWriter({ copies: 2 }), data.multiWriter({ copies: 2 })],
  [new data.Voting({ validate }), data.voting({ validate })],
])
  test.serial(`nodes with new ${made.constructor.name}() and with its earlier spelling share a keyspace`, async (t) => {
    const { world, joined } = await cluster((system, name) => {
      const options =
        name === 'a'
          ? { replicate: earlier, partition: data.byRange() }
          : { replicate: made, partition: new data.ByRange() }
      return data.keyspace(system, 'rows', options)
    })
    await world.advance(8_000)
    await world.during(joined.a.put('key', 1))
    await world.advance(3_000)
    t.is((await world.during(joined.b.get('key'))).value, 1)
    t.like(replicationOf(made), { name: earlier.name, copies: earlier.copies, guarantee: earlier.guarantee })
  })

test('each class of a partition has the members of its earlier spelling', (t) => {
  const groups = { profile: ['name'] }
  const summaryOf = (partition) => [partition.name, partition.starts(4), Object.keys(partition)]
  t.deepEqual(
    [new data.ByHash(), new data.ByColumn({ column: 'city' }), new data.ColumnGroups({ groups })].map(summaryOf),
    [data.byHash(), data.byColumn('city'), data.columnGroups(groups)].map(summaryOf),
  )
})

test.serial('a replica group takes the copies of its strategy, unless it has its own', async (t) => {
  const strategy = new Synchronous({ copies: 2 })
  const { world, joined } = await cluster((system) => [
    replicaGroup(system, 'two', machine, { strategy }),
    replicaGroup(system, 'three', machine, { strategy, copies: 3 }),
  ])
  await world.advance(8_000)
  const statuses = await world.during(Promise.all(joined.a.map((group) => group.ask('status'))))
  t.like(statuses, [{ copies: 2 }, { copies: 3 }])
})

test('a strategy that only one of groups and keyspaces has is refused by the other, with a class to use', async (t) => {
  const system = await createSystem({ name: 'a', runtime: manualRuntime() })
  const own = { name: 'majority', acknowledgements: () => 1 }
  t.throws(() => data.keyspace(system, 'rows', { replicate: own }), { message: /new Majority\(\)/ })
  t.throws(() => replicaGroup(system, 'rows', machine, { strategy: data.synchronous() }), {
    message: /new Synchronous\(\)/,
  })
})
