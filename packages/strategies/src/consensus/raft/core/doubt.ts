import type { EntryId } from './raft-log.ts'

/** The storage has dropped an invalid end of the log, and cannot tell whether the member had acknowledged entries in it. */
export interface Doubt {
  /** No such entry is of a later term. */
  readonly term: number
  /** Whether whole sectors were missing, as after a power cut. Other changes point to corruption. */
  readonly looksTorn: boolean
}

/** The wait of a member in doubt for absent voters. It outlasts the member's restarts, which could otherwise prolong it without end. */
export class TornWait {
  /** When the member first met another one in an election, while in doubt. */
  sinceMs = Infinity
}

/**
 * How long an end that looks torn waits for absent voters. Only they could show that it was acknowledged. Without a limit, a power cut
 * that also destroys one machine would stop the group, although no file is corrupt.
 */
const TORN_WAIT_MS = 30_000
/** How long a storage that may be an old copy waits for the other voters. It is short, because each restart may be such a case. */
const COPY_WAIT_MS = 3_000
/** An old copy does not tell which terms have followed it. */
const ANY_TERM = 2 ** 31 - 1

/**
 * Decides whether a member's vote vouches that the candidate has every entry that this member has acknowledged.
 *
 * @see Alagappan et al. 2018, "Protocol-Aware Recovery for Consensus-Based Storage"
 */
export class Vouching {
  #doubt: Doubt | undefined
  /** When it first met another member in an election. */
  #sinceMs = Infinity
  readonly #mayBeOldCopy: (() => boolean) | undefined
  readonly #tornWait: TornWait

  constructor(doubt: Doubt | undefined, mayBeOldCopy?: () => boolean, tornWait: TornWait = new TornWait()) {
    this.#doubt = doubt
    this.#mayBeOldCopy = mayBeOldCopy
    this.#tornWait = tornWait
  }

  get doubt(): Doubt | undefined {
    return this.#doubt
  }

  /** The log has every entry that a commit may rest on. */
  settle(): void {
    this.#doubt = undefined
    this.#tornWait.sinceMs = Infinity
  }

  metVoter(nowMs: number): void {
    this.#sinceMs = Math.min(this.#sinceMs, nowMs)
    if (this.#doubt !== undefined) this.#tornWait.sinceMs = Math.min(this.#tornWait.sinceMs, nowMs)
  }

  /** The vote for a candidate whose log ends at `last`, and covers the intact part of this member's log. */
  voteFor(last: EntryId, nowMs: number): { readonly isGranted: boolean; readonly doubtedTerm?: number } {
    if (nowMs - this.#sinceMs < COPY_WAIT_MS && this.#mayBeOldCopy?.() === true)
      return { isGranted: false, doubtedTerm: ANY_TERM }
    const doubt = this.#doubt
    if (doubt === undefined || last.term > doubt.term) return { isGranted: true }
    if (doubt.looksTorn && nowMs - this.#tornWait.sinceMs >= TORN_WAIT_MS) return { isGranted: true }
    return { isGranted: false, doubtedTerm: doubt.term }
  }
}
