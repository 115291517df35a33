import type { FaultKind } from '@troupe/testkit'
import type { LinkModel } from '@troupe/transport-memory/simulated'

/** Links that stay slow or broken for long, and announce nothing. */
export const BAD_LINKS: readonly FaultKind[] = ['narrow-link', 'distant', 'broken-link']

/** Links within one site, with a slow frame at times. A time-out of some 100 ms there means another fault. */
export const SITE: LinkModel = {
  minLatencyMs: 0.5,
  meanLatencyMs: 3,
  longTail: { oneIn: 50, maxMs: 60 },
  reconnectMs: 20,
  detectMs: 50,
  clogMs: 200,
}
