import { diskRaftStorage } from '@troupe/strategies/consensus'
import { linearizable, registerModel, scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { actOnRegisters, haveAll, readAll, startMember } from '../shared/workloads/raft-registers.ts'

const MEMBERS = ['n1', 'n2', 'n3', 'n4', 'n5'] as const

/**
 * Raft group of five with snapshots of several messages: crashes, pauses, partitions and disk errors. Every history is
 * linearizable.
 */
export const raftLarge = scenario({
  name: 'raft-large',
  nodes: MEMBERS,
  clients: 3,
  durationMs: 5_000,
  convergeMs: 30_000,
  thinkMs: 20,
  faults: {
    kinds: ['crash', 'pause', 'partition', 'reset', 'slow', 'slow-disk', 'disk-errors'],
    maxDown: 2,
    meanGapMs: 400,
  },
  network: SITE,
  start: (node) =>
    startMember(
      node,
      {
        members: MEMBERS,
        storage: diskRaftStorage(node.disk, 'raft', { segmentBytes: 4_096 }),
        snapshotEvery: 10,
        reads: 'lease',
      },
      true,
    ),
  client: actOnRegisters,
  converged: (cluster) => haveAll(cluster, MEMBERS.length),
  settle: readAll,
  checkers: [linearizable(registerModel())],
})
