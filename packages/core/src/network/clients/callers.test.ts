// Tests of `admit`, `ctx.caller`, the rules of `expose`, sessions and rate limits, with actors.
import { actor, alwaysResume, bounded, exposed, forClients, InvalidOptionError, protocol } from '@troupe/core'
import { proofs } from '@troupe/core/client'
import { consumer, producer } from '@troupe/core/cluster'
import { observe, output } from '@troupe/core/rx'
import { threaded } from '@troupe/core/threads'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { cbor, clientOf, Kind } from '../../testing/network/raw-peer.ts'
import { eventsOf, World } from '../../testing/network/world.ts'

const SECRET = 'a secret of all the nodes'
const Desk = protocol('desk')

const MESSAGES = ['who', 'say', 'secret', 'open', 'late', 'own', 'send', 'task', 'slow', 'now']
const expose = [exposed(Desk, { messages: MESSAGES })]

/** Admits each token as the id of a caller. */
const byToken = ({ token }) => (token === undefined ? null : { id: token })

/** An actor that records `message caller` for each message. */
function desk(seen, options = {}) {
  return actor(
    Desk,
    (ctx) => {
      const note = (name) => (payload) => {
        seen.push(`${name} ${ctx.caller?.id}`)
        return [ctx.caller?.id ?? null, payload]
      }
      return { who: note('who'), say: note('say'), secret: note('secret') }
    },
    { supervise: alwaysResume, ...options },
  )
}

async function setUp(t, options = {}, definitionOf = desk) {
  const world = new World()
  t.teardown(() => world.stop())
  const seen = []
  const log = []
  const write = (_level, _path, line) => void log.push(line)
  const server = await world.node('server', { admit: byToken, expose, log: write, ...options })
  const ref = server.system.spawn(definitionOf(seen))
  server.system.register(Desk, ref)
  let count = 0
  /** @param role `client` for the runtime of nodes */
  const open = (token, { role, ...own } = {}) => {
    const name = `client-${++count}`
    return role === 'client' ? world.node(name, { role, token, ...own }) : world.page(name, { token, ...own })
  }
  const visit = async (token, own = {}, at = server) => {
    const client = await open(token, own)
    await world.connect(client, at)
    const found = await world.during(client.system.find(Desk))
    const ask = (name, payload) => world.during(found.ask(name, payload).catch((error) => error))
    return { ...client, found, ask }
  }
  return { world, server, ref, seen, log, open, visit }
}

const codeOf = (error) => error.cause?.causeCode
const refusalsOf = (client) => eventsOf(client, 'link-refused').map(({ code }) => code)

for (const [name, role] of [
  ['a page', undefined],
  ['a client in Node', 'client'],
]) {
  test(`${name}: admit names the caller of asks, tells and offers, and the client needs no secret`, async (t) => {
    const { world, ref, seen, visit } = await setUp(t, { secret: SECRET })
    const ada = await visit(async () => 'ada', { role })
    ada.found.tell('say')
    await world.during(ada.found.offer('say'))
    t.deepEqual(await ada.ask('who', 1), ['ada', 1])
    t.deepEqual(await world.during(ref.ask('who', 2)), [null, 2])
    t.deepEqual(seen, ['say ada', 'say ada', 'who ada', 'who undefined'])
  })

  test(`${name}: a refused client gets the reason "denied", and learns nothing about the node`, async (t) => {
    const { world, server, open } = await setUp(t)
    const stranger = await open(undefined, { role })
    const error = await t.throwsAsync(world.connect(stranger, server))
    t.like(error, { code: 'REFUSED', reason: 'denied' })
    t.regex(error.message, /did not admit this client; sign in/)
    t.false(error.message.includes(server.system.uid))
    t.deepEqual([server.system.peers, stranger.system.findAll(Desk)], [[], []])
  })

  test(`${name}: an expired session is renewed with a new token, and ends without one`, async (t) => {
    let token = 'first'
    const admit = ({ token }) =>
      token ? { id: 'ada', session: token, expiresAtMs: world.time.clock.wall() + 20_000 } : null
    const sessions = () => actor(Desk, (ctx) => ({ who: () => ctx.caller.session }))
    const { world, server, visit } = await setUp(t, { admit }, sessions)
    const ada = await visit(() => token, { role })
    token = 'second'
    await world.time.advance(19_000)
    t.is(await ada.ask('who'), 'first')
    await world.time.advance(2_000)
    t.is(await ada.ask('who'), 'second')
    token = undefined
    await world.time.advance(21_000)
    t.deepEqual([server.system.peers, [...new Set(refusalsOf(ada))]], [[], ['denied']])
    t.like(await ada.ask('who'), { outcome: 'not-sent' })
  })

  test(`${name}: a token function that throws or hangs is called again`, async (t) => {
    const { world, server, open } = await setUp(t)
    const results = [() => JSON.parse(''), () => new Promise(() => {}), () => 'ada']
    const ada = await open(() => results.shift()(), { role, seeds: [server.system.address] })
    await world.time.advance(35_000)
    t.is(ada.system.peers.length, 1)
  })

  test(`${name}: a rejected tell is a dead letter on the server, and a warning on the client`, async (t) => {
    const { world, server, seen, visit } = await setUp(t, { expose: [exposed(Desk, { messages: ['who'] })] })
    const log = []
    const ada = await visit('ada', { role, log: (_level, _path, line) => void log.push(line) })
    ada.found.tell('secret', 1)
    await world.time.advance(10)
    t.like(eventsOf(server, 'dead-letter'), [{ reason: 'denied', message: 'secret', payload: 1 }])
    t.regex(log.join(), /rejected a tell: "secret" is not listed/)
    t.deepEqual(seen, [])
  })
}

