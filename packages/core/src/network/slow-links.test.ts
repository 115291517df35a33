// [slow]
import { AskError, actor, OfferError, protocol, type Ref, SeededRandom } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import {
  type LinkModel,
  type SimulatedNetwork,
  type SimulatedNetworkOptions,
  simulatedNetwork,
} from '@troupe/transport-memory/simulated'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { NotSerializableError } from '../host/errors.ts'
import { Kind } from '../testing/network/raw-peer.ts'
import {
  eventsOf,
  filled,
  MIB,
  type Node,
  narrowNetwork,
  type Recorder,
  recorder,
  Store,
  store,
  World,
  watcher,
} from '../testing/network/world.ts'

const MODEL: LinkModel = { minLatencyMs: 5, meanLatencyMs: 10, longTail: { oneIn: 100, maxMs: 50 }, reconnectMs: 50 }

interface Pair {
  readonly world: World
  readonly network: SimulatedNetwork
  readonly a: Node
  readonly b: Node
  /** The ref that b has of an actor of a, and the numbers that this has recorded. */
  readonly remote: Ref<Recorder>
  readonly noted: number[]
}

/** Two connected nodes with default options. */
async function linked(seed = 1, options: Partial<SimulatedNetworkOptions> = {}): Promise<Pair> {
  const world = new World(seed)
  const network = simulatedNetwork({ random: new SeededRandom(seed), model: MODEL, ...options })
  const a = await world.node('a', { transport: network.transport('a') })
  const b = await world.node('b', { transport: network.transport('b') })
  await world.connect(b, a)
  const { ref, noted } = recorder(a)
  const remote = await world.lend(ref, a, b)
  return { world, network, a, b, remote, noted }
}

test('an ask takes a round trip, and each gets its own answer', async (t) => {
  const { world, remote } = await linked()
  const startMs = world.time.clock.now()
  t.is(await world.during(remote.ask('echo', 1)), 1)
  t.true(world.time.clock.now() - startMs >= 10)

  const answers = await world.during(Promise.all([...Array(100).keys()].map((n) => remote.ask('echo', n))))
  t.deepEqual(answers, [...Array(100).keys()])
  await world.stop()
})

test('asks on their way to a node that stops are answered or refused, never in doubt', async (t) => {
  const { world, a, remote } = await linked()
  const asks: Promise<string>[] = []
  let stopped: Promise<void> | undefined
  for (let i = 0; i < 200; i++) {
    if (i === 100) stopped = a.system.stop()
    asks.push(
      remote.ask('echo', i).then(
        () => 'answered',
        (error: AskError) => error.outcome,
      ),
    )
    await world.time.advance(1)
  }
  await world.during(stopped!)
  const ends = await world.during(Promise.all(asks))

  t.true(ends.lastIndexOf('answered') > 80)
  t.deepEqual([...new Set(ends)], ['answered', 'not-sent'])
  await world.stop()
})

test('a reset rejects pending asks as unknown, the nodes reconnect, and watches stay (law 11)', async (t) => {
  const { world, network, a, b, remote } = await linked()
  const { reasons } = watcher(b, remote)
  await world.time.advance(100)
  const held = remote.ask('hold')
  await world.time.advance(100)
  network.reset('a', 'b')
  const error = await t.throwsAsync(world.during(held), { instanceOf: AskError })
  t.like(error, { outcome: 'unknown', reason: 'link-lost' })

  // Both may dial, and the first link may be replaced by the other.
  await world.time.advance(1_000)
  t.is(await world.during(remote.ask('echo', 2)), 2)
  await world.time.advance(20_000)
  t.deepEqual(reasons, [])
  for (const node of [a, b]) {
    t.true(eventsOf(node, 'peer-lost').length > 0)
    t.is(eventsOf(node, 'peer-down').length, 0)
  }
  await world.stop()
})

