import {
  type ActorSystem,
  actor,
  alwaysResume,
  type Cancellable,
  InvalidOptionError,
  type Member,
  NameTakenError,
  type Protocol,
  protocol,
} from '@troupe/core'
import { type ActorRef, declareStore, hasMemberTable, statusParts, stopPhasesOf } from '@troupe/core/internal'
import { titleOf } from '../../rows/errors.ts'
import { stopWithCluster } from '../../shards/stop-barrier.ts'
import { type ClusterClock, clusterClockOf } from '../../time/cluster-clock.ts'
import { sleep } from '../../time/sleep.ts'
import { type Breakers, breakersOf } from '../breakers.ts'
import type { Engine, Heartbeat, Leases, Move, NodeLease } from '../engine.ts'
import { EngineSpace, type SpaceOptions } from './engine-space.ts'
import { Sweeper } from './sweeper.ts'

/** Makes a node read the table before its next heartbeat is due. A lost message only delays a move. */
interface Wakeup {
  $wake: () => void
}

const Wakeup: Protocol<Wakeup> = /* @__PURE__ */ protocol<Wakeup>('troupe/engine')

const HEARTBEATS_PER_LEASE = 5
/** How long a stopping node waits for other nodes to claim its shards. */
const HAND_OVER_MS = 2_000
const POLL_MS = 20
/** The minimum time between the heartbeats of a node whose requests wait for an owner. */
const LOOKUP_MS = 200
/** With links on demand, a node counts as isolated if it has no link and misses this many members. */
const MISSED_MEMBERS = 4
/** The rates of two clocks differ by less than this. */
const DRIFT = 0.002
/** The codes with which nodes refuse each other for as long as both run. */
const MISMATCHES: readonly string[] = ['secret', 'cluster', 'membership', 'protocol', 'address']

/** The nodes of the engine, compared with the members of the cluster. */
export interface Census {
  readonly nodes: readonly NodeLease[]
  readonly members: readonly Member[]
  /** The nodes with a lease, by uid. */
  readonly live: ReadonlyMap<string, NodeLease>
  /** The number of unreachable members, and whether they include all other members with a lease. Mismatched members do not count. */
  readonly missed: number
  readonly missesAll: boolean
}

/** @throws {InvalidOptionError} if one of the options is set */
export function checkNoReplicaOptions(call: string, options: object): void {
  for (const [name, value] of Object.entries(options))
    if (value !== undefined)
      throw new InvalidOptionError(
        call,
        name,
        'omitted when the store uses an engine, because an engine keeps no replicas',
        value,
      )
}

/**
 * The lease of one node in an engine. One heartbeat renews the lease for all entity types, and reads the shards that have changed.
 *
 * Leases only decide when shards move. Fences keep the data safe, whatever the nodes believe.
 */
export class EngineNode {
  readonly system: ActorSystem
  readonly engine: Engine
  readonly clock: ClusterClock
  readonly breakers: Breakers
  /** The entity types and keyspaces, by name. */
  readonly types: Map<string, EngineSpace> = new Map()
  /** The nodes at the last heartbeat. */
  nodes: readonly NodeLease[] = []
  isLeaving = false
  /** Whether a database lists the members. Then links open on demand, and nodes learn of each other from the tables. */
  readonly hasTable: boolean
  /** The version of the table that `nodes` reflects, and the time until the next lease ends. */
  #version = 0
  #nextExpiryMs: number | null = null
  #census: Census | null = null
  #lookup: Cancellable | null = null
  /** The time at which the last successful heartbeat was sent; null before the first. */
  #renewedMs: number | null = null
  /** Until this time expired nodes keep their shards, because the outage that this node saw may have affected them too. */
  #graceMs = 0
  /** The last time at which this node reached another node with a lease or found none, and the time since then at the last heartbeat. */
  #connectedMs: number
  #isolatedMs = 0
  /** Another node that has offered to run shards. It may have withdrawn its offer only because it is isolated too. */
  #successor: string | null = null
  /** The members that have refused a connection of this node because of their options: the reason, by uid. */
  readonly #mismatched = new Map<string, string>()
  #mismatch: string | null = null
  /** A time of the database, and a time of this node that is not earlier. */
  #times: { readonly databaseUs: number; readonly ownMs: number } | null = null
  #timer: Cancellable | null = null
  /** The latest round, and the one that has yet to start. */
  #latest: Promise<void> = Promise.resolve()
  #queued: Promise<void> | null = null
  #hasLeft = false
  /** The uid whose row lists the spaces from which this process is drained. After a rejoin it is the former uid, until they are copied. */
  #drainedUid: string
  /** The renewals in flight beside a slow round. */
  readonly #renewals = new Set<Promise<void>>()
  readonly #sweeper = new Sweeper(this)

