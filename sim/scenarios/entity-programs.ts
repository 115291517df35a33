import { storeScenario } from '../shared/checks/true-status.ts'
import { PROGRAMS } from './entity-programs/scenario.ts'

/**
 * Generated programs of entities: lost answers, crashes, moves, splits, eviction and updates. Each run agrees with a
 * reference model, and keeps the laws E1 to E15.
 */
export const entityPrograms = storeScenario(PROGRAMS)
