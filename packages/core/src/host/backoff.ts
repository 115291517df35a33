import { power } from './power.ts'

/**
 * Exponential backoff without jitter: `delayMs`, multiplied `steps` times by `factor`, and at most `maxMs`.
 *
 * A caller that counts failures passes its first delay, and the number of earlier failures. A caller that keeps only its previous
 * delay passes that. The two delays that browsers load are written out, because the call would exceed the size limit of their bundle.
 */
export function backoffMs(delayMs: number, maxMs: number, steps = 1, factor = 2): number {
  return Math.min(maxMs, delayMs * power(factor, steps))
}
