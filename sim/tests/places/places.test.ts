// [slow] [real time]
// The same programs, with the receiver in each place. Each branch on `kind` is a row of the table in docs/places.md.
import { MessageChannel } from 'node:worker_threads'
import { actor, bounded, createSystem, protocol } from '@troupe/core'
import { createSystem as createPage } from '@troupe/core/client'
import { observe } from '@troupe/core/rx'
import { manualRuntime } from '@troupe/core/testing'
import { patient } from '@troupe/core/testing/internal'
import { LeastConnections, pool } from '@troupe/strategies/balancing'
import { hasNatsServer, NatsServer } from '@troupe/test-tools/nats-server'
import { memoryNetwork } from '@troupe/transport-memory'
import { portTransport } from '@troupe/transport-memory/port'
import { webSocketTransport } from '@troupe/transport-ws'
import { browserTransport } from '@troupe/transport-ws/browser'
import test from 'ava'
import WebSocket from 'ws'
import { eventsOf, World } from '../../../packages/core/src/testing/network/world.ts'
import { natsTransport } from '../../../packages/transport-nats/src/index.ts'
import { CAPACITY, inNarrowThread, inThread, receiver } from './receiver.ts'

const range = (length) => Array.from({ length }, (_, n) => n)
const Desk = protocol('places.desk')
const LONG_MS = 60_000

async function oneSystem(options = {}) {
  const system = await createSystem({ ...patient, name: 'here', ...options })
  return { here: system, there: system, lend: (ref) => ref, ...options }
}

async function twoSystems(theirs, ours, create = createSystem) {
  const options = { ...patient, heartbeatMs: LONG_MS }
  const there = await createSystem({ ...options, name: 'there', transport: theirs, expose: [Desk] })
  const here = await create({ ...options, name: 'here', transport: ours })
  const lent = []
  there.register(Desk, there.spawn(actor(Desk, () => ({ get: (index) => lent[index] }))))
  await here.connect(there.address)
  const desk = await here.find(Desk, { timeoutMs: LONG_MS })
  return { here, there, lend: (ref) => desk.ask('get', lent.push(ref) - 1) }
}

let nats = null
const PLACES = [
  ['local', 'local', oneSystem],
  [
    'memory',
    'remote',
    () => {
      const network = memoryNetwork()
      return twoSystems(network.transport(), network.transport())
    },
  ],
  [
    'ports',
    'remote',
    () => {
      const { port1, port2 } = new MessageChannel()
      return twoSystems(portTransport('port://there', [port1]), portTransport('port://here', [port2]))
    },
  ],
  ['WebSocket', 'remote', () => twoSystems(webSocketTransport({ port: 0 }), webSocketTransport())],
  [
    'from a page',
    'remote',
    () => twoSystems(webSocketTransport({ port: 0 }), browserTransport({ webSocket: WebSocket }), createPage),
  ],
  [
    'NATS',
    'remote',
    async () => {
      nats = await NatsServer.start()
      const options = { servers: nats.url, connectTimeoutMs: LONG_MS }
      return twoSystems(natsTransport(options), natsTransport(options))
    },
  ],
  ['thread', 'thread', oneSystem],
  ['simulated thread', 'thread', () => oneSystem({ runtime: manualRuntime() })],
]

/** The turns so far, as soon as the mailbox has room for the query. */
async function turnsOf(ref, system) {
  for (;;) {
    try {
      return await ref.ask('noted')
    } catch (error) {
      if (error.reason !== 'mailbox-full') throw error
      await new Promise((resolve) => system.after(5, resolve))
    }
  }
}

/** Subscribes, lets the receiver publish, and waits for the end. */
function streamed(system, ref, count) {
  const values = []
  return new Promise((resolve) => {
    const end = (error) => resolve({ values, error })
    observe(system, ref, 'rows').subscribe({ next: (n) => values.push(n), error: end, complete: end })
    ref.tell('dump', count)
  })
}

