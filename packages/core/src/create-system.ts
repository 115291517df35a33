import { SeedSearch } from './cluster/discovery/seed-search.ts'
import { type MembershipSettings, membershipRules } from './cluster/membership/options.ts'
import { MEMBERSHIP_PATH, MembershipService } from './cluster/membership/service.ts'
import { TableMembership } from './cluster/membership/table-membership.ts'
import { InvalidOptionError } from './host/errors.ts'
import { Guard } from './network/handshake/proofs.ts'
import type { Peer, PeerEvent } from './network/peers/peer.ts'
import { Remoting } from './network/remoting.ts'
import type { Transport } from './network/transport/transport.ts'
import { DIALECT, type Dialect, Feature } from './network/wire/dialect.ts'
import type { ActorSystem } from './system/actor-system.ts'
import { mustBeAwaited } from './system/awaited.ts'
import { LocalSystem } from './system/local-system.ts'
import type { Member } from './system/members.ts'
import { PeerChange, RECEPTIONIST_PATH, type ReceptionistSync } from './system/receptionist-sync.ts'
import { type CreateSystemOptions, checkSystemOptions, type Settings } from './system-options.ts'

/**
 * Starts a node.
 *
 * @returns resolves once its transport listens; the node connects to its `seeds` in the background
 * @throws {UnknownOptionError | InvalidOptionError} for invalid options
 * @throws {OpenListenerError} when its transport accepts connections from anybody, and there is no `secret`
 * @throws {AddressInUseError | ListenError} when the transport cannot listen on its address
 */
export function createSystem(options: CreateSystemOptions): Promise<ActorSystem> {
  return mustBeAwaited('createSystem', createSystemSpeaking(options, DIALECT))
}

/** Starts a node that speaks the protocol of another version, for tests of clusters with several versions. */
export async function createSystemSpeaking(options: CreateSystemOptions, dialect: Dialect): Promise<ActorSystem> {
  const settings = checkSystemOptions(options)
  const { transport, seeds, discovery, membership } = settings
  if (transport === undefined) {
    if (seeds.length > 0 || discovery !== null)
      throw new InvalidOptionError('createSystem', 'seeds', 'used together with a transport', options.seeds)
    if (membership !== null)
      throw new InvalidOptionError('createSystem', 'membership', 'used together with a transport', options.membership)
  }
  if (membership?.table !== undefined && (seeds.length > 0 || discovery !== null))
    throw new InvalidOptionError(
      'createSystem',
      'seeds',
      'omitted when membership is stored in a database',
      options.seeds,
    )
  const system = new LocalSystem(settings)
  // The node's sockets outlive the request that starts it.
  if (transport !== undefined) await system.taskContext.start(() => connect(system, transport, settings, dialect))
  else acceptRevocations(system, null)
  system.shutdown.onSignals(settings.stopOnSignals)
  return system
}

