import type { Cancellable } from '@troupe/core'
import type { Clearance } from '../../shards/shards.ts'
import type { Work } from '../crashes/restart-scheduler.ts'
import type { ClaimedShard } from './claimed-shard.ts'
import { HandlerDrain, MAX_HOLD_MS } from './handler-drain.ts'

/** New jobs wait this long after the latest poll. The move happens meanwhile, or it was abandoned. */
export const HOLD_MS = 5_000
/** A move that has not happened this long after the jobs have ended lets the waiting ones start, and then begins another drain. */
const MAX_DRAINED_MS = 10_000
/** New jobs wait during a drain, so it is bounded even if `stopTimeoutMs` is not. */
const MAX_DRAIN_MS = 5 * 60_000
/** An optional move does not wait for a job that has run this long, so it holds new jobs for no longer. */
const LONG_JOB_MS = 10_000
/** After a long job has ended, the next jobs count as long for this time. Otherwise each of them would begin another hold. */
const LONG_JOBS_LAST_MS = 30_000
const POLL_MS = 20

/** Times are in ms of the system's clock. */
interface Hold {
  readonly sinceMs: number
  /** Whether only optional moves have asked for it. */
  isOptional: boolean
  /** When the move was first allowed; null before. */
  drainedMs: number | null
  expiry: Cancellable | null
}

/** Lets the running jobs of a shard finish before a planned move, and holds new ones for the next owner. */
export class Drain {
  readonly handlers: HandlerDrain
  readonly #shard: ClaimedShard
  /** The attempts that have started, and whose end is not saved, the oldest first. */
  readonly #working = new Set<Work>()
  #longJobEndedMs = Number.NEGATIVE_INFINITY
  /** Null unless a move is planned. */
  #hold: Hold | null = null
  readonly #held = new Set<() => void>()

  constructor(shard: ClaimedShard) {
    this.#shard = shard
    this.handlers = new HandlerDrain(shard)
  }

  get holdsJobs(): boolean {
    return this.#hold !== null
  }

  /** Whether a move is planned, or the node is stopping. */
  get isLeaving(): boolean {
    return this.#hold !== null || !this.#shard.type.startsJobs
  }

  get hasJobs(): boolean {
    return this.#working.size > 0
  }

  /** Whether long jobs or handlers keep the shard from optional moves. */
  get isPinned(): boolean {
    return !this.#shard.type.load.isOverloaded && (this.#hasLongJobs || this.handlers.isPinned)
  }

  get #hasLongJobs(): boolean {
    const [oldest] = this.#working
    if (oldest === undefined) return false
    const nowMs = this.#shard.type.clock.now()
    return nowMs - oldest.sinceMs >= LONG_JOB_MS || nowMs - this.#longJobEndedMs < LONG_JOBS_LAST_MS
  }

  jobStarted(work: Work): void {
    this.#working.add(work)
    if (this.#working.size === 1) this.#shard.type.shards.expectJobs?.()
  }

  jobEnded(work: Work): void {
    this.#working.delete(work)
    const nowMs = this.#shard.type.clock.now()
    if (nowMs - work.sinceMs >= LONG_JOB_MS) this.#longJobEndedMs = nowMs
  }

  /** Calls `retry` once, if the move does not happen. @returns cancels that */
  whenOpen(retry: () => void): () => void {
    this.#held.add(retry)
    return () => void this.#held.delete(retry)
  }

  /** Holds new jobs for a move that is already allowed. */
  holdJobs(): void {
    const nowMs = this.#shard.type.clock.now()
    this.#renewHold(true, nowMs).drainedMs = nowMs
  }

  /** See `ShardListener.drain`. No move is optional while the type overloads this node. */
  poll(isForBalance: boolean): Clearance {
    const isOptional = isForBalance && !this.#shard.type.load.isOverloaded
    this.handlers.update()
    if (isOptional && this.isPinned) {
      if (this.#hold?.isOptional === true) this.#open()
      return 'refused'
    }
    const nowMs = this.#shard.type.clock.now()
    const hold = this.#renewHold(isOptional, nowMs)
    if (!isOptional) this.handlers.recordReplies()
    if (isOptional && (this.hasJobs || !this.handlers.poll(false))) return 'draining'
    if (hold.drainedMs === null) {
      const timeoutMs = this.#timeoutMs
      const leftMs = hold.sinceMs + timeoutMs - nowMs
      // New turns are held only near the move: when the jobs have ended, or their time is nearly over.
      if (this.hasJobs && leftMs > MAX_HOLD_MS / 2) return 'draining'
      const isQuiet = isOptional || this.handlers.poll(true)
      if (leftMs > 0 && (this.hasJobs || !isQuiet)) return 'draining'
      if (this.hasJobs) this.#warn(timeoutMs)
      hold.drainedMs = nowMs
    }
    if (nowMs - hold.drainedMs < MAX_DRAINED_MS || this.#held.size === 0) return 'granted'
    this.#open()
    return 'draining'
  }

  /**
   * Calls `move` when the handlers and replies in flight are saved, or their time is over, unless the claim ends first. It is for
   * the moves that no storage announces.
   *
   * @param neededBy the path of an entity that waits for the move. A handler that waits for that entity cannot end before it
   */
  afterHandlers(move: () => void, neededBy: string | null = null): void {
    const { handlers } = this
    const { clock } = this.#shard.type
    const untilMs = clock.now() + this.#timeoutMs
    const check = (): void => {
      handlers.recordReplies()
      const isBlocked = neededBy !== null && handlers.awaits(neededBy)
      if (handlers.poll(true) || isBlocked || clock.now() >= untilMs) move()
      else this.#shard.after(POLL_MS, check)
    }
    check()
  }

  get #timeoutMs(): number {
    return Math.min(this.#shard.type.stopTimeoutMs, MAX_DRAIN_MS)
  }

  #renewHold(isOptional: boolean, nowMs: number): Hold {
    this.#hold ??= { sinceMs: nowMs, isOptional, drainedMs: null, expiry: null }
    const hold = this.#hold
    hold.isOptional &&= isOptional
    const leftMs = hold.isOptional && this.hasJobs ? Math.max(0, hold.sinceMs + LONG_JOB_MS - nowMs) : HOLD_MS
    hold.expiry?.cancel()
    hold.expiry = this.#shard.after(Math.min(HOLD_MS, leftMs), () => this.#open())
    return hold
  }

  #warn(waitedMs: number): void {
    const { type, number } = this.#shard
    const jobs = `${this.#working.size} running ${this.#working.size === 1 ? 'job' : 'jobs'}`
    const why = `it has waited ${waitedMs} ms (stopTimeoutMs)`
    type.warn(`shard ${number} of "${type.name}" moves with ${jobs}, which will run again: ${why}`, 'move')
  }

  #open(): void {
    this.#hold?.expiry?.cancel()
    this.#hold = null
    const held = [...this.#held]
    this.#held.clear()
    for (const retry of held) retry()
  }
}
