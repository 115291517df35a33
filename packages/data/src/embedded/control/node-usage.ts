/*
 * Each keyspace has its own controller, and all of them see the same idle node at the same time. So a node adds up its usage across
 * keyspaces, and a controller reserves both ends of a move before it begins.
 */
import { type ActorSystem, type Clock, type Extension, extension } from '@troupe/core'
import type { ShardWork } from '../../shards/busy-time.ts'
import { weightOf } from '../placement/snapshot.ts'

export interface UsageRequest {
  readonly withCuts: boolean
  readonly withWeight: boolean
}

export interface Usage {
  /** By the clock of its node. */
  readonly atMs: number
  /** The busy time of the whole node since its start. */
  readonly busyMs: number
  /** The shards of the keyspace that the node runs. */
  readonly work: readonly ShardWork[]
  /** Whether another keyspace is moving work from or to the node. */
  readonly isReserved: boolean
  /** The `weightOf` all its replicas, after the reserved moves; null unless it was requested, and while any are loading. */
  readonly weight: number | null
}

export type Reservation = { readonly kind: 'work' } | ReplicaReservation

interface ReplicaReservation {
  readonly kind: 'gain' | 'loss'
  readonly shard: number
  readonly weight: number
  /** The weight of the node must not pass this. */
  readonly limit: number
}

/** @returns false if the node has refused, or has not answered */
export type Reserve = (node: string, reservation: Reservation) => Promise<boolean>

/** A replica on this node that is not leaving. */
export interface HeldReplica {
  readonly shard: number
  readonly bytes: number
  readonly isJoining: boolean
}

/** A reserved move shows in the measurements after this time, or it was abandoned. */
const RESERVED_MS = 3_000
/** Fewer cheap calls in a second leave a host quiescent. */
const WAKING_CALLS = 5

/** The part of one keyspace in the usage of its node. */
export class KeyspaceUsage {
  readonly #all: Set<KeyspaceUsage>
  readonly #clock: Clock
  readonly #replicas: () => readonly HeldReplica[] | null
  readonly #work: (withCuts: boolean) => readonly ShardWork[]
  #calls = 0
  #movesWorkUntilMs = Number.NEGATIVE_INFINITY
  #move: (ReplicaReservation & { readonly untilMs: number }) | null = null

  /** @param replicas returns null until they are loaded */
  constructor(
    system: ActorSystem,
    replicas: () => readonly HeldReplica[] | null,
    work: (withCuts: boolean) => readonly ShardWork[],
  ) {
    this.#all = system.extension(nodeUsage)
    this.#clock = system.clock
    this.#replicas = replicas
    this.#work = work
    this.#all.add(this)
  }

  close(): void {
    this.#all.delete(this)
  }

  /** Whether handlers have run since the previous check. Those that only read change no replica, and must wake the host too. */
  hasCalls(): boolean {
    const before = this.#calls
    const work = this.#work(false)
    this.#calls = work.reduce((sum, { calls }) => sum + calls, 0)
    return this.#calls - before >= (work.some(({ isCostly }) => isCostly) ? 1 : WAKING_CALLS)
  }

  read({ withCuts, withWeight }: UsageRequest): Usage {
    const atMs = this.#clock.now()
    return {
      atMs,
      busyMs: this.#clock.busyMs?.() ?? 0,
      work: this.#work(withCuts),
      isReserved: this.#isReserved(atMs),
      weight: withWeight ? this.#nodeWeight(atMs) : null,
    }
  }

  /** @returns false if other keyspaces have changed the usage on which the move was planned */
  reserve(reservation: Reservation): boolean {
    const nowMs = this.#clock.now()
    const untilMs = nowMs + RESERVED_MS
    if (reservation.kind === 'work') {
      if (this.#isReserved(nowMs)) return false
      this.#movesWorkUntilMs = untilMs
      return true
    }
    const { kind, weight, limit } = reservation
    this.#move = null
    const before = this.#nodeWeight(nowMs)
    if (before === null) return false
    if (kind === 'gain' ? before + weight > limit : before - weight < limit) return false
    this.#move = { ...reservation, untilMs }
    return true
  }

  #isReserved(nowMs: number): boolean {
    for (const other of this.#all) if (other !== this && other.#movesWorkUntilMs > nowMs) return true
    return false
  }

  #nodeWeight(nowMs: number): number | null {
    let weight = 0
    for (const one of this.#all) {
      const replicas = one.#replicas()
      if (replicas === null) return null
      weight += one.#weight(replicas, nowMs)
    }
    return weight
  }

  #weight(replicas: readonly HeldReplica[], nowMs: number): number {
    // A joining replica has only some of its rows.
    const isCopying = replicas.some(({ shard, isJoining }) => isJoining && shard === this.#move?.shard)
    if (this.#move !== null && this.#move.untilMs <= nowMs && !isCopying) this.#move = null
    const move = this.#move
    const others = replicas.filter(({ shard }) => shard !== move?.shard)
    return others.reduce((sum, { bytes }) => sum + weightOf(bytes), move?.kind === 'gain' ? move.weight : 0)
  }
}

const nodeUsage: Extension<Set<KeyspaceUsage>> = /* @__PURE__ */ extension('node-usage', () => new Set())
