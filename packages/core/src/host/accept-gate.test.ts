import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import test from 'ava'
import { AcceptGate } from './accept-gate.ts'
import { realRuntime } from './host.ts'

/** @returns the number of connections that were accepted before a task ran, if each takes 1 ms */
async function acceptedBeforeTask(waiting) {
  let accepted = 0
  const gate = new AcceptGate({ now: () => accepted, immediate: setImmediate })
  const accept = () => {
    if (accepted === waiting) return
    accepted++
    gate.accepted()
    setImmediate(accept)
  }
  accept()
  return new Promise((resolve) => gate.pass(() => resolve(accepted)))
}

test('work waits for the connections in the backlog, but not for a flood', async (t) => {
  t.is(await acceptedBeforeTask(6), 6)
  t.true((await acceptedBeforeTask(1_000)) < 15)
})

test('any server of the process accepts several connections between two slices', async (t) => {
  const { scheduler } = realRuntime()
  const sockets = []
  const server = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const clients = Array.from({ length: 60 }, () => connect(server.address().port, '127.0.0.1').on('error', () => {}))
  t.teardown(() => {
    for (const socket of [...sockets, ...clients]) socket.destroy()
    server.close()
  })

  const counts = new Set()
  while (sockets.length < clients.length) {
    await new Promise((resolve) => scheduler.yield(resolve))
    counts.add(sockets.length)
  }
  t.true(counts.size <= clients.length / 2, [...counts].join())
})
