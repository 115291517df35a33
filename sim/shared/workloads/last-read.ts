import type { SimulatedCluster } from '@troupe/testkit'

/** Reads a register after all faults, until there is an answer: older messages may still delay it. */
export async function lastRead(
  cluster: SimulatedCluster,
  key: string,
  read: () => Promise<number | null>,
): Promise<void> {
  while ((await cluster.operation('read', { key, read: true }, read)) === undefined) await cluster.sleep(100)
}
