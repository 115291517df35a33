// Tests of `httpHandler` through `Request` and `Response`, on virtual time.
import { inspect } from 'node:util'
import * as api from '@opentelemetry/api'
import { actor, bounded, createSystem, forClients, protocol, relayed, traceWith } from '@troupe/core'
import { WORK_OPTIONS } from '@troupe/core/internal/network'
import { entities, entitiesOf, entity, keyspace, query, store } from '@troupe/data'
import { entities as clientEntities } from '@troupe/data/client'
import { cache, MemoryStore } from '@troupe/strategies/caching'
import { replicaGroup } from '@troupe/strategies/replication'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import { FinalError, queue, queueOf, workflow, workflows, workflowsOf } from '@troupe/workflows'
import { queue as clientQueue, workflows as clientWorkflows } from '@troupe/workflows/client'
import test from 'ava'
import { httpClient } from '../http-client/client.ts'
import { Board, Refund, SECRET, Shop } from '../testing/shop.ts'
import { httpHandler } from './handler.ts'

const APP = 'https://app.example'
const JSON_TYPE = { 'content-type': 'application/json' }
const PROOF = { accept: 'application/troupe-proof' }

async function setUp(options = {}) {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000, trap: false })
  const shop = new Shop()
  const [logged, visitors] = [[], []]
  const admit = (visitor) => {
    visitors.push(visitor)
    const id = visitor.token ?? visitor.headers.cookie
    return id === undefined ? null : { id }
  }
  let node = null
  world.add('a', async (machine) => {
    const log = (_level, _path, line, error) => logged.push(`${line}: ${error?.stack}`)
    const expose = [...shop.expose, entitiesOf(protocol('late'), { messages: ['get'], allow: () => true })]
    const system = await machine.createSystem({ membership: { foundAfterMs: 100 }, admit, expose, log, ...options })
    node = { system, ...shop.join(system), handler: httpHandler(system, { origins: [APP] }) }
  })
  await world.start()
  // A lone member creates no type in its first 3 s.
  await world.advance(4_000)
  const during = (work) => world.during(work, 300_000)
  const send = (path, { as = 'ada', headers, ...init } = {}) => {
    const all = { ...(as !== null && { authorization: `Bearer ${as}` }), ...headers }
    return node.handler.fetch(new Request(`${APP}/troupe/${path}`, { ...init, headers: all, duplex: 'half' }))
  }
  const read = async (response) => {
    const text = await response.text()
    const headers = Object.fromEntries(response.headers)
    return {
      status: response.status,
      headers,
      text,
      body: /json/.test(headers['content-type']) && text !== '' ? JSON.parse(text) : null,
    }
  }
  const get = (path, init) => during(send(path, init).then(read))
  const raw = (path, body, init = {}) => get(path, { method: 'POST', body, headers: JSON_TYPE, ...init })
  const post = (path, value, { headers, ...init } = {}) =>
    raw(path, JSON.stringify(value), { ...init, headers: { ...JSON_TYPE, ...headers } })
  /** Reads all events in the background. */
  const listen = async (path, init) => {
    const response = await during(send(path, init))
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
    const seen = { text: '', isOver: false, close: () => reader.cancel() }
    const fields = (name) => [...seen.text.matchAll(new RegExp(`^${name}: (.*)$`, 'gm'))].map(([, text]) => text)
    void (async () => {
      for (let next = await reader.read(); !next.done; next = await reader.read()) seen.text += next.value
      seen.isOver = true
    })()
    await world.advance(100)
    return Object.assign(seen, { fields, values: () => fields('data').map((text) => JSON.parse(text)) })
  }
  /** The shared request for some paths, each with its proof. */
  const sharing = async (...paths) => {
    const all = []
    for (const path of paths) all.push({ path: `/${path}`, proof: (await get(path, { headers: PROOF })).text })
    return { method: 'POST', headers: JSON_TYPE, body: JSON.stringify(all) }
  }
  const write = async (...notes) => {
    for (const note of notes) await during(node.boards.get('ada').ask('write', note))
    await world.advance(100)
  }
  const page = async (token) => {
    const created = {}
    const seeds = [node.system.address]
    world.add(token, (machine) => machine.createClient({ seeds, token }).then((one) => (created.system = one)), true)
    await during(world.boot(token))
    return created.system
  }
  return { ...node, world, shop, logged, visitors, during, send, get, raw, post, listen, sharing, write, page }
}

const problem = (status, code, more) => ({
  status,
  headers: { 'content-type': 'application/problem+json' },
  body: { type: 'about:blank', status, code, ...more },
})
const BOARD = 'entities/board/ada'
const RUN = 'workflows/refund/ada-1'

// Asks

slowTest('a POST asks an entity as its caller, and the handler gets the output of the schema', async (t) => {
  const { post, boards, during } = await setUp()
  t.like(await post(`${BOARD}/write`, ' tea '), { status: 200, text: '1', headers: { 'cache-control': 'no-store' } })
  t.like(await post(`${BOARD}/whoami`), { status: 200, body: 'ada' })
  t.deepEqual(await during(boards.get('ada').ask('lines', 0)), [{ key: 1, value: 'tea' }])
  t.like(await post(`${BOARD}/clear`), { status: 204, text: '' })
})

test('a request that admit, the rules or a schema rejects starts nothing', async (t) => {
  const { post, get, shop } = await setUp()
  const anonymous = await post(`${BOARD}/write`, 'x', { as: null })
  t.like(anonymous, problem(401, 'UNAUTHENTICATED', { title: 'Unauthorized', outcome: 'not-sent' }))
  t.is(anonymous.headers['www-authenticate'], 'Bearer')
  t.like(await post('entities/nothing/ada/write', 'x', { as: null }), problem(401, 'UNAUTHENTICATED'))
  t.like(await post(`${BOARD}/write`, 'x', { as: 'eve' }), problem(403, 'ACCESS_DENIED'))
  for (const path of ['count/follow', 'lines/stream'])
    t.like(await get(`${BOARD}/${path}`, { as: 'eve' }), problem(403, 'ACCESS_DENIED'))
  t.like(await post(`${BOARD}/write`, 5), problem(422, 'INVALID_PAYLOAD'))
  for (const name of ['hidden', '$start', 'constructor', '__proto__'])
    t.like(await post(`${BOARD}/${name}`), problem(404, 'NOT_FOUND'))
  const others = ['entities/nothing/ada/write', 'entities/refund/ada/start', 'entities/queue-mails/0/add', 'queues/x']
  for (const path of [...others, 'workflows/board/ada', 'entities/board//write', BOARD, `${BOARD}/count/x`, 'x'])
    t.like(await post(path), problem(404, 'NOT_FOUND'), path)
  t.like(await get(`${BOARD}/write`), { status: 405, headers: { allow: 'POST' } })
  t.like(await post('entities/late/ada/get'), { status: 503, headers: { 'retry-after': '1' } })
  t.deepEqual(shop.started, [])
})

test('a bad body, key or header gets a clear problem, and starts nothing', async (t) => {
  const { raw, get, shop } = await setUp()
  const echo = `${BOARD}/echo`
  for (const type of ['text/plain', 'application/x-www-form-urlencoded', 'application/json; charset=utf-16'])
    t.like(await raw(echo, '1', { headers: { 'content-type': type } }), problem(415, 'UNSUPPORTED_MEDIA_TYPE'))
  t.is((await raw(echo, Uint8Array.of(49), { headers: {} })).status, 415)
  t.is((await raw(echo, '1', { headers: { ...JSON_TYPE, 'content-encoding': 'gzip' } })).status, 415)
  const bodies = [
    ['{"a":', /not valid JSON/],
    ['['.repeat(500_000), /nested more than 48/],
    ['{"id":9007199254740993}', /9007199254740993 is too large.*as a string/],
    ['[-18446744073709551615]', /too large/],
    ['1e999', /too large/],
    ['{"a":{"__proto__":{}}}', /__proto__/],
    ...['soon', '2030-02-31', '2030-01-01T08:00', '1/2/2030'].map((text) => [`{"$date":"${text}"}`, /\$date/]),
    [`{"$bigint":"${'9'.repeat(2_401)}"}`, /\$bigint/],
    [`[${'[],'.repeat(100_000)}1]`, /send it in parts/],
    ['{"$bytes":"!"}', /not valid/],
    [JSON.stringify({ $set: Array.from({ length: 4_097 }, (_, i) => i) }), /use arrays/],
    [Uint8Array.of(34, 0xff, 34), /UTF-8/],
  ]
  for (const [body, detail] of bodies) {
    const response = await raw(echo, body)
    t.like(response, problem(400, 'MALFORMED_REQUEST', { outcome: 'not-sent' }))
    t.regex(response.body.detail, detail)
  }
  const endless = new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(65_536)) })
  t.like(await raw(echo, endless), problem(413, 'PAYLOAD_TOO_LARGE'))
  for (const key of ['ada%ff', `ada${'x'.repeat(510)}`]) t.is((await raw(`entities/board/${key}/echo`)).status, 400)
  t.is((await raw(echo, '1', { headers: { ...JSON_TYPE, 'idempotency-key': 'x'.repeat(129) } })).status, 400)
  for (const path of [`${echo}?payload=5`, 'queues/mails?delayMs=60000'])
    t.like(await raw(path, '{"to":"a"}'), problem(400, 'MALFORMED_REQUEST'))
  for (const path of ['lines/stream?after=-1', 'page/follow?payload={'])
    t.is((await get(`${BOARD}/${path}`)).status, 400)
  t.deepEqual(shop.started, [])
})

