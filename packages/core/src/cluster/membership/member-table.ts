import type { ActorSystem } from '../../system/actor-system.ts'
import type { MemberInfo } from './member.ts'

/** A table outside of the cluster that lists its members, in place of seeds and gossip. An engine provides one. */
export interface MemberTable {
  /** Nodes whose tables have different names refuse each other. */
  readonly name: string
  /** The time after its last renewal at which a member may be marked as down. */
  readonly leaseMs: number
  /**
   * Called once by each node.
   *
   * @returns applies a renewal atomically, and reads all rows but those of other nodes that are down for over a minute. It logs its failures
   */
  connect(system: ActorSystem): (renewal: Renewal) => Promise<readonly MemberRow[]>
}

interface Listed extends MemberInfo {
  /** A row that is down stays down. */
  readonly state: 'up' | 'leaving' | 'down'
  /** A new row with 0 gets a number above all others. So a member sees all older ones with its first renewal. */
  readonly upNumber: number
}

/** Writes the row of a node. */
export interface Renewal extends Listed {
  readonly leaseMs: number
  /**
   * Whether to mark the expired rows as down. The table ignores this if less than half of the caller's own lease was left, because the
   * renewal may have been delayed by an outage that affected all nodes.
   */
  readonly downsExpired: boolean
}

export interface MemberRow extends Listed {
  /** The rest of the lease by the table's clock; not positive once it has expired. */
  readonly remainingMs: number
}
