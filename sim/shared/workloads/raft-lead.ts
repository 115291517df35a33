import type { Protocol } from '@troupe/core'
import type { RaftGroup } from '@troupe/strategies/consensus'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'

/** Makes one member after the other the leader, and calls `look`: only a leader answers, from its own state. */
export async function whileEachLeads<O, R, Q, A>(
  cluster: SimulatedCluster,
  group: Protocol<RaftGroup<O, R, Q, A>>,
  look: (node: SimulatedNode) => Promise<void>,
): Promise<void> {
  for (const node of cluster.nodes.values()) {
    while (!(await leads(node, group))) await cluster.sleep(50)
    await look(node)
  }
}

/** Returns whether the node leads. If not, asks for a transfer to it. */
async function leads<O, R, Q, A>(
  { system, name }: SimulatedNode,
  group: Protocol<RaftGroup<O, R, Q, A>>,
): Promise<boolean> {
  const member = system.findAll(group).find(({ id }) => id.startsWith(system.uid))
  if (member === undefined) return false
  const options = { timeoutMs: 200 }
  const status = await member.ask('status', undefined, options).catch(() => null)
  if (status?.role === 'leader') return true
  await member.ask('transfer', name, options).catch(() => false)
  return false
}
