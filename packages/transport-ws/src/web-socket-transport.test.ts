// [real time]
import { once, setMaxListeners } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import {
  AddressInUseError,
  createSystem,
  DialError,
  InvalidOptionError,
  type Link,
  ListenError,
  realRuntime,
  type Transport,
  UnknownOptionError,
} from '@troupe/core'
import { createSystem as createClient } from '@troupe/core/client'
import { manualRuntime, transportContract } from '@troupe/core/testing'
import { behaviourContract, behaviourProtocols as expose, LinkRecorder, patient } from '@troupe/core/testing/internal'
import { freePort } from '@troupe/test-tools/free-port'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import { type BrowserTransportOptions, browserTransport, type PlatformSocketClass } from './browser.ts'
import { type WebSocketTransportOptions, webSocketTransport } from './index.ts'

/** Long limits, because the machine may be busy. */
const LONG_LIMITS = { handshakeTimeoutMs: 50_000, closeTimeoutMs: 50_000 }

// Serial: otherwise each test would wait for all others, and dials would time out on a busy machine.
transportContract(test.serial, 'ws', async () => ({
  server: webSocketTransport({ port: await freePort(), ...LONG_LIMITS }),
  client: webSocketTransport(LONG_LIMITS),
  // A port below 1024 that nobody uses, and that no other test is given.
  nobody: 'ws://127.0.0.1:1',
  rival: (address) => webSocketTransport({ port: Number(new URL(address).port) }),
}))

test('a transport without a port only dials', async (t) => {
  const transport = started(t, webSocketTransport())

  t.is(await transport.listen(() => {}, runtime), null)
})

test('the address has host, port and path, and advertise replaces it', async (t) => {
  const { address } = await listening(t, { path: '/troupe' })
  const advertised = started(t, webSocketTransport({ port: 0, host: '0.0.0.0', advertise: 'wss://example.org/x' }))

  t.regex(address, /^ws:\/\/127\.0\.0\.1:\d+\/troupe$/)
  t.is(await advertised.listen(() => {}, runtime), 'wss://example.org/x')
  t.is((await dialler(t)(address)).peer, address)
  await t.throwsAsync(dialler(t)(address.replace('/troupe', '/other')), { instanceOf: DialError, message: /400/ })
})

