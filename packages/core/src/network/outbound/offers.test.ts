// [slow]
import { actor, bounded, protocol, SeededRandom } from '@troupe/core'
import { observe, output } from '@troupe/core/rx'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { simulatedNetwork } from '@troupe/transport-memory/simulated'
import test from 'ava'
import { eventsOf, MIB, recorder, World } from '../../testing/network/world.ts'
import { DIALECT, Feature } from '../wire/dialect.ts'

const Desk = protocol('desk')
const range = (length) => Array.from({ length }, (_, n) => n)

/** A producer's system and a consumer's, with a way to give the first a ref of the second. */
async function connected(t, way, dialect = DIALECT, network = undefined) {
  const world = new World(1, network && { transport: (address) => network.transport(address.at(-1)) })
  t.teardown(() => world.stop())
  const a = await world.node('a', { expose: [Desk], disconnectGraceMs: 60_000 }, dialect)
  const b = await (way.includes('page') ? world.page('b') : world.node('b', { disconnectGraceMs: 60_000 }))
  let held = null
  a.system.register(
    Desk,
    a.system.spawn(
      actor(Desk, () => ({
        get: () => held,
        set: (ref) => {
          held = ref
        },
      })),
    ),
  )
  await world.connect(b, a)
  const desk = await world.during(b.system.find(Desk))
  const [from, to] = { 'within a node': [a, a], 'within a page': [b, b], 'node to page': [a, b] }[way] ?? [b, a]
  const lend = async (ref) => {
    held = ref
    if (from === to) return ref
    if (to === a) return world.during(desk.ask('get'))
    await world.during(desk.ask('set', ref))
    return held
  }
  const consumer = async (workMs, capacity) => {
    const done = []
    const definition = actor('consumer', (ctx) => ({
      put(value) {
        done.push(value.length ?? value)
        if (workMs > 0) return ctx.sleep(workMs)
      },
      pause: (ms) => ctx.sleep(ms),
      count: () => done.length,
    }))
    const local = to.system.spawn(definition, capacity && { mailbox: bounded({ capacity }) })
    return { done, local, ref: await lend(local) }
  }
  const cut = async () => {
    world.network.cut('memory://a', 'memory://b')
    await world.time.advance(5)
  }
  return { world, from, to, lend, consumer, cut, restore: () => world.network.restore('memory://a', 'memory://b') }
}

function produce({ ref, done }, values, options = undefined) {
  const state = { accepted: 0, lead: 0, failure: null }
  const loop = async () => {
    for (const value of values) {
      await ref.offer('put', value, options)
      state.lead = Math.max(state.lead, ++state.accepted - done.length)
    }
  }
  loop().catch((error) => {
    state.failure = error.reason
  })
  return state
}

/** 110 of them exceed the budget between a page and its server. */
const ROW = new Uint8Array(1_000_000)

const REMOTE = ['node to node', 'page to node', 'node to page']

for (const way of ['within a node', 'within a page', ...REMOTE]) {
  test(`${way}: concurrent offers do not time out while their consumer takes messages`, async (t) => {
    const { world, consumer } = await connected(t, way)
    const { ref, done } = await consumer(4_000, 1)
    const offers = Promise.all(range(8).map((n) => ref.offer('put', n)))
    await world.time.advance(32_000)
    await offers
    t.deepEqual(done, range(8))
  })

  test(`${way}: an offer to a stuck consumer times out, and never arrives`, async (t) => {
    const { world, consumer } = await connected(t, way)
    const sink = await consumer(0, 1)
    sink.local.tell('pause', 90_000)
    const producer = produce(sink, new Array(20).fill(new Uint8Array(900_000)))
    await world.time.advance(100_000)
    t.is(producer.failure, 'timeout')
    t.is(sink.done.length, producer.accepted)
  })

  test(`${way}: timeoutMs limits the whole wait of an offer`, async (t) => {
    const { world, consumer } = await connected(t, way)
    const { ref, done } = await consumer(400, 1)
    const offers = Promise.allSettled(range(12).map((n) => ref.offer('put', n, { timeoutMs: 1_000 })))
    const accepted = (await world.during(offers, 1_100)).filter(({ status }) => status === 'fulfilled')
    await world.time.advance(5_000)
    t.is(accepted.length, REMOTE.includes(way) ? 12 : 4)
    t.deepEqual(done, range(accepted.length))
  })
}

