// [slow]
import {
  AddressInUseError,
  AskError,
  actor,
  createSystem,
  type Discovery,
  type Interceptor,
  InvalidOptionError,
  type LogSink,
  type MembershipOptions,
  memorySeeds,
  protocol,
  type Ref,
  type StopPhase,
  staticSeeds,
} from '@troupe/core'
import { type ClientSystem, proofs } from '@troupe/core/client'
import { type Consumer, consumer, producer } from '@troupe/core/cluster'
import { dnsSeeds } from '@troupe/core/node-cluster'
import { manualRuntime } from '@troupe/core/testing'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import { NotReadyError, NotSerializableError, SystemStoppedError } from '../../host/errors.ts'
import { eventsOf, type Node, World } from '../../testing/network/world.ts'

const membership = { foundAfterMs: 1_000, aloneAfterMs: 2_000, probePeriodMs: 200 }

/** The lines of a log, as text. */
function lines(): { readonly texts: string[]; readonly log: LogSink } {
  const texts: string[] = []
  return { texts, log: (_level, _source, message) => void texts.push(message) }
}

test('nodes that a later look-up finds are connected, and those it no longer finds are not dialled', async (t) => {
  const world = new World()
  const seeds = memorySeeds('memory://a')
  const a = await world.node('a', { seeds })
  const b = await world.node('b', { seeds })
  await world.until('a link', () => b.system.peers.length === 1)
  const tried = await world.raw('raw')
  seeds.add('memory://raw')
  await world.until('an attempt', () => tried.links.length > 0)
  seeds.delete('memory://raw')
  await world.time.advance(30_000)
  const attempts = tried.links.length
  await world.time.advance(60_000)

  t.is(a.system.peers.length, 1)
  t.is(tried.links.length, attempts)
  await world.stop()
})

test('nodes that start at the same time form one cluster, at the lowest address', async (t) => {
  const world = new World()
  const seeds = memorySeeds('memory://b', 'memory://a', 'memory://c')
  const nodes = [await world.node('c', { seeds, membership }), await world.node('b', { seeds, membership })]
  await world.time.advance(500)
  nodes.push(await world.node('a', { seeds, membership }))
  await world.until('one cluster', () =>
    nodes.every(({ system }) => system.members.filter(({ state }) => state === 'up').length === 3),
  )

  for (const { system } of nodes) t.is(system.members[0]!.name, 'a')
  await world.stop()
})

test('listed nodes that never answer are left out after a while', async (t) => {
  const world = new World()
  const seeds = staticSeeds(['memory://a', 'memory://b', 'memory://c'])
  const b = await world.node('b', { seeds, membership })
  const c = await world.node('c', { seeds, membership })
  await world.time.advance(1_900)
  t.true(b.system.members.every(({ state }) => state === 'joining'))
  await world.until('a cluster', () =>
    [b, c].every(({ system }) => system.members.filter(({ state }) => state === 'up').length === 2),
  )

  t.deepEqual(
    b.system.members.map(({ name }) => name),
    ['b', 'c'],
  )
  await world.stop()
})

/** Starts three nodes. Each finds only itself for 30 s, like behind a name server with a cache. */
function startCached(world: World, membership: MembershipOptions | true): Promise<readonly Node[]> {
  const hosts = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
  const start = (own: string): Promise<Node> => {
    const resolver = {
      resolve4: async () => (world.time.clock.now() < 30_000 ? [own] : hosts),
      resolve6: async () => [],
      resolveSrv: async () => [],
    }
    const dns = dnsSeeds({ host: 'nodes.example.test', port: 7_000, resolver })
    const lookup = async (signal: AbortSignal) => (await dns.lookup(signal)).map((url) => url.replace('ws:', 'memory:'))
    return world.node(`${own}:7000`, { seeds: { ...dns, lookup }, membership })
  }
  return Promise.all(hosts.map(start))
}

for (const [title, membership] of [
  ['by default', true],
  ['with a majority as minMembers', { minMembers: 2 }],
] as const) {
  slowTest(
    `nodes that find one another only once a name server forgets its answer begin one cluster ${title}`,
    async (t) => {
      const world = new World()
      const nodes = await startCached(world, membership)
      await world.until(
        'one cluster',
        () => nodes.every(({ system }) => system.members.filter(({ state }) => state === 'up').length === 3),
        40_000,
      )

      const founders = nodes.filter(({ system, events }) =>
        events.some(
          (event) => event.type === 'member-up' && event.member.uid === system.uid && event.member.upNumber === 1,
        ),
      )
      t.deepEqual(
        founders.map(({ system }) => system.name),
        ['10.0.0.1:7000'],
      )
      await world.stop()
    },
  )
}

