import test, { type ExecutionContext } from 'ava'

/** Whether this is `npm run test:slow`, which has minutes; `npm test` has seconds. */
export const isSlow: boolean = process.env.TROUPE_TEST_SLOW === '1'

/** The share of the additional rounds that CI makes, which has to judge a change within its time. */
const SHARE = process.env.CI ? 0.05 : 1

/** How many seeds, runs or rounds: a few in `npm test`, many in the slow suite, and some in CI. */
export function times(few: number, many: number): number {
  return isSlow ? Math.round(few + SHARE * (many - few)) : few
}

/**
 * A test of the slow suite alone, one at a time: an expensive one whose subject has quick tests too. In `npm test` the
 * runner counts it as waiting, by the end of its title.
 */
export function slowTest(title: string, run: (t: ExecutionContext) => void | Promise<void>): void {
  if (isSlow) test.serial(title, run)
  else test.skip(`${title} [npm run test:slow]`, run)
}
