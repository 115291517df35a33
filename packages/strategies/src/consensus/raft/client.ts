import { AskError, type Context, type Deferred, ReplyError } from '@troupe/core'
import {
  type AskListener,
  acceptsUndecoded,
  askWith,
  currentAsk,
  decoded,
  pairOf,
  passageFor,
  RenewedMap,
  takesUndecoded,
  Undecoded,
} from '@troupe/core/internal/kernel'
import { overdueMs, patiently, tellAhead, withLag } from '@troupe/core/internal/network'
import { SessionExpiredError } from './errors.ts'
import type {
  LeaderListener,
  LeaderNotice,
  MemberRef,
  ReadFloor,
  RecentAnswer,
  RecentRead,
  SessionRead,
  SessionWrite,
} from './group.ts'
import { Floor, type RecentReads } from './recent-reads.ts'
import { groupStatus, type RaftGroupStatus, type RaftStatus } from './status.ts'
import { type Silence, SuspectQuery } from './suspect-query.ts'
import { type Part, type PartResult, Uploader } from './uploads.ts'

/** The messages that the actor of a {@link Client} must pass to it. */
export interface ClientMessages extends LeaderListener {
  $again: (number: number) => void
  $check: () => void
}

type ClientContext = Pick<
  Context<ClientMessages>,
  'self' | 'clock' | 'log' | 'signal' | 'remainingMs' | 'reply' | 'after'
>

/** A wait for a member. */
interface Attempt {
  readonly member: MemberRef
  /** Since when the client waits for this member, in ms of the system's clock. */
  sinceMs: number
}

/** Gets the outcome of a request. An ask times out by itself, so `expire` is optional. */
export interface Reply extends Deferred<unknown> {
  expire?(): void
}

/** A request to the members. */
interface Request {
  readonly reply: Reply
  /** The deadline of the caller, in ms of the system's clock. */
  readonly untilMs: number
  readonly kind: 'write' | 'part' | 'read' | 'followerRead' | 'staleRead' | 'recentRead'
  readonly payload: unknown
  /**
   * The position of an operation in its session, assigned when it is first sent. It never changes. The question of an ordered client
   * has the position that the next operation gets.
   */
  place: { readonly session: number; readonly sequence: number } | null
  /** Whether the member on this node is to be asked first. */
  isForNearest: boolean
  /** The attempt that it waits for; null while the request waits for a session, or for its next attempt. */
  attempt: Attempt | null
  /** Overdue attempts that may still be answered. Their members have the request, and do not get it again. */
  overdue: readonly Attempt[]
  /** Set for a query of the user, once it was sent. */
  suspicion: SuspectQuery | null
  /** The caller's ask, until it is told the cause for which it may time out. */
  unexplained: ReturnType<typeof currentAsk>
}

/** After this time without a sign of life, another member is asked. A slow link adds to it. */
const ATTEMPT_MS = 1_000
/** How often the attempts are checked. */
const CHECK_MS = 250
/** A request with less time left may time out before the next check, so its timeout is explained immediately. */
const EXPLAIN_MS = 4 * CHECK_MS
const NONE: readonly Attempt[] = []
const PAUSE_MS = 50
/** Longer than it usually takes to forward a request to the leader, and to answer it. */
const FORWARDED_MS = 100
/** A member that cannot use its disk does not answer, perhaps for hours. Each question that it gets is late. */
const AVOID_MS = 30_000
/** Longer than an election. The cause is logged then. */
const SILENCE_MS = 2_000
/** A group with slow disks is silent before each answer. That is logged once in this time. */
const LOG_EVERY_MS = 60_000
const NO_MEMBER =
  'this node knows no member of the group; start the members, and connect this node to the nodes that run them'
/** The default timeout of an ask. */
const DEFAULT_MS = 5_000