test('a look-up that fails, throws or never ends keeps the earlier result, and is repeated', async (t) => {
  const world = new World()
  await world.node('a')
  const looks: AbortSignal[] = []
  const answers: (() => Promise<readonly string[]>)[] = [
    () => Promise.reject(new Error('no server')),
    () => {
      throw new Error('no sense')
    },
    () => new Promise(() => {}),
    () => Promise.resolve(['memory://a']),
  ]
  const seeds: Discovery = {
    name: 'moody',
    lookup: (signal) => {
      looks.push(signal)
      return answers[Math.min(looks.length - 1, answers.length - 1)]!()
    },
  }
  const b = await world.node('b', { seeds })
  await world.time.advance(20_000)
  await world.until('a link', () => b.system.peers.length === 1)

  t.is(looks.length, 4)
  t.true(looks[2]!.aborted)
  await world.stop()
})

test('a look-up is aborted when the node stops, and none follows', async (t) => {
  const world = new World()
  const looks: AbortSignal[] = []
  const seeds: Discovery = {
    name: 'slow',
    lookup: (signal) => {
      looks.push(signal)
      return new Promise(() => {})
    },
  }
  const a = await world.node('a', { seeds })
  await world.time.advance(100)
  t.false(looks[0]!.aborted)
  await world.during(a.system.stop())
  await world.time.advance(20_000)

  t.true(looks[0]!.aborted)
  t.is(looks.length, 1)
})

test('the reason that keeps a node out of a cluster is logged once', async (t) => {
  const world = new World()
  const { texts, log } = lines()
  const a = await world.node('a', { seeds: memorySeeds('memory://other'), membership, log })
  await world.time.advance(40_000)
  const said = texts.filter((text) => text.startsWith('memory seeds'))

  t.deepEqual(said, ["memory seeds: this node's address is not among the discovered addresses (memory://other)"])
  t.is(a.system.members[0]!.state, 'joining')
  await world.stop()
})

for (const names of [['a'], ['a', 'b']]) {
  test(`${names.length} of 3 nodes for minMembers: the log says once that they wait for more`, async (t) => {
    const world = new World()
    const { texts, log } = lines()
    const seeds = names.map((name) => `memory://${name}`)
    for (const name of names) await world.node(name, { seeds, membership: { ...membership, minMembers: 3 }, log })
    await world.time.advance(40_000)

    const waiting = `waiting to form a cluster: ${names.length} of the 3 nodes required by minMembers are connected`
    t.deepEqual(
      texts,
      names.map(() => waiting),
    )
    await world.stop()
  })
}

test('a node that counts as down logs which nodes it could not reach', async (t) => {
  const world = new World()
  const seeds = memorySeeds('memory://a', 'memory://b')
  const { texts, log } = lines()
  const a = await world.node('a', { seeds, membership })
  const b = await world.node('b', { seeds, membership, log })
  await world.until('one cluster', () =>
    [a, b].every(({ system }) => system.members.filter(({ state }) => state === 'up').length === 2),
  )
  world.kill(a)
  await world.until('the decision of b', () => texts.some((text) => text.includes('is marked as down')), 60_000)

  // The half with the oldest member survives, and that is a.
  t.regex(texts.at(-1)!, /^this node is marked as down .*; it could not reach a\. It is rejoining as a new member$/)
  await world.stop()
})

test('an address that leads back to the node counts as its own', async (t) => {
  const world = new World()
  const seeds = memorySeeds('memory://alias', 'memory://b')
  const { texts, log } = lines()
  // The other nodes know it by another name than its own.
  const transport = world.network.transport('memory://alias')
  const listen = transport.listen.bind(transport)
  transport.listen = async (accept, runtime) => {
    await listen(accept, runtime)
    return 'memory://own'
  }
  const a = await world.node('a', { seeds, membership, transport, log })
  const b = await world.node('b', { seeds, membership })
  await world.until('one cluster', () =>
    [a, b].every(({ system }) => system.members.filter(({ state }) => state === 'up').length === 2),
  )

  t.is(b.system.members[0]!.name, 'a')
  t.deepEqual(
    texts.filter((text) => text.includes('refused')),
    [],
  )
  await world.stop()
})

