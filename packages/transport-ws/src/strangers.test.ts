// [slow] [real time]
import { once } from 'node:events'
import { createServer as createHttpsServer } from 'node:https'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import {
  type ActorSystem,
  type CreateSystemOptions,
  createSystem,
  DialError,
  InvalidOptionError,
  type Link,
  realRuntime,
  type SystemEvent,
} from '@troupe/core'
import { OpenListenerError, RefusedError } from '@troupe/core/internal/network'
import { patient } from '@troupe/core/testing/internal'
import { type Certificates, issue, makeCertificates } from '@troupe/test-tools/certificates'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import { type WebSocketTransport, type WebSocketTransportOptions, webSocketTransport } from './index.ts'
import { counter, counterOf } from './testing/counter.ts'

const SECRET = 'correct horse battery staple'
/** Set another number for a long run: `TROUPE_SILENT_SOCKETS=5000`. */
const SILENT_SOCKETS = Number(process.env.TROUPE_SILENT_SOCKETS ?? 500)

/** Long time limits, so that sockets are closed because they are too many, and not because the machine is busy. */
const LONG_MS = 60_000

const made = makeCertificates()
const others = made === null ? null : makeCertificates()
/** A test of TLS, which is skipped without certificates. */
function tlsTest(title: string, run: (t: ExecutionContext, ours: Certificates, theirs: Certificates) => unknown): void {
  if (made === null || others === null) test.skip(`${title} [needs openssl 3]`, () => {})
  else test(title, async (t) => void (await run(t, made, others)))
}

// Secrets

const routable = { port: 0, host: '0.0.0.0', advertise: 'ws://example.org:7000' }

test('a listener that others reach requires a secret or insecure: true', async (t) => {
  const open = webSocketTransport(routable)
  const error = await t.throwsAsync(createSystem({ name: 'a', transport: open }), { instanceOf: OpenListenerError })
  t.is(error?.code, 'OPEN_LISTENER')
  t.is(open.counters.accepted, 0)

  await node(t, routable, { secret: SECRET })
  await node(t, { ...routable, insecure: true })
})

test('all hosts but loopback need a secret, and a side that only dials needs none', (t) => {
  for (const host of ['127.0.0.1', '127.0.0.2', '::1', 'localhost']) t.false(needsSecret({ port: 0, host }), host)
  for (const host of ['10.0.0.1', '127.0.0.1.example.org', '1270.0.0.1', 'example.org', '::ffff:10.0.0.1']) {
    t.true(needsSecret({ port: 0, host }), host)
  }
  t.false(needsSecret({ host: '10.0.0.1' }))
  t.false(needsSecret({}))
})

test('a port on loopback requires a secret behind a proxy, for web pages, and with admit', async (t) => {
  for (const advertise of ['wss://example.org/x', 'ws://10.0.0.1:7001', 'ws://127.0.0.1:8000'])
    t.true(needsSecret({ port: 7001, advertise }), advertise)
  t.false(needsSecret({ port: 7001, advertise: 'ws://localhost:7001' }))
  t.true(needsSecret({ port: 0, origins: ['https://example.org'] }))
  t.false(needsSecret({ origins: ['https://example.org'] }))

  const admit = () => null
  await t.throwsAsync(node(t, { port: 0 }, { admit }), { code: 'OPEN_LISTENER' })
  await node(t, { port: 0 }, { admit, secret: SECRET })
  await node(t, { port: 0, insecure: true }, { admit })
  await node(t, {}, { admit })
})

tlsTest('a listener with TLS requires a secret too, unless it requires client certificates', (t, ours) => {
  t.true(needsSecret({ ...routable, tls: ours }))
  t.false(needsSecret({ ...routable, tls: { ...ours, requestClientCert: true } }))
})

test('nodes with different secrets reject each other over sockets, and both report it', async (t) => {
  const a = await node(t, { port: 0 }, { secret: SECRET })
  const b = await node(t, {}, { secret: `${SECRET}!` })

  const error = await t.throwsAsync(b.system.connect(a.system.address), { instanceOf: RefusedError })
  t.is(error?.reason, 'secret')
  for (const { events } of [a, b])
    t.like(events.find(({ type }) => type === 'link-refused') as object, { code: 'secret' })
})

// TLS

tlsTest('nodes talk over wss:// with certificates of an authority of their own', async (t, ours) => {
  const a = await node(t, { port: 0, tls: ours })
  const b = await node(t, { tls: { ca: ours.ca } })

  t.regex(a.system.address, /^wss:\/\/127\.0\.0\.1:\d+$/)
  t.is(await connectAndAdd(b.system, a), 1)
})

