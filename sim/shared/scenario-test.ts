/** Runs a scenario as a test. */

import { isGate, isSlow } from '@troupe/test-tools/slow-suite'
import { assertNoViolations, explore, type Scenario } from '@troupe/testkit'
import type { ExecutionContext } from 'ava'
import { constantName } from '../../packages/cli/src/simulation/scenario-file.ts'

/** The scenarios of data, workflows, queues and the whole path. */
const WITH_STORE =
  /^(bad-day|entit|job-programs|keyspace|listed-groups|operator-mistakes|outbox|queues|quiet-failures|rewind-engine|run-programs|whole-path|workflows)/

/** Seeds for each test. Those of the gate are the first ones of the slow suite. `npm run sim -- pair-order --seeds 1000` runs more. */
export function seedsOf(name: string): number {
  // A run takes a tenth of a second, and tries only a few of the combinations.
  if (name === 'actor-programs') return isSlow ? (isGate ? 60 : 500) : 3
  // A run of `files` simulates several minutes.
  if (!isSlow || isGate || name === 'files') return 1
  return WITH_STORE.test(name) ? 20 : 3
}

/** Whether a run of this scenario takes seconds. */
export function isCostly(name: string): boolean {
  return name === 'files' || WITH_STORE.test(name)
}

/** These scenarios take half of the time, so keyspaces.test.ts runs them in a thread of their own. */
export function isOfKeyspaces(name: string): boolean {
  return name.startsWith('keyspace') || name === 'quiet-failures'
}

/**
 * @param from names the seeds, as `npm run sim -- NAME --from` does
 * @param recheckOneIn one seed in so many runs twice, to check that only the seed decides
 */
export async function passes(t: ExecutionContext, name: string, from: string, recheckOneIn: number): Promise<void> {
  const scenario: Scenario | undefined = (await import(`../scenarios/${name}.ts`))[constantName(name)]
  if (scenario === undefined) return t.fail(`sim/scenarios/${name}.ts must export a scenario as ${constantName(name)}`)

  const exploration = await explore(scenario, { seeds: seedsOf(name), from, recheckOneIn })

  t.notThrows(() => assertNoViolations(exploration))
}
