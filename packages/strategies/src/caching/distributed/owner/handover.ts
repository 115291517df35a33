import type { AnyRef, Context, Ref, Terminated, TerminationReason } from '@troupe/core'
import { nodeOf, warnLimited } from '@troupe/core/internal'
import type { CacheTimer } from '../../cache-protocol.ts'
import { Backlog } from '../backlog.ts'
import type { Borrowing, Claim, Doubt, Grant, Invalidation, Lender, NamedOwner, Pingable, Roster } from '../messages.ts'
import { SLOTS, slotOf } from '../slots.ts'
import type { OwnerService } from './owner-service.ts'
import { Peer } from './peer.ts'

/** The messages of a cache as an owner. */
export interface OwnerMessages extends Lender, CacheTimer {
  $peerEnded: (notice: Terminated) => void
}

/**
 * Whether this owner may use a slot, from best to worst: it has all permits; one is at a silent peer; that peer may also be saving a
 * write of the slot; a peer is still saving or recalling the slot; an answer is on its way.
 */
const STANDINGS = ['ours', 'silent', 'in-doubt', 'refused', 'claimed'] as const
export type Standing = (typeof STANDINGS)[number]

/** Maximum number of remembered readers, and of peers that have ended. */
const MAX_REMEMBERED = 1_000
/** Maximum number of ended peers whose successors get their invalidations. */
const MAX_LEGACIES = 16
/** How long a node that has just started may take to find the other owners, in ms. A read waits longer than that. */
const DISCOVERY_MS = 1_500

/**
 * Moves slots between owners, so that one owner at a time has the entries and unsaved writes of a key, whichever owners the readers
 * choose. Each pair of owners shares one permit for each slot, and an owner needs those of all its peers. Before it gives one away, it
 * saves the slot's writes, drops its entries and recalls their copies.
 *
 * An owner may bypass a silent peer where that endangers no write. Its claim then stays open, and both drop the slot when it arrives.
 * The permits are the forks of the dining philosophers.
 */
export class Handover {
  /** The name of this owner, once a reader or a peer has told it. */
  name: string | null = null
  /** How long readers wait for a peer, in ms. */
  patienceMs = 250
  readonly #ctx: Context<OwnerMessages>
  readonly #owner: OwnerService
  /** By the id of their ref. */
  readonly #peers = new Map<string, Peer>()
  readonly #ended = new Map<string, TerminationReason>()
  /** By name, whether the last owner of that name is known to have stopped. */
  readonly #hasStopped = new Map<string, boolean>()
  /** Listed names without a known owner, and whether one is still expected. */
  readonly #unknown = new Map<string, boolean>()
  /** By the name of an ended peer, the invalidations for its successor, which may run and load before it is known here. */
  readonly #legacies = new Map<string, Backlog>()
  /** The latest reader at each address. */
  readonly #readers = new Map<string, Ref<Borrowing>>()
  /** The slots that this owner has ever used, and those of them that may have entries now. */
  readonly #used = new Set<number>()
  readonly #filled = new Set<number>()
  /** Slots whose copies are being recalled from readers. */
  readonly #recalls = new Set<ReadonlySet<number>>()

