// [slow] [real time]
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setImmediate } from 'node:timers/promises'
import { actor, createSystem } from '@troupe/core'
import test from 'ava'
import { drainOnStop } from './http-drain.ts'

const REQUEST = 'POST / HTTP/1.1\r\nhost: shop\r\ncontent-length: 0\r\nconnection: close\r\n\r\n'

async function serve() {
  const system = await createSystem({ name: 'a', log: false })
  const desk = system.spawn(actor('desk', () => ({ serve: () => 'served' })))
  const server = createServer(async (_, response) => response.end(await desk.ask('serve').catch(String)))
  drainOnStop(system, server, 60_000)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { system, server, dial: () => connect(server.address().port, '127.0.0.1') }
}

function freezeClock(t) {
  performance.now = () => 0
  t.teardown(() => delete performance.now)
}

test.serial('a stop answers the connections that the kernel has queued', async (t) => {
  const { system, server, dial } = await serve()
  const sockets = Array.from({ length: 20 }, dial)
  for (const socket of sockets) socket.write(REQUEST)
  const answers = sockets.map((socket) => text(socket).catch(String))
  await once(server, 'connection')

  await system.stop()

  for (const answer of await Promise.all(answers)) t.regex(answer, /served$/)
})

test.serial('a stop answers the first request of a new connection, and outlasts no silent one', async (t) => {
  const { system, server, dial } = await serve()
  // The connections stay new, even if this process is paused.
  freezeClock(t)
  const [silent, late] = [dial(), dial()]
  t.teardown(() => silent.destroy())
  const answer = text(late)
  await once(late, 'connect')

  const stopped = system.stop()
  while (server.listening) await setImmediate()
  late.write(REQUEST)

  t.regex(await answer, /served$/)
  await stopped
})

test.serial('a stop closes the used idle connections with its port', async (t) => {
  const { system, server, dial } = await serve()
  const accepted = once(server, 'connection')
  const socket = dial()
  socket.write('GET / HTTP/1.1\r\nhost: shop\r\n\r\n')
  await once(socket, 'data')
  const [idle] = await accepted

  const stopped = system.stop()
  while (server.listening) await setImmediate()

  t.true(idle.destroyed)
  await stopped
})

test.serial('a stop answers the first request of an old connection while it waits for other requests', async (t) => {
  const { system, server, dial } = await serve()
  const waiting = []
  server.on('checkContinue', (_, response) => waiting.push(response))
  const late = dial()
  const answer = text(late).catch(String)
  await once(server, 'connection')
  const [first, second] = [dial(), dial()]
  for (const socket of [first, second]) socket.write(REQUEST.replace('host', 'expect: 100-continue\r\nhost'))
  while (waiting.length < 2) await setImmediate()
  const now = performance.now.bind(performance)
  performance.now = () => now() + 60_000
  t.teardown(() => delete performance.now)

  const stopped = system.stop()
  while (server.listening) await setImmediate()
  waiting[0].end()
  await Promise.race([text(first), text(second)])
  late.write(REQUEST)

  t.regex(await answer, /served$/)
  waiting[1].end()
  await stopped
})

test.serial('a stop ends although fake timers have frozen the clock after a request', async (t) => {
  const { system, server, dial } = await serve()
  const socket = dial()
  socket.write(REQUEST)
  await text(socket)
  freezeClock(t)

  await system.stop()

  t.false(server.listening)
})
