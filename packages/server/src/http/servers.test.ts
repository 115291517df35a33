// [slow] [release] [real time]
// Tests of `httpHandler` and `httpClient` over sockets: in `startServer`, Express and Hono, and in three processes.
import { execFile, fork, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import { createAdaptorServer } from '@hono/node-server'
import { createSystem } from '@troupe/core'
import { store } from '@troupe/data'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { freePort } from '@troupe/test-tools/free-port'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { TcpProxy } from '@troupe/test-tools/tcp-proxy'
import { webSocketTransport } from '@troupe/transport-ws'
import { workflows as clientWorkflows } from '@troupe/workflows/client'
import test from 'ava'
import { build } from 'esbuild'
import express from 'express'
import { Hono } from 'hono'
import { HttpError, httpClient } from '../http-client/client.ts'
import { httpHandler, startServer } from '../index.ts'
import { Board, Refund, SECRET, Shop } from '../testing/shop.ts'
import { subscriptionProofs } from './proofs.ts'

const admit = ({ token }) => (token === undefined ? null : { id: token })
const HEADERS = { authorization: 'Bearer ada', 'content-type': 'application/json' }

let shared = null
/** One node in memory, without a transport, for all tests that bring their own server. */
function node() {
  shared ??= (async () => {
    const shop = new Shop()
    const logged = []
    const log = (_level, _path, line, error) => logged.push(`${line}: ${error?.message}`)
    const system = await createSystem({ name: 'a', admit, expose: shop.expose, log })
    store(system, { inMemory: true })
    return { system, shop, logged, ...shop.join(system), handler: httpHandler(system) }
  })()
  return shared
}
test.after.always(async () => (await shared)?.system.stop())

async function listening(t, server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${server.address().port}`
}

function emptyFolder(t) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-http-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function collect(values) {
  const all = []
  for await (const value of values) all.push(value)
  return all
}

const SERVERS = {
  'node:http': (handler) =>
    createServer((request, response) => handler.node(request, response, () => response.end('app'))),
  Express: (handler) =>
    createServer(
      express()
        .use('/troupe', handler.node)
        .use(express.json(), (_, response) => response.end('app')),
    ),
  Hono: (handler) => {
    const app = new Hono().all('/troupe/*', (c) => handler.fetch(c.req.raw)).all('*', (c) => c.text('app'))
    return createAdaptorServer({ fetch: app.fetch, overrideGlobalObjects: false })
  },
}

for (const [name, serverOf] of Object.entries(SERVERS))
  test(`in ${name}, the handler answers asks, limits bodies, and ends the follower of a client that is gone`, async (t) => {
    const { handler, boards } = await node()
    const url = await listening(t, serverOf(handler))
    const key = `ada/${name}`
    const board = httpClient(`${url}/troupe`, { token: 'ada' }).entities(Board).get(key)
    const counts = board.follow('count')
    t.is((await counts.next()).value, 0)
    t.is(await board.ask('write', 'tea'), 1)
    t.is((await counts.next()).value, 1)
    t.is(await board.ask('online'), 1)
    await counts.return()
    for await (const online of boards.get(key).follow('online')) if (online === 1) break

    const large = JSON.stringify('x'.repeat(1_100_000))
    for (const body of [large, new Blob([large]).stream()]) {
      const init = { method: 'POST', headers: HEADERS, body, duplex: 'half' }
      t.is((await fetch(`${url}/troupe/entities/board/ada/echo`, init)).status, 413)
    }
    t.is(await (await fetch(`${url}/other`)).text(), 'app')
  })

test('behind a body parser, the handler serves each kind of JSON, and names a body that it cannot use', async (t) => {
  const { handler } = await node()
  const boardBehind = async (parser) => {
    const app = express().set('env', 'test').use(parser, handler.node)
    return httpClient(`${await listening(t, createServer(app))}/troupe`, { token: 'ada' })
      .entities(Board)
      .get('ada')
  }
  const type = 'application/json'
  for (const parser of [
    express.json(),
    express.json({ strict: false }),
    express.text({ type }),
    express.raw({ type }),
  ]) {
    const board = await boardBehind(parser)
    for (const value of [{ at: new Date(5) }, '"ü"', '5', 5, null, undefined])
      t.deepEqual(await board.ask('echo', value), value)
  }
  const reviving = await boardBehind(
    express.json({ reviver: (name, value) => (name === 'at' ? new Date(value) : value) }),
  )
  await t.throwsAsync(reviving.ask('echo', { at: 5 }), { code: 'INTERNAL', message: /parser has turned .* into Date/ })
  const dropping = await boardBehind((request, _, next) => request.resume().on('end', next))
  await t.throwsAsync(dropping.ask('echo', {}), { code: 'INTERNAL', message: /before any body parser/ })
  const skipping = await boardBehind((request, _, next) =>
    Object.assign(request, { body: {} }).resume().on('end', next),
  )
  for (const board of [skipping, await boardBehind(express.urlencoded({ type, extended: false }))])
    await t.throwsAsync(board.ask('echo', { a: 'é' }), { code: 'INTERNAL', message: /not the JSON of this body/ })
  const url = await listening(t, createServer(express().use(express.json(), handler.node)))
  for (const body of ['{}\n', '[1e9]']) {
    const response = await fetch(`${url}/troupe/entities/board/ada/echo`, { method: 'POST', headers: HEADERS, body })
    t.deepEqual(await response.json(), JSON.parse(body))
  }
})

for (const [name, serverOf] of Object.entries(SERVERS))
  test(`in ${name}, a client that sends its whole body first reads the refusal (RFC 9112, 9.6)`, async (t) => {
    const server = serverOf((await node()).handler)
    await listening(t, server)
    const body = Buffer.alloc(16_000_000, ' ')
    for (const [token, status] of [
      ['Bearer ada', 413],
      ['none', 401],
    ]) {
      const socket = connect(server.address().port, '127.0.0.1').pause()
      const head = `Host: a\r\nConnection: close\r\nAuthorization: ${token}\r\nContent-Type: application/json\r\nContent-Length: ${body.length}`
      socket.write(`POST /troupe/queues/mails HTTP/1.1\r\n${head}\r\n\r\n`)
      await new Promise((resolve, reject) => socket.on('error', reject).write(body, resolve))
      t.regex(String(Buffer.concat(await socket.toArray())), new RegExp(`^HTTP/1.1 ${status} `))
    }
  })

test('a socket that reads no events holds one value, and delays no other follower', async (t) => {
  const { handler } = await node()
  const responses = []
  const server = createServer((request, response) => {
    responses.push(response)
    handler.node(request, response)
  })
  const url = await listening(t, server)
  const size = 2_000_000
  const socket = connect(server.address().port, '127.0.0.1').pause()
  t.teardown(() => socket.destroy())
  const path = `/troupe/entities/board/ada-slow/page/follow?payload=${size}`
  socket.write(`GET ${path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer ada\r\n\r\n`)
  await once(server, 'request')
  const board = httpClient(`${url}/troupe`, { token: 'ada' }).entities(Board).get('ada-slow')
  for await (const page of board.follow('page', size)) {
    if (Number(page) === 10) break
    await board.ask('write', 'x')
  }
  t.true(responses[0].writableLength < 1.1 * size, `${responses[0].writableLength} bytes`)
})

test('httpClient keeps the types of values, and reports problems as HttpError', async (t) => {
  const { handler, shop } = await node()
  const troupe = httpClient(`${await listening(t, createServer(handler.node))}/troupe/`, { token: async () => 'ada' })
  const board = troupe.entities('board').get('ada?#%')
  const value = {
    plain: [1, 'ü\n', null, undefined, { $date: 'no tag' }],
    tagged: [new Date(5), 2n ** 64n, Uint8Array.of(0, 255), new Map([[1, new Set(['a'])]]), Number.NaN, 2 ** 60],
  }
  t.deepEqual(await board.ask('echo', value), value)
  t.like(await t.throwsAsync(board.ask('refuse', 'CLOSED'), { instanceOf: HttpError }), {
    status: 422,
    code: 'CLOSED',
    outcome: 'failed',
    message: 'not today',
  })
  await t.throwsAsync(troupe.entities(Board).get('eve').follow('count').next(), { code: 'ACCESS_DENIED' })
  for (const key of ['', '.', '..']) t.throws(() => troupe.entities(Board).get(key), { message: /cannot be a key/ })

  const refunds = troupe.workflows(Refund)
  const run = refunds.get('ada/1')
  t.is(await run.status(), null)
  t.true(await refunds.start('ada/1', { cents: 5 }))
  t.is(await run.result({ signal: AbortSignal.timeout(20) }).catch((error) => error.name), 'TimeoutError')
  const waiting = Promise.all([run.result(), collect(run.output()), collect(run.follow())])
  await run.signal('approve', true)
  t.like(await waiting, ['refunded 5', [{ value: 'waiting' }, { value: 'approved' }]])
  t.is((await waiting)[2].at(-1).status, 'completed')
  t.false(await run.cancel())
  t.like(await troupe.queue('mails').add({ to: 'ada' }, { id: ' "k" ' }), { isNew: true })
  t.like(await troupe.queue('mails').add({ to: 'ada' }, { id: ' "k" ' }), { isNew: false })
  t.false(shop.started.includes('eve'))
})

test('after a lost response, httpClient repeats a request without a second effect, and resumes a stream', async (t) => {
  const { handler } = await node()
  let losses = 0
  const server = createServer((request, response) => {
    if (request.url.endsWith('/write') && losses-- > 0) response.end = () => server.closeAllConnections()
    handler.node(request, response)
  })
  const board = httpClient(`${await listening(t, server)}/troupe`, { token: 'ada' })
    .entities(Board)
    .get('ada-lossy')
  await board.ask('write', 'a')
  const lines = board.stream('lines')
  t.deepEqual((await lines.next()).value, { key: 1, value: 'a' })
  losses = 1
  t.is(await board.ask('write', 'b'), 2)
  losses = 1
  t.is(await board.ask('write', 'c', { id: 'c' }), 3)
  t.is(await board.ask('write', 'd'), 4)
  for (const note of ['b', 'c', 'd']) t.is((await lines.next()).value.value, note)
  await lines.return()
})

/** A server in front of the handler. `fault` may answer a request in its place, and returns true then. */
async function fronted(t, fault = () => false) {
  const { handler } = await node()
  const open = new Set()
  const server = createServer((request, response) => {
    if (fault(request, response)) return
    if (request.headers.accept?.startsWith('text/event-stream'))
      open.add(response.on('close', () => open.delete(response)))
    handler.node(request, response)
  })
  const url = `${await listening(t, server)}/troupe`
  const stop = new AbortController()
  t.teardown(() => stop.abort())
  return {
    server,
    url,
    open,
    waiting: { signal: stop.signal },
    boards: httpClient(url, { token: 'ada' }).entities(Board),
  }
}

async function until(holds) {
  while (!holds()) await sleep(10)
}

test('requests and followers of httpClient outlast the error pages of a proxy', async (t) => {
  const statuses = []
  const { server, boards, waiting } = await fronted(
    t,
    (_, response) => statuses.length > 0 && response.writeHead(statuses.shift()).end(),
  )
  const board = boards.get('ada-proxy')
  const counts = board.follow('count', undefined, waiting)
  t.is((await counts.next()).value, 0)
  statuses.push(500, 502, 521, 500)
  server.closeAllConnections()
  t.is(await board.ask('write', 'a'), 1)
  t.is((await counts.next()).value, 1)
})

test('httpClient refuses an unknown option before it sends anything', async (t) => {
  const client = httpClient('http://127.0.0.1/troupe', { fetch: () => t.fail('sent') })
  const options = { idempotencyKey: 'a' }
  const calls = [
    () => client.entities('cart').get('a').ask('add', 1, options),
    () => client.workflows('order').start('a', 1, options),
    () => client.workflows('order').get('a').signal('go', 1, options),
    () => client.queue('mails').add(1, options),
    () => client.queue('mails').addMany([], options),
  ]
  for (const call of calls) await t.throwsAsync(call, { message: /^unknown option "idempotencyKey"; use id/ })
})

test('httpClient refuses an address that can never work, and shows no password', (t) => {
  const withPassword = ['http://ada:hunter2@localhost/troupe', 'ftp://ada:hunter2@localhost', 'http://ada:hunter2@']
  for (const url of ['troupe', 'http://', 'http:///troupe', 'ws://localhost', 'http://localhost?a', ...withPassword]) {
    const { message } = t.throws(() => httpClient(url), { instanceOf: TypeError, message: /the address/ }, url)
    t.false(message.includes('hunter2'))
  }
  t.notThrows(() => httpClient('/troupe'), 'a server that renders a page loads its modules')
})

test("httpClient names a response that is not the handler's, and takes none for a success", async (t) => {
  for (const [status, type, body, message = /not as Troupe/] of [
    [200, 'application/json', '<h1>'],
    [200, 'application/json', '{"ok":true}'],
    [200, 'text/event-stream', 'data: <h1>\n\n'],
    [204, 'text/plain', ''],
    [403, 'application/problem+json', 'null'],
    [403, 'application/problem+json', '{"title":"No entry"}', /403 "No entry"/],
  ]) {
    const { url, boards } = await fronted(t, (_, response) =>
      response.writeHead(status, { 'content-type': type }).end(body),
    )
    const expected = { instanceOf: HttpError, message }
    await t.throwsAsync(httpClient(url).queue('mails').add({}), expected)
    await t.throwsAsync(boards.get('ada').follow('count').next(), expected)
  }
})

test('a follower outlasts the problem details of a proxy', async (t) => {
  const bodies = ['null', '{"title":"Bad Gateway","code":502}', '<h1>']
  const fail = (response) => response.writeHead(500, { 'content-type': 'application/problem+json' }).end(bodies.pop())
  const { boards, waiting } = await fronted(t, (_, response) => bodies.length > 0 && fail(response))
  t.is((await boards.get('ada-details').follow('count', undefined, waiting).next()).value, 0)
})

test('an error of httpClient names a redirect, the cause of a failed fetch, and the argument of result', async (t) => {
  const { url } = await fronted(t, (request, response) => {
    return request.url.endsWith('/moved') && response.writeHead(301, { location: '/troupe/queues/mails' }).end()
  })
  const troupe = httpClient(url, { token: 'ada' })
  await t.throwsAsync(troupe.queue('moved').add({}), { message: /takes POST \(after a redirect to http.*mails\)/ })
  const fetch = () => Promise.reject(new TypeError('fetch failed', { cause: new Error('certificate has expired') }))
  const failing = httpClient(url, { fetch }).queue('mails')
  await t.throwsAsync(failing.add({}, { timeoutMs: 1 }), { message: /fetch failed \(certificate has expired\)/ })
  await t.throwsAsync(troupe.queue('mails').result('k'), { message: /takes the job that add has returned/ })
})

slowTest('requests and followers of httpClient leave a connection that has fallen silent', async (t) => {
  const { server, waiting } = await fronted(t)
  const proxy = await TcpProxy.to(server.address().port)
  t.teardown(() => proxy.close())
  const board = httpClient(`http://127.0.0.1:${proxy.port}/troupe`, { token: 'ada' }).entities(Board).get('ada-silent')
  const counts = board.follow('count', undefined, waiting)
  await counts.next()
  await board.ask('count')
  proxy.failOver()
  t.is(await board.ask('write', 'a'), 1)
  t.is((await counts.next()).value, 1)
})

test('the followers of a client share one connection, and a loop that reads nothing delays no other one', async (t) => {
  const { boards, open, waiting } = await fronted(t)
  const followers = []
  for (let i = 0; i < 20; i++) {
    followers.push(boards.get(`ada-many-${i}`).follow('count', undefined, waiting))
    t.is((await followers[i].next()).value, 0)
  }
  const board = boards.get('ada-many-0')
  const lines = board.stream('lines', 0, waiting)
  await board.ask('write', 'first')
  await lines.next()
  for (let i = 0; i < 6; i++) await board.ask('write', 'x'.repeat(300_000))
  while ((await followers[0].next()).value < 7);
  for (let key = 2; key <= 7; key++) t.is((await lines.next()).value.key, key)
  await until(() => open.size === 1)
  for (const one of [lines, ...followers]) await one.return()
  await until(() => open.size === 0)
})

test('httpClient gives each follower a request of its own if the server has no shared route', async (t) => {
  const refuse = (response) =>
    response.writeHead(404, { 'content-type': 'application/problem+json' }).end('{"code":"NOT_FOUND"}')
  const { boards, open, waiting } = await fronted(t, (request, response) => {
    if (request.headers.accept.includes('proof')) request.headers.accept = '*/*'
    return request.url.endsWith('$events') && refuse(response)
  })
  const followers = ['ada-old-1', 'ada-old-2'].map((key) => boards.get(key).follow('count', undefined, waiting))
  await Promise.all(followers.map((one) => one.next()))
  await boards.get('ada-old-2').ask('write', 'a')
  t.deepEqual([(await followers[1].next()).value, open.size], [1, 2])
})

test('a guard of a path also stops the subscriptions of the shared route, and the others still share it', async (t) => {
  const { url, boards, open, waiting } = await fronted(t, (request, response) => {
    if (request.url.includes('/ada-dropped/')) return request.socket.destroy()
    return request.url.includes('/ada-guarded/') && response.writeHead(403).end()
  })
  const body = JSON.stringify([{ path: '/entities/board/ada-guarded/count/follow' }])
  const { signal } = waiting
  const response = await fetch(`${url}/entities/$events`, { method: 'POST', headers: HEADERS, body, signal })
  let text = ''
  for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
    text += chunk
    if (text.includes('data: ')) break
  }
  t.regex(text, /event: problem\ndata: .*"INVALID_PROOF"/)
  const first = (key) => boards.get(key).follow('count', undefined, waiting).next()
  first('ada-dropped').catch(() => {})
  const [guarded, ...others] = await Promise.allSettled(['ada-guarded', "ada-it's", 'ada free'].map(first))
  t.is(guarded.reason?.status, 403)
  t.like(others, [{ value: { value: 0 } }, { value: { value: 0 } }])
  await until(() => open.size === 1)
})

