import { Adaptive } from './adaptive.ts'
import { Arc } from './arc.ts'
import { Fifo } from './fifo.ts'
import { Lfu } from './lfu.ts'
import { Lru } from './lru.ts'
import type { EvictionPolicy } from './policy.ts'
import { S3Fifo } from './s3-fifo.ts'
import { Sieve } from './sieve.ts'
import { WTinyLfu } from './w-tinylfu.ts'

/** The names of the built-in policies, as for a setting. docs/caching.md says which one fits which load. */
export type EvictionPolicyName = 'adaptive' | 'lru' | 'lfu' | 'fifo' | 'sieve' | 's3-fifo' | 'arc' | 'w-tinylfu'

/** Functions that make a policy, because each cache needs its own. */
export const evictionPolicies: Readonly<Record<EvictionPolicyName, () => EvictionPolicy>> = {
  adaptive: () => new Adaptive(),
  lru: () => new Lru(),
  lfu: () => new Lfu(),
  fifo: () => new Fifo(),
  sieve: () => new Sieve(),
  's3-fifo': () => new S3Fifo(),
  arc: () => new Arc(),
  'w-tinylfu': () => new WTinyLfu(),
}
