import { sharedRaftLog } from '@troupe/strategies/consensus'
import { linearizable, registerModel, scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { actOnRegisters, haveAll, readAll, startMember } from '../shared/workloads/raft-registers.ts'

const MEMBERS = ['n1', 'n2', 'n3'] as const

/**
 * Raft group that rests between requests: crashes, pauses, partitions and disk errors. It wakes for each request, and
 * every history is linearizable.
 */
export const raftRest = scenario({
  name: 'raft-rest',
  nodes: MEMBERS,
  clients: 3,
  durationMs: 20_000,
  convergeMs: 20_000,
  thinkMs: 600,
  faults: {
    kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow', 'clock', 'disk-errors'],
    meanGapMs: 1_000,
  },
  network: SITE,
  start(node) {
    const storage = sharedRaftLog(node.disk, { name: 'node', segmentBytes: 4_096 }).storage('registers')
    return startMember(node, { members: MEMBERS, storage, snapshotEvery: 20, restAfterMs: 50 })
  },
  client: actOnRegisters,
  converged: (cluster) => haveAll(cluster, MEMBERS.length),
  settle: readAll,
  checkers: [linearizable(registerModel())],
})
