// [slow]
import { actor, protocol, SeededRandom } from '@troupe/core'
import { times } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { balancer, node as limited, RoundRobin } from '../../balancing/index.ts'
import { cache, MemoryStore } from '../../caching/index.ts'
import { Majority, PrimaryBackup, query, replicaGroup, replicated, Synchronous } from '../../replication/index.ts'
import { GroupSite } from '../../testing/group-site.ts'

const Office = protocol('office')

const office = replicated(Office, (ctx) => {
  const state = ctx.state({ guests: new Map(), draft: 'none' })
  const { guests } = state
  return {
    sell({ seat, guest }) {
      if (guests.has(seat)) throw new Error(`${seat} is taken`)
      const ticket = { guest, code: ctx.random.next(), soldMs: ctx.clock.wall() }
      guests.set(seat, ticket)
      return ticket
    },
    discard: () => delete state.draft,
    ticketOf: query((seat) => guests.get(seat)),
    fields: query(() => Object.keys(state)),
    time: query(() => ctx.clock.wall()),
    late: () => Promise.reject(new Error('late')),
  }
})

const officeSite = (names = 'abc') =>
  new GroupSite(names, ({ system, disk }) => replicaGroup(system, office, { disk })).start()

test('a replicated actor has the same time and random numbers after a failover and a restart (R9)', async (t) => {
  const site = await officeSite()
  const [primary, backup] = await site.roles()
  const first = await site.ask(backup, 'sell', { seat: 'a1', guest: 'ada' })
  await site.world.advance(1_000)
  site.world.crash(primary)
  const second = await site.ask(backup, 'sell', { seat: 'a2', guest: 'bob' })
  t.deepEqual(await site.ask(backup, 'ticketOf', 'a1'), first)
  t.not(second.code, first.code)
  t.true(second.soldMs >= first.soldMs + 1_000)

  await site.world.during(site.world.boot(primary))
  await site.deploy('1')
  t.deepEqual(await site.ask('a', 'ticketOf', 'a2'), second)
  t.true((await site.ask('a', 'time')) >= second.soldMs + 9_000)
})

test('a replicated actor keeps its state and its deleted fields through a snapshot', async (t) => {
  const site = await officeSite()
  await site.ask('a', 'discard')
  for (const name of 'abc') site.refs[name].tell('sell', { seat: name, guest: name })
  const sales = Array.from({ length: 10_000 }, (_, seat) => site.refs.a.ask('sell', { seat, guest: 'x' }))
  const codes = (await site.world.during(Promise.all(sales))).map(({ code }) => code)
  await site.deploy('1')

  t.true(new Set(codes).size > 9_990)
  t.like(await site.ask('b', 'ticketOf', 'c'), { guest: 'c' })
  t.deepEqual(await site.ask('b', 'fields'), ['guests'])
})

test('the ref of a replicated actor works behind a node, a balancer and a cache', async (t) => {
  const site = await officeSite()
  for (const [name, { system }] of site.world.nodes) {
    const front = actor(Office, (ctx) => ({ unhandled: () => ctx.forward(site.refs[name]) }))
    system.register(Office, name === 'a' ? site.refs[name] : system.spawn(limited(front)))
  }
  await site.world.advance(1_000)
  const { system } = site.world.nodes.get('a')
  const offices = system.spawn(balancer({ follow: Office, strategy: new RoundRobin() }))
  const tickets = system.spawn(cache(new MemoryStore(), { load: (seat) => offices.ask('ticketOf', seat) }))

  for (const seat of 'xyz') await site.world.during(offices.ask('sell', { seat, guest: seat }))
  for (const seat of 'zyx') t.like(await site.world.during(tickets.ask('get', seat)), { guest: seat })
})

test('a client reaches the messages of an exposed replicated actor, but not those of its group', async (t) => {
  const world = new World({ seed: 1 })
  world.add('a', async (node) => {
    const system = await node.createSystem({ expose: [Office], log: false })
    system.register(Office, replicaGroup(system, office, { copies: 1 }))
  })
  world.add('page', () => {}, true)
  const [server, page] = await world.during(Promise.all([world.boot('a'), world.boot('page')]))
  const client = await world.during(page.createClient({ seeds: [server.system.address] }))
  const sales = await world.during(client.find(Office))

  t.like(await world.during(sales.ask('sell', { seat: 'a1', guest: 'ada' })), { guest: 'ada' })
  await t.throwsAsync(world.during(sales.ask('$status')))
})

