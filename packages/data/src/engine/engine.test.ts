// [slow]
import { actor, createSystem, protocol } from '@troupe/core'
import { singleton } from '@troupe/core/cluster'
import { statusParts } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import { memoryTransport } from '@troupe/transport-memory'
import test from 'ava'
import * as fc from 'fast-check'
import { byEntity, stateRow } from '../entities/format/row-keys.ts'
import { entities, entity, keyspace, memoryEngine, store } from '../index.ts'
import { Notices, shardsContract } from '../shards/shards.contract.ts'
import { keyspaceContract } from './keyspace.contract.ts'
import { EngineNode } from './node/engine-node.ts'
import { EngineShards } from './node/engine-shards.ts'
import { movesOf } from './placement/assignment.ts'

const PATIENT = { timeoutMs: 120_000 }
const KEYS = Array.from({ length: 40 }, (_, i) => `${i}`)

async function threeNodes() {
  const world = new World({ seed: 1, mode: 'fifo' })
  const nodes = new Map()
  for (const name of ['a', 'b', 'c'])
    world.add(name, async (node) => {
      const membership = { minMembers: 3, foundAfterMs: 100 }
      const system = await node.createSystem({ seeds: node.others, membership, log: false })
      const engine = node.outside(memoryEngine)
      const engineNode = new EngineNode(system, engine)
      const space = engineNode.joinEntities({ name: 'rows', partition: byEntity, shards: 2, runsEntities: true })
      const shards = new EngineShards(engineNode, space)
      const notices = new Notices()
      shards.start(notices)
      nodes.set(name, { shards, notices, engine })
    })
  await world.start()
  return { world, on: (name) => nodes.get(name) }
}

shardsContract(test, 'the engine in memory', threeNodes)

/** Counters on three nodes. `queries` has the name of each operation that a node has sent to the database. */
async function counters({ hasSeeds = true, hasTable = false } = {}) {
  const world = new World({ seed: 1 })
  const [nodes, log, queries] = [new Map(), [], []]
  const hosts = new Set()
  let mostHosts = 0
  const program = async (node) => {
    const engine = node.outside(memoryEngine)
    const system = await node.createSystem({
      seeds: hasSeeds && !hasTable ? node.others : [],
      membership: hasTable ? engine.membership : { minMembers: hasSeeds ? 2 : 1, foundAfterMs: 100 },
      log: (level, _, line) => void (['warn', 'error'].includes(level) && log.push(`${node.name}: ${line}`)),
    })
    const connect = () =>
      new Proxy(engine.connect(system), { get: (database, name) => queries.push(name) && database[name] })
    const data = store(system, { engine: hasTable ? engine : { name: engine.name, leaseMs: engine.leaseMs, connect } })
    const counter = entity(protocol('counter'), (ctx) => {
      const state = ctx.state({ n: 0 })
      return { add: () => ++state.n, get: () => state.n, where: () => node.name }
    })
    const service = () =>
      actor(protocol('desk'), (ctx) => {
        hosts.add(node.name)
        mostHosts = Math.max(mostHosts, hosts.size)
        ctx.onStop(() => hosts.delete(node.name))
        return {}
      })
    if (hasTable) singleton(system, { name: 'desk', service })
    nodes.set(node.name, { system, engine, data, all: entities(system, counter) })
  }
  for (const name of 'abc') world.add(name, program)
  await world.start()
  await world.advance(3_000)
  const ask = (node, message, options = PATIENT) =>
    Promise.all(KEYS.map((key) => nodes.get(node).all.get(key).ask(message, undefined, options)))
  return {
    ...{ world, log, queries, ask, engine: nodes.get('a').engine },
    on: (name) => nodes.get(name),
    /** The nodes that run the singleton, and the highest number of them at any time. */
    singletons: () => [[...hosts], mostHosts],
    states: (node) =>
      nodes
        .get(node)
        .system.members.map(({ name, state }) => `${name} ${state}`)
        .sort()
        .join(),
    /** The distinct answers of all counters. */
    answers: async (node, message) => [...new Set(await world.during(ask(node, message), 120_000))].sort(),
    status: (node) => world.during(nodes.get(node).data.status()),
  }
}

