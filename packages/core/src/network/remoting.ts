import type { Cbor, RefParts } from '../codec/cbor.ts'
import { SystemStoppedError } from '../host/errors.ts'
import type { AnyRef, Ref } from '../kernel/actor/ref.ts'
import type { Revoked } from '../kernel/ask/caller.ts'
import type { LocalSystem } from '../system/local-system.ts'
import { firstUidOf, type Peer, type PeerEvent, type RemoteStats } from '../system/peers.ts'
import { isRevoked } from './clients/admission.ts'
import type { Clients } from './clients/clients.ts'
import type { Session } from './clients/session.ts'
import { RevokedClients } from './clients/sign-in.ts'
import type { RemotingContext, RemotingSettings } from './context.ts'
import { Tunnels } from './detours/tunnels.ts'
import { Acceptor } from './handshake/accept.ts'
import { Connection } from './handshake/connection.ts'
import { Dialer } from './handshake/dial.ts'
import { Introductions } from './handshake/greeting.ts'
import { Reconciliation } from './handshake/reconciliation.ts'
import { Connecting, Seeds } from './handshake/retry.ts'
import { ClientLoad } from './inbound/credit.ts'
import { OpenFrames } from './outbound/next-frame.ts'
import { WaitGraph } from './outbound/wait-graph.ts'
import { type Association, ClientMemory } from './peers/association.ts'
import { linkTrouble } from './peers/link-trouble.ts'
import { Traffic } from './peers/peer.ts'
import { RemoteRef } from './peers/remote-ref.ts'
import { PeerRuns } from './peers/runs.ts'
import { NOBODY } from './peers/scope.ts'
import type { Link, Transport } from './transport/transport.ts'
import { FINISH_FACTOR, POLL_MS, PROGRESS_BYTES, TRIFLE_BYTES, unfinishedWarning } from './wire/budget.ts'
import { clientLimits, type WireLimits } from './wire/dialect.ts'

/**
 * Connects one node with others: dials and accepts links, keeps its seeds connected, and makes remote refs. Its parts know it, and
 * reach each other through it.
 */
export class Remoting implements RemotingContext {
  readonly node: LocalSystem
  readonly clients: Clients
  readonly cbor: Cbor
  readonly settings: RemotingSettings
  readonly emit: (event: PeerEvent) => void
  readonly introductions: Introductions
  readonly runs: PeerRuns
  readonly dialer: Dialer
  readonly tunnels: Tunnels = new Tunnels(this)
  readonly reconciliation: Reconciliation = new Reconciliation(this)
  readonly traffic: Traffic = new Traffic()
  readonly openFrames: OpenFrames = new OpenFrames()
  readonly waitGraph: WaitGraph = new WaitGraph()
  readonly clientLimits: WireLimits
  readonly clientMemory: ClientMemory
  readonly clientLoad: ClientLoad
  /** Whether clients have a `Session`. */
  readonly screensClients: boolean
  /** The sessions that have a caller. A client that has said goodbye stays here until its connection ends, because it may still tell. */
  readonly sessions: Set<Session> = new Set()
  readonly revokedClients: RevokedClients = new RevokedClients()
  readonly #transport: Transport
  readonly #acceptor: Acceptor
  readonly #seeds: Seeds
  /** Pending calls of `connect`. */
  readonly #connecting = new Set<Connecting>()
  readonly #tableMembers = new WeakSet<Peer>()

  constructor(
    node: LocalSystem,
    clients: Clients,
    transport: Transport,
    settings: RemotingSettings,
    emit: (event: PeerEvent) => void,
  ) {
    this.node = node
    this.clients = clients
    this.cbor = node.cbor
    this.settings = settings
    this.emit = emit
    this.introductions = new Introductions(node, settings)
    this.runs = new PeerRuns(this)
    this.dialer = new Dialer(transport, this)
    this.clientLimits = clientLimits(settings.dialect, settings.clientMessageBytes)
    this.clientMemory = new ClientMemory(settings.clientMemoryBytes, this.traffic)
    this.clientLoad = new ClientLoad(settings.clientMemoryBytes)
    this.screensClients = clients.rates !== null || clients.access.isRestricted
    this.#transport = transport
    this.#acceptor = new Acceptor(this)
    this.#seeds = new Seeds(this)
  }