const GUARDS = {
  'a proxy refuses each POST': {
    front: (request, response) => request.method === 'POST' && response.writeHead(403).end(),
  },
  'a proxy drops each POST': { front: (request) => request.method === 'POST' && request.socket.destroy() },
  'admit throws for a path without a key': { admit: ({ url }) => ({ id: url.split('/')[4].toLowerCase() }) },
  'middleware signs in only the path of the entity': {
    front: (request) => void (request.url.includes('/board/') && Object.assign(request.headers, { user: 'ada' })),
    admit: ({ headers }) => ({ id: headers.user ?? 'guest' }),
  },
}

for (const [name, { front = () => false, admit = () => ({ id: 'ada' }) }] of Object.entries(GUARDS))
  test.serial(`a follower of httpClient uses its own route if ${name}`, async (t) => {
    const shop = new Shop()
    const system = await createSystem({ name: 'a', log: false, admit, expose: shop.expose })
    t.teardown(() => system.stop())
    store(system, { inMemory: true })
    shop.join(system)
    const handler = httpHandler(system)
    const server = createServer((request, response) => front(request, response) || handler.node(request, response))
    const boards = httpClient(`${await listening(t, server)}/troupe`).entities(Board)
    const counts = boards.get('ada').follow('count', undefined, { signal: AbortSignal.timeout(15_000) })
    t.is((await counts.next()).value, 0)
    await counts.return()
  })

