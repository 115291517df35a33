/*
 * Reads that any member answers from its own state, without asking the leader.
 *
 * Two rules bound what such a read may miss:
 * - A member answers only while it has applied an index that the leader confirmed less than `MAX_AGE_MS` ago. It measures that time from
 *   its own request, on its own clock, so the bound survives pauses, partitions and a deposed leader.
 * - A client sends its floor: the latest state that it has seen, and its last write. The member waits until it has applied both.
 */

import { type Context, type Deferred, type Forwarded, relayed } from '@troupe/core'
import { encodesAnswer } from '@troupe/core/internal/kernel'
import { logRetry } from '@troupe/core/internal/operations'
import type { RaftCore } from './core/raft-core.ts'
import type { Inner, ReadFloor, RecentAnswer, RecentRead, WriteId } from './group.ts'
import type { SessionMachine } from './sessions.ts'

/** An answer includes each write that was acknowledged this long before. It outlasts a failover. */
const MAX_AGE_MS = 2_000
/** How often a member asks the leader for its index, while it has readers. */
const CONFIRM_MS = 500
/** A member without a local reader stops asking after this time without a read, so that the group can quiesce. */
const IDLE_MS = 10_000

interface Waiting {
  readonly request: RecentRead<unknown>
  readonly reply: Deferred<RecentAnswer<unknown>>
  readonly sinceMs: number
  readonly untilMs: number
}

/** A member's part of recent reads. */
export class RecentReads {
  readonly #ctx: Context<Inner>
  readonly #core: RaftCore
  readonly #machine: SessionMachine
  /** The state includes each write that was acknowledged before this time. */
  #currentAtMs = Number.NEGATIVE_INFINITY
  /** The answers of the leader whose entries are not applied yet. */
  #confirmations: { readonly index: number; readonly askedMs: number }[] = []
  #confirmsUntilMs = Number.NEGATIVE_INFINITY
  #isConfirming = false
  /** In their order, by the session of the unanswered write that they follow; 0 without one. */
  readonly #waiting = new Map<number, Set<Waiting>>()

  /** @param hasLocalReader whether the member stays ready to answer at once */
  constructor(ctx: Context<Inner>, core: RaftCore, machine: SessionMachine, hasLocalReader: boolean) {
    this.#ctx = ctx
    this.#core = core
    this.#machine = machine
    if (hasLocalReader) this.#confirmUntil(Number.POSITIVE_INFINITY)
  }

  /** The last applied entry. */
  get index(): number {
    return this.#core.log.applied
  }

  /** Whether the member runs, and its state is young enough to be read. */
  get isRecent(): boolean {
    return !this.#ctx.signal.aborted && this.#ctx.clock.now() - this.#currentAtMs < MAX_AGE_MS
  }

  /** Whether `answer` may be called now. @param applied the last applied entry */
  reaches({ index, written }: ReadFloor, applied: number = this.index): boolean {
    return applied >= index && this.#hasApplied(written, applied) && this.isRecent
  }

  /** @param isEncoded see `SessionMachine.query` */
  answer(question: unknown, isEncoded = false): unknown {
    return this.#machine.query(question, isEncoded)
  }

  read(request: RecentRead<unknown>): RecentAnswer<unknown> | Deferred<RecentAnswer<unknown>> | Forwarded {
    const ctx = this.#ctx
    const sinceMs = ctx.clock.now()
    this.#confirmUntil(sinceMs + IDLE_MS)
    if (this.#hasApplied(request.after, this.index) && this.reaches(request)) {
      try {
        return [this.index, this.answer(request.question, encodesAnswer(ctx))]
      } catch (error) {
        return ctx.replyError(relayed(error))
      }
    }
    const untilMs = sinceMs + (ctx.remainingMs ?? 0)
    const reply = ctx.reply<RecentAnswer<unknown>>()
    const session = request.after?.[0] ?? 0
    this.#waiting.getOrInsert(session, new Set()).add({ request, reply, sinceMs, untilMs })
    return reply
  }

