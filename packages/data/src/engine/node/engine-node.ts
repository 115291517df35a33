import {
  type ActorSystem,
  actor,
  alwaysResume,
  type Cancellable,
  InvalidOptionError,
  type Protocol,
  protocol,
} from '@troupe/core'
import { type ActorRef, NameTakenError } from '@troupe/core/internal/kernel'
import { Deferrals, networkOf } from '@troupe/core/internal/network'
import { internalsOf, logRetry, statusParts } from '@troupe/core/internal/operations'
import { titleOf } from '../../rows/errors.ts'
import type { Operations } from '../../shards/status.ts'
import { stopWithCluster } from '../../shards/stop-barrier.ts'
import { whyNotReady } from '../../shards/views.ts'
import { sleep } from '../../time/sleep.ts'
import { type Engine, type Heartbeat, type Move, RELAYS } from '../engine.ts'
import type { EngineSpace, SpaceOptions } from './engine-space.ts'
import { EntitySpace, type EntitySpaceOptions } from './entity-space.ts'
import { GroupCommit } from './group-commit.ts'
import { Lease } from './lease.ts'
import { watchLostNodes } from './lost-nodes.ts'
import { Rebalancer } from './rebalancer.ts'
import { SharedSpace } from './shared-space.ts'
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
/** The minimum time between the heartbeats of a node whose requests wait for an owner, or whose moves wait for jobs. */
const LOOKUP_MS = 200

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
 * Sends the heartbeats of one node to an engine. One heartbeat renews the lease for all spaces, and reads the shards that have changed.
 *
 * Invariant: rounds never overlap. Only a bare renewal runs beside a round.
 */
export class EngineNode {
  readonly lease: Lease
  readonly commits: GroupCommit
  /** The entity types and keyspaces, by name. */
  readonly spaces: Map<string, EngineSpace> = new Map()
  readonly #system: ActorSystem
  readonly #sweeper: Sweeper
  readonly #rebalancer: Rebalancer
  readonly #deferrals: Deferrals
  /** Starts the next round, or a renewal while a round is slow. */
  #timer: Cancellable | null = null
  /** Runs while lookups are suppressed. */
  #lookup: Cancellable | null = null
  /** The time from the last heartbeat until the next lease of any node ends. */
  #nextExpiryMs: number | null = null
  /** The latest round, and the one that has yet to start. */
  #latest: Promise<void> = Promise.resolve()
  #queued: Promise<void> | null = null
  /** The uid whose row lists the spaces from which this process is drained. After a rejoin it is the former uid, until they are copied. */
  #drainedUid: string
  /** The renewals in flight beside a slow round. */
  readonly #renewals = new Set<Promise<void>>()

  constructor(system: ActorSystem, engine: Engine) {
    this.#system = system
    this.#drainedUid = system.uid
    this.lease = new Lease(system, engine)
    this.commits = new GroupCommit(this.lease)
    this.#rebalancer = new Rebalancer(this.lease)
    this.#sweeper = new Sweeper(this.lease)
    this.#deferrals = new Deferrals(system, engine)
    const receiver = actor(Wakeup, (ctx) => {
      ctx.register(Wakeup)
      return { $wake: () => void this.refresh() }
    })
    system.spawn(receiver, { name: 'keyspace:engine', supervise: alwaysResume })
    system.events.subscribe((event) => {
      if (event.type === 'member-down') void this.refresh()
    })
    // The other nodes may have had no connection to the lost one.
    watchLostNodes(this.lease, () => void this.refresh().then(() => this.wakeAll()))
    internalsOf(system).stopPhases.addOwn('shards', 'hand-over of shards', () => this.#handOver())
    system.onStop('actors-stopped', 'lease of shards', () => this.#leave())
  }

  // Spaces

  /** @throws {InvalidOptionError | NameTakenError} */
  joinEntities(options: EntitySpaceOptions): EntitySpace {
    return this.#join(new EntitySpace(this.lease, options), options.runsEntities)
  }

  /** @throws {InvalidOptionError | NameTakenError} */
  joinKeyspace(options: SpaceOptions): SharedSpace {
    return this.#join(new SharedSpace(this.lease, options), false)
  }

  #join<S extends EngineSpace>(space: S, holdsData: boolean): S {
    const { name, kind } = space
    const { system, clock } = this.lease
    if (system.members.length === 0 && system.address !== '') {
      const expected = 'a system with the "membership" option if it listens for connections'
      throw new InvalidOptionError(kind, 'system', expected, system.name)
    }
    const taken = this.spaces.get(name)
    if (taken !== undefined) throw new NameTakenError(titleOf(taken))
    this.spaces.set(name, space)
    networkOf(system).declareStore(holdsData)
    stopWithCluster(system)
    system.extension(statusParts).add({ kind: 'keyspace', name, read: () => space.view(), whyNotReady })
    void this.refresh()
    // The owner of a shard decides when alarms are due, so it needs the time of the cluster.
    if (!clock.isCompared) void clock.compared().then(() => this.refresh())
    return space
  }

  get #entitySpaces(): readonly EntitySpace[] {
    return [...this.spaces.values()].filter((space) => space instanceof EntitySpace)
  }

