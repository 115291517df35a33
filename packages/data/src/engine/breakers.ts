import { type ActorSystem, type Extension, extension, type TableMembershipOptions } from '@troupe/core'
import { backoffMs, NewerFormatError } from '@troupe/core/internal/kernel'
import type { Deferred, MemberChanges, Renewal } from '@troupe/core/internal/network'
import { EngineError } from '../rows/errors.ts'
import type { Database, Engine } from './engine.ts'
import { isLease, Scheduler } from './scheduler.ts'

const MIN_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 1_000
/** A failure counts as resolved if no caller has retried the operation for this long. */
const FORGOTTEN_MS = 5_000
/** The failures that a congested database causes. */
const DELAYS: readonly EngineError['reason'][] = ['timeout', 'unreachable', 'pool']

/** The engines that a node uses, for its membership or its store. */
export const connections: Extension<Map<Engine, Breakers>> = /* @__PURE__ */ extension('engines', () => new Map())

/** Connects a node to an engine once, so that its membership and its store report an outage together. */
export function breakersOf(system: ActorSystem, engine: Engine): Breakers {
  const known = system.extension(connections)
  if (!known.has(engine)) known.set(engine, new Breakers(system, engine))
  return known.get(engine)!
}

export function membershipOf(engine: Engine): TableMembershipOptions {
  const connect = (system: ActorSystem): ((renewal: Renewal) => Promise<MemberChanges | Deferred>) => {
    const breakers = breakersOf(system, engine)
    return (renewal) => breakers.call('members', (database) => database.members(renewal))
  }
  const { name, leaseMs, timeoutMs } = engine
  return { table: { name, leaseMs, recoveryMs: timeoutMs + MAX_BACKOFF_MS, connect } }
}

/** Each operation has a breaker, and so have the commits of each space. */
type Circuit = keyof Database | `commit ${number}`

interface Failure {
  readonly error: Error
  readonly delayMs: number
  /** The time of the next attempt; infinite while that attempt runs. */
  retryMs: number
}

/**
 * A circuit breaker for each operation of a database. After a failure one call at a time reaches the database, with exponential
 * backoff. The other calls reject immediately with the same error, so that callers may retry as often as they like.
 */
export class Breakers {
  readonly scheduler: Scheduler
  readonly #system: ActorSystem
  readonly #database: Database
  readonly #failures = new Map<Circuit, Failure>()
  /** The kinds of failures that were logged since everything last worked. */
  readonly #logged = new Set<string>()
  #refusal: NewerFormatError | null = null

  constructor(system: ActorSystem, engine: Engine) {
    this.#system = system
    this.#database = engine.connect(system)
    this.scheduler = new Scheduler(system, engine, this.#database)
  }

  /** The reason why this node must never use the database again. */
  get refusal(): Error | null {
    return this.#refusal
  }

  /** The database, for work whose failure must not make the node unready. @throws the refusal */
  get unguarded(): Database {
    if (this.#refusal !== null) throw this.#refusal
    return this.#database
  }

  /** The failure that is being retried; null when everything works. */
  get failure(): Error | null {
    return this.#findFailure(() => true)
  }

  get problem(): string | null {
    return this.failure?.message ?? null
  }

  /**
   * The problem that a heartbeat stores for other nodes. Changes of the nodes' rows take turns on one lock, so a lease query that has
   * timed out behind that lock must not cause further changes.
   */
  get publishedProblem(): string | null {
    const isDelay = (error: Error): boolean => error instanceof EngineError && DELAYS.includes(error.reason)
    return this.#findFailure((circuit, error) => !(isLease(circuit) && isDelay(error)))?.message ?? null
  }

  #findFailure(counts: (circuit: Circuit, error: Error) => boolean): Error | null {
    if (this.#refusal !== null) return this.#refusal
    const nowMs = this.#system.clock.now()
    for (const [circuit, { error, retryMs }] of this.#failures)
      if (nowMs < retryMs + FORGOTTEN_MS && counts(circuit, error)) return error
    return null
  }

  /** The time until an operation may be tried again. */
  waitMs(operation: Circuit): number {
    return Math.max(0, (this.#failures.get(operation)?.retryMs ?? 0) - this.#system.clock.now())
  }

  /** @param untilMs the time after which a query that had to wait is not sent, in ms of the system's clock */
  call<T>(
    operation: keyof Database,
    run: (database: Database) => Promise<T>,
    untilMs: number = Number.POSITIVE_INFINITY,
  ): Promise<T> {
    const obstacle = this.#obstacleOf(operation)
    if (obstacle !== null) return Promise.reject(obstacle)
    return this.scheduler.run(operation, () => this.attempt(operation, run), untilMs)
  }

  /** Like `call`, for an operation whose failure must not make the node unready. */
  async callUnguarded<T>(operation: keyof Database, run: (database: Database) => Promise<T>): Promise<T> {
    return this.scheduler.run(operation, () => run(this.unguarded))
  }

  /** @throws the latest failure, unless the operation may be tried now */
  check(operation: Circuit): void {
    const obstacle = this.#obstacleOf(operation)
    if (obstacle !== null) throw obstacle
  }

  #obstacleOf(operation: Circuit): Error | null {
    return this.#refusal ?? (this.waitMs(operation) > 0 ? this.#failures.get(operation)!.error : null)
  }

  /** Like `call`, for a caller that the scheduler has already given a connection. */
  async attempt<T>(operation: Circuit, run: (database: Database) => Promise<T>): Promise<T> {
    // Another call may have failed while this one waited.
    this.check(operation)
    const failure = this.#failures.get(operation)
    if (failure !== undefined) failure.retryMs = Number.POSITIVE_INFINITY
    try {
      const result = await run(this.#database)
      if (failure !== undefined) this.#recovered(operation)
      return result
    } catch (error) {
      this.#failed(operation, error as Error, failure)
      throw error
    }
  }

  #failed(operation: Circuit, error: Error, previous: Failure | undefined): void {
    // Earlier failures may have been forgotten without a retry.
    if (this.failure === null) this.#logged.clear()
    if (error instanceof NewerFormatError) this.#refusal = error
    const delayMs = previous === undefined ? MIN_BACKOFF_MS : backoffMs(previous.delayMs, MAX_BACKOFF_MS)
    this.#failures.set(operation, { error, delayMs, retryMs: this.#system.clock.now() + delayMs })
    // One outage fails each operation with another message.
    const kind = error instanceof EngineError ? error.reason : error.message
    if (!this.#logged.has(kind)) this.#system.log.error(error.message)
    this.#logged.add(kind)
  }

  #recovered(operation: Circuit): void {
    // The end of an outage explains the failures of the other operations too.
    if (operation === 'heartbeat') this.#failures.clear()
    else this.#failures.delete(operation)
    if (this.problem !== null || this.#logged.size === 0) return
    this.#logged.clear()
    this.#system.log.info('the database is available again')
  }
}