  /** @returns the address of this node; an empty string if it only dials */
  async listen(): Promise<string> {
    const address = await this.#transport.listen(
      (link) => this.accept(link),
      this.node.runtime,
      (line) => this.node.logger('/').warn(line),
    )
    return address ?? ''
  }

  /** Lets the other side of a new link introduce itself. */
  accept(link: Link): void {
    this.#acceptor.accept(new Connection(link, this))
  }

  /** Connects to these addresses, again after each lost connection, until it is called with others or the node stops. */
  followSeeds(addresses: readonly string[]): void {
    this.#seeds.follow(addresses.filter((seed) => seed !== this.node.address))
  }

  /** Also connects to these addresses, until it is called with others. */
  followFormerMembers(addresses: readonly string[]): void {
    this.#seeds.followFormer(addresses.filter((address) => address !== '' && address !== this.node.address))
  }

  /** The addresses that are listed or were found, except that of this node. */
  get seeds(): readonly string[] {
    return this.#seeds.configured
  }

  /** The seeds that are connected, or whose first dial has not ended. */
  get unfailedSeeds(): readonly string[] {
    return this.#seeds.unfailed
  }

  /** Whether `address` leads to this node. */
  isSelf(address: string): boolean {
    return address === this.node.address || this.#seeds.isSelf(address)
  }

  get peers(): readonly Peer[] {
    return this.runs.book.all.flatMap(({ peer, link }) => {
      if (link === null) return []
      const { via } = link.connection
      return via === null ? peer : { ...peer, via }
    })
  }

  /** The connected peer at an address; null if there is none. */
  peerAt(address: string): Peer | null {
    const known = this.runs.book.byAddress(address)
    return known?.connected ? known.peer : null
  }

  /** The connected peer with that uid; null if there is none. */
  connectedPeer(uid: string): Peer | null {
    const known = this.runs.book.byUid(uid)
    return known?.connected ? known.peer : null
  }

  /** The largest lag of the links to other nodes. @see lagOf */
  get lagMs(): number {
    return this.runs.book.all.reduce((most, { link }) => Math.max(most, link?.lagMs ?? 0), 0)
  }

  /** @see linkTrouble */
  troubleWith(nodes: readonly { readonly uid: string; readonly name: string }[]): string | null {
    const peers = nodes.flatMap(({ uid, name }) => {
      const association = this.runs.book.byUid(uid)
      return association === null ? [] : [[name, association] as const]
    })
    return linkTrouble(this.node.name, peers, this.node.runtime.clock.now())
  }

  stats(): RemoteStats {
    const { sent, received } = this.traffic
    let queued = 0
    let queuedBytes = 0
    for (const { queued: waiting } of this.runs.book.all) {
      queued += waiting.messages
      queuedBytes += waiting.bytes
    }
    return { sent, received, queued, queuedBytes }
  }

  async connect(address: string, timeoutMs: number): Promise<Peer> {
    const stopped = this.stoppedError(address)
    if (stopped !== null) throw stopped
    const connecting = new Connecting(this, address, timeoutMs)
    this.#connecting.add(connecting)
    try {
      const peer = await connecting.done
      if (this.settings.role === 'client') this.#seeds.keep(address)
      return peer
    } finally {
      this.#connecting.delete(connecting)
    }
  }

  /** Makes a ref that works on this node. A field, so that it can be passed on alone. */
  readonly refTo = ({ address, nodeUid, path, uid }: RefParts): AnyRef => {
    if (firstUidOf(nodeUid) !== this.node.firstUid)
      return (
        this.node.clusterRefs.find({ nodeUid, path }) ?? new RemoteRef<never>(this, { address, nodeUid, path, uid })
      )
    // A ref by path reaches only the actors that messages by path reach.
    return this.node.ownRef(uid === 0 && !this.settings.exposed.has(path) ? NOBODY : uid, path)
  }

  /** A ref to the service at `path` of a peer. */
  serviceOf<P>({ address, uid }: Peer, path: string): Ref<P> {
    return new RemoteRef<P>(this, { address, nodeUid: uid, path, uid: 0 })
  }

  /** Connects to a node or stays connected, unless it counts as down. @returns whether it does not */
  wantPeer(uid: string, address: string): boolean {
    const association = this.runs.associationFor(uid, address)
    association?.want()
    return association !== null
  }

  /** Whether a peer has introduced itself as a member of the same table as this node. */
  isTableMember(peer: Peer): boolean {
    return this.#tableMembers.has(peer)
  }

  declareDown(uid: string): void {
    this.runs.declareDown(uid)
  }

  /** Ends all associations, forgets which nodes are down, and continues under a new uid. */
  rejoin(): void {
    this.runs.dropAll()
    this.node.renewUid()
    this.#seeds.retry()
  }

  /** Ends the sessions for which `admit` was called until that time, in ms of the clock. O(sessions). */
  revoke(revoked: Revoked, atMs: number): void {
    this.#acceptor.revoke(revoked, atMs)
    for (const session of this.sessions)
      if (session.admittedMs <= atMs && isRevoked(session.caller!, revoked)) session.revoke()
  }

  /** Sends the messages that a goodbye would leave behind. @returns null if there are none */
  finishSending(): Promise<unknown> | null {
    const behind = this.runs.book.all.filter(needsFinishing)
    return behind.length === 0 ? null : Promise.all(behind.map((one) => finishSending(one, this.node)))
  }

  async close(): Promise<void> {
    this.#seeds.stop()
    const left = this.runs.leave()
    for (const connecting of this.#connecting) connecting.fail(this.stoppedError('another node')!)
    await left
    await this.#transport.close()
  }

  /** The error of a dial to `address` once this node is stopping; null until then. */
  stoppedError(address: string): SystemStoppedError | null {
    return this.runs.closed ? new SystemStoppedError(this.node.name, `connect to ${address}`) : null
  }

  /**
   * Warns once of each node if only one of the two is a member: they would wait for each other in vain.
   *
   * @param theirs the rules of its membership; empty if it has none
   */
  checkMembership(peer: Peer, theirs: string): void {
    const { uid, name, address } = peer
    const { role, rules, idleLinkMs } = this.settings
    if (idleLinkMs !== null && theirs === rules) this.#tableMembers.add(peer)
    const isMember = theirs !== ''
    if (role === 'client' || isMember === (rules !== null) || (this.runs.book.byUid(uid)?.links.epoch ?? 0) > 0) return
    const other = address === '' ? name : `${name} at ${address}`
    const who = isMember
      ? `${other} has the "membership" option, but this node does not`
      : `${other} lacks the "membership" option`
    this.node
      .logger('/')
      .warn(`${who}: the nodes are connected but do not form a cluster; set membership on all nodes or on none`)
  }
}

