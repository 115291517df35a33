// [slow] [release]
import { protocol, SeededRandom } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, store } from '../../index.ts'
import { localData } from '../../local/local-data.ts'
import { evenStarts } from '../../rows/partition.ts'
import { busyNodes, openTransfers, shares } from '../placement/rules/load.ts'
import { WorkBalance } from './work-balance.ts'

const COST_MS = 50

async function cluster(size, { types = 1, zones = 0, options = {} } = {}) {
  const world = new World({ seed: 1, mode: 'fifo', trap: false, turnLimitMs: 600_000 })
  const opened = new Map()
  const warnings = []
  const start = (i) => async (node) => {
    const log = (level, _, line) => void (level === 'warn' && warnings.push(line))
    const system = await node.createSystem({ seeds: node.others, membership: { minMembers: size }, log })
    store(system, { disk: node.disk, ...(zones > 0 && { zone: `zone-${i % zones}` }) })
    const setup = (ctx) => {
      const state = ctx.state({ count: 0, ballast: '' })
      const add = () => {
        node.compute(COST_MS)
        state.count++
        return node.name
      }
      return {
        add,
        async addBetweenAwaits() {
          await ctx.sleep(1)
          add()
          await ctx.sleep(1)
          return node.name
        },
        count: () => state.count,
        where: () => node.name,
        fill: (bytes) => void Object.assign(state, { ballast: 'x'.repeat(bytes) }),
      }
    }
    const open = (_, type) => entities(system, entity(protocol(`type-${type}`), setup), options)
    opened.set(node.name, Array.from({ length: types }, open))
  }
  const growTo = (count) => {
    for (let i = world.nodes.size; i < count; i++) world.add(`n${i}`, start(i))
    return world.start()
  }
  await growTo(size)
  await world.advance(8_000)
  const random = new SeededRandom(1)
  const ask = (type, key, name, payload?) => opened.get('n0')[type].get(key).ask(name, payload, { timeoutMs: 30_000 })
  const answers = []
  let isLoaded = true
  const callers = []
  const maps = () => [...world.nodes.get('n0').system.extension(localData).keyspaces.values()].map((one) => one.map())
  return {
    world,
    warnings,
    answers,
    growTo,
    ask,
    maps,
    /** Starts a closed loop. A failed ask fails the test. */
    load(inFlight, name = 'add', keyOf = (drawn) => `k${drawn}`) {
      const call = async () => {
        while (isLoaded) answers.push(await ask(random.below(types), keyOf(random.below(300)), name))
      }
      callers.push(...Array.from({ length: inFlight }, call))
    },
    unload() {
      isLoaded = false
      return world.during(Promise.all(callers))
    },
    /** The number of nodes that the answers of the next seconds would fill. */
    async coresIn(seconds) {
      const before = answers.length
      await world.advance(1_000 * seconds)
      return ((answers.length - before) * COST_MS) / (1_000 * seconds)
    },
    /** @param weightOf the weight of each replica of a type */
    fullestOverMean(weightOf = (_type) => 1) {
      const weights = {}
      for (const [type, { shards, names }] of maps().entries())
        for (const { node } of shards.flatMap(({ copies }) => copies)) {
          const name = new Map(names).get(node)
          weights[name] = (weights[name] ?? 0) + weightOf(type)
        }
      const all = Object.values(weights)
      return (Math.max(...all) * world.nodes.size) / all.reduce((sum, weight) => sum + weight)
    },
  }
}

const keys = (count) => Array.from({ length: count }, (_, i) => `k${i}`)

test('added nodes take their share of a busy type, which then stays in place, also when idle (P1, P2, P8)', async (t) => {
  const { world, answers, growTo, ask, maps, load, unload, coresIn } = await cluster(3, { zones: 3 })
  load(50)
  await world.advance(8_000)
  await growTo(5)
  await world.advance(45_000)
  const [settled] = maps()
  t.true((await coresIn(15)) >= 0.8 * 5)
  t.deepEqual(maps()[0].ranges, settled.ranges)
  const zoneOf = ({ node }) => settled.locations.find((one) => one.node === node).zone
  for (const { copies } of settled.shards) t.is(new Set(copies.map(zoneOf)).size, 3)
  await unload()
  await world.advance(100_000)
  const places = await world.during(Promise.all(keys(300).map((key) => ask(0, key, 'where'))))
  for (const name of world.nodes.keys()) t.true(places.filter((node) => node === name).length < (1.5 * 300) / 5)
  const counts = await world.during(Promise.all(keys(300).map((key) => ask(0, key, 'count'))))
  t.is(
    counts.reduce((sum, count) => sum + count),
    answers.length,
  )
})

test('a type whose handlers compute between two awaits uses every node (P1)', async (t) => {
  const { world, load, answers } = await cluster(2, { options: { shards: 1 } })
  load(4, 'addBetweenAwaits')
  await world.advance(25_000)
  for (const name of world.nodes.keys()) t.true(answers.slice(-200).filter((node) => node === name).length >= 60)
})

