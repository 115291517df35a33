import type { AnyRef, Context, Deferred, Protocol, Ref, Terminated } from '@troupe/core'
import { defined, is, requireOptions } from '@troupe/core/internal/kernel'
import type { AnyProtocol } from '../../relay.ts'
import type { Choices } from '../chooser.ts'
import { type AvailabilityBounds, availableOf, changesAtMs, hasCapacity, isNewAndFull } from './health.ts'
import { Member, placeOfRef, type WeightedTarget } from './member.ts'
import { AnnouncedWeights, isWeight, Weights } from './weights.ts'

/** The messages of a balancer or group to change its targets. */
export interface TargetControl<P> {
  /**
   * Adds a target, or changes its weight; the default is the announced one, or 1. A restarted target keeps its weight and zone, unless new
   * ones are given.
   */
  $add: (target: Ref<P> | WeightedTarget<P>) => void
  /** Removes a target, also one that is followed, until it is added again. Its requests in flight are still answered. */
  $remove: (ref: AnyRef) => void
}

/** Checks the targets given at the start: refs, or refs with weights. @throws as {@link checkTarget} */
export function areTargets(value: unknown): string | null {
  if (!Array.isArray(value)) return 'an array of refs or of { ref, weight, zone }'
  for (const each of value) if (!isRef(each)) checkTarget(each)
  return null
}

/** Checks a target with its weight. @throws {InvalidOptionError | UnknownOptionError} */
function checkTarget(target: unknown): void {
  requireOptions('target', target as object, { ref: isTargetRef }, { weight: isWeight, zone: isZone })
}

/** A ref is a target of weight 1. @throws as {@link checkTarget} */
export function asTarget<P>(given: Ref<P> | WeightedTarget<P>): WeightedTarget<P> {
  if (isRef(given)) return { ref: given as Ref<P> }
  checkTarget(given)
  return given as WeightedTarget<P>
}

function isZone(value: unknown): string | null {
  return typeof value === 'string' ? null : 'a string'
}

/** Checks the protocol to follow. Only its id is used. */
export function isProtocol(value: unknown): string | null {
  return is.string((value as { readonly id?: unknown } | null)?.id) === null ? null : 'a protocol'
}

/** Checks a ref in a message. */
export function isTargetRef(value: unknown): string | null {
  return isRef(value) ? null : 'a ref'
}

function isRef(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'id' in value && 'path' in value
}

/** The bounds for a router, which sends to every target. */
const UNBOUNDED: AvailabilityBounds = { maxInFlight: Number.POSITIVE_INFINITY, panicShare: 0, newForMs: 0 }

/** Maximum number of remembered places of removed targets. Then the oldest is dropped. */
const MAX_PLACES = 1_000

type Given = Pick<WeightedTarget<AnyProtocol>, 'weight' | 'zone'>

/** The notice that the actor receives and passes to {@link TargetSet.drop}. */
export interface EndNotices {
  $ended: (notice: Terminated) => void
}

/** Messages with the actors registered under a protocol, which the actor passes to {@link TargetSet}. */
export interface Listings {
  $followed: (refs: readonly Ref<AnyProtocol>[]) => void
  $near: (refs: readonly Ref<AnyProtocol>[]) => void
  $followers: (refs: readonly AnyRef[]) => void
  $weights: (announcements: readonly AnyRef[]) => void
}

/** The balancers and groups that follow a protocol are registered under this one. */
export function followersOf({ id }: Protocol<AnyProtocol>): Protocol<AnyProtocol> {
  return { id: `${id}$followers` }
}

/** Subscribes a balancer or group to the actors registered under a protocol. */
export function subscribeTo(ctx: Context<Listings>, followed: Protocol<AnyProtocol>): void {
  const followers = followersOf(followed)
  ctx.register(followers as Protocol<never>)
  // First, so that it is known which of the followed actors are followers.
  ctx.subscribe(followers, '$followers')
  ctx.subscribe(Weights, '$weights')
  ctx.subscribe(followed, '$followed')
  ctx.subscribe(followed, '$near', { reachable: true })
}