  constructor(system: ActorSystem, engine: Engine) {
    this.system = system
    this.engine = engine
    this.#drainedUid = system.uid
    this.hasTable = hasMemberTable(system)
    this.clock = clusterClockOf(system)
    this.#connectedMs = system.clock.now()
    this.breakers = breakersOf(system, engine)
    const receiver = actor(Wakeup, (ctx) => {
      ctx.register(Wakeup)
      return { $wake: () => void this.refresh() }
    })
    system.spawn(receiver, { name: 'keyspace:engine', supervise: alwaysResume })
    system.events.subscribe((event) => {
      if (event.type === 'member-down' || event.type === 'member-reachable') this.#mismatched.delete(event.member.uid)
      if (event.type === 'member-down') void this.refresh()
      if (event.type === 'link-refused' && this.hasTable && MISMATCHES.includes(event.code))
        this.#refusedAt(event.peer, event.message)
    })
    stopPhasesOf(system).addOwn('shards', 'hand-over of shards', () => this.#handOver())
    system.onStop('actors-stopped', 'lease of shards', () => this.#leave())
  }

  /** @throws {InvalidOptionError | NameTakenError} */
  join(options: SpaceOptions): EngineSpace {
    const { name, kind } = options
    const { system } = this
    if (system.members.length === 0 && system.address !== '') {
      const expected = 'a system with the "membership" option if it listens for connections'
      throw new InvalidOptionError(kind, 'system', expected, system.name)
    }
    const taken = this.types.get(name)
    if (taken !== undefined) throw new NameTakenError(titleOf(taken))
    const type = new EngineSpace(this, options)
    this.types.set(name, type)
    declareStore(system, kind === 'entities' && options.runsEntities)
    stopWithCluster(system)
    system.extension(statusParts).add({ kind: 'keyspace', name, read: () => type.view() })
    void this.refresh()
    // The owner of a shard decides when alarms are due, so it needs the time of the cluster.
    if (!this.clock.isCompared) void this.clock.compared().then(() => this.refresh())
    return type
  }

  /** The nodes and members. It stays the same object until one of them changes, so that an idle node need not scan them. */
  get census(): Census {
    const { nodes } = this
    const { members, uid } = this.system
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
      missed,
      missesAll: peers.length > 0 && !peers.some(({ reachable }) => reachable),
    }
    return this.#census
  }

  /** Whether other nodes may have taken the shards of this node. */
  get hasLapsed(): boolean {
    return this.#renewedMs === null || this.clock.now() - this.#renewedMs >= this.engine.leaseMs
  }

  /** Whether this node has reached none of the other running nodes for a whole lease. They could not use its entities. */
  get isIsolated(): boolean {
    return this.#isolatedMs > this.engine.leaseMs
  }

  /** The reason why this node leaves all shards to members that refuse its connections; null if it does not. */
  get mismatch(): string | null {
    return this.#mismatch
  }

  /** A lower bound of the database's time at a moment of this node; null before the first heartbeat. */
  databaseUs(atMs: number): number | null {
    if (this.#times === null) return null
    const sinceMs = atMs - this.#times.ownMs
    return Math.floor(this.#times.databaseUs + 1_000 * (sinceMs - Math.abs(sinceMs) * DRIFT - 1))
  }

  get isInGrace(): boolean {
    return this.clock.now() < this.#graceMs
  }

  /** Resolves after a heartbeat that starts later than the call, whether or not that succeeds. */
  refresh(): Promise<void> {
    this.#queued ??= this.#latest.then(() => {
      this.#queued = null
      return this.#round()
    })
    this.#latest = this.#queued
    return this.#queued
  }

  /** Reads the owners again soon, because a request has found none. */
  lookUp(): void {
    if (this.#lookup !== null) return
    this.#lookup = this.system.after(LOOKUP_MS, () => {
      this.#lookup = null
    })
    void this.refresh()
  }

