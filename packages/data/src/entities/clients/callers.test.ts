// [slow]
// Tests of callers and of the rules of `expose`, with entities and real clients.
import { actor, createSystem, exposed, protocol } from '@troupe/core'
import { balancer, LeastConnections, node, pool, RoundRobin } from '@troupe/strategies/balancing'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as v from 'valibot'
import { z } from 'zod'
import { EntityCluster, FRONT } from '../../testing/entity-cluster.ts'
import { entitiesOf } from '../api/exposure.ts'
import { job } from '../api/handlers.ts'
import { entityTypesOf } from '../api/types.ts'
import { entities } from './client.ts'

const [Room, Desk] = [protocol('room'), protocol('desk')]
const admit = ({ token }) => (token === undefined ? null : { id: token })
const MESSAGES = ['say', 'lines', 'mine', 'pass', 'hold', 'open', 'give', 'remind']

/** @param options the rules of the room, and `nodes`, `system` */
async function setUp({ nodes, system, ...rules } = {}) {
  const [started, evaluated] = [[], []]
  const room = (ctx) => {
    started.push(ctx.caller === null ? ctx.key : 'a setup with a caller')
    const state = ctx.state({ lines: [], isOpen: false })
    const say = (text) => state.lines.push([ctx.caller?.id ?? null, text])
    return {
      say,
      due: say,
      lines: () => {
        evaluated.push('lines')
        return state.lines
      },
      mine: () => state.lines.filter(([id]) => id === ctx.caller?.id).map(([, text]) => text),
      pass: ([key, name, text]) => ctx.forward(ctx.entity(Room, key), name, text),
      hold: (text) => (state.isOpen ? say(text) : ctx.stash()),
      open: () => {
        state.isOpen = true
        ctx.unstash()
      },
      give: () => [ctx.self, ctx.entity(Room, 'vault'), ctx.entity({ id: 'hidden' }, 'x')],
      remind: (name) => ctx.alarm(name, { afterMs: 10 }, 'alarm'),
    }
  }
  const hidden = () => ({ say: () => started.push('hidden') })
  const expose = [
    entitiesOf(Room, { messages: MESSAGES, allow: () => true, ...rules }),
    exposed(Desk, { messages: [] }),
  ]
  const cluster = await EntityCluster.start({ room, hidden }, { nodes, system: { admit, expose, ...system } })
  const visit = async (id, token = id) => {
    const system = await cluster.page(`page-${id}`, { token })
    const rooms = entities(system, Room)
    const ask = (key, ...message) =>
      cluster.during(
        rooms
          .get(key)
          .ask(...message)
          .catch((error) => error),
      )
    const follow = (key, ...message) => {
      const seen = { values: [], error: null }
      const observer = { next: (value) => seen.values.push(value), error: (error) => (seen.error = error) }
      rooms
        .get(key)
        .follow(...message)
        .subscribe(observer)
      return seen
    }
    return { system, rooms, ask, follow }
  }
  return { cluster, started, evaluated, visit }
}

const codeOf = (error) => error?.cause?.causeCode
const THREE = ['a', 'b', 'c']

slowTest(
  'an entity on another node gets the caller of asks, tells and forwards, also when they are repeated after a move',
  async (t) => {
    const { cluster, visit } = await setUp({ nodes: THREE })
    const ada = await visit('ada')
    await ada.ask('tea', 'say', 'asked')
    ada.rooms.get('tea').tell('say', 'told')
    await ada.ask('hall', 'pass', ['tea', 'say', 'forwarded ask'])
    ada.rooms.get('hall').tell('pass', ['tea', 'say', 'forwarded tell'])
    ada.rooms.get('hall').tell('pass', ['tea', 'hold', 'stashed'])
    await cluster.world.advance(1_000)
    await cluster.ask('tea', 'say', 'of a node')
    await ada.ask('tea', 'remind', 'due')
    await cluster.world.advance(1_000)

    const { region } = entityTypesOf(cluster.system).joined.get('room').router.claimAt('')
    const owner = THREE.find((name) => cluster.systems.get(name).address === region.address)
    cluster.world.crash(owner)
    await ada.ask('tea', 'say', 'repeated', { timeoutMs: 60_000 })
    await cluster.ask('tea', 'open')
    t.deepEqual(await cluster.ask('tea', 'lines'), [
      ...['asked', 'told', 'forwarded ask', 'forwarded tell'].map((text) => ['ada', text]),
      ...[
        [null, 'of a node'],
        [null, 'alarm'],
        ['ada', 'repeated'],
        ['ada', 'stashed'],
      ],
    ])
  },
)

