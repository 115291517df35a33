import type { MemberRecord } from './member.ts'

/*
 * A member's stake in the data of its cluster. A program opens its store after the node has joined, so the stake must be able to
 * change. It is the high part of the member's incarnation: only the member raises that, and older versions pass it on unchanged.
 */

/** The member runs a version that declares no stake, and that counts the votes of all members. */
export const UNDECLARED = 0
/** The member has no store. */
export const PLAIN = 1
/** The member uses the store, but holds none of its data. */
export const WORKER = 2
/** The member holds replicas, or runs entities. */
export const HOLDER = 3

export type Stake = typeof UNDECLARED | typeof PLAIN | typeof WORKER | typeof HOLDER

const INCARNATIONS_PER_STAKE = 2 ** 28

export function stakeOf({ incarnation }: MemberRecord): number {
  return Math.floor(incarnation / INCARNATIONS_PER_STAKE)
}

export function withStake(record: MemberRecord, stake: Stake): MemberRecord {
  return { ...record, incarnation: stake * INCARNATIONS_PER_STAKE }
}

/** Whether the member holds data, or may do so. */
export function mayHoldData(record: MemberRecord): boolean {
  return stakeOf(record) === HOLDER || stakeOf(record) === UNDECLARED
}

/**
 * The uids of the members whose votes do not count. A side of a partition that has not heard of a worker counts it against itself, so
 * this needs no agreement. All members vote while one of them runs an older version, because both sides must use the same rule.
 */
export function workersAmong(records: readonly MemberRecord[]): ReadonlySet<string> {
  if (records.some((record) => stakeOf(record) === UNDECLARED)) return new Set()
  return new Set(records.filter((record) => stakeOf(record) === WORKER).map(({ info }) => info.uid))
}

/** Decides whether these joining members may create a cluster. */
export type Quorum = (candidates: readonly MemberRecord[]) => boolean

/** Requires as many members as a majority of `voters`. Only members with data count, if there were any. */
export function majorityOf(voters: readonly MemberRecord[], minMembers: number): Quorum {
  const isCounted = voters.some(mayHoldData) ? mayHoldData : (): boolean => true
  // A restarted member may be listed beside its earlier run.
  const all = new Set(voters.filter(isCounted).map(({ info }) => info.address || info.uid)).size
  const majority = (all >> 1) + 1
  // A program that sets `minMembers` has said how many nodes may create a cluster, however many there once were.
  const needed = minMembers > 1 ? Math.min(majority, minMembers) : majority
  return (candidates) => candidates.filter(isCounted).length >= needed
}
