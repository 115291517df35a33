// Tests of clients that return after they, or their server, were marked as down.
import { actor, exposed, protocol } from '@troupe/core'
import { consumer, producer } from '@troupe/core/cluster'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { clientOf } from '../../testing/network/raw-peer.ts'
import { eventsOf, Recorder, recorder, World, watcher } from '../../testing/network/world.ts'

const Desk = protocol('desk')
const GRACE_MS = 3_000
/** A token is `caller/session`. */
const bySession = ({ token }) => (token ? { id: token.split('/')[0], session: token.split('/')[1] } : null)

const expose = [exposed(Desk, { messages: ['who', 'keep', 'lend'] })]

async function setUp(t, kind, { server: serverOptions, ...options } = {}) {
  const world = new World()
  t.teardown(() => world.stop())
  /** The refs that clients have sent. */
  const kept = []
  const serve = async (name) => {
    const node = await world.node(name, { admit: bySession, expose, clientGraceMs: GRACE_MS, ...serverOptions })
    const desk = actor(Desk, (ctx) => ({
      who: () => ctx.caller.id,
      keep: (ref) => kept[kept.push(ref) - 1],
      lend: () => recorder(node).ref,
    }))
    node.system.register(Desk, node.system.spawn(desk))
    return node
  }
  const server = await serve('server')
  const login = { token: 'ada' }
  const own = { seeds: ['memory://server'], token: () => login.token, disconnectGraceMs: GRACE_MS, ...options }
  const client = await (kind === 'page' ? world.page('client', own) : world.node('client', { role: 'client', ...own }))
  const desk = await world.during(client.system.find(Desk))
  const ask = (name, payload) => world.during(desk.ask(name, payload).catch((error) => error))
  const offline = async (ms) => {
    world.network.cut('memory://client', 'memory://server')
    await world.time.advance(ms)
    world.network.restore('memory://client', 'memory://server')
    await world.time.advance(3_000)
  }
  const refusals = () => eventsOf(client, 'link-refused').map(({ code }) => code)
  return { world, server, serve, client, login, kept, ask, offline, refusals }
}

