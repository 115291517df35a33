import { toError } from '../../host/errors.ts'
import type { Deadline, TimerQueue } from '../../host/timer-queue.ts'
import type { Logger } from '../../kernel/actor/logger.ts'
import type { LeaseTerms } from './split-brain.ts'

// In lives of the lease, which are `ttlMs` each.

/** An owner renews the lease so many times per life. */
const RENEWALS = 3
/** After a refusal, or without an answer, it is asked so many times per life. */
const TRIES = 5
/** How long a claim is tried: by then the lease of a dead owner has expired. */
const PATIENCE = 1.5
/** How long another side of a partition may want the lease: its patience, and as long for its decision. */
export const CONTESTED_LIVES: number = 2 * PATIENCE

export interface LeaseKeeperOptions {
  readonly uid: string
  readonly timers: TimerQueue
  readonly log: Logger
  /** Called once for each claim, unless it was given up. */
  claimed(isGranted: boolean): void
  /**
   * Another node has the lease that this node had, or may have it in a moment.
   *
   * @param wasStalled whether this node was: then the others have noticed it, and decide for themselves
   */
  lost(wasStalled: boolean): void
}

/** Claims and renews the lease of a cluster for one node, one question at a time. */
export class LeaseKeeper {
  readonly #terms: LeaseTerms
  readonly #options: LeaseKeeperOptions
  /** When the claim began; null without one. */
  #claimedMs: number | null = null
  #isOwner = false
  /** When this node got the lease. */
  #takenMs = 0
  /** Until when no other node can have it. */
  #sureUntilMs = 0
  #isAsking = false
  #next: Deadline | null = null
  #isClosed = false

  constructor(terms: LeaseTerms, options: LeaseKeeperOptions) {
    this.#terms = terms
    this.#options = options
  }

  /** Tries to take the lease, for one and a half times its life. */
  claim(): void {
    this.#claimedMs = this.#nowMs
    this.#askIn(0)
  }

  /** The claim is not needed any more. */
  giveUp(): void {
    if (this.#claimedMs === null) return
    this.#claimedMs = null
    this.#next?.cancel()
    // A lease that was taken in vain expires. A release might arrive after the next claim.
    if (this.#isOwner) this.#askIn(this.#terms.ttlMs / RENEWALS)
  }

  /** The node stops. */
  close(): void {
    this.#isClosed = true
    this.#next?.cancel()
    const { lease } = this.#terms
    // If the release fails, the lease expires.
    if (this.#isOwner) promised(() => lease.release(this.#options.uid)).catch(() => {})
  }

  get #nowMs(): number {
    return this.#options.timers.nowMs()
  }

  #askIn(delayMs: number): void {
    this.#next?.cancel()
    this.#next = this.#options.timers.after(delayMs, () => void this.#ask())
  }

  async #ask(): Promise<void> {
    // The answer to the present question schedules the next one.
    if (this.#isClosed || this.#isAsking) return
    this.#isAsking = true
    const beganMs = this.#nowMs
    const isClaim = this.#claimedMs !== null
    const { lease, ttlMs } = this.#terms
    const { uid } = this.#options
    const ask = (): Promise<boolean> => (isClaim ? lease.acquire(uid, ttlMs) : lease.renew(uid, ttlMs))
    const answer = await this.#inTime(promised(ask), ttlMs / (isClaim ? RENEWALS : TRIES))
    this.#isAsking = false
    if (this.#isClosed) return
    if (isClaim) this.#acquired(answer, beganMs)
    else this.#renewed(answer, beganMs)
  }

  #acquired(answer: boolean | null, beganMs: number): void {
    const nowMs = this.#nowMs
    const { ttlMs } = this.#terms
    if (this.#claimedMs === null) {
      if (this.#isOwner) this.#askIn(ttlMs / RENEWALS)
      return
    }
    // If this node was stalled for a whole life of the lease, it has expired since.
    if (answer === true && nowMs - beganMs < ttlMs) {
      this.#claimedMs = null
      this.#isOwner = true
      this.#takenMs = nowMs
      this.#sureUntilMs = beganMs + ttlMs
      this.#askIn(ttlMs / RENEWALS)
      return void this.#options.claimed(true)
    }
    if (nowMs - this.#claimedMs < PATIENCE * ttlMs) return void this.#askIn(ttlMs / TRIES)
    this.#claimedMs = null
    this.#options.claimed(false)
  }

  #renewed(answer: boolean | null, beganMs: number): void {
    const { ttlMs } = this.#terms
    if (answer === true) this.#sureUntilMs = beganMs + ttlMs
    if (answer === false || (answer === null && this.#mayBeTaken)) {
      this.#isOwner = false
      this.#options.lost(answer === false || beganMs >= this.#sureUntilMs)
    } else this.#askIn(this.#claimedMs === null ? ttlMs / (answer === null ? TRIES : RENEWALS) : 0)
  }

  /**
   * Whether the lease may expire before the next answer, while another side still wants it. After that time an owner may go
   * without its store.
   */
  get #mayBeTaken(): boolean {
    const { ttlMs } = this.#terms
    const nowMs = this.#nowMs
    return nowMs + ttlMs / TRIES >= this.#sureUntilMs && nowMs - this.#takenMs < CONTESTED_LIVES * ttlMs
  }

  /** @returns null when the question failed, or took too long */
  #inTime(asked: Promise<boolean>, limitMs: number): Promise<boolean | null> {
    return new Promise((resolve) => {
      const late = this.#options.timers.after(limitMs, () => resolve(null))
      asked.then(
        (answer) => {
          late.cancel()
          resolve(answer)
        },
        (error) => {
          late.cancel()
          this.#options.log.warn(`the cluster lease is unreachable: ${toError(error).message}`)
          resolve(null)
        },
      )
    })
  }
}

/** Calls users' code so that an exception is a rejection, and a plain value an answer. */
function promised<T>(ask: () => Promise<T>): Promise<T> {
  return new Promise((resolve) => resolve(ask()))
}