export class Client {
  readonly #ctx: ClientContext
  readonly #group: string
  readonly #whyLate: () => string | null
  #uploader: Uploader | null = null
  /** The members that can be reached; all, if none can. */
  #members: readonly MemberRef[] = []
  /** Null if it is unknown, or does not answer. */
  #leader: LeaderNotice | null = null
  /** When the leader last said that it leads, in ms. */
  #confirmedMs = Number.NEGATIVE_INFINITY
  /** Whether a `$check` is scheduled. */
  #willCheck = false
  /** The term of the last leader; null before the first one. */
  #term: number | null = null
  /** The index of the member that is asked while the leader is unknown. */
  #substitute = 0
  /** The index of the member that got the last question for any member. */
  #reader = 0
  /** Members that have not answered such a question, by the id of the ref, and until when they get no other one, in ms. */
  readonly #avoided = new Map<string, number>()
  /** When a member answered last, in ms. */
  #answeredMs = Number.NEGATIVE_INFINITY
  readonly #requests = new RenewedMap<number, Request>()
  #lastNumber = 0
  #session: number | null = null
  /** Names the request for a session, so that its repetitions wait for the same one; null while there is none. */
  #openingName: string | null = null
  /** The attempt to open a session. */
  #opening: Attempt | null = null
  #lastSequence = 0
  /** The sequence numbers of operations in progress. */
  readonly #unanswered = new Set<number>()
  /** Since when no member has answered, in ms; null after an answer, Infinity after the log message. */
  #silentSinceMs: number | null = null
  #loggedMs = Number.NEGATIVE_INFINITY
  /** When a suspect query was last logged, in ms. */
  #suspectedMs = Number.NEGATIVE_INFINITY
  /** The requests that were never sent, in their order; null unless this client is ordered. */
  readonly #unsent: Set<number> | null
  #floor = new Floor()

  /**
   * @param isOrdered whether writes and reads take effect in the order in which they were added
   * @param whyLate gives the cause of a timeout in place of the method of that name
   */
  constructor(ctx: ClientContext, group: string, isOrdered = false, whyLate?: () => string | null) {
    this.#whyLate = whyLate ?? (() => this.whyLate())
    this.#unsent = isOrdered ? new Set() : null
    this.#ctx = ctx
    this.#group = group
  }

