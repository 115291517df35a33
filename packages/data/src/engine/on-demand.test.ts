import { actor, protocol } from '@troupe/core'
import { reachableServices, singleton, topic, topics } from '@troupe/core/cluster'
import { statusParts } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, memoryEngine, store } from '../index.ts'

const Sink = protocol('sink')
const PATIENT = { timeoutMs: 120_000 }

/** Members `n0`, `n1` and so on. In a ring of eight, `near` and `far` are not neighbours. */
async function cluster(size, { idleLinkMs = 2_000, seed = 1, admit = undefined, ...options } = {}) {
  const world = new World({ seed, ...options })
  const [events, log] = [[], []]
  for (let i = 0; i < size; i++)
    world.add(`n${i}`, async (node) => {
      const system = await node.createSystem({
        membership: { ...node.outside(memoryEngine).membership, idleLinkMs },
        log: (level, _, line) => void (['warn', 'error'].includes(level) && log.push(line)),
        expose: admit ? [] : [Sink],
        admit,
        ...(idleLinkMs < 1_000 && { heartbeatMs: 50 }),
      })
      system.events.subscribe(({ type }) => void events.push(type))
    })
  await world.start()
  await world.advance(2_000)
  const systems = world.nodes.get('n0').system.members.map(({ name }) => world.nodes.get(name).system)
  const [near, far] = [systems[0], systems[size >> 1]]
  const isLinked = () => near.peers.some(({ uid }) => uid === far.uid)
  return { world, events, log, systems, near, far, isLinked, engine: world.nodes.get('n0').outside(memoryEngine) }
}

function sinkOn(system, taken = []) {
  const handlers = (ctx) => ({
    take: (n) => void taken.push(n),
    echo: (n) => n,
    slow: () => ctx.sleep(10_000).then(() => 'late'),
    watch: (ref) => ctx.watch(ref, 'ended'),
    ended: ({ reason }) => void taken.push(reason),
  })
  const ref = system.spawn(actor(Sink, handlers))
  system.register(Sink, ref)
  return ref
}

const sinkOf = (system, other) => system.findAll(Sink).find(({ nodeUid }) => nodeUid === other.uid)

test('a link opens at the first message, and closes when it is idle without looking like a loss', async (t) => {
  const { world, near, far, isLinked, events, log } = await cluster(8)
  sinkOn(far)
  await world.advance(1_100)
  t.false(isLinked())
  t.is(await world.during(sinkOf(near, far).ask('slow', undefined, PATIENT)), 'late')
  t.true(isLinked())
  await world.advance(5_000)
  t.deepEqual([isLinked(), near.peers.length, reachableServices(near, Sink).length], [false, 4, 1])
  const startMs = world.nowMs
  t.is(await world.during(sinkOf(near, far).ask('echo', 1)), 1)
  t.true(world.nowMs - startMs < 50)
  t.false(events.some((type) => /lost|down|unreachable/.test(type)))
  t.deepEqual([events.filter((type) => type === 'peer-idle').length, log], [2, []])
})

for (const seed of [1, 2, 3])
  slowTest(
    `messages of both sides arrive once and in order while their link closes and opens (seed ${seed})`,
    async (t) => {
      const { world, near, far, events } = await cluster(6, { idleLinkMs: 1, seed })
      const taken = [[], []]
      const nodes = [near, far]
      for (const [i, system] of nodes.entries()) sinkOn(system, taken[i])
      await world.advance(1_100)
      const count = 60
      await world.during(
        Promise.all(
          nodes.map(async (system, i) => {
            const [ref, random] = [sinkOf(system, nodes[1 - i]), world.random.stream(`${i}`)]
            for (let n = 0; n < count; n++) {
              // Messages meet the heartbeats, at which links are proposed to close.
              await world.sleep(100 + random.below(60))
              ref.tell('take', n)
              if (n % 3 === 0) t.is(await ref.ask('echo', n), n)
            }
          }),
        ),
      )
      await world.advance(100)
      const all = Array.from({ length: count }, (_, n) => n)
      t.deepEqual(taken, [all, all])
      t.true(events.filter((type) => type === 'peer-idle').length > count)
      t.false(events.includes('peer-lost') || events.includes('dead-letter'))
    },
  )

for (const [how, end, reason] of [
  ['the actor stops', ({ far }, ref) => far.stop(ref), 'stopped'],
  ['its node stops', ({ world, far }) => world.stop(far.name), 'stopped'],
  ['its node crashes', ({ world, far }) => world.crash(far.name), 'node-down'],
])
  test(`a watch outlives its idle link, and ends once when ${how}`, async (t) => {
    const nodes = await cluster(8)
    const { world, near, far, isLinked } = nodes
    const [taken, watched] = [[], sinkOn(far)]
    await world.advance(1_100)
    sinkOn(near, taken).tell('watch', sinkOf(near, far))
    await world.advance(6_000)
    t.deepEqual([isLinked(), taken], [false, []])
    void end(nodes, watched)
    await world.advance(7_000)
    t.deepEqual([taken, sinkOf(near, far)], [[reason], undefined])
  })