test('a byte-order mark, a trailing slash, another letter case and an encoded slash give the clean result', async (t) => {
  const { raw, shop } = await setUp()
  const headers = { 'Content-Type': 'Application/JSON; Charset="UTF-8"', AUTHORIZATION: 'bearer ada' }
  t.like(await raw('entities/board/ada%2F%C3%BC%20+/write/?token=1', '\uFEFF"tea"', { as: null, headers }), { body: 1 })
  t.deepEqual(shop.started, ['ada/ü +'])
  const deep = `${'['.repeat(48)}${']'.repeat(48)}`
  const text = String.raw`["\\",9007199254740991,"[[9007199254740993\"",0.12345678901234568,{"$ref":1}]`
  for (const body of [deep, text]) t.is((await raw(`${BOARD}/echo`, body)).text, body)
})

test('the unfinished bodies of a caller hold at most a quarter of clientMemoryBytes', async (t) => {
  const { send, post, during, world } = await setUp({ clientMemoryBytes: 4 * 2 ** 20 })
  let upload = null
  const body = new ReadableStream({ start: (controller) => (upload = controller) })
  const unfinished = send(`${BOARD}/count`, { method: 'POST', headers: JSON_TYPE, body })
  upload.enqueue(Buffer.from(' '.repeat(1_000_000)))
  await world.advance(100)
  const large = 'x'.repeat(100_000)
  t.like(await post(`${BOARD}/echo`, large), problem(429, 'RATE_LIMITED'))
  t.is((await post('entities/board/bo/echo', large, { as: 'bo' })).status, 200)
  upload.error(new Error('gone'))
  t.is((await during(unfinished)).status, 400)
  t.is((await post(`${BOARD}/echo`, large)).status, 200)
})

test('Idempotency-Key gives a repeated request its first answer, for each caller apart', async (t) => {
  const { post } = await setUp()
  const write = (key, as = 'ada') => post(`${BOARD}/write`, 'x', { as, headers: { 'idempotency-key': key } })
  const counts = []
  for (const [key, as] of [['k'], ['k'], ['"k"'], ['k', 'a'], ['other']]) counts.push((await write(key, as)).body)
  t.deepEqual(counts, [1, 1, 1, 2, 3])
  t.like(
    await post(`${BOARD}/clear`, undefined, { headers: { 'idempotency-key': 'k' } }),
    problem(422, 'INVALID_OPTION'),
  )
})

const keyed = (key) => ({ headers: { 'idempotency-key': key } })
const REUSED = problem(422, 'IDEMPOTENCY_KEY_REUSED', { outcome: 'failed' })

test('a key with another payload gets 422 for a message, a start and a signal (Idempotency-Key, 2.7)', async (t) => {
  const { post, raw, get, send, during } = await setUp()
  const echo = (body) => raw(`${BOARD}/echo`, body, { headers: { ...JSON_TYPE, ...keyed('k').headers } })
  t.is((await echo('{"a":1,"b":2}')).status, 200)
  t.like(await echo('{ "b": 2, "a": 1 }'), { status: 200, text: '{"a":1,"b":2}' })
  t.like(await echo('{"a":900,"b":2}'), REUSED)
  const write = (note) =>
    send(`${BOARD}/write`, { method: 'POST', body: note, headers: { ...JSON_TYPE, ...keyed('both').headers } })
  t.like(await during(Promise.all([write('"a"'), write('"b"')])), [{ status: 200 }, { status: 422 }])

  t.is((await post(RUN, { cents: 5 }, keyed('k'))).status, 201)
  t.is((await post(RUN, { cents: 5 }, keyed('k'))).status, 200)
  t.like(await post(RUN, { cents: 900 }, keyed('k')), REUSED)
  t.is((await post(`${RUN}/signals/approve`, true, keyed('k'))).status, 204)
  t.like(await post(`${RUN}/signals/approve`, false, keyed('k')), REUSED)
  t.is((await get(`${RUN}/result`)).body, 'refunded 5')
})

test('a refusal with Retry-After leaves its key free, also after a deferred reply, and any other one is repeated', async (t) => {
  const Order = protocol('order')
  const { post, system } = await setUp({
    expose: [entitiesOf(Order, { messages: ['pay', 'payLater'], allow: () => true })],
  })
  const order = entity(Order, (ctx) => {
    let calls = 0
    const errorOf = (fields) => Object.assign(new Error('busy'), fields)
    return {
      pay: (fields) => (++calls === 1 ? ctx.replyError(errorOf(fields)) : 'paid'),
      payLater: (fields) => {
        if (++calls > 1) return 'paid'
        const reply = ctx.reply()
        system.after(10, () => reply.reject(forClients(errorOf(fields))))
        return reply
      },
    }
  })
  entities(system, order, { shards: 1 })
  const cases = [
    [{ retryable: true }, 503, 200],
    [{ code: 'RATE_LIMITED' }, 429, 200],
    [{ code: 'SOLD_OUT' }, 422, 422],
  ]
  for (const name of ['pay', 'payLater'])
    for (const [fields, ...statuses] of cases) {
      const pay = async () => (await post(`entities/order/${name}-${statuses[0]}/${name}`, fields, keyed('k'))).status
      t.deepEqual([await pay(), await pay()], statuses, name)
    }
})

