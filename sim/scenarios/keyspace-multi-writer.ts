import { counters, MultiWriter } from '@troupe/data'
import { counterInterval } from '@troupe/testkit'
import { storeScenario } from '../shared/checks/true-status.ts'
import { count, drainOne, haveSameSum, ROWS_ON_DISKS, readSum, startDesk } from '../shared/workloads/keyspace-desk.ts'

/**
 * Keyspace with a counter that every copy accepts additions for: crashes, partitions, disk errors and drained nodes.
 * In the end all copies agree, and no acknowledged addition is missing.
 */
export const keyspaceMultiWriter = storeScenario({
  ...ROWS_ON_DISKS,
  name: 'keyspace-multi-writer',
  start: (node) => startDesk(node, node.disk, new MultiWriter({ merge: counters() })),
  client: (client) => (client.random.below(50) === 0 ? drainOne(client) : count(client)),
  converged: haveSameSum,
  async settle(cluster) {
    // A copy whose disk failed reads it again, and then sends what the others lack.
    await cluster.sleep(5_000)
    await readSum(cluster)
  },
  checkers: [counterInterval()],
})
