import { AskError, type CreateSystemOptions } from '@troupe/core'
import test from 'ava'
import { type Node, Recorder, recorder, World, watcher } from '../../testing/network/world.ts'

/** Nodes that have each other as seeds, and register one actor each. */
async function mesh(world: World, names: string, options: Partial<CreateSystemOptions> = {}): Promise<Node[]> {
  const seeds = [...names].map((name) => `memory://${name}`)
  const nodes: Node[] = []
  for (const name of names) nodes.push(await world.node(name, { seeds, ...options }))
  for (const node of nodes) node.system.register(Recorder, recorder(node).ref)
  await world.time.advance(6_000)
  return nodes
}

/** Cuts the links between two groups of nodes for 30 s, and then waits for 5 s. */
async function partition(world: World, left: string, right: string): Promise<void> {
  const links = [...left].flatMap((a) => [...right].map((b) => [`memory://${a}`, `memory://${b}`] as const))
  for (const [a, b] of links) world.network.cut(a, b)
  await world.time.advance(30_000)
  for (const [a, b] of links) world.network.restore(a, b)
  await world.time.advance(5_000)
}

/** The number of registered actors that answer each node. */
async function answers(world: World, nodes: readonly Node[]): Promise<number[]> {
  const asks = nodes.map(({ system }) => Promise.all(system.findAll(Recorder).map((ref) => ref.ask('echo', 1))))
  return (await world.during(Promise.all(asks))).map(({ length }) => length)
}

function rejoined(nodes: readonly Node[]): string {
  return nodes.flatMap(({ system }) => (system.uid.includes('~') ? system.name : [])).join('')
}

for (const [small, large] of [
  ['c', 'abde'],
  ['a', 'bc'],
  ['c', 'ab'],
  ['bd', 'ace'],
] as const)
  test(`only the smaller side of a partition rejoins, each time: ${small} | ${large}`, async (t) => {
    const world = new World()
    const nodes = await mesh(world, [...small, ...large].sort().join(''))
    for (let round = 0; round < 2; round++) {
      await partition(world, small, large)
      t.deepEqual(new Set(await answers(world, nodes)), new Set([nodes.length]))
      t.is(rejoined(nodes), small)
    }
    await world.stop()
  })

test('one end of a link that was cut rejoins, although a third node holds refs', async (t) => {
  const world = new World()
  const nodes = await mesh(world, 'abc')
  await partition(world, 'a', 'b')

  t.deepEqual(await answers(world, nodes), [3, 3, 3])
  await world.stop()
})

test('nodes that were each cut off alone all come back, although they meet each other first', async (t) => {
  const world = new World()
  const nodes = await mesh(world, 'abcde')
  const links = [...'abc'].flatMap((a) => [...'de'].map((b) => [`memory://${a}`, `memory://${b}`] as const))
  for (const [a, b] of links) world.network.cut(a, b)
  world.network.cut('memory://b', 'memory://c')
  await partition(world, 'a', 'bc')
  world.network.restore('memory://b', 'memory://c')
  for (const [a, b] of links) world.network.restore(a, b)
  await world.time.advance(4_000)

  t.deepEqual(await answers(world, nodes), [5, 5, 5, 5, 5])
  // Once they have met, they are the larger side.
  t.notRegex(rejoined(nodes), /a/)
  await world.stop()
})

test('a ref whose watcher was told node-down stays dead on both sides, and find returns a new one', async (t) => {
  const world = new World()
  const nodes = await mesh(world, 'ab')
  const refs = nodes.map(({ system }) => system.findAll(Recorder).find(({ address }) => address !== system.address)!)
  const watchers = nodes.map((node, i) => watcher(node, refs[i]!))
  await partition(world, 'a', 'b')

  t.deepEqual(await answers(world, nodes), [2, 2])
  for (const { reasons } of watchers) t.deepEqual(reasons, ['node-down'])
  for (const ref of refs)
    t.like(await t.throwsAsync(world.during(ref.ask('echo', 1)), { instanceOf: AskError }), { reason: 'node-down' })
  await world.stop()
})