test('createSystem rejects seeds that are neither a list of addresses nor a discovery, and seeds without a transport', async (t) => {
  const options = { name: 'a', runtime: manualRuntime() }
  await t.throwsAsync(createSystem({ ...options, seeds: [''] }), { code: 'INVALID_OPTION', message: /seeds/ })
  await t.throwsAsync(createSystem({ ...options, seeds: {} as never }), { code: 'INVALID_OPTION', message: /seeds/ })
  await t.throwsAsync(createSystem({ ...options, seeds: memorySeeds() }), { message: /transport/ })
  t.throws(() => staticSeeds(['']), { code: 'INVALID_OPTION' })
})

interface Echo {
  echo: (value: unknown) => unknown
}
const Echo = protocol<Echo>('echo')
const echo = actor(Echo, () => ({ echo: (value) => value }))

/** Logs each message, except those of the test's own set-up. */
function recorder(lines: string[]): Interceptor {
  return {
    sent: ({ kind, target, name }) => lines.push(`sent ${kind} ${target} ${name}`),
    handling: ({ target }) => lines.push(`handling ${target}`),
    handled: ({ target }, { outcome }) => lines.push(`handled ${target} ${outcome}`),
  }
}

test('the message hooks of the sending node see a message for another node, with its address', async (t) => {
  const world = new World()
  const here: string[] = []
  const there: string[] = []
  const b = await world.node('b', { interceptors: [recorder(there)] })
  const a = await world.node('a', { interceptors: [recorder(here)] })
  await world.connect(a, b)
  const ref = await world.lend(b.system.spawn(echo, { name: 'echo' }), b, a)

  ref.tell('echo', 1)
  await world.time.settle()
  t.is(await world.during(ref.ask('echo', 2)), 2)

  t.deepEqual(here, ['sent tell memory://b/user/echo echo', 'sent ask memory://b/user/echo echo'])
  t.deepEqual(there, [
    'sent tell /user/echo echo',
    'handling /user/echo',
    'handled /user/echo completed',
    'sent ask /user/echo echo',
    'handling /user/echo',
    'handled /user/echo completed',
  ])
  await world.stop()
})

test('frames that wait in a link are not overwritten by later ones', async (t) => {
  // One byte is above the maximum, so nearly every frame waits.
  const world = new World(1, memoryNetwork({ highWaterBytes: 1 }))
  const [a, b] = await world.pair()
  const ref = await world.lend(a.system.spawn(echo), a, b)
  const sent = Array.from({ length: 1_000 }, (_, i) => new Uint8Array((i * 37) % 1_500).fill(i))

  const answers = await world.during(Promise.all(sent.map((bytes) => ref.ask('echo', bytes))))

  t.true(answers.every((bytes, i) => Buffer.compare(bytes as Uint8Array, sent[i]!) === 0))
  t.deepEqual(
    [...a.events, ...b.events].filter(({ type }) => type === 'peer-lost'),
    [],
  )
  await world.stop()
})

test("messages: 'encoded' rejects the same payloads within a node as over a link", async (t) => {
  const world = new World()
  const [a, b] = await world.pair({ messages: 'encoded' })
  const near = a.system.spawn(echo)
  const far = await world.lend(b.system.spawn(echo), b, a)
  const bad = { list: [new Map([['f', () => {}]])] }

  const seen = []
  for (const ref of [near, far]) {
    const told = t.throws(() => ref.tell('echo', bad), { instanceOf: NotSerializableError })
    const asked = await t.throwsAsync(world.during(ref.ask('echo', bad)), { instanceOf: AskError })
    const { outcome, reason } = asked
    seen.push([told.path, told.message, outcome, reason])
  }

  t.deepEqual(seen[0], seen[1])
  await world.stop()
})

test('before-stop and actors-stopped tasks still have connections', async (t) => {
  const world = new World()
  const [a] = await world.pair()
  const peers: (readonly [phase: StopPhase, peers: number])[] = []
  for (const phase of ['connections-closed', 'actors-stopped', 'before-stop'] as const) {
    a.system.onStop(phase, 'look', () => void peers.push([phase, a.system.peers.length]))
  }

  await world.during(a.system.stop())

  t.deepEqual(peers, [
    ['before-stop', 1],
    ['actors-stopped', 1],
    ['connections-closed', 0],
  ])
  await world.stop()
})

