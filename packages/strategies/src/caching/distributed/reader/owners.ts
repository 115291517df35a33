import type { Ref, Terminated } from '@troupe/core'
import { ActorRef } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import { RendezvousSharding } from '../../../sharding/rendezvous.ts'
import { type Cache, localVersions } from '../../cache-protocol.ts'
import type { Invalidation, NamedOwner, Roster } from '../messages.ts'
import { SLOTS, slotOf } from '../slots.ts'
import { Floors } from './floors.ts'
import { Owner, type ReaderContext } from './owner.ts'

/** The cache actors by name, which must be the same for every reader. With undefined, the last actor of a name keeps its keys. */
export type Caches<V> = Readonly<Record<string, Ref<Cache<V>> | undefined>>

/** The settings of a reader. */
interface Terms {
  readonly caches: () => Caches<unknown>
  readonly timeoutMs: number
  readonly awayTimeoutMs: number
  readonly failover: boolean
  readonly version: string | undefined
  /** Whether the reader has a loader. */
  readonly loads: boolean
  /** Drops values that the reader holds. */
  readonly dropHeld: (invalidation: Invalidation) => void
}

/** The owners that a reader knows, and their order for each key. */
export class Owners {
  readonly terms: Terms
  readonly floors: Floors
  all: readonly Owner[] = []
  /** Owners that have left the list. They may have unsaved writes, and may return with their entries. */
  former: readonly Owner[] = []
  /** Listed names that have never had a ref. */
  unknown: readonly string[] = []
  /** Counts the changes of the list. */
  version = 0
  /** The version of the reader's values: the stated one, or else that of an owner on its node. */
  valueVersion: string | undefined
  readonly #ctx: ReaderContext
  #placedFor: Caches<unknown> | null = null
  /** Over all listed names. */
  #placement: RendezvousSharding | null = null
  /** By slot, filled at its first use. */
  #ranked: (readonly Owner[] | undefined)[] = []

  constructor(ctx: ReaderContext, terms: Terms) {
    this.#ctx = ctx
    this.terms = terms
    this.valueVersion = terms.version
    this.floors = new Floors(ctx.clock)
  }

  get mayFailOver(): boolean {
    return this.terms.failover && this.all.length > 1
  }

  /** Whether an owner may have values that are newer than the source. */
  get writeBehind(): boolean {
    return this.all.some(writesBehind) || this.former.some(writesBehind)
  }

  /** The owner of a key first, then the caches that replace it while it is unreachable. */
  ranked(key: string): readonly Owner[] {
    const slot = slotOf(key)
    this.#ranked[slot] ??= this.#namesOf(slot).flatMap((name) => this.all.find((owner) => owner.name === name) ?? [])
    return this.#ranked[slot]
  }

  /** The owners that may take a change of a key, in their order. */
  candidates(key: string): readonly Owner[] {
    return this.terms.failover ? this.ranked(key) : this.ranked(key).slice(0, 1)
  }

  /** Whether a change has to wait for a listed owner that has no ref yet. @param key null for a change at all owners */
  lacksOwner(key: string | null): boolean {
    if (this.terms.failover || this.unknown.length === 0) return false
    return key === null || this.unknown.includes(this.#namesOf(slotOf(key))[0]!)
  }

  /** The names that rank before an owner for a key. A former owner has none. */
  namesBefore(key: string, owner: Owner): readonly string[] {
    if (this.unknown.length === 0 && this.ranked(key)[0] === owner) return []
    const names = this.#namesOf(slotOf(key))
    return names.slice(0, Math.max(0, names.indexOf(owner.name)))
  }

  /** The owner that has kept a key. It may have left the list before this reader started. */
  keeper({ name, ref }: NamedOwner): Owner {
    const known = [...this.all, ...this.former].find((owner) => owner.ref.id === ref.id)
    if (known !== undefined) return known
    this.former = [...this.former, new Owner(this.#ctx, this, name, ref)]
    return this.former.at(-1)!
  }

  /** Whether at least half of the nodes with a running owner answer. It does not wait for those that are known to be silent. */
  async reachesHalf(): Promise<boolean> {
    const running = this.all.filter(({ hasEnded }) => !hasEnded)
    const answering = (): Owner[] => running.filter(({ state }) => state === 'answering')
    const nodesOf = (owners: readonly Owner[]): number => new Set(owners.map(({ ref }) => ref.address)).size
    for (const owner of running) if (owner.state === 'silent' && !owner.isOut) owner.greet().catch(() => {})
    await Promise.all(answering().map((owner) => owner.isResponsive || owner.greet()))
    return 2 * nodesOf(answering()) >= nodesOf(running)
  }

  rosterFor(owner: Owner): Roster {
    const peers = [...this.former, ...this.all].filter(
      (each) => each !== owner && !each.hasEnded && each.ref instanceof ActorRef,
    )
    return { name: owner.name, peers: peers.map(({ name, ref }) => ({ name, ref })), unknown: this.unknown }
  }

  ended({ ref, reason }: Terminated): void {
    for (const owner of [...this.all, ...this.former])
      if (owner.ref.id === ref.id) owner.state = reason === 'node-down' ? 'down' : 'stopped'
  }

  /** Reads the list of caches again. */
  update(): void {
    const caches = this.terms.caches()
    if (caches === this.#placedFor) return
    this.#placedFor = caches
    const names = Object.keys(caches)
    const owners = names.flatMap((name) => this.#ownerFor(name, caches[name]) ?? [])
    // A function may return a new object for each call.
    const isSame = owners.length === this.all.length && owners.every((owner) => this.all.includes(owner))
    if (isSame && names.length === owners.length + this.unknown.length && this.unknown.every((name) => name in caches))
      return
    const previous = [...this.former, ...this.all]
    this.former = previous.filter((owner) => !owners.includes(owner) && !owner.hasEnded)
    this.all = owners
    if (this.terms.version === undefined) this.#adoptVersion(owners, previous.length > 0)
    this.unknown = names.filter((name) => !owners.some((owner) => owner.name === name))
    this.#placement = names.length === 0 ? null : new RendezvousSharding({ shards: names })
    this.#ranked = new Array(SLOTS).fill(undefined)
    this.version++
    this.terms.dropHeld({ all: true })
    for (const owner of [...this.all, ...this.former]) owner.catchUp()
  }

  /** @param hadOwners whether it may have read values under another version */
  #adoptVersion(owners: readonly Owner[], hadOwners: boolean): void {
    const version = owners.map(({ ref }) => localVersions.get(ref)).findLast((own) => own !== undefined)
    if (version === undefined || version === this.valueVersion) return
    this.valueVersion = version
    if (!hadOwners) return
    const wayOut = 'give distributedCache the option "version" too'
    warnLimited(
      this.#ctx,
      `has started before the owner on its node, and may have read values of another version; ${wayOut}`,
    )
  }

  #ownerFor(name: string, ref: Ref<Cache<unknown>> | undefined): Owner | undefined {
    // While a cache restarts, its keys must not move to others and back.
    const isIt = (owner: Owner): boolean => owner.name === name && (ref === undefined || owner.ref.id === ref.id)
    return this.all.find(isIt) ?? this.former.findLast(isIt) ?? (ref && new Owner(this.#ctx, this, name, ref))
  }

  #namesOf(slot: number): string[] {
    return this.#placement?.owners(`${slot}`, Number.POSITIVE_INFINITY) ?? []
  }
}

function writesBehind({ facts }: Owner): boolean {
  return facts?.writes === 'taken'
}
