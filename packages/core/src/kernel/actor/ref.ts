import { isOfClass } from '../../host/brand.ts'
import { InvalidOptionError } from '../../host/errors.ts'
import type { UnawaitedAsks } from '../ask/answer.ts'
import type { AskOptions } from '../ask/ask.ts'
import type { OfferOptions } from '../ask/offer.ts'
import type { Origin } from '../ask/origin.ts'
import type { MessageName, Payload, Reply, Strict } from './protocol.ts'
import type { Watcher } from './watcher.ts'

/** The members of every ref, whatever its protocol. */
export interface AnyRef {
  /** Where the actor stands below its node's root: `/user/store`. */
  readonly path: string
  /** Where the actor's node listens; an empty string when it does not. */
  readonly address: string
  /**
   * Names this very actor, on every node and after any restart, never another one. After its node has rejoined, the actor keeps its
   * id on that node, and has a new one on the others.
   */
  readonly id: string
}

/**
 * The only handle to an actor and the only part of one that travels. A ref that arrives on another node
 * works there as it is. `Ref<P>` may narrow to fewer messages; it never widens to more.
 */
export interface Ref<P> extends AnyRef {
  /** Exists for the type checker only. */
  readonly shape?: Strict<P>
  /**
   * Sends a message and forgets it. Never blocks, never throws for want of a receiver: what cannot be
   * delivered becomes a dead letter with a reason. In order for each pair of sender and receiver.
   *
   * @returns false when a full mailbox on this node has turned it down (`bounded` with `overflow: 'reject'`): it was not
   *   queued, and is no dead letter, because you know; `offer` waits for room. Also false when too many messages wait for
   *   another node, a thread or a singleton: that is logged, and is a dead letter. Else true
   * @throws {NotSerializableError} when the actor is on another node and the payload has no CBOR form
   */
  tell<K extends MessageName<P>>(name: K, ...payload: Payload<P, K>): boolean
  /**
   * Sends a message and waits for the answer, at most `timeoutMs` (default 5,000). An ask to another node carries its remaining
   * time, not a timestamp. If the event loop has been blocked, pending input is read before deadlines are checked, so a reply
   * that was already in the socket is accepted.
   *
   * @returns what the handler answered; rejects with {@link AskError}, whose `outcome` says whether asking
   *   again is safe
   */
  ask<K extends MessageName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: AskOptions]
  ): Promise<Reply<P, K>>
  /**
   * Sends a message without an answer, and waits for room where `tell` would be turned down or cost another message
   * its place: the way to send as fast as the receiver can take it. Fast in bulk: `if (!ref.tell(...)) await
   * ref.offer(...)`. Its place in the order is that of the moment it is queued; offers are queued in the order they
   * were made, and no tell gets the room they wait for.
   *
   * By default it does not time out while the receiver takes messages. The offers of one node to an actor on another are then
   * at most three times the mailbox's capacity ahead, or three to six round trips of its work. If it stalls, they run
   * up to 4,096 messages or 4 MiB ahead.
   *
   * An actor whose handler awaits an offer to itself waits in vain: it must go on for room to come about.
   *
   * @returns once the message is queued, at once if there is room. Rejects with {@link OfferError}, and then it was
   *   certainly not queued
   */
  offer<K extends MessageName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: OfferOptions]
  ): Promise<void>
}

/** Base of local and remote refs: what the runtime itself may do with one. */
export abstract class ActorRef<P> implements Ref<P> {
  /** The same in each copy of Troupe that a program loads. */
  static readonly brand: symbol = Symbol.for('troupe.ActorRef')
  declare readonly shape?: Strict<P>
  abstract readonly path: string
  abstract readonly address: string
  /** Identity of the node's present run. */
  abstract readonly nodeUid: string
  /** Identity of the actor within that run; 0 for a ref that names a path only. */
  abstract readonly uid: number

  /** Whether a tell that returns false is a dead letter too. */
  get reportsRejections(): boolean {
    return false
  }

  abstract tell<K extends MessageName<P>>(name: K, ...payload: Payload<P, K>): boolean
  abstract ask<K extends MessageName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: AskOptions]
  ): Promise<Reply<P, K>>
  abstract offer<K extends MessageName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: OfferOptions]
  ): Promise<void>

  /** Hears of asks by refs of this system that have failed. */
  abstract readonly unawaited: UnawaitedAsks
  /**
   * Sends a message with what stands behind it, instead of a plain tell.
   *
   * @param onRead called if the actor's node is another one, and says that this ask only reads
   */
  abstract deliver(name: string, payload: unknown, origin: Origin | null, onRead?: () => void): void
  abstract addWatcher(watcher: Watcher): void
  abstract removeWatcher(watcher: Watcher): void

  /** Address, node uid, path and uid: what travels. A local actor is reachable from abroad once this was called. */
  abstract toWire(): [address: string, nodeUid: string, path: string, uid: number]

  /** Notes the protocol under which another node has registered the actor. */
  listedAs?(protocol: string): void

  /** A system takes refs to actors of another copy of Troupe. */
  static [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: `this` is the subclass on the right of `instanceof`
    return isOfClass(this, value)
  }

  get id(): string {
    return `${this.nodeUid}/${this.uid === 0 ? this.path : this.uid}`
  }

  toString(): string {
    return `${this.address}${this.path}`
  }

  /** Shown by consoles, which would show the name of the class only. */
  get [Symbol.toStringTag](): string {
    return this.toString()
  }
}

/** The uid of the node on which an actor lives. The id of a local ref has the first uid of its node instead. */
export function nodeOf(ref: AnyRef): string {
  return (ref as ActorRef<never>).nodeUid
}

/** The id by which other nodes know an actor. */
export function remoteIdOf(ref: AnyRef): string {
  const { nodeUid, uid, path } = ref as ActorRef<never>
  return `${nodeUid}/${uid === 0 ? path : uid}`
}

/** @throws {InvalidOptionError} for anything else, such as the result of `balanced` */
export function asActorRef(ref: AnyRef): ActorRef<never> {
  if (ref instanceof ActorRef) return ref as ActorRef<never>
  throw new InvalidOptionError('context', 'ref', 'a ref of this system', ref)
}