test('a request id belongs to its caller', async (t) => {
  const { cluster, visit } = await setUp()
  const [ada, again, bob] = [await visit('ada'), await visit('again', 'ada'), await visit('bob')]
  const once = { id: 'one' }
  t.is(await ada.ask('tea', 'say', 'first', once), 1)
  t.is(await again.ask('tea', 'say', 'first', once), 1)
  t.deepEqual(await bob.ask('tea', 'mine', undefined, once), [], 'not even the name of the message shows')
  t.is(await cluster.ask('tea', 'say', 'node', once), 2)
  t.is(await cluster.ask('tea', 'say', 'node', { id: '\0["ada","one"]' }), 3)
  t.regex((await ada.ask('tea', 'mine', undefined, once)).message, /already used for a "say" request, got "one"/)
})

test('a rejected key or message starts no entity and stores nothing, for asks, tells and follows', async (t) => {
  const { cluster, started, visit } = await setUp({
    allow: async ({ id }, key, message) => key === id || message === 'lines',
  })
  const eve = await visit('eve')
  const followers = [eve.follow('ada', 'mine'), eve.follow('eve', 'due')]
  eve.rooms.get('ada').tell('say', 'told')
  const errors = [
    await eve.ask('ada', 'say', 'x'),
    await eve.ask('ada', 'say', 'x', { id: '1' }),
    await eve.ask('eve', 'due'),
  ]
  t.deepEqual([...errors, ...followers.map(({ error }) => error)].map(codeOf), Array(5).fill('ACCESS_DENIED'))
  t.like(errors[0], { outcome: 'failed', target: '/entities/room/ada', messageName: 'say' })
  const gate = await eve.system.find(entitiesOf(Room))
  for (const request of [null, [{ length: 1 }, 'lines'], ['ada', ['lines']], ['x'.repeat(513), 'lines']])
    await t.throwsAsync(cluster.during(gate.ask('request', request)), { code: 'ASK_FAILED' })
  t.deepEqual([started, await cluster.rows()], [[], 0])
  t.deepEqual([await eve.ask('eve', 'say', 'x'), await eve.ask('ada', 'lines')], [1, []])
})

test('the rules hold for the refs that a client is given, and a type without rules is closed', async (t) => {
  const { cluster, started, visit } = await setUp({ allow: (_, key) => key !== 'vault' })
  const [self, vault, hidden] = await (await visit('ada')).ask('tea', 'give')
  const ask = (ref, name) => cluster.during(ref.ask(name, 'x').catch(codeOf))
  const outcomes = [await ask(self, 'due'), await ask(vault, 'say'), await ask(hidden, 'say'), await ask(self, 'say')]
  t.deepEqual(outcomes, ['ACCESS_DENIED', 'ACCESS_DENIED', 'ACCESS_DENIED', 1])
  t.deepEqual([started, await cluster.ask('tea', 'lines')], [['tea'], [['ada', 'x']]])
})

test('a listed message cannot be an alarm, and with admit a rule needs messages and allow', async (t) => {
  const { cluster } = await setUp()
  t.regex((await cluster.ask('tea', 'remind', 'say')).message, /a message that "expose" does not list/)
  await t.throwsAsync(createSystem({ name: 'a', admit, expose: [entitiesOf(Room)] }), { message: /listed messages/ })
  const expose = [entitiesOf(Room, { messages: ['say'] })]
  await t.throwsAsync(createSystem({ name: 'a', admit, expose }), { message: /"allow" must be set .* \(\) => true/ })
})

