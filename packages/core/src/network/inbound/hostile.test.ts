import {
  type Actor,
  actor,
  bounded,
  type CreateSystemOptions,
  oneForOne,
  protocol,
  type Ref,
  type SystemEvent,
  tellAll,
} from '@troupe/core'
import { type Consumer, consumer, producer } from '@troupe/core/cluster'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { cbor, clientOf, Kind, type RawLink, type RawPeer, sealed, Tagged } from '../../testing/network/raw-peer.ts'
import { eventsOf, type Node, Recorder, recorder, World } from '../../testing/network/world.ts'

/** A node, an honest peer that uses it, and a malicious one. */
async function attackedNode(): Promise<{
  world: World
  a: Node
  raw: RawPeer
  stillWorks: (t: ExecutionContext) => Promise<void>
}> {
  const world = new World()
  const [a, honest] = await world.pair({ disconnectGraceMs: 100 })
  const { ref } = recorder(a)
  const lent = await world.lend(ref, a, honest)
  const raw = await world.raw('raw')
  return {
    world,
    a,
    raw,
    async stillWorks(t) {
      t.is(await world.during(lent.ask('echo', 42)), 42)
      t.is(eventsOf(honest, 'peer-lost').length, 0)
      t.is(eventsOf(a, 'actor-failed').length, 0)
      await world.stop()
    },
  }
}

const nested = (depth: number): Uint8Array => Uint8Array.from([...new Array<number>(depth).fill(0x81), 0])
const hello = { troupe: 'hello', min: 1, max: 1, cluster: 'default', name: 'x', uid: 'x', address: '', epoch: 0 }

const badGreetings: readonly (readonly [what: string, frame: Uint8Array])[] = [
  ['an empty frame', new Uint8Array(0)],
  ['text', new TextEncoder().encode('GET / HTTP/1.1')],
  ['a cut hello', cbor(hello).subarray(0, 30)],
  ['a hello with bytes after it', Uint8Array.from([...cbor(hello), 0])],
  ['a hello without a uid', cbor({ ...hello, uid: undefined })],
  ['a hello with an empty uid', cbor({ ...hello, uid: '' })],
  ['a hello with a name of 1,025 characters', cbor({ ...hello, name: 'x'.repeat(1_025) })],
  ['a hello of epoch NaN', cbor({ ...hello, epoch: Number.NaN })],
  ['a hello of epoch -1', cbor({ ...hello, epoch: -1 })],
  ['a hello of epoch Infinity', cbor({ ...hello, epoch: Number.POSITIVE_INFINITY })],
  ['a hello of 1 MiB', cbor({ ...hello, name: 'x'.repeat(2 ** 20) })],
  ['a greeting called constructor', cbor({ ...hello, troupe: 'constructor' })],
  ['a greeting called __proto__', cbor({ ...hello, troupe: '__proto__' })],
  ['a greeting whose kind is an object', cbor({ ...hello, troupe: { toString: 1 } })],
  ['an unexpected welcome', cbor({ troupe: 'welcome', version: 1, name: 'x', uid: 'x', address: '', epoch: 1 })],
  ['a ref in place of a name', cbor({ ...hello, name: new Tagged(0x5470, ['', 'x', '/user/x', 1]) })],
  ['a batch before any hello', cbor([0, [[Kind.ping]]])],
  ['100 nested arrays', nested(100)],
  ['a class by its name (tag 27)', cbor(new Tagged(27, ['RegExp', 'x', 'g']))],
]
for (const [what, frame] of badGreetings) {
  test(`${what} instead of a hello closes only that link, and is reported`, async (t) => {
    const { world, a, raw, stillWorks } = await attackedNode()
    const link = await raw.dial(a.system.address)
    link.content(frame)
    await world.time.settle()

    t.is(link.ended?.code, 'protocol')
    t.like(eventsOf(a, 'link-broken'), [{ peer: 'memory://raw' }])
    t.is(a.system.peers.length, 1)
    await stillWorks(t)
  })
}

const sealedHello = sealed(hello)
const badFrames: readonly (readonly [what: string, frame: Uint8Array])[] = [
  ['nothing at all', new Uint8Array(0)],
  ['a request of HTTP', new TextEncoder().encode('GET / HTTP/1.1')],
  ['a hello without a checksum', cbor(hello)],
  ['half a checksum', sealedHello.subarray(0, 4)],
  ['a checksum and nothing else', sealedHello.subarray(0, 6)],
  ['a hello with a bit turned', damaged(sealedHello, 20)],
  ['a hello with a bit of its checksum turned', damaged(sealedHello, 5)],
  ['a hello whose checksum is no number of 32 bits', damaged(sealedHello, 1)],
]
for (const [what, frame] of badFrames) {
  test(`${what} closes only that link, and is reported`, async (t) => {
    const { world, a, raw, stillWorks } = await attackedNode()
    const link = await raw.dial(a.system.address)
    link.bytes(frame)
    await world.time.settle()

    t.is(link.ended?.code, 'protocol')
    t.like(eventsOf(a, 'link-broken'), [{ peer: 'memory://raw' }])
    await stillWorks(t)
  })
}

