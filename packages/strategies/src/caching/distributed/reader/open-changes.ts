import type { Clock } from '@troupe/core'
import type { CacheWrite } from '../../cache-protocol.ts'
import type { Invalidation } from '../messages.ts'
import type { Owner } from './owner.ts'

const SEARCH_PART = 0.9

/** The open changes of one key. */
interface Line {
  last: Change
  open: number
  /** The latest `set`, and the latest that was sent. */
  lastWrite: Change | null
  lastSent: Change | null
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
  /** The search for an owner ends earlier, so that the caller learns the outcome instead of timing out. */
  readonly givesUpAtMs: number | null
  /** Resolves when later messages may follow: the change was sent once, or has found no owner at its first attempt. */
  readonly released: Promise<void>
  isReleased = false
  done: Promise<void> = Promise.resolve()
  /** An owner may have taken it without saying so. */
  mayHaveArrived = false
  /** A later `invalidate` or `clear` has named its value. */
  isInvalidated = false
  #resolveReleased: () => void = () => {}

  constructor(number: number, write: CacheWrite<unknown> | null, untilMs: number | null, nowMs: number) {
    this.givesUpAtMs = untilMs === null ? null : nowMs + SEARCH_PART * (untilMs - nowMs)
    this.number = number
    this.write = write
    this.untilMs = untilMs
    this.released = new Promise((resolve) => {
      this.#resolveReleased = resolve
    })
  }

  release(): void {
    this.isReleased = true
    this.#resolveReleased()
  }
}

/** Keeps the order of a reader's messages for each key, although a change may first have to find its owner, or be sent again. */
export class OpenChanges {
  readonly #clock: Clock
  readonly #all = new Set<Change>()
  /** The open writes that no `invalidate` has named yet, by tag. Null lists them all. */
  readonly #tagged = new Map<string | null, Set<Change>>()
  readonly #lines = new Map<string, Line>()
  /** The latest open change that is not for one key. */
  #lastWide: Change | null = null
  #count = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#all.size
  }

  /** Runs a change of one key, after the earlier ones were sent. */
  ofKey(
    key: string,
    write: CacheWrite<unknown> | null,
    untilMs: number | null,
    run: (change: Change) => Promise<void>,
  ): Promise<void> {
    const change = this.#begin(new Change(++this.#count, write, untilMs, this.#clock.now()), this.whenSent([key]), run)
    const line = this.#lines.get(key) ?? {
      last: change,
      open: 0,
      lastWrite: null,
      lastSent: null,
      lastDelete: 0,
      owner: null,
      inFlight: 0,
    }
    this.#lines.set(key, line)
    line.last = change
    line.open++
    if (write === null) line.lastDelete = change.number
    else line.lastWrite = change
    const tags = write === null ? [] : [null, ...(Array.isArray(write.tags) ? write.tags : [])]
    for (const tag of tags) this.#tagged.set(tag, (this.#tagged.get(tag) ?? new Set<Change>()).add(change))
    return change.done.finally(() => {
      for (const tag of tags) {
        this.#tagged.get(tag)?.delete(change)
        if (this.#tagged.get(tag)?.size === 0) this.#tagged.delete(tag)
      }
      if (--line.open === 0) this.#lines.delete(key)
    })
  }

  /** Runs an invalidation of tags or of everything, after the earlier writes that it names were sent. */
  wide(
    { tags = [], all = false }: Invalidation,
    untilMs: number | null,
    run: (change: Change) => Promise<void>,
  ): Promise<void> {
    const names = all ? [null] : tags
    const named = names.flatMap((tag) => [...(this.#tagged.get(tag) ?? [])])
    for (const tag of names) this.#tagged.delete(tag)
    for (const change of named) change.isInvalidated = true
    const earlier = Promise.all([this.#lastWide?.released, ...named.map(({ released }) => released)])
    this.#lastWide = this.#begin(new Change(++this.#count, null, untilMs, this.#clock.now()), earlier, run)
    return this.#lastWide.done
  }

  lineOf(key: string): Line {
    return this.#lines.get(key)!
  }

  /** Resolves when the open changes of some keys were sent. Null if there are none. */
  whenSent(keys: readonly string[]): Promise<unknown> | null {
    if (this.#all.size === 0) return null
    return Promise.all([this.#lastWide?.released, ...keys.map((key) => this.#lines.get(key)?.last.released)])
  }

  /** Resolves when the open writes of some keys have ended too. An owner may refuse a write, and then answer a later read. */
  whenTaken(keys: readonly string[]): Promise<unknown> | null {
    const sent = this.whenSent(keys)
    return sent && Promise.allSettled([sent, ...keys.map((key) => this.#lines.get(key)?.lastWrite?.done)])
  }

  whenEnded(): Promise<unknown> {
    return Promise.allSettled(Array.from(this.#all, ({ done }) => done))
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
        change.release()
        this.#all.delete(change)
        if (this.#lastWide === change) this.#lastWide = null
      })
    return change
  }
}