const PROGRAMS = {
  async 'payloads: dates, maps, sets, bigints and bytes arrive equal'(t, { shared }) {
    const value = {
      at: new Date(1_700_000_000_123),
      map: new Map([[1, new Set(['a'])]]),
      big: 2n ** 70n,
      bytes: Uint8Array.of(1),
      none: undefined,
    }
    t.deepEqual(await shared.ask('echo', value), value)
  },

  async 'payloads: a Buffer, a Float16Array and a value of Temporal keep their classes (law 31)'(t, { shared }) {
    const sent = [Buffer.from('ab'), Float16Array.of(0.5), Temporal.PlainDate.from('2027-03-01')]
    const [bytes, floats, day] = await shared.ask('echo', sent)
    t.deepEqual([bytes, floats, day.year], [sent[0], sent[1], 2027])
  },

  async 'payloads: an instance with private fields passes only locally (law 31)'(t, { shared, kind }) {
    class Price {
      currency = 'EUR'
      #cents = 450
      get cents() {
        return this.#cents
      }
    }
    const reply = await shared.ask('echo', new Price()).catch((error) => error)
    t.like(reply, kind === 'local' ? { cents: 450 } : { outcome: 'not-sent', reason: 'not-serializable' })
  },

  async 'payloads: an error keeps its name, message and code, and other fields only locally'(t, { shared, kind }) {
    const error = await shared.ask('echo', Object.assign(new RangeError('too far'), { by: 1, code: 'FAR' }))
    t.true(error instanceof Error)
    t.like(error, { name: 'RangeError', message: 'too far', code: 'FAR', by: kind === 'local' ? 1 : undefined })
  },

  async 'payloads: a replied error has its message, name and code'(t, { shared }) {
    const error = await t.throwsAsync(shared.ask('fail'))
    t.like(error, { reason: 'refused', cause: { message: 'too far', causeName: 'RangeError', causeCode: 'FAR' } })
  },

  async 'payloads: an object that is sent twice is shared only locally'(t, { shared, kind }) {
    const counter = { count: 0 }
    const counts = await Promise.all(range(5).map(() => shared.ask('increment', counter)))
    t.deepEqual(counts, kind === 'local' ? [1, 2, 3, 4, 5] : [1, 1, 1, 1, 1])
  },

  async 'payloads: an object that occurs twice in a message becomes two only between nodes'(t, { shared, kind }) {
    const part = {}
    const [first, second] = await shared.ask('echo', [part, part])
    t.is(first === second, kind !== 'remote')
  },

  async 'payloads: a change after the ask reaches only a local receiver'(t, { shared, kind }) {
    const counter = { count: 0 }
    const reply = shared.ask('increment', counter)
    counter.count = 10
    t.is(await reply, kind === 'local' ? 11 : 1)
  },

  async 'payloads: a function passes only locally, and fails no other ask'(t, { shared, kind }) {
    const replies = [1, range, 3].map((value) => shared.ask('echo', value).catch((error) => error.reason))
    t.deepEqual(await Promise.all(replies), [1, kind === 'local' ? range : 'not-serializable', 3])
  },

  async 'order: tells, asks and unawaited offers are handled in the order of the calls'(t, { place }) {
    const { ref } = await place()
    const ways = ['offer', 'offer', 'offer', 'offer', 'tell', 'offer', 'ask']
    await Promise.all(range(200).map((n) => ref[ways[n % ways.length]]('note', n)))
    t.deepEqual(
      (await ref.ask('noted')).map(([n]) => n),
      range(200),
    )
  },

  async 'backpressure: a loop of offers loses nothing, and stays near the capacity'(
    t,
    { placeNarrow, here, kind, shared },
  ) {
    const { ref } = await placeNarrow()
    const acceptedNs = []
    const roundTrips = []
    for (const n of range(80)) {
      await ref.offer('work', n)
      acceptedNs.push(process.hrtime.bigint())
      const fromMs = here.clock.now()
      roundTrips.push(shared.ask('echo', n).then(() => here.clock.now() - fromMs))
    }
    const turns = await turnsOf(ref, here)
    t.deepEqual(
      turns.map(([n]) => n),
      range(80),
    )
    const lead = Math.max(...turns.map(([n, atNs]) => acceptedNs.filter((ns) => ns < atNs).length - (n + 1)))
    // Each message takes a millisecond.
    const perRoundTrip = Math.ceil(Math.max(...(await Promise.all(roundTrips)))) + 1
    const window = kind === 'remote' ? Math.max(2 * CAPACITY, 4 * perRoundTrip) : 0
    t.true(lead <= CAPACITY + window, `${lead} ahead`)
  },

  async 'cancellation: an offer that is aborted while it waits never arrives'(t, { placeNarrow, here }) {
    const { ref } = await placeNarrow()
    const offers = range(40).map((n) => ref.offer('work', n))
    const abort = new AbortController()
    const aborted = ref.offer('work', -1, { signal: abort.signal })
    abort.abort()
    t.like(await t.throwsAsync(aborted), { reason: 'aborted' })
    await Promise.all(offers)
    t.deepEqual(
      (await turnsOf(ref, here)).map(([n]) => n),
      range(40),
    )
  },

  async 'cancellation: an aborted ask rejects, and is not handled if it says not-sent'(t, { shared }) {
    const abort = new AbortController()
    const sent = shared.ask('note', 1, { signal: abort.signal })
    abort.abort()
    const unsent = shared.ask('note', 2, { signal: abort.signal })
    const [first, second] = await Promise.all([t.throwsAsync(sent), t.throwsAsync(unsent)])
    t.deepEqual([first.reason, second.reason, second.outcome], ['aborted', 'aborted', 'not-sent'])
    t.true((await shared.ask('noted')).every(([n]) => n === 1 && first.outcome === 'unknown'))
  },

  async 'streams: an observer gets all values in order, and completes; a thread rejects it'(
    t,
    { place, shared, here, kind },
  ) {
    if (kind === 'thread') return t.like((await streamed(here, shared, 1)).error, { name: 'AskError' })
    t.deepEqual(await streamed(here, (await place()).ref, 100), { values: range(100), error: undefined })
  },

  async 'streams: a burst arrives whole, or between nodes ends with the number of lost values'(
    t,
    { place, here, kind },
  ) {
    const { values, error } = await streamed(here, (await place()).ref, 9_000)
    t.is(values.length + (kind === 'remote' ? (error?.count ?? 0) : 0), 9_000)
  },

  async 'stop: each ask gets its own reply or the reason, at any moment'(t, { place, there, moments }) {
    for (const moment of moments) {
      const { ref, local } = await place()
      await stopDuring(t, ref, moment, () => there.stop(local))
      t.like(await t.throwsAsync(ref.ask('echo', 1)), { outcome: 'not-sent' })
    }
  },

  async 'stop: a pool with a backlog settles each ask, at any moment'(t, { placePool, there, moments }) {
    for (const moment of moments) {
      const { ref, local } = await placePool({ drainTimeoutMs: 0 }, { stopTimeoutMs: 2 })
      await stopDuring(t, ref, moment, () => there.stop(local))
    }
  },

  async 'stop: the owner of two busy pools overruns its timeout, and throws nothing'(t, { place, poolOf, there }) {
    const owner = actor('owner', (ctx) => {
      const pools = range(2).map(() => ctx.spawn(poolOf({ size: 1 })))
      return {
        async load() {
          for (const each of pools) await each.ask('echo', 1)
          for (const each of pools) for (const _ of range(40)) each.tell('pause', 1_000)
        },
      }
    })
    const { ref, local } = await place(owner, { stopTimeoutMs: 20 })
    await ref.ask('load')
    await there.stop(local)
    t.deepEqual(there.inspect({ below: local.path }).actors, [])
  },

  async 'resize: a pool that shrinks answers each ask, at any moment'(t, { placePool, moments, runtime }) {
    for (const moment of moments) {
      const { ref, local } = await placePool()
      const replies = range(30).map((n) => ref.ask('work', n))
      await replies[moment]
      // On virtual time, the backlog outlasts the timeout of a stop.
      const backlog = range(8).map(() => local.ask('pause', runtime === undefined ? 1 : 2_000))
      await local.ask('$resize', 1)
      await Promise.all(backlog)
      t.deepEqual(await Promise.all(replies), range(30))
    }
  },
}

