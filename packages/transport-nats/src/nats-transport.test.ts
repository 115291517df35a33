// [real time]
import { once } from 'node:events'
import { type AddressInfo, connect as connectSocket, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, nkeyAuthenticator, nkeys } from '@nats-io/transport-node'
import {
  type ActorSystem,
  AddressInUseError,
  actor,
  type CreateSystemOptions,
  createSystem,
  type Link,
  protocol,
  realRuntime,
  staticSeeds,
} from '@troupe/core'
import { transportContract } from '@troupe/core/testing'
import { behaviourContract, LinkRecorder, patient } from '@troupe/core/testing/internal'
import { issue } from '@troupe/test-tools/certificates'
import { freePort } from '@troupe/test-tools/free-port'
import { hasNatsServer, NatsServer } from '@troupe/test-tools/nats-server'
import { slowTest as anySlowTest } from '@troupe/test-tools/slow-suite'
import ava, { type ExecutionContext } from 'ava'
import { type NatsTransportOptions, natsTransport } from './index.ts'
import { encode, integers, Kind, VERSION } from './wire.ts'

type Run = (t: ExecutionContext) => void | Promise<void>
const skip = (title: string, run: Run): void => ava.skip(`${title} [needs nats-server]`, run)
const test = hasNatsServer ? ava : Object.assign((title: string, run: Run) => skip(title, run), { skip })
const serialTest = hasNatsServer ? ava.serial : skip
const slowTest = hasNatsServer ? anySlowTest : skip

const MIB = 1024 * 1024
const runtime = realRuntime()

let shared: NatsServer
if (hasNatsServer) {
  ava.before(async () => {
    shared = await NatsServer.start()
  })
  ava.after.always(() => shared.kill())
}

/** All tests connect at once, in one thread, which a busy machine delays beyond the default. */
const PATIENT = { connectTimeoutMs: 60_000 }

let prefixes = 0
/** Options for the shared server, with subjects that no other test uses. */
function apart(): { servers: string; prefix: string; connectTimeoutMs: number } {
  return { ...PATIENT, servers: shared.url, prefix: `test.${++prefixes}` }
}

transportContract(test, 'nats', () => {
  const options = apart()
  return {
    server: natsTransport({ ...options, name: 'server' }),
    client: natsTransport(options),
    nobody: 'nats:nobody',
    rival: (address) => natsTransport({ ...options, name: address.slice('nats:'.length) }),
  }
})

behaviourContract(slowTest, 'nats', async () => {
  const options = apart()
  const there = await createSystem({ ...patient, name: 'there', transport: natsTransport(options) })
  const here = await createSystem({ ...patient, name: 'here', transport: natsTransport(options) })
  await here.connect(there.address)
  return { here, there, close: async () => void (await Promise.all([here.stop(), there.stop()])) }
})

async function until(holds: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await holds())) await sleep(10)
}

async function serverFor(t: ExecutionContext, config = '', files = {}): Promise<NatsServer> {
  const server = await NatsServer.start(config, files)
  t.teardown(() => server.kill())
  return server
}

function opened(link: Link): LinkRecorder {
  const recorder = new LinkRecorder(link, runtime.scheduler)
  link.open(recorder)
  return recorder
}

/** A transport without a system. */
async function endpoint(t: ExecutionContext, options: NatsTransportOptions) {
  const transport = natsTransport({ ...PATIENT, ...options })
  t.teardown(() => transport.close())
  const accepted: LinkRecorder[] = []
  const address = (await transport.listen((link) => accepted.push(opened(link)), runtime))!
  const dial = async (to: string) => opened(await transport.dial(to, new AbortController().signal))
  return { address, accepted, dial }
}

const Echo = protocol<{ say: (value: unknown) => unknown }>('echo')

async function node(
  t: ExecutionContext,
  name: string,
  nats: NatsTransportOptions,
  more: Partial<CreateSystemOptions> = {},
) {
  const transport = natsTransport({ ...PATIENT, name, ...nats })
  const system = await createSystem({ ...patient, name, transport, ...more })
  t.teardown(() => system.stop())
  system.register(Echo, system.spawn(actor(Echo, () => ({ say: (value) => value ?? name }))))
  return system
}