const shardsByName = ({ nodes }) => Object.fromEntries(nodes.map(({ lastName, copies }) => [lastName, copies]))

test('the moves of an engine spread shards evenly, and no shard moves without need', async (t) => {
  const uid = fc.constantFrom(...'abcdef')
  const input = [fc.array(fc.option(uid), { maxLength: 40 }), fc.uniqueArray(uid, { minLength: 1 })]
  await fc.assert(
    fc.property(...input, (list, candidates) => {
      const owners = new Map(list.map((owner, i) => [i + 1, owner]))
      const moves = movesOf(owners, candidates, 7)
      t.deepEqual(movesOf(owners, candidates.toReversed(), 7), moves)
      t.false(moves.some(({ from }) => moves.some(({ to }) => to === from)))
      for (const { shard, to } of moves) owners.set(shard, to)
      const counts = candidates.map((one) => [...owners.values()].filter((owner) => owner === one).length)
      t.is(
        counts.reduce((a, b) => a + b),
        list.length,
      )
      t.true(Math.max(...counts) - Math.min(...counts) <= 1)
      t.deepEqual(movesOf(owners, candidates, 7), [])
    }),
  )
})

test('concurrent saves to many shards share commits', async (t) => {
  const { answers, queries, status, log } = await counters()
  t.deepEqual(Object.values(shardsByName(await status('a'))).sort(), [5, 5, 6])
  await answers('a', 'add')
  queries.length = 0
  t.deepEqual(await answers('a', 'add'), [2])
  t.true(queries.filter((name) => name === 'commit').length <= 12)
  t.deepEqual(log, [])
})

test('batches with the same row are applied in order, and the last change of a batch wins', async (t) => {
  const { world, on } = await threeNodes()
  await world.advance(3_000)
  const { shards, notices } = on('a')
  const [key, shard] = [stateRow('x'), notices.shardOf('x')]
  const fence = await world.during(shards.claim(shard))
  const put = (n, more) => ({ key, value: Uint8Array.of(n), ...more })
  const batches = [[put(1, { revision: 0 })], [put(2, { revision: 0 }), put(3)], [put(4), put(5)]]
  t.deepEqual(await world.during(shards.write(shard, fence, batches)), [
    { revision: fence + 1 },
    { conflict: { key, revision: fence + 1 } },
    { revision: fence + 3 },
  ])
  t.deepEqual((await world.during(shards.get(shard, [key], 0))).rows[0].value, Uint8Array.of(5))
})

test('a commit that arrives after a later one does not bring a deleted row back', async (t) => {
  const { world, on } = await threeNodes()
  await world.advance(3_000)
  const { shards, notices, engine } = on('a')
  const [key, shard] = [stateRow('x'), notices.shardOf('x')]
  const fence = await world.during(shards.claim(shard))
  const write = (value) => world.during(shards.write(shard, fence, [[{ key, value }]]))
  const end = engine.inject('delay', 'a')
  await t.throwsAsync(write(Uint8Array.of(1)), { code: 'ENGINE_FAILED' })
  end()
  await world.advance(100)
  await write(null)
  await world.advance(2_000)
  t.deepEqual(await world.during(shards.get(shard, [key], 0)), { rows: [null] })
})

test("a killed node's entities answer again within the lease and one second", async (t) => {
  const { world, answers, engine } = await counters()
  await answers('a', 'add')
  const killedMs = world.nowMs
  world.crash('c')
  t.deepEqual(await answers('a', 'add'), [2])
  t.true(world.nowMs - killedMs < engine.leaseMs + 1_000)
})

test('a graceful stop hands the shards over immediately, and a start from zero nodes waits for no lease', async (t) => {
  const { world, answers, ask, status, log } = await counters()
  const startMs = world.nowMs
  await world.during(Promise.all([ask('a', 'add'), world.stop('c'), world.sleep(5).then(() => ask('a', 'add'))]))
  t.deepEqual([await answers('a', 'get'), await answers('a', 'where')], [[2], ['a', 'b']])
  t.true(world.nowMs - startMs < 1_000)
  t.deepEqual(shardsByName(await status('a')), { a: 8, b: 8 })
  await world.during(Promise.all([world.stop('a'), world.stop('b')]))
  await world.start()
  t.deepEqual(await answers('c', 'add'), [3])
  t.true(world.nowMs - startMs < 4_000)
  t.deepEqual(log, [])
})

