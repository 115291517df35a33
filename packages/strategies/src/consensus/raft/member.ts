import { type Clock, type Context, type Deferred, type Forwarded, InvalidOptionError, type Ref } from '@troupe/core'
import { assert } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { CatchUp } from './archived-entries.ts'
import { Commands, stashOrRefuse } from './commands.ts'
import { membersOf, voteResult } from './core/configuration.ts'
import { isInFavour } from './core/election.ts'
import type { RaftMessage } from './core/message.ts'
import type { RaftCore } from './core/raft-core.ts'
import type { Entry, EntryId } from './core/raft-log.ts'
import type { Persist, Ready } from './core/ready.ts'
import { HistoryLostError, RaftRefusedError } from './errors.ts'
import type { EventReporter } from './events.ts'
import { FailureDetector } from './failure-detector.ts'
import type {
  Inner,
  Introduction,
  LeaderListener,
  MemberRef,
  RecentAnswer,
  RecentRead,
  SnapshotPiece,
} from './group.ts'
import { checkFounders, type Peers } from './peers.ts'
import { Queries } from './queries.ts'
import type { MemberHost } from './raft.ts'
import type { RecentReads } from './recent-reads.ts'
import { isReply, ResultChecks } from './result-checks.ts'
import type { Command, Outcome, SessionMachine } from './sessions.ts'
import { Snapshots } from './snapshots.ts'
import { type RaftStatus, statusOf } from './status.ts'
import type { RaftStorage } from './storage.ts'
import { type ArbiterOptions, type GroupView, Views } from './views.ts'
import { isMemberList, isMessageTo, isPiece, isRecentRead, isView } from './well-formed.ts'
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

/** How long a turn may take before its remaining work waits for the next one, in ms. */
const TURN_MS = 5

/** Large messages from the leader's node delay an election by at most this time, in ms. They may belong to other groups. */
const MAX_TRANSFER_MS = 10_000

/**
 * The phase of a member whose storage is loaded. Its role is another value, which the core has.
 *
 * - `bootstrapping`: it must start the group's first election, and waits for a quorum. Only one initial member begins here.
 * - `replaying`: it has yet to apply the configuration changes in its log, so it does not know the voters.
 * - `running`: only timeouts and messages start elections.
 */
type Phase = 'bootstrapping' | 'replaying' | 'running'

const NEXT_PHASE: Readonly<Record<Phase, Phase | null>> = {
  bootstrapping: 'replaying',
  replaying: 'running',
  running: null,
}

/** Drives the Raft core: passes messages and the time to it, and performs its effects. `Commands` and `Queries` serve the clients. */
export class Member {
  readonly commands: Commands
  readonly queries: Queries
  readonly failureDetector: FailureDetector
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
  readonly #electionMs: readonly [least: number, most: number]
  readonly #reporter: EventReporter | null
  readonly #views: Views | null
  readonly #writes: Writes
  readonly #results: ResultChecks
  readonly #clients: Map<string, Ref<LeaderListener>>
  readonly #host: MemberHost | null
  readonly #recent: RecentReads | null
  #phase: Phase
  #isTurnQueued = false
  /** A new commit index. It is written with the next entries, or at a later tick. */
  #unsaved: Persist | null = null
  /** Whether entries were written since the last tick. */
  #hasWritten = false
  #tickAtMs = Infinity
  /** Whether the last tick was postponed. */
  #isDelayed = false

