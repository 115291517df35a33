import { scenario } from '@troupe/testkit'
import { agree } from '../shared/checks/members.ts'
import { withTrueStatus } from '../shared/checks/true-status.ts'
import { BAD_LINKS, SITE } from '../shared/faults/network.ts'
import { auditQueue, POISONED_DRAIN_MS, startQueue, useQueue } from '../shared/workloads/queue-desk.ts'

const faultyQueue = scenario({
  name: 'queues',
  nodes: { min: 1, max: 4 },
  clients: 2,
  durationMs: 10_000,
  convergeMs: 60_000,
  thinkMs: 300,
  faults: {
    // No 'clock' faults: a step of the wall clock shortens leases and delays, which the laws measure in true time.
    kinds: ['crash', 'stop', 'pause', 'partition', 'clog', 'reset', 'slow', 'slow-disk', 'disk-errors', ...BAD_LINKS],
    meanGapMs: 1_200,
    afterMs: 1_500,
  },
  network: SITE,
  start: startQueue,
  client: useQueue,
  converged: agree,
  settle: auditQueue,
})

/**
 * A queue on the embedded store or an engine: crashes, pauses, partitions, stops, and jobs that fail, hang or end their
 * process. Each run keeps the laws Q1 to Q9.
 */
export const queues = withTrueStatus(faultyQueue, POISONED_DRAIN_MS)
