import type { Cancellable } from '../../host/runtime.ts'
import { firstUidOf, type Peer } from '../../system/peers.ts'
import type { Connection } from '../handshake/connection.ts'
import type { LinkTerms } from '../handshake/greeting.ts'
import { DialBackoff, Reconnect } from '../handshake/retry.ts'
import type { Remoting } from '../remoting.ts'
import { Association } from './association.ts'

/** How long a node waits for a goodbye, in ms: for those of its peers when it stops, or for that of a member which others have seen stop. */
export const GOODBYE_MS = 500

/** The runs of other nodes: an association with each present one, and the uids of those that are down. */
export class PeerRuns {
  readonly book: PeerBook = new PeerBook()
  readonly backoff: DialBackoff
  readonly quarantine: Quarantine = new Quarantine()
  /** For associations without a connection. */
  readonly #reconnects = new Map<Association, Reconnect>()
  readonly #remoting: Remoting
  /** Number of connections so far. */
  #connections = 0
  /** Number of the last connection that began before {@link dropAll}. */
  #dropped = 0
  #closed = false

  constructor(remoting: Remoting) {
    this.#remoting = remoting
    this.backoff = new DialBackoff(remoting.node.runtime.clock, remoting.settings.reconnectMinMs)
  }

  /** The node is stopping, and begins no more associations. */
  get closed(): boolean {
    return this.#closed
  }