for (const fault of ['outage', 'lost-answers', 'delay'])
  slowTest(`requests wait through the engine's fault "${fault}", with backoff, and no shard moves`, async (t) => {
    const { world, answers, ask, engine, queries, status, on, log } = await counters()
    const owners = await world.during(ask('a', 'where'))
    await answers('a', 'add')
    const end = engine.inject(fault)
    const added = ask('a', 'add')
    await world.advance(10_000)
    queries.length = 0
    await world.advance(20_000)
    t.true(queries.length <= 3 * 4 * 21, `${queries.length} queries`)
    t.like(await status('b'), { isReady: false, withoutMajority: 16 })
    const part = [...on('b').system.extension(statusParts)].find(({ kind }) => kind === 'keyspace')
    t.like(part.read(), { isReady: false, problem: `the engine in memory has the injected fault "${fault}"` })
    await t.throwsAsync(world.during(on('a').data.drain('b')), { code: 'ENGINE_FAILED' })
    end()
    t.deepEqual([...new Set(await world.during(added, 3_000))], [2])
    await world.advance(10_000)
    t.like(await status('b'), { isReady: true, withoutMajority: 0, moving: 0 })
    t.deepEqual(await world.during(ask('a', 'where')), owners)
    t.is(log.length, 3)
  })

test('a read of events waits for the database', async (t) => {
  const { world, on, engine } = await counters()
  const log = entity(protocol('log'), (ctx) => {
    const events = ctx.events({}, () => {})
    return {
      add: (event) => void events.add(event),
      read() {
        const read = events.read(0)
        // The fault begins after the check of the fence, and before the listing.
        world.at(world.nowMs + 1, () => world.at(world.nowMs + 300, engine.inject('outage')))
        return read
      },
    }
  })
  const ref = entities(on('a').system, log).get('x')
  await world.during(ref.ask('add', 'one'))
  t.deepEqual(await world.during(ref.ask('read')), [{ number: 1, event: 'one' }])
})

test('a node that cannot reach the database loses its shards, and gets its share back', async (t) => {
  const { world, answers, engine } = await counters()
  await answers('a', 'add')
  const end = engine.inject('outage', 'c')
  t.deepEqual([await answers('c', 'add'), await answers('c', 'where')], [[2], ['a', 'b']])
  end()
  await world.advance(2_000)
  t.deepEqual([await answers('c', 'add'), await answers('c', 'where')], [[3], ['a', 'b', 'c']])
})

for (const [message, expected] of [
  ['add', 2],
  ['get', 1],
  [null, 1],
])
  slowTest(`after a rewind of the database all entities continue from its states (${message ?? 'idle'})`, async (t) => {
    const { world, answers, engine, log } = await counters()
    await answers('a', 'add')
    const rewind = engine.snapshot()
    await answers('a', 'add')
    await answers('a', 'add')
    rewind()
    if (message === null) await world.advance(1_100)
    if (message === null) t.is(new Set(log.map(([node]) => node)).size, 3)
    t.deepEqual(await answers('a', message ?? 'get'), [expected])
    t.regex(log[0], /has lost acknowledged saves of entity type "counter"/)
  })

slowTest('routers follow new claims after a rewind to before a takeover', async (t) => {
  const { world, answers, engine } = await counters()
  await answers('a', 'add')
  const rewind = engine.snapshot()
  await world.during(world.stop('c'))
  await answers('a', 'add')
  rewind()
  t.deepEqual([await answers('a', 'add'), await answers('b', 'add')], [[2], [3]])
})

