import type { Scenario } from '@troupe/testkit'
import { candidates } from '../shared/workloads/candidates.ts'

/** Active-passive group with a lease: partitions and broken links. At most one candidate is active at a time. */
export const activePassive: Scenario = candidates('active-passive', ['partition', 'clog', 'reset'], {
  oneAtATime: true,
  inOrder: true,
})
