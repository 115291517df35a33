import { checkOptions, is, requireOptions } from '../../host/options.ts'
import type { Member } from '../../system/members.ts'
import { isOlder } from '../membership/member.ts'
import type { ClusterLease } from './lease.ts'

/**
 * Decides which side of a partition continues, once the view has not changed for `stableAfterMs`. Each node decides for
 * itself. So the result must be the same for all nodes of one side, and the opposite on the other side. Pure.
 *
 * In a large cluster, the eight oldest members on each side decide for that side. If members are joining or about to be marked as
 * down, a side survives only if it wins both with and without those members.
 */
export interface SplitBrainStrategy {
  readonly name: string
  /** Settings that must be the same on all nodes, such as a size. Nodes with others refuse each other. */
  readonly terms?: string
  /** The lease that the decision `take-lease` is about. Without one that decision stops the side. */
  readonly lease?: LeaseTerms
  decide(view: SplitView): SplitDecision
}

/** The input of a strategy: the members that are up or leaving, as this node sees them, the oldest first. */
export interface SplitView {
  /** This node. */
  readonly self: Member
  /** The members on this side, including this node. */
  readonly reachable: readonly Member[]
  /**
   * The other members; at least one. Those that are `down` have ended a moment ago. They count, as their next runs may be on
   * the other side.
   */
  readonly unreachable: readonly Member[]
  /** The uids of the members that use a store, but hold none of its data. */
  readonly workers?: ReadonlySet<string>
}

/**
 * - `down-unreachable`: this side continues, and the others are down
 * - `down-reachable`: this side stops
 * - `down-all`: both sides stop
 * - `take-lease`: this side continues if its oldest member gets the lease of the strategy, and stops otherwise
 */
export type SplitDecision = 'down-unreachable' | 'down-reachable' | 'down-all' | 'take-lease'

/** A lease, and how long a silent owner keeps it, in ms. */
export interface LeaseTerms {
  readonly lease: ClusterLease
  readonly ttlMs: number
}

/**
 * The side with more members continues; of two halves, the one with the oldest member. Any number of members may be lost
 * one after the other. If more than half are lost at once, the rest stops, too.
 *
 * Workers, which use a store but hold none of its data, only break a tie. So any number of them may be lost at once.
 *
 * @param options.role count only members with this role, as long as there are any. Default: all except workers
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function keepMajority(options: { readonly role?: string } = {}): SplitBrainStrategy {
  checkOptions('keepMajority', options, { role: is.string })
  const { role } = options
  const isCounted = ({ roles }: Member): boolean => role === undefined || roles.includes(role)
  return {
    name: 'keep-majority',
    ...(role === undefined ? {} : { terms: `of ${role}` }),
    decide({ reachable, unreachable, workers }: SplitView): SplitDecision {
      if (role === undefined && workers !== undefined) {
        const votes = (side: readonly Member[]): number => side.filter(({ uid }) => !workers.has(uid)).length
        const lead = votes(reachable) - votes(unreachable)
        if (lead !== 0) return lead > 0 ? 'down-unreachable' : 'down-reachable'
      }
      // Without a member of the role all count: otherwise both sides would continue.
      const isRoleThere = [...reachable, ...unreachable].some(isCounted)
      const here = isRoleThere ? reachable.filter(isCounted) : reachable
      const there = isRoleThere ? unreachable.filter(isCounted) : unreachable
      if (here.length !== there.length) return here.length > there.length ? 'down-unreachable' : 'down-reachable'
      return isOlder(here[0]!, there[0]!) ? 'down-unreachable' : 'down-reachable'
    },
  }
}

/** Whether the program has left the choice of the votes to Troupe. */
export function isDefaultStrategy({ name, terms }: SplitBrainStrategy): boolean {
  return name === 'keep-majority' && terms === undefined
}

/**
 * The side of the oldest member continues, however small it is: for clusters whose oldest member has something that cannot
 * move. If the oldest member is alone, the others continue.
 */
export function keepOldest(): SplitBrainStrategy {
  return {
    name: 'keep-oldest',
    decide({ reachable, unreachable }: SplitView): SplitDecision {
      const here = reachable[0]
      const there = unreachable[0]
      if (here === undefined) return 'down-reachable'
      if (there === undefined) return 'down-unreachable'
      const isHere = isOlder(here, there)
      const [its, others] = isHere ? [reachable, unreachable] : [unreachable, reachable]
      const isAlone = its.length === 1 && others.length > 1
      return isHere !== isAlone ? 'down-unreachable' : 'down-reachable'
    },
  }
}

/**
 * A side with at least `size` members continues: for clusters with a fixed number of nodes. `size` must be more than half of
 * that number, or two sides could reach it.
 *
 * @param options.role count only members with this role. Default: all
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function staticQuorum(options: { readonly size: number; readonly role?: string }): SplitBrainStrategy {
  requireOptions('staticQuorum', options, { size: is.integer(1) }, { role: is.string })
  const { size, role } = options
  const isCounted = ({ roles }: Member): boolean => role === undefined || roles.includes(role)
  return {
    name: 'static-quorum',
    terms: role === undefined ? `${size}` : `${size} of ${role}`,
    decide({ reachable, unreachable }: SplitView): SplitDecision {
      const here = reachable.filter(isCounted).length
      const there = unreachable.filter((member) => member.state !== 'down' && isCounted(member)).length
      // With more members than `size` allows for, both sides might reach it.
      if (here + there > 2 * size - 1) return 'down-all'
      return here >= size ? 'down-unreachable' : 'down-reachable'
    },
  }
}

/** All nodes stop, start again, and find each other when they can: for networks that fail in parts and often. */
export function downAll(): SplitBrainStrategy {
  return { name: 'down-all', decide: () => 'down-all' }
}

export interface KeepLeaseHolderOptions {
  /** The lease that all nodes of the cluster share. It must not be on one of them. */
  readonly lease: ClusterLease
  /**
   * How long a silent owner keeps the lease, in ms. A side that is refused tries for one and a half times as long, because the
   * owner may be dead. A partition takes that much longer to resolve. Default 15,000.
   */
  readonly ttlMs?: number
}

/**
 * The side that gets the lease continues, however small it is: for clusters of two, and clusters that may lose half of their
 * nodes at once. The oldest member of each side tries to take it, and keeps it as long as it runs. A side that does not get
 * the lease, or cannot reach it, stops.
 *
 * If the lease's owner terminates before the split-brain decision, its side goes down unless the next oldest member acquires the
 * lease. If the owner is paused until the lease expires, and another node takes the lease, the old owner goes down.
 *
 * If the owner cannot renew the lease, its side goes down before the lease expires. Once the lease has been held for three times
 * `ttlMs`, a failed renewal is harmless, because the other side has stopped competing for the lease.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function keepLeaseHolder(options: KeepLeaseHolderOptions): SplitBrainStrategy {
  const lease = is.objectWith('a lease', 'acquire', 'renew', 'release')
  requireOptions('keepLeaseHolder', options, { lease }, { ttlMs: is.number(10) })
  return {
    name: 'keep-lease-holder',
    lease: { lease: options.lease, ttlMs: options.ttlMs ?? 15_000 },
    decide: () => 'take-lease',
  }
}
