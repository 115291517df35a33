import type { Cbor } from '../../codec/cbor.ts'
import { encodePayload } from '../../codec/encoded.ts'
import { actor } from '../../kernel/actor/actor.ts'
import type { Actor, Context } from '../../kernel/actor/context.ts'
import type { DeadLetterReason } from '../../kernel/actor/dead-letter.ts'
import { type Forwarded, type Protocol, protocol } from '../../kernel/actor/protocol.ts'
import type { ActorRef, AnyRef, Ref } from '../../kernel/actor/ref.ts'
import type { Limited } from '../../kernel/actor/routing.ts'
import type { Terminated } from '../../kernel/actor/watcher.ts'
import { relay } from '../../kernel/cell/answering.ts'
import type { Cell } from '../../kernel/cell/cell.ts'
import { LocalRef } from '../../kernel/cell/local-ref.ts'
import { explainTimeout } from '../../kernel/diagnostics/lateness.ts'
import { hasRoomFor } from '../../network/peers/patience.ts'
import { RemoteRef } from '../../network/peers/remote-ref.ts'
import type { SingletonManager } from './messages.ts'
import { SingletonBufferFullError } from './options.ts'

/** Messages to the proxy itself. It forwards all others to the singleton. */
export interface SingletonProxy {
  /** Forwards the buffered messages, if there is a host. */
  $flushed: () => void
}

export const SingletonProxy: Protocol<SingletonProxy> = protocol<SingletonProxy>('troupe.singleton-proxy')

/** Where one node sends messages for the singleton. The manager sets it, and the proxy reads it at once. */
export class SingletonRoute {
  /** Null while no host is known. */
  target: AnyRef | null = null
}

/** Limits of the buffer, and where the rest goes. */
export interface SingletonBuffer {
  readonly name: string
  readonly bufferMessages: number
  readonly bufferBytes: number
  /** Measures messages. */
  readonly cbor: Cbor
  /** Reports a told message that is dropped. */
  lost(reason: DeadLetterReason, message: string, payload: unknown): void
}

/** The ref that `singleton` returns. A tell learns here whether it has room, before the proxy gets it. */
export class SingletonRef<P> extends LocalRef<P> implements Limited {
  readonly #route: SingletonRoute
  readonly #buffer: SingletonBuffer
  /** The size of the tells that it has given to the proxy since that last had no messages, in bytes. */
  #toldBytes = 0

  constructor(proxy: Ref<SingletonProxy>, route: SingletonRoute, buffer: SingletonBuffer) {
    super((proxy as LocalRef<never>).target)
    this.#route = route
    this.#buffer = buffer
  }

  override get reportsRejections(): boolean {
    return true
  }

  override tell(name: string, payload?: unknown): boolean {
    const proxy = this.target as Cell
    if (typeof name !== 'string' || proxy.isEnding || proxy.stopped) return super.tell(name, payload)
    const waiting = this.#countWaiting()
    const { target } = this.#route
    try {
      if (target !== null && waiting === 0) return this.#tellHost(target as ActorRef<Messages>, name, payload)
      if (target === null && !this.#takesRoom(name, payload)) return this.#reject(name, payload)
    } catch {
      // The proxy reports a payload that cannot be encoded.
    }
    return super.tell(name, payload)
  }

  #tellHost(target: ActorRef<Messages>, name: string, payload: unknown): boolean {
    return target.tell(name, payload) || (!target.reportsRejections && this.#reject(name, payload))
  }

  isFullFor(name: string, payload: unknown): boolean {
    const { target } = this.#route
    if (target instanceof LocalRef) return (target.target as Partial<Cell>).waiting?.rejectsTell != null
    try {
      const sizeBytes = sizeOf(this.#buffer, name, payload)
      return target === null ? !this.#fits(sizeBytes) : !hasRoomFor(target, sizeBytes)
    } catch {
      // The proxy reports a payload that cannot be encoded.
      return false
    }
  }

  #takesRoom(name: string, payload: unknown): boolean {
    const sizeBytes = sizeOf(this.#buffer, name, payload)
    if (!this.#fits(sizeBytes)) return false
    this.#toldBytes += sizeBytes
    return true
  }

  #fits(sizeBytes: number): boolean {
    const { bufferMessages, bufferBytes } = this.#buffer
    return this.#countWaiting() < bufferMessages && this.#toldBytes + sizeBytes <= bufferBytes
  }

  #countWaiting(): number {
    const { queued, stashed } = this.target as Cell
    if (queued + stashed === 0) this.#toldBytes = 0
    return queued + stashed
  }

  #reject(name: string, payload: unknown): false {
    this.#buffer.lost('mailbox-full', name, payload)
    return false
  }
}

type Messages = Record<string, (payload: unknown) => void>

/** @throws {NotSerializableError | FrameTooLargeError} */
function sizeOf({ cbor }: SingletonBuffer, name: string, payload: unknown): number {
  const { start, end } = encodePayload(cbor, payload, name)
  return end - start
}

/**
 * Stands for a singleton on one node: forwards messages to the host, and buffers them while there is none. Messages of one
 * sender stay in order.
 */
export function singletonProxy(route: SingletonRoute, buffer: SingletonBuffer): Actor<SingletonProxy> {
  return actor(SingletonProxy, (context) => new Proxying(context, route, buffer), {
    // The proxy keeps the limits itself.
    stashCapacity: Number.MAX_SAFE_INTEGER,
  })
}

/** An amount of buffered messages. */
class Usage {
  messages = 0
  bytes = 0

