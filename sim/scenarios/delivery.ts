import { scenario } from '@troupe/testkit'
import { effectivelyOnce, shopIsOpen, trade, tradeGoesOn } from '../shared/workloads/deliveries.ts'

/**
 * Producers and a consumer: crashes, partitions and disk errors. Messages are handled in order, none is lost, and only
 * a restart of the consumer repeats one.
 */
export const delivery = scenario({
  name: 'delivery',
  nodes: { min: 2, max: 4 },
  durationMs: 10_000,
  convergeMs: 30_000,
  network: {
    minLatencyMs: 1,
    meanLatencyMs: 20,
    longTail: { oneIn: 50, maxMs: 300 },
    resetPerMillion: 8_000,
    reconnectMs: 50,
    detectMs: 150,
  },
  faults: {
    kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow', 'slow-disk', 'disk-errors'],
    meanGapMs: 700,
  },
  start: trade,
  converged: shopIsOpen,
  settle: tradeGoesOn,
  checkers: [effectivelyOnce],
})
