// [slow] [real time]
import { X509Certificate } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { connect } from 'node:net'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { serveConsole } from '@troupe/console'
import { actor, createSystem, protocol } from '@troupe/core'
import { createSystem as createPage } from '@troupe/core/client'
import { entities, entitiesOf, entity, keyspace, memoryEngine, store } from '@troupe/data'
import { entities as clientEntities } from '@troupe/data/client'
import { issue } from '@troupe/test-tools/certificates'
import { freePort } from '@troupe/test-tools/free-port'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { manualRuntime } from '@troupe/testkit'
import { webSocketTransport } from '@troupe/transport-ws'
import test from 'ava'
import { httpHandler, startNode, startServer } from './index.ts'
import { Settings, secretOf } from './settings.ts'
import { followTlsFiles, nodeTlsOf } from './tls-files.ts'

const TROUPE_SECRET = 'a secret of these tests'
const Echo = protocol('echo')
const optionsWith = (env) => ({
  server: createServer((_, response) => response.end('page')),
  admit: ({ token }) => (token ? { id: token } : null),
  expose: [entitiesOf(Echo, { messages: ['me'], allow: () => true })],
  env,
  log: false,
  stopOnSignals: false,
})

slowTest('startServer serves the application and its pages on one port, and ignores empty settings', async (t) => {
  const port = await freePort()
  const folder = emptyFolder(t)
  const options = optionsWith({ PORT: ` ${port}\r`, DATA_FOLDER: folder, SEEDS: '', NAME: '', TROUPE_SECRET: '' })
  const system = await startServer(options)
  entities(
    system,
    entity(Echo, (ctx) => ({ me: () => ctx.caller.id })),
  )
  const seeds = [`ws://127.0.0.1:${port}/troupe`]
  const page = await createPage({ name: 'page', transport: webSocketTransport(), seeds, token: 'ada' })

  t.is(await (await fetch(`http://127.0.0.1:${port}`)).text(), 'page')
  t.is(await clientEntities(page, Echo).get('a').ask('me', undefined, { timeoutMs: 60_000 }), 'ada')
  t.true(system.name.endsWith(`-${port}`))
  t.notDeepEqual(readdirSync(folder), [])
  for (const one of [page, system]) await one.stop()
  t.false(options.server.listening)
})

slowTest('with BACKUP_TO, a program that writes at its start first gets its backup into an empty folder', async (t) => {
  t.timeout(120_000)
  const backups = emptyFolder(t)
  const start = async (env) => {
    const settings = { PORT: String(await freePort()), DATA_FOLDER: emptyFolder(t), BACKUP_TO: backups, ...env }
    const system = await startServer(optionsWith(settings))
    t.teardown(() => system.stop())
    const starts = keyspace(system, 'starts', { shards: 1 })
    await starts.update('count', (count = 0) => count + 1, { timeoutMs: 60_000 })
    return { system, count: (await starts.get('count')).value }
  }
  const first = await start({ BACKUP_CRON: '* * * * * *' })
  const afterWrite = `troupe-${new Date().toISOString().replaceAll(':', '-')}`
  while (!readdirSync(backups).some((name) => name > afterWrite && name.endsWith('.backup'))) await sleep(50)
  await first.system.stop()
  const second = await start({ REHEARSAL: 'yes' })
  t.deepEqual([first.count, second.count, store(second.system).isRehearsal], [1, 2, true])

  const wrong = { BACKUP_CRON: 'daily', BACKUP_KEEP: '0', BACKUP_TO: 's3://shop', REHEARSAL: 'true' }
  for (const [setting, value] of Object.entries(wrong))
    await t.throwsAsync(start({ [setting]: value }), { message: new RegExp(`"${setting}" must be`) })
  await t.throwsAsync(start({ BACKUP_TO: 'http://127.0.0.1:1/shop' }), { message: /"AWS_ACCESS_KEY_ID" must be set/ })
})

