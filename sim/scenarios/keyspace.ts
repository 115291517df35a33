import { storeScenario } from '../shared/checks/true-status.ts'
import { rotOneDisk } from '../shared/faults/damage.ts'
import { drainOne, ROWS_ON_DISKS, startDesk, useRows, writeLarge } from '../shared/workloads/keyspace-desk.ts'

/**
 * Keyspace on disks: crashes, partitions, disk errors, flipped bits, drained nodes and large values. Each key is linearizable, and each listing has
 * each key once.
 */
export const keyspace = storeScenario({
  ...ROWS_ON_DISKS,
  name: 'keyspace',
  durationMs: 12_000,
  // With more frequent faults the cluster would hardly start.
  faults: { ...ROWS_ON_DISKS.faults, meanGapMs: 1_500 },
  start: (node) => startDesk(node, node.disk),
  invariant(cluster) {
    rotOneDisk(cluster, { name: 'rows', endMs: 12_000 })
    return null
  },
  client(client) {
    const draw = client.random.below(600)
    if (draw < 2) return drainOne(client)
    return draw === 2 ? writeLarge(client) : useRows(client)
  },
})