tlsTest('with serverName one certificate serves all nodes, even if they are dialled by IP address', async (t) => {
  const { ca, nodes } = issue({ nodes: ['subjectAltName=DNS:nodes.test'] })!
  const tls = { ca, ...nodes, requestClientCert: true }
  const a = await node(t, { port: 0, tls })

  await t.throwsAsync(dialled(t, a, { tls }), { instanceOf: DialError, message: /127\.0\.0\.1.*serverName/ })
  const other = { ...tls, serverName: 'others.test' }
  await t.throwsAsync(dialled(t, a, { tls: other }), { instanceOf: DialError, message: /others\.test/ })
  t.is(await connectAndAdd((await node(t, { tls: { ...tls, serverName: 'nodes.test' } })).system, a), 1)
})

tlsTest('serverName is not used for a node that is dialled by its own name', async (t, ours) => {
  const a = await node(t, { port: 0, host: 'localhost', tls: ours })
  const transport = webSocketTransport({ tls: { ca: ours.ca, serverName: 'nodes.test' } })
  t.teardown(() => transport.close())
  await transport.listen(() => {}, realRuntime())

  await t.notThrowsAsync(transport.dial(a.system.address, new AbortController().signal))
})

tlsTest('a node can listen with one certificate and dial with another', async (t) => {
  const name = 'subjectAltName=IP:127.0.0.1'
  const issued = issue({ server: [name, 'extendedKeyUsage=serverAuth'], client: ['extendedKeyUsage=clientAuth'] })!
  const { ca, server, client } = issued
  const tls = { ca, ...server, client, requestClientCert: true }
  const a = await node(t, { port: 0, tls })

  t.is(await connectAndAdd((await node(t, { port: 0, tls })).system, a), 1)
  const message = /not valid for client authentication.*clientAuth.*tls\.client/
  await t.throwsAsync(dialled(t, a, { tls: { ca, ...server } }), { instanceOf: DialError, message })
  const wrong = await node(t, { port: 0, tls: { ca, ...client } })
  await t.throwsAsync(dialled(t, wrong, { tls: { ca } }), {
    instanceOf: DialError,
    message: /not valid for server authentication/,
  })
})

tlsTest('both ends of a TLS connection have the same unique name for it', async (t, ours) => {
  const server = webSocketTransport({ port: 0, tls: ours })
  const client = webSocketTransport({ tls: { ca: ours.ca } })
  t.teardown(() => Promise.all([server.close(), client.close()]))
  const names: (string | null | undefined)[] = []
  const address = await server.listen((link) => names.push(link.sureWire), realRuntime())
  await client.listen(() => {}, realRuntime())

  const links = [1, 2].map(() => client.dial(address ?? '', new AbortController().signal))

  const dialled = (await Promise.all(links)).map(({ sureWire }) => sureWire)
  t.deepEqual(new Set(dialled), new Set(names))
  t.is(new Set(names).size, 2)
  t.true(names.every((name) => name?.length === 64))

  const one = await links[0]!
  const end = new Promise<void>((resolve) => one.open({ frame: () => {}, drain: () => {}, close: () => resolve() }))
  one.close('normal', '')
  await end
  t.is(one.sureWire, null)
})

tlsTest('a certificate of an unknown authority is a DialError, and no greeting is sent', async (t, ours, theirs) => {
  const a = await node(t, { port: 0, tls: ours })
  for (const options of [{}, { tls: { ca: theirs.ca } }]) {
    await t.throwsAsync(dialled(t, a, options), { instanceOf: DialError, message: /certificate/ })
  }
  t.is(a.transport.counters.accepted, 0)
})

tlsTest(
  'renewTls replaces the certificates of a running node for new links, and open ones stay',
  async (t, ours, theirs) => {
    const a = await node(t, { port: 0, tls: { ...ours, requestClientCert: true } })
    const b = await node(t, { tls: ours })
    const dial = (): Promise<Link> => b.transport.dial(a.system.address, new AbortController().signal)
    t.is(await connectAndAdd(b.system, a), 1)

    a.transport.renewTls(theirs)

    await t.throwsAsync(dial, { instanceOf: DialError })
    t.is(await connectAndAdd(b.system, a), 2)
    b.transport.renewTls(theirs)
    await t.notThrowsAsync(dial)
  },
)

tlsTest('renewTls keeps the trusted roots when `ca` is undefined', async (t, ours) => {
  const a = await node(t, { port: 0, tls: ours })
  const b = await node(t, { tls: ours })
  const { cert, key } = ours
  const renewal: object = { cert, key, ca: undefined }

  b.transport.renewTls(renewal)

  t.is(await connectAndAdd(b.system, a), 1)
})

