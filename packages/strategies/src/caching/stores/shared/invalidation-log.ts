import { hash32 } from '@troupe/core'
import type { Versions } from './versions.ts'

export const COUNTER = 'invalidations'
/**
 * The counter starts at a random number from here to twice as much, so a lost counter does not return to earlier positions. It stays
 * below 2^32, because memjs misreads larger results.
 */
const FIRST = 2 ** 30
/** Maximum number of records that a load reads. */
const MAX_RECORDS = 1_000
const RECORD_TTL_MS = 60_000

/**
 * The recent invalidations of all caches, numbered by the server. A load learns its tags only at its end, and then checks here whether
 * one of them was invalidated meanwhile. So no decision compares the clocks of two machines.
 */
export class InvalidationLog {
  readonly #versions: Versions

  constructor(versions: Versions) {
    this.#versions = versions
  }

  /** The number of the latest record, or null if it is unknown. */
  async position(): Promise<number | null> {
    const position = await this.#counter()
    if (position !== null) return position
    void this.#versions.add(COUNTER, `${FIRST + (hash32(this.#versions.unique()) % FIRST)}`, null)
    return this.#counter()
  }

  async append(tags: readonly string[]): Promise<void> {
    const position = await this.#versions.increment(COUNTER)
    // Without the counter, no load in progress trusts the log.
    if (!isPosition(position)) await this.#versions.delete(COUNTER)
    else await this.#versions.set(`${COUNTER}:${position}`, tags.map(digestOf).join(), RECORD_TTL_MS)
  }

  /** Returns a test of whether a tag may have been invalidated after a position. A gap in the log concerns every tag. */
  async since(position: number | null): Promise<(tag: string) => boolean> {
    const last = await this.#counter()
    if (position === null || last === null || last < position || last > position + MAX_RECORDS) return () => true
    const records = await this.#versions.get(
      Array.from({ length: last - position }, (_, i) => `${COUNTER}:${last - i}`),
    )
    if (records === undefined || records.includes(null)) return () => true
    const digests = new Set(records.flatMap((record) => record!.split(',')))
    return (tag) => digests.has(digestOf(tag))
  }

  async #counter(): Promise<number | null> {
    return positionOf((await this.#versions.get([COUNTER]))?.[0])
  }
}

export function positionOf(counter: string | null | undefined): number | null {
  const position = Number(counter)
  return isPosition(position) ? position : null
}

function isPosition(position: number | undefined): position is number {
  return position !== undefined && position >= FIRST && position < 3 * FIRST
}

function digestOf(tag: string): string {
  return hash32(String(tag)).toString(36)
}