for (const kind of ['page', 'client']) {
  for (const [side, options] of Object.entries({
    'both sides': {},
    'only the server': { disconnectGraceMs: 60_000 },
    'only the client': { server: { clientGraceMs: 60_000 } },
  }))
    test(`${kind}: a client starts a new session after ${side} gave up, and the old one stays dead`, async (t) => {
      const { world, server, client, kept, ask, offline, refusals } = await setUp(t, kind, options)
      const { uid } = client.system
      const own = recorder(client)
      for (let round = 0; round < 2; round++) {
        t.is(await ask('keep', own.ref), own.ref)
        const lent = await ask('lend')
        const watchers = [watcher(server, kept[round]), watcher(client, lent)]
        await world.time.advance(10)
        await offline(5_000)
        t.deepEqual(
          watchers.map(({ reasons }) => reasons),
          [['node-down'], ['node-down']],
        )
        await t.throwsAsync(world.during(lent.ask('echo', 1)), { code: 'ASK_NOT_SENT' })
      }
      await ask('keep', own.ref)
      for (const [number, ref] of kept.entries()) ref.tell('note', number)
      await world.time.advance(10)
      const told = kind === 'page' ? ['quarantined', 'quarantined'] : []
      t.deepEqual([own.noted, refusals(), client.system.uid], [[2], told, uid])
    })

  test(`${kind}: a return to one server leaves the session with another one alone`, async (t) => {
    const { world, serve, client, ask, offline } = await setUp(t, kind)
    const other = await serve('other')
    await world.connect(client, other)
    await offline(5_000)
    t.is(await ask('who'), 'ada')
    t.deepEqual(
      other.events.map(({ type }) => type),
      ['peer-up'],
    )
  })

  test(`${kind}: a client that has missed the first welcome of its new session still drops the old one`, async (t) => {
    const { world, server, client, ask, offline } = await setUp(t, kind, { disconnectGraceMs: 60_000 })
    const { reasons } = watcher(client, await ask('lend'))
    const raw = await world.raw('raw')
    const hellos = []
    raw.onFrame = (frame) => void hellos.push(frame)
    client.system.connect(raw.address, { timeoutMs: 10 }).catch(() => {})
    await world.time.advance(20)
    world.network.cut('memory://client', 'memory://server')
    await world.time.advance(5_000)
    // The same hello over another link starts the session, and its welcome does not reach the client.
    const link = await raw.join(server.system.address, { ...clientOf(hellos[0].key), token: 'ada', down: '' })
    t.like(link.frames[0], { isNew: true })
    link.close()
    world.network.restore('memory://client', 'memory://server')
    await offline(0)
    await world.until('a connection', () => client.system.peers.length === 1)
    await world.time.advance(10)
    t.deepEqual([reasons, await ask('who')], [['node-down'], 'ada'])
  })

  for (const awayMs of [0, 5_000])
    test(`${kind}: a client that returns as another caller after ${awayMs} ms is refused once, and inherits nothing`, async (t) => {
      const { world, client, login, kept, ask, offline, refusals } = await setUp(t, kind)
      const own = recorder(client)
      await ask('keep', own.ref)
      login.token = 'eve'
      await offline(awayMs)
      kept[0].tell('note', 1)
      await world.time.advance(10)
      t.deepEqual([refusals(), await ask('who'), own.noted], [['quarantined'], 'eve', []])
    })

  slowTest(
    `${kind}: a revoked client stays out with the same credential or session, and returns after a sign-in`,
    async (t) => {
      for (const [before, after, returns] of [
        ['ada', 'ada', false],
        ['ada/1', 'ada/1/refreshed', false],
        ['ada/1', 'ada/2', true],
        ['ada/1', 'bob/1', true],
      ]) {
        const { world, server, client, login, kept, ask, offline, refusals } = await setUp(t, kind)
        login.token = before
        await offline(0)
        const own = recorder(client)
        await ask('keep', own.ref)
        login.token = after
        await world.during(server.system.revoke({ id: 'ada' }))
        await world.time.advance(30_000)
        kept[0].tell('note', 1)
        await world.time.advance(10)
        t.deepEqual([refusals()[0], client.system.peers.length === 1, own.noted], ['denied', returns, []], after)
      }
    },
  )

  slowTest(`${kind}: a client returns within 15 s after a sign-in, however long it was denied`, async (t) => {
    const { world, server, client, login, ask } = await setUp(t, kind)
    login.token = undefined
    await world.during(server.system.revoke({ id: 'ada' }))
    await world.time.advance(300_000)
    login.token = 'ada'
    await world.time.advance(15_000)
    t.deepEqual([client.system.peers.length, await ask('who')], [1, 'ada'])
  })

  for (const [fault, fail] of Object.entries({
    throws: () => Promise.reject(new Error('the token service is down')),
    hangs: () => new Promise(() => {}),
  }))
    slowTest(
      `${kind}: a client returns after its token function ${fault} for minutes, and find names the cause`,
      async (t) => {
        let isBroken = false
        const { world, client, ask, offline } = await setUp(t, kind, { token: () => (isBroken ? fail() : 'ada') })
        isBroken = true
        await offline(0)
        await world.time.advance(180_000)
        await t.throwsAsync(world.during(client.system.find(Recorder, { timeoutMs: 10 })), {
          message: /service is down|`token` timed/,
        })
        isBroken = false
        await world.time.advance(35_000)
        t.is(await ask('who'), 'ada')
      },
    )
}

const LENDERS = {
  'sends its ref again': ({ client, desk, ref }) =>
    client.system.events.subscribe(({ type }) => {
      if (type === 'peer-up') void client.system.find(Desk).then((fresh) => fresh.tell('keep', ref))
    }) && desk.tell('keep', ref),
  'has stopped that actor': ({ client, desk, ref }) => desk.tell('keep', ref) && client.system.stop(ref),
  'has given its ref only to another server': async ({ world, serve, client, desk, ref }) => {
    await world.connect(client, await serve('other'))
    await world.time.advance(100)
    client.system
      .findAll(Desk)
      .find(({ id }) => id !== desk.id)
      .tell('keep', ref)
  },
}

for (const [what, lend] of Object.entries(LENDERS))
  test(`a page that returns after its grace is not told to reload if it ${what}`, async (t) => {
    const scene = await setUp(t, 'page')
    const { world, client, kept, offline, refusals } = scene
    const lent = lend({ ...scene, desk: client.system.findAll(Desk)[0], ref: recorder(client).ref })
    await (what.includes('another') ? lent : world.time.advance(10))
    await world.time.advance(100)
    t.is(kept.length, 1)
    await offline(5_000)
    t.deepEqual([eventsOf(client, 'peer-down').length, refusals()], [1, []])
  })

test('a producer delivers to the consumer of a client that has returned', async (t) => {
  const { world, server, client, kept, ask, offline } = await setUp(t, 'client')
  const target = recorder(client)
  await offline(5_000)
  await ask('keep', client.system.spawn(consumer({ target: target.ref, message: 'note' })))

  await world.during(server.system.spawn(producer({ id: 'server', consumer: kept[0] })).ask('send', 1))

  t.deepEqual(target.noted, [1])
})
