// [slow]

import { actor, protocol } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { World } from '@troupe/testkit'
import test from 'ava'
import { keyspace, memoryEngine, store } from '../index.ts'
import { FORMAT_1 } from '../testing/folder-of-format-1.ts'
import { ASK } from '../testing/simulated.ts'
import { StoreCluster } from '../testing/store-cluster.ts'

const message =
  /node "o" uses keyspace "rows" with a version of Troupe before 0\.5\.0.* update all nodes to 0\.5\.0 first/

/** Starts the node `o`, whose host introduces itself as those of 0.4.0 do. */
async function startOutdated(cluster, minMembers) {
  await cluster.start('o', { minMembers, keyspaces: {} })
  const system = cluster.system('o')
  const Host = protocol('keyspace-host/rows')
  const facts = {
    node: 'old',
    uid: system.uid,
    name: 'o',
    holdsCopies: true,
    release: 3,
    isStarting: false,
    broken: [],
    leading: [],
    problem: null,
  }
  const host = actor(Host, () => ({ $introduce: () => ({ ...facts, version: null, map: null }), unhandled: () => {} }))
  system.register(Host, system.spawn(host))
  return system.uid
}

test('a node refuses a keyspace that an outdated member had first, and leaves its folder in the old format', async (t) => {
  const cluster = new StoreCluster()
  await cluster.start('a', { minMembers: 1, keyspaces: {} })
  cluster.world.crash('a')
  cluster.world.setFiles('a', FORMAT_1)
  await startOutdated(cluster, 1)
  await cluster.world.advance(15_000)

  await cluster.start('a', { minMembers: 1 })

  await t.throwsAsync(cluster.count('a'), { code: 'KEYSPACE_OPTIONS', message })
  t.regex((await cluster.health('a')).problem, message)
  await cluster.world.advance(5_000)
  // Earlier versions ignore the record of the synced size.
  const files = [...cluster.world.files('a').keys()].filter((name) => !name.endsWith('.synced'))
  t.deepEqual(files.sort(), [...FORMAT_1.keys()].sort())
})

test('an outdated node that joins later is marked as down, and the cluster continues', async (t) => {
  const cluster = await StoreCluster.start('abc')
  const uid = await startOutdated(cluster, 2)
  await cluster.world.advance(5_000)

  t.regex(cluster.log.join('\n'), message)
  t.false(cluster.system('a').members.some((member) => member.uid === uid && member.state !== 'down'))
  await cluster.fill('a', 3)
  t.is(await cluster.count('b'), 3)
})

test('with an engine, a node takes no work while an outdated one that came first has it', async (t) => {
  const world = new World({ seed: 1 })
  const nodes = {}
  for (const name of 'oa')
    world.add(name, async (node) => {
      const system = await node.createSystem({ membership: { minMembers: 1 }, seeds: node.others })
      if (name === 'a') networkOf(system).lacksWaitReports = () => true
      store(system, { engine: node.outside(memoryEngine), keepRelease: '0.2' })
      nodes[name] = { system, rows: keyspace(system, 'rows') }
    })
  const statusOfA = () => world.during(nodes.a.rows.status(ASK))
  for (const name of 'oa') {
    await world.during(world.boot(name))
    await world.advance(15_000)
  }

  const { isReady, nodes: listed } = await statusOfA()
  t.regex(listed.find(({ name }) => name === 'a').problem, message)
  t.false(isReady && listed.find(({ name }) => name === 'a').holdsCopies)

  await world.during(nodes.o.system.stop())
  await world.advance(10_000)
  t.like((await statusOfA()).nodes, [{ name: 'a', problem: null, holdsCopies: true }])
})
