import { createServer } from 'node:http'
import { type Actor, type ActorSystem, createSystem, protocol, type Ref } from '@troupe/core'
import { type ClientSystem, createSystem as createPage } from '@troupe/core/client'
import { DataCodec } from '@troupe/core/internal/network'
import { observe } from '@troupe/core/rx'
import { entities, entitiesOf, entity, query } from '@troupe/data'
import { httpHandler } from '@troupe/server'
import { httpClient } from '@troupe/server/http-client'
import type { Cache } from '@troupe/strategies/caching'
import { webSocketTransport } from '@troupe/transport-ws'
import { browserTransport } from '@troupe/transport-ws/browser'
import { codecWay, listening } from './plain.ts'
import { Cached, cached, cachedInThread, Service, service, serviceInThread } from './service.ts'
import { type PayloadKey, payloadOf } from './shapes.ts'
import { Arrivals, concurrently, HOST, type Way } from './way.ts'

const OPTIONS = { log: false, askTimeoutMs: 120_000 } as const
/** Both ends share one thread, which a large payload blocks. */
const FOR_CLIENTS = { ...OPTIONS, clientMessageBytes: 16 * 1024 * 1024, clientMemoryBytes: 2 ** 30 } as const

export function codec(): Way {
  const data = new DataCodec()
  return codecWay(
    (value) => data.encode(value),
    (bytes) => data.decode(bytes),
  )
}

export const local = (): Promise<Way> => inOneSystem(service, cached)

/** An actor in a thread has no outputs. */
export async function thread(): Promise<Way> {
  const { operations, close } = await inOneSystem(serviceInThread, cachedInThread)
  const { output: _, ...others } = operations
  return { operations: others, close }
}

export const node = (): Promise<Way> =>
  fromOutside((seeds) =>
    createSystem({ name: 'node', transport: webSocketTransport({ host: HOST, port: 0 }), seeds, ...OPTIONS }),
  )

export const page = (): Promise<Way> =>
  fromOutside((seeds) => createPage({ name: 'page', transport: browserTransport(), seeds, ...OPTIONS }))

async function inOneSystem(ofService: Actor<Service>, ofCache: Actor<Cache<unknown>>): Promise<Way> {
  const system = await createSystem({ name: 'local', ...OPTIONS })
  return wayTo(system, system.spawn(ofService), system.spawn(ofCache), null)
}

async function fromOutside(connect: (seeds: readonly string[]) => Promise<ClientSystem>): Promise<Way> {
  const transport = webSocketTransport({ host: HOST, port: 0 })
  const server = await createSystem({ name: 'server', transport, expose: [Service, Cached], ...FOR_CLIENTS })
  server.register(Service, server.spawn(service))
  server.register(Cached, server.spawn(cached))
  const system = await connect([server.address])
  return wayTo(system, await system.find(Service), await system.find(Cached), server)
}

function wayTo(system: ClientSystem, ref: Ref<Service>, store: Ref<Cache<unknown>>, server: ActorSystem | null): Way {
  const arrivals = new Arrivals()
  let subscription: { unsubscribe(): void } | undefined
  return {
    operations: {
      ask: (key, count) => concurrently(count, () => ref.ask('echo', payloadOf(key))),
      tell(key, count) {
        for (let i = 0; i < count; i++) ref.tell('take', payloadOf(key))
        return ref.ask('take', null)
      },
      output(key, count) {
        subscription ??= observe(system, ref, 'values').subscribe(arrivals.add)
        ref.tell('publish', { key, count })
        return arrivals.expect(count)
      },
      hit: (key, count) => concurrently(count, () => store.ask('get', key)),
    },
    async close() {
      subscription?.unsubscribe()
      await system.stop()
      await server?.stop()
    },
  }
}

interface Document {
  echo: (payload: unknown) => unknown
  take: (payload: unknown) => void
  get: (key: PayloadKey) => unknown
}

/** The typed client and an entity in memory. A tell is a change without an answer. */
export async function http(): Promise<Way> {
  const Document = protocol<Document>('document')
  const system = await createSystem({
    name: 'server',
    ...FOR_CLIENTS,
    admit: () => ({ id: 'bench' }),
    expose: [entitiesOf(Document, { messages: ['echo', 'take', 'get'], allow: () => true })],
    clientRate: false,
  })
  const definition = entity(Document, (ctx) => {
    const state = ctx.state({ taken: 0 })
    return { echo: query((payload) => payload), take: () => void state.taken++, get: query(payloadOf) }
  })
  entities(system, definition, { inMemory: true })
  const server = createServer(httpHandler(system).node)
  const url = `http://${await listening(server)}/troupe`
  const document = httpClient(url, { token: 'bench' }).entities(Document).get('a')
  return {
    operations: {
      ask: (key, count) => concurrently(count, () => document.ask('echo', payloadOf(key))),
      tell: (key, count) => concurrently(count, () => document.ask('take', payloadOf(key))),
      hit: (key, count) => concurrently(count, () => document.ask('get', key)),
    },
    close() {
      server.close().closeAllConnections()
      return system.stop()
    },
  }
}