slowTest('drain, undrain and remove move the shards of an engine, and the last node keeps them', async (t) => {
  const { world, answers, on, status } = await counters()
  const { data, all } = on('a')
  await answers('a', 'add')
  await world.during(data.drain('b'))
  await world.advance(100)
  t.deepEqual(shardsByName(await status('c')), { a: 8, b: 0, c: 8 })
  await world.during(data.remove('c'))
  t.deepEqual(shardsByName(await status('a')), { a: 16, b: 0, c: 0 })
  await t.throwsAsync(world.during(data.remove('a')), { message: /no other node can run its entities/ })
  await t.throwsAsync(world.during(all.drain('nobody')), { code: 'INVALID_OPTION' })
  await world.during(all.undrain(on('b').system.uid))
  await world.advance(100)
  t.deepEqual([await answers('c', 'add'), await answers('c', 'where')], [[2], ['a', 'b']])
  t.deepEqual(
    (await status('b')).nodes.flatMap(({ name, isDraining }) => (isDraining ? name : [])),
    ['c'],
  )
})

for (const hasTable of [false, true])
  slowTest(`a drained node takes no shard after it rejoins, until it is undrained, table: ${hasTable}`, async (t) => {
    const { world, answers, on, status } = await counters({ hasTable })
    const { data } = on('a')
    await answers('a', 'add')
    await world.during(data.drain('b'))
    for (let round = 0; round < 2; round++) {
      const { uid } = on('b').system
      world.pause('b')
      await world.advance(20_000)
      world.resume('b')
      for (let look = 0; look < 100; look++) {
        await world.advance(50)
        t.falsy(shardsByName(await status('a')).b)
      }
      t.not(on('b').system.uid, uid)
      t.true((await status('a')).nodes.find(({ id }) => id === on('b').system.uid).isDraining)
    }
    await world.during(data.undrain('b'))
    await world.advance(5_000)
    t.deepEqual(await answers('a', 'where'), ['a', 'b', 'c'])
  })

test('separate clusters on one database are not ready, and say why', async (t) => {
  const { world, ask, status } = await counters({ hasSeeds: false })
  await world.advance(12_000)
  t.false((await status('a')).isReady)
  await t.throwsAsync(world.during(ask('a', 'add', { timeoutMs: 1_000 })), {
    message: /node "[bc]" runs shards from the engine in memory, but is not a member of this node's cluster/,
  })
})

test('a store with an engine refuses replica options', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const engine = memoryEngine(system.clock)
  const counter = entity(protocol('counter'), () => ({}))
  t.throws(() => store(system, { engine, copies: 3 }), { message: /"copies".*omitted when the store uses an engine/ })
  t.throws(() => store(system, { engine: { connect() {} } }), { message: /an engine, such as postgres\(pool\)/ })
  store(system, { engine })
  t.throws(() => entities(system, counter, { reads: 'lease' }), { message: /"reads".*omitted/ })
  entities(system, counter)
  t.throws(() => entities(system, counter), { code: 'NAME_TAKEN' })
  t.throws(() => keyspace(system, 'counter'), { code: 'NAME_TAKEN' })
  t.throws(() => keyspace(system, 'rows', { maxShardBytes: 1 }), { message: /"maxShardBytes".*omitted/ })
})

slowTest('a delayed commit does not hide that a rewind has lost a later one', async (t) => {
  const { world, on } = await threeNodes()
  await world.advance(3_000)
  const { shards, notices, engine } = on('a')
  const shard = notices.shardOf('x')
  const fence = await world.during(shards.claim(shard))
  const write = (n) => world.during(shards.write(shard, fence, [[{ key: stateRow('x'), value: Uint8Array.of(n) }]]))
  const [rewind, end] = [engine.snapshot(), engine.inject('delay', 'a')]
  await t.throwsAsync(write(1), { code: 'ENGINE_FAILED' })
  end()
  await world.advance(100)
  await write(2)
  rewind()
  await world.advance(500)
  t.not(await world.during(shards.fence(shard)), fence)
})

// Different stores

