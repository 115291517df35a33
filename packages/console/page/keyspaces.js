/** @import { ClusterView } from '../src/live.ts' */
/** @import { KeyspaceNode, KeyspaceView } from '@troupe/data/internal' */

/** The keyspaces by name, as the console's own node sees them, or else another node that is ready. @param {ClusterView} view */
export function keyspacesOf({ nodes, self }) {
  const ownFirst = nodes.toSorted((a, b) => Number(b.uid === self) - Number(a.uid === self))
  /** @type {Map<string, KeyspaceView>} */
  const keyspaces = new Map()
  for (const { kind, name, status } of ownFirst.flatMap(({ parts }) => parts))
    if (kind === 'keyspace' && !keyspaces.get(name)?.isReady) {
      // A node is ready while a rolling update adds a keyspace, which has no shards yet.
      keyspaces.set(name, { ...status, isReady: status.isReady && status.shards.length > 0 })
    }
  return keyspaces
}

/** The uids and names of the members that are unreachable, and may come back. @param {ClusterView} view */
export function silentNodes({ nodes, self }) {
  const members = nodes.find(({ uid }) => uid === self)?.members ?? []
  return new Set(
    members.filter(({ state, isReachable }) => state === 'up' && !isReachable).flatMap(({ uid, name }) => [uid, name]),
  )
}

/** Several nodes may have one name, but a node of bd99a459 reports no uid. @param {KeyspaceNode} node @param {ReadonlySet<string>} silent */
export function isSilent({ uid, name }, silent) {
  return silent.has(uid ?? name ?? '')
}

/** The sums of several keyspaces. @param {readonly KeyspaceView[]} keyspaces @returns {KeyspaceView} */
export function together(keyspaces) {
  const ready = keyspaces.filter(({ isReady }) => isReady)
  /** @param {'missing' | 'moving' | 'withoutMajority' | 'atRisk'} name */
  const sum = (name) => ready.reduce((total, status) => total + (status[name] ?? 0), 0)
  const missing = sum('missing')
  const moving = sum('moving')
  const withoutMajority = sum('withoutMajority')
  const atRisk = sum('atRisk')
  // Lost replicas are more urgent than a keyspace that is not initialized.
  const isReady = ready.length === keyspaces.length || missing > 0
  return {
    isReady,
    missing,
    moving,
    withoutMajority,
    atRisk,
    nodes: ready.flatMap(({ nodes = [] }) => nodes),
    shards: [],
    ...(keyspaces[0]?.engine !== undefined && { engine: keyspaces[0].engine }),
  }
}

/**
 * The number of missing replicas, and the effect of one more failed node.
 *
 * @param {KeyspaceView} status
 * @param {ReadonlySet<string>} silent
 */
export function healthOf({ isReady, missing, withoutMajority = 0, atRisk = 0, nodes = [], engine }, silent) {
  if (engine !== undefined) {
    const copies = 'in the database'
    if (!isReady) return { severity: 3, copies, risk: `no node can use ${engine}` }
    if (withoutMajority > 0) return { severity: 3, copies, risk: `${shards(withoutMajority)} without a node` }
    return { severity: 0, copies, risk: `stored in ${engine}` }
  }
  if (!isReady) return { severity: 1, copies: 'none yet', risk: 'waiting for more nodes' }
  const holders = nodes.filter((node) => isSilent(node, silent) && node.copies > 0)
  // `missing` includes the replicas of unreachable nodes, unless the node that reports it has not noticed the loss yet.
  const lost = missing > 0 ? missing : holders.reduce((sum, { copies }) => sum + copies, 0)
  const copies = lost === 0 ? 'complete' : `${lost} missing`
  if (withoutMajority > 0) return { severity: 3, copies, risk: `${shards(withoutMajority)} without a quorum` }
  if (holders.length > 0)
    return { severity: 2, copies, risk: `no answer from ${[...new Set(holders.map(({ name }) => name))].join(', ')}` }
  if (atRisk > 0) return { severity: lost === 0 ? 0 : 2, copies, risk: `one more failed node stops ${shards(atRisk)}` }
  return { severity: lost === 0 ? 0 : 1, copies, risk: 'tolerates one more failed node' }
}

/** @param {number} count */
function shards(count) {
  return count === 1 ? '1 shard' : `${count} shards`
}
