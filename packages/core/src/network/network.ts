import type { RefParts } from '../codec/cbor.ts'
import { InvalidOptionError } from '../host/errors.ts'
import type { AnyRef, Ref } from '../kernel/actor/ref.ts'
import type { Revoked } from '../kernel/ask/caller.ts'
import type { LocalSystem } from '../system/local-system.ts'
import type { Census, Member } from '../system/members.ts'
import { NO_NETWORK, type Outside } from '../system/outside.ts'
import type { Peer, PeerEvent, RemoteStats } from '../system/peers.ts'
import { type ClientSettings, Clients } from './clients/clients.ts'
import type { Judge, RemotingSettings } from './context.ts'
import { digestOfSecret } from './handshake/proofs.ts'
import {
  PeerChange,
  RECEPTIONIST_NAME,
  RECEPTIONIST_PATH,
  type ReceptionistSync,
  receptionistSync,
} from './receptionist-sync.ts'
import { Remoting } from './remoting.ts'
import type { CertificateRefusal } from './transport/certificate-refusals.ts'
import type { Transport } from './transport/transport.ts'
import { Feature } from './wire/dialect.ts'

/** The checked options of `createSystem` that a network needs, with or without a transport. */
interface NetworkSettings extends ClientSettings {
  readonly cluster: string
  readonly seeds: readonly string[]
  /** Null unless the seeds are looked up. */
  readonly discovery: object | null
}

/** The members of a cluster, by gossip or from a table. The layer `cluster` has both. */
export interface MemberSource extends Judge {
  readonly members: readonly Member[]
  /** Whether the members miss that node. */
  misses(uid: string): boolean
  peerChanged(event: PeerEvent): void
  /** With a table: whether that node is dialled on demand. */
  canDial?(uid: string): boolean
  /** With gossip. Null until this node is up. */
  census?(): Census | null
  /** With gossip: the node has declared a store. */
  stakeChanged?(): void
}

/** The clients, connections and members of one node. A node without a transport has one too, because it may serve HTTP. */
export class Network implements Outside {
  readonly clients: Clients
  /** The key that a client's uid is derived from; null for a node. */
  readonly clientKey: string | null
  /** The name of this node's cluster, and digests of its secrets. */
  readonly credentials: { readonly cluster: string; readonly secrets: readonly string[] }
  address = ''
  membership: MemberSource | null = null
  /** Closes the connections, and first whatever would open new ones. */
  close: () => Promise<void> = NO_NETWORK.close
  /** Whether this node has opened a store. It is never reset. */
  hasStore = false
  /** Whether this node holds replicas, or runs entities. It is never reset. */
  holdsData = false
  readonly #node: LocalSystem
  readonly #seeds: readonly string[]
  readonly #hasSeeds: boolean
  readonly #receptionist: Ref<ReceptionistSync>
  /** Null without a transport. */
  #remoting: Remoting | null = null

  constructor(node: LocalSystem, settings: NetworkSettings, clientKey: string | null) {
    this.#node = node
    this.#seeds = settings.seeds
    this.#hasSeeds = settings.seeds.length > 0 || settings.discovery !== null
    this.clientKey = clientKey
    this.credentials = { cluster: settings.cluster, secrets: settings.secrets.map(digestOfSecret) }
    this.clients = new Clients(node, settings)
    const sync = receptionistSync(node.registry, node, { role: settings.role, exposed: this.clients.access })
    this.#receptionist = node.spawnInternal(sync, RECEPTIONIST_NAME)
  }