tlsTest('renewTls rejects invalid certificates, and keeps the old ones', async (t, ours, theirs) => {
  const a = await node(t, { port: 0, tls: ours })
  const wrong = [{ key: theirs.key }, { cert: '' }, { requestClientCert: true }, { certificate: theirs.cert }]

  for (const tls of wrong) t.throws(() => a.transport.renewTls(tls), { message: /option/i }, Object.keys(tls)[0])
  await dialled(t, a, { tls: { ca: ours.ca } })

  const plain = webSocketTransport()
  t.throws(() => plain.renewTls(ours), { instanceOf: InvalidOptionError, message: /set at startup/ })
})

tlsTest('a dial of wss:// to a server without TLS rejects with a short reason', async (t, ours) => {
  const plain = createServer((socket) => void socket.on('error', () => {}).end('HTTP/1.1 400 Bad Request\r\n\r\n'))
  await new Promise<void>((resolve) => plain.listen(0, '127.0.0.1', resolve))
  t.teardown(() => plain.close())
  const client = webSocketTransport({ tls: { ca: ours.ca } })
  await client.listen(() => {}, realRuntime())
  const address = `wss://127.0.0.1:${(plain.address() as AddressInfo).port}`

  const error = await t.throwsAsync(client.dial(address, new AbortController().signal), { instanceOf: DialError })
  t.is(error?.message, `cannot connect to ${address}: wrong version number`)
})

tlsTest('with requestClientCert a dial needs a certificate of that authority', async (t, ours, theirs) => {
  const tls = { ...ours, requestClientCert: true }
  const a = await node(t, { port: 0, tls })
  const refused = [
    [{ ca: ours.ca }, /: tlsv13 alert certificate required$/],
    [
      { ...theirs, ca: ours.ca },
      /may have rejected this node's certificate, for example because it does not trust the issuer$/,
    ],
  ] as const
  for (const [shown, message] of refused) {
    await t.throwsAsync(dialled(t, a, { tls: shown }), { instanceOf: DialError, message })
  }
  t.like(a.transport.counters, { accepted: 0, certificateRefused: 2 })

  t.is(await connectAndAdd((await node(t, { tls })).system, a), 1)
})

tlsTest('a certificate that has expired is refused with its date, at the start and at a dial', async (t) => {
  const { ca, valid, expired } = issue({ valid: ['subjectAltName=IP:127.0.0.1'], expired: [] })!
  const date = 'expired on 2020-01-02T00:00:00.000Z'
  const own = { message: new RegExp(`the certificate of this node ${date}`) }
  t.throws(() => webSocketTransport({ port: 0, tls: expired }), own)

  const a = await node(t, { port: 0, tls: { ...valid, ca, requestClientCert: true } })
  t.throws(() => a.transport.renewTls(expired), own)
  await t.throwsAsync(dialled(t, a, { tls: { ...expired, ca } }), own)

  // As a node whose certificate has expired while it ran.
  const old = createHttpsServer(expired).listen(0, '127.0.0.1')
  t.teardown(() => old.close())
  await once(old, 'listening')
  const lines: string[] = []
  const b = await node(t, { tls: { ca } }, { log: (_level, _path, line) => void lines.push(line) })
  const message = new RegExp(`the remote node's certificate ${date}`)
  await t.throwsAsync(b.transport.dial(`wss://127.0.0.1:${old.address().port}`, new AbortController().signal), {
    message,
  })
  t.regex(lines.join(), message)
})

tlsTest('a TLS port closes sockets that are silent or send plain text', async (t, ours) => {
  const a = await node(t, { port: 0, tls: ours, handshakeTimeoutMs: 100 })
  const silent = await raw(t, a)
  const plain = await raw(t, a)
  plain.write(upgrade)

  await Promise.all([closed(silent), closed(plain)])
  while (a.transport.counters.pending > 0) await turn()
  t.is(a.transport.counters.accepted, 0)
})