  operationsOf(space: EngineSpace): Operations {
    return {
      status: async () => space.status(),
      drain: (node) => this.drain(space, node, true),
      undrain: (node) => this.drain(space, node, false),
    }
  }

  /** @param node an `id` of the status */
  async drain(space: EngineSpace, node: string, isDraining: boolean): Promise<void> {
    await this.refresh()
    if (!space.isOpen || this.lease.hasLapsed) throw space.unavailable()
    const ids = space.status().nodes.map(({ id }) => id)
    const call = isDraining ? 'drain' : 'undrain'
    if (!ids.includes(node)) throw new InvalidOptionError(call, 'node', `the id of a node: ${ids.join(', ')}`, node)
    await this.lease.breakers.call('drain', (database) => database.drain(node, space.id, isDraining))
    await this.refresh()
    this.wakeAll()
  }

  // Heartbeats

  /** Resolves after a heartbeat that starts later than the call, whether or not that succeeds. */
  refresh(): Promise<void> {
    this.#queued ??= this.#latest.then(() => {
      this.#queued = null
      return this.#round(this.lease.clock.now() + this.lease.engine.timeoutMs)
    })
    this.#latest = this.#queued
    return this.#queued
  }

  /** Reads the owners again soon, because a request has found none. */
  lookUp(): void {
    if (this.#lookup !== null) return
    this.#lookup = this.#system.after(LOOKUP_MS, () => {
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
    const moves = this.#entitySpaces.flatMap(({ moves }) => moves.filter(isWanted))
    const concerned = new Set([this.#system.uid, ...moves.flatMap(({ from, to }) => [from, to])])
    if (this.lease.hasTable && moves.length === 0) return void this.refresh()
    for (const node of this.#system.findAll(Wakeup))
      if (!this.lease.hasTable || concerned.has((node as ActorRef<Wakeup>).nodeUid)) node.tell('$wake')
  }

  /** @param untilMs the time until which the round retries a deferred heartbeat. Later retries belong to the next round */
  async #round(untilMs: number): Promise<void> {
    if (this.#hasLeft) return
    this.#timer?.cancel()
    const { breakers, engine } = this.lease
    const periodMs = engine.leaseMs / HEARTBEATS_PER_LEASE
    const renewIfSlow = (): void => {
      this.#timer = this.#system.after(periodMs, () => {
        if (this.#hasLeft) return
        this.#renewAside()
        renewIfSlow()
      })
    }
    renewIfSlow()
    let waitMs = periodMs
    let retryMs: number | null = null
    try {
      retryMs = await this.#heartbeat()
      // The next heartbeat comes right after the earliest expiry.
      if (this.#nextExpiryMs !== null) waitMs = Math.min(waitMs, Math.max(POLL_MS, this.#nextExpiryMs + 1))
      if (this.#entitySpaces.some(({ isDraining }) => isDraining)) waitMs = Math.min(waitMs, LOOKUP_MS)
    } catch (error) {
      logRetry(this.#system, error, { what: 'a heartbeat failed', isExpected: true })
      waitMs = Math.min(waitMs, Math.max(POLL_MS, breakers.waitMs('heartbeat'), breakers.waitMs('open')))
    }
    this.#timer?.cancel()
    const { refusal } = breakers
    if (refusal !== null) {
      for (const space of this.spaces.values()) space.refuse(refusal)
      return
    }
    if (this.lease.hasLapsed) for (const space of this.#entitySpaces) space.release()
    if (retryMs !== null && !this.#hasLeft && this.lease.clock.now() < untilMs) {
      await sleep(this.#system, retryMs)
      return this.#round(untilMs)
    }
    this.#timer = this.#system.after(retryMs ?? waitMs, () => void this.refresh())
  }

  /** A round may wait for a dead connection, or for queries that open spaces and move shards. The lease must not. */
  #renewAside(): void {
    if (this.lease.hasLapsed) return
    const sentMs = this.lease.clock.now()
    const heartbeat = this.#describe()
    const renewal = this.lease.breakers
      .call('heartbeat', (database) => database.heartbeat(heartbeat, [], this.lease.peers.version))
      .then(
        (answer) => {
          if (answer !== 'no-lease') this.lease.extend(sentMs)
        },
        (error) => this.#system.log.debug('a repeated heartbeat failed', error),
      )
      .finally(() => this.#renewals.delete(renewal))
    this.#renewals.add(renewal)
  }

  #describe(): Heartbeat {
    const { uid, name } = this.#system
    const { engine, breakers } = this.lease
    const withheld = this.#formerDrains(uid)
    const offers = [...this.spaces.values()]
      .filter(({ isOpen, isOffered }) => isOpen && isOffered)
      .map(({ id }) => id)
      .filter((id) => !withheld.includes(id))
    if (offers.length > 0)
      offers.push(...(engine.outboxPollMs === undefined ? [] : [RELAYS]), ...this.#rebalancer.offers)
    return {
      uid,
      name,
      leaseMs: engine.leaseMs,
      offers,
      problem: breakers.publishedProblem,
      release: this.lease.release.accepted,
    }
  }

  /** @returns the time until the retry if the database has deferred it; otherwise null */
  async #heartbeat(): Promise<number | null> {
    const { breakers, clock, peers } = this.lease
    // The first space creates the tables. A space that cannot be opened must not cost the others their lease.
    const [first, ...others] = [...this.spaces.values()].filter(({ isOpen }) => !isOpen)
    await first?.open()
    await Promise.all(others.map((space) => space.open()))
    const spaces = [...this.spaces.values()].filter(({ isOpen }) => isOpen)
    if (spaces.length === 0) return null

    peers.checkMismatch()
    this.#rebalancer.beforeHeartbeat(this.#entitySpaces)
    const heartbeat = this.#describe()
    const { uid, offers } = heartbeat
    const before = peers.nodes.find((node) => node.uid === uid)
    for (const space of this.#entitySpaces) space.noteClaims()
    const known = spaces.map(({ id, digest }) => ({ id, digest }))
    const sentMs = clock.now()
    const answer = await breakers.call('heartbeat', (database) => database.heartbeat(heartbeat, known, peers.version))
    if (answer === 'lease-only') this.lease.extend(sentMs)
    if (typeof answer === 'string') return this.#deferrals.add(clock.now() - sentMs)

    this.#deferrals.reset()
    this.lease.apply(answer, sentMs)
    const { stored, waitingFor } = answer.release
    for (const { name } of spaces)
      this.lease.release.report(name, { stored: { required: stored, enabled: stored }, waitingFor })
    this.#nextExpiryMs = answer.nextExpiryMs
    const changed = new Map(answer.spaces.map((space) => [space.id, space]))
    const applied = Promise.all(spaces.map((space) => space.apply(changed.get(space.id))))
    void this.#sweeper.check(spaces.flatMap(({ sweepable }) => sweepable ?? []))
    const moved = await applied
    // All nodes see the shards of a lost node move, and must not all dial the new owners.
    if (moved.includes(true) || before === undefined || countSpaces(before.offers) !== countSpaces(offers))
      this.wakeAll(({ from, to }) => from === uid || to === uid)
    if (this.#rebalancer.afterHeartbeat(this.#entitySpaces)) void this.refresh()
    await this.#copyDrains(uid)
    return null
  }

  /** The spaces from which this node was drained before it rejoined as `uid`, unless its new row has them. */
  #formerDrains(uid: string): readonly number[] {
    if (uid === this.#drainedUid) return []
    return this.lease.peers.nodes.find((node) => node.uid === this.#drainedUid)?.drained ?? []
  }

  async #copyDrains(uid: string): Promise<void> {
    const spaces = this.#formerDrains(uid)
    for (const space of spaces) await this.lease.breakers.call('drain', (database) => database.drain(uid, space, true))
    this.#drainedUid = uid
    if (spaces.length > 0) void this.refresh()
  }

  // Stop

  get #hasLeft(): boolean {
    return this.lease.phase === 'left'
  }

  /** The entities keep running here until their next owner has claimed them. */
  async #handOver(): Promise<void> {
    this.lease.beginLeaving()
    const handOver = async (): Promise<void> => {
      await this.refresh()
      while (this.lease.breakers.problem === null && this.#entitySpaces.some((space) => space.isHandingOver)) {
        await sleep(this.#system, POLL_MS)
        if (this.#hasLeft) return
        await this.refresh()
      }
    }
    await this.#atMost(HAND_OVER_MS, handOver())
  }

  async #leave(): Promise<void> {
    this.lease.end()
    const leave = async (): Promise<void> => {
      // A heartbeat in flight would bring the row back.
      await Promise.all([this.#latest, ...this.#renewals])
      this.#timer?.cancel()
      if (this.lease.wasGranted) await this.lease.breakers.call('leave', (database) => database.leave(this.#system.uid))
    }
    const left = leave().catch((error) =>
      this.#system.log.debug('cannot release the lease of this node; it will expire instead', error),
    )
    await this.#atMost(HAND_OVER_MS, left)
  }

  /** An unreachable database must not hold up a stop. */
  #atMost(ms: number, work: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#system.after(ms, resolve)
      work.then(resolve, reject).finally(() => timer.cancel())
    })
  }
}

function countSpaces(offers: readonly number[]): number {
  return offers.filter((id) => id > 0).length
}
