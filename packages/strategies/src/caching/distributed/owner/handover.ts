import type { AnyRef, Context, Ref, Terminated, TerminationReason } from '@troupe/core'
import { mayBeDowned, nodeOf } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import type { CacheTimer } from '../../cache-protocol.ts'
import { canLoad } from '../../loading/finder.ts'
import type { LocalCache } from '../../local-cache.ts'
import { Backlog } from '../backlog.ts'
import type { Borrowing, Claim, Doubt, Grant, Invalidation, Kept, Lender, NamedOwner, Roster } from '../messages.ts'
import { slotOf } from '../slots.ts'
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

/**
 * The state of a name. With `peer`, its owner takes part in handovers. A name that no owner knows is `expected` for a moment, and then
 * `unknown`. The last owner of a name that is `down` may still run and save, unlike one that has `stopped`.
 */
type Presence = 'peer' | 'expected' | 'unknown' | 'down' | 'stopped'

/** Maximum number of remembered readers, and of peers that have ended. */
const MAX_REMEMBERED = 1_000
/** Maximum number of ended peers whose successors get their invalidations. */
const MAX_LEGACIES = 16
/** How long a node that has just started may take to find the other owners, in ms. A read waits longer than that. */
const DISCOVERY_MS = 1_500
/** After a crash of a peer, another one counts as lost too if it does not answer within this time, in ms. */
const SURVIVOR_MS = 60_000

/**
 * Moves slots between owners, so that one owner at a time has the entries and unsaved writes of a key, whichever owners the readers
 * choose. Each pair of owners shares one permit for each slot, and an owner needs those of all its peers. Before it gives one away, it
 * saves the slot's writes, drops its entries and recalls their copies. It keeps only the keys whose writes the source refuses.
 *
 * An owner may bypass a silent peer where that endangers no write. Its claim then stays open, and both drop the slot when it arrives.
 * The permits are the forks of the dining philosophers.
 */
export class Handover {
  /** The name of this owner, once a reader or a peer has told it. */
  name: string | null = null
  /** How long readers wait for a peer, in ms. */
  patienceMs = 250
  /** Whether this cache or one of its readers loads values, so that a missing entry says nothing about the key. */
  loads: boolean
  /** Whether some reader sends changes to another owner while this one is unreachable. */
  mayBeBypassed = false
  /** Called when a peer has answered, fallen silent or ended. */
  readonly onChange: () => void
  /** The slots that this owner has ever used, and those of them that may have entries now. */
  readonly used: Set<number> = new Set()
  readonly #filled = new Set<number>()
  readonly #ctx: Context<OwnerMessages>
  readonly #cache: LocalCache
  /** By the id of their ref. */
  readonly #peers = new Map<string, Peer>()
  readonly #ended = new Map<string, TerminationReason>()
  /** The addresses of the peers that were marked as down, until they return or all entries are dropped. */
  readonly #downNodes = new Set<string>()
  /** The names without a peer. */
  readonly #absent = new Map<string, Presence>()
  /** By absent name, the invalidations for its next owner, which may run and load before it is known here. */
  readonly #legacies = new Map<string, Backlog>()
  /** The latest reader at each address. */
  readonly #readers = new Map<string, Ref<Borrowing>>()
  /** Slots whose copies are being recalled from readers. */
  readonly #recalls = new Set<ReadonlySet<number>>()

