import type { Ref } from '@troupe/core'
import { withLag } from '@troupe/core/internal/network'
import { assert } from '../../rows/errors.ts'
import type { Span } from '../../rows/operations.ts'
import type { ShardWork } from '../../shards/busy-time.ts'
import type { Range } from '../../shards/shard-map.ts'
import type { Clearance, ShardListener } from '../../shards/shards.ts'
import { fire } from '../activation/alarms.ts'
import { type Claim, decodeDescription, encodeDescription, type Region } from '../format/region-protocol.ts'
import { ClaimedShard, type ShardOwner } from '../shard/claimed-shard.ts'
import { HOLD_MS } from '../shard/drain.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import { type EntityActors, ShardEntities } from './shard-entities.ts'
import { SurvivalReporter } from './survival-reporter.ts'

/** How long to wait before a shard is claimed again. */
const RETRY_MS = 50
/** The interval for checking a claim that may have ended unnoticed, and a node that has borrowed a shard. */
const CHECK_MS = 500

/** The part of a region's actor that its claims use. */
export interface RegionActor extends EntityActors {
  /** Keeps `router.regions` current from now on. */
  followRegions(): void
}

/**
 * Decides which shards this node claims: the assigned ones that it has not lent to a node with another program, and the borrowed
 * ones.
 */
export class Claims implements ShardListener, ShardOwner {
  /** By shard. */
  readonly claimed: Map<number, ShardEntities> = new Map()
  readonly #type: HostedType
  readonly #region: RegionActor
  readonly #survivalReporter: SurvivalReporter
  /** The positions of each shard, according to the layout. */
  #spans = new Map<number, Span[]>()
  readonly #assigned = new Set<number>()
  readonly #claiming = new Set<number>()
  /** Assigned shards that another node runs. */
  readonly #lent = new Map<number, Ref<Region>>()
  readonly #borrowed = new Set<number>()
  /** The highest fencing token of other nodes, by shard. */
  readonly #newest = new Map<number, number>()
  /** Claims whose positions differ from the layout. */
  readonly #checked = new Set<ClaimedShard>()
  /** The time of the latest `drain` of each shard that this node was about to claim. */
  readonly #drainedMs = new Map<number, number>()

  constructor(type: HostedType, region: RegionActor) {
    this.#type = type
    this.#region = region
    this.#survivalReporter = new SurvivalReporter(type)
  }