/** Connects a node with its transport, and starts its membership and its search for seeds if it has them. */
async function connect(system: LocalSystem, transport: Transport, settings: Settings, dialect: Dialect): Promise<void> {
  const { secrets, clientSecrets, membership, discovery } = settings
  const { cbor, runtime } = system
  // Both need the node's address, and are made before the first connection.
  let members: MembershipService | TableMembership | null = null
  let search: SeedSearch | null = null
  const known = { nodes: secrets, clients: clientSecrets }
  const terms = {
    ...settings,
    dialect,
    guard: secrets.length > 0 ? new Guard(known, runtime.ids, dialect.versions, cbor) : null,
    rules: membership === null ? null : membershipRules(membership),
    anyMinMembers: membership !== null && membership.seedMajority !== null,
    idleLinkMs: membership?.table === undefined ? null : membership.idleLinkMs,
    // Other nodes can send to these paths without a ref.
    exposed: new Set([RECEPTIONIST_PATH, MEMBERSHIP_PATH]),
    notify: (client: Peer, warning: string): void =>
      void remoting.serviceOf<ReceptionistSync>(client, RECEPTIONIST_PATH).tell('warn', warning),
    judge: {
      judges: (peer: Peer) => members?.judges(peer) ?? false,
      refusedBy: (uid: string) => members?.refusedBy(uid),
      dialOnce: (uid: string) => (members instanceof TableMembership ? members.dialOnce(uid) : undefined),
    },
  }
  const remoting: Remoting = new Remoting(system, transport, terms, (event) => {
    const change = peerChange(event, remoting)
    if (change !== null) system.receptionist.tell('peerChanged', change)
    warnOfRefusal(event, system, settings)
    if (event.type === 'peer-down' && event.advice !== undefined) system.logger('/').warn(event.advice)
    system.peerChanged(event)
    members?.peerChanged(event)
  })
  const address = await listen(remoting, transport)
  const remote = {
    get peers() {
      return remoting.peers
    },
    get members() {
      return members?.members ?? []
    },
    isReachable: (uid: string) =>
      (remoting.connectedPeer(uid) !== null || (members instanceof TableMembership && members.canDial(uid))) &&
      members?.misses(uid) !== true,
    get lastFailure() {
      return remoting.dialer.lastFailure
    },
    get certificateRefusals() {
      return remoting.dialer.certificateRefusals
    },
    messageBytes: dialect.messageBytes,
    get lagMs() {
      return remoting.lagMs
    },
    declareDown: (uid: string) => remoting.declareDown(uid),
    lacksWaitReports: (uid: string) => remoting.runs.book.byUid(uid)?.link?.has(Feature.waitReports) === false,
    linkTrouble(uid?: string) {
      // A member of a table is running while it renews its lease. With gossip, it is while any member reaches it.
      const isRunning = ({ state, reachable }: Member): boolean =>
        state !== 'down' && (reachable || members instanceof TableMembership)
      return remoting.troubleWith(
        (members?.members ?? []).filter((one) => isRunning(one) && (uid ?? one.uid) === one.uid),
      )
    },
    stats: () => remoting.stats(),
    stakeChanged: () => (members instanceof MembershipService ? members.stakeChanged() : undefined),
    census: () => (members instanceof MembershipService ? members.census() : null),
    refTo: remoting.refTo,
    connect: (to: string, timeoutMs: number) => remoting.connect(to, timeoutMs),
    finishSending: () => remoting.finishSending(),
    close() {
      search?.stop()
      if (members instanceof TableMembership) return members.close()
      void members?.close()
      return remoting.close()
    },
  }
  system.attach(remote, address)
  acceptRevocations(system, remoting)
  if (membership?.table !== undefined) {
    members = new TableMembership(system, remoting, membership.table, membership)
    return members.start()
  }
  if (membership !== null) members = startMembership(system, remoting, membership, settings)
  if (discovery === null) return remoting.followSeeds(settings.seeds)
  search = new SeedSearch(discovery, settings, system, remoting, members)
  search.start()
}

/** Lets all nodes end the sessions of a node that has `admit`. */
function acceptRevocations(system: LocalSystem, remoting: Remoting | null): void {
  const { requests } = system
  if (requests === null) return
  system.revocations.accept((revoked, atMs) => {
    remoting?.revoke(revoked, atMs)
    requests.revoke(revoked, atMs)
  })
}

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

/** Logs that a connection was refused, so that this shows without a listener for events. */
function warnOfRefusal(event: PeerEvent, system: LocalSystem, { discovery, role, membership }: Settings): void {
  if (event.type !== 'link-refused' || event.code === 'busy') return
  // Visitors who have not signed in are normal for a server.
  if (event.code === 'denied' && role === 'node') return
  // A node that rejoins needs no restart, and logs that by itself.
  if (event.code === 'quarantined' && role === 'node' && (membership === null || system.rejoinsWhenDown)) return
  // A lookup of seeds finds the node itself too. A member table lists its earlier run until that lease expires.
  if (event.code === 'self' && (discovery !== null || membership?.table !== undefined)) return
  system.logger('/').warn(`connection with ${event.peer} refused (${event.code}): ${event.message}`)
}

/** Starts the membership of a node that listens. */
function startMembership(
  system: LocalSystem,
  remoting: Remoting,
  membership: MembershipSettings,
  { seeds, discovery }: Settings,
): MembershipService {
  const isAlone = discovery === null && seeds.every((seed) => seed === system.address)
  const service = new MembershipService(system, remoting, membership, isAlone)
  // Not before the search for seeds says so.
  if (discovery !== null) service.mayFound(false)
  service.start()
  return service
}