slowTest('a frame with one changed bit closes its link, and nothing of it is delivered', async (t) => {
  const { world, a, raw, stillWorks } = await attackedNode()
  const { ref, noted } = recorder(a)
  const uid = Number(ref.id.split('/')[1])
  const frame = sealed([0, [[Kind.tell, uid, 'note', cbor(123_456)]]])
  for (let bit = 0; bit < 8 * frame.length; bit++) {
    const link = await raw.join(a.system.address, { uid: `raw-${bit}` })
    link.bytes(damaged(frame, bit >> 3, bit & 7))
    await world.time.settle()
    t.is(link.ended?.code, 'protocol', `bit ${bit}`)
  }

  t.deepEqual(noted, [])
  await stillWorks(t)
})

const badBatches: readonly (readonly [what: string, frame: Uint8Array])[] = [
  ['an empty frame', new Uint8Array(0)],
  ['random bytes', Uint8Array.of(0x9c, 0x01, 0xfe, 0x33, 0x80)],
  ['a second hello', cbor(hello)],
  ['a number', cbor(7)],
  ['a batch without its list', cbor([0])],
  ['a list of numbers', cbor([0, [1, 2]])],
  ['an unknown kind', cbor([0, [[99]]])],
  ['a kind called map', cbor([0, [['map', 1, 2, 3]]])],
  ['a kind called __proto__', cbor([0, [['__proto__', 1, 2, 3]]])],
  ['a kind in a list', cbor([0, [[[0], 1, 'note', cbor(1)]]])],
  ['a tell without payload', cbor([0, [[Kind.tell, 1, 'note']]])],
  ['a tell to nobody', cbor([0, [[Kind.tell, null, 'note', cbor(1)]]])],
  ['a tell whose payload is not CBOR', cbor([0, [[Kind.tell, 1, 'note', Uint8Array.of(0xff)]]])],
  ['a tell whose payload is cut', cbor([0, [[Kind.tell, 1, 'note', cbor('hello').subarray(0, 3)]]])],
  ['an ask of NaN ms', cbor([0, [[Kind.ask, 1, 'echo', cbor(1), 1, Number.NaN]]])],
  ['a ref outside a payload', cbor([0, [[Kind.tell, new Tagged(0x5470, ['', 'x', '/user/x', 1]), 'a', cbor(1)]]])],
  ['a payload 100 deep', cbor([0, [[Kind.tell, 1, 'note', nested(100)]]])],
  ['a batch 100 deep', nested(100)],
  ['a batch with a forbidden tag', cbor([0, [new Tagged(27, ['Function', 'return process'])]])],
  ['a payload with a forbidden tag', cbor([0, [[Kind.tell, 1, 'note', cbor(new Tagged(6, 0))]]])],
  ['a length of 4 billion', Uint8Array.of(0x82, 0, 0x9a, 0xff, 0xff, 0xff, 0xff)],
]
for (const [what, frame] of badBatches) {
  test(`${what} after a welcome closes only that link, and is reported with the peer's name (law 17)`, async (t) => {
    const { world, a, raw, stillWorks } = await attackedNode()
    const link = await raw.join(a.system.address)
    t.is(a.system.peers.length, 2)
    link.content(frame)
    await world.time.settle()

    t.is(link.ended?.code, 'protocol')
    t.like(eventsOf(a, 'link-broken'), [{ peer: 'memory://raw' }])
    t.is(eventsOf(a, 'peer-lost')[0]?.peer.name, 'raw')
    await stillWorks(t)
  })
}

test('messages before a malformed one in a frame are delivered, and later ones are not', async (t) => {
  const { world, a, raw, stillWorks } = await attackedNode()
  const { ref, noted } = recorder(a)
  const uid = Number(ref.id.split('/')[1])
  const honest = await world.node('c')
  await world.connect(honest, a)
  await world.lend(ref, a, honest)
  const link = await raw.join(a.system.address)
  const note = (number: number): unknown[] => [Kind.tell, uid, 'note', cbor(number)]
  link.batch(note(1), note(2), [Kind.tell, uid, 'note', Uint8Array.of(0xff)], note(3))
  await world.time.settle()

  t.deepEqual(noted, [1, 2])
  await stillWorks(t)
})

