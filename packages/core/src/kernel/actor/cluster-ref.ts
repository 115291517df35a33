import { ActorRef, type AnyRef } from './ref.ts'

/** A ref on the wire: the address and the uid of a node, and the path and the uid of an actor. */
type WireRef = [address: string, nodeUid: string, path: string, uid: number]

/** The node uid of a {@link ClusterRef} begins with it, and that of a node never does. */
const FAMILY = '@'
/** A uid that no actor has. */
const NO_UID = -1

/**
 * Base of refs to what a cluster has once, and each node finds by its name. Such a ref outlives all nodes: it can be sent to
 * others, and saved.
 */
export abstract class ClusterRef<P> extends ActorRef<P> {
  readonly address: string = ''
  readonly uid: number = 0
  abstract readonly family: string

  get nodeUid(): string {
    return FAMILY + this.family
  }

  override get id(): string {
    return this.path
  }

  toWire(): WireRef {
    return [this.address, this.nodeUid, this.path, this.uid]
  }

  /** The same for a client, which reaches actors of this node only. Without a front the client gets a dead ref. */
  toClient(): WireRef {
    return this.front()?.toWire() ?? ['', this.localUid, this.path, NO_UID]
  }

  /** An actor of this node that passes messages on; null if this node cannot do that. */
  protected abstract front(): ActorRef<never> | null

  /** The uid of this node. */
  protected abstract get localUid(): string
}

/** The cluster refs of one kind, as a node knows them. */
export interface Family {
  refTo(path: string): AnyRef
  /** The actor that runs a path on this node now; null if there is none, and for a path of another family. */
  actorAt(path: string): AnyRef | null
}

/** Makes the refs of each family that a node knows. */
export class ClusterRefs {
  readonly #families = new Map<string, Family>()

  /** @param name the part of a ref's `family` before the slash */
  add(name: string, family: Family): void {
    this.#families.set(FAMILY + name, family)
  }

  /** @returns null for a ref to an actor, and for a family that this node has not joined */
  find({ nodeUid, path }: { readonly nodeUid: string; readonly path: string }): AnyRef | null {
    if (!nodeUid.startsWith(FAMILY)) return null
    return this.#families.get(nodeUid.slice(0, nodeUid.indexOf('/')))?.refTo(path) ?? null
  }

  actorAt(path: string): AnyRef | null {
    for (const family of this.#families.values()) {
      const ref = family.actorAt(path)
      if (ref !== null) return ref
    }
    return null
  }
}