const certificates = issue({
  node: ['subjectAltName=DNS:nodes.test'],
  next: ['subjectAltName=DNS:nodes.test'],
  expired: [],
})

/** Writes a certificate into a folder. @returns the settings of its files */
function tlsSettings(folder, { cert, key }) {
  const files = Object.entries({ CERT: cert, KEY: key, CA: certificates.ca }).map(([part, pem]) => {
    writeFileSync(join(folder, part), pem)
    return [`TROUPE_TLS_${part}`, join(folder, part)]
  })
  return { ...Object.fromEntries(files), TROUPE_TLS_NAME: 'nodes.test' }
}

/** The serial number of the certificate at a port. */
async function serialAt(port) {
  const socket = connectTls({
    port,
    host: '127.0.0.1',
    servername: 'nodes.test',
    ca: certificates.ca,
    ...certificates.node,
  })
  await once(socket, 'secureConnect')
  const { serialNumber } = socket.getPeerCertificate()
  socket.destroy()
  return serialNumber
}

const tlsTest = (title, run) =>
  certificates === null ? test.skip(`${title} [needs openssl 3]`, run) : slowTest(title, run)

tlsTest('a server and a node form a cluster over TLS, which a node without a certificate cannot join', async (t) => {
  const [PORT, NODE_PORT, otherPort] = [await freePort(), await freePort(), await freePort()].map(String)
  const SEEDS = `wss://127.0.0.1:${NODE_PORT},wss://127.0.0.1:${otherPort}`
  const files = tlsSettings(emptyFolder(t), certificates.node)
  const a = await startServer(optionsWith({ PORT, NODE_PORT, SEEDS, DATA_FOLDER: emptyFolder(t), ...files }))
  const trust = { ca: certificates.ca, serverName: 'nodes.test' }
  const env = { PORT: otherPort, SEEDS, DATA_FOLDER: emptyFolder(t) }
  const b = await startNode({ env, tls: { ...certificates.next, ...trust }, log: false, stopOnSignals: false })
  const stranger = await createSystem({ name: 'c', transport: webSocketTransport({ tls: trust }), log: false })
  t.teardown(() => Promise.all([a, b, stranger].map((system) => system.stop())))

  const [here, there] = [a, b].map((system) => keyspace(system, 'rows', { shards: 1 }))
  await here.put('tea', 450, { timeoutMs: 60_000 })
  t.is((await there.get('tea', { timeoutMs: 60_000 })).value, 450)
  t.is(a.address, `wss://127.0.0.1:${NODE_PORT}`)
  await t.throwsAsync(stranger.connect(a.address, { timeoutMs: 2_500 }), { message: /certificate required/ })
})

/** Polls a console until its faults pass a check. @returns them, and the readiness */
async function healthWhen(url, isAwaited) {
  const get = async (path) => (await fetch(new URL(path, url))).json()
  for (; ; await sleep(200)) {
    const { verdict } = await get('/statusz')
    if (isAwaited(verdict)) return { verdict, ...(await get('/readyz')) }
  }
}

const refusalIn = (verdict) => verdict.find(({ kind }) => kind === 'certificate-refused')