for (const [name, secrets, posts, own] of [
  [
    'share a connection if the nodes have a secret in common',
    [['x'.repeat(16)], ['y'.repeat(16), 'x'.repeat(16)]],
    1,
    0,
  ],
  ['try new proofs, and then their own routes, if the nodes share nothing', [undefined, undefined], 2, 2],
])
  test(`behind a balancer, followers ${name}`, async (t) => {
    const handlers = []
    for (const secret of secrets) {
      const shop = new Shop()
      const system = await createSystem({
        name: 'a',
        log: false,
        admit,
        expose: shop.expose,
        ...(secret && { secret }),
      })
      t.teardown(() => system.stop())
      store(system, { inMemory: true })
      shop.join(system)
      handlers.push(httpHandler(system))
    }
    const streams = { GET: 0, POST: 0 }
    const fetch = (url, init) => {
      if (init.headers.get('accept').startsWith('text/event-stream')) streams[init.method]++
      return handlers[init.method === 'GET' ? 0 : 1].fetch(new Request(url, init))
    }
    const boards = httpClient('http://app/troupe', { token: 'ada', fetch }).entities(Board)
    const followers = ['ada-1', 'ada-2'].map((key) => boards.get(key).follow('count'))
    t.like(await Promise.all(followers.map((one) => one.next())), [{ value: 0 }, { value: 0 }])
    t.deepEqual(streams, { GET: own, POST: posts })
    for (const one of followers) await one.return()
  })

