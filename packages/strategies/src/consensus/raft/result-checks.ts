import type { Context } from '@troupe/core'
import type { AppendReply, HeartbeatReply, RaftMessage } from './core/message.ts'
import type { RaftCore } from './core/raft-core.ts'
import type { EntryId } from './core/raft-log.ts'
import { HistoryLostError, ResultsDifferError } from './errors.ts'
import type { EventReporter } from './events.ts'
import type { Inner } from './group.ts'
import type { Peers } from './peers.ts'

/** The sum of the checksums of the entries after `after`, up to the entry `last` of `term`. */
type Report = readonly [after: number, last: number, term: number, sum: number]

type Reply = (AppendReply | HeartbeatReply) & { readonly results?: Report }

/** The leader's comparison with one member. */
interface Compared {
  /** The last entry of a report that has matched. */
  agreedIndex: number
  /** The first report that has not; null while all have. */
  difference: { readonly index: number; readonly atMs: number; isReported: boolean } | null
  /** A report on entries that the leader has not applied yet. */
  early: Report | null
}

/** A leader remembers at least this many entries. A member that lags further is compared when it has caught up. */
const KEPT = 1_024
/** For this long, the entries that a differing member acknowledges do not count, while the other voters' reports are on their way. */
const VERDICT_MS = 250

/**
 * Notices members that apply one entry with different results. Each follower reports the checksums of its results in its replies, and
 * the leader compares them with its own. A member that differs from a majority of the voters stops, even if it leads.
 *
 * A follower reports an entry no later than it acknowledges the entries that were proposed after the leader had applied it. So a
 * leader with a wrong state commits nothing that builds on that state.
 */
export class ResultChecks {
  readonly #ctx: Context<Inner>
  readonly #core: RaftCore
  readonly #peers: Peers
  readonly #reporter: EventReporter | null
  /** The running sum of the checksums at each entry from `#first` on. */
  #sums: number[] = [0]
  #first = 0
  /** The last applied entry that has a checksum. */
  #last = { index: 0, term: 0 }
  #report: Report | null = null
  /** By id, for the term `#term`. */
  readonly #others = new Map<string, Compared>()
  #term = 0

  constructor(ctx: Context<Inner>, core: RaftCore, peers: Peers, reporter: EventReporter | null) {
    this.#ctx = ctx
    this.#core = core
    this.#peers = peers
    this.#reporter = reporter
  }

  /** @param checksum null for an entry that the machine has not seen */
  applied({ index, term }: EntryId, checksum: number | null): void {
    // A snapshot or a checkpoint has replaced the entries before it.
    if (index !== this.#first + this.#sums.length) {
      this.#sums = [0]
      this.#first = index - 1
    }
    this.#sums.push((this.#sums[this.#sums.length - 1]! + (checksum ?? 0)) | 0)
    if (checksum !== null) this.#last = { index, term }
    if (this.#sums.length <= 2 * KEPT) return
    this.#sums = this.#sums.slice(KEPT)
    this.#first += KEPT
  }

  /** Adds the results since the last report to a reply. Without new ones it repeats that report, which may have been lost. */
  withReport(reply: Reply): Reply {
    const { index, term } = this.#last
    const after = Math.max(this.#first, this.#report?.[1] ?? 0)
    if (index > after) this.#report = [after, index, term, this.#sumOf(after, index)]
    return this.#report === null ? reply : { results: this.#report, ...reply }
  }

  #sumOf(after: number, last: number): number {
    return (this.#sums[last - this.#first]! - this.#sums[after - this.#first]!) | 0
  }

  /** @returns whether the reply counts @throws {HistoryLostError} if a majority of the voters differs from this member */
  take(reply: Reply, nowMs: number): boolean {
    const { from, term, results, kind } = reply
    const { leadership, log } = this.#core
    if (term !== this.#core.term || leadership?.progress.has(from) !== true) return true
    // The member has committed entries beyond this log, so the group has lost them.
    if (reply.kind === 'append-reply' && reply.hint === null && reply.index > log.lastIndex) {
      this.#peers.get(from)?.tell('$outvoted', reply.index)
      return false
    }
    if (!isReport(results)) return true
    if (term !== this.#term) this.#others.clear()
    this.#term = term
    const other = this.#others.getOrInsert(from, { agreedIndex: 0, difference: null, early: null })
    const { early } = other
    other.early = null
    if (early !== null) this.#compare(other, early, nowMs)
    this.#compare(other, results, nowMs)
    for (const [id, one] of this.#others) if (one.difference !== null) this.#judge(id, one.difference, nowMs)
    return other.difference === null || kind !== 'append-reply' || nowMs - other.difference.atMs >= VERDICT_MS
  }

  #compare(other: Compared, report: Report, nowMs: number): void {
    const [after, last, term, sum] = report
    if (other.difference !== null || after < this.#first || last <= other.agreedIndex) return
    if (last >= this.#first + this.#sums.length) other.early ??= report
    // Without acknowledgements, a former leader may have applied other entries. The log finds that.
    else if ((this.#termAt(last) ?? term) !== term) return
    else if (this.#sumOf(after, last) === sum) other.agreedIndex = last
    else other.difference = { index: last, atMs: nowMs, isReported: false }
  }

  /** The entries since the election have this leader's term, even if they are compacted. */
  #termAt(index: number): number | null {
    const { leadership, log, term } = this.#core
    return index > leadership!.inherited.index ? term : (log.termAt(index) ?? null)
  }

  #judge(member: string, difference: NonNullable<Compared['difference']>, nowMs: number): void {
    const { id, configuration, leadership } = this.#core
    const { index } = difference
    if (leadership?.progress.has(member) !== true) return void this.#others.delete(member)
    const differs = (voter: string): boolean => this.#others.get(voter)?.difference != null
    const agrees = (voter: string): boolean =>
      voter === id || (!differs(voter) && (this.#others.get(voter)?.agreedIndex ?? 0) >= index)
    // One against one decides nothing, even if the other member has no vote.
    const isMajority = (count: number): boolean => count > Math.max(1, configuration.voters.length / 2)
    if (isMajority(configuration.voters.filter(differs).length))
      throw new HistoryLostError(id, { cause: new ResultsDifferError(index) })
    if (isMajority(configuration.voters.filter(agrees).length))
      return void this.#peers.get(member)?.tell('$outvoted', index)
    if (difference.isReported || nowMs - difference.atMs < VERDICT_MS) return
    difference.isReported = true
    this.#ctx.log.error(`"${id}" and "${member}" have different results at entry ${index}, and no majority decides`)
    this.#reporter?.differs(member, index)
  }
}

export function isReply(message: RaftMessage): message is Reply {
  return message.kind === 'append-reply' || message.kind === 'heartbeat-reply'
}

function isReport(value: unknown): value is Report {
  return Array.isArray(value) && value.length === 4 && value.every(Number.isSafeInteger) && value[0] < value[1]
}