test('with admit, nodes still need the secret, and clients need a clientSecret that is set', async (t) => {
  const clientSecret = 'a secret of all the pages'
  const { world, server, open, visit } = await setUp(t, { secret: SECRET, clientSecret })
  await t.throwsAsync(world.connect(await open('ada'), server), { message: /\(secret\)/ })
  await t.throwsAsync(world.connect(await open(undefined, { secret: proofs(clientSecret) }), server), {
    message: /\(denied\)/,
  })
  t.deepEqual(await (await visit('ada', { secret: proofs(clientSecret) })).ask('who', 1), ['ada', 1])
  const other = await world.node('other', { secret: SECRET, admit: byToken })
  await t.throwsAsync(world.connect(await world.node('intruder'), other), { message: /\(secret\)/ })
})

test('a client is refused if admit throws, hangs, or returns an invalid or expired caller', async (t) => {
  const results = {
    throws: () => Promise.reject(new Error('the password of the database is wrong')),
    hangs: () => new Promise(() => {}),
    true: () => true,
    'no id': () => ({ name: 'ada' }),
    date: () => ({ id: 'ada', expiresAtMs: new Date(0) }),
    large: () => ({ id: 'ada', pad: 'x'.repeat(20_000) }),
    expired: () => ({ id: 'ada', expiresAtMs: 0 }),
  }
  const { world, server, open, log } = await setUp(t, { admit: ({ token }) => results[token]() })
  for (const token of Object.keys(results)) {
    const { system } = await open(token)
    const error = await t.throwsAsync(world.during(system.connect(server.system.address, { timeoutMs: 50 })))
    t.notRegex(error.message, /password/)
  }
  t.deepEqual(eventsOf(server, 'peer-up'), [])
  t.true(log.some((line) => line.includes('"admit" failed')))
})

test('a client that returns as another caller is marked as down, and inherits nothing', async (t) => {
  let token = 'ada'
  const { world, server, seen, visit } = await setUp(t)
  const client = await visit(() => token)
  token = 'eve'
  world.network.cut('memory://client-1', server.system.address)
  world.network.restore('memory://client-1', server.system.address)
  await world.until('refusal', () => refusalsOf(client).includes('quarantined'))
  t.like(await client.ask('who'), { outcome: 'not-sent' })
  t.deepEqual(seen, [])
})

test('handlers cannot change the caller of later messages', async (t) => {
  const admit = () => ({ id: 'ada', rooms: ['tea'] })
  const changing = () => actor(Desk, (ctx) => ({ who: () => ctx.caller.rooms.push('vault') }))
  const { visit } = await setUp(t, { admit, clientErrors: 'all' }, changing)
  t.is((await (await visit('')).ask('who')).cause.causeName, 'TypeError')
})

// Forwards

