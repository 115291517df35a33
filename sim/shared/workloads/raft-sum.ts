import { type ActorSystem, oneForOne, type Ref } from '@troupe/core'
import { type RaftClient, type RaftOptions, raft, raftClient, raftGroup } from '@troupe/strategies/consensus'
import type { SimulatedClient, SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { whileEachLeads } from './raft-lead.ts'

const Sum = raftGroup<string, number, 'sum', number>('sum')
type SumClient = RaftClient<string, number, 'sum', number>

function newSum(): {
  apply(n: string): number
  query(): number
  snapshot(): number
  restore(snapshot: unknown): void
} {
  let sum = 0
  return {
    apply: (n) => (sum += Number(n)),
    query: () => sum,
    snapshot: () => sum,
    restore: (snapshot) => {
      sum = Number(snapshot)
    },
  }
}

/** Starts a node with a member of a group that keeps a sum. The sum shows any lost or repeated addition. */
export async function startSum(node: SimulatedNode, options: Omit<RaftOptions, 'id'>): Promise<void> {
  const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000 })
  const member = raft(Sum, newSum, { id: node.name, ...options })
  system.spawn(member, { name: 'raft', supervise: oneForOne({ maxRestarts: 1_000 }) })
}

const clients = new WeakMap<ActorSystem, Ref<SumClient>>()

function clientOn(system: ActorSystem): Ref<SumClient> {
  return clients.getOrInsertComputed(system, () => system.spawn(raftClient(Sum)))
}

/** An addition of 1, padded so that its entry spans several disk sectors, which a crash may tear. */
const ONE = '1'.padEnd(700)

/** Adds 1. The client repeats the request until it is answered. */
export async function add(client: SimulatedClient, timeoutMs: number): Promise<void> {
  await client.operation('add', { value: 1 }, () => clientOn(client.system).ask('write', ONE, { timeoutMs }))
}

/** Reads the sum from each member, after all faults. */
export function readSums(cluster: SimulatedCluster): Promise<void> {
  return whileEachLeads(cluster, Sum, async ({ system }) => {
    const read = (): Promise<number> => clientOn(system).ask('read', 'sum')
    while ((await cluster.operation('read', { read: true }, read)) === undefined) await cluster.sleep(100)
  })
}
