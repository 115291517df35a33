import type { Clock, Random } from '@troupe/core'
import type { RaftMessage } from './core/message.ts'
import type { RaftCore } from './core/raft-core.ts'
import type { PersistToken } from './core/ready.ts'

/** A storage is stalled if a write takes longer than this, and `STALL_RATIO` times as long as on other members. */
const STALL_MS = 1_000
/** A write may wait for the sync before its own, so equal disks differ by a factor of two. */
const STALL_RATIO = 4
/** The longest that a slow storage delays the next election. */
const MAX_PATIENCE_MS = 30_000
/** The leader repeats its appends while a storage hangs. Beyond this number their answers are dropped, as a network might. */
const MAX_WAITING_ANSWERS = 1_000

/** Whether a member that has needed `waitedMs` for a write is stalled, beside others that needed `usualMs`. */
export function isStalled(waitedMs: number, usualMs: number): boolean {
  return waitedMs > Math.max(STALL_MS, STALL_RATIO * usualMs)
}

/** One write to the storage, and the responses that depend on it. */
export interface Write {
  readonly token: PersistToken | null
  readonly responses: readonly RaftMessage[]
  readonly sinceMs: number
  /** Replaces the state by that of its snapshot; null without a snapshot. */
  install: (() => void) | null
  isDone: boolean
  /** How long the other members needed for the same entries, in ms. Infinity until the leader has seen that. */
  othersMs: number
}

/**
 * The writes of a member that are in progress, in order, and the effects of a slow storage on its role. A response is sent when its write
 * and all earlier ones are durable.
 */
export class Writes {
  readonly #core: RaftCore
  readonly #random: Random
  readonly #heartbeatMs: number
  readonly #queue: Write[] = []
  /** When this member became a candidate, by term. Empty while it knows a leader. */
  readonly #candidacies = new Map<number, number>()
  /** How long a candidate waits for votes, if these have come late. */
  #patienceMs = 0
  #noElectionUntilMs = 0

  constructor(core: RaftCore, random: Random, heartbeatMs: number) {
    this.#core = core
    this.#random = random
    this.#heartbeatMs = heartbeatMs
  }

  /** @param token null when nothing is written, and the responses depend on earlier writes */
  add(token: PersistToken | null, responses: readonly RaftMessage[], nowMs: number): Write {
    const write = { token, responses, sinceMs: nowMs, install: null, isDone: token === null, othersMs: Infinity }
    if (token !== null || this.#queue.length < MAX_WAITING_ANSWERS) this.#queue.push(write)
    return write
  }

  /** @returns the completed writes before the first one in progress */
  takeDone(clock: Clock): readonly Write[] {
    const end = this.#queue.findIndex(({ isDone }) => !isDone)
    const done = this.#queue.splice(0, end === -1 ? this.#queue.length : end)
    if (done.length === 0 || this.#core.leader !== null) return done
    // This was a vote. The other votes of the election may take as long.
    const nowMs = clock.now()
    const tookMs = nowMs - done[0]!.sinceMs
    if (tookMs > this.#heartbeatMs) this.#delayElection(nowMs, tookMs + this.#random.below(Math.ceil(tookMs)))
    return done
  }

  /** Whether a write has been in progress for longer than a heartbeat. Votes of this member would come late. */
  isSlow(nowMs: number): boolean {
    return nowMs - (this.#queue[0]?.sinceMs ?? nowMs) > this.#heartbeatMs
  }

  /**
   * Whether the group would be much faster with another leader than this one. The comparison keeps the leadership in place when all
   * storages are slow.
   *
   * @param replicated the last entry that enough other members have to commit it without this one
   */
  isBottleneck(replicated: number, nowMs: number): boolean {
    const [write] = this.#queue
    if (write === undefined || write.token === null || write.token.last.index > replicated) return false
    const waitedMs = nowMs - write.sinceMs
    write.othersMs = Math.min(write.othersMs, waitedMs)
    return isStalled(waitedMs, write.othersMs)
  }

  // Elections. Each vote needs a sync: if that takes longer than an election, every election would be ended by the next one.

  mayCampaign(nowMs: number): boolean {
    return nowMs >= this.#noElectionUntilMs && !this.isSlow(nowMs)
  }

  /** Call it when the role or the leader has changed. */
  roleChanged(nowMs: number): void {
    const { role, leader, term } = this.#core
    if (leader !== null) {
      this.#candidacies.clear()
      this.#patienceMs = 0
      this.#noElectionUntilMs = 0
    } else if (role === 'candidate') {
      for (const [old, sinceMs] of this.#candidacies)
        if (nowMs - sinceMs > MAX_PATIENCE_MS) this.#candidacies.delete(old)
      this.#candidacies.set(term, nowMs)
      this.#delayElection(nowMs, this.#patienceMs)
    }
  }

  /** Another member has voted for this one, perhaps in an election that is over. */
  gotVote(term: number, nowMs: number): void {
    this.#patienceMs = Math.max(this.#patienceMs, 2 * (nowMs - (this.#candidacies.get(term) ?? nowMs)))
    if (this.#core.role === 'candidate' && term < this.#core.term) this.#delayElection(nowMs, this.#patienceMs)
  }

  #delayElection(nowMs: number, byMs: number): void {
    this.#noElectionUntilMs = Math.max(this.#noElectionUntilMs, nowMs + Math.min(byMs, MAX_PATIENCE_MS))
  }
}