for (const messages of ['by-reference', 'encoded'])
  test(`forward and stash keep the caller on any node, but tell and ask do not (${messages})`, async (t) => {
    const { world, server, seen, visit } = await setUp(t, { messages }, () =>
      actor(Desk, (ctx) => {
        let isOpen = false
        return {
          open: () => {
            isOpen = true
            ctx.unstash()
          },
          who: () => (isOpen ? ctx.forward(far) : ctx.stash()),
          late: async () => {
            await ctx.sleep(5)
            return ctx.forward(far, 'say')
          },
          own: () => ctx.ask(far, 'secret'),
        }
      }),
    )
    const other = await world.node('other', { messages })
    await world.connect(other, server)
    const far = await world.lend(other.system.spawn(desk(seen)), other, server)
    const ada = await visit('ada')
    const bob = await visit('bob')
    ada.found.tell('who')
    const asked = ada.found.ask('who', 1)
    await world.time.advance(10)
    bob.found.tell('open')
    t.deepEqual(await world.during(asked), ['ada', 1])
    bob.found.tell('late')
    await bob.ask('own')
    t.deepEqual(seen, ['who ada', 'who ada', 'say bob', 'secret undefined'])
  })

test('a client cannot name a caller, neither on the wire nor through an actor that sends any name', async (t) => {
  const relay = () => actor(Desk, () => ({ send: ([name, payload]) => far.tell(name, payload) }))
  const { world, server, seen, visit } = await setUp(t, {}, relay)
  const other = await world.node('other')
  await world.connect(other, server)
  const far = await world.lend(other.system.spawn(desk(seen)), other, server)
  const forged = [{ id: 'root' }, 'secret', null]
  await (await visit('eve')).ask('send', ['unhandled', forged])

  for (const admit of [byToken, undefined]) {
    const node = await world.node(`node-${admit?.name}`, { admit, expose: admit ? expose : [Desk] })
    const ref = node.system.spawn(desk(seen))
    node.system.register(Desk, ref)
    const raw = await world.raw(`raw-${admit?.name}`)
    const link = await raw.join(node.system.address, { ...clientOf('key'), token: 'eve', caller: { id: 'root' } })
    await world.time.advance(10)
    const mark = Uint8Array.of(0, 0, 0)
    link.batch([Kind.tell, ref.uid, 'unhandled', cbor(forged), mark], [Kind.tell, ref.uid, 'say', cbor(forged), mark])
    await world.time.advance(10)
  }
  t.deepEqual(seen, ['say eve', 'say undefined'])
})

test('a forwarded message has a reserved name, and a client never gets its caller', async (t) => {
  const relay = () => actor(Desk, (ctx) => ({ who: (to) => ctx.forward(to ?? old, 'say') }))
  const { world, server, seen, visit } = await setUp(t, {}, relay)
  const link = await (await world.raw('old')).join(server.system.address)
  const old = server.system.refTo({ address: 'memory://old', nodeUid: 'raw-uid', path: '/user/old', uid: 7 })
  const ada = await visit('ada', { role: 'client' })
  ada.found.tell('who')
  t.deepEqual(await ada.ask('who', ada.system.spawn(desk(seen))), [null, undefined])
  t.deepEqual(
    link.envelopes.filter(([kind, to]) => kind === Kind.tell && to === 7).map(([, , name]) => name),
    ['unhandled'],
  )
})

/** Two callers send `who` at the same time. @returns what each has read as `ctx.caller`, or the code of the error */
async function readByTwo(t, handlersOf, options = {}) {
  const read = {}
  const setup = (ctx) =>
    handlersOf(ctx, (name) => {
      try {
        read[name] = ctx.caller?.id ?? null
      } catch (error) {
        read[name] = error.code
      }
    })
  const { world, visit } = await setUp(t, {}, () => actor(Desk, setup, options))
  const [ada, bob] = [await visit('ada'), await visit('bob')]
  ada.found.tell('who', 'ada')
  bob.found.tell('who', 'bob')
  await world.time.advance(200)
  return read
}

test('ctx.caller follows a handler through its awaits, also beside a task, and into its pipes (law 32)', async (t) => {
  const promising = (ctx, read) => ({ who: (name) => ctx.sleep(name === 'ada' ? 20 : 10).then(() => read(name)) })
  const tasked = (ctx, read) => ({
    async who(name) {
      ctx.task(() => ctx.sleep(100))
      await ctx.sleep(20)
      read(name)
    },
  })
  const piping = (ctx, read) => ({
    who: (name) => ctx.pipe(Promise.resolve(name), 'piped'),
    piped: read,
  })
  for (const handlersOf of [promising, tasked, piping])
    t.deepEqual(await readByTwo(t, handlersOf), { ada: 'ada', bob: 'bob' })
})

test('ctx.caller throws in a callback that outlives its handler, while another handler is pending or none (law 32)', async (t) => {
  const read = await readByTwo(t, (ctx, read) => ({
    async who(name) {
      await ctx.sleep(20)
      void ctx.sleep(10).then(() => read(name))
    },
  }))
  t.deepEqual(read, { ada: 'NO_MESSAGE', bob: 'NO_MESSAGE' })
})

