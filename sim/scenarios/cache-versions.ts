import type { Scenario } from '@troupe/testkit'
import { cachesUnder } from './distributed-caches.ts'

/**
 * Distributed cache whose nodes return from each crash with any `version`, or none: pauses, partitions and wrong clocks too. Each
 * client reads only values of its own version, and none that is older than an acknowledged write of any version.
 */
export const cacheVersions: Scenario = cachesUnder(
  'cache-versions',
  ['crash', 'pause', 'partition', 'clog', 'reset', 'clock', 'slow'],
  false,
  [0, 1, 2],
)