  /**
   * Makes other nodes read the table, after a change that they should act on. With links on demand, only those whose shards move.
   *
   * @param isWanted selects the moves
   */
  wakeAll(isWanted: (move: Move) => boolean = () => true): void {
    const moves = [...this.types.values()].flatMap(({ moves }) => moves.filter(isWanted))
    const concerned = new Set([this.system.uid, ...moves.flatMap(({ from, to }) => [from, to])])
    if (this.hasTable && moves.length === 0) return void this.refresh()
    for (const node of this.system.findAll(Wakeup))
      if (!this.hasTable || concerned.has((node as ActorRef<Wakeup>).nodeUid)) node.tell('$wake')
  }

  async #round(): Promise<void> {
    if (this.#hasLeft) return
    this.#timer?.cancel()
    const { breakers, engine } = this
    const periodMs = engine.leaseMs / HEARTBEATS_PER_LEASE
    const renewIfSlow = (): void => {
      this.#timer = this.system.after(periodMs, () => {
        if (this.#hasLeft) return
        this.#renewAside()
        renewIfSlow()
      })
    }
    renewIfSlow()
    let waitMs = periodMs
    try {
      await this.#heartbeat()
      // The next heartbeat comes right after the earliest expiry.
      if (this.#nextExpiryMs !== null) waitMs = Math.min(waitMs, Math.max(POLL_MS, this.#nextExpiryMs + 1))
    } catch (error) {
      this.system.log.debug('a heartbeat failed; retrying', error)
      waitMs = Math.min(waitMs, Math.max(POLL_MS, breakers.waitMs('heartbeat'), breakers.waitMs('open')))
    }
    this.#timer?.cancel()
    const { refusal } = breakers
    for (const type of this.types.values())
      if (refusal !== null) type.refuse(refusal)
      else if (this.hasLapsed) type.release()
    if (refusal === null) this.#timer = this.system.after(waitMs, () => void this.refresh())
  }

