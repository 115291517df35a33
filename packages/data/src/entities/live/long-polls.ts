import { AskError, type Caller } from '@troupe/core'
import type { Watcher } from '@troupe/core/internal'
import { sleep } from '../../time/sleep.ts'
import type { Seen, Shown } from '../activation/followers.ts'
import { type FollowRequest, isFinal, pathOf } from '../format/region-protocol.ts'
import { positionOf } from '../format/row-keys.ts'
import type { Router } from '../routing/router.ts'

/** Longer than a region holds a long poll. */
const POLL_MS = 30_000
const RETRY_MS = 50

/** The long polls of one node to the entities of one type. */
export class LongPolls {
  /** Actors that watch an entity for its termination. */
  readonly watchers: Set<Watcher> = new Set()
  readonly #router: Router

  constructor(router: Router) {
    this.#router = router
  }

  /**
   * Waits until an entity's answer to a message differs from the last one seen.
   *
   * @param name null to wait until the entity has no state
   * @returns null if the long poll timed out
   */
  async next(
    key: string,
    name: string | null,
    payload: unknown,
    seen: Seen | null,
    caller: Caller | null,
  ): Promise<Shown | null> {
    const router = this.#router
    const { system } = router.types
    // After an await, asks are no longer attributed to the calling actor.
    await undefined
    const untilMs = system.clock.now() + POLL_MS
    for (let timeoutMs = POLL_MS; timeoutMs > 0; timeoutMs = untilMs - system.clock.now()) {
      const claim = router.claimAt(positionOf(key))
      try {
        // A node of the first release would evaluate the message without its caller.
        if (claim !== null && (caller === null || claim.version !== undefined)) {
          router.rosters.polled(key, claim)
          const request: FollowRequest = [claim.shard, claim.fence, key, name, payload, seen, caller]
          return await claim.region.ask('$follow', request, { timeoutMs })
        }
      } catch (thrown) {
        const { outcome, reason, cause } = thrown as AskError & { readonly cause?: Error }
        // An unknown outcome is no reason to stop following, because the message is read-only.
        const isRefused = outcome !== 'unknown' && isFinal({ outcome, reason, cause })
        if (isRefused)
          throw new AskError(pathOf(router.type, key), String(name), outcome, reason, cause?.message ?? reason, {
            cause,
          })
      }
      if (!router.isStopped) router.askForClaims()
      await sleep(system, RETRY_MS)
    }
    return null
  }
}