/** Clients connect to a node that runs no entities, and only that node has `expose`. */
async function setUpAlarms(options) {
  const called = []
  const room = (ctx) => ({
    alarm: ([name, more]) => ctx.alarm(name, { afterMs: 1e6, ...more }),
    refs: () => [ctx.entity(Room, ctx.key)],
    pass: (name) => ctx.forward(ctx.entity(Room, 'other'), name),
    work: job(() => called.push('work')),
    due: () => called.push('due'),
    $due: () => called.push('$due'),
  })
  const system = (node) => (node === FRONT ? options : {})
  const cluster = await EntityCluster.start({ room }, { nodes: ['a', 'b'], system })
  const ref = entities(await cluster.page('page', { token: 'eve' }), Room).get('tea')
  const errorOf = async (...alarm) => (await cluster.ask('tea', 'alarm', alarm))?.message
  /** Sends a message in every way that a client has. */
  const send = async (name) => {
    const [given] = await cluster.during(ref.ask('refs'))
    for (const one of [ref, given]) one.tell(name)
    const asks = [
      ref.ask(name),
      ref.ask(name, 1, { id: '1' }),
      given.ask(name),
      ref.follow(name)[Symbol.asyncIterator]().next(),
    ]
    if (name === 'work') asks.push(ref.ask('pass', name))
    const results = await cluster.during(Promise.allSettled(asks))
    await cluster.world.advance(500)
    return [...new Set(results.map(({ status }) => status)), ...called]
  }
  return { cluster, errorOf, send }
}

test('a client reaches no job and no $ handler that another node lists, and no listed message becomes an alarm', async (t) => {
  const messages = ['refs', 'pass', 'work', 'due', '$due']
  const { errorOf, send } = await setUpAlarms({ admit, expose: [entitiesOf(Room, { messages, allow: () => true })] })
  for (const name of ['work', '$due']) t.deepEqual(await send(name), ['rejected'])
  for (const alarm of [['work'], ['due'], ['alarm', { attempts: 1, onGiveUp: 'due' }]])
    t.regex(await errorOf(...alarm), /a message that "expose" does not list/)
})

slowTest(
  'without rules a client reaches no job and no $ handler, and any other alarm handler is refused',
  async (t) => {
    const { errorOf, send } = await setUpAlarms({ expose: [entitiesOf(Room)] })
    for (const name of ['work', '$due']) {
      t.is(await errorOf(name, { attempts: 1, onGiveUp: '$due' }), undefined)
      t.deepEqual(await send(name), ['rejected'])
    }
    t.regex(await errorOf('due'), /start its name with \$/)
    t.regex(await errorOf('due', { id: '1' }), /start its name with \$/)
    t.regex(await errorOf('work', { attempts: 1, onGiveUp: 'due' }), /start its name with \$/)
  },
)

const SCHEMAS = {
  zod: z.object({ text: z.string().trim().max(5) }),
  'zod, asynchronous': z.object({
    text: z
      .string()
      .trim()
      .refine(async (text) => text.length <= 5),
  }),
  valibot: v.object({ text: v.pipe(v.string(), v.trim(), v.maxLength(5)) }),
}
for (const [name, schema] of Object.entries(SCHEMAS))
  test(`a handler gets the output of its schema, and an invalid payload starts no entity (${name})`, async (t) => {
    const { cluster, started, visit } = await setUp({ messages: { say: schema, mine: schema, lines: true } })
    const ada = await visit('ada')
    const follower = ada.follow('tea', 'mine', 7)
    ada.rooms.get('tea').tell('say', null)
    const error = await ada.ask('tea', 'say', { text: 'much too long' })
    t.deepEqual([codeOf(error), codeOf(follower.error), started], ['INVALID_PAYLOAD', 'INVALID_PAYLOAD', []])
    t.regex(error.message, /"say" has an invalid payload: payload\.text: \w/)
    for (const _ of [1, 2]) await ada.ask('tea', 'say', { text: ' hi ', isAdmin: true }, { id: '1' })
    t.deepEqual(await cluster.ask('tea', 'lines'), [['ada', { text: 'hi' }]])
  })