test('repeated hellos with one uid make one peer, and frames of the earlier links are ignored', async (t) => {
  const { world, a, raw, stillWorks } = await attackedNode()
  const first = await raw.join(a.system.address)
  const second = await raw.join(a.system.address, { epoch: 1 })
  first.bytes(Uint8Array.of(0xff))
  await world.time.settle()

  t.truthy(first.ended)
  t.is(second.ended, null)
  t.is(a.system.peers.length, 2)
  t.is(eventsOf(a, 'link-broken').length, 0)
  await stillWorks(t)
})

for (const name of ['constructor', '__proto__', 'toString', 'hasOwnProperty', 'valueOf', 'unhandled']) {
  test(`a message named ${name} is a dead letter (law 17)`, async (t) => {
    const { world, a, raw, stillWorks } = await attackedNode()
    const seen: unknown[] = []
    const greedy = actor(protocol<{ hear: () => void }>('greedy'), () => ({
      hear: () => {},
      unhandled: (message: string, payload: unknown) => void seen.push(message, payload),
    }))
    const ref = a.system.spawn(greedy)
    const uid = Number(ref.id.split('/')[1])
    const c = await world.node('c')
    await world.connect(c, a)
    await world.lend(ref, a, c)
    const link = await raw.join(a.system.address)
    link.batch([Kind.tell, uid, name, cbor({ polluted: 1 })], [Kind.ask, uid, name, cbor(1), 5, 1000])
    await world.time.advance(5)

    t.deepEqual(seen, [])
    t.like(
      eventsOf(a, 'dead-letter').filter(({ message }) => message === name),
      [{ reason: 'unhandled', message: name }],
    )
    t.like(link.envelopes.find(([kind]) => kind === Kind.failure) as object, { 1: 5, 2: 'undelivered:unhandled' })
    t.is(({} as { polluted?: number }).polluted, undefined)
    t.is(link.ended, null)
    await stillWorks(t)
  })
}

test('an actor whose ref was never sent cannot be reached by uid, by path or by an invented ref (law 18)', async (t) => {
  const { world, a, raw, stillWorks } = await attackedNode()
  const { ref, noted } = recorder(a, 'secret')
  const echoed = recorder(a)
  const c = await world.node('c')
  await world.connect(c, a)
  await world.lend(echoed.ref, a, c)
  const uid = (id: string): number => Number(id.split('/')[1])
  const link = await raw.join(a.system.address)
  const forged = (number: number): Tagged => new Tagged(0x5470, ['memory://a', a.system.uid, '/user/secret', number])
  link.batch(
    [Kind.tell, uid(ref.id), 'note', cbor(1)],
    [Kind.tell, '/user/secret', 'note', cbor(1)],
    [Kind.watch, '/user/secret', 1, 0],
    [Kind.watch, '', 2, 0],
    [Kind.tell, uid(echoed.ref.id), 'tellTo', cbor({ to: forged(0), number: 1 })],
    [Kind.tell, uid(echoed.ref.id), 'tellTo', cbor({ to: forged(uid(ref.id)), number: 1 })],
  )
  await world.time.advance(5)

  t.deepEqual(noted, [])
  t.is(eventsOf(a, 'dead-letter').filter(({ message }) => message === 'note').length, 4)
  t.deepEqual(
    link.envelopes.filter(([kind]) => kind === Kind.terminated),
    [
      [Kind.terminated, 1, 'not-found', 1],
      [Kind.terminated, 2, 'not-found', 2],
    ],
  )
  await world.lend(ref, a, c)
  t.is(eventsOf(a, 'actor-failed').length, 0)
  await stillWorks(t)
})

test('an invented ref does not replace the real one that is sent later', async (t) => {
  const { world, a, raw, stillWorks } = await attackedNode()
  const { ref } = recorder(a)
  const relay = recorder(a)
  const c = await world.node('c')
  await world.connect(c, a)
  const atC = recorder(c)
  const keep = actor(protocol<{ keep: (ref: unknown) => unknown }>('keeper'), () => ({ keep: (kept: unknown) => kept }))
  const keeper = a.system.spawn(keep)
  const keeperAtC = await world.lend(keeper, a, c)
  await world.lend(relay.ref, a, c)
  const uid = Number(ref.id.split('/')[1])
  const link = await raw.join(a.system.address)
  const forged = new Tagged(0x5470, ['memory://a', a.system.uid, '/user/x', uid])
  const keeperUid = Number(keeper.id.split('/')[1])
  link.batch([Kind.ask, keeperUid, 'keep', cbor(forged), 1, 1000])
  await world.time.advance(5)
  const real = await world.lend(ref, a, c)
  link.batch([Kind.ask, keeperUid, 'keep', cbor(forged), 2, 1000])
  await world.time.advance(5)

  t.is(await world.during(real.ask('echo', 9)), 9)
  t.truthy(atC.ref)
  t.truthy(keeperAtC)
  await stillWorks(t)
})

