import type { Caller } from '@troupe/core'
import { copyOf } from '../format/values.ts'
import type { Router } from '../routing/router.ts'
import type { Position, Update, Waiter } from './feeds.ts'
import { deliver, type Next } from './live.ts'

/** One `follow` or `stream` on the node of its subscriber. It is a follower of its entity until it ends. */
export abstract class Subscription implements Waiter {
  readonly caller: Caller | null
  feed: Set<Waiter> | null = null
  protected readonly router: Router
  /** Null once it has ended. */
  #leave: (() => void) | null

  /** @param id the id of the follower */
  constructor(router: Router, key: string, id: string, caller: Caller | null) {
    this.router = router
    this.caller = caller
    this.#leave = router.rosters.add(key, id, caller)
  }

  get isOver(): boolean {
    return this.#leave === null
  }

  abstract updated(update: Update, share: number): void
  abstract failed(error: unknown): void

  /** Waits for the next update, unless the subscription has ended. */
  continueFrom(position: Position): void {
    if (!this.isOver) this.router.feeds.wait(position, this)
  }

  /** @param graceMs the follower stays for this time, so that a successor with the same id does not show as a change */
  end(graceMs = 0): void {
    const leave = this.#leave
    if (leave === null) return
    this.#leave = null
    this.feed?.delete(this)
    if (graceMs === 0) leave()
    else this.router.types.system.after(graceMs, leave)
  }
}

/** A subscription of this node's own program. A stream reads more rows only when its consumer has taken the previous ones. */
export class LocalSubscription extends Subscription {
  readonly #next: Next<unknown>
  readonly #reject: (error: unknown) => void

  constructor(router: Router, key: string, next: Next<unknown>, reject: (error: unknown) => void) {
    super(router, key, router.rosters.nextId(), null)
    this.#next = next
    this.#reject = reject
  }

  updated({ position, shown }: Update): void {
    if (shown === null) return void this.continueFrom(position)
    // All subscriptions of a feed get the same answer, so each needs a copy.
    void deliver(copyOf(shown.payload[1]), position.isStream, this.#next).then(() => this.continueFrom(position))
  }

  failed(error: unknown): void {
    this.#reject(error)
  }
}
