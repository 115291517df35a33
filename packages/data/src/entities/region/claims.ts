import type { Ref } from '@troupe/core'
import type { Span } from '../../rows/operations.ts'
import type { Range } from '../../shards/shard-map.ts'
import type { ShardListener } from '../../shards/shards.ts'
import { type Claim, type Region, regionProtocol, updatedProtocol } from '../format/region-protocol.ts'
import { ClaimedShard } from '../shard/claimed-shard.ts'
import type { RegionNode } from './region.ts'

/** How long to wait before a shard is claimed again. */
const RETRY_MS = 50
/** The interval for checking a claim that may have ended unnoticed, and a node that has borrowed a shard. */
const CHECK_MS = 500
/** A node of the first release counts as a member for this long after it has left, because it may restart with the same program. */
const OLD_MEMBER_MS = 15 * 60_000

/**
 * Decides which shards this node claims: the assigned ones that it has not lent to a node with another program, and the borrowed
 * ones.
 */
export class Claims implements ShardListener {
  readonly claimed: Map<number, ClaimedShard> = new Map()
  /** The name of the storage. */
  storage = ''
  readonly #region: RegionNode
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
  /** The time until which a node of the first release counts as a member, in ms of the system's clock. */
  #oldMemberMs = Number.NEGATIVE_INFINITY

  constructor(region: RegionNode) {
    this.#region = region
  }

  layout(storage: string, shards: readonly number[], ranges: readonly Range[]): void {
    this.storage = storage
    this.#spans = new Map(shards.map((shard) => [shard, []]))
    for (const [i, { from, shard }] of ranges.entries()) {
      const spans = this.#spans.get(shard) ?? []
      const first = spans.at(-1)?.to === from ? spans.pop()!.from : from
      spans.push({ from: first, to: ranges[i + 1]?.from ?? null })
    }
    this.#region.router.applyLayout(ranges)
    for (const shard of this.claimed.values())
      if (this.#spans.has(shard.number)) this.#checkSpans(shard)
      else shard.end()
    for (const number of this.#assigned) this.#claimSoon(number, 0)
  }

  fenced(number: number): void {
    this.claimed.get(number)?.confirm()
  }

  refused(error: Error): void {
    this.#spans.clear()
    this.endAll()
    this.#region.router.refuse(error)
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
    this.claimed.get(number)?.confirm()
    this.#claimSoon(number, 0)
  }

  /** Uses a timer, so that the claim does not count as an ask of the running actor. */
  #claimSoon(number: number, delayMs: number): void {
    if (this.claimed.has(number)) return
    this.#region.types.system.after(delayMs, () => {
      if (this.#assigned.has(number) && !this.#lent.has(number)) void this.#claim(number)
    })
  }

  async #claim(number: number): Promise<void> {
    const region = this.#region
    if (region.isStopping || !this.#spans.has(number) || this.runs(number)) return
    this.#claiming.add(number)
    const shard = await ClaimedShard.claim(region, number).catch((error) =>
      region.retries(`claim shard ${number}`, error),
    )
    this.#claiming.delete(number)
    if (shard === null) return this.#claimSoon(number, RETRY_MS)
    this.claimed.set(number, shard)
    const newest = this.#newest.get(number) ?? 0
    if (region.isStopping || !this.#spans.has(number) || newest > shard.fence) return shard.end()
    shard.start()
    this.#checkSpans(shard)
    const claim = this.#claimOf(shard)
    // Other nodes read a published claim from the storage, but the previous holder should end its own immediately.
    const previous = region.router.claimOf(number)?.region ?? claim.region
    const told = this.#arePublished ? [previous].filter(({ id }) => id !== claim.region.id) : region.router.regions
    region.router.applyClaim(claim)
    for (const other of told) other.tell('$claimed', claim)
  }

  get #arePublished(): boolean {
    return this.#region.shards.lookUpClaims !== undefined
  }

