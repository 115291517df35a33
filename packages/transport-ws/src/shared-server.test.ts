// [slow] [real time]
// Tests of clients that connect through an application's HTTP server.
import { once } from 'node:events'
import { createServer, request as httpRequest } from 'node:http'
import { createServer as createHttpsServer, request as httpsRequest } from 'node:https'
import { text } from 'node:stream/consumers'
import { actor, createSystem, exposed, protocol } from '@troupe/core'
import { createSystem as createPage } from '@troupe/core/client'
import { patient } from '@troupe/core/testing/internal'
import { makeCertificates } from '@troupe/test-tools/certificates'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { WebSocket } from 'ws'
import { browserTransport } from './browser.ts'
import { webSocketTransport } from './index.ts'

const Desk = protocol('desk')
const ORIGIN = 'https://app.example'
const LONG = { timeoutMs: 60_000 }
const admit = ({ headers, url, address }) => (headers.cookie ? { id: headers.cookie, url, address } : null)

async function listening(t, server) {
  t.teardown(() => void server.close().closeAllConnections())
  if (!server.listening) await once(server, 'listening')
  return `127.0.0.1:${server.address().port}`
}

async function start(t, server, transportOptions = {}, options = {}) {
  const transport = webSocketTransport({ clients: { server }, origins: [ORIGIN], ...transportOptions })
  const expose = [exposed(Desk, { messages: ['who'] })]
  const system = await createSystem({ ...patient, name: 'server', transport, admit, expose, log: false, ...options })
  t.teardown(() => system.stop())
  system.register(Desk, system.spawn(actor(Desk, (ctx) => ({ who: () => ctx.caller }))))
  return system
}

/** A transport that sends the headers of a browser. */
function browser(headers) {
  class WithHeaders extends WebSocket {
    constructor(url) {
      super(url, { headers: { origin: ORIGIN, ...headers } })
    }
  }
  return browserTransport({ webSocket: WithHeaders })
}

async function callerAt(t, url, headers, timeoutMs = LONG.timeoutMs) {
  const page = await createPage({ name: 'page', transport: browser(headers), handshakeTimeoutMs: 60_000, log: false })
  t.teardown(() => page.stop())
  await page.connect(url, { timeoutMs })
  return (await page.find(Desk, LONG)).ask('who', undefined, LONG)
}

async function echoOf(url) {
  const socket = new WebSocket(url)
  await once(socket, 'open')
  socket.send('echo')
  const [data] = await once(socket, 'message')
  socket.terminate()
  return String(data)
}

async function statusOf(url, headers = {}) {
  const socket = new WebSocket(url, { headers })
  const [request, { statusCode }] = await once(socket, 'unexpected-response')
  socket.on('error', () => {})
  request.destroy()
  return statusCode
}

const echo = (socket) => socket.on('message', (data) => socket.send(data))

/** Each has the route `/hello` and the WebSocket `/echo`, and closes WebSockets of other paths. `use` runs before or after that is set up. */
const FRAMEWORKS = {
  async Hono(use) {
    const [{ Hono }, { serve, upgradeWebSocket }, { WebSocketServer }] = await Promise.all(
      ['hono', '@hono/node-server', 'ws'].map((name) => import(name)),
    )
    const app = new Hono()
    app.get('/hello', (c) => c.text('hello'))
    app.get(
      '/echo',
      upgradeWebSocket(() => ({ onMessage: ({ data }, socket) => socket.send(data) })),
    )
    const websocket = { server: new WebSocketServer({ noServer: true }) }
    await use(serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1', websocket, overrideGlobalObjects: false }))
  },
  async Express(use) {
    const [{ default: express }, { WebSocketServer }] = await Promise.all([import('express'), import('ws')])
    const server = express()
      .get('/hello', (_, response) => response.send('hello'))
      .listen(0, '127.0.0.1')
    await use(server)
    new WebSocketServer({ server, path: '/echo' }).on('connection', echo)
  },
  async Fastify(use) {
    const [{ fastify }, { default: websocket }] = await Promise.all([import('fastify'), import('@fastify/websocket')])
    const app = fastify()
    await use(app.server)
    await app.register(websocket)
    app.get('/hello', async () => 'hello')
    app.get('/echo', { websocket: true }, echo)
    await app.listen({ port: 0, host: '127.0.0.1' })
  },
}

for (const [name, build] of Object.entries(FRAMEWORKS))
  slowTest(`clients share the port of ${name} with its routes and WebSockets, which outlive the system`, async (t) => {
    t.timeout(170_000)
    let [server, system] = []
    await build(async (own) => {
      server = own
      system = await start(t, server)
    })
    const host = await listening(t, server)
    const caller = await callerAt(t, `ws://${host}/troupe?from=test`, { cookie: 'ada' })
    t.deepEqual(caller, { id: 'ada', url: '/troupe?from=test', address: '127.0.0.1' })
    await t.throwsAsync(callerAt(t, `ws://${host}/troupe`, {}), { message: /\(denied\)/ })
    for (const _ of ['running', 'stopped']) {
      t.is(await (await fetch(`http://${host}/hello`)).text(), 'hello')
      t.is(await echoOf(`ws://${host}/echo`), 'echo')
      await system.stop()
    }
  })

test('a node cannot join at the path for clients, even with the secret, but can at the port', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  const host = await listening(t, server)
  const secret = 'a secret of all the nodes'
  const system = await start(t, server, { port: 0 }, { secret })
  const other = await createSystem({ ...patient, name: 'other', transport: webSocketTransport(), secret, log: false })
  t.teardown(() => other.stop())
  await t.throwsAsync(other.connect(`ws://${host}/troupe`, LONG), {
    message: /\(role\): this address accepts only clients/,
  })
  t.deepEqual(system.peers, [])
  t.like(await other.connect(system.address, LONG), { name: 'server' })
})