  constructor(ctx: Context<OwnerMessages>, owner: OwnerService) {
    this.#ctx = ctx
    this.#owner = owner
    ctx.onStop(() => {
      for (const peer of this.#peers.values()) peer.leave()
    })
  }

  /** Whether the first answer of some peer is on its way. */
  get isMeeting(): boolean {
    return [...this.#peers.values()].some(({ isAwaited }) => isAwaited)
  }

  /** Whether some owner acknowledges writes before it saves them. */
  get writesBehind(): boolean {
    for (const peer of this.#peers.values()) if (peer.writesBehind) return true
    return this.#owner.writesBehind
  }

  /** Whether a listed owner may be found soon, and may have taken keys over before this one started. */
  get isDiscovering(): boolean {
    for (const [name, isExpected] of this.#unknown) if (isExpected && !this.knows(name)) return true
    return false
  }

  introduce({ name, peers, unknown }: Roster, reader: Ref<Borrowing>): void {
    this.name ??= name
    remember(this.#readers, reader.address, reader)
    for (const each of unknown) if (!this.#unknown.has(each)) this.#expect(each)
    for (const owner of peers) {
      // A node that is down for this one may still serve that reader.
      if (!this.hasStopped(owner.ref.id) && owner.ref.id !== this.#ctx.self.id) this.#peerOf(owner).addRelay(reader)
    }
  }

  hearOfEnds(ended: Grant['ended']): void {
    for (const [name, hasStopped] of ended)
      if (!this.#hasStopped.has(name)) remember(this.#hasStopped, name, hasStopped)
  }

  hearOf(owner: NamedOwner): void {
    if (!this.#ended.has(owner.ref.id) && owner.ref.id !== this.#ctx.self.id) this.#peerOf(owner)
  }

  /** Whether an owner of that name is known, running or not. */
  knows(name: string): boolean {
    return this.#hasPeer(name) || this.#hasStopped.has(name)
  }

  /** Whether the owner of that name takes part in handovers, or is known to have stopped. */
  accountsFor(name: string): boolean {
    return this.#hasPeer(name) || this.#hasStopped.get(name) === true
  }

  /** Claims the missing permits of some slots. @returns the worst standing */
  claim(slots: readonly number[]): Standing {
    let worst = 0
    for (const peer of this.#peers.values()) {
      for (const slot of slots)
        if (!peer.permits(slot)) worst = Math.max(worst, STANDINGS.indexOf(claimFrom(peer, slot)))
    }
    return STANDINGS[worst]!
  }

  /** Records that this owner reads or writes some slots, with or without their permits. */
  use(slots: readonly number[]): void {
    for (const slot of slots) {
      this.#used.add(slot)
      this.#filled.add(slot)
      for (const peer of this.#peers.values()) if (!peer.permits(slot)) peer.want(slot).isBypassed = true
    }
  }

  markUsed(slot: number): void {
    this.#used.add(slot)
  }

  doubt({ key, ownerId, isOver }: Doubt): void {
    const doubts = this.#peers.get(ownerId)?.doubts
    const slot = slotOf(key)
    const count = (doubts?.get(slot) ?? 0) + (isOver ? -1 : 1)
    if (count > 0) doubts?.set(slot, count)
    else doubts?.delete(slot)
  }

  /**
   * Passes an invalidation on to the peers that may have its values.
   *
   * @param reached the ids of owners that the reader tells itself
   * @returns when each peer has it, or is silent
   */
  async forward(invalidation: Invalidation, reached: readonly string[]): Promise<void> {
    const { keys = [], tags = [], all = false } = invalidation
    const slots = keys.map(slotOf)
    for (const slot of slots) this.#used.add(slot)
    for (const legacy of this.#legacies.values()) legacy.add(invalidation)
    const isConcerned = (peer: Peer): boolean => all || tags.length > 0 || !slots.every((slot) => peer.permits(slot))
    const peers = [...this.#peers.values()].filter((peer) => isConcerned(peer) && !reached.includes(peer.ref.id))
    await Promise.all(peers.map((peer) => peer.invalidate(invalidation)))
  }

  /** An owner that nobody here knows has missed an invalidation. It will drop all its entries when it meets this one. */
  missedBy(name: string): void {
    if (!this.accountsFor(name)) for (let slot = 0; slot < SLOTS; slot++) this.#used.add(slot)
  }

  /** Answers the claim of a peer. */
  grant({ from, to, slots: claimed, isFirst }: Claim): Grant {
    this.name ??= to
    const { self } = this.#ctx
    const ended = isFirst ? [...this.#hasStopped].filter(([name]) => !this.#hasPeer(name)) : []
    const facts = { name: this.name, ref: self, writesBehind: this.#owner.writesBehind, ended }
    if (from.ref.id === self.id) return { ...facts, slots: [], used: [], peers: [] }
    const peer = this.#peerOf(from)
    // This owner keeps serving a slot that it cannot save. A later write may be the one that the source accepts.
    const kept = claimed.length === 0 ? null : this.#owner.retryFailed(new Set(claimed))
    const yielded = new Set(claimed.filter((slot) => !kept!.has(slot) && peer.yields(slot)))
    this.drop(yielded)
    const busy = [this.#owner.save(yielded), ...this.#recalls]
    const slots = [...yielded].filter((slot) => !busy.some((each) => each.has(slot)))
    for (const slot of slots) peer.granted(slot)
    return {
      ...facts,
      slots,
      used: isFirst ? [...this.#used] : slots.filter((slot) => this.#used.has(slot)),
      peers: [...this.#peers.values()].filter(({ isMet }) => isMet).map(({ name, ref }) => ({ name, ref })),
    }
  }

  /** Drops the entries of some slots, and recalls their copies. */
  drop(slots: Iterable<number>): void {
    const filled = new Set([...slots].filter((slot) => this.#filled.delete(slot)))
    const recalled = filled.size === 0 ? null : this.#owner.drop(filled)
    if (recalled === null) return
    this.#recalls.add(filled)
    const done = (): void => void this.#recalls.delete(filled)
    recalled.then(done, done)
  }

  /** A peer has answered, fallen silent or ended. */
  changed(): void {
    this.#owner.resume()
  }

  /**
   * Ends a peer if another process has answered at its address since. The watch tells that only if this node has known the
   * earlier process before the later one.
   */
  async checkReplaced({ ref }: Peer): Promise<void> {
    if (ref.address === '') return
    const known: Ref<Pingable>[] = [
      this.#ctx.self,
      ...this.#readers.values(),
      ...Array.from(this.#peers.values(), (peer) => peer.ref),
    ]
    const others = known.filter((other) => other.address === ref.address && nodeOf(other) !== nodeOf(ref))
    if (others.length === 0) return
    const isReplaced = await Promise.any(others.map((other) => other.ask('$ping'))).then(
      () => true,
      () => false,
    )
    if (isReplaced && !this.#ctx.signal.aborted) this.ended(ref, 'node-restarted')
  }

  /** Ends a peer that has never answered this owner if another peer has seen it stop. */
  askAbout({ ref }: Peer): void {
    const heard = (hasStopped: boolean): void => {
      if (hasStopped && !this.#ctx.signal.aborted) this.ended(ref, 'not-found')
    }
    for (const other of this.#peers.values())
      if (other.isMet && !other.isSilent) other.ref.ask('$hasStopped', ref.id).then(heard, () => {})
  }

  hasStopped(ownerId: string): boolean {
    return (this.#ended.get(ownerId) ?? 'node-down') !== 'node-down'
  }

  /** The ref of a peer has turned out to be that of an actor that forwards to it. */
  redirect(proxy: AnyRef, { name, ref }: NamedOwner): void {
    this.hearOf({ name, ref })
    this.ended(proxy, 'stopped')
  }

  terminated({ ref, reason }: Terminated): void {
    if (reason === 'node-down') this.#peers.get(ref.id)?.markDown()
    else this.ended(ref, reason)
  }

  ended(ref: AnyRef, reason: TerminationReason): void {
    const peer = this.#peers.get(ref.id)
    if (peer === undefined) return
    const isNews = !this.#ended.has(ref.id)
    this.#ctx.unwatch(ref)
    this.#peers.delete(ref.id)
    remember(this.#ended, ref.id, reason)
    remember(this.#hasStopped, peer.name, reason !== 'node-down')
    if (this.#owner.loads) this.#bequeath(peer)
    this.#owner.lostPeer(peer.end(), isNews && reason !== 'stopped' ? [...this.#filled] : [])
  }

  #bequeath({ name, missed }: Peer): void {
    for (const successor of this.#peers.values()) if (successor.name === name) void successor.invalidate(missed)
    if (this.#hasPeer(name)) return
    const legacy = new Backlog()
    legacy.add(missed)
    remember(this.#legacies, name, legacy, MAX_LEGACIES)
  }

  #hasPeer(name: string): boolean {
    return [...this.#peers.values()].some((peer) => peer.name === name)
  }

  #expect(name: string): void {
    remember(this.#unknown, name, true)
    this.#ctx.after(DISCOVERY_MS, '$lapsed', () => {
      this.#unknown.set(name, false)
      if (!this.accountsFor(name))
        warnLimited(this.#ctx, `readers list the cache "${name}", but have no ref for it; start it, or omit its name`)
    })
  }

  #peerOf(owner: NamedOwner): Peer {
    let peer = this.#peers.get(owner.ref.id)
    if (peer === undefined) {
      peer = new Peer(this.#ctx, this, owner)
      this.#peers.set(owner.ref.id, peer)
      this.#ctx.watch(owner.ref, '$peerEnded')
      const legacy = this.#legacies.get(owner.name)
      this.#legacies.delete(owner.name)
      if (legacy !== undefined) void peer.invalidate(legacy.peek().missed)
    }
    return peer
  }
}

function claimFrom(peer: Peer, slot: number): Standing {
  const { isRefused } = peer.want(slot)
  if (!peer.isSilent) return isRefused ? 'refused' : 'claimed'
  return isRefused || peer.doubts.has(slot) ? 'in-doubt' : 'silent'
}

function remember<T>(map: Map<string, T>, key: string, value: T, maxSize: number = MAX_REMEMBERED): void {
  map.set(key, value)
  if (map.size > maxSize) map.delete(map.keys().next().value!)
}
