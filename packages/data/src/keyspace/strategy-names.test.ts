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

test('the strategies have the names that shard maps store', (t) => {
  const replications = [
    ...[new Majority(), new Majority({ reads: 'lease' }), new PrimaryBackup(), new Synchronous(), new Asynchronous()],
    ...[new data.MultiWriter(), new data.Voting({ validate })],
  ]
  const groups = { profile: ['name'] }
  const partitions = [
    new data.ByHash(),
    new data.ByRange(),
    new data.ByColumn({ column: 'city' }),
    new data.ColumnGroups({ groups }),
  ]
  t.deepEqual(
    replications.map((one) => replicationOf(one).name),
    [
      'consensus',
      'consensus with leases',
      'primary-backup',
      'synchronous',
      'asynchronous',
      'multi-writer/last-writer',
      'voting',
    ],
  )
  t.deepEqual(
    partitions.map(({ name }) => name),
    ['hash', 'range', 'column city', 'columns [["profile",["name"]]]'],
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
  t.throws(() => replicaGroup(system, 'rows', machine, { strategy: new data.MultiWriter() }), {
    message: /new Majority\(\)/,
  })
})
