import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, keyspace, memoryEngine, query, store } from '../index.ts'
import { EngineError } from '../rows/errors.ts'
import { Breakers, membershipOf } from './breakers.ts'
import { Queries } from './postgres/queries.ts'
import { Queue } from './queue.ts'
import { Scheduler } from './scheduler.ts'

const PATIENT = { timeoutMs: 120_000 }

/** One node on the engine in memory. `queries` has the name of each operation that it has sent. */
async function oneNode(connections = 10) {
  const world = new World({ seed: 1, mode: 'fifo' })
  const node = { world, queries: [], lapses: 0, turns: 0, errors: [] }
  world.add('a', async (own) => {
    node.database = own.outside(memoryEngine)
    const { name, leaseMs, timeoutMs } = node.database
    const connect = (system) =>
      new Proxy(node.database.connect(system), { get: (database, name) => node.queries.push(name) && database[name] })
    const engine = { name, leaseMs, timeoutMs, connections, connect }
    engine.membership = membershipOf(engine)
    const log = (level, _, line) => void (level === 'error' && node.errors.push(line))
    node.system = await own.createSystem({ membership: engine.membership, log })
    node.system.events.subscribe(({ type }) => type === 'member-unreachable' && node.lapses++)
    node.data = store(node.system, { engine })
  })
  await world.start()
  node.rooms = (name, options) => {
    const setup = (ctx) => {
      const [state, lines] = [ctx.state({ n: 0 }), ctx.rows('lines')]
      return {
        add: () => ++state.n,
        page: query(() => ++node.turns && lines.list({ limit: 20 })),
        say: (text) => lines.append(text),
        later: () => ctx.alarm('add', { afterMs: 3_600_000 }),
      }
    }
    return entities(node.system, entity(protocol(name), setup, { index: { n: ({ n }) => n } }), options)
  }
  /** Starts requests concurrently. @returns their numbers by outcome */
  node.burst = async (length, request) => {
    const settled = Promise.allSettled(Array.from({ length }, (_, i) => request(`${i}`)))
    const counts = {}
    for (const { reason } of await world.during(settled, 200_000)) {
      const outcome =
        reason === undefined ? 'answered' : /is overloaded/.test(reason.message) ? reason.outcome : reason.message
      counts[outcome] = (counts[outcome] ?? 0) + 1
    }
    return counts
  }
  return node
}

async function all(items) {
  const list = []
  for await (const item of items) list.push(item)
  return list
}

function expectShed(t, node, counts) {
  t.deepEqual(Object.keys(counts).sort(), ['answered', 'not-sent'])
  t.deepEqual([node.lapses, node.errors], [0, []])
}

slowTest('a burst of asks that list rows is answered in time, or rejected before its turn (liveness)', async (t) => {
  const node = await oneNode()
  const rooms = node.rooms('room', { shards: 1 })
  await node.burst(1_500, (key) => rooms.get(key).ask('say', 'hello', PATIENT))
  node.database.inject('slow')
  for (let i = 0; i < 2; i++) await node.world.during(rooms.get('0').ask('page'))
  node.turns = 0
  const counts = await node.burst(1_500, (key) => rooms.get(key).ask('page', undefined, { timeoutMs: 3_000 }))
  expectShed(t, node, counts)
  t.is(node.turns, counts.answered)
})

slowTest('a burst of index listings and keyspace listings is answered in time, or rejected (liveness)', async (t) => {
  const node = await oneNode()
  const [rooms, rows] = [node.rooms('room', { shards: 4 }), keyspace(node.system, 'rows', { shards: 4 })]
  await node.world.during(Promise.all([rooms.get('x').ask('add'), rows.put('x', 1)]))
  node.database.inject('slow')
  expectShed(t, node, await node.burst(1_000, () => all(rooms.list({ where: { n: 1 }, timeoutMs: 2_000 }))))
  expectShed(t, node, await node.burst(1_000, () => all(rows.list({ timeoutMs: 2_000 }))))
})

test('a burst of writes to many shards is applied in time, or rejected without an effect (liveness)', async (t) => {
  const node = await oneNode(3)
  const rows = keyspace(node.system, 'rows', { shards: 64 })
  await node.world.during(rows.get('x'))
  const end = node.database.inject('slow')
  const counts = await node.burst(200, (key) => rows.put(key, 1))
  expectShed(t, node, counts)
  end()
  await node.world.advance(5_000)
  t.is((await node.world.during(all(rows.list()))).length, counts.answered)
})

slowTest(
  'many types and shards start on a slow database with one connection, and keep the lease (liveness) [release]',
  async (t) => {
    const node = await oneNode(1)
    node.database.inject('slow')
    const types = Array.from({ length: 30 }, (_, i) => node.rooms(`room-${i}`, { shards: 32 }))
    let stalls = 0
    const watch = () => {
      const beats = node.queries.filter((name) => name === 'heartbeat').length
      node.system.after(2_500, () => {
        if (beats > 0 && node.queries.filter((name) => name === 'heartbeat').length === beats) stalls++
        watch()
      })
    }
    watch()
    t.deepEqual(await node.burst(30, (i) => types[i].get('x').ask('add', undefined, PATIENT)), { answered: 30 })
    t.deepEqual([node.lapses, stalls, node.errors], [0, 0, []])
    t.true(node.queries.filter((name) => name === 'claim').length <= 30)
  },
)

