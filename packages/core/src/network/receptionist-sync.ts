import { SharedPayload } from '../codec/encoded.ts'
import type { Cancellable } from '../host/runtime.ts'
import { actor } from '../kernel/actor/actor.ts'
import type { Actor, Context } from '../kernel/actor/context.ts'
import { type Protocol, protocol } from '../kernel/actor/protocol.ts'
import { type AnyRef, type Ref, remoteIdOf } from '../kernel/actor/ref.ts'
import { warnLimited } from '../system/actor-log.ts'
import type { Listing, Receptionist } from '../system/receptionist.ts'
import type { Access } from './clients/access.ts'
import { FromPeer } from './peers/peer.ts'

/** A message about the registrations of a node. Versions count its messages to one receiver, so that gaps show. */
interface Told {
  readonly node: string
  readonly version: number
}

/** All registrations of a node. */
interface All extends Told {
  readonly listings: readonly Listing[]
}

/** Changes of the registrations under one protocol. `removed` has ids. */
interface Change extends Told {
  readonly protocol: string
  readonly added: readonly AnyRef[]
  readonly removed: readonly unknown[]
}

/**
 * Synchronizes the receptionists of two nodes. Nodes reach it by its path, so their messages arrive as {@link FromPeer}.
 */
export interface ReceptionistSync {
  /** Replaces all that was known of the node's registrations. */
  replace: (all: All) => void
  /** Changes since the previous version. */
  update: (change: Change) => void
  /** The present version of the node, sent regularly to detect lost messages. */
  digest: (told: Told) => void
  /** Asks for all registrations, after a lost message. */
  again: (asking: { readonly node: string }) => void
  /** Whether an actor of this node is registered under a protocol now. Clients get no answer. */
  hasLocal: (protocol: string) => boolean | undefined
  /** A warning of a server for the log of its client. */
  warn: (warning: string) => void
  /** From this node only. */
  peerChanged: (change: PeerChange) => void
  /** From this node only: time for digests. */
  tick: () => void
}

/** A change of a peer's connection. A class, so that no message of another node can pass for one. */
export class PeerChange {
  readonly node: string
  /** The receptionist of the peer; null without a connection. */
  readonly sync: Ref<ReceptionistSync> | null
  /** Whether the peer is down for good, and its registrations are gone. */
  readonly down: boolean
  /** Whether it is a client, which is told of exposed protocols only. */
  readonly client: boolean

  constructor(node: string, sync: Ref<ReceptionistSync> | null, down: boolean, client: boolean) {
    this.client = client
    this.node = node
    this.sync = sync
    this.down = down
  }
}

export const ReceptionistSync: Protocol<ReceptionistSync> = protocol<ReceptionistSync>('troupe.receptionist')

export const RECEPTIONIST_NAME = 'receptionist'
export const RECEPTIONIST_PATH: string = `/system/${RECEPTIONIST_NAME}`

/** Which registrations other nodes are told of. */
interface Visibility {
  /** A client tells no other node. */
  readonly role: 'node' | 'client'
  /** Has the ids of the protocols that clients are told of. */
  readonly exposed: Pick<Access, 'has' | 'listeners'>
}

/** How often nodes compare versions, in ms, to detect messages that were lost without a lost connection. */
const DIGEST_MS = 10_000

/**
 * Sends changes of `receptionist` to every connected node, and applies theirs. Checks all that it gets. A lost update is detected
 * when the next one arrives, or within 10 s.
 */
export function receptionistSync(
  receptionist: Receptionist,
  node: { readonly uid: string },
  visibility: Visibility,
): Actor<ReceptionistSync> {
  return actor(ReceptionistSync, (context) => new Syncing(context, receptionist, node, visibility))
}

/** A message of a peer. Only `node` and `version` have been checked. */
interface Said {
  readonly node?: string
  readonly version?: number | undefined
  readonly listings?: unknown
  readonly protocol?: unknown
  readonly added?: unknown
  readonly removed?: unknown
}

class Syncing {
  readonly #context: Context<ReceptionistSync>
  readonly #receptionist: Receptionist
  readonly #node: { readonly uid: string }
  readonly #visibility: Visibility
  readonly #peers = new Map<string, PeerChange>()
  /** The last version sent to each node, and the last one received. Kept while a connection is lost. */
  readonly #told = new Map<string, number>()
  readonly #heard = new Map<string, number>()
  /** The first message to new clients, which is the same for all until a registration changes. */
  #greeting: SharedPayload<All> | null = null
  #digests: Cancellable | null = null

