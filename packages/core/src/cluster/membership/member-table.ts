import type { ActorSystem } from '../../system/actor-system.ts'
import type { MemberInfo } from '../../system/members.ts'

/** A table outside of the cluster that lists its members and their registrations, in place of seeds and gossip. An engine provides one. */
export interface MemberTable {
  /** Nodes whose tables have different names refuse each other. */
  readonly name: string
  /** The time after its last renewal at which a member may be marked as down. */
  readonly leaseMs: number
  /** The longest time between the end of an outage and a node's next query: a query's deadline plus the backoff. */
  readonly recoveryMs: number
  /**
   * Called once by each node.
   *
   * @returns applies a renewal atomically, and reads the changes of the table. It logs its failures. A repetition passes the same object
   */
  connect(system: ActorSystem): (renewal: Renewal) => Promise<MemberChanges | Deferred>
}

/**
 * The answer to a renewal that has a change to write while another node is writing one. It has read nothing, and the node sends its
 * changes again. A renewal with the state `down` is never deferred.
 *
 * - `lease-only`: the lease is renewed
 * - `no-lease`: the node has no lease, and getting one is a change
 */
export type Deferred = 'lease-only' | 'no-lease'

export interface MemberRow extends MemberInfo {
  /** A row that is down stays down, and loses its registrations. */
  readonly state: 'up' | 'leaving' | 'down'
  /** A new row with 0 gets a number above all others. So a member sees all older ones with its first renewal. */
  readonly upNumber: number
}

/** All actors that one node has registered under a protocol. */
export interface Registration {
  readonly protocol: string
  readonly actors: readonly (readonly [uid: number, path: string])[]
}

/** The part of a renewal that writes and reads registrations. */
export interface RegistryRequest {
  /** The registrations of the node that have changed. */
  readonly registered: readonly Registration[]
  /** Whether the node has no registrations besides these. */
  readonly replacesAll: boolean
  /** The protocols whose changes are read; null for all. */
  readonly followed: readonly string[] | null
  /** The protocols that are read completely, because the node has only begun to follow them. */
  readonly added: readonly string[]
}

/** Writes the row of a node. */
export interface Renewal extends MemberRow, RegistryRequest {
  /** Increases with each renewal of the node. A renewal that is repeated, or that a later one has overtaken, writes nothing. */
  readonly serial: number
  readonly leaseMs: number
  /**
   * Whether to mark the expired rows as down. The table ignores this if less than half of the caller's own lease was left, because the
   * renewal may have been delayed by an outage that affected all nodes.
   */
  readonly downsExpired: boolean
  /** The `version` of the last answer; 0 to read everything. */
  readonly since: number
}

/** The rows that have changed after `since`. A renewed lease is not a change. */
export interface MemberChanges {
  readonly version: number
  /** True if the table does not know `since`, which is 0, too old, or lost in a restore. The answer then has all current rows. */
  readonly isComplete: boolean
  /** Always includes the row of the caller. */
  readonly members: readonly MemberRow[]
  /** The registrations of other nodes. */
  readonly registrations: readonly (Registration & { readonly uid: string })[]
  /** The time until the next lease ends; not positive if one has ended within the last 100 ms. Null if there is none. */
  readonly nextExpiryMs: number | null
}
