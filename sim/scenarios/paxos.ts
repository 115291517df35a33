import { linearizable, registerModel, type Scenario } from '@troupe/testkit'
import { onDisk, paxosRegisters } from '../shared/workloads/paxos-registers.ts'

/** Paxos registers: crashes, upgrades, pauses, partitions and disk errors. Every history is linearizable. */
export const paxos: Scenario = paxosRegisters(
  'paxos',
  {
    kinds: ['crash', 'upgrade', 'pause', 'partition', 'clog', 'reset', 'slow', 'clock', 'slow-disk', 'disk-errors'],
    versions: ['next'],
    meanGapMs: 200,
  },
  onDisk,
  [linearizable(registerModel())],
)
