import { ProbeError, type Stepper } from './probe.ts'

/**
 * Returns the result of `work`. Advances time in steps of 1 ms until it has settled.
 *
 * @param withinMs maximum time to advance. Default 10,000
 * @throws {ProbeError} when it has not settled by then; otherwise the error of `work`
 */
export async function within<T>(time: Stepper, work: Promise<T>, withinMs = 10_000): Promise<T> {
  let settled = false
  const settle = (): void => {
    settled = true
  }
  work.then(settle, settle)
  await time.advance(0)
  for (let waitedMs = 0; !settled && waitedMs < withinMs; waitedMs++) await time.advance(1)
  if (!settled) throw new ProbeError(`the promise did not settle within ${withinMs} ms`)
  return work
}