for (const way of REMOTE) {
  test(`${way}: offers follow a consumer whose handlers outlast the timeout`, async (t) => {
    const { world, consumer } = await connected(t, way)
    const sink = await consumer(9_000, 1)
    const producer = produce(sink, range(15))
    await world.time.advance(135_000)
    t.deepEqual(producer, { accepted: 15, lead: 5, failure: null })
    t.deepEqual(sink.done, range(15))
  })

  test(`${way}: offers outlast a pause of their consumer, and then return to their bound`, async (t) => {
    const { world, consumer } = await connected(t, way)
    const sink = await consumer(100, 1)
    sink.local.tell('pause', 22_000)
    const producer = produce(sink, range(200))
    await world.time.advance(32_050)
    t.deepEqual([producer.failure, producer.accepted - sink.done.length], [null, 3])
  })

  for (const options of [undefined, { timeoutMs: 500 }, { timeoutMs: Infinity }])
    test(`${way}: two actors that offer to each other finish, with timeoutMs ${options?.timeoutMs}`, async (t) => {
      const { world, from, to, lend } = await connected(t, way)
      let hits = 0
      const player = actor('player', (ctx) => ({
        async serve({ other, isFirst }) {
          if (isFirst) other.tell('serve', { other: ctx.self })
          for (const _ of range(30)) await other.offer('hit', { other: ctx.self, left: 2 }, options)
        },
        async hit({ other, left }) {
          hits++
          if (left > 0) await other.offer('hit', { other: ctx.self, left: left - 1 }, options)
        },
      }))
      const spawn = ({ system }) => system.spawn(player, { mailbox: bounded({ capacity: 4 }) })
      spawn(from).tell('serve', { other: await lend(spawn(to)), isFirst: true })
      await world.time.advance(25_000)
      t.is(hits, 180)
    })
}