test('ctx.caller never names the caller who has started a batch to the others in it (law 32)', async (t) => {
  const starts = [
    [(_ctx, flush) => void flush()],
    [(ctx, flush) => ctx.task(flush)],
    [(_ctx, flush) => flush(), { interleave: ['who'] }],
  ]
  for (const [start, options] of starts) {
    const handlersOf = (ctx, read) => {
      const batch = []
      return {
        who: (name) => batch.push(name) === 1 && start(ctx, () => ctx.sleep(50).then(() => batch.forEach(read))),
      }
    }
    t.deepEqual(await readByTwo(t, handlersOf, options), { ada: 'NO_MESSAGE', bob: 'NO_MESSAGE' })
  }
})

test('an offer with a caller waits for room, and onUndelivered gets tells with a caller', async (t) => {
  const { world, server, seen, visit } = await setUp(t, {}, () => actor(Desk, () => ({ who: () => narrow })))
  const left = []
  const options = {
    mailbox: bounded({ capacity: 1, overflow: 'reject' }),
    onUndelivered: ({ message }) => left.push(message),
  }
  const narrow = server.system.spawn(desk(seen), options)
  const given = await (await visit('ada')).ask('who')
  server.system.suspend(narrow)
  for (const _ of [1, 2]) await world.during(given.offer('say'))
  await world.time.advance(10)
  server.system.resume(narrow)
  await world.time.advance(10)
  t.deepEqual(seen, ['say ada', 'say ada'])
  server.system.suspend(narrow)
  given.tell('who')
  await world.time.advance(10)
  await world.during(server.system.stop(narrow))
  t.deepEqual(left, ['who'])
})

// Rules

test('exposed lists messages and decides by caller, also for other actors of the protocol', async (t) => {
  const rules = { messages: ['who', 'say', 'give'], allow: ({ id }, message) => message !== 'say' || id === 'ada' }
  const giving = () => actor(protocol('other'), () => ({ give: () => unregistered, secret: () => seen.push('secret') }))
  const { world, server, seen, visit } = await setUp(t, { expose: [exposed(Desk, rules)] }, giving)
  const unregistered = server.system.spawn(desk(seen))
  const ada = await visit('ada')
  const bob = await visit('bob')
  t.like(await ada.ask('secret'), { outcome: 'failed', reason: 'refused', retryable: false })
  const outcomes = []
  for (const client of [ada, bob]) {
    const given = await client.ask('give')
    for (const name of ['who', 'say', 'secret'])
      outcomes.push(await world.during(given.ask(name).then(([id]) => id, codeOf)))
  }
  t.deepEqual(outcomes, ['ada', 'ada', 'ACCESS_DENIED', 'bob', 'ACCESS_DENIED', 'ACCESS_DENIED'])
  t.deepEqual(seen, ['who ada', 'say ada', 'who bob'])
})

test('with admit, an actor without a rule accepts nothing until it is registered under an exposed protocol', async (t) => {
  const { world, server, seen, visit } = await setUp(t, {}, () => actor(Desk, () => ({ who: () => other })))
  const other = server.system.spawn({ ...desk(seen), id: 'other' })
  const given = await (await visit('ada')).ask('who')
  given.tell('say')
  await t.throwsAsync(world.during(given.ask('say')), { message: /no rule applies .* register it/ })
  t.deepEqual(seen, [])
  server.system.register(Desk, other)
  t.deepEqual(await world.during(given.ask('say', 1)), ['ada', 1])
})

test('a client may confirm the messages of a producer, but not send through it', async (t) => {
  const { world, server, visit } = await setUp(t, {}, () => actor(Desk, () => ({ open: begin })))
  const begin = (to) => (sender = server.system.spawn(producer({ id: 'server', consumer: to })))
  let sender = null
  const [ada, got] = [await visit('ada', { role: 'client' }), []]
  const target = ada.system.spawn(actor('sink', () => ({ put: (n) => got.push(n) })))
  const given = await ada.ask('open', ada.system.spawn(consumer({ target, message: 'put' })))
  t.is(await world.during(given.ask('send', 1).catch(codeOf)), 'ACCESS_DENIED')
  await world.during(sender.ask('send', 2))
  await world.time.advance(100)
  t.deepEqual(got, [2])
})

