import {
  type AnyRef,
  AskError,
  type AskFailureReason,
  type AskOptions,
  type Clock,
  InvalidOptionError,
  type Random,
  type Ref,
} from '@troupe/core'
import { promiseAnswer } from '@troupe/core/internal/kernel'
import type { AnyProtocol } from '../relay.ts'
import { type Askable, type Choices, Chooser, type OutcomeListener } from './chooser.ts'
import { NoRouteesError } from './errors.ts'
import { type KeyFinder, keyBy, keyOfPayload, requiringKeys } from './key-of-payload.ts'
import { RecentErrors } from './recent-errors.ts'
import { type BalancingChoice, isStrategy, tiesKeys, withRandom } from './strategy.ts'
import { placeOfRef, type WeightedTarget } from './targets/member.ts'
import { MissingHandlers } from './targets/missing-handlers.ts'
import { areTargets } from './targets/target-set.ts'
import type { Verdict } from './verdict.ts'

/** Has `tell` and `ask` like a ref. Each message goes to one of several actors. */
export interface Balanced<P> extends Pick<Ref<P>, 'tell' | 'ask'> {
  /** Replaces the targets. Removed ones still answer what they have. */
  use(targets: readonly (Ref<P> | WeightedTarget<P>)[]): void
}

/** The source of time and random numbers. A context has both. */
export interface BalancedOwner {
  readonly clock: Clock
  readonly random: Random
}

/** How long a target that was unreachable or rejected a request gets nothing, in ms. */
const OUT_MS = 1_000

/** The reasons for which an ask shows that its target has terminated. */
const ENDED: ReadonlySet<AskFailureReason> = new Set(['stopped', 'stale-ref', 'not-found', 'node-down'])

/**
 * Balances on the caller's side: no actor in between, and no hop more. Takes the strategies that `balancer` takes.
 *
 * ```ts
 * const workers = balanced(refs, new LeastLoaded(), ctx)
 * const answer = await workers.ask('work', 'job')
 * ```
 * An ask that surely reached no handler goes on to the next target; while there is none, it fails at once: nothing
 * waits here. Nobody watches the targets: tell it of others by `use`, from a `ctx.subscribe` say. A `tell` with nobody
 * to go to returns false. A message that a key ties to a target goes to another one only after that target has terminated.
 *
 * @throws {InvalidOptionError}
 */
export function balanced<P>(
  targets: readonly (Ref<P> | WeightedTarget<P>)[],
  strategy: BalancingChoice,
  owner: BalancedOwner,
): Balanced<P>
export function balanced(
  targets: readonly (Ref<AnyProtocol> | WeightedTarget<AnyProtocol>)[],
  strategy: BalancingChoice,
  owner: BalancedOwner,
): Balanced<AnyProtocol> {
  const expected = isStrategy(strategy)
  if (expected !== null) throw new InvalidOptionError('balanced', 'strategy', expected, strategy)
  if (!owner?.clock || !owner.random)
    throw new InvalidOptionError('balanced', 'owner', "an actor's context, or { clock, random }", owner)
  return new BalancedRef(targets, strategy, owner)
}

class BalancedRef implements Balanced<AnyProtocol>, Choices<BalancedTarget> {
  readonly #chooser: Chooser<BalancedTarget>
  readonly #clock: Clock
  readonly #owner: BalancedOwner
  readonly #key: KeyFinder
  /** The first target, or the last one there was: reports of failed asks that nobody awaits name it. */
  #first: AnyRef | undefined
  all: readonly BalancedTarget[] = []
  version = 0
  /** The targets that may get a message. The list object only changes with its contents. */
  #available: readonly BalancedTarget[] = []
  /** The targets that are not known to have terminated. They keep their keys. */
  #live: readonly BalancedTarget[] = []
  /** When the first unavailable target becomes available again. */
  #changesAtMs = Number.POSITIVE_INFINITY

  constructor(
    targets: readonly (Ref<AnyProtocol> | WeightedTarget<AnyProtocol>)[],
    strategy: BalancingChoice,
    owner: BalancedOwner,
  ) {
    const { clock, random } = owner
    this.#clock = clock
    this.#owner = owner
    this.#chooser = new Chooser<BalancedTarget>(withRandom(strategy, random), clock, this)
    const advice = 'send a string, or an object with a `key`'
    this.#key = strategy.byKey === true ? requiringKeys(keyOfPayload, advice) : keyOfPayload
    this.use(targets)
  }

  use(targets: readonly (Ref<AnyProtocol> | WeightedTarget<AnyProtocol>)[]): void {
    const expected = areTargets(targets)
    if (expected !== null) throw new InvalidOptionError('balanced', 'targets', expected, targets)
    const known = new Map(this.all.map((place) => [place.id, place]))
    this.all = targets.map((target) => {
      const { ref, weight = 1, zone }: WeightedTarget<AnyProtocol> = 'ref' in target ? target : { ref: target }
      const place = known.get(ref.id) ?? new BalancedTarget(ref)
      place.weight = weight
      place.zone = zone
      return place
    })
    const placed = new Map<string, BalancedTarget>()
    // New targets last: an earlier run of a target may still be listed, and the new run takes over its keys.
    for (const target of this.all) if (known.has(target.id)) placed.set(target.place, target)
    for (const target of this.all) {
      if (known.has(target.id)) continue
      const earlier = placed.get(target.place)
      if (earlier !== undefined) earlier.place = earlier.id
      placed.set(target.place, target)
    }
    this.#first = this.all[0]?.ref ?? this.#first
    this.version++
    this.#refresh(this.#clock.now())
  }

  tell(name: string, payload?: unknown): boolean {
    const nowMs = this.#clock.now()
    const target = this.#pick(name, payload, nowMs)
    if (target === undefined) return false
    const isQueued = target.ref.tell(name, payload)
    this.#chooser.probe(this.#available, nowMs)
    return isQueued
  }