test('a node without a secret has the issuer of a proof verify it', async (t) => {
  const systems = []
  for (const name of ['a', 'b']) {
    const shop = new Shop()
    const options = { name, log: false, admit, expose: shop.expose, transport: webSocketTransport({ port: 0 }) }
    const system = await createSystem({
      ...options,
      secret: 'x'.repeat(16),
      seeds: systems.map(({ address }) => address),
    })
    t.teardown(() => system.stop())
    systems.push(system)
  }
  await systems[1].ready({ members: 2 })
  const [issuer, other] = systems.map((system) => system.extension(subscriptionProofs))
  const proof = issuer.issue('tea')
  t.true(await other.accepts(proof, 'tea', Date.now()))
  t.false(await other.accepts(proof, 'coffee', Date.now()))
})

test('the clients of pages share a connection if they have the same token, and continue when its owner leaves', async (t) => {
  const { url, open, waiting } = await fronted(t)
  globalThis.document = {}
  const tabs = ['ada', 'ada', 'ada', 'a'].map((token) => httpClient(url, { token }).entities(Board).get('ada-tabs'))
  delete globalThis.document
  const streams = tabs.map((tab) => tab.stream('lines', 0, waiting))
  for (let key = 1; streams.length > 0; key++) {
    await tabs[0].ask('write', 'x')
    for (const lines of streams) t.is((await lines.next()).value.key, key)
    await until(() => open.size === Math.min(2, streams.length))
    await streams.shift().return()
  }
})

