import type { Scenario } from '@troupe/testkit'
import { programsOn } from './run-programs/scenario.ts'

/** The programs of `run-programs` on the engine in memory. */
export const runProgramsEngine: Scenario = programsOn('run-programs-engine', true)
