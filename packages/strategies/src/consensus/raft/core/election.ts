import { type Configuration, isVoter, membersOf, type VoteResult, voteResult } from './configuration.ts'
import { Vouching } from './doubt.ts'
import type { RaftMessage, VoteReply, VoteRequest } from './message.ts'
import type { RaftCore, RaftCoreOptions } from './raft-core.ts'
import type { EntryId } from './raft-log.ts'
import type { HardState } from './ready.ts'

/** The part of a member that follows a leader, votes, and stands for election. Holds the term and the vote. */
export class Voter {
  readonly vouching: Vouching
  readonly #core: RaftCore
  readonly #options: RaftCoreOptions
  readonly #watch: LeaderWatch
  /** Never decreases. */
  #term: number
  /** The candidate that has its vote in `#term`: never changes within a term, except from null. */
  #vote: string | null
  /** The leader of `#term`, if known. */
  leader: string | null = null
  /** The election that it stands in. */
  #election: Election | null = null
  /** The last term that it has led in since its start. It has every committed entry up to that term. */
  #ledTerm = -1

  constructor(core: RaftCore, options: RaftCoreOptions, { term, vote, doubt }: HardState, nowMs: number) {
    // The leader of a lossy group may lack committed entries anyway.
    this.vouching = new Vouching(
      options.arbiter === 'lossy' ? undefined : doubt,
      options.mayBeOldCopy,
      options.tornWait,
    )
    this.#core = core
    this.#options = options
    this.#term = term
    this.#vote = vote
    this.#watch = new LeaderWatch(options, nowMs)
  }

  get term(): number {
    return this.#term
  }

  get vote(): string | null {
    return this.#vote
  }

