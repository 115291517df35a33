// [slow]
import {
  AskError,
  actor,
  bounded,
  type MailboxStrategy,
  OfferError,
  protocol,
  type Ref,
  SeededRandom,
  type Transport,
} from '@troupe/core'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import { simulatedNetwork } from '@troupe/transport-memory/simulated'
import test from 'ava'
import { FrameTooLargeError, NotSerializableError } from '../../host/errors.ts'
import { cbor, Kind } from '../../testing/network/raw-peer.ts'
import { eventsOf, type Node, Recorder, recorder, World } from '../../testing/network/world.ts'

const A = 'memory://a'
const B = 'memory://b'
const WINDOW = 4_096
const KIB = 1024

interface Slow {
  work: (n: number) => Promise<void> | void
  store: (bytes: Uint8Array) => Promise<void>
  ask: (n: number) => Promise<number>
}
const Slow = protocol<Slow>('slow')

/** An actor that needs `workMs` for each message. */
function slow(node: Node, world: World, workMs: number, mailbox?: MailboxStrategy) {
  const done: number[] = []
  const wait = (): Promise<void> => new Promise((resolve) => void world.time.scheduler.after(workMs, resolve))
  const work = async (n: number): Promise<void> => {
    await wait()
    done.push(n)
  }
  const handlers = { work, store: (bytes: Uint8Array) => work(bytes.length), ask: (n: number) => work(n).then(() => n) }
  const definition = actor(Slow, () => handlers)
  const ref = node.system.spawn(definition, mailbox === undefined ? {} : { mailbox })
  return { ref, done, queued: () => node.system.inspect({ below: ref.path }).actors[0]!.queued }
}

async function pair(workMs: number, mailbox?: MailboxStrategy) {
  const world = new World()
  const [a, b] = await world.pair()
  const actor = slow(a, world, workMs, mailbox)
  const quick = recorder(a)
  const remote = await world.lend(actor.ref, a, b)
  return { world, a, b, ...actor, remote, quick: { ...quick, remote: await world.lend(quick.ref, a, b) } }
}

/** Offers one number after the other for the whole test. */
function offering(world: World, remote: Ref<Slow>): { offered: number; failed: unknown } {
  const state: { offered: number; failed: unknown } = { offered: 0, failed: null }
  const offer = async (): Promise<void> => {
    for (;;) {
      try {
        await remote.offer('work', state.offered, { timeoutMs: 60_000 })
        state.offered++
      } catch (error) {
        // An attempt to connect fails at once.
        if (!(error instanceof OfferError) || error.reason !== 'unreachable') throw error
        await new Promise<void>((resolve) => void world.time.scheduler.after(10, resolve))
      }
    }
  }
  offer().catch((error) => {
    state.failed = error
  })
  return state
}

slowTest('at most 4,096 offered messages wait in front of an actor of another node', async (t) => {
  const { world, b, done, queued, remote } = await pair(1)
  const offers = offering(world, remote)
  await world.time.advance(100)
  t.is(offers.offered, WINDOW)
  let most = 0
  for (let ms = 0; ms < 6_000; ms += 100) {
    await world.time.advance(100)
    most = Math.max(most, queued())
    t.true(offers.offered - done.length <= WINDOW + 1, `${offers.offered} offered, ${done.length} done`)
  }

  t.true(done.length > 5_000)
  t.true(done.every((n, i) => n === i))
  // With the markers between them.
  t.true(most <= WINDOW + 8, `${most} queued`)
  t.is(eventsOf(b, 'dead-letter').length, 0)
  t.is(offers.failed, null)
  await world.stop()
})

slowTest(
  'offers wait once 4 MiB of payloads and one message wait in front of an actor, and are sent as it handles them',
  async (t) => {
    const { world, done, queued, remote } = await pair(10)
    let offered = 0
    const offers = Array.from({ length: 200 }, () =>
      remote.offer('store', new Uint8Array(100 * KIB), { timeoutMs: 60_000 }).then(() => {
        offered++
      }),
    )
    await world.time.advance(5)
    // With a marker for each eighth.
    t.true(queued() >= 40 && queued() <= 49, `${queued()} queued`)

    await world.during(Promise.all(offers))
    t.true(offered - done.length <= 42, `${offered} offered, ${done.length} done`)
    await world.until('all of them', () => done.length === 200)
    await world.stop()
  },
)

