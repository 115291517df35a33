import type { ExecutionContext } from 'ava'

const TRIES = 5

/**
 * Asserts that one of five measurements of real time is below a limit. A busy machine may spoil some of them, and a fault
 * spoils all. Only the measurement is repeated: an assertion in `measure` fails the test.
 *
 * @param measure returns a duration, or a ratio of durations
 */
export async function anyOf(
  t: ExecutionContext,
  limit: number,
  measure: () => number | Promise<number>,
): Promise<void> {
  const measured: number[] = []
  while (measured.length < TRIES) {
    const value = await measure()
    if (value < limit) return void t.pass()
    measured.push(value)
  }
  t.fail(`no measurement is below ${limit}: ${measured.join(', ')}`)
}
