/** The least that the path can cost: ws and the records of cbor-x by hand, with one frame for each turn, and no timeouts or failover. */
import { once } from 'node:events'
import { Decoder, Encoder } from 'cbor-x'
import { WebSocket, WebSocketServer } from 'ws'
import { cached, type Store, storeOf } from './by-hand.ts'
import { HOST, type Order, orderOf, type Start } from './contestant.ts'

type Request = readonly [id: number, orderOrId: Order | string]
type Reply = readonly [id: number, value: unknown]

/** Every process encodes the same sample first, so all know the shapes of an order. */
const structures: object[] = []
const encoder = new Encoder({ structures })
encoder.encode(orderOf(0, false))
const decoder = new Decoder({ structures })

export const start: Start = async (role, ports) => {
  const next = role === 'caller' ? ['node-1', 'node-2'] : role === 'primary' ? ['backup1', 'backup2'] : ['primary']
  const clients = new Map<string, Store>()
  if (!role.startsWith('backup')) for (const name of next) clients.set(name, await connect(ports[name]!))
  if (role === 'caller') return cached(inTurn([...clients.values()]))
  const store = storeOf(role, (name) => clients.get(name)!)
  const server = new WebSocketServer({ host: HOST, port: ports[role] })
  server.on('connection', (socket) => serve(socket, store))
  await once(server, 'listening')
  return {}
}

function serve(socket: WebSocket, store: Store): void {
  const send = batchesOn<Request, Reply>(socket, (request) => void answer(request))
  const answer = async ([id, orderOrId]: Request): Promise<void> => {
    send([id, await (typeof orderOrId === 'string' ? store.read(orderOrId) : store.write(orderOrId))])
  }
}

async function connect(port: number): Promise<Store> {
  const socket = new WebSocket(`ws://${HOST}:${port}`)
  await once(socket, 'open')
  const pending = new Map<number, (value: unknown) => void>()
  let lastId = 0
  const send = batchesOn<Reply, Request>(socket, ([id, value]) => {
    pending.get(id)!(value)
    pending.delete(id)
  })
  const ask = (orderOrId: Order | string): Promise<unknown> =>
    new Promise((resolve) => {
      pending.set(++lastId, resolve)
      send([lastId, orderOrId])
    })
  return { read: ask as Store['read'], write: ask }
}

/** @returns a function that adds a message to the frame of this turn */
function batchesOn<In, Out>(socket: WebSocket, receive: (message: In) => void): (message: Out) => void {
  socket.on('message', (frame: Buffer) => {
    for (const message of decoder.decode(frame)) receive(message)
  })
  const batch: Out[] = []
  const flush = (): void => socket.send(encoder.encode(batch.splice(0)))
  return (message) => {
    if (batch.push(message) === 1) setImmediate(flush)
  }
}

function inTurn(stores: readonly Store[]): Store {
  let requests = 0
  const next = (): Store => stores[requests++ % stores.length]!
  return { read: (id) => next().read(id), write: (order) => next().write(order) }
}