slowTest('the queries of an idle node do not depend on its types, keyspaces, alarms and expiries', async (t) => {
  const node = await oneNode()
  const types = Array.from({ length: 20 }, (_, i) => node.rooms(`room-${i}`, { shards: 2 }))
  const keyspaces = Array.from({ length: 20 }, (_, i) => keyspace(node.system, `rows-${i}`, { shards: 2 }))
  await node.burst(20, (i) => types[i].get('x').ask('later'))
  await node.burst(20, (i) => keyspaces[i].put('x', 1, { ttlMs: 135_000 }))
  const seen = []
  keyspaces[7].watch({}, ({ value }) => seen.push(value))
  await node.world.advance(5_000)
  node.queries.length = 0
  await node.world.advance(125_000)
  t.true(node.queries.length <= 2.2 * 125, `${node.queries.length} queries`)
  await node.world.advance(6_500)
  t.is(seen.at(-1), undefined)
  t.true(seen.length > 0)
})

/** A scheduler whose queries end when the test says so. */
async function scheduled(connections, share = connections) {
  const { world, system } = await oneNode()
  const [running, drops] = [[], []]
  const dropSilent = (_, which) => drops.push(which)
  const scheduler = new Scheduler(system, { name: 'the database', leaseMs: 5_000, connections, share }, { dropSilent })
  const run = (operation) =>
    scheduler.run(operation, () => new Promise((end) => running.push({ operation, end })), Number.POSITIVE_INFINITY)
  const endAll = (operation) => {
    for (const one of running.filter((one) => one.operation === operation))
      running.splice(running.indexOf(one), 1)[0].end()
    return world.advance(1)
  }
  return { world, run, endAll, drops, running: () => running.map(({ operation }) => operation).join() }
}

test('requests leave two connections of the pool to leases, claims overtake requests, and the waiting requests are bounded', async (t) => {
  const { run, endAll, running } = await scheduled(4)
  for (let i = 0; i < 2 + 4_096; i++) void run('list')
  t.like(await t.throwsAsync(run('list')), { reason: 'overloaded' })
  for (const operation of ['claim', 'members', 'heartbeat']) void run(operation)
  t.is(running(), 'list,list,members,heartbeat')
  await endAll('list')
  t.is(running(), 'members,heartbeat,claim,list')
})

test('a lease query gets the next free connection, or one of two spare ones before it is late', async (t) => {
  const { world, run, endAll, running } = await scheduled(10, 1)
  for (const operation of ['list', 'commit', 'members']) void run(operation)
  t.is(running(), 'list')
  await endAll('list')
  t.is(running(), 'members')
  await endAll('members')
  for (const operation of ['members', 'heartbeat']) void run(operation)
  await world.advance(790)
  void run('heartbeat')
  t.is(running(), 'commit,members,heartbeat')
})

test('a series of lease queries leaves a single connection to requests in between (liveness)', async (t) => {
  const { run, endAll, running } = await scheduled(10, 1)
  for (const operation of ['members', 'heartbeat', 'commit']) void run(operation)
  await endAll('members')
  void run('members')
  await endAll('heartbeat')
  t.is(running(), 'commit')
})

test('one of 50 nodes replaces the connection of a slow lease query, instead of opening further ones', async (t) => {
  const { world, system } = await oneNode()
  const events = []
  const scheduler = new Scheduler(system, { leaseMs: 5_000 }, { dropSilent: (_, which) => events.push(which) })
  await scheduler.run('heartbeat', async () => scheduler.divide(100, 50))
  for (let i = 0; i < 2; i++) void scheduler.run('members', () => new Promise(() => events.push('sent')))
  await world.advance(2_500)
  t.deepEqual(events, ['sent', 'idle', 'idle', 'all', 'all'])
})

test('a lease query on a single connection does not wait for the cancellation of a request (liveness)', async (t) => {
  const { world, system } = await oneNode()
  const sent = []
  const query = ({ text }) => {
    sent.push(/cancel|commit|renew/.exec(text)[0])
    return text.includes('renew') ? Promise.resolve({ rows: [] }) : new Promise(() => {})
  }
  const pool = { on() {}, connect: async () => ({ query, on() {}, off() {}, release() {} }) }
  const queries = Object.assign(new Queries(system, pool, 'the database', 5_000), { maxOpen: 1 })
  await world.during(t.throwsAsync(queries.run('commit')))

  for (let i = 0; i < 2; i++) await world.during(queries.run('renew', [], true))

  t.deepEqual(sent, ['commit', 'renew', 'cancel', 'renew'])
})