test('invalid messages to the receptionist change no registrations', async (t) => {
  const { world, a, raw, stillWorks } = await attackedNode()
  const { ref } = recorder(a)
  a.system.register(Recorder, ref)
  const link = await raw.join(a.system.address)
  const peer = a.system.peers[0]!.uid
  const self = new Tagged(0x5470, ['memory://raw', 'raw-uid', '/system/receptionist', 0])
  const payloads = [
    null,
    7,
    'peer',
    peer,
    { node: peer, sync: null, down: true },
    { node: { toString: 1 }, listings: [] },
    self,
    {},
    { node: 1, listings: [] },
    { node: peer, listings: 'x' },
    { node: peer, listings: [null, 3, {}] },
    { node: peer, listings: [{ protocol: 'x', refs: 1 }] },
    { node: peer, listings: [{ protocol: 'x', refs: [1, null, {}] }] },
    { node: peer, listing: { protocol: '__proto__', refs: [self] } },
  ]
  for (const name of ['replace', 'update', 'peerChanged', 'nonsense']) {
    for (const payload of payloads) link.batch([Kind.tell, '/system/receptionist', name, cbor(payload)])
  }
  await world.time.advance(10)
  const late = await world.node('late')
  await world.connect(late, a)
  const { ref: second } = recorder(late)
  late.system.register(Recorder, second)

  t.is((await world.during(late.system.find(Recorder))).id, second.id)
  await world.until('listings', () => a.system.findAll(Recorder).length >= 2, 100)
  t.true(late.system.findAll(Recorder).some(({ id }) => id === ref.id))
  t.is(eventsOf(a, 'actor-failed').length, 0)
  await stillWorks(t)
})

slowTest('thousands of random and mutated frames only close links (law 18)', async (t) => {
  const { world, a, raw, stillWorks } = await attackedNode()
  const { ref } = recorder(a)
  const c = await world.node('c')
  await world.connect(c, a)
  await world.lend(ref, a, c)
  const uid = Number(ref.id.split('/')[1])
  const seed = cbor([
    0,
    [
      [Kind.tell, uid, 'note', cbor(1)],
      [Kind.ask, uid, 'echo', cbor({ a: [1, 'two', null] }), 1, 100],
      [Kind.reply, 1, cbor('x')],
      [Kind.failure, 1, 'handler', 'm', 'n', null],
      [Kind.watch, uid, 1, 0],
      [Kind.unwatch, 1],
      [Kind.terminated, 1, 'stopped'],
      [Kind.ping],
    ],
  ])
  const prototypes = JSON.stringify(prototypeKeys())
  const random = world.time.random.stream('fuzz')
  const unhandled: unknown[] = []
  const note = (error: unknown): void => void unhandled.push(error)
  process.on('unhandledRejection', note)
  const frames = times(3_000, 20_000)
  let link: RawLink | null = null
  let joined = 0
  for (let i = 0; i < frames; i++) {
    if (link === null || link.ended !== null) link = await raw.join(a.system.address, { uid: `fuzz-${joined++}` })
    // Many frames on each visit: most of them end the link, and the others meet a closed one.
    const content = i % 2 === 0 ? mutated(seed, random) : randomBytes(random)
    if (i % 4 < 3) link.content(content)
    else link.bytes(content)
    if (i % 8 === 7) await world.time.settle()
  }
  await world.time.advance(10)
  process.off('unhandledRejection', note)

  t.true(joined > frames / 20)
  t.deepEqual(unhandled, [])
  t.is(JSON.stringify(prototypeKeys()), prototypes)
  t.deepEqual(
    a.events.filter(({ type }) => type === 'actor-failed' || type === 'actor-killed'),
    [] as SystemEvent[],
  )
  await stillWorks(t)
})

interface Source {
  below(bound: number): number
}

function damaged(frame: Uint8Array, at: number, bit = 0): Uint8Array {
  return frame.map((byte, i) => (i === at ? byte ^ (1 << bit) : byte))
}

function randomBytes(random: Source): Uint8Array {
  return Uint8Array.from({ length: random.below(40) }, () => random.below(256))
}

function mutated(frame: Uint8Array, random: Source): Uint8Array {
  const copy = frame.slice(0, random.below(4) === 0 ? random.below(frame.length) : frame.length)
  for (let n = random.below(4); n >= 0 && copy.length > 0; n--) copy[random.below(copy.length)] = random.below(256)
  return copy
}

function prototypeKeys(): string[][] {
  return [Object, Array, Map, Set, Function, String, Number].map(({ prototype }) =>
    Object.getOwnPropertyNames(prototype),
  )
}

const WINDOW = 4_096

interface Stuck {
  take: (payload: unknown) => Promise<void>
}
const Stuck = protocol<Stuck>('stuck')

