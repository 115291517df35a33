import type { Context } from '@troupe/core'
import type { Count } from '../../cache-protocol.ts'
import type { Versions } from './versions.ts'

/** Failures within this time of a warning belong to its outage, even if some calls have succeeded, in ms. */
const QUIET_MS = 5_000

/** Counts the failures of a shared server for one cache, logs each outage once, and logs the changes that a stop leaves undone. */
export function reportOutages(ctx: Context<unknown>, store: string, versions: Versions, count: Count): void {
  let quietUntilMs = Number.NEGATIVE_INFINITY
  versions.onFailure((key, news) => {
    count('storeFailures', key, 1)
    if (news === null || ctx.clock.now() < quietUntilMs) return
    quietUntilMs = ctx.clock.now() + QUIET_MS
    ctx.log.warn(`the ${store} store failed; the cache works without it until it recovers`, news.error)
  }, ctx.signal)
  ctx.onStop(() =>
    versions.catchUp()?.then((isCurrent) => {
      if (isCurrent) return
      ctx.log.warn(`the ${store} store may have missed changes; send clear to a cache when the server is back`)
    }),
  )
}
