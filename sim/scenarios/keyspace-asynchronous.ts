import { Asynchronous } from '@troupe/strategies/replication'
import { storeScenario } from '../shared/checks/true-status.ts'
import { disturbOneAtATime } from '../shared/faults/one-at-a-time.ts'
import { isWhole, ROWS_ON_DISKS, startDesk, stopInOrder } from '../shared/workloads/keyspace-desk.ts'
import { haveSameRows, keepsOlderRows, listRows, writeOrList } from '../shared/workloads/lossy-rows.ts'

const DURATION_MS = 20_000

/**
 * Keyspace with a primary that does not wait for its backup: one node at a time crashes, stops, pauses or is cut off. Only
 * writes of those seconds are lost, and no answer lacks another one for more than 5 s.
 */
export const keyspaceAsynchronous = storeScenario({
  ...ROWS_ON_DISKS,
  name: 'keyspace-asynchronous',
  clients: 3,
  durationMs: DURATION_MS,
  thinkMs: 200,
  faults: { kinds: ['clock', 'narrow-link', 'distant'] },
  start: (node) => startDesk(node, node.disk, new Asynchronous()),
  client: writeOrList,
  invariant(cluster) {
    disturbOneAtATime(cluster, { endMs: DURATION_MS, calmMs: 8_000, isRecovered: isWhole, stop: stopInOrder })
    return null
  },
  converged: haveSameRows,
  settle: listRows,
  checkers: [keepsOlderRows(true)],
})