/** Resolves once each node gets an answer from every node. */
async function allAnswer(nodes: readonly ActorSystem[]): Promise<void> {
  for (const system of nodes) {
    await until(async () => {
      const asks = system.findAll(Echo).map((ref) => ref.ask('say', null, { timeoutMs: 2_000 }))
      return (await Promise.allSettled(asks)).filter(({ status }) => status === 'fulfilled').length === nodes.length
    })
  }
}

async function failureOf(t: ExecutionContext, options: NatsTransportOptions): Promise<string> {
  return (await t.throwsAsync(node(t, 'a', options), { code: 'LISTEN_FAILED' })).message
}

/** A TCP proxy before a server, which can stop reading from it. */
async function proxyTo(t: ExecutionContext, server: NatsServer) {
  const upstreams: Socket[] = []
  const proxy = createServer((client) => {
    const upstream = connectSocket(server.port, '127.0.0.1')
    upstreams.push(upstream)
    client.pipe(upstream).on('error', () => client.destroy())
    upstream.on('data', (bytes) => client.write(bytes))
    client.on('error', () => upstream.destroy())
  }).listen(0, '127.0.0.1')
  t.teardown(() => void proxy.close())
  await once(proxy, 'listening')
  return { url: `nats://127.0.0.1:${(proxy.address() as AddressInfo).port}`, upstreams }
}

slowTest('a message of 15 MiB passes a server with a max_payload of 8 KiB [release]', async (t) => {
  const { url } = await serverFor(t, 'max_payload: 8192')
  const [a] = await Promise.all([node(t, 'a', { servers: url }, { seeds: ['nats:b'] }), node(t, 'b', { servers: url })])
  await until(() => a.findAll(Echo).length === 2)
  const bytes = Buffer.alloc(15 * MIB, 'a pattern of odd length')

  t.true(bytes.equals((await a.findAll(Echo)[1]!.ask('say', bytes)) as Uint8Array))
})

test('names with wildcards, dots and line breaks are separate nodes', async (t) => {
  const options = apart()
  const names = ['*', '>', 'a', 'a.b', 'a%002eb', 'a b', 'a\r\nPUB x 0\r\n', '\ud800', '\ud801', 'é'.repeat(200)]
  const nodes = await Promise.all(names.map((name) => endpoint(t, { ...options, name })))
  const { dial } = await endpoint(t, options)

  for (const [i, name] of names.entries()) {
    await dial(`nats:${name}`)
    t.deepEqual(
      nodes.map(({ accepted }) => accepted.length),
      names.map((_, other) => Number(other <= i)),
    )
  }
})

test('a dial names the way out for a URL, an absent node and another prefix', async (t) => {
  const { dial } = await endpoint(t, apart())
  const { address } = await endpoint(t, apart())

  for (const wrong of [shared.url, 'ws://127.0.0.1:1', 'nats:', 'b'])
    t.like(await t.throwsAsync(dial(wrong), { message: /the address of a node is nats:NAME/ }), { retryable: false })
  await t.throwsAsync(dial(address), { code: 'DIAL_FAILED', message: /no node with that name.*"prefix"/ })
})

test('a second node with the same name is told to change it', async (t) => {
  const options = apart()
  await node(t, 'a', options)

  await t.throwsAsync(node(t, 'a', options), { code: 'ADDRESS_IN_USE', message: /nats:a is in use.*own "name"/ })
})

