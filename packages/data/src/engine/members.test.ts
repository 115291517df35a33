import { actor, protocol } from '@troupe/core'
import { singleton, topic, topics, watchServices } from '@troupe/core/cluster'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { memoryEngine } from '../index.ts'
import { EngineError } from '../rows/errors.ts'
import { Breakers, membershipOf } from './breakers.ts'

const Sink = protocol('sink')
/** The default of `postgres`, which equals its lease. */
const TIMEOUT_MS = 5_000

/** Members whose renewals get no answer, and time out, if `network.drops(name)` is true when they are sent. */
async function cluster(names, options = {}) {
  const world = new World({ seed: 1, mode: 'fifo' })
  const errors = []
  const warnings = []
  const network = { drops: () => false, delayMs: 0, defers: () => null }
  const program = (node) => {
    const engine = node.outside(memoryEngine)
    const connect = (system) => {
      const database = engine.connect(system)
      const timeOut = (_, reject) => system.after(TIMEOUT_MS, () => reject(new EngineError('timeout', 'no answer')))
      const renew = async (renewal) => {
        if (network.delayMs > 0) await new Promise((resolve) => system.after(network.delayMs, resolve))
        return network.defers(node.name) ?? database.members(renewal)
      }
      return { members: (renewal) => (network.drops(node.name) ? new Promise(timeOut) : renew(renewal)) }
    }
    const membership = membershipOf({ ...engine, timeoutMs: TIMEOUT_MS, connect })
    const log = (level, _, line) => {
      if (level === 'error') errors.push(line)
      if (level === 'warn') warnings.push(line)
    }
    return node.createSystem({ membership: { ...membership, ...options }, log })
  }
  for (const name of names) world.add(name, program)
  await world.start()
  await world.advance(12_000)
  const on = (name) => world.nodes.get(name).system
  const join = async (name) => {
    world.add(name, program)
    await world.during(world.boot(name))
    await world.advance(100)
  }
  const states = (name) => on(name).members.map(({ state, reachable }) => (reachable ? state : 'unreachable'))
  return { world, network, on, join, states, errors, warnings }
}

function sinkOn(system, taken = []) {
  const handlers = (ctx) => ({
    take: (value) => void taken.push(value),
    watch: (ref) => ctx.watch(ref, 'ended'),
    ended: ({ reason }) => void taken.push(reason),
  })
  const ref = system.spawn(actor(Sink, handlers))
  system.register(Sink, ref)
  return ref
}

const sinkOf = (system, other) => system.findAll(Sink).find(({ nodeUid }) => nodeUid === other.uid)

test('a node keeps its lease when two connections to the database never answer', async (t) => {
  const { world, network, on, states } = await cluster('ab')
  const events = []
  on('a').events.subscribe((event) => void ('member' in event && events.push(event.type)))
  let dead = 2
  network.drops = (name) => name === 'a' && dead-- > 0
  await world.advance(12_000)
  t.deepEqual([states('b'), events], [['up', 'up'], []])
})

test('a deferred node backs off, warns once, and writes its registrations later', async (t) => {
  const { world, network, on, join, states, warnings } = await cluster('a')
  let attempts = 0
  network.defers = () => ++attempts && 'lease-only'
  sinkOn(on('a'))
  await world.advance(40_000)
  t.true(attempts < 120, `${attempts} attempts`)
  t.deepEqual([states('a'), warnings.length], [['up'], 1])
  t.regex(warnings[0], /list of nodes locked/)
  network.defers = () => 'no-lease'
  await world.advance(5_000)
  t.deepEqual(states('a'), ['unreachable'])
  network.defers = () => null
  await world.advance(1_100)
  await join('b')
  t.truthy(sinkOf(on('b'), on('a')))
})

test('no node is marked as down when an outage ends while its last query waits for the deadline', async (t) => {
  const { world, network, states } = await cluster('ab')
  network.drops = () => true
  await world.advance(40_000)
  // Both nodes retry at the same times. The query of the first is the last one to be lost.
  network.drops = () => {
    network.drops = () => false
    return true
  }
  await world.advance(30_000)
  t.deepEqual(states('b'), ['up', 'up'])
})

test('an outage of the database and of the links stops no node that has just joined', async (t) => {
  const { world, network, join, states } = await cluster('a')
  network.drops = (name) => name === 'a'
  await join('b')
  network.drops = () => true
  world.network.partition([['a'], ['b']])
  await world.advance(20_000)
  network.drops = () => false
  world.network.heal()
  await world.advance(15_000)
  t.deepEqual([states('a'), states('b')].flat(), ['up', 'up', 'up', 'up'])
})

test('a watch ends when a peer crashes that has an idle link, and was never listed as a member', async (t) => {
  const { world, network, on, join } = await cluster('a', { idleLinkMs: 1_000 })
  const taken = []
  network.drops = (name) => name === 'b'
  await join('b')
  await world.during(on('b').connect(on('a').address))
  const [address, nodeUid, path, uid] = sinkOn(on('b')).toWire()
  sinkOn(on('a'), taken).tell('watch', on('a').refTo({ address, nodeUid, path, uid }))
  await world.advance(5_000)
  world.crash('b')
  await world.advance(20_000)
  t.deepEqual(taken, ['node-down'])
})