test('a node that stops first opens the links that its last messages need', async (t) => {
  const { world, near, far } = await cluster(8)
  const taken = []
  sinkOn(far, taken)
  await world.advance(1_100)
  sinkOf(near, far).tell('take', 'last')
  await world.during(world.stop(near.name))
  t.deepEqual(taken, ['last'])
})

slowTest('a singleton is handed over without a loss when the links to its host are closed', async (t) => {
  const { world, systems, near, far, isLinked, log } = await cluster(8)
  const taken = []
  const service = () => actor(Sink, () => ({ take: (n) => void taken.push(n) }))
  const refs = systems.map((system) => singleton(system, { name: 'sink', service }))
  await world.advance(8_000)
  t.false(isLinked())
  const stopped = world.stop(near.name)
  for (let n = 0; n < 100; n++) {
    refs[systems.indexOf(far)].tell('take', n)
    await world.advance(n < 10 ? 1 : 40)
  }
  await world.during(stopped)
  t.deepEqual([taken, log], [Array.from({ length: 100 }, (_, n) => n), []])
})

test('the link of a client stays open while it is idle', async (t) => {
  const { world, far, events } = await cluster(2, { idleLinkMs: 1_500 })
  sinkOn(far)
  world.add('page', () => {}, true)
  const page = await world.during(world.boot('page'))
  const client = await world.during(page.createClient({ seeds: [far.address] }))
  const ref = await world.during(client.find(Sink))
  await world.advance(20_000)
  t.deepEqual([await world.during(ref.ask('echo', 1)), events.includes('peer-idle')], [1, false])
})

slowTest(
  'above 50 members, registrations go only to nodes that look them up, and a first publish is not lost',
  async (t) => {
    const { world, near, far, systems } = await cluster(51, { mode: 'fifo' })
    const [taken, Prices] = [[], topic('prices')]
    topics(far).subscribe(Prices, sinkOn(far, taken), 'take')
    await world.advance(1_100)
    t.deepEqual(systems[1].findAll(Sink), [])
    t.is((await world.during(near.find(Sink), 50)).nodeUid, far.uid)
    const price = { tea: 1 }
    for (; price.tea < 3; price.tea++) topics(near).publish(Prices, price)
    await world.advance(100)
    t.deepEqual([taken, systems[1].findAll(Sink).length], [[{ tea: 1 }, { tea: 2 }], 1])
    await world.during(world.stop(systems[9].name))
    await world.advance(1_100)
    t.is(systems[2].findAll(Sink).length, 1)
  },
)

test('a revocation reaches the clients of a member that has no link to the revoking node', async (t) => {
  const { world, near, far } = await cluster(8, { admit: () => ({ id: 'ada' }) })
  world.add('page', (node) => node.createSystem({ role: 'client', seeds: [far.address], log: false }))
  await world.start()
  await world.advance(500)
  const isConnected = () => far.peers.some(({ name }) => name === 'page')
  t.true(isConnected())
  await world.during(near.revoke({ id: 'ada' }))
  t.false(isConnected())
})

test('registrations are written again after a rewind of the database, and those that have ended do not return', async (t) => {
  const { world, near, far, engine } = await cluster(3)
  const old = sinkOn(near)
  await world.advance(100)
  const rewind = engine.snapshot()
  void near.stop(old)
  sinkOn(far)
  await world.advance(100)
  rewind()
  await world.advance(3_000)
  world.add('late', (node) => node.createSystem({ membership: engine.membership }))
  await world.during(world.boot('late'))
  await world.advance(100)
  for (const { system } of world.nodes.values())
    t.deepEqual(
      system.findAll(Sink).map(({ nodeUid }) => nodeUid),
      [far.uid],
    )
})

/** Counters on all nodes. `add` asks 80 of them from one node, and returns the distinct answers and hosts. */
function countersOn({ world, systems, engine }) {
  const all = systems.map((system) => {
    store(system, { engine })
    const counter = entity(protocol('counter'), (ctx) => {
      const state = ctx.state({ n: 0 })
      return { add: () => [++state.n, system.name] }
    })
    return entities(system, counter, { shards: 16 })
  })
  return async (node) => {
    const asks = Array.from({ length: 80 }, (_, i) => all[node].get(`${i}`).ask('add', undefined, PATIENT))
    const answers = await world.during(Promise.all(asks))
    return [0, 1].map((column) => [...new Set(answers.map((answer) => answer[column]))])
  }
}

