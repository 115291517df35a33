import type { Cancellable, Context, Ref } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal/kernel'
import { logRetry, warnLimited } from '@troupe/core/internal/operations'
import { RendezvousSharding } from '../../../sharding/rendezvous.ts'
import { Backlog } from '../backlog.ts'
import type { Borrowing, Claim, Grant, Invalidation, Lender, NamedOwner } from '../messages.ts'
import { hasEnded, RETRY_MS } from '../messages.ts'
import { SLOTS, slotOf } from '../slots.ts'
import type { Handover, OwnerMessages } from './handover.ts'

/** The holder of a slot's permit, which is unknown until the peer first answers. */
const UNKNOWN = 0
const OURS = 1
const THEIRS = 2

/** The time limit of a claim, unless readers allow longer round trips, in ms. */
const CLAIM_TIMEOUT_MS = 1_000
const FIRST_RETRY_MS = 10
/** A permit stays so long after it has arrived, so that the readers that wait for it get their turn, in ms. */
const MIN_STAY_MS = 100
/** Requests that wait so long for a permit are logged, in ms. */
const WARN_MS = 1_500
/** Maximum number of readers that may relay claims. */
const MAX_RELAYS = 16

/**
 * - `awaited`: its first answer is on its way, so no permit has a known holder.
 * - `unreached`: that answer is overdue.
 * - `answering`, `silent`: it has answered before, and its latest answer was in time, or is overdue.
 * - `ended`: it has stopped, or nobody reaches its node. This state is final.
 */
type PeerState = 'awaited' | 'unreached' | 'answering' | 'silent' | 'ended'

/** A permit that this owner needs. */
interface Want {
  /** The peer has said that it cannot give it yet. */
  isRefused: boolean
  /** This owner has used the slot without it. */
  isBypassed: boolean
  /** When a request last needed it. */
  atMs: number
  /** When its delay is logged. */
  warnAtMs: number
}

/** Another owner: the permits that it shares with this one, and the claims and invalidations that it still has to answer. */
export class Peer {
  readonly ref: Ref<Lender>
  name: string
  state: PeerState = 'awaited'
  writesBehind = false
  /** By slot, the number of writes at the peer whose outcome is unknown. */
  readonly doubts: Map<number, number> = new Map()
  /** The keys that it has excepted from its latest grants of their slots. */
  readonly kept: Set<string> = new Set()
  readonly backlog: Backlog = new Backlog()
  readonly #ctx: Context<OwnerMessages>
  readonly #handover: Handover
  readonly #permits = new Uint8Array(SLOTS)
  readonly #wants = new Map<number, Want>()
  /** By slot, until when the permit stays where it is, or is about to go. */
  readonly #turnEndsMs = new Map<number, number>()
  /** The slots that the peer has claimed during our claim. Its grant of them is out of date. */
  readonly #crossed = new Set<number>()
  /** Callers that wait for the delivery of the backlog. */
  readonly #waiting: (() => void)[] = []
  /** The ways to the peer, the one in use first. Null is the direct link, and the others are readers. */
  #routes: (Ref<Borrowing> | null)[] = [null]
  #isClaiming = false
  #retries = 0
  #retry: Cancellable | null = null

  constructor(ctx: Context<OwnerMessages>, handover: Handover, { name, ref }: NamedOwner) {
    this.#ctx = ctx
    this.#handover = handover
    this.name = name
    this.ref = ref
    this.#send()
  }

  get isMet(): boolean {
    return this.state === 'answering' || this.state === 'silent'
  }

  get isSilent(): boolean {
    return this.state !== 'awaited' && this.state !== 'answering'
  }