test('an offer to a full mailbox of another node waits there for room, and is never a dead letter', async (t) => {
  for (const overflow of ['reject', 'drop-newest', 'drop-oldest', 'fail'] as const) {
    const { world, a, b, done, queued, remote } = await pair(1, bounded({ capacity: 3, overflow }))
    const offers = Array.from({ length: 100 }, (_, n) => remote.offer('work', n))
    await world.time.advance(5)
    t.true(queued() <= 3)
    await world.during(Promise.all(offers))
    await world.until('all of them', () => done.length === 100)

    t.true(done.every((n, i) => n === i))
    for (const node of [a, b]) t.is(eventsOf(node, 'dead-letter').length, 0)
    await world.stop()
  }
})

test('messages that wait for room are dead letters on the other node when their actor stops', async (t) => {
  const { world, a, b, ref, remote } = await pair(1_000, bounded({ capacity: 2 }))
  const offers = Array.from({ length: 7 }, (_, n) => remote.offer('work', n))
  await world.during(Promise.all(offers))
  await world.time.advance(5)
  await world.during(a.system.stop(ref))
  await world.time.advance(5)

  const letters = eventsOf(a, 'dead-letter').map(({ reason, payload }) => [payload, reason])
  t.deepEqual(
    letters.sort(),
    [1, 2, 3, 4, 5, 6].map((n) => [n, n < 3 ? 'stopped' : 'stopping']),
  )
  t.is(eventsOf(b, 'dead-letter').length, 0)
  await world.stop()
})

test('a slow actor does not delay tells, asks and system messages to others', async (t) => {
  const { world, a, b, remote, quick } = await pair(1_000)
  for (let n = 0; n < 3 * WINDOW; n++) {
    remote.tell('work', n)
    if (n % 500 === 0) await world.time.advance(1)
  }
  await world.time.advance(1)

  quick.remote.tell('note', 1)
  t.is(await world.during(quick.remote.ask('echo', 2), 2), 2)
  t.deepEqual(quick.noted, [1, 2])
  const other = recorder(b)
  t.truthy(await world.lend(other.ref, b, a))
  const error = await t.throwsAsync(world.during(remote.ask('ask', 1, { timeoutMs: 10 })), { instanceOf: AskError })
  t.like(error, { outcome: 'not-sent', reason: 'timeout' })
  await world.stop()
})

slowTest('the messages behind the 4,096 of a slow actor wait at the sender', async (t) => {
  const { world, a, b, done, remote } = await pair(1)
  for (let n = 0; n < 7_000; n++) remote.tell('work', n)
  await world.time.advance(0)
  t.like(b.system.stats().remote, { sent: WINDOW, queued: 7_000 - WINDOW })
  t.like(a.system.stats().remote, { received: WINDOW })

  await world.until('all the others', () => done.length === 7_000)
  t.true(done.every((n, i) => n === i))
  t.like(b.system.stats().remote, { sent: done.length, queued: 0, queuedBytes: 0 })
  await world.stop()
})

slowTest('answers and notices need no credit, so two nodes whose actors flood each other keep answering', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const here = slow(a, world, 50)
  const there = slow(b, world, 50)
  const toHere = await world.lend(here.ref, a, b)
  const toThere = await world.lend(there.ref, b, a)
  const quick = recorder(a)
  const toQuick = await world.lend(quick.ref, a, b)
  for (let n = 0; n < 2 * WINDOW; n++) {
    toHere.tell('work', n)
    toThere.tell('work', n)
    if (n % 500 === 499) await world.time.advance(1)
  }

  t.is(await world.during(toQuick.ask('echo', 5), 3), 5)
  await world.time.advance(10_000)
  t.is(await world.during(toQuick.ask('echo', 6), 3), 6)
  for (const node of [a, b]) t.is(eventsOf(node, 'peer-lost').length, 0)
  t.true(here.done.length > 150)
  t.true(there.done.length > 150)
  await world.stop()
})