tlsTest('nodes report a refused certificate instead of a lost quorum, until it is replaced', async (t) => {
  t.timeout(180_000)
  const ports = [await freePort(), await freePort()]
  const folders = ports.map(() => emptyFolder(t))
  const SEEDS = ports.map((port) => `wss://127.0.0.1:${port}`).join()
  const start = async (i, certificate) => {
    const env = {
      NAME: 'ab'[i],
      PORT: String(ports[i]),
      CONSOLE_PORT: String(await freePort()),
      SEEDS,
      DATA_FOLDER: folders[i],
    }
    const system = await startNode({
      env: { ...env, ...tlsSettings(emptyFolder(t), certificate) },
      log: false,
      stopOnSignals: false,
    })
    t.teardown(() => system.stop())
    return { system, rows: keyspace(system, 'rows', { shards: 1 }), url: `http://127.0.0.1:${env.CONSOLE_PORT}` }
  }
  const first = [await start(0, certificates.node), await start(1, certificates.node)]
  for (const { rows } of first) await rows.put('tea', 450, { timeoutMs: 60_000 })
  await Promise.all(first.map(({ system }) => system.stop()))

  const a = await start(0, certificates.node)
  const b = await start(1, issue({ foreign: ['subjectAltName=DNS:nodes.test'] }).foreign)
  for (const [{ url }, cause] of [
    [a, /^the certificate of wss:\S+ is refused by a /],
    [b, /^the certificate of b is refused by wss:/],
  ]) {
    const { verdict, isReady, checks } = await healthWhen(url, (verdict) => refusalIn(verdict)?.severity === 'critical')
    t.regex(verdict[0].cause, cause)
    t.notRegex(JSON.stringify(verdict), /quorum|troupe (recover|restore|remove)/)
    t.false(isReady)
    t.regex(checks.find(({ name }) => name === 'member').reason, /certificate .* is refused/)
  }
  await b.system.stop()
  const renewed = await start(1, certificates.next)
  t.is((await renewed.rows.get('tea', { timeoutMs: 60_000 })).value, 450)
  await healthWhen(a.url, (verdict) => !refusalIn(verdict))
})

tlsTest('a refused certificate is a warning with its reason on a node that still serves', async (t) => {
  t.timeout(120_000)
  const { ca, node, expired } = certificates
  const trust = { ca, serverName: 'nodes.test' }
  const strict = { ...node, ca, requestCert: true }
  const cases = [
    [expired, { ca }, /refused by a .*expired on 2020/],
    [node, { ca, serverName: 'other.test' }, /refused by a .*altnames/],
    [strict, { ...trust, ...expired }, /of a is refused .*expired on 2020/],
    [strict, trust, /of a is refused .*certificate required/],
  ]
  const check = async ([remote, tls, cause]) => {
    const server = createHttpsServer(remote)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const seeds = [`wss://127.0.0.1:${server.address().port}`]
    const system = await createSystem({ name: 'a', transport: webSocketTransport({ tls }), seeds, log: false })
    t.teardown(() => system.stop())
    const { url } = await serveConsole(system, { port: 0 })
    const { verdict, isReady } = await healthWhen(url, refusalIn)
    t.regex(verdict[0].cause, cause)
    t.deepEqual([verdict[0].severity, isReady], ['warning', true])
    server.close()
    await healthWhen(url, (verdict) => !refusalIn(verdict))
  }
  await Promise.all(cases.map(check))
})

tlsTest('a node takes a renewed certificate from its files, and keeps its own if that one is unusable', async (t) => {
  const [folder, port, runtime, lines] = [emptyFolder(t), await freePort(), manualRuntime(), []]
  const settings = new Settings('startNode', tlsSettings(folder, certificates.node))
  const tls = await nodeTlsOf(settings, undefined)
  const transport = webSocketTransport({ port, tls: tls.options })
  const system = await createSystem({ name: 'a', transport, runtime, log: (_level, _path, line) => lines.push(line) })
  t.teardown(() => transport.close())
  followTlsFiles(system, settings, tls, transport)

  for (const [written, line] of [
    [certificates.next, /are reloaded/],
    [certificates.expired, /keeps its certificates.*expired on/],
  ]) {
    tlsSettings(folder, written)
    for (let i = 0; i < 2_000 && !line.test(lines.join()); i++) await Promise.all([runtime.advance(60_000), sleep(10)])
    t.regex(lines.join(), line)
    t.is(await serialAt(port), new X509Certificate(certificates.next.cert).serialNumber)
  }
})

