import type { Cbor, RefParts } from '../codec/cbor.ts'
import type { TaskContext } from '../host/isolation.ts'
import type { ClusterRefs } from '../kernel/actor/cluster-ref.ts'
import type { ActorRef, AnyRef } from '../kernel/actor/ref.ts'
import type { CellHost, LocalTarget } from '../kernel/cell/cell-host.ts'
import type { Access } from './clients/access.ts'
import type { Admit } from './clients/admission.ts'
import type { HiddenErrors } from './clients/hidden-errors.ts'
import type { RateLimits } from './clients/rate-limit.ts'
import type { AnnouncedSettings } from './handshake/greeting.ts'
import type { Guard } from './handshake/proofs.ts'
import type { Peer, PeerEvent, Traffic } from './peers/peer.ts'
import type { To } from './wire/envelopes.ts'

/** The services that all parts of remoting share. A part that needs no other part takes this instead of `Remoting`. */
export interface RemotingContext {
  readonly node: RemotingHost
  readonly settings: RemotingSettings
  readonly emit: (event: PeerEvent) => void
  readonly refTo: (parts: RefParts) => AnyRef
  /** The codec of the node. */
  readonly cbor: Cbor
  readonly traffic: Traffic
}

/** The node that remoting connects with others. */
export interface RemotingHost extends CellHost {
  readonly name: string
  /** The key that the uid of a client is made of; null for a node. */
  readonly clientKey: string | null
  readonly taskContext: TaskContext
  readonly cbor: Cbor
  readonly clusterRefs: ClusterRefs
  readonly access: Access
  readonly hiddenErrors: HiddenErrors
  /** Stands for the address of a node towards callers. */
  readonly aliasOf: (address: string) => string
  /** Null without a rate limit. */
  readonly rates: RateLimits | null
  /** Logs that a function of the user has failed, at a decreasing rate. */
  threw(line: string, error: unknown): void
  renewUid(): void
  local(to: To): LocalTarget | null
  ownRef(uid: number, path: string): ActorRef<never>
  whyStopped(message: string): Error | undefined
  readonly isStopping: boolean
}

/** Options of the connections of a node, checked. */
export interface RemotingSettings extends AnnouncedSettings {
  readonly admit?: Admit | undefined
  /** The token that this system sends as a client. */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>) | undefined
  /** Secrets that let in clients only. */
  readonly clientSecrets: readonly Uint8Array[]
  /** Makes a client log a warning. */
  readonly notify: (client: Peer, warning: string) => void
  /** The largest message that a client may send. */
  readonly clientMessageBytes: number
  /** Memory for all clients together; then the client with most of it is closed. */
  readonly clientMemoryBytes: number
  readonly heartbeatMs: number
  readonly handshakeTimeoutMs: number
  /** Checks the secrets of new links; null where there are none. */
  readonly guard: Guard | null
  /** Links accepted whose other side is still introducing itself. */
  readonly maxPendingHandshakes: number
  /** Paths that others may name without having been given a ref. */
  readonly exposed: ReadonlySet<string>
  /** How long a node that has lost its connection is waited for, in ms. */
  readonly disconnectGraceMs: number
  /** The same for clients. */
  readonly clientGraceMs: number
  readonly reconnectMinMs: number
  /** A link to a member of the same table closes after this time without a message. Null without a member table. */
  readonly idleLinkMs: number | null
  /** The membership, which decides when a lost peer counts as down. Null: the grace periods alone decide. */
  readonly judge: {
    /** Whether it decides about this peer. */
    judges(peer: Peer): boolean
    /** The peer refuses this node permanently, as one that counts as down. */
    refusedBy(uid: string): void
    /** Another node looks for a way to this member. With links on demand, this node may have no link to it yet. */
    dialOnce(uid: string): void
  } | null
}
