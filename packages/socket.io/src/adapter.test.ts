// [real time]
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { mock } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { createSystem } from '@troupe/core'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test, { type ExecutionContext } from 'ava'
import { type Namespace, Server } from 'socket.io'
import { io as connect, type Socket } from 'socket.io-client'
import { createAdapter } from './index.ts'

async function until(holds: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await holds())) await sleep(5)
}

function counts(namespaces: readonly Namespace[], servers: number): Promise<void> {
  return until(async () =>
    (await Promise.all(namespaces.map((n) => n.adapter.serverCount()))).every((n) => n === servers),
  )
}

/** A connected client, and the events that it has received. */
async function clientOf(t: ExecutionContext, port: number, namespace = '/') {
  const socket: Socket = connect(`http://127.0.0.1:${port}${namespace}`, {
    transports: ['websocket'],
    forceNew: true,
    reconnection: false,
  })
  t.teardown(() => void socket.close())
  const events: unknown[][] = []
  socket.onAny((...event) => events.push(event))
  await new Promise<void>((resolve) => socket.once('connect', resolve))
  return { socket, events }
}

/** Three nodes in this process, each with a Socket.IO server and a client. */
async function trio(t: ExecutionContext) {
  const network = memoryNetwork()
  const nodes = await Promise.all(
    ['a', 'b', 'c'].map(async (name) => {
      const lines: string[] = []
      const write = ({ err }: { err?: Error }, message: string) => void lines.push(`${message} ${err}`)
      const log = { debug() {}, info() {}, warn: write, error: write }
      const system = await createSystem({ name, transport: network.transport(), askTimeoutMs: 60_000, log })
      const http = createServer().listen(0, '127.0.0.1')
      const io = new Server(http, { adapter: createAdapter(system), cleanupEmptyChildNamespaces: true })
      t.teardown(async () => {
        await io.close()
        await system.stop()
      })
      await once(http, 'listening')
      const { port } = http.address() as AddressInfo
      return { system, io, port, lines, ...(await clientOf(t, port)) }
    }),
  )
  const [a, b, c] = nodes as [(typeof nodes)[0], (typeof nodes)[0], (typeof nodes)[0]]
  await Promise.all([
    a.system.connect(b.system.address),
    a.system.connect(c.system.address),
    b.system.connect(c.system.address),
  ])
  await counts(
    nodes.map(({ io }) => io.sockets),
    3,
  )
  /** The events of each client since the last call, once all that `a` has sent has arrived. */
  const received = async () => {
    a.io.emit('end')
    await until(() => nodes.every(({ events }) => events.at(-1)?.[0] === 'end'))
    return nodes.map(({ events }) => events.splice(0).slice(0, -1))
  }
  return { a, b, c, nodes, received }
}

slowTest('a broadcast reaches the selected clients of all nodes once', async (t) => {
  const { a, b, c, received } = await trio(t)
  for (const { io } of [b, c]) io.local.socketsJoin('room')

  a.io.emit('all')
  a.io.to('room').emit('room')
  a.io.to('room').except(c.socket.id!).emit('except')
  a.io.to(c.socket.id!).emit('one')
  a.io.local.emit('local')
  a.io.sockets.sockets.get(a.socket.id!)!.broadcast.emit('others')

  t.deepEqual(
    (await received()).map((events) => events.join(' ')),
    ['all local', 'all room except others', 'all room one others'],
  )
})

test('operations take effect in the order of their calls, on the calling node too', async (t) => {
  const { a, nodes } = await trio(t)

  a.io.socketsJoin('room')
  a.io.to('room').emit('joined')
  a.io.socketsLeave('room')
  a.io.to('room').emit('left')
  a.io.emit('bye')
  a.io.sockets.sockets.get(a.socket.id!)!.disconnect()
  a.io.disconnectSockets()

  await until(() => nodes.every(({ socket }) => socket.disconnected))
  for (const { events } of nodes) t.deepEqual(events, [['joined'], ['bye']])
})

