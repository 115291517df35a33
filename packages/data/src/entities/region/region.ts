import {
  type Actor,
  type AnyRef,
  AskError,
  actor,
  alwaysResume,
  type ChildFailed,
  type Context,
  type Protocol,
  type Ref,
  type Supervision,
} from '@troupe/core'
import {
  type ActorRef,
  type KeyedActor,
  type Origin,
  type SuspectView,
  spawnedActor,
  warnLimited,
} from '@troupe/core/internal'
import { EngineError } from '../../rows/errors.ts'
import { isIn } from '../../rows/ownership.ts'
import type { Shards } from '../../shards/shards.ts'
import { type ClusterClock, clusterClockOf } from '../../time/cluster-clock.ts'
import { Quiescence } from '../../time/quiescence.ts'
import { sleep } from '../../time/sleep.ts'
import type { Activation } from '../activation/activation.ts'
import { Delivery, Request } from '../activation/inbound.ts'
import type { Entity } from '../api/entity.ts'
import type { EntityTypes } from '../api/types.ts'
import { entityActor, supervisionOf } from '../context/entity-actor.ts'
import { scopedId } from '../format/callers.ts'
import {
  type Acquittal,
  type EntityRequest,
  entityAt,
  type FollowRequest,
  MovedError,
  type Region,
  type RosterReport,
  regionProtocol,
  TELL,
  updatedProtocol,
} from '../format/region-protocol.ts'
import { copyOf } from '../format/values.ts'
import type { Router } from '../routing/router.ts'
import type { Runner } from '../runner/runner.ts'
import { RunningJobs } from '../shard/acquittals.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import { canRun, type Need } from '../shard/lending.ts'
import { Claims } from './claims.ts'

export interface RegionOptions {
  readonly definition: Entity<never>
  readonly shards: Shards
  readonly router: Router
  /** Whether this node runs entities. */
  readonly runsEntities: boolean
  /** How long an idle entity stays in memory. */
  readonly idleMs: number
  /** The number of entities above which the least recently used ones are evicted. */
  readonly maxActive: number
}

/** The entities of one type on one node, for metrics. */
export interface EntityCounts {
  /** Entities in memory. */
  readonly active: number
  /** Alarms that have been due for more than 5 s. */
  readonly overdueAlarms: number
  /** The undelivered durable messages of these entities. */
  readonly undelivered: number
  /** Entities in memory whose latest start failed because of a newer state, `migrate` or the setup. */
  readonly failing: number
}

interface Inner extends Region {
  $regions: (refs: readonly Ref<Region>[]) => void
  $flush: (shard: number) => void
  $sweep: () => void
}

/** How long a follower waits for a change before it must poll again. */
const FOLLOWED_MS = 10_000
/** How often expired requests and records are dropped. */
const TIDY_MS = 1_000
/** Entities that cannot be evicted this long after their last message are reported. */
const HELD_MS = 1_000
const OVERDUE_MS = 5_000
const SHOWN_SUSPECTS = 10
/** The timeout of an ask to another region. */
const PEER = { timeoutMs: 1_000 } as const
/** A node that has not answered about its program for this time counts as unable to run a message. */
const CAN_RUN_MS = 60_000
const CAN_RUN_RETRY_MS = 100

/** Runs the entities of one type in the shards that this node has claimed. */
export class RegionNode {
  readonly type: string
  readonly types: EntityTypes
  readonly definition: Entity<never>
  readonly shards: Shards
  readonly router: Router
  readonly clock: ClusterClock
  readonly claims: Claims = new Claims(this)
  readonly jobs: RunningJobs = new RunningJobs(this)
  readonly #options: RegionOptions
  readonly #actor: Actor<object, Runner>
  readonly #supervision: Supervision
  #ctx: Context<Inner> | null = null
  /** Aborted when the region starts to stop. */
  #signal: AbortSignal | null = null
  #followsRegions = false
  #tidiedMs = 0
  #fields: readonly string[] = []

  constructor(options: RegionOptions) {
    this.#options = options
    this.definition = options.definition
    this.shards = options.shards
    this.router = options.router
    this.type = options.router.type
    this.types = options.router.types
    this.clock = clusterClockOf(this.types.system)
    this.#actor = entityActor(options.definition)
    this.#supervision = supervisionOf(options.definition)
  }

