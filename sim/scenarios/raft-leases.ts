import { diskRaftStorage } from '@troupe/strategies/consensus'
import { linearizable, registerModel, scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { actOnRegisters, readAll, startMember } from '../shared/workloads/raft-registers.ts'

const MEMBERS = ['n1', 'n2', 'n3'] as const

/** Raft group with lease reads: crashes, pauses, partitions and wrong clocks. No read misses an acknowledged write. */
export const raftLeases = scenario({
  name: 'raft-leases',
  nodes: MEMBERS,
  clients: 4,
  durationMs: 5_000,
  convergeMs: 20_000,
  thinkMs: 10,
  faults: { kinds: ['crash', 'pause', 'partition', 'clog', 'slow', 'clock'], meanGapMs: 300 },
  network: SITE,
  start(node) {
    const storage = diskRaftStorage(node.disk, 'raft', { segmentBytes: 4_096 })
    return startMember(node, { members: MEMBERS, storage, snapshotEvery: 50, reads: 'lease', restAfterMs: 0 })
  },
  client: actOnRegisters,
  settle: readAll,
  checkers: [linearizable(registerModel())],
})
