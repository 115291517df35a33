/*
 * The load that a node publishes with its heartbeats. It is stored as negative numbers among the node's offers, so it needs no
 * column, and other nodes read it only when it has changed.
 */

export interface LoadReport {
  /** The share of the node's time, from 0 to 1, in steps of 0.01. */
  readonly busy: number
  /** The number of its shards, of all types. */
  readonly shards: number
  /** Whether it has work that an idle node would get. A node that one key keeps busy has none. */
  readonly hasSurplus: boolean
  /** The spaces whose shards are placed by their busy time, and not by their number. */
  readonly busySpaces: readonly number[]
}

export const NO_LOAD: LoadReport = { busy: 0, shards: 0, hasSurplus: false, busySpaces: [] }

/** The first number of each field. Lower ones are the flags of `engine.ts`. */
const SURPLUS = 99
const BUSY = 100
const SHARDS = 1_000
const SPACES = 1_000_000_000

export function offersOf({ busy, shards, hasSurplus, busySpaces }: LoadReport): readonly number[] {
  const numbers = [BUSY + Math.round(100 * busy), SHARDS + shards, ...busySpaces.map((id) => SPACES + id)]
  if (hasSurplus) numbers.push(SURPLUS)
  return numbers.map((number) => -number)
}

export function reportIn(offers: readonly number[]): LoadReport {
  const field = (first: number, end: number): readonly number[] =>
    offers.filter((offer) => -offer >= first && -offer < end).map((offer) => -offer - first)
  return {
    busy: (field(BUSY, SHARDS)[0] ?? 0) / 100,
    shards: field(SHARDS, SPACES)[0] ?? 0,
    hasSurplus: offers.includes(-SURPLUS),
    busySpaces: field(SPACES, Number.POSITIVE_INFINITY),
  }
}
