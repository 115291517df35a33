import { storeScenario } from '../shared/checks/true-status.ts'
import { BAD_LINKS, SITE } from '../shared/faults/network.ts'
import {
  COLUMN_CHECKERS,
  columnsAnswer,
  readColumns,
  startColumnDesk,
  useColumns,
} from '../shared/workloads/column-desk.ts'

/**
 * Keyspace partitioned by a column: crashes, pauses, partitions, and changes that move rows. Each row is in exactly one
 * place.
 */
export const keyspaceColumns = storeScenario({
  name: 'keyspace-columns',
  nodes: { min: 3, max: 5 },
  clients: 4,
  durationMs: 10_000,
  convergeMs: 30_000,
  thinkMs: 100,
  faults: { kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow', 'clock', 'slow-disk', ...BAD_LINKS] },
  network: SITE,
  start: startColumnDesk,
  client: useColumns,
  converged: columnsAnswer,
  settle: readColumns,
  checkers: COLUMN_CHECKERS,
})