/** Whether a goodbye to that peer would leave messages behind. */
function needsFinishing({ link, sender, isConnecting }: Association): boolean {
  if (link === null) return isConnecting && sender.queued.messages > 0
  return sender.usedBytes + sender.keptBytes > TRIFLE_BYTES
}

/**
 * Sends the waiting messages to a peer before this node stops. Resolves when the peer has them, its link is lost, or the time is over.
 * It is over after `stopTimeoutMs` without progress.
 */
async function finishSending(association: Association, node: LocalSystem): Promise<void> {
  const { timers, stopTimeoutMs } = node
  const { sender } = association
  const endMs = timers.nowMs() + FINISH_FACTOR * stopTimeoutMs
  let progressMs = timers.nowMs()
  const hasTime = (): boolean => timers.nowMs() < Math.min(endMs, progressMs + stopTimeoutMs)
  const poll = (): Promise<void> => new Promise((resolve) => void timers.after(POLL_MS, resolve))

  while (association.isConnecting && hasTime()) await poll()
  const { link, peer } = association
  if (link === null) return
  sender.finish()
  let { takenBytes } = link
  while (association.link === link && !sender.hasFinished) {
    if (!hasTime()) return void node.logger('/').warn(unfinishedWarning(peer.name))
    await poll()
    if (link.takenBytes - takenBytes < PROGRESS_BYTES) continue
    takenBytes = link.takenBytes
    progressMs = timers.nowMs()
  }
}
