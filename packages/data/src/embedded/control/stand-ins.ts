/*
 * Every store node runs a host of every listed type. The replicas belong on the nodes whose programs open the type, because only those
 * run its entities. If they are fewer than `copies`, as many other nodes as are lacking stand in for them. So each shard has a replica
 * on each node that opens the type. The shard map gets three replicas in the same way. A type that no program opens uses
 * all nodes.
 *
 * A single stand-in beside a single node survives no more faults, and its crash stops all writes. So a bystander, such as a gateway, is
 * never the only stand-in.
 */
import { nodesOf, type ShardMap } from '../../shards/shard-map.ts'
import { controlReplicas } from '../placement/rules/replicas.ts'
import { Topology } from '../placement/topology.ts'
import { presentHosts } from './absences.ts'
import type { HostView } from './hosts.ts'

/** Marks the hosts that are not needed as stand-ins. Those without replicas count as nodes that hold none. */
export function withStandIns(map: ShardMap | null, hosts: readonly HostView[]): readonly HostView[] {
  if (map === null || hosts.every(({ isKept }) => !isKept)) return hosts
  const holders = nodesOf(map)
  const usable = presentHosts(map, hosts).filter(({ node }) => !map.draining.includes(node))
  const own = usable.filter(({ isKept }) => !isKept)
  const kept = usable.filter(({ isKept }) => isKept)
  // The program's only node may be restarting.
  if (own.length === 0 && !hasAbsentNodes(map, hosts)) return hosts
  const holding = own.length === 0 ? kept.filter(({ node }) => holders.has(node)).length : 0
  const forShards = Math.max(holding, map.terms.copies - own.length)
  const count = isLoneBystander(holders, own, kept) ? 0 : Math.max(forShards, controlReplicas(0) - own.length)
  const needed = chosen(map, own, kept, count)
  return hosts.map((host) => {
    if (!host.isKept || map.draining.includes(host.node)) return host
    const rank = needed.indexOf(host.node)
    if (rank !== -1) return rank < forShards ? host : { ...host, spared: 'shards' }
    if (holders.has(host.node)) return kept.includes(host) ? { ...host, spared: 'all' } : host
    // A host that is about to get the map may be the only one to which a stopping node can hand over.
    const isArriving = needed.length < count && (host.isArriving || host.isAvailable)
    return { ...host, holdsCopies: false, isAvailable: false, isArriving }
  })
}

/** A bystander keeps the replicas that it has while the other node is absent, because they may be the last ones. */
function isLoneBystander(holders: ReadonlySet<string>, own: readonly HostView[], kept: readonly HostView[]): boolean {
  const [only, second] = kept
  if (only?.isBystander !== true || second !== undefined || own.length > 1) return false
  if (!holders.has(only.node)) return holders.size === 1
  return holders.size === 2 && own.some(({ node }) => holders.has(node))
}

/** Whether a shard has replicas only on stand-ins and absent nodes, although a node could run its entities. */
export function awaitsOwnNode(map: ShardMap, hosts: readonly HostView[]): boolean {
  const usable = presentHosts(map, hosts).filter(({ node }) => !map.draining.includes(node))
  const own = usable.filter(({ isKept }) => !isKept).map(({ node }) => node)
  if (own.length === 0 || own.length === usable.length || own.length >= map.terms.copies) return false
  return map.shards.some(({ copies }) => copies.every(({ node }) => !own.includes(node)))
}

export function hasAbsentNodes(map: ShardMap, hosts: readonly HostView[]): boolean {
  const present = new Set(presentHosts(map, hosts).map(({ node }) => node))
  return [...nodesOf(map)].some((node) => !present.has(node))
}

/** Prefers the nodes that have the replicas already, and then those in other zones. All nodes choose the same ones. */
function chosen(map: ShardMap, own: readonly HostView[], kept: readonly HostView[], count: number): readonly string[] {
  if (count <= 0) return []
  const topology = new Topology({ locations: [...own, ...kept] })
  const replicas = new Map<string, number>()
  for (const { copies } of [map.control, ...map.shards])
    for (const { node, isLeaving } of copies) if (isLeaving !== true) replicas.set(node, (replicas.get(node) ?? 0) + 1)
  const taken = [...own]
  const free = kept.toSorted((a, b) => (a.node < b.node ? -1 : 1))
  const replicasOn = ({ node }: HostView): number => replicas.get(node) ?? 0
  const overlapOf = ({ node }: HostView): number => topology.overlap(node, taken)
  while (free.length > 0 && taken.length < own.length + count)
    taken.push(free.sort((a, b) => replicasOn(b) - replicasOn(a) || overlapOf(a) - overlapOf(b)).shift()!)
  return taken.slice(own.length).map(({ node }) => node)
}