  /** Answers the reads that have waited for this entry, before a later write of their client is applied. */
  applied(index: number): void {
    if (this.#waiting.size === 0) return
    for (const queue of this.#waiting.values())
      for (const read of queue) {
        if (!this.#tryAnswer(read, index)) break
        queue.delete(read)
      }
  }

  /** Call it after each turn. */
  check(): void {
    if (this.#confirmations.length > 0) this.#takeConfirmations()
    if (this.#waiting.size === 0) return
    const nowMs = this.#ctx.clock.now()
    for (const [session, queue] of this.#waiting) {
      for (const read of queue) if (nowMs >= read.untilMs || this.#tryAnswer(read, this.index)) queue.delete(read)
      if (queue.size === 0) this.#waiting.delete(session)
    }
  }

  #tryAnswer({ request, reply, sinceMs }: Waiting, applied: number): boolean {
    if (!this.#hasApplied(request.after, applied)) return false
    // A state that was confirmed after the arrival is linearizable. Only that helps if the group has lost the client's floor.
    if (this.#currentAtMs <= sinceMs && !this.reaches(request, applied)) return false
    try {
      reply.resolve([applied, this.answer(request.question)])
    } catch (error) {
      reply.reject(error)
    }
    return true
  }

  #hasApplied(write: WriteId | null, applied: number): boolean {
    return write === null || this.#machine.hasSettled(write[0], write[1], applied)
  }

  #takeConfirmations(): void {
    for (const { index, askedMs } of this.#confirmations)
      if (index <= this.index) this.#currentAtMs = Math.max(this.#currentAtMs, askedMs)
    const oldestMs = this.#ctx.clock.now() - IDLE_MS
    this.#confirmations = this.#confirmations.filter(({ index, askedMs }) => index > this.index && askedMs > oldestMs)
  }

  #confirmUntil(untilMs: number): void {
    this.#confirmsUntilMs = Math.max(this.#confirmsUntilMs, untilMs)
    if (this.#isConfirming) return
    this.#isConfirming = true
    const ctx = this.#ctx
    ctx.task(async () => {
      // The requests overlap, because one to a lost leader may get no answer.
      while (ctx.clock.now() < this.#confirmsUntilMs || this.#waiting.size > 0) {
        ctx.task(() => this.#confirm())
        await ctx.sleep(CONFIRM_MS)
      }
      this.#isConfirming = false
    })
  }

  async #confirm(): Promise<void> {
    const ctx = this.#ctx
    const askedMs = ctx.clock.now()
    try {
      const index = await ctx.self.ask('$readIndex', undefined, { timeoutMs: MAX_AGE_MS + 4 * this.#core.lagMs(null) })
      this.#confirmations.push({ index, askedMs })
    } catch (error) {
      if (!ctx.signal.aborted) logRetry(ctx, error, { what: 'cannot reach the leader, so reads wait' })
    }
    if (!ctx.signal.aborted) this.check()
  }
}

/** A client's part of recent reads: the oldest state that its next one may see. */
export class Floor {
  #floor: ReadFloor = { index: 0, written: null }

  get current(): ReadFloor {
    return this.#floor
  }

  /** A write was answered. Writes are applied in their order, so only the last one counts. */
  wrote(session: number, sequence: number): void {
    const { index, written } = this.#floor
    const isLater = written === null || (session === written[0] ? sequence > written[1] : session > written[0])
    if (isLater) this.#floor = { index, written: [session, sequence] }
  }

  /** A read that was sent with a floor has seen the state at `index`. That is below the floor only if the group has lost writes. */
  saw(index: number, sent: ReadFloor): void {
    const floor = this.#floor
    const next = floor.index === sent.index ? index : Math.max(floor.index, index)
    const written = floor.written === sent.written ? null : floor.written
    if (next !== floor.index || written !== floor.written) this.#floor = { index: next, written }
  }
}