test('a second system cannot use the transport of another, unless that one has never listened', async (t) => {
  const world = new World()
  const transport = world.network.transport('memory://a')
  const rival = await world.node('a')
  await t.throwsAsync(world.node('b', { transport }), { instanceOf: AddressInUseError })
  await world.during(rival.system.stop())

  const first = await world.node('b', { transport })
  await t.throwsAsync(world.node('c', { transport }), { instanceOf: InvalidOptionError, message: /a new transport/ })
  await world.during(first.system.stop())
  await t.throwsAsync(world.node('c', { transport }), { instanceOf: InvalidOptionError, message: /a new transport/ })
  await world.stop()
})

const SERVER = 'memory://server'

type Kind = 'node' | 'page'

/** Starts a server, and a node or page with it as a seed. */
async function linked(kind: Kind): Promise<{ world: World; dialler: Node<ClientSystem> }> {
  const world = new World()
  await world.node('server')
  return { world, dialler: await dialling(world, kind) }
}

function dialling(world: World, kind: Kind, secret?: string): Promise<Node<ClientSystem>> {
  const seeds = [SERVER]
  if (secret === undefined) return kind === 'node' ? world.node('dialler', { seeds }) : world.page('dialler', { seeds })
  return kind === 'node'
    ? world.node('dialler', { seeds, secret })
    : world.page('dialler', { seeds, secret: proofs(secret) })
}

/** Advances the time, and cuts each link after `livedMs`. */
async function cutEach(world: World, dialler: Node<ClientSystem>, livedMs: number, untilMs: number): Promise<void> {
  for (let cut = 0; world.time.clock.now() < untilMs; await world.time.advance(10)) {
    const { length } = eventsOf(dialler, 'peer-up')
    if (length === cut) continue
    cut = length
    await world.time.advance(livedMs)
    world.network.cut(SERVER, 'memory://dialler')
    world.network.restore(SERVER, 'memory://dialler')
  }
}

for (const kind of ['node', 'page'] as const) {
  for (const livedMs of [0, 60, 900, 2_000]) {
    test(`a ${kind} dials less and less often if each link ends after ${livedMs} ms`, async (t) => {
      const { world, dialler } = await linked(kind)

      await cutEach(world, dialler, livedMs, 20_000)
      const early = eventsOf(dialler, 'peer-up').length
      await cutEach(world, dialler, livedMs, 60_000)
      const late = eventsOf(dialler, 'peer-up').length - early

      t.true(early >= 3 && early <= 12, `${early} links in the first 20 s`)
      // It must not stop dialling either.
      t.true(late >= 3 && late <= 12, `${late} links in the next 40 s`)
      t.deepEqual(eventsOf(dialler, 'peer-down'), [])
      await world.stop()
    })
  }
}

for (const kind of ['node', 'page'] as const) {
  slowTest(`a ${kind} dials less and less often if the server keeps restarting`, async (t) => {
    const world = new World()
    const dialler = await dialling(world, kind)
    for (let runs = 0; world.time.clock.now() < 60_000; runs = eventsOf(dialler, 'peer-up').length) {
      const server = await world.node('server')
      await world.until('link', () => eventsOf(dialler, 'peer-up').length > runs)
      await world.during(server.system.stop())
    }
    const { length } = eventsOf(dialler, 'peer-up')

    t.true(length >= 6 && length <= 16, `${length} links in 60 s`)
    await world.stop()
  })

  test(`a ${kind} dials at once after a link that has lasted`, async (t) => {
    const { world, dialler } = await linked(kind)
    await cutEach(world, dialler, 60, 30_000)
    await world.until('link', () => dialler.system.peers.length === 1)
    await world.time.advance(10_000)
    const links = eventsOf(dialler, 'peer-up').length
    world.network.cut(SERVER, 'memory://dialler')
    world.network.restore(SERVER, 'memory://dialler')

    await world.time.advance(150)

    t.is(eventsOf(dialler, 'peer-up').length, links + 1)
    await world.stop()
  })
}