for (const way of REMOTE) {
  test(`${way}: a producer stays within three times the capacity, through reconnections and beside asks`, async (t) => {
    const { world, consumer, cut, restore } = await connected(t, way)
    const sink = await consumer(1_000, 4)
    const producer = produce(sink, range(30))
    for (const _ of range(4)) {
      await world.time.advance(2_100)
      for (const _ of range(5)) await world.during(sink.ref.ask('count').catch(() => {}))
      await cut()
      await world.time.advance(500)
      restore()
    }
    await world.time.advance(25_000)
    t.deepEqual(sink.done, range(30))
    t.deepEqual(producer, { accepted: 30, lead: 12, failure: null })
  })

  test(`${way}: a tell, an ask and the stop of the system follow unawaited offers`, async (t) => {
    const { world, from, consumer } = await connected(t, way)
    const [first, second] = [await consumer(0), await consumer(0)]
    for (const n of range(20)) void first.ref.offer('put', n)
    first.ref.tell('put', 20)
    t.is(await world.during(first.ref.ask('count')), 21)
    const offers = Promise.all(range(20).map((n) => second.ref.offer('put', n)))
    await world.during(Promise.all([offers, from.system.stop()]))
    await world.time.advance(10)
    t.deepEqual([first.done, second.done], [range(21), range(20)])
  })

  test(`${way}: a drain handles all accepted offers, and a producer learns of the stop`, async (t) => {
    const { world, to, consumer } = await connected(t, way)
    const sink = await consumer(10, 2)
    await world.during(Promise.all(range(10).map((n) => sink.ref.offer('put', n))))
    await world.time.advance(1)
    await world.during(to.system.stop(sink.local, { drain: true }))
    t.deepEqual(sink.done, range(10))
    const producer = produce(sink, range(100))
    await world.time.advance(10)
    t.is(producer.failure, 'stopped')
  })

  slowTest(`${way}: offers follow a slow unbounded mailbox, and do not delay another actor`, async (t) => {
    const { world, consumer } = await connected(t, way)
    const [slow, quick] = [await consumer(1_000), await consumer(0)]
    const producer = produce(slow, new Array(300).fill(new Uint8Array(50_000)))
    await world.time.advance(30_000)
    t.is(producer.failure, null)
    t.true(producer.accepted > 100 && producer.lead < 110, JSON.stringify(producer))
    await world.during(quick.ref.ask('put', new Uint8Array(60_000)), 5)
  })

  slowTest(`${way}: offers do not time out while a slow link carries earlier ones`, async (t) => {
    const model = { minLatencyMs: 5, meanLatencyMs: 5, capacityBytes: 65_536, bytesPerSecond: 100_000 }
    const network = simulatedNetwork({ random: new SeededRandom(1), model })
    const { world, consumer } = await connected(t, way, DIALECT, network)
    const sink = await consumer(0, 1)
    const producer = produce(sink, new Array(6).fill(new Uint8Array(800_000)))
    await world.time.advance(70_000)
    t.deepEqual([producer.failure, sink.done.length], [null, 6])
  })

  const observed = async (t, options) => {
    const stage = await connected(t, way)
    const local = stage.to.system.spawn(
      actor('table', (ctx) => {
        const rows = output(ctx, 'rows')
        return {
          rows: rows.handler,
          dump: (count) => {
            for (const n of range(count)) rows.next(n)
          },
          flood: (count) => {
            for (const _ of range(count)) rows.next(ROW)
          },
          complete: () => rows.complete(),
          stop: () => ctx.stop(),
        }
      }),
    )
    const seen = { values: 0, end: null }
    observe(stage.from.system, await stage.lend(local), 'rows', options).subscribe({
      next: () => seen.values++,
      complete: () => {
        seen.end = 'complete'
      },
      error: (error) => {
        seen.end = error
      },
    })
    await stage.world.time.advance(10)
    return { ...stage, local, seen }
  }

  for (const end of ['complete', 'stop']) {
    slowTest(`${way}: an observer gets a burst whole before "${end}" (law 28)`, async (t) => {
      const { world, local, seen } = await observed(t)
      local.tell('dump', 9_000)
      local.tell(end)
      await world.time.advance(2_000)
      t.deepEqual(seen, { values: 9_000, end: 'complete' })
    })

    test(`${way}: an observer that has lost nothing in an outage completes at "${end}"`, async (t) => {
      const { world, local, seen, cut, restore } = await observed(t)
      await cut()
      local.tell('dump', 3)
      local.tell(end)
      await world.time.advance(100)
      restore()
      await world.time.advance(3_000)
      t.deepEqual(seen, { values: 3, end: 'complete' })
    })
  }

  test(`${way}: an observer continues over a short outage, and completes`, async (t) => {
    const { world, local, seen, cut, restore } = await observed(t)
    local.tell('dump', 2)
    await world.time.advance(10)
    await cut()
    restore()
    await world.time.advance(3_000)
    local.tell('dump', 2)
    local.tell('complete')
    await world.time.advance(10)
    t.deepEqual(seen, { values: 4, end: 'complete' })
  })

  const excess = way === 'node to node' ? 280 : 110
  const mark = way === 'page to node' ? '' : ' [release]'

  for (const end of [null, 'complete', 'stop'])
    slowTest(
      `${way}: an observer learns of the values beyond the budget, ${end ? `before "${end}" [release]` : `without a later one${mark}`} (law 28)`,
      async (t) => {
        const { world, local, seen } = await observed(t)
        local.tell('flood', excess)
        if (end !== null) local.tell(end)
        await world.time.advance(2_000)
        t.like(seen.end, { code: 'VALUES_LOST', count: excess - seen.values })
      },
    )

  slowTest(`${way}: onLost accepts each gap by returning${mark}`, async (t) => {
    let lost = 0
    const { world, local, seen } = await observed(t, { onLost: (error) => (lost += error.count) })
    local.tell('flood', excess)
    await world.time.advance(2_000)
    t.true(lost > 0)
    t.is(seen.values + lost, excess)
    local.tell('dump', 1)
    local.tell('complete')
    await world.time.advance(100)
    t.deepEqual([seen.values + lost, seen.end], [excess + 1, 'complete'])
  })
}

