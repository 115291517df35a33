import { createSystem, InvalidOptionError } from '@troupe/core'
import { machineOf } from '@troupe/strategies/internal'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { store } from '../../index.ts'
import { firstMap, groupsOf } from '../../shards/shard-map.ts'
import { StoreCluster } from '../../testing/store-cluster.ts'
import { placed } from './rules/replicas.ts'

const SHARDS = 12

function emptyMap(founder) {
  const shards = Array.from({ length: SHARDS }, (_, i) => ({ number: i + 2, founders: [], copies: [], first: null }))
  const terms = { partition: 'hash', replicate: 'consensus', copies: 3 }
  return { ...firstMap('m', terms, [founder]), shards, lastNumber: SHARDS + 1 }
}

/** Plans until nothing changes, as if each move were immediate. */
function settled(map, options) {
  const moved = (group) => ({
    ...group,
    copies: group.copies.filter(({ isLeaving }) => !isLeaving).map(({ node, id }) => ({ node, id })),
  })
  for (let plans = 0; plans < 1_000; plans++) {
    const next = placed(map, { copies: 3, lost: new Set(), ...options })
    if (next === map) return map
    map = { ...next, control: moved(next.control), shards: next.shards.map(moved) }
  }
  throw new Error('the placement does not settle')
}

const loadOf = ({ shards }, node) => shards.filter(({ copies }) => copies.some((copy) => copy.node === node)).length

test('a group spans as many zones and machines as possible, and equal nodes get equal shares', async (t) => {
  const places = fc.array(fc.tuple(fc.nat(3), fc.nat(1)), { minLength: 1, maxLength: 9 })
  const law = fc.property(places, fc.integer({ min: 1, max: 5 }), fc.boolean(), (places, copies, hasZones) => {
    const locations = places.map(([zone, machine], i) => ({
      node: `n${i}`,
      zone: hasZones ? `z${zone}` : null,
      machine: `m${zone}-${machine}`,
    }))
    const present = locations.map(({ node }) => node)
    // The replicas exist before the locations are known.
    const map = settled({ ...settled(emptyMap('n0'), { present, copies }), locations }, { present, copies })

    const domainOf = (node) => locations[present.indexOf(node)][hasZones ? 'zone' : 'machine']
    const domains = new Set(present.map(domainOf)).size
    for (const { copies } of groupsOf(map))
      t.is(new Set(copies.map(({ node }) => domainOf(node))).size, Math.min(domains, copies.length))
    for (const one of locations)
      for (const other of locations.filter(({ machine }) => machine === one.machine))
        t.true(loadOf(map, one.node) - loadOf(map, other.node) <= 1)
  })
  await fc.assert(law, { seed: 1, numRuns: 60 })
})

test('a group that shrinks gives up an offline replica before one that shares its zone', (t) => {
  const zones = { a: 'x', b: 'x', c: 'y', d: 'z', e: 'z' }
  const locations = Object.entries(zones).map(([node, zone]) => ({ node, zone, machine: null }))
  const map = settled({ ...emptyMap('a'), locations }, { present: [...'abcde'] })
  const { control } = placed({ ...map, draining: ['e'] }, { copies: 3, present: [...'abce'], lost: new Set() })
  const staying = control.copies.filter(({ isLeaving }) => !isLeaving)
  t.deepEqual(staying.map(({ node }) => node).sort(), ['a', 'b', 'c'])
})

test('replicas are rebuilt beside a lost zone, and return when it is back', (t) => {
  const present = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2']
  const locations = present.map((node) => ({ node, zone: node[0], machine: null }))
  const whole = settled({ ...emptyMap('a1'), locations }, { present })
  const rest = present.slice(2)
  t.is(placed(whole, { copies: 3, present: rest, lost: new Set() }), whole)

  const shrunk = settled(whole, { present: rest, lost: new Set(['a1', 'a2']) })
  t.deepEqual(
    present.map((node) => loadOf(shrunk, node)),
    [0, 0, 9, 9, 9, 9],
  )
  const healed = settled(shrunk, { present })
  t.deepEqual(
    present.map((node) => loadOf(healed, node)),
    [6, 6, 6, 6, 6, 6],
  )
})

test('the machine of a node is the host name in its address', (t) => {
  const addresses = ['ws://10.0.0.1:7001', 'wss://DB.example:1/x', 'ws://127.0.0.2:1', 'ws://[::1]:1', 'nats:a', '']
  t.deepEqual(addresses.map(machineOf), ['10.0.0.1', 'db.example', 'localhost', 'localhost', null, null])
})

test('store rejects a zone that is empty or contains white space', async (t) => {
  const system = await createSystem({ name: 'a' })
  t.teardown(() => system.stop())
  for (const zone of ['', 'eu 1', 'a\u001b[2J', 7])
    t.throws(() => store(system, { zone }), { instanceOf: InvalidOptionError, message: /such as eu-west-1a/ })
})

const ZONES = { a: 'x', b: 'x', c: 'y', d: 'y', e: 'z', f: 'z' }
const SIX = { minMembers: 4, keyspaces: { rows: { shards: 8 } } }

for (const lost of ['ab', 'cd', 'ef'])
  slowTest(`six nodes in three zones serve all rows after the zone of ${lost} is lost`, async (t) => {
    const cluster = await StoreCluster.start('abcdef', { ...SIX, zones: ZONES })
    const [left] = [...'abcdef'].filter((node) => !lost.includes(node))
    const zones = async () => (await cluster.during(cluster.store(left).status())).zones.map(({ atRisk }) => atRisk)
    await cluster.fill(left, 100)
    t.deepEqual(await zones(), [0, 0, 0])

    for (const node of lost) cluster.world.crash(node)
    t.is(await cluster.count(left, 'rows', 3_000), 100)
    await cluster.world.advance(30_000)
    await cluster.fill(left, 120)
    t.deepEqual((await zones()).sort(), [0, 8, 8])
  })

slowTest('a rolling update that sets the zones separates the replicas [release]', async (t) => {
  const cluster = await StoreCluster.start('abcdef', SIX)
  const status = () => cluster.during(cluster.store('a').status())
  await cluster.fill('a', 100)
  t.deepEqual((await status()).zones, [])
  for (const node of 'abcdef') {
    await cluster.restart(node, { ...SIX, zones: ZONES })
    await cluster.settle()
  }
  await cluster.settle()

  const { zones, nodes } = await status()
  t.deepEqual(
    zones,
    [...'xyz'].map((name) => ({ name, atRisk: 0 })),
  )
  t.deepEqual(Object.fromEntries(nodes.map(({ name, zone }) => [name, zone])), ZONES)
  t.true(nodes.every(({ copies }) => copies === 4))
  for (const node of 'cd') cluster.world.crash(node)
  t.is(await cluster.count('a'), 100)
})

slowTest('the status counts all shards for a zone that has half of the nodes', async (t) => {
  const zones = { a: 'x', b: 'x', c: 'y', d: 'z' }
  const cluster = await StoreCluster.start('abcd', { minMembers: 3, keyspaces: { rows: { shards: 4 } }, zones })
  t.deepEqual((await cluster.during(cluster.store('a').status())).zones, [
    { name: 'x', atRisk: 4 },
    { name: 'y', atRisk: 0 },
    { name: 'z', atRisk: 0 },
  ])
})