slowTest('unhandled messages of a lost link use credit on the next one, and lost messages do not', async (t) => {
  const { world, done, queued, remote } = await pair(2)
  const offers = offering(world, remote)
  let most = 0
  for (let cut = 0; cut < 6; cut++) {
    await world.time.advance(1_500)
    world.network.cut(A, B)
    await world.time.advance(20)
    world.network.restore(A, B)
    for (let ms = 0; ms < 500; ms += 10) {
      await world.time.advance(10)
      most = Math.max(most, queued())
    }
  }
  t.true(most <= WINDOW + 8, `${most} queued`)
  t.is(offers.failed, null)
  const before = done.length
  await world.time.advance(30_000)
  t.true(done.length - before > 14_000, `${done.length - before} in 30 s`)
  t.is(offers.failed, null)
  await world.stop()
})

test('a peer that sends without credit, or gives credit for nothing, loses its link', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const actor = slow(a, world, 10_000)
  await world.lend(actor.ref, a, b)
  const uid = Number(actor.ref.id.split('/')[1])
  const raw = await world.raw('raw')
  const greedy = await raw.join(a.system.address, { uid: 'greedy', address: '' })
  for (let n = 0; n <= WINDOW; n += 64)
    greedy.batch(...Array.from({ length: 64 }, () => [Kind.tell, uid, 'work', cbor(1)]))
  await world.time.advance(5)
  t.truthy(greedy.ended)
  t.regex(eventsOf(a, 'link-broken')[0]!.message, /a message to actor \d+ without flow-control credit/)
  t.true(actor.queued() <= WINDOW + 8)

  const generous = await raw.join(a.system.address, { uid: 'generous', address: '' })
  generous.batch([Kind.credit, 7, 1, 1])
  await world.time.advance(5)
  t.regex(eventsOf(a, 'link-broken')[1]!.message, /credit for 1 messages to actor 7, but only 0 were sent/)

  const odd = await raw.join(a.system.address, { uid: 'odd', address: '' })
  odd.batch([Kind.credit, 7, 0.5, 1])
  await world.time.advance(5)
  t.regex(eventsOf(a, 'link-broken')[2]!.message, /invalid credit of 0.5 messages/)
  t.is(a.system.peers.length, 1)
  await world.stop()
})

test('credit for a few messages is sent with the next frame, by actor, also for ended actors', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const { ref } = recorder(a)
  await world.lend(ref, a, b)
  const uid = Number(ref.id.split('/')[1])
  const raw = await world.raw('raw')
  const link = await raw.join(a.system.address)
  link.batch(
    [Kind.tell, uid, 'note', cbor(1)],
    [Kind.tell, 9_999, 'note', cbor('gone')],
    [Kind.tell, uid, 'note', cbor(2)],
  )
  const credits = () => link.envelopes.filter(([kind]) => kind === Kind.credit)
  await world.time.advance(1_010)
  t.deepEqual(credits(), [[Kind.credit, -1, 0, 0]])

  link.batch([Kind.ask, uid, 'echo', cbor(1), 1, 1_000])
  await world.time.advance(5)

  t.deepEqual(credits(), [
    [Kind.credit, -1, 0, 0],
    [Kind.credit, 9_999, 1, 5],
    [Kind.credit, uid, 2, 2],
  ])
  await world.stop()
})

interface Store {
  read: (sizeBytes: number) => Uint8Array
  list: (reader: Ref<Reader>) => void
}
const Store = protocol<Store>('store')
interface Reader {
  entry: (bytes: Uint8Array) => void
}
const Reader = protocol<Reader>('reader')
/** Sends a large message, or many small ones, in one turn. */
const store = actor(Store, () => ({
  read: (sizeBytes) => new Uint8Array(sizeBytes),
  list: (reader) => {
    for (let i = 0; i < 150; i++) reader.tell('entry', new Uint8Array(1_000))
  },
}))