slowTest('a stalled node is not dropped as a slow consumer, however many links send to it', async (t) => {
  const server = await serverFor(t, 'max_pending: 1MB\nmax_payload: 64KB')
  const { url, upstreams } = await proxyTo(t, server)
  const slow = await endpoint(t, { servers: url, windowBytes: MIB / 2 })
  const fast = await endpoint(t, { servers: server.url })
  const links = await Promise.all(Array.from({ length: 32 }, () => fast.dial(slow.address)))
  // A round trip on the last link, after which all links know their final window.
  slow.accepted.at(-1)!.link.send(Uint8Array.of(1))
  await until(() => links.some(({ frames }) => frames.length === 1))

  upstreams[0]!.pause()
  const frame = Buffer.alloc(MIB, 1)
  for (const { link } of links) t.false(link.send(frame))
  t.true(links.reduce((sum, { link }) => sum + MIB - link.bufferedBytes, 0) <= MIB / 2)
  await sleep(200)
  upstreams[0]!.resume()

  await until(() => links.every(({ drains, endings }) => drains + endings.length > 0))
  await until(() => slow.accepted.every(({ frames, endings }) => frames.length + endings.length > 0))
  t.true(slow.accepted.every(({ frames }) => frames.length === 1 && frame.equals(frames[0]!)))
  t.notRegex(server.log.join('\n'), /Slow Consumer/)
})

/** Dials with the plain client, to send what the transport never would. */
async function rawLink(t: ExecutionContext) {
  const options = apart()
  const { accepted } = await endpoint(t, { ...options, name: 'a' })
  const client = await connect({ servers: shared.url })
  t.teardown(() => client.close())
  const toNode = `${options.prefix}.node.a`
  const reply = `${options.prefix}.link.raw`
  const answers = client.subscribe(reply)[Symbol.asyncIterator]()
  const open = (version = VERSION) => client.publish(toNode, encode(Kind.open, version, integers(MIB)), { reply })
  open()
  const subject: string = (await answers.next()).value.reply
  const send = (message: Uint8Array) => client.publish(subject, message, { reply })
  return { client, toNode, subject, answers, accepted, link: accepted[0]!, open, send }
}

test('a link ends at a dropped message, and delivers nothing after the gap', async (t) => {
  const { link, send } = await rawLink(t)

  for (const number of [0, 2, 3]) send(encode(Kind.last, number, Uint8Array.of(number)))

  t.is(await link.ended(), 'lost: NATS has dropped a message')
  t.deepEqual(
    link.frames.map(([byte]) => byte),
    [0],
  )
})

test('a repeated dial and messages of other applications change nothing', async (t) => {
  const { client, toNode, subject, accepted, link, open, send } = await rawLink(t)

  open()
  for (const to of [toNode, subject]) for (const text of ['', 'hello']) client.publish(to, text)
  send(encode(Kind.last, 0, Uint8Array.of(1)))

  await link.until('a frame', () => link.frames.length === 1)
  t.is(accepted.length, 1)
  t.deepEqual(link.endings, [])
})

slowTest('a malformed message, an endless frame and too much before the handshake end the link', async (t) => {
  const [short, unknown, endless, eager] = await Promise.all([rawLink(t), rawLink(t), rawLink(t), rawLink(t)])

  short.send(Uint8Array.of(Kind.last))
  unknown.send(encode(99, 0, integers()))
  for (let i = 0; i < 36; i++) endless.send(encode(Kind.chunk, i, Buffer.alloc(MIB / 2)))
  eager.link.link.limit!(1_000)
  eager.send(encode(Kind.chunk, 0, Buffer.alloc(2_000)))

  for (const { link } of [short, unknown, endless, eager]) t.regex(await link.ended(), /^protocol: /)
})

test('a link ends at its next message when the peer has left NATS, which a newer version may not dial', async (t) => {
  const { client, link, open, answers } = await rawLink(t)
  link.link.close('normal', 'done')
  await answers.next()
  open(VERSION + 1)
  t.regex((await answers.next()).value.string(), /upgrade the older node/)
  await client.close()

  const other = await rawLink(t)
  await other.client.close()
  await until(() => !other.link.link.send(Uint8Array.of(1)))
  t.is(await other.link.ended(), 'lost: the peer is no longer connected to NATS')
})

// Serial, because it blocks the thread of all tests.
serialTest('a node whose thread is blocked during its start still notices that its name is taken', async (t) => {
  const options = { ...apart(), name: 'a' }
  await endpoint(t, options)
  const monitor = await connect({ servers: shared.url, timeout: PATIENT.connectTimeoutMs })
  t.teardown(() => monitor.close())
  const block = (): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_500)
  monitor.subscribe(`${options.prefix}.>`, { max: 1, callback: block })
  await monitor.flush()

  await t.throwsAsync(endpoint(t, options), { instanceOf: AddressInUseError })
})

