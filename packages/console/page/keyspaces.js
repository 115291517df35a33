/** @import { ClusterView } from '../src/live.ts' */
/** @import { KeyspaceView } from '@troupe/core/internal' */

/** The keyspaces by name, as a node sees them that has them already. @param {ClusterView} view */
export function keyspacesOf({ nodes }) {
  /** @type {Map<string, KeyspaceView>} */
  const keyspaces = new Map()
  for (const { kind, name, status } of nodes.flatMap(({ parts }) => parts))
    if (kind === 'keyspace' && !keyspaces.get(name)?.isReady) {
      // A node is ready while a rolling update adds a keyspace, which has no shards yet.
      keyspaces.set(name, { ...status, isReady: status.isReady && status.shards.length > 0 })
    }
  return keyspaces
}

/** Names of nodes that do not answer, and may still come back: a keyspace counts their copies. @param {ClusterView} view */
export function silentNodes({ nodes, self }) {
  const members = nodes.find(({ uid }) => uid === self)?.members ?? []
  return new Set(members.filter(({ state, isReachable }) => state === 'up' && !isReachable).map(({ name }) => name))
}

/** The sums of several keyspaces. @param {readonly KeyspaceView[]} keyspaces @returns {KeyspaceView} */
export function together(keyspaces) {
  const ready = keyspaces.filter(({ isReady }) => isReady)
  /** @param {'missing' | 'moving' | 'withoutMajority' | 'atRisk'} name */
  const sum = (name) => ready.reduce((total, status) => total + (status[name] ?? 0), 0)
  const [missing, moving, withoutMajority, atRisk] = [
    sum('missing'),
    sum('moving'),
    sum('withoutMajority'),
    sum('atRisk'),
  ]
  // Lost copies are more urgent than a keyspace that has not begun.
  const isReady = ready.length === keyspaces.length || missing > 0
  return {
    isReady,
    missing,
    moving,
    withoutMajority,
    atRisk,
    nodes: ready.flatMap(({ nodes = [] }) => nodes),
    shards: [],
  }
}

/**
 * Whether copies are missing, and what one more lost node would do.
 *
 * @param {KeyspaceView} status
 * @param {ReadonlySet<string>} silent
 */
export function healthOf({ isReady, missing, withoutMajority = 0, atRisk = 0, nodes = [] }, silent) {
  if (!isReady) return { severity: 1, copies: 'none yet', risk: 'waits for more nodes' }
  const copies = missing === 0 ? 'complete' : `${missing} missing`
  if (withoutMajority > 0) return { severity: 3, copies, risk: `${shards(withoutMajority)} out of service` }
  const holders = nodes.filter(({ name, copies }) => name !== null && silent.has(name) && copies > 0)
  if (holders.length > 0) {
    const out = Math.max(
      missing,
      holders.reduce((sum, { copies }) => sum + copies, 0),
    )
    const who = [...new Set(holders.map(({ name }) => name))].join(', ')
    return { severity: 2, copies: `${out} missing`, risk: `no answer from ${who}` }
  }
  if (atRisk > 0) return { severity: missing === 0 ? 0 : 2, copies, risk: `one more lost node stops ${shards(atRisk)}` }
  return { severity: missing === 0 ? 0 : 1, copies, risk: 'one more node may be lost' }
}

/** @param {number} count */
function shards(count) {
  return count === 1 ? '1 shard' : `${count} shards`
}
