import type { Context, Deferred, Forwarded } from '@troupe/core'
import { answerLater } from '../../../relay.ts'
import type { Cached } from '../../cached.ts'
import { canLoad } from '../../loading/finder.ts'
import type { LocalCache } from '../../local-cache.ts'
import type {
  Claim,
  Fetched,
  Grant,
  Invalidation,
  InvalidationRequest,
  Lease,
  Question,
  Roster,
  SetReply,
  SetRequest,
  Stamped,
} from '../messages.ts'
import { slotOf } from '../slots.ts'
import { BorrowedLoaders } from './borrowed-loaders.ts'
import { Handover, type OwnerMessages, type Standing } from './handover.ts'

/** After the crash of a peer, all entries are dropped in so many steps, so that the source gets no burst of loads. */
const REFRESH_STEPS = 30
const REFRESH_STEP_MS = 1_000

type Reply<R> = R | Deferred<R> | Forwarded

/** Serves the readers of a distributed cache, and its other owners, from one cache. */
export class OwnerService {
  readonly handover: Handover
  readonly #ctx: Context<OwnerMessages>
  readonly #cache: LocalCache
  readonly #loaders: BorrowedLoaders
  /** Whether this cache or one of its readers loads values, so that a missing entry says nothing about the key. */
  #loads: boolean
  /** Whether some reader sends changes to another owner while this one is unreachable. */
  #mayBeBypassed = false
  /** A request is stashed until a peer answers. Later ones keep their order behind it. */
  #isPaused = false
  /** A greeting that returns from the stash must not bring back a peer that has ended meanwhile. */
  readonly #introduced = new WeakSet<Roster>()

  constructor(ctx: Context<OwnerMessages>, cache: LocalCache) {
    this.#ctx = ctx
    this.#cache = cache
    this.#loaders = new BorrowedLoaders(ctx.clock)
    this.#loads = canLoad(cache.loader)
    this.handover = new Handover(ctx, this)
  }

