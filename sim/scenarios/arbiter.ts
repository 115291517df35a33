import { type ArbiterOptions, diskRaftStorage } from '@troupe/strategies/consensus'
import { linearizable, registerModel, type SimulatedNode, scenario } from '@troupe/testkit'
import { DistantViews } from '../shared/faults/distant-views.ts'
import { SITE } from '../shared/faults/network.ts'
import { actOnRegisters, haveAll, readByClient, startMember } from '../shared/workloads/raft-registers.ts'

const MEMBERS = ['n1', 'n2', 'n3'] as const
const drawn = (): { acks?: ArbiterOptions['acks'] } => ({})

/** Returns the acknowledgements that this run needs, drawn by its first node. */
function acksOf(node: SimulatedNode): ArbiterOptions['acks'] {
  const shared = node.outside(drawn)
  shared.acks ??= ([1, 2, 'all'] as const)[node.random.below(3)]!
  return shared.acks
}

/**
 * Raft group with an arbiter: crashes, pauses, partitions and disk errors, with any number of acknowledgements. Every
 * history is linearizable.
 */
export const arbiter = scenario({
  name: 'arbiter',
  nodes: MEMBERS,
  clients: 5,
  durationMs: 8_000,
  convergeMs: 20_000,
  thinkMs: 20,
  faults: {
    kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow', 'clock', 'slow-disk', 'disk-errors'],
    meanGapMs: 500,
  },
  network: SITE,
  start(node) {
    const storage = diskRaftStorage(node.disk, 'raft', { segmentBytes: 4_096 })
    const arbiter = { views: new DistantViews(node), acks: acksOf(node) }
    return startMember(node, { members: MEMBERS, storage, snapshotEvery: 20, arbiter })
  },
  client: actOnRegisters,
  converged: (cluster) => haveAll(cluster, MEMBERS.length),
  settle: readByClient,
  checkers: [linearizable(registerModel())],
})
