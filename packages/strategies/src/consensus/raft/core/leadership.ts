import {
  type Configuration,
  type ConfigurationChange,
  changedBy,
  committedBy,
  isJoint,
  isLeaving,
  isVoter,
  LEAVE_JOINT,
  voteResult,
} from './configuration.ts'
import type { AppendReply, AppendRequest, HeartbeatReply } from './message.ts'
import { type Progress, ProgressTable } from './progress.ts'
import type { RaftCore, RaftCoreOptions } from './raft-core.ts'
import { bytesOf, type Entry, type EntryId } from './raft-log.ts'
import { PendingReads, Rounds } from './reads.ts'

/** Why an entry was not accepted: it will never be in the log. */
type DropReason = 'no-leader' | 'full' | 'transferring' | 'changing' | 'refused'

/** The place of a new entry, or why there is none. */
export type Proposal = { readonly accepted: EntryId } | { readonly dropped: DropReason }

/** A member whose next entry is no longer in memory. */
interface Lagging {
  readonly to: string
  readonly from: number
}

const NOTHING = new Uint8Array(0)
const NOBODY_LAGS: readonly Lagging[] = []

/** The part of a leader that accepts entries, replicates and commits them, and confirms reads. */
export class Leadership {
  /** The last entry of its log at its election. */
  readonly inherited: EntryId
  readonly #core: RaftCore
  readonly #options: RaftCoreOptions
  readonly #progress: ProgressTable
  readonly #rounds: Rounds
  readonly #reads = new PendingReads()
  #lagging = NOBODY_LAGS
  /** The last entry that may change the configuration. No other change may follow before it is applied. */
  #changeIndex: number
  /** Data of this leader's entries that are not applied yet. */
  #uncommittedBytes = 0
  /** The voter that is to lead next. No entries are accepted meanwhile. */
  #transferee: string | null = null
  #isRoundWanted = false
  /** Whether all members have quiesced. The leader then sends no heartbeats. */
  #isQuiescent = false
  /** Whether quiescence has just ended, so that the leader's timestamps are old. */
  #wasQuiescent = false
  /** Rounds of heartbeats since the last request. */
  #quietRounds = 0
  /** The first round in which the members were allowed to quiesce; Infinity while they are not. */
  #quiesceRound = Infinity
  /** When members that lack the commit index get it without new entries, in ms; Infinity if all have it. */
  #commitAtMs = Infinity
  /** When the last heartbeats left. */
  #beatMs: number
  /** When it last checked that a majority is active. */
  #checkedMs: number
  /** How long the others have to answer after that check. */
  #checkMs: number

  constructor(core: RaftCore, options: RaftCoreOptions, nowMs: number) {
    const { lastIndex } = core.log
    this.inherited = { term: core.log.last.term, index: lastIndex }
    this.#core = core
    this.#options = options
    this.#rounds = new Rounds(options)
    this.#changeIndex = lastIndex
    this.#beatMs = nowMs
    this.#checkedMs = nowMs
    this.#checkMs = this.#electionMs
    this.#progress = new ProgressTable(options.maxInflightMessages, options.maxInflightBytes)
    this.#progress.adopt(core.configuration, lastIndex + 1)
    for (const [id, progress] of this.progress) {
      progress.isActive = id === core.id
      if (id !== core.id) continue
      progress.accepted(lastIndex)
      progress.becomeReplicate()
    }
  }

  /** By id of the member, this one included. */
  get progress(): ReadonlyMap<string, Progress> {
    return this.#progress.all
  }

  /** The last round of heartbeats that has begun. */
  get round(): number {
    return this.#rounds.last
  }

  // Time

