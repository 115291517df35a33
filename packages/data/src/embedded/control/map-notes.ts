/* The facts about its nodes that the controller records in the shard map. */
import { nodesOf, type ShardMap } from '../../shards/shard-map.ts'
import type { PlanOptions } from '../placement/rules/replicas.ts'
import { type HostView, successorsOf } from './hosts.ts'

/** Changes the number of replicas when all `awaited` nodes are online, and all programs request the same new number. */
export function withReplicaCount(map: ShardMap, hosts: readonly HostView[], awaited: readonly string[]): ShardMap {
  const following = hosts.filter(({ version }) => version?.id === map.id)
  const asking = following.filter(({ isKept }) => !isKept)
  const copies = asking[0]?.copies ?? map.terms.copies
  if (copies === map.terms.copies || asking.some((host) => host.copies !== copies)) return map
  const areAll = awaited.every((node) => following.some((host) => host.node === node))
  return areAll ? { ...map, terms: { ...map.terms, copies } } : map
}

/** Remembers the nodes that are replaced while they are offline, because a compaction misses their folders. */
export function withDeparted(
  map: ShardMap,
  hosts: readonly HostView[],
  { mayReturn = new Set() }: PlanOptions,
): ShardMap {
  const before = map.departed ?? []
  const running = hosts.filter(({ isConnected, standing }) => isConnected && standing === 'admitted')
  const added = (map.names ?? []).filter(([node]) => mayReturn.has(node) && before.every(([one]) => one !== node))
  const names = [...before, ...added]
  // A node that is back under its name with an empty folder has no rows either.
  const successors = successorsOf({ ...map, names }, running)
  const departed = names.filter(([node]) => !successors.has(node) && running.every((host) => host.node !== node))
  return departed.join() === before.join() ? map : { ...map, departed }
}

/** @returns the same map if it already has the names of its nodes */
export function withNames(map: ShardMap, hosts: readonly HostView[]): ShardMap {
  const stored = new Map(map.names)
  const names = [...new Set([...nodesOf(map), ...map.draining, ...(map.unreplaced ?? [])])].flatMap((node) => {
    // A node with a copy of another node's folder is about to be refused.
    const [host, duplicate] = hosts.filter((host) => host.node === node && host.version !== null)
    const name = (duplicate === undefined ? host?.name : undefined) ?? stored.get(node)
    return name === undefined ? [] : [[node, name] as const]
  })
  const connected = new Set(hosts.filter(({ isConnected }) => isConnected).map(({ node }) => node))
  const running = names.filter(([node]) => connected.has(node)).map(([, name]) => name)
  const wasShared = (name: string): boolean => map.sharedNames?.includes(name) === true
  const sharedNames = [...new Set(names.map(([, name]) => name))].filter(
    (name) => wasShared(name) || running.indexOf(name) !== running.lastIndexOf(name),
  )
  if (sharedNames.every(wasShared) && names.every(([node, name]) => stored.get(node) === name)) return map
  return { ...map, names, sharedNames }
}
