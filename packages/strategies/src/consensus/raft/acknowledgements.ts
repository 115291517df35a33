import type { Deferred } from '@troupe/core'
import type { Progress } from './core/progress.ts'
import type { RaftCore } from './core/raft-core.ts'
import { LeaderLostError } from './errors.ts'
import type { Outcome } from './sessions.ts'

/** Replaces the rule that a write is acknowledged once a majority has it. All clients must use sessions. */
export interface AcknowledgementRule {
  /** See `RaftCoreOptions.commitsAlone`. */
  readonly commitsAlone: boolean
  /** How many of the other voters must have a write. */
  needed(backups: number): number
}

/** The answer to an applied request. */
export interface Answer {
  readonly reply: Deferred<unknown>
  readonly outcome: Outcome
  /** The entry of the request, or a later one. */
  readonly index: number
  readonly opensSession: boolean
}

/** Holds back the answers of a leader until as many voters have their entries as a rule demands. */
export class Acknowledgements {
  readonly #core: RaftCore
  readonly #rule: AcknowledgementRule | null
  #held: Answer[] = []
  /** The term in which the answers were held. */
  #term = 0

  /** @param rule null if a commit is enough */
  constructor(core: RaftCore, rule: AcknowledgementRule | null) {
    this.#core = core
    this.#rule = rule
  }

  /** Whether only the leader knows if an applied write may be acknowledged. */
  get needsLeader(): boolean {
    return this.#rule !== null
  }

  /** Whether a new write could be acknowledged now. Otherwise it waits at the leader. */
  get isPossible(): boolean {
    if (this.#rule !== null && this.#core.leadership?.isTransferring === true) return false
    return this.#areEnough(false, isActive)
  }

  give(answer: Answer): void {
    if (this.#isReplicated(answer)) return void settle(answer.reply, answer.outcome)
    if (this.#term !== this.#core.term) this.release()
    this.#term = this.#core.term
    this.#held.push(answer)
  }

  /** Call it after each turn. A client repeats the request whose leader is lost, and the next leader knows its outcome. */
  release(): void {
    if (this.#held.length === 0) return
    const { id, leadership, term } = this.#core
    const held = this.#held
    this.#held = []
    for (const answer of held) {
      if (leadership === null || term !== this.#term) answer.reply.reject(new LeaderLostError(id, 'it could answer'))
      else this.give(answer)
    }
  }

  #isReplicated({ index, opensSession }: Answer): boolean {
    return this.#rule === null || this.#areEnough(opensSession, ({ match }) => match >= index)
  }

  #areEnough(opensSession: boolean, counts: (progress: Progress) => boolean): boolean {
    if (this.#rule === null) return true
    const { id, leadership, configuration } = this.#core
    const { voters } = configuration
    const ofMajority = voters.length >> 1
    // The number of a session is its index. Another leader could give it to a second client unless a majority has the entry.
    const needed = opensSession ? ofMajority : this.#rule.needed(voters.length - 1)
    if (needed <= (this.#rule.commitsAlone ? 0 : ofMajority)) return true
    if (leadership === null) return false
    return voters.filter((voter) => voter !== id && counts(leadership.progress.get(voter)!)).length >= needed
  }
}

function isActive(progress: Progress): boolean {
  return progress.isActive || progress.wasActive
}

export function settle(reply: Deferred<unknown>, outcome: Outcome): void {
  if ('result' in outcome) reply.resolve(outcome.result)
  else reply.reject(outcome.error)
}