/** Stops after the reply with the number `moment`; for -1, before any. */
async function stopDuring(t, ref, moment, stop) {
  const replies = range(30).map((n) => ref.ask('work', n).catch((error) => error))
  await replies[moment]
  await stop()
  for (const [n, reply] of (await Promise.all(replies)).entries())
    t.true(reply === n || (reply.name === 'AskError' && reply.reason !== 'timeout'), `${n}: ${reply}`)
}

/** Waits for `work`, and advances virtual time meanwhile. A program that hangs fails alone. */
async function finish({ runtime }, work) {
  let timer = null
  let isOver = false
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error('the program did not end')), 2 * LONG_MS)
  })
  const ended = Promise.race([work, late])
  const end = () => {
    isOver = true
    clearTimeout(timer)
  }
  ended.then(end, end)
  while (runtime !== undefined && !isOver) await runtime.advance(50)
  return ended
}

const THREADED = {
  'a thread': inNarrowThread,
  'a pool of threads': pool(inNarrowThread, { size: 1, strategy: new LeastConnections() }),
}
for (const [name, definition] of Object.entries(THREADED))
  for (const isRemote of [false, true])
    test.serial(
      `${isRemote ? 'remote' : 'local'} offers wait for ${name}, beyond their timeout, and none is lost`,
      async (t) => {
        const world = new World()
        const [a, b] = await world.pair()
        const local = a.system.spawn(definition)
        const ref = isRemote ? await world.lend(local, a, b) : local
        let accepted = 0
        const offers = Promise.all(range(60).map(() => ref.offer('pause', 1_000).then(() => accepted++)))
        await world.time.advance(500)
        t.true(accepted <= 3 * CAPACITY, `${accepted} accepted`)
        await world.time.advance(61_000)
        await offers
        t.deepEqual(eventsOf(a, 'dead-letter'), [])
        await world.stop()
      },
    )