for (const [what, oneWay] of [
  ['partition', false],
  ['one-way cut', true],
] as const) {
  test(`a ${what} of 2 s has no effect, and one of 8 s loses the link but no peer (law 11)`, async (t) => {
    const { world, network, a, b, remote } = await linked()
    const { reasons } = watcher(b, remote)
    await world.time.advance(100)
    network.partition([['b'], ['a']], { oneWay })
    const slow = remote.ask('echo', 1)
    await world.time.advance(2_000)
    network.heal()
    t.is(await world.during(slow), 1)
    t.is(eventsOf(a, 'peer-lost').length + eventsOf(b, 'peer-lost').length, 0)

    network.partition([['b'], ['a']], { oneWay })
    await world.time.advance(8_000)
    network.heal()
    await world.until('link', () => a.system.peers.length + b.system.peers.length === 2, 3_000)
    t.is(await world.during(remote.ask('echo', 2)), 2)
    t.is(eventsOf(a, 'peer-lost').length, 1)
    t.is(eventsOf(a, 'peer-down').length + eventsOf(b, 'peer-down').length, 0)
    t.deepEqual(reasons, [])
    await world.stop()
  })

  test(`a ${what} longer than the grace period makes each side count the other as down, once (law 11)`, async (t) => {
    const { world, network, a, b, remote } = await linked()
    const { reasons } = watcher(b, remote)
    await world.time.advance(100)
    network.partition([['b'], ['a']], { oneWay })
    await world.time.advance(20_000)
    for (const node of [a, b]) t.like(eventsOf(node, 'peer-down'), [{ reason: 'node-down' }])
    network.heal()
    await world.connect(b, a)
    await world.time.advance(20_000)
    t.deepEqual(reasons, ['node-down'])
    await world.stop()
  })
}

test('a node that crashes and restarts ends watches of its old run with node-restarted (law 11)', async (t) => {
  const { world, network, b, remote } = await linked()
  const { reasons } = watcher(b, remote)
  await world.time.advance(100)
  network.crash('a')
  const second = await world.node('a', { transport: network.transport('a') })
  await world.until('notice', () => reasons.length > 0, 5_000)
  t.deepEqual(reasons, ['node-restarted'])
  await world.until('link', () => b.system.peers[0]?.uid === second.system.uid, 5_000)
  await world.stop()
})

slowTest('a late hello of an earlier run does not replace the present one (law 11)', async (t) => {
  for (let atMs = 0; atMs <= 60; atMs += 4) {
    const world = new World(atMs)
    const network = simulatedNetwork({ random: new SeededRandom(atMs), model: { ...MODEL, clogMs: 1_000 } })
    const a = await world.node('a', { transport: network.transport('a') })
    const first = await world.node('b', { transport: network.transport('b') })
    first.system.connect(a.system.address).catch(() => {})
    await world.time.advance(atMs)
    network.clog('b', 'a')
    await world.time.advance(50)
    network.crash('b')
    network.unclog('b', 'a')
    const second = await world.node('b', { transport: network.transport('b') })
    await world.connect(second, a)
    const { reasons } = watcher(a, await world.lend(recorder(second).ref, second, a))
    await world.time.advance(10_000)

    t.deepEqual(reasons, [], `${atMs} ms`)
    t.deepEqual(
      a.system.peers.map(({ uid }) => uid),
      [second.system.uid],
    )
    await world.stop()
  }
})

/** Messages in both directions, waits and faults. */
const step = fc.record({
  messages: fc.nat(20),
  waitMs: fc.nat(500),
  fault: fc.constantFrom('none', 'none', 'reset', 'cut', 'restore', 'clog', 'unclog', 'hold', 'release'),
  isThere: fc.boolean(),
})