  /** The slots that this owner has used without a permit. */
  get bypassed(): number[] {
    return [...this.#wants].filter(([, want]) => want.isBypassed).map(([slot]) => slot)
  }

  permits(slot: number): boolean {
    return this.#permits[slot] === OURS
  }

  /** Claims the permit of a slot, until the peer grants it, or nobody needs it any more. */
  want(slot: number): Want {
    let want = this.#wants.get(slot)
    if (want === undefined) {
      want = { isRefused: false, isBypassed: false, atMs: 0, warnAtMs: this.#ctx.clock.now() + WARN_MS }
      this.#wants.set(slot, want)
      this.#retries = 0
      if (!this.isSilent) this.#send()
    }
    want.atMs = this.#ctx.clock.now()
    if (want.atMs > want.warnAtMs && !want.isBypassed) {
      want.warnAtMs = Number.POSITIVE_INFINITY
      const why = this.isSilent ? 'does not answer' : 'is still saving or recalling them'
      warnLimited(this.#ctx, `requests wait for keys of the cache "${this.name}", which ${why}`)
    }
    return want
  }

  /** The peer claims a slot. @returns false if this owner has only just got it */
  yields(slot: number): boolean {
    const now = this.#ctx.clock.now()
    if (this.permits(slot) && this.#isInTurn(slot)) return false
    this.#permits[slot] = THEIRS
    this.#crossed.add(slot)
    // The peer asks again until this owner has saved the slot. It must get the permit before this owner claims it back.
    this.#turnEndsMs.set(slot, now + 2 * RETRY_MS)
    return true
  }

  granted(slot: number): void {
    this.#turnEndsMs.delete(slot)
  }

  /** @returns when the peer has the invalidation, or is silent */
  async invalidate(invalidation: Invalidation): Promise<void> {
    this.backlog.add(invalidation)
    if (this.isSilent) return
    this.#send()
    await new Promise<void>((resolve) => void this.#waiting.push(resolve))
  }

  addRelay(reader: Ref<Borrowing>): void {
    if (this.#routes.some((route) => route?.id === reader.id)) return
    this.#routes.splice(1, 0, reader)
    if (this.#routes.length > MAX_RELAYS) this.#routes.splice(this.#routes.at(-1) === null ? -2 : -1, 1)
  }

  /** This node has marked the peer's node as down. A reader may still reach it. */
  markDown(): void {
    this.#dropRoute(null)
    this.#send()
  }

  /** This owner stops. Its last message arrives if the link is back before its node stops too. */
  leave(): void {
    if (this.bypassed.length > 0 || !this.backlog.isEmpty)
      this.ref.tell('$claim', this.#claimOf(this.bypassed, this.backlog.peek().missed))
  }

  end(): void {
    this.state = 'ended'
    this.#retry?.cancel()
    this.#fallSilent()
  }

  get #isOver(): boolean {
    return this.state === 'ended' || this.#ctx.signal.aborted
  }

  #isInTurn(slot: number): boolean {
    return this.#ctx.clock.now() < (this.#turnEndsMs.get(slot) ?? 0)
  }

  #send(): void {
    if (this.#isClaiming || this.#isOver) return
    this.#isClaiming = true
    this.#retry?.cancel()
    void this.#claim().then(() => {
      this.#isClaiming = false
      if (this.#isOver) return
      this.#handover.onChange()
      this.#plan()
    })
  }

  #plan(): void {
    const now = this.#ctx.clock.now()
    for (const [slot, { isRefused, isBypassed, atMs }] of this.#wants)
      if (!this.isSilent && isRefused && !isBypassed && now > atMs + RETRY_MS) this.#wants.delete(slot)
    const hasNews = !this.backlog.isEmpty || [...this.#wants.values()].some(({ isRefused }) => !isRefused)
    if (!this.isSilent && hasNews) return void this.#send()
    // No watch reports the end of a peer that only readers reach, so that one is polled.
    if (!this.isSilent && this.#wants.size === 0 && this.#routes.includes(null)) return
    // Without jitter, two crossing claims would cross again.
    const delayMs = backoffMs(FIRST_RETRY_MS, RETRY_MS, this.#retries++)
    this.#retry = this.#ctx.after(delayMs - this.#ctx.random.below(delayMs / 2), '$lapsed', () => this.#send())
  }

  async #claim(): Promise<void> {
    // An ask in a handler inherits the deadline of the message. This one serves later messages too.
    await null
    if (this.#isOver) return
    if (this.state !== 'answering') void this.#handover.checkReplaced(this)
    if (this.state === 'unreached') this.#handover.askAbout(this)
    const { patienceMs } = this.#handover
    const wanted = [...this.#wants.keys()]
    const { missed, acknowledge } = this.backlog.peek()
    const due = wanted.filter((slot) => !this.#isInTurn(slot))
    const claim = this.#claimOf(due, missed)
    const served = this.#waiting.length
    const route = this.#routes[0]!
    const options = { timeoutMs: Math.max(CLAIM_TIMEOUT_MS, 4 * patienceMs) }
    const overdue = this.#ctx.after(patienceMs, '$lapsed', () => this.#fallSilent())
    this.#crossed.clear()
    try {
      const grant = await (route === null
        ? this.ref.ask('$claim', claim, options)
        : route.ask('$relay', { to: this.ref, claim }, options))
      if (this.#isOver) return
      if (grant.ref.id !== this.ref.id) return void this.#handover.redirect(this.ref, grant)
      acknowledge()
      this.#take(grant, wanted)
      for (const resolve of this.#waiting.splice(0, served)) resolve()
    } catch (error) {
      if (!this.#isOver) this.#failed(route, error)
    } finally {
      overdue.cancel()
    }
  }

  #claimOf(slots: readonly number[], missed: Invalidation): Claim {
    const from = { name: this.#handover.name!, ref: this.#ctx.self }
    return { from, to: this.name, slots, missed, isFirst: !this.isMet, allowsKept: true }
  }

  #take(grant: Grant, wanted: readonly number[]): void {
    this.writesBehind = grant.writesBehind
    this.#handover.hearOfEnds(grant.ended)
    const used = new Set(grant.used)
    // Both owners have used these slots, and each may have missed changes at the other.
    const diverged = grant.slots.filter((slot) => used.has(slot) && this.#wants.get(slot)?.isBypassed)
    if (!this.isMet) {
      this.#meet(grant.name, used)
      diverged.push(...used)
    }
    this.state = 'answering'
    this.#handover.drop(diverged)
    const granted = new Set(grant.slots)
    if (granted.size > 0) for (const key of this.kept) if (granted.has(slotOf(key))) this.kept.delete(key)
    for (const key of grant.kept ?? []) this.kept.add(key)
    for (const slot of grant.slots) {
      if (this.#crossed.has(slot)) continue
      this.#permits[slot] = OURS
      if (this.#wants.get(slot)?.isRefused) this.#turnEndsMs.set(slot, this.#ctx.clock.now() + MIN_STAY_MS)
      this.doubts.delete(slot)
      this.#handover.used.add(slot)
    }
    for (const slot of wanted) this.#wants.get(slot)!.isRefused = true
    for (const slot of this.#wants.keys()) if (this.permits(slot)) this.#wants.delete(slot)
    for (const owner of grant.peers) this.#handover.hearOf(owner)
  }

  /** An unused permit starts at the owner that readers prefer, so a cluster without faults claims nothing. */
  #meet(name: string, used: ReadonlySet<number>): void {
    this.name = name
    const own = this.#handover.name!
    const placement = own === name ? null : new RendezvousSharding({ shards: [own, name] })
    for (let slot = 0; slot < SLOTS; slot++) {
      if (this.#permits[slot] !== UNKNOWN) continue
      this.#permits[slot] = !used.has(slot) && placement?.owner(`${slot}`) === own ? OURS : THEIRS
    }
  }

  #failed(route: Ref<Borrowing> | null, error: unknown): void {
    logRetry(this.#ctx, error, { what: `cannot reach the cache "${this.name}"` })
    if (route !== null && hasEnded(error)) this.#dropRoute(route)
    else if (this.#routes[0] === route) this.#routes.push(this.#routes.shift()!)
    // Every second attempt takes the direct link, however many readers are cut off.
    if (route !== null && this.#routes.includes(null))
      this.#routes = [null, ...this.#routes.filter((each) => each !== null)]
    this.#fallSilent()
  }

  #dropRoute(route: Ref<Borrowing> | null): void {
    this.#routes = this.#routes.filter((each) => each !== route)
    if (this.#routes.length === 0) this.#handover.ended(this.ref, 'node-down')
  }

  #fallSilent(): void {
    if (!this.isSilent) this.state = this.isMet ? 'silent' : 'unreached'
    for (const resolve of this.#waiting.splice(0)) resolve()
    this.#handover.onChange()
  }
}