  constructor(ctx: Context<Inner>, peers: Peers, parts: MemberParts) {
    this.#ctx = ctx
    this.#clock = ctx.clock
    this.#core = parts.core
    this.#storage = parts.storage
    this.#machine = parts.machine
    this.#peers = peers
    this.#heartbeatMs = parts.heartbeatMs
    this.#electionMs = parts.electionMs
    this.#reporter = parts.reporter
    this.#clients = parts.clients
    this.#host = parts.host
    this.#recent = parts.recent
    for (const client of parts.clients.values()) ctx.watch(client, '$left', client)
    const { core, arbiter, machine, electionMs, isNewId, firstLeader = core.configuration.voters[0] } = parts
    const startsGroup = isNewId && arbiter === null && core.term === 0 && firstLeader === core.id
    this.#phase = startsGroup ? 'bootstrapping' : 'replaying'
    this.#writes = new Writes(core, ctx.random, parts.heartbeatMs)
    this.commands = new Commands(ctx, this, peers, parts, this.#codec)
    this.#results = new ResultChecks(ctx, core, peers, parts.reporter)
    machine.onFailure((error) => {
      if (!ctx.signal.aborted) ctx.task(() => Promise.reject(error))
    })
    const wake = (): void => this.wake()
    this.#views = arbiter && new Views(ctx, core, peers, arbiter, machine.founders, electionMs[0], wake)
    this.#snapshots = new Snapshots(ctx, { ...parts, peers, sendsLatest: parts.host !== null }, this.#codec, wake)
    parts.storage.attach?.({
      sleep: (ms) => ctx.sleep(ms),
      warn: (message) => ctx.log.warn(message),
      diskFull: parts.host?.diskFull,
    })
    const { archive } = parts.storage
    core.log.hasArchive = (archive?.bytes ?? 0) > 0
    const takeSnapshot = (): void => this.#snapshots.takeSoon()
    this.#catchUp = archive === undefined ? null : new CatchUp(ctx, core, archive, wake, takeSnapshot)
    this.queries = new Queries(ctx, this, core, machine, this.#views)
    this.failureDetector = new FailureDetector(ctx, this, peers, parts)
    this.wake()
  }

  #enter(next: Phase): void {
    assert(NEXT_PHASE[this.#phase] === next, `a member that is ${this.#phase} does not begin ${next}`)
    this.#phase = next
  }

  // Requests

  readRecent(request: RecentRead<unknown>): RecentAnswer<unknown> | Deferred<RecentAnswer<unknown>> | Forwarded {
    return isRecentRead(request) && this.#recent !== null ? this.#recent.read(request) : this.refuse('malformed')
  }

  settle(members: readonly string[]): boolean | Forwarded {
    if (!isMemberList(members)) return this.refuse('malformed')
    if (this.#views === null) return this.refuse('no-arbiter')
    return this.#core.role === 'leader' ? this.#views.settle(members) : this.forwardToLeader()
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
    this.failureDetector.heard(message.from)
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
    if (this.#phase === 'bootstrapping') this.wake()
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
    if (this.#phase === 'bootstrapping') this.#bootstrap(nowMs)
    for (let ready = this.#core.ready(nowMs); ready !== null; ready = this.#core.ready(nowMs)) {
      this.#handleReady(ready, nowMs + TURN_MS)
      // A starting member may have to apply a million entries. It yields to the node's other work.
      if (this.#clock.now() < nowMs + TURN_MS) continue
      this.wake()
      break
    }
    if (this.#phase === 'replaying') this.#leadIfAlone(nowMs)
    this.commands.scheduleSweep()
    this.queries.answerApplied()
    this.#recent?.check()
    this.commands.release()
    this.commands.runDue(nowMs, nowMs + TURN_MS)
    if (this.#core.log.hasArchive) this.#catchUp?.serve()
    this.#reporter?.look(nowMs)
    if (this.#core.leader !== null || this.#writes.mayCampaign(nowMs)) this.#views?.look(nowMs)
    this.failureDetector.watchOthers()
    // A later deadline needs no new timer: `tick` sets the next one. Each message of the leader moves the deadline.
    const { deadline } = this.#core
    if (deadline >= this.#tickAtMs) return
    this.#tickAtMs = deadline
    this.#ctx.timer('tick').after(deadline - nowMs, '$tick')
  }

  /** After a restart, the only voter of a group campaigns immediately. */
  #leadIfAlone(nowMs: number): void {
    const { configuration, id, term, leader, log } = this.#core
    if (log.hasUnappliedChange) return
    this.#enter('running')
    const isAlone = voteResult(configuration, (member) => member === id) === 'won'
    if (!isAlone || term === 0 || leader !== null || this.#views !== null) return
    this.#core.campaign(nowMs)
    this.wake()
  }

  /** Starts the group's first election once a quorum of the initial members is reachable. */
  #bootstrap(nowMs: number): void {
    const { configuration, id, term, leader } = this.#core
    if (voteResult(configuration, (member) => member === id || this.#peers.get(member) !== undefined) !== 'won') return
    this.#enter('replaying')
    if (term === 0 && leader === null) this.#core.campaign(nowMs)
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
      if (install !== null) this.commands.proposals.forgetUpTo(this.#core.log.applied)
      for (const message of responses) {
        if (message.to === this.#core.id) this.#core.step(message, this.#clock.now())
        else this.#send(message)
      }
    }
  }

  /** Applies entries until the turn is over, so that a slow state machine delays no heartbeat. */
  #apply(committed: readonly Entry[], untilMs: number): void {
    const { version } = this.#machine
    const wasActive = this.#machine.runner?.isActive
    let count = 0
    for (const entry of committed) {
      if (count > 0 && this.#clock.now() >= untilMs) break
      count++
      this.queries.beforeEntry(entry, this.#host?.rule.commitsAlone === true)
      const outcome = this.#outcomeOf(entry)
      const checksum = this.#machine.checksumAt(entry.index)
      this.#host?.applied(entry, checksum === null ? null : outcome, this.#snapshots.stateBytes)
      this.commands.proposals.applied(entry, outcome)
      this.#recent?.applied(entry.index)
      if (entry.index > this.#machine.reopenedAt) this.#results.applied(entry, checksum)
    }
    const entries = count === committed.length ? committed : committed.slice(0, count)
    this.#core.applied(entries)
    if (entries !== committed) this.#core.log.returnUnapplied()
    this.#snapshots.applied(entries)
    // Only this version of the code can replay the change, or the operations before an activation.
    const isActivated = this.#machine.runner?.isActive !== wasActive && this.#machine.isUsed
    if (this.#machine.version !== version || isActivated) this.#snapshots.takeNext()
  }

  #outcomeOf(entry: Entry): Outcome {
    if (entry.change !== null) {
      const handOver = this.#core.reconfigured(entry, this.#clock.now())
      if (handOver !== null) this.#peers.send(handOver)
      return { result: this.#core.configuration }
    }
    // The first entry of a leader is empty.
    if (entry.data.length === 0 || entry.index <= this.#machine.reopenedAt) return { result: undefined }
    const run = this.commands.proposals.runOf(entry)
    const isOwn = run !== null && this.#machine.runner!.isNext(run[4])
    return this.#machine.apply(isOwn ? run : (this.#codec.decode(entry.data) as Command), entry.index)
  }
}
