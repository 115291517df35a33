// The plain ways have no timeouts, checks, limits or retries. They send JSON, and bytes as they are.
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { WebSocket as NodeSocket, WebSocketServer } from 'ws'
import { type PayloadKey, payloadOf } from './shapes.ts'
import { Arrivals, concurrently, HOST, type Way } from './way.ts'

type Message = readonly [name: 'echo' | 'take' | 'publish' | 'get' | 'answer' | 'value', payload: unknown]
type Send = (message: Message) => void

const NAMES: readonly Message[0][] = ['echo', 'take', 'publish', 'get', 'answer', 'value']

export function codec(): Way {
  // A string is the best case for JSON, whose text would otherwise have to be decoded first.
  return codecWay<string | Uint8Array>(
    (value) => (value instanceof Uint8Array ? value.slice() : JSON.stringify(value)),
    (encoded) => (typeof encoded === 'string' ? JSON.parse(encoded) : encoded.slice()),
  )
}

export function codecWay<T>(encode: (value: unknown) => T, decode: (encoded: T) => unknown): Way {
  let last: { readonly key: PayloadKey; readonly encoded: T } | null = null
  return {
    operations: {
      async encode(key, count) {
        const payload = payloadOf(key)
        for (let i = 0; i < count; i++) last = { key, encoded: encode(payload) }
      },
      async decode(key, count) {
        if (last?.key !== key) last = { key, encoded: encode(payloadOf(key)) }
        for (let i = 1; i < count; i++) decode(last.encoded)
        return decode(last.encoded)
      },
    },
    close: () => {},
  }
}

/** Calls of functions. A cache gives each caller a copy. */
export function local(): Way {
  return wayOver((receive) => ({
    send: (message) => serve(message, message[0] === 'get' ? (answer) => receive(structuredClone(answer)) : receive),
    close: () => {},
  }))
}

export function thread(): Way {
  const worker = new Worker(new URL(import.meta.url), { workerData: import.meta.url })
  return wayOver((receive) => {
    worker.on('message', receive)
    return { send: (message) => worker.postMessage(message), close: () => worker.terminate() }
  })
}

if (!isMainThread && workerData === import.meta.url)
  parentPort!.on('message', (message) => serve(message, (answer) => parentPort!.postMessage(answer)))

export const node = (): Promise<Way> => overSocket(NodeSocket as unknown as typeof WebSocket)
export const page = (): Promise<Way> => overSocket(WebSocket)

async function overSocket(Socket: typeof WebSocket): Promise<Way> {
  const server = createServer()
  new WebSocketServer({ server }).on('connection', (socket) =>
    socket.on('message', (data: Buffer, isBinary) =>
      serve(messageOf(isBinary ? data : data.toString()), (answer) => socket.send(frameOf(answer))),
    ),
  )
  const socket = new Socket(`ws://${await listening(server)}`)
  socket.binaryType = 'arraybuffer'
  await once(socket, 'open')
  return wayOver((receive) => {
    socket.onmessage = ({ data }) => receive(messageOf(typeof data === 'string' ? data : new Uint8Array(data)))
    return {
      send: (message) => socket.send(frameOf(message)),
      close() {
        socket.close()
        server.close()
      },
    }
  })
}

function frameOf([name, payload]: Message): string | Uint8Array<ArrayBuffer> {
  if (!(payload instanceof Uint8Array)) return JSON.stringify([name, payload])
  return Buffer.concat([Uint8Array.of(NAMES.indexOf(name)), payload])
}

function messageOf(frame: string | Uint8Array): Message {
  return typeof frame === 'string' ? JSON.parse(frame) : [NAMES[frame[0]!]!, frame.subarray(1)]
}

function serve([name, payload]: Message, send: Send): void {
  if (name === 'echo') send(['answer', payload])
  else if (name === 'get') send(['answer', payloadOf(payload as PayloadKey)])
  else if (name === 'publish') {
    const [key, count] = payload as [PayloadKey, number]
    for (let i = 0; i < count; i++) send(['value', payloadOf(key)])
  }
}

function wayOver(connect: (receive: Send) => { readonly send: Send; close(): unknown }): Way {
  const arrivals = new Arrivals()
  // Answers come in the order of their requests.
  const waiting: ((answer: unknown) => void)[] = []
  const { send, close } = connect(([name, payload]) =>
    name === 'value' ? arrivals.add(payload) : waiting.shift()!(payload),
  )
  const ask = (message: Message): Promise<unknown> =>
    new Promise((resolve) => {
      waiting.push(resolve)
      send(message)
    })
  return {
    operations: {
      ask: (key, count) => concurrently(count, () => ask(['echo', payloadOf(key)])),
      async tell(key, count) {
        for (let i = 0; i < count; i++) send(['take', payloadOf(key)])
        await ask(['echo', null])
      },
      output(key, count) {
        const arrived = arrivals.expect(count)
        send(['publish', [key, count]])
        return arrived
      },
      hit: (key, count) => concurrently(count, () => ask(['get', key])),
    },
    close,
  }
}

/** `fetch`, and a route of `node:http`. */
export async function http(): Promise<Way> {
  const server = createServer(async (request, response) => {
    const body = await buffer(request)
    const message = messageOf(request.headers['content-type'] === undefined ? body : body.toString())
    if (message[0] === 'take') response.writeHead(204).end()
    serve(message, (answer) => {
      const frame = frameOf(answer)
      if (typeof frame === 'string') response.setHeader('content-type', 'application/json')
      response.end(frame)
    })
  })
  const url = `http://${await listening(server)}`
  const post = async (message: Message): Promise<unknown> => {
    const response = await fetch(url, { method: 'POST', body: frameOf(message) })
    if (response.status === 204) return undefined
    return messageOf(await (response.headers.has('content-type') ? response.text() : response.bytes()))[1]
  }
  return {
    operations: {
      ask: (key, count) => concurrently(count, () => post(['echo', payloadOf(key)])),
      tell: (key, count) => concurrently(count, () => post(['take', payloadOf(key)])),
      hit: (key, count) => concurrently(count, () => post(['get', key])),
    },
    close: () => server.close().closeAllConnections(),
  }
}

/** Listens on a free port. @returns `HOST:PORT` */
export async function listening(server: Server): Promise<string> {
  await once(server.listen(0, HOST), 'listening')
  return `${HOST}:${(server.address() as AddressInfo).port}`
}