for (const way of REMOTE)
  test(`${way}: offers need only credit if one side has no reports of room`, async (t) => {
    const { world, consumer } = await connected(t, way, {
      ...DIALECT,
      features: DIALECT.features & ~Feature.roomReports,
    })
    const sink = await consumer(10, 1)
    const producer = produce(sink, range(20))
    await world.time.advance(1)
    t.is(producer.accepted, 20)
    await world.time.advance(200)
    t.deepEqual(sink.done, range(20))
  })

for (const way of REMOTE)
  test(`${way}: an offer does not time out while its consumer serves other producers`, async (t) => {
    const { world, consumer } = await connected(t, way)
    const sink = await consumer(1_000, 1)
    for (const n of range(12)) void sink.local.offer('put', n)
    produce(sink, range(18).slice(12))
    await world.time.advance(18_000)
    t.deepEqual(sink.done, range(18))
  })

const distant = (ms) =>
  simulatedNetwork({ random: new SeededRandom(1), model: { minLatencyMs: ms, meanLatencyMs: ms } })

for (const way of REMOTE) {
  for (const [latencyMs, workMs] of [
    [1, 0],
    [100, 0],
    [100, 2],
  ])
    test(`${way}: a latency of ${latencyMs} ms costs a consumer of ${workMs} ms at most ten round trips`, async (t) => {
      const { world, consumer } = await connected(t, way, DIALECT, distant(latencyMs))
      const sink = await consumer(workMs, 1)
      produce(sink, range(2_000))
      await world.time.advance(2_000 * workMs + 20 * latencyMs)
      t.is(sink.done.length, 2_000)
    })

  test(`${way}: a latency lets a producer lead by about four round trips of work`, async (t) => {
    const { world, consumer } = await connected(t, way, DIALECT, distant(50))
    const sink = await consumer(20, 1)
    const producer = produce(sink, range(300))
    await world.time.advance(6_500)
    t.is(sink.done.length, 300)
    t.true(producer.lead < 25, `${producer.lead} ahead`)
  })

  test(`${way}: offers outlast a pause of a fast consumer, although they have used up their credit`, async (t) => {
    const { world, consumer } = await connected(t, way, DIALECT, distant(50))
    const sink = await consumer(0, 1)
    const producer = produce(sink, new Array(600).fill(new Uint8Array(30_000)))
    while (sink.done.length < 200) await world.time.advance(100)
    sink.local.tell('pause', 20_000)
    await world.time.advance(30_000)
    t.deepEqual([producer.failure, sink.done.length], [null, 600])
  })
}

/** Offers numbers through one actor of capacity 1 on each system. The first actor is the producer, and in a cycle also the consumer. */
function stationsOn(systems, workMs = 0) {
  const state = { accepted: 0, done: 0 }
  const station = actor(Desk, (ctx) => ({
    async produce({ count, route: [next, ...rest] }) {
      for (; state.accepted < count; state.accepted++) await next.offer('pass', rest)
    },
    pass([next, ...rest]) {
      if (next) return next.offer('pass', rest)
      state.done++
      if (workMs > 0) return ctx.sleep(workMs)
    },
  }))
  return { state, refs: systems.map(({ system }) => system.spawn(station, { mailbox: bounded({ capacity: 1 }) })) }
}

for (const way of REMOTE)
  for (const latencyMs of [1, 100])
    test(`${way}: a cycle of two actors finishes over a link of ${latencyMs} ms, without reports of waits`, async (t) => {
      const dialect = { ...DIALECT, features: DIALECT.features & ~Feature.waitReports }
      const { world, from, to, lend } = await connected(t, way, dialect, distant(latencyMs))
      const { state, refs } = stationsOn([from, to])
      refs[0].tell('produce', { count: 2_000, route: [await lend(refs[1]), refs[0]] })
      await world.time.advance(500 + 26 * latencyMs)
      t.is(state.done, 2_000)
    })

async function threeStations(t, latencyMs, workMs) {
  const network = distant(latencyMs)
  const world = new World(1, { transport: (address) => network.transport(address.at(-1)) })
  t.teardown(() => world.stop())
  const [a, b, c] = [await world.node('a'), await world.node('b'), await world.node('c')]
  for (const [from, to] of [
    [a, b],
    [b, c],
    [c, a],
  ])
    await world.connect(from, to)
  const { state, refs } = stationsOn([a, b, c], workMs)
  b.system.register(Desk, refs[1])
  c.system.register(Desk, refs[2])
  await world.time.advance(1_000)
  return { world, state, first: refs[0], others: a.system.findAll(Desk) }
}

