import {
  actor,
  type CreateSystemOptions,
  createSystem,
  InvalidOptionError,
  protocol,
  type Ref,
  SeededRandom,
  type Transport,
  UnknownOptionError,
} from '@troupe/core'
import { type ClientSystem, proofs } from '@troupe/core/client'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { simulatedNetwork } from '@troupe/transport-memory/simulated'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import {
  cbor,
  challenge,
  clientOf,
  Kind,
  proofOf,
  provenHello,
  type RawLink,
  type RawPeer,
  sealed,
  Tagged,
  uncbor,
  unsealed,
} from '../../testing/network/raw-peer.ts'
import { eventsOf, type Node, Recorder, recorder, World, watcher } from '../../testing/network/world.ts'
import { RefusedError } from '../transport/link-errors.ts'
import { DIALECT } from '../wire/dialect.ts'

const Hidden = protocol<Recorder>('hidden')

const MIB = 1024 * 1024

interface Store {
  size: (bytes: Uint8Array) => number
  make: (sizeBytes: number) => Uint8Array
}
const Store = protocol<Store>('store')

/** Exchanges refs: it keeps the one it gets, and returns that of the hidden actor. */
interface Desk {
  swap: (mine: Ref<Recorder>) => Ref<Recorder>
}
const Desk = protocol<Desk>('desk')

type Links = (world: World) => (name: string) => Transport

/**
 * Links in memory, and simulated ones, which are slow and deliver the frames of one instant in any order between pairs.
 */
const LINKS: Readonly<Record<string, Links>> = {
  memory: (world) => (name) => world.network.transport(`memory://${name}`),
  simulated: () => {
    const model = { minLatencyMs: 5, meanLatencyMs: 10, longTail: { oneIn: 10, maxMs: 50 }, reconnectMs: 50 }
    const network = simulatedNetwork({ random: new SeededRandom(7), model })
    return (name) => network.transport(name)
  },
}

/** A client on the runtime of nodes, and one on that of pages. */
const KINDS = ['client', 'page'] as const
type Kinds = (typeof KINDS)[number]

/** A node with a public and a hidden actor, another node, and a client of the first. */
async function nodeWithClient(links: Links = LINKS.memory!, kind: Kinds = 'client') {
  const world = new World()
  const transport = links(world)
  const start = (name: string, more: Partial<CreateSystemOptions> = {}): Promise<Node> =>
    world.node(name, { transport: transport(name), ...more })
  const server = await start('server', { expose: [Recorder, Desk] })
  const other = await start('other')
  const client = await (kind === 'page'
    ? world.page('client', { transport: transport('client') })
    : start('client', { role: 'client' }))
  const shown = recorder(server, 'shown')
  const hidden = recorder(server, 'hidden')
  server.system.register(Recorder, shown.ref)
  server.system.register(Hidden, hidden.ref)
  await world.connect(other, server)
  await world.connect(client, server)
  await world.time.advance(200)
  return { world, server, other, client, shown, hidden }
}

/** A client controlled by the test, with the uids that it knows and a hidden one. */
async function untrusted(stage: Awaited<ReturnType<typeof nodeWithClient>>) {
  const raw = await stage.world.raw('raw')
  const link = await raw.join(stage.server.system.address, clientOf('a key of its own'))
  await stage.world.time.advance(5)
  const listed = listedUids(link)
  const uids = Array.from({ length: 40 }, (_, uid) => uid).filter((uid) => ![...listed.values()].includes(uid))
  return { link, shownUid: listed.get('/user/shown')!, deskUid: listed.get('/user/desk') ?? 0, uids }
}

/** The refs that the node's receptionist has sent: path to uid. */
function listedUids(link: RawLink): ReadonlyMap<string, number> {
  const listed = new Map<string, number>()
  const look = (value: unknown): void => {
    if (value instanceof Uint8Array) look(uncbor(value))
    else if (value instanceof Tagged) {
      const [, , path, uid] = value.value as [string, string, string, number]
      listed.set(path, uid)
    } else if (typeof value === 'object' && value !== null) for (const inner of Object.values(value)) look(inner)
  }
  look(link.frames)
  return listed
}

for (const [over, links, kind] of Object.entries(LINKS).flatMap(([over, links]) =>
  KINDS.map((kind) => [over, links, kind] as const),
)) {
  const name = `${over}, ${kind}`
  test(`${name}: a client finds only what its server exposes (law 18)`, async (t) => {
    const { world, server, other, client, hidden } = await nodeWithClient(links, kind)

    t.is(await world.during((await world.during(client.system.find(Recorder))).ask('echo', 1)), 1)
    t.deepEqual(client.system.findAll(Hidden), [])
    t.is(other.system.findAll(Hidden).length, 1)
    const late = recorder(server)
    server.system.register(Hidden, late.ref)
    server.system.register(Recorder, late.ref)
    await world.time.advance(200)
    t.is(client.system.findAll(Recorder).length, 2)
    t.deepEqual(client.system.findAll(Hidden), [])
    await world.during(server.system.stop(hidden.ref))
    await world.time.advance(200)
    t.is(other.system.findAll(Hidden).length, 1)
    await world.stop()
  })

  test(`${name}: an actor registered by a client is found by that client only, and peers have the role client`, async (t) => {
    const { world, server, other, client } = await nodeWithClient(links, kind)
    const own = recorder(client)
    client.system.register(Hidden, own.ref)
    await world.time.advance(200)

    t.is(client.system.findAll(Hidden).length, 1)
    t.is(server.system.findAll(Hidden).length, 1)
    t.is(other.system.findAll(Hidden).length, 1)
    t.deepEqual(
      server.system.peers.filter(({ role }) => role === 'client'),
      [{ uid: client.system.uid, name: 'client', address: '', role: 'client' }],
    )
    t.is(eventsOf(server, 'dead-letter').length, 0)
    await world.stop()
  })

  test(`${name}: refs given to and by a client can be told, asked and watched`, async (t) => {
    const { world, server, client, hidden } = await nodeWithClient(links, kind)
    const taken: Ref<Recorder>[] = []
    const desk = actor(Desk, () => ({
      swap: (mine) => {
        taken.push(mine)
        return hidden.ref
      },
    }))
    server.system.register(Desk, server.system.spawn(desk))
    const own = recorder(client)

    const atClient = await world.during((await world.during(client.system.find(Desk))).ask('swap', own.ref))
    t.is(await world.during(atClient.ask('echo', 4)), 4)
    t.deepEqual(hidden.noted, [4])
    t.is(await world.during(taken[0]!.ask('echo', 5)), 5)
    const ofServer = watcher(client, atClient)
    const ofClient = watcher(server, taken[0]!)
    await world.time.advance(200)
    await world.during(server.system.stop(hidden.ref))
    await world.during(client.system.stop(own.ref))
    await world.time.advance(200)

    t.deepEqual([ofServer.reasons, ofClient.reasons], [['stopped'], ['stopped']])
    await world.stop()
  })
}