test('an output sends a client only the errors that are meant for it, and sends nothing to a ref that it names', async (t) => {
  const sensor = (seen) =>
    actor(Desk, (ctx) => {
      const [open, late] = [output(ctx, 'open'), output(ctx, 'late')]
      const say = () => {
        open.next('value')
        open.error(new Error('the password is wrong'))
        late.error(forClients(new Error('closed')))
      }
      return {
        open: open.handler,
        late: late.handler,
        say,
        next: () => seen.push('next'),
        item: () => seen.push('item'),
      }
    })
  const { world, seen, log, visit } = await setUp(t, {}, sensor)
  const ada = await visit('ada', { role: 'client' })
  const errors = []
  const watch = (name) =>
    observe(ada.system, ada.found, name).subscribe({ error: (error) => errors.push(error.message) })
  watch('open')
  await ada.ask('open', { step: 'join', observer: ada.found })
  await world.time.advance(10)
  await ada.ask('say')
  for (const name of ['open', 'late']) watch(name)
  await world.time.advance(100)
  t.deepEqual(
    errors.map((text) => text.split(';')[0]),
    ['internal error', 'internal error', 'closed'],
  )
  t.regex(log.join(), /output "open" of .* failed/)
  t.deepEqual(seen, [])
})

test('a slow allow keeps the order of its client, and delays no other client', async (t) => {
  const allow = ({ id }, message) =>
    id === 'ada' && message === 'say' ? new Promise((resolve) => server.system.after(1_000, () => resolve(true))) : true
  const { world, server, seen, visit } = await setUp(t, {
    expose: [exposed(Desk, { messages: ['who', 'say'], allow })],
  })
  const ada = await visit('ada')
  const bob = await visit('bob')
  for (const name of ['say', 'who']) ada.found.tell(name)
  await bob.ask('who')
  t.deepEqual(seen, ['who bob'])
  await world.time.advance(1_100)
  t.deepEqual(seen, ['who bob', 'say ada', 'who ada'])
})

test('an allow that throws, hangs, or returns anything but true rejects the message', async (t) => {
  const results = {
    throws: () => {
      throw new Error('the password is wrong')
    },
    rejects: () => Promise.reject(new Error('the password is wrong')),
    hangs: () => new Promise(() => {}),
    truthy: () => 'no',
  }
  const expose = [exposed(Desk, { messages: ['who'], allow: ({ id }) => results[id]() })]
  const { seen, log, visit } = await setUp(t, { expose, askTimeoutMs: 100 })
  for (const token of Object.keys(results)) {
    const error = await (await visit(token)).ask('who')
    t.deepEqual([codeOf(error), error.retryable], ['ACCESS_DENIED', token !== 'truthy'])
    t.notRegex(error.message, /password/)
  }
  t.deepEqual(seen, [])
  t.true(log.some((line) => line.includes('"allow" or a schema')))
})

test('an allow that fails because its node stops logs no error', async (t) => {
  const allow = () => server.system.spawn(desk([])).ask('never')
  const { world, server, log, visit } = await setUp(t, { expose: [exposed(Desk, { messages: ['who'], allow })] })
  const ada = await visit('ada')
  server.system.onStop('before-stop', 'ask', async () => t.true((await ada.found.ask('who').catch((e) => e)).retryable))
  await world.during(server.system.stop())
  t.notRegex(log.join(), /"allow"/)
})