test('a second tab gets a response on the route that it follows', async (t) => {
  const { handler } = await node()
  const proofs = []
  const server = createServer((request, response) => {
    // The second GET stays unanswered until its tab has a value from the first tab.
    if (request.method !== 'GET' || proofs.push(response) === 1) handler.node(request, response)
  })
  const url = `${await listening(t, server)}/troupe`
  for (const _ of [1, 2]) {
    globalThis.document = {}
    const counts = httpClient(url, { token: 'ada' }).entities(Board).get('ada-second-tab').follow('count')
    delete globalThis.document
    t.teardown(() => counts.return())
    await counts.next()
  }
  await until(() => proofs.length === 2)
  t.false(proofs[1].closed)
})

test('httpClient has at most 7.6 kB of gzip, and bundles nothing but itself', async (t) => {
  const { outputFiles, metafile } = await build({
    entryPoints: [fileURLToPath(new URL('../http-client/client.ts', import.meta.url))],
    ...{ bundle: true, minify: true, format: 'esm', platform: 'neutral', write: false, metafile: true },
  })
  const bytes = gzipSync(outputFiles[0].contents, { level: 9 }).length
  t.true(bytes <= 7_600, `${bytes} bytes`)
  t.true(Object.keys(metafile.inputs).every((path) => path.includes('/http-client/')))
})