  update(refs: readonly MemberRef[]): void {
    const known = new Set(this.#members.map(({ id }) => id))
    this.#members = refs
    if (this.#substitute >= refs.length) this.#substitute = 0
    // The member on this node forwards a request and its answer without another hop.
    if (known.size === 0)
      this.#substitute = Math.max(
        0,
        refs.findIndex(({ address }) => address === this.#ctx.self.address),
      )
    for (const id of this.#avoided.keys()) if (!refs.some((ref) => ref.id === id)) this.#avoided.delete(id)
    if (!refs.some(({ id }) => id === this.#leader?.member.id)) this.#leader = null
    for (const ref of refs) if (!known.has(ref.id)) ref.tell('$follow', this.#ctx.self)
  }

  /** Another group takes the place of this one. It lacks the session, so operations that were sent fail. All other requests continue. */
  startAgain(): void {
    const requests = [...this.#requests.values()]
    this.#requests.clear()
    this.#unsent?.clear()
    this.#floor = new Floor()
    this.#forgetSession()
    this.#opening = null
    this.#openingName = null
    this.update([])
    for (const request of requests) {
      if (request.place === null || !isWrite(request.kind))
        this.#start({ ...request, place: null, attempt: null, overdue: NONE })
      else request.reply.reject(new SessionExpiredError(request.place.session))
    }
  }

  /** A member leads. Sends it the requests that may have been lost with the leader before. */
  follow(notice: LeaderNotice): void {
    const { member, term } = notice
    // Notices of two members may arrive in any order.
    if (this.#leader !== null && this.#leader.term > term) return
    const nowMs = this.#ctx.clock.now()
    this.#confirmedMs = nowMs
    if (this.#leader?.term === term) return
    this.#leader = notice
    // The first notice shows no change: a member that was asked just now has forwarded the request to this leader.
    const isOther = this.#term !== null && this.#term !== term
    this.#term = term
    const isLost = (attempt: Attempt): boolean =>
      isOther || (attempt.member.id !== member.id && nowMs >= overdueMs(attempt.member, attempt.sinceMs, FORWARDED_MS))
    if (this.#opening !== null && isLost(this.#opening)) this.#opening = null
    for (const [number, request] of this.#requests.entries()) {
      if (request.attempt !== null && !isLost(request.attempt)) continue
      if (isOther) request.overdue = NONE
      else if (request.attempt !== null) request.overdue = [...request.overdue, request.attempt]
      request.attempt = null
      this.send(number)
    }
  }

  /**
   * Gives up the attempts that are overdue. A leader answers each request unless it is replaced, so it is asked whether it still
   * leads, which costs less than to send it the request again.
   */
  check(): void {
    this.#willCheck = false
    const nowMs = this.#ctx.clock.now()
    const leader = this.#leader?.member
    let isLeaderLate = false
    for (const [number, request] of this.#requests.entries()) {
      const { attempt, kind } = request
      this.#explain(request)
      if (attempt === null) continue
      this.#checkSoon()
      const { member, sinceMs } = attempt
      const isAtLeader = member.id === leader?.id && needsLeader(kind)
      isLeaderLate ||= isAtLeader && nowMs - sinceMs >= CHECK_MS
      const heardMs = isAtLeader ? Math.max(sinceMs, this.#confirmedMs) : sinceMs
      if (nowMs >= overdueMs(member, sinceMs, this.withLags(ATTEMPT_MS)))
        this.#noAnswer(`no reply from ${member} within ${Math.round(nowMs - sinceMs)} ms`)
      if (nowMs < overdueMs(member, heardMs, isAtLeader ? ATTEMPT_MS : this.withLags(ATTEMPT_MS))) continue
      request.overdue = [...request.overdue, attempt]
      request.attempt = null
      this.#avoid(member, kind)
      this.#later(number)
    }
    if (isLeaderLate && !tellAhead(leader!, '$follow', this.#ctx.self)) leader!.tell('$follow', this.#ctx.self)
  }

  #checkSoon(): void {
    if (this.#willCheck) return
    this.#willCheck = true
    this.#ctx.after(CHECK_MS, '$check')
  }

  add(payload: unknown, kind: Request['kind'], isForNearest = false): Deferred<unknown> {
    const nowMs = this.#ctx.clock.now()
    const leftMs = this.#ctx.remainingMs ?? DEFAULT_MS
    const ask = currentAsk(this.#ctx)
    const reply = this.#ctx.reply<unknown>()
    const request = requestOf(reply, nowMs + leftMs, kind, payload)
    request.isForNearest = isForNearest
    request.unexplained = ask
    this.#start(request, nowMs)
    // An explanation costs a timer for a caller on another node. So it usually waits for the next check, and most requests end before that.
    if (request.attempt === null || leftMs < EXPLAIN_MS) this.#explain(request)
    return reply
  }

  #explain(request: Request): void {
    request.unexplained?.heldUp?.(this.#whyLate)
    request.unexplained = null
  }

  /** Whether a member on this node can answer a recent read now. If so, its state counts as seen. */
  mayReadFrom(local: RecentReads): boolean {
    const floor = this.#floor.current
    if (this.#unanswered.size > 0 || this.#unsent?.size !== 0 || !local.reaches(floor)) return false
    this.#floor.saw(local.index, floor)
    return true
  }

  /** Adds the write of a `tell`, for which no ask waits. */
  addTold(payload: unknown, reply: Reply): void {
    this.#start(requestOf(reply, this.#deadline, 'write', payload))
  }

  /** Read it before `ctx.reply`, which ends the current message. */
  get #deadline(): number {
    return this.#ctx.clock.now() + (this.#ctx.remainingMs ?? DEFAULT_MS)
  }

  #start(request: Request, nowMs: number = this.#ctx.clock.now()): void {
    const number = ++this.#lastNumber
    this.#requests.set(number, request)
    // Otherwise it is sent after the earlier ones.
    if (this.#unsent === null || this.#unsent.size === 0) this.#send(number, nowMs)
    if (request.place === null && this.#requests.has(number)) this.#unsent?.add(number)
  }

  upload(operation: unknown): Deferred<unknown> {
    const untilMs = this.#deadline
    currentAsk(this.#ctx)?.heldUp?.(this.#whyLate)
    const reply = this.#ctx.reply<unknown>()
    this.#uploader ??= new Uploader(this, this.#group)
    this.#uploader.add(operation, untilMs, reply)
    return reply
  }

  sendPart(payload: Part, untilMs: number): Promise<PartResult> {
    return new Promise<unknown>((resolve, reject) => {
      this.#start(requestOf({ resolve, reject }, untilMs, 'part', payload))
    }) as Promise<PartResult>
  }

  get nowMs(): number {
    return this.#ctx.clock.now()
  }

  isOver(untilMs: number): boolean {
    return this.#ctx.signal.aborted || this.#ctx.clock.now() >= untilMs
  }

  status(): Deferred<RaftGroupStatus> {
    const reply = this.#ctx.reply<RaftGroupStatus>()
    // Leaves a part of the caller's time for the answer.
    const timeoutMs = Math.min(this.withLags(ATTEMPT_MS), 0.8 * (this.#ctx.remainingMs ?? DEFAULT_MS))
    const isStatus = (answer: RaftStatus | null): answer is RaftStatus => answer !== null
    const answers = this.#members.map((ref) => ref.ask('status', undefined, { timeoutMs }).catch(() => null))
    Promise.all(answers).then((all) => reply.resolve(groupStatus(all.filter(isStatus))), reply.reject)
    return reply
  }

  send(number: number): void {
    if (this.#unsent?.has(number) !== true) return void this.#send(number)
    for (const first of this.#unsent) {
      this.#send(first)
      if (this.#unsent.has(first)) return
    }
  }

  #send(number: number, nowMs: number = this.#ctx.clock.now()): void {
    const request = this.#requests.get(number)
    if (request === undefined || request.attempt !== null) return
    const leftMs = request.untilMs - nowMs
    const { kind, payload } = request
    // The ask of the caller has timed out.
    if (leftMs <= 0) {
      if (kind === 'part') request.reply.reject(new Error('the upload has timed out'))
      request.reply.expire?.()
      return void this.#end(number, request, true)
    }
    if (request.suspicion?.isSuspect === true && !this.#mayRepeat(request.suspicion)) return void this.#later(number)
    const member = this.#memberFor(request, nowMs)
    if (member === undefined) {
      this.#noAnswer(NO_MEMBER)
      return void this.#later(number)
    }
    if (request.overdue.length > 0 && this.#resume(request, member)) return
    const attempt = new MemberAsk(this, number, request, member, nowMs)
    if (kind === 'read' && this.#unsent !== null) return void this.#readInOrder(attempt)
    if (kind === 'recentRead') return void this.#readRecent(attempt)
    if (!isWrite(kind)) return void this.#ask(attempt, kind, payload)
    if (request.place === null) {
      if (this.#session === null) return void this.#open(member)
      request.place = { session: this.#session, sequence: ++this.#lastSequence }
      this.#unanswered.add(this.#lastSequence)
      this.#unsent?.delete(number)
    }
    const [first = request.place.sequence] = this.#unanswered
    const { session, sequence } = request.place
    const operation = takesUndecoded(member, '$write') ? payload : decodedOperation(payload)
    const write: SessionWrite<unknown> =
      this.#unsent === null
        ? { session, sequence, answered: first - 1, operation }
        : { session, sequence, answered: first - 1, operation, after: this.#predecessorOf(request) }
    this.#ask(attempt, kind === 'part' ? '$part' : '$write', write)
  }

  #readInOrder(attempt: MemberAsk): void {
    const { number, request } = attempt
    const session = this.#placeRead(number, request)
    const read: SessionRead<unknown> = { session, after: this.#predecessorOf(request), question: request.payload }
    if (this.#leader !== null) this.#ask(attempt, '$read', read)
    // Otherwise the end of its predecessor sends it.
    else if (read.after === 0) this.#ask(attempt, 'read', read.question)
  }

  #readRecent(attempt: MemberAsk): void {
    const { number, request } = attempt
    const session = this.#placeRead(number, request)
    const sequence = this.#predecessorOf(request)
    const sent = this.#floor.current
    const after = sequence === 0 ? null : ([session, sequence] as const)
    const read: RecentRead<unknown> = { index: sent.index, written: sent.written, after, question: request.payload }
    attempt.floor = sent
    this.#ask(attempt, '$recent', read)
  }

  /** @returns the session of the operations that the read follows */
  #placeRead(number: number, request: Request): number {
    request.place ??= { session: this.#session ?? 0, sequence: this.#lastSequence + 1 }
    this.#unsent?.delete(number)
    return request.place.session
  }

  /** The sequence number of the last unanswered operation before a request; 0 if there is none. */
  #predecessorOf({ place }: Request): number {
    if (place?.session !== this.#session || this.#unanswered.size === 0) return 0
    let sequence = place.sequence - 1
    if (this.#unanswered.has(sequence)) return sequence
    const [first] = this.#unanswered
    while (sequence >= first! && !this.#unanswered.has(sequence)) sequence--
    return sequence >= first! ? sequence : 0
  }

  /** Continues the requests that follow a write directly. @param hasFailed whether the leader may wait for that write in vain */
  #sendSuccessors(number: number, hasFailed: boolean): void {
    for (let next = number + 1; next <= this.#lastNumber; next++) {
      const request = this.#requests.get(next)
      if (request === undefined) continue
      if (request.place === null) return
      if (hasFailed) {
        request.attempt = null
        request.overdue = NONE
      }
      // A message, so that a long row of expired writes needs no deep stack.
      if (request.attempt === null && !this.#ctx.signal.aborted) this.#ctx.self.tell('$again', next)
      if (isWrite(request.kind)) return
    }
  }

  #mayRepeat(query: SuspectQuery): boolean {
    const nowMs = this.#ctx.clock.now()
    if (nowMs - this.#suspectedMs >= LOG_EVERY_MS) {
      this.#suspectedMs = nowMs
      this.#ctx.log.warn(
        `${this.#group} has lost two primaries during one query, and pauses before it repeats that; if the query blocks its node, split it`,
      )
    }
    return this.#leader !== null && query.hasPaused(nowMs)
  }

  /** Waits for an overdue attempt again. @returns false if the member has none */
  #resume(request: Request, member: MemberRef): boolean {
    const attempt = request.overdue.find((one) => one.member.id === member.id)
    if (attempt === undefined) return false
    request.overdue = request.overdue.filter((one) => one !== attempt)
    request.attempt = attempt
    attempt.sinceMs = this.#ctx.clock.now()
    this.#checkSoon()
    return true
  }

  #memberFor(request: Request, nowMs: number): MemberRef | undefined {
    if (needsLeader(request.kind)) return this.#leader?.member ?? this.#members[this.#substitute]
    const nearest = request.isForNearest ? this.#nearest() : undefined
    if (nearest === undefined) return this.#nextReader(nowMs)
    // If it does not answer, the others are asked in turn.
    request.isForNearest = false
    return nearest
  }

  #nearest(): MemberRef | undefined {
    return this.#members.find(({ address }) => address === this.#ctx.self.address)
  }

  /** The next member in turn that is not avoided, or else the next one. */
  #nextReader(nowMs: number): MemberRef | undefined {
    const members = this.#members
    if (members.length === 0) return undefined
    let steps = 1
    const avoided = this.#avoided
    if (avoided.size > 0) {
      while (
        steps <= members.length &&
        nowMs < (avoided.get(members[(this.#reader + steps) % members.length]!.id) ?? 0)
      )
        steps++
    }
    this.#reader = (this.#reader + steps) % members.length
    return members[this.#reader]
  }

  /** Opens a session, then sends the operations that wait for it. */
  #open(member: MemberRef): void {
    if (this.#opening !== null) return
    const attempt: Attempt = { member, sinceMs: this.#ctx.clock.now() }
    this.#opening = attempt
    this.#openingName ??= `${this.#ctx.self.id} ${attempt.sinceMs}`
    const name = this.#openingName
    patiently(member, this.withLags(ATTEMPT_MS), (options) => member.ask('$open', name, options)).then(
      (session) => {
        // An earlier attempt may have been answered meanwhile, or this client may have stopped since the reply.
        if (this.#openingName !== name || this.#ctx.signal.aborted) return
        this.#session = session
        this.#openingName = null
        this.#opening = null
        this.#eachWaiting((number) => this.send(number))
      },
      (error) => {
        if (this.#opening !== attempt || this.#ctx.signal.aborted) return
        this.#opening = null
        this.#noAnswer(error instanceof Error ? error.message : String(error))
        this.#tryAnother(member)
        this.#eachWaiting((number) => this.#later(number))
      },
    )
  }

  /** Lengthens a wait for a member by the time that it may need to reach a quorum. */
  withLags(waitMs: number): number {
    return Math.max(waitMs, ...this.#members.map((member) => withLag(member, waitMs)))
  }

  /** Calls `next` for each operation that waits for a session. */
  #eachWaiting(next: (number: number) => void): void {
    for (const [number, { kind, place }] of this.#requests.entries()) if (isWrite(kind) && place === null) next(number)
  }

  #ask(attempt: MemberAsk, name: string, payload: unknown): void {
    const { request, member, sinceMs } = attempt
    askWith(member, name, payload, passageFor(this.#ctx, null, request.untilMs - sinceMs, null), attempt)
    request.attempt = attempt
    this.#checkSoon()
    // Replica groups use ordered clients, and only they run queries of users.
    if (this.#unsent === null || request.kind !== 'read') return
    request.suspicion ??= new SuspectQuery(sinceMs)
    attempt.silence = request.suspicion.sent(this.#term ?? 0)
  }

  /** For {@link MemberAsk}. */
  answered({ number, request, member, floor }: MemberAsk, result: unknown): void {
    this.#silentSinceMs = null
    this.#answeredMs = this.#ctx.clock.now()
    if (this.#avoided.size > 0) this.#avoided.delete(member.id)
    if (!this.#requests.has(number)) return
    this.#wrote(request)
    this.#end(number, request, false)
    if (floor === null) return void request.reply.resolve(result)
    const recent = pairOf(result) as RecentAnswer<unknown>
    this.#floor.saw(recent[0], floor)
    request.reply.resolve(recent[1])
  }

  /** For {@link MemberAsk}. */
  failed(attempt: MemberAsk, error: unknown): void {
    const { number, request, member, silence } = attempt
    if (!this.#requests.has(number) || this.#ctx.signal.aborted) return
    const nowMs = this.#ctx.clock.now()
    if (silence !== null) request.suspicion!.failed(silence, error, nowMs)
    if (isFinal(error)) {
      this.#wrote(request)
      this.#end(number, request, true)
      if (isOver(error) && request.place?.session === this.#session) this.#forgetSession()
      request.reply.reject(error.cause ?? error)
      return
    }
    request.overdue = request.overdue.filter((one) => one !== attempt)
    // The request was sent to another member meanwhile.
    if (request.attempt !== attempt) return
    request.attempt = null
    this.#noAnswer(error instanceof Error ? error.message : String(error))
    // The request had little time left. This says nothing about a member that has just answered others.
    const isHasty = nowMs >= request.untilMs && nowMs - this.#answeredMs < ATTEMPT_MS
    // A full send queue says nothing about the member either, and another one would add a hop.
    const isQueueFull = error instanceof AskError && error.reason === 'outbound-full'
    if (!isHasty && !isQueueFull) this.#avoid(member, request.kind)
    this.#later(number)
  }

  /** An error counts too, because it may show a state. */
  #wrote({ kind, place }: Request): void {
    if (kind === 'write' && this.#unsent !== null) this.#floor.wrote(place!.session, place!.sequence)
  }

  #avoid(member: MemberRef, kind: Request['kind']): void {
    this.#tryAnother(member)
    if (!needsLeader(kind)) this.#avoided.set(member.id, this.#ctx.clock.now() + AVOID_MS)
  }

  #forgetSession(): void {
    this.#session = null
    this.#lastSequence = 0
    this.#unanswered.clear()
  }

  /**
   * Moves to the next member, once for all requests that fail together: single steps could lead back to this member.
   */
  #tryAnother(failed: MemberRef): void {
    if (this.#leader?.member.id === failed.id) this.#leader = null
    if (this.#members[this.#substitute]?.id === failed.id)
      this.#substitute = (this.#substitute + 1) % this.#members.length
  }

  /** The cause of a timeout; null while the group has a leader that answers. */
  whyLate(): string | null {
    if (this.#members.length === 0) return `${this.#group}: ${NO_MEMBER}`
    if (this.#leader !== null) return null
    return `${this.#group} has no leader that this node can reach; check that a majority of its members run, and are connected`
  }

  /** Logs why the group does not answer, once it has been silent for long. */
  #noAnswer(why: string): void {
    const nowMs = this.#ctx.clock.now()
    this.#silentSinceMs ??= nowMs
    if (nowMs - this.#silentSinceMs < SILENCE_MS || nowMs - this.#loggedMs < LOG_EVERY_MS) return
    this.#loggedMs = nowMs
    this.#silentSinceMs = Infinity
    this.#ctx.log.warn(`${this.#group} is not responding, retrying: ${why}`)
  }

  #later(number: number): void {
    this.#ctx.after(PAUSE_MS, '$again', number)
  }

  #end(number: number, { kind, place }: Request, hasFailed: boolean): void {
    this.#requests.delete(number)
    this.#unsent?.delete(number)
    if (place === null || !isWrite(kind)) return
    if (place.session === this.#session) this.#unanswered.delete(place.sequence)
    if (this.#unsent !== null) this.#sendSuccessors(number, hasFailed)
  }
}

/** One ask to a member. It stays open until the deadline of its request, so that an answer counts however long it takes. */
class MemberAsk implements Attempt, AskListener {
  readonly number: number
  readonly request: Request
  readonly member: MemberRef
  sinceMs: number
  /** The floor that a recent read was sent with. */
  floor: ReadFloor | null = null
  silence: Silence | null = null
  readonly #client: Client

  constructor(client: Client, number: number, request: Request, member: MemberRef, sinceMs: number) {
    this.#client = client
    this.number = number
    this.request = request
    this.member = member
    this.sinceMs = sinceMs
  }

  get acceptsUndecoded(): boolean {
    return acceptsUndecoded(this.request.reply)
  }

  answered(result: unknown): void {
    this.#client.answered(this, result)
  }

  failed(error: unknown): void {
    this.#client.failed(this, error)
  }
}

function requestOf(reply: Reply, untilMs: number, kind: Request['kind'], payload: unknown): Request {
  return {
    reply,
    untilMs,
    kind,
    payload,
    place: null,
    isForNearest: false,
    attempt: null,
    overdue: NONE,
    suspicion: null,
    unexplained: null,
  }
}

/** A group's front passes on a payload of another node in its bytes: as the operation, or as an item of that. */
function decodedOperation(operation: unknown): unknown {
  const hasUndecoded = Array.isArray(operation) && operation.some((item) => item instanceof Undecoded)
  return hasUndecoded ? operation.map(decoded) : decoded(operation)
}

function isWrite(kind: Request['kind']): kind is 'write' | 'part' {
  return kind === 'write' || kind === 'part'
}

function needsLeader(kind: Request['kind']): boolean {
  return kind === 'read' || isWrite(kind)
}

/** Whether the request was rejected permanently, or cannot be sent to any member. */
function isFinal(error: unknown): error is AskError {
  if (!(error instanceof AskError)) return false
  return error.reason === 'not-serializable' || (error.reason === 'refused' && !error.retryable)
}

/** Whether the session has expired. */
function isOver({ cause }: AskError): boolean {
  return cause instanceof ReplyError && cause.causeCode === 'SESSION_EXPIRED'
}