tlsTest('invalid certificates are rejected at the start, by errors that contain no key', (t, ours, theirs) => {
  const wrong: readonly (readonly [tls: object, message: RegExp])[] = [
    [{ cert: ours.cert }, /both "cert" and "key"/],
    [{ ca: ours.ca }, /"cert" and "key" in order to listen/],
    [{ cert: ours.cert, key: ours.key, requestClientCert: true }, /"ca" when "requestClientCert"/],
    [{ cert: ours.cert, key: theirs.key }, /valid certificates/],
    [{ cert: ours.cert, key: 'no key' }, /valid certificates/],
    [{ ...ours, requestClientCerts: true }, /did you mean "requestClientCert"/],
    [{ ...ours, serverName: '10.0.0.1' }, /a host name/],
    [{ ...ours, client: { cert: ours.cert } }, /both "cert" and "key"/],
    [{ ...ours, client: { cert: ours.cert, key: theirs.key } }, /valid certificates/],
  ]
  for (const [tls, message] of wrong) {
    const error = t.throws(() => webSocketTransport({ port: 0, tls }), { message }) as Error
    t.false(error.message.includes(ours.key.split('\n')[1]!))
  }
  t.throws(() => webSocketTransport({ tls: 'yes' as never }), { instanceOf: InvalidOptionError })
})

// Limits

test('a page is rejected unless its origin is listed, also if that is the host of the request', async (t) => {
  const a = await node(t, { port: 0 })
  const { host } = new URL(a.system.address)
  const page = new WebSocket(a.system.address, { origin: `http://${host}` })
  const [error] = await once(page, 'error')

  t.regex(String(error), /403/)
  t.is(a.transport.counters.originRefused, 1)
})

test('dials above maxConnections get status 503, and open connections stay', async (t) => {
  const a = await node(t, { port: 0, maxConnections: 1 })
  const b = await node(t, {})
  t.is(await connectAndAdd(b.system, a), 1)
  const third = new WebSocket(a.system.address)
  const [error] = await once(third, 'error')

  t.regex(String(error), /503/)
  t.like(a.transport.counters, { open: 1, accepted: 1, fullRefused: 1 })
  t.is(await connectAndAdd(b.system, a), 2)
})

slowTest('the last sixteenth of the connections is reserved for nodes', async (t) => {
  const a = await node(t, { port: 0, maxConnections: 16 })
  const clients = await Promise.all(Array.from({ length: 15 }, () => node(t, {}, { role: 'client' })))
  for (const { system } of clients) await system.connect(a.system.address)
  const late = await node(t, {}, { role: 'client' })
  // It keeps trying.
  const refused = t.throwsAsync(late.system.connect(a.system.address))
  while (!a.events.some((event) => event.type === 'link-refused' && event.code === 'busy')) await turn()
  await late.system.stop()
  await refused

  t.is(await connectAndAdd((await node(t, {})).system, a), 1)
})

test('the oldest socket without a WebSocket handshake is closed above maxPendingConnections', async (t) => {
  const a = await node(t, { port: 0, maxPendingConnections: 5 })
  const sockets: Socket[] = []
  for (let i = 0; i < 20; i++) sockets.push(await raw(t, a))
  await Promise.all(sockets.slice(0, 15).map(closed))

  t.is(await connectAndAdd((await node(t, {})).system, a), 1)
  t.like(a.transport.counters, { pending: 4, pendingGivenUp: 16 })
})

const linuxTest = process.platform === 'linux' ? test : test.skip
linuxTest('sockets without a WebSocket handshake displace only those of their own address [needs Linux]', async (t) => {
  const a = await node(t, { port: 0, maxPendingConnections: 5 })
  const slow = await raw(t, a, '127.0.0.2')
  const sockets: Socket[] = []
  for (let i = 0; i < 20; i++) sockets.push(await raw(t, a))
  await Promise.all(sockets.slice(0, 16).map(closed))

  slow.write(upgrade)
  t.regex(String(await once(slow, 'data')), /^HTTP\/1.1 101/)
})

test('a stranger uses memory for a few greetings at most, also with part of one large frame', async (t) => {
  const a = await node(t, { port: 0 }, { secret: SECRET })
  const socket = await raw(t, a)
  socket.write(upgrade)
  await once(socket, 'data')
  // A masked binary frame of 16 MiB, sent as far as the server accepts it.
  socket.write(Uint8Array.of(0x82, 0xff, 0, 0, 0, 0, 1, 0, 0, 0, 1, 2, 3, 4))
  let sentBytes = 0
  while (!socket.closed && sentBytes < 8 * 1024 * 1024) {
    socket.write(new Uint8Array(64 * 1024))
    sentBytes += 64 * 1024
    await turn()
  }
  await closed(socket)

  t.true(sentBytes < 8 * 1024 * 1024)
  t.is(a.transport.counters.framesTooLarge, 1)
  t.is(await connectAndAdd((await node(t, {}, { secret: SECRET })).system, a), 1)
})