slowTest('messages between two actors arrive in order and once, whatever the network does (law 1)', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 10 }), fc.nat(1_000), async (steps, seed) => {
      const { world, network, a, b, remote, noted } = await linked(seed, { model: { ...MODEL, clogMs: 300 } })
      const atB = recorder(b)
      const back = await world.lend(atB.ref, b, a)
      let sent = 0
      for (const { messages, waitMs, fault, isThere } of steps) {
        for (let i = 0; i < messages; i++) {
          remote.tell('note', sent)
          back.tell('note', sent++)
        }
        if (fault !== 'none') network[fault](isThere ? 'a' : 'b', isThere ? 'b' : 'a')
        await world.time.advance(waitMs)
      }
      network.heal()
      await world.time.advance(3_000)
      await world.until('link', () => a.system.peers.length === 1 && b.system.peers.length === 1)
      remote.tell('note', sent)
      back.tell('note', sent)
      await world.time.advance(1_000)
      const isWhole = steps.every(({ fault }) => fault === 'none')
      await world.stop()
      return [noted, atB.noted].every(
        (numbers) =>
          numbers.every((n, i) => i === 0 || n > numbers[i - 1]!) &&
          numbers.at(-1) === sent &&
          (!isWhole || numbers.length === sent + 1),
      )
    }),
    { numRuns: 25, seed: 3 },
  )
  t.pass()
})

/** Eight bytes that stay a number whichever bits change. */
const VALUE = 0.123456789

/** The effects of one corrupted frame. */
interface Corruption {
  /** Received values that were never sent. */
  readonly wrong: readonly unknown[]
  /** Number of closed links, and of nodes that lost their peer. */
  readonly broken: number
  readonly lost: number
  /** An actor failed, or a link of another node ended. */
  readonly spread: boolean
}

let corruptions: Promise<Corruption[]> | null = null

/** Corrupts one frame in each run while b talks to a. The node c must not be affected. */
function corruptEach(): Promise<Corruption[]> {
  corruptions ??= (async () => {
    const outcomes: Corruption[] = []
    for (let n = 1; n <= 16; n++) for (const link of ['a>b', 'b>a']) outcomes.push(await corrupt(link, n))
    return outcomes
  })()
  return corruptions
}

async function corrupt(link: string, frame: number): Promise<Corruption> {
  let countdown = Number.POSITIVE_INFINITY
  const faults = (from: string, to: string, n: number) =>
    `${from}>${to}` === link && --countdown === 0 ? { link, n, fault: 'corrupt' as const } : null
  const { world, network, a, b, remote, noted } = await linked(frame, { faults })
  const c = await world.node('c', { transport: network.transport('c') })
  await world.connect(c, a)
  const bystander = await world.lend(recorder(a).ref, a, c)
  const answers: unknown[] = []
  countdown = frame
  for (let i = 0; i < 15; i++) {
    const asked = remote.ask('echo', VALUE, { timeoutMs: 1_000 })
    answers.push(await world.during(asked).catch((error: unknown) => error))
  }
  const isFine = (await world.during(bystander.ask('echo', 42))) === 42 && eventsOf(c, 'peer-lost').length === 0
  const failed = eventsOf(a, 'actor-failed').length + eventsOf(b, 'actor-failed').length
  const outcome = {
    wrong: [...noted, ...answers].filter((value) => value !== VALUE && !(value instanceof AskError)),
    broken: eventsOf(a, 'link-broken').length + eventsOf(b, 'link-broken').length,
    lost: eventsOf(a, 'peer-lost').length + eventsOf(b, 'peer-lost').length,
    spread: failed > 0 || !isFine,
  }
  await world.stop()
  return outcome
}

slowTest('a corrupted frame ends its link and is reported, and other links stay open', async (t) => {
  const outcomes = await corruptEach()

  t.true(outcomes.filter(({ broken }) => broken > 0).length > 5)
  t.true(outcomes.every(({ broken, lost }) => lost >= broken))
  t.false(outcomes.some(({ spread }) => spread))
})

slowTest('a corrupted frame never arrives as another value', async (t) => {
  const outcomes = await corruptEach()

  t.deepEqual(
    outcomes.flatMap(({ wrong }) => wrong),
    [],
  )
})

