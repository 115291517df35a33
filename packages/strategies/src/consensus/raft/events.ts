import type { Logger } from '@troupe/core'
import type { Progress } from './core/progress.ts'
import type { RaftCore } from './core/raft-core.ts'

/** A change that operators want to know of. `id` names the member that reports it. */
export type RaftEvent =
  /** `leader` is null while there is none: the group then accepts nothing. */
  | { readonly type: 'leader-changed'; readonly id: string; readonly term: number; readonly leader: string | null }
  /** This member has a new snapshot, of the state at the entry `index`. */
  | { readonly type: 'snapshot-taken'; readonly id: string; readonly index: number }
  /**
   * Reported by the leader. `member` does not answer, or lacks entries that were committed a while ago: `lag` of them. A new leader
   * reports it again.
   */
  | { readonly type: 'member-behind'; readonly id: string; readonly member: string; readonly lag: number }
  /** Reported by the leader that has reported the member as behind. */
  | { readonly type: 'member-caught-up'; readonly id: string; readonly member: string }
  /** Reported by the leader. It and `member` have applied the entry `index` with different results, and no majority says who is right. */
  | { readonly type: 'results-differ'; readonly id: string; readonly member: string; readonly index: number }

/** The progress of a member at the last check. */
interface Checked {
  readonly round: number
  isBehind: boolean
}

/** Reports changes of a member's core, by comparison with the state that was reported last. */
export class EventReporter {
  readonly #core: RaftCore
  readonly #report: (event: RaftEvent) => void
  readonly #checkMs: number
  #leader: string | null = null
  #term = 0
  #snapshot: number
  /** When the leader has checked the others last, in ms, and how far the log was committed then. */
  #checked = { atMs: 0, commit: 0 }
  /** By id. Empty unless this member leads. */
  #members = new Map<string, Checked>()

  /** @param checkMs a member is behind if it lacks entries that are older; longer than some heartbeats */
  constructor(core: RaftCore, checkMs: number, onEvent: (event: RaftEvent) => void, log: Logger) {
    this.#core = core
    this.#checkMs = checkMs
    this.#snapshot = core.snapshot.index
    this.#report = (event) => {
      try {
        onEvent(event)
      } catch (error) {
        log.warn('the onEvent callback failed', error)
      }
    }
  }

  /** Call it after each turn. */
  look(nowMs: number): void {
    const { id, leader, term, snapshot } = this.#core
    if (leader !== this.#leader || (leader !== null && term !== this.#term)) {
      this.#leader = leader
      this.#term = term
      this.#members.clear()
      this.#checked = { atMs: nowMs, commit: Infinity }
      this.#report({ type: 'leader-changed', id, term, leader })
    }
    if (snapshot.index !== this.#snapshot) {
      this.#snapshot = snapshot.index
      this.#report({ type: 'snapshot-taken', id, index: snapshot.index })
    }
    if (this.#core.isQuiescent) this.#quiesced(nowMs)
    else if (nowMs - this.#checked.atMs >= this.#checkMs) this.#check(nowMs)
  }

  differs(member: string, index: number): void {
    this.#report({ type: 'results-differ', id: this.#core.id, member, index })
  }

  /** The members will not answer for a while. Those that are absent are behind, the others have everything. */
  #quiesced(nowMs: number): void {
    this.#checked = { atMs: nowMs, commit: this.#core.log.committed }
    this.#compare(({ isAbsent }) => isAbsent)
  }

  #check(nowMs: number): void {
    const { commit } = this.#checked
    this.#checked = { atMs: nowMs, commit: this.#core.log.committed }
    this.#compare(({ match, round }, last) => last !== undefined && (round === last.round || match < commit))
  }

  /** Reports the members for which that has changed. */
  #compare(isBehindNow: (progress: Progress, last: Checked | undefined) => boolean): void {
    const { id, log, leadership, isQuiescent } = this.#core
    const before = this.#members
    this.#members = new Map()
    for (const [member, progress] of leadership?.progress ?? []) {
      if (member === id) continue
      const last = before.get(member)
      const isBehind = isBehindNow(progress, last)
      this.#members.set(member, { round: isQuiescent ? -1 : progress.round, isBehind })
      if (isBehind === (last?.isBehind ?? false)) continue
      if (isBehind)
        this.#report({ type: 'member-behind', id, member, lag: Math.max(0, log.committed - progress.match) })
      else this.#report({ type: 'member-caught-up', id, member })
    }
  }
}