test('a node that stops marks its row as down only after its last messages have arrived', async (t) => {
  const { world, on } = await cluster('ab')
  const taken = []
  sinkOn(on('b'), taken)
  await world.advance(1_100)
  world.network.hold('a', 'b')
  sinkOf(on('a'), on('b')).tell('take', 'last')
  const stopped = world.stop('a')
  await world.advance(100)
  // A registration makes `b` read the table.
  sinkOn(on('b'))
  await world.advance(100)
  world.network.release('a', 'b')
  await world.during(stopped)
  t.deepEqual(taken, ['last'])
})

test('an error in a listener of registrations is logged', async (t) => {
  const { world, on, errors } = await cluster('ab')
  const unwatch = watchServices(on('a'), Sink, (refs) => {
    if (refs.length > 0) throw new Error('a fault of the application')
  })
  sinkOn(on('b'))
  await world.advance(1_100)
  unwatch()
  t.regex(errors.join(), /a listener failed/)
})

slowTest('above 50 members, the first values of more than 1,000 topics are not lost', async (t) => {
  const { world, on } = await cluster(Array.from({ length: 51 }, (_, i) => `n${i}`))
  const taken = []
  const sink = sinkOn(on('n1'), taken)
  for (const n of [0, 1_099, 1_100]) topics(on('n1')).subscribe(topic(`${n}`), sink, 'take')
  await world.advance(1_100)
  for (let n = 0; n <= 1_100; n++) topics(on('n0')).publish(topic(`${n}`), n)
  await world.advance(100)
  t.deepEqual(taken, [0, 1_099, 1_100])
})

test('a member keeps its lease while each renewal takes almost half of it (liveness)', async (t) => {
  const { world, network, on } = await cluster(['a'])
  const events = []
  on('a').events.subscribe(({ type }) => events.push(type))
  network.delayMs = 2_300
  await world.advance(30_000)
  t.deepEqual(events, [])
})

test('an outage is logged although an earlier failure with the same message was never retried', async (t) => {
  const logged = []
  let nowMs = 0
  const log = { error: (line) => logged.push(line) }
  const system = { clock: { now: () => nowMs }, log, after: () => ({ cancel() {} }) }
  const breakers = new Breakers(system, { leaseMs: 5_000, connect: () => ({}) })
  const fail = (operation) =>
    t.throwsAsync(breakers.call(operation, () => Promise.reject(new EngineError('timeout', 'no answer'))))
  await fail('drain')
  nowMs = 60_000
  await fail('heartbeat')
  await fail('commit')
  t.is(logged.length, 2)
})

test('values that wait for the subscribers of their topic become dead letters when the node stops', async (t) => {
  const { world, network, on, join } = await cluster([])
  network.drops = () => true
  await join('a')
  const lost = []
  on('a').events.subscribe((event) => event.type === 'dead-letter' && lost.push(event.payload))
  topics(on('a')).publish(topic('news'), 'first')
  await world.during(on('a').stop())
  t.deepEqual(lost, ['first'])
})

test('asks that wait for a singleton are answered at its start, also when local messages are copied', async (t) => {
  const world = new World({ seed: 1 })
  const desk = actor(protocol('desk'), () => ({ ping: () => 'pong' }))
  const refs = []
  for (const name of 'ab')
    world.add(name, async (node) => {
      const system = await node.createSystem({ membership: node.outside(memoryEngine).membership, messages: 'encoded' })
      refs.push(singleton(system, { name: 'desk', service: () => desk }))
    })
  await world.start()
  t.deepEqual(await world.during(Promise.all(refs.map((ref) => ref.ask('ping')))), ['pong', 'pong'])
})

test('a node that restarts after a crash logs no refusal when it sends to its former run', async (t) => {
  const { world, on, warnings } = await cluster('ab')
  sinkOn(on('a'))
  await world.advance(3_000)
  world.crash('a')
  await world.during(world.boot('a'))
  await world.advance(100)
  on('a').findAll(Sink)[0].tell('take', 1)
  await world.advance(30_000)
  t.is(warnings.length, 1)
  t.regex(warnings[0], /^"take" .* is a dead letter \(node-down\)/)
})

test('a node warns of a running member that announces the same address', async (t) => {
  const { world, on, warnings } = await cluster('a')
  world.add('b', (node) => {
    const { transport } = node
    const announcesA = {
      name: transport.name,
      listen: (...parts) => transport.listen(...parts).then(() => on('a').address),
      dial: (address, signal) => transport.dial(address === on('a').address ? node.address : address, signal),
      close: () => transport.close(),
    }
    return node.createSystem({ transport: announcesA, membership: node.outside(memoryEngine).membership, log: false })
  })
  await world.during(world.boot('b'))
  sinkOn(on('b'))
  await world.advance(3_000)
  sinkOf(on('a'), on('b')).tell('take', 1)
  await world.advance(30_000)
  t.regex(warnings.join('\n'), /^member "b" is running, but cannot be reached at sim:\/\/a.*check that address/)
})
