// [slow]
import test from 'ava'
import { GroupCluster } from '../testing/group-cluster.ts'

/** The first letter of a name is its zone. */
const NODES = ['x1', 'x2', 'y1', 'y2', 'z1', 'z2']
const inZone = ({ name }) => ({ zone: name[0] })
const zonesOf = (holders) =>
  holders
    .map((name) => name[0])
    .sort()
    .join('')

test('a group survives the loss of any zone, and returns to that zone (O4)', async (t) => {
  for (const [seed, lost] of [...'xyzx'].entries()) {
    const cluster = await GroupCluster.started(NODES, { seed, hasDisks: seed % 2 === 0, optionsOf: inZone })
    const survivor = NODES.find((name) => name[0] !== lost)
    t.is(zonesOf(await cluster.holders(survivor)), 'xyz')
    await cluster.write(survivor, 'before')

    for (const name of [`${lost}1`, `${lost}2`]) cluster.world.crash(name)
    await cluster.world.advance(20_000)
    t.is(await cluster.write(survivor, 'during'), 2)

    await cluster.boot(`${lost}1`, `${lost}2`)
    await cluster.world.advance(15_000)
    t.is(zonesOf(await cluster.holders(survivor)), 'xyz')
  }
})

test('zones that a rolling update adds move the replicas, and no write fails (O4) [release]', async (t) => {
  const optionsOf = (node) => (node.name === 'w' ? { holdsCopies: false } : node.version === '2' ? inZone(node) : {})
  for (const seed of [1, 2, 3]) {
    const cluster = await GroupCluster.started([...NODES, 'w'], { seed, hasDisks: true, optionsOf })
    const writes = []
    for (const name of NODES) {
      await cluster.during(cluster.world.stop(name))
      await cluster.during(cluster.world.boot(name, '2'))
      const request = () => cluster.ref('w').ask('write', 1)
      writes.push(await cluster.world.offer({ perSecond: 10, forMs: 4_000, request }))
    }

    t.true(writes.every(({ offered, answered }) => offered === answered))
    t.deepEqual(
      (await cluster.status('w')).replicas.map(({ zone }) => zone),
      [...'xyz'],
    )
  }
})

test('groups spread evenly over the nodes, also over new ones, and then stay (O4) [release]', async (t) => {
  const groups = Array.from({ length: 8 }, (_, i) => `g${i}`)
  for (const seed of [1, 2]) {
    const cluster = await GroupCluster.started('abc', { seed, groups })
    const placement = async () => {
      const all = []
      for (const group of groups) all.push(await cluster.holders('a', group))
      return all
    }
    for (const name of 'def') cluster.add(name)
    await cluster.boot(...'def')
    await cluster.world.advance(120_000)
    const settled = await placement()
    await cluster.world.advance(30_000)

    const counts = [...'abcdef'].map((name) => settled.flat().filter((holder) => holder === name).length)
    t.true(Math.max(...counts) - Math.min(...counts) <= 1, `${counts}`)
    t.deepEqual(await placement(), settled)
  }
})

test('nodes that come and go get no replicas of healthy groups (O4)', async (t) => {
  const groups = ['list', 'g1', 'g2', 'g3']
  const cluster = await GroupCluster.started('abc', { groups, hasDisks: true })
  await cluster.world.advance(60_000)
  for (const name of 'de') cluster.add(name)
  for (let round = 0; round < 3; round++) {
    await cluster.boot(...'de')
    await cluster.world.advance(20_000)
    for (const group of groups) t.deepEqual((await cluster.holders('a', group)).toSorted(), [...'abc'])
    for (const name of 'de') cluster.world.crash(name)
    await cluster.world.advance(10_000)
  }
})

test('replicas stay on disks when nodes without one join, so a power cut loses nothing (O4)', async (t) => {
  const groups = ['list', 'g1', 'g2', 'g3']
  const optionsOf = (node) => (node.name.startsWith('x') ? { disk: node.disk, ...inZone(node) } : inZone(node))
  const cluster = await GroupCluster.started(['x1', 'x2', 'x3'], { groups, optionsOf })
  await cluster.write('x1', 'kept')
  const inMemory = ['y1', 'y2', 'z1', 'z2']
  for (const name of inMemory) cluster.add(name)
  await cluster.boot(...inMemory)
  await cluster.world.advance(30_000)
  for (const group of groups) t.is(zonesOf(await cluster.holders('x1', group)), 'xxx')

  for (const name of cluster.world.nodes.keys()) cluster.world.crash(name)
  await cluster.world.start()
  t.deepEqual(await cluster.read('y1'), ['kept'])
})