test('a server that is not running fails the start, and the same transport starts later', async (t) => {
  const server = await serverFor(t)
  await server.kill()
  const transport = natsTransport({ servers: server.url, name: 'a' })

  await t.throwsAsync(createSystem({ name: 'a', transport }), {
    code: 'LISTEN_FAILED',
    message: `cannot listen on nats:a: no NATS server accepted the connection (127.0.0.1:${server.port}: connection refused); check "servers", and make sure that a NATS server is running there`,
  })
  await server.restart()
  await t.notThrowsAsync(node(t, 'a', { servers: server.url }, { transport }))
})

test('a start skips a dead server, and gives up on one that does not speak NATS', async (t) => {
  const silent = createServer((socket) => t.teardown(() => void socket.destroy())).listen(0, '127.0.0.1')
  t.teardown(() => void silent.close())
  await once(silent, 'listening')
  const servers = `127.0.0.1:${(silent.address() as AddressInfo).port}`

  t.regex(await failureOf(t, { servers, connectTimeoutMs: 300 }), /timeout\); check "servers"/)
  await t.notThrowsAsync(node(t, 'a', { ...apart(), servers: `127.0.0.1:${await freePort()}, ${shared.url}` }))
})

test('a node logs in by password, URL or nkey, and an error never shows the password', async (t) => {
  const key = nkeys.createUser()
  const users = `{user: ada, password: "12 p@ss,"}, {nkey: ${key.getPublicKey()}}`
  const { url, port } = await serverFor(t, `authorization { timeout: 30, users = [${users}] }`)
  const seeds = ['nats:a', 'nats:b']

  await allAnswer([
    await node(t, 'a', { servers: url, user: 'ada', password: '12 p@ss,' }),
    await node(t, 'b', { servers: `nats://ada:12%20p%40ss%2C@127.0.0.1:${port}` }, { seeds }),
    await node(t, 'c', { servers: url, authenticator: nkeyAuthenticator(key.getSeed()) }, { seeds }),
  ])
  for (const servers of [url, `nats://ada:mistaken@127.0.0.1:${port}`]) {
    const message = await failureOf(t, { servers })
    t.regex(message, /Authorization Violation\); check "user" and "password"/)
    t.notRegex(message, /mistaken/)
  }
})

test('a node logs in by token', async (t) => {
  const { url, port } = await serverFor(t, 'authorization { timeout: 30, token: sesame }')

  await node(t, 'b', { servers: url, token: 'sesame' })
  await node(t, 'c', { servers: `nats://sesame@127.0.0.1:${port}` })
  t.regex(await failureOf(t, { servers: url, token: 'barley' }), /Authorization Violation/)
})

test('each missing permission fails the start, and names the subjects to allow', async (t) => {
  const denials = ['publish', 'subscribe'].flatMap((verb) =>
    ['node', 'link'].map((kind) => `${verb}: {deny: "troupe.${kind}.>"}`),
  )
  const users = [...denials, 'publish: "troupe.>", subscribe: "troupe.>"'].map(
    (permissions, i) => `{user: u${i}, password: p, permissions: {${permissions}}}`,
  )
  const { url } = await serverFor(t, `authorization { timeout: 30, users = [${users.join(', ')}] }`)
  const as = (i: number) => ({ servers: url, user: `u${i}`, password: 'p', name: `n${i}` })

  for (const message of await Promise.all(denials.map((_, i) => failureOf(t, as(i)))))
    t.regex(message, /Permissions Violation.*publish and subscribe to "troupe\.>"/)
  await node(t, 'a', as(denials.length))
})

/** Resolves once a dial to `address` succeeds. */
function untilDial(from: { dial(to: string): Promise<unknown> }, address: string): Promise<void> {
  return until(async () => (await Promise.allSettled([from.dial(address)]))[0].status === 'fulfilled')
}

