import { AskError, type AskOptions, type Context, type Ref, relayed, type Terminated } from '@troupe/core'
import { ActorRef, runUntraced } from '@troupe/core/internal/kernel'
import { whenSilent } from '@troupe/core/internal/network'
import { retry, warnLimited } from '@troupe/core/internal/operations'
import type { Cache, CacheTimer, CacheWrite } from '../../cache-protocol.ts'
import { Backlog } from '../backlog.ts'
import type { Borrowing, FetchReply, Invalidation, Lease, Lender, OwnerFacts, Question, SetReply } from '../messages.ts'
import { DRIFT, hasEnded, isUnanswered, RETRY_MS, versionField } from '../messages.ts'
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

/**
 * - `answering`: no request has failed since its last answer.
 * - `silent`: its last request got no answer. It is avoided for `awayTimeoutMs`, and then tried again.
 * - `down`: its ref leads nowhere, but its node may only be cut off, and still save.
 * - `stopped`: its actor is known not to run any more. This state is final.
 */
type OwnerState = 'answering' | 'silent' | 'down' | 'stopped'

/** One owner, as a reader knows it: whether it answers, what it has missed, and the lease of its values. */
export class Owner {
  readonly name: string
  readonly ref: Ref<Lender & Cache<unknown>>
  state: OwnerState = 'answering'
  /** Both are null before its first answer. */
  facts: OwnerFacts | null = null
  lease: Lease | null = null
  /** Identifies its present run. A new run may have found deleted entries on its disk. */
  source = ''
  /** The tag of the values held under the present lease. */
  tag: string | null = null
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
  #lastError: AskError | null = null
  /** The version of the list of owners that it has acknowledged. */
  #rosterVersion: number | null = null
  #greeting: Promise<boolean> | null = null
  #probe: Promise<unknown> | null = null
  #isCatchingUp = false

  constructor(ctx: ReaderContext, owners: Owners, name: string, ref: Ref<Cache<unknown>> | Ref<Lender>) {
    this.#ctx = ctx
    this.#owners = owners
    this.name = name
    this.ref = ref as Ref<Lender & Cache<unknown>>
    if (ref instanceof ActorRef) ctx.watch(ref, '$ownerEnded')
  }

  get hasEnded(): boolean {
    return this.state === 'down' || this.state === 'stopped'
  }

  /** Whether another owner could take its changes. */
  get hasStandIn(): boolean {
    return this.#owners.mayFailOver && this.#owners.all.some((other) => other !== this && !other.isOut)
  }

  /** Whether its values have another version than those of this reader. */
  get isForeign(): boolean {
    return this.facts !== null && this.facts.version !== this.#owners.valueVersion
  }

