import { AskError, type AskOptions, type Context, type Ref, relayed, type Terminated } from '@troupe/core'
import { ActorRef, retry, warnLimited, whenSilent } from '@troupe/core/internal'
import type { Cache, CacheTimer } from '../../cache-protocol.ts'
import { Backlog } from '../backlog.ts'
import {
  type Borrowing,
  DRIFT,
  type Fetched,
  hasEnded,
  type Invalidation,
  isUnanswered,
  type Lease,
  type Lender,
  type OwnerFacts,
  type Question,
  RETRY_MS,
} from '../messages.ts'
import type { Owners } from './owners.ts'

export interface ReaderMessages extends Borrowing, CacheTimer {
  $ownerEnded: (notice: Terminated) => void
}

export type ReaderContext = Context<ReaderMessages>

/**
 * A write goes only to an owner that has answered within this time, in ms. So a failure is usually noticed before the write is sent,
 * while another owner can still take it.
 */
const RECENT_MS = 100

/** One owner, as a reader knows it: whether it answers, what it has missed, and the lease of its values. */
export class Owner {
  readonly name: string
  readonly ref: Ref<Lender & Cache<unknown>>
  /** Null before its first answer, and for a cache of 0.2.0. */
  facts: OwnerFacts | null = null
  /** Its last lease; null before its first answer. */
  lease: Lease | null = null
  /** Identifies its present run. A new run may have found deleted entries on its disk. */
  source = ''
  /** The tag of the values held under the present lease. */
  tag: string | null = null
  /** Its actor has stopped, or its node is down. */
  hasEnded = false
  /** Its actor is known not to run any more. A node that is down may only be cut off. */
  hasStopped = false
  /** The duration of its last greeting. */
  roundTripMs = 0
  readonly #ctx: ReaderContext
  readonly #owners: Owners
  readonly #backlog = new Backlog()
  #heldUntilMs = 0
  #renewAtMs = 0
  #heardAtMs = Number.NEGATIVE_INFINITY
  /** The owner was silent, and is avoided until then. */
  #outUntilMs = 0
  /** Its last request got no answer. */
  #isSilent = false
  #lastError: AskError | null = null
  /** The version of the list of owners that it has acknowledged. */
  #rosterVersion: number | null = null
  #greeting: Promise<boolean> | null = null
  #probe: Promise<unknown> | null = null
  #isCatchingUp = false

  constructor(ctx: ReaderContext, owners: Owners, name: string, ref: Ref<Cache<unknown>>) {
    this.#ctx = ctx
    this.#owners = owners
    this.name = name
    this.ref = ref as Ref<Lender & Cache<unknown>>
    if (ref instanceof ActorRef) ctx.watch(ref, '$ownerEnded')
  }

  get isOut(): boolean {
    return this.#outUntilMs > this.#ctx.clock.now()
  }

  /** Whether it knows the other owners, and has missed no invalidation of this reader. */
  get isCurrent(): boolean {
    return this.#rosterVersion === this.#owners.version && this.#backlog.isEmpty
  }