/** A node with actors that never finish their first message, and a peer made by hand. */
async function nodeWithStuckActors(actors: number, options: Partial<CreateSystemOptions> = {}) {
  const world = new World()
  const [a, honest] = await world.pair(options)
  const uids: number[] = []
  for (let i = 0; i < actors; i++) {
    const ref = a.system.spawn(actor(Stuck, () => ({ take: () => new Promise<void>(() => {}) })))
    a.system.register(Stuck, ref)
    uids.push(Number(ref.id.split('/')[1]))
  }
  await world.until('listing', () => honest.system.findAll(Stuck).length === actors)
  const raw = await world.raw('raw')
  const link = await raw.join(a.system.address, { uid: 'greedy', address: '' })
  return { world, a, uids, link }
}

function queued({ system }: Node): number {
  return system.inspect({ below: '/user', limit: 1_000 }).actors.reduce((sum, actor) => sum + actor.queued, 0)
}

async function flood(world: World, link: RawLink, count: number, envelope: (n: number) => readonly unknown[]) {
  for (let n = 0; n < count; n += 256) {
    link.batch(...Array.from({ length: Math.min(256, count - n) }, (_, i) => envelope(n + i)))
    if (n % 2_048 === 0) await world.time.advance(1)
  }
  await world.time.advance(1_100)
}

slowTest('messages without a receiver give no credit for waiting ones', async (t) => {
  const { world, a, uids, link } = await nodeWithStuckActors(1)
  await flood(world, link, 3 * WINDOW, (n) => [
    Kind.tell,
    uids[0],
    n % 1_024 === 1_023 ? 'constructor' : 'take',
    cbor(1),
  ])

  t.regex(eventsOf(a, 'link-broken')[0]?.message ?? '', /without flow-control credit/)
  t.true(queued(a) <= WINDOW + 16, `${queued(a)} wait`)
  await world.stop()
})

test('a client with more watches than clientMemoryBytes allows is down, and others are not', async (t) => {
  const { world, a, uids } = await nodeWithStuckActors(1, { expose: [Stuck], clientMemoryBytes: 100_000 })
  const raw = await world.raw('client')
  const links: RawLink[] = []
  for (const [i, watches] of [100, 450].entries()) {
    const link = await raw.join(a.system.address, { ...clientOf(`client ${i}`) })
    links.push(link)
    await world.time.advance(1)
    link.batch(...Array.from({ length: watches }, (_, id) => [Kind.watch, uids[0], id, 0]))
    await world.time.advance(1)
  }

  t.deepEqual(
    links.map(({ ended }) => ended !== null),
    [false, true],
  )
  t.like(eventsOf(a, 'peer-lost'), [
    { why: 'the memory limit for clients was exceeded, and this client uses the most memory' },
  ])
  t.is(eventsOf(a, 'peer-down').length, 1)
  await world.stop()
})

slowTest('the number of lost clients that a server waits for is limited', async (t) => {
  const { world, a } = await nodeWithStuckActors(0, { clientMemoryBytes: 200_000 })
  const raw = await world.raw('client')
  for (let i = 0; i < 100; i++) {
    const link = await raw.join(a.system.address, clientOf(`client ${i}`))
    link.close()
    await world.time.advance(1)
  }

  t.is(eventsOf(a, 'peer-down').length, 100 - Math.floor(200_000 / 10_240))
  await world.stop()
})

slowTest(
  '288 MiB of one peer wait for slow actors, further messages are dead letters, and the link stays open [release]',
  async (t) => {
    const { world, a, uids, link } = await nodeWithStuckActors(80)
    const large = cbor(new Uint8Array(128 * 1024))
    // Each stays within its window of 32 times 128 KiB, and all together send 300 MiB.
    const sent = 80 * 30
    await flood(world, link, sent, (n) => [Kind.tell, uids[n % 80], 'take', large])

    t.is(link.ended, null)
    const dead = eventsOf(a, 'dead-letter').filter(({ reason }) => reason === 'mailbox-full').length
    const waiting = (sent - dead) * large.length
    t.true(waiting <= 288 * 1024 * 1024 && waiting > 288 * 1024 * 1024 - large.length, `${waiting} bytes wait`)
    await world.stop()
  },
)

slowTest(
  'incomplete messages of all clients take at most 256 MiB; then the client with most of them is down [release]',
  async (t) => {
    const world = new World()
    const a = await world.node('a', { clientMessageBytes: 16 * 1024 * 1024 })
    const raw = await world.raw('raw')
    const piece = new Uint8Array(1024 * 1024 - 1)
    const links: RawLink[] = []
    for (let i = 0; i < 17; i++) {
      const link = await raw.join(a.system.address, { ...clientOf(`client ${i}`) })
      links.push(link)
      for (let n = 0; n < 16; n++) link.batch([Kind.chunk, 0, 16 * 1024 * 1024, n * piece.length, piece])
      await world.time.advance(1)
    }

    t.is(links.filter(({ ended }) => ended !== null).length, 1)
    t.like(eventsOf(a, 'peer-lost'), [
      { why: 'the memory limit for clients was exceeded, and this client uses the most memory' },
    ])
    t.is(eventsOf(a, 'peer-down').length, 1)
    await world.stop()
  },
)

