import {
  type Actor,
  type AnyRef,
  actor,
  alwaysRestart,
  alwaysResume,
  type ChildFailed,
  type Context,
  type DataCodec,
  type Deferred,
  type Forwarded,
  type Protocol,
  type Ref,
  type Supervision,
} from '@troupe/core'
import type { KeyedActor } from '@troupe/core/internal'
import { groupName, rangeAt, type ShardMap } from '../../control/shard-map.ts'
import type { Replication } from '../../replication/replication.ts'
import type { Entity } from '../entity.ts'
import {
  type Claim,
  type EntityRequest,
  type FollowRequest,
  MovedError,
  pathOf,
  positionOf,
  type Region,
  regionProtocol,
} from '../messages.ts'
import type { Router } from '../router.ts'
import { entityActor } from '../turn/entity-actor.ts'
import { Activation, type ActivationHost, type EntityActor } from './activation.ts'
import { ClaimedShard, type ShardClient, type ShardMessages, type ShardOwner } from './claimed-shard.ts'
import type { Shown } from './followers.ts'

export interface RegionOptions {
  readonly name: string
  readonly replicate: Replication
  /** How long an entity without messages stays in memory. */
  readonly idleMs: number
  /** The number of entities above which the least recently used ones leave memory. */
  readonly maxActive: number
}

/** The messages of a region, with those of its own node. */
export interface LocalRegion extends Region {
  $map: (map: ShardMap) => void
  /** This node leads a shard, or has ceased to do so. */
  $leads: (shard: readonly [number: number, isLeading: boolean]) => void
  /** The entities of this node whose keys begin so, for consoles. */
  $find: (wanted: readonly [prefix: string, limit: number]) => readonly KeyedActor[]
}

interface Inner extends LocalRegion, ShardMessages {
  $claim: (shard: number) => void
  $regions: (refs: readonly Ref<Region>[]) => void
  $sweep: () => void
}

/** How long a follower waits for a change before it has to come again. */
const FOLLOWED_MS = 10_000
/** How long to wait before a shard is claimed again. */
const RETRY_MS = 50

/** Runs the entities of the shards that a node leads, and finds those on other nodes. */
export function region(entity: Entity<never>, options: RegionOptions, router: Router): Actor<LocalRegion> {
  const token: Protocol<Inner> = { id: regionProtocol(options.name).id }
  return actor(
    token,
    (ctx) => {
      const node = new RegionNode(ctx, entity, options, router)
      ctx.register(token)
      ctx.subscribe<Region>(token, '$regions')
      ctx.every(Math.min(options.idleMs / 4, 1_000), '$sweep')
      return {
        $request: (request) => node.request(request),
        $follow: (request) => node.follow(request),
        $claimed: (claim) => node.heard(claim),
        $claims: (asker) => node.introduce(asker),
        $map: (map) => node.adopt(map),
        $leads: ([shard, isLeading]) => node.lead(shard, isLeading),
        $find: ([prefix, limit]) => node.find(prefix, limit),
        $flush: (shard) => node.claimed.get(shard)?.flush(),
        $ring: (shard) => node.claimed.get(shard)?.ring(),
        $claim: (shard) => node.claim(shard),
        $regions: (refs) => node.meet(refs),
        $sweep: () => node.sweep(),
        childFailed: ({ ref }: ChildFailed) => node.ended(ref),
      }
    },
    { supervise: alwaysResume },
  )
}

class RegionNode implements ShardOwner {
  readonly #ctx: Context<Inner>
  readonly #options: RegionOptions
  readonly #router: Router
  readonly #host: ActivationHost
  #map: ShardMap | null = null
  #regions: readonly Ref<Region>[] = []
  readonly #led = new Set<number>()
  readonly #claiming = new Set<number>()
  readonly claimed: Map<number, ClaimedShard> = new Map()
  readonly codec: DataCodec
  readonly #clients = new Map<number, ShardClient>()

