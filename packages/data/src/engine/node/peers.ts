import type { ActorSystem, Member, Peer } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { isOutdatedPeer } from '../../shards/versions.ts'
import type { Engine, Leases, NodeLease } from '../engine.ts'
import { type LoadReport, reportIn } from '../placement/load-report.ts'

/** The nodes of the engine, compared with the members of the cluster. */
export interface Census {
  readonly nodes: readonly NodeLease[]
  readonly members: readonly Member[]
  /** The nodes with a lease, by uid. */
  readonly live: ReadonlyMap<string, NodeLease>
  /** The published load of each of those. */
  readonly loads: ReadonlyMap<string, LoadReport>
  /** The number of unreachable members, and whether they include all other members with a lease. Mismatched members do not count. */
  readonly missed: number
  readonly missesAll: boolean
}

/** With links on demand, a node counts as isolated if it has no link and misses this many members. */
const MISSED_MEMBERS = 4
/** The codes with which nodes refuse each other for as long as both run. */
const MISMATCHES: readonly string[] = ['secret', 'cluster', 'membership', 'protocol', 'address']

/** The nodes of an engine as of the last heartbeat, and whether this node can work with them. */
export class Peers {
  /** All nodes that have not left, this one included. */
  nodes: readonly NodeLease[] = []
  /** The version of the table that `nodes` reflects. */
  version = 0
  readonly #system: ActorSystem
  readonly #engine: Engine
  readonly #hasTable: boolean
  #census: Census | null = null
  /** The last time at which this node reached another node with a lease, or found none. */
  #connectedMs: number
  /** The time since `#connectedMs`, as of the last heartbeat. */
  #isolatedMs = 0
  /** Another node that has offered to run shards. It may have withdrawn its offer only because it is isolated too. */
  #successor: string | null = null
  /** The members that have refused a connection of this node because of their options: the reason, by uid. */
  readonly #mismatched = new Map<string, string>()
  #mismatch: string | null = null
  /** The uids of the outdated nodes to which this node has had a link. */
  readonly #outdated = new Set<string>()

  constructor(system: ActorSystem, engine: Engine) {
    this.#system = system
    this.#engine = engine
    this.#hasTable = networkOf(system).hasMemberTable
    this.#connectedMs = system.clock.now()
    for (const peer of system.peers) this.#checkVersion(peer)
    system.events.subscribe((event) => {
      if (event.type === 'peer-up') this.#checkVersion(event.peer)
      if (event.type === 'peer-down') this.#outdated.delete(event.peer.uid)
      if (event.type === 'member-down' || event.type === 'member-reachable') this.#mismatched.delete(event.member.uid)
      if (event.type === 'link-refused' && this.#hasTable && MISMATCHES.includes(event.code))
        this.#refusedAt(event.peer, event.message)
    })
  }

  /** The nodes and members. It stays the same object until one of them changes, so that an idle node need not scan them. */
  get census(): Census {
    const { nodes } = this
    const { members, uid } = this.#system
    if (this.#census?.nodes === nodes && this.#census.members === members) return this.#census
    // A member that is down never returns, so its lease does not count.
    const down = new Set(members.filter(({ state }) => state === 'down').map(({ uid }) => uid))
    const live = new Map(
      nodes.filter(({ uid, state }) => state === 'live' && !down.has(uid)).map((node) => [node.uid, node]),
    )
    const matching = members.filter(({ uid }) => !this.#mismatched.has(uid))
    const peers = matching.filter((member) => member.uid !== uid && live.has(member.uid))
    const missed = matching.filter(({ state, reachable }) => state !== 'down' && !reachable).length
    this.#census = {
      nodes,
      members,
      live,
      loads: new Map(Array.from(live, ([uid, { offers }]) => [uid, reportIn(offers)])),
      missed,
      missesAll: peers.length > 0 && !peers.some(({ reachable }) => reachable),
    }
    return this.#census
  }

  /** Whether this node has reached none of the other running nodes for a whole lease. They could not use its entities. */
  get isIsolated(): boolean {
    return this.#isolatedMs > this.#engine.leaseMs
  }

  /** The reason why this node leaves all shards to members that refuse its connections; null if it does not. */
  get mismatch(): string | null {
    return this.#mismatch
  }

  /** The running nodes whose release cannot work beside this one. */
  get outdated(): readonly NodeLease[] {
    return [...this.#outdated].flatMap((uid) => this.census.live.get(uid) ?? [])
  }

  #checkVersion({ uid, role }: Peer): void {
    if (role !== 'client' && isOutdatedPeer(this.#system, uid)) this.#outdated.add(uid)
  }

  /** Call it before a heartbeat, whose offers depend on it. */
  checkMismatch(): void {
    this.#mismatch = this.#findMismatch()
  }

  /** Applies the answer to a heartbeat. */
  apply({ nodes, version, isComplete }: Leases): void {
    this.version = version
    if (isComplete || nodes.length > 0) {
      const changed = new Set(nodes.map(({ uid }) => uid))
      const kept = isComplete ? [] : this.nodes.filter(({ uid }) => !changed.has(uid))
      this.nodes = kept.concat(nodes.filter(({ state }) => state !== 'left'))
    }
    this.#checkIsolation()
  }

  #checkIsolation(): void {
    const { clock, peers } = this.#system
    const { missesAll, missed } = this.census
    const isCutOff = this.#hasTable && missed >= MISSED_MEMBERS && peers.every(({ role }) => role === 'client')
    if (!this.#hasSuccessor() || (!missesAll && !isCutOff)) this.#connectedMs = clock.now()
    this.#isolatedMs = clock.now() - this.#connectedMs
  }

  /** Whether another node could take the shards of this one. Workers cannot, so their loss does not isolate this node. */
  #hasSuccessor(): boolean {
    const { live } = this.census
    if (this.#successor !== null && live.has(this.#successor)) return true
    const next = [...live.values()].find(({ uid, offers }) => uid !== this.#system.uid && offers.length > 0)
    this.#successor = next?.uid ?? null
    return next !== undefined
  }

  #refusedAt(address: string, reason: string): void {
    for (const member of this.#system.members)
      if (member.address === address && member.state !== 'down' && member.uid !== this.#system.uid)
        this.#mismatched.set(member.uid, reason)
    this.#census = null
  }

  /**
   * Two nodes that refuse each other must not share the shards, so the younger one offers none. It continues to yield to any such node,
   * or it would take over when the older nodes are replaced. A refusal is not authenticated, so it counts only for an unreachable member.
   */
  #findMismatch(): string | null {
    if (this.#mismatched.size === 0) return null
    const { members, live } = this.census
    const place = members.findIndex(({ uid }) => uid === this.#system.uid)
    const conflicting = (this.#mismatch === null ? members.slice(0, place) : members).find(
      ({ uid, reachable }) => !reachable && this.#mismatched.has(uid) && (live.get(uid)?.offers.length ?? 0) > 0,
    )
    if (conflicting === undefined) return null
    const what = `node "${conflicting.name}" runs shards from ${this.#engine.name}, but refuses this node`
    return `${what}: ${this.#mismatched.get(conflicting.uid)}; restart this node with the options of that node, or give each cluster its own schema`
  }
}