for (const kind of ['node', 'page'] as const) {
  test(`a ${kind} dials less and less often if its secret is no longer accepted`, async (t) => {
    const world = new World()
    const before = await world.node('server', { secret: 'the first one of them' })
    const dialler = await dialling(world, kind, 'the first one of them')
    await world.until('link', () => dialler.system.peers.length === 1)
    world.kill(before)
    const server = await world.node('server', { secret: 'another one by now' })

    await world.time.advance(60_000)
    const early = eventsOf(server, 'link-refused').length
    await world.time.advance(240_000)
    const late = eventsOf(server, 'link-refused').length - early

    t.true(early <= 20, `${early} refusals in the first minute`)
    t.true(late <= 12, `${late} refusals in the next 4 minutes`)
    await world.stop()
  })
}

interface Service {
  name: () => string
}
const Service = protocol<Service>('service')

/** Two nodes that offer a service, and another node or page connected with both. */
async function twoServiceNodes(
  kind: 'node' | 'page',
  membership = false,
): Promise<{ world: World; asker: Node<ClientSystem> }> {
  const world = new World()
  const options = { membership, seeds: ['memory://one'], expose: [Service] }
  for (const name of ['one', 'two']) {
    const { system } = await world.node(name, options)
    system.register(Service, system.spawn(actor(Service, () => ({ name: () => name }))))
  }
  const seeds = ['memory://one', 'memory://two']
  const asker =
    kind === 'node' ? await world.node('asker', { membership, seeds }) : await world.page('asker', { seeds })
  await world.until('services', () => asker.system.findAll(Service).length === 2)
  return { world, asker }
}

for (const [title, kind, membership] of [
  ['a node', 'node', false],
  ['a member', 'node', true],
  ['a page', 'page', false],
] as const) {
  test(`${title} finds a reachable actor first, and an unreachable one if there is no other`, async (t) => {
    const { world, asker } = await twoServiceNodes(kind, membership)
    const { system } = asker
    const first = await system.find(Service)
    const lost = await world.during(first.ask('name'))
    const other = lost === 'one' ? 'two' : 'one'

    world.network.cut(`memory://${lost}`, 'memory://asker')
    await world.time.advance(1)
    t.is(await world.during((await system.find(Service)).ask('name')), other)
    t.is(system.findAll(Service).length, 2)
    world.network.cut(`memory://${other}`, 'memory://asker')
    await world.time.advance(1)

    t.is(await system.find(Service), first)
    await world.stop()
  })

  test(`${title} updates a subscription to reachable actors when a connection changes`, async (t) => {
    const { world, asker } = await twoServiceNodes(kind, membership)
    const lists: number[] = []
    interface Chooser {
      near: (refs: readonly Ref<Service>[]) => void
    }
    const chooser = actor(protocol<Chooser>('chooser'), (ctx) => {
      ctx.subscribe(Service, 'near', { reachable: true })
      return { near: (refs) => void lists.push(refs.length) }
    })
    asker.system.spawn(chooser)
    await world.time.advance(1)
    world.network.cut('memory://one', 'memory://asker')
    await world.time.advance(1)
    world.network.restore('memory://one', 'memory://asker')
    await world.until('link', () => asker.system.peers.length === 2)
    await world.time.advance(1)

    t.deepEqual([lists[0], lists.at(-1)], [2, 2])
    t.true(lists.includes(1))
    await world.stop()
  })
}

test('a producer takes another consumer when the connection to its own is lost for a second', async (t) => {
  const world = new World()
  const Orders = protocol<Consumer<number>>('orders')
  const Shop = protocol<{ order: (n: number) => void }>('shop')
  const handled: Record<string, number[]> = { one: [], two: [] }
  for (const name of ['one', 'two']) {
    const { system } = await world.node(name)
    const target = system.spawn(actor(Shop, () => ({ order: (n) => void handled[name]!.push(n) })))
    system.register(Orders, system.spawn(consumer({ target, message: 'order' })))
  }
  const { system } = await world.node('buyer', { seeds: ['memory://one', 'memory://two'] })
  await world.until('consumers', () => system.findAll(Orders).length === 2)
  const orders = system.spawn(producer<number>({ id: 'buyer', consumer: Orders }))
  await world.during(orders.ask('send', 1))
  const [used, other] = handled.one!.length > 0 ? ['one', 'two'] : ['two', 'one']

  world.network.cut(`memory://${used}`, 'memory://buyer')

  t.is(await world.during(orders.ask('send', 2), 2_000), 2)
  t.deepEqual([handled[used!], handled[other!]], [[1], [2]])
  await world.stop()
})