/** Two nodes over narrow links. The second one has refs to two stores of the first. */
async function pair() {
  const world = new World()
  const network = narrowNetwork()
  const a = await world.node('a', { transport: network.transport('a') })
  const b = await world.node('b', { transport: network.transport('b') })
  await world.connect(b, a)
  const one = store(a)
  const other = store(a)
  return {
    world,
    network,
    a,
    b,
    one: { ...one, remote: await world.lend(one.ref, a, b) },
    other: { ...other, remote: await world.lend(other.ref, a, b) },
  }
}

slowTest('a message of 16 MiB arrives equal, and later ones to the same actor come behind it (law 1)', async (t) => {
  const { world, one } = await pair()
  const sizes = [1, 128 * 1024, 128 * 1024 + 1, 256 * 1024, MIB, 16 * MIB - 20]
  for (const [i, size] of sizes.entries()) {
    await world.during(one.remote.offer('put', filled(size)))
    one.remote.tell('note', -1 - i)
  }
  await world.until('all of them', () => one.noted.length === 2 * sizes.length)

  t.deepEqual(
    one.noted,
    sizes.flatMap((size, i) => [size, -1 - i]),
  )
  await world.stop()
})

slowTest('messages to other actors and system messages arrive while a message of 16 MiB is being sent', async (t) => {
  const { world, a, b, one, other } = await pair()
  one.remote.tell('put', filled(16 * MIB - 20))
  one.remote.tell('note', 0)
  await world.time.advance(1)
  for (let n = 0; n < 10; n++) {
    other.remote.tell('note', n)
    await world.time.advance(2)
  }
  t.is(await world.during(other.remote.ask('note', 10), 20), 11)
  t.deepEqual(other.noted, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  const { ref: late } = store(b)
  b.system.register(Store, late)
  t.is((await world.during(a.system.find(Store), 20)).id, late.id)

  t.deepEqual(one.noted, [])
  await world.until('the large one', () => one.noted.length === 2)
  t.deepEqual(one.noted, [16 * MIB - 20, 0])
  await world.stop()
})

test('two large messages to two actors are sent in turns, so the smaller one arrives first', async (t) => {
  const { world, one, other } = await pair()
  one.remote.tell('put', filled(8 * MIB))
  other.remote.tell('put', filled(MIB))
  await world.until('the smaller one', () => other.noted.length === 1)

  t.deepEqual(one.noted, [])
  await world.until('the other', () => one.noted.length === 1)
  await world.stop()
})

slowTest('ten large messages and ten large answers arrive equal when sent at once', async (t) => {
  const { world, one, other } = await pair()
  const sizes = Array.from({ length: 10 }, (_, i) => MIB / 2 - i)
  const answers = world.during(Promise.all(sizes.map((size) => other.remote.ask('get', size))))
  for (const size of sizes) one.remote.tell('put', filled(size))

  t.deepEqual(
    (await answers).map((bytes) => [bytes.length, bytes[0], bytes.at(-1)]),
    sizes.map((size) => [size, size % 251, size % 251]),
  )
  await world.until('all of them', () => one.noted.length === 10)
  t.deepEqual(one.noted, sizes)
  await world.stop()
})

test('a lost link rejects a large ask as unknown, makes a large tell a dead letter, and keeps waiting messages', async (t) => {
  const { world, network, b, one, other } = await pair()
  const asked = t.throwsAsync(world.during(one.remote.ask('put', filled(4 * MIB))), { instanceOf: AskError })
  other.remote.tell('put', filled(4 * MIB))
  other.remote.tell('note', 7)
  await world.time.advance(20)
  network.reset('a', 'b')

  t.like(await asked, { outcome: 'unknown', reason: 'link-lost' })
  await world.until('what waits', () => other.noted.length === 1, 2_000)
  t.deepEqual(other.noted, [7])
  t.deepEqual(
    eventsOf(b, 'dead-letter').map(({ reason, message }) => [reason, message]),
    [['link-lost', 'put']],
  )
  t.is(await world.during(one.remote.ask('put', filled(MIB))), 1)
  await world.stop()
})

test('a notice comes behind a large message that the ended actor has sent (law 10)', async (t) => {
  const { world, a, b } = await pair()
  const Heir = protocol<{ take: (bytes: Uint8Array) => void; gone: (notice: { reason: string }) => void }>('heir')
  const heard: unknown[] = []
  const Giver = protocol<{ give: (to: Ref<{ take: (bytes: Uint8Array) => void }>) => void }>('giver')
  const giver = a.system.spawn(
    actor(Giver, (context) => ({
      give: (to) => {
        to.tell('take', filled(4 * MIB))
        context.stop()
      },
    })),
  )
  const remote = await world.lend(giver, a, b)
  const heir = b.system.spawn(
    actor(Heir, (context) => {
      context.watch(remote, 'gone')
      return { take: (bytes) => void heard.push(bytes.length), gone: ({ reason }) => void heard.push(reason) }
    }),
  )
  remote.tell('give', heir)
  await world.until('the end', () => heard.length === 2)

  t.deepEqual(heard, [4 * MIB, 'stopped'])
  await world.stop()
})

test('a peer that sends pieces out of order or incompletely loses its link, with the reason', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const raw = await world.raw('raw')
  const piece = (offset: number) => [Kind.chunk, 0, MIB, offset, new Uint8Array(1_000)]

  const wrong = await raw.join(a.system.address, { uid: 'wrong', address: '' })
  wrong.batch(piece(0), piece(2_000))
  await world.time.advance(5)
  t.regex(wrong.ended?.reason ?? '', /a chunk at/)
  t.regex(eventsOf(a, 'link-broken')[0]!.message, /a chunk at offset 2000 instead of 1000/)

  const slow = await raw.join(a.system.address, { uid: 'slow', address: '' })
  slow.batch(piece(0))
  for (let ms = 0; ms < 31_000; ms += 500) {
    if (slow.ended === null) slow.batch([Kind.pong])
    await world.time.advance(500)
  }
  t.truthy(slow.ended)
  t.regex(eventsOf(a, 'peer-lost').find(({ peer }) => peer.uid === 'slow')!.why, /received no data for 30000 ms/)
  t.is(b.system.peers.length, 1)
  await world.stop()
})

