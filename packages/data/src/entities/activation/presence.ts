import type { Caller } from '@troupe/core'
import { promiseOf } from '@troupe/core/internal/kernel'
import type { EntityFollower } from '../api/entity.ts'
import type { Handler } from '../api/handlers.ts'
import { ROSTER_LEASE_MS, type RosterReport, type RosterSizes } from '../format/following.ts'
import type { Activation } from './activation.ts'
import { Inbound } from './inbound.ts'

export type FollowListener = (follower: EntityFollower, isPresent: boolean) => unknown

/** The followers of an entity: the union of the rosters that nodes report. A page that changes its server is briefly in two. */
export class Presence {
  readonly #activation: Activation
  readonly #rosters = new Map<string, { readonly ids: Set<string>; untilMs: number }>()
  readonly #followers = new Map<string, { follower: EntityFollower; rosters: number }>()
  /** Null after a change. */
  #list: readonly EntityFollower[] | null = null
  /** Whether a handler has read the followers, so that a followed answer may depend on them. */
  #isRead = false
  /** The callbacks of the current incarnation. Null until a setup has called `ctx.onFollow`. */
  #listeners: FollowListener[] | null = null

  constructor(activation: Activation) {
    this.#activation = activation
  }

  get size(): number {
    return this.#followers.size
  }

  /** In the order of their arrival. */
  read(): readonly EntityFollower[] {
    this.#isRead = true
    this.#list ??= Object.freeze(Array.from(this.#followers.values(), ({ follower }) => follower))
    return this.#list
  }

  /** The first listener causes a turn for each current follower, and for each later change. The setup of a restart causes none. */
  listen(listener: FollowListener): void {
    const isFirst = this.#listeners === null
    this.#listeners = [...(this.#listeners ?? []), listener]
    if (isFirst) for (const { follower } of this.#followers.values()) this.#announce(follower, true)
  }

  /** Called when the incarnation with the listeners has ended. */
  dropListeners(): void {
    this.#listeners &&= []
  }

  /** Calls the listeners in order. It stays synchronous if they are, so that no other code can join the turn. */
  #notify(follower: EntityFollower, isPresent: boolean): Promise<void> | undefined {
    let pending: Promise<unknown> | null = null
    for (const listener of this.#listeners ?? []) {
      const call = (): unknown => listener(follower, isPresent)
      pending = pending === null ? promiseOf(call()) : pending.then(call)
    }
    return pending?.then(() => {})
  }

  /** Applies the report of a node, and renews its lease. */
  apply({ roster, changes }: RosterReport): RosterSizes {
    const activation = this.#activation
    activation.markUsed(activation.type.clock.now())
    const ids = this.#rosters.get(roster)?.ids ?? new Set<string>()
    for (const { id, isPresent, caller } of changes)
      if (isPresent) {
        this.#add(id, caller, !ids.has(id))
        ids.add(id)
      } else if (ids.delete(id)) this.#remove(id)
    if (ids.size === 0) this.#rosters.delete(roster)
    else this.#rosters.set(roster, { ids, untilMs: activation.usedMs + ROSTER_LEASE_MS })
    if (changes.length > 0 && this.#isRead) activation.audience?.followers?.changed('not-found')
    return { own: ids.size, all: this.size }
  }

  /** Drops the rosters whose lease has ended. */
  expire(nowMs: number): void {
    const count = this.#rosters.size
    for (const [roster, { ids, untilMs }] of this.#rosters) {
      if (untilMs > nowMs) continue
      this.#rosters.delete(roster)
      for (const id of ids) this.#remove(id)
    }
    if (this.#rosters.size < count && this.#isRead) this.#activation.audience?.followers?.changed('not-found')
  }

  #add(id: string, caller: Caller | null, isNewInRoster: boolean): void {
    const known = this.#followers.get(id)
    // A renewed session may have changed the fields of the caller.
    const follower = Object.freeze({ id, caller })
    this.#followers.set(id, { follower, rosters: (known?.rosters ?? 0) + (isNewInRoster ? 1 : 0) })
    this.#list = null
    if (known === undefined) this.#announce(follower, true)
  }

  #remove(id: string): void {
    const known = this.#followers.get(id)!
    if (--known.rosters > 0) return
    this.#followers.delete(id)
    this.#list = null
    this.#announce(known.follower, false)
  }

  #announce(follower: EntityFollower, isPresent: boolean): void {
    if (this.#listeners === null) return
    this.#activation.runner.enqueue(new FollowTurn(this.#activation, () => this.#notify(follower, isPresent)))
  }
}

/** The turn of `ctx.onFollow` for a follower that has come or gone. */
class FollowTurn extends Inbound {
  readonly #notify: Handler

  constructor(activation: Activation, notify: Handler) {
    super(activation, 'onFollow', 'followers')
    this.#notify = notify
  }

  override get ownHandler(): Handler {
    return this.#notify
  }

  override get recreates(): boolean {
    return false
  }
}
