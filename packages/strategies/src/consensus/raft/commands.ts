import { type Context, type DataCodec, type Deferred, type Forwarded, relayed } from '@troupe/core'
import { FrameTooLargeError, StashFullError } from '@troupe/core/internal/kernel'
import { Acknowledgements } from './acknowledgements.ts'
import { type ConfigurationChange, changedBy, isLeaving, voteResult } from './core/configuration.ts'
import type { Proposal } from './core/leadership.ts'
import type { RaftCore } from './core/raft-core.ts'
import type { EntryId } from './core/raft-log.ts'
import { LeaderLostError, RaftRefusedError, SessionExpiredError } from './errors.ts'
import type { AwaitedChange, Inner, SessionRead, SessionWrite } from './group.ts'
import type { Member, MemberParts } from './member.ts'
import type { Peers } from './peers.ts'
import { OPENING, Proposals, type RunCommand } from './proposals.ts'
import type { MemberHost } from './raft.ts'
import { ACTIVATION, type Runner } from './runner.ts'
import { type Command, ONCE, OPEN, type Outcome, PLAIN, type SessionMachine } from './sessions.ts'
import type { VersionChange } from './state-version.ts'
import type { Part } from './uploads.ts'
import { isChange, isPartWrite, isSessionRead, isSessionWrite, isVersionChange } from './well-formed.ts'

/**
 * The reasons for which a leader stashes requests. Several may apply together.
 *
 * - `earlier-write`: a request has overtaken a write of its session, or the runner must see an entry first.
 * - `memory`: the state machine must first write its files.
 * - `replicas`: too few are active to acknowledge a write.
 */
type Awaited = 'earlier-write' | 'memory' | 'replicas'

interface Running {
  readonly term: number
  /** The last entry that may change the state, and that the runner has not made. */
  after: number
  /** By session, the highest `answered` of the writes that were proposed since the log was last applied whole. */
  readonly answered: Map<number, number>
}

/** The leader drops an upload that has made no progress for this long, in ms. A client that still runs starts it again. */
const IDLE_UPLOAD_MS = 15_000

/** A runner's own work waits while this many entries are not applied. */
const MAX_DUE_ENTRIES = 256
/** The wall clock may be set meanwhile, so a runner's time is checked this often. */
const DUE_CHECK_MS = 1_000
/** Room in an entry for the command around an effect. */
const COMMAND_BYTES = 16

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

/** Proposes the writes and configuration changes of clients, in the order of their sessions. A client's write starts at `writeOnce`. */
export class Commands {
  /** The member reports each applied entry to it. */
  readonly proposals: Proposals
  readonly #ctx: Context<Inner>
  readonly #member: Member
  readonly #core: RaftCore
  readonly #machine: SessionMachine
  readonly #peers: Peers
  readonly #host: MemberHost | null
  readonly #codec: DataCodec
  readonly #acknowledgements: Acknowledgements
  readonly #heartbeatMs: number
  readonly #maxOperationBytes: number
  readonly #hasArbiter: boolean
  readonly #awaited = new Set<Awaited>()
  /** Whether a `$sweep` is scheduled. */
  #willSweep = false
  /** When a turn follows for the runner's own work. */
  #dueAtMs = 0
  /** For a machine with a runner, in the term in which this member leads. */
  #running: Running = { term: 0, after: 0, answered: new Map() }