  #shardOf(number: number): ClaimedShard | undefined {
    return this.claimed.get(number)?.shard
  }

  // The storage

  layout(storage: string, shards: readonly number[], ranges: readonly Range[]): void {
    this.#type.storage = storage
    this.#spans = new Map(shards.map((shard) => [shard, []]))
    for (const [i, { from, shard }] of ranges.entries()) {
      const spans = this.#spans.get(shard) ?? []
      const first = spans.at(-1)?.to === from ? spans.pop()!.from : from
      spans.push({ from: first, to: ranges[i + 1]?.from ?? null })
    }
    this.#type.router.applyLayout(ranges)
    for (const { shard } of this.claimed.values())
      if (this.#spans.has(shard.number)) this.#checkSpans(shard)
      else shard.end()
    for (const number of this.#assigned) this.#claimSoon(number, 0)
  }

  reset(): void {
    for (const byShard of [this.#lent, this.#borrowed, this.#newest]) byShard.clear()
    this.#type.router.reset()
  }

  fenced(number: number): void {
    this.#shardOf(number)?.confirm()
  }

  drain(number: number, isOptional: boolean): Clearance {
    const shard = this.#shardOf(number)
    if (shard !== undefined) return shard.drain.poll(isOptional)
    if (this.#assigned.has(number) || this.#claiming.has(number)) this.#drainedMs.set(number, this.#type.clock.now())
    return 'granted'
  }

  work(withCuts: boolean): readonly ShardWork[] {
    const { isCostly } = this.#type.cost
    return Array.from(this.claimed.values(), ({ shard: { number, fence, busy, drain } }) => {
      busy.update()
      drain.handlers.update()
      const cuts = withCuts ? busy.cuts : []
      return { shard: number, fence, busyMs: busy.busyMs, calls: busy.calls, cuts, isCostly, isPinned: drain.isPinned }
    })
  }

  refused(error: Error): void {
    this.#spans.clear()
    this.endAll()
    this.#type.router.refuse(error)
  }

  /** A split or merge ends a claim silently. In an idle shard nothing else would notice, and its alarms would not fire. */
  #checkSpans(shard: ClaimedShard): void {
    if (this.#checked.has(shard) || textOf(shard.spans) === textOf(this.#spans.get(shard.number) ?? [])) return
    this.#checked.add(shard)
    shard.confirm(() =>
      shard.after(CHECK_MS, () => {
        this.#checked.delete(shard)
        this.#checkSpans(shard)
      }),
    )
  }

  assigned(number: number, isAssigned: boolean): void {
    if (isAssigned === this.#assigned.has(number)) return
    this.#lent.delete(number)
    if (!isAssigned) {
      this.#assigned.delete(number)
      return
    }
    this.#assigned.add(number)
    this.#region.followRegions()
    // Another node may have claimed the shard meanwhile.
    this.#shardOf(number)?.confirm()
    this.#claimSoon(number, 0)
  }

  /** Uses a timer, so that the claim does not count as an ask of the running actor. */
  #claimSoon(number: number, delayMs: number): void {
    if (this.claimed.has(number)) return
    this.#type.system.after(delayMs, () => {
      if (this.#assigned.has(number) && !this.#lent.has(number)) void this.#claim(number)
    })
  }

  async #claim(number: number): Promise<void> {
    const type = this.#type
    const { router } = type
    if (type.isStopping || !this.#spans.has(number) || this.runs(number)) return
    if (type.types.isHeld) return this.#claimSoon(number, RETRY_MS)
    this.#claiming.add(number)
    const shard = await ClaimedShard.claim(type, this, number, this.#describe(number)).catch((error) =>
      type.retries(`claim shard ${number}`, error),
    )
    this.#claiming.delete(number)
    if (shard === null) return this.#claimSoon(number, RETRY_MS)
    const entities = new ShardEntities(shard, this.#region)
    this.claimed.set(number, entities)
    const newest = this.#newest.get(number) ?? 0
    if (type.isStopping || !this.#spans.has(number) || newest > shard.fence) return shard.end()
    const drainedMs = this.#drainedMs.get(number)
    this.#drainedMs.delete(number)
    // The move that was allowed before the claim is on its way.
    if (drainedMs !== undefined && type.clock.now() - drainedMs < HOLD_MS) shard.drain.holdJobs()
    shard.start()
    if (!type.isRehearsal) void entities.indexes?.fill()
    this.#checkSpans(shard)
    const claim = this.#claimOf(shard)
    // Other nodes read a published claim from the storage, but the previous holder should end its own immediately.
    const previous = router.claimOf(number)?.region ?? claim.region
    const told = this.#arePublished ? [previous].filter(({ id }) => id !== claim.region.id) : router.regions
    router.applyClaim(claim)
    for (const other of told) other.tell('$claimed', claim)
  }

  get #arePublished(): boolean {
    return this.#type.shards.lookUpClaims !== undefined
  }

  /** The description of this node's next claim, for a storage that publishes claims. */
  #describe(number: number): string | undefined {
    if (!this.#arePublished) return undefined
    const { codec, router } = this.#type
    return encodeDescription({ region: router.self!, isBorrowed: this.#borrowed.has(number) }, codec)
  }

  claimedElsewhere(shard: number, fence: number, description: string): void {
    this.applyClaim({ shard, fence, ...decodeDescription(description, this.#type.codec) })
  }

  #claimOf({ number, fence }: ClaimedShard): Claim {
    return {
      shard: number,
      fence,
      region: this.#type.router.self!,
      storage: this.#type.storage,
      isBorrowed: this.#borrowed.has(number),
    }
  }

  /** Whether this node has claimed a shard, or is claiming it. */
  runs(number: number): boolean {
    return this.claimed.has(number) || this.#claiming.has(number)
  }

  endAll(): void {
    for (const { shard } of this.claimed.values()) shard.end()
  }

  // The claimed shards

  fire({ number }: ClaimedShard, key: string, atMs: number): boolean {
    const entities = this.#entitiesOf(number)
    if (key === entities.indexes?.marker || entities.parking.covers(key, atMs)) return false
    return fire(entities.activationOf(key), atMs)
  }

  ended(shard: ClaimedShard, moved: Error): void {
    this.#entitiesOf(shard.number).move(moved, (report) => this.#survivalReporter.send(report, shard.fence))
    this.claimed.delete(shard.number)
    this.#borrowed.delete(shard.number)
    this.#checked.delete(shard)
    this.#claimSoon(shard.number, RETRY_MS)
  }

  #entitiesOf(number: number): ShardEntities {
    const entities = this.claimed.get(number)
    assert(entities !== undefined, 'a shard is listed from its claim until its end')
    return entities
  }

  // Other nodes

  /** @param regions the regions of the other nodes */
  setRegions(regions: readonly Ref<Region>[]): void {
    const { router } = this.#type
    const known = new Set(router.regions.map(({ id }) => id))
    router.regions = regions
    const joined = regions.filter(({ id }) => !known.has(id))
    for (const { shard } of this.claimed.values()) shard.waiting.nodesJoined(joined)
    // The storage shows each claim.
    if (this.#arePublished) return
    for (const region of regions) if (!known.delete(region.id)) this.announce(region)
    // A node may have claimed a shard, and stopped before it could announce that.
    if (known.size > 0) for (const { shard } of this.claimed.values()) shard.confirm()
  }

  announce(asker: Ref<Region>): void {
    for (const { shard } of this.claimed.values()) asker.tell('$claimed', this.#claimOf(shard))
  }

  applyClaim(claim: Claim): void {
    const { shard, fence, region, isBorrowed, storage = this.#type.storage } = claim
    if (storage !== this.#type.storage && this.#type.storage !== '') return
    const own = this.#shardOf(shard)
    const isNew = fence > Math.max(own?.fence ?? 0, this.#newest.get(shard) ?? 0)
    if (isNew) this.#newest.set(shard, fence)
    if (isNew && isBorrowed === true) this.#keepLent(shard, region)
    if (isNew) own?.end()
    this.#type.router.applyClaim(claim)
  }

  /** Makes another node claim a shard. That node keeps it until it stops, or until the shard is reassigned. */
  lend({ number }: ClaimedShard, region: Ref<Region>): void {
    this.#keepLent(number, region)
    region.tell('$borrow', number)
  }

  borrow(number: number): void {
    if (this.runs(number)) return
    this.#region.followRegions()
    if (this.#assigned.has(number)) this.#lent.delete(number)
    else this.#borrowed.add(number)
    void this.#claim(number)
  }

  #keepLent(number: number, region: Ref<Region>): void {
    if (!this.#assigned.has(number)) return
    const isPolled = this.#lent.has(number)
    this.#lent.set(number, region)
    if (!isPolled) this.#pollBorrower(number)
  }

  #pollBorrower(number: number): void {
    this.#type.system.after(CHECK_MS, async () => {
      const region = this.#lent.get(number)
      if (region === undefined || this.#type.isStopping) return
      const runs = await region
        .ask('$runs', number, { timeoutMs: withLag(region, CHECK_MS * 2) })
        .catch((error) =>
          this.#type.retries(`reach the node that hosts shard ${number} on behalf of the shard leader`, error),
        )
      if (runs || this.#lent.get(number) !== region) return this.#pollBorrower(number)
      this.#lent.delete(number)
      this.#shardOf(number)?.confirm()
      this.#claimSoon(number, 0)
    })
  }
}

function textOf(spans: readonly Span[]): string {
  return spans.map(({ from, to }) => `${from}-${to}`).join()
}
