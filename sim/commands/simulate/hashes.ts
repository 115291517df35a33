import { isMainThread, Worker } from 'node:worker_threads'
import { type Scenario, simulate } from '@troupe/testkit'
import { parseSeed, Sweep } from '@troupe/testkit/internal'
import { scenarioOf } from '../../../packages/cli/src/simulation/worker.ts'

/** Duration of the faults in each run, in virtual ms: long enough for all kinds. */
const HORIZON_MS = 5_000

/**
 * A program that prints the hashes of runs, one per line: `[--thread] FROM COUNT ROUNDS`. With `--thread` it runs in a
 * worker thread. Each further round repeats all runs.
 *
 * @param load loads the file of the scenario
 * @param name constant to use if the file exports several
 */
export async function printHashes(load: () => Promise<Readonly<Record<string, unknown>>>, name: string): Promise<void> {
  const [first, ...rest] = process.argv.slice(2)
  if (first === '--thread' && isMainThread) {
    new Worker(process.argv[1]!, { argv: rest })
    return
  }
  const [from, count, rounds] = first === '--thread' ? rest : [first, ...rest]
  const scenario = scenarioOf(await load(), name)
  if (typeof scenario === 'string') throw new Error(scenario)
  for (let round = 0; round < Number(rounds); round++) {
    const sweep = new Sweep(Number(count), parseSeed(from!), 'never')
    for (let next = sweep.next(); next !== null; next = sweep.next()) console.log(await hashOf(scenario, next.seed))
  }
}

async function hashOf(scenario: Scenario, seed: number | string): Promise<string> {
  const durationMs = Math.min(HORIZON_MS, scenario.durationMs ?? HORIZON_MS)
  return (await simulate({ scenario, seed, durationMs })).hash
}
