import { isOverload } from '../../rows/errors.ts'
import type { Commit, Committed, SpaceCommit } from '../engine.ts'
import type { Lease } from './lease.ts'

/** The limits of one shared transaction. */
const MAX_COMMITS = 64
const MAX_BYTES = 1024 * 1024
/** The deadline of a shared transaction: a type that waits for a lock holds up the others this long. */
const SHARED_MS = 1_000
/** A type commits alone for at least this long after a failure, because only some of its commits may fail. */
const APART_MS = 10_000

interface Pending extends SpaceCommit {
  readonly bytes: number
  resolve(committed: Committed): void
  reject(error: unknown): void
}

/**
 * Sends the commits of all entity types of a node. Those that wait for a connection together share one transaction.
 *
 * A failed transaction does not show which type has caused the failure. So each of its types retries alone, behind a circuit breaker
 * of its own, until its commits succeed in good time again.
 */
export class GroupCommit {
  readonly #lease: Lease
  #waiting: Pending[] = []
  /** Whether a request for a connection is under way. It is whenever commits wait. */
  #isRequested = false
  /** The spaces that commit alone, each with the earliest end of that. */
  readonly #suspects = new Map<number, number>()

  constructor(lease: Lease) {
    this.#lease = lease
  }

  /** As `Database.commit`. The caller retries after a failure, with a new serial. */
  commit(space: number, commit: Commit, bytes: number): Promise<Committed> {
    if (bytes > MAX_BYTES || this.#suspects.has(space)) return this.#commitApart({ space, commit })
    return new Promise((resolve, reject) => {
      this.#waiting.push({ space, commit, bytes, resolve, reject })
      void this.#requestConnection()
    })
  }

  async #commitApart(one: SpaceCommit): Promise<Committed> {
    const { breakers } = this.#lease
    breakers.check(`commit ${one.space}`)
    return breakers.scheduler.run('commit', () => this.#sendAlone(one))
  }

  async #requestConnection(): Promise<void> {
    if (this.#isRequested || this.#waiting.length === 0) return
    this.#isRequested = true
    // The commits of other types follow in the same time slice.
    await undefined
    try {
      await this.#lease.breakers.scheduler.run('commit', () => this.#sendNext())
    } catch (error) {
      if (!isOverload(error)) throw error
      this.#isRequested = false
      for (const { reject } of this.#waiting.splice(0)) reject(error)
    }
  }

  async #sendNext(): Promise<void> {
    const group = this.#takeGroup()
    this.#isRequested = false
    void this.#requestConnection()
    try {
      const results =
        group.length === 1
          ? [await this.#sendAlone(group[0]!)]
          : await this.#lease.breakers.unguarded.commitAll(group, SHARED_MS)
      for (const [i, { resolve }] of group.entries()) resolve(results[i]!)
    } catch (error) {
      for (const { space, reject } of group) {
        this.#suspects.set(space, this.#lease.clock.now() + APART_MS)
        reject(error)
      }
    }
  }

  /** Takes the oldest commit of each space, in the order in which all transactions lock shards. */
  #takeGroup(): readonly Pending[] {
    const [first] = this.#waiting
    if (this.#suspects.has(first!.space)) return this.#waiting.splice(0, 1)
    const group = new Map<number, Pending>()
    let bytes = 0
    for (const pending of this.#waiting) {
      if (group.has(pending.space) || this.#suspects.has(pending.space)) continue
      bytes += pending.bytes
      if (bytes > MAX_BYTES || group.size === MAX_COMMITS) break
      group.set(pending.space, pending)
    }
    this.#waiting = this.#waiting.filter((pending) => group.get(pending.space) !== pending)
    return [...group.values()].sort((a, b) => a.space - b.space)
  }

  async #sendAlone({ space, commit }: SpaceCommit): Promise<Committed> {
    const { breakers, clock } = this.#lease
    const sentMs = clock.now()
    try {
      const committed = await breakers.attempt(`commit ${space}`, (database) => database.commit(space, commit))
      if (clock.now() - sentMs < SHARED_MS / 2 && (this.#suspects.get(space) ?? 0) <= sentMs)
        this.#suspects.delete(space)
      return committed
    } catch (error) {
      this.#suspects.set(space, clock.now() + APART_MS)
      throw error
    }
  }
}
