import { checksum } from '@troupe/core/internal/network'
import type { Entry, EntryId } from './raft-log.ts'

/** The beginning of a term in a log. Snapshots keep these, so that two members can compare histories whose entries are compacted. */
export type TermStart = readonly [
  term: number,
  /** The index of the term's first entry. */
  index: number,
  /** The term of the entry before that one. */
  previousTerm: number,
  /** Checksums of the entries 1, 2, 4 and so on after the first. Members that have lost their votes may use a term twice. */
  samples: readonly number[],
]

/** Each snapshot and each probe carries up to this many. */
const KEPT_TERMS = 32
/** One would not do, because a term often begins with equal commands that open sessions. */
const MAX_SAMPLES = 6
const SAMPLED_BYTES = 1_024

/** The latest term starts of a log. @param earlier those up to `base` @param entries those that follow `base` */
export function termStartsOf(
  earlier: readonly TermStart[],
  base: EntryId,
  entries: readonly Entry[],
): readonly TermStart[] {
  const starts = [...earlier]
  let previousTerm = base.term
  // A snapshot calls this too rarely for the optimizer, and without it an iterator allocates for each entry.
  for (let i = 0; i < entries.length; i++) {
    const { term, index, data } = entries[i]!
    if (term !== previousTerm) starts.push([term, index, previousTerm, []])
    previousTerm = term
    const start = starts.at(-1)
    if (start !== undefined && isSampled(start, index)) starts[starts.length - 1] = withSample(start, data)
  }
  return starts.slice(-KEPT_TERMS)
}

function isSampled({ 1: firstIndex, 3: samples }: TermStart, index: number): boolean {
  return samples.length < MAX_SAMPLES && index === firstIndex + 2 ** samples.length
}

function withSample([term, index, previousTerm, samples]: TermStart, data: Uint8Array): TermStart {
  return [term, index, previousTerm, [...samples, checksum(data.subarray(0, SAMPLED_BYTES))]]
}

/** Whether two logs have begun the same term with different entries. */
export function areConflicting(one: TermStart, other: TermStart): boolean {
  const [term, index, previousTerm, samples] = one
  const [otherTerm, otherIndex, otherPreviousTerm, otherSamples] = other
  if (term !== otherTerm) return false
  if (index !== otherIndex || previousTerm !== otherPreviousTerm) return true
  return samples.some((sample, i) => sample !== (otherSamples[i] ?? sample))
}