test('webSocketTransport rejects wrong options', (t) => {
  const misspelt = { host: '127.0.0.1', prot: 7000 }

  t.throws(() => webSocketTransport(misspelt), { instanceOf: UnknownOptionError, message: /did you mean "port"/ })
  t.throws(() => webSocketTransport({ port: 65_536 }), { instanceOf: InvalidOptionError, message: /"port"/ })
  t.throws(() => webSocketTransport({ path: 'troupe' }), { instanceOf: InvalidOptionError, message: /starts with \// })
  t.throws(() => webSocketTransport({ advertise: 'localhost:1' }), { instanceOf: InvalidOptionError })
  t.throws(() => webSocketTransport({ port: 0, host: '0.0.0.0' }), { message: /"advertise" must be set when host/ })
  t.throws(() => webSocketTransport({ maxFrameBytes: 64 * 1024 }), { message: /from 262144 to 2147483647/ })
  t.throws(() => webSocketTransport({ maxFrameBytes: 2 ** 32 }), { message: /from 262144 to 2147483647/ })
})

test('a transport with an odd handshakeTimeoutMs listens', async (t) => {
  await t.notThrowsAsync(listening(t, { handshakeTimeoutMs: 10_001 }))
})

test('webSocketTransport rejects an origin that no browser sends', (t) => {
  for (const origin of ['https://a.org', 'http://a.org:8080', 'http://[::1]', 'capacitor://localhost', 'null'])
    t.notThrows(() => webSocketTransport({ port: 0, origins: [origin] }))
  for (const origin of ['https://a.org/', 'https://A.org', 'https://a.org:443', 'a.org', '*', '', 7 as never])
    t.throws(() => webSocketTransport({ port: 0, origins: [origin] }), { message: /as browsers send them/ })
})

const hasIpv6 = Object.values(networkInterfaces()).some((addresses) =>
  addresses?.some(({ address }) => address === '::1'),
)
const ipv6Test = hasIpv6 ? test : test.skip
ipv6Test('a host may have the brackets that it has in an address [needs IPv6]', async (t) => {
  const { address } = await listening(t, { host: '[::1]' })

  t.regex(address, /^ws:\/\/\[::1\]:\d+$/)
})

test('listen names the host and port that are in use', async (t) => {
  const { address } = await listening(t)
  const second = started(t, webSocketTransport({ port: portOf(address) }))

  const error = await t.throwsAsync(
    second.listen(() => {}, runtime),
    { instanceOf: AddressInUseError },
  )

  t.true(error?.message.startsWith(`127.0.0.1:${portOf(address)} is in use`))
})

test('listen names an address that this machine does not have, and the way out', async (t) => {
  // An address of the range for documentation, which no machine has.
  const transport = started(t, webSocketTransport({ host: '192.0.2.1', port: 0 }))

  const error = await t.throwsAsync(
    transport.listen(() => {}, runtime),
    { instanceOf: ListenError, message: /^cannot listen on 192\.0\.2\.1:0: this machine has no such address/ },
  )

  t.like(error, { code: 'LISTEN_FAILED', cause: { code: 'EADDRNOTAVAIL' } })
})

test('connect rejects an address that is no URL at once', async (t) => {
  const system = await createSystem({ name: 'a', transport: webSocketTransport() })

  const error = await t.throwsAsync(system.connect('127.0.0.1:7000', { timeoutMs: Number.POSITIVE_INFINITY }))

  t.like(error, { code: 'DIAL_FAILED', retryable: false })
  await system.stop()
})

test('dial rejects an address that is no WebSocket URL', async (t) => {
  for (const address of ['memory://a', 'http://127.0.0.1:1', 'ws://', '']) {
    await t.throwsAsync(dialler(t)(address), { instanceOf: DialError, message: /must start with ws:/ })
  }
})

test('dial rejects with the status of a server that only speaks HTTP', async (t) => {
  const server = createHttpServer((_request, response) => response.writeHead(404).end())
  t.teardown(() => server.close())

  await t.throwsAsync(dialler(t)(`ws://127.0.0.1:${await listenOn(server)}`), { instanceOf: DialError, message: /404/ })
})

test('dial of a server that never answers ends by timeout, by abort, and when the transport closes', async (t) => {
  const silent = createServer()
  const held: Socket[] = []
  silent.on('connection', (socket) => held.push(socket))
  const address = `ws://127.0.0.1:${await listenOn(silent)}`
  t.teardown(() => {
    for (const socket of held) socket.destroy()
    silent.close()
  })
  const quick = started(t, webSocketTransport({ handshakeTimeoutMs: 50 }))
  const patient = started(t, webSocketTransport())
  const closing = started(t, webSocketTransport())
  for (const transport of [quick, patient, closing]) await transport.listen(() => {}, runtime)
  const abort = new AbortController()

  const dials = [quick.dial(address, never), patient.dial(address, abort.signal), closing.dial(address, never)]
  const ends = dials.map((dial) => t.throwsAsync(dial, { instanceOf: DialError }))
  abort.abort()
  await closing.close()

  const [timeout, aborted, closed] = await Promise.all(ends)
  t.regex(timeout?.message ?? '', /no answer within 50 ms/)
  t.regex(aborted?.message ?? '', /aborted/)
  t.regex(closed?.message ?? '', /this transport was closed/)
})

test('a page of an unlisted origin is rejected, and one of a listed origin may dial', async (t) => {
  const { address } = await listening(t, { origins: ['https://good.example'] })

  const bad = new WebSocket(address, { origin: 'https://bad.example' })
  const [error] = await once(bad, 'error')
  const good = new WebSocket(address, { origin: 'https://good.example' })
  await once(good, 'open')
  good.terminate()

  t.regex(String(error), /403/)
})

test('a text frame closes its link with code protocol', async (t) => {
  const { address, accepted } = await listening(t)
  const client = new WebSocket(address)
  await once(client, 'open')
  const server = await accepted()

  client.send('hello')
  client.send(Buffer.from('after'))
  const [code, reason] = await once(client, 'close')

  t.is(await server.ended(), 'protocol: text frames are not allowed')
  t.is(server.frames.length, 0)
  t.is(code, 1002)
  t.is(String(reason), 'text frames are not allowed')
})

test('a frame above maxFrameBytes closes only its link, with code protocol on both sides', async (t) => {
  const { address, accepted } = await listening(t, { maxFrameBytes: 256 * 1024 })
  const honest = await openedPair(t, address, accepted)
  const greedy = await openedPair(t, address, accepted)

  greedy.client.link.send(new Uint8Array(256 * 1024 + 1))

  t.regex(await greedy.server.ended(), /^protocol: Max payload size exceeded/)
  t.regex(await greedy.client.ended(), /^protocol: /)
  honest.client.link.send(new Uint8Array(256 * 1024))
  await honest.server.until('a frame', () => honest.server.frames.length === 1)
  t.deepEqual(honest.client.endings, [])
})

test('the reason of a close is cut to 123 bytes, between two characters', async (t) => {
  const { address, accepted } = await listening(t)
  const { client, server } = await openedPair(t, address, accepted)

  client.link.close('normal', 'é'.repeat(100))

  t.is(await server.ended(), `normal: ${'é'.repeat(61)}`)
})

test('a connection that breaks ends as lost', async (t) => {
  const { address, accepted } = await listening(t)
  const client = await rawWebSocket(t, address)
  const server = await accepted()

  client.destroy()

  t.is(await server.ended(), 'lost: the connection was lost')
})

test('close codes of other software are understood', async (t) => {
  const { address, accepted } = await listening(t)
  const endings = { 1000: 'normal', 1001: 'lost', 1003: 'protocol', 1009: 'protocol', 4000: 'lost' }

  for (const [code, expected] of Object.entries(endings)) {
    const client = new WebSocket(address)
    await once(client, 'open')
    const server = await accepted()
    client.close(Number(code))
    t.is(await server.ended(), `${expected}: closed with code ${code}`)
  }
})

test('a peer that does not answer a close is disconnected after closeTimeoutMs', async (t) => {
  const { address, accepted } = await listening(t, { closeTimeoutMs: 50 })
  const mute = await rawWebSocket(t, address)
  const server = await accepted()
  const gone = once(mute, 'close')

  server.link.close('normal', 'bye')

  t.is(await server.ended(), 'normal: bye')
  mute.resume()
  await gone
})

test('close does not wait for clients without a complete handshake', async (t) => {
  const { address, transport } = await listening(t)
  const half = await raw(t, address)
  half.write('GET / HTTP/1.1\r\nHost: x\r\nUpgr')
  const nothing = await raw(t, address)
  const gone = Promise.all([closed(half), closed(nothing)])

  await transport.close()

  await gone
  t.pass()
})

test('a socket without a complete handshake is closed after handshakeTimeoutMs', async (t) => {
  const { address } = await listening(t, { handshakeTimeoutMs: 100 })
  const half = await raw(t, address)
  half.write('GET / HTTP/1.1\r\nHost: x\r\nUpgr')
  const nothing = await raw(t, address)

  t.regex(await closed(half), /^HTTP\/1\.1 408 /)
  await closed(nothing)
})

test('malformed bytes close only their own connection', async (t) => {
  const { address, accepted } = await listening(t)
  const honest = await openedPair(t, address, accepted)
  const random = manualRuntime(7).random
  const noise = Uint8Array.from({ length: 4096 }, () => random.below(256))

  for (let i = 0; i < 8; i++) {
    const client = await raw(t, address)
    client.end(noise.subarray(i * 512, (i + 1) * 512))
    await closed(client)
  }
  const plain = await raw(t, address)
  plain.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n')
  t.regex(await closed(plain), /^HTTP\/1\.1 426 /)
  const keyless = await raw(t, address)
  keyless.write('GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
  t.regex(await closed(keyless), /^HTTP\/1\.1 400 /)

  honest.client.link.send(Uint8Array.of(1))
  await honest.server.until('a frame', () => honest.server.frames.length === 1)
  t.deepEqual(honest.server.endings, [])
  await openedPair(t, address, accepted)
})

test('malformed bytes after a handshake close their link with the reason', async (t) => {
  const { address, accepted } = await listening(t)
  const honest = await openedPair(t, address, accepted)
  const masked = [0x80 | 5, 1, 2, 3, 4]
  const faults: readonly (readonly [bytes: number[], ending: RegExp])[] = [
    // 2 of the 5 bytes of a binary frame.
    [[0x82, ...masked, 9, 9], /^lost: the connection was lost/],
    [[0x82, 5, 1, 2, 3, 4, 5], /^protocol: .*MASK must be set/],
    [[0x83, ...masked, 1, 2, 3, 4, 5], /^protocol: .*invalid opcode/],
    [[0xf2, ...masked, 1, 2, 3, 4, 5], /^protocol: .*RSV/],
    // Announces 2^63 bytes.
    [[0x82, 0xff, 0x80, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 4], /^protocol: /],
  ]

  for (const [bytes, ending] of faults) {
    const client = await rawWebSocket(t, address)
    const server = await accepted()
    client.end(Uint8Array.from(bytes))
    t.regex(await server.ended(), ending)
    t.is(server.frames.length, 0)
  }

  honest.client.link.send(Uint8Array.of(1))
  await honest.server.until('a frame', () => honest.server.frames.length === 1)
})

slowTest('a peer that sends to a link before open is slowed down, and uses no memory', async (t) => {
  const transport = started(t, webSocketTransport({ port: 0 }))
  const links: Link[] = []
  const address = (await transport.listen((link) => links.push(link), runtime)) ?? ''
  const client = new LinkRecorder(await dialler(t)(address), runtime.scheduler)
  client.link.open(client)

  // More than the kernel keeps for both ends, so the rest waits here.
  for (let i = 0; i < 512; i++) client.link.send(new Uint8Array(64 * 1024))
  for (let i = 0; i < 50; i++) await new Promise<void>((resolve) => runtime.scheduler.yield(resolve))
  t.true(client.link.bufferedBytes > 1024 * 1024)
  t.is(client.drains, 0)

  const server = new LinkRecorder(links[0]!, runtime.scheduler)
  server.link.open(server)
  await server.until('all frames', () => server.frames.length === 512)
  t.is(client.drains, 1)
})

test('both ends of a wire within one machine have the same name for it, unless there is a proxy', async (t) => {
  const { address, accepted } = await listening(t)
  const proxy = createServer((socket) => void socket.pipe(connect(portOf(address), '127.0.0.1')).pipe(socket))
  t.teardown(() => proxy.close())
  const nameAtBoth = async (to: string): Promise<(string | null | undefined)[]> => {
    const { client, server } = await openedPair(t, to, accepted)
    return [client.link.sureWire, server.link.sureWire]
  }

  const first = await nameAtBoth(address)
  const second = await nameAtBoth(address)
  const proxied = await nameAtBoth(`ws://127.0.0.1:${await listenOn(proxy)}`)

  t.is(typeof first[0], 'string')
  t.is(first[0], first[1])
  t.is(new Set([...first, ...second, ...proxied]).size, 4)
})

const runtime = realRuntime()
const never = new AbortController().signal
// Many dials share it.
setMaxListeners(0, never)

function started(t: ExecutionContext, transport: Transport): Transport {
  t.teardown(() => transport.close())
  return transport
}

interface Listening {
  readonly address: string
  readonly transport: Transport
  /** The next accepted link, which is open. */
  readonly accepted: () => Promise<LinkRecorder>
}

async function listening(t: ExecutionContext, options: WebSocketTransportOptions = {}): Promise<Listening> {
  const transport = started(t, webSocketTransport({ port: 0, ...LONG_LIMITS, ...options }))
  const links: LinkRecorder[] = []
  let wake: () => void = () => {}
  const accept = (link: Link): void => {
    const recorder = new LinkRecorder(link, runtime.scheduler)
    link.open(recorder)
    links.push(recorder)
    wake()
  }
  const address = (await transport.listen(accept, runtime)) ?? ''
  const accepted = async (): Promise<LinkRecorder> => {
    while (links.length === 0) {
      await new Promise<void>((resolve) => {
        wake = resolve
      })
    }
    return links.shift()!
  }
  return { address, transport, accepted }
}

/** Dials from a new transport. */
function dialler(t: ExecutionContext): (address: string) => Promise<Link> {
  return async (address) => {
    const transport = started(t, webSocketTransport(LONG_LIMITS))
    await transport.listen(() => {}, runtime)
    return transport.dial(address, never)
  }
}

async function openedPair(
  t: ExecutionContext,
  address: string,
  accepted: () => Promise<LinkRecorder>,
): Promise<{ client: LinkRecorder; server: LinkRecorder }> {
  const client = new LinkRecorder(await dialler(t)(address), runtime.scheduler)
  client.link.open(client)
  return { client, server: await accepted() }
}

/** A TCP connection without a protocol. */
async function raw(t: ExecutionContext, address: string): Promise<Socket> {
  const socket = connect(portOf(address), '127.0.0.1')
  t.teardown(() => socket.destroy())
  socket.on('error', () => {})
  await once(socket, 'connect')
  return socket
}

/** A TCP connection after a WebSocket handshake, which answers nothing. */
async function rawWebSocket(t: ExecutionContext, address: string): Promise<Socket> {
  const socket = await raw(t, address)
  const headers = ['Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13']
  const key = 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=='
  socket.write(['GET / HTTP/1.1', 'Host: x', ...headers, key, '\r\n'].join('\r\n'))
  const [answer] = await once(socket, 'data')
  t.regex(String(answer), /^HTTP\/1\.1 101 /)
  return socket
}

/** Resolves with all received text when the connection is closed. */
async function closed(socket: Socket): Promise<string> {
  let received = ''
  socket.on('data', (bytes) => {
    received += String(bytes)
  })
  // `once` would reject if the server resets the connection.
  if (!socket.closed) await new Promise((resolve) => socket.once('close', resolve))
  return received
}

async function listenOn(server: Server): Promise<number> {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  return typeof address === 'object' && address !== null ? address.port : 0
}

function portOf(address: string): number {
  return Number(new URL(address).port)
}

behaviourContract(test, 'WebSocket', async () => {
  const there = await createSystem({ ...patient, name: 'there', transport: webSocketTransport({ port: 0 }) })
  const here = await createSystem({ ...patient, name: 'here', transport: webSocketTransport() })
  await here.connect(there.address)
  return { here, there, close: async () => void (await Promise.all([here.stop(), there.stop()])) }
})

/** The classes that this Node has. Its own WebSocket is that of browsers, since version 22. */
const SOCKETS: Readonly<Record<string, PlatformSocketClass | undefined>> = {
  global: (globalThis as { WebSocket?: PlatformSocketClass }).WebSocket,
  ws: WebSocket,
}

for (const [name, webSocket] of Object.entries(SOCKETS)) {
  if (webSocket === undefined) {
    test.skip(`browser, ${name} WebSocket: the transport contract (cannot: Node ${process.versions.node} has none)`, () => {})
    continue
  }
  transportContract(test.serial, `browser, ${name} WebSocket`, async () => ({
    // Pages cannot listen, so the other side is always a node.
    server: webSocketTransport({ port: await freePort(), ...LONG_LIMITS }),
    client: browserTransport({ webSocket, ...LONG_LIMITS }),
    nobody: 'ws://127.0.0.1:1',
    rival: (address) => webSocketTransport({ port: Number(new URL(address).port) }),
  }))

  test(`browser, ${name} WebSocket: a dial without an answer ends by timeout, by abort and by close`, async (t) => {
    const address = await silentServer(t)

    const slow = await pageDialler(t, { webSocket, handshakeTimeoutMs: 50 })
    await t.throwsAsync(slow.dial(address, never), { instanceOf: DialError, message: /no answer within 50 ms/ })
    const abort = new AbortController()
    const dialled = (await pageDialler(t, { webSocket })).dial(address, abort.signal)
    abort.abort()
    await t.throwsAsync(dialled, { instanceOf: DialError, message: /aborted/ })
    const closed = await pageDialler(t, { webSocket })
    const underWay = closed.dial(address, never)
    const failed = t.throwsAsync(underWay, { instanceOf: DialError, message: /this transport was closed/ })
    await closed.close()
    await failed
  })

  test(`browser, ${name} WebSocket: a frame above maxFrameBytes closes its link`, async (t) => {
    const { client, server } = await pagePair(t, { webSocket, maxFrameBytes: 100 })

    server.link.send(new Uint8Array(100))
    server.link.send(new Uint8Array(101))

    t.is(await client.ended(), 'protocol: a frame exceeds 100 bytes')
    t.is(await server.ended(), 'protocol: a frame exceeds 100 bytes')
    t.is(client.frames.length, 1)
  })

  test(`browser, ${name} WebSocket: frames before open are kept up to maxFrameBytes`, async (t) => {
    const { clientLink, server } = await unopenedLink(t, { webSocket, maxFrameBytes: 100 })
    for (let i = 0; i < 3; i++) server.link.send(new Uint8Array(40))

    t.is(await server.ended(), 'protocol: a frame exceeds 100 bytes')
    const client = new LinkRecorder(clientLink, runtime.scheduler)
    clientLink.open(client)

    t.regex(await client.ended(), /^protocol: a frame exceeds 100 bytes/)
    t.is(client.frames.length, 0)
  })
}

behaviourContract(
  test,
  'WebSocket, from a page',
  async () => {
    const there = await createSystem({ ...patient, name: 'there', transport: webSocketTransport({ port: 0 }), expose })
    const transport = browserTransport({ webSocket: WebSocket })
    const here = await createClient({ ...patient, name: 'here', transport })
    await here.connect(there.address)
    return { here, there, close: async () => void (await Promise.all([here.stop(), there.stop()])) }
  },
  { isClient: true },
)

test('browserTransport does not listen, and dials only WebSocket addresses', async (t) => {
  const transport = browserTransport({ webSocket: WebSocket })
  t.teardown(() => transport.close())

  t.is(await transport.listen(() => {}, runtime), null)
  for (const address of ['http://127.0.0.1:1', 'memory://a', '', 'ws://a#b'])
    t.like(
      await t.throwsAsync(transport.dial(address, never), { instanceOf: DialError, message: /must start with ws:/ }),
      {
        retryable: false,
      },
    )
})

test('browserTransport rejects wrong options', (t) => {
  const misspelt = { webSocket: WebSocket, maxFrameByte: 1 }

  t.throws(() => browserTransport(misspelt), {
    instanceOf: UnknownOptionError,
    message: /did you mean "maxFrameBytes"/,
  })
  t.throws(() => browserTransport({ webSocket: WebSocket, maxFrameBytes: 0 }), { instanceOf: InvalidOptionError })
})

/** Accepts connections and sends nothing. */
async function silentServer(t: ExecutionContext): Promise<string> {
  const server: Server = createServer((socket) => t.teardown(() => socket.destroy()))
  t.teardown(() => server.close())
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  return `ws://127.0.0.1:${typeof address === 'object' && address !== null ? address.port : 0}`
}

async function pageDialler(t: ExecutionContext, options: BrowserTransportOptions): Promise<Transport> {
  const transport = browserTransport({ ...LONG_LIMITS, ...options })
  t.teardown(() => transport.close())
  await transport.listen(() => {}, runtime)
  return transport
}

async function unopenedLink(
  t: ExecutionContext,
  options: BrowserTransportOptions,
): Promise<{ readonly clientLink: Link; readonly server: LinkRecorder }> {
  const transport = webSocketTransport({ port: 0, ...LONG_LIMITS })
  t.teardown(() => transport.close())
  let resolve: (recorder: LinkRecorder) => void = () => {}
  const accepted = new Promise<LinkRecorder>((resolved) => {
    resolve = resolved
  })
  const address = await transport.listen((link) => {
    const recorder = new LinkRecorder(link, runtime.scheduler)
    link.open(recorder)
    resolve(recorder)
  }, runtime)
  const clientLink = await (await pageDialler(t, options)).dial(address ?? '', never)
  return { clientLink, server: await accepted }
}

async function pagePair(
  t: ExecutionContext,
  options: BrowserTransportOptions,
): Promise<{ readonly client: LinkRecorder; readonly server: LinkRecorder }> {
  const { clientLink, server } = await unopenedLink(t, options)
  const client = new LinkRecorder(clientLink, runtime.scheduler)
  clientLink.open(client)
  return { client, server }
}