  constructor(
    context: Context<ReceptionistSync>,
    receptionist: Receptionist,
    node: { readonly uid: string },
    visibility: Visibility,
  ) {
    this.#context = context
    this.#receptionist = receptionist
    this.#node = node
    this.#visibility = visibility
    receptionist.onLocalChange = (protocol, added, removed) => {
      this.#greeting = null
      const ids = removed.map(remoteIdOf)
      for (const peer of this.#peers.values()) {
        if (!this.#isTold(peer, protocol)) continue
        peer.sync?.tell('update', { node: node.uid, version: this.#next(peer.node), protocol, added, removed: ids })
      }
    }
    const exposeChanged = (): void => {
      this.#greeting = null
      for (const peer of this.#peers.values()) if (peer.client) this.#tellAll(peer)
    }
    visibility.exposed.listeners.add(exposeChanged)
    context.onStop(() => {
      receptionist.onLocalChange = null
      visibility.exposed.listeners.delete(exposeChanged)
    })
  }

  replace(sent: unknown): void {
    const { node, version, listings } = this.#said(sent)
    if (node === undefined || version === undefined || !Array.isArray(listings)) return
    this.#heard.set(node, version)
    this.#receptionist.replace(node, listings.filter(isListing))
  }

  update(sent: unknown): void {
    const { node, version, protocol, added, removed } = this.#said(sent)
    if (node === undefined || version === undefined || typeof protocol !== 'string') return
    if (!Array.isArray(added) || !Array.isArray(removed)) return
    if (version !== (this.#heard.get(node) ?? -1) + 1) return void this.#ask(node)
    this.#heard.set(node, version)
    this.#receptionist.update(node, protocol, added, removed)
  }

  digest(sent: unknown): void {
    const { node, version } = this.#said(sent)
    if (node !== undefined && version !== undefined && version !== this.#heard.get(node)) this.#ask(node)
  }

  again(sent: unknown): void {
    const peer = this.#peers.get(this.#said(sent).node ?? '')
    if (peer !== undefined) this.#tellAll(peer)
  }

  hasLocal(sent: unknown): boolean | undefined {
    if (!(sent instanceof FromPeer) || typeof sent.payload !== 'string' || this.#peers.get(sent.uid)?.client)
      return undefined
    return this.#receptionist.local(sent.payload).length > 0
  }

  warn(sent: unknown): void {
    if (sent instanceof FromPeer && typeof sent.payload === 'string')
      warnLimited(this.#context, sent.payload, undefined, 'server')
  }

  peerChanged(change: PeerChange): void {
    if (!(change instanceof PeerChange)) return
    if (change.sync === null) this.#peers.delete(change.node)
    else {
      this.#peers.set(change.node, change)
      this.#tellAll(change)
    }
    if (change.down) this.#receptionist.replace(change.node, [])
    if (change.down) this.#forget(change.node)
    this.#plan()
  }

  tick(): void {
    for (const { node, sync, client } of this.#peers.values()) {
      if (!client) sync?.tell('digest', { node: this.#node.uid, version: this.#told.get(node) ?? 0 })
    }
  }

  /**
   * Checks the sender of a message. Returns an empty one if the peer speaks for another node, or if it has no connection:
   * registrations of a node that is down would never be removed.
   */
  #said(sent: unknown): Said {
    if (!(sent instanceof FromPeer) || !this.#peers.has(sent.uid)) return {}
    const said: Partial<Record<keyof Said, unknown>> = Object(sent.payload)
    if (said.node !== sent.uid) return {}
    const version = Number.isSafeInteger(said.version) ? Number(said.version) : undefined
    return { ...said, node: sent.uid, version }
  }

  #isTold(peer: PeerChange, protocol: string): boolean {
    const { role, exposed } = this.#visibility
    return role === 'node' && (!peer.client || exposed.has(protocol))
  }

  #tellAll(peer: PeerChange): void {
    if (this.#visibility.role === 'client') return
    const version = this.#next(peer.node)
    if (peer.client && version === 1) this.#greet(peer)
    else peer.sync?.tell('replace', this.#allFor(peer, version))
  }

  /** Encodes the first message once for all clients: ten thousand may connect at a time. */
  #greet(client: PeerChange): void {
    if (this.#greeting?.payload.node !== this.#node.uid) this.#greeting = new SharedPayload(this.#allFor(client, 1))
    const { payload } = this.#greeting
    this.#greeting.during(() => client.sync?.tell('replace', payload))
  }

  #allFor(peer: PeerChange, version: number): All {
    const listings = this.#receptionist.listings.filter(({ protocol }) => this.#isTold(peer, protocol))
    return { node: this.#node.uid, version, listings }
  }

  /** Asks a node for all its registrations, once for each gap. */
  #ask(node: string): void {
    if (this.#heard.get(node) !== ASKED) this.#peers.get(node)?.sync?.tell('again', { node: this.#node.uid })
    this.#heard.set(node, ASKED)
  }

  #next(node: string): number {
    const version = (this.#told.get(node) ?? 0) + 1
    this.#told.set(node, version)
    return version
  }

  #forget(node: string): void {
    this.#told.delete(node)
    this.#heard.delete(node)
  }

  #plan(): void {
    if (this.#peers.size === 0) {
      this.#digests?.cancel()
      this.#digests = null
    } else if (this.#visibility.role === 'node') this.#digests ??= this.#context.every(DIGEST_MS, 'tick')
  }
}

/** The version of a node that has been asked for all its registrations. */
const ASKED = -2

function isListing(value: unknown): value is Listing {
  if (typeof value !== 'object' || value === null) return false
  return 'protocol' in value && typeof value.protocol === 'string' && 'refs' in value && Array.isArray(value.refs)
}
