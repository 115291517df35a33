import { storeScenario } from '../shared/checks/true-status.ts'
import { faultyEngine } from '../shared/faults/engine.ts'
import { BAD_LINKS } from '../shared/faults/network.ts'
import { ROWS_ON_DISKS, startEngineDesk } from '../shared/workloads/keyspace-desk.ts'

/**
 * Keyspace on the engine in memory: crashes, partitions, outages, lost answers and delayed queries. Each key is linearizable, and each
 * listing has each key once.
 */
export const keyspaceEngine = storeScenario({
  ...ROWS_ON_DISKS,
  name: 'keyspace-engine',
  nodes: { min: 1, max: 4 },
  faults: { kinds: ['crash', 'pause', 'partition', 'reset', 'slow', 'clock', ...BAD_LINKS] },
  start: (node) => startEngineDesk(node, faultyEngine(node, 8_000, 2_000)),
})
