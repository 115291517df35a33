import {
  type Clock,
  type Context,
  DataCodec,
  type Deferred,
  type Forwarded,
  InvalidOptionError,
  type Ref,
  StashFullError,
} from '@troupe/core'
import { Acknowledgements } from './acknowledgements.ts'
import { CatchUp } from './archived-entries.ts'
import { type ConfigurationChange, changedBy, isLeaving, membersOf, voteResult } from './core/configuration.ts'
import { isInFavour } from './core/election.ts'
import type { Proposal } from './core/leadership.ts'
import type { RaftMessage } from './core/message.ts'
import type { RaftCore } from './core/raft-core.ts'
import type { Entry, EntryId } from './core/raft-log.ts'
import type { Persist, Ready } from './core/ready.ts'
import { HistoryLostError, LeaderLostError, RaftRefusedError } from './errors.ts'
import type { EventReporter } from './events.ts'
import type {
  AwaitedChange,
  Inner,
  Introduction,
  LeaderListener,
  MemberRef,
  RecentAnswer,
  RecentRead,
  SessionRead,
  SessionWrite,
  SnapshotPiece,
} from './group.ts'
import { ConnectionWatch, checkFounders, type Peers } from './peers.ts'
import { OPENING, Proposals } from './proposals.ts'
import { Queries } from './queries.ts'
import type { MemberHost } from './raft.ts'
import type { RecentReads } from './recent-reads.ts'
import { isReply, ResultChecks } from './result-checks.ts'
import { type Command, ONCE, OPEN, type Outcome, type SessionMachine } from './sessions.ts'
import { Snapshots } from './snapshots.ts'
import type { VersionChange } from './state-version.ts'
import { type RaftStatus, statusOf } from './status.ts'
import type { RaftStorage } from './storage.ts'
import type { Part } from './uploads.ts'
import { type ArbiterOptions, type GroupView, Views } from './views.ts'
import {
  isChange,
  isMemberList,
  isMessageTo,
  isPartWrite,
  isPiece,
  isRecentRead,
  isSessionRead,
  isSessionWrite,
  isVersionChange,
  isView,
} from './well-formed.ts'
import { Writes } from './writes.ts'

/** The parts of a member, once its storage is loaded. */
export interface MemberParts {
  readonly core: RaftCore
  readonly storage: RaftStorage
  readonly machine: SessionMachine
  readonly heartbeatMs: number
  readonly snapshotEvery: number
  readonly maxOperationBytes: number
  readonly stateBytes: number
  /** Clients that follow the leader, by id. They subscribe only once, so the list survives restarts of this actor. */
  readonly clients: Map<string, Ref<LeaderListener>>
  /** Null without a listener for events. */
  readonly reporter: EventReporter | null
  /** Null unless an external arbiter chooses the leader. */
  readonly arbiter: ArbiterOptions | null
  /** Null for a member that its user has spawned. */
  readonly host: MemberHost | null
  /** Null without a host. */
  readonly recent: RecentReads | null
  readonly electionMs: readonly [least: number, most: number]
  readonly isNewId: boolean
  readonly firstLeader?: string
}

/** The leader drops an upload that has made no progress for this long, in ms. A client that still runs starts it again. */
const IDLE_UPLOAD_MS = 15_000

/** How long a turn may take before its remaining work waits for the next one, in ms. */
const TURN_MS = 5

/** Large messages from the leader's node delay an election by at most this time, in ms. They may belong to other groups. */
const MAX_TRANSFER_MS = 10_000

/** How long a configuration change waits for new members to become reachable, in ms. */
const NEW_MEMBER_WAIT_MS = 1_000

/** Stashes the current message until the log is loaded, a leader is known, or backpressure ends. A full stash refuses it. */
export function stashOrRefuse(ctx: Context<Inner>, id: string): Forwarded {
  try {
    return ctx.stash()
  } catch (error) {
    if (!(error instanceof StashFullError)) throw error
    return ctx.replyError(new RaftRefusedError(id, 'full'))
  }
}