slowTest('a key is free again only if its request changed nothing, and only then has Retry-After', async (t) => {
  const Till = protocol('till')
  const { post, system, world, during, logged } = await setUp({
    expose: [entitiesOf(Till, { messages: ['pay'], allow: () => true })],
  })
  const busy = (fields = { retryable: true }) => Object.assign(new Error('busy'), fields)
  const gone = system.spawn(actor('gone', () => ({})))
  await during(system.stop(gone))
  const stock = system.spawn(actor('stock', () => ({ check: () => {} })))
  const prices = system.spawn(cache(new MemoryStore(), { load: async () => 1 }))
  const machine = () => ({ apply() {}, query: () => 1, snapshot: () => 0, restore() {} })
  const rates = replicaGroup(system, 'rates', machine, { copies: 1 })
  await during(rates.ask('write', 0))
  const later = (ctx, work) => {
    const reply = ctx.reply()
    ctx.task(() => work().then(() => reply.reject(busy())))
    return reply
  }
  // A way without a result is followed by a refusal.
  const changing = {
    state: ({ charge }) => charge(),
    code: ({ ctx, charge }) => charge() ?? ctx.replyError(busy({ code: 'RATE_LIMITED' })),
    rows: ({ ctx }) => void ctx.rows('fees').append(1),
    alarm: ({ ctx }) => ctx.alarm('charge', { afterMs: 10 }),
    timer: ({ ctx }) => void ctx.after(10, 'charge'),
    task: ({ ctx, charge }) => ctx.task(() => ctx.sleep(10).then(charge)),
    firedTimer: ({ ctx }) => ctx.after(1, 'charge') && ctx.sleep(10),
    endedPipe: ({ ctx }) => ctx.pipe(Promise.resolve(), 'charge') ?? ctx.sleep(10),
    timerWhileOtherWorkEnds: ({ ctx }) => ctx.after(900, 'charge') && ctx.sleep(600),
    taskWhileOtherWorkEnds: ({ ctx, charge }) => ctx.task(() => ctx.sleep(900).then(charge)) ?? ctx.sleep(600),
    replacedTimer: ({ ctx }) => ctx.timer('fee').after(10, 'charge'),
    queryThatAsks: ({ ctx, bank }) => ctx.ask(bank, 'relay'),
    queryAndAsk: ({ ctx, bank }) =>
      ctx.ask(bank, 'peek', undefined, { idempotent: true }).then(() => bank.ask('charge')),
    askActor: ({ ctx }) => ctx.ask(stock, 'check'),
    changeCache: ({ ctx }) => ctx.ask(prices, 'delete', 'tea'),
    writeGroup: ({ ctx }) => ctx.ask(rates, 'write', 0).then(() => Promise.reject(new Error('down'))),
    tell: ({ ctx, bank }) => ctx.tell(bank, 'charge'),
    ask: ({ ctx, bank }) => ctx.ask(bank, 'charge'),
    directAsk: ({ bank }) => bank.ask('charge'),
    directAskThenThrow: ({ bank }) => bank.ask('check').then(() => Promise.reject(new Error('down'))),
    directTell: ({ bank }) => void bank.tell('charge'),
    askAndThrow: ({ ctx, bank }) => ctx.ask(bank, 'charge').then(() => Promise.reject(busy())),
    forward: ({ ctx, bank }) => ctx.forward(bank, 'decline'),
    notSent: ({ ctx, charge }) => charge() ?? ctx.ask(gone, 'x').catch((error) => ctx.replyError(relayed(error))),
    beforeDeferring: ({ ctx, charge }) => charge() ?? later(ctx, () => ctx.sleep(10)),
    withRejection: ({ ctx, charge }) => later(ctx, () => ctx.sleep(10).then(charge)),
    whileDeferred: ({ ctx, charge }) => later(ctx, () => Promise.all([ctx.sleep(10).then(charge), ctx.sleep(3_000)])),
    stash: ({ ctx, charge }) => charge() ?? ctx.stash(),
  }
  const harmless = {
    refusal: () => {},
    deferred: ({ ctx }) => later(ctx, () => ctx.sleep(10)),
    rolledBack: ({ charge }) => charge() ?? Promise.reject(busy()),
    askWithId: ({ ctx, bank }) => ctx.ask(bank, 'charge', undefined, { id: 'fee' }),
    otherWorkEnds: ({ ctx }) => ctx.sleep(600),
    query: ({ ctx, bank }) => ctx.ask(bank, 'peek'),
    directQuery: ({ bank }) => bank.ask('peek'),
    readActor: ({ ctx }) => ctx.ask(stock, 'check', undefined, { idempotent: true, timeoutMs: 100 }),
    readCache: ({ ctx }) => ctx.ask(prices, 'get', 'tea').then(() => {}),
    readGroup: ({ ctx }) => ctx.ask(rates, 'query', 0).then(() => {}),
    readEntity: ({ ctx, bank }) => ctx.ask(bank, 'check', undefined, { idempotent: true }),
    directAskNotSent: ({ bank }) => bank.ask('charge', undefined, { signal: AbortSignal.abort() }).catch(() => {}),
    askNotSent: ({ ctx }) => ctx.ask(gone, 'x').catch(() => {}),
  }
  const ways = { ...changing, ...harmless }
  let runs = 0
  const till = entity(Till, (ctx) => {
    const state = ctx.state({ fees: 0 })
    const charge = () => void state.fees++
    const bank = ctx.entity(Till, 'bank')
    ctx.task(() => ctx.sleep(500))
    ctx.timer('fee').after(60_000, 'check')
    return {
      charge,
      check: () => {},
      peek: query(() => {}),
      relay: query(() => ctx.ask(stock, 'check')),
      decline: () => charge() ?? ctx.replyError(busy()),
      pay: async () => {
        runs++
        return (await ways[ctx.key]({ ctx, charge, bank })) ?? ctx.replyError(busy())
      },
    }
  })
  entities(system, till, { shards: 1 })
  for (const way of Object.keys(ways)) {
    runs = 0
    for (const _ of [1, 2]) {
      const { status, headers } = await post(`entities/till/${way}/pay`, undefined, keyed('k'))
      t.true(status >= 429, way)
      if (status !== 504) t.is('retry-after' in headers, way in harmless, way)
      await world.advance(2_000)
    }
    t.is(runs, way in harmless ? 2 : 1, way)
  }
  t.regex(logged.join(), /writeGroup keeps its failure.* has asked "write" of \/.*idempotent: true/)
  t.regex(logged.join('\n'), /directAskThenThrow keeps its failure.* has asked "check" of \/.*idempotent: true/)
})

for (const owner of ['a', 'b']) {
  slowTest(
    `a query leaves a key free, and a spent key leaves no mark in the log, with the entity on node ${owner}`,
    async (t) => {
      const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000, trap: false })
      const Till = protocol('till')
      const Stock = protocol('stock')
      const stock = entity(Stock, () => ({ sizes: query(() => [1, 2]) }))
      let runs = 0
      const till = entity(Till, (ctx) => ({
        charge: () => {},
        pay: async () => {
          t.deepEqual(await ctx.ask(ctx.entity(Stock, '1'), 'sizes'), [1, 2])
          if (++runs === 1) return ctx.replyError(Object.assign(new Error('closed'), { retryable: true }))
          await ctx.ask(ctx.entity(Till, 'bank'), 'charge')
          await ctx.sleep(500)
          throw Object.assign(new RangeError('busy'), { retryable: true })
        },
      }))
      const seen = []
      const options = {
        admit: () => ({ id: 'ada' }),
        expose: [entitiesOf(Till, { messages: ['pay'], allow: () => true })],
        log: (...line) => seen.push(line),
      }
      for (const name of ['a', 'b'])
        world.add(name, async (node) => {
          const system = await node.createSystem({ seeds: node.others, membership: true, ...options })
          entities(system, till, { shards: 1, runsEntities: name === owner })
          entities(system, stock, { shards: 1, runsEntities: name === 'a' })
        })
      await world.start()
      await world.advance(10_000)
      const handler = httpHandler(world.nodes.get('a').system)
      const pay = async (retryAfter = null) => {
        const init = { method: 'POST', headers: { ...JSON_TYPE, 'idempotency-key': 'k' } }
        const response = await handler.fetch(new Request(`${APP}/troupe/entities/till/1/pay`, init))
        t.deepEqual([response.status, response.headers.get('retry-after')], [503, retryAfter])
        seen.push(await response.text())
      }
      await world.during(pay('1'))
      await world.during(Promise.all([pay(), pay()]).then(() => pay()))
      t.is(runs, 2)
      const text = inspect(seen, { depth: 6 })
      t.regex(text, /RangeError: busy/)
      t.notRegex(text, /\(final\)/)
    },
  )
}

test('a read of a cache on another node leaves a key free, and hides no change', async (t) => {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000, trap: false })
  const [Till, Prices, Full, Front] = ['till', 'prices', 'full', 'front'].map((id) => protocol(id))
  const harmless = {
    read: (ctx, { prices }) => ctx.ask(prices, 'get', 'tea'),
    async hitInBusyFrame(ctx, { prices, front }) {
      front.tell('note')
      await Promise.all([ctx.ask(prices, 'get', 'tea'), ctx.ask(prices, 'get', 'tea')])
    },
    lateRead: (ctx, { prices }) => ctx.ask(prices, 'get', 'slow', { timeoutMs: 100 }),
  }
  const changing = {
    write: (ctx, { prices }) => ctx.ask(prices, 'delete', 'tea'),
    declaredWrite: (ctx, { prices }) => ctx.ask(prices, 'get', 'tea', { idempotent: false }),
    forwardedRead: (ctx, { front }) => ctx.ask(front, 'get', 'tea'),
    writeAndRefusedRead: (ctx, { prices, full }) =>
      ctx.ask(prices, 'delete', 'tea').then(() => ctx.ask(full, 'get', 'tea')),
  }
  const ways = { ...harmless, ...changing }
  const errors = []
  world.add('back', async (node) => {
    const log = (level, _path, line) => level === 'error' && errors.push(line)
    const system = await node.createSystem({ seeds: node.others, membership: true, log })
    traceWith(system, api)
    const load = (key) => (key === 'slow' ? new Promise(() => {}) : Promise.resolve(1))
    const prices = system.spawn(cache(new MemoryStore(), { load }))
    const full = system.spawn(cache(new MemoryStore(), { load }), {
      mailbox: bounded({ capacity: 1, overflow: 'reject' }),
    })
    system.suspend(full)
    full.tell('stats')
    entities(
      system,
      entity(Till, () => ({})),
      { runsEntities: false },
    )
    system.register(Prices, prices)
    system.register(Full, full)
    system.register(Front, system.spawn(actor(Front, (ctx) => ({ get: () => ctx.forward(prices), note() {} }))))
  })
  const failures = []
  world.add('shop', async (node) => {
    const options = {
      admit: () => ({ id: 'ada' }),
      expose: [entitiesOf(Till, { messages: ['pay'], allow: () => true })],
      log: false,
    }
    const system = await node.createSystem({ seeds: node.others, membership: true, ...options })
    const [prices, full, front] = await Promise.all([Prices, Full, Front].map((token) => system.find(token)))
    const till = entity(Till, (ctx) => ({
      async pay() {
        await ways[ctx.key](ctx, { prices, full, front }).catch((error) => failures.push(error.reason))
        runs++
        throw new Error('down')
      },
    }))
    entities(system, till)
  })
  let runs = 0
  await world.start()
  const handler = httpHandler(world.nodes.get('shop').system)
  for (const way of Object.keys(ways)) {
    runs = 0
    const init = { method: 'POST', headers: { ...JSON_TYPE, 'idempotency-key': 'k' } }
    const pay = () => handler.fetch(new Request(`${APP}/troupe/entities/till/${way}/pay`, init))
    t.is((await world.during(pay().then(pay))).status, 500)
    t.is(runs, way in harmless ? 2 : 1, way)
  }
  t.deepEqual(failures, ['timeout', 'timeout', 'mailbox-full'])
  t.deepEqual(errors, [])
})

