import { createSystem } from '@troupe/core'
import { World } from '@troupe/testkit'
import test from 'ava'
import { memoryRaftStorage, paxosAcceptor, raft, raftGroup } from './consensus/index.ts'
import { registerReplica, replicaGroup } from './replication/index.ts'

const machine = () => ({ apply: () => 1, query: () => 1, snapshot: () => null, restore() {} })
const entries = () => ({ storage: { load: () => [], save() {} } })
const spawning = (make) => (system, options) => system.spawn(make(options))

const WRITERS = {
  raft: [
    spawning((options) => raft(raftGroup('sum'), machine, { id: 'a', members: ['a'], ...options })),
    () => ({ storage: memoryRaftStorage() }),
  ],
  paxosAcceptor: [spawning(paxosAcceptor), entries],
  registerReplica: [spawning(registerReplica), entries],
  replicaGroup: [
    (system, options) => replicaGroup(system, `sum-${Object.keys(options).join('-')}`, machine, options),
    (disk) => ({ disk }),
  ],
}

async function simulatedNode(isVirtual) {
  const world = new World({ seed: 1 })
  world.add('a', (node) => node.createSystem(isVirtual ? {} : { runtime: { ...node.runtime, isVirtual } }))
  return world.during(world.boot('a'))
}

for (const [name, [start, placeOn]] of Object.entries(WRITERS)) {
  test(`${name} is refused without a place for its writes, and names the ways out`, async (t) => {
    const system = await createSystem({ name: 'a', log: false })
    t.teardown(() => system.stop())

    const message = new RegExp(`^${name}: .*nodeDisk\\(folder\\).*inMemory: true`)
    for (const options of [{}, { inMemory: false }])
      t.throws(() => start(system, options), { code: 'INVALID_OPTION', message })
  })

  test(`${name} starts with a place or with inMemory, but not with both`, async (t) => {
    const { system, disk } = await simulatedNode(false)

    start(system, placeOn(disk))
    start(system, { inMemory: true })
    t.throws(() => start(system, { ...placeOn(disk), inMemory: true }), { message: /"inMemory" must be omitted/ })
  })

  test(`${name} needs no place on virtual time`, async (t) => {
    const { system } = await simulatedNode(true)

    t.notThrows(() => start(system, {}))
  })
}

test('a node that only sends requests to a group needs no disk', async (t) => {
  const { system } = await simulatedNode(false)

  t.notThrows(() => replicaGroup(system, 'sum', machine, { holdsCopies: false }))
})