/** Drives the Raft core: passes requests and messages to it, and performs its effects. A client's write starts at `writeOnce`. */
export class Member {
  readonly queries: Queries
  readonly #ctx: Context<Inner>
  readonly #clock: Clock
  readonly #core: RaftCore
  readonly #storage: RaftStorage
  readonly #machine: SessionMachine
  readonly #peers: Peers
  readonly #snapshots: Snapshots
  readonly #catchUp: CatchUp | null
  readonly #codec = new DataCodec()
  readonly #heartbeatMs: number
  readonly #maxOperationBytes: number
  readonly #electionMs: readonly [least: number, most: number]
  readonly #reporter: EventReporter | null
  readonly #views: Views | null
  readonly #writes: Writes
  readonly #proposals: Proposals
  readonly #acknowledgements: Acknowledgements
  readonly #results: ResultChecks
  readonly #clients: Map<string, Ref<LeaderListener>>
  readonly #host: MemberHost | null
  readonly #recent: RecentReads | null
  #isTurnQueued = false
  /** Whether requests are stashed until an earlier write of their session has arrived. */
  #hasEarlyRequests = false
  /** Whether writes are stashed until the node has memory for them. */
  #isThrottled = false
  /** Whether writes are stashed until they can be acknowledged. */
  #isHoldingWrites = false
  /** A new commit index. It is written with the next entries, or at a later tick. */
  #unsaved: Persist | null = null
  /** Whether entries were written since the last tick. */
  #hasWritten = false
  #tickAtMs = Infinity
  /** Whether the last tick was postponed. */
  #isDelayed = false
  readonly #connections: ConnectionWatch
  /** True from a lost connection with the leader until the next message of a leader. Nothing is watched meanwhile. */
  #isLeaderLost = false
  /** Whether this member must start the group's first election. Only one initial member does. */
  #mustBootstrap: boolean
  /** False until this member has applied the configuration changes in its log. */
  #knowsVoters = false
  /** Whether a `$sweep` is scheduled. */
  #willSweep = false

