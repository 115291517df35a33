import { type Configuration, type ConfigurationChange, changedBy } from './configuration.ts'
import type { TornWait } from './doubt.ts'
import { Voter } from './election.ts'
import { Leadership, type Proposal } from './leadership.ts'
import type { AppendRequest, InstallRequest, RaftMessage, SnapshotId } from './message.ts'
import { DivergedError, type Entry, type EntryId, RaftLog } from './raft-log.ts'
import type { HardState, Persist, PersistToken, Ready, ReadyRead, Role, Stored } from './ready.ts'

/** Settings of one member. Times are in ms. */
export interface RaftCoreOptions {
  /** Unique among all members that the group has or ever had. */
  readonly id: string
  /** An integer from 0 to `bound - 1`. Members have to draw differently. */
  readonly random: (bound: number) => number
  /** How long a follower waits for its leader before it begins an election: drawn from this range each time. */
  readonly electionMs: readonly [least: number, most: number]
  readonly heartbeatMs: number
  /**
   * After so long without a request, members that have all entries quiesce: they send no heartbeats and wait for none. They rely on
   * the host to call `leaderLost`. Infinity for never.
   */
  readonly restAfterMs: number
  /** Whether a candidate first asks if it would win. A member that was partitioned then does not depose the leader. */
  readonly preVote: boolean
  /** Whether a leader without an active majority steps down, and members with an active leader vote for no other. */
  readonly checkQuorum: boolean
  /**
   * `index`: a majority confirms each read. `lease`: heartbeats confirm reads in advance. That assumes that the clocks of two
   * members differ by less than a tenth in speed. The same for all members.
   */
  readonly reads: 'index' | 'lease'
  readonly stepsDownWhenRemoved: boolean
  /** How long a new commit index waits for entries to be sent with. Then it is sent by itself. 0 for at once. */
  readonly commitDelayMs: number
  /** Maximum size of the entries of one append; a larger entry is sent alone. */
  readonly maxAppendBytes: number
  /** Maximum appends in flight to one member. */
  readonly maxInflightMessages: number
  readonly maxInflightBytes: number
  /** Maximum size of a leader's entries that are not applied yet; then proposals are dropped as `full`. */
  readonly maxUncommittedBytes: number
  /** Maximum size of the entries that the host is given to apply at once. */
  readonly maxApplyingBytes: number
  /**
   * Whether the host takes the next `Ready` before the last one is written. Entries are then applied after they are known to
   * be on disk. Otherwise one `Ready` may ask to write and apply the same entry.
   */
  readonly pipelinesWrites: boolean
  /**
   * Whether a change of the members is applied only when its commit is durable. Without that, a member that restarts may wait for
   * the votes of members that were removed and shut down. Default false.
   */
  readonly syncsChanges?: boolean
  /**
   * Present if an arbiter gives terms to leaders and decides who votes: see `claim` and `configure`. `lossy`: a leader may lack
   * committed entries. A member that has them then fails, as its state has taken another way.
   */
  readonly arbiter?: 'safe' | 'lossy'
  /**
   * Whether an unanswered probe is repeated without its entries, which may still be on their way. Otherwise each heartbeat sends them
   * again, as in etcd. Default false.
   */
  readonly probesOnce?: boolean
  /**
   * Whether a leader commits an entry as soon as it has stored it. Its first entry and changes of the members still need a majority, so
   * elections stay safe. The next leader may lack the other entries, and a member that has them then fails. Default false.
   */
  readonly commitsAlone?: boolean
  /** Asked before the only voter elects itself. No other member could tell that its storage is an old copy. Default: it may. */
  readonly mayLeadAlone?: (last: EntryId) => boolean
  /** While this holds, its vote briefly counts only if all voters agree, because one of them may have later entries. Default: never. */
  readonly mayBeOldCopy?: () => boolean
  /** The last entry that may be applied now. Asked while committed entries wait. Default: any. */
  readonly applyLimit?: () => number
  /** The same object at each start of the member in one process. Default: a new one. */
  readonly tornWait?: TornWait
  /** The links to the other members. Default: all are fast. */
  readonly links?: Links
}

