import type { Cbor, RefParts } from '../codec/cbor.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import type { LocalSystem } from '../system/local-system.ts'
import type { Peer, PeerEvent } from '../system/peers.ts'
import type { Admit } from './clients/admission.ts'
import type { Clients } from './clients/clients.ts'
import type { AnnouncedSettings } from './handshake/greeting.ts'
import type { Guard } from './handshake/proofs.ts'
import type { Traffic } from './peers/peer.ts'

/** The services that all parts of remoting share. A part that needs no other part takes this instead of `Remoting`. */
export interface RemotingContext {
  readonly node: LocalSystem
  readonly clients: Clients
  readonly settings: RemotingSettings
  readonly emit: (event: PeerEvent) => void
  readonly refTo: (parts: RefParts) => AnyRef
  /** The codec of the node. */
  readonly cbor: Cbor
  readonly traffic: Traffic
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
  /** Decides when a lost peer counts as down. Without a membership, the grace periods alone decide. */
  readonly judge: Judge
}

/** The part of a membership that the connections consult. */
export interface Judge {
  /** Whether it decides about this peer. */
  judges(peer: Peer): boolean
  /** The peer refuses this node permanently, as one that counts as down. */
  refusedBy(uid: string): void
  /** Another node looks for a way to this member. With links on demand, this node may have no link to it yet. */
  dialOnce?(uid: string): void
}
