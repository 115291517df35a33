import { actor, createSystem, protocol, SeededRandom } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import { within } from '../testing/within.ts'
import * as balancing from './index.ts'

const { balanced, balancer, group, node, pool, HashBalancing, RoundRobin } = balancing
const Room = protocol('room')
const KEYS = Array.from({ length: 24 }, (_, i) => `key ${i}`)

/** The options of a balancer, for each way to tie keys to targets. */
const TIES = {
  HashBalancing: () => ({ strategy: new HashBalancing() }),
  RingHash: () => ({ strategy: new balancing.RingHash() }),
  Maglev: () => ({ strategy: new balancing.Maglev({ tableSize: 307 }) }),
  JumpHash: () => ({ strategy: new balancing.JumpHash() }),
  Zones: () => ({ strategy: new balancing.Zones({ zones: ['here'], within: new HashBalancing() }) }),
  Aperture: () => ({ strategy: new balancing.Aperture({ caller: 0, callers: 1, within: new HashBalancing() }) }),
  affinity: () => ({ strategy: new RoundRobin(), affinity: {} }),
  'affinity beyond maxKeys': () => ({ strategy: new RoundRobin(), affinity: { maxKeys: 5 } }),
}

async function stage() {
  const runtime = manualRuntime()
  const network = memoryNetwork()
  const start = (name, seeds = []) => createSystem({ name, runtime, log: false, transport: network.transport(), seeds })
  const system = await start('front')
  /** The names of the rooms that each key has reached. */
  const reached = new Map()
  const room = (name) =>
    actor(Room, (ctx) => ({
      async visit({ key, ms = 1, isBad = false, ends = false }) {
        reached.getOrInsert(key, new Set()).add(name)
        if (isBad) throw new Error('bad')
        if (ends) ctx.stop()
        else await ctx.sleep(ms)
        return name
      },
    }))
  const host = (name, on = system) => on.spawn(node(room(name), { maxInFlight: 2, maxQueued: 2 }), { name })
  const visit = (front, keys, more = {}) =>
    within(runtime, Promise.all(keys.map((key) => front.ask('visit', { key, ...more }).catch(() => 'failed'))), 60_000)
  const split = () => [...reached].filter(([, names]) => names.size > 1).map(([key]) => key)
  const owner = { clock: system.clock, random: new SeededRandom(1) }
  return { runtime, network, start, system, owner, reached, room, host, visit, split }
}

for (const [name, ties] of Object.entries(TIES)) {
  test(`${name}: a key stays with a full, failing or slow target, also with hedges (law 25)`, async (t) => {
    const { runtime, system, host, visit, split } = await stage()
    const targets = [...'abc'].map((each) => ({ ref: host(each), zone: each === 'c' ? 'there' : 'here' }))
    const front = system.spawn(balancer({ ...ties(), targets, idempotent: 'all', hedge: { minDelayMs: 1 } }))

    t.false((await visit(front, [...Array(100).fill(KEYS[0]), ...KEYS])).includes('failed'))
    for (let i = 0; i < 6; i++) await visit(front, [KEYS[0]], { isBad: true })
    t.is((await within(runtime, front.ask('$report'))).ejections, 1)
    t.false((await visit(front, KEYS)).includes('failed'), 'bad requests do not lock out the keys of their target')
    await visit(front, [KEYS[1]], { ms: 500 })

    t.deepEqual(split(), [])
  })

  test(`${name}: the keys of a blocked target hold up no others, and move when it has ended (law 25)`, async (t) => {
    const { runtime, system, host, visit } = await stage()
    const targets = { a: host('a'), b: host('b'), c: host('c') }
    const limits = { pending: 60 }
    const front = system.spawn(balancer({ ...ties(), targets: Object.values(targets), maxInFlight: 1, limits }))
    const homes = await visit(front, KEYS)
    const others = KEYS.filter((_, i) => homes[i] !== homes[0])
    front.ask('visit', { key: KEYS[0], ms: 1_000 }).catch(() => {})
    const waiting = Array.from({ length: 60 }, () => front.ask('visit', { key: KEYS[0] }))

    const startMs = runtime.clock.now()
    t.false((await visit(front, others)).includes('failed'))
    t.true(runtime.clock.now() - startMs < 500)

    void system.stop(targets[homes[0]])
    const successors = new Set(await within(runtime, Promise.all(waiting)))
    t.deepEqual([successors.size, successors.has(homes[0])], [1, false])
  })
}