for (const verb of ['subscribe', 'publish'])
  test(`a running node is reachable again once a withdrawn permission to ${verb} is back`, async (t) => {
    const config = (permissions: string): string =>
      `authorization { timeout: 30, users = [{user: u, password: p, permissions: {${permissions}}}] }`
    const server = await serverFor(t, config(`${verb}: "troupe.>"`))
    const login = { servers: server.url, user: 'u', password: 'p' }
    const a = await endpoint(t, login)
    const b = await endpoint(t, login)

    await server.reload(config(`${verb}: "other.>"`))
    await t.throwsAsync(a.dial(b.address), { message: /Permissions Violation/ })
    // The permission stays away for longer than the first repetition.
    const denials = (): number => server.log.filter((line) => /Subscription Violation.*troupe\.node/.test(line)).length
    if (verb === 'subscribe') await until(() => denials() >= 2)
    await server.reload(config(`${verb}: "troupe.>"`))

    await untilDial(a, b.address)
    await untilDial(b, a.address)
  })

for (const refusals of [0, 3])
  slowTest(
    `a node reconnects through its load balancer, although the announced addresses never answer (${refusals} refusals)`,
    async (t) => {
      const sockets: Socket[] = []
      const listen = async (accept: (socket: Socket) => void): Promise<number> => {
        const listener = createServer((socket) => {
          sockets.push(socket.on('error', () => {}))
          accept(socket)
        }).listen(0, '127.0.0.1')
        t.teardown(() => listener.close() && void sockets.map((socket) => socket.destroy()))
        await once(listener, 'listening')
        return (listener.address() as AddressInfo).port
      }
      const silent = await listen(() => {})
      const cluster = `cluster { name: c, listen: 127.0.0.1:${await freePort()} }`
      const server = await serverFor(t, `client_advertise: "127.0.0.1:${silent}"\n${cluster}`)
      let toRefuse = 0
      const balancer = await listen((client) => {
        if (toRefuse-- > 0) return void client.destroy()
        const upstream = connectSocket(server.port, '127.0.0.1').on('error', () => {})
        sockets.push(upstream)
        client.pipe(upstream).pipe(client)
      })
      // An attempt on the announced address would outlast the test.
      const a = await endpoint(t, { servers: `nats://127.0.0.1:${balancer}`, connectTimeoutMs: 3_600_000 })
      const b = await endpoint(t, { servers: server.url })
      const link = await a.dial(b.address)

      toRefuse = refusals
      for (const socket of sockets.splice(0)) socket.destroy()

      t.regex(await link.ended(), /the connection to NATS was lost/)
      await untilDial(b, a.address)
    },
  )

slowTest('a wrong password is named as such, although the announced addresses refuse connections', async (t) => {
  const info = { version: '2.10.0', proto: 1, auth_required: true, connect_urls: [`127.0.0.1:${await freePort()}`] }
  const server = createServer((socket) => {
    socket.on('error', () => {}).write(`INFO ${JSON.stringify(info)}\r\n`)
    socket.once('data', () => socket.end("-ERR 'Authorization Violation'\r\n"))
  }).listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  const servers = `127.0.0.1:${(server.address() as AddressInfo).port}`

  t.regex(await failureOf(t, { servers, user: 'ann', password: 'wrong' }), /check "user" and "password"/)
})

slowTest('a node learns the announced servers although its first handshake has failed', async (t) => {
  const announced = await serverFor(t, '')
  const info = { version: '2.10.0', proto: 1, headers: true, connect_urls: [`127.0.0.1:${announced.port}`] }
  const sockets: Socket[] = []
  const listed = createServer((socket) => {
    const isFirst = sockets.push(socket) === 1
    socket.on('error', () => {}).write(`INFO ${JSON.stringify(info)}\r\n`)
    socket.on('data', (bytes) => {
      if (isFirst) return void socket.end("-ERR 'Authentication Timeout'\r\n")
      for (const _ of String(bytes).matchAll(/^PING/gm)) socket.write('PONG\r\n')
    })
  }).listen(0, '127.0.0.1')
  await once(listed, 'listening')
  const a = await endpoint(t, { servers: `127.0.0.1:${(listed.address() as AddressInfo).port}` })
  const b = await endpoint(t, { servers: announced.url })

  listed.close()
  for (const socket of sockets) socket.destroy()

  await t.notThrowsAsync(untilDial(b, a.address))
})