tlsTest('a node refuses settings of TLS that cannot work', async (t) => {
  const files = tlsSettings(emptyFolder(t), certificates.node)
  for (const [changes, message] of [
    [{ TROUPE_TLS_KEY: '' }, /"TROUPE_TLS_KEY" must be the path/],
    [{ TROUPE_TLS_KEY: certificates.node.key }, /"TROUPE_TLS_KEY" must be the path[^-]*$/],
    [{ ADVERTISE: 'ws://a:7001' }, /"ADVERTISE" must be an address that starts with wss/],
    [tlsSettings(emptyFolder(t), certificates.expired), /expired on \d{4}-\d\d-\d\d/],
  ])
    await t.throwsAsync(startNode({ env: { ...files, ...changes } }), { message })
})

const hasIpv6 = Object.values(networkInterfaces())
  .flat()
  .some(({ address }) => address === '::1')
const IPV6 = 'a node on IPv6 answers probes on both families, and allows the pages of its own address'

if (!hasIpv6) test.skip(`${IPV6} [needs IPv6]`, () => {})
else
  slowTest(IPV6, async (t) => {
    const [PORT, CONSOLE_PORT] = [await freePort(), await freePort()].map(String)
    const env = {
      HOST: '[::1]',
      CONSOLE_HOST: '::',
      PORT,
      CONSOLE_PORT,
      CONSOLE_TOKEN: 'token',
      DATA_FOLDER: emptyFolder(t),
    }
    const system = await startServer(optionsWith(env))
    t.teardown(() => system.stop())
    for (const host of ['[::1]', '127.0.0.1']) t.is((await fetch(`http://${host}:${CONSOLE_PORT}/livez`)).status, 200)
    t.true(new Settings('startServer', env).origins(PORT).includes(`http://[::1]:${PORT}`))
    const second = optionsWith({ ...env, CONSOLE_PORT: '0', DATA_FOLDER: emptyFolder(t) })
    await t.throwsAsync(startServer(second), { message: new RegExp(`\\[::1\\]:${PORT}`) })
  })

test('a console with a token listens on CONSOLE_HOST or HOST, and one without only on loopback', (t) => {
  const hostOf = (env) => new Settings('startServer', env).console().host
  t.is(hostOf({ CONSOLE_TOKEN: 'token' }), '127.0.0.1')
  t.is(hostOf({ CONSOLE_TOKEN: 'token', HOST: '::' }), '::')
  t.is(hostOf({ CONSOLE_TOKEN: 'token', CONSOLE_HOST: '127.0.0.1' }), '127.0.0.1')
  t.is(hostOf({ CONSOLE_TOKEN: 'token', CONSOLE_HOST: '[::1]' }), '::1')
  t.is(hostOf({ CONSOLE_HOST: '0.0.0.0' }), '127.0.0.1')
})

slowTest('ALLOW_ACTIONS=true causes a warning on each kind of node, and allows no action', async (t) => {
  const starts = [startServer, ({ env, log }) => startNode({ env, log, local: true, stopOnSignals: false })]
  for (const start of starts) {
    const lines = []
    const env = { PORT: String(await freePort()), DATA_FOLDER: emptyFolder(t), ALLOW_ACTIONS: 'true' }
    const system = await start({ ...optionsWith(env), log: (level, _, line) => lines.push(`${level}: ${line}`) })
    await system.stop()
    const warning =
      'ALLOW_ACTIONS="true" is not understood, and counts as no; write ALLOW_ACTIONS=yes or ALLOW_ACTIONS=no'
    t.true(lines.includes(`warn: ${warning}`))
    t.false(new Settings('startNode', env).console().allowActions)
  }
})

