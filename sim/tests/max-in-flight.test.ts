// [slow] The option `maxInFlight` of actors and entities.
import { actor, bounded, InvalidOptionError, protocol } from '@troupe/core'
import { entities, entity, memoryEngine, store } from '@troupe/data'
import { balancer, node as hostOf, RoundRobin } from '@troupe/strategies'
import { World } from '@troupe/testkit'
import test from 'ava'
import { faultsOf } from '../../packages/console/src/cluster-view.ts'
import { appearInConsole } from '../../packages/console/src/console.ts'

const QUERY_MS = 100
const range = (length) => Array.from({ length }, (_, i) => i)

/** Each node has a pool of two connections, and counts the queries that use it or wait for it. */
async function start(names = ['a'], options = {}) {
  const world = new World({ seed: 1, mode: 'fifo', trap: false, turnLimitMs: 60_000 })
  for (const name of names)
    world.add(name, async (node) => {
      const engine = node.outside(memoryEngine)
      store(await node.createSystem({ membership: engine.membership, log: false, ...options }), { engine })
    })
  await world.start()
  await world.advance(3_000)
  const nodes = [...world.nodes.values()].map(({ system }) => {
    const sleep = (ms) => new Promise((resolve) => system.after(ms, resolve))
    const idleAfter = [Promise.resolve(), Promise.resolve()]
    const pool = { open: 0, most: 0, started: 0 }
    const query = async () => {
      pool.most = Math.max(pool.most, ++pool.open)
      const connection = pool.started++ % 2
      idleAfter[connection] = idleAfter[connection].then(() => sleep(QUERY_MS))
      await idleAfter[connection]
      pool.open--
    }
    return { system, sleep, pool, query }
  })
  return { world, nodes, ...nodes[0] }
}

/** Each runs a type on all nodes, and returns `refOf(key, node)`. */
const KINDS = {
  async actors({ world, nodes }, id, setup, options) {
    for (const node of nodes) {
      const definition = actor(id, (ctx) => setup(ctx, node), options)
      for (const _ of range(300))
        node.system.register(protocol(`${id}-${nodes.indexOf(node)}`), node.system.spawn(definition))
    }
    await world.advance(1_000)
    return (key, { system } = nodes[0]) => system.findAll(protocol(`${id}-${key % nodes.length}`))[key % 300]
  },
  async entities({ world, nodes }, id, setup, options) {
    const all = nodes.map((node) =>
      entities(
        node.system,
        entity(protocol(id), (ctx) => setup(ctx, node), options),
      ),
    )
    await world.advance(5_000)
    return (key, node = nodes[0]) => all[nodes.indexOf(node)].get(`${key}`)
  },
}

/** The two ways of the manual. Each returns a setup and its options, for handlers that also wait for an API. */
const ADVICE = {
  'a limit scaled by the time of its handlers': ({ query, sleep }, apiMs) => [
    () => ({ load: () => query().then(() => sleep(apiMs)) }),
    { maxInFlight: Math.ceil((2 * (QUERY_MS + apiMs)) / QUERY_MS) },
  ],
  'a limit on one actor for the queries': ({ system, query, sleep }, apiMs) => {
    const db = system.spawn(actor('db', () => ({ query }), { interleave: ['query'], maxInFlight: 2 }))
    return [(ctx) => ({ load: () => ctx.ask(db, 'query').then(() => sleep(apiMs)) }), {}]
  },
}

for (const [way, advise] of Object.entries(ADVICE))
  for (const apiMs of [50, 400, 1_200])
    test.serial(`${way} fails no healthy request, and keeps the pool busy, beside an API of ${apiMs} ms`, async (t) => {
      const scene = await start()
      const refOf = await KINDS.entities(scene, 'user', ...advise(scene, apiMs))
      const request = (index) => refOf(index).ask('load')
      t.deepEqual((await scene.world.offer({ perSecond: 19, forMs: 42_000, request })).failures, {})
      const peak = await scene.world.offer({ perSecond: 40, warmUpMs: 20_000, forMs: 30_000, request })
      t.true(peak.perSecond >= 18, JSON.stringify(peak))
    })

