import { diskRaftStorage } from '@troupe/strategies/consensus'
import { linearizable, registerModel, scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { actOnRegisters, haveAll, readAll, startMember } from '../shared/workloads/raft-registers.ts'

const MEMBERS = ['n1', 'n2', 'n3'] as const

/** Raft group: crashes, pauses, partitions and disk errors. Every history is linearizable. */
export const raft = scenario({
  name: 'raft',
  nodes: MEMBERS,
  clients: 5,
  durationMs: 5_000,
  convergeMs: 20_000,
  thinkMs: 20,
  faults: {
    kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow', 'clock', 'slow-disk', 'disk-errors'],
    meanGapMs: 300,
  },
  network: SITE,
  start(node) {
    const storage = diskRaftStorage(node.disk, 'raft', { segmentBytes: 4_096 })
    return startMember(node, { members: MEMBERS, storage, snapshotEvery: 20 })
  },
  client: actOnRegisters,
  converged: (cluster) => haveAll(cluster, MEMBERS.length),
  settle: readAll,
  checkers: [linearizable(registerModel())],
})
