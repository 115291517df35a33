import { diskRaftStorage } from '@troupe/strategies/consensus'
import { counterInterval, scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { add, readSums, startSum } from '../shared/workloads/raft-sum.ts'

const MEMBERS = ['n1', 'n2', 'n3'] as const

/**
 * Raft clients that repeat each addition until it is answered: crashes, pauses and partitions. Each addition is applied
 * once.
 */
export const raftSessions = scenario({
  name: 'raft-sessions',
  nodes: MEMBERS,
  clients: 4,
  durationMs: 5_000,
  convergeMs: 20_000,
  thinkMs: 20,
  faults: { kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow'], meanGapMs: 300 },
  network: SITE,
  start(node) {
    const storage = diskRaftStorage(node.disk, 'raft', { segmentBytes: 16_384 })
    return startSum(node, { members: MEMBERS, storage, snapshotEvery: 30 })
  },
  client: (client) => add(client, 2_000),
  settle: readSums,
  checkers: [counterInterval()],
})
