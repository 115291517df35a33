import {
  type Actor,
  type ActorSystem,
  actor,
  alwaysResume,
  InvalidOptionError,
  type Protocol,
  protocol,
  type Ref,
  type Terminated,
} from '@troupe/core'
import { watchServices } from '@troupe/core/cluster'
import { checkOptions, is, SystemStoppedError } from '@troupe/core/internal/kernel'
import { checkSystem, warnLimited } from '@troupe/core/internal/operations'
import {
  type Adapter,
  type BroadcastFlags,
  type BroadcastOptions,
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
} from 'socket.io-adapter'
import { type Packed, pack, unpack } from './packing.ts'

export interface AdapterOptions {
  /** Separates Socket.IO applications that share a cluster. Default: none. */
  readonly name?: string
}

/** The parts of a Socket.IO namespace that the adapter reads. */
interface Namespace {
  readonly name: string
  readonly server: { readonly _opts?: { readonly connectionStateRecovery?: unknown } }
}

/**
 * Connects a Socket.IO server with the servers on all reachable nodes.
 *
 * ```ts
 * const io = new Server(3000, { adapter: createAdapter(system) })
 * ```
 * @returns the value for Socket.IO's option `adapter`. Socket.IO throws {@link InvalidOptionError} if it also has
 *   `connectionStateRecovery`
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function createAdapter(system: ActorSystem, options: AdapterOptions = {}): (namespace: object) => Adapter {
  checkSystem('createAdapter', system)
  checkOptions('createAdapter', options, { name: is.string })
  // biome-ignore lint/complexity/useArrowFunction: Socket.IO calls it with `new`
  return function (given) {
    const namespace = given as Namespace
    const recovery = namespace.server._opts?.connectionStateRecovery
    if (recovery) {
      const expected = 'omitted from the Socket.IO server options, because this adapter does not store packets'
      throw new InvalidOptionError('createAdapter', 'connectionStateRecovery', expected, recovery)
    }
    return new TroupeAdapter(namespace, system, options.name ?? '')
  }
}

/** Receives the messages for one namespace of one server. */
interface Inbox {
  deliver: (letter: Letter) => void
  ended: (notice: Terminated) => void
}

interface Letter {
  readonly from: Ref<Inbox>
  readonly message: Packed
}

type Outgoing = Parameters<ClusterAdapterWithHeartbeat['publish']>[0]
/** {@link BroadcastOptions} in a message. */
type Selection = { rooms: string[]; except: string[]; flags: BroadcastFlags }

/** Clients choose the names of dynamic namespaces, and every node stores each registration. */
const MAX_REGISTERED_NAME_LENGTH = 1_000
/** The longest delay of a timer. */
const NEVER_MS = 2 ** 31 - 1

/**
 * The adapter of one namespace. Socket.IO's base class does the requests and responses, and learns of other servers from
 * their heartbeats. Troupe already knows which nodes are reachable, so no heartbeat is sent: this class reports servers as
 * their inboxes come and go. The id of an inbox is the server's uid.
 */
class TroupeAdapter extends ClusterAdapterWithHeartbeat {
  readonly #system: ActorSystem
  readonly #namespace: string
  /** The inboxes of this namespace on the other reachable servers. */
  #peers = new Map<string, Ref<Inbox>>()
  /** Inboxes whose messages have overtaken their registration. They get responses too. */
  readonly #unlisted = new Map<string, Ref<Inbox>>()
  /** Null once the adapter is closed. */
  #inbox: Ref<Inbox> | null = null
  readonly #cleanups: (() => void)[] = []

  constructor(namespace: Namespace, system: ActorSystem, application: string) {
    super(namespace, { heartbeatInterval: NEVER_MS, heartbeatTimeout: Infinity })
    this.#system = system
    this.#namespace = namespace.name
    const id = JSON.stringify([application, namespace.name.slice(0, MAX_REGISTERED_NAME_LENGTH)])
    try {
      this.#join(protocol<Inbox>(`troupe.socket.io.${id}`))
    } catch (error) {
      this.close()
      // A client may create a dynamic namespace while the node stops. That namespace stays local.
      if (!(error instanceof SystemStoppedError)) throw error
    }
  }

  override broadcast(packet: unknown, options: BroadcastOptions): Promise<void> {
    const local = this.#share(options, (opts) => ({ type: MessageType.BROADCAST, data: { opts, packet } }))
    return super.broadcast(packet, local)
  }

