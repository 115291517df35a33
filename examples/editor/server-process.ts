import type { ExecutionContext } from 'ava'
import { type ClusterProcess, startProcesses } from 'troupe/server'

export const PASSWORD = 'grüner Tee'

/** Starts `main.ts` in that many processes, which end with the test. */
export async function startServers(t: ExecutionContext, count: number): Promise<readonly ClusterProcess[]> {
  // A single server runs without seeds, as it does by default.
  const env = { PASSWORD, ...(count === 1 && { SEEDS: '' }) }
  const cluster = await startProcesses(new URL('main.ts', import.meta.url), count, { env, log: false })
  t.teardown(() => cluster.stop())
  return cluster.processes
}