for (const kind of ['page', 'client'] as const)
  test(`a ${kind} on a link of 16 kB/s receives large messages, and stays connected`, async (t) => {
    const world = new World()
    const model = { minLatencyMs: 50, bytesPerSecond: 16_000 }
    const network = simulatedNetwork({ random: new SeededRandom(7), model })
    const server = await world.node('server', { transport: network.transport('server'), expose: [Store] })
    const transport = network.transport('client')
    const client = await (kind === 'page'
      ? world.page('client', { transport })
      : world.node('client', { transport, role: 'client' }))
    await world.connect(client, server)
    server.system.register(Store, server.system.spawn(store))
    const found = await world.during(client.system.find(Store))

    for (const sizeBytes of [60_000, 120_000, 200_000]) {
      const read = await world.during(found.ask('read', sizeBytes, { timeoutMs: 60_000 }), 60_000)
      t.is(read.length, sizeBytes)
    }
    let entries = 0
    found.tell('list', client.system.spawn(actor(Reader, () => ({ entry: () => void entries++ }))))
    await world.until('all entries', () => entries === 150)

    t.deepEqual([eventsOf(server, 'peer-lost'), eventsOf(client, 'peer-lost')], [[], []])
    await world.stop()
  })

/** Maximum of unhandled messages for one actor. */
const BATCH = 4_096
const SECONDS = times(5, 30)
/** Large enough that the tells exceed the budget within two seconds. */
const PAYLOAD = new Uint8Array(40_000)
const SENT_EACH_MS = 4

interface SlowMotion {
  work: (bytes: Uint8Array) => Promise<void>
  query: (n: number) => number
}
const SlowMotion = protocol<SlowMotion>('slow')

slowTest(
  'memory is bounded, heartbeats are in time and the counts add up if a receiver is ten times too slow (law 19)',
  async (t) => {
    const world = new World(1, memoryNetwork({ highWaterBytes: 64 * 1024 }))
    const options = { membership: { stableAfterMs: 1_000 }, heartbeatMs: 250, disconnectGraceMs: 2_000 }
    const a = await world.node('a', options)
    const b = await world.node('b', { ...options, seeds: [a.system.address] })
    await world.until('both up', () => b.system.members.filter(({ state }) => state === 'up').length === 2)
    let handled = 0
    let answered = 0
    const slow = a.system.spawn(
      actor(SlowMotion, () => ({
        work: async () => {
          await new Promise<void>((resolve) => void world.time.scheduler.after(3, resolve))
          handled++
        },
        query: (n) => n,
      })),
    )
    const remote = await world.lend(slow, a, b)
    const quick = recorder(a)
    const toQuick = await world.lend(quick.ref, a, b)
    let told = 0
    let offered = 0
    let asks = 0
    let full = 0
    let late = 0
    let mostBytes = 0
    let mostWaiting = 0
    let mostPingMs = 0
    const startMs = world.time.clock.now()
    const isOver = (): boolean => world.time.clock.now() - startMs >= SECONDS * 1_000
    const offering = async (): Promise<void> => {
      // Tells come first, and use all the room.
      await new Promise<void>((resolve) => void world.time.scheduler.after(SECONDS * 500, resolve))
      for (; !isOver(); offered++) await remote.offer('work', PAYLOAD, { timeoutMs: 60_000 })
    }
    const offers = offering()

    for (let ms = 0; !isOver(); ms++) {
      for (let n = 0; n < SENT_EACH_MS; n++, told++) remote.tell('work', PAYLOAD)
      if (ms % 10 === 0) {
        asks++
        remote.ask('query', ms, { timeoutMs: 1_000 }).then(
          () => answered++,
          ({ reason }: AskError) => (reason === 'outbound-full' ? full++ : late++),
        )
      }
      if (ms % 100 === 0) {
        const beforeMs = world.time.clock.now()
        void toQuick.ask('echo', ms).then(() => {
          mostPingMs = Math.max(mostPingMs, world.time.clock.now() - beforeMs)
        })
        const { queuedBytes = 0 } = b.system.stats().remote ?? {}
        mostBytes = Math.max(mostBytes, queuedBytes)
        mostWaiting = Math.max(mostWaiting, a.system.inspect({ below: slow.path }).actors[0]!.queued)
      }
      await world.time.advance(1)
    }
    await world.during(offers)
    await world.until('all that was sent', () => b.system.stats().remote?.queued === 0, 60_000)
    await world.until(
      'all that was taken',
      () => a.system.inspect({ below: slow.path }).actors[0]!.queued === 0,
      60_000,
    )
    await world.time.advance(10)

    // An ask without room counts, too.
    const letters = (b.system.stats().deadLetters['outbound-full'] ?? 0) - full
    t.is(told + offered, handled + letters)
    t.is(asks, answered + full + late)
    t.true(letters > told / 2)
    t.true(handled > 300 * SECONDS)
    t.true(mostBytes < 256 * 1024 * 1024)
    t.true(mostWaiting <= BATCH + 8, `${mostWaiting} waited at the receiver`)
    t.true(mostPingMs <= 2, `another actor took ${mostPingMs} ms`)
    for (const node of [a, b]) {
      t.deepEqual(eventsOf(node, 'peer-lost'), [])
      t.deepEqual(eventsOf(node, 'member-suspected'), [])
      t.deepEqual(Object.keys(node.system.stats().deadLetters).sort(), node === a ? [] : ['outbound-full'])
    }
    await world.stop()
  },
)

