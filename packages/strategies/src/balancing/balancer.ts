import {
  type Actor,
  type AnyRef,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  type Forwarded,
  InvalidOptionError,
  type Protocol,
  type Ref,
  type Terminated,
} from '@troupe/core'
import { asRouter, captureContext, inFrontOf } from '@troupe/core/internal/kernel'
import { type AnyProtocol, orRefuse, refuse, refuseObserver, withRole } from '../relay.ts'
import {
  type BalancerOptions,
  type BalancerParts,
  type BalancerSettings,
  balancerSettings,
  partsOf,
} from './balancer-options.ts'
import { UnknownControlError } from './errors.ts'
import { type KeyFinder, keyBy, requiringKeys } from './key-of-payload.ts'
import { Request } from './requests/request.ts'
import { Sender, type SenderMessages } from './requests/sender.ts'
import type { Limited, Usage } from './resilience/limits.ts'
import { type BalancingStrategy, withRandom } from './strategy.ts'
import type { Standing, WeightedTarget } from './targets/member.ts'
import {
  asTarget,
  type EndNotices,
  isTargetRef,
  type Listings,
  subscribeTo,
  type TargetControl,
  TargetSet,
} from './targets/target-set.ts'

/** The messages of a balancer besides its targets' protocol. */
export interface BalancerControl<P> extends TargetControl<P> {
  /** Gives a target nothing new, removes it when it has answered what it has, and answers then. */
  $drain: (ref: AnyRef) => void
  $report: () => BalancerReport
}

/** A balancer at one moment. Counts are since its start. */
export interface BalancerReport {
  readonly strategy: string
  /** Requests that wait in the queue. */
  readonly queued: number
  /** About how many bytes their payloads hold. */
  readonly queuedBytes: number
  /** Requests that found the queue full. */
  readonly refused: number
  /** Requests that waited too long. */
  readonly expired: number
  /** Requests of each priority. */
  readonly priorities: readonly Readonly<Usage>[]
  /** How often each of the `limits` was reached. */
  readonly overflows: Readonly<Record<Limited, number>>
  readonly retries: {
    /** Requests sent again; `hedges` are among them. */
    readonly spent: number
    /** Requests not sent again, as the budget was used up. */
    readonly refused: number
    /** Requests that the budget allows now. */
    readonly left: number
  }
  /** Requests sent to a second target while the first one still had them. */
  readonly hedges: number
  /** How often targets were ejected for bad answers. */
  readonly ejections: number
  /** Keys whose target is remembered. */
  readonly homes: number
  readonly targets: readonly TargetReport[]
}

/** A target at one moment. */
export interface TargetReport {
  readonly ref: AnyRef
  readonly weight: number
  readonly inFlight: number
  readonly available: boolean
  readonly standing: Standing
  /** Part of its usual share that it gets: below 1 during a slow start. */
  readonly share: number
}

interface Inner extends BalancerControl<AnyProtocol>, EndNotices, Listings, SenderMessages {
  $probe: () => void
}

