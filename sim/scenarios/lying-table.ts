import { storeScenario } from '../shared/checks/true-status.ts'
import { lieAndFailOver, lyingRowsOf } from '../shared/faults/damage.ts'
import { ROWS_ON_DISKS, startDesk } from '../shared/workloads/keyspace-desk.ts'

const DURATION_MS = 15_000

/**
 * Keyspace on disks: the table of a follower hides or changes a row, and then the leader crashes. The replica is rebuilt before it can
 * lead, so each key stays linearizable.
 */
export const lyingTable = storeScenario({
  ...ROWS_ON_DISKS,
  name: 'lying-table',
  nodes: { min: 3, max: 3 },
  durationMs: DURATION_MS,
  faults: { kinds: [] },
  start: (node) =>
    startDesk(node, node.disk, undefined, { shards: 1, maxShardBytes: 2 ** 30, rows: lyingRowsOf(node) }),
  invariant(cluster) {
    lieAndFailOver(cluster, { name: 'rows', endMs: DURATION_MS })
    return null
  },
})