test('a node that has not noticed that it is down rejoins when the other one dials it', async (t) => {
  const world = new World()
  const back = await world.node('b', { disconnectGraceMs: 600_000 })
  const transport = world.network.transport('memory://a')
  // Without an address, it cannot be dialled.
  const listen: typeof transport.listen = (...args) => transport.listen(...args).then(() => null)
  const dialling = { name: 'dialling', listen, dial: transport.dial.bind(transport), close: () => transport.close() }
  const front = await world.node('a', { seeds: ['memory://b'], transport: dialling })
  back.system.register(Recorder, recorder(back).ref)
  await world.time.advance(100)
  await partition(world, 'a', 'b')

  t.deepEqual(await answers(world, [front]), [1])
  t.is(rejoined([front, back]), 'b')
  await world.stop()
})

for (const dialler of ['a', 'b'])
  test(`a server keeps its clients, and its only peer rejoins, when ${dialler} dials`, async (t) => {
    const world = new World()
    const server = await world.node('a', { expose: [Recorder], seeds: dialler === 'a' ? ['memory://b'] : [] })
    const worker = await world.node('b', { seeds: dialler === 'b' ? ['memory://a'] : [] })
    const page = await world.page('page', { seeds: ['memory://a'] })
    server.system.register(Recorder, recorder(server).ref)
    const ref = await world.during(page.system.find(Recorder))
    await world.time.advance(2_000)
    await partition(world, 'a', 'b')

    t.is(rejoined([server, worker]), 'b')
    t.deepEqual(await answers(world, [worker]), [1])
    t.is(await world.during(ref.ask('echo', 1)), 1)
    await world.stop()
  })

test('a node that rejoins connects again to a peer that is not its seed', async (t) => {
  const world = new World()
  const server = await world.node('a')
  const worker = await world.node('b', { disconnectGraceMs: 600_000 })
  server.system.register(Recorder, recorder(server).ref)
  await world.connect(worker, server)
  await partition(world, 'a', 'b')
  await world.time.advance(12_000)

  t.deepEqual(await answers(world, [worker]), [1])
  await world.stop()
})

test('a node without membership rejoins for a member, which stays up', async (t) => {
  const world = new World()
  const member = await world.node('a', { membership: true })
  const outsider = await world.node('b', { seeds: ['memory://a'] })
  member.system.register(Recorder, recorder(member).ref)
  await world.time.advance(100)
  await partition(world, 'a', 'b')

  t.deepEqual(await answers(world, [outsider]), [1])
  t.is(rejoined([member, outsider]), 'b')
  t.like(member.system.members[0], { name: 'a', state: 'up' })
  await world.stop()
})

test('a node with other peers rejoins only for a member that keeps its uid', async (t) => {
  const world = new World()
  const nodes = await mesh(world, 'ab')
  const member = await world.raw('c')
  const join = async (uid: string) => (await member.join('memory://a', { uid, rules: 'gossip' })).frames[0]
  await join('first')
  await partition(world, 'a', 'c')
  t.like(await join('first'), { code: 'busy' })
  t.like(await join('second'), { troupe: 'welcome' })
  await partition(world, 'a', 'c')
  t.like(await join('second'), { code: 'busy' })
  t.is(rejoined(nodes), '')

  await world.time.advance(3_000)
  await join('second')
  t.is(rejoined(nodes), 'a')
  await world.stop()
})

test('connected nodes without membership come back to a member from which they were cut off', async (t) => {
  const world = new World()
  const member = await world.node('a', { membership: true })
  const outsiders = await mesh(world, 'bc', { seeds: ['memory://a', 'memory://b'] })
  await partition(world, 'a', 'bc')
  await world.time.advance(10_000)

  for (const { system } of [member, ...outsiders]) t.is(system.peers.length, 2)
  t.is(rejoined([member, ...outsiders]), 'bc')
  await world.stop()
})

test('a member without a store rejoins', async (t) => {
  const world = new World()
  const nodes = await mesh(world, 'abc', { membership: true })
  await partition(world, 'a', 'bc')

  for (const { system } of nodes) t.is(system.members.filter(({ state }) => state === 'up').length, 3)
  t.deepEqual(await answers(world, nodes), [3, 3, 3])
  t.is(rejoined(nodes), 'a')
  await world.stop()
})
