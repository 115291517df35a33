import type { Caller } from '@troupe/core'
import { copyOf } from '../format/values.ts'
import type { Feeds, Position, Update, Waiter } from './feeds.ts'
import { deliver, type Next } from './live.ts'

/** One `follow` or `stream` on the node of its subscriber. It is a follower of its entity until it ends. */
export abstract class Subscription implements Waiter {
  readonly caller: Caller | null
  feed: Set<Waiter> | null = null
  readonly #feeds: Feeds
  /** Null once it has ended. */
  #leave: ((graceMs: number) => void) | null

  /** @param id the id of the follower */
  constructor(feeds: Feeds, key: string, id: string, caller: Caller | null) {
    this.#feeds = feeds
    this.caller = caller
    this.#leave = feeds.rosters.add(key, id, caller)
  }

  get isOver(): boolean {
    return this.#leave === null
  }

  abstract updated(update: Update, share: number): void
  abstract failed(error: unknown): void

  /** Waits for the next update, unless the subscription has ended. */
  continueFrom(position: Position): void {
    if (!this.isOver) this.#feeds.wait(position, this)
  }

  /** @param graceMs the follower stays for this time, so that a successor with the same id does not show as a change */
  end(graceMs = 0): void {
    const leave = this.#leave
    if (leave === null) return
    this.#leave = null
    this.feed?.delete(this)
    leave(graceMs)
  }
}

/** A subscription of this node's own program. A stream reads more rows only when its consumer has taken the previous ones. */
export class LocalSubscription extends Subscription {
  readonly #next: Next<unknown>
  readonly #reject: (error: unknown) => void

  constructor(feeds: Feeds, key: string, next: Next<unknown>, reject: (error: unknown) => void) {
    super(feeds, key, feeds.rosters.nextId(), null)
    this.#next = next
    this.#reject = reject
  }

  updated({ position, shown, answer }: Update): void {
    if (shown === null) return void this.continueFrom(position)
    // All subscriptions of a feed get the same answer, so each needs a copy.
    void deliver(copyOf(answer), position.isStream, this.#next).then(() => this.continueFrom(position))
  }

  failed(error: unknown): void {
    this.#reject(error)
  }
}
