import { errorLeaving, type NoteRef, piecesLeaving, type RefParts } from '../../codec/cbor.ts'
import type { RefEncoder } from '../../codec/forms.ts'
import type { ActorRef, AnyRef } from '../../kernel/actor/ref.ts'
import type { LocalTarget } from '../../kernel/cell/cell-host.ts'
import { firstUidOf, type Peer } from '../../system/peers.ts'
import type { RemotingContext } from '../context.ts'
import type { To } from '../wire/envelopes.ts'

/** The uid of no actor. Messages to a ref with it are dead letters. */
export const NOBODY: number = -1

/** Maximum length of an actor's path that a client may send, in characters. Paths are kept with refs. */
const MAX_PATH = 1_024
const TOO_LONG = '/…'

/**
 * Limits the actors and refs that a peer may use. A node may use all, and a client its own and those that it was given.
 */
export class PeerScope implements RefEncoder {
  readonly #remoting: RemotingContext
  #peer: Peer
  /** Null for a node. It is kept before the peer is introduced, because it may be a client. */
  #given: GivenRefs | null

  constructor(remoting: RemotingContext, peer: Peer) {
    this.#remoting = remoting
    this.#peer = peer
    this.#given = new GivenRefs(peer.uid)
  }

  /** Sets the peer, which has introduced itself. */
  introduced(peer: Peer): void {
    this.#peer = peer
    this.#given = peer.role === 'client' ? (this.#given ?? new GivenRefs(peer.uid)) : null
    if (this.#given === null) return
    const { access, aliasOf, hiddenErrors } = this.#remoting.clients
    this.#given.note.noteError = hiddenErrors.messageInValue
    if (access.hasCallers) this.#given.note.aliasOf = aliasOf
  }

  /** Whether the peer is a client, or not introduced yet. */
  get isStranger(): boolean {
    return this.#given !== null
  }

  get peerUid(): string {
    return this.#peer.uid
  }

  /** Records the refs that the peer is given. Null for a node. */
  get note(): NoteRef | null {
    return this.#given === null ? null : this.#given.note
  }

  piecesOf(ref: ActorRef<never>): readonly unknown[] {
    return piecesLeaving(ref, this.note)
  }

  piecesOfError(error: Error): readonly unknown[] {
    return errorLeaving(error, this.note)
  }

  /** Finds an actor. A node reaches any by uid, and exposed ones by path. A client reaches by uid those that it was given. */
  readonly local = (to: To): LocalTarget | null => {
    const { node, settings } = this.#remoting
    const given = this.#given
    const isAllowed =
      typeof to === 'string'
        ? given === null && settings.exposed.has(to)
        : given === null || given.get({ nodeUid: node.uid, uid: to })
    return isAllowed ? node.local(to) : null
  }

  /**
   * Makes a ref. A client may send only its own refs and those that it was given: this node must not send, dial or
   * watch for an invented one.
   */
  readonly resolveRef = (parts: RefParts): AnyRef => {
    const { node, refTo } = this.#remoting
    if (this.#given === null) return refTo(parts)
    const path = parts.path.length > MAX_PATH ? TOO_LONG : parts.path
    // Refs by path lead to services of the runtime, which clients must not reach.
    const { uid, address } = this.#peer
    const isOwn = parts.nodeUid === firstUidOf(uid) && Number.isSafeInteger(parts.uid) && parts.uid > 0
    if (isOwn) return refTo({ ...parts, path, nodeUid: uid, address })
    return refTo(this.#given.get(parts) ?? { ...parts, path, nodeUid: node.uid, uid: NOBODY })
  }

  /** Name of a target, for reports. */
  nameOf(to: To): string {
    return typeof to === 'string' ? to : (this.#remoting.node.local(to)?.path ?? `#${to}`)
  }
}

/** Maximum of refs kept for one client; then the one that was given longest ago is forgotten. */
const MOST = 65_536

/** The refs that a client was given. Besides its own, it may use only these. */
export class GivenRefs {
  readonly #refs = new Map<string, RefParts>()
  readonly #client: string

  /** @param client its uid: its own refs need no record, and there may be any number */
  constructor(client: string) {
    this.#client = client
  }

  /** Records a ref that the client is given. */
  readonly note: NoteRef = (parts) => {
    if (parts.nodeUid === this.#client) return
    const key = keyOf(parts)
    // Maps keep the order of insertion, so a ref that is given again becomes the youngest.
    this.#refs.delete(key)
    this.#refs.set(key, parts)
    if (this.#refs.size > MOST) for (const oldest of this.#refs.keys()) return void this.#refs.delete(oldest)
  }

  /** The recorded ref with this identity. Its other fields come from the record, not from the client. */
  get(parts: Pick<RefParts, 'nodeUid' | 'uid'>): RefParts | null {
    return this.#refs.get(keyOf(parts)) ?? null
  }
}

function keyOf({ nodeUid, uid }: Pick<RefParts, 'nodeUid' | 'uid'>): string {
  return `${uid} ${nodeUid}`
}
