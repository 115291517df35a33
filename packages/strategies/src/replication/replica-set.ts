import { type AskError, InvalidOptionError, type Ref, TroupeError } from '@troupe/core'
import { is, type OptionCheck, requireOptions } from '@troupe/core/internal/kernel'

/** Refs to replicas, or a function that is called at each operation, if they change. */
export type Replicas<P> = readonly Ref<P>[] | (() => readonly Ref<P>[])

/** A set of replicas. Each round needs the answers of a majority. */
export class ReplicaSet<P> {
  readonly #owner: string
  readonly #replicas: () => readonly Ref<P>[]
  readonly #size: number
  /** The ids of all replicas that have ever answered. */
  readonly #met = new Set<string>()

  /**
   * @param owner the class or function with these options, for errors
   * @param size the number of replicas, reachable or not; required with a function
   * @throws {InvalidOptionError}
   */
  constructor(owner: string, replicas: Replicas<P>, size: number | undefined) {
    if (typeof replicas === 'function') requireOptions(owner, { size }, { size: is.integer(1) })
    this.#owner = owner
    this.#replicas = typeof replicas === 'function' ? replicas : () => replicas
    this.#size = size ?? this.#replicas().length
  }

  /**
   * Asks all replicas, and resolves with the answers of a majority.
   *
   * @param isDoubtful a majority that depends on such an answer waits for the remaining replicas
   * @throws {NoMajorityError} like {@link majority}
   */
  async ask<T extends { readonly replica: string }>(
    what: string,
    outcome: 'not-sent' | 'unknown',
    ask: (replica: Ref<P>) => Promise<T | null>,
    isDoubtful: (answer: T) => boolean = () => false,
  ): Promise<T[]> {
    const answers = await majority({ what, outcome, replicas: this.#replicas(), size: this.#size, ask, isDoubtful })
    for (const { replica } of answers) this.#met.add(replica)
    // With a size that is too small, two majorities may have no replica in common, and miss each other's writes.
    if (this.#met.size > this.#size) {
      const ids = [...this.#met].join(', ')
      throw new InvalidOptionError(this.#owner, 'size', `the total number of replicas (${ids})`, this.#size)
    }
    return answers
  }
}

/** The check of options that take replicas. */
export const isReplicas: OptionCheck = (value) => (typeof value === 'function' ? null : is.array(value))

/** Too few replicas answered. A majority has stopped, is unreachable or is too slow. */
export class NoMajorityError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NoMajorityError')
  override readonly name = 'NoMajorityError'
  readonly code = 'NO_MAJORITY'
  override readonly retryable = true
  /** For a write: whether a replica may have it. Then a later read may find it. */
  readonly outcome: 'not-sent' | 'unknown'
  /** The number of replicas that are known not to answer. */
  readonly unavailable: number
  readonly needed: number

  constructor(
    what: string,
    outcome: 'not-sent' | 'unknown',
    count: { readonly unavailable: number; readonly needed: number; readonly size: number },
    options?: ErrorOptions,
  ) {
    const effect = outcome === 'unknown' ? '; the write may still take effect' : ''
    super(
      `${what}: no quorum, ${count.unavailable} of ${count.size} replicas are not responding and ` +
        `${count.needed} are required${effect}`,
      options,
    )
    this.outcome = outcome
    this.unavailable = count.unavailable
    this.needed = count.needed
  }
}

/** A round of messages to the replicas. */
interface Round<P, T> {
  /** The operation, for the message of an error: `write "k"`. */
  readonly what: string
  /** The outcome of a write if this round fails. */
  readonly outcome: 'not-sent' | 'unknown'
  readonly replicas: readonly Ref<P>[]
  /** The number of replicas, including those that do not answer. */
  readonly size: number
  /** @returns null if the replica rejects the request, which counts as no answer */
  ask(replica: Ref<P>): Promise<T | null>
  isDoubtful(answer: T): boolean
}

/**
 * Asks all replicas, and resolves with the first answers of a majority. The slower ones still get the message.
 *
 * @throws {NoMajorityError} as soon as a majority is impossible; the asks have the deadline
 */
function majority<P, T extends { readonly replica: string }>(round: Round<P, T>): Promise<T[]> {
  const { what, outcome, replicas, size } = round
  const needed = (size >> 1) + 1
  return new Promise((resolve, reject) => {
    const answers = new Map<string, T>()
    const doubtful = new Set<string>()
    let pending = replicas.length
    const check = (cause?: AskError): void => {
      const counted = pending === 0 ? answers.size : answers.size - doubtful.size
      if (counted >= needed) resolve([...answers.values()])
      else if (answers.size + pending < needed) {
        const count = { unavailable: size - answers.size - pending, needed, size }
        reject(new NoMajorityError(what, outcome, count, { cause }))
      }
    }
    for (const replica of replicas) {
      round.ask(replica).then(
        (answer) => {
          pending--
          if (answer !== null) {
            answers.set(answer.replica, answer)
            if (round.isDoubtful(answer)) doubtful.add(answer.replica)
          }
          check()
        },
        (error) => {
          pending--
          check(error)
        },
      )
    }
    check()
  })
}
