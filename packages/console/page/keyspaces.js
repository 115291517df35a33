/** @import { ClusterView } from '../src/cluster-view.ts' */
/** @import { KeyspaceView } from '@troupe/data/internal' */

/** The keyspaces by name, as the verdict has seen them. @param {ClusterView} view */
export function keyspacesOf({ nodes, reporters }) {
  /** @type {Map<string, KeyspaceView>} */
  const keyspaces = new Map()
  for (const [keyspace, reporter] of reporters)
    for (const { kind, name, status } of nodes.find(({ uid }) => uid === reporter)?.parts ?? [])
      if (kind === 'keyspace' && name === keyspace) {
        // A node is ready while a rolling update adds a keyspace, which has no shards yet.
        keyspaces.set(name, { ...status, isReady: status.isReady && status.shards.length > 0 })
      }
  return keyspaces
}

/** Whether the verdict has a fault of one of these keyspaces. @param {ClusterView} view @param {readonly string[]} names */
export function hasFault({ verdict = [] }, names) {
  // A workflow has the name of its keyspace, but its runs say nothing about the replicas.
  const ofStorage = verdict.filter(({ kind }) => !kind.startsWith('runs-'))
  return ofStorage.some(({ severity, subject }) => severity !== 'notice' && names.includes(subject))
}

/** The uids of the members that are unreachable, and may come back. @param {ClusterView} view */
export function silentNodes({ nodes, self }) {
  const members = nodes.find(({ uid }) => uid === self)?.members ?? []
  return new Set(members.filter(({ state, isReachable }) => state === 'up' && !isReachable).map(({ uid }) => uid))
}

/**
 * Says where the replicas are. Names the nodes if they differ, or if some do not report it.
 *
 * @param {ClusterView} view @param {string} keyspace @param {KeyspaceView} status
 */
export function storageOf({ nodes }, keyspace, status) {
  /** @param {KeyspaceView['storage']} storage */
  const namesWith = (storage) =>
    nodes
      .filter(({ parts }) =>
        parts.some((part) => part.kind === 'keyspace' && part.name === keyspace && part.status.storage === storage),
      )
      .map(({ name }) => name)
  const places = [
    { place: 'on disk', names: namesWith('disk') },
    { place: 'only in memory', names: namesWith('memory') },
  ].filter(({ names }) => names.length > 0)
  const holders = status.nodes?.filter(({ holdsCopies }) => holdsCopies).length ?? 0
  const texts = places.map(({ place, names }) =>
    places.length === 1 && names.length >= holders ? place : `${place} by ${names.join(', ')}`,
  )
  return texts.length === 0 ? '' : `Kept ${texts.join(', and ')}`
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

/** Describes the missing replicas, and the effect of one more failed node. @param {KeyspaceView} status */
export function summaryOf({ isReady, missing, withoutMajority = 0, atRisk = 0, engine }) {
  if (engine !== undefined) {
    const copies = 'in the database'
    if (!isReady) return { copies, risk: `no node can use ${engine}` }
    return { copies, risk: withoutMajority > 0 ? `${shards(withoutMajority)} without a node` : `stored in ${engine}` }
  }
  if (!isReady) return { copies: 'none yet', risk: 'waiting for more nodes' }
  const copies = missing === 0 ? 'complete' : `${missing} missing`
  if (withoutMajority > 0) return { copies, risk: `${shards(withoutMajority)} without a quorum` }
  return {
    copies,
    risk: atRisk > 0 ? `one more failed node stops ${shards(atRisk)}` : 'tolerates one more failed node',
  }
}

/** @param {number} count */
function shards(count) {
  return count === 1 ? '1 shard' : `${count} shards`
}