const A = 'memory://a'
const B = 'memory://b'
/** Maximum of messages that wait for one peer. */
const ROOM = 4_096

interface Sink {
  put: (bytes: Uint8Array) => void
}
const Sink = protocol<Sink>('sink')

slowTest('10,000 offered messages arrive in order over a slow link, and none is a dead letter', async (t) => {
  const world = new World(1, memoryNetwork({ highWaterBytes: 4_096 }))
  const [a, b] = await world.pair()
  const { ref, noted } = recorder(a)
  const remote = await world.lend(ref, a, b)

  // One after the other, and then more at once than there is room for.
  for (let n = 0; n < 2_000; n++) await world.during(remote.offer('note', n))
  const offers = Array.from({ length: 8_000 }, (_, i) => remote.offer('note', 2_000 + i))
  await world.during(Promise.all(offers))
  await world.until('all of them', () => noted.length === 10_000)

  t.true(noted.every((number, i) => number === i))
  t.is(eventsOf(b, 'dead-letter').length, 0)
  await world.stop()
})

test('offers without a link wait for room behind 4,096 messages, and a later tell follows them', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const { ref, noted } = recorder(a)
  const remote = await world.lend(ref, a, b)
  world.network.cut(A, B)
  await world.time.advance(5)
  for (let n = 0; n < ROOM; n++) await remote.offer('note', n)
  const settled: number[] = []
  for (let n = ROOM; n < ROOM + 3; n++) void remote.offer('note', n).then(() => settled.push(n))
  await world.time.settle()
  t.deepEqual(settled, [])
  t.true(remote.tell('note', ROOM + 3))

  world.network.restore(A, B)
  await world.until('all of them', () => noted.length === ROOM + 4, 2_000)

  t.deepEqual(settled, [ROOM, ROOM + 1, ROOM + 2])
  t.true(noted.every((number, i) => number === i))
  t.deepEqual(eventsOf(b, 'dead-letter'), [])
  await world.stop()
})

