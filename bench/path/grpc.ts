import { promisify } from 'node:util'
import {
  Client,
  credentials,
  type handleUnaryCall,
  Server,
  ServerCredentials,
  type ServiceDefinition,
} from '@grpc/grpc-js'
import { fromJSON } from '@grpc/proto-loader'
import { cached, type Store, storeOf } from './by-hand.ts'
import { HOST, type Order, type Start, TIMEOUT_MS } from './contestant.ts'

/** A message as protobufjs describes it. A type in brackets is repeated. */
function message(types: Readonly<Record<string, string | [string]>>) {
  const fields = Object.entries(types).map(([name, type], i) => [
    name,
    { id: i + 1, ...(Array.isArray(type) ? { rule: 'repeated', type: type[0] } : { type }) },
  ])
  return { fields: Object.fromEntries(fields) }
}

const API = {
  Orders: {
    methods: {
      read: { requestType: 'Id', responseType: 'Order', comment: '' },
      write: { requestType: 'Order', responseType: 'Empty', comment: '' },
    },
  },
  Empty: message({}),
  Id: message({ id: 'string' }),
  Address: message({ street: 'string', city: 'string', zip: 'string', country: 'string' }),
  Customer: message({ name: 'string', email: 'string', address: 'Address' }),
  Line: message({ sku: 'string', title: 'string', quantity: 'uint32', cents: 'uint32', isGift: 'bool' }),
  Order: message({
    id: 'string',
    status: 'string',
    customer: 'Customer',
    lines: ['Line'],
    taxRate: 'double',
    createdAt: 'string',
    updatedAt: 'string',
  }),
}
const service = fromJSON({ nested: API }, { defaults: true }).Orders as ServiceDefinition
/** Channelz and retries cost CPU time, and the bench needs neither. */
const OPTIONS = { 'grpc.enable_channelz': 0, 'grpc.enable_retries': 0, 'grpc.enable_http_proxy': 0 }

/** gRPC-js with unary calls and Protocol Buffers. */
export const start: Start = async (role, ports) => {
  const connect = (other: string): Store => clientOf(ports[other]!)
  if (role === 'caller') {
    const nodes = ['node-1', 'node-2'].map(connect)
    let calls = 0
    const next = (): Store => nodes[calls++ % nodes.length]!
    const text = (time: Date | string): string => (typeof time === 'string' ? time : time.toISOString())
    return cached({
      read: (id) => next().read(id),
      write: (order) => next().write({ ...order, createdAt: text(order.createdAt), updatedAt: text(order.updatedAt) }),
    })
  }
  const store = storeOf(role, connect)
  const server = new Server(OPTIONS)
  server.addService(service, { read: unary(({ id }) => store.read(id)), write: unary(store.write) })
  await promisify(server.bindAsync).call(server, `${HOST}:${ports[role]}`, ServerCredentials.createInsecure())
  return {}
}

function unary(handle: (request: Order) => unknown): handleUnaryCall<Order, unknown> {
  return ({ request }, done) => void Promise.resolve(handle(request)).then((answer) => done(null, answer ?? {}), done)
}

function clientOf(port: number): Store {
  const client = new Client(`ipv4:${HOST}:${port}`, credentials.createInsecure(), OPTIONS)
  const call = (name: string, request: object): Promise<Order> =>
    new Promise((resolve, reject) => {
      const { path, requestSerialize, responseDeserialize } = service[name]!
      const options = { deadline: Date.now() + TIMEOUT_MS }
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, options, (error, answer) =>
        error ? reject(error) : resolve(answer),
      )
    })
  return { read: (id) => call('read', { id }), write: (order) => call('write', order) }
}
