import type { Scenario } from '@troupe/testkit'
import { candidates } from '../shared/workloads/candidates.ts'

/**
 * Resource with a fence: candidates are paused, so two may be active at once. It accepts nothing from an older epoch.
 */
export const fencedResource: Scenario = candidates(
  'fenced-resource',
  ['pause', 'slow', 'clock', 'partition', 'clog', 'reset'],
  { oneAtATime: false, inOrder: true },
)
