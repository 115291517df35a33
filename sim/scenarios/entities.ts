import type { Scenario } from '@troupe/testkit'
import { storeScenario } from '../shared/checks/true-status.ts'
import { compactSometimes, rotOneDisk } from '../shared/faults/damage.ts'
import { BAD_LINKS, SITE } from '../shared/faults/network.ts'
import {
  drainOne,
  ENTITY_CHECKERS,
  reachEntities,
  readEntities,
  startEntities,
  useEntities,
} from '../shared/workloads/entity-desk.ts'

/**
 * Entities: crashes, pauses, partitions, disk errors, flipped bits and drained nodes. Each key behaves like one object, and no alarm
 * is lost.
 */
export const entities: Scenario = storeScenario(entitiesFor(12_000))

export function entitiesFor(durationMs: number): Scenario {
  return {
    name: 'entities',
    nodes: { min: 3, max: 5 },
    clients: 4,
    durationMs,
    convergeMs: 30_000,
    thinkMs: 100,
    faults: {
      // No 'clock' faults: alarms use the wall clock, so one that is set back would delay the end of the run.
      kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow', 'slow-disk', 'disk-errors', ...BAD_LINKS],
      // With more frequent faults the cluster would hardly start.
      meanGapMs: 1_500,
    },
    network: SITE,
    start: (node) => startEntities(node, node.disk),
    client: (client) => (client.random.below(300) === 0 ? drainOne(client) : useEntities(client)),
    invariant(cluster) {
      rotOneDisk(cluster, { name: 'cells', endMs: durationMs })
      compactSometimes(cluster, durationMs)
      return null
    },
    converged: reachEntities,
    settle: readEntities,
    checkers: ENTITY_CHECKERS,
  }
}