  constructor(ctx: Context<Inner>, peers: Peers, parts: MemberParts) {
    this.#ctx = ctx
    this.#clock = ctx.clock
    this.#core = parts.core
    this.#storage = parts.storage
    this.#machine = parts.machine
    this.#peers = peers
    this.#heartbeatMs = parts.heartbeatMs
    this.#maxOperationBytes = parts.maxOperationBytes
    this.#electionMs = parts.electionMs
    this.#reporter = parts.reporter
    this.#clients = parts.clients
    this.#host = parts.host
    this.#recent = parts.recent
    for (const client of parts.clients.values()) ctx.watch(client, '$left', client)
    const { core, arbiter, machine, electionMs, isNewId, firstLeader = core.configuration.voters[0] } = parts
    this.#mustBootstrap = isNewId && arbiter === null && core.term === 0 && firstLeader === core.id
    this.#writes = new Writes(core, ctx.random, parts.heartbeatMs)
    this.#acknowledgements = new Acknowledgements(core, parts.host?.rule ?? null)
    this.#proposals = new Proposals(core.id, this.#acknowledgements)
    this.#results = new ResultChecks(ctx, core, peers, parts.reporter)
    machine.onFailure((error) => {
      if (!ctx.signal.aborted) ctx.task(() => Promise.reject(error))
    })
    const wake = (): void => this.wake()
    this.#views = arbiter && new Views(ctx, core, peers, arbiter, machine.founders, electionMs[0], wake)
    this.#snapshots = new Snapshots(ctx, { ...parts, peers, sendsLatest: parts.host !== null }, this.#codec, wake)
    parts.storage.attach?.({ sleep: (ms) => ctx.sleep(ms), warn: (message) => ctx.log.warn(message) })
    const { archive } = parts.storage
    core.log.hasArchive = (archive?.bytes ?? 0) > 0
    const takeSnapshot = (): void => this.#snapshots.takeSoon()
    this.#catchUp = archive === undefined ? null : new CatchUp(ctx, core, archive, wake, takeSnapshot)
    this.queries = new Queries(ctx, this, core, machine, this.#views)
    this.#connections = new ConnectionWatch((ref) => void ctx.self.tell('$lost', ref))
    ctx.onStop(() => void this.#connections.watch([], 0))
    this.wake()
  }

  // Requests

  /** @param request identifies the command across the retries of its client */
  write(command: Command, request: string | null = null): Deferred<unknown> | Forwarded {
    if (this.#core.role !== 'leader') return this.forwardToLeader()
    const waiting = request === null ? undefined : this.#proposals.repliesOf(request, this.#core.term)
    if (waiting !== undefined) {
      waiting.push(this.#ctx.reply())
      return waiting.at(-1)!
    }
    this.#isHoldingWrites ||= !this.#acknowledgements.isPossible
    if (this.#isHoldingWrites || this.#throttlesWrites()) return stashOrRefuse(this.#ctx, this.#core.id)
    let data: Uint8Array
    try {
      data = this.#codec.encode(command)
    } catch (error) {
      return this.#ctx.replyError(error)
    }
    if (data.length > this.#maxOperationBytes) return this.refuse('too-large')
    return this.#proposal(this.#core.propose(data.slice()), request)
  }

  /** Backpressure: writes wait while they arrive faster than the state machine can write its files. */
  #throttlesWrites(): boolean {
    const room = this.#isThrottled ? null : (this.#machine.files?.room() ?? null)
    if (room === null) return this.#isThrottled
    this.#isThrottled = true
    this.#ctx.task(async (signal) => {
      await room
      this.#isThrottled = false
      if (!signal.aborted) this.#ctx.unstash()
    })
    return true
  }

  /** Opens a client session. @param name identifies the request; clients before 0.1.0 may send none */
  open(name: string | undefined): Deferred<unknown> | Forwarded {
    if (typeof name !== 'string') return this.write([OPEN])
    const opened = this.#proposals.openedBy(OPENING + name)
    return opened === undefined ? this.write([OPEN], OPENING + name) : this.#answerAgain(opened, true)
  }

  writeOnce(request: SessionWrite<unknown>): Deferred<unknown> | Forwarded {
    if (!isSessionWrite(request)) return this.refuse('malformed')
    const { session, sequence, answered, after = 0 } = request
    if (this.#isEarly(session, after)) return this.#stashEarly()
    let { operation } = request
    try {
      if (this.#host !== null && this.#core.role === 'leader') operation = this.#host.prepare(operation)
    } catch (error) {
      if (this.#machine.outcomeOf(session, sequence) === undefined) return this.#ctx.replyError(error)
    }
    return this.#writeUnlessApplied(request, [ONCE, session, sequence, answered, operation])
  }

  readInOrder(request: SessionRead<unknown>): Deferred<unknown> | Forwarded {
    if (!isSessionRead(request)) return this.refuse('malformed')
    return this.#isEarly(request.session, request.after) ? this.#stashEarly() : this.queries.readInOrder(request)
  }

  readRecent(request: RecentRead<unknown>): RecentAnswer<unknown> | Deferred<RecentAnswer<unknown>> | Forwarded {
    return isRecentRead(request) && this.#recent !== null ? this.#recent.read(request) : this.refuse('malformed')
  }

  /** Whether a request has overtaken the write that it must follow. A log keeps the order of its entries, so a proposal is enough. */
  #isEarly(session: number, after: number): boolean {
    const { role, term, log } = this.#core
    if (after === 0 || role !== 'leader') return false
    const isProposed = this.#proposals.repliesOf(`${session} ${after}`, term) !== undefined
    return !isProposed && !this.#machine.hasSettled(session, after, log.applied)
  }

  #stashEarly(): Forwarded {
    this.#hasEarlyRequests = true
    return stashOrRefuse(this.#ctx, this.#core.id)
  }

  changeVersion(change: VersionChange): Deferred<unknown> | Forwarded {
    if (!isVersionChange(change) || this.#host === null) return this.refuse('malformed')
    return this.write({ from: change.from, to: change.to })
  }

  writePart(request: SessionWrite<Part>): Deferred<unknown> | Forwarded {
    if (!isPartWrite(request)) return this.refuse('malformed')
    const { session, sequence, answered, operation: part } = request
    return this.#writeUnlessApplied(request, { session, sequence, answered, part })
  }

  #writeUnlessApplied({ session, sequence }: SessionWrite<unknown>, command: Command): Deferred<unknown> | Forwarded {
    const outcome = this.#machine.outcomeOf(session, sequence)
    return outcome === undefined ? this.write(command, `${session} ${sequence}`) : this.#answerAgain(outcome, false)
  }

  /** Answers the repetition of a request that was applied. */
  #answerAgain(outcome: Outcome, opensSession: boolean): Deferred<unknown> | Forwarded {
    if (this.#acknowledgements.needsLeader && this.#core.role !== 'leader') return this.forwardToLeader()
    const reply = this.#ctx.reply<unknown>()
    this.#acknowledgements.give({ reply, outcome, index: this.#core.log.applied, opensSession })
    return reply
  }

  /** Drops idle uploads. Each member tracks them, because it may become the leader. A follower's proposal has no effect. */
  sweep(): void {
    this.#willSweep = false
    for (const session of this.#machine.uploads.takeIdle())
      this.#core.propose(this.#codec.encode({ session, part: null } satisfies Command).slice())
    this.wake()
  }

  change(change: ConfigurationChange): Deferred<unknown> | Forwarded {
    if (!isChange(change)) return this.refuse('malformed')
    if (this.#views !== null) return this.refuse('arbiter')
    if (this.#core.role !== 'leader') return this.forwardToLeader()
    if (this.#keepsMajority(change)) return this.#proposal(this.#core.proposeChange(change))
    const reply = this.#ctx.reply<unknown>()
    this.changeAgain({ change, reply, untilMs: this.#clock.now() + NEW_MEMBER_WAIT_MS + 2 * this.#core.lagMs(null) })
    return reply
  }

  /** Retries a change until a quorum of its voters is reachable. New members may still be starting. */
  changeAgain(awaited: AwaitedChange): void {
    const { change, reply, untilMs } = awaited
    const { id, role } = this.#core
    if (role !== 'leader') return void reply.reject(new LeaderLostError(id, 'the operation was committed'))
    if (!this.#keepsMajority(change)) {
      if (this.#clock.now() >= untilMs) return void reply.reject(new RaftRefusedError(id, 'unreachable'))
      this.#ctx.after(this.#heartbeatMs, '$change', awaited)
      return
    }
    const proposal = this.#core.proposeChange(change)
    if ('accepted' in proposal) return void this.#await(proposal.accepted, reply)
    reply.reject(new RaftRefusedError(id, proposal.dropped === 'no-leader' ? 'no-member' : proposal.dropped))
  }

  /** Whether a quorum of the new configuration is reachable. Without one, the group could not even revert the change. */
  #keepsMajority(change: ConfigurationChange): boolean {
    const { configuration, id, leadership } = this.#core
    const next = changedBy(configuration, change)
    // The core rejects an invalid change with its reason.
    if (typeof next === 'string' || isLeaving(change)) return true
    const isReachable = (member: string): boolean => {
      const progress = leadership?.progress.get(member)
      if (progress === undefined) return this.#peers.get(member) !== undefined
      return member === id || progress.isActive || progress.wasActive
    }
    return voteResult(next, isReachable) === 'won'
  }

  settle(members: readonly string[]): boolean | Forwarded {
    if (!isMemberList(members)) return this.refuse('malformed')
    if (this.#views === null) return this.refuse('no-arbiter')
    return this.#core.role === 'leader' ? this.#views.settle(members) : this.forwardToLeader()
  }

  #proposal(proposal: Proposal, request: string | null = null): Deferred<unknown> | Forwarded {
    if ('dropped' in proposal) {
      if (proposal.dropped === 'no-leader') return this.forwardToLeader()
      return this.refuse(proposal.dropped)
    }
    const reply = this.#ctx.reply<unknown>()
    this.#await(proposal.accepted, reply, request)
    return reply
  }

  #await(entry: EntryId, reply: Deferred<unknown>, request: string | null = null): void {
    this.#proposals.add(entry, reply, request)
    this.wake()
  }

  refuse(reason: RaftRefusedError['reason']): Forwarded {
    return this.#ctx.replyError(new RaftRefusedError(this.#core.id, reason))
  }

  transfer(to: string): boolean | Forwarded {
    if (this.#core.role !== 'leader') return this.forwardToLeader()
    this.wake()
    return this.#core.transfer(to, this.#clock.now())
  }

  /** Called before this member stops. A leader sends TimeoutNow to its successor, unless an arbiter assigns the terms. */
  leave(): void {
    this.#saveCommit()
    const message = this.#views === null ? this.#core.handOver() : null
    if (message !== null) this.#peers.send(message)
  }

  /** Forwards the current message to the leader, or stashes it until there is one. */
  forwardToLeader(): Forwarded {
    const { id, configuration } = this.#core
    const leader = this.otherLeader
    if (leader !== undefined) {
      this.unquiesce()
      return this.#ctx.forward(leader)
    }
    return membersOf(configuration).includes(id) ? stashOrRefuse(this.#ctx, id) : this.refuse('no-member')
  }

  /** Ends quiescence, so that a follower detects a leader that does not answer, and a leader replicates to a new peer. */
  unquiesce(): void {
    if (!this.#core.isQuiescent) return
    this.#core.unquiesce(this.#clock.now())
    this.wake()
  }

  /** The leader, if it is known and another member. */
  get otherLeader(): MemberRef | undefined {
    const { leader, id } = this.#core
    return leader === null || leader === id ? undefined : this.#peers.get(leader)
  }

  status(): RaftStatus {
    return statusOf(this.#core, this.#snapshots.stateBytes)
  }

  compact(): Deferred<boolean> {
    const reply = this.#ctx.reply<boolean>()
    this.#ctx.task(async () => reply.resolve(await this.#snapshots.compactAll()))
    return reply
  }

  follow(client: Ref<LeaderListener>): void {
    try {
      this.#ctx.watch(client, '$left', client)
    } catch (error) {
      if (error instanceof InvalidOptionError)
        return void this.#ctx.log.warn(`ignored a malformed message: ${error.message}`)
      throw error
    }
    this.#clients.set(client.id, client)
    if (this.#core.role === 'leader') this.#announce(client)
  }

  left(client: Ref<LeaderListener>): void {
    this.#clients.delete(client.id)
  }

  #announce(client: Ref<LeaderListener>): void {
    client.tell('$leads', { term: this.#core.term, member: this.#ctx.self, keepsOrder: true })
  }

  // Messages of other members

  step(message: RaftMessage): void {
    const { id } = this.#core
    if (!isMessageTo(id, message))
      return void this.#ctx.log.warn('ignored a message that is malformed or addressed to another member')
    this.#peers.heard(message)
    const nowMs = this.#clock.now()
    // With a slow disk the vote would be late, and could depose a leader that was elected meanwhile. The candidate retries.
    if (message.kind === 'vote' && message.isPre && this.#writes.isSlow(nowMs)) return
    // A follower without memory for entries drops them. The leader sends them again.
    if (message.kind === 'append' && message.entries.length > 0 && this.#machine.files?.room() != null) return
    if (message.kind === 'append' && message.termStarts !== undefined) this.#checkHistory(message, message.previous)
    if (isReply(message) && !this.#results.take(message, nowMs)) return
    if (message.kind === 'vote-reply' && isInFavour(message) && !message.isPre)
      this.#writes.gotVote(message.term, nowMs)
    try {
      this.#core.step(message, nowMs)
    } catch (cause) {
      throw cause instanceof RangeError ? new HistoryLostError(id, { cause }) : cause
    }
    if (message.from === this.#core.leader) this.#isLeaderLost = false
    this.wake()
  }

  view(view: GroupView): void {
    if (!isView(view)) return void this.#ctx.log.warn('ignored a malformed view')
    this.#views?.follow(view)
  }

  piece(piece: SnapshotPiece): void | Promise<void> | Forwarded {
    if (!isPiece(piece)) return this.refuse('malformed')
    if (piece.place === 0) this.#checkHistory(piece, piece.snapshot)
    return this.#snapshots.take(piece)
  }

  /**
   * Checks that a leader has the entries that are committed here, before its snapshot replaces them or it counts them as its own.
   *
   * @param known an entry of the leader's log
   * @throws {HistoryLostError}
   */
  #checkHistory({ term, termStarts = [] }: Pick<SnapshotPiece, 'term' | 'termStarts'>, known: EntryId): void {
    const { id, log } = this.#core
    // A former leader may lack committed entries, and so may one that an arbiter has appointed.
    if (term < this.#core.term || this.#views !== null) return
    try {
      log.checkAgainst(known)
      log.checkTerms(termStarts)
    } catch (cause) {
      throw new HistoryLostError(id, { cause })
    }
  }

  /** The term and the last log index; empty if an arbiter assigns the terms. */
  get position(): Pick<Introduction, 'term' | 'lastIndex'> {
    const { term, log } = this.#core
    return this.#views === null ? { term, lastIndex: log.lastIndex } : {}
  }

  get founders(): readonly string[] {
    return this.#machine.founders
  }

  /** Another member has introduced itself. @throws {FoundersDifferError} */
  meet(other: Introduction): void {
    checkFounders(this.#core.id, this.#machine, other, this.#ctx.log)
    this.unquiesce()
    if (this.#mustBootstrap) this.wake()
  }

  // Turns

  /** Schedules a turn for the core's effects. Messages that are already queued come first, so their entries form one batch. */
  wake(): void {
    if (this.#isTurnQueued) return
    this.#isTurnQueued = true
    this.#ctx.self.tell('$turn')
  }

  turn(): void {
    this.#isTurnQueued = false
    const nowMs = this.#clock.now()
    this.#acknowledgeWrites()
    if (this.#mustBootstrap) this.#bootstrap(nowMs)
    for (let ready = this.#core.ready(nowMs); ready !== null; ready = this.#core.ready(nowMs)) {
      this.#handleReady(ready, nowMs + TURN_MS)
      // A starting member may have to apply a million entries. It yields to the node's other work.
      if (this.#clock.now() < nowMs + TURN_MS) continue
      this.wake()
      break
    }
    if (!this.#knowsVoters) this.#leadIfAlone(nowMs)
    if (!this.#willSweep && !this.#machine.uploads.isEmpty) {
      this.#willSweep = true
      this.#ctx.after(IDLE_UPLOAD_MS, '$sweep')
    }
    this.queries.answerApplied()
    this.#recent?.check()
    this.#releaseWrites()
    if (this.#hasEarlyRequests) this.#ctx.unstash()
    this.#hasEarlyRequests = false
    if (this.#core.log.hasArchive) this.#catchUp?.serve()
    this.#reporter?.look(nowMs)
    if (this.#core.leader !== null || this.#writes.mayCampaign(nowMs)) this.#views?.look(nowMs)
    this.watchOthers()
    // A later deadline needs no new timer: `tick` sets the next one. Each message of the leader moves the deadline.
    const { deadline } = this.#core
    if (deadline >= this.#tickAtMs) return
    this.#tickAtMs = deadline
    this.#ctx.timer('tick').after(deadline - nowMs, '$tick')
  }

  #releaseWrites(): void {
    this.#acknowledgements.release()
    if (!this.#isHoldingWrites || !this.#acknowledgements.isPossible) return
    this.#isHoldingWrites = false
    this.#ctx.unstash()
  }

  /** After a restart, the only voter of a group campaigns immediately. */
  #leadIfAlone(nowMs: number): void {
    const { configuration, id, term, leader, log } = this.#core
    if (log.hasUnappliedChange) return
    this.#knowsVoters = true
    const isAlone = voteResult(configuration, (member) => member === id) === 'won'
    if (!isAlone || term === 0 || leader !== null || this.#views !== null) return
    this.#core.campaign(nowMs)
    this.wake()
  }

  /** Starts the group's first election once a quorum of the initial members is reachable. */
  #bootstrap(nowMs: number): void {
    const { configuration, id, term, leader } = this.#core
    if (voteResult(configuration, (member) => member === id || this.#peers.get(member) !== undefined) !== 'won') return
    this.#mustBootstrap = false
    if (term === 0 && leader === null) this.#core.campaign(nowMs)
  }

  /** Chooses the connections to watch. Call it after each turn, and when peers were added or removed. */
  watchOthers(): void {
    const { isQuiescent, leadership } = this.#core
    const [least, most] = this.#electionMs
    // A quiescent leader watches its followers only to report a lost one.
    if (leadership !== null) {
      const others = isQuiescent ? [...leadership.progress.keys()].flatMap((id) => this.#peers.get(id) ?? []) : []
      if (this.#connections.watch(others, 2 * most) && isQuiescent) this.lost()
      return
    }
    const leader = this.#isLeaderLost || this.#views !== null ? undefined : this.otherLeader
    const isMissing = this.#connections.watch(leader === undefined ? [] : [leader], least)
    if (isQuiescent && (isMissing || leader === undefined)) this.lost()
  }

  /** A watched connection is lost. A follower watches its leader, and a quiescent leader watches its followers. */
  lost(other?: MemberRef): void {
    const leader = this.otherLeader
    // The notice is about an earlier leader.
    if (other !== undefined && leader !== undefined && other.id !== leader.id) return
    const nowMs = this.#clock.now()
    // A watch reports only one loss, so the next turn must create a new one.
    this.#connections.watch([], 0)
    this.#isLeaderLost = this.#core.leadership === null
    if (this.#isLeaderLost) this.#core.leaderLost(nowMs)
    else this.#core.unquiesce(nowMs)
    this.wake()
  }

  tick(): void {
    const nowMs = this.#clock.now()
    const isLate = nowMs - this.#tickAtMs > this.#heartbeatMs
    this.#tickAtMs = Infinity
    // This process was paused: messages of the leader may wait in the mailbox. One delay is enough to handle them, and a process
    // whose timers are always late must still start elections.
    this.#isDelayed = isLate && !this.#isDelayed && this.#core.role !== 'leader'
    if (this.#isDelayed) return void this.#tickAfter(this.#heartbeatMs, nowMs)
    const { leadership, deadline } = this.#core
    // A busy leader writes the commit index with its next entries. Further ticks follow before it quiesces.
    if (leadership === null || !this.#hasWritten) this.#saveCommit()
    this.#hasWritten = false
    if (leadership === null && nowMs >= deadline && !this.#writes.mayCampaign(nowMs)) {
      const [least, most] = this.#electionMs
      this.#tickAfter(this.#heartbeatMs + this.#ctx.random.below(most - least), nowMs)
      return void this.#ctx.unstash()
    }
    if (this.#isBehindTransfer(nowMs, deadline)) return void this.#tickAfter(this.#heartbeatMs, nowMs)
    for (const id of leadership?.progress.keys() ?? []) if (this.#isTransferring(id, nowMs)) leadership?.delayed(id)
    this.#core.advance(nowMs)
    this.#resignIfStalled(nowMs)
    // Drops stashed asks that are past their deadline, and stashes the others again. They would fill the stash otherwise.
    if (this.#core.leader === null) this.#ctx.unstash()
    this.turn()
  }

  /** Whether the heartbeats of the leader may be queued behind a large message, on a link that has not been measured yet. */
  #isBehindTransfer(nowMs: number, deadline: number): boolean {
    const { leader, leadership } = this.#core
    if (leadership !== null || leader === null || nowMs < deadline) return false
    return nowMs < deadline + MAX_TRANSFER_MS && this.#isTransferring(leader, nowMs)
  }

  #isTransferring(id: string, nowMs: number): boolean {
    return nowMs - this.#peers.carriedMs(id) < this.#electionMs[0]
  }

  #tickAfter(ms: number, nowMs: number): void {
    this.#tickAtMs = nowMs + ms
    this.#ctx.timer('tick').after(ms, '$tick')
  }

  /** A leader applies and acknowledges only entries that are in its own storage, so a stalled one would stop its group. */
  #resignIfStalled(nowMs: number): void {
    const { leadership, log } = this.#core
    if (leadership === null || !this.#writes.isSlow(nowMs)) return
    const { heir, progress } = leadership
    if (heir === null) return
    // A group that waits for all voters commits nothing without this member, until the successor removes it.
    const replicated = this.#views?.waitsForAll === true ? progress.get(heir)!.match : log.committed
    if (this.#writes.isBottleneck(replicated, nowMs)) this.#core.transfer(heir, nowMs)
  }

  #handleReady({ now, persist, afterPersist, committed, reads, lostReads, role }: Ready, untilMs: number): void {
    for (const message of now) {
      if (message.kind === 'install') this.#snapshots.send(message)
      else if (!this.#send(this.#withTermStarts(message))) this.#core.unreachable(message.to)
    }
    if (persist?.sync === true) this.#persist(persist, afterPersist)
    else {
      if (persist !== null) this.#unsaved = persist
      if (afterPersist.length > 0) this.#writes.add(null, afterPersist, this.#clock.now())
      this.#acknowledgeWrites()
    }
    if (committed.length > 0) this.#apply(committed, untilMs)
    for (const read of reads) this.queries.confirmed(read)
    for (const tag of lostReads) this.queries.lost(tag)
    if (role === null) return
    this.#writes.roleChanged(this.#clock.now())
    this.#ctx.log.info(`${role.role} in term ${this.#core.term}, leader: ${role.leader ?? 'none'}`)
    if (role.role === 'leader') for (const client of this.#clients.values()) this.#announce(client)
    if (role.leader !== null) this.#ctx.unstash()
  }

  /** Lets the receiver of a probe check this leader's history. */
  #withTermStarts(message: RaftMessage): RaftMessage {
    const { leadership, log, term } = this.#core
    if (message.kind !== 'append' || message.term !== term) return message
    return leadership?.progress.get(message.to)?.state === 'probe'
      ? { ...message, termStarts: log.termStarts() }
      : message
  }

  /** @returns false when the member cannot be reached now */
  #send(message: RaftMessage): boolean {
    if (message.kind === 'heartbeat') return this.#peers.send({ stored: this.#core.log.persisted, ...message })
    return this.#peers.send(isReply(message) ? this.#results.withReport(message) : message)
  }

  #saveCommit(): void {
    const unsaved = this.#unsaved
    this.#unsaved = null
    if (unsaved !== null) this.#ctx.task(() => this.#storage.write(unsaved))
  }

  #persist(persist: Persist, responses: Ready['afterPersist']): void {
    const write = this.#writes.add(persist.token, responses, this.#clock.now())
    const unsaved = this.#unsaved
    this.#unsaved = null
    this.#hasWritten = true
    const whole = persist.hard === null && unsaved !== null ? { ...persist, hard: unsaved.hard } : persist
    this.#ctx.task(async () => {
      await this.#storage.write(whole)
      if (persist.snapshot !== null) write.install = await this.#snapshots.read(persist.snapshot)
      write.isDone = true
      if (!this.#ctx.signal.aborted) this.wake()
    })
  }

  /** Reports durable writes to the core, and sends the responses that waited for them. */
  #acknowledgeWrites(): void {
    for (const { token, responses, install } of this.#writes.takeDone(this.#clock)) {
      install?.()
      if (token !== null) this.#core.persisted(token)
      if (install !== null) this.#proposals.forgetUpTo(this.#core.log.applied)
      for (const message of responses) {
        if (message.to === this.#core.id) this.#core.step(message, this.#clock.now())
        else this.#send(message)
      }
    }
  }

  /** Applies entries until the turn is over, so that a slow state machine delays no heartbeat. */
  #apply(committed: readonly Entry[], untilMs: number): void {
    const { version } = this.#machine
    let count = 0
    for (const entry of committed) {
      if (count > 0 && this.#clock.now() >= untilMs) break
      count++
      this.queries.beforeEntry(entry, this.#host?.rule.commitsAlone === true)
      const outcome = this.#outcomeOf(entry)
      const checksum = this.#machine.checksumAt(entry.index)
      this.#host?.applied(entry, checksum === null ? null : outcome, this.#snapshots.stateBytes)
      this.#proposals.applied(entry, outcome)
      this.#recent?.applied(entry.index)
      if (entry.index > this.#machine.reopenedAt) this.#results.applied(entry, checksum)
    }
    const entries = count === committed.length ? committed : committed.slice(0, count)
    this.#core.applied(entries)
    if (entries !== committed) this.#core.log.returnUnapplied()
    this.#snapshots.applied(entries)
    // Only this version of the code can replay the change.
    if (this.#machine.version !== version) this.#snapshots.takeNext()
  }

  #outcomeOf(entry: Entry): Outcome {
    if (entry.change !== null) {
      const handOver = this.#core.reconfigured(entry, this.#clock.now())
      if (handOver !== null) this.#peers.send(handOver)
      return { result: this.#core.configuration }
    }
    // The first entry of a leader is empty.
    if (entry.data.length === 0 || entry.index <= this.#machine.reopenedAt) return { result: undefined }
    return this.#machine.apply(this.#codec.decode(entry.data) as Command, entry.index)
  }
}
