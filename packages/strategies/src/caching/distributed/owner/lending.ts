import type { Context, Ref } from '@troupe/core'
import type { CacheTimer } from '../../cache-protocol.ts'
import type { Cached } from '../../cached.ts'
import { type Borrowing, DRIFT, type Lease } from '../messages.ts'

/** A lease of one reader. */
interface Borrower {
  readonly ref: Ref<Borrowing>
  readonly id: number
  untilMs: number
  sent: number
  /** The lease is not renewed: a recall was not answered, or it has too many loans. */
  isEnding: boolean
  /** The lent keys, each with the number of its loan. A recall ends only earlier loans. */
  readonly loans: Map<string, number>
  /** The lent keys by tag. Null stands for the unknown tags of values that are being loaded. */
  readonly tagged: Map<string | null, Set<string>>
}

/** Maximum number of keys in a lease. Then a new lease begins, so that keys which nobody holds are forgotten. */
const MAX_LOANS = 10_000
/** The same for all values that were sent during a lease, because `tagged` keeps keys after their recall. */
const MAX_SENT = 10 * MAX_LOANS
/** Maximum number of keys that are recalled one by one. With more, the reader drops all its values. */
const MAX_RECALLS = 1_000

/**
 * The readers that hold values of this cache, and until when. A change is complete when all of them have dropped the old
 * value or their lease has ended. Then nobody returns it, even if a reader is unreachable.
 *
 * @see Gray & Cheriton 1989, "Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache Consistency"
 */
export class Lending {
  readonly epoch: number
  readonly #ctx: Context<CacheTimer>
  readonly #leaseMs: number
  /** All leases that may still be valid, and the present one of each reader. */
  readonly #leases = new Set<Borrower>()
  readonly #present = new Map<string, Borrower>()
  /** Until then, readers may hold values that an earlier run has lent. */
  readonly #quietUntilMs: number
  #lastId = 0
  #lastLoan = 0

  /** @param leaseMs length of a lease; with 0 nothing is lent */
  constructor(ctx: Context<CacheTimer>, leaseMs: number) {
    this.#ctx = ctx
    this.#leaseMs = leaseMs
    this.epoch = ctx.random.next()
    this.#quietUntilMs = leaseMs === 0 ? 0 : ctx.clock.now() + leaseMs * DRIFT
  }

  /** Begins or renews a lease, and records the keys that are sent. Whether the reader holds them is unknown. */
  lend(ref: Ref<Borrowing>, keys: readonly string[], values?: readonly Cached[]): Lease {
    const ms = this.#leaseMs
    if (ms === 0) return { epoch: this.epoch, id: 0, ms }
    const now = this.#ctx.clock.now()
    let borrower = this.#present.get(ref.id)
    if (borrower === undefined || borrower.isEnding || borrower.untilMs <= now) {
      // Without changes, no recall would remove them.
      for (const each of this.#leases) if (each.untilMs <= now) this.#forget(each)
      borrower = { ref, id: ++this.#lastId, untilMs: 0, isEnding: false, loans: new Map(), tagged: new Map(), sent: 0 }
      this.#present.set(ref.id, borrower)
      this.#leases.add(borrower)
    }
    borrower.untilMs = now + ms * DRIFT
    const { loans, tagged } = borrower
    keys.forEach((key, i) => {
      loans.set(key, ++this.#lastLoan)
      // The answer of a discarded load may arrive while another load of the key is in progress.
      if (values?.[i]?.freshUntilMs !== 0) tagged.get(null)?.delete(key)
      const tags = values === undefined ? [null] : (values[i]!.tags ?? [])
      for (const tag of tags) tagged.getOrInsert(tag, new Set()).add(key)
    })
    borrower.sent += keys.length
    borrower.isEnding = loans.size > MAX_LOANS || borrower.sent > MAX_SENT
    return { epoch: this.epoch, id: borrower.id, ms }
  }

  /** Recalls a key that has changed, or all keys. @returns when no reader holds an older value; null if none does now */
  recall(key: string | null): Promise<unknown> | null {
    return this.#leaseMs === 0 ? null : this.#recall(() => [key])
  }

  recallTagged(tags: readonly string[]): Promise<unknown> | null {
    return this.#recall(({ tagged }) => new Set([null, ...tags].flatMap((tag) => [...(tagged.get(tag) ?? [])])))
  }

  recallWhere(isRecalled: (key: string) => boolean): Promise<unknown> | null {
    return this.#recall(({ loans }) => [...loans.keys()].filter(isRecalled))
  }

  #recall(keysOf: (borrower: Borrower) => Iterable<string | null>): Promise<unknown> | null {
    const now = this.#ctx.clock.now()
    const ends = now < this.#quietUntilMs ? [this.#waitUntil(this.#quietUntilMs)] : []
    for (const borrower of this.#leases) {
      if (borrower.untilMs <= now) this.#forget(borrower)
      else {
        const keys = [...keysOf(borrower)].filter((key) => key === null || borrower.loans.has(key))
        for (const key of keys.length > MAX_RECALLS ? [null] : keys) ends.push(this.#recallFrom(borrower, key))
      }
    }
    return ends.length === 0 ? null : Promise.all(ends)
  }

  async #recallFrom(borrower: Borrower, key: string | null): Promise<void> {
    const lastLoan = this.#lastLoan
    // An ask in a handler inherits the deadline of the message. A recall must not end with it.
    await null
    const leftMs = borrower.untilMs - this.#ctx.clock.now()
    try {
      await borrower.ref.ask('$drop', key, { timeoutMs: Math.max(1, leftMs) })
    } catch {
      // It is not renewed. Its next lease has another id, which tells the reader that this one is void.
      borrower.isEnding = true
      return this.#waitUntil(borrower.untilMs)
    }
    for (const each of key === null ? [...borrower.loans.keys()] : [key]) {
      if ((borrower.loans.get(each) ?? Number.POSITIVE_INFINITY) <= lastLoan) borrower.loans.delete(each)
    }
  }

  #forget(borrower: Borrower): void {
    this.#leases.delete(borrower)
    if (this.#present.get(borrower.ref.id) === borrower) this.#present.delete(borrower.ref.id)
  }

  #waitUntil(untilMs: number): Promise<void> {
    return new Promise((resolve) => {
      // A stopping cache has no timers, and acknowledges no change that would have to wait.
      if (!this.#ctx.signal.aborted) this.#ctx.after(untilMs - this.#ctx.clock.now(), '$lapsed', resolve)
    })
  }
}
