import test, { type ExecutionContext } from 'ava'
import { chargedToCaller } from './costs.ts'

/** Whether this is `npm run test:slow`, which has minutes; `npm test` has seconds. */
export const isSlow: boolean = process.env.TROUPE_TEST_SLOW === '1'

/** Whether the slow suite runs in the gate, `.ci/run`, which has to judge a change within its time. */
export const isGate: boolean = process.env.TROUPE_TEST_GATE === '1'

/** The share of the additional rounds that `.ci/run all` makes. */
const SHARE = process.env.CI ? 0.05 : 1

/** How many seeds, runs or rounds: a few in `npm test` and the gate, many in the slow suite, and some in `.ci/run all`. */
export function times(few: number, many: number): number {
  return isSlow && !isGate ? Math.round(few + SHARE * (many - few)) : few
}

/**
 * A test of the slow suite alone, one at a time: an expensive one whose subject has quick tests too. In `npm test` the
 * runner counts it as waiting, by the end of its title.
 */
export function slowTest(title: string, run: (t: ExecutionContext) => void | Promise<void>): void {
  if (isSlow) test.serial(title, chargedToCaller(run))
  else test.skip(`${title} [npm run test:slow]`, run)
}