test('a client reaches actors by uid only if it was given a ref, and none by path (law 18)', async (t) => {
  const stage = await nodeWithClient()
  const { world, server, shown, hidden } = stage
  const { link, shownUid, uids } = await untrusted(stage)
  const paths = ['/system/receptionist', '/user/shown', '/user/hidden', '/user', '/']

  link.batch([Kind.tell, shownUid, 'note', cbor(7)])
  const before = link.frames.length
  for (const to of [...uids, ...paths]) {
    link.batch([Kind.tell, to, 'note', cbor(1)])
    link.batch([Kind.ask, to, 'echo', cbor(1), 100, 1000])
    link.batch([Kind.watch, to, 200, 0])
    link.batch([Kind.unwatch, 200])
  }
  link.batch([Kind.tell, '/system/receptionist', 'replace', cbor({ node: server.system.peers[0]!.uid, listings: [] })])
  await world.time.advance(5)

  t.deepEqual(shown.noted, [7])
  t.deepEqual(hidden.noted, [])
  const answers = link.frames.slice(before).flatMap((frame) => (frame as [number, unknown[][]])[1])
  t.is(answers.filter(([kind]) => kind === Kind.failure).length, uids.length + paths.length)
  t.is(
    answers.filter(([kind, , reason]) => kind === Kind.terminated && reason === 'not-found').length,
    uids.length + paths.length,
  )
  t.is(answers.filter(([kind]) => kind === Kind.reply).length, 0)
  await world.stop()
})

test('a client cannot send messages that begin with $ to an actor that it may ask (law 18)', async (t) => {
  const world = new World()
  const Front = protocol<{ work: () => string; $add: (ref: unknown) => void }>('front')
  const server = await world.node('server', { expose: [Front] })
  const added: unknown[] = []
  const front = actor(Front, () => ({ work: () => 'done', $add: (ref) => void added.push(ref) }))
  server.system.register(Front, server.system.spawn(front))

  for (const [name, role] of [
    ['client', 'client'],
    ['node', 'node'],
  ] as const) {
    const peer = await world.node(name, { role })
    await world.connect(peer, server)
    const found = await world.during(peer.system.find(Front))
    const asked = world.during(found.ask('$add', name))
    if (role === 'node') await asked
    else t.like(await t.throwsAsync(asked), { reason: 'unhandled' })
    found.tell('$add', `${name} again`)
    t.is(await world.during(found.ask('work')), 'done')
  }
  t.deepEqual(added, ['node', 'node again'])
  await world.stop()
})

test('refs invented by a client lead nowhere, and no address in them is dialled (law 18)', async (t) => {
  const stage = await nodeWithClient()
  const { world, server, other, hidden } = stage
  const elsewhere = recorder(other)
  const atServer = await world.lend(elsewhere.ref, other, server)
  // Passes the ref on to a node that trusts this one.
  const desk = actor(Desk, () => ({
    swap: (mine) => {
      atServer.tell('tellTo', { to: mine, number: 13 })
      return mine
    },
  }))
  server.system.register(Desk, server.system.spawn(desk, { name: 'desk' }))
  const { link, shownUid, deskUid, uids } = await untrusted(stage)
  const dialled = await world.raw('dialled')
  const forged = [
    ...uids.map((uid) => [server.system.address, server.system.uid, '/user/hidden', uid]),
    [server.system.address, server.system.uid, '/system/receptionist', 0],
    ...uids.map((uid) => [other.system.address, other.system.uid, '/user/x', uid]),
    ['memory://dialled', 'nobody-knows', '/user/x', 1],
    ['memory://dialled', 'raw-uid', '/user/x', 1],
  ]
  for (const parts of forged) {
    link.batch([Kind.tell, shownUid, 'tellTo', cbor({ to: new Tagged(0x5470, parts), number: 13 })])
    link.batch([Kind.tell, deskUid, 'swap', cbor(new Tagged(0x5470, parts))])
  }
  await world.time.advance(100)

  t.deepEqual([hidden.noted, elsewhere.noted], [[], []])
  t.is(dialled.links.length, 0)
  t.is(eventsOf(server, 'actor-failed').length, 0)
  await world.stop()
})