/** Three nodes with seeds. `storeOf` returns the engine of a node, or null. */
async function mixed(storeOf) {
  const world = new World({ seed: 1 })
  const [nodes, started] = [{}, []]
  for (const name of 'abc')
    world.add(name, async (node) => {
      const engine = storeOf(node)
      const membership = { minMembers: 2, foundAfterMs: 100 }
      const system = await node.createSystem({ seeds: node.others, membership, log: false })
      const data = store(system, engine === null ? { disk: node.disk } : { engine })
      const counter = entity(protocol('counter'), (ctx) => {
        const state = ctx.state({ n: 0 })
        started.push(name)
        return { add: () => ++state.n }
      })
      nodes[name] = { system, data, all: entities(system, counter), rows: keyspace(system, 'rows') }
    })
  await world.start()
  const add = (name) => Promise.all(KEYS.map((key) => nodes[name].all.get(key).ask('add', undefined, PATIENT)))
  return { world, nodes, started, add: async (name) => [...new Set(await world.during(add(name), 120_000))] }
}

const otherEngine = (clock) => {
  const engine = memoryEngine(clock)
  // Spaces in memory count from 1, where those of PostgreSQL take the time.
  const connect = (system) => {
    const database = engine.connect(system)
    return { ...database, open: (...values) => database.open('', 1, '').then(() => database.open(...values)) }
  }
  return { name: engine.name, leaseMs: engine.leaseMs, connect }
}
const [embedded, inMemory] = [() => null, (node) => node.outside(memoryEngine)]
const MIXES = [
  ['an engine', embedded, inMemory, /with the engine in memory, but .* uses the embedded store on node "[ab]"/],
  ['the embedded store', inMemory, embedded, /with the embedded store, but .* uses the engine in memory on node/],
  ['another database', inMemory, (node) => node.outside(otherEngine), /uses the engine in memory of another database/],
]

for (const [what, usual, wrong, message] of MIXES)
  slowTest(
    `a node that restarts with ${what} runs no entity and is not ready, while the others continue`,
    async (t) => {
      const { world, nodes, started, add } = await mixed((node) => (node.incarnation > 1 ? wrong : usual)(node))
      t.deepEqual(await add('a'), [1])
      // A keyspace that is still being created would wait for the silent member.
      await world.during(nodes.a.rows.put('first', 1, PATIENT))
      await world.during(world.stop('c'))
      await world.during(world.boot('c'))
      started.length = 0
      const { all, rows, system } = nodes.c
      const errors = await world.during(
        Promise.all([all.get('0').ask('add'), rows.put('k', 1)].map((answer) => t.throwsAsync(answer))),
      )
      t.regex(errors[0].cause.cause.message, message)
      t.is(errors[1].code, 'KEYSPACE_OPTIONS')
      await world.advance(10_000)
      t.deepEqual(await add('b'), [2])
      t.false(started.includes('c'))
      const { isReady, problem } = await world.during(Promise.resolve([...system.extension(statusParts)][0].read()))
      t.false(isReady)
      t.regex(problem, message)
      t.true((await world.during(nodes.a.data.status())).isReady)
    },
  )

// Members from the database

slowTest('one survivor of three serves all entities within the lease and one second', async (t) => {
  const { world, answers, engine, states } = await counters({ hasTable: true })
  t.deepEqual([await answers('a', 'add'), await answers('a', 'where')], [[1], ['a', 'b', 'c']])
  const killedMs = world.nowMs
  for (const name of 'ab') world.crash(name)
  t.deepEqual(await answers('c', 'add'), [2])
  t.true(world.nowMs - killedMs < engine.leaseMs + 1_000)
  await world.advance(1_000)
  t.is(states('c'), 'a down,b down,c up')
  await world.advance(61_000)
  t.is(states('c'), 'c up')
})

for (const end of ['stop', 'crash'])
  test(`a cluster returns from zero nodes with one node, after a ${end} of all`, async (t) => {
    const { world, answers, singletons, states } = await counters({ hasTable: true })
    await answers('a', 'add')
    await world.during(Promise.all([...'abc'].map((name) => world[end](name))))
    await world.advance(3_600_000)
    await world.during(world.boot('b'))
    const startMs = world.nowMs
    t.deepEqual(await answers('b', 'add'), [2])
    t.true(world.nowMs - startMs < (end === 'stop' ? 500 : 2_500))
    await world.advance(8_000)
    t.true(singletons()[0].includes('b'))
    t.is(states('b').match(/up/g).length, 1)
  })

