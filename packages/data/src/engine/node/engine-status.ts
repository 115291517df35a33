import type { KeyspaceStatus, NodeStatus } from '../../shards/status.ts'
import type { NodeLease, OwnedShard } from '../engine.ts'
import type { EngineSpace } from './engine-space.ts'

interface Situation {
  /** False for a keyspace, whose shards every node uses directly. */
  readonly hasOwners: boolean
  /** Whether this node is still joining, or has no lease. */
  readonly isWaiting: boolean
}

/** Describes an entity type or keyspace of an engine in the terms of the embedded store. */
export function engineStatus(
  space: EngineSpace,
  shards: readonly OwnedShard[],
  { hasOwners, isWaiting }: Situation,
): KeyspaceStatus {
  const { problem, ranges, moves } = space
  const { system, clock, hasLapsed, breakers, census } = space.node
  const { live } = census
  const id = space.space?.id ?? 0
  const own = { uid: system.uid, name: system.name, offers: [], drained: [], problem, state: 'expired' as const }
  const nodes = census.nodes.some(({ uid }) => uid === system.uid) ? census.nodes : [...census.nodes, own]
  const statusOf = ({ uid, name, offers, drained, ...node }: NodeLease): NodeStatus => {
    const isPresent = live.has(uid) || uid === system.uid
    return {
      id: uid,
      uid: isPresent ? uid : null,
      name: isPresent ? name : null,
      lastName: name,
      holdsCopies: live.has(uid) && offers.includes(id),
      copies: shards.filter(({ owner }) => owner === uid).length,
      isDraining: drained.includes(id),
      problem: uid === system.uid ? (problem ?? clock.problem) : isPresent ? node.problem : null,
    }
  }
  const unowned = hasOwners ? shards.filter(({ owner }) => owner === null || !live.has(owner)).length : 0
  return {
    isReady: problem === null && !isWaiting,
    shards: ranges.length,
    missing: 0,
    waitingFor: [],
    moving: moves.length,
    moves: [],
    withoutMajority: hasLapsed || breakers.problem !== null ? ranges.length : unowned,
    atRisk: 0,
    nodes: nodes
      .map(statusOf)
      .filter(({ uid, copies }) => uid !== null || copies > 0)
      .sort((a, b) => (a.id < b.id ? -1 : 1)),
  }
}