test('followers share an evaluation unless the handler reads the caller', async (t) => {
  const { cluster, evaluated, visit } = await setUp()
  const pages = [await visit('ada'), await visit('bob'), await visit('cy')]
  const [all, mine] = ['lines', 'mine'].map((name) => pages.map((page) => page.follow('tea', name)))
  await cluster.world.advance(500)
  evaluated.length = 0
  for (const [i, page] of pages.entries()) {
    await page.ask('tea', 'say', i)
    await cluster.world.advance(500)
  }
  t.deepEqual(
    mine.map(({ values }) => values),
    [0, 1, 2].map((i) => [[], [i]]),
  )
  t.deepEqual([all.map(({ values }) => values.length), evaluated.length], [[4, 4, 4], 3])
})

test('a follower that loses access gets no further value', async (t) => {
  const members = new Set(['ada'])
  const { cluster, visit } = await setUp({ allow: ({ id }) => members.has(id) })
  const follower = (await visit('ada')).follow('tea', 'lines')
  await cluster.world.advance(500)
  members.clear()
  await cluster.ask('tea', 'say', 'secret')
  await cluster.world.advance(500)
  t.deepEqual([follower.values, codeOf(follower.error)], [[[]], 'ACCESS_DENIED'])
})

test('a follower of a busy entity skips values at the rate limit, and leaves its caller the rate for messages', async (t) => {
  const { cluster, visit } = await setUp({ system: { clientRate: { perSecond: 2, burst: 2 } } })
  const ada = await visit('ada')
  const follower = ada.follow('tea', 'lines')
  await cluster.world.advance(100)
  for (let i = 0; i < 20; i++) await cluster.during(cluster.send('tea', 'say', i).then(() => cluster.world.sleep(20)))
  t.is(await ada.ask('tea', 'say', 'own'), 21)
  await cluster.world.advance(2_000)
  t.deepEqual([follower.values.at(-1).length, follower.error], [21, null])
  t.true(follower.values.length < 8)
})

test('a follow that is told instead of asked subscribes to nothing', async (t) => {
  const { cluster, started, visit } = await setUp()
  const seen = []
  const desk = actor(Desk, () => ({ unhandled: (name) => seen.push(name) }))
  cluster.system.register(Desk, cluster.system.spawn(desk))
  const { system } = await visit('eve')
  const [gate, inbox] = await cluster.during(Promise.all([system.find(entitiesOf(Room)), system.find(Desk)]))
  gate.tell('follow', ['tea', 'lines', undefined, null, inbox, 1])
  await cluster.world.advance(500)
  t.deepEqual([started, seen], [[], []])
})

test('a caller that keeps following a message that writes restarts the entity and its jobs only once', async (t) => {
  let attempts = 0
  const room = (ctx) => {
    const state = ctx.state({ count: 0 })
    return {
      add: (n) => (state.count += n),
      start: () => ctx.job('work'),
      work: job(() => new Promise(() => attempts++)),
    }
  }
  const system = { admit, expose: [entitiesOf(Room, { messages: ['add'], allow: () => true })] }
  const cluster = await EntityCluster.start({ room }, { system })
  await cluster.ask('tea', 'start')
  const ref = entities(await cluster.page('page', { token: 'eve' }), Room).get('tea')
  for (const n of [1, 2, 3])
    await t.throwsAsync(cluster.during(ref.follow('add', n)[Symbol.asyncIterator]().next()), { message: /read-only/ })
  t.deepEqual([await cluster.during(ref.ask('add', 5)), attempts], [5, 2])
})

test('a caller that follows a message that writes after an await causes no endless writes while a task runs', async (t) => {
  const room = (ctx) => {
    const lines = ctx.rows('lines')
    ctx.task(() => new Promise(() => {}))
    return { say: async () => void lines.append(await ctx.sleep(10)), count: () => lines.append() - 1 }
  }
  const system = { admit, expose: [entitiesOf(Room, { messages: ['say'], allow: () => true })] }
  const cluster = await EntityCluster.start({ room }, { system })
  const errors = []
  const ref = entities(await cluster.page('page', { token: 'eve' }), Room).get('tea')
  ref.follow('say').subscribe({ error: ({ message }) => errors.push(message) })
  await cluster.world.advance(2_000)
  t.is(await cluster.ask('tea', 'count'), 100)
  t.regex(errors.join(), /read-only/)
})