const pems = issue({ server: ['subjectAltName=IP:127.0.0.1'], other: ['subjectAltName=DNS:localhost'] })
const tlsTest = pems === null ? (title: string, run: Run) => ava.skip(`${title} [needs openssl]`, run) : test

tlsTest('TLS verifies the server by its issuer and address, and the server verifies the node', async (t) => {
  const { ca, server, other } = pems!
  const config = 'tls { cert_file: cert, key_file: key, ca_file: ca, verify: true, timeout: 30 }'
  const [right, misnamed] = await Promise.all([
    serverFor(t, config, { ca, ...server }),
    serverFor(t, config, { ca, ...other }),
  ])
  const servers = right.url
  const tls = { ca: Buffer.from(ca), ...other }

  await allAnswer([await node(t, 'b', { servers, tls }), await node(t, 'c', { servers, tls }, { seeds: ['nats:b'] })])
  await node(t, 'd', { servers: `tls://localhost:${misnamed.port}`, tls })
  t.regex(await failureOf(t, { servers, tls: other }), /certificate.*set "tls\.ca"/)
  t.regex(await failureOf(t, { servers, tls: { ca } }), /"tls\.cert" and "tls\.key"/)
  t.regex(await failureOf(t, { servers: misnamed.url, tls }), /altnames.*a host name that matches the certificate/)
  t.regex(await failureOf(t, { servers: `tls://127.0.0.1:${shared.port}` }), /enable TLS on the server/)
})

test('a reset without a TLS alert also points to the certificate of the node', async (t) => {
  const listener = createServer((socket) => {
    socket.write('INFO {"proto":1,"version":"2.10.0"}\r\n')
    socket.once('data', () => socket.resetAndDestroy())
  }).listen(0, '127.0.0.1')
  t.teardown(() => void listener.close())
  await once(listener, 'listening')
  const servers = `127.0.0.1:${(listener.address() as AddressInfo).port}`

  t.regex(await failureOf(t, { servers }), /"tls\.cert" and "tls\.key"/)
})

ava('natsTransport rejects an empty password or token, which would count as credentials', (t) => {
  for (const login of [{ user: 'ada', password: '' }, { token: '' }])
    t.throws(() => natsTransport({ servers: 'nats://127.0.0.1', ...login }), { message: /non-empty/ })
})

ava('natsTransport rejects invalid options without showing a password', (t) => {
  const servers = 'nats://127.0.0.1'
  const invalid = [
    ...[undefined, '', [], 4222, 'ws://host', 'nats://host:port', 'nats://host/path'].map((wrong) => ({
      servers: wrong,
    })),
    ...['http://u:sesame@host', 'nats://u:sesame/x@host', 'nats://u:sesame,x@host', 'nats://u:sesame%@host'].map(
      (url) => ({ servers: url }),
    ),
    ...['', '//host', 'x'.repeat(201)].map((name) => ({ servers, name })),
    ...['a.>', 'a..b', 'a b'].map((prefix) => ({ servers, prefix })),
    { servers, password: 'sesame' },
    { servers, tls: { ca: './ca.pem' } },
    { servers, tls: { key: '-----BEGIN sesame' } },
  ]
  for (const options of invalid) {
    const { message } = t.throws(
      () => natsTransport(options as never),
      { code: 'INVALID_OPTION' },
      JSON.stringify(options),
    )
    t.notRegex(message, /sesame/)
  }
  t.throws(() => natsTransport({ servers, pass: 'x' } as never), { code: 'UNKNOWN_OPTION' })
})

ava('a node needs a secret on a remote server without credentials', (t) => {
  const needs = (options: NatsTransportOptions) => natsTransport(options).needsSecret
  const servers = 'nats://nats.invalid'

  t.true(needs({ servers }))
  for (const options of [{ servers, token: 'x' }, { servers, insecure: true }, { servers: 'nats://[::1]:4222' }])
    t.false(needs(options))
})