test('a small tell does not overtake a large offer that waits', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const sizes: number[] = []
  const store = a.system.spawn(actor(Sink, () => ({ put: (bytes) => void sizes.push(bytes.length) })))
  const remote = await world.lend(store, a, b)
  world.network.cut(A, B)
  await world.time.advance(5)
  for (let i = 0; i < 7; i++) remote.tell('put', new Uint8Array(MIB))
  const large = remote.offer('put', new Uint8Array(2 * MIB))
  remote.tell('put', new Uint8Array(1))
  const small = remote.offer('put', new Uint8Array(2))

  world.network.restore(A, B)
  await world.during(Promise.all([large, small]))
  await world.until('all of them', () => sizes.length === 10, 2_000)

  t.deepEqual(sizes.slice(7), [2 * MIB, 1, 2])
  t.deepEqual(eventsOf(b, 'dead-letter'), [])
  await world.stop()
})

test('a waiting offer is rejected when a dial to its node fails, and when that is down', async (t) => {
  const world = new World()
  const [a, b] = await world.pair({ disconnectGraceMs: 500 })
  const { ref, noted } = recorder(a)
  const remote = await world.lend(ref, a, b)
  const watching = watcher(b, remote)
  await world.time.advance(5)
  world.network.cut(A, B)
  await world.time.advance(5)
  for (let n = 0; n < ROOM; n++) remote.tell('note', n)

  const patient = { timeoutMs: 60_000 }
  t.like(await world.during(refusal(t, remote.offer('note', -1, patient)), 499), {
    reason: 'unreachable',
    retryable: true,
    messageName: 'note',
  })
  await world.until('end of the grace', () => watching.reasons.length === 1, 1_000)
  t.like(await world.during(refusal(t, remote.offer('note', -1, patient)), 0), {
    reason: 'node-down',
    retryable: false,
  })
  t.deepEqual(noted, [])
  await world.stop()
})

test('an offer to another node rejects with timeout or aborted, and never arrives later', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const { ref, noted } = recorder(a)
  const remote = await world.lend(ref, a, b)
  world.network.cut(A, B)
  await world.time.advance(5)
  for (let n = 0; n < ROOM; n++) remote.tell('note', n)
  const abort = new AbortController()
  const aborted = refusal(t, remote.offer('note', -1, { signal: abort.signal }))
  const late = refusal(t, remote.offer('note', -2, { timeoutMs: 1 }))
  const behind = remote.offer('note', ROOM)

  abort.abort()
  t.is((await world.during(aborted, 0)).reason, 'aborted')
  t.is((await world.during(late, 2)).reason, 'timeout')
  world.network.restore(A, B)
  await world.during(behind)
  await world.until('all of them', () => noted.length === ROOM + 1, 2_000)

  t.true(noted.every((number, i) => number === i))
  await world.stop()
})

test('an offer that cannot be encoded rejects with the reason as cause', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const remote = await world.lend(recorder(a).ref, a, b)

  const error = await world.during(refusal(t, remote.offer('note', (() => 1) as never)))

  t.like(error, { code: 'OFFER_NOT_QUEUED', reason: 'not-serializable', retryable: false })
  t.true(error.cause instanceof NotSerializableError)
  await world.stop()
})

function refusal(t: ExecutionContext, offer: Promise<void>): Promise<OfferError> {
  return t.throwsAsync(offer, { instanceOf: OfferError })
}