/** Cuts the link of a peer for good. */
const lostAfter =
  (role: 'node' | Kinds, graceMs: number) =>
  async (t: ExecutionContext): Promise<void> => {
    const world = new World()
    const server = await world.node('server')
    const peer = await (role === 'page'
      ? world.page('peer', { disconnectGraceMs: 200_000 })
      : world.node('peer', { role, disconnectGraceMs: 200_000 }))
    await world.connect(peer, server)
    world.network.cut('memory://server', 'memory://peer')
    await world.time.advance(graceMs - 1)
    t.is(eventsOf(server, 'peer-lost').length, 1)
    t.is(eventsOf(server, 'peer-down').length, 0)
    await world.time.advance(2)

    t.like(eventsOf(server, 'peer-down'), [{ reason: 'node-down', peer: { uid: peer.system.uid } }])
    world.network.restore('memory://server', 'memory://peer')
    const { uid } = peer.system
    await world.connect(peer, server)
    t.is(peer.system.uid !== uid, role === 'node')
    await world.stop()
  }

test('a client is down after its link was lost for 60 s, and not before (law 11)', lostAfter('client', 60_000))
test('a page is down after its link was lost for 60 s, and not before (law 11)', lostAfter('page', 60_000))
test('a node with clients still counts other nodes as down after 10 s (law 11)', lostAfter('node', 10_000))

for (const kind of KINDS) {
  test(`a ${kind} that reconnects within 60 s keeps its refs and watches (law 11)`, async (t) => {
    const { world, server, client, shown } = await nodeWithClient(LINKS.memory, kind)
    const atClient = await world.during(client.system.find(Recorder))
    const own = recorder(client)
    atClient.tell('tellTo', { to: own.ref, number: 1 })
    const { reasons } = watcher(client, atClient)
    await world.time.advance(5)
    world.network.cut('memory://server', 'memory://client')
    await world.time.advance(8_000)
    world.network.restore('memory://server', 'memory://client')
    await world.time.advance(5_000)

    atClient.tell('tellTo', { to: own.ref, number: 2 })
    await world.time.advance(5)
    t.deepEqual([own.noted, shown.noted, reasons], [[1, 2], [], []])
    t.is(eventsOf(server, 'peer-down').length, 0)
    await world.stop()
  })
}

slowTest('a node that is down stays down however many clients connect [release]', async (t) => {
  const world = new World()
  const [server, node] = await world.pair({ disconnectGraceMs: 10 })
  const raw = await world.raw('raw')
  world.network.cut('memory://a', 'memory://b')
  await world.time.advance(20)
  t.is(eventsOf(server, 'peer-down').length, 1)

  for (let i = 0; i < 10_001; i++) {
    const link = await raw.join(server.system.address, clientOf(`client ${i}`))
    link.batch([Kind.bye])
  }
  await world.time.settle()
  t.is(eventsOf(server, 'peer-down').length, 10_002)

  world.network.restore('memory://a', 'memory://b')
  await world.connect(node, server)
  t.like(eventsOf(server, 'link-refused'), [{ peer: 'b', code: 'quarantined' }])
  await world.stop()
})

slowTest('a client sends at most 1 MiB in a message, or clientMessageBytes, and may receive more', async (t) => {
  for (const [clientMessageBytes, mostBytes] of [
    [undefined, MIB],
    [2 * MIB, 2 * MIB],
  ] as const) {
    const world = new World()
    const server = await world.node('server', { expose: [Store], ...(clientMessageBytes && { clientMessageBytes }) })
    const store = actor(Store, () => ({ size: (bytes) => bytes.length, make: (size) => new Uint8Array(size) }))
    server.system.register(Store, server.system.spawn(store))
    const client = await world.node('client', { role: 'client' })
    await world.connect(client, server)
    const found = await world.during(client.system.find(Store))

    t.is(await world.during(found.ask('size', new Uint8Array(mostBytes - 100))), mostBytes - 100)
    await t.throwsAsync(found.ask('size', new Uint8Array(mostBytes)), { message: /limit/ })
    t.is((await world.during(found.ask('make', 3 * MIB))).length, 3 * MIB)
    t.deepEqual(eventsOf(server, 'link-broken'), [])
    await world.stop()
  }
})

test('a client that sends a larger message loses its link, in one frame and in pieces (law 18)', async (t) => {
  const world = new World()
  const server = await world.node('server')
  const raw = await world.raw('raw')
  const tooLarge = [
    [Kind.tell, 1, 'note', cbor(new Uint8Array(MIB + 128 * 1024))],
    [Kind.chunk, 0, MIB + 1, 0, new Uint8Array(1_000)],
  ]
  for (const [i, envelope] of tooLarge.entries()) {
    const link = await raw.join(server.system.address, { ...clientOf(`client ${i}`) })
    link.batch(envelope)
    await world.time.settle()
    t.is(link.ended?.code, 'protocol')
  }
  t.deepEqual(eventsOf(server, 'dead-letter'), [])
  await world.stop()
})

test('createSystem rejects wrong values of role and expose', async (t) => {
  const start = (options: object): Promise<unknown> => createSystem({ name: 'x', ...options })

  await t.throwsAsync(start({ role: 'server' }), { instanceOf: InvalidOptionError, message: /"role"/ })
  await t.throwsAsync(start({ expose: ['desk'] }), {
    instanceOf: InvalidOptionError,
    message: /"expose".* \("desk" is not valid\)/,
  })
  await t.throwsAsync(start({ clientMessageBytes: 1_000 }), { instanceOf: InvalidOptionError, message: /262144/ })
  await t.throwsAsync(start({ exposed: [Desk] }), { instanceOf: UnknownOptionError, message: /did you mean "expose"/ })
})

