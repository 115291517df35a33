import type { Cached } from './cached.ts'

/** Maximum number of tags. An entry older than the last forgotten tag counts as invalidated. */
const MAX_TAGS = 100_000

/**
 * The time at which each tag was last invalidated. It is checked when an entry is read, so an invalidation costs the
 * same for any number of entries.
 */
export class TagTimes {
  /** The tag that was invalidated first comes first. */
  readonly #invalidatedAtMs = new Map<string, number>()
  #floorMs: number

  /** @param startedAtMs earlier entries may have been invalidated before this was created */
  constructor(startedAtMs: number) {
    this.#floorMs = startedAtMs
  }

  invalidate(tag: string, atMs: number): void {
    const beforeMs = this.#invalidatedAtMs.get(tag) ?? atMs
    this.#invalidatedAtMs.delete(tag)
    this.#invalidatedAtMs.set(tag, Math.max(atMs, beforeMs))
    if (this.#invalidatedAtMs.size <= MAX_TAGS) return
    const [oldest, oldestAtMs] = this.#invalidatedAtMs.entries().next().value!
    this.#invalidatedAtMs.delete(oldest)
    this.invalidateAll(oldestAtMs)
  }

  /** Invalidates all tags. */
  invalidateAll(atMs: number): void {
    this.#floorMs = Math.max(this.#floorMs, atMs)
  }

  /** Whether one of its tags was invalidated since a stamp, by default since the entry was stored. */
  hasInvalidated({ tags, storedAtMs }: Cached, sinceMs: number = storedAtMs): boolean {
    if (tags === null) return false
    return tags.some((tag) => this.isBefore(tag, sinceMs))
  }

  /** Whether a tag was invalidated then or later. */
  isBefore(tag: string, storedAtMs: number): boolean {
    return storedAtMs <= this.#floorMs || storedAtMs <= (this.#invalidatedAtMs.get(tag) ?? 0)
  }
}