test('a setting that is probably a mistake gets one warning with the right spelling, and no secret is shown', (t) => {
  const warningsOf = (name, value) => new Settings('startNode', { [name]: value }).warnings()
  for (const [name, value, spelling] of [
    ...['1', 'YES', 'on', 'false', '"yes"'].map((value) => ['ALLOW_ACTIONS', value, 'ALLOW_ACTIONS=yes']),
    ...['dev', 'Development', 'devlopment'].map((value) => ['NODE_ENV', value, 'NODE_ENV=development']),
    ['BACKUP_TO', 's3:shop', 'https://HOST/BUCKET'],
    ['BACKUP_TO', 'https:/me:hunter2@host/shop', 'https://HOST/BUCKET'],
    ['DATA_FOLDER', '~/data', 'the full path'],
    ['AWS_REGION', 'Europe (Ireland)', 'eu-west-1'],
    ['ORIGIN', 'https://a.example.org, https://*.example.org', 'list each origin'],
    ['TROUPE_SECRET', '"hunter2"', 'without them'],
    ['TROUPE_SECRETS', 'hunter2', 'write TROUPE_SECRET'],
    ['allow_actions', 'yes', 'write ALLOW_ACTIONS'],
    ['TROUPE_DATA_FOLDER', 'data', 'write DATA_FOLDER'],
  ]) {
    const [warning, ...others] = warningsOf(name, value)
    t.true(warning?.includes(spelling) && !warning.includes('hunter2'), `${name}=${value}: ${warning}`)
    t.deepEqual(others, [])
  }
  for (const [name, value] of [
    ...['yes', ' no\r', ''].map((value) => ['ALLOW_ACTIONS', value]),
    ...['development', 'production', 'test', 'staging'].map((value) => ['NODE_ENV', value]),
    ...['C:\\backups', 'https://host/shop', '/mnt/a:b'].map((value) => ['BACKUP_TO', value]),
    ...['NODE_PATH', 'HOME', 'TROUPE_PORT', 'TROUPE_SEEDS', 'CONSOLE_HOST'].map((name) => [name, 'x']),
  ])
    t.deepEqual(warningsOf(name, value), [], `${name}=${value}`)
})

slowTest('a stop finishes the HTTP requests in progress, which can still use entities and spawn actors', async (t) => {
  const port = await freePort()
  const begun = new EventEmitter()
  const released = new EventEmitter()
  const server = createServer(async ({ url }, response) => {
    if (url === '/quick') return void response.end()
    begun.emit(url)
    if (url === '/events') return void response.flushHeaders()
    await once(released, 'go')
    system.spawn(actor(Echo, () => ({})))
    response.end(await echoes.get('a').ask('me', undefined, { timeoutMs: 60_000 }))
  })
  t.teardown(() => server.closeAllConnections())
  const env = { PORT: `${port}`, DATA_FOLDER: emptyFolder(t) }
  const system = await startServer({ ...optionsWith(env), server, drainTimeoutMs: Number.POSITIVE_INFINITY })
  const echoes = entities(
    system,
    entity(Echo, () => ({ me: () => 'paid' })),
  )
  const get = (path, headers) => fetch(`http://127.0.0.1:${port}${path}`, { headers })
  await get('/events', { accept: 'text/event-stream' })
  const answer = get('/pay')
  await once(begun, '/pay')
  // Only the stop closes this connection.
  server.keepAliveTimeout = 0
  const idle = connect(port, '127.0.0.1')
  idle.write('GET /quick HTTP/1.1\r\nhost: shop\r\n\r\n')
  await once(idle, 'data')

  const stopped = system.stop()
  await once(idle, 'close')
  await t.throwsAsync(once(connect(port, '127.0.0.1'), 'connect'), { code: 'ECONNREFUSED' })
  released.emit('go')
  const response = await answer
  t.deepEqual([await response.text(), response.headers.get('connection')], ['paid', 'close'])
  await stopped
})

