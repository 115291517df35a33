import type { ActorSystem } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { type ClusterClock, clusterClockOf } from '@troupe/strategies/internal'
import { type ClusterRelease, clusterRelease } from '../../shards/cluster-release.ts'
import { type Breakers, breakersOf } from '../breakers.ts'
import type { Engine, Leases } from '../engine.ts'
import { Peers } from './peers.ts'

/** The rates of two clocks differ by less than this. */
const DRIFT = 0.002

/**
 * The lease of one node in an engine, and what its heartbeats have shown. All spaces of the node share it.
 *
 * Leases only decide when shards move. Fences keep the data safe, whatever the nodes believe.
 */
export class Lease {
  readonly system: ActorSystem
  readonly engine: Engine
  readonly clock: ClusterClock
  readonly breakers: Breakers
  readonly peers: Peers
  readonly release: ClusterRelease
  /** Whether a database lists the members. Then links open on demand, and nodes learn of each other from the tables. */
  readonly hasTable: boolean
  /**
   * The phase only advances:
   *
   * - `running`: the node accepts shards
   * - `leaving`: it accepts none, and runs its own until other nodes have claimed them
   * - `left`: it sends no more heartbeats
   */
  #phase: 'running' | 'leaving' | 'left' = 'running'
  /** The time at which the last successful heartbeat was sent; null before the first. It never decreases. */
  #renewedMs: number | null = null
  /** Until this time expired nodes keep their shards, because the outage that this node saw may have affected them too. */
  #graceMs = 0
  /** A time of the database, and a time of this node that is not earlier. */
  #times: { readonly databaseUs: number; readonly ownMs: number } | null = null

  constructor(system: ActorSystem, engine: Engine) {
    this.system = system
    this.engine = engine
    this.hasTable = networkOf(system).hasMemberTable
    this.clock = clusterClockOf(system)
    this.breakers = breakersOf(system, engine)
    this.release = system.extension(clusterRelease)
    this.peers = new Peers(system, engine)
  }

  get phase(): 'running' | 'leaving' | 'left' {
    return this.#phase
  }

  /** Whether a heartbeat has ever succeeded, so that the table has a row of this node. */
  get wasGranted(): boolean {
    return this.#renewedMs !== null
  }

  /** Whether other nodes may have taken the shards of this node. */
  get hasLapsed(): boolean {
    return this.#renewedMs === null || this.clock.now() - this.#renewedMs >= this.engine.leaseMs
  }

  get isInGrace(): boolean {
    return this.clock.now() < this.#graceMs
  }

  /** A lower bound of the database's time at a moment of this node; null before the first heartbeat. */
  databaseUs(atMs: number): number | null {
    if (this.#times === null) return null
    const sinceMs = atMs - this.#times.ownMs
    return Math.floor(this.#times.databaseUs + 1_000 * (sinceMs - Math.abs(sinceMs) * DRIFT - 1))
  }

  /** Records a renewal that has read nothing. @param sentMs the time at which it was sent */
  extend(sentMs: number): void {
    // After a lapse only a whole heartbeat shows which shards this node still has.
    if (!this.hasLapsed) this.#renew(sentMs)
  }

  #renew(sentMs: number): void {
    const { leaseMs } = this.engine
    const nowMs = this.clock.now()
    const wasInterrupted = this.#renewedMs !== null && nowMs - this.#renewedMs > leaseMs / 2
    if (wasInterrupted) this.#graceMs = nowMs + leaseMs
    this.#renewedMs = Math.max(sentMs, this.#renewedMs ?? sentMs)
  }

  /** Records a successful heartbeat with its answer. */
  apply(answer: Leases, sentMs: number): void {
    this.#renew(sentMs)
    this.#times = { databaseUs: answer.nowUs, ownMs: this.clock.now() }
    if (this.hasTable) this.clock.follow(answer.nowUs / 1_000, sentMs)
    this.peers.apply(answer)
    const { live, members } = this.peers.census
    // A member without a store has no row among the nodes, but it has a connection.
    const connected = this.hasTable ? members.filter(({ state }) => state !== 'down').length : 1
    this.breakers.scheduler.divide(answer.maxConnections, Math.max(live.size, connected))
  }

  beginLeaving(): void {
    if (this.#phase === 'running') this.#phase = 'leaving'
  }

  end(): void {
    this.#phase = 'left'
  }
}