/** The move from a to b never ends, and c runs long jobs at first. @returns the targets of the open moves in each second */
async function movesWhenCMayMoveFrom(fromMs) {
  const nodes = ['a', 'b', 'c', 'd']
  const groups = ['ab', 'ab', 'cd', 'cd'].map((names) => [...names].map((node) => ({ node, id: node })))
  const shards = groups.map((copies, i) => ({ number: i + 1, copies }))
  const ranges = evenStarts(4).map((from, i) => ({ from, shard: i + 1 }))
  const map = { shards, ranges, transfers: [], terms: { copies: 2 }, control: shards[0] }
  const loads = shards.map(({ number, copies }) => ({ shard: number, leader: copies[0].node }))
  let atMs = 0
  const requested = []
  const balance = new WorkBalance({ now: () => atMs })
  const usageOf = (node) => {
    const work = loads
      .filter(({ leader }) => leader === node)
      .map(({ shard }) => ({ shard, fence: 1, busyMs: 0, calls: 0, cuts: [] }))
    return [node, { atMs, busyMs: 0, work }]
  }
  for (; atMs < fromMs + 60_000; atMs += 1_000) {
    balance.observe(new Map(nodes.map(usageOf)))
    const current = loads.map((load) => ({ ...load, isPinned: load.leader === 'c' && atMs < fromMs }))
    const snapshot = () => ({ map, loads: current, targets: nodes, work: balance.loads })
    balance.advance(snapshot(), true)
    for (const rule of [busyNodes, shares]) balance.open(rule(snapshot()))
    requested.push(openTransfers(snapshot()))
  }
  return requested.map((moves) => moves.map(({ copy }) => copy))
}

test('a move that waits does not keep another node from sharing its work (P1)', async (t) => {
  const targets = await movesWhenCMayMoveFrom(6_000)
  t.deepEqual([targets[5], targets[19]], [['b'], ['b', 'd']])
})

test('a round takes no further moves after two minutes', async (t) => {
  t.deepEqual((await movesWhenCMayMoveFrom(80_000)).at(-1), ['b', 'd'])
  t.deepEqual((await movesWhenCMayMoveFrom(125_000)).at(-1), ['b'])
})

test('several busy types share the nodes (P1)', async (t) => {
  const { world, load, coresIn } = await cluster(3, { types: 3, options: { shards: 1 } })
  load(30)
  await world.advance(25_000)
  t.true((await coresIn(5)) >= 0.8 * 3)
})

test('a hot key gets a node of its own, and is named in the status until it cools down (P4)', async (t) => {
  const { world, load, unload, coresIn } = await cluster(3, { options: { shards: 1 } })
  const hotKeys = () =>
    [...world.nodes.values()]
      .flatMap(({ system }) => [...system.extension(statusParts)].filter(({ kind }) => kind === 'entities'))
      .flatMap((part) => part.read().hotKeys.map(({ key }) => key))
  load(24, 'add', (drawn) => (drawn < 150 ? 'hot' : `k${drawn}`))
  await world.advance(25_000)
  t.true((await coresIn(10)) >= 0.8 * 2)
  t.deepEqual(hotKeys(), ['hot'])
  await unload()
  await world.advance(20_000)
  t.deepEqual(hotKeys(), [])
})

test('a type with many cheap calls uses every node of a large cluster (P1)', async (t) => {
  const { world, ask } = await cluster(6)
  const used = []
  const request = async (i) => used.push(await ask(0, `k${i % 100}`, 'where'))
  await world.offer({ perSecond: 450, forMs: 14_000, request })
  t.is(new Set(used.slice(-100)).size, 6)
})

test('small types fill the nodes evenly, also nodes that join later, and then stay (P2, P3)', async (t) => {
  const { world, growTo, maps, fullestOverMean } = await cluster(4, { types: 8, options: { shards: 1 } })
  t.is(fullestOverMean(), 1)
  await growTo(8)
  await world.advance(40_000)
  t.is(fullestOverMean(), 1)
  const settled = maps()
  await world.advance(35_000)
  t.deepEqual(maps(), settled)
})

test('large types move apart (P3)', async (t) => {
  const { world, ask, fullestOverMean } = await cluster(6, { types: 4, options: { shards: 1 } })
  const largeOnly = (type) => Number(type % 2 === 0)
  t.is(fullestOverMean(largeOnly), 2)
  await world.during(Promise.all([0, 2].map((type) => ask(type, 'k', 'fill', 500_000))))
  await world.advance(35_000)
  t.is(fullestOverMean(largeOnly), 1)
})

test('a changed option shards takes effect, or a warning says why it cannot (P5)', async (t) => {
  const options = { shards: 3, maxShardBytes: 100_000 }
  const { world, warnings, ask, maps } = await cluster(1, { options })
  const shardsWith = async (shards) => {
    options.shards = shards
    world.crash('n0')
    await world.during(world.boot('n0'))
    await world.advance(40_000)
    return maps()[0].shards.length
  }
  const aboutShards = () => warnings.filter((line) => line.includes('"shards"'))
  t.deepEqual([await shardsWith(8), await shardsWith(5), aboutShards()], [8, 5, []])
  await world.during(Promise.all(keys(100).map((key) => ask(0, key, 'fill', 1_500))))
  t.is(await shardsWith(4), 5)
  t.regex(aboutShards().join(), /has 5 shards although "shards" is 4: they are too large/)
})