test('without a secret, neither the path for clients nor a web page can join as a node', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  const host = await listening(t, server)
  await start(t, server, {}, { admit: undefined })
  const guarded = await start(t, server, { port: 0, clients: undefined, insecure: true })
  for (const [transport, address] of [
    [webSocketTransport(), `ws://${host}/troupe`],
    [browser({}), guarded.address],
  ]) {
    const other = await createSystem({ ...patient, name: 'other', transport, log: false })
    t.teardown(() => other.stop())
    await t.throwsAsync(other.connect(address, LONG), { message: /\(role\)/ })
  }
})

test('the path for clients rejects other origins, and leaves the reserved connections to nodes', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  const url = `ws://${await listening(t, server)}/live`
  const warnings = []
  const log = (level, _, line) => void (level === 'warn' && warnings.push(line))
  await start(t, server, { clients: { server, path: '/live' }, maxConnections: 16 }, { log })
  for (const origin of ['https://other.example', 'https://third.example'])
    t.is(await statusOf(url, { origin, cookie: 'ada' }), 403)
  const sockets = Array.from({ length: 15 }, () => new WebSocket(url))
  await Promise.all(sockets.map((socket) => once(socket, 'open')))
  t.is(await statusOf(url), 503)
  for (const socket of sockets) socket.terminate()
  t.is(warnings.length, 2)
  t.regex(warnings[0], /"https:\/\/other.example".*"origins".*https:\/\/app.example/)
  t.regex(warnings[1], /"maxConnections"/)
})

test('a handshake whose Upgrade header a proxy has removed reaches the application, and logs a warning', async (t) => {
  const server = createServer((_, response) => response.end('page')).listen(0, '127.0.0.1')
  const address = await listening(t, server)
  const warnings = []
  await start(t, server, {}, { log: (level, _, line) => void (level === 'warn' && warnings.push(line)) })
  const get = async (path, headers) =>
    text((await once(httpRequest(`http://${address}${path}`, { headers }).end(), 'response'))[0])
  const headers = { 'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==' }
  t.deepEqual([await get('/troupe'), await get('/other', headers), warnings.length], ['page', 'page', 0])
  t.is(await get('/troupe?a', headers), 'page')
  t.regex(warnings.join(), /proxy.*Upgrade/)
})

for (const scheme of ['http', 'https'])
  (scheme === 'http' ? test : slowTest)(
    `a request that offers an upgrade still reaches its route (${scheme})`,
    async (t) => {
      const tls = scheme === 'https' ? makeCertificates() : {}
      if (tls === null) return t.pass('needs openssl 3')
      const [create, send] = scheme === 'https' ? [createHttpsServer, httpsRequest] : [createServer, httpRequest]
      const server = create(tls, async (request, response) => response.end(`${request.url} ${await text(request)}`))
      const host = await listening(t, server.listen(0, '127.0.0.1'))
      await start(t, server)
      const headers = { connection: 'Upgrade', upgrade: 'h2c' }
      const request = send(`${scheme}://${host}/form`, { method: 'POST', headers, ca: tls.ca, agent: false }).end(
        'body',
      )
      t.is(await text((await once(request, 'response'))[0]), '/form body')
    },
  )

test("the application's shouldUpgradeCallback also decides at the path for clients", async (t) => {
  const server = createServer({ shouldUpgradeCallback: () => false }, (_, response) => response.end('refused'))
  const host = await listening(t, server.listen(0, '127.0.0.1'))
  await start(t, server)
  const headers = { connection: 'Upgrade', upgrade: 'websocket' }
  const request = httpRequest(`http://${host}/troupe`, { headers, agent: false }).end()
  t.is(await text((await once(request, 'response'))[0]), 'refused')
})

test('the option clients needs an HTTP server, and a path that no other transport has', async (t) => {
  const app = Object.assign(() => {}, { on() {}, emit() {}, listen() {} })
  t.throws(() => webSocketTransport({ clients: { server: app } }), { message: /the result of listen\(\) with Express/ })
  const server = createServer()
  t.throws(() => webSocketTransport({ clients: { server, path: 'troupe' } }), { code: 'INVALID_OPTION' })
  const first = await start(t, server)
  await t.throwsAsync(start(t, server), { code: 'ADDRESS_IN_USE' })
  await first.stop()
  t.is(server.listenerCount('upgrade'), 0)
  await start(t, server)
})