const worlds = []
test.after.always(async () => {
  for (const world of worlds) await finish(world, Promise.all([world.here.stop(), world.there.stop()]))
  await nats?.kill()
})

async function stageOf(name, kind, start) {
  const world = await start()
  worlds.push(world)
  const definition = kind === 'thread' ? inThread : receiver
  const poolOf = (options) => pool(definition, { size: 2, strategy: new LeastConnections(), ...options })
  const place = async (placed = definition, options = {}) => {
    const local = world.there.spawn(placed, options)
    return { local, ref: await world.lend(local) }
  }
  return {
    ...world,
    kind,
    place,
    shared: (await place()).ref,
    placeNarrow: () =>
      kind === 'thread' ? place(inNarrowThread) : place(receiver, { mailbox: bounded({ capacity: CAPACITY }) }),
    poolOf,
    placePool: (options, spawning) => place(poolOf(options), spawning),
    // Each moment starts threads.
    moments: name === 'thread' ? [3] : [-1, 0, 3, 15, 29],
  }
}

for (const [name, kind, start] of PLACES) {
  let staged = null
  for (const [title, program] of Object.entries(PROGRAMS)) {
    if (kind === 'thread' && title.startsWith('streams: a burst')) continue
    const run = async (t) => {
      staged ??= stageOf(name, kind, start)
      const stage = await staged
      await finish(stage, program(t, stage))
    }
    if (name === 'NATS' && !hasNatsServer) test.serial.skip(`${name}: ${title} [needs nats-server]`, run)
    else test.serial(`${name}: ${title}`, run)
  }
}
