import { type Clock, type Random, type Ref, type Scheduler, TroupeError } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal/kernel'
import { compareStamps } from '../../replication/register-entry.ts'
import { NoMajorityError, type ReplicaSet } from '../../replication/replica-set.ts'
import type { AcceptorVerdict, PaxosAcceptor } from './acceptor.ts'
import { type Accepted, type Ballot, later, type Outcome, type Proposal } from './proposal.ts'

/** The part of a `Runtime` that a proposer needs. */
export interface ProposerRuntime {
  readonly clock: Clock
  readonly scheduler: Pick<Scheduler, 'after'>
  readonly random: Pick<Random, 'below'>
}

/** A majority has promised `ballot` to this proposer, and has accepted nothing later than `latest`. */
interface Held {
  readonly ballot: Ballot
  readonly latest: Accepted
}

/** Maximum number of keys whose next change skips phase 1. Each costs the memory of its value. */
const MAX_HELD = 1_000

/** An attempt may have taken hours, if the machine was asleep. */
const MAX_PAUSE_MS = 60_000

type Sent = 'not-sent' | 'unknown'

/** Proposes values to the acceptors, one proposal at a time for each key. */
export class Proposer {
  readonly #name: string
  readonly #acceptors: ReplicaSet<PaxosAcceptor>
  readonly #timeoutMs: number
  readonly #runtime: ProposerRuntime
  /** The highest counter that was used or received. No ballot may be used twice. */
  #counter = 0
  readonly #held = new Map<string, Held>()

  constructor(name: string, acceptors: ReplicaSet<PaxosAcceptor>, timeoutMs: number, runtime: ProposerRuntime) {
    this.#name = name
    this.#acceptors = acceptors
    this.#timeoutMs = timeoutMs
    this.#runtime = runtime
  }

  /** Returns the value that a majority has accepted; null during a change. @throws {NoMajorityError} */
  async read(key: string): Promise<Accepted | null> {
    const what = `read "${key}"`
    const options = { timeoutMs: this.#timeoutMs }
    const readings = await this.#acceptors.ask(what, 'not-sent', (acceptor) => acceptor.ask('read', key, options))
    const latest = readings.map(({ accepted }) => accepted).reduce(later)
    if (readings.every(({ accepted }) => compareStamps(accepted.ballot, latest.ballot) === 0)) return latest
    // Its proposer is about to send the value to the others, or has given up. Completing it here does no harm.
    const request = { key, accepted: latest, next: latest.ballot }
    const verdicts = await this.#ask(what, 'not-sent', (acceptor) => acceptor.ask('accept', request, options))
    return verdicts && latest
  }

  /** @throws {NoMajorityError | ConflictLostError} */
  async propose(key: string, proposal: Proposal): Promise<readonly Outcome[]> {
    const { clock, random, scheduler } = this.#runtime
    const endMs = clock.now() + this.#timeoutMs
    for (let tries = 1; ; tries++) {
      const startMs = clock.now()
      let failure: unknown = null
      try {
        const outcomes = await this.#attempt(key, proposal, endMs - startMs)
        if (outcomes !== null) return outcomes
      } catch (error) {
        // After a value was sent, another attempt may find out whether it was accepted.
        if (!(error instanceof NoMajorityError) || !proposal.isSent) throw error
        failure = error
      }
      // Wait up to the duration of this attempt, so that one of two proposers succeeds; longer after more conflicts.
      const nowMs = clock.now()
      const mostMs = backoffMs(nowMs - startMs + 1, MAX_PAUSE_MS, Math.min(tries - 1, 6))
      const pauseMs = random.below(Math.ceil(mostMs))
      if (nowMs + pauseMs >= endMs) throw failure ?? new ConflictLostError(key, sent(proposal))
      await new Promise<void>((resolve) => void scheduler.after(pauseMs, resolve))
    }
  }

  /** Tries one ballot. @returns null when another proposer was faster */
  async #attempt(key: string, proposal: Proposal, timeoutMs: number): Promise<readonly Outcome[] | null> {
    const what = `change "${key}"`
    const held = this.#held.get(key) ?? (await this.#prepare(what, key, sent(proposal), timeoutMs))
    // This ballot is used, whatever the outcome.
    this.#held.delete(key)
    if (held === null) return null
    const proposed = proposal.propose(held.ballot, held.latest)
    if (proposed === null) throw new ConflictLostError(key, 'unknown')
    const { accepted, outcomes } = proposed
    const next = this.#nextBallot()
    const verdicts = await this.#ask(what, 'unknown', (acceptor) =>
      acceptor.ask('accept', { key, accepted, next }, { timeoutMs }),
    )
    if (verdicts === null) return null
    this.#hold(key, { ballot: next, latest: accepted })
    return outcomes
  }

  /** Runs phase 1. */
  async #prepare(what: string, key: string, outcome: Sent, timeoutMs: number): Promise<Held | null> {
    // The time in the counter makes a ballot higher than completed ones of others. If clocks differ, it may cost
    // another round.
    this.#counter = Math.max(this.#counter, Math.floor(this.#runtime.clock.wall()))
    const ballot = this.#nextBallot()
    const promises = await this.#ask(what, outcome, (acceptor) =>
      acceptor.ask('prepare', { key, ballot }, { timeoutMs }),
    )
    return promises && { ballot, latest: promises.map(({ accepted }) => accepted).reduce(later) }
  }

  /** @returns null when there is no majority because some acceptors reject the request */
  async #ask<T extends AcceptorVerdict>(
    what: string,
    outcome: Sent,
    ask: (acceptor: Ref<PaxosAcceptor>) => Promise<T>,
  ): Promise<T[] | null> {
    let isRefused = false
    const askOne = async (acceptor: Ref<PaxosAcceptor>): Promise<T | null> => {
      const answer = await ask(acceptor)
      if (answer.refused === null) return answer
      this.#counter = Math.max(this.#counter, answer.refused.counter)
      isRefused = true
      return null
    }
    try {
      return await this.#acceptors.ask(what, outcome, askOne)
    } catch (error) {
      if (isRefused && error instanceof NoMajorityError) return null
      throw error
    }
  }

  #nextBallot(): Ballot {
    return { counter: ++this.#counter, writer: this.#name }
  }

  #hold(key: string, held: Held): void {
    this.#held.set(key, held)
    if (this.#held.size <= MAX_HELD) return
    const [oldest] = this.#held.keys()
    this.#held.delete(oldest!)
  }
}

function sent(proposal: Proposal): Sent {
  return proposal.isSent ? 'unknown' : 'not-sent'
}

/** Other proposers changed the same key repeatedly until the time was over. */
export class ConflictLostError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ConflictLostError')
  override readonly name = 'ConflictLostError'
  readonly code = 'CONFLICT_LOST'
  override readonly retryable: boolean
  /** `not-sent`: nothing was done. `unknown`: the change may have been made, or may take effect later. */
  readonly outcome: 'not-sent' | 'unknown'

  constructor(key: string, outcome: 'not-sent' | 'unknown') {
    const effect = outcome === 'unknown' ? 'the change may still take effect' : 'nothing was changed'
    super(
      `cannot change "${key}": all attempts conflicted with other proposers; ${effect}. ` +
        'Use a single proposer for a contended key',
    )
    this.outcome = outcome
    this.retryable = outcome === 'not-sent'
  }
}