  fetch(question: Question): Reply<Fetched | 'refused' | null> {
    const { keys, by, roster, missed, isAlone = false, isFailover } = question
    const { handover } = this
    this.#cache.finder.keepReadsMonotonic()
    this.#loads ||= question.loads
    this.#mayBeBypassed ||= !isAlone
    if (!isAlone) this.#cache.entries.dropEarlier()
    if (roster !== undefined && !this.#introduced.has(roster)) {
      this.#introduced.add(roster)
      handover.patienceMs = question.patienceMs
      handover.introduce(roster, by)
    }
    // Without a source, a claim would destroy the only copies of values, just to report a miss.
    const slots = isFailover && !this.#loads ? [] : keys.map(slotOf)
    const standing = handover.claim(slots)
    const awaitsPeer = standing === 'claimed' || (roster !== undefined && handover.isMeeting)
    // After one more wait for a slow peer, the reader would take this owner for the silent one.
    const hasTime = (this.#ctx.remainingMs ?? 0) > question.patienceMs
    if (this.#isPaused || (awaitsPeer && hasTime)) return this.#pause()
    if (missed !== undefined) this.#catchUp(missed)
    // The peer may have newer values than the source. A reader of 0.2.0 would not understand a refusal.
    if (slots.length > 0 && isFailover !== undefined && this.#mayLackWrites(standing)) return 'refused'
    handover.use(slots)
    // The peer still takes changes, which entries here would miss.
    if (standing === 'refused' && this.#loads)
      for (const key of keys) if (handover.claim([slotOf(key)]) === 'refused') void this.#cache.entries.delete(key)
    return this.#answer(question, standing !== 'refused' && isFailover !== true)
  }

  set({ write, epoch, untilMs, passed, unknown, isInDoubt }: SetRequest): Reply<SetReply> {
    const { handover } = this
    const { writes, lending, entries } = this.#cache
    if (epoch !== lending.epoch || this.#ctx.clock.now() > untilMs) return 'late'
    const slots = [slotOf(write.key)]
    const standing = handover.claim(slots)
    if (this.#isPaused || standing === 'claimed') return this.#pause()
    if (standing === 'refused') return 'refused'
    // A silent peer may still save an older value: with write-behind any, and otherwise one whose outcome is unknown.
    if (this.#mayLackWrites(standing)) return 'refused'
    if (handover.writesBehind && !passed.every((name) => handover.accountsFor(name))) return 'refused'
    // An owner that nobody here has heard of may still stand in for this one.
    if (handover.writesBehind && !unknown.every((name) => handover.knows(name))) return 'refused'
    if (writes === 'saved' && (standing === 'in-doubt' || (standing === 'silent' && isInDoubt))) return 'refused'
    handover.use(slots)
    return this.#cache.set(write, { askedAtMs: entries.stamp() })
  }

  invalidate({ invalidation, reached, unknown, isApplied }: InvalidationRequest): Reply<Stamped> {
    if (this.#isPaused) return this.#pause()
    for (const name of unknown) this.handover.missedBy(name)
    const askedAtMs = this.#cache.entries.stamp()
    const done = Promise.all([
      isApplied ? null : this.#cache.invalidate(invalidation),
      this.handover.forward(invalidation, reached),
    ])
    return answerLater(
      this.#ctx,
      done.then(() => ({ askedAtMs })),
    )
  }

  claim(claim: Claim): Grant {
    this.#catchUp(claim.missed)
    return this.handover.grant(claim)
  }

  // Calls of the handover

  get loads(): boolean {
    return this.#loads
  }

  get writesBehind(): boolean {
    return this.#cache.writes === 'taken'
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.#ctx.unstash()
  }

  /** @returns when no reader has a copy any more; null if none has one now */
  drop(slots: ReadonlySet<number>): Promise<unknown> | null {
    const { entries, finder, lending } = this.#cache
    const isDropped = (key: string): boolean => slots.has(slotOf(key))
    entries.dropSlots(slots)
    finder.forgetAll(isDropped)
    return lending.recallWhere(isDropped)
  }

  /** @returns those of some slots that have a write which the source has refused */
  retryFailed(slots: ReadonlySet<number>): ReadonlySet<number> {
    return new Set(this.#cache.saves?.retryFailed((key) => slots.has(slotOf(key))).map(slotOf))
  }

  /** Hurries the writes of some slots. @returns the slots that are not saved yet */
  save(slots: ReadonlySet<number>): ReadonlySet<number> {
    const unsaved = slots.size === 0 ? [] : this.#cache.saves?.release((key) => slots.has(slotOf(key)))
    return new Set(Array.from(unsaved ?? [], slotOf))
  }

  /**
   * A peer has ended. If it was cut off before a crash, its backlog for this owner is lost. Nobody can tell that from a plain crash.
   *
   * @param bypassed slots in which the peer may have taken changes beside this owner
   * @param suspect slots that its backlog may have named
   */
  lostPeer(bypassed: readonly number[], suspect: readonly number[]): void {
    if (!this.#loads) return
    this.handover.drop(bypassed)
    if (!this.#mayBeBypassed) return
    for (let step = 0; step < Math.min(REFRESH_STEPS, suspect.length); step++) {
      const slots = suspect.filter((_, i) => i % REFRESH_STEPS === step)
      this.#ctx.after((step + 1) * REFRESH_STEP_MS, '$lapsed', () => this.handover.drop(slots))
    }
  }

  /** Whether another owner may have acknowledged writes that the source lacks. */
  #mayLackWrites(standing: Standing): boolean {
    return (standing !== 'ours' || this.handover.isDiscovering) && this.handover.writesBehind
  }

  #pause(): Forwarded {
    this.#isPaused = true
    return this.#ctx.stash()
  }

  /** The writer of a missed invalidation has waited for the leases itself, so nobody waits for this recall. */
  #catchUp(missed: Invalidation): void {
    void this.#cache.invalidate(missed)
  }

  #answer({ keys, fresh, by, loads, patienceMs }: Question, mayLend: boolean): Reply<Fetched | null> {
    const cache = this.#cache
    const { entries, lending } = cache
    for (const key of fresh) {
      cache.finder.forget(key)
      void entries.delete(key)
    }
    const askedAtMs = entries.stamp()
    const unsaved = keys.map((key) => cache.unsaved(key) !== null)
    // Without a loader of its own, the cache lets the first reader that asks load for all.
    const loader = canLoad(cache.loader) || !loads ? cache.loader : this.#loaders.of(by, 2 * patienceMs)
    const lent = mayLend ? keys : []
    let earlier: Lease | null = null
    const shape = (all: readonly Cached[]): Fetched | null => {
      const lease = lending.lend(by, lent, all)
      // A recall under an earlier lease may have been lost.
      const mayHold = mayLend && (earlier === null || earlier.id === lease.id)
      const now = entries.now()
      const found = all.map(({ value, storedAtMs, freshUntilMs, tags }, i) => ({
        value,
        // An unsaved write is newer than anything in the source, however long it has waited.
        storedAtMs: unsaved[i] ? entries.stamp() : storedAtMs,
        ttlMs: mayHold ? freshUntilMs - now : 0,
        tags: lease.ms === 0 ? null : tags,
      }))
      return {
        found,
        askedAtMs,
        lease,
        owner: { nowMs: this.#ctx.clock.now(), writes: cache.writes, loads: this.#loads },
      }
    }
    // Time in the stash counts too.
    const waitMs = Math.min(patienceMs, (this.#ctx.remainingMs ?? 0) / 2)
    const answer = cache.getMany(keys, shape, loader)
    if (answer === null || !('resolve' in answer)) return answer
    // A change during the load must reach the reader, where further gets would join this request.
    earlier = lending.lend(by, lent)
    // The first answer counts, so this has no effect on an earlier one.
    this.#ctx.after(waitMs, '$lapsed', () => answer.resolve(null))
    return answer
  }
}
