import type { Context, Deferred, Forwarded } from '@troupe/core'
import { answerLater } from '../../../relay.ts'
import type { Cached } from '../../cached.ts'
import { canLoad } from '../../loading/finder.ts'
import type { LocalCache } from '../../local-cache.ts'
import type { FetchReply, InvalidationRequest, Lease, Question, SetReply, SetRequest, Stamped } from '../messages.ts'
import { versionField } from '../messages.ts'
import { BorrowedLoaders } from './borrowed-loaders.ts'
import { Handover, type OwnerMessages, type Standing } from './handover.ts'

/** The longest time for which a write-behind stand-in delays an acknowledgement until the save, in ms. */
const SAVE_FIRST_MS = 1_000

type Reply<R> = R | Deferred<R> | Forwarded

/** Serves the readers of a distributed cache from one cache. */
export class OwnerService {
  readonly handover: Handover
  readonly #ctx: Context<OwnerMessages>
  readonly #cache: LocalCache
  readonly #loaders: BorrowedLoaders
  /** While `paused`, a request is stashed until a peer answers. Later ones keep their order behind it. */
  #state: 'serving' | 'paused' = 'serving'
  /** A greeting that returns from the stash must not bring back a peer that has ended meanwhile. */
  readonly #introduced = new WeakSet<object>()