for (const [kind, define] of Object.entries(KINDS)) {
  test.serial(`${kind} with maxInFlight keep a shared pool at its capacity, and recover (law 22)`, async (t) => {
    const scene = await start()
    const refOf = await define(scene, 'user', () => ({ load: scene.query }), { maxInFlight: 2 })
    const request = (index) => refOf(index).ask('load', undefined, { timeoutMs: 2_000 })
    const peak = await scene.world.offer({ perSecond: 60, warmUpMs: 4_000, forMs: 10_000, request })
    t.true(peak.perSecond >= 18, JSON.stringify(peak))
    t.is(scene.pool.most, 2)
    t.deepEqual((await scene.world.offer({ perSecond: 15, forMs: 2_000, request })).failures, {})
  })

  test.serial(`${kind} with maxInFlight finish requests that ask twice in an overload (law 22)`, async (t) => {
    const scene = await start()
    const stock = scene.system.spawn(actor('stock', (ctx) => ({ step: () => ctx.sleep(25) })))
    const setup = (ctx) => ({ buy: () => ctx.ask(stock, 'step').then(() => ctx.ask(stock, 'step')) })
    const refOf = await define(scene, 'cart', setup, { maxInFlight: 4 })
    const request = (index) => refOf(index).ask('buy', undefined, { timeoutMs: 2_000 })
    const report = await scene.world.offer({ perSecond: 60, warmUpMs: 4_000, forMs: 15_000, request })
    t.true(report.perSecond >= 18, JSON.stringify(report))
  })

  test.serial(
    `${kind} whose asks expire inside handlers get a warning and a fault that name maxInFlight`,
    async (t) => {
      const lines = []
      const scene = await start(['a'], { askTimeoutMs: 1_000, log: (_level, _path, line) => lines.push(line) })
      appearInConsole(scene.system)
      const refOf = await define(scene, 'user', () => ({ load: scene.query }))
      await scene.world.offer({ perSecond: 30, forMs: 15_000, request: (index) => refOf(index).ask('load') })
      t.regex(lines.join('\n'), /"user" is overloaded.*"maxInFlight"/)
      const faults = await scene.world.during(faultsOf(scene.system))
      t.regex(faults.find((fault) => fault.kind === 'overloaded').remedy, /"maxInFlight" of user/)
    },
  )

  for (const way of ['ctx.ask', 'ref.ask', 'a type without a limit', 'a type with a limit'])
    test.serial(`${kind} with maxInFlight ask each other across nodes, through ${way} (law 22)`, async (t) => {
      const scene = await start(['a', 'b'])
      const pass = (_, node) => ({ pass: (to) => node.sleep(5).then(() => refOf(to, node).ask('credit')) })
      const relayOf = await define(scene, 'relay', pass, way === 'a type with a limit' ? { maxInFlight: 1 } : {})
      const setup = (ctx, node) => ({
        async transfer(to) {
          await node.query()
          if (way === 'ctx.ask') await ctx.ask(refOf(to, node), 'credit')
          else if (way === 'ref.ask') await refOf(to, node).ask('credit')
          else await relayOf(to + 1, node).ask('pass', to)
        },
        credit: node.query,
      })
      const refOf = await define(scene, 'account', setup, { maxInFlight: 1 })
      // Each receiver already has a new request in its mailbox, and each relay waits for an account.
      const asks = [
        ...range(8).map((key) => refOf(key).ask('transfer', 21 + (key % 3))),
        ...range(3).map((key) => refOf(21 + key).ask('credit')),
        ...range(4).map((key) => relayOf(50 + key).ask('pass', 60 + key)),
      ]
      await t.notThrowsAsync(scene.world.during(Promise.all(asks)))
      t.true(scene.nodes.every(({ pool }) => pool.most <= 2))
    })

  test.serial(`${kind} with maxInFlight limit the asks that one of them sends to all others (law 22)`, async (t) => {
    const scene = await start()
    const setup = (ctx) => ({
      load: scene.query,
      all: () => Promise.all(range(30).map((i) => ctx.ask(refOf(1 + i), 'load'))),
    })
    const refOf = await define(scene, 'user', setup, { maxInFlight: 2 })
    await scene.world.during(refOf(0).ask('all'))
    t.like(scene.pool, { started: 30, most: 2 })
  })

  test.serial(`${kind} with maxInFlight ask an actor that is waiting for one of them (law 22)`, async (t) => {
    const scene = await start()
    const relay = scene.system.spawn(actor('relay', (ctx) => ({ pass: () => ctx.ask(refOf(99), 'load'), ping() {} })))
    const setup = (ctx) => ({ load: scene.query, work: () => scene.query().then(() => ctx.ask(relay, 'ping')) })
    const refOf = await define(scene, 'user', setup, { maxInFlight: 2 })
    const asks = [...range(20).map((key) => refOf(key).ask('work')), scene.sleep(50).then(() => relay.ask('pass'))]
    await t.notThrowsAsync(scene.world.during(Promise.all(asks)))
  })

  test.serial(`${kind} keep their maxInFlight for the asks of another limited type (law 22)`, async (t) => {
    const scene = await start()
    const auth = scene.system.spawn(actor('auth', (ctx) => ({ check: () => ctx.sleep(1) })))
    const refOf = await define(scene, 'user', (ctx) => ({ load: () => ctx.ask(auth, 'check').then(scene.query) }), {
      maxInFlight: 2,
    })
    const all = () => Promise.all(range(30).map((key) => refOf(key).ask('load')))
    await scene.world.during(scene.system.spawn(actor('front', () => ({ all }), { maxInFlight: 1 })).ask('all'))
    t.like(scene.pool, { started: 30, most: 2 })
  })

  test.serial(`${kind} with maxInFlight free the slots of handlers that fail or hang (law 22)`, async (t) => {
    const scene = await start()
    const setup = () => ({
      load: scene.query,
      fail: () => Promise.reject(new Error('no')),
      hang: () => new Promise(() => {}),
    })
    const refOf = await define(scene, 'user', setup, { maxInFlight: 1 })
    const outcomeOf = (key, name) =>
      scene.world.during(
        refOf(key)
          .ask(name)
          .then(
            () => 'ok',
            ({ reason }) => reason,
          ),
      )
    t.not(await outcomeOf(0, 'fail'), 'ok')
    t.is(await outcomeOf(1, 'load'), 'ok')
    t.deepEqual([await outcomeOf(2, 'hang'), await outcomeOf(3, 'load')], ['timeout', 'timeout'])
    refOf(4).tell('load')
    await scene.world.advance(30_000)
    t.is(scene.pool.started, 2)
  })
}