slowTest('64 MiB of all clients wait for one actor, also if each client reconnects as another one', async (t) => {
  const { world, a, uids } = await nodeWithStuckActors(2, { expose: [Stuck] })
  const raw = await world.raw('client')
  const large = cbor(new Uint8Array(1024 * 1024 - 100))
  for (let i = 0; i < 20; i++) {
    const link = await raw.join(a.system.address, { ...clientOf(`client ${i}`) })
    await world.time.advance(1)
    for (let n = 0; n < 4; n++) link.batch([i % 2 === 0 ? Kind.tell : Kind.offer, uids[0], 'take', large])
    link.batch([Kind.bye])
    await world.time.advance(1)
  }
  const dead = (): number => eventsOf(a, 'dead-letter').filter(({ reason }) => reason === 'mailbox-full').length
  const waiting = (80 - dead()) * large.length
  t.true(waiting <= 65 * 1024 * 1024 && waiting > 62 * 1024 * 1024, `${waiting} bytes wait`)

  const other = await raw.join(a.system.address, { ...clientOf('another one') })
  await world.time.advance(1)
  const before = dead()
  for (const uid of [uids[1], uids[1], uids[0]]) other.batch([Kind.tell, uid, 'take', large])
  await world.time.advance(1)
  t.is(dead(), before + 1)
  await world.stop()
})

slowTest('messages that are small on the wire and large in memory count by their size in memory', async (t) => {
  const { world, a, uids, link } = await nodeWithStuckActors(40)
  const dense = Uint8Array.from([0x9a, 0, 0, 0x40, 0, ...new Array<number>(0x4000).fill(0x80)])
  const sent = 320
  await flood(world, link, sent, (n) => [Kind.tell, uids[n % 40], 'take', dense])

  t.is(link.ended, null)
  const dead = eventsOf(a, 'dead-letter').filter(({ reason }) => reason === 'mailbox-full').length
  // Each has 16,384 empty arrays, which count as a megabyte.
  t.true(sent - dead <= 288, `${sent - dead} wait`)
  await world.stop()
})

test('an offered message of a client counts until it is handled, also if the client has left before there was room', async (t) => {
  const world = new World()
  const server = await world.node('server', { expose: [Stuck], clientMemoryBytes: 150_000 })
  const releases: (() => void)[] = []
  const slow = actor(Stuck, () => ({
    take: () => new Promise((resolve) => void releases.push(() => resolve(undefined))),
  }))
  const ref = server.system.spawn(slow, { mailbox: bounded({ capacity: 1 }) })
  server.system.register(Stuck, ref)
  const raw = await world.raw('client')
  const offers = [1, 2, 3, 4].map(() => [
    Kind.offer,
    Number(ref.id.split('/')[1]),
    'take',
    cbor(new Uint8Array(40_000)),
  ])
  const dead = () => eventsOf(server, 'dead-letter').length
  for (const name of ['one', 'another']) {
    const link = await raw.join(server.system.address, { ...clientOf(name) })
    await world.time.advance(1)
    link.batch(...offers)
    await world.time.advance(1)
    link.batch([Kind.bye])
    for (let handled = 0; handled < 4; handled++) {
      await world.time.advance(1)
      releases.pop()?.()
    }
    await world.time.advance(2_000)
    t.is(dead(), 0, name)
  }
  await world.stop()
})

interface Feed {
  subscribe: (subscriber: Ref<Stuck>) => void
  read: () => Uint8Array
}
const Feed = protocol<Feed>('feed')
const page = new Uint8Array(100_000)

/** A server with 1 MB for its clients, and a function that sends to each of them. */
async function feedServer(count: number) {
  const world = new World()
  const server = await world.node('server', { expose: [Feed], clientMemoryBytes: 1_000_000 })
  const subscribers: Ref<Stuck>[] = []
  const feed = actor(Feed, () => ({ subscribe: (subscriber) => void subscribers.push(subscriber), read: () => page }))
  server.system.register(Feed, server.system.spawn(feed))
  for (let i = 0; i < count; i++) {
    const client = await world.node(`client ${i}`, { role: 'client', seeds: [server.system.address] })
    const own = client.system.spawn(actor(Stuck, () => ({ take: () => Promise.resolve() })))
    const found = await world.during(client.system.find(Feed))
    await world.during(found.ask('subscribe', own))
  }
  return { world, server, subscribers }
}