slowTest(
  'with server: null, a framework listens, its handler trusts ORIGIN, and a stop finishes its requests',
  async (t) => {
    const released = new EventEmitter()
    const server = createServer((request, response) =>
      handler.node(request, response, async () => {
        await once(released, 'go')
        response.end(await echoes.get('a').ask('me'))
      }),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => server.close().closeAllConnections())
    const url = `http://127.0.0.1:${server.address().port}`
    const env = { PORT: `${server.address().port}`, DATA_FOLDER: emptyFolder(t), ORIGIN: 'capacitor://localhost' }
    const system = await startServer({ ...optionsWith(env), server: null, admit: () => ({ id: 'ada' }) })
    const echoes = entities(
      system,
      entity(Echo, () => ({ me: () => 'paid' })),
    )
    const handler = httpHandler(system)
    // The first request of the server is still in progress at the stop.
    const answer = fetch(`${url}/pay`)
    await once(server, 'request')
    const statusFrom = async (origin) => {
      const headers = { origin, prefer: 'wait=60' }
      return (await fetch(`${url}/troupe/entities/echo/a/me`, { method: 'POST', headers })).status
    }
    t.deepEqual([await statusFrom(env.ORIGIN), await statusFrom('http://other.example')], [200, 403])

    const stopped = system.stop()
    while (server.listening) await sleep(10)
    // A stop that did not wait for the request would close the entities in this time.
    await sleep(300)
    released.emit('go')
    t.is(await (await answer).text(), 'paid')
    await stopped
  },
)

slowTest('a stop continues after drainTimeoutMs, and reports the unfinished requests', async (t) => {
  const port = await freePort()
  const log = []
  const server = createServer((_, response) => response.flushHeaders())
  t.teardown(() => server.closeAllConnections())
  const options = { ...optionsWith({ PORT: `${port}`, DATA_FOLDER: emptyFolder(t) }), server, drainTimeoutMs: 50 }
  const system = await startServer(options)
  system.log.warn = (line) => void log.push(line)
  await fetch(`http://127.0.0.1:${port}`)
  await system.stop()
  t.regex(log.join(), /stopping with 1 unfinished HTTP requests/)
})

test('startServer says how to get a server from an application', async (t) => {
  const app = Object.assign(() => {}, { listen() {}, emit() {} })
  for (const server of [app, { listen() {}, server: createServer() }])
    await t.throwsAsync(startServer({ ...optionsWith({}), server }), { message: /createServer\(app\) with Express/ })
})

test('startServer names an invalid setting or option', async (t) => {
  for (const [name, value] of [
    ['PORT', 'http'],
    ['PORT', '0'],
    ['NODE_PORT', '70000'],
    ['CONSOLE_PORT', '-1'],
    ['ORIGIN', 'chat.example.org'],
    ['HOST', 'http://localhost'],
    ['HOST', 'localhost:8080'],
    ['SEEDS', 'ws://127.0.0.1:7001, 127.0.0.1:7002'],
    ['ADVERTISE', '127.0.0.1:7001'],
    ['TROUPE_SECRET', 'short'],
  ])
    await t.throwsAsync(startServer(optionsWith({ [name]: value })), { message: new RegExp(`"${name}" must be`) })
  const open = { HOST: '0.0.0.0', SEEDS: 'ws://127.0.0.1:7001' }
  await t.throwsAsync(startServer(optionsWith(open)), { message: /"ADVERTISE" must be/ })
  await t.throwsAsync(startServer(optionsWith({ ...open, ADVERTISE: open.SEEDS })), { message: /"TROUPE_SECRET" must/ })
  await t.throwsAsync(startServer(optionsWith({ SEEDS: open.SEEDS })), { message: /"TROUPE_SECRET" must/ })
  await t.throwsAsync(startServer({ ...optionsWith({}), engine: {} }), { message: /"engine" must be/ })
  for (const name of ['server', 'admit'])
    await t.throwsAsync(startServer({ ...optionsWith({}), [name]: undefined }), { message: new RegExp(`"${name}"`) })
})

