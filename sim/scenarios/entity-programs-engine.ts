import { scenario } from '@troupe/testkit'
import { startEngineNode } from '../entity-programs/director.ts'
import { entityPrograms } from './entity-programs.ts'

/** The programs of `entity-programs` on the engine in memory, which also has outages, loses answers and delays queries. */
export const entityProgramsEngine = scenario({
  ...entityPrograms,
  name: 'entity-programs-engine',
  start: startEngineNode,
})
