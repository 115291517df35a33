/* The output of the rules of placement. */
import type { Offload } from '../../shards/offload.ts'
import type { ShardMap } from '../../shards/shard-map.ts'

export type Move = ReplicaMove | LeadMove | SpanMove | Split | Merge

/** A move that takes the handlers of a shard to another node. */
export type WorkMove = LeadMove | SpanMove

interface Planned {
  /** The number of the group. 0 is the shard map. */
  readonly shard: number
  readonly reason: Reason
}

/** Adds a replica, removes one, or both. The old replica leaves when the new one has caught up. */
export interface ReplicaMove extends Planned {
  readonly kind: 'replica'
  readonly from: string | null
  readonly to: string | null
}

/** A move of a replica to a node with fewer bytes. Both nodes must grant it. */
export interface WeighedMove extends ReplicaMove {
  readonly from: string
  readonly to: string
  readonly weight: number
  /** Halfway between the weights of both nodes. */
  readonly middle: number
}

/** Transfers the leadership of a shard to another of its replicas. */
export interface LeadMove extends Planned {
  readonly kind: 'lead'
  readonly from: string
  readonly to: string
  /** The id of the replica on `to`. */
  readonly copy: string
}

/** Transfers a part of a shard, or all of it, to a new shard whose first leader is on `to`. */
export interface SpanMove extends Planned, Offload {
  readonly kind: 'span'
}

/** Splits a shard. The new shard has its replicas on the same nodes. */
export interface Split extends Planned {
  readonly kind: 'split'
  /** Null for the middle of its rows. */
  readonly at: string | null
}

export interface Merge extends Planned {
  readonly kind: 'merge'
  readonly into: number
}

/** The reason of each move, as the log states it. */
const REASONS = {
  lost: 'its node is lost',
  drained: 'its node is being drained',
  'stood-in': 'its node does not open the type, and enough other nodes do',
  missing: 'the group has too few replicas',
  surplus: 'the group has too many replicas',
  separation: 'replicas share a zone or a machine',
  count: 'the nodes have unequal numbers of replicas',
  bytes: 'the nodes store unequal amounts of data',
  'first-shards': 'the keyspace needs its number of shards',
  large: 'it exceeds maxShardBytes',
  'write-rate': 'it gets too many writes',
  small: 'both are small and get few writes',
  priority: 'the new leader has a higher priority',
  opened: 'the new leader opens the type',
  batching: 'one node batches the writes of all shards',
  'request-rate': 'its leader gets too many requests',
  'leader-count': 'the nodes lead unequal numbers of shards',
  busy: 'its node is busier than the other',
  unused: 'the other node leads no shard',
  shares: 'the nodes run unequal shares of the keys',
} as const

export type Reason = keyof typeof REASONS

export function isWeighed(move: Move): move is WeighedMove {
  return move.reason === 'bytes'
}

/** Describes a move and its reason for the log. @param map has the names of the nodes */
export function describeMove(move: Move, map: Pick<ShardMap, 'names'>): string {
  const names = new Map(map.names)
  return `${actionOf(move, (node) => names.get(node) ?? node)}, because ${REASONS[move.reason]}`
}

function actionOf(move: Move, nameOf: (node: string) => string): string {
  const group = move.shard === 0 ? 'the shard map' : `shard ${move.shard}`
  if (move.kind === 'split') return `splitting ${group}`
  if (move.kind === 'merge') return `merging ${group} into shard ${move.into}`
  const from = move.from === null ? '' : ` from ${nameOf(move.from)}`
  const to = move.to === null ? '' : ` to ${nameOf(move.to)}`
  if (move.kind === 'lead') return `moving the leader of ${group}${from}${to}`
  if (move.kind === 'span') return `moving ${move.part === null ? 'all' : 'some'} keys of ${group}${from}${to}`
  if (move.from === null) return `adding a replica of ${group}${to}`
  return `${move.to === null ? 'removing' : 'moving'} a replica of ${group}${from}${to}`
}