  /** Whether it has just answered, and is still connected. */
  get isResponsive(): boolean {
    let isResponsive = this.#ctx.clock.now() < this.#heardAtMs + RECENT_MS
    const endWait = whenSilent(this.ref, this.#owners.terms.timeoutMs, () => {
      isResponsive = false
    })
    endWait()
    return isResponsive
  }

  /** A time on the owner's clock that is not after `atMs` on the reader's. */
  clockAt(atMs: number): number {
    return this.facts!.nowMs + (atMs - this.#heardAtMs) / DRIFT
  }

  /** Sends it the list of owners, and the invalidations that it has missed. @returns whether it has answered */
  greet(timeoutMs: number = this.#owners.terms.timeoutMs): Promise<boolean> {
    this.#greeting ??= this.#greet(timeoutMs).finally(() => {
      this.#greeting = null
    })
    return this.#greeting
  }

  /** Rejects unless the owner answers in time. All slow changes share one request. */
  probe(timeoutMs: number): Promise<unknown> {
    if (this.#probe !== null) return this.#probe
    const asking =
      this.facts === null
        ? this.ref.ask('$lease', this.#ctx.self, { timeoutMs })
        : this.ref.ask('$ping', undefined, { timeoutMs })
    this.#probe = asking.finally(() => {
      this.#probe = null
    })
    return this.#probe
  }

  /** Greets it in the background, until it is current or has ended. */
  catchUp(missed: Invalidation = {}): void {
    this.#backlog.add(missed)
    if (this.#isCatchingUp || this.hasEnded) return
    this.#isCatchingUp = true
    const attempt = async (): Promise<void> => {
      while (!this.isCurrent) if (!(await this.greet())) throw this.#lastError
      this.#isCatchingUp = false
    }
    const options = { what: `cannot reach the cache "${this.name}"`, delayMs: RETRY_MS, isOver: () => this.hasEnded }
    // It rejects only when the reader stops.
    retry(this.#ctx, attempt, options).catch(() => {})
  }

  async fetch(
    {
      keys,
      fresh,
      isFailover = false,
      roster,
      missed,
    }: Pick<Question, 'keys' | 'fresh' | 'isFailover' | 'roster' | 'missed'>,
    timeoutMs: number,
  ): Promise<Fetched | 'refused' | null> {
    const { terms, mayFailOver } = this.#owners
    const sentAtMs = this.#ctx.clock.now()
    const question = {
      keys,
      fresh,
      isFailover,
      by: this.#ctx.self,
      loads: terms.loads,
      // Half of the time, so that an owner that is busy loading does not count as silent.
      patienceMs: terms.timeoutMs / 2,
      isAlone: !mayFailOver,
    }
    const fetched = await this.ref.ask('$fetch', missed === undefined ? question : { ...question, roster, missed }, {
      timeoutMs,
    })
    this.#outUntilMs = 0
    this.#isSilent = false
    this.hasEnded = this.hasStopped
    if (fetched === null || fetched === 'refused') return fetched
    this.facts = fetched.owner ?? null
    this.#heardAtMs = this.#ctx.clock.now()
    this.#takeLease(fetched.lease, sentAtMs)
    return fetched
  }

  /** Sends an invalidation to a cache of 0.2.0. */
  async invalidatePlainly({ keys = [], tags = [], all = false }: Invalidation, options: AskOptions): Promise<void> {
    const asks = keys.map((key) => this.ref.ask('delete', key, options))
    if (tags.length > 0) asks.push(this.ref.ask('invalidate', tags, options))
    if (all) asks.push(this.ref.ask('clear', undefined, options))
    await Promise.all(asks)
  }

  /** Avoids the owner for a while. @throws the error, unless it means that the owner has not answered */
  missed(error: unknown): void {
    if (!isUnanswered(error)) throw relayed(error)
    const isNews = !this.#isSilent && !this.hasStopped && error.reason !== 'stopping' && this.#owners.all.includes(this)
    if (isNews && !this.#ctx.signal.aborted) warnLimited(this.#ctx, `the cache "${this.name}" does not answer`, error)
    this.#isSilent = true
    this.#lastError = error
    this.hasEnded ||= hasEnded(error)
    this.#outUntilMs = this.#ctx.clock.now() + this.#owners.terms.awayTimeoutMs
    this.forgetClock()
  }

  /** The next write greets the owner first. */
  forgetClock(): void {
    this.#heardAtMs = Number.NEGATIVE_INFINITY
  }

  /** The error of a request that no owner has handled. */
  unreachable(message: string): AskError {
    const { all, former, unknown } = this.#owners
    const silent = [...all, ...former].filter(({ isOut }) => isOut).map(({ name }) => name)
    const missing = this.#isSilent || this.hasEnded ? [this.name] : [...unknown, ...silent]
    const cause =
      missing.length === 0
        ? `the cache "${this.name}" waits until another owner hands this key over, and its log names that owner`
        : `the cache "${missing.join('" or "')}" may own this key, and is unreachable`
    const detail = `${cause}; try again later. If that owner will not return, end its process, and then omit it from \`caches\``
    const reason = hasEnded(this.#lastError) ? this.#lastError!.reason : 'unreachable'
    return relayed(
      new AskError(this.ref.path, message, 'not-sent', reason, detail, { cause: this.#lastError ?? undefined }),
    )
  }

  /** Drops the values of a lease that has ended, and renews one that is in use. */
  checkLease(nowMs: number): void {
    if (this.tag === null) return
    if (nowMs >= this.#heldUntilMs) this.#replaceTag(null)
    else if (nowMs >= this.#renewAtMs) void this.#renew(nowMs)
  }

  async #greet(timeoutMs: number): Promise<boolean> {
    // An ask in a handler inherits the deadline of the message. This one serves other messages too.
    await null
    const { version } = this.#owners
    const { missed, acknowledge } = this.#backlog.peek()
    const roster = this.#rosterVersion === version ? undefined : this.#owners.rosterFor(this)
    const sentAtMs = this.#ctx.clock.now()
    try {
      await this.fetch({ keys: [], fresh: [], missed, roster }, timeoutMs)
      this.roundTripMs = this.#ctx.clock.now() - sentAtMs
      if (this.facts === null) await this.invalidatePlainly(missed, { timeoutMs })
    } catch (error) {
      this.missed(error)
      return false
    }
    acknowledge()
    if (roster !== undefined) this.#rosterVersion = version
    return true
  }

  async #renew(nowMs: number): Promise<void> {
    // One request for each lease, for any number of reads.
    this.#renewAtMs = Number.POSITIVE_INFINITY
    await null
    const lease = await this.ref
      .ask('$lease', this.#ctx.self, { timeoutMs: this.#owners.terms.timeoutMs })
      .catch(() => null)
    if (lease !== null) this.#takeLease(lease, nowMs)
  }

  #takeLease(lease: Lease, sentAtMs: number): void {
    if (lease.epoch !== this.lease?.epoch) {
      this.#rosterVersion = null
      this.source = `${this.ref.id}/${lease.epoch}`
    }
    this.lease = lease
    this.#heldUntilMs = sentAtMs + lease.ms
    this.#renewAtMs = sentAtMs + lease.ms / 2
    this.#replaceTag(lease.ms === 0 ? null : `${this.name}/${lease.epoch}/${lease.id}`)
  }

  #replaceTag(tag: string | null): void {
    if (this.tag !== null && this.tag !== tag) this.#owners.terms.dropHeld({ tags: [this.tag] })
    this.tag = tag
  }
}
