import { InvalidOptionError } from '@troupe/core'

/** A direction between two nodes, by their names. */
export type Direction = readonly [from: string, to: string]

/** Whether both directions are cut. */
export interface PartitionOptions {
  /** Cuts only the messages from a group to the groups after it. Default: false. */
  readonly oneWay?: boolean
}

/**
 * The directions to cut to separate the groups. Nodes in no group keep all their connections.
 *
 * @throws {InvalidOptionError} if a name is in two groups
 */
export function partitionOf(
  groups: readonly (readonly string[])[],
  { oneWay = false }: PartitionOptions = {},
): Direction[] {
  const names = groups.flat()
  const twice = names.find((name, i) => names.indexOf(name) !== i)
  if (twice !== undefined) throw new InvalidOptionError('partition', 'groups', 'disjoint groups of names', twice)
  return groups.flatMap((group, i) =>
    groups.slice(i + 1).flatMap((other) => [...between(group, other), ...(oneWay ? [] : between(other, group))]),
  )
}

/** The directions to cut to separate `name` from `names`. With `oneWay` it still receives messages. */
export function isolationOf(name: string, names: readonly string[], options: PartitionOptions = {}): Direction[] {
  return partitionOf([[name], names.filter((other) => other !== name)], options)
}

/**
 * The directions to cut to connect two halves by one node only. That is the middle one of `names`. If the halves
 * differ, the first one is smaller.
 */
export function bridgeOf(names: readonly string[], options: PartitionOptions = {}): Direction[] {
  const middle = (names.length - 1) >> 1
  return partitionOf([names.slice(0, middle), names.slice(middle + 1)], options)
}

/**
 * The directions to cut so that each node receives from a majority, itself included, and no two from the same one. Each
 * receives from the nodes around it in the ring of `names`. An even majority has one node more before it than after it.
 */
export function majoritiesRingOf(names: readonly string[]): Direction[] {
  const size = names.length
  const majority = (size >> 1) + 1
  const before = majority >> 1
  return names.flatMap((to, i) =>
    names.filter((_, j) => (j - i + before + size) % size >= majority).map((from): Direction => [from, to]),
  )
}

function between(senders: readonly string[], receivers: readonly string[]): Direction[] {
  return senders.flatMap((from) => receivers.map((to): Direction => [from, to]))
}
