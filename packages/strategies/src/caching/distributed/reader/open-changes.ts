import type { CacheWrite } from '../../cache-protocol.ts'
import type { Invalidation } from '../messages.ts'
import type { Owner } from './owner.ts'

/** The open changes of one key. */
interface Line {
  last: Change
  open: number
  /** The latest `set` that was sent. */
  lastSet: Change | null
  /** The number of the latest `delete`. */
  lastDelete: number
  /** The owner that may still take some of these writes, and their number. */
  owner: Owner | null
  inFlight: number
}

/** A change of a reader that is not complete. */
export class Change {
  readonly number: number
  /** Null for an invalidation. */
  readonly write: CacheWrite<unknown> | null
  /** The deadline of the caller, or null without one. */
  readonly untilMs: number | null
  /** Resolves when the change was sent, or has found no owner at its first attempt. */
  readonly sent: Promise<void>
  isSent = false
  done: Promise<void> = Promise.resolve()
  /** An owner may have taken it without saying so. */
  mayHaveArrived = false
  /** A later `invalidate` or `clear` has named its value. */
  isInvalidated = false
  #resolveSent: () => void = () => {}

  constructor(number: number, write: CacheWrite<unknown> | null, untilMs: number | null) {
    this.number = number
    this.write = write
    this.untilMs = untilMs
    this.sent = new Promise((resolve) => {
      this.#resolveSent = resolve
    })
  }

  markSent(): void {
    this.isSent = true
    this.#resolveSent()
  }
}

/** Keeps the order of a reader's messages for each key, although a change may first have to find its owner, or be sent again. */
export class OpenChanges {
  readonly #all = new Set<Change>()
  readonly #lines = new Map<string, Line>()
  /** The latest open change that is not for one key. */
  #lastWide: Change | null = null
  #count = 0

  /** Runs a change of one key, after the earlier ones were sent. */
  ofKey(
    key: string,
    write: CacheWrite<unknown> | null,
    untilMs: number | null,
    run: (change: Change) => Promise<void>,
  ): Promise<void> {
    const change = this.#begin(new Change(++this.#count, write, untilMs), this.whenSent([key]), run)
    const line = this.#lines.get(key) ?? {
      last: change,
      open: 0,
      lastSet: null,
      lastDelete: 0,
      owner: null,
      inFlight: 0,
    }
    this.#lines.set(key, line)
    line.last = change
    line.open++
    if (write === null) line.lastDelete = change.number
    return change.done.finally(() => {
      if (--line.open === 0) this.#lines.delete(key)
    })
  }

  /** Runs an invalidation of tags or of everything, after the earlier writes that it names were sent. */
  wide(
    { tags = [], all = false }: Invalidation,
    untilMs: number | null,
    run: (change: Change) => Promise<void>,
  ): Promise<void> {
    const hasTag = (own: unknown): boolean => Array.isArray(own) && own.some((tag) => tags.includes(tag))
    const named = [...this.#all].filter(({ write }) => write !== null && (all || hasTag(write.tags)))
    for (const change of named) change.isInvalidated = true
    const earlier = Promise.all([this.#lastWide?.sent, ...named.map(({ sent }) => sent)])
    this.#lastWide = this.#begin(new Change(++this.#count, null, untilMs), earlier, run)
    return this.#lastWide.done
  }

  lineOf(key: string): Line {
    return this.#lines.get(key)!
  }

  /** Resolves when the open changes of some keys were sent, or those of all keys. Null if there are none. */
  whenSent(keys: readonly string[] = [...this.#lines.keys()]): Promise<unknown> | null {
    if (this.#all.size === 0) return null
    return Promise.all([this.#lastWide?.sent, ...keys.map((key) => this.#lines.get(key)?.last.sent)])
  }

  /** Resolves when all open writes have ended. */
  whenWritten(): Promise<unknown> {
    return Promise.allSettled([...this.#all].map(({ write, done }) => write && done))
  }

  #begin(change: Change, earlier: Promise<unknown> | null, run: (change: Change) => Promise<void>): Change {
    this.#all.add(change)
    change.done = Promise.resolve(earlier)
      .then(() => run(change))
      .finally(() => {
        change.markSent()
        this.#all.delete(change)
        if (this.#lastWide === change) this.#lastWide = null
      })
    return change
  }
}
