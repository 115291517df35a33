import { SeedSearch } from './cluster/discovery/seed-search.ts'
import { type MembershipSettings, membershipRules } from './cluster/membership/options.ts'
import { MEMBERSHIP_PATH, MembershipService } from './cluster/membership/service.ts'
import { TableMembership } from './cluster/membership/table-membership.ts'
import { InvalidOptionError } from './host/errors.ts'
import { clientUid, Guard } from './network/handshake/proofs.ts'
import { Network } from './network/network.ts'
import { networkOf } from './network/network-of.ts'
import { RECEPTIONIST_PATH } from './network/receptionist-sync.ts'
import type { Remoting } from './network/remoting.ts'
import type { Transport } from './network/transport/transport.ts'
import { DIALECT, type Dialect } from './network/wire/dialect.ts'
import type { ActorSystem } from './system/actor-system.ts'
import { mustBeAwaited } from './system/awaited.ts'
import { LocalSystem } from './system/local-system.ts'
import type { PeerEvent } from './system/peers.ts'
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
  const id = settings.runtime.ids.next()
  const clientKey = settings.role === 'client' ? id : null
  const system = new LocalSystem(settings, clientKey === null ? id : clientUid(clientKey))
  const network = new Network(system, settings, clientKey)
  system.attach(network)
  // The node's sockets outlive the request that starts it.
  if (transport !== undefined) await system.taskContext.start(() => connect(system, transport, settings, dialect))
  else network.clients.acceptRevocations(() => {})
  system.shutdown.onSignals(settings.stopOnSignals)
  return system
}

/** Connects a node with its transport, and starts its membership and its search for seeds if it has them. */
async function connect(system: LocalSystem, transport: Transport, settings: Settings, dialect: Dialect): Promise<void> {
  const { secrets, clientSecrets, membership, discovery } = settings
  const { cbor, runtime } = system
  const network = networkOf(system)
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
  }
  const remoting = await network.listen(transport, terms, (event) => {
    warnOfRefusal(event, system, settings)
    if (event.type === 'peer-down' && event.advice !== undefined) system.logger('/').warn(event.advice)
  })
  network.clients.acceptRevocations((revoked, atMs) => remoting.revoke(revoked, atMs))

  // The membership and the search need the node's address. They are made before the first connection.
  if (membership?.table !== undefined) {
    const table = new TableMembership(system, remoting, membership.table, membership)
    network.membership = table
    network.close = () => table.close()
    return table.start()
  }
  const gossip = membership === null ? null : startMembership(system, remoting, membership, settings)
  const search = discovery === null ? null : new SeedSearch(discovery, settings, system, remoting, gossip)
  network.membership = gossip
  network.close = () => {
    search?.stop()
    gossip?.close()
    return remoting.close()
  }
  if (search === null) remoting.followSeeds(settings.seeds)
  else search.start()
}

/** Logs that a connection was refused, so that this shows without a listener for events. */
function warnOfRefusal(event: PeerEvent, system: LocalSystem, { discovery, role, membership }: Settings): void {
  if (event.type !== 'link-refused' || event.code === 'busy') return
  // Visitors who have not signed in are normal for a server.
  if (event.code === 'denied' && role === 'node') return
  // A node that rejoins needs no restart, and logs that by itself.
  if (event.code === 'quarantined' && role === 'node' && (membership === null || networkOf(system).rejoinsWhenDown))
    return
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