test('the error of find says that no other node is connected', async (t) => {
  const world = new World()
  const failure = async (node: Node<ClientSystem>): Promise<string> => {
    const error = await t.throwsAsync(world.during(node.system.find(Service, { timeoutMs: 50 })))
    return error.message
  }

  t.regex(await failure(await world.node('a')), /not connected to any other node: set `seeds`, or call/)
  t.regex(await failure(await world.node('b', { seeds: ['memory://nobody'] })), /none of its `seeds` has answered/)
  t.regex(await failure(await world.page('page')), /not connected to a server/)
  t.regex(await failure(await world.node('c', { seeds: ['memory://a'] })), /; register one, or connect to its node/)
  await world.stop()
})

/** Starts nodes one second apart. Each has the first one as its seed. */
async function start(world: World, names: readonly string[], membership: boolean): Promise<void> {
  for (const name of names) {
    await world.node(name, { membership, seeds: ['memory://a'] })
    await world.time.advance(1_000)
  }
}

for (const membership of [true, false]) {
  const kind = membership ? 'members' : 'nodes without membership'

  test(`ready waits for the given number of ${kind}, this one included`, async (t) => {
    const world = new World()
    const { system } = await world.node('a', { membership })
    const waits: string[] = []
    for (const members of [1, 2, 3]) void system.ready({ members }).then(() => waits.push(`${members}`))
    await world.until('the first', () => waits.length > 0)
    t.deepEqual(waits, ['1'])

    await start(world, ['b', 'c'], membership)
    await world.until('the others', () => waits.length === 3)

    await world.during(system.ready())
    t.deepEqual(waits, ['1', '2', '3'])
    await world.stop()
  })

  test(`ready rejects with the connected ${kind} after its timeout, and when the system stops`, async (t) => {
    const world = new World()
    const { system } = await world.node('a', { membership })
    await start(world, ['b'], membership)
    await world.during(system.ready({ members: 2 }))

    const late = await t.throwsAsync(world.during(system.ready({ members: 3, timeoutMs: 200 })), {
      instanceOf: NotReadyError,
      message: /^only 2 of 3 nodes were ready after 200 ms: a, b;/,
    })
    t.deepEqual(late?.members, ['a', 'b'])
    const stopped = t.throwsAsync(system.ready({ members: 3 }), {
      instanceOf: SystemStoppedError,
      message: /wait for 3 nodes; current nodes: a, b$/,
    })
    await world.stop()
    await stopped
    await t.throwsAsync(system.ready(), { instanceOf: SystemStoppedError })
  })
}

test('ready counts no clients, and rejects wrong options', async (t) => {
  const world = new World()
  const { system } = await world.node('a')
  await world.connect(await world.page('page'), { system, events: [] })

  await t.throwsAsync(world.during(system.ready({ members: 2, timeoutMs: 100 })), { message: /^only 1 of 2 nodes/ })
  await t.throwsAsync(system.ready({ members: 0 }), { code: 'INVALID_OPTION' })
  await t.throwsAsync(system.ready({ member: 2 } as object), { code: 'UNKNOWN_OPTION' })
  await world.stop()
})

test('both nodes warn once if only one of them has the option membership', async (t) => {
  for (const memberDials of [true, false]) {
    const world = new World()
    const warnings: string[] = []
    const log =
      (name: string): LogSink =>
      (level, _path, message) =>
        void (level === 'warn' && warnings.push(`${name}: ${message}`))
    await world.node('a', { membership: !memberDials, log: log('a') })
    const b = await world.node('b', { membership: memberDials, seeds: ['memory://a'], log: log('b') })
    await world.page('page', { seeds: ['memory://a'] })
    await world.until('link', () => b.system.peers.length === 1)
    world.network.cut('memory://a', 'memory://b')
    world.network.restore('memory://a', 'memory://b')
    await world.time.advance(5_000)

    const [member, other] = memberDials ? ['b', 'a'] : ['a', 'b']
    t.deepEqual(
      warnings.toSorted(),
      [
        `${member}: ${other} at memory://${other} lacks the "membership" option: `,
        `${other}: ${member} at memory://${member} has the "membership" option, but this node does not: `,
      ]
        .map(
          (line) => `${line}the nodes are connected but do not form a cluster; set membership on all nodes or on none`,
        )
        .toSorted(),
    )
    await world.stop()
  }
})