async function started(t, options = {}, env = {}) {
  const shop = new Shop()
  const port = await freePort()
  const system = await startServer({
    server: createServer((_, response) => response.end('app')),
    ...{ admit, expose: shop.expose, log: false, stopOnSignals: false, ...options },
    env: { PORT: String(port), DATA_FOLDER: emptyFolder(t), ROW_MEMORY_MIB: 'all', ...env },
  })
  t.teardown(() => system.stop())
  return { system, shop, url: `http://127.0.0.1:${port}/troupe` }
}

slowTest('the option clientErrors wins over NODE_ENV', async (t) => {
  const { system, shop, url } = await started(t, { clientErrors: 'replied' }, { NODE_ENV: 'development' })
  shop.join(system)
  const board = httpClient(url, { token: 'ada' }).entities(Board).get('ada')
  await t.throwsAsync(board.ask('leak'), { message: /^internal error/ })
})

slowTest(
  'startServer mounts the handler, shows errors in development, and ends event streams at its stop',
  async (t) => {
    const { system, shop, url } = await started(t, {}, { NODE_ENV: 'development' })
    shop.join(system)
    const board = httpClient(url, { token: 'ada' }).entities(Board).get('ada')
    await t.throwsAsync(board.ask('leak'), { message: `cannot connect to ${SECRET}` })
    t.is(await (await fetch(`${url}/other`)).text(), 'app')

    const seeds = [url.replace('http', 'ws')]
    const script = await createSystem({
      name: 's',
      role: 'client',
      transport: webSocketTransport(),
      seeds,
      token: 'ada',
    })
    t.true(await clientWorkflows(script, Refund).start('ada-1', { cents: 1 }, { timeoutMs: 60_000 }))
    await script.stop()
    const events = await fetch(`${url}/workflows/refund/ada-1/follow`, { headers: HEADERS })
    await system.stop()
    t.regex(await events.text(), /"status":"running"/)
  },
)

