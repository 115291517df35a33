/** The assertions that contract suites use. AVA's `t` has them. */
export interface Assertions {
  /** Fails unless `Object.is` holds for both. */
  is(actual: unknown, expected: unknown, message?: string): void
  /** Fails unless both have the same structure. */
  deepEqual(actual: unknown, expected: unknown, message?: string): void
  /** Fails unless `actual` is `true`. */
  true(actual: unknown, message?: string): void
}

/** Declares a test; `skip` declares one that is listed but does not run. AVA's `test` fits. */
export interface TestFunction {
  (title: string, run: (t: Assertions) => Promise<void>): void
  skip(title: string, run: (t: Assertions) => Promise<void>): void
}

/** The `test` of AVA, Vitest or `node:test`, or any {@link TestFunction}. */
export interface TestRunner {
  (title: string, run: (context?: Assertions | object) => Promise<void>): void
  skip(title: string, run: (context?: Assertions | object) => Promise<void>): void
}

/** Gives each test the assertions of its runner, because AVA fails a test that uses none. Other runners get those of Node. */
export function withAssertions(test: TestRunner): TestFunction {
  const adapted =
    (run: (t: Assertions) => Promise<void>) =>
    (context?: unknown): Promise<void> =>
      run(hasAssertions(context) ? context : nodeAssertions())
  const declare: TestFunction = (title, run) => void test(title, adapted(run))
  declare.skip = (title, run) => void test.skip(title, adapted(run))
  return declare
}

function hasAssertions(context: unknown): context is Assertions {
  return typeof context === 'object' && context !== null && ['is', 'deepEqual', 'true'].some((name) => name in context)
}

interface Host {
  readonly process?: {
    getBuiltinModule?(name: 'node:assert'): Record<'strictEqual' | 'deepStrictEqual', Assertions['is']>
  }
}

/** An import of `node:assert` would keep the suites out of browsers. */
function nodeAssertions(): Assertions {
  const assert = (globalThis as Host).process?.getBuiltinModule?.('node:assert')
  if (assert === undefined)
    throw new TypeError('a contract suite needs assertions; outside of Node, pass each test { is, deepEqual, true }')
  return {
    is: assert.strictEqual,
    deepEqual: assert.deepStrictEqual,
    true: (actual, message) => assert.strictEqual(actual, true, message),
  }
}
