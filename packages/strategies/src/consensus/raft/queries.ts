import { type Context, type Deferred, DiskFailedError, type Forwarded, relayed } from '@troupe/core'
import { encodesAnswer } from '@troupe/core/internal/kernel'
import { settle } from './acknowledgements.ts'
import type { RaftCore } from './core/raft-core.ts'
import type { Entry } from './core/raft-log.ts'
import type { ReadyRead } from './core/ready.ts'
import { LeaderLostError, RaftRefusedError } from './errors.ts'
import type { EntryRange, Inner, SessionRead } from './group.ts'
import type { Member } from './member.ts'
import type { Outcome, SessionMachine } from './sessions.ts'
import type { Views } from './views.ts'
import { isRange } from './well-formed.ts'

/** A question that waits until a state is recent enough. */
interface Query {
  readonly answer: () => unknown
  readonly reply: Deferred<unknown>
  /** The entry that must be applied. */
  readonly index: number
}

/** A question that must not see the entries that were proposed after its arrival. */
interface OrderedRead {
  readonly request: SessionRead<unknown>
  readonly reply: Deferred<unknown>
  /** The leader's term and last index at its arrival. */
  readonly term: number
  readonly lastIndex: number
  /** See `encodesAnswer`. */
  readonly isEncoded: boolean
  outcome: Outcome | null
}

/** Size of the entries in one answer to a backup. */
const BACKUP_BYTES = 1024 * 1024

/** Answers the reads of a member, each from a state that is as recent as its kind promises. */
export class Queries {
  readonly #ctx: Context<Inner>
  readonly #member: Member
  readonly #core: RaftCore
  readonly #machine: SessionMachine
  readonly #views: Views | null
  /** The commit index that the storage had at the start. */
  readonly #loadedCommit: number
  /** Queries that wait for a majority to confirm this leader, by their tag. */
  readonly #unconfirmed = new Map<number, Query>()
  #lastTag = 0
  /** Queries that wait for an entry to be applied. */
  #early: Query[] = []
  /** The ordered reads without an outcome, by rising `lastIndex` within a term. */
  readonly #ordered = new Set<OrderedRead>()

  constructor(ctx: Context<Inner>, member: Member, core: RaftCore, machine: SessionMachine, views: Views | null) {
    this.#ctx = ctx
    this.#member = member
    this.#core = core
    this.#machine = machine
    this.#views = views
    this.#loadedCommit = core.log.committed
  }

