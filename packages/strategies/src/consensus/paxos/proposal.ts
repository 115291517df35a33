import { compareStamps, type Stamp } from '../../replication/register-entry.ts'

/** Returns the new value for the present one, undefined for none. It is called once for each attempt. */
export type Change<V> = (value: V | undefined) => V | undefined

/** The value before and after a change, undefined for none. */
export interface Changed<V> {
  readonly before: V | undefined
  readonly after: V | undefined
}

/** The result of a change, or the error that it threw. */
export type Outcome = { readonly changed: Changed<unknown> } | { readonly error: unknown }

/**
 * Changes of one key that are proposed together. They may need several ballots, but take effect once. Another proposer
 * may complete a ballot that this one has given up; the value then records it.
 */
export class Proposal {
  readonly #proposer: string
  readonly #changes: readonly Change<unknown>[]
  /** The outcomes of the changes in each ballot, by its counter. */
  readonly #attempts = new Map<number, readonly Outcome[]>()

  constructor(proposer: string, changes: readonly Change<unknown>[]) {
    this.#proposer = proposer
    this.#changes = changes
  }

  /** Whether an acceptor may have it. */
  get isSent(): boolean {
    return this.#attempts.size > 0
  }

  /**
   * Returns the value to propose in `ballot`.
   *
   * @param latest the last value that a majority with a promise for `ballot` has accepted
   * @returns null when it is unknown whether the changes were made
   */
  propose(
    ballot: Ballot,
    latest: Accepted,
  ): { readonly accepted: Accepted; readonly outcomes: readonly Outcome[] } | null {
    const [first] = this.#attempts.keys()
    const made = first === undefined ? null : lastOf(this.#proposer, first, latest)
    if (made === undefined) return null
    const present = latest.deleted ? undefined : latest.value
    const { value, outcomes } =
      made === null ? changed(present, this.#changes) : { value: present, outcomes: this.#attempts.get(made)! }
    this.#attempts.set(ballot.counter, outcomes)
    return { accepted: succeeded(latest, ballot, value), outcomes }
  }
}

/** Applies the changes in order. One that throws has no effect. */
function changed(present: unknown, changes: readonly Change<unknown>[]): { value: unknown; outcomes: Outcome[] } {
  let value = present
  const outcomes = changes.map((change): Outcome => {
    const before = value
    try {
      value = change(before)
      return { changed: { before, after: value } }
    } catch (error) {
      return { error }
    }
  })
  return { value, outcomes }
}

/** The number of a round, and as `writer` the only proposer that may use it. Ordered by {@link compareStamps}. */
export type Ballot = Stamp

/** A value that was proposed in a ballot, with the proposers whose changes it includes. */
export interface Accepted {
  readonly ballot: Ballot
  /** True for a tombstone. It is kept, because otherwise an older value of another acceptor would come back. */
  readonly deleted: boolean
  /** Any value that CBOR can encode; null in a tombstone. */
  readonly value: unknown
  /** For each other proposer with a change in this value, its last ballot; newest first. */
  readonly earlier: readonly Ballot[]
  /** The highest counter that was dropped from `earlier`; 0 for none. */
  readonly forgotten: number
}

/** The value of a key that was never changed. */
export const NOTHING: Accepted = {
  ballot: { counter: 0, writer: '' },
  deleted: true,
  value: null,
  earlier: [],
  forgotten: 0,
}

/** More proposers rarely change one key at the same time. Each takes about 30 bytes in every message with a value. */
const MAX_EARLIER = 8

/** Returns the successor of `before` with a new value from a later ballot. */
export function succeeded(before: Accepted, ballot: Ballot, value: unknown): Accepted {
  const known = before.ballot.counter === 0 ? [] : [before.ballot, ...before.earlier]
  const others = known.filter(({ writer }) => writer !== ballot.writer)
  const forgotten = others[MAX_EARLIER]?.counter ?? before.forgotten
  const deleted = value === undefined
  return { ballot, deleted, value: deleted ? null : value, earlier: others.slice(0, MAX_EARLIER), forgotten }
}

/**
 * Finds the ballots of a proposer from `since` on that a value includes.
 *
 * @returns the counter of the last one; null if there is none; undefined if that was dropped
 */
function lastOf(proposer: string, since: number, { ballot, earlier, forgotten }: Accepted): number | null | undefined {
  const last = [ballot, ...earlier].find(({ writer }) => writer === proposer)
  if (last !== undefined) return last.counter >= since ? last.counter : null
  return forgotten >= since ? undefined : null
}

export function later(a: Accepted, b: Accepted): Accepted {
  return compareStamps(a.ballot, b.ballot) < 0 ? b : a
}