  /** The description of this node's next claim, for a storage that publishes claims. */
  describe(number: number): string | undefined {
    if (!this.#arePublished) return undefined
    const { types, router } = this.#region
    return btoa(String.fromCharCode(...types.encode([router.self, this.#borrowed.has(number)], '$claimed')))
  }

  claimedElsewhere(shard: number, fence: number, description: string): void {
    const bytes = Uint8Array.from(atob(description), (character) => character.charCodeAt(0))
    const [region, isBorrowed] = this.#region.types.decode(bytes) as readonly [Ref<Region>, boolean]
    this.applyClaim({ shard, fence, region, version: 2, isBorrowed })
  }

  #claimOf({ number, fence }: ClaimedShard): Claim {
    return {
      shard: number,
      fence,
      region: this.#region.router.self!,
      version: 2,
      storage: this.storage,
      isBorrowed: this.#borrowed.has(number),
    }
  }

  /** Whether this node has claimed a shard, or is claiming it. */
  runs(number: number): boolean {
    return this.claimed.has(number) || this.#claiming.has(number)
  }

  /** A claim of this node has ended. */
  ended(shard: ClaimedShard): void {
    this.claimed.delete(shard.number)
    this.#borrowed.delete(shard.number)
    this.#checked.delete(shard)
    this.#claimSoon(shard.number, RETRY_MS)
  }

  endAll(): void {
    for (const shard of this.claimed.values()) shard.end()
  }

  // Other nodes

  /** @param regions the regions of the other nodes */
  setRegions(regions: readonly Ref<Region>[]): void {
    const { router, types, type, clock } = this.#region
    const known = new Set(router.regions.map(({ id }) => id))
    router.regions = regions
    // The storage has no nodes of the first release, and shows each claim.
    if (this.#arePublished) return
    const { system } = types
    if (system.findAll(regionProtocol(type)).length > system.findAll(updatedProtocol(type)).length)
      this.#oldMemberMs = Number.POSITIVE_INFINITY
    else this.#oldMemberMs = Math.min(this.#oldMemberMs, clock.now() + OLD_MEMBER_MS)
    for (const region of regions) if (!known.delete(region.id)) this.announce(region)
    // A node may have claimed a shard, and stopped before it could announce that.
    if (known.size > 0) for (const shard of this.claimed.values()) shard.confirm()
  }

  /** Whether a node of the first release may run one of these shards next. */
  get hasOldMembers(): boolean {
    return this.#oldMemberMs > this.#region.clock.now()
  }

  sawOldMember(): void {
    this.#oldMemberMs = Math.max(this.#oldMemberMs, this.#region.clock.now() + OLD_MEMBER_MS)
  }

  announce(asker: Ref<Region>): void {
    for (const shard of this.claimed.values()) asker.tell('$claimed', this.#claimOf(shard))
  }

  applyClaim(claim: Claim): void {
    const { shard, fence, region, isBorrowed, storage = this.storage } = claim
    if (storage !== this.storage && this.storage !== '') return
    const own = this.claimed.get(shard)
    const isNew = fence > Math.max(own?.fence ?? 0, this.#newest.get(shard) ?? 0)
    if (isNew) this.#newest.set(shard, fence)
    if (isNew && isBorrowed === true) this.#keepLent(shard, region)
    if (isNew) own?.end()
    this.#region.router.applyClaim(claim)
  }

  /** Makes another node claim a shard. That node keeps it until it stops, or until the shard is reassigned. */
  lend(number: number, region: Ref<Region>): void {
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
    this.#region.types.system.after(CHECK_MS, async () => {
      const region = this.#lent.get(number)
      if (region === undefined || this.#region.isStopping) return
      const runs = await region
        .ask('$runs', number, { timeoutMs: CHECK_MS * 2 })
        .catch((error) =>
          this.#region.retries(`reach the node that hosts shard ${number} on behalf of the shard leader`, error),
        )
      if (runs || this.#lent.get(number) !== region) return this.#pollBorrower(number)
      this.#lent.delete(number)
      this.claimed.get(number)?.confirm()
      this.#claimSoon(number, 0)
    })
  }
}

function textOf(spans: readonly Span[]): string {
  return spans.map(({ from, to }) => `${from}-${to}`).join()
}
