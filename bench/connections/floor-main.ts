/**
 * The cost below WebSockets: `net` accepts sockets and parses nothing, `http` parses their requests. Both answer like a
 * WebSocket server, and send each client two messages.
 */
import { hash } from 'node:crypto'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { figures, type ServerCommand } from './figures.ts'

const sockets: Socket[] = []

function upgrade(socket: Socket, key: string): void {
  const accept = hash('sha1', `${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`, 'base64')
  const head = ['HTTP/1.1 101 Switching Protocols', 'Upgrade: websocket', 'Connection: Upgrade']
  socket.write(`${[...head, `Sec-WebSocket-Accept: ${accept}`].join('\r\n')}\r\n\r\n`)
  socket.on('error', () => {})
  socket.on('data', () => {
    sockets.push(socket)
    socket.write(textFrame('welcome'))
  })
}

function textFrame(text: string): Buffer {
  return Buffer.concat([Buffer.from([0x81, text.length]), Buffer.from(text)])
}

const server =
  process.argv[2] === 'net'
    ? createServer((socket) =>
        socket.once('data', (request) => upgrade(socket, /Sec-WebSocket-Key: (\S+)/i.exec(request.toString())![1]!)),
      )
    : createHttpServer().on('upgrade', ({ headers, socket }) => upgrade(socket, headers['sec-websocket-key']!))
server.listen(0, '127.0.0.1', () => process.send!(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`))
process.on('disconnect', () => process.exit())
process.on('message', (command: ServerCommand) => {
  if (command === 'broadcast') for (const socket of sockets) socket.write(textFrame('the show begins'))
  process.send!(figures(sockets.length))
})