  override addSockets(options: BroadcastOptions, rooms: string[]): Promise<void> {
    const local = this.#share(options, (opts) => ({ type: MessageType.SOCKETS_JOIN, data: { opts, rooms } }))
    return super.addSockets(local, rooms)
  }

  override delSockets(options: BroadcastOptions, rooms: string[]): Promise<void> {
    const local = this.#share(options, (opts) => ({ type: MessageType.SOCKETS_LEAVE, data: { opts, rooms } }))
    return super.delSockets(local, rooms)
  }

  override disconnectSockets(options: BroadcastOptions, close: boolean): Promise<void> {
    const local = this.#share(options, (opts) => ({ type: MessageType.DISCONNECT_SOCKETS, data: { opts, close } }))
    return super.disconnectSockets(local, close)
  }

  override close(): void {
    super.close()
    for (const cleanup of this.#cleanups.splice(0)) cleanup()
    if (this.#inbox !== null) void this.#system.stop(this.#inbox)
    this.#inbox = null
    this.#setPeers([])
  }

  protected override async doPublish(message: ClusterMessage): Promise<string> {
    if ('data' in message) this.#send([...this.#peers.values()], message)
    return ''
  }

  protected override async doPublishResponse(requester: string, response: ClusterResponse): Promise<void> {
    const inbox = this.#peers.get(requester) ?? this.#unlisted.get(requester)
    if (inbox !== undefined) this.#send([inbox], response)
  }

  /**
   * Sends an operation to the other servers. The base class would await that before it serves its own sockets, and
   * `io.emit(...)` followed by `socket.disconnect()` would lose the event.
   *
   * @returns the options for the local part of the operation
   */
  #share(options: BroadcastOptions, message: (opts: Selection) => Outgoing): BroadcastOptions {
    const { rooms, except = [], flags = {} } = options
    if (!flags.local) this.publish(message({ rooms: [...rooms], except: [...except], flags }))
    return { ...options, flags: { ...flags, local: true } }
  }

  #join(service: Protocol<Inbox>): void {
    const system = this.#system
    // An error in a listener of the application must not end the namespace.
    const inbox = system.spawn(this.#inboxActor(service), { supervise: alwaysResume })
    this.#inbox = inbox
    system.register(service, inbox)
    this.#cleanups.push(
      system.onStop('actors-stopped', 'socket.io', () => this.close()),
      watchServices(system, service, (refs) => this.#setPeers(refs.filter(({ id }) => id !== inbox.id))),
    )
  }

  #inboxActor(service: Protocol<Inbox>): Actor<Inbox> {
    return actor(service, (context) => ({
      deliver: ({ from, message }) => {
        const isListed = this.#peers.has(from.id)
        if (!isListed && !this.#unlisted.has(from.id)) {
          this.#unlisted.set(from.id, from)
          context.watch(from, 'ended')
        }
        try {
          this.onMessage({ ...(unpack(message) as ClusterMessage), uid: from.id })
        } finally {
          // The base class counts each sender as a server, and would wait for its responses.
          if (!this.#peers.has(from.id)) this.#report(MessageType.ADAPTER_CLOSE, from.id)
        }
      },
      ended: ({ ref }) => void this.#unlisted.delete(ref.id),
    }))
  }

  #setPeers(refs: readonly Ref<Inbox>[]): void {
    const before = this.#peers
    this.#peers = new Map(refs.map((ref) => [ref.id, ref]))
    for (const id of this.#peers.keys()) if (!before.has(id)) this.#report(MessageType.HEARTBEAT, id)
    for (const id of before.keys()) if (!this.#peers.has(id)) this.#report(MessageType.ADAPTER_CLOSE, id)
  }

  #report(type: MessageType.HEARTBEAT | MessageType.ADAPTER_CLOSE, uid: string): void {
    try {
      this.onMessage({ type, uid, nsp: this.#namespace })
    } catch (error) {
      // A server that leaves completes the requests that wait for it.
      this.#system.log.error('socket.io: a callback of serverSideEmit failed', error)
    }
  }

  /** Offers wait for a slow node, where tells would be dropped in a burst. The base class would hide any error. */
  #send(inboxes: readonly Ref<Inbox>[], message: ClusterMessage | ClusterResponse): void {
    const from = this.#inbox
    if (from === null || inboxes.length === 0) return
    const failed = (error: unknown): void =>
      warnLimited(this.#system, 'socket.io: a message was not sent to another node', error)
    try {
      const letter = { from, message: pack(message, this.uid) }
      for (const inbox of inboxes) inbox.offer('deliver', letter).catch(failed)
    } catch (error) {
      failed(error)
    }
  }
}