  get role(): 'follower' | 'pre-candidate' | 'candidate' {
    if (this.#election === null) return 'follower'
    return this.#election.isPre ? 'pre-candidate' : 'candidate'
  }

  /** When it begins an election, in ms; Infinity for never. */
  get deadline(): number {
    const isNeeded = this.#mayLead || this.#options.arbiter !== undefined
    return isNeeded && !this.isQuiescent ? this.#watch.deadline(this.#core.lagMs(this.leader)) : Infinity
  }

  hasJustHeardLeader(nowMs: number): boolean {
    return this.leader !== null && nowMs < this.#watch.deadline(0)
  }

  // Quiescence

  get isQuiescent(): boolean {
    return this.#watch.isQuiescent && this.leader !== null
  }

  /** Stops the election timeout until another message arrives. */
  quiesce(): void {
    this.#watch.isQuiescent = true
  }

  /** Restarts the election timeout, and asks the leader for heartbeats. */
  unquiesce(nowMs: number): void {
    const { leader, isQuiescent } = this
    if (leader === null || !isQuiescent) return
    this.#watch.waitAnew(nowMs)
    this.#core.send({ kind: 'heartbeat-reply', from: this.#core.id, to: leader, term: this.#term, round: 0 })
  }

  leaderLost(nowMs: number): void {
    if (this.isQuiescent) {
      this.unquiesce(nowMs)
      this.#watch.shorten(nowMs)
    }
    // A leader that lives has two heartbeats to be heard on a new connection.
    else if (this.#mayHurry(nowMs)) this.#watch.shorten(nowMs + 2 * this.#options.heartbeatMs)
  }

  /**
   * Whether an early election is harmless. The others may still hear the leader, and only a pre-vote asks them: an arbiter does not.
   * During a lease the election would fail, and the next one come later.
   */
  #mayHurry(nowMs: number): boolean {
    const { preVote, arbiter } = this.#options
    return this.leader !== null && preVote && arbiter === undefined && !this.#watch.isBound(nowMs)
  }

  /** Begins an election if no leader was heard until `deadline`. With an arbiter, the host asks that first. */
  advance(nowMs: number): void {
    if (nowMs < this.deadline) return
    this.#watch.wait(nowMs)
    if (this.#options.arbiter !== undefined) this.follow(this.#term, null, nowMs)
    else this.campaign(this.#options.preVote, false, nowMs)
  }

  // Terms

  #enter(term: number): void {
    if (term !== this.#term) {
      this.#term = term
      this.#vote = null
    }
    this.leader = null
    this.#election = null
    this.#core.resign()
  }

  follow(term: number, leader: string | null, nowMs: number): void {
    // A follower keeps its deadline. Otherwise, candidates with short logs could delay the one that would win.
    if (this.#election !== null || this.leader === this.#core.id || this.isQuiescent) this.#watch.waitAnew(nowMs)
    this.#enter(term)
    this.leader = leader
  }

  /** The leader of this term has sent a message. */
  heard(leader: string, nowMs: number): void {
    if (this.#election !== null) this.follow(this.#term, leader, nowMs)
    this.leader = leader
    this.#watch.heard(nowMs)
  }

  /** A message of a later term has arrived. */
  heardLaterTerm(message: RaftMessage, nowMs: number): void {
    const { kind, term, from } = message
    // A pre-vote is about a term that has not begun.
    if (kind === 'vote' && message.isPre) return
    if (kind === 'vote-reply' && message.isPre && isInFavour(message)) return
    const isLeader = kind === 'append' || kind === 'heartbeat' || kind === 'install'
    this.follow(term, isLeader ? from : null, nowMs)
  }

  // Elections that it stands in

  get #mayLead(): boolean {
    const { configuration, id, log } = this.#core
    return isVoter(configuration, id) && !log.isInstalling
  }

  /**
   * @param isPre only asks whether it would win
   * @param isTransfer the leader or the arbiter has asked for this election
   * @param term the one to lead in
   */
  campaign(isPre: boolean, isTransfer: boolean, nowMs: number, term: number = this.#term + 1): void {
    const { id: from, log, configuration } = this.#core
    // With an unapplied change it may not know the voters.
    if (!this.#mayLead || log.hasUnappliedChange) return
    const isAlone = voteResult(configuration, (id) => id === from) === 'won'
    if (isAlone && this.#options.mayLeadAlone?.(log.last) === false) return
    if (!isPre) {
      this.#enter(term)
      this.#watch.waitAnew(nowMs)
      this.#vote = from
    }
    this.leader = null
    this.#election = new Election(from, isPre, log.last, this.#ledTerm)
    const { last } = this.#election
    const vote = this.vouching.voteFor(last, nowMs)
    const ownVote = { kind: 'vote-reply', from, to: from, term, isPre, last, ...vote } as const
    for (const to of membersOf(configuration)) {
      if (!isVoter(configuration, to)) continue
      if (to !== from) this.#core.send({ kind: 'vote', from, to, term, isPre, last, isTransfer })
      else if (isTransfer || !this.#watch.isBound(nowMs)) this.#core.send({ ...ownVote, committed: log.lastCommitted })
    }
  }

  voted(reply: VoteReply, nowMs: number): void {
    const { log } = this.#core
    if (reply.from !== this.#core.id) this.vouching.metVoter(nowMs)
    if (!isInFavour(reply) && log.has(reply.committed)) log.commitTo(reply.committed.index)
    const election = this.#election
    if (election === null) return
    const result = election.count(reply, this.#core.configuration)
    // It may have been removed during the election.
    if (result === 'lost' || !this.#mayLead) this.follow(this.#term, null, nowMs)
    else if (result === 'won' && election.isPre) this.campaign(false, false, nowMs)
    else if (result === 'won') {
      this.follow(this.#term, this.#core.id, nowMs)
      this.#ledTerm = this.#term
      this.vouching.settle()
      this.#core.lead(nowMs)
    }
  }

  // Elections of others

  /** Whether a vote request is to be ignored, as a leader is active. */
  isLoyal({ term, isTransfer, from }: VoteRequest, nowMs: number): boolean {
    if (isTransfer) return false
    if (this.#watch.isBound(nowMs)) return true
    // A leader that was started again does not lead.
    if (from === this.leader) return false
    if (!this.#options.checkQuorum || term <= this.#term || this.leader === null) return false
    // A leader checks by itself that a majority hears it.
    return this.leader === this.#core.id || this.#watch.isContent(nowMs)
  }

  answer({ from, term, isPre, last }: VoteRequest, nowMs: number): void {
    const isFree = this.#vote === from || (this.#vote === null && this.leader === null)
    const isGranted = (isFree || (isPre && term > this.#term)) && this.#core.log.isCoveredBy(last)
    const { id, log } = this.#core
    const answer = { kind: 'vote-reply', from: id, to: from, isPre, last, committed: log.lastCommitted } as const
    this.vouching.metVoter(nowMs)
    if (!isGranted) return void this.#core.send({ ...answer, term: this.#term, isGranted })
    this.#core.send({ ...answer, term, ...this.vouching.voteFor(last, nowMs) })
    if (isPre) return
    this.#watch.wait(nowMs)
    this.#vote = from
  }
}

export function isInFavour({ isGranted, doubtedTerm }: VoteReply): boolean {
  return isGranted || doubtedTerm !== undefined
}

/** The votes of an election that this member stands in, or of a pre-vote. */
class Election {
  readonly #id: string
  readonly isPre: boolean
  /** The end of its log, which does not change during the election. */
  readonly last: EntryId
  readonly #votes = new Map<string, boolean>()
  /** The voters that have acknowledged no entry that the candidate lacks. */
  readonly #vouchers = new Set<string>()
  readonly #ledTerm: number

  constructor(id: string, isPre: boolean, last: EntryId, ledTerm: number) {
    this.#ledTerm = ledTerm
    this.#id = id
    this.isPre = isPre
    this.last = { term: last.term, index: last.index }
  }

  /** The first answer of each voter counts. */
  count(reply: VoteReply, configuration: Configuration): VoteResult {
    const { from, isPre, last, isGranted, doubtedTerm = Infinity } = reply
    // A vote request is sent before the term is on disk. After a crash the same term may begin again with a shorter log, and a
    // voter for the longer log may have entries that this one lacks.
    const isMeant = isPre === this.isPre && last.index === this.last.index && last.term === this.last.term
    if (isMeant && !this.#votes.has(from)) {
      this.#votes.set(from, isInFavour(reply))
      if (isGranted || doubtedTerm <= this.#ledTerm) this.#vouchers.add(from)
    }
    const result = voteResult(configuration, (id) => this.#votes.get(id))
    if (result !== 'won') return result
    // Its own vote proves that the term is on disk: it must not lead in a term that it could begin again.
    return this.#votes.has(this.#id) && this.#hasAllEntries(configuration) ? 'won' : 'pending'
  }

  /** Whether a quorum vouches for the candidate's log, or no voter has a later one. */
  #hasAllEntries(configuration: Configuration): boolean {
    if (voteResult(configuration, (id) => this.#vouchers.has(id)) === 'won') return true
    return [...configuration.voters, ...configuration.outgoing].every((id) => this.#votes.get(id) === true)
  }
}

/** How long a follower waits for its leader, and how long it votes for no other candidate. */
class LeaderWatch {
  readonly #options: RaftCoreOptions
  /** When its present wait began. */
  #sinceMs: number
  /** The length of its present wait: electionMs[0] <= waitMs < electionMs[1]. */
  #waitMs = 0
  /** When any leader was heard last. A start counts too: the member may have heard one before it. */
  #heardMs: number
  /** Whether the election timeout is stopped. The host then detects the loss of the leader. */
  isQuiescent = false

  constructor(options: RaftCoreOptions, nowMs: number) {
    this.#options = options
    this.#sinceMs = nowMs
    this.#heardMs = nowMs
    this.waitAnew(nowMs)
  }

  /**
   * When its wait is over, in ms. A lag adds two to four times itself. An election takes two round trips, and the random part of
   * the wait must exceed one, or candidates would split the votes again and again.
   */
  deadline(lagMs: number): number {
    const [least, most] = this.#options.electionMs
    const share = (this.#waitMs - least) / (most - least)
    return this.#sinceMs + this.#waitMs + 2 * lagMs * (1 + share)
  }

  /** Begins a wait of another length. */
  waitAnew(nowMs: number): void {
    const [least, most] = this.#options.electionMs
    this.wait(nowMs)
    this.#waitMs = least + this.#options.random(most - least)
  }

  /** Begins a wait of the same length. */
  wait(nowMs: number): void {
    this.#sinceMs = nowMs
    this.isQuiescent = false
  }

  /** Ends the fixed part of the wait by `endMs`, and leaves the random one: the leader is probably lost. */
  shorten(endMs: number): void {
    this.#sinceMs = Math.min(this.#sinceMs, endMs - this.#options.electionMs[0])
  }

  heard(nowMs: number): void {
    this.wait(nowMs)
    this.#heardMs = nowMs
  }

  /** Whether its leader is active, so that no other is needed. @see Ongaro 2014, 4.2.3 */
  isContent(nowMs: number): boolean {
    return this.isQuiescent || nowMs - this.#sinceMs < this.#options.electionMs[0]
  }

  /**
   * Whether a leader may still answer reads by its lease, as this member has promised to vote for no other. The promise holds in
   * later terms and after a restart.
   *
   * @see Ongaro 2014, 6.4.1
   */
  isBound(nowMs: number): boolean {
    return this.#options.reads === 'lease' && nowMs - this.#heardMs < this.#options.electionMs[0]
  }
}
