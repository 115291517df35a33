import type { Runtime } from '../../host/runtime.ts'
import type { TimerQueue } from '../../host/timer-queue.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import type { Logger } from '../actor/logger.ts'
import type { Protocol } from '../actor/protocol.ts'
import type { ActorRef, AnyRef, Ref } from '../actor/ref.ts'
import type { Watcher } from '../actor/watcher.ts'
import type { UnawaitedAsk, UnawaitedAsks } from '../ask/answer.ts'
import type { OfferFailureReason, PendingOffer } from '../ask/offer.ts'
import type { Envelope, Origin } from '../ask/origin.ts'
import type { StuckHandlers } from '../diagnostics/stuck-handlers.ts'
import type { Tracing } from '../diagnostics/tracing.ts'
import type { AskCycle, WaitGraph } from '../diagnostics/wait-graph.ts'
import type { Dispatcher } from '../dispatch/dispatcher.ts'
import type { Overload } from '../overload/overload.ts'
import type { Supervision, SupervisionEvent } from '../supervision/supervision.ts'

/** The parts of a system that its cells use. */
export interface CellHost {
  readonly uid: string
  /** Its uid before it has rejoined its cluster. */
  readonly firstUid: string
  /** The address of this node; an empty string if it does not listen. */
  readonly address: string
  /** Empty without `membership`. */
  readonly members: readonly unknown[]
  readonly runtime: Runtime
  readonly dispatcher: Dispatcher
  readonly overload: Overload
  readonly timers: TimerQueue
  readonly registry: Registry
  readonly askTimeoutMs: number
  readonly stopTimeoutMs: number
  /** Whether the stop of the whole system has begun. */
  readonly isStopping: boolean
  /** `isUrgent` is set when the node counts as down. */
  readonly stopPhases: { readonly isUrgent: boolean; readonly actorsStartedMs: number | null }
  /** Supervises actors that are spawned without a supervision. */
  readonly supervise: Supervision
  /** Finds actors that wait for one another; null if the system does not report them. */
  readonly waits: WaitGraph | null
  /** Called for every message; null if there are none. */
  readonly hooks: MessageHooks | null
  /** Gives messages the contexts of traces; null while nobody does. */
  readonly tracing: Tracing | null
  /** Each actor queues its messages itself, because there are hooks or a dispatcher that chooses the next actor. */
  readonly queuesOnly: boolean
  readonly pendingHandlers: StuckHandlers
  /** The next actor's uid: 1 and up. */
  nextUid(): number
  logger(path: string): Logger
  /** A mailbox has reached a high-water mark. */
  mailboxGrew(actor: { readonly path: string; readonly queued: number }, mark: number): void
  /** Reports an undeliverable message as a dead letter, or rejects its ask. */
  undelivered(reason: DeadLetterReason, target: string, name: string, payload: unknown, origin: Origin | null): void
  /** Like `undelivered`, for a message that the runtime drops on its way to a running actor. The loss of a tell is logged. */
  dropped(reason: DeadLetterReason, target: string, name: string, payload: unknown, origin: Origin | null): void
  report(event: CellEvent): void
  /** Reports an answer to an ask that has been over since `endedMs` of the clock. */
  answeredLate(target: string, message: string, endedMs: number): void
  /** Hears of asks that have failed. */
  readonly unawaited: UnawaitedAsks
  /** A ref to `target` is sent to another node, so remote messages may now address its uid. */
  exported(target: LocalTarget): void
  /** The actor of that uid has ended: whatever other layers keep about it can go. */
  released(uid: number): void
  /** An actor has ended: counts them. */
  ended(): void
}

/** Sees every message that is sent on this node, and the end of each handler. */
export interface MessageHooks {
  /**
   * A message is about to be queued for the actor at `target`.
   *
   * @returns what to queue in its place; null when it goes nowhere, and whoever waits has been told
   * @throws {NotSerializableError | FrameTooLargeError} for a tell that may not pass
   */
  passing(
    target: string,
    envelope: Envelope,
    payload: unknown,
  ): { readonly envelope: Envelope; readonly payload: unknown } | null
  /** A message is about to be sent to an actor of another node. */
  leaving(target: AnyRef, name: string, payload: unknown, kind: 'tell' | 'ask'): void
  /** The handler of the message with that envelope has ended. */
  handled(envelope: Envelope, error: Error | null): void
}