slowTest('an automatic key lasts 15 minutes, repeats a thrown error, and stores nothing for a query', async (t) => {
  const { post, world, shop } = await setUp()
  const count = async () => (await post(`${BOARD}/count`, undefined, keyed('troupe-auto-1'))).body
  const write = async () => (await post(`${BOARD}/write`, 'x', keyed('troupe-auto-2'))).body
  t.deepEqual([await count(), await write(), await write(), await count()], [0, 1, 1, 1])
  for (const _ of [1, 2]) t.is((await post(`${BOARD}/leak`, undefined, keyed('troupe-auto-3'))).status, 500)
  t.is(shop.leaks, 1)
  await world.advance(16 * 60_000)
  t.is(await write(), 2)
})

test('HEAD has the status and headers of GET, and an empty POST may have any type (RFC 9110, 9.3.2)', async (t) => {
  const { post, get, raw, world } = await setUp()
  await post(RUN, { cents: 5 })
  const head = (path) => get(path, { method: 'HEAD' })
  t.like(await head(RUN), { status: 200, text: '', headers: { 'content-type': 'application/json' } })
  t.like(await head(`${RUN}0`), { status: 404, text: '' })
  t.like(await head(`${BOARD}/count/follow`), {
    status: 200,
    text: '',
    headers: { 'content-type': 'text/event-stream' },
  })
  await world.advance(100)
  t.like(await head(`${BOARD}/write`), { status: 405, headers: { allow: 'POST' } })
  t.like(await raw(`${BOARD}/online`, '', { headers: { 'content-type': 'application/x-www-form-urlencoded' } }), {
    body: 0,
  })
})

test('an unknown query parameter gives 400, unless it is a credential for admit', async (t) => {
  const { post, raw } = await setUp()
  const refused = { status: 400, body: { code: 'MALFORMED_REQUEST', outcome: 'not-sent' } }
  for (const path of ['queues/mails?delay=60000', `${RUN}?delay=1`, `${BOARD}/write?id=1`])
    t.like(await post(path, { to: 'a' }), refused)
  t.like(await raw(`${BOARD}/lines/stream?from=2`, undefined, { method: 'GET' }), refused)
  t.like(await post('queues/mails?token=a&access_token=b', { to: 'a' }), { status: 201 })
})

test('a schema that throws gives 500 with its cause in the log, and adds nothing', async (t) => {
  const validate = (isAsync) => (isAsync ? Promise.reject(new Error(SECRET)) : JSON.parse('{'))
  const { post, logged, shop, world } = await setUp({
    expose: [queueOf('mails', { add: { '~standard': { version: 1, validate } }, allow: () => true })],
  })
  for (const isAsync of [true, false]) {
    const response = await post('queues/mails', isAsync)
    t.like(response, problem(500, 'INTERNAL', { outcome: 'not-sent' }))
    t.regex(response.body.detail, /^the schema of "add" .* threw: internal error/)
    t.true(logged.some((line) => line.includes(response.body.errorId) && line.includes('handler.test.ts')))
  }
  await world.advance(1_000)
  t.deepEqual(shop.mails, [])
})

test('admit gets the request and its context, but not from a foreign page; the origins of apps are trusted', async (t) => {
  const { system, visitors, during } = await setUp()
  const { fetch } = httpHandler(system, { origins: ['capacitor://localhost/', 'tauri://localhost'] })
  const send = (origin, token) => {
    const headers = { origin, cookie: 'ada', ...(token && { authorization: `Bearer ${token}` }) }
    return during(fetch(new Request(`${APP}/troupe/${BOARD}/count`, { method: 'POST', headers }), { context: 'user' }))
  }
  t.is((await send('capacitor://localhost')).headers.get('access-control-allow-origin'), 'capacitor://localhost')
  for (const origin of ['null', 'capacitor://other']) t.is((await send(origin)).status, 403)
  await send('https://evil.example', 'junk')
  t.deepEqual(
    visitors.map(({ request, context }) => [request?.method, context]),
    [
      ['POST', 'user'],
      [undefined, undefined],
    ],
  )
  t.notThrows(() => JSON.stringify(visitors))
})

test('HTTP and WebSocket requests of a caller share one rate limit, and Retry-After says when it ends', async (t) => {
  const { post, page, during, world } = await setUp({ clientRate: { perSecond: 0.1, burst: 2 } })
  const board = clientEntities(await page('ada'), Board).get('ada')
  await during(board.ask('count'))
  t.is((await post(`${BOARD}/count`)).status, 200)
  const limited = await post(`${BOARD}/count`)
  t.like(limited, problem(429, 'RATE_LIMITED', { outcome: 'not-sent' }))
  t.is((await post('entities/board/eve/echo', 'x'.repeat(40_000), { as: 'eve' })).status, 200)
  t.is((await post('entities/board/eve/count', undefined, { as: 'eve' })).status, 429, 'a large body counts more')
  await world.advance(1_000 * (limited.headers['retry-after'] - 1.5))
  t.is((await post(`${BOARD}/count`)).status, 429)
  await world.advance(1_500)
  t.is((await post(`${BOARD}/count`)).status, 200)
})

test('a cookie alone admits no request from another origin', async (t) => {
  const { post, get, visitors } = await setUp()
  const withCookie = (headers) => ({ as: null, headers: { cookie: 'ada', ...headers } })
  const foreign = [
    { origin: 'https://evil.example' },
    { origin: 'null' },
    { 'sec-fetch-site': 'cross-site' },
    { 'sec-fetch-site': 'same-site', referer: 'https://blog.app.example/' },
    { referer: 'http://evil.example/' },
  ]
  for (const headers of foreign) {
    t.like(await post(`${BOARD}/count`, undefined, withCookie(headers)), problem(403, 'ORIGIN_REFUSED'))
    t.like(await get(`${BOARD}/count/follow`, withCookie(headers)), problem(403, 'ORIGIN_REFUSED'))
  }
  const preflight = await get(`${BOARD}/count`, { method: 'OPTIONS', as: null, headers: foreign[0] })
  t.is(preflight.headers['access-control-allow-origin'], undefined)
  t.deepEqual(visitors, [])

  await post(`${BOARD}/count`, undefined, { ...withCookie(foreign[0]), as: 'junk' })
  t.like(visitors[0], { token: 'junk', headers: { cookie: undefined } })
  for (const headers of [{}, { origin: APP }, { origin: 'https://own.example', 'sec-fetch-site': 'same-origin' }])
    t.like(await post(`${BOARD}/whoami`, undefined, withCookie(headers)), { body: 'ada' })
  const asked = { origin: APP, 'access-control-request-headers': 'idempotency-key' }
  t.like(await get(`${BOARD}/count`, { method: 'OPTIONS', as: null, headers: asked }), {
    status: 204,
    headers: { 'access-control-allow-origin': APP, 'access-control-allow-headers': 'idempotency-key' },
  })
})