test('messages to lost clients are kept, shared payloads once; above the limit some clients are down', async (t) => {
  const { world, server, subscribers } = await feedServer(10)
  for (let i = 0; i < 10; i++) world.network.cut('memory://server', `memory://client ${i}`)
  await world.until('loss of all', () => eventsOf(server, 'peer-lost').length === 10)

  for (let n = 0; n < 3; n++) tellAll(subscribers, 'take', page)
  t.is(eventsOf(server, 'peer-down').length, 0)
  for (const subscriber of subscribers) for (let n = 0; n < 3; n++) subscriber.tell('take', page)

  t.is(eventsOf(server, 'peer-down').length, 8)
  await world.stop()
})

test('a shared payload counts until the last client has received it, and the clients that wait longest are down', async (t) => {
  const { world, server, subscribers } = await feedServer(10)
  for (let i = 0; i < 10; i++) {
    world.network.cut('memory://server', `memory://client ${i}`)
    await world.until('loss', () => eventsOf(server, 'peer-lost').length === i + 1)
    // The first client waits for all twenty pages, the last one for two.
    for (let n = 0; n < 2; n++) tellAll(subscribers, 'take', page)
  }

  const downs = eventsOf(server, 'peer-down').map(({ peer }) => peer.name)
  t.deepEqual(
    downs,
    [0, 1, 2, 3, 4, 5].map((i) => `client ${i}`),
  )
  await world.stop()
})

/** Clients that dial a feed, ask it `asks` times, and read nothing. */
async function clientsThatNeverRead(count: number, asks: number, answer: Uint8Array, clientMemoryBytes: number) {
  const world = new World()
  const server = await world.node('server', { expose: [Feed], clientMemoryBytes })
  const feed = server.system.spawn(actor(Feed, () => ({ subscribe: () => {}, read: () => answer })))
  server.system.register(Feed, feed)
  const raw = await world.raw('raw')
  const transport = world.network.transport('memory://deaf')
  await transport.listen(() => {}, world.time)
  const ask = (n: number) => [Kind.ask, Number(feed.id.split('/')[1]), 'read', cbor(null), n, 5_000]
  for (let i = 0; i < count; i++) {
    const dialled = transport.dial(server.system.address, new AbortController().signal)
    await world.time.settle()
    // Never opened, so frames stay on their way.
    const link = await dialled
    link.send(sealed(raw.hello({ ...clientOf(`client ${i}`) })))
    await world.time.settle()
    link.send(sealed([0, Array.from({ length: asks }, (_, n) => ask(n + 1))]))
  }
  return { world, server }
}

test('clients that ask and never read are down when too many answers wait for them', async (t) => {
  const { world, server } = await clientsThatNeverRead(6, 3, page, 1_000_000)
  await world.time.advance(900)
  t.is(eventsOf(server, 'peer-down').length, 0)
  await world.time.advance(1_200)

  t.is(eventsOf(server, 'peer-down').length, 3)
  await world.stop()
})

test('large messages that are sent to clients in pieces count completely', async (t) => {
  const { world, server } = await clientsThatNeverRead(3, 4, new Uint8Array(4_000_000), 40_000_000)
  await world.time.advance(1_100)

  t.is(eventsOf(server, 'peer-down').length, 1)
  await world.stop()
})

interface Bytes {
  take: (bytes: Uint8Array) => void
}
const Bytes = protocol<Bytes>('bytes')

test('an actor that keeps a few bytes of a frame does not keep the whole frame in memory', async (t) => {
  const world = new World()
  const a = await world.node('a', { expose: [Bytes] })
  const kept: Uint8Array[] = []
  const ref = a.system.spawn(actor(Bytes, () => ({ take: (bytes) => void kept.push(bytes) })))
  a.system.register(Bytes, ref)
  const raw = await world.raw('raw')
  const link = await raw.join(a.system.address, { uid: 'greedy', address: '' })
  const uid = Number(ref.id.split('/')[1])
  link.batch([Kind.tell, uid, 'take', cbor(new Uint8Array(200_000))], [Kind.tell, uid, 'take', cbor(Uint8Array.of(7))])
  await world.time.advance(10)

  t.deepEqual(kept[1], Uint8Array.of(7))
  t.true(kept[1]!.buffer.byteLength < 100)
  await world.stop()
})

interface Shop {
  order: (text: string) => Promise<void> | void
}
const Shop = protocol<Shop>('shop')
const Orders = protocol<Consumer<string>>('orders')
const Ear = actor('ear', () => ({ $confirmed: () => {} }))

const BUFFER_BYTES = 1024 * 1024
/** 16 KiB in memory. */
const LARGE = 'x'.repeat(8 * 1024)