/** The targets of a balancer or router. It watches them, and knows which ones are available. */
export class TargetSet implements Choices<Member> {
  readonly #ctx: Context<EndNotices>
  readonly #bounds: AvailabilityBounds
  readonly #fullTimeoutMs: number
  /** By id of the ref. */
  readonly #members = new Map<string, Member>()
  /** The last `$followed`, and the ids of the last `$followers`. */
  #listed: readonly Ref<AnyProtocol>[] = []
  #followers: ReadonlySet<string> = new Set()
  #announced = new AnnouncedWeights([])
  /** The ids of listed targets that were removed. The next list must not bring them back. */
  readonly #removed = new Set<string>()
  /** By place, the weight and zone of removed targets. A target that joins at the same place has restarted. */
  readonly #left = new Map<string, Given>()
  #all: readonly Member[] | null = null
  #available: readonly Member[] | null = null
  #changesAtMs = Number.POSITIVE_INFINITY
  #version = 0
  /** Asks in progress, including those of removed targets. */
  #inFlight = 0
  #whenIdle: (() => void) | null = null

  constructor(ctx: Context<EndNotices>, bounds: AvailabilityBounds = UNBOUNDED, fullTimeoutMs = 1) {
    this.#ctx = ctx
    this.#bounds = bounds
    this.#fullTimeoutMs = fullTimeoutMs
  }

  get size(): number {
    return this.#members.size
  }

  /** The live targets, available or not. The list object only changes with {@link version}. */
  get all(): readonly Member[] {
    this.#all ??= [...this.#members.values()]
    return this.#all
  }

  get isIdle(): boolean {
    return this.#inFlight === 0
  }

  get version(): number {
    return this.#version
  }

  /** @param id the id of its ref */
  get(id: string): Member | undefined {
    return this.#members.get(id)
  }

  /**
   * Returns the targets that may get a request now. The list object only changes with its contents.
   *
   * @param nowMs 0 for a router, where availability does not depend on time
   */
  available(nowMs: number): readonly Member[] {
    if (this.#available === null || nowMs >= this.#changesAtMs) {
      const members = this.all
      this.#available = availableOf(members, nowMs, this.#bounds)
      this.#changesAtMs = changesAtMs(members, nowMs)
      for (const member of members) if (member.newUntilMs <= nowMs) member.newUntilMs = 0
    }
    return this.#available
  }