test('clients of other nodes receive the same values as local clients', async (t) => {
  const { a, received } = await trio(t)
  class User {
    name = 'ada'
    password = 'hidden'
    toJSON = () => ({ name: this.name })
  }
  const odd = JSON.parse('{"__proto__":{"x":1},"half":"\\ud800"}')
  const bytes = { nested: [Buffer.from('abc'), Uint8Array.of(1, 2, 3).subarray(1), new ArrayBuffer(2)] }

  a.io.emit('json', new User(), new Date(0), { f() {}, none: undefined, nan: Number.NaN }, odd, undefined)
  a.io.emit('binary', bytes, Buffer.alloc(2_000_000, 7))

  const [local, ...remote] = await received()
  t.deepEqual(local![0]!.slice(0, 4), ['json', { name: 'ada' }, '1970-01-01T00:00:00.000Z', { nan: null }])
  t.deepEqual(local![1]![1], { nested: [Buffer.from('abc'), Buffer.of(2, 3), Buffer.of(0, 0)] })
  for (const events of remote) {
    t.true((events[1]!.at(-1) as Buffer).equals(Buffer.alloc(2_000_000, 7)))
    t.deepEqual([events[0], events[1]![1]], [local![0], local![1]![1]])
  }
})

slowTest('a burst above the send queue of a node arrives whole and in order', async (t) => {
  const { a, b, received } = await trio(t)

  for (let i = 0; i < 8_000; i++) a.io.to(b.socket.id!).emit('n', i)

  const [, events] = await received()
  t.is(events!.length, 8_000)
  t.true(events!.every(([, n], i) => n === i))
})

/** socket.io-adapter never clears the timer of a broadcast with acknowledgements, which would keep this thread alive. */
function withTimersUnreferenced<T>(call: () => T): T {
  const { mock: timers } = mock.method(globalThis, 'setTimeout')
  try {
    return call()
  } finally {
    for (const { result } of timers.calls) result.unref()
    timers.restore()
  }
}

test('a broadcast collects the acknowledgements of all nodes, or times out with those that came', async (t) => {
  const { a, c, nodes } = await trio(t)
  for (const { socket, system } of nodes) socket.on('who', (reply) => reply(Buffer.from(system.name)))
  c.socket.on('only c', (reply) => reply('c'))
  const who = (to: Pick<Server, 'timeout'>) => withTimersUnreferenced(() => to.timeout(30_000).emitWithAck('who'))

  t.deepEqual((await who(a.io)).map(String).sort(), ['a', 'b', 'c'])
  t.deepEqual(await who(a.io.to('empty')), [])
  const error = await t.throwsAsync(a.io.timeout(1_000).emitWithAck('only c'), { message: /timed out/ })
  t.deepEqual(Reflect.get(error, 'responses'), ['c'])
})

test('fetchSockets, socketsJoin, socketsLeave and disconnectSockets reach all nodes', async (t) => {
  const { a, b, c } = await trio(t)
  b.io.sockets.sockets.get(b.socket.id!)!.data = { user: 'bo', avatar: Buffer.of(1) }
  const ids = async (room: string) => (await a.io.in(room).fetchSockets()).map(({ id }) => id).sort()

  a.io.socketsJoin('room')
  a.io.in(c.socket.id!).socketsLeave('room')
  t.deepEqual(await ids('room'), [a.socket.id, b.socket.id].sort())

  const [remote] = await a.io.in(b.socket.id!).fetchSockets()
  t.deepEqual(remote!.data, { user: 'bo', avatar: Buffer.of(1) })
  t.true(remote!.rooms.has('room'))
  t.is(remote!.handshake.query.transport, 'websocket')
  remote!.disconnect()
  await until(() => b.socket.disconnected)
  t.deepEqual(await ids('room'), [a.socket.id])
})

test('serverSideEmit reaches the other servers, also after a listener has thrown', async (t) => {
  const { a, b, nodes } = await trio(t)
  for (const { io, system } of nodes) io.on('add', (n, reply) => reply(`${system.name}${n}`))
  b.io.on('fail', () => {
    throw new Error('listener bug')
  })

  a.io.serverSideEmit('fail')

  t.deepEqual((await a.io.serverSideEmitWithAck('add', 1)).sort(), ['b1', 'c1'])
  t.regex(b.lines.join(), /listener bug/)
})

