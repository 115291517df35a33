import { type ActorSystem, oneForOne, type Ref } from '@troupe/core'
import {
  type RaftGroup,
  type RaftMachine,
  type RaftOptions,
  type RaftStatus,
  raft,
  raftClient,
  raftGroup,
} from '@troupe/strategies/consensus'
import type { SimulatedClient, SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { lastRead } from './last-read.ts'
import { whileEachLeads } from './raft-lead.ts'

export type Change =
  | { readonly f: 'write'; readonly key: string; readonly value: number }
  | { readonly f: 'cas'; readonly key: string; readonly from: number; readonly to: number }

export type Registers = RaftGroup<Change, boolean, string, number | null>
/** Protocol of a Raft group of registers. A query is a key. */
export const Registers = raftGroup<Change, boolean, string, number | null>('registers')

class RegisterMachine implements RaftMachine<Change, boolean, string, number | null> {
  #values = new Map<string, number>()

  apply(change: Change): boolean {
    if (change.f === 'cas' && this.#values.get(change.key) !== change.from) return false
    this.#values.set(change.key, change.f === 'cas' ? change.to : change.value)
    return true
  }

  query(key: string): number | null {
    return this.#values.get(key) ?? null
  }

  snapshot(): [string, number][] {
    return [...this.#values]
  }

  restore(snapshot: unknown): void {
    this.#values = new Map(snapshot as [string, number][])
  }
}

/** Saves its state row by row, with rows that only make it larger. */
class LargeMachine extends RegisterMachine {
  rows(): unknown[] {
    return [...this.snapshot(), ...Array.from({ length: 12 }, () => new Uint8Array(50_000))]
  }

  async restoreRows(rows: AsyncIterable<unknown>): Promise<void> {
    const values: unknown[] = []
    for await (const row of rows) if (Array.isArray(row)) values.push(row)
    this.restore(values)
  }
}

/** Starts a node with a member of the group. */
export async function startMember(
  node: SimulatedNode,
  options: Omit<RaftOptions, 'id'>,
  isLarge = false,
): Promise<void> {
  const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000 })
  const member = raft(Registers, () => new (isLarge ? LargeMachine : RegisterMachine)(), { id: node.name, ...options })
  // Many restarts, because a failing disk fails for a while.
  system.spawn(member, { name: 'raft', supervise: oneForOne({ maxRestarts: 1_000 }) })
}

/** Returns a random member that a client can reach. */
export function someMember(system: ActorSystem, below: (bound: number) => number): Ref<Registers> | undefined {
  const refs = system.findAll(Registers)
  return refs[below(refs.length)]
}

const KEYS = ['x', 'y'] as const
const TIMEOUT_MS = 1_000

/** One operation of a client: a read, a write, or a compare-and-set after a read. */
export async function actOnRegisters(client: SimulatedClient): Promise<void> {
  const below = (bound: number): number => client.random.below(bound)
  const member = someMember(client.system, (count) => (count === 0 ? 0 : below(count)))
  if (member === undefined) return
  const key = KEYS[below(KEYS.length)]!
  const one = below(8)
  const timeoutMs = TIMEOUT_MS
  if (one < 4) {
    const how = below(2) === 0 ? 'read' : 'followerRead'
    await client.operation('read', { key, read: true }, () => member.ask(how, key, { timeoutMs }))
    return
  }
  const value = client.unique()
  if (one < 7) {
    await client.operation('write', { key, value }, async () => {
      await member.ask('write', { f: 'write', key, value }, { timeoutMs })
      return value
    })
    return
  }
  const from = await client.operation('read', { key, read: true }, () => member.ask('read', key, { timeoutMs }))
  if (typeof from !== 'number') return
  await client.operation('cas', { key, value: [from, value] }, () =>
    member.ask('write', { f: 'cas', key, from, to: value }, { timeoutMs }),
  )
}

/** Reads each register from each member, after all faults. */
export function readAll(cluster: SimulatedCluster): Promise<void> {
  return whileEachLeads(cluster, Registers, async ({ system }) => {
    for (const key of KEYS) {
      const read = (): Promise<number | null> => system.findAll(Registers)[0]!.ask('read', key)
      await lastRead(cluster, key, read)
    }
  })
}

/** Reads each register from one client, after all faults. */
export async function readByClient(cluster: SimulatedCluster): Promise<void> {
  const [node] = cluster.nodes.values()
  if (node === undefined) return
  const client = node.system.spawn(raftClient(Registers))
  for (const key of KEYS) await lastRead(cluster, key, () => client.ask('read', key))
}

/** Reads each register from a client on each node, after all faults. Some nodes may not be members. */
export async function readByClients(cluster: SimulatedCluster): Promise<void> {
  if (cluster.nodes.size < 5) return // Fewer nodes, to reduce a failure.
  for (const { system } of cluster.nodes.values()) {
    const client = system.spawn(raftClient(Registers))
    for (const key of KEYS) {
      const read = (): Promise<number | null> => client.ask('read', key)
      await lastRead(cluster, key, read)
    }
  }
}

/** Whether every member knows a leader, and all have applied the same committed entries. */
export async function haveAll({ nodes }: SimulatedCluster, size: number): Promise<boolean> {
  if (nodes.size < size) return true // No majority, to reduce a failure.
  const states = await Promise.all([...nodes.values()].map(statusOf))
  const commits = new Set(states.map((status) => status?.commit))
  return commits.size === 1 && states.every((status) => status?.leader !== null && status?.commit === status?.applied)
}

async function statusOf({ system }: SimulatedNode): Promise<RaftStatus | null> {
  const own = system.findAll(Registers).find(({ id }) => id.startsWith(system.uid))
  return own === undefined ? null : own.ask('status', undefined, { timeoutMs: 100 }).catch(() => null)
}
