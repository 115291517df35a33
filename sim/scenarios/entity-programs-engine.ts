import { storeScenario } from '../shared/checks/true-status.ts'
import { startEngineNode } from './entity-programs/director.ts'
import { PROGRAMS } from './entity-programs/scenario.ts'

/** The programs of `entity-programs` on the engine in memory, which also has outages, loses answers and delays queries. */
export const entityProgramsEngine = storeScenario({
  ...PROGRAMS,
  name: 'entity-programs-engine',
  start: startEngineNode,
})
