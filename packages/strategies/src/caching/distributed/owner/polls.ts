import type { Context } from '@troupe/core'
import type { CacheTimer } from '../../cache-protocol.ts'
import type { Cached } from '../../cached.ts'

/** A request that its reader repeats, within `keepMs`, until all its values are loaded. */
export interface Poll {
  readonly readerId: string
  readonly isRepeated: boolean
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

  /** Returns the place for the value of a key. */
  reserve(key: string, { readerId, keepMs }: Poll): { cached: Cached | null } {
    const result = { cached: null }
    this.results.set(key, (this.results.get(key) ?? new Map()).set(readerId, result))
    this.#ctx.after(keepMs, '$lapsed', () => {
      const readers = this.results.get(key)
      if (readers?.get(readerId) === result) readers.delete(readerId)
      if (readers?.size === 0) this.results.delete(key)
    })
    return result
  }
}
