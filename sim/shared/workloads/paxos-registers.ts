import { type Actor, oneForOne, protocol } from '@troupe/core'
import { type AcceptorStorage, type PaxosAcceptor, PaxosRegister, paxosAcceptor } from '@troupe/strategies/consensus'
import { diskEntries } from '@troupe/strategies/replication'
import {
  type Checker,
  type FaultOptions,
  type Scenario,
  type SimulatedClient,
  type SimulatedNode,
  scenario,
} from '@troupe/testkit'
import { SITE } from '../faults/network.ts'
import { lastRead } from './last-read.ts'
import { NamedReplicas } from './named-replicas.ts'

const all = new NamedReplicas((node) => protocol<PaxosAcceptor>(`acceptor-${node}`))
const KEYS = ['x', 'y'] as const
const TIMEOUT_MS = 500

interface User {
  readonly register: PaxosRegister<number>
  /** Last known value of each key, for `compareAndSet`. */
  readonly seen: Map<string, number | null>
}

const users = new WeakMap<SimulatedClient, User>()

/** Returns the storage of a node's acceptor. Null keeps its state in memory only. */
export type StorageOf = (node: SimulatedNode) => AcceptorStorage | null

/** Storage on the disk of the node. A crash keeps what was synced. */
export const onDisk: StorageOf = (node) => diskEntries(node.disk, 'acceptor')

/** Clients that read, write, delete and compare-and-set the same registers, each with a proposer of its own. */
export function paxosRegisters(
  name: string,
  faults: FaultOptions,
  storageOf: StorageOf,
  checkers: readonly Checker[],
): Scenario {
  return scenario({
    name,
    nodes: { min: 3, max: 4 },
    clients: 3,
    durationMs: 2_000,
    convergeMs: 20_000,
    thinkMs: 10,
    faults,
    network: SITE,
    async start(node) {
      const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000 })
      const storage = storageOf(node)
      const acceptor = failing(paxosAcceptor({ id: node.name, ...(storage && { storage }) }))
      const supervise = oneForOne({ maxRestarts: 10_000, backoff: { minMs: 1, maxMs: 20 } })
      all.register(system, node.name, system.spawn(acceptor, { name: 'acceptor', supervise }))
    },
    // Several operations at once: those on one key share a ballot.
    client: async (client) => {
      await Promise.all(Array.from({ length: 1 + client.random.below(3) }, () => act(client)))
    },
    converged: ({ nodes }) => [...nodes.values()].every(({ system }) => all.knownTo(system).length === nodes.size),
    async settle(cluster) {
      for (const { name, system, runtime } of cluster.nodes.values()) {
        const register = new PaxosRegister<number>({
          acceptors: all.knownTo(system),
          proposer: `final-${name}`,
          runtime,
        })
        for (const key of KEYS) {
          const read = async (): Promise<number | null> => (await register.read(key)) ?? null
          await lastRead(cluster, key, read)
        }
      }
    },
    checkers,
  })
}

/** Fails at times before it accepts. After the restart it accepts with the promises in its storage. */
function failing(acceptor: Actor<PaxosAcceptor>): Actor<PaxosAcceptor> {
  return {
    ...acceptor,
    setup(ctx) {
      const handlers = acceptor.setup(ctx)
      const accept: typeof handlers.accept = (request) => {
        if (ctx.random.below(10) > 0) return handlers.accept(request)
        ctx.task(() => Promise.reject(new Error('an acceptor failed')))
        return ctx.stash()
      }
      return { ...handlers, accept }
    },
  }
}

function userOf(client: SimulatedClient): User {
  const before = users.get(client)
  if (before !== undefined) return before
  const { addresses, name, runtime, system } = client
  const acceptors = () => all.knownTo(system)
  // The clock of some clients stands still, so their ballots do not grow by themselves.
  const wall = client.random.below(2) === 0 ? () => 0 : () => runtime.clock.wall()
  const ambient = { ...runtime, clock: { now: () => runtime.clock.now(), wall } }
  const options = { acceptors, size: addresses.length, proposer: name, timeoutMs: TIMEOUT_MS, runtime: ambient }
  const user = { register: new PaxosRegister<number>(options), seen: new Map() }
  users.set(client, user)
  return user
}

async function act(client: SimulatedClient): Promise<void> {
  const { register, seen } = userOf(client)
  const key = KEYS[client.random.below(KEYS.length)]!
  const one = client.random.below(10)
  if (one < 4) {
    const value = await client.operation('read', { key, read: true }, async () => (await register.read(key)) ?? null)
    if (value !== undefined) seen.set(key, value)
  } else if (one < 6) {
    const value = client.unique()
    await client.operation('write', { key, value }, () => register.write(key, value).then(() => value))
    seen.set(key, value)
  } else if (one < 9) {
    const from = seen.get(key) ?? null
    const to = client.unique()
    const set = (): Promise<boolean> => register.compareAndSet(key, from ?? undefined, to)
    if (await client.operation('cas', { key, value: [from, to] }, set)) seen.set(key, to)
  } else {
    await client.operation('write', { key, value: null }, () => register.delete(key).then(() => null))
    seen.set(key, null)
  }
}
