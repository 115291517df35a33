/** A Socket.IO server in a process of its own, which its clients control. Argument: the address of a seed, if any. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createSystem } from '@troupe/core'
import { webSocketTransport } from '@troupe/transport-ws'
import { Server } from 'socket.io'
import { createAdapter } from '../index.ts'

const [name = '', ...seeds] = process.argv.slice(2)
const system = await createSystem({
  name,
  transport: webSocketTransport({ port: 0 }),
  seeds,
  membership: true,
  log: false,
})
const http = createServer().listen(0, '127.0.0.1')
const io = new Server(http, { adapter: createAdapter(system) })
await once(http, 'listening')

io.on('name', (reply: (name: string) => void) => reply(name))
io.on('connection', (socket) => {
  socket.data = { server: name }
  const commands: Record<string, (room: string) => unknown> = {
    join: (room) => socket.join(room),
    servers: () => io.sockets.adapter.serverCount(),
    say: (room) => io.to(room).emit('said', `${room} by ${name}`),
    // The process cannot end before this timeout, even if all clients have answered.
    poll: (room) => io.to(room).timeout(5_000).emitWithAck('poll'),
    fetch: async (room) => (await io.in(room).timeout(30_000).fetchSockets()).map(({ data }) => data.server),
    names: () => io.serverSideEmitWithAck('name'),
  }
  for (const [event, run] of Object.entries(commands))
    socket.on(event, async (room: string, reply: (result: unknown) => void) => reply(await run(room)))
})

process.send?.({ address: system.address, port: (http.address() as AddressInfo).port })
// After this the process ends by itself, unless the adapter has left something behind.
process.once('disconnect', async () => {
  await io.close()
  await system.stop()
})