test('a restarted target gets all its keys back immediately, from an old balancer as from a new one (law 25)', async (t) => {
  const { runtime, system, host, visit } = await stage()
  const [a, b] = [host('a'), host('b')]
  const front = system.spawn(balancer({ strategy: new HashBalancing(), targets: [a, b] }))
  const homes = await visit(front, KEYS)
  await within(runtime, system.stop(b))
  const restarted = host('b')
  front.tell('$add', restarted)

  t.deepEqual(await visit(front, KEYS), homes)
  t.deepEqual(
    await visit(system.spawn(balancer({ strategy: new HashBalancing(), targets: [restarted, a] })), KEYS),
    homes,
  )
})

test('no router gives away the keys of a target that it cannot reach (law 25)', async (t) => {
  const { runtime, network, start, system, owner, host, visit, split } = await stage()
  const there = await start('there', [system.address])
  system.register(Room, host('a'))
  there.register(Room, host('b', there))
  await runtime.advance(1_000)
  const strategy = () => new HashBalancing()
  const fronts = [
    system.spawn(balancer({ strategy: strategy(), follow: Room, idempotent: 'all' })),
    system.spawn(group({ follow: Room }, { strategy: strategy() })),
    balanced(system.findAll(Room), strategy(), owner),
  ]
  for (const front of fronts) await visit(front, KEYS)

  network.cut(system.address, there.address)
  await runtime.advance(100)

  for (const front of fronts) t.deepEqual([...new Set(await visit(front, KEYS))].sort(), ['a', 'failed'])
  t.deepEqual(split(), [])
})

test('a rolling restart fails no request, and a key is on one node at a time (law 25)', async (t) => {
  const { runtime, start, system } = await stage()
  const running = new Map()
  const overlaps = []
  const room = (name) =>
    actor(
      Room,
      (_ctx) => ({
        visit(key) {
          if (running.get(key)?.some((other) => other !== name)) overlaps.push(key)
          running.getOrInsert(key, []).push(name)
          return new Promise((done) => void runtime.scheduler.after(200, () => done(running.get(key).pop())))
        },
      }),
      { interleave: ['visit'] },
    )
  const nodes = [await start('a', [system.address]), await start('b', [system.address])]
  for (const each of nodes) each.register(Room, each.spawn(node(room(each.name)), { name: 'room' }))
  const front = system.spawn(balancer({ strategy: new HashBalancing(), follow: Room }))
  await runtime.advance(1_000)

  const asks = []
  for (let round = 0; round < 10; round++) {
    if (round === 3) void nodes[0].stop()
    asks.push(...KEYS.slice(0, 8).map((key) => front.ask('visit', key)))
    await runtime.advance(50)
  }

  await within(runtime, Promise.all(asks))
  t.deepEqual(overlaps, [])
})

test('balanced fails the requests for a full target, and moves the keys of one that has ended (law 25)', async (t) => {
  const { runtime, system, owner, host, visit, split } = await stage()
  const targets = [host('a'), host('b')]
  const front = balanced(targets, new HashBalancing(), owner)
  t.true((await visit(front, KEYS)).includes('failed'))
  t.deepEqual(split(), [])

  await within(runtime, system.stop(targets[0]))
  for (const key of KEYS) t.deepEqual(await visit(front, [key]), ['b'])
})

test('a pool keeps the keys of a routee that has ended for its replacement (law 25)', async (t) => {
  const { runtime, system } = await stage()
  let started = 0
  const worker = actor('worker', (ctx) => {
    const number = ++started
    return { who: () => number, end: () => ctx.stop() }
  })
  const front = system.spawn(pool(worker, { size: 3, strategy: new HashBalancing() }))
  await within(runtime, front.ask('end', 'k'))
  await runtime.settle()

  t.is(await within(runtime, front.ask('who', 'k')), 4)
  await runtime.advance(1_000)
  t.deepEqual([await within(runtime, front.ask('who', 'k')), started], [4, 4])
})