  get deadline(): number {
    if (this.#isQuiescent) return Infinity
    return Math.min(this.#commitAtMs, this.#beatMs + this.#options.heartbeatMs, this.#checkedMs + this.#checkMs)
  }

  /** The time in which all voters can answer. */
  get #electionMs(): number {
    return this.#options.electionMs[0] + 2 * this.#core.lagMs(null)
  }

  /** @returns false when it has to step down, as no majority was active for an election time */
  advance(nowMs: number): boolean {
    this.#resume(nowMs)
    if (nowMs < this.deadline) return true
    if (nowMs >= this.#commitAtMs) this.sendCommit()
    const { heartbeatMs, checkQuorum } = this.#options
    this.#checkMs = this.#electionMs
    if (nowMs - this.#checkedMs >= this.#checkMs) {
      this.#checkedMs = nowMs
      this.#transferee = null
      if (!this.#isMajorityActive() && checkQuorum) return false
    }
    if (nowMs - this.#beatMs >= heartbeatMs) {
      this.#beatMs = nowMs
      this.#quietRounds++
      this.#sendHeartbeats(nowMs)
    }
    return true
  }

  // Quiescence

  get isQuiescent(): boolean {
    return this.#isQuiescent
  }

  /** Records activity in the group, and ends its quiescence. */
  unquiesce(): void {
    this.#quietRounds = 0
    this.#quiesceRound = Infinity
    if (!this.#isQuiescent) return
    this.#isQuiescent = false
    this.#wasQuiescent = true
    this.#isRoundWanted = true
  }

  /** The members had no reason to answer during quiescence. */
  #resume(nowMs: number): void {
    if (!this.#wasQuiescent) return
    this.#wasQuiescent = false
    this.#beatMs = nowMs
    this.#checkedMs = nowMs
  }

  /** Whether nothing happens in the group, and all members have everything, except those that are absent. */
  #isQuiet(): boolean {
    const { restAfterMs, heartbeatMs } = this.#options
    const { log, configuration } = this.#core
    // The only member wakes without a message. Its host needs two rounds to store the commit index.
    const isAlone = this.progress.size === 1 && restAfterMs < Infinity
    const quietMs = isAlone ? Math.min(restAfterMs, 2 * heartbeatMs) : restAfterMs
    if (this.#quietRounds * heartbeatMs < quietMs || log.applied < log.lastIndex) return false
    if (this.#transferee !== null || isJoint(configuration)) return false
    for (const { match, isAbsent } of this.progress.values()) if (match < log.lastIndex && !isAbsent) return false
    return voteResult(configuration, (id) => this.progress.get(id)?.isAbsent === false) === 'won'
  }

  /** Quiesces once all other members have. */
  #quiesceIfAllDo(): void {
    for (const [id, { quiesceRound, isAbsent }] of this.progress)
      if (id !== this.#core.id && quiesceRound < this.#quiesceRound && !isAbsent) return
    this.#isQuiescent = this.#isQuiet()
  }

  #isMajorityActive(): boolean {
    const { configuration, id } = this.#core
    const isActive = voteResult(configuration, (member) => this.progress.get(member)?.isActive ?? false) === 'won'
    for (const [member, progress] of this.progress) {
      if (member === id) continue
      progress.wasActive = progress.isActive
      progress.isActive = false
    }
    return isActive
  }

  // Proposals

  propose(data: Uint8Array): Proposal {
    this.unquiesce()
    const reason = this.#obstacle(data.length)
    if (reason !== null) return { dropped: reason }
    this.#uncommittedBytes += data.length
    return { accepted: this.append(data, null) }
  }

  proposeChange(change: ConfigurationChange): Proposal {
    this.unquiesce()
    const reason = this.#obstacle(0)
    if (reason !== null) return { dropped: reason }
    const { log, configuration } = this.#core
    if (this.#changeIndex > log.applied) return { dropped: 'changing' }
    if (isJoint(configuration) && !isLeaving(change)) return { dropped: 'changing' }
    if (typeof changedBy(configuration, change) === 'string') return { dropped: 'refused' }
    const accepted = this.append(NOTHING, change)
    this.#changeIndex = accepted.index
    return { accepted }
  }

  #obstacle(bytes: number): DropReason | null {
    // This member was removed, and is about to step down.
    if (!this.progress.has(this.#core.id)) return 'no-leader'
    if (this.#transferee !== null) return 'transferring'
    // A single entry is accepted whatever its size, or a large one could never be written.
    const isFull = this.#uncommittedBytes > 0 && bytes > 0
    return isFull && this.#uncommittedBytes + bytes > this.#options.maxUncommittedBytes ? 'full' : null
  }

  /** Appends an entry without the checks of a proposal, as for the first entry of a term. */
  append(data: Uint8Array, change: ConfigurationChange | null): EntryId {
    const { log, term, id } = this.#core
    const entry: Entry = { term, index: log.lastIndex + 1, data, change }
    log.append(entry)
    // The leader's own copy counts once it is on disk, like that of any member.
    this.#core.send({ kind: 'append-reply', from: id, to: id, term, index: entry.index, hint: null })
    return entry
  }

  /** The host has applied entries. Ends a joint configuration that ends by itself. */
  applied(entries: readonly Entry[]): void {
    this.#uncommittedBytes = Math.max(0, this.#uncommittedBytes - bytesOf(entries))
    const { log, configuration } = this.#core
    if (!configuration.leavesItself || log.applied < this.#changeIndex) return
    if ('accepted' in this.proposeChange(LEAVE_JOINT)) this.sendToAll()
  }

  // Replication

  /** Sends new entries to all members. One that has them all gets the commit index. */
  sendToAll(): void {
    this.#commitAtMs = Infinity
    for (const [id, progress] of this.progress) if (id !== this.#core.id) this.#send(id, progress, true)
  }

  /** Sends the commit index to the members that lack it. */
  sendCommit(): void {
    this.#commitAtMs = Infinity
    const { log, id } = this.#core
    for (const [to, progress] of this.progress)
      if (to !== id && progress.mayCommitMore(log.committed)) this.#send(to, progress, true)
  }

  /** The next entries will carry the commit index, if there are any soon. */
  #sendCommitLater(nowMs: number): void {
    this.#commitAtMs = Math.min(this.#commitAtMs, nowMs + this.#options.commitDelayMs)
  }

  /** @returns whether anything was sent */
  #send(to: string, progress: Progress, evenIfEmpty: boolean): boolean {
    if (progress.isBlocked) return false
    const { log, id, term } = this.#core
    // With a full window only an empty append is sent: its answer shows whether the others were lost.
    const { probesOnce = false, links, maxAppendBytes } = this.#options
    const probed = probesOnce ? progress.probed : null
    const mayCarry = progress.state === 'replicate' ? !progress.inflight.isFull : probed === null
    if (!evenIfEmpty && (!mayCarry || progress.next > log.lastIndex)) return false
    const index = progress.next - 1
    // The log lacks the term of an archived entry.
    const previousTerm = probed?.term ?? log.termAt(index)
    const entries = mayCarry ? log.from(progress.next, maxAppendBytes) : []
    if (previousTerm === null || entries === null)
      return log.hasArchive ? this.#awaitArchived(to, progress) : this.#sendSnapshot(to, progress)
    if (links?.hasRoom(to, entries) === false) return false
    const previous: EntryId = { term: previousTerm, index }
    this.#core.send({ kind: 'append', from: id, to, term, previous, entries, commit: log.committed })
    progress.sent(previous, entries, log.committed)
    return true
  }

  /** Archived entries are sent one append at a time, as in a probe, so that little of them is in memory. */
  #awaitArchived(to: string, progress: Progress): false {
    if (!progress.isActive) return false
    if (progress.state === 'replicate') progress.becomeProbe()
    progress.isPaused = true
    this.#lagging = [...this.#lagging, { to, from: progress.next }]
    return false
  }

  /** Takes the members for which the host has to call `sendArchived`. If it does not, they are named again after a heartbeat. */
  takeLagging(): readonly Lagging[] {
    const lagging = this.#lagging
    this.#lagging = NOBODY_LAGS
    return lagging
  }

  /** @param batch the entries from `from` on; null if they are not archived */
  sendArchived(to: string, from: number, batch: Pick<AppendRequest, 'previous' | 'entries'> | null): void {
    const progress = this.progress.get(to)
    if (progress?.state !== 'probe' || progress.next !== from) return
    if (batch === null) return void this.#sendSnapshot(to, progress)
    const { log, id, term } = this.#core
    this.#core.send({ kind: 'append', from: id, to, term, ...batch, commit: log.committed })
    progress.sent(batch.previous, batch.entries, log.committed)
  }

  #sendSnapshot(to: string, progress: Progress): boolean {
    const { snapshot, id, term } = this.#core
    // The host would be busy with a snapshot for a member that may be down.
    if (!progress.isActive) return false
    this.#core.send({ kind: 'install', from: id, to, term, snapshot })
    progress.becomeSnapshot(snapshot.index)
    return true
  }

  appendReplied({ from, index, hint }: AppendReply, nowMs: number): void {
    const progress = this.progress.get(from)
    if (progress === undefined) return
    progress.isActive = true
    progress.isAbsent = false
    if (hint !== null) return void this.#refused(from, progress, index, hint)
    if (!this.#accepted(progress, index)) return
    const { log, id } = this.#core
    // A change of the members may remove some that have to learn of it.
    const isChanging = this.#changeIndex > log.applied
    // The only member has nobody to tell, and needs no timer.
    const mayWait = this.#options.commitDelayMs > 0 && !isChanging && this.progress.size > 1
    if (this.#commit()) mayWait ? this.#sendCommitLater(nowMs) : this.sendToAll()
    else if (from !== id && progress.mayCommitMore(log.committed))
      mayWait ? this.#sendCommitLater(nowMs) : this.#send(from, progress, true)
    if (from === id) return
    while (this.#send(from, progress, false));
    if (from === this.#transferee && progress.match === log.lastIndex) this.#startSuccessor(from)
  }

  /** A member lacks the entry before those it was sent. @param hint where its log may agree with this one */
  #refused(from: string, progress: Progress, index: number, hint: EntryId): void {
    const next = hint.term > 0 ? this.#core.log.conflictBefore(hint.index, hint.term).index : hint.index
    if (!progress.refused(index, next)) return
    if (progress.state === 'replicate') progress.becomeProbe()
    this.#send(from, progress, true)
  }

  /** A member has all entries up to `index`. @returns whether that is new */
  #accepted(progress: Progress, index: number): boolean {
    const isNew = progress.accepted(index)
    if (!isNew && !(progress.match === index && progress.state === 'probe')) return false
    if (progress.state === 'probe') progress.becomeReplicate()
    else if (progress.state === 'replicate') progress.inflight.freeTo(index)
    else if (progress.match + 1 >= this.#core.log.firstIndex) {
      progress.becomeProbe()
      progress.becomeReplicate()
    }
    return true
  }

  /**
   * Commits what a majority has, if it is of this term. An older entry can be on a majority and still be replaced.
   *
   * @see Ongaro & Ousterhout 2014, §5.4.2, figure 8
   */
  #commit(): boolean {
    const { log, configuration, term } = this.#core
    const matchOf = (id: string): number => this.progress.get(id)?.match ?? 0
    const index = Math.max(committedBy(configuration, matchOf), this.#commitsAlone ? matchOf(this.#core.id) : 0)
    if (index === Infinity || index <= log.committed || log.termAt(index) !== term) return false
    log.commitTo(index)
    for (const tag of this.#reads.takeEarly()) this.read(tag, Infinity)
    return true
  }

  get #commitsAlone(): boolean {
    const { committed } = this.#core.log
    return this.#options.commitsAlone === true && committed > this.inherited.index && committed >= this.#changeIndex
  }

  unreachable(id: string): void {
    const progress = this.progress.get(id)
    if (progress !== undefined) progress.isAbsent = true
    if (progress?.state === 'replicate') progress.becomeProbe()
  }

  /** The link to a member is busy with large messages, which its answers may wait for. */
  delayed(id: string): void {
    const progress = this.progress.get(id)
    if (progress !== undefined) progress.isActive = true
  }

  snapshotEnded(id: string, isInstalled: boolean): void {
    const progress = this.progress.get(id)
    if (progress?.state !== 'snapshot') return
    if (!isInstalled) progress.pendingSnapshot = 0
    progress.becomeProbe()
    progress.isPaused = true
  }

  // Members

  /** The configuration has changed. @returns false when this member has to step down */
  reconfigured(): boolean {
    const { configuration, id, log } = this.#core
    this.#progress.adopt(configuration, Math.max(log.lastIndex, 1))
    if (!isVoter(configuration, id)) return !this.#options.stepsDownWhenRemoved
    if (this.#commit()) this.sendToAll()
    else for (const [to, progress] of this.progress) if (to !== id) this.#send(to, progress, false)
    if (this.#transferee !== null && !isVoter(configuration, this.#transferee)) this.#transferee = null
    this.#countRounds()
    return true
  }

  /** Lets another voter lead, once it has all entries. @returns false when `to` cannot lead */
  transfer(to: string, nowMs: number): boolean {
    const { configuration, id, log } = this.#core
    if (to === id || !isVoter(configuration, to)) return false
    this.unquiesce()
    if (to === this.#transferee) return true
    this.#transferee = to
    this.#checkedMs = nowMs
    // An heir has until the next heartbeat to get its term from an arbiter.
    if (this.#options.arbiter !== undefined) this.#beatMs = nowMs
    const progress = this.progress.get(to)!
    if (progress.match === log.lastIndex) this.#startSuccessor(to)
    else this.#send(to, progress, true)
    return true
  }

  get isTransferring(): boolean {
    return this.#transferee !== null
  }

  #startSuccessor(to: string): void {
    const { id, term } = this.#core
    this.#rounds.hasSuccessor = true
    this.#core.send({ kind: 'timeout-now', from: id, to, term })
  }

  /** The active voter with the longest log; null if none could win an election. */
  get heir(): string | null {
    const { configuration, id, log } = this.#core
    let heir: string | null = null
    let longest = log.committed
    for (const [member, { match, isActive, wasActive }] of this.progress) {
      if (member === id || match < longest || !(isActive || wasActive) || !isVoter(configuration, member)) continue
      heir = member
      longest = match
    }
    return heir
  }

  // Heartbeats and reads

  #sendHeartbeats(nowMs: number): void {
    this.#isRoundWanted = false
    const round = this.#rounds.begin(nowMs)
    const { log, id, term } = this.#core
    const mayRest = this.#isQuiet()
    if (mayRest) this.#quiesceRound = Math.min(this.#quiesceRound, round)
    for (const [to, progress] of this.progress) {
      if (to === id) continue
      const commit = Math.min(progress.match, log.committed)
      const heartbeat = { kind: 'heartbeat', from: id, to, term, commit, round } as const
      this.#core.send(mayRest ? { ...heartbeat, mayRest } : heartbeat)
      progress.told(commit)
    }
    this.#countRounds()
    // This may be the only member.
    if (mayRest) this.#quiesceIfAllDo()
  }

  /** Begins a round of heartbeats if a read waits for one. Reads asked during a round share the next one. */
  beatIfWanted(nowMs: number): void {
    this.#resume(nowMs)
    if (this.#isRoundWanted && !this.#rounds.isOpen) this.#sendHeartbeats(nowMs)
  }

  heartbeatReplied({ from, round, rests, doubts }: HeartbeatReply): void {
    const progress = this.progress.get(from)
    if (progress === undefined) return
    progress.isAbsent = false
    progress.quiesceRound = rests === true ? round : 0
    if (rests === true) this.#quiesceIfAllDo()
    else if (this.#isQuiescent) this.unquiesce()
    progress.isActive = true
    progress.isPaused = false
    // Even a full window gets an empty append: the appends that filled it may have been lost.
    if (progress.match < this.#core.log.lastIndex || progress.state === 'probe' || doubts === true)
      this.#send(from, progress, true)
    if (round <= progress.round) return
    progress.round = round
    this.#countRounds()
  }

  /** Answers the reads that a majority has confirmed. The majority may be this member alone. */
  #countRounds(): void {
    const { configuration, id } = this.#core
    const { last } = this.#rounds
    const answeredBy = (member: string): number => (member === id ? last : (this.progress.get(member)?.round ?? 0))
    const answered = Math.min(last, committedBy(configuration, answeredBy))
    if (!this.#rounds.confirm(answered)) return
    for (const read of this.#reads.confirmed(answered)) this.#core.confirmed(read)
  }

  read(tag: number, nowMs: number): void {
    this.unquiesce()
    const { log, configuration, term, id } = this.#core
    // The commit index is known only after the first entry of the term is committed. @see Ongaro 2014, 6.4
    if (log.termAt(log.committed) !== term) return void this.#reads.addEarly(tag)
    if (isOnlyVoter(configuration, id) || this.#rounds.isLeased(nowMs))
      return void this.#core.confirmed({ tag, index: log.committed })
    this.#reads.add(tag, log.committed, this.#rounds.last + 1)
    this.#isRoundWanted = true
  }

  /**
   * Whether a read can be answered at once, without a turn: everything committed is applied, and nobody else can lead yet. That is
   * activity of the group, too.
   */
  answersNow(nowMs: number): boolean {
    const { log, configuration, term, id } = this.#core
    // A quiescent group has to wake up, or its lease ends.
    if (this.#isQuiescent || log.applied < log.committed || log.termAt(log.committed) !== term) return false
    if (!isOnlyVoter(configuration, id) && !this.#rounds.isLeased(nowMs)) return false
    this.unquiesce()
    return true
  }

  /** The tags of the reads that this leader has not answered. */
  lostReads(): readonly number[] {
    return this.#reads.all()
  }
}

function isOnlyVoter(configuration: Configuration, id: string): boolean {
  return configuration.voters.length === 1 && !isJoint(configuration) && configuration.voters[0] === id
}
