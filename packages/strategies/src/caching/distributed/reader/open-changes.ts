import type { CacheWrite } from '../../cache-protocol.ts'
import type { Invalidation } from '../messages.ts'
import type { Owner, ReaderContext } from './owner.ts'

/** The search for an owner gets this part of the caller's time, so that the caller learns the outcome instead of timing out. */
const SEARCH_PART = 0.9

/** A change of a reader that is not complete. */
export class Change {
  /** Later messages wait for a `queued` change. It is `released` once it was sent, or has found no owner at its first attempt. */
  state: 'queued' | 'released' = 'queued'
  readonly released: Promise<void>
  done: Promise<void> = Promise.resolve()
  /** Null for an invalidation. */
  readonly write: CacheWrite<unknown> | null
  /** The deadlines of the caller and of the search. They are infinite after a `tell`. */
  readonly untilMs: number
  readonly givesUpAtMs: number
  /** Its position among the changes of its key. */
  number = 0
  /** An owner may have taken it without saying so. */
  mayHaveArrived = false
  /** A later `invalidate` or `clear` has named its value. */
  isInvalidated = false
  #resolveReleased: () => void = () => {}

  constructor({ clock, remainingMs }: ReaderContext, write: CacheWrite<unknown> | null) {
    this.write = write
    this.untilMs = clock.now() + (remainingMs ?? Number.POSITIVE_INFINITY)
    this.givesUpAtMs = clock.now() + SEARCH_PART * (remainingMs ?? Number.POSITIVE_INFINITY)
    const { promise, resolve } = Promise.withResolvers<void>()
    this.released = promise
    this.#resolveReleased = resolve
  }

  release(): void {
    this.state = 'released'
    this.#resolveReleased()
  }
}

/** The open changes of one key. */
interface Line {
  open: number
  /** The latest change, the latest `set`, and the latest `set` that was sent. */
  last: Change
  lastWrite?: Change
  lastSent?: Change
  /** The number of the latest `delete`. */
  lastDelete: number
  /** The owner that may still take some of these writes, and their number. */
  owner?: Owner
  inFlight: number
}

/** Keeps the order of a reader's messages for each key, although a change may first have to find its owner, or be sent again. */
export class OpenChanges {
  readonly all: Set<Change> = new Set()
  readonly lines: Map<string, Line> = new Map()
  /** The open writes that no `invalidate` has named yet, by tag. Null lists them all. */
  readonly #tagged = new Map<string | null, Set<Change>>()
  /** The latest change that is not for one key. */
  #lastWide: Change | null = null

  /** Runs a change of one key, after the earlier ones were sent. */
  ofKey(key: string, change: Change, run: () => Promise<void>): Promise<void> {
    const { write } = change
    const earlier = this.whenSent([key])
    const line = this.lines.getOrInsert(key, { last: change, open: 0, lastDelete: 0, inFlight: 0 })
    change.number = line.last.number + 1
    line.last = change
    line.open++
    if (write === null) line.lastDelete = change.number
    else line.lastWrite = change
    const tags = write === null ? [] : [null, ...(Array.isArray(write.tags) ? write.tags : [])]
    for (const tag of tags) this.#tagged.getOrInsert(tag, new Set()).add(change)
    return this.#begin(change, earlier, run).finally(() => {
      for (const tag of tags) {
        this.#tagged.get(tag)?.delete(change)
        if (this.#tagged.get(tag)?.size === 0) this.#tagged.delete(tag)
      }
      if (--line.open === 0) this.lines.delete(key)
    })
  }

  /** Runs an invalidation of tags or of everything, after the earlier writes that it names were sent. */
  wide({ tags = [], all = false }: Invalidation, change: Change, run: () => Promise<void>): Promise<void> {
    const names = all ? [null] : tags
    const named = names.flatMap((tag) => [...(this.#tagged.get(tag) ?? [])])
    for (const tag of names) this.#tagged.delete(tag)
    for (const write of named) write.isInvalidated = true
    const earlier = Promise.all([this.#lastWide?.released, ...named.map(({ released }) => released)])
    this.#lastWide = change
    return this.#begin(change, earlier, run)
  }

  /** Resolves when the open changes of some keys were sent. Null if there are none. */
  whenSent(keys: readonly string[]): Promise<unknown> | null {
    if (this.all.size === 0) return null
    return Promise.all([this.#lastWide?.released, ...keys.map((key) => this.lines.get(key)?.last.released)])
  }

  /** Resolves when the open writes of some keys have ended too. An owner may refuse a write, and then answer a later read. */
  whenTaken(keys: readonly string[]): Promise<unknown> | null {
    const sent = this.whenSent(keys)
    return sent && Promise.allSettled([sent, ...keys.map((key) => this.lines.get(key)?.lastWrite?.done)])
  }

  #begin(change: Change, earlier: Promise<unknown> | null, run: () => Promise<void>): Promise<void> {
    this.all.add(change)
    const running = Promise.resolve(earlier).then(run)
    change.done = running.finally(() => {
      change.release()
      this.all.delete(change)
    })
    return change.done
  }
}
