/** The programs of the bench `hops`: an echo actor behind an HTTP server, and an entity with a large state. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect, type Socket } from 'node:net'
import { actor, createSystem, protocol } from '@troupe/core'
import { entities, entity } from '@troupe/data'
import { HOST, type Requests, type Start, TIMEOUT_MS } from './contestant.ts'
import { systemOf } from './troupe.ts'

const Echo = protocol<{ echo: (value: object) => object }>('echo')
const ITEMS = 10_000

export const start: Start = async (role, ports) => {
  if (role === 'entity') return largeEntity()
  if (role === 'load') return httpClient(ports.load!)
  const system = await systemOf(role, ports, role === 'echo' ? [] : ['echo'])
  if (role === 'echo') {
    system.register(Echo, system.spawn(actor(Echo, () => ({ echo: (value) => value }))))
    return {}
  }
  const echo = await system.find(Echo)
  if (role === 'caller') return { read: (order) => echo.ask('echo', order) }
  const server = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
    response.end(JSON.stringify(await echo.ask('echo', { id: request.url!.slice(1) })))
  })
  await once(server.listen(ports.load, HOST), 'listening')
  return {}
}

/** One request at a time on each connection. Node's own client is slower than its server, which would never be busy. */
function httpClient(port: number): Requests {
  const idle: Socket[] = []
  return {
    read: ({ id }) =>
      new Promise((resolve) => {
        const socket = idle.pop() ?? connect({ host: HOST, port, noDelay: true })
        // The response is small, and arrives in one piece.
        socket.once('data', (response) => {
          idle.push(socket)
          resolve(JSON.parse(response.toString().split('\r\n\r\n')[1]!))
        })
        socket.write(`GET /${id} HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`)
      }),
  }
}

async function largeEntity(): Promise<Requests> {
  const definition = entity(protocol<{ add: (index: number) => number }>('stock'), (ctx) => {
    const state = ctx.state({
      items: Array.from({ length: ITEMS }, (_, i) => ({ sku: `tea-${i}`, quantity: 100, cents: 450 })),
    })
    return { add: (index: number) => ++state.items[index]!.quantity }
  })
  const system = await createSystem({ name: 'entity', askTimeoutMs: TIMEOUT_MS, log: false })
  const stock = entities(system, definition, { inMemory: true }).get('tea')
  let changes = 0
  return { write: () => stock.ask('add', (changes++ * 7_919) % ITEMS) }
}
