import type { TestRunner } from '@troupe/core/testing'
import { withAssertions } from '@troupe/core/testing/internal'

/** Checks by the title of their rule. A check returns how the rule is broken, or null. */
export type Rules<S> = Readonly<Record<string, (subject: S) => string | null>>

/** Declares one test for each rule. An error of the subject breaks the rule too. */
export function testRules<S>(runner: TestRunner, name: string, rules: Rules<S>, subject: S): void {
  const test = withAssertions(runner)
  for (const [title, check] of Object.entries(rules))
    test(`${name}: ${title}`, async (t) => {
      const problem = problemOf(() => check(subject))
      t.true(problem === null, `"${name}" breaks the rule "${title}": ${problem}`)
    })
}

function problemOf(check: () => string | null): string | null {
  try {
    return check()
  } catch (error) {
    return `it threw ${error instanceof Error ? error.stack : String(error)}`
  }
}