const claims: readonly (readonly [
  what: string,
  claim: (stage: Awaited<ReturnType<typeof nodeWithClient>>) => object,
])[] = [
  ['a node', ({ other }) => ({ uid: other.system.uid })],
  ['another client', ({ client }) => ({ uid: client.system.uid })],
  ['another client, with a key of its own', ({ client }) => ({ ...clientOf('mine'), uid: client.system.uid })],
]
for (const [what, claim] of claims) {
  test(`a client that claims the uid of ${what} is rejected, and replaces no one (law 18)`, async (t) => {
    const stage = await nodeWithClient()
    const { world, server, other, client } = stage
    const raw = await world.raw('raw')

    const link = await raw.join(server.system.address, { role: 'client', epoch: 9, ...claim(stage) })
    await world.time.advance(5)

    t.like(link.frames, [{ troupe: 'refusal', code: 'identity' }])
    for (const { system } of [other, client]) {
      const found = await world.during(system.find(Recorder))
      t.is(await world.during(found.ask('echo', 7)), 7)
    }
    t.deepEqual(eventsOf(server, 'peer-lost'), [])
    await world.stop()
  })
}

test('a client that announces a low message limit does not make messages to it fail (law 18)', async (t) => {
  const world = new World()
  const Feed = protocol<{ join: (reader: Ref<Store>) => void; send: () => void }>('feed')
  const server = await world.node('server', { expose: [Feed] })
  const readers: Ref<Store>[] = []
  const feed = actor(Feed, () => ({
    join: (reader) => void readers.push(reader),
    send: () => {
      for (const reader of readers) reader.tell('size', new Uint8Array(300_000))
    },
  }))
  server.system.register(Feed, server.system.spawn(feed))
  const read: string[] = []
  for (const [name, messageBytes] of Object.entries({ small: 262_144, large: DIALECT.messageBytes })) {
    const client = await world.node(name, { role: 'client' }, { ...DIALECT, messageBytes })
    await world.connect(client, server)
    const found = await world.during(client.system.find(Feed))
    const reader = actor(Store, () => ({
      size: ({ length }) => read.push(`${name}: ${length}`),
      make: () => new Uint8Array(),
    }))
    await world.during(found.ask('join', client.system.spawn(reader)))
  }

  await world.during(server.system.findAll(Feed)[0]!.ask('send')).catch(() => {})
  await world.time.advance(50)
  t.deepEqual(eventsOf(server, 'actor-failed'), [])
  t.deepEqual(read.toSorted(), ['large: 300000', 'small: 300000'])
  await world.stop()
})

const SECRET = 'correct horse battery staple'
const OTHER = 'incorrect horse battery staple'
const NONCE = 'never-used-before-1234'

test('two nodes with the same secret connect, be it a text or bytes (law 18)', async (t) => {
  const world = new World()
  const a = await world.node('a', { secret: SECRET })
  const b = await world.node('b', { secret: new TextEncoder().encode(SECRET) })
  await world.connect(b, a)
  const ref = await world.lend(recorder(a).ref, a, b)

  t.is(await world.during(ref.ask('echo', 7)), 7)
  await world.stop()
})

const pairs: readonly (readonly [what: string, a: Secret, b: Secret])[] = [
  ['another secret', SECRET, OTHER],
  ['a secret and one that begins so', SECRET, `${SECRET}!`],
  ['a secret on the side that is dialled only', SECRET, undefined],
  ['a secret on the side that dials only', undefined, SECRET],
]
for (const [what, first, second] of pairs) {
  test(`${what}: both sides reject with code secret, and report it`, async (t) => {
    const world = new World()
    const a = await world.node('a', secret(first))
    const b = await world.node('b', secret(second))

    const error = await t.throwsAsync(world.connect(b, a), { instanceOf: RefusedError })
    t.like(error, { code: 'REFUSED', reason: 'secret' })
    for (const node of [a, b]) {
      t.like(eventsOf(node, 'link-refused'), [{ code: 'secret' }])
      t.deepEqual(node.system.peers, [])
      t.is(eventsOf(node, 'peer-up').length, 0)
    }
    await world.stop()
  })
}

test('a node proves the first of several secrets and accepts each, so they can be changed one node at a time', async (t) => {
  const lists = fc.uniqueArray(fc.constantFrom('a', 'b', 'c'), { minLength: 1 })
  await fc.assert(
    fc.property(lists, lists, async (ofDialler, ofOther) => {
      const world = new World()
      const long = (list: readonly string[]): string[] => list.map((letter) => letter.repeat(16))
      const other = await world.node('a', { secret: long(ofOther) })
      const dialler = await world.node('b', { secret: long(ofDialler) })

      const connected = await world.connect(dialler, other).then(
        () => true,
        () => false,
      )
      t.is(connected, ofOther.includes(ofDialler[0]!))
      t.is(eventsOf(other, 'peer-up').length, connected ? 1 : 0)
      await world.stop()
    }),
    { numRuns: 30 },
  )
})

const CLIENTS = 'may stand in any page of ours'

test('a client secret lets in clients, beside those with the secret of the nodes (law 18)', async (t) => {
  const world = new World()
  const server = await world.node('server', { secret: SECRET, clientSecret: [OTHER, CLIENTS], expose: [Recorder] })
  server.system.register(Recorder, recorder(server).ref)

  for (const [name, secret] of [
    ['visitor', CLIENTS],
    ['insider', SECRET],
  ] as const) {
    const client = await world.node(name, { role: 'client', secret })
    await world.connect(client, server)
    t.is(await world.during((await world.during(client.system.find(Recorder))).ask('echo', 1)), 1)
  }
  await world.stop()
})