const MIB = 1024 * 1024

interface Depot {
  put: (bytes: Uint8Array) => number
  make: (sizeBytes: number) => Uint8Array
  fail: (with_: 'long' | 'odd') => void
}
const Depot = protocol<Depot>('depot')

/** Two nodes. `store` is a ref of b to an actor of a, which has received `sizes`. */
async function connectedStore(
  network = memoryNetwork(),
): Promise<{ world: World; a: Node; b: Node; store: Ref<Depot>; sizes: number[] }> {
  const world = new World(1, network)
  const [a, b] = await world.pair()
  const sizes: number[] = []
  const definition = actor(Depot, (context) => ({
    put: (bytes) => sizes.push(bytes.length),
    make: (sizeBytes) => new Uint8Array(sizeBytes),
    fail: (kind) => {
      const error = new Error('x'.repeat(kind === 'long' ? 20 * MIB : 1))
      if (kind === 'odd') Object.assign(error, { message: { f: () => 1 }, name: 7 })
      return context.replyError(error) as never
    },
  }))
  const store = await world.lend(a.system.spawn(definition), a, b)
  return { world, a, b, store, sizes }
}

test('messages wait while there is no link', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const { ref, noted } = recorder(a)
  const remote = await world.lend(ref, a, b)
  world.network.cut(A, B)
  await world.time.advance(5)

  for (let i = 0; i < 5_000; i++) remote.tell('note', i)
  world.network.restore(A, B)
  await world.until('all of them', () => noted.length === 5_000, 2_000)

  t.true(noted.every((n, i) => n === i))
  t.is(await world.during(remote.ask('echo', 7)), 7)
  const { ref: late } = recorder(b)
  b.system.register(Recorder, late)
  t.is((await world.during(a.system.find(Recorder), 100)).id, late.id)
  await world.stop()
})

slowTest('sent is handled plus dead letters if a sender is faster than its link (law 19)', async (t) => {
  const world = new World(1, memoryNetwork({ highWaterBytes: 4_096 }))
  const [a, b] = await world.pair()
  const { ref, noted } = recorder(a)
  const remote = await world.lend(ref, a, b)
  let sent = 0
  for (let burst = 0; burst < 30; burst++) {
    for (let i = 0; i < 3_000; i++) remote.tell('note', sent++)
    await world.time.advance(1)
  }
  await world.time.advance(500)

  const lost = eventsOf(b, 'dead-letter').filter(({ reason }) => reason === 'outbound-full').length
  t.is(noted.length + lost, sent)
  t.true(noted.every((number, i) => i === 0 || number > noted[i - 1]!))
  await world.stop()
})