  /** Starts the transport. @param onEvent called for each event of a connection, before the system's listeners */
  async listen(
    transport: Transport,
    terms: Omit<RemotingSettings, 'clientKey' | 'judge' | 'notify'>,
    onEvent: (event: PeerEvent) => void,
  ): Promise<Remoting> {
    const settings: RemotingSettings = {
      ...terms,
      clientKey: this.clientKey,
      notify: (client, warning) =>
        void remoting.serviceOf<ReceptionistSync>(client, RECEPTIONIST_PATH).tell('warn', warning),
      judge: {
        judges: (peer) => this.membership?.judges(peer) ?? false,
        refusedBy: (uid) => this.membership?.refusedBy(uid),
        dialOnce: (uid) => this.membership?.dialOnce?.(uid),
      },
    }
    const remoting: Remoting = new Remoting(this.#node, this.clients, transport, settings, (event) => {
      const change = peerChange(event, remoting)
      if (change !== null) this.#receptionist.tell('peerChanged', change)
      onEvent(event)
      this.#node.peerChanged(event)
      this.membership?.peerChanged(event)
    })
    this.address = await listen(remoting, transport)
    this.#remoting = remoting
    return remoting
  }

  // For the system

  get hasTransport(): boolean {
    return this.#remoting !== null
  }

  get peers(): readonly Peer[] {
    return this.#remoting?.peers ?? []
  }

  get members(): readonly Member[] {
    return this.membership?.members ?? []
  }

  /** Whether that node is connected or is dialled on demand, and the members do not miss it. */
  isReachable(uid: string): boolean {
    if (uid === this.#node.uid) return true
    const hasWay = this.#remoting?.connectedPeer(uid) != null || this.membership?.canDial?.(uid) === true
    return hasWay && this.membership?.misses(uid) !== true
  }

  get isolation(): string | null {
    if (this.#remoting === null) return NO_NETWORK.isolation
    if (this.hasMemberTable || this.peers.some(({ role }) => role !== 'client')) return null
    const failure = this.clientKey === null ? null : this.#remoting.dialer.lastFailure
    return `this system is not connected to any other node: ${failure ?? (this.#hasSeeds ? SEEDS_SILENT : NO_SEEDS)}`
  }

  connect(address: string, timeoutMs: number): Promise<Peer> {
    return (this.#remoting ?? NO_NETWORK).connect(address, timeoutMs)
  }

  revoke(caller: Revoked): Promise<void> {
    return this.clients.revoke(caller)
  }

  refTo(parts: RefParts): AnyRef | null {
    return this.#remoting?.refTo(parts) ?? null
  }

  stats(): RemoteStats | null {
    return this.#remoting?.stats() ?? null
  }

  finishSending(): Promise<unknown> | null {
    return this.#remoting?.finishSending() ?? null
  }

  stopped(): void {
    this.clients.close()
  }

  // The node's place in its cluster

  /** Whether it was meant to join other nodes, but is no member. Data that it keeps is then invisible to them. */
  get isOutsider(): boolean {
    return (this.#hasSeeds || this.clientKey !== null) && this.members.length === 0 && this.address === ''
  }

  /** Whether it is the only member of its cluster, although its seeds list other nodes. */
  get missesSeeds(): boolean {
    return this.members.length === 1 && this.#seeds.some((seed) => seed !== this.address)
  }

  /** Whether a database lists the members. Then links open on demand, and a message to every node is expensive. */
  get hasMemberTable(): boolean {
    return this.#node.registry.table !== null
  }

  /** Whether this member continues under a new uid when it is marked as down. */
  get rejoinsWhenDown(): boolean {
    return this.hasStore || !this.#node.exitsWhenDown
  }

  /** The node has a store, so it rejoins when it is marked as down. Unless it holds data, its vote only breaks ties. */
  declareStore(holdsData: boolean): void {
    if (holdsData ? this.holdsData : this.hasStore) return
    this.hasStore = true
    this.holdsData = holdsData
    this.membership?.stakeChanged?.()
  }

  /** Null until this node is up, and unless the members gossip. */
  census(): Census | null {
    return this.membership?.census?.() ?? null
  }

  /** Ends the run of another node for this one. With gossip, that marks it as down in the whole cluster. */
  declareDown(uid: string): void {
    this.#remoting?.declareDown(uid)
  }

  // Links

  get certificateRefusals(): readonly CertificateRefusal[] {
    return this.#remoting?.dialer.certificateRefusals ?? []
  }

  /** The part of the longest round trip to another node that constant waits do not allow for, in ms. O(peers). */
  get lagMs(): number {
    return this.#remoting?.lagMs ?? 0
  }

  /** The size of the largest message to another node. */
  get messageBytes(): number {
    return this.#remoting?.settings.dialect.messageBytes ?? Number.POSITIVE_INFINITY
  }

  /** Names a broken or slow link that explains a timeout; null if there is none. @param uid the only member that matters */
  linkTrouble(uid?: string): string | null {
    // A member of a table is running while it renews its lease. With gossip, it is while any member reaches it.
    const isRunning = ({ state, reachable }: Member): boolean => state !== 'down' && (reachable || this.hasMemberTable)
    const running = this.members.filter((one) => isRunning(one) && (uid ?? one.uid) === one.uid)
    return this.#remoting?.troubleWith(running) ?? null
  }

  /** Whether this node has a link to that one without the feature `waitReports`, which nodes have since 0.4.0. */
  lacksWaitReports(uid: string): boolean {
    return this.#remoting?.runs.book.byUid(uid)?.link?.has(Feature.waitReports) === false
  }
}

const NO_SEEDS = 'set `seeds`, or call `system.connect(address)`'
const SEEDS_SILENT = 'none of its `seeds` has answered; check that they are running at these addresses'

/** Transports that a system has used. They keep state of it, so no other system can use them. */
const taken = new WeakSet<Transport>()

/** @returns the address of the node */
async function listen(remoting: Remoting, transport: Transport): Promise<string> {
  if (taken.has(transport)) {
    const expected = 'a new transport, because another system has already used this one'
    throw new InvalidOptionError('createSystem', 'transport', expected, transport)
  }
  taken.add(transport)
  try {
    return await remoting.listen()
  } catch (error) {
    // The caller may try again when the port is free.
    taken.delete(transport)
    throw error
  }
}

/** Converts an event for the receptionist; null if it does not need it. */
function peerChange(event: PeerEvent, remoting: Remoting): PeerChange | null {
  if (event.type !== 'peer-up' && event.type !== 'peer-lost' && event.type !== 'peer-down') return null
  const { peer, type } = event
  // The table has the registrations of its members.
  if (remoting.isTableMember(peer)) return null
  const sync = type === 'peer-up' ? remoting.serviceOf<ReceptionistSync>(peer, RECEPTIONIST_PATH) : null
  return new PeerChange(peer.uid, sync, type === 'peer-down', peer.role === 'client')
}
