import { type ActorSystem, actor, createSystem, protocol, type Ref } from '@troupe/core'
import { balancer, node, pool, RoundRobin } from '@troupe/strategies/balancing'
import { cache, Lru, MemoryStore } from '@troupe/strategies/caching'
import { PrimaryBackup, query, replicaGroup, replicated } from '@troupe/strategies/replication'
import { webSocketTransport } from '@troupe/transport-ws'
import {
  CACHED_ORDERS,
  COLOCATED,
  HOST,
  type Order,
  type Ports,
  type Requests,
  type Start,
  TIMEOUT_MS,
} from './contestant.ts'
import { systems } from './counts.ts'

interface Orders {
  write: (order: Order) => void
  query: (id: string) => Order | undefined
}

const APART: readonly string[] = ['backup1', 'backup2', 'primary']
const USUAL = { isActor: true, readsBackups: false, awaits: false, replicas: APART, nodes: ['node-1', 'node-2'] }
/** As many as requests can be in a node. */
const WORKERS = 64

/** The ways to run Troupe. `replicas` are the roles among which the group elects its primary. */
const SETUPS = {
  troupe: { ...USUAL, isActor: false },
  actor: USUAL,
  backups: { ...USUAL, readsBackups: true },
  awaiting: { ...USUAL, awaits: true },
  awaitingBackups: { ...USUAL, awaits: true, readsBackups: true },
  colocated: { ...USUAL, readsBackups: true, replicas: COLOCATED, nodes: COLOCATED },
}

export type Setup = 'troupe' | 'actor' | 'backups' | 'awaiting' | 'awaitingBackups' | 'colocated'

export function startOf(setup: Setup): Start {
  const { awaits, replicas, nodes } = SETUPS[setup]
  return async (role, ports) => {
    if (role === 'caller') return caller(ports, nodes)
    const system = await systemOf(role, ports, replicas)
    const group = groupOn(system, setup)
    if (!nodes.includes(role)) return {}
    const Orders = protocol<Orders>(role)
    const forwarder = actor(Orders, (ctx) => ({ write: () => ctx.forward(group), query: () => ctx.forward(group) }))
    const worker = actor(Orders, () => ({
      write: async (order) => await group.ask('write', order),
      query: async (id) => await group.ask('query', id),
    }))
    system.register(
      Orders,
      system.spawn(node(awaits ? pool(worker, { size: WORKERS, strategy: new RoundRobin() }) : forwarder)),
    )
    return {}
  }
}

function groupOn(system: ActorSystem, setup: Setup): Ref<Orders> {
  const { isActor, readsBackups, replicas } = SETUPS[setup]
  const options = { strategy: new PrimaryBackup(), inMemory: true, holdsCopies: replicas.includes(system.name) }
  if (!isActor) return replicaGroup(system, 'orders', table, options)
  const definition = replicated(protocol<Orders>('orders'), (ctx) => {
    const { orders } = ctx.state({ orders: new Map<string, Order>() })
    return { write: (order) => void orders.set(order.id, order), query: query((id) => orders.get(id)) }
  })
  return replicaGroup(system, definition, readsBackups ? { ...options, reads: 'any' } : options)
}

/** Starts the node of a role, which connects to those of `others`. */
export async function systemOf(name: string, ports: Ports, others: readonly string[]): Promise<ActorSystem> {
  const transport = webSocketTransport({ host: HOST, port: ports[name]! })
  const seeds = others.map((other) => `ws://${HOST}:${ports[other]}`)
  const system = await createSystem({ name, transport, seeds, askTimeoutMs: TIMEOUT_MS, log: false })
  systems.push(system)
  return system
}

async function caller(ports: Ports, names: readonly string[]): Promise<Requests> {
  const system = await systemOf('caller', ports, names)
  const targets = await Promise.all(names.map((name) => system.find(protocol<Orders>(name))))
  const nodes = system.spawn(balancer({ strategy: new RoundRobin(), targets }))
  const orders = system.spawn(
    cache<Order>(new MemoryStore({ policy: new Lru(), maxEntries: CACHED_ORDERS }), {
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
