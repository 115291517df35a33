import { type ActorSystem, AskError, type Clock, type Ref } from '@troupe/core'
import type { Overload } from '@troupe/core/internal/kernel'
import {
  type Carrier,
  internalsOf,
  logRetry,
  type RetryOptions,
  retry,
  warnLimited,
} from '@troupe/core/internal/operations'
import { type ClusterClock, clusterClockOf } from '@troupe/strategies/internal'
import { localData } from '../../local/local-data.ts'
import { EngineError } from '../../rows/errors.ts'
import { HandlerCost } from '../../shards/busy-time.ts'
import type { Shards } from '../../shards/shards.ts'
import type { Entity } from '../api/entity.ts'
import type { EntityTypes } from '../api/types.ts'
import type { EntityCodec } from '../format/codec.ts'
import { gateOf } from '../format/gate-protocol.ts'
import type { Router } from '../routing/router.ts'
import { OwnLoad } from './own-load.ts'

/** The region's timer fires at least once a second, so a longer gap means that the process was blocked or paused. */
const BLOCKED_MS = 2_000

/** The message by which a shard waits for the requests that its region has already received, so that they share its operations. */
export interface Flushing {
  $flush: (shard: number) => void
}

/** One entity type on this node: what all of its shards and entities share. */
export class HostedType {
  readonly name: string
  /** Only a reload replaces it. */
  definition: Entity<never>
  readonly shards: Shards
  readonly router: Router
  /** All entity types of the node. */
  readonly types: EntityTypes
  readonly system: ActorSystem
  readonly carrier: Carrier
  readonly overload: Overload
  readonly codec: EntityCodec
  readonly clock: ClusterClock
  readonly eventLoop: EventLoopWatch
  readonly cost: HandlerCost = new HandlerCost()
  readonly load: OwnLoad
  /** In a rehearsal, entities handle only requests. */
  readonly isRehearsal: boolean
  /** How long a stop or a planned move waits for the running jobs and requests. */
  readonly stopTimeoutMs: number
  /** The name of the storage; empty before its first layout. */
  storage = ''
  /** False once the node is stopping. */
  startsJobs = true
  hasSeenAutomaticId = false
  /** See `HandlerDrain`. */
  hasSlowHandlers = false
  /** The messages whose handlers have awaited something, or have deferred or forwarded their reply. Queries are left out. */
  readonly awaitingNames: Set<string> = new Set()
  /** The region's actor and its signal; null before it starts. */
  #region: Ref<Flushing> | null = null
  #signal: AbortSignal | null = null
  #fields: readonly string[] = []

  constructor(types: EntityTypes, definition: Entity<never>, router: Router, shards: Shards, stopTimeoutMs: number) {
    this.name = router.type
    this.definition = definition
    this.shards = shards
    this.stopTimeoutMs = stopTimeoutMs
    this.router = router
    this.types = types
    this.system = types.system
    this.carrier = types.carrier
    this.overload = internalsOf(types.system).overload
    this.codec = types.codec
    this.clock = clusterClockOf(types.system)
    this.load = new OwnLoad(types.system.clock, this.cost)
    this.eventLoop = new EventLoopWatch(this.clock)
    this.isRehearsal = types.system.extension(localData).defaults?.rehearsal === true
  }

  start(region: Ref<Flushing>, signal: AbortSignal): void {
    this.#region = region
    this.#signal = signal
  }

  get wrapsValues(): boolean {
    return this.definition.wrapsValues === true
  }

  /** Workflows and queues run the user's code in jobs, and their own handlers may run again. */
  get runsUsersHandlers(): boolean {
    return this.definition.calls === undefined
  }

  /** Whether the typed HTTP client, or a handler, may have asked its entities. Workflows and queues save no data in such replies. */
  get mayHaveAutomaticReplies(): boolean {
    if (!this.runsUsersHandlers) return false
    return this.hasSeenAutomaticId || this.types.access.rulesFor(gateOf(this.name).id) !== null
  }

  get isStopping(): boolean {
    return this.#signal?.aborted !== false
  }

  /** Null unless it is running. */
  get region(): Ref<Flushing> | null {
    return this.isStopping ? null : this.#region
  }

  get hasPeers(): boolean {
    return this.router.regions.length > 0
  }

  /** Interns an array of field names, because most entities have the same fields. */
  fieldsOf(names: readonly string[]): readonly string[] {
    const known = this.#fields
    if (names.length !== known.length || names.some((name, i) => name !== known[i])) this.#fields = names
    return this.#fields
  }

  /** Counts an ask that has got no answer in time. */
  countMiss(miss: Parameters<Overload['count']>[1], key: string): void {
    this.overload.count(this.name, miss, key)
    this.load.missed()
  }

  /** Logs only the 1st, 2nd, 4th consecutive line of a kind, and so on. */
  warn(line: string, kind: string, error?: Error): void {
    warnLimited(this.system, line, error, `${this.name} ${kind}`)
  }

  /** Repeats work on the storage or on another node. @param what follows "could not" @returns null once `isOver` */
  retry<T>(
    what: string,
    work: () => Promise<T>,
    options: Omit<RetryOptions, 'what' | 'isExpected'> & { readonly isOver: () => boolean },
  ): Promise<T | null> {
    // Each flush of a shard comes here, and V8 is slow to add properties after a spread.
    return retry(this.system, work, { what: this.#couldNot(what), isExpected: this.#isExpected, ...options })
  }

  /** Logs a failure that a timer or a later message retries. */
  retries(what: string, error: unknown): null {
    logRetry(this.system, error, { what: this.#couldNot(what), isExpected: this.#isExpected })
    return null
  }

  #couldNot(what: string): string {
    return `entity type "${this.name}" could not ${what}`
  }

  /** Failed asks are normal in a failover, and an engine logs its own errors. */
  readonly #isExpected = (error: unknown): boolean =>
    error instanceof AskError || error instanceof EngineError || this.isStopping
}

/** Notices that the process was blocked. Times are in ms of the system's clock. */
class EventLoopWatch {
  readonly #clock: Clock
  #aliveMs = 0
  #unblockedMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Called regularly while an entity is in memory. */
  tick(): void {
    const nowMs = this.#clock.now()
    if (nowMs - this.#aliveMs > BLOCKED_MS) this.#unblockedMs = nowMs
    this.#aliveMs = nowMs
  }

  wasBlockedSince(sinceMs: number): boolean {
    this.tick()
    return this.#unblockedMs > sinceMs
  }
}