test('a node that proves a client secret is rejected, and learns no name (law 18)', async (t) => {
  const world = new World()
  const server = await world.node('server', { secret: SECRET, clientSecret: CLIENTS })
  const node = await world.node('node', { secret: CLIENTS })

  const error = await t.throwsAsync(world.connect(node, server), { instanceOf: RefusedError })
  t.like(error, { reason: 'secret' })
  t.notRegex(error?.message ?? '', /server"/)
  t.like(eventsOf(server, 'link-refused'), [{ code: 'secret' }])
  t.deepEqual(server.system.peers, [])
  await world.stop()
})

test('a node that dials requires the secret of nodes, not that of clients (law 18)', async (t) => {
  const world = new World()
  const node = await world.node('node', { secret: SECRET, clientSecret: CLIENTS })
  const impostor = await world.node('impostor', { secret: CLIENTS })

  await t.throwsAsync(world.connect(node, impostor), { instanceOf: RefusedError })
  t.deepEqual([node.system.peers, impostor.system.peers], [[], []])
  await world.stop()
})

test('nodes that dial each other at the same time prove the secret on both links and keep one', async (t) => {
  const world = new World()
  const a = await world.node('a', { secret: SECRET })
  const b = await world.node('b', { secret: SECRET })
  await Promise.all([world.connect(a, b), world.connect(b, a)])

  t.deepEqual([a.system.peers.length, b.system.peers.length], [1, 1])
  t.is(eventsOf(a, 'peer-lost').length + eventsOf(b, 'peer-lost').length, 0)
  await world.stop()
})

test('a peer made by hand connects with challenge, proof of the hello and proof of the welcome', async (t) => {
  const { world, a, raw } = await nodeWithSecret()
  const link = await acceptedLink(world, raw, a)

  const answer = link.frames[1] as { greeting: Uint8Array; proof: Uint8Array }
  const theirs = link.received[0]!
  const ours = sealed(hello(raw))
  t.deepEqual(answer.proof, proofOf(SECRET, 'answer', [sealed(challenge(NONCE)), theirs, ours, answer.greeting]))
  t.like(unsealed(answer.greeting) as object, { troupe: 'welcome', version: 1, name: 'a' })
  t.is(a.system.peers[0]?.name, 'raw')
  await world.stop()
})

const strangers: readonly (readonly [what: string, say: (link: RawLink, raw: RawPeer) => void])[] = [
  ['a proof with another secret', (link, raw) => link.send(provenHello(OTHER, challenge(NONCE), link, hello(raw)))],
  [
    'an empty proof',
    (link, raw) => link.send({ ...provenHello(SECRET, challenge(NONCE), link, hello(raw)), proof: none }),
  ],
  ['half a proof', (link, raw) => link.send(cut(provenHello(SECRET, challenge(NONCE), link, hello(raw))))],
  [
    'the proof of another hello',
    (link, raw) =>
      link.send({
        ...provenHello(SECRET, challenge(NONCE), link, hello(raw)),
        greeting: sealed(hello(raw, { epoch: 9 })),
      }),
  ],
  [
    'a proof over another challenge than the one of this link',
    (link, raw) => link.send(provenHello(SECRET, challenge('another-nonce-of-its-own'), link, hello(raw))),
  ],
  ['the answer that an acceptor would prove', (link, raw) => link.send(helloWithAnswerProof(link, raw))],
]
for (const [what, say] of strangers) {
  test(`${what}: the answer has no name, uid, cluster or address (law 18)`, async (t) => {
    const { world, a, raw } = await nodeWithSecret()
    const link = await challengedLink(world, raw, a)
    const before = link.frames.length
    say(link, raw)
    link.batch([Kind.tell, '/system/receptionist', 'replace', none])
    await world.time.settle()

    t.like(link.frames.slice(before), [{ troupe: 'refusal', code: 'secret', uid: '', min: 1, max: 1 }])
    t.is(link.frames.length, before + 1)
    t.deepEqual(link.ended, { code: 'normal', reason: 'secret' })
    t.like(eventsOf(a, 'link-refused'), [{ peer: 'memory://raw', code: 'secret' }])
    const learnt = JSON.stringify([link.frames, link.ended])
    for (const word of ['"a"', a.system.uid, 'the-cluster', 'memory://a']) t.false(learnt.includes(word), word)
    t.deepEqual(a.system.peers, [])
    await world.stop()
  })
}

test('a hello without a challenge is rejected with code secret, and learns nothing of the node', async (t) => {
  const { world, a, raw } = await nodeWithSecret()
  const link = await raw.join(a.system.address, { cluster: 'the-cluster' })

  t.like(link.frames, [{ troupe: 'refusal', code: 'secret', uid: '' }])
  t.false(JSON.stringify(link.frames).includes(a.system.uid))
  t.like(eventsOf(a, 'link-refused'), [{ peer: 'memory://raw', code: 'secret' }])
  await world.stop()
})

test('a recorded proof is invalid on any other link, with the same challenge or a new one', async (t) => {
  const { world, a, raw } = await nodeWithSecret()
  const first = await challengedLink(world, raw, a)
  const proven = provenHello(SECRET, challenge(NONCE), first, hello(raw, { uid: 'overheard' }))
  first.send(proven)
  await world.time.settle()
  t.is(a.system.peers.length, 1)
  for (const nonce of [NONCE, 'another-nonce-of-its-own']) {
    const again = await challengedLink(world, raw, a, nonce)
    again.send(proven)
    await world.time.settle()
    t.like(again.frames[1] as object, { troupe: 'refusal', code: 'secret' })
  }

  t.is(first.ended, null)
  t.is(eventsOf(a, 'peer-up').length, 1)
  await world.stop()
})

test('a challenge and a proof sent back to their maker prove nothing', async (t) => {
  const { world, a, raw } = await nodeWithSecret()
  raw.onFrame = (_frame, link) => link.bytes(link.received.at(-1)!)

  const error = await t.throwsAsync(world.during(a.system.connect(raw.address)), { instanceOf: RefusedError })
  t.is(error?.reason, 'secret')
  t.like(eventsOf(a, 'link-refused'), [{ peer: raw.address, code: 'secret' }])
  t.deepEqual(a.system.peers, [])
  await world.stop()
})

test('a welcome without a proof opens no link, before the challenge or instead of the proof', async (t) => {
  for (const step of [0, 1]) {
    const { world, a, raw } = await nodeWithSecret()
    raw.onFrame = (_frame, link) => {
      if (link.frames.length <= step) link.send(challenge('a-nonce-of-a-stranger'))
      else link.send(raw.welcome())
    }
    await t.throwsAsync(world.during(a.system.connect(raw.address, { timeoutMs: 300 })), {
      message: /expected .*, but received the handshake message "\w+"/,
    })
    t.deepEqual(a.system.peers, [])
    t.true(eventsOf(a, 'link-broken').length > 0)
    await world.stop()
  }
})

test('a cut greeting closes its link at each step of the proofs', async (t) => {
  const { world, a, raw } = await nodeWithSecret()
  const first = sealed(challenge(NONCE))
  for (let length = 0; length < first.length; length += 3) {
    const link = await raw.dial(a.system.address)
    link.bytes(first.subarray(0, length))
    await world.time.settle()
    t.is(link.ended?.code, 'protocol')
  }
  for (let length = 0; length < 150; length += 7) {
    const link = await challengedLink(world, raw, a)
    link.bytes(sealed(provenHello(SECRET, challenge(NONCE), link, hello(raw))).subarray(0, length))
    await world.time.settle()
    t.is(link.ended?.code, 'protocol')
  }

  t.deepEqual(a.system.peers, [])
  await world.stop()
})

test('a refusal without a proof does not end the peer that was there before its grace period', async (t) => {
  const world = new World()
  const a = await world.node('a', { secret: SECRET, disconnectGraceMs: 5_000 })
  const b = await world.node('b', { secret: SECRET })
  await world.connect(a, b)
  world.kill(b)
  await world.during(b.system.stop())
  const impostor = await world.raw('b')
  impostor.onFrame = (_frame, link) =>
    link.send({ troupe: 'refusal', code: 'quarantined', message: 'go away', uid: b.system.uid, min: 1, max: 1 })
  await world.time.advance(4_000)

  t.true(impostor.links.length > 0)
  t.deepEqual(eventsOf(a, 'peer-down'), [])
  t.true(eventsOf(a, 'link-refused').every(({ code, message }) => code === 'secret' && !message.includes('go away')))
  await world.time.advance(3_000)
  t.like(eventsOf(a, 'peer-down'), [{ reason: 'node-down' }])
  await world.stop()
})

slowTest('at most 256 links without an introduction are kept; then the oldest is closed', async (t) => {
  const world = new World()
  const a = await world.node('a', { secret: SECRET })
  const raw = await world.raw('raw')
  const silent: RawLink[] = []
  for (let i = 0; i < 500; i++) silent.push(await raw.dial(a.system.address))
  const honest = await world.node('b', { secret: SECRET })
  await world.connect(honest, a)

  t.is(silent.filter(({ ended }) => ended === null).length, 255)
  t.like(silent[0]!.frames, [{ troupe: 'refusal', code: 'busy', uid: '' }])
  t.true(silent.slice(0, 245).every(({ ended }) => ended?.reason === 'busy'))
  t.is(eventsOf(a, 'link-refused').filter(({ code }) => code === 'busy').length, 245)
  t.is(a.system.peers.length, 1)
  await world.stop()
})

slowTest('a flood of links from one host closes only links of that host', async (t) => {
  const world = new World()
  const a = await world.node('a', { secret: SECRET })
  const slow = await world.raw('slow')
  const fast = await world.raw('fast')
  const first = await slow.dial(a.system.address)
  const flood: RawLink[] = []
  for (let i = 0; i < 500; i++) flood.push(await fast.dial(a.system.address))

  t.is(first.ended, null)
  t.is(flood.filter(({ ended }) => ended === null).length, 255)
  await world.stop()
})

test('a link that stops during its proofs is closed after handshakeTimeoutMs', async (t) => {
  const { world, a, raw } = await nodeWithSecret({ handshakeTimeoutMs: 300 })
  const link = await challengedLink(world, raw, a)
  await world.time.advance(299)
  t.is(link.ended, null)
  await world.time.advance(1)

  await world.time.settle()
  t.is(link.ended?.code, 'protocol')
  await world.stop()
})

test('a node accepts greetings of the version before and of a later one (law 17)', async (t) => {
  const before = {}
  const toCome = { min: 0, max: 9, features: 2 ** 40 + 2 ** 30 + 1, roles: ['client'], limits: { frame: 1 } }
  for (const said of [before, toCome]) {
    const world = new World()
    const a = await world.node('a')
    const raw = await world.raw('raw')
    const link = await raw.join(a.system.address, said)
    t.like(link.frames[0] as object, { troupe: 'welcome', version: 1, features: said === before ? 0 : 1 })
    t.is(a.system.peers.length, 1)

    raw.onFrame = (_frame, other) => other.send(raw.welcome({ uid: 'other-uid', features: 2 ** 30, roles: [] }))
    const peer = await world.during((await world.node('b')).system.connect(raw.address))
    t.is(peer.uid, 'other-uid')
    await world.stop()
  }
})

test('a stranger without a common version is told the versions, and nothing else', async (t) => {
  const { world, a, raw } = await nodeWithSecret()
  const link = await raw.dial(a.system.address)
  link.send(challenge(NONCE, { min: 7, max: 9 }))
  await world.time.settle()

  t.like(link.frames, [{ troupe: 'refusal', code: 'protocol', uid: '', min: 1, max: 1 }])
  t.false(JSON.stringify(link.frames).includes(a.system.uid))
  raw.onFrame = (_frame, other) => other.send({ troupe: 'refusal', code: 'protocol', message: '', min: 7, max: 9 })
  await t.throwsAsync(world.during(a.system.connect(raw.address)), { code: 'PROTOCOL_MISMATCH', message: /7 to 9/ })
  await world.stop()
})

test('a secret below 16 bytes is rejected with an error that does not contain it', async (t) => {
  for (const wrong of [
    'hunter2-hunter2',
    new Uint8Array(15),
    [],
    42,
    [SECRET, 'hunter2'],
    { toString: () => SECRET },
  ]) {
    const error = await t.throwsAsync(createSystem({ name: 'a', secret: wrong as never }), {
      instanceOf: InvalidOptionError,
      message: /"secret" must be .* 16 bytes/,
    })
    t.notRegex(String(error), /hunter2|horse/)
  }
})

test('a client secret without a secret for nodes is rejected, as it would let in any node', async (t) => {
  const error = await t.throwsAsync(createSystem({ name: 'a', clientSecret: CLIENTS }), {
    instanceOf: InvalidOptionError,
    message: /"clientSecret" must be used together with "secret"/,
  })
  t.false(error?.message.includes(CLIENTS))
})

test('a client secret that is also a secret of nodes is rejected, as each page would be a node', async (t) => {
  const options = { name: 'a', secret: [SECRET, OTHER], clientSecret: [CLIENTS, OTHER] }
  await t.throwsAsync(createSystem(options), {
    instanceOf: InvalidOptionError,
    message: /must be different from "secret"/,
  })
})

type Secret = CreateSystemOptions['secret']

function secret(given: Secret): Partial<CreateSystemOptions> {
  return given === undefined ? {} : { secret: given }
}

/** A node with a secret, and a peer made by hand. */
async function nodeWithSecret(
  options: Partial<CreateSystemOptions> = {},
): Promise<{ world: World; a: Node; raw: RawPeer }> {
  const world = new World()
  const a = await world.node('a', { secret: SECRET, cluster: 'the-cluster', ...options })
  return { world, a, raw: await world.raw('raw') }
}

/** A link that has the challenge of the node. */
async function challengedLink(world: World, raw: RawPeer, a: Node, nonce = NONCE): Promise<RawLink> {
  const link = await raw.dial(a.system.address)
  link.send(challenge(nonce))
  await world.time.settle()
  return link
}

/** An accepted link. */
async function acceptedLink(world: World, raw: RawPeer, a: Node): Promise<RawLink> {
  const link = await challengedLink(world, raw, a)
  link.send(provenHello(SECRET, challenge(NONCE), link, hello(raw)))
  await world.time.settle()
  return link
}

function hello(raw: RawPeer, other: object = {}): object {
  return raw.hello({ cluster: 'the-cluster', ...other })
}

const none = new Uint8Array(0)

function cut(proven: object): object {
  return { ...proven, proof: (Reflect.get(proven, 'proof') as Uint8Array).subarray(0, 16) }
}

/** The greeting of the other role, with a proof for that role. */
function helloWithAnswerProof(link: RawLink, raw: RawPeer): object {
  const greeting = sealed(hello(raw))
  const said = [sealed(challenge(NONCE)), link.received[0]!, greeting]
  return { troupe: 'proven', greeting, proof: proofOf(SECRET, 'answer', said) }
}

// Clients behind a balancer, and clients that return

/** Ways to give a client the address of its server. */
const WAYS = ['seeds', 'connect'] as const

interface Terms {
  readonly transport?: Transport
  readonly clientSecret?: string
}

/** Starts a client, and connects it with `address`. */
async function joined(
  world: World,
  kind: Kinds,
  way: (typeof WAYS)[number],
  address: string,
  { transport = world.network.transport('memory://client'), clientSecret }: Terms = {},
): Promise<Node<ClientSystem>> {
  const common = { transport, ...(way === 'seeds' && { seeds: [address] }) }
  const client = await (kind === 'page'
    ? world.page('client', { ...common, ...(clientSecret !== undefined && { secret: proofs(clientSecret) }) })
    : world.node('client', { role: 'client', ...common, ...(clientSecret !== undefined && { secret: clientSecret }) }))
  if (way === 'connect') await world.during(client.system.connect(address))
  await world.until('a connection', () => client.system.peers.length === 1)
  return client
}

/** Dials the node at `to` under the address `public`, like a proxy or a balancer, and reaches no other address. */
function proxiedTransport(world: World, route: { to: string }): Transport {
  const own = world.network.transport('memory://client')
  return {
    name: 'routed',
    listen: own.listen.bind(own),
    close: () => own.close(),
    dial: (address, signal) =>
      address === 'public' ? own.dial(route.to, signal) : Promise.reject(new Error(`no route to ${address}`)),
  }
}

/** Codes of the refusals that were reported to the client. */
const refusals = (client: Node<ClientSystem>): string[] => eventsOf(client, 'link-refused').map(({ code }) => code)

for (const kind of KINDS)
  for (const way of WAYS) {
    slowTest(`${kind}, ${way}: a client works again within 2 s after any time offline`, async (t) => {
      const minute = 60_000
      for (const clientGraceMs of [minute, 10 * minute])
        for (const awayMs of [5_000, 2 * minute, times(12, 60) * minute]) {
          const world = new World()
          const server = await world.node('server', { clientGraceMs, expose: [Recorder] })
          server.system.register(Recorder, recorder(server).ref)
          const client = await joined(world, kind, way, server.system.address)

          world.network.cut('memory://server', 'memory://client')
          await world.time.advance(awayMs)
          t.deepEqual(refusals(client), [])
          world.network.restore('memory://server', 'memory://client')
          await world.time.advance(2_000)

          t.deepEqual([refusals(client), client.system.peers.length], [[], 1])
          t.is(await world.during((await world.during(client.system.find(Recorder))).ask('echo', 1)), 1)
          await world.stop()
        }
    })

    test(`${kind}, ${way}: a client behind a proxy redials the address that worked, not that of the server`, async (t) => {
      const world = new World()
      const server = await world.node('server', { expose: [Recorder] })
      server.system.register(Recorder, recorder(server).ref)
      const transport = proxiedTransport(world, { to: server.system.address })
      const client = await joined(world, kind, way, 'public', { transport })
      const found = await world.during(client.system.find(Recorder))

      world.network.cut('memory://client', server.system.address)
      await world.time.advance(3_000)
      world.network.restore('memory://client', server.system.address)
      await world.time.advance(3_000)

      t.is(await world.during(found.ask('echo', 1)), 1)
      t.is(eventsOf(client, 'peer-down').length, 0)
      await world.stop()
    })

    test(`${kind}, ${way}: behind a balancer a client returns to a server that is down for it, and keeps the other`, async (t) => {
      const world = new World()
      for (const name of ['a', 'b']) await world.node(name)
      const route = { to: 'memory://a' }
      const client = await joined(world, kind, way, 'public', { transport: proxiedTransport(world, route) })
      const moveTo = async (name: string, ms: number): Promise<void> => {
        const before = route.to
        route.to = `memory://${name}`
        world.network.cut('memory://client', before)
        world.network.restore('memory://client', before)
        await world.time.advance(ms)
      }

      await moveTo('b', 120_000)
      t.deepEqual(
        client.system.peers.map(({ name }) => name),
        ['b'],
      )
      await moveTo('a', 2_000)

      t.deepEqual(
        client.system.peers.map(({ name }) => name),
        ['a'],
      )
      t.deepEqual(
        eventsOf(client, 'peer-down').map(({ peer }) => peer.name),
        ['a'],
      )
      await moveTo('b', 5_000)
      t.deepEqual(
        client.system.peers.map(({ name }) => name),
        ['b'],
      )
      await world.stop()
    })

    test(`${kind}, ${way}: a client whose secret no longer holds after a deploy is told that it is quarantined`, async (t) => {
      const before = 'the first client secret'
      const after = 'the second client secret'
      for (const clientSecret of [after, [after, before]]) {
        const world = new World()
        const secret = 'sixteen bytes or more'
        const first = await world.node('server', { secret, clientSecret: before })
        const client = await joined(world, kind, way, first.system.address, { clientSecret: before })

        await world.during(first.system.stop())
        await world.node('server', { secret, clientSecret })
        await world.time.advance(3_000)

        if (clientSecret === after) t.true(refusals(client).includes('quarantined'), refusals(client).join())
        else t.is(client.system.peers.length, 1)
        await world.stop()
      }
    })
  }

for (const kind of KINDS) {
  test(`${kind}: asks to a server that has crashed fail when another one answers behind the balancer`, async (t) => {
    const world = new World()
    const a = await world.node('a', { expose: [Recorder] })
    a.system.register(Recorder, recorder(a).ref)
    await world.node('b')
    const route = { to: a.system.address }
    const client = await joined(world, kind, 'seeds', 'public', { transport: proxiedTransport(world, route) })
    const found = await world.during(client.system.find(Recorder))

    route.to = 'memory://b'
    world.kill(a)
    await world.until('b', () => client.system.peers.some(({ name }) => name === 'b'))
    const asked = found.ask('echo', 1, { timeoutMs: 60_000 })

    await t.throwsAsync(world.during(asked, 10_000), { code: 'ASK_NOT_SENT' })
    await world.stop()
  })

  test(`${kind}: a client that its server has forgotten starts a new session`, async (t) => {
    const world = new World()
    const server = await world.raw('server')
    let links = 0
    server.onFrame = (frame, link) => {
      if ((frame as { troupe?: string }).troupe === 'hello') link.send(server.welcome({ epoch: ++links, isNew: true }))
    }
    const client = await joined(world, kind, 'seeds', server.address)
    t.deepEqual(refusals(client), [])

    server.links[0]!.close()
    await world.time.advance(2_000)

    t.deepEqual([refusals(client), client.system.peers.length], [[], 1])
    t.is(eventsOf(client, 'peer-down').length, 1)
    await world.stop()
  })

  test(`${kind}: a client that is stopped while it connects logs nothing`, async (t) => {
    const world = new World()
    const lines: string[] = []
    const log = (_level: string, _path: string, message: string): void => void lines.push(message)
    const silent = await world.raw('silent')
    const options = { log, seeds: [silent.address] }
    const client = await (kind === 'page'
      ? world.page('client', options)
      : world.node('client', { role: 'client', ...options }))
    await world.time.advance(100)
    t.is(silent.links.length, 1)
    await world.during(client.system.stop())
    await world.time.advance(10_000)

    t.deepEqual(lines, [])
  })
}

test('a page may still tell in the turn in which it has said goodbye, and is down at once', async (t) => {
  const world = new World()
  const server = await world.node('server', { expose: [Recorder] })
  const { ref, noted } = recorder(server)
  server.system.register(Recorder, ref)
  const page = await joined(world, 'page', 'seeds', server.system.address)
  const found = await world.during(page.system.find(Recorder))

  const stopped = page.system.stop()
  // As between two listeners of `pagehide`: promises settle, and nothing else happens.
  for (let i = 0; i < 100; i++) await null
  found.tell('note', 1)
  await world.during(stopped)

  t.deepEqual(noted, [1])
  t.deepEqual(
    eventsOf(server, 'peer-down').map(({ reason }) => reason),
    ['left'],
  )
  await world.stop()
})

test('a welcome says whether the node has met the client before', async (t) => {
  const world = new World()
  const server = await world.node('server')
  const raw = await world.raw('raw')
  const client = clientOf('a key of its own')
  const first = await raw.join(server.system.address, client)
  first.close()
  const second = await raw.join(server.system.address, { ...client, epoch: 1 })

  t.like(first.frames[0] as object, { troupe: 'welcome', isNew: true })
  t.like(second.frames[0] as object, { troupe: 'welcome', isNew: undefined })
  await world.stop()
})