/**
 * Spreads requests over targets that speak the same protocol, and speaks it itself. Asks are relayed with the
 * caller's remaining time; tells are passed on. While no target is available requests wait, in order of arrival.
 *
 * Each ask is answered once: by a target, or with a reason. An ask that surely reached no handler is sent to another target.
 * One of unknown outcome is sent again only if it is `idempotent`; otherwise it fails with the outcome `unknown`. A tell is
 * never sent twice. A request that a key ties to a target goes to no other one while that target is alive.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function balancer<P>(options: BalancerOptions<P>): Actor<P & BalancerControl<P>>
export function balancer(options: BalancerOptions<AnyProtocol>): Actor<BalancerControl<AnyProtocol>> {
  const settings = balancerSettings(options)
  const token: Protocol<Inner> = { id: options.follow?.id ?? 'balancer' }
  const definition = actor(
    token,
    (ctx) => {
      const started = new Balancer(ctx, withRandom(options.strategy, ctx.random), settings, options.follow?.id ?? null)
      for (const target of options.targets ?? []) started.$add(target)
      if (options.follow !== undefined) subscribeTo(ctx, options.follow)
      return started
    },
    { supervise: alwaysResume },
  )
  const refs = (options.targets ?? []).map((target) => asTarget(target).ref)
  return withRole('balancer', asRouter(options.follow === undefined ? inFrontOf(refs, definition) : definition))
}

class Balancer {
  readonly #ctx: Context<Inner>
  readonly #settings: BalancerSettings
  readonly #parts: BalancerParts
  readonly #targets: TargetSet
  readonly #sender: Sender
  readonly #key: KeyFinder
  #sequence = 0

  constructor(ctx: Context<Inner>, strategy: BalancingStrategy, settings: BalancerSettings, follows: string | null) {
    const parts = partsOf(settings, ctx.clock.now())
    const bounds = {
      maxInFlight: settings.maxInFlight,
      panicShare: parts.outliers?.panicShare ?? 0,
      newForMs: newForMs(strategy, settings),
    }
    this.#ctx = ctx
    this.#settings = settings
    this.#parts = parts
    const needsKeys = strategy.byKey === true || parts.affinity !== null
    this.#key = needsKeys ? requiringKeys(settings.key) : settings.key
    this.#targets = new TargetSet(ctx, bounds, settings.fullTimeoutMs)
    this.#sender = new Sender(ctx, this.#targets, strategy, settings, parts, follows)
    ctx.onStop(() => this.#targets.idle())
    if (strategy.probeEveryMs !== undefined) ctx.every(strategy.probeEveryMs, '$probe')
  }

  unhandled(name: string, payload: unknown): unknown {
    const { self, clock, remainingMs, caller } = this.#ctx
    if (name.startsWith('$')) return refuse(this.#ctx, name, new UnknownControlError(self.path, name))
    const refused = refuseObserver(this.#ctx, name, payload)
    if (refused !== null) return refused
    const { idempotent } = this.#settings
    let key: string | undefined
    let priority: number
    try {
      key = keyBy(this.#key, name, payload)
      priority = priorityOf(this.#settings.priority(name, payload))
    } catch (error) {
      // A payload that the user's functions cannot handle must not fail the balancer.
      return refuse(this.#ctx, name, error)
    }
    const nowMs = clock.now()
    const request = new Request({
      sequence: ++this.#sequence,
      name,
      payload,
      caller,
      key,
      priority,
      reply: remainingMs === null ? null : this.#ctx.reply(),
      dueMs: remainingMs === null ? Number.POSITIVE_INFINITY : nowMs + remainingMs,
      idempotent: idempotent === 'all' || idempotent.includes(name),
      context: captureContext(this.#ctx),
    })
    this.#sender.accept(request, nowMs)
    return request.reply ?? undefined
  }

  $add(target: Ref<AnyProtocol> | WeightedTarget<AnyProtocol>): Forwarded | undefined {
    return orRefuse(this.#ctx, '$add', () => {
      this.#targets.add(asTarget(target))
      this.#retryLater()
      return undefined
    })
  }

  $remove(ref: AnyRef): Forwarded | undefined {
    const expected = isTargetRef(ref)
    if (expected !== null) return this.#refuse('$remove', 'ref', expected, ref)
    this.#targets.remove(ref)
    this.#retryLater()
    return undefined
  }

  $drain(ref: AnyRef): Deferred<void> | Forwarded | undefined {
    const expected = isTargetRef(ref)
    if (expected !== null) return this.#refuse('$drain', 'ref', expected, ref)
    const target = this.#targets.get(ref.id)
    if (target === undefined) return undefined
    const reply = this.#ctx.reply<void>()
    this.#targets.drain(target, reply)
    this.#retryLater()
    return reply
  }

  $report(): BalancerReport {
    const { limits, budget, outliers, affinity, slowStart } = this.#parts
    const { chooser, queue, hedges } = this.#sender
    const nowMs = this.#ctx.clock.now()
    const available = this.#targets.available(nowMs)
    return {
      strategy: chooser.strategy.name,
      queued: queue.size,
      queuedBytes: queue.sizeBytes,
      refused: queue.refused,
      expired: queue.expired,
      priorities: limits.usages,
      overflows: { ...limits.overflows },
      retries: { spent: budget.spent, refused: budget.refused, left: budget.left(nowMs) },
      hedges,
      ejections: outliers?.total ?? 0,
      homes: affinity?.size ?? 0,
      targets: this.#targets.all.map((member) => ({
        ref: member.ref,
        weight: member.weight,
        inFlight: member.openAsks,
        available: available.includes(member),
        standing: member.standing(nowMs),
        share: slowStart?.share(nowMs - member.backSinceMs) ?? 1,
      })),
    }
  }

  $followed(refs: readonly Ref<AnyProtocol>[]): void {
    this.#targets.follow(refs)
    this.#sender.sendQueued()
  }

  $near(refs: readonly Ref<AnyProtocol>[]): void {
    this.#targets.setNear(refs)
    this.#sender.sendQueued()
  }

  $followers(refs: readonly AnyRef[]): void {
    this.#targets.setFollowers(refs)
    this.#sender.sendQueued()
  }

  $weights(announcements: readonly AnyRef[]): void {
    this.#targets.setWeights(announcements)
    this.#sender.sendQueued()
  }

  $ended({ ref }: Terminated): void {
    this.#targets.drop(ref)
    this.#sender.sendQueued()
  }

  $retry(): void {
    this.#sender.sendQueued()
  }

  $expire(request: Request): void {
    this.#sender.expire(request)
  }

  $hedge(request: Request): void {
    this.#sender.hedge(request)
  }

  $probe(): void {
    this.#sender.probe(this.#ctx.clock.now())
  }

  /** Sends queued requests in a turn of their own: in this one they would get the deadline of the control message. */
  #retryLater(): void {
    if (this.#sender.queue.size > 0) this.#ctx.self.tell('$retry')
  }

  #refuse(name: string, what: string, expected: string, got: unknown): Forwarded {
    return refuse(this.#ctx, name, new InvalidOptionError(name, what, expected, got))
  }
}

/** How long a target counts as new, in ms. Processes that start together are mostly all there within 2 s. */
function newForMs({ byKey }: BalancingStrategy, { queue, affinity }: BalancerSettings): number {
  // A key belongs to its target, whichever others join. An asker that prefers an early error does not wait for others.
  return byKey === true || affinity !== false || (queue.shed ?? false) !== false ? 0 : 2_000
}

/** A priority that is not a number comes last. */
function priorityOf(priority: number): number {
  return Number.isNaN(Number(priority)) ? Number.POSITIVE_INFINITY : Number(priority)
}