test('a replicated actor gives a handler’s error to the asker, and logs that of a tell', async (t) => {
  const site = await officeSite()
  const sale = { seat: 'a1', guest: 'ada' }
  await site.ask('a', 'sell', sale)

  await t.throwsAsync(site.ask('b', 'sell', sale), { message: /a1 is taken/ })
  await t.throwsAsync(site.ask('b', 'late'), { message: /must be synchronous/ })
  t.is((await t.throwsAsync(site.ask('b', 'refund'))).reason, 'unhandled')
  site.refs.b.tell('sell', sale)
  await site.world.advance(100)
  t.regex(site.logs.join(), /rejected a told "sell".*a1 is taken/)

  site.isolate('b')
  site.refs.b.tell('discard')
  await site.world.advance(6_000)
  t.regex(site.logs.join(), /not confirmed a told "discard"/)
})

for (const stopping of ['c', 'w'])
  test(`a graceful stop of a node ${stopping === 'w' ? 'without' : 'with'} a replica waits for the told writes`, async (t) => {
    const join = ({ system, disk, name }) => replicaGroup(system, office, { disk, holdsCopies: name !== 'w' })
    const site = await new GroupSite('abcw', join).start()
    site.refs[stopping].tell('sell', { seat: 'a1', guest: 'ada' })
    await site.deploy('1', stopping)

    t.like(await site.ask('a', 'ticketOf', 'a1'), { guest: 'ada' })
  })

test('a stop without a primary ends, and logs the told writes that may be lost', async (t) => {
  const site = await officeSite()
  site.isolate('b')
  site.refs.b.tell('discard')
  await site.world.during(site.world.stop('b'))

  t.regex(site.logs.join(), /not confirmed a told "discard"/)
})

test('a primary rejects a message that only newer nodes know, and no replica applies it', async (t) => {
  const definition = (version) =>
    replicated(Office, (ctx) => ctx.state({}) && { old() {}, ...(version !== '1' && { fresh() {} }) })
  const site = await new GroupSite('abc', (node) => replicaGroup(node.system, definition(node.version))).start()
  const [, backup] = await site.roles()
  await site.deploy('2', backup)

  await t.throwsAsync(site.ask(backup, 'fresh'), { message: /update all nodes before you send it/ })
  await site.world.advance(2_000)
  t.notRegex(site.logs.join(), /other results/)
})

