import type { ExecutionContext } from 'ava'
import { type ClusterProcess, startProcesses } from 'troupe/server'

export const PASSWORD = 'grüner Tee'

/** Starts `main.ts` in that many processes, which end with the test. */
export async function startServers(t: ExecutionContext, count: number): Promise<readonly ClusterProcess[]> {
  const cluster = await startProcesses(new URL('main.ts', import.meta.url), count, { env: { PASSWORD }, log: false })
  t.teardown(() => cluster.stop())
  return cluster.processes
}