  constructor(ctx: Context<OwnerMessages>, cache: LocalCache) {
    this.#ctx = ctx
    this.#cache = cache
    this.#loaders = new BorrowedLoaders(ctx.clock, cache.version)
    this.handover = new Handover(ctx, cache, () => this.#resume())
  }

  fetch(question: Question): Reply<FetchReply> {
    const { keys, by, roster, missed, isAlone = false, isFailover } = question
    const { handover } = this
    this.#cache.finder.keepReadsMonotonic()
    handover.loads ||= question.loads
    handover.mayBeBypassed ||= !isAlone
    if (!isAlone) this.#cache.entries.dropEarlier()
    if (roster !== undefined && !this.#introduced.has(roster)) {
      this.#introduced.add(roster)
      handover.patienceMs = question.patienceMs
      handover.introduce(roster, by)
    }
    // Without a source, a claim would destroy the only copies of values, just to report a miss.
    const claimed = isFailover && !handover.loads ? [] : keys
    const standing = handover.claim(claimed)
    const awaitsPeer = standing === 'claimed' || (roster !== undefined && handover.isMeeting)
    // After one more wait for a slow peer, the reader would take this owner for the silent one.
    const hasTime = (this.#ctx.remainingMs ?? 0) > question.patienceMs
    if (this.#state === 'paused' || (awaitsPeer && hasTime)) return this.#pause()
    if (missed !== undefined) void this.#cache.invalidate(missed)
    // The peer may have newer values than the source.
    if (claimed.length > 0) {
      if (this.#mayLackWrites(standing)) return 'refused'
      const kept = handover.keptElsewhere(claimed)
      if (kept !== null) return kept
    }
    handover.use(claimed)
    // The peer still takes changes, which entries here would miss.
    if (standing === 'refused' && handover.loads)
      for (const key of keys) if (handover.claim([key]) === 'refused') void this.#cache.entries.delete(key)
    return this.#answer(question, standing !== 'refused' && !isFailover)
  }

  set({ write, epoch, untilMs, passed, unknown, isInDoubt, isStandIn, version }: SetRequest): Reply<SetReply> {
    const { handover } = this
    const { writes, lending, entries } = this.#cache
    if (epoch !== lending.epoch || this.#ctx.clock.now() > untilMs) return 'late'
    const keys = [write.key]
    const standing = handover.claim(keys)
    if (this.#state === 'paused' || standing === 'claimed') return this.#pause()
    // A silent peer may still save an older value: with write-behind any, and otherwise one whose outcome is unknown.
    if (standing === 'refused' || this.#mayLackWrites(standing)) return 'refused'
    if (handover.writesBehind && !passed.every((name) => handover.accountsFor(name))) return 'refused'
    if (writes === 'saved' && (standing === 'in-doubt' || (standing === 'silent' && isInDoubt))) return 'refused'
    const kept = handover.keptElsewhere(keys)
    if (kept !== null) return kept
    handover.use(keys)
    // An owner may restart beyond a partition, where it cannot meet its stand-in. Both save first, so the source orders their writes.
    // Only the smaller side must succeed in that, so a slow source fails no write beside a single absent owner.
    const isRequired = handover.isInMinority(unknown)
    const halfMs = (this.#ctx.remainingMs ?? 0) / 2
    const waitMs = isRequired ? halfMs : Math.min(SAVE_FIRST_MS, halfMs)
    const savesFirst = (isRequired || isStandIn) && waitMs > 0
    const saveFirst = savesFirst ? { waitMs, isRequired } : null
    return this.#cache.set(write, { askedAtMs: entries.stamp() }, saveFirst, version !== this.#cache.version)
  }

  invalidate({ invalidation, reached, unknown, isApplied }: InvalidationRequest): Reply<Stamped> {
    if (this.#state === 'paused') return this.#pause()
    const askedAtMs = this.#cache.entries.stamp()
    const applied = isApplied ? null : this.#cache.invalidateConfirmed(invalidation)
    const forwarded = this.handover.forward(invalidation, reached, unknown)
    const stamped = Promise.all([applied, forwarded]).then(() => ({ askedAtMs }))
    return answerLater(this.#ctx, stamped)
  }

  /** Whether another owner may have acknowledged writes that the source lacks. */
  #mayLackWrites(standing: Standing): boolean {
    return this.handover.writesBehind && (standing !== 'ours' || this.handover.isDiscovering)
  }

  #pause(): Forwarded {
    this.#state = 'paused'
    return this.#ctx.stash()
  }

  #resume(): void {
    if (this.#state === 'paused') this.#ctx.unstash()
    this.#state = 'serving'
  }

  #answer(question: Question, mayLend: boolean): Reply<FetchReply> {
    const { keys, fresh, by, loads, patienceMs, version, requestId, isRepeated, isClosed = false } = question
    const cache = this.#cache
    const { entries, lending, writes, loadTimeoutMs } = cache
    // A load in progress may be new enough. Otherwise the reader asks again.
    for (const key of fresh) void entries.delete(key)
    const askedAtMs = entries.stamp()
    const unsaved = keys.map((key) => cache.unsaved(key) !== null)
    // Without a loader of its own, the cache lets the first reader that asks load for all.
    const borrows = !canLoad(cache.loader) && loads && version === cache.version
    const loader = borrows ? this.#loaders.of(by, 2 * patienceMs) : cache.loader
    const lent = mayLend ? keys : []
    let earlier: Lease | null = null
    const shape = (all: readonly Cached[]): FetchReply => {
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
      const owner = {
        nowMs: this.#ctx.clock.now(),
        writes,
        loads: this.handover.loads,
        loadTimeoutMs,
        ...versionField(cache.version),
      }
      return { found, askedAtMs, lease, owner }
    }
    // Time in the stash counts too.
    const waitMs = Math.min(patienceMs, (this.#ctx.remainingMs ?? 0) / 2)
    const poll = { readerId: by.id, requestId, isRepeated, isClosed, keepMs: 4 * patienceMs }
    const answer = cache.getMany(keys, shape, loader, poll)
    if (answer === null || typeof answer === 'string' || !('resolve' in answer)) return answer
    // A change during the load must reach the reader, where further gets would join this request.
    earlier = lending.lend(by, lent)
    // The first answer counts, so this has no effect on an earlier one.
    this.#ctx.after(waitMs, '$lapsed', () => answer.resolve(cache.polls.hasChanged(poll) ? 'changed' : null))
    return answer
  }
}
