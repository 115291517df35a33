import type { Remoting } from '../../network/remoting.ts'
import type { Member } from '../../system/members.ts'
import type { Listing, Receptionist, RegistryTable } from '../../system/receptionist.ts'
import type { MemberChanges, RegistryRequest } from './member-table.ts'

/** In a cluster of up to this size a node follows all protocols, so that a first `findAll` is complete, as it is with gossip. */
const SMALL_CLUSTER = 50
/** A node that has looked up more protocols follows all, because each renewal carries the list. */
const MAX_FOLLOWED = 1_000

/** Writes the registrations of this node to the member table, and reads those of the protocols that this node has looked up. */
export class TableRegistry implements RegistryTable {
  readonly #receptionist: Receptionist
  readonly #remoting: Remoting
  readonly #renewSoon: () => void
  /** The protocols that this node has looked up, and those of them that it has not read yet, with the callbacks that wait for that. */
  readonly #followed = new Set<string>()
  readonly #unread = new Map<string, (() => void)[]>()
  #followsAll = false
  /** Whether this node follows all protocols, and has read them since it began to. */
  #knowsAll = false
  /** The protocols whose local registrations are not in the table yet, each with the number of its latest change. */
  readonly #unwritten = new Map<string, number>()
  #changes = 0
  #sentChanges = 0
  #replacesAll = false

  constructor(receptionist: Receptionist, remoting: Remoting, renewSoon: () => void) {
    this.#receptionist = receptionist
    this.#remoting = remoting
    this.#renewSoon = renewSoon
    // The system registers some of its own actors before it has a membership.
    for (const { protocol } of receptionist.listings) this.#unwritten.set(protocol, ++this.#changes)
  }

  lookedUp(protocol: string): void {
    if (this.#followed.has(protocol) || this.#unread.has(protocol)) return
    if (this.#followed.size <= MAX_FOLLOWED) this.#followed.add(protocol)
    if (this.#knowsAll) return
    this.#unread.set(protocol, [])
    this.#renewSoon()
  }

  whenRead(protocol: string, listener: () => void): boolean {
    this.lookedUp(protocol)
    return this.#unread.get(protocol)?.push(listener) !== undefined
  }

  changed(protocol: string): void {
    this.#unwritten.set(protocol, ++this.#changes)
    this.#renewSoon()
  }

  /** Sets the number of members. @returns whether this node must now read the whole table */
  resize(members: number): boolean {
    const followsAll = members <= SMALL_CLUSTER || this.#followed.size > MAX_FOLLOWED
    if (followsAll === this.#followsAll) return false
    this.#followsAll = followsAll
    this.#knowsAll = false
    if (!followsAll) this.#receptionist.retain(this.#followed)
    return followsAll
  }

  /** The table may have lost registrations of this node. */
  rewrite(): void {
    this.#replacesAll = true
    for (const { protocol } of this.#receptionist.listings) this.changed(protocol)
  }

  /** At most one request is in flight. */
  request(): RegistryRequest {
    this.#sentChanges = this.#changes
    return {
      registered: Array.from(this.#unwritten.keys(), (protocol) => ({
        protocol,
        // `toWire` also makes the actor reachable by its uid.
        actors: this.#receptionist
          .local(protocol)
          .map((ref) => ref.toWire())
          .map(([, , path, uid]) => [uid, path] as const),
      })),
      replacesAll: this.#replacesAll,
      followed: this.#followsAll ? null : [...this.#followed],
      // The others wait for the complete read.
      added: [...this.#unread.keys()].filter((protocol) => this.#followed.has(protocol)),
    }
  }

  /** @param memberOf finds a member that is not down */
  apply(request: RegistryRequest, changes: MemberChanges, memberOf: (uid: string) => Member | undefined): void {
    const receptionist = this.#receptionist
    this.#replacesAll = false
    for (const [protocol, change] of this.#unwritten) if (change <= this.#sentChanges) this.#unwritten.delete(protocol)
    const byNode = new Map<string, Listing[]>(changes.isComplete ? changes.members.map(({ uid }) => [uid, []]) : [])
    for (const { uid: nodeUid, protocol, actors } of changes.registrations) {
      const address = memberOf(nodeUid)?.address
      // The cluster may have outgrown a request for all protocols.
      if (address === undefined || !(this.#followsAll || this.#followed.has(protocol))) continue
      const refs = actors.map(([uid, path]) => this.#remoting.refTo({ address, nodeUid, path, uid }))
      if (byNode.get(nodeUid)?.push({ protocol, refs }) === undefined) byNode.set(nodeUid, [{ protocol, refs }])
    }
    byNode.delete(this.#remoting.node.uid)
    receptionist.batch(() => {
      for (const [uid, listings] of byNode)
        if (changes.isComplete) receptionist.replace(uid, listings)
        else for (const listing of listings) receptionist.set(uid, listing)
    })
    this.#knowsAll ||= this.#followsAll && changes.isComplete
    for (const protocol of this.#knowsAll ? [...this.#unread.keys()] : request.added) {
      const listeners = this.#unread.get(protocol)!
      this.#unread.delete(protocol)
      for (const listener of listeners) listener()
    }
  }
}