/** The host's measurements of its links to other members. */
export interface Links {
  /** The part of the round trip that `electionMs` does not allow for, in ms; 0 on a fast link, and without a link. */
  lagMs(id: string): number
  /** Whether these entries can be sent now. If not, they are sent after a later answer of that member. */
  hasRoom(id: string, entries: readonly Entry[]): boolean
}

/**
 * One member of a Raft group, as a state machine. Messages, proposals and the time go in; a list of effects comes out of
 * `ready`. It does no I/O, has no timer, and draws chance only from `options.random`.
 *
 * The host calls `advance` at `deadline`. After every call it takes `ready` until that is null. Times are in ms and never
 * decrease.
 *
 * Start at `propose` for the path of a write, and at `step` for messages of other members.
 *
 * @see Ongaro & Ousterhout 2014, "In Search of an Understandable Consensus Algorithm"
 */
export class RaftCore {
  readonly id: string
  readonly log: RaftLog
  readonly #options: RaftCoreOptions
  readonly #effects: Effects
  readonly #voter: Voter
  #configuration: Configuration
  #snapshot: SnapshotId
  #leadership: Leadership | null = null
  /** Whether accepted entries are still to be sent. */
  #isProposed = false
  /** The term in which a leader has asked this member to succeed it. */
  #heirInTerm = -1
  /** The last term whose leader has all entries that are committed here. Only for `lossy`. */
  #agreedTerm = -1

  /** @param stored on the first start, what `beginning` returns */
  constructor(options: RaftCoreOptions, stored: Stored, nowMs: number) {
    if (stored.snapshot.index === 0 && stored.snapshot.configuration.voters.length > 0)
      throw new RangeError(
        'the initial voters are not recorded in the log, so members that join later would never learn of them: ' +
          'create the initial state with beginning(voters)',
      )
    this.id = options.id
    this.#options = options
    this.#configuration = stored.snapshot.configuration
    this.#snapshot = stored.snapshot
    this.log = new RaftLog(stored.snapshot, stored.entries, stored.hard.commit, options.maxApplyingBytes)
    this.#voter = new Voter(this, options, stored.hard, nowMs)
    this.#effects = new Effects(this.log, options, this.#hard)
  }

  get term(): number {
    return this.#voter.term
  }

  get role(): Role {
    return this.#leadership === null ? this.#voter.role : 'leader'
  }

  /** The leader of this term, if known. */
  get leader(): string | null {
    return this.#voter.leader
  }

  get configuration(): Configuration {
    return this.#configuration
  }

  /** Null unless this member leads. */
  get leadership(): Leadership | null {
    return this.#leadership
  }

  get snapshot(): SnapshotId {
    return this.#snapshot
  }

  get #hard(): HardState {
    const hard = { term: this.term, vote: this.#voter.vote, commit: this.log.committed }
    const { doubt } = this.#voter.vouching
    return doubt === undefined ? hard : { ...hard, doubt }
  }

  send(message: RaftMessage): void {
    this.#effects.send(message)
  }

  /** The lag of the link to a member, in ms; for null that of the most distant voter. */
  lagMs(id: string | null): number {
    const { links } = this.#options
    if (links === undefined) return 0
    if (id !== null) return links.lagMs(id)
    const { voters, outgoing } = this.#configuration
    let most = 0
    for (const voter of voters) most = Math.max(most, links.lagMs(voter))
    for (const voter of outgoing) most = Math.max(most, links.lagMs(voter))
    return most
  }

  /** A read may be answered. */
  confirmed(read: ReadyRead): void {
    this.#effects.answer(read)
  }

  // Time

  /** When `advance` has something to do, in ms; Infinity for never. */
  get deadline(): number {
    return this.#leadership?.deadline ?? this.#voter.deadline
  }