slowTest('startServer mounts no handler with http: false, or by default with a clientSecret', async (t) => {
  const secrets = { secret: 'x'.repeat(16), clientSecret: 'y'.repeat(16) }
  for (const [options, isMounted] of [
    [{ http: false }, false],
    [secrets, false],
    [{ ...secrets, http: true }, true],
  ]) {
    const { url } = await started(t, options)
    t.is((await (await fetch(`${url}/queues/mails`)).text()) !== 'app', isMounted)
  }
})

const hasCurl = spawnSync('curl', ['--version']).status === 0
const CURL = 'with curl alone, a user follows a run through a kill of its node, signals it and reads its result'
const curlTest = hasCurl ? slowTest : (title, run) => test.skip(`${title} [needs curl]`, run)

curlTest(CURL, async (t) => {
  t.timeout(240_000)
  const programs = await bundlePrograms([fileURLToPath(new URL('../testing/shop-main.ts', import.meta.url))])
  t.teardown(() => programs.remove())
  const ports = []
  for (let i = 0; i < 3; i++) ports.push({ PORT: await freePort(), NODE_PORT: await freePort() })
  const common = {
    SEEDS: ports.map(({ NODE_PORT }) => `ws://127.0.0.1:${NODE_PORT}`).join(),
    TROUPE_SECRET: 'x'.repeat(16),
  }
  const nodes = ports.map((own) => {
    const env = { ...common, ...own, DATA_FOLDER: emptyFolder(t), ROW_MEMORY_MIB: 'all' }
    const child = fork(programs.path('shop-main.ts'), { env, execArgv: [] })
    t.teardown(() => child.kill('SIGKILL'))
    return { child, run: `http://127.0.0.1:${own.PORT}/troupe/workflows/refund/ada-1` }
  })
  await Promise.all(nodes.map(({ child }) => once(child, 'message')))
  const optionsOf = (user) => [
    '-q',
    '--noproxy',
    '*',
    '-sN',
    '-H',
    `Authorization: Bearer ${user}`,
    '-H',
    'Prefer: wait=60',
  ]
  const curl = async (user, url, json) => {
    const body = json === undefined ? [] : ['-H', 'Content-Type: application/json', '-d', json]
    return (await promisify(execFile)('curl', [...optionsOf(user), '-w', ' %{http_code}', ...body, url])).stdout
  }
  const follow = (url, ...more) => {
    const child = spawn('curl', [...optionsOf('ada'), ...more, url])
    t.teardown(() => child.kill())
    return createInterface(child.stdout)[Symbol.asyncIterator]()
  }
  const next = async (lines, field) => {
    for (let line = await lines.next(); !line.done; line = await lines.next())
      if (line.value.startsWith(`${field}: `)) return line.value.slice(field.length + 2)
    return null
  }

  t.is(await curl('ada', nodes[0].run, '{"cents":500}'), '{"id":"ada-1","isNew":true} 201')
  const sendKeyed = ({ run }, cents) => {
    const headers = { ...HEADERS, 'idempotency-key': 'k', prefer: 'wait=60' }
    const body = JSON.stringify({ cents, to: String(cents) })
    const paths = ['entities/board/ada/echo', 'workflows/refund/ada-2', 'queues/mails']
    const send = async (path) =>
      (await fetch(new URL(`/troupe/${path}`, run), { method: 'POST', headers, body })).status
    return Promise.all(paths.map(send))
  }
  t.deepEqual(await sendKeyed(nodes[0], 5), [200, 201, 201])
  const hasRun = await Promise.all(
    nodes.map(async ({ child }) => child.send('ada-1') && (await once(child, 'message'))[0]),
  )
  const owner = nodes[hasRun.indexOf(true)]
  const [second, third] = nodes.filter((one) => one !== owner)
  const [status, output] = [follow(`${second.run}/follow`), follow(`${owner.run}/output`)]
  t.like(JSON.parse(await next(status, 'data')), { status: 'running' })
  const lastEventId = await next(output, 'id')
  t.is(await next(output, 'data'), '{"key":1,"value":"waiting"}')

  owner.child.kill('SIGKILL')
  t.is(await next(output, 'data'), null)
  for (const [path, json] of [['', '{"cents":1}'], ['/follow'], ['/signals/approve', 'false'], ['/result']])
    t.regex(await curl('eve', third.run + path, json), /"ACCESS_DENIED".* 403$/)
  t.is(await curl('ada', `${third.run}/signals/approve`, 'true'), ' 204')
  t.is(await curl('ada', `${third.run}/result`), '"refunded 500" 200')
  t.deepEqual(
    [await sendKeyed(second, 900), await sendKeyed(third, 5)],
    [
      [422, 422, 422],
      [200, 200, 200],
    ],
    'keys outlast the node',
  )
  const later = (await collect(status)).filter((line) => /^(data|event)/.test(line))
  t.regex(later.join('\n'), /"status":"completed".*\nevent: end\ndata: null$/)
  const resumed = follow(`${third.run}/output`, '-H', `Last-Event-ID: ${lastEventId}`)
  t.deepEqual([await next(resumed, 'data'), await next(resumed, 'event')], ['{"key":2,"value":"approved"}', 'end'])
})
