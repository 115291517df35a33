import test from 'ava'
import { eventsOf, recorder, World } from '../../testing/network/world.ts'

/** A node whose resolver maps the keys of `wrong` to other addresses. */
async function misled(world, name, options = {}) {
  const wrong = new Map()
  const transport = world.network.transport(`memory://${name}`)
  const dial = transport.dial.bind(transport)
  const links = new Map()
  transport.dial = async (address, signal) => {
    const link = await dial(wrong.get(address) ?? address, signal)
    if (!wrong.has(address)) links.set(address, link)
    return link
  }
  const node = await world.node(name, { transport, disconnectGraceMs: 60_000, ...options })
  return { ...node, wrong, drop: (address) => links.get(address).close('normal', 'reset') }
}

const STRANGERS = {
  'the dialler itself': async (_, a) => a,
  'another peer': async (world, a) => {
    const c = await world.node('c')
    await world.connect(a, c)
    return c
  },
  'a node of another cluster': (world) => world.node('c', { cluster: 'other' }),
  'a node of another cluster with the same name': (world) => world.node('c'),
}

for (const [who, strangerOf] of Object.entries(STRANGERS))
  test(`a peer is not marked as down, and is dialled again, if its address leads to ${who}`, async (t) => {
    const world = new World()
    const a = await misled(world, 'a')
    // It cannot dial, so only `a` can repair the link.
    const b = await misled(world, 'b')
    b.wrong.set('memory://a', 'memory://gone')
    await world.connect(a, b)
    const echo = await world.lend(recorder(b).ref, b, a)
    const stranger = await strangerOf(world, a)
    const others = () => a.system.peers.map(({ name }) => name).filter((name) => name !== 'b')
    const before = others()

    a.wrong.set('memory://b', stranger.system.address)
    a.drop('memory://b')
    await world.time.advance(20_000)
    t.deepEqual(eventsOf(a, 'peer-down'), [])
    t.deepEqual(others(), before)
    t.is(eventsOf(a, 'peer-up').length, 1 + before.length, 'no link is replaced')
    t.like(eventsOf(a, 'link-refused'), [{ peer: 'memory://b', code: 'misdirected' }])
    t.is(eventsOf(a, 'link-refused').length, 1)

    a.wrong.clear()
    await world.time.advance(10_000)
    t.is(await world.during(echo.ask('echo', 7)), 7)
    await world.stop()
  })

for (const target of ['a', 'c'])
  test(`a seed that has led to ${target === 'a' ? 'this node' : 'another seed'} is dialled again`, async (t) => {
    const world = new World()
    await world.node('b')
    await world.node('c')
    const transport = world.network.transport('memory://a')
    const dial = transport.dial.bind(transport)
    let isStale = true
    transport.dial = (address, signal) =>
      dial(isStale && address === 'memory://b' ? `memory://${target}` : address, signal)
    const a = await world.node('a', { transport, seeds: ['memory://c', 'memory://b'] })
    await world.time.advance(30_000)
    t.is(a.system.peers.length, 1)
    t.true(eventsOf(a, 'link-refused').length <= 1)

    isStale = false
    await world.time.advance(12_000)
    t.deepEqual(a.system.peers.map(({ name }) => name).sort(), ['b', 'c'])
    await world.stop()
  })

test('nodes bootstrap a cluster although each lookup of the seeds takes 6 s', async (t) => {
  const world = new World()
  const addresses = ['memory://a', 'memory://b']
  const lookup = () => new Promise((resolve) => world.time.scheduler.after(6_000, () => resolve(addresses)))
  const options = { seeds: { name: 'slow', lookup }, membership: { minMembers: 2 } }
  const nodes = [await world.node('a', options), await world.node('b', options)]
  await world.time.advance(30_000)
  for (const { system } of nodes)
    t.deepEqual(
      system.members.map(({ state }) => state),
      ['up', 'up'],
    )
  await world.stop()
})