for (const fault of ['outage', 'lost-answers', 'delay'])
  slowTest(`the database's fault "${fault}" stops no node, and the singleton resumes afterwards`, async (t) => {
    const { world, answers, engine, states, singletons, log } = await counters({ hasTable: true })
    await answers('a', 'add')
    const [hosts] = singletons()
    // The nodes come back one after the other.
    const ends = [...'abc'].map((name) => engine.inject(fault, name))
    await world.advance(120_000)
    t.deepEqual(singletons(), [[], 1])
    for (const end of ends.reverse()) await world.advance(end() ?? 1_500)
    await world.advance(10_000)
    t.deepEqual([states('a'), singletons(), await answers('b', 'add')], ['a up,b up,c up', [hosts, 1], [2]])
    // Each node reports the fault, and after one and two minutes that its lease and its heartbeats still fail.
    const lasting = log.filter((line) => line.includes('still retrying after'))
    t.is(log.length - lasting.length, 3)
    t.true(lasting.length >= 3 && lasting.length <= 12, lasting.join('\n'))
  })

test('a node that loses the database and its peers stops its singleton before another one starts it (law 16)', async (t) => {
  const { world, engine, singletons, on, log } = await counters({ hasTable: true })
  const [[host]] = singletons()
  const end = engine.inject('outage', host)
  world.network.partition([[host], [...'abc'].filter((name) => name !== host)])
  await world.advance(10_000)
  const [[next], most] = singletons()
  t.true(next !== undefined && next !== host && most === 1)
  end()
  await world.advance(8_000)
  t.deepEqual([on(host).system.stopped, singletons()], [false, [[next], 1]])
  t.true(log.some((line) => line.startsWith(`${host}: this node is marked as down in its cluster: it did not renew`)))
})

slowTest('a node that loses only its peers stays up, and gives its shards away until it is back', async (t) => {
  const { world, answers, states, status, singletons } = await counters({ hasTable: true })
  await answers('a', 'add')
  world.network.partition([['c'], ['a', 'b']])
  t.deepEqual([await answers('a', 'add'), await answers('a', 'where')], [[2], ['a', 'b']])
  t.false((await status('c')).isReady)
  await world.advance(60_000)
  world.network.heal()
  await world.advance(15_000)
  t.deepEqual([await answers('c', 'add'), await answers('c', 'where')], [[3], ['a', 'b', 'c']])
  t.deepEqual([states('a'), singletons()[1]], ['a up,b up,c up', 1])
})

slowTest('a rewind of the database downs no member that has joined since, and revives none', async (t) => {
  const { world, engine, states, answers } = await counters({ hasTable: true })
  const rewind = engine.snapshot()
  await world.during(world.stop('c'))
  await world.during(world.boot('c'))
  await world.advance(1_000)
  rewind()
  await world.advance(20_000)
  t.deepEqual([states('a'), await answers('a', 'where')], ['a up,b up,c down,c up', ['a', 'b', 'c']])
})

test('members from an engine exclude seeds, gossip options and the embedded store', async (t) => {
  const world = new World()
  world.add('a', async (node) => {
    const { membership } = node.outside(memoryEngine)
    const create = (options) => createSystem({ name: 'a', transport: memoryTransport(), ...options })
    const message = /omitted when membership is stored in a database/
    await t.throwsAsync(create({ membership, seeds: ['memory://b'] }), { message })
    await t.throwsAsync(create({ membership: { ...membership, minMembers: 2 } }), { message })
    const system = await node.createSystem({ membership: { ...membership, roles: ['web'] } })
    t.deepEqual(system.members[0].roles, ['web'])
    t.throws(() => keyspace(system, 'rows'), { message: /embedded store does not work with engine.membership/ })
    t.throws(() => store(system, { engine: memoryEngine(system.clock) }), { message: /same engine whose "membership"/ })
  })
  await world.start()
})

