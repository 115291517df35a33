import { type ActorSystem, actor, createSystem, protocol } from '@troupe/core'
import { balancer, node, RoundRobin } from '@troupe/strategies/balancing'
import { cache, MemoryStore } from '@troupe/strategies/caching'
import { webSocketTransport } from '@troupe/transport-ws'
import { CACHED_ORDERS, HOST, type Order, type Ports, type Requests, type Start, TIMEOUT_MS } from './contestant.ts'

interface Orders {
  write: (order: Order) => void
  query: (id: string) => Order | undefined
}

/** The group elects its primary among these. */
const REPLICAS = ['backup1', 'backup2', 'primary']

export const start: Start = async (role, ports) => {
  if (role === 'caller') return caller(ports)
  const system = await systemOf(role, ports, REPLICAS)
  const holdsCopies = REPLICAS.includes(role)
  // `hops --before` bundles this file with commits that lack `replicaGroup`, which a static import would refuse.
  const { PrimaryBackup, replicaGroup } = await import('@troupe/strategies/replication')
  const group = replicaGroup(system, 'orders', table, { strategy: new PrimaryBackup(), holdsCopies })
  if (holdsCopies) return {}
  const Orders = protocol<Orders>(role)
  const orders = actor(
    Orders,
    () => ({ write: (order) => group.ask('write', order), query: (id) => group.ask('query', id) }),
    { interleave: ['write', 'query'] },
  )
  system.register(Orders, system.spawn(node(orders)))
  return {}
}

/** Starts the node of a role, which connects to those of `others`. */
export function systemOf(name: string, ports: Ports, others: readonly string[]): Promise<ActorSystem> {
  const transport = webSocketTransport({ host: HOST, port: ports[name]! })
  const seeds = others.map((other) => `ws://${HOST}:${ports[other]}`)
  return createSystem({ name, transport, seeds, askTimeoutMs: TIMEOUT_MS, log: false })
}

async function caller(ports: Ports): Promise<Requests> {
  const names = ['node-1', 'node-2']
  const system = await systemOf('caller', ports, names)
  const targets = await Promise.all(names.map((name) => system.find(protocol<Orders>(name))))
  const nodes = system.spawn(balancer({ strategy: new RoundRobin(), targets }))
  const orders = system.spawn(
    cache<Order>(new MemoryStore({ policy: 'lru', maxEntries: CACHED_ORDERS }), {
      load: (id) => nodes.ask('query', id),
      save: (_, order) => nodes.ask('write', order!),
    }),
  )
  return {
    read: ({ id }) => orders.ask('get', id),
    write: (order) => orders.ask('set', { key: order.id, value: order }),
  }
}

function table() {
  let orders = new Map<string, Order>()
  return {
    apply: (order: Order): void => void orders.set(order.id, order),
    query: (id: string) => orders.get(id),
    snapshot: () => new Map(orders),
    restore: (snapshot: unknown) => {
      orders = snapshot as Map<string, Order>
    },
  }
}