  read(question: unknown): unknown {
    const isEncoded = encodesAnswer(this.#ctx)
    const query = (): unknown => this.#query(question, isEncoded)
    if (this.#core.leadership?.answersNow(this.#ctx.clock.now()) !== true) return this.#whenConfirmed(query)
    try {
      return query()
    } catch (error) {
      return this.#ctx.replyError(relayed(error))
    }
  }

  #query(question: unknown, isEncoded = false): unknown {
    try {
      return this.#machine.query(question, isEncoded)
    } catch (error) {
      // The machine's files have failed, and the member restarts. Clients ask again after this error.
      if (error instanceof DiskFailedError && this.#machine.hasFailed)
        throw new LeaderLostError(this.#core.id, 'it could answer')
      throw error
    }
  }

  /** Answers after the write that the request names, and before all writes that arrive later. */
  readInOrder(request: SessionRead<unknown>): Deferred<unknown> | Forwarded {
    const { role, term, log } = this.#core
    if (role !== 'leader') return this.#member.forwardToLeader()
    const isEncoded = encodesAnswer(this.#ctx)
    const reply = this.#ctx.reply<unknown>()
    const read: OrderedRead = { request, reply, term, lastIndex: log.lastIndex, isEncoded, outcome: null }
    this.#ordered.add(read)
    const answer = (): unknown => {
      const outcome = this.#evaluate(read, true)
      if ('error' in outcome) throw outcome.error
      return outcome.result
    }
    this.#confirm({ answer, reply, index: request.after > 0 ? read.lastIndex : 0 })
    return reply
  }

  /** Evaluates the ordered reads that must not see this entry. @param commitsAlone see `RaftCoreOptions` */
  beforeEntry({ term, index }: Entry, commitsAlone: boolean): void {
    if (this.#ordered.size === 0) return
    for (const read of this.#ordered) {
      if (read.lastIndex >= index) return
      // A majority has stored an entry that this leader proposed after the read, which confirms the read too.
      const isConfirmed = term === read.term && !commitsAlone
      const outcome = this.#evaluate(read, isConfirmed)
      if (isConfirmed) settle(read.reply, outcome)
    }
  }

  /** @param isAnsweredNow false if the outcome waits while the state changes */
  #evaluate(read: OrderedRead, isAnsweredNow: boolean): Outcome {
    if (read.outcome !== null) return read.outcome
    this.#ordered.delete(read)
    try {
      // Another leader may have replaced the write that it follows.
      if (read.request.after > 0 && read.term !== this.#core.term)
        throw new LeaderLostError(this.#core.id, 'it could answer')
      read.outcome = { result: this.#query(read.request.question, read.isEncoded && isAnsweredNow) }
    } catch (error) {
      read.outcome = { error }
    }
    return read.outcome
  }

  readIndex(): Deferred<unknown> | Forwarded {
    return this.#whenConfirmed(() => {
      // The follower that asks waits for it.
      this.#core.leadership?.sendCommit()
      return this.#core.log.applied
    })
  }

  /** Calls `answer` once a majority has confirmed that this member leads. */
  #whenConfirmed(answer: () => unknown): Deferred<unknown> | Forwarded {
    if (this.#core.role !== 'leader') return this.#member.forwardToLeader()
    const reply = this.#ctx.reply<unknown>()
    this.#confirm({ answer, reply, index: 0 })
    return reply
  }

  #confirm(query: Query): void {
    this.#unconfirmed.set(++this.#lastTag, query)
    this.#core.read(this.#lastTag, this.#ctx.clock.now())
    this.#member.wake()
  }

  /** @see Ongaro 2014, 6.4 */
  followerRead(question: unknown): unknown {
    const leader = this.#member.otherLeader
    if (leader === undefined) return this.read(question)
    this.#member.unquiesce()
    const reply = this.#ctx.reply<unknown>()
    this.#ctx.ask(leader, '$readIndex').then(
      (index) => {
        this.#early.push({ index, answer: () => this.#query(question), reply })
        this.#member.wake()
      },
      (error) => reply.reject(relayed(error)),
    )
    return reply
  }

  staleRead(question: unknown): Deferred<unknown> | Forwarded {
    const reply = this.#ctx.reply<unknown>()
    const query = (): unknown => {
      if (this.#views?.isRecent(this.#ctx.clock.now()) === false) throw new RaftRefusedError(this.#core.id, 'outdated')
      return this.#query(question)
    }
    const read = { index: this.#loadedCommit, answer: query, reply }
    // A member that starts applies its log in several turns. Until then its state is as old as its snapshot.
    if (this.#core.log.applied < read.index) this.#early.push(read)
    else answer(read)
    return reply
  }

  /** Returns entries for a backup. */
  entries(range: EntryRange): Deferred<unknown> | Forwarded {
    if (!isRange(range)) return this.#member.refuse('malformed')
    const { from, to } = range
    const reply = this.#ctx.reply<unknown>()
    const answer = (): readonly Entry[] | null =>
      this.#core.log.from(from, BACKUP_BYTES)?.slice(0, to + 1 - from) ?? null
    this.#early.push({ index: to, answer, reply })
    this.#member.wake()
    return reply
  }

  // Effects of the core

  /** A majority has confirmed a read. */
  confirmed({ tag, index: committed }: ReadyRead): void {
    const query = this.#unconfirmed.get(tag)!
    const index = Math.max(committed, query.index)
    if (index <= this.#core.log.applied) answer(query)
    else this.#early.push({ ...query, index })
    this.#unconfirmed.delete(tag)
  }

  /** This member lost the lead before the read with this tag was confirmed. */
  lost(tag: number): void {
    this.#unconfirmed.get(tag)?.reply.reject(new LeaderLostError(this.#core.id, 'it could answer'))
    this.#unconfirmed.delete(tag)
    this.#ordered.clear()
  }

  /** Answers the queries whose entry is applied by now. */
  answerApplied(): void {
    if (this.#early.length === 0) return
    const { applied } = this.#core.log
    for (const query of this.#early) if (query.index <= applied) answer(query)
    this.#early = this.#early.filter(({ index }) => index > applied)
  }
}

function answer({ answer, reply }: Query): void {
  try {
    reply.resolve(answer())
  } catch (error) {
    reply.reject(error)
  }
}