  add(sizeBytes: number): void {
    this.messages++
    this.bytes += sizeBytes
  }

  hasRoom({ bufferMessages, bufferBytes }: SingletonBuffer, sizeBytes: number): boolean {
    return this.messages < bufferMessages && this.bytes + sizeBytes <= bufferBytes
  }
}

class Proxying {
  readonly #context: Context<SingletonProxy>
  readonly #route: SingletonRoute
  readonly #buffer: SingletonBuffer
  #buffered = new Usage()
  /** The tells among them. Their senders were told that they have room, so asks must not take it. */
  #told = new Usage()

  constructor(context: Context<SingletonProxy>, route: SingletonRoute, buffer: SingletonBuffer) {
    this.#context = context
    this.#route = route
    this.#buffer = buffer
    context.onStop(() => {
      if (this.#buffered.messages > 0)
        context.log.warn(`singleton "${buffer.name}" has no host, so its buffered messages are dead letters`)
    })
  }

  $flushed(): void {
    this.#release()
  }

  unhandled(name: string, payload: unknown): Forwarded | undefined {
    // Send buffered messages first: the route may be back before "$flushed" is handled.
    if (this.#route.target === null || this.#buffered.messages > 0) return this.#keep(name, payload)
    return this.#forward(this.#route.target, name, payload)
  }

  #forward(target: AnyRef, name: string, payload: unknown): Forwarded | undefined {
    try {
      return relay(this.#context, target)
    } catch (error) {
      // A message that cannot be sent must not make the proxy fail for all senders.
      return this.#refuse('not-serializable', name, payload, error)
    }
  }

  #keep(name: string, payload: unknown): Forwarded | undefined {
    let sizeBytes = 0
    try {
      sizeBytes = sizeOf(this.#buffer, name, payload)
    } catch (error) {
      return this.#refuse('not-serializable', name, payload, error)
    }
    const isTell = this.#context.remainingMs === null
    const counted = isTell ? this.#told : this.#buffered
    if (!counted.hasRoom(this.#buffer, sizeBytes))
      return this.#refuse('mailbox-full', name, payload, new SingletonBufferFullError(this.#buffer.name))
    this.#buffered.add(sizeBytes)
    if (isTell) this.#told.add(sizeBytes)
    explainTimeout(this.#context, () => this.#whyNoHost())
    const kept = this.#context.stash()
    this.#release()
    return kept
  }

  #whyNoHost(): string | null {
    if (this.#route.target !== null) return null
    return `singleton "${this.#buffer.name}" has no host; check that all members are reachable, and see the log for a failing setup`
  }

  #release(): void {
    if (this.#route.target === null || this.#buffered.messages === 0) return
    this.#buffered = new Usage()
    this.#told = new Usage()
    this.#context.unstash()
  }

  #refuse(reason: DeadLetterReason, name: string, payload: unknown, error: unknown): Forwarded | undefined {
    if (this.#context.remainingMs !== null) return this.#context.replyError(error)
    this.#buffer.lost(reason, name, payload)
    return undefined
  }
}

/** Follows which node hosts the singleton, and sets the route of this node. */
export class HostTracker {
  readonly #context: Context<SingletonManager>
  readonly #route: SingletonRoute
  readonly #proxy: Ref<SingletonProxy>
  /** The manager of the last known host; null if that was this node. */
  #host: ActorRef<SingletonManager> | null = null
  /** The service of the latest tenure that this node has sent to, and that tenure. */
  #service: AnyRef | null = null
  #tenure = 0
  /** The latest tenure that accepts no more messages. */
  #held = 0
  /** Whether the host's node was lost. Its tenure continues if this node was the one that was marked as down. */
  #isCutOff = false

  constructor(context: Context<SingletonManager>, route: SingletonRoute, proxy: Ref<SingletonProxy>) {
    this.#context = context
    this.#route = route
    this.#proxy = proxy
  }

  /** The manager of the other node that hosts the singleton; null without one. */
  get host(): ActorRef<SingletonManager> | null {
    return this.#route.target === null ? null : this.#host
  }

  /** Whether messages for the last known host still wait on this node. */
  get hasUnsent(): boolean {
    return this.#service instanceof RemoteRef && this.#service.hasUnsent
  }

  /** Whether `uid` is the last known host, and another node. */
  isHost(uid: string | null): boolean {
    return this.#host !== null && this.#host.nodeUid === uid
  }

  isHeld(tenure: number): boolean {
    return tenure <= this.#held
  }

  isNew(tenure: number): boolean {
    return tenure > this.#tenure || (tenure === this.#tenure && this.#isCutOff)
  }

  /** @param host the manager of the node where `service` runs; null for this node */
  found(service: AnyRef, tenure: number, host: ActorRef<SingletonManager> | null): void {
    this.#host = host
    this.#service = service
    this.#tenure = tenure
    this.#isCutOff = false
    this.#route.target = service
    this.#context.watch(service, 'ended')
    this.#proxy.tell('$flushed')
  }

  /** The tenure of another node accepts no more messages. */
  hold(tenure: number): void {
    this.#held = Math.max(this.#held, tenure)
    if (this.#host !== null && this.#tenure <= tenure) this.#route.target = null
  }

  /** The tenure of this node accepts no more messages. */
  holdHere(): void {
    this.#held = Math.max(this.#held, this.#tenure)
    this.#route.target = null
  }

  /** The service has ended. */
  lost({ ref, reason }: Terminated): void {
    if (this.#route.target?.id !== ref.id) return
    this.#route.target = null
    this.#isCutOff = reason === 'node-down'
  }
}