  get mismatch(): string {
    const { valueVersion = 'none' } = this.#owners
    return `the cache "${this.name}" has the version ${this.facts?.version ?? 'none'}, but this reader has ${valueVersion}`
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

  /** Sends it the list of owners, and the invalidations that it has missed. @returns whether it has answered */
  greet(timeoutMs: number = this.#owners.terms.timeoutMs): Promise<boolean> {
    this.#greeting ??= this.#greet(timeoutMs).finally(() => {
      this.#greeting = null
    })
    return this.#greeting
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
    { keys = [], fresh = [], isFailover = false, isRepeated = false, roster, missed, ...ofRequest }: Partial<Question>,
    timeoutMs: number = this.#owners.terms.timeoutMs,
  ): Promise<FetchReply> {
    const { terms, mayFailOver } = this.#owners
    const { self, clock } = this.#ctx
    const sentAtMs = clock.now()
    // Half of the time, so that an owner that is busy loading does not count as silent.
    const patienceMs = terms.timeoutMs / 2
    const read = {
      ...ofRequest,
      keys,
      fresh,
      isFailover,
      isRepeated,
      by: self,
      loads: terms.loads,
      patienceMs,
      isAlone: !mayFailOver,
      ...versionField(this.#owners.valueVersion),
    }
    const reply = await this.ref.ask('$fetch', missed === undefined ? read : { ...read, roster, missed }, { timeoutMs })
    this.#outUntilMs = 0
    if (this.state !== 'stopped') this.state = 'answering'
    if (reply === null || typeof reply === 'string' || 'keptBy' in reply) return reply
    this.facts = reply.owner
    this.#heardAtMs = clock.now()
    this.#takeLease(reply.lease, sentAtMs)
    return reply
  }

  /** @param expiresAtMs by the reader's clock. The owner gets a time on its own clock that is not later */
  set(write: CacheWrite<unknown>, expiresAtMs: number, isInDoubt: boolean, options: AskOptions): Promise<SetReply> {
    const untilMs = this.facts!.nowMs + (expiresAtMs - this.#heardAtMs) / DRIFT
    const { all, unknown } = this.#owners
    const before = this.#owners.namesBefore(write.key, this)
    const passed = before.filter((name) => all.find((owner) => owner.name === name)?.state !== 'stopped')
    const { epoch } = this.lease!
    const request = { epoch, untilMs, passed, unknown, isInDoubt, isStandIn: before.length > 0 }
    const version = versionField(this.#owners.valueVersion)
    return this.ref.ask('$set', { ...request, ...version, write }, options)
  }

  /**
   * A change may take as long as a save or a lease, so a slow owner is asked whether it is there at all.
   *
   * @param onSilent called if it is not, while the wait continues. Default: the result rejects
   */
  whileAnswering<T>(asking: Promise<T>, onSilent?: () => void): Promise<T> {
    if (!this.#owners.mayFailOver || this.#ctx.signal.aborted) return asking
    const timeoutMs = this.#owners.terms.timeoutMs / 2
    return new Promise((resolve, reject) => {
      let isOver = false
      const silent = (error: unknown): void => {
        if (isOver || !isUnanswered(error) || !this.hasStandIn) return
        this.missed(error)
        if (onSilent !== undefined) onSilent()
        else reject(new AskError(this.ref.path, error.messageName, 'unknown', 'timeout', 'the cache is silent'))
      }
      const probe = (): void => {
        // All slow changes share one request.
        this.#probe ??= this.ref.ask('$ping', undefined, { timeoutMs }).finally(() => {
          this.#probe = null
        })
        this.#probe.then(() => {
          if (!isOver && !this.#ctx.signal.aborted) timer = this.#ctx.after(timeoutMs, '$lapsed', probe)
        }, silent)
      }
      let timer = this.#ctx.after(timeoutMs, '$lapsed', probe)
      void asking.then(resolve, reject).then(() => {
        isOver = true
        timer.cancel()
      })
    })
  }

  /** Avoids the owner for a while. @throws the error, unless it means that the owner has not answered */
  missed(error: unknown): void {
    if (!isUnanswered(error)) throw relayed(error)
    const isNews = this.state === 'answering' && error.reason !== 'stopping' && this.#owners.all.includes(this)
    if (isNews && !this.#ctx.signal.aborted) warnLimited(this.#ctx, `the cache "${this.name}" does not answer`, error)
    if (!this.hasEnded) this.state = hasEnded(error) ? 'down' : 'silent'
    this.#lastError = error
    this.#outUntilMs = this.#ctx.clock.now() + this.#owners.terms.awayTimeoutMs
    this.forgetClock()
  }

  /** The next write greets the owner first. */
  forgetClock(): void {
    this.#heardAtMs = Number.NEGATIVE_INFINITY
  }

  /** The error of a request that no owner has handled. */
  unreachable(message: string): AskError {
    if (this.isForeign && message === 'get' && this.state === 'answering') {
      const detail = `${this.mismatch}, and no other owner can stand in; give the reader a \`load\`, or the same \`version\``
      return relayed(new AskError(this.ref.path, message, 'not-sent', 'unreachable', detail))
    }
    const { all, former, unknown } = this.#owners
    const silent = [...all, ...former].filter(({ isOut }) => isOut).map(({ name }) => name)
    const missing = this.state === 'answering' ? [...unknown, ...silent] : [this.name]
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
      await runUntraced(() => this.fetch({ missed, roster }, timeoutMs))
      this.roundTripMs = this.#ctx.clock.now() - sentAtMs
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
    const { timeoutMs } = this.#owners.terms
    const lease = await this.ref.ask('$lease', this.#ctx.self, { timeoutMs }).catch(() => null)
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
