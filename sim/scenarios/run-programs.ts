import { type Scenario, scenario } from '@troupe/testkit'
import { Director, startNode } from './run-programs/director.ts'

/** Generated programs of starts, signals, operators' actions, outages and restarts agree with the table of a run's states, on both stores. */
export const runPrograms: Scenario = scenario({
  name: 'run-programs',
  nodes: 1,
  // The program has its own faults. It runs in `settle`.
  faults: false,
  durationMs: 1,
  convergeMs: 900_000,
  start: startNode,
  settle: (cluster) => new Director(cluster).run(),
})
