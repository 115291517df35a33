import type { AnyRef } from '@troupe/core'
import type { Origin } from '@troupe/core/internal/kernel'
import { type Association, firstUidOf, RemoteRef, RemoteReply, type SharedPayload } from '@troupe/core/internal/network'

/** The way back to a peer whose ask stays open, for values that precede the answer. It ends with the link of that ask. */
export class Channel {
  readonly #reply: RemoteReply
  readonly #association: Association

  /** @returns null for an ask from this node */
  static of(origin: Origin): Channel | null {
    if (origin instanceof RemoteReply) return new Channel(origin)
    return origin.inner == null ? null : Channel.of(origin.inner)
  }

  private constructor(reply: RemoteReply) {
    this.#reply = reply
    this.#association = reply.route.association
  }

  get peerUid(): string {
    return this.#association.peer.uid
  }

  /** The `system.uid` of the peer, which is the same on all servers. */
  get ownUid(): string {
    return firstUidOf(this.peerUid)
  }

  /** Calls `listener` when the link ends; immediately if it has ended. @returns removes the listener */
  onEnd(listener: () => void): () => void {
    return this.#reply.route.onEnd(listener)
  }

  /** Applies the rules of `expose` to the ask again. @param decided gets the reason if the peer may receive no more */
  check(decided: (error?: Error) => void): void {
    const { guard } = this.#reply
    if (guard === null) decided()
    else guard(decided)
  }

  /** Counts a value against the rate limit of the caller. @returns the time until the next value, in ms */
  pace(): number {
    return this.#association.session?.pace() ?? 0
  }

  /**
   * Tells an actor of the peer a payload that is encoded once for all peers.
   *
   * @returns false if the message is a dead letter, because too much is queued for the peer
   * @throws {NotSerializableError | FrameTooLargeError}
   */
  push(to: AnyRef, name: string, shared: SharedPayload): boolean {
    if (!(to instanceof RemoteRef)) return false
    const { sender } = this.#association
    return sender.tellAlone(to.uid, name, shared) || shared.during(() => to.send(name, shared.payload))
  }
}
