import type { Runtime } from '@troupe/core'
import { isInGrace } from '@troupe/core/internal/kernel'
import { ProbeError, type Stepper } from './probe.ts'

/** A stop with `stopTimeoutMs: Infinity` must still fail its test. */
const MAX_GRACE_MS = 60_000

/**
 * Returns the result of `work`. Advances time in steps of 1 ms until it has settled.
 *
 * @param withinMs maximum time to advance. Default 10,000. The time in which a stop waits for entity jobs and steps does not count
 * @throws {ProbeError} when it has not settled by then; otherwise the error of `work`
 */
export async function within<T>(time: Stepper, work: Promise<T>, withinMs = 10_000): Promise<T> {
  let settled = false
  const settle = (): void => {
    settled = true
  }
  work.then(settle, settle)
  await time.advance(0)
  const { clock } = time as Partial<Runtime>
  for (let [waitedMs, graceMs] = [0, 0]; !settled && waitedMs < withinMs + graceMs; waitedMs++) {
    if (clock !== undefined && isInGrace(clock) && graceMs < MAX_GRACE_MS) graceMs++
    await time.advance(1)
  }
  if (!settled) throw new ProbeError(`the promise did not settle within ${withinMs} ms`)
  return work
}