  constructor(ctx: Context<Inner>, entity: Entity<never>, options: RegionOptions, router: Router) {
    this.#ctx = ctx
    this.#options = options
    this.#router = router
    this.codec = router.codec
    const definition = entityActor(entity)
    const supervise = withoutResume(entity.options?.supervise ?? alwaysRestart)
    // Requests that an actor has not begun are given to the next one.
    const onUndelivered = (): void => {}
    this.#host = {
      clock: ctx.clock,
      traces: router.traces,
      pathOf: (key) => pathOf(options.name, key),
      start: (activation): Ref<EntityActor> => ctx.spawn(definition, { args: activation, supervise, onUndelivered }),
      stop: (ref) => ctx.stop(ref),
    }
  }

  // Shards

  adopt(map: ShardMap): void {
    this.#map = map
    const numbers = new Set(map.shards.map(({ number }) => number))
    for (const [number, client] of this.#clients) {
      if (numbers.has(number)) continue
      this.claimed.get(number)?.end()
      this.#clients.delete(number)
      this.#ctx.stop(client)
    }
    this.#router.adopt(map)
    for (const number of this.#led) this.claim(number)
  }

  lead(shard: number, isLeading: boolean): void {
    if (!isLeading) return void this.#led.delete(shard)
    this.#led.add(shard)
    this.claim(shard)
  }

  /** Makes this node run the entities of a shard that it leads. */
  claim(number: number): void {
    const isKnown = this.#map?.shards.some((shard) => shard.number === number) === true
    if (!isKnown || !this.#led.has(number) || this.claimed.has(number) || this.#claiming.has(number)) return
    this.#claiming.add(number)
    const client = this.#clientOf(number)
    client
      .ask('write', { kind: 'claim' })
      .then((fence) => {
        const shard = new ClaimedShard(this.#ctx, client, number, fence as number, this)
        this.claimed.set(number, shard)
        shard.ring()
        const claim: Claim = { shard: number, fence: fence as number, region: this.#ctx.self }
        this.#router.follow(claim)
        for (const region of this.#regions) region.tell('$claimed', claim)
      })
      .catch(() => this.#later(number))
      .finally(() => this.#claiming.delete(number))
  }

  #later(shard: number): void {
    if (!this.#ctx.signal.aborted) this.#ctx.after(RETRY_MS, '$claim', shard)
  }

  #clientOf(number: number): ShardClient {
    const known = this.#clients.get(number)
    if (known !== undefined) return known
    const { name, replicate } = this.#options
    const client: ShardClient = this.#ctx.spawn(replicate.client(groupName(name, this.#map!, number)))
    this.#clients.set(number, client)
    return client
  }

  over(shard: ClaimedShard): void {
    this.claimed.delete(shard.number)
    const moved = new MovedError('another node may run the entity now')
    for (const activation of shard.activations.values()) activation.end(moved)
    shard.activations.clear()
    this.#later(shard.number)
  }

  // Other nodes

  meet(refs: readonly Ref<Region>[]): void {
    const known = new Set(this.#regions.map(({ id }) => id))
    this.#regions = refs.filter(({ id }) => id !== this.#ctx.self.id)
    this.#router.regions = this.#regions
    for (const region of this.#regions) if (!known.has(region.id)) this.introduce(region)
  }

  introduce(asker: Ref<Region>): void {
    for (const { number, fence } of this.claimed.values())
      asker.tell('$claimed', { shard: number, fence, region: this.#ctx.self })
  }

  heard(claim: Claim): void {
    const own = this.claimed.get(claim.shard)
    if (own !== undefined && own.fence < claim.fence) own.end()
    this.#router.follow(claim)
  }

  // Entities

  request(request: EntityRequest): Deferred<unknown> | Forwarded {
    const [number, fence, client, stream, place, id, answered, isRepeated, key, name, payload, trace] = request
    const shard = this.claimed.get(number)
    if (
      shard === undefined ||
      shard.fence !== fence ||
      !this.#isIn(key, number) ||
      !shard.accepts(client, stream, place)
    )
      return this.#ctx.replyError(new MovedError('the entity is on another node, or an earlier message was lost'))
    const untilMs = this.#ctx.clock.now() + (this.#ctx.remainingMs ?? Number.POSITIVE_INFINITY)
    const reply = this.#ctx.reply<unknown>()
    this.#activation(shard, key).receive(
      { client, number: id, answered, name, payload, untilMs, reply, isHandled: false, follower: null, trace },
      isRepeated,
    )
    return reply
  }

  follow([number, fence, key, name, payload, seen]: FollowRequest): Deferred<Shown | null> | Forwarded {
    const shard = this.claimed.get(number)
    if (shard === undefined || shard.fence !== fence || !this.#isIn(key, number))
      return this.#ctx.replyError(new MovedError('the entity is on another node'))
    const untilMs = this.#ctx.clock.now() + Math.min(FOLLOWED_MS, (this.#ctx.remainingMs ?? 0) / 2)
    const reply = this.#ctx.reply<Shown | null>()
    this.#activation(shard, key).follow({ name, payload, seen, untilMs, reply })
    return reply
  }

  #activation(shard: ClaimedShard, key: string): Activation {
    let activation = shard.activations.get(key)
    if (activation === undefined) {
      activation = new Activation(this.#host, shard, key)
      shard.activations.set(key, activation)
    }
    return activation
  }

  ring(shard: ClaimedShard, key: string): void {
    this.#activation(shard, key).ring()
  }

  #isIn(key: string, shard: number): boolean {
    const map = this.#map
    return map !== null && map.ranges[rangeAt(map, positionOf(key))]?.shard === shard
  }

  /** Looks at each entity once, and keeps few: there may be 100,000. */
  find(prefix: string, limit: number): readonly KeyedActor[] {
    const found: Activation[] = []
    let exact: Activation | null = null
    for (const { activations } of this.claimed.values()) {
      for (const activation of activations.values()) {
        if (!activation.key.startsWith(prefix)) continue
        if (activation.key === prefix) exact = activation
        else if (found.length < limit || activation.usedMs > found.at(-1)!.usedMs) {
          const at = found.findIndex(({ usedMs }) => usedMs < activation.usedMs)
          found.splice(at < 0 ? found.length : at, 0, activation)
          if (found.length > limit) found.pop()
        }
      }
    }
    const nowMs = this.#ctx.clock.now()
    return [...(exact === null ? [] : [exact]), ...found].slice(0, limit).map((activation) => activation.seenAt(nowMs))
  }

  /** The supervision of an entity has stopped its actor. */
  ended(ref: AnyRef): void {
    for (const { activations } of this.claimed.values())
      for (const activation of activations.values()) if (activation.isOf(ref)) return activation.renew()
  }

  /** Takes idle entities out of memory, and those that were used least recently if there are too many. */
  sweep(): void {
    const { idleMs, maxActive } = this.#options
    const nowMs = this.#ctx.clock.now()
    const oldestMs = nowMs - idleMs
    let count = 0
    for (const { activations } of this.claimed.values()) {
      for (const activation of activations.values()) {
        activation.lookAtFollowers(nowMs)
        if (activation.usedMs <= oldestMs) this.#passivate(activation)
      }
      count += activations.size
    }
    if (count <= maxActive) return
    const all = [...this.claimed.values()].flatMap(({ activations }) => [...activations.values()])
    all.sort((a, b) => a.usedMs - b.usedMs)
    for (const activation of all.slice(0, count - maxActive)) this.#passivate(activation)
  }

  #passivate(activation: Activation): void {
    if (!activation.isIdle) return
    activation.shard.activations.delete(activation.key)
    activation.end(new MovedError('the entity is idle'))
  }
}

/** Restarts an entity where `supervision` would resume it: the failed handler may have changed a part of its state. */
function withoutResume(supervision: Supervision): Supervision {
  return {
    ...supervision,
    supervise() {
      const supervisor = supervision.supervise()
      const restarts = alwaysRestart.supervise()
      return {
        decide(failure) {
          const decision = supervisor.decide(failure)
          return decision.directive === 'resume' && failure.inSetup !== true ? restarts.decide(failure) : decision
        },
      }
    },
  }
}
