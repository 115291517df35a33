import type { KeyspaceStatus, NodeStatus } from '../../shards/status.ts'
import type { NodeLease, OwnedShard } from '../engine.ts'
import type { Lease } from './lease.ts'

interface SpaceFacts {
  /** The id of the space; 0 until it is open. */
  readonly id: number
  readonly shardCount: number
  /** The shards at the last heartbeat. */
  readonly shards: readonly OwnedShard[]
  readonly problem: string | null
  /** Whether this node is still joining, or has no lease. */
  readonly isWaiting: boolean
}

/** Describes an entity type or keyspace of an engine in the terms of the embedded store. */
export function engineStatus(lease: Lease, { id, shardCount, shards, problem, isWaiting }: SpaceFacts): KeyspaceStatus {
  const { system, clock, hasLapsed, breakers } = lease
  const { census } = lease.peers
  const { live } = census
  const own = { uid: system.uid, name: system.name, offers: [], drained: [], problem, state: 'expired' as const }
  const nodes = census.nodes.some(({ uid }) => uid === system.uid) ? census.nodes : [...census.nodes, own]
  const statusOf = ({ uid, name, offers, drained, ...node }: NodeLease): NodeStatus => {
    const isPresent = live.has(uid) || uid === system.uid
    return {
      id: uid,
      uid: isPresent ? uid : null,
      name: isPresent ? name : null,
      lastName: name,
      zone: null,
      holdsCopies: live.has(uid) && offers.includes(id),
      copies: shards.filter(({ owner }) => owner === uid).length,
      lagging: 0,
      isDraining: drained.includes(id),
      problem: uid === system.uid ? (problem ?? clock.problem) : isPresent ? node.problem : null,
    }
  }
  return {
    isReady: problem === null && !isWaiting,
    storage: 'engine',
    shards: shardCount,
    missing: 0,
    waitingFor: [],
    moving: 0,
    moves: [],
    withoutMajority: hasLapsed || breakers.problem !== null ? shardCount : 0,
    atRisk: 0,
    unreplicated: 0,
    zones: [],
    nodes: nodes
      .map(statusOf)
      .filter(({ uid, copies }) => uid !== null || copies > 0)
      .sort((a, b) => (a.id < b.id ? -1 : 1)),
  }
}