  /** A round may wait for a dead connection, or for queries that open spaces and move shards. The lease must not. */
  #renewAside(): void {
    if (this.hasLapsed) return
    const sentMs = this.clock.now()
    const heartbeat = this.#describe()
    const renewal = this.breakers
      .call('heartbeat', (database) => database.heartbeat(heartbeat, [], this.#version))
      .then(
        // After a lapse only a whole heartbeat shows which shards this node still has.
        () => void (this.hasLapsed || this.#renewed(sentMs)),
        (error) => this.system.log.debug('a repeated heartbeat failed', error),
      )
      .finally(() => this.#renewals.delete(renewal))
    this.#renewals.add(renewal)
  }

  #renewed(sentMs: number): void {
    const { leaseMs } = this.engine
    const nowMs = this.clock.now()
    const wasInterrupted = this.#renewedMs !== null && nowMs - this.#renewedMs > leaseMs / 2
    if (wasInterrupted) this.#graceMs = nowMs + leaseMs
    this.#renewedMs = Math.max(sentMs, this.#renewedMs ?? sentMs)
  }

  #describe(): Heartbeat {
    const { uid, name } = this.system
    const withheld = this.#formerDrains(uid)
    const offers = [...this.types.values()]
      .flatMap(({ space, isOffered }) => (isOffered && space ? space.id : []))
      .filter((id) => !withheld.includes(id))
    return { uid, name, leaseMs: this.engine.leaseMs, offers, problem: this.breakers.problem }
  }

  async #heartbeat(): Promise<void> {
    const { system, breakers, clock } = this
    // The first space creates the tables. A type that cannot be opened must not cost the other types their lease.
    const [first, ...others] = [...this.types.values()].filter(({ space }) => space === null)
    await first?.open()
    await Promise.all(others.map((type) => type.open()))
    const types = [...this.types.values()].filter(({ space }) => space !== null)
    if (types.length === 0) return
    this.#mismatch = this.#findMismatch()
    const heartbeat = this.#describe()
    const { uid, offers } = heartbeat
    const before = this.census.live.get(uid) ?? this.nodes.find((node) => node.uid === uid)
    const claims = types.map((type) => type.claims())
    const known = types.map(({ id, digest }) => ({ id, digest }))
    const sentMs = clock.now()
    const leases = await breakers.call('heartbeat', (database) => database.heartbeat(heartbeat, known, this.#version))
    const { nowUs } = leases
    this.#renewed(sentMs)
    this.#times = { databaseUs: nowUs, ownMs: clock.now() }
    if (this.hasTable) clock.follow(nowUs / 1_000, sentMs)
    this.#applyNodes(leases)
    const { missesAll, missed } = this.census
    const isCutOff = this.hasTable && missed >= MISSED_MEMBERS && system.peers.every(({ role }) => role === 'client')
    if (!this.#hasSuccessor() || (!missesAll && !isCutOff)) this.#connectedMs = clock.now()
    this.#isolatedMs = clock.now() - this.#connectedMs
    const changed = new Map(leases.spaces.map((space) => [space.id, space]))
    const applied = Promise.all(types.map((type, i) => type.apply(changed.get(type.id), claims[i]!)))
    void this.#sweeper.check(types.flatMap(({ sweepable }) => sweepable ?? []))
    const moved = await applied
    // All nodes see the shards of a lost node move, and must not all dial the new owners.
    if (moved.includes(true) || before?.offers.length !== offers.length)
      this.wakeAll(({ from, to }) => from === uid || to === uid)
    await this.#copyDrains(uid)
  }

  /** The spaces from which this node was drained before it rejoined as `uid`, unless its new row has them. */
  #formerDrains(uid: string): readonly number[] {
    if (uid === this.#drainedUid) return []
    return this.nodes.find((node) => node.uid === this.#drainedUid)?.drained ?? []
  }

  async #copyDrains(uid: string): Promise<void> {
    const spaces = this.#formerDrains(uid)
    for (const space of spaces) await this.breakers.call('drain', (database) => database.drain(uid, space, true))
    this.#drainedUid = uid
    if (spaces.length > 0) void this.refresh()
  }

  /** Whether another node could take the shards of this one. Workers cannot, so their loss does not isolate this node. */
  #hasSuccessor(): boolean {
    const { live } = this.census
    if (this.#successor !== null && live.has(this.#successor)) return true
    const next = [...live.values()].find(({ uid, offers }) => uid !== this.system.uid && offers.length > 0)
    this.#successor = next?.uid ?? null
    return next !== undefined
  }

  #refusedAt(address: string, reason: string): void {
    for (const member of this.system.members)
      if (member.address === address && member.state !== 'down' && member.uid !== this.system.uid)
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
    const place = members.findIndex(({ uid }) => uid === this.system.uid)
    const rival = (this.#mismatch === null ? members.slice(0, place) : members).find(
      ({ uid, reachable }) => !reachable && this.#mismatched.has(uid) && (live.get(uid)?.offers.length ?? 0) > 0,
    )
    if (rival === undefined) return null
    const what = `node "${rival.name}" runs shards from ${this.engine.name}, but refuses this node`
    return `${what}: ${this.#mismatched.get(rival.uid)}; restart this node with the options of that node, or give each cluster its own schema`
  }

  #applyNodes({ nodes, version, isComplete, nextExpiryMs }: Leases): void {
    this.#version = version
    this.#nextExpiryMs = nextExpiryMs
    if (!isComplete && nodes.length === 0) return
    const changed = new Set(nodes.map(({ uid }) => uid))
    const kept = isComplete ? [] : this.nodes.filter(({ uid }) => !changed.has(uid))
    this.nodes = kept.concat(nodes.filter(({ state }) => state !== 'left'))
  }

  /** The entities keep running here until their next owner has claimed them. */
  async #handOver(): Promise<void> {
    this.isLeaving = true
    const handOver = async (): Promise<void> => {
      await this.refresh()
      while (this.breakers.problem === null && [...this.types.values()].some((type) => type.isHandingOver)) {
        await sleep(this.system, POLL_MS)
        if (this.#hasLeft) return
        await this.refresh()
      }
    }
    await this.#atMost(HAND_OVER_MS, handOver())
  }

  async #leave(): Promise<void> {
    this.#hasLeft = true
    const leave = async (): Promise<void> => {
      // A heartbeat in flight would bring the row back.
      await Promise.all([this.#latest, ...this.#renewals])
      this.#timer?.cancel()
      if (this.#renewedMs !== null) await this.breakers.call('leave', (database) => database.leave(this.system.uid))
    }
    const left = leave().catch((error) =>
      this.system.log.debug('cannot release the lease of this node; it will expire instead', error),
    )
    await this.#atMost(HAND_OVER_MS, left)
  }

  /** An unreachable database must not hold up a stop. */
  #atMost(ms: number, work: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.system.after(ms, resolve)
      work.then(resolve, reject).finally(() => timer.cancel())
    })
  }
}