for (const latencyMs of [1, 100])
  test(`a cycle through three nodes finishes over links of ${latencyMs} ms`, async (t) => {
    const { world, state, first, others } = await threeStations(t, latencyMs, 0)
    first.tell('produce', { count: 2_000, route: [...others, first] })
    await world.time.advance(600 + 36 * latencyMs)
    t.is(state.done, 2_000)
  })

test('a cycle that has used up its credit times out', async (t) => {
  const { world, from, to, lend } = await connected(t, 'node to node')
  const { refs } = stationsOn([from, to])
  const route = [await lend(refs[1]), refs[0], null, new Uint8Array(200_000)]
  refs[0].tell('produce', { count: 100, route })
  await world.time.advance(40_000)
  t.true([...from.events, ...to.events].some(({ error }) => error?.code === 'OFFER_NOT_QUEUED'))
})

test('a slow consumer holds its producer back through a relay on a third node', async (t) => {
  const { world, state, first, others } = await threeStations(t, 1, 2_000)
  first.tell('produce', { count: 100, route: others })
  await world.time.advance(19_000)
  t.deepEqual(state, { accepted: 17, done: 10 })
})

test('nodes hold each other back again after a cycle of stalls', async (t) => {
  const { world, from, to, consumer } = await connected(t, 'node to node')
  const there = await consumer(10, 1)
  const paused = actor('paused', (ctx) => ({ put: (n) => ctx.sleep(n === 0 ? 1_000 : 1) }))
  const here = await world.lend(from.system.spawn(paused, { mailbox: bounded({ capacity: 1 }) }), from, to)
  there.local.tell('pause', 1_000)
  produce({ ref: here, done: [] }, range(10))
  const producer = produce(there, range(6_000))
  await world.time.advance(55_005)
  t.deepEqual([producer.lead, producer.accepted - there.done.length], [4_096, 3])
})

test('the notice of a producer’s stop follows its accepted offers', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const producer = recorder(b).ref
  const watched = await world.lend(producer, b, a)
  const seen = []
  const definition = actor('consumer', (ctx) => {
    ctx.watch(watched, 'gone')
    return {
      put: async (n) => {
        await ctx.sleep(10)
        seen.push(n)
      },
      gone: () => seen.push('gone'),
    }
  })
  const ref = await world.lend(a.system.spawn(definition, { mailbox: bounded({ capacity: 2 }) }), a, b)
  for (const n of range(7)) await world.during(ref.offer('put', n))
  await world.during(b.system.stop(producer))
  await world.time.advance(100)
  t.deepEqual(seen, [...range(7), 'gone'])
  await world.stop()
})

slowTest('large offers to many slow actors may exceed the 64 MiB of other messages', async (t) => {
  const { world, to, consumer } = await connected(t, 'node to node')
  const sinks = []
  for (const _ of range(24)) sinks.push(await consumer(1_000, 8))
  for (const sink of sinks) produce(sink, new Array(5).fill(new Uint8Array(MIB)))
  await world.time.advance(8_000)
  t.is(eventsOf(to, 'dead-letter').length, 0)
  t.true(sinks.every(({ done }) => done.length === 5))
})

slowTest('at most 256 MiB of a node’s offers wait for stuck actors (law 19)', async (t) => {
  const { world, to, consumer } = await connected(t, 'node to node')
  const payload = new Uint8Array(4 * MIB - 1_000)
  const refs = []
  for (const _ of range(34)) {
    const { local, ref } = await consumer(0, 8)
    local.tell('pause', 60_000)
    refs.push(ref)
  }
  let accepted = 0
  const offerAll = async () => {
    for (const ref of [...refs, ...refs]) await ref.offer('put', payload).then(() => accepted++)
  }
  await t.throwsAsync(world.during(offerAll()), { code: 'OFFER_NOT_QUEUED' })
  t.true(accepted >= 64 && accepted < 68)
  t.deepEqual(eventsOf(to, 'dead-letter'), [])
})