  /** The runs to which a connection is needed, but not open. */
  get missing(): readonly Peer[] {
    return Array.from(this.#reconnects.keys(), ({ peer }) => peer)
  }

  /** The number of a new connection. Numbers tell which of two runs is the later one. */
  nextConnection(): number {
    return ++this.#connections
  }

  /** The association with a run, which begins if there is none. @returns null for a run that is down */
  associationFor(uid: string, address: string): Association | null {
    const known = this.book.byUid(uid)
    if (known !== null) return known
    if (this.#closed || this.quarantine.has(uid)) return null
    const association = this.#associate({ uid, name: '', address })
    this.wantConnection(association)
    return association
  }

  /** A connection to that run is open. */
  open(peer: Peer, connection: Connection, terms: LinkTerms): Association {
    this.book.answersAt(peer.address, peer.uid, peer.address)
    for (const predecessor of this.book.othersAt(peer.address, peer.uid)) predecessor.end('node-restarted')
    const association = this.book.byUid(peer.uid) ?? this.#associate(peer)
    this.#reconnects.get(association)?.stop()
    this.#reconnects.delete(association)
    association.attach(connection, terms, peer)
    return association
  }

  /**
   * Whether a run ended before the present one at its address began, and is heard of only now. Two runs never exist at once, and each
   * existed after the beginning of the connection over which it was met. So the numbers of connections tell which is the later one.
   */
  isOver({ uid, address }: { readonly uid: string; readonly address: string }, over: Connection): boolean {
    return this.book.othersAt(address, uid).some(({ links }) => over.number <= links.lastMet)
  }

  declareDown(uid: string): void {
    const known = this.book.byUid(uid)
    if (known === null) this.quarantine.add(uid)
    else known.end('node-down')
  }

  /** Ends all associations, and accepts all nodes again. Clients stay down, so that each of them starts a new session. */
  dropAll(): void {
    this.#dropped = this.#connections
    // A listener may send to another node, which begins an association.
    for (let all = this.book.all; all.length > 0; all = this.book.all)
      for (const association of all) association.end('node-down')
    this.quarantine.clearNodes()
  }

  /** Whether this node has introduced itself over that connection with an earlier uid. */
  isDropped({ number }: Connection): boolean {
    return number <= this.#dropped
  }

  /** Sends a goodbye to all, and waits for theirs; but not for long, as a peer may be out of reach. */
  async leave(): Promise<void> {
    this.#closed = true
    const all = [...this.book.all]
    let limit: Cancellable | undefined
    const time = new Promise<void>((resolve) => {
      limit = this.#remoting.node.timers.after(GOODBYE_MS, resolve)
    })
    await Promise.race([Promise.all(all.map((association) => association.leave())), time])
    limit?.cancel()
    for (const association of all) association.endLeave()
  }

  /** Reconnects to a run whose connection is lost, or was never open. */
  wantConnection(association: Association): void {
    if (this.#closed || this.#reconnects.has(association)) return
    const reconnect = new Reconnect(this.#remoting, association)
    this.#reconnects.set(association, reconnect)
    reconnect.start()
    association.seekDetour()
  }

  /** A link to that run has ended after so long. */
  linkEnded({ peer }: Association, livedMs: number): void {
    for (const address of this.book.addressesOf(peer)) this.backoff.ended(address, livedMs)
  }

  /** An association is over. @param isDown whether its run is never accepted again */
  forget(association: Association, isDown: boolean): void {
    this.#reconnects.get(association)?.stop()
    this.#reconnects.delete(association)
    this.book.remove(association)
    if (isDown) this.quarantine.add(association.peer.uid, association.peer.role === 'client')
  }

  #associate(peer: Peer): Association {
    const association = new Association(this.#remoting, peer, this.#connections)
    this.book.add(association)
    return association
  }
}

/** Finds associations by uid and by address. */
export class PeerBook {
  readonly #byUid = new Map<string, Association>()
  /** Further addresses of peers, with their uids. */
  readonly #aliases = new Map<string, string>()
  /** Clients that have returned under another uid, by their own. */
  readonly #returned = new Map<string, Association>()

  get all(): Association[] {
    return [...this.#byUid.values()]
  }

  byUid(uid: string): Association | null {
    return this.#byUid.get(uid) ?? null
  }

  /** @param ownUid the `system.uid` of the client */
  byClient(ownUid: string): Association | null {
    return this.#returned.get(ownUid) ?? this.byUid(ownUid)
  }

  byAddress(address: string): Association | null {
    if (address === '') return null
    const alias = this.#aliases.get(address)
    if (alias !== undefined) return this.byUid(alias)
    for (const association of this.#byUid.values()) if (association.peer.address === address) return association
    return null
  }

  /** The other runs at an address. Refs from third nodes may have named several. */
  othersAt(address: string, uid: string): Association[] {
    return address === '' ? [] : this.all.filter(({ peer }) => peer.address === address && peer.uid !== uid)
  }

  /** All addresses of a peer; none if it only dials. */
  addressesOf({ uid, address }: Peer): readonly string[] {
    const addresses = address === '' ? [] : [address]
    for (const [alias, other] of this.#aliases) if (other === uid) addresses.push(alias)
    return addresses
  }

  add(association: Association): void {
    const { uid, role } = association.peer
    this.#byUid.set(uid, association)
    this.#aliases.delete(association.peer.address)
    if (role === 'client' && firstUidOf(uid) !== uid) this.#returned.set(firstUidOf(uid), association)
  }

  /** The peer `uid` has answered at `address`, and says that its own address is `own`. The address of another peer stays that peer's. */
  answersAt(address: string, uid: string, own: string): void {
    if (address !== own && this.byAddress(address)?.peer.address !== address) this.#aliases.set(address, uid)
    // Another peer may have answered there before.
    this.#aliases.delete(own)
  }

  /** The next dial of an address identifies its process again. */
  forgetAlias(address: string): void {
    this.#aliases.delete(address)
  }

  remove(association: Association): void {
    const { uid } = association.peer
    this.#byUid.delete(uid)
    if (this.#returned.get(firstUidOf(uid)) === association) this.#returned.delete(firstUidOf(uid))
    for (const [address, other] of this.#aliases) if (other === uid) this.#aliases.delete(address)
  }
}

/** Maximum of kept uids. Each is a run that has ended, so the oldest of so many will not return. */
const MOST = 10_000

/** The runs that count as down, and are rejected permanently. Only the last 10,000 nodes and 10,000 clients are remembered. */
export class Quarantine {
  readonly #nodes = new Set<string>()
  /** Kept apart: clients come and go by the thousand, and would drive out the nodes. */
  readonly #clients = new Set<string>()

  has(uid: string): boolean {
    return this.#nodes.has(uid) || this.#clients.has(uid)
  }

  add(uid: string, isClient = false): void {
    remember(isClient ? this.#clients : this.#nodes, uid)
  }

  lift(uid: string): void {
    this.#nodes.delete(uid)
    this.#clients.delete(uid)
  }

  clearNodes(): void {
    this.#nodes.clear()
  }
}

function remember(uids: Set<string>, uid: string): void {
  uids.add(uid)
  // Sets keep the order of insertion, so the first one is the oldest.
  if (uids.size > MOST) for (const oldest of uids) return void uids.delete(oldest)
}
