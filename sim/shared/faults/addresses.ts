import type { Random, Transport } from '@troupe/core'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { shuffled } from './sides.ts'

/** For each node, the addresses that its resolver maps to another process. */
class Resolvers {
  readonly wrong = new Map<string, Map<string, string>>()
}

const resolvers = (): Resolvers => new Resolvers()

/** The transport of a node whose dials {@link swapAddresses} can misdirect. Pass it to `createSystem`. */
export function resolving(node: SimulatedNode): Transport {
  const { name, transport } = node
  const { wrong } = node.outside(resolvers)
  return {
    name: transport.name,
    listen: (...all) => transport.listen(...all),
    dial: (address, signal) => transport.dial(wrong.get(name)?.get(address) ?? address, signal),
    close: () => transport.close(),
  }
}

/**
 * Swaps two addresses in the resolver of one node, as a stale cache does after two machines were replaced. One of them may be its own.
 * The node loses its links to both. The other nodes can still dial it, so no member has a reason to be marked as down.
 *
 * @param others further addresses, such as those of another cluster
 * @returns ends the fault
 */
export function swapAddresses(
  { nodes, network }: Pick<SimulatedCluster, 'nodes' | 'network'>,
  random: Random,
  others: readonly string[] = [],
): () => void {
  const running = [...nodes.values()]
  const node = running[random.below(Math.max(1, running.length))]
  // With two wrong resolvers, two nodes may have no way to each other.
  if (node === undefined || node.outside(resolvers).wrong.size > 0) return () => {}
  const { wrong } = node.outside(resolvers)
  const [one, other] = shuffled(random, [node.address, ...node.others, ...others]) as [string, string]
  wrong.set(
    node.name,
    new Map([
      [one, other],
      [other, one],
    ]),
  )
  node.note('swapped', [one, other])
  for (const { name, address } of running)
    if (name !== node.name && [one, other].includes(address)) network.reset(node.name, name)
  return () => void wrong.delete(node.name)
}