/** An actor's handler as long as its promise is pending. The object serves one handler after the other. */
export interface PendingHandler {
  /** Whether `StuckHandlers` tracks it. The next check removes it if no handler is pending. */
  watched: boolean
  /** When the handler began, give or take a slice of 5 ms, in ms of the clock. */
  readonly sinceMs: number
  readonly path: string
  /** Name of the message; null when nothing is pending. */
  readonly pending: string | null
  /** Messages waiting behind it. */
  readonly queued: number
  /** Fails the actor if the handler is overdue: see `overdueHandlerMs` of `actor()`. Called now and then while it is pending. */
  endIfOverdue?(nowMs: number): void
}

type LocalTargetHost =
  | 'uid'
  | 'firstUid'
  | 'address'
  | 'askTimeoutMs'
  | 'timers'
  | 'dispatcher'
  | 'waits'
  | 'exported'
  | 'undelivered'
  | 'dropped'
  | 'answeredLate'
  | 'unawaited'

/** The part of a cell that local refs use. */
export interface LocalTarget {
  readonly host: Pick<CellHost, LocalTargetHost>
  readonly ref: ActorRef<never>
  readonly path: string
  readonly uid: number
  /** The capacity of the mailbox. Infinity if it states none, and 0 once the actor is stopping. */
  readonly capacity: number
  /** A counter that changes whenever the actor takes a message that had to wait. */
  readonly taken: number
  /** @returns false if the mailbox rejected the message */
  enqueue(envelope: Envelope, payload: unknown): boolean
  /** Whether a message with an origin may have an `Undecoded` payload. */
  acceptsUndecoded?(name: string): boolean
  /** Queues a message if the mailbox has room and no offer is waiting. @returns null, or the reason for the rejection */
  offer(envelope: Envelope, payload: unknown): OfferFailureReason | 'full' | null
  /** Queues the message of `offer` as soon as there is room for it and all who came before have had theirs. */
  waitForRoom(offer: PendingOffer, payload: unknown, envelope?: Envelope): void
  addWatcher(watcher: Watcher): void
  removeWatcher(watcher: Watcher): void
  /** Fails the actor, because a linked actor terminated abnormally. */
  fail(error: Error): void
  /** Marks the actor as registered or exported, so that its termination releases those entries. */
  markKnown(): void
  /** See `Asked.whyLate`. */
  whyLate?(): string | null
}

/** An answer to an ask that was over by then: it was dropped. */
export interface LateReply {
  readonly type: 'late-reply'
  /** Path of the actor that was asked; with the address where that is another node. */
  readonly target: string
  readonly message: string
  /** Time since nobody waited for it any more, in ms. */
  readonly lateMs: number
}

/** Which refs `ctx.subscribe` sends. */
export interface SubscribeOptions {
  /**
   * Leave out actors of nodes that are known to be out of reach, as long as there are others: for choosing one of them. Sent
   * at each change of that as well. Default false.
   */
  readonly reachable?: boolean
}

/** The registered actors of each protocol. */
export interface Registry {
  register(protocol: string, ref: AnyRef): void
  unregister(ref: AnyRef): void
  find<Q>(protocol: Protocol<Q>, timeoutMs: number): Promise<Ref<Q>>
  /** @returns ends the subscription */
  subscribe<Q>(
    protocol: Protocol<Q>,
    listener: (refs: readonly Ref<Q>[]) => void,
    options?: SubscribeOptions,
  ): () => void
}

/** System events about actors. */
export type CellEvent =
  | AskCycle
  | UnawaitedAsk
  | LateReply
  | SupervisionEvent
  | { readonly type: 'actor-killed'; readonly path: string; readonly why: string }
  /** A handler or a pipe of an incarnation that is over came to an end: its result was dropped. */
  | { readonly type: 'stale-result'; readonly path: string }
  /** A continuation of an incarnation that is over used its context: the call was refused. */
  | { readonly type: 'stale-context'; readonly path: string; readonly action: string }
  /** A turn held up the whole process. `exact` is false where others ran in the same stretch of time. */
  | { readonly type: 'slow-turn'; readonly path: string; readonly tookMs: number; readonly exact: boolean }
  /**
   * A mailbox has reached 1,000 messages, or has doubled since the last event. The threshold resets once the queue has shrunk to
   * a quarter of the last reported length.
   */
  | { readonly type: 'high-water'; readonly path: string; readonly queued: number }
  /** A handler's promise has been pending for longer than `stuckHandlerMs`. Once for each such handler. */
  | {
      readonly type: 'stuck-handler'
      readonly path: string
      readonly message: string
      readonly pendingMs: number
      readonly queued: number
    }