// Keyspaces

keyspaceContract(test, 'the engine in memory', async () => {
  const { world, on } = await counters({ hasTable: true })
  return {
    join: (node, options) => keyspace(on('ab'[node]).system, 'rows', options),
    during: (work) => world.during(work),
    until: (what, holds) => world.until(what, holds),
  }
})

/** A keyspace on the nodes `a` and `b`, with a watch on `b`. */
async function watchedRows() {
  const cluster = await counters({ hasTable: true })
  const [a, b] = [...'ab'].map((name) => keyspace(cluster.on(name).system, 'rows', { shards: 2 }))
  const seen = []
  const note = ({ key, value }) => seen.push(`${key}=${value}`)
  const stop = b.watch({ onLost: () => seen.push('lost') }, note)
  await cluster.world.during(a.put('x', 1))
  return { ...cluster, a, seen, stop }
}

for (const fault of ['outage', 'lost-answers', 'delay'])
  test(`a write to a keyspace is applied once through the fault "${fault}", or fails with the reason`, async (t) => {
    const { world, engine, a, seen } = await watchedRows()
    const end = engine.inject(fault, 'a')
    const error = await t.throwsAsync(world.during(a.get('x', { timeoutMs: 1_200 })), { message: /injected fault/ })
    t.is(error.code, 'KEYSPACE_UNAVAILABLE')
    world.at(world.nowMs + 1_200, end)
    await world.during(Promise.all([a.put('y', 1, { revision: 0 }), world.sleep(5).then(() => a.put('y', 2))]))
    await world.advance(3_000)
    t.deepEqual(seen, ['x=1', 'y=1', 'y=2'])
  })

test('a write to a keyspace is not repeated after its timeout', async (t) => {
  const { world, engine, a, seen } = await watchedRows()
  const end = engine.inject('outage', 'a')
  await t.throwsAsync(world.during(a.put('x', 2, { timeoutMs: 500 })), { code: 'KEYSPACE_UNAVAILABLE' })
  await world.advance(100)
  end()
  await world.advance(3_000)
  t.deepEqual(seen, ['x=1'])
})

test('a watch gets a change of another node before the next heartbeat', async (t) => {
  const { world, a, seen } = await watchedRows()
  await world.advance(2_000)
  for (let n = 2; n < 6; n++) {
    await world.during(a.put('x', n))
    await world.until('the change is late', () => seen.includes(`x=${n}`), 100)
  }
  t.is(seen.length, 5)
})

test('a watch starts again after a rewind of the database, and from a position that is too old', async (t) => {
  const { world, engine, a, seen, on, stop } = await watchedRows()
  const rewind = engine.snapshot()
  await world.during(a.put('x', 2))
  await world.advance(100)
  rewind()
  await world.during(a.put('x', 3))
  await world.advance(2_000)
  t.deepEqual(seen.splice(0), ['x=1', 'x=2', 'lost', 'x=3'])
  stop()
  await world.during(a.put('x', 4))
  for (const name of 'abc') world.crash(name)
  await world.advance(3_600_000)
  await world.during(world.boot('a'))
  const rows = keyspace(on('a').system, 'rows', { shards: 2 })
  await world.advance(5_000)
  rows.watch({ after: stop.position(), onLost: () => seen.push('lost') }, ({ value }) => seen.push(value))
  await world.advance(100)
  t.deepEqual(seen, ['lost', 4])
})

test('a node that stops while the engine opens its keyspace ends without an error', async (t) => {
  const world = new World({ seed: 1 })
  let hasStopped = false
  world.add('a', async (node) => {
    const system = await node.createSystem({ membership: { minMembers: 1 }, log: false })
    system.onStop('before-stop', 'a slow task', () => new Promise((resolve) => system.after(1_000, resolve)))
    await system.ready()
    store(system, { engine: node.outside(memoryEngine) })
    keyspace(system, 'rows')
    void system.stop().then(() => (hasStopped = true))
  })
  await world.start()
  await world.advance(30_000)
  t.deepEqual([hasStopped, world.violations], [true, []])
})
