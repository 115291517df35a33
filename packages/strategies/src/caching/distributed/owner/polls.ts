import type { Context } from '@troupe/core'
import type { CacheTimer } from '../../cache-protocol.ts'
import type { Cached } from '../../cached.ts'
import type { Gathering } from '../../loading/gathering.ts'

/** A request that its reader repeats, within `keepMs`, until all its values are loaded. */
export interface Poll {
  readonly readerId: string
  readonly requestId: number | undefined
  readonly isRepeated: boolean
  /** Whether the loads of the previous poll are new enough for all gets of the request. */
  readonly isClosed: boolean
  readonly keepMs: number
}

/**
 * The values that were loaded for polls. The store may lack them, because they are absent, expired or evicted. A request that waits
 * for a slow key would then load its other keys again at each poll.
 */
export class Polls {
  /** By key and reader. A change of a key must delete it here. */
  readonly results: Map<string, Map<string, { cached: Cached | null }>> = new Map()
  readonly #ctx: Context<CacheTimer>
  /** The last poll of each request that had to wait. */
  readonly #waiting = new Map<string, Gathering>()

  constructor(ctx: Context<CacheTimer>) {
    this.#ctx = ctx
  }

  /** The value that was loaded for an earlier poll. A discarded one answers only the gets that have waited for it. */
  earlier(key: string, poll: Poll): Cached | null {
    const result = this.results.get(key)?.get(poll.readerId)
    if (result !== undefined && !poll.isRepeated) result.cached = null
    const cached = result?.cached
    if (!cached || cached.freshUntilMs === 0) return null
    this.reserve(key, poll).cached = cached
    return cached
  }

  /** Remembers what a poll waits for. */
  waits(poll: Poll, gathering: Gathering): void {
    if (poll.requestId === undefined) return
    const id = idOf(poll)
    this.#waiting.set(id, gathering)
    const forget = (): void => {
      if (this.#waiting.get(id) !== gathering) return
      if (this.#ctx.clock.now() < gathering.untilMs) this.#ctx.after(poll.keepMs, '$lapsed', forget)
      else this.#waiting.delete(id)
    }
    this.#ctx.after(poll.keepMs, '$lapsed', forget)
  }

  /**
   * The wait of the previous poll, if this one may continue it. Otherwise each poll of a key that keeps changing would move on to the
   * newest load, and the request would never end.
   */
  continued(poll: Poll): Gathering | null {
    if (!poll.isRepeated) this.#waiting.delete(idOf(poll))
    return (poll.isClosed && this.#waiting.get(idOf(poll))) || null
  }

  /** Whether a key has changed for which an open request waits. */
  hasChanged(poll: Poll): boolean {
    const gathering = poll.isClosed ? undefined : this.#waiting.get(idOf(poll))
    return gathering?.pending.some(({ key }) => !this.results.has(key)) ?? false
  }

  /** Returns the place for the value of a key. */
  reserve(key: string, { readerId, keepMs }: Poll): { cached: Cached | null } {
    const result = { cached: null }
    this.results.getOrInsert(key, new Map()).set(readerId, result)
    this.#ctx.after(keepMs, '$lapsed', () => {
      const readers = this.results.get(key)
      if (readers?.get(readerId) === result) readers.delete(readerId)
      if (readers?.size === 0) this.results.delete(key)
    })
    return result
  }
}

function idOf({ readerId, requestId }: Poll): string {
  return `${readerId} ${requestId}`
}