test('without admit, the rules of exposed hold for the entities of its protocol', async (t) => {
  const room = (ctx) => {
    ctx.register(Room)
    return { refs: () => [ctx.self, ctx.entity(Room, 'other')], secret: () => 'told' }
  }
  const cluster = await EntityCluster.start({ room }, { system: { expose: [exposed(Room, { messages: ['refs'] })] } })
  await cluster.ask('tea', 'refs')
  const found = await cluster.during((await cluster.page('page')).find(Room))
  for (const ref of [found, ...(await cluster.during(found.ask('refs')))])
    t.is(await cluster.during(ref.ask('secret').catch(codeOf)), 'ACCESS_DENIED')
})

slowTest(
  'a refused, revoked or expired session ends followers and fails asks, and a renewed one does not',
  async (t) => {
    const expiring = ({ token }) =>
      token === undefined ? null : { id: token, expiresAtMs: cluster.system.clock.wall() + 15_000 }
    const { cluster, visit } = await setUp({ nodes: THREE, system: { admit: expiring } })
    let token = 'expired'
    const pages = [await visit('renewed'), await visit('revoked'), await visit('expired', () => token)]
    pages.push(await visit('refused', () => undefined))
    const followers = pages.map((page) => page.follow('tea', 'lines'))
    await cluster.world.advance(1_000)
    token = undefined
    await cluster.during(cluster.systems.get('b').revoke({ id: 'revoked' }))
    await cluster.ask('tea', 'say', 'after the revocation')
    await cluster.world.advance(16_000)
    await cluster.ask('tea', 'say', 'after the expiry')
    await cluster.world.advance(1_000)
    t.deepEqual(
      followers.map(({ values }) => values.length),
      [3, 1, 2, 0],
    )
    t.deepEqual(
      followers.map(({ error }) => codeOf(error)),
      [undefined, ...Array(3).fill('ACCESS_DENIED')],
    )
    for (const page of pages.slice(1)) t.is(codeOf(await page.ask('tea', 'say', 'x')), 'ACCESS_DENIED')
  },
)

test('a repeated request stays unknown if its client is refused before the second attempt', async (t) => {
  const { cluster, visit } = await setUp()
  let token = 'ada'
  const ada = await visit('ada', () => token)
  const asked = ada.rooms
    .get('tea')
    .ask('hold', 'x', { id: '1' })
    .catch((error) => error)
  await cluster.world.advance(500)
  token = undefined
  cluster.world.network.reset('a', 'page-ada')
  t.like(await cluster.during(asked), { outcome: 'unknown' })
})

test('balancers, their nodes and pools pass the caller on', async (t) => {
  const Lobby = protocol('lobby')
  const expose = [exposed(Lobby, { messages: ['all'] }), exposed(Desk, { messages: ['say'] })]
  const { cluster, visit } = await setUp({ system: { expose } })
  const { system } = cluster
  // A balancer drops an entity that has no state.
  await cluster.ask('tea', 'open')
  const seen = []
  const worker = actor(Desk, (ctx) => ({ say: () => seen.push(ctx.caller?.id) }))
  const fronts = [
    balancer({ targets: [system.spawn(node(worker))], strategy: new RoundRobin() }),
    balancer({ targets: [cluster.ref('tea')], strategy: new RoundRobin() }),
    pool(worker, { size: 2, strategy: new RoundRobin() }),
    pool(worker, { size: 2, strategy: new LeastConnections() }),
  ].map((definition) => system.spawn(definition))
  // The rules of an entity do not pass to a router.
  system.register(Desk, fronts[1])
  system.register(Lobby, system.spawn(actor(Lobby, () => ({ all: () => fronts }))))
  const desk = await cluster.during((await visit('ada')).system.find(Lobby))
  for (const front of await cluster.during(desk.ask('all'))) {
    front.tell('say')
    await cluster.during(front.ask('say'))
  }
  await cluster.world.advance(100)
  t.deepEqual([...seen, ...(await cluster.ask('tea', 'lines')).map(([id]) => id)], Array(8).fill('ada'))
})