test('replicaGroup rejects a definition that cannot be replicated, with a way out', async (t) => {
  const { system } = (await officeSite('a')).world.nodes.get('a')
  const rejects = (setup, message, id = 'x') =>
    t.throws(() => replicaGroup(system, replicated(protocol(id), setup)), { message })

  rejects(() => ({ async save() {} }), /"save".*synchronous/)
  rejects(async () => ({}), /a synchronous function that returns the handlers/)
  rejects((ctx) => ctx.state({ at: new (class Seat {})() }), /an instance of Seat/)
  rejects((ctx) => ctx.state([]), /plain data/)
  rejects((ctx) => ctx.state({}) && ctx.state({}), /called once/)
  rejects(() => ({ sell() {} }), /calls ctx.state/)
  rejects(() => ({ $status() {} }), /the group uses it/)
  rejects(() => ({}), /passed before the definition/, 'shop/office')
  t.throws(() => replicated('office', () => ({})), { message: /protocol\(/ })
  t.notThrows(() => replicaGroup(system, 'second', office))
})

test('a write keeps its random id and its old rule through a kill of all nodes, and one that throws changes nothing (R9)', async (t) => {
  let runs = 0
  const shop = ({ version, name }) =>
    replicated(Office, (ctx) => {
      const state = ctx.state({ orders: [], byId: new Map() })
      return {
        order(cents) {
          const order = { id: `${name}-${++runs}`, cents, isOpen: true }
          state.orders.push(order)
          state.byId.set(order.id, order)
          if (cents > (version === '1' ? 100 : 10)) throw new TypeError('too much')
          return order.id
        },
        cancel: (id) =>
          state.byId.has(id)
            ? Object.assign(state.byId.get(id), { isOpen: false })
            : ctx.replyError(new Error('unknown')),
        all: query(() => state.orders),
      }
    })
  const site = await new GroupSite('abc', (node) => replicaGroup(node.system, shop(node), { disk: node.disk })).start()
  const id = await site.ask('a', 'order', 50)
  await t.throwsAsync(site.ask('b', 'order', 500), { message: /too much/ })
  for (const name of 'abc') site.world.crash(name)
  await site.world.during(Promise.all([...'abc'].map((name) => site.world.boot(name, '2'))))
  await site.deploy('2')
  await site.ask('c', 'cancel', id)
  await t.throwsAsync(site.ask('c', 'cancel', 'other'), { message: /unknown/ })

  t.deepEqual(await site.ask('b', 'all'), [{ id, cents: 50, isOpen: false }])
  t.is(runs, 2)
  t.is(site.logs.filter((line) => /has failed at/.test(line)).length, 1)
})

test('a migrate runs on the primary, so all replicas get the same random ids (R9)', async (t) => {
  const users = ({ version, name }) =>
    replicated(Office, (ctx) => {
      const state = ctx.state({ id: '' }, version === '1' ? {} : { version: 2, migrate: () => ({ id: name }) })
      return { touch() {}, id: query(() => state.id) }
    })
  const site = await new GroupSite('abc', (node) =>
    replicaGroup(node.system, users(node), { disk: node.disk, reads: 'any' }),
  ).start()
  await site.ask('a', 'touch')
  await site.deploy('2')
  const ids = new Set()
  for (const name of 'abc') ids.add(await site.ask(name, 'id'))

  t.regex([...ids].join(), /^[abc]$/)
})

test('a query of a group without writes cannot change its state (R9)', async (t) => {
  const counter = replicated(Office, (ctx) => {
    const state = ctx.state({ count: 0 })
    return { next: query(() => ++state.count) }
  })
  const site = await new GroupSite('a', ({ system }) => replicaGroup(system, counter, { copies: 1 })).start()
  await t.throwsAsync(site.ask('a', 'next'), { message: /a query changes the state/ })
})

test('a thrown object that cannot become a string fails only its own write', async (t) => {
  const machine = () => ({
    apply(order) {
      if (order.items === 0) throw order
      return order.items
    },
    snapshot: () => null,
    restore() {},
  })
  const site = await new GroupSite('abc', ({ system }) => replicaGroup(system, 'orders', machine)).start()

  await t.throwsAsync(site.ask('a', 'write', { items: 0, toString: 1 }))
  t.is(await site.ask('b', 'write', { items: 2 }), 2)
})

test('the groups of a node list their disk once', async (t) => {
  let listings = 0
  const world = new World({ seed: 1 })
  const refs = []
  world.add('a', async (node) => {
    const system = await node.createSystem({ log: false })
    const list = () => node.disk.list().finally(() => listings++)
    const disk = new Proxy(node.disk, { get: (real, name) => (name === 'list' ? list : real[name]?.bind(real)) })
    for (let i = 0; i < 10; i++) refs.push(replicaGroup(system, `g${i}`, office, { copies: 1, disk }))
  })
  await world.start()
  await world.during(Promise.all(refs.map((ref) => ref.ask('discard'))))

  t.is(listings, 1)
})

// Order

const list = replicated(protocol('list'), (ctx) => {
  const { items } = ctx.state({ items: [] })
  return { write: (item) => items.push(item), query: query(() => [...items]) }
})

const listMachine = (items = []) => ({
  apply: (item) => items.push(item),
  query: () => items,
  snapshot: () => items,
  restore: (saved) => items.splice(0, items.length, ...saved),
})

for (const [kind, code] of [
  ['an actor', list],
  ['a state machine', listMachine],
]) {
  for (const names of ['a', 'abc'])
    test(`a query to ${kind} on ${names} sees exactly the writes that were told before it (R8)`, async (t) => {
      const copies = names.length
      const site = await new GroupSite(names, ({ system }) => replicaGroup(system, 'list', code, { copies })).start()
      let count = 0
      for (const name of names) {
        const answers = Array.from({ length: 20 }, (_, item) => {
          const answer = site.refs[name].ask('query')
          site.refs[name].tell('write', item)
          return answer
        })
        const lengths = (await site.world.during(Promise.all(answers))).map(({ length }) => length)
        t.deepEqual(
          lengths,
          lengths.map(() => count++),
        )
        await site.world.advance(100)
      }
    })

  test(`messages to ${kind} keep their order through crashes, pauses and lost connections (R8)`, async (t) => {
    for (let seed = 1; seed <= times(3, 60); seed++) t.deepEqual(await disorderUnderFaults(code, seed), [], `${seed}`)
  })
}

test('the queries of a state machine are answered while the writes that its node asks wait for a backup', async (t) => {
  const join = ({ system, disk }) =>
    replicaGroup(system, 'list', listMachine, { strategy: new PrimaryBackup({ acks: 2 }), disk })
  const site = await new GroupSite('abc', join).start()
  const [primary, backup] = await site.roles()
  const ref = site.refs[primary]
  await site.world.during(ref.ask('write', 'first'))
  site.world.crash(backup)
  const write = t.throwsAsync(ref.ask('write', 'second'))

  t.is((await site.world.during(ref.ask('query', null, { timeoutMs: 500 })))[0], 'first')
  await site.world.during(write)
})

test('a write that cannot be sent holds up no later message', async (t) => {
  const site = await new GroupSite('abc', ({ system }) => replicaGroup(system, list)).start()
  const ref = site.refs[(await site.roles())[1]]
  await site.world.during(ref.ask('write', 0))
  const failed = ref.ask('write', new Uint8Array(5_000_000))
  const later = Promise.all([ref.ask('query'), ref.ask('write', 1)])

  await t.throwsAsync(site.world.during(failed), { message: /exceeds 4 MiB/ })
  t.deepEqual(await site.world.during(later), [[0], 2])
})

/** Sends writes and queries from a node without a replica, without waiting. @returns the answers that show a wrong order */
async function disorderUnderFaults(code, seed) {
  const random = new SeededRandom(seed)
  const strategy = [new Majority(), new PrimaryBackup(), new Synchronous()][seed % 3]
  const join = ({ system, name, disk }) =>
    replicaGroup(system, 'list', code, { strategy, disk, holdsCopies: name !== 'd' })
  const site = await new GroupSite('abcd', join, seed).start()
  const { world, refs } = site
  const patient = { timeoutMs: 60_000 }
  const checks = []
  const send = async (ms) => {
    for (const untilMs = world.nowMs + ms; world.nowMs < untilMs; await world.advance(random.below(60))) {
      const count = checks.length + 1
      const both = Promise.all([refs.d.ask('write', count, patient), refs.d.ask('query', null, patient)])
      checks.push(both.then(([place, seen]) => (place === count && seen.length >= count ? [] : [count, place])))
    }
  }
  for (let round = 0; round < 4; round++) {
    const victim = random.below(2) === 0 ? ((await site.status('d')).primary ?? 'a') : 'abc'[random.below(3)]
    const [begin, end] = [
      [() => world.crash(victim), () => world.during(world.boot(victim))],
      [() => world.pause(victim), () => world.resume(victim)],
      [() => site.isolate(victim), () => world.network.heal()],
      [() => world.network.cut('d', victim), () => world.network.heal()],
    ][random.below(4)]
    await send(300)
    begin()
    await send(random.below(2_500))
    await end()
    await send(1_000)
  }
  return (await world.during(Promise.all(checks))).flat()
}

for (const [first, second] of [
  [list, listMachine],
  [listMachine, list],
])
  test(`the group of ${first === list ? 'an actor' : 'a state machine'} refuses the other kind of code, and keeps its state`, async (t) => {
    const join = ({ system, version, disk }) =>
      replicaGroup(system, 'list', version === '1' ? first : second, { disk, copies: 1 })
    const site = await new GroupSite('a', join).start()
    await site.ask('a', 'write', 'x')
    await site.deploy('2')
    t.regex(site.logs.join(), /"name".*has stored this group.*run the code that has stored it/)
    t.notRegex(site.logs.join(), /delete/)

    await site.deploy('1')
    t.deepEqual(await site.ask('a', 'query'), ['x'])
  })
