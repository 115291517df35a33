import type { Scenario } from '@troupe/testkit'
import { ALL_DEFAULTS, scenario } from '../shared/scenario.ts'
import { Director, startNode } from './run-programs/director.ts'

/** Generated programs of starts, signals, operators' actions, outages and restarts agree with the table of a run's states, on both stores. */
export const runPrograms: Scenario = scenario({
  name: 'run-programs',
  // The reference model has the states of runs with `defaults`. The scenario `workflows` covers runs without.
  defaults: ALL_DEFAULTS.filter((release) => release !== undefined),
  nodes: 1,
  // The program has its own faults. It runs in `settle`.
  faults: false,
  durationMs: 1,
  convergeMs: 900_000,
  start: startNode,
  settle: (cluster) => new Director(cluster).run(),
})