// Errors

test('a replied error reaches the client, and any other one only as an id that the log has', async (t) => {
  const { post, get, logged } = await setUp()
  t.like(await post(`${BOARD}/refuse`), problem(422, 'REPLY_ERROR', { detail: 'not today', outcome: 'failed' }))
  t.like(await post(`${BOARD}/refuse`, 'CLOSED'), problem(422, 'CLOSED'))
  t.like(await post(`${BOARD}/refuse`, 'NOT_FOUND'), problem(404, 'NOT_FOUND'))
  for (const response of [await post(`${BOARD}/leak`), await get(`${BOARD}/leak/follow`)]) {
    t.like(response, problem(500, 'INTERNAL', { outcome: 'failed' }))
    t.false(response.text.includes(SECRET))
    t.true(logged.some((line) => line.includes(response.body.errorId) && /hunter2@db\n.*shop\.ts/.test(line)))
  }
  t.like(await get(`${BOARD}/clear/follow`), problem(422, 'INVALID_OPTION'))
  t.like(await post(`${BOARD}/self`), problem(500, 'INTERNAL', { outcome: 'unknown' }))
})

slowTest('the log line of an error id has the stack of a handler that ran on another node', async (t) => {
  const { world, during, system, post, logged } = await setUp()
  const shop = new Shop()
  let handler = null
  world.add('b', async (machine) => {
    const log = (_level, _path, line, error) => logged.push(`${line}: ${error?.stack}`)
    const options = {
      membership: true,
      seeds: [system.address],
      admit: () => ({ id: 'ada' }),
      expose: shop.expose,
      log,
    }
    const other = await machine.createSystem(options)
    shop.join(other)
    handler = httpHandler(other)
  })
  await during(world.boot('b'))
  await world.advance(10_000)
  const remote = await during(handler.fetch(new Request(`${APP}/troupe/${BOARD}/leak`, { method: 'POST' })))
  for (const { errorId } of [await remote.json(), (await post(`${BOARD}/leak`)).body])
    t.regex(
      logged.find((line) => line.includes(errorId)),
      /Error: cannot connect to \S+\n +at .*shop\.ts/,
    )
})

test('an ask without an answer gets 504 after the time of Prefer: wait', async (t) => {
  const { post, world } = await setUp()
  const startMs = world.nowMs
  const response = await post(`${BOARD}/hang`, undefined, { headers: { prefer: 'wait=20' } })
  t.like(response, problem(504, 'ASK_UNKNOWN', { outcome: 'unknown' }))
  t.is(Math.round((world.nowMs - startMs) / 1_000), 20)
})

test("with clientErrors: 'all', a client gets the text of a thrown error", async (t) => {
  const { post } = await setUp({ clientErrors: 'all' })
  t.like(await post(`${BOARD}/leak`), problem(500, 'INTERNAL', { detail: `cannot connect to ${SECRET}` }))
})

test('an admit that throws or hangs gives 503, and its error stays on the server', async (t) => {
  const admit = ({ token }) => (token === 'ada' ? Promise.reject(new Error(SECRET)) : new Promise(() => {}))
  const { post, logged } = await setUp({ admit })
  for (const key of ['a', 'b', 'c']) await post(`entities/board/${key}/count`)
  t.is(logged.filter((line) => line.includes(SECRET)).length, 1, 'strangers cannot fill the log')
  for (const as of ['ada', 'eve']) {
    const response = await post(`${BOARD}/count`, undefined, { as })
    t.like(response, problem(503, 'INTERNAL', { outcome: 'not-sent' }))
    t.false(response.text.includes(SECRET))
  }
})

test('a token that is too long for the key of a session is refused, as any unknown token', async (t) => {
  let sessions = null
  const admit = async ({ token }) => (await sessions.get(token))?.value
  const { system, post, world, during } = await setUp({ admit })
  sessions = keyspace(system, 'sessions', { shards: 1 })
  const token = 'x'.repeat(9_000)
  t.like(await post(`${BOARD}/count`, undefined, { as: token }), problem(401, 'UNAUTHENTICATED'))
  let page = null
  world.add('page', async (machine) => (page = await machine.createClient({ token: token.slice(0, 2_000) })), true)
  await during(world.boot('page'))
  t.like(await t.throwsAsync(during(page.connect(system.address))), { reason: 'denied' })
})

test('a client reads the error of a run or a job that is marked with forClients, and not its cause', async (t) => {
  const Booking = protocol('booking')
  const allow = () => true
  const expose = [
    workflowsOf(Booking, { start: true, read: true, allow }),
    queueOf('seats', { add: true, result: true, allow }),
  ]
  const { system, handler, during } = await setUp({ expose })
  const refuse = () => Promise.reject(forClients(new FinalError('sold out', { cause: new Error(SECRET) })))
  workflows(
    system,
    workflow(Booking, (ctx, inStep) => (inStep ? ctx.step('book', refuse) : refuse())),
    { shards: 1 },
  )
  queue(system, 'seats', { shards: 1, keepMs: 60_000 }).work(refuse)
  const http = httpClient(`${APP}/troupe`, {
    token: 'ada',
    fetch: (url, init) => handler.fetch(new Request(url, init)),
  })
  for (const inStep of [false, true]) {
    await during(http.workflows(Booking).start(`${inStep}`, inStep))
    const run = http.workflows(Booking).get(`${inStep}`)
    await t.throwsAsync(during(run.result()), { code: 'RUN_FAILED', message: /: sold out$/ })
    const { error } = await during(run.status())
    t.deepEqual([error.message, error.cause], ['sold out', { name: 'FinalError', message: 'sold out', code: 'FINAL' }])
  }
  const job = await during(http.queue('seats').add(1))
  await t.throwsAsync(during(http.queue('seats').result(job)), { code: 'JOB_FAILED', message: /: sold out$/ })
})

// Events

test('a follower gets each changed value, and with Last-Event-ID not the one that it has', async (t) => {
  const { listen, write, world, post } = await setUp()
  const first = await listen(`${BOARD}/page/follow?payload=2`)
  await write('a')
  t.deepEqual(first.values(), ['0 ', '1 '])
  t.is((await post(`${BOARD}/online`)).body, 1)
  await first.close()
  await world.advance(100)
  t.is((await post(`${BOARD}/online`)).body, 0)

  const resume = (id) => listen(`${BOARD}/page/follow?payload=2`, { headers: { 'last-event-id': id } })
  const [behind, current] = [await resume(first.fields('id')[0]), await resume(first.fields('id')[1])]
  await write('b')
  t.deepEqual([behind.values(), current.values()], [['1 ', '2 '], ['2 ']])
  await world.advance(15_000)
  t.true(current.text.endsWith('\n\n:\n\n'), 'a comment keeps proxies from closing it')
})

test('a stream resumes after Last-Event-ID, keeps text as text, and reports a deleted entity', async (t) => {
  const { listen, write, post, get } = await setUp()
  const forged = 'x\n\nevent: end\r\ndata: 1\n\ny'
  await write('a', forged, 'c')
  const all = await listen(`${BOARD}/lines/stream`)
  const headers = { 'last-event-id': all.fields('id')[1] }
  const resumed = await listen(`${BOARD}/lines/stream?after=0`, { headers })
  const later = await listen(`${BOARD}/lines/stream?after=3`)
  await write('d')
  const notes = [all, resumed, later].map((seen) => seen.values().map(({ value }) => value))
  t.deepEqual(notes, [['a', forged, 'c', 'd'], ['c', 'd'], ['d']])
  t.deepEqual(all.fields('event'), [])

  await post(`${BOARD}/clear`)
  await write('new')
  t.deepEqual([all.fields('event'), all.values().at(-1).code, all.isOver], [['problem'], 'STREAM_RESET', true])
  t.like(await get(`${BOARD}/lines/stream`, { headers }), problem(410, 'STREAM_RESET'))
})

test('a stream starts and resumes after any key that a row can have', async (t) => {
  const { listen, get, write } = await setUp()
  await write('a')
  const key = Number.MAX_SAFE_INTEGER
  const streams = [
    await listen(`${BOARD}/lines/stream?after=${key}`),
    await listen(`${BOARD}/lines/stream`, { headers: { 'last-event-id': String(key) } }),
  ]
  for (const seen of streams) t.deepEqual([seen.text, seen.isOver], ['retry: 1000\n\n', false])
  t.like(await get(`${BOARD}/lines/stream?after=${key + 1}`), problem(400, 'MALFORMED_REQUEST'))
})

