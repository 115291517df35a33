import { hash32, type Ref } from '@troupe/core'
import { RendezvousSharding } from '../../sharding/rendezvous.ts'
import type { Cache } from '../cache-protocol.ts'
import type { FetchedValue, Lease, Lender } from './lending.ts'

/**
 * The cache actors by name. The names must be the same for every user. With undefined, the last actor of that name
 * keeps its keys.
 */
export type Caches<V> = Readonly<Record<string, Ref<Cache<V>> | undefined>>

/** Keys are grouped into slots by hash, so that what is known about them fits into a table. */
const SLOTS = 1_024

/** The state of one owner, as a user knows it. */
export class Owner {
  readonly id: string
  readonly ref: Ref<Lender>
  /** The run of the owner; null before its first answer. */
  epoch: number | null = null
  /** The tag of the values held under the present lease, and the end of that lease. */
  tag: string | null = null
  heldUntilMs = 0
  /** When to renew the lease if it is in use. */
  renewAtMs = 0
  /** The owner was silent, and gets no requests until then. */
  outUntilMs = 0

  constructor(id: string, ref: Ref<Lender>) {
    this.id = id
    this.ref = ref
  }
}

/** Any value of the owner is new enough. */
const ANYTHING = -1
/** Only values that are loaded from now on are new enough. */
const NOTHING_YET = Number.POSITIVE_INFINITY

/**
 * Finds the owner of a key, and checks that its values are new enough. When a user has loaded a value without the
 * owner, or has seen one of another owner, it must not get an older one back. From then on it only accepts values that
 * were loaded later.
 */
export class Owners {
  readonly #caches: () => Caches<unknown>
  #placedFor: Caches<unknown> | null = null
  #owners = new Map<string, Owner>()
  #placement: RendezvousSharding | null = null
  readonly #ownerOf: (Owner | null)[] = new Array<Owner | null>(SLOTS).fill(null)
  /** By slot: the time at the owner that a value must be newer than. */
  readonly #floorsMs = new Float64Array(SLOTS).fill(ANYTHING)
  /** By slot: how often a value came from elsewhere. An answer to an earlier request proves nothing. */
  readonly #passed = new Uint32Array(SLOTS)

  constructor(caches: () => Caches<unknown>) {
    this.#caches = caches
  }

  get all(): readonly Owner[] {
    return [...this.#owners.values()]
  }

  /** Returns null when no cache is known. */
  of(key: string): Owner | null {
    return this.#ownerOf[slotOf(key)]!
  }

  /** The owner of a key first, then the caches that take its changes while it is unreachable. */
  ranked(key: string): readonly Owner[] {
    if (this.#placement === null) return []
    const ids = this.#placement.owners(`${slotOf(key)}`, this.#owners.size)
    return ids.map((id) => this.#owners.get(id)!)
  }

  /** Updates the list of caches. @returns whether keys may have moved */
  place(): boolean {
    const caches = this.#caches()
    if (caches === this.#placedFor) return false
    this.#placedFor = caches
    const before = this.#owners
    const owners = Object.entries(caches).flatMap(([id, cache]) => {
      const known = before.get(id)
      const ref = cache as unknown as Ref<Lender> | undefined
      // While a cache restarts, its keys must not move to others and back.
      return ref === undefined || ref.id === known?.ref.id ? (known ?? []) : new Owner(id, ref)
    })
    // A function may return a new object for each call.
    if (owners.length === before.size && owners.every((owner) => before.get(owner.id) === owner)) return false
    this.#owners = new Map(owners.map((owner) => [owner.id, owner]))
    const ids = [...this.#owners.keys()]
    const placement = ids.length === 0 ? null : new RendezvousSharding(ids)
    this.#placement = placement
    for (let slot = 0; slot < SLOTS; slot++) {
      const owner = placement === null ? null : this.#owners.get(placement.owner(`${slot}`))!
      if (owner !== this.#ownerOf[slot] && this.#ownerOf[slot] !== null) this.#pass(slot)
      this.#ownerOf[slot] = owner
    }
    return true
  }

  /** A value of the key came from elsewhere, so the owner may have an older one. */
  passBy(key: string): void {
    this.#pass(slotOf(key))
  }

  /** Does the same for all keys of some owners. */
  passByAll(owners: readonly Owner[]): void {
    this.#ownerOf.forEach((owner, slot) => {
      if (owner !== null && owners.includes(owner)) this.#pass(slot)
    })
  }

  /** Whether the owner must load the value again. */
  mustBeFresh(key: string): boolean {
    return this.#floorsMs[slotOf(key)] === NOTHING_YET
  }

  /** A number to store with a request, for {@link accepts}. */
  passedBy(key: string): number {
    return this.#passed[slotOf(key)]!
  }

  /**
   * Whether a value is new enough.
   *
   * @param wasFresh whether the request asked for a new load
   * @param passed the result of `passedBy` at the time of the request
   */
  accepts(key: string, { storedAtMs }: FetchedValue, askedAtMs: number, wasFresh: boolean, passed: number): boolean {
    const slot = slotOf(key)
    if (this.#floorsMs[slot] !== NOTHING_YET) return storedAtMs > this.#floorsMs[slot]!
    if (!wasFresh || passed !== this.#passed[slot]) return false
    // All values that the owner has loaded since the request are new enough.
    this.#floorsMs[slot] = askedAtMs
    return true
  }

  /**
   * Records the answer of an owner to a request of `sentAtMs`.
   *
   * @returns the tag of the values held under an earlier lease that is void now, or null
   */
  renew(owner: Owner, lease: Lease, sentAtMs: number): string | null {
    if (owner.epoch !== lease.epoch) {
      // A new run may have found deleted entries on its disk.
      if (owner.epoch !== null) this.passByAll([owner])
      owner.epoch = lease.epoch
    }
    const before = owner.tag
    owner.tag = lease.ms === 0 ? null : `${owner.id}/${lease.epoch}/${lease.id}`
    owner.heldUntilMs = sentAtMs + lease.ms
    owner.renewAtMs = sentAtMs + lease.ms / 2
    return before === owner.tag ? null : before
  }

  #pass(slot: number): void {
    this.#floorsMs[slot] = NOTHING_YET
    this.#passed[slot]!++
  }
}

function slotOf(key: string): number {
  return hash32(key) % SLOTS
}
