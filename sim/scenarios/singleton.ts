import { scenario } from '@troupe/testkit'
import { agree } from '../shared/checks/members.ts'
import { oneAtATime } from '../shared/checks/singleton-laws.ts'
import { askDesk, enter, fallSilent, stay } from '../shared/workloads/singletons.ts'

/**
 * Singleton: crashes, pauses and partitions. A fenced resource accepts one instance at a time, and in the end there is
 * one (law 16).
 */
export const singleton = scenario({
  name: 'singleton',
  nodes: { min: 3, max: 5 },
  durationMs: 15_000,
  convergeMs: 30_000,
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  faults: { kinds: ['crash', 'pause', 'partition', 'clog', 'reset'] },
  start: (node) => enter(node, { failsOneIn: 40, maxRestarts: 1_000, workMs: 0 }),
  converged(cluster) {
    stay(cluster)
    return agree(cluster)
  },
  async settle(cluster) {
    await askDesk(cluster)
    fallSilent(cluster)
  },
  checkers: [oneAtATime],
})
