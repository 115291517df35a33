import type { Scenario } from '@troupe/testkit'
import { programsOn } from './run-programs/scenario.ts'

/** Generated programs agree with the table of a run's states, and generated functions with a twin that is never evicted or restarted. */
export const runPrograms: Scenario = programsOn('run-programs', false)