  constructor(ctx: Context<Inner>, member: Member, peers: Peers, parts: MemberParts, codec: DataCodec) {
    this.#ctx = ctx
    this.#member = member
    this.#core = parts.core
    this.#machine = parts.machine
    this.#peers = peers
    this.#host = parts.host
    this.#codec = codec
    this.#heartbeatMs = parts.heartbeatMs
    this.#maxOperationBytes = parts.maxOperationBytes
    this.#hasArbiter = parts.arbiter !== null
    this.#acknowledgements = new Acknowledgements(parts.core, parts.host?.rule ?? null)
    this.proposals = new Proposals(parts.core.id, this.#acknowledgements)
  }

  /** Sends the answers that enough replicas now allow, and retries the stashed requests. Call it after each turn. */
  release(): void {
    this.#acknowledgements.release()
    if (this.#awaited.has('replicas') && this.#acknowledgements.isPossible) {
      this.#awaited.delete('replicas')
      this.#ctx.unstash()
    }
    if (this.#awaited.delete('earlier-write')) this.#ctx.unstash()
  }

  /** @param request identifies the command across the retries of its client */
  write(command: Command, request: string | null = null): Deferred<unknown> | Forwarded {
    return this.#wait(request) ?? this.#propose(command, request)
  }

  /** @returns null if the current message may propose its command now */
  #wait(request: string | null): Deferred<unknown> | Forwarded | null {
    if (this.#core.role !== 'leader') return this.#member.forwardToLeader()
    const waiting = request === null ? undefined : this.proposals.repliesOf(request, this.#core.term)
    if (waiting !== undefined) {
      waiting.push(this.#ctx.reply())
      return waiting.at(-1)!
    }
    if (!this.#acknowledgements.isPossible) this.#awaited.add('replicas')
    return this.#awaited.has('replicas') || this.#throttlesWrites() ? stashOrRefuse(this.#ctx, this.#core.id) : null
  }

  /** @param onAccepted gets the index of the entry @param run the same command, if the runner has made it */
  #propose(
    command: Command,
    request: string | null,
    onAccepted?: (index: number) => void,
    run: RunCommand | null = null,
  ): Deferred<unknown> | Forwarded {
    let data: Uint8Array
    try {
      data = this.#codec.encode(command, this.#maxOperationBytes)
    } catch (error) {
      return error instanceof FrameTooLargeError
        ? this.#member.refuse('too-large')
        : this.#ctx.replyError(relayed(error))
    }
    const proposal = this.#core.propose(data.slice())
    if ('accepted' in proposal) onAccepted?.(proposal.accepted.index)
    return this.#proposal(proposal, request, run)
  }

  /** Backpressure: writes wait while they arrive faster than the state machine can write its files. */
  #throttlesWrites(): boolean {
    if (this.#awaited.has('memory')) return true
    const room = this.#machine.files?.room() ?? null
    if (room === null) return false
    this.#awaited.add('memory')
    this.#ctx.task(async (signal) => {
      await room
      this.#awaited.delete('memory')
      if (!signal.aborted) this.#ctx.unstash()
    })
    return true
  }

  /** Opens a client session. @param name identifies the request, so that a repetition gets the same session */
  open(name: string): Deferred<unknown> | Forwarded {
    if (typeof name !== 'string') return this.#member.refuse('malformed')
    const opened = this.proposals.openedBy(OPENING + name)
    return opened === undefined ? this.write([OPEN], OPENING + name) : this.#answerAgain(opened, true)
  }

  writeOnce(request: SessionWrite<unknown>): Deferred<unknown> | Forwarded {
    if (!isSessionWrite(request)) return this.#member.refuse('malformed')
    const { session, sequence, answered, after = 0 } = request
    if (this.#isEarly(session, after)) return this.#stashEarly()
    const { runner } = this.#machine
    if (
      runner !== undefined &&
      this.#core.role === 'leader' &&
      this.#machine.outcomeOf(session, sequence) === undefined
    ) {
      if (!this.#isRunnerReady(runner)) return this.#stashEarly()
      const name = `${session} ${sequence}`
      if (runner.isActive) return this.#wait(name) ?? this.#run(runner, request, name)
    }
    let { operation } = request
    try {
      if (this.#host !== null && this.#core.role === 'leader') operation = this.#host.prepare(operation)
    } catch (error) {
      if (this.#machine.outcomeOf(session, sequence) === undefined) return this.#ctx.replyError(relayed(error))
    }
    return this.#writeUnlessApplied(request, [ONCE, session, sequence, answered, operation])
  }

  /** Whether the runner knows all entries in the log. Activates it as soon as all members allow that. */
  #isRunnerReady(runner: Runner): boolean {
    const { term, log, leadership } = this.#core
    if (this.#running.term !== term) this.#running = { term, after: leadership!.inherited.index, answered: new Map() }
    if (log.applied === log.lastIndex && this.#running.answered.size > 0) this.#running.answered.clear()
    if (log.applied < this.#running.after) return false
    if (runner.isActive || this.#host?.mayActivate() !== true) return true
    if (log.applied < log.lastIndex) return false
    const effect = runner.activation(this.#maxOperationBytes)
    const activation: VersionChange = { from: this.#machine.version, to: ACTIVATION, effect }
    const proposal = this.#core.propose(this.#codec.encode(activation).slice())
    if ('accepted' in proposal) {
      this.#running.after = proposal.accepted.index
      this.#member.wake()
    }
    return false
  }

  #run(
    runner: Runner,
    { session, sequence, answered, operation }: SessionWrite<unknown>,
    request: string,
  ): Deferred<unknown> | Forwarded {
    const { term, log } = this.#core
    const running = this.#running
    // The client has given this write up, and may have sent later ones.
    const givenUp = running.answered.get(session) ?? 0
    if (sequence <= givenUp || this.#machine.hasSettled(session, sequence, log.applied))
      return this.#ctx.replyError(new SessionExpiredError(session))
    let effect: unknown
    try {
      effect = runner.run(operation, term, log.lastIndex + 1)
    } catch (error) {
      return this.#ctx.replyError(relayed(error))
    }
    const command: RunCommand = [ONCE, session, sequence, answered, effect]
    const onAccepted = (): void => {
      runner.proposed(effect)
      running.answered.set(session, Math.max(givenUp, answered))
    }
    return this.#propose(command, request, onAccepted, command)
  }

  /** Proposes the work of a runner that is due, or schedules a turn for it. Call it after each turn. @param untilMs the end of that */
  runDue(nowMs: number, untilMs: number): void {
    const { runner } = this.#machine
    if (runner === undefined || this.#core.role !== 'leader') return
    const { idleMs } = runner
    if (idleMs === Number.POSITIVE_INFINITY) return
    if (idleMs <= 0) this.#proposeDue(runner, untilMs)
    // A proposal leads to further turns. Work that has to wait is tried again after a heartbeat.
    const waitMs = idleMs > 0 ? Math.min(idleMs, DUE_CHECK_MS) : this.#heartbeatMs
    if (this.#dueAtMs > nowMs && this.#dueAtMs <= nowMs + waitMs + 1) return
    this.#dueAtMs = nowMs + waitMs
    this.#ctx.timer('due').after(waitMs, '$turn')
  }

  #proposeDue(runner: Runner, untilMs: number): void {
    const { term, log } = this.#core
    if (this.#host?.isOpen() !== true || !this.#acknowledgements.isPossible) return
    if (!this.#isRunnerReady(runner) || !runner.isActive) return
    while (log.lastIndex - log.applied < MAX_DUE_ENTRIES) {
      const effect = runner.runDue(term, log.lastIndex + 1, this.#maxOperationBytes - COMMAND_BYTES)
      if (effect === undefined) return
      if ('dropped' in this.#core.propose(this.#codec.encode([PLAIN, effect] satisfies Command).slice())) return
      runner.proposed(effect)
      this.#member.wake()
      if (this.#ctx.clock.now() >= untilMs) return
    }
  }

  readInOrder(request: SessionRead<unknown>): Deferred<unknown> | Forwarded {
    if (!isSessionRead(request)) return this.#member.refuse('malformed')
    return this.#isEarly(request.session, request.after)
      ? this.#stashEarly()
      : this.#member.queries.readInOrder(request)
  }

  /** Whether a request has overtaken the write that it must follow. A log keeps the order of its entries, so a proposal is enough. */
  #isEarly(session: number, after: number): boolean {
    const { role, term, log } = this.#core
    if (after === 0 || role !== 'leader') return false
    const isProposed = this.proposals.repliesOf(`${session} ${after}`, term) !== undefined
    return !isProposed && !this.#machine.hasSettled(session, after, log.applied)
  }

  #stashEarly(): Forwarded {
    this.#awaited.add('earlier-write')
    return stashOrRefuse(this.#ctx, this.#core.id)
  }

  changeVersion(change: VersionChange): Deferred<unknown> | Forwarded {
    if (!isVersionChange(change) || this.#host === null) return this.#member.refuse('malformed')
    const { from, to } = change
    const { runner, version } = this.#machine
    if (runner === undefined || this.#core.role !== 'leader') return this.write({ from, to })
    if (!this.#isRunnerReady(runner)) return this.#stashEarly()
    const waiting = this.#wait(null)
    if (waiting !== null) return waiting
    const effect = runner.isActive && from === version ? this.#conversionOf(runner, change) : undefined
    return this.#propose(effect === undefined ? { from, to } : { from, to, effect }, null, (index) => {
      if (effect !== undefined) runner.proposed(effect)
      this.#running.after = index
    })
  }

  /** @returns undefined if each member has to convert its own state, because the result does not fit into an entry */
  #conversionOf(runner: Runner, change: VersionChange): unknown {
    try {
      const effect = runner.runConversion(change, this.#core.term)
      this.#codec.decode(this.#codec.encode({ ...change, effect }, this.#maxOperationBytes))
      return effect
    } catch {
      // A conversion that throws does so on the members too, which report it.
      return undefined
    }
  }

  writePart(request: SessionWrite<Part>): Deferred<unknown> | Forwarded {
    if (!isPartWrite(request)) return this.#member.refuse('malformed')
    const { session, sequence, answered, operation: part } = request
    return this.#writeUnlessApplied(request, { session, sequence, answered, part })
  }

  #writeUnlessApplied({ session, sequence }: SessionWrite<unknown>, command: Command): Deferred<unknown> | Forwarded {
    const outcome = this.#machine.outcomeOf(session, sequence)
    return outcome === undefined ? this.write(command, `${session} ${sequence}`) : this.#answerAgain(outcome, false)
  }

  /** Answers the repetition of a request that was applied. */
  #answerAgain(outcome: Outcome, opensSession: boolean): Deferred<unknown> | Forwarded {
    if (this.#acknowledgements.needsLeader && this.#core.role !== 'leader') return this.#member.forwardToLeader()
    const reply = this.#ctx.reply<unknown>()
    this.#acknowledgements.give({ reply, outcome, index: this.#core.log.applied, opensSession })
    return reply
  }

  /** Call it after each turn. */
  scheduleSweep(): void {
    if (this.#willSweep || this.#machine.uploads.isEmpty) return
    this.#willSweep = true
    this.#ctx.after(IDLE_UPLOAD_MS, '$sweep')
  }

  /** Drops idle uploads. Each member tracks them, because it may become the leader. A follower's proposal has no effect. */
  sweep(): void {
    this.#willSweep = false
    for (const session of this.#machine.uploads.takeIdle())
      this.#core.propose(this.#codec.encode({ session, part: null } satisfies Command).slice())
    this.#member.wake()
  }

  change(change: ConfigurationChange): Deferred<unknown> | Forwarded {
    if (!isChange(change)) return this.#member.refuse('malformed')
    if (this.#hasArbiter) return this.#member.refuse('arbiter')
    if (this.#core.role !== 'leader') return this.#member.forwardToLeader()
    if (this.#keepsMajority(change)) return this.#proposal(this.#core.proposeChange(change))
    const reply = this.#ctx.reply<unknown>()
    this.changeAgain({
      change,
      reply,
      untilMs: this.#ctx.clock.now() + NEW_MEMBER_WAIT_MS + 2 * this.#core.lagMs(null),
    })
    return reply
  }

  /** Retries a change until a quorum of its voters is reachable. New members may still be starting. */
  changeAgain(awaited: AwaitedChange): void {
    const { change, reply, untilMs } = awaited
    const { id, role } = this.#core
    if (role !== 'leader') return void reply.reject(new LeaderLostError(id, 'the operation was committed'))
    if (!this.#keepsMajority(change)) {
      if (this.#ctx.clock.now() >= untilMs) return void reply.reject(new RaftRefusedError(id, 'unreachable'))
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

  #proposal(
    proposal: Proposal,
    request: string | null = null,
    run: RunCommand | null = null,
  ): Deferred<unknown> | Forwarded {
    if ('dropped' in proposal) {
      if (proposal.dropped === 'no-leader') return this.#member.forwardToLeader()
      return this.#member.refuse(proposal.dropped)
    }
    const reply = this.#ctx.reply<unknown>()
    this.#await(proposal.accepted, reply, request, run)
    return reply
  }

  #await(entry: EntryId, reply: Deferred<unknown>, request: string | null = null, run: RunCommand | null = null): void {
    this.proposals.add(entry, reply, request, run)
    this.#member.wake()
  }
}
