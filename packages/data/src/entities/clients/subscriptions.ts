/** The subscriptions of clients, on their server. */

import { type ActorSystem, type AskError, type Ref, relayed } from '@troupe/core'
import { type ActorRef, type Origin, refuse, type Watcher } from '@troupe/core/internal/kernel'
import { SharedPayload } from '@troupe/core/internal/network'
import type { Channel } from '../format/channel.ts'
import { type PackedShown, unpackForClient } from '../format/following.ts'
import type { ClientInbox } from '../format/gate-protocol.ts'
import { copyOf } from '../format/values.ts'
import type { Feeds, Position, Update } from '../live/feeds.ts'
import { Subscription } from '../live/subscription.ts'
import type { View } from './exposed-type.ts'

/** A follower stays this long after its connection or its ask has ended, because its client may continue. */
const GRACE_MS = 2_000
/** A client is sent no further value while it has not confirmed this many pushes, or this many bytes. */
const WINDOW_PUSHES = 128
const WINDOW_BYTES = 256 * 1024
/** A consumer may take any time. The ask ends with the connection. */
const PATIENT = { timeoutMs: 2 ** 31 - 1 } as const
const UNSUBSCRIBED: ReadonlySet<string> = /* @__PURE__ */ new Set(['stopping', 'stopped', 'stale-ref'])

/** The open `follow` ask of a client. */
export interface Followed {
  readonly system: ActorSystem
  readonly feeds: Feeds
  readonly origin: Origin
  /** Null if the client is this node. */
  readonly channel: Channel | null
  readonly inbox: ActorRef<ClientInbox>
  readonly position: Position
  readonly show: View['show']
  /** The id of the follower. */
  readonly id: string
  /** Called once, when the subscription has ended. */
  readonly ended: (subscription: ClientSubscription) => void
}

/**
 * A subscription whose lifetime is one ask of a client. After a reply or a lost connection, the client asks again.
 *
 * It pushes each value to an actor of the client, and ends when that actor stops. After half a window it asks the client to confirm.
 * With a full window it leaves its feed, so a slow client holds no further memory. The rate limit counts its share of each poll, so
 * a client cannot occupy an entity with streams of its history.
 */
export class ClientSubscription extends Subscription implements Watcher {
  readonly #system: ActorSystem
  readonly #origin: Origin
  readonly #channel: Channel | null
  readonly #inbox: ActorRef<ClientInbox>
  readonly #show: View['show']
  readonly #ended: Followed['ended']
  #stopListening: (() => void) | undefined
  /** The share of the window that unconfirmed pushes take. */
  #used = 0
  #isConfirming = false
  /** The shares of polls that the rate limit has not counted yet. */
  #polls = 0
  /** The position to continue from after a confirmation; null while the window has room. */
  #paused: Position | null = null

  constructor({ system, feeds, origin, channel, inbox, position, show, id, ended }: Followed) {
    super(feeds, position.key, id, origin.caller ?? null)
    this.#system = system
    this.#origin = origin
    this.#channel = channel
    this.#inbox = inbox
    this.#show = show
    this.#ended = ended
  }

  start(position: Position): void {
    // The consumer of a resumed stream may not have taken the rows of the previous window.
    if (position.isStream && position.cursor !== null) this.#used = 1
    this.#inbox.addWatcher(this)
    this.#continue(position)
    this.#stopListening = this.#channel?.onEnd(() => this.end(GRACE_MS))
  }

  /** Ends the ask. The client then continues from the last value that it has received. */
  answer(graceMs: number = GRACE_MS): void {
    if (this.isOver) return
    this.end(graceMs)
    this.#origin.settle(null)
  }

  failed(error: unknown): void {
    if (this.isOver) return
    this.end()
    refuse(this.#origin, relayed(error))
  }

  override end(graceMs?: number): void {
    if (this.isOver) return
    super.end(graceMs)
    this.#stopListening?.()
    this.#inbox.removeWatcher(this)
    this.#ended(this)
  }

  terminated(): void {
    this.answer(0)
  }

  updated(update: Update, share: number): void {
    this.#polls += share
    if (update.shown === null) this.continueFrom(update.position)
    else if (this.#channel === null) this.#push(update)
    else this.#channel.check((error) => (error === undefined ? this.#push(update) : this.failed(error)))
  }

  #push(update: Update): void {
    if (this.isOver) return
    const { position, bytes } = update
    try {
      const shown = this.#shownOf(update)
      if (this.#channel === null) this.#inbox.tell('push', copyOf(shown.payload))
      // A later push must not follow one that is lost.
      else if (!this.#channel.push(this.#inbox, 'push', shown)) return void this.answer()
    } catch (error) {
      return void this.failed(error)
    }
    this.#used += Math.max(1 / WINDOW_PUSHES, bytes / WINDOW_BYTES)
    this.#continue(position)
  }

  /** The message for the client about an update that has one. */
  #shownOf({ shown, answer }: Update): SharedPayload<PackedShown> {
    if (this.#show === null) return shown!
    return new SharedPayload<PackedShown>([unpackForClient(shown!.payload).seen, this.#show(answer)])
  }

  #continue(position: Position): void {
    if (this.#used >= 0.5 && !this.#isConfirming) void this.#confirm()
    if (this.#used >= 1) this.#paused = position
    else if (this.#polls < 1) this.continueFrom(position)
    else {
      this.#polls--
      const delayMs = this.#channel?.pace() ?? 0
      if (delayMs === 0) this.continueFrom(position)
      else this.#system.after(delayMs, () => this.continueFrom(position))
    }
  }

  async #confirm(): Promise<void> {
    this.#isConfirming = true
    const confirmed = this.#used
    // After an await, asks are no longer attributed to the gateway.
    await undefined
    try {
      await (this.#inbox as Ref<ClientInbox>).ask('drain', undefined, PATIENT)
    } catch (error) {
      // Unless its actor has stopped, the client asks again: the connection has ended, or too much was queued.
      return void this.answer(UNSUBSCRIBED.has((error as AskError).reason) ? 0 : GRACE_MS)
    }
    this.#isConfirming = false
    this.#used -= confirmed
    const paused = this.#paused
    this.#paused = null
    if (paused !== null) this.#continue(paused)
  }
}
