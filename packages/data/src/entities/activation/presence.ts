import type { Caller } from '@troupe/core'
import type { EntityFollower } from '../api/entity.ts'
import type { RosterReport } from '../format/region-protocol.ts'
import { Inbound } from './inbound.ts'

/** An entity drops the followers of a node that has sent no report for this long. */
export const ROSTER_LEASE_MS = 20_000

/** The turn of `ctx.onFollow` for a follower that has come or gone. */
export class FollowTurn extends Inbound {
  readonly follower: EntityFollower
  readonly isPresent: boolean

  constructor(follower: EntityFollower, isPresent: boolean) {
    super('onFollow', 'followers')
    this.follower = follower
    this.isPresent = isPresent
  }

  payload(): undefined {
    return undefined
  }

  respond(): void {}
}

/** The followers of an entity: the union of the rosters that nodes report. A page that changes its server is briefly in two. */
export class Presence {
  /** Whether a handler has read the followers, so that a followed answer may depend on them. */
  isRead = false
  readonly #rosters = new Map<string, { readonly ids: Set<string>; untilMs: number }>()
  readonly #followers = new Map<string, { follower: EntityFollower; rosters: number }>()
  /** Null after a change. */
  #list: readonly EntityFollower[] | null = null
  /** Queues a turn. Null until a setup has called `ctx.onFollow`. */
  #enqueue: ((turn: FollowTurn) => void) | null = null

  get size(): number {
    return this.#followers.size
  }

  /** In the order of their arrival. */
  get list(): readonly EntityFollower[] {
    this.#list ??= Object.freeze(Array.from(this.#followers.values(), ({ follower }) => follower))
    return this.#list
  }

  sizeOf(roster: string): number {
    return this.#rosters.get(roster)?.ids.size ?? 0
  }

  /** Queues a turn for each current follower, and for each later change. The setup of a restart changes nothing. */
  listen(enqueue: (turn: FollowTurn) => void): void {
    if (this.#enqueue !== null) return
    this.#enqueue = enqueue
    for (const follower of this.list) enqueue(new FollowTurn(follower, true))
  }

  /** Applies the report of a node, and renews its lease. */
  apply(roster: string, changes: RosterReport[4], nowMs: number): void {
    const { ids } = this.#rosters.get(roster) ?? { ids: new Set<string>() }
    for (const change of changes) {
      const [id] = change
      if (change.length === 2) this.#add(id, change[1], !ids.has(id))
      else if (ids.has(id)) this.#remove(id)
      if (change.length === 2) ids.add(id)
      else ids.delete(id)
    }
    if (ids.size === 0) this.#rosters.delete(roster)
    else this.#rosters.set(roster, { ids, untilMs: nowMs + ROSTER_LEASE_MS })
  }

  /** Drops the rosters whose lease has ended. @returns whether there was one */
  expire(nowMs: number): boolean {
    const count = this.#rosters.size
    for (const [roster, { ids, untilMs }] of this.#rosters) {
      if (untilMs > nowMs) continue
      this.#rosters.delete(roster)
      for (const id of ids) this.#remove(id)
    }
    return this.#rosters.size < count
  }

  #add(id: string, caller: Caller | null, isNewInRoster: boolean): void {
    const known = this.#followers.get(id)
    // A renewed session may have changed the fields of the caller.
    const follower = Object.freeze({ id, caller })
    this.#followers.set(id, { follower, rosters: (known?.rosters ?? 0) + (isNewInRoster ? 1 : 0) })
    this.#list = null
    if (known === undefined) this.#enqueue?.(new FollowTurn(follower, true))
  }

  #remove(id: string): void {
    const known = this.#followers.get(id)!
    if (--known.rosters > 0) return
    this.#followers.delete(id)
    this.#list = null
    this.#enqueue?.(new FollowTurn(known.follower, false))
  }
}