slowTest('startServer names the setting of a port that is in use', async (t) => {
  const other = createServer().listen(0, '127.0.0.1')
  t.teardown(() => other.close())
  await once(other, 'listening')
  const port = await freePort()
  const nodePort = await freePort()
  const env = { PORT: `${port}`, NODE_PORT: `${nodePort}`, SEEDS: `ws://127.0.0.1:${nodePort}`, TROUPE_SECRET }
  for (const name of ['PORT', 'NODE_PORT', 'CONSOLE_PORT'])
    await t.throwsAsync(
      startServer(optionsWith({ ...env, DATA_FOLDER: emptyFolder(t), [name]: `${other.address().port}` })),
      { code: 'ADDRESS_IN_USE', message: new RegExp(`set ${name} to`) },
    )
  await t.throwsAsync(startServer(optionsWith({ ...env, PORT: env.NODE_PORT })), { message: /"NODE_PORT" must be/ })
})

slowTest('startServer warns once if SEEDS or its membership cancel another setting', async (t) => {
  const newEngine = () => memoryEngine({ now: () => performance.now(), wall: Date.now })
  const seeds = [`ws://127.0.0.1:${await freePort()}`, `ws://127.0.0.1:${await freePort()}`]
  const SEEDS = seeds.join()
  const membership = { appVersion: '2' }
  const engine = newEngine()
  const cases = [
    [{ engine: newEngine() }, { SEEDS }, /gossip instead of the member list/],
    [{ engine: newEngine(), membership }, {}, /\.\.\.engine\.membership/],
    [{ engine: newEngine(), membership: undefined }, {}, /\.\.\.engine\.membership/],
    [{ membership: undefined }, { SEEDS }, /omit that option/],
    [{ engine, membership: { ...engine.membership, ...membership } }, {}],
    [{ membership: { ...membership, minMembers: 2 } }, { SEEDS }],
    [{ membership }, { SEEDS }],
    [{}, { SEEDS }],
  ]
  for (const [i, [options, settings, expected]] of cases.entries()) {
    const ports = { PORT: String(await freePort()), NODE_PORT: String(await freePort()) }
    const env = { ...ports, DATA_FOLDER: emptyFolder(t), TROUPE_SECRET, ...settings }
    const warnings = []
    const log = (level, _path, line) => level === 'warn' && /SEEDS|"membership"/.test(line) && warnings.push(line)
    const system = await startServer({ ...optionsWith(env), log, exitWhenDown: false, ...options })
    await system.stop()
    t.is(warnings.length, expected === undefined ? 0 : 1, `case ${i}: ${warnings}`)
    if (expected !== undefined) t.regex(warnings[0], expected)
  }
})

slowTest('servers with an engine form a cluster without seeds, and write no files', async (t) => {
  const folder = emptyFolder(t)
  const counters = []
  const counter = entity(Echo, (ctx) => {
    const state = ctx.state({ n: 0 })
    return { add: () => ++state.n }
  })
  const engine = memoryEngine({ now: () => performance.now(), wall: Date.now })
  for (const NAME of 'ab') {
    const env = { NAME, PORT: `${await freePort()}`, NODE_PORT: `${await freePort()}`, DATA_FOLDER: folder }
    const system = await startServer({ ...optionsWith({ ...env, TROUPE_SECRET }), engine, exitWhenDown: false })
    t.teardown(() => system.stop())
    counters.push(entities(system, counter).get('x'))
  }
  for (const [i, one] of counters.entries()) t.is(await one.ask('add', undefined, { timeoutMs: 60_000 }), i + 1)
  t.deepEqual(readdirSync(folder), [])
})

slowTest(
  'startNode without SEEDS stores entities in DATA_FOLDER, and names the setting of a port that is in use',
  async (t) => {
    const port = await freePort()
    const env = { PORT: `${port}`, DATA_FOLDER: emptyFolder(t), ZONE: 'eu-1a' }
    const options = { env, log: false, stopOnSignals: false }
    const counter = entity(Echo, (ctx) => {
      const state = ctx.state({ n: 0 })
      return { add: () => ++state.n }
    })
    for (const expected of [1, 2]) {
      const system = await startNode(options)
      t.teardown(() => system.stop())
      t.is(await entities(system, counter).get('x').ask('add', undefined, { timeoutMs: 60_000 }), expected)
      t.deepEqual(
        (await store(system).status()).zones.map(({ name }) => name),
        ['eu-1a'],
      )
      await t.throwsAsync(startNode(options), { message: /set PORT to a free port/ })
      await system.stop()
    }
  },
)

