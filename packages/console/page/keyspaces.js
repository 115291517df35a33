/** @import { ClusterView } from '../src/live.ts' */

/**
 * A keyspace, as `packages/data` describes it.
 *
 * @typedef {object} KeyspaceStatus
 * @property {boolean} isReady
 * @property {number} missing
 * @property {number} moving
 * @property {number} [withoutMajority]
 * @property {number} [atRisk] shards that one more lost node would stop
 * @property {readonly { id: string, name: string | null, lastName?: string | null, copies: number, isDraining: boolean, problem?: string | null }[]} nodes
 * @property {readonly { number: number, copies: readonly Copy[] }[]} shards
 * @property {readonly Copy[]} [mapCopies] those of the map of the shards
 * @property {readonly { source: number, target: number }[]} [transfers] keys on their way to another shard
 * @property {readonly ShardLoad[]} [loads] of the shards that the node leads
 */

/** @typedef {{ node: string, isJoining?: boolean, isLeaving?: boolean }} Copy */
/** @typedef {{ shard: number, rows: number, bytes: number, writesPerSecond: number, readsPerSecond: number }} ShardLoad */

/** The keyspaces by name, as a node sees them that has them already. @param {ClusterView} view */
export function keyspacesOf({ nodes }) {
  /** @type {Map<string, KeyspaceStatus>} */
  const keyspaces = new Map()
  for (const { kind, name, status } of nodes.flatMap(({ parts }) => parts))
    if (kind === 'keyspace' && !keyspaces.get(name)?.isReady) {
      const view = /** @type {KeyspaceStatus} */ (status)
      // A node is ready while a rolling update adds a keyspace, which has no shards yet.
      keyspaces.set(name, { ...view, isReady: view.isReady && view.shards.length > 0 })
    }
  return keyspaces
}

/** Names of nodes that do not answer, and may still come back: a keyspace counts their copies. @param {ClusterView} view */
export function silentNodes({ nodes, self }) {
  const members = nodes.find(({ uid }) => uid === self)?.members ?? []
  return new Set(members.filter(({ state, isReachable }) => state === 'up' && !isReachable).map(({ name }) => name))
}

/** The sums of several keyspaces. @param {readonly KeyspaceStatus[]} keyspaces @returns {KeyspaceStatus} */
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
  return { isReady, missing, moving, withoutMajority, atRisk, nodes: ready.flatMap(({ nodes }) => nodes), shards: [] }
}

/**
 * Whether copies are missing, and what one more lost node would do.
 *
 * @param {KeyspaceStatus} status
 * @param {ReadonlySet<string>} silent
 */
export function healthOf({ isReady, missing, withoutMajority = 0, atRisk = 0, nodes }, silent) {
  if (!isReady) return { severity: 1, copies: 'none yet', risk: 'waits for more nodes' }
  const holders = nodes.filter(({ name, copies }) => name !== null && silent.has(name) && copies > 0)
  if (holders.length > 0) {
    const out = holders.reduce((sum, { copies }) => sum + copies, missing)
    const who = [...new Set(holders.map(({ name }) => name))].join(', ')
    return { severity: 2, copies: `${out} missing`, risk: `no answer from ${who}` }
  }
  const copies = missing === 0 ? 'complete' : `${missing} missing`
  if (withoutMajority > 0) return { severity: 3, copies, risk: `${shards(withoutMajority)} out of service` }
  if (atRisk > 0) return { severity: missing === 0 ? 0 : 2, copies, risk: `one more lost node stops ${shards(atRisk)}` }
  return { severity: missing === 0 ? 0 : 1, copies, risk: 'one more node may be lost' }
}

/** @param {number} count */
function shards(count) {
  return count === 1 ? '1 shard' : `${count} shards`
}
