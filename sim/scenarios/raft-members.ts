import { type ConfigurationChange, diskRaftStorage, type MemberChange } from '@troupe/strategies/consensus'
import { linearizable, registerModel, type SimulatedClient, scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { actOnRegisters, readByClients, someMember, startMember } from '../shared/workloads/raft-registers.ts'

const NODES = ['n1', 'n2', 'n3', 'n4', 'n5'] as const
const TRANSITIONS = ['auto', 'joint', 'manual'] as const

/**
 * Raft group that changes its members and its leader: crashes, pauses and partitions. Every history is linearizable.
 */
export const raftMembers = scenario({
  name: 'raft-members',
  nodes: NODES,
  clients: 3,
  durationMs: 5_000,
  convergeMs: 30_000,
  thinkMs: 20,
  faults: { kinds: ['crash', 'pause', 'partition', 'reset', 'slow'], maxDown: 2, meanGapMs: 300 },
  network: SITE,
  start: (node) =>
    startMember(node, {
      // A later member starts without a configuration, and waits until it is added.
      members: ['n1', 'n2', 'n3'].includes(node.name) ? ['n1', 'n2', 'n3'] : [],
      storage: diskRaftStorage(node.disk, 'raft', { segmentBytes: 4_096 }),
      snapshotEvery: 10,
    }),
  client: (client) =>
    client.name === 'c1' && client.random.below(2) === 0 ? rearrange(client) : actOnRegisters(client),
  settle: readByClients,
  checkers: [linearizable(registerModel())],
})

/** Asks for a membership change or a new leader, like an operator. Ignores a refusal. */
async function rearrange(client: SimulatedClient): Promise<void> {
  const { random, system } = client
  const member = someMember(system, (count) => (count === 0 ? 0 : random.below(count)))
  if (member === undefined) return
  if (random.below(4) === 0) {
    await member.ask('transfer', NODES[random.below(NODES.length)]!, { timeoutMs: 500 }).catch(() => {})
    return
  }
  const change = changeOf(client)
  const members = await member.ask('change', change, { timeoutMs: 1_000 }).catch(() => null)
  if (members !== null) client.note('members', members)
}

function changeOf({ random }: SimulatedClient): ConfigurationChange {
  // Leaves a joint configuration, if there is one.
  if (random.below(3) === 0) return { steps: [], transition: 'auto' }
  const count = 1 + random.below(3)
  const first = random.below(NODES.length)
  const steps = Array.from({ length: count }, (_, i): MemberChange => {
    const kind = random.below(6)
    return { id: NODES[(first + i) % NODES.length]!, to: kind < 4 ? 'voter' : kind === 4 ? 'learner' : 'removed' }
  })
  return { steps, transition: TRANSITIONS[random.below(3)]! }
}