slowTest(
  'an outage of all links for ten minutes, as of a broker, stops no node, and work resumes by itself [release]',
  async (t) => {
    const nodes = await cluster(6, { mode: 'fifo' })
    const { world, systems } = nodes
    const add = countersOn(nodes)
    await world.advance(2_000)
    await add(0)
    world.network.partition(systems.map(({ name }) => [name]))
    await world.advance(600_000)
    t.regex(
      nodes.log.find((line) => line.includes('cannot be reached')),
      /reached at \S+: \w.*; check/,
    )
    world.network.heal()
    const healedMs = world.nowMs
    t.deepEqual((await add(3))[0], [2])
    t.true(world.nowMs - healedMs < 15_000)
    await world.advance(15_000)
    t.is((await add(5))[1].length, 6)
    for (const { members } of systems) t.true(members.every(({ state, reachable }) => state === 'up' && reachable))
  },
)

slowTest('a node that reaches none of its neighbours gives its shards away', async (t) => {
  const nodes = await cluster(8)
  const { world, systems, far } = nodes
  const add = countersOn(nodes)
  await world.advance(2_000)
  t.true((await add(0))[1].includes(far.name))
  world.network.partition([[far.name], systems.filter((one) => one !== far).map(({ name }) => name)])
  const [counts, hosts] = await add(0)
  t.deepEqual([counts, hosts.includes(far.name), far.stopped], [[2], false, false])
})

test('a node with a wrong wall clock uses the time of the database, and says so', async (t) => {
  const nodes = await cluster(2)
  countersOn(nodes)
  nodes.world.setClock('n0', { stepMs: 3_600_000 })
  await nodes.world.advance(7_000)
  t.deepEqual(nodes.log.length, 1)
  t.regex(nodes.log[0], /3600 s ahead of the database; .* TTLs and alarms use its time/)
})

for (const [what, size, differing, pattern] of [
  ['secret', 1, () => ({ secret: 'another secret of sufficient length' }), /same secret/],
  ['cluster', 2, () => ({ cluster: 'other' }), /cluster "other"|not "other"/],
  ['leaseMs', 6, ({ table }) => ({ membership: { table: { ...table, leaseMs: 6_000 } } }), /leaseMs 6000/],
])
  slowTest(
    `nodes with another ${what} are not ready, and take no shards until the older nodes have stopped`,
    async (t) => {
      const world = new World({ seed: 1 })
      const counter = entity(protocol('counter'), (ctx) => {
        const state = ctx.state({ n: 0 })
        return { add: () => ++state.n }
      })
      const start = async (prefix, optionsOf) => {
        const nodes = []
        for (let i = 0; i < size; i++)
          world.add(`${prefix}${i}`, async (node) => {
            const engine = node.outside(memoryEngine)
            const common = { membership: engine.membership, secret: 'the secret of the older nodes', log: false }
            const system = await node.createSystem({ ...common, ...optionsOf(engine.membership) })
            nodes.push({ system, data: store(system, { engine }), all: entities(system, counter) })
          })
        await world.start()
        await world.advance(8_000)
        return nodes
      }
      const add = async ({ all }) => [
        ...new Set(await world.during(Promise.all(Array.from({ length: 60 }, (_, i) => all.get(`${i}`).ask('add'))))),
      ]
      const readiness = ({ system }) =>
        [...system.extension(statusParts)].find(({ kind }) => kind === 'keyspace').read()
      const [older, younger] = [await start('a', () => ({})), await start('b', differing)]
      for (const n of [1, 2]) {
        t.deepEqual(await add(older[0]), [n])
        for (const node of older) t.like(readiness(node), { isReady: true, problem: null })
        for (const node of younger) t.regex(readiness(node).problem, pattern)
        await world.advance(15_000)
      }
      for (const { system } of older) await world.during(world.stop(system.name))
      t.deepEqual(await add(younger[0]), [3])
      await world.advance(1_500)
      for (const node of younger) t.true(readiness(node).isReady)
    },
  )

slowTest('a frozen database that later runs the abandoned renewals marks no member as down', async (t) => {
  const world = new World({ seed: 1 })
  let held = null
  for (const name of 'ab')
    world.add(name, (node) => {
      const { table } = node.outside(memoryEngine).membership
      const connect = (system) => {
        const renew = table.connect(system)
        return (renewal) => {
          if (held === null) return renew(renewal)
          if (name === 'a') held.push(() => renew(renewal))
          return world.sleep(1_000).then(() => Promise.reject(new Error('no answer')))
        }
      }
      return node.createSystem({ membership: { table: { ...table, connect } }, log: false })
    })
  await world.start()
  await world.advance(10_000)
  const systems = [...world.nodes.values()].map(({ system }) => system)
  held = []
  await world.advance(20_000)
  for (const run of held.splice(0)) await world.during(run())
  held = null
  await world.advance(20_000)
  for (const { members } of systems) t.is(members.map(({ state }) => state).join(), 'up,up')
})
