import type { Caller, Cancellable } from '@troupe/core'
import { logRetry } from '@troupe/core/internal/operations'
import { sleep } from '../../time/sleep.ts'
import { packReport, ROSTER_LEASE_MS, type RosterChange, unpackSizes } from '../format/following.ts'
import type { Claim } from '../format/region-protocol.ts'
import { positionOf } from '../format/row-keys.ts'
import type { Router } from '../routing/router.ts'

const RETRY_MS = 50
const REPORT = { timeoutMs: ROSTER_LEASE_MS / 4 } as const
/** The maximum number of changes in a report. Each has a caller of up to 16 KiB. */
const MAX_CHANGES = 500
/**
 * The pause between reports, for each follower of the entity. A report can send a new answer to every follower, so a pause in
 * proportion keeps the cost of many joins linear.
 */
const PAUSE_MS = 0.2

/** The subscriptions on this node to the entities of one type, by key. */
export class Rosters {
  readonly #router: Router
  readonly #rosters = new Map<string, Roster>()
  #lastNumber = 0

  constructor(router: Router) {
    this.#router = router
  }

  /** Makes a subscription a follower of an entity. Subscriptions with the same id count as one. @returns removes it, after a delay */
  add(key: string, id: string, caller: Caller | null): (delayMs: number) => void {
    const roster = this.#rosters.getOrInsertComputed(
      key,
      () => new Roster(this.#router, key, this.nextId(), () => this.#rosters.delete(key)),
    )
    roster.add(id, caller)
    return (delayMs) => {
      if (delayMs === 0) roster.remove(id)
      else this.#router.system.after(delayMs, () => roster.remove(id))
    }
  }

  /** Called with the claim that a poll is sent to, so that an entity that has moved soon learns its followers. */
  polled(key: string, claim: Claim): void {
    this.#rosters.get(key)?.polled(claim)
  }

  /** An id that no other roster or subscription in the cluster has. */
  nextId(): string {
    return `${this.#router.system.uid}/${this.#router.type}/${++this.#lastNumber}`
  }
}

/**
 * Keeps the entity's copy of this node's followers current. A report has only the changes, can be repeated, and renews the lease of
 * that copy. The reply has the size of the copy, which reveals one that has expired.
 */
class Roster {
  readonly #router: Router
  readonly #key: string
  readonly #ended: () => void
  readonly #id: string
  readonly #present = new Map<string, { caller: Caller | null; subscriptions: number }>()
  /** The ids of the followers whose latest change the entity may not know. */
  readonly #changed = new Set<string>()
  /** The claim that the last report was sent to. */
  #claim: Claim | null = null
  /** `idle` until a change, a new claim or the renewal of the lease. */
  #phase: 'idle' | 'reporting' = 'idle'
  #renewal: Cancellable | null = null

  constructor(router: Router, key: string, id: string, ended: () => void) {
    this.#router = router
    this.#key = key
    this.#ended = ended
    this.#id = id
  }

  add(id: string, caller: Caller | null): void {
    const known = this.#present.get(id)
    this.#present.set(id, { caller, subscriptions: (known?.subscriptions ?? 0) + 1 })
    if (known?.caller !== caller) this.#change(id)
  }

  remove(id: string): void {
    if (--this.#present.get(id)!.subscriptions > 0) return
    this.#present.delete(id)
    this.#change(id)
  }

  polled(claim: Claim): void {
    if (claim !== this.#claim) void this.#run()
  }

  get #latestClaim(): Claim | null {
    return this.#router.claimAt(positionOf(this.#key))
  }

  #change(id: string): void {
    this.#changed.add(id)
    void this.#run()
  }

  #changeAll(): void {
    for (const id of this.#present.keys()) this.#changed.add(id)
  }

  async #run(): Promise<void> {
    if (this.#phase === 'reporting') return
    this.#phase = 'reporting'
    this.#renewal?.cancel()
    const { system } = this.#router
    // After an await, asks are no longer attributed to the calling actor.
    await undefined
    do await sleep(system, await this.#report())
    while (this.#changed.size > 0 || (this.#present.size > 0 && this.#claim !== this.#latestClaim))
    this.#phase = 'idle'
    if (this.#present.size === 0) this.#ended()
    else this.#renewal = system.after(ROSTER_LEASE_MS / 2, () => void this.#run())
  }

  /** @returns the pause before the next report, in ms */
  async #report(): Promise<number> {
    const claim = this.#latestClaim
    if (claim !== this.#claim) this.#changeAll()
    this.#claim = claim
    // The entity has no node yet. A poll finds the next claim.
    if (claim === null) {
      this.#changed.clear()
      return 0
    }
    const changes: RosterChange[] = []
    for (const id of this.#changed) {
      this.#changed.delete(id)
      const follower = this.#present.get(id)
      changes.push({ id, isPresent: follower !== undefined, caller: follower?.caller ?? null })
      if (changes.length === MAX_CHANGES) break
    }
    try {
      const report = packReport({ shard: claim.shard, fence: claim.fence, key: this.#key, roster: this.#id, changes })
      const { own, all } = unpackSizes(await claim.region.ask('$roster', report, REPORT))
      if (this.#changed.size === 0 && own < this.#present.size) this.#changeAll()
      return changes.length === MAX_CHANGES ? 0 : all * PAUSE_MS
    } catch (error) {
      logRetry(this.#router.system, error, { what: 'cannot report the followers of an entity' })
      // The entity has moved, or is unreachable. An empty report is repeated too, because it renews the lease.
      for (const { id } of changes) this.#changed.add(id)
      if (changes.length === 0) this.#changeAll()
      if (!this.#router.isStopped) this.#router.askForClaims()
      return RETRY_MS
    }
  }
}