test('a client uses memory for twice its largest message at most, also with an endless frame', async (t) => {
  const a = await node(t, { port: 0 })
  const wire = await raw(t, a)
  // The client's frames go through a proxy of the test.
  const between = createServer((socket) => {
    socket.on('error', () => {}).pipe(wire)
    wire.pipe(socket)
  })
  t.teardown(() => between.close())
  await new Promise<void>((resolve) => between.listen(0, '127.0.0.1', resolve))
  const client = await node(t, {}, { role: 'client' })
  await client.system.connect(`ws://127.0.0.1:${(between.address() as AddressInfo).port}`)

  wire.write(Uint8Array.of(0x82, 0xff, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0))
  let sentBytes = 0
  while (!wire.closed && sentBytes < 15 * 1024 * 1024) {
    wire.write(new Uint8Array(64 * 1024))
    sentBytes += 64 * 1024
    await turn()
  }
  await closed(wire)

  t.like(a.transport.counters, { accepted: 1, framesTooLarge: 1 })
})

slowTest(`${SILENT_SOCKETS} silent WebSockets keep no honest peer out, and are closed`, async (t) => {
  const a = await node(t, { port: 0, maxConnections: 2 * SILENT_SOCKETS }, { secret: SECRET })
  const early = await node(t, {}, { secret: SECRET })
  t.is(await connectAndAdd(early.system, a), 1)
  const silent: Socket[] = []
  for (let i = 0; i < SILENT_SOCKETS; i += 50) {
    const some = await Promise.all(Array.from({ length: Math.min(50, SILENT_SOCKETS - i) }, () => raw(t, a)))
    for (const socket of some) {
      socket.write(upgrade)
      silent.push(socket)
    }
    await Promise.all(some.map((socket) => once(socket, 'data')))
  }

  t.is(await connectAndAdd(early.system, a), 2)
  t.is(await connectAndAdd((await node(t, {}, { secret: SECRET })).system, a), 3)
  t.is(a.system.peers.length, 2)
  const busy = a.events.filter((event) => event.type === 'link-refused' && event.code === 'busy')
  t.true(busy.length >= SILENT_SOCKETS - 256)
  t.false(a.events.some(({ type }) => type === 'peer-lost'))
})

interface Node {
  readonly system: ActorSystem
  readonly transport: WebSocketTransport
  readonly events: SystemEvent[]
}

/** A node with a counter, which stops with the test. */
async function node(
  t: ExecutionContext,
  transportOptions: WebSocketTransportOptions,
  options: Partial<CreateSystemOptions> = {},
): Promise<Node> {
  const transport = webSocketTransport({ closeTimeoutMs: 100, handshakeTimeoutMs: LONG_MS, ...transportOptions })
  const times = { heartbeatMs: LONG_MS, handshakeTimeoutMs: LONG_MS }
  const system = await createSystem({ ...patient, ...times, name: 'a', ...options, transport })
  const events: SystemEvent[] = []
  system.events.subscribe((event) => events.push(event))
  system.register(counterOf('a'), system.spawn(counter('a'), { name: 'counter' }))
  t.teardown(() => system.stop())
  return { system, transport, events }
}

/** One attempt to connect to a node, without a system on this side. */
async function dialled(t: ExecutionContext, to: Node, options: WebSocketTransportOptions): Promise<Link> {
  const transport = webSocketTransport(options)
  t.teardown(() => transport.close())
  await transport.listen(() => {}, realRuntime())
  return transport.dial(to.system.address, new AbortController().signal)
}

/** Connects, and adds one to the counter of the other node. */
async function connectAndAdd(from: ActorSystem, to: Node): Promise<number> {
  await from.connect(to.system.address)
  const own = (): boolean => from.findAll(counterOf('a')).length > 1
  while (!own()) await turn()
  const ref = from.findAll(counterOf('a')).find(({ id }) => id.startsWith(to.system.uid))!
  return ref.ask('add', 0).then(() => ref.ask('add', 1))
}

function needsSecret(options: WebSocketTransportOptions): boolean {
  return webSocketTransport(options).needsSecret === true
}

const upgrade = [
  'GET / HTTP/1.1',
  'Host: x',
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
  '\r\n',
].join('\r\n')

/** A TCP connection without a protocol. */
async function raw(t: ExecutionContext, { system }: Node, localAddress = '127.0.0.1'): Promise<Socket> {
  const socket = connect({ port: Number(new URL(system.address).port), host: '127.0.0.1', localAddress })
  t.teardown(() => socket.destroy())
  socket.on('error', () => {})
  await once(socket, 'connect')
  return socket
}

function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

async function closed(socket: Socket): Promise<void> {
  socket.resume()
  // Not `once` of node:events, which rejects if the other side resets the connection.
  if (!socket.closed) await new Promise((resolve) => socket.once('close', resolve))
}
