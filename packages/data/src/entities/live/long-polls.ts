import { AskError, type TerminationReason } from '@troupe/core'
import type { Watcher } from '@troupe/core/internal/kernel'
import { logRetry } from '@troupe/core/internal/operations'
import { pause } from '../../time/sleep.ts'
import { type Poll, packPoll, type Shown, unpackShown } from '../format/following.ts'
import { pathOf } from '../format/region-protocol.ts'
import { positionOf } from '../format/row-keys.ts'
import { isFinal } from '../routing/pending.ts'
import type { Router } from '../routing/router.ts'
import type { Rosters } from './rosters.ts'

/** Longer than a region holds a long poll. */
const POLL_MS = 30_000
const RETRY_MS = 50

/** The long polls of one node to the entities of one type. */
export class LongPolls {
  readonly #router: Router
  readonly #rosters: Rosters
  readonly #watchers = new Set<Watcher>()

  constructor(router: Router, rosters: Rosters) {
    this.#router = router
    this.#rosters = rosters
  }

  /** Waits until an entity's answer to a message differs from the last one seen. @returns null if the long poll timed out */
  async next(poll: Poll): Promise<Shown | null> {
    const router = this.#router
    const { system } = router
    const { key, name } = poll
    // After an await, asks are no longer attributed to the calling actor.
    await undefined
    if (router.barrier !== null && poll.cursor === null && !(await this.#passBarrier(poll))) return null
    const untilMs = system.clock.now() + POLL_MS
    for (let timeoutMs = POLL_MS; timeoutMs > 0; timeoutMs = untilMs - system.clock.now()) {
      const claim = router.claimAt(positionOf(key))
      try {
        if (claim !== null) {
          this.#rosters.polled(key, claim)
          const shown = await claim.region.ask('$follow', packPoll(claim, poll), { timeoutMs })
          return shown && unpackShown(shown)
        }
      } catch (thrown) {
        const { outcome, reason, cause } = thrown as AskError & { readonly cause?: Error }
        const why = cause?.message ?? reason
        // An unknown outcome is no reason to stop following, because the message is read-only.
        if (outcome !== 'unknown' && isFinal({ outcome, reason, cause }))
          throw new AskError(pathOf(router.type, key), String(name), outcome, reason, why, { cause })
        logRetry(system, thrown, { what: 'cannot poll a followed entity' })
      }
      if (!router.isStopped) router.askForClaims()
      await pause(system, RETRY_MS)
    }
    return null
  }

  /** The first answer must not miss a committed run. @returns false after the time of a poll */
  #passBarrier({ key, name, payload }: Poll): Promise<boolean> {
    const { system, barrier } = this.#router
    return new Promise((resolve) => {
      const waiter = { settled: false, explain: () => {} }
      const timer = system.after(POLL_MS, () => {
        waiter.settled = true
        resolve(false)
      })
      barrier!.pass(key, String(name), payload, waiter, () => {
        timer.cancel()
        resolve(true)
      })
    })
  }

  /** Tells a watcher when an entity has no state. */
  async watch(key: string, watcher: Watcher): Promise<void> {
    this.#watchers.add(watcher)
    // If the entity survives the first poll, it had a state, and a later end counts as a stop.
    for (let known: TerminationReason | null = null; this.#watchers.has(watcher); known = 'stopped') {
      const shown = await this.next({ key, name: null, payload: undefined, cursor: null, caller: null })
      if (shown !== null && this.#watchers.delete(watcher))
        watcher.terminated(known ?? (shown.answer as TerminationReason))
    }
  }

  unwatch(watcher: Watcher): void {
    this.#watchers.delete(watcher)
  }

  stop(): void {
    this.#watchers.clear()
  }
}