test('slow counts of the outbox hold up no commit on a single connection, and share one more (liveness)', async (t) => {
  const world = new World({ seed: 1, mode: 'fifo' })
  const node = { kept: [] }
  world.add('a', async (own) => {
    const database = own.outside((clock) => memoryEngine(clock, { outbox: true }))
    const { name, leaseMs, timeoutMs, outboxPollMs } = database
    const backlog = () => new Promise((resolve) => system.after(4_000, () => resolve([])))
    const replaced = { backlog, keepConnections: (count) => node.kept.push(count) }
    const connect = (system) =>
      new Proxy(database.connect(system), { get: (real, name) => replaced[name] ?? real[name] })
    const engine = { name, leaseMs, timeoutMs, outboxPollMs, share: 1, connect }
    const system = await own.createSystem({ membership: membershipOf(engine), log: false })
    node.data = store(system, { engine })
    node.rows = keyspace(system, 'rows')
  })
  await world.start()
  await world.during(node.rows.put('x', 1, PATIENT))
  const statuses = Promise.all([node.data.status(), node.data.status(), node.data.status()])
  await world.advance(50)

  await world.during(node.rows.put('x', 2, { timeoutMs: 1_000 }))

  await world.during(statuses)
  t.deepEqual([Math.max(...node.kept), node.kept.at(-1)], [2, 1])
})

test('a node publishes the timeout of a request, but not that of a lease query', async (t) => {
  const { system } = await oneNode()
  const breakers = new Breakers(system, { leaseMs: 5_000, connect: () => ({}) })
  for (const operation of ['members', 'heartbeat', 'read'])
    await t.throwsAsync(breakers.call(operation, () => Promise.reject(new EngineError('timeout', operation))))
  t.deepEqual([breakers.problem, breakers.publishedProblem], ['members', 'read'])
})

test('nodes divide half of the connections of the server, and each has 1 to 4', async (t) => {
  const { system } = await oneNode()
  const kept = []
  const scheduler = new Scheduler(system, { leaseMs: 5_000 }, { keepConnections: (count) => kept.push(count) })
  for (const nodes of [1, 1, 1, 1, 12, 25, 26, 70]) scheduler.divide(100, nodes)
  t.deepEqual(kept, [1, 2, 3, 4, 2, 1])
})

test('the commits of different types share their round trips, and are applied once if an answer is lost', async (t) => {
  const node = await oneNode()
  const types = Array.from({ length: 20 }, (_, i) => node.rooms(`room-${i}`, { shards: 1 }))
  const addAll = () => node.world.during(Promise.all(types.map((rooms) => rooms.get('x').ask('add'))))
  await addAll()
  node.queries.length = 0
  await addAll()
  t.true(node.queries.filter((name) => name.startsWith('commit')).length <= 5)
  node.world.at(node.world.nowMs + 300, node.database.inject('lost-answers'))
  t.deepEqual(new Set(await addAll()), new Set([3]))
})

test('the scheduler does not send a request whose deadline has passed behind a query that fails', async (t) => {
  const { world, system } = await oneNode()
  const scheduler = new Scheduler(system, { name: 'the database', leaseMs: 5_000, connections: 3 }, {})
  const hang = () => new Promise((_, reject) => system.after(2_000, () => reject(new Error('timeout'))))
  const hanging = scheduler.run('list', hang, Number.POSITIVE_INFINITY)
  const write = scheduler.run('write', async () => 'sent', system.clock.now() + 1_000)

  const [, outcome] = await world.during(Promise.allSettled([hanging, write]))

  t.like(outcome, { status: 'rejected', reason: { reason: 'overloaded' } })
})

test('a late lease drops idle connections and halves the requests, and one at risk interrupts them', async (t) => {
  const { world, run, endAll, running, drops } = await scheduled(10)
  for (let i = 0; i < 100; i++) void run('list')
  void run('members')
  await world.advance(900)
  await endAll('list')
  t.deepEqual([drops, running()], [['idle'], 'members,list,list,list,list'])
  await world.advance(1_600)
  await endAll('list')
  t.deepEqual([drops, running()], [['idle', 'requests'], 'members,list'])
  await endAll('members')
  void run('members')
  await endAll('members')
  t.is(running(), 'list,list')
})

test('a database that is slow without requests loses no further connections', async (t) => {
  const { world, run, endAll, drops } = await scheduled(10)
  for (let i = 0; i < 5; i++) {
    void run('members')
    await world.advance(1_500)
    await endAll('members')
  }
  t.deepEqual(drops, ['idle'])
})

test('a full queue rejects a request that has no deadline', (t) => {
  const queue = new Queue({ clock: { now: () => 0 }, engine: { name: 'the database' } }, () => new Promise(() => {}))
  const reasons = []
  for (let i = 0; i <= 16_384; i++) queue.add({ reject: ({ reason }) => reasons.push(reason) })
  t.deepEqual([reasons, queue.backlogMs], [['overloaded'], Number.POSITIVE_INFINITY])
})