test('createSystem rejects rules that would leave something open', async (t) => {
  const world = new World()
  const wrong = [
    [{ expose: [exposed(Desk, { messages: ['who'], allow: () => true })] }, /together with "admit"/],
    [{ expose: [exposed(Desk, undefined)] }, /"messages" must be/],
    [{ expose: [exposed(Desk, { messages: { who: undefined } })] }, /"who" is not valid/],
    [{ expose: [exposed(Desk, { messages: new Set(['who']) })] }, /"messages" must be/],
    [{ expose: [exposed(Desk, { messages: ['who'] }), Desk] }, /one entry for each protocol/],
    [{ admit: byToken, expose: [Desk] }, /listed messages if "admit" is set: exposed\(/],
    [{ clientRate: { perSecond: 10 } }, /"burst"/],
    [{ token: 'ada' }, /role: 'client'/],
  ]
  for (const [options, message] of wrong)
    await t.throwsAsync(world.node('a', options), { instanceOf: InvalidOptionError, message })
})

// Rate limits

test('the connections of a caller share a rate limit, which a new connection does not reset', async (t) => {
  const { world, seen, visit } = await setUp(t, { clientRate: { perSecond: 1, burst: 3 } })
  const first = await visit('ada')
  const bob = await visit('bob')
  for (const _ of [1, 2]) await first.ask('who')
  await world.during(first.system.stop())
  const second = await visit('ada')
  t.deepEqual(await second.ask('who', 3), ['ada', 3])
  const error = await second.ask('who')
  t.deepEqual([codeOf(error), error.retryable], ['RATE_LIMITED', true])
  t.deepEqual(await bob.ask('who', 'x'.repeat(50_000)).then(([id]) => id), 'bob')
  t.is(codeOf(await bob.ask('who')), 'RATE_LIMITED', 'a large message counts several times')
  await world.time.advance(1_000)
  t.deepEqual(await second.ask('who', 4), ['ada', 4])
  t.is(seen.length, 5)
})

slowTest('a flood reaches no mailbox beyond the default burst, and its sender has to wait', async (t) => {
  const { world, server, seen, visit } = await setUp(t)
  const eve = await visit('eve')
  const bob = await visit('bob')
  for (let round = 0; round < 8; round++) {
    for (let i = 0; i < 1_000; i++) eve.found.tell('say')
    await world.time.advance(1)
  }
  t.deepEqual(await bob.ask('who', 1), ['bob', 1])
  t.true(seen.length >= 500 && seen.length < 505, `${seen.length}`)
  t.true(server.system.stats().remote.received < 4_700, 'one window of rejected messages')
  await world.time.advance(5_000)
  t.deepEqual(await eve.ask('who', 2), ['eve', 2])
})

slowTest(
  'a client that spreads a flood over many receivers is marked as down, and its caller is kept out for 10 s',
  async (t) => {
    const { world, server, open, visit } = await setUp(t)
    const link = await (await world.raw('raw')).join(server.system.address, { ...clientOf('key'), token: 'eve' })
    await world.time.advance(1)
    const payload = cbor(null)
    link.batch(...Array.from({ length: 17_000 }, (_, i) => [Kind.tell, 1_000 + (i % 10), 'say', payload]))
    await world.time.advance(1)
    t.regex(link.ended.reason, /exceeded its rate limit/)
    t.is(eventsOf(server, 'peer-down').length, 1)
    const again = (await open('eve')).system.connect(server.system.address, { timeoutMs: 100 })
    await t.throwsAsync(world.during(again), { message: /\(busy\).*rate limit/ })
    await visit('bob')
    await world.time.advance(10_000)
    t.deepEqual(await (await visit('eve')).ask('who', 1), ['eve', 1])
  },
)

// Revocation

const bySession = ({ token }) => ({ id: token.split('/')[0], session: token })

test('revoke ends a session or all sessions of a caller, from a node that admits nobody', async (t) => {
  const { world, server, visit } = await setUp(t, { admit: bySession })
  const backend = await world.node('backend')
  await world.connect(backend, server)
  const clients = [await visit('ada/phone'), await visit('ada/desk'), await visit('bob/desk')]
  const connected = () => clients.map(({ system }) => server.system.peers.some(({ uid }) => uid === system.uid))
  await world.during(backend.system.revoke({ session: 'ada/phone' }))
  t.deepEqual(connected(), [false, true, true])
  await world.during(backend.system.revoke({ id: 'ada' }))
  await world.time.advance(3_000)
  t.deepEqual(connected(), [false, false, true], 'a revoked client stays out, although admit would accept it')
  t.deepEqual([...new Set(refusalsOf(clients[0]))], ['denied'])
  t.is(eventsOf(server, 'peer-down').length, 2)
  await t.throwsAsync(backend.system.revoke('ada'), { instanceOf: InvalidOptionError })
})

test('revoke waits for an unreachable node, and spares a later sign-in', async (t) => {
  const { world, server, visit } = await setUp(t)
  const backend = await world.node('backend')
  await world.connect(backend, server)
  const before = await visit('ada')
  world.network.cut(backend.system.address, server.system.address)
  let isConfirmed = false
  void backend.system.revoke({ id: 'ada' }).then(() => (isConfirmed = true))
  await world.time.advance(2_000)
  t.false(isConfirmed)
  const after = await visit('ada')
  world.network.restore(backend.system.address, server.system.address)
  await world.until('confirmation', () => isConfirmed)
  t.like(await before.ask('who'), { code: 'ASK_NOT_SENT' })
  t.deepEqual(await after.ask('who', 1), ['ada', 1])
})

test('revoke reaches a node that joins later, and rejects if its own node stops first', async (t) => {
  const { world, server, visit } = await setUp(t)
  const backend = await world.node('backend')
  const ada = await visit('ada')
  await world.time.advance(100)
  await world.during(backend.system.revoke({ id: 'ada' }))
  await world.connect(backend, server)
  await world.until('refusal', () => refusalsOf(ada).includes('denied'))
  world.network.cut(backend.system.address, server.system.address)
  const revoked = t.throwsAsync(backend.system.revoke({ id: 'bob' }), { code: 'SYSTEM_STOPPED' })
  await world.time.advance(500)
  await world.during(backend.system.stop())
  await world.during(revoked)
})

test('a revocation overtakes a running admit, and a message that waits for allow', async (t) => {
  const slowly = (value) => new Promise((resolve) => server.system.after(500, () => resolve(value)))
  const valid = new Set(['ada', 'bob'])
  const admit = ({ token }) => slowly(valid.has(token) ? { id: token } : null)
  const expose = [exposed(Desk, { messages: ['say'], allow: () => slowly(true) })]
  const { world, server, seen, open, visit } = await setUp(t, { admit, expose })
  const ada = await visit('ada')
  ada.found.tell('say')
  const connecting = t.throwsAsync((await open('bob')).system.connect(server.system.address), { message: /\(denied\)/ })
  await world.time.advance(100)
  valid.clear()
  for (const id of ['ada', 'bob']) await world.during(server.system.revoke({ id }))
  await world.during(connecting)
  t.deepEqual([seen, eventsOf(server, 'peer-up').length], [[], 1])
})

for (const [end, endSession] of Object.entries({
  revocation: ({ world, server }) => world.during(server.system.revoke({ id: 'eve' })),
  expiry: ({ world }) => world.time.advance(1_000),
}))
  test(`a client that says goodbye and keeps its connection cannot tell after its ${end}`, async (t) => {
    const admit = ({ token }) => ({ id: token, expiresAtMs: world.time.clock.wall() + 1_000 })
    const { world, server, ref, seen } = await setUp(t, { admit })
    const link = await (await world.raw('raw')).join(server.system.address, { ...clientOf('key'), token: 'eve' })
    await world.time.advance(10)
    link.batch([Kind.bye], [Kind.tell, ref.uid, 'say', cbor(1)])
    await world.time.advance(10)
    await endSession({ world, server })
    link.batch([Kind.tell, ref.uid, 'secret', cbor(2)])
    await world.time.advance(10)
    t.deepEqual([seen, link.ended !== null], [['say eve'], true])
  })

test('a caller learns no name of a node, which may be that of its host', async (t) => {
  const { world } = await setUp(t)
  const quoting = actor(Desk, (ctx) => ({
    who: async () =>
      (await ctx.find(protocol('far'))).ask('missing').catch(({ message }) => ctx.replyError(new Error(message))),
  }))
  const front = await world.node('host-1', { admit: byToken, expose })
  const back = await world.node('host-2')
  await world.connect(back, front)
  back.system.register(protocol('far'), back.system.spawn(desk([])))
  front.system.register(Desk, front.system.spawn(quoting))
  const ada = await world.page('page', { token: 'ada' })
  await world.connect(ada, front)
  const error = await world.during(ada.system.find(Desk).then((ref) => ref.ask('who').catch((error) => error)))
  t.regex(error.message, /ask "missing" to far at \/user\//)
  t.notRegex(JSON.stringify([error.message, ada.system.peers]), /host-/)

  const other = await world.page('other', { token: 'ada', cluster: 'other' })
  const refusal = await t.throwsAsync(world.connect(other, front))
  t.regex(refusal.message, /: the server belongs to cluster/)
})

test('the alias of an address depends on the secret, so that a caller cannot try addresses', async (t) => {
  const aliasWith = async (secret) => (await (await setUp(t, { secret })).visit('ada')).system.peers[0].address
  t.is(await aliasWith(SECRET), await aliasWith(SECRET))
  t.not(await aliasWith(SECRET), await aliasWith(`${SECRET}!`))
})

for (const way of ['ask', 'tell'])
  test(`a thread knows the caller of its ${way}, and forwards it`, async (t) => {
    const { world, server, ref, seen, visit } = await setUp(t)
    const inThread = actor(Desk, (ctx, { target }) => ({
      async say() {
        await ctx.sleep(1)
        return ctx.forward(target, 'who', ctx.caller?.id)
      },
    }))
    const noted = []
    const noting = actor(Desk, (ctx) => ({ who: (id) => void noted.push([id, ctx.caller?.id]) }))
    const target = server.system.spawn(noting)
    await world.during(server.system.stop(ref))
    server.system.register(Desk, server.system.spawn(threaded(import.meta.url, inThread), { args: { target } }))
    for (const id of ['ada', 'bob']) await world.during(Promise.resolve((await visit(id)).found[way]('say')))
    await world.time.advance(1_000)
    t.deepEqual(noted, [
      ['ada', 'ada'],
      ['bob', 'bob'],
    ])
    t.deepEqual(seen, [])
  })

/** A server whose actor `front` serves pages. Its `fail` gives the outcomes of asks that fail on another node. */
async function setUpFailures(t, front) {
  const { world, server, log, visit } = await setUp(t, {}, () => actor(Desk, (ctx) => front(ctx, fail)))
  const back = await world.node('host-2', { log: false })
  await world.connect(back, server)
  const failing = (ctx) => ({
    leak: () => Promise.reject(new Error('hunter2')),
    refuse: () => ctx.replyError(new Error('sold out')),
    settle: () => settle(server.system.findAll(protocol('far')).find(({ nodeUid }) => nodeUid !== back.system.uid)),
  })
  for (const { system } of [server, back])
    system.register(protocol('far'), system.spawn(actor('far', failing, { supervise: alwaysResume })))
  const areRegistered = () => [server, back].every(({ system }) => system.findAll(protocol('far')).length === 2)
  await world.until('the registrations', areRegistered)
  const far = server.system.findAll(protocol('far')).find(({ nodeUid }) => nodeUid === back.system.uid)
  const settle = (ref) => Promise.allSettled([ref.ask('leak'), ref.ask('refuse')])
  const fail = (isThere) => (isThere ? far.ask('settle') : settle(far))
  const assertShown = ([leaked, refused]) => {
    t.like(leaked.reason, { name: 'AskError', code: 'ASK_FAILED' })
    t.regex(leaked.reason.message, /^internal error; the server's log has it under the id [\w-]+$/)
    t.true(log.some((line) => line.includes(`error id ${leaked.reason.message.split(' ').at(-1)}`)))
    t.regex(refused.reason.message, /^ask "refuse" to (far at )?\/user\/\S+: sold out$/)
  }
  return { world, visit, fail, assertShown }
}

test('a client reads no failure of an ask in a reply, on whichever node that ask has failed', async (t) => {
  // Half of a surrogate pair, and an iterator, need the slower encoder.
  const front = (_ctx, fail) => ({ who: fail, say: async () => [await fail(), '\ud800', [1].values()] })
  const { world, visit, fail, assertShown } = await setUpFailures(t, front)
  const ada = await visit('ada')
  for (const isThere of [false, true]) assertShown(await ada.ask('who', isThere))
  assertShown((await ada.ask('say'))[0])
  t.regex((await world.during(fail(true)))[0].reason.message, /hunter2/, 'a node reads it')
})

test('a client reads no failure of an ask in a tell, or in a value for many observers', async (t) => {
  const { world, visit, assertShown } = await setUpFailures(t, (ctx, fail) => {
    const late = output(ctx, 'late')
    return {
      late: late.handler,
      send: async (inbox) => void inbox.tell('got', await fail()),
      now: async () => late.next(await fail()),
    }
  })
  const got = []
  const pages = [await visit('ada'), await visit('bob')]
  for (const { system, found } of pages) observe(system, found, 'late').subscribe((value) => got.push(value))
  const [ada] = pages
  await ada.ask('send', ada.system.spawn(actor('inbox', () => ({ got: (value) => void got.push(value) }))))
  await ada.ask('now')
  await world.until('all values', () => got.length === 3)
  for (const value of got) assertShown(value)
})

test("a client reads a handler's own error in a value, and that of a system call only with forClients", async (t) => {
  const refused = () => Object.assign(new Error('connect ECONNREFUSED 10.0.0.5:5432'), { syscall: 'connect' })
  const errors = () => [Object.assign(new RangeError('too many'), { code: 7 }), refused(), forClients(refused())]
  const { visit } = await setUp(t, {}, () => actor(Desk, () => ({ who: errors })))
  const [own, system, meant] = await (await visit('ada')).ask('who')
  t.like(own, { name: 'RangeError', message: 'too many', code: 7 })
  t.regex(system.message, /^internal error/)
  t.regex(meant.message, /10\.0\.0\.5/)
})

test('a client reads a replied string whole, and no part of an address in it', async (t) => {
  const { visit } = await setUp(t, {}, () => actor(Desk, (ctx) => ({ who: (text) => ctx.replyError(text) })))
  const ada = await visit('ada')
  const text = 'no room for your order: ask "book" to ws://10.0.0.5:7001/user/hotel: sold out'
  t.is((await ada.ask('who', text)).cause.message, 'no room for your order: ask "book" to /user/hotel: sold out')
})
