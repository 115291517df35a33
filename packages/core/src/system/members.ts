// The members of a cluster, as users of a system see them. The layer `cluster` maintains them.

/** Describes a node. The node sends it when it joins, and does not change it during its run. */
export interface MemberInfo {
  /** Identifies this run: a restarted node is another member. */
  readonly uid: string
  readonly name: string
  /** The address at which it listens. */
  readonly address: string
  /** Its tasks, in your words. */
  readonly roles: readonly string[]
  /** The release of your program that runs there. */
  readonly appVersion: string
}

/**
 * The states of a member, in order. A member may skip some and never goes back: after `down` the node joins as another
 * member.
 *
 * - `joining`: known, and not counted yet
 * - `up`: counted
 * - `leaving`: about to stop gracefully
 * - `down`: permanently out of the cluster
 * - `removed`: down, and forgotten except for its uid
 */
export type MemberState = 'joining' | 'up' | 'leaving' | 'down' | 'removed'

/** A member as one node sees it. */
export interface Member extends MemberInfo {
  readonly state: MemberState
  /** The order in which members came up, from 1; 0 before. Two may share a number: then the lower uid is the older. */
  readonly upNumber: number
  /**
   * False once it was suspected for too long. It may become reachable again. With a member table: false while this node has no
   * connection to it, and for this node itself while its lease has run out.
   */
  readonly reachable: boolean
  /** A probe of it has failed, and it has not answered since. */
  readonly suspected: boolean
}

/** The parts that the members play for the store, as sets of uids. Internal. */
export interface Census {
  /** The members without a store. */
  readonly plain: ReadonlySet<string>
  /** The members with a store that hold no data so far. */
  readonly workers: ReadonlySet<string>
  /** The connected nodes to which a seed of this node leads. */
  readonly seeds: ReadonlySet<string>
  /** Whether more than half of the seeds are absent. This node counts as a seed. */
  readonly missesMostSeeds: boolean
  /** Whether this node may be the replaced seed of a running cluster, whose members have not dialled it yet. */
  readonly awaitsDialers: boolean
}

/** A change of a member, as a system event. Events about the node itself are included. */
export type MemberEvent = {
  readonly type: MemberEventType
  /** The member after the change. */
  readonly member: Member
}

/**
 * - `member-joined`: heard of for the first time
 * - `member-up`: counted from now on
 * - `member-leaving`: about to stop gracefully
 * - `member-suspected`: a probe of it has failed
 * - `member-unreachable`: it was suspected for too long, and may still come back
 * - `member-reachable`: it has answered, after it was suspected or unreachable
 * - `member-down`: permanently out of the cluster; its watchers have been notified, and this run of it is refused from now on
 * - `member-removed`: forgotten
 */
export type MemberEventType =
  | 'member-joined'
  | 'member-up'
  | 'member-leaving'
  | 'member-suspected'
  | 'member-unreachable'
  | 'member-reachable'
  | 'member-down'
  | 'member-removed'
