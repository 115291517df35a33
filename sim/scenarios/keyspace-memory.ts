import { storeScenario } from '../shared/checks/true-status.ts'
import { SITE } from '../shared/faults/network.ts'
import { disturbOneAtATime } from '../shared/faults/one-at-a-time.ts'
import {
  answers,
  isWhole,
  KEYSPACE_CHECKERS,
  readRows,
  startDesk,
  stopInOrder,
  useRows,
} from '../shared/workloads/keyspace-desk.ts'

const DURATION_MS = 25_000

/** Keyspace in memory: one node at a time crashes, stops, pauses or is cut off. No acknowledged write is lost. */
export const keyspaceMemory = storeScenario({
  name: 'keyspace-memory',
  nodes: { min: 3, max: 5 },
  clients: 3,
  durationMs: DURATION_MS,
  convergeMs: 30_000,
  thinkMs: 200,
  faults: { kinds: ['reset', 'clock', 'narrow-link', 'distant'] },
  network: SITE,
  start: (node) => startDesk(node, null),
  client: useRows,
  invariant(cluster) {
    disturbOneAtATime(cluster, { endMs: DURATION_MS, calmMs: 1_000, isRecovered: isWhole, stop: stopInOrder })
    return null
  },
  converged: answers,
  settle: readRows,
  checkers: KEYSPACE_CHECKERS,
})