test('a request completes without a server that stops before it responds', async (t) => {
  const { a, b, c } = await trio(t)
  b.io.on('who', (reply) => reply('b'))
  c.io.on('who', () => void c.system.stop())

  t.deepEqual(await a.io.serverSideEmitWithAck('who'), ['b'])
  t.is(await a.io.sockets.adapter.serverCount(), 2)
  // The server of a stopped node still serves its own clients.
  t.is((await c.io.fetchSockets()).length, 1)
  t.deepEqual(await c.io.of('/late').fetchSockets(), [])
})

test('a dynamic namespace waits only for the servers that have it, from its first moment', async (t) => {
  const { a, b, nodes } = await trio(t)
  for (const { io } of nodes) io.of(/^\/team-/)
  const { socket } = await clientOf(t, b.port, '/team-1')
  await until(() => a.system.findAll({ id: 'troupe.socket.io.["","/team-1"]' }).length === 1)

  const team = a.io.of('/team-1')
  t.deepEqual(
    (await team.fetchSockets()).map(({ id }) => id),
    [socket.id],
  )

  socket.close()
  await counts([team], 1)
})

test('applications with different names are separate', async (t) => {
  const { a, b } = await trio(t)
  const others = [a, b].map(({ system }) => new Server({ adapter: createAdapter(system, { name: 'admin' }) }))

  await counts([others[0]!.sockets], 2)

  t.deepEqual(await others[0]!.fetchSockets(), [])
  t.is((await a.io.fetchSockets()).length, 3)
})

slowTest('a message that cannot be sent to other nodes is logged, and later ones arrive', async (t) => {
  const { a, received } = await trio(t)

  a.io.serverSideEmit('count', 1n)
  a.io.serverSideEmit('large', Buffer.alloc(17 * 1024 * 1024))

  t.deepEqual(await received(), [[], [], []])
  t.regex(a.lines.join(), /socket\.io: a message was not sent to another node.*BigInt/)
})

test('createAdapter rejects a promise of a system, unknown options and connectionStateRecovery', async (t) => {
  const starting = createSystem({ name: 'a' })
  const system = await starting
  t.teardown(() => system.stop())

  t.throws(() => createAdapter(starting as never), { message: /await createSystem/ })
  t.throws(() => createAdapter(system, { key: 'x' } as never), { code: 'UNKNOWN_OPTION' })
  t.throws(() => new Server({ adapter: createAdapter(system), connectionStateRecovery: {} }), {
    message: /"connectionStateRecovery" must be omitted/,
  })
})

slowTest('three processes act as one server, and two continue when the third is killed', async (t) => {
  t.timeout(120_000)
  const start = async (name: string, ...seeds: string[]) => {
    const program = fileURLToPath(new URL('testing/server-process.ts', import.meta.url))
    const child = fork(program, [name, ...seeds], { execArgv: nodeOptions })
    t.teardown(() => void child.kill('SIGKILL'))
    const [{ address, port }] = await once(child, 'message')
    const { socket, events } = await clientOf(t, port)
    socket.on('poll', (reply) => reply(name))
    const run = (command: string) => socket.emitWithAck(command, 'room')
    await run('join')
    return { child, address, events, run }
  }
  const a = await start('a')
  const [b, c] = await Promise.all([start('b', a.address), start('c', a.address)])
  const expectAll = async (nodes: readonly (typeof a)[], names: readonly string[]) => {
    for (const { run } of nodes) await until(async () => (await run('servers')) === names.length)
    for (const [i, { run }] of nodes.entries()) {
      await run('say')
      t.deepEqual((await run('poll')).sort(), names)
      t.deepEqual((await run('fetch')).sort(), names)
      t.deepEqual((await run('names')).sort(), names.toSpliced(i, 1))
    }
    for (const { events } of nodes) {
      const said = events.splice(0).flatMap(([event, text]) => (event === 'said' ? [text] : []))
      t.deepEqual(
        said,
        names.map((name) => `room by ${name}`),
      )
    }
  }
  await expectAll([a, b, c], ['a', 'b', 'c'])

  a.child.kill('SIGKILL')
  await once(a.child, 'exit')
  t.deepEqual((await b.run('fetch')).sort(), ['b', 'c'])
  await expectAll([b, c], ['b', 'c'])

  const again = await start('a', b.address)
  await expectAll([again, b, c], ['a', 'b', 'c'])
  for (const { child } of [again, b, c]) {
    child.disconnect()
    t.deepEqual(await once(child, 'exit'), [0, null])
  }
})