  ask(name: string, ...[payload, options = {}]: readonly [payload?: unknown, options?: AskOptions]): Promise<never> {
    const answer = promiseAnswer(this.#first, this.#owner, name, (answered, reject) => {
      const nowMs = this.#clock.now()
      const { timeoutMs = Number.POSITIVE_INFINITY } = options
      this.send(new Asked(this, { name, payload, options, dueMs: nowMs + timeoutMs, answered, reject }))
      this.#chooser.probe(this.#available, nowMs)
    })
    return answer as Promise<never>
  }

  /** Sends an ask to the target that the strategy picks. */
  send(asked: Asked): void {
    const { name, payload, options, dueMs } = asked
    const nowMs = this.#clock.now()
    const target = this.#pick(name, payload, nowMs, asked.unhandledBy)
    if (target === undefined) return void asked.reject(asked.lastError ?? new NoRouteesError('balanced'))
    asked.target = target
    const left = dueMs === Number.POSITIVE_INFINITY ? options : { ...options, timeoutMs: Math.max(0, dueMs - nowMs) }
    this.#chooser.ask(target, name, payload, left, asked)
  }

  isTiedByKey({ name, payload }: Asked): boolean {
    return tiesKeys(this.#chooser.strategy) && keyBy(this.#key, name, payload) !== undefined
  }

  takeOut(target: BalancedTarget, hasEnded: boolean): void {
    const nowMs = this.#clock.now()
    if (hasEnded) target.endedUntilMs = nowMs + OUT_MS
    target.outUntilMs = nowMs + OUT_MS
    this.#refresh(nowMs)
  }

  started(target: BalancedTarget): void {
    target.openAsks++
  }

  ended(target: BalancedTarget): void {
    target.openAsks--
  }

  #pick(
    name: string,
    payload: unknown,
    nowMs: number,
    unhandledBy?: readonly BalancedTarget[],
  ): BalancedTarget | undefined {
    if (nowMs >= this.#changesAtMs) this.#refresh(nowMs)
    const key = keyBy(this.#key, name, payload)
    if (key !== undefined && tiesKeys(this.#chooser.strategy)) return this.#chooser.pick(this.#live, key, nowMs)
    const targets =
      unhandledBy === undefined
        ? this.#available
        : this.#available.filter((target) => !target.missing.has(name, nowMs) && !unhandledBy.includes(target))
    return this.#chooser.pick(targets, key, nowMs)
  }

  #refresh(nowMs: number): void {
    this.#available = this.all.filter(({ outUntilMs }) => outUntilMs <= nowMs)
    this.#live = this.all.filter(({ endedUntilMs }) => endedUntilMs <= nowMs)
    const out = this.all.filter(({ outUntilMs }) => outUntilMs > nowMs)
    this.#changesAtMs = Math.min(...out.map(({ outUntilMs }) => outUntilMs))
  }
}

/** A target, with what is known of it. */
class BalancedTarget implements Askable {
  readonly id: string
  place: string
  readonly ref: Ref<AnyProtocol>
  weight = 1
  zone: string | undefined = undefined
  openAsks = 0
  readonly recent: RecentErrors = new RecentErrors()
  readonly missing: MissingHandlers = new MissingHandlers()
  reports: boolean | null = null
  outUntilMs = 0
  /** It is tried again afterwards: it may be a router whose routee had terminated, or a name that is in use again. */
  endedUntilMs = 0

  constructor(ref: Ref<AnyProtocol>) {
    this.id = ref.id
    this.place = placeOfRef(ref)
    this.ref = ref
  }

  get inFlight(): number {
    return this.openAsks + this.penalty
  }

  get penalty(): number {
    return this.recent.penaltyBeside(this.openAsks)
  }
}

/** An ask that is sent to one target after another until one handles it. */
class Asked implements OutcomeListener {
  readonly #owner: BalancedRef
  readonly name: string
  readonly payload: unknown
  readonly options: AskOptions
  /** Infinite, because the system sets the deadline of the ask. */
  readonly dueMs: number
  readonly answered: (value: unknown) => void
  readonly reject: (error: unknown) => void
  rejections = 0
  target: BalancedTarget | null = null
  lastError: unknown = null
  readonly findsHandler = true
  /** Targets that have no handler for it; undefined before the first one. */
  unhandledBy: readonly BalancedTarget[] | undefined = undefined

  constructor(owner: BalancedRef, ask: Pick<Asked, 'name' | 'payload' | 'options' | 'dueMs' | 'answered' | 'reject'>) {
    this.#owner = owner
    this.name = ask.name
    this.payload = ask.payload
    this.options = ask.options
    this.dueMs = ask.dueMs
    this.answered = ask.answered
    this.reject = ask.reject
  }

  rejected(): void {
    this.rejections++
    this.#owner.send(this)
  }

  failed(error: unknown, verdict: Verdict, nowMs: number): void {
    const isUnseen = verdict === 'away' || verdict === 'full' || verdict === 'draining'
    const hasEnded = verdict === 'away' && error instanceof AskError && ENDED.has(error.reason)
    if (isUnseen || verdict === 'lost') this.#owner.takeOut(this.target!, hasEnded)
    this.lastError = error
    if (this.#owner.isTiedByKey(this) && !hasEnded) return void this.reject(error)
    const isPassedOn = verdict === 'unhandled'
    if (isPassedOn) {
      this.target!.missing.add(this.name, nowMs)
      this.unhandledBy = [...(this.unhandledBy ?? []), this.target!]
    }
    if (isUnseen || isPassedOn) this.#owner.send(this)
    else this.reject(error)
  }
}