  advance(nowMs: number): void {
    if (this.#leadership === null) this.#voter.advance(nowMs)
    else if (!this.#leadership.advance(nowMs)) this.#voter.follow(this.term, null, nowMs)
  }

  /** Whether it has heard a leader within an election time. The lag of the link does not lengthen that time. */
  hasJustHeardLeader(nowMs: number): boolean {
    return this.#voter.hasJustHeardLeader(nowMs)
  }

  /** Whether the group is idle, so that this member has no deadline. */
  get isQuiescent(): boolean {
    return this.#leadership?.isQuiescent ?? this.#voter.isQuiescent
  }

  /** Ends quiescence: the host has sent a request to the leader, which may be lost. */
  unquiesce(nowMs: number): void {
    if (this.#leadership !== null) this.#leadership.unquiesce()
    else this.#voter.unquiesce(nowMs)
  }

  /** The host has lost the connection with the leader. Ends quiescence, and shortens the wait for an election. */
  leaderLost(nowMs: number): void {
    if (this.#leadership === null) this.#voter.leaderLost(nowMs)
  }

  // Requests of the host

  /** Appends `data` to the log of a leader. It is committed once the same entry comes out of `ready`. */
  propose(data: Uint8Array): Proposal {
    return this.#proposed(this.#leadership?.propose(data))
  }

  proposeChange(change: ConfigurationChange): Proposal {
    return this.#proposed(this.#leadership?.proposeChange(change))
  }

  #proposed(proposal: Proposal = { dropped: 'no-leader' }): Proposal {
    if ('accepted' in proposal) this.#isProposed = true
    return proposal
  }

  /** Sends accepted entries at once. Otherwise `ready` sends those of one turn together. */
  sendProposed(): void {
    if (this.#isProposed) this.#leadership?.sendToAll()
    this.#isProposed = false
  }

  /** Asks a leader for a read of the latest state. @param tag comes back in `reads` or `lostReads` */
  read(tag: number, nowMs: number): void {
    if (this.#leadership === null) this.#effects.loseReads([tag])
    else this.#leadership.read(tag, nowMs)
  }

  /** Lets another voter lead. Proposals are dropped until it does, or until an election time has passed. */
  transfer(to: string, nowMs: number): boolean {
    return this.#leadership?.transfer(to, nowMs) ?? false
  }

  /**
   * This member is about to stop or step down. Returns a message to the voter that is to lead next; null unless this member leads. It
   * must answer no read afterwards: the next leader may be there before the end of a lease.
   */
  handOver(): RaftMessage | null {
    const to = this.#leadership?.heir ?? null
    return to === null ? null : { kind: 'timeout-now', from: this.id, to, term: this.term }
  }

  /** Forgets the leader, and so votes for any candidate. Has no effect with leases, which it would break. */
  forgetLeader(): void {
    if (this.#leadership === null && this.#options.reads !== 'lease') this.#voter.leader = null
  }

  /** Begins an election now. */
  campaign(nowMs: number): void {
    if (this.#leadership === null) this.#voter.campaign(this.#options.preVote, false, nowMs)
  }

  /** This member has won the election of its term. */
  lead(nowMs: number): void {
    this.#leadership = new Leadership(this, this.#options, nowMs)
    // Entries of earlier terms are committed only together with one of this term.
    this.#leadership.append(new Uint8Array(0), null)
    this.#leadership.sendToAll()
  }

  /** This member leads no more, if it did. */
  resign(): void {
    if (this.#leadership !== null) this.#effects.loseReads(this.#leadership.lostReads())
    this.#leadership = null
  }

  // With an arbiter

  /** Whether the leader of this term has asked this member to succeed it. */
  get isHeir(): boolean {
    return this.#heirInTerm === this.term
  }

  /** Stands for election in a term that belongs to this member alone. Every voter may vote for it, even if it has a leader. */
  claim(term: number, configuration: Configuration, nowMs: number): void {
    if (term <= this.term) return
    this.#configuration = configuration
    this.#voter.campaign(false, true, nowMs, term)
  }

  /** Replaces the configuration of a leader. */
  configure(configuration: Configuration): void {
    this.#configuration = configuration
    this.#leadership?.reconfigured()
  }

  /** Gives up the lead. */
  abdicate(nowMs: number): void {
    this.#voter.follow(this.term, null, nowMs)
  }

  // Messages of others

  /** Handles a message, even of a sender that is no member: it may know of a later configuration. */
  step(message: RaftMessage, nowMs: number): void {
    if (message.kind === 'vote' && this.#voter.isLoyal(message, nowMs)) return void this.unquiesce(nowMs)
    if (message.term > this.term) this.#voter.heardLaterTerm(message, nowMs)
    if (message.term < this.term) return void this.#answerOldTerm(message)
    const leadership = this.#leadership
    switch (message.kind) {
      case 'vote':
        return void this.#voter.answer(message, nowMs)
      case 'vote-reply':
        return void this.#voter.voted(message, nowMs)
      case 'append-reply':
        return void leadership?.appendReplied(message, nowMs)
      case 'heartbeat-reply':
        return void leadership?.heartbeatReplied(message)
      case 'timeout-now':
        this.#heirInTerm = this.term
        if (this.#options.arbiter !== undefined) this.#voter.leader = null
        return void this.#succeedIfAsked(nowMs)
    }
    // The other kinds come from the only leader of this term.
    if (leadership !== null) return
    this.#voter.heard(message.from, nowMs)
    if (message.kind === 'append') this.#append(message)
    else if (message.kind === 'install') this.#install(message)
    else {
      const { log } = this
      log.commitTo(message.commit)
      const { from: to, term, round, mayRest } = message
      const reply = { kind: 'heartbeat-reply', from: this.id, to, term, round } as const
      if (this.#voter.vouching.doubt !== undefined) return void this.send({ ...reply, doubts: true })
      const rests = mayRest === true && message.commit === log.lastIndex && this.#options.restAfterMs < Infinity
      if (rests) this.#voter.quiesce()
      this.send(rests ? { ...reply, rests } : reply)
    }
  }

  /** Begins the election that the leader has asked for, as soon as this member knows the voters. An arbiter begins it instead. */
  #succeedIfAsked(nowMs: number): void {
    if (!this.isHeir || this.#options.arbiter !== undefined || this.log.hasUnappliedChange) return
    this.#heirInTerm = -1
    if (this.role === 'follower') this.#voter.campaign(false, true, nowMs)
  }

  #answerOldTerm(message: RaftMessage): void {
    const { kind, from: to } = message
    const { checkQuorum, preVote } = this.#options
    const answer = { from: this.id, to, term: this.term }
    // A member that was partitioned has a later term, and does not follow the leader. This answer makes the leader step down.
    if ((checkQuorum || preVote) && (kind === 'append' || kind === 'heartbeat'))
      this.send({ ...answer, kind: 'append-reply', index: 0, hint: null })
    // Otherwise two candidates that cannot reach each other could raise the terms of their common voters for ever.
    else if (kind === 'vote') {
      const { isPre, last } = message
      this.send({
        ...answer,
        kind: 'vote-reply',
        isPre,
        last,
        committed: this.log.lastCommitted,
        isGranted: false,
      })
    }
  }

  #append({ from, previous, entries, commit }: AppendRequest): void {
    const { log } = this
    if (previous.index <= log.committed && (log.termAt(previous.index) ?? previous.term) !== previous.term)
      throw new DivergedError(`entry ${previous.index} is committed, but the leader has a conflicting entry`)
    const isKnown = previous.index < log.committed && this.#isAgreed(previous)
    if (isKnown) for (const entry of [previous, ...entries]) log.checkAgainst(entry)
    const last = isKnown ? log.committed : log.take(previous, entries, commit)
    if (last !== null && last >= log.committed) this.#agreedTerm = this.term
    // An append follows all that the leader counts on from this member, and the leader's own entries follow those of earlier terms.
    if (last !== null && log.termAt(last) === this.term) this.#voter.vouching.settle()
    if (last !== null) return void this.#answerAppend(from, last, null)
    this.#answerAppend(from, previous.index, log.conflictBefore(Math.min(previous.index, log.lastIndex), previous.term))
  }

  /** Whether the leader has every entry that is committed here. @throws {DivergedError} when it cannot have them */
  #isAgreed({ index }: EntryId): boolean {
    if (this.#options.arbiter !== 'lossy' || this.#agreedTerm === this.term) return true
    if (index < this.log.firstIndex - 1)
      throw new DivergedError(`the leader's log ends at entry ${index}, but later entries are committed`)
    return false
  }

  #answerAppend(to: string, index: number, hint: EntryId | null): void {
    this.send({ kind: 'append-reply', from: this.id, to, term: this.term, index, hint })
  }

  #install({ from, snapshot }: InstallRequest): void {
    const { log } = this
    if (snapshot.index <= log.committed && !this.#isAgreed(snapshot))
      throw new DivergedError(`the leader's snapshot ends at entry ${snapshot.index}, but later entries are committed`)
    this.#agreedTerm = this.term
    // The snapshot need not list this member: the change that adds it may follow as an entry.
    if (snapshot.index > log.committed && log.has(snapshot)) log.commitTo(snapshot.index)
    else if (snapshot.index > log.committed) {
      log.restore(snapshot)
      this.#configuration = snapshot.configuration
      this.#snapshot = snapshot
    }
    this.#answerAppend(from, log.committed, null)
  }

  // Calls of the host about effects

  /** The effects since the last call; null for none. */
  ready(nowMs: number): Ready | null {
    this.#succeedIfAsked(nowMs)
    this.sendProposed()
    this.#leadership?.beatIfWanted(nowMs)
    return this.#effects.take({ hard: this.#hard, role: this.role, leader: this.leader })
  }

  /** The write with this token is on disk, and so are all earlier ones. */
  persisted(token: PersistToken): void {
    const { term, last, snapshot } = token
    this.#effects.persisted(token)
    // In a later term these entries may have been replaced, by a write that is not on disk yet.
    if (term === this.term) this.log.written(last)
    if (snapshot !== null) this.log.installed(snapshot)
  }

  /**
   * The host applies an entry that changes the configuration. Call it for each, before `applied`.
   *
   * @returns if this member steps down, a message that saves its successor an election timeout, which is long on a busy link
   */
  reconfigured({ change }: Entry, nowMs: number): RaftMessage | null {
    const next = change === null ? 'not-joint' : changedBy(this.#configuration, change)
    // All members ignore the same invalid changes, as they have the same log.
    if (typeof next === 'string') return null
    this.#configuration = next
    if (this.#leadership?.reconfigured() !== false) return null
    const message = this.handOver()
    this.#voter.follow(this.term, null, nowMs)
    return message
  }

  /** The host has applied all these entries. */
  applied(entries: readonly Entry[]): void {
    const last = entries.at(-1)
    if (last === undefined) return
    this.log.appliedTo(last.index, entries)
    this.#leadership?.applied(entries)
  }

  /** The host has stored a snapshot of the state at an applied entry. It can be sent instead of older entries. */
  saved(snapshot: SnapshotId): void {
    // A newer one may have arrived from the leader meanwhile.
    if (snapshot.index > this.#snapshot.index) this.#snapshot = snapshot
  }

  /** Removes the entries up to `index` that the latest snapshot covers. */
  compact(index: number): void {
    this.log.compact(Math.min(index, this.#snapshot.index))
  }

  /** The host could not reach a member: messages in flight are lost. */
  unreachable(id: string): void {
    this.#leadership?.unreachable(id)
  }

  /**
   * The host has transferred the state of an `install` to a member, or has failed to. Call it for each `install`: the member
   * gets no entries before, and its own acknowledgement may be lost.
   */
  snapshotEnded(id: string, isInstalled: boolean): void {
    this.#leadership?.snapshotEnded(id, isInstalled)
  }
}

/** The present state of a member, as far as its host needs it. */
interface Situation {
  readonly hard: HardState
  readonly role: Role
  readonly leader: string | null
}

const NONE: readonly never[] = []

/** Collects effects until the host takes them. */
class Effects {
  readonly #log: RaftLog
  readonly #options: RaftCoreOptions
  #now: RaftMessage[] = []
  #promises: RaftMessage[] = []
  /** Confirmed reads, by rising index. */
  #reads: ReadyRead[] = []
  #lostReads: number[] = []
  /** As the host knows them. */
  #hard: HardState
  #role: Role = 'follower'
  #leader: string | null = null
  /** The commit index on disk is at least this one. */
  #durableCommit: number
  /** The write that makes the commit of a change durable, while it is in progress. */
  #commitSync: { readonly token: PersistToken; readonly commit: number } | null = null

  /** @param hard as it is on disk */
  constructor(log: RaftLog, options: RaftCoreOptions, hard: HardState) {
    this.#log = log
    this.#options = options
    this.#durableCommit = hard.commit
    this.#hard = hard
  }

  send(message: RaftMessage): void {
    // A vote or an acknowledgement is void if a crash makes its sender forget it: it waits for the disk.
    const isPromise = message.kind === 'append-reply' || message.kind === 'vote-reply'
    if (isPromise) this.#promises.push(message)
    else this.#now.push(message)
  }

  answer(read: ReadyRead): void {
    this.#reads.push(read)
  }

  loseReads(tags: readonly number[]): void {
    for (const tag of tags) this.#lostReads.push(tag)
  }

  /** @returns null when there is nothing to do */
  take({ hard, role, leader }: Situation): Ready | null {
    const { pipelinesWrites, syncsChanges = false } = this.#options
    const change = syncsChanges ? this.#log.changeAfter(Math.max(this.#durableCommit, this.#log.applying)) : null
    const persist = this.#persist(hard, change !== null && this.#commitSync === null)
    const limit = this.#log.committed > this.#log.applying ? this.#options.applyLimit?.() : undefined
    const committed = this.#log.takeCommitted(!pipelinesWrites, Math.min((change ?? Infinity) - 1, limit ?? Infinity))
    const reads = this.#takeReads()
    const isRoleNew = role !== this.#role || leader !== this.#leader
    const messages = this.#now.length + this.#promises.length
    const count = messages + committed.length + reads.length + this.#lostReads.length
    if (persist === null && !isRoleNew && count === 0) return null
    const ready = {
      now: this.#now,
      persist,
      afterPersist: this.#promises,
      committed,
      reads,
      lostReads: this.#lostReads,
      role: isRoleNew ? { role, leader } : null,
    }
    this.#now = []
    this.#promises = []
    this.#lostReads = []
    this.#role = role
    this.#leader = leader
    return ready
  }

  persisted(token: PersistToken): void {
    if (token !== this.#commitSync?.token) return
    this.#durableCommit = this.#commitSync.commit
    this.#commitSync = null
  }

  /** @param syncsCommit whether the commit index must become durable */
  #persist(hard: HardState, syncsCommit: boolean): Persist | null {
    const log = this.#log
    const isVoteNew = hard.term !== this.#hard.term || hard.vote !== this.#hard.vote
    // An idle follower has no later write that would store it.
    const isSettled = hard.doubt !== this.#hard.doubt
    const isHardNew = isVoteNew || isSettled || syncsCommit || hard.commit !== this.#hard.commit
    if (!isHardNew && !log.hasUnwritten) return null
    this.#hard = hard
    const snapshot = log.takeSnapshot()
    const entries = log.takeUnwritten()
    const sync = isVoteNew || isSettled || syncsCommit || entries.length > 0 || snapshot !== null
    const token = { term: hard.term, last: log.last, snapshot }
    if (syncsCommit) this.#commitSync = { token, commit: hard.commit }
    return { hard: isHardNew ? hard : null, entries, snapshot, sync, token }
  }

  /** The reads whose entries the host has been told to apply. */
  #takeReads(): readonly ReadyRead[] {
    if (this.#reads.length === 0) return NONE
    const later = this.#reads.findIndex(({ index }) => index > this.#log.applying)
    return this.#reads.splice(0, later === -1 ? this.#reads.length : later)
  }
}