slowTest('startNode runs alone without SEEDS, and a node that lists it can join', async (t) => {
  const start = async (settings) => {
    const env = { PORT: `${await freePort()}`, DATA_FOLDER: emptyFolder(t), ...settings }
    const system = await startNode({ env, log: false, stopOnSignals: false })
    t.teardown(() => system.stop())
    return system
  }
  const first = await start({})
  await first.ready()
  t.deepEqual(
    first.members.map(({ name }) => name),
    [first.name],
  )
  const second = await start({ SEEDS: first.address })
  await second.ready({ members: 2 })
  t.is(first.peers.length, 1)
})

test('a node accepts its secrets with and without their spaces, and names a space in the one that it presents', (t) => {
  const [first, second] = ['the new long secret', 'the old long secret']
  const settingsOf = (TROUPE_SECRET) => new Settings('startNode', { TROUPE_SECRET })

  t.deepEqual(settingsOf(`${first}, ${second}`).secret(), [first, ` ${second}`, second])
  t.deepEqual(settingsOf(`${first}, ${second}`).warnings(), [])
  t.regex(settingsOf(`${first} ,${second}`).warnings().join(), /space before the first comma of TROUPE_SECRET/)
  // A node and `troupe node` each accept the secret that the other one presents.
  t.deepEqual(settingsOf(`${first}\n`).secret(), [first, `${first}\n`])
  t.deepEqual(secretOf(`${first}\n`), [`${first}\n`, first])
})

test('the error for a secret with a comma names the comma, and does not show the secret', (t) => {
  const { message } = t.throws(() => secretOf('correct horse battery,staple'))
  t.regex(message, /commas separate them.*part 2 of 2/)
  t.notRegex(message, /staple/)
})

test('the error for a setting shows no credentials or query of a URL', async (t) => {
  for (const [name, value] of [
    ['BACKUP_TO', 's3://key:hunter2@bucket/path'],
    ['BACKUP_TO', 's3://key:a/b?hunter2+@c@bucket'],
    ['BACKUP_TO', 's3://bucket?secret=hunter2'],
    ['SEEDS', 'postgres://ada:hunter2@host/shop'],
    ['SEEDS', 'ada:hunter2@host:7001'],
    ['PORT', 'redis://:hunter2@host'],
  ]) {
    const { message } = await t.throwsAsync(startNode({ env: { [name]: value } }), { code: 'INVALID_OPTION' })
    t.notRegex(message, /hunter2/)
  }
})

slowTest('the log shows no password of a seed', async (t) => {
  const { promise: warning, resolve } = Promise.withResolvers()
  const seeds = [`ws://ada:hunter2@127.0.0.1:${await freePort()}`]
  const log = (_level, _path, line) => line.includes('unreachable') && resolve(line)
  const system = await createSystem({ name: 'a', transport: webSocketTransport(), seeds, log })
  t.teardown(() => system.stop())
  t.regex(await warning, /^(?!.*hunter2).*ws:\/\/\*\*\*@127/)
})

test('startNode names an invalid setting or option', async (t) => {
  await t.throwsAsync(startNode({ env: { SEEDS: 'a' } }), { message: /"SEEDS" must be the host and PORT/ })
  await t.throwsAsync(startNode({ env: { HOST: '0.0.0.0' } }), { message: /"ADVERTISE" must be/ })
  await t.throwsAsync(startNode({ env: {}, local: true, engine: {} }), { message: /"local" must be false/ })
  for (const env of [{ REHEARSAL: 'yes' }, { BACKUP_TO: 'backups' }])
    await t.throwsAsync(startNode({ env, local: true }), {
      message: /"local" must be false, because \w+ needs the store/,
    })
})

function emptyFolder(t) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-server-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}
