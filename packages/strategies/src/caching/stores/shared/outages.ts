import type { Context } from '@troupe/core'
import type { Count } from '../../cache-protocol.ts'
import type { FailureListener, Versions } from './versions.ts'

/** A new outage within this time of a warning is logged only if it outlasts that time, in ms. */
const QUIET_MS = 2_000

/** Counts the failures of a shared server for one cache, logs each outage once, and logs the changes that a stop leaves undone. */
export function reportOutages(ctx: Context<unknown>, store: string, versions: Versions, count: Count): void {
  let quietUntilMs = Number.NEGATIVE_INFINITY
  let unlogged: Parameters<FailureListener>[1] = null
  versions.onFailure((key, news) => {
    count('storeFailures', key, 1)
    unlogged = news ?? unlogged
    if (unlogged === null || ctx.clock.now() < quietUntilMs) return
    quietUntilMs = ctx.clock.now() + QUIET_MS
    ctx.log.warn(
      `the ${store} store failed; until it recovers, other caches may miss the changes of this one`,
      unlogged.error,
    )
    unlogged = null
  }, ctx.signal)
  ctx.onStop(() =>
    versions.catchUp()?.then((isCurrent) => {
      if (isCurrent) return
      ctx.log.warn(`the ${store} store may have missed changes; send clear to a cache when the server is back`)
    }),
  )
}