/** A shop that clients can reach, an honest buyer on another node, and a client that claims to be many producers. */
async function attackedShop(handle: (text: string) => Promise<void> | void) {
  const world = new World()
  const [shopAt, buyerAt] = await world.pair({ expose: [Orders] })
  const one: Actor<Shop> = actor(Shop, () => ({ order: handle }))
  const target = shopAt.system.spawn(one, { supervise: oneForOne({ decide: () => 'resume' }) })
  const options = { target, message: 'order', bufferBytes: BUFFER_BYTES, timeoutMs: 60_000 } as const
  shopAt.system.register(Orders, shopAt.system.spawn(consumer(options)))
  const stranger = async (name: string) => {
    const page = await world.page(name)
    await world.connect(page, shopAt)
    const orders = await world.during(page.system.find(Orders))
    const ear = page.system.spawn(Ear)
    const hello = (id: string): void => void orders.tell('$hello', { producer: ear, id, session: 's', from: 1 })
    const deliver = (id: string, seq: number, value: string): void =>
      void orders.tell('$deliver', { id, session: 's', seq, value })
    return { hello, deliver }
  }
  return { world, buyerAt, stranger }
}

slowTest(
  'messages that wait in a consumer are limited in bytes, however many producers a client claims to be',
  async (t) => {
    let open = (): void => {}
    const opened = new Promise<void>((resolve) => {
      open = resolve
    })
    let handledBytes = 0
    const { world, stranger } = await attackedShop((text) => {
      handledBytes += 2 * text.length
      return opened
    })
    const { hello, deliver } = await stranger('stranger')
    for (let id = 0; id < 50; id++) {
      hello(`${id}`)
      for (let seq = 1; seq <= 10; seq++) deliver(`${id}`, seq, LARGE)
      await world.time.advance(5)
    }
    open()
    await world.time.advance(1_000)

    t.true(handledBytes > BUFFER_BYTES / 4, `${handledBytes} bytes were kept`)
    t.true(handledBytes <= BUFFER_BYTES, `${handledBytes} bytes were kept`)
    await world.stop()
  },
)

slowTest('the messages of a producer are handled in order and once while clients fill the consumer', async (t) => {
  const handled: string[] = []
  const { world, buyerAt, stranger } = await attackedShop((text) => {
    if (text.startsWith('bad')) throw new Error('not an order')
    if (text.startsWith('order')) handled.push(text.split(' ')[1]!)
  })
  let floods = true
  const flood = async (name: string): Promise<void> => {
    const { hello, deliver } = await stranger(name)
    const fill = (round: number): void => {
      for (let id = 0; id < 5; id++) {
        hello(`${name} ${round % 20} ${id}`)
        for (let seq = 1; seq <= 4; seq++) deliver(`${name} ${round % 20} ${id}`, seq, `bad ${LARGE}`)
      }
      if (floods) world.time.scheduler.after(10, () => fill(round + 1))
    }
    fill(0)
  }
  for (const name of ['x', 'y', 'z']) await flood(name)
  await world.time.advance(500)
  const orders = buyerAt.system.spawn(producer<string>({ id: 'b', consumer: Orders }))
  const answers = Array.from({ length: 200 }, (_, n) => orders.ask('send', `order ${n} ${n % 2 === 0 ? LARGE : ''}`))
  await world.during(Promise.all(answers), 4_900)
  floods = false

  t.deepEqual(
    handled,
    Array.from({ length: 200 }, (_, n) => `${n}`),
  )
  await world.stop()
})

slowTest(
  'a client that claims to be 12,000 producers does not make a consumer forget one of another node',
  async (t) => {
    const { world, buyerAt, stranger } = await attackedShop(() => {})
    const orders = buyerAt.system.spawn(producer<string>({ id: 'b', consumer: Orders }))
    await world.during(orders.ask('send', 'first'))
    const { hello } = await stranger('stranger')
    for (let id = 0; id < 12_000; id++) {
      hello(`${id}`)
      if (id % 1_000 === 0) await world.time.advance(1)
    }
    await world.time.advance(100)

    t.is(await world.during(orders.ask('send', 'second'), 50), 2)
    await world.stop()
  },
)

slowTest('messages that a consumer has no room for are sent again, and handled in order and once', async (t) => {
  const handled: number[] = []
  const { world, buyerAt } = await attackedShop((text) => void handled.push(Number.parseInt(text, 10)))
  const orders = buyerAt.system.spawn(producer<string>({ id: 'b', consumer: Orders }))
  // Each takes a quarter of the room, or more than all of it.
  const answers = Array.from({ length: 40 }, (_, n) =>
    orders.ask('send', `${n} ${'y'.repeat((n === 20 ? 5 : 1) * 128 * 1024)}`, { timeoutMs: 60_000 }),
  )
  await world.during(Promise.all(answers), 60_000)

  t.deepEqual(
    handled,
    Array.from({ length: 40 }, (_, n) => n),
  )
  await world.stop()
})