slowTest('a stream ends when allow refuses its caller, at a revocation, at its expiry and at a stop', async (t) => {
  let clock = null
  const admit = ({ token }) => ({ id: token, ...(token === 'cy' && { expiresAtMs: clock.wall() + 5_000 }) })
  const { listen, write, shop, system, world, during, get } = await setUp({ admit })
  clock = system.clock
  const follow = (as) => listen(`entities/board/${as}/count/follow`, { as })
  const [ada, bo, cy, di] = [await follow('ada'), await follow('bo'), await follow('cy'), await follow('di')]
  shop.banned.add('ada')
  await write('secret')
  t.like(ada.values(), [0, { code: 'ACCESS_DENIED' }])
  await during(system.revoke({ id: 'bo' }))
  await world.advance(100)
  t.like(bo.values(), [0, { code: 'UNAUTHENTICATED' }])
  t.deepEqual([ada.isOver, bo.isOver, cy.isOver], [true, true, false])
  await world.advance(5_000)
  t.deepEqual([cy.isOver, di.isOver], [true, false])
  await during(system.stop())
  t.deepEqual([di.isOver, di.values()], [true, [0]])
  t.like(await get(`${BOARD}/count/follow`), problem(503, 'UNAVAILABLE'))
})

test('a revocation refuses a request whose admit is still running', async (t) => {
  let release = null
  const admit = () => new Promise((resolve) => (release = () => resolve({ id: 'ada' })))
  const { send, system, during } = await setUp({ admit })
  const response = send(`${BOARD}/count`, { method: 'POST' })
  await during(system.revoke({ id: 'ada' }))
  release()
  t.is((await during(response)).status, 401)
})

slowTest('a reader that stalls holds one chunk, delays no other reader, and is dropped after a minute', async (t) => {
  const { send, listen, write, during, world, post } = await setUp()
  const [slow, stalled] = [await during(send(`${BOARD}/count/follow`)), await during(send(`${BOARD}/count/follow`))]
  const quick = await listen(`${BOARD}/count/follow`)
  await write('a', 'b', 'c')
  t.is(quick.values().at(-1), 3)
  const reader = slow.body.pipeThrough(new TextDecoderStream()).getReader()
  t.regex((await during(reader.read())).value, /data: 0\n\n$/)
  t.regex((await during(reader.read())).value, /data: 3\n\n$/)
  await reader.cancel()
  await world.advance(76_000)
  await t.throwsAsync(stalled.text(), { message: /stopped reading/ })
  t.is((await post(`${BOARD}/online`)).body, 1)
})

test('above clientMemoryBytes, the caller with the most unread events loses its streams', async (t) => {
  const { send, listen, write, during } = await setUp({ clientMemoryBytes: 250_000 })
  const quick = await listen(`${BOARD}/count/follow`)
  const unread = []
  for (let i = 0; i < 3; i++)
    unread.push(await during(send('entities/board/eve/page/follow?payload=100000', { as: 'eve' })))
  await write('a')
  await t.throwsAsync(unread[0].text())
  t.deepEqual([quick.isOver, quick.values()], [false, [0, 1]])
})

slowTest('a caller has at most 256 streams of one entity', async (t) => {
  const { send, get, during } = await setUp()
  const open = await during(Promise.all(Array.from({ length: 256 }, () => send(`${BOARD}/count/follow`))))
  t.like(await get(`${BOARD}/count/follow`), problem(429, 'TOO_MANY_STREAMS'))
  await open[0].body.cancel()
  t.is((await during(send(`${BOARD}/count/follow`))).status, 200)
})

test('a proof serves only its own URL and caller, for a minute', async (t) => {
  const { get, listen, world, shop } = await setUp()
  const path = `${BOARD}/page/follow?payload=1`
  const { text: proof, headers } = await get(path, { headers: PROOF })
  t.is(headers['cache-control'], 'no-store')
  t.is((await get(path, { as: null, headers: PROOF })).status, 401)
  const firstOf = async (path, proof, as) => {
    const body = JSON.stringify([{ path: `/${path}`, proof }])
    return (await listen('entities/$events', { method: 'POST', headers: JSON_TYPE, body, as })).values()[0]
  }
  for (const refused of [
    [path, undefined],
    [path, `9${proof}`],
    [path, `${proof}ü`],
    [path, proof, 'a'],
    [path.replace('=1', '=2'), proof],
    [path.replace('ada', 'ada-2'), proof],
  ])
    t.like(await firstOf(...refused), { status: 403, code: 'INVALID_PROOF' })
  t.deepEqual(shop.started, [])
  t.is(await firstOf(path, proof), '0')
  await world.advance(60_000)
  t.like(await firstOf(path, proof), { code: 'INVALID_PROOF' })
})

test('a shared response applies admit and the rules to each subscription, and ends at a stop', async (t) => {
  const { listen, sharing, write, visitors, system, during } = await setUp()
  const paths = [`${BOARD}/count/follow`, 'entities/board/eve/count/follow', 'entities/late/ada/get/follow', RUN]
  const seen = await listen('entities/$events', await sharing(...paths))
  await write('a')
  const of = (index) =>
    [...seen.text.matchAll(new RegExp(`for: ${index}\\n\\n(?:(?!for: ).*\\n)*?data: (.*)`, 'g'))].map(([, json]) =>
      JSON.parse(json),
    )
  t.like(
    paths.map((_, index) => of(index)),
    [[0, 1], [{ code: 'ACCESS_DENIED' }], [], [{ code: 'MALFORMED_REQUEST' }]],
  )
  t.deepEqual(
    visitors.slice(paths.length + 1, paths.length + 3).map(({ url }) => url),
    paths.slice(0, 2).map((path) => `/troupe/${path}`),
  )
  await during(system.stop())
  t.true(seen.isOver)
})

test('a revocation ends the shared subscriptions that wait for their type or for the rate limit', async (t) => {
  const { listen, sharing, post, system, world, during } = await setUp({ clientRate: { perSecond: 1, burst: 2 } })
  await post(RUN, { cents: 1 })
  const waiting = [`${BOARD}/count/follow`, `${BOARD}/lines/stream`, `${RUN}/follow`, `${RUN}/result`]
  const seen = await listen('entities/$events', await sharing('entities/late/ada/get/follow', ...waiting))
  await during(Promise.resolve(system.revoke({ id: 'ada' })))
  await world.advance(10_000)
  t.deepEqual(
    seen.values().map((value) => value.code),
    Array(5).fill('UNAUTHENTICATED'),
  )
  t.true(seen.isOver)
})

test('the shared route has one spelling, so that a guard can block its path', async (t) => {
  const { send, sharing, during } = await setUp()
  for (const path of ['entities/%24events', 'entities/$event%73', 'entities/$events/'])
    t.is((await during(send(path, await sharing(`${BOARD}/count/follow`)))).status, 404, path)
})

test('a replied refusal ends a shared subscription, even if it is retryable', async (t) => {
  const { listen, sharing } = await setUp()
  const seen = await listen('entities/$events', await sharing(`${BOARD}/refuse/follow?payload="UNAVAILABLE"`))
  t.like(seen.values(), [{ status: 503, outcome: 'failed' }])
  t.true(seen.isOver)
})

test('the subscriptions of a shared response wait for the rate limit', async (t) => {
  const { listen, sharing, world } = await setUp({ clientRate: { perSecond: 10, burst: 5 } })
  const seen = await listen(
    'entities/$events',
    await sharing(...Array.from({ length: 30 }, (_, i) => `${BOARD}${i}/count/follow`)),
  )
  t.true(seen.values().length <= 6)
  await world.advance(3_000)
  t.deepEqual(seen.values(), Array(30).fill(0))
})

// Workflows and queues

