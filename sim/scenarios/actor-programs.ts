import { type Scenario, scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { runEverywhere } from './actor-programs/director.ts'

/**
 * A generated program of plain actors runs locally, in a thread, on another node and in a page, directly or behind a router. Each
 * request gets its own answer, and runs once.
 */
export const actorPrograms: Scenario = scenario({
  name: 'actor-programs',
  nodes: 1,
  // All machines stay healthy. The program starts its own ones, in `settle`.
  faults: false,
  network: SITE,
  durationMs: 1,
  convergeMs: 3_600_000,
  start: (node) => node.createSystem(),
  settle: runEverywhere,
})