test('BoundedRingHash spills a hot key, also inside Zones', async (t) => {
  const { system, host, visit, split } = await stage()
  const strategy = new balancing.Zones({ zones: ['here'], within: new balancing.BoundedRingHash() })
  await visit(system.spawn(balancer({ strategy, targets: [host('a'), host('b')] })), Array(20).fill('hot'))
  t.deepEqual(split(), ['hot'])
})

test('a bigint key has the target of its digits', async (t) => {
  const { runtime, system } = await stage()
  const targets = [0, 1, 2, 3].map((id) => system.spawn(actor('target', () => ({ who: () => id }))))
  for (const options of [{}, { key: (_name, payload) => payload.key }]) {
    const front = system.spawn(group(targets, { strategy: new HashBalancing(), ...options }))
    const targetsOf = (keys) => within(runtime, Promise.all(keys.map((key) => front.ask('who', { key }))))
    t.deepEqual(await targetsOf([1n, 2n, 3n, 4n]), await targetsOf(['1', '2', '3', '4']))
  }
})

test('routing by key refuses a payload without a key, but not a message without a payload (law 25)', async (t) => {
  const { runtime, system, owner } = await stage()
  const echo = actor('echo', () => ({ unhandled: () => 1 }))
  const targets = [system.spawn(echo), system.spawn(echo)]
  const strategy = new HashBalancing()
  const refusedBy = async (front) => {
    const messages = Object.entries({ number: 7, id: { id: 7 }, text: 'k', keyed: { key: 7 }, bare: undefined })
    const asks = messages.map(([name, payload]) =>
      front.ask(name, payload).then(
        () => [],
        (error) => ((error.cause?.causeCode ?? error.code) === 'INVALID_OPTION' ? name : error),
      ),
    )
    return (await within(runtime, Promise.all(asks))).flat()
  }
  for (const front of [
    ...Object.values(TIES).map((ties) => system.spawn(balancer({ targets, ...ties() }))),
    system.spawn(pool(echo, { size: 2, strategy })),
    system.spawn(group(targets, { strategy })),
    balanced(targets, strategy, owner),
  ])
    t.deepEqual(await refusedBy(front), ['number', 'id'])
  t.deepEqual(await refusedBy(system.spawn(balancer({ targets, strategy: new RoundRobin() }))), [])
  t.deepEqual(await refusedBy(system.spawn(balancer({ targets, strategy, key: (name) => name }))), [])
})

test('a strategy by key refuses the option key, and names that of the router', (t) => {
  const { JumpHash, RingHash, Maglev, BoundedRingHash } = balancing
  for (const Strategy of [HashBalancing, JumpHash, RingHash, Maglev, BoundedRingHash])
    t.throws(() => new Strategy({ key: () => 'k' }), { code: 'INVALID_OPTION', message: /balancer, pool or group/ })
  t.throws(() => new HashBalancing({ points: 1 }), { code: 'UNKNOWN_OPTION' })
})

test('a message without a payload needs no key, although the function key reads the payload', async (t) => {
  const { runtime, system } = await stage()
  const targets = [system.spawn(actor('echo', () => ({ unhandled: () => 1 })))]
  const options = { strategy: new HashBalancing(), key: (_name, payload) => payload.id }
  for (const front of [balancer({ targets, ...options }), group(targets, options)])
    t.is(await within(runtime, system.spawn(front).ask('count')), 1)
})

test('the error for a wrong key names its class', async (t) => {
  const { runtime, system, host } = await stage()
  const front = system.spawn(balancer({ targets: [host('a')], strategy: new HashBalancing() }))
  for (const key of [Temporal.PlainDate.from('2027-03-01'), Buffer.from('tea')])
    for (const payload of [key, { key }])
      await t.throwsAsync(within(runtime, front.ask('visit', payload)), {
        message: /got an object \((PlainDate|Buffer)\)/,
      })
})