test('links end when the server dies, dials say why, and both work again after its restart', async (t) => {
  const server = await serverFor(t)
  const a = await endpoint(t, { servers: server.url })
  const b = await endpoint(t, { servers: server.url })
  const link = await a.dial(b.address)
  const dialFails = (why: RegExp) =>
    until(() =>
      a.dial(b.address).then(
        () => false,
        ({ message }) => why.test(message),
      ),
    )

  await server.kill()
  for (const side of [link, b.accepted[0]!]) t.regex(await side.ended(), /^lost: the connection to NATS was lost/)
  await dialFails(/connection refused/)
  await server.restart('authorization { timeout: 30, token: changed }')
  await dialFails(/Authorization Violation/)
  await server.restart()

  await until(() =>
    a.dial(b.address).then(
      () => true,
      () => false,
    ),
  )
})

/** Three members, each with the given server as its only one. */
async function members(t: ExecutionContext, servers: readonly NatsServer[], membership = {}) {
  const names = ['a', 'b', 'c']
  const more = {
    secret: 'sixteen bytes or more',
    seeds: staticSeeds(names.map((name) => `nats:${name}`)),
    membership: { minMembers: 3, foundAfterMs: 100, ...membership },
  }
  const nodes = await Promise.all(
    names.map((name, i) => node(t, name, { servers: servers[i % servers.length]!.url }, more)),
  )
  await Promise.all(nodes.map((system) => system.ready({ members: 3, timeoutMs: 60_000 })))
  return nodes
}

async function expectIntact(t: ExecutionContext, nodes: readonly ActorSystem[]): Promise<void> {
  await allAnswer(nodes)
  await Promise.all(nodes.map((system) => system.ready({ members: 3, timeoutMs: 60_000 })))
  for (const { members } of nodes)
    t.deepEqual(
      members.map(({ state }) => state),
      ['up', 'up', 'up'],
    )
}

slowTest('members survive restarts of the server, and messages stay in order without duplicates', async (t) => {
  const server = await serverFor(t)
  const nodes = await members(t, [server])
  const Sink = protocol<{ take: (n: number) => void }>('sink')
  const taken: number[] = []
  nodes[1]!.register(Sink, nodes[1]!.spawn(actor(Sink, () => ({ take: (n) => void taken.push(n) }))))
  const sink = await nodes[0]!.find(Sink)
  let sent = 0
  const sender = setInterval(() => sink.tell('take', sent++), 1)
  t.teardown(() => clearInterval(sender))

  for (let i = 0; i < 3; i++) {
    await server.restart()
    const before = sent
    await until(() => taken.at(-1)! > before)
    await expectIntact(t, nodes)
  }

  t.true(taken.every((n, i) => i === 0 || n > taken[i - 1]!))
})

for (const fault of ['kill', 'freeze'] as const) {
  if (fault === 'freeze' && process.platform === 'win32') continue
  slowTest(`members survive in a NATS cluster of three that loses one server: ${fault}`, async (t) => {
    const ports = await Promise.all([1, 2, 3].map(freePort))
    const routes = ports.map((port) => `nats://127.0.0.1:${port}`).join(', ')
    const servers = await Promise.all(
      ports.map((port) => serverFor(t, `cluster { name: c, listen: 127.0.0.1:${port}, routes = [${routes}] }`)),
    )
    const nodes = await members(t, servers)
    await allAnswer(nodes)

    await servers[0]![fault]()

    await expectIntact(t, nodes)
    await servers[0]!.kill()
  })
}

slowTest(
  'members rejoin after an outage of the server beyond stableAfterMs, and a longer setting outlasts it',
  async (t) => {
    t.timeout(120_000)
    const servers = await Promise.all([serverFor(t), serverFor(t)])
    const [hasty, tolerant] = await Promise.all([
      members(t, [servers[0]]),
      members(t, [servers[1]], { stableAfterMs: 120_000 }),
    ])
    const firstUids = new Set([...hasty, ...tolerant].map(({ uid }) => uid))

    await Promise.all(servers.map((server) => server.kill()))
    await until(() => hasty.every(({ uid }) => !firstUids.has(uid)))
    await Promise.all(servers.map((server) => server.restart()))

    await expectIntact(t, hasty)
    await expectIntact(t, tolerant)
    t.true(tolerant.every(({ uid }) => firstUids.has(uid)))
  },
)
