import { type ActorSystem, actor, createSystem, protocol } from '@troupe/core'
import { balancer, node, RoundRobin } from '@troupe/strategies/balancing'
import { cache, MemoryStore } from '@troupe/strategies/caching'
import { appoint, PrimaryBackup, type QueryableReplica, replica } from '@troupe/strategies/replication'
import { webSocketTransport } from '@troupe/transport-ws'
import { CACHED_ORDERS, HOST, type Order, type Ports, type Requests, type Start, TIMEOUT_MS } from './contestant.ts'

interface Orders {
  write: (order: Order) => void
  query: (id: string) => Order | undefined
}

const tableOf = (role: string) => protocol<QueryableReplica<Order, void, string, Order | undefined>>(role)

export const start: Start = async (role, ports) => {
  if (role === 'caller') return caller(ports)
  if (role === 'backup' || role === 'primary') {
    const system = await systemOf(role, ports, role === 'primary' ? ['backup'] : [])
    const own = system.spawn(replica(new PrimaryBackup(), table, { timeoutMs: TIMEOUT_MS }))
    if (role === 'primary')
      await appoint([own, await system.find(tableOf('backup'))], 1, { minimum: 2, timeoutMs: TIMEOUT_MS })
    system.register(tableOf(role), own)
    return {}
  }
  const system = await systemOf(role, ports, ['primary'])
  const primary = await system.find(tableOf('primary'))
  const Orders = protocol<Orders>(role)
  const orders = actor(
    Orders,
    () => ({ write: (order) => primary.ask('write', order), query: (id) => primary.ask('query', id) }),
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