test.serial('maxInFlight counts interleaved handlers, also behind a node (law 22)', async (t) => {
  const { world, system, pool, query } = await start()
  const ref = system.spawn(hostOf(actor('service', () => ({ load: query }), { interleave: ['load'], maxInFlight: 2 })))
  const report = await world.offer({ perSecond: 40, warmUpMs: 10_000, forMs: 10_000, request: () => ref.ask('load') })
  t.true(report.perSecond >= 18, JSON.stringify(report))
  t.is(pool.most, 2)
})

for (const way of ['node', 'balancer', 'offer'])
  test.serial(`actors with maxInFlight reach each other without a delay, by ${way} (law 22)`, async (t) => {
    const { world, system } = await start()
    const send = () => target[way === 'offer' ? 'offer' : 'ask']('put')
    const user = actor('user', (ctx) => ({ put: () => ctx.sleep(1), work: () => Promise.all(range(3).map(send)) }), {
      maxInFlight: 2,
    })
    const sibling = system.spawn(user, { mailbox: bounded({ capacity: 1 }) })
    const target = {
      node: system.spawn(hostOf(user, { maxInFlight: 1 })),
      balancer: system.spawn(balancer({ targets: [sibling], strategy: new RoundRobin(), maxInFlight: 1 })),
      offer: sibling,
    }[way]
    const asks = range(6).map(() => system.spawn(user).ask('work', undefined, { timeoutMs: 90 }))
    await t.notThrowsAsync(world.during(Promise.all(asks)))
  })

test.serial('maxInFlight keeps all offers and their order (law 22)', async (t) => {
  const { world, system, pool, query } = await start()
  const definition = actor('sink', (_, seen) => ({ put: (n) => query(seen.push(n)) }), { maxInFlight: 1 })
  const fill = async (seen) => {
    const ref = system.spawn(definition, { args: seen, mailbox: bounded({ capacity: 2 }) })
    for (const n of range(10)) await ref.offer('put', n)
    await system.stop(ref, { drain: true })
    return seen
  }
  t.deepEqual(await world.during(Promise.all([fill([]), fill([])])), [range(10), range(10)])
  t.is(pool.most, 1)
})

test.serial('an actor that is killed, stopped or suspended keeps no slot (law 22)', async (t) => {
  const { world, system } = await start()
  const definition = actor('user', () => ({ ping() {}, hang: () => new Promise(() => {}) }), { maxInFlight: 1 })
  const [killed, stopped, suspended, last] = range(4).map(() => system.spawn(definition, { stopTimeoutMs: 100 }))
  for (const ref of [killed, stopped, suspended]) ref.tell('hang')
  await world.advance(10)
  system.suspend(suspended)
  await t.notThrowsAsync(world.during(Promise.all([system.stop(stopped), system.stop(killed), last.ask('ping')])))
})

test('maxInFlight must be a positive integer', (t) => {
  for (const define of [actor, entity])
    for (const maxInFlight of [0, 1.5, '2'])
      t.throws(() => define(protocol('user'), () => ({}), { maxInFlight }), {
        instanceOf: InvalidOptionError,
        message: /maxInFlight/,
      })
})