slowTest(
  'a producer sets the options that the rules list, adds a batch, and gets the results of its own jobs',
  async (t) => {
    const expose = [
      queueOf('sums', { add: true, options: ['delayMs', 'at', 'group'], result: true, allow: () => true }),
    ]
    const { post, get, system, during, handler } = await setUp({ expose })
    const sums = queue(system, 'sums', { shards: 1, keepMs: 600_000, attempts: 1 })
    sums.work(([a, b]) => (b === null ? Promise.reject(new Error(SECRET)) : a + b))
    const fetch = (url, init) => handler.fetch(new Request(url, init))
    const remote = httpClient(`${APP}/troupe`, { token: 'ada', fetch }).queue('sums')

    const job = await during(remote.add([1, 2], { delayMs: 40_000, group: 'a b' }))
    t.like(await during(sums.get(job)), { status: 'delayed', group: 'a b' })
    const path = `queues/sums/${job.key}/result?group=a+b`
    t.like(await get(path), { status: 202, headers: { 'retry-after': '1' } })
    t.like(await get(path, { as: 'eve' }), problem(404, 'JOB_NOT_FOUND'))
    t.is(await during(remote.result(job)), 3)

    const batch = [{ payload: [1, 1] }, { payload: [2, null], id: 'own' }, { payload: [3, 3], at: new Date(0) }]
    const jobs = await during(remote.addMany(batch, { id: 'k' }))
    t.deepEqual(
      jobs.map(({ key }) => key),
      ['k/0', 'own', 'k/2'],
    )
    t.is(await during(remote.result(jobs[2])), 6)
    const failure = await t.throwsAsync(during(remote.result({ key: 'own' })), { code: 'JOB_FAILED' })
    t.false(failure.message.includes(SECRET))
    t.false((await during(remote.addMany(batch, { id: 'k' }))).some(({ isNew }) => isNew))
    await t.throwsAsync(during(remote.addMany([...batch, ...batch], { id: 'k' })), { code: 'IDEMPOTENCY_KEY_REUSED' })

    for (const [bad, status] of [
      [{ priority: 1 }, 400],
      [{ delay: 1 }, 400],
      [{ delayMs: -1 }, 422],
      [{ at: 'soon' }, 422],
    ])
      t.is((await post('queues/sums/batch', [{ payload: [0, 0] }, { payload: [0, 0], ...bad }])).status, status)
    t.is((await post('queues/sums/batch', Array(1_001).fill({ payload: [0, 0] }))).status, 400)
    t.deepEqual((await during(sums.status())).counts, { waiting: 0, delayed: 0, active: 0, dead: 1, completed: 3 })
  },
)

test('a client starts, follows, signals and awaits a run, and another caller can do none of it', async (t) => {
  const { post, get, send, listen, world, during, refunds } = await setUp()
  for (const path of ['', '/result', '/output']) t.like(await get(RUN + path), problem(404, 'RUN_NOT_FOUND'))
  t.like(await post(`${RUN}/signals/approve`, true), problem(404, 'RUN_NOT_FOUND'))
  t.like(await post(RUN, { cents: 'many' }), problem(422, 'INVALID_PAYLOAD'))
  t.is(await during(refunds.get('ada-1').status()), null)
  t.like(await post(RUN, { cents: 5 }), { status: 201, body: { id: 'ada-1', isNew: true } })
  t.like(await post(RUN, { cents: 6 }), { status: 200, body: { isNew: false } })
  t.like(await post(RUN, { cents: 6 }, { headers: { 'idempotency-key': 'new' } }), { status: 422 })

  const eve = { as: 'eve' }
  for (const path of ['', '/follow', '/output', '/result']) t.is((await get(RUN + path, eve)).status, 403)
  for (const path of ['', '/signals/approve', '/cancel']) t.is((await post(RUN + path, true, eve)).status, 403)
  t.is((await post(`${RUN}/signals/poke`)).status, 404)
  t.is((await post(`${RUN}/signals/approve`, 'yes')).status, 422)
  t.is((await post('workflows/refund/%24troupe%2Fretention', { cents: 1 }, { as: '$' })).status, 422)

  const [status, output] = [await listen(`${RUN}/follow`), await listen(`${RUN}/output`)]
  t.like(await get(`${RUN}/result`), { status: 202, headers: { 'retry-after': '1' }, body: { status: 'running' } })
  const result = send(`${RUN}/result`).then((response) => response.json())
  const once = { headers: { 'idempotency-key': 'k' } }
  t.is((await post(`${RUN}/signals/approve`, true, once)).status, 204)
  t.is(await during(result), 'refunded 5')
  t.is((await post(`${RUN}/signals/approve`, true, once)).status, 204)
  t.like(await post(`${RUN}/signals/approve`, true), problem(409, 'RUN_ENDED'))
  await world.advance(100)
  t.like(status.values().at(-2), { status: 'completed', progress: 'approved' })
  t.deepEqual(output.values(), [{ key: 1, value: 'waiting' }, { key: 2, value: 'approved' }, null])
  for (const [path, seen] of [
    ['follow', status],
    ['output', output],
  ]) {
    t.deepEqual([seen.fields('event'), seen.isOver], [['end'], true])
    t.is((await get(`${RUN}/${path}`, { headers: { 'last-event-id': seen.fields('id').at(-1) } })).status, 204)
  }
})

test('the output of a run that starts during the request does not end early', async (t) => {
  const { send, refunds, during, world } = await setUp()
  for (let turns = 0; turns < 40; turns += 4) {
    const id = `ada-${turns}`
    const response = send(`workflows/refund/${id}/output`)
    for (let i = 0; i < turns; i++) await undefined
    await during(refunds.start(id, { cents: 5 }))
    const { status, body } = await during(response)
    let text = ''
    void body.pipeThrough(new TextDecoderStream()).pipeTo(new WritableStream({ write: (chunk) => (text += chunk) }))
    await world.advance(100)
    t.regex(text, status === 404 ? /RUN_NOT_FOUND/ : /waiting/)
  }
})

test('a follower that loses its last status to clientMemoryBytes does not get the end', async (t) => {
  const { post, send, during } = await setUp({ clientMemoryBytes: 4_200 })
  await post(RUN, { cents: 5 })
  await post(`${RUN}/signals/approve`, true)
  const response = await during(send(`${RUN}/follow`))
  t.deepEqual([response.status, await during(response.text())], [200, ''])
})

test('the error of a failed run stays on the server, and a cancelled run says so', async (t) => {
  const { post, get, logged } = await setUp()
  await post(RUN, { cents: 5 })
  await post(`${RUN}/signals/approve`, false)
  const [result, status, events] = [await get(`${RUN}/result`), await get(RUN), await get(`${RUN}/follow`)]
  t.like(result, problem(409, 'RUN_FAILED'))
  t.like(status.body, { status: 'failed', error: { step: 'decline', cause: null } })
  for (const { text } of [result, status, events]) t.false(text.includes(SECRET))
  const id = result.body.detail.split(' ').at(-1)
  t.is(logged.filter((line) => line.includes(id) && line.includes(SECRET)).length, 1)

  await post('workflows/refund/ada-2', { cents: 5 })
  t.is((await post('workflows/refund/ada-2/cancel')).body, true)
  t.like(await get('workflows/refund/ada-2/result'), problem(409, 'RUN_CANCELLED'))
})

test('a client adds a job once for each Idempotency-Key, which no other caller can take', async (t) => {
  const { post, shop, world } = await setUp()
  const add = (to, as) => post('queues/mails', { to }, { as, headers: { 'idempotency-key': 'k' } })
  const [first, again, other] = [await add('a', 'ada'), await add('a', 'ada'), await add('c', 'bo')]
  t.deepEqual([first.status, again.status, other.status], [201, 200, 201])
  t.deepEqual(again.body, { id: first.body.id, isNew: false })
  t.like(await add('b', 'ada'), problem(422, 'IDEMPOTENCY_KEY_REUSED'))
  t.is((await add('d', 'eve')).status, 403)
  t.is((await add(5, 'cy')).status, 422)
  t.is((await post('queues/mails/', { to: 'e' })).status, 201)
  await world.advance(1_000)
  t.deepEqual(shop.mails.map(({ to }) => to).sort(), ['a', 'c', 'e'])
  t.deepEqual([(await add('a', 'ada')).status, (await add('b', 'ada')).status], [200, 422], 'also once it is completed')
})

slowTest('a WebSocket client gets the result of a run, although it went offline as the run ended', async (t) => {
  const { page, during, world } = await setUp()
  const refunds = clientWorkflows(await page('ada'), Refund)
  const run = refunds.get('ada-1')
  await during(refunds.start('ada-1', { cents: 5 }))
  const result = run.result().catch((error) => error.message)
  const ended = new Promise((resolve) => run.follow().subscribe(({ endedMs }) => endedMs !== null && resolve()))
  void ended.then(() => world.network.partition([['a'], ['ada']]))
  run.signal('approve', true).catch(() => {})
  await world.advance(70_000)
  world.network.heal()

  t.is(await during(result), 'refunded 5')
})