  /** Whether a target may get a request now for one of its keys. An ejected one may, because no other target could serve that key. */
  takesOwn(member: Member, nowMs: number): boolean {
    return member.drained.length === 0 && !member.isFar && hasCapacity(member, nowMs, this.#bounds.maxInFlight)
  }

  /** When another target becomes available without a message; infinite if none does. Call {@link available} first. */
  get changesAtMs(): number {
    return this.#changesAtMs
  }

  /**
   * Adds a target, or changes the weight and zone of a present one. @param slot the id of the target and its
   * successors for strategies
   */
  add(target: WeightedTarget<AnyProtocol>, slot?: string): void {
    const known = this.#members.get(target.ref.id)
    if (known === undefined) return void this.#insert(target, this.#removed.delete(target.ref.id), slot)
    known.givenWeight = target.weight
    known.weight = this.#weightOf(known)
    known.zone = target.zone
    this.#changed()
  }

  /** Adds all listed targets, except removed ones, and removes the others. */
  follow(listed: readonly Ref<AnyProtocol>[]): void {
    this.#listed = listed
    const targets = this.#withoutCircles(listed)
    const ids = new Set(targets.map(({ id }) => id))
    for (const { ref, followed } of [...this.#members.values()]) if (followed && !ids.has(ref.id)) this.#unlist(ref)
    for (const id of this.#removed) if (!ids.has(id)) this.#removed.delete(id)
    for (const ref of targets) if (!this.#members.has(ref.id) && !this.#removed.has(ref.id)) this.#insert({ ref }, true)
  }

  setWeights(announcements: readonly AnyRef[]): void {
    this.#announced = new AnnouncedWeights(announcements)
    for (const member of this.#members.values()) {
      // A stopping node withdraws its announcement first, which must not move its keys twice.
      if (this.#announced.of(member.ref) === undefined) continue
      const weight = this.#weightOf(member)
      if (member.weight !== weight) this.#changed()
      member.weight = weight
    }
  }

  #weightOf({ givenWeight, ref }: Member): number {
    return givenWeight ?? this.#announced.of(ref) ?? 1
  }

  /** Sets which actors follow the same protocol. */
  setFollowers(followers: readonly AnyRef[]): void {
    this.#followers = new Set(followers.map(({ id }) => id))
    this.follow(this.#listed)
  }

  /**
   * If the owner is registered under the protocol that it follows, other followers send requests to it. It must not send
   * them to itself, nor to other followers: they would send them back.
   */
  #withoutCircles(listed: readonly Ref<AnyProtocol>[]): readonly Ref<AnyProtocol>[] {
    const { id: self } = this.#ctx.self
    if (!listed.some(({ id }) => id === self)) return listed
    return listed.filter(({ id }) => id !== self && !this.#followers.has(id))
  }

  /** Sets which listed targets are reachable. The others get no new messages, except broadcasts. */
  setNear(near: readonly Ref<AnyProtocol>[]): void {
    const ids = new Set(near.map(({ id }) => id))
    for (const member of this.#members.values()) {
      const isFar = member.followed && !ids.has(member.ref.id)
      if (member.isFar !== isFar) this.#changed()
      member.isFar = isFar
    }
  }

  #insert(target: WeightedTarget<AnyProtocol>, followed: boolean, slot?: string): void {
    const place = slot ?? placeOfRef(target.ref)
    const before = this.#predecessor(place)
    const names = { id: slot ?? target.ref.id, place }
    const member = new Member(names, { ...before, ...defined(target) }, followed, this.#fullTimeoutMs)
    member.weight = this.#weightOf(member)
    if (this.#bounds.newForMs > 0) this.#joins(member, this.#ctx.clock.now())
    if (before !== undefined) member.backSinceMs = this.#ctx.clock.now()
    this.#ctx.watch(member.ref, '$ended')
    this.#members.set(member.ref.id, member)
    this.#changed()
  }

  /** The weight and zone of the last target at the place, or undefined. */
  #predecessor(place: string): Given | undefined {
    for (const member of this.#members.values()) {
      if (member.place !== place) continue
      // The earlier run is not known to have ended. The new one takes over its keys.
      member.place = member.id
      return { weight: member.givenWeight, zone: member.zone }
    }
    const before = this.#left.get(place)
    this.#left.delete(place)
    return before
  }

  /** Restarts the period of all new targets. Otherwise the first one to end it would get the whole queue. */
  #joins(member: Member, nowMs: number): void {
    member.newUntilMs = nowMs + this.#bounds.newForMs
    for (const other of this.#members.values()) {
      if (other.newUntilMs > nowMs) other.newUntilMs = member.newUntilMs
    }
  }

  /** The node of the target may be gone, which the receptionist knows first. */
  #unlist(ref: AnyRef): void {
    this.#ctx.unwatch(ref)
    this.drop(ref)
  }

  /** Sends nothing new to a target, and removes it when it has answered all requests. @param reply resolved then */
  drain(member: Member, reply: Deferred<void>): void {
    member.draining = true
    member.drained.push(reply)
    this.refresh()
    this.removeIfDrained(member)
  }

  removeIfDrained({ ref, drained, openAsks }: Member): void {
    if (drained.length > 0 && openAsks === 0) this.remove(ref)
  }

  remove(ref: AnyRef): void {
    const member = this.#delete(ref)
    if (member === undefined) return
    if (member.followed) this.#removed.add(ref.id)
    this.#ctx.unwatch(ref)
  }

  /** A target has ended. */
  drop(ref: AnyRef): void {
    const member = this.#delete(ref)
    if (member === undefined) return
    this.#left.set(member.place, { weight: member.givenWeight, zone: member.zone })
    for (const oldest of this.#left.keys()) if (this.#left.size > MAX_PLACES) this.#left.delete(oldest)
  }

  #delete(ref: AnyRef): Member | undefined {
    const member = this.#members.get(ref.id)
    if (member === undefined) return undefined
    this.#members.delete(ref.id)
    this.#changed()
    for (const reply of member.drained) reply.resolve()
    member.drained = []
    return member
  }

  #changed(): void {
    this.#version++
    this.#all = null
    this.#available = null
  }

  started(member: Member): void {
    this.#inFlight++
    member.openAsks++
    if (this.#isBounded(member)) this.#available = null
  }

  ended(member: Member): void {
    if (this.#isBounded(member)) this.#available = null
    member.openAsks--
    if (--this.#inFlight === 0) this.#whenIdle?.()
  }

  /** Called when the owner stops. @returns when all asks are answered */
  idle(): void | Promise<void> {
    if (this.#inFlight === 0) return
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#whenIdle = resolve
    return promise
  }

  /** Whether its availability depends on the number of its requests. */
  #isBounded(member: Member): boolean {
    return member.openAsks >= this.#bounds.maxInFlight || member.capacity.isBounded || isNewAndFull(member, 0)
  }

  /** Ends the period of all new targets. @returns whether one of them can take more requests now */
  trustNew(): boolean {
    const full = [...this.#members.values()].filter((member) => isNewAndFull(member, 0))
    for (const member of full) member.newUntilMs = 0
    if (full.length > 0) this.#available = null
    return full.length > 0
  }

  /** Called after a change of a member, which may be available now or no longer. */
  refresh(): void {
    this.#available = null
  }
}
