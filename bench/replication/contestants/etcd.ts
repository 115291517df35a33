import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, credentials, type MethodDefinition } from '@grpc/grpc-js'
import { fromJSON } from '@grpc/proto-loader'
import { freePort } from '@troupe/test-tools/free-port'
import type { Contestant } from '../contestant.ts'
import { killAll, spawnServer } from '../processes.ts'

type Method = MethodDefinition<object, object>

interface Status {
  readonly header: { readonly memberId: string }
  /** 0 if there is none. */
  readonly leader: string
}

interface Found {
  readonly kvs: readonly { readonly value: Buffer }[]
}

const START_MS = 30_000

/** A method of a service, as protobufjs describes it. */
const method = (requestType: string, responseType: string) => ({ requestType, responseType, comment: '' })

/** The parts of etcd's api/etcdserverpb/rpc.proto and api/mvccpb/kv.proto that this client uses. */
const API = {
  KV: {
    methods: {
      Put: method('PutRequest', 'PutResponse'),
      Range: method('RangeRequest', 'RangeResponse'),
    },
  },
  Maintenance: { methods: { Status: method('StatusRequest', 'StatusResponse') } },
  PutRequest: { fields: { key: { type: 'bytes', id: 1 }, value: { type: 'bytes', id: 2 } } },
  PutResponse: { fields: {} },
  RangeRequest: { fields: { key: { type: 'bytes', id: 1 } } },
  RangeResponse: { fields: { kvs: { rule: 'repeated', type: 'KeyValue', id: 2 } } },
  KeyValue: { fields: { value: { type: 'bytes', id: 5 } } },
  StatusRequest: { fields: {} },
  StatusResponse: { fields: { header: { type: 'ResponseHeader', id: 1 }, leader: { type: 'uint64', id: 4 } } },
  ResponseHeader: { fields: { memberId: { type: 'uint64', id: 2 } } },
}

const services = fromJSON({ nested: { etcdserverpb: { nested: API } } }, { longs: String, keepCase: true })
const { Put, Range } = services['etcdserverpb.KV'] as unknown as Record<'Put' | 'Range', Method>
const { Status } = services['etcdserverpb.Maintenance'] as unknown as Record<'Status', Method>

/** Three members with default options, and a client that is connected to the leader. */
export const contestant: Contestant = {
  async start(folder) {
    const names = ['a', 'b', 'c']
    const ports = await Promise.all(names.map(async () => ({ client: await freePort(), peer: await freePort() })))
    const peers = names.map((name, i) => `${name}=http://127.0.0.1:${ports[i]!.peer}`).join(',')
    const members = names.map((name, i) => {
      const client = `http://127.0.0.1:${ports[i]!.client}`
      const peer = `http://127.0.0.1:${ports[i]!.peer}`
      const options = {
        name,
        'data-dir': join(folder, name),
        'listen-client-urls': client,
        'advertise-client-urls': client,
        'listen-peer-urls': peer,
        'initial-advertise-peer-urls': peer,
        'initial-cluster': peers,
        logger: 'zap',
        'log-level': 'error',
      }
      const args = Object.entries(options).map(([option, value]) => `--${option}=${value}`)
      return spawnServer('etcd', args)
    })
    // Ignores proxies from the environment.
    const direct = { 'grpc.enable_http_proxy': 0 }
    const clients = ports.map(({ client }) => new Client(`127.0.0.1:${client}`, credentials.createInsecure(), direct))
    const leader = await leaderOf(clients)
    return {
      put: async (key, value) => void (await call(leader, Put, { key: Buffer.from(key), value: Buffer.from(value) })),
      get: async (key) => (await call<Found>(leader, Range, { key: Buffer.from(key) })).kvs[0]?.value.toString(),
      async stop() {
        for (const client of clients) client.close()
        await killAll(members)
      },
    }
  },
}

async function leaderOf(members: readonly Client[]): Promise<Client> {
  const endMs = performance.now() + START_MS
  while (performance.now() < endMs) {
    for (const member of members) {
      const status = await call<Status>(member, Status, {}).catch(() => null)
      if (status !== null && status.leader === status.header.memberId) return member
    }
    await sleep(100)
  }
  throw new Error(`etcd has elected no leader in ${START_MS / 1_000} s`)
}

function call<A>(client: Client, method: Method, request: object): Promise<A> {
  const { path, requestSerialize, responseDeserialize } = method
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, (error, answer) =>
      error === null ? resolve(answer as A) : reject(error),
    )
  })
}