  /** The actor of the region: the parent of the entities' actors, and the receiver of other nodes' messages. */
  actor(): Actor<Region> {
    const token: Protocol<Inner> = { id: regionProtocol(this.type).id }
    const { claims, router } = this
    return actor(
      token,
      (ctx) => {
        this.#ctx = ctx
        this.#signal = ctx.signal
        // Register this first, so that no other node mistakes this one for an old release in between.
        ctx.register({ id: updatedProtocol(this.type).id })
        ctx.register(token)
        router.lookUpClaims = this.shards.lookUpClaims
        if (router.lookUpClaims === undefined) this.followRegions()
        const quiescence = new Quiescence(this.types.system, {
          start: () => (ctx.signal.aborted ? [] : [ctx.every(Math.min(this.#options.idleMs / 4, TIDY_MS), '$sweep')]),
          isBusy: () => [...claims.claimed.values()].some(({ hasWork }) => hasWork),
          poll: () => ctx.self.tell('$sweep'),
        })
        ctx.onStop(() => quiescence.close())
        ctx.onStop(() => claims.endAll())
        const { system } = this.types
        // Other nodes cannot reach this one by the ref in a claim from before it rejoined, and they ignore a claim without a new fence.
        const unsubscribe = system.events.subscribe((event) => {
          if (event.type === 'member-joined' && event.member.uid === system.uid) claims.endAll()
        })
        ctx.onStop(unsubscribe)
        this.shards.start(claims)
        // These answers outlive the handler, and cost less without a deferred reply.
        const answered =
          <T>(handle: (request: T, origin: Origin) => void) =>
          (request: T): never => {
            const origin = spawnedActor.takeOrigin(ctx.self)
            if (origin !== null) handle(request, origin)
            return undefined as never
          }
        return {
          $request: answered((request: EntityRequest, origin) => this.#request(request, origin)),
          $follow: answered((request: FollowRequest, origin) => this.#follow(request, origin)),
          $roster: answered((report: RosterReport, origin) => this.#roster(report, origin)),
          $delivered: answered(([shard, position, receiver], origin) =>
            this.#delivered(shard, position, receiver, origin),
          ),
          $claimed: (claim) => claims.applyClaim(claim),
          $claims: (asker) => claims.announce(asker),
          $borrow: (shard) => claims.borrow(shard),
          $runs: (shard) => claims.runs(shard),
          $pending: (numbers) => router.pendingOf(numbers),
          $canRun: ([key, need]) => this.#options.runsEntities && canRun(this.definition, this.types, key, need),
          $acquit: (acquittal) => this.#acquit(acquittal),
          $probe: ([key, paths, messages]) => this.activationOf(key)?.runner.chase(paths, messages),
          $regions: (refs) => claims.setRegions(refs.filter(({ id }) => id !== ctx.self.id)),
          $flush: (shard) => claims.claimed.get(shard)?.flush(),
          $sweep: () => this.#sweep(),
          // The supervision of an entity has stopped its actor.
          childFailed: ({ ref }: ChildFailed) => {
            const runner = this.activationOf(entityAt(ref.path)?.key ?? '')?.runner
            if (runner?.actor === ref) runner.retire('failed')
          },
        }
      },
      { supervise: alwaysResume },
    )
  }

  get isStopping(): boolean {
    return this.#signal?.aborted !== false
  }

  get hasPeers(): boolean {
    return this.router.regions.length > 0
  }

  activationOf(key: string): Activation | undefined {
    for (const { activations } of this.claims.claimed.values()) if (activations.has(key)) return activations.get(key)
    return undefined
  }

  // Requests

  /** The shard that a request is for; null if the sender must look up its owner again. */
  #shardOf(number: number, fence: number, key: string): ClaimedShard | null {
    const shard = this.claims.claimed.get(number)
    if (shard === undefined || shard.fence !== fence) return null
    if (shard.owns(key)) return shard
    // The shard may have received that key in a transfer, which would have ended the claim.
    shard.confirm()
    return null
  }

  #request(request: EntityRequest, origin: Origin): void {
    const [number, fence, client, streamNumber, place, id, answered, isRepeated, key, name, payload, trace] = request
    const [settled = 0, mode = null, caller = null] = [request[12], request[13], request[14]]
    const shard = this.#shardOf(number, fence, key)
    const stream = shard?.streamOf(client)
    if (shard === null || stream?.accepts(streamNumber, place) !== true) {
      origin.fail(
        new MovedError('the entity has moved to another node, or an earlier message to it was lost'),
        'refused',
      )
      return
    }
    stream.settled = settled
    const held = isRepeated ? stream.held.get(id)?.address : null
    const address = { stream, number: id, origin }
    // An earlier attempt may have had its turn.
    const mayReject = shard.backlog.isFull && !isRepeated && (mode === null || typeof mode === 'string')
    const refusal = mayReject ? shard.backlog.refusal(origin.remainingMs() ?? Number.POSITIVE_INFINITY) : null
    if (held != null) held.origin = origin
    else if (typeof mode === 'object' && mode !== null) {
      const [, , , , , , isInherited] = mode
      const delivery = new Delivery({ name, payload: payload as Uint8Array }, mode, trace, address)
      delivery.isRepeated = isRepeated || isInherited
      shard.activationOf(key).enqueue(delivery)
    } else {
      // The router of this node keeps the payload for another attempt.
      const own = client === this.router.client ? copyOf(payload) : payload
      const message = new Request(name, own, trace, address, answered, mode === TELL, caller)
      shard
        .activationOf(key)
        .request(message, isRepeated, typeof mode === 'string' ? scopedId(mode, caller) : null, refusal)
    }
  }

  #follow(request: FollowRequest, origin: Origin): void {
    const [number, fence, key, name, payload, seen, caller = null] = request
    const isPlain = request[6] === undefined
    const shard = this.#shardOf(number, fence, key)
    if (shard === null) {
      origin.fail(new MovedError('the entity is on another node'), 'refused')
      return
    }
    const untilMs = this.clock.now() + Math.min(FOLLOWED_MS, (origin.remainingMs() ?? 0) / 2)
    try {
      shard
        .activationOf(key)
        .follow({ name, payload: this.types.encode(payload, String(name)), seen, caller, isPlain, untilMs, origin })
    } catch (error) {
      origin.fail(error as Error, 'refused')
    }
  }

  #roster([number, fence, key, roster, changes]: RosterReport, origin: Origin): void {
    const shard = this.#shardOf(number, fence, key)
    if (shard === null) origin.fail(new MovedError('the entity is on another node'), 'refused')
    else if (!shard.activations.has(key) && changes.every(({ length }) => length === 1)) origin.settle([0, 0])
    else origin.settle(shard.activationOf(key).report(roster, changes))
  }

  #delivered(number: number, position: string, receiver: string, origin: Origin): void {
    const shard = this.claims.claimed.get(number)
    const span = shard?.spans.find((one) => isIn(one, position))
    if (span === undefined || shard?.outbox.has(receiver) !== false) origin.settle(null)
    else shard.confirm(() => origin.settle(span))
  }

  #acquit([key, survivors, wasBlocked]: Acquittal): boolean {
    const shard = [...this.claims.claimed.values()].find((one) => one.owns(key))
    shard?.activationOf(key).acquit(survivors, wasBlocked)
    return shard !== undefined
  }

  // For entities

  spawn(runner: Runner): ActorRef<never> {
    return this.#ctx!.spawn(this.#actor, { args: runner, supervise: this.#supervision }) as unknown as ActorRef<never>
  }

  stop(ref: AnyRef): void {
    if (!this.isStopping) this.#ctx!.stop(ref)
  }

  /** Interns an array of field names, because most entities have the same fields. */
  fieldsOf(names: readonly string[]): readonly string[] {
    const known = this.#fields
    if (names.length !== known.length || names.some((name, i) => name !== known[i])) this.#fields = names
    return this.#fields
  }

  flushSoon(shard: ClaimedShard): void {
    if (!this.isStopping) this.#ctx!.self.tell('$flush', shard.number)
  }

  /** Logs only the 1st, 2nd, 4th consecutive line of a kind, and so on. */
  warn(line: string, kind: string): void {
    warnLimited(this.types.system, line, undefined, `${this.type} ${kind}`)
  }

  /** Logs a failure that the caller recovers from. Failed asks are normal in a failover, and an engine logs its own errors. */
  retries(what: string, error: unknown): null {
    const { system } = this.types
    const line = `entity type "${this.type}" could not ${what}; retrying`
    if (error instanceof AskError || error instanceof EngineError || this.isStopping) system.log.debug(line, error)
    else warnLimited(system, line, error, `${this.type} retry`)
    return null
  }

  // Other nodes

  /** Keeps `router.regions` current from now on. If the storage publishes claims, only a node that runs entities needs the list. */
  followRegions(): void {
    if (this.#followsRegions || this.isStopping) return
    this.#followsRegions = true
    this.#ctx!.subscribe<Region>(regionProtocol(this.type), '$regions')
  }

  /** Lends a shard to a node whose program has what this one lacks. @returns false if there is no such node */
  async lend(shard: ClaimedShard, key: string, need: Need): Promise<boolean> {
    // The handlers may depend on the state. Two nodes with the same program would pass the shard back and forth.
    if (!this.hasPeers || canRun(this.definition, this.types, key, need)) return false
    // After an await, asks are no longer attributed to the entity.
    await undefined
    const { regions } = this.router
    const region = await new Promise<Ref<Region> | null>((resolve) => {
      const offers = regions.map(async (other) => {
        if (await this.#canRunOn(other, shard, key, need)) resolve(other)
      })
      void Promise.all(offers).then(() => resolve(null))
    })
    if (region !== null && !shard.isOver) this.claims.lend(shard.number, region)
    return region !== null
  }

  /** Asks another node about its program, and retries while that node is listed, because a lost answer does not mean no. */
  async #canRunOn(other: Ref<Region>, shard: ClaimedShard, key: string, need: Need): Promise<boolean> {
    const untilMs = this.clock.now() + CAN_RUN_MS
    while (!shard.isOver && this.clock.now() < untilMs && this.router.regions.some(({ id }) => id === other.id)) {
      try {
        return await other.ask('$canRun', [key, need], PEER)
      } catch (error) {
        // A region of the first release does not know the message.
        if (error instanceof AskError && error.reason === 'unhandled') return false
        this.retries(`ask ${other.address} which handlers and state version it supports`, error)
      }
      await sleep(this.types.system, CAN_RUN_RETRY_MS)
    }
    return false
  }

  // Memory

  *#activations(): Generator<Activation> {
    for (const { activations } of this.claims.claimed.values()) yield* activations.values()
  }

  /** Evicts idle entities, and the least recently used ones if there are too many. */
  #sweep(): void {
    const { idleMs, maxActive } = this.#options
    const [nowMs, wallMs] = [this.clock.now(), this.clock.wall()]
    this.jobs.tick()
    // The timer may be a little early.
    const isTidying = nowMs - this.#tidiedMs >= TIDY_MS - 10
    if (isTidying) this.#tidiedMs = nowMs
    let count = 0
    for (const shard of this.claims.claimed.values()) {
      for (const activation of shard.activations.values()) {
        if (isTidying) activation.tidy(nowMs, wallMs)
        if (activation.usedMs <= nowMs - idleMs) activation.evict()
      }
      if (isTidying) shard.tidy(wallMs)
      count += shard.activations.size
    }
    if (count <= maxActive) return
    const all = [...this.#activations()].sort((a, b) => a.usedMs - b.usedMs)
    for (const activation of all) if (count > maxActive && activation.evict()) count--
    // An entity that is only busy with messages can be evicted soon.
    const held = count > maxActive ? all.filter((one) => one.usedMs <= nowMs - HELD_MS && one.isActive) : []
    if (held.length <= maxActive) return
    const why = 'they cannot be evicted while they use tasks, jobs, followers, timers, children, watches or ctx.become'
    const way = 'release these resources, use ctx.alarm and ctx.state instead, or raise maxActive'
    this.warn(
      `${held.length} idle entities such as ${held[0]!.path} keep this node above maxActive: ${why}; ${way}`,
      'maxActive',
    )
  }

  counts(): EntityCounts {
    const counts = { active: 0, overdueAlarms: 0, undelivered: 0, failing: 0 }
    const overdueMs = this.clock.wall() - OVERDUE_MS
    for (const { outbox } of this.claims.claimed.values()) counts.undelivered += outbox.size
    // An entity with a due alarm is in memory.
    for (const { row, runner } of this.#activations()) {
      counts.active++
      if (runner.isFailing) counts.failing++
      for (const { atMs, isRunning } of row?.alarms ?? []) if (atMs < overdueMs && !isRunning) counts.overdueAlarms++
    }
    return counts
  }

  /** The jobs, alarms and messages that were running in the most crashes. */
  suspects(): readonly SuspectView[] {
    const all: SuspectView[] = []
    for (const { knownGuard } of this.#activations()) if (knownGuard !== null) all.push(...knownGuard.suspects())
    return all.sort((a, b) => b.crashes - a.crashes).slice(0, SHOWN_SUSPECTS)
  }

  /** The local entities with a key prefix, for consoles. It keeps few at a time, because there may be 100,000. */
  find(prefix: string, limit: number): readonly KeyedActor[] {
    const found: Activation[] = []
    let exact: Activation | null = null
    for (const activation of this.#activations()) {
      if (!activation.key.startsWith(prefix)) continue
      if (activation.key === prefix) exact = activation
      else if (found.length < limit || activation.usedMs > found.at(-1)!.usedMs) {
        const at = found.findIndex(({ usedMs }) => usedMs < activation.usedMs)
        found.splice(at < 0 ? found.length : at, 0, activation)
        if (found.length > limit) found.pop()
      }
    }
    const nowMs = this.clock.now()
    return [...(exact === null ? [] : [exact]), ...found].slice(0, limit).map((activation) => activation.seenAt(nowMs))
  }
}