slowTest('a tell and an ask of more than 16 MiB throw, and the link stays open', async (t) => {
  const { world, b, store } = await connectedStore()
  const large = new Uint8Array(16 * MIB + 1)

  t.throws(() => store.tell('put', large), {
    instanceOf: FrameTooLargeError,
    message: /message of at least 167\d+ bytes exceeds the limit of 16777216; send it in parts/,
  })
  const error = await t.throwsAsync(world.during(store.ask('put', large)), { instanceOf: AskError })
  t.like(error, { outcome: 'not-sent' })
  t.true(error.cause instanceof FrameTooLargeError)
  t.like(error.cause, { code: 'FRAME_TOO_LARGE', limitBytes: 16 * MIB })
  t.is(await world.during(store.ask('put', new Uint8Array(15 * MIB))), 1)
  t.is(eventsOf(b, 'peer-lost').length, 0)
  await world.stop()
})

slowTest('an answer of more than 16 MiB rejects its ask, and the link stays open', async (t) => {
  const { world, b, store } = await connectedStore()

  const error = await t.throwsAsync(world.during(store.ask('make', 17 * MIB)), { instanceOf: AskError })

  t.like(error, { outcome: 'unknown', reason: 'not-serializable' })
  t.regex(error.message, /exceeds the limit of 16777216/)
  t.like(error.cause as object, { causeName: 'FrameTooLargeError', causeCode: 'FRAME_TOO_LARGE' })
  t.is(eventsOf(b, 'peer-lost').length, 0)
  await world.stop()
})

slowTest('ten answers of 1 MiB are sent in many frames of at most 256 KiB', async (t) => {
  const network = memoryNetwork()
  let largest = 0
  observeFrames(network, (frame) => {
    largest = Math.max(largest, frame.length)
  })
  const { world, b, store } = await connectedStore(network)
  const answers = await world.during(Promise.all(Array.from({ length: 10 }, () => store.ask('make', MIB))))

  t.is(answers.length, 10)
  t.true(largest > MIB / 64 && largest <= MIB / 4, `${largest} bytes`)
  t.is(eventsOf(b, 'peer-lost').length, 0)
  await world.stop()
})

test('an error of 20 MiB, or with odd fields, reaches the asker as far as it can be sent', async (t) => {
  const { world, b, store } = await connectedStore()

  const long = await t.throwsAsync(world.during(store.ask('fail', 'long')), { instanceOf: AskError })
  const odd = await t.throwsAsync(world.during(store.ask('fail', 'odd')), { instanceOf: AskError })

  t.is(long.reason, 'refused')
  t.true(long.message.length < 20_000)
  t.regex(odd.message, /an object/)
  t.is(eventsOf(b, 'peer-lost').length, 0)
  await world.stop()
})

test('a tell and an ask that cannot be encoded throw with the path, and send nothing', async (t) => {
  const { world, a, store, sizes } = await connectedStore()
  const bad = { deep: [() => 1] } as never

  t.throws(() => store.tell('put', bad), {
    instanceOf: NotSerializableError,
    message: /payload\.deep\[0\] is a function/,
  })
  const error = await t.throwsAsync(world.during(store.ask('put', bad)), { instanceOf: AskError })
  t.like(error, { outcome: 'not-sent', reason: 'not-serializable' })
  await world.time.advance(5)
  t.deepEqual(sizes, [])
  t.is(eventsOf(a, 'dead-letter').length, 0)
  await world.stop()
})

slowTest(
  'a peer that asks and accepts no answer for 4 heartbeats loses its link, and the answers are counted as late',
  async (t) => {
    const world = new World()
    const valve = blockableTransport(world, A, 'memory://raw')
    const a = await world.node('a', { transport: valve.transport })
    const c = await world.node('c')
    await world.connect(c, a)
    const definition = actor(Depot, () => ({ put: () => 0, make: (size) => new Uint8Array(size), fail: () => {} }))
    const ref = a.system.spawn(definition)
    await world.lend(ref, a, c)
    const uid = Number(ref.id.split('/')[1])
    const raw = await world.raw('raw')
    const link = await raw.join(a.system.address)
    valve.shut = true
    for (let i = 0; i < 50; i++) {
      link.batch([Kind.ask, uid, 'make', cbor(MIB), i, 60_000])
      await world.time.advance(100)
    }

    t.regex(eventsOf(a, 'peer-lost')[0]!.why, /accepted no data for 4\d\d\d ms/)
    t.truthy(link.ended)
    t.true(eventsOf(a, 'late-reply').length > 30)
    t.true(valve.heldBytes < 3 * MIB, `${valve.heldBytes} bytes`)
    t.is(a.system.peers.length, 1)
    await world.stop()
  },
)