  constructor(ctx: Context<OwnerMessages>, cache: LocalCache, onChange: () => void) {
    this.#ctx = ctx
    this.#cache = cache
    this.loads = canLoad(cache.loader)
    this.onChange = onChange
    ctx.onStop(() => {
      for (const peer of this.#peers.values()) peer.leave()
    })
  }

  /** Whether the first answer of some peer is on its way. */
  get isMeeting(): boolean {
    return [...this.#peers.values()].some(({ state }) => state === 'awaited')
  }

  /** Whether some owner acknowledges writes before it saves them. */
  get writesBehind(): boolean {
    for (const peer of this.#peers.values()) if (peer.writesBehind) return true
    return this.#cache.writes === 'taken'
  }

  /** Whether a listed owner may be found soon, and may have taken keys over before this one started. */
  get isDiscovering(): boolean {
    return [...this.#absent.values()].includes('expected')
  }

  introduce({ name, peers, unknown }: Roster, reader: Ref<Borrowing>): void {
    this.name ??= name
    remember(this.#readers, reader.address, reader)
    for (const each of unknown) if (!this.#absent.has(each) && !this.#knows(each)) this.#expect(each)
    for (const owner of peers) {
      // A node that is down for this one may still serve that reader.
      if (!this.hasStopped(owner.ref.id) && owner.ref.id !== this.#ctx.self.id) this.#peerOf(owner).addRelay(reader)
    }
  }

  hearOfEnds(ended: Grant['ended']): void {
    for (const [name, hasStopped] of ended)
      if (!this.#knows(name)) remember(this.#absent, name, hasStopped ? 'stopped' : 'down')
  }

  hearOf(owner: NamedOwner): void {
    if (!this.#ended.has(owner.ref.id) && owner.ref.id !== this.#ctx.self.id) this.#peerOf(owner)
  }

  /** Whether at least half of the owners are unknown here, so that they may run beyond a partition. */
  isInMinority(unknown: readonly string[]): boolean {
    return unknown.filter((name) => !this.#knows(name)).length > this.#peers.size
  }

  /** Whether the owner of that name takes part in handovers, or is known to have stopped. */
  accountsFor(name: string): boolean {
    return ['peer', 'stopped'].includes(this.#presenceOf(name))
  }

  /** Claims the missing permits for some keys. @returns the worst standing */
  claim(keys: readonly string[]): Standing {
    let worst = 0
    for (const key of keys) {
      if (this.#keeps(key)) continue
      const slot = slotOf(key)
      for (const peer of this.#peers.values())
        if (!peer.permits(slot)) worst = Math.max(worst, STANDINGS.indexOf(claimFrom(peer, slot)))
    }
    return STANDINGS[worst]!
  }

  /** Finds a peer that has kept some of the keys. If it has saved them since, it claims their slots, and its next grant says so. */
  keptElsewhere(keys: readonly string[]): Kept | null {
    for (const { name, ref, kept } of this.#peers.values()) {
      const some = keys.filter((key) => kept.has(key) && !this.#keeps(key))
      if (some.length > 0) return { keptBy: { name, ref }, keys: some }
    }
    return null
  }

  /** Records that this owner reads or writes some keys, with or without their permits. */
  use(keys: readonly string[]): void {
    for (const key of keys) {
      const slot = slotOf(key)
      this.used.add(slot)
      this.#filled.add(slot)
      if (this.#keeps(key)) continue
      for (const peer of this.#peers.values()) if (!peer.permits(slot)) peer.want(slot).isBypassed = true
    }
  }

  doubt({ key, ownerId, isOver }: Doubt): void {
    const doubts = this.#peers.get(ownerId)?.doubts
    const slot = slotOf(key)
    const count = (doubts?.get(slot) ?? 0) + (isOver ? -1 : 1)
    if (count > 0) doubts?.set(slot, count)
    else doubts?.delete(slot)
  }

  /** Passes an invalidation on to the owners that may have its values. @returns when each peer has it, or is silent */
  async forward(invalidation: Invalidation, reached: readonly string[], unknown: readonly string[]): Promise<void> {
    const { keys = [], tags = [], all = false } = invalidation
    for (const key of keys) this.used.add(slotOf(key))
    for (const name of unknown) if (!this.accountsFor(name)) this.#legacyOf(name, MAX_LEGACIES + unknown.length)
    for (const legacy of this.#legacies.values()) legacy.add(invalidation)
    const isConcerned = (peer: Peer): boolean =>
      all || tags.length > 0 || keys.some((key) => !peer.permits(slotOf(key)) || peer.kept.has(key))
    const peers = [...this.#peers.values()].filter((peer) => isConcerned(peer) && !reached.includes(peer.ref.id))
    await Promise.all(peers.map((peer) => peer.invalidate(invalidation)))
  }

  /** Answers the claim of a peer. */
  grant({ from, to, slots: claimed, missed, isFirst }: Claim): Grant {
    // The writer of a missed invalidation has waited for the leases itself, so nobody waits for this recall.
    void this.#cache.invalidate(missed)
    this.name ??= to
    const { saves, writes } = this.#cache
    const gone = isFirst ? [...this.#absent].filter(([name]) => this.#knows(name)) : []
    const ended = gone.map(([name, presence]) => [name, presence === 'stopped'] as const)
    const facts = { name: this.name, ref: this.#ctx.self, writesBehind: writes === 'taken', ended }
    if (from.ref.id === facts.ref.id) return { ...facts, slots: [], used: [], peers: [] }
    const peer = this.#peerOf(from)
    const failed = claimed.length === 0 ? [] : (saves?.retryFailed(isInSlots(claimed)) ?? [])
    const kept = new Set(failed.filter((key) => this.#keeps(key)))
    const slotsHeldBy = (keys: Iterable<string> = []): Set<number> =>
      new Set([...keys].filter((key) => !kept.has(key)).map(slotOf))
    const stuck = slotsHeldBy(failed)
    const yielded = claimed.filter((slot) => !stuck.has(slot) && peer.yields(slot))
    this.drop(yielded)
    const busy = yielded.length === 0 ? [] : [slotsHeldBy(saves?.release(isInSlots(yielded))), ...this.#recalls]
    const slots = yielded.filter((slot) => !busy.some((each) => each.has(slot)))
    for (const slot of slots) peer.granted(slot)
    const used = isFirst ? [...this.used] : slots.filter((slot) => this.used.has(slot))
    const peers = [...this.#peers.values()].filter(({ isMet }) => isMet).map(({ name, ref }) => ({ name, ref }))
    return { ...facts, slots, used, kept: [...kept], peers }
  }

  /** Drops the entries of some slots, and recalls their copies. */
  drop(slots: readonly number[]): void {
    const filled = new Set(slots.filter((slot) => this.#filled.delete(slot)))
    if (filled.size === 0) return
    this.#cache.entries.dropSlots(filled)
    const recalled = this.#cache.recallWhere(isInSlots(filled))
    if (recalled === null) return
    this.#recalls.add(filled)
    const done = (): void => void this.#recalls.delete(filled)
    recalled.then(done, done)
  }

  /**
   * Ends a peer if another process has answered at its address since. The watch tells that only if this node has known the
   * earlier process before the later one.
   */
  async checkReplaced({ ref }: Peer): Promise<void> {
    if (ref.address === '') return
    const known = [this.#ctx.self, ...this.#readers.values(), ...Array.from(this.#peers.values(), (peer) => peer.ref)]
    const others = known.filter((other) => other.address === ref.address && nodeOf(other) !== nodeOf(ref))
    if (others.length === 0) return
    const pings = others.map((other) => (other as Ref<Lender>).ask('$ping').then(() => true))
    if (await Promise.any(pings).catch(() => false)) this.ended(ref, 'node-restarted')
  }

  /** Ends a peer that has never answered this owner if another peer has seen it stop. */
  askAbout({ ref }: Peer): void {
    const heard = (hasStopped: boolean): void => {
      if (hasStopped) this.ended(ref, 'not-found')
    }
    for (const other of this.#peers.values())
      if (other.state === 'answering') other.ref.ask('$hasStopped', ref.id).then(heard, () => {})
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

  /** The backlog of the peer is lost with it. The readers that made those changes repeat them too, if they survive. */
  ended(ref: AnyRef, reason: TerminationReason): void {
    const peer = this.#peers.get(ref.id)
    if (peer === undefined || this.#ctx.signal.aborted) return
    this.#ctx.unwatch(ref)
    this.#peers.delete(ref.id)
    remember(this.#ended, ref.id, reason)
    const successors = [...this.#peers.values()].filter(({ name }) => name === peer.name)
    if (successors.length === 0) remember(this.#absent, peer.name, reason === 'node-down' ? 'down' : 'stopped')
    peer.end()
    // Without a source, the entries are the only copies of their values.
    if (!this.loads) return
    const { missed } = peer.backlog.peek()
    for (const successor of successors) void successor.invalidate(missed)
    if (successors.length === 0) this.#legacyOf(peer.name, MAX_LEGACIES).add(missed)
    // The peer may have taken changes in these slots beside this owner.
    this.drop(peer.bypassed)
    if (!this.mayBeBypassed) return
    if (reason === 'node-down' && mayBeDowned(this.#ctx.self)) this.#lostNode(ref.address)
    if (reason === 'node-restarted') this.#countSurvivors(ref.address)
  }

  /** Behind a stalled link, half of the owners' nodes can acknowledge a change, and then crash together with its reader. */
  #countSurvivors(crashed: string): void {
    const others = new Map<string, Ref<Lender>>()
    for (const { ref, isMet } of this.#peers.values())
      if (isMet && ref.address !== crashed && ref.address !== this.#ctx.self.address) others.set(ref.address, ref)
    // This node and the crashed one count too. A single crash never costs entries.
    let missing = Math.max(2, Math.ceil((others.size + 2) / 2)) - 1
    for (const ref of others.values())
      ref.ask('$ping', undefined, { timeoutMs: SURVIVOR_MS }).catch(() => {
        if (--missing === 0 && !this.#ctx.signal.aborted) this.drop([...this.#filled])
      })
  }

  /** Half of the owners' nodes can acknowledge a change, and then lose a partition together with its reader. */
  #lostNode(address: string): void {
    this.#downNodes.add(address)
    const running = new Set([this.#ctx.self.address, ...Array.from(this.#peers.values(), ({ ref }) => ref.address)])
    if (this.#downNodes.size < running.size) return
    this.#downNodes.clear()
    this.drop([...this.#filled])
  }

  /** A key with a refused write needs no permit, because each grant has excepted it. A later write may correct it. */
  #keeps(key: string): boolean {
    return this.#cache.writes === 'taken' && this.#cache.saves!.hasFailed(key)
  }

  #presenceOf(name: string): Presence {
    return [...this.#peers.values()].some((peer) => peer.name === name) ? 'peer' : (this.#absent.get(name) ?? 'unknown')
  }

  #knows(name: string): boolean {
    return !['expected', 'unknown'].includes(this.#presenceOf(name))
  }

  #legacyOf(name: string, maxLegacies: number): Backlog {
    if (!this.#legacies.has(name)) remember(this.#legacies, name, new Backlog(), maxLegacies)
    return this.#legacies.get(name)!
  }

  #expect(name: string): void {
    remember(this.#absent, name, 'expected')
    this.#ctx.after(DISCOVERY_MS, '$lapsed', () => {
      if (this.#absent.get(name) === 'expected') this.#absent.set(name, 'unknown')
      if (!this.accountsFor(name))
        warnLimited(this.#ctx, `readers list the cache "${name}", but have no ref for it; start it, or omit its name`)
    })
  }

  #peerOf(owner: NamedOwner): Peer {
    let peer = this.#peers.get(owner.ref.id)
    if (peer === undefined) {
      peer = new Peer(this.#ctx, this, owner)
      this.#peers.set(owner.ref.id, peer)
      this.#absent.delete(owner.name)
      this.#downNodes.delete(owner.ref.address)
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

function isInSlots(slots: Iterable<number>): (key: string) => boolean {
  const set = new Set(slots)
  return (key) => set.has(slotOf(key))
}

function remember<T>(map: Map<string, T>, key: string, value: T, maxSize: number = MAX_REMEMBERED): void {
  map.set(key, value)
  if (map.size > maxSize) map.delete(map.keys().next().value!)
}