slowTest('a WebSocket client uses workflows and queues under the same rules', async (t) => {
  const { page, during, shop, world } = await setUp()
  const [ada, eve] = [await page('ada'), await page('eve')]
  const codeOf = (work) => during(work.then(null, (error) => error.cause.causeCode))
  const collect = async (rows) => {
    const values = []
    for await (const { value } of rows) values.push(value)
    return values
  }
  const refunds = clientWorkflows(ada, Refund)
  const run = refunds.get('ada-1')
  t.is(await codeOf(run.result()), 'RUN_NOT_FOUND')
  t.is(await codeOf(refunds.start('ada-1', {})), 'INVALID_PAYLOAD')
  t.deepEqual(
    [await during(refunds.start('ada-1', { cents: 5 })), await during(refunds.start('ada-1', { cents: 5 }))],
    [true, false],
  )
  const foreign = clientWorkflows(eve, Refund).get('ada-1')
  const attempts = [foreign.status(), foreign.result(), foreign.signal('approve', true), foreign.cancel()]
  const refused = [
    ...attempts,
    collect(foreign.output()),
    run.signal('poke'),
    clientQueue(eve, 'mails').add({ to: 'x' }),
  ]
  for (const code of await during(Promise.all(refused.map((work) => work.catch((error) => error.cause.causeCode)))))
    t.is(code, 'ACCESS_DENIED')
  const abort = new AbortController()
  const aborted = run.result({ signal: abort.signal })
  abort.abort(new Error('enough'))
  await t.throwsAsync(aborted, { message: 'enough' })
  const waiting = Promise.all([run.result(), collect(run.output())])
  await during(run.signal('approve', true))
  t.deepEqual(await during(waiting), ['refunded 5', ['waiting', 'approved']])

  const statuses = []
  await during(refunds.start('ada-2', { cents: 5 }))
  refunds
    .get('ada-2')
    .follow()
    .subscribe((info) => statuses.push(info))
  await during(refunds.get('ada-2').signal('approve', false))
  t.is(await codeOf(refunds.get('ada-2').result()), 'RUN_FAILED')
  t.is(statuses.at(-1).status, 'failed')
  t.false(JSON.stringify(statuses).includes(SECRET))

  for (const isNew of [true, false])
    t.like(await during(clientQueue(ada, 'mails').add({ to: 'a' }, { id: 'k' })), { isNew })
  const partition = clientEntities(ada, protocol('queue-mails')).get('0')
  t.is(await codeOf(partition.ask('pause', true)), 'ACCESS_DENIED')
  await world.advance(1_000)
  t.deepEqual(shop.mails, [{ to: 'a' }])
})

slowTest('the clients refuse each option of a start or an add that they cannot pass on', async (t) => {
  const { handler, page, during, refunds, shop } = await setUp()
  const http = httpClient(`${APP}/troupe`, {
    token: 'ada',
    fetch: (url, init) => handler.fetch(new Request(url, init)),
  })
  const socket = await page('ada')
  const mail = { to: 'bob' }
  const calls = [
    (options) => http.workflows(Refund).start('ada-1', { cents: 1 }, options),
    (options) => http.queue('mails').add(mail, options),
    (options) => http.queue('mails').addMany([{ payload: mail }], options),
    (options) => http.queue('mails').addMany([{ payload: mail, ...options }]),
    (options) => clientWorkflows(socket, Refund).start('ada-1', { cents: 1 }, options),
    (options) => clientQueue(socket, 'mails').add(mail, options),
  ]
  for (const name of WORK_OPTIONS)
    for (const call of calls) await t.throwsAsync(during(call({ [name]: 1 })), { message: new RegExp(`"${name}"`) })
  t.deepEqual([await during(refunds.get('ada-1').status()), shop.mails], [null, []])
  t.true(await during(calls[0]({ replace: false, delayMs: undefined, timeoutMs: 5_000 })))
})

slowTest('the typed client accepts options that ask for nothing', async (t) => {
  const { handler, post, during } = await setUp()
  const urls = []
  const http = httpClient(`${APP}/troupe`, {
    token: 'ada',
    fetch: (url, init) => urls.push(url) && handler.fetch(new Request(url, init)),
  })
  const payload = { to: 'bob' }
  const unset = { group: null, at: null, backoff: null, replace: false }
  const options = { ...unset, delayMs: 0, priority: 0, debounceMs: 0 }
  t.true(await during(http.workflows(Refund).start('ada-1', { cents: 1 }, options)))
  t.like(await during(http.queue('mails').addMany([{ payload }], options)), [{ isNew: true }])
  t.like(await during(http.queue('mails').add(payload, unset)), { isNew: true })
  t.notRegex(urls.join(), /\?/)
  t.like(await during(http.queue('mails').add(payload, { debounceMs: 0 })), { isNew: true })
  t.like(await post('queues/mails?backoff=null', payload), { body: { isNew: true } })
})

slowTest('a caller has at most 256 waits for the jobs of a queue, and gets no reason of a cancellation', async (t) => {
  const { post, get, send, system, during, world } = await setUp({
    expose: [queueOf('sums', { add: true, result: true, allow: () => true })],
  })
  const sums = queue(system, 'sums', { shards: 1, keepMs: 600_000 })
  const { id, key } = (await post('queues/sums', 1)).body
  const path = `queues/sums/${key}/result`
  const waits = Array.from({ length: 256 }, () => send(path))
  await world.advance(100)
  t.like(await get(path), problem(429, 'TOO_MANY_STREAMS'))
  await during(Promise.all([sums.cancel({ id }, SECRET), ...waits]))
  const cancelled = await get(path)
  t.like(cancelled, problem(409, 'JOB_CANCELLED'))
  t.false(cancelled.text.includes(SECRET))
})

slowTest('ctx.forget erases the replies to automatic keys, and their requests stay handled', async (t) => {
  const { post, system, during, boards } = await setUp()
  const echo = (board, key, text) => post(`entities/board/${board}/echo`, text, keyed(key))
  await echo('ada', 'troupe-auto-1', 'erased text')
  await echo('ada', 'chosen', 'chosen text')
  await echo('ada%01', 'troupe-auto-1', 'other text')
  const cleared = boards.get('ada').ask('clear')
  const backup = await during(cleared.then(() => new Response(store(system).backup()).text()))
  t.deepEqual(
    ['erased', 'chosen', 'other'].map((word) => backup.includes(`${word} text`)),
    [false, true, true],
  )
  t.like(await echo('ada', 'troupe-auto-1', 'erased text'), { body: { outcome: 'unknown' } })
})

test('an EventSource gets a delay instead of a transient status, after which it would never reconnect', async (t) => {
  const { get, system, during } = await setUp()
  const follow = (accept, as = 'ada') => get(`${BOARD}/count/follow`, { as, headers: { accept } })
  t.like(await follow('text/event-stream', 'bob'), problem(403, 'ACCESS_DENIED'))
  await during(system.stop())

  const { status, headers, text } = await follow('text/event-stream')
  t.deepEqual([status, headers['content-type']], [200, 'text/event-stream'])
  t.regex(text, /^retry: 1000\n: \{.*"code":"UNAVAILABLE".*\}\n\n$/)
  t.like(await follow('text/event-stream, application/problem+json'), problem(503, 'UNAVAILABLE'))
})

test('a full queue gets 503 with Retry-After', async (t) => {
  const { post, system } = await setUp({ expose: [queueOf('idle', { add: true, allow: () => true })] })
  queue(system, 'idle', { shards: 1, maxPartitionJobs: 1 })
  for (let i = 0; i < 8; i++) t.is((await post('queues/idle', i)).status, 201)
  const response = await post('queues/idle', 8)
  t.like(response, problem(503, 'JOB_QUEUE_FULL'))
  t.is(response.headers['retry-after'], '1')
})

test('httpHandler, workflowsOf and queueOf reject invalid options', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  t.throws(() => httpHandler(system), { message: /"admit"/ })
  t.throws(() => httpHandler(system, { origins: ['example.org'] }), { message: /"origins"/ })
  t.throws(() => httpHandler(system, { path: 'api' }), { message: /"path"/ })
  t.throws(() => workflowsOf(Refund, { signal: ['approve'] }), { message: /did you mean "signals"/ })
  t.throws(() => queueOf('mails', {}), { message: /"add" must be true or a Standard Schema/ })
  const expose = [workflowsOf(Refund, { read: true, allow: () => true })]
  await t.throwsAsync(createSystem({ name: 'a', expose }), { message: /^workflowsOf.*"admit"/ })
})