test('pings of a peer that accepts no answer use no memory', async (t) => {
  const world = new World()
  const valve = blockableTransport(world, A, 'memory://raw')
  const a = await world.node('a', { transport: valve.transport })
  const raw = await world.raw('raw')
  const link = await raw.join(a.system.address)
  valve.shut = true
  for (let i = 0; i < 100; i++) {
    link.batch(...Array.from({ length: 100 }, () => [Kind.ping]))
    await world.time.advance(1)
  }

  t.true(valve.heldBytes < 3_000, `${valve.heldBytes} bytes`)
  await world.stop()
})

test('all pings of a frame get one answer', async (t) => {
  const world = new World()
  const a = await world.node('a')
  const link = await (await world.raw('raw')).join(a.system.address)
  link.batch(...Array.from({ length: 1_000 }, () => [Kind.ping]))
  link.batch([Kind.ping])
  await world.time.advance(1)

  t.is(link.envelopes.filter(([kind]) => kind === Kind.pong).length, 2)
  await world.stop()
})

test('an ask that has timed out on its way is not handled', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const { ref, noted } = recorder(a)
  await world.lend(ref, a, b)
  const uid = Number(ref.id.split('/')[1])
  const raw = await world.raw('raw')
  const link = await raw.join(a.system.address)
  link.batch([Kind.ask, uid, 'echo', cbor(1), 1, 0], [Kind.ask, uid, 'echo', cbor(2), 2, 10])
  await world.time.advance(5)

  t.deepEqual(noted, [2])
  await world.stop()
})

test('a registration that is made and removed while the link is lost is correct on the other node afterwards', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const first = recorder(a)
  a.system.register(Recorder, first.ref)
  await world.during(b.system.find(Recorder))
  world.network.cut(A, B)
  await world.time.advance(10)
  const second = recorder(a)
  a.system.register(Recorder, second.ref)
  await world.during(a.system.stop(first.ref))
  world.network.restore(A, B)
  await world.until('link', () => b.system.peers.length === 1)
  await world.time.advance(10)

  t.deepEqual(
    b.system.findAll(Recorder).map(({ id }) => id),
    [second.ref.id],
  )
  await world.stop()
})

/** A transport whose links to `peer` can be blocked, like a socket whose other side reads nothing. */
function blockableTransport(
  world: World,
  address: string,
  peer: string,
): { readonly transport: Transport; shut: boolean; heldBytes: number } {
  const transport = world.network.transport(address)
  const valve = { transport, shut: false, heldBytes: 0 }
  const listen = transport.listen.bind(transport)
  transport.listen = (accept, runtime) =>
    listen((link) => {
      const send = link.send.bind(link)
      if (link.peer === peer) {
        link.send = (frame) => {
          if (!valve.shut) return send(frame)
          valve.heldBytes += frame.length
          return false
        }
      }
      accept(link)
    }, runtime)
  return valve
}

/** Reports each frame that is sent over the transports that the network creates from now on. */
function observeFrames(network, onFrame: (frame: Uint8Array) => void): void {
  const observed = (link) => {
    const send = link.send.bind(link)
    link.send = (frame) => {
      onFrame(frame)
      return send(frame)
    }
    return link
  }
  const create = network.transport.bind(network)
  network.transport = (address) => {
    const transport = create(address)
    const dial = transport.dial.bind(transport)
    const listen = transport.listen.bind(transport)
    transport.dial = (...args) => dial(...args).then(observed)
    transport.listen = (accept, ...rest) => listen((link) => accept(observed(link)), ...rest)
    return transport
  }
}
